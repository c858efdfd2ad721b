//! A copy-on-write disk: writes stay in memory, and later reads see them.
//!
//! It lets log recovery run on a directory that must not change.
//!
//! Invariants:
//! - no underlying file is opened for writing;
//! - truncating a file, or overwriting it with identical bytes, copies nothing; any other change copies the
//!   file, up to [`COPY_BYTES_MAX`].

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protocol::Timestamp;
use storage::file::{DirEntry, read_full};
use storage::jobs::disk::StdDisk;
use storage::{Disk, DiskSpace, File, OpenMode};

/// Recovery only truncates larger files, or overwrites them with identical bytes.
const COPY_BYTES_MAX: u64 = 256 << 20;

#[derive(Clone, Default)]
pub struct Overlay(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The files that differ from the underlying disk; `None` for a deleted file.
    changed: BTreeMap<PathBuf, Option<Arc<Mutex<Content>>>>,
    dirs: Vec<PathBuf>,
}

enum Content {
    /// A prefix of an underlying file.
    Below(Box<dyn File>, u64),
    Own(Vec<u8>),
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Content {
    fn len(&self) -> u64 {
        match self {
            Self::Below(_, len) => *len,
            Self::Own(bytes) => bytes.len() as u64,
        }
    }

    /// Whether the file is not copied yet and already has these bytes at `position`.
    fn is_same_below(&self, bytes: &[u8], position: u64) -> io::Result<bool> {
        let Self::Below(file, len) = self else { return Ok(false) };
        if position + bytes.len() as u64 > *len {
            return Ok(false);
        }
        let mut held = vec![0; bytes.len()];
        Ok(read_full(&**file, &mut held, position)? == bytes.len() && held == bytes)
    }

    /// Copies the file into memory if needed, and returns its bytes.
    fn own(&mut self) -> io::Result<&mut Vec<u8>> {
        if let Self::Below(file, len) = self {
            if *len > COPY_BYTES_MAX {
                return Err(io::Error::new(ErrorKind::Unsupported, "too large to be written to in memory"));
            }
            let mut bytes = vec![0; *len as usize];
            let read = read_full(&**file, &mut bytes, 0)?;
            bytes.truncate(read);
            *self = Self::Own(bytes);
        }
        match self {
            Self::Own(bytes) => Ok(bytes),
            Self::Below(..) => Err(ErrorKind::Other.into()),
        }
    }
}

impl Overlay {
    /// The files that differ from the underlying disk.
    pub fn changes(&self) -> Vec<(PathBuf, Change)> {
        let state = lock(&self.0);
        let changed = state.changed.iter().filter_map(|(path, content)| {
            let before = path.symlink_metadata().ok().map(|metadata| metadata.len());
            let change = match (before, content) {
                (None, None) => return None,
                (Some(_), None) => Change::Removed,
                (None, Some(_)) => Change::Created,
                (Some(before), Some(content)) => match &*lock(content) {
                    Content::Below(_, len) if *len == before => return None,
                    Content::Below(_, len) => Change::Cut(before - len),
                    Content::Own(bytes) if std::fs::read(path).is_ok_and(|now| now == *bytes) => return None,
                    Content::Own(_) => Change::Written,
                },
            };
            Some((path.clone(), change))
        });
        changed.collect()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    Created,
    Written,
    /// The number of bytes removed.
    Cut(u64),
    Removed,
}

impl Disk for Overlay {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>> {
        let mut state = lock(&self.0);
        let content = match state.changed.get(path) {
            Some(Some(content)) => Some(Arc::clone(content)),
            Some(None) => None,
            None => match StdDisk.open(path, OpenMode::Read) {
                Ok(file) => {
                    let len = file.len()?;
                    let content = Arc::new(Mutex::new(Content::Below(file, len)));
                    if mode == OpenMode::Read {
                        return Ok(Box::new(Opened(content)));
                    }
                    Some(content)
                }
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                Err(error) => return Err(error),
            },
        };
        let content = match (content, mode) {
            (Some(content), _) => content,
            (None, OpenMode::Read | OpenMode::Write) => return Err(ErrorKind::NotFound.into()),
            (None, OpenMode::Create | OpenMode::Truncate) => Arc::new(Mutex::new(Content::Own(Vec::new()))),
        };
        if mode == OpenMode::Truncate {
            *lock(&content) = Content::Own(Vec::new());
        }
        state.changed.insert(path.to_owned(), Some(Arc::clone(&content)));
        Ok(Box::new(Opened(content)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if from.is_dir() {
            return Err(ErrorKind::Unsupported.into());
        }
        self.open(from, OpenMode::Write)?;
        let mut state = lock(&self.0);
        let content = state.changed.insert(from.to_owned(), None).flatten();
        state.changed.insert(to.to_owned(), content);
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.open(path, OpenMode::Read)?;
        lock(&self.0).changed.insert(path.to_owned(), None);
        Ok(())
    }

    fn remove_dir_all(&self, _: &Path) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        if path.exists() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        lock(&self.0).dirs.push(path.to_owned());
        Ok(())
    }

