//! Decides which tiered partitions a shard indexes, and which broker deletes a deleted topic's remote
//! segments.
//!
//! The partition's leader deletes them, once the controller has confirmed that the topic can no longer be
//! undeleted. In case the leader dies, the other live replicas take over in turn. If there is at most one
//! other live replica, a broker without a replica takes a turn too. A broker that restarts takes up the
//! topics whose `-delete` directories it finds, and keeps those directories, emptied, until their remote
//! segments are deleted.
//!
//! Invariant: a topic counts as deleted only on the evidence of its deletion, never because the metadata
//! lacks it. Metadata may be behind, or restored from a backup.

use std::sync::Arc;

use bytes::Bytes;
use metadata::controller::undelete;
use metadata::delta::{Delta, TopicChange, TopicDelta};
use metadata::image::Image;
use metadata::records::ResourceKind;
use protocol::client::create_topics::CreateTopicsRequest;
use protocol::{BrokerId, Mono, PartitionIndex};
use storage::remote::records::METADATA_TOPIC;
use storage::store::StoredSegment;

use super::copy::Copier;
use super::expiry::Expirer;
use super::{Kind, Run, Tiered};
use crate::messages::ids::PartitionKey;
use crate::messages::peer::PeerError;
use crate::node::Node;
use crate::peers;
use crate::turn::Turn;

/// How long each further broker waits before it takes over the deletion of a topic's segments.
const TAKEOVER_MS: i64 = 30_000;
/// How long the empty index of a deleted topic is kept, for copies that another broker had in flight.
const LINGER_MS: i64 = 60_000;
/// Bounds of the back-off between two queries whether a topic can still be undeleted.
const QUERY_BACKOFF_MS_MIN: i64 = 500;
const QUERY_BACKOFF_MS_MAX: i64 = 60_000;

#[derive(Default)]
pub(super) struct TieredPartition {
    /// Empty for a deleted topic until a record names it.
    pub topic: Arc<str>,
    pub state: PartitionState,
    pub copier: Copier,
    pub expirer: Expirer,
    pub abandoned: Vec<StoredSegment>,
    /// When a task first found the index loaded.
    pub loaded_at: Option<Mono>,
    /// By `Kind`.
    pub runs: [Run; 2],
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum PartitionState {
    #[default]
    Replica,
    /// The replica has moved away, or the topic has nothing remote any more.
    Departed,
    /// The topic is deleted. From `query_from` on this broker asks the controller whether that is final,
    /// since each node has its own `log.segment.delete.delay.ms`. `rank` is the number of brokers whose turn
    /// to delete the segments comes before this broker's.
    Restorable { query_from: Mono, rank: usize },
    /// This broker deletes the segments that remain at that time.
    Deleted { from: Mono },
}

impl Tiered {
    /// `before` is the image that `delta` starts from.
    pub fn publish(&mut self, turn: &mut Turn<'_>, before: &Image, delta: &Delta) {
        for topic in &delta.topics {
            if &*topic.topic.name == METADATA_TOPIC {
                self.consumer.on_topic_changed(turn);
            } else if topic.kind == TopicChange::Deleted {
                self.on_topic_deleted(turn, before, topic);
            } else {
                for change in &topic.partitions {
                    self.reconsider(turn, PartitionKey { topic: topic.topic.id, partition: change.key });
                }
            }
        }
        for resource in delta.configs.iter().filter(|resource| resource.kind == ResourceKind::TOPIC) {
            let Some(topic) = turn.node.topic_named(&resource.name).cloned() else { continue };
            for partition in (0..topic.partitions).map(PartitionIndex) {
                self.reconsider(turn, PartitionKey { topic: topic.id, partition });
            }
        }
        if !std::mem::replace(&mut self.has_metadata, true) {
            let identity = Arc::clone(&turn.node.identity);
            for key in identity.dirs.iter().flat_map(|dir| &dir.leftovers).filter_map(|(key, _)| *key) {
                if turn.node.topic(key.topic).is_none() && identity.owner(key) == turn.node.core {
                    self.enter(turn, key, &Arc::default(), deleted(turn.node, turn.now.mono, 0));
                }
            }
        }
        self.advance(turn);
    }

    /// Whether the partition can be dropped. Called only while its expirer is not running.
    pub(super) fn is_over(&mut self, turn: &Turn<'_>, key: PartitionKey) -> bool {
        let Some(member) = self.members.get_mut(&key) else { return true };
        let has_nothing = !turn.partitions.table.may_have_remote_segments(turn.node, key);
        if member.state == PartitionState::Replica
            && has_nothing
            && !is_tiered(&turn.node.image, &member.topic)
        {
            member.state = PartitionState::Departed;
        }
        let is_quiet = member.copier.is_idle() && member.runs[Kind::Copy as usize].due.is_some();
        let has_failed = member.runs[Kind::Expiry as usize].failures_count > 0;
        match member.state {
            PartitionState::Replica => false,
            // The leader deletes the abandoned copies that this broker cannot.
            PartitionState::Departed => is_quiet && (member.abandoned.is_empty() || has_failed),
            PartitionState::Restorable { query_from: from, .. } | PartitionState::Deleted { from } => {
                is_quiet
                    && member.abandoned.is_empty()
                    && has_nothing
                    && turn.now.mono >= from.after_ms(LINGER_MS)
            }
        }
    }

