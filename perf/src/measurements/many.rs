//! Measures a broker with many partitions: the time until all accept records, the idle CPU usage, a clean
//! shutdown and the restart. The reference is the time that the file system alone takes to create the same
//! directories.
//!
//! A steady load alternates between this server and a server with 16 partitions, because the machine's own
//! latency changes within minutes.

use std::collections::BTreeMap;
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
use crate::measurements::cluster;
use crate::rig::Setup;
use crate::rig::baseline::Baseline;
use crate::rig::machine::CpuUsage;
use crate::rig::pauses;
use crate::rig::report::Report;
use crate::rig::results::tail;
use crate::rig::servers::{RunningServer, Server};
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
    /// Partitions with three replicas on three nodes of Corelog; 0 leaves those rows out.
    pub cluster_partitions: usize,
}

const RATE: f64 = 1000.0;
const IDLE: Duration = Duration::from_secs(20);
const TIMEOUT: u64 = 300 * SECOND;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { setup, topics, partitions, rounds, .. } = run;
    let method = format!(
        "{topics} topics of {partitions} partitions, one after the other. *Bare* is the file system \
         alone: the same directories with the same files, made and synced together, in the same minute. A start lasts until the \
         first record. The steady loads of {RATE} produces a second have {rounds} rounds, taken in turn on this server and on one \
         of the same kind with 16 partitions (*few*)."
    );
    let mut report = setup.begin("many", "Many partitions", &method)?;
    report.kafka_method = format!(
        "It gets at most {} of the topics, and is warmed only for the steady loads.",
        run.kafka_topics
    );
    report.baseline = Some(run.baseline);
    for server in setup.brokers().filter(|server| run.topics_of(*server) > 0) {
        let result = measure_server(run, server, &mut report);
        fs::remove_dir_all(setup.dir.join(server.name()))?;
        result?;
    }
    if run.cluster_partitions > 0 && setup.servers.contains(&Server::Corelog) {
        cluster::partitions::measure(setup, run.cluster_partitions, &mut report)?;
    }
    Ok(report)
}

fn measure_server(run: &Run, server: Server, report: &mut Report) -> io::Result<()> {
    let [plan_of_few, plan] =
        ["few", "many"].map(|name| run.setup.plan(&format!("{}/{name}", server.name()), None));
    let mut plan_of_few = plan_of_few?;
    let mut plan = plan?;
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
    for name in &names {
        produce_to_all(&mut connection, name, run.partitions)?;
        report.add("topic by topic", server, &[("accepted_s", seconds_since(begin))]);
    }
    let accepted = seconds_since(begin);
    let bare = bare(&plan.dir.join("data"), &plan.dir.join("bare"), "many-")?;
    let before = CpuUsage::of(running.pid, "");
    std::thread::sleep(IDLE);
    let idle = CpuUsage::of(running.pid, "").since(before).percent_of(IDLE.as_secs_f64());
    let count = names.len() as f64 * f64::from(run.partitions);
    let figures = [
        ("partitions", count),
        ("bare_s", bare),
        ("created_s", created),
        ("accepted_s", accepted),
        ("idle_percent", idle),
    ];
    report.add("node", server, &figures);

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
    for _ in 0..run.rounds {
        for (quantity, node, topic) in
            [("few_p999_ms", &beside, &few_topic), ("p999_ms", &running, &many_topic)]
        {
            let outcome =
                pauses::probed(|_| warmed.during(|| produce_small(node, topic, Some(RATE), run.seconds)))?;
            report.add("steady", server, &tail(quantity, &outcome, 0.999));
        }
    }
    beside.stop()?;

    let begin = clock::now();
    running.stop()?;
    let stop = seconds_since(begin);
    let running = server.start_until(&plan, |at| produce_to_all(&mut connect(at)?, &names[0], 1))?;
    report.add("node", server, &[("stop_s", stop), ("start_s", running.first_use as f64 / 1e9)]);
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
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
    let load = ProduceLoad::new(running.at, topic.clone(), Batch::new(1, 100), Until::seconds(seconds));
    produce::run(&ProduceLoad { connections: 4, rate, ..load })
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
