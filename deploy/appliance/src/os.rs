//! The system calls of the init process, and small file reads. All unsafe code of the crate is here.

pub mod arp;
pub mod ioctl;

use crate::console;
use std::ffi::CString;
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The user and group id of the broker.
pub const BROKER_ID: u32 = 999;
type CpuMask = [u64; 128];

pub trait Context<T> {
    fn context(self, subject: &str) -> Result<T, String>;
}

impl<T, E: Display> Context<T> for Result<T, E> {
    fn context(self, subject: &str) -> Result<T, String> {
        self.map_err(|error| format!("{subject}: {error}"))
    }
}

/// The trimmed text of a file; empty if it cannot be read.
pub fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).trim().to_string()
}

/// The entries of a directory, with `eth2` before `eth10`.
pub fn names(dir: impl AsRef<Path>) -> Vec<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    names
}

pub fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).env_clear().env("PATH", "/usr/sbin:/usr/bin").stdin(Stdio::null());
    command
}

/// `corelog` without privileges, on all CPUs.
pub fn corelog(arguments: &[&str]) -> Command {
    let mut command = unprivileged("/usr/bin/corelog", arguments, BROKER_ID);
    // SAFETY: the closure only makes a system call.
    unsafe { command.pre_exec(|| set_affinity(0, &[u64::MAX; 128])) };
    command
}

/// `id` is the user and the group.
pub fn unprivileged(program: &str, arguments: &[&str], id: u32) -> Command {
    let mut command = command(program, arguments);
    command.uid(id).gid(id);
    let prepare = || {
        // SAFETY: the call takes no pointer.
        check(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1u64, 0u64, 0u64, 0u64) })
    };
    // SAFETY: the closure only makes system calls; it neither allocates nor locks.
    unsafe { command.pre_exec(prepare) };
    command
}

pub fn run(program: &str, arguments: &[&str]) -> Result<String, String> {
    succeed(command(program, arguments))
}

/// The output of a command, which is the error if it fails.
pub fn succeed(mut command: Command) -> Result<String, String> {
    match output(&mut command)? {
        (Some(0), text) => Ok(text),
        (_, text) => Err(format!("{} failed: {text}", command.get_program().display())),
    }
}

/// The exit code and both output streams.
pub fn output(command: &mut Command) -> Result<(Option<i32>, String), String> {
    let done = command.output().context(&command.get_program().to_string_lossy())?;
    Ok((done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).trim().to_string()))
}

/// Starts a service, with its standard error on the console.
pub fn spawn(command: &mut Command) -> Result<Child, String> {
    let mut child =
        command.stderr(Stdio::piped()).spawn().context(&command.get_program().to_string_lossy())?;
    child.stderr.take().into_iter().for_each(console::forward);
    Ok(child)
}

pub fn terminate(child: &Child) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::kill(child.id() as libc::pid_t, libc::SIGTERM) };
}

pub fn mount(source: &str, dir: &str, kind: &str, flags: libc::c_ulong, options: &str) -> Result<(), String> {
    std::fs::create_dir_all(dir).context(dir)?;
    let texts = [text(source)?, text(dir)?, text(kind)?, text(options)?];
    let [from, to, kind, options] = texts.each_ref().map(|text| text.as_ptr());
    // SAFETY: the pointers are to C strings in `texts`, which outlives the call.
    check(unsafe { libc::mount(from, to, kind, flags, options.cast()) })
        .context(&format!("mount {source} {dir}"))
}

pub fn unmount(dir: &str) -> Result<(), String> {
    let path = text(dir)?;
    // SAFETY: `path` is a C string that outlives the call.
    check(unsafe { libc::umount(path.as_ptr()) }).context(&format!("unmount {dir}"))
}

/// Hides a file system that is still in use. The kernel unmounts it after the last use.
pub fn detach(dir: &str) -> Result<(), String> {
    let path = text(dir)?;
    // SAFETY: `path` is a C string that outlives the call.
    check(unsafe { libc::umount2(path.as_ptr(), libc::MNT_DETACH) }).context(&format!("detach {dir}"))
}

