//! A random workload between two restarts: producers that keep their sequences, transactions that commit,
//! abort or stay open for the next broker, groups of both protocols, DeleteRecords and config changes.

use super::Client;
use super::seen::Peer;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::compress::{Codec, Compression};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Rng, Timestamp};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
/// Topic names and partition counts.
const TOPICS: [(&str, i32); 3] = [("plain", 3), ("small", 2), ("tx", 2)];

/// A producer with its next sequence number for each partition.
pub struct Producer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    pub next: BTreeMap<(&'static str, i32), i32>,
}

pub struct Workload {
    rng: Rng,
    producers: Vec<Producer>,
    /// The last idempotent batch and its offset. A retry must be deduplicated.
    last: Option<((&'static str, i32), Vec<u8>, i64)>,
    /// The EndTxn request for the transaction that was left open.
    open: Option<EndTxnRequest<'static>>,
    /// Whether the directory's features allow groups of KIP-848.
    has_consumer_groups: bool,
    turn: u32,
}

impl Workload {
    pub fn new(rng: Rng, has_consumer_groups: bool) -> Workload {
        Workload { rng, producers: Vec::new(), last: None, open: None, has_consumer_groups, turn: 0 }
    }

    pub fn create_topics(broker: &mut Client) {
        for (topic, partitions) in TOPICS {
            let configs: &[(&str, &str)] =
                if topic == "small" { &[("segment.index.bytes", "48")] } else { &[] };
            broker.0.create_topic(topic, partitions, 1, configs).expect("the topic is created");
        }
        // The first FindCoordinator creates the coordinator's topic.
        for key_type in [0, 1] {
            with_retries(|| {
                let request = FindCoordinatorRequest { key: "x".into(), key_type, ..Default::default() };
                broker.round_trip(3, &request).error_code
            });
        }
    }

    fn one_of<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.rng.below(of.len() as u64) as usize]
    }

    fn target(&mut self, topic: Option<&'static str>) -> (&'static str, i32) {
        let (name, count) = match topic {
            Some(topic) => *TOPICS.iter().find(|(name, _)| *name == topic).expect("one of ours"),
            None => self.one_of(&TOPICS),
        };
        (name, self.rng.below(count as u64) as i32)
    }

    /// Runs one turn of the workload. A Kafka broker that will be killed gets no DeleteRecords, because it
    /// would lose the new log start offset. It also gets no writes to `small`, because after a restart it may
    /// put more into a segment than its own recovery can index (`docs/reference/differences.md`). Its first
    /// run does write to `small`, so that Corelog recovers a tiny index written by Kafka.
    pub fn run(&mut self, broker: &mut Client, is_doomed_kafka: bool) {
        self.turn += 1;
        // Configs change first, because Kafka's broker applies a change shortly after it is acknowledged.
        let value = 86_400_000 + self.rng.below(1_000_000) as i64;
        let key = self.one_of(&["retention.ms", "segment.ms", "max.message.bytes", "flush.ms"]);
        for request in [configure(2, "plain", key, value), configure(4, "1", "max.connections", value)] {
            assert_eq!(broker.round_trip(1, &request).responses[0].error_code, 0);
        }
        if let Some(end) = self.open.take() {
            assert_eq!(broker.round_trip(3, &end).error_code, 0, "what the other broker has begun");
        }
        if let Some((target, batch, offset)) = self.last.take() {
            assert_eq!(
                produce(broker, None, target, batch),
                offset,
                "a retry over the change of brokers is known"
            );
        }
        if self.producers.len() < 4 {
            self.producers.push(producer(broker, None));
        }
        for _ in 0..30 {
            let target = match self.target(None) {
                ("small", index) if is_doomed_kafka && self.turn > 1 => ("plain", index),
                target => target,
            };
            let batch = match self.rng.below(2) {
                0 => self.batch(None, target),
                _ => {
                    let which = self.rng.below(self.producers.len() as u64) as usize;
                    self.batch(Some((which, false)), target)
                }
            };
            let offset = produce(broker, None, target, batch.1.clone());
            if batch.0 {
                self.last = Some((target, batch.1, offset));
            }
        }
        for transaction in 0..4 {
            self.transaction(broker, transaction);
        }
        self.groups(broker);
        if !is_doomed_kafka {
            let target = self.target(Some("plain"));
            let end = broker.offset(target.0, target.1, -1).expect("the broker is the leader");
            let request = delete_records(target, self.rng.below(1 + end as u64 / 2) as i64);
            assert_eq!(broker.round_trip(2, &request).topics[0].partitions[0].error_code, 0);
        }
    }

