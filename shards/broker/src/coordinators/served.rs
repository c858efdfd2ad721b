//! A coordinator that is loaded: it is asked, what it writes is appended, and its answers leave when that is committed.
//!
//! What it owes other partitions leaves in the same way (`markers`).
//!
//! What the log does not take, or loses, the coordinator takes back, and those who have waited for it are refused. Then nothing
//! is appended for a moment, so that a full disk is not asked again and again; where one producer alone was refused, all others go on.

use coordinator::ask::{Kind, LogRecord};
use coordinator::log::LogEvent;
use coordinator::work::Task;
use coordinator::{Asker as Number, Output, Response, WriteId, share_state, transactions};
use protocol::{ErrorCode, LeaderEpoch, Map, Mono, Offset, ProducerId};
use storage::producers::Origin;

use super::any::{AnyCoordinator, AnyResponse, Outputs, Sight};
use super::event_log::EventLog;
use super::journal::{Deferred, Journal};
use super::kind::CoordinatorKind;
use super::markers::PendingMarker;
use super::markers::queue::MarkerQueue;
use super::remote::Remote;
use super::world::View;
use super::{guest, persister, refusal, transaction_errors};
use crate::messages::coordinator::{AnyRequest, ComputedWork, CoordinatorRequest};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::turn::Turn;

/// How long nothing is appended after a write has failed.
const AGAIN_MS: i64 = 100;

/// Somebody who waits for an answer.
struct Asked {
    asker: Requester,
    /// Of the request.
    version: i16,
    /// What they are told if the coordinator goes while it lets them wait: only members that join or wait for what they
    /// are to own are let wait, in either protocol, and who ends a transaction.
    refusal: Option<AnyResponse>,
    /// The response waits for no write: see [`Request::reads_committed`].
    reads_committed: bool,
    /// Of a WriteShareGroupState, for its metrics: when it arrived.
    write_since: Option<Mono>,
}

/// See the module's comment.
pub struct Served {
    /// Of which partition.
    key: PartitionKey,
    /// Which of the coordinators that the partition has had.
    life: u32,
    /// In which the partition leads.
    pub epoch: LeaderEpoch,
    /// What it has written.
    pub journal: Journal,
    /// Whether it is in the list of those that have something to append at the end of the pass.
    pub is_dirty: bool,
    coordinator: AnyCoordinator,
    /// Names it in its requests to others.
    token: Token,
    markers: MarkerQueue,
    /// The coordinator's numbers for its requests to the persister, by their rows.
    share_requests: Map<u32, u64>,
    next_share_row: u32,
    event_log: EventLog,
    asked: Map<Number, Asked>,
    next: u64,
    /// Nothing is appended before.
    again_at: Mono,
    /// How long a response waits for its write.
    commit_timeout_ms: i64,
}

impl Served {
    /// The coordinator itself.
    pub fn coordinator(&self) -> &AnyCoordinator {
        &self.coordinator
    }

    /// One that is loaded.
    #[must_use]
    pub fn new(
        (key, life, token): (PartitionKey, u32, Token),
        epoch: LeaderEpoch,
        coordinator: AnyCoordinator,
        journal: Journal,
        commit_timeout_ms: i64,
    ) -> Self {
        Self {
            key,
            life,
            epoch,
            journal,
            is_dirty: false,
            coordinator,
            token,
            markers: MarkerQueue::default(),
            share_requests: Map::default(),
            next_share_row: 0,
            event_log: EventLog::default(),
            asked: Map::default(),
            next: 0,
            again_at: Mono(0),
            commit_timeout_ms,
        }
    }

    /// Names it in what it asks others.
    #[must_use]
    pub fn token(&self) -> Token {
        self.token
    }

    /// Somebody asks.
    pub fn ask(&mut self, turn: &mut Turn<'_>, view: &View, asker: Requester, question: CoordinatorRequest) {
        let CoordinatorRequest { client, request } = question;
        let code = ErrorCode::NotCoordinator;
        let (refusal, reads_committed) = match &request {
            AnyRequest::Group(request) => {
                let refusal =
                    request.may_wait().then(|| refusal::to_request(request, client.version, code).into());
                (refusal, request.reads_committed())
            }
            AnyRequest::Transaction(request) => {
                let may_wait = matches!(request, transactions::Request::EndTransaction(_));
                let refusal = may_wait.then(|| transaction_errors::to_request(request, code).into());
                (refusal, request.reads_committed())
            }
            AnyRequest::ShareState(_) => (None, false),
        };
        let is_write = matches!(&request, AnyRequest::ShareState(request)
            if matches!(request.operation, share_state::Operation::Write(_)));
        let write_since = is_write.then_some(turn.now.mono);
        self.next += 1;
        let number = Number(self.next);
        self.asked
            .insert(number, Asked { asker, version: client.version, refusal, reads_committed, write_since });
        self.act(turn, view, |coordinator, sight, out| {
            coordinator.request(sight, number, &client, request, out);
        });
    }

