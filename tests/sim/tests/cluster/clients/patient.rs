//! Clients that wait for each response as long as real ones do by default, so that they retry only if a
//! broker makes them: librdkafka's default producer, Java's transactions, and a rack-aware consumer
//! (KIP-392).
//!
//! They suit runs without network faults and crashes, in which no response is lost.

use std::collections::{BTreeMap, VecDeque};

use history::{Event, Value};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::compress::Codec;
use protocol::{Offset, PartitionIndex, Reader};
use sim::notes::{Protocol, Verdict};
use sim::payload::pack;
use sim::queue::MS;

use super::producer::Writer;
use super::{Client, KEPT, judge, partitions_of};

/// Longer than any fault.
pub const REQUEST_TIMEOUT_MS: u64 = 30_000;
const RECORD_INTERVAL_MS: u64 = 200;
const RETRY_BACKOFF_MS: u64 = 100;
const PRODUCE_VERSION: i16 = 10;

/// The records of a producer that is not idempotent. Each is a batch and a request of its own.
#[derive(Default)]
struct PlainProducer {
    /// With their partitions, in the order of their first sending.
    queued: BTreeMap<Value, i32>,
    /// By broker.
    in_flight: BTreeMap<i32, VecDeque<(Value, i32)>>,
    /// By partition. An error clears them.
    leaders: BTreeMap<i32, i32>,
    retry_at: u64,
}

impl Client {
    pub fn number(&self) -> u32 {
        self.me as u32
    }

    /// Produces to all partitions of [`KEPT`] with `acks=all`, over one connection to each broker, without a
    /// limit on the requests in flight. It retries after an error or a disconnect.
    pub async fn produce_without_idempotence(mut self) {
        let mut producer = PlainProducer::default();
        let mut due_at = self.now();
        let mut partitions = (0..partitions_of(KEPT)).cycle();
        while self.goes_on()
            || !producer.queued.is_empty()
            || producer.in_flight.values().any(|requests| !requests.is_empty())
        {
            if due_at <= self.now() {
                due_at += RECORD_INTERVAL_MS * MS;
                if let Some(partition) = partitions.next().filter(|_| self.goes_on()) {
                    let notes = &mut self.world().notes;
                    let value = notes.next_value();
                    let index = partition as u32;
                    let write =
                        Event::Write { value, partition: index, producer: self.number(), transaction: None };
                    notes.events.push(write);
                    producer.queued.insert(value, partition);
                }
            }
            if producer.retry_at <= self.now() {
                self.send_queued(&mut producer);
            }
            self.next_event(due_at).await;
            self.take_responses(&mut producer);
        }
    }

    /// A refresh of the metadata returns what the controller has committed.
    fn send_queued(&mut self, producer: &mut PlainProducer) {
        let topic_id = self.world().expected.ids[0];
        let now = self.world().cluster.queue.clocks().wall;
        for (value, index) in std::mem::take(&mut producer.queued) {
            let leader = *producer.leaders.entry(index).or_insert_with(|| {
                let image = &self.world().cluster.audit.image;
                image.partition(topic_id, PartitionIndex(index)).map_or(-1, |it| it.leader.0)
            });
            if leader < 0 {
                producer.queued.insert(value, index);
                continue;
            }
            let batch = pack([(value, 10)].into_iter(), now, Codec::None, |builder| builder);
            let partition_data = vec![PartitionProduceData { index, records: Some(batch[..].into()) }];
            let request = ProduceRequest {
                transactional_id: None,
                acks: -1,
                timeout_ms: REQUEST_TIMEOUT_MS as i32,
                topic_data: vec![TopicProduceData { name: KEPT.into(), topic_id, partition_data }],
            };
            self.send(leader, PRODUCE_VERSION, &request);
            producer.in_flight.entry(leader).or_default().push_back((value, index));
        }
        producer.leaders.retain(|_, leader| *leader >= 0);
    }

    fn take_responses(&mut self, producer: &mut PlainProducer) {
        let mut failed = Vec::new();
        for (broker, requests) in &mut producer.in_flight {
            while let Some((_, body, ())) = self.links[*broker as usize].next_response() {
                let (value, partition) = requests.pop_front().expect("a response has a request");
                let response = ProduceResponse::decode(&mut Reader::new(&body), PRODUCE_VERSION);
                let row = &response.expect("a valid response").responses[0].partition_responses[0];
                self.log(format_args!(
                    "produces {value} at {broker}: {} {}",
                    row.error_code, row.base_offset
                ));
                match judge(row.error_code) {
                    Verdict::Good => {
                        self.world().notes.events.push(Event::Written { value, offset: row.base_offset })
                    }
                    Verdict::Again => failed.push((value, partition)),
                    Verdict::Over => panic!("T1 a producer is rejected for good: {}", row.error_code),
                }
            }
            if self.links[*broker as usize].conn().is_none() && !requests.is_empty() {
                self.log(format_args!("is disconnected from {broker} with {requests:?} in flight"));
                failed.extend(requests.drain(..));
            }
        }
        if !failed.is_empty() {
            producer.queued.extend(failed);
            producer.leaders.clear();
            producer.retry_at = self.now() + RETRY_BACKOFF_MS * MS;
        }
    }

    /// Runs transactions of one version. Like Java's producer, it repeats any request that has no response.
    pub async fn transact_patiently(mut self, protocol: Protocol) {
        self.timeout_ms = REQUEST_TIMEOUT_MS;
        let id = format!("x{}", self.me);
        let request = InitProducerIdRequest {
            transactional_id: Some(id.as_str().into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        };
        // The last transaction may have been abandoned, and only InitProducerId aborts it before its timeout.
        loop {
            let result = self.insist((1, &id), 5, &request, true, |it| {
                (it.error_code, (it.producer_id, it.producer_epoch))
            });
            let identity = result.await.expect("T1 a new producer is rejected for good");
            if !self.goes_on() {
                return;
            }
            let mut writer = Writer::new(KEPT, identity, if protocol == Protocol::First { 11 } else { 12 });
            while self.goes_on() && self.transaction(&id, protocol, &mut writer).await.is_some() {
                self.sleep(600).await;
            }
        }
    }

    /// Reads a partition of [`KEPT`] from the replica that its leader names, until that replica returns an
    /// error, disconnects or names another.
    pub async fn read_in_rack(mut self, partition: i32, rack: String) {
        self.timeout_ms = REQUEST_TIMEOUT_MS;
        let mut next = Offset::ZERO;
        let mut preferred = None;
        while self.goes_on() {
            let Some(route) = self.route(KEPT, partition).await else {
                self.back_off().await;
                continue;
            };
            let partitions = vec![FetchPartition {
                partition,
                current_leader_epoch: route.epoch,
                fetch_offset: next.0,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            }];
            let request = FetchRequest {
                max_wait_ms: 500,
                min_bytes: 1,
                isolation_level: 1,
                rack_id: rack.as_str().into(),
                topics: vec![FetchTopic { topic: KEPT.into(), topic_id: route.key.topic, partitions }],
                ..Default::default()
            };
            let broker = preferred.take().unwrap_or(route.leader);
            let result = self.request(broker, 12, &request, |client, response| {
                let row = &response.responses[0].partitions[0];
                Some((client.take(KEPT, &route, broker, row, &mut next)?, row.preferred_read_replica))
            });
            let Some((records, named)) = result.await.flatten() else {
                self.back_off().await;
                continue;
            };
            preferred = Some(if named >= 0 { named } else { broker });
            let read = Event::Read { reader: self.number(), partition: partition as u32, records };
            self.world().notes.events.push(read);
        }
    }
}
