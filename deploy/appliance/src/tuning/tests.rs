//! The tuning against a model of `/proc`, `/sys` and a card's driver.

use super::cards::{CHANNELS, COALESCING, RINGS};
use super::*;
use crate::os::ioctl::EthtoolWords;
use it::folder::Folder;
use metadata::config::properties;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

/// Path, value before, value after.
const FILES: &[(&str, &str, &str)] = &[
    ("sys/devices/system/cpu/online", "0-7", "0-7"),
    ("sys/devices/system/cpu/cpu0/cpufreq/scaling_governor", "powersave", "performance"),
    ("sys/kernel/mm/transparent_hugepage/defrag", "defer [madvise]", "defer"),
    ("sys/devices/virtual/workqueue/cpumask", "ff", "33"),
    ("proc/irq/default_smp_affinity", "ff", "11"),
    ("proc/irq/24/smp_affinity_list", "0-7", "0,4"),
    ("proc/irq/30/smp_affinity_list", "0-7", "4"),
    ("proc/irq/31/smp_affinity_list", "0-7", "0"),
    ("proc/irq/40/smp_affinity_list", "3", "3"),
    ("proc/sys/vm/swappiness", "60", "1"),
    ("proc/sys/vm/dirty_ratio", "20", "33"),
    ("proc/sys/net/core/rps_sock_flow_entries", "0", "32768"),
    ("sys/class/net/eth0/queues/rx-0/rps_cpus", "00", "dd"),
    ("sys/class/net/eth0/queues/rx-0/rps_flow_cnt", "0", "16384"),
    ("sys/class/net/eth0/queues/rx-1/rps_cpus", "00", "dd"),
    ("sys/class/net/eth0/queues/rx-1/rps_flow_cnt", "0", "16384"),
    ("sys/class/net/eth0/queues/tx-0/xps_cpus", "00", "f0"),
    ("sys/class/net/eth0/queues/tx-1/xps_cpus", "00", "f"),
    ("sys/block/sda/queue/scheduler", "bfq", "mq-deadline"),
    ("sys/block/sda/queue/nomerges", "0", "0"),
    ("sys/block/nvme0n1/queue/scheduler", "kyber", "none"),
    ("sys/block/nvme0n1/queue/nomerges", "0", "2"),
];
const DEVICES: &str = "\
    proc/irq/24/ttyS0/x= proc/irq/30/eth0-TxRx-0/x= proc/irq/31/eth0-TxRx-1/x= proc/irq/40/nvme0q4/x= \
    sys/class/net/eth0/flags=0x1003 sys/class/net/eth0/ifindex=2 sys/class/net/eth0/device/irq=11 \
    sys/class/net/eth0/device/numa_node=1 sys/class/net/eth0/device/msi_irqs/30= \
    sys/class/net/eth0/device/msi_irqs/31= sys/block/sda/size=8 sys/block/sda/device/model= \
    sys/block/sda/queue/rotational=1 sys/block/nvme0n1/size=8 sys/block/nvme0n1/device/model= \
    sys/block/nvme0n1/queue/rotational=0";
const CONFIG: &str = "appliance.sysctl.vm.dirty_ratio=33\nappliance.tuning.rps.cpus=0,2-4,6-7\n\
                      appliance.tuning.system.cpus=0-1,4-5\n";

/// A card with up to 16 combined channels and 4,096 descriptors, and adaptive coalescing.
#[derive(Default)]
struct Driver {
    structures: BTreeMap<u32, EthtoolWords>,
    changes: u32,
    error: Option<i32>,
}

/// Eight cores in two NUMA nodes.
struct Host {
    root: Folder,
    driver: Arc<Mutex<Driver>>,
    tuner: Tuner,
}

