//! The lifecycle and role changes of replicas. Each step compares the local state with the metadata and moves
//! towards it.
//!
//! ```text
//!         --Attempt-->                        --Truncate-->
//! Waiting <---Retry--- Opening --Open--> Open <---Reopen--- Truncating
//!    |                    |               `--Close--> Closing   |
//!    `--------------------+--Fail--> Offline <--Fail------------'
//!
//! every other state --Leave--> Leaving                      the topic is deleted, or the replica reassigned
//! Waiting, Offline, Closing, Leaving --Remove--> (gone)     a later assignment gets a new entry
//! ```
//!
//! Each state owns its data (`state`), and only [`Partitions::transition`] changes it. `Opening`,
//! `Truncating` and `Closing` have a job in flight, and look at the assignment again when it completes.
//!
//! Invariants:
//! - A partition serves no request before its log is open.
//! - An entry stays until all its operations have completed, so no result reaches a later incarnation of the
//!   partition.
//! - Logs open in metadata order, except that logs which need a full scan go last.

mod bundle;
mod closing;
mod creation;
mod deleted;
mod directory;
mod early;
pub mod emptied;
mod opening;
mod origin;
mod removal;
pub mod state;
mod strays;
mod unavailable;

use std::collections::VecDeque;
use std::sync::Arc;

use metadata::topics;
use metadata::topics::directory::{LOST, is_reserved};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Now, PartitionIndex, Uuid};
use storage::names::DirName;

use crate::health::replica::is_online;
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, Requester};
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::messages::partition::{PartitionChange, ShardResponse};
use crate::node::{Node, TopicEntry};
use crate::partitions::Partitions;
use crate::partitions::assignment::Assignment;
use crate::partitions::events::{log_configs, log_deleted};
use crate::partitions::maintenance::Schedule;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::partition::{Partition, Role};
use deleted::Deleted;
use state::{Entry, ReplicaState, Transition, Unopened};

/// The state of opening, closing and deleting a shard's logs.
#[derive(Default)]
pub(super) struct Lifecycle {
    pub queue: Queue,
    /// Partitions whose directories are renamed at the end of the pass.
    pub leaving: Vec<PartitionKey>,
    /// Deleted partitions whose directories still exist.
    deleted: Map<PartitionKey, Deleted>,
    unreported: emptied::Unreported,
    /// Queries for the other replicas of emptied ones, to be sent at the end of the pass.
    size_queries: Vec<emptied::SizeQuery>,
    /// Stray directories and future replicas without a move that are being renamed.
    strays_in_flight: u32,
}

/// The queue of logs to open or close.
#[derive(Default)]
pub(super) struct Queue {
    /// Logs to open, or to close during shutdown. An entry whose state has changed since is skipped.
    pub waiting: VecDeque<PartitionKey>,
    /// The number of bundles in flight.
    pub in_flight: usize,
    /// Partitions of the first metadata that are still awaited.
    pub awaited: u32,
    first_count: u32,
    pub stage: Stage,
}

/// The lifecycle stage of a shard's partitions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum Stage {
    /// No metadata has come.
    #[default]
    Blank,
    /// The logs of the first metadata image are being opened.
    Starting,
    Running,
    Closing,
    Closed,
}

impl Partitions {
    /// Applies a metadata update.
    pub fn publish(&mut self, now: Now, node: &mut Node, published: &MetadataUpdate, effects: &mut Effects) {
        let layers = Arc::clone(&node.layers);
        let before = Arc::clone(&node.image);
        let changed = node.publish(published);
        if self.core == CoreId(0) && self.lifecycle.queue.stage != Stage::Blank {
            log_configs(now.mono, node, &before, &published.delta, effects);
        }
        if !Arc::ptr_eq(&layers, &node.layers) {
            self.replication.throttles.configure(now.mono, node);
        }
        // Configs first: a smaller ISR is measured against the `min.insync.replicas` that comes with it.
        self.configure(now, node, changed, effects);
        for topic in &published.delta.topics {
            for change in &topic.partitions {
                let key = PartitionKey { topic: topic.topic.id, partition: change.key };
                // The delta has the answer, which spares every shard a search of the image for each change.
                let is_wanted =
                    change.after.as_ref().is_some_and(|it| it.replicas.contains(&self.identity.id));
                if !is_wanted && self.identity.shared.owners.assigned(key).is_none() {
                    // The partition has never been on this broker. Its shard is chosen when it is assigned.
                    continue;
                }
                if self.identity.owner(key) != self.core {
                    // Only the owning shard needs the preferred log dir.
                    self.moves.take_preferred(&topic.topic.name, key);
                    continue;
                }
                match (is_wanted, self.entries.contains_key(&key)) {
                    (true, false) => self.enter(node, key, Arc::clone(&topic.topic.name)),
                    (true, true) => self.apply_role(now, node, key, effects),
                    (false, true) => {
                        log_deleted(now.mono, node, &topic.topic.name, key, effects);
                        self.leave(node, key, effects);
                    }
                    (false, false) => {}
                }
                if needs_election(node, key, change.before.as_deref(), change.after.as_deref()) {
                    self.report_dir_again(node, key);
                }
            }
        }
        if !published.delta.brokers.is_empty() {
            Schedule::restart_lag_checks(self, now, node, effects);
            self.recheck_all_holes(node);
        }
        if self.lifecycle.queue.stage == Stage::Blank {
            self.lifecycle.queue.stage = Stage::Starting;
            self.lifecycle.queue.first_count = self.lifecycle.queue.awaited;
            if self.core == CoreId(0) {
                self.clear_strays(node, effects);
            }
            self.find_deleted(now, node);
            self.find_unreported(node);
            Schedule::begin_maintenance(self, now, node, effects);
        }
        self.check_unreported(node);
        self.open_next(now, node, effects);
        self.maybe_report_opened(node);
        Moves::on_metadata(self, now, node, effects);
    }

