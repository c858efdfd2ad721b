//! A guest with 16 CPUs in two NUMA nodes, NVMe disks with TRIM and a multi-queue card. A shell that the test
//! adds to its image shows what the kernel has, for comparison with `status`. Needs root.

use crate::machine::{Boot, Machine};
use crate::operator::Operator;
use crate::{connect, make_update, retry};
use it::ledger::Ledger;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};
use topology::cpus::{self, list, mask};

const GUEST: &str = "10.0.2.15";
/// The card is on a PCI bus of the second socket.
const HARDWARE: &str = "-smp 16,sockets=2,cores=8,threads=1 -m 2G \
    -object memory-backend-ram,id=m0,size=1G -numa node,memdev=m0,cpus=0-7 \
    -object memory-backend-ram,id=m1,size=1G -numa node,memdev=m1,cpus=8-15 \
    -device pxb-pcie,id=second,bus=pcie.0,bus_nr=128,numa_node=1 -device pcie-root-port,id=riser,bus=second \
    -netdev tap,id=n,ifname=tap0,queues=4,script=no,downscript=no \
    -device virtio-net-pci,bus=riser,netdev=n,mq=on,vectors=10,ioeventfd=off,romfile=";
const NVME: &str = "nvme,bus=pcie.0";
const CONFIG: &str = "appliance.network.interface=eth0\nappliance.network.address=10.0.2.15/24\n\
    appliance.tuning.isolation=true\nappliance.tuning.trim.interval.seconds=5\n\
    appliance.sysfs.block/nvme*/queue/read_ahead_kb=256\nlog.flush.interval.messages=1\n";
const ADD_SHELL: &str = r#"mkdir -p new/usr/sbin; cd new
    printf '%s\n' '#!/bin/sh' 'if mkdir /run/shell 2> /dev/null; then' \
        'while :; do busybox nc -l -p 23 -e /bin/sh; done > /dev/null 2>&1 & fi' 'exec busybox ip "$@"' > usr/sbin/ip
    chmod 755 usr/sbin/ip; echo usr/sbin/ip | cpio -o -H newc | zstd >> ../initrd; cd .."#;
const PARTITIONS: i32 = 4;

struct Status(Vec<String>);

impl Status {
    fn of(operator: &Operator) -> Status {
        Status(operator.status(GUEST).details)
    }

    fn get(&self, name: &str) -> &str {
        let value = self.0.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_else(|| panic!("no {name} in {:#?}", self.0))
    }

    fn cpus(&self, of: &str) -> Vec<usize> {
        cpus::parse(self.get(&format!("CPUs of {of}"))).unwrap()
    }
}

/// Runs a line in the guest.
fn run(line: &str) -> String {
    let output = retry(|| {
        let mut stream = TcpStream::connect((GUEST, 23))?;
        let mut output = String::new();
        stream.set_read_timeout(Some(crate::machine::timeout()))?;
        writeln!(stream, "exec 2>&1; {line}; exit")?;
        stream.read_to_string(&mut output).map(|_| output)
    });
    println!("# {line}\n{output}");
    output.trim().into()
}

/// Only a tap gives a card several queues. In a network namespace of this thread, it reaches nothing else.
fn create_tap(machine: &Machine) -> bool {
    // SAFETY: the call takes no pointer.
    let is_isolated = unsafe { libc::unshare(libc::CLONE_NEWNET) } == 0;
    if is_isolated {
        machine.shell(
            "ip tuntap add tap0 mode tap multi_queue; ip addr add 10.0.2.2/24 dev tap0; ip link set tap0 up",
        );
    }
    is_isolated
}

