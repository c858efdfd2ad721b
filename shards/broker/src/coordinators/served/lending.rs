//! A job borrows a coordinator for a large request or event, such as a commit of thousands of partitions, the
//! end of a large group's rebalance, or the expiry of its offsets. The shard serves its other clients
//! meanwhile.
//!
//! The job also encodes the records. The loan ends once the shard has applied the outputs, a slice in each
//! step. Until then later requests and events are queued. The journal stays on the shard and goes on
//! appending, and the coordinator learns of commits and rollbacks at the end of the loan.
//!
//! After 10 ms of loans in a row, the coordinator stays on the shard for a millisecond. So its listings and
//! reports get their turn under any load, and so do its timers.
//!
//! Its timers see the time only up to the arrival of the oldest queued request. So no session expires while
//! its heartbeat waits in the queue.
//!
//! Invariant: an event is queued only while the coordinator is lent, or its timer is set.

use std::collections::VecDeque;

use coordinator::{RequestId, WriteId};
use protocol::{ErrorCode, Mono, Now, Offset};

use super::{Served, send};
use crate::coordinators::any::{AnyResponse, Context, Event};
use crate::coordinators::world::View;
use crate::coordinators::{Coordinators, State};
use crate::messages::coordinator::{
    AnyCoordinator, AnyRequest, CoordinatorRequest, LoanResult, Outputs, ReturnedCoordinator,
};
use crate::messages::ids::Requester;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::partition::ShardResponse;
use crate::turn::Turn;

/// How long loans may follow each other without a pause.
const PAUSE_INTERVAL_MS: i64 = 10;

/// Where a coordinator is.
pub(super) enum Place {
    Shard(AnyCoordinator),
    Job(Loan),
}

/// What has happened since a job borrowed the coordinator.
pub(super) struct Loan {
    stage: Stage,
    /// The last committed write, and the high watermark.
    pub committed: Option<(WriteId, Offset)>,
    /// The first write that was rolled back, and the error for the requests that depend on it.
    pub rolled_back: Option<(WriteId, ErrorCode)>,
}

enum Stage {
    /// The job handles these requests.
    Running(Vec<RequestId>),
    /// The job has returned the coordinator, and these outputs are not applied yet.
    Returned(AnyCoordinator, VecDeque<Outputs>),
}

/// What a job borrows a coordinator for.
enum Work {
    Requests(Vec<(RequestId, Requester, CoordinatorRequest)>),
    Event(Event),
}

