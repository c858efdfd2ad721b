//! The clients that keep their connections, sessions and ids for the whole run. They retry nothing.

use crate::full::brokers::{Brokers, Member, Producer, batch};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::{Offset, Timestamp};

/// Node 1 leads it. Each day it gets a segment that is never deleted.
pub const KEPT: &str = "kept";

pub struct Steady {
    brokers: Brokers,
    producer: Producer,
    sequence: i32,
    /// For each day. Each batch has an index entry.
    batch_count: i64,
    member: Member,
    /// The id and the next epoch of the fetch session.
    session: (i32, i32),
    end: Offset,
}

impl Steady {
    pub fn start(mut brokers: Brokers, day_count: i64) -> Self {
        let producer = brokers.init_producer_id(1, None);
        let member = Member::join(&mut brokers, "steady", KEPT);
        let batch_count = super::count("UPTIME_BATCHES", 1000);
        // The sequence wraps around in the middle of the run.
        let sequence = i32::MAX - (day_count / 2 * batch_count) as i32;
        Self { brokers, producer, sequence, batch_count, member, session: (0, 0), end: Offset::ZERO }
    }

    pub fn work(&mut self, now: Timestamp) {
        let first = self.end;
        self.produce(now);
        self.fetch(first);
        let epoch = self.member.epoch;
        self.member.heartbeat(&mut self.brokers).expect("the member stays in its group");
        assert_eq!(self.member.epoch, epoch, "the group has rebalanced");
        self.member.commit(&mut self.brokers, self.end);
    }

    fn produce(&mut self, now: Timestamp) {
        let leader = self.brokers.node(1);
        for number in 1..=self.batch_count {
            // Waiting for the followers each time would take most of the run.
            let acks = if number == self.batch_count { -1 } else { 1 };
            let records = Some(batch(now, self.producer, self.sequence, false).into());
            self.sequence = self.sequence.checked_add(1).unwrap_or(0);
            let partition_data = vec![PartitionProduceData { index: 0, records }];
            let topic_data =
                vec![TopicProduceData { name: KEPT.into(), partition_data, ..Default::default() }];
            let request = ProduceRequest { transactional_id: None, acks, timeout_ms: 60_000, topic_data };
            leader.send(&request, 11).expect("the connection stays open");
        }
        for _ in 0..self.batch_count {
            let response = leader.recv::<ProduceRequest<'_>>().expect("the connection stays open");
            let entry = &response.responses[0].partition_responses[0];
            assert_eq!((entry.error_code, entry.base_offset), (0, self.end.0));
            self.end = self.end.plus(1);
        }
    }

    fn fetch(&mut self, mut from: Offset) {
        while from < self.end {
            let request = fetch_request(KEPT, from, self.session);
            let response = self.brokers.node(1).call(&request, 12).expect("the connection stays open");
            assert_eq!(response.error_code, 0, "the fetch session stays");
            assert!(
                response.session_id != 0 && (self.session.1 == 0 || response.session_id == self.session.0)
            );
            self.session = (response.session_id, self.session.1 + 1);
            let entry = &response.responses[0].partitions[0];
            assert_eq!(entry.error_code, 0);
            let bytes = entry.records.as_deref().unwrap_or_default();
            let (records, next) = client::decode_records(bytes, from).expect("the batches are valid");
            assert!(next > from && from.plus(records.len() as i64) == next, "from {from} to {next}");
            from = next;
        }
    }
}

pub fn fetch_request(topic: &str, from: Offset, (session_id, session_epoch): (i32, i32)) -> FetchRequest<'_> {
    let partitions =
        vec![FetchPartition { fetch_offset: from.0, partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: topic.into(), partitions, ..Default::default() }];
    FetchRequest {
        replica_id: -1,
        max_wait_ms: 500,
        min_bytes: 1,
        session_id,
        session_epoch,
        topics,
        ..Default::default()
    }
}
