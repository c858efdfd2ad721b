//! Implements the `Disk` trait on the real file system. Jobs use it, and it opens the files that the loop
//! accesses by descriptor.
//!
//! The traits' methods may block. They run on job threads, on file threads and at startup.

use std::any::Any;
use std::cell::Cell;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use broker::node::activity::{DirActivity, InFlight, Operation};
use broker::node::disk_budget::DiskBudget;
use protocol::Map;
use rustix::fs::{Advice, FallocateFlags, OFlags};
use storage::file::{DirEntry, ReserveUse};
use storage::jobs::boot::BootNote;
use storage::jobs::disk::{self, StdDisk};
use storage::{Disk, DiskSpace, File, FileRef, OpenMode};

use crate::files::gate::{GRAIN_BYTES, Gate, Permit};
use crate::files::page_cache::{Location, Mincore, locate};
use crate::files::uncached;
use crate::files::volume::{Access, LockUse, LockUsers, Volume};
use crate::files::write_back::{Failures, OpenFile};
use crate::reserve::Reserve;
use crate::{clock, sys};

pub(crate) const METADATA_DIR: &str = "__cluster_metadata-0";

/// The filesystem of this machine.
#[derive(Default, Debug)]
pub struct RealDisk {
    log_dirs: Vec<Arc<LogDir>>,
    /// Each volume with the path of its log dir.
    volumes: Vec<(PathBuf, Arc<Volume>)>,
}

#[derive(Debug)]
struct LogDir {
    /// Opened before any write, because the kernel reports a write-back error once to each descriptor that
    /// was already open, and may not report it to later ones. Two log dirs may share a filesystem.
    open: fs::File,
    failures: Arc<Failures>,
    /// The disk space reserve. It is locked while a write uses it, so that a refill cannot take the space
    /// released for that write.
    reserve: Mutex<Option<Reserve>>,
}

impl LogDir {
    fn sync(&self) -> io::Result<()> {
        let synced = rustix::fs::syncfs(&self.open).map_err(io::Error::from);
        synced.and_then(|()| self.failures.check_write_back()).inspect_err(|_| self.failures.sync_failed())
    }

    fn path(&self) -> &Path {
        self.failures.lock.dir()
    }
}

/// A background thread's smaller reads go straight to the disk, one at a time.
const GATED_READ_SIZE_MIN: usize = 64 << 10;
/// Its larger ones load at least this much at a gate, instead of the kernel's read-ahead.
pub(super) const LOAD_SIZE: usize = 512 << 10;
/// So many reads in a row that skip the gate are of small fetches or of a follower, and need read-ahead.
const UNGATED_READS_COUNT: u64 = 16;

thread_local! {
    static IS_BACKGROUND: Cell<bool> = const { Cell::new(false) };
}

/// No client waits for the calling thread, so its large cold reads and its syncs pass the gates.
pub fn gate_this_thread() {
    IS_BACKGROUND.set(true);
}

struct RealFile {
    open: Arc<OpenFile>,
    is_direct: bool,
    volume: Option<Arc<Volume>>,
    /// `None` for the metadata log.
    gate: Option<Arc<Gate>>,
    lock_users: Option<Arc<LockUsers>>,
    /// A read may have gone to the disk, so the page cache may have pages that are not filled yet.
    was_read_cold: AtomicBool,
    reads_ahead: AtomicBool,
    /// The reads of cores since their last bounded one.
    ungated_reads_count: AtomicU64,
}

impl RealFile {
    fn file(&self) -> &fs::File {
        self.open.file()
    }

    fn on_written(&self, range: Range<u64>) {
        if let Some(gate) = self.gate.as_ref().filter(|_| crosses_grain(&range)) {
            gate.on_written(&self.open, range);
        }
    }

    /// The gate that large reads have to pass now. Without one, the kernel reads ahead.
    fn read_gate(&self) -> Option<&Arc<Gate>> {
        self.volume.as_ref().filter(|volume| volume.is_ext4 && volume.has_small_read_ahead)?;
        self.gate.as_ref().filter(|gate| gate.applies(clock::mono()))
    }

