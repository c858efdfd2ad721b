//! How many replicas each broker is due where disks differ: a number in proportion to its disks.
//!
//! Evening out knows nothing of this. Each broker's counts are raised by what its quota lacks of the largest,
//! so that equal counts mean equal distances from the quotas.

use crate::cluster::{BrokerState, Goals};
use crate::model::{Model, Node, Tally};

/// Disks up to this much larger than the smallest of their class are alike.
const ALIKE_RATIO: f64 = 1.1;

/// Sets `model.replicas`. Returns whether the counts are to be evened out.
pub(crate) fn apply(model: &mut Model, goals: &Goals) -> bool {
    let members: Vec<usize> =
        (0..model.nodes.len()).filter(|&node| model.nodes[node].takes_replicas()).collect();
    let Some(weights) = weights(model, &members) else { return true };
    let mut tally = model.count_replicas();
    let mut totals = vec![0.0; weights.len()];
    for (topic, (_, range)) in model.topics.iter().enumerate() {
        let slots = model.placements[range.clone()].iter().flat_map(|placement| &placement.slots);
        let shared =
            slots.filter(|slot| model.nodes[slot.node].takes_replicas() || model.evacuation(slot).is_some());
        let shares = shares(&weights, shared.count(), range.len());
        raise(&mut tally, Some(topic), &weights, &shares);
        totals.iter_mut().zip(shares).for_each(|(total, share)| *total += share);
    }
    let mut quotas = weights.iter().zip(&totals);
    let is_near = quotas
        .all(|(&(_, node), quota)| (f64::from(tally.of(None)[node]) - quota).abs() <= 2.0 + quota / 10.0);
    raise(&mut tally, None, &weights, &totals);
    if goals.load_margin_percent.is_none() {
        // Counts are then to be equal, but not if that only undoes what a plan for load has done.
        let is_even = |topic: Option<usize>| {
            let counts = || members.iter().map(|&node| tally.of(topic)[node]);
            counts().max() <= counts().min().map(|least| least + 1)
        };
        return !(0..model.topics.len()).map(Some).chain([None]).all(is_even);
    }
    model.replicas = tally;
    // Quotas are rounded differently while a broker is away, and a restart must not set off moves.
    let is_away = |(node, count): (&Node, &u32)| {
        *count > 0 && node.state != BrokerState::Active && node.evacuation.is_none()
    };
    !(is_near && model.nodes.iter().zip(model.replicas.of(None)).any(is_away))
}

pub(crate) fn is_smaller(model: &Model, node: usize, than: usize) -> bool {
    let capacities = model.nodes[node].capacity_bytes().zip(model.nodes[than].capacity_bytes());
    capacities.is_some_and(|(own, other)| own * ALIKE_RATIO < other)
}

/// The members with the size of their class, the largest first. `None` if all are alike, or a size is
/// unknown.
fn weights(model: &Model, members: &[usize]) -> Option<Vec<(f64, usize)>> {
    let weight = |&node: &usize| Some((model.nodes[node].capacity_bytes()?, node));
    let mut weights: Vec<(f64, usize)> = members.iter().map(weight).collect::<Option<_>>()?;
    weights.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut class = 0.0;
    for (weight, _) in &mut weights {
        class = if *weight > class * ALIKE_RATIO { *weight } else { class };
        *weight = class;
    }
    weights.reverse();
    (weights.last()?.0 < class).then_some(weights)
}

/// No broker can have more than one replica of each partition.
fn shares(weights: &[(f64, usize)], replicas_count: usize, partitions_count: usize) -> Vec<f64> {
    let mut count = replicas_count as f64;
    let mut total = weights.iter().map(|(weight, _)| weight).sum::<f64>();
    let share = |&(weight, _): &(f64, usize)| {
        let share = (count * weight / total.max(weight)).min(partitions_count as f64);
        count -= share;
        total -= weight;
        share
    };
    weights.iter().map(share).collect()
}

fn raise(tally: &mut Tally, topic: Option<usize>, weights: &[(f64, usize)], shares: &[f64]) {
    // A share that is a whole number must not be rounded down for an error in its last digit.
    let quota = |share: &f64| (share + 1e-6) as u32;
    let largest = shares.iter().map(quota).max().unwrap_or(0);
    for (&(_, node), share) in weights.iter().zip(shares) {
        tally.raise(topic, node, largest - quota(share));
    }
}