    pub fn configure(&mut self, now: Now, node: &mut Node, new: Vec<Arc<TopicEntry>>, effects: &mut Effects) {
        for entry in new {
            for partition in 0..entry.partitions {
                let key = PartitionKey { topic: entry.id, partition: PartitionIndex(partition) };
                if let Some(partition) = self.get(key) {
                    partition.config = Arc::clone(&entry.config);
                    let was_tiered = partition.log.config().tiering.is_some();
                    partition.log.set_config(super::log_config(&entry, node));
                    let is_switched = was_tiered != partition.log.config().tiering.is_some();
                    if partition.assignment.replica_count > 1 && is_wanted(node, key) {
                        // `min.insync.replicas` or the throttled replicas may have changed.
                        self.apply_role(now, node, key, effects);
                    }
                    if is_switched {
                        if let Some(remote) = self.remote_logs.get_mut(&key) {
                            remote.on_tiering_switched();
                        }
                        // Tiering was enabled or disabled: the log start offset must be checkpointed, or
                        // advanced to the local log start offset.
                        self.settle_leader(now, node, key);
                        self.work(node, key, effects);
                    }
                }
                Schedule::mark_unsynced(self, key);
            }
        }
    }

    pub(super) fn enter(&mut self, node: &Node, key: PartitionKey, topic: Arc<str>) {
        if self.lifecycle.queue.stage >= Stage::Closing {
            return;
        }
        let is_awaited = self.lifecycle.queue.stage == Stage::Blank;
        self.lifecycle.queue.awaited += u32::from(is_awaited);
        if is_awaited {
            self.identity.shared.recovery.on_log_queued();
        }
        // Directories found at startup belong to the topics of the first image. Later partitions start empty.
        let found = &self.identity.found;
        let has_future = is_awaited && found.future_of(key.topic, key.partition).is_some();
        let found = if is_awaited { found.dir_of(&topic, key.partition, key.topic) } else { None };
        let log = Unopened { is_awaited, found, has_future, ..Unopened::default() };
        assert!(self.entries.insert(key, Entry::new(topic, log)).is_none(), "a partition has one entry");
        self.lifecycle.queue.waiting.push_back(key);
        if !is_awaited {
            self.maybe_choose_dir(node, key);
        }
    }

    /// Changes a replica's state. A log that is no longer to be opened gives up what it was kept for.
    pub(super) fn transition(
        &mut self,
        node: &Node,
        key: PartitionKey,
        transition: Transition,
        effects: &mut Effects,
    ) {
        match transition {
            Transition::Attempt | Transition::Retry => {}
            Transition::Fail => self.end_waits(key, ErrorCode::KafkaStorageError),
            _ => self.end_waits(key, ErrorCode::NotLeaderOrFollower),
        }
        let has_future =
            self.entries.get_mut(&key).and_then(Entry::unopened).is_some_and(|log| log.has_future);
        if has_future
            && matches!(transition, Transition::Leave(_) | Transition::Remove)
            && !is_wanted(node, key)
        {
            self.delete_found_future(node, key, effects);
        }
        if !self.entries.get_mut(&key).expect("only a replica has a state").apply(transition) {
            self.entries.remove(&key);
        }
    }

    /// The data of a replica whose log has not been opened.
    fn unopened(&mut self, key: PartitionKey) -> &mut Unopened {
        self.entries.get_mut(&key).and_then(Entry::unopened).expect("the log has not been opened")
    }

    /// Neither the node's readiness nor any request waits for this log any longer.
    fn end_waits(&mut self, key: PartitionKey, error: ErrorCode) {
        let Some(log) = self.entries.get_mut(&key).and_then(Entry::unopened) else { return };
        if std::mem::take(&mut log.is_awaited) {
            self.lifecycle.queue.awaited -= 1;
            self.identity.shared.recovery.on_log_opened();
        }
        self.reject_early(key, error);
    }

