//! Operations on a log dir: listing, identity, checkpoints, and creating and deleting partition directories.
//!
//! The I/O layer locks `.lock` with fcntl before any of these functions is called, and keeps that descriptor
//! open. A clean shutdown removes the file last.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{Offset, PartitionIndex, Timestamp, Uuid};

use super::boot::BootNote;
use super::log_start;
use super::perform::{ignore_missing, missing_as_none, rename_with_reserve};
use crate::checkpoint::{self, PartitionOffset};
use crate::file::{Disk, OpenMode};
use crate::meta_properties::MetaProperties;
use crate::names::{self, DirName};

/// Small text files are never larger than this.
const TEXT_BYTES_MAX: u64 = 256 << 20;

/// A log dir that this process has locked and identified.
#[derive(Clone, Debug)]
pub struct LockedDir {
    pub path: PathBuf,
    /// The directory id in `meta.properties`; Kafka's `LOST` if its disk has failed.
    pub id: Uuid,
    /// Set if some log has not been recovered since the OS rebooted.
    pub restarted: Option<BootNote>,
}

/// A partition directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionDir {
    pub path: PathBuf,
    pub name: DirName,
    /// The topic id in `partition.metadata`; none if the file is missing or cannot be read.
    pub topic_id: Option<Uuid>,
}

/// The contents of a log dir.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogDir {
    /// `meta.properties`: `None` if missing, `Err` if unreadable. Both fail startup.
    pub meta: Option<Result<MetaProperties, String>>,
    /// Partition directories in the order of their names, the metadata partition included.
    pub partitions: Vec<PartitionDir>,
    /// Directories that do not follow Kafka's naming. They are ignored with a warning.
    pub odd: Vec<String>,
    /// The broker epoch in the clean shutdown marker (-1 if unreadable); `None` after an unclean shutdown.
    pub clean_shutdown: Option<i64>,
    /// Recovery points, `None` if the file is unreadable: everything is recovered then.
    pub recovery_points: Option<Vec<PartitionOffset>>,
    /// Whether `recovery-point-offset-checkpoint` is missing, empty or unreadable. Otherwise a log without an
    /// entry is newer than the file.
    pub lacks_recovery_points: bool,
    /// Log start offsets, `None` if unreadable: see [`log_start`](super::log_start).
    pub log_starts: Option<Vec<PartitionOffset>>,
    /// Whether `log-start-offset-checkpoint` is missing, or ends before its entry count.
    pub lacks_log_starts: bool,
    /// High watermarks, `None` if unreadable: they start at the log start.
    pub high_watermarks: Option<Vec<PartitionOffset>>,
    /// The cleaner's progress, `None` if unreadable: it starts over.
    pub cleaner: Option<Vec<PartitionOffset>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Checkpoint {
    /// `recovery-point-offset-checkpoint`
    RecoveryPoint,
    /// `log-start-offset-checkpoint`
    LogStart,
    /// `replication-offset-checkpoint`
    HighWatermark,
    /// `cleaner-offset-checkpoint`
    Cleaner,
}

impl Checkpoint {
    /// The file's name.
    #[must_use]
    pub fn file_name(self) -> &'static str {
        match self {
            Self::RecoveryPoint => names::RECOVERY_POINTS,
            Self::LogStart => names::LOG_STARTS,
            Self::HighWatermark => names::HIGH_WATERMARKS,
            Self::Cleaner => names::CLEANER,
        }
    }
}

impl LogDir {
    /// The checkpoint files that cannot be read.
    pub fn unreadable(&self) -> impl Iterator<Item = Checkpoint> {
        let files = [
            (Checkpoint::RecoveryPoint, &self.recovery_points),
            (Checkpoint::LogStart, &self.log_starts),
            (Checkpoint::HighWatermark, &self.high_watermarks),
            (Checkpoint::Cleaner, &self.cleaner),
        ];
        files.into_iter().filter(|(_, offsets)| offsets.is_none()).map(|(file, _)| file)
    }
}

