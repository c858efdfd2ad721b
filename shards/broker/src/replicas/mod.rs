//! A shard's replication requests: Fetch to leaders (`source`, `fetcher`, `session`), AlterPartition to
//! the controller (`alter`), and the queries of emptied replicas (`log_sizes`) and replaced leaders (`held`).
//!
//! This module decides when to send and retry, and `partitions` applies the responses. Only dirty partitions
//! are visited, at the end of a pass, so that the changes of one pass share a request.
//!
//! Invariants:
//! - A partition belongs to one fetcher at most.
//! - No request is sent before the metadata shows this run's registration. Until then it may show ISRs that
//!   the broker has left.

mod alter;
mod fetcher;
mod held;
mod log_sizes;
mod pace;
mod session;
mod source;
mod weight;

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{BrokerId, Map, Mono};

use crate::messages::ids::{PartitionKey, Token};
use crate::messages::peer::PeerError;
use crate::report::CoreReport;
use crate::turn::Turn;

use alter::AlterPartitionSender;
use held::EpochQueries;
use log_sizes::LogSizes;
use source::Source;

#[derive(Default)]
pub struct Replicas {
    sources: BTreeMap<BrokerId, Source>,
    leaders: Map<PartitionKey, BrokerId>,
    alterations: AlterPartitionSender,
    log_sizes: LogSizes,
    epoch_queries: EpochQueries,
    /// The fetchers and proposals must be checked at the end of the pass.
    is_dirty: bool,
    deadline: Option<Mono>,
}

impl Replicas {
    /// When a pass is due even without an event.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline.unwrap_or(Mono::NEVER)
    }

    /// The partitions that are fetched apart from the others because of their large responses.
    #[must_use]
    pub fn heavy_count(&self) -> usize {
        self.sources.values().map(Source::heavy_count).sum()
    }

    pub fn report(&self, report: &mut CoreReport) {
        report.fetches_by_leader = self.sources.iter().map(|(id, it)| (*id, it.responses_count)).collect();
        report.windows.extend(self.sources.iter().filter_map(|(id, it)| Some((*id, it.window()?))));
        if let Some(shard) = &mut report.shard {
            shard.failed_partitions = self.sources.values().map(Source::failed_count).sum::<usize>() as u64;
        }
    }

    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, result: &Result<Bytes, PeerError>) {
        if self.epoch_queries.on_response(turn, token, result.as_deref().ok())
            || turn.partitions.table.are_closing()
        {
            return;
        }
        self.is_dirty = true;
        match self.sources.values_mut().find_map(|source| source.awaiting(token, result.is_err())) {
            Some(fetcher) => fetcher.on_response(turn, result.as_ref().ok()),
            None => {
                if !self.log_sizes.on_response(turn, token, result.as_deref().ok()) {
                    self.alterations.on_response(turn, token, result.as_deref().ok());
                }
            }
        }
    }

    /// One step of a fetch or a response for thousands of partitions.
    pub fn continue_response(&mut self, turn: &mut Turn<'_>, token: Token) {
        if !turn.partitions.table.are_closing() {
            self.is_dirty = true;
            if self.sources.values_mut().any(|source| source.step(turn, token)) {
                self.send_requests(turn);
            }
        }
    }

    /// One step of an AlterPartition response for many partitions.
    pub fn continue_alter_partition(&mut self, turn: &mut Turn<'_>) {
        if !turn.partitions.table.are_closing() {
            self.is_dirty = true;
            turn.node.metrics.deferred.alter_partition_steps += 1;
            self.alterations.continue_response(turn);
        }
    }

    /// Completes held Produces, or queries the new leaders about them.
    #[cold]
    pub fn check_held(&mut self, turn: &mut Turn<'_>) {
        self.epoch_queries.send(turn);
    }

    /// Sends the requests that are ready at the end of a pass.
    #[inline]
    pub fn finish(&mut self, turn: &mut Turn<'_>) {
        let has_changes = !turn.partitions.table.replication.dirty.is_empty()
            || !turn.partitions.table.replication.proposed.is_empty();
        if has_changes || self.is_dirty || self.deadline() <= turn.now.mono {
            self.send_requests(turn);
        }
    }

    fn send_requests(&mut self, turn: &mut Turn<'_>) {
        while let Some(key) = turn.partitions.table.replication.dirty.pop() {
            let leader = turn.partitions.table.leader_of(key);
            let before = match leader {
                Some(leader) => self.leaders.insert(key, leader),
                None => self.leaders.remove(&key),
            };
            if let Some(source) = before.filter(|_| before != leader).and_then(|id| self.sources.get_mut(&id))
            {
                source.fetcher_of(key).remove(key);
            }
            if let Some(leader) = leader {
                self.sources
                    .entry(leader)
                    .or_insert_with(|| Source::new(leader))
                    .fetcher_of(key)
                    .mark_dirty(key);
            }
        }
        self.alterations.unsent.extend(turn.partitions.table.replication.proposed.drain(..));
        self.sources.retain(|_, source| !source.is_over());
        self.deadline = None;
        self.log_sizes.collect(turn);
        let own = turn.node.image.brokers.get(&turn.node.identity.id);
        if own.is_none_or(|own| own.epoch != turn.node.broker_epoch) || turn.partitions.table.are_closing() {
            self.is_dirty = !self.sources.is_empty() || !self.alterations.unsent.is_empty();
            return;
        }
        self.is_dirty = false;
        self.log_sizes.maybe_send(turn);
        let altering = self.alterations.maybe_send(turn);
        self.deadline =
            self.sources.values_mut().filter_map(|source| source.maybe_send(turn)).chain(altering).min();
    }
}

/// An exponential back-off, up to `replica.fetch.backoff.ms`. It starts short, because most failures only
/// mean that the leader and the follower received a metadata change at slightly different times.
#[derive(Clone, Copy, Default)]
struct Backoff {
    failures: u8,
    until: Mono,
}

impl Backoff {
    const FIRST_MS: i64 = 5;
    /// A warning is logged after this many consecutive failures.
    const LASTING_COUNT: u8 = 10;

    /// Records a failure. Returns true when the count reaches `LASTING_COUNT`.
    fn fail(&mut self, turn: &Turn<'_>) -> bool {
        let most = i64::from(turn.node.identity.config.fixed.replica_fetch_backoff_ms).max(1);
        self.until = turn.now.mono.after_ms((Self::FIRST_MS << self.failures.min(32)).min(most));
        self.failures = self.failures.saturating_add(1);
        self.failures == Self::LASTING_COUNT
    }
}

/// Groups adjacent partitions by topic for a request.
fn by_topic<R, P>(
    entries: &[(PartitionKey, R)],
    entry: impl Fn(i32, &R) -> P,
) -> impl Iterator<Item = (protocol::Uuid, Vec<P>)> {
    let topics = entries.chunk_by(|one, other| one.0.topic == other.0.topic);
    topics.map(move |entries| {
        (entries[0].0.topic, entries.iter().map(|(key, it)| entry(key.partition.0, it)).collect())
    })
}

/// The error that a code on the wire stands for.
fn error_of(code: i16) -> protocol::ErrorCode {
    code.try_into().unwrap_or(protocol::ErrorCode::UnknownServerError)
}
