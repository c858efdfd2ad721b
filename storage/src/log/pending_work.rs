//! A log's pending file work other than its appends: finishing rolled segments, buffered index entries, the
//! epoch file, syncs, preallocation.
//!
//! The owning shard polls for work after every turn in which the log changed. The work may be slow, since the
//! log does not depend on it until its completion is reported.

use std::sync::Arc;

use protocol::{Now, Offset};

use super::Log;
use crate::names;
use crate::producers::table::ProducerTable;
use crate::segment::{Segment, Stage};
use crate::txn_index::ENTRY_BYTES;
use crate::work::{
    EntryCounts, Finish, Piece, Preallocate, SidecarWrite, SidecarsDone, SnapshotWrite, SyncPlan, Work,
};

/// Index entries of the active segment that may be buffered before they must be written.
const TAIL_ENTRIES_MAX: u32 = 1024;
/// These cover 128 KiB of small batches with the default `index.interval.bytes`.
const FEW_ENTRIES_COUNT: u32 = 32;

impl Log {
    /// Returns the next item of file work. Items for the same segment must be performed in order; others are
    /// independent.
    pub fn next_work(&mut self) -> Option<Work> {
        if self.is_held {
            return None;
        }
        if let Some(work) = self.work.pop_front() {
            return Some(work);
        }
        if self.epochs.changes() != self.epochs_enqueued {
            self.epochs_enqueued = self.epochs.changes();
            return Some(Work::Epochs {
                path: self.dir.join(names::LEADER_EPOCHS),
                text: self.epochs.encode(),
                changes: self.epochs_enqueued,
            });
        }
        if self.sidecars_in_flight {
            return None;
        }
        let at = self.segments.binary_search_by_key(&self.written_segment, |segment| segment.base).ok()?;
        let segment = &self.segments[at];
        let gathered = segment.written.index_entries.saturating_sub(segment.index.persisted())
            + segment.written.time_entries.saturating_sub(segment.timeindex.persisted())
            + (segment.aborted.len() - segment.aborted_persisted) as u32;
        if gathered < TAIL_ENTRIES_MAX {
            return None;
        }
        self.gathered_sidecars().map(Work::Sidecars)
    }

    /// Whether failed work must be retried, because no later work has superseded it.
    #[must_use]
    pub fn is_pending(&self, work: &Work) -> bool {
        match work {
            Work::Epochs { changes, .. } => *changes == self.epochs.changes(),
            Work::Delete(segments) => segments.bases.iter().any(|base| self.pending_deletes.contains(base)),
            Work::Finish(_) | Work::Sidecars(_) => true,
        }
    }

    /// Whether [`Log::next_work`] may return work. Cheap enough to call on every turn.
    #[must_use]
    pub fn has_pending_work(&self) -> bool {
        !self.work.is_empty()
            || self.epochs.changes() != self.epochs_enqueued
            || (!self.sidecars_in_flight && {
                let active = self.active();
                active.index.count() - active.index.persisted() >= TAIL_ENTRIES_MAX / 2
                    || active.aborted.len() - active.aborted_persisted >= TAIL_ENTRIES_MAX as usize / 2
            })
    }

    /// Whether the active segment buffers no aborted transaction, and only a few index entries.
    #[must_use]
    pub fn has_few_buffered_entries(&self) -> bool {
        let active = self.active();
        active.index.count() - active.index.persisted() < FEW_ENTRIES_COUNT
            && active.aborted.len() == active.aborted_persisted
    }

    /// Returns a write of all buffered index entries of the active segment. Called at a flush and
    /// periodically.
    pub fn gathered_sidecars(&mut self) -> Option<SidecarWrite> {
        if self.is_held {
            return None;
        }
        let end = self.end;
        let at = self.segments.binary_search_by_key(&self.written_segment, |segment| segment.base).ok()?;
        let write = sidecars(&self.segments[at], end, false);
        if write.index.bytes.is_empty() && write.timeindex.bytes.is_empty() && write.txnindex.bytes.is_empty()
        {
            return None;
        }
        self.sidecars_in_flight = true;
        Some(write)
    }

    /// A [`SidecarWrite`] is done; those within a [`Finish`] are reported with [`Log::finished`].
    pub fn on_sidecars_written(&mut self, done: &SidecarsDone) {
        self.sidecars_in_flight = false;
        self.set_persisted(done);
    }

    /// A [`SidecarWrite`] has failed; its entries stay in memory.
    pub fn on_sidecars_failed(&mut self) {
        self.sidecars_in_flight = false;
    }

