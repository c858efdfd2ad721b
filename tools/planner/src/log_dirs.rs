//! Levels the bytes of each broker's log dirs, as a share of their disks.
//!
//! As between brokers, it first chooses better log dirs for the replicas that the stage copies anyway. It
//! adds moves only if a log dir is above the margin, and keeps them only if they relieve one.
//!
//! Invariant: no move leaves a log dir fuller than its broker's fullest was.

use std::collections::BTreeSet;

use crate::cluster::Goals;
use crate::disks::{self, Disk, Limit};
use crate::measure::{self, Measure};
use crate::model::Model;
use crate::placement::Slot;
use crate::plan::{Reason, Warning};

/// For each log dir, the retained bytes and partitions of the replicas that may move.
type Movable = Vec<BTreeSet<(u64, usize)>>;

/// A broker does not copy a replica to a log dir that would have less left.
const FREE_BYTES_MIN: i128 = 64 << 20;

/// Adds moves only if `may_add_moves`, and then returns the log dir that stays furthest above the margin.
pub(crate) fn level(model: &mut Model, goals: &Goals, may_add_moves: bool) -> Option<Warning> {
    let margin_percent = goals.load_margin_percent?;
    let mut worst = None;
    let is_levelling = goals.unfinished.contains(&Reason::LogDirs);
    let mut replicas = vec![Vec::new(); model.nodes.len()];
    for (partition, placement) in model.placements.iter().enumerate() {
        for slot in &placement.slots {
            let node = &model.nodes[slot.node];
            if let Some(disk) = slot.disk.filter(|_| node.disks.len() > 1 && node.takes_repairs()) {
                replicas[slot.node].push((partition, disk, !placement.origin.contains(slot)));
            }
        }
    }
    for (node, replicas) in replicas.into_iter().enumerate().filter(|(_, replicas)| !replicas.is_empty()) {
        let capacity = |disk: &Disk| if disk.dir.cordoned { 0.0 } else { disk.dir.total_bytes as f64 };
        let capacities: Vec<f64> = model.nodes[node].disks.iter().map(capacity).collect();
        let other_bytes = model.nodes[node].disks.iter().map(|disk| disk.dir.other_bytes as f64).collect();
        let mut sums = measure::uneven_other_bytes(other_bytes, &capacities);
        let [mut copies, mut others] = [(); 2].map(|()| vec![BTreeSet::new(); capacities.len()]);
        for (partition, disk, is_copy) in replicas {
            let placement = &model.placements[partition];
            sums[disk] += placement.retained_bytes as f64;
            if is_copy {
                copies[disk].insert((placement.retained_bytes, partition));
            } else if placement.is_healthy() && !placement.pinned && placement.copy_obstacle().is_none() {
                others[disk].insert((placement.retained_bytes, partition));
            }
        }
        let mut measure = Measure::new(Reason::LogDirs, sums, &capacities, margin_percent);
        shift(model, node, &mut measure, copies);
        let before = measure.peaks();
        if !may_add_moves || !(is_levelling || measure.is_above_margin(&before)) {
            continue;
        }
        let unmoved = measure.clone();
        let moved = shift(model, node, &mut measure, others);
        let is_kept = is_levelling || measure.has_relieved(&before);
        for (partition, previous) in moved {
            let placement = &mut model.placements[partition];
            if !is_kept {
                model.replace(partition, node, previous);
            } else if placement.copies().count() == 1 {
                placement.reason.get_or_insert(Reason::LogDirs);
            }
        }
        let measure = if is_kept { measure } else { unmoved };
        let above = (0..capacities.len()).filter(|&disk| measure.excess(disk) > measure.margin);
        worst = worst.max(above.map(|disk| (measure.percent_above(disk), node, disk)).max());
    }
    let (percent, node, disk) = worst?;
    let node = &model.nodes[node];
    Some(Warning::DirStaysAboveMargin { broker: node.id, path: node.disks[disk].dir.path.clone(), percent })
}

/// Moves each replica once at most, always the one that gains most. Returns the slots that they had.
fn shift(model: &mut Model, node: usize, measure: &mut Measure, mut movable: Movable) -> Vec<(usize, Slot)> {
    let mut moved = Vec::new();
    while let Some((replica @ (retained_bytes, partition), from, to)) =
        best_move(model, node, measure, &movable)
    {
        movable[from].remove(&replica);
        let size_bytes = model.placements[partition].size_bytes;
        measure.shift(from, to, retained_bytes as f64);
        let slot = Slot { node, disk: Some(to), size_bytes, in_sync: true, offline: false };
        moved.push((partition, model.replace(partition, node, slot)));
    }
    moved
}

fn best_move(
    model: &Model,
    node: usize,
    measure: &Measure,
    movable: &Movable,
) -> Option<((u64, usize), usize, usize)> {
    let disks = &model.nodes[node].disks;
    let fill_max = disks::fill_max(disks);
    let mut best = None;
    for from in (0..disks.len()).filter(|&from| measure.excess(from) > measure.aim()) {
        for (to, disk) in disks.iter().enumerate().filter(|(to, _)| measure.excess(*to) < 0.0) {
            let spare_bytes = i128::from(disk.dir.total_bytes) - disk.peak_bytes - FREE_BYTES_MIN;
            let Ok(free_bytes) = u64::try_from(disk.free_bytes(Limit::Target).min(spare_bytes)) else {
                continue;
            };
            let ideal = ((measure.gap(from, to) as u64).min(free_bytes), usize::MAX);
            let nearest = [movable[from].range(..ideal).next_back(), movable[from].range(ideal..).next()];
            model.add_work(2);
            // A replica that is a tiny part of the gap is not worth a move, unless all are that small.
            let size_min = measure.gap(from, to) / (4 * movable[from].len()).max(20) as f64;
            for &replica @ (retained_bytes, partition) in nearest.into_iter().flatten() {
                let size = retained_bytes as f64;
                let size_bytes = model.placements[partition].size_bytes;
                let fits = size_bytes <= free_bytes && disk.fill_with(size_bytes) <= fill_max;
                let gain = measure.gain(from, -size) + measure.gain(to, size);
                if size >= size_min && fits && gain > best.map_or(1e-9, |(gain, _)| gain) {
                    best = Some((gain, (replica, from, to)));
                }
            }
        }
    }
    best.map(|(_, chosen)| chosen)
}
