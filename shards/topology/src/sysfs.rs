//! Reads a [`Machine`] from `/sys` and `/proc` below a root, which tests replace. It needs no privileges, and
//! sends no command to a device. What cannot be read is left out.

use crate::cpus::{self, Slowness};
use crate::machine::{Card, Core, Disk, Machine, sorted};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Parts of the names that drivers give to the interrupts of their queues, in lower case.
const QUEUE_NAMES: [&str; 10] =
    ["txrx", "rxtx", "-tx-", "-rx-", "-fp-", "mlx4-", "_comp", "-input.", "-output.", "ntfy-blk"];
const IFF_UP: u32 = 1;
/// The PCI classes of mass storage controllers and of Fibre Channel adapters.
const STORAGE_CLASSES: [&str; 2] = ["0x01", "0x0c04"];
/// Favoured cores are a few percent faster than the others of their kind.
const SAME_KIND_PERCENT_MIN: u64 = 90;

#[must_use]
pub fn machine(root: &Path) -> Machine {
    let handlers = handlers(root);
    let is_managed = |irq: u32| {
        // Older kernels do not mark the queues of NVMe and virtio disks as read-only.
        let name = &handlers[&irq];
        irq == 0
            || (name.starts_with("nvme") && !name.ends_with("q0"))
            || name.contains("-req")
            || is_read_only(root, irq)
    };
    let (managed, interrupts): (Vec<u32>, Vec<u32>) = handlers.keys().partition(|irq| is_managed(**irq));
    let isolated = ["nohz_full", "isolated"].map(|file| cpu_list(&root.join("sys/devices/system/cpu"), file));
    let net = root.join("sys/class/net");
    let block = root.join("sys/block");
    Machine {
        isolated: sorted(isolated.concat()),
        cards: names(&net).iter().filter_map(|name| card(&net.join(name), name, &handlers)).collect(),
        disks: names(&block).iter().filter_map(|name| disk(&block.join(name), name)).collect(),
        interrupts,
        managed_count: managed.len(),
        ..processors(root)
    }
}

/// A machine without its devices, which is enough for a [`crate::split::Split`].
#[must_use]
pub fn processors(root: &Path) -> Machine {
    let online = cpu_list(&root.join("sys/devices/system/cpu"), "online");
    Machine { cores: cores(root), slowness: slowness(root, &online), ..Machine::default() }
}

/// Intel lists its efficiency cores, ARM gives each CPU a capacity, and AMD's compact cores differ only in
/// their highest frequency.
#[must_use]
pub fn slowness(root: &Path, cpus: &[usize]) -> Slowness {
    let mut slowness = Slowness::new();
    for kind in ["cpu_atom", "cpu_lowpower"] {
        let listed = cpu_list(&root.join("sys/devices").join(kind), "cpus");
        slowness.extend(listed.into_iter().filter(|cpu| cpus.contains(cpu)).map(|cpu| (cpu, 1)));
    }
    let dir = root.join("sys/devices/system/cpu");
    for file in ["cpu_capacity", "cpufreq/cpuinfo_max_freq"] {
        let speed = |cpu: &usize| Some((read(&dir, &format!("cpu{cpu}/{file}")).parse::<u32>().ok()?, *cpu));
        let mut speeds: Vec<(u32, usize)> = cpus.iter().filter_map(speed).collect();
        speeds.sort_unstable_by_key(|speed| Reverse(*speed));
        let mut kind = 0;
        let mut fastest = speeds.first().map_or(0, |(speed, _)| *speed);
        for (speed, cpu) in speeds {
            if u64::from(speed) * 100 < u64::from(fastest) * SAME_KIND_PERCENT_MIN {
                kind += 1;
                fastest = speed;
            }
            if kind > 0 {
                *slowness.entry(cpu).or_default() += kind;
            }
        }
    }
    slowness
}

/// Those of `machine.interrupts` that the kernel appears to place itself, for a caller that may not find out
/// by a write.
///
/// Only from Linux 6.12 on are their files read-only. Before, they are recognised by their pattern, whatever
/// the driver: consecutive interrupts of a storage controller divide the CPUs among themselves.
#[must_use]
pub fn unmarked_managed(root: &Path, machine: &Machine) -> BTreeSet<u32> {
    if handlers(root).keys().any(|irq| is_read_only(root, *irq)) {
        return BTreeSet::new();
    }
    let bus = root.join("sys/bus/pci/devices");
    let devices = names(&bus).into_iter().map(|name| bus.join(name));
    let adapters = devices.filter(|dir| STORAGE_CLASSES.iter().any(|it| read(dir, "class").starts_with(it)));
    // A converged adapter has the class of a network card, and is found by its disks.
    let of_disks = machine.disks.iter().map(|disk| disk.interrupts.clone());
    let controllers: BTreeSet<Vec<u32>> = adapters.map(|dir| vectors(&dir)).chain(of_disks).collect();
    let mut managed = BTreeSet::new();
    for mut irqs in controllers {
        irqs.retain(|irq| machine.interrupts.contains(irq));
        let affinity = |irq: &u32| cpu_list(root, &format!("proc/irq/{irq}/smp_affinity_list"));
        let affinities: Vec<Vec<usize>> = irqs.iter().map(affinity).collect();
        let disjoint_from = |start: usize| {
            let mut seen = BTreeSet::new();
            let run = affinities[start..].iter().take_while(|cpus| cpus.iter().all(|cpu| seen.insert(*cpu)));
            start..start + run.count()
        };
        // Of runs of equal length this takes the last, since drivers put their ordinary interrupts first.
        let longest = (0..irqs.len()).map(disjoint_from).max_by_key(ExactSizeIterator::len);
        let covers_all_cpus = |run: &std::ops::Range<usize>| {
            let is_covered = |cpu: &usize| affinities[run.clone()].iter().any(|cpus| cpus.contains(cpu));
            machine.cpus().iter().all(is_covered)
        };
        if let Some(run) = longest.filter(|run| run.len() > 1 && covers_all_cpus(run)) {
            managed.extend(&irqs[run]);
        }
    }
    managed
}

