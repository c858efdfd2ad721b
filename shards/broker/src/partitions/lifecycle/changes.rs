//! Applies the changed partitions and configs of a metadata update to the replicas.
//!
//! If the changes are many, the replicas that nothing waits for become *stale* (`table/stale.rs`), and steps
//! apply theirs. A stale replica is as it would be if the update had arrived a little later.

use std::sync::Arc;

use metadata::delta::Delta;
use metadata::topics;
use metadata::topics::directory::LOST;
use protocol::PartitionIndex;

use super::Lifecycle;
use super::roles::{apply_role, configure};
use crate::health::replica::is_online;
use crate::messages::ids::PartitionKey;
use crate::node::{Node, TopicEntry};
use crate::partitions::cx::Cx;
use crate::partitions::data_path::DataPath;
use crate::partitions::partition::events::log_deleted;
use crate::partitions::table::Table;
use crate::partitions::table::placement::{is_electable, is_wanted, report_dir_again};
use crate::partitions::table::state::{ReplicaState, Stage};
use crate::partitions::tasks::Tasks;

impl Lifecycle {
    /// Applies the changed partitions of a delta.
    pub(super) fn apply_delta(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        path: &DataPath,
        delta: &Delta,
    ) {
        let own = table.identity.id;
        // The replica fetchers trust all ISRs as soon as the metadata shows this run's registration.
        let is_registration = delta.brokers.iter().filter(|it| it.key == own).any(|it| {
            it.before.as_ref().map(|before| before.epoch) != it.after.as_ref().map(|after| after.epoch)
        });
        let count = changed_partitions_count(delta);
        let is_wide = !is_registration && count > table.identity.slices.step_count;
        if is_wide && table.stage == Stage::Running && table.stale.is_empty() {
            table.stale.reserve(count.min(table.entries.len()));
        }
        for topic in &delta.topics {
            for change in &topic.partitions {
                let key = PartitionKey { topic: topic.topic.id, partition: change.key };
                // The delta has the answer, which spares every shard a search of the image for each change.
                let is_wanted = change.after.as_ref().is_some_and(|it| it.replicas.contains(&own));
                if !is_wanted && table.identity.shared.owners.assigned(key).is_none() {
                    // The partition has never been on this broker. Its shard is chosen when it is assigned.
                    continue;
                }
                if table.identity.owner(key) != table.core {
                    // Only the owning shard needs the preferred log dir.
                    tasks.moves.take_preferred(&topic.topic.name, key);
                    continue;
                }
                let needs_election =
                    needs_election(cx.node, key, change.before.as_deref(), change.after.as_deref());
                // `tiered` acts on a removal in this turn.
                let is_urgent = needs_election || (!is_wanted && table.remote_logs.contains_key(&key));
                if is_wide && !is_urgent && may_be_stale(table, path, key) {
                    table.stale.entry(cx.node, key).has_state = true;
                    continue;
                }
                if table.stale.remove(key).is_some_and(|it| it.has_config) {
                    configure(cx, table, tasks, key);
                }
                self.apply_state(cx, table, tasks, key, is_wanted);
                if needs_election {
                    report_dir_again(table, cx.node, key);
                }
            }
        }
        if is_registration {
            self.refresh_next(cx, table, tasks, usize::MAX);
        }
    }

    /// Brings up to `count` stale replicas up to date, oldest first.
    pub fn refresh_next(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, count: usize) {
        let keys = table.stale.take_next(count);
        self.refresh(cx, table, tasks, &keys);
    }

    /// Brings those of these replicas up to date that are stale.
    pub fn refresh(&mut self, cx: &mut Cx<'_>, table: &mut Table, tasks: &mut Tasks, keys: &[PartitionKey]) {
        let mut has_changed = false;
        for &key in keys {
            let Some(staleness) = table.stale.remove(key) else { continue };
            if staleness.has_config {
                configure(cx, table, tasks, key);
            }
            if staleness.has_state {
                self.apply_state(cx, table, tasks, key, is_wanted(cx.node, key));
                has_changed = true;
            }
        }
        if has_changed {
            self.open_next(cx, table, tasks);
            tasks.moves.on_metadata(cx, table);
        }
    }

    fn apply_state(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        tasks: &mut Tasks,
        key: PartitionKey,
        is_wanted: bool,
    ) {
        match (is_wanted, table.entries.get(&key)) {
            (true, None) => {
                let topic = cx.node.topic(key.topic).expect("the image has the topic of a wanted replica");
                self.enter(table, tasks, cx.node, key, Arc::clone(&topic.name));
            }
            (true, Some(_)) => apply_role(cx, table, tasks, key),
            (false, Some(entry)) => {
                log_deleted(cx.now.mono, cx.node, &entry.topic, key, cx.effects);
                self.leave(cx, table, tasks, key);
            }
            (false, None) => {}
        }
    }
}

/// Applies the configs of these topics to their open logs.
pub(in crate::partitions) fn apply_configs(
    cx: &mut Cx<'_>,
    table: &mut Table,
    tasks: &mut Tasks,
    path: &DataPath,
    topics: &[Arc<TopicEntry>],
) {
    let partitions_count: usize = topics.iter().map(|topic| topic.partitions as usize).sum();
    let is_wide = partitions_count > table.identity.slices.step_count;
    for topic in topics {
        for partition in (0..topic.partitions).map(PartitionIndex) {
            let key = PartitionKey { topic: topic.id, partition };
            if table.get(key).is_none() {
                continue;
            }
            // `tiered` acts on a switch of tiering in this turn.
            let is_urgent =
                topic.cached_config().remote_storage_enable || table.remote_logs.contains_key(&key);
            if is_wide && !is_urgent && may_be_stale(table, path, key) {
                table.stale.entry(cx.node, key).has_config = true;
            } else {
                configure(cx, table, tasks, key);
            }
        }
    }
}

fn changed_partitions_count(delta: &Delta) -> usize {
    delta.topics.iter().map(|topic| topic.partitions.len()).sum()
}

/// Whether neither a write, nor an operation, nor a subscriber would go on with the replica's earlier state.
/// Pending fetches are woken when it changes.
fn may_be_stale(table: &Table, path: &DataPath, key: PartitionKey) -> bool {
    if table.stage != Stage::Running {
        return false;
    }
    let Some(entry) = table.entries.get(&key) else { return true };
    let ReplicaState::Open(partition) = entry.state() else { return false };
    entry.in_flight == 0
        && !partition.has_pending_writes()
        && partition.subscribers.is_empty()
        && !table.replication.held.partitions.contains_key(&key)
        && path.transactions.unverified_since(key).is_none()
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
