//! Compares the host's CPUs, interrupts and queues with the plan that the appliance would apply to it.
//!
//! Interrupts and queues are checked only if the shards are pinned, since the host may otherwise serve other
//! programs too.

use super::host::Host;
use super::{Finding, Node};
use crate::output;
use std::collections::BTreeSet;
use topology::cpus::{self, Layout, list};
use topology::machine::Machine;
use topology::plan::{CardPlan, Options, Plan, Write};

const LAYOUT: &str = "cpu-layout";
const INTERRUPTS: &str = "interrupts";
const QUEUES: &str = "queues";

/// A running node has divided its CPUs among its threads. The kernel's workers of a ring may use others.
fn allowed_cpus(host: &Host) -> Vec<usize> {
    let process = format!("/proc/{}", host.process);
    let threads = host.list(&format!("{process}/task")).into_iter().map(|id| format!("{process}/task/{id}"));
    let files = threads.chain([process.clone()]).map(|dir| format!("{dir}/status"));
    let own = files.filter(|file| !host.field(file, "Name:").is_some_and(|name| name.starts_with("iou-")));
    let lists = own.filter_map(|file| cpus::parse(&host.field(&file, "Cpus_allowed_list:")?));
    BTreeSet::from_iter(lists.flatten()).into_iter().collect()
}

/// `disks` are those of the log directories.
pub fn check(host: &Host, node: &Node, disks: &BTreeSet<String>) -> Vec<Finding> {
    let machine = topology::sysfs::machine(&host.root);
    let online = machine.cpus();
    let allowed = allowed_cpus(host);
    if allowed.is_empty() || online.is_empty() {
        return [LAYOUT, INTERRUPTS].map(|check| Finding::skipped(check, "the CPU set is unknown")).into();
    }
    let isolated =
        host.read("/sys/devices/system/cpu/isolated").and_then(|it| cpus::parse(&it)).unwrap_or_default();
    let mut own = node.cpus.clone().unwrap_or(allowed.clone());
    if own.iter().any(|cpu| isolated.contains(cpu) && !allowed.contains(cpu)) {
        return vec![Finding::ok(LAYOUT, format!("corelog.cpus is {}", list(&own))).warn(
            "A node starts on isolated CPUs only if its process is given them.",
            &format!("set CPUAffinity={} in its systemd unit", list(&own)),
        )];
    }
    if node.cpus.is_some() && own.iter().any(|cpu| !online.contains(cpu)) {
        return vec![Finding::ok(INTERRUPTS, format!("corelog.cpus is {}", list(&own))).fail(
            "A node does not start on CPUs that the host lacks.",
            &format!("choose corelog.cpus from {}", list(&online)),
        )];
    }
    own.retain(|cpu| online.contains(cpu));
    let is_assigned = cpus::is_own(&own, &online, &isolated) && !node.is_pod_without_cpu_limit;
    let usable = machine.usable(own.clone(), is_assigned);
    let is_pinned =
        Layout::of(&usable, node.shards, node.cpus.as_deref()).is_ok_and(|it| !it.pinned.is_empty());
    let best = Plan::of(&machine, &Options { isolates: true, ..Options::default() });
    let change = format!("set corelog.cpus={}, for {}", list(&best.cpus.broker), describe(&best));
    if !is_pinned {
        let has_host =
            own == online && node.cpus.is_none() && node.shards.is_none() && !node.is_pod_without_cpu_limit;
        let layout = match machine.nodes().len() {
            _ if !has_host || best.cpus.shards.is_empty() => Finding::ok(LAYOUT, "shards are not pinned"),
            1 => Finding::ok(LAYOUT, format!("shards are not pinned; on a dedicated host, {change}")),
            count => Finding::ok(LAYOUT, format!("shards are not pinned, and there are {count} NUMA nodes"))
                .warn(
                    "A shard that the scheduler moves to another NUMA node leaves its memory behind.",
                    &format!("on a dedicated host, {change}"),
                ),
        };
        return vec![layout, Finding::skipped(INTERRUPTS, "shards are not pinned")];
    }

    let plan = Plan::of(
        &machine,
        &Options { broker: Some(own), shards: node.shards, isolates: true, ..Options::default() },
    );
    let mut layout = Finding::ok(LAYOUT, describe(&plan));
    let is_shared = |plan: &Plan| plan.cpus.quorum.iter().all(|cpu| plan.cpus.interrupts.contains(cpu));
    if is_shared(&plan) && !is_shared(&best) {
        layout = layout.warn("Network interrupts then delay the quorum's heartbeats and elections.", &change);
    }
    let arguments = format!("optional, and not measured: {}", plan.kernel_arguments.join(" "));
    let mut findings =
        vec![layout, Finding::ok("kernel-arguments", arguments), interrupts(host, &machine, &plan)];
    findings.extend(plan.cards.iter().map(|card| card_queues(host, &plan, card).about(&card.card.name)));
    for disk in plan.unmerged.iter().filter(|disk| disks.contains(*disk)) {
        let write = Write::unmerged(disk);
        let why = "Looking for requests to merge costs CPU time, and gains an SSD little.";
        findings.extend(host.read(&write.path).map(|found| {
            let finding = Finding::ok(QUEUES, format!("nomerges is {found}")).about(disk);
            if write.is_in(&found) { finding } else { finding.warn(why, &command(&write)) }
        }));
    }
    findings
}

