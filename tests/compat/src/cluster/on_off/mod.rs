//! Runs three clusters side by side through the same seeded faults: with the mechanisms that Kafka lacks off,
//! on, and in fast mode. `history::on_off` has the rule by which they are judged. Needs root, to mount disks.
//!
//! The faults are stalls, full disks and frozen nodes, under librdkafka without idempotence, Java's
//! transactions of both versions and rack-aware consumers. Nothing may be lost, and only a change of leader
//! may duplicate or reorder. No client may wait over 3 s longer than with the watchdog off, or than the
//! failover time.
//!
//! `ON_OFF_SEED` is the first seed and `ON_OFF_SEEDS` their number. `ON_OFF_FAULTS=stall-all,full-node` keeps
//! only these faults of each schedule.

mod disks;
mod schedule;
mod side;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use history::on_off::{Mode, Waiter, longest_waits_ms};

use crate::report::Report;
use disks::{Disks, SINGLE_DEVICE_NODE};
use schedule::{Fault, Kind};
use side::{CLIENTS, Outcome, Side};

/// A fault of this length must have had an effect, or it has missed the nodes.
const NOTICED_MS: u64 = 5_000;

/// Returns how many seeds failed.
pub fn run() -> u32 {
    let number = |name| std::env::var(name).map_or(1, |text| text.parse::<u64>().expect("a number"));
    let first = number("ON_OFF_SEED");
    let only = std::env::var("ON_OFF_FAULTS").ok();
    let mut report = Report::new("cluster");
    for seed in first..first + number("ON_OFF_SEEDS") {
        let title = format!("the watchdog and fast failover do no harm, ON_OFF_SEED={seed}");
        let mut faults = schedule::faults(seed);
        faults
            .retain(|fault| only.as_ref().is_none_or(|only| only.split(',').any(|name| name == fault.name)));
        report.check(&title, || {
            if faults.is_empty() {
                return Err("ON_OFF_FAULTS names no fault".into());
            }
            let disks = Disks::mount().ok_or("cannot mount ext4 on a loop device")?;
            catch_unwind(AssertUnwindSafe(|| compare(&faults, &disks))).unwrap_or(Err("see above".into()))
        });
    }
    report.close()
}

fn compare(faults: &[Fault], disks: &Disks) -> Result<String, String> {
    let began = Instant::now();
    let now_ms = || began.elapsed().as_millis() as u64;
    let mut sides = in_parallel(&Mode::ALL, |mode| Side::up(*mode, disks))?;
    in_parallel(&sides, Side::recover)?;
    let mut periods = Vec::new();
    let mut problems = Vec::new();
    for fault in faults {
        let start_ms = now_ms();
        println!("at {start_ms} ms: {fault}");
        sides.iter_mut().for_each(|side| side.evidence.note(&fault.to_string()));
        problems.extend(inflict(fault, &sides, disks).err());
        let recovery = in_parallel(&sides, Side::recover);
        periods.push(start_ms..now_ms());
        if let Err(problem) = recovery {
            problems.push(format!("after {}, {problem}", fault.name));
            break;
        }
    }

    if faults.iter().any(|fault| fault.name == "stall-shards") {
        problems
            .extend(Mode::ALL.into_iter().zip(&sides).filter_map(|(mode, side)| check_watchdog(mode, side)));
    }
    let outcomes: Vec<Vec<Outcome>> = sides.iter_mut().map(|side| side.finish(began)).collect();
    println!("the longest waits in ms, as {:?}:", Mode::ALL);
    for (fault, period_ms) in faults.iter().zip(&periods) {
        problems.extend(compare_waits(fault, period_ms, &outcomes));
    }
    for (mode, outcomes) in Mode::ALL.into_iter().zip(outcomes) {
        for (Outcome { remark, problem, .. }, (name, ..)) in outcomes.into_iter().zip(CLIENTS) {
            println!("{mode:?}, {name}: {remark}");
            problems.extend(problem.map(|problem| format!("{mode:?}, {name}: {problem}")));
        }
    }
    if !problems.is_empty() {
        return Err(format!("\n  {}", problems.join("\n  ")));
    }
    sides.iter_mut().for_each(|side| side.evidence.discard());
    Ok(format!("{} faults", faults.len()))
}