/// Reads the contents of a log dir without changing it.
pub fn open_log_dir(disk: &dyn Disk, dir: &Path) -> io::Result<LogDir> {
    let mut found = LogDir::default();
    if let Some(text) = read_if_there(disk, &dir.join(names::META_PROPERTIES))? {
        found.meta = Some(MetaProperties::decode(&text));
    }
    if let Some(text) = read_if_there(disk, &dir.join(names::CLEAN_SHUTDOWN))? {
        found.clean_shutdown = Some(checkpoint::decode_clean_shutdown(&text).unwrap_or(-1));
    }
    let offsets = |file: Checkpoint| -> io::Result<Option<Vec<PartitionOffset>>> {
        let text = read_if_there(disk, &dir.join(file.file_name()))?;
        Ok(text.map_or(Some(Vec::new()), |text| checkpoint::decode_offsets(&text).ok()))
    };
    let recovery_points = read_if_there(disk, &dir.join(names::RECOVERY_POINTS))?.unwrap_or_default();
    found.recovery_points = checkpoint::decode_offsets(&recovery_points).ok();
    found.lacks_recovery_points = found.recovery_points.is_none() || recovery_points.len() <= b"0\n".len();
    let log_starts = read_if_there(disk, &dir.join(names::LOG_STARTS))?.unwrap_or_default();
    found.log_starts = checkpoint::decode_offsets(&log_starts).ok();
    found.lacks_log_starts = log_starts.len() <= b"0\n".len();
    found.high_watermarks = offsets(Checkpoint::HighWatermark)?;
    found.cleaner = offsets(Checkpoint::Cleaner)?;
    for entry in disk.list(dir)? {
        if !entry.is_dir {
            continue;
        }
        let Some(name) = DirName::parse(&entry.name) else {
            found.odd.push(entry.name);
            continue;
        };
        let path = dir.join(&entry.name);
        let metadata = read_if_there(disk, &path.join(names::PARTITION_METADATA))?;
        let topic_id = metadata.and_then(|text| checkpoint::decode_partition_metadata(&text).ok());
        found.partitions.push(PartitionDir { path, name, topic_id });
    }
    Ok(found)
}

/// Whether `recovery-point-offset-checkpoint` is neither missing nor empty. Startup removes a corrupt one.
pub fn has_recovery_points(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    let file = missing_as_none(disk.open(&dir.join(names::RECOVERY_POINTS), OpenMode::Read))?;
    file.map_or(Ok(false), |file| Ok(file.len()? > b"0\n".len() as u64))
}

/// Whether a startup error takes the log dir offline. The node continues with its other log dirs, as Kafka
/// does. A missing file and a lack of resources are no failure of the disk.
#[must_use]
pub fn is_failure(error: &io::Error) -> bool {
    // ENOENT, EINTR, EAGAIN, ENOMEM, ENFILE, EMFILE, EFBIG, ENOSPC, EDQUOT.
    !matches!(error.raw_os_error(), None | Some(2 | 4 | 11 | 12 | 23 | 24 | 27 | 28 | 122))
}

/// Tests whether a log dir accepts a new file of `size_bytes`. The file is removed again; `number` keeps
/// concurrent tests apart.
pub fn probe(disk: &dyn Disk, dir: &Path, number: u16, size_bytes: u64) -> io::Result<()> {
    const PIECE_BYTES: usize = 16 << 10;
    let path = dir.join(format!(".probe-{number}.tmp"));
    let file = disk.open(&path, OpenMode::Truncate)?;
    // Not zeros, which some filesystems store as holes.
    let piece = [0xa5; PIECE_BYTES];
    let written = (0..size_bytes).step_by(PIECE_BYTES).try_for_each(|at| file.write_at(&piece, at));
    drop(file);
    written.and(ignore_missing(disk.remove_file(&path)))
}

/// Tests whether a log dir completes a write and a sync. `number` keeps concurrent tests apart.
pub fn probe_sync(disk: &dyn Disk, dir: &Path, number: u16) -> io::Result<()> {
    let path = dir.join(format!(".probe-sync-{number}.tmp"));
    let file = disk.open(&path, OpenMode::Truncate)?;
    let synced = file.write_at(&[0xa5; 512], 0).and_then(|()| file.sync_data());
    drop(file);
    synced.and(ignore_missing(disk.remove_file(&path)))
}

