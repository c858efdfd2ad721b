//! The quorum's core: the metadata log, its state machine above, and what the shards are told of it.
//!
//! Joins four rooms: `raft` decides what is in the log, `storage` lays it out, `metadata` makes records of requests and
//! images of records, and `connections` serve the controller's listener. It decides only their order.
//!
//! Invariants:
//! - Effects of `raft` are performed in order; behind one that must be durable first, the others wait.
//! - An image is published before any answer that rests on it leaves, on the same lanes.
//! - What a shard is told was committed.

mod calls;
mod diskless;
mod envelope;
pub mod follower;
mod forward;
mod log;
mod markers;
pub mod offline;
pub mod placement;
mod probes;
mod publish;
mod recovery;
mod registration;
pub mod replicas;
mod report;
mod serve;
mod snapshots;
mod space;
mod stall;
pub mod store;
pub mod tiered;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use metadata::controller::{self, Controller};
use metadata::replay::Replay;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Now, Offset, Rng, Timestamp};
use raft::snapshot::{Policy, SnapshotFile};
use raft::{
    Fault, LeaderAndEpoch, ProposeError, Proposed, Raft, RaftEffect, RaftEffects, RaftEvent, RequestToken,
    RoleName, SyncToken,
};
use storage::work::{DeleteSegments, SyncPlan};
use storage::{Disk, Log};

use crate::connections::Connections;
use crate::machine::Machine;
use crate::messages::client::Client;
use crate::messages::effect::{Effect, Effects};
use crate::messages::event::Event;
use crate::messages::ids::{ConnId, CoreId, RequestRef, Token};
use crate::messages::io::IoFailure;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::peer::PeerError;
use crate::messages::quorum::QuorumJobResult;
use crate::messages::request_head::RequestHead;
use crate::node::{Identity, Node};
use crate::peers::links::Links;
use crate::report::{Report, ReportRequest};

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
    Read(Box<crate::messages::quorum::PendingRead>),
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
    /// When the first of them is tried again, which has found no space.
    unblock_at: Option<Mono>,
    /// A job cuts the log or replaces it: nothing else may touch its files.
    is_rewriting: bool,
    /// From raft's wish for a sync to the end of it.
    is_syncing: bool,
    sync: Option<SyncToken>,
    /// One that found no descriptor, and when it is tried again.
    late_sync: Option<(Mono, SyncToken, SyncPlan)>,
    policy: Policy,
    snapshotting: bool,
    is_snapshot_due: bool,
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
    pending_reads: Vec<crate::messages::quorum::PendingRead>,
    last_timestamp: Timestamp,
    /// Whether the controller has led in this run; from then on it is asked things.
    has_led: bool,
    /// Whether the image is known to be of this run's time; see `publish`.
    is_current: bool,
    /// Whether an image has had the registration of this run's broker.
    was_registered: bool,
    /// The other node that has last answered as the leader, and when.
    last_heard: Option<(BrokerId, Mono)>,
    /// The previous leader, while the session of its broker is shortened.
    predecessor: Option<BrokerId>,
    /// The highest that a leader has reported in a Fetch response.
    leader_high_watermark: Option<Offset>,
}

impl Running {
    /// Raft may be ahead of the effects that are being performed.
    fn leads(&self, epoch: LeaderEpoch) -> bool {
        self.raft.role() == RoleName::Leader && self.raft.leader_and_epoch().epoch == epoch
    }

