//! Repairs holes (corrupt offset ranges) in a follower's log by fetching the records again from the leader.
//!
//! A follower fetches from its hole, which takes it out of the ISR if those records are committed. If the
//! response fills the hole exactly, the follower patches its segment and keeps its log. Otherwise it keeps
//! fetching without writing until the leader has returned every record that a truncation at the hole would
//! discard. Only then does it truncate and fetch again, so those records cross the network twice.
//!
//! If the leader has compacted those records, it may have removed the tombstones and transaction markers of
//! records that the follower has before its hole. The follower then widens the hole to its log start offset.
//!
//! A leader always keeps its holes: if it truncated there, its followers would discard their intact copies.
//! A follower that it lets skip one learns that from the response's `HoleEnd`, and has the same hole.
//!
//! Invariants:
//! - No electable replica discards a committed record.
//! - No replica discards a committed record that the leader is seen to lack. An offset gap does not show
//!   that, whatever the cleanup policy, so the leader responds with CORRUPT_MESSAGE at its own hole.

use bytes::BytesMut;
use protocol::client::fetch::PartitionData;
use protocol::records::BatchBuilder;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Now, Offset};
use storage::batch::{BatchInfo, Broken, HEADER_BYTES, Header};
use storage::jobs::scrub;
use storage::log::Hole;
use storage::producers::Origin;

use super::following::ReplicationFailure;
use super::throttle::Side;
use super::truncation::Truncation;
use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::partition::{Alternative, FetchParams, FetchResult, FetchedBy};
use crate::node::Node;
use crate::partitions::lifecycle::Entry;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::reads::{FetchStep, UnknownEnd};
use crate::partitions::{Operation, Partitions, hole_fields};

/// The result of comparing the leader's batches with a log that has a hole.
enum Comparison {
    /// The leader has everything before this offset.
    Upto(Offset),
    /// The leader has all records up to where the logs diverge.
    All,
    /// The leader cannot return the record at this offset.
    Lacks(Offset),
    /// The leader has compacted its batches.
    Compacted,
}

impl Partitions {
    /// Handles the leader's response to a follower that has a hole to fill.
    pub(super) fn on_refetched(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        hole: Hole,
        entry: &PartitionData<'_>,
        effects: &mut Effects,
    ) -> Result<(), ReplicationFailure> {
        let partition = self.entries.get_mut(&key).and_then(Entry::open).ok_or(ReplicationFailure::Retry)?;
        let records = entry.records.as_deref().unwrap_or_default();
        if partition.assignment.is_throttled {
            self.replication.throttles.record(now.mono, Side::Follower, records.len() as u64);
        }
        if !self.moves.is_moving(key)
            && partition.verified_end(hole) == hole.from
            && let Some((dir, bytes)) = partition.log.maybe_begin_patch(hole, records)
        {
            let token = self.begin(node, key, Operation::Patch);
            effects.dir_job(JobQueue::File, self.dir_of_log(key), move |disk| {
                JobResult::Patched(token, Box::new(hole), io_result(scrub::patch(disk, &dir, hole, &bytes)))
            });
            return Ok(());
        }
        let leaders_end =
            Offset(entry.high_watermark).max(partition.following.epoch_start.unwrap_or_default());
        let (from, committed_end) = (partition.verified_end(hole), partition.log.end().min(leaders_end));
        // A fetch from a later hole may have joined the ISR, which then depends on the earlier records.
        let may_widen = hole.from < leaders_end && partition.may_widen(hole);
        let own_end = partition.skip_holes(from);
        let both_end = if entry.hole_end > from.0 { own_end.min(Offset(entry.hole_end)) } else { own_end };
        // A repair is pointless unless the leader has some of the records that this replica lacks.
        let gains = from > hole.from || both_end < own_end;
        let comparison = match ErrorCode::try_from(entry.error_code) {
            Ok(ErrorCode::None) => partition.compare(hole, records, leaders_end, may_widen),
            // Both replicas have lost these records, so a truncation discards none of them.
            Ok(ErrorCode::CorruptMessage) if both_end > from && gains => Comparison::Upto(both_end),
            _ => Comparison::Lacks(from),
        };
        match comparison {
            Comparison::Compacted => partition.following.widened_hole = Some(hole.from),
            // This replica keeps its records before the hole, so that the leader can be repaired from them.
            Comparison::Lacks(offset) if Some(offset) < partition.following.widened_hole => {
                partition.following.holes_from = partition.following.widened_hole.take().unwrap_or(offset);
            }
            Comparison::Lacks(offset) => partition.abandon_repair(hole, offset, effects),
            _ if partition.following.spare_from != Some(hole.from) => {}
            // The leader is throttled.
            Comparison::Upto(end) if end == from && end < committed_end => {}
            Comparison::Upto(end) if end < committed_end => {
                partition.following.verified_end = Some(end);
                self.replication.dirty.push(key);
                return Ok(());
            }
            Comparison::Upto(_) | Comparison::All => {
                self.truncate(node, key, Truncation::back_to(hole.from), effects)
            }
        }
        Err(ReplicationFailure::Retry)
    }

