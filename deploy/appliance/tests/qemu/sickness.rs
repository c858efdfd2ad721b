//! What `status`, `logs`, syslog and the metrics tell of a node that is sick, or has been: after a bad disk,
//! a rollback or a panic. Each test starts from a copy of one node with three data disks.

use crate::machine::{Boot, Machine, VIRTIO};
use crate::operator::{Operator, REBOOTS};
use crate::{UEFI, retry};
use it::node::free_ports;
use std::net::SocketAddr;
use std::sync::LazyLock;

const PANIC: &str = "Kernel panic - not syncing: NMI: Not continuing";

/// What the first boot has shown.
struct Seed {
    status: (i32, String),
    metrics: String,
    syslog: String,
}

struct Node {
    operator: Operator,
    machine: Machine,
    config: String,
    /// Of the management port.
    address: String,
    metrics: SocketAddr,
}

static SEED: LazyLock<Seed> = LazyLock::new(|| {
    let mut node = Node::new(",guestfwd=tcp:10.0.2.100:514-cmd:./collect");
    node.machine.folder.file("collect", "#!/bin/sh\nexec cat >> syslog\n");
    node.machine.shell("chmod +x collect; touch syslog");
    node.machine.configure(&format!("appliance.syslog.server=tcp://10.0.2.100\n{}", node.config));
    let mut boot = node.machine.boot("first boot, three disks", "");
    boot.ready();
    let status = node.run("status");
    let metrics = it::http::get(node.metrics, "/metrics");
    boot.press_power_button();
    node.machine
        .shell("mkdir -p \"$BUILT/healthy\"; cp --sparse=always boot fast second third \"$BUILT/healthy\"");
    Seed { status, metrics, syslog: node.machine.shell("cat syslog") }
});

impl Node {
    fn new(network: &str) -> Node {
        let operator = Operator::new();
        let [port, metrics] = free_ports();
        let mut machine = Machine::new(&format!(
            "-netdev user,id=n,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:9406,\
             hostfwd=tcp:127.0.0.1:{metrics}-:9405{network} -device virtio-net-pci,netdev=n,romfile="
        ));
        for (id, device) in [("fast", "nvme"), ("second", VIRTIO), ("third", VIRTIO)] {
            machine.attach(id, device);
        }
        let config = format!(
            "appliance.sysctl.kernel.unknown_nmi_panic=1\ncorelog.metrics.listener={{address}}:9405\n{}",
            operator.properties
        );
        let address = format!("127.0.0.1:{port}");
        let metrics = ([127, 0, 0, 1], metrics).into();
        Node { operator, machine, config, address, metrics }
    }

    fn used() -> Node {
        LazyLock::force(&SEED);
        let node = Node::new("");
        node.machine.shell("cp --sparse=always \"$BUILT\"/healthy/* .");
        node.machine.configure(&node.config);
        node
    }

    fn run(&self, command: &str) -> (i32, String) {
        self.operator.run(&format!("{command} {}", self.address))
    }

    /// Waits until the status has this exit code.
    fn status(&self, expected: i32) -> String {
        retry(|| match self.run("status") {
            (code, text) if code == expected => Ok(text),
            other => Err(other),
        })
    }

    /// Prints both logs, as an operator would, and returns that of the previous boot.
    fn previous_log(&self) -> String {
        self.run("logs");
        self.run("logs --previous").1
    }

