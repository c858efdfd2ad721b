//! No false alarm: a healthy cluster with `corelog.failover=fast` runs at saturation for `SOAK_SECONDS`, with
//! retention, compaction and scrubbing. No partition, broker registration or active controller may change.
//!
//! Producers wait while their topic is over its share of the disk, so the data stays under 3 GB.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, UNIX_EPOCH};

use client::{Connection, ProduceOptions};
use it::cluster::{BOTH, Cluster, Voters, corelog};
use it::node::free_ports;
use it::scrape::Scrape;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use crate::report::Report;

/// The producers of a topic end when this is dropped.
#[derive(Default)]
struct Load {
    is_held: AtomicBool,
    bytes: AtomicU64,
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
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the count of failed checks.
pub fn run() -> u32 {
    let seconds = std::env::var("SOAK_SECONDS").map_or(1500, |it| it.parse().expect("a number of seconds"));
    let (cluster, admins) = start();
    let loads = TOPICS.map(|_| Arc::<Load>::default());
    let leaders = TOPICS.map(|(topic, ..)| {
        let layout = format!("--partitions {PARTITIONS} --replication-factor 3");
        let create = format!("--create --topic {topic} {layout} --config cleanup.policy={topic}");
        cluster.tool("topics", &create).expect("the topic is created");
        cluster.wait_for(topic, "all are in sync", |partition| partition.isr.len() == 3)
    });
    let (changes_before, mut producers) = (changes(&cluster).len(), Vec::new());
    for (((topic, count, _), load), partitions) in TOPICS.into_iter().zip(&loads).zip(leaders) {
        for (index, partition) in (0..).zip(&partitions).flat_map(|it| std::iter::repeat_n(it, count)) {
            let (leader, load) = (cluster[partition.leader].address(), Arc::downgrade(load));
            producers.push(thread::spawn(move || produce(leader, topic, index, &load)));
        }
    }
    let pause_ms = Arc::new(AtomicU64::new(0));
    watch_pauses(Arc::downgrade(&pause_ms));

    let (began, duration) = (Instant::now(), Duration::from_secs(seconds));
    let (mut size_max, mut checks_count, mut held_count, mut changed) = (0, 0_u64, 0, Vec::new());
    let has_failed = |producers: &[JoinHandle<()>]| producers.iter().any(JoinHandle::is_finished);
    while began.elapsed() < duration && changed.is_empty() && !has_failed(&producers) {
        let report_at = duration.min(began.elapsed() + REPORT_INTERVAL);
        thread::scope(|scope| {
            // The disk stays watched while the metadata log is read.
            let reader = scope.spawn(|| {
                while began.elapsed() < report_at && !has_failed(&producers) {
                    thread::sleep(Duration::from_secs(1));
                }
                changed = changes(&cluster).split_off(changes_before);
            });
            while !reader.is_finished() {
                let sizes = TOPICS.iter().zip(&loads).map(|((topic, _, limit), load)| {
                    let size = size_of_topic(&cluster, topic);
                    load.is_held.store(size > *limit, Relaxed);
                    size
                });
                size_max = size_max.max(sizes.sum::<u64>());
                checks_count += 1;
                held_count += u64::from(loads.iter().all(|load| load.is_held.load(Relaxed)));
                thread::sleep(Duration::from_millis(100));
            }
        });
        let megabytes = loads.iter().map(|load| load.bytes.load(Relaxed)).sum::<u64>() as f64 / 1e6;
        println!(
            "{} s: {:.0} MB/s, at most {} MB on disk, producers held {} % of the time, longest host pause {} ms",
            began.elapsed().as_secs(),
            megabytes / began.elapsed().as_secs_f64(),
            size_max / 1_000_000,
            100 * held_count / checks_count.max(1),
            pause_ms.load(Relaxed)
        );
    }

    let mut checks = vec![
        (changed.is_empty(), format!("no leader, ISR or registration changes {}", changed.join("\n"))),
        (!has_failed(&producers), "every write succeeds".to_owned()),
        (2 * held_count < checks_count, "the producers run most of the time".to_owned()),
    ];
    drop(loads);
    for (work, metric) in WORK_METRICS {
        let sizes = admins.map(|admin| Scrape::of(admin).sum(metric, &[]));
        checks.push((
            sizes.iter().all(|size| *size > 0.0),
            format!("{work} runs on every node: {sizes:.0?} B"),
        ));
    }
    producers.into_iter().for_each(|producer| drop(producer.join()));
    let mut report = Report::new("healthy");
    for (holds, title) in &checks {
        report.check(title, || holds.then(String::new).ok_or_else(String::new));
    }
    for id in cluster.ids().filter(|_| checks.iter().any(|(holds, _)| !holds)) {
        let log = cluster[id].log();
        let notable =
            log.lines().filter(|line| ["=warn", "=error", "ISR", "fenc"].iter().any(|it| line.contains(it)));
        notable.take(60).for_each(|line| println!("node {id}: {line}"));
    }
    report.close()
}

/// Also returns the admin listeners.
fn start() -> (Cluster, [SocketAddr; 3]) {
    let mut cluster = Cluster::format("healthy", &[BOTH; 3], Voters::Static, &SETTINGS);
    let admins = free_ports().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    for (id, admin) in cluster.ids().zip(admins) {
        let text = std::fs::read_to_string(cluster[id].properties()).expect("the node is formatted");
        // The election timeout of the tests would override that of fast failover.
        let kept = text.split_inclusive('\n').filter(|line| !line.starts_with("controller.quorum.election"));
        let text = format!("{}corelog.admin.listener={admin}\n", String::from_iter(kept));
        std::fs::write(cluster[id].properties(), text).expect("the file is writable");
    }
    cluster.start(cluster.ids());
    (cluster, admins)
}

/// The metadata records that raise a partition epoch, fence a broker or begin a controller epoch.
fn changes(cluster: &Cluster) -> Vec<String> {
    let log = cluster[1].data().join("__cluster_metadata-0/00000000000000000000.log");
    let dump = corelog(&format!("dump-log --cluster-metadata-decoder --files {}", log.display()));
    let dump = dump.expect("the metadata log is readable");
    assert!(dump.contains("PARTITION_RECORD") && dump.contains("LeaderChange"), "{dump:.4000}");
    let is_change =
        |line: &&str| ["_CHANGE_RECORD", "BROKER_RECORD", "LeaderChange"].iter().any(|it| line.contains(it));
    dump.lines().filter(is_change).map(str::to_owned).collect()
}

fn produce(leader: SocketAddr, topic: &str, partition: i32, load: &Weak<Load>) {
    let mut connection = Connection::connect(leader, "healthy", Duration::from_secs(30)).expect("it listens");
    let options = ProduceOptions { acks: -1, ..ProduceOptions::default() };
    for round in 0_u32.. {
        let now = Timestamp(UNIX_EPOCH.elapsed().expect("the clock is set").as_millis() as i64);
        let mut batch = BatchBuilder::new(Offset::ZERO);
        (0..60).for_each(|key| batch.append(now, Some(&[(round % 16) as u8, key]), Some(&[key; 1024]), []));
        let batch = batch.finish();
        // Reusing the batch leaves the CPUs to the nodes.
        for _ in 0..20 {
            match load.upgrade().map(|load| load.is_held.load(Relaxed)) {
                None => return,
                Some(true) => thread::sleep(Duration::from_millis(20)),
                Some(false) => {
                    connection.produce(topic, partition, &batch, &options).expect("the write succeeds");
                    if let Some(load) = load.upgrade() {
                        load.bytes.fetch_add(batch.len() as u64, Relaxed);
                    }
                }
            }
        }
    }
}

/// Keeps the longest oversleep of a thread with the nodes' priority, so it includes the wait for a CPU.
fn watch_pauses(longest_ms: Weak<AtomicU64>) {
    const SLEEP: Duration = Duration::from_millis(2);
    thread::spawn(move || {
        let mut woken = Instant::now();
        while let Some(longest_ms) = longest_ms.upgrade() {
            thread::sleep(SLEEP);
            let before = std::mem::replace(&mut woken, Instant::now());
            longest_ms.fetch_max((woken - before).saturating_sub(SLEEP).as_millis() as u64, Relaxed);
        }
    });
}

/// Includes preallocated space, and segments that await their removal.
fn size_of_topic(cluster: &Cluster, topic: &str) -> u64 {
    let dirs = cluster
        .ids()
        .flat_map(|id| (0..PARTITIONS).map(move |it| cluster[id].data().join(format!("{topic}-{it}"))));
    let files = dirs.flat_map(|dir| dir.read_dir()).flatten().flatten();
    files.flat_map(|file| file.metadata()).map(|file| file.blocks() * 512).sum()
}
