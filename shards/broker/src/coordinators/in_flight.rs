//! A shard's requests to the coordinators of other shards, so that they can fail if such a shard is stuck
//! and its coordinator has moved to another broker.
//!
//! A request moves to the other shard, so its error response is built beforehand. Few requests pay for that,
//! since connections move to their coordinators.
//!
//! Invariant: a requester gets one response. The late response to a failed request is dropped.

use protocol::{ErrorCode, Map};

use super::any::AnyResponse;
use crate::messages::coordinator::CoordinatorRequest;
use crate::messages::ids::{CoreId, PartitionKey, Requester};
use crate::messages::partition::ShardResponse;
use crate::node::Node;

#[derive(Default)]
pub struct InFlight {
    errors: Map<(CoreId, Requester), (PartitionKey, AnyResponse)>,
    /// How many late responses are still to come. A retry may have the same requester.
    late_counts: Map<(CoreId, Requester), u32>,
}

impl InFlight {
    pub fn on_sent(
        &mut self,
        to: CoreId,
        requester: Requester,
        key: PartitionKey,
        sent: &CoordinatorRequest,
    ) {
        let error = AnyResponse::error(&sent.request, sent.client.version, ErrorCode::NotCoordinator);
        self.errors.insert((to, requester), (key, error));
    }

    /// Returns whether the response is to be delivered.
    #[inline]
    pub fn on_response(&mut self, from: CoreId, requester: Requester, response: &ShardResponse) -> bool {
        !matches!(
            response,
            ShardResponse::Coordinator(_) | ShardResponse::Transaction(_) | ShardResponse::ShareState(_)
        ) || self.complete((from, requester))
    }

    /// The error responses for the requests that need not wait any longer.
    pub fn fail_abandoned(&mut self, node: &Node) -> impl Iterator<Item = (Requester, ShardResponse)> {
        self.errors.extract_if(|_, (key, _)| node.is_abandoned(*key)).map(|(key, (_, error))| {
            *self.late_counts.entry(key).or_default() += 1;
            (key.1, error.into())
        })
    }

    fn complete(&mut self, key: (CoreId, Requester)) -> bool {
        let Some(count) = self.late_counts.remove(&key) else {
            self.errors.remove(&key);
            return true;
        };
        self.late_counts.extend((count > 1).then_some((key, count - 1)));
        false
    }
}
