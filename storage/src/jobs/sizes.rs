//! Measures logs from their files, without opening them: the bytes between two offsets, and the bytes that
//! await deletion.
//!
//! It reads indexes and a few batch headers of a segment. An index may be missing, stale or zero-padded.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::Path;

use protocol::{Offset, Timestamp};

use super::walk::{Step, Walk};
use crate::file::{Disk, OpenMode, read_full};
use crate::index::{Entry, OffsetEntry, TimeEntry};
use crate::names::{self, DirKind, DirName};

/// The segments of a partition directory that have batches.
pub struct Segments<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    /// Base offsets and sizes, sorted.
    files: Vec<(Offset, u64)>,
}

/// The deleted replicas and segments of a log dir whose files still exist.
pub fn deleted_bytes(disk: &dyn Disk, log_dir: &Path) -> io::Result<u64> {
    let mut bytes = 0_u64;
    for entry in disk.list(log_dir)?.into_iter().filter(|entry| entry.is_dir) {
        let Some(DirName { kind, .. }) = DirName::parse(&entry.name) else { continue };
        let files = match disk.list(&log_dir.join(&entry.name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            files => files?,
        };
        let is_deleted = |name: &str| {
            kind == DirKind::Delete || (kind != DirKind::Stray && name.ends_with(names::DELETED))
        };
        let sizes = files.iter().filter(|file| is_deleted(&file.name)).map(|file| file.len);
        bytes = sizes.fold(bytes, u64::saturating_add);
    }
    Ok(bytes)
}

impl<'a> Segments<'a> {
    pub fn list(disk: &'a dyn Disk, dir: &'a Path) -> io::Result<Self> {
        let all = disk.list(dir)?.into_iter().filter(|file| file.len > 0);
        let mut files: Vec<_> =
            all.filter_map(|file| Some((names::offset_of(&file.name, names::LOG)?, file.len))).collect();
        files.sort_unstable();
        Ok(Self { disk, dir, files })
    }

    #[must_use]
    pub fn first_offset(&self) -> Option<Offset> {
        self.files.first().map(|(base, _)| *base)
    }

    /// Of the batches that begin below `limit`.
    pub fn bytes_below(&self, limit: Offset) -> io::Result<u64> {
        let Some((&(base, len), earlier)) = self.below(limit).split_last() else { return Ok(0) };
        let (position, _) = self.scan(base, len, limit..limit)?;
        Ok(earlier.iter().map(|(_, len)| *len).fold(position, u64::saturating_add))
    }

    /// Of the batches that begin below `limit`. `None` if there are none, or a segment has no timestamps.
    pub fn max_timestamp_below(&self, limit: Offset) -> io::Result<Option<Timestamp>> {
        let mut max = None;
        for &(base, len) in self.below(limit) {
            let is_below = |entry: &TimeEntry| entry.timestamp.0 > 0 && entry.offset < limit;
            let indexed = self.last_entry(base, names::TIMEINDEX, is_below);
            let (position, scanned) = self.scan(base, len, indexed.map_or(base, |it| it.offset)..limit)?;
            let largest = indexed.map_or(scanned, |it| it.timestamp.max(scanned));
            if position > 0 && largest.0 < 0 {
                return Ok(None);
            }
            max = max.max((position > 0).then_some(largest));
        }
        Ok(max)
    }

    fn below(&self, limit: Offset) -> &[(Offset, u64)] {
        &self.files[..self.files.partition_point(|(base, _)| *base < limit)]
    }

    /// Reads the headers from before `offsets.start` on. Returns where the batches that begin below
    /// `offsets.end` end, and the largest timestamp of those that it has read.
    fn scan(&self, base: Offset, len: u64, offsets: Range<Offset>) -> io::Result<(u64, Timestamp)> {
        let file = self.disk.open(&names::segment_path(self.dir, base, names::LOG), OpenMode::Read)?;
        let mut walk = Walk::new(&*file, 0, len);
        let is_below = |entry: &OffsetEntry| entry.position > 0 && entry.offset < offsets.start;
        if let Some(entry) = self.last_entry(base, names::INDEX, is_below) {
            walk.seek(entry.position.into());
            let is_valid =
                matches!(walk.next_header()?, Step::Batch { header, .. } if header.base <= entry.offset);
            walk.seek(if is_valid { entry.position.into() } else { 0 });
        }
        let mut largest = Timestamp::NONE;
        let mut size = 0;
        loop {
            match walk.next_header_after(size)? {
                Step::Batch { position, header, .. } if header.base >= offsets.end => {
                    return Ok((position, largest));
                }
                Step::Batch { position, header, .. } => {
                    largest = largest.max(header.max_timestamp);
                    size = header.size;
                    // An append in flight, or preallocated space, may follow.
                    if header.last.0.saturating_add(1) >= offsets.end.0 {
                        return Ok((position + u64::from(size), largest));
                    }
                }
                Step::End => return Ok((len, largest)),
                Step::Bad => return Err(ErrorKind::InvalidData.into()),
            }
        }
    }

    /// A binary search for the last entry that `holds`, which is true of a prefix of the index.
    fn last_entry<E: Entry>(&self, base: Offset, suffix: &str, holds: impl Fn(&E) -> bool) -> Option<E> {
        const COUNT_MAX: u64 = 1 << 28;
        let file = self.disk.open(&names::segment_path(self.dir, base, suffix), OpenMode::Read).ok()?;
        let mut untried = 0..COUNT_MAX;
        let mut last = None;
        let mut bytes = vec![0; E::BYTES];
        while !untried.is_empty() {
            let middle = untried.start.midpoint(untried.end);
            let is_whole = read_full(&*file, &mut bytes, middle * E::BYTES as u64).ok()? == E::BYTES;
            match is_whole.then(|| E::decode(&bytes, base)).filter(&holds) {
                Some(entry) => (untried.start, last) = (middle + 1, Some(entry)),
                None => untried.end = middle,
            }
        }
        last
    }
}
