//! Seccomp filters that deny system calls, as the default profile of container engines denies io_uring.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Denies io_uring_setup, io_uring_enter and io_uring_register, whose numbers are the same on every
/// architecture.
pub fn without_io_uring(command: &mut Command) {
    deny(command, [425, 426, 427], libc::EPERM);
}

pub fn without_call(command: &mut Command, call: libc::c_long, errno: i32) {
    deny(command, [call as u32; 3], errno);
}

fn deny(command: &mut Command, calls: [u32; 3], errno: i32) {
    // SAFETY: between fork and exec only `install` runs, which makes two system calls on data that lives on
    // its stack and allocates nothing.
    unsafe {
        command.pre_exec(move || install(calls, errno));
    }
}

fn install(calls: [u32; 3], errno: i32) -> io::Result<()> {
    let op = |code: u32, jt: u8, jf: u8, k: u32| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    let equal = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    let ret = libc::BPF_RET | libc::BPF_K;
    let mut filter = [
        op(load, 0, 0, 0), // the number of the call is the first field
        op(equal, 3, 0, calls[0]),
        op(equal, 2, 0, calls[1]),
        op(equal, 1, 0, calls[2]),
        op(ret, 0, 0, libc::SECCOMP_RET_ALLOW),
        op(ret, 0, 0, libc::SECCOMP_RET_ERRNO | errno as u32),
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