    /// Marks a segment as finished and durable, and advances the synced offset to the first unfinished
    /// segment. After [`Log::on_shortened`] the work may have been skipped, and is pending again.
    pub fn finished(&mut self, finish: &Finish) {
        let is_due =
            |it: &Segment| it.base == finish.segment && it.stage == Stage::Finishing && !it.log.is_gone();
        if finish.log.is_gone()
            && let Some(at) = self.segments.iter().position(is_due)
        {
            // The `.txnindex` may have been removed too.
            self.segments[at].aborted_persisted = 0;
            let again = self.finish_of(at, finish.snapshot.clone());
            return self.work.push_back(Work::Finish(Finish { is_shortened: true, ..again }));
        }
        self.set_persisted(&finish.sidecars.done());
        if let Some(segment) = self.segment_mut(finish.segment)
            && segment.stage == Stage::Finishing
        {
            segment.stage = Stage::Finished;
            segment.complete = Some(segment.written);
            segment.allocated = u64::from(segment.written.size);
            segment.index.shrink_to_fit();
            segment.timeindex.shrink_to_fit();
        }
        self.maybe_advance_synced_end();
    }

    /// Advances the synced offset to the first unfinished segment, unless a power loss could still bring back
    /// deleted segments that were not synced.
    pub(super) fn maybe_advance_synced_end(&mut self) {
        if self.has_pending_deletions() && self.synced_end < self.segments[0].base {
            return;
        }
        let next = self.segments.iter().find(|segment| segment.stage != Stage::Finished);
        let durable = next.map_or(self.end, |next| next.base.min(self.end));
        self.synced_end = self.synced_end.max(durable);
        self.assert_order();
    }

    /// Everything a clean shutdown writes for this log: the active segment's last index entries, trimmed
    /// files, the producer snapshot at the end. No append may be in flight, and rolled segments must be
    /// finished first. After it is performed the recovery point is the log end.
    pub fn close(&mut self) -> Finish {
        assert!(self.planned.is_empty(), "writes in flight would be truncated");
        let snapshot_due = self.producers.end() > self.snapshot_at || self.snapshot_at > self.end;
        let snapshot = snapshot_due.then(|| {
            self.snapshot_at = self.end;
            self.snapshot_write(self.end, self.producers.table().clone())
        });
        let segment = self.active_mut();
        segment.push_time();
        segment.written = segment.tip;
        self.finish_of(self.segments.len() - 1, snapshot)
    }

    /// The recovery point to checkpoint once [`Log::close`] has been performed.
    #[must_use]
    pub fn closed_recovery_point(&self) -> Offset {
        self.end
    }

    /// Whether `flush.messages` or `flush.ms` requires a sync now.
    #[must_use]
    pub fn sync_due(&self, now: Now) -> bool {
        let waiting = self.end.0 - self.synced_end.0;
        waiting > 0
            && !self.is_held
            && (waiting >= self.config.flush_messages
                || (self.config.flush_ms < i64::MAX
                    && now.mono >= self.last_sync.after_ms(self.config.flush_ms)))
    }

    /// The files to sync to make all writes durable; `None` if they already are. Report with [`Log::synced`].
    pub fn sync_plan(&mut self) -> Option<SyncPlan> {
        if self.synced_end >= self.end {
            return None;
        }
        let from = self.segment_index(self.synced_end).unwrap_or(0);
        let files: Vec<_> = self
            .segments
            .iter()
            .skip(from)
            .filter(|segment| segment.base <= self.written_segment && segment.stage != Stage::Finished)
            .map(|segment| segment.log.clone())
            .collect();
        let dir = std::mem::take(&mut self.files_new).then(|| self.dir.clone());
        Some(SyncPlan { files, dir, upto: self.end })
    }

    /// Everything below `upto` is durable.
    pub fn synced(&mut self, upto: Offset, now: Now) {
        // A sync of deleted records alone may have been skipped. Their deletion advances the offset instead.
        if !self.has_pending_deletions() || upto > self.segments[0].base {
            self.synced_end = self.synced_end.max(upto.min(self.end));
        }
        self.last_sync = now.mono;
        self.assert_order();
    }

    /// Returns the range to preallocate. With `preallocate=true` that is the rest of the active segment,
    /// unless space is already preallocated, and at most `bytes_max`, the log's share of free space. Other
    /// logs preallocate only their reserve: `fallocate` holds the file's lock, so appends would wait for it.
    pub fn preallocation(&mut self, bytes_max: u64) -> Option<Preallocate> {
        if self.config.reserve_bytes > 0 {
            return self.extend_reserve();
        }
        if !self.config.preallocate || self.preallocated_bytes() > 0 {
            return None;
        }
        let limit = u64::from(self.config.segment_bytes);
        let segment = self.active_mut();
        let from = u64::from(segment.tip.size);
        let len = limit.saturating_sub(from).min(bytes_max);
        if len == 0 {
            return None;
        }
        segment.allocated = from + len;
        Some(Preallocate { file: segment.log.clone(), from, len })
    }

    /// Only the new range is requested, because tmpfs frees the whole range of an allocation that fails.
    fn extend_reserve(&mut self) -> Option<Preallocate> {
        let reserve_bytes = self.config.reserve_bytes;
        let left_bytes = self.preallocated_bytes();
        if left_bytes > reserve_bytes / 2 {
            return None;
        }
        let segment = self.active_mut();
        let from = u64::from(segment.tip.size) + left_bytes;
        let len = reserve_bytes - left_bytes;
        segment.allocated = from + len;
        Some(Preallocate { file: segment.log.clone(), from, len })
    }