    /// Whether a read of this range is known to reach the disk.
    fn reads_disk(&self, position: u64, len: usize) -> bool {
        let fd = self.file().as_raw_fd();
        self.is_direct || locate(fd, position, len as u64, Mincore::WithoutCachestat) != Location::Cached
    }

    /// Blocks until a background read may start, if it reaches the disk.
    fn wait_for_read(&self, gate: &Arc<Gate>, position: u64, len: usize) -> Option<Permit> {
        self.set_read_ahead(false);
        let size = if self.is_direct { len.min(uncached::READ_BYTES_MAX) } else { len.max(LOAD_SIZE) };
        let permit = self.reads_disk(position, len).then(|| gate.wait_for_read(size))?;
        if size > len {
            let _use = self.use_lock(Access::Read);
            // The read that needs these bytes reports an error.
            let _ = self.file().read_at(&mut vec![0; size], position);
        }
        Some(permit)
    }

    /// The kernel's read-ahead bypasses the gate. Once begun, it goes on even after it has been turned off.
    fn set_read_ahead(&self, is_on: bool) {
        if self.reads_ahead.swap(is_on, Ordering::Relaxed) != is_on {
            let advice = if is_on { Advice::Normal } else { Advice::Random };
            let _ = rustix::fs::fadvise(self.file(), 0, None, advice);
        }
    }

    fn check_write_back(&self) -> io::Result<()> {
        let failures = self.open.failures.as_ref().filter(|_| self.gate.is_some());
        failures.map_or(Ok(()), |failures| failures.check_write_back())
    }

    fn sync(&self, sync: fn(&fs::File) -> io::Result<()>) -> io::Result<()> {
        if IS_BACKGROUND.get() {
            self.wait_for_write_back();
        }
        let _in_flight = self.begin(Operation::Sync);
        sync(self.file()).and_then(|()| self.check_write_back()).inspect_err(|_| self.sync_failed())
    }

    fn begin(&self, operation: Operation) -> Option<InFlight> {
        self.volume.as_ref()?.begin(operation)
    }

    fn use_lock(&self, access: Access) -> Option<LockUse> {
        if matches!(access, Access::Read) {
            self.was_read_cold.store(true, Ordering::Relaxed);
        }
        self.lock_users.as_ref().map(|users| users.enter(access))
    }

    /// A read that the page cache serves whole does not count as cold. Otherwise the scan of a share group
    /// would add `mmap`, `mincore` and `munmap` to every later response from this file.
    fn read_cached(&self, buf: &mut [u8], position: u64) -> Option<usize> {
        if self.is_direct || self.was_read_cold.load(Ordering::Relaxed) {
            return None;
        }
        let _use = self.lock_users.as_ref().map(|users| users.enter(Access::Read));
        let size = sys::file::try_pread(self.file().as_raw_fd(), buf, position).ok()?;
        (size == buf.len() || position + size as u64 >= self.len().ok()?).then_some(size)
    }
}

fn crosses_grain(range: &Range<u64>) -> bool {
    range.start / GRAIN_BYTES != range.end / GRAIN_BYTES
}

/// Deduplicates `devices`. Returns device 0 if the list is empty.
pub fn distinct_devices(devices: &[u64]) -> Vec<u64> {
    let mut devices = if devices.is_empty() { vec![0] } else { devices.to_vec() };
    devices.sort_unstable();
    devices.dedup();
    devices
}

fn real(file: &FileRef) -> Option<&RealFile> {
    file.get_if_open()?.as_any()?.downcast_ref()
}

/// The file system of an open file in a log dir.
pub fn volume_of(file: &FileRef) -> Option<&Volume> {
    real(file)?.volume.as_deref()
}

/// The device of an open file in a log dir; 0 for any other file.
pub fn device_of(file: &FileRef) -> u64 {
    volume_of(file).map_or(0, |volume| volume.device)
}

/// Whether a worker thread may hold the file's inode lock for `access`, on a file system where that blocks
/// the opposite access.
pub fn is_locked_for(file: &FileRef, access: Access) -> bool {
    real(file).and_then(|file| file.lock_users.as_ref()).is_some_and(|users| users.has(access))
}

