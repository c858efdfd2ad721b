//! Direct I/O for data that is not in the page cache.
//!
//! A lagging consumer reads much data, once. Buffered reads would evict pages that other readers need, while
//! direct I/O reuses its buffers. Direct I/O is not used if the kernel cannot report cached pages (before
//! 6.5), if the filesystem rejects it, or if the disk is so slow that caching for the next reader matters
//! more.
//!
//! A direct read waits only for the transfer. It does not wait for space in the disk's queue, or for
//! write-back of dirty pages, which would block appends to the file. A read that cannot start immediately, or
//! is short, is retried through the page cache.

use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use bytes::Bytes;
use protocol::{Map, Mono};
use storage::FileRef;

use crate::files::page_cache::{Location, Mincore, locate, whole_pages};
use crate::files::{closer, disk};
use crate::sys::aligned_buffers::{ALIGNED_BUFFER_SIZE, AlignedBuffer, AlignedBuffers};
use crate::sys::file::{self, open_direct, read_direct};

/// Direct reads begin and end at multiples of this, which suits every sector size. The kernel's pages may be
/// larger.
const PAGE_SIZE: u64 = 4096;
/// A range counts as cached only if this many bytes after it are cached too. A shorter cached stretch is just
/// the read-ahead of a small read, and reading it would keep triggering read-ahead.
const AHEAD_SIZE: u64 = 2 << 20;
/// The most files kept open for direct I/O.
const FILES_MAX: usize = 64;
/// How long files and buffers are kept after the last read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// A disk is slow if it takes longer than this per in-flight read.
const SLOW_NS: u64 = 500_000;
/// This many consecutive slow reads suspend direct I/O, if they also last this long. A fast disk pauses
/// too, and reads through the page cache take twice the CPU.
const SLOW_COUNT: u32 = 32;
const SLOW_TIME: Duration = Duration::from_secs(1);
/// How long direct I/O is suspended on a slow disk.
const BACKOFF: Duration = Duration::from_secs(5);

/// How a range is best read.
pub enum ReadMethod {
    /// The whole range is in the page cache.
    Cached,
    /// By a kernel thread, through the page cache.
    Kernel,
    /// With direct I/O.
    Direct(DirectRead),
}

/// A file that is open for direct I/O. It is closed in the background, since it may be the last descriptor of
/// a deleted segment.
struct DirectFile {
    /// `None` only during the drop.
    file: Option<fs::File>,
    device: u64,
}

impl Drop for DirectFile {
    fn drop(&mut self) {
        if let Some(file) = self.file.take() {
            closer::close(self.device, file);
        }
    }
}

/// A read in flight.
pub struct DirectRead {
    file: Arc<DirectFile>,
    /// The file's key in `Direct::opened`.
    key: usize,
    buffer: AlignedBuffer,
    position: u64,
    len: usize,
    /// The file's length when the read started.
    end: u64,
    began: Mono,
    /// The reads in flight when this read started, including itself.
    concurrency: u64,
}

impl DirectRead {
    /// The `O_DIRECT` descriptor.
    pub fn fd(&self) -> i32 {
        self.file.file.as_ref().map_or(-1, fs::File::as_raw_fd)
    }

    /// The requested position and length.
    pub fn range(&self) -> (u64, usize) {
        (self.position, self.len)
    }

    /// The page-aligned position and length of the range, and the destination buffer.
    pub fn pages(&mut self) -> (u64, usize, &mut AlignedBuffer) {
        let (begin, len) = pages(self.position, self.len);
        (begin, len, &mut self.buffer)
    }

    /// Reads on this thread.
    pub fn perform(&mut self) -> io::Result<usize> {
        let fd = self.fd();
        let (position, len, buffer) = self.pages();
        read_direct(fd, buffer, len, position)
    }

    /// The requested bytes, if the kernel has read enough.
    fn take(self, filled: usize) -> Option<Bytes> {
        let skip = (self.position % PAGE_SIZE) as usize;
        let len = self.end.saturating_sub(self.position).min(self.len as u64) as usize;
        let range = skip..skip + len;
        // SAFETY: `filled` is the number of bytes that the kernel has written to the buffer.
        (range.end <= filled).then(|| Bytes::from_owner(unsafe { self.buffer.filled(filled, range) }))
    }
}

fn pages(position: u64, len: usize) -> (u64, usize) {
    let (begin, size) = whole_pages(position, len as u64, PAGE_SIZE);
    (begin, size as usize)
}

/// Whether `sendfile` can send an older range without waiting. Pages count as cached while the kernel is
/// still reading them ahead.
pub fn is_sendable(fd: i32, position: u64, len: u64) -> bool {
    locate(fd, position, len + AHEAD_SIZE, Mincore::Never) == Location::Cached
        && !file::would_block(fd, position + len.saturating_sub(1))
}

