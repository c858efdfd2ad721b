//! Finds the segment files of an open log that were removed, truncated or replaced with an older copy.
//!
//! A file that is still open has its records, and is written again from its descriptor. The records of any
//! other file become a hole.
//!
//! Invariant: a file is replaced only by a longer one, and only by a rename.

use std::io::{self, ErrorKind};
use std::path::Path;

use protocol::Uuid;

use super::perform::{is_full, missing_as_none, scan_corruption};
use super::walk::{Step, Walk};
use super::{dir, hole_marks};
use crate::file::{Disk, File, OpenMode, read_full, with_suffix};
use crate::log::Hole;
use crate::names;
use crate::segment::SegmentId;
use crate::work::{CorruptionScan, ExpectedSegment, FileCheck, OpenSegment};

/// The suffix of a segment file that is being written again. Both Kafka and this broker delete it at startup.
const PARTIAL: &str = ".partial.deleted";
const COPY_BYTES: u64 = 1 << 20;
/// A batch's length field follows its base offset.
const LENGTH_AT: u64 = 8;

#[derive(Debug, Default)]
pub struct Findings {
    /// The partition directory was gone, and was created again.
    pub is_dir_new: bool,
    /// All segments or `partition.metadata` were gone, so the aim was not to remove old records.
    pub is_wiped: bool,
    pub segments: Vec<(SegmentId, Finding)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finding {
    /// This replica has lost these records.
    Lost(Hole),
    /// The same, for a file that is absent or empty.
    Removed(Hole),
    /// The file was written again from its descriptor.
    Restored,
    /// Only the descriptor has the records. They can be restored once the segment is finished, and the disk
    /// has space for it.
    Unlinked,
}

/// The cheap check of an open file. Errors are left to the reads and appends.
#[must_use]
pub fn is_suspect(disk: &dyn Disk, segment: &OpenSegment) -> bool {
    // An append to a truncated file extends it again, with zeros in place of the earlier batches.
    let is_zeroed = |(file, at): (&dyn File, u32)| {
        let mut length = [0; 4];
        read_full(file, &mut length, u64::from(at) + LENGTH_AT).is_ok() && length == [0; 4]
    };
    is_shorter(disk, segment.file.path(), segment.size).unwrap_or(false)
        || segment.file.get_if_open().zip(segment.batch_at).is_some_and(is_zeroed)
}

/// Compares the directory with the log's segments. The batch headers of `suspect` are read even if its size
/// is right.
pub fn check(
    disk: &dyn Disk,
    check: &FileCheck,
    topic_id: Uuid,
    is_replicated: bool,
    suspect: Option<SegmentId>,
) -> io::Result<Findings> {
    let listed = missing_as_none(disk.list(&check.dir))?;
    let is_dir_new = listed.is_none();
    let listed = listed.map_or_else(|| create_again(disk, &check.dir).map(|()| Vec::new()), Ok)?;
    let len_of = |name: &str| {
        listed.binary_search_by(|entry| entry.name.as_str().cmp(name)).ok().map(|at| listed[at].len)
    };
    let is_wiped = len_of(names::PARTITION_METADATA).is_none()
        || !listed.iter().any(|entry| entry.len > 0 && entry.name.ends_with(names::LOG));
    let mut findings = Findings { is_dir_new, is_wiped, segments: Vec::new() };
    if len_of(names::PARTITION_METADATA).is_none() {
        dir::write_partition_metadata(disk, &check.dir, topic_id)?;
    }
    for segment in check.segments.iter().filter(|segment| !segment.file.is_gone()) {
        let (len, size) =
            (len_of(&names::segment_file(segment.id.base, names::LOG)), u64::from(segment.size));
        if size == 0 {
            if len.is_none() && !segment.is_finished {
                disk.open(segment.file.path(), OpenMode::Create)?;
            }
            continue;
        }
        let is_short = len < Some(size);
        let finding = match segment.file.get_if_open() {
            Some(open) if is_short && is_unlinked(disk, segment, open)? => {
                Some(restore(disk, segment, open)?)
            }
            _ if len <= Some(0) => {
                // Appends, syncs and the roll need a file. So does a wiped log, or the next startup would
                // take its oldest segments for removed, and not fetch them from another replica.
                let needs_file = (len.is_none() && !segment.is_finished)
                    || (is_wiped && is_replicated && segment.is_finished && findings.segments.is_empty());
                Some(Finding::Removed(give_up(disk, &check.dir, segment, needs_file)?))
            }
            _ if is_short || suspect == Some(segment.id) => {
                first_hole(disk, &check.dir, segment)?.map(Finding::Lost)
            }
            _ => None,
        };
        findings.segments.extend(finding.map(|finding| (segment.id, finding)));
    }
    Ok(findings)
}

fn create_again(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let log_dir = dir.parent().ok_or(ErrorKind::InvalidInput)?;
    // Without this file the log dir may be an empty mount point.
    disk.open(&log_dir.join(names::META_PROPERTIES), OpenMode::Read)?;
    match disk.create_dir(dir) {
        // A symbolic link has lost its target.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => disk.list(dir).map(drop),
        created => created.and_then(|()| disk.sync_dir(log_dir)),
    }
}

/// Whether the descriptor has the whole segment, and its path does not. The descriptor is measured first,
/// since an append may extend a truncated file at any time.
fn is_unlinked(disk: &dyn Disk, segment: &ExpectedSegment, open: &dyn File) -> io::Result<bool> {
    Ok(open.len()? >= u64::from(segment.size) && is_shorter(disk, segment.file.path(), segment.size)?)
}

/// Whether the file is missing, or has fewer than `size` bytes.
fn is_shorter(disk: &dyn Disk, path: &Path, size: u32) -> io::Result<bool> {
    Ok(missing_as_none(disk.open(path, OpenMode::Read).and_then(|file| file.len()))? < Some(u64::from(size)))
}

fn restore(disk: &dyn Disk, segment: &ExpectedSegment, open: &dyn File) -> io::Result<Finding> {
    let size = u64::from(segment.size);
    let dir = segment.file.path().parent().ok_or(ErrorKind::InvalidInput)?;
    // The copy must not fill the disk for the other logs.
    if !segment.is_finished || disk.space(dir).is_ok_and(|space| space.free_bytes < 2 * size) {
        return Ok(Finding::Unlinked);
    }
    let copied = replace(disk, segment, |copy| {
        let mut buffer = vec![0; size.min(COPY_BYTES) as usize];
        (0..size).step_by(COPY_BYTES as usize).try_for_each(|at| {
            let read = read_full(open, &mut buffer[..(size - at).min(COPY_BYTES) as usize], at)?;
            copy.write_at(&buffer[..read], at)
        })
    });
    match copied {
        Err(error) if is_full(&error) => Ok(Finding::Unlinked),
        copied => copied.map(|()| Finding::Restored),
    }
}

/// Records the loss of a whole segment. If it `needs_file`, it gets a sparse one.
fn give_up(disk: &dyn Disk, dir: &Path, segment: &ExpectedSegment, needs_file: bool) -> io::Result<Hole> {
    let base = segment.id.base;
    let gap = Hole { from: base, end: segment.end, segment: base, position: 0, position_end: 0 };
    hole_marks::add(disk, dir, &gap)?;
    if needs_file {
        replace(disk, segment, |file| file.set_len(segment.size.into()))?;
    }
    Ok(Hole { position_end: segment.size, ..gap })
}

fn replace(
    disk: &dyn Disk,
    segment: &ExpectedSegment,
    fill: impl FnOnce(&dyn File) -> io::Result<()>,
) -> io::Result<()> {
    let (path, partial) = (segment.file.path(), with_suffix(segment.file.path(), PARTIAL));
    let file = disk.open(&partial, OpenMode::Truncate)?;
    if let Err(error) = fill(&*file).and_then(|()| file.sync_all()) {
        let _ = disk.remove_file(&partial);
        return Err(error);
    }
    // Meanwhile retention may have deleted the segment, or an operator may have put the file back.
    if segment.file.is_gone() || !is_shorter(disk, path, segment.size)? {
        return disk.remove_file(&partial);
    }
    disk.rename(&partial, path)?;
    path.parent().map_or(Ok(()), |dir| disk.sync_dir(dir))
}

/// Finds and marks the place where the chain of batch headers breaks.
fn first_hole(disk: &dyn Disk, dir: &Path, segment: &ExpectedSegment) -> io::Result<Option<Hole>> {
    let Some(file) = missing_as_none(segment.file.get(disk))? else { return Ok(None) };
    let mut walk = Walk::new(file, 0, file.len()?.min(segment.size.into()));
    let (mut from, mut size) = (segment.id.base, 0);
    while let Step::Batch { header, .. } = walk.next_header_after(size)? {
        (from, size) = (from.max(header.last.plus(1)), header.size);
    }
    let (position, upto) = (walk.position() as u32, segment.size);
    if position == upto {
        return Ok(None);
    }
    let (file, end) = (segment.file.clone(), segment.end);
    let hole =
        scan_corruption(disk, &CorruptionScan { segment: segment.id, file, position, from, upto, end })?;
    hole.iter().try_for_each(|hole| hole_marks::add(disk, dir, hole))?;
    Ok(hole)
}
