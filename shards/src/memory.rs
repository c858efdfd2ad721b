//! The memory available to this process, including the page cache: the host's memory, or a lower cgroup
//! limit.

use std::path::Path;

/// The memory assumed if the host does not report it.
const UNKNOWN: u64 = 1 << 30;

/// The current limit in bytes.
#[must_use]
pub fn available() -> u64 {
    smallest(&|path| std::fs::read_to_string(path).ok())
}

fn smallest(read: &dyn Fn(&Path) -> Option<String>) -> u64 {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| {
        let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
    });
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| {
        let mut fields = line.splitn(3, ':');
        let controllers = fields.nth(1)?;
        let path = fields.next()?;
        let (root, files) = match controllers {
            // The kernel reclaims the page cache from `memory.high` on (systemd's `MemoryHigh=`).
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"][..]),
            "memory" => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..]),
            _ => return None,
        };
        let group = Path::new(root).join(path.trim_start_matches('/'));
        // The limits of ancestor cgroups apply too. In a container, the process's cgroup may not be visible
        // under its full path.
        let above = group.ancestors().take_while(|folder| folder.starts_with(root));
        let paths = above.flat_map(|folder| files.iter().map(move |file| folder.join(file)));
        paths.filter_map(|path| read(&path)?.trim().parse::<u64>().ok()).min()
    });
    limits.chain(machine).min().unwrap_or(UNKNOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(files: &[(&str, &str)]) -> u64 {
        smallest(&|path| {
            files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned())
        })
    }

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:       24000000 kB\nMemFree: 1 kB\n");

    #[test]
    fn available_memory_is_the_lowest_host_or_cgroup_limit() {
        assert_eq!(of(&[]), UNKNOWN);
        assert_eq!(of(&[MACHINE]), 24_576_000_000);
        let group = ("/proc/self/cgroup", "0::/a/b\n");
        let own = ("/sys/fs/cgroup/a/b/memory.max", "max\n");
        assert_eq!(of(&[MACHINE, group, own]), 24_576_000_000);
        assert_eq!(of(&[MACHINE, group, own, ("/sys/fs/cgroup/a/memory.max", "1000000\n")]), 1_000_000);
        assert_eq!(of(&[MACHINE, group, own, ("/sys/fs/cgroup/a/b/memory.high", "700\n")]), 700);
        let old = ("/proc/self/cgroup", "3:cpu:/x\n4:memory:/docker/1\n");
        assert_eq!(of(&[MACHINE, old, ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "500\n")]), 500);
    }
}
