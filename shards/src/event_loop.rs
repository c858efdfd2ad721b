//! The event loop of one core. A *turn* collects events, runs the state machine, performs its effects, and
//! enters the kernel once.
//!
//! The events come from the last `enter` (readiness, file completions), socket reads, messages of other cores
//! and commands of other threads. Effects are performed in order. Appends are written inline, and their
//! completions start another *pass* of the state machine in the same turn. Then connections are flushed,
//! every core that was sent a message is woken at most once, and one `enter` submits and waits for an event
//! or the next deadline.
//!
//! The loop never calls the state machine while performing an effect. A runtime that does its own waiting
//! drives the same steps: `step`, its own sleep, and an `enter` that does not wait.
//!
//! Invariants:
//! - the loop is the only owner of the machine;
//! - it sleeps only when no event waits, no connection may be read or flushed, and nothing has arrived since
//!   it announced that it would sleep;
//! - it ends only when no operation owns a buffer.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use broker::budget::Budget;
use broker::connections::PASS_SIZE_MAX;
use broker::machine::Machine;
use broker::messages::effect::Effects;
use broker::messages::event::Event;
use broker::messages::ids::CoreId;
use broker::messages::mesh::Mesh;
use broker::messages::peer::DialError;
use broker::report::ReportRequest;
use broker::timing::slow::Task;
use broker::timing::trace::{STALL_NS_MIN, Span, TurnEnd, Worker};
use broker::turn;
use protocol::{Mono, Now};

use crate::backend::{Backend, Ready, Wait};
use crate::busy::Busy;
use crate::channels::Channels;
use crate::files::Files;
use crate::inbox::{Command, Inbox};
use crate::jobs::Jobs;
use crate::net::dialer::Dialer;
use crate::net::load::Host;
use crate::net::sockets::Sockets;
use crate::notice::Notify;
use crate::reports::{Observation, PendingReport};
use crate::spin::Spin;
use crate::stats::{Snapshot, Stats};
use crate::stopwatch::Stopwatch;

/// Passes of the state machine per turn. Remaining events are handled in the next turn, without a sleep.
const PASSES_MAX: usize = 8;
/// The capacity of the response buffer that is kept between turns.
const REPLY_BYTES_KEPT_MAX: usize = 1 << 20;
/// How long connections may take to be flushed once the machine has stopped.
const FLUSH_AT_STOP: Duration = Duration::from_secs(1);
/// How long shutdown waits for operations in flight after `FLUSH_AT_STOP`.
const DRAIN_AT_STOP: Duration = Duration::from_secs(30);

/// The core's lifecycle state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lifecycle {
    Running,
    /// The state machine has stopped. The loop flushes connections and waits for operations in flight.
    Closing {
        flush_until: Mono,
        drain_until: Mono,
    },
}

/// The components of an event loop.
pub struct Parts<M, B> {
    pub machine: M,
    pub backend: B,
    pub sockets: Sockets,
    pub files: Files,
    /// Channels to the other cores.
    pub channels: Channels,
    pub jobs: Jobs,
    /// Commands of other threads.
    pub inbox: Arc<Inbox>,
    /// All cores, by id.
    pub hosts: Arc<[Host]>,
    pub tls: Arc<crate::net::stores::Stores>,
    pub remote_store: Option<Arc<objects::Store>>,
    /// Where the counters are published.
    pub stats: Arc<Stats>,
    /// Receives log messages and lifecycle events.
    pub notify: Notify,
    /// The core on which the quorum runs, if it runs in this process.
    pub quorum: Option<CoreId>,
    /// How long to poll for work before sleeping; zero disables spinning.
    pub spin: Duration,
}

/// A core's loop.
pub struct Loop<M, B> {
    pub(crate) machine: M,
    pub(crate) backend: B,
    pub(crate) sockets: Sockets,
    pub(crate) files: Files,
    pub(crate) channels: Channels,
    pub(crate) jobs: Jobs,
    pub(crate) dialer: Dialer,
    pub(crate) remote_store: Option<Arc<objects::Store>>,
    pub(crate) notify: Notify,
    pub(crate) quorum: Option<CoreId>,
    pub(crate) events: Vec<Event>,
    pub(crate) effects: Effects,
    pub(crate) now: Now,
    /// Set by the machine's `Stopped`.
    pub(crate) stopped: bool,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) hosts: Arc<[Host]>,
    commands: Vec<Command>,
    /// The queries that wait for the budget. Each requester has one in flight.
    reports: VecDeque<PendingReport>,
    ready: Vec<Ready>,
    stats: Arc<Stats>,
    started_at: Mono,
    turns: u64,
    /// Turns after which reading paused because of a channel backlog.
    channel_pauses: u64,
    lifecycle: Lifecycle,
    spin: Spin,
    busy: Busy,
    stopwatch: Stopwatch,
}

