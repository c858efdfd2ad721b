//! Starts, resumes and completes the client requests of a shard.
//!
//! A request either completes at once or is kept in [`Waiting`] until [`Requests::wake`] resumes it. This
//! module knows the APIs only through the handler table and their wait states.
//!
//! Invariant: every started request is completed exactly once, or its connection is closed.

mod moves;
mod stuck;
mod wakeups;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use metadata::config::static_config::queued_request_bytes_default;
use metadata::delta::Delta;
use protocol::{ApiKey, Mono, Rng, Set};

use super::fetch::idle_cache::IdleCache;
use super::fetch::reader::ColdMemory;
use super::fetch::session::SessionCache;
use super::fetch::{followers, idle_partitions, pipeline};
use super::groups::sliced;
use super::telemetry::Instances;
use super::waiting::{Wait, Waiting, Wake};
use super::{Cx, Outcome, Scratch, fetch, read_only};
use crate::broker_lifecycle::auto_create::AutoCreate;
use crate::connections::auth::Admission;
use crate::connections::{Connections, Reply, Start, is_produce};
use crate::messages::audit::Decisions;
use crate::messages::client::Client;
use crate::messages::coordinator::CheckedRequest;
use crate::messages::effect::Effects;
use crate::messages::fetch_session::SessionTransfer;
use crate::messages::ids::{ConnId, CoreId, Issuer, RequestRef, Requester, RequesterKind, Token};
use crate::messages::io::IoResult;
use crate::messages::mesh::Mesh;
use crate::messages::partition::ShardResponse;
use crate::messages::peer::{PeerError, PeerRequest};
use crate::messages::plan::Planned;
use crate::messages::quota::QuotaKind;
use crate::messages::read_only::ReadOnlyResult;
use crate::messages::request_head::RequestHead;
use crate::messages::share::DecodedShareRequest;
use crate::messages::timer::Timer;
use crate::node::{Identity, Node};
use crate::partitions::Partitions;
use crate::report::{Report, ShardReport};
use crate::timing::trace::{Dependency, Trace};
use crate::turn::Turn;
use wakeups::Wakeup;

/// A shard's client connections and pending requests.
pub struct Requests {
    connections: Connections,
    shared: Shared,
    /// The connection of each request in this pass that counts against the request quota.
    timed: Vec<ConnId>,
    /// The events that wait for a step, oldest first.
    wakeups: VecDeque<(RequestRef, Wakeup)>,
}

/// The state that the requests of all connections share.
struct Shared {
    waiting: Waiting,
    fetch_sessions: SessionCache,
    auto_create: AutoCreate,
    telemetry: Instances,
    scratch: Scratch,
}

impl Shared {
    fn cx<'a>(
        &'a mut self,
        turn: &'a mut Turn<'_>,
        (client, trace): (&'a mut Client, &'a mut Trace),
        request: RequestRef,
        head: RequestHead,
    ) -> Cx<'a> {
        Cx {
            now: turn.now,
            effects: turn.effects,
            node: turn.node,
            partitions: turn.partitions,
            waiting: &mut self.waiting,
            fetch_sessions: &mut self.fetch_sessions,
            auto_create: &mut self.auto_create,
            telemetry: &mut self.telemetry,
            producer_ids: turn.producer_ids,
            scratch: &mut self.scratch,
            request,
            head,
            client,
            trace,
            validating: 0,
            is_exclusive: false,
        }
    }
}

impl Requests {
    #[must_use]
    pub fn new(core: CoreId, identity: &Identity, rng: Rng) -> Self {
        // A setting of 0 disables sessions.
        let wanted = identity.config.fixed.max_incremental_fetch_session_cache_slots;
        let slots = usize::try_from(wanted).unwrap_or(0);
        let shared = Shared {
            waiting: Waiting::new(
                ColdMemory::new(identity.shared.cold_bytes.clone(), identity.memory_bytes, identity.shards),
                identity
                    .config
                    .fixed
                    .queued_request_bytes_max()
                    .unwrap_or_else(|| queued_request_bytes_default(identity.shards, identity.memory_bytes)),
                identity.shards,
            ),
            fetch_sessions: SessionCache::new(
                slots,
                identity.shared.fetch_sessions_count.clone(),
                core.0,
                identity.shards,
                rng,
            ),
            auto_create: AutoCreate::default(),
            telemetry: Instances::new(identity.memory_bytes, identity.shards),
            scratch: Scratch::default(),
        };
        Self { connections: Connections::default(), shared, timed: Vec::new(), wakeups: VecDeque::new() }
    }

