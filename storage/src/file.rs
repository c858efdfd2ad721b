//! The file and disk traits that the log uses, kept small so that the simulator can implement them.
//!
//! Three implementations exist: the I/O layer's (rings and small file pools), the standard library's in
//! `jobs::disk`, and the simulator's. The pure part of this crate never calls any of these functions; it only
//! hands out [`FileRef`]s, and the thread that performs the I/O opens them on first use.
//!
//! Invariants:
//! - A [`FileHandle`] names one file for its whole lifetime. A file that is renamed gets a new handle.
//! - A handle opens nothing until the first read or write, and keeps one descriptor at most, so that ten
//!   thousand idle partitions cost none.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use protocol::{Offset, Timestamp};

/// One open file. Positions are absolute; there is no cursor.
pub trait File: Send + Sync {
    /// Reads at most `buf.len()` bytes; 0 means the end.
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize>;
    /// Writes all of `bytes` or fails; after a failure any part may have been written.
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()>;
    /// Called before a sync that no client waits for. Returns when the dirty pages have been handed to the
    /// disk in small pieces, or sooner. It makes nothing durable.
    fn wait_for_write_back(&self) {}
    /// Makes the data, and as much of the metadata as reading it back needs, durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Makes data and metadata durable.
    fn sync_all(&self) -> io::Result<()>;
    /// Truncates or extends the file. Truncation also frees preallocated space.
    fn set_len(&self, len: u64) -> io::Result<()>;
    fn len(&self) -> io::Result<u64>;
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Preallocates `len` bytes from `from` on without changing the length (`FALLOC_FL_KEEP_SIZE`).
    fn allocate(&self, from: u64, len: u64) -> io::Result<()>;
    /// The file descriptor, if any, for the I/O layer's own system calls.
    fn raw_fd(&self) -> Option<i32> {
        None
    }
    /// Lets the I/O layer downcast to its own file type.
    fn as_any(&self) -> Option<&dyn std::any::Any> {
        None
    }
    /// Called when a sync on the raw descriptor has failed.
    fn sync_failed(&self) {}
    /// Sets the modification time, by which retention judges records without timestamps.
    fn set_modified(&self, _time: Timestamp) -> io::Result<()> {
        Ok(())
    }
}

/// How a file is opened. All modes allow reading.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenMode {
    /// Must exist; no writing.
    Read,
    /// Must exist.
    Write,
    /// Created if missing.
    Create,
    /// Created if missing, otherwise truncated.
    Truncate,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DirEntry {
    /// The file name. Listings omit names that are not UTF-8.
    pub name: String,
    /// Also set for a symbolic link without a target.
    pub is_dir: bool,
    /// Size of a file; 0 for a directory.
    pub len: u64,
    /// A file's modification time, which retention uses if the records have no timestamps. Undefined for a
    /// directory.
    pub modified: Timestamp,
}

/// The capacity and free space of a filesystem.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    pub total_bytes: u64,
    /// Bytes available to an unprivileged process.
    pub free_bytes: u64,
}

/// A write, with its size in bytes, that may use a log dir's reserve.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReserveUse {
    /// The write occupies the space permanently.
    Append(u64),
    /// The write replaces a file, whose space becomes free.
    Replace(u64),
}

/// A filesystem, or the part of one that holds our directories.
pub trait Disk: Send + Sync {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>>;
    /// Opens a file for reads that bypass the page cache, where the file system allows that.
    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn File>> {
        self.open(path, OpenMode::Read)
    }
    /// Renames, replacing a file of the new name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes one file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory recursively. Removing an empty one needs no file descriptor. Of a symbolic link,
    /// it removes the link and the files of the log behind it.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Creates a directory whose parent exists.
    fn create_dir(&self, path: &Path) -> io::Result<()>;
    /// Creates a hard link. Not every filesystem supports that.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Whether `path` is a symbolic link, with or without a target.
    fn is_link(&self, _path: &Path) -> bool {
        false
    }
    /// Fails if the permissions forbid writing to a file or directory. Opens nothing.
    fn check_writable(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }
    /// The entries of a directory, sorted by name.
    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>>;
    /// Makes a directory's entries durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Syncs a directory tree, including its directory entries. An implementation may sync the whole
    /// filesystem, which is still the fastest way: 0.9 s for 50,000 files and directories, against 1.5 s with
    /// 64 concurrent syncs.
    fn sync_below(&self, path: &Path) -> io::Result<()> {
        for entry in self.list(path)? {
            let below = path.join(&entry.name);
            let synced = match entry.is_dir {
                true => self.sync_below(&below),
                false => self.open(&below, OpenMode::Read).and_then(|file| file.sync_all()),
            };
            // A file that was deleted in the meantime needs no sync.
            synced
                .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
        }
        self.sync_dir(path)
    }
    /// The space of the filesystem that contains `path`.
    fn space(&self, path: &Path) -> io::Result<DiskSpace>;
    /// The id of the device that contains `path`, or 0 if unknown. Performs no I/O.
    fn device_of(&self, _path: &Path) -> u64 {
        0
    }

    /// Reserves some free space in the log dir of `path`, for [`Disk::use_reserve`].
    fn refill_reserve(&self, _path: &Path) {}

    /// Releases space from the reserve and runs `write`, perhaps several times. Fails like a full disk if
    /// there is no reserve. Only for writes without which no space could be freed.
    fn use_reserve(
        &self,
        _path: &Path,
        _usage: ReserveUse,
        _write: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        Err(io::ErrorKind::StorageFull.into())
    }

