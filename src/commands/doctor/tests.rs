//! Tests the checks against fake `/proc` and `/sys` trees.

use super::*;
use expect_test::expect;
use shards::RingUnavailable;
use std::os::unix::fs::PermissionsExt;

/// A host with eight CPUs that passes every check. Its log directory is on a RAID of an SSD's partition and a
/// hard disk.
struct Fake {
    host: Host,
    node: Node,
}

const MOUNTS: &str = "/proc/self/mountinfo";

impl Fake {
    fn new(name: &str) -> Self {
        let temp = std::env::temp_dir().canonicalize().unwrap();
        let root = temp.join(format!("corelog-doctor-{name}-{}", std::process::id()));
        let host = Host {
            root,
            process: "self".into(),
            ring: Ok(()),
            is_clock_synchronised: Some(true),
            has_rto_option: false,
            routes: String::new,
        };
        let node = Node { dirs: vec!["/var/lib/corelog/new".into()], cpus: cpus("1-7"), ..Node::default() };
        let fake = Self { host, node };
        for setting in table::all().filter(|setting| setting.file != "-") {
            let instances: &[&str] = match setting.name {
                "scheduler-ssd" => &["nvme0n1"],
                "scheduler-hdd" => &["sda"],
                _ => &["0", "1"],
            };
            instances.iter().for_each(|it| fake.write(&setting.file.replace('*', it), setting.value));
        }
        fake.limits("1024 1000000", "8192 unlimited", "96000 96000");
        fake.mount("xfs", "rw,noatime", "rw");
        for (file, text) in [
            ("/proc/sys/kernel/osrelease", "6.12.3-amd64"),
            ("/proc/meminfo", "MemTotal:       16000000 kB\nMemFree: 1 kB"),
            ("/proc/swaps", "Filename Type Size Used Priority"),
            ("/proc/self/status", "Name:\tcorelog\nCpus_allowed_list:\t0-63"),
            ("/proc/irq/30/eth0-rx/x", ""),
            ("/proc/irq/30/effective_affinity_list", "0"),
            ("/proc/irq/31/nvme0q3/x", ""),
            ("/proc/irq/31/effective_affinity_list", "3"),
            ("/proc/irq/32/smp_affinity_list", "0-7"),
            ("/sys/devices/system/cpu/online", "0-7"),
            ("/sys/devices/system/clocksource/clocksource0/current_clocksource", "tsc"),
            ("/sys/devices/system/clocksource/clocksource0/available_clocksource", "tsc hpet"),
            ("/sys/block/md0/dev", "9:0"),
            ("/sys/block/md0/queue/stable_writes", "0"),
            ("/sys/block/md0/slaves/nvme0n1p1", ""),
            ("/sys/block/md0/slaves/sda", ""),
            ("/sys/block/nvme0n1/nvme0n1p1/partition", "1"),
            ("/sys/block/nvme0n1/queue/rotational", "0"),
            ("/sys/block/sda/queue/rotational", "1"),
            ("/mnt/big disk/corelog/x", ""),
        ] {
            fake.write(file, text);
        }
        for (link, target) in [
            ("/sys/dev/block/9:0", "../../block/md0"),
            ("/sys/class/block/nvme0n1p1", "../../block/nvme0n1/nvme0n1p1"),
            ("/sys/class/block/sda", "../../block/sda"),
            ("/var/lib/corelog", "../../mnt/big disk/corelog"),
        ] {
            std::fs::create_dir_all(fake.host.path(link).parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(target, fake.host.path(link)).unwrap();
        }
        fake
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::create_dir_all(self.host.path(file).parent().unwrap()).unwrap();
        std::fs::write(self.host.path(file), format!("{text}\n")).unwrap();
    }

    fn limits(&self, files: &str, locked: &str, processes: &str) {
        let text =
            format!("Max processes {processes} x\nMax open files {files} x\nMax locked memory {locked} x");
        self.write("/proc/self/limits", &text);
    }

    fn mount(&self, kind: &str, options: &str, more: &str) {
        let others = "1 0 8:1 / / ro - ext4 /dev/sdz1 ro\n2 1 0:5 / /mnt/big rw - tmpfs tmpfs rw\n\
                      3 1 0:6 / /mnt/big\\040disk rw - tmpfs hidden rw";
        let own = format!("4 3 9:0 / /mnt/big\\040disk {options} shared:1 - {kind} /dev/md0 {more}");
        self.write(MOUNTS, &format!("{others}\n{own}"));
    }

    fn findings(&self) -> Vec<Finding> {
        examine(&self.host, &self.node)
    }

    /// The checks that did not pass, and the exit code.
    fn summary(&self) -> (String, u8) {
        let findings = self.findings();
        let failed = findings.iter().filter(|it| it.status != Status::Ok);
        let failed: Vec<String> = failed.map(|it| format!("{} {}", it.status.name(), it.check)).collect();
        (failed.join(", "), exit_code(&findings))
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.host.root);
    }
}

