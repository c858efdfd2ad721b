//! The CPU capacity that the broker's utilization is relative to.

use std::fs::read_to_string;

/// The number of CPUs that the main thread may run on. It drops when the shards are pinned.
pub fn allowed_count() -> usize {
    let status = read_to_string("/proc/self/status").unwrap_or_default();
    let list = status.lines().find_map(|line| shards::cpus::parse(line.strip_prefix("Cpus_allowed_list:")?));
    list.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), |cpus| cpus.len())
}

/// In CPUs. A current JVM applies the cgroup's quota by itself, so the Java reporter does so without
/// `kubernetes.mode`. The quota is read each time, because a pod can be resized while it runs.
pub fn capacity(cpus_count: usize) -> f64 {
    shards::cpu_quota().unwrap_or(f64::INFINITY).min(cpus_count as f64)
}