impl<M: Machine, B: Backend> Loop<M, B> {
    pub fn new(parts: Parts<M, B>) -> Self {
        let now = parts.backend.now();
        if let Some(report) = parts.machine.report(&ReportRequest::Core) {
            let seen = Observation { report, traffic: Vec::new(), links: Vec::new() };
            parts.inbox.last_reports.record(&ReportRequest::Core, &seen);
        }
        Self {
            machine: parts.machine,
            backend: parts.backend,
            sockets: parts.sockets,
            files: parts.files,
            channels: parts.channels,
            jobs: parts.jobs,
            dialer: Dialer::new(Arc::clone(&parts.inbox), parts.tls, Arc::clone(&parts.notify)),
            remote_store: parts.remote_store,
            notify: parts.notify,
            quorum: parts.quorum,
            events: Vec::new(),
            effects: Effects::default(),
            now,
            stopped: false,
            inbox: parts.inbox,
            hosts: parts.hosts,
            commands: Vec::new(),
            reports: VecDeque::new(),
            ready: Vec::new(),
            stats: parts.stats,
            started_at: now.mono,
            turns: 0,
            channel_pauses: 0,
            lifecycle: Lifecycle::Running,
            spin: Spin::new(parts.spin),
            busy: Busy::default(),
            stopwatch: Stopwatch::new(now.mono),
        }
    }

    /// Runs until the state machine has stopped and all operations have completed, or until a forced
    /// shutdown. An error means that the backend has failed.
    pub fn run(&mut self) -> std::io::Result<()> {
        while let Some(wait) = self.step() {
            self.enter(wait)?;
        }
        // Submits the queued wake-ups and socket cancellations.
        self.enter(Wait::No)
    }

    /// Runs a turn and returns how long to wait after it; `None` when the loop has ended.
    pub(crate) fn step(&mut self) -> Option<Wait> {
        self.turn();
        if self.is_finished() { None } else { Some(self.prepare_to_sleep()) }
    }

    /// Submits, waits, and collects events for the next turn.
    pub(crate) fn enter(&mut self, wait: Wait) -> std::io::Result<()> {
        let result = self.backend.enter(wait, &mut self.ready);
        self.backend.bell().end_sleep();
        result
    }

    fn turn(&mut self) {
        self.turns += 1;
        self.now = self.backend.now();
        let began = self.now.mono;
        self.sockets.timing.on_turn(began);
        self.sockets.schedule.on_turn(began);
        self.machine.on_turn(self.now.mono);
        self.spin.on_turn(self.now.mono);
        self.take_ready();
        if self.channels.take_light() {
            self.sockets.schedule.on_guest();
        }
        self.sockets.schedule.has_large_work = self.sockets.has_sends() || self.files.has_work();
        let completions_count = self.events.len();
        if !self.channels.is_backed_up() {
            self.sockets.read(self.now.mono, &mut self.backend, &mut self.events);
        }
        let received_count = self.events.len() - completions_count;
        self.stopwatch.on_woken(
            began,
            self.sockets.timing.earliest,
            self.backend.bell().rung_at(),
            &self.machine,
        );
        self.channels.drain(self.sockets.schedule.requests_count_max(), &mut self.events, &mut self.backend);
        self.take_commands();
        // Each turn builds one report, also on a saturated shard.
        if !self.reports.is_empty() {
            self.build_report();
        }
        // Moved connections are adopted after the inbox commands, so that this core already knows their
        // listeners.
        while let Some(moving) = self.channels.connections.pop() {
            self.sockets.adopt(moving, self.now.mono, &mut self.backend, &mut self.events);
        }
        if self.busy.is_due(self.now.mono) {
            let busy_percent = self.busy.measure(self.now.mono, crate::sys::thread::cpu_time());
            self.events.push(Event::Load { busy_percent });
        }
        if self.lifecycle != Lifecycle::Running {
            // Closes the connections that were handed over in the meantime.
            self.sockets.close_all_when_flushed(self.now.mono);
        }
        self.sockets.tick(self.now.mono, &mut self.backend, &mut self.events);
        let events_count = self.events.len() - received_count;
        let mut budget = Budget::new(began);
        let unrelated_ns = self.run_passes(&mut budget);
        self.sockets
            .on_handled(Span::new(began, self.now.mono).ns().saturating_sub(unrelated_ns), events_count);
        for (conn, result) in self.files.take_loaded() {
            self.sockets.on_loaded(conn, result.ok(), &mut self.backend, &mut self.events);
        }
        self.send(began);
        self.sockets.loads.drain(..).for_each(|load| self.files.load(load));
        self.files.start_reads(&mut self.backend, &mut self.events);
        // If nothing waits, this only renews the allowance for appends.
        if !(self.sockets.schedule.is_express() && self.files.has_work())
            && self.files.write_slices(self.sockets.schedule.is_short(), &mut self.backend, &mut self.events)
        {
            self.end_lap(self.backend.mono(), Worker::Task(Task::Requests), false);
        }
        self.files.expire(self.now.mono);
        if !self.reports.is_empty() {
            self.continue_reports(&mut budget);
        }
        self.channels.move_on();
        self.channel_pauses += u64::from(self.channels.is_backed_up());
        self.channels.ring(&mut self.backend);
        self.publish();
        self.sockets.schedule.on_turn_end(self.now.mono);
        self.stopwatch.on_turn_end();
    }

