//! The rules that force a replica to move: leaving and dead brokers, failed and full disks, and rack
//! placement.
//!
//! Each takes the target with the fewest replicas. Evening out may redirect the move afterwards at no cost.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use crate::cluster::{BrokerState, Goals};
use crate::disks::Limit;
use crate::model::{Model, NO_RACK};
use crate::placement::Slot;
use crate::plan::{Obstacle, Problem, Reason, Warning};

/// The problems and warnings of one stage.
#[derive(Default)]
pub(crate) struct Findings {
    /// The first partition, and the number of all.
    unreachable: BTreeMap<(Reason, Obstacle), (usize, usize)>,
    others: Vec<Problem>,
    pub warnings: Vec<Warning>,
}

impl Findings {
    pub fn add(&mut self, problem: Problem) {
        self.others.push(problem);
    }

    pub fn add_unreachable(&mut self, goal: Reason, obstacle: Obstacle, partition: usize) {
        self.unreachable.entry((goal, obstacle)).or_insert((partition, 0)).1 += 1;
    }

    pub fn into_problems(self, model: &Model) -> (Vec<Problem>, Vec<Warning>) {
        let unreachable = self.unreachable.into_iter().map(|((goal, obstacle), (first, count))| {
            let placement = &model.placements[first];
            let topic = model.topics[placement.topic].0.name.clone();
            Problem::Unreachable { goal, obstacle, count, topic, partition: placement.index }
        });
        (unreachable.chain(self.others).collect(), self.warnings)
    }
}

pub(crate) fn mark_dead_brokers(model: &mut Model, goals: &Goals, findings: &mut Findings) {
    let Some(limit_ms) = goals.replace_fenced_after_ms else { return };
    let mut fenced = Vec::new();
    let mut racks = BTreeSet::new();
    let mut dead = Vec::new();
    let mut live_count = 0;
    for (node, &replicas_count) in model.nodes.iter_mut().zip(model.replicas.of(None)) {
        let BrokerState::Fenced { for_ms } = node.state else {
            live_count += 1;
            continue;
        };
        if replicas_count > 0 && !goals.leaving.contains(&node.id) {
            fenced.push(node.id);
            racks.extend(node.rack);
            dead.extend((for_ms >= limit_ms).then_some(node));
        }
    }
    if racks.len() <= 1 && fenced.len() * 2 <= live_count {
        for node in dead {
            node.evacuation = Some(Reason::DeadBroker(node.id));
        }
    } else if !dead.is_empty() {
        findings.add(Problem::TooManyFenced { brokers: fenced });
    }
}

/// Lost replicas go first, and then the largest, while there is the most space to choose from.
pub(crate) fn evacuate(model: &mut Model, goals: &Goals, findings: &mut Findings) {
    let mut replicas = Vec::new();
    for (partition, placement) in model.placements.iter().enumerate() {
        for (position, slot) in placement.slots.iter().enumerate() {
            if let Some(reason) = model.evacuation(slot) {
                replicas.push((
                    !model.is_lost(slot),
                    Reverse(placement.size_bytes),
                    partition,
                    position,
                    reason,
                ));
            }
        }
    }
    replicas.sort_unstable();
    let choose =
        |model: &Model, partition, from: Slot| choose_evacuation_target(model, goals, partition, from);
    for (_, _, partition, position, reason) in replicas {
        let from = model.placements[partition].origin[position];
        if model.placements[partition].position(from.node).is_none() {
            continue;
        }
        let moved = choose(model, partition, from)
            .and_then(|slot| relocate(model, partition, from.node, slot, reason, choose));
        match moved {
            Ok(()) => {}
            Err(Obstacle::TooFewRacks | Obstacle::NoSpace) if lacks_brokers(model, partition, reason) => {
                findings.add_unreachable(reason, Obstacle::TooFewBrokers, partition);
            }
            Err(obstacle) => findings.add_unreachable(reason, obstacle, partition),
        }
    }
}

/// A lost replica is rebuilt wherever there is space. A live one keeps the number of racks, and makes them
/// less even only as far as the remaining brokers force it to.
fn choose_evacuation_target(
    model: &Model,
    goals: &Goals,
    partition: usize,
    from: Slot,
) -> Result<Slot, Obstacle> {
    if model.is_lost(&from) || goals.allow_rack_loss {
        return choose_target(model, partition, from.node, Limit::Max, |_| true);
    }
    let from = from.node;
    let keeps_count = |to: usize| !model.loses_rack(partition, from, to);
    let staying = |to: usize| model.staying_in_rack(partition, from, to);
    let least = OnceCell::new();
    let least = || {
        *least.get_or_init(|| candidates(model, partition).filter(|&to| keeps_count(to)).map(staying).min())
    };
    let suits =
        |to| model.keeps_racks(partition, from, to) || (keeps_count(to) && Some(staying(to)) == least());
    choose_target(model, partition, from, Limit::Max, suits)
}

