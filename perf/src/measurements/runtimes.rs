//! Compares the `ring`, `epoll` and `glommio` runtimes of one binary on the same workloads.

use std::io;

use crate::measurements::side_by_side::Comparison;
use crate::rig::machine::PageCache;
use crate::rig::report::Report;
use crate::rig::results::load_figures;
use crate::rig::servers::Server;
use crate::rig::workload::{Shape, Workload};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, with_cpu_time_and_probe};
use crate::sys::Cpus;

/// The values of `corelog.runtime`.
const RUNTIMES: [&str; 3] = ["ring", "epoll", "glommio"];

/// Runs every workload on every runtime. The order of the runtimes rotates with each round.
pub fn compare(run: &Comparison) -> io::Result<Report> {
    let setup = &run.setup;
    let method = format!(
        "One binary with each value of `corelog.runtime`. Server on CPU 0, generator on CPU 1. {} rounds of {} s.\n\n{}",
        run.rounds,
        run.seconds,
        Workload::legend(&run.workloads)
    );
    let mut report = setup.begin("runtimes", "The three backends", &method)?;
    let mut cache = setup.page_cache()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    for round in 0..run.rounds {
        for runtime in RUNTIMES.into_iter().cycle().skip(round).take(RUNTIMES.len()) {
            let mut plan = setup.plan(runtime, Some(SERVER_CPU))?;
            plan.settings.push(("corelog.runtime", runtime.to_owned()));
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            let running = Server::Corelog.start(&plan)?;
            for &workload in &run.workloads {
                let (outcome, cpu) = with_cpu_time_and_probe(&running, |on_window| {
                    workload.run(running.at, run.seconds, &Shape::default(), on_window)
                })?;
                report.add(workload.name(), runtime, &load_figures(&outcome, &cpu));
            }
            running.discard()?;
        }
    }
    Ok(report)
}
