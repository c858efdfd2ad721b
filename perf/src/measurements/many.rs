//! Measures a broker with many partitions: the time until all accept records, the idle CPU usage, a clean
//! shutdown and the restart. The reference is the time that the file system alone takes to create the same
//! directories.
//!
//! A steady load alternates between this server and a server with 16 partitions, because the machine's own
//! latency changes within minutes.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use client::Connection;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use crate::clock::{self, SECOND, seconds_since};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::rig::Setup;
use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::machine::CpuUsage;
use crate::rig::report::{self, RunInfo};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::table::Table;
use crate::rig::workload::{connect, create_topic};
use crate::sys;

#[derive(Clone, Debug)]
pub struct Run {
    /// The file system's reference time is measured for each selected broker.
    pub setup: Setup,
    /// The tuning, and the warm-up before the steady loads.
    pub baseline: Baseline,
    pub topics: usize,
    /// Kafka gets fewer topics, because it takes ten minutes for 10,000 partitions.
    pub kafka_topics: usize,
    /// Partitions per topic.
    pub partitions: i32,
    /// How long each steady load lasts.
    pub seconds: f64,
    /// How often the steady load is measured on each of the two servers.
    pub rounds: usize,
}

/// The results of one server. Times are in seconds.
#[derive(Clone, Debug)]
pub struct Measurement {
    pub server: Server,
    /// The time that the file system alone takes to create and sync the directories.
    pub bare: f64,
    /// The time from the first CreateTopics request to the last response.
    pub created: f64,
    /// For each topic in order, the time from the first CreateTopics until all its partitions have accepted a
    /// record.
    pub accepted: Vec<f64>,
    /// The share of one CPU that the server uses without requests.
    pub idle: f64,
    /// Small produces at a steady rate on a server with sixteen partitions, round by round.
    pub few: Vec<Outcome>,
    /// Small produces to a large topic on the server with many partitions, round by round.
    pub many: Vec<Outcome>,
    pub stop: f64,
    /// The time from process start to the first acknowledged record.
    pub start: f64,
    pub warm_up: Option<WarmUp>,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    results: Vec<Measurement>,
}

const RATE: f64 = 1000.0;
const IDLE: Duration = Duration::from_secs(20);
const TIMEOUT: u64 = 300 * SECOND;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let info = setup.begin()?;
    let mut report = Report { info, run: run.clone(), results: Vec::new() };
    for server in setup.brokers() {
        let result = measure_server(run, server);
        fs::remove_dir_all(setup.dir.join(server.name()))?;
        let result = result?;
        println!("{}", result.line());
        report.results.push(result);
    }
    Ok(report)
}

fn measure_server(run: &Run, server: Server) -> io::Result<Measurement> {
    let [plan_of_few, plan] =
        ["few", "many"].map(|name| run.setup.plan(&format!("{}/{name}", server.name()), None));
    let (mut plan_of_few, mut plan) = (plan_of_few?, plan?);
    run.baseline.tune(&mut plan_of_few);
    run.baseline.tune(&mut plan);
    let running = server.start(&plan)?;
    let mut connection = connect(running.at)?;

    let begin = clock::now();
    let names: Vec<String> = (0..run.topics_of(server)).map(|number| format!("many-{number}")).collect();
    let mut topics = Vec::new();
    for name in &names {
        let id = create_large_topic(&mut connection, name, run.partitions)?;
        topics.push(Topic { id, name: name.clone(), partitions: run.partitions });
    }
    let created = seconds_since(begin);
    let mut accepted = Vec::new();
    for name in &names {
        produce_to_all(&mut connection, name, run.partitions)?;
        accepted.push(seconds_since(begin));
    }
    let bare = bare(&plan.dir.join("data"), &plan.dir.join("bare"), "many-")?;
    let before = CpuUsage::of(running.pid, "");
    std::thread::sleep(IDLE);
    let idle = CpuUsage::of(running.pid, "").since(before).percent_of(IDLE.as_secs_f64()) / 100.0;

    let beside = server.start(&plan_of_few)?;
    let few_topic = create_topic(&mut connect(beside.at)?, "few", 16)?;
    let many_topic = topics.swap_remove(topics.len() - 1);
    let mut warmed = run.baseline.warm_on(&[&beside, &running], || {
        // At the steady rate alone, the compiler would look idle before the request path is hot.
        for rate in [None, Some(RATE)] {
            produce_small(&beside, &few_topic, rate, run.baseline.workload_seconds(4))?;
            produce_small(&running, &many_topic, rate, run.baseline.workload_seconds(4))?;
        }
        Ok(())
    })?;
    let (mut few, mut many) = (Vec::new(), Vec::new());
    for _ in 0..run.rounds {
        few.push(warmed.during(|| produce_small(&beside, &few_topic, Some(RATE), run.seconds))?);
        many.push(warmed.during(|| produce_small(&running, &many_topic, Some(RATE), run.seconds))?);
    }
    beside.stop()?;

    let begin = clock::now();
    running.stop()?;
    let stop = seconds_since(begin);
    let running = server.start_until(&plan, |at| produce_to_all(&mut connect(at)?, &names[0], 1))?;
    let start = running.first_use as f64 / 1e9;
    Ok(Measurement {
        server,
        bare,
        created,
        accepted,
        idle,
        few,
        many,
        stop,
        start,
        warm_up: warmed.warm_up(),
    })
}

