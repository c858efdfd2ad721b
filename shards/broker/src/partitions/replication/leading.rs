//! The leader's side of a partition: follower fetches, lag checks, AlterPartition responses, the preferred
//! read replica, and DeleteRecords, which waits for followers.
//!
//! The ISR rules are in `isr`. `replicas` sends proposals to the controller.

use metadata::image::Image;
use protocol::{BrokerId, ErrorCode, Mono, Now, Offset};
use raft::bugs;
use storage::names::DirName;

use super::following::BEYOND;
use super::isr::{Follower, IsrContext, Proposal};
use super::throttle::Side;
use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::fetch_session::SentOffset;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::log::Level;
use crate::messages::partition::{
    Acknowledgement, FetchParams, FetchResult, FetchedBy, FetchingReplica, ShardResponse,
};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::events::broker_list;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::maintenance::Schedule;
use crate::partitions::partition::{Partition, Responses, Role, delete_records_error};
use crate::partitions::{Partitions, serving};
use crate::timing::trace::Span;

/// How long DeleteRecords waits for a checkpoint that cannot be written, whatever its timeout.
const CHECKPOINT_WAIT_MS_MAX: i64 = 30_000;

/// A DeleteRecords that waits until the logs of all live replicas begin at `before`.
pub(in crate::partitions) struct Deletion {
    pub requester: Requester,
    before: Offset,
    deadline: Mono,
    pub since: Mono,
    /// The last follower that was seen to begin earlier.
    pub follower: Option<BrokerId>,
}

impl Partition {
    /// `None` unless this broker leads.
    pub(super) fn isr_context<'a>(&self, now: Now, node: &'a Node) -> Option<IsrContext<'a>> {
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
    fn delete_records(&mut self, before: Offset) -> Result<Offset, ErrorCode> {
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
    fn low_watermark(&self, image: &Image) -> (Offset, Option<BrokerId>) {
        let is_alive = |it: &&Follower| image.brokers.get(&it.id).is_some_and(|broker| !broker.fenced);
        let starts = self.isr.followers.iter().filter(is_alive).map(|it| (it.log_start, Some(it.id)));
        starts.fold((self.log.log_start(), None), Ord::min)
    }
}

impl Partition {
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
    pub(super) fn is_throttled_for(&self, follower: BrokerId) -> bool {
        let replicas = &self.config.follower_replication_throttled_replicas;
        self.assignment.is_throttled || replicas.contains(self.key.partition.0, follower.0)
    }

    /// Whether a follower's valid fetch needs [`Partitions::settle_follower`].
    #[inline]
    pub(in crate::partitions) fn is_unsettled(&self) -> bool {
        self.assignment.is_throttled || !self.deletions.is_empty()
    }
}

impl Partitions {
    /// Counts the offset of a pipelined fetch if it is valid. It gets no response.
    pub fn on_acknowledgement(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        acknowledgement: &Acknowledgement,
    ) {
        let Acknowledgement { replica, offset, leader_epoch, last_fetched_epoch, sent } = *acknowledgement;
        let by = FetchedBy::Follower(replica);
        let params = FetchParams { leader_epoch, last_fetched_epoch, by, ..FetchParams::probe(offset) };
        let Some(partition) = serving(&mut self.entries, &self.lifecycle, &self.page_cache, key) else {
            return;
        };
        // A lower offset is stale: the partition has moved to another of the follower's connections.
        if partition.validate_follower(node, &params, &replica).is_some()
            || partition.isr.follower(replica.id).is_some_and(|follower| offset < follower.end)
        {
            return;
        }
        partition.isr.has_pipelined = true;
        let proposed = &mut self.replication.proposed;
        let responses = &mut self.responses;
        if partition.acknowledge(now, node, &replica, (offset, sent), proposed, responses) {
            partition.fire(&mut self.fired);
            self.schedule.add_changed(partition);
        }
        if !partition.deletions.is_empty() {
            self.settle_leader(now, node, key);
        }
    }

    /// A follower that cannot write its log says so with a fetch from beyond the log end.
    #[cold]
    pub(in crate::partitions) fn on_follower_rejected(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        params: &FetchParams,
        replica: &FetchingReplica,
    ) {
        if replica.is_fresh
            && params.offset == BEYOND
            && let Some(partition) = self.get(key)
            && partition.check_leader(params.leader_epoch) == Ok(params.last_fetched_epoch)
            && partition.isr.admits(replica, params.leader_epoch, &node.image).is_ok()
        {
            partition.isr.on_unwritable(replica);
            self.check_lag(now, node, key);
        }
    }

