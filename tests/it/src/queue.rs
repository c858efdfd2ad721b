//! A share group that works through the topic `t`; `history::share` checks what its members saw.
//!
//! The members that keep the history send raw requests, two to each node. A console share consumer in a
//! second group finds its coordinator and leaders by itself.

use crate::cluster::{Cluster, connect, eventually};
use crate::process::Process;
use client::{Connection, Error, FetchOptions};
use history::share::{Acknowledgement, Event, Limits, Record, check};
use protocol::client::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest};
use protocol::{ErrorCode, Offset, Rng, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const LIMITS: Limits = Limits { delivery_count_max: 3, lock_ms: 1000 };
pub const PARTITIONS: usize = 3;

pub const SETTINGS: [(&str, &str); 8] = [
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("offsets.topic.num.partitions", "3"),
    ("share.coordinator.state.topic.num.partitions", "3"),
    ("share.coordinator.snapshot.update.records.per.snapshot", "50"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.heartbeat.interval.ms", "500"),
];

pub struct Queue {
    history: Arc<History>,
    members: Vec<JoinHandle<()>>,
    console: Process,
}

/// The shared event history. The member threads exit once the test and all of them have dropped it.
struct History {
    started: Instant,
    events: Arc<Mutex<Vec<Event>>>,
    /// Successful acknowledgements by partition.
    progress: [AtomicU64; PARTITIONS],
    /// Ends the sessions. A member holds the history during a fetch, so overlapping fetches keep it alive.
    is_over: AtomicBool,
}

struct Member {
    id: u32,
    node: i32,
    address: SocketAddr,
    rng: Rng,
    history: std::sync::Weak<History>,
}

impl Queue {
    /// Creates the groups and the dead-letter topic `dlq.t`. Every node must be a broker.
    pub fn start(cluster: &Cluster, rng: &mut Rng) -> Self {
        create_groups(cluster);
        let history = Arc::new(History {
            started: Instant::now(),
            events: Arc::default(),
            progress: Default::default(),
            is_over: AtomicBool::new(false),
        });
        let members: Vec<_> = (0..)
            .zip(cluster.ids().chain(cluster.ids()))
            .map(|(id, node)| {
                let history = Arc::downgrade(&history);
                let member = Member {
                    id,
                    node,
                    address: cluster[node].address(),
                    rng: Rng::new(rng.below(1 << 32)),
                    history,
                };
                std::thread::spawn(move || member.run())
            })
            .collect();
        Self { history, members, console: start_console(cluster) }
    }

    pub fn wait_for_progress(&self) {
        let counts = || self.history.progress.iter().map(|count| count.load(Ordering::Relaxed));
        let before: Vec<u64> = counts().collect();
        eventually("records of all partitions are acknowledged", || {
            counts().zip(&before).all(|(now, before)| now >= before + 20).then_some(())
        });
    }

    /// Waits until both groups have no lag, and checks and returns the history. The load must have stopped.
    pub fn check(self, cluster: &Cluster) -> Vec<Event> {
        let Self { history, members, console } = self;
        ["workers", "console"].into_iter().for_each(|group| wait_until_drained(cluster, group));
        drop(console);

        let written: BTreeSet<Record> = written(cluster);
        let events = Arc::clone(&history.events);
        history.is_over.store(true, Ordering::Relaxed);
        drop(history);
        members.into_iter().for_each(|member| member.join().expect("no member has failed"));
        let mut events = events.lock().expect("no member has failed");
        let letters = dead_letters(cluster);
        events.extend(written.iter().map(|&record| Event::Written { record }));
        events.extend(letters.iter().map(|&record| Event::DeadLettered { record }));
        events.extend((0..PARTITIONS as u32).map(|partition| Event::Drained { partition }));
        let violations = check(LIMITS, &events);
        assert!(
            violations.is_empty(),
            "{} violations: {:?}",
            violations.len(),
            &violations[..violations.len().min(10)]
        );
        let is_last = |event: &Event| matches!(event, Event::Acquired { delivery_count, .. } if *delivery_count == LIMITS.delivery_count_max);
        assert!(
            !letters.is_empty() && events.iter().any(is_last),
            "no record was dead-lettered or reached the limit"
        );
        assert_eq!(
            written.difference(&printed(cluster)).next(),
            None,
            "the console consumer missed a record"
        );
        println!("{} records, {} dead letters, {} events", written.len(), letters.len(), events.len());
        std::mem::take(&mut events)
    }
}

fn create_groups(cluster: &Cluster) {
    let tool = |name: &str, args: &str| {
        eventually(args, || cluster.tool(name, args).ok().filter(|out| !out.contains("Error")))
    };
    tool(
        "topics",
        "--create --if-not-exists --topic dlq.t --partitions 1 --replication-factor 3 --config errors.deadletterqueue.group.enable=true",
    );
    let Limits { delivery_count_max, lock_ms } = LIMITS;
    tool(
        "configs",
        &format!(
            "--alter --group workers --add-config share.delivery.count.limit={delivery_count_max},\
             share.record.lock.duration.ms={lock_ms},errors.deadletterqueue.topic.name=dlq.t"
        ),
    );
    // Metadata is applied in order, so a broker that knows this topic has also applied the configs.
    cluster.create("after-configs", 1, 1);
    for group in ["workers", "console"] {
        tool("share-groups", &format!("--reset-offsets --group {group} --topic t --to-earliest --execute"));
    }
}

fn start_console(cluster: &Cluster) -> Process {
    let servers: Vec<String> = cluster.brokers().iter().map(ToString::to_string).collect();
    let mut command = Command::new(crate::binary());
    command.args([
        "console-share-consumer",
        "--topic",
        "t",
        "--group",
        "console",
        "--bootstrap-server",
        &servers.join(","),
    ]);
    for setting in ["print.partition=true", "print.offset=true", "print.value=false"] {
        command.args(["--formatter-property", setting]);
    }
    Process::start(
        command.stdout(std::fs::File::create(cluster[1].folder().join("printed")).expect("writable")),
    )
}

fn printed(cluster: &Cluster) -> BTreeSet<Record> {
    let text = std::fs::read_to_string(cluster[1].folder().join("printed")).expect("it was created");
    let record = |line: &str| {
        let (partition, offset) = line.strip_prefix("Partition:")?.split_once("\tOffset:")?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    };
    text.lines().filter_map(record).collect()
}

/// Waits until the group's lag is zero. The backlog depends on the machine's speed, so the timeout restarts
/// whenever the lag changes.
fn wait_until_drained(cluster: &Cluster, group: &str) {
    let mut table = String::new();
    while table.lines().filter(|line| line.ends_with(" 0")).count() < PARTITIONS {
        table = eventually(&format!("the lag of {group} changes from {table}"), || {
            std::thread::sleep(Duration::from_millis(200));
            let described = cluster.tool("share-groups", &format!("--describe --group {group}"));
            described.ok().filter(|now| now.contains("LAG") && *now != table)
        });
    }
}

/// The load has no transactions, so every offset is a record.
fn written(cluster: &Cluster) -> BTreeSet<Record> {
    let ends = cluster.tool("get-offsets", "--topic t").expect("all partitions have a leader");
    let records = |line: &str| {
        let cells: Vec<&str> = line.split(':').collect();
        let partition: u32 = cells[1].parse().expect("an index");
        let end: i64 = cells[2].parse().expect("an offset");
        (0..end).map(move |offset| (partition, offset))
    };
    ends.lines().flat_map(records).collect()
}

pub fn dead_letters(cluster: &Cluster) -> Vec<Record> {
    let mut letters = Vec::new();
    let mut next = Offset::ZERO;
    loop {
        let fetched = eventually("the dead letters are read", || {
            let leader =
                cluster.wait_for("dlq.t", "it has a leader", |partition| partition.leader > 0)[0].leader;
            connect(cluster[leader].address())?
                .fetch("dlq.t", 0, next, &FetchOptions { max_wait_ms: 0, ..Default::default() })
                .ok()
        });
        for record in &fetched.records {
            let number = |name: &str| -> i64 {
                let (_, value) = record
                    .headers
                    .iter()
                    .find(|(key, _)| key == name.as_bytes())
                    .expect("a letter names its record");
                String::from_utf8_lossy(value.as_deref().unwrap_or_default()).parse().expect("a number")
            };
            letters.push((number("__dlq.errors.partition") as u32, number("__dlq.errors.offset")));
        }
        next = fetched.next_offset;
        if next >= fetched.high_watermark {
            return letters;
        }
    }
}

impl History {
    /// Records events. The time is read under the lock, so timestamps follow the history's order.
    fn record<I: IntoIterator<Item = Event>>(&self, events: impl FnOnce(i64) -> I) {
        let mut all = self.events.lock().expect("no member has failed");
        all.extend(events(self.started.elapsed().as_millis() as i64));
    }
}

impl Member {
    fn run(mut self) {
        while self.history.strong_count() > 0 {
            if let (Err(Error::Timeout), Some(history)) = (self.session(), self.history.upgrade()) {
                history.record(|_| [Event::FetchLost]);
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Fetches the partitions that the member's node leads, until that changes or a request fails.
    fn session(&mut self) -> Result<(), Error> {
        let connect = || Connection::connect(self.address, "queue", Duration::from_secs(30));
        let mut metadata = connect()?;
        let (topic_id, epochs) = self.led(&mut metadata)?;
        if epochs.is_empty() {
            return Ok(());
        }
        let mut connection = connect()?;
        let mut held: Vec<(Record, Acknowledgement)> = Vec::new();
        let mut is_current = true;
        for epoch in 0.. {
            if !is_current {
                break;
            }
            let Some(history) = self.history.upgrade().filter(|it| !it.is_over.load(Ordering::Relaxed))
            else {
                break;
            };
            let member = self.id;
            history.record(|at_ms| {
                let sent = held.iter().map(|&(record, kind)| Event::Acknowledge { member, record, kind });
                sent.chain([Event::Fetch { member, at_ms }])
            });
            let response = connection.call_highest(&self.request(epoch, topic_id, &epochs, &held))?;
            if response.error_code != 0 {
                break;
            }
            let entries: Vec<_> = response.responses.iter().flat_map(|topic| &topic.partitions).collect();
            for (record, _) in held.drain(..) {
                let entry = entries.iter().find(|entry| entry.partition_index == record.0 as i32);
                match ErrorCode::try_from(entry.map_or(0, |entry| entry.acknowledge_error_code)) {
                    Ok(ErrorCode::None) => {
                        history.record(|at_ms| [Event::Acknowledged { member, record, at_ms }]);
                        history.progress[record.0 as usize].fetch_add(1, Ordering::Relaxed);
                    }
                    Ok(ErrorCode::InvalidRecordState) => {
                        history.record(|_| [Event::NotHeld { member, record }])
                    }
                    _ => {}
                }
            }
            is_current = self.led(&mut metadata).is_ok_and(|(_, now)| now == epochs);
            for entry in &entries {
                // A reassignment raises the epoch of a leader that stays. Either epoch may have served the
                // fetch, so it gets one that no other member has.
                let leader_epoch =
                    if is_current { epochs[&entry.partition_index] } else { -1 - member as i32 };
                for range in &entry.acquired_records {
                    for offset in range.first_offset..=range.last_offset {
                        let record = (entry.partition_index as u32, offset);
                        let delivery_count = range.delivery_count;
                        history.record(|at_ms| {
                            [Event::Acquired { member, record, delivery_count, leader_epoch, at_ms }]
                        });
                        held.extend(self.decide(offset).map(|kind| (record, kind)));
                    }
                }
            }
            held.sort_by_key(|(record, _)| *record);
            if entries.iter().any(|entry| entry.error_code != 0) {
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        Ok(())
    }

    /// The topic's id, and the leader epoch of each partition that this member's node leads.
    fn led(&self, connection: &mut Connection) -> Result<(Uuid, BTreeMap<i32, i32>), Error> {
        let topic = connection.metadata(Some(&["t"]))?.topics.pop().ok_or(Error::Missing("topic"))?;
        let led = topic.partitions.iter().filter(|partition| partition.leader_id == self.node);
        Ok((
            topic.topic_id,
            led.map(|partition| (partition.partition_index, partition.leader_epoch)).collect(),
        ))
    }

    fn request(
        &mut self,
        epoch: i32,
        topic_id: Uuid,
        partitions: &BTreeMap<i32, i32>,
        held: &[(Record, Acknowledgement)],
    ) -> ShareFetchRequest<'static> {
        let partitions = partitions.keys().map(|&partition_index| {
            let own = held.iter().filter(|((partition, _), _)| *partition as i32 == partition_index);
            let batches = own.map(|&((_, offset), kind)| AcknowledgementBatch {
                first_offset: offset,
                last_offset: offset,
                acknowledge_types: vec![match kind {
                    Acknowledgement::Accept => 1,
                    Acknowledgement::Release => 2,
                    Acknowledgement::Reject => 3,
                }],
            });
            FetchPartition { partition_index, acknowledgement_batches: batches.collect() }
        });
        ShareFetchRequest {
            group_id: Some("workers".into()),
            member_id: Some(format!("member-{}", self.id).into()),
            share_session_epoch: epoch,
            max_wait_ms: 100,
            min_bytes: 1,
            max_records: 1 + self.rng.below(300) as i32,
            batch_size: 50,
            share_acquire_mode: self.rng.below(2) as i8,
            topics: vec![FetchTopic { topic_id, partitions: partitions.collect() }],
            ..Default::default()
        }
    }

    /// `None` lets the lock expire. Every 40th record is always released, so it reaches the limit.
    fn decide(&mut self, offset: i64) -> Option<Acknowledgement> {
        match self.rng.below(500) {
            _ if offset % 40 == 7 => Some(Acknowledgement::Release),
            0 => None,
            1..10 => Some(Acknowledgement::Reject),
            10..40 => Some(Acknowledgement::Release),
            _ => Some(Acknowledgement::Accept),
        }
    }
}
