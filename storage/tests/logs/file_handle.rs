//! A segment's file is opened on first use, on any thread, while the log may replace the segment.

use std::io;
use std::path::Path;

use crate::support::mem::MemDisk;
use storage::file::{DirEntry, FileHandle};
use storage::{Disk, DiskSpace, File, OpenMode};

/// A disk on which the log marks the file as deleted just before an `open` takes effect.
struct Racing<'a>(&'a MemDisk, &'a FileHandle);

impl Disk for Racing<'_> {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        self.1.set_gone();
        self.0.open(path, mode)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.0.list(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.0.sync_dir(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.remove_dir_all(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.0.remove_file(path)
    }
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.0.create_dir(path)
    }
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.link(from, to)
    }
    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.0.space(path)
    }
}

#[test]
fn a_segment_that_is_replaced_during_its_open_is_not_read_from_its_replacement() {
    let disk = MemDisk::default();
    let path = Path::new("/data/0.log");
    disk.create_dir(Path::new("/data")).unwrap();
    disk.open(path, OpenMode::Create).unwrap();
    assert!(FileHandle::existing(path.into()).get(&disk).is_ok());

    let handle = FileHandle::existing(path.into());
    let error = handle.get(&Racing(&disk, &handle)).err().map(|error| error.kind());
    assert_eq!(error, Some(io::ErrorKind::NotFound));
    assert!(handle.get_if_open().is_none());
}