impl Host {
    fn new(text: &str) -> Host {
        let root = Folder::new("appliance");
        let driver = Arc::new(Mutex::new(Driver::default()));
        for (command, fields) in [
            (CHANNELS, &[(4, 16), (8, 8)][..]),
            (RINGS, &[(1, 4096), (4, 4096)]),
            (COALESCING, &[(10, 1), (11, 1)]),
        ] {
            let mut words = EthtoolWords::default();
            fields.iter().for_each(|(index, value)| words[*index] = *value);
            lock(&driver).structures.insert(command, words);
        }
        let shared = driver.clone();
        let ethtool = move |_: &str, words: &mut EthtoolWords| {
            let mut driver = lock(&shared);
            if let Some(structure) = driver.structures.get(&words[0]) {
                words[1..].copy_from_slice(&structure[1..]);
                return Ok(());
            }
            driver.changes += 1;
            driver.error.map_or(Ok(()), |code| Err(std::io::Error::from_raw_os_error(code)))?;
            driver.structures.insert(words[0] - 1, *words);
            Ok(())
        };
        let settings = Config::parse(text.as_bytes()).unwrap().tuning;
        let cards = Cards::new(Box::new(ethtool));
        let tuner = Tuner { root: root.path().into(), settings, cards, rejected_once: None };
        let host = Host { root, driver, tuner };
        FILES.iter().for_each(|(path, before, _)| host.set(path, before));
        DEVICES.split(' ').filter_map(|it| it.split_once('=')).for_each(|(path, text)| host.set(path, text));
        (0..8).for_each(|cpu| host.set(&format!("sys/devices/system/cpu/cpu{cpu}/node{}/x", cpu / 4), ""));
        host
    }

    fn set(&self, path: &str, text: &str) {
        fs::create_dir_all(self.root.join(path).parent().unwrap()).unwrap();
        self.root.file(path, text);
    }

    fn get(&self, path: &str) -> String {
        read(self.root.join(path))
    }

    fn pass(&mut self) -> String {
        self.tuner.pass().join("\n")
    }
}

#[test]
fn table_and_plan_are_written_and_overrides_win() {
    let mut host = Host::new(&format!("{CONFIG}appliance.sysctl.vm.typo=1\nappliance.tuning.isolation=true"));
    let lines = host.pass();
    FILES.iter().for_each(|(path, _, after)| assert_eq!(host.get(path), *after, "{path}"));
    assert_eq!(lock(&host.driver).structures[&CHANNELS][8], 2);
    for expected in [
        "CPUs of shards: 2-3,5-7\nCPUs of the quorum: 1\nCPUs of interrupts: 0,4\n",
        "interrupts of eth0: 30 on 4, 31 on 0\n",
        "kernel arguments not in effect: nohz_full=2-3,5-7 ",
        "override of sysctl.vm.dirty_ratio: 33\n",
        "warning: appliance.sysctl.vm.typo",
        "net/core/rmem_max",
    ] {
        assert!(lines.contains(expected), "{expected}: {lines}");
    }
    assert_eq!(host.pass(), lines);
}

