//! Opens one log, also after Kafka wrote it, after a kill, or with corruption.
//!
//! After a clean shutdown each segment gets a cheap check (`check`). A segment that fails it is read in full
//! and its indexes are rebuilt (`recover`), as is every segment from the recovery point on after an unclean
//! shutdown. Producer state is then replayed from the newest valid snapshot.
//!
//! All changes are synced, so the recovery point is the log end offset afterwards. An open that is repeated
//! after a crash has the same result.
//!
//! With ten thousand logs the cheap check dominates startup, so it takes one listing and reads each non-empty
//! file once.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{Map, Offset, ProducerId, Timestamp};

use super::perform::{ignore_missing, write_snapshot_unless_full};
use super::recover::{Crc, walk_headers};
use super::replay::Replayed;
use super::{check, gaps, hole_marks, recover, replay, truncate};
use crate::config::LogConfig;
use crate::epochs::Epochs;
use crate::file::{DirEntry, Disk, OpenMode, read_full};
use crate::log::{Hole, Loaded, LoadedSegment};
use crate::names;
use crate::work::Piece;

const SNAPSHOT_DELETED: &str = ".checkpoint.deleted";

/// Settings and checkpointed state for opening a log.
#[derive(Clone, Debug)]
pub struct OpenRules {
    pub config: LogConfig,
    /// The wall-clock time.
    pub now: Timestamp,
    /// Whether the log dir was shut down cleanly, so that segments that pass the cheap check need no
    /// recovery.
    pub clean: bool,
    /// From `recovery-point-offset-checkpoint`; 0 if there is none.
    pub recovery_point: Offset,
    /// From `log-start-offset-checkpoint`.
    pub log_start: Option<Offset>,
    /// Whether valid batches after corruption above the recovery point may have been acknowledged. If so they
    /// are kept, and the corruption becomes a hole. Otherwise it is a torn tail of unacknowledged writes.
    pub holes_above_recovery_point: bool,
    /// Whether the log has other replicas, which may supply the records that it has lost.
    pub is_replicated: bool,
    /// After an unclean stop: the offset from which the log may have reached the disk in any order. It is
    /// truncated at the first new hole from there on.
    pub torn_from: Option<Offset>,
}

/// The findings and repairs of an open, for logging.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OpenReport {
    /// The segments that were recovered.
    pub recovered: Vec<Offset>,
    /// Segments recovered despite a clean shutdown, because they failed a check.
    pub distrusted: Vec<Offset>,
    /// The offset at which the tail was truncated, and the bytes removed.
    pub cut: Option<(Offset, u64)>,
    /// The log end offset before the truncation, if the torn tail had valid batches.
    pub torn_end: Option<Offset>,
    /// Segments deleted after a torn tail.
    pub dropped: Vec<Offset>,
    /// The log end offset is below the recovery point, so durable records were lost.
    pub lost_below_recovery_point: bool,
    /// The log start offset was above the log end, so the log was reset to start there.
    pub restarted: bool,
    /// The offset range that the checkpointed log start offset removed although `leader-epoch-checkpoint`
    /// still covered it. Either the broker crashed between writing the two files, or one of them is corrupt.
    pub unconfirmed_start: Option<(Offset, Offset)>,
    /// The offset range of the oldest `.log` files, which were removed. The log starts after it.
    pub removed_start: Option<(Offset, Offset)>,
    /// The checkpointed log start offset, if it was impossible and therefore ignored.
    pub ignored_start: Option<Offset>,
    /// `leader-epoch-checkpoint` was missing or unreadable and was rebuilt from the batches.
    pub epochs_rebuilt: bool,
    /// The offset from which producer state was replayed, because no newer snapshot was valid.
    pub producers_from: Option<Offset>,
    /// The first offsets of the gaps that 0.2.0 had marked as holes, and that nothing else shows to be holes.
    pub unmarked_gaps: Vec<Offset>,
}

impl OpenReport {
    /// Whether the findings are normal after a kill: recovered segments and a torn last write.
    #[must_use]
    pub fn is_harmless(&self) -> bool {
        let is_intact = self.distrusted.is_empty() && self.dropped.is_empty() && !self.epochs_rebuilt;
        let has_lost_records = self.lost_below_recovery_point || self.restarted || self.torn_end.is_some();
        is_intact && !has_lost_records && self.ignored_start.is_none() && self.removed_start.is_none()
    }
}

