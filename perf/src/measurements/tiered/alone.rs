//! The tiered storage measurements without Kafka: a store with latency, memory, and a new replica.

use std::fs;
use std::io;

use client::ProduceOptions;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::records::BatchBuilder;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Rng, Timestamp, Uuid};
use storage::epochs::EpochStart;
use storage::names;
use storage::remote::records::{Change, METADATA_TOPIC, SegmentRecord};
use storage::remote::{RemoteSegment, SegmentState};

use super::bucket::{Bucket, PART_SIZE};
use super::load::{self, LATEST_TIERED, PARTITIONS_COUNT, Tiered};
use super::{Run, local_store, tiering};
use crate::clock;
use crate::generator::template::{Batch, Topic};
use crate::measurements::cluster::{Cluster, leaders, until};
use crate::rig::report::Report;
use crate::rig::results::Figures;
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::connect;
use crate::rig::{SERVER_CPU, machine};

pub const LATENCY_MS: u64 = 50;
pub const READERS_COUNT: usize = 3;
/// Records per batch when a log or the metadata topic is filled with a million records.
const STEP: usize = 1000;

/// Starts the node again, so that nothing is cached, and waits until it knows the topic's remote segments up
/// to `last`.
fn restart(node: RunningServer, topic: &Topic, last: i64) -> io::Result<RunningServer> {
    let plan = node.plan().clone();
    node.stop()?;
    let node = Server::Corelog.start(&plan)?;
    load::wait_for(node.at, topic, LATEST_TIERED, last).map(|()| node)
}

