//! Share groups against a warmed Kafka: acknowledged records a second on one partition, the time from produce
//! to delivery, and the memory of an idle share-partition.
//!
//! Every load has a new group, whose start offset is set with AlterShareGroupOffsets. Members do not join it:
//! a partition's leader serves any member id, and heartbeats are not what is measured.

mod consumers;

use std::fmt::Write;
use std::fs;
use std::io;

use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use serde_json::{Value, json};

use crate::clock::{self, SECOND};
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::measurements::transactions::{check_code, retry};
use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::machine;
use crate::rig::report::{self, RunInfo};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup};
use crate::sys::{self, Cpus};
use consumers::{Consumers, Shape};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub rounds: usize,
    /// The duration of each load.
    pub seconds: f64,
    pub backlog_batches_count: u64,
    /// Each group has [`IDLE_PARTITIONS_COUNT`] share-partitions.
    pub idle_groups_count: usize,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    samples: Vec<Sample>,
    idle_bytes: Option<f64>,
    warm_ups: Vec<WarmUp>,
}

/// One figure of one round.
#[derive(Clone, Debug)]
struct Sample {
    server: Server,
    name: String,
    value: f64,
    goal: Goal,
}

/// A bound on Corelog's median divided by Kafka's.
#[derive(Clone, Copy, Debug)]
enum Goal {
    None,
    AtLeast(f64),
    AtMost(f64),
}

const VALUE_SIZE: usize = 100;
const BATCH_RECORDS_COUNT: u64 = 100;
/// Records per second in the latency measurement.
const RATE: f64 = 1000.0;
const IDLE_PARTITIONS_COUNT: i32 = 50;
const IDLE_BYTES_MAX: f64 = 1024.0;
const DRAINS: [(&str, Shape); 3] = [
    ("1 consumer", Shape::DEFAULT),
    ("100 consumers", Shape { consumers: 100, ..Shape::DEFAULT }),
    ("100 consumers of 10 records", Shape { consumers: 100, records_max: 10, is_exact: true }),
];

pub fn compare(run: &Run) -> io::Result<Report> {
    let info = run.setup.begin()?;
    let mut report =
        Report { info, run: run.clone(), samples: Vec::new(), idle_bytes: None, warm_ups: Vec::new() };
    Cpus::one(GENERATOR_CPU).enter()?;
    for server in run.setup.brokers() {
        let running = start(run, server)?;
        let backlog = fill(
            &running,
            1,
            Batch::new(BATCH_RECORDS_COUNT as usize, VALUE_SIZE),
            run.backlog_batches_count,
        )?;
        // The internal topics are created now: waiting for them would make the compiler look idle in the
        // first pass.
        round(run, &running, &backlog, 0.1)?;
        let mut warmed = run.baseline.warm_on(&[&running], || {
            round(run, &running, &backlog, run.baseline.workload_seconds(DRAINS.len() + 1).min(run.seconds))
                .map(drop)
        })?;
        for _ in 0..run.rounds {
            for sample in warmed.during(|| round(run, &running, &backlog, run.seconds))? {
                println!("{:<8} {}: {:.0}", server.name(), sample.name, sample.value);
                report.samples.push(sample);
            }
        }
        report.warm_ups.extend(warmed.warm_up());
        discard(running)?;
        if server == Server::Corelog {
            // A new process has no freed memory that would hide the growth.
            let running = start(run, server)?;
            report.idle_bytes = Some(idle_bytes(&running, run.idle_groups_count)?);
            discard(running)?;
        }
    }
    Ok(report)
}

fn start(run: &Run, server: Server) -> io::Result<RunningServer> {
    let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
    run.baseline.tune(&mut plan);
    let keys = ["share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"];
    plan.settings.extend(keys.map(|key| (key, "1".to_owned())));
    server.start(&plan)
}

fn discard(running: RunningServer) -> io::Result<()> {
    let dir = running.plan().dir.clone();
    running.kill()?;
    fs::remove_dir_all(dir)
}

