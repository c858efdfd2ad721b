//! Measures a small producer beside a loud neighbour, and three workloads that fairness must not make slower.
//!
//! Invariants: both clients connect before either sends, so the neighbour is loud for the whole measurement
//! window; a ratio to quiet compares two windows on the same running server.

use std::fmt;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use metadata::config::Props;

use crate::generator::endpoint::Endpoint;
use crate::generator::produce::{self, Connected, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::measurements::cluster::steady::{Steady, Window};
use crate::measurements::cluster::{Cluster, leaders};
use crate::measurements::headline::hasten_deletion;
use crate::measurements::security::make_key_store;
use crate::rig::baseline::Baseline;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::memory_limit::MemoryLimit;
use crate::rig::pauses::PauseProbe;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::results::{Figures, latencies};
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::workload::{Shape, Workload, connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, alternating, free_port, with_cpu_time};
use crate::sys::{self, Cpus};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub rows: Vec<Row>,
    pub rounds: usize,
    pub seconds: f64,
    pub baseline: Baseline,
    /// A second binary of Corelog.
    pub before: Option<PathBuf>,
    /// Entries of `server.properties` for the first binary only.
    pub settings: Vec<(&'static str, String)>,
    /// The memory of all nodes of the first binary, with their page cache.
    pub memory_mib: Option<usize>,
    /// The requests a second of [`Row::Steady`].
    pub steady_rate: f64,
    pub has_tls: bool,
    pub is_replicated: bool,
}

/// A value of `--only`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    Beside(Neighbour),
    Fetches,
    Small,
    Steady,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Neighbour {
    Paced,
    Requests,
    Batches,
}

/// The nodes that a small producer and its neighbour send to.
#[derive(Clone, Copy)]
enum Nodes<'a> {
    One(&'a RunningServer),
    Three(&'a Cluster),
}

/// The flood of batches comes last, because its write-back outlasts it.
pub const ROWS: [Row; 6] = [
    Row::Fetches,
    Row::Small,
    Row::Steady,
    Row::Beside(Neighbour::Paced),
    Row::Beside(Neighbour::Requests),
    Row::Beside(Neighbour::Batches),
];
/// The default of `max.partition.fetch.bytes`.
pub(crate) const FETCH_SIZE: usize = 1 << 20;
const QUIET: &str = "quiet";
const BASELINE: &str = "baseline";
const SMALL_RATE: f64 = 1000.0;
const SMALL_VALUE_SIZE: usize = 100;
const PARTITIONS: i32 = 4;
const QUANTILES: [(&str, &str, f64); 3] = [
    ("p50_ms", "p50_times_quiet", 0.5),
    ("p90_ms", "p90_times_quiet", 0.9),
    ("p99_ms", "p99_times_quiet", 0.99),
];

impl Row {
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Self::Beside(neighbour) => format!("{neighbour:?}"),
            _ => format!("{self:?}"),
        }
        .to_lowercase()
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name())
    }
}

pub fn compare(run: &Run) -> io::Result<Report> {
    let mut report = run.setup.begin("neighbours", "Beside a loud neighbour", &method(run))?;
    add_goals(run, &mut report);
    bench::raise_open_files_limit();
    let certificate = run.has_tls.then(|| make_key_store(&run.setup.dir)).transpose()?;
    let client = certificate.map_or_else(Props::new, |certificate| tls_properties(&certificate));
    let mut cache = run.setup.page_cache()?;
    if !run.is_replicated {
        Cpus::one(GENERATOR_CPU).enter()?;
    }
    let is_alone = |row: &Row| matches!(row, Row::Fetches | Row::Small);
    let has_bare = run.setup.servers.contains(&Server::Bare)
        && !run.has_tls
        && !run.is_replicated
        && run.rows.iter().any(is_alone);
    let mut sides = vec![("corelog", Server::Corelog, &run.setup.corelog)];
    sides.extend(run.before.as_ref().map(|binary| (BASELINE, Server::Corelog, binary)));
    sides.extend(has_bare.then_some(("bare", Server::Bare, &run.setup.corelog)));
    for (_, (side, server, binary)) in alternating(run.rounds, &sides) {
        cache.as_mut().map_or(Ok(()), PageCache::fill)?;
        let setup = Setup { corelog: binary.clone(), dir: run.setup.dir.join(side), ..run.setup.clone() };
        let memory_mib = run.memory_mib.filter(|_| side == "corelog");
        let _limit = memory_mib.map(|mib| MemoryLimit::enter(mib, &setup.dir)).transpose()?;
        let configure = |plan: &mut Plan| {
            run.baseline.tune(plan);
            if run.is_replicated {
                hasten_deletion(plan);
            }
            plan.set([("corelog.shards", "1")]);
            plan.settings.extend(run.settings.iter().filter(|_| side == "corelog").cloned());
            if run.has_tls {
                // Without a port, the handshakes fail.
                plan.tls_port = free_port().ok();
                let store = run.setup.dir.join("server.pem").display().to_string();
                plan.set([("ssl.keystore.type", "PEM"), ("ssl.keystore.location", store.as_str())]);
            }
        };
        if run.is_replicated {
            let cluster = Cluster::start_with(&setup, server, configure)?;
            round(run, Nodes::Three(&cluster), &client, side, &mut report)?;
        } else {
            let mut plan = setup.plan("node", Some(SERVER_CPU))?;
            configure(&mut plan);
            let running = server.start(&plan)?;
            round(run, Nodes::One(&running), &client, side, &mut report)?;
            running.kill()?;
        }
        fs::remove_dir_all(&setup.dir)?;
    }
    Ok(report)
}

