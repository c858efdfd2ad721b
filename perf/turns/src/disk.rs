//! The real file system, which always reports plenty of free space.

use std::io;
use std::path::Path;

use storage::file::{DirEntry, Disk, DiskSpace, File, OpenMode};
use storage::jobs::disk::StdDisk;

const SIZE_BYTES: u64 = 1 << 40;

pub struct RoomyDisk;

impl Disk for RoomyDisk {
    fn space(&self, _: &Path) -> io::Result<DiskSpace> {
        Ok(DiskSpace { total_bytes: SIZE_BYTES, free_bytes: SIZE_BYTES / 2 })
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        StdDisk.open(path, mode)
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
        StdDisk.sync_dir(path)
    }
}
