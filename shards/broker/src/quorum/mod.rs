//! The quorum's core: the metadata log, its state machine above, and what the shards are told of it.
//!
//! Joins four rooms: `raft` decides what is in the log, `storage` lays it out, `metadata` makes records of requests and
//! images of records, and `connections` serve the controller's listener. It decides only their order.
//!
//! Invariants:
//! - Effects of `raft` are performed in order; behind one that must be durable first, the others wait.
//! - An image is published before any answer that rests on it leaves, on the same lanes.
//! - What a shard is told was committed.

mod envelope;
mod forward;
mod log;
pub mod offline;
mod recovery;
mod registration;
pub mod replicas;
mod report;
mod serve;
mod snapshots;
pub mod store;
pub mod tiered;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use metadata::cluster::Broker;
use metadata::controller::{self, Controller};
use metadata::delta::Delta;
use metadata::replay::Replay;
use protocol::{ErrorCode, LeaderEpoch, Map, Mono, Now, Offset, Rng, Timestamp};
use raft::snapshot::{Policy, SnapshotFile};
use raft::{
    Fault, ProposeError, Proposed, Raft, RaftEffect, RaftEffects, RaftEvent, RequestToken, SnapshotId,
    SyncToken,
};
use storage::lookup::Outcome;
use storage::work::{DeleteSegments, SyncPlan, Work};
use storage::{Disk, Log};

use crate::connections::Connections;
use crate::connections::client::{ANONYMOUS, Client};
use crate::connections::reply::RequestHead;
use crate::done::Done;
use crate::effect::{Effect, Effects, Lane, Level, io_result};
use crate::event::{ConnId, CoreId, Event, IoFailure, IoResult, Token};
use crate::machine::Machine;
use crate::mesh::{Mesh, Published, RequestRef};
use crate::node::{Identity, Node};
use crate::peers::PeerError;
use crate::peers::links::Links;
use crate::report::{Question, Report};

/// Lines of the log that strangers can cause: so many in so long.
const STRANGER_LINES_MAX: u32 = 10;
const STRANGER_LINES_MS: i64 = 60_000;

/// Whom an answer of the controller is for.
enum Origin {
    /// A core of this process, for itself or for a client.
    Core { core: CoreId, token: Token, client: Option<Box<Client>> },
    /// A connection of the controller's listener.
    Conn { request: RequestRef, head: RequestHead },
    /// The same, with a client's request wrapped in an envelope by another broker.
    Envelope { request: RequestRef, head: RequestHead, inner: RequestHead, client: Box<Client> },
    /// This core itself.
    Own,
}

impl Origin {
    /// The client whose request it is; `None` where a node asks for itself over the peer seam.
    fn client<'a>(&'a self, connections: &'a Connections) -> Option<&'a Client> {
        match self {
            Self::Core { client, .. } => client.as_deref(),
            Self::Conn { request, .. } => connections.client(request.conn),
            Self::Envelope { client, .. } => Some(client),
            Self::Own => None,
        }
    }
}

/// What a write, a sync or a read was for.
enum Operation {
    Append,
    Sync(SyncToken, SyncPlan),
    /// Of the log, for an answer to another replica.
    Read(Box<replicas::PendingRead>),
}

/// What a job of this core brings back, with what it was for.
pub enum Finished {
    /// The directory is read.
    Found(IoResult<store::Found>),
    /// `quorum-state` has this text now.
    QuorumState(String, IoResult<()>),
    /// The log is synced; without a plan there was nothing to be done.
    Synced(SyncToken, Option<SyncPlan>, IoResult<()>),
    /// A snapshot is written.
    Snapshot(SnapshotId, IoResult<SnapshotFile>),
    /// It is known where records for another replica lie.
    LookedUp(replicas::PendingRead, IoResult<Outcome>),
    /// A piece of a snapshot for another replica.
    ReadSnapshot(replicas::PendingRead, IoResult<Bytes>),
    /// The log's own file work.
    Worked(Work, IoResult<()>),
    /// The log is closed.
    Closed,
}

/// A batch of the log that is not applied yet.
struct UnappliedBatch {
    end: Offset,
    bytes: Bytes,
}

