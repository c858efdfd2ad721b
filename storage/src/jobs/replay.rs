//! Rebuilds producer state at the log end from the newest valid snapshot, the batches after it, and the
//! earlier batches that may still be retried (`refill`).
//!
//! Also finds the aborted transactions of segments whose indexes are rebuilt. As in Kafka, each is replayed
//! from the newest snapshot before it, which knows the markers in earlier holes.
//!
//! A corrupt batch becomes a hole if it is flagged as transactional, or if a transaction is open. Its repair
//! corrects the producer state.
//!
//! Deletes snapshots that are beyond the log end, below the log start, corrupt, or not at a segment's base
//! offset (except the newest, which a clean shutdown leaves at the log end). If all records were deleted, the
//! snapshot at the log start is the only source of producer state.
//!
//! No producer expires here. Expiration uses record timestamps, which may be years old in a batch that was
//! just sent, and a retry across this restart must be deduplicated. The log expires producers later.

use std::cell::Cell;
use std::io;
use std::ops::Range;

use protocol::Offset;

use super::check::read_txnindex;
use super::hole_marks;
use super::open::{Effort, Files, OpenRules, Segments};
use super::perform::{ignore_missing, write_snapshot_unless_full};
use super::recover::{Crc, ReplayBatch, walk_headers};
use super::refill::{Edge, refill};
use crate::file::Disk;
use crate::names;
use crate::producers::Producers;
use crate::snapshot;
use crate::work::Piece;

/// Producers at the log end.
pub(super) struct Replayed {
    pub producers: Producers,
    /// Offset of the newest snapshot on disk; the log start if none is left.
    pub snapshot_at: Offset,
    /// Whether snapshots were removed.
    pub removed: bool,
    /// Where the replay of batches began, if there was one.
    pub from: Option<Offset>,
    /// See `Loaded::unsure_from`.
    pub unsure_from: Option<Offset>,
}

/// Loads and replays producer state. `None` if a quick open finds no valid snapshot at the log end.
pub(super) fn bring_producers_to_end(
    disk: &dyn Disk,
    files: &mut Files,
    segments: &mut Segments,
    options: &OpenRules,
    effort: Effort,
    Range { start: log_start, end }: Range<Offset>,
) -> io::Result<Option<Replayed>> {
    let before = files.snapshots.len();
    remove_strays(disk, files, log_start, end)?;
    let rebuilt = segments.loaded.iter().filter(|opened| opened.rebuilt).map(|opened| opened.segment.base);
    let rebuilt = Vec::from_iter(rebuilt.filter(|&base| base < end));
    if !rebuilt.is_empty() && effort == Effort::Quick {
        return Ok(None);
    }
    // The newest snapshot also knows producers whose batches are all below the log start.
    let (mut producers, start) = load_newest(disk, files, options, log_start, end)?;
    // After a kill the newest snapshot is usually at the first rebuilt segment, so one replay is enough.
    let mut next = Offset::NONE;
    for &base in &rebuilt {
        if (next..start).contains(&base) {
            let (mut producers, from) = load_newest(disk, files, options, log_start, base)?;
            // Loading deletes a corrupt snapshot, so that one replay passes all of them.
            loop {
                next = files.snapshots.range(base.plus(1)..).next().copied().unwrap_or(start);
                let is_needed = rebuilt.iter().any(|base| (next..start).contains(base));
                if !is_needed || load_newest(disk, files, options, log_start, next)?.1 == next {
                    break;
                }
            }
            replay(disk, files, options, segments, &mut producers, from, base..next)?;
        }
    }
    let from = (start < end).then_some(start);
    let edge = match from {
        Some(_) if effort == Effort::Quick => return Ok(None),
        Some(start) => replay(disk, files, options, segments, &mut producers, start, start..end)?,
        None => None,
    };
    // If nothing was replayed, the whole log precedes the snapshot.
    let edge = edge.unwrap_or((segments.loaded.len().saturating_sub(1), u64::MAX));
    refill(disk, &files.dir, segments, &mut producers, edge, options.now)?;
    producers.set_end(end);
    let mut unsure_from = None;
    if let Some(hole) = segments.holes.iter().find(|hole| hole.end > log_start) {
        let (before, at) = load_newest(disk, files, options, log_start, hole.from)?;
        let mut entries = before.iter().chain(producers.iter());
        let has_transactions = entries.any(|(_, it)| it.coordinator_epoch >= 0 || it.txn_first.is_some());
        unsure_from = has_transactions.then(|| before.ongoing().next().map_or(at, |txn| txn.first));
    }
    let snapshot_at = files.snapshots.last().copied().unwrap_or(log_start);
    let removed = files.snapshots.len() != before;
    Ok(Some(Replayed { producers, snapshot_at, removed, from, unsure_from }))
}