impl fmt::Display for OpenReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut findings = Vec::new();
        let list =
            |bases: &[Offset]| bases.iter().map(|base| base.0.to_string()).collect::<Vec<_>>().join(" ");
        if !self.recovered.is_empty() {
            findings.push(format!("recovered segments: {}", list(&self.recovered)));
        }
        if !self.distrusted.is_empty() {
            findings.push(format!("rebuilt corrupt indexes of segments: {}", list(&self.distrusted)));
        }
        if let Some((from, bytes)) = self.cut {
            findings.push(format!("{bytes} bytes of a torn or corrupt tail truncated at offset {}", from.0));
        }
        if let Some(end) = self.torn_end {
            findings.push(format!("the unsynced records were torn, and are lost up to offset {}", end.0 - 1));
        }
        if !self.dropped.is_empty() {
            findings.push(format!("deleted segments after a corrupt one: {}", list(&self.dropped)));
        }
        if self.lost_below_recovery_point {
            findings.push("RECORDS BELOW THE RECOVERY POINT WERE LOST".to_owned());
        }
        if self.restarted {
            findings.push("restarted at the log start offset, which was beyond the log end".to_owned());
        }
        if let Some((from, end)) = self.unconfirmed_start {
            findings.push(format!("log start raised from {} to {} by its checkpoint alone", from.0, end.0));
        }
        if let Some((from, end)) = self.removed_start {
            findings.push(format!("log start raised from {from} to {end}: the oldest segments are gone"));
        }
        if let Some(start) = self.ignored_start {
            findings
                .push(format!("corrupt log start offset {} replaced by that of the leader epochs", start.0));
        }
        if self.epochs_rebuilt {
            findings.push("rebuilt leader epochs from the batches".to_owned());
        }
        if let Some(from) = self.producers_from {
            findings.push(format!("rebuilt producer state from offset {}", from.0));
        }
        if !self.unmarked_gaps.is_empty() {
            findings.push(format!("removed the hole marks of offset gaps at: {}", list(&self.unmarked_gaps)));
        }
        f.write_str(&findings.join("; "))
    }
}

/// A partition's files by type.
pub(super) struct Files {
    pub dir: PathBuf,
    pub entries: Vec<DirEntry>,
    /// The base offsets of the `.log` files, ascending.
    pub bases: Vec<Offset>,
    /// Offsets of `.snapshot` files, ascending.
    pub snapshots: BTreeSet<Offset>,
    /// Caches the last snapshot read, which is needed several times.
    snapshot: Option<(Offset, Vec<u8>)>,
}

/// Snapshots larger than this are rejected: five million producers.
pub(super) const SNAPSHOT_BYTES_MAX: u64 = 256 << 20;

impl Files {
    pub fn list(disk: &dyn Disk, dir: &Path) -> io::Result<Self> {
        Ok(Self::of(dir, disk.list(dir)?))
    }

    fn of(dir: &Path, mut entries: Vec<DirEntry>) -> Self {
        entries.retain(|entry| !entry.is_dir);
        let offsets =
            |suffix: &str| entries.iter().filter_map(|e| names::offset_of(&e.name, suffix)).collect();
        let mut bases: Vec<Offset> = offsets(names::LOG);
        bases.sort_unstable();
        bases.dedup();
        let snapshots: Vec<Offset> = offsets(names::SNAPSHOT);
        let snapshots = snapshots.into_iter().collect();
        Self { dir: dir.to_owned(), bases, snapshots, entries, snapshot: None }
    }

    /// Whether this is the metadata log, the only one that can have no offset gap.
    pub fn is_metadata_log(&self) -> bool {
        let name = self.dir.file_name().and_then(|name| name.to_str());
        name.and_then(|name| name.strip_prefix(names::METADATA_TOPIC)) == Some("-0")
    }

    /// The directory entry of a segment's file.
    pub fn entry(&self, base: Offset, suffix: &str) -> Option<&DirEntry> {
        self.named(&names::segment_file(base, suffix))
    }

    fn named(&self, name: &str) -> Option<&DirEntry> {
        let at = self.entries.binary_search_by(|entry| entry.name.as_str().cmp(name)).ok()?;
        Some(&self.entries[at])
    }

    /// Reads a small file, using the length from the listing.
    pub fn read(&self, disk: &dyn Disk, name: &str, len_max: u64) -> io::Result<Vec<u8>> {
        let entry = self.named(name).ok_or(ErrorKind::NotFound)?;
        if entry.len > len_max {
            return Err(ErrorKind::InvalidData.into());
        }
        let mut bytes = vec![0; entry.len as usize];
        if !bytes.is_empty() {
            let file = disk.open(&self.dir.join(name), OpenMode::Read)?;
            let read = read_full(&*file, &mut bytes, 0)?;
            bytes.truncate(read);
        }
        Ok(bytes)
    }

    /// The producer snapshot at an offset.
    pub fn snapshot(&mut self, disk: &dyn Disk, at: Offset) -> io::Result<&[u8]> {
        if self.snapshot.as_ref().is_none_or(|(read, _)| *read != at) {
            let bytes = self.read(disk, &names::segment_file(at, names::SNAPSHOT), SNAPSHOT_BYTES_MAX)?;
            self.snapshot = Some((at, bytes));
        }
        Ok(self.snapshot.as_ref().map_or(&[], |(_, bytes)| bytes))
    }
}

/// Opens the log in `dir`.
pub fn open_log(disk: &dyn Disk, dir: &Path, options: &OpenRules) -> io::Result<(Loaded, OpenReport)> {
    open_log_with_progress(disk, dir, options, &mut |_| {})
}

