//! Spreads ListGroups and ListTransactions over time, since they scan every coordinator of a shard. Work
//! beyond one slice waits for the next millisecond. Groups are listed in slices, as of the high watermark;
//! transactions one coordinator at a time.
//!
//! Invariant: the timer is set while a request is queued.

use std::collections::VecDeque;

use coordinator::{Listing, Request, Response};
use protocol::{ErrorCode, Mono};

use super::any::AnyCoordinator;
use super::{Coordinators, State};
use crate::messages::coordinator::{AnyRequest, CoordinatorRequest};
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
    scanned_count: usize,
    /// When `scanned_count` is reset.
    next_slice: Mono,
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
            self.continue_listings(turn);
        }
    }

    /// Serves queued requests until the slice is used up.
    pub fn continue_listings(&mut self, turn: &mut Turn<'_>) {
        if self.listings.next_slice <= turn.now.mono {
            self.listings.scanned_count = 0;
            self.listings.next_slice = turn.now.mono.after_ms(1);
        }
        let count_max = turn.node.identity.slices.list_count;
        while self.listings.scanned_count < count_max
            && let Some((requester, key, incoming)) = self.listings.waiting.pop_front()
        {
            let mut listing = std::mem::take(&mut self.listings.partial);
            let coordinator = match self.hosts.get(&key).map(|host| &host.state) {
                Some(State::Serving(served)) => Some(served.coordinator()),
                _ => None,
            };
            let (Some(AnyCoordinator::Groups(groups)), AnyRequest::Group(Request::List(filter))) =
                (coordinator, &incoming.request)
            else {
                self.listings.scanned_count += coordinator.map_or(0, AnyCoordinator::held_count);
                self.dispatch(turn, requester, key, incoming);
                continue;
            };
            let count = groups.list_slice(filter, &mut listing, count_max);
            self.listings.scanned_count += count;
            if count < count_max {
                let response = ShardResponse::Coordinator(Box::new(Response::List(listing.into_response())));
                turn.node.send(requester.core, Mesh::Response { requester, response });
            } else {
                turn.node.metrics.deferred.list_slices += 1;
                self.listings.partial = listing;
                self.listings.waiting.push_front((requester, key, incoming));
            }
        }
        if !self.listings.waiting.is_empty() {
            turn.node.timers.insert(self.listings.next_slice, Timer::Listings);
        }
    }
}
