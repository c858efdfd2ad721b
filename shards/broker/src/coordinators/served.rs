//! An active coordinator: handles requests, appends their records, and responds once those are committed.
//!
//! Transaction markers wait for the commit in the same way (`markers`).
//!
//! If an append fails or is lost, the coordinator rolls back and the dependent requests are rejected. Appends
//! then back off, so that a full disk is not retried in a loop. A producer error causes no back-off.

pub(super) mod lending;

use std::collections::VecDeque;

use coordinator::log::LogEvent;
use coordinator::messages::{Kind, LogRecord};
use coordinator::work::Task;
use coordinator::{Output, RequestId, Response, WriteId, share_state, transactions};
use protocol::{ErrorCode, LeaderEpoch, Map, Mono, Offset, ProducerId};
use storage::producers::Origin;

use super::any::{AnyResponse, Context, Event};
use super::event_log::EventLog;
use super::journal::{Deferred, Journal};
use super::kind::CoordinatorKind;
use super::markers::PendingMarker;
use super::markers::queue::MarkerQueue;
use super::remote::Remote;
use super::world::View;
use super::{group_errors, internal_requester, persister, transaction_errors};
use crate::messages::coordinator::{AnyCoordinator, AnyRequest, ComputedWork, CoordinatorRequest, Outputs};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::turn::Turn;
use lending::Place;

/// The back-off after a failed write.
const RETRY_MS: i64 = 100;
/// The least time until the response to a KIP-848 leave. After `max.poll.interval.ms`, librdkafka 2.16
/// forgets that its partitions are lost if the response comes before its main loop's next turn, and can then
/// fail fatally. Kafka is slow enough for that.
const LEAVE_RESPONSE_MS: i64 = 10;

struct PendingRequest {
    requester: Requester,
    version: i16,
    /// The error response if the coordinator is unloaded first. Only set for requests that it may delay, such
    /// as JoinGroup and EndTxn.
    rejection: Option<AnyResponse>,
    /// The response waits for no write: see [`Request::reads_committed`].
    reads_committed: bool,
    /// The arrival time of a WriteShareGroupState, for its metrics.
    write_since: Option<Mono>,
    /// The response is not sent before this time.
    not_before: Mono,
}

pub struct Served {
    key: PartitionKey,
    /// The `Host::generation` of this coordinator.
    generation: u32,
    pub epoch: LeaderEpoch,
    pub journal: Journal,
    /// Whether the coordinator is in `Coordinators::dirty`.
    pub is_dirty: bool,
    kind: CoordinatorKind,
    place: Place,
    /// The events that wait for a step or for the end of a loan, in arrival order.
    events: VecDeque<Event>,
    /// The end of the last pause between loans.
    resume_at: Mono,
    /// The next event or tick needs a loan, and waits for `resume_at`.
    is_paused: bool,
    /// So does the next queued request.
    is_queue_paused: bool,
    /// Identifies the coordinator in its outgoing requests.
    token: Token,
    pub markers: MarkerQueue,
    /// The coordinator's numbers for its persister requests, by `Requester::row`.
    share_requests: Map<u32, u64>,
    next_share_row: u32,
    event_log: EventLog,
    requests: Map<RequestId, PendingRequest>,
    next: u64,
    /// Responses that wait only for their [`PendingRequest::not_before`].
    early: VecDeque<(Mono, Requester, AnyResponse)>,
    /// Appends back off until this time.
    retry_at: Mono,
    /// How long a response waits for its write.
    commit_timeout_ms: i64,
}

impl Served {
    /// `None` while a job has borrowed it.
    #[must_use]
    pub fn coordinator(&self) -> Option<&AnyCoordinator> {
        match &self.place {
            Place::Shard(coordinator) => Some(coordinator),
            Place::Job(_) => None,
        }
    }

    #[must_use]
    pub fn new(
        (key, generation, token): (PartitionKey, u32, Token),
        epoch: LeaderEpoch,
        coordinator: AnyCoordinator,
        journal: Journal,
        commit_timeout_ms: i64,
    ) -> Self {
        Self {
            key,
            generation,
            epoch,
            journal,
            is_dirty: false,
            kind: coordinator.kind(),
            place: Place::Shard(coordinator),
            events: VecDeque::new(),
            resume_at: Mono(0),
            is_paused: false,
            is_queue_paused: false,
            token,
            markers: MarkerQueue::default(),
            share_requests: Map::default(),
            next_share_row: 0,
            event_log: EventLog::default(),
            requests: Map::default(),
            next: 0,
            early: VecDeque::new(),
            retry_at: Mono(0),
            commit_timeout_ms,
        }
    }

