//! What a shard does while another one is stuck: it rejects that shard's requests with retriable errors.
//!
//! Invariant: a client cannot make the channel to a stuck shard grow by retrying.

use protocol::{ErrorCode, Now};

use super::Shard;
use crate::coordinators::Coordinators;
use crate::messages::effect::{Effect, Effects};
use crate::messages::fetch_session::SessionTransfer;
use crate::messages::ids::CoreId;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::share::{ShareMessage, ShareResponse};

impl Shard {
    pub(super) fn on_shard_stuck(&mut self, now: Now, shard: CoreId, is_stuck: bool, effects: &mut Effects) {
        self.node.set_stuck(shard, is_stuck);
        if is_stuck {
            self.partitions.responses.extend(self.coordinator_requests.fail(shard));
            let (requests, mut turn) = self.requests(now, effects);
            requests.on_shard_stuck(&mut turn, shard);
            let (coordinators, mut turn) = self.coordinators(now, effects);
            coordinators.on_shard_stuck(&mut turn, shard);
        } else {
            self.partitions.replication.slow.excuse_followers(now.mono, &self.node.identity);
            if shard != self.node.core {
                self.node.send(shard, Mesh::BatchesRejected(self.partitions.take_rejected(shard)));
            }
        }
    }

    /// Responds to a request in the place of the stuck shard `to`. Any other message waits in the channel.
    #[cold]
    pub(super) fn send_to_stuck(&mut self, now: Now, to: CoreId, message: Mesh, effects: &mut Effects) {
        const ERROR: ErrorCode = ErrorCode::NotLeaderOrFollower;
        let (requester, response) = match &message {
            Mesh::PartitionRequest { requester, key, request } => {
                (*requester, self.partitions.reject_for_owner(now.mono, *key, request))
            }
            Mesh::CoordinatorRequest { requester, request, .. } => {
                let (_, mut turn) = self.coordinators(now, effects);
                return Coordinators::reject(&mut turn, *requester, request, ErrorCode::NotCoordinator);
            }
            &Mesh::FetchSession(SessionTransfer::BorrowRequest { request, id, .. }) => {
                let session = Err(ErrorCode::FetchSessionIdNotFound);
                let response = SessionTransfer::BorrowResponse { request, id, session };
                return self.node.send(self.node.core, Mesh::FetchSession(response));
            }
            Mesh::Share(share) => {
                let (requester, response) = match &**share {
                    ShareMessage::Session(requester, _) => {
                        (requester, ShareResponse::Session(Err(ErrorCode::ShareSessionLimitReached)))
                    }
                    ShareMessage::Acknowledge { requester, .. } => {
                        (requester, ShareResponse::Acknowledged(Err((ERROR, None))))
                    }
                    ShareMessage::Fetch(requester, fetch) => (
                        requester,
                        ShareResponse::Fetched(
                            fetch.partitions.iter().map(|key| (*key, Err(ERROR))).collect(),
                        ),
                    ),
                    // A fetch that the shard did get ends at its deadline.
                    ShareMessage::CancelFetch(_) => return,
                    _ => return effects.push(Effect::Mesh { to, message }),
                };
                (*requester, ShardResponse::Share(Box::new(response)))
            }
            _ => return effects.push(Effect::Mesh { to, message }),
        };
        self.partitions.responses.push((requester, response));
    }
}