    /// Handles a response whose `records` follow a hole of the leader that ends at `end`.
    pub(super) fn on_leaders_hole(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        end: Offset,
        records: &[u8],
        effects: &mut Effects,
    ) -> Result<(), ReplicationFailure> {
        let partition = self.get(key).ok_or(ReplicationFailure::Retry)?;
        // The next fetch needs the leader epoch of a batch after the hole, or it would seem to diverge.
        let first = Header::parse(records).ok().filter(|first| first.size as usize <= records.len());
        let Some(first) = first else { return Ok(()) };
        if first.base < end || !first.crc_matches(&records[..first.size as usize]) {
            return Err(ReplicationFailure::Corrupt);
        }
        partition.following.holes_from = end;
        let truncation = Truncation::past_hole(partition.log.end(), end, records.to_vec());
        self.truncate(node, key, truncation, effects);
        Ok(())
    }

    pub fn on_patched(
        &mut self,
        node: &mut Node,
        token: Token,
        hole: Hole,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        let Some((key, _)) = self.end(token) else { return };
        if let Some(partition) = self.get(key) {
            partition.log.end_patch(hole, result.is_ok());
            if let Err(failure) = result {
                self.on_log_failure(node, key, failure, effects);
            } else {
                (partition.following.spare_from, partition.following.verified_end) = (None, None);
                partition.cleaner.on_repaired();
                let message = "repaired corrupt batches with the leader's copy";
                effects.log(Level::Info, message, hole_fields(partition, &hole));
            }
        }
        self.replication.dirty.push(key);
        self.step(node, key, effects);
    }

    /// Called in every round of the scrubber.
    pub(in crate::partitions) fn maybe_resume_repair(&mut self, key: PartitionKey) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        if partition.following.repair_delay_rounds > 0 {
            partition.following.repair_delay_rounds -= 1;
            self.replication.dirty.push(key);
        }
    }

    /// Records the high watermark of an OFFSET_MOVED_TO_TIERED_STORAGE response.
    pub fn on_moved_to_tiered(&mut self, key: PartitionKey, hw: Offset) {
        if let Some(partition) = self.get(key) {
            partition.following.tiered_hw = hw;
        }
    }

    /// Handles a hole below the leader's `local_start`. It may hide a transaction marker or a sequence number
    /// from the producer state, so the follower truncates as for any hole. Its next fetch then restarts the
    /// log with the remote tier's producer snapshot.
    pub(super) fn on_hole_tiered(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        local_start: Offset,
        effects: &mut Effects,
    ) -> Result<(), ReplicationFailure> {
        let partition = self.get(key).ok_or(ReplicationFailure::Retry)?;
        let hole = partition.hole_to_fill(node).ok_or(ReplicationFailure::Retry)?;
        let following = &partition.following;
        if following.spare_from != Some(hole.from) || local_start <= partition.verified_end(hole) {
            return Err(ReplicationFailure::Retry);
        }
        let leaders_end = following.tiered_hw.max(following.epoch_start.unwrap_or_default());
        if local_start < partition.log.end().min(leaders_end) {
            partition.following.verified_end = Some(local_start);
            self.replication.dirty.push(key);
        } else {
            self.truncate(node, key, Truncation::back_to(hole.from), effects);
        }
        Ok(())
    }

    /// Appends an empty batch, like those that compaction leaves, if a follower fetches from a hole at the
    /// log end. The follower can pass the hole only with a later batch, and below `min.insync.replicas` no
    /// producer may write one.
    pub(super) fn maybe_append_behind_hole(&mut self, now: Now, key: PartitionKey, offset: Offset) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        let (Role::Leader(epoch), end) = (partition.role, partition.log.planned_end()) else { return };
        if partition.skip_holes(offset) < end
            || partition.is_rolling_back
            || !partition.maybe_skip_hole(end, None)
        {
            return;
        }
        let mut batch = BytesMut::from(&BatchBuilder::new(Offset::ZERO).last_offset_delta(0).finish()[..]);
        let info = BatchInfo::parse(&batch).expect("the builder makes valid batches");
        if let Ok(placement) = partition.log.plan_append(now, epoch, Origin::Replication, &mut batch, &info) {
            partition.enqueue(placement, batch.freeze(), &mut self.spare);
            if !std::mem::replace(&mut partition.dirty, true) {
                self.dirty.push(key);
            }
        }
    }
}