    /// The controller has responded whether the partition's topic can still be undeleted.
    pub(super) fn on_window_response(
        &mut self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        result: &Result<Bytes, PeerError>,
    ) {
        let now = turn.now.mono;
        let mut backoff_ms = 0;
        let member = self.members.get_mut(&key).expect("a member stays while its tasks run");
        if let PartitionState::Restorable { query_from, rank } = member.state
            && query_from <= now
        {
            let response =
                result.as_deref().ok().and_then(|it| peers::read::<CreateTopicsRequest<'_>>(it).ok());
            if response.as_ref().is_some_and(undelete::is_window_closed) {
                member.state = PartitionState::Deleted { from: now.after_ms(rank as i64 * TAKEOVER_MS) };
                turn.partitions.table.restorable.remove(&key);
            } else {
                let waited_ms = now.since(query_from).as_millis() as i64;
                backoff_ms = (waited_ms / 4).clamp(QUERY_BACKOFF_MS_MIN, QUERY_BACKOFF_MS_MAX);
            }
        }
        self.schedule(key, Kind::Expiry, now.after_ms(backoff_ms));
    }

    fn reconsider(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let node = &*turn.node;
        let Some(topic) = node.topic(key.topic).map(|topic| Arc::clone(&topic.name)) else { return };
        let is_replica = node
            .image
            .partition(key.topic, key.partition)
            .is_some_and(|it| it.replicas.contains(&node.identity.id));
        if self.members.contains_key(&key) {
            self.enter(
                turn,
                key,
                &topic,
                if is_replica { PartitionState::Replica } else { PartitionState::Departed },
            );
        } else if is_replica && node.identity.owner(key) == node.core && is_tiered(&node.image, &topic) {
            self.enter(turn, key, &topic, PartitionState::Replica);
        }
    }

    fn on_topic_deleted(&mut self, turn: &mut Turn<'_>, before: &Image, delta: &TopicDelta) {
        let topic = &delta.topic;
        let id = turn.node.identity.id;
        let was_tiered = is_tiered(before, &topic.name);
        for change in &delta.partitions {
            let key = PartitionKey { topic: topic.id, partition: change.key };
            let is_member = self.members.contains_key(&key);
            let Some(state) = change.before.as_ref().filter(|_| is_member || was_tiered) else { continue };
            let alive = || turn.node.image.alive_brokers().map(|broker| broker.id);
            let mut line: Vec<BrokerId> = alive().filter(|id| state.replicas.contains(id)).collect();
            line.sort_by_key(|id| *id != state.leader);
            if line.len() <= 1 {
                line.extend(alive().filter(|id| !state.replicas.contains(id)).min());
            }
            let rank = line.iter().position(|other| *other == id);
            if is_member || (rank.is_some() && turn.node.identity.owner(key) == turn.node.core) {
                self.enter(
                    turn,
                    key,
                    &topic.name,
                    deleted(turn.node, turn.now.mono, rank.unwrap_or(line.len())),
                );
            }
        }
    }

    /// Adds the partition if it is new, and schedules its tasks now unless they are backing off.
    fn enter(&mut self, turn: &mut Turn<'_>, key: PartitionKey, topic: &Arc<str>, state: PartitionState) {
        let is_new = !self.members.contains_key(&key);
        if is_new {
            self.consumer.add(turn, key);
            // This broker has not seen the topic's earlier configs, so tiering may have just been disabled.
            if turn.node.topic_config(key.topic).is_some_and(|it| it.remote_log_delete_on_disable) {
                turn.partitions.table.remote_logs.entry(key).or_default().on_tiering_switched();
            }
        }
        if let PartitionState::Restorable { .. } = state {
            turn.partitions.table.restorable.insert(key);
        } else {
            turn.partitions.table.restorable.remove(&key);
        }
        let member = self.members.entry(key).or_default();
        member.topic = Arc::clone(topic);
        member.state = state;
        let wakes =
            member.runs.each_ref().map(|run| is_new || (run.due.is_some() && run.failures_count == 0));
        for kind in Kind::ALL.into_iter().filter(|kind| wakes[*kind as usize]) {
            self.schedule(key, kind, turn.now.mono);
        }
    }
}

/// Whether the topic may have remote segments, which after `remote.log.delete.on.disable` are still to be
/// deleted.
fn is_tiered(image: &Image, topic: &str) -> bool {
    let is_set = |value: &String| value.trim().eq_ignore_ascii_case("true");
    // These keys have no broker default, so the topic's cached config, which may be stale, is not needed.
    let keys = ["remote.storage.enable", "remote.log.delete.on.disable"];
    image
        .topic_config(topic)
        .is_some_and(|config| keys.iter().any(|key| config.get(*key).is_some_and(is_set)))
}

/// The state of a just deleted topic's partition. The controller is first queried when its undelete window
/// should end, assuming that it has this broker's settings: a safety margin before
/// `log.segment.delete.delay.ms` expires.
fn deleted(node: &Node, now: Mono, rank: usize) -> PartitionState {
    let delay_ms: i64 = node.layers.settings.read("log.segment.delete.delay.ms");
    let margin_ms = i64::from(node.identity.config.fixed.broker_session_timeout_ms).min(delay_ms / 2);
    PartitionState::Restorable { query_from: now.after_ms(delay_ms - margin_ms), rank }
}
