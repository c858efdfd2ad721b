//! A leader's log as its followers see it: their fetch offsets, the preferred read replica, and the
//! DeleteRecords requests that wait for them. The ISR rules are in `isr`.

use metadata::image::Image;
use protocol::{BrokerId, ErrorCode, Mono, Now, Offset};
use raft::bugs;
use storage::names::DirName;

use super::events::broker_list;
use super::isr::{Follower, IsrContext};
use super::{Partition, Responses, Role};
use crate::messages::effect::Effects;
use crate::messages::fetch_session::SentOffset;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::log::Level;
use crate::messages::partition::{FetchParams, FetchResult, FetchedBy, FetchingReplica};
use crate::node::Node;

/// A DeleteRecords that waits until the logs of all live replicas begin at `before`.
pub(in crate::partitions) struct Deletion {
    pub requester: Requester,
    pub before: Offset,
    pub deadline: Mono,
    pub since: Mono,
    /// The last follower that was seen to begin earlier.
    pub follower: Option<BrokerId>,
}

impl Partition {
    /// `None` unless this broker leads.
    pub(in crate::partitions) fn isr_context<'a>(&self, now: Now, node: &'a Node) -> Option<IsrContext<'a>> {
        let Role::Leader(leader_epoch) = self.role else { return None };
        Some(IsrContext {
            now: now.mono,
            lag_ms_max: node.identity.config.fixed.replica_lag_time_max_ms,
            image: &node.image,
            broker_epoch: node.broker_epoch,
            leader_epoch,
            hw: self.hw(),
            end: self.log.end(),
            planned_end: self.log.planned_end(),
            min_isr: self.min_isr(),
            probation: &node.identity.shared.slow_broker,
        })
    }

    /// An in-sync follower in the rack of broker `neighbour`, for a consumer in that rack (KIP-392). `None`
    /// if the leader is in that rack. A member that cannot write or lacks committed records is about to leave
    /// the ISR, and would send the consumer back.
    pub(in crate::partitions) fn preferred_read_replica(
        &self,
        node: &Node,
        neighbour: BrokerId,
        offset: Offset,
    ) -> Option<BrokerId> {
        let rack_of = |id| node.image.brokers.get(&id).and_then(|broker| broker.rack.as_deref());
        let rack = rack_of(neighbour).filter(|rack| Some(*rack) != rack_of(node.identity.id))?;
        // A follower on Kafka stops before a hole that ends the log, but counts as past it.
        if self.log.hole_at(offset.plus(-1)).is_some_and(|it| self.log.is_lost(it)) {
            return None;
        }
        let serves = |it: &&Follower| {
            self.isr.members.contains(&it.id)
                && it.caught_up_at.is_some()
                && (it.log_start..=it.end).contains(&offset)
                && rack_of(it.id) == Some(rack)
        };
        self.isr
            .followers
            .iter()
            .filter(serves)
            .max_by_key(|it| (it.end, it.caught_up_at, it.id))
            .map(|it| it.id)
    }

    /// Raises the log start offset to `before`, or to the high watermark for -1, and returns that offset. The
    /// next retention check deletes the segments below it.
    pub(in crate::partitions) fn delete_records(&mut self, before: Offset) -> Result<Offset, ErrorCode> {
        self.check_leader(protocol::LeaderEpoch::NONE)?;
        if self.config.is_compacted() && !self.config.is_deleted() {
            return Err(ErrorCode::PolicyViolation);
        }
        let before = if before == Offset::NONE { self.hw() } else { before };
        if before.0 < 0 || self.log.delete_records(before).is_err() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        Ok(before)
    }

    /// The least log start of all live replicas, with its follower unless it is the leader's.
    pub(in crate::partitions) fn low_watermark(&self, image: &Image) -> (Offset, Option<BrokerId>) {
        let is_alive = |it: &&Follower| image.brokers.get(&it.id).is_some_and(|broker| !broker.fenced);
        let starts = self.isr.followers.iter().filter(is_alive).map(|it| (it.log_start, Some(it.id)));
        starts.fold((self.log.log_start(), None), Ord::min)
    }

    /// Returns the result for a follower's fetch that acknowledges nothing and gets no records.
    #[inline(always)]
    pub(in crate::partitions) fn validate_follower(
        &self,
        node: &Node,
        params: &FetchParams,
        replica: &FetchingReplica,
    ) -> Option<FetchResult> {
        let leads = self.check_leader(params.leader_epoch);
        match leads.and_then(|_| self.isr.admits(replica, params.leader_epoch, &node.image)) {
            Ok(()) => self.validate_fetch(params),
            Err(code) => Some(FetchResult::error(code)),
        }
    }

    /// Counts the offset of a follower's valid fetch. Returns whether the high watermark has moved.
    pub(in crate::partitions) fn acknowledge(
        &mut self,
        now: Now,
        node: &Node,
        replica: &FetchingReplica,
        (offset, sent): (Offset, SentOffset),
        proposed: &mut Vec<PartitionKey>,
        responses: &mut Responses,
    ) -> bool {
        let offset = if bugs::is_injected("sent-as-written") { sent.0.max(offset) } else { offset };
        let Some(context) = self.isr_context(now, node).filter(|it| offset <= it.end) else { return false };
        // Not every follower can pass a hole without a later batch, and until then it has all that there is.
        let offset = if self.log.holes().is_empty() { offset } else { self.log.pass_lost(offset) };
        if self.isr.on_fetch(replica, offset, sent, &context) {
            proposed.push(self.key);
        }
        self.update_commit_wait();
        let before = responses.len();
        self.advance(responses);
        Self::credit(replica.id, &mut responses[before..]);
        self.hw() != context.hw
    }

    /// The most bytes to plan for a fetch. Beside a follower that pipelines, producers can write several
    /// times `replica.fetch.max.bytes` in a round trip. So a replica gets more, or it would never catch up
    /// once its window has closed. One that does not pipeline gets no more: it could not stay in the ISR, and
    /// Kafka rejects a response that is larger than a segment.
    #[inline]
    pub(in crate::partitions) fn size_max_for(&self, params: &FetchParams) -> i32 {
        let FetchedBy::Follower(it) = params.by else { return params.max_bytes };
        let gets_more =
            self.isr.has_pipelined && (self.isr.members.contains(&it.id) || !self.is_throttled_for(it.id));
        if gets_more { params.max_bytes.max(it.share_size) } else { params.max_bytes }
    }

    /// Whether a follower's fetches count against a throttle on either side.
    pub(in crate::partitions) fn is_throttled_for(&self, follower: BrokerId) -> bool {
        let replicas = &self.config.follower_replication_throttled_replicas;
        self.assignment.is_throttled || replicas.contains(self.key.partition.0, follower.0)
    }

    /// Whether a follower's valid fetch needs `settle_follower`.
    #[inline]
    pub(in crate::partitions) fn is_unsettled(&self) -> bool {
        self.assignment.is_throttled || !self.deletions.is_empty()
    }

    /// Counts and logs an ISR that is about to be applied, if this leader proposed the change.
    pub(in crate::partitions) fn log_isr_change(
        &self,
        node: &mut Node,
        members: &[BrokerId],
        effects: &mut Effects,
    ) {
        let Some(proposal) = self.isr.pending() else { return };
        let is_proposed = |id: &BrokerId| proposal.members.iter().any(|(other, _)| other == id);
        let counts = &mut node.metrics.replication;
        let (count, what, reason) = if members
            .iter()
            .any(|id| is_proposed(id) && !self.isr.members.contains(id))
        {
            (&mut counts.isr_expands, "expanded ISR", "follower caught up")
        } else if self.isr.members.iter().any(|id| !is_proposed(id) && !members.contains(id)) {
            // Only a fetch below the high watermark clears `caught_up_at` of an ISR member.
            let has_lost = self.isr.followers.iter().any(|it| {
                self.isr.members.contains(&it.id) && !members.contains(&it.id) && it.caught_up_at.is_none()
            });
            let reason = match has_lost {
                true => "follower lacks committed records",
                false if self.isr.is_dropping_slow => "follower is slow (corelog.failover=fast)",
                false if self.is_unwritable => "follower lacks records of a leader that cannot write",
                false => "follower not caught up within replica.lag.time.max.ms",
            };
            (&mut counts.isr_shrinks, "shrank ISR", reason)
        } else {
            return;
        };
        *count += 1;
        let name = DirName::current(&self.topic, self.key.partition);
        effects.log(
            Level::Info,
            what,
            vec![
                ("partition", name),
                ("was", broker_list(&self.isr.members)),
                ("isr", broker_list(members)),
                self.epoch_field(),
                ("reason", reason.to_owned()),
            ],
        );
    }
}
