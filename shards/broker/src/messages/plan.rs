//! What a request for partitions asks of their owners, once it is decoded and authorized (`api/wide.rs`).

use std::collections::VecDeque;
use std::sync::Arc;

use coordinator::messages::Marker;
use coordinator::share_state;
use protocol::Uuid;
use protocol::wire::DecodeError;

use super::audit::Decisions;
use super::ids::{CoreId, PartitionKey};
use super::partition::{PartitionRequest, ShardResponse};

/// The items of a request, in the order of its response.
#[derive(Default)]
pub struct Plan {
    pub items: VecDeque<PlanItem>,
}

pub enum PlanItem {
    /// The following entries belong to this topic.
    Topic(Box<str>, Uuid),
    /// The entry of the partition with this index has its result already.
    Rejected(i32, ShardResponse),
    /// An entry for the partition's owner.
    Request(PartitionKey, PartitionRequest),
    /// An entry for the group coordinator of a partition of `__consumer_offsets`.
    GroupMarker(PartitionKey, Marker),
    /// An entry for the share coordinator of the key with this hash.
    ShareState(u32, share_state::Request),
    /// An entry for the sizes of some or all logs of a shard.
    LogSizes(CoreId, Option<Vec<PartitionKey>>),
    /// Tells every shard the log dirs for partitions that this broker does not have yet.
    PreferLogDirs(Arc<[(Arc<str>, i32, u16)]>),
    /// The request is of a kind that brokers send, and is authorized.
    FromBroker,
}

/// Why a request closes its connection.
#[derive(Clone, Copy, Debug)]
pub enum PlanError {
    Malformed,
    Excessive,
}

/// A plan, and the decisions of the authorizer that it rests on.
pub struct Planned {
    pub plan: Result<Plan, PlanError>,
    pub decisions: Decisions,
}

impl Plan {
    pub fn push(&mut self, item: PlanItem) {
        self.items.push_back(item);
    }

    /// Starts a topic that the request names.
    pub fn topic(&mut self, name: &str) {
        self.push(PlanItem::Topic(name.into(), Uuid::ZERO));
    }
}

impl From<DecodeError> for PlanError {
    fn from(_: DecodeError) -> Self {
        Self::Malformed
    }
}
