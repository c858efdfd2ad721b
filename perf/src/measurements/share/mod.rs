//! Share groups against a warmed Kafka: acknowledged records a second on one partition, the time from produce
//! to delivery, and the memory of an idle share-partition.
//!
//! Every load has a new group, whose start offset is set with AlterShareGroupOffsets. Members do not join it:
//! a partition's leader serves any member id, and heartbeats are not what is measured.

mod consumers;

use std::io;

use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use serde_json::json;

use crate::clock::{self, SECOND};
use crate::generator::produce;
use crate::generator::template::{Batch, Topic};
use crate::measurements::transactions::{check_code, retry};
use crate::rig::baseline::Baseline;
use crate::rig::pauses;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::results::{Figures, tail};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, machine};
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

const VALUE_SIZE: usize = 100;
const BATCH_RECORDS_COUNT: u64 = 100;
/// Records per second in the latency measurement.
const RATE: f64 = 1000.0;
const IDLE_PARTITIONS_COUNT: i32 = 50;
const DELIVERY: &str = "produce to delivery";
const DRAINS: [(&str, Shape); 3] = [
    ("1 consumer", Shape::DEFAULT),
    ("100 consumers", Shape { consumers: 100, ..Shape::DEFAULT }),
    ("100 consumers of 10 records", Shape { consumers: 100, records_max: 10, is_exact: true }),
];

pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { rounds, seconds, backlog_batches_count, .. } = run;
    let method = format!(
        "The server has one CPU and the consumers the other. {rounds} rounds of {seconds} s. Consumers drain one partition with \
         {backlog_batches_count} batches of {BATCH_RECORDS_COUNT} records of {VALUE_SIZE} bytes, 500 records a fetch unless \
         stated, and accept them with their next fetch. Latency is that of one consumer behind a producer of {RATE} single \
         records a second. Memory is that of each of {} idle share-partitions.",
        run.idle_groups_count * IDLE_PARTITIONS_COUNT as usize
    );
    let mut report = run.setup.begin("share", "Share groups", &method)?;
    report.baseline = Some(run.baseline);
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
            for (row, figures) in warmed.during(|| round(run, &running, &backlog, run.seconds))? {
                report.add(row, server, &figures);
            }
        }
        report.warm_ups.extend(warmed.warm_up());
        running.discard()?;
        if server == Server::Corelog {
            // A new process has no freed memory that would hide the growth.
            let running = start(run, server)?;
            report.add("idle", server, &[("resident_bytes", idle_bytes(&running, run.idle_groups_count)?)]);
            running.discard()?;
        }
    }
    for (row, _) in DRAINS.into_iter().filter(|(_, shape)| !shape.is_exact) {
        report.goal(row, "records_per_s", Against::Kafka, AtLeast(4.0));
        report.goal(row, "records_per_cpu_s", Against::Kafka, AtLeast(4.0));
    }
    report.goal(DELIVERY, "p99_us", Against::Kafka, AtMost(0.2));
    report.goal("idle", "resident_bytes", Against::Nothing, AtMost(1024.0));
    add_fields(&mut report);
    Ok(report)
}

fn add_fields(report: &mut Report) {
    let rates = DRAINS.map(|(row, _)| {
        [(row, "records_per_s", "records/s"), (row, "records_per_cpu_s", "records per CPU second")]
    });
    let times = [(DELIVERY, "p50_us", "p50 in µs"), (DELIVERY, "p99_us", "p99 in µs")];
    for (row, quantity, name) in rates.into_iter().flatten().chain(times) {
        let [corelog, kafka] = [Server::Corelog, Server::Kafka].map(|it| report.values(row, it, quantity));
        report.push("rows", json!({ "name": format!("{row}, {name}"), "corelog": corelog, "kafka": kafka }));
    }
    report.fields["idle_share_partition_bytes"] =
        json!(report.median("idle", Server::Corelog, "resident_bytes"));
}

fn start(run: &Run, server: Server) -> io::Result<RunningServer> {
    let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
    run.baseline.tune(&mut plan);
    let keys = ["share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"];
    plan.set(keys.map(|key| (key, "1")));
    server.start(&plan)
}

/// Creates a topic with `batches_count` batches in each partition.
fn fill(running: &RunningServer, partitions: i32, batch: Batch, batches_count: u64) -> io::Result<Topic> {
    let topic = create_topic(&mut connect(running.at)?, "share", partitions)?;
    produce::fill(running.at, &topic, batch, batches_count as usize).map(|()| topic)
}

/// A new group that starts at the beginning of the topic.
fn new_group(running: &RunningServer, topic: &Topic) -> io::Result<String> {
    let group = format!("perf-{}", clock::now());
    let mut connection = connect(running.at)?;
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
fn round(
    run: &Run,
    running: &RunningServer,
    backlog: &Topic,
    seconds: f64,
) -> io::Result<Vec<(&'static str, Figures)>> {
    let duration = (seconds * SECOND as f64) as u64;
    let mut rows = Vec::new();
    for (name, shape) in DRAINS {
        let mut records = 0;
        let mut elapsed = 0;
        let mut cpu_seconds = 0.0;
        // A server that drains the backlog early gets another group.
        while elapsed < duration {
            let consumers = Consumers::connect(running.at, &new_group(running, backlog)?, backlog, shape)?;
            let begin = clock::now();
            let cpu_before = sys::cpu_seconds(running.pid)?;
            records +=
                consumers.drain(run.backlog_batches_count * BATCH_RECORDS_COUNT, duration - elapsed)?;
            elapsed += clock::now() - begin;
            cpu_seconds += sys::cpu_seconds(running.pid)? - cpu_before;
        }
        let rate = records as f64 * SECOND as f64 / elapsed as f64;
        rows.push((name, vec![("records_per_s", rate), ("records_per_cpu_s", records as f64 / cpu_seconds)]));
    }
    let topic = create_topic(&mut connect(running.at)?, "share", 1)?;
    let consumers = Consumers::connect(running.at, &new_group(running, &topic)?, &topic, Shape::DEFAULT)?;
    let outcome = pauses::probed(|_| consumers.follow(running.at, &topic, RATE, duration))?;
    rows.push((
        DELIVERY,
        [vec![("p50_us", outcome.quantile(0.5) as f64)], tail("p99_us", &outcome, 0.99)].concat(),
    ));
    Ok(rows)
}

/// The growth of resident memory for each share-partition that has delivered a record, has had it accepted,
/// and is still in a session.
fn idle_bytes(running: &RunningServer, groups_count: usize) -> io::Result<f64> {
    let topic = fill(running, IDLE_PARTITIONS_COUNT, Batch::new(1, VALUE_SIZE), 1)?;
    let groups: Vec<String> =
        (0..=groups_count).map(|_| new_group(running, &topic)).collect::<io::Result<_>>()?;
    let mut connection = connect(running.at)?;
    let mut before_kib = None;
    for group in &groups {
        let mut request = Shape::DEFAULT.request(group, &topic);
        request.max_wait_ms = 0;
        let deadline = clock::now() + 30 * SECOND;
        let mut count = 0;
        let mut acquired = 0;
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
