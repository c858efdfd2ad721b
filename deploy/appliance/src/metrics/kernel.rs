//! The metrics in `/proc` and `/sys`. No file that is read here sends a command to a disk.
//!
//! A file or a field that is missing or malformed gives no series.

use super::text::Metrics;
use crate::os::{names, read};
use std::path::Path;

/// USER_HZ
const TICKS_PER_SECOND: f64 = 100.0;
const CPU_MODES: [&str; 8] = ["user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal"];
/// The columns of `/proc/diskstats`, each with its multiplier and divisor.
const DISK_COLUMNS: [(&str, f64, f64); 17] = [
    ("reads_completed_total", 1.0, 1.0),
    ("reads_merged_total", 1.0, 1.0),
    ("read_bytes_total", 512.0, 1.0),
    ("read_time_seconds_total", 1.0, 1e3),
    ("writes_completed_total", 1.0, 1.0),
    ("writes_merged_total", 1.0, 1.0),
    ("written_bytes_total", 512.0, 1.0),
    ("write_time_seconds_total", 1.0, 1e3),
    ("io_now", 1.0, 1.0),
    ("io_time_seconds_total", 1.0, 1e3),
    ("io_time_weighted_seconds_total", 1.0, 1e3),
    ("discards_completed_total", 1.0, 1.0),
    ("discards_merged_total", 1.0, 1.0),
    ("discarded_sectors_total", 1.0, 1.0),
    ("discard_time_seconds_total", 1.0, 1e3),
    ("flush_requests_total", 1.0, 1.0),
    ("flush_requests_time_seconds_total", 1.0, 1e3),
];
const RECEIVE_COLUMNS: [&str; 8] =
    ["bytes", "packets", "errs", "drop", "fifo", "frame", "compressed", "multicast"];
const TRANSMIT_COLUMNS: [&str; 8] =
    ["bytes", "packets", "errs", "drop", "fifo", "colls", "carrier", "compressed"];

pub fn collect(root: &Path, metrics: &mut Metrics) {
    let proc = |name: &str| read(root.join("proc").join(name));
    stat(&proc("stat"), metrics);
    for (name, load) in ["node_load1", "node_load5", "node_load15"].iter().zip(numbers(&proc("loadavg"))) {
        metrics.add(name, &[], load);
    }
    memory(&proc("meminfo"), &proc("vmstat"), metrics);
    for resource in ["cpu", "io", "memory"] {
        pressure(resource, &proc(&format!("pressure/{resource}")), metrics);
    }
    disks(&proc("diskstats"), &names(root.join("sys/block")), metrics);
    cards(&proc("net/dev"), &root.join("sys/class/net"), metrics);
    softnet(&proc("net/softnet_stat"), metrics);
    // Dashboards find their hosts by this one.
    let [nodename, release, sysname, version] =
        ["hostname", "osrelease", "ostype", "version"].map(|name| proc(&format!("sys/kernel/{name}")));
    let labels = [
        ("machine", std::env::consts::ARCH),
        ("nodename", &nodename),
        ("release", &release),
        ("sysname", &sysname),
        ("version", &version),
    ];
    metrics.add("node_uname_info", &labels, 1.0);
}

/// Up to the first word that is not a number.
fn numbers(text: &str) -> impl Iterator<Item = f64> {
    text.split_whitespace().map_while(|word| word.parse().ok().filter(|number: &f64| number.is_finite()))
}

fn stat(text: &str, metrics: &mut Metrics) {
    for (key, rest) in text.lines().filter_map(|line| line.split_once(' ')) {
        if let Some(cpu) = key.strip_prefix("cpu").filter(|cpu| !cpu.is_empty()) {
            for (mode, ticks) in CPU_MODES.into_iter().zip(numbers(rest)) {
                metrics.add(
                    "node_cpu_seconds_total",
                    &[("cpu", cpu), ("mode", mode)],
                    ticks / TICKS_PER_SECOND,
                );
            }
        }
        let name = match key {
            "intr" => "node_intr_total",
            "ctxt" => "node_context_switches_total",
            "btime" => "node_boot_time_seconds",
            "processes" => "node_forks_total",
            "procs_running" => "node_procs_running",
            "procs_blocked" => "node_procs_blocked",
            _ => continue,
        };
        numbers(rest).take(1).for_each(|value| metrics.add(name, &[], value));
    }
}

fn memory(meminfo: &str, vmstat: &str, metrics: &mut Metrics) {
    for (key, rest) in meminfo.lines().filter_map(|line| line.split_once(':')) {
        let key = key.replace(')', "").replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let (unit, factor) = if rest.ends_with(" kB") { ("_bytes", 1024.0) } else { ("", 1.0) };
        let name = format!("node_memory_{key}{unit}");
        numbers(rest).take(1).for_each(|value| metrics.add(&name, &[], value * factor));
    }
    for (key, rest) in vmstat.lines().filter_map(|line| line.split_once(' ')) {
        if ["oom_kill", "pgfault", "pgmajfault", "pgpgin", "pgpgout"].contains(&key) {
            numbers(rest).for_each(|value| metrics.add(&format!("node_vmstat_{key}"), &[], value));
        }
    }
}

fn pressure(resource: &str, text: &str, metrics: &mut Metrics) {
    for (head, micros) in text.lines().filter_map(|line| line.split_once(" total=")) {
        let kind = match head.split(' ').next() {
            Some("some") => "waiting",
            // For the whole system, the CPU's is always zero.
            Some("full") if resource != "cpu" => "stalled",
            _ => continue,
        };
        let name = format!("node_pressure_{resource}_{kind}_seconds_total");
        numbers(micros).for_each(|micros| metrics.add(&name, &[], micros / 1e6));
    }
}

