//! Producers: idempotent, with `acks=all` and up to five batches of a partition in flight, which they retry
//! until they are acknowledged.
//!
//! An acknowledged batch must already be in the ledger, with the same offset and bytes.

use std::collections::{BTreeMap, VecDeque};

use broker::messages::ids::PartitionKey;
use history::{Event, Value};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::compress::Codec;
use protocol::records::{BatchBuilder, batch_crc};
use protocol::{ErrorCode, Offset, PartitionIndex, ProducerEpoch, ProducerId, Reader};
use sim::notes::{Verdict, code};
use sim::payload::pack;
use sim::queue::MS;

use super::{Client, KEPT, LOOSE, Route, WAIT_MS, judge, partitions_of};
use crate::plan::{below_any, pick};

/// A producer in one of its epochs.
pub struct Writer {
    pub topic: &'static str,
    pub id: i64,
    pub epoch: i16,
    /// The Produce version.
    pub version: i16,
    /// The transactional id, and the number of the transaction in the history.
    pub transaction: Option<(String, u32)>,
    /// The next sequence of each partition.
    sequences: BTreeMap<i32, i32>,
}

struct Batch {
    values: Vec<Value>,
    bytes: Vec<u8>,
}

impl Writer {
    pub fn new(topic: &'static str, (id, epoch): (i64, i16), version: i16) -> Self {
        Self { topic, id, epoch, version, transaction: None, sequences: BTreeMap::new() }
    }
}

impl Client {
    pub(super) async fn produce(&mut self, topic: &'static str) {
        while self.goes_on() {
            let id = if topic == LOOSE { (-1, -1) } else { (self.producer_id().await, 0) };
            let mut writer = Writer::new(topic, id, pick(&mut self.rng, &[9, 12, 13]));
            while self.goes_on() && !self.rng.one_in(100) {
                let partition = self.rng.below(partitions_of(topic) as u64) as i32;
                if let Err(code) = self.write(&mut writer, partition).await {
                    // A permanent error is allowed only on topics that delete records: a replica created
                    // after a deletion lacks the producer state of the deleted records.
                    assert!(
                        topic != KEPT,
                        "T1 a producer is refused for good: {code:?} in {topic}-{partition}"
                    );
                    break;
                }
                self.pause(40).await;
            }
        }
    }

    /// Retries one batch until it is acknowledged.
    pub async fn produce_once(&mut self, topic: &'static str, partition: i32) {
        let mut writer = Writer::new(topic, (self.producer_id().await, 0), 12);
        assert_eq!(
            self.write(&mut writer, partition).await,
            Ok(()),
            "T1 a new producer is rejected for good"
        );
    }

    /// Produces to a partition of [`KEPT`] until the workload ends. Returns the longest write in ms.
    pub async fn time_writes(&mut self, partition: i32) -> u64 {
        let mut writer = Writer::new(KEPT, (self.producer_id().await, 0), 12);
        let mut longest = 0;
        while self.goes_on() {
            let began = self.now();
            assert_eq!(
                self.write(&mut writer, partition).await,
                Ok(()),
                "T1 a producer is rejected for good"
            );
            longest = longest.max(self.now() - began);
            self.sleep(200).await;
        }
        longest / sim::queue::MS
    }

    /// Produces to [`LOOSE`] `count` times, without retries.
    pub async fn produce_loosely(mut self, count: usize) {
        let mut writer = Writer::new(LOOSE, (-1, -1), 12);
        for _ in 0..count {
            assert_eq!(self.write(&mut writer, 0).await, Ok(()), "T1 a producer is rejected for good");
        }
    }

    /// Produces each key with its value or tombstone to [`LOOSE`], and retries until all replicas have it.
    pub async fn write_keys(mut self, records: Vec<(Vec<u8>, Option<Vec<u8>>)>) {
        for (key, value) in records {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            let wall = self.world().cluster.queue.clocks().wall;
            batch.append(wall, Some(&key), value.as_deref(), []);
            let partition_data =
                vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
            let topic_data =
                vec![TopicProduceData { name: LOOSE.into(), partition_data, ..Default::default() }];
            let request =
                ProduceRequest { acks: -1, timeout_ms: WAIT_MS, topic_data, transactional_id: None };
            loop {
                if let Some(route) = self.route(LOOSE, 0).await {
                    let sent = self.request(route.leader, 12, &request, |_, it| {
                        it.responses[0].partition_responses[0].error_code
                    });
                    if sent.await == Some(0) {
                        break;
                    }
                }
                self.back_off().await;
            }
        }
    }

    /// Produces to [`KEPT`] at the leader that the controller has committed, with quick retries, so that the
    /// time between acknowledgements is the cluster's and not the client's.
    pub async fn produce_steadily(mut self, partition: i32, mut on_acknowledged: impl FnMut(u64)) {
        let mut writer = Writer::new(KEPT, (self.producer_id().await, 0), 12);
        let key = PartitionKey { topic: self.world().expected.ids[0], partition: PartitionIndex(partition) };
        self.timeout_ms = 100;
        while self.goes_on() {
            let mut batches = VecDeque::from([self.batch(&mut writer, partition)]);
            while !batches.is_empty() {
                self.sleep_until(self.now() + 40 * MS).await;
                let leader = self
                    .world()
                    .cluster
                    .audit
                    .image
                    .partition(key.topic, key.partition)
                    .map_or(-1, |it| it.leader.0);
                if leader >= 0 {
                    let route = Route { key, leader, epoch: -1, replicas: Vec::new() };
                    assert_eq!(self.try_write(&writer, &route, &mut batches).await, Ok(()));
                }
            }
            on_acknowledged(self.now());
        }
    }

