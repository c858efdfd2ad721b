//! Finds racks that look misspelt. Such a rack gets a replica of nearly every partition.

use std::collections::BTreeMap;

use crate::cluster::{BrokerId, Cluster, Goals};
use crate::plan::{Load, Warning};

pub(crate) fn warnings(cluster: &Cluster, goals: &Goals, after: &[Load]) -> Vec<Warning> {
    let mut racks: BTreeMap<&str, Vec<BrokerId>> = BTreeMap::new();
    for broker in cluster.brokers.iter().filter(|it| !it.unregistered && !goals.leaving.contains(&it.id)) {
        if let Some(rack) = &broker.rack {
            racks.entry(rack).or_default().push(broker.id);
        }
    }
    let replicas_count =
        |id: &BrokerId| after.iter().find(|load| load.broker == *id).map_or(0, |load| load.replicas);
    let lone_count = racks.values().filter(|brokers| brokers.len() == 1).count();
    let warning = |(&rack, brokers): (&&str, &Vec<BrokerId>)| {
        let others = || racks.iter().filter(move |(other, _)| **other != rack);
        let broker = *brokers.iter().max()?;
        // Of two racks of one size, the one with the newest broker is the suspect.
        let is_established =
            |ids: &[BrokerId]| (ids.len(), Some(&broker)) > (brokers.len(), ids.iter().max());
        if let Some((like, _)) = others().find(|(other, ids)| is_established(ids) && is_slip(rack, other)) {
            return Some(Warning::MisspeltRack { broker, rack: rack.into(), like: (*like).into() });
        }
        if brokers.len() > 1 || lone_count > 1 {
            return None;
        }
        let counts: Vec<usize> = others().flat_map(|(_, ids)| ids).map(replicas_count).collect();
        let mean = counts.iter().sum::<usize>().checked_div(counts.len())?;
        (replicas_count(&broker) > mean + mean / 5 + 1)
            .then(|| Warning::LoneRack { broker, rack: rack.into() })
    };
    racks.iter().filter_map(warning).collect()
}

/// Whether two names differ only in case and punctuation, or by one slip in a word. Real racks differ in a
/// digit, a last letter or a whole word: `rack1`, `eu-west-1a`, `dc-a-1`, `east`.
fn is_slip(one: &str, other: &str) -> bool {
    let letters = |name: &str| -> Vec<char> { name.to_lowercase().chars().collect() };
    let one = letters(one);
    let other = letters(other);
    let bare = |name: &[char]| name.iter().copied().filter(|it| it.is_alphanumeric()).collect::<Vec<_>>();
    let numbers_count = |name: &[char]| name.split(|it| !it.is_numeric()).filter(|it| !it.is_empty()).count();
    if bare(&one) == bare(&other) {
        return numbers_count(&one) == numbers_count(&other);
    }
    let start = one.iter().zip(&other).take_while(|(a, b)| a == b).count();
    let end = one[start..].iter().rev().zip(other[start..].iter().rev()).take_while(|(a, b)| a == b).count();
    let is_letter = |at: usize| one.get(at).is_some_and(|it| it.is_alphabetic());
    let follows_letter = start.checked_sub(1).is_some_and(is_letter);
    match (&one[start..one.len() - end], &other[start..other.len() - end]) {
        ([extra], []) | ([], [extra]) => extra.is_alphabetic() && (follows_letter || is_letter(start)),
        ([a], [b]) => a.is_alphabetic() && b.is_alphabetic() && follows_letter && is_letter(start + 1),
        ([a, b], [c, d]) => (a, b) == (d, c) && !(a.is_numeric() && b.is_numeric()),
        _ => false,
    }
}
