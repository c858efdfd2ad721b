//! Produces batches of two records to `t`, with idempotence.

use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp, Uuid};

use crate::rig::Rig;
use crate::rig::numbered::Produced;

/// Sends a batch of two records from producer 7 with the base sequence `sequence`.
pub fn produce(rig: &mut Rig, acks: i16, sequence: i32) -> Produced {
    produce_at(rig, acks, sequence, 1_700_000_000_000)
}

pub fn produce_at(rig: &mut Rig, acks: i16, sequence: i32, timestamp: i64) -> Produced {
    let mut batch = BatchBuilder::new(Offset(0)).producer(ProducerId(7), ProducerEpoch(0), sequence);
    for _ in 0..2 {
        batch.append(Timestamp(timestamp), None, Some(b"value"), []);
    }
    let request = ProduceRequest {
        transactional_id: None,
        acks,
        timeout_ms: 1000,
        topic_data: vec![TopicProduceData {
            name: "t".into(),
            topic_id: Uuid::ZERO,
            partition_data: vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }],
        }],
    };
    rig.send(9, &request)
}

/// `code@offset`, or `-` while the request is pending.
pub fn outcome_of(rig: &mut Rig, sent: Produced) -> String {
    let Some(response) = rig.take_response(sent) else { return "-".to_owned() };
    let row = &response.responses[0].partition_responses[0];
    format!("{}@{}", row.error_code, row.base_offset)
}

pub fn outcomes_of(rig: &mut Rig, sent: &[Produced]) -> String {
    sent.iter().map(|sent| outcome_of(rig, *sent)).collect::<Vec<_>>().join(" ")
}