impl Partition {
    /// Handles the fetch of a follower or a debugging tool at a hole that ends at `end`.
    #[cold]
    pub(in crate::partitions) fn fetch_at_hole(
        &mut self,
        params: &FetchParams,
        end: Offset,
        unknown_end: UnknownEnd,
    ) -> Option<FetchStep> {
        let follower = match params.by {
            FetchedBy::Follower(it) => Some(it.id),
            _ => None,
        };
        if let Some(id) = follower.filter(|_| !self.is_past_own_hole(params)) {
            self.isr.on_fetch_at_hole(id, end);
        }
        let may_skip = end < self.log.end() && self.maybe_skip_hole(end, follower);
        let mut step = match Self::error_for_repair(params, may_skip) {
            Some(error) => FetchStep::Done(FetchResult { error, ..self.empty_result(false) }),
            None if may_skip => {
                // The fetch was checked for divergence at its own offset.
                let after = FetchParams { offset: end, last_fetched_epoch: LeaderEpoch::NONE, ..*params };
                self.fetch(&after, unknown_end)
            }
            None => return None,
        };
        if let FetchStep::Done(result) = &mut step
            && may_skip
        {
            result.alternative.get_or_insert(Box::new(Alternative::AfterHole(end)));
        }
        Some(step)
    }

    /// The error that tells a repairing follower that its fetch offset is in a hole of this leader. Unlike
    /// other errors it comes with the high watermark. `may_skip` means that no electable replica has the
    /// records.
    fn error_for_repair(params: &FetchParams, may_skip: bool) -> Option<ErrorCode> {
        // CORRUPT_MESSAGE keeps the follower from taking the gap for compaction, and discarding its own copy.
        // After the other error it rejoins the ISR, with the records or with the same hole.
        matches!(params.by, FetchedBy::Follower(it) if it.hw == Offset::NONE).then_some(if may_skip {
            ErrorCode::CorruptMessage
        } else {
            ErrorCode::KafkaStorageError
        })
    }

    /// A follower that `min.insync.replicas` needs never fetches from its hole, so nothing shows that it
    /// lacks the records. If the leadership has come back, it had its chance to serve them.
    fn maybe_skip_hole(&mut self, end: Offset, fetcher: Option<BrokerId>) -> bool {
        let is_futile =
            self.has_resigned_for_hole && !self.is_unwritable && self.isr.members.len() == self.min_isr();
        self.isr.maybe_skip_hole(end, fetcher, is_futile)
    }

    /// Whether a fetch is that of a repairing follower which has the records, and only compares them.
    fn is_past_own_hole(&self, params: &FetchParams) -> bool {
        matches!(params.by, FetchedBy::Follower(it) if it.hw == Offset::NONE)
            && params.last_fetched_epoch == LeaderEpoch::NONE
            && params.offset > self.log.log_start()
    }

    /// Whether this follower is repairing a hole, or has yet to repair one that may hide the marker of an
    /// open transaction. Local retention waits, since it would delete the hole and keep the producer state
    /// that lacks its batches.
    pub(in crate::partitions) fn awaits_repair(&self, node: &Node) -> bool {
        let may_hide_marker = |hole: &Hole| {
            hole.end > self.following.holes_from
                && self.log.producers().ongoing().next().is_some_and(|oldest| oldest.first < hole.from)
        };
        self.followed().is_some()
            && !self.is_unwritable
            && (self.hole_to_fill(node).is_some() || self.log.holes().iter().any(may_hide_marker))
    }

    /// The first hole to fetch again. `None` while this replica is an eligible leader replica, is needed for
    /// `min.insync.replicas` or may have just joined the ISR, unless the repair began while it was out of
    /// sync.
    #[inline]
    pub(super) fn hole_to_fill(&self, node: &Node) -> Option<Hole> {
        if self.log.holes().is_empty() { None } else { self.first_hole_to_fill(node) }
    }

    fn first_hole_to_fill(&self, node: &Node) -> Option<Hole> {
        let from = self.following.holes_from.max(self.given_up_end().unwrap_or(self.log.log_start()));
        let hole = self.log.holes().iter().find(|hole| hole.end > from.max(hole.from))?;
        let image = node.image.partition(self.key.topic, self.key.partition)?;
        if self.following.repair_delay_rounds > 0 || self.must_postpone_repair(node) {
            return None;
        }
        let own = &node.identity.id;
        let is_widened = self.following.widened_hole == Some(hole.from);
        let hole = Hole { from: if is_widened { from } else { hole.from.max(from) }, ..*hole };
        let is_needed =
            image.elr.contains(own) || (image.isr.contains(own) && image.isr.len() <= self.min_isr());
        (self.following.spare_from == Some(hole.from) || !(is_needed || self.following.may_have_joined))
            .then_some(hole)
    }

