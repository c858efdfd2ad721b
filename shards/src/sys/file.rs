//! File system calls that the standard library does not wrap.
//!
//! A segment's descriptor is a raw integer, because the file trait returns it that way. The caller keeps the
//! file open during the call.

use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{BorrowedFd, OwnedFd, RawFd};
use std::os::unix::fs::OpenOptionsExt;

use bytes::BytesMut;
use rustix::fs::{Access, AtFlags, CWD, OFlags};
use rustix::io::{Errno, ReadWriteFlags};
use storage::DiskSpace;

use super::aligned_buffers::{ALIGNED_BUFFER_SIZE, AlignedBuffer};
use super::check;

/// Slices of one vectored write. The kernel takes 1024; beyond 64 they cost more than they save.
pub const SLICES_MAX: usize = 64;

/// The descriptor of an open file, as `rustix` takes it.
pub fn borrow(file: &RawFd) -> BorrowedFd<'_> {
    // SAFETY: the caller keeps the file open.
    unsafe { BorrowedFd::borrow_raw(*file) }
}

/// Writes the slices at `position`; may write less.
pub fn pwritev(file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
    let slices = &slices[..slices.len().min(SLICES_MAX)];
    // SAFETY: `IoSlice` has the layout of `iovec`, and pwritev only reads through it.
    check(unsafe {
        libc::pwritev(file, slices.as_ptr().cast(), slices.len() as i32, position as libc::off_t)
    })
}

/// Like [`pwritev`], but fails with `WouldBlock` instead of waiting for a lock, the journal or write-back. It
/// does wait for a frozen file system.
pub fn try_pwritev(file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
    let count = slices.len().min(SLICES_MAX) as i32;
    let position = position as libc::off_t;
    // SAFETY: `IoSlice` has the layout of `iovec`, and pwritev2 only reads through it.
    check(unsafe { libc::pwritev2(file, slices.as_ptr().cast(), count, position, libc::RWF_NOWAIT) })
}

/// Appends at most `len` bytes to `bytes`, within its spare capacity. Returns 0 at the end of the file.
pub fn pread(file: i32, bytes: &mut BytesMut, len: usize, position: u64) -> io::Result<usize> {
    let free = bytes.spare_capacity_mut();
    let len = free.len().min(len);
    // SAFETY: the pointer and length describe memory that `bytes` owns and nothing reads meanwhile.
    let got = check(unsafe { libc::pread(file, free.as_mut_ptr().cast(), len, position as libc::off_t) })?;
    // SAFETY: the kernel has just filled `got <= len` bytes after the old end.
    unsafe { bytes.set_len(bytes.len() + got) };
    Ok(got)
}

/// Fails only with EACCES. An old seccomp profile rejects the call itself with EPERM.
pub fn check_writable(path: &std::path::Path) -> io::Result<()> {
    match rustix::fs::accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS) {
        Err(Errno::ACCESS) => Err(Errno::ACCESS.into()),
        _ => Ok(()),
    }
}

/// Opens a file again for reading. It uses the descriptor, since the path may refer to another file by now.
pub fn open_again(file: i32, flags: i32) -> io::Result<std::fs::File> {
    std::fs::OpenOptions::new().read(true).custom_flags(flags).open(format!("/proc/self/fd/{file}"))
}

/// Opens a file again for direct I/O.
pub fn open_direct(file: i32) -> io::Result<OwnedFd> {
    let direct = open_again(file, libc::O_DIRECT)?;
    keep_access_time(&direct, OFlags::DIRECT);
    Ok(direct.into())
}

/// Keeps reads of a file from updating its access time. With `relatime` the first read after each append
/// would update it, and would wait for the file system's journal. `flags` are the status flags that the file
/// was opened with. Only a file's owner may set `O_NOATIME`; for other users the flags stay as they are.
pub fn keep_access_time(file: &std::fs::File, flags: OFlags) {
    let _ = rustix::fs::fcntl_setfl(file, flags | OFlags::NOATIME);
}

/// The size of the kernel's pages: 4 KiB on x86-64, and up to 64 KiB on aarch64.
pub fn page_size() -> u64 {
    rustix::param::page_size() as u64
}

