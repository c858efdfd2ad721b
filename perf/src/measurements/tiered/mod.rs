//! Tiered storage: a catch-up from the remote tier and small produces beside it, on both brokers; on Corelog
//! alone, a store with latency, memory and a new replica.
//!
//! The brokers are compared on `LocalTieredStorage`, the one store that both have. Its files are in the page
//! cache, so the figures are those of the brokers and not of a disk.

mod alone;
mod bucket;
mod load;

use std::fmt::Write;
use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::report::{self, RunInfo, median, met, range, sorted};
use crate::rig::servers::{self, KAFKA_VERSION, Plan, Server};
use crate::rig::table::{Table, cells};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup};
use crate::sys::{self, Cpus};
use alone::{LATENCY_MS, NewReplica, OnS3, READERS_COUNT};
use load::{BATCH_SIZE, PARTITIONS_COUNT, PRODUCES_PER_SECOND, READ_BYTES_PER_SECOND, Tiered};

const CACHE_MIB: u64 = 256;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub rounds: usize,
    /// How long small produces are measured.
    pub seconds: f64,
    pub segment_size: usize,
    /// The remote segments of each partition; twice as many on S3.
    pub segments_count: usize,
    /// The number of segments for measuring the remote index's memory; a multiple of 1,000.
    pub metadata_segments_count: usize,
}

/// The measurements of one round on one broker.
#[derive(Clone, Copy, Debug)]
struct Sample {
    server: Server,
    catch_up_mb_per_second: f64,
    quiet_p99_us: f64,
    busy_p99_us: f64,
    has_priority: bool,
    read_mb_per_second: f64,
    copied_mb: f64,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    samples: Vec<Sample>,
    warm_ups: Vec<WarmUp>,
    /// The second value is the memory per remote segment, in bytes. `None` without Corelog.
    alone: Option<(OnS3, f64, NewReplica)>,
}

pub fn compare(run: &Run) -> io::Result<Report> {
    let info = run.setup.begin()?;
    let mut report =
        Report { info, run: run.clone(), samples: Vec::new(), warm_ups: Vec::new(), alone: None };
    let (own, store) = (Cpus::current()?, run.setup.dir.join("store"));
    let mut brokers = Vec::new();
    for server in run.setup.brokers() {
        let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
        run.baseline.tune(&mut plan);
        tiering(&mut plan);
        local_store(&mut plan, &store);
        if server == Server::Kafka {
            let jar = kafka_store_jar(&plan.kafka)?;
            plan.settings.push(("remote.log.storage.manager.class.path", jar));
        }
        let running = server.start(&plan)?;
        let topic = Tiered::create(run, running.at, PARTITIONS_COUNT)?;
        let tiered = Tiered::fill(run, running.at, topic, run.segments_count)?;
        let warmed = run.baseline.warm_on(&[&running], || {
            tiered.catch_up(running.at, |_| true)?;
            tiered.beside(run, &running, run.seconds).map(drop)
        })?;
        brokers.push((running, tiered, warmed));
    }
    Cpus::one(GENERATOR_CPU).enter()?;
    let mut speeds: Vec<(Server, f64)> = Vec::new();
    for _ in 0..run.rounds {
        for (running, tiered, warmed) in &mut brokers {
            sys::sync_filesystem(&fs::File::open(&store)?)?;
            let speed = warmed.during(|| tiered.catch_up(running.at, |_| true))?.megabytes_per_second();
            println!("{:<8} catch-up: {speed:.0} MB/s", running.server().name());
            speeds.push((running.server(), speed));
        }
        brokers.reverse();
    }
    // Kafka goes first and is then stopped: even when idle, its background tasks would be in the other
    // broker's p99.
    brokers.sort_by_key(|(running, ..)| running.server() != Server::Kafka);
    for (running, tiered, mut warmed) in brokers {
        for &(server, catch_up_mb_per_second) in speeds.iter().filter(|it| it.0 == running.server()) {
            let beside = warmed.during(|| tiered.beside(run, &running, run.seconds))?;
            let sample = Sample {
                server,
                catch_up_mb_per_second,
                quiet_p99_us: beside.quiet.quantile(0.99) as f64,
                busy_p99_us: beside.busy.quantile(0.99) as f64,
                has_priority: beside.has_priority,
                read_mb_per_second: beside.read_bytes_per_second / 1e6,
                copied_mb: beside.copied_bytes / 1e6,
            };
            let Sample { quiet_p99_us, busy_p99_us, .. } = sample;
            println!("{:<8} produce p99: {quiet_p99_us} us quiet, {busy_p99_us} us busy", server.name());
            report.samples.push(sample);
        }
        report.warm_ups.extend(warmed.warm_up());
        let dir = running.plan().dir.clone();
        running.kill()?;
        fs::remove_dir_all(dir)?;
    }
    if run.setup.servers.contains(&Server::Corelog) {
        fs::remove_dir_all(&store)?;
        let on_s3 = alone::on_s3(run)?;
        own.enter()?;
        report.alone = Some((on_s3, alone::bytes_per_segment(run)?, alone::new_replica(run)?));
    }
    own.enter()?;
    Ok(report)
}

/// Enables tiered storage, with task intervals of a fraction of a second.
fn tiering(plan: &mut Plan) {
    let settings = [
        ("remote.log.storage.system.enable", "true"),
        ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
        ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
        ("remote.log.manager.task.interval.ms", "100"),
        ("log.retention.check.interval.ms", "300"),
        ("log.initial.task.delay.ms", "100"),
    ];
    plan.settings.extend(settings.map(|(key, value)| (key, value.to_owned())));
    plan.settings.push(("rsm.config.fetch.chunk.cache.size", (CACHE_MIB << 20).to_string()));
}