/// Like [`open_log`]. Before a segment is recovered, `on_progress` gets the number of segments left,
/// including that one.
pub fn open_log_with_progress(
    disk: &dyn Disk,
    dir: &Path,
    options: &OpenRules,
    on_progress: &mut dyn FnMut(usize),
) -> io::Result<(Loaded, OpenReport)> {
    let opened = open(disk, dir, options, Effort::Full, on_progress)?;
    Ok(opened.expect("only a quick open defers a log"))
}

/// Opens a log without recovery, so that other logs do not wait for it. `None` if it needs recovery.
pub fn try_open_log_quickly(
    disk: &dyn Disk,
    dir: &Path,
    options: &OpenRules,
) -> io::Result<Option<(Loaded, OpenReport)>> {
    open(disk, dir, options, Effort::Quick, &mut |_| {})
}

/// How much work an open may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effort {
    /// No segment is recovered, and no producer state is replayed.
    Quick,
    Full,
}

/// The offsets of a log whose segments are loaded: `log_start <= local_start <= end`.
#[derive(Clone, Copy)]
struct Bounds {
    log_start: Offset,
    /// Above `log_start` only in a tiered log.
    local_start: Offset,
    end: Offset,
}

/// Leader epochs, and whether `leader-epoch-checkpoint` is up to date.
struct SettledEpochs {
    epochs: Epochs,
    is_written: bool,
}

/// A log that is being opened. [`open`] has the order of the steps.
struct Opening<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    options: &'a OpenRules,
    effort: Effort,
    files: Files,
    report: OpenReport,
    /// Whether the open has found an interrupted compaction or deletion.
    was_interrupted: bool,
    /// A clean directory is only read, because ten thousand of them must not cost a sync each.
    needs_dir_sync: bool,
}

/// `None` if the log needs more than `effort`.
fn open(
    disk: &dyn Disk,
    dir: &Path,
    options: &OpenRules,
    effort: Effort,
    on_progress: &mut dyn FnMut(usize),
) -> io::Result<Option<(Loaded, OpenReport)>> {
    let mut log = Opening::begin(disk, dir, options, effort)?;
    let mut epochs = read_epochs(disk, &log.files)?;
    let start = checked_start(options, &log.files, epochs.as_ref(), &mut log.report);
    log.account_for_removed_start(start, epochs.as_ref())?;
    let mut orphans = orphans(&log.files);
    log.remove_segments_below(start)?;
    if log.files.bases.is_empty() {
        remove_files(disk, dir, &std::mem::take(&mut orphans))?;
        log.create_segment(start.max(Offset::ZERO))?;
    }

    let segments =
        load_segments(disk, &mut log.files, options, effort, epochs.as_mut(), &mut log.report, on_progress)?;
    let Some(mut segments) = segments else { return Ok(None) };
    let torn =
        segments.holes.iter().find(|hole| hole.end > start && gaps::is_torn(&log.files, options, hole));
    if let Some(torn) = torn {
        return truncate_torn_tail(disk, dir, options, &segments, torn.from, log.report).map(Some);
    }
    hole_marks::retain(disk, &log.files, options, &segments.holes)?;
    // Orphaned indexes are evidence of a hole, so they stay until it is marked.
    remove_files(disk, dir, &orphans)?;
    log.needs_dir_sync |= !orphans.is_empty();

    let bounds = log.settle_bounds(start, &mut segments)?;
    let Some(epochs) = log.settle_epochs(epochs, &segments, bounds)? else { return Ok(None) };
    let Some(mut replayed) = log.replay_producers(&mut segments, bounds)? else { return Ok(None) };
    // This must follow the scans above, which start at a segment's first byte and also skip holes below the
    // log start offset.
    segments.holes.retain(|hole| hole.end > bounds.log_start);
    log.persist(&mut segments, &mut replayed, bounds.end)?;
    Ok(Some(log.finish(segments, epochs, replayed, bounds)))
}

impl<'a> Opening<'a> {
    /// Lists the directory, and completes or rolls back what was interrupted there.
    fn begin(disk: &'a dyn Disk, dir: &'a Path, options: &'a OpenRules, effort: Effort) -> io::Result<Self> {
        let listed = disk.list(dir)?;
        check::writable(disk, dir, &listed)?;
        let was_interrupted = finish_interrupted(disk, dir, &listed, options.clean)?;
        Ok(Self {
            disk,
            dir,
            options,
            effort,
            files: if was_interrupted { Files::list(disk, dir)? } else { Files::of(dir, listed) },
            report: OpenReport::default(),
            was_interrupted,
            needs_dir_sync: was_interrupted || !options.clean,
        })
    }

