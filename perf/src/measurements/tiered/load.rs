//! Tiered topics, a consumer that catches up from the remote tier, and concurrent small produces.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use protocol::Timestamp;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use storage::batch::BatchBounds;

use super::Run;
use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, FETCH_VERSION, Topic};
use crate::measurements::cluster::until;
use crate::rig::pauses;
use crate::rig::results::{Figures, tail};
use crate::rig::servers::RunningServer;
use crate::rig::workload::{self, TOPIC, connect};
use crate::sys;

pub const PARTITIONS_COUNT: i32 = 4;
pub const BATCH_SIZE: usize = 16 << 10;
/// The defaults of Kafka's consumer.
const PARTITION_FETCH_BYTES: i32 = 1 << 20;
const FETCH_BYTES: i32 = 50 << 20;
pub const PRODUCES_PER_SECOND: f64 = 1000.0;
/// The remote reader's rate limit beside small produces, so that both brokers do the same work.
pub const READ_BYTES_PER_SECOND: f64 = 100e6;
/// Segments for each partition that are copied beside small produces.
const BACKLOG_SEGMENTS_COUNT: usize = 2;
const STALL_MAX: u64 = 30 * SECOND;

pub const EARLIEST_LOCAL: Timestamp = Timestamp(-4);
pub const LATEST_TIERED: Timestamp = Timestamp(-5);

/// A topic whose partitions have their records below `remote_end` in the remote tier alone.
pub struct Tiered {
    pub topic: Topic,
    pub remote_end: i64,
}

fn batch() -> Batch {
    Batch::of_size(BATCH_SIZE)
}

pub fn create_topic(at: SocketAddr, partitions: i32, configs: &[(&str, &str)]) -> io::Result<Topic> {
    let mut connection = connect(at)?;
    let name = format!("tiered-{}", clock::now());
    let id = connection.create_topic(&name, partitions, 1, configs).map_err(io::Error::other)?;
    Ok(Topic { name, id, partitions })
}

/// Produces this many batches to each partition. Returns the end offset.
pub fn fill(at: SocketAddr, topic: &Topic, batch: Batch, count: usize) -> io::Result<i64> {
    workload::wait_for_end(&mut connect(at)?, topic, 0)?;
    let end = count as i64 * i64::from(batch.record_count());
    produce::fill(at, topic, batch, count)?;
    workload::wait_for_end(&mut connect(at)?, topic, end).map(|()| end)
}

/// The result of ListOffsets for each partition.
pub fn offsets(at: SocketAddr, topic: &Topic, timestamp: Timestamp) -> Option<Vec<i64>> {
    let mut connection = connect(at).ok()?;
    (0..topic.partitions)
        .map(|partition| Some(connection.list_offset(&topic.name, partition, timestamp).ok()?.0.0))
        .collect()
}

/// Waits until ListOffsets gives at least `offset` for all partitions.
pub fn wait_for(at: SocketAddr, topic: &Topic, timestamp: Timestamp, offset: i64) -> io::Result<()> {
    until(&format!("ListOffsets {} of {} reaches {offset}", timestamp.0, topic.name), || {
        std::thread::sleep(Duration::from_millis(20));
        offsets(at, topic, timestamp)?.iter().all(|found| *found >= offset).then_some(())
    })
}

impl Tiered {
    /// A topic that keeps less than a segment on the broker.
    pub fn create(run: &Run, at: SocketAddr, partitions: i32) -> io::Result<Topic> {
        let segment_size = run.segment_size.to_string();
        let local_size = (run.segment_size / 2).to_string();
        let configs = [
            ("remote.storage.enable", "true"),
            ("segment.bytes", segment_size.as_str()),
            ("local.retention.bytes", local_size.as_str()),
        ];
        create_topic(at, partitions, &configs)
    }

    /// Writes `segments_count` segments and three quarters of another to each partition. Waits until only the
    /// active segment is local.
    pub fn fill(run: &Run, at: SocketAddr, topic: Topic, segments_count: usize) -> io::Result<Self> {
        let per_segment = run.segment_size / BATCH_SIZE;
        fill(at, &topic, batch(), segments_count * per_segment + per_segment * 3 / 4)?;
        let remote_end = (segments_count * per_segment) as i64 * i64::from(batch().record_count());
        wait_for(at, &topic, EARLIEST_LOCAL, remote_end)?;
        Ok(Self { topic, remote_end })
    }

    /// Reads all remote records like one consumer, one Fetch at a time, and checks that no offset is missing.
    /// `pace` gets the bytes so far after each response, and returns whether to continue.
    pub fn catch_up(&self, at: SocketAddr, mut pace: impl FnMut(u64) -> bool) -> io::Result<Outcome> {
        let mut connection = connect(at)?;
        let mut next = vec![0_i64; self.topic.partitions as usize];
        let mut outcome = Outcome::default();
        let began = clock::now();
        let mut progressed_at = began;
        while next.iter().any(|offset| *offset < self.remote_end) && pace(outcome.bytes) {
            let lagging = (0..).zip(&next).filter(|(_, offset)| **offset < self.remote_end);
            let partitions = lagging.map(|(partition, &fetch_offset)| FetchPartition {
                partition,
                fetch_offset,
                partition_max_bytes: PARTITION_FETCH_BYTES,
                ..FetchPartition::default()
            });
            let request = FetchRequest {
                max_wait_ms: 500,
                min_bytes: 1,
                max_bytes: FETCH_BYTES,
                session_epoch: -1,
                topics: vec![FetchTopic {
                    topic_id: self.topic.id,
                    partitions: partitions.collect(),
                    ..Default::default()
                }],
                ..FetchRequest::default()
            };
            let sent_at = clock::now();
            let mut bytes = 0;
            let response = connection.call(&request, FETCH_VERSION).map_err(io::Error::other)?;
            for entry in response.responses.iter().flat_map(|topic| &topic.partitions) {
                if entry.error_code != 0 {
                    return Err(io::Error::other(format!(
                        "a remote fetch failed with error {}",
                        entry.error_code
                    )));
                }
                let next = &mut next[entry.partition_index as usize];
                let mut records = entry.records.as_deref().unwrap_or_default();
                while let Ok(place) = BatchBounds::parse(records)
                    && let Some(rest) = records.get(place.size as usize..)
                {
                    if place.base.0 != *next {
                        return Err(io::Error::other(format!(
                            "got offset {} in place of {next}",
                            place.base
                        )));
                    }
                    *next = place.last.0 + 1;
                    records = rest;
                    bytes += u64::from(place.size);
                }
            }
            let now = clock::now();
            outcome.count(0, bytes, now - sent_at);
            if bytes > 0 {
                progressed_at = now;
            } else if now - progressed_at > STALL_MAX {
                return Err(io::Error::other("remote fetches return no records"));
            }
        }
        outcome.elapsed = clock::now() - began;
        Ok(outcome)
    }

