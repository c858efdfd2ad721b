//! Client quotas, and Produce requests of a chosen size.

use metadata::access::QuotaEntity;
use metadata::records::Record;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use crate::rig::Rig;
use crate::rig::clients::ConnRef;

pub fn quota(key: &str, value: f64) -> Record {
    let entity = QuotaEntity::new([("client-id".to_owned(), None)]);
    Record::ClientQuota { entity, key: key.to_owned(), value: Some(value) }
}

/// A Produce request with one value of `size` bytes.
pub fn record(size: usize) -> ProduceRequest<'static> {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1_700_000_000_000), None, Some(&vec![b'v'; size]), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    ProduceRequest { acks: 1, timeout_ms: 1000, topic_data, ..Default::default() }
}

/// Produces a record and returns the throttle time.
pub fn produce(rig: &mut Rig, conn: ConnRef, size: usize) -> Option<i32> {
    let sent = rig.send_over(conn, 9, &record(size));
    rig.take_response(sent).map(|response| response.throttle_time_ms)
}
