//! The checks that concern the whole host: kernel, limits, CPU frequency, memory, clock and sysctls.

use super::host::Host;
use super::table::{self, Setting};
use super::{Finding, Node};
use crate::output;

const CPUS: &str = "/sys/devices/system/cpu";

/// The kernel's release, with its major and minor number.
pub fn release(host: &Host) -> (String, Option<(u32, u32)>) {
    let release = host.read("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|number| number.parse::<u32>().ok());
    let version = numbers.next().flatten().zip(numbers.next().flatten());
    (release, version)
}

pub fn version(host: &Host) -> Finding {
    let (release, version) = release(host);
    match version {
        None => Finding::skipped("kernel", "the release is unknown"),
        Some(version) if version < (5, 14) => Finding::ok("kernel", release).fail(
            "Corelog needs Linux 5.14 (RHEL 9) or later.",
            "install a newer kernel; from 6.1 on io_uring is used",
        ),
        Some(_) => Finding::ok("kernel", release),
    }
}

pub fn io_uring(host: &Host, node: &Node) -> Finding {
    match host.ring {
        _ if node.wants_epoll => Finding::skipped("io_uring", "corelog.runtime is epoll"),
        Ok(()) => Finding::ok("io_uring", "available"),
        Err(rejection) => Finding::ok("io_uring", "not available").warn(
            "Without it a node uses epoll, which takes more system calls and hands disk I/O to threads.",
            &rejection.to_string(),
        ),
    }
}

/// The hard limits count, because a node raises its soft limits to them.
pub fn limits(host: &Host, node: &Node) -> [Finding; 3] {
    let file = format!("/proc/{}/limits", host.process);
    [
        ("nofile", "Max open files", "LimitNOFILE"),
        ("memlock", "Max locked memory", "LimitMEMLOCK"),
        ("nproc", "Max processes", "LimitNPROC"),
    ]
    .map(|(name, label, directive)| {
        let setting = table::get(name);
        let limits = host.field(&file, label).unwrap_or_default();
        // The node leaves the soft limit of processes as it is.
        let limit = limits.split_whitespace().nth(usize::from(name != "nproc"));
        let value = setting.value;
        let in_unit = setting.value.replace("unlimited", "infinity");
        let change = format!(
            "set {directive}={in_unit} in the systemd unit, or {name} to {value} in /etc/security/limits.conf"
        );
        match limit {
            _ if name == "memlock" && node.wants_epoll => Finding::skipped(name, "corelog.runtime is epoll"),
            Some(limit) => setting.judge(limit, &change),
            None => Finding::skipped(name, format!("{file} is unreadable")),
        }
    })
}

pub fn governor(host: &Host) -> Finding {
    let setting = table::get("governor");
    let files = host.list(CPUS).into_iter().map(|cpu| setting.file.replace("cpu*", &cpu));
    let mut governors: Vec<String> = files.filter_map(|file| host.read(&file)).collect();
    governors.sort();
    governors.dedup();
    if governors.is_empty() {
        return Finding::skipped(setting.name, "the kernel does not control the CPU frequency");
    }
    setting.judge(&governors.join(", "), &format!("echo {} | tee {}", setting.value, setting.file))
}

pub fn huge_pages(host: &Host) -> [Finding; 2] {
    let settings = ["transparent-hugepages", "transparent-hugepages-defrag"].map(table::get);
    let is_off = host.choice(settings[0].file).is_some_and(|mode| mode == "never");
    settings.map(|setting| match host.choice(setting.file) {
        Some(mode) if is_off => Finding::ok(setting.name, mode),
        Some(mode) => setting.judge(&mode, &format!("echo {} > {}", setting.value, setting.file)),
        None => Finding::skipped(setting.name, "not in this kernel"),
    })
}

pub fn clock_sync(host: &Host) -> Finding {
    match host.is_clock_synchronised {
        None => Finding::skipped("clock-sync", "the kernel's clock status is unreadable"),
        Some(true) => Finding::ok("clock-sync", "synchronised"),
        Some(false) => Finding::ok("clock-sync", "not synchronised").warn(
            "Retention, record timestamps and certificate validity depend on the wall clock.",
            "run chrony or systemd-timesyncd",
        ),
    }
}

pub fn clock_source(host: &Host) -> Finding {
    const DIR: &str = "/sys/devices/system/clocksource/clocksource0";
    let Some(source) = host.read(&format!("{DIR}/current_clocksource")) else {
        return Finding::skipped("clock-source", "unknown");
    };
    if !["hpet", "acpi_pm", "jiffies", "pit"].contains(&source.as_str()) {
        return Finding::ok("clock-source", source);
    }
    let available = host.read(&format!("{DIR}/available_clocksource")).unwrap_or_default();
    let change = match available.split(' ').find(|name| ["tsc", "kvm-clock"].contains(name)) {
        Some(better) => format!("echo {better} > {DIR}/current_clocksource"),
        None => "look in the kernel log for why the TSC was rejected".to_owned(),
    };
    Finding::ok("clock-source", source)
        .warn("Each event loop reads the clock on every turn, and this source is slow to read.", &change)
}

pub fn sysctls(host: &Host) -> impl Iterator<Item = Finding> {
    let rows = table::all().filter(|setting| setting.file.starts_with("/proc/sys/"));
    let findings = rows.map(|setting| match setting.name {
        "net.ipv4.tcp_rto_min_us" => retransmission_timeout(host, &setting).optional(),
        "vm.dirty_background_bytes" => sysctl(host, &setting).optional(),
        _ => sysctl(host, &setting),
    });
    findings.chain(congestion_control(host))
}

/// `None` without BBR. It is no row of the table, since the operator may have chosen it for a lossy path.
fn congestion_control(host: &Host) -> Option<Finding> {
    const NAME: &str = "net.ipv4.tcp_congestion_control";
    let found = host.read("/proc/sys/net/ipv4/tcp_congestion_control").filter(|it| it.starts_with("bbr"))?;
    let why = "BBR slows a busy connection between brokers for 200 ms every 10 s. It is faster where packets are lost.";
    Some(Finding::ok(NAME, found).warn(why, &format!("sysctl -w {NAME}=cubic")).optional())
}

/// The sysctl exists from Linux 6.11 on. A route's `rto_min` works on any kernel, and overrides it. Only a
/// node with peers needs either.
fn retransmission_timeout(host: &Host, setting: &Setting) -> Finding {
    if host.has_rto_option {
        return Finding::ok(setting.name, "a node lowers it; a leader only without slow start after idle");
    }
    let routes = (host.routes)();
    let route_us = |route: &str| {
        let mut words = route.split_whitespace().skip_while(|word| *word != "rto_min").skip(1);
        let ms: u64 = words.find(|word| *word != "lock")?.strip_suffix("ms")?.parse().ok()?;
        Some(ms.saturating_mul(1000).to_string())
    };
    if let Some(route) = routes.lines().find(|route| route_us(route).is_some_and(|us| setting.accepts(&us))) {
        return Finding::ok(setting.name, format!("lowered for the route {}", route.trim()));
    }
    if host.read(setting.file).is_some() || release(host).1.is_none() {
        return sysctl(host, setting);
    }
    let change = "ip route change ROUTE rto_min 20ms quickack 1, for each route to other nodes";
    Finding::ok(setting.name, "not in this kernel, and no route with rto_min was found")
        .warn(setting.why, change)
}

fn sysctl(host: &Host, setting: &Setting) -> Finding {
    let Some(text) = host.read(setting.file) else {
        return Finding::skipped(setting.name, "not in this kernel or namespace");
    };
    let value = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let change = format!("sysctl -w {}", output::shell_word(&format!("{}={}", setting.name, setting.value)));
    let number = |name: &str| host.read(&format!("/proc/sys/vm/{name}"))?.parse::<u64>().ok();
    let memory_kib =
        host.field("/proc/meminfo", "MemTotal:").and_then(|it| it.strip_suffix(" kB")?.parse::<u64>().ok());
    let percent_bytes = memory_kib.map(|kib| (kib.saturating_mul(1024) / 100).max(1));
    // Each write-back threshold is set either in bytes or as a ratio, and the other one then reads 0.
    let (other, equivalent) = match (setting.name, value.as_str()) {
        ("vm.dirty_background_bytes", "0") => {
            let name = "dirty_background_ratio";
            (name, number(name).zip(percent_bytes).map(|(ratio, unit)| ratio.saturating_mul(unit)))
        }
        ("vm.dirty_ratio", "0") => {
            ("dirty_bytes", number("dirty_bytes").zip(percent_bytes).map(|(bytes, unit)| bytes / unit))
        }
        ("vm.swappiness", _) => {
            // The first line is the heading. A kernel without swap support has no such file.
            return match host.read("/proc/swaps").is_some_and(|swaps| swaps.lines().count() > 1) {
                true => {
                    Finding { found: format!("{value}, and swap is on"), ..setting.judge(&value, &change) }
                }
                false => Finding::ok(setting.name, format!("{value}, and swap is off")),
            };
        }
        _ => return setting.judge(&value, &change),
    };
    match equivalent {
        Some(equivalent) => Finding {
            found: format!("about {equivalent}, through vm.{other}"),
            ..setting.judge(&equivalent.to_string(), &change)
        },
        None => Finding::skipped(setting.name, format!("vm.{other} applies, and is unreadable")),
    }
}