struct Running {
    raft: Raft,
    controller: Controller,
    replay: Replay,
    log: Log,
    unapplied: VecDeque<UnappliedBatch>,
    /// Effects of raft that wait for the one before them to be durable.
    out: VecDeque<RaftEffect>,
    blocked: bool,
    writes: log::Writes,
    reserve: log::Reserve,
    /// A vote that waits for space, and when it is tried again.
    unwritten_state: Option<(Mono, String)>,
    sync: Option<SyncToken>,
    /// One that found no descriptor, and when it is tried again.
    late_sync: Option<(Mono, SyncToken, SyncPlan)>,
    policy: Policy,
    snapshotting: bool,
    /// From old to new.
    snapshots: Vec<SnapshotFile>,
    /// The last one that this run has written: when, and its size.
    snapshot: Option<(Timestamp, u64)>,
    /// How many this run has read.
    snapshots_read: u64,
    /// How often this run has heard of a new leader.
    leaders_seen: u64,
    retention_at: Mono,
    /// Renamed segments that are removed later.
    removals: Vec<(Mono, DeleteSegments)>,
    /// Answers that wait until their records are written.
    pending_reads: Vec<replicas::PendingRead>,
    last_timestamp: Timestamp,
    /// Whether the controller has led in this run; from then on it is asked things.
    has_led: bool,
}

impl Running {
    /// Hands an event to the controller, whose records go behind those that the quorum has written itself.
    fn control(&mut self, now: Now, event: controller::Event<'_>, made: &mut Vec<controller::Effect>) {
        let end = self.raft.log_position().end;
        self.controller.handle(now, controller::Event::LogEnds { end }, made);
        self.controller.handle(now, event, made);
    }
}

/// Counts the lines of the log that others can cause as often as they like.
#[derive(Default)]
struct StrangerLines {
    since: Mono,
    count: u32,
}

impl StrangerLines {
    /// Whether one more may be written.
    fn allows(&mut self, now: Mono) -> bool {
        if now >= self.since.after_ms(STRANGER_LINES_MS) {
            *self = Self { since: now, count: 0 };
        }
        self.count = self.count.saturating_add(1);
        self.count <= STRANGER_LINES_MAX
    }
}

/// See the module's comment.
pub struct Quorum {
    node: Node,
    identity: Arc<Identity>,
    path: PathBuf,
    rng: Rng,
    connections: Connections,
    operations: Map<Token, Operation>,
    pending_requests: Map<u64, (Origin, i16)>,
    next_request: u64,
    raft_requests: Map<RequestToken, replicas::RaftRequest>,
    forwarding: forward::Forwarding,
    links: Links,
    /// Connections on which another request may be able to start.
    ready: VecDeque<ConnId>,
    running: Option<Box<Running>>,
    started: bool,
    /// When the directory is read, again if the disk was full.
    find_at: Mono,
    stopping: bool,
    closing: bool,
    /// It was said that the disk has no room to start on.
    is_full: bool,
    stranger_lines: StrangerLines,
    raft_effects: RaftEffects,
    controller_effects: Vec<controller::Effect>,
}

impl Quorum {
    /// A quorum core that has not read its directory yet.
    #[must_use]
    pub fn new(identity: Arc<Identity>, mut rng: Rng) -> Self {
        let node_rng = Rng::new(rng.next_u64());
        Self {
            node: Node::new(identity.quorum(), Arc::clone(&identity), node_rng),
            path: identity.metadata_dir.clone(),
            identity,
            rng,
            connections: Connections::default(),
            operations: Map::default(),
            pending_requests: Map::default(),
            next_request: 0,
            raft_requests: Map::default(),
            forwarding: forward::Forwarding::default(),
            links: Links::default(),
            ready: VecDeque::new(),
            running: None,
            started: false,
            find_at: Mono(0),
            stopping: false,
            closing: false,
            is_full: false,
            stranger_lines: StrangerLines::default(),
            raft_effects: RaftEffects::new(),
            controller_effects: Vec::new(),
        }
    }

    fn raft_event(&mut self, now: Now, event: RaftEvent, effects: &mut Effects) {
        if let Some(running) = &mut self.running {
            running.raft.handle(now, event, &mut self.raft_effects);
        }
        self.drive(now, effects);
    }

