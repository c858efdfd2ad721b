//! The requests that wait for a coordinator, and where each one runs.
//!
//! A request runs at once if it fits in a step, and in a job if it is large (`served/lending.rs`). Any other
//! waits for a step, so that many of them together stay within the turn's budget. A request also waits behind
//! an earlier one, and while a job has the coordinator.
//!
//! A client's request waits while the log of a new coordinator is being created, so that a new cluster's
//! first group or transaction needs no retry. It shares the deadline of the partition's other requests
//! without a timeout. So nothing waits for a recovery or for a log with records to load, and a disk that
//! hangs delays a coordinator's clients only once.
//!
//! Invariants:
//! - a coordinator gets its requests in arrival order;
//! - while a request is queued, a job has the coordinator or its timer is set.

use std::collections::VecDeque;

use coordinator::Request;
use protocol::{ErrorCode, Map, Mono};

use super::{Coordinators, State};
use crate::messages::coordinator::{AnyRequest, CoordinatorRequest};
use crate::messages::ids::{PartitionKey, Requester, RequesterKind};
use crate::node::Slices;
use crate::turn::Turn;

/// How often requests check whether they may still wait for a new log. A log that opens resumes them at once.
const CHECK_INTERVAL_MS: i64 = 20;
/// The partitions, members and topics in one coordinator's queued requests: about 100 MB. Further requests
/// are rejected with COORDINATOR_LOAD_IN_PROGRESS.
const ITEMS_COUNT_MAX: usize = 1_000_000;
/// What a request counts as without its items.
const REQUEST_ITEMS_COUNT: usize = 10;

#[derive(Default)]
pub struct RequestQueue {
    requests: VecDeque<Queued>,
    items_count: usize,
    /// How many markers of each producer are queued.
    markers_counts: Map<i64, usize>,
}

struct Queued {
    requester: Requester,
    incoming: CoordinatorRequest,
    /// It has been through [`Coordinators::route`], and the result still holds.
    is_routed: bool,
    items_count: usize,
    arrived_at: Mono,
}

impl RequestQueue {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// When the oldest request has arrived; `NEVER` if there is none.
    #[must_use]
    pub fn waiting_since(&self) -> Mono {
        self.requests.front().map_or(Mono::NEVER, |queued| queued.arrived_at)
    }

    /// The coordinator is unloaded, and the next one has verified nothing.
    pub fn on_unloaded(&mut self) {
        self.requests.iter_mut().for_each(|queued| queued.is_routed = false);
    }

    /// Rejects all requests.
    pub fn reject_all(self, turn: &mut Turn<'_>) {
        for Queued { requester, incoming, .. } in self.requests {
            Coordinators::reject(turn, requester, &incoming, ErrorCode::NotCoordinator);
        }
    }

    fn push(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        incoming: CoordinatorRequest,
        is_routed: bool,
    ) {
        if self.items_count >= ITEMS_COUNT_MAX {
            turn.node.metrics.rejected.coordinator_requests += 1;
            return Coordinators::reject(turn, requester, &incoming, ErrorCode::CoordinatorLoadInProgress);
        }
        let arrived_at = turn.now.mono;
        let mut queued =
            Queued { requester, is_routed, items_count: REQUEST_ITEMS_COUNT, incoming, arrived_at };
        match &queued.incoming.request {
            AnyRequest::Group(Request::WriteMarker(marker)) => {
                *self.markers_counts.entry(marker.producer_id.0).or_default() += 1;
            }
            AnyRequest::Group(request) => {
                // The verified transaction may be the one that a queued marker ends.
                queued.is_routed &= !matches!(request, Request::CommitInTransaction(commit)
                    if self.markers_counts.contains_key(&commit.producer_id));
                queued.items_count += request.items_count();
            }
            AnyRequest::Transaction(request) => queued.items_count += request.items_count(),
            AnyRequest::ShareState(_) => {}
        }
        self.items_count += queued.items_count;
        self.requests.push_back(queued);
        turn.node.metrics.deferred.queued_requests += 1;
    }

    fn pop_if(&mut self, is_wanted: impl FnOnce(&AnyRequest) -> bool) -> Option<Queued> {
        let queued = self.requests.pop_front_if(|queued| is_wanted(&queued.incoming.request))?;
        self.items_count -= queued.items_count;
        if let AnyRequest::Group(Request::WriteMarker(marker)) = &queued.incoming.request
            && let Some(count @ 2..) = self.markers_counts.remove(&marker.producer_id.0)
        {
            self.markers_counts.insert(marker.producer_id.0, count - 1);
        }
        if self.requests.is_empty() {
            self.requests.shrink_to(REQUEST_ITEMS_COUNT);
        }
        Some(queued)
    }

    /// Takes the leading JoinGroups of one group, which one job handles together.
    fn pop_joins(&mut self, count_max: usize) -> Vec<(Requester, CoordinatorRequest)> {
        let group_of = |request: &AnyRequest| match request {
            AnyRequest::Group(Request::Join(join)) => Some(join.group_id.clone()),
            _ => None,
        };
        let Some(group) = self.requests.front().and_then(|first| group_of(&first.incoming.request)) else {
            return Vec::new();
        };
        let is_join =
            |it: &AnyRequest| matches!(it, AnyRequest::Group(Request::Join(it)) if it.group_id == group);
        let joins = std::iter::from_fn(|| self.pop_if(is_join)).take(count_max);
        joins.map(|queued| (queued.requester, queued.incoming)).collect()
    }
}

