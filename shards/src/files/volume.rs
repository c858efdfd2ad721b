//! The properties of a log dir's file system, and counts of the operations that may hold a file's inode lock.
//!
//! XFS takes the inode lock for every buffered read, `sendfile` included, and exclusively for a write; it
//! keeps the lock while it waits for the disk. A core must therefore not touch a file inline while a worker
//! thread may be waiting with the opposite kind of access. The appending core and the reading core are often
//! different, so the counts are atomics in the open file. They are hints: a lost race costs one wait and no
//! correctness.

use std::fs;
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use broker::messages::log::{Level, LogLine};
use broker::node::activity::{DirActivity, InFlight, Operation};

use super::gate::Gate;
use crate::sys;

/// File system magic numbers, as `statfs` reports them.
pub const XFS: u32 = 0x5846_5342;
pub const EXT4: u32 = 0xef53;
const ZFS: u32 = 0x2fc1_2fc1;
/// Gated reads have no read-ahead. They are about as fast as those with this much.
pub const GATED_READ_AHEAD_KB_MAX: u64 = 512;

/// The file system of one log dir.
#[derive(Debug)]
pub struct Volume {
    pub dir: PathBuf,
    /// Log dirs with the same number share a disk's write throttling and file threads.
    pub device: u64,
    /// Shared by the log dirs of the device.
    pub gate: Arc<Gate>,
    /// Only on ext4 do appends wait for the reads in the device's queue.
    pub(super) is_ext4: bool,
    /// The kernel reads less ahead than a bulk reader has in flight.
    pub(super) has_small_read_ahead: bool,
    is_xfs: bool,
    /// ZFS has a cache of its own.
    pub uses_page_cache: bool,
    /// An append to a page under write-back waits for the disk, and the kernel does not refuse it.
    pub has_stable_writes: bool,
    can_allocate: AtomicBool,
    pub(super) can_refuse: AtomicBool,
    /// Unset for a directory that holds only the metadata log.
    pub activity: OnceLock<Arc<DirActivity>>,
}

impl Volume {
    /// Examines the open log dir `dir`.
    pub fn of(dir: &Path, open: &fs::File) -> io::Result<Self> {
        let kind = rustix::fs::fstatfs(open).map_or(0, |stat| stat.f_type as u32);
        let device = open.metadata()?.dev();
        let number = format!("/sys/dev/block/{}:{}", libc::major(device), libc::minor(device));
        Ok(Self::new(dir, device, kind).on_device(Path::new(&number)))
    }

    /// Takes the properties of the block device, given by its directory in sysfs.
    fn on_device(self, device: &Path) -> Self {
        let is_small = queue_setting(device, "read_ahead_kb").is_some_and(|kb| kb <= GATED_READ_AHEAD_KB_MAX);
        let has_stable_writes = has_stable_writes(device).unwrap_or(true);
        Self { has_stable_writes, has_small_read_ahead: is_small, ..self }
    }

    pub fn new(dir: &Path, device: u64, kind: u32) -> Self {
        // ZFS accepts `fallocate` but reserves nothing.
        let can_allocate = AtomicBool::new(kind != ZFS);
        Self {
            dir: dir.to_owned(),
            device,
            gate: Arc::default(),
            is_ext4: kind == EXT4,
            has_small_read_ahead: true,
            is_xfs: kind == XFS,
            uses_page_cache: kind != ZFS,
            has_stable_writes: false,
            can_allocate,
            can_refuse: AtomicBool::new(false),
            activity: OnceLock::new(),
        }
    }

    /// Creates the counters of inode lock users for a newly opened file; `None` if reads on this file system
    /// do not take the inode lock.
    pub fn lock_users(&self) -> Option<Arc<LockUsers>> {
        self.is_xfs.then(Arc::default)
    }

    /// Shows an operation to the watchdog.
    pub fn begin(&self, operation: Operation) -> Option<InFlight> {
        Some(self.activity.get()?.begin(operation))
    }

    /// Whether the kernel refuses the appends that would sleep, except for a stable page, and only those.
    pub fn can_refuse(&self) -> bool {
        self.can_refuse.load(Ordering::Relaxed)
    }

    /// Finds out [`Volume::can_refuse`] with a file that has no name.
    ///
    /// Only XFS takes a buffered write with `RWF_NOWAIT`. Without `lazytime`, or before Linux 7.0, it refuses
    /// each one that changes the modification time, which would send most appends to worker threads.
    pub fn probe_refusal(&self) {
        let probe = || {
            let file = fs::OpenOptions::new().write(true).custom_flags(libc::O_TMPFILE).open(&self.dir)?;
            file.write_all_at(&[0], 0)?;
            file.set_modified(SystemTime::UNIX_EPOCH)?;
            sys::file::try_pwritev(file.as_raw_fd(), &[IoSlice::new(&[0])], 1)
        };
        // The write may also be refused because the journal or write-back holds a lock just then.
        self.can_refuse.store(self.is_xfs && (0..3).any(|_| probe().is_ok()), Ordering::Relaxed);
    }

