//! The table of a shard's replicas: their states, the operations in flight on them, and the outboxes that the
//! floors above fill and `Partitions` or the shard drains. It starts no I/O and knows no task.
//!
//! Invariant: an entry stays until its operations have ended.

mod checkpoint_entries;
mod followers;
pub(super) mod notice;
pub(super) mod operation;
pub(super) mod page_cache;
pub(super) mod placement;
pub(super) mod rejections;
mod report;
pub(super) mod serial_jobs;
pub(super) mod sizes;
mod stale;
pub(super) mod state;
pub mod throttle;
mod transactions;
mod worklists;

use protocol::{ErrorCode, Map, Offset};
use storage::lookup::Outcome;
use storage::remote::records::METADATA_TOPIC;

use super::partition::Responses;
use super::partition::held::HeldProduces;
use super::partition::isr::Proposal;
use super::partition::reads::Fired;
use super::partition::{Partition, Role};
use crate::messages::ids::{ConnId, CoreId, Issuer, PartitionKey, Requester, RequesterKind, Token};
use crate::messages::job::JobQueue;
use crate::messages::partition::{PartitionChange, ShardResponse};
use crate::node::Identity;
use crate::node::Node;
use bytes::Bytes;
use notice::Notice;
use operation::Operation;
use operation::Retry;
use page_cache::PageCache;
use protocol::{Mono, Rng, Set};
use rejections::Rejections;
use serial_jobs::SerialJobs;
use stale::StaleReplicas;
use state::{Entry, ReplicaState, Stage, Unopened};
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::remote::RemoteLog;
use throttle::Throttles;
use worklists::Worklists;

pub struct Table {
    pub(super) core: CoreId,
    pub(super) identity: Arc<Identity>,
    pub(super) rng: Rng,
    pub(super) stage: Stage,
    pub(super) entries: Map<PartitionKey, Entry>,
    pub stale: StaleReplicas,
    /// The subscribers of each partition, whether or not this broker has a replica.
    pub(super) subscribers: Map<PartitionKey, Vec<Requester>>,
    /// The remote segments of this shard's tiered partitions, whether their logs are open or not. Only
    /// `tiered/` changes them.
    pub remote_logs: Map<PartitionKey, RemoteLog>,
    /// Tiered partitions of deleted topics, until the controller confirms that they cannot be undeleted.
    pub restorable: Set<PartitionKey>,
    pub(super) rejections: Rejections,
    pub(super) page_cache: PageCache,
    /// Empty lists for the buffers of writes.
    pub(super) spare: Vec<Vec<Bytes>>,

    pub(super) operations: Map<Token, (PartitionKey, Operation)>,
    /// File work that failed for lack of space or descriptors. It is retried at `retry_at`.
    pub(super) retries: Vec<(PartitionKey, Retry)>,
    pub(super) retry_at: Option<Mono>,
    /// The logs that are being compacted, with a job in flight or not. No other task may change their files.
    pub(super) compactions: BTreeSet<PartitionKey>,
    /// The jobs that remove files, which may take long.
    pub(super) removal_jobs: SerialJobs,

    /// Completed responses. The shard drains them after every event.
    pub responses: Responses,
    /// Watches that have fired, drained after every event.
    pub fired: Vec<Fired>,
    /// New leaders with transactions in doubt, drained after every event.
    pub in_doubt: Vec<PartitionKey>,
    /// Partitions with something to write at the end of the pass.
    pub(super) dirty: Vec<PartitionKey>,
    pub(super) notices: Vec<Notice>,
    pub(super) worklists: Worklists,
    pub replication: Replication,
}

/// What the table shares with `replicas`, which sends the requests to other nodes.
pub struct Replication {
    /// Followers, and former followers, whose state has changed. `replicas` takes them at the end of the
    /// pass.
    pub dirty: Vec<PartitionKey>,
    /// Leaders with a new ISR proposal, also taken at the end of the pass.
    pub proposed: Vec<PartitionKey>,
    /// Partitions whose truncation may begin at the end of the pass.
    pub pending_truncations: Vec<PartitionKey>,
    pub held: HeldProduces,
    pub throttles: Throttles,
}

impl Table {
    pub(super) fn new(core: CoreId, identity: &Arc<Identity>, rng: Rng) -> Self {
        Self {
            core,
            identity: Arc::clone(identity),
            rng,
            stage: Stage::Blank,
            entries: Map::default(),
            stale: StaleReplicas::default(),
            subscribers: Map::default(),
            remote_logs: Map::default(),
            restorable: Set::default(),
            rejections: Rejections::default(),
            page_cache: PageCache::new(identity.memory_bytes, Arc::clone(&identity.shared.page_cache_steps)),
            spare: Vec::new(),
            operations: Map::default(),
            retries: Vec::new(),
            retry_at: None,
            compactions: BTreeSet::new(),
            removal_jobs: SerialJobs::of(JobQueue::Long),
            responses: Vec::new(),
            fired: Vec::new(),
            in_doubt: Vec::new(),
            dirty: Vec::new(),
            notices: Vec::new(),
            worklists: Worklists::default(),
            replication: Replication {
                dirty: Vec::new(),
                proposed: Vec::new(),
                pending_truncations: Vec::new(),
                held: HeldProduces::default(),
                throttles: Throttles::new(Arc::clone(identity)),
            },
        }
    }