/// For a replica that could also stay where it is.
fn choose_equal_target(model: &Model, partition: usize, from: usize, limit: Limit) -> Result<Slot, Obstacle> {
    let suits = |to: usize| model.nodes[to].takes_replicas() && model.keeps_racks(partition, from, to);
    choose_target(model, partition, from, limit, suits)
}

/// Whether more replicas must move for this kind of reason than there are brokers to take them.
fn lacks_brokers(model: &Model, partition: usize, reason: Reason) -> bool {
    let slots = &model.placements[partition].slots;
    let reasons = slots.iter().filter_map(|slot| model.evacuation(slot));
    let moving_count = reasons.filter(|other| discriminant(other) == discriminant(&reason)).count();
    candidates(model, partition).count() < moving_count
}

/// The nodes that take repairs and have no replica of the partition, nor had one in a failed log dir.
fn candidates(model: &Model, partition: usize) -> impl Iterator<Item = usize> {
    let placement = &model.placements[partition];
    let is_free =
        |to: usize| placement.position(to).is_none() && placement.original(to).is_none_or(|it| !it.offline);
    model.add_work(model.nodes.len());
    (0..model.nodes.len()).filter(move |&to| model.nodes[to].takes_repairs() && is_free(to))
}

pub(crate) fn relieve_disks(model: &mut Model, findings: &mut Findings) {
    let mut full: BTreeMap<(usize, usize), Vec<(u64, usize)>> = BTreeMap::new();
    for (index, node) in model.nodes.iter_mut().enumerate() {
        let stays_up = node.evacuation.is_none() && !matches!(node.state, BrokerState::Fenced { .. });
        for (dir, disk) in node.disks.iter_mut().enumerate() {
            disk.relieved = stays_up && disk.excess_bytes(Limit::Max) > 0;
            if disk.relieved {
                full.insert((index, dir), Vec::new());
            }
        }
    }
    for (partition, placement) in model.placements.iter().enumerate() {
        for slot in
            placement.origin.iter().filter(|slot| slot.size_bytes > 0 && placement.copy_obstacle().is_none())
        {
            if let Some(replicas) = slot.disk.and_then(|disk| full.get_mut(&(slot.node, disk))) {
                replicas.push((slot.size_bytes, partition));
            }
        }
    }
    for ((node, disk), replicas) in full {
        let (internal, others): (Vec<_>, Vec<_>) = replicas
            .into_iter()
            .partition(|&(_, partition)| model.topics[model.placements[partition].topic].0.internal);
        let mut groups = [others, internal];
        // Other disks are filled past the target only as far as this one is above the maximum.
        for limit in [Limit::Target, Limit::Max] {
            for replicas in &mut groups {
                relieve(model, node, disk, replicas, limit);
            }
        }
        let broker = model.nodes[node].id;
        let disk = &model.nodes[node].disks[disk];
        if let Some(percent) = disk.percent().filter(|_| disk.excess_bytes(Limit::Max) > 0) {
            findings.add(Problem::DiskStaysFull { broker, path: disk.dir.path.clone(), percent });
        }
    }
}

/// Moves the largest replicas that the excess covers, then the smallest that covers the rest. `replicas`
/// has sizes and partitions, and keeps those that stay.
fn relieve(model: &mut Model, node: usize, disk: usize, replicas: &mut Vec<(u64, usize)>, limit: Limit) {
    let mut untried: BTreeSet<(u64, usize)> = replicas.drain(..).collect();
    while let Ok(excess @ 1..) = u64::try_from(model.nodes[node].disks[disk].excess_bytes(limit)) {
        let smaller = untried.range(..=(excess, usize::MAX));
        let mut sum = 0_u64;
        let suffice = smaller.clone().rev().take(LOOKAHEAD_COUNT).enumerate().any(|(index, &(size, _))| {
            sum = sum.saturating_add(size);
            sum >= excess || index + 1 == LOOKAHEAD_COUNT
        });
        let larger = if suffice { None } else { untried.range((excess, 0)..).next() };
        let Some(&replica @ (_, partition)) = larger.or(smaller.clone().next_back()) else { break };
        untried.remove(&replica);
        // It may have left a cordoned broker together with another replica.
        if model.placements[partition].position(node).is_none() {
            continue;
        }
        let local = model.new_slot(partition, node, limit);
        let target = match local.disk {
            Some(_) if model.nodes[node].takes_repairs() => Ok(local),
            _ => choose_equal_target(model, partition, node, limit),
        };
        let choose =
            |model: &Model, partition, from: Slot| choose_equal_target(model, partition, from.node, limit);
        let reason = Reason::FullDisk(model.nodes[node].id);
        if target.and_then(|slot| relocate(model, partition, node, slot, reason, choose)).is_err() {
            replicas.push(replica);
        }
    }
    replicas.extend(untried);
}

/// How many small replicas are added up to see whether a large one has to move anyway.
const LOOKAHEAD_COUNT: usize = 256;

