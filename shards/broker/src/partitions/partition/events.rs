//! The INFO messages about this shard's partitions: created, deleted, role, configs, segment deletion, fenced
//! producers.
//!
//! Clients can trigger all of them in bulk, so all are rate-limited. `docs/run/logging.md` lists their
//! fields.

use std::collections::BTreeSet;

use metadata::delta::{Delta, TopicChange};
use metadata::image::Image;
use metadata::records::{Resource, ResourceKind};
use metadata::topics;
use protocol::{BrokerId, Mono};
use storage::batch::BatchInfo;
use storage::log::{Deleted, Hole};
use storage::names::DirName;

use super::{Partition, Role};
use crate::messages::effect::Effects;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::node::Node;
use crate::node::log_limiter::MESSAGES_COUNT_MAX;

pub(in crate::partitions) const STARTS_LATER: &str =
    "the oldest segment files were removed or emptied; the log starts later";
pub(in crate::partitions) const REMOVED: &str =
    "segment file was removed or truncated; fetches of these offsets fail";

impl Partition {
    pub(in crate::partitions) fn log_created(&self, now: Mono, node: &mut Node, effects: &mut Effects) {
        let dir = &node.identity.dirs[usize::from(self.dir)].path;
        node.log_limiter.log(now, effects, Level::Info, "created partition log", || {
            vec![
                self.name_field(),
                ("topic.id", self.key.topic.to_string()),
                ("dir", dir.display().to_string()),
            ]
        });
    }

    /// Called after the role or the leader epoch has changed.
    pub(in crate::partitions) fn log_role(
        &self,
        now: Mono,
        node: &mut Node,
        state: &topics::Partition,
        effects: &mut Effects,
    ) {
        let message = match self.role {
            Role::Leader(_) => "became leader",
            Role::Follower(BrokerId::NONE, _) => "partition has no leader",
            Role::Follower(..) => "became follower",
            // The failure of the log dir is logged once for all its partitions.
            Role::Offline => return,
        };
        node.log_limiter.log(now, effects, Level::Info, message, || {
            vec![
                self.name_field(),
                self.epoch_field(),
                ("leader", state.leader.to_string()),
                ("isr", broker_list(&state.isr)),
                ("replicas", broker_list(&state.replicas)),
                ("end", self.log.end().to_string()),
                ("high.watermark", self.hw().to_string()),
            ]
        });
    }

    pub(in crate::partitions) fn log_deleted_segments(
        &self,
        now: Mono,
        node: &mut Node,
        deleted: Deleted,
        effects: &mut Effects,
    ) {
        let reasons = [
            (deleted.below_start, "below the log start offset"),
            (deleted.by_size, "retention.bytes exceeded"),
            (deleted.by_time, "retention.ms exceeded"),
        ];
        for (count, reason) in reasons.into_iter().filter(|(count, _)| *count > 0) {
            node.log_limiter.log(now, effects, Level::Info, "deleting segments", || {
                vec![
                    self.name_field(),
                    self.epoch_field(),
                    ("count", count.to_string()),
                    ("start", self.log.log_start().to_string()),
                    ("reason", reason.to_owned()),
                ]
            });
        }
    }

    pub(in crate::partitions) fn log_deleted_local_segments(
        &self,
        now: Mono,
        node: &mut Node,
        deleted: Deleted,
        effects: &mut Effects,
    ) {
        let reasons = [
            (deleted.by_size, "local.retention.bytes exceeded"),
            (deleted.by_time, "local.retention.ms exceeded"),
        ];
        for (count, reason) in reasons.into_iter().filter(|(count, _)| *count > 0) {
            node.log_limiter.log(
                now,
                effects,
                Level::Info,
                "deleting local segments that are in remote storage",
                || {
                    vec![
                        self.name_field(),
                        self.epoch_field(),
                        ("count", count.to_string()),
                        ("local.start", self.log.local_start().to_string()),
                        ("reason", reason.to_owned()),
                    ]
                },
            );
        }
    }

