//! The real disk behind the file trait, for jobs and for opening what the loop then works on by descriptor.
//!
//! Everything here may block; only job threads, the start of a node and an occasional open on a core come here.

use std::fs;
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use storage::file::DirEntry;
use storage::jobs::disk::{self, StdDisk};
use storage::{Disk, File, OpenMode, Room};

use crate::sys;

/// The filesystem of this machine.
#[derive(Default, Debug)]
pub struct RealDisk {
    /// Log dirs, open since before anything was written there. What the kernel could not write it tells once to everybody who was
    /// there before; who comes later may not hear of it. Two log dirs may lie on one filesystem.
    log_dirs: Vec<(PathBuf, fs::File)>,
}

/// A file of it.
struct RealFile(fs::File);

impl File for RealFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        self.0.read_at(buf, position)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, position)
    }

    fn write_vectored_at(&self, bytes: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        sys::file::pwritev(self.0.as_raw_fd(), bytes, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.0.sync_all()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn allocate(&self, from: u64, len: u64) -> io::Result<()> {
        sys::file::allocate_keeping_size(self.0.as_raw_fd(), from, len)
    }

    fn raw_fd(&self) -> Option<i32> {
        Some(self.0.as_raw_fd())
    }
}

impl RealDisk {
    /// With these log dirs. Whoever uses one that cannot be opened finds out what is wrong with it.
    pub fn with<'a>(log_dirs: impl Iterator<Item = &'a PathBuf>) -> Self {
        let log_dirs = log_dirs.filter_map(|dir| Some((dir.clone(), fs::File::open(dir).ok()?)));
        Self { log_dirs: log_dirs.collect() }
    }

    /// The log dir that a path lies in, as it was opened at the start.
    fn log_dir_of(&self, path: &Path) -> Option<&fs::File> {
        // One may be mounted inside another.
        let around = self.log_dirs.iter().filter(|(log_dir, _)| path.starts_with(log_dir));
        around.max_by_key(|(log_dir, _)| log_dir.as_os_str().len()).map(|(_, open)| open)
    }
}

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        Ok(Box::new(RealFile(disk::open(path, mode)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        StdDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        StdDisk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        StdDisk.remove_dir_all(path)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        StdDisk.create_dir(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        StdDisk.link(from, to)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        StdDisk.list(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        match (StdDisk.sync_dir(path), self.log_dir_of(path)) {
            // Without a descriptor for it, what is open already does as well, if for more.
            (Err(error), Some(open)) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) => {
                sys::file::sync_filesystem(open.as_raw_fd())
            }
            (synced, _) => synced,
        }
    }

    fn sync_below(&self, path: &Path) -> io::Result<()> {
        match self.log_dir_of(path) {
            Some(open) => sys::file::sync_filesystem(open.as_raw_fd()),
            None => sys::file::sync_filesystem(fs::File::open(path)?.as_raw_fd()),
        }
    }

    fn room(&self, path: &Path) -> io::Result<Room> {
        sys::file::room(path)
    }
}
