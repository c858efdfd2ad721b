//! The file traits implemented with the standard library, for tests and tools. The I/O layer has its own file
//! type for other system calls, and delegates directory operations to this module.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use protocol::Timestamp;

use crate::file::{DirEntry, Disk, DiskSpace, File, OpenMode};
use crate::names;

/// A disk of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct StdDisk;

struct StdFile(fs::File);

/// [`File::set_modified`] for a real file.
pub fn set_modified(file: &fs::File, time: Timestamp) -> io::Result<()> {
    file.set_modified(UNIX_EPOCH + Duration::from_millis(time.0.max(0) as u64))
}

impl File for StdFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        FileExt::read_at(&self.0, buf, position)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        FileExt::write_all_at(&self.0, bytes, position)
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

    fn allocate(&self, _from: u64, _len: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn set_modified(&self, time: Timestamp) -> io::Result<()> {
        set_modified(&self.0, time)
    }

    fn raw_fd(&self) -> Option<i32> {
        Some(self.0.as_raw_fd())
    }
}

/// A file that is already open, for a handle that must not be opened again.
#[must_use]
pub fn held(file: fs::File) -> Box<dyn File> {
    Box::new(StdFile(file))
}

/// Opens a file in the given mode, with close-on-exec.
pub fn open(path: &Path, mode: OpenMode) -> io::Result<fs::File> {
    let mut options = fs::OpenOptions::new();
    options.read(true);
    match mode {
        OpenMode::Read => &mut options,
        OpenMode::Write => options.write(true),
        OpenMode::Create => options.write(true).create(true).truncate(false),
        OpenMode::Truncate => options.write(true).create(true).truncate(true),
    };
    options.open(path)
}

/// Whether another entry beside the link leads to its target, as that of a topic that was created again.
fn is_target_shared(link: &Path) -> io::Result<bool> {
    let target = link.canonicalize()?;
    let mut others = fs::read_dir(link.parent().unwrap_or(link))?.flatten().map(|entry| entry.path());
    Ok(others.any(|other| other != link && other.canonicalize().is_ok_and(|it| it == target)))
}

impl Disk for StdDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        Ok(Box::new(StdFile(open(path, mode)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        if path.is_symlink() && path.is_dir() && !is_target_shared(path)? {
            // The directory behind the link may be a mount point, or hold other files than the log's.
            for entry in self.list(path)?.iter().filter(|it| !it.is_dir && names::is_log_file(&it.name)) {
                fs::remove_file(path.join(&entry.name))?;
            }
        }
        // Removing an empty directory needs no descriptor.
        fs::remove_dir(path).or_else(|_| fs::remove_dir_all(path))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn is_link(&self, path: &Path) -> bool {
        path.is_symlink()
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            // The entry's type saves a `stat` for each of perhaps ten thousand directories. Symbolic links
            // are followed.
            let metadata = entry.file_type().and_then(|kind| match () {
                () if kind.is_dir() => Ok(None),
                () if kind.is_symlink() => entry.path().metadata().map(Some),
                () => entry.metadata().map(Some),
            });
            let file = match metadata {
                Ok(metadata) => metadata.filter(|metadata| !metadata.is_dir()),
                // A link without a target may stand for a partition on a disk that is not mounted.
                Err(error) if error.kind() == ErrorKind::NotFound && entry.path().is_symlink() => None,
                // Removed since the directory was read.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let modified = file.as_ref().and_then(|file| file.modified().ok());
            let modified = modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            entries.push(DirEntry {
                name,
                is_dir: file.is_none(),
                len: file.map_or(0, |file| file.len()),
                modified: modified.map_or(Timestamp::NONE, |since| Timestamp(since.as_millis() as i64)),
            });
        }
        entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        fs::File::open(path)?.sync_all()
    }

    fn space(&self, _path: &Path) -> io::Result<DiskSpace> {
        Err(ErrorKind::Unsupported.into())
    }
}
