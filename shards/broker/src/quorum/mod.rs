//! The quorum's core: the metadata log, the controller, and the publication of metadata to the shards.
//!
//! It only sequences four components: `raft` decides the log's content, `storage` stores it, `metadata` turns
//! requests into records and records into images, and `connections` serves the controller listener. It also
//! hosts the broker lifecycle.
//!
//! Invariants:
//! - Raft effects are performed in order. An effect that must be durable blocks the later ones.
//! - An image is published before any response that depends on it; `changes` has the exceptions.
//! - Shards see only committed metadata.

mod calls;
mod changes;
mod diskless;
mod dynamic_configs;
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
pub mod retained;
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
use protocol::logging::Window;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Map, Mono, Now, Offset, Rng, Timestamp};
use raft::{
    Fault, LeaderAndEpoch, ProposeError, Proposed, Raft, RaftEffect, RaftEffects, RaftEvent, RequestToken,
    RoleName, SyncToken,
};
use storage::work::{DeleteSegments, SyncPlan};
use storage::{Disk, Log};

use crate::broker_lifecycle::Lifecycle;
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
use crate::messages::security::SecurityUpdate;
use crate::node::{Identity, Node};
use crate::peers::links::Links;
use crate::report::{RaftCounts, Report, ReportRequest};
use crate::timing::slow::Task;
use crate::timing::trace::{Delay, Dependency, Span, TurnEnd};

/// The rate limit on log messages that remote nodes can trigger: a count per window.
const FAULT_LOGS_COUNT_MAX: u64 = 10;
const FAULT_LOGS_WINDOW_MS: i64 = 60_000;

/// The destination of a controller response.
enum Origin {
    /// A core of this process, for itself or for a client.
    Core { core: CoreId, token: Token, client: Option<Box<Client>> },
    /// A connection of the controller's listener.
    Conn { request: RequestRef, head: RequestHead },
    /// A connection on which another broker has forwarded a client's request in an Envelope.
    Envelope { request: RequestRef, head: RequestHead, inner: RequestHead, client: Box<Client> },
    /// This core itself.
    Own,
}

impl Origin {
    /// The requesting client; `None` for this node's own requests.
    fn client<'a>(&'a self, connections: &'a Connections) -> Option<&'a Client> {
        match self {
            Self::Core { client, .. } => client.as_deref(),
            Self::Conn { request, .. } => connections.client(request.conn),
            Self::Envelope { client, .. } => Some(client),
            Self::Own => None,
        }
    }
}

/// The purpose of a file operation in flight.
enum Operation {
    Append,
    Sync(SyncToken, SyncPlan),
    /// A log read for another replica's Fetch.
    Read(Box<crate::messages::quorum::PendingRead>),
}

/// A batch of the log that is not applied yet.
struct UnappliedBatch {
    end: Offset,
    bytes: Bytes,
    /// Set if this node appended it as the leader.
    proposed_at: Option<Mono>,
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
    /// When to retry the first effect in `out` after a full disk.
    unblock_at: Option<Mono>,
    /// A job is truncating or replacing the log and has exclusive use of its files.
    is_rewriting: bool,
    /// Set from Raft's sync request until the sync completes.
    is_syncing: bool,
    sync: Option<SyncToken>,
    /// A sync that lacked a file descriptor, and its retry time.
    late_sync: Option<(Mono, SyncToken, SyncPlan)>,
    snapshots: snapshots::Snapshots,
    /// The count of new leaders observed in this run.
    leaders_seen: u64,
    retention_at: Mono,
    /// Renamed segments that are removed later.
    removals: Vec<(Mono, DeleteSegments)>,
    /// Fetch responses that wait until their records are written.
    pending_reads: Vec<crate::messages::quorum::PendingRead>,
    last_timestamp: Timestamp,
    /// Whether the controller has been active in this run. Only then are requests routed to it.
    has_led: bool,
    /// Whether the image is known to be no older than this run; see `publish`.
    is_current: bool,
    /// Whether an image has had the registration of this run's broker.
    was_registered: bool,
    /// The last other node that responded as the leader, and when.
    last_leader_contact: Option<(BrokerId, Mono)>,
    /// The previous leader, while the session of its broker is shortened.
    predecessor: Option<BrokerId>,
    /// The largest high watermark that a leader has reported in a Fetch response.
    leader_high_watermark: Option<Offset>,
    /// See `dynamic_configs`. Without a leader, Raft's timers tick often enough to check it.
    leader_wait_end: Option<Mono>,
}

