//! Which keys a config from the config server may set.
//!
//! Invariant: such a config runs no program and writes no path of its choice. Sysctls, files of sysfs and
//! kernel arguments can do both (`kernel.core_pattern`, `kernel/uevent_helper`, `sysctl.kernel.modprobe=`),
//! and each kernel adds more, so these are lists of what is allowed.

use super::files::fits;
use super::settings::path_of;
use metadata::config::properties::Entry;

/// A pattern also allows the files below it.
const FILES: &str = "\
    proc/sys/net proc/sys/fs/xfs proc/sys/fs/file-max proc/sys/fs/nr_open proc/sys/fs/aio-max-nr \
    proc/sys/vm/dirty* proc/sys/vm/swappiness proc/sys/vm/watermark_* proc/sys/vm/min_free_kbytes \
    proc/sys/vm/zone_reclaim_mode proc/sys/vm/vfs_cache_pressure proc/sys/vm/max_map_count \
    proc/sys/vm/overcommit_* proc/sys/vm/compaction_proactiveness proc/sys/vm/extfrag_threshold \
    proc/sys/vm/stat_interval proc/sys/vm/nr_hugepages proc/sys/vm/panic_on_oom \
    proc/sys/kernel/numa_balancing proc/sys/kernel/sched_* proc/sys/kernel/timer_migration \
    proc/sys/kernel/pid_max proc/sys/kernel/threads-max proc/sys/kernel/printk* proc/sys/kernel/panic* \
    proc/sys/kernel/watchdog* proc/sys/kernel/nmi_watchdog proc/sys/kernel/hung_task_* \
    proc/sys/kernel/softlockup_panic proc/sys/kernel/io_uring_disabled \
    sys/kernel/mm/transparent_hugepage sys/kernel/mm/lru_gen \
    sys/devices/system/cpu/*/cpufreq sys/devices/system/cpu/*/cpuidle sys/devices/system/cpu/intel_pstate \
    sys/class/net/*/queues sys/class/net/*/tx_queue_len sys/class/net/*/gro_flush_timeout \
    sys/class/net/*/napi_defer_hard_irqs sys/class/net/*/threaded \
    sys/block/*/queue/scheduler sys/block/*/queue/nomerges sys/block/*/queue/nr_requests \
    sys/block/*/queue/read_ahead_kb sys/block/*/queue/rq_affinity sys/block/*/queue/wbt_lat_usec \
    sys/block/*/queue/max_sectors_kb sys/block/*/queue/discard_max_bytes";

/// With `_` for `-`, which are the same to the kernel.
const KERNEL_ARGUMENTS: &str = "\
    nosmt maxcpus nr_cpus mem numa numa_balancing nohz nohz_full rcu_nocbs rcu_nocb_poll isolcpus irqaffinity \
    skew_tick preempt threadirqs tsc clocksource idle intel_idle.max_cstate processor.max_cstate intel_pstate \
    amd_pstate cpufreq.default_governor mitigations init_on_alloc init_on_free transparent_hugepage hugepages \
    hugepagesz default_hugepagesz iommu iommu.passthrough iommu.strict intel_iommu amd_iommu pci pcie_aspm \
    pcie_ports acpi noapic nox2apic nomodeset nowatchdog nosoftlockup nmi_watchdog unknown_nmi_panic loglevel \
    psi audit nvme.poll_queues nvme.write_queues nvme.io_queue_depth nvme_core.io_timeout nvme_core.multipath \
    nvme_core.default_ps_max_latency_us libata.force ixgbe.allow_unsupported_sfp";

/// Whether the entry would take effect with root's privileges, and is not on the lists.
pub fn is_privileged(Entry { key, value, .. }: &Entry) -> bool {
    let is_listed = |argument: &str| {
        let name = argument.split('=').next().unwrap_or_default().replace('-', "_");
        KERNEL_ARGUMENTS.split(' ').any(|allowed| allowed == name) && !argument.contains('/')
    };
    match key.strip_prefix("appliance.") {
        Some("kernel.arguments") => !value.split_whitespace().all(is_listed),
        Some(key) => path_of(key).is_ok_and(|path| !FILES.split(' ').any(|allowed| is_below(&path, allowed))),
        None => false,
    }
}

/// Rejects the first entry that only the boot disk's file may have.
pub fn check<'a>(mut entries: impl Iterator<Item = &'a Entry>) -> Result<(), String> {
    // The folder of tiered storage, whose keys have a prefix that can be configured.
    let is_folder = |key: &str| {
        (key.ends_with("dir") || key.ends_with("storage.root"))
            && !key.starts_with("appliance.")
            && key != "num.recovery.threads.per.data.dir"
    };
    match entries.find(|entry| is_privileged(entry) || is_folder(&entry.key)) {
        Some(Entry { key, line, .. }) => Err(format!(
            "line {line}: {key} could run a program or write to any path; set it in the boot disk's file"
        )),
        None => Ok(()),
    }
}

fn is_below(path: &str, pattern: &str) -> bool {
    let mut parts = path.split('/');
    pattern.split('/').all(|pattern| parts.next().is_some_and(|part| fits(part, pattern)))
}
