//! Resolves in-doubt transactions: those that are open in a partition's log when the log is opened.
//!
//! A power loss drops unsynced data from each log independently. A partition can lose the marker of a
//! completed transaction, and a coordinator can lose the record that added a partition. Kafka has also left
//! such partitions after a kill. The transaction would hang and block `read_committed` consumers.
//!
//! The leader therefore queries this broker's coordinators (`coordinator/src/transactions/resolve.rs`). A
//! transaction that will still get its marker continues. Any other is ended here with the coordinator's
//! outcome, or aborted. Until then the producer cannot write to the partition, since its records would join
//! the old transaction.
//!
//! Invariants:
//! - an unknown transaction is aborted only if all coordinators are on this broker and none knows it;
//! - a marker is sent only while its transaction is in doubt, so it never ends the producer's next one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordinator::messages::{Client, OpenTransaction, Resolution};
use coordinator::transactions::{Request, Response};
use protocol::{ErrorCode, Mono, PartitionIndex, ProducerEpoch};

use super::{PendingMarker, RETRY_MS, is_over};
use crate::coordinators::{Coordinators, TRANSACTION_TOPIC, internal_requester, remote, send_request};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::log::Level;
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::turn::Turn;

/// The timeout of a round when some transaction coordinators are on other brokers. Below
/// `min.insync.replicas` a coordinator may take long to load, and most blocked producers belong to other
/// coordinators.
const PARTIAL_MS: i64 = 10_000;

/// A transaction of a partition of this core, and the marker that would abort it.
type Doubt = (PartitionKey, PendingMarker);

/// One Resolve request to each local coordinator. The requests share the round's token, and `row` is the
/// partition of `__transaction_state`.
struct Round {
    /// An entry becomes `None` once it is resolved.
    doubts: Vec<Option<Doubt>>,
    open: Arc<[OpenTransaction]>,
    /// The coordinators that have not responded.
    waiting: BTreeSet<u32>,
    /// The coordinators in `waiting` whose request must be sent or retried.
    retry: BTreeSet<u32>,
    /// When those requests are sent. They share one timer.
    retry_at: Mono,
    /// Another broker has some of the coordinators.
    is_partial: bool,
    /// When a partial round stops waiting for a loading coordinator.
    deadline: Mono,
}

#[derive(Default)]
pub struct InDoubt {
    rounds: BTreeMap<Token, Round>,
    /// The markers to write, by request token, with the time of the next attempt unless one is in flight.
    ending: BTreeMap<Token, (Doubt, Option<Mono>)>,
}

impl Coordinators {
    /// Puts all open transactions in doubt: a newly created `__transaction_state` knows none of them.
    pub(in crate::coordinators) fn doubt_all(&mut self, turn: &mut Turn<'_>) {
        self.in_doubt.rounds.clear();
        turn.partitions.table.mark_all_in_doubt();
    }

    /// Starts a round for new leader partitions that have in-doubt transactions.
    pub fn resolve(&mut self, turn: &mut Turn<'_>, partitions: Vec<PartitionKey>) {
        let mut doubts = Vec::new();
        let mut open = Vec::new();
        for key in partitions {
            for (transaction, marker) in turn.partitions.table.transactions_in_doubt(key) {
                let topic = Arc::clone(&transaction.topic);
                doubts.push((key, PendingMarker { topic, partition: transaction.partition, marker }));
                open.push(transaction);
            }
        }
        let count = turn.node.topic_named(TRANSACTION_TOPIC).map_or(0, |topic| topic.partitions);
        let is_here = |partition: &u32| !is_elsewhere(turn.node, *partition);
        let waiting: BTreeSet<u32> = (0..count as u32).filter(is_here).collect();
        if waiting.is_empty() {
            // These transactions have no coordinator on this broker.
            doubts.iter().for_each(|(key, pending)| {
                turn.partitions.table.clear_in_doubt(*key, pending.marker.producer_id)
            });
            return;
        }
        if doubts.is_empty() {
            return;
        }
        let round = Round {
            open: open.into(),
            doubts: doubts.into_iter().map(Some).collect(),
            retry: waiting.clone(),
            retry_at: turn.now.mono,
            deadline: turn.now.mono.after_ms(PARTIAL_MS),
            is_partial: waiting.len() < count as usize,
            waiting,
        };
        self.in_doubt.rounds.insert(turn.node.token(Issuer::InDoubt), round);
        self.advance_in_doubt(turn);
    }

    /// Sends the Resolve requests and markers that are due.
    pub(in crate::coordinators) fn advance_in_doubt(&mut self, turn: &mut Turn<'_>) {
        let now = turn.now.mono;
        if let Some(topic) = turn.node.topic_named(TRANSACTION_TOPIC).map(|topic| topic.id) {
            for (token, round) in self.in_doubt.rounds.iter_mut().filter(|(_, it)| it.retry_at <= now) {
                for partition in std::mem::take(&mut round.retry) {
                    let key = PartitionKey { topic, partition: PartitionIndex(partition as i32) };
                    let request = Request::Resolve(Arc::clone(&round.open));
                    send_request(
                        turn.node,
                        internal_requester(self.core, *token, partition),
                        key,
                        Client::default(),
                        request,
                    );
                }
            }
        }
        let step_count = turn.node.identity.slices.step_count;
        let mut left = step_count;
        let is_due = |_: &Token, (_, retry): &mut (Doubt, Option<Mono>)| {
            let is_due = left > 0 && retry.is_some_and(|at| at <= now);
            left -= usize::from(is_due);
            is_due
        };
        let due: Vec<_> = self.in_doubt.ending.extract_if(.., is_due).collect();
        if due.len() == step_count {
            turn.node.steps.push_back(Timer::RetryVerification);
        }
        due.into_iter().for_each(|(_, (doubt, _))| self.end_in_doubt(turn, doubt));
    }