impl Running {
    /// Raft may be ahead of the effects that are being performed.
    fn leads(&self, epoch: LeaderEpoch) -> bool {
        self.raft.role() == RoleName::Leader && self.raft.leader_and_epoch().epoch == epoch
    }

    /// Passes an event to the controller, preceded by the log end offset, since Raft appends control records
    /// of its own.
    fn control(&mut self, now: Now, event: controller::Event<'_>, made: &mut Vec<controller::Effect>) {
        if let controller::Event::Request { request, .. } = &event {
            let may_raise = matches!(request, controller::Request::UpdateFeatures(_))
                && self.raft.voters_for_upgrade().is_some();
            self.controller.set_voters(self.raft.voters().list().iter().map(|voter| voter.key.id), may_raise);
        }
        let end = self.raft.log_position().end;
        self.controller.handle(now, controller::Event::LogEnds { end }, made);
        self.controller.handle(now, event, made);
    }
}

/// The state machine of the quorum's core.
pub struct Quorum {
    node: Node,
    identity: Arc<Identity>,
    path: PathBuf,
    rng: Rng,
    connections: Connections,
    operations: Map<Token, Operation>,
    pending_requests: Map<u64, (Origin, i16)>,
    read_only: serve::ReadOnlyQueue,
    next_request: u64,
    raft_requests: Map<RequestToken, replicas::RaftRequest>,
    forwarding: forward::Forwarding,
    links: Links,
    /// Connections on which another request may be able to start.
    ready: VecDeque<ConnId>,
    running: Option<Box<Running>>,
    started: bool,
    /// When to load the metadata directory, or to retry that after a full disk.
    find_at: Mono,
    stopping: bool,
    closing: bool,
    /// A blocking effect has found the disk full. Meanwhile Raft gets no requests or ticks, or its effects
    /// would pile up.
    is_full: bool,
    /// Rate-limits the log messages that remote nodes can trigger.
    fault_logs: Window,
    calls: Map<Token, calls::Call>,
    counts: RaftCounts,
    lifecycle: Option<Lifecycle>,
    registration: registration::Registration,
    probes: probes::Probes,
    feed: publish::Feed,
    changes: changes::Changes,
    placement: placement::Placement,
    retained: retained::Retained,
    stall: stall::MetadataStall,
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
            retained: retained::Retained::default(),
            lifecycle: Some(Lifecycle::new(Arc::clone(&identity))),
            identity,
            rng,
            connections: Connections::default(),
            operations: Map::default(),
            pending_requests: Map::default(),
            read_only: serve::ReadOnlyQueue::default(),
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
            fault_logs: Window::default(),
            calls: Map::default(),
            counts: RaftCounts::default(),
            registration: registration::Registration::default(),
            probes: probes::Probes::default(),
            feed: publish::Feed::Waiting,
            changes: changes::Changes::default(),
            stall: stall::MetadataStall::default(),
            space: space::Space::default(),
            diskless: None,
            hand_over_by: None,
            raft_effects: RaftEffects::new(),
            controller_effects: Vec::new(),
        }
    }

    /// For tests that act as the node's broker themselves.
    #[must_use]
    pub fn without_lifecycle(self) -> Self {
        Self { lifecycle: None, ..self }
    }

    fn raft_event(&mut self, now: Now, event: RaftEvent, effects: &mut Effects) {
        if let Some(running) = &mut self.running {
            running.raft.handle(now, event, &mut self.raft_effects);
        }
        self.drive(now, effects);
    }

    /// Performs the effects of Raft and the controller until neither has more. No outside event intervenes,
    /// so the controller's records land at the log end offset that it saw.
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
            controller::Effect::UpgradeKraftVersion { epoch, base } => {
                let Some(running) = &mut self.running else { return };
                let proposed = running.raft.upgrade_kraft_version(now, epoch, &mut self.raft_effects);
                self.proposed(now, epoch, base, proposed, effects);
            }
            controller::Effect::Log(event) => effects.log(Level::Info, event.message, event.fields),
            controller::Effect::Respond { token, response } => {
                let Some((origin, version)) = self.pending_requests.remove(&token.0) else { return };
                let mut has_resigned = false;
                response.each_error_code(&mut |code| has_resigned |= code == ErrorCode::NotController.code());
                // The forwarding broker retries with the next controller.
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

    /// Resigns unless the records were appended at `base`, since the controller's state depends on their
    /// offsets.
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
        // The failure is expected during shutdown and just after a loss of leadership.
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
            RaftEffect::LeaderChanged(at) => self.on_leader_changed(now, at, effects),
            RaftEffect::DeletePrefix { snapshot } => self.delete_prefix(now, snapshot, effects),
            RaftEffect::ShutdownComplete => self.close(effects),
            RaftEffect::Send { to, call, request } => self.call(now, to, call, request, effects),
            RaftEffect::Reply { token, response } => self.respond(token, response, effects),
            // The leader's records would continue this log once there are enough of them.
            RaftEffect::Fault(
                fault @ (Fault::TruncationBelowHighWatermark { .. } | Fault::OlderLeader { .. }),
            ) => {
                let why = format!(
                    "the committed metadata of this node conflicts with the quorum's: {fault}. If the controllers \
                     were restored from a copy, move {} away before this node starts again",
                    self.path.display()
                );
                effects.push(Effect::Fatal(why.into()));
            }
            RaftEffect::Fault(fault) => {
                if let Fault::BadRecords { .. } | Fault::BadSnapshot { .. } = fault {
                    self.stall.on_failure("the leader's records do not continue this node's metadata log");
                }
                // Any client of the controller listener can send a request that names a false leader, so that
                // fault is logged only as a warning.
                let level = match fault {
                    Fault::InconsistentLeader { .. } => Level::Warn,
                    _ => Level::Error,
                };
                if self.fault_logs.admit(now.mono, FAULT_LOGS_WINDOW_MS, FAULT_LOGS_COUNT_MAX).is_none() {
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

    fn on_leader_changed(&mut self, now: Now, at: LeaderAndEpoch, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.leaders_seen += u64::from(at.leader.is_some());
        if at.leader.is_none() {
            self.counts.leaderless_since.get_or_insert(now.mono);
        } else if let Some(since) = self.counts.leaderless_since.take() {
            self.counts.elections.record(now.mono.since(since).as_millis() as u64);
        }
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
            running.predecessor = running.last_leader_contact.map(|(id, _)| id);
            if let Some((id, at)) = running.last_leader_contact.take() {
                running.control(now, controller::Event::PreviousLeaderContact { id, at }, made);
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

    /// Runs the timers that belong to neither Raft nor the controller.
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
        self.maybe_check_own_log(now, effects);
        self.tick_probes(now, effects);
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

    /// A leader resigns, and keeps voting until it has a successor or the election times out. Any other node
    /// stops at once.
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

    /// Logs a full disk once, however many retries follow.
    fn log_full(&mut self, effects: &mut Effects) {
        if !std::mem::replace(&mut self.is_full, true) {
            let what = "metadata log dir is full; the quorum starts when space is free";
            effects.log(Level::Error, what, vec![("dir", self.path.display().to_string())]);
        }
    }

    fn on_job(&mut self, now: Now, done: QuorumJobResult, effects: &mut Effects) {
        match done {
            QuorumJobResult::Loaded(Ok(found)) => self.begin(now, found, effects),
            // Opening a log may rebuild missing files, which needs space.
            QuorumJobResult::Loaded(Err(IoFailure::Full(_))) => {
                self.started = false;
                self.find_at = now.mono.after_ms(log::RETRY_MS);
                self.log_full(effects);
            }
            QuorumJobResult::Loaded(Err(failure)) => {
                let why = format!("failed to open the metadata log in {}: {failure}", self.path.display());
                effects.push(Effect::Fatal(why.into()));
            }
            QuorumJobResult::Performed(effect, result) => self.on_performed(now, effect, result, effects),
            QuorumJobResult::Synced(sync, plan, result) => self.synced(now, sync, plan, result, effects),
            QuorumJobResult::Allocated { is_granted } => self.on_allocated(now, is_granted, effects),
            QuorumJobResult::SpaceChecked { is_free } => self.on_space_checked(now, is_free, effects),
            QuorumJobResult::Snapshot(id, result) => self.on_snapshot_written(now, id, result, effects),
            QuorumJobResult::LookedUp(reading, result) => self.on_looked_up(reading, result, effects),
            QuorumJobResult::ReadSnapshot(reading, result) => self.on_read(reading, result, effects),
            QuorumJobResult::FileWork(work, result) => self.on_file_work(now, work, result.is_ok()),
            QuorumJobResult::FileSuspect(suspect) => self.on_file_suspect(suspect, effects),
            QuorumJobResult::MarkersRemoved(results) => self.on_markers_removed(now, &results, effects),
            QuorumJobResult::ReadOnly(request, head, result) => {
                self.on_read_only_result(request, head, *result, effects)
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
            event if Lifecycle::owns(&event) => {
                if let Some(lifecycle) = &mut self.lifecycle {
                    lifecycle.handle(now, &mut self.node, event, effects);
                }
            }
            Event::Dialed { token, result } => self.on_probed(now, token, result, effects),
            Event::PeerResponse { token, result } if self.changes.awaits(token) => {
                effects.list.extend(self.changes.on_response(now.mono, token, result));
            }
            Event::PeerResponse { token, result } => self.on_peer_response(now, token, result, effects),
            Event::Security(update @ SecurityUpdate::Resolved(_)) if self.identity.config.node.is_broker => {
                self.node.on_security_update(update, effects);
            }
            // Controller listeners do not change at run time.
            Event::ListenerAdded { .. } | Event::Security(_) => {}
            Event::Accepted { conn, listener, address } => {
                self.connections.accept(now, &self.node, (conn, listener, address), effects);
            }
            Event::Certified { conn, user } => self.connections.certify(conn, &user),
            Event::Waited { conn, since } => self.connections.on_waited(now.mono, conn, since),
            Event::Frame { conn, frame } => {
                self.connections.on_frame(now.mono, conn, frame, effects);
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
            Event::Appended { token, result, .. } => self.on_appended(now, token, result, effects),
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
            Event::Job(JobResult::Quorum(done)) => self.on_job(now, *done, effects),
            Event::Job(JobResult::AuthenticationStep(step)) => {
                let conn = self.connections.on_authentication_step(*step);
                self.connections.on_validated(conn);
                self.ready.push_back(conn);
            }
            Event::PeerRequest { from, token, request } => {
                self.on_peer_request(now, from, token, request, effects)
            }
            // The broker needs its controller until the end, so this core stops after the shards.
            Event::Mesh { message: Mesh::Stop, .. } => self.stop(now, effects),
            Event::Mesh { message: Mesh::SetLogLevel { logger, level }, .. } => {
                self.node.loggers.set(logger, level);
            }
            Event::Read { token, result } => {
                if let Some(Operation::Read(reading)) = self.operations.remove(&token) {
                    self.on_read(*reading, result, effects);
                }
            }
            Event::Stop
            | Event::Mesh { .. }
            | Event::Job(_)
            | Event::CacheChecked { .. }
            | Event::Store { .. } => {}
            Event::Moved { .. } | Event::Load { .. } | Event::Retransmitted { .. } | Event::TimedJob(..) => {}
        }
    }

    fn step(&mut self, _: Now, _: &mut Effects) -> Option<Task> {
        let id = self.node.stale_topics.first(&self.node.image)?;
        self.node.refresh(id);
        Some(Task::Metadata)
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        if !self.started {
            if self.find_at <= now.mono && !self.stopping {
                self.find(now, effects);
            }
            return;
        }
        let is_log_usable = self.is_log_usable();
        let Some(running) = self.running.as_mut().filter(|_| !self.closing) else { return };
        if running.raft.deadline() <= now.mono && is_log_usable {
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
        self.maybe_fail_calls_to_exited_leader(now);
        // Some effects have waited for the log's I/O to complete.
        self.drive(now, effects);
        self.pump(now, effects);
        self.check_space(now, effects);
        self.time_disk_wait(now.mono);
        self.poll_diskless(now, effects);
        self.check_stall(now, effects);
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.finish(now, &mut self.node, effects);
        }
        self.release_changes(now.mono, effects);
        self.forward(now, effects);
        self.connections.expire_auth(now.mono, &mut self.node, effects);
        self.links.tick(now.mono, &mut self.node, effects);
        self.links.finish(now.mono, &mut self.node, effects);
        self.node.audit.flush(now.mono, effects);
        self.node.loggers.filter(effects);
    }

    fn report(&self, request: &ReportRequest) -> Option<Report> {
        match request {
            ReportRequest::Alive => Some(Report::Alive),
            ReportRequest::Core => Some(Report::Core(self.core_report())),
            ReportRequest::SlowRequests(after) => Some(self.connections.report_slow_requests(*after)),
            ReportRequest::PendingRequests(now) => {
                Some(self.connections.report_pending(&self.node, *now, |_, _, _| Dependency::None))
            }
            ReportRequest::Connections(behind) => Some(self.connections.report(&self.node, *behind)),
            ReportRequest::Topics(_)
            | ReportRequest::Quotas(_)
            | ReportRequest::OngoingStalls(..)
            | ReportRequest::Partitions(_)
            | ReportRequest::Positions(_)
            | ReportRequest::Brokers => None,
            ReportRequest::Groups(_) | ReportRequest::Clients(_) | ReportRequest::GroupEvents(_) => None,
        }
    }

    fn on_pass_end(&mut self, pass: Span) {
        self.connections.on_pass_end(pass);
    }

    fn on_turn_end(&mut self, turn: &TurnEnd<'_>, effects: &mut Effects) {
        self.connections.on_turn_end(&mut self.node, turn, effects);
        self.node.loggers.filter(effects);
    }

    fn on_delay(&self, span: Span, delay: Delay<'_>) {
        self.connections.on_delay(&self.node, span, delay);
    }

    fn deadline(&self) -> Mono {
        self.own_deadline()
            .min(self.links.deadline())
            .min(self.connections.auth_deadline())
            .min(self.forwarding.deadline())
            .min(self.changes.deadline())
            .min(self.lifecycle.as_ref().map_or(Mono::NEVER, Lifecycle::deadline))
    }
}

impl Quorum {
    fn own_deadline(&self) -> Mono {
        if !self.ready.is_empty() || !self.node.stale_topics.is_empty() {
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
                    self.stall.deadline(),
                    self.space.check_at,
                    self.diskless.as_ref().map(|diskless| diskless.deadline),
                ];
                let state = state.into_iter().flatten().fold(self.probes.deadline(), Mono::min);
                let late_sync = running.late_sync.as_ref().map_or(Mono::NEVER, |(at, ..)| *at);
                let removal = running.removals.iter().map(|(at, _)| *at).min().unwrap_or(Mono::NEVER);
                let raft = if self.is_log_usable() { running.raft.deadline() } else { Mono::NEVER };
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

/// Starts a file job whose result goes to `Quorum::on_job`.
fn job(effects: &mut Effects, work: impl FnOnce(&dyn Disk) -> QuorumJobResult + Send + 'static) {
    effects.job(JobQueue::File, move |disk| JobResult::Quorum(Box::new(work(disk))));
}