impl Served {
    /// Whether a new request must wait for a loan or an earlier event.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self.place, Place::Job(_)) || !self.events.is_empty()
    }

    /// The work of a request, if the coordinator is not busy.
    #[must_use]
    pub fn entries_count(&self, now: Now, view: &View, request: &AnyRequest) -> usize {
        self.coordinator().map_or(0, |it| it.request_entries_count(Context { now, view }, request))
    }

    /// Whether work of this size must wait for the end of a pause.
    fn must_pause(&self, turn: &Turn<'_>, entries_count: usize) -> bool {
        entries_count > turn.node.identity.slices.inline_entries_count && turn.now.mono < self.resume_at
    }

    /// Returns whether the next request, of this size, must wait. The timer is then set for the pause's end.
    pub fn maybe_pause_queue(&mut self, turn: &Turn<'_>, entries_count: usize) -> bool {
        self.is_queue_paused = self.must_pause(turn, entries_count);
        self.is_queue_paused
    }

    /// Handles an event at once if it fits in a step, and queues it otherwise.
    pub fn on_event(&mut self, turn: &mut Turn<'_>, view: &View, event: Event) {
        let context = Context { now: turn.now, view };
        match self.coordinator().filter(|_| self.events.is_empty()) {
            Some(it) if it.event_entries_count(context, &event) <= turn.node.identity.slices.step_count => {
                self.act(turn, view, |coordinator, context, out| coordinator.on_event(context, event, out));
            }
            _ => self.events.push_back(event),
        }
    }

    /// Runs one step of a loan's outputs, the queued events, or the coordinator's own timers.
    pub(super) fn advance(&mut self, turn: &mut Turn<'_>, view: &View, queued_since: Mono) {
        self.is_paused = false;
        self.is_queue_paused = false;
        if matches!(self.place, Place::Job(_)) {
            return self.apply_returned(turn, view);
        }
        let tick_time = Now { mono: turn.now.mono.min(queued_since), ..turn.now };
        let is_tick = self.events.is_empty() && self.coordinator_deadline() <= tick_time.mono;
        if is_tick {
            // If no producer id is available yet, the next timeout check gets one.
            self.awaits_id(turn, view, None);
            // A tick that must wait is due again after the pause.
            self.maybe_run(turn, Context { now: tick_time, view }, Event::Tick).ok();
            return;
        }
        let mut spent_count = 0;
        while spent_count < turn.node.identity.slices.step_count
            && let Some(event) = self.events.pop_front()
        {
            match self.maybe_run(turn, Context { now: turn.now, view }, event) {
                Ok(count) => spent_count += count.max(1),
                Err(event) => return self.events.push_front(event),
            }
        }
    }

    /// Handles an event in this step or in a job, and returns its entries. Returns the event if it must wait.
    fn maybe_run(&mut self, turn: &mut Turn<'_>, context: Context<'_>, event: Event) -> Result<usize, Event> {
        let Some(coordinator) = self.coordinator() else { return Err(event) };
        let count = coordinator.event_entries_count(context, &event);
        if self.must_pause(turn, count) {
            self.is_paused = true;
            return Err(event);
        }
        if count > turn.node.identity.slices.inline_entries_count {
            turn.node.metrics.deferred.event_loans += 1;
            self.lend(turn, context, Vec::new(), Work::Event(event));
        } else {
            self.act(turn, context.view, |coordinator, _, out| coordinator.on_event(context, event, out));
        }
        Ok(count)
    }

    /// When the coordinator can next handle a timer, an event, or the request that has been queued since
    /// `queued_since`, unless that is `NEVER`.
    pub(super) fn work_deadline(&self, queued_since: Mono) -> Mono {
        let at = match &self.place {
            Place::Job(Loan { stage: Stage::Running(_), .. }) => return Mono::NEVER,
            Place::Job(Loan { stage: Stage::Returned(..), .. }) => return Mono(0),
            Place::Shard(_) if !self.events.is_empty() => Mono(0),
            // That timer waits for the request.
            Place::Shard(coordinator) if queued_since < coordinator.deadline() => Mono::NEVER,
            Place::Shard(coordinator) => coordinator.deadline(),
        };
        let at = if self.is_paused { at.max(self.resume_at) } else { at };
        if queued_since == Mono::NEVER || !self.events.is_empty() {
            return at;
        }
        at.min(if self.is_queue_paused { self.resume_at } else { Mono(0) })
    }

    /// Starts the job for large requests.
    pub fn lend_for_requests(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        requests: Vec<(Requester, CoordinatorRequest)>,
    ) {
        let mut numbered = Vec::new();
        for (requester, incoming) in requests {
            numbered.push((self.register(turn, requester, &incoming), requester, incoming));
        }
        let numbers = numbered.iter().map(|(number, ..)| *number).collect();
        turn.node.metrics.deferred.loans += 1;
        self.lend(turn, Context { now: turn.now, view }, numbers, Work::Requests(numbered));
    }

    fn lend(&mut self, turn: &mut Turn<'_>, context: Context<'_>, numbers: Vec<RequestId>, work: Work) {
        let loan = Loan { stage: Stage::Running(numbers), committed: None, rolled_back: None };
        let Place::Shard(mut coordinator) = std::mem::replace(&mut self.place, Place::Job(loan)) else {
            unreachable!("a coordinator that is lent gets no work");
        };
        let key = self.key;
        let generation = self.generation;
        let now = context.now;
        let step_count = turn.node.identity.slices.step_count;
        let view = context.view.lend();
        let journal = self.journal.for_job();
        turn.effects.job(JobQueue::Large, move |_| {
            let mut out = Outputs::default();
            let rejections = work.run(&mut coordinator, Context { now, view: &view }, &mut out);
            let encoded = journal.encode_all(now.wall, &mut out);
            let result = LoanResult { outputs: out.into_slices(step_count), encoded, rejections };
            JobResult::CoordinatorReturned(Box::new(ReturnedCoordinator {
                key,
                generation,
                coordinator,
                result,
            }))
        });
    }

    /// Applies the next slice of a job's outputs. After the last, the coordinator learns what it has missed.
    fn apply_returned(&mut self, turn: &mut Turn<'_>, view: &View) {
        let Place::Job(Loan { stage: Stage::Returned(_, outputs), rolled_back, .. }) = &mut self.place else {
            return;
        };
        // After a rollback, the job has built on writes that are lost.
        let before = *rolled_back;
        let mut slice = outputs.pop_front().unwrap_or_default();
        let is_last = outputs.is_empty();
        let rejected = self.apply_slice(turn, &mut slice, before);
        if !is_last {
            turn.node.metrics.deferred.output_slices += 1;
            if let Place::Job(loan) = &mut self.place {
                loan.rolled_back = rejected;
            }
            return;
        }
        let ended =
            Place::Job(Loan { stage: Stage::Running(Vec::new()), committed: None, rolled_back: None });
        let Place::Job(Loan { stage: Stage::Returned(coordinator, _), committed, .. }) =
            std::mem::replace(&mut self.place, ended)
        else {
            unreachable!("applying outputs ends no loan");
        };
        self.place = Place::Shard(coordinator);
        self.journal.set_encoded(Default::default());
        if self.resume_at.after_ms(PAUSE_INTERVAL_MS) <= turn.now.mono {
            self.resume_at = turn.now.mono.after_ms(1);
        }
        if let Some((last, upto)) = committed {
            self.commit_in_coordinator(turn, last, upto);
        }
        self.act(turn, view, |_, _, _| {});
        if let Some((from, code)) = rejected {
            let context = Context { now: turn.now, view };
            self.roll_back_coordinator(turn, context, from, code, &mut slice);
            self.apply_all_outputs(turn, context, slice);
        }
    }

    /// Rejects the requests of a loan when the coordinator is unloaded.
    pub(super) fn abandon_loan(&mut self, turn: &mut Turn<'_>) {
        let Place::Job(loan) = &mut self.place else { return };
        match &mut loan.stage {
            // The job returns with their rejections.
            Stage::Running(numbers) => numbers.iter().for_each(|number| _ = self.requests.remove(number)),
            Stage::Returned(_, outputs) => {
                for mut slice in std::mem::take(outputs) {
                    self.apply_slice(turn, &mut slice, Some((WriteId(0), ErrorCode::NotCoordinator)));
                }
            }
        }
    }
}