    /// Notifies the broker lifecycle, once, that all logs of the first metadata image are open.
    pub(super) fn maybe_report_opened(&mut self, node: &mut Node) {
        if self.lifecycle.queue.stage == Stage::Starting && self.lifecycle.queue.awaited == 0 {
            self.lifecycle.queue.stage = Stage::Running;
            node.send(node.identity.quorum(), Mesh::LogsOpened(self.lifecycle.queue.first_count));
        }
    }

    /// Gives a partition the role that the metadata has for it.
    pub(super) fn apply_role(&mut self, now: Now, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else {
            self.maybe_resign_early(node, key);
            return self.check_writable(now, node, key, effects);
        };
        let Some(image) = node.image.partition(key.topic, key.partition).cloned() else { return };
        let role = if node.dirs.is_failed(partition.dir) || partition.role == Role::Offline {
            Role::Offline
        } else if image.leader == self.identity.id {
            Role::Leader(image.leader_epoch)
        } else {
            Role::Follower(image.leader, image.leader_epoch)
        };
        let is_same = partition.role == role;
        if !is_same && matches!(role, Role::Leader(_)) && !partition.in_doubt.is_empty() {
            self.in_doubt.push(key);
        }
        let own = self.identity.id;
        let leads = matches!(role, Role::Leader(_));
        if !leads && !partition.maybe_complete_without_leader(role, &image, own) {
            let is_offline = role == Role::Offline;
            let error =
                if is_offline { ErrorCode::KafkaStorageError } else { ErrorCode::NotLeaderOrFollower };
            let kafka = &self.identity.shared.kafka_followers;
            partition.hold_produces(error, kafka, &mut self.replication.held);
        }
        partition.assignment = Assignment::new(&image, &partition.config, key.partition, own, leads);
        if partition.isr.pending().is_some_and(|pending| pending.partition_epoch < image.partition_epoch) {
            partition.log_isr_change(node, &image.isr, effects);
        }
        let epoch_start = (leads && !is_same).then(|| partition.log.planned_end());
        partition.isr.publish(now.mono, own, &image, epoch_start);
        if partition.assignment.replica_count > 1 {
            partition.log.allow_rewinds();
        }
        let has_followed = partition.followed().is_some();
        partition.become_role(role, &mut self.responses, &mut self.fired);
        if !is_same {
            partition.log_role(now.mono, node, &image, effects);
        }
        if has_followed || partition.followed().is_some() {
            self.replication.dirty.push(key);
        }
        if !partition.isr.followers.is_empty() {
            Schedule::begin_lag_checks(self, now, node);
        }
        // A follower that requests waited for may have left the ISR.
        self.settle_leader(now, node, key);
        if !is_same {
            self.fail_unverified(key, ErrorCode::NotLeaderOrFollower);
        }
        self.check_writable(now, node, key, effects);
        self.check_holes(now, node, key, effects);
    }

    /// Starts to remove a replica that is no longer assigned to this broker.
    pub(super) fn leave(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        self.end_background_work(node, key, effects);
        self.count_in(key, None);
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let topic = Arc::clone(&entry.topic);
        let path = match entry.state() {
            ReplicaState::Open(_) => {
                let partition = self.end_role(key);
                partition.log.mark_deleted();
                let path = partition.log.dir().to_path_buf();
                let deleted = Deleted::of(&partition.log);
                self.lifecycle.deleted.insert(key, deleted);
                path
            }
            // The future replica of a failed truncation is still being deleted.
            ReplicaState::Offline(_) if entry.in_flight > 0 => return,
            // This run has not opened the log, so only a directory from an earlier run needs removal.
            ReplicaState::Waiting(log) | ReplicaState::Offline(log) => match log.found {
                Some(copy) if copy.is_log_of(key.topic) => self.identity.dirs[usize::from(copy.dir)]
                    .path
                    .join(DirName::current(&topic, key.partition)),
                found => {
                    // Opening would have renamed this stray directory. It must not block the next topic of
                    // that name.
                    let stray = found.filter(|_| matches!(entry.state(), ReplicaState::Waiting(_)));
                    self.transition(node, key, Transition::Remove, effects);
                    return stray
                        .into_iter()
                        .for_each(|it| self.clear_stray(node, &topic, key.partition, it, effects));
                }
            },
            ReplicaState::Opening(_) => return self.end_waits(key, ErrorCode::NotLeaderOrFollower),
            ReplicaState::Truncating(..) | ReplicaState::Closing(_) | ReplicaState::Leaving(..) => return,
        };
        self.transition(node, key, Transition::Leave(path), effects);
        self.cancel_retries(node, key);
        self.step(node, key, effects);
    }

