//! The system calls of the volume.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

const HUGE_PAGE_SIZE: usize = 2 << 20;

/// Gives the calling thread, which must use no descriptor of another, a table of descriptors of its own. Then
/// mounts a FUSE file over `image`. Reads of the result do not block.
pub fn mount_fuse_for_this_thread(image: &Path) -> io::Result<File> {
    // SAFETY: the call takes no pointer, and the descriptors stay open for the other threads.
    check(unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_UNSHARE) } as i32)?;
    let fuse = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/fuse")?;
    let options = CString::new(format!("fd={},rootmode=100000,user_id=0,group_id=0", fuse.as_raw_fd()))?;
    let at = CString::new(image.as_os_str().as_bytes())?;
    // SAFETY: the kernel reads four NUL-terminated strings.
    check(unsafe {
        libc::mount(c"corelog-volume".as_ptr(), at.as_ptr(), c"fuse".as_ptr(), 0, options.as_ptr().cast())
    })?;
    Ok(fuse)
}

/// Returns zeros. Unless they are preallocated, they take memory only once they are overwritten.
pub fn allocate(size: usize, is_preallocated: bool) -> Vec<u8> {
    let mut bytes = vec![0_u8; size];
    if is_preallocated {
        let skipped = bytes.as_ptr().align_offset(HUGE_PAGE_SIZE);
        let pages = &mut bytes[skipped..][..(size - skipped) / HUGE_PAGE_SIZE * HUGE_PAGE_SIZE];
        // After a fork, each page would fault again.
        for advice in [libc::MADV_DONTFORK, libc::MADV_HUGEPAGE, libc::MADV_POPULATE_WRITE] {
            // SAFETY: the range is within `bytes`, whose content stays, and which no child process uses.
            unsafe { libc::madvise(pages.as_mut_ptr().cast(), pages.len(), advice) };
        }
    }
    bytes
}

pub fn wait_until_readable(fuse: &File, deadline: Option<Instant>) {
    let wait = deadline.map_or(Duration::from_secs(1), |at| at.saturating_duration_since(Instant::now()));
    let timeout = libc::timespec { tv_sec: wait.as_secs() as _, tv_nsec: wait.subsec_nanos().into() };
    let mut entry = libc::pollfd { fd: fuse.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointers are to one entry and one timeout, and the signal mask may be null.
    unsafe { libc::ppoll(&raw mut entry, 1, &raw const timeout, std::ptr::null()) };
}

/// Keeps busy nodes from delaying the device, where real-time priority is allowed.
pub fn raise_priority() {
    // SAFETY: an all-zero `sched_param` is valid, and the call only reads it.
    unsafe {
        let mut param: libc::sched_param = std::mem::zeroed();
        param.sched_priority = 1;
        libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_FIFO, &raw const param);
    }
}

/// Does not wait, and so takes no write error away from the file's owner.
pub fn start_write_back(file: &File) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
}

/// Fast in an unoptimised build too.
pub fn contains(bytes: &[u8], part: &[u8]) -> bool {
    // SAFETY: the call reads the two slices.
    !unsafe { libc::memmem(bytes.as_ptr().cast(), bytes.len(), part.as_ptr().cast(), part.len()) }.is_null()
}

fn check(result: i32) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