fn describe(Plan { cpus, .. }: &Plan) -> String {
    let [shards, quorum, interrupts] = [&cpus.shards, &cpus.quorum, &cpus.interrupts].map(|cpus| list(cpus));
    format!("shards on {shards}, the quorum on {quorum}, interrupts on {interrupts}")
}

fn command(write: &Write) -> String {
    format!("echo {} > {}", write.value, output::shell_word(&format!("/{}", write.path)))
}

/// Looks for device interrupts on CPUs that the plan keeps free of them.
fn interrupts(host: &Host, machine: &Machine, plan: &Plan) -> Finding {
    if host.list("/proc/irq").is_empty() {
        return Finding::skipped(INTERRUPTS, "/proc/irq is unreadable");
    }
    let mut free = machine.cpus();
    free.retain(|cpu| !plan.cpus.interrupts.contains(cpu));
    let is_misplaced = |irq: u32| {
        let read = |file: &str| cpus::parse(&host.read(&format!("/proc/irq/{irq}/{file}"))?);
        let is_on_free = |file: &str| read(file).map(|targets| targets.iter().any(|cpu| free.contains(cpu)));
        // An interrupt that has been moved takes its new CPU only when it next fires.
        is_on_free("smp_affinity_list") != Some(false)
            && is_on_free("effective_affinity_list").or_else(|| is_on_free("smp_affinity_list")) == Some(true)
    };
    // The kernel fails a write to these with EIO, so a warning about them could never be cleared.
    let managed = topology::sysfs::unmarked_managed(&host.root, machine);
    let misplaced = plan.interrupts.iter().filter(|(irq, _)| !managed.contains(*irq) && is_misplaced(**irq));
    let (numbers, commands): (Vec<String>, Vec<String>) =
        misplaced.map(|(irq, cpus)| (irq.to_string(), command(&Write::affinity(*irq, cpus)))).unzip();
    if numbers.is_empty() {
        let others = match machine.managed_count + managed.len() {
            0 => String::new(),
            count => format!(", apart from {count} that are left to the kernel"),
        };
        return Finding::ok(INTERRUPTS, format!("none on the broker's CPUs {}{others}", list(&free)));
    }
    Finding::ok(INTERRUPTS, format!("IRQ {} on the broker's CPUs {}", numbers.join(" "), list(&free))).warn(
        "An interrupt preempts the shard or the quorum on its CPU. irqbalance moves interrupts back unless those CPUs are banned.",
        &commands.join("; "),
    )
}

fn card_queues(host: &Host, plan: &Plan, planned: &CardPlan) -> Finding {
    let card = &planned.card;
    let found = format!("{} rx, {} tx", card.receive_queues, card.transmit_queues);
    let mut writes = [vec![plan.flows_write()], plan.card_writes(planned)].concat();
    writes.retain(|write| host.read(&write.path).is_some_and(|text| !write.is_in(&text)));
    let commands = writes.iter().map(command).collect::<Vec<_>>().join("; ");
    // Whether a card could have more channels is not in sysfs. On the appliance, its driver has been asked.
    let channels = plan.channels.filter(|count| card.receive_queues > *count as usize);
    match channels.filter(|_| !host.path("/etc/corelog-appliance").exists()) {
        Some(count) if !writes.is_empty() => Finding::ok(QUEUES, found).warn(
            "Each queue should have an interrupt CPU of its own, from which RPS and RFS pass packets to the shards.",
            &format!(
                "ethtool -L {} combined {count}, and check again; if the driver cannot: {commands}",
                output::shell_word(&card.name)
            ),
        ),
        _ if writes.is_empty() => Finding::ok(QUEUES, format!("{found}, with RPS, RFS and XPS")),
        _ => Finding::ok(QUEUES, found).warn(
            "Without RPS, RFS and XPS, the interrupts' CPUs process every packet, far from the shard that reads it.",
            &commands,
        ),
    }
}
