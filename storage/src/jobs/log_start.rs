//! Recovers log start offsets when `log-start-offset-checkpoint` is lost.
//!
//! `leader-epoch-checkpoint` is truncated whenever the log start offset advances, so its first entry has the
//! same offset. But that entry is also too high if the file was once lost, or if older records have no
//! epochs, and those records must stay readable. So the entry is trusted only if an earlier record has the
//! same epoch, which proves that it was truncated.
//!
//! That leaves a log start on the boundary of two epochs, as after deleting all records and a restart. For
//! this case a copy of the checkpoint is kept under the name of its temporary file. Kafka replaces that file
//! whenever it writes the checkpoint, so the copy is never older than the original.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{Map, Offset};

use super::dir::{LogDir, read_if_there};
use super::perform::is_full;
use crate::batch::{HEADER_BYTES, Header};
use crate::checkpoint::{self, PartitionOffset};
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode, read_full, with_suffix};
use crate::names::{self, DirKind};

/// Writes the copy of the checkpoint that was just written in the log dir `dir`. It is not synced, and is
/// left out on a full disk.
pub fn write_copy(disk: &dyn Disk, dir: &Path, text: &[u8]) -> io::Result<()> {
    let written = disk.open(&copy_path(dir), OpenMode::Truncate).and_then(|file| file.write_at(text, 0));
    written.or_else(|error| if is_full(&error) { Ok(()) } else { Err(error) })
}

/// Fills in `found.log_starts` where the checkpoint of the log dir `dir` is corrupt, empty or missing.
/// Changes no file.
pub fn recover(disk: &dyn Disk, dir: &Path, found: &mut LogDir) -> io::Result<()> {
    if found.log_starts.is_some() && !found.lacks_log_starts {
        return Ok(());
    }
    let copy = read_if_there(disk, &copy_path(dir))?.unwrap_or_default();
    let copy = checkpoint::decode_offsets(&copy).unwrap_or_default();
    let copy: Map<_, _> = copy.iter().map(|row| ((&*row.topic, row.partition), row.offset)).collect();
    let mut rows = Vec::new();
    for log in &found.partitions {
        let topic = &*log.name.topic;
        let partition = log.name.partition;
        if log.name.kind != DirKind::Current || topic == names::METADATA_TOPIC {
            continue;
        }
        let mut start = by_epochs(disk, &log.path)?;
        // The copy of the checkpoint has no checksum either, so its log start offset is used only if no
        // leader epoch starts below that offset.
        if let Some(&copied) = copy.get(&(topic, partition))
            && read_epochs(disk, &log.path)?
                .is_some_and(|epochs| epochs.entries().first().is_none_or(|first| first.start >= copied))
        {
            start = start.max(Some(copied));
        }
        rows.extend(start.map(|offset| PartitionOffset { topic: topic.to_owned(), partition, offset }));
    }
    found.log_starts = Some(rows);
    Ok(())
}

/// The start offset of the log in `dir`, if it is known to be above the base of its first segment. Reads the
/// headers of one segment at most.
pub fn by_epochs(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Offset>> {
    let epochs = read_epochs(disk, dir)?.unwrap_or_default();
    let Some(first) = epochs.entries().first() else { return Ok(None) };
    let bases = disk.list(dir)?.into_iter().filter_map(|entry| names::offset_of(&entry.name, names::LOG));
    let Some(base) = bases.filter(|base| *base < first.start).max() else { return Ok(None) };
    let file = disk.open(&names::segment_path(dir, base, names::LOG), OpenMode::Read)?;
    let mut bytes = [0; HEADER_BYTES];
    let mut position = 0;
    loop {
        let read = read_full(&*file, &mut bytes, position)?;
        match Header::parse(&bytes[..read]) {
            Ok(header) if header.base >= first.start => return Ok(None),
            Ok(header) if header.magic == 2 && header.epoch == first.epoch => return Ok(Some(first.start)),
            Ok(header) => position += u64::from(header.size),
            Err(_) => return Ok(None),
        }
    }
}

fn read_epochs(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Epochs>> {
    match disk.read_all(&dir.join(names::LEADER_EPOCHS), 64 << 20) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => Ok(None),
        text => Ok(Epochs::decode(&text?).ok()),
    }
}

pub(super) fn copy_path(dir: &Path) -> PathBuf {
    with_suffix(&dir.join(names::LOG_STARTS), ".tmp")
}
