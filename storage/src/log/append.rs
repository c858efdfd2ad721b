//! Appends: assigns offsets, decides when to roll, and handles completed and failed writes.
//!
//! The I/O layer guarantees that a log's writes complete in the order in which they were planned.

use protocol::records;
use protocol::{LeaderEpoch, Now, Offset, Timestamp};

use super::{Log, Planned, Recent};
use crate::batch::BatchInfo;
use crate::file::FileRef;
use crate::producers::{BatchMetadata, Origin, ProducerError};
use crate::segment::{Segment, Stage};

/// Where to write a batch, and the offsets for the response.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The segment's log.
    pub file: FileRef,
    pub position: u64,
    /// First offset.
    pub base: Offset,
    /// Last offset.
    pub last: Offset,
    /// The log append time, or -1 with CreateTime.
    pub append_time: Timestamp,
    /// Whether this batch is the first of a new segment.
    pub rolled: bool,
}

/// Why a batch is not appended. Nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AppendError {
    /// The batch is already in the log; respond with these offsets.
    Duplicate(BatchMetadata),
    /// The batch's sequence does not follow the producer's last one.
    OutOfOrderSequence,
    /// A newer epoch of the producer has been seen.
    OldProducerEpoch,
    /// The marker has an old coordinator epoch.
    CoordinatorFenced,
    /// The batch is not transactional, but the producer has an open transaction.
    TransactionOpen,
    /// The batch exceeds `segment.bytes`.
    LargerThanSegment,
    /// A replicated batch starts below the log end offset, or its offsets overflow.
    OffsetOutOfOrder,
}

impl From<ProducerError> for AppendError {
    fn from(error: ProducerError) -> Self {
        match error {
            ProducerError::Duplicate(seen) => Self::Duplicate(seen),
            ProducerError::OutOfOrderSequence => Self::OutOfOrderSequence,
            ProducerError::OldEpoch => Self::OldProducerEpoch,
            ProducerError::CoordinatorFenced => Self::CoordinatorFenced,
            ProducerError::TransactionOpen => Self::TransactionOpen,
        }
    }
}

/// The cleanup after a failed write, which drops all unwritten batches. The caller truncates the file and
/// fails all later planned writes.
#[derive(Clone, Debug)]
pub struct Rollback {
    /// The file that holds the written end.
    pub file: FileRef,
    /// The file's length after the rollback.
    pub truncate_to: u64,
    /// The files of segments whose roll is undone. They may not exist.
    pub remove: Vec<FileRef>,
    /// The truncation must be synced before the next append.
    pub must_sync: bool,
}

impl Log {
    /// Appends as leader: assigns offsets, writes them and the epoch into the header, and returns where to
    /// write the batch. `batch` is a complete, validated format 2 batch with the header fields `info`.
    pub fn plan_append(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        origin: Origin,
        batch: &mut [u8],
        info: &BatchInfo,
    ) -> Result<Placement, AppendError> {
        let base = self.planned_end;
        let placement = self.plan(now, epoch, origin, batch.len(), base, info)?;
        records::stamp(batch, base, epoch);
        Ok(placement)
    }

    /// Appends a batch that has its offsets and epoch already, as a follower and a quorum's log do. Offsets
    /// may leave gaps, but not go back. The size is not checked, since the leader has accepted the batch.
    pub fn plan_append_as_follower(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        base: Offset,
        size: usize,
        info: &BatchInfo,
    ) -> Result<Placement, AppendError> {
        let last = base.0.checked_add(i64::from(info.last_offset_delta));
        if base < self.planned_end || last.is_none_or(|last| last < base.0 || last == i64::MAX) {
            return Err(AppendError::OffsetOutOfOrder);
        }
        self.plan(now, epoch, Origin::Replication, size, base, info)
    }

    /// Returned through memory, the placement would stall its caller's first read of it.
    #[inline(always)]
    fn plan(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        origin: Origin,
        size: usize,
        base: Offset,
        info: &BatchInfo,
    ) -> Result<Placement, AppendError> {
        if size > self.config.segment_bytes as usize && origin != Origin::Replication {
            return Err(AppendError::LargerThanSegment);
        }
        self.producers.check(info, origin)?;
        let size = size as u32;
        let last = Offset(base.0 + i64::from(info.last_offset_delta));
        let rolled = self.must_roll(now, size, last, info.max_timestamp) && {
            // Start the new segment at the log end offset if possible. An offset gap after a segment that
            // is not synced yet would look like a lost tail after a crash.
            let is_seamless = last.0 - self.planned_end.0 <= i64::from(i32::MAX);
            self.roll_to(now, if is_seamless { self.planned_end } else { base })
        };
        if self.epochs.assign(epoch, base) {
            self.producers.displaced.epoch_start = base;
        }
        let interval = self.config.index_interval_bytes;
        let segment = self.segments.back_mut().expect("a log always has a segment");
        let position = segment.tip.size;
        let aborted = self.producers.apply(info, base, Some((segment.base, position)), true);
        segment.aborted.extend(aborted);
        segment.push(size, last, info.max_timestamp, interval);
        segment.modified = now.wall;
        let file = segment.log.clone();
        self.planned.push_back(Planned { last, segment: segment.base, tip: segment.tip });
        if self.recent.len() >= self.config.recent_batches_max {
            self.recent.pop_front();
        }
        self.recent.push_back(Recent { base, position, last_delta: info.last_offset_delta as u32 });
        self.planned_end = Offset(last.0 + 1);
        let append_time = if info.append_time { info.max_timestamp } else { Timestamp::NONE };
        Ok(Placement { file, position: u64::from(position), base, last, append_time, rolled })
    }

