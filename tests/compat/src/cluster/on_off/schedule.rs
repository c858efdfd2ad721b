//! The faults that a seed stands for: one of each kind, with a seeded order, length and victim.

use std::fmt;
use std::ops::RangeInclusive;

use protocol::Rng;

use super::disks::{ALL_DISKS, LOG_DIRS, SINGLE_DEVICE_NODE};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Every write to the disks hangs.
    Stall,
    Full,
    /// The processes get SIGSTOP.
    Freeze,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub name: &'static str,
    pub kind: Kind,
    pub nodes: RangeInclusive<i32>,
    /// Which disks of each node.
    pub disks: &'static [&'static str],
    pub length_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    LogDir,
    SingleDevice,
    Node(&'static [&'static str]),
    AllNodes(&'static [&'static str]),
}

/// With the lengths in seconds. The watchdog acts after 5 s, or 1 s in fast mode, and a fault must last 15 s
/// to outlast the documented failover time.
///
/// No fault fills the disks of all nodes: Kafka's would exit, so there is nothing to compare with.
const KINDS: [(&str, Kind, Scope, RangeInclusive<u64>); 12] = [
    ("short-stall-dir", Kind::Stall, Scope::LogDir, 1..=6),
    ("stall-dir", Kind::Stall, Scope::LogDir, 6..=20),
    ("stall-node", Kind::Stall, Scope::Node(LOG_DIRS), 12..=20),
    ("stall-shards", Kind::Stall, Scope::SingleDevice, 12..=20),
    ("stall-node-and-metadata", Kind::Stall, Scope::Node(ALL_DISKS), 1..=20),
    ("short-stall-all", Kind::Stall, Scope::AllNodes(LOG_DIRS), 1..=6),
    ("stall-all", Kind::Stall, Scope::AllNodes(LOG_DIRS), 8..=20),
    ("stall-all-and-metadata", Kind::Stall, Scope::AllNodes(ALL_DISKS), 1..=20),
    ("full-dir", Kind::Full, Scope::LogDir, 1..=20),
    ("full-node", Kind::Full, Scope::Node(LOG_DIRS), 19..=20),
    ("freeze-node", Kind::Freeze, Scope::Node(&[]), 1..=20),
    ("freeze-all", Kind::Freeze, Scope::AllNodes(&[]), 1..=20),
];

pub fn faults(seed: u64) -> Vec<Fault> {
    let rng = &mut Rng::new(seed);
    let mut kinds = KINDS.to_vec();
    let mut faults = Vec::new();
    let mut victim = rng.below(3) as i32;
    while !kinds.is_empty() {
        let (name, kind, scope, seconds) = kinds.swap_remove(rng.below(kinds.len() as u64) as usize);
        // The nodes take turns, since each relapse doubles a node's probation.
        victim = match (scope, victim % 3 + 1) {
            (Scope::AllNodes(_), _) => victim,
            (Scope::SingleDevice, _) => SINGLE_DEVICE_NODE,
            (Scope::LogDir, SINGLE_DEVICE_NODE) => SINGLE_DEVICE_NODE + 1,
            (_, next) => next,
        };
        let (nodes, disks) = match scope {
            Scope::LogDir => (victim..=victim, std::slice::from_ref(&LOG_DIRS[rng.below(2) as usize])),
            Scope::SingleDevice => (victim..=victim, LOG_DIRS),
            Scope::Node(disks) => (victim..=victim, disks),
            Scope::AllNodes(disks) => (1..=3, disks),
        };
        let length_ms = 1_000 * seconds.start() + rng.below(1_000 * (seconds.end() - seconds.start()));
        faults.push(Fault { name, kind, nodes, disks, length_ms });
    }
    faults
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = Vec::from_iter(self.nodes.clone());
        write!(f, "{} for {} ms on nodes {nodes:?}, disks {:?}", self.name, self.length_ms, self.disks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_its_schedule_which_has_every_kind_of_fault() {
        assert_ne!(faults(1), faults(2));
        for seed in 0..50 {
            let schedule = faults(seed);
            assert_eq!(schedule, faults(seed));
            assert!(KINDS.iter().all(|(name, ..)| schedule.iter().any(|fault| fault.name == *name)));
            assert!(schedule.iter().all(|fault| (1_000..=20_000).contains(&fault.length_ms)));
            assert!(schedule.iter().flat_map(|fault| fault.nodes.clone()).all(|id| (1..=3).contains(&id)));
        }
    }
}