/// The base offset and size of the last segment in a partition directory.
pub fn reach(disk: &dyn Disk, dir: &Path) -> io::Result<Option<(Offset, u64)>> {
    let files = disk.list(dir)?;
    Ok(files.iter().filter_map(|file| Some((names::offset_of(&file.name, names::LOG)?, file.len))).max())
}

/// Replaces `meta.properties`.
pub fn write_meta_properties(
    disk: &dyn Disk,
    dir: &Path,
    meta: &MetaProperties,
    now: Timestamp,
) -> io::Result<()> {
    disk.write_atomic(&dir.join(names::META_PROPERTIES), &meta.encode(now))
}

/// Replaces one checkpoint file.
pub fn write_checkpoint<'a>(
    disk: &dyn Disk,
    dir: &Path,
    file: Checkpoint,
    offsets: impl ExactSizeIterator<Item = (&'a str, PartitionIndex, Offset)>,
) -> io::Result<()> {
    let needs_copy = file == Checkpoint::LogStart && offsets.len() > 0;
    let text = checkpoint::encode_offsets(offsets);
    disk.write_atomic(&dir.join(file.file_name()), &text)?;
    if needs_copy { log_start::write_copy(disk, dir, &text) } else { Ok(()) }
}

/// Whether [`write_checkpoint`] would change nothing. A file that cannot be read counts as changed.
pub fn has_checkpoint<'a>(
    disk: &dyn Disk,
    dir: &Path,
    file: Checkpoint,
    offsets: impl ExactSizeIterator<Item = (&'a str, PartitionIndex, Offset)>,
) -> bool {
    let copy = (file == Checkpoint::LogStart && offsets.len() > 0).then(|| log_start::copy_path(dir));
    let text = checkpoint::encode_offsets(offsets);
    let mut paths = std::iter::once(dir.join(file.file_name())).chain(copy);
    paths.all(|path| disk.read_all(&path, text.len() as u64).is_ok_and(|old| old == text))
}

/// Writes the clean shutdown marker. Call it last, after closing every log and writing every checkpoint.
pub fn write_clean_shutdown(disk: &dyn Disk, dir: &Path, broker_epoch: i64) -> io::Result<()> {
    let file = disk.open(&dir.join(names::CLEAN_SHUTDOWN), OpenMode::Truncate)?;
    file.write_at(&checkpoint::encode_clean_shutdown(broker_epoch), 0)?;
    file.sync_all()?;
    disk.sync_dir(dir)
}

/// Deletes the clean shutdown marker. Call it before any log changes.
pub fn remove_clean_shutdown(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    ignore_missing(disk.remove_file(&dir.join(names::CLEAN_SHUTDOWN)))?;
    disk.sync_dir(dir)
}

/// Creates an empty partition: its directory, `partition.metadata`, an empty log at `start` and an empty
/// epoch file.
pub fn create_partition(
    disk: &dyn Disk,
    dir: &Path,
    topic_id: Option<Uuid>,
    start: Offset,
) -> io::Result<()> {
    match disk.create_dir(dir) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    disk.open(&names::segment_path(dir, start, names::LOG), OpenMode::Create)?;
    disk.open(&dir.join(names::LEADER_EPOCHS), OpenMode::Create)?;
    if let Some(id) = topic_id {
        write_partition_metadata(disk, dir, id)?;
    } else {
        disk.sync_dir(dir)?;
    }
    dir.parent().map_or(Ok(()), |parent| disk.sync_dir(parent))
}

/// Writes `partition.metadata`.
pub fn write_partition_metadata(disk: &dyn Disk, dir: &Path, topic_id: Uuid) -> io::Result<()> {
    disk.write_atomic(&dir.join(names::PARTITION_METADATA), &checkpoint::encode_partition_metadata(topic_id))
}