/// Creates a topic with `batches_count` batches in each partition.
fn fill(running: &RunningServer, partitions: i32, batch: Batch, batches_count: u64) -> io::Result<Topic> {
    let topic = create_topic(&mut connect(running.at)?, "share", partitions)?;
    let (at, connections, until) = (running.at.into(), partitions as usize, Until::Count(batches_count));
    let load =
        ProduceLoad { at, topic, batch, connections, in_flight: 4, producers: Vec::new(), rate: None, until };
    produce::run(&load)?;
    Ok(load.topic)
}

/// A new group that starts at the beginning of the topic.
fn new_group(running: &RunningServer, topic: &Topic) -> io::Result<String> {
    let (group, mut connection) = (format!("perf-{}", clock::now()), connect(running.at)?);
    let find = FindCoordinatorRequest { coordinator_keys: vec![group.clone().into()], ..Default::default() };
    retry(|| check_code(connection.call_highest(&find)?.coordinators[0].error_code))?;
    let partition =
        |partition_index| AlterShareGroupOffsetsRequestPartition { partition_index, start_offset: 0 };
    let partitions = (0..topic.partitions).map(partition).collect();
    let topics =
        vec![AlterShareGroupOffsetsRequestTopic { topic_name: topic.name.clone().into(), partitions }];
    let request = AlterShareGroupOffsetsRequest { group_id: group.clone().into(), topics };
    retry(|| {
        let response = connection.call(&request, 0)?;
        check_code(response.error_code)?;
        response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .try_for_each(|entry| check_code(entry.error_code))
    })?;
    Ok(group)
}

/// Runs every load once.
fn round(run: &Run, running: &RunningServer, backlog: &Topic, seconds: f64) -> io::Result<Vec<Sample>> {
    let (duration, mut samples) = ((seconds * SECOND as f64) as u64, Vec::new());
    let mut add = |name, value, goal| samples.push(Sample { server: running.server(), name, value, goal });
    for (name, shape) in DRAINS {
        let (mut records, mut elapsed, mut cpu_seconds) = (0, 0, 0.0);
        // A server that drains the backlog early gets another group.
        while elapsed < duration {
            let consumers = Consumers::connect(running.at, &new_group(running, backlog)?, backlog, shape)?;
            let (begin, cpu_before) = (clock::now(), sys::cpu_seconds(running.pid)?);
            records +=
                consumers.drain(run.backlog_batches_count * BATCH_RECORDS_COUNT, duration - elapsed)?;
            elapsed += clock::now() - begin;
            cpu_seconds += sys::cpu_seconds(running.pid)? - cpu_before;
        }
        let goal = if shape.is_exact { Goal::None } else { Goal::AtLeast(4.0) };
        add(format!("{name}, records/s"), records as f64 * SECOND as f64 / elapsed as f64, goal);
        add(format!("{name}, records per CPU second"), records as f64 / cpu_seconds, goal);
    }
    let topic = create_topic(&mut connect(running.at)?, "share", 1)?;
    let consumers = Consumers::connect(running.at, &new_group(running, &topic)?, &topic, Shape::DEFAULT)?;
    let outcome = consumers.follow(running.at, &topic, RATE, duration)?;
    add("produce to delivery, p50 in µs".to_owned(), outcome.quantile(0.5) as f64, Goal::None);
    add("produce to delivery, p99 in µs".to_owned(), outcome.quantile(0.99) as f64, Goal::AtMost(0.2));
    Ok(samples)
}

