//! One partition's log: assigns offsets and file positions, and keeps the state needed to locate batches.
//!
//! The log performs no I/O: it returns each file operation as a [`Placement`], a [`Work`] or a
//! [`crate::lookup::Lookup`]. It is independent of requests, other partitions and the clock.
//!
//! Invariants:
//! - `synced_end <= end <= planned_end`; `log_start <= local_start <= high_watermark <= end`; readers see
//!   nothing at or above `end`. The leader epochs describe the log from `log_start` on, also where its
//!   segments are only in remote storage.
//! - Batches are stored in the order they were planned in, without gaps; the next one begins where the last
//!   one planned ends.
//! - Only the last segment gets appends. A segment without planned batches has `tip == written`.
//! - A batch reported to `written` is never rolled back, except by a follower (`rewind`).

mod append;
pub mod clean;
mod holes;
mod missing;
pub mod moving;
mod pending_work;
mod read;
pub mod repair;
mod retention;
mod rewind;
mod scrub;
mod tiered;

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use protocol::{LeaderEpoch, Now, Offset, ProducerId, Rng, Timestamp};

use crate::config::LogConfig;
use crate::epochs::Epochs;
use crate::file::{EarlyDeletion, FileRef};
use crate::lookup::BatchLocation;
use crate::producers::Producers;
use crate::producers::table::ProducerTable;
use crate::segment::{Segment, SegmentId, Stage, Tip};
use crate::txn_index::AbortedTxn;
use crate::work::Work;

pub use append::{AppendError, Placement, Rollback};
pub use holes::Hole;
pub use read::{Located, ReadError, ReadRange, TimestampSearch, UpperBound};
pub use retention::{AboveHighWatermark, Deleted};
pub use tiered::{ClosedSegment, RemoteSpan, RestoredEpochs};

/// A segment as the open job found or rebuilt it. Its index files hold exactly `tip`'s entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoadedSegment {
    pub base: Offset,
    /// The segment's size, index counts and timestamps.
    pub tip: Tip,
    /// The modification time.
    pub modified: Timestamp,
    pub aborted: Vec<AbortedTxn>,
    /// The number of `aborted` entries in `.txnindex`.
    pub aborted_persisted: usize,
}

impl LoadedSegment {
    /// A segment whose `.txnindex` holds all its aborted transactions.
    pub(crate) fn new(base: Offset, tip: Tip, modified: Timestamp, aborted: Vec<AbortedTxn>) -> Self {
        Self { base, tip, modified, aborted_persisted: aborted.len(), aborted }
    }
}

/// A log as the open job found or rebuilt it.
#[derive(Debug)]
pub struct Loaded {
    /// The partition's directory.
    pub dir: PathBuf,
    /// At least one segment, sorted by base offset. The last is the active segment.
    pub segments: Vec<LoadedSegment>,
    /// The producer state at `end`.
    pub producers: Producers,
    /// Offset of the newest producer snapshot on disk.
    pub snapshot_at: Offset,
    /// Leader epochs.
    pub epochs: Epochs,
    /// Whether `leader-epoch-checkpoint` is up to date.
    pub epochs_written: bool,
    /// First offset that is served.
    pub log_start: Offset,
    /// Log end offset.
    pub end: Offset,
    /// All lower offsets are durable.
    pub recovery_point: Offset,
    /// The unreadable offset ranges.
    pub holes: Vec<Hole>,
    /// The transactions from this offset on may end in one of `holes`, with a marker that no index lists.
    pub unsure_from: Option<Offset>,
    /// Whether the active segment's index files exist and contain exactly its entries.
    pub active_complete: bool,
    /// Whether directory entries may not be durable yet.
    pub names_new: bool,
}

