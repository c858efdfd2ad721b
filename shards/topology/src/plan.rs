//! The tuning of a machine, as one pure function: CPUs, interrupts, queue settings and kernel arguments.
//! `docs/appliance/appliance-tuning.md` has the rules and their sources.
//!
//! A card's settings are for the queues that it has now. After a change of its channels, plan again.

use crate::cpus::{list, mask};
use crate::machine::{Card, Machine, sorted, without};
use crate::queues::{self, Placer};
use crate::split::Split;
use std::collections::BTreeMap;

/// The size of the kernel's table of flows for RFS, as in perftune.
const FLOWS: u32 = 32_768;

/// The operator's overrides. CPUs that the machine lacks are left out.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Options {
    /// `corelog.cpus`
    pub broker: Option<Vec<usize>>,
    /// `corelog.shards`
    pub shards: Option<u16>,
    pub interrupts: Option<Vec<usize>>,
    pub system: Option<Vec<usize>>,
    /// Of each card. 0 keeps the driver's count.
    pub channels: Option<u32>,
    /// Empty turns RPS off.
    pub rps: Option<Vec<usize>>,
    /// 0 turns RFS off.
    pub flows: Option<u32>,
    pub keeps_xps: bool,
    /// Whether the kernel's timer tick, RCU callbacks and managed interrupts are to leave the shards' CPUs.
    pub isolates: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub cpus: Split,
    /// The CPUs of each interrupt that can be moved.
    pub interrupts: BTreeMap<u32, Vec<usize>>,
    /// How many channels a card is to have, if it can.
    pub channels: Option<u32>,
    /// The CPUs that process received packets.
    pub rps: Vec<usize>,
    pub flows: u32,
    pub cards: Vec<CardPlan>,
    /// The disks whose requests are not merged.
    pub unmerged: Vec<String>,
    pub kernel_arguments: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CardPlan {
    pub card: Card,
    /// For each transmit queue, the CPUs that send on it. Empty if XPS is left as it is.
    pub xps: Vec<Vec<usize>>,
}

/// A value for a file of `/proc` or `/sys`.
#[derive(Clone, Debug, PartialEq)]
pub struct Write {
    /// Relative to the root.
    pub path: String,
    pub value: String,
}

impl Plan {
    #[must_use]
    pub fn of(machine: &Machine, options: &Options) -> Plan {
        let all = machine.cpus();
        let cpus = Split::of(machine, options);
        let mut interrupts: BTreeMap<u32, Vec<usize>> =
            machine.interrupts.iter().map(|irq| (*irq, cpus.interrupts.clone())).collect();
        let mut assign = |irq: u32, cpu: Option<&usize>| {
            if let (Some(cpus), Some(cpu)) = (interrupts.get_mut(&irq), cpu) {
                *cpus = vec![*cpu];
            }
        };
        let mut placer = Placer::new(machine, &cpus.interrupts);
        let mut cards = Vec::new();
        for card in &machine.cards {
            let mut queues = placer.place(card.node, card.receive_queues.max(card.transmit_queues));
            // Some drivers keep the interrupts of the queues that they no longer use.
            card.interrupts
                .iter()
                .for_each(|(irq, queue)| assign(*irq, queues.get(queue % queues.len().max(1))));
            queues.truncate(if card.transmit_queues > 1 && !options.keeps_xps {
                card.transmit_queues
            } else {
                0
            });
            cards.push(CardPlan { card: card.clone(), xps: queues::senders(machine, &queues) });
        }
        let mut seen = Vec::new();
        for disk in &machine.disks {
            let is_new = |irq: &u32| machine.interrupts.contains(irq) && !seen.contains(irq);
            let irqs: Vec<u32> = disk.interrupts.iter().copied().filter(is_new).collect();
            let queues = placer.place(disk.node, irqs.len());
            irqs.iter().zip(&queues).for_each(|(irq, cpu)| assign(*irq, Some(cpu)));
            seen.extend(irqs);
        }

        let rps = options.rps.clone().unwrap_or_else(|| match all.len() {
            0 | 1 => Vec::new(),
            _ => [without(&cpus.broker, &cpus.quorum), cpus.interrupts.clone()].concat(),
        });
        let rps = sorted(rps.into_iter().filter(|cpu| all.contains(cpu) && !machine.isolated.contains(cpu)));
        let mut kernel_arguments = Vec::new();
        if options.isolates && !cpus.shards.is_empty() {
            let shards = list(&cpus.shards);
            kernel_arguments.push(format!("nohz_full={shards}"));
            // `nohz_full` implies it, and a boot loader has little space for a long list.
            kernel_arguments.extend((shards.len() <= 64).then(|| format!("rcu_nocbs={shards}")));
            kernel_arguments.push(format!("isolcpus=managed_irq,{shards}"));
        }
        Plan {
            interrupts,
            channels: Some(options.channels.unwrap_or(cpus.interrupts.len() as u32))
                .filter(|count| *count > 0),
            flows: options.flows.unwrap_or(if rps.is_empty() { 0 } else { FLOWS }),
            rps,
            cards,
            unmerged: machine.disks.iter().filter(|it| !it.is_rotational).map(|it| it.name.clone()).collect(),
            kernel_arguments,
            cpus,
        }
    }

    /// Every write that the plan needs.
    #[must_use]
    pub fn writes(&self) -> Vec<Write> {
        let mut writes = vec![
            Write::new("proc/irq/default_smp_affinity", mask(&self.cpus.interrupts)),
            Write::new("sys/devices/virtual/workqueue/cpumask", mask(&self.cpus.system)),
            self.flows_write(),
        ];
        writes.extend(self.interrupts.iter().map(|(irq, cpus)| Write::affinity(*irq, cpus)));
        writes.extend(self.cards.iter().flat_map(|card| self.card_writes(card)));
        writes.extend(self.unmerged.iter().map(|disk| Write::unmerged(disk)));
        writes
    }

