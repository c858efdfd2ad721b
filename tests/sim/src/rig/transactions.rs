//! Transactions on `t` without a coordinator: the test writes the markers.

use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Uuid};

use crate::rig::Rig;

pub fn produce_in_transaction(rig: &mut Rig, producer: i64) {
    let batch = BatchBuilder::new(Offset(0)).producer(ProducerId(producer), ProducerEpoch(0), 0);
    let mut batch = batch.transactional(true);
    batch.append(rig.now().wall, None, Some(b"value"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), topic_id: Uuid::ZERO, partition_data }];
    let request =
        ProduceRequest { transactional_id: Some("x".into()), acks: 1, timeout_ms: 1000, topic_data };
    assert_eq!(rig.request_and_wait(9, &request).responses[0].partition_responses[0].error_code, 0);
}

pub fn end_transaction(rig: &mut Rig, producer_id: i64, transaction_result: bool) {
    let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
    let markers = vec![WritableTxnMarker { producer_id, transaction_result, topics, ..Default::default() }];
    rig.request_and_wait(1, &WriteTxnMarkersRequest { markers });
}

/// Lets a test write transactions without their coordinator.
pub const UNVERIFIED: (&str, &str) = ("transaction.partition.verification.enable", "false");

/// The record at index `i` of the batch has the key `ki`.
pub fn produce_with(rig: &mut Rig, index: i32, mut batch: BatchBuilder, count: usize, value_size: usize) {
    for number in 0..count {
        batch.append(
            rig.now().wall,
            Some(format!("k{number}").as_bytes()),
            Some(&vec![b'v'; value_size]),
            [],
        );
    }
    let partition_data = vec![PartitionProduceData { index, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), topic_id: Uuid::ZERO, partition_data }];
    let request =
        ProduceRequest { transactional_id: Some("x".into()), acks: 1, timeout_ms: 1000, topic_data };
    assert_eq!(rig.request_and_wait(9, &request).responses[0].partition_responses[0].error_code, 0);
}

/// Appends three transactional records to partition 0.
pub fn begin_transaction(rig: &mut Rig, producer: i64) {
    let batch = BatchBuilder::new(Offset(0)).producer(ProducerId(producer), ProducerEpoch(0), 0);
    produce_with(rig, 0, batch.transactional(true), 3, 5);
}