pub fn on_s3(run: &Run, report: &mut Report) -> io::Result<()> {
    let mut plan = run.setup.plan("s3", Some(SERVER_CPU))?;
    let bucket = Bucket::start(plan.dir.join("bucket"))?;
    run.baseline.tune(&mut plan);
    tiering(&mut plan);
    let texts = [
        ("remote.log.storage.manager.class.name", "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
        ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
        ("rsm.config.chunk.size", "4194304"),
        ("rsm.config.storage.s3.bucket.name", "perf"),
        ("rsm.config.storage.s3.region", "local"),
        ("rsm.config.storage.aws.access.key.id", "perf"),
        ("rsm.config.storage.aws.secret.access.key", "perf"),
    ];
    plan.set(texts);
    plan.settings.push(("rsm.config.storage.s3.endpoint.url", format!("http://127.0.0.1:{}", bucket.port)));
    plan.settings.push(("rsm.config.storage.s3.multipart.upload.part.size", PART_SIZE.to_string()));
    let mut node = Server::Corelog.start(&plan)?;
    let topic = Tiered::create(run, node.at, PARTITIONS_COUNT)?;
    let tiered = Tiered::fill(run, node.at, topic, 2 * run.segments_count)?;
    let backlog = load::backlog(run, node.at)?;
    crate::sys::sync_filesystem(&fs::File::open(&plan.dir)?)?;
    for _ in 0..run.rounds {
        for (latency_ms, quantity) in [(0, "mb_per_s"), (LATENCY_MS, "delayed_mb_per_s")] {
            node = restart(node, &tiered.topic, tiered.remote_end - 1)?;
            bucket.set_latency_ms(latency_ms);
            let speed = tiered.catch_up(node.at, |_| true)?.megabytes_per_second();
            report.add("s3", Server::Corelog, &[(quantity, speed)]);
        }
    }

    node = restart(node, &tiered.topic, tiered.remote_end - 1)?;
    let at = node.at;
    let idle_kib = machine::resident_kib(node.pid);
    machine::reset_peak(node.pid)?;
    load::start_copying(at, &backlog)?;
    // Each reader starts when the previous reader is more than the cache size ahead. So they share no chunks
    // and fill the cache.
    let lead_bytes = (run.segment_size * run.segments_count * 2) as u64;
    std::thread::scope(|scope| {
        let readers: Vec<_> = (0..READERS_COUNT)
            .map(|_| {
                let (ahead, is_ahead) = std::sync::mpsc::channel::<()>();
                let tiered = &tiered;
                let mut ahead = Some(ahead);
                let pace = move |bytes: u64| {
                    ahead.take_if(|_| bytes >= lead_bytes);
                    bytes < 2 * lead_bytes
                };
                let reader = scope.spawn(move || tiered.catch_up(at, pace));
                let _ = is_ahead.recv();
                reader
            })
            .collect();
        readers.into_iter().try_for_each(|reader| reader.join().expect("a reader does not panic").map(drop))
    })?;
    load::wait_until_copied(run, at, &backlog)?;
    let growth_mib = machine::peak_kib(node.pid).saturating_sub(idle_kib) as f64 / 1024.0;
    report.add("s3", Server::Corelog, &[("memory_mib", growth_mib)]);
    node.stop()?;
    fs::remove_dir_all(&plan.dir)
}

/// Measures the resident bytes per remote segment, after a node has loaded the metadata of many segments.
/// Each segment has one record and no objects.
pub fn bytes_per_segment(run: &Run) -> io::Result<f64> {
    let mut plan = run.setup.plan("segments", None)?;
    tiering(&mut plan);
    local_store(&mut plan, &run.setup.dir.join("store"));
    let node = Server::Corelog.start(&plan)?;
    let topic = load::create_topic(node.at, 1, &[("remote.storage.enable", "true")])?;
    let end = load::fill(node.at, &topic, Batch::new(STEP, 1), run.metadata_segments_count / STEP)?;
    let mut connection = connect(node.at)?;
    until("the metadata topic exists", || connection.list_offset(METADATA_TOPIC, 0, Timestamp(-1)).ok())?;
    let node = restart(node, &topic, -1)?;
    let before_kib = machine::resident_kib(node.pid);
    let mut connection = connect(node.at)?;
    let mut rng = Rng::new(1);
    let now = Timestamp(clock::wall_ms());
    for first in (0..end).step_by(STEP) {
        let mut batch = BatchBuilder::new(Offset::ZERO);
        for base in (first..first + STEP as i64).map(Offset) {
            let id = Uuid::random(&mut rng);
            let epochs = vec![EpochStart { epoch: LeaderEpoch(0), start: base }];
            let started = Change::Add(RemoteSegment::new(id, base, base, 1 << 20, now, true, epochs));
            let finished =
                Change::Update { id, state: SegmentState::CopyFinished, custom_metadata: Vec::new() };
            for change in [started, finished] {
                let name = topic.name.as_str().into();
                let partition = PartitionIndex(0);
                let record = SegmentRecord { topic: name, topic_id: topic.id, partition, change };
                batch.append(now, None, Some(&record.encode(1, now)), []);
            }
        }
        connection
            .produce(METADATA_TOPIC, 0, &batch.finish(), &ProduceOptions::default())
            .map_err(io::Error::other)?;
    }
    let node = restart(node, &topic, end - 1)?;
    let bytes = (machine::resident_kib(node.pid).saturating_sub(before_kib) * 1024) as f64 / end as f64;
    node.stop()?;
    fs::remove_dir_all(&plan.dir)?;
    Ok(bytes)
}

/// Adds a second replica to a tiered partition.
pub fn new_replica(run: &Run) -> io::Result<Figures> {
    let cluster = Cluster::start_with(&run.setup, Server::Corelog, |plan| {
        tiering(plan);
        local_store(plan, &run.setup.dir.join("store"));
    })?;
    let nodes: Vec<&RunningServer> = cluster.running().collect();
    let at = nodes[0].at;
    until("all brokers serve", || {
        (connect(at).ok()?.metadata(Some(&[])).ok()?.brokers.len() == nodes.len()).then_some(())
    })?;
    let topic = Tiered::create(run, at, 1)?;
    let leader = until("the partition has a leader", || leaders(at, &topic, 1))?[0];
    let follower = (leader + 1) % nodes.len();
    let Tiered { topic, .. } = Tiered::fill(run, nodes[leader].at, topic, run.segments_count)?;
    let replicas = Some(vec![leader as i32, follower as i32]);
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas }];
    let topics = vec![ReassignableTopic { name: topic.name.as_str().into(), partitions }];
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: 30_000,
        allow_replication_factor_change: true,
        topics,
    };
    let began = clock::now();
    connect(at)?.call_highest(&request).map_err(io::Error::other)?;
    until("the new replica is in sync", || leaders(at, &topic, 2))?;
    let seconds = clock::seconds_since(began);
    let log_bytes = |node: &RunningServer| -> io::Result<u64> {
        let files = fs::read_dir(node.data().join(format!("{}-0", topic.name)))?.flatten();
        let logs = files.filter(|file| file.file_name().to_string_lossy().ends_with(names::LOG));
        Ok(logs.flat_map(|file| file.metadata()).map(|file| file.len()).sum())
    };
    let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    Ok(vec![
        ("in_sync_s", seconds),
        ("remote_mib", mib((run.segments_count * run.segment_size) as u64)),
        ("leader_local_mib", mib(log_bytes(nodes[leader])?)),
        ("copied_mib", mib(log_bytes(nodes[follower])?)),
    ])
}
