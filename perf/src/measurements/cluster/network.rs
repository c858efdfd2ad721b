//! `perf network`: the latency and the CPU of `acks=all` at a fixed rate, with delay and loss between three
//! nodes. The clients are near.
//!
//! The network changes between the rows. Kafka runs first and is then killed, since even idle JVMs would
//! lengthen the others' tails. The other sides alternate. The rows with loss have no slow start after idle,
//! and Corelog reads that sysctl once, so those sides start again after these rows.
//!
//! Invariants:
//! - a round counts only if it ends with all replicas in sync and the leaders unchanged;
//! - if a round fails twice, the report has no figure of that side in that row;
//! - all figures of a report are of one rate, except in the row of large batches.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use kafka_client::signals;
use protocol::Uuid;
use serde_json::json;
use wan::Wan;

use super::{Cluster, NODES_COUNT, leaders, until};
use crate::clock::SECOND;
use crate::generator::endpoint::Endpoint;
use crate::generator::outcome::Outcome;
use crate::generator::produce::{Connected, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::rig::bare::replicated::{BareCluster, Link};
use crate::rig::baseline::{Baseline, COMPILER_PERCENT_MAX};
use crate::rig::pairing::{FOREIGN, FOREIGN_PERCENT_MAX, Flaw, HELD, ROUNDS_MIN, USED, USED_PERCENT_MAX};
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, HELD_PERCENT_MIN, Report};
use crate::rig::results::{Figures, latencies, median, number, sorted};
use crate::rig::servers::Server;
use crate::rig::{Setup, alternating, binary, free_port, with_usage};
use crate::sys;

#[derive(Clone)]
pub struct Run {
    pub setup: Setup,
    pub rows: Vec<Row>,
    pub rounds: usize,
    pub seconds: f64,
    /// The length of a round of [`ONE_MS`], which the summary shows.
    pub summary_seconds: f64,
    /// Requests a second.
    pub rate: f64,
    /// Whether the rate is lowered, for all sides, until the warmed Kafka has CPU to spare.
    pub may_lower_rate: bool,
    pub partitions: i32,
    pub baseline: Baseline,
    /// A second binary of Corelog to compare with.
    pub before: Option<PathBuf>,
    /// Configs of the first binary only.
    pub settings: Vec<(&'static str, String)>,
}

/// A state of the network, and its load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Row {
    pub name: &'static str,
    round_trip_ms: u64,
    lost_per_million: u32,
    /// One producer sends large batches with pauses, whatever the rate.
    has_batches: bool,
}

/// Three running nodes with their topic.
struct Subject {
    side: &'static str,
    nodes: Nodes,
    topic: Topic,
}

enum Nodes {
    Brokers(Cluster),
    Bare(BareCluster),
}

/// The rounds of one side in one row.
type Rounds = io::Result<Vec<Figures>>;

const NO_DELAY: Row = Row { name: "0ms", round_trip_ms: 0, lost_per_million: 0, has_batches: false };
pub const ONE_MS: Row = Row { name: "1ms", round_trip_ms: 1, ..NO_DELAY };
const ONE_MS_LOSS: Row = Row { name: "1ms-loss", lost_per_million: 100, ..ONE_MS };
pub(crate) const TEN_MS: Row = Row { name: "10ms", round_trip_ms: 10, ..NO_DELAY };
const TEN_MS_LOSS: Row = Row { name: "10ms-loss", round_trip_ms: 10, ..ONE_MS_LOSS };
const TEN_MS_BATCHES: Row = Row { name: "10ms-batches", has_batches: true, ..TEN_MS };
/// In the order of a run. The summary's row comes late, when Kafka is warmest. Large batches come last, since
/// Corelog's followers then fetch the partition on another connection.
pub const ROWS: [Row; 6] = [TEN_MS_LOSS, ONE_MS_LOSS, TEN_MS, NO_DELAY, ONE_MS, TEN_MS_BATCHES];