fn is_read_only(root: &Path, irq: u32) -> bool {
    let file = root.join(format!("proc/irq/{irq}/smp_affinity_list"));
    file.metadata().is_ok_and(|it| it.permissions().readonly())
}

fn cores(root: &Path) -> Vec<Core> {
    let dir = root.join("sys/devices/system/cpu");
    let online = cpu_list(&dir, "online");
    let mut cores: Vec<Core> = Vec::new();
    for cpu in &online {
        if cores.iter().any(|core| core.cpus.contains(cpu)) {
            continue;
        }
        let dir = dir.join(format!("cpu{cpu}"));
        let siblings = cpu_list(&dir, "topology/thread_siblings_list");
        let siblings = siblings.into_iter().filter(|sibling| sibling > cpu && online.contains(sibling));
        cores.push(Core {
            socket: read(&dir, "topology/physical_package_id").parse().unwrap_or(0),
            node: names(&dir).iter().find_map(|name| name.strip_prefix("node")?.parse().ok()).unwrap_or(0),
            cpus: [*cpu].into_iter().chain(siblings).collect(),
        });
    }
    cores
}

/// The name of each interrupt's first handler.
fn handlers(root: &Path) -> BTreeMap<u32, String> {
    let all = root.join("proc/irq");
    let handler = |irq: &String| {
        let dir = all.join(irq);
        Some((irq.parse().ok()?, names(&dir).into_iter().find(|name| dir.join(name).is_dir())?))
    };
    names(&all).iter().filter_map(handler).collect()
}

/// Bonds, VLANs and the interfaces of containers have no device.
fn card(dir: &Path, name: &str, handlers: &BTreeMap<u32, String>) -> Option<Card> {
    let flags = u32::from_str_radix(read(dir, "flags").strip_prefix("0x")?, 16).ok()?;
    let (node, mut irqs) = controller(dir).filter(|_| flags & IFF_UP != 0)?;
    irqs.retain(|irq| handlers.contains_key(irq));
    let mut interrupts: Vec<(u32, usize)> =
        irqs.iter().filter_map(|irq| Some((*irq, queue_of(&handlers[irq])?))).collect();
    if interrupts.is_empty() {
        interrupts.extend(irqs.into_iter().zip(0..));
    }
    // Some drivers count from 1.
    let first = interrupts.iter().map(|(_, queue)| *queue).min().unwrap_or(0);
    interrupts.iter_mut().for_each(|(_, queue)| *queue -= first);
    let queues = names(&dir.join("queues"));
    let count = |prefix: &str| queues.iter().filter(|queue| queue.starts_with(prefix)).count();
    Some(Card {
        name: name.into(),
        node,
        receive_queues: count("rx-"),
        transmit_queues: count("tx-"),
        interrupts,
    })
}

/// The queue of an interrupt such as `i40e-eth0-TxRx-3` or `mlx5_comp3@pci:0000:3b:00.0`.
pub(crate) fn queue_of(handler: &str) -> Option<usize> {
    let name = handler.split('@').next()?.to_lowercase();
    let is_queue = QUEUE_NAMES.iter().any(|part| name.contains(part)) && !name.contains("fdir");
    name.rsplit(|c: char| !c.is_ascii_digit()).next().filter(|_| is_queue)?.parse().ok()
}

fn disk(dir: &Path, name: &str) -> Option<Disk> {
    // The paths of a multipath NVMe namespace are hidden; the namespace itself is listed.
    let is_listed = read(dir, "size").parse::<u64>().is_ok_and(|size| size > 0) && read(dir, "hidden") != "1";
    let (node, interrupts) = controller(dir).filter(|_| is_listed)?;
    Some(Disk { name: name.into(), node, is_rotational: read(dir, "queue/rotational") != "0", interrupts })
}

/// The NUMA node and the interrupts of the nearest device above `dir` that has interrupts.
fn controller(dir: &Path) -> Option<(Option<usize>, Vec<u32>)> {
    let device = dir.join("device").canonicalize().ok()?;
    let mut above = device.ancestors().take_while(|dir| !dir.ends_with("sys"));
    let Some(dir) = above.find(|dir| dir.join("irq").is_file()) else { return Some((None, Vec::new())) };
    let mut irqs = vectors(dir);
    if irqs.is_empty() {
        irqs.extend(read(dir, "irq").parse::<u32>());
    }
    Some((read(dir, "numa_node").parse().ok(), irqs))
}

/// The MSI and MSI-X interrupts of a PCI device, in ascending order.
fn vectors(device: &Path) -> Vec<u32> {
    names(&device.join("msi_irqs")).iter().filter_map(|irq| irq.parse().ok()).collect()
}

fn read(dir: &Path, file: &str) -> String {
    std::fs::read_to_string(dir.join(file)).unwrap_or_default().trim().to_owned()
}

fn cpu_list(dir: &Path, file: &str) -> Vec<usize> {
    cpus::parse(&read(dir, file)).unwrap_or_default()
}

/// With `eth2` before `eth10`.
fn names(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    names
}
