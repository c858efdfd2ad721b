//! Compacted topics with keyed records.

use metadata::records::Resource;
use protocol::Offset;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{BatchBuilder, MixedBatches};

use crate::rig::Rig;
use crate::rig::records::config;
use crate::rig::topic::fetch_from;

/// Compacted topics `t` and `u`, with one batch per segment.
pub fn compacted(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    let configs = [("cleanup.policy", "compact"), ("internal.segment.bytes", "300")];
    for (id, topic) in [(1, "t"), (2, "u")] {
        rig.apply(&configs.map(|(key, value)| config(Resource::topic(topic), key, value)));
        rig.topic(topic, id, 1);
    }
    rig
}

pub fn put(rig: &mut Rig, key: &str, value: &str) {
    put_to(rig, "t", key, value);
}

pub fn put_to(rig: &mut Rig, topic: &str, key: &str, value: &str) {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(rig.now().wall, Some(key.as_bytes()), Some(format!("{value:0200}").as_bytes()), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let response = rig.request(9, &ProduceRequest { acks: -1, topic_data, ..Default::default() });
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// The offsets that a consumer reads from the log start.
pub fn offsets(rig: &mut Rig) -> Vec<i64> {
    let mut offsets: Vec<i64> = Vec::new();
    loop {
        let from = offsets.last().map_or(0, |last| last + 1);
        let response = rig.request(11, &fetch_from(from, 1 << 20));
        let row = &response.responses[0].partitions[0];
        assert_eq!(row.error_code, 0);
        let before = offsets.len();
        let batches = MixedBatches::new(row.records.as_deref().unwrap_or_default()).map_while(Result::ok);
        offsets.extend(batches.map(|batch| batch.last_offset().0).filter(|offset| *offset >= from));
        if offsets.len() == before {
            return offsets;
        }
    }
}
