//! One partition's log: assigns offsets and file positions, and keeps the state needed to locate batches.
//!
//! Pure: every file operation is either described (a [`Placement`], a [`Work`]) or asked for (a
//! [`crate::lookup::Lookup`]). Knows no request, response, group or broker id, no other partition and no
//! clock.
//!
//! Invariants:
//! - `synced_end <= end <= planned_end`; `log_start <= local_start <= high_watermark <= end`; readers see
//!   nothing at or above `end`. The leader epochs describe the log from `log_start` on, also where its
//!   segments are only in remote storage.
//! - Batches are stored in the order they were planned in, without gaps; the next one begins where the last
//!   one planned ends.
//! - Of the segments, all but the last planned one are never appended to again; every segment but those with
//!   planned batches has `tip == written`.
//! - Nothing is rolled back once `written` has named it, but by a follower (`rewind`).

mod append;
pub mod clean;
pub mod moving;
mod pending_work;
mod read;
mod retention;
mod rewind;
mod tiered;

use std::collections::VecDeque;
use std::path::PathBuf;

use protocol::{LeaderEpoch, Now, Offset, Rng, Timestamp};

use crate::config::LogConfig;
use crate::epochs::Epochs;
use crate::file::FileRef;
use crate::lookup::BatchLocation;
use crate::producers::Producers;
use crate::segment::{Segment, SegmentId, Stage, Tip};
use crate::txn_index::AbortedTxn;
use crate::work::Work;

pub use append::{AppendError, Placement, Rollback};
pub use read::{Located, ReadError, ReadRange, TimestampSearch, UpperBound};
pub use retention::{AboveHighWatermark, Deleted};
pub use tiered::{ClosedSegment, RemoteSpan, RestoredEpochs};

/// Part of a log that cannot be read: a gap where acknowledged records were.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hole {
    /// First offset that is missing.
    pub from: Offset,
    /// The first readable offset after the hole.
    pub end: Offset,
    /// Segment in which the bad bytes begin.
    pub segment: Offset,
    /// Where they begin.
    pub position: u32,
    /// Where good bytes begin again in that segment; its size if none do.
    pub position_end: u32,
}

/// A segment as the open job found or rebuilt it. Its index files hold exactly `tip`'s entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoadedSegment {
    pub base: Offset,
    /// The segment's size, index counts and timestamps.
    pub tip: Tip,
    /// When it was last written.
    pub modified: Timestamp,
    /// Its aborted transactions.
    pub aborted: Vec<AbortedTxn>,
    /// How many of them its `.txnindex` holds.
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
    /// At least one segment, by rising base; the last is appended to.
    pub segments: Vec<LoadedSegment>,
    /// Producers at `end`.
    pub producers: Producers,
    /// Offset of the newest producer snapshot on disk.
    pub snapshot_at: Offset,
    /// Leader epochs.
    pub epochs: Epochs,
    /// Whether `leader-epoch-checkpoint` says the same.
    pub epochs_written: bool,
    /// First offset that is served.
    pub log_start: Offset,
    /// Log end offset.
    pub end: Offset,
    /// Everything below is durable.
    pub recovery_point: Offset,
    /// The unreadable offset ranges.
    pub holes: Vec<Hole>,
    /// Whether the last segment's index files are there and hold all its entries, and no more.
    pub active_complete: bool,
    /// Whether names of files may not be durable yet.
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
            active_complete: false,
            names_new: false,
        }
    }

    /// The log of a partition that `jobs::create` has just made.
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

/// The place of a batch that was appended recently. Sixteen bytes each.
#[derive(Clone, Copy, Debug)]
struct Recent {
    base: Offset,
    position: u32,
    last_delta: u32,
}

/// Where in the count of all bytes of this log recent ages of the page cache began. See [`Log::enter_age`].
#[derive(Clone, Copy, Default, Debug)]
struct Resident {
    age: u64,
    begin: i64,
    /// Of the age before.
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
    /// None where the log has no other replica.
    ends: Option<rewind::Ends>,
    recent: VecDeque<Recent>,
    spots: VecDeque<BatchLocation>,
    producers: Producers,
    snapshot_at: Offset,
    /// Deleted segments whose files may not have been renamed yet.
    pending_deletes: Vec<Offset>,
    /// Producer snapshots of planned rolls, by the new segment's base.
    snapshots: VecDeque<(Offset, Vec<u8>)>,
    epochs: Epochs,
    epochs_owed: u64,
    /// The file may still have the line of an epoch without records that the opening has dropped.
    may_have_stale_epoch: bool,
    holes: Vec<Hole>,
    /// Damage below the log start. Nothing is missing there, but look-ups have to pass it.
    cleared_holes: Vec<(crate::SegmentId, Hole)>,
    /// The first dirty offset; `None` if the log was never compacted.
    cleaned: Option<Offset>,
    /// A copy is about to take the place of some segments, which must stay until it has.
    is_replacing: bool,
    /// No file may change, because the log is about to lie in another directory (`moving`).
    is_held: bool,
    /// Copies that have taken the place of segments so far.
    copies: u32,
    log_start: Offset,
    planned_end: Offset,
    end: Offset,
    synced_end: Offset,
    high_watermark: Offset,
    /// Base of the segment that holds the written end.
    written_segment: Offset,
    last_sync: protocol::Mono,
    files_new: bool,
    sidecars_under_way: bool,
    resident: Resident,
    work: VecDeque<Work>,
}