/// Raises the limits that children inherit, to those of `deploy/tuning.tsv`.
pub fn raise_limits() -> Result<(), String> {
    let unlimited =
        [libc::RLIMIT_MEMLOCK, libc::RLIMIT_NPROC].map(|resource| (resource, libc::RLIM_INFINITY));
    for (resource, limit) in unlimited.into_iter().chain([(libc::RLIMIT_NOFILE, 1_000_000)]) {
        let limit = libc::rlimit { rlim_cur: limit, rlim_max: limit };
        // SAFETY: `limit` outlives the call.
        check(unsafe { libc::setrlimit(resource, &limit) }).context("setrlimit")?;
    }
    Ok(())
}

/// Moves every thread that may run on several CPUs, the kernel's included. New children inherit the set.
pub fn confine_all_threads(cpus: &[usize]) {
    let mut mask: CpuMask = [0; 128];
    cpus.iter().for_each(|cpu| mask[cpu / 64] |= 1 << (cpu % 64));
    let threads = names("/proc").into_iter().flat_map(|process| names(format!("/proc/{process}/task")));
    for thread in threads.filter_map(|thread| thread.parse().ok()) {
        let mut current: CpuMask = [0; 128];
        // SAFETY: the kernel writes at most the given size.
        unsafe { libc::sched_getaffinity(thread, size_of::<CpuMask>(), current.as_mut_ptr().cast()) };
        if current.iter().map(|word| word.count_ones()).sum::<u32>() > 1 {
            // The kernel rejects this for threads that it places itself.
            let _ = set_affinity(thread, &mask);
        }
    }
}

/// Turns Ctrl-Alt-Del from an immediate reset into a call of `handler`.
pub fn on_ctrl_alt_del(handler: extern "C" fn(libc::c_int)) {
    // SAFETY: neither call takes a pointer to data, and the one handler only stores to an atomic.
    unsafe {
        libc::signal(libc::SIGINT, handler as libc::sighandler_t);
        libc::reboot(libc::RB_DISABLE_CAD);
    }
}

/// Seconds since the boot. Unlike `Instant`, it does not follow when chronyd slews the clock.
pub fn raw_uptime() -> i64 {
    // SAFETY: `timespec` has only integers, and outlives the call.
    unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        libc::clock_gettime(libc::CLOCK_MONOTONIC_RAW, &mut time);
        time.tv_sec
    }
}

/// Whether the clock follows a time server. chronyd reports that to the kernel because of `rtcsync`.
pub fn is_clock_synchronized() -> bool {
    clock_state().is_some_and(|state| state.status & libc::STA_UNSYNC == 0)
}

pub fn clock_state() -> Option<libc::timex> {
    // SAFETY: `timex` has only integers. With `modes` zero the call changes nothing but `state`.
    unsafe {
        let mut state: libc::timex = std::mem::zeroed();
        (libc::adjtimex(&mut state) >= 0).then_some(state)
    }
}

pub fn file_system_usage(dir: &str) -> Result<libc::statvfs, String> {
    let path = text(dir)?;
    // SAFETY: `statvfs` has only integers, and outlives the call, as does the C string.
    unsafe {
        let mut usage: libc::statvfs = std::mem::zeroed();
        check(libc::statvfs(path.as_ptr(), &mut usage)).map(|()| usage).context(dir)
    }
}

