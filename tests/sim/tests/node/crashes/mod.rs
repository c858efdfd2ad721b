//! Crashes a node at any file operation of appends, rolls, compaction, deletion, checkpoints and recovery, or
//! corrupts one file at rest. The data served afterwards is checked against the acknowledgements.
//!
//! Every disk operation of a run is a crash point (`SimDisk::keep_moments`), so one run yields any number of
//! crashes. `CRASHES_SEEDS=50` and `DAMAGES_SEEDS=50` run a thousand of each, as `tests/run --full` does.

mod corruption;
mod expected;
mod promises;
mod reader;
mod sidecars;
mod simulation;

use std::collections::BTreeMap;
use std::path::Path;

use protocol::Rng;
use sim::disk::{Crash, Moment};
use sim::rig::Rig;
use sim::seeds;
use simulation::{Scale, Simulation};

/// The default number of seeds.
const COUNT: u64 = 2;
/// The crashes or corruptions per seed.
const EACH: usize = 20;

/// Classifies a disk operation by its path.
fn step_of(path: &Path) -> &'static str {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    match () {
        () if has(&[".cleaned", ".swap"]) => "clean",
        () if has(&[".deleted", "-delete"]) => "delete",
        () if has(&["checkpoint", "cleanshutdown", "quorum-state"]) => "checkpoint",
        () if has(&["index", ".snapshot"]) => "roll",
        () if name.ends_with(".log") => "append",
        () => "directory",
    }
}

type Counts = BTreeMap<&'static str, usize>;

/// Runs the crashes of one seed, and counts them by kind of operation.
fn crash_often(seed: u64) -> Counts {
    let simulation = simulation::run(seed, Scale { segment_bytes: 900, value_bytes: 120 });
    let mut rng = Rng::new(seed);
    let mut steps: BTreeMap<&'static str, Vec<&Moment>> = BTreeMap::new();
    simulation.moments.iter().for_each(|moment| steps.entry(step_of(&moment.path)).or_default().push(moment));
    let mut counts = Counts::new();
    for (&step, moments) in steps.iter().cycle().take(EACH) {
        let moment = moments[rng.below(moments.len() as u64) as usize];
        crash(&simulation, moment, &mut rng);
        *counts.entry(step).or_default() += 1;
    }
    counts
}

fn any(rng: &mut Rng) -> Crash {
    if rng.one_in(2) { Crash::Process } else { Crash::Machine }
}

/// Crashes at `moment` and recovers, and also crashes during that recovery.
fn crash(simulation: &Simulation, moment: &Moment, rng: &mut Rng) {
    let first = any(rng);
    let second = any(rng);
    if std::env::var_os("SIM_LOG").is_some() {
        eprintln!("{first:?} at {} within {}", moment.operation, moment.path.display());
    }
    let disk = moment.disk.fork(rng.next_u64());
    disk.crash(first);
    disk.keep_moments();
    let system_run = 1 + u32::from(first == Crash::Machine);
    let start = |disk, runs| {
        Rig::try_on(disk, simulation.shape.clone(), moment.wall, runs).expect("it starts after a crash")
    };
    let mut rig = start(disk.clone(), (1, system_run));
    let recovery = disk.take_moments();
    let mut all = promises::check(simulation, moment, first, &mut rig);

    let within = &recovery[rng.below(recovery.len() as u64) as usize];
    let disk = within.disk.fork(rng.next_u64());
    disk.crash(second);
    let worst = if first == Crash::Machine { first } else { second };
    let mut again = start(disk, (2, system_run + u32::from(second == Crash::Machine)));
    let others = promises::check(simulation, moment, worst, &mut again);
    if first == worst {
        // Both recoveries must give the same data: either the first found only durable data, or the second
        // crash was a process kill, which loses nothing.
        promises::compare(simulation, &all, &others);
    }

    promises::go_on(simulation, &mut rig, &mut all);
    let before = promises::read(simulation, &mut rig);
    rig.stop();
    let has_hidden_hole = sidecars::check(rig.disk());
    assert!(first == Crash::Machine || !has_hidden_hole, "a kill has left a hole");
    rig.restart();
    rig.until("loaded logs", |rig| rig.running().logs_open);
    let repaired = &rig.running().repaired;
    assert!(repaired.is_empty() || has_hidden_hole, "after a clean stop: {repaired:?}");
    promises::compare(simulation, &before, &promises::read(simulation, &mut rig));
}

#[test]
fn seeded_crashes_at_any_step_lose_nothing_durable() {
    let outcome = seeds::run("CRASHES", COUNT, crash_often);
    let mut counts = Counts::new();
    for (&step, count) in outcome.reports.iter().flatten() {
        *counts.entry(step).or_default() += count;
    }
    println!("{counts:?}, and as many within the start that follows");
    assert!(outcome.failed.is_empty(), "lives that fail: {:?}", outcome.failed);
    let steps = ["append", "roll", "clean", "delete", "checkpoint"];
    assert!(steps.iter().all(|step| counts.contains_key(step)), "{counts:?}");
}

#[test]
fn seeded_corruption_loses_only_the_corrupt_data() {
    let outcome = seeds::run("DAMAGES", COUNT, corruption::damage_often);
    let mut counts = Counts::new();
    for (&what, count) in outcome.reports.iter().flatten() {
        *counts.entry(what).or_default() += count;
    }
    println!("{counts:?}");
    assert!(outcome.failed.is_empty(), "lives that fail: {:?}", outcome.failed);
}