    /// The space preallocated beyond the written bytes of the active segment.
    #[must_use]
    pub fn preallocated_bytes(&self) -> u64 {
        let active = self.active();
        active.allocated.saturating_sub(u64::from(active.tip.size))
    }

    pub(super) fn enqueue_finish(&mut self, base: Offset, snapshot: Option<ProducerTable>) {
        let Ok(at) = self.segments.binary_search_by_key(&base, |segment| segment.base) else { return };
        let next = self.segments.get(at + 1).map_or(self.end, |segment| segment.base);
        let snapshot = snapshot.map(|producers| self.snapshot_write(next, producers));
        let finish = self.finish_of(at, snapshot);
        self.work.push_back(Work::Finish(finish));
    }

    fn finish_of(&self, at: usize, snapshot: Option<SnapshotWrite>) -> Finish {
        let segment = &self.segments[at];
        let end = self.segments.get(at + 1).map_or(self.end, |segment| segment.base);
        Finish {
            dir: self.dir.clone(),
            segment: segment.base,
            log: segment.log.clone(),
            log_len: u64::from(segment.written.size),
            sidecars: sidecars(segment, end, true),
            complete: snapshot.is_none()
                && segment.complete == Some(segment.written)
                && segment.aborted_persisted == segment.aborted.len()
                && segment.allocated <= u64::from(segment.written.size)
                && self.synced_end >= self.end,
            snapshot,
            is_shortened: false,
        }
    }

    pub(super) fn snapshot_write(&self, at: Offset, producers: ProducerTable) -> SnapshotWrite {
        let path = names::segment_path(&self.dir, at, names::SNAPSHOT);
        SnapshotWrite { path, producers: Arc::new(producers) }
    }

    fn set_persisted(&mut self, done: &SidecarsDone) {
        let Some(segment) = self.segment_mut(done.segment) else { return };
        let EntryCounts { index, timeindex, txnindex } = done.entries;
        segment.index.set_persisted(index.min(segment.written.index_entries));
        segment.timeindex.set_persisted(timeindex.min(segment.written.time_entries));
        segment.aborted_persisted = segment.aborted_persisted.max(txnindex.min(segment.aborted.len()));
    }
}

/// Builds the write of a segment's buffered index entries for the written batches, those below `end`.
fn sidecars(segment: &Segment, end: Offset, last: bool) -> SidecarWrite {
    let path = |suffix: &str| segment.log.path().with_extension(&suffix[1..]);
    let aborted = segment.aborted.partition_point(|txn| txn.last < end);
    let mut txn_bytes = Vec::new();
    for txn in segment.aborted.get(segment.aborted_persisted..aborted).unwrap_or(&[]) {
        txn_bytes.extend_from_slice(&txn.encode());
    }
    let written = &segment.written;
    SidecarWrite {
        segment: segment.base,
        index: Piece {
            path: path(names::INDEX),
            at: u64::from(segment.index.persisted()) * 8,
            bytes: segment.index.unwritten(segment.base, written.index_entries),
        },
        timeindex: Piece {
            path: path(names::TIMEINDEX),
            at: u64::from(segment.timeindex.persisted()) * 12,
            bytes: segment.timeindex.unwritten(segment.base, written.time_entries),
        },
        txnindex: Piece {
            path: path(names::TXNINDEX),
            at: (segment.aborted_persisted * ENTRY_BYTES) as u64,
            bytes: txn_bytes,
        },
        last,
        entries: EntryCounts {
            index: written.index_entries,
            timeindex: written.time_entries,
            txnindex: aborted,
        },
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::BatchBuilder;
    use protocol::{LeaderEpoch, Mono, Rng, Timestamp};

    use super::*;
    use crate::batch::BatchInfo;
    use crate::producers::Origin;
    use crate::{Loaded, LogConfig};

    #[test]
    fn a_finished_segment_keeps_no_index_buffers() {
        let now = Now { mono: Mono(0), wall: Timestamp(0) };
        let config = LogConfig { index_interval_bytes: 1, ..LogConfig::default() };
        let loaded = Loaded::empty("t-0".into(), Offset::ZERO, &config, now.wall);
        let mut log = Log::new(loaded, config, now, Rng::new(1));
        for number in 0..100 {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            batch.append(Timestamp(number), None, Some(b"v"), []);
            let mut batch = batch.finish();
            let info = BatchInfo::parse(&batch).unwrap();
            log.plan_append(now, LeaderEpoch(0), Origin::Client, &mut batch, &info).unwrap();
            log.written(Offset(number + 1));
        }
        let capacities = |log: &Log| {
            [log.segments[0].index.buffer_capacity(), log.segments[0].timeindex.buffer_capacity()]
        };
        assert!(log.roll(now));
        assert!(capacities(&log).iter().all(|count| *count >= 99));
        let Some(Work::Finish(finish)) = log.next_work() else { panic!("a rolled segment is finished") };
        log.finished(&finish);
        assert_eq!(capacities(&log), [0, 0]);
    }
}