    /// Asserts the invariants that hold between turns.
    pub fn check(&self, node: &Node, partitions: &Partitions) {
        let core = node.core;
        let sessions = &self.shared.fetch_sessions;
        fetch::check::waiters(node, sessions, &self.shared.waiting);
        fetch::check::followers(node, sessions, &self.shared.waiting, partitions);
        self.connections.windows().for_each(|window| window.check());
        let waiting = &self.shared.waiting;
        let woken = Set::from_iter(self.wakeups.iter().map(|(request, _)| *request));
        assert_eq!(node.steps.contains(&Timer::Wakeups), !woken.is_empty(), "deferred events have a step");
        let mut count = 0;
        for request in self.connections.unanswered() {
            assert!(waiting.has(request), "{request:?} is in flight but has no wait state");
            if let Some(Wait::Fetch(pending)) = waiting.get(request)
                && !woken.contains(&request)
            {
                fetch::check::pending(core, sessions, request, pending);
            }
            count += 1;
        }
        assert_eq!(waiting.len(), count, "every pending request is in flight on a connection");
        for Requester { kind, row, .. } in
            partitions.table.watchers().filter(|requester| requester.core == core)
        {
            let RequesterKind::Client { conn, sequence } = kind else { continue };
            let request = RequestRef { conn, sequence };
            assert!(waiting.watches(request, row), "completed {request:?} has left a watch");
        }
    }

    /// The metrics of fetch sessions and client telemetry.
    #[must_use]
    pub fn report(&self) -> ShardReport {
        let Shared { fetch_sessions, telemetry, .. } = &self.shared;
        ShardReport {
            fetch_sessions: fetch_sessions.len() as u64,
            fetch_session_partitions: fetch_sessions.partitions() as u64,
            fetch_session_evictions: fetch_sessions.evictions,
            fetch_session_limit_excesses: fetch_sessions.limit_excesses,
            idle_partition_drops: fetch_sessions.idle.drops,
            telemetry_instances: telemetry.count() as u64,
            telemetry_unknown_subscriptions: telemetry.unknown_subscriptions,
            telemetry_left_out: telemetry.left_out,
            telemetry_over_capacity: telemetry.over_capacity,
            ..ShardReport::default()
        }
    }

    /// One slice of the client telemetry; see [`Instances::report`].
    #[must_use]
    pub fn clients(&self, behind: Option<ConnId>) -> Report {
        self.shared.telemetry.report(behind)
    }

    /// See [`Connections::report_pending`].
    #[must_use]
    pub fn report_pending(&self, node: &Node, now: Mono) -> Report {
        self.connections.report_pending(node, now, |request, at, trace| {
            self.shared.waiting.get(request).map_or(Dependency::None, |wait| wait.so_far(at, node, trace))
        })
    }

    /// Creates an internal topic on the broker's own behalf.
    pub fn create_internal_topic(&mut self, node: &mut Node, name: &str, effects: &mut Effects) {
        self.shared.auto_create.request(node, None, &[name], effects);
    }

    /// See [`AutoCreate::request_next`].
    pub fn continue_auto_creation(&mut self, node: &mut Node, effects: &mut Effects) {
        self.shared.auto_create.request_next(node, effects);
    }

    /// For connection events that concern no request.
    pub fn connections(&mut self) -> &mut Connections {
        &mut self.connections
    }