    /// Repeats the catch-up at a fixed rate until `is_over`. Returns the rate achieved.
    fn read_until(&self, at: SocketAddr, is_over: &AtomicBool) -> io::Result<f64> {
        sys::never_preempt()?;
        let began = clock::now();
        let mut total = 0_u64;
        while !is_over.load(Ordering::Relaxed) {
            let pace = |bytes: u64| {
                let ahead = (total + bytes) as f64 / READ_BYTES_PER_SECOND - clock::seconds_since(began);
                std::thread::sleep(Duration::from_secs_f64(ahead.max(0.0)));
                !is_over.load(Ordering::Relaxed)
            };
            total += self.catch_up(at, pace)?.bytes;
        }
        Ok(total as f64 / clock::seconds_since(began))
    }

    /// Measures small produces on a quiet broker, and beside copies and a remote reader. Also returns whether
    /// the producer had real-time priority.
    pub fn beside(&self, run: &Run, broker: &RunningServer, seconds: f64) -> io::Result<(Figures, bool)> {
        let at = broker.at;
        let backlog = backlog(run, at)?;
        sys::sync_filesystem(&File::open(broker.data())?)?;
        let counted = (seconds * SECOND as f64) as u64;
        let mut connection = connect(at)?;
        let topic = workload::create_topic(&mut connection, "small", PARTITIONS_COUNT)?;
        let mut small =
            ProduceLoad::new(at, topic, Batch::new(1, 100), Until::Time { warm: counted / 8, counted });
        small.rate = Some(PRODUCES_PER_SECOND);
        let (quiet, has_priority) = probe(&small)?;
        small.until = Until::Time { warm: counted / 30, counted };
        start_copying(at, &backlog)?;
        let is_over = AtomicBool::new(false);
        let (busy, read) = std::thread::scope(|scope| {
            let reader = scope.spawn(|| self.read_until(at, &is_over));
            let busy = probe(&small);
            is_over.store(true, Ordering::Relaxed);
            (busy, reader.join().expect("the reader does not panic"))
        });
        let copied: i64 =
            offsets(at, &backlog, LATEST_TIERED).unwrap_or_default().iter().map(|last| last + 1).sum();
        let copied_bytes = copied as f64 / f64::from(batch().record_count()) * BATCH_SIZE as f64;
        wait_until_copied(run, at, &backlog)?;
        for topic in [&backlog, &small.topic] {
            connection.delete_topic(&topic.name).map_err(io::Error::other)?;
        }
        let (busy, _) = busy?;
        let others = vec![
            ("p99_ratio", busy.quantile_ms(0.99) / quiet.quantile_ms(0.99)),
            ("read_mb_per_s", read? / 1e6),
            ("copied_mb", copied_bytes / 1e6),
        ];
        Ok(([tail("quiet_p99_ms", &quiet, 0.99), tail("p99_ms", &busy, 0.99), others].concat(), has_priority))
    }
}

/// The producer shares its CPU with the remote reader. It runs at real-time priority, or the reader's time
/// slices would count as the broker's latency. Also returns whether that was permitted.
fn probe(load: &ProduceLoad) -> io::Result<(Outcome, bool)> {
    let produce = || {
        let has_priority = sys::set_realtime_priority().is_ok();
        Ok((pauses::probed(|on_window| produce::run_sleeping(load, on_window))?, has_priority))
    };
    std::thread::scope(|scope| scope.spawn(produce).join().expect("the producer does not panic"))
}

/// A topic with closed segments that is not tiered yet.
pub fn backlog(run: &Run, at: SocketAddr) -> io::Result<Topic> {
    let topic = create_topic(at, PARTITIONS_COUNT, &[("segment.bytes", &run.segment_size.to_string())])?;
    fill(at, &topic, batch(), BACKLOG_SEGMENTS_COUNT * run.segment_size / BATCH_SIZE + 1).map(|_| topic)
}

pub fn start_copying(at: SocketAddr, backlog: &Topic) -> io::Result<()> {
    workload::set_config(&mut connect(at)?, (TOPIC, &backlog.name), "remote.storage.enable", "true")
}

pub fn wait_until_copied(run: &Run, at: SocketAddr, backlog: &Topic) -> io::Result<()> {
    let batches_count = BACKLOG_SEGMENTS_COUNT * run.segment_size / BATCH_SIZE;
    wait_for(at, backlog, LATEST_TIERED, batches_count as i64 * i64::from(batch().record_count()) - 1)
}
