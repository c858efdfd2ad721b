//! The system calls of the init process, and small file reads. All unsafe code of the crate is here.

pub mod arp;
pub mod ioctl;

use crate::console;
use rustix::fs::{Advice, MemfdFlags, OFlags};
use rustix::mount::{MountFlags, UnmountFlags};
use rustix::process::{Pid, Resource, Rlimit, Signal};
use rustix::system::RebootCommand;
use rustix::termios::{ControlModes, InputModes, OptionalActions};
use rustix::time::ClockId;
use std::ffi::CString;
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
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
    // SAFETY: the closure only makes a system call; it neither allocates nor locks.
    unsafe { command.pre_exec(|| Ok(rustix::thread::set_no_new_privs(true)?)) };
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
    let _ = rustix::process::kill_process(Pid::from_child(child), Signal::TERM);
}

pub fn mount(source: &str, dir: &str, kind: &str, flags: MountFlags, options: &str) -> Result<(), String> {
    std::fs::create_dir_all(dir).context(dir)?;
    let options = CString::new(options).context(options)?;
    rustix::mount::mount(source, dir, kind, flags, &*options).context(&format!("mount {source} {dir}"))
}

/// Replaces the flags of a mounted file system.
pub fn remount(dir: &str, flags: MountFlags) -> Result<(), String> {
    rustix::mount::mount_remount(dir, flags, "").context(&format!("mount {dir}"))
}

pub fn unmount(dir: &str) -> Result<(), String> {
    rustix::mount::unmount(dir, UnmountFlags::empty()).context(&format!("unmount {dir}"))
}

/// Hides a file system that is still in use. The kernel unmounts it after the last use.
pub fn detach(dir: &str) -> Result<(), String> {
    rustix::mount::unmount(dir, UnmountFlags::DETACH).context(&format!("detach {dir}"))
}

/// Raises the limits that children inherit, to those of `deploy/tuning.tsv`.
pub fn raise_limits() -> Result<(), String> {
    let limits = [(Resource::Memlock, None), (Resource::Nproc, None), (Resource::Nofile, Some(1_000_000))];
    for (resource, limit) in limits {
        rustix::process::setrlimit(resource, Rlimit { current: limit, maximum: limit })
            .context("setrlimit")?;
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
    // SAFETY: the one handler only stores to an atomic.
    unsafe { libc::signal(libc::SIGINT, handler as libc::sighandler_t) };
    let _ = rustix::system::reboot(RebootCommand::CadOff);
}

/// Seconds since the boot. Unlike `Instant`, it does not follow when chronyd slews the clock.
pub fn raw_uptime() -> i64 {
    rustix::time::clock_gettime(ClockId::MonotonicRaw).tv_sec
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
pub fn open_serial(path: &str, baud: u32) -> io::Result<File> {
    let file = File::options().write(true).custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK).open(path)?;
    let mut termios = rustix::termios::tcgetattr(&file)?;
    termios.control_modes.insert(ControlModes::CLOCAL);
    termios.control_modes.remove(ControlModes::CRTSCTS);
    termios.input_modes.remove(InputModes::IXON);
    termios.set_speed(baud)?;
    rustix::termios::tcsetattr(&file, OptionalActions::Now, &termios)?;
    rustix::fs::fcntl_setfl(&file, OFlags::empty())?;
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
    rustix::fs::memfd_create(c"appliance", MemfdFlags::CLOEXEC).map(File::from).context("memfd_create")
}

/// Makes the next read come from the disk.
pub fn drop_cache(file: &File) {
    let _ = rustix::fs::fadvise(file, 0, None, Advice::DontNeed);
}

pub fn sync_file_system(dir: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(File::open(dir)?)?)
}

/// If the call fails, init exits, and the kernel panics and reboots.
pub fn reboot(how: RebootCommand) -> ! {
    crate::log::previous::close();
    console::flush();
    crate::log::syslog::flush();
    let _ = rustix::system::reboot(how);
    std::process::exit(1)
}

fn set_affinity(thread: libc::pid_t, mask: &CpuMask) -> io::Result<()> {
    // SAFETY: the kernel reads at most the given size.
    check(unsafe { libc::sched_setaffinity(thread, size_of::<CpuMask>(), mask.as_ptr().cast()) })
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
