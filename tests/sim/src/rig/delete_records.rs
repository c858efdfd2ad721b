//! DeleteRecords requests, and the log start offset that a consumer sees afterwards.

use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};

use crate::rig::Rig;
use crate::rig::topic::fetch_from;

pub fn request(topic: &'static str, rows: &[(i32, i64)]) -> DeleteRecordsRequest<'static> {
    let partitions =
        rows.iter().map(|&(partition_index, offset)| DeleteRecordsPartition { partition_index, offset });
    let topics = vec![DeleteRecordsTopic { name: topic.into(), partitions: partitions.collect() }];
    DeleteRecordsRequest { topics, timeout_ms: 1_000 }
}

/// The error code and log start offset of a fetch.
pub fn fetched(rig: &mut Rig, offset: i64) -> (i16, i64) {
    let response = rig.request(11, &fetch_from(offset, 1 << 20));
    let row = &response.responses[0].partitions[0];
    (row.error_code, row.log_start_offset)
}
