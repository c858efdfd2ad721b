//! Quorums of 1, 3 and 5 voters (and observers) on a lossy network, with disks that lose unsynced data,
//! crashes, failed writes, snapshots and resignations, over many seeds; every run is determined by its seed.
//!
//! Checked after every event: at most one leader in an epoch (election safety); a leader has every committed
//! record (leader completeness); all nodes commit the same records, and nothing committed is ever lost or
//! changed (state machine safety). Checked now and then: equal offset and epoch mean equal logs up to there
//! (log matching). At the end the network heals, and all nodes must agree on a longer committed log.

use crate::world::{FaultProfile, World};
use protocol::Rng;

fn run(seeds: std::ops::Range<u64>, voters: i32, observers: i32, faults: FaultProfile) {
    for seed in seeds {
        let mut world = World::new(seed, voters, observers, faults);
        world.run_for_ms(20_000);
        world.heal();
        world.run_for_ms(30_000);
        world.assert_agreement();
    }
}

#[test]
fn a_single_voter_loses_no_committed_record() {
    run(0..30, 1, 0, FaultProfile::ALL);
}

#[test]
fn a_single_voter_replicates_to_observers() {
    run(100..120, 1, 2, FaultProfile::ALL);
}

#[test]
fn three_voters_lose_no_committed_record() {
    run(200..220, 3, 0, FaultProfile::ALL);
}

#[test]
fn three_voters_and_an_observer_lose_no_committed_record() {
    run(300..310, 3, 1, FaultProfile::ALL);
}

#[test]
fn five_voters_lose_no_committed_record() {
    run(400..408, 5, 0, FaultProfile::ALL);
}

/// An admin client keeps adding and removing voters (KIP-853), one at a time.
#[test]
fn voter_changes_preserve_committed_records() {
    let mut changes = 0;
    for seed in 600..612 {
        let mut world = World::new(seed, 3, 2, FaultProfile::RECONFIGURED);
        world.run_for_ms(40_000);
        world.heal();
        world.run_for_ms(30_000);
        world.assert_agreement();
        changes += world.changes;
    }
    assert!(changes > 20, "only {changes} changes were made");
}

#[test]
fn three_voters_without_faults_keep_a_stable_leader() {
    for seed in 500..520 {
        let mut world = World::new(seed, 3, 0, FaultProfile::NONE);
        world.run_for_ms(30_000);
        world.assert_agreement();
        assert!(world.highest_epoch() <= 3, "seed {seed}: epoch {}", world.highest_epoch());
    }
}

/// Failures are reproducible only if the same seed gives the same run.
#[test]
fn the_same_seed_gives_the_same_run() {
    let summary = |seed| {
        let mut world = World::new(seed, 3, 1, FaultProfile::ALL);
        world.run_for_ms(10_000);
        world.summary()
    };
    let seed = Rng::new(9).next_u64();
    assert_eq!(summary(seed), summary(seed));
}
