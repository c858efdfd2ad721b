//! A node's run from first start to clean shutdown. Clients produce, delete and end transactions, while
//! rolls, compaction, retention and checkpoints proceed.
//!
//! The run is seeded and has no faults. Crashes are applied afterwards, to its recorded moments.

use std::collections::BTreeMap;

use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Rng, Timestamp, Uuid};
use sim::assemble::Shape;
use sim::disk::{Moment, SimDisk};
use sim::payload::value_of;
use sim::rig::Rig;

use super::expected::{Batch, Goes, Record, Timing, Topic, Transaction};

/// The number of client operations in a run.
const STEPS: usize = 70;
/// The number of distinct keys.
const KEYS: u64 = 5;
const TRANSACTIONAL_ID: &str = "tx";
pub const INDEX_INTERVAL_BYTES: u32 = 200;
/// For the topic with size-based retention.
const RETENTION_BYTES: usize = 3_000;
/// The topic that is deleted in mid-run.
pub const BRIEF: &str = "brief";

/// The sizes of a run's workload.
#[derive(Clone, Copy)]
pub struct Scale {
    pub segment_bytes: u32,
    pub value_bytes: u64,
}

/// A producer of one topic.
#[derive(Clone, Copy)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
    pub sequence: i32,
}

/// The result of a run.
pub struct Simulation {
    pub shape: Shape,
    pub topics: Vec<Topic>,
    pub transactions: Vec<Transaction>,
    /// The deletion of [`BRIEF`].
    pub removal: Timing,
    pub moments: Vec<Moment>,
    /// The disk after the clean shutdown.
    pub disk: SimDisk,
    pub wall: Timestamp,
}

struct Workload {
    rig: Rig,
    rng: Rng,
    scale: Scale,
    topics: Vec<Topic>,
    producers: Vec<Producer>,
    transactions: Vec<Transaction>,
    last_id: u64,
}

/// Runs one seed.
pub fn run(seed: u64, scale: Scale) -> Simulation {
    let mut rng = Rng::new(seed);
    let shape = shape(&mut rng);
    let mut workload = Workload {
        rig: Rig::node(shape.clone()),
        rng,
        scale,
        topics: Vec::new(),
        producers: Vec::new(),
        transactions: Vec::new(),
        last_id: 0,
    };
    workload.begin();
    workload.rig.disk().keep_moments();
    let mut removal = None;
    for step in 0..STEPS {
        if step == STEPS / 2 {
            removal = Some(workload.remove_brief());
        }
        workload.step();
    }
    let wall = workload.rig.now().wall;
    workload.rig.stop();
    let Workload { rig, topics, transactions, .. } = workload;
    Simulation {
        shape,
        topics,
        transactions,
        removal: removal.expect("it comes in the middle"),
        moments: rig.disk().take_moments(),
        disk: rig.disk().fork(seed),
        wall,
    }
}

fn shape(rng: &mut Rng) -> Shape {
    let props = [
        // A killed broker's session expires quickly.
        ("broker.session.timeout.ms", "1500"),
        ("broker.heartbeat.interval.ms", "500"),
        ("log.initial.task.delay.ms", "100"),
        ("log.retention.check.interval.ms", "300"),
        ("log.segment.delete.delay.ms", "400"),
        ("log.cleaner.backoff.ms", "400"),
        ("log.flush.offset.checkpoint.interval.ms", "500"),
        ("log.flush.start.offset.checkpoint.interval.ms", "700"),
        ("metadata.log.max.record.bytes.between.snapshots", "2000"),
    ];
    Shape {
        shards: 1 + rng.below(2) as u16,
        dynamic: rng.one_in(2),
        metadata_segment_bytes: Some(3_000),
        ..Shape::with(&props)
    }
}

/// Builds a batch from keys and values. A value of `None` is a tombstone.
pub fn batch(
    producer: Producer,
    at: Timestamp,
    is_transactional: bool,
    records: &[(u64, Option<Vec<u8>>)],
) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset(0))
        .producer(ProducerId(producer.id), ProducerEpoch(producer.epoch), producer.sequence)
        .transactional(is_transactional);
    for (key, value) in records {
        batch.append(at, Some(format!("k{key}").as_bytes()), value.as_deref(), []);
    }
    batch.finish()
}