    #[must_use]
    pub fn token(&self) -> Token {
        self.token
    }

    pub fn handle_request(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        requester: Requester,
        incoming: CoordinatorRequest,
        entries_count: usize,
    ) {
        if entries_count > turn.node.identity.slices.inline_entries_count {
            return self.lend_for_requests(turn, view, vec![(requester, incoming)]);
        }
        let number = self.register(turn, requester, &incoming);
        self.act(turn, view, |coordinator, context, out| {
            coordinator.request(context, number, &incoming.client, incoming.request, out);
        });
    }

    /// Makes a request pending, and returns its number.
    fn register(
        &mut self,
        turn: &Turn<'_>,
        requester: Requester,
        incoming: &CoordinatorRequest,
    ) -> RequestId {
        let CoordinatorRequest { client, request } = incoming;
        let code = ErrorCode::NotCoordinator;
        let (rejection, reads_committed) = match request {
            AnyRequest::Group(request) => {
                let rejection = request
                    .may_wait()
                    .then(|| group_errors::to_request(request, client.version, code).into());
                (rejection, request.reads_committed())
            }
            AnyRequest::Transaction(request) => {
                let may_wait = matches!(request, transactions::Request::EndTransaction(_));
                let rejection = may_wait.then(|| transaction_errors::to_request(request, code).into());
                (rejection, request.reads_committed())
            }
            AnyRequest::ShareState(_) => (None, false),
        };
        let is_write = matches!(request, AnyRequest::ShareState(request)
            if matches!(request.operation, share_state::Operation::Write(_)));
        let write_since = is_write.then_some(turn.now.mono);
        let is_leave = matches!(request, AnyRequest::Group(request) if request.is_consumer_leave());
        let not_before = turn.now.mono.after_ms(if is_leave { LEAVE_RESPONSE_MS } else { 0 });
        self.next += 1;
        let number = RequestId(self.next);
        self.requests.insert(
            number,
            PendingRequest {
                requester,
                version: client.version,
                rejection,
                reads_committed,
                write_since,
                not_before,
            },
        );
        number
    }

    /// Reserves a producer id if the transaction coordinator may need one for the request or, with `None`,
    /// for the next timeout. Returns whether the caller must wait for a block of ids.
    pub fn awaits_id(
        &self,
        turn: &mut Turn<'_>,
        view: &View,
        request: Option<&transactions::Request>,
    ) -> bool {
        let Some(AnyCoordinator::Transactions(transactions)) = self.coordinator() else { return false };
        if view.fresh_producer_id.get().is_some() || !transactions.needs_producer_id(request) {
            return false;
        }
        let id = turn.producer_ids.take(turn.now.mono, turn.node, turn.effects);
        view.fresh_producer_id.set(id.map(ProducerId));
        id.is_none() && turn.producer_ids.is_requested()
    }

    /// Logs an event of the host, within this coordinator's rate limits.
    pub fn log(&mut self, turn: &mut Turn<'_>, event: LogEvent) {
        turn.node.group_events.record(turn.now.wall, &event);
        self.event_log.write(turn.now.mono, event, turn.effects);
    }