impl Loaded {
    /// A new log that begins at `start`.
    #[must_use]
    pub fn empty(dir: PathBuf, start: Offset, config: &LogConfig, now: Timestamp) -> Self {
        let segment = LoadedSegment::new(start, Tip::empty(start), now, Vec::new());
        Self {
            dir,
            segments: vec![segment],
            producers: Producers::new(start, config.producers_max),
            snapshot_at: start,
            epochs: Epochs::default(),
            epochs_written: true,
            log_start: start,
            end: start,
            recovery_point: start,
            holes: Vec::new(),
            unsure_from: None,
            active_complete: false,
            names_new: false,
        }
    }

    /// The log of a partition that `jobs::create` has just created.
    #[must_use]
    pub fn made(dir: PathBuf, epoch: Option<LeaderEpoch>, config: &LogConfig, now: Timestamp) -> Self {
        let epochs = Epochs::of_new(epoch);
        Self { epochs, names_new: true, ..Self::empty(dir, Offset::ZERO, config, now) }
    }
}

#[derive(Clone, Copy, Debug)]
struct Planned {
    last: Offset,
    segment: Offset,
    /// The segment's tip once this batch is written.
    tip: Tip,
}

/// The position of a batch that was appended recently. Sixteen bytes each.
#[derive(Clone, Copy, Debug)]
struct Recent {
    base: Offset,
    position: u32,
    last_delta: u32,
}

/// Tracks which bytes are assumed to be in the page cache: where the current and the previous generation
/// ("age") of the cache began, in bytes appended since the log was opened. See [`Log::enter_age`].
#[derive(Clone, Copy, Default, Debug)]
struct Resident {
    age: u64,
    begin: i64,
    /// The start of the previous age.
    floor: i64,
}

/// One partition's log.
#[derive(Debug)]
pub struct Log {
    dir: PathBuf,
    config: LogConfig,
    rng: Rng,
    segments: VecDeque<Segment>,
    planned: VecDeque<Planned>,
    /// The points to which the log can be rewound; `None` if it is not replicated.
    ends: Option<rewind::Ends>,
    recent: VecDeque<Recent>,
    cached_locations: VecDeque<BatchLocation>,
    producers: Producers,
    snapshot_at: Offset,
    /// Deleted segments whose files may not have been renamed yet.
    pending_deletes: BTreeSet<Offset>,
    /// The pending deletions that include an unfinished segment, and leave records.
    early_deletions: Vec<Arc<EarlyDeletion>>,
    /// Producer snapshots of planned rolls, by the new segment's base.
    snapshots: VecDeque<(Offset, ProducerTable)>,
    epochs: Epochs,
    epochs_enqueued: u64,
    /// The checkpoint file may still list an empty epoch that was dropped when the log was opened.
    may_have_stale_epoch: bool,
    holes: Vec<Hole>,
    lost_holes: Vec<Hole>,
    /// From [`Loaded::unsure_from`] to the end of the holes of that time. One that is found later hides
    /// nothing: its aborts are in memory.
    unsure: Option<(Offset, Offset)>,
    /// The highest [`Log::removed_end`] that a repair has seen. Its first refill erases that sign.
    freed_end: Option<Offset>,
    /// A job compares the files with the segments, so none may be replaced.
    is_checking_files: bool,
    /// A repair writes new segments, under the names that the cleaner would use.
    is_repairing: bool,
    /// The first offset of the transactions that a repair has ended. They are unstable until its swap lists
    /// their aborts.
    ended_by_repair: Option<Offset>,
    /// The segments that may have their records only in an open file, whose name was removed.
    unlinked: BTreeSet<SegmentId>,
    /// Corruption below the log start offset. No records are missing, but look-ups must skip it.
    cleared_holes: Vec<(crate::SegmentId, Hole)>,
    /// The first dirty offset; `None` if the log was never compacted.
    cleaned: Option<Offset>,
    /// The cleaner or a repair is swapping segments, so none may be deleted.
    is_replacing: bool,
    /// No file may change, because the log is about to move to another directory (`moving`).
    is_held: bool,
    /// Rises when segments are replaced or truncated, and gives them their `SegmentId::copy`.
    copies: u32,
    log_start: Offset,
    planned_end: Offset,
    end: Offset,
    synced_end: Offset,
    high_watermark: Offset,
    /// Base of the segment that holds the written end.
    written_segment: Offset,
    /// A pending rollback removes the file that a new segment would use, so the log must not roll.
    is_undoing_roll: bool,
    last_sync: protocol::Mono,
    files_new: bool,
    sidecars_in_flight: bool,
    resident: Resident,
    work: VecDeque<Work>,
}