    /// Hands an event to the controller, whose records go behind those that the quorum has written itself.
    fn control(&mut self, now: Now, event: controller::Event<'_>, made: &mut Vec<controller::Effect>) {
        if let controller::Event::Request { request, .. } = &event {
            let may_raise = matches!(request, controller::Request::UpdateFeatures(_))
                && self.raft.raised_voters().is_some();
            self.controller.set_voters(self.raft.voters().list().iter().map(|voter| voter.key.id), may_raise);
        }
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
    /// The disk has no room for what all else waits behind. Raft hears of no request and no time meanwhile, or its effects would pile up.
    is_full: bool,
    stranger_lines: StrangerLines,
    calls: Map<Token, calls::Call>,
    registration: registration::Registration,
    probes: probes::Probes,
    feed: publish::Feed,
    placement: placement::Placement,
    stall: stall::Stall,
    space: space::Space,
    diskless: Option<Box<diskless::Diskless>>,
    /// Until when a leader that stops waits for its successor.
    hand_over_by: Option<Mono>,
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
            placement: placement::Placement::new(identity.id, identity.shards),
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
            calls: Map::default(),
            registration: registration::Registration::default(),
            probes: probes::Probes::default(),
            feed: publish::Feed::Waiting,
            stall: stall::Stall::default(),
            space: space::Space::default(),
            diskless: None,
            hand_over_by: None,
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
            } else if running.blocked || self.closing {
                return;
            } else {
                let is_idle = running.writes.is_idle() && !running.is_syncing && self.operations.is_empty();
                let next = running.out.pop_front_if(|effect| is_idle || !follower::rewrites_log(effect));
                let Some(effect) = next else { return };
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
            controller::Effect::Log(event) => effects.log(Level::Info, event.message, event.fields),
            controller::Effect::Answer { token, response } => {
                let Some((origin, version)) = self.pending_requests.remove(&token.0) else { return };
                let mut has_resigned = false;
                response.each_error_code(&mut |code| has_resigned |= code == ErrorCode::NotController.code());
                // The broker that has passed a client's request on tries the next controller.
                match origin {
                    Origin::Core { core, token, client: Some(_) } if has_resigned => {
                        let result = Err(PeerError::Disconnected);
                        return effects.push(Effect::PeerResponse { to: core, token, result });
                    }
                    Origin::Envelope { request, head, .. } if has_resigned => {
                        return self.seal(request, head, None, ErrorCode::NotController, effects);
                    }
                    _ => {}
                }
                if origin.client(&self.connections).is_some() {
                    let api = self.node.metrics.api(response.key());
                    response.each_error_code(&mut |code| api.record_error_code(code));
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
        // A quorum on its way out takes none, nor does a leader that was deposed a moment ago.
        if !self.stopping && running.leads(epoch) {
            let what = vec![("epoch", epoch.to_string()), ("offset", base.to_string())];
            effects.log(
                Level::Error,
                "failed to append controller records to the metadata log; resigning",
                what,
            );
        }
        running.raft.handle(now, RaftEvent::Resign { epoch }, &mut self.raft_effects);
    }

    fn raft_effect(&mut self, now: Now, effect: RaftEffect, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        match effect {
            RaftEffect::Append { batches, .. } => self.append(now, &batches, effects),
            RaftEffect::Sync { token } => {
                running.sync = Some(token);
                running.is_syncing = true;
                self.maybe_sync(effects);
            }
            RaftEffect::Committed { end } => self.committed(now, end, effects),
            RaftEffect::LeaderChanged(at) => self.leader_changed(now, at, effects),
            RaftEffect::DeletePrefix { snapshot } => self.delete_prefix(now, snapshot, effects),
            RaftEffect::ShutdownComplete => self.close(effects),
            RaftEffect::Send { to, call, request } => self.call(now, to, call, request, effects),
            RaftEffect::Reply { token, response } => self.respond(token, response, effects),
            RaftEffect::Fault(fault) => {
                if let Fault::TruncationBelowHighWatermark { .. }
                | Fault::BadRecords { .. }
                | Fault::BadSnapshot { .. } = fault
                {
                    self.stall.on_failure("the leader's records do not continue this node's metadata log");
                }
                // Whoever reaches the listener may name a leader.
                let level = match fault {
                    Fault::InconsistentLeader { .. } => Level::Warn,
                    _ => Level::Error,
                };
                if !self.stranger_lines.allows(now.mono) {
                    return;
                }
                if fault
                    == (Fault::UnexpectedError { code: protocol::ErrorCode::InconsistentClusterId.code() })
                {
                    let what = "a controller returned INCONSISTENT_CLUSTER_ID: it was formatted with another cluster id than this node";
                    effects.log(level, what, vec![("cluster.id", self.identity.cluster.to_string())]);
                } else {
                    let what = vec![("fault", fault.to_string())];
                    effects.log(level, "Raft protocol violation", what);
                }
            }
            RaftEffect::WriteQuorumState { .. }
            | RaftEffect::Truncate { .. }
            | RaftEffect::ResetLog { .. }
            | RaftEffect::SnapshotBegin { .. }
            | RaftEffect::SnapshotWrite { .. }
            | RaftEffect::SnapshotFinish { .. }
            | RaftEffect::SnapshotAbandon { .. } => self.perform(now, effect, effects),
        }
    }

    fn leader_changed(&mut self, now: Now, at: LeaderAndEpoch, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.leaders_seen += u64::from(at.leader.is_some());
        if !running.raft.voters().is_only(self.identity.raft.key()) {
            let leader = at.leader.map_or_else(|| "none".to_owned(), |id| id.to_string());
            let what = vec![("leader", leader), ("epoch", at.epoch.to_string())];
            effects.log(Level::Info, "quorum leader changed", what);
        }
        let made = &mut self.controller_effects;
        if at.leader == Some(self.identity.id) && running.leads(at.epoch) {
            let event = controller::Event::Elected {
                epoch: at.epoch,
                end: running.raft.log_position().end,
                state: running.replay.image().clone(),
                in_transaction: running.replay.in_transaction(),
            };
            running.control(now, event, made);
            let end = running.raft.committed();
            running.control(now, controller::Event::Committed { end }, made);
            running.predecessor = running.last_heard.map(|(id, _)| id);
            if let Some((id, at)) = running.last_heard.take() {
                running.control(now, controller::Event::LastHeard { id, at }, made);
            }
            if let Some(gone) = probes::own_earlier_run(&self.identity, running.replay.image()) {
                running.control(now, gone, made);
            }
            self.probes.on_elected(now.mono, running.predecessor, self.identity.raft.request_timeout_ms);
        } else {
            running.control(now, controller::Event::Resigned, made);
        }
        self.maybe_register(now, effects);
    }

    /// What is due by the clock and no state machine's affair.
    fn run_periodic_tasks(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        if running.unblock_at.take_if(|at| *at <= now.mono).is_some() {
            running.blocked = false;
        }
        let late_sync = running.late_sync.take_if(|(at, ..)| *at <= now.mono);
        let retain = running.retention_at <= now.mono;
        if let Some((_, token, plan)) = late_sync {
            self.sync(token, plan, effects);
        }
        if retain {
            self.retain(now, effects);
        }
        self.remove_segments(now, effects);
        self.probes.tick(now.mono, &mut self.node, effects);
        if self.registration.retry_at.take_if(|at| *at <= now.mono).is_some() {
            self.maybe_register(now, effects);
        }
        if self.feed.retry_at().is_some_and(|at| at <= now.mono) && !self.stopping {
            self.remove_markers(effects);
        }
        if self.hand_over_by.take_if(|by| *by <= now.mono).is_some() {
            self.close(effects);
        }
    }

    /// A leader resigns, and stays to vote until it has a successor or an election's time is over. Anybody else just goes.
    fn stop(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &self.running else {
            self.stopping = true;
            effects.push(Effect::Stopped);
            return;
        };
        if running.raft.role() == RoleName::Leader && running.raft.voters().list().len() > 1 {
            self.hand_over_by = Some(now.mono.after_ms(2 * self.identity.raft.election_timeout_ms));
        } else {
            self.stopping = true;
        }
        self.raft_event(now, RaftEvent::Shutdown, effects);
        if self.stopping {
            self.close(effects);
        }
    }

    /// Once, however often it is tried.
    fn log_full(&mut self, effects: &mut Effects) {
        if !std::mem::replace(&mut self.is_full, true) {
            let what = "metadata log dir is full; the quorum starts when space is free";
            effects.log(Level::Error, what, vec![("dir", self.path.display().to_string())]);
        }
    }

    fn job_done(&mut self, now: Now, done: QuorumJobResult, effects: &mut Effects) {
        match done {
            QuorumJobResult::Loaded(Ok(found)) => self.begin(now, found, effects),
            // Opening a log may write what is missing beside it.
            QuorumJobResult::Loaded(Err(IoFailure::Full(_))) => {
                self.started = false;
                self.find_at = now.mono.after_ms(log::RETRY_MS);
                self.log_full(effects);
            }
            QuorumJobResult::Loaded(Err(failure)) => {
                let why = format!("failed to open the metadata log in {}: {failure}", self.path.display());
                effects.push(Effect::Fatal(why.into()));
            }
            QuorumJobResult::Performed(effect, result) => self.performed(now, effect, result, effects),
            QuorumJobResult::Synced(sync, plan, result) => self.synced(now, sync, plan, result, effects),
            QuorumJobResult::Allocated { is_granted } => self.on_allocated(now, is_granted, effects),
            QuorumJobResult::SpaceChecked { is_free } => self.on_space_checked(now, is_free, effects),
            QuorumJobResult::Snapshot(id, result) => self.snapshot_done(now, id, result, effects),
            QuorumJobResult::LookedUp(reading, result) => self.looked_up(reading, result, effects),
            QuorumJobResult::ReadSnapshot(reading, result) => self.read_done(reading, result, effects),
            QuorumJobResult::FileWork(work, result) => self.work_done(now, work, result.is_ok()),
            QuorumJobResult::MarkersRemoved(results) => self.on_markers_removed(now, &results, effects),
            QuorumJobResult::ResponseBody(number, body) => {
                if let Some((origin, _)) = self.pending_requests.remove(&number) {
                    self.reply(origin, body, effects);
                }
            }
            QuorumJobResult::Failed(why) => effects.push(Effect::Fatal(why.into())),
            QuorumJobResult::Closed => {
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
            Event::Dialed { token, result } => self.probed(now, token, result, effects),
            Event::PeerResponse { token, result } => self.answered(now, token, result, effects),
            // Its own stay as they are.
            Event::ListenerAdded { .. } | Event::Security(_) => {}
            Event::Accepted { conn, listener, address } => {
                self.connections.accept(now.mono, &self.node, (conn, listener, address), effects);
            }
            Event::Certified { conn, user } => self.connections.certify(conn, &user),
            Event::Frame { conn, frame } => {
                self.connections.on_frame(conn, frame, effects);
                self.ready.push_back(conn);
            }
            Event::InputClosed { conn } => {
                self.connections.on_input_closed(conn, effects);
                self.probes.on_closed(now.mono, conn);
            }
            Event::Closed { conn } => {
                self.connections.on_closed(conn);
                self.probes.on_closed(now.mono, conn);
            }
            Event::Drained { conn } => {
                self.connections.on_drained(conn);
                self.ready.push_back(conn);
            }
            Event::Appended { token, result, .. } => self.appended(now, token, result, effects),
            Event::Synced { token, result } => {
                if let Some(Operation::Sync(sync, plan)) = self.operations.remove(&token) {
                    self.synced(now, sync, Some(plan), result, effects);
                }
            }
            Event::Job(JobResult::TokenCredential(derived)) => {
                for conn in self.node.on_token_credential(*derived) {
                    self.connections.on_validated(conn);
                    self.ready.push_back(conn);
                }
            }
            Event::Job(JobResult::Quorum(done)) => self.job_done(now, *done, effects),
            Event::Job(JobResult::AuthenticationStep(step)) => {
                let conn = self.connections.on_authentication_step(*step);
                self.connections.on_validated(conn);
                self.ready.push_back(conn);
            }
            Event::PeerRequest { from, token, request } => self.asked(now, from, token, request, effects),
            // The broker needs its controller to the last: this core stops when the shards say that they have.
            Event::Mesh { message: Mesh::Stop, .. } => self.stop(now, effects),
            Event::Mesh { message: Mesh::SetLogLevel { logger, level }, .. } => {
                self.node.loggers.set(logger, level);
            }
            Event::Read { token, result } => {
                if let Some(Operation::Read(reading)) = self.operations.remove(&token) {
                    self.read_done(*reading, result, effects);
                }
            }
            Event::Stop
            | Event::Mesh { .. }
            | Event::Job(_)
            | Event::CacheChecked { .. }
            | Event::Store { .. } => {}
            Event::Moved { .. } | Event::Load { .. } => {}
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
        if running.raft.deadline() <= now.mono && !self.is_full {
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
        // What has waited for the log's files to rest.
        self.drive(now, effects);
        self.pump(now, effects);
        self.check_space(now, effects);
        self.poll_diskless(now, effects);
        self.check_stall(now, effects);
        self.forward(now, effects);
        self.connections.expire_auth(now.mono, &mut self.node, effects);
        self.links.tick(now.mono, &mut self.node, effects);
        self.links.finish(now.mono, &mut self.node, effects);
        self.node.audit.flush(now.mono, effects);
        self.node.loggers.filter(effects);
    }

    fn report(&self, question: &ReportRequest) -> Option<Report> {
        match question {
            ReportRequest::Alive => Some(Report::Alive),
            ReportRequest::Core => Some(Report::Core(self.core_report())),
            ReportRequest::Topics(_)
            | ReportRequest::Partitions(_)
            | ReportRequest::Positions(_)
            | ReportRequest::Brokers => None,
            ReportRequest::Groups(_) | ReportRequest::Clients(_) | ReportRequest::GroupEvents(_) => None,
        }
    }

    fn deadline(&self) -> Mono {
        self.own_deadline()
            .min(self.links.deadline())
            .min(self.connections.auth_deadline())
            .min(self.forwarding.deadline())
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
                let state = [
                    running.unblock_at,
                    self.registration.retry_at,
                    self.hand_over_by,
                    self.feed.retry_at().filter(|_| !self.stopping),
                    self.stall.deadline,
                    self.space.check_at,
                    self.diskless.as_ref().map(|diskless| diskless.deadline),
                ];
                let state = state.into_iter().flatten().fold(self.probes.deadline(), Mono::min);
                let late_sync = running.late_sync.as_ref().map_or(Mono::NEVER, |(at, ..)| *at);
                let removal = running.removals.iter().map(|(at, _)| *at).min().unwrap_or(Mono::NEVER);
                let raft = if self.is_full { Mono::NEVER } else { running.raft.deadline() };
                let machines = raft.min(running.controller.next_timer());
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
fn job(effects: &mut Effects, work: impl FnOnce(&dyn Disk) -> QuorumJobResult + Send + 'static) {
    effects.job(JobQueue::File, move |disk| JobResult::Quorum(Box::new(work(disk))));
}