    async fn producer_id(&mut self) -> i64 {
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        loop {
            let broker = self.any_broker();
            let result = self.request(broker, 4, &request, |_, response| {
                (judge(response.error_code), response.producer_id)
            });
            if let Some((Verdict::Good, id)) = result.await {
                assert!(self.world().producer_ids.insert(id), "T8 a producer id is given out twice: {id}");
                return id;
            }
            self.back_off().await;
        }
    }

    /// Writes some batches to a partition, or returns the error.
    pub(super) async fn write(&mut self, writer: &mut Writer, partition: i32) -> Result<(), ErrorCode> {
        // A broker accepts any sequence from an unknown producer, so the first batch is sent alone.
        let is_known = writer.sequences.contains_key(&partition);
        let more = if is_known { below_any(&mut self.rng, &[1, 5]) } else { 0 };
        let mut batches: VecDeque<_> = (0..=more).map(|_| self.batch(writer, partition)).collect();
        loop {
            if let Some(route) = self.route(writer.topic, partition).await {
                self.try_write(writer, &route, &mut batches).await?;
            }
            if batches.is_empty() {
                return Ok(());
            }
            self.back_off().await;
            if writer.topic == LOOSE {
                return Ok(());
            }
        }
    }

    fn batch(&mut self, writer: &mut Writer, partition: i32) -> Batch {
        let mut world = self.world.borrow_mut();
        let values: Vec<Value> = (0..=self.rng.below(3)).map(|_| world.notes.next_value()).collect();
        let producer = self.me as u32;
        let transaction = writer.transaction.as_ref().map(|(_, number)| *number);
        if writer.topic == KEPT {
            let write = |value: &Value| Event::Write {
                value: *value,
                partition: partition as u32,
                producer,
                transaction,
            };
            world.notes.events.extend(values.iter().map(write));
        }
        let next = writer.sequences.entry(partition).or_default();
        let sequence = if writer.id < 0 { -1 } else { *next };
        *next += values.len() as i32;
        let records = values.iter().map(|value| (*value, (value % 90) as usize));
        let codec = if self.rng.one_in(20) { Codec::Snappy } else { Codec::None };
        let bytes = pack(records, world.cluster.queue.clocks().wall, codec, |builder| {
            builder
                .producer(ProducerId(writer.id), ProducerEpoch(writer.epoch), sequence)
                .transactional(transaction.is_some())
        });
        Batch { values, bytes }
    }

    /// Sends all batches at once, and keeps the first unacknowledged batch and its successors.
    async fn try_write(
        &mut self,
        writer: &Writer,
        route: &Route,
        batches: &mut VecDeque<Batch>,
    ) -> Result<(), ErrorCode> {
        let topic = writer.topic;
        let key = route.key;
        let committed_end = self.world().cluster.audit.committed_end(key);
        for batch in batches.iter() {
            let records =
                PartitionProduceData { index: key.partition.0, records: Some(batch.bytes[..].into()) };
            let request = ProduceRequest {
                transactional_id: writer.transaction.as_ref().map(|(id, _)| id.into()),
                acks: if topic == LOOSE { 1 } else { -1 },
                timeout_ms: WAIT_MS,
                topic_data: vec![TopicProduceData {
                    name: topic.into(),
                    topic_id: key.topic,
                    partition_data: vec![records],
                }],
            };
            self.send(route.leader, writer.version, &request);
        }
        let mut failure = None;
        for _ in 0..batches.len() {
            let Some(body) = self.receive(route.leader).await else { break };
            let response =
                ProduceResponse::decode(&mut Reader::new(&body), writer.version).expect("a sound answer");
            let row = &response.responses[0].partition_responses[0];
            let error = code(row.error_code);
            let base = row.base_offset;
            let at = format_args!(
                "{topic}-{} at {} as {}/{}: {error:?} {base}",
                key.partition, route.leader, writer.id, writer.epoch
            );
            self.log(format_args!("produces to {at}"));
            failure = failure.or((!error.is_none()).then_some(error));
            let Some(batch) = batches.pop_front_if(|_| failure.is_none()).filter(|_| topic != LOOSE) else {
                continue;
            };
            let committed =
                self.world().cluster.audit.committed(key, base).map(|entry| (entry.base, entry.crc));
            assert_eq!(
                committed,
                Some((base, batch_crc(&batch.bytes))),
                "P1 what is acknowledged is not committed: {at}"
            );
            self.mark(if base < committed_end {
                "a batch is sent again and known"
            } else {
                "a batch is acknowledged"
            });
            if topic == KEPT {
                let written =
                    (base..).zip(batch.values).map(|(offset, value)| Event::Written { value, offset });
                self.world().notes.events.extend(written);
            }
        }
        failure.filter(|error| judge(error.code()) == Verdict::Over).map_or(Ok(()), Err)
    }
}