/// The load that the choice of a rate aims below, since later rounds vary.
const USED_PERCENT_CHOSEN_MAX: f64 = USED_PERCENT_MAX - 8.0;
const LOWER_RATES: [f64; 5] = [800.0, 600.0, 450.0, 300.0, 200.0];
const CHOICE_SECONDS: f64 = 3.0;
const VALUE_SIZE: usize = 1024;
const BATCH_RECORDS_COUNT: usize = 100;
/// Longer than a short retransmission timeout, and shorter than Linux's. It divides a round and its lead, or
/// the few requests would not seem to hold their rate.
const BATCH_INTERVAL_SECONDS: f64 = 0.125;
const WARM_VALUE_SIZE: usize = 100;
/// A connection sends one request in this time, which is longer than any usual write.
const CONNECTION_INTERVAL_SECONDS: f64 = 0.05;
/// The load before a row's first round, in which a leader adapts to the round trip.
const ADAPTATION_SECONDS: f64 = 2.0;
/// The load before each later round, which has new connections.
const LEAD_SECONDS: f64 = 0.5;

/// Returns the report, and the names of the rows that failed.
pub fn compare(run: &Run) -> io::Result<(Report, Vec<String>)> {
    let mut report = begin(run)?;
    // Checks the binaries first, so that a wrong path is reported before Kafka's long warm-up.
    let has = |server| run.setup.servers.contains(&server);
    for path in run.before.iter().chain([&run.setup.corelog]).filter(|_| has(Server::Corelog)) {
        binary::version(path)?;
    }
    bench::raise_open_files_limit();
    signals::watch();
    let measure = |wan: &Wan| {
        let run = &mut run.clone();
        let mut failed = Vec::new();
        if has(Server::Kafka) {
            failed = measure_kafka(run, wan, &mut report)?;
        }
        report.fields["rate"] = json!(run.rate);
        report.note(format!("The rate is {} requests a second.", number(run.rate)));
        for rows in run.rows.chunk_by(|a, b| a.has_loss() == b.has_loss()) {
            let setup = Setup { dir: run.setup.dir.join(rows[0].name), ..run.setup.clone() };
            let run = &Run { setup, ..run.clone() };
            std::fs::create_dir_all(&run.setup.dir)?;
            rows[0].apply(wan);
            wan.set_loss(0);
            let mut subjects = start_corelogs(run)?;
            match has(Server::Bare).then(|| start_bare(run)).transpose() {
                Ok(bare) => subjects.extend(bare),
                Err(error) => {
                    report.note(format!("Not measured: the bare server, which did not start: {error}"));
                    failed.extend(rows);
                }
            }
            for &row in rows {
                for (subject, rounds) in subjects.iter().zip(measure_row(run, wan, &subjects, row)?) {
                    failed.extend(add_rounds(&mut report, row, subject.side, rounds));
                }
            }
        }
        io::Result::Ok(failed)
    };
    let failed = wan::run(measure).map_err(|error| {
        io::Error::other(format!("cannot create the network, which needs root and /dev/net/tun: {error}"))
    })??;
    let failed = run.rows.iter().filter(|row| failed.contains(row)).map(|row| row.name.to_owned());
    Ok((report, failed.collect()))
}