    /// Keeps the list of a completed write's buffers for another write.
    #[inline]
    pub(super) fn recycle(&mut self, mut buffers: Vec<Bytes>) {
        const SPARE_COUNT_MAX: usize = 256;
        buffers.clear();
        if self.spare.len() < SPARE_COUNT_MAX {
            self.spare.push(buffers);
        }
    }

    /// Whether the controller was told of the destination of a move that has not ended.
    pub(super) fn is_move_reported(&self, key: PartitionKey) -> bool {
        self.entries.get(&key).is_some_and(|entry| entry.reported_dir.is_some())
    }

    pub(super) fn take_reported_dir(&mut self, key: PartitionKey) -> Option<u16> {
        self.entries.get_mut(&key)?.reported_dir.take()
    }

    /// A partition whose log is open.
    pub(super) fn get(&mut self, key: PartitionKey) -> Option<&mut Partition> {
        self.entries.get_mut(&key).and_then(Entry::open)
    }

    /// Registers an operation. Its completion carries the returned token.
    pub(super) fn begin(&mut self, node: &mut Node, key: PartitionKey, operation: Operation) -> Token {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.in_flight += 1;
        }
        let token = node.token(Issuer::Partition);
        self.operations.insert(token, (key, operation));
        token
    }

    pub(super) fn end(&mut self, token: Token) -> Option<(PartitionKey, Operation)> {
        let (key, operation) = self.operations.remove(&token)?;
        let entry = self.entries.get_mut(&key).expect("an entry stays until its operations have ended");
        entry.in_flight -= 1;
        Some((key, operation))
    }

    /// The first offset from `offset` on that is neither deleted nor given up, and whether it is in a hole
    /// that another replica may fill. `None` if the log is not open.
    pub fn readable_from(&mut self, key: PartitionKey, offset: Offset) -> Option<(Offset, bool)> {
        let log = &self.get(key)?.log;
        let next = log.pass_lost(offset.max(log.log_start()));
        Some((next, log.hole_at(next).is_some()))
    }

    /// An open partition that this broker leads, and its leader epoch.
    pub fn leader(
        &mut self,
        node: &Node,
        key: PartitionKey,
    ) -> Result<(&Partition, protocol::LeaderEpoch), ErrorCode> {
        if self.get(key).is_none() {
            return Err(self.missing_error(node, key));
        }
        let partition = &*self.get(key).expect("it is open");
        Ok((partition, partition.check_leader(protocol::LeaderEpoch::NONE)?))
    }

    /// Caches a batch position that a reader on any shard has found, since its next fetch starts there.
    pub fn learn(&mut self, key: PartitionKey, outcome: &Outcome) {
        if let Some(partition) = self.get(key) {
            partition.log.learn(outcome);
        }
    }

    /// A cold read has found the batches in this range of a segment valid.
    pub fn mark_checked(
        &mut self,
        key: PartitionKey,
        segment: storage::SegmentId,
        range: std::ops::Range<u32>,
    ) {
        if let Some(partition) = self.get(key) {
            partition.log.mark_checked(segment, range);
        }
    }

    /// A cold read has found a corrupt batch in a segment.
    pub fn mark_unchecked(&mut self, key: PartitionKey, segment: storage::SegmentId) {
        if let Some(partition) = self.get(key) {
            partition.log.mark_unchecked(segment);
        }
    }

    /// The shard and the connection of the client whose search has this operation in flight.
    pub fn searcher(&self, token: Token) -> Option<(CoreId, ConnId)> {
        let (_, Operation::Search(requester, _)) = self.operations.get(&token)? else { return None };
        let RequesterKind::Client { conn, .. } = requester.kind else { return None };
        Some((requester.core, conn))
    }

    pub(super) fn dir_field(&self, dir: u16) -> (&'static str, String) {
        ("dir", self.identity.dirs[usize::from(dir)].path.display().to_string())
    }

    /// Removes the requester's watch or subscription from a partition.
    pub fn unwatch(&mut self, requester: Requester, key: PartitionKey) {
        if !self.subscribers.is_empty()
            && let Some(subscribers) = self.subscribers.get_mut(&key)
        {
            subscribers.retain(|other| *other != requester);
            let subscribers = subscribers.clone();
            if subscribers.is_empty() {
                self.subscribers.remove(&key);
            }
            if let Some(partition) = self.get(key) {
                partition.subscribers = subscribers;
            }
        }
        let Some(partition) = self.get(key) else {
            let log = self.entries.get_mut(&key).and_then(Entry::unopened);
            return log.into_iter().for_each(|log| log.early.watches.retain(|other| *other != requester));
        };
        if partition.unwatch(requester) {
            return;
        }
        // The fetch position is still being looked up. That search must not leave a watch.
        for (_, operation) in self.operations.values_mut() {
            if let Operation::Search(other, search) = operation
                && *other == requester
            {
                search.leave_no_watch();
            }
        }
    }

    /// The error for a partition that does not exist, is being opened or closed, or is in a failed log dir.
    pub(super) fn missing_error(&self, node: &Node, key: PartitionKey) -> ErrorCode {
        let state = self.entries.get(&key).map(Entry::state);
        match node.image.partition(key.topic, key.partition) {
            None => ErrorCode::UnknownTopicOrPartition,
            Some(_) if matches!(state, Some(ReplicaState::Offline(_))) => ErrorCode::KafkaStorageError,
            Some(_) => ErrorCode::NotLeaderOrFollower,
        }
    }

    pub(super) fn random(&mut self) -> u128 {
        u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64())
    }

    /// The log dir of a log that is open, or is being truncated or closed.
    #[must_use]
    pub fn dir_of_log(&self, key: PartitionKey) -> Option<u16> {
        match self.entries.get(&key)?.state() {
            ReplicaState::Open(it) | ReplicaState::Truncating(it, _) | ReplicaState::Closing(it) => {
                Some(it.dir)
            }
            _ => None,
        }
    }

    /// Adds a partition to the next checkpoint round.
    pub(super) fn mark_changed(&mut self, key: PartitionKey) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) {
            self.worklists.add_changed(partition);
        }
    }

    /// Adds a partition to the next `flush.ms` round if it needs one.
    pub(super) fn mark_unsynced(&mut self, key: PartitionKey) {
        if let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) {
            self.worklists.add_unsynced(partition);
        }
    }

    pub(super) fn awaits_remote_deletion(&self, node: &Node, key: PartitionKey) -> bool {
        node.topic(key.topic).is_none() && self.may_have_remote_segments(node, key)
    }

    /// False only if the index is known to be empty, or there is no metadata topic to load it from.
    #[must_use]
    pub fn may_have_remote_segments(&self, node: &Node, key: PartitionKey) -> bool {
        self.remote_logs.get(&key).is_some_and(|index| {
            if index.is_loaded() { !index.is_empty() } else { node.topic_named(METADATA_TOPIC).is_some() }
        })
    }

    /// Whether too few replicas are in sync for anything to be committed.
    pub fn is_under_min_isr(&mut self, key: PartitionKey) -> bool {
        self.get(key).is_some_and(|partition| partition.is_under_min_isr())
    }

    /// The partition's pending ISR change.
    pub fn proposal(&mut self, key: PartitionKey) -> Option<&Proposal> {
        self.get(key).filter(|partition| matches!(partition.role, Role::Leader(_)))?.isr.pending()
    }

    /// Whether the node is shutting down, and must send no more requests.
    #[must_use]
    pub fn are_closing(&self) -> bool {
        self.stage >= Stage::Closing
    }

    /// The log dir that contains a partition directory.
    #[must_use]
    pub fn dir_of(&self, path: &std::path::Path) -> Option<u16> {
        (0..).zip(&self.identity.dirs).find(|(_, dir)| path.parent() == Some(&dir.path)).map(|it| it.0)
    }

    pub(super) fn is_unavailable(&self, key: PartitionKey) -> bool {
        self.entries.get(&key).and_then(Entry::availability).is_some_and(|it| it.offline.is_some())
    }

    /// Moves a replica to another log dir, or to none, in the broker's `ReplicaCounts`.
    pub(super) fn count_in(&mut self, key: PartitionKey, dir: Option<u16>) {
        let Some(entry) = self.entries.get_mut(&key).filter(|entry| entry.counted_dir != dir) else { return };
        if let Some(before) = std::mem::replace(&mut entry.counted_dir, dir) {
            self.identity.shared.replica_counts.remove(before);
        }
        if let Some(dir) = dir {
            self.identity.shared.replica_counts.add(dir);
        }
    }

    /// The data of a replica whose log has not been opened.
    pub(super) fn unopened(&mut self, key: PartitionKey) -> &mut Unopened {
        self.entries.get_mut(&key).and_then(Entry::unopened).expect("the log has not been opened")
    }

    /// Subscribes to a partition's changes, and returns its current state.
    pub(super) fn subscribe(&mut self, requester: Requester, key: PartitionKey) -> ShardResponse {
        let subscribers = self.subscribers.entry(key).or_default();
        subscribers.push(requester);
        let subscribers = subscribers.clone();
        match self.get(key) {
            Some(partition) => {
                partition.subscribers = subscribers;
                ShardResponse::Notification(partition.current_state())
            }
            None => ShardResponse::Notification(PartitionChange::Resigned),
        }
    }
}

/// The partition, if it takes requests. No new work starts during shutdown: a log that is never idle would
/// never be closed.
#[inline]
pub(super) fn serving<'a>(
    entries: &'a mut Map<PartitionKey, Entry>,
    stage: Stage,
    page_cache: &PageCache,
    key: PartitionKey,
) -> Option<&'a mut Partition> {
    let partition = entries.get_mut(&key).and_then(Entry::open).filter(|_| stage < Stage::Closing)?;
    partition.log.enter_age(page_cache.age());
    Some(partition)
}
