//! A machine's cores, network cards, disks and interrupts, as plain values.

use crate::cpus::{Slowness, Usable};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Machine {
    /// In the order of their first CPUs.
    pub cores: Vec<Core>,
    pub slowness: Slowness,
    /// The CPUs of the kernel arguments `nohz_full` and `isolcpus`, which the kernel keeps out of RPS.
    pub isolated: Vec<usize>,
    /// The ports that are up.
    pub cards: Vec<Card>,
    pub disks: Vec<Disk>,
    /// The interrupts that have a handler and can be moved, in ascending order.
    pub interrupts: Vec<u32>,
    /// The interrupts that the kernel places itself, such as those of NVMe queues.
    pub managed_count: usize,
}

/// A physical core.
#[derive(Clone, Debug, PartialEq)]
pub struct Core {
    pub socket: usize,
    /// Its NUMA node.
    pub node: usize,
    /// Its online SMT siblings, in ascending order.
    pub cpus: Vec<usize>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Card {
    pub name: String,
    pub node: Option<usize>,
    pub receive_queues: usize,
    pub transmit_queues: usize,
    /// Each interrupt of a queue, with the index of that queue.
    pub interrupts: Vec<(u32, usize)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Disk {
    pub name: String,
    pub node: Option<usize>,
    pub is_rotational: bool,
    /// Those of its controller, which other disks may share.
    pub interrupts: Vec<u32>,
}

impl Machine {
    /// All online CPUs, in ascending order.
    #[must_use]
    pub fn cpus(&self) -> Vec<usize> {
        sorted(self.cores.iter().flat_map(|core| core.cpus.iter().copied()))
    }

    /// What a process without a CPU quota has if it may run on `cpus`.
    #[must_use]
    pub fn usable(&self, cpus: Vec<usize>, is_assigned: bool) -> Usable {
        let siblings = self.cores.iter().map(|core| core.cpus.clone()).collect();
        Usable { time: cpus.len(), cpus, is_assigned, siblings, slowness: self.slowness.clone() }
    }

    /// The NUMA nodes that have CPUs, in ascending order.
    #[must_use]
    pub fn nodes(&self) -> Vec<usize> {
        sorted(self.cores.iter().map(|core| core.node))
    }

    pub(crate) fn cores_of(&self, node: usize) -> impl Iterator<Item = &Core> {
        self.cores.iter().filter(move |core| core.node == node)
    }

    pub(crate) fn socket_of(&self, node: usize) -> Option<usize> {
        self.cores_of(node).next().map(|core| core.socket)
    }

    /// 0 if `cpu` is in `node` or that is unknown, 1 if it is on the same socket, and otherwise 2.
    pub(crate) fn distance(&self, node: Option<usize>, cpu: usize) -> u8 {
        match (node, self.cores.iter().find(|core| core.cpus.contains(&cpu))) {
            (Some(node), Some(core)) if core.node != node => {
                1 + u8::from(self.socket_of(node) != Some(core.socket))
            }
            _ => 0,
        }
    }

    /// Whether `cpu` is not the first thread of its core.
    pub(crate) fn is_sibling(&self, cpu: usize) -> bool {
        !self.cores.iter().any(|core| core.cpus[0] == cpu)
    }
}

pub(crate) fn sorted(numbers: impl IntoIterator<Item = usize>) -> Vec<usize> {
    numbers.into_iter().collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}

pub(crate) fn without(cpus: &[usize], others: &[usize]) -> Vec<usize> {
    cpus.iter().copied().filter(|cpu| !others.contains(cpu)).collect()
}
