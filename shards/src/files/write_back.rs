//! The part of an open file that its gate holds, and the system calls of write-back.
//!
//! Invariant: no write error is lost. The kernel reports one once to each open descriptor, so the gate waits
//! on a descriptor of its own, and the file's next sync still fails. From then on every sync in the log dir
//! fails, that of the checkpoints included, which takes it offline. The metadata log reports its own errors.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::{fs, io};

use broker::messages::log::{Level, LogLine};
use storage::jobs::boot::BootNote;
use storage::jobs::disk::StdDisk;

use super::closer;
use super::gate::FileKey;
use crate::sys;

/// The failed writes of a log dir.
#[derive(Debug)]
pub struct Failures {
    pub lock: BootNote,
    is_marked: AtomicBool,
    has_failed_write_back: AtomicBool,
}

pub struct OpenFile {
    /// `None` only during the drop.
    file: Option<fs::File>,
    pub key: FileKey,
    device: u64,
    pub failures: Option<Arc<Failures>>,
    /// Held during an inline append, and while write-back starts. Write-back allocates blocks with the file's
    /// extents locked, and may read a bitmap or wait for the journal meanwhile. An append would sleep then.
    pub extents: Mutex<()>,
}

/// A range under write-back.
pub struct Started {
    /// Closed before `file`, so that it is not the last descriptor of a deleted segment.
    own: fs::File,
    file: Arc<OpenFile>,
    range: Range<u64>,
    was_dirty: bool,
}

impl Failures {
    pub fn new(lock: BootNote) -> Self {
        Self { lock, is_marked: AtomicBool::new(false), has_failed_write_back: AtomicBool::new(false) }
    }

    /// Records a failed sync for the log dir, on the thread that gets the error and before the process can
    /// exit because of it. The kernel does not report the error again after a restart.
    pub fn sync_failed(&self) {
        if !self.is_marked.load(Ordering::Relaxed) && self.lock.mark_failed_sync(&StdDisk).is_ok() {
            self.is_marked.store(true, Ordering::Relaxed);
        }
    }

    /// Completes a sync that the kernel has reported as successful.
    pub fn check_write_back(&self) -> io::Result<()> {
        let has_failed = self.has_failed_write_back.load(Ordering::Acquire);
        if has_failed { Err(io::Error::from_raw_os_error(libc::EIO)) } else { Ok(()) }
    }

    pub(super) fn on_write_back_failed(&self, error: &io::Error, log: impl Fn(LogLine)) {
        let is_first = !self.has_failed_write_back.swap(true, Ordering::AcqRel);
        self.sync_failed();
        if is_first {
            let fields = vec![("dir", self.lock.dir().display().to_string()), ("error", error.to_string())];
            log(LogLine::new(
                Level::Error,
                "write-back failed; the log dir goes offline at its next sync",
                fields,
            ));
        }
    }
}

impl OpenFile {
    pub fn new(file: fs::File, path: &Path, device: u64, failures: Option<Arc<Failures>>) -> Arc<Self> {
        let mut hasher = DefaultHasher::new();
        path.as_os_str().hash(&mut hasher);
        let key = FileKey(hasher.finish());
        Arc::new(Self { file: Some(file), key, device, failures, extents: Mutex::default() })
    }

    pub fn file(&self) -> &fs::File {
        self.file.as_ref().expect("the file is set until the drop")
    }

    /// `None` if there is nothing to wait for, or no descriptor to wait on.
    pub fn start_write_back(self: Arc<Self>, range: Range<u64>) -> Option<Started> {
        let fd = self.file().as_raw_fd();
        let size = range.end - range.start;
        let dirty_bytes = sys::file::cached(fd, range.start, size).map_or(size, |cached| cached.dirty);
        if dirty_bytes == 0 {
            return None;
        }
        let extents = self.extents.lock();
        sys::file::start_write_back(fd, range.clone());
        drop(extents);
        let own = sys::file::open_again(fd, 0).ok()?;
        Some(Started { own, file: self, range, was_dirty: dirty_bytes >= size / 2 })
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        if let Some(file) = self.file.take() {
            closer::close(self.device, file);
        }
    }
}

impl Started {
    /// Returns whether the device has written most of the range.
    pub fn wait(self, log: impl Fn(LogLine)) -> bool {
        let result = sys::file::wait_for_write_back(self.own.as_raw_fd(), self.range.clone());
        match (result, &self.file.failures) {
            (Ok(()), _) => return self.was_dirty,
            (Err(error), _) if !is_write_error(&error) => {}
            (Err(error), Some(failures)) => failures.on_write_back_failed(&error, log),
            (Err(_), None) => {}
        }
        false
    }
}

/// `sync_file_range` also fails if it is interrupted, or if a seccomp filter or a sandbox lacks the call.
fn is_write_error(error: &io::Error) -> bool {
    use libc::{EACCES, EINTR, EINVAL, ENOSYS, EOPNOTSUPP, EPERM};
    !matches!(error.raw_os_error(), Some(EINTR | ENOSYS | EPERM | EACCES | EINVAL | EOPNOTSUPP))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsupported_sync_file_range_is_not_a_write_error() {
        let errors = [libc::ENOSYS, libc::EINVAL, libc::EOPNOTSUPP, libc::EIO, libc::ENOSPC, libc::EDQUOT];
        let fails = errors.map(|errno| is_write_error(&io::Error::from_raw_os_error(errno)));
        assert_eq!(fails, [false, false, false, true, true, true]);
    }
}