fn begin(run: &Run) -> io::Result<Report> {
    let Run { rounds, seconds, summary_seconds, partitions, .. } = run;
    let unoptimised = " The generator, the network and the bare server are an unoptimised build.";
    let method = format!(
        "A fixed rate of 1 KiB requests with `acks=all`, each alone on its connection. Partitions: {partitions}, with three \
         replicas and one shard a node. A row names the round trip between the nodes; with `loss`, one packet in 10,000 is \
         lost. `batches` has a request of 100 KiB every 125 ms instead. TCP has Linux's defaults, except that the rows with \
         `loss` have `net.ipv4.tcp_slow_start_after_idle=0` for all sides. They leave Kafka out, which would also need \
         `net.ipv4.tcp_rto_min_us` for Corelog's short retransmission timeout. \
         The clients are near, and all processes share all CPUs. {rounds} rounds of {summary_seconds} s in `1ms`, and of \
         {seconds} s in the other rows. The bare server sends without waiting. `cpu_percent` is of one core, for the three \
         nodes; `used_percent` is of all CPUs, for the nodes, the generator and the network.{}",
        if cfg!(debug_assertions) { unoptimised } else { "" }
    );
    let mut report = run.setup.begin("network", "Across a network", &method)?;
    report.baseline = Some(run.baseline);
    for row in &run.rows {
        report.set_seconds(row.name, run.seconds_of(*row));
    }
    for row in [ONE_MS, ONE_MS_LOSS] {
        report.goal(row.name, "p50_ms", Against::Side(Server::Bare.name()), AtMost(1.25));
        report.goal(row.name, "p99_ms", Against::Side(Server::Bare.name()), AtMost(1.5));
    }
    report.goal(TEN_MS_BATCHES.name, "p50_ms", Against::Side(Server::Bare.name()), AtMost(1.25));
    report.goal(ONE_MS.name, "cpu_percent", Against::Row(NO_DELAY.name), AtMost(1.15));
    if let Some(version) = report.fields["corelog"].as_str() {
        report.note(format!("Corelog is {}: `{version}`.", binary::name(&report.fields)));
    }
    for (key, value) in &run.settings {
        report.note(format!("`corelog` has `{key}={value}`."));
    }
    Ok(report)
}

/// Returns the rows that failed.
fn measure_kafka(run: &mut Run, wan: &Wan, report: &mut Report) -> io::Result<Vec<Row>> {
    let cluster = start(run, &run.setup, Server::Kafka, &[])?;
    let subjects = [Subject::of(run, Server::Kafka.name(), cluster)?];
    let [kafka @ Subject { nodes: Nodes::Brokers(cluster), .. }] = &subjects else {
        unreachable!("Kafka's nodes are brokers")
    };
    let seconds = run.baseline.workload_seconds(2);
    let pass = || {
        // At the fixed rate alone, the compiler would look idle before the request path is hot.
        let load = kafka.load(run, Until::seconds(seconds));
        NO_DELAY.apply(wan);
        let flood = ProduceLoad { rate: None, batch: Batch::new(1, WARM_VALUE_SIZE), ..load.clone() };
        kafka.produce(&flood, &mut |_| {})?;
        ONE_MS.apply(wan);
        kafka.produce(&load, &mut |_| {}).map(drop)
    };
    let mut warmed = run.baseline.warm_on(&cluster.running().collect::<Vec<_>>(), || retried(pass))?;
    if run.may_lower_rate {
        run.rate = choose_rate(run.rate, |rate| {
            kafka.round(&Run { rate, ..run.clone() }, wan, ONE_MS, LEAD_SECONDS, CHOICE_SECONDS)
        });
    }
    let rows = warmed.during(|| {
        measure_kafka_rows(run, report, |run, row| Ok(measure_row(run, wan, &subjects, row)?.remove(0)))
    });
    report.warm_ups.extend(warmed.warm_up());
    rows
}

