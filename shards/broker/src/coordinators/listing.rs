//! Spreads ListGroups and ListTransactions over steps (`budget.rs`), since they scan every coordinator of a
//! shard. Groups are listed in slices, as of the high watermark; transactions one coordinator at a time.
//!
//! Invariant: a step or a timer is pending while a request is queued.

use std::collections::VecDeque;

use coordinator::{Listing, Request, Response};
use protocol::ErrorCode;

use super::Coordinators;
use crate::messages::coordinator::{AnyCoordinator, AnyRequest, CoordinatorRequest};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::timer::Timer;
use crate::turn::Turn;

/// Further requests are rejected with COORDINATOR_LOAD_IN_PROGRESS.
const WAITING_COUNT_MAX: usize = 10_000;

#[derive(Default)]
pub struct Listings {
    waiting: VecDeque<(Requester, PartitionKey, CoordinatorRequest)>,
    /// The groups found so far for the first of `waiting`.
    partial: Listing,
}

impl Coordinators {
    /// Queues a ListGroups or ListTransactions for one coordinator.
    pub(super) fn list(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
    ) {
        let waiting = &mut self.listings.waiting;
        if waiting.len() >= WAITING_COUNT_MAX {
            turn.node.metrics.rejected.listings += 1;
            return Self::reject(turn, requester, &incoming, ErrorCode::CoordinatorLoadInProgress);
        }
        waiting.push_back((requester, key, incoming));
        if waiting.len() == 1 {
            turn.node.steps.push_back(Timer::Listings);
        }
    }

    /// Lists the next slice of the first queued request.
    pub fn continue_listings(&mut self, turn: &mut Turn<'_>) {
        let Some((requester, key, incoming)) = self.listings.waiting.pop_front() else { return };
        let mut listing = std::mem::take(&mut self.listings.partial);
        let count_max = turn.node.identity.slices.step_count;
        let coordinator = self.served(key).map(|served| served.coordinator());
        let is_lent = matches!(coordinator, Some(None));
        let is_done = match (coordinator.flatten(), &incoming.request) {
            _ if is_lent => false,
            (Some(AnyCoordinator::Groups(groups)), AnyRequest::Group(Request::List(filter))) => {
                groups.list_slice(filter, &mut listing, count_max) < count_max
            }
            _ => {
                self.admit(turn, requester, key, incoming, true);
                return self.schedule_listings(turn);
            }
        };
        if is_done {
            let response = ShardResponse::Coordinator(Box::new(Response::List(listing.into_response())));
            turn.node.send(requester.core, Mesh::Response { requester, response });
            return self.schedule_listings(turn);
        }
        turn.node.metrics.deferred.list_slices += 1;
        self.listings.partial = listing;
        self.listings.waiting.push_front((requester, key, incoming));
        if is_lent {
            turn.node.timers.insert(turn.now.mono.after_ms(1), Timer::Listings);
        } else {
            self.schedule_listings(turn);
        }
    }

    fn schedule_listings(&self, turn: &mut Turn<'_>) {
        if !self.listings.waiting.is_empty() {
            turn.node.steps.push_back(Timer::Listings);
        }
    }
}