    /// Reads a whole file. Fails if it is larger than `len_max`.
    fn read_all(&self, path: &Path, len_max: u64) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let len = file.len()?;
        if len > len_max {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "file is larger than it may be"));
        }
        let mut bytes = vec![0; len as usize];
        let read = read_full(&*file, &mut bytes, 0)?;
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Creates or replaces a file atomically: temporary file, sync, rename.
    fn write_whole(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = with_suffix(path, ".tmp");
        let file = self.open(&temporary, OpenMode::Truncate)?;
        file.write_at(bytes, 0)?;
        file.sync_all()?;
        drop(file);
        self.rename(&temporary, path)
    }

    /// Like [`Disk::write_whole`], and also makes the rename durable.
    fn write_atomic(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.write_whole(path, bytes)?;
        match path.parent() {
            Some(dir) => self.sync_dir(dir),
            None => Ok(()),
        }
    }
}

/// Fills `buf` up to the end of the file, and returns the bytes read.
pub fn read_full(file: &dyn File, buf: &mut [u8], position: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buf.len() {
        match file.read_at(&mut buf[filled..], position + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Appends `suffix` to the file name.
#[must_use]
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// A file handle shared by the log, its plans and in-flight I/O.
pub type FileRef = Arc<FileHandle>;

/// A file that is opened on the first read or write.
pub struct FileHandle {
    path: PathBuf,
    slot: OnceLock<Box<dyn File>>,
    /// Whether opening creates the file if it is missing.
    is_new: bool,
    /// Set when the log has deleted the file, so that later opens fail.
    gone: AtomicBool,
    /// Set before `gone`, if the file is part of an [`EarlyDeletion`].
    deletion: OnceLock<Weak<EarlyDeletion>>,
}

/// A deletion of segments, some of which were not finished.
///
/// Their syncs are skipped, so a power loss could bring them back torn, in front of records that were synced
/// later. The first job that skips such a sync therefore renames the files itself. The log owns the deletion
/// until it is complete, so a job that is retried after that renames nothing.
#[derive(Debug)]
pub struct EarlyDeletion {
    /// Bases of the segments, oldest first.
    pub bases: Vec<Offset>,
    is_durable: AtomicBool,
}

impl EarlyDeletion {
    #[must_use]
    pub fn new(bases: Vec<Offset>) -> Self {
        Self { bases, is_durable: AtomicBool::new(false) }
    }

    /// Whether the files are renamed, and their directory is synced.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.is_durable.load(Ordering::Acquire)
    }

    pub fn set_durable(&self) {
        self.is_durable.store(true, Ordering::Release);
    }
}

impl FileHandle {
    fn with(path: PathBuf, slot: OnceLock<Box<dyn File>>, is_new: bool) -> FileRef {
        Arc::new(Self { path, slot, is_new, gone: AtomicBool::new(false), deletion: OnceLock::new() })
    }

    /// A handle that creates the file on first use if it is missing.
    #[must_use]
    pub fn new(path: PathBuf) -> FileRef {
        Self::with(path, OnceLock::new(), true)
    }

    /// A handle that never creates its file, so a deleted file cannot reappear empty. Opening it also avoids
    /// the directory lock, on which a shard would wait for threads that create files.
    #[must_use]
    pub fn existing(path: PathBuf) -> FileRef {
        Self::with(path, OnceLock::new(), false)
    }

    /// A handle around a file that is already open.
    #[must_use]
    pub fn opened(path: PathBuf, file: Box<dyn File>) -> FileRef {
        Self::with(path, OnceLock::from(file), false)
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the file on first use. A deleted file is not opened, because another file may have its name by
    /// now.
    pub fn get(&self, disk: &dyn Disk) -> io::Result<&dyn File> {
        if let Some(file) = self.slot.get() {
            return Ok(&**file);
        }
        if self.is_gone() {
            return Err(io::ErrorKind::NotFound.into());
        }
        let opened = disk.open(&self.path, if self.is_new { OpenMode::Create } else { OpenMode::Write })?;
        // The cleaner may have swapped in its segment while this thread was opening the path.
        if self.is_gone() {
            return self.get_if_open().ok_or_else(|| io::ErrorKind::NotFound.into());
        }
        Ok(&**self.slot.get_or_init(|| opened))
    }

    /// The file, if it is already open.
    #[must_use]
    pub fn get_if_open(&self) -> Option<&dyn File> {
        self.slot.get().map(|file| &**file)
    }

    /// Whether the log has deleted the file. Readers that have it open may continue.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.gone.load(Ordering::Acquire)
    }

    /// Marks the file as deleted, so that an open never recreates it.
    pub fn set_gone(&self) {
        self.gone.store(true, Ordering::Release);
    }

    /// Like [`Self::set_gone`], and leaves `deletion` to the job that skips this file's sync.
    pub fn set_gone_early(&self, deletion: &Arc<EarlyDeletion>) {
        self.deletion.get_or_init(|| Arc::downgrade(deletion));
        self.set_gone();
    }

    /// The deletion that must be made durable in place of this file's sync.
    #[must_use]
    pub fn early_deletion(&self) -> Option<Arc<EarlyDeletion>> {
        self.deletion.get()?.upgrade().filter(|it| !it.is_durable())
    }
}

impl fmt::Debug for FileHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}
