//! Transaction markers on their way to a partition.
//!
//! A [`PendingMarker`] comes from a transaction coordinator (`queue`), or ends a transaction that its
//! coordinator has lost (`in_doubt`). The partition's owner writes it. In `__consumer_offsets` the group
//! coordinator does, since the marker decides whether offsets take effect. For a partition that another
//! broker leads, `remote` batches it into a WriteTxnMarkers.

pub(super) mod in_doubt;
pub(super) mod queue;

use std::sync::Arc;

use coordinator::messages::{Client, Marker};
use coordinator::{Request, Response};
use protocol::{ErrorCode, LeaderEpoch};

use super::TOPIC;
use crate::messages::coordinator::CoordinatorRequest;
use crate::messages::ids::{CoreId, PartitionKey, Requester};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::node::Node;

/// How long to wait before a marker is retried.
const RETRY_MS: i64 = 100;

/// A marker that is not committed in its partition yet.
#[derive(Clone, Debug)]
pub struct PendingMarker {
    pub topic: Arc<str>,
    pub partition: i32,
    pub marker: Marker,
}

impl PendingMarker {
    /// `epoch` is the leader epoch of the coordinator's partition.
    pub(super) fn new(pending: coordinator::messages::PendingMarker, epoch: LeaderEpoch) -> Self {
        Self {
            topic: pending.topic.into(),
            partition: pending.partition,
            marker: pending.decision.marker(epoch),
        }
    }

    /// The message for a partition on this broker, and its shard.
    fn local_message(&self, node: &Node, requester: Requester, key: PartitionKey) -> (CoreId, Mesh) {
        let message = if &*self.topic == TOPIC {
            let request = Request::WriteMarker(self.marker).into();
            let request = Box::new(CoordinatorRequest { client: Client::default(), request });
            Mesh::CoordinatorRequest { requester, key, request }
        } else {
            let request = PartitionRequest::WriteMarker { marker: self.marker };
            Mesh::PartitionRequest { requester, key, request }
        };
        (node.identity.owner(key), message)
    }
}

/// The error code in a response to a marker, whether a partition or a group coordinator has written it.
#[must_use]
pub fn result(response: &ShardResponse) -> Option<ErrorCode> {
    match response {
        ShardResponse::WriteMarker(code, _) => Some(*code),
        ShardResponse::Coordinator(response) if let Response::WriteMarker(code) = **response => Some(code),
        _ => None,
    }
}

/// Whether the transaction is over in a partition: the marker is written, or a newer epoch of the producer
/// has written there. In the second case Kafka sends no more markers, which leaves the transaction open in
/// its other partitions.
fn is_over(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::None | ErrorCode::InvalidProducerEpoch)
}
