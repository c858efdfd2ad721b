//! The content of `.lock`: in which run of the operating system the metadata log was last whole.
//!
//! Nothing is acknowledged from that log before it is synced. After a loss of power, what was not may be missing in any order, and
//! what lies behind damage was promised to nobody; after a kill damage has another reason. A start that is itself cut short must
//! not make the next one take the one for the other, so the new run is noted only when the log is whole again. Kafka leaves the
//! file empty, which says nothing: as if the system had run on.
//!
//! Zeros behind the name say that a sync has failed in that run (see [`unsynced`]). To make a file longer takes no room.
//!
//! The file is the one that is locked. Whoever opens it a second time and closes it gives the lock up, so it comes as a handle
//! that stays open.

use std::io;
use std::path::{Path, PathBuf};

use super::perform::is_full;
use super::unsynced;
use crate::file::{Disk, FileRef, read_full};

/// The length of `.lock` after a failed sync. The name of a run of the system, a UUID, is shorter.
pub const FAILED_SYNC_LEN: usize = 64;

/// What is to be written into `.lock` once the log is whole: the system was started anew.
#[derive(Clone, Debug)]
pub struct BootNote {
    dir: PathBuf,
    lock: FileRef,
    boot: Box<str>,
}

impl BootNote {
    /// Names the run of the system in the lock of a dir.
    #[must_use]
    pub fn new(dir: &Path, lock: FileRef, boot: &str) -> Self {
        Self { dir: dir.to_owned(), lock, boot: boot.into() }
    }

    /// The log dir.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes it, durable. Without room for it the next start takes this one for one that was cut short.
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

    /// Whether `.lock` names another run of the system than this one.
    pub fn is_pending(&self, disk: &dyn Disk) -> io::Result<bool> {
        let mut bytes = [0; FAILED_SYNC_LEN];
        let len = read_full(self.lock.get(disk)?, &mut bytes, 0)?;
        let name = bytes[..len].split(|byte| *byte == 0).next().unwrap_or_default();
        Ok(!name.is_empty() && name != self.boot.as_bytes())
    }

    /// Tells the next start that a sync has failed. Not durable: it matters only as long as the page cache lasts.
    pub fn mark_failed_sync(&self, disk: &dyn Disk) -> io::Result<()> {
        self.lock.get(disk)?.set_len(FAILED_SYNC_LEN as u64)
    }

    /// Whether a sync has failed in this run of the system, and the logs were not written again since.
    pub fn has_failed_sync(&self, disk: &dyn Disk) -> io::Result<bool> {
        Ok(self.lock.get(disk)?.len()? == FAILED_SYNC_LEN as u64 && !self.is_pending(disk)?)
    }
}

/// Looks whether the system was started anew since the log was last whole; the note that is owed then. Otherwise the run of the
/// system is noted at once: from here on the log is written in it. Before that, what a failed sync has left in memory goes to the disk.
pub fn restarted(disk: &dyn Disk, note: BootNote) -> io::Result<Option<BootNote>> {
    if note.is_pending(disk)? {
        return Ok(Some(note));
    }
    if note.has_failed_sync(disk)? {
        unsynced::write_logs_again(disk, &note.dir)?;
    }
    note.write(disk).map(|()| None)
}