#[test]
fn two_numa_nodes_are_tuned_as_status_says_and_trimmed_under_load() {
    let operator = Operator::new();
    let mut machine = Machine::new("");
    if !create_tap(&machine) {
        return skips::skipped("a multi-queue card needs root");
    }
    for name in ["one", "two"] {
        machine.attach(name, NVME);
        machine.options += &format!(" -set drive.{name}.discard=unmap");
    }
    make_update(&machine, "with-shell", ADD_SHELL);
    machine.shell("dd if=update.tar of=boot bs=1M seek=161 conv=notrunc");
    machine.configure(&format!("{CONFIG}{}", operator.properties));
    let mut boot = machine.boot("16 CPUs", HARDWARE);
    boot.ready();

    let status = Status::of(&operator);
    assert_eq!(status.get("topology"), "sockets 2, NUMA nodes 2, cores 16, CPUs 16");
    let split = ["shards", "the quorum", "interrupts", "RPS"].map(|of| list(&status.cpus(of)));
    assert_eq!(split, ["2-7,9-15", "1", "0,8", "0,2-15"]);
    assert_eq!(status.get("queues of eth0"), "2 rx with 16384 RFS flows each, 2 tx, NUMA node 1");
    assert_eq!(status.get("XPS of eth0"), "8-15 | 0-7");
    assert!(status.get("tuning").ends_with("rejected settings: none"));
    let arguments = status.get("kernel arguments not in effect");
    check_kernel(&status);
    let report = operator.run(&format!("doctor {GUEST}")).1;
    for check in ["cpu-layout: shards on 2-7,9-15", "interrupts: none", "queues of eth0", "queues of nvme0n1"]
    {
        assert!(report.contains(&format!("ok       {check}")), "{check}");
    }

    let address = SocketAddr::new(GUEST.parse().unwrap(), 9092);
    connect(address).create_topic("orders", PARTITIONS, 1, &[]).unwrap();
    let is_over = AtomicBool::new(false);
    let mut ledgers: Vec<Ledger> = std::thread::scope(|scope| {
        let is_over = &is_over;
        let produce = move |partition: i32| {
            let mut ledger = Ledger::open(address, "orders", partition, -1, true, partition as u64 + 1);
            while !is_over.load(Ordering::Relaxed) || ledger.acknowledged < 50 {
                retry(|| ledger.write_round(&mut connect(address)));
            }
            ledger
        };
        let producers: Vec<_> =
            (0..PARTITIONS).map(|partition| scope.spawn(move || produce(partition))).collect();
        let checks = std::panic::AssertUnwindSafe(|| check_trim(&machine));
        let result = std::panic::catch_unwind(checks);
        is_over.store(true, Ordering::Relaxed);
        result.unwrap();
        producers.into_iter().map(|producer| producer.join().unwrap()).collect()
    });
    println!("{:?} records were acknowledged", ledgers.iter().map(|it| it.acknowledged).collect::<Vec<_>>());
    check_link_change(&mut boot, &status);
    let trimmed = Status::of(&operator)
        .0
        .into_iter()
        .filter(|it| it.starts_with("TRIM of ") && it.contains("is complete"));
    assert_eq!(trimmed.count(), 2);
    drop(boot);

    // After a power cut the records come from the trimmed disks.
    let mut boot = machine.boot("16 CPUs, isolated", HARDWARE);
    boot.ready();
    ledgers.iter_mut().for_each(|ledger| ledger.check(address, true));
    assert!(run("cat /proc/cmdline").ends_with(arguments));
    assert_eq!(run("cat /sys/devices/system/cpu/nohz_full"), status.get("CPUs of shards"));
    let status = Status::of(&operator);
    assert!(
        status.get("tuning").ends_with("rejected settings: none")
            && !status.0.concat().contains("not in effect")
    );
    check_kernel(&status);
}

