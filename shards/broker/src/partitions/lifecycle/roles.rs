//! Applies the metadata to an open log: its role, its ISR and its topic's configs.

use std::sync::Arc;

use metadata::topics;
use protocol::{BrokerId, ErrorCode, LeaderEpoch};

use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::partitions::config::log_config;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::leading::settle_leader;
use crate::partitions::data_path::{early, file_work};
use crate::partitions::partition::assignment::Assignment;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::placement::is_wanted;
use crate::partitions::table::state::Entry;
use crate::partitions::tasks::Tasks;

/// Gives an open log the current configs of its topic.
pub(super) fn configure(cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, key: PartitionKey) {
    let (Some(partition), Some(topic)) = (table.get(key), cx.node.topic(key.topic)) else { return };
    partition.config = Arc::clone(topic.cached_config());
    let was_tiered = partition.log.config().tiering.is_some();
    partition.log.set_config(log_config(topic, cx.node));
    let is_switched = was_tiered != partition.log.config().tiering.is_some();
    if partition.assignment.replica_count > 1 && is_wanted(cx.node, key) {
        // `min.insync.replicas` or the throttled replicas may have changed.
        apply_role(cx, table, tasks, key);
    }
    if is_switched {
        if let Some(remote) = table.remote_logs.get_mut(&key) {
            remote.on_tiering_switched();
        }
        // Tiering was enabled or disabled: the log start offset must be checkpointed, or advanced to the
        // local log start offset.
        settle_leader(table, cx.now, cx.node, key);
        file_work::start_pending(cx, table, key);
    }
    table.mark_unsynced(key);
}

/// Gives a partition the role that the metadata has for it, and lets the tasks act on that.
pub fn apply_role(cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, key: PartitionKey) {
    if table.get(key).is_none() {
        early::maybe_resign(table, cx.node, key);
        return tasks.unwritable.check_writable(cx, table, key);
    }
    let Some(image) = cx.node.image.partition(key.topic, key.partition).cloned() else { return };
    change_role(cx, table, key, &image);
    if table.get(key).is_some_and(|partition| !partition.isr.followers.is_empty()) {
        tasks.begin_lag_checks(cx.now, cx.node);
    }
    // A follower that requests waited for may have left the ISR.
    settle_leader(table, cx.now, cx.node, key);
    tasks.unwritable.check_writable(cx, table, key);
    tasks.repairs.check_holes(cx, table, key);
}

/// Applies a partition's metadata to its open log. The role may turn out to be the same.
fn change_role(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, image: &topics::Partition) {
    let partition = table.entries.get_mut(&key).and_then(Entry::open).expect("the log is open");
    let own = table.identity.id;
    let role = next_role(cx.node, partition, image);
    let is_new = partition.role != role;
    let leads = matches!(role, Role::Leader(_));
    if is_new && leads && !partition.in_doubt.is_empty() {
        table.in_doubt.push(key);
    }
    if !leads && !partition.maybe_complete_without_leader(role, image, own) {
        let error = match role {
            Role::Offline => ErrorCode::KafkaStorageError,
            Role::Leader(_) | Role::Follower(..) => ErrorCode::NotLeaderOrFollower,
        };
        let kafka = &table.identity.shared.kafka_followers;
        partition.hold_produces(error, kafka, &mut table.replication.held);
    }
    partition.assignment = Assignment::new(image, &partition.config, key.partition, own, leads);
    if partition.assignment.replica_count > 1 {
        partition.log.allow_rewinds();
    }
    if partition.isr.pending().is_some_and(|pending| pending.partition_epoch < image.partition_epoch) {
        partition.log_isr_change(cx.node, &image.isr, cx.effects);
    }
    let epoch_start = (is_new && leads).then(|| partition.log.planned_end());
    partition.isr.publish(cx.now.mono, own, image, epoch_start);

    let has_followed = partition.followed().is_some();
    partition.become_role(role, &mut table.responses, &mut table.fired);
    if has_followed || partition.followed().is_some() {
        table.replication.dirty.push(key);
    }
    if is_new {
        partition.log_role(cx.now.mono, cx.node, image, cx.effects);
        table.notices.push(Notice::Resigned(key, ErrorCode::NotLeaderOrFollower));
    }
}

/// Ends the role of an open log that is about to be closed or deleted.
pub(super) fn end_role(table: &mut Table, key: PartitionKey) -> &mut Partition {
    let partition = table.entries.get_mut(&key).and_then(Entry::open).expect("the log is open");
    let kafka = &table.identity.shared.kafka_followers;
    partition.hold_produces(ErrorCode::NotLeaderOrFollower, kafka, &mut table.replication.held);
    let no_leader = Role::Follower(BrokerId::NONE, LeaderEpoch::NONE);
    partition.become_role(no_leader, &mut table.responses, &mut table.fired);
    partition
}

/// An offline replica stays offline until the node restarts, or its log has moved.
fn next_role(node: &Node, partition: &Partition, image: &topics::Partition) -> Role {
    if node.dirs.is_failed(partition.dir) || partition.role == Role::Offline {
        Role::Offline
    } else if image.leader == node.identity.id {
        Role::Leader(image.leader_epoch)
    } else {
        Role::Follower(image.leader, image.leader_epoch)
    }
}
