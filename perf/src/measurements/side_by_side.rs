//! Runs every server on the same workloads, and reports medians and ranges against the goals.

use std::io;
use std::time::Duration;

use serde_json::json;

use crate::generator::endpoint::Endpoint;
use crate::rig::baseline::{Baseline, Warmed};
use crate::rig::machine::{self, PageCache};
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{self, Against, Report};
use crate::rig::results::load_figures;
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::workload::{Shape, Workload};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, alternating, with_cpu_time_and_probe};
use crate::sys::Cpus;

#[derive(Clone, Debug)]
pub struct Comparison {
    pub setup: Setup,
    pub workloads: Vec<Workload>,
    pub rounds: usize,
    /// How long each workload is measured.
    pub seconds: f64,
    pub baseline: Baseline,
}

/// How long a server idles before its memory is measured.
const IDLE: Duration = Duration::from_secs(3);
/// The pause before a workload, in which the previous workload's requests in flight complete.
const PAUSE: Duration = Duration::from_millis(300);

/// Runs every workload on every server, in rounds of alternating order.
pub fn compare(run: &Comparison) -> io::Result<Report> {
    let Comparison { setup, rounds, seconds, .. } = run;
    let method = format!(
        "Corelog and Apache Kafka on the same `server.properties`, and the bare server (one thread, no broker) in the same \
         minutes. Server on CPU 0, generator on CPU 1, loopback. {rounds} rounds of {seconds} s in alternating order. Foreign is \
         what neither side used of both CPUs, the kernel's write-back included. A rate says something of the server while the \
         generator is below 67 % busy or the server's CPU is full; latencies of a rate that was not held are void.\n\n{}",
        Workload::legend(&run.workloads)
    );
    let mut report = setup.begin("side-by-side", "Side by side", &method)?;
    report.baseline = Some(run.baseline);
    report.fields["seconds"] = json!(seconds);
    ["starts", "samples", "failures"].into_iter().for_each(|list| report.fields[list] = json!([]));
    for (row, quantity, bound) in [
        ("large", "mb_per_s", AtLeast(2.4)),
        ("small", "requests_per_s", AtLeast(8.0)),
        ("fetch", "mb_per_s", AtLeast(2.6)),
        ("end-to-end", "p999_ms", AtMost(1.0 / 4.0)),
        ("start", "first_response_ms", AtMost(1.0 / 200.0)),
        ("start", "first_metadata_ms", AtMost(1.0 / 200.0)),
        ("start", "resident_mib", AtMost(1.0 / 15.0)),
    ] {
        report.goal(row, quantity, Against::Kafka, bound);
    }
    let mut cache = setup.page_cache()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    for (round, server) in alternating(*rounds, &setup.servers) {
        let mut plan = setup.plan(&format!("{server}-{round}"), Some(SERVER_CPU))?;
        run.baseline.tune(&mut plan);
        if let Err(error) = measure_server(run, server, &plan, round, &mut cache, &mut report) {
            fail(&mut report, &format!("{server}, round {}: {error}", round + 1));
        }
        std::fs::remove_dir_all(&plan.dir)?;
    }
    Ok(report)
}

fn measure_server(
    run: &Comparison,
    server: Server,
    plan: &Plan,
    round: usize,
    cache: &mut Option<PageCache>,
    report: &mut Report,
) -> io::Result<()> {
    cache.as_mut().map_or(Ok(()), PageCache::fill)?;
    let running = server.start(plan)?;
    std::thread::sleep(IDLE);
    let resident_kib = machine::resident_kib(running.pid);
    let figures = [
        ("first_response_ms", running.first_response as f64 / 1e6),
        ("first_metadata_ms", running.first_metadata as f64 / 1e6),
        ("resident_mib", resident_kib as f64 / 1024.0),
    ];
    report.add("start", server, &figures);
    let start = json!({
        "server": server.name(),
        "round": round,
        "first_answer_ns": running.first_response,
        "first_metadata_ns": running.first_metadata,
        "resident_kib": resident_kib,
    });
    report.push("starts", start);
    let at = running.at.into();
    let mut warmed = run.baseline.warm(&running, &at, &run.workloads)?;
    for &workload in &run.workloads {
        cache.as_mut().map_or(Ok(()), PageCache::fill)?;
        std::thread::sleep(PAUSE);
        if let Err(error) = add_workload(report, round, &running, &mut warmed, &at, workload, run.seconds) {
            // Continue, because the other workloads and servers still give results.
            fail(report, &format!("{server}, {}, round {}: {error}", workload.name(), round + 1));
            let log = std::fs::read_to_string(&running.log).unwrap_or_default();
            log.lines().skip(log.lines().count().saturating_sub(10)).for_each(|line| println!("    {line}"));
        }
    }
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

/// Measures one round of a workload, and adds it to the report and to its JSON's `samples`.
pub(super) fn add_workload(
    report: &mut Report,
    round: usize,
    running: &RunningServer,
    warmed: &mut Warmed,
    at: &Endpoint,
    workload: Workload,
    seconds: f64,
) -> io::Result<()> {
    let (outcome, cpu) = with_cpu_time_and_probe(running, |on_window| {
        workload.run(at, seconds, &Shape::default(), &mut warmed.wrap(on_window))
    })?;
    report.add(workload.name(), running.server(), &load_figures(&outcome, &cpu));
    let mut sample = report::sample(&outcome, &cpu);
    sample["server"] = json!(running.server().name());
    sample["work"] = json!(workload.name());
    sample["round"] = json!(round);
    report.push("samples", sample);
    Ok(())
}

fn fail(report: &mut Report, failure: &str) {
    println!("FAILED: {failure}");
    report.note(format!("Not measured: {}", failure.lines().next().unwrap_or_default()));
    report.push("failures", json!(failure));
}
