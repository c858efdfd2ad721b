//! Cluster simulation: the real state machines of several nodes, with a seeded network, disks and clocks.
//!
//! `plan` expands a seed; `cluster`, `wires` and `faults` execute it; `clients` are the workload; and `audit`
//! checks every turn. docs/internals/testing.md describes how to run seeds.

mod addresses;
mod audit;
mod balancing;
mod bit_rot;
#[cfg(feature = "bugs")]
mod bugs;
mod clients;
mod cluster;
mod damage;
mod duplicate;
mod failover;
mod faults;
mod full_days;
mod full_disks;
mod hung_disks;
mod on_off;
mod openings;
mod outages;
mod own_changes;
mod plan;
mod removed;
mod replaced;
mod share;
mod shrink;
mod simulation;
mod sites;
mod slices;
mod stops;
mod tiered;
mod wires;

use sim::seeds::{self, Outcome};

use cluster::Marks;
use plan::{FaultProfile, Plan};
use simulation::Report;

/// The default number of rough seeds, for an unoptimised build.
const COUNT: usize = 6;

/// Coverage events, each with the number of seeds within which it must occur.
const MARKS: [(usize, &str); 32] = [
    (COUNT, "a connection moves"),
    (COUNT, "a fetch is served from the tail"),
    (COUNT, "a batch is acknowledged"),
    (COUNT, "an election from the ISR"),
    (COUNT, "a pipelined fetch returns records"),
    (COUNT, "a window closes"),
    (100, "a window is full of bytes"),
    (100, "all fetches of a window are used"),
    (100, "a fetch acknowledges records while later ones are being written"),
    (100, "a connection with an open window is lost"),
    (100, "pipelined records arrive after an election"),
    (500, "pipelined records arrive after a disk fault"),
    (100, "an election from the ELR"),
    (100, "a batch is sent again and known"),
    (100, "a batch is read from a follower"),
    (100, "a heavy partition is fetched separately"),
    (100, "an AlterPartition response is applied in steps"),
    (100, "a follower truncates"),
    (100, "a follower begins at the leader's log start"),
    (100, "a reassignment ends"),
    (100, "a transaction ends"),
    (100, "a member commits"),
    (100, "a stale generation is refused"),
    (100, "a fenced instance is refused"),
    (100, "an offset outlives its retention"),
    (100, "the metadata log is truncated"),
    (100, "the voters change"),
    (100, "disks stay full"),
    (100, "a node changes its address"),
    (500, "a duplicate broker exits"),
    (500, "a snapshot is fetched"),
    (500, "a broker with empty disks"),
];

/// Runs a seed without the clients and faults in `SIM_WITHOUT`. `SIM_SHRINK` minimizes a failure.
fn run_seed(seed: u64, profile: FaultProfile) -> Report {
    let mut plan = Plan::new(seed, profile);
    let has_small_slices = matches!(profile, FaultProfile::Rough) && seed % 3 == 2;
    plan.nodes.iter_mut().for_each(|node| node.has_small_slices = has_small_slices);
    run_plan(plan)
}

fn run_plan(plan: Plan) -> Report {
    let seed = plan.seed;
    let plan = if seed % 2 == 1 { plan.with_scrubbing() } else { plan };
    let without = std::env::var("SIM_WITHOUT").unwrap_or_default();
    let mut without: Vec<usize> = without.split(',').filter_map(|part| part.parse().ok()).collect();
    let mut timing = std::env::var("SIM_TIMING").map_or(0, |timing| timing.parse().expect("a number"));
    if let Some(shrunk) = std::env::var_os("SIM_SHRINK").and_then(|_| shrink::shrink(&plan)) {
        (without, timing) = shrunk;
        let Plan { clients, faults, .. } = plan.without(&without, timing);
        let numbers: Vec<_> = without.iter().map(usize::to_string).collect();
        eprintln!(
            "seed {seed} fails with SIM_WITHOUT={} SIM_TIMING={timing} too, which leaves {clients:?} and {faults:?}",
            numbers.join(",")
        );
    }
    simulation::run(&plan.without(&without, timing))
}

/// Prints the totals of all seeds, and asserts that none failed.
fn sum_up(Outcome { reports, failed }: Outcome<Report>) -> Marks {
    let sum = |count: fn(&Report) -> u64| reports.iter().map(count).sum::<u64>();
    let hours = sum(|it| it.length_ms) as f64 / 3.6e6;
    let faults = sum(|it| it.faults);
    let turns = sum(|it| it.turns);
    let mut marks = Marks::new();
    for (what, count) in reports.iter().flat_map(|report| &report.marks) {
        *marks.entry(what).or_default() += count;
    }
    println!("{} lives, {hours:.2} hours, {faults} faults, {turns} turns: {marks:?}", reports.len());
    assert!(failed.is_empty(), "lives that fail: {failed:?}");
    marks
}

#[test]
fn seeded_clusters_under_faults_keep_their_invariants() {
    let outcome = seeds::run("ROUGH", COUNT as u64, |seed| run_seed(seed, FaultProfile::Rough));
    let count = outcome.reports.len();
    let marks = sum_up(outcome);
    for (_, what) in MARKS.iter().filter(|(within, _)| *within <= count) {
        assert!(marks.get(what).is_some_and(|times| *times > 0), "in {count} lives not once: {what}");
    }
}

#[test]
fn seeded_clusters_stay_writable_despite_full_disks() {
    let marks = sum_up(seeds::run("FULL", 4, |seed| {
        let mut plan = Plan::new(seed, FaultProfile::Rough);
        plan.faults = Vec::new();
        plan.length_ms = 1_000;
        plan.has_lasting_full_disks = true;
        plan.nodes.iter_mut().for_each(|node| node.own_metadata_dir = true);
        simulation::run(&plan)
    }));
    assert!(marks.contains_key("disks stay full"));
}

#[test]
fn seeded_calm_clusters_keep_their_invariants() {
    sum_up(seeds::run("CALM", 1, |seed| run_seed(seed, FaultProfile::Calm)));
}

#[test]
fn a_seed_run_twice_leaves_the_same_trace() {
    sum_up(seeds::run("TWICE", 1, |seed| {
        let report = run_seed(seed, FaultProfile::Rough);
        assert_eq!(report, run_seed(seed, FaultProfile::Rough));
        report
    }));
}
