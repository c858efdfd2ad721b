//! Measures a small producer on one broker of a large cluster, alone and while that cluster's tools do their
//! ordinary work.
//!
//! One server runs at a time, since an idle Kafka of this size would disturb the other's tail. No round is
//! left out or taken again.

mod population;
mod tools;

use std::io;
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::Duration;

pub use population::Sizes;

use super::{Cluster, NODES_COUNT};
use crate::clock::SECOND;
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::rig::baseline::Baseline;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::{Figures, latencies};
use crate::rig::servers::Server;
use crate::rig::{Setup, with_usage};
use crate::sys;
use tools::Tool;

pub struct Run {
    pub setup: Setup,
    pub rows: Vec<Row>,
    pub sizes: Sizes,
    /// With 0, only the tools' requests are timed.
    pub rounds: usize,
    /// Of a round beside the tools. A round alone has half.
    pub seconds: f64,
    pub baseline: Baseline,
    /// A second binary of Corelog.
    pub before: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Row {
    One,
    Three,
}

/// A populated cluster. The first node gets all requests.
struct Subject {
    cluster: Cluster,
    topic: Topic,
    tools: Vec<Tool>,
}

pub const ROWS: [Row; 2] = [Row::One, Row::Three];
pub(crate) const COMMAND: &str = "fleet";
pub(crate) const ALONE: &str = "alone";
pub(crate) const BESIDE: &str = "beside the tools";
/// The result's field that is `true` if Kafka had ZGC.
pub(crate) const HAS_ZGC: &str = "has_zgc";
const BASELINE: &str = "baseline";
const RATE: f64 = 500.0;
/// A warm-up has this rate, and the tools' requests this many times as often.
const WARM_RATE: f64 = 3000.0;
const WARM_HASTE: f64 = 8.0;
const WARM_PASS_SECONDS: f64 = 15.0;
const CORELOG_WARM_SECONDS: f64 = 2.0;
/// The start of a round that does not count, in nanoseconds.
const LEAD: u64 = SECOND / 5;
const IDLE_REQUESTS: usize = 7;
const IDLE_PAUSE: Duration = Duration::from_millis(30);
const P999_OF_ALL: &str = "p999_of_all_rounds_ms";

const SETTINGS: [(&str, &str); 7] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
    ("auto.leader.rebalance.enable", "false"),
    // As `population` creates it. Kafka goes by this config, and not by the topic.
    ("offsets.topic.num.partitions", "4"),
    // A node that creates thousands of logs may miss heartbeats, and the large group's members send none.
    ("broker.session.timeout.ms", "60000"),
    ("group.consumer.session.timeout.ms", "3600000"),
    ("group.consumer.max.session.timeout.ms", "3600000"),
];

impl Row {
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Self::One => "one".to_owned(),
            Self::Three => "three".to_owned(),
        }
    }

    pub(crate) fn label(self) -> &'static str {
        if self == Self::One { "one node" } else { "three replicas" }
    }

    pub(crate) fn title(self, case: &str) -> String {
        format!("{}, {case}", self.label())
    }
}

/// Returns the report, and the subjects that failed. The others are measured all the same.
pub fn compare(run: &Run) -> io::Result<(Report, Vec<String>)> {
    let method = format!(
        "A producer sends {RATE} records of 100 bytes a second on six connections, with `acks=all`; latency counts from \
         when a record was due. {} With three replicas, two more nodes follow all partitions of the first, and the \
         clients are super users. All nodes share all CPUs and have their default threads.\n\nThe tools send {}. A round lasts {} s beside them, and half \
         of that alone; every round counts. Before the rounds, each tool's request is timed {IDLE_REQUESTS} times on the \
         otherwise idle node.",
        run.sizes.describe(),
        tools::describe(),
        run.seconds
    );
    let mut report = run.setup.begin(COMMAND, "A small producer beside a large cluster's tools", &method)?;
    report.baseline = Some(run.baseline);
    report.fields[HAS_ZGC] = run.setup.has_zgc.into();
    if run.setup.has_zgc {
        "Here it has ZGC and a heap of 2g instead.".clone_into(&mut report.kafka_method);
    }
    bench::raise_open_files_limit();
    let before = run.before.clone().map(|corelog| Setup { corelog, ..run.setup.clone() });
    let mut failed = Vec::new();
    for &row in &run.rows {
        for quantity in ["p999_ms", P999_OF_ALL] {
            report.goal(row.title(BESIDE), quantity, Against::Kafka, AtMost(0.5));
        }
        for chore in &tools::CHORES {
            report.goal(row.title("idle"), chore.quantity, Against::Side(BASELINE), AtMost(1.5));
        }
        let own = run.setup.brokers().map(|server| (server.name(), server, &run.setup));
        for (side, server, setup) in own.chain(before.iter().map(|setup| (BASELINE, Server::Corelog, setup)))
        {
            let setup = Setup { dir: setup.dir.join(format!("{}-{side}", row.name())), ..setup.clone() };
            std::fs::create_dir_all(&setup.dir)?;
            if let Err(error) = measure(run, &setup, server, (row, side), &mut report) {
                let subject = row.title(side);
                println!("FAILED: {subject}: {error}");
                let cause = error.to_string();
                report.note(format!("Incomplete: {subject}: {}", cause.lines().next().unwrap_or_default()));
                failed.push(subject);
            }
            std::fs::remove_dir_all(&setup.dir)?;
        }
    }
    Ok((report, failed))
}

