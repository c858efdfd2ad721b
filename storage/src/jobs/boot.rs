//! The content of `.lock`: the id of the OS boot in which the metadata log was last consistent.
//!
//! That log acknowledges nothing before it is synced. After a power loss, unsynced writes may be missing in
//! any order, and records after the corruption were never acknowledged. After a kill, corruption has another
//! cause. An interrupted startup must not make the next one confuse the two, so the new boot id is recorded
//! only after recovery. Kafka leaves the file empty, which counts as no reboot.
//!
//! Zeros after the boot id mean that a sync failed in that boot (see [`unsynced`]). Extending a file needs no
//! free space.
//!
//! Closing a second descriptor of this file would release the lock, so it is passed as a handle that stays
//! open.

use std::io;
use std::path::{Path, PathBuf};

use super::perform::is_full;
use super::unsynced;
use crate::file::{Disk, FileRef, read_full};

/// The length of `.lock` after a failed sync. A boot id, a UUID, is shorter.
pub const FAILED_SYNC_LEN: usize = 64;

/// The boot id to write to `.lock` once the log has been recovered after a reboot.
#[derive(Clone, Debug)]
pub struct BootNote {
    dir: PathBuf,
    lock: FileRef,
    boot: Box<str>,
}

impl BootNote {
    /// Prepares to record the boot id `boot` in the `.lock` of `dir`.
    #[must_use]
    pub fn new(dir: &Path, lock: FileRef, boot: &str) -> Self {
        Self { dir: dir.to_owned(), lock, boot: boot.into() }
    }

    /// The log dir.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes and syncs the boot id. If the disk is full, the next startup treats this one as interrupted.
    pub fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        let write = || {
            let file = self.lock.get(disk)?;
            file.write_at(self.boot.as_bytes(), 0)?;
            file.set_len(self.boot.len() as u64)?;
            file.sync_all()?;
            disk.sync_dir(&self.dir)
        };
        write().or_else(|error| if is_full(&error) { Ok(()) } else { Err(error) })
    }

    /// Whether `.lock` has the id of a different boot.
    pub fn is_pending(&self, disk: &dyn Disk) -> io::Result<bool> {
        let mut bytes = [0; FAILED_SYNC_LEN];
        let len = read_full(self.lock.get(disk)?, &mut bytes, 0)?;
        let name = bytes[..len].split(|byte| *byte == 0).next().unwrap_or_default();
        Ok(!name.is_empty() && name != self.boot.as_bytes())
    }

    /// Records a failed sync for the next startup. Not durable: it matters only as long as the page cache
    /// lasts.
    pub fn mark_failed_sync(&self, disk: &dyn Disk) -> io::Result<()> {
        self.lock.get(disk)?.set_len(FAILED_SYNC_LEN as u64)
    }

    /// Whether a sync has failed in this OS boot, and the logs have not been rewritten since.
    pub fn has_failed_sync(&self, disk: &dyn Disk) -> io::Result<bool> {
        Ok(self.lock.get(disk)?.len()? == FAILED_SYNC_LEN as u64 && !self.is_pending(disk)?)
    }
}

/// Returns the pending note if the OS has rebooted since the log was last consistent. Otherwise rewrites the
/// data that a failed sync left in the page cache, and records the boot id at once, since the log is written
/// in this boot from now on.
pub fn restarted(disk: &dyn Disk, note: BootNote) -> io::Result<Option<BootNote>> {
    if note.is_pending(disk)? {
        return Ok(Some(note));
    }
    if note.has_failed_sync(disk)? {
        unsynced::write_logs_again(disk, &note.dir)?;
    }
    note.write(disk).map(|()| None)
}