fn method(run: &Run) -> String {
    let nodes = match run.is_replicated {
        true => {
            "Three nodes of one shard, three replicas, idempotent `acks=all`. Nodes and clients share all CPUs"
        }
        false => "One shard on CPU 0, the clients on CPU 1",
    };
    let memory = run.memory_mib.map(|mib| format!(" The nodes of `corelog` share {mib} MiB, all in use."));
    format!(
        "{nodes}; {}.{} {} rounds of {} s in alternating order, each on new nodes. A real-time client sends {SMALL_RATE} \
         produces of {SMALL_VALUE_SIZE} B a second over {PARTITIONS} connections, beside:\n\n\
         - `{QUIET}`: no other client\n\
         - `paced`: 100 batches of 1 MB a second\n\
         - `requests`: 256 connections that flood with records of 100 B\n\
         - `batches`: 16 connections that flood with batches of 250 KB\n\n\
         Without that client:\n\n\
         - `steady`: {} requests of 16 KiB a second on three replicas, whose segments roll and expire\n\
         - `fetches`: four consumers of 1 MiB from the page cache\n{}",
        if run.has_tls { "TLS for the clients" } else { "no TLS" },
        memory.unwrap_or_default(),
        run.rounds,
        run.seconds,
        run.steady_rate,
        Workload::legend(&[Workload::Small]),
    )
}

fn add_goals(run: &Run, report: &mut Report) {
    if run.memory_mib.is_some() {
        report.goal(Row::Steady, "p99_ms", Against::Side(BASELINE), AtMost(2.0));
    }
    let paced = Row::Beside(Neighbour::Paced);
    report.goal(paced, "p90_ms", Against::Row(QUIET), AtMost(2.0));
    report.goal(paced, "p99_ms", Against::Row(QUIET), AtMost(3.0));
    for flood in [Neighbour::Requests, Neighbour::Batches].map(Row::Beside) {
        report.goal(flood, "p50_ms", Against::Row(QUIET), AtMost(3.0));
        report.goal(flood, "neighbour_mb_per_s", Against::Side(BASELINE), AtLeast(0.9));
    }
    report.goal(Row::Fetches, "cpu_s_per_gb", Against::Side("bare"), AtMost(1.15));
    report.goal(Row::Small, "requests_per_s", Against::Side("bare"), AtLeast(0.85));
}