/// Whether a range that counts as cached would have to be read from the disk. The page cache is the host's,
/// so no count of the node's own bytes tells. Usually one `cachestat` does.
pub fn is_evicted(file: &FileRef, fd: i32, position: u64, len: usize) -> bool {
    if volume_of(file).is_some_and(|volume| !volume.uses_page_cache) {
        return false;
    }
    let was_read_cold = real(file).is_some_and(|file| file.was_read_cold.load(Ordering::Relaxed));
    let mincore = if was_read_cold { Mincore::Always } else { Mincore::UnlessCached };
    locate(fd, position, len as u64, mincore) != Location::Cached
}

/// Whether an inline append could wait for a cold read of the file, or for a disk that may hang.
pub fn may_block_append(file: &FileRef) -> bool {
    real(file).is_some_and(|file| {
        let activity = file.volume.as_ref().and_then(|volume| volume.activity.get());
        activity.is_some_and(|it| it.is_suspect())
            || file.lock_users.as_ref().is_some_and(|it| it.has(Access::Read))
    })
}

/// Reports appended bytes to the file's gate.
pub fn on_appended(file: &FileRef, range: Range<u64>) {
    if crosses_grain(&range)
        && let Some(file) = real(file)
    {
        file.on_written(range);
    }
}

/// Called before a core's read. Decides whether the kernel may read ahead, which it must not for a read that
/// `is_bounded` to keep the device's queue short.
pub fn on_read(file: &FileRef, is_bounded: bool) {
    let Some(file) = real(file) else { return };
    let count = if is_bounded { 0 } else { file.ungated_reads_count.load(Ordering::Relaxed) + 1 };
    file.ungated_reads_count.store(count, Ordering::Relaxed);
    file.set_read_ahead(file.read_gate().is_none() || count >= UNGATED_READS_COUNT);
}

/// The gate that a core's large bulk read has to pass.
pub fn gate_of_read(file: &FileRef, position: u64, len: usize) -> Option<Arc<Gate>> {
    let file = real(file)?;
    file.read_gate().filter(|_| file.reads_disk(position, len)).cloned()
}

/// Whether a write-back has failed in the file's log dir, so that no sync of it may succeed.
pub fn has_failed_write_back(file: &FileRef) -> bool {
    real(file).is_some_and(|file| file.check_write_back().is_err())
}

/// Keeps write-back from starting on the file while the result lives; `None` if it is starting.
pub fn try_lock_extents(file: &FileRef) -> Option<Option<MutexGuard<'_, ()>>> {
    real(file).map_or(Some(None), |file| file.open.extents.try_lock().ok().map(Some))
}

/// Announces an operation that a worker thread will perform on an open file.
pub fn use_lock(file: &FileRef, access: Access) -> Option<LockUse> {
    real(file)?.use_lock(access)
}

impl File for RealFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        let gate = self.read_gate();
        if gate.is_none() {
            self.set_read_ahead(true);
        }
        let gate = gate.filter(|_| buf.len() >= GATED_READ_SIZE_MIN && IS_BACKGROUND.get());
        let _permit = gate.and_then(|gate| self.wait_for_read(gate, position, buf.len()));
        if let Some(size) = self.read_cached(buf, position) {
            return Ok(size);
        }
        let _use = self.use_lock(Access::Read);
        if self.is_direct {
            uncached::read_at(self.file(), buf, position)
        } else {
            self.file().read_at(buf, position)
        }
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let _in_flight = self.begin(Operation::Write);
        self.file().write_all_at(bytes, position)?;
        self.on_written(position..position + bytes.len() as u64);
        Ok(())
    }

    fn wait_for_write_back(&self) {
        if let Some(gate) = &self.gate {
            gate.wait_for_write_back(Some(self.open.key));
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync(fs::File::sync_data)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync(fs::File::sync_all)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let _in_flight = self.begin(Operation::Write);
        let _use = self.use_lock(Access::Write);
        self.file().set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file().metadata()?.len())
    }

    fn allocate(&self, from: u64, len: u64) -> io::Result<()> {
        let _in_flight = self.begin(Operation::Write);
        Ok(rustix::fs::fallocate(self.file(), FallocateFlags::KEEP_SIZE, from, len)?)
    }

    fn set_modified(&self, time: protocol::Timestamp) -> io::Result<()> {
        storage::jobs::disk::set_modified(self.file(), time)
    }

    fn raw_fd(&self) -> Option<i32> {
        Some(self.file().as_raw_fd())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn sync_failed(&self) {
        if let Some(failures) = &self.open.failures {
            failures.sync_failed();
        }
    }
}

