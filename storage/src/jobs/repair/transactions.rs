//! Replays producer state across refilled batches. A log that was opened or replicated without them has
//! wrong transaction indexes and producer snapshots from there on, which would show aborted records to
//! `read_committed` consumers, or hold back the last stable offset for good.
//!
//! Invariants:
//! - A replay that has passed batches that it could not read overrides nothing that depends on them.
//! - A segment's `.txnindex` and the later snapshots follow from the snapshot at its base offset, also after
//!   a recovery. So the replay stops at the first snapshot that is right.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};

use protocol::Offset;

use crate::batch::Header;
use crate::file::{Disk, OpenMode, with_suffix};
use crate::jobs::open::SNAPSHOT_BYTES_MAX;
use crate::jobs::perform::{ignore_missing, rename_with_reserve};
use crate::jobs::recover::{Crc, walk_headers};
use crate::log::clean::Source;
use crate::log::repair::{LaterSegment, Refilled, RepairPlan};
use crate::producers::Producers;
use crate::txn_index::AbortedTxn;
use crate::{names, snapshot};

pub(super) struct Replay {
    producers: Producers,
    /// The aborts since the last `take_aborted`.
    aborted: Vec<AbortedTxn>,
    /// The offsets whose batches were not applied.
    unread: Vec<Range<Offset>>,
    /// The aborts in the last hole. They do not belong into a snapshot at its start.
    lost: Vec<AbortedTxn>,
}

impl Replay {
    /// The state before the new segments.
    pub fn begin(disk: &dyn Disk, plan: &RepairPlan) -> io::Result<Self> {
        let base = plan.segments.start;
        let at_base = load(disk, plan, base)?;
        let previous = plan.previous.as_ref().filter(|_| at_base.is_none());
        let producers = previous.map_or(Ok(at_base), |previous| load(disk, plan, previous.id.base))?;
        let from = previous.map_or(base, |previous| previous.id.base);
        let is_partial = producers.is_none() && from > plan.log_start;
        let producers = producers.unwrap_or_else(|| Producers::new(from, plan.config.producers_max));
        let unread = Vec::from_iter(is_partial.then_some(plan.log_start..from));
        let mut replay = Self { producers, aborted: Vec::new(), unread, lost: Vec::new() };
        if let Some(previous) = previous {
            replay.read(disk, &plan.dir, previous, base)?;
            replay.aborted.clear();
        }
        Ok(replay)
    }

    pub fn apply(&mut self, header: &Header, batch: &[u8]) {
        if header.magic == 2 {
            self.apply_lost(header.base);
            self.aborted.extend(self.producers.apply(&header.info(batch), header.base, None, false));
            self.producers.on_high_watermark(Offset(i64::MAX));
        }
    }

    /// Passes a hole. `known` has the aborted transactions whose markers may be in it.
    pub fn skip(&mut self, offsets: Range<Offset>, known: &[AbortedTxn]) {
        self.lost.extend(known.iter().filter(|txn| offsets.contains(&txn.last)));
        self.unread.push(offsets);
    }

    /// The index of a segment with these offsets that has just been replayed. `known` is its earlier index.
    pub fn take_aborted(
        &mut self,
        plan: &RepairPlan,
        offsets: Range<Offset>,
        known: &[AbortedTxn],
    ) -> Vec<AbortedTxn> {
        let mut aborted = std::mem::take(&mut self.aborted);
        // The earlier index knew both ends of such a transaction, so an unread marker has ended it.
        aborted.retain(|txn| {
            let is_refilled = plan.offsets.contains(&txn.first) || plan.offsets.contains(&txn.last);
            let is_known = known.binary_search_by_key(&txn.last, |it| it.last).is_ok();
            is_refilled || is_known || !self.has_unread(txn.first, txn.last)
        });
        for txn in known.iter().filter(|txn| offsets.contains(&txn.last)) {
            let found = aborted.binary_search_by_key(&txn.last, |it| it.last);
            let first = found.map_or(txn.first, |at| aborted[at].first.min(txn.first));
            let is_unsure = self.has_unread(first, txn.last);
            match found {
                Ok(at) if is_unsure => aborted[at] = *txn,
                Err(at) if is_unsure => aborted.insert(at, *txn),
                _ => {}
            }
        }
        aborted
    }

    /// Compares the state with the producer snapshot at `at`, which it has reached, and writes a corrected
    /// copy if that is wrong.
    pub fn compare(
        &mut self,
        disk: &dyn Disk,
        plan: &RepairPlan,
        at: Offset,
        out: &mut Refilled,
    ) -> io::Result<()> {
        self.apply_lost(at);
        let is_complete = self.unread.iter().all(|it| it.start >= at);
        let from = plan.offsets.start;
        let expiration = (plan.now, plan.config.producer_expiration_ms);
        let mut corrections = Vec::new();
        let stored = load(disk, plan, at)?;
        out.lacks_snapshot = stored.is_none();
        match stored {
            Some(mut stored) => {
                // Markers can be absent without a hole: after compaction, and below the log start.
                let trusted = if plan.config.has_gaps { from } else { from.min(plan.log_start) };
                corrections = stored.corrections(&self.producers, from, trusted, expiration);
                if !is_complete {
                    // The snapshot may know the markers that the replay could not read.
                    corrections.retain(|it| it.is_certain(&self.unread));
                }
                corrections.iter().for_each(|it| stored.correct(it, true));
                if !corrections.is_empty() {
                    save(disk, plan, at, &stored, out)?;
                }
                if !is_complete {
                    self.producers = stored;
                }
            }
            None if is_complete && !plan.config.has_gaps && at <= plan.segments.end => {
                // The repair of the next segment will start from it.
                save(disk, plan, at, &self.producers, out)?;
            }
            None => {}
        }
        out.corrections.push((at, corrections));
        Ok(())
    }