    /// Flushes the connections, and lets the machine time the requests of the turn.
    fn send(&mut self, began: Mono) {
        let sending = self.now.mono;
        let sendfiles_count = self.backend.calls().sendfile;
        self.sockets.flush(sending, &mut self.backend, &mut self.events);
        let now = self.backend.mono();
        let may_read = self.backend.calls().sendfile > sendfiles_count;
        self.end_lap(now, Worker::Task(Task::Responses), may_read);
        let turn = TurnEnd { began, sending, now: self.now, backlogs: &self.sockets.timing.backlogs };
        self.machine.on_turn_end(&turn, &mut self.effects);
        if !self.effects.list.is_empty() {
            self.perform();
        }
    }

    /// Advances the loop's time. The wall clock is read again only after a long lap.
    #[inline]
    fn end_lap(&mut self, now: Mono, worker: Worker, may_read: bool) {
        self.stopwatch.lap(now, (worker, may_read), &mut self.files.slow, &self.machine);
        if Span::new(std::mem::replace(&mut self.now.mono, now), now).ns() >= STALL_NS_MIN {
            self.now.wall = self.backend.now().wall;
        }
    }

    fn take_ready(&mut self) {
        for ready in self.ready.drain(..) {
            match ready {
                Ready::Socket(key, change) => self.sockets.changed(key, change, &mut self.backend),
                Ready::File(task, outcome) => {
                    self.files.slow.on_completed(&task, self.now.mono);
                    self.files.completed(task, outcome, &mut self.backend, &mut self.events);
                }
            }
        }
    }

