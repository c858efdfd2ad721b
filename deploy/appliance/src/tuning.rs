//! Tunes the host for latency, by writing files below a given root. The values are those of
//! `deploy/tuning.tsv`.

use crate::config::Config;
use crate::cpus::{self, Layout};
use crate::devices;
use crate::os::{names, read};
use std::io::Write;
use std::path::Path;

const TABLE: &str = include_str!("../../tuning.tsv");

pub fn layout(root: &Path, config: &Config) -> Option<Layout> {
    let list = |file: &str| cpus::parse(&read(root.join("sys/devices/system/cpu").join(file)));
    let siblings = |cpu: usize| list(&format!("cpu{cpu}/topology/thread_siblings_list")).unwrap_or(vec![cpu]);
    let mut cores: Vec<Vec<usize>> = list("online")?.into_iter().map(siblings).collect();
    cores.sort();
    cores.dedup();
    Layout::of(&cores, config.get("corelog.cpus").and_then(cpus::parse)).filter(|_| !config.is_untuned)
}

/// Returns the lines for the console.
pub fn apply(root: &Path, config: &Config, layout: Option<&Layout>) -> Vec<String> {
    let write = |path: &str, value: &str| {
        let file = std::fs::File::options().write(true).truncate(true).open(root.join(path));
        file.and_then(|mut file| file.write_all(value.as_bytes()))
    };
    let sysctl = |name: &str, value: &str| write(&format!("proc/sys/{}", name.replace('.', "/")), value);
    let mut report = Vec::new();
    if !config.is_untuned {
        let mut rejected = Vec::new();
        let mut set =
            |path: String, value: &str| rejected.extend(write(&path, value).is_err().then_some(path));
        let disks = devices::disks(&root.join("sys"));
        let mut governor = "not available";
        for [name, file, value] in settings() {
            let mut paths = Vec::new();
            match name {
                "governor" => {
                    let cpus = names(root.join("sys/devices/system/cpu"));
                    paths.extend(cpus.iter().map(|cpu| file.replace("cpu*", cpu)));
                    paths.retain(|path| root.join(path).exists());
                    if !paths.is_empty() {
                        governor = value;
                    }
                }
                "scheduler-ssd" | "scheduler-hdd" => {
                    for disk in &disks {
                        paths.extend(
                            (disk.is_rotational == (name == "scheduler-hdd"))
                                .then(|| file.replace('*', &disk.name)),
                        );
                    }
                }
                _ => paths.push(file.to_string()),
            }
            paths.into_iter().for_each(|path| set(path, value));
        }
        if let Some(Layout { system, .. }) = layout {
            set("proc/irq/default_smp_affinity".into(), &cpus::mask(system));
            set("sys/devices/virtual/workqueue/cpumask".into(), &cpus::mask(system));
            // The kernel places some interrupts itself, such as those of NVMe queues, and rejects the write.
            let is_moved =
                |irq: &&String| write(&format!("proc/irq/{irq}/smp_affinity"), &cpus::mask(system)).is_ok();
            let moved = names(root.join("proc/irq")).iter().filter(is_moved).count();
            report.push(format!(
                "tuning: the system and {moved} interrupts run on CPUs {}",
                cpus::list(system)
            ));
        }
        let rejected = if rejected.is_empty() { "none".into() } else { rejected.join(", ") };
        report.push(format!("tuning: governor {governor}; rejected settings: {rejected}"));
    }
    for (name, value) in &config.sysctls {
        report.extend(
            sysctl(name, value).err().map(|error| format!("warning: appliance.sysctl.{name}: {error}")),
        );
    }
    report
}

/// The name, relative path and value of each row that has a file.
fn settings() -> impl Iterator<Item = [&'static str; 3]> {
    TABLE.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let mut fields = line.split('\t');
        Some([fields.next()?, fields.next()?.strip_prefix('/')?, fields.next()?])
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    /// Path, value before, value after.
    const FILES: &[(&str, &str, &str)] = &[
        ("sys/devices/system/cpu/online", "0-3", "0-3"),
        ("sys/devices/system/cpu/cpu2/cpufreq/scaling_governor", "powersave", "performance"),
        ("sys/devices/virtual/workqueue/cpumask", "f", "1"),
        ("proc/irq/24/smp_affinity", "f", "1"),
        ("proc/sys/vm/swappiness", "60", "1"),
        ("proc/sys/vm/dirty_ratio", "20", "33"),
        ("sys/block/sda/size", "8", "8"),
        ("sys/block/sda/device/model", "", ""),
        ("sys/block/sda/queue/rotational", "1", "1"),
        ("sys/block/sda/queue/scheduler", "bfq", "mq-deadline"),
        ("sys/block/nvme0n1/size", "8", "8"),
        ("sys/block/nvme0n1/device/model", "", ""),
        ("sys/block/nvme0n1/queue/rotational", "0", "0"),
        ("sys/block/nvme0n1/queue/scheduler", "kyber", "none"),
    ];

    fn tune(text: &str) -> (Folder, String) {
        let (root, config) = (Folder::new("appliance"), Config::parse(text.as_bytes()).unwrap());
        for (path, before, _) in FILES {
            std::fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            root.file(path, before);
        }
        let report = apply(root.path(), &config, layout(root.path(), &config).as_ref());
        (root, report.join("\n"))
    }

    #[test]
    fn settings_are_written_and_configured_sysctls_win() {
        let (root, report) = tune("appliance.sysctl.vm.dirty_ratio=33\nappliance.sysctl.vm.typo=1");
        FILES.iter().for_each(|(path, _, after)| assert_eq!(read(root.join(path)), *after, "{path}"));
        for expected in
            ["1 interrupts run on CPUs 0\n", "net/core/rmem_max", "warning: appliance.sysctl.vm.typo"]
        {
            assert!(report.contains(expected), "{report}");
        }
    }

    #[test]
    fn tuning_can_be_turned_off() {
        let (root, report) = tune("appliance.tuning=false");
        FILES.iter().for_each(|(path, before, _)| assert_eq!(read(root.join(path)), *before, "{path}"));
        assert_eq!(report, "");
    }
}