    /// Makes a hole of the oldest segments if they are gone, or reports that the log now starts after them.
    fn account_for_removed_start(&mut self, start: Offset, epochs: Option<&Epochs>) -> io::Result<()> {
        let Self { disk, dir, options, .. } = *self;
        while gaps::is_start_emptied(&self.files, options) {
            disk.remove_file(&names::segment_path(dir, self.files.bases.remove(0), names::LOG))?;
        }
        let removed = gaps::removed_start(&self.files, options, epochs, start);
        // A crash during retention looks the same, but a log that is only compacted has no retention.
        let is_only_compacted = options.config.has_live_start && !options.config.delete;
        // What a running broker has lost is a hole like any other.
        let is_marked = removed.clone().is_some_and(|removed| gaps::is_marked(&self.files, removed));
        match removed.filter(|_| options.clean || !self.was_interrupted || is_only_compacted || is_marked) {
            Some(removed) if is_marked || gaps::keeps_start(options, removed.end) => {
                // The mark makes the gap after the empty segment a hole.
                disk.open(&names::segment_path(dir, removed.start, names::LOST), OpenMode::Create)?;
                disk.sync_dir(dir)?;
                self.create_segment(removed.start)?;
            }
            removed => self.report.removed_start = removed.map(|it| (it.start, it.end)),
        }
        Ok(())
    }

    /// Segments below the log start offset were being deleted. A power loss may have brought them back,
    /// possibly torn.
    fn remove_segments_below(&mut self, start: Offset) -> io::Result<()> {
        let below = self.files.bases.partition_point(|&base| base <= start).saturating_sub(1);
        self.needs_dir_sync |= below > 0;
        self.files.bases.drain(..below).try_for_each(|base| remove_segment(self.disk, self.dir, base))
    }

    /// Creates an empty segment durably, and lists the directory again.
    fn create_segment(&mut self, base: Offset) -> io::Result<()> {
        self.disk.open(&names::segment_path(self.dir, base, names::LOG), OpenMode::Create)?;
        self.disk.sync_dir(self.dir)?;
        self.files = Files::list(self.disk, self.dir)?;
        Ok(())
    }

    /// Restarts the log if it ends below `start`, the checkpointed log start offset.
    fn settle_bounds(&mut self, start: Offset, segments: &mut Segments) -> io::Result<Bounds> {
        let first = segments.loaded.first().map_or(Offset::ZERO, |opened| opened.segment.base);
        let local_start = start.max(first);
        let mut end = segments.loaded.last().map_or(Offset::ZERO, |opened| opened.end);
        if local_start > end {
            *segments = self.restart_at(local_start)?;
            end = local_start;
        }
        // A tiered log starts before its first local segment, and its epochs do too (KAFKA-15351).
        let log_start = match self.options.config.tiering {
            Some(_) => start.max(Offset::ZERO).min(local_start),
            None => local_start,
        };
        Ok(Bounds { log_start, local_start, end })
    }

    /// Deletes all records. The log's tail was lost, and those that remain are below the log start offset.
    fn restart_at(&mut self, start: Offset) -> io::Result<Segments> {
        let Self { disk, dir, options, .. } = *self;
        for &base in &self.files.bases {
            remove_segment(disk, dir, base)?;
        }
        for &at in &self.files.snapshots {
            ignore_missing(disk.remove_file(&names::segment_path(dir, at, names::SNAPSHOT)))?;
        }
        self.create_segment(start)?;
        self.report.restarted = true;
        let fresh = Loaded::empty(dir.to_owned(), start, &options.config, options.now).segments;
        let loaded = fresh.into_iter().map(|segment| Opened::unchecked(segment.base, segment)).collect();
        Ok(Segments { loaded, holes: Vec::new() })
    }

    /// Fits the stored epochs to the log, or rebuilds them. `None` if that is more than the effort allows.
    fn settle_epochs(
        &mut self,
        stored: Option<Epochs>,
        segments: &Segments,
        Bounds { log_start, local_start, end }: Bounds,
    ) -> io::Result<Option<SettledEpochs>> {
        let mut is_written = stored.is_some();
        let mut epochs = match stored {
            Some(mut epochs) => {
                if !self.options.clean && !self.files.is_metadata_log() {
                    restore_first_epochs(self.disk, segments, self.dir, local_start, &mut epochs)?;
                }
                epochs
            }
            None if self.effort == Effort::Quick && end > local_start => return Ok(None),
            None => {
                self.report.epochs_rebuilt = end > local_start;
                walk_epochs(self.disk, segments, self.dir, end)?
            }
        };
        // Every open drops an empty epoch at the log end, as Kafka does. Removing it from the file too would
        // cost two syncs for each empty log.
        let is_beyond = epochs.latest().is_some_and(|latest| latest.start > end);
        is_written &= epochs.changes() == 0 && !is_beyond;
        epochs.truncate_from_end(end);
        let changes = epochs.changes();
        epochs.truncate_from_start(log_start);
        is_written &= epochs.changes() == changes;
        Ok(Some(SettledEpochs { epochs, is_written }))
    }

