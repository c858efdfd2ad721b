//! A tiered topic of one partition on a folder in the layout of Kafka's `LocalTieredStorage`, and the ledger
//! of records written to it. The brokers may be Kafka's.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::{Connection, FetchOptions, ProduceOptions};
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::cluster::{Cluster, Partition, Voters, eventually, partitions};
use crate::folder::Folder;

pub const TOPIC: &str = "tiered";
pub const METADATA_TOPIC: &str = "__remote_log_metadata";
pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;
pub const EARLIEST_LOCAL: i64 = -4;
pub const LATEST_TIERED: i64 = -5;

const SETTINGS: [(&str, &str); 14] = [
    ("remote.log.storage.system.enable", "true"),
    (
        "remote.log.storage.manager.class.name",
        "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    ),
    ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
    ("remote.log.manager.task.interval.ms", "200"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "5"),
    ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
    ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
    ("log.retention.check.interval.ms", "200"),
    ("log.initial.task.delay.ms", "100"),
    ("log.segment.delete.delay.ms", "100"),
    ("log.cleaner.dedupe.buffer.size", "16777216"),
    ("transaction.state.log.num.partitions", "1"),
    ("broker.session.timeout.ms", "6000"),
    ("broker.heartbeat.interval.ms", "500"),
];
/// A transaction spans several segments.
const BATCHES_COUNT: i32 = 8;
const VALUE_BYTES: usize = 5_000;

pub struct Tiered {
    pub cluster: Cluster,
    store: Folder,
    /// Every record, and whether it was committed.
    ledger: Vec<(Offset, Timestamp, bool)>,
}

impl Tiered {
    /// Formats the nodes and starts none.
    pub fn format(word: &str, roles: &[&'static str], settings: &[(&str, &str)]) -> Self {
        let store = Folder::new(&format!("{word}-store"));
        let dir = store.path().display().to_string();
        let settings = [&SETTINGS[..], &[("rsm.config.dir", &dir)], settings].concat();
        Self { cluster: Cluster::format(word, roles, Voters::Static, &settings), store, ledger: Vec::new() }
    }

    /// Local retention deletes every closed segment.
    pub fn create_topic(&self) {
        let configs = [
            ("remote.storage.enable", "true"),
            ("internal.segment.bytes", "16384"),
            ("local.retention.bytes", "1"),
        ];
        eventually("the topic is created", || {
            let created = self.connect(1)?.create_topic(TOPIC, 1, 1, &configs);
            (created.is_ok() || partitions(self.cluster[1].address(), TOPIC).is_some()).then_some(())
        });
        for topic in [TOPIC, METADATA_TOPIC] {
            self.cluster.wait_for(topic, "it has a leader", |partition| partition.leader > 0);
        }
    }

    pub fn configure(&self, configs: &str) {
        let args = format!("--alter --entity-type topics --entity-name {TOPIC} --add-config {configs}");
        self.cluster.tool("configs", &args).unwrap_or_else(|printed| panic!("{printed}"));
    }

    /// Moves all partitions of a topic, and makes the first replica their leader. A new replica follows the
    /// old leader first.
    pub fn reassign(&self, topic: &str, replicas: &[i32]) {
        let count = self.cluster.wait_for(topic, "it has leaders", |it| it.leader > 0).len() as i32;
        let row =
            |partition_index| ReassignablePartition { partition_index, replicas: Some(replicas.to_vec()) };
        let topics =
            vec![ReassignableTopic { name: topic.into(), partitions: (0..count).map(row).collect() }];
        let request = AlterPartitionReassignmentsRequest { timeout_ms: 30_000, topics, ..Default::default() };
        eventually("the reassignment is accepted", || {
            let mut connection = self.connect(1)?;
            let response = connection.call(&request, 0).ok()?;
            response.responses.first()?.partitions.iter().all(|row| row.error_code == 0).then_some(())
        });
        let moved = |it: &Partition| it.replicas == replicas && it.isr.len() == replicas.len();
        if self.cluster.wait_for(topic, "it has moved", moved).iter().any(|it| it.leader != replicas[0]) {
            let args = "--election-type preferred --all-topic-partitions";
            self.cluster.tool("leader-election", args).unwrap_or_else(|printed| panic!("{printed}"));
        }
        self.cluster.wait_for(topic, "the first replica leads", |it| it.leader == replicas[0]);
    }

    /// Writes an aborted and a committed transaction, and waits until all closed segments are copied.
    pub fn write(&mut self) {
        self.transact(false);
        self.transact(true);
        let active = *self.local_segments(self.leader_id()).last().expect("a log has a segment");
        eventually("the closed segments are copied", || {
            (self.offset(LATEST_TIERED).plus(1) >= active).then_some(())
        });
    }

    /// Calls `write` and waits until the first transaction and most of the second are only remote, on all
    /// replicas.
    pub fn write_and_tier(&mut self) {
        self.write();
        for id in &self.cluster.wait_for(TOPIC, "it has a leader", |it| it.leader > 0)[0].replicas {
            eventually("only the active segment is local", || {
                (self.local_segments(*id).len() == 1).then_some(())
            });
        }
        assert!(self.offset(EARLIEST_LOCAL) > self.ledger[self.ledger.len() - 4].0);
    }

    /// The base offsets of the segments in a broker's log directory.
    pub fn local_segments(&self, broker: i32) -> Vec<Offset> {
        let files =
            self.cluster[broker].data().join(format!("{TOPIC}-0")).read_dir().into_iter().flatten().flatten();
        let bases = files.filter_map(|file| file.file_name().to_str()?.strip_suffix(".log")?.parse().ok());
        let mut bases: Vec<Offset> = bases.map(Offset).collect();
        bases.sort_unstable();
        bases
    }

    /// Writes one batch as a new idempotent producer. Returns the batch and its offset.
    pub fn write_idempotently(&mut self) -> (Vec<u8>, Offset) {
        let (producer_id, producer_epoch) = self.init_producer(None);
        let builder = BatchBuilder::new(Offset::ZERO).producer(
            ProducerId(producer_id),
            ProducerEpoch(producer_epoch),
            0,
        );
        let (batch, timestamp) = with_record(builder);
        let offset = self.produce(&batch, None);
        self.ledger.push((offset, timestamp, true));
        (batch, offset)
    }

    pub fn produce(&self, batch: &[u8], transactional_id: Option<&str>) -> Offset {
        let options = ProduceOptions { transactional_id, ..Default::default() };
        eventually("the batch is appended", || self.leader()?.produce(TOPIC, 0, batch, &options).ok())
            .base_offset
    }

    pub fn timestamps(&self) -> impl Iterator<Item = Timestamp> {
        self.ledger.iter().map(|(_, timestamp, _)| *timestamp)
    }

    /// Checks that `corelog inspect --remote` finds no missing or orphaned objects. Returns its report.
    pub fn inspect(&self) -> String {
        let args = format!("--remote {}", self.cluster[1].properties().display());
        self.cluster.tool("inspect", &args).unwrap_or_else(|printed| panic!("{printed}"))
    }

    /// Has brokers 1 and 2 copy and read segments in a bucket in Aiven's layout. Then checks that retention
    /// and the topic's deletion remove the objects.
    pub fn check_bucket(&mut self) {
        self.create_topic();
        for broker in [1, 2] {
            self.reassign(TOPIC, &[broker]);
            self.write_and_tier();
            self.verify(Offset::ZERO);
        }
        let report = self.inspect();
        let column = report.lines().nth(1).and_then(|row| row.split_whitespace().nth(3));
        let segments_count: usize = column.and_then(|count| count.parse().ok()).expect("a row of the topic");
        assert!(segments_count >= 10 && objects_count(&report) == Some(3 * segments_count), "{report}");

        self.configure("retention.bytes=80000");
        self.wait_for_objects("retention deletes objects", |count| count < 3 * segments_count);
        assert!(self.offset(EARLIEST) > Offset::ZERO);
        self.delete_topic();
        self.wait_for_objects("the bucket is empty", |count| count == 0);
    }

    /// Waits until `corelog inspect --remote` passes with such a number of objects.
    pub fn wait_for_objects(&self, what: &str, holds: impl Fn(usize) -> bool) {
        let args = format!("--remote {}", self.cluster[1].properties().display());
        eventually(what, || {
            objects_count(&self.cluster.tool("inspect", &args).ok()?).filter(|it| holds(*it))
        });
    }

    /// Checks that the leader serves every record from `start`, at both isolation levels and by timestamp.
    pub fn verify(&self, start: Offset) {
        assert_eq!(self.offset(EARLIEST), start);
        let kept = || self.ledger.iter().filter(move |(offset, ..)| *offset >= start);
        for read_committed in [false, true] {
            let options = FetchOptions { read_committed, ..Default::default() };
            let mut next = start;
            let mut found = Vec::new();
            while self.ledger.last().is_some_and(|(last, ..)| next <= *last) {
                let fetched = eventually("a fetch returns batches", || {
                    self.leader()?.fetch(TOPIC, 0, next, &options).ok().filter(|it| it.next_offset > next)
                });
                next = fetched.next_offset;
                for record in fetched.records {
                    assert!(record.value == Some(value(record.timestamp)), "the value at {}", record.offset);
                    found.push((record.offset, record.timestamp));
                }
            }
            let visible = kept().filter(|(.., is_committed)| *is_committed || !read_committed);
            assert_eq!(found, Vec::from_iter(visible.map(|(offset, timestamp, _)| (*offset, *timestamp))));
        }
        for (offset, timestamp, _) in kept().step_by(5) {
            assert_eq!(self.offset(timestamp.0), *offset);
        }
    }

    /// Returns the ListOffsets result for a timestamp.
    pub fn offset(&self, timestamp: i64) -> Offset {
        eventually("the offset is listed", || self.leader()?.list_offset(TOPIC, 0, Timestamp(timestamp)).ok())
            .0
    }

    /// The names of the store's files, which start with the base offset of their segment.
    pub fn objects(&self) -> Vec<String> {
        let folders = self.store.join("kafka-tiered-storage").read_dir().into_iter().flatten().flatten();
        let files = folders.flat_map(|folder| folder.path().read_dir().into_iter().flatten().flatten());
        files.map(|file| file.file_name().to_string_lossy().into_owned()).collect()
    }

    /// Lowers `retention.bytes` until the oldest segments are gone from the store. Returns the new log start.
    pub fn expire_oldest(&self) -> Offset {
        let before = self.offset(EARLIEST);
        let bytes = 2 * BATCHES_COUNT as usize * VALUE_BYTES;
        self.configure(&format!("retention.bytes={bytes}"));
        let start = eventually("remote retention deletes segments", || {
            let start = Some(self.offset(EARLIEST)).filter(|start| *start > before)?;
            let bases =
                self.objects().into_iter().filter_map(|name| name.split('-').next()?.parse::<i64>().ok());
            let kept_count = self.ledger.iter().filter(|(offset, ..)| *offset >= start).count();
            // A segment has at most three records.
            (bases.min() == Some(start.0) && (kept_count - 4) * VALUE_BYTES < bytes).then_some(start)
        });
        assert!(
            self.ledger.iter().filter(|(offset, ..)| *offset >= start).count()
                >= 2 * BATCHES_COUNT as usize - 1
        );
        self.configure("retention.bytes=-1");
        start
    }

    pub fn delete_topic(&self) {
        self.connect(1).expect("it runs").delete_topic(TOPIC).expect("the topic exists");
        eventually("no object is left", || self.objects().is_empty().then_some(()));
    }

    fn connect(&self, id: i32) -> Option<Connection> {
        Connection::connect(self.cluster[id].address(), "tiered", Duration::from_secs(40)).ok()
    }

    pub fn leader_id(&self) -> i32 {
        self.cluster.wait_for(TOPIC, "it has a leader", |it| it.leader > 0)[0].leader
    }

    pub fn leader(&self) -> Option<Connection> {
        let leader = partitions(self.cluster[1].address(), TOPIC)?.first()?.leader;
        self.connect(Some(leader).filter(|id| *id > 0)?)
    }

    fn coordinator(&self) -> Option<Connection> {
        let request = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec![TOPIC.into()],
            ..Default::default()
        };
        let mut connection = self.connect(1)?;
        let response = connection.call(&request, 4).ok()?;
        self.connect(response.coordinators.first().filter(|it| it.error_code == 0)?.node_id)
    }

    fn init_producer(&self, transactional_id: Option<&str>) -> (i64, i16) {
        let request = InitProducerIdRequest {
            transactional_id: transactional_id.map(Into::into),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        eventually("the producer has an id", || {
            let mut connection = self.coordinator()?;
            let response = connection.call(&request, 4).ok()?;
            (response.error_code == 0).then_some((response.producer_id, response.producer_epoch))
        })
    }

    fn transact(&mut self, committed: bool) {
        let (producer_id, producer_epoch) = self.init_producer(Some(TOPIC));
        for sequence in 0..BATCHES_COUNT {
            let builder = BatchBuilder::new(Offset::ZERO)
                .producer(ProducerId(producer_id), ProducerEpoch(producer_epoch), sequence)
                .transactional(true);
            let (batch, timestamp) = with_record(builder);
            self.ledger.push((self.produce(&batch, Some(TOPIC)), timestamp, committed));
        }
        let request =
            EndTxnRequest { transactional_id: TOPIC.into(), producer_id, producer_epoch, committed };
        eventually("the transaction ends", || {
            (self.coordinator()?.call(&request, 5).ok()?.error_code == 0).then_some(())
        });
        let last = self.ledger[self.ledger.len() - 1].0;
        eventually("its marker is written", || (self.offset(LATEST) > last.plus(1)).then_some(()));
    }
}

/// The number of objects in a report of `corelog inspect --remote`.
fn objects_count(report: &str) -> Option<usize> {
    report.lines().find_map(|line| line.split_once(" objects,")?.0.parse().ok())
}

/// Adds a record with a later timestamp than all transaction markers so far, so that a timestamp lookup finds
/// it.
fn with_record(mut builder: BatchBuilder) -> (Vec<u8>, Timestamp) {
    std::thread::sleep(Duration::from_millis(2));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later");
    let timestamp = Timestamp(now.as_millis() as i64);
    builder.append(timestamp, None, Some(&value(timestamp)), []);
    (builder.finish(), timestamp)
}

fn value(timestamp: Timestamp) -> Vec<u8> {
    timestamp.0.to_be_bytes().repeat(VALUE_BYTES / 8)
}