impl Log {
    /// Builds a log from the open job's result. `rng` is for `segment.jitter.ms`.
    #[must_use]
    pub fn new(loaded: Loaded, config: LogConfig, now: Now, rng: Rng) -> Self {
        let Loaded { dir, producers, snapshot_at, epochs, log_start, end, recovery_point, holes, .. } =
            loaded;
        let epochs_enqueued = if loaded.epochs_written { epochs.changes() } else { u64::MAX };
        let mut log = Self {
            dir,
            config,
            rng,
            segments: VecDeque::with_capacity(loaded.segments.len()),
            planned: VecDeque::new(),
            ends: None,
            recent: VecDeque::new(),
            cached_locations: VecDeque::new(),
            producers,
            snapshot_at,
            pending_deletes: BTreeSet::new(),
            early_deletions: Vec::new(),
            snapshots: VecDeque::new(),
            epochs,
            epochs_enqueued,
            may_have_stale_epoch: true,
            unsure: loaded.unsure_from.zip(holes.last().map(|hole| hole.end)),
            holes,
            lost_holes: Vec::new(),
            freed_end: None,
            is_checking_files: false,
            is_repairing: false,
            ended_by_repair: None,
            unlinked: BTreeSet::new(),
            cleared_holes: Vec::new(),
            cleaned: None,
            is_replacing: false,
            is_held: false,
            copies: 0,
            log_start,
            planned_end: end,
            end,
            synced_end: recovery_point.min(end),
            high_watermark: log_start,
            written_segment: end,
            is_undoing_roll: false,
            last_sync: now.mono,
            files_new: loaded.names_new,
            sidecars_in_flight: false,
            resident: Resident::default(),
            work: VecDeque::new(),
        };
        let total: i64 = loaded.segments.iter().map(|segment| i64::from(segment.tip.size)).sum();
        let mut origin = -total;
        for loaded in loaded.segments {
            let size = i64::from(loaded.tip.size);
            let segment = log.finished_segment(loaded, now.wall, origin);
            log.segments.push_back(segment);
            origin += size;
        }
        let active = log.segments.back_mut().expect("a loaded log has a segment");
        active.stage = Stage::Active;
        active.complete = loaded.active_complete.then_some(active.written);
        log.written_segment = active.base;
        log.high_watermark = log.local_start();
        log.maybe_drop_remote();
        log
    }

    /// The partition's directory.
    #[must_use]
    pub fn dir(&self) -> &std::path::Path {
        &self.dir
    }

    #[must_use]
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Applies new settings from the next append on. `has_gaps` stays set even if compaction is disabled.
    pub fn set_config(&mut self, config: LogConfig) {
        let has_gaps = config.has_gaps || self.config.has_gaps;
        self.config = LogConfig { has_gaps, ..config };
        self.maybe_drop_remote();
    }

    /// If tiered storage is disabled, advances the log start offset to the local log start offset.
    fn maybe_drop_remote(&mut self) {
        if self.config.tiering.is_none() {
            self.move_log_start(self.local_start());
        }
    }

    /// The first offset that is served, from either tier.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// The log end offset: the only end readers see.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    /// The next offset to assign.
    #[must_use]
    pub fn planned_end(&self) -> Offset {
        self.planned_end
    }

    /// All lower offsets are durable.
    #[must_use]
    pub fn synced_end(&self) -> Offset {
        self.synced_end
    }

