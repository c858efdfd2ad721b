//! A file lease blocks any open for writing, for at most `fs.lease-break-time` (45 seconds). Tests use it to
//! stall a node at a chosen point.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;

/// From `fcntl.h`. The `libc` crate does not define this constant.
const F_SETSIG: libc::c_int = 10;

/// Released on drop.
#[derive(Debug)]
pub struct Lease(#[expect(dead_code, reason = "it is there to be closed")] File);

/// The file must not be open for writing.
pub fn take(path: &Path) -> Lease {
    let file = File::open(path).expect("it is there");
    let fd = file.as_raw_fd();
    // SAFETY: the calls take no pointers. A lease break sends SIGURG, which is ignored by default.
    let is_taken = unsafe {
        libc::fcntl(fd, F_SETSIG, libc::SIGURG) == 0 && libc::fcntl(fd, libc::F_SETLEASE, libc::F_RDLCK) == 0
    };
    assert!(is_taken, "{}: {}", path.display(), std::io::Error::last_os_error());
    Lease(file)
}
