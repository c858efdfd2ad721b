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

use super::{Partition, Produce, Role};
use crate::messages::ids::{PartitionKey, RequesterKind};
use crate::messages::partition::Acks;
use crate::node::kafka_followers::KafkaFollowers;

#[derive(Default)]
pub struct HeldProduces {
    pub(in crate::partitions) partitions: BTreeMap<PartitionKey, Held>,
    pub(in crate::partitions) check_at: Option<Mono>,
}

pub(in crate::partitions) struct Held {
    /// Never empty.
    pub produces: Vec<HeldProduce>,
    /// For the batches that are not acknowledged.
    pub error: ErrorCode,
    /// The first other broker that has led since.
    pub successor: Option<BrokerId>,
}

pub(in crate::partitions) struct HeldProduce {
    pub produce: Produce,
    /// The leader epoch of its batch.
    pub epoch: LeaderEpoch,
    /// The followers whose fetch offsets show that they have written the batch, and synced it if they must.
    pub stored_by: Vec<BrokerId>,
}

impl HeldProduces {
    /// When the held Produces are next checked.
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
