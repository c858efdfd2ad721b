//! A seccomp filter that denies the three io_uring system calls, like the default profile of container
//! engines.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The numbers of io_uring_setup, io_uring_enter and io_uring_register, the same on every architecture.
const DENIED: [u32; 3] = [425, 426, 427];

/// Makes the command run under the filter.
pub fn without_io_uring(command: &mut Command) {
    // SAFETY: between fork and exec only `install` runs, which makes two system calls on data that lives on
    // its stack and allocates nothing.
    unsafe {
        command.pre_exec(install);
    }
}

fn install() -> io::Result<()> {
    let op = |code: u32, jt: u8, jf: u8, k: u32| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    let equal = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    let ret = libc::BPF_RET | libc::BPF_K;
    let mut filter = [
        op(load, 0, 0, 0), // the number of the call is the first field
        op(equal, 3, 0, DENIED[0]),
        op(equal, 2, 0, DENIED[1]),
        op(equal, 1, 0, DENIED[2]),
        op(ret, 0, 0, libc::SECCOMP_RET_ALLOW),
        op(ret, 0, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: both calls take integers and, the second one, a pointer to `program`, which outlives it with
    // its filter.
    let done = unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
            && libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program) == 0
    };
    if done { Ok(()) } else { Err(io::Error::last_os_error()) }
}