impl RealDisk {
    /// A disk with the log dirs of these locks. If a log dir cannot be opened, its first use reports the
    /// error.
    #[must_use]
    pub fn with(locks: &[BootNote]) -> Self {
        let log_dirs = locks.iter().filter_map(|lock| {
            let open = fs::File::open(lock.dir()).ok()?;
            Some(Arc::new(LogDir {
                open,
                failures: Arc::new(Failures::new(lock.clone())),
                reserve: Mutex::default(),
            }))
        });
        let log_dirs: Vec<Arc<LogDir>> = log_dirs.collect();
        let volumes = log_dirs.iter().filter_map(|log_dir| {
            let dir = log_dir.path();
            Some((dir.to_owned(), Volume::of(dir, &log_dir.open).ok()?))
        });
        let volumes = Self::with_volumes(volumes).volumes;
        Self { log_dirs, volumes }
    }

    pub(crate) fn with_volumes(volumes: impl IntoIterator<Item = (PathBuf, Volume)>) -> Self {
        let mut gates = Map::<u64, Arc<Gate>>::default();
        let mut volumes = Vec::from_iter(volumes.into_iter().map(|(dir, mut volume)| {
            volume.gate = Arc::clone(gates.entry(volume.device).or_default());
            (dir, Arc::new(volume))
        }));
        // Log dirs may be nested, so the longest path must match first.
        volumes.sort_by_key(|(dir, _)| std::cmp::Reverse(dir.as_os_str().len()));
        Self { log_dirs: Vec::new(), volumes }
    }

    pub(crate) fn volumes(&self) -> impl Iterator<Item = &Volume> {
        self.volumes.iter().map(|(_, volume)| &**volume)
    }

    /// The gate of each device.
    pub(crate) fn gates(&self) -> Vec<Arc<Gate>> {
        let gates = Map::from_iter(self.volumes().map(|volume| (volume.device, Arc::clone(&volume.gate))));
        gates.into_values().collect()
    }

    /// Counts the operations in the log dir `path` from now on. Its gate works only with a `budget` to pace.
    pub(crate) fn watch(&self, path: &Path, activity: &Arc<DirActivity>, budget: Option<&Arc<DiskBudget>>) {
        let Some((_, volume)) = self.volumes.iter().find(|(dir, _)| dir == path) else { return };
        volume.activity.get_or_init(|| Arc::clone(activity));
        if let Some(budget) = budget {
            volume.gate.budget.get_or_init(|| Arc::clone(budget));
            volume.gate.poll();
        }
    }

    fn begin(&self, path: &Path, operation: Operation) -> Option<InFlight> {
        self.volume_at(path)?.begin(operation)
    }

    fn wrap(&self, path: &Path, file: fs::File, is_direct: bool) -> Box<dyn File> {
        let volume = self.volume_at(path).cloned();
        let device = volume.as_ref().map_or(0, |volume| volume.device);
        let failures = self.log_dir_of(path).map(|dir| Arc::clone(&dir.failures));
        Box::new(RealFile {
            open: OpenFile::new(file, path, device, failures),
            is_direct,
            gate: self.gate_at(path).cloned(),
            lock_users: volume.as_ref().and_then(|volume| volume.lock_users()),
            volume,
            was_read_cold: AtomicBool::new(false),
            reads_ahead: AtomicBool::new(true),
            ungated_reads_count: AtomicU64::new(0),
        })
    }

    fn gate_at(&self, path: &Path) -> Option<&Arc<Gate>> {
        let is_metadata = path.parent().is_some_and(|dir| dir.ends_with(METADATA_DIR));
        self.volume_at(path).filter(|_| !is_metadata).map(|volume| &volume.gate)
    }

    fn volume_at(&self, path: &Path) -> Option<&Arc<Volume>> {
        self.volumes.iter().find(|(dir, _)| path.starts_with(dir)).map(|(_, volume)| volume)
    }