    /// Also restores the aborted transactions. `None` if that is more than the effort allows.
    fn replay_producers(&mut self, segments: &mut Segments, bounds: Bounds) -> io::Result<Option<Replayed>> {
        let Self { disk, options, effort, .. } = *self;
        let files = &mut self.files;
        let suspects = match options.clean {
            true => distrust_missing_txnindexes(disk, files, segments, bounds.end, options.config.has_gaps)?,
            false => Vec::new(),
        };
        let range = bounds.local_start..bounds.end;
        let replayed = replay::bring_producers_to_end(disk, files, segments, options, effort, range)?;
        let Some(replayed) = replayed else { return Ok(None) };
        self.report.producers_from = replayed.from;
        self.needs_dir_sync |= replayed.removed;
        // A marker whose transaction is not in this log has no index entry in Kafka either.
        let with_aborts = segments.loaded.iter().filter(|opened| !opened.segment.aborted.is_empty());
        let confirmed = with_aborts.map(|opened| opened.segment.base).filter(|base| suspects.contains(base));
        self.report.distrusted.extend(confirmed);
        Ok(Some(replayed))
    }

    /// Writes the rebuilt transaction indexes and a producer snapshot, and syncs the directory, where needed.
    fn persist(&self, segments: &mut Segments, replayed: &mut Replayed, end: Offset) -> io::Result<()> {
        for opened in segments.loaded.iter_mut().filter(|opened| opened.rebuilt) {
            recover::write_txnindex(self.disk, self.dir, &mut opened.segment)?;
        }
        // The snapshot also shows the next open that the segment before an offset gap is synced.
        let has_newer_gap = segments.loaded.array_windows().any(|[before, after]| {
            before.end < after.segment.base && after.segment.base > replayed.snapshot_at
        });
        // A repair compares its replay with a snapshot, and cannot roll an empty segment to get one.
        let may_need_repair = !segments.holes.is_empty() && self.files.bases.last() == Some(&end);
        if (!self.options.clean || has_newer_gap || may_need_repair) && end > replayed.snapshot_at {
            let bytes = crate::snapshot::encode(&replayed.producers);
            let path = names::segment_path(self.dir, end, names::SNAPSHOT);
            if write_snapshot_unless_full(self.disk, &Piece { path, at: 0, bytes })? {
                replayed.snapshot_at = end;
            }
        }
        if self.needs_dir_sync || !self.report.recovered.is_empty() || self.report.restarted {
            self.disk.sync_dir(self.dir)?;
        }
        Ok(())
    }

    fn finish(
        self,
        segments: Segments,
        epochs: SettledEpochs,
        replayed: Replayed,
        Bounds { log_start, end, .. }: Bounds,
    ) -> (Loaded, OpenReport) {
        let Self { dir, options, files, mut report, .. } = self;
        report.lost_below_recovery_point = end < options.recovery_point && !report.restarted;
        let has_indexes =
            |base| [names::INDEX, names::TIMEINDEX].iter().all(|suffix| files.entry(base, suffix).is_some());
        let active_complete =
            segments.loaded.last().is_some_and(|active| active.rebuilt || has_indexes(active.segment.base));
        let loaded = Loaded {
            dir: dir.to_owned(),
            segments: segments.loaded.into_iter().map(|opened| opened.segment).collect(),
            producers: replayed.producers,
            snapshot_at: replayed.snapshot_at,
            epochs: epochs.epochs,
            epochs_written: epochs.is_written,
            log_start,
            end,
            recovery_point: end,
            holes: segments.holes,
            unsure_from: replayed.unsure_from,
            active_complete,
            names_new: false,
        };
        (loaded, report)
    }
}

/// Truncates a log that is being opened at `to`, and opens the rest. `first` is the report so far.
fn truncate_torn_tail(
    disk: &dyn Disk,
    dir: &Path,
    options: &OpenRules,
    torn: &Segments,
    to: Offset,
    first: OpenReport,
) -> io::Result<(Loaded, OpenReport)> {
    truncate::truncate_files(disk, dir, to)?;
    let (left, mut report) = open_log(disk, dir, options)?;
    let size = |segment: &LoadedSegment| u64::from(segment.tip.size);
    let before = torn.loaded.iter().map(|it| size(&it.segment)).sum::<u64>() + first.cut.map_or(0, |it| it.1);
    report.cut = Some((left.end, before.saturating_sub(left.segments.iter().map(size).sum())));
    report.dropped = torn.loaded.iter().map(|it| it.segment.base).filter(|base| *base > to).collect();
    report.dropped.extend(first.dropped);
    report.torn_end = torn.loaded.last().map(|it| it.end);
    Ok((left, report))
}

/// Validates the checkpointed log start offset, which has no checksum, against the leader epochs, which are
/// truncated whenever it advances.
fn checked_start(
    options: &OpenRules,
    files: &Files,
    epochs: Option<&Epochs>,
    report: &mut OpenReport,
) -> Offset {
    let is_tiered = options.config.tiering.is_some();
    let first = epochs.and_then(|epochs| epochs.entries().first()).zip(files.bases.first());
    let Some(start) = options.log_start else {
        // The topic may have become tiered since the last checkpoint. Its first leader epoch then gives the
        // log start offset.
        return first.filter(|_| is_tiered).map_or(Offset::ZERO, |(epoch, base)| epoch.start.min(*base));
    };
    let lower = first.map(|(epoch, base)| if is_tiered { epoch.start } else { epoch.start.max(*base) });
    let Some(lower) = lower.filter(|lower| *lower < start) else { return start };
    // After a clean shutdown the recovery point is the log end offset. So both it and the leader epochs
    // contradict the checkpointed log start offset, which is ignored.
    if options.clean && lower < options.recovery_point && options.recovery_point < start {
        report.ignored_start = Some(start);
        return lower;
    }
    report.unconfirmed_start = Some((lower, start));
    start
}