/// Repeats [`ONE_MS`] once if the summary could not show it, at a lower rate if Kafka was too busy. Returns
/// the rows that failed.
fn measure_kafka_rows(
    run: &mut Run,
    report: &mut Report,
    mut measure: impl FnMut(&Run, Row) -> io::Result<Rounds>,
) -> io::Result<Vec<Row>> {
    let rows = run.rows.iter().filter(|row| !row.has_loss()).map(|&row| Ok((row, measure(run, row)?)));
    let mut rows = rows.collect::<io::Result<Vec<_>>>()?;
    let flaw = rows.iter().find(|(row, _)| *row == ONE_MS).and_then(|(_, rounds)| match rounds {
        Ok(rounds) => flaw_of_kafka(|quantity| {
            median(&sorted(rounds.iter().filter_map(|round| figure(round, quantity)).collect()))
        }),
        Err(_) => Some(Flaw::Busy),
    });
    if let Some(flaw) = flaw.filter(|_| run.rounds >= ROUNDS_MIN) {
        report.note(format!("Kafka's `{}` was repeated. The first time, {}.", ONE_MS.name, flaw.reason()));
        rows.retain(|(row, _)| *row != ONE_MS);
        let lower = LOWER_RATES.into_iter().find(|lower| *lower < run.rate);
        if let Some(lower) = lower.filter(|_| flaw == Flaw::Busy && run.may_lower_rate) {
            report.note("The rate was lowered for that, so Kafka's other rows are left out.");
            run.rate = lower;
            rows = Vec::new();
        }
        rows.push((ONE_MS, measure(run, ONE_MS)?));
    }
    let add = |(row, rounds)| add_rounds(report, row, Server::Kafka.name(), rounds);
    Ok(rows.into_iter().filter_map(add).collect())
}

/// The highest rate up to `first` whose round succeeds and leaves CPU to spare, or else the lowest.
fn choose_rate(first: f64, mut round: impl FnMut(f64) -> io::Result<Figures>) -> f64 {
    let mut rate = first;
    for lower in LOWER_RATES.into_iter().filter(|lower| *lower < first) {
        let figures = round(rate).inspect_err(|error| println!("kafka    rate {rate}: {error}"));
        let figures = figures.unwrap_or_default();
        let [held, used, foreign] = [HELD, USED, FOREIGN].map(|name| figure(&figures, name).unwrap_or(0.0));
        println!(
            "kafka    rate {rate}: {held:.0} % held, {used:.0} % of all CPUs used, {foreign:.0} % foreign"
        );
        if held >= HELD_PERCENT_MIN && used + foreign < USED_PERCENT_CHOSEN_MAX {
            break;
        }
        rate = lower;
    }
    rate
}

fn figure(figures: &[(&str, f64)], quantity: &str) -> Option<f64> {
    figures.iter().find(|(name, _)| *name == quantity).map(|(_, value)| *value)
}

fn retried<T>(mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    attempt().or_else(|error| {
        println!("retrying after: {error}");
        attempt()
    })
}

fn start_corelogs(run: &Run) -> io::Result<Vec<Subject>> {
    let Run { setup, before, settings, .. } = run;
    let mut subjects = Vec::new();
    if setup.servers.contains(&Server::Corelog) {
        let cluster = start(run, setup, Server::Corelog, settings)?;
        subjects.push(Subject::of(run, Server::Corelog.name(), cluster)?);
        if let Some(before) = before {
            let setup = Setup { dir: setup.dir.join("baseline"), corelog: before.clone(), ..setup.clone() };
            subjects.push(Subject::of(run, "baseline", start(run, &setup, Server::Corelog, &[])?)?);
        }
    }
    Ok(subjects)
}

fn start_bare(run: &Run) -> io::Result<Subject> {
    let bare = BareCluster::start_with(&run.setup.dir, Link { leader: wan::FAR, is_pushing: true })?;
    let topic = Topic { name: "network".to_owned(), id: Uuid([1; 16]), partitions: run.partitions };
    Ok(Subject { side: Server::Bare.name(), nodes: Nodes::Bare(bare), topic })
}