fn cpus(list: &str) -> Option<Vec<usize>> {
    shards::cpus::parse(list)
}

#[test]
fn a_host_with_the_recommended_values_passes_and_every_row_is_checked() {
    let fake = Fake::new("tuned");
    assert_eq!(fake.summary(), (String::new(), 0));
    assert!(!fake.host.path("/var/lib/corelog/new").exists());
    let findings = fake.findings();
    for setting in table::all() {
        assert!(findings.iter().any(|finding| setting.name.starts_with(finding.check)), "{}", setting.name);
    }
}

#[test]
fn untuned_host_gets_advice_with_reasons() {
    let mut fake = Fake::new("untuned");
    fake.host.ring = Err(RingUnavailable::BySysctl(2));
    fake.host.is_clock_synchronised = Some(false);
    fake.limits("1024 4096", "65536 65536", "100 96000");
    fake.mount("ext4", "rw", "rw,nobarrier,discard");
    for (file, text) in [
        ("/sys/devices/system/cpu/cpu1/cpufreq/scaling_governor", "powersave"),
        ("/sys/kernel/mm/transparent_hugepage/enabled", "[always] madvise never"),
        ("/sys/kernel/mm/transparent_hugepage/defrag", "defer [madvise]"),
        ("/sys/block/nvme0n1/queue/discard_max_bytes", "2199023255040"),
        ("/run/systemd/system/x", ""),
        ("/sys/block/nvme0n1/queue/scheduler", "none [bfq]"),
        ("/sys/devices/system/clocksource/clocksource0/current_clocksource", "hpet"),
        ("/proc/irq/30/effective_affinity_list", "5"),
        ("/proc/swaps", "Filename Type\n/swap file"),
        ("/proc/sys/vm/swappiness", "60"),
        ("/proc/sys/net/ipv4/tcp_wmem", "4096\t16384\t65536"),
    ] {
        fake.write(file, text);
    }
    let mut findings = fake.findings();
    assert_eq!(exit_code(&findings), 1);
    findings.retain(|finding| finding.status != Status::Ok);
    expect![[r#"
        warning  io_uring: not available
                   Why: Without it a node uses epoll, which takes more system calls and hands disk I/O to threads.
                   Change: kernel.io_uring_disabled is 2: set it to 0, or run with corelog.runtime=epoll to silence this
        warning  nofile: 4096
                   Why: Each connection and each open segment takes a file descriptor.
                   Change: set LimitNOFILE=1000000 in the systemd unit, or nofile to 1000000 in /etc/security/limits.conf
        warning  memlock: 65536
                   Why: Some kernels count io_uring's rings as locked memory.
                   Change: set LimitMEMLOCK=infinity in the systemd unit, or memlock to unlimited in /etc/security/limits.conf
        warning  nproc: 100
                   Why: At the limit a node cannot start threads for disk I/O or connect to other nodes.
                   Change: set LimitNPROC=infinity in the systemd unit, or nproc to unlimited in /etc/security/limits.conf
        warning  mount-options of /var/lib/corelog/new: strictatime
                   Why: Reads that update access times wait for the journal.
                   Change: mount /mnt/big disk with noatime
        warning  mount-options of /var/lib/corelog/new: discard
                   Why: Deleting a segment issues discards that compete with appends.
                   Change: mount /mnt/big disk without discard, and enable fstrim.timer
        problem  mount-options of /var/lib/corelog/new: nobarrier
                   Why: An fsync does not flush the disk's cache, so a power loss can lose synced records.
                   Change: mount /mnt/big disk without nobarrier
        warning  scheduler of nvme0n1: bfq
                   Why: A solid-state disk orders its own queue; a scheduler only adds latency.
                   Change: echo none > /sys/block/nvme0n1/queue/scheduler
        warning  trim: fstrim.timer is not enabled
                   Why: An SSD that is never trimmed takes the blocks of deleted segments for live data, and slows down.
                   Change: systemctl enable --now fstrim.timer
        warning  governor: performance, powersave
                   Why: A CPU that has clocked down serves the first requests after a pause slowly.
                   Change: echo performance | tee /sys/devices/system/cpu/cpu*/cpufreq/scaling_governor
        warning  interrupts: IRQ 30 on the broker's CPUs 1-7
                   Why: An interrupt preempts the shard or the quorum on its CPU. irqbalance moves interrupts back unless those CPUs are banned.
                   Change: echo 0 > /proc/irq/30/smp_affinity_list
        warning  transparent-hugepages: always
                   Why: Compacting memory for huge pages stalls the thread that allocates.
                   Change: echo madvise > /sys/kernel/mm/transparent_hugepage/enabled
        warning  transparent-hugepages-defrag: madvise
                   Why: Otherwise a shard that allocates a read buffer for a lagging consumer may wait for reclaim and compaction.
                   Change: echo defer > /sys/kernel/mm/transparent_hugepage/defrag
        warning  clock-sync: not synchronised
                   Why: Retention, record timestamps and certificate validity depend on the wall clock.
                   Change: run chrony or systemd-timesyncd
        warning  clock-source: hpet
                   Why: Each event loop reads the clock on every turn, and this source is slow to read.
                   Change: echo tsc > /sys/devices/system/clocksource/clocksource0/current_clocksource
        warning  vm.swappiness: 60, and swap is on
                   Why: The kernel should drop page cache before it swaps the broker out.
                   Change: sysctl -w vm.swappiness=1
        warning  net.ipv4.tcp_wmem: 4096 16384 65536
                   Why: The last number bounds a send buffer between nodes, or one that is set to -1.
                   Change: sysctl -w 'net.ipv4.tcp_wmem=4096 65536 16777216'

        Problems: 1, warnings: 16, ok: 0, skipped: 0.
        The commands need root and last until a reboot; /etc/sysctl.d and /etc/tmpfiles.d make them permanent.
    "#]].assert_eq(&text(&findings));
}

#[test]
fn a_kernel_without_the_socket_option_needs_the_sysctl_or_a_route_for_lost_packets() {
    const FILE: &str = "/proc/sys/net/ipv4/tcp_rto_min_us";
    let mut fake = Fake::new("rto");
    let change = |fake: &Fake| {
        let finding = fake.findings().into_iter().find(|it| it.check == "net.ipv4.tcp_rto_min_us").unwrap();
        assert_eq!(fake.summary(), (String::new(), 0));
        let advice = finding.advice?;
        assert!(advice.why.contains("only with net.ipv4.tcp_slow_start_after_idle=0"), "{advice:?}");
        Some(advice.change)
    };
    fake.write(FILE, "200000");
    assert_eq!(change(&fake).as_deref(), Some("sysctl -w net.ipv4.tcp_rto_min_us=20000"));
    fake.host.has_rto_option = true;
    assert_eq!(change(&fake), None);
    fake.host.has_rto_option = false;
    std::fs::remove_file(fake.host.path(FILE)).unwrap();
    fake.host.routes = || "default via 10.0.0.1 dev eth0 rto_min lock 300ms".into();
    assert!(change(&fake).is_some_and(|change| change.contains("rto_min 20ms")));
    fake.host.routes = || "default dev eth0\n10.1.0.0/16 dev eth0 rto_min lock 20ms quickack 1".into();
    assert_eq!(change(&fake), None);
}

#[test]
fn bbr_is_named_without_changing_the_exit_code() {
    let fake = Fake::new("bbr");
    for (algorithm, is_named) in [("cubic", false), ("bbr", true), ("bbr2", true)] {
        fake.write("/proc/sys/net/ipv4/tcp_congestion_control", algorithm);
        assert_eq!(text(&fake.findings()).contains("for 200 ms every 10 s"), is_named, "{algorithm}");
        assert_eq!(fake.summary(), (String::new(), 0));
    }
}

#[test]
fn ext4_without_lazytime_is_named_without_changing_the_exit_code() {
    let fake = Fake::new("lazytime");
    for (kind, options, is_named) in
        [("ext4", "rw", true), ("ext4", "rw,lazytime", false), ("xfs", "rw", false)]
    {
        fake.mount(kind, "rw,noatime", options);
        let report = text(&fake.findings());
        assert_eq!(report.contains("Change: mount /mnt/big disk with lazytime"), is_named, "{report}");
        assert_eq!(fake.summary(), (String::new(), 0));
        let first = fake.findings().into_iter().find(|finding| finding.check == "mount-options");
        assert_eq!(first.unwrap().found, "noatime");
    }
}

#[test]
fn file_systems_that_lose_data_are_problems_and_slow_ones_warnings() {
    let mut fake = Fake::new("mounts");
    for (kind, options, failed, code) in [
        ("ext4", "rw,relatime", "", 0),
        ("ext4", "ro,relatime", "problem mount-options", 1),
        ("xfs", "rw,sync,noatime", "warning mount-options", 2),
        ("tmpfs", "rw,noatime", "problem file-system", 1),
        ("overlay", "rw,noatime", "problem file-system", 1),
        ("nfs4", "rw,noatime", "warning file-system", 2),
    ] {
        fake.mount(kind, options, "rw");
        assert_eq!(fake.summary(), (failed.to_owned(), code), "{kind} {options}");
    }
    fake.write(MOUNTS, "1 0 9:0 / / rw,noatime - xfs /dev/md0 rw");
    fake.node.dirs = vec!["/tmp/kraft-combined-logs".into()];
    assert_eq!(fake.summary(), ("problem file-system".to_owned(), 1));
    // In the image, only a directory there that is no volume is a problem.
    fake.write(container::image::HEALTH_CHECK, "");
    assert_eq!(fake.summary(), (String::new(), 0));
    fake.write(MOUNTS, "1 0 9:0 / / rw,noatime - overlay overlay rw");
    assert_eq!(fake.summary(), ("problem file-system".to_owned(), 1));
}

#[test]
fn xfs_with_lazytime_is_recommended_where_the_kernel_can_refuse_an_append() {
    let mut fake = Fake::new("appends");
    for (release, kind, options, setting, status, words) in [
        ("7.0.1", "xfs", "rw,lazytime", None, Status::Ok, "the kernel refuses"),
        ("7.0.1", "xfs", "rw", None, Status::Warning, "Change: mount /mnt/big disk with lazytime"),
        (
            "7.0.1",
            "ext4",
            "rw,lazytime",
            None,
            Status::Warning,
            "Change: use XFS mounted with noatime,lazytime",
        ),
        ("7.0.1", "ext4", "rw", Some(true), Status::Ok, "worker threads"),
        ("7.0.1", "ext4", "rw", Some(false), Status::Ok, "cannot refuse"),
        ("6.18.0", "xfs", "rw,lazytime", None, Status::Ok, "takes Linux 7.0 and XFS with lazytime"),
    ] {
        fake.write("/proc/sys/kernel/osrelease", release);
        fake.mount(kind, "rw,noatime", options);
        fake.node.offloads_appends = setting;
        let mut findings = fake.findings();
        findings.retain(|finding| finding.check == "appends");
        assert!(findings[0].status == status && text(&findings).contains(words), "{findings:?}");
    }
    fake.write("/proc/sys/kernel/osrelease", "7.0.1");
    fake.mount("ext4", "rw,noatime", "rw");
    fake.node.log_dirs = fake.node.dirs.clone();
    assert_eq!(fake.summary(), ("warning appends".to_owned(), 2));
    fake.node.log_dirs.push("/on-another-device".into());
    assert_eq!(fake.summary(), (String::new(), 0), "such a node offloads by default");
}

#[test]
fn a_large_read_ahead_is_a_warning_only_on_ext4() {
    let fake = Fake::new("read-ahead");
    for (kind, kb, has_advice) in [("ext4", "512", false), ("ext4", "8192", true), ("xfs", "4096", false)] {
        fake.mount(kind, "rw,noatime", "rw,lazytime");
        fake.write("/sys/block/md0/queue/read_ahead_kb", kb);
        assert_eq!(
            text(&fake.findings()).contains("blockdev --setra 256 /dev/md0"),
            has_advice,
            "{kind} {kb}"
        );
        let expected = if has_advice { ("warning read-ahead".to_owned(), 2) } else { (String::new(), 0) };
        assert_eq!(fake.summary(), expected);
    }
}

#[test]
fn appends_to_a_device_with_stable_writes_are_not_said_to_be_refused() {
    let mut fake = Fake::new("stable");
    fake.write("/proc/sys/kernel/osrelease", "7.0.1");
    fake.mount("xfs", "rw,noatime", "rw,lazytime");
    fake.write("/sys/block/md0/queue/stable_writes", "1");
    fake.node.log_dirs = fake.node.dirs.clone();
    assert_eq!(fake.summary(), ("warning appends".to_owned(), 2));
    fake.node.log_dirs.push("/on-another-device".into());
    assert!(text(&fake.findings()).contains("worker threads write all, since the device has stable writes"));
    std::fs::remove_file(fake.host.path("/sys/block/md0/queue/stable_writes")).unwrap();
    assert_eq!(fake.summary(), ("skipped appends".to_owned(), 0));
}

#[test]
fn early_flusher_is_named_without_a_new_exit_code() {
    let fake = Fake::new("flusher");
    for (bytes, ratio, is_named) in [("67108864", "0", true), ("0", "1", true), ("0", "10", false)] {
        fake.write("/proc/sys/vm/dirty_background_bytes", bytes);
        fake.write("/proc/sys/vm/dirty_background_ratio", ratio);
        let findings = fake.findings();
        assert_eq!(text(&findings).contains("sysctl -w vm.dirty_background_bytes=2147483648"), is_named);
        assert_eq!(exit_code(&findings), 0);
    }
}

#[test]
fn settings_that_do_not_matter_on_this_host_are_not_reported() {
    let mut fake = Fake::new("moot");
    fake.write("/proc/sys/vm/swappiness", "60");
    fake.write("/proc/sys/vm/dirty_ratio", "0");
    fake.write("/proc/sys/vm/dirty_bytes", "8192000000");
    fake.write("/proc/irq/30/effective_affinity_list", "5");
    fake.host.ring = Err(RingUnavailable::TooOld);
    fake.node.wants_epoll = true;
    fake.node.cpus = None;
    assert_eq!(fake.summary(), ("skipped io_uring, skipped memlock, skipped interrupts".to_owned(), 0));
    fake.write("/proc/self/status", "Cpus_allowed_list:\t2-7");
    assert!(fake.summary().0.ends_with("warning interrupts"), "a CPU set of its own pins the shards");
    fake.write("/proc/self/status", "Cpus_allowed_list:\t2");
    fake.write("/proc/self/task/8/status", "Name:\tshard-0\nCpus_allowed_list:\t3-7");
    fake.write("/proc/self/task/9/status", "Name:\tiou-wrk-8\nCpus_allowed_list:\t0-63");
    assert!(fake.summary().0.ends_with("warning interrupts"), "a node has divided it among its threads");
    fake.node.is_pod_without_cpu_limit = true;
    assert!(fake.summary().0.ends_with("skipped interrupts"), "such a pod shares its CPU set");
}

#[test]
fn isolated_cpus_in_corelog_cpus_need_a_cpu_affinity() {
    let mut fake = Fake::new("isolated");
    fake.write("/sys/devices/system/cpu/isolated", "6-7");
    fake.write("/proc/self/status", "Cpus_allowed_list:\t0-5");
    assert!(text(&fake.findings()).contains("set CPUAffinity=1-7 in its systemd unit"));
    fake.node.cpus = None;
    assert!(text(&fake.findings()).contains("shards are not pinned"));
    fake.node.cpus = cpus("2-7");
    fake.write("/proc/self/status", "Cpus_allowed_list:\t2-7");
    assert!(!text(&fake.findings()).contains("CPUAffinity="));
}

#[test]
fn two_sockets_get_the_layout_and_the_queue_settings_of_the_appliance() {
    let mut fake = Fake::new("sockets");
    for cpu in 0..8 {
        fake.write(&format!("/sys/devices/system/cpu/cpu{cpu}/node{}/x", cpu % 2), "");
        fake.write(
            &format!("/sys/devices/system/cpu/cpu{cpu}/topology/physical_package_id"),
            &(cpu % 2).to_string(),
        );
    }
    let card =
        "flags=0x1003 device/irq=30 device/numa_node=1 queues/rx-0/rps_cpus=00 queues/rx-0/rps_flow_cnt=0";
    for (file, text) in card.split(' ').filter_map(|it| it.split_once('=')) {
        fake.write(&format!("/sys/class/net/eth0/{file}"), text);
    }
    ["size", "device/x", "queue/nomerges"]
        .iter()
        .for_each(|it| fake.write(&format!("/sys/block/nvme0n1/{it}"), "1"));
    fake.write("/proc/irq/30/effective_affinity_list", "2");
    let mut reports = String::new();
    for list in ["", "0-7", "2-7"] {
        fake.node.cpus = cpus(list);
        let mut findings = fake.findings();
        findings.retain(|it| it.check == "cpu-layout" || (list == "2-7" && it.status == Status::Warning));
        reports += text(&findings).split("\nProblems").next().unwrap();
    }
    expect![[r#"
        warning  cpu-layout: shards are not pinned, and there are 2 NUMA nodes
                   Why: A shard that the scheduler moves to another NUMA node leaves its memory behind.
                   Change: on a dedicated host, set corelog.cpus=2-7, for shards on 3-7, the quorum on 2, interrupts on 0-1
        warning  cpu-layout: shards on 1-7, the quorum on 0, interrupts on 0
                   Why: Network interrupts then delay the quorum's heartbeats and elections.
                   Change: set corelog.cpus=2-7, for shards on 3-7, the quorum on 2, interrupts on 0-1
        ok       cpu-layout: shards on 3-7, the quorum on 2, interrupts on 0-1
        warning  interrupts: IRQ 30 on the broker's CPUs 2-7
                   Why: An interrupt preempts the shard or the quorum on its CPU. irqbalance moves interrupts back unless those CPUs are banned.
                   Change: echo 1 > /proc/irq/30/smp_affinity_list
        warning  queues of eth0: 1 rx, 0 tx
                   Why: Without RPS, RFS and XPS, the interrupts' CPUs process every packet, far from the shard that reads it.
                   Change: echo fb > /sys/class/net/eth0/queues/rx-0/rps_cpus; echo 32768 > /sys/class/net/eth0/queues/rx-0/rps_flow_cnt
        warning  queues of nvme0n1: nomerges is 1
                   Why: Looking for requests to merge costs CPU time, and gains an SSD little.
                   Change: echo 2 > /sys/block/nvme0n1/queue/nomerges
    "#]].assert_eq(&reports);

    let changes = fake.findings().into_iter().filter_map(|finding| finding.advice);
    for advice in changes {
        for (value, file) in
            advice.change.split("; ").filter_map(|it| it.strip_prefix("echo ")?.split_once(" > "))
        {
            fake.write(file, value);
        }
    }
    assert_eq!(fake.summary(), (String::new(), 0));
}

#[test]
fn an_old_kernel_and_missing_cpus_are_problems() {
    let mut fake = Fake::new("old");
    fake.write("/proc/sys/kernel/osrelease", "5.4.0-200-generic");
    fake.node.cpus = cpus("4-11");
    assert_eq!(fake.summary(), ("problem kernel, problem interrupts".to_owned(), 1));
}

#[test]
fn kernels_of_rhel_9_and_sles_15_pass() {
    let fake = Fake::new("enterprise");
    for (release, failed) in [
        ("5.14.0-570.12.1.el9_6.x86_64", ""),
        ("5.14.21-150500.55.65-default", ""),
        ("5.13.0-52-generic", "problem kernel"),
    ] {
        fake.write("/proc/sys/kernel/osrelease", release);
        assert_eq!(fake.summary().0, failed, "{release}");
    }
}

#[test]
fn managed_interrupts_of_a_storage_controller_get_no_advice_and_its_ordinary_ones_do() {
    // The PCI class; the CPUs of each interrupt from 100 on; and the interrupts that are to move.
    for (class, affinities, advised) in [
        ("0x010400", "0 0 1 2 3 4 5 6 7", &[][..]),
        ("0x010700", "0-7 7 0,4 1,5 2,6 3,7", &[100, 101]),
        ("0x010400", "7 0 1 2 3 4 5 6 7", &[100]),
        ("0x0c0400", "0-3 4-7 0-7", &[102]),
        ("0x010601", "3", &[100]),
        ("0x010601", "3 5", &[100, 101]),
        ("0x010400", "0-7 0-7", &[100, 101]),
        ("0x020000", "0-3 4-7", &[100, 101]),
    ] {
        let fake = Fake::new("managed");
        let device = "/sys/bus/pci/devices/0000:18:00.0";
        fake.write(&format!("{device}/class"), class);
        for (irq, cpus) in (100..).zip(affinities.split(' ')) {
            fake.write(&format!("{device}/msi_irqs/{irq}"), "msix");
            fake.write(&format!("/proc/irq/{irq}/any-driver/x"), "");
            fake.write(&format!("/proc/irq/{irq}/smp_affinity_list"), cpus);
        }
        let moved = || {
            let report = text(&fake.findings());
            (100..110).filter(|irq| report.contains(&format!("/proc/irq/{irq}/"))).collect::<Vec<u32>>()
        };
        assert_eq!(moved(), advised, "{class} {affinities}");

        // A kernel that marks one managed interrupt marks them all.
        let marked = "/proc/irq/31/smp_affinity_list";
        fake.write(marked, "3");
        std::fs::set_permissions(fake.host.path(marked), PermissionsExt::from_mode(0o444)).unwrap();
        assert_eq!(moved().len(), affinities.split(' ').filter(|cpus| *cpus != "0").count());
    }
}

#[test]
fn few_shards_get_the_fast_cores_of_a_hybrid_cpu() {
    let mut fake = Fake::new("hybrid");
    fake.write("/sys/devices/cpu_atom/cpus", "4-7");
    fake.node.shards = Some(3);
    let report = text(&fake.findings());
    assert!(report.contains("cpu-layout: shards on 1-3, the quorum on 4,"), "{report}");
}

#[test]
fn without_proc_and_sys_every_check_that_reads_them_is_skipped() {
    let fake = Fake::new("bare");
    std::fs::remove_dir_all(&fake.host.root).unwrap();
    fake.write(MOUNTS, "garbage - a b c\n - \n");
    let findings = fake.findings();
    let others = findings.iter().filter(|finding| finding.status != Status::Skipped);
    assert_eq!(others.map(|finding| finding.check).collect::<Vec<_>>(), ["io_uring", "clock-sync"]);
}

#[test]
fn a_directory_name_is_escaped_in_both_reports() {
    let findings = [Finding::ok("file-system", "zfs").warn("Why.", "move").about("/a\"\n\x1b[2J")];
    assert!(text(&findings).starts_with("warning  file-system of /a\"\\n\\u{1b}[2J: zfs\n"));
    let expected = serde_json::json!({"problems": 0, "warnings": 1, "checks": [{
        "check": "file-system", "subject": "/a\"\n\x1b[2J", "status": "warning", "found": "zfs", "why": "Why.", "change": "move"
    }]});
    assert_eq!(serde_json::from_str::<serde_json::Value>(&json(&findings)).unwrap(), expected);
}

#[test]
fn options_are_parsed_and_mistakes_named() {
    let read = |line: &str| parse(&crate::args::tests::words(line));
    let options =
        Options { file: Some("a=b".into()), dirs: vec!["x".into(), "y".into()], pid: Some(7), is_json: true };
    assert_eq!(read("--dir x a=b --dir=y --pid 7 --json"), Ok(options));
    for (line, words) in [
        ("--dir", "--dir needs a value"),
        ("--pid ../1", "--pid must be a number"),
        ("--jsno", "Did you mean '--json'?"),
        ("a b", "unexpected argument 'b'"),
    ] {
        assert!(crate::args::tests::error(read(line)).contains(words), "{line}");
    }
}