    /// Has a producer id at hand where a coordinator of transactions may take one for a request, or for what time brings. Returns whether
    /// one is on its way instead.
    pub fn awaits_id(
        &self,
        turn: &mut Turn<'_>,
        view: &View,
        request: Option<&transactions::Request>,
    ) -> bool {
        let AnyCoordinator::Transactions(transactions) = &self.coordinator else { return false };
        if view.fresh_producer_id.get().is_some() || !transactions.needs_producer_id(request) {
            return false;
        }
        let id = turn.producer_ids.take(turn.now.mono, turn.node, turn.effects);
        view.fresh_producer_id.set(id.map(ProducerId));
        id.is_none() && turn.producer_ids.is_asked()
    }

    /// Lets the coordinator act, and carries out what comes of it.
    pub fn act(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        act: impl FnOnce(&mut AnyCoordinator, Sight<'_>, &mut Outputs),
    ) {
        let sight = Sight { now: turn.now, view };
        let mut out = Outputs::default();
        act(&mut self.coordinator, sight, &mut out);
        if let AnyCoordinator::Groups(groups) = &mut self.coordinator {
            groups.collect_rebalances(&mut turn.node.metrics.rebalances);
        }
        self.carry_out_all(turn, sight, out);
    }

    fn carry_out_all(&mut self, turn: &mut Turn<'_>, sight: Sight<'_>, mut out: Outputs) {
        while let Some((refused, code)) = match self.coordinator.kind() {
            CoordinatorKind::Group => self.carry_out(turn, &mut out.groups),
            CoordinatorKind::Transaction => self.carry_out(turn, &mut out.transactions),
            CoordinatorKind::Share => self.carry_out(turn, &mut out.share_state),
        } {
            self.roll_back(turn, sight, refused, code, &mut out);
        }
    }

    /// Has the coordinator undo its writes from this one on, and rejects the heartbeats that waited for the assignor after them.
    fn roll_back(
        &mut self,
        turn: &mut Turn<'_>,
        sight: Sight<'_>,
        from: WriteId,
        code: ErrorCode,
        out: &mut Outputs,
    ) {
        for number in self.coordinator.taken_back(sight, from, out) {
            if let Some(response) = self.asked.get_mut(&number).and_then(|asked| asked.refusal.take()) {
                self.refuse(turn, number, response, code);
            }
        }
    }

    /// The fields that name this coordinator's partition, and the error of a write.
    fn with_partition(&self, event: LogEvent, code: ErrorCode) -> LogEvent {
        let topic = self.coordinator.kind().topic();
        event.with("partition", format_args!("{topic}-{}", self.key.partition.0)).with("error", code.name())
    }

    /// Sends the markers that may leave.
    pub fn send_markers(&mut self, turn: &mut Turn<'_>, view: &View, remote: &mut Remote) {
        while let Some(number) = self.markers.send(turn.node, remote, turn.now.mono, self.token, self.epoch) {
            self.act(turn, view, |coordinator, sight, out| coordinator.marked(sight, number, out));
        }
    }

    /// A partition says what became of a marker.
    pub fn marked(&mut self, turn: &mut Turn<'_>, view: &View, row: u32, code: ErrorCode) {
        if let Some(number) = self.markers.on_response(row, code, turn.now.mono) {
            self.act(turn, view, |coordinator, sight, out| coordinator.marked(sight, number, out));
        }
    }

    /// The persister responds to a request of this coordinator.
    pub fn on_share_state(
        &mut self,
        turn: &mut Turn<'_>,
        view: &View,
        row: u32,
        response: share_state::Response,
    ) {
        if let Some(number) = self.share_requests.remove(&row) {
            self.act(turn, view, |coordinator, sight, out| {
                coordinator.on_share_state(sight, number, response, out)
            });
        }
    }

    /// Empties `out`. If no batch can hold a write, that and everything behind it is refused; says which it was.
    fn carry_out<R: LogRecord, A: Into<AnyResponse>>(
        &mut self,
        turn: &mut Turn<'_>,
        out: &mut Vec<Output<R, A>>,
    ) -> Option<(WriteId, ErrorCode)> {
        let deadline = turn.now.mono.after_ms(self.commit_timeout_ms);
        let mut refused: Option<(WriteId, ErrorCode)> = None;
        for output in out.drain(..) {
            match (output, refused) {
                (Output::Write(write), None) => {
                    let taken = self.journal.write(turn.now.wall, &write);
                    let Err(code) = taken else { continue };
                    refused = Some((write.id, refusal::of_append(code)));
                    let event =
                        LogEvent::warn("coordinator records do not fit in a batch; rejecting the change")
                            .maybe_with("id", write.records.first().map(R::subject));
                    self.event_log.write(turn.now.mono, self.with_partition(event, code), turn.effects);
                }
                (Output::Write(_), Some(_)) => {}
                (Output::Answer(number, response), _)
                    if self.asked.get(&number).is_some_and(|asked| asked.reads_committed) =>
                {
                    self.answer(turn, number, response.into());
                }
                (Output::Answer(number, response), None) => {
                    if let Some(response) = self.journal.answer(number, response.into(), deadline) {
                        self.answer(turn, number, response);
                    }
                }
                (Output::Answer(number, response), Some((_, code))) => {
                    self.refuse(turn, number, response.into(), code);
                }
                (Output::Mark(owed), None) => {
                    self.defer(turn, Deferred::Marker(owed.number, PendingMarker::new(owed, self.epoch)));
                }
                (Output::ShareState(number, request), None) => {
                    self.defer(turn, Deferred::ShareState(number, request))
                }
                (Output::Prune(offset), None) => self.defer(turn, Deferred::Prune(offset)),
                (Output::Log(event), None) => {
                    turn.node.group_events.record(turn.now.wall, &event);
                    self.event_log.write(turn.now.mono, event, turn.effects);
                }
                (Output::Mark(_) | Output::ShareState(..) | Output::Prune(_) | Output::Log(_), Some(_)) => {}
                (Output::Compute(work), _) => {
                    turn.node.metrics.deferred.assignments +=
                        u64::from(!matches!(work.task, Task::Match { .. }));
                    let (key, life) = (self.key, self.life);
                    turn.effects.job(JobQueue::Compute, move |_| {
                        JobResult::CoordinatorComputed(Box::new(ComputedWork {
                            key,
                            generation: life,
                            computed: work.run(),
                        }))
                    });
                }
            }
        }
        refused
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
                persister::send(turn.node, guest(turn.node.core, self.token, self.next_share_row), request);
            }
            // If it fails, a later one covers these records too.
            Deferred::Prune(before) => {
                let deadline = turn.now.mono.after_ms(self.commit_timeout_ms);
                let request = PartitionRequest::DeleteRecords { before, deadline };
                let requester = guest(turn.node.core, Token::NONE, 0);
                turn.node.send(turn.node.core, Mesh::PartitionRequest { requester, key: self.key, request });
            }
        }
    }

    fn answer(&mut self, turn: &mut Turn<'_>, number: Number, response: AnyResponse) {
        let Some(Asked { asker, write_since, .. }) = self.asked.remove(&number) else { return };
        if let Some(since) = write_since {
            turn.node.metrics.share_writes.record(turn.now.mono.since(since).as_millis() as u64);
        }
        turn.node.send(asker.core, Mesh::Response { requester: asker, response: response.into() });
    }

    /// Refuses what the coordinator has granted.
    fn refuse(&mut self, turn: &mut Turn<'_>, number: Number, response: AnyResponse, code: ErrorCode) {
        let version = self.asked.get(&number).map_or(0, |asked| asked.version);
        self.answer(turn, number, response.into_error(version, code));
    }

    /// Whether something is to be appended now.
    #[must_use]
    pub fn may_append(&self, now: Mono) -> bool {
        self.journal.has_ready() && self.again_at <= now
    }

    /// Ends a pass: what was written in it goes to the log.
    pub fn append(&mut self, turn: &mut Turn<'_>, view: &View, asker: Requester) {
        while self.may_append(turn.now.mono)
            && let Some((records, kind)) = self.journal.next()
        {
            let origin = match kind {
                Kind::Marker(marker) => Origin::Marker(marker.transaction_version),
                Kind::Plain | Kind::OfTransaction(..) => Origin::Coordinator,
            };
            let ask = PartitionRequest::Append { records, epoch: self.epoch, origin };
            match turn.partitions.ask(turn.now, turn.node, asker, self.key, ask, turn.effects) {
                Some(ShardResponse::Append(Ok(end))) => self.journal.appended(end),
                Some(ShardResponse::Append(Err(code))) => {
                    let first = self.journal.refused();
                    self.take_back(turn, view, first, code);
                }
                _ => unreachable!("an append is answered at once"),
            }
        }
    }

    /// Everything before `upto` is committed.
    pub fn committed(&mut self, turn: &mut Turn<'_>, upto: Offset) {
        if let Some(last) = self.journal.committed(upto) {
            self.coordinator.committed(last, upto);
        }
        while let Some(action) = self.journal.due_action() {
            self.perform(turn, action);
        }
        while let Some((number, response)) = self.journal.due() {
            self.answer(turn, number, response);
        }
    }

    /// A write has failed: what was planned from `from` on is not in the log.
    pub fn lost(&mut self, turn: &mut Turn<'_>, view: &View, from: Offset) {
        if let Some(first) = self.journal.lost(from) {
            self.take_back(turn, view, first, ErrorCode::KafkaStorageError);
        }
    }

    fn take_back(&mut self, turn: &mut Turn<'_>, view: &View, from: WriteId, code: ErrorCode) {
        self.journal.take_back(from);
        if !refusal::is_of_producer(code) {
            self.again_at = turn.now.mono.after_ms(AGAIN_MS);
            let event = LogEvent::warn("coordinator write failed; rolling back and rejecting its requests");
            self.event_log.write(turn.now.mono, self.with_partition(event, code), turn.effects);
        }
        let code = refusal::of_append(code);
        while let Some((behind, number, response)) = self.journal.undone(from) {
            let is_of_producer = matches!(&response, AnyResponse::Group(response)
                if matches!(**response, Response::CommitInTransaction(_) | Response::Mark(_)));
            let is_to_blame = behind == from && is_of_producer;
            let code = if is_to_blame { code } else { refusal::of_others(code) };
            self.refuse(turn, number, response, code);
        }
        let (sight, mut out) = (Sight { now: turn.now, view }, Outputs::default());
        self.roll_back(turn, sight, from, refusal::of_others(code), &mut out);
        self.carry_out_all(turn, sight, out);
    }

    /// Something is due.
    pub fn tick(&mut self, turn: &mut Turn<'_>, view: &View) {
        self.event_log.maybe_end_window(turn.now.mono, turn.effects);
        while let Some((number, response)) = self.journal.late(turn.now.mono) {
            let code = refusal::of_append(ErrorCode::RequestTimedOut);
            self.refuse(turn, number, response, code);
        }
        for _ in 0..turn.node.identity.slices.timer_groups_count {
            let mut has_more = false;
            if self.coordinator.deadline() <= turn.now.mono {
                // Where there is none yet, the next look finds one.
                self.awaits_id(turn, view, None);
                self.act(turn, view, |coordinator, sight, out| has_more = coordinator.tick(sight, out));
            }
            if !has_more {
                break;
            }
        }
        turn.node.metrics.deferred.maintenance_slices +=
            u64::from(self.coordinator.deadline() <= turn.now.mono);
    }

    /// When something is due next.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        let append = if self.journal.has_ready() { self.again_at } else { Mono::NEVER };
        let host = self.journal.deadline().min(self.markers.deadline()).min(self.event_log.deadline());
        self.coordinator.deadline().min(host).min(append)
    }

    /// Another broker leads, or none: whoever waits looks for the coordinator again.
    pub fn stop(mut self, turn: &mut Turn<'_>) {
        self.event_log.end_window(turn.effects);
        while let Some((_, number, response)) = self.journal.undone(WriteId(0)) {
            self.refuse(turn, number, response, ErrorCode::NotCoordinator);
        }
        let mut waiting: Vec<Number> = self.asked.keys().copied().collect();
        waiting.sort_unstable();
        for number in waiting {
            if let Some(refusal) = self.asked.get_mut(&number).and_then(|asked| asked.refusal.take()) {
                self.answer(turn, number, refusal);
            }
        }
    }
}