    /// Returns when the next boot is ready.
    fn panic_kernel(&self, boot: &mut Boot) {
        boot.skip_past("appliance: ready at ");
        boot.monitor("nmi");
        boot.skip_past(PANIC);
        boot.ready();
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
    assert!(text.lines().any(has_all), "no line with {parts:?} in:\n{text}");
}

#[test]
fn status_of_a_healthy_node_shows_every_disk_and_the_clock() {
    let (code, status) = &SEED.status;
    assert_eq!(*code, 0, "{status}");
    assert_has(status, &["data disk: /dev/nvme0n1", "id [fast", "metadata log", "online", "MiB free"]);
    assert_has(status, &["boot disk: ", "online"]);
    assert_has(status, &["clock: ", "without a time server"]);
}

#[test]
fn node_without_a_host_name_has_its_address_in_syslog() {
    assert_has(&SEED.syslog, &["Z 10.0.2.15 appliance - - - ready at "]);
}

#[test]
fn metrics_have_the_hosts_series() {
    for series in [
        "node_scrape_collector_success{collector=\"host\"} 1",
        "node_cpu_seconds_total{cpu=\"0\",mode=\"softirq\"} ",
        "node_memory_MemAvailable_bytes ",
        "node_pressure_io_waiting_seconds_total ",
        "node_disk_write_time_seconds_total{device=\"nvme0n1\"} ",
        "node_filesystem_avail_bytes{device=\"/dev/nvme0n1\",",
        "node_network_receive_drop_total{device=\"eth0\"} ",
        "node_timex_offset_seconds ",
        "nvme_percentage_used_ratio{device=\"nvme0n1\"} 0",
        "corelog_build_info",
    ] {
        assert!(SEED.metrics.lines().any(|line| line.starts_with(series)), "no {series}");
    }
}

#[test]
fn corrupt_disk_and_clock_hold_make_the_status_unhealthy() {
    let mut node = Node::used();
    node.machine.shell("printf oops | dd of=second bs=1 seek=224 conv=notrunc");
    let ahead = format!("-rtc base={}", node.machine.shell("date -u -d '+30 days' +%F"));
    let mut boot = node.machine.boot("corrupt disk, clock ahead", &ahead);
    boot.ready();
    let (code, status) = node.run("status");
    assert_eq!(code, 2, "{status}");
    assert_has(&status, &["broker: ready"]);
    assert_has(&status, &["problem: ", "id [second]", "is corrupt", "appliance.disks.repair"]);
    assert_has(&status, &["problem: ", "retention by time is on hold"]);
    assert_has(&node.previous_log(), &["that boot ended with a shutdown"]);
}

#[test]
fn failing_or_hung_disk_is_retried_without_advice_to_erase_it_and_hangs_no_scrape() {
    let mut node = Node::used();
    node.machine.folder.file("rules", "[inject-error]\nevent = \"write_aio\"\niotype = \"write\"\n");
    node.machine.options = (node.machine.options.replace("file=third", "file=blkdebug:rules:third"))
        .replace("file=second", "file=blkdebug::second");
    let mut boot = node.machine.boot("failing disk, hung disk", "");
    boot.ready();
    assert!(!boot.console().contains("appliance.disks."), "{}", boot.console());
    assert_has(&node.status(2), &["problem: ", "id [third]", "Input/output error", "it is being retried"]);

    // QEMU suspends the next write of each breakpoint.
    (0..64).for_each(|tag| boot.monitor(&format!("qemu-io second \"break write_aio {tag}\"")));
    let is_hung = |text: &String| text.contains("id [second] is offline: it has completed no request");
    let status = retry(|| Some(node.status(2)).filter(is_hung).ok_or("the disk is not reported as hung"));
    assert!(!status.contains("appliance.disks."), "{status}");
    let metrics = it::http::get(node.metrics, "/metrics");
    assert_has(&metrics, &["node_filesystem_device_error{device=\"/dev/vdb\"", "} 1"]);
    assert_has(&metrics, &["node_filesystem_avail_bytes{device=\"/dev/nvme0n1\""]);
}

#[test]
fn rollback_of_a_config_keeps_the_brokers_last_error() {
    let mut node = Node::used();
    let mut boot = node.machine.boot("rollback", REBOOTS);
    boot.ready();
    // The host name makes the change one that takes a reboot.
    let foreign = "listeners=PLAINTEXT://192.0.2.1:9092,CONTROLLER://127.0.0.1:9093\nappliance.hostname=n1\n\
                   appliance.config.timeout.seconds=90";
    node.operator.folder.file("new", &format!("{foreign}\n{}", node.config));
    let (code, text) = node.operator.run(&format!("apply {}=new --timeout 900", node.address));
    assert_eq!(code, 1);
    assert_has(&text, &["the broker's last error", "192.0.2.1:9092", "was rolled back"]);
    assert_has(&node.status(0), &["warning: in the trial", "192.0.2.1:9092"]);
    assert_has(&node.previous_log(), &["level=error", "192.0.2.1:9092"]);
}

#[test]
fn kernel_panic_and_the_log_before_it_survive_the_reboot_under_bios_and_uefi() {
    for firmware in ["", UEFI] {
        let mut node = Node::used();
        let mut boot = node.machine.boot("panic", &format!("{firmware} {REBOOTS}"));
        node.panic_kernel(&mut boot);
        assert_has(&node.status(0), &["previous boot: ", PANIC]);
        let log = node.previous_log();
        assert_has(&log, &["kernel: ", PANIC]);
        assert_has(&log, &["appliance: ", "interfaces: eth0"]);
        assert!(!log.contains("powering off"), "it is the log of an earlier boot: {log}");
    }
}
