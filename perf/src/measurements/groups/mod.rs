//! Measures consumer groups: the rebalance time of 100 members, offset commits per second, and the
//! coordinator's load time.
//!
//! All groups map to one partition of `__consumer_offsets`, so one shard serves them however many shards
//! there are.

pub mod members;
pub mod offsets;

use std::fmt::Write;
use std::fs;
use std::io;

use serde_json::{Value, json};

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::template::Topic;
use crate::measurements::groups::members::{Members, Protocol};
use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::machine::CpuTime;
use crate::rig::report::{self, RunInfo, median, range, sorted};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_OPTIONS, KAFKA_VERSION, Plan, RunningServer, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, with_cpu_time};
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

/// The results of one server. Times are in milliseconds.
#[derive(Clone, Debug)]
pub struct Measurement {
    pub server: Server,
    /// The coordinator's load time, from the server's log.
    pub load: Vec<f64>,
    /// The time from process start until OffsetFetch returns all offsets of a group.
    pub start: Vec<f64>,
    /// The rebalance times when all members join, and when one member leaves.
    pub classic: (Vec<f64>, Vec<f64>),
    pub consumer: (Vec<f64>, Vec<f64>),
    pub commits: Outcome,
    pub cpu: CpuTime,
    pub warm_up: Option<WarmUp>,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    results: Vec<Measurement>,
}

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let info = setup.begin()?;
    let mut report = Report { info, run: run.clone(), results: Vec::new() };
    Cpus::one(GENERATOR_CPU).enter()?;
    for server in setup.brokers() {
        let mut plan = setup.plan(server.name(), Some(SERVER_CPU))?;
        plan.is_verbose = true;
        let settings = [
            ("offsets.topic.num.partitions", "1"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("group.consumer.assignment.interval.ms", "0"),
        ];
        plan.settings = settings.map(|(key, value)| (key, value.to_owned())).to_vec();
        run.baseline.tune(&mut plan);
        let result = measure_server(run, server, &plan);
        fs::remove_dir_all(&plan.dir)?;
        let result = result?;
        println!("{}", result.line());
        report.results.push(result);
    }
    Ok(report)
}

fn measure_server(run: &Run, server: Server, plan: &Plan) -> io::Result<Measurement> {
    let mut running = server.start(plan)?;
    let mut connection = connect(running.at)?;
    let topic = create_topic(&mut connection, "groups", run.partitions)?;
    offsets::find_coordinator(&mut connection)?;
    offsets::wait_for_offsets(running.at, "unused", 0)?;
    offsets::commit_all(&mut connection, &topic, run.stored_groups)?;
    drop(connection);
    let (mut load, mut start) = (Vec::new(), Vec::new());
    for _ in 0..run.starts {
        running.stop()?;
        running = server.start_until(plan, |at| {
            offsets::wait_for_offsets(at, &offsets::group_id(0), topic.partitions as usize)
        })?;
        start.push(running.first_use as f64 / 1e6);
        load.push(logged_load_ms(&running)?);
    }

    let mut warmed = run.baseline.warm_on(&[&running], || {
        rebalances(run, &running, &topic, Protocol::Classic)?;
        rebalances(run, &running, &topic, Protocol::Consumer)?;
        let counted = (run.baseline.workload_seconds(3) * SECOND as f64) as u64;
        offsets::commit(running.at, &topic, (0, counted), &mut |_| {}).map(drop)
    })?;
    let classic = warmed.during(|| rebalances(run, &running, &topic, Protocol::Classic))?;
    let consumer = warmed.during(|| rebalances(run, &running, &topic, Protocol::Consumer))?;
    let counted = (run.seconds * SECOND as f64) as u64;
    let (commits, cpu) = with_cpu_time(&running, |on_window| {
        offsets::commit(running.at, &topic, (counted / 4, counted), &mut warmed.wrap(on_window))
    })?;
    Ok(Measurement {
        server,
        load: sorted(load),
        start: sorted(start),
        classic,
        consumer,
        commits,
        cpu,
        warm_up: warmed.warm_up(),
    })
}

