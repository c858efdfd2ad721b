//! A log whose older segments are in remote storage (KIP-405): which segment is copied next, which remote
//! segment holds an offset, and the repairs that only the remote metadata makes possible.
//!
//! Invariant: a remote segment is read, or relied on for local retention, only where its leader epochs are
//! this log's.

use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, ProducerId, Timestamp};

use super::{Hole, Log};
use crate::epochs::EpochStart;
use crate::file::FileRef;
use crate::producers::BatchMetadata;
use crate::remote::{RemoteLog, RemoteSegment};
use crate::segment::{SegmentId, Stage};
use crate::store::IndexSource;
use crate::txn_index::AbortedTxn;

/// The most remote segments from which one call restores leader epochs.
const RESTORE_COUNT_MAX: usize = 512;

/// A segment that can be copied. `jobs::copy::prepare` turns it into the store's request.
#[derive(Clone, Debug)]
pub struct ClosedSegment {
    pub base: Offset,
    /// Exclusive.
    pub end: Offset,
    pub size_bytes: u32,
    /// The file's modification time if the records have no timestamps.
    pub max_timestamp: Timestamp,
    /// The size of all later segments.
    pub bytes_after: u64,
    /// Kafka's `SegmentLeaderEpochs`. Never empty.
    pub epochs: Vec<EpochStart>,
    pub is_txn_index_empty: bool,
    pub file: SegmentId,
    /// The corruption that is known already, also before the log start.
    pub(crate) holes: Vec<Hole>,
    pub(crate) dir: PathBuf,
    pub(crate) log: FileRef,
    pub(crate) offset_index: IndexSource,
    pub(crate) time_index: IndexSource,
    pub(crate) leader_epochs: Bytes,
    pub(crate) txn_index: Bytes,
    pub(crate) producers_max: usize,
}

/// A remote segment, and the offset up to which its records match this log.
#[derive(Clone, Copy, Debug)]
pub struct RemoteSpan<'a> {
    pub segment: &'a RemoteSegment,
    /// Exclusive. Below the segment's end only after an unclean election.
    pub end: Offset,
}

/// The result of [`Log::restore_remote_epochs`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoredEpochs {
    Unchanged,
    /// Only some leader epochs were restored. The next call restores earlier epochs.
    Partly,
    Fully,
}

impl Log {
    /// The first offset on this node's disk that is served. Above the log start only in a tiered log.
    #[must_use]
    pub fn local_start(&self) -> Offset {
        self.log_start.max(self.segments[0].base)
    }

    /// The first segment that ends after `from` and after the log start, if it is rolled and durable, and
    /// ends at or below the last stable offset. A segment that compaction has emptied is copied too, so that
    /// the remote tier has no gap. Offsets that every replica has lost are not.
    pub fn closed_segment(&mut self, from: Offset) -> Option<ClosedSegment> {
        let from = from.max(self.log_start);
        let mut at = self.segment_index(from).unwrap_or(0);
        while self
            .lost_tail(at, from > self.segments[at].base)
            .is_some_and(|lost| lost <= from.max(self.segments[at].base))
        {
            at += 1;
        }
        let base = self.segments[at].base;
        let end = self.segments.get(at + 1)?.base;
        let is_busy = self.is_held || self.is_replacing || self.segments[at].stage != Stage::Finished;
        if is_busy || end > self.last_stable_offset() {
            return None;
        }
        let mut epochs = self.epochs.clone();
        epochs.truncate_from_end(end);
        let leader_epochs = epochs.encode().into();
        epochs.truncate_from_start(base);
        // The metadata has no way to describe a segment without leader epochs.
        epochs.latest()?;
        let bytes_after = self.segments.range(at + 1..).map(|it| u64::from(it.written.size)).sum();
        let holes = self.holes_of(at);
        let segment = &mut self.segments[at];
        let copied = segment.written;
        let txn_index: Bytes = segment.aborted.iter().flat_map(AbortedTxn::encode).collect();
        let index = |file, len| match len {
            0 => IndexSource::Bytes(Bytes::new()),
            len => IndexSource::File { file, len: Some(len) },
        };
        Some(ClosedSegment {
            base,
            end,
            size_bytes: copied.size,
            max_timestamp: segment.largest_timestamp(),
            bytes_after,
            epochs: epochs.entries().to_vec(),
            is_txn_index_empty: txn_index.is_empty(),
            file: segment.id(),
            holes,
            dir: self.dir.clone(),
            log: segment.log.clone(),
            offset_index: index(segment.index_file(), copied.index_entries * 8),
            time_index: index(segment.timeindex_file(), copied.time_entries * 12),
            leader_epochs,
            txn_index,
            producers_max: self.config.producers_max,
        })
    }

    /// Where the lost offsets begin with which a closed segment ends, unless it has nothing but corrupt
    /// bytes. Those are copied as they are, except over a copy of its first offsets, which they would hide.
    pub(super) fn lost_tail(&self, at: usize, has_copy: bool) -> Option<Offset> {
        let base = self.segments[at].base;
        let end = self.segments.get(at + 1)?.base;
        let hole = self.hole_at(end.plus(-1)).filter(|hole| self.is_lost(hole))?;
        (hole.from > base || has_copy || !hole.has_bytes()).then_some(hole.from)
    }