/// A segment and its end while the log is being opened.
pub(super) struct Opened {
    pub segment: LoadedSegment,
    /// The offset after its last batch; its base if it has none.
    pub end: Offset,
    /// The indexes were rebuilt, and `aborted` has yet to be computed.
    pub rebuilt: bool,
    /// Whether this startup has checked its CRCs.
    pub is_checked: bool,
    /// All batches of the segment, if its recovery has cached them.
    pub replay_batches: Option<Vec<recover::ReplayBatch>>,
}

/// A log's segments and the holes in and between them.
#[derive(Default)]
pub(super) struct Segments {
    pub loaded: Vec<Opened>,
    pub holes: Vec<Hole>,
}

fn load_segments(
    disk: &dyn Disk,
    files: &mut Files,
    options: &OpenRules,
    effort: Effort,
    mut epochs: Option<&mut Epochs>,
    report: &mut OpenReport,
    on_progress: &mut dyn FnMut(usize),
) -> io::Result<Option<Segments>> {
    let mut segments = Segments::default();
    let bases = files.bases.clone();
    // The segment that holds the recovery point, and all after it.
    let unsafe_from = bases.partition_point(|&base| base <= options.recovery_point).saturating_sub(1);
    let marks = hole_marks::read(files, names::HOLE);
    let mut torn = false;
    for (at, &base) in bases.iter().enumerate() {
        if torn {
            remove_segment(disk, &files.dir, base)?;
            report.dropped.push(base);
            continue;
        }
        let next_base = bases.get(at + 1).copied();
        let is_marked = marks.range(base..next_base.unwrap_or(Offset(i64::MAX))).next().is_some();
        let recover_it = is_marked || (!options.clean && at >= unsafe_from);
        let checked = if recover_it {
            None
        } else {
            let checked = check::segment(disk, files, base, next_base, &options.config)?;
            if checked.is_none() {
                report.distrusted.push(base);
            }
            checked
        };
        let opened = match checked {
            Some(opened) => opened,
            None if effort == Effort::Quick => return Ok(None),
            None => {
                on_progress(bases.len() - at);
                let task = recover::Task {
                    base,
                    next_base,
                    later: &bases[at + 1..],
                    options,
                    // Corruption below the recovery point, or after a clean shutdown, is not a torn write.
                    holes_allowed: options.clean || options.holes_above_recovery_point,
                };
                let recovered = recover::segment(disk, files, &task, epochs.as_deref_mut())?;
                report.recovered.push(base);
                if recovered.truncated_bytes > 0 {
                    report.cut = Some((recovered.opened.end, recovered.truncated_bytes));
                }
                torn = recovered.torn;
                segments.holes.extend(recovered.holes);
                recovered.opened
            }
        };
        let end = opened.end;
        let size = opened.segment.tip.size;
        segments.loaded.push(opened);
        if let Some(next) = next_base
            && !torn
            && end < next
            && !segments.holes.iter().any(|hole| hole.segment == base && hole.end >= next)
        {
            let gap = Hole { from: end, end: next, segment: base, position: size, position_end: size };
            if !gaps::is_lost(files, options, &gap) {
                report.unmarked_gaps.extend(marks.get(&end));
            } else if !options.holes_above_recovery_point && gaps::is_unsynced(files, options, &gap) {
                let later_files = bases[at + 1..].iter().filter_map(|&base| files.entry(base, names::LOG));
                report.cut = Some((end, later_files.map(|entry| entry.len).sum()));
                torn = true;
            } else {
                segments.holes.push(gap);
            }
        }
    }
    // Drop empty trailing segments that follow an offset gap. Their creation reached the disk but their
    // records did not, so no data follows the gap.
    while let [.., before, last] = &segments.loaded[..]
        && !options.clean
        && last.segment.tip.size == 0
        && last.segment.base > before.end
        && before.end >= options.recovery_point
    {
        let base = last.segment.base;
        remove_segment(disk, &files.dir, base)?;
        report.dropped.push(base);
        let from = before.end;
        segments.holes.retain(|hole| hole.from != from);
        segments.loaded.pop();
    }
    for gap in segments.holes.iter().filter(|hole| !hole.has_bytes()) {
        hole_marks::maybe_add(disk, files, options, gap)?;
    }
    files.bases = segments.loaded.iter().map(|opened| opened.segment.base).collect();
    Ok(Some(segments))
}