/// Moves replicas out of a partition's fullest racks while a rack with two fewer has a broker for one.
pub(crate) fn repair_racks(model: &mut Model, findings: &mut Findings) {
    let mut racks: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (index, node) in model.nodes.iter().enumerate().filter(|(_, node)| node.takes_replicas()) {
        racks.entry(node.rack.unwrap_or(NO_RACK)).or_default().push(index);
    }
    // While `broker.rack` is rolled out, the first broker with a rack would get a replica of everything.
    if let Some(nodes) = racks.get(&NO_RACK) {
        let brokers = nodes.iter().map(|&node| model.nodes[node].id).collect();
        findings.warnings.extend((racks.len() > 1).then_some(Warning::NoRack { brokers }));
        return;
    }
    for partition in 0..model.placements.len() {
        while let placement = &model.placements[partition]
            && placement.frozen.is_none()
            && placement.is_healthy()
        {
            let nodes = placement.slots.iter().map(|slot| slot.node);
            let rank = |&node: &usize| (model.in_rack(partition, node), load(model, partition, node));
            let Some(from) = nodes.max_by_key(rank) else { break };
            let improves =
                |to: usize| model.nodes[to].takes_replicas() && model.improves_racks(partition, from, to);
            let has_target = |nodes: &Vec<usize>| {
                improves(nodes[0]) && nodes.iter().any(|&to| placement.position(to).is_none())
            };
            if model.in_rack(partition, from) < 2 || !racks.values().any(has_target) {
                break;
            }
            let target = choose_target(model, partition, from, Limit::Max, improves);
            let choose = |model: &Model, partition, from: Slot| {
                choose_equal_target(model, partition, from.node, Limit::Max)
            };
            if let Err(obstacle) =
                target.and_then(|slot| relocate(model, partition, from, slot, Reason::Racks, choose))
            {
                findings.add_unreachable(Reason::Racks, obstacle, partition);
                break;
            }
        }
    }
}

/// Prefers the rack with the fewest replicas of the partition, among the nodes whose rack `suits`.
fn choose_target(
    model: &Model,
    partition: usize,
    from: usize,
    limit: Limit,
    suits: impl Fn(usize) -> bool,
) -> Result<Slot, Obstacle> {
    let placement = &model.placements[partition];
    if let Some(obstacle) = placement.copy_obstacle() {
        return Err(obstacle);
    }
    let mut obstacle = Obstacle::TooFewBrokers;
    let ranked = candidates(model, partition).filter_map(|to| {
        let has_space = model.has_space(partition, to, limit);
        if !has_space && obstacle == Obstacle::NoSpace {
            return None;
        }
        let suits = suits(to);
        obstacle = obstacle.max(if suits { Obstacle::NoSpace } else { Obstacle::TooFewRacks });
        (suits && has_space).then(|| {
            let is_same_rack = model.nodes[to].rack == model.nodes[from].rack;
            let others_count = model.in_rack(partition, to) - usize::from(is_same_rack);
            let is_tight = !model.has_space(partition, to, Limit::Target);
            (
                model.staying_in_rack(partition, from, to),
                others_count,
                model.nodes[to].has_failed_dir,
                is_tight,
                load(model, partition, to),
                to,
            )
        })
    });
    ranked.min().map(|(.., to)| model.slot_on(partition, to, limit)).ok_or(obstacle)
}

/// The node's replicas of the partition's topic, and of all topics.
fn load(model: &Model, partition: usize, node: usize) -> (u32, u32) {
    (model.replicas.of(Some(model.placements[partition].topic))[node], model.replicas.of(None)[node])
}

/// Controllers reject a new replica list that names a cordoned or unregistered broker, even one that has the
/// replica already. So `choose` finds another for each of those, or else nothing moves.
fn relocate(
    model: &mut Model,
    partition: usize,
    from: usize,
    slot: Slot,
    reason: Reason,
    choose: impl Fn(&Model, usize, Slot) -> Result<Slot, Obstacle>,
) -> Result<(), Obstacle> {
    let mut taken = vec![(slot.node, model.replace(partition, from, slot))];
    while let Some((rejected, rejection)) = model.rejection(partition).filter(|_| slot.node != from) {
        match choose(model, partition, rejected) {
            Ok(slot) => taken.push((slot.node, model.replace(partition, rejected.node, slot))),
            Err(obstacle) => {
                for (node, previous) in taken.into_iter().rev() {
                    model.replace(partition, node, previous);
                }
                // Of brokers that leave together, the cordons are not the cause.
                let is_leaving = |it: Option<Reason>| matches!(it, Some(Reason::Decommission(_)));
                let is_joint = is_leaving(Some(reason)) && is_leaving(model.evacuation(&rejected));
                return Err(if is_joint { obstacle } else { rejection });
            }
        }
    }
    model.placements[partition].reason.get_or_insert(reason);
    Ok(())
}
