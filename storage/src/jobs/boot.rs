//! The content of `.lock`: the id of the OS boot in which the log dir was last written.
//!
//! After a power loss, unsynced writes may be missing in any order, so corruption among them is a torn tail.
//! After a kill, corruption has another cause, and a voter must not truncate its metadata log for it. An
//! interrupted startup must not make the next one confuse the two, so the new boot id is recorded only after
//! that log is recovered. Kafka leaves the file empty, which counts as no reboot.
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
/// Releases up to 0.5.0 may have left this after the boot id.
const RECOVERING: u8 = b'+';

/// The `.lock` of a log dir, and the id of this boot.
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
        let write = |text: &[u8]| {
            let file = self.lock.get(disk)?;
            if text.is_empty() {
                file.set_len(file.len()?.max(1))?;
            } else {
                file.write_at(text, 0)?;
                file.set_len(text.len() as u64)?;
            }
            file.sync_all()?;
            disk.sync_dir(&self.dir)
        };
        // An empty file would hide the next power loss. A zero byte takes no space, and is no boot's id.
        write(self.boot.as_bytes())
            .or_else(|error| if is_full(&error) { write(&[]) } else { Err(error) })
            .or_else(|error| if is_full(&error) { Ok(()) } else { Err(error) })
    }

    /// Whether `.lock` has the id of a different boot.
    pub fn is_pending(&self, disk: &dyn Disk) -> io::Result<bool> {
        let text = self.read(disk)?.unwrap_or_default();
        let id = text.trim_suffix(&[RECOVERING]);
        Ok(!id.is_empty() && id != self.boot.as_bytes())
    }

    /// The bytes before the first zero; `None` if the file is empty.
    fn read(&self, disk: &dyn Disk) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = [0; FAILED_SYNC_LEN];
        let len = read_full(self.lock.get(disk)?, &mut bytes, 0)?;
        Ok((len > 0).then(|| bytes.into_iter().take_while(|byte| *byte != 0).collect()))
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

/// Returns the note if the machine has rebooted since the last run. Otherwise rewrites
/// the data that a failed sync left in the page cache, and records the boot id at once, since the logs are
/// written in this boot from now on.
pub fn restarted(disk: &dyn Disk, note: BootNote) -> io::Result<Option<BootNote>> {
    if note.is_pending(disk)? {
        return Ok(Some(note));
    }
    if note.has_failed_sync(disk)? {
        unsynced::write_logs_again(disk, &note.dir)?;
    }
    note.write(disk).map(|()| None)
}