    /// Handles a response to `Issuer::InDoubt`.
    pub fn on_in_doubt_response(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        row: u32,
        response: ShardResponse,
    ) {
        if let Some(code) = super::result(&response) {
            self.on_in_doubt_marker(turn, token, code);
        } else if let ShardResponse::Transaction(response) = response
            && let Response::Resolve(resolutions) = *response
        {
            self.on_resolved(turn, (token, row), resolutions);
        }
    }

    /// Handles one coordinator's response. Known outcomes apply at once, since another coordinator may never
    /// load.
    fn on_resolved(
        &mut self,
        turn: &mut Turn<'_>,
        (token, row): (Token, u32),
        resolutions: Result<Vec<Option<Resolution>>, ErrorCode>,
    ) {
        let Some(round) = self.in_doubt.rounds.get_mut(&token) else { return };
        let resolutions = match resolutions {
            Ok(resolutions) => resolutions,
            Err(_)
                if is_elsewhere(turn.node, row) || (round.is_partial && round.deadline <= turn.now.mono) =>
            {
                round.is_partial = true;
                Vec::new()
            }
            Err(_) => {
                if round.retry.is_empty() {
                    round.retry_at = turn.now.mono.after_ms(RETRY_MS);
                    turn.node.timers.insert(round.retry_at, Timer::RetryVerification);
                }
                round.retry.insert(row);
                return;
            }
        };
        round.waiting.remove(&row);
        let mut decided = Vec::new();
        for (doubt, resolution) in round.doubts.iter_mut().zip(resolutions) {
            decided.extend(resolution.and_then(|resolution| Some((doubt.take()?, resolution))));
        }
        if round.waiting.is_empty()
            && let Some(round) = self.in_doubt.rounds.remove(&token)
        {
            let resolution = if round.is_partial { Resolution::Open } else { Resolution::Aborted };
            decided.extend(round.doubts.into_iter().flatten().map(|doubt| (doubt, resolution)));
        }
        for ((key, mut pending), resolution) in decided {
            match resolution {
                Resolution::Open => {
                    turn.partitions.table.clear_in_doubt(key, pending.marker.producer_id);
                    continue;
                }
                Resolution::Committed => pending.marker.is_committed = true,
                Resolution::Fenced => {
                    let epoch = &mut pending.marker.producer_epoch;
                    *epoch = ProducerEpoch(epoch.0.saturating_add(1));
                }
                Resolution::Aborted => {}
            }
            let token = turn.node.token(Issuer::InDoubt);
            self.in_doubt.ending.insert(token, ((key, pending), Some(turn.now.mono)));
        }
        self.advance_in_doubt(turn);
    }

    fn end_in_doubt(&mut self, turn: &mut Turn<'_>, doubt: Doubt) {
        let (key, pending) = &doubt;
        if !turn.partitions.table.is_in_doubt(*key, pending.marker.producer_id) {
            return;
        }
        let token = turn.node.token(Issuer::InDoubt);
        let (to, message) = pending.local_message(turn.node, internal_requester(self.core, token, 0), *key);
        turn.node.send(to, message);
        self.in_doubt.ending.insert(token, (doubt, None));
    }

    /// Handles a partition's response to a marker.
    fn on_in_doubt_marker(&mut self, turn: &mut Turn<'_>, token: Token, code: ErrorCode) {
        let Some(((key, pending), retry)) = self.in_doubt.ending.get_mut(&token) else { return };
        if !is_over(code) {
            let at = turn.now.mono.after_ms(RETRY_MS);
            *retry = Some(at);
            turn.node.timers.insert(at, Timer::RetryVerification);
            return;
        }
        turn.partitions.table.clear_in_doubt(*key, pending.marker.producer_id);
        let fields = vec![
            ("partition", format!("{}-{}", pending.topic, pending.partition)),
            ("producer.id", pending.marker.producer_id.0.to_string()),
            ("as", if pending.marker.is_committed { "committed" } else { "aborted" }.to_owned()),
        ];
        turn.effects.log(Level::Warn, "wrote a marker for a hanging transaction", fields);
        self.in_doubt.ending.remove(&token);
    }
}

/// Whether the coordinator of a partition of `__transaction_state` is another broker's, or is going to be.
fn is_elsewhere(node: &Node, partition: u32) -> bool {
    let Some(topic) = node.topic_named(TRANSACTION_TOPIC) else { return false };
    let key = PartitionKey { topic: topic.id, partition: PartitionIndex(partition as i32) };
    let image = node.image.partition(key.topic, key.partition);
    remote::leader_elsewhere(node, key).is_some()
        || image.is_none_or(|image| !image.replicas.contains(&node.identity.id))
}