    fn take_commands(&mut self) {
        if !self.inbox.any() {
            return;
        }
        self.inbox.swap(&mut self.commands);
        let mut probes_count = 0;
        for command in self.commands.drain(..) {
            let backend = &mut self.backend;
            let events = &mut self.events;
            match command {
                Command::Open { transport, listener, address, user, at } => {
                    // A controller listener accepts before its core has started.
                    let accepted = (address, user, at.max(self.started_at));
                    self.sockets.open(transport, listener, accepted, self.now.mono, backend, events);
                }
                Command::Rejected { listener, address } => self.sockets.release(listener, address.ip()),
                Command::Dialed { token, frame_size_max, result } => {
                    let result = result.and_then(|(transport, address)| {
                        let conn = self.sockets.insert(
                            transport,
                            None,
                            address,
                            frame_size_max,
                            self.now.mono,
                            backend,
                        );
                        conn.ok_or(DialError::Unreachable)
                    });
                    events.push(Event::Dialed { token, result });
                }
                Command::Listens { listener, name } => {
                    self.sockets.begin(listener);
                    events.push(Event::ListenerAdded { listener, name: name.into() });
                }
                Command::Security(update) => events.push(Event::Security(update)),
                Command::Leave { listener } => self.sockets.leave(listener),
                Command::Evict { spared } => self.sockets.evict(spared, backend, events),
                Command::JobDone(done, time) => {
                    self.jobs.on_completed();
                    events.extend(done.map(|done| match self.machine.is_timed() {
                        true => Event::TimedJob(Box::new(done), time),
                        false => Event::Job(done),
                    }));
                }
                Command::StoreDone { token, result } => events.push(Event::Store { token, result }),
                // The requester may have stopped waiting.
                Command::Pulse(ack) => drop(ack.send(())),
                // A liveness probe costs nothing, and must not wait for a turn that may hang.
                Command::Report(query) if matches!(query.request, ReportRequest::Alive) => {
                    self.reports.push_front(query);
                    probes_count += 1;
                }
                Command::Report(query) => self.reports.push_back(query),
                Command::SetLogLevel { logger, level } => {
                    let message = Mesh::SetLogLevel { logger, level };
                    events.push(Event::Mesh { from: self.channels.me(), message });
                }
                Command::Stop => events.push(Event::Stop),
                Command::Force => {
                    let now = self.now.mono;
                    self.lifecycle =
                        Lifecycle::Closing { flush_until: now, drain_until: now.after(DRAIN_AT_STOP) };
                }
            }
        }
        (0..probes_count).for_each(|_| self.build_report());
    }

    /// Responds to the oldest query.
    #[cold]
    fn build_report(&mut self) {
        let Some(query) = self.reports.pop_front() else { return };
        if let Some(report) = self.machine.report(&query.request) {
            let is_of_core = matches!(query.request, ReportRequest::Core);
            let links = if is_of_core { self.sockets.report_links() } else { Vec::new() };
            let seen = Observation { report, traffic: self.sockets.traffic().to_vec(), links };
            self.inbox.last_reports.record(&query.request, &seen);
            (query.on_report)(seen);
        }
        let reports = (Worker::Task(Task::Reports), false);
        self.stopwatch.lap(self.backend.mono(), reports, &mut self.files.slow, &self.machine);
    }

    /// Builds further reports with what the machine's steps have left of the budget.
    #[cold]
    fn continue_reports(&mut self, budget: &mut Budget) {
        while !self.reports.is_empty() && !budget.is_spent(self.now.mono) {
            self.build_report();
            let began = std::mem::replace(&mut self.now.mono, self.backend.mono());
            budget.spend(Span::new(began, self.now.mono).ns(), 0);
        }
    }

    /// Runs the state machine and performs its effects until no event is left, up to `PASSES_MAX` times.
    /// Returns the part of that time which no request has caused: waits for the disk, and background work.
    fn run_passes(&mut self, budget: &mut Budget) -> u64 {
        let mut background_ns = 0;
        self.files.take_waited_ns();
        let deferred_count = self.sockets.drained_count();
        let mut has_resumed = false;
        let mut has_full_pass = false;
        for pass in 0..PASSES_MAX {
            // Deferred connections get a pass after that of the new requests. So neither kind can use up the
            // other's limit of response bytes.
            if !has_resumed && self.sockets.drained_count() > 0 && (pass > 0 || self.events.is_empty()) {
                has_resumed = true;
                self.sockets.emit_drained(&mut self.events);
            }
            if self.lifecycle != Lifecycle::Running {
                // A stopped state machine gets no more events.
                self.events.clear();
                break;
            }
            if self.events.is_empty()
                && (self.machine.deadline() > self.now.mono || budget.is_spent(self.now.mono))
            {
                break;
            }
            let began = self.machine.is_timed().then(|| self.backend.mono());
            let clock = || self.backend.mono();
            let (ended, worker) = turn::run_pass(
                &mut self.machine,
                self.now,
                &mut self.events,
                &mut self.effects,
                budget,
                clock,
            );
            if let Some(began) = began {
                self.machine.on_pass_timed(self.now, ended.since(began));
            }
            let took_ns = Span::new(self.now.mono, ended).ns();
            match worker {
                Worker::Connection(conn) => {
                    self.sockets.account(conn).into_iter().for_each(|it| it.charge_pass(took_ns));
                }
                Worker::Task(Task::Requests) => {}
                Worker::Task(_) => background_ns += took_ns,
            }
            self.end_lap(ended, worker, false);
            has_full_pass |= self.effects.bytes.len() > PASS_SIZE_MAX;
            self.perform();
            // Effects that can block complete with an event.
            if !self.events.is_empty() {
                self.end_lap(self.backend.mono(), Worker::Task(Task::Requests), false);
            }
            if self.effects.bytes.capacity() > REPLY_BYTES_KEPT_MAX {
                self.effects.bytes = Vec::new();
            }
            if self.stopped {
                let flush_until = self.now.mono.after(FLUSH_AT_STOP);
                self.lifecycle =
                    Lifecycle::Closing { flush_until, drain_until: flush_until.after(DRAIN_AT_STOP) };
                self.jobs.cancel();
                self.sockets.close_all_when_flushed(self.now.mono);
            }
        }
        self.sockets.schedule.is_storm = has_full_pass && self.sockets.drained_count() > deferred_count;
        background_ns + self.files.take_waited_ns()
    }

