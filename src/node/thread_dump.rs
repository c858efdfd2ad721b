//! Logs what each shard and worker is doing, as a JVM does on SIGQUIT.
//!
//! It reads only published counters and `/proc`, so it costs the threads nothing and waits for none of them.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

use shards::Observer;

use crate::log::{self, Field};

/// Unset early in startup.
static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// The system calls in which a thread may wait for a disk. Their first argument is a descriptor.
const FILE_CALLS: [(libc::c_long, &str); 11] = [
    (libc::SYS_read, "read"),
    (libc::SYS_write, "write"),
    (libc::SYS_pread64, "pread"),
    (libc::SYS_pwrite64, "pwrite"),
    (libc::SYS_pwritev, "pwritev"),
    (libc::SYS_fdatasync, "fdatasync"),
    (libc::SYS_fsync, "fsync"),
    (libc::SYS_syncfs, "syncfs"),
    (libc::SYS_fallocate, "fallocate"),
    (libc::SYS_ftruncate, "ftruncate"),
    (libc::SYS_getdents64, "getdents"),
];
const OTHER_CALLS: [(libc::c_long, &str); 9] = [
    (libc::SYS_sendfile, "sendfile"),
    (libc::SYS_openat, "openat"),
    (libc::SYS_unlinkat, "unlinkat"),
    (libc::SYS_statfs, "statfs"),
    (libc::SYS_futex, "futex"),
    (libc::SYS_io_uring_enter, "io_uring_enter"),
    (libc::SYS_epoll_pwait2, "epoll_pwait2"),
    (libc::SYS_ppoll, "ppoll"),
    (libc::SYS_clock_nanosleep, "clock_nanosleep"),
];

/// Adds the node's shards and log dirs to later dumps.
pub fn watch(observer: Observer) {
    let _ = OBSERVER.set(observer);
}

pub fn write() {
    log::requested("thread dump begins", &[("signal", &"SIGQUIT")]);
    for (message, fields) in OBSERVER.get().map_or_default(Observer::activity) {
        write_line(message, &fields);
    }
    let tasks = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let mut threads: Vec<_> = tasks.filter_map(|task| describe(&task.path())).collect();
    threads.sort();
    threads.iter().for_each(|fields| write_line("thread", fields));
    log::requested("thread dump ends", &[("threads", &threads.len())]);
}

fn write_line(message: &str, fields: &[(&'static str, String)]) {
    let fields: Vec<Field> = fields.iter().map(|(name, value)| (*name, value as _)).collect();
    log::requested(message, &fields);
}

/// `None` if the thread has ended. A sandbox may hide all but its name and state.
fn describe(task: &Path) -> Option<Vec<(&'static str, String)>> {
    let read = |name| fs::read_to_string(task.join(name)).ok();
    let stat = read("stat")?;
    let (id, rest) = stat.split_once(" (")?;
    let (name, rest) = rest.rsplit_once(") ")?;
    let state = match rest.split(' ').next()? {
        "R" => "running",
        "S" => "sleeping",
        "D" => "blocked",
        other => other,
    };
    let mut fields = vec![("name", name.to_owned()), ("tid", id.to_owned()), ("state", state.to_owned())];
    let call = read("syscall").unwrap_or_default();
    let mut words = call.split(' ');
    if let Some(number) = words.next().and_then(|it| it.parse::<libc::c_long>().ok()).filter(|it| *it >= 0) {
        let name_in =
            |calls: &[(libc::c_long, &'static str)]| calls.iter().find(|it| it.0 == number).map(|it| it.1);
        let of_file = name_in(&FILE_CALLS);
        fields.push(("syscall", of_file.or(name_in(&OTHER_CALLS)).map_or(number.to_string(), str::to_owned)));
        let fd =
            of_file.and(words.next()).and_then(|it| u32::from_str_radix(it.strip_prefix("0x")?, 16).ok());
        let file = fd.and_then(|fd| fs::read_link(format!("/proc/self/fd/{fd}")).ok());
        fields.extend(file.map(|path| ("file", path.display().to_string())));
    }
    fields.extend(read("wchan").filter(|it| it.len() > 1).map(|function| ("wchan", function)));
    Some(fields)
}