/// A missing `.txnindex` looks like a segment without aborted transactions. If producers have written
/// transactions, and the log is small enough to be read at every startup, this scans such segments for abort
/// markers. Returns those whose index is to be rebuilt.
fn distrust_missing_txnindexes(
    disk: &dyn Disk,
    files: &mut Files,
    segments: &mut Segments,
    end: Offset,
    has_gaps: bool,
) -> io::Result<Vec<Offset>> {
    const READ_BYTES_MAX: u64 = 16 << 20;
    let mut suspects = Vec::new();
    let newest = files.snapshots.range(..=end).next_back();
    let Some(&newest) = newest else { return Ok(suspects) };
    let snapshot = files.snapshot(disk, newest);
    let Some(producers) = snapshot.ok().and_then(crate::snapshot::decode) else {
        return Ok(suspects);
    };
    if producers.iter().all(|(_, entry)| entry.coordinator_epoch < 0) {
        return Ok(suspects);
    }
    let files = &*files;
    let missing = |opened: &Opened| {
        !opened.rebuilt
            && opened.segment.tip.size > 0
            && files.entry(opened.segment.base, names::TXNINDEX).is_none()
    };
    let Some(first) = segments.loaded.iter().position(missing) else { return Ok(suspects) };
    let read: u64 = segments.loaded[first..].iter().map(|opened| u64::from(opened.segment.tip.size)).sum();
    if read > READ_BYTES_MAX {
        return Ok(suspects);
    }
    let Segments { loaded, holes } = segments;
    // In a compacted log, a marker may outlive all records of its transaction.
    let mut begun: Map<ProducerId, ()> = Map::default();
    for opened in loaded.iter_mut().filter(|opened| missing(opened)) {
        // A marker aborts no records if it is a duplicate, or if its transaction wrote nothing to this
        // partition. The snapshot at the segment's base offset has the open transactions.
        let base = opened.segment.base;
        let before = files.read(disk, &names::segment_file(base, names::SNAPSHOT), SNAPSHOT_BYTES_MAX);
        let before = before.ok().and_then(|bytes| crate::snapshot::decode(&bytes)).filter(|_| !has_gaps);
        if let Some(before) = &before {
            begun = before
                .iter()
                .filter(|(_, entry)| entry.txn_first.is_some())
                .map(|(id, _)| (*id, ()))
                .collect();
        }
        let may_have_begun = !has_gaps && before.is_none() && base > Offset::ZERO;
        let mut aborts = false;
        let size = opened.segment.tip.size;
        walk_headers(disk, &files.dir, base..opened.end, size, holes, Crc::Never, |_, header, bytes| {
            if header.transactional() && !header.control() {
                begun.insert(header.producer_id, ());
            } else if let Some(marker) = header.info(bytes).marker {
                let has_begun = begun.remove(&header.producer_id).is_some();
                aborts |= !marker.commit && (has_begun || may_have_begun);
            }
        })?;
        if aborts {
            opened.rebuilt = true;
            suspects.push(opened.segment.base);
        }
    }
    Ok(suspects)
}

/// Completes or rolls back an interrupted compaction or deletion, by the rules of Kafka's loader. Returns
/// whether there was anything to do.
fn finish_interrupted(disk: &dyn Disk, dir: &Path, entries: &[DirEntry], is_clean: bool) -> io::Result<bool> {
    let mut changed = false;
    let ending = |suffix: &'static str| entries.iter().filter(move |e| !e.is_dir && e.name.ends_with(suffix));
    let is_kept = |entry: &DirEntry| {
        [SNAPSHOT_DELETED, names::HOLE, names::LOST].iter().any(|it| entry.name.ends_with(it))
    };
    let mut leftovers = ending(names::DELETED).filter(|entry| !is_kept(entry)).peekable();
    let is_swapping = ending(names::SWAP).next().is_some();
    if is_swapping || (!is_clean && leftovers.peek().is_some()) {
        // The indexes of a segment whose `.log` was being renamed are no evidence of a hole. An index beside
        // a `.deleted` one of its name is from a finished swap.
        let files = Files::of(dir, entries.to_vec());
        let has = |name: &str, suffix| files.named(&format!("{name}{suffix}")).is_some();
        let is_renamed = |name: &String| {
            let log = names::leading_offset(name).map(|base| names::segment_file(base, names::LOG));
            let is_deleted = |log| has(log, names::DELETED) && (is_swapping || !has(name, names::DELETED));
            log.as_deref().is_some_and(|log| is_deleted(log) || has(log, names::SWAP))
        };
        let orphans = Vec::from_iter(orphans(&files).into_iter().filter(is_renamed));
        if !orphans.is_empty() {
            remove_files(disk, dir, &orphans)?;
            disk.sync_dir(dir)?;
        }
    }
    for entry in leftovers {
        ignore_missing(disk.remove_file(&dir.join(&entry.name)))?;
        changed = true;
    }
    // `.swap` files at or after the first `.cleaned` file belong to an incomplete segment split.
    let cleaned_min = ending(names::CLEANED).filter_map(|e| names::leading_offset(&e.name)).min();
    let mut swaps: Vec<&str> = Vec::new();
    for entry in ending(names::SWAP) {
        let undone = names::leading_offset(&entry.name).zip(cleaned_min).is_some_and(|(at, min)| at >= min);
        changed = true;
        if undone {
            ignore_missing(disk.remove_file(&dir.join(&entry.name)))?;
            // The file must not outlive the `.cleaned` file that undoes it.
            disk.sync_dir(dir)?;
        } else {
            swaps.push(&entry.name);
        }
    }
    for entry in ending(names::CLEANED) {
        changed = true;
        ignore_missing(disk.remove_file(&dir.join(&entry.name)))?;
    }
    if swaps.is_empty() {
        return Ok(changed);
    }
    // Deletes the segments in the offset range that the `.swap` segments cover.
    let mut from = Offset(i64::MAX);
    let mut end = Offset(i64::MIN);
    for name in &swaps {
        let Some(base) = name.strip_suffix(names::SWAP).and_then(|name| names::offset_of(name, names::LOG))
        else {
            continue;
        };
        from = from.min(base);
        end = end.max(recover::end_of_batches(disk, &dir.join(name), base)?);
    }
    for entry in entries.iter().filter(|it| !it.is_dir && !it.name.ends_with(names::SWAP) && !is_kept(it)) {
        // The snapshot at a new segment's base stays: the records before it may be remote.
        let is_at_base = names::offset_of(&entry.name, names::SNAPSHOT)
            .is_some_and(|at| swaps.contains(&(names::segment_file(at, names::LOG) + names::SWAP).as_str()));
        if !is_at_base && names::leading_offset(&entry.name).is_some_and(|at| at >= from && at < end) {
            ignore_missing(disk.remove_file(&dir.join(&entry.name)))?;
        }
    }
    for name in swaps {
        let to = name.trim_suffix(names::SWAP);
        // In order, since the next attempt deletes the segments between those that are left.
        disk.sync_dir(dir)?;
        disk.rename(&dir.join(name), &dir.join(to))?;
    }
    disk.sync_dir(dir)?;
    Ok(true)
}