    /// Ends the role of an open log that is about to be closed or deleted.
    fn end_role(&mut self, key: PartitionKey) -> &mut Partition {
        let partition = self.entries.get_mut(&key).and_then(Entry::open).expect("the log is open");
        let kafka = &self.identity.shared.kafka_followers;
        partition.hold_produces(ErrorCode::NotLeaderOrFollower, kafka, &mut self.replication.held);
        let no_leader = Role::Follower(BrokerId::NONE, LeaderEpoch::NONE);
        partition.become_role(no_leader, &mut self.responses, &mut self.fired);
        partition
    }

    /// Takes the partition's next step after an operation has completed or its assignment has changed.
    pub(super) fn step(&mut self, node: &mut Node, key: PartitionKey, effects: &mut Effects) {
        Moves::settle_held(self, node, key, effects);
        let Some(entry) = self.entries.get_mut(&key) else { return };
        if entry.open().is_some_and(|partition| partition.followed().is_some()) {
            self.replication.dirty.push(key);
        }
        if entry.in_flight > 0 {
            return;
        }
        match entry.state() {
            ReplicaState::Leaving(path, _) => {
                let path = path.clone();
                let topic = Arc::clone(&entry.topic);
                match self.dir_of(&path) {
                    Some(dir_index) => self.forget(node, key, dir_index, &topic),
                    None => self.lifecycle.leaving.push(key),
                }
            }
            ReplicaState::Offline(_) if !is_wanted(node, key) => {
                self.leave(node, key, effects);
                self.maybe_closed(node);
            }
            ReplicaState::Open(_) | ReplicaState::Waiting(_) | ReplicaState::Offline(_)
                if self.lifecycle.queue.stage == Stage::Closing =>
            {
                self.lifecycle.queue.waiting.push_back(key);
                self.close_next(node, effects);
            }
            ReplicaState::Open(partition) | ReplicaState::Truncating(partition, _)
                if partition.following.truncation.is_some() =>
            {
                self.replication.pending_truncations.push(key);
            }
            _ => {}
        }
    }

    /// Takes the partitions of a failed log dir offline, so that they acknowledge nothing more.
    pub fn on_dir_failed(&mut self, dir: u16) {
        let mut keys = Vec::new();
        for partition in self.entries.values_mut().filter_map(Entry::open).filter(|open| open.dir == dir) {
            let kafka = &self.identity.shared.kafka_followers;
            partition.hold_produces(ErrorCode::KafkaStorageError, kafka, &mut self.replication.held);
            partition.become_role(Role::Offline, &mut self.responses, &mut self.fired);
            keys.push(partition.key);
        }
        self.replication.dirty.extend(&keys);
        keys.into_iter().for_each(|key| self.fail_unverified(key, ErrorCode::KafkaStorageError));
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

/// Whether the metadata places the partition on this broker.
pub(super) fn is_wanted(node: &Node, key: PartitionKey) -> bool {
    let partition = node.image.partition(key.topic, key.partition);
    partition.is_some_and(|partition| partition.replicas.contains(&node.identity.id))
}

/// Whether the controller may elect this broker's replica without an unclean election. Any other replica can
/// be fetched from the leader.
pub(super) fn is_electable(node: &Node, key: PartitionKey) -> bool {
    let partition = node.image.partition(key.topic, key.partition);
    partition.is_some_and(|it| {
        [&it.isr, &it.elr, &it.last_known_elr].iter().any(|ids| ids.contains(&node.identity.id))
    })
}

/// The log dir that the metadata names for this broker's replica.
pub(super) fn named_dir(node: &Node, key: PartitionKey) -> Option<Uuid> {
    node.image.partition(key.topic, key.partition)?.directory_of(node.identity.id)
}

/// The assigned log dir, if this node does not have it.
fn absent_dir(node: &Node, key: PartitionKey) -> Option<Uuid> {
    named_dir(node, key).filter(|id| !is_reserved(*id) && node.identity.dirs.iter().all(|dir| dir.id != *id))
}

/// Whether a partition may lack a leader only because this broker's replica was `LOST`. Kafka's controller
/// bases the election on the directory assignments from before an AssignReplicasToDirs, so that request has
/// to be sent twice. An image may skip the `LOST` state.
fn needs_election(
    node: &Node,
    key: PartitionKey,
    before: Option<&topics::Partition>,
    after: Option<&topics::Partition>,
) -> bool {
    let own = node.identity.id;
    let is_lost = |partition: &topics::Partition| partition.directory_of(own) == Some(LOST);
    let Some(after) = after.filter(|after| !is_lost(after) && !after.has_leader()) else { return false };
    before.is_some_and(is_lost)
        || (node.image.metadata_version().has_directory_assignment()
            && is_electable(node, key)
            && is_online(node, after, own))
}