    /// The log dir that contains `path`.
    fn log_dir_of(&self, path: &Path) -> Option<&Arc<LogDir>> {
        // Log dirs may be nested.
        let containing = self.log_dirs.iter().filter(|log_dir| path.starts_with(log_dir.path()));
        containing.max_by_key(|log_dir| log_dir.path().as_os_str().len())
    }
}

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        let _in_flight = match mode {
            OpenMode::Create | OpenMode::Truncate => self.begin(path, Operation::Write),
            // A frozen file system still opens existing files.
            OpenMode::Write => self.begin(path, Operation::Write).map(InFlight::without_progress),
            _ => None,
        };
        let file = disk::open(path, mode)?;
        sys::file::keep_access_time(&file, OFlags::empty());
        Ok(self.wrap(path, file, false))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn File>> {
        match uncached::open(path)? {
            Some(file) => Ok(self.wrap(path, file, true)),
            None => self.open(path, OpenMode::Read),
        }
    }

    fn device_of(&self, path: &Path) -> u64 {
        self.volume_at(path).map_or(0, |volume| volume.device)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let _in_flight = self.begin(to, Operation::Write);
        StdDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let _in_flight = self.begin(path, Operation::Write);
        StdDisk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let _in_flight = self.begin(path, Operation::Write);
        StdDisk.remove_dir_all(path)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let _in_flight = self.begin(path, Operation::Write);
        StdDisk.create_dir(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let _in_flight = self.begin(to, Operation::Write);
        StdDisk.link(from, to)
    }

    fn is_link(&self, path: &Path) -> bool {
        StdDisk.is_link(path)
    }

    fn check_writable(&self, path: &Path) -> io::Result<()> {
        sys::file::check_writable(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        StdDisk.list(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let _in_flight = self.begin(path, Operation::Sync);
        match (StdDisk.sync_dir(path), self.log_dir_of(path)) {
            // If the process is out of descriptors, the already open log dir is synced instead, although that
            // flushes more than necessary.
            (Err(error), Some(dir)) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) => {
                dir.sync()
            }
            (synced, _) => synced,
        }
    }

    fn sync_below(&self, path: &Path) -> io::Result<()> {
        if let Some(gate) = self.gate_at(path).filter(|_| IS_BACKGROUND.get()) {
            gate.wait_for_write_back(None);
        }
        let _in_flight = self.begin(path, Operation::Sync);
        match self.log_dir_of(path) {
            Some(dir) => dir.sync(),
            None => Ok(rustix::fs::syncfs(fs::File::open(path)?)?),
        }
    }

    fn refill_reserve(&self, path: &Path) {
        let Some(dir) = self.log_dir_of(path) else { return };
        let Ok(mut reserve) = dir.reserve.try_lock() else { return };
        *reserve = reserve.take().or_else(|| Reserve::create(dir.path()).ok());
        if let Some(reserve) = &mut *reserve {
            reserve.refill();
        }
    }

    fn use_reserve(
        &self,
        path: &Path,
        usage: ReserveUse,
        write: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let mut reserve = self.log_dir_of(path).and_then(|dir| dir.reserve.lock().ok());
        reserve.as_deref_mut().and_then(Option::as_mut).ok_or(io::ErrorKind::StorageFull)?.lend(usage, write)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        sys::file::space(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_from_the_page_cache_does_not_count_as_cold() {
        const END: u64 = 8 << 20;
        // The temporary folder may be a tmpfs, which rejects every read that must not wait.
        let path = std::env::current_exe().unwrap().with_extension(format!("{}.cold", std::process::id()));
        let file = RealDisk::default().open(&path, OpenMode::Truncate).unwrap();
        fs::remove_file(path).unwrap();
        let file: &RealFile = file.as_any().unwrap().downcast_ref().unwrap();
        // The start of the file is a hole, which is not in the page cache.
        file.write_at(b"records", END).unwrap();
        let mut block = [0; 100];
        let can_try = sys::file::try_pread(file.file().as_raw_fd(), &mut block, END).is_ok();
        assert_eq!((file.read_at(&mut block, END).unwrap(), &block[..7]), (7, &b"records"[..]));
        assert_eq!(file.was_read_cold.load(Ordering::Relaxed), !can_try);
        assert_eq!((file.read_at(&mut block, 0).unwrap(), block), (100, [0; 100]));
    }
}