    /// Goes on until neither state machine has anything more to say. Nothing that comes from outside reaches them meanwhile:
    /// what the controller proposes goes where it saw the log end.
    fn drive(&mut self, now: Now, effects: &mut Effects) {
        loop {
            let Some(running) = &mut self.running else { return };
            running.out.extend(self.raft_effects.drain());
            if !self.controller_effects.is_empty() {
                for effect in std::mem::take(&mut self.controller_effects) {
                    self.controller_effect(now, effect, effects);
                }
            } else if running.blocked {
                return;
            } else {
                let Some(effect) = running.out.pop_front() else { return };
                self.raft_effect(now, effect, effects);
            }
        }
    }

    fn controller_effect(&mut self, now: Now, effect: controller::Effect, effects: &mut Effects) {
        match effect {
            controller::Effect::Propose { epoch, base, values } => {
                let Some(running) = &mut self.running else { return };
                let proposed = running.raft.propose(now, epoch, &values, &mut self.raft_effects);
                self.proposed(now, epoch, base, proposed, effects);
            }
            controller::Effect::RaiseQuorum { epoch, base } => {
                let Some(running) = &mut self.running else { return };
                let proposed = running.raft.raise_kraft_version(now, epoch, &mut self.raft_effects);
                self.proposed(now, epoch, base, proposed, effects);
            }
            controller::Effect::Answer { token, response } => {
                let Some((origin, version)) = self.pending_requests.remove(&token.0) else { return };
                let mut has_resigned = false;
                response.each_error_code(&mut |code| has_resigned |= code == ErrorCode::NotController.code());
                // The broker that has passed a client's request on tries the next controller.
                match origin {
                    Origin::Core { core, token, client: Some(_) } if has_resigned => {
                        let result = Err(PeerError::Disconnected);
                        return effects.push(Effect::Answer { to: core, token, result });
                    }
                    Origin::Envelope { request, head, .. } if has_resigned => {
                        return self.seal(request, head, None, ErrorCode::NotController, effects);
                    }
                    _ => {}
                }
                if origin.client(&self.connections).is_some() {
                    let api = self.node.metrics.api(response.key());
                    response.each_error_code(&mut |code| api.said_code(code));
                }
                let mut body = Vec::new();
                let written = response.encode(&mut body, version);
                self.reply(origin, written.map(|()| body), effects);
            }
        }
    }

    /// The controller goes by where its records lie: where they do not, it must not lead.
    fn proposed(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        base: Offset,
        proposed: Result<Proposed, ProposeError>,
        effects: &mut Effects,
    ) {
        let Some(running) = &mut self.running else { return };
        if proposed.is_ok_and(|proposed| proposed.first == base) {
            return;
        }
        // A quorum on its way out takes none.
        if !self.stopping {
            let what = vec![("epoch", epoch.to_string()), ("offset", base.to_string())];
            effects.log(Level::Error, "the quorum did not take the controller's records", what);
        }
        running.raft.handle(now, RaftEvent::Resign { epoch }, &mut self.raft_effects);
    }