    /// Replays a segment after the new ones, and writes its `.txnindex` again if that is wrong.
    pub fn correct(
        &mut self,
        disk: &dyn Disk,
        plan: &RepairPlan,
        later: &LaterSegment,
        out: &mut Refilled,
    ) -> io::Result<()> {
        let base = later.source.id.base;
        self.read(disk, &plan.dir, &later.source, later.end)?;
        let aborted = self.take_aborted(plan, base..later.end, &later.aborted);
        if aborted != later.aborted {
            let path = names::segment_path(&plan.dir, base, names::TXNINDEX);
            match Vec::from_iter(aborted.iter().flat_map(AbortedTxn::encode)) {
                bytes if bytes.is_empty() => ignore_missing(disk.remove_file(&path))?,
                bytes => disk.write_atomic(&path, &bytes)?,
            }
            out.aborted.push((later.source.id, aborted));
        }
        self.compare(disk, plan, later.end, out)
    }

    fn has_unread(&self, first: Offset, last: Offset) -> bool {
        self.unread.iter().any(|it| first < it.end && it.start <= last)
    }

    fn apply_lost(&mut self, end: Offset) {
        self.lost.extract_if(.., |txn| txn.last < end).for_each(|txn| self.producers.apply_lost_abort(&txn));
    }

    /// Applies the batches of a segment that ends at `end`. It may have corruption that is no hole yet.
    fn read(&mut self, disk: &dyn Disk, dir: &Path, source: &Source, end: Offset) -> io::Result<()> {
        let Source { id, size, holes, .. } = source;
        self.unread.extend(holes.iter().filter(|it| it.from < end).map(|it| it.from..it.end.min(end)));
        let apply = |_, header: &Header, batch: &[u8]| self.apply(header, batch);
        let corrupt = walk_headers(disk, dir, id.base..end, *size, holes, Crc::Always, apply)?;
        self.unread.extend(corrupt.iter().map(|hole| hole.from..hole.end));
        Ok(())
    }
}

/// Makes the corrected snapshots `.swap` files, which a startup takes only with the new segments. A clean
/// shutdown may have left a snapshot inside a segment, which is removed.
pub(super) fn prepare_snapshots(disk: &dyn Disk, plan: &RepairPlan, refilled: &Refilled) -> io::Result<()> {
    if let Some((last, _)) = refilled.corrections.last().filter(|(_, corrections)| !corrections.is_empty()) {
        let entries = disk.list(&plan.dir)?;
        let offsets = |suffix| entries.iter().filter_map(move |it| names::offset_of(&it.name, suffix));
        let next = offsets(names::LOG).find(|base| base > last).unwrap_or(Offset(i64::MAX));
        for at in offsets(names::SNAPSHOT).filter(|at| last < at && *at < next) {
            ignore_missing(disk.remove_file(&names::segment_path(&plan.dir, at, names::SNAPSHOT)))?;
        }
    }
    // Only the names of the segments' `.cleaned` files keep a startup from taking the snapshots.
    disk.sync_dir(&plan.dir)?;
    rename_snapshots(disk, plan, refilled, names::CLEANED, names::SWAP)
}

/// Changes the suffix of the corrected snapshots. It can be retried.
pub(super) fn rename_snapshots(
    disk: &dyn Disk,
    plan: &RepairPlan,
    refilled: &Refilled,
    from: &str,
    to: &str,
) -> io::Result<()> {
    for &at in &refilled.snapshots {
        let from = snapshot_path(plan, at, from);
        let to = snapshot_path(plan, at, to);
        ignore_missing(rename_with_reserve(disk, &from, &to))?;
    }
    disk.sync_dir(&plan.dir)
}

/// Deletes the corrected snapshots of a cancelled repair.
pub(super) fn discard_snapshots(disk: &dyn Disk, plan: &RepairPlan, refilled: &Refilled) -> io::Result<()> {
    let mut paths = refilled.snapshots.iter().map(|at| snapshot_path(plan, *at, names::CLEANED));
    paths.try_for_each(|path| ignore_missing(disk.remove_file(&path)))
}

/// `None` if the snapshot is missing or corrupt.
fn load(disk: &dyn Disk, plan: &RepairPlan, at: Offset) -> io::Result<Option<Producers>> {
    match disk.read_all(&names::segment_path(&plan.dir, at, names::SNAPSHOT), SNAPSHOT_BYTES_MAX) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => Ok(None),
        bytes => Ok(snapshot::load(&bytes?, at, plan.config.producers_max)),
    }
}

/// Writes a `.snapshot.cleaned` file. It does not use the reserve, since the repair can still be cancelled.
fn save(
    disk: &dyn Disk,
    plan: &RepairPlan,
    at: Offset,
    producers: &Producers,
    out: &mut Refilled,
) -> io::Result<()> {
    out.snapshots.push(at);
    let file = disk.open(&snapshot_path(plan, at, names::CLEANED), OpenMode::Truncate)?;
    file.write_at(&snapshot::encode(producers), 0)?;
    file.sync_all()
}

fn snapshot_path(plan: &RepairPlan, at: Offset, suffix: &str) -> PathBuf {
    with_suffix(&names::segment_path(&plan.dir, at, names::SNAPSHOT), suffix)
}
