//! Sends the ISR changes of this shard's leaders in batched AlterPartition requests, one request at a time.
//!
//! A proposal is retried until the controller decides it or its partition drops it. The leader recovery state
//! is always RECOVERED (KIP-704): as in Kafka, an unclean election needs no recovery work.
//!
//! Steps apply a large response. To a partition that is like a late response: it drops the result if the
//! metadata has ended its proposal meanwhile.

use std::collections::BTreeSet;

use metadata::topics::LeaderRecovery;
use protocol::client::alter_partition::{
    AlterPartitionRequest, BrokerState, RequestPartitionData, RequestTopicData, ResponsePartitionData,
};
use protocol::{BrokerId, ErrorCode, Map, Mono, PartitionIndex};

use super::{Backoff, by_topic, error_of};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::log::Level;
use crate::messages::peer::Peer;
use crate::messages::timer::Timer;
use crate::partitions::partition::isr::Proposal;
use crate::peers;
use crate::turn::Turn;

/// Partitions in one request: the shard builds it in one turn, and the controller writes its records at once.
const PARTITIONS_MAX: usize = 1_000;

#[derive(Default)]
pub(super) struct AlterPartitionSender {
    pub unsent: BTreeSet<PartitionKey>,
    in_flight: Option<(Token, Vec<(PartitionKey, Proposal)>)>,
    /// The next request waits for it. [`Timer::AlterPartitionResponse`] is among the steps meanwhile.
    unapplied: Option<Unapplied>,
    backoff: Backoff,
}

/// The rest of a response.
struct Unapplied {
    proposals: std::vec::IntoIter<(PartitionKey, Proposal)>,
    entries: Map<PartitionKey, ResponsePartitionData>,
    /// That of the whole request.
    error: ErrorCode,
    /// A proposal is to be retried.
    has_failed: bool,
}

impl AlterPartitionSender {
    /// Sends the unsent proposals, or returns the end of the backoff.
    pub fn maybe_send(&mut self, turn: &mut Turn<'_>) -> Option<Mono> {
        if self.in_flight.is_some() || self.unapplied.is_some() || self.unsent.is_empty() {
            return None;
        }
        if turn.now.mono < self.backoff.until {
            return Some(self.backoff.until);
        }
        let keys = std::iter::from_fn(|| self.unsent.pop_first());
        let proposals = keys.filter_map(|key| Some((key, turn.partitions.table.proposal(key)?.clone())));
        let proposals: Vec<_> = proposals.take(PARTITIONS_MAX).collect();
        if proposals.is_empty() {
            return None;
        }
        let topics = by_topic(&proposals, |partition_index, proposal| {
            let members = proposal
                .members
                .iter()
                .map(|(id, epoch)| BrokerState { broker_id: id.0, broker_epoch: epoch.0 });
            RequestPartitionData {
                partition_index,
                leader_epoch: proposal.leader_epoch.0,
                new_isr: Vec::new(),
                new_isr_with_epochs: members.collect(),
                leader_recovery_state: LeaderRecovery::Recovered.to_wire(),
                partition_epoch: proposal.partition_epoch,
            }
        });
        let request = AlterPartitionRequest {
            broker_id: turn.node.identity.id.0,
            broker_epoch: turn.node.broker_epoch.0,
            topics: topics.map(|(topic_id, partitions)| RequestTopicData { topic_id, partitions }).collect(),
        };
        let token = peers::send(turn.node, Issuer::Replicas, Peer::Controller, &request, None, turn.effects);
        self.in_flight = Some((token.expect("numbers alone can always be written"), proposals));
        None
    }

    /// `body` is `None` if the request failed.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, body: Option<&[u8]>) {
        let Some((_, proposals)) = self.in_flight.take_if(|(sent, _)| *sent == token) else { return };
        let response = body.and_then(|body| peers::read::<AlterPartitionRequest>(body).ok());
        let error = response.as_ref().map_or(ErrorCode::NetworkException, |it| error_of(it.error_code));
        let mut entries = Map::default();
        entries.reserve(proposals.len());
        for topic in response.filter(|_| error == ErrorCode::None).into_iter().flat_map(|it| it.topics) {
            for entry in topic.partitions {
                let partition = PartitionIndex(entry.partition_index);
                entries.insert(PartitionKey { topic: topic.topic_id, partition }, entry);
            }
        }
        let is_large = proposals.len() > turn.node.identity.slices.step_count;
        self.unapplied =
            Some(Unapplied { proposals: proposals.into_iter(), entries, error, has_failed: false });
        if is_large {
            turn.node.steps.push_back(Timer::AlterPartitionResponse);
        } else {
            self.continue_response(turn);
        }
    }

    /// Applies the response to one step's partitions.
    pub fn continue_response(&mut self, turn: &mut Turn<'_>) {
        let Some(mut unapplied) = self.unapplied.take() else { return };
        for (key, proposal) in unapplied.proposals.by_ref().take(turn.node.identity.slices.step_count) {
            let must_retry = unapplied.entries.remove(&key).is_none_or(|entry| {
                let result = match error_of(entry.error_code) {
                    ErrorCode::None if entry.leader_epoch != proposal.leader_epoch.0 => {
                        Err(ErrorCode::FencedLeaderEpoch)
                    }
                    ErrorCode::None => {
                        Ok((entry.isr.into_iter().map(BrokerId).collect(), entry.partition_epoch))
                    }
                    error => Err(error),
                };
                let (partitions, cx) = &mut turn.partitions_cx();
                partitions.on_alter_partition_response(cx, key, &proposal, result)
            });
            if must_retry {
                unapplied.has_failed = true;
                self.unsent.insert(key);
            }
        }
        if unapplied.proposals.len() > 0 {
            self.unapplied = Some(unapplied);
            turn.node.steps.push_back(Timer::AlterPartitionResponse);
        } else if !unapplied.has_failed {
            self.backoff = Backoff::default();
        } else if self.backoff.fail(turn) {
            let what = "AlterPartition request failed; retrying";
            turn.effects.log(Level::Warn, what, vec![("error", unapplied.error.name().to_owned())]);
        }
    }
}
