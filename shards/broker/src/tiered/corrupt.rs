//! Finds out whether the other replicas have the batches that the leader's segment lacks.
//!
//! If none has them, nothing can repair the segment, and it is copied as it is. Otherwise it would hold back
//! all later segments. The leader fetches as a consumer does, so the other replica may be Kafka's.
//!
//! Invariant: a replica that is out of sync, or does not respond, counts as having the batches.

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::Batches;
use protocol::{BrokerId, ErrorCode, Offset};

use crate::messages::ids::PartitionKey;
use crate::node::Node;
use crate::peers;

/// A fetch of one batch from another replica.
#[derive(Clone, Copy)]
pub struct Probe {
    pub replica: BrokerId,
    pub offset: Offset,
    /// The last offset of the hole, which may begin and end with an offset gap.
    last: Offset,
}

/// The fetches to send: one per other replica and bound. `bounds` has the first and the last offset of each
/// hole. `None` unless all replicas are in sync.
pub fn plan_fetches(node: &Node, key: PartitionKey, bounds: &[Offset]) -> Option<Vec<Probe>> {
    let state =
        node.image.partition(key.topic, key.partition).filter(|it| it.isr.len() == it.replicas.len())?;
    let mut probes = Vec::new();
    for &replica in state.replicas.iter().filter(|id| **id != node.identity.id) {
        for hole in bounds.chunks_exact(2) {
            probes.extend(hole.iter().map(|&offset| Probe { replica, offset, last: hole[1] }));
        }
    }
    Some(probes)
}

pub fn fetch_request(key: PartitionKey, offset: Offset) -> FetchRequest<'static> {
    let entry = FetchPartition {
        partition: key.partition.0,
        fetch_offset: offset.0,
        partition_max_bytes: 1,
        ..Default::default()
    };
    let topics = vec![FetchTopic { topic_id: key.topic, partitions: vec![entry], ..Default::default() }];
    FetchRequest { max_bytes: 1, topics, ..Default::default() }
}

/// Whether the response to [`fetch_request`] shows a hole, a corrupt batch or no batch up to the hole's end.
pub fn lacks_batch(body: &[u8], probe: Probe) -> bool {
    let Ok(response) = peers::read::<FetchRequest<'_>>(body) else { return false };
    let Some(entry) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
        return false;
    };
    let first = Batches::new(entry.records.as_deref().unwrap_or_default()).next().and_then(Result::ok);
    [ErrorCode::KafkaStorageError, ErrorCode::CorruptMessage].map(ErrorCode::code).contains(&entry.error_code)
        || first.is_some_and(|batch| batch.check_crc().is_err() || batch.base_offset() > probe.last)
}