/// The most entries that are handled without a step. The groups of one request arrive together, so each gets
/// a smaller share than the one before it, and a slice of them about four steps' worth.
fn at_once_count_max(requester: Requester, slices: Slices) -> usize {
    match requester.kind {
        RequesterKind::Client { .. } => slices.step_count / requester.row.max(1) as usize,
        RequesterKind::Internal(_) | RequesterKind::FetchSession { .. } => slices.step_count,
    }
}

impl Coordinators {
    /// Handles or queues a new request.
    pub fn handle_request(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
    ) {
        self.admit(turn, requester, key, incoming, false);
    }

    /// Handles or queues a request. A routed one has waited for something else, such as its verification.
    pub(super) fn admit(
        &mut self,
        turn: &mut Turn<'_>,
        requester: Requester,
        key: PartitionKey,
        incoming: CoordinatorRequest,
        is_routed: bool,
    ) {
        let Some(host) = self.hosts.get_mut(&key) else {
            return Self::reject(turn, requester, &incoming, ErrorCode::NotCoordinator);
        };
        let slices = turn.node.identity.slices;
        let entries_count = match &host.state {
            State::Serving(served) if served.is_busy() || !host.queue.is_empty() => None,
            State::Serving(served) => Some(served.entries_count(turn.now, &self.view, &incoming.request))
                .filter(|count| {
                    *count <= at_once_count_max(requester, slices) || *count > slices.inline_entries_count
                }),
            // Internal callers retry by themselves.
            State::Unloaded
                if matches!(requester.kind, RequesterKind::Client { .. })
                    && !is_routed
                    && turn.partitions.is_awaited_empty(turn.now.mono, turn.node, key) =>
            {
                None
            }
            State::Unloaded | State::Loading(_) => Some(0),
        };
        match entries_count {
            Some(count) if is_routed => self.dispatch(turn, requester, key, incoming, count),
            Some(count) => self.route(turn, requester, key, incoming, count),
            None => {
                host.queue.push(turn, requester, incoming, is_routed);
                self.settle(turn, key);
            }
        }
    }

    /// Handles a step's worth of the queued requests.
    pub(super) fn resume_queued(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let slices = turn.node.identity.slices;
        let mut spent_count = 0;
        while spent_count < slices.step_count
            && let Some(host) = self.hosts.get_mut(&key)
            && let Some(next) = host.queue.requests.front()
        {
            let count = match &mut host.state {
                State::Serving(served) if served.is_busy() => return,
                State::Serving(served) => {
                    let count = served.entries_count(turn.now, &self.view, &next.incoming.request);
                    if served.maybe_pause_queue(turn, count) {
                        return;
                    }
                    if count > slices.inline_entries_count {
                        let joins = host.queue.pop_joins(slices.inline_entries_count);
                        if !joins.is_empty() {
                            return served.lend_for_requests(turn, &self.view, joins);
                        }
                    }
                    count
                }
                State::Unloaded if turn.partitions.is_awaited_empty(turn.now.mono, turn.node, key) => return,
                State::Unloaded | State::Loading(_) => 0,
            };
            let Some(Queued { requester, incoming, is_routed, .. }) = host.queue.pop_if(|_| true) else {
                return;
            };
            spent_count += count.max(1);
            if is_routed {
                self.dispatch(turn, requester, key, incoming, count);
            } else {
                self.route(turn, requester, key, incoming, count);
            }
        }
    }

    /// Sets the timer for the queued requests of a coordinator that is not loaded.
    pub(super) fn arm_for_queue(&mut self, turn: &mut Turn<'_>, key: PartitionKey) {
        let Some(host) = self.hosts.get(&key).filter(|host| !host.queue.is_empty()) else { return };
        let now = turn.now.mono;
        let awaits_log =
            matches!(host.state, State::Unloaded) && turn.partitions.is_awaited_empty(now, turn.node, key);
        let at = if awaits_log { host.timer.min(now.after_ms(CHECK_INTERVAL_MS)) } else { now };
        self.arm(turn, key, at);
    }

    /// Drops the queued reads of a request whose connection has closed. Its writes apply, as in Kafka.
    pub fn cancel_reads(&mut self, turn: &mut Turn<'_>, cancelled: Requester) {
        let is_cancelled = |queued: &Queued| {
            (queued.requester.core, queued.requester.kind) == (cancelled.core, cancelled.kind)
                && matches!(&queued.incoming.request, AnyRequest::Group(request)
                    if request.reads_committed() || matches!(request, Request::Fetch { .. }))
        };
        for queue in self.hosts.values_mut().map(|host| &mut host.queue) {
            queue.requests.retain(|queued| {
                if !is_cancelled(queued) {
                    return true;
                }
                queue.items_count -= queued.items_count;
                Self::reject(turn, queued.requester, &queued.incoming, ErrorCode::CoordinatorNotAvailable);
                false
            });
        }
    }
}