fn tls_properties(certificate: &str) -> Props {
    let props = [
        ("security.protocol", "SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", certificate),
    ];
    props.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Measures each row once.
fn round(run: &Run, nodes: Nodes<'_>, client: &Props, side: &str, report: &mut Report) -> io::Result<()> {
    let mut quiet = None;
    for &row in &run.rows {
        let figures = match (row, nodes) {
            (Row::Beside(_), Nodes::One(running)) if running.server() == Server::Bare => continue,
            (Row::Beside(neighbour), _) => {
                let measure = |neighbour| beside(nodes, client, neighbour, run.seconds, &mut |_| {});
                let quiet = match &quiet {
                    Some(figures) => figures,
                    None => {
                        let figures = measure(None)?;
                        report.add(QUIET, side, &figures);
                        quiet.insert(figures)
                    }
                };
                with_ratios(measure(Some(neighbour))?, quiet)
            }
            (Row::Steady, Nodes::One(_)) => continue,
            (Row::Steady, Nodes::Three(cluster)) => {
                let Window { outcome, cpu, .. } =
                    Steady::begin(cluster, run.seconds, run.steady_rate)?.window()?;
                [latencies(&outcome), vec![("server_percent", 1e11 * cpu.server / outcome.elapsed as f64)]]
                    .concat()
            }
            (_, Nodes::One(running)) => alone(running, client, row, run.seconds)?,
            (_, Nodes::Three(_)) => continue,
        };
        report.add(row, side, &figures);
    }
    Ok(())
}

fn alone(running: &RunningServer, client: &Props, row: Row, seconds: f64) -> io::Result<Figures> {
    let workload = if row == Row::Fetches { Workload::Fetch } else { Workload::Small };
    let at = endpoint(running, client)?;
    let shape = Shape { fetch_size: FETCH_SIZE, ..Shape::default() };
    let (outcome, cpu) = with_cpu_time(running, |on_window| workload.run(at, seconds, &shape, on_window))?;
    let mut figures = match row {
        Row::Fetches => vec![
            ("mb_per_s", outcome.megabytes_per_second()),
            ("cpu_s_per_gb", cpu.server * 1e9 / outcome.bytes.max(1) as f64),
        ],
        _ => vec![
            ("requests_per_s", outcome.requests_per_second()),
            ("cpu_us_per_request", cpu.server * 1e6 / outcome.requests.max(1) as f64),
        ],
    };
    figures.push(("server_percent", 1e11 * cpu.server / outcome.elapsed as f64));
    Ok(figures)
}

/// Measures the small producer alone, and then beside `neighbour`. The first figures get the prefix `quiet_`.
pub(crate) fn against_quiet(
    running: &RunningServer,
    neighbour: Neighbour,
    seconds: f64,
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Figures> {
    let mut measure = |neighbour| beside(Nodes::One(running), &Props::new(), neighbour, seconds, on_window);
    let quiet = measure(None)?;
    let mut figures = with_ratios(measure(Some(neighbour))?, &quiet);
    figures.extend(quiet.iter().filter_map(|(name, value)| {
        let name = match *name {
            "p50_ms" => "quiet_p50_ms",
            "p90_ms" => "quiet_p90_ms",
            "p99_ms" => "quiet_p99_ms",
            "probe_p90_ms" => "probe_quiet_p90_ms",
            "probe_p99_ms" => "probe_quiet_p99_ms",
            _ => return None,
        };
        Some((name, *value))
    }));
    Ok(figures)
}

/// Measures the small producer for `seconds`, after a warm-up of a quarter of that. `client` has the
/// properties of both clients.
fn beside(
    nodes: Nodes<'_>,
    client: &Props,
    neighbour: Option<Neighbour>,
    seconds: f64,
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Figures> {
    let until = Until::seconds(seconds);
    let (topic, small_leaders) = nodes.topic(client)?;
    let load = ProduceLoad::new(&small_leaders[0], topic, Batch::new(1, SMALL_VALUE_SIZE), until);
    let small_load = nodes.prepare(ProduceLoad { rate: Some(SMALL_RATE), ..load })?;
    let loud = neighbour.map(|neighbour| {
        let (topic, leaders) = nodes.topic(client)?;
        io::Result::Ok((nodes.prepare(neighbour.load(&leaders[0], topic, until))?, leaders))
    });
    let loud = loud.transpose()?;
    let small = Connected::new(&small_load, &small_leaders)?;
    let flood = loud.as_ref().map(|(load, leaders)| Connected::new(load, leaders)).transpose()?;

    let (small, flood, probed, cpu) = std::thread::scope(|scope| {
        let flood = flood.map(|flood| scope.spawn(|| flood.run_sleeping(&mut |_| {})));
        let small = scope.spawn(|| {
            // Without the privilege the probe is missing too, and the report shows that.
            let _ = sys::set_realtime_priority();
            small.run_sleeping(&mut |_| {})
        });
        // A thread without real-time priority reads `/proc`, so that the small producer is not delayed.
        std::thread::sleep(Duration::from_secs_f64(seconds / 4.0));
        let probe = PauseProbe::start_on_both();
        let before = nodes.cpu_time();
        on_window(false);
        let small = small.join().expect("a load does not panic");
        on_window(true);
        let cpu = nodes.cpu_time().since(&before);
        let probed = probe.end().ok();
        (small, flood.map(|flood| flood.join().expect("a load does not panic")), probed, cpu)
    });
    let small = small?;
    let flood = flood.transpose()?;
    loud.iter().map(|(load, _)| load).chain([&small_load]).try_for_each(|load| nodes.check(&load.topic))?;

    let mut figures = QUANTILES.map(|(name, _, quantile)| (name, small.quantile_ms(quantile))).to_vec();
    figures.extend(probed.map_or_default(|probed| probed.beside(&figures)));
    figures.push(("held_percent", 100.0 * small.requests_per_second() / SMALL_RATE));
    if let Some(flood) = flood {
        figures.push(("neighbour_requests_per_s", flood.requests_per_second()));
        figures.push(("neighbour_mb_per_s", flood.megabytes_per_second()));
    }
    figures.push(("server_percent", 1e11 * cpu.server / small.elapsed as f64));
    Ok(figures)
}

/// Adds each quantile divided by that of `quiet`. Both are results of [`beside`].
fn with_ratios(mut loud: Figures, quiet: &Figures) -> Figures {
    let ratios = QUANTILES.iter().zip(loud.iter().zip(quiet));
    let ratios: Figures = ratios.map(|((_, name, _), (loud, quiet))| (*name, loud.1 / quiet.1)).collect();
    loud.extend(ratios);
    loud
}

fn endpoint(node: &RunningServer, client: &Props) -> io::Result<Endpoint> {
    let tls_port = node.plan().tls_port.filter(|_| !client.is_empty());
    Endpoint::new(&format!("127.0.0.1:{}", tls_port.unwrap_or(node.at.port())), client)
}

impl Neighbour {
    fn load(self, at: &Endpoint, topic: Topic, until: Until) -> ProduceLoad {
        let (batch, connections, rate) = match self {
            Self::Paced => (Batch::of_size(1_000_000), PARTITIONS as usize, Some(100.0)),
            Self::Requests => (Batch::new(1, SMALL_VALUE_SIZE), 256, None),
            Self::Batches => (Batch::of_size(250_000), 16, None),
        };
        ProduceLoad { connections, rate, ..ProduceLoad::new(at, topic, batch, until) }
    }
}

impl Nodes<'_> {
    /// Creates a topic. Also returns the leader of each partition, or one leader for all.
    fn topic(self, client: &Props) -> io::Result<(Topic, Vec<Endpoint>)> {
        let cluster = match self {
            Self::One(node) => {
                let topic = create_topic(&mut connect(node.at)?, "neighbours", PARTITIONS)?;
                return Ok((topic, vec![endpoint(node, client)?]));
            }
            Self::Three(cluster) => cluster,
        };
        let (topic, ids) = cluster.topic(PARTITIONS)?;
        let nodes: Vec<_> = cluster.running().collect();
        // Followers may take a while to find a new partition.
        let first = ProduceLoad::new(nodes[0].at, topic.clone(), Batch::new(1, 1), Until::Count(1));
        produce::run_on(&first, &ids.iter().map(|id| nodes[*id].at).collect::<Vec<_>>(), &mut |_| {})?;
        Ok((topic, ids.iter().map(|id| endpoint(nodes[*id], client)).collect::<io::Result<_>>()?))
    }

    fn prepare(self, load: ProduceLoad) -> io::Result<ProduceLoad> {
        if let Self::Three(cluster) = self { cluster.with_idempotence(load) } else { Ok(load) }
    }

    /// `server` is the sum of all nodes.
    fn cpu_time(self) -> CpuTime {
        match self {
            Self::One(node) => CpuTime::now(node.pid),
            Self::Three(cluster) => CpuTime {
                server: cluster.running().flat_map(|node| sys::cpu_seconds(node.pid)).sum(),
                ..CpuTime::now(std::process::id())
            },
        }
    }

    /// Two replicas are less work than three.
    fn check(self, topic: &Topic) -> io::Result<()> {
        let Self::Three(cluster) = self else { return Ok(()) };
        let in_sync =
            cluster.running().next().and_then(|node| leaders(node.at, topic, cluster.running().count()));
        in_sync.map(drop).ok_or_else(|| io::Error::other("a replica fell out of sync"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_quantile_is_divided_by_the_same_quantile_of_quiet() {
        let quiet = vec![("p50_ms", 0.5), ("p90_ms", 1.0), ("p99_ms", 2.0), ("held_percent", 100.0)];
        let loud = vec![("p50_ms", 1.0), ("p90_ms", 3.0), ("p99_ms", 8.0), ("held_percent", 50.0)];
        let expected = [("p50_times_quiet", 2.0), ("p90_times_quiet", 3.0), ("p99_times_quiet", 4.0)];
        assert_eq!(with_ratios(loud, &quiet)[4..], expected);
    }
}