    /// Returns whether the batch is idempotent, and the batch. `of` has the producer's index and whether it
    /// is transactional.
    fn batch(&mut self, of: Option<(usize, bool)>, target: (&'static str, i32)) -> (bool, Vec<u8>) {
        let codec = self.one_of(&CODECS);
        let count = 1 + self.rng.below(12) as i32;
        let mut batch = BatchBuilder::new(Offset(0)).compression(Compression::new(codec));
        if let Some((which, is_transactional)) = of {
            let producer = &mut self.producers[which];
            let next = producer.next.entry(target).or_default();
            batch = batch.producer(producer.id, producer.epoch, *next).transactional(is_transactional);
            *next += count;
        }
        // Timestamps are distinct: on a tie for the maximum, Kafka 3.6 returns the last record and later
        // versions the first.
        for later_ms in 0..i64::from(count) {
            let size_max = if self.rng.one_in(8) { 9000 } else { 48 };
            let value = vec![b'a' + self.rng.below(26) as u8; self.rng.below(size_max) as usize];
            let key = self.rng.below(20).to_string();
            batch.append(Timestamp(now().0 + later_ms), Some(key.as_bytes()), Some(&value), []);
        }
        (of.is_some(), batch.finish())
    }

    /// Runs a transaction that commits, aborts, or stays open under its own transactional id.
    fn transaction(&mut self, broker: &mut Client, number: u32) {
        let stays_open = number == 3;
        let id = if stays_open { format!("open-{}", self.turn) } else { format!("x-{number}") };
        let begun = producer(broker, Some(&id));
        let producer_id = begun.id.0;
        let producer_epoch = begun.epoch.0;
        self.producers.push(begun);
        let which = self.producers.len() - 1;
        for index in 0..2 {
            let request = add_partition(&id, &self.producers[which], ("tx", index));
            let code = with_retries(|| {
                let response = broker.round_trip(3, &request);
                response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            });
            assert_eq!(code, 0, "{id}");
            let (_, batch) = self.batch(Some((which, true)), ("tx", index));
            produce(broker, Some(&id), ("tx", index), batch);
        }
        self.producers.pop();
        let transactional_id = id.into();
        let committed = self.rng.one_in(2);
        let end = EndTxnRequest { transactional_id, producer_id, producer_epoch, committed };
        match stays_open {
            true => self.open = Some(end),
            false => assert_eq!(broker.round_trip(3, &end).error_code, 0),
        }
    }

    fn groups(&mut self, broker: &mut Client) {
        let turn = self.turn;
        self.commit(broker, "simple", -1, "");
        let name = format!("classic-{turn}");
        let mut join = JoinGroupRequest {
            group_id: name.clone().into(),
            session_timeout_ms: 1_800_000,
            rebalance_timeout_ms: 60_000,
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: SUBSCRIPTION.into() }],
            ..JoinGroupRequest::default()
        };
        const MEMBER_ID_REQUIRED: i16 = 79;
        let mut named = None;
        let code = with_retries(|| {
            let response = broker.round_trip(5, &join);
            named = Some(response.member_id);
            response.error_code
        });
        assert_eq!(code, MEMBER_ID_REQUIRED);
        join.member_id = named.expect("a response arrived");
        let joined = broker.round_trip(5, &join);
        assert_eq!(joined.error_code, 0);
        let assignment =
            SyncGroupRequestAssignment { member_id: joined.member_id.clone(), assignment: ASSIGNMENT.into() };
        let sync = SyncGroupRequest {
            group_id: name.clone().into(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            assignments: vec![assignment],
            ..SyncGroupRequest::default()
        };
        assert_eq!(broker.round_trip(3, &sync).error_code, 0);
        self.commit(broker, &name, joined.generation_id, &joined.member_id);
        if !self.has_consumer_groups {
            return;
        }

        let name = format!("consumer-{turn}");
        let member = protocol::Uuid::random(&mut self.rng).to_string();
        let mut epoch = 0;
        for beat in 0..3 {
            let request = ConsumerGroupHeartbeatRequest {
                group_id: name.clone().into(),
                member_id: member.clone().into(),
                member_epoch: epoch,
                rebalance_timeout_ms: if beat == 0 { 60_000 } else { -1 },
                subscribed_topic_names: (beat == 0).then(|| vec!["plain".into()]),
                topic_partitions: (beat == 0).then(Vec::new),
                ..ConsumerGroupHeartbeatRequest::default()
            };
            let code = with_retries(|| {
                let response = broker.round_trip(1, &request);
                epoch = response.member_epoch;
                response.error_code
            });
            assert_eq!(code, 0, "{name}");
        }
        self.commit(broker, &name, epoch, &member);
    }