impl Log {
    /// A log from what the open job found. `rng` is for the jitter of time rolls.
    #[must_use]
    pub fn new(loaded: Loaded, config: LogConfig, now: Now, rng: Rng) -> Self {
        let Loaded { dir, producers, snapshot_at, epochs, log_start, end, recovery_point, holes, .. } =
            loaded;
        let epochs_owed = if loaded.epochs_written { epochs.changes() } else { u64::MAX };
        let mut log = Self {
            dir,
            config,
            rng,
            segments: VecDeque::with_capacity(loaded.segments.len()),
            planned: VecDeque::new(),
            ends: None,
            recent: VecDeque::new(),
            spots: VecDeque::new(),
            producers,
            snapshot_at,
            pending_deletes: Vec::new(),
            snapshots: VecDeque::new(),
            epochs,
            epochs_owed,
            may_have_stale_epoch: true,
            holes,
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
            last_sync: now.mono,
            files_new: loaded.names_new,
            sidecars_under_way: false,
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

    /// Changes the settings; they hold from the next append on. Gaps between offsets stay whatever becomes of
    /// compaction.
    pub fn set_config(&mut self, config: LogConfig) {
        let has_gaps = config.has_gaps || self.config.has_gaps;
        self.config = LogConfig { has_gaps, ..config };
        self.maybe_drop_remote();
    }

    /// A log that is not tiered, or no longer, starts with its local segments.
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

    /// The next offset to be given out.
    #[must_use]
    pub fn planned_end(&self) -> Offset {
        self.planned_end
    }

    /// Everything below is durable.
    #[must_use]
    pub fn synced_end(&self) -> Offset {
        self.synced_end
    }

    /// What `recovery-point-offset-checkpoint` may say: durable, and so are the sidecars of every segment
    /// before the one that holds it, which alone is recovered with those behind it. So it stays within the
    /// first segment whose sidecars are not, and before its end, where the next one will begin. Never goes
    /// back.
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

    /// Moves the high watermark; what lies below may be deleted, and transactions that end below become
    /// stable.
    pub fn on_high_watermark(&mut self, hw: Offset) {
        self.high_watermark = hw;
        self.producers.on_high_watermark(hw);
        self.assert_order();
    }

    /// The high watermark of a log that was just opened. No snapshot says which aborted transactions end
    /// above it, and the cleaner would take them for committed.
    pub fn restore_high_watermark(&mut self, hw: Offset) {
        self.on_high_watermark(hw.max(self.local_start()).min(self.end));
        for segment in &self.segments {
            let stable = segment.aborted.partition_point(|txn| txn.last < self.high_watermark);
            segment.aborted[stable..].iter().for_each(|txn| self.producers.hold_back(txn.first, txn.last));
        }
    }

    /// Checks the order of offsets that the module's invariants require.
    fn assert_order(&self) {
        assert!(self.high_watermark <= self.end, "readers would see what is not written");
        assert!(self.end <= self.planned_end, "what is written was planned");
        assert!(self.synced_end <= self.end, "only what is written can be durable");
    }

    /// The last stable offset: what read_committed readers see ends here.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        let unstable = self.first_unstable_offset().unwrap_or(self.high_watermark);
        unstable.min(self.high_watermark)
    }

    /// The first offset of a transaction that is open or whose end lies above the high watermark.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        self.producers.first_unstable().map(|offset| offset.max(self.log_start))
    }

    /// Bytes of records, as written.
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

    /// Base of the segment that is appended to.
    #[must_use]
    pub fn active_base(&self) -> Offset {
        self.active().base
    }

    #[must_use]
    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// Expires producers after `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now: Now) {
        self.producers.expire(now.wall, self.config.producer_expiration_ms);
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

    /// A leader of this epoch begins at the log end.
    pub fn assign_epoch(&mut self, epoch: LeaderEpoch) {
        self.epochs.assign(epoch, self.planned_end);
    }

    /// To be called before a follower appends: an epoch in which this replica has led and written nothing is
    /// forgotten, in the file too. What comes may be of an older one.
    pub fn drop_empty_epoch(&mut self) {
        if self.epochs.latest().is_some_and(|latest| latest.start >= self.planned_end) {
            self.epochs.truncate_from_end(self.planned_end);
        }
        if std::mem::take(&mut self.may_have_stale_epoch) {
            self.epochs_owed = u64::MAX;
        }
    }

    /// The largest known epoch not above `epoch` and its end (KIP-320); `None` where Kafka answers
    /// "undefined".
    #[must_use]
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_for(epoch, self.end)
    }

    /// The unreadable ranges, sorted by offset.
    #[must_use]
    pub fn holes(&self) -> &[Hole] {
        &self.holes
    }

    /// Records corruption that a read has found.
    pub fn mark_hole(&mut self, hole: Hole) {
        if hole.end <= self.log_start {
            let cleared = self.segment_index(hole.segment).map(|at| (self.segments[at].id(), hole));
            self.cleared_holes.extend(cleared.filter(|cleared| !self.cleared_holes.contains(cleared)));
            return self.spots.clear();
        }
        if self.holes.iter().any(|known| known.from <= hole.from && hole.end <= known.end) {
            return;
        }
        let at = self.holes.partition_point(|known| known.from < hole.from);
        self.holes.insert(at, hole);
        self.spots.clear();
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
        let is_settled = self.planned.is_empty() && (is_lost || self.synced_end == self.end);
        let unused = self.segments.iter_mut().filter(|segment| match segment.stage {
            Stage::Active => is_settled,
            Stage::Finishing => false,
            Stage::Finished => true,
        });
        unused.for_each(|segment| segment.close_files(&mut closed));
        closed
    }

    /// A segment whose files are complete, as a job has found or made them.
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