    /// Calls a coordinator that is on the shard, and applies its outputs.
    fn act(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        act: impl FnOnce(&mut AnyCoordinator, Context<'_>, &mut Outputs),
    ) {
        let Place::Shard(coordinator) = &mut self.place else {
            unreachable!("a coordinator that is lent gets no work");
        };
        let context = Context { now: turn.now, view };
        let mut out = Outputs::default();
        act(coordinator, context, &mut out);
        if let AnyCoordinator::Groups(groups) = coordinator {
            groups.collect_rebalances(&mut turn.node.metrics.rebalances);
        }
        self.apply_all_outputs(turn, context, out);
    }

    fn apply_all_outputs(&mut self, turn: &mut Turn<'_>, context: Context<'_>, mut out: Outputs) {
        while let Some((rejected, code)) = self.apply_slice(turn, &mut out, None) {
            self.roll_back_coordinator(turn, context, rejected, code, &mut out);
        }
    }

    /// [`Self::apply_outputs`] for the coordinator's kind.
    fn apply_slice(
        &mut self,
        turn: &mut Turn<'_>,
        out: &mut Outputs,
        rejected: Option<(WriteId, ErrorCode)>,
    ) -> Option<(WriteId, ErrorCode)> {
        match self.kind {
            CoordinatorKind::Group => self.apply_outputs(turn, &mut out.groups, rejected),
            CoordinatorKind::Transaction => self.apply_outputs(turn, &mut out.transactions, rejected),
            CoordinatorKind::Share => self.apply_outputs(turn, &mut out.share_state, rejected),
        }
    }

    /// Rolls back the coordinator's writes starting at `from`. Also rejects the heartbeats that wait for the
    /// assignor and depend on those writes.
    fn roll_back_coordinator(
        &mut self,
        turn: &mut Turn<'_>,
        context: Context<'_>,
        from: WriteId,
        code: ErrorCode,
        out: &mut Outputs,
    ) {
        let dependents = match &mut self.place {
            Place::Shard(coordinator) => coordinator.on_rollback(context, from, out),
            // A loan adds no write after a rollback, so a later rollback reaches further back.
            Place::Job(loan) => return loan.rolled_back = Some((from, code)),
        };
        for number in dependents {
            if let Some(response) =
                self.requests.get_mut(&number).and_then(|requests| requests.rejection.take())
            {
                self.reject(turn, number, response, code);
            }
        }
    }

    /// The fields that name this coordinator's partition, and the error of a write.
    fn with_partition(&self, event: LogEvent, code: ErrorCode) -> LogEvent {
        let topic = self.kind.topic();
        event.with("partition", format_args!("{topic}-{}", self.key.partition.0)).with("error", code.name())
    }

    /// Sends the markers that are ready.
    pub fn send_markers(&mut self, turn: &mut Turn<'_>, view: &View, remote: &mut Remote) {
        while let Some(number) = self.markers.send(turn.node, remote, turn.now.mono, self.token, self.epoch) {
            self.on_event(turn, view, Event::MarkerWritten(number));
        }
    }

    /// Handles a partition's response to a marker.
    pub fn on_marker_response(&mut self, turn: &mut Turn<'_>, view: &View, row: u32, code: ErrorCode) {
        if let Some(number) = self.markers.on_response(row, code, turn.now.mono) {
            self.on_event(turn, view, Event::MarkerWritten(number));
        }
    }

    /// The persister responds to a request of this coordinator.
    pub fn on_share_state(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        row: u32,
        response: Box<share_state::Response>,
    ) {
        if let Some(number) = self.share_requests.remove(&row) {
            self.on_event(turn, view, Event::ShareState(number, response));
        }
    }

    /// Drains `out`. If a write is too large for a batch, rejects it and all later outputs, and returns its
    /// id and error. With `rejected`, all outputs depend on a write that is rejected already.
    fn apply_outputs<R: LogRecord, A: Into<AnyResponse>>(
        &mut self,
        turn: &mut Turn<'_>,
        out: &mut Vec<Output<R, A>>,
        mut rejected: Option<(WriteId, ErrorCode)>,
    ) -> Option<(WriteId, ErrorCode)> {
        let deadline = turn.now.mono.after_ms(self.commit_timeout_ms);

        for output in out.drain(..) {
            match (output, rejected) {
                (Output::Write(write), None) => {
                    let Err(code) = self.journal.write(turn.now.wall, &write) else { continue };
                    rejected = Some((write.id, group_errors::from_append_error(code)));
                    let event =
                        LogEvent::warn("coordinator records do not fit in a batch; rejecting the change")
                            .maybe_with("id", write.records.first().map(R::subject));
                    self.event_log.write(turn.now.mono, self.with_partition(event, code), turn.effects);
                }
                (Output::Write(_), Some(_)) => {}
                (Output::Response(number, response), _)
                    if self.requests.get(&number).is_some_and(|requests| requests.reads_committed) =>
                {
                    self.respond(turn, number, response.into());
                }
                (Output::Response(number, response), None) => {
                    if let Some(response) = self.journal.park(number, response.into(), deadline) {
                        self.respond(turn, number, response);
                    }
                }
                (Output::Response(number, response), Some((_, code))) => {
                    self.reject(turn, number, response.into(), code);
                }
                (Output::WriteMarker(pending), None) => {
                    self.defer(
                        turn,
                        Deferred::Marker(pending.number, PendingMarker::new(pending, self.epoch)),
                    );
                }
                (Output::ShareState(number, request), None) => {
                    self.defer(turn, Deferred::ShareState(number, request))
                }
                (Output::Prune(offset), None) => self.defer(turn, Deferred::Prune(offset)),
                (Output::Log(event), None) => self.log(turn, event),
                (
                    Output::WriteMarker(_) | Output::ShareState(..) | Output::Prune(_) | Output::Log(_),
                    Some(_),
                ) => {}
                (Output::Compute(work), _) => {
                    turn.node.metrics.deferred.assignments +=
                        u64::from(!matches!(work.task, Task::Match { .. }));
                    let key = self.key;
                    let generation = self.generation;
                    turn.effects.job(JobQueue::Compute, move |_| {
                        JobResult::CoordinatorComputed(Box::new(ComputedWork {
                            key,
                            generation,
                            computed: work.run(),
                        }))
                    });
                }
            }
        }
        rejected
    }

    /// Performs the action once all earlier writes are committed.
    fn defer(&mut self, turn: &mut Turn<'_>, action: Deferred) {
        if let Some(action) = self.journal.defer(action) {
            self.perform(turn, action);
        }
    }

    fn perform(&mut self, turn: &mut Turn<'_>, action: Deferred) {
        match action {
            Deferred::Marker(number, marker) => self.markers.add(number, marker),
            Deferred::ShareState(number, request) => {
                self.next_share_row = self.next_share_row.wrapping_add(1);
                self.share_requests.insert(self.next_share_row, number);
                persister::send(
                    turn.node,
                    internal_requester(turn.node.core, self.token, self.next_share_row),
                    request,
                );
            }
            // If the deletion fails, a later one covers these records too.
            Deferred::Prune(before) => {
                let deadline = turn.now.mono.after_ms(self.commit_timeout_ms);
                let request = PartitionRequest::DeleteRecords { before, deadline };
                let requester = internal_requester(turn.node.core, Token::NONE, 0);
                turn.node.send(turn.node.core, Mesh::PartitionRequest { requester, key: self.key, request });
            }
        }
    }

    fn respond(&mut self, turn: &mut Turn<'_>, number: RequestId, response: AnyResponse) {
        let Some(PendingRequest { requester, write_since, not_before, .. }) = self.requests.remove(&number)
        else {
            return;
        };
        if let Some(since) = write_since {
            turn.node.metrics.share_writes.record(turn.now.mono.since(since).as_millis() as u64);
        }
        if turn.now.mono < not_before {
            return self.early.push_back((not_before, requester, response));
        }
        send(turn, requester, response.into());
    }

    fn send_early(&mut self, turn: &mut Turn<'_>, upto: Mono) {
        while let Some((_, requester, response)) = self.early.pop_front_if(|(at, ..)| *at <= upto) {
            send(turn, requester, response.into());
        }
    }

    /// Replaces the coordinator's response with an error and sends it.
    fn reject(&mut self, turn: &mut Turn<'_>, number: RequestId, response: AnyResponse, code: ErrorCode) {
        let version = self.requests.get(&number).map_or(0, |requests| requests.version);
        let code = group_errors::for_response(&response, code);
        self.respond(turn, number, response.into_error(version, code));
    }

    /// Whether a batch is ready and no back-off is in effect.
    #[must_use]
    pub fn may_append(&self, now: Mono) -> bool {
        self.journal.has_ready() && self.retry_at <= now
    }

    /// Appends the batches of this pass to the log.
    pub fn append(&mut self, turn: &mut Turn<'_>, view: &View, requester: Requester) {
        while self.may_append(turn.now.mono)
            && let Some((records, kind)) = self.journal.next()
        {
            let origin = match kind {
                Kind::Marker(marker) => Origin::Marker(marker.transaction_version),
                Kind::Plain | Kind::Transactional(..) => Origin::Coordinator,
            };
            let request = PartitionRequest::Append { records, epoch: self.epoch, origin };
            match turn.partitions.handle_request(
                turn.now,
                turn.node,
                requester,
                self.key,
                request,
                turn.effects,
            ) {
                Some(ShardResponse::Append(Ok(end))) => self.journal.appended(end),
                Some(ShardResponse::Append(Err(code))) => {
                    let first = self.journal.first_ready();
                    self.roll_back(turn, view, first, code);
                }
                _ => unreachable!("an append returns its result at once"),
            }
        }
    }

    /// Releases the actions and responses whose writes are below the new high watermark.
    pub fn committed(&mut self, turn: &mut Turn<'_>, upto: Offset) {
        if let Some(last) = self.journal.committed(upto) {
            self.commit_in_coordinator(turn, last, upto);
        }
        while let Some(action) = self.journal.due_action() {
            self.perform(turn, action);
        }
        while let Some((number, response)) = self.journal.due() {
            self.respond(turn, number, response);
        }
    }

    fn commit_in_coordinator(&mut self, turn: &mut Turn<'_>, last: WriteId, upto: Offset) {
        let count_max = turn.node.identity.slices.inline_entries_count;
        match &mut self.place {
            Place::Shard(coordinator) => coordinator.committed(last, upto, count_max, turn.effects),
            Place::Job(loan) => loan.committed = Some((last, upto)),
        }
    }

    /// Rolls back the writes from offset `from` on, after a storage failure.
    pub fn lost(&mut self, turn: &mut Turn<'_>, view: &View, from: Offset) {
        if let Some(first) = self.journal.lost(from) {
            self.roll_back(turn, view, first, ErrorCode::KafkaStorageError);
        }
    }

    fn roll_back(&mut self, turn: &mut Turn<'_>, view: &View, from: WriteId, code: ErrorCode) {
        self.journal.roll_back(from);
        if !group_errors::is_producer_error(code) {
            self.retry_at = turn.now.mono.after_ms(RETRY_MS);
            let event = LogEvent::warn("coordinator write failed; rolling back and rejecting its requests");
            self.event_log.write(turn.now.mono, self.with_partition(event, code), turn.effects);
        }
        let code = group_errors::from_append_error(code);
        while let Some((depends_on, number, response)) = self.journal.pop_rolled_back(from) {
            let is_producer_error = matches!(&response, AnyResponse::Group(response)
                if matches!(**response, Response::CommitInTransaction(_) | Response::WriteMarker(_)));
            let is_cause = depends_on == from && is_producer_error;
            let code = if is_cause { code } else { group_errors::for_later_writes(code) };
            self.reject(turn, number, response, code);
        }
        let context = Context { now: turn.now, view };
        let mut out = Outputs::default();
        self.roll_back_coordinator(turn, context, from, group_errors::for_later_writes(code), &mut out);
        self.apply_all_outputs(turn, context, out);
    }

    /// Runs one step of the work that is due. The oldest queued request has arrived at `queued_since`.
    pub fn tick(&mut self, turn: &mut Turn<'_>, view: &View, queued_since: Mono) {
        self.event_log.maybe_end_window(turn.now.mono, turn.effects);
        self.send_early(turn, turn.now.mono);
        while let Some((number, response)) = self.journal.pop_timed_out(turn.now.mono) {
            let code = group_errors::from_append_error(ErrorCode::RequestTimedOut);
            self.reject(turn, number, response, code);
        }
        self.advance(turn, view, queued_since);
        turn.node.metrics.deferred.maintenance_slices +=
            u64::from(self.coordinator_deadline() <= turn.now.mono);
    }

    fn coordinator_deadline(&self) -> Mono {
        self.coordinator().map_or(Mono::NEVER, AnyCoordinator::deadline)
    }

    /// When [`Self::tick`] has work next, or a queued request can be handled.
    #[must_use]
    pub fn deadline(&self, queued_since: Mono) -> Mono {
        // The end of the pass appends the batches of a dirty coordinator.
        let append = if self.journal.has_ready() && !self.is_dirty { self.retry_at } else { Mono::NEVER };
        let host = self.journal.deadline().min(self.markers.deadline()).min(self.event_log.deadline());
        let early = self.early.front().map_or(Mono::NEVER, |(at, ..)| *at);
        self.work_deadline(queued_since).min(host).min(append).min(early)
    }

    /// Rejects all pending requests with NOT_COORDINATOR.
    pub fn stop(mut self, turn: &mut Turn<'_>) {
        self.event_log.end_window(turn.effects);
        self.abandon_loan(turn);
        while let Some((_, number, response)) = self.journal.pop_rolled_back(WriteId(0)) {
            self.reject(turn, number, response, ErrorCode::NotCoordinator);
        }
        let mut waiting: Vec<RequestId> = self.requests.keys().copied().collect();
        waiting.sort_unstable();
        for number in waiting {
            if let Some(rejection) =
                self.requests.get_mut(&number).and_then(|requests| requests.rejection.take())
            {
                self.respond(turn, number, rejection);
            }
        }
        self.send_early(turn, Mono::NEVER);
        turn.effects.free((self.place, self.events, self.markers));
    }
}

fn send(turn: &mut Turn<'_>, requester: Requester, response: ShardResponse) {
    turn.node.send_paced(requester.core, Mesh::Response { requester, response });
}
