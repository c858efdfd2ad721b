//! The machine of a run: its description, its CPU and memory usage, and the state of its page cache.

use std::fs;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::sys;

/// Describes the hardware, kernel and file system, so that results can be compared.
#[must_use]
pub fn environment(dir: &Path) -> Value {
    let cpuinfo = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let field = |name: &str| {
        let line = cpuinfo.lines().find(|line| line.starts_with(name));
        Some(line?.split_once(':')?.1.trim().to_owned())
    };
    // On arm64 the kernel names no model, only the numbers of the vendor and the design.
    let numbers = || Some(format!("implementer {}, part {}", field("CPU implementer")?, field("CPU part")?));
    let (filesystem, options, device) = mount_of(dir).unwrap_or_default();
    let read = |path: String| fs::read_to_string(path).map(|text| text.trim().to_owned()).ok();
    json!({
        "cpu": field("model name").or_else(numbers).unwrap_or_else(|| "unknown".to_owned()),
        "cpus": cpuinfo.lines().filter(|line| line.starts_with("processor")).count(),
        "memory_mib": meminfo("MemTotal") / 1024,
        "kernel": read("/proc/sys/kernel/osrelease".into()),
        "governor": read("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor".into()),
        "filesystem": filesystem,
        "mount": options,
        "read_ahead_kib": read(format!("/sys/dev/block/{device}/queue/read_ahead_kb")),
    })
}

/// The number and the model of the processors in an [`environment`].
#[must_use]
pub fn cpus(environment: &Value) -> Option<String> {
    let model = environment["cpu"].as_str()?.replace("(R)", "").replace("(TM)", "").replace(" Processor", "");
    Some(format!("{} CPUs ({model})", environment["cpus"]))
}

/// Returns the file system, options and device number of the mount that contains `dir`.
fn mount_of(dir: &Path) -> Option<(String, String, String)> {
    let dir = dir.canonicalize().ok()?;
    let mounts = fs::read_to_string("/proc/self/mountinfo").ok()?;
    let rows = mounts.lines().filter_map(|line| {
        let (left, right) = line.split_once(" - ")?;
        let left: Vec<&str> = left.split(' ').collect();
        let right: Vec<&str> = right.split(' ').collect();
        dir.starts_with(left.get(4)?).then(|| {
            (left[4].len(), right[0].to_owned(), right.last().unwrap_or(&"").to_string(), left[2].to_owned())
        })
    });
    rows.max_by_key(|row| row.0).map(|(_, filesystem, options, device)| (filesystem, options, device))
}

/// Reads a value of `/proc/meminfo`, in KiB.
fn meminfo(name: &str) -> u64 {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let line = text.lines().find(|line| line.split(':').next() == Some(name));
    line.and_then(|line| line.split_whitespace().nth(1)).and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// Time that CPUs spent, in seconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct CpuTime {
    /// The process under test, all its threads.
    pub server: f64,
    /// The load generator, which is this process.
    pub generator: f64,
    /// The busy time of all CPUs.
    pub busy: f64,
    /// The time that the host gave to other virtual machines.
    pub steal: f64,
    /// The sum of busy, idle and steal time.
    pub total: f64,
}

impl CpuTime {
    #[must_use]
    pub fn now(server: u32) -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        Self {
            server: sys::cpu_seconds(server).unwrap_or(0.0),
            generator: sys::cpu_seconds(std::process::id()).unwrap_or(0.0),
            ..Self::parse(&read("/proc/stat"), &read("/proc/uptime"), sys::ticks_per_second() as f64)
        }
    }

    /// The kernel measures idle time but only samples user and system time at its ticks, which a periodic
    /// load can always hit or always miss. So the busy time is the elapsed time that was not idle.
    fn parse(stat: &str, uptime: &str, ticks_per_second: f64) -> Self {
        let number = |text: &str, index: usize| {
            text.split_whitespace().nth(index).and_then(|number| number.parse::<f64>().ok()).unwrap_or(0.0)
        };
        let cpus_count = stat.lines().skip(1).filter(|line| line.starts_with("cpu")).count();
        let total = number(uptime, 0) * cpus_count as f64;
        // cpu user nice system idle iowait irq softirq steal
        let idle = (number(stat, 4) + number(stat, 5)) / ticks_per_second;
        let steal = number(stat, 8) / ticks_per_second;
        Self { server: 0.0, generator: 0.0, busy: total - idle - steal, steal, total }
    }

    /// Returns the time spent since `before`.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        Self {
            server: self.server - before.server,
            generator: self.generator - before.generator,
            busy: self.busy - before.busy,
            steal: self.steal - before.steal,
            total: self.total - before.total,
        }
    }

    /// The share of the total time used by other processes and kernel threads, mostly for write-back.
    #[must_use]
    pub fn foreign_share(&self) -> f64 {
        ((self.busy - self.server - self.generator) / self.total.max(0.01)).max(0.0)
    }

    /// The steal time as a share of the total.
    #[must_use]
    pub fn steal_share(&self) -> f64 {
        self.steal / self.total.max(0.01)
    }
}