    #[must_use]
    pub fn all_connections(&self) -> &Connections {
        &self.connections
    }

    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.connections.auth_deadline()
    }

    /// Queues a request frame and starts it if possible.
    pub fn on_frame(&mut self, turn: &mut Turn<'_>, conn: ConnId, mut frame: BytesMut) {
        if !is_produce(&frame)
            && let Some(client) = self.connections.client_mut(conn)
            && client.window.as_ref().is_some_and(|window| window.expects_pipelined())
        {
            frame = pipeline::on_arrival(turn, &mut self.shared.fetch_sessions, (conn, client), frame);
            self.on_window_changed(turn, conn);
        }
        self.start_all(turn, conn, Some(frame));
    }

    /// Resumes a follower's fetch whose window has closed, or lets it start now.
    #[inline(never)]
    fn on_window_changed(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        let window = self.connections.client(conn).and_then(|client| client.window.as_deref());
        let (Some(window), Some(request)) = (window, self.connections.current(conn)) else { return };
        let is_due = match self.shared.waiting.get(request) {
            Some(Wait::Window(.., at)) => window.next_start() < *at || *at <= turn.now.mono,
            Some(Wait::Listed(_) | Wait::Fetch(_)) => !window.is_open(),
            _ => false,
        };
        if is_due {
            self.wake(turn, request, Wake::Expedite);
        }
    }

    /// The client has shut down its sending side. It has probably disconnected, so its fetch stops waiting.
    pub fn on_input_closed(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        if let Some(window) = self.connections.client_mut(conn).and_then(|client| client.window.as_mut()) {
            window.close();
        }
        self.connections.on_input_closed(conn, turn.effects);
        let is_fetch = |request: &RequestRef| {
            matches!(
                self.shared.waiting.get(*request),
                Some(Wait::Listed(_) | Wait::Fetch(_) | Wait::Share(_) | Wait::Window(..))
            )
        };
        if let Some(request) = self.connections.current(conn).filter(is_fetch) {
            self.wake(turn, request, Wake::Expedite);
        }
    }

    /// Starts a fetch that has waited for its session, from a job or from another shard. It does not wait for
    /// records if its client has left meanwhile.
    pub fn on_session_ready(&mut self, turn: &mut Turn<'_>, request: RequestRef, wake: Wake) {
        self.wake(turn, request, wake);
        if self.connections.is_input_closed(request.conn) {
            self.wake(turn, request, Wake::Expedite);
        }
    }

    /// Continues a large ShareFetch or ShareAcknowledge after its job. It does not wait for records if its
    /// client has left meanwhile.
    pub fn on_share_decoded(
        &mut self,
        turn: &mut Turn<'_>,
        request: RequestRef,
        mut decoded: Box<DecodedShareRequest>,
    ) {
        turn.node.audit.add(std::mem::take(&mut decoded.decisions));
        if !self.shared.waiting.has(request) {
            return super::share::on_abandoned(turn.node, request, *decoded);
        }
        self.wake(turn, request, Wake::ShareDecoded(decoded));
        if self.connections.is_input_closed(request.conn) {
            self.wake(turn, request, Wake::Expedite);
        }
    }

    /// Resumes a connection whose send queue is nearly empty.
    pub fn on_drained(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        self.connections.on_drained(conn);
        let current = self.connections.current(conn);
        match current.filter(|request| matches!(self.shared.waiting.get(*request), Some(Wait::Stream(_)))) {
            Some(request) => self.wake(turn, request, Wake::Drained),
            None => self.pump(turn, conn),
        }
    }

    /// Releases the state of a closed connection.
    pub fn on_closed(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        let Shared { waiting, fetch_sessions, telemetry, .. } = &mut self.shared;
        telemetry.leave(conn);
        if let Some(request) = self.connections.current(conn)
            && let Some(client) = self.connections.client(conn)
            && let Some(mut wait) = waiting.entry(request)
            && let Wait::Share(share) = wait.get_mut()
        {
            share.send_held_acknowledgements(turn.node, client, request);
        }
        if let Some(tag) = self.connections.client_mut(conn).and_then(|client| client.share_tag.take())
            && !self
                .connections
                .current(conn)
                .and_then(|it| waiting.get(it))
                .is_some_and(super::share::is_decoding)
        {
            super::share::on_disconnected(turn.node, tag);
        }
        let session_id = self.connections.client(conn).map_or(0, |client| client.fetch_session);
        let current = self.connections.current(conn);
        let client = self.connections.client(conn);
        let continues =
            current.zip(client).is_some_and(|(it, client)| sliced::maybe_detach(waiting, it, client));
        if let Some(request) = current.filter(|_| !continues)
            && let Some((_, trace)) = self.connections.in_flight(request)
            && let Some(mut wait) =
                waiting.entry(request).filter(|wait| wait.get().head().key != ApiKey::Produce)
        {
            wait.get_mut().end(turn.now.mono, turn.node, trace);
        }
        if continues {
            self.connections.on_closed_before_completion(conn);
        } else if let Some(request) = self.connections.on_closed(conn) {
            match waiting.remove(request) {
                Some(Wait::Fetch(fetch)) => fetch::abandon(turn, fetch_sessions, waiting, request, fetch),
                Some(Wait::Listed(listed)) => listed.abandon(fetch_sessions),
                Some(Wait::Stream(stream)) => waiting.cold.release(stream.reader.held()),
                Some(Wait::Share(mut share)) => share.expedite(turn.node, request),
                Some(Wait::Groups(sliced)) => sliced.abandon(turn.node, request),
                _ => {}
            }
        }
        // The client's next connection looks for the session on the shard that its id names.
        if fetch_sessions.core_of(session_id) != turn.node.core.0
            && let Some(session) = fetch_sessions.take(session_id)
        {
            fetch::send_to_home_shard(turn.node, fetch_sessions, session_id, session);
        }
        self.pump(turn, conn);
    }

    /// Routes a peer's response to a pending request, topic auto-creation or producer id allocation.
    pub fn on_peer_response(&mut self, turn: &mut Turn<'_>, token: Token, result: Result<Bytes, PeerError>) {
        match token.issuer() {
            Issuer::AutoCreate => {
                self.shared.auto_create.on_response(turn.now.mono, token, &result, turn.effects)
            }
            Issuer::ProducerIds => {
                for request in turn.producer_ids.on_response(turn.now.mono, token, &result) {
                    self.wake(turn, request, Wake::ProducerIds);
                }
            }
            _ => {
                if let Some(request) = self.shared.waiting.disown(token) {
                    self.wake(turn, request, Wake::Peer(result));
                }
            }
        }
    }

    /// Resumes the request that has issued this disk read.
    pub fn on_read(&mut self, turn: &mut Turn<'_>, token: Token, result: IoResult<Bytes>) {
        if let Some(request) = self.shared.waiting.disown(token) {
            self.wake(turn, request, Wake::Read(token, result));
        }
    }

    /// Completes a large read-only request, and starts the next one.
    pub fn on_read_only_result(
        &mut self,
        turn: &mut Turn<'_>,
        request: RequestRef,
        key: ApiKey,
        mut result: Box<ReadOnlyResult>,
    ) {
        read_only::record(turn.node, key, &mut result.side_effects);
        self.shared.waiting.read_only.has_job = false;
        // The queued requests go before the next one of this connection.
        while !self.shared.waiting.read_only.has_job
            && let Some(next) = self.shared.waiting.read_only.queued.pop_front()
        {
            self.wake(turn, next, Wake::Due);
        }
        self.wake(turn, request, Wake::ReadOnly(result));
    }

    /// Starts the next queued request for many groups or transactional ids, if there is room.
    pub fn continue_sliced_queue(&mut self, turn: &mut Turn<'_>) {
        if let Some(request) = super::sliced_queue::next(turn.now.mono, turn.node, &mut self.shared.waiting) {
            self.wake(turn, request, Wake::Due);
        }
    }

    /// A job has planned the first wide request.
    pub fn on_planned(&mut self, node: &mut Node, planned: Planned) {
        self.shared.waiting.wide.on_planned(node, planned);
    }

    /// One step of the first wide request.
    pub fn continue_wide(&mut self, turn: &mut Turn<'_>) {
        match self.shared.waiting.wide.begin_step() {
            Some(request) if self.shared.waiting.has(request) => self.wake(turn, request, Wake::Step),
            _ => self.shared.waiting.wide.step_abandoned(turn.node, turn.effects),
        }
        self.shared.waiting.wide.maybe_schedule(turn.node);
    }

    /// One step of a Produce that is being planned. It holds its connection like a batch in a job.
    pub fn continue_produce(&mut self, turn: &mut Turn<'_>, request: RequestRef) {
        let Some(Wait::Planning(planning)) = self.shared.waiting.remove(request) else {
            unreachable!("only its steps end the planning of a Produce");
        };
        self.connections.on_validated(request.conn);
        let in_flight = self.connections.in_flight(request).expect("a Produce outlives its connection");
        let mut cx = self.shared.cx(turn, in_flight, request, planning.gather.head);
        cx.trace.resumed = cx.now.mono;
        let outcome = planning.step(&mut cx);
        let validating = cx.validating;
        if cx.is_exclusive {
            self.connections.make_exclusive(request.conn, turn.effects);
        }
        if validating > 0 {
            return self.connections.validating(request.conn, validating);
        }
        turn.node.metrics.resumed(ApiKey::Produce);
        self.conclude(turn, request, outcome);
        self.pump(turn, request.conn);
    }

    /// Continues a large request for a coordinator after its job.
    pub fn on_checked(
        &mut self,
        turn: &mut Turn<'_>,
        request: RequestRef,
        result: Option<(CheckedRequest, i16, Decisions)>,
    ) {
        let Some((checked, version, decisions)) = result else {
            return self.wake(turn, request, Wake::CommitChecked(None));
        };
        turn.node.audit.add(decisions);
        if self.shared.waiting.has(request) {
            self.wake(turn, request, Wake::CommitChecked(Some(Box::new(checked))));
        } else {
            super::groups::checked::on_abandoned(turn.node, request, version, checked);
        }
    }

    /// Continues a large request for the controller after its job. As in Kafka, it applies even if its
    /// connection has closed.
    pub fn on_forward_checked(
        &mut self,
        turn: &mut Turn<'_>,
        request: RequestRef,
        passed: Option<Box<PeerRequest>>,
    ) {
        match passed {
            Some(passed) if !self.shared.waiting.has(request) => super::forward::send_abandoned(turn, passed),
            _ => self.wake(turn, request, Wake::ForwardChecked(passed.is_some())),
        }
    }

    /// Resumes a fetch with the result of its page cache check.
    pub fn on_cache_checked(&mut self, turn: &mut Turn<'_>, token: Token, cached: Vec<bool>) {
        if let Some(request) = self.shared.waiting.disown(token) {
            self.wake(turn, request, Wake::CacheChecked(cached));
        }
    }

    pub fn idle_cache(&mut self) -> &mut IdleCache {
        &mut self.shared.fetch_sessions.idle
    }

    #[must_use]
    pub fn has_orphaned_fetches(&self) -> bool {
        !self.shared.fetch_sessions.orphaned.is_empty()
    }

    /// See [`SessionCache::orphaned`].
    pub fn complete_orphaned_fetches(&mut self, turn: &mut Turn<'_>) {
        while let Some(request) = self.shared.fetch_sessions.orphaned.pop() {
            self.wake(turn, request, Wake::Expedite);
        }
    }

    #[must_use]
    pub fn has_woken_fetches(&self) -> bool {
        !self.shared.waiting.woken_fetches.is_empty()
    }

    /// See [`fetch::retry_partition`].
    pub fn resume_woken_fetches(&mut self, turn: &mut Turn<'_>) {
        while let Some(request) = self.shared.waiting.woken_fetches.pop_front() {
            self.wake(turn, request, Wake::PassEnded);
        }
    }

    /// Applies a metadata delta, after the partitions have applied it.
    pub fn publish(&mut self, turn: &mut Turn<'_>, delta: &Delta) {
        if !delta.topics.is_empty() {
            self.shared.waiting.unknown_partitions.on_topics_changed(turn.now.mono, turn.node);
        }
        if !delta.topics.is_empty() || !delta.brokers.is_empty() {
            self.shared.fetch_sessions.sweep_soon(turn.now.mono);
        }
        if followers::leads_more(delta, turn.node.identity.id) {
            for request in self.shared.fetch_sessions.expedite(turn.now.mono.after_ms(followers::EXPEDITE_MS))
            {
                self.wake(turn, request, Wake::Expedite);
            }
        }
    }

    /// Handles another shard's message about a fetch session.
    pub fn on_session_transfer(&mut self, turn: &mut Turn<'_>, from: CoreId, loan: SessionTransfer) {
        match loan {
            SessionTransfer::BorrowRequest { request, id, epoch, by_id } => {
                let session = self.shared.fetch_sessions.lend(id, epoch, by_id, turn.now.mono).map(Box::new);
                turn.node
                    .send(from, Mesh::FetchSession(SessionTransfer::BorrowResponse { request, id, session }));
            }
            SessionTransfer::BorrowResponse { request, id, session } => {
                if matches!(self.shared.waiting.get(request), Some(Wait::Session(..))) {
                    self.on_session_ready(turn, request, Wake::Session(id, session));
                } else if let Ok(session) = session {
                    // The request is no longer pending.
                    turn.node.send(from, Mesh::FetchSession(SessionTransfer::Return { id, session }));
                }
            }
            SessionTransfer::Return { id, session } => self.shared.fetch_sessions.on_returned(id, *session),
            SessionTransfer::Close(id) => self.shared.fetch_sessions.remove(id),
        }
    }

    /// Delivers the result for the entry at index `row` to a pending request.
    pub fn on_response(
        &mut self,
        turn: &mut Turn<'_>,
        request: RequestRef,
        row: u32,
        mut response: ShardResponse,
    ) {
        let Some(mut wait) = self.shared.waiting.entry(request) else { return };
        if let (Wait::Fetch(fetch), ShardResponse::Fetch(result)) = (wait.get(), &mut response) {
            let cache = &mut self.shared.fetch_sessions.idle;
            if let Some(snapshot) = result.idle.take_if(|_| result.plan.is_some()) {
                cache.insert(&snapshot, None);
            }
            let waiter = Requester::row_of(turn.node.core, request, row);
            idle_partitions::on_result(cache, turn.partitions, fetch, waiter, result);
        }
        if let Some(wake) = wait.get_mut().fill(turn.now.mono, row, response) {
            let wait = wait.remove();
            self.resume(turn, request, wait, wake);
        }
    }

    /// Delivers an event to a pending request, which either resumes or keeps waiting.
    pub fn wake(&mut self, turn: &mut Turn<'_>, request: RequestRef, wake: Wake) {
        let is_validated = matches!(wake, Wake::Validated(_));
        if is_validated {
            self.connections.on_validated(request.conn);
        }
        if let Some(mut wait) = self.shared.waiting.entry(request)
            && let Some(wake) = wait.get_mut().absorb(turn.now.mono, wake)
        {
            let wait = wait.remove();
            self.resume(turn, request, wait, wake);
        }
        // Later requests have waited for the job, even if its Produce has failed meanwhile for a stuck shard.
        if is_validated {
            self.pump(turn, request.conn);
        }
    }

    fn resume(&mut self, turn: &mut Turn<'_>, request: RequestRef, mut wait: Wait, wake: Wake) {
        let is_due = matches!(wake, Wake::Due) && !matches!(wait, Wait::Window(..));
        let Some((client, trace)) = self.connections.in_flight(request) else { return };
        let head = wait.head();
        wait.end(turn.now.mono, turn.node, trace);

        let mut cx = self.shared.cx(turn, (client, trace), request, head);
        let outcome = wait.resume(&mut cx, wake);
        if outcome != Outcome::Waiting {
            turn.node.metrics.resumed(head.key);
            if client.replicates(head.key) {
                turn.node.metrics.replication.fetches_expired += u64::from(is_due);
            } else {
                turn.node.metrics.fetches_expired += u64::from(is_due && head.key == ApiKey::Fetch);
            }
        }
        if self.conclude(turn, request, outcome) {
            self.pump(turn, request.conn);
        }
    }

    /// Charges the duration of the last pass to the request quota, in equal shares per request.
    pub fn on_pass_timed(&mut self, now: Mono, node: &mut Node, time: Duration) {
        let share = time / self.timed.len().max(1) as u32;
        while let Some(conn) = self.timed.pop() {
            self.charge_time(now, node, conn, share);
        }
    }

    /// A client over its request quota is throttled in its next response.
    pub fn charge_time(&mut self, now: Mono, node: &mut Node, conn: ConnId, time: Duration) {
        if let Some(client) = self.connections.client(conn) {
            client.record_usage(node, QuotaKind::Request, now, time.as_secs_f64() * 100.0);
        }
    }

    /// Unmutes a connection whose throttle time has passed.
    pub fn on_unmute_timer(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        self.connections.on_unmute_timer(turn.now.mono, conn, turn.effects);
        self.pump(turn, conn);
    }

    /// Resumes an authentication whose job has completed.
    pub fn resume_login(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        self.connections.on_validated(conn);
        self.pump(turn, conn);
    }

    /// Starts as many of the connection's queued requests as the ordering rules allow.
    fn pump(&mut self, turn: &mut Turn<'_>, conn: ConnId) {
        self.start_all(turn, conn, None);
    }

    /// Like [`Self::pump`], with a frame that has just been received.
    fn start_all(&mut self, turn: &mut Turn<'_>, conn: ConnId, mut received: Option<BytesMut>) {
        while let Some(Start { request, mut frame, mut client, mut trace, is_last }) =
            self.connections.start(turn.now.mono, conn, received.take(), turn.effects)
        {
            if client.needs_admission {
                if self.connections.admit(turn.now, turn.node, request, &frame, turn.effects)
                    == Admission::Done
                {
                    continue;
                }
                (client, trace) = self.connections.in_flight(request).expect("its request is in flight");
            }
            let kind = turn.node.listener(client.listener).kind;
            let mut validating = 0;
            let size = frame.len();
            let now = turn.now.mono;
            let has_unstable = turn.node.identity.config.fixed.unstable_api_versions_enable;
            let outcome = match super::head(&frame, client, kind, has_unstable, &mut turn.effects.bytes) {
                Ok((head, body_at)) => {
                    if head.key == ApiKey::Produce {
                        client.charge(turn.node, QuotaKind::Produce, now, size as f64);
                    }
                    if turn.node.quotas.are_set(QuotaKind::Request)
                        && !head.key.info().cluster_action
                        && !client.replicates(head.key)
                    {
                        client.charge(turn.node, QuotaKind::Request, now, 0.0);
                        self.timed.push(conn);
                    }
                    frame.advance(body_at);
                    trace.head = Some(head);
                    let mut cx = self.shared.cx(turn, (client, trace), request, head);
                    let outcome = super::start(&mut cx, frame);
                    validating = cx.validating;
                    let is_exclusive = cx.is_exclusive;
                    turn.node.metrics.request(head, size);
                    if client.replicates(head.key) {
                        turn.node.metrics.follower_fetches.request(head, size);
                    }
                    if is_exclusive {
                        self.connections.make_exclusive(conn, turn.effects);
                    }
                    outcome
                }
                Err(outcome @ Outcome::Close(_)) => {
                    super::unsupported::maybe_log(now, turn.node, client, &frame, turn.effects);
                    outcome
                }
                Err(outcome) => outcome,
            };
            if validating > 0 {
                self.connections.validating(conn, validating);
            }
            self.conclude(turn, request, outcome);
            if is_last {
                return;
            }
        }
    }

    /// Applies a request's outcome to its connection. Returns whether another request may be able to start.
    #[inline(always)]
    fn conclude(&mut self, turn: &mut Turn<'_>, request: RequestRef, outcome: Outcome) -> bool {
        let effects = &mut *turn.effects;
        if (turn.node.quotas.may_throttle() || self.shared.waiting.has_throttled)
            && let Some(until) = self.connections.mute(turn.now.mono, request.conn, effects)
        {
            turn.node.metrics.throttled(until.since(turn.now.mono).as_millis() as u64);
            turn.node.timers.insert(until, Timer::Unmute(request.conn));
        }
        match outcome {
            Outcome::Waiting => false,
            Outcome::Nothing => {
                self.connections.respond(request, Reply::Nothing, effects.bytes.len(), effects)
            }
            Outcome::Close(reason) => {
                turn.node.metrics.closed_without_response += 1;
                self.connections.close(turn.node, request, reason, effects)
            }
            Outcome::RespondedWithBody(from) => {
                let body = self.shared.scratch.body.take().unwrap_or_default();
                self.connections.respond_with_body(request, from, body, effects)
            }
            Outcome::Responded(from) if self.shared.scratch.pieces.is_empty() => {
                self.connections.respond(request, Reply::Bytes, from, effects)
            }
            Outcome::Responded(from) => {
                let pieces = &mut self.shared.scratch.pieces;
                self.connections.respond_in_pieces(request, from, pieces, effects)
            }
        }
    }
}