    /// Keeps `hole`, because the leader cannot return the record at `lacks`.
    pub(super) fn abandon_repair(&mut self, hole: Hole, lacks: Offset, effects: &mut Effects) {
        (self.following.widened_hole, self.following.verified_end) = (None, None);
        (self.following.holes_from, self.following.leader_lacks) = (hole.end.max(lacks), Some(lacks));
        let mut fields = hole_fields(self, &hole);
        fields.push(("leader_lacks", lacks.0.to_string()));
        effects.log(Level::Error, "cannot repair corrupt batches: the leader's log is corrupt too", fields);
    }

    /// Whether the log has records before `hole` that a repair can replace. The leader's log may have been
    /// compacted under an earlier cleanup policy.
    pub(super) fn may_widen(&self, hole: Hole) -> bool {
        (self.config.is_compacted() || !self.config.remote_storage_enable)
            && hole.from > self.following.holes_from.max(self.log.log_start())
    }

    /// Whether the ISR needs a replica that has been serving with its holes, as Kafka's would still be. That
    /// also ends a repair that has not truncated yet, with or without eligible leader replicas. Of three or
    /// more replicas, a repair leaves at least two in sync.
    pub(super) fn must_postpone_repair(&self, node: &Node) -> bool {
        let holes = self.log.holes();
        !holes.is_empty()
            && node.identity.shared.scrub.is_enabled()
            && node.image.partition(self.key.topic, self.key.partition).is_some_and(|image| {
                let others_count = image.isr.iter().filter(|id| **id != node.identity.id).count();
                others_count < self.min_isr().max(if image.replicas.len() > 2 { 2 } else { 1 })
            })
            && holes.iter().all(|hole| self.log.is_new_hole(hole))
    }

    /// The offset up to which the leader is known to have the records from `hole` on.
    pub(super) fn verified_end(&self, hole: Hole) -> Offset {
        self.following
            .verified_end
            .filter(|_| self.following.spare_from == Some(hole.from))
            .unwrap_or(hole.from)
    }

    /// Compares the leader's next batches with this log. The leader has all offsets below `leaders_end`.
    fn compare(&self, hole: Hole, mut records: &[u8], leaders_end: Offset, may_widen: bool) -> Comparison {
        let (mut next, mut is_first) = (self.verified_end(hole), true);
        while next < self.log.end() {
            let header = match Header::parse(records) {
                Ok(header) => header,
                Err(Broken::Short(_)) => break,
                Err(Broken::Invalid) => return Comparison::Lacks(next),
            };
            let Some((batch, rest)) = records.split_at_checked(header.size as usize) else { break };
            // Message formats v0 and v1 have neither a base offset nor a leader epoch.
            let is_v2 = header.magic == 2;
            // No CRC covers the base offset or the epoch. Only the next batch tells an offset gap from a
            // shifted batch, so a response's last one is left to the next response.
            let (after, was_first) = (Header::parse(rest).ok(), std::mem::take(&mut is_first));
            if is_v2 && header.base > next && after.is_none() && !was_first {
                break;
            }
            // Only the first batch can begin before the fetch offset, and compaction leaves no gap across the
            // high watermark.
            let is_corrupt = (!was_first && header.base < next)
                || (header.base > next && after.is_some_and(|after| after.base <= header.last))
                || (next < leaders_end && header.base > leaders_end)
                || self.followed().is_some_and(|(_, epoch)| header.epoch > epoch);
            if !header.crc_matches(batch) || (is_v2 && is_corrupt) {
                return Comparison::Lacks(next);
            }
            // Without compaction, a compressed legacy message looks like a gap, and
            // `maybe_append_behind_hole` writes an empty batch.
            let is_compacted = match self.log.config().has_gaps {
                true => header.base > next || header.is_compacted(),
                false => {
                    is_v2 && (header.base > next || (header.is_compacted() && batch.len() > HEADER_BYTES))
                }
            };
            if may_widen && is_compacted {
                return Comparison::Compacted;
            }
            if is_v2
                && self.skip_holes(header.last) == header.last
                && header.epoch != self.epoch_of(header.last)
            {
                return Comparison::All;
            }
            (next, records) = (next.max(Offset(header.last.0.saturating_add(1))), rest);
        }
        Comparison::Upto(next)
    }
}