struct Opened {
    /// Keeps the file handle alive, so that no other file gets its address, which is the map key.
    _file: FileRef,
    /// `None` if the filesystem rejects direct I/O.
    direct: Option<Arc<DirectFile>>,
    used_at: Mono,
}

/// A core's direct I/O state.
#[derive(Default)]
pub struct Direct {
    buffers: AlignedBuffers,
    opened: Map<usize, Opened>,
    in_flight: u64,
    slow_count: u32,
    /// When the first of the consecutive slow reads ended.
    slow_since: Mono,
    suspended_until: Mono,
    used_at: Mono,
    next_expiry_at: Mono,
    /// The number of successful direct reads.
    pub count: u64,
}

impl Direct {
    /// Chooses the read method for a range of a file.
    pub fn way(&mut self, file: &FileRef, fd: i32, position: u64, len: usize, now: Mono) -> ReadMethod {
        if pages(position, len).1 > ALIGNED_BUFFER_SIZE {
            return ReadMethod::Kernel;
        }
        let end = match locate(fd, position, len as u64 + AHEAD_SIZE, Mincore::Never) {
            Location::Cached => return ReadMethod::Cached,
            Location::Disk(Some(end)) if now >= self.suspended_until => end,
            Location::Disk(_) => return ReadMethod::Kernel,
        };
        let key = Arc::as_ptr(file) as usize;
        if !self.opened.contains_key(&key) && self.opened.len() == FILES_MAX {
            return ReadMethod::Kernel;
        }
        let opened = self.opened.entry(key).or_insert_with(|| {
            let device = disk::device_of(file);
            let direct =
                open_direct(fd).ok().map(|direct| Arc::new(DirectFile { file: Some(direct.into()), device }));
            Opened { _file: file.clone(), direct, used_at: now }
        });
        opened.used_at = now;
        let Some(file) = opened.direct.clone() else { return ReadMethod::Kernel };
        let Some(buffer) = self.buffers.take() else { return ReadMethod::Kernel };
        self.in_flight += 1;
        self.used_at = now;
        ReadMethod::Direct(DirectRead {
            file,
            key,
            buffer,
            position,
            len,
            end,
            began: now,
            concurrency: self.in_flight,
        })
    }

    /// The bytes read; `None` if the read must be retried through the page cache.
    pub fn completed(&mut self, read: DirectRead, outcome: Result<usize, i32>, now: Mono) -> Option<Bytes> {
        self.in_flight -= 1;
        if matches!(outcome, Err(libc::EINVAL | libc::EOPNOTSUPP))
            && let Some(opened) = self.opened.get_mut(&read.key)
        {
            opened.direct = None;
        }
        let is_slow = outcome.is_err() || now.0.saturating_sub(read.began.0) / read.concurrency > SLOW_NS;
        self.maybe_suspend(now, is_slow);
        let bytes = read.take(outcome.ok()?)?;
        self.count += 1;
        Some(bytes)
    }

    fn maybe_suspend(&mut self, now: Mono, is_slow: bool) {
        if self.slow_count == 0 {
            self.slow_since = now;
        }
        self.slow_count = if is_slow { self.slow_count + 1 } else { 0 };
        if self.slow_count >= SLOW_COUNT && now.since(self.slow_since) >= SLOW_TIME {
            self.slow_count = 0;
            self.suspended_until = now.after(BACKOFF);
        }
    }

    /// Frees idle descriptors and buffers. Called once a turn.
    pub fn expire(&mut self, now: Mono) {
        if now < self.next_expiry_at || (self.opened.is_empty() && self.buffers.size() == 0) {
            return;
        }
        self.next_expiry_at = now.after(IDLE_TIMEOUT / 2);
        self.opened.retain(|_, opened| now.since(opened.used_at) < IDLE_TIMEOUT);
        if now.since(self.used_at) >= IDLE_TIMEOUT {
            self.buffers.clear();
        }
    }

    /// The memory held by direct I/O buffers, in bytes.
    pub fn memory(&self) -> usize {
        self.buffers.size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_io_is_suspended_on_a_slow_disk_but_not_after_a_pause() {
        let mut direct = Direct::default();
        (0..3_000).for_each(|ms| direct.maybe_suspend(Mono(0).after_ms(ms), ms % 1_000 < 300));
        assert_eq!(direct.suspended_until, Mono(0));
        (3_000..=4_000).for_each(|ms| direct.maybe_suspend(Mono(0).after_ms(ms), true));
        assert_eq!(direct.suspended_until, Mono(0).after_ms(4_000).after(BACKOFF));
    }
}