#[test]
fn change_of_a_link_restores_what_the_driver_has_reset_and_repeats_no_action() {
    let overrides = "appliance.sysfs.class/net/eth*/queues/rx-1/rps_cpus=3\n\
                     appliance.sysfs.class.net.eth0.device.reset=1\nappliance.sysctl.vm.drop_caches=3";
    let mut host = Host::new(&format!("{CONFIG}{overrides}"));
    let actions = ["sys/class/net/eth0/device/reset", "proc/sys/vm/drop_caches"];
    actions.iter().for_each(|path| host.set(path, ""));
    host.pass();
    assert_eq!(actions.map(|path| host.get(path)), ["1", "3"]);
    let links = host.tuner.links();

    host.set("sys/class/net/eth0/carrier_changes", "2");
    let queues = ["proc/irq/30/smp_affinity_list", "sys/class/net/eth0/queues/rx-1/rps_cpus"];
    queues.iter().chain(&actions).for_each(|path| host.set(path, "7"));
    fs::set_permissions(host.root.join(actions[0]), fs::Permissions::from_mode(0o200)).unwrap();
    assert_ne!(host.tuner.links(), links);
    host.pass();
    fs::set_permissions(host.root.join(actions[0]), fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(
        (queues.map(|path| host.get(path)), actions.map(|path| host.get(path))),
        (["4", "3"].map(String::from), ["7"; 2].map(String::from))
    );
    assert_eq!(lock(&host.driver).changes, 1, "a second change would reset the link again");
}

#[test]
fn rings_and_coalescing_are_set_within_the_limits_of_the_card() {
    let keys = ["channels=99", "ring.rx=8192", "ring.tx=512", "coalescing.rx.usecs=20"];
    let mut host = Host::new(&keys.map(|key| format!("appliance.tuning.{key}\n")).concat());
    host.pass();
    let structures = &lock(&host.driver).structures;
    assert_eq!([structures[&CHANNELS][8], structures[&RINGS][5], structures[&RINGS][8]], [16, 4096, 512]);
    assert_eq!([1, 10, 11].map(|index| structures[&COALESCING][index]), [20, 0, 1]);
}

#[test]
fn card_that_rejects_or_forgets_its_channels_is_not_reset_for_ever() {
    for (error, changes, expected) in [
        (Some(libc::EINVAL), 3, "settings: channels of eth0 (Invalid argument"),
        (Some(libc::EOPNOTSUPP), 3, "settings: sys/"),
        (None, 10, "settings: channels of eth0 (the driver does not keep"),
    ] {
        let mut host = Host::new("");
        lock(&host.driver).error = error;
        for _ in 0..12 {
            host.pass();
            lock(&host.driver).structures.get_mut(&CHANNELS).unwrap()[8] = 8;
        }
        let lines = host.pass();
        assert!(lines.contains(expected) && lock(&host.driver).changes == changes, "{lines}");
    }
}

#[test]
fn card_that_stays_on_one_queue_is_reported() {
    let mut host = Host::new("");
    assert!(!host.pass().contains("one queue"));
    lock(&host.driver).structures.get_mut(&CHANNELS).unwrap()[4] = 1;
    fs::remove_dir_all(host.root.join("sys/class/net/eth0/queues/rx-1")).unwrap();
    assert!(host.pass().contains("warning: eth0 has one queue instead of 2\n"));
    std::os::unix::fs::symlink("../drivers/ice", host.root.join("sys/class/net/eth0/device/driver")).unwrap();
    assert!(host.pass().contains("instead of 2; ice has one in safe mode"));
}

#[test]
fn tuning_can_be_turned_off_and_overrides_still_apply() {
    let mut host = Host::new("appliance.tuning=false\nappliance.sysfs.block/*/queue/read_ahead_kb=64");
    host.set("sys/block/sda/queue/read_ahead_kb", "128");
    assert_eq!(host.pass(), "tuning: off\noverride of sysfs.block/*/queue/read_ahead_kb: 64");
    FILES.iter().for_each(|(path, before, _)| assert_eq!(host.get(path), *before, "{path}"));
    assert_eq!(
        (host.get("sys/block/sda/queue/read_ahead_kb").as_str(), lock(&host.driver).changes),
        ("64", 0)
    );
}

#[test]
fn bad_values_and_paths_outside_sysfs_are_rejected() {
    for (line, expected) in [
        ("tuning.interrupts.cpus=3-1", "list of CPUs"),
        ("tuning.system.cpus=", "list of CPUs"),
        ("tuning.channels=-1", "needs a number"),
        ("tuning.rfs.flows=4294967295", "at most"),
        ("tuning.ring.rx=0", "at least 1"),
        ("tuning.trim.bytes.per.second=0", "at least"),
        ("tuning.isolaton=true", "not a known key"),
        ("sysfs=1", "not a known key"),
        ("sysfs.../boot/x=1", "below /sys"),
        ("sysfs./boot/x=1", "below /sys"),
        ("sysfs.block/*/../../../boot/x=1", "below /sys"),
        ("sysfs.block/.*/x=1", "below /sys"),
    ] {
        let error = Config::parse(format!("appliance.{line}").as_bytes()).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn misspelt_setting_is_rejected_unless_its_device_may_yet_appear() {
    let host = Host::new("");
    host.set("proc/sys/net/ipv4/conf/default/rp_filter", "0");
    host.set("proc/sys/kernel/osrelease", "6.12");
    fs::set_permissions(host.root.join("proc/sys/kernel/osrelease"), fs::Permissions::from_mode(0o444))
        .unwrap();
    for (key, is_valid) in [
        ("sysctl.vm.swappiness", true),
        ("sysctl.vm.swapiness", false),
        ("sysctl.vm", false),
        ("sysctl.kernel.osrelease", false),
        ("sysctl.net.ipv4.conf.bond0.rp_filter", true),
        ("sysctl.net.ipv4.conf.bond0.rp_fliter", false),
        ("sysctl.fs.xfs.xfssyncd_centisecs", true),
        ("sysfs.kernel.mm.transparent_hugepage.defrag", true),
        ("sysfs.block/nvme*/queue/scheduler", true),
        ("sysfs.block/nvme*/queue/sheduler", false),
        ("sysfs.class/net/bond0/bonding/miimon", true),
    ] {
        let settings = Config::parse(format!("appliance.{key}=1").as_bytes()).unwrap().tuning;
        assert_eq!(files::check(host.root.path(), &settings).is_ok(), is_valid, "{key}");
    }
}

#[test]
fn wake_latency_can_be_overridden() {
    let folder = Folder::new("appliance");
    fs::create_dir(folder.join("dev")).unwrap();
    let key = "appliance.tuning.wake.latency.usecs";
    for (text, micros) in
        [(String::new(), 10), (format!("{key}=0"), 0), (format!("{key}=4000000000"), i32::MAX)]
    {
        let path = folder.file("dev/cpu_dma_latency", "");
        super::limit_wake_latency(folder.path(), &Config::parse(text.as_bytes()).unwrap().tuning).unwrap();
        assert_eq!(fs::read(path).unwrap(), micros.to_ne_bytes());
    }
}

#[test]
fn fetched_config_sets_nothing_that_runs_a_program_or_writes_a_path() {
    let check = |line: &str| fetched::check(properties::parse(line.as_bytes()).unwrap().iter());
    for line in [
        "appliance.sysctl.kernel.core_pattern=|/bin/sh",
        "appliance.sysctl.kernel..modprobe=/boot/x",
        "appliance.sysctl.kernel.poweroff_cmd=x",
        "appliance.sysctl.kernel.hotplug=x",
        "appliance.sysctl.fs.binfmt_misc.register=x",
        "appliance.sysctl.vm.mmap_min_addr=0",
        "appliance.sysfs.kernel.uevent_helper=x",
        "appliance.sysfs.kernel/*=x",
        "appliance.sysfs.*/mm/transparent_hugepage/defrag=x",
        "appliance.sysfs.module/firmware_class/parameters/path=/boot",
        "appliance.sysfs.block/sda/queue/write_cache=write through",
        "appliance.sysfs.block/sda/queue/*=0",
        "appliance.sysfs.class/net/eth0/device/driver/module/parameters/x=1",
        "appliance.kernel.arguments=nosmt sysctl.kernel.modprobe=x",
        "appliance.kernel.arguments=sysctl/kernel/core-pattern=x",
        "appliance.kernel.arguments=firmware-class.path=boot",
        "appliance.kernel.arguments=initrdmem=1M,1M",
        "appliance.kernel.arguments=pci=/boot/x",
        "rsm.config.dir=tmp",
        "other.storage.root=/data",
    ] {
        assert!(check(line).unwrap_err().starts_with("line 1: "), "{line}");
    }
    for line in [
        "appliance.sysctl.net.core.busy_poll=50",
        "appliance.sysctl.vm.watermark_scale_factor=200",
        "appliance.sysfs.kernel/mm/transparent_hugepage/defrag=madvise",
        "appliance.sysfs.block/nvme*/queue/nomerges=0",
        "appliance.kernel.arguments=init-on-alloc=0 iommu=pt nosmt",
        "appliance.tuning.isolation=true",
        "num.recovery.threads.per.data.dir=4",
    ] {
        assert_eq!(check(line), Ok(()), "{line}");
    }
}

#[test]
fn measurement_runs_without_and_with_the_tuning_and_restores_the_config_after_a_failure() {
    let folder = Folder::new("appliance");
    folder.file("file", "appliance.tuning=true\nappliance.tuning.xps=false");
    let program = "#!/bin/sh\necho \"$*\" | sed 's|=/[^ ]*|=copy|'\n\
                   case $3 in */*) grep . \"${3#*=}\";; esac\n[ \"$2\" != broken ]";
    fs::set_permissions(folder.file("corelog", program), fs::Permissions::from_mode(0o755)).unwrap();
    let start =
        "appliance apply one=copy --bootstrap-server b\nappliance.tuning.xps=false\nappliance.tuning=false\n";
    let bench = |name, label| {
        format!("bench {name} --bootstrap-server b --label {label} --output {label} --rate 5\n")
    };
    let restore = "appliance apply one=file --bootstrap-server b\n";
    for (workload, rest) in [
        ("steady", bench("steady", "tuned") + "bench compare untuned.json tuned.json\n"),
        ("broken", String::new()),
    ] {
        let mut command = std::process::Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/measure-tuning"));
        command.args(["b", "one=file", "--", "--rate", "5"]).current_dir(folder.path());
        let done = command.env("CORELOG_BIN", "./corelog").env("WORKLOAD", workload).output().unwrap();
        assert_eq!(
            String::from_utf8(done.stdout).unwrap(),
            [start, &bench(workload, "untuned"), restore, &rest].concat()
        );
        assert_eq!(done.status.success(), workload == "steady");
    }
}
