//! A replica whose log is gone at the start: its disk was replaced or emptied, or its directory removed.
//!
//! The controller may still count it as the last in-sync replica, as eligible or as the last known leader. If
//! it were elected, the other replicas would truncate to its empty log. So it is reported as `LOST` (see
//! `unwritable`), and its log is created only once another replica leads.
//!
//! Invariants:
//! - The broker stays fenced until the metadata shows `LOST`, and no directory exists before that: a restart
//!   finds the same state.
//! - If a whole log dir was emptied, no other log is created before then either, since the empty log dir is
//!   the only evidence of the loss.
//! - An emptied replica becomes the leader only if every replica was emptied, or
//!   `unclean.leader.election.enable` is set and no other replica is online.
//! - `LOST` does not show that another replica was emptied: one whose disk hangs or is full is `LOST` too.
//!   Its broker has to report an empty log (`replicas/log_sizes.rs`).

use metadata::topics::{self, directory};
use protocol::{BrokerId, ErrorCode};

use super::Lifecycle;
use super::removal::retry_with_backoff;
use crate::health::replica::is_online;
use crate::messages::ids::PartitionKey;
use crate::node::{Node, TopicEntry};
use crate::partitions::cx::Cx;
use crate::partitions::table::Table;
use crate::partitions::table::placement::{is_electable, named_dir, report_lost};
use crate::partitions::table::state::{Entry, Stage, Unopened};

/// Emptied replicas that the metadata does not show as `LOST` yet. They block log creation at startup.
#[derive(Default)]
pub(super) struct Unreported {
    /// Electable replicas, of any shard, that the metadata still places in a blank log dir.
    replicas: Vec<PartitionKey>,
    /// This shard's partitions whose creation waits for them.
    deferred: Vec<PartitionKey>,
}

/// A query for the size of another broker's replica.
#[derive(Clone, Copy)]
pub struct SizeQuery {
    pub broker: BrokerId,
    pub key: PartitionKey,
    partition_epoch: i32,
}

impl Lifecycle {
    /// The queries to send. A query without a result is repeated within a second.
    pub fn take_size_queries(&mut self) -> Vec<SizeQuery> {
        std::mem::take(&mut self.size_queries)
    }

    /// Finds the unreported replicas in the first metadata image. Every shard sees the same images, so all
    /// resume creating logs at the same image.
    pub(super) fn find_unreported(&mut self, table: &mut Table, node: &Node) {
        if !node.image.metadata_version().has_directory_assignment()
            || !table.identity.dirs.iter().any(|dir| dir.is_blank)
        {
            return;
        }
        let found = &table.identity.found;
        for (topic, partition, _) in node.image.partitions() {
            let key = PartitionKey { topic: topic.id, partition };
            if is_unreported(table, node, key)
                && found.dir_of(&topic.name, partition, topic.id).is_none()
                && found.deleted_of(key).is_none()
            {
                self.unreported.replicas.push(key);
            }
        }
    }

    /// Resumes creating logs once the metadata shows every emptied replica as `LOST`.
    pub(super) fn check_unreported(&mut self, table: &mut Table, node: &Node) {
        let mut replicas = std::mem::take(&mut self.unreported.replicas);
        replicas.retain(|key| is_unreported(table, node, *key));
        if replicas.is_empty() && table.stage < Stage::Closing {
            self.queue.waiting.extend(std::mem::take(&mut self.unreported.deferred));
        }
        self.unreported.replicas = replicas;
    }

    /// Puts off creating a log while an emptied replica is unreported. Returns whether it did.
    pub(super) fn maybe_defer_creation(&mut self, key: PartitionKey) -> bool {
        if self.unreported.replicas.is_empty() {
            return false;
        }
        self.unreported.deferred.push(key);
        true
    }

    /// Puts off creating the log of an emptied replica while it could be elected. Returns whether it did.
    pub(super) fn maybe_withhold(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        topic: &TopicEntry,
    ) -> bool {
        let log = table.entries.get_mut(&key).and_then(Entry::unopened);
        let Some(log) = log.filter(|log| log.availability.is_emptied) else { return false };
        let Some(image) = cx.node.image.partition(key.topic, key.partition) else { return false };
        let own = table.identity.id;
        let queries = &mut self.size_queries;
        let is_lost = image.directory_of(own) == Some(directory::LOST);
        if image.has_leader() && image.leader != own {
            log.availability.is_emptied = image.isr.contains(&own) || image.elr.contains(&own);
            if is_lost || !log.availability.is_emptied {
                return false;
            }
        } else if is_last_resort(cx.node, key, image, topic, log, queries) {
            log.availability.is_emptied = false;
            return false;
        }
        if !queries.is_empty() {
            table.replication.dirty.push(key);
        }
        let dir = table.identity.dirs.iter().position(|dir| !dir.is_lost()).unwrap_or_default() as u16;
        log.availability.offline = Some((dir, "its log is gone, and no other replica leads".into()));
        if is_lost {
            self.end_waits(table, key, ErrorCode::NotLeaderOrFollower);
            self.maybe_report_opened(table, cx.node);
        } else {
            report_lost(cx.node, key);
        }
        let what = "the replica's log is gone; it stays offline until another replica leads, which may take an unclean election";
        retry_with_backoff(cx, table, key, what);
        true
    }
}

/// The queried broker has reported a log size of 0.
pub fn on_empty_replica(table: &mut Table, query: SizeQuery) {
    let log = table.entries.get_mut(&query.key).and_then(Entry::unopened);
    if let Some(log) = log.filter(|log| log.empty_replicas.0 == query.partition_epoch) {
        log.empty_replicas.1.push(query.broker);
    }
}

/// Whether log creation must wait until this replica is `LOST`. It must be true only for replicas that
/// `maybe_withhold` reports, or the wait would never end.
fn is_unreported(table: &Table, node: &Node, key: PartitionKey) -> bool {
    let named = named_dir(node, key);
    table.identity.dirs.iter().any(|dir| dir.is_blank && !dir.is_lost() && Some(dir.id) == named)
        && is_electable(node, key)
        && node
            .image
            .partition(key.topic, key.partition)
            .is_some_and(|it| !it.has_leader() && it.replicas.len() > 1)
        && node.topic_config(key.topic).is_some_and(|config| !config.unclean_leader_election_enable)
}

/// Whether this broker's emptied replica is to lead a partition that has no other leader. Queries the other
/// replicas that have not reported an empty log.
fn is_last_resort(
    node: &Node,
    key: PartitionKey,
    image: &topics::Partition,
    topic: &TopicEntry,
    log: &mut Unopened,
    queries: &mut Vec<SizeQuery>,
) -> bool {
    let own = node.identity.id;
    if node.topic_config(topic.id).is_some_and(|config| config.unclean_leader_election_enable) {
        return !image.replicas.iter().any(|id| *id != own && is_online(node, image, *id));
    }
    // Another replica may have created its empty log while this broker seemed to lead, and waits no longer.
    let is_lost = |id: &BrokerId| image.directory_of(*id) == Some(directory::LOST);
    if !is_lost(&own) || !image.replicas.iter().all(|id| is_lost(id) || is_online(node, image, *id)) {
        return false;
    }
    let count = queries.len();
    let partition_epoch = image.partition_epoch;
    if log.empty_replicas.0 != partition_epoch {
        log.empty_replicas = (partition_epoch, Vec::new());
    }
    let unknown = image.replicas.iter().filter(|id| **id != own && !log.empty_replicas.1.contains(id));
    queries.extend(unknown.map(|&broker| SizeQuery { broker, key, partition_epoch }));
    queries.len() == count
}