/// The topic id in `partition.metadata`; `None` if it is missing or malformed.
pub fn topic_of(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Uuid>> {
    let text = read_if_there(disk, &dir.join(names::PARTITION_METADATA))?;
    Ok(text.and_then(|text| checkpoint::decode_partition_metadata(&text).ok()))
}

/// Whether a partition directory belongs to the topic: its topic id matches, or is unreadable because of
/// corruption. A directory that is still being created has no topic id either, but it also has no log.
pub fn is_of(disk: &dyn Disk, dir: &Path, topic: Uuid) -> io::Result<bool> {
    match topic_of(disk, dir)? {
        Some(other) => Ok(other == topic),
        None => match disk.list(dir) {
            Ok(files) => Ok(files.iter().any(|file| file.name.ends_with(names::LOG))),
            Err(error) if error.kind() == ErrorKind::NotFound => is_dead_link(disk, dir),
            Err(error) => Err(error),
        },
    }
}

/// The parent is listed first, so that a directory that is created meanwhile does not count.
fn is_dead_link(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    let (Some(parent), Some(name)) = (dir.parent(), dir.file_name()) else { return Ok(false) };
    Ok(disk.list(parent)?.iter().any(|entry| *name == *entry.name)
        && missing_as_none(disk.list(dir))?.is_none())
}

/// Renames a partition directory to `to` in the same log dir: for deletion, as a stray, or to its final name.
pub fn rename_partition(disk: &dyn Disk, dir: &Path, to: &str) -> io::Result<PathBuf> {
    let parent = dir.parent().ok_or(ErrorKind::InvalidInput)?;
    let renamed = parent.join(to);
    rename_with_reserve(disk, dir, &renamed)?;
    disk.sync_dir(parent)?;
    Ok(renamed)
}

/// Creates empty index files for segments that have none. Kafka loads a `-delete` directory like any other,
/// and would recover such segments.
pub fn create_missing_indexes(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let files = disk.list(dir)?;
    for base in files.iter().filter_map(|file| names::offset_of(&file.name, names::LOG)) {
        for name in [names::INDEX, names::TIMEINDEX].map(|suffix| names::segment_file(base, suffix)) {
            if files.binary_search_by(|file| file.name.cmp(&name)).is_err() {
                disk.open(&dir.join(name), OpenMode::Create)?;
            }
        }
    }
    Ok(())
}

/// Removes a `-delete` directory. Nothing is synced: if the directory reappears after a power loss, it is
/// removed again.
pub fn remove_partition(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    ignore_missing(disk.remove_dir_all(dir))
}

/// Like [`remove_partition`]. If the directory is a link to a log of another topic than `deleted`, only the
/// link is removed: a partition in any log dir may be linked to the same target.
pub fn remove_partition_of(disk: &dyn Disk, dir: &Path, deleted: Option<Uuid>) -> io::Result<()> {
    if topic_of(disk, dir)?.is_some_and(|id| Some(id) != deleted) {
        match disk.remove_file(dir) {
            Err(error) if error.kind() == ErrorKind::IsADirectory => {}
            unlinked => return unlinked,
        }
    }
    remove_partition(disk, dir)
}

/// Deletes the log's files in a `-delete` directory, except `partition.metadata`. The directory may be a link
/// whose target holds other files, or by now the log of another topic than `deleted`.
pub fn empty_partition(disk: &dyn Disk, dir: &Path, deleted: Uuid) -> io::Result<()> {
    if topic_of(disk, dir)?.is_some_and(|id| id != deleted) {
        return Ok(());
    }
    let mut entries = disk.list(dir)?;
    entries.retain(|it| names::is_log_file(&it.name));
    let mut files = entries.iter().filter(|it| !it.is_dir && it.name != names::PARTITION_METADATA);
    files.try_for_each(|file| ignore_missing(disk.remove_file(&dir.join(&file.name))))
}

pub(super) fn read_if_there(disk: &dyn Disk, path: &Path) -> io::Result<Option<Vec<u8>>> {
    match disk.read_all(path, TEXT_BYTES_MAX) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