fn measure(
    run: &Run,
    setup: &Setup,
    server: Server,
    (row, side): (Row, &str),
    report: &mut Report,
) -> io::Result<()> {
    let began = crate::clock::now();
    let count = if row == Row::One { 1 } else { NODES_COUNT };
    let cluster = Cluster::start_nodes(setup, server, count, |plan| {
        plan.set(SETTINGS);
        // Until a quorum has formed, its authorizer lets only super users through.
        plan.set((row == Row::Three).then_some(("super.users", "User:ANONYMOUS")));
    })?;
    let (topic, _others) = population::populate(&cluster, run.sizes)?;
    let subject = Subject { tools: tools::prepare(cluster.node(0)?.at, run.sizes)?, cluster, topic };
    sys::sync_filesystem(&std::fs::File::open(&setup.dir)?)?;
    println!("{side:8} {}: set up in {:.0} s", row.name(), crate::clock::seconds_since(began));

    let warm = |seconds| subject.round(seconds, WARM_RATE, Some(WARM_HASTE)).map(drop);
    if server == Server::Corelog {
        warm(CORELOG_WARM_SECONDS)?;
    }
    let nodes: Vec<_> = subject.cluster.running().collect();
    let mut warmed =
        run.baseline.warm_on(&nodes, || warm(WARM_PASS_SECONDS.min(run.baseline.warm_seconds_max)))?;
    for figures in subject.time_tools()? {
        report.add(row.title("idle"), side, &figures);
    }
    let mut cases = [(ALONE, run.seconds / 2.0, None), (BESIDE, run.seconds, Some(1.0))]
        .map(|case| (case, Outcome::default()));
    for _ in 0..run.rounds {
        for ((case, seconds, haste), all) in &mut cases {
            let (outcome, figures) = warmed.during(|| subject.round(*seconds, RATE, *haste))?;
            report.add(row.title(case), side, &figures);
            report.set_seconds(row.title(case), *seconds);
            all.add(&outcome);
        }
    }
    for ((case, ..), all) in cases.iter().filter(|_| run.rounds > 0) {
        report.add(row.title(case), side, &[(P999_OF_ALL, all.quantile_ms(0.999))]);
    }
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

impl Subject {
    /// Runs the producer, and with `haste` the tools at that many times their pace.
    fn round(&self, seconds: f64, rate: f64, haste: Option<f64>) -> io::Result<(Outcome, Figures)> {
        let at = self.cluster.node(0)?.at;
        let until = Until::Time { warm: LEAD, counted: (seconds * SECOND as f64) as u64 };
        let load = ProduceLoad {
            rate: Some(rate),
            ..ProduceLoad::new(at, self.topic.clone(), Batch::new(1, 100), until)
        };
        let pids: Vec<u32> = self.cluster.running().map(|node| node.pid).collect();
        std::thread::scope(|scope| {
            let tools = haste.into_iter().flat_map(|haste| self.tools.iter().map(move |tool| (tool, haste)));
            let tools = tools.map(|(tool, haste)| {
                let (stop_on_drop, stop) = mpsc::channel();
                (stop_on_drop, scope.spawn(move || tool.repeat(at, haste, &stop)))
            });
            let (stops, tools): (Vec<_>, Vec<_>) = tools.collect();
            let producer = scope.spawn(|| {
                let mut outcome = Outcome::default();
                let figures = with_usage(&pids, std::process::id(), |on_window| {
                    // Otherwise the producer's own wait for a CPU counts as the broker's. This needs root.
                    if let Err(error) = sys::set_realtime_priority() {
                        println!("the producer has no real-time priority: {error}");
                    }
                    outcome = produce::run_sleeping(&load, on_window)?;
                    Ok(latencies(&outcome))
                })?;
                Ok((outcome, figures))
            });
            let result = producer.join().expect("the producer does not panic");
            drop(stops);
            tools.into_iter().try_for_each(|tool| tool.join().expect("a tool does not panic"))?;
            result
        })
    }

    /// Several times, the milliseconds that each tool's request takes.
    fn time_tools(&self) -> io::Result<Vec<Figures>> {
        let mut times = vec![Figures::new(); IDLE_REQUESTS];
        for tool in &self.tools {
            let mut connection = tools::connect(self.cluster.node(0)?.at)?;
            // The first response also grows the buffers of both ends.
            tool.call(&mut connection)?;
            for figures in &mut times {
                std::thread::sleep(IDLE_PAUSE);
                figures.push((tool.chore.quantity, tool.call(&mut connection)?.as_secs_f64() * 1e3));
            }
        }
        Ok(times)
    }
}