/// Reads the controller's log page "SMART / Health Information".
pub fn nvme_health_page(device: &File) -> io::Result<[u8; 512]> {
    const NVME_IOCTL_ADMIN_CMD: u32 = 0xc048_4e41;
    const GET_LOG_PAGE: u32 = 2;
    const HEALTH: u32 = 2;
    let mut page = [0; 512];
    let mut command = [0u32; 18];
    let address = page.as_mut_ptr().expose_provenance() as u64;
    let size = page.len() as u32;
    // The words of `struct nvme_passthru_cmd`: opcode, namespace, address, length, and command word 10.
    command[0] = GET_LOG_PAGE;
    command[1] = u32::MAX;
    command[6] = address as u32;
    command[7] = (address >> 32) as u32;
    command[9] = size;
    command[10] = ((size / 4 - 1) << 16) | HEALTH;
    // SAFETY: the kernel reads the 72 bytes of `command`, and writes to it and to `size` bytes of `page`.
    match unsafe { libc::ioctl(device.as_raw_fd(), NVME_IOCTL_ADMIN_CMD as _, command.as_mut_ptr()) } {
        0 => Ok(page),
        ..0 => Err(io::Error::last_os_error()),
        status => Err(io::Error::other(format!("NVMe status {status:#x}"))),
    }
}

/// Opens a serial port for blocking writes that wait neither for a carrier nor for flow control.
pub fn open_serial(path: &str, speed: libc::speed_t) -> io::Result<File> {
    let file = File::options().write(true).custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK).open(path)?;
    // SAFETY: `termios` has only integers and outlives the calls, as does the descriptor.
    unsafe {
        let mut termios: libc::termios = std::mem::zeroed();
        check(libc::tcgetattr(file.as_raw_fd(), &mut termios))?;
        termios.c_cflag = (termios.c_cflag | libc::CLOCAL) & !libc::CRTSCTS;
        termios.c_iflag &= !libc::IXON;
        check(libc::cfsetspeed(&mut termios, speed))?;
        check(libc::tcsetattr(file.as_raw_fd(), libc::TCSANOW, &termios))?;
        check(libc::fcntl(file.as_raw_fd(), libc::F_SETFL, 0))?;
    }
    Ok(file)
}

/// Returns the timeout that the driver has rounded it to.
pub fn set_watchdog_timeout(device: &File, mut seconds: u32) -> io::Result<u32> {
    const WDIOC_SETTIMEOUT: u32 = 0xc004_5706;
    // SAFETY: the kernel reads and writes one int.
    check(unsafe { libc::ioctl(device.as_raw_fd(), WDIOC_SETTIMEOUT as _, &raw mut seconds) })?;
    Ok(seconds)
}

/// A file in memory, which is freed when it is closed.
pub fn memory_file() -> Result<File, String> {
    // SAFETY: the name is a C string, and the new descriptor has no other owner.
    unsafe {
        match libc::memfd_create(c"appliance".as_ptr(), libc::MFD_CLOEXEC) {
            ..0 => Err(io::Error::last_os_error()).context("memfd_create"),
            descriptor => Ok(File::from_raw_fd(descriptor)),
        }
    }
}

/// Makes the next read come from the disk.
pub fn drop_cache(file: &File) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
}

pub fn sync_file_system(dir: &Path) -> io::Result<()> {
    let dir = File::open(dir)?;
    // SAFETY: the call takes no pointer.
    check(unsafe { libc::syncfs(dir.as_raw_fd()) })
}

pub fn sync() {
    // SAFETY: the call takes no argument.
    unsafe { libc::sync() };
}

/// If the call fails, init exits, and the kernel panics and reboots.
pub fn reboot(how: libc::c_int) -> ! {
    crate::log::previous::close();
    console::flush();
    crate::log::syslog::flush();
    // SAFETY: the call takes no pointer.
    unsafe { libc::reboot(how) };
    std::process::exit(1)
}

fn set_affinity(thread: libc::pid_t, mask: &CpuMask) -> io::Result<()> {
    // SAFETY: the kernel reads at most the given size.
    check(unsafe { libc::sched_setaffinity(thread, size_of::<CpuMask>(), mask.as_ptr().cast()) })
}

fn text(text: &str) -> Result<CString, String> {
    CString::new(text).context(text)
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
