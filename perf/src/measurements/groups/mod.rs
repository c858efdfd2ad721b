//! Measures consumer groups: the rebalance time of 100 members, offset commits per second, and the
//! coordinator's load time.
//!
//! All groups map to one partition of `__consumer_offsets`, so one shard serves them however many shards
//! there are.

pub mod members;
pub mod offsets;

use std::fs;
use std::io;

use serde_json::json;

use crate::clock::{self, SECOND};
use crate::generator::template::Topic;
use crate::measurements::groups::members::{Members, Protocol};
use crate::rig::baseline::Baseline;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{self, Against, Report};
use crate::rig::results::{Figures, cpu_shares, latencies};
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, with_cpu_time_and_probe};
use crate::sys::Cpus;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub members: usize,
    /// The partition count of the subscribed topic.
    pub partitions: i32,
    /// The measured rounds per group protocol. They follow `warm_rounds` unmeasured rounds.
    pub rounds: usize,
    pub warm_rounds: usize,
    /// How long commits are measured.
    pub seconds: f64,
    /// The number of groups that have offsets for every partition when the coordinator loads.
    pub stored_groups: usize,
    /// The number of restarts in which the coordinator's load is timed.
    pub starts: usize,
}

const PROTOCOLS: [(&str, Protocol); 2] = [("classic", Protocol::Classic), ("consumer", Protocol::Consumer)];

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { setup, members, partitions, rounds, seconds, starts, .. } = run;
    let method = format!(
        "{members} members over {partitions} partitions, each on a connection of its own, send their next request as soon as they \
         have a response; no delay is set before a rebalance or an assignment. A rebalance is over when all are in one generation \
         or epoch and own everything in even shares. {rounds} groups in each protocol. Server on CPU 0, members on CPU 1. Commits \
         have {} offsets each and run for {seconds} s. \
         The load of a coordinator with {} offsets is what its server's log says of it; a start lasts until OffsetFetch returns \
         all offsets of a group.",
        offsets::COMMITTED_COUNT,
        run.stored_groups * *partitions as usize
    );
    let mut report = setup.begin("groups", "Groups", &method)?;
    report.kafka_method = format!("It is warmed for all but the {starts} starts, which a new JVM makes.");
    report.baseline = Some(run.baseline);
    report.fields["seen"] = json!([]);
    for (row, _) in PROTOCOLS {
        report.goal(row, "joins_ms", Against::Kafka, AtMost(1.0 / 3.0));
        report.goal(row, "leaver_ms", Against::Kafka, AtMost(1.0 / 3.0));
    }
    report.goal("coordinator", "load_ms", Against::Kafka, AtMost(0.1));
    report.goal("commits", "offsets_per_s", Against::Nothing, AtLeast(100_000.0));
    Cpus::one(GENERATOR_CPU).enter()?;
    for server in setup.brokers() {
        let mut plan = setup.plan(server.name(), Some(SERVER_CPU))?;
        plan.is_verbose = true;
        let settings = [
            ("offsets.topic.num.partitions", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("group.consumer.assignment.interval.ms", "0"),
        ];
        plan.set(settings);
        run.baseline.tune(&mut plan);
        let result = measure_server(run, server, &plan, &mut report);
        fs::remove_dir_all(&plan.dir)?;
        result?;
    }
    Ok(report)
}

fn measure_server(run: &Run, server: Server, plan: &Plan, report: &mut Report) -> io::Result<()> {
    let mut running = server.start(plan)?;
    let mut connection = connect(running.at)?;
    let topic = create_topic(&mut connection, "groups", run.partitions)?;
    offsets::find_coordinator(&mut connection)?;
    offsets::wait_for_offsets(running.at, "unused", 0)?;
    offsets::commit_all(&mut connection, &topic, run.stored_groups)?;
    drop(connection);
    for _ in 0..run.starts {
        running.stop()?;
        running = server.start_until(plan, |at| {
            offsets::wait_for_offsets(at, &offsets::group_id(0), topic.partitions as usize)
        })?;
        let figures = [("load_ms", logged_load_ms(&running)?), ("start_ms", running.first_use as f64 / 1e6)];
        report.add("coordinator", server, &figures);
    }

    let mut warmed = run.baseline.warm_on(&[&running], || {
        rebalances(run, &running, &topic, Protocol::Classic)?;
        rebalances(run, &running, &topic, Protocol::Consumer)?;
        let counted = (run.baseline.workload_seconds(3) * SECOND as f64) as u64;
        offsets::commit(running.at, &topic, (0, counted), &mut |_| {}).map(drop)
    })?;
    let mut seen = json!({ "server": server.name() });
    for quantity in ["load_ms", "start_ms"] {
        seen[quantity] = json!(report.values("coordinator", server, quantity));
    }
    for (row, protocol) in PROTOCOLS {
        for figures in warmed.during(|| rebalances(run, &running, &topic, protocol))? {
            report.add(row, server, &figures);
        }
        for quantity in ["joins_ms", "leaver_ms"] {
            seen[format!("{row}_{quantity}")] = json!(report.values(row, server, quantity));
        }
    }
    let counted = (run.seconds * SECOND as f64) as u64;
    let (commits, cpu) = with_cpu_time_and_probe(&running, |on_window| {
        offsets::commit(running.at, &topic, (counted / 4, counted), &mut warmed.wrap(on_window))
    })?;
    let rate = vec![("offsets_per_s", commits.per_second(commits.records))];
    report.add("commits", server, &[rate, latencies(&commits), cpu_shares(&commits, &cpu)].concat());
    seen["commits"] = report::sample(&commits, &cpu);
    report.push("seen", seen);
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

/// Returns the rebalance times of each round: when all members join, and when one member leaves.
fn rebalances(
    run: &Run,
    running: &RunningServer,
    topic: &Topic,
    protocol: Protocol,
) -> io::Result<Vec<Figures>> {
    let mut members = Members::connect(running.at, protocol, topic, run.members)?;
    let mut rounds = Vec::new();
    for round in 0..run.warm_rounds + run.rounds {
        let joined = members.join(&format!("{protocol:?}-{}", clock::now()))?;
        let lost = members.lose_one()?;
        members.leave()?;
        if round >= run.warm_rounds {
            rounds.push(vec![("joins_ms", joined as f64 / 1e6), ("leaver_ms", lost as f64 / 1e6)]);
        }
    }
    Ok(rounds)
}

/// Reads the coordinator's load time in milliseconds from the server's log.
fn logged_load_ms(running: &RunningServer) -> io::Result<f64> {
    let (line, before) = match running.server() {
        Server::Kafka => ("Finished loading of metadata from __consumer_offsets-0 ", " in "),
        Server::Bare | Server::Corelog => ("loaded coordinator\" of=groups", " ms="),
    };
    running.number_logged(line, before)
}
