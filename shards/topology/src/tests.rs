//! Snapshots of the plan for real kinds of servers, its invariants for many more, and the reader of sysfs.

use crate::cpus::{Slowness, list, parse};
use crate::machine::{Card, Core, Disk, Machine};
use crate::plan::{Options, Plan, Write};
use crate::sysfs;
use expect_test::{Expect, expect};

/// How the firmware numbers the CPUs.
#[derive(Clone, Copy)]
enum Numbering {
    /// The first threads of one node after another, and then their siblings.
    ByNode,
    /// The same, but consecutive CPUs are in different nodes.
    Alternating,
    /// Siblings have consecutive numbers.
    ByCore,
}
use Numbering::{Alternating, ByCore, ByNode};

/// The counts are of sockets, nodes in a socket, cores in a node, and threads in a core.
fn server([sockets, nodes, cores, threads]: [usize; 4], numbering: Numbering) -> Machine {
    let count = sockets * nodes * cores;
    let core = |index: usize| {
        let node = if let Alternating = numbering { index % (sockets * nodes) } else { index / cores };
        let cpu =
            |thread| if let ByCore = numbering { index * threads + thread } else { index + thread * count };
        Core { socket: node / nodes, node, cpus: (0..threads).map(cpu).collect() }
    };
    Machine { cores: (0..count).map(core).collect(), ..Machine::default() }
}

impl Machine {
    /// Adds a card with as many channels as the appliance would leave it.
    fn with_card(mut self, node: Option<usize>, channels_max: usize) -> Machine {
        let wanted = Plan::of(&self, &Options::default()).channels.unwrap();
        let count = channels_max.min(wanted as usize);
        let name = format!("eth{}", self.cards.len());
        let interrupts = self.add_interrupts(count).into_iter().zip(0..).collect();
        self.cards.push(Card { name, node, receive_queues: count, transmit_queues: count, interrupts });
        self
    }

    fn with_disk(mut self, name: &str, node: Option<usize>) -> Machine {
        let is_rotational = name.starts_with("sd");
        self.managed_count += if is_rotational { 0 } else { self.cpus().len() };
        let interrupts = self.add_interrupts(1);
        self.disks.push(Disk { name: name.into(), node, is_rotational, interrupts });
        self
    }

    fn add_interrupts(&mut self, count: usize) -> Vec<u32> {
        let new: Vec<u32> = (40 + self.interrupts.len() as u32..).take(count).collect();
        self.interrupts.extend(&new);
        new
    }
}

fn check_with(machine: &Machine, options: &Options, expected: &Expect) {
    expected.assert_eq(&(Plan::of(machine, options).describe(machine).join("\n") + "\n"));
}

fn check(machine: &Machine, expected: &Expect) {
    check_with(machine, &Options { isolates: true, ..Options::default() }, expected);
}