/// The growth of resident memory for each share-partition that has delivered a record, has had it accepted,
/// and is still in a session.
fn idle_bytes(running: &RunningServer, groups_count: usize) -> io::Result<f64> {
    let topic = fill(running, IDLE_PARTITIONS_COUNT, Batch::new(1, VALUE_SIZE), 1)?;
    let groups: Vec<String> =
        (0..=groups_count).map(|_| new_group(running, &topic)).collect::<io::Result<_>>()?;
    let (mut connection, mut before_kib) = (connect(running.at)?, None);
    for group in &groups {
        let mut request = Shape::DEFAULT.request(group, &topic);
        request.max_wait_ms = 0;
        let (deadline, mut count, mut acquired) = (clock::now() + 30 * SECOND, 0, 0);
        while count < IDLE_PARTITIONS_COUNT as u64 || acquired > 0 {
            if clock::now() > deadline {
                return Err(io::Error::other(format!("{group} has got only {count} records")));
            }
            let response = connection.call(&request, consumers::VERSION).map_err(io::Error::other)?;
            acquired = consumers::accept(&mut request, &response)?;
            count += acquired;
        }
        // The first group is not counted, because it allocates the state that all groups share.
        before_kib.get_or_insert_with(|| machine::resident_kib(running.pid));
    }
    let grown_kib = machine::resident_kib(running.pid).saturating_sub(before_kib.unwrap_or(0));
    Ok(grown_kib as f64 * 1024.0 / (groups_count as f64 * f64::from(IDLE_PARTITIONS_COUNT)))
}

impl Report {
    /// One sample of each figure, with the sorted values of Corelog and of Kafka.
    fn rows(&self) -> impl Iterator<Item = (&Sample, [Vec<f64>; 2])> {
        let is_first = |(index, sample): &(usize, &Sample)| {
            self.samples[..*index].iter().all(|it| it.name != sample.name)
        };
        self.samples.iter().enumerate().filter(is_first).map(|(_, first)| {
            let values = |server| {
                let samples = self.samples.iter().filter(|it| it.server == server && it.name == first.name);
                report::sorted(samples.map(|sample| sample.value).collect())
            };
            (first, [Server::Corelog, Server::Kafka].map(values))
        })
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Share groups";
    const FILE_STEM: &'static str = "share";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { rounds, seconds, backlog_batches_count, idle_groups_count, baseline, .. } = &self.run;
        writeln!(
            out,
            "The server has one CPU and the consumers the other. Medians and ranges of {rounds} rounds of {seconds} s. Consumers drain \
             one partition with {backlog_batches_count} batches of {BATCH_RECORDS_COUNT} records of {VALUE_SIZE} bytes, 500 records \
             a fetch unless stated, and accept them with their next fetch. Latency is that of one consumer behind a producer of \
             {RATE} single records a second.\n"
        )?;
        let mut table = Table::begin(out, cells!["", "Corelog", "Kafka", "ratio", "goal", "met?"]);
        for (sample, [corelog, kafka]) in self.rows() {
            let ratio =
                report::median(&corelog).zip(report::median(&kafka)).map(|(ours, theirs)| ours / theirs);
            let (goal, is_met) = match sample.goal {
                Goal::None => (String::new(), None),
                Goal::AtLeast(bound) => (format!("at least {bound}"), ratio.map(|ratio| ratio >= bound)),
                Goal::AtMost(bound) => (format!("at most {bound}"), ratio.map(|ratio| ratio <= bound)),
            };
            let (ratio, met) =
                (ratio.map_or(String::new(), |it| format!("{it:.2}")), is_met.map_or("", report::met));
            let (corelog, kafka) = (report::range(&corelog), report::range(&kafka));
            table.push(cells![sample.name, corelog, kafka, ratio, goal, met]);
        }
        if let Some(bytes) = self.idle_bytes {
            let (count, met) =
                (idle_groups_count * IDLE_PARTITIONS_COUNT as usize, report::met(bytes <= IDLE_BYTES_MAX));
            table.push(cells![
                format!("resident bytes for each of {count} idle share-partitions"),
                format!("{bytes:.0}"),
                "",
                "",
                format!("at most {IDLE_BYTES_MAX}"),
                met
            ]);
        }
        baseline.put_section(out, &self.warm_ups)
    }

    fn figures(&self) -> Option<Value> {
        let rows = self.rows().map(
            |(sample, [corelog, kafka])| json!({ "name": sample.name, "corelog": corelog, "kafka": kafka }),
        );
        Some(json!({
            "rows": rows.collect::<Vec<_>>(),
            "idle_share_partition_bytes": self.idle_bytes,
            "baseline": self.run.baseline.figures(&self.warm_ups),
        }))
    }
}
