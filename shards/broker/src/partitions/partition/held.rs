//! The pipelined Produces that a replaced leader holds until it knows whether its successor has them.
//!
//! An error would make an idempotent producer retry all that it has pipelined, which its later batches may
//! have overtaken by then, and a producer with `acks=1` store it all twice.
//! `replicas/held.rs` queries the new leader. The local log plays no part, so it may be truncated, closed or
//! deleted meanwhile.
//!
//! A Produce with `acks=all` and without idempotence is not pipelined, and fails at once, as on Kafka. During
//! a hold its client would send later records to the new leader, and a retry would be stored after those.
//! The same goes for any Produce with `acks=all` beside a follower on Kafka. As the successor, Kafka would
//! forget the batch after five later ones, and reject its retry.
//!
//! If the controller elects no successor, the batches stay in the log, and an error would have them stored
//! twice. So the Produces that need no other replica remain pending, and complete with their writes.
//!
//! Invariants:
//! - No batch is acknowledged without a leader unless the controller has decided that there is none.
//! - A held batch is acknowledged only if one response of a leader shows that its log has the batch's leader
//!   epoch up to the batch's end. Its high watermark must have passed that end too, unless the Produce has
//!   `acks=1` and that leader, as a follower, has fetched from that end or beyond. The response alone does
//!   not do: its epoch end offset counts writes and syncs in flight, which may fail.
//! - Every held Produce gets a response within [`HOLD_MS_MAX`], and before the shard reports its logs closed.

use std::collections::BTreeMap;

use metadata::topics;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Offset};
use raft::bugs;
use storage::names::DirName;

use super::{Partition, Produce, Role};
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, RequesterKind};
use crate::messages::log::Level;
use crate::messages::partition::{Acks, Progress, ShardResponse};
use crate::node::Node;
use crate::node::kafka_followers::KafkaFollowers;
use crate::partitions::Partitions;

/// Responses leave in order, so the connection's other partitions wait as long, and so does a shutdown.
const HOLD_MS_MAX: i64 = 2_000;
/// The pause between queries.
const PAUSE_MS: i64 = 10;

#[derive(Default)]
pub struct HeldProduces {
    partitions: BTreeMap<PartitionKey, Held>,
    check_at: Option<Mono>,
}

struct Held {
    /// Never empty.
    produces: Vec<HeldProduce>,
    /// For the batches that are not acknowledged.
    error: ErrorCode,
    /// The first other broker that has led since.
    successor: Option<BrokerId>,
}

struct HeldProduce {
    produce: Produce,
    /// The leader epoch of its batch.
    epoch: LeaderEpoch,
    /// The followers whose fetch offsets show that they have written the batch, and synced it if they must.
    stored_by: Vec<BrokerId>,
}

/// Asks a partition's leader where the epoch `epoch` ends in its log.
#[derive(Clone, Copy)]
pub struct EpochQuery {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// This broker is still a replica of the partition.
    pub is_replica: bool,
    pub epoch: LeaderEpoch,
}

/// A leader's log at one moment.
pub struct LeaderLog {
    pub leader: BrokerId,
    /// Its largest leader epoch that is not above the requested one, and that epoch's end offset.
    pub epoch_end: (LeaderEpoch, Offset),
    pub log_start: Offset,
    pub hw: Offset,
}

impl HeldProduces {
    /// When [`Partitions::check_held`] is due.
    #[inline]
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.check_at.unwrap_or(Mono::NEVER)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }
}

impl Partition {
    /// Lets the pending Produces complete with their writes, if this leader has no successor. Returns whether
    /// it does. `role` is this broker's next one, in `image`.
    pub(in crate::partitions) fn maybe_complete_without_leader(
        &mut self,
        role: Role,
        image: &topics::Partition,
        own: BrokerId,
    ) -> bool {
        // A stalled broker that only assumes that it has no leader keeps its epoch (`quorum/stall.rs`). After
        // more than one epoch, another broker may have led.
        if let Role::Leader(epoch) = self.role
            && let Role::Follower(BrokerId::NONE, next) = role
            && (next.0 - 1 == epoch.0 || image.replicas == [own])
            && image.isr.iter().all(|id| *id == own)
            && !self.isr.is_suspended
        {
            let is_alone = image.elr.iter().chain(&image.last_known_elr).all(|id| *id == own);
            self.leaderless = Some((role, if is_alone && self.min_isr() <= 1 { 2 } else { 1 }));
        }
        self.completing_count(role) > 0
    }

    pub(super) fn completing_count(&self, role: Role) -> usize {
        self.leaderless.filter(|it| it.0 == role).map_or(0, |it| it.1)
    }

    /// Takes the clients' pipelined Produces that a follower may have fetched, before this broker ceases to
    /// lead. Markers are left to fail: writing one twice does no harm.
    pub(in crate::partitions) fn hold_produces(
        &mut self,
        error: ErrorCode,
        kafka: &KafkaFollowers,
        all: &mut HeldProduces,
    ) {
        if self.assignment.replica_count < 2 || bugs::is_injected("KAFKA-9198") {
            return;
        }
        let has_kafka_follower = self.isr.followers.iter().any(|it| kafka.contains_any(&[it.id]));
        for queue in &mut self.produces {
            for produce in std::mem::take(queue) {
                let is_held = !produce.is_marker
                    && (produce.acks == Acks::Leader || (produce.is_idempotent && !has_kafka_follower))
                    && produce.end <= self.log.end()
                    && !self.log.lacks(produce.base)
                    && matches!(produce.requester.kind, RequesterKind::Client { .. });
                let epoch = self.log.epochs().epoch_for(Offset(produce.end.0 - 1));
                let Some(epoch) = epoch.filter(|_| is_held) else {
                    queue.push_back(produce);
                    continue;
                };
                let empty = Held { produces: Vec::new(), error, successor: None };
                let held = all.partitions.entry(self.key).or_insert(empty);
                let stored_by =
                    self.isr.followers.iter().filter(|it| produce.end <= it.end).map(|it| it.id).collect();
                held.produces.push(HeldProduce { produce, epoch, stored_by });
                held.error = error;
                held.successor = None;
                all.check_at = Some(Mono(0));
            }
        }
    }
}