    /// Adds a batch of a producer's current epoch to its state, if it directly precedes the oldest one known.
    pub fn recall_batch(&mut self, id: ProducerId, batch: BatchMetadata) {
        self.producers.recall(id, batch);
    }

    /// The remote segment that has this log's record at `offset`.
    #[must_use]
    pub fn remote_span<'a>(&self, remote: &'a RemoteLog, offset: Offset) -> Option<RemoteSpan<'a>> {
        let segment = remote.segment_at(self.epochs.epoch_for(offset)?, offset)?;
        let mut end = offset;
        while let Some(epoch) = self.epochs.epoch_for(end)
            && let Some(last) = segment.last_of_epoch(epoch, end)
            && let Some((_, epoch_end)) = self.epochs.end_offset_for(epoch, Offset(i64::MAX))
            && end < epoch_end
        {
            end = epoch_end.min(Offset(last.0.saturating_add(1)));
        }
        (end > offset).then_some(RemoteSpan { segment, end })
    }

    /// The consecutive remote segments from offset `from` on, up to the first gap.
    pub fn remote_spans<'a>(
        &'a self,
        remote: &'a RemoteLog,
        from: Offset,
    ) -> impl Iterator<Item = RemoteSpan<'a>> {
        std::iter::successors(self.remote_span(remote, from), move |span| self.remote_span(remote, span.end))
    }

    /// Whether every offset of a range that is still in the log has a finished copy.
    pub(super) fn is_copied(&self, remote: &RemoteLog, range: Range<Offset>) -> bool {
        let from = range.start.max(self.log_start);
        from >= range.end
            || (!remote.may_lack_deletions() && self.remote_spans(remote, from).any(|it| it.end >= range.end))
    }

    /// If `leader-epoch-checkpoint` was lost, the local batches give only the later epochs. Takes the earlier
    /// ones from the remote segments, which would otherwise be unreadable and be deleted (KAFKA-15351).
    pub fn restore_remote_epochs(&mut self, remote: &RemoteLog) -> RestoredEpochs {
        let unknown = EpochStart { epoch: LeaderEpoch(i32::MAX), start: self.local_start() };
        let mut first = self.epochs.entries().first().copied().unwrap_or(unknown);
        let mut restored_count = 0;
        while first.start > self.log_start {
            let offset = first.start.plus(-1);
            let segments = remote.finished_from(offset).take_while(|segment| segment.base <= offset);
            let entries = segments.filter_map(|it| it.epochs().filter(|entry| entry.start <= offset).last());
            let Some(entry) = entries.filter(|it| it.epoch <= first.epoch).max_by_key(|it| it.epoch) else {
                break;
            };
            if restored_count == RESTORE_COUNT_MAX {
                return RestoredEpochs::Partly;
            }
            first = EpochStart { start: entry.start.max(self.log_start), ..entry };
            self.epochs.prepend(first);
            restored_count += 1;
        }
        if restored_count == 0 { RestoredEpochs::Unchanged } else { RestoredEpochs::Fully }
    }

    /// Extends the first leader epoch back to the local log start offset, on a leader that copies to remote
    /// storage. Remote segments are looked up by leader epoch, but message formats 0 and 1 and compaction
    /// gaps have no epoch. Followers restore the extended epoch from the remote segments. The leader waits
    /// until the epoch has a committed record, so that every replica has that epoch. Returns whether the
    /// epochs have changed.
    pub fn maybe_extend_first_epoch(&mut self) -> bool {
        let (start, Some(&first)) = (self.local_start(), self.epochs.entries().first()) else { return false };
        let is_due = self.is_copying() && start < first.start && first.start < self.high_watermark;
        if is_due {
            self.epochs.prepend(EpochStart { start, ..first });
        }
        is_due
    }

    /// The first offset that local or remote storage may still have. It is above the log start offset if this
    /// replica has missed a deletion by an earlier leader. A segment that is merely absent from the index
    /// does not prove a deletion: a real deletion leaves metadata records, or has truncated the leader
    /// epochs.
    #[must_use]
    pub fn first_stored(&self, remote: &RemoteLog) -> Offset {
        let local_start = self.local_start();
        let segments = remote.finished_from(self.log_start).take_while(|it| it.base < local_start);
        let mut starts = segments.map(|segment| segment.base.max(self.log_start));
        let may_be_own =
            |at: &Offset| self.epochs.epoch_for(*at).is_none() || self.remote_span(remote, *at).is_some();
        let deleted_end = remote.highest_deleted().map(|last| Offset(last.0.saturating_add(1)));
        let decided = deleted_end.max(self.epochs.entries().first().map(|first| first.start));
        let Some(decided) = decided.filter(|it| *it > self.log_start) else { return self.log_start };
        let first = starts.find(may_be_own).unwrap_or(local_start).min(decided);
        let sole = remote.sole_copies(self.log_start..first).next();
        sole.map_or(first, |segment| segment.base.max(self.log_start))
    }
}
