//! Produces single records to `t`, with idempotence.

use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::rig::Rig;
use crate::rig::clients::Sent;

pub type Produced = Sent<ProduceResponse<'static>>;

/// Sends the first record of producer 7, so a second call sends a duplicate.
pub fn produce(rig: &mut Rig, acks: i16, timeout_ms: i32) -> Produced {
    produce_number(rig, 0, acks, timeout_ms)
}

/// Sends a record of producer 7 with this sequence number.
pub fn produce_number(rig: &mut Rig, sequence: i32, acks: i16, timeout_ms: i32) -> Produced {
    let mut batch = BatchBuilder::new(Offset(0)).producer(ProducerId(7), ProducerEpoch(0), sequence);
    batch.append(Timestamp(1_700_000_000_000), None, Some(b"value"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    rig.send(9, &ProduceRequest { transactional_id: None, acks, timeout_ms, topic_data })
}

pub fn code(rig: &mut Rig, sent: Produced) -> Option<i16> {
    rig.take_response(sent).map(|response| response.responses[0].partition_responses[0].error_code)
}