    fn link(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let state = lock(&self.0);
        let mut entries = match StdDisk.list(path) {
            Err(error) if error.kind() == ErrorKind::NotFound && state.dirs.iter().any(|dir| dir == path) => {
                Vec::new()
            }
            entries => entries?,
        };
        let name = |path: &Path| path.file_name().map(|name| name.to_string_lossy().into_owned());
        for (changed, content) in state.changed.iter().filter(|(changed, _)| changed.parent() == Some(path)) {
            let Some(name) = name(changed) else { continue };
            let modified = entries.iter().find(|entry| entry.name == name).map(|entry| entry.modified);
            entries.retain(|entry| entry.name != name);
            if let Some(content) = content {
                let len = lock(content).len();
                let modified = modified.unwrap_or(Timestamp::NONE);
                entries.push(DirEntry { name, is_dir: false, len, modified });
            }
        }
        entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn space(&self, _: &Path) -> io::Result<DiskSpace> {
        Err(ErrorKind::Unsupported.into())
    }
}

struct Opened(Arc<Mutex<Content>>);

impl File for Opened {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        let content = lock(&self.0);
        let readable = content.len().saturating_sub(position).min(buf.len() as u64) as usize;
        match &*content {
            Content::Below(file, _) => file.read_at(&mut buf[..readable], position),
            Content::Own(bytes) => {
                let from = position as usize;
                buf[..readable].copy_from_slice(bytes.get(from..from + readable).unwrap_or_default());
                Ok(readable)
            }
        }
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let from = position as usize;
        let mut content = lock(&self.0);
        // After a kill startup rewrites the tail of the metadata log in place, and its segments may be large.
        if content.is_same_below(bytes, position)? {
            return Ok(());
        }
        let own = content.own()?;
        let end = from + bytes.len();
        if own.len() < end {
            own.resize(end, 0);
        }
        own[from..end].copy_from_slice(bytes);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut content = lock(&self.0);
        if let Content::Below(_, now) = &mut *content
            && len <= *now
        {
            *now = len;
            return Ok(());
        }
        content.own()?.resize(len as usize, 0);
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.0).len())
    }

    fn allocate(&self, _: u64, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlay_writes_are_readable_and_change_no_file() {
        let dir = std::env::temp_dir().join(format!("corelog-overlay-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let path = |name: &str| dir.join(name);
        for name in ["cut", "written", "removed", "read", "renamed", "same"] {
            std::fs::write(path(name), b"0123456789").unwrap();
        }
        let disk = Overlay::default();
        disk.open(&path("cut"), OpenMode::Write).unwrap().set_len(4).unwrap();
        disk.open(&path("written"), OpenMode::Write).unwrap().write_at(b"xyz", 9).unwrap();
        disk.open(&path("same"), OpenMode::Write).unwrap().write_at(b"3", 3).unwrap();
        disk.remove_file(&path("removed")).unwrap();
        disk.write_atomic(&path("made"), b"new").unwrap();
        disk.rename(&path("renamed"), &path("moved")).unwrap();
        let read = |name: &str| disk.read_all(&path(name), 100).ok();
        assert_eq!(read("cut").as_deref(), Some(&b"0123"[..]));
        assert_eq!(read("written").as_deref(), Some(&b"012345678xyz"[..]));
        assert_eq!((read("removed"), read("renamed")), (None, None));
        assert_eq!(read("moved").as_deref(), Some(&b"0123456789"[..]));
        let names: Vec<String> = disk.list(&dir).unwrap().into_iter().map(|entry| entry.name).collect();
        assert_eq!(names, ["cut", "made", "moved", "read", "same", "written"]);
        let changes =
            disk.changes().into_iter().map(|(path, change)| (path.file_name().unwrap().to_owned(), change));
        let expected = [
            ("cut", Change::Cut(6)),
            ("made", Change::Created),
            ("moved", Change::Created),
            ("removed", Change::Removed),
            ("renamed", Change::Removed),
            ("written", Change::Written),
        ];
        assert_eq!(changes.collect::<Vec<_>>(), expected.map(|(name, change)| (name.into(), change)));
        for name in ["cut", "written", "removed", "read", "renamed", "same"] {
            assert_eq!(std::fs::read(path(name)).unwrap(), b"0123456789");
        }
        assert!(!path("made").exists());
        std::fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn identical_overwrite_succeeds_above_the_copy_limit() {
        let path = std::env::temp_dir().join(format!("corelog-overlay-large-{}", std::process::id()));
        std::fs::File::create(&path).unwrap().set_len(COPY_BYTES_MAX + 1).unwrap();
        let disk = Overlay::default();
        let file = disk.open(&path, OpenMode::Write).unwrap();
        file.write_at(&[0; 10], COPY_BYTES_MAX - 9).unwrap();
        assert_eq!(disk.changes(), []);
        assert!(file.write_at(&[1], 0).is_err());
        std::fs::remove_file(&path).unwrap();
    }
}