/// A watchdog that never acts would pass every other check.
fn check_watchdog(mode: Mode, side: &Side) -> Option<String> {
    let node = &side.cluster[SINGLE_DEVICE_NODE];
    let has_acted = node.times_logged(" is stuck") > 0 && node.times_logged("giving up leaderships") > 0;
    let what = if has_acted { "has acted" } else { "has not acted" };
    (has_acted == (mode == Mode::Off)).then(|| format!("{mode:?}: the watchdog {what}"))
}

/// Returns when the fault is over.
fn inflict(fault: &Fault, sides: &[Side], disks: &Disks) -> Result<(), String> {
    match fault.kind {
        Kind::Stall => disks.stall(fault),
        Kind::Full => {
            let is_noticed =
                disks.fill(fault, || sides.iter().all(|it| it.is_under_replicated() == Some(true)));
            if !is_noticed && fault.length_ms >= NOTICED_MS {
                return Err(format!("{} leaves all ISRs of a cluster whole", fault.name));
            }
        }
        Kind::Freeze => {
            let signal = |name| {
                scope(|scope| {
                    for node in sides.iter().flat_map(|side| fault.nodes.clone().map(|id| &side.cluster[id]))
                    {
                        scope.spawn(move || node.signal(name));
                    }
                });
            };
            signal("STOP");
            sleep(Duration::from_millis(fault.length_ms));
            signal("CONT");
        }
    }
    Ok(())
}

/// Runs `work` on one item for each mode. Returns the first error, with its mode.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R, String> + Sync,
) -> Result<Vec<R>, String> {
    scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|item| scope.spawn(|| work(item))));
        let results = threads.into_iter().map(|thread| thread.join().unwrap_or(Err("see above".into())));
        let results = Vec::from_iter(results).into_iter().zip(Mode::ALL);
        results.map(|(result, mode)| result.map_err(|problem| format!("{mode:?}: {problem}"))).collect()
    })
}

/// Prints each client's longest waits during a fault and the recovery from it. Returns those that are too
/// long.
fn compare_waits(fault: &Fault, period_ms: &Range<u64>, outcomes: &[Vec<Outcome>]) -> Vec<String> {
    let mut line = format!("  {:<23} {:>5}", fault.name, fault.length_ms);
    let mut problems = Vec::new();
    let off_waits_ms = outcomes[0].iter().flat_map(|it| longest_waits_ms(&it.waits, period_ms).into_values());
    let slowest_off_ms = off_waits_ms.max().unwrap_or(0);
    for (index, (name, ..)) in CLIENTS.into_iter().enumerate() {
        let longest = Vec::from_iter(outcomes.iter().map(|it| longest_waits_ms(&it[index].waits, period_ms)));
        for (waiter, &off_ms) in &longest[0] {
            let name =
                if *waiter == Waiter::Consumer { format!("{name} consumers") } else { name.to_owned() };
            // A program without a history has a problem of its own.
            let waits_ms = Vec::from_iter(longest.iter().map(|it| it.get(waiter).copied().unwrap_or(0)));
            line += &format!("  {name} {waits_ms:>5?}");
            let baseline_ms = match fault.kind {
                // A consumer seems not to wait if the transaction that a stall holds up then aborts.
                Kind::Stall => longest[0].values().max().copied(),
                // A frozen node closes no connection, so chance decides which clients wait for it.
                Kind::Freeze => Some(slowest_off_ms),
                // No setting turns off the handling of a full disk.
                Kind::Full => None,
            };
            for (mode, wait_ms) in Mode::ALL.into_iter().zip(waits_ms) {
                let limit_ms = mode.wait_ms_max(baseline_ms);
                if wait_ms > limit_ms {
                    problems
                        .push(format!("{mode:?}, {name}: {wait_ms} ms in {}, limit {limit_ms}", fault.name));
                }
            }
            let is_missed =
                fault.kind != Kind::Full && fault.length_ms >= NOTICED_MS && off_ms < NOTICED_MS / 2;
            if is_missed && *waiter == Waiter::Producer {
                problems.push(format!("{} delays no write with the mechanisms off", fault.name));
            }
        }
    }
    println!("{line}");
    problems
}