    fn raft_effect(&mut self, now: Now, effect: RaftEffect, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        match effect {
            RaftEffect::WriteQuorumState { text } => {
                running.blocked = true;
                self.write_quorum_state(text, effects);
            }
            RaftEffect::Append { batches, .. } => self.append(now, &batches, effects),
            RaftEffect::Sync { token } => {
                running.sync = Some(token);
                self.maybe_sync(effects);
            }
            RaftEffect::Committed { end } => self.committed(now, end, effects),
            RaftEffect::LeaderChanged(at) => {
                running.leaders_seen += u64::from(at.leader.is_some());
                if at.leader == Some(self.identity.id) {
                    let event = controller::Event::Elected {
                        epoch: at.epoch,
                        end: running.raft.log_position().end,
                        state: running.replay.image().clone(),
                        in_transaction: running.replay.in_transaction(),
                    };
                    running.control(now, event, &mut self.controller_effects);
                    let end = running.raft.committed();
                    running.control(now, controller::Event::Committed { end }, &mut self.controller_effects);
                    self.maybe_register(now);
                } else {
                    running.control(now, controller::Event::Resigned, &mut self.controller_effects);
                }
            }
            RaftEffect::DeletePrefix { snapshot } => self.delete_prefix(now, snapshot, effects),
            RaftEffect::ShutdownComplete => self.close(effects),
            RaftEffect::Send { call, .. } => {
                // No other node is reached yet.
                running.raft.handle(now, RaftEvent::CallFailed { call }, &mut self.raft_effects);
            }
            RaftEffect::Reply { token, response } => self.respond(token, response, effects),
            RaftEffect::Fault(fault) => {
                // Whoever reaches the listener may name a leader.
                let level = match fault {
                    Fault::InconsistentLeader { .. } => Level::Warn,
                    _ => Level::Error,
                };
                if self.stranger_lines.allows(now.mono) {
                    let what = vec![("fault", format!("{fault:?}"))];
                    effects.log(level, "the quorum met what cannot be", what);
                }
            }
            RaftEffect::Truncate { .. }
            | RaftEffect::ResetLog { .. }
            | RaftEffect::SnapshotBegin { .. }
            | RaftEffect::SnapshotWrite { .. }
            | RaftEffect::SnapshotFinish { .. }
            | RaftEffect::SnapshotAbandon { .. } => {
                effects.push(Effect::Fatal("the only voter of a quorum was asked to follow".into()));
            }
        }
    }

    /// Replaces `quorum-state`; behind it everything waits.
    fn write_quorum_state(&mut self, text: String, effects: &mut Effects) {
        let path = self.path.join(store::QUORUM_STATE);
        job(effects, move |disk| {
            let written = io_result(disk.write_atomic(&path, text.as_bytes()));
            Finished::QuorumState(text, written)
        });
    }

    /// Says which brokers of other nodes have registered, since they will wait for a cluster that is not built yet.
    fn log_foreign_brokers(&mut self, now: Now, delta: &Delta, effects: &mut Effects) {
        let of = |broker: &Option<Arc<Broker>>| broker.as_ref().map(|broker| broker.incarnation);
        let id = self.identity.id;
        let registered = delta.brokers.iter().filter(|change| {
            change.key != id && change.after.is_some() && of(&change.before) != of(&change.after)
        });
        for change in registered.take_while(|_| self.stranger_lines.allows(now.mono)) {
            let what =
                "a broker of another node is registered; it stays fenced, since replication is not built yet";
            effects.log(Level::Warn, what, vec![("broker", change.key.to_string())]);
        }
    }

    /// Applies what is committed, tells the shards, then lets answers go.
    fn committed(&mut self, now: Now, end: Offset, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.log.on_high_watermark(end.min(running.log.end()));
        let mut bytes = 0;
        while running.unapplied.front().is_some_and(|batch| batch.end <= end) {
            let batch = running.unapplied.pop_front().expect("it was there a line ago");
            bytes += batch.bytes.len() as u64;
            if let Err(why) = recovery::apply(&mut running.replay, &batch.bytes, &mut running.last_timestamp)
            {
                effects.push(Effect::Fatal(why.into()));
                return;
            }
        }
        running.replay.set_kraft_version(running.raft.kraft_version());
        let snapshot_due = running.policy.note_committed(now, bytes) && !running.snapshotting;
        if let Some((image, delta)) = running.replay.publish() {
            let offset = image.provenance.last;
            self.log_foreign_brokers(now, &delta, effects);
            let published = Arc::new(Published { image: Arc::new(image), delta, offset });
            self.node.publish(&published);
            for core in 0..self.identity.shards {
                effects.push(Effect::Mesh {
                    to: CoreId(core),
                    message: Mesh::Published(Arc::clone(&published)),
                });
            }
        }
        if let Some(running) = &mut self.running {
            running.control(now, controller::Event::Committed { end }, &mut self.controller_effects);
        }
        if snapshot_due {
            self.snapshot(now, end, effects);
        }
        self.maybe_register(now);
    }