/// `whole` are the devices that are not partitions.
fn disks(text: &str, whole: &[String], metrics: &mut Metrics) {
    for words in text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()) {
        let [_, _, device, columns @ ..] = &words[..] else { continue };
        if whole.iter().any(|name| name == device) {
            for ((name, factor, divisor), value) in DISK_COLUMNS.iter().zip(numbers(&columns.join(" "))) {
                metrics.add(&format!("node_disk_{name}"), &[("device", device)], value * factor / divisor);
            }
        }
    }
}

/// The kernel counts the packets that a card has missed among its drops.
fn cards(text: &str, sys: &Path, metrics: &mut Metrics) {
    for (device, rest) in text.lines().filter_map(|line| line.trim_start().split_once(':')) {
        let labels = [("device", device)];
        let columns = RECEIVE_COLUMNS.map(|it| ("receive", it)).into_iter();
        for ((side, name), value) in
            columns.chain(TRANSMIT_COLUMNS.map(|it| ("transmit", it))).zip(numbers(rest))
        {
            metrics.add(&format!("node_network_{side}_{name}_total"), &labels, value);
        }
        let attribute = |name: &str| read(sys.join(device).join(name));
        metrics.add("node_network_up", &labels, (attribute("operstate") == "up").into());
        for (file, name, factor) in [
            ("carrier", "node_network_carrier", 1.0),
            ("carrier_changes", "node_network_carrier_changes_total", 1.0),
            ("mtu", "node_network_mtu_bytes", 1.0),
            ("speed", "node_network_speed_bytes", 1e6 / 8.0),
        ] {
            // A speed of -1 is unknown.
            if let Ok(value) = attribute(file).parse::<u32>() {
                metrics.add(name, &labels, f64::from(value) * factor);
            }
        }
    }
}

/// A line has hexadecimal columns, of which the 13th is its CPU.
fn softnet(text: &str, metrics: &mut Metrics) {
    for line in text.lines() {
        let columns: Vec<u32> =
            line.split(' ').map_while(|word| u32::from_str_radix(word, 16).ok()).collect();
        let Some(cpu) = columns.get(12).map(u32::to_string) else { continue };
        for (name, value) in ["processed", "dropped", "times_squeezed"].iter().zip(columns) {
            metrics.add(&format!("node_softnet_{name}_total"), &[("cpu", &cpu)], value.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    /// Each file follows a line `==> PATH <==`, as `tail -n +1` prints them.
    const RECORDED: &str = include_str!("../../tests/data/host-files.txt");

    fn series(edit: impl Fn(&str) -> String) -> Vec<String> {
        let folder = Folder::new("appliance");
        for (path, text) in RECORDED.split("==> /").filter_map(|file| file.split_once(" <==\n")) {
            std::fs::create_dir_all(folder.join(path).parent().unwrap()).unwrap();
            folder.file(path, &edit(text));
        }
        let mut metrics = Metrics::default();
        collect(folder.path(), &mut metrics);
        metrics.text().lines().filter(|line| !line.starts_with('#')).map(String::from).collect()
    }

    #[test]
    fn recorded_files_give_the_node_exporters_series() {
        let all = series(str::to_string);
        for expected in [
            r#"node_cpu_seconds_total{cpu="1",mode="softirq"} 173.03"#,
            "node_boot_time_seconds 1798526445",
            "node_memory_Active_anon_bytes 217088",
            "node_memory_HugePages_Total 0",
            "node_vmstat_pgmajfault 520758",
            "node_pressure_io_stalled_seconds_total 215.116956",
            r#"node_disk_written_bytes_total{device="vda"} 301560958976"#,
            r#"node_disk_write_time_seconds_total{device="vda"} 11382.92"#,
            r#"node_disk_flush_requests_time_seconds_total{device="vda"} 582.783"#,
            r#"node_network_receive_drop_total{device="eth0"} 0"#,
            r#"node_network_transmit_packets_total{device="eth0"} 54673"#,
            r#"node_network_up{device="eth0"} 1"#,
            r#"node_softnet_times_squeezed_total{cpu="1"} 111"#,
        ] {
            assert!(all.iter().any(|line| line == expected), "{expected} in {all:#?}");
        }
        let mut keys: Vec<_> = all.iter().map(|line| line.rsplit_once(' ').unwrap().0).collect();
        keys.sort_unstable();
        keys.dedup();
        assert_eq!(keys.len(), all.len(), "a series is repeated");
        for absent in ["cpu=\"\"", "cpu_stalled", "speed_bytes", "loop0"] {
            assert!(!keys.iter().any(|key| key.contains(absent)), "{absent}");
        }
    }

    #[test]
    fn truncated_or_garbled_files_give_only_valid_series() {
        let edits: [fn(&str) -> String; 4] = [
            |_| String::new(),
            |text| text[..text.len() / 2].into(),
            |text| text.replace('1', "inf"),
            |text| text.replace(' ', "\"é:"),
        ];
        for line in edits.into_iter().flat_map(series) {
            let name = line.split(['{', ' ']).next().unwrap();
            assert!(name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'), "{line}");
            assert!(line.rsplit(' ').next().unwrap().parse::<f64>().unwrap().is_finite(), "{line}");
        }
    }
}
