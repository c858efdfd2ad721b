//! The CPU capacity that the broker's utilization is relative to.

use std::fs::read_to_string;
use std::path::Path;

/// The number of CPUs that the main thread may run on. It drops when the shards are pinned.
pub fn allowed_count() -> usize {
    let status = read_to_string("/proc/self/status").unwrap_or_default();
    let list = status.lines().find_map(|line| shards::cpus::parse(line.strip_prefix("Cpus_allowed_list:")?));
    list.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), |cpus| cpus.len())
}

/// In CPUs. A current JVM applies the cgroup's quota by itself, so the Java reporter does so without
/// `kubernetes.mode`. The quota is read each time, because a pod can be resized while it runs.
pub fn capacity(cpus_count: usize) -> f64 {
    let cgroups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    let read = |path: &Path| read_to_string(Path::new("/sys/fs/cgroup").join(path)).ok();
    quota(&cgroups, read).unwrap_or(f64::INFINITY).min(cpus_count as f64)
}

/// The lowest CPU limit of the process's cgroup and its ancestors, under v2 or v1. A container usually has
/// its own cgroup mounted at the root, whatever path `cgroups` gives.
fn quota(cgroups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<f64> {
    let dirs = |controller: &str| {
        let mut entries = cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        let own = entries.find(|(controllers, _)| controllers.split(',').any(|it| it == controller));
        Path::new(own.map_or("", |(_, path)| path)).ancestors()
    };
    let of_v2 = dirs("").filter_map(|dir| read(&dir.join("cpu.max")));
    let of_v1 = dirs("cpu").filter_map(|dir| {
        let read = |name| read(&Path::new("cpu").join(dir).join(name));
        Some(format!("{} {}", read("cpu.cfs_quota_us")?, read("cpu.cfs_period_us")?))
    });
    let parse = |text: String| {
        let mut numbers = text.split_whitespace().map(|word| word.parse::<u64>().ok().filter(|it| *it > 0));
        Some(numbers.next()?? as f64 / numbers.next()?? as f64)
    };
    of_v2.chain(of_v1).filter_map(parse).reduce(f64::min)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn cpu_quota_is_read_from_either_cgroup_version() {
        let period = ("cpu/cpu.cfs_period_us", "100000\n");
        let of_service = [("cpu/a/cpu.cfs_quota_us", "3\n"), ("cpu/a/cpu.cfs_period_us", "2\n")];
        for (cgroups, files, expected) in [
            ("0::/", &[("cpu.max", "50000 100000\n")][..], Some(0.5)),
            ("0::/", &[("cpu.max", "max 100000\n")], None),
            ("0::/", &[("cpu.max", "100 0\n")], None),
            ("0::/a/b", &[("a/b/cpu.max", "4 1"), ("a/cpu.max", "2 1"), ("c/cpu.max", "1 1")], Some(2.0)),
            ("1:cpu:/docker/id", &[("cpu/cpu.cfs_quota_us", "250000\n"), period], Some(2.5)),
            ("1:cpu:/", &[("cpu/cpu.cfs_quota_us", "-1\n"), period], None),
            ("2:cpuset:/b\n1:cpu,cpuacct:/a\n0::/", &of_service, Some(1.5)),
            ("", &[("cpu.max", "1 4")], Some(0.25)),
            ("", &[], None),
        ] {
            let read =
                |path: &Path| files.iter().find(|it| Path::new(it.0) == path).map(|it| it.1.to_owned());
            assert_eq!(super::quota(cgroups, read), expected, "{files:?}");
        }
    }
}