/// Loads the newest valid snapshot at or below `upto`, and returns it with its offset. Without one, returns
/// empty state at the log start offset.
fn load_newest(
    disk: &dyn Disk,
    files: &mut Files,
    options: &OpenRules,
    log_start: Offset,
    upto: Offset,
) -> io::Result<(Producers, Offset)> {
    let producers_max = options.config.producers_max;
    while let Some(at) = files.snapshots.range(..=upto).next_back().copied() {
        let producers = match files.snapshot(disk, at) {
            Ok(bytes) => snapshot::load(bytes, at, producers_max),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
            Err(error) => return Err(error),
        };
        if let Some(producers) = producers {
            return Ok((producers, at));
        }
        ignore_missing(disk.remove_file(&names::segment_path(&files.dir, at, names::SNAPSHOT)))?;
        files.snapshots.remove(&at);
    }
    Ok((Producers::new(log_start, producers_max), log_start))
}

/// Applies the batches from `start` on, through the last segment that begins in `bases`. Those of these
/// segments that were rebuilt get their aborted transactions. Returns the position of the first batch.
fn replay(
    disk: &dyn Disk,
    files: &Files,
    options: &OpenRules,
    Segments { loaded, holes }: &mut Segments,
    producers: &mut Producers,
    start: Offset,
    bases: Range<Offset>,
) -> io::Result<Option<Edge>> {
    let mut edge = None;
    for (number, opened) in loaded.iter_mut().enumerate() {
        let base = opened.segment.base;
        let size = opened.segment.tip.size;
        let own_holes = || holes.iter().filter(|hole| hole.segment == base && hole.end > start);
        if base >= bases.end || (opened.end <= start && own_holes().next().is_none()) {
            continue;
        }
        // Once local retention has deleted the earlier segments, only this snapshot tells another recovery
        // which transactions the segment's markers end. A kill may have come before it was written.
        if base > start
            && !files.snapshots.contains(&base)
            && !holes.iter().any(|hole| hole.from < base && hole.end > start)
            && producers.iter().any(|(_, entry)| entry.txn_first.is_some())
        {
            let path = names::segment_path(&files.dir, base, names::SNAPSHOT);
            write_snapshot_unless_full(disk, &Piece { path, at: 0, bytes: snapshot::encode(producers) })?;
        }
        // Only the old `.txnindex` still records the abort markers in holes.
        let old = match holes.is_empty() {
            true if opened.rebuilt => Vec::new(),
            _ => read_txnindex(disk, files, base, Offset(i64::MAX))?.unwrap_or_default(),
        };
        // Any marker of a segment that was not recovered may turn out to be corrupt.
        let is_lost = |marker| !opened.rebuilt || own_holes().any(|hole| hole.contains(marker));
        let mut lost = old.iter().filter(|txn| is_lost(txn.last)).peekable();
        let mut aborted = Vec::new();
        let is_open = Cell::new(producers.ongoing().next().is_some());
        let mut apply = |batch: &ReplayBatch| {
            while let Some(txn) = lost.next_if(|txn| txn.last < batch.base) {
                producers.apply_lost_abort(txn);
                aborted.push(*txn);
            }
            if batch.last >= start {
                edge.get_or_insert((number, u64::from(batch.position)));
                aborted.extend(producers.apply(&batch.info, batch.base, Some((base, batch.position)), false));
                is_open.set(producers.ongoing().next().is_some());
            }
        };
        let corrupt = if let Some(replay_batches) = &opened.replay_batches {
            replay_batches.iter().for_each(apply);
            Vec::new()
        } else {
            let crc = if opened.is_checked { Crc::Never } else { Crc::OfTransactions(&is_open) };
            walk_headers(disk, &files.dir, base..opened.end, size, holes, crc, |at, header, bytes| {
                ReplayBatch::of(at, header, bytes).iter().for_each(&mut apply);
            })?
        };
        for txn in lost {
            producers.apply_lost_abort(txn);
            aborted.push(*txn);
        }
        for hole in corrupt {
            hole_marks::maybe_add(disk, files, options, &hole)?;
            holes.insert(holes.partition_point(|it| it.from < hole.from), hole);
        }
        for txn in &mut aborted {
            // If a commit marker was lost in a hole, the producer's next abort would also cover the committed
            // records. So take the transaction's first offset from the old `.txnindex`.
            if let Ok(at) = old.binary_search_by_key(&txn.last, |old| old.last)
                && holes.iter().any(|hole| txn.first < hole.from && hole.from < old[at].first)
            {
                txn.first = old[at].first;
            }
        }
        if opened.rebuilt && bases.contains(&base) {
            opened.segment.aborted = aborted;
        }
    }
    Ok(edge)
}

fn remove_strays(disk: &dyn Disk, files: &mut Files, log_start: Offset, end: Offset) -> io::Result<()> {
    let newest = files.snapshots.range(..=end).next_back().copied();
    let stray: Vec<Offset> = files
        .snapshots
        .iter()
        .copied()
        .filter(|at| {
            let of_segment = files.bases.binary_search(at).is_ok() || Some(*at) == newest;
            *at > end || *at < log_start || !of_segment
        })
        .collect();
    for at in stray {
        ignore_missing(disk.remove_file(&names::segment_path(&files.dir, at, names::SNAPSHOT)))?;
        files.snapshots.remove(&at);
    }
    Ok(())
}
