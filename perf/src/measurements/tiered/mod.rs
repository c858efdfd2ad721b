//! Tiered storage: a catch-up from the remote tier and small produces beside it, on both brokers; on Corelog
//! alone, a store with latency, memory and a new replica.
//!
//! The brokers are compared on `LocalTieredStorage`, the one store that both have. Each round reads its files
//! from the disk, and then from the page cache, where the figures are those of the brokers alone.

mod alone;
mod bucket;
mod load;

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

use crate::measurements::beside::evict;
use crate::rig::baseline::Baseline;
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::servers::{self, KAFKA_VERSION, Plan, Server};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup};
use crate::sys::{self, Cpus};
use alone::{LATENCY_MS, READERS_COUNT};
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

pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { rounds, seconds, segments_count, metadata_segments_count, .. } = run;
    let method = format!(
        "Both brokers on `LocalTieredStorage`; broker on one CPU, generator on the other; {rounds} rounds. In \
         alternating order, one consumer catches up on {PARTITIONS_COUNT} partitions of {segments_count} remote segments of {} MiB, \
         with batches of {} KiB and 1 MiB for each partition in a Fetch: first from the disk (`cold`), then from the \
         page cache. Then {PRODUCES_PER_SECOND} small produces a second run for \
         {seconds} s alone, and again while another topic is copied and that consumer is held to {} MB/s.\n\n\
         `s3` is Aiven's layout, without compression or encryption, on a server inside the generator that can delay every response \
         by {LATENCY_MS} ms. The topic has twice as many segments, and the node is restarted before each catch-up. Memory is the \
         peak above the idle node, with a cache of {CACHE_MIB} MiB, while {READERS_COUNT} consumers read at different offsets and \
         a topic is copied. The {metadata_segments_count} remote segments have one leader epoch and no custom metadata.",
        run.segment_size >> 20,
        BATCH_SIZE >> 10,
        READ_BYTES_PER_SECOND / 1e6
    );
    let mut report = run.setup.begin("tiered", "Tiered storage", &method)?;
    report.baseline = Some(run.baseline);
    report.goal("cold catch-up", "mb_per_s", Against::Kafka, AtLeast(1.0));
    report.goal("catch-up", "mb_per_s", Against::Kafka, AtLeast(1.5));
    report.goal("produces", "p99_ratio", Against::Nothing, AtMost(2.0));
    report.goal("s3", "delayed_mb_per_s", Against::Own("mb_per_s"), AtLeast(0.8));
    report.goal("s3", "memory_mib", Against::Nothing, AtMost((CACHE_MIB + 64) as f64));
    report.goal("remote segment", "resident_bytes", Against::Nothing, AtMost(300.0));
    // A new replica copies only the local tail.
    report.goal("new replica", "copied_mib", Against::Own("leader_local_mib"), AtMost(1.0));
    let own = Cpus::current()?;
    let store = run.setup.dir.join("store");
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
    for _ in 0..run.rounds {
        for (running, tiered, warmed) in &mut brokers {
            sys::sync_filesystem(&fs::File::open(&store)?)?;
            for folder in fs::read_dir(&store)? {
                evict(&folder?.path())?;
            }
            for row in ["cold catch-up", "catch-up"] {
                let speed = warmed.during(|| tiered.catch_up(running.at, |_| true))?.megabytes_per_second();
                report.add(row, running.server(), &[("mb_per_s", speed)]);
            }
        }
        brokers.reverse();
    }
    // Kafka goes first and is then stopped: even when idle, its background tasks would be in the other
    // broker's p99.
    brokers.sort_by_key(|(running, ..)| running.server() != Server::Kafka);
    for (running, tiered, mut warmed) in brokers {
        for _ in 0..run.rounds {
            let (figures, has_priority) = warmed.during(|| tiered.beside(run, &running, run.seconds))?;
            report.add("produces", running.server(), &figures);
            if !has_priority {
                report.note("**The producer was denied real-time priority, so its p99 includes waiting for the generator's CPU.**");
            }
        }
        report.warm_ups.extend(warmed.warm_up());
        running.discard()?;
    }
    if run.setup.servers.contains(&Server::Corelog) {
        fs::remove_dir_all(&store)?;
        alone::on_s3(run, &mut report)?;
        own.enter()?;
        report.add("remote segment", Server::Corelog, &[("resident_bytes", alone::bytes_per_segment(run)?)]);
        report.add("new replica", Server::Corelog, &alone::new_replica(run)?);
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
    plan.set(settings);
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