fn local_store(plan: &mut Plan, dir: &Path) {
    let class = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
    plan.settings.push(("remote.log.storage.manager.class.name", class.to_owned()));
    plan.settings.push(("rsm.config.dir", dir.display().to_string()));
}

/// The jar with `LocalTieredStorage`, which comes with Kafka's own tests. `script` is the one that starts
/// Kafka.
fn kafka_store_jar(script: &Path) -> io::Result<String> {
    let folder = servers::output(Command::new(script.with_file_name("kafka-tests/run")).arg("libs"))?;
    Ok(format!("{}/kafka-storage-{KAFKA_VERSION}-test-fixtures.jar", folder.trim()))
}

impl Report {
    fn values(&self, server: Server, of: fn(&Sample) -> f64) -> Vec<f64> {
        sorted(self.samples.iter().filter(|sample| sample.server == server).map(of).collect())
    }

    fn put_goals(&self, out: &mut String) -> std::fmt::Result {
        writeln!(out)?;
        let mut table = Table::begin(out, cells!["goal", "measured", "met?"]);
        let middle = |server, of: fn(&Sample) -> f64| median(&self.values(server, of));
        let speed = |server| middle(server, |sample| sample.catch_up_mb_per_second);
        if let Some((ours, theirs)) = speed(Server::Corelog).zip(speed(Server::Kafka)) {
            let ratio = ours / theirs;
            table.push(cells![
                "catch-up at least 1.5 times as fast as Kafka's",
                format!("{ratio:.2} x"),
                met(ratio >= 1.5)
            ]);
        }
        if let Some(ratio) = middle(Server::Corelog, |sample| sample.busy_p99_us / sample.quiet_p99_us) {
            table.push(cells![
                "p99 of produces at most twice its quiet value",
                format!("{ratio:.2} x"),
                met(ratio <= 2.0)
            ]);
        }
        let Some((on_s3, segment_bytes, replica)) = &self.alone else { return Ok(()) };
        let [without, with] =
            [&on_s3.without_latency, &on_s3.with_latency].map(|speeds| sorted(speeds.clone()));
        let percent = 100.0 * median(&with).unwrap_or(0.0) / median(&without).unwrap_or(1.0);
        table.push(cells![
            format!("with {LATENCY_MS} ms of store latency at least 80 % of the speed"),
            format!("{percent:.0} %: {} of {} MB/s", range(&with), range(&without)),
            met(percent >= 80.0)
        ]);
        let growth = on_s3.growth_mib;
        let is_met = met(growth <= (CACHE_MIB + 64) as f64);
        table.push(cells![
            format!("memory within the cache of {CACHE_MIB} MiB plus 64 MiB"),
            format!("{growth:.0} MiB"),
            is_met
        ]);
        let (count, is_met) = (self.run.metadata_segments_count, met(*segment_bytes <= 300.0));
        table.push(cells![
            format!("at most 300 bytes for each of {count} remote segments"),
            format!("{segment_bytes:.0} bytes"),
            is_met
        ]);
        let NewReplica { seconds, remote_bytes, leader_bytes, replica_bytes } = *replica;
        let [remote, leader, copied] = [remote_bytes, leader_bytes, replica_bytes].map(|bytes| bytes >> 20);
        let measured = format!(
            "in sync after {seconds:.2} s with {copied} MiB; the leader has {leader} MiB local and \
             {remote} MiB remote"
        );
        table.push(cells![
            "a new replica copies only the local tail",
            measured,
            met(replica_bytes <= leader_bytes)
        ]);
        Ok(())
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Tiered storage";
    const FILE_STEM: &'static str = "tiered";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { rounds, seconds, segment_size, segments_count, .. } = &self.run;
        writeln!(
            out,
            "Both brokers on `LocalTieredStorage` in the page cache; broker on one CPU, generator on the other; medians of {rounds} rounds. \
             In alternating order, one consumer catches up on {PARTITIONS_COUNT} partitions of {segments_count} remote segments of {} MiB, \
             with batches of {} KiB and 1 MiB for each partition in a Fetch. Then {PRODUCES_PER_SECOND} small produces a second run for \
             {seconds} s alone, and again while another topic is copied and that consumer is held to {} MB/s.\n",
            segment_size >> 20,
            BATCH_SIZE >> 10,
            READ_BYTES_PER_SECOND / 1e6
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "server",
                "catch-up, MB/s",
                "quiet p99, us",
                "busy p99, us",
                "read meanwhile, MB/s",
                "copied meanwhile, MB"
            ],
        );
        let columns: [fn(&Sample) -> f64; 5] = [
            |sample| sample.catch_up_mb_per_second,
            |sample| sample.quiet_p99_us,
            |sample| sample.busy_p99_us,
            |sample| sample.read_mb_per_second,
            |sample| sample.copied_mb,
        ];
        for server in self.run.setup.brokers() {
            let mut row = cells![server.name()];
            row.extend(columns.map(|of| range(&self.values(server, of))));
            table.push(row);
        }
        self.put_goals(out)?;
        if self.samples.iter().any(|sample| !sample.has_priority) {
            writeln!(
                out,
                "\n**The producer was denied real-time priority, so its p99 includes waiting for the generator's CPU.**"
            )?;
        }
        writeln!(
            out,
            "\nLatency and memory are measured in Aiven's layout, without compression or encryption, on an S3 server inside the generator \
             that delays every response. The topic has twice as many segments, and the node is restarted before each catch-up. Memory is \
             the peak above the idle node while {READERS_COUNT} consumers read at different offsets and a topic is copied. The remote \
             segments that are counted have one leader epoch and no custom metadata."
        )?;
        self.run.baseline.put_section(out, &self.warm_ups)
    }
}
