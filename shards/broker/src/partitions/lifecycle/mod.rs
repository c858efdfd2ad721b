//! The lifecycle and role changes of replicas. Each step compares the local state with the metadata and moves
//! towards it.
//!
//! ```text
//! Waiting -> Opening -> Open -> Leaving -> (gone)      the topic is deleted, or the replica reassigned
//!    ^          |         `---> Closing -> (gone)      a clean stop
//!    `----------'  no space yet, or the name is still another topic's
//! ```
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
mod early;
pub mod emptied;
mod opening;
mod removal;
mod strays;
mod unavailable;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use metadata::topics::{self, directory};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Now, PartitionIndex};
use storage::names::DirName;

use crate::health::replica::is_online;
use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::messages::partition::{PartitionChange, ShardResponse};
use crate::node::found::FoundDir;
use crate::node::{Node, TopicEntry};
use crate::partitions::Partitions;
use crate::partitions::assignment::Assignment;
use crate::partitions::maintenance::Schedule;
use crate::partitions::maintenance::cleaner::Cleaner;
use crate::partitions::maintenance::moves::Moves;
use crate::partitions::partition::{Partition, Role};
use deleted::Deleted;

/// The state of opening, closing and deleting a shard's logs.
#[derive(Default)]
pub(super) struct Lifecycle {
    pub queue: Queue,
    /// Partitions whose directories are renamed at the end of the pass.
    pub leaving: Vec<PartitionKey>,
    /// Deleted partitions whose directories still exist.
    deleted: Map<PartitionKey, Deleted>,
    early: early::Early,
    unreported: emptied::Unreported,
    other_replicas: emptied::OtherReplicas,
    unavailable: unavailable::Unavailable,
    /// Stray directories and future replicas without a move that are being renamed.
    strays_in_flight: u32,
}

/// A local replica, from its assignment until its last operation has completed.
pub struct Entry {
    /// The name is still needed after the topic is deleted.
    pub topic: Arc<str>,
    pub state: ReplicaState,
    /// Operations that have not ended.
    pub in_flight: u32,
    /// The node is not ready until this log has opened or failed to open.
    pub is_awaited: bool,
    /// The directory with this partition's name that was found at startup.
    pub found: Option<FoundDir>,
    /// A future replica was found at startup, and its move is not resumed yet.
    pub has_future: bool,
    /// The log dir in which the broker's `ReplicaCounts` has this replica.
    pub counted_dir: Option<u16>,
    /// The quick open has failed, so the log needs a closer check.
    pub is_suspect: bool,
    /// Its log was gone at the start, and the controller may still elect it (`emptied`).
    pub is_emptied: bool,
    /// Consecutive attempts that failed for lack of space or because the directory was blocked.
    pub tries_count: u8,
}

pub enum ReplicaState {
    /// The log is queued for opening.
    Waiting,
    /// A job recovers or creates the log.
    Opening,
    Open(Box<Partition>),
    /// The log is being truncated (`truncation`), and reopens afterwards.
    Truncating(Box<Partition>),
    /// The log could not be opened, and its log dir is offline.
    Offline,
    /// The log is being closed for shutdown.
    Closing(Box<Partition>),
    /// The replica is no longer assigned here. Its directory is renamed once no operation is in flight.
    Leaving(PathBuf),
}

impl Entry {
    /// Whether a log that is not open yet has no directory, and no attempt to create one has failed.
    pub(super) fn is_new(&self) -> bool {
        self.found.is_none() && self.tries_count == 0
    }

    /// The partition, if it serves requests. No operation may start on a log that is closing.
    pub fn open(&mut self) -> Option<&mut Partition> {
        match &mut self.state {
            ReplicaState::Open(partition) => Some(partition),
            _ => None,
        }
    }

    /// The partition, also while its log is being truncated.
    pub(super) fn partition(&mut self) -> Option<&mut Partition> {
        match &mut self.state {
            ReplicaState::Open(partition) | ReplicaState::Truncating(partition) => Some(partition),
            _ => None,
        }
    }
}