fn check_kernel(status: &Status) {
    let threads =
        run("grep -hE '^(Name|Cpus_allowed_list):' /proc/1/status /proc/$(pidof corelog)/task/*/status");
    let values: Vec<&str> = threads.lines().filter_map(|line| line.split_once('\t')).map(|it| it.1).collect();
    let cpus_of =
        |name: &str| values.chunks(2).find(|it| it[0] == name).unwrap_or_else(|| panic!("{name}"))[1];
    for (shard, cpu) in status.cpus("shards").iter().enumerate() {
        assert_eq!(cpus_of(&format!("shard-{shard}")), cpu.to_string());
    }
    assert_eq!(cpus_of("quorum"), status.get("CPUs of the quorum"));
    assert_eq!(cpus_of("init"), status.get("CPUs of the system"));

    let handlers = run("cat /proc/interrupts");
    let affinities = run("cd /proc/irq; grep . */smp_affinity_list");
    let affinity =
        |irq: &str| affinities.lines().find_map(|it| it.strip_prefix(&format!("{irq}/smp_affinity_list:")));
    let placed: Vec<_> =
        status.get("interrupts of eth0").split(", ").filter_map(|it| it.split_once(" on ")).collect();
    for (irq, line) in handlers.lines().filter_map(|line| line.trim().split_once(':')) {
        let name = line.rsplit(' ').next().unwrap();
        let is_managed =
            irq == "0" || name.contains("-req") || (name.starts_with("nvme") && !name.ends_with("q0"));
        let Some(found) = affinity(irq).filter(|_| !is_managed) else { continue };
        assert!(
            cpus::parse(found).unwrap().iter().all(|cpu| status.cpus("interrupts").contains(cpu)),
            "{name}: {found}"
        );
        if name.contains("put.") {
            assert!(placed.contains(&(irq, found)), "{name}: {found}");
            assert!(!name.ends_with(".0") || found == "8", "the first queue is in the card's node");
        }
    }
    assert!(placed.len() >= 4);

    let masks = |files: &str| -> Vec<String> {
        let text = run(&format!("cat /sys/class/net/eth0/queues/{files}"));
        text.lines().map(|line| line.trim_start_matches('0').into()).collect()
    };
    assert_eq!(masks("rx-*/rps_cpus"), [mask(&status.cpus("RPS")), mask(&status.cpus("RPS"))]);
    let xps: Vec<String> =
        status.get("XPS of eth0").split(" | ").map(|it| mask(&cpus::parse(it).unwrap())).collect();
    assert_eq!(masks("tx-*/xps_cpus"), xps);
    assert_eq!(masks("rx-*/rps_flow_cnt"), ["16384"; 2]);
    assert_eq!(run("cd /sys/block/nvme0n1/queue; cat nomerges read_ahead_kb"), "2\n256");
    assert!(run("cat /sys/kernel/mm/transparent_hugepage/defrag").contains("[defer]"));
}

/// The blocks of a deleted file return to the host.
fn check_trim(machine: &Machine) {
    let size = || {
        ["one", "two"]
            .map(|name| machine.folder.join(name).metadata().unwrap().blocks() * 512)
            .iter()
            .sum::<u64>()
    };
    run("for dir in /data/*; do dd if=/dev/zero of=$dir/filler bs=1M count=32 conv=fsync; done");
    let full = size();
    run("rm /data/*/filler; sync");
    let trimmed = retry(|| Some(size()).filter(|size| size + (48 << 20) < full).ok_or("not trimmed"));
    println!("the disk images shrank from {full} to {trimmed} bytes");
}

/// The test moves the interrupt, as a driver does that resets its card.
fn check_link_change(boot: &mut Boot, status: &Status) {
    let (irq, cpu) = status.get("interrupts of eth0").split(", ").next().unwrap().split_once(" on ").unwrap();
    let file = format!("/proc/irq/{irq}/smp_affinity_list");
    assert_eq!(run(&format!("echo 5 > {file}; cat {file}")), "5");
    let skipped = boot.console().len();
    boot.monitor("set_link n off");
    retry(|| boot.console()[skipped..].find("waiting for a link on eth0").ok_or("the link is up"));
    boot.monitor("set_link n on");
    retry(|| (run(&format!("cat {file}")) == cpu).then_some(()).ok_or("the interrupt has not returned"));
}