/// The index files that have no `.log` file.
fn orphans(files: &Files) -> Vec<String> {
    let is_orphan = |name: &&String| {
        let mut bases = [names::INDEX, names::TIMEINDEX, names::TXNINDEX].into_iter();
        bases
            .find_map(|it| names::offset_of(name, it))
            .is_some_and(|it| files.bases.binary_search(&it).is_err())
    };
    files.entries.iter().map(|entry| &entry.name).filter(is_orphan).cloned().collect()
}

fn remove_files(disk: &dyn Disk, dir: &Path, names: &[String]) -> io::Result<()> {
    names.iter().try_for_each(|name| ignore_missing(disk.remove_file(&dir.join(name))))
}

pub(super) fn remove_segment(disk: &dyn Disk, dir: &Path, base: Offset) -> io::Result<()> {
    for suffix in [names::LOG, names::INDEX, names::TIMEINDEX, names::TXNINDEX] {
        ignore_missing(disk.remove_file(&names::segment_path(dir, base, suffix)))?;
    }
    Ok(())
}

fn read_epochs(disk: &dyn Disk, files: &Files) -> io::Result<Option<Epochs>> {
    match files.read(disk, names::LEADER_EPOCHS, 64 << 20) {
        Ok(text) => Ok(Epochs::decode(&text).ok()),
        Err(error) if error.kind() == ErrorKind::NotFound || error.kind() == ErrorKind::InvalidData => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Restores the oldest epochs, since `leader-epoch-checkpoint` may have been truncated to a log start offset
/// that was never checkpointed. A leader would otherwise attribute the records in between to any older epoch,
/// and let a follower keep divergent ones.
fn restore_first_epochs(
    disk: &dyn Disk,
    segments: &Segments,
    dir: &Path,
    log_start: Offset,
    epochs: &mut Epochs,
) -> io::Result<()> {
    let Some(first) = epochs.entries().first().filter(|first| first.start > log_start) else { return Ok(()) };
    let mut restored = walk_epochs(disk, segments, dir, first.start)?;
    restored.truncate_from_end(first.start);
    for entry in epochs.entries() {
        restored.assign(entry.epoch, entry.start);
    }
    *epochs = restored;
    Ok(())
}

/// Rebuilds the leader epochs from the batches of the segments that start before `end`.
fn walk_epochs(disk: &dyn Disk, segments: &Segments, dir: &Path, end: Offset) -> io::Result<Epochs> {
    let mut epochs = Epochs::default();
    for Opened { segment, end, .. } in segments.loaded.iter().take_while(|it| it.segment.base < end) {
        let offsets = segment.base..*end;
        let size = segment.tip.size;
        walk_headers(disk, dir, offsets, size, &segments.holes, Crc::Never, |_, header, _| {
            if header.magic == 2 && epochs.latest().is_none_or(|latest| latest.epoch < header.epoch) {
                epochs.assign(header.epoch, header.base);
            }
        })?;
    }
    Ok(epochs)
}
