//! Runs the single-node simulation over many seeds.

use broker::metrics::DeferredCounts;
use sim::{seeds, world};

/// Seeds of the default run, in which each takes about a second of CPU. `sim:node` runs many more, optimised.
const COUNT: u64 = 8;
/// Further seeds that once found bugs: a gap after a failed deletion, metadata and partition data lost by a
/// failed sync, a timestamp lookup that stopped at a hole, a move during shutdown, errors in the model, a
/// rollback beside retention, a power loss that a start on a full disk forgot, a future replica that outlived
/// its topic, and a gap among deleted segments that a power loss brought back. Their meaning changes with the
/// simulator, but they are cheap to keep.
const FOUND: [u64; 15] = [
    232,
    360,
    729,
    1295,
    1324,
    1670,
    1704,
    4761,
    222_443_936_007_740,
    241_318_778_181_713,
    88_001_269,
    280_302_082_670_427,
    171_099_375_225_632,
    171_099_375_225_929,
    50_999_917_832_318,
];

#[test]
fn seeded_nodes_keep_their_invariants() {
    let seeds::Outcome { reports, failed } = seeds::run("SIM", COUNT, world::run);
    assert!(failed.is_empty(), "seeds that fail: {failed:?}");
    let mut deferred = DeferredCounts::default();
    reports.iter().for_each(|report| deferred += report.deferred);
    let DeferredCounts { wakeup_steps, wide_request_steps, wide_fetch_steps, stale_replica_steps, .. } =
        deferred;
    let counts = [wakeup_steps, wide_request_steps, wide_fetch_steps, stale_replica_steps];
    println!("steps: {counts:?}");
    assert!(reports.len() < 100 || !counts.contains(&0), "a deferred path is not reached: {counts:?}");
}

#[test]
fn regression_seeds_keep_their_invariants() {
    let fails = |seed: &u64| !seeds::run_range("SIM", *seed..seed + 1, world::run).failed.is_empty();
    let failed: Vec<u64> = FOUND.into_iter().filter(fails).collect();
    assert!(failed.is_empty(), "seeds that fail: {failed:?}");
}

#[test]
fn equal_seeds_give_equal_traces() {
    for seed in [3, 11, 27] {
        assert_eq!(world::run(seed), world::run(seed));
    }
}
