//! Runs many seeds in parallel. A failing seed prints how to rerun it.
//!
//! For the prefix `SIM`: `SIM_SEED=7` selects one seed, `SIM_SEEDS=5000` sets the count, and `SIM_FROM=300`
//! the first seed. Tests that run seeds are named `seeded_*`: `tests/run --quick` runs one seed of each.

use std::any::Any;
use std::fmt::Debug;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// The most seeds that run in parallel. They share no state.
const THREADS_MAX: usize = 4;

pub struct Outcome<R> {
    /// The reports of passing seeds, unordered.
    pub reports: Vec<R>,
    /// The failing seeds.
    pub failed: Vec<u64>,
}

fn number(name: &str, what: &str) -> Option<u64> {
    std::env::var(format!("{name}_{what}")).ok()?.parse().ok()
}

/// The message of a panic.
#[must_use]
pub fn message_of(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    text.unwrap_or_default().trim_start_matches("assertion `left == right` failed: ")
}

/// Runs the seeds that the environment selects, or else the first `count`.
pub fn run<R: Send + Debug>(name: &str, count: u64, simulate: impl Fn(u64) -> R + Sync) -> Outcome<R> {
    if let Some(seed) = number(name, "SEED") {
        let outcome = run_range(name, seed..seed + 1, simulate);
        eprintln!("{:?}", outcome.reports);
        return outcome;
    }
    let from = number(name, "FROM").unwrap_or(0);
    run_range(name, from..from + number(name, "SEEDS").unwrap_or(count), simulate)
}

/// Runs the given seeds.
pub fn run_range<R: Send>(name: &str, seeds: Range<u64>, simulate: impl Fn(u64) -> R + Sync) -> Outcome<R> {
    let next = AtomicU64::new(seeds.start);
    let outcome = Mutex::new(Outcome { reports: Vec::new(), failed: Vec::new() });
    let threads = std::thread::available_parallelism().map_or(1, |count| count.get().min(THREADS_MAX));
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let report = catch_unwind(AssertUnwindSafe(|| simulate(seed)));
                    let mut outcome = outcome.lock().expect("the lock is not poisoned");
                    match report {
                        Ok(report) => outcome.reports.push(report),
                        Err(panic) => {
                            let message = format!("seed {seed} fails: {}", message_of(&*panic));
                            eprintln!(
                                "{message}\nrun it again: {name}_SEED={seed} SIM_LOG=1 cargo test -p sim"
                            );
                            outcome.failed.push(seed);
                        }
                    }
                }
            });
        }
    });
    outcome.into_inner().expect("the lock is not poisoned")
}