    #[cold]
    pub(in crate::partitions) fn log_fenced_producer(
        &self,
        now: Mono,
        node: &mut Node,
        batch: &BatchInfo,
        transactional_id: Option<&str>,
        effects: &mut Effects,
    ) {
        node.log_limiter.log(now, effects, Level::Info, "rejected a request from a fenced producer", || {
            let mut fields = vec![
                ("producer.id", batch.producer_id.to_string()),
                ("producer.epoch", batch.producer_epoch.to_string()),
            ];
            let current = self.log.producers().get(batch.producer_id);
            fields.extend(current.map(|entry| ("current.epoch", entry.epoch.to_string())));
            fields.extend([("api", "Produce".to_owned()), self.name_field()]);
            // The client chooses the id, which may have 32,767 bytes.
            fields.extend(transactional_id.map(|id| ("transactional.id", id.chars().take(512).collect())));
            fields
        });
    }

    pub(in crate::partitions) fn name_field(&self) -> (&'static str, String) {
        ("partition", DirName::current(&self.topic, self.key.partition))
    }

    /// The leader epoch as a log field, or -1 until the partition is open and has a role.
    #[must_use]
    pub fn epoch_field(&self) -> (&'static str, String) {
        let epoch = match self.role {
            Role::Leader(epoch) | Role::Follower(_, epoch) => epoch.0,
            Role::Offline => -1,
        };
        ("epoch", epoch.to_string())
    }
}

/// Called when the metadata no longer assigns a partition to this broker.
pub(in crate::partitions) fn log_deleted(
    now: Mono,
    node: &mut Node,
    topic: &str,
    key: PartitionKey,
    effects: &mut Effects,
) {
    let exists = node.image.partition(key.topic, key.partition).is_some();
    let reason = if exists { "replica reassigned" } else { "topic deleted" };
    node.log_limiter.log(now, effects, Level::Info, "deleting partition log", || {
        vec![
            ("partition", DirName::current(topic, key.partition)),
            ("topic.id", key.topic.to_string()),
            ("reason", reason.to_owned()),
        ]
    });
}

/// Logs the changed keys of topics and of this broker. Values can be secret and are left out.
pub(in crate::partitions) fn log_configs(
    now: Mono,
    node: &mut Node,
    before: &Image,
    delta: &Delta,
    effects: &mut Effects,
) {
    const MESSAGE: &str = "applied dynamic config";
    if delta.configs.is_empty() {
        return;
    }
    let own = Resource::broker(node.identity.id);
    let has_deletions = delta.topics.iter().any(|topic| topic.kind == TopicChange::Deleted);
    let subjects = delta.configs.iter().filter_map(|resource| match resource.kind {
        ResourceKind::TOPIC if has_deletions && node.topic_named(&resource.name).is_none() => None,
        ResourceKind::TOPIC => Some((resource, "topic", &*resource.name)),
        _ if *resource == own => Some((resource, "broker", &*resource.name)),
        _ if *resource == Resource::cluster() => Some((resource, "broker", "default")),
        _ => None,
    });
    let subjects = Vec::from_iter(subjects);
    let counter = node.log_limiter.counter(now, effects, (MESSAGE, ""));
    for (resource, field, name) in subjects.into_iter().filter(|_| counter.admit(MESSAGES_COUNT_MAX)) {
        let old = before.config(resource);
        let new = node.image.config(resource);
        let keys = old.into_iter().chain(new).flat_map(|config| config.keys().map(String::as_str));
        let changed: BTreeSet<&str> =
            keys.filter(|key| old.and_then(|it| it.get(*key)) != new.and_then(|it| it.get(*key))).collect();
        let fields = vec![(field, name.to_owned()), ("keys", Vec::from_iter(changed).join(","))];
        effects.log(Level::Info, MESSAGE, fields);
    }
}

pub(in crate::partitions) fn broker_list(ids: &[BrokerId]) -> String {
    ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(",")
}

/// The log fields that describe a hole.
pub fn hole_fields(partition: &Partition, hole: &Hole) -> Vec<(&'static str, String)> {
    vec![
        ("partition", DirName::current(&partition.topic, partition.key.partition)),
        partition.epoch_field(),
        ("from", hole.from.0.to_string()),
        ("end", hole.end.0.to_string()),
        ("segment", hole.segment.0.to_string()),
        ("position", hole.position.to_string()),
    ]
}