    #[must_use]
    pub fn flows_write(&self) -> Write {
        // The kernel rounds these sizes up to a power of two.
        Write::new("proc/sys/net/core/rps_sock_flow_entries", self.flows_of_each(1))
    }

    /// The settings of RPS, RFS and XPS.
    #[must_use]
    pub fn card_writes(&self, CardPlan { card, xps }: &CardPlan) -> Vec<Write> {
        let dir = format!("sys/class/net/{}/queues", card.name);
        let mut writes = Vec::new();
        for queue in 0..card.receive_queues {
            writes.push(Write::new(format!("{dir}/rx-{queue}/rps_cpus"), mask(&self.rps)));
            writes.push(Write::new(
                format!("{dir}/rx-{queue}/rps_flow_cnt"),
                self.flows_of_each(card.receive_queues),
            ));
        }
        for (queue, cpus) in xps.iter().enumerate() {
            writes.push(Write::new(format!("{dir}/tx-{queue}/xps_cpus"), mask(cpus)));
        }
        writes
    }

    fn flows_of_each(&self, queues: usize) -> usize {
        if self.flows == 0 { 0 } else { (self.flows as usize / queues.max(1)).next_power_of_two() }
    }

    /// Lines of the form `name: value`, for an operator.
    #[must_use]
    pub fn describe(&self, machine: &Machine) -> Vec<String> {
        let or = |text: String, otherwise: &str| if text.is_empty() { otherwise.to_owned() } else { text };
        let sockets = sorted(machine.cores.iter().map(|core| core.socket)).len();
        let nodes = machine.nodes().len();
        let cores = machine.cores.len();
        let cpus = machine.cpus().len();
        let unpinned = format!("not pinned, within {}", list(&self.cpus.broker));
        let mut lines = vec![
            format!("topology: sockets {sockets}, NUMA nodes {nodes}, cores {cores}, CPUs {cpus}"),
            format!("CPUs of shards: {}", or(list(&self.cpus.shards), &unpinned)),
            format!("CPUs of the quorum: {}", or(list(&self.cpus.quorum), &unpinned)),
            format!("CPUs of interrupts: {}", list(&self.cpus.interrupts)),
            format!("CPUs of the system: {}", list(&self.cpus.system)),
            format!("CPUs of RPS: {}", or(list(&self.rps), "none")),
            format!(
                "interrupts: {} placed, {} left to the kernel",
                self.interrupts.len(),
                machine.managed_count
            ),
        ];
        if !self.cpus.free.is_empty() {
            lines.insert(3, format!("CPUs of the broker's other threads: {}", list(&self.cpus.free)));
        }
        let place = |irq: &u32| Some(format!("{irq} on {}", list(self.interrupts.get(irq)?)));
        let node = |node: Option<usize>| node.map_or(String::new(), |node| format!(", NUMA node {node}"));
        for CardPlan { card, xps } in &self.cards {
            let Card { name, receive_queues: receive, transmit_queues: transmit, .. } = card;
            let flows = self.flows_of_each(*receive);
            let irqs: Vec<String> = card.interrupts.iter().filter_map(|(irq, _)| place(irq)).collect();
            let xps: Vec<String> = xps.iter().map(|cpus| or(list(cpus), "none")).collect();
            lines.extend([
                format!(
                    "queues of {name}: {receive} rx with {flows} RFS flows each, {transmit} tx{}",
                    node(card.node)
                ),
                format!("interrupts of {name}: {}", or(irqs.join(", "), "none")),
                format!("XPS of {name}: {}", or(xps.join(" | "), "unchanged")),
            ]);
        }
        for disk in &machine.disks {
            let merges = if self.unmerged.contains(&disk.name) { "no merges" } else { "merges" };
            let irqs = or(
                disk.interrupts.iter().filter_map(place).collect::<Vec<_>>().join(", "),
                "left to the kernel",
            );
            lines.push(format!("queues of {}: {merges}{}, interrupts {irqs}", disk.name, node(disk.node)));
        }
        lines
            .push(format!("kernel arguments of the tuning: {}", or(self.kernel_arguments.join(" "), "none")));
        lines
    }
}

impl Write {
    pub fn new(path: impl Into<String>, value: impl ToString) -> Write {
        Write { path: path.into(), value: value.to_string() }
    }

    #[must_use]
    pub fn affinity(irq: u32, cpus: &[usize]) -> Write {
        Write::new(format!("proc/irq/{irq}/smp_affinity_list"), list(cpus))
    }

    #[must_use]
    pub fn unmerged(disk: &str) -> Write {
        Write::new(format!("sys/block/{disk}/queue/nomerges"), 2)
    }

    /// Whether the file has the value, given its text. The kernel pads masks with zeros, separates numbers by
    /// tabs, and shows a choice in brackets.
    #[must_use]
    pub fn is_in(&self, text: &str) -> bool {
        let text = text.split(['[', ']']).nth(1).unwrap_or(text).trim();
        let is_mask = ["_cpus", "cpumask", "smp_affinity"].iter().any(|end| self.path.ends_with(end));
        match is_mask {
            true => text.trim_start_matches(['0', ',']) == self.value.trim_start_matches(['0', ',']),
            false => text.split_whitespace().eq(self.value.split_whitespace()),
        }
    }
}
