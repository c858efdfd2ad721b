//! Disk space that a log dir reserves for the writes needed to recover from a full disk: votes, metadata
//! records and checkpoints.
//!
//! It is a file without a name (`O_TMPFILE`), so the log dir contains only files that Kafka knows, and the
//! space is free again when the process ends. A file system without `O_TMPFILE` or `fallocate` has no
//! reserve.
//!
//! Invariant: appends, which consume space permanently, leave a quarter of the reserve for file replacements.

use std::fs;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::FallocateFlags;
use storage::file::ReserveUse;
use storage::jobs::perform::is_full;

use crate::sys;

/// The reserve is the file system's size divided by this, up to `SIZE_BYTES_MAX`.
const SIZE_DIVISOR: u64 = 32;
const SIZE_BYTES_MAX: u64 = 8 << 20;
/// Space is taken and released in multiples of this.
const PIECE_BYTES: u64 = 16 << 10;
/// The maximum attempts of a write that uses the reserve. Retries are needed because another writer may take
/// the released space first.
const ATTEMPTS_MAX: usize = 4;

#[derive(Debug)]
pub struct Reserve {
    file: fs::File,
    target_bytes: u64,
    held_bytes: u64,
    /// The largest size that the reserve has had. It is below the target if the node started on a full disk.
    peak_bytes: u64,
}

impl Reserve {
    /// An empty reserve on the file system of `dir`.
    pub fn create(dir: &Path) -> io::Result<Self> {
        let file = fs::File::options().write(true).custom_flags(libc::O_TMPFILE).mode(0o600).open(dir)?;
        let target_bytes = (sys::file::space(dir)?.total_bytes / SIZE_DIVISOR).min(SIZE_BYTES_MAX);
        Ok(Self {
            file,
            target_bytes: target_bytes.next_multiple_of(PIECE_BYTES),
            held_bytes: 0,
            peak_bytes: 0,
        })
    }

    /// Grows the reserve towards its target, as far as free space allows.
    pub fn refill(&mut self) {
        let mut step_bytes = SIZE_BYTES_MAX;
        while step_bytes >= PIECE_BYTES && self.held_bytes < self.target_bytes {
            let len = step_bytes.min(self.target_bytes - self.held_bytes);
            match rustix::fs::fallocate(&self.file, FallocateFlags::KEEP_SIZE, self.held_bytes, len)
                .map_err(io::Error::from)
            {
                Ok(()) if self.file.set_len(self.held_bytes + len).is_ok() => self.held_bytes += len,
                Err(error) if is_full(&error) => step_bytes /= 2,
                _ => break,
            }
        }
        self.peak_bytes = self.peak_bytes.max(self.held_bytes);
    }

    /// See [`storage::Disk::use_reserve`].
    pub fn lend(&mut self, usage: ReserveUse, write: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        let (size_bytes, floor_bytes) = match usage {
            ReserveUse::Append(size_bytes) => (size_bytes, self.peak_bytes / 4),
            ReserveUse::Replace(size_bytes) => (size_bytes, 0),
        };
        let step_bytes = size_bytes.next_multiple_of(PIECE_BYTES) + PIECE_BYTES;
        let mut result = Err(io::ErrorKind::StorageFull.into());
        for _ in 0..ATTEMPTS_MAX {
            let left_bytes = self.held_bytes.saturating_sub(step_bytes);
            if !result.as_ref().is_err_and(is_full) || self.held_bytes == 0 || left_bytes < floor_bytes {
                break;
            }
            self.file.set_len(left_bytes)?;
            self.held_bytes = left_bytes;
            result = write();
        }
        self.refill();
        result
    }
}
