//! What the partitions of a core ask of other nodes: records of their leaders (`fetcher`, `session`), and other ISRs of the controller
//! (`alter`).
//!
//! Decides when to ask and when to ask again; what a response means for a log is decided in `partitions`. Looks only at partitions
//! that have said that something has changed, at the end of a pass, so that all of one pass leave in one request.
//!
//! Invariants:
//! - A partition belongs to one fetcher at most.
//! - Nothing is asked before the metadata shows this run's registration: until then it may show ISRs that the broker has left.

mod alter;
mod fetcher;
mod session;

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{BrokerId, Map, Mono};

use crate::messages::ids::{PartitionKey, Token};
use crate::messages::peer::PeerError;
use crate::turn::Turn;

use alter::AlterPartitionSender;
use fetcher::Fetcher;

/// See the module's comment.
#[derive(Default)]
pub struct Replicas {
    fetchers: BTreeMap<BrokerId, Fetcher>,
    leaders: Map<PartitionKey, BrokerId>,
    alterations: AlterPartitionSender,
    /// Something has happened since all were last looked at.
    is_dirty: bool,
    deadline: Option<Mono>,
}

impl Replicas {
    /// When a pass is due although nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline.unwrap_or(Mono::NEVER)
    }

    /// A peer has answered, or nobody did.
    pub fn on_response(&mut self, turn: &mut Turn<'_>, token: Token, result: &Result<Bytes, PeerError>) {
        if turn.partitions.are_closing() {
            return;
        }
        self.is_dirty = true;
        match self.fetchers.values_mut().find(|fetcher| fetcher.awaits(token)) {
            Some(fetcher) => fetcher.on_response(turn, result.as_ref().ok()),
            None => self.alterations.on_response(turn, token, result.as_deref().ok()),
        }
    }

    /// Ends a pass: what can be asked is.
    #[inline]
    pub fn finish(&mut self, turn: &mut Turn<'_>) {
        let has_changes =
            !turn.partitions.replication.dirty.is_empty() || !turn.partitions.replication.proposed.is_empty();
        if has_changes || self.is_dirty || self.deadline() <= turn.now.mono {
            self.send_requests(turn);
        }
    }

    fn send_requests(&mut self, turn: &mut Turn<'_>) {
        while let Some(key) = turn.partitions.replication.dirty.pop() {
            let leader = turn.partitions.leader_of(key);
            let before = match leader {
                Some(leader) => self.leaders.insert(key, leader),
                None => self.leaders.remove(&key),
            };
            if let Some(fetcher) =
                before.filter(|_| before != leader).and_then(|id| self.fetchers.get_mut(&id))
            {
                fetcher.remove(key);
            }
            if let Some(leader) = leader {
                self.fetchers.entry(leader).or_insert_with(|| Fetcher::new(leader)).mark_dirty(key);
            }
        }
        self.alterations.unsent.extend(turn.partitions.replication.proposed.drain(..));
        self.fetchers.retain(|_, fetcher| !fetcher.is_over());
        self.deadline = None;
        let own = turn.node.image.brokers.get(&turn.node.identity.id);
        if own.is_none_or(|own| own.epoch != turn.node.broker_epoch) || turn.partitions.are_closing() {
            self.is_dirty = !self.fetchers.is_empty() || !self.alterations.unsent.is_empty();
            return;
        }
        self.is_dirty = false;
        let altering = self.alterations.maybe_send(turn);
        self.deadline =
            self.fetchers.values_mut().filter_map(|fetcher| fetcher.maybe_send(turn)).chain(altering).min();
    }
}

/// Waits that double from one failure to the next, up to `replica.fetch.backoff.ms`. The first are short: most failures only mean that
/// one of two brokers has the newest metadata a moment before the other.
#[derive(Clone, Copy, Default)]
struct Backoff {
    failures: u8,
    until: Mono,
}

impl Backoff {
    const FIRST_MS: i64 = 5;
    /// So many failures in a row are worth a line in the log.
    const LASTING_COUNT: u8 = 10;

    /// Whether the trouble has just turned out to last.
    fn fail(&mut self, turn: &Turn<'_>) -> bool {
        let most = i64::from(turn.node.identity.config.fixed.replica_fetch_backoff_ms).max(1);
        self.until = turn.now.mono.after_ms((Self::FIRST_MS << self.failures.min(32)).min(most));
        self.failures = self.failures.saturating_add(1);
        self.failures == Self::LASTING_COUNT
    }
}

/// Rows of partitions as a request has them: neighbours of one topic together.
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
