//! Decides whether an offset gap after a segment is a hole.
//!
//! Kafka's cleaner leaves such gaps. So does its follower of a log that was ever compacted, which names each
//! segment after its first batch, and nothing on that replica records the compaction. A gap alone is
//! therefore no hole, whatever the cleanup policy. It takes other evidence that records were there.

use std::io;
use std::ops::Range;

use protocol::{Offset, Timestamp};

use super::open::{Files, OpenRules};
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode, read_full};
use crate::index::{Entry, OffsetEntry, TimeEntry};
use crate::log::Hole;
use crate::names;

/// Whether the segment before `gap` may have lost its tail in a power failure, exactly at a batch boundary.
///
/// Kafka writes a producer snapshot at every roll, before the next append. Corelog writes it once the segment
/// is synced, and names the next segment after the log end offset. A crash during compaction can lose
/// snapshots, but never the newest.
pub(super) fn is_unsynced(files: &Files, rules: &OpenRules, gap: &Hole) -> bool {
    !rules.clean && gap.from >= rules.recovery_point && files.snapshots.last() < Some(&gap.end)
}

/// Whether records are missing in `gap`, apart from what the segment's own indexes show.
pub(super) fn is_lost(files: &Files, rules: &OpenRules, gap: &Hole) -> bool {
    let is_compacted = rules.config.has_gaps;
    // The indexes of a segment whose `.log` is gone. An interrupted compaction leaves such files too.
    let is_orphan = |name: &str| {
        names::offset_of(name, names::INDEX)
            .is_some_and(|base| base != gap.segment && (gap.from..gap.end).contains(&base))
    };
    files.is_metadata_log()
        || has_file_in(files, names::LOST, gap.from..gap.end)
        // Without a replica to fill it, a hole would stop compaction for good.
        || (is_unsynced(files, rules, gap) && (rules.is_replicated || !is_compacted))
        || (!is_compacted && files.entries.iter().any(|it| is_orphan(&it.name)))
}

/// The log start offset of a replicated log whose oldest `.log` files were removed. As the leader it would
/// otherwise make its followers delete those records too.
///
/// Retention truncates the leader epochs and leaves no index, and Kafka removes orphans and marks at startup.
pub(super) fn lost_start(
    files: &Files,
    rules: &OpenRules,
    epochs: Option<&Epochs>,
    start: Offset,
) -> Option<Offset> {
    let (from, first) = (epochs?.entries().first()?.start.max(start), *files.bases.first()?);
    let is_left = |suffix| has_file_in(files, suffix, Offset::ZERO..first);
    (rules.is_replicated
        && rules.config.tiering.is_none()
        && from < first
        && (is_left(names::INDEX) || is_left(names::LOST)))
    .then_some(from)
}

fn has_file_in(files: &Files, suffix: &str, offsets: Range<Offset>) -> bool {
    files.entries.iter().any(|it| names::offset_of(&it.name, suffix).is_some_and(|at| offsets.contains(&at)))
}

/// Whether the segment before `gap` is shorter than its indexes. `max_timestamp` is that of its batches. Both
/// fields of an entry must agree, so a flipped bit or padding is no evidence.
pub(super) fn is_indexed(
    disk: &dyn Disk,
    files: &Files,
    gap: &Hole,
    max_timestamp: Timestamp,
) -> io::Result<bool> {
    let offsets = gap.from..gap.end;
    let by_offset = last_entry::<OffsetEntry>(disk, files, gap.segment, names::INDEX)?;
    let by_time = last_entry::<TimeEntry>(disk, files, gap.segment, names::TIMEINDEX)?;
    Ok(by_offset.is_some_and(|it| offsets.contains(&it.offset) && it.position >= gap.position.max(1))
        || by_time.is_some_and(|it| offsets.contains(&it.offset) && it.timestamp.0 > max_timestamp.0.max(0)))
}

fn last_entry<E: Entry>(disk: &dyn Disk, files: &Files, base: Offset, suffix: &str) -> io::Result<Option<E>> {
    let size = E::BYTES as u64;
    let Some(entry) = files.entry(base, suffix).filter(|it| it.len > 0 && it.len % size == 0) else {
        return Ok(None);
    };
    let file = disk.open(&names::segment_path(&files.dir, base, suffix), OpenMode::Read)?;
    let mut raw = vec![0; E::BYTES];
    let read = read_full(&*file, &mut raw, entry.len - size)?;
    Ok((read == raw.len()).then(|| E::decode(&raw, base)))
}