    /// The offset for `recovery-point-offset-checkpoint`, which never decreases. Only the segment that
    /// contains it and later ones are recovered, so the indexes of all earlier segments must be durable. It
    /// is therefore below the end of the first segment with unsynced indexes, and at most the synced offset.
    #[must_use]
    pub fn recovery_point(&self) -> Offset {
        let is_pending =
            |segment: &Segment| segment.stage != Stage::Finished && segment.complete != Some(segment.written);
        let Some(at) = self.segments.iter().position(is_pending) else { return self.synced_end };
        let end = self.segments.get(at + 1).map_or(self.end, |next| next.base);
        self.synced_end.min(self.segments[at].base.max(Offset(end.0 - 1)))
    }

    /// The last high watermark reported to the log.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Moves the high watermark. Records below it may be deleted, and transactions that end below it become
    /// stable.
    pub fn on_high_watermark(&mut self, hw: Offset) {
        self.high_watermark = hw;
        self.producers.on_high_watermark(hw);
        self.assert_order();
    }

    /// [`Log::on_high_watermark`] for a replica. Only a truncation lowers its high watermark, so that of a
    /// leader never falls within an epoch.
    pub fn advance_high_watermark(&mut self, hw: Offset) {
        assert!(hw >= self.high_watermark, "the high watermark falls");
        self.on_high_watermark(hw);
    }

    /// Sets the high watermark of a log that was just opened, and marks the aborted transactions whose
    /// markers are not below it as unstable. No producer snapshot records them, and the cleaner would
    /// otherwise treat them as committed.
    pub fn restore_high_watermark(&mut self, hw: Offset) {
        self.on_high_watermark(hw.max(self.local_start()).min(self.end));
        for segment in &self.segments {
            let stable = segment.aborted.partition_point(|txn| txn.last < self.high_watermark);
            segment.aborted[stable..].iter().for_each(|txn| self.producers.hold_back(txn.first, txn.last));
        }
    }

    /// Checks the order of offsets that the module's invariants require.
    fn assert_order(&self) {
        assert!(self.high_watermark <= self.end, "the high watermark exceeds the log end");
        assert!(self.end <= self.planned_end, "the log end exceeds the planned end");
        assert!(self.synced_end <= self.end, "the synced offset exceeds the log end");
    }

