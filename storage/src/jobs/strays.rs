//! Lists, measures and deletes the `-stray` directories of a log dir. No stray is open as a log.
//!
//! Invariant: a stray is never partly deleted under its own name or with its topic id, because the broker may
//! restore such a directory.

use std::io::{self, ErrorKind};
use std::path::Path;

use protocol::{LeaderEpoch, Offset, Uuid};

use super::dir;
use super::perform::ignore_missing;
use super::walk::{Step, Walk};
use crate::file::{Disk, File, OpenMode};
use crate::index::{Entry, OffsetEntry};
use crate::names::{self, DirKind, DirName};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stray {
    pub name: String,
    /// `None` if `partition.metadata` is missing or unreadable.
    pub topic_id: Option<Uuid>,
    /// Of all its files.
    pub size_bytes: u64,
}

#[must_use]
pub fn is_stray(name: &str) -> bool {
    parse(name).is_some()
}

pub fn list(disk: &dyn Disk, log_dir: &Path) -> io::Result<Vec<Stray>> {
    let mut strays = Vec::new();
    for entry in disk.list(log_dir)?.into_iter().filter(|entry| entry.is_dir && is_stray(&entry.name)) {
        let path = log_dir.join(&entry.name);
        let files = match disk.list(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            files => files?,
        };
        let size_bytes = files.iter().map(|file| file.len).fold(0, u64::saturating_add);
        strays.push(Stray {
            name: entry.name,
            topic_id: dir::topic_of(disk, &path).ok().flatten(),
            size_bytes,
        });
    }
    Ok(strays)
}

/// The log end offset, and the leader epoch of the last batch. A log without batches ends at 0. Fails if the
/// last segment ends in corrupt bytes, since batches may follow them.
pub fn end(disk: &dyn Disk, stray: &Path) -> io::Result<(Offset, LeaderEpoch)> {
    let files = disk.list(stray)?;
    let segments = files.iter().filter(|file| file.len > 0);
    let last = segments.filter_map(|file| Some((names::offset_of(&file.name, names::LOG)?, file.len))).max();
    let Some((base, len)) = last else { return Ok((Offset::ZERO, LeaderEpoch::NONE)) };
    let file = disk.open(&names::segment_path(stray, base, names::LOG), OpenMode::Read)?;
    // The index may be missing or stale.
    if let Some(position) = last_indexed(disk, stray, base)
        && let Some(end) = walk(&*file, position, len)?
    {
        return Ok(end);
    }
    walk(&*file, 0, len)?.ok_or_else(|| ErrorKind::InvalidData.into())
}

/// Fails with `NotFound` if the log dir has no stray of that name. After a crash, the next start removes what
/// is left.
pub fn delete(disk: &dyn Disk, log_dir: &Path, name: &str) -> io::Result<()> {
    let DirName { topic, partition, .. } = parse(name).ok_or(ErrorKind::NotFound)?;
    let id = name.rsplit(['.', '-']).nth(1).and_then(|id| u128::from_str_radix(id, 16).ok()).unwrap_or(0);
    let deleted = DirName::marked(&topic, partition, id, DirKind::Delete);
    let path = dir::rename_partition(disk, &log_dir.join(name), &deleted)?;
    ignore_missing(disk.remove_file(&path.join(names::PARTITION_METADATA)))?;
    disk.sync_dir(&path)?;
    dir::remove_partition(disk, &path)?;
    disk.refill_reserve(&path);
    Ok(())
}

fn parse(name: &str) -> Option<DirName> {
    DirName::parse(name).filter(|parsed| parsed.kind == DirKind::Stray && !name.contains('/'))
}

/// The position of the last batch in a segment's offset index. Kafka pads an open index with zeros.
fn last_indexed(disk: &dyn Disk, stray: &Path, base: Offset) -> Option<u64> {
    const INDEX_BYTES_MAX: u64 = 64 << 20;
    let index = disk.read_all(&names::segment_path(stray, base, names::INDEX), INDEX_BYTES_MAX).ok()?;
    let entries =
        index.as_chunks::<{ OffsetEntry::BYTES }>().0.iter().map(|bytes| OffsetEntry::decode(bytes, base));
    entries.rev().find(|entry| entry.position > 0).map(|entry| entry.position.into())
}

/// `None` unless the file has nothing but batches from `position` on, and at least one.
fn walk(file: &dyn File, position: u64, len: u64) -> io::Result<Option<(Offset, LeaderEpoch)>> {
    let mut walk = Walk::new(file, position, len);
    let mut end = None;
    let mut size = 0;
    loop {
        match walk.next_header_after(size)? {
            Step::Batch { header, .. } => {
                end = end.max(Some((Offset(header.last.0.saturating_add(1)), header.epoch)));
                size = header.size;
            }
            Step::End => return Ok(end),
            Step::Bad => return Ok(None),
        }
    }
}
