//! The CPU capacity that the broker's utilization is relative to.

use std::fs::read_to_string;

/// The number of CPUs that the main thread may run on. It drops when the shards are pinned.
pub fn allowed_count() -> usize {
    let status = read_to_string("/proc/self/status").unwrap_or_default();
    let list = status.lines().find_map(|line| shards::cpus::parse(line.strip_prefix("Cpus_allowed_list:")?));
    list.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), |cpus| cpus.len())
}

/// In CPUs. The quota is read each time, because a pod can be resized while it runs.
pub fn capacity(cpus_count: usize, is_kubernetes_mode: bool) -> f64 {
    let read = |name: &str| read_to_string(format!("/sys/fs/cgroup/{name}")).ok();
    let quota = if is_kubernetes_mode { quota(read) } else { None };
    quota.unwrap_or(f64::INFINITY).min(cpus_count as f64)
}

/// The container's CPU limit under cgroup v2 or v1, if it has one.
fn quota(read: impl Fn(&str) -> Option<String>) -> Option<f64> {
    let of_v1 = || Some(format!("{} {}", read("cpu/cpu.cfs_quota_us")?, read("cpu/cpu.cfs_period_us")?));
    let text = read("cpu.max").or_else(of_v1)?;
    let mut numbers = text.split_whitespace().map(|word| word.parse::<u64>().ok().filter(|it| *it > 0));
    let (quota, period) = (numbers.next()??, numbers.next()??);
    Some(quota as f64 / period as f64)
}

#[cfg(test)]
mod tests {
    #[test]
    fn cpu_quota_is_read_from_either_cgroup_version() {
        let period = ("cpu/cpu.cfs_period_us", "100000\n");
        for (files, expected) in [
            (&[("cpu.max", "50000 100000\n")][..], Some(0.5)),
            (&[("cpu.max", "max 100000\n")], None),
            (&[("cpu.max", "100 0\n")], None),
            (&[("cpu/cpu.cfs_quota_us", "250000\n"), period], Some(2.5)),
            (&[("cpu/cpu.cfs_quota_us", "-1\n"), period], None),
            (&[], None),
        ] {
            let read = |name: &str| files.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
            assert_eq!(super::quota(read), expected, "{files:?}");
        }
    }
}