/// The ids of this process's children.
#[must_use]
pub fn children() -> Vec<u32> {
    let parent_of = |pid: u32| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The process name, in parentheses, may itself contain spaces and parentheses.
        stat.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse().ok()
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| parent_of(*pid) == Some(std::process::id())).collect()
}

/// How long and how often threads have run, as the scheduler counts it.
#[derive(Clone, Copy, Debug, Default)]
pub struct CpuUsage {
    pub nanos: u64,
    pub count: u64,
}

impl CpuUsage {
    /// Sums the counters of the live threads of `pid` whose names start with `name`.
    #[must_use]
    pub fn of(pid: u32, name: &str) -> Self {
        let mut usage = Self::default();
        for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
            let read = |file| fs::read_to_string(thread.path().join(file)).unwrap_or_default();
            let numbers: Vec<u64> = read("schedstat").split_whitespace().flat_map(str::parse).collect();
            if read("comm").starts_with(name)
                && let [nanos, _waited, count] = numbers[..]
            {
                usage = Self { nanos: usage.nanos + nanos, count: usage.count + count };
            }
        }
        usage
    }

    /// Returns the increase since `before`.
    #[must_use]
    pub fn since(self, before: Self) -> Self {
        Self {
            nanos: self.nanos.saturating_sub(before.nanos),
            count: self.count.saturating_sub(before.count),
        }
    }

    /// The CPU time in percent of one CPU over `seconds`.
    #[must_use]
    pub fn percent_of(self, seconds: f64) -> f64 {
        100.0 * self.nanos as f64 / 1e9 / seconds
    }
}

/// The resident memory of a process.
#[must_use]
pub fn resident_kib(pid: u32) -> u64 {
    status_kib(pid, "VmRSS:")
}

/// The peak resident memory since [`reset_peak`].
#[must_use]
pub fn peak_kib(pid: u32) -> u64 {
    status_kib(pid, "VmHWM:")
}

/// Resets the peak resident memory of a process.
pub fn reset_peak(pid: u32) -> io::Result<()> {
    fs::write(format!("/proc/{pid}/clear_refs"), "5")
}

fn status_kib(pid: u32, name: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with(name));
    line.and_then(|line| line.split_whitespace().nth(1)).and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// Keeps the page cache full of clean pages, so that a write recycles a page. Faulting in memory that was
/// returned to the host costs three times as much.
///
/// The pages belong to a sparse file: reading it fills the cache and needs no disk space.
#[derive(Debug)]
pub struct PageCache {
    path: PathBuf,
    file: fs::File,
    at: u64,
}

/// Filling stops at this much free memory.
const FREE_KIB: u64 = 1024 * 1024;
const HOLE_SIZE: u64 = 1 << 40;
/// The bytes read between two checks of the free memory.
const STEP_SIZE: u64 = 1 << 30;

impl PageCache {
    /// Creates the sparse file, without reading it.
    pub fn new(dir: &Path) -> io::Result<Self> {
        let path = dir.join("hole");
        let file = fs::File::options().create(true).truncate(true).read(true).write(true).open(&path)?;
        file.set_len(HOLE_SIZE)?;
        Ok(Self { path, file, at: 0 })
    }

    /// Fills the free memory. Stops early at the process's memory limit, where reading no longer reduces free
    /// memory.
    pub fn fill(&mut self) -> io::Result<()> {
        let mut buffer = vec![0; 4 << 20];
        let mut free = meminfo("MemFree");
        while free > FREE_KIB {
            for _ in 0..STEP_SIZE / buffer.len() as u64 {
                if self.at + buffer.len() as u64 > HOLE_SIZE {
                    self.at = 0;
                }
                self.file.seek(SeekFrom::Start(self.at))?;
                self.file.read_exact(&mut buffer)?;
                self.at += buffer.len() as u64;
            }
            let left = meminfo("MemFree");
            if left + STEP_SIZE / 1024 / 4 > free {
                break;
            }
            free = left;
        }
        Ok(())
    }
}

impl Drop for PageCache {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_time_includes_work_that_every_tick_missed() {
        let cpu = CpuTime::parse("cpu 1 0 1 1200 100 0 0 200\ncpu0\ncpu1\nctxt 9\n", "10.00 12.00\n", 100.0);
        assert_eq!((cpu.busy, cpu.steal, cpu.total), (5.0, 2.0, 20.0));
    }

    #[test]
    fn cpu_time_and_memory_of_this_process_are_read() {
        let before = CpuTime::now(std::process::id());
        assert!(before.total > 0.0 && before.busy <= before.total && before.server >= 0.0);
        assert!(resident_kib(std::process::id()) > 0);
    }
}