impl Partitions {
    /// Fails the held Produces that no leader will report on. Returns the queries for the others.
    pub fn check_held(
        &mut self,
        now: Mono,
        node: &mut Node,
        effects: &mut Effects,
    ) -> Vec<(PartitionKey, EpochQuery)> {
        let own = self.identity.id;
        let mut queries = Vec::new();
        for key in Vec::from_iter(self.replication.held.partitions.keys().copied()) {
            let Some(held) = self.replication.held.partitions.get_mut(&key) else { continue };
            let image = node.image.partition(key.topic, key.partition).filter(|it| it.has_leader());
            let leader = image.map(|it| it.leader).filter(|it| *it != own);
            // The producer may yet hear of the first successor. If that lacks an acknowledged batch, it
            // rejects the next one as out of order.
            let is_passed_on = leader.is_some_and(|it| *held.successor.get_or_insert(it) != it);
            for HeldProduce { produce, .. } in &mut held.produces {
                let hold_ms = if is_passed_on && produce.acks != Acks::Leader { 0 } else { HOLD_MS_MAX };
                produce.deadline = produce.deadline.min(now.after_ms(hold_ms));
            }
            let epoch = held.produces[0].epoch;
            // This broker may have been elected again.
            let own_log = self.leader(node, key).ok().and_then(|(Partition { log, .. }, _)| {
                let epoch_end = log.end_offset_for_epoch(epoch)?;
                Some(LeaderLog {
                    leader: own,
                    epoch_end,
                    log_start: log.log_start(),
                    hw: log.high_watermark(),
                })
            });
            match (node.image.partition(key.topic, key.partition), own_log) {
                (Some(_), Some(log)) => self.on_leader_log(node, key, epoch, &log),
                (Some(image), None) if image.has_leader() && image.leader != own => {
                    let leader = image.leader;
                    let leader_epoch = image.leader_epoch;
                    let is_replica = image.replicas.contains(&own);
                    queries.push((key, EpochQuery { leader, leader_epoch, is_replica, epoch }));
                }
                // The log has failed or is closed, and the metadata has yet to name the successor.
                (Some(image), None) if image.leader == own && image.isr.len() > 1 => {}
                _ => self.fail_held(now, node, key, Mono::NEVER, effects),
            }
            // Last, since this broker's own log may just have confirmed them.
            self.fail_held(now, node, key, now, effects);
        }
        let all = &mut self.replication.held;
        all.check_at = (!all.is_empty()).then(|| now.after_ms(PAUSE_MS));
        queries
    }

    /// Decides the held Produces of the leader epoch `epoch` by what a later leader reports about it.
    pub fn on_leader_log(&mut self, node: &mut Node, key: PartitionKey, epoch: LeaderEpoch, log: &LeaderLog) {
        let Some(held) = self.replication.held.partitions.get_mut(&key) else { return };
        held.produces.retain(|HeldProduce { produce, epoch: own_epoch, stored_by }| {
            // A leader claims that any epoch older than its log ends at its log start offset.
            let has_survived =
                log.epoch_end.0 == epoch && produce.end <= log.epoch_end.1 && log.log_start < produce.end;
            // The high watermark may wait for this broker's stalled disk for longer than the hold lasts.
            let has_acks =
                produce.end <= log.hw || (produce.acks == Acks::Leader && stored_by.contains(&log.leader));
            let response = match has_survived {
                _ if *own_epoch != epoch => return true,
                true if has_acks => ShardResponse::Produce {
                    error: ErrorCode::None,
                    base_offset: produce.base,
                    log_append_time: produce.log_append_time,
                    log_start: log.log_start,
                    details: None,
                    progress: Progress { written_at: produce.written_at, ..Progress::NONE },
                },
                true => return true,
                false => produce.fail(held.error),
            };
            self.responses.push((produce.requester, response));
            false
        });
        if held.produces.is_empty() {
            self.replication.held.partitions.remove(&key);
            self.maybe_closed(node);
        }
    }

    /// Fails the held Produces whose deadline is not after `due`.
    fn fail_held(&mut self, now: Mono, node: &mut Node, key: PartitionKey, due: Mono, effects: &mut Effects) {
        let Some(held) = self.replication.held.partitions.get_mut(&key) else { return };
        let produces = Vec::from_iter(
            held.produces.extract_if(.., |it| it.produce.deadline <= due).map(|it| it.produce),
        );
        let error = held.error;
        if produces.is_empty() {
            return;
        }
        if held.produces.is_empty() {
            self.replication.held.partitions.remove(&key);
        }
        if let Some(name) = node.topic(key.topic).map(|topic| DirName::current(&topic.name, key.partition)) {
            let what = "pending produces are unconfirmed after a leader change; retries may be duplicates";
            node.log_limiter.log(now, effects, Level::Info, what, || {
                vec![("partition", name), ("count", produces.len().to_string())]
            });
        }
        self.responses.extend(produces.iter().map(|produce| (produce.requester, produce.fail(error))));
        self.maybe_closed(node);
    }
}