    /// The last stable offset, which bounds read_committed fetches.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        let unstable = self.first_unstable_offset().unwrap_or(self.high_watermark);
        unstable.min(self.high_watermark)
    }

    /// The first offset of a transaction that is open or whose marker is not yet below the high watermark.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        let mut first = self.producers.first_unstable();
        if let Some(ended) = self.ended_by_repair {
            first = Some(first.unwrap_or(ended).min(ended));
        }
        first.map(|offset| offset.max(self.log_start))
    }

    /// The written size of all segments.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| u64::from(segment.written.size)).sum()
    }

    /// Number of segments.
    #[must_use]
    pub fn segments_count(&self) -> usize {
        self.segments.len()
    }

    /// Base, size and largest timestamp of every segment, oldest first.
    pub fn segments(&self) -> impl Iterator<Item = (Offset, u32, Timestamp)> {
        self.segments.iter().map(|s| (s.base, s.written.size, s.written.max_timestamp))
    }

    /// The base offset of the active segment.
    #[must_use]
    pub fn active_base(&self) -> Offset {
        self.active().base
    }

    #[must_use]
    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// Expires producers after `producer.id.expiration.ms`, in parts: see [`Producers::expire`].
    #[must_use]
    pub fn expire_producers(&mut self, now: Now, from: ProducerId) -> Option<ProducerId> {
        self.producers.expire(now.wall, self.config.producer_expiration_ms, from)
    }

    #[must_use]
    pub fn epochs(&self) -> &Epochs {
        &self.epochs
    }

    /// The newest epoch in the log.
    #[must_use]
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest().map(|entry| entry.epoch)
    }

    /// Starts a leader epoch at the log end.
    pub fn assign_epoch(&mut self, epoch: LeaderEpoch) {
        if self.epochs.assign(epoch, self.planned_end) {
            self.producers.displaced.epoch_start = self.planned_end;
        }
    }

    /// Drops an epoch in which this replica led without appending, also from the checkpoint file. Call it
    /// before a follower appends, since the fetched batches may have an older epoch.
    pub fn drop_empty_epoch(&mut self) {
        if self.epochs.latest().is_some_and(|latest| latest.start >= self.planned_end) {
            self.epochs.truncate_from_end(self.planned_end);
        }
        if std::mem::take(&mut self.may_have_stale_epoch) {
            self.epochs_enqueued = u64::MAX;
        }
    }

    /// The largest known epoch not above `epoch` and its end offset (KIP-320); `None` where Kafka returns
    /// `UNDEFINED_EPOCH`.
    #[must_use]
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_for(epoch, self.end)
    }

    /// Releases all files except for in-flight I/O; the next read or write reopens them. Call it
    /// periodically, or the node keeps a descriptor for every segment it ever used. The files close when the
    /// result is dropped, which can be slow.
    ///
    /// An unsynced file stays open unless its disk has failed: the kernel reports write-back errors to open
    /// descriptors, and may forget them on the last close.
    pub fn close_files(&mut self, is_lost: bool) -> Vec<FileRef> {
        let mut closed = Vec::new();
        if self.is_replacing || self.is_held {
            // Reopening a file during the swap could find the cleaned copy, or no file.
            return closed;
        }
        if !is_lost && self.is_checking_files {
            // A check may be about to find that a descriptor is the only copy of a segment.
            return closed;
        }
        let is_settled = self.planned.is_empty() && (is_lost || self.synced_end == self.end);
        let unused = self.segments.iter_mut().filter(|segment| match segment.stage {
            _ if !is_lost && self.unlinked.contains(&segment.id()) => false,
            Stage::Active => is_settled,
            Stage::Finishing => false,
            Stage::Finished => true,
        });
        unused.for_each(|segment| segment.close_files(&mut closed));
        closed
    }

    /// Builds a segment from complete files that a job has loaded or written.
    fn finished_segment(&mut self, loaded: LoadedSegment, now: Timestamp, origin: i64) -> Segment {
        let jitter_ms = self.jitter();
        let mut segment = Segment::new(&self.dir, loaded.base, now, jitter_ms, origin);
        segment.tip = loaded.tip;
        segment.written = loaded.tip;
        segment.appended_from = loaded.tip.size;
        segment.index = crate::index::Index::new(loaded.tip.index_entries);
        segment.timeindex = crate::index::Index::new(loaded.tip.time_entries);
        segment.aborted_persisted = loaded.aborted_persisted;
        segment.aborted = loaded.aborted;
        segment.modified = loaded.modified;
        segment.stage = Stage::Finished;
        segment.name_log(segment.log.path().to_owned());
        segment
    }

    fn active(&self) -> &Segment {
        self.segments.back().expect("a log always has a segment")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.back_mut().expect("a log always has a segment")
    }

    /// The index in `segments` of the segment for `offset`.
    fn segment_index(&self, offset: Offset) -> Option<usize> {
        self.segments.partition_point(|segment| segment.base <= offset).checked_sub(1)
    }

    /// The index in `segments` of the segment that still uses this file.
    fn index_of(&self, file: SegmentId) -> Option<usize> {
        let at = self.segments.binary_search_by_key(&file.base, |segment| segment.base).ok()?;
        (self.segments[at].copy == file.copy).then_some(at)
    }

    /// Whether a segment still uses this file. Otherwise results and errors from the file are stale.
    #[must_use]
    pub fn has_file(&self, file: SegmentId) -> bool {
        self.index_of(file).is_some()
    }

    fn segment_mut(&mut self, base: Offset) -> Option<&mut Segment> {
        let at = self.segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
        Some(&mut self.segments[at])
    }

    fn jitter(&mut self) -> i64 {
        let bound = self.config.segment_jitter_ms.min(self.config.segment_ms);
        if bound > 0 { self.rng.below(bound as u64) as i64 } else { 0 }
    }
}
