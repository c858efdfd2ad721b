//! Reads a [`Machine`] from `/sys` and `/proc` below a root, which tests replace. It needs no privileges, and
//! sends no command to a device. What cannot be read is left out.

use crate::cpus;
use crate::machine::{Card, Core, Disk, Machine, sorted};
use std::collections::BTreeMap;
use std::path::Path;

/// Parts of the names that drivers give to the interrupts of their queues, in lower case.
const QUEUE_NAMES: [&str; 10] =
    ["txrx", "rxtx", "-tx-", "-rx-", "-fp-", "mlx4-", "_comp", "-input.", "-output.", "ntfy-blk"];
const IFF_UP: u32 = 1;

#[must_use]
pub fn machine(root: &Path) -> Machine {
    let handlers = handlers(root);
    let is_managed = |irq: u32| {
        let file = root.join(format!("proc/irq/{irq}/smp_affinity_list"));
        // Older kernels do not mark the queues of NVMe and virtio disks as read-only.
        let name = &handlers[&irq];
        irq == 0
            || (name.starts_with("nvme") && !name.ends_with("q0"))
            || name.contains("-req")
            || file.metadata().is_ok_and(|it| it.permissions().readonly())
    };
    let (managed, interrupts): (Vec<u32>, Vec<u32>) = handlers.keys().partition(|irq| is_managed(**irq));
    let isolated = ["nohz_full", "isolated"].map(|file| cpu_list(&root.join("sys/devices/system/cpu"), file));
    let (net, block) = (root.join("sys/class/net"), root.join("sys/block"));
    Machine {
        cores: cores(root),
        isolated: sorted(isolated.concat()),
        cards: names(&net).iter().filter_map(|name| card(&net.join(name), name, &handlers)).collect(),
        disks: names(&block).iter().filter_map(|name| disk(&block.join(name), name)).collect(),
        interrupts,
        managed_count: managed.len(),
    }
}

/// A machine without its devices, which is enough for a [`crate::split::Split`].
#[must_use]
pub fn processors(root: &Path) -> Machine {
    Machine { cores: cores(root), ..Machine::default() }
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
    let mut irqs: Vec<u32> = names(&dir.join("msi_irqs")).iter().filter_map(|irq| irq.parse().ok()).collect();
    if irqs.is_empty() {
        irqs.extend(read(dir, "irq").parse::<u32>());
    }
    Some((read(dir, "numa_node").parse().ok(), irqs))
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