/// Returns the rebalance times in milliseconds: when all members join, and when one member leaves.
fn rebalances(
    run: &Run,
    running: &RunningServer,
    topic: &Topic,
    protocol: Protocol,
) -> io::Result<(Vec<f64>, Vec<f64>)> {
    let mut members = Members::connect(running.at, protocol, topic, run.members)?;
    let (mut joins, mut losses) = (Vec::new(), Vec::new());
    for round in 0..run.warm_rounds + run.rounds {
        let joined = members.join(&format!("{protocol:?}-{}", clock::now()))?;
        let lost = members.lose_one()?;
        members.leave()?;
        if round >= run.warm_rounds {
            joins.push(joined as f64 / 1e6);
            losses.push(lost as f64 / 1e6);
        }
    }
    Ok((sorted(joins), sorted(losses)))
}

/// Reads the coordinator's load time in milliseconds from the server's log.
fn logged_load_ms(running: &RunningServer) -> io::Result<f64> {
    let (line, before) = match running.server() {
        Server::Kafka => ("Finished loading of metadata from __consumer_offsets-0 ", " in "),
        Server::Bare | Server::Corelog => ("loaded coordinator\" of=groups", " ms="),
    };
    running.number_logged(line, before)
}

/// The goals for Corelog's time divided by Kafka's.
const REBALANCE_RATIO_MAX: f64 = 1.0 / 3.0;
const LOAD_RATIO_MAX: f64 = 0.1;
/// Offsets a second on one core.
const COMMITS_MIN: f64 = 100_000.0;

impl Measurement {
    fn offsets_per_second(&self) -> f64 {
        self.commits.per_second(self.commits.records)
    }

    #[must_use]
    pub fn line(&self) -> String {
        let times = [
            ("load", &self.load),
            ("start", &self.start),
            ("classic joins", &self.classic.0),
            ("leaver", &self.classic.1),
            ("KIP-848 joins", &self.consumer.0),
            ("leaver", &self.consumer.1),
        ];
        let times: Vec<String> =
            times.iter().map(|(name, times)| format!("{name} {} ms", range(times))).collect();
        format!(
            "{:<8} {}, {:.0} offsets/s at {:.0} % of a CPU",
            self.server.name(),
            times.join(", "),
            self.offsets_per_second(),
            100.0 * self.cpu.server * 1e9 / self.commits.elapsed.max(1) as f64,
        )
    }
}

impl Report {
    fn warm_up(&self) -> Option<WarmUp> {
        self.find(Server::Kafka)?.warm_up
    }

    fn find(&self, server: Server) -> Option<&Measurement> {
        self.results.iter().find(|result| result.server == server)
    }

