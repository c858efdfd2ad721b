//! The CPUs of a node: their layout, which `topology` computes, and the CPU quota of a cgroup.

use std::path::Path;

pub use topology::cpus::{Layout, NUMBERS_END, SHARDS_DEFAULT_MAX, SHARDS_MAX, Usable, is_own, list, parse};
pub use topology::threads::ThreadCpus;

/// The lowest CPU limit of the process's cgroup and its ancestors, under v2 or v1. A container usually has
/// its own cgroup mounted at the root, whatever path `cgroups` gives.
pub(crate) fn quota(cgroups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<f64> {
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
    use super::*;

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
            assert_eq!(quota(cgroups, read), expected, "{files:?}");
        }
    }
}
