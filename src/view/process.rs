//! Process statistics from the operating system: memory, descriptors, threads, CPU time and I/O.
//!
//! Unavailable values, as in a container without `/proc`, are 0.

use crate::os;
use std::fs;
use std::time::Duration;

#[derive(Clone, Default, Debug)]
pub struct Process {
    /// Resident anonymous memory.
    pub anonymous_bytes: u64,
    /// Resident memory of mapped files.
    pub mapped_bytes: u64,
    pub virtual_bytes: u64,
    pub open_files: u64,
    pub open_files_max: u64,
    pub cpu: Duration,
    /// The counters of `/proc/self/io`, by name.
    io: Vec<(String, u64)>,
    /// Processor time of each thread, by its name.
    threads: Vec<(String, Duration)>,
}

/// The name that `shards` gives the quorum thread.
const QUORUM: &str = "quorum";

impl Process {
    pub fn read() -> Process {
        let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
        let limit = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
        let limit = limit.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
        let io = fs::read_to_string("/proc/self/io").unwrap_or_default();
        let io = io.lines().filter_map(|line| line.split_once(": "));
        Process {
            open_files: fs::read_dir("/proc/self/fd").map_or(0, |all| all.count() as u64),
            open_files_max: limit.unwrap_or(0),
            io: io.filter_map(|(name, count)| Some((name.to_owned(), count.parse().ok()?))).collect(),
            ..Process::read_usage()
        }
    }

    /// Reads only memory and CPU time, which cost the same however many files are open.
    pub fn read_usage() -> Process {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let bytes_of = |what: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(what)).unwrap_or_default();
            line.trim().trim_end_matches(" kB").parse::<u64>().unwrap_or(0) * 1024
        };
        Process {
            anonymous_bytes: bytes_of("RssAnon:"),
            mapped_bytes: bytes_of("RssFile:"),
            virtual_bytes: bytes_of("VmSize:"),
            cpu: os::processor_time(),
            threads: fs::read_dir("/proc/self/task").into_iter().flatten().filter_map(thread).collect(),
            ..Process::default()
        }
    }

    /// The CPU time of an event loop. The last of the `cores` loops runs the quorum.
    pub fn busy_of(&self, core: usize, cores: usize) -> Duration {
        let name = if core + 1 == cores { QUORUM.to_owned() } else { format!("shard-{core}") };
        self.threads.iter().find(|(other, _)| *other == name).map_or(Duration::ZERO, |(_, busy)| *busy)
    }

    pub fn threads_count(&self) -> u64 {
        self.threads.len() as u64
    }

    /// A counter of `/proc/self/io`, such as `read_bytes`.
    pub fn io(&self, name: &str) -> u64 {
        self.io.iter().find(|(other, _)| other == name).map_or(0, |(_, count)| *count)
    }
}

/// A thread's name and CPU time; `None` if it has exited.
fn thread(entry: std::io::Result<fs::DirEntry>) -> Option<(String, Duration)> {
    let path = entry.ok()?.path();
    let name = fs::read_to_string(path.join("comm")).ok()?;
    let time = fs::read_to_string(path.join("schedstat")).unwrap_or_default();
    let ran = time.split(' ').next().and_then(|ran| ran.parse().ok()).unwrap_or(0);
    Some((name.trim_end().to_owned(), Duration::from_nanos(ran)))
}