/// Produces a batch to partition 0. Returns the base offset or the error.
pub fn send(rig: &mut Rig, topic: &'static str, is_transactional: bool, bytes: &[u8]) -> Result<i64, i16> {
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(bytes.to_vec().into()) }];
    let request = ProduceRequest {
        transactional_id: is_transactional.then(|| TRANSACTIONAL_ID.into()),
        acks: -1,
        timeout_ms: 1_000,
        topic_data: vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }],
    };
    let response = rig.request_and_wait(12, &request);
    let row = &response.responses[0].partition_responses[0];
    if row.error_code == 0 { Ok(row.base_offset) } else { Err(row.error_code) }
}

impl Workload {
    fn begin(&mut self) {
        let segment = self.scale.segment_bytes.to_string();
        let synced = ("flush.messages", "1".to_owned());
        let of_segment = ("internal.segment.bytes", segment);
        let compacted = [
            ("cleanup.policy", "compact".to_owned()),
            ("min.cleanable.dirty.ratio", "0.01".to_owned()),
            of_segment.clone(),
        ];
        let by_size = ("retention.bytes", RETENTION_BYTES.to_string());
        let all: [(&'static str, Goes, &[_]); 7] = [
            ("__transaction_state", Goes::Older, &compacted),
            ("kept", Goes::Nothing, &[]),
            ("short", Goes::BySize(RETENTION_BYTES), &[by_size]),
            ("cut", Goes::Deleted, &[]),
            ("keys", Goes::Older, &compacted),
            ("tx", Goes::Nothing, &[]),
            (BRIEF, Goes::Nothing, &[]),
        ];
        for (name, goes, configs) in all {
            let is_transactional = ["__transaction_state", "tx"].contains(&name);
            let is_synced = is_transactional || self.rng.one_in(2);
            let mut configs: BTreeMap<_, _> = configs.iter().cloned().collect();
            configs.extend([of_segment.clone(), ("index.interval.bytes", INDEX_INTERVAL_BYTES.to_string())]);
            configs.extend(is_synced.then(|| synced.clone()));
            let id = self.create(name, &configs);
            if name != "__transaction_state" {
                let batches = Vec::new();
                let records = BTreeMap::new();
                let starts = Vec::new();
                self.topics.push(Topic {
                    name,
                    id,
                    goes,
                    is_synced,
                    is_transactional,
                    batches,
                    records,
                    starts,
                });
            }
        }
        self.rig.pass(1_000);
        for place in 0..self.topics.len() {
            let producer = self.init_producer(self.topics[place].is_transactional);
            self.producers.push(producer);
            self.produce(place);
        }
    }

    fn create(&mut self, name: &'static str, configs: &BTreeMap<&'static str, String>) -> Uuid {
        let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some(value.clone().into()),
        });
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            configs: configs.collect(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, validate_only: false };
        let response = self.rig.request_and_wait(7, &request);
        assert_eq!(response.topics[0].error_code, 0, "{name}");
        response.topics[0].topic_id
    }

    fn init_producer(&mut self, is_transactional: bool) -> Producer {
        let request = InitProducerIdRequest {
            transactional_id: is_transactional.then(|| TRANSACTIONAL_ID.into()),
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        for _ in 0..1_000 {
            let response = self.rig.request_and_wait(5, &request);
            if response.error_code == 0 {
                return Producer { id: response.producer_id, epoch: response.producer_epoch, sequence: 0 };
            }
            self.rig.pass(10);
        }
        panic!("there is no producer id");
    }

    fn step(&mut self) {
        let transactional =
            self.topics.iter().position(|topic| topic.is_transactional).expect("there is one");
        match self.rng.below(20) {
            0..9 => {
                // Picks among the topics before the transactional topic.
                let place = self.rng.below(transactional as u64) as usize;
                self.produce(place);
            }
            9..12 => self.produce(transactional),
            12..14 => self.end_transaction(transactional),
            14 => self.delete_records(),
            _ => {
                let ms = self.rng.below(600);
                self.rig.pass(ms);
            }
        }
    }

    fn timed<T>(&mut self, action: impl FnOnce(&mut Rig) -> T) -> (T, Timing) {
        let at = self.rig.disk().operations();
        let response = action(&mut self.rig);
        (response, Timing { at, completed: self.rig.disk().operations() })
    }

    fn produce(&mut self, place: usize) {
        let at = self.rig.now().wall;
        let goes = self.topics[place].goes;
        let mut records = Vec::new();
        for _ in 0..=self.rng.below(3) {
            let is_tombstone = goes == Goes::Older && self.rng.one_in(6);
            self.last_id += u64::from(!is_tombstone);
            let id = if is_tombstone { 0 } else { self.last_id };
            records.push((self.rng.below(KEYS), id, self.rng.below(self.scale.value_bytes) as usize));
        }
        let values: Vec<_> =
            records.iter().map(|(key, id, len)| (*key, (*id > 0).then(|| value_of(*id, *len)))).collect();
        let Topic { name, is_transactional, .. } = self.topics[place];
        let bytes = batch(self.producers[place], at, is_transactional, &values);
        let (sent, timing) = self.timed(|rig| send(rig, name, is_transactional, &bytes));
        let base = sent.unwrap_or_else(|code| panic!("{name}: code {code}"));
        self.producers[place].sequence += records.len() as i32;
        let next = base + records.len() as i64;
        if is_transactional {
            let is_open = self.transactions.last().is_some_and(|last| last.ended.is_none());
            if !is_open {
                self.transactions.push(Transaction { offsets: Vec::new(), commits: false, ended: None });
            }
            self.transactions.last_mut().expect("one is open").offsets.extend(base..next);
        }
        let topic = &mut self.topics[place];
        let number = topic.batches.len();
        topic.batches.push(Batch { base, next, bytes, timing });
        let records = (base..).zip(records);
        topic.records.extend(
            records
                .map(|(offset, (key, id, _))| (offset, Record { id, key, timestamp: at.0, batch: number })),
        );
    }

    fn end_transaction(&mut self, place: usize) {
        let Some(last) = self.transactions.last_mut().filter(|last| last.ended.is_none()) else { return };
        let committed = self.rng.below(3) > 0;
        last.commits = committed;
        let Producer { id, epoch, .. } = self.producers[place];
        let request = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id: id,
            producer_epoch: epoch,
            committed,
        };
        let (response, timing) = self.timed(|rig| rig.request_and_wait(5, &request));
        assert_eq!(response.error_code, 0);
        self.producers[place] =
            Producer { id: response.producer_id, epoch: response.producer_epoch, sequence: 0 };
        self.transactions.last_mut().expect("it is there").ended = Some(timing);
    }

    fn delete_records(&mut self) {
        let place = self.topics.iter().position(|topic| topic.goes == Goes::Deleted).expect("there is one");
        let topic = &self.topics[place];
        let name = topic.name;
        let start = topic.starts.last().map_or(0, |(start, _)| *start);
        let end = topic.batches.last().map_or(0, |batch| batch.next);
        let offset = start + self.rng.below((end - start) as u64 / 2 + 1) as i64;
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
        let topics = vec![DeleteRecordsTopic { name: name.into(), partitions }];
        let request = DeleteRecordsRequest { topics, timeout_ms: 1_000 };
        let (response, timing) = self.timed(|rig| rig.request_and_wait(2, &request));
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        self.topics[place].starts.push((offset, timing));
    }

    fn remove_brief(&mut self) -> Timing {
        let topics = vec![DeleteTopicState { name: Some(BRIEF.into()), ..Default::default() }];
        let request = DeleteTopicsRequest { topics, timeout_ms: 1_000, ..Default::default() };
        let (response, timing) = self.timed(|rig| rig.request_and_wait(6, &request));
        assert_eq!(response.responses[0].error_code, 0);
        timing
    }
}