impl Work {
    /// Returns the responses for the case that the coordinator is unloaded meanwhile.
    fn run(
        self,
        coordinator: &mut AnyCoordinator,
        context: Context<'_>,
        out: &mut Outputs,
    ) -> Vec<(Requester, ShardResponse)> {
        let requests = match self {
            Self::Requests(requests) => requests,
            Self::Event(event) => {
                coordinator.on_event(context, event, out);
                return Vec::new();
            }
        };
        let mut rejections = Vec::new();
        let mut numbered = Vec::new();
        for (number, requester, CoordinatorRequest { client, request }) in requests {
            let rejection = AnyResponse::error(&request, client.version, ErrorCode::NotCoordinator);
            rejections.push((requester, rejection.into()));
            numbered.push((number, client, request));
        }
        coordinator.request_all(context, numbered, out);
        rejections
    }
}

impl Coordinators {
    /// Handles the result of a job that has borrowed a coordinator.
    pub fn on_returned(&mut self, turn: &mut Turn<'_>, returned: ReturnedCoordinator) {
        let ReturnedCoordinator { key, generation, coordinator, result } = returned;
        let LoanResult { outputs, encoded, rejections } = result;
        let host = self.hosts.get_mut(&key).filter(|host| host.generation == generation);
        match host.map(|host| &mut host.state) {
            Some(State::Serving(served)) => {
                let Place::Job(loan) = &mut served.place else {
                    unreachable!("only one job has the coordinator")
                };
                loan.stage = Stage::Returned(coordinator, outputs);
                served.journal.set_encoded(encoded);
                if !rejections.is_empty() {
                    turn.effects.free(rejections);
                }
                self.settle(turn, key);
            }
            Some(State::Loading(load)) => {
                load.coordinator = Some(coordinator);
                self.load(turn, key);
            }
            _ => {
                rejections.into_iter().for_each(|(requester, response)| send(turn, requester, response));
                turn.effects.free((coordinator, outputs, encoded));
            }
        }
    }
}