impl Run {
    fn topics_of(&self, server: Server) -> usize {
        if server == Server::Kafka { self.kafka_topics.min(self.topics) } else { self.topics }
    }
}

fn produce_small(
    running: &RunningServer,
    topic: &Topic,
    rate: Option<f64>,
    seconds: f64,
) -> io::Result<Outcome> {
    let counted = (seconds * SECOND as f64) as u64;
    produce::run(&ProduceLoad {
        at: running.at.into(),
        topic: topic.clone(),
        batch: Batch::new(1, 100),
        connections: 4,
        in_flight: 5,
        producers: Vec::new(),
        rate,
        until: Until::Time { warm: counted / 4, counted },
    })
}

pub(crate) fn create_large_topic(
    connection: &mut Connection,
    name: &str,
    partitions: i32,
) -> io::Result<protocol::Uuid> {
    connection.set_timeout(Duration::from_nanos(TIMEOUT)).map_err(io::Error::other)?;
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 300_000, ..CreateTopicsRequest::default() };
    let response = connection.call_highest(&request).map_err(io::Error::other)?;
    match response.topics.first().map(|entry| (entry.error_code, entry.topic_id)) {
        Some((0, id)) => Ok(id),
        other => Err(io::Error::other(format!("{name} was not made: {other:?}"))),
    }
}