    /// Whether `fallocate` reserves space here, as far as is known.
    pub fn can_allocate(&self) -> bool {
        self.can_allocate.load(Ordering::Relaxed)
    }

    /// Records that `fallocate` is not supported. Only the first caller gets the warning.
    pub fn stop_allocating(&self) -> Option<LogLine> {
        self.can_allocate.swap(false, Ordering::Relaxed).then(|| self.no_allocation_warning())
    }

    pub fn no_allocation_warning(&self) -> LogLine {
        let message = "the file system cannot reserve space; continuing without preallocation or a metadata log reserve";
        LogLine::new(Level::Warn, message, vec![("dir", self.dir.display().to_string())])
    }
}

/// Whether a block device, given by its directory in sysfs, needs pages to stay unchanged during their
/// write-back. Ceph RBD, DRBD, iSCSI with data digests and disks with protection information do.
#[must_use]
pub fn has_stable_writes(device: &Path) -> Option<bool> {
    queue_setting(device, "stable_writes").map(|flag| flag != 0)
}

/// A number in the `queue` directory of such a device.
#[must_use]
pub fn queue_setting(device: &Path, name: &str) -> Option<u64> {
    // A partition has the queue of its disk.
    let read = |queue: &str| fs::read_to_string(device.join(queue).join(name)).ok();
    read("queue").or_else(|| read("../queue"))?.trim().parse().ok()
}

/// A kind of operation that may hold the inode lock while it waits for the disk.
#[derive(Clone, Copy)]
pub enum Access {
    /// A read of bytes that may not be cached.
    Read,
    /// An append, `fallocate` or `ftruncate`.
    Write,
}

/// Operations in flight on worker threads for one file, by [`Access`].
#[derive(Default, Debug)]
pub struct LockUsers([AtomicU32; 2]);

/// Counts one operation until it is dropped.
pub struct LockUse(Arc<LockUsers>, Access);

impl LockUsers {
    pub fn enter(self: &Arc<Self>, access: Access) -> LockUse {
        self.0[access as usize].fetch_add(1, Ordering::Relaxed);
        LockUse(Arc::clone(self), access)
    }

    pub fn has(&self, access: Access) -> bool {
        self.0[access as usize].load(Ordering::Relaxed) > 0
    }
}

impl Drop for LockUse {
    fn drop(&mut self) {
        self.0.0[self.1 as usize].fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zfs_is_known_not_to_reserve_space() {
        assert!(!Volume::new(Path::new("/data"), 1, ZFS).can_allocate());
        assert!(Volume::new(Path::new("/data"), 1, XFS).can_allocate());
    }

    #[test]
    fn a_partition_has_the_stable_writes_of_its_disk() {
        let disk = std::env::temp_dir().join(format!("corelog-stable-{}", std::process::id()));
        ["queue", "sda1"].iter().for_each(|name| fs::create_dir_all(disk.join(name)).unwrap());
        assert_eq!(has_stable_writes(&disk), None);
        for (flag, expected) in [("0\n", false), ("1\n", true)] {
            fs::write(disk.join("queue/stable_writes"), flag).unwrap();
            assert_eq!(
                [has_stable_writes(&disk), has_stable_writes(&disk.join("sda1"))],
                [Some(expected); 2]
            );
        }
        fs::remove_dir_all(&disk).unwrap();
    }

    #[test]
    fn a_read_ahead_counts_as_small_only_if_it_is_known_to_be() {
        let disk = std::env::temp_dir().join(format!("corelog-ahead-{}", std::process::id()));
        ["queue", "sda1"].iter().for_each(|name| fs::create_dir_all(disk.join(name)).unwrap());
        let is_small = || Volume::new(&disk, 1, EXT4).on_device(&disk.join("sda1")).has_small_read_ahead;
        assert!(!is_small());
        for (kb, expected) in [("128\n", true), ("512\n", true), ("1024\n", false)] {
            fs::write(disk.join("queue/read_ahead_kb"), kb).unwrap();
            assert_eq!(is_small(), expected, "{kb}");
        }
        fs::remove_dir_all(&disk).unwrap();
    }

    #[test]
    fn probe_leaves_no_file_and_a_failed_one_means_no_refusal() {
        let dir = std::env::temp_dir().join(format!("corelog-refusal-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let volume = Volume::new(&dir, 1, XFS);
        volume.probe_refusal();
        fs::remove_dir(&dir).expect("it is empty");
        volume.probe_refusal();
        assert!(!volume.can_refuse());
    }
}