/// Reads with direct I/O; `position` and `len` must be page-aligned. Does not wait for writers of the file.
pub fn read_direct(file: i32, buffer: &mut AlignedBuffer, len: usize, position: u64) -> io::Result<usize> {
    let slice = libc::iovec { iov_base: buffer.memory().cast(), iov_len: len.min(ALIGNED_BUFFER_SIZE) };
    // SAFETY: the slice is within memory that `buffer` owns and nothing reads meanwhile.
    check(unsafe { libc::preadv2(file, &raw const slice, 1, position as libc::off_t, libc::RWF_NOWAIT) })
}

/// Whether a read at `position` would wait, as it does for a page that the disk is still filling.
pub fn would_block(file: i32, position: u64) -> bool {
    try_pread(file, &mut [0], position).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}

/// Reads as far as the page cache has the bytes. Fails with `WouldBlock` if it lacks the first.
pub fn try_pread(file: i32, bytes: &mut [u8], position: u64) -> io::Result<usize> {
    let slices = &mut [IoSliceMut::new(bytes)];
    Ok(rustix::io::preadv2(borrow(&file), slices, position, ReadWriteFlags::NOWAIT)?)
}

/// The bytes of a range that are in the page cache.
pub struct Cached {
    /// All cached bytes, in whole pages.
    pub all: u64,
    /// The bytes that are dirty or under write-back.
    pub unwritten: u64,
    pub dirty: u64,
}

/// The cached bytes of a range. Fails before Linux 6.5.
pub fn cached(file: i32, position: u64, len: u64) -> io::Result<Cached> {
    let range = [position, len];
    // Pages that are cached, dirty, being written, evicted, evicted lately.
    let mut pages = [0_u64; 5];
    // SAFETY: both arrays have the layout of the kernel's structs.
    check(unsafe { libc::syscall(SYS_CACHESTAT, file, range.as_ptr(), pages.as_mut_ptr(), 0) as isize })?;
    let [all, dirty, writing, ..] = pages;
    let page_size = page_size();
    Ok(Cached { all: all * page_size, unwritten: (dirty + writing) * page_size, dirty: dirty * page_size })
}

/// Whether every page of a range is in the page cache, and filled. Unlike [`cached`], this works on any
/// kernel and on an overlay, and does not count pages that the disk is still reading. It takes three calls.
pub fn is_filled(file: i32, position: u64, len: u64) -> io::Result<bool> {
    let begin = position - position % page_size();
    let size = (position + len - begin) as usize;
    let mut pages = vec![0_u8; size.div_ceil(page_size() as usize)];
    let protection = libc::PROT_READ;
    let offset = begin as libc::off_t;
    // SAFETY: the kernel chooses the address, and the mapping is never accessed.
    let map = unsafe { libc::mmap(std::ptr::null_mut(), size, protection, libc::MAP_PRIVATE, file, offset) };
    if map == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: `pages` has a byte for each page of the mapping.
    let result = check(unsafe { libc::mincore(map, size, pages.as_mut_ptr()) as isize });
    // SAFETY: nothing refers to the mapping.
    unsafe { libc::munmap(map, size) };
    result.map(|_| pages.iter().all(|page| page & 1 == 1))
}

/// The system call number, which is the same on all architectures.
const SYS_CACHESTAT: libc::c_long = 451;

/// Starts writing the dirty pages of a range. No `SYNC_FILE_RANGE_WAIT_*` flag is set, since the call would
/// then consume the write error that the next sync must report.
pub fn start_write_back(file: i32, range: std::ops::Range<u64>) {
    let from = range.start as libc::off64_t;
    let len = (range.end - range.start) as libc::off64_t;
    // SAFETY: plain call without pointers.
    unsafe { libc::sync_file_range(file, from, len, libc::SYNC_FILE_RANGE_WRITE) };
}

/// Waits for the pages of a range that are under write-back. It reports a write error of the file, which a
/// sync on this descriptor then no longer does.
pub fn wait_for_write_back(file: i32, range: std::ops::Range<u64>) -> io::Result<()> {
    let from = range.start as libc::off64_t;
    let len = (range.end - range.start) as libc::off64_t;
    // SAFETY: plain call without pointers.
    check(unsafe { libc::sync_file_range(file, from, len, libc::SYNC_FILE_RANGE_WAIT_BEFORE) as isize })
        .map(drop)
}

/// The space of the filesystem that contains `path`.
pub fn space(path: &std::path::Path) -> io::Result<DiskSpace> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(DiskSpace {
        total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
    })
}