    fn commit(&mut self, broker: &mut Client, group: &str, generation: i32, member: &str) {
        let request = OffsetCommitRequest {
            generation_id_or_member_epoch: generation,
            member_id: member.into(),
            ..commit(group, self.target(Some("plain")), self.rng.below(100) as i64)
        };
        let code = with_retries(|| broker.round_trip(9, &request).topics[0].partitions[0].error_code);
        assert_eq!(code, 0, "{group}");
    }
}

/// The topic `plain` in version 0 of the consumer protocol.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x05plain\xff\xff\xff\xff";
const ASSIGNMENT: &[u8] = b"\0\0\0\0\0\x01\0\x05plain\0\0\0\x01\0\0\0\0\xff\xff\xff\xff";

pub fn add_partition<'a>(
    id: &'a str,
    producer: &Producer,
    target: (&'a str, i32),
) -> AddPartitionsToTxnRequest<'a> {
    AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: producer.id.0,
        v3_and_below_producer_epoch: producer.epoch.0,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: target.0.into(),
            partitions: vec![target.1],
        }],
        ..AddPartitionsToTxnRequest::default()
    }
}

/// Builds an OffsetCommit from outside the group.
pub fn commit<'a>(group: &'a str, target: (&'a str, i32), offset: i64) -> OffsetCommitRequest<'a> {
    let partitions = vec![OffsetCommitRequestPartition {
        partition_index: target.1,
        committed_offset: offset,
        committed_leader_epoch: -1,
        committed_metadata: Some(format!("at {offset}").into()),
    }];
    let topics = vec![OffsetCommitRequestTopic { name: target.0.into(), partitions, ..Default::default() }];
    OffsetCommitRequest { group_id: group.into(), topics, ..OffsetCommitRequest::default() }
}

pub fn delete_records(target: (&str, i32), offset: i64) -> DeleteRecordsRequest<'_> {
    let partitions = vec![DeleteRecordsPartition { partition_index: target.1, offset }];
    DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic { name: target.0.into(), partitions }],
        timeout_ms: 30_000,
    }
}

pub fn configure<'a>(
    resource_type: i8,
    name: &'a str,
    key: &'a str,
    value: i64,
) -> IncrementalAlterConfigsRequest<'a> {
    let configs = vec![AlterableConfig {
        name: key.into(),
        config_operation: 0,
        value: Some(value.to_string().into()),
    }];
    let resources = vec![AlterConfigsResource { resource_type, resource_name: name.into(), configs }];
    IncrementalAlterConfigsRequest { resources, validate_only: false }
}

pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later than 1970");
    Timestamp(since.as_millis() as i64)
}

/// Retries on coordinator errors and CONCURRENT_TRANSACTIONS.
pub fn with_retries(mut call: impl FnMut() -> i16) -> i16 {
    for _ in 0..400 {
        match call() {
            14 | 15 | 16 | 51 => std::thread::sleep(Duration::from_millis(50)),
            code => return code,
        }
    }
    panic!("still not after twenty seconds")
}

/// Sends InitProducerId, which aborts any open transaction of the transactional id.
pub fn producer(broker: &mut Client, id: Option<&str>) -> Producer {
    let mut given = None;
    let code = with_retries(|| {
        let request = InitProducerIdRequest {
            transactional_id: id.map(|id| id.to_owned().into()),
            transaction_timeout_ms: 900_000,
            producer_id: -1,
            producer_epoch: -1,
            ..InitProducerIdRequest::default()
        };
        let response = broker.round_trip(4, &request);
        given = Some((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)));
        response.error_code
    });
    assert_eq!(code, 0, "{id:?}");
    let (id, epoch) = given.expect("a response arrived");
    Producer { id, epoch, next: BTreeMap::new() }
}

/// Produces a batch and returns its base offset.
fn produce(broker: &mut Client, id: Option<&str>, target: (&'static str, i32), batch: Vec<u8>) -> i64 {
    let partition_data = vec![PartitionProduceData { index: target.1, records: Some(batch.into()) }];
    let topic_data = vec![TopicProduceData { name: target.0.into(), partition_data, ..Default::default() }];
    let transactional_id = id.map(|id| id.to_owned().into());
    let request = ProduceRequest { transactional_id, acks: -1, timeout_ms: 30_000, topic_data };
    let response = broker.round_trip(9, &request);
    let row = &response.responses[0].partition_responses[0];
    assert_eq!(row.error_code, 0, "{target:?}");
    row.base_offset
}
