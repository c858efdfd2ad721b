//! The topic `t` with one partition, and fetches from it.

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::Batches;

use crate::rig::Rig;

/// The first segment of the topic's partition.
pub const LOG: &str = "t-0/00000000000000000000.log";

pub fn with_topic(settings: &[(&'static str, &str)]) -> Rig {
    let mut rig = Rig::shards(settings);
    rig.topic("t", 1, 1);
    rig
}

/// A Fetch request for partition 0 of `t` that does not wait.
pub fn fetch_from(offset: i64, max_bytes: i32) -> FetchRequest<'static> {
    FetchRequest {
        replica_id: -1,
        max_bytes: 1 << 20,
        topics: vec![FetchTopic {
            topic: "t".into(),
            partitions: vec![FetchPartition {
                fetch_offset: offset,
                partition_max_bytes: max_bytes,
                current_leader_epoch: -1,
                last_fetched_epoch: -1,
                ..Default::default()
            }],
            ..Default::default()
        }],
        session_epoch: -1,
        ..Default::default()
    }
}

/// Fetches from `offset`. Returns `code:` and the base offset of each complete batch.
pub fn fetch(rig: &mut Rig, offset: i64, max_bytes: i32) -> String {
    let request = fetch_from(offset, max_bytes);
    let response = rig.request(11, &request);
    let row = &response.responses[0].partitions[0];
    let bytes: &[u8] = row.records.as_deref().unwrap_or_default();
    let batches = Batches::new(bytes).map_while(Result::ok);
    let bases: Vec<_> = batches.map(|batch| format!(" {}", batch.base_offset().0)).collect();
    format!("{}:{}", row.error_code, bases.concat())
}

/// The base offsets of the batches in `t-0` from offset `from`. Each batch must have one record.
pub fn offsets_from(rig: &mut Rig, from: i64) -> Vec<i64> {
    let mut offsets = Vec::new();
    loop {
        let next = offsets.last().map_or(from, |last| last + 1);
        let response = rig.request(11, &fetch_from(next, 1 << 20));
        let row = &response.responses[0].partitions[0];
        assert_eq!(row.error_code, 0);
        let bytes: &[u8] = row.records.as_deref().unwrap_or_default();
        let batches = Batches::new(bytes).map_while(Result::ok);
        let found = offsets.len();
        offsets.extend(batches.map(|batch| batch.base_offset().0));
        if offsets.len() == found {
            return offsets;
        }
    }
}
