//! Gives each queue of a device one interrupt CPU, and each sending CPU a transmit queue. CPUs in the
//! device's NUMA node come first, then those of its socket.

use crate::machine::Machine;
use std::collections::BTreeMap;

/// Remembers how many queues each CPU has, so that devices with few queues get different CPUs.
pub struct Placer<'a> {
    machine: &'a Machine,
    loads: BTreeMap<usize, usize>,
}

impl<'a> Placer<'a> {
    pub fn new(machine: &'a Machine, cpus: &[usize]) -> Self {
        Self { machine, loads: cpus.iter().map(|cpu| (*cpu, 0)).collect() }
    }

    /// The CPU of each of `count` queues of a device in `node`.
    pub fn place(&mut self, node: Option<usize>, count: usize) -> Vec<usize> {
        let mut cpus: Vec<usize> = self.loads.keys().copied().collect();
        cpus.sort_by_cached_key(|cpu| {
            (self.machine.distance(node, *cpu), self.loads[cpu], self.machine.is_sibling(*cpu))
        });
        let placed: Vec<usize> = cpus.into_iter().cycle().take(count).collect();
        placed.iter().for_each(|cpu| *self.loads.entry(*cpu).or_default() += 1);
        placed
    }
}

/// The CPUs that send on each queue (XPS), given the CPU of each queue's interrupt. The CPUs of a NUMA node
/// are divided among the nearest queues.
pub fn senders(machine: &Machine, queues: &[usize]) -> Vec<Vec<usize>> {
    let mut senders = vec![Vec::new(); queues.len()];
    for node in machine.nodes() {
        let distances: Vec<u8> = queues.iter().map(|cpu| machine.distance(Some(node), *cpu)).collect();
        let Some(least) = distances.iter().min() else { break };
        let nearest: Vec<usize> = (0..queues.len()).filter(|queue| distances[*queue] == *least).collect();
        let cpus: Vec<usize> = machine.cores_of(node).flat_map(|core| core.cpus.iter().copied()).collect();
        for (index, cpu) in cpus.iter().enumerate() {
            senders[nearest[index * nearest.len() / cpus.len()]].push(*cpu);
        }
    }
    senders.iter_mut().for_each(|cpus| cpus.sort_unstable());
    senders
}