    /// Applies the throttle and DeleteRecords to a follower's valid fetch. Returns the result if no
    /// records are to be read.
    #[inline(never)]
    pub(in crate::partitions) fn settle_follower(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        follower: BrokerId,
        offset: Offset,
    ) -> Option<FetchResult> {
        let partition = self.entries.get_mut(&key).and_then(Entry::open)?;
        let is_withheld = partition.assignment.is_throttled
            && offset < partition.log.end()
            && !partition.isr.is_awaited(follower)
            && !partition.isr.is_draining(follower, now.mono)
            && self.replication.throttles.wait_ms(now.mono, Side::Leader) > 0;
        let result = is_withheld.then(|| partition.empty_result(false));
        if !partition.deletions.is_empty() {
            self.settle_leader(now, node, key);
        }
        result
    }

    /// Proposes to remove lagging followers from the ISR.
    pub(in crate::partitions) fn check_lag(&mut self, now: Now, node: &mut Node, key: PartitionKey) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let Some(context) = partition.isr_context(now, node) else { return };
        if partition.isr.maybe_shrink(&context) {
            self.replication.proposed.push(key);
        }
        if partition.hw() < partition.log.end() || !partition.deletions.is_empty() {
            self.settle_leader(now, node, key);
        }
    }

    /// Whether too few replicas are in sync for anything to be committed.
    pub fn is_under_min_isr(&mut self, key: PartitionKey) -> bool {
        self.get(key).is_some_and(|partition| partition.is_under_min_isr())
    }

    /// The partition's pending ISR change.
    pub fn proposal(&mut self, key: PartitionKey) -> Option<&Proposal> {
        self.get(key).filter(|partition| matches!(partition.role, Role::Leader(_)))?.isr.pending()
    }

    /// `result` has the committed ISR and its partition epoch. Returns whether the proposal must be retried.
    pub fn on_alter_partition_response(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        proposal: &Proposal,
        result: Result<(Vec<BrokerId>, i32), ErrorCode>,
        effects: &mut Effects,
    ) -> bool {
        node.metrics.replication.failed_isr_updates += u64::from(result.is_err());
        if self.proposal(key) != Some(proposal) && !bugs::is_injected("KAFKA-12686") {
            return false;
        }
        let Some(partition) = self.get(key) else { return false };
        match result {
            Ok((members, epoch)) if epoch >= proposal.partition_epoch => {
                partition.log_isr_change(node, &members, effects);
                partition.isr.commit(&members, epoch);
                if bugs::is_injected("KAFKA-13091") {
                    return false;
                }
            }
            Err(ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted) => {
                partition.isr.roll_back(now.mono)
            }
            Err(ErrorCode::InvalidUpdateVersion) if bugs::is_injected("KAFKA-14154") => {
                partition.isr.roll_back(now.mono)
            }
            Err(ErrorCode::FencedLeaderEpoch | ErrorCode::NewLeaderElected)
                if node.identity.config.failover.is_fast() =>
            {
                partition.isr.on_replaced()
            }
            // The controller has newer state, perhaps from an earlier attempt of this change. The metadata
            // will bring it.
            Ok(_)
            | Err(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::NewLeaderElected,
            ) => {}
            Err(_) => return true,
        }
        self.settle_leader(now, node, key);
        false
    }

    /// Handles DeleteRecords. Returns `None` if the response comes later.
    pub(in crate::partitions) fn delete_records(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        before: Offset,
        deadline: Mono,
    ) -> Option<ShardResponse> {
        let partition = self.get(key)?;
        let before = match partition.delete_records(before) {
            Ok(before) => before,
            Err(error) => return Some(delete_records_error(error)),
        };
        partition.deletions.push(Deletion { requester, before, deadline, since: now.mono, follower: None });
        node.timers.insert(deadline, Timer::DeleteRecordsTimeout(key));
        self.settle_leader(now, node, key);
        None
    }

    /// Completes pending requests after followers have advanced or the ISR has changed.
    pub(in crate::partitions) fn settle_leader(&mut self, now: Now, node: &mut Node, key: PartitionKey) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        partition.advance(&mut self.responses);
        partition.fire(&mut self.fired);
        if !partition.deletions.is_empty() {
            let (low, lowest) = partition.low_watermark(&node.image);
            partition.deletions.iter_mut().filter(|it| low < it.before).for_each(|it| it.follower = lowest);
            let is_over = |deletion: &mut Deletion| deletion.before <= low || deletion.deadline <= now.mono;
            for deletion in partition.deletions.extract_if(.., is_over).collect::<Vec<_>>() {
                node.timers.remove(deletion.deadline, &Timer::DeleteRecordsTimeout(key));
                if let Some(follower) = deletion.follower {
                    node.maybe_record_replication(key, follower, Span::new(deletion.since, now.mono));
                }
                let error = if deletion.before <= low { ErrorCode::None } else { ErrorCode::RequestTimedOut };
                let mut entries = CheckpointEntries::of(partition.dir);
                entries.open(partition);
                entries.respond_when_durable(
                    deletion.requester,
                    ShardResponse::DeleteRecords { error, log_start: low },
                    deletion.deadline.min(now.mono.after_ms(CHECKPOINT_WAIT_MS_MAX)),
                );
                entries.send(node);
            }
        }
        Schedule::mark_changed(self, key);
    }
}

impl Partition {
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
