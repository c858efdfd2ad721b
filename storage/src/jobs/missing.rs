//! Finds the segment files of an open log that were removed, truncated or replaced with an older copy.
//!
//! A file that is still open has its records, and is written again from its descriptor. The records of any
//! other file become a hole.
//!
//! Invariant: a file is replaced only by a longer one that has its records, and only by a rename.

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
    pub segments: Vec<(SegmentId, Finding)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finding {
    /// The file has its size, but not these records.
    Lost(Hole),
    /// The file has `len` of its `size` bytes, or is absent.
    Shortened { size: u32, len: u32, hole: Hole },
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
    suspect: Option<SegmentId>,
) -> io::Result<Findings> {
    let listed = missing_as_none(disk.list(&check.dir))?;
    let is_dir_new = listed.is_none();
    let listed = listed.map_or_else(|| create_again(disk, &check.dir).map(|()| Vec::new()), Ok)?;
    let len_of = |name: &str| {
        listed.binary_search_by(|entry| entry.name.as_str().cmp(name)).ok().map(|at| listed[at].len)
    };
    let mut findings = Findings { is_dir_new, segments: Vec::new() };
    if len_of(names::PARTITION_METADATA).is_none() {
        dir::write_partition_metadata(disk, &check.dir, topic_id)?;
    }
    for segment in check.segments.iter().filter(|segment| !segment.file.is_gone()) {
        let len = len_of(&names::segment_file(segment.id.base, names::LOG));
        let size = u64::from(segment.size);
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
            _ if is_short => {
                let len = len.unwrap_or(0) as u32;
                let hole = first_hole(disk, &check.dir, segment, len)?;
                hole.map(|hole| Finding::Shortened { size: segment.size, len, hole })
            }
            _ if suspect == Some(segment.id) => {
                first_hole(disk, &check.dir, segment, segment.size)?.map(Finding::Lost)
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
    let path = segment.file.path();
    let partial = with_suffix(segment.file.path(), PARTIAL);
    let copied = disk.open(&partial, OpenMode::Truncate).and_then(|copy| {
        let mut buffer = vec![0; size.min(COPY_BYTES) as usize];
        for at in (0..size).step_by(COPY_BYTES as usize) {
            let read = read_full(open, &mut buffer[..(size - at).min(COPY_BYTES) as usize], at)?;
            copy.write_at(&buffer[..read], at)?;
        }
        copy.sync_all()
    });
    if let Err(error) = copied {
        let _ = disk.remove_file(&partial);
        return if is_full(&error) { Ok(Finding::Unlinked) } else { Err(error) };
    }
    // Meanwhile retention may have deleted the segment, or an operator may have put the file back.
    if segment.file.is_gone() || !is_shorter(disk, path, segment.size)? {
        return disk.remove_file(&partial).map(|()| Finding::Restored);
    }
    match disk.rename(&partial, path).and_then(|()| disk.sync_dir(dir)) {
        Err(error) if is_full(&error) => Ok(Finding::Unlinked),
        renamed => renamed.map(|()| Finding::Restored),
    }
}

/// Finds and marks the place where the chain of batch headers breaks, in a file of `len` bytes.
fn first_hole(disk: &dyn Disk, dir: &Path, segment: &ExpectedSegment, len: u32) -> io::Result<Option<Hole>> {
    let mut from = segment.id.base;
    let mut position = 0;
    if len > 0 {
        let Some(file) = missing_as_none(segment.file.get(disk))? else { return Ok(None) };
        let mut walk = Walk::new(file, 0, len.into());
        let mut size = 0;
        while let Step::Batch { header, .. } = walk.next_header_after(size)? {
            from = from.max(header.last.plus(1));
            size = header.size;
        }
        position = walk.position() as u32;
    }
    let file = segment.file.clone();
    let end = segment.end;
    let hole = if position < len {
        let start = (0, segment.id.base);
        let segment = segment.id;
        scan_corruption(disk, &CorruptionScan { segment, file, start, position, from, upto: len, end })?
    } else {
        let gap = Hole { from, end, segment: segment.id.base, position, position_end: position };
        (len < segment.size && from < end).then_some(gap)
    };
    hole.iter().try_for_each(|hole| hole_marks::add(disk, dir, hole))?;
    Ok(hole)
}