    /// A controller that leads for the first time in this run registers itself, if the level has such records; what brokers
    /// ask comes behind that, as with Kafka.
    fn maybe_register(&mut self, now: Now) {
        let Some(running) = &mut self.running else { return };
        let level = running.replay.image().metadata_version();
        // A log that was empty has its level only once what the controller has put into it is committed.
        let leads = running.controller.state().is_some_and(|state| state.metadata_version() == level);
        if running.has_led || !leads {
            return;
        }
        running.has_led = true;
        if !level.has_controller_registration() {
            return;
        }
        self.next_request += 1;
        let token = self.next_request;
        self.pending_requests.insert(token, (Origin::Own, 0));
        registration::make(&self.identity, |request| {
            let caller = controller::Caller {
                version: 0,
                principal: ANONYMOUS,
                client_id: "",
                throttle_ms: 0,
                is_own: true,
                allows: &|_, _, _| true,
            };
            let event = controller::Event::Request { token: controller::Token(token), caller, request };
            running.control(now, event, &mut self.controller_effects);
        });
    }

    /// What is due by the clock and no state machine's affair.
    fn run_periodic_tasks(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let due = running.unwritten_state.take_if(|(at, _)| *at <= now.mono);
        let late_sync = running.late_sync.take_if(|(at, ..)| *at <= now.mono);
        let retain = running.retention_at <= now.mono;
        if let Some((_, text)) = due {
            self.write_quorum_state(text, effects);
        }
        if let Some((_, token, plan)) = late_sync {
            self.sync(token, plan, effects);
        }
        if retain {
            self.retain(now, effects);
        }
        self.remove_segments(now, effects);
    }

    fn stop(&mut self, now: Now, effects: &mut Effects) {
        self.stopping = true;
        if self.running.is_some() {
            self.raft_event(now, RaftEvent::Shutdown, effects);
            self.close(effects);
        } else {
            effects.push(Effect::Stopped);
        }
    }

    /// Once, however often it is tried.
    fn log_full(&mut self, effects: &mut Effects) {
        if !std::mem::replace(&mut self.is_full, true) {
            let what = "the disk of the metadata log is full; the quorum starts when there is space";
            effects.log(Level::Error, what, Vec::new());
        }
    }

    fn job_done(&mut self, now: Now, done: Finished, effects: &mut Effects) {
        match done {
            Finished::Found(Ok(found)) => self.begin(now, found, effects),
            // Opening a log may write what is missing beside it.
            Finished::Found(Err(IoFailure::Full)) => {
                self.started = false;
                self.find_at = now.mono.after_ms(log::RETRY_MS);
                self.log_full(effects);
            }
            Finished::Found(Err(failure)) => {
                let why = format!("the metadata log cannot be opened: {failure:?}");
                effects.push(Effect::Fatal(why.into()));
            }
            Finished::QuorumState(_, Ok(())) => {
                self.is_full = false;
                if let Some(running) = &mut self.running {
                    running.blocked = false;
                }
                self.drive(now, effects);
            }
            // The old content stands: a vote may wait for space like everything else.
            Finished::QuorumState(text, Err(IoFailure::Full)) => {
                if let Some(running) = &mut self.running {
                    running.unwritten_state = Some((now.mono.after_ms(log::RETRY_MS), text));
                }
                self.log_full(effects);
            }
            Finished::QuorumState(_, Err(failure)) => {
                effects.push(Effect::Fatal(format!("quorum-state cannot be written: {failure:?}").into()));
            }
            Finished::Synced(sync, plan, result) => self.synced(now, sync, plan, result, effects),
            Finished::Snapshot(id, result) => self.snapshot_done(now, id, result, effects),
            Finished::LookedUp(reading, result) => self.looked_up(reading, result, effects),
            Finished::ReadSnapshot(reading, result) => self.read_done(reading, result, effects),
            Finished::Worked(work, result) => self.work_done(now, work, result.is_ok()),
            Finished::Closed => {
                self.running = None;
                effects.push(Effect::Stopped);
            }
        }
    }
}