/// The queue of logs to open or close.
#[derive(Default)]
pub(super) struct Queue {
    /// Logs to open, or to close during shutdown. An entry whose state has changed since is skipped.
    pub waiting: VecDeque<PartitionKey>,
    /// The number of bundles in flight.
    pub in_flight: usize,
    /// Partitions of the first metadata that are still awaited.
    awaited: u32,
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
            crate::partitions::events::log_configs(now.mono, node, &before, &published.delta, effects);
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
                    (true, false) => self.enter(key, Arc::clone(&topic.topic.name)),
                    (true, true) => self.apply_role(now, node, key, effects),
                    (false, true) => {
                        crate::partitions::events::log_deleted(
                            now.mono,
                            node,
                            &topic.topic.name,
                            key,
                            effects,
                        );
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

    pub(super) fn enter(&mut self, key: PartitionKey, topic: Arc<str>) {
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
        let entry = Entry {
            topic,
            state: ReplicaState::Waiting,
            in_flight: 0,
            is_awaited,
            found,
            has_future,
            counted_dir: found.map(|copy| copy.dir),
            is_suspect: false,
            is_emptied: false,
            tries_count: 0,
        };
        self.entries.insert(key, entry);
        self.lifecycle.queue.waiting.push_back(key);
    }

    /// Stops counting this partition against the node's readiness.
    pub(super) fn settle(&mut self, key: PartitionKey) {
        if let Some(entry) = self.entries.get_mut(&key)
            && std::mem::take(&mut entry.is_awaited)
        {
            self.lifecycle.queue.awaited -= 1;
            self.identity.shared.recovery.on_log_opened();
        }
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
        let (own, leads) = (self.identity.id, matches!(role, Role::Leader(_)));
        if !leads {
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
        partition.isr.publish(
            now.mono,
            own,
            &image,
            (leads && !is_same).then(|| partition.log.planned_end()),
        );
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
        self.replication.dirty.push(key);
        self.settle(key);
        self.fail_unverified(key, ErrorCode::NotLeaderOrFollower);
        self.reject_early(key, ErrorCode::NotLeaderOrFollower);
        Cleaner::forget_cleaning(self, node, Some(key), effects);
        Moves::forget_move(self, node, key, effects);
        self.scrubber.forget(key);
        self.recheck_holes(node, key);
        self.replication.unwritable.forget(key);
        self.lifecycle.other_replicas.forget(key);
        self.lifecycle.unavailable.remove(&key);
        self.count_in(key, None);
        self.delete_found_future(node, key, effects);
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let path = match &mut entry.state {
            ReplicaState::Open(partition) => {
                let kafka = &self.identity.shared.kafka_followers;
                partition.hold_produces(ErrorCode::NotLeaderOrFollower, kafka, &mut self.replication.held);
                partition.become_role(
                    Role::Follower(BrokerId::NONE, LeaderEpoch::NONE),
                    &mut self.responses,
                    &mut self.fired,
                );
                partition.log.mark_deleted();
                self.lifecycle.deleted.insert(key, Deleted::of(&partition.log));
                partition.log.dir().to_path_buf()
            }
            ReplicaState::Waiting | ReplicaState::Offline => {
                // This run has not opened the log, so only a directory from an earlier run needs removal.
                let own = entry.found.filter(|copy| copy.may_be_of(key.topic) && !copy.is_blank);
                let Some(dir_index) = own.map(|copy| copy.dir) else {
                    // Opening would have renamed this stray directory. It must not block the next topic of
                    // that name.
                    if let Some(Entry { topic, found: Some(copy), state: ReplicaState::Waiting, .. }) =
                        self.entries.remove(&key)
                    {
                        self.clear_stray(node, &topic, key.partition, copy, effects);
                    }
                    return;
                };
                self.identity.dirs[usize::from(dir_index)]
                    .path
                    .join(DirName::current(&entry.topic, key.partition))
            }
            // The assignment is checked again when the job completes.
            ReplicaState::Opening
            | ReplicaState::Truncating(_)
            | ReplicaState::Closing(_)
            | ReplicaState::Leaving(_) => return,
        };
        entry.state = ReplicaState::Leaving(path);
        self.cancel_retries(node, key);
        self.step(node, key, effects);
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
        match &entry.state {
            ReplicaState::Leaving(path) => {
                let (path, topic) = (path.clone(), Arc::clone(&entry.topic));
                match self.dir_of(&path) {
                    Some(dir_index) => self.forget(node, key, dir_index, &topic),
                    None => self.lifecycle.leaving.push(key),
                }
            }
            ReplicaState::Open(_) | ReplicaState::Waiting | ReplicaState::Offline
                if self.lifecycle.queue.stage == Stage::Closing =>
            {
                self.lifecycle.queue.waiting.push_back(key);
                self.close_next(node, effects);
            }
            ReplicaState::Open(partition) | ReplicaState::Truncating(partition)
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
    pub(super) fn subscribe(
        &mut self,
        requester: crate::messages::ids::Requester,
        key: PartitionKey,
    ) -> ShardResponse {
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
    let is_lost = |partition: &topics::Partition| partition.directory_of(own) == Some(directory::LOST);
    let Some(after) = after.filter(|after| !is_lost(after) && !after.has_leader()) else { return false };
    before.is_some_and(is_lost)
        || (node.image.metadata_version().has_directory_assignment()
            && is_electable(node, key)
            && is_online(node, after, own))
}