fn start(
    run: &Run,
    setup: &Setup,
    server: Server,
    settings: &[(&'static str, String)],
) -> io::Result<Cluster> {
    let ports = (0..NODES_COUNT).map(|_| free_port()).collect::<io::Result<Vec<_>>>()?;
    Cluster::start_with(setup, server, |plan| {
        run.baseline.tune(plan);
        plan.far_port = plan.voters.iter().position(|port| *port == plan.port + 1).map(|id| ports[id]);
        plan.set([("corelog.shards", "1")]);
        plan.settings.retain(|(key, _)| settings.iter().all(|(changed, _)| changed != key));
        plan.settings.extend_from_slice(settings);
    })
}

/// Returns the rounds of each subject.
fn measure_row(run: &Run, wan: &Wan, subjects: &[Subject], row: Row) -> io::Result<Vec<Rounds>> {
    // Keeps the write-back of the warm-up and of earlier rows out of this one.
    sys::sync_filesystem(&File::open(&run.setup.dir)?)?;
    row.apply(wan);
    let seconds = run.seconds_of(row);
    let sides = alternate(run.rounds, subjects.len(), |round, side| {
        let lead_seconds = if round == 0 { ADAPTATION_SECONDS } else { LEAD_SECONDS.min(seconds) };
        subjects[side].round(run, wan, row, lead_seconds, seconds)
    });
    if signals::is_stopped() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(sides) }
}

/// Calls `measure` with each round and side. A side whose round fails twice gets no further ones.
fn alternate(
    rounds: usize,
    sides_count: usize,
    mut measure: impl FnMut(usize, usize) -> io::Result<Figures>,
) -> Vec<Rounds> {
    let mut sides: Vec<Rounds> = (0..sides_count).map(|_| Ok(Vec::new())).collect();
    for (round, side) in alternating(rounds, &Vec::from_iter(0..sides_count)) {
        let Ok(rounds) = &mut sides[side] else { continue };
        match retried(|| measure(round, side)) {
            Ok(figures) => rounds.push(figures),
            Err(error) => sides[side] = Err(error),
        }
    }
    sides
}

/// Returns the row if it failed.
fn add_rounds(report: &mut Report, row: Row, side: &str, rounds: Rounds) -> Option<Row> {
    match rounds {
        Ok(rounds) => {
            rounds.iter().for_each(|figures| report.add(row.name, side, figures));
            None
        }
        Err(error) => {
            println!("FAILED: {}, {side}: {error}", row.name);
            report
                .note(format!("Not measured: {side} in `{}`, since a round failed twice: {error}", row.name));
            Some(row)
        }
    }
}

/// `median` returns that of a quantity over Kafka's rounds. As in the headline's rows, the compiler is judged
/// by the measured rounds, however the warm-up ended.
fn flaw_of_kafka(median: impl Fn(&str) -> Option<f64>) -> Option<Flaw> {
    let reaches = |quantity, limit| median(quantity).is_some_and(|it| it >= limit);
    if reaches(USED, USED_PERCENT_MAX) || median(HELD).is_some_and(|it| it < HELD_PERCENT_MIN) {
        Some(Flaw::Busy)
    } else if reaches("compiler_percent", COMPILER_PERCENT_MAX) {
        Some(Flaw::Compiling)
    } else {
        median(FOREIGN).is_some_and(|it| it > FOREIGN_PERCENT_MAX).then_some(Flaw::Disturbed)
    }
}

impl Run {
    /// Whether this is the workload that the pages describe, on both brokers and with enough rounds.
    #[must_use]
    pub fn may_be_published(&self) -> bool {
        let is_changed =
            self.before.is_some() || !self.settings.is_empty() || self.baseline.tuning.is_empty();
        let is_complete = self.setup.brokers().count() >= 2 && self.rows.contains(&ONE_MS);
        !is_changed && is_complete && self.partitions == 1 && self.rounds >= ROUNDS_MIN
    }

    fn seconds_of(&self, row: Row) -> f64 {
        if row == ONE_MS { self.summary_seconds } else { self.seconds }
    }
}

impl Row {
    fn apply(self, wan: &Wan) {
        wan.set_round_trip(Duration::from_millis(self.round_trip_ms));
        wan.set_loss(self.lost_per_million);
        wan.set_slow_start_after_idle(!self.has_loss());
    }

    fn has_loss(self) -> bool {
        self.lost_per_million > 0
    }
}

impl Subject {
    fn of(run: &Run, side: &'static str, cluster: Cluster) -> io::Result<Self> {
        let (topic, _) = cluster.topic(run.partitions)?;
        let subject = Self { side, nodes: Nodes::Brokers(cluster), topic };
        // Followers may take a while to find a new partition.
        let load = ProduceLoad { rate: None, ..subject.load(run, Until::Count(1)) };
        retried(|| subject.produce(&load, &mut |_| {}))?;
        Ok(subject)
    }

    fn round(&self, run: &Run, wan: &Wan, row: Row, lead_seconds: f64, seconds: f64) -> io::Result<Figures> {
        let [warm, counted] = [lead_seconds, seconds].map(|seconds| (seconds * SECOND as f64) as u64);
        let mut load = self.load(run, Until::Time { warm, counted });
        if row.has_batches {
            load.connections = run.partitions as usize;
            load.batch = Batch::new(BATCH_RECORDS_COUNT, VALUE_SIZE);
            load.rate = Some(1.0 / BATCH_INTERVAL_SECONDS);
        }
        let pids = match &self.nodes {
            Nodes::Brokers(cluster) => cluster.running().map(|node| node.pid).collect(),
            Nodes::Bare(bare) => bare.pids(),
        };
        let mut lost_counts = [0; 2];
        let mut figures = with_usage(&pids, std::process::id(), |on_window| {
            let outcome = self.produce(&load, &mut |is_end| {
                on_window(is_end);
                lost_counts[usize::from(is_end)] = wan.lost_count();
            })?;
            // A round has too few requests for a p99.99.
            Ok(latencies(&outcome).into_iter().filter(|(name, _)| *name != "p9999_ms").collect())
        })?;
        // The processes' own clocks are exact, where the machine's idle time can miss a periodic load.
        let used = figures.iter().filter(|(name, _)| name.ends_with("cpu_percent")).map(|(_, it)| it);
        let used_percent = used.sum::<f64>() / std::thread::available_parallelism()?.get() as f64;
        figures.push((USED, used_percent));
        figures.push(("lost_packets", (lost_counts[1] - lost_counts[0]) as f64));
        Ok(figures)
    }

    fn load(&self, run: &Run, until: Until) -> ProduceLoad {
        let at = match &self.nodes {
            Nodes::Brokers(cluster) => cluster.plans[0].address(),
            Nodes::Bare(bare) => bare.leader,
        };
        let connections = (run.rate * CONNECTION_INTERVAL_SECONDS).ceil() as usize;
        ProduceLoad {
            connections: connections.next_multiple_of(run.partitions as usize),
            in_flight: 1,
            rate: Some(run.rate),
            ..ProduceLoad::new(at, self.topic.clone(), Batch::new(1, VALUE_SIZE), until)
        }
    }

    fn produce(&self, load: &ProduceLoad, on_window: &mut dyn FnMut(bool)) -> io::Result<Outcome> {
        if signals::is_stopped() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let addresses = until("all replicas are in sync", || self.leaders())?;
        let endpoints: Vec<Endpoint> = addresses.iter().map(|&leader| leader.into()).collect();
        let outcome = Connected::new(load, &endpoints)?.run_sleeping(on_window)?;
        if self.leaders() != Some(addresses) {
            return Err(io::Error::other("a replica fell out of sync, or a leader changed"));
        }
        Ok(outcome)
    }

    /// `None` unless all replicas are in sync.
    fn leaders(&self) -> Option<Vec<SocketAddr>> {
        match &self.nodes {
            Nodes::Bare(bare) => Some(vec![bare.leader]),
            Nodes::Brokers(Cluster { plans, .. }) => {
                let ids = leaders(plans[0].address(), &self.topic, NODES_COUNT)?;
                Some(ids.into_iter().map(|id| plans[id].address()).collect())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::baseline::ALL_CORES;

    fn saved_run() -> Run {
        let [dir, corelog, kafka] = [(); 3].map(|()| PathBuf::new());
        let servers = vec![Server::Corelog, Server::Kafka];
        Run {
            setup: Setup {
                servers,
                dir,
                corelog,
                kafka,
                preheat: false,
                note: String::new(),
                has_zgc: false,
            },
            rows: vec![TEN_MS, ONE_MS],
            rounds: 3,
            seconds: 5.0,
            summary_seconds: 30.0,
            rate: 1000.0,
            may_lower_rate: true,
            partitions: 1,
            baseline: Baseline { warm_seconds_max: 1.0, tuning: ALL_CORES },
            before: None,
            settings: Vec::new(),
        }
    }

    #[test]
    fn rate_is_lowered_until_kafka_has_cpu_to_spare() {
        let rate = |(used_at_1000, foreign): (f64, f64)| {
            let round =
                |rate| Ok(vec![(HELD, 100.0), (USED, used_at_1000 * rate / 1000.0), (FOREIGN, foreign)]);
            choose_rate(1000.0, round)
        };
        let loads = [(70.0, 0.0), (70.0, 8.0), (100.0, 0.0), (900.0, 0.0)];
        assert_eq!(loads.map(rate), [1000.0, 800.0, 600.0, 200.0]);
    }

    #[test]
    fn rate_whose_round_fails_is_too_high() {
        let round = |rate| if rate > 700.0 { Err(io::Error::other("late")) } else { Ok(vec![(HELD, 100.0)]) };
        assert_eq!([choose_rate(1000.0, round)], [600.0]);
    }

    #[test]
    fn round_is_retried_once_and_its_failure_spares_the_other_sides() {
        let failing_calls = [&[][..], &[1, 3], &[2, 3]];
        let mut calls = [0; 3];
        let sides = alternate(3, 3, |_, side| {
            calls[side] += 1;
            if failing_calls[side].contains(&calls[side]) {
                Err(io::Error::other("reset"))
            } else {
                Ok(Vec::new())
            }
        });
        let counts: Vec<_> = sides.iter().map(|rounds| rounds.as_ref().ok().map(Vec::len)).collect();
        assert_eq!((counts, calls), (vec![Some(3), Some(3), None], [3, 5, 3]));
    }

    #[test]
    fn unfair_summary_row_of_kafka_is_repeated_once() {
        for (flaw, expected_rates, has_other_row) in [
            ((USED, 60.0), &[1000.0][..], true),
            (("compiler_percent", 9.0), &[1000.0, 1000.0], true),
            ((FOREIGN, 20.0), &[1000.0, 1000.0], true),
            ((USED, 90.0), &[1000.0, 800.0], false),
        ] {
            let mut run = saved_run();
            let mut report = Report::default();
            let mut rates = Vec::new();
            let failed = measure_kafka_rows(&mut run, &mut report, |run, row| {
                rates.extend((row == ONE_MS).then_some(run.rate));
                Ok(Ok(vec![vec![flaw, ("take", rates.len() as f64)]]))
            });
            assert_eq!((failed.unwrap(), &rates[..]), (Vec::new(), expected_rates), "{flaw:?}");
            assert_eq!(report.values(ONE_MS.name, "kafka", "take"), [rates.len() as f64]);
            assert_eq!(report.median(TEN_MS.name, "kafka", "take").is_some(), has_other_row);
            assert_eq!(report.median(ONE_MS_LOSS.name, "kafka", "take"), None);
            assert_eq!(rates.last(), Some(&run.rate));
        }
    }

    #[test]
    fn few_rounds_no_tuning_or_several_partitions_are_not_published() {
        let run = saved_run();
        assert!(run.may_be_published());
        for trial in [
            Run { rounds: 2, ..run.clone() },
            Run { baseline: Baseline { tuning: &[], ..run.baseline }, ..run.clone() },
            Run { partitions: 2, ..run.clone() },
        ] {
            assert!(!trial.may_be_published());
        }
    }
}