impl Machine for Quorum {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        match event {
            event if self.links.owns(&event) => self.links.handle(now.mono, &mut self.node, event, effects),
            Event::Dialed { .. } => {}
            // Its own stay as they are.
            Event::Listens { .. } => {}
            Event::Opened { conn, listener, address } => {
                self.connections.open(conn, Client::new(listener, address));
            }
            Event::Frame { conn, frame } => {
                self.connections.arrived(conn, frame, effects);
                self.ready.push_back(conn);
            }
            Event::Finished { conn } => self.connections.finished(conn, effects),
            Event::Closed { conn } => drop(self.connections.closed(conn)),
            Event::Drained { conn } => {
                self.connections.drained(conn);
                self.ready.push_back(conn);
            }
            Event::Appended { token, result, .. } => self.appended(now, token, result, effects),
            Event::Synced { token, result } => {
                if let Some(Operation::Sync(sync, plan)) = self.operations.remove(&token) {
                    self.synced(now, sync, Some(plan), result, effects);
                }
            }
            Event::Job(Done::Quorum(done)) => self.job_done(now, *done, effects),
            Event::Asked { from, token, request } => self.asked(now, from, token, request, effects),
            // The broker needs its controller to the last: this core stops when the shards say that they have.
            Event::Mesh { message: Mesh::Stop, .. } => self.stop(now, effects),
            Event::Mesh { message: Mesh::LogLevel { logger, level }, .. } => {
                self.node.loggers.set(logger, level);
            }
            Event::Read { token, result } => {
                if let Some(Operation::Read(reading)) = self.operations.remove(&token) {
                    self.read_done(*reading, result, effects);
                }
            }
            Event::Stop | Event::Mesh { .. } | Event::Answer { .. } | Event::Job(_) => {}
        }
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        if !self.started {
            if self.find_at <= now.mono && !self.stopping {
                self.find(now, effects);
            }
            return;
        }
        let Some(running) = self.running.as_mut().filter(|_| !self.closing) else { return };
        if running.raft.deadline() <= now.mono {
            running.raft.handle(now, RaftEvent::Tick, &mut self.raft_effects);
        }
        if running.controller.next_timer() <= now.mono {
            running.control(now, controller::Event::Tick, &mut self.controller_effects);
        }
        if running.writes.retry_at.take_if(|at| *at <= now.mono).is_some() {
            self.write_next(effects);
        }
        self.run_periodic_tasks(now, effects);
        self.drive(now, effects);
    }

    fn finish(&mut self, now: Now, effects: &mut Effects) {
        self.pump(now, effects);
        self.forward(now, effects);
        self.links.tick(now.mono, &mut self.node, effects);
        self.links.finish(now.mono, &mut self.node, effects);
        self.node.loggers.filter(effects);
    }

    fn look(&self, question: &Question) -> Option<Report> {
        match question {
            Question::Alive => Some(Report::Alive),
            Question::Core => Some(Report::Core(self.report())),
            Question::Topics(_) | Question::Partitions(_) => None,
            Question::Groups(_) | Question::Clients(_) => None,
        }
    }

    fn deadline(&self) -> Mono {
        self.own_deadline().min(self.links.deadline()).min(self.forwarding.deadline())
    }
}

impl Quorum {
    fn own_deadline(&self) -> Mono {
        if !self.ready.is_empty() {
            return Mono(0);
        }
        if !self.started {
            return if self.stopping { Mono::NEVER } else { self.find_at };
        }
        match &self.running {
            Some(running) if !self.closing => {
                let state = running.unwritten_state.as_ref().map_or(Mono::NEVER, |(at, _)| *at);
                let late_sync = running.late_sync.as_ref().map_or(Mono::NEVER, |(at, ..)| *at);
                let removal = running.removals.iter().map(|(at, _)| *at).min().unwrap_or(Mono::NEVER);
                let machines = running.raft.deadline().min(running.controller.next_timer());
                let house = running.retention_at.min(removal);
                machines
                    .min(house)
                    .min(running.writes.retry_at.unwrap_or(Mono::NEVER))
                    .min(state)
                    .min(late_sync)
            }
            _ => Mono::NEVER,
        }
    }
}

/// Starts a job whose end comes to `Quorum::job_done`.
fn job(effects: &mut Effects, work: impl FnOnce(&dyn Disk) -> Finished + Send + 'static) {
    effects.job(Lane::File, move |disk| Done::Quorum(Box::new(work(disk))));
}