    /// Where the written bytes end in the segment of the first planned batch. `None` if no batch is planned.
    #[must_use]
    pub fn write_position(&self) -> Option<u64> {
        let base = self.planned.front()?.segment;
        // That is the active segment, unless a roll is planned too.
        self.segments.iter().rfind(|segment| segment.base == base).map(|it| u64::from(it.written.size))
    }

    /// Advances the log end offset after all writes below `upto` have completed.
    pub fn written(&mut self, upto: Offset) {
        while let Some(&Planned { last, segment, tip, .. }) = self.planned.front() {
            if last >= upto {
                break;
            }
            self.planned.pop_front();
            if segment != self.written_segment {
                self.finish_rolled(segment);
            }
            let written = self.segment_mut(segment).expect("a segment with planned batches is kept");
            let before = std::mem::replace(&mut written.written, tip);
            if let Some(ends) = &mut self.ends {
                ends.push_back((self.end, before));
            }
            self.end = Offset(last.0 + 1);
        }
        let active = self.active().base;
        if self.planned.is_empty() && self.written_segment != active {
            self.finish_rolled(active);
        }
        self.confirm();
        self.assert_order();
    }

    /// Drops all unwritten batches after a failed or short write. The caller performs the rollback, and then
    /// calls [`Log::on_rolled_back`].
    pub fn roll_back(&mut self) -> Rollback {
        let mut remove = Vec::new();
        while self.active().base != self.written_segment {
            let dropped = self.segments.pop_back().expect("a log always has a segment");
            dropped.set_gone();
            remove.push(dropped.log);
        }
        let end = self.end;
        self.planned.clear();
        self.snapshots.clear();
        self.recent.truncate(self.recent.partition_point(|batch| batch.base < end));
        self.producers.roll_back(end);
        self.epochs.roll_back(end);
        self.planned_end = end;
        let segment = self.active_mut();
        segment.roll_back(end);
        let file = segment.log.clone();
        let truncate_to = u64::from(segment.written.size);
        // Truncation frees the preallocated space.
        segment.allocated = truncate_to;
        self.is_undoing_roll = !remove.is_empty();
        Rollback { file, truncate_to, remove, must_sync: false }
    }

    /// Allows rolls again after a rollback was performed.
    pub fn on_rolled_back(&mut self) {
        // If a power loss brought a removed file back, recovery would truncate the log at its base offset.
        self.files_new |= std::mem::take(&mut self.is_undoing_roll);
    }

    /// Rolls the active segment unless it is empty, as retention and a snapshot do. Takes effect once all
    /// planned batches are written.
    pub fn roll(&mut self, now: Now) -> bool {
        let is_deferred = self.is_held || self.is_undoing_roll;
        if is_deferred || self.active().tip.size == 0 || !self.roll_to(now, self.planned_end) {
            return false;
        }
        self.written(self.end);
        true
    }

    fn must_roll(&self, now: Now, size: u32, last: Offset, max_timestamp: Timestamp) -> bool {
        let segment = self.active();
        let tip = &segment.tip;
        let index_max = self.config.segment_index_bytes / 8;
        // The last slot of the time index is reserved for the entry added at the roll.
        let time_max = (self.config.segment_index_bytes / 12).saturating_sub(1);
        u64::from(tip.size) + u64::from(size) > u64::from(self.config.segment_bytes)
            || (tip.size > 0
                && segment.waited_ms(now.wall, max_timestamp) > self.config.segment_ms - segment.jitter_ms)
            || tip.index_entries >= index_max
            || tip.time_entries >= time_max
            || last.0 - segment.base.0 > i64::from(i32::MAX)
    }

    /// Starts a segment at `base`. Returns false if the active segment already starts there, and so is empty.
    fn roll_to(&mut self, now: Now, base: Offset) -> bool {
        if self.active().base == base {
            return false;
        }
        if self.producers.end() < base {
            self.producers.set_end(base);
        }
        self.snapshots.push_back((base, self.producers.table().clone()));
        let jitter_ms = self.jitter();
        let origin = segment_origin_end(self.active());
        self.segments.push_back(Segment::new(&self.dir, base, now.wall, jitter_ms, origin));
        true
    }

    /// Finishes the segments before `base`, once the completed writes have reached that segment.
    fn finish_rolled(&mut self, base: Offset) {
        while self.written_segment != base {
            let at = self.segment_index(self.written_segment).expect("the written segment is kept");
            let segment = &mut self.segments[at];
            segment.push_time();
            segment.written = segment.tip;
            segment.stage = Stage::Finishing;
            let done = segment.base;
            let next = self.segments[at + 1].base;
            self.written_segment = next;
            self.files_new = true;
            let snapshot = self.snapshots.pop_front_if(|(at, _)| *at == next);
            if snapshot.is_some() {
                self.snapshot_at = next;
            }
            self.enqueue_finish(done, snapshot.map(|(_, producers)| producers));
        }
    }
}

/// The segment's end, counted in bytes appended since the log was opened.
pub(super) fn segment_origin_end(segment: &Segment) -> i64 {
    segment.origin + i64::from(segment.tip.size)
}
