//! A job borrows a group coordinator for a large request, such as a commit of thousands of partitions or the
//! description of a large group. The shard serves its other clients meanwhile.
//!
//! The coordinator sees its events in the same order as without a job. Later requests are queued. The journal
//! stays on the shard and goes on appending, and the coordinator learns of commits and rollbacks on its
//! return.
//!
//! After 10 ms of large requests, the coordinator stays on the shard for a millisecond. So its timers,
//! listings and reports get their turn under any load.
//!
//! Invariant: a request is queued only while the coordinator is lent, or its timer is set for `resume_at`.

use coordinator::messages::Client;
use coordinator::{Output, Request, RequestId, WriteId};
use protocol::{ErrorCode, Mono, Offset};

use super::{Served, send};
use crate::coordinators::any::{AnyCoordinator, Context, Outputs};
use crate::coordinators::world::View;
use crate::coordinators::{Coordinators, State, group_errors};
use crate::messages::coordinator::{AnyRequest, CoordinatorRequest, ReturnedGroups};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::job::{JobQueue, JobResult};
use crate::node::Node;
use crate::turn::Turn;

/// How long large requests may follow each other without a pause.
const PAUSE_INTERVAL_MS: i64 = 10;

/// A request that waits behind a large one.
pub struct Queued {
    pub requester: Requester,
    pub incoming: CoordinatorRequest,
    /// It is a TxnOffsetCommit whose transaction was verified, and no marker has been handled since.
    pub is_verified: bool,
}

/// Where a coordinator is.
pub(super) enum Place {
    Shard(AnyCoordinator),
    Job(Loan),
}

/// An event other than a request, such as the result of an assignment.
type Event = Box<dyn FnOnce(&mut AnyCoordinator, Context<'_>, &mut Outputs) + Send>;

/// What has happened since a job borrowed the coordinator.
pub(super) struct Loan {
    /// The request that the job handles.
    pub number: RequestId,
    /// The last committed write, and the high watermark.
    pub committed: Option<(WriteId, Offset)>,
    /// The first write that was rolled back, and the error for the requests that depend on it.
    pub rolled_back: Option<(WriteId, ErrorCode)>,
    pub events: Vec<Event>,
}

impl Served {
    /// Whether a new request must queue behind a large one.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self.place, Place::Job(_)) || !self.queued.is_empty()
    }

    pub fn queue(&mut self, request: Queued) {
        self.queued.push_back(request);
    }

    /// When the queued requests are due.
    pub(super) fn queue_deadline(&self) -> Mono {
        if self.queued.is_empty() || matches!(self.place, Place::Job(_)) {
            Mono::NEVER
        } else {
            self.resume_at
        }
    }

    pub(super) fn is_large(&self, node: &Node, request: &AnyRequest) -> bool {
        let (Place::Shard(AnyCoordinator::Groups(groups)), AnyRequest::Group(request)) =
            (&self.place, request)
        else {
            return false;
        };
        groups.entries_count(request) > node.identity.slices.inline_entries_count
    }

    /// Starts the job for a request that [`Self::is_large`].
    pub(super) fn lend(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        number: RequestId,
        client: Client,
        request: Request,
    ) {
        let loan = Place::Job(Loan { number, committed: None, rolled_back: None, events: Vec::new() });
        let Place::Shard(AnyCoordinator::Groups(mut groups)) = std::mem::replace(&mut self.place, loan)
        else {
            unreachable!("only a group coordinator on the shard has large requests");
        };
        let key = self.key;
        let generation = self.generation;
        let requester = self.requests[&number].requester;
        let now = turn.now;
        let view = view.clone();
        turn.node.metrics.deferred.loans += 1;
        turn.effects.job(JobQueue::Large, move |_| {
            let rejection = group_errors::to_request(&request, client.version, ErrorCode::NotCoordinator);
            let mut outputs = Vec::new();
            view.with_groups_world(now, |world| {
                groups.request(world, number, &client, request, &mut outputs)
            });
            let returned = ReturnedGroups { key, generation, groups, outputs, requester, rejection };
            JobResult::CoordinatorReturned(Box::new(returned))
        });
    }

    /// Applies the outputs of the job, and then what the coordinator has missed.
    fn take_back(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        coordinator: AnyCoordinator,
        outputs: Vec<Output>,
    ) {
        let Place::Job(loan) = std::mem::replace(&mut self.place, Place::Shard(coordinator)) else {
            unreachable!("only one job has the coordinator");
        };
        if let Some((last, upto)) = loan.committed {
            self.commit_in_coordinator(last, upto);
        }
        let context = Context { now: turn.now, view };
        let mut out = Outputs { groups: outputs, ..Outputs::default() };
        if let Some((from, code)) = loan.rolled_back {
            // The job has built on writes that are lost.
            self.apply_outputs(turn, &mut out.groups, Some((from, code)));
            self.roll_back_coordinator(turn, context, from, code, &mut out);
        }
        self.apply_all_outputs(turn, context, out);
        for event in loan.events {
            self.act(turn, view, event);
        }
    }
}

impl Coordinators {
    /// Handles the result of a job that has borrowed a coordinator.
    pub fn on_returned(&mut self, turn: &mut Turn<'_>, returned: ReturnedGroups) {
        let ReturnedGroups { key, generation, groups, outputs, requester, rejection } = returned;
        let host = self.hosts.get_mut(&key).filter(|host| host.generation == generation);
        let Some(State::Serving(served)) = host.map(|host| &mut host.state) else {
            send(turn, requester, rejection.into());
            return turn.effects.free((groups, outputs));
        };
        served.take_back(turn, &self.view, AnyCoordinator::Groups(groups), outputs);
        if served.resume_at.after_ms(PAUSE_INTERVAL_MS) <= turn.now.mono {
            served.resume_at = turn.now.mono.after_ms(1);
        }
        self.resume_queued(turn, key);
        self.settle(turn, key);
    }

    /// Handles the queued requests in arrival order, up to a large one that must wait.
    pub(in crate::coordinators) fn resume_queued(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(served) = self.served(key) else { return };
        let mut queued = std::mem::take(&mut served.queued);
        while let Some(served) = self.served(key)
            && !served.is_busy()
            && let Some(next) = queued.pop_front_if(|next| {
                served.resume_at <= turn.now.mono || !served.is_large(turn.node, &next.incoming.request)
            })
        {
            if let AnyRequest::Group(Request::WriteMarker(marker)) = &next.incoming.request {
                // Its producer's commits may belong to the transaction that this marker ends.
                for later in queued.iter_mut().filter(|later| later.is_verified) {
                    later.is_verified = !matches!(&later.incoming.request,
                        AnyRequest::Group(Request::CommitInTransaction(it)) if it.producer_id == marker.producer_id.0);
                }
            }
            if next.is_verified {
                self.dispatch(turn, next.requester, key, next.incoming);
            } else {
                self.handle_request(turn, next.requester, key, next.incoming);
            }
        }
        match self.served(key) {
            Some(served) => {
                queued.append(&mut served.queued);
                served.queued = queued;
            }
            None => queued.into_iter().for_each(|Queued { requester, incoming, .. }| {
                Self::reject(turn, requester, &incoming, ErrorCode::NotCoordinator);
            }),
        }
    }
}