/// Produces one record to each of a topic's first `partitions` partitions, and retries until all succeed.
pub(crate) fn produce_to_all(connection: &mut Connection, name: &str, partitions: i32) -> io::Result<()> {
    const VERSION: i16 = 9;
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(clock::wall_ms()), None, Some(b"first"), []);
    let batch = batch.finish();
    let deadline = clock::now() + TIMEOUT;
    let mut left: Vec<i32> = (0..partitions).collect();
    while !left.is_empty() {
        let entries =
            left.iter().map(|&index| PartitionProduceData { index, records: Some((&batch[..]).into()) });
        let topic = TopicProduceData {
            name: name.into(),
            partition_data: entries.collect(),
            ..TopicProduceData::default()
        };
        let request =
            ProduceRequest { acks: 1, timeout_ms: 30_000, topic_data: vec![topic], ..Default::default() };
        let response = connection.call(&request, VERSION).map_err(io::Error::other)?;
        let entries = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        left = entries.filter(|entry| entry.error_code != 0).map(|entry| entry.index).collect();
        if clock::now() > deadline {
            return Err(io::Error::other(format!("{} partitions of {name} take nothing", left.len())));
        }
        if !left.is_empty() {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    Ok(())
}

/// How long the filesystem takes to make the same directories with the same files, and to sync them together.
fn bare(data: &Path, copy: &Path, begin_of_name: &str) -> io::Result<f64> {
    let mut dirs: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for dir in fs::read_dir(data)? {
        let dir = dir?;
        if dir.file_name().to_string_lossy().starts_with(begin_of_name) {
            for file in fs::read_dir(dir.path())? {
                let file = file?;
                // Kafka's preallocated index files are sparse, so they are copied as empty files.
                let content = if file.metadata()?.len() < 4096 { fs::read(file.path())? } else { Vec::new() };
                dirs.entry(dir.file_name()).or_default().push((file.file_name(), content));
            }
        }
    }
    fs::create_dir_all(copy)?;
    sys::sync_filesystem(&fs::File::open(copy)?)?;
    let begin = clock::now();
    for (name, files) in &dirs {
        let dir = copy.join(name);
        fs::create_dir(&dir)?;
        for (file, content) in files {
            fs::write(dir.join(file), content)?;
        }
    }
    sys::sync_filesystem(&fs::File::open(copy)?)?;
    Ok(seconds_since(begin))
}

/// The median of the p99.9s, in microseconds.
fn p999(rounds: &[Outcome]) -> u64 {
    let mut each: Vec<u64> = rounds.iter().map(|outcome| outcome.quantile(0.999)).collect();
    each.sort_unstable();
    each.get(each.len() / 2).copied().unwrap_or_default()
}

impl Measurement {
    fn accepted_all(&self) -> f64 {
        self.accepted.iter().copied().fold(self.created, f64::max)
    }

    #[must_use]
    pub fn line(&self) -> String {
        format!(
            "{:<8} bare {:.2} s, answered {:.2} s, accepted {:.2} s, idle {:.2} %, p99.9 {} us of {} us, stop {:.2} s, start {:.2} s",
            self.server.name(),
            self.bare,
            self.created,
            self.accepted_all(),
            100.0 * self.idle,
            p999(&self.many),
            p999(&self.few),
            self.stop,
            self.start,
        )
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Many partitions";
    const FILE_STEM: &'static str = "many";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { topics, partitions, rounds, .. } = &self.run;
        writeln!(
            out,
            "{topics} topics of {partitions} partitions, one after the other. *Bare* is the filesystem alone: the same directories \
             with the same files, made and synced together, in the same minute. In brackets what part of that. The steady loads \
             are medians of {rounds} rounds, taken in turn on this server and on one of the same kind with 16 partitions. \
             Kafka is warmed for those; its other figures are of a new JVM.\n"
        )?;
        if self.results.iter().any(|result| self.run.topics_of(result.server) < *topics) {
            let count = self.run.topics_of(Server::Kafka);
            writeln!(out, "Kafka has {count} of the topics: with all of them it takes over ten minutes.\n")?;
        }
        let row = |title: &str, cell: &dyn Fn(&Measurement) -> String| -> Vec<String> {
            std::iter::once(title.to_owned()).chain(self.results.iter().map(cell)).collect()
        };
        let mut table = Table::begin(out, row("", &|result| result.server.name().to_owned()));
        type Time = fn(&Measurement) -> f64;
        let times: [(&str, Time); 5] = [
            ("bare", |result| result.bare),
            ("all topics made", |result| result.created),
            ("all partitions take records", Measurement::accepted_all),
            ("a clean stop", |result| result.stop),
            ("a start to the first record", |result| result.start),
        ];
        for (title, time) in times {
            table.push(row(title, &|result| {
                format!("{:.2} s ({:.2})", time(result), time(result) / result.bare)
            }));
        }
        table.push(row("topic by topic", &|result| {
            let times: Vec<String> = result.accepted.iter().map(|time| format!("{time:.1}")).collect();
            format!("{} s", times.join(" "))
        }));
        table.push(row("idle, of one CPU", &|result| format!("{:.2} %", 100.0 * result.idle)));
        let title = format!("p99.9 of {RATE} produces a second, with 16 partitions");
        table.push(row(&title, &|result| format!("{} us", p999(&result.few))));
        table.push(row(&format!("the same over {partitions}, with all"), &|result| {
            let (few, many) = (p999(&result.few), p999(&result.many));
            format!("{many} us ({:.2})", many as f64 / few.max(1) as f64)
        }));
        table.push(row("round by round, with 16 and with all", &|result| {
            let pairs = result.few.iter().zip(&result.many);
            let pairs = pairs.map(|(few, many)| format!("{}/{}", few.quantile(0.999), many.quantile(0.999)));
            format!("{} us", pairs.collect::<Vec<_>>().join(" "))
        }));
        self.run.baseline.put_section(out, self.results.iter().find_map(|result| result.warm_up).as_slice())
    }
}