    /// Whether shutdown is complete. Closes the remaining connections once the flush has timed out.
    fn is_finished(&mut self) -> bool {
        let Lifecycle::Closing { flush_until, drain_until } = self.lifecycle else { return false };
        if flush_until <= self.now.mono {
            self.sockets.close_all(&mut self.backend, &mut self.events);
            self.events.clear();
        }
        let is_quiet = self.sockets.len() == 0
            && self.backend.in_flight() == 0
            && self.files.is_idle()
            && (self.channels.waiting_count() == 0 || flush_until <= self.now.mono);
        is_quiet || drain_until <= self.now.mono
    }

    /// Returns `Wait::No` if work is pending. Otherwise announces the sleep and returns its deadline.
    fn prepare_to_sleep(&mut self) -> Wait {
        if self.has_work() {
            return Wait::No;
        }
        let mut until = self.sockets.deadline(self.now.mono).min(self.files.deadline());
        match self.lifecycle {
            Lifecycle::Running => until = until.min(self.machine.deadline()),
            Lifecycle::Closing { flush_until, drain_until } => {
                until = until.min(if flush_until > self.now.mono { flush_until } else { drain_until });
            }
        }
        self.spin.on_wait(self.now.mono);
        if self.spin.should_spin() && !self.backend.has_unsubmitted() && self.spin_until_work(until) {
            return Wait::No;
        }
        self.backend.bell().begin_sleep();
        if self.channels.has_work() || self.inbox.any() || self.files.has_admitted() {
            return Wait::No;
        }
        self.machine.on_turn(Mono::NEVER);
        self.stopwatch.sleeps_until = Some(until);
        Wait::Until(until)
    }

    fn has_work(&mut self) -> bool {
        // The receiver wakes this core once the channel has capacity.
        let may_read = !self.channels.is_backed_up();
        !self.events.is_empty()
            || !self.reports.is_empty()
            || self.sockets.has_work(may_read)
            || self.files.has_work()
            || self.channels.has_work()
            || self.inbox.any()
    }

    /// Polls briefly for work, and returns whether it found any.
    fn spin_until_work(&mut self, until: Mono) -> bool {
        let began = self.backend.mono();
        let end = began.after(self.spin.limit).min(until);
        let mut now = began;
        let mut is_found = false;
        while now < end {
            is_found = self.channels.has_work()
                || self.inbox.any()
                || self.files.has_admitted()
                || self.backend.peek();
            if is_found {
                break;
            }
            std::hint::spin_loop();
            now = self.backend.mono();
        }
        self.busy.spun += now.since(began);
        is_found
    }

    fn publish(&mut self) {
        self.stats.publish(&Snapshot {
            turns: self.turns,
            calls: *self.backend.calls(),
            connections: self.sockets.len() as u64,
            channel_backlog: self.channels.waiting_count() as u64,
            channel_backlog_max: self.channels.backlog_max() as u64,
            channel_pauses: self.channel_pauses,
            closed_idle: self.sockets.closed_idle,
            closed_bad_length: self.sockets.closed_bad_length,
            closed_short_file: self.sockets.closed_short_file,
            closed_stalled: self.sockets.closed_stalled,
            detours: self.files.detour_count() as u64,
            buffer_bytes: self.sockets.buffers.held_by_node(),
            read_buffer_bytes: self.files.buffer_bytes(),
            direct_reads: self.files.direct_count(),
            jobs: self.jobs.count() as u64,
        });
    }
}

#[cfg(test)]
mod tests;
