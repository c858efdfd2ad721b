//! What a shard does with requests for one that is stuck: it keeps them until that shard runs again, or until
//! another broker leads their partitions. Only fetches are rejected at once.
//!
//! Invariants:
//! - a request that is rejected here has not been executed, and never will be;
//! - the kept requests reach their shard in order;
//! - a client cannot make them, or the channel to a stuck shard, grow by retrying.

use protocol::{ErrorCode, Mono, Now};

use super::Shard;
use crate::coordinators::Coordinators;
use crate::messages::effect::{Effect, Effects};
use crate::messages::fetch_session::SessionTransfer;
use crate::messages::ids::{CoreId, PartitionKey, RequesterKind};
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::share::{ShareMessage, ShareResponse};

/// Twice the longest default request timeout of the common clients, so they have given up by then.
const WAIT_MS_MAX: i64 = 120_000;
const EXPIRY_INTERVAL_MS: i64 = 1_000;

/// The requests that wait for stuck shards.
#[derive(Default)]
pub(super) struct Postponed {
    /// Oldest first.
    requests: Vec<PostponedRequest>,
    next_expiry: Mono,
}

struct PostponedRequest {
    to: CoreId,
    key: PartitionKey,
    until: Mono,
    message: Mesh,
}

impl Shard {
    pub(super) fn on_shard_stuck(&mut self, now: Now, shard: CoreId, is_stuck: bool, effects: &mut Effects) {
        self.node.set_stuck(shard, is_stuck);
        if is_stuck {
            return self.release_from_stuck_shards(now, effects);
        }
        self.partitions.excuse_followers(now.mono);
        if shard != self.node.core {
            self.node.send(shard, Mesh::BatchesRejected(self.partitions.table.take_rejected(shard)));
        }
        for request in self.postponed.requests.extract_if(.., |request| request.to == shard) {
            self.node.send(shard, request.message);
        }
    }

    /// A shard has become stuck, or the metadata has changed while one is.
    #[cold]
    pub(super) fn release_from_stuck_shards(&mut self, now: Now, effects: &mut Effects) {
        self.reject_postponed(now, effects, |shard, request| shard.node.is_abandoned(request.key));
        self.partitions.table.responses.extend(self.coordinator_requests.fail_abandoned(&self.node));
        let (requests, mut turn) = self.requests(now, effects);
        requests.release_from_stuck_shards(&mut turn);
        let (coordinators, mut turn) = self.coordinators(now, effects);
        coordinators.resend_abandoned_markers(&mut turn);
    }

    #[cold]
    pub(super) fn send_to_stuck(&mut self, now: Now, to: CoreId, message: Mesh, effects: &mut Effects) {
        let key = match &message {
            Mesh::PartitionRequest { key, request, .. } => request.waits_for_stuck_owner().then_some(*key),
            Mesh::CoordinatorRequest { key, .. } => Some(*key),
            Mesh::Share(share) => match &**share {
                ShareMessage::Acknowledge { key, .. } => Some(*key),
                _ => None,
            },
            _ => None,
        };
        let leader = |key: &PartitionKey| Some(self.node.image.partition(key.topic, key.partition)?.leader);
        let Some(key) = key.filter(|key| leader(key) == Some(self.node.identity.id)) else {
            return self.reject(now, to, message, effects);
        };
        if self.postponed.next_expiry <= now.mono {
            self.postponed.next_expiry = now.mono.after_ms(EXPIRY_INTERVAL_MS);
            self.reject_postponed(now, effects, |shard, it| it.until <= now.mono && !shard.is_awaited(it));
        }
        self.postponed.requests.push(PostponedRequest {
            to,
            key,
            until: now.mono.after_ms(WAIT_MS_MAX),
            message,
        });
    }

    /// Whether the request's client is still connected. If its Produce were rejected, the later ones would
    /// overtake the retry.
    fn is_awaited(&mut self, request: &PostponedRequest) -> bool {
        let Mesh::PartitionRequest { requester, .. } = &request.message else { return false };
        let RequesterKind::Client { conn, .. } = requester.kind else { return false };
        self.requests.connections().is_read(conn)
    }

    fn reject_postponed(
        &mut self,
        now: Now,
        effects: &mut Effects,
        is_over: impl Fn(&mut Self, &PostponedRequest) -> bool,
    ) {
        for request in std::mem::take(&mut self.postponed.requests) {
            if is_over(self, &request) {
                self.reject(now, request.to, request.message, effects);
            } else {
                self.postponed.requests.push(request);
            }
        }
    }

    /// Responds to a request in the place of the stuck shard `to`. Any other message waits in the channel.
    fn reject(&mut self, now: Now, to: CoreId, message: Mesh, effects: &mut Effects) {
        const ERROR: ErrorCode = ErrorCode::NotLeaderOrFollower;
        let (requester, response) = match &message {
            Mesh::PartitionRequest { requester, key, request } => {
                (*requester, self.partitions.table.reject_for_owner(now.mono, *key, request))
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
        self.partitions.table.responses.push((requester, response));
    }
}
