//! No false alarm: a healthy cluster with `corelog.failover=fast` runs at saturation for `SOAK_SECONDS`, with
//! retention, compaction and scrubbing. No partition, broker registration or active controller may change.
//!
//! Producers wait while their topic is over its share of the disk, so the data stays under 3 GB. The run goes
//! on after a change, so that it shows all of them.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use client::{Connection, ProduceOptions};
use it::cluster::{BOTH, Cluster, Voters, partitions};
use it::node::free_ports;
use it::scrape::Scrape;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use super::alarms::{self, Probe};
use crate::report::Report;

/// The producers of a topic end when this is dropped.
#[derive(Default)]
struct Load {
    is_held: AtomicBool,
    bytes: AtomicU64,
    failures_count: AtomicU64,
    /// The checks of the disk that held the producers.
    held_count: AtomicU64,
}

const SETTINGS: [(&str, &str); 11] = [
    ("corelog.failover", "fast"),
    ("corelog.scrub.interval.ms", "1000"),
    ("min.insync.replicas", "2"),
    ("log.segment.bytes", "16777216"),
    ("log.retention.bytes", "16777216"),
    ("log.retention.check.interval.ms", "250"),
    ("log.initial.task.delay.ms", "0"),
    ("log.segment.delete.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "250"),
    ("log.cleaner.min.cleanable.ratio", "0.1"),
    ("log.roll.ms", "3000"),
];
/// The name, which is also the `cleanup.policy`; the producers of each partition; the bytes of all replicas.
const TOPICS: [(&str, usize, u64); 2] = [("delete", 4, 1600 << 20), ("compact", 1, 600 << 20)];
const PARTITIONS: i32 = 6;
const WORK_METRICS: [(&str, &str); 2] = [
    ("compaction", "kafka_utils_throttler_cleaner_io_count_total"),
    ("scrubbing", "corelog_log_scrubber_bytes_total"),
];
const PRINTED_FAILURES_MAX: u64 = 10;
const REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// Returns the count of failed checks.
pub fn run() -> u32 {
    let seconds = std::env::var("SOAK_SECONDS").map_or(1500, |it| it.parse().expect("a number of seconds"));
    let (cluster, admins) = start();
    let loads = TOPICS.map(|_| Arc::<Load>::default());
    for (topic, ..) in TOPICS {
        let layout = format!("--partitions {PARTITIONS} --replication-factor 3");
        let create = format!("--create --topic {topic} {layout} --config cleanup.policy={topic}");
        cluster.tool("topics", &create).expect("the topic is created");
        cluster.wait_for(topic, "all are in sync", |partition| partition.isr.len() == 3);
    }
    let changes_before = alarms::changes(&cluster).len();
    let mut producers = Vec::new();
    let probes = [Probe::of_cpu(), Probe::of_disk(&cluster[1].folder().join("probe"))];
    let began = Instant::now();
    let began_ms = alarms::now();
    let duration = Duration::from_secs(seconds);
    for ((topic, count, _), load) in TOPICS.into_iter().zip(&loads) {
        for partition in (0..PARTITIONS).flat_map(|it| std::iter::repeat_n(it, count)) {
            let brokers = cluster.brokers();
            let load = Arc::downgrade(load);
            producers.push(thread::spawn(move || keep_producing(&brokers, topic, partition, &load)));
        }
    }

    let mut size_max = 0;
    let mut checks_count = 0_u64;
    let mut changes_count = 0;
    let mut held_percents = [0; 2];
    let mut report_at = Duration::ZERO;
    while report_at < duration {
        report_at = duration.min(report_at + REPORT_INTERVAL);
        thread::scope(|scope| {
            // The disk stays watched while the metadata log is read.
            let reader = scope.spawn(|| {
                thread::sleep(report_at.saturating_sub(began.elapsed()));
                let changes = alarms::changes(&cluster);
                if let Some(new @ [_, ..]) = changes.get(changes_before + changes_count..) {
                    changes_count += new.len();
                    alarms::explain(&cluster, new, &probes, began_ms);
                }
            });
            while !reader.is_finished() {
                size_max = size_max.max(limit_disk(&cluster, &loads));
                checks_count += 1;
                thread::sleep(Duration::from_millis(100));
            }
        });
        held_percents = loads.each_ref().map(|it| 100 * it.held_count.load(Relaxed) / checks_count.max(1));
        print!("{} s: {changes_count} changes", report_at.as_secs());
        for (((topic, ..), load), percent) in TOPICS.iter().zip(&loads).zip(held_percents) {
            let rate = load.bytes.load(Relaxed) as f64 / 1e6 / began.elapsed().as_secs_f64();
            print!(", {topic} {rate:.0} MB/s (held {percent} %)");
        }
        let delays = probes.each_ref().map(Probe::summary).join(", ");
        println!(", at most {} MB on disk, {delays}", size_max / 1_000_000);
    }

    let failures_count: u64 = loads.iter().map(|load| load.failures_count.load(Relaxed)).sum();
    drop(loads);
    producers.into_iter().for_each(|producer| producer.join().expect("a producer does not panic"));
    let mut report = Report::new("healthy");
    let mut check = |title: &str, holds: bool, remark: String| {
        report.check(title, || if holds { Ok(remark) } else { Err(remark) });
    };
    check("no leader, ISR or registration changes", changes_count == 0, format!("{changes_count} changes"));
    check("every write succeeds", failures_count == 0, format!("{failures_count} failed"));
    let is_loaded = held_percents.iter().any(|percent| *percent < 50);
    check("a topic's producers run most of the time", is_loaded, format!("held {held_percents:?} %"));
    for (work, metric) in WORK_METRICS {
        let sizes = admins.map(|admin| Scrape::of(admin).sum(metric, &[]));
        let holds = sizes.iter().all(|size| *size > 0.0);
        check(&format!("{work} runs on every node"), holds, format!("{sizes:.0?} B"));
    }
    alarms::print_warnings(&cluster, began_ms);
    report.close()
}

/// Also returns the admin listeners.
fn start() -> (Cluster, [SocketAddr; 3]) {
    let mut cluster = Cluster::format("healthy", &[BOTH; 3], Voters::Static, &SETTINGS);
    let admins = free_ports().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    for (id, admin) in cluster.ids().zip(admins) {
        let text = std::fs::read_to_string(cluster[id].properties()).expect("the node is formatted");
        // All timing is to be the default, and the tests shorten the election timeout.
        let kept = text.split_inclusive('\n').filter(|line| !line.starts_with("controller.quorum.election"));
        let text = format!("{}corelog.admin.listener={admin}\n", String::from_iter(kept));
        std::fs::write(cluster[id].properties(), text).expect("the file is writable");
    }
    cluster.start(cluster.ids());
    (cluster, admins)
}

/// Looks up the leader again after each failure.
fn keep_producing(brokers: &[SocketAddr], topic: &str, partition: i32, load: &Weak<Load>) {
    for broker in brokers.iter().cycle().take_while(|_| load.strong_count() > 0) {
        let leader = partitions(*broker, topic).and_then(|all| Some(all.get(partition as usize)?.leader));
        if let Some(leader) = leader.filter(|id| *id > 0)
            && let Err(error) = produce(brokers[leader as usize - 1], topic, partition, load)
            && load.upgrade().is_some_and(|it| it.failures_count.fetch_add(1, Relaxed) < PRINTED_FAILURES_MAX)
        {
            println!("a write to {topic}-{partition} on node {leader} failed: {error}");
        }
        thread::sleep(Duration::from_millis(100));
    }
}

fn produce(leader: SocketAddr, topic: &str, partition: i32, load: &Weak<Load>) -> Result<(), Box<dyn Error>> {
    let mut connection = Connection::connect(leader, "healthy", Duration::from_secs(30))?;
    let options = ProduceOptions { acks: -1, ..ProduceOptions::default() };
    for round in 0_u32.. {
        let now = Timestamp(alarms::now());
        let mut batch = BatchBuilder::new(Offset::ZERO);
        (0..60).for_each(|key| batch.append(now, Some(&[(round % 16) as u8, key]), Some(&[key; 1024]), []));
        let batch = batch.finish();
        // Reusing the batch leaves the CPUs to the nodes.
        for _ in 0..20 {
            match load.upgrade().map(|load| load.is_held.load(Relaxed)) {
                None => return Ok(()),
                Some(true) => thread::sleep(Duration::from_millis(20)),
                Some(false) => {
                    connection.produce(topic, partition, &batch, &options)?;
                    if let Some(load) = load.upgrade() {
                        load.bytes.fetch_add(batch.len() as u64, Relaxed);
                    }
                }
            }
        }
    }
    Ok(())
}

/// Holds the producers of each topic that is over its limit. Returns the size of all topics.
fn limit_disk(cluster: &Cluster, loads: &[Arc<Load>]) -> u64 {
    let sizes = TOPICS.iter().zip(loads).map(|((topic, _, limit), load)| {
        let size = size_of_topic(cluster, topic);
        load.is_held.store(size > *limit, Relaxed);
        load.held_count.fetch_add(u64::from(size > *limit), Relaxed);
        size
    });
    sizes.sum()
}

/// Includes preallocated space, and segments that await their removal.
fn size_of_topic(cluster: &Cluster, topic: &str) -> u64 {
    let dirs = cluster
        .ids()
        .flat_map(|id| (0..PARTITIONS).map(move |it| cluster[id].data().join(format!("{topic}-{it}"))));
    let files = dirs.flat_map(|dir| dir.read_dir()).flatten().flatten();
    files.flat_map(|file| file.metadata()).map(|file| file.blocks() * 512).sum()
}