/// Two Xeon Gold 6230 in a Dell PowerEdge R740.
#[test]
fn two_sockets_with_alternating_cpu_numbers() {
    let machine = server([2, 1, 20, 2], Alternating).with_card(Some(1), 63).with_disk("nvme0n1", Some(0));
    check(
        &machine,
        &expect![[r#"
            topology: sockets 2, NUMA nodes 2, cores 40, CPUs 80
            CPUs of shards: 64-79
            CPUs of the quorum: 4,44
            CPUs of the broker's other threads: 5-39,45-63
            CPUs of interrupts: 0-3,40-43
            CPUs of the system: 0-63
            CPUs of RPS: 0-3,5-43,45-79
            interrupts: 9 placed, 80 left to the kernel
            queues of eth0: 8 rx with 4096 RFS flows each, 8 tx, NUMA node 1
            interrupts of eth0: 40 on 1, 41 on 3, 42 on 41, 43 on 43, 44 on 0, 45 on 2, 46 on 40, 47 on 42
            XPS of eth0: 1,3,5,7,9,41,43,45,47,49 | 11,13,15,17,19,51,53,55,57,59 | 21,23,25,27,29,61,63,65,67,69 | 31,33,35,37,39,71,73,75,77,79 | 0,2,4,6,8,40,42,44,46,48 | 10,12,14,16,18,50,52,54,56,58 | 20,22,24,26,28,60,62,64,66,68 | 30,32,34,36,38,70,72,74,76,78
            queues of nvme0n1: no merges, NUMA node 0, interrupts 48 on 0
            kernel arguments of the tuning: nohz_full=64-79 rcu_nocbs=64-79 isolcpus=managed_irq,64-79
        "#]],
    );
}

/// Two EPYC 7543 with NPS4.
#[test]
fn four_numa_nodes_a_socket() {
    let machine = server([2, 4, 8, 2], ByNode).with_card(Some(6), 63).with_disk("nvme0n1", Some(1));
    check(
        &machine,
        &expect![[r#"
            topology: sockets 2, NUMA nodes 8, cores 64, CPUs 128
            CPUs of shards: 110-111,113-119,121-127
            CPUs of the quorum: 1,65
            CPUs of the broker's other threads: 2-7,9-15,17-23,25-31,33-39,41-47,49-55,57-63,66-71,73-79,81-87,89-95,97-103,105-109
            CPUs of interrupts: 0,8,16,24,32,40,48,56,64,72,80,88,96,104,112,120
            CPUs of the system: 0-109,112,120
            CPUs of RPS: 0,2-64,66-127
            interrupts: 17 placed, 128 left to the kernel
            queues of eth0: 16 rx with 2048 RFS flows each, 16 tx, NUMA node 6
            interrupts of eth0: 40 on 48, 41 on 112, 42 on 32, 43 on 40, 44 on 56, 45 on 96, 46 on 104, 47 on 120, 48 on 0, 49 on 8, 50 on 16, 51 on 24, 52 on 64, 53 on 72, 54 on 80, 55 on 88
            XPS of eth0: 48-51,112-115 | 52-55,116-119 | 32-35,96-99 | 40-43,104-107 | 56-59,120-123 | 36-39,100-103 | 44-47,108-111 | 60-63,124-127 | 0-3,64-67 | 8-11,72-75 | 16-19,80-83 | 24-27,88-91 | 4-7,68-71 | 12-15,76-79 | 20-23,84-87 | 28-31,92-95
            queues of nvme0n1: no merges, NUMA node 1, interrupts 56 on 8
            kernel arguments of the tuning: nohz_full=110-111,113-119,121-127 rcu_nocbs=110-111,113-119,121-127 isolcpus=managed_irq,110-111,113-119,121-127
        "#]],
    );
}

/// An Ampere Altra Q80-30.
#[test]
fn arm_without_smt() {
    check(
        &server([1, 1, 80, 1], ByNode).with_card(Some(0), 63).with_disk("nvme0n1", Some(0)),
        &expect![[r#"
            topology: sockets 1, NUMA nodes 1, cores 80, CPUs 80
            CPUs of shards: 64-79
            CPUs of the quorum: 5
            CPUs of the broker's other threads: 6-63
            CPUs of interrupts: 0-4
            CPUs of the system: 0-63
            CPUs of RPS: 0-4,6-79
            interrupts: 6 placed, 80 left to the kernel
            queues of eth0: 5 rx with 8192 RFS flows each, 5 tx, NUMA node 0
            interrupts of eth0: 40 on 0, 41 on 1, 42 on 2, 43 on 3, 44 on 4
            XPS of eth0: 0-15 | 16-31 | 32-47 | 48-63 | 64-79
            queues of nvme0n1: no merges, NUMA node 0, interrupts 45 on 0
            kernel arguments of the tuning: nohz_full=64-79 rcu_nocbs=64-79 isolcpus=managed_irq,64-79
        "#]],
    );
}

/// A Xeon E-2224 with an I210 and a SATA disk.
#[test]
fn four_cores() {
    check(
        &server([1, 1, 4, 1], ByNode).with_card(None, 4).with_disk("sda", None),
        &expect![[r#"
        topology: sockets 1, NUMA nodes 1, cores 4, CPUs 4
        CPUs of shards: 1-3
        CPUs of the quorum: 0
        CPUs of interrupts: 1-3
        CPUs of the system: 0
        CPUs of RPS: 1-3
        interrupts: 4 placed, 0 left to the kernel
        queues of eth0: 3 rx with 16384 RFS flows each, 3 tx
        interrupts of eth0: 40 on 1, 41 on 2, 42 on 3
        XPS of eth0: 0-1 | 2 | 3
        queues of sda: merges, interrupts 43 on 1
        kernel arguments of the tuning: nohz_full=1-3 rcu_nocbs=1-3 isolcpus=managed_irq,1-3
    "#]],
    );
}

/// An EC2 i4i.2xlarge.
#[test]
fn four_cores_with_smt() {
    check(
        &server([1, 1, 4, 2], ByNode).with_card(None, 8).with_disk("nvme1n1", None),
        &expect![[r#"
            topology: sockets 1, NUMA nodes 1, cores 4, CPUs 8
            CPUs of shards: 5-7
            CPUs of the quorum: 4
            CPUs of the broker's other threads: 1-3
            CPUs of interrupts: 0
            CPUs of the system: 0-4
            CPUs of RPS: 0-3,5-7
            interrupts: 2 placed, 8 left to the kernel
            queues of eth0: 1 rx with 32768 RFS flows each, 1 tx
            interrupts of eth0: 40 on 0
            XPS of eth0: unchanged
            queues of nvme1n1: no merges, interrupts 41 on 0
            kernel arguments of the tuning: nohz_full=5-7 rcu_nocbs=5-7 isolcpus=managed_irq,5-7
        "#]],
    );
}

/// Two Xeon Silver 4110, with a bond of a card on each socket.
#[test]
fn two_small_sockets_with_a_card_on_each() {
    check(
        &server([2, 1, 8, 2], ByNode).with_card(Some(0), 2).with_card(Some(1), 2),
        &expect![[r#"
            topology: sockets 2, NUMA nodes 2, cores 16, CPUs 32
            CPUs of shards: 18-23,25-31
            CPUs of the quorum: 1,17
            CPUs of the broker's other threads: 2-7,9-15
            CPUs of interrupts: 0,8,16,24
            CPUs of the system: 0-17,24
            CPUs of RPS: 0,2-16,18-31
            interrupts: 4 placed, 0 left to the kernel
            queues of eth0: 2 rx with 16384 RFS flows each, 2 tx, NUMA node 0
            interrupts of eth0: 40 on 0, 41 on 16
            XPS of eth0: 0-3,8-11,16-19,24-27 | 4-7,12-15,20-23,28-31
            queues of eth1: 2 rx with 16384 RFS flows each, 2 tx, NUMA node 1
            interrupts of eth1: 42 on 8, 43 on 24
            XPS of eth1: 0-3,8-11,16-19,24-27 | 4-7,12-15,20-23,28-31
            kernel arguments of the tuning: nohz_full=18-23,25-31 rcu_nocbs=18-23,25-31 isolcpus=managed_irq,18-23,25-31
        "#]],
    );
}

/// An Azure Standard_L32s_v3.
#[test]
fn virtual_machine_with_adjacent_siblings() {
    check(
        &server([1, 1, 16, 2], ByCore).with_card(Some(0), 32),
        &expect![[r#"
            topology: sockets 1, NUMA nodes 1, cores 16, CPUs 32
            CPUs of shards: 5,7,9,11,13,15,17,19,21,23,25,27,29,31
            CPUs of the quorum: 2-3
            CPUs of the broker's other threads: 4,6,8,10,12,14,16,18,20,22,24,26,28,30
            CPUs of interrupts: 0-1
            CPUs of the system: 0-4,6,8,10,12,14,16,18,20,22,24,26,28,30
            CPUs of RPS: 0-1,4-31
            interrupts: 2 placed, 0 left to the kernel
            queues of eth0: 2 rx with 16384 RFS flows each, 2 tx, NUMA node 0
            interrupts of eth0: 40 on 0, 41 on 1
            XPS of eth0: 0-15 | 16-31
            kernel arguments of the tuning: nohz_full=5,7,9,11,13,15,17,19,21,23,25,27,29,31 rcu_nocbs=5,7,9,11,13,15,17,19,21,23,25,27,29,31 isolcpus=managed_irq,5,7,9,11,13,15,17,19,21,23,25,27,29,31
        "#]],
    );
}

#[test]
fn every_part_can_be_overridden() {
    let machine = server([2, 1, 4, 1], ByNode).with_card(Some(1), 2);
    let options = Options {
        broker: parse("0-5"),
        shards: Some(4),
        interrupts: parse("6-9"),
        system: parse("7"),
        channels: Some(0),
        rps: Some(Vec::new()),
        flows: Some(1000),
        keeps_xps: true,
        isolates: false,
    };
    assert_eq!(Plan::of(&machine, &options).channels, None);
    check_with(
        &machine,
        &options,
        &expect![[r#"
            topology: sockets 2, NUMA nodes 2, cores 8, CPUs 8
            CPUs of shards: 2-5
            CPUs of the quorum: 0
            CPUs of the broker's other threads: 1
            CPUs of interrupts: 6-7
            CPUs of the system: 7
            CPUs of RPS: none
            interrupts: 2 placed, 0 left to the kernel
            queues of eth0: 2 rx with 512 RFS flows each, 2 tx, NUMA node 1
            interrupts of eth0: 40 on 6, 41 on 7
            XPS of eth0: unchanged
            kernel arguments of the tuning: none
        "#]],
    );
}

#[test]
fn one_override_moves_the_other_parts() {
    // The cores; corelog.cpus; the interrupts' CPUs; and the CPUs of shards, quorum, interrupts and system.
    for (cores, broker, interrupts, expected) in [
        (1, "", "", "  0 0"),
        (3, "", "", "  0-2 0-2"),
        (8, "2-7", "", "3-7 2 0-1 0-2"),
        (8, "0-7", "", "1-7 0 0 0"),
        (4, "2-3", "", "  0-1 0-1"),
        (4, "", "0", "  0 0"),
        (8, "", "6-7", "1-5 0 6-7 0,6-7"),
        (8, "", "0-7", "1-7 0 0-7 0"),
        (8, "8-15", "99", "2-7 1 0 0-1"),
    ] {
        let options = Options { broker: parse(broker), interrupts: parse(interrupts), ..Options::default() };
        let cpus = Plan::of(&server([1, 1, cores, 1], ByNode), &options).cpus;
        let lists = [cpus.shards, cpus.quorum, cpus.interrupts, cpus.system].map(|cpus| list(&cpus));
        assert_eq!(lists.join(" "), expected, "{cores} cores, {options:?}");
    }
    let many = Options { shards: Some(7), ..Options::default() };
    assert_eq!(list(&Plan::of(&server([1, 1, 8, 1], ByNode), &many).cpus.shards), "1-7");
}

#[test]
fn quorum_has_no_network_work_and_every_cpu_has_a_transmit_queue() {
    for (sockets, nodes) in [(1, 1), (1, 4), (2, 1), (2, 2), (4, 1)] {
        for (cores, threads, numbering) in [1, 2, 3, 5, 9, 17]
            .into_iter()
            .flat_map(|cores| [(cores, 1, Alternating), (cores, 2, ByNode), (cores, 2, ByCore)])
        {
            let shape = [sockets, nodes, cores, threads];
            let machine = server(shape, numbering).with_card(Some(sockets * nodes - 1), 8);
            let plan = Plan::of(&machine, &Options::default());
            let all = machine.cpus();
            assert_eq!(plan.cpus.shards.is_empty(), all.len() < 4, "{shape:?}");
            let busy = [&plan.cpus.shards[..], &plan.cpus.interrupts, &plan.rps].concat();
            assert!(plan.cpus.quorum.iter().all(|cpu| !busy.contains(cpu)), "{shape:?}");
            assert!(all.len() <= 4 || plan.cpus.shards.iter().all(|cpu| !plan.cpus.interrupts.contains(cpu)));
            let mut senders = plan.cards[0].xps.concat();
            senders.sort_unstable();
            assert!(machine.cards[0].transmit_queues == 1 || senders == all, "{shape:?}");
            let is_remote = |core: &Core| core.socket > 0 && plan.cpus.interrupts.contains(&core.cpus[0]);
            assert!(
                sockets == 1 || machine.cores.len() < 8 || machine.cores.iter().any(is_remote),
                "{shape:?}"
            );
        }
    }
}

#[test]
fn masks_name_exactly_the_planned_cpus_of_tiny_huge_and_partly_offline_machines() {
    let cpus_of = |mask: &str| -> Vec<usize> {
        let words = mask.rsplit(',').map(|word| u32::from_str_radix(word, 16).unwrap());
        let bits = words.flat_map(|word| (0..32).map(move |bit| word >> bit & 1 == 1));
        bits.enumerate().filter_map(|(cpu, is_set)| is_set.then_some(cpu)).collect()
    };
    for shape in [[1, 1, 1, 1], [1, 1, 2, 1], [2, 1, 33, 1], [4, 1, 65, 4]] {
        // The card's NUMA node is unknown, or has no CPU.
        for (node, offline) in [(None, usize::MAX), (Some(9), 1)] {
            let mut machine = server(shape, ByNode);
            machine.cores.retain(|core| core.cpus[0] != offline);
            let machine = machine.with_card(node, 4);
            let plan = Plan::of(&machine, &Options::default());
            let online = machine.cpus();
            let writes = plan.writes();
            for (file, cpus) in [
                ("smp_affinity", &plan.cpus.interrupts),
                ("cpumask", &plan.cpus.system),
                ("rps_cpus", &plan.rps),
            ] {
                let write = writes.iter().find(|write| write.path.ends_with(file)).unwrap();
                assert_eq!(&cpus_of(&write.value), cpus, "{shape:?} {file}");
                assert!(cpus.iter().all(|cpu| online.contains(cpu)), "{shape:?} {file}");
            }
            assert!(plan.interrupts.values().all(|cpus| cpus.len() == 1 && online.contains(&cpus[0])));
        }
    }
}

#[test]
fn queue_of_an_interrupt_is_found_in_its_name() {
    for (name, queue) in [
        ("i40e-eth0-TxRx-13", Some(13)),
        ("i40e-0000:3b:00.0:fdir-TxRx-0", None),
        ("mlx5_comp7@pci:0000:3b:00.0", Some(7)),
        ("mlx5_async0@pci:0000:3b:00.0", None),
        ("eth0-Tx-Rx-2", Some(2)),
        ("virtio1-output.3", Some(3)),
        ("virtio1-config", None),
        ("eth0", None),
    ] {
        assert_eq!(sysfs::queue_of(name), queue, "{name}");
    }
}

#[test]
fn value_is_recognised_as_the_kernel_prints_it() {
    for (path, value, text, is_in) in [
        ("rx-0/rps_cpus", "1,00000002", "0000,00000001,00000002\n", true),
        ("rx-0/rps_cpus", "0", "00\n", true),
        ("rx-0/rps_cpus", "1", "10", false),
        ("smp_affinity_list", "8", "0,8", false),
        ("scheduler", "none", "[none] kyber", true),
        ("scheduler", "none", "none [kyber]", false),
        ("tcp_rmem", "1 2", "1\t2", true),
    ] {
        assert_eq!(Write::new(path, value).is_in(text), is_in, "{value} in {text}");
    }
}

#[test]
fn sysfs_gives_cores_ports_that_are_up_and_disks() {
    let root = std::env::temp_dir().join(format!("corelog-topology-{}", std::process::id()));
    assert_eq!(Plan::of(&sysfs::machine(&root), &Options::default()).cpus, Default::default());
    let files = "sys/devices/system/cpu: online=0-2 nohz_full=(null) isolated=2 cpu0/node0/x= cpu1/node1/x=
        sys/devices/system/cpu/cpu0/topology: thread_siblings_list=0,2 physical_package_id=0
        sys/devices/system/cpu/cpu1/topology: thread_siblings_list=1,3 physical_package_id=1
        sys/devices/card: irq=11 numa_node=1 msi_irqs/30= msi_irqs/31= msi_irqs/32= msi_irqs/33= virtio1/x=
        sys/devices/sata: irq=19 numa_node=-1 host0/x=
        sys/class/net: eth0/flags=0x1003 eth1/flags=0x1002 bond0/flags=0x1003
        sys/class/net/eth0/queues: rx-0/x= tx-0/x= tx-1/x=
        sys/block: sda/size=8 sda/queue/rotational=0 sr0/size=0 loop0/size=8
        proc/irq: 0/timer/x= 7/spurious= 19/ahci/x= 50/nvme0q1/x=
        proc/irq: 30/virtio1-config/x= 31/virtio1-input.0/x= 32/virtio1-output.1/x=";
    for (dir, files) in files.lines().filter_map(|line| line.trim().split_once(": ")) {
        for (file, text) in files.split(' ').filter_map(|file| file.split_once('=')) {
            let path = root.join(dir).join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
    }
    let card = "card/virtio1";
    let host = "sata/host0";
    for (dir, device) in
        [("class/net/eth0", card), ("class/net/eth1", card), ("block/sda", host), ("block/sr0", host)]
    {
        let sys = root.join("sys");
        std::os::unix::fs::symlink(sys.join("devices").join(device), sys.join(dir).join("device")).unwrap();
    }
    let found = sysfs::machine(&root);
    std::fs::remove_dir_all(root).unwrap();
    let interrupts = vec![(31, 0), (32, 1)];
    let expected = Machine {
        cores: vec![
            Core { socket: 0, node: 0, cpus: vec![0, 2] },
            Core { socket: 1, node: 1, cpus: vec![1] },
        ],
        slowness: Slowness::new(),
        isolated: vec![2],
        cards: vec![Card {
            name: "eth0".into(),
            node: Some(1),
            receive_queues: 1,
            transmit_queues: 2,
            interrupts,
        }],
        disks: vec![Disk { name: "sda".into(), node: None, is_rotational: false, interrupts: vec![19] }],
        interrupts: vec![19, 30, 31, 32],
        managed_count: 2,
    };
    assert_eq!(found, expected);
    assert_eq!(Plan::of(&found, &Options::default()).rps, [0, 1]);
}

#[test]
fn slow_cores_are_found_on_intel_arm_and_amd_and_favoured_cores_are_no_kind() {
    let root = std::env::temp_dir().join(format!("corelog-slowness-{}", std::process::id()));
    // The list of efficiency cores; each CPU's capacity; its highest frequency; and its slowness.
    for (atoms, capacities, frequencies, expected) in [
        ("2-3", [1024; 4], [5200, 5200, 4800, 4800], [0, 0, 1, 1]),
        ("1-3", [1024; 4], [5100, 3800, 3800, 2500], [0, 2, 2, 3]),
        ("", [1024, 279, 905, 1000], [2600; 4], [0, 2, 1, 0]),
        ("", [1024; 4], [5100, 3300, 5100, 3300], [0, 1, 0, 1]),
        ("", [1024; 4], [5500, 5800, 5500, 5500], [0; 4]),
    ] {
        let write = |file: String, text: String| {
            let path = root.join("sys/devices").join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write("system/cpu/online".into(), "0-3".into());
        write("cpu_atom/cpus".into(), atoms.into());
        for (cpu, (capacity, frequency)) in capacities.iter().zip(frequencies).enumerate() {
            write(format!("system/cpu/cpu{cpu}/cpu_capacity"), capacity.to_string());
            write(format!("system/cpu/cpu{cpu}/cpufreq/cpuinfo_max_freq"), format!("{frequency}000"));
        }
        let slowness = sysfs::processors(&root).slowness;
        assert_eq!([0, 1, 2, 3].map(|cpu| slowness.get(&cpu).copied().unwrap_or(0)), expected);
    }
    std::fs::remove_dir_all(root).unwrap();
}