    /// Adds a row with a time of both servers, their ratio, and whether it meets the goal.
    fn put_time(
        &self,
        table: &mut Table<'_>,
        title: &str,
        ratio_max: Option<f64>,
        time: fn(&Measurement) -> &Vec<f64>,
    ) {
        let [corelog, kafka] = [Server::Corelog, Server::Kafka].map(|server| self.find(server).map(time));
        let ratio = corelog.zip(kafka).and_then(|(of, to)| Some(median(of)? / median(to)?));
        let show = |times: Option<&Vec<f64>>| times.map_or(String::new(), |times| range(times));
        let met = match ratio.zip(ratio_max) {
            Some((ratio, max)) if ratio <= max => "yes",
            Some(_) => "no",
            None => "",
        };
        table.push(cells![
            format!("{title}, ms"),
            show(corelog),
            show(kafka),
            ratio.map_or(String::new(), |ratio| format!("{ratio:.3}")),
            ratio_max.map_or(String::new(), |max| format!("at most {max:.2}")),
            met
        ]);
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Groups";
    const FILE_STEM: &'static str = "groups";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { members, partitions, rounds, seconds, stored_groups, starts, .. } = &self.run;
        writeln!(
            out,
            "{members} members over {partitions} partitions, each on a connection of its own, who say the next thing as soon as \
             they are answered; no delay is set before a rebalance or an assignment. A storm is over when all are in one \
             generation or epoch and own everything in even shares. {rounds} groups in each protocol, median and range. Server \
             on CPU 0, members on CPU 1. Kafka {KAFKA_VERSION} (heap {KAFKA_HEAP}, `{KAFKA_OPTIONS}`) is warmed for \
             all but the {starts} starts, which a new JVM makes. A coordinator's load is what its server's log says of it.\n",
        )?;
        let mut table = Table::begin(out, cells!["", "Corelog", "Kafka", "of Kafka's", "wanted", "met?"]);
        self.put_time(&mut table, "classic: all join", Some(REBALANCE_RATIO_MAX), |result| &result.classic.0);
        self.put_time(&mut table, "classic: one leaves", Some(REBALANCE_RATIO_MAX), |result| {
            &result.classic.1
        });
        self.put_time(&mut table, "KIP-848: all join", Some(REBALANCE_RATIO_MAX), |result| {
            &result.consumer.0
        });
        self.put_time(&mut table, "KIP-848: one leaves", Some(REBALANCE_RATIO_MAX), |result| {
            &result.consumer.1
        });
        let held = stored_groups * *partitions as usize;
        self.put_time(
            &mut table,
            &format!("a coordinator of {held} offsets is read"),
            Some(LOAD_RATIO_MAX),
            |result| &result.load,
        );
        self.put_time(&mut table, "from the start of the process until they are answered", None, |result| {
            &result.start
        });
        let [corelog, kafka] = [Server::Corelog, Server::Kafka]
            .map(|server| self.find(server).map(Measurement::offsets_per_second));
        let show = |rate: Option<f64>| rate.map_or(String::new(), |rate| format!("{rate:.0}"));
        table.push(cells![
            format!("offsets committed a second, {} a request, {seconds} s", offsets::COMMITTED_COUNT),
            show(corelog),
            show(kafka),
            corelog.zip(kafka).map_or(String::new(), |(of, to)| format!("{:.1}", of / to)),
            format!("at least {COMMITS_MIN}"),
            corelog.map_or("", |rate| if rate >= COMMITS_MIN { "yes" } else { "no" })
        ]);
        writeln!(out)?;
        let mut table = Table::begin(
            out,
            cells!["commits", "p50, us", "p99, us", "server, of a CPU", "generator", "steal"],
        );
        for result in &self.results {
            let share = |seconds: f64| 100.0 * seconds * 1e9 / result.commits.elapsed.max(1) as f64;
            table.push(cells![
                result.server.name(),
                result.commits.quantile(0.5),
                result.commits.quantile(0.99),
                format!("{:.0} %", share(result.cpu.server)),
                format!("{:.0} %", share(result.cpu.generator)),
                format!("{:.1} %", 100.0 * result.cpu.steal_share())
            ]);
        }
        self.run.baseline.put_section(out, self.warm_up().as_slice())
    }

    fn figures(&self) -> Option<Value> {
        let results = self.results.iter().map(|result| {
            json!({
                "server": result.server.name(),
                "load_ms": result.load,
                "start_ms": result.start,
                "classic_joins_ms": result.classic.0,
                "classic_leaver_ms": result.classic.1,
                "consumer_joins_ms": result.consumer.0,
                "consumer_leaver_ms": result.consumer.1,
                "commits": report::figures(&result.commits, &result.cpu),
            })
        });
        Some(
            json!({ "seen": results.collect::<Vec<_>>(), "baseline": self.run.baseline.figures(self.warm_up().as_slice()) }),
        )
    }
}
