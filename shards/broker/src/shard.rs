//! A shard's state machine: its client requests, its partitions, and the messages between them.
//!
//! The shard routes each event to its module. All local consequences are processed before `handle` returns
//! (`delivery`), without another trip through the event loop. Work for other cores, files and connections is
//! returned as effects.

mod delivery;
mod report;
mod stuck;
mod timers;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::{Mono, Now, Rng};
use storage::remote::records::METADATA_TOPIC;

use crate::api::requests::Requests;
use crate::api::waiting::Wake;
use crate::broker_lifecycle::producer_ids::ProducerIds;
use crate::coordinators::in_flight::InFlight;
use crate::coordinators::{Coordinators, SHARE_STATE_TOPIC};
use crate::machine::Machine;
use crate::messages::effect::{Effect, Effects};
use crate::messages::event::Event;
use crate::messages::ids::{ConnId, CoreId, Issuer, RequestRef, Token};
use crate::messages::io::IoResult;
use crate::messages::job::JobResult;
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::messages::peer::PeerError;
use crate::messages::quota::QuotaKind;
use crate::messages::security::SecurityValidator;
use crate::messages::timer::Timer;
use crate::node::newest::Subscription;
use crate::node::{Identity, Node, Slices};
use crate::partitions::Partitions;
use crate::partitions::checkpoints::Dirs;
use crate::partitions::cx::Cx;
use crate::partitions::partition::Responses;
use crate::partitions::partition::reads::Fired;
use crate::peers::links::Links;
use crate::replicas::Replicas;
use crate::report::{Report, ReportRequest};
use crate::share::Shares;
use crate::tiered::Tiered;
use crate::timing::slow::Task;
use crate::timing::stalls::{InlineWrite, StallKind};
use crate::timing::trace::{Delay, Span, TurnEnd};
use crate::turn::Turn;

/// The modules of one shard.
pub struct Shard {
    node: Node,
    metadata: Subscription,
    requests: Requests,
    partitions: Partitions,
    coordinators: Coordinators,
    coordinator_requests: InFlight,
    postponed: stuck::Postponed,
    replicas: Replicas,
    shares: Shares,
    /// `None` without tiered storage.
    tiered: Option<Box<Tiered>>,
    producer_ids: ProducerIds,
    dirs: Dirs,
    links: Links,
    due: Vec<Timer>,
    responses: Responses,
    fired: Vec<Fired>,
}

impl Shard {
    /// A shard that has seen no metadata. `rng` is the whole of its randomness.
    #[must_use]
    pub fn new(core: CoreId, identity: Arc<Identity>, mut rng: Rng) -> Self {
        let requests = Requests::new(core, &identity, Rng::new(rng.next_u64()));
        let partitions = Partitions::new(core, &identity, Rng::new(rng.next_u64()));
        let for_coordinators = Rng::new(rng.next_u64());
        let node = Node::new(core, Arc::clone(&identity), rng);
        Self {
            metadata: Subscription::new(&identity.shared.metadata),
            requests,
            partitions,
            coordinators: Coordinators::new(&node, for_coordinators),
            coordinator_requests: InFlight::default(),
            postponed: stuck::Postponed::default(),
            replicas: Replicas::default(),
            shares: Shares::default(),
            tiered: identity.config.remote_log.is_some().then(Box::default),
            producer_ids: ProducerIds::default(),
            dirs: Dirs::new(core, &identity),
            links: Links::default(),
            node,
            due: Vec::new(),
            responses: Vec::new(),
            fired: Vec::new(),
        }
    }

    /// Without a validator, changes of TLS and SASL settings are forwarded unchecked.
    #[must_use]
    pub fn with_validator(mut self, validator: Arc<dyn SecurityValidator>) -> Self {
        self.node.validator = Some(validator);
        self
    }

    /// Asserts the invariants that hold between turns. The simulator calls it after every turn.
    pub fn check(&self) {
        self.partitions.check();
        self.coordinators.check();
        self.shares.check();
        if let Some(tiered) = &self.tiered {
            tiered.check(&self.partitions);
        }
        self.requests.check(&self.node, &self.partitions);
        let steps = &self.node.steps;
        assert!(steps.len() < 100_000, "steps multiply, such as {:?}", steps.back());
    }

    /// For the simulator, which compares replicas across nodes.
    #[must_use]
    pub fn partitions(&self) -> &Partitions {
        &self.partitions
    }

    /// Whether an update is to be applied. The shard has usually taken it before the quorum's message.
    #[must_use]
    pub fn is_news(&self, from: CoreId, update: &MetadataUpdate) -> bool {
        from == self.node.core || self.node.metadata_offset < update.offset
    }

    /// For the simulator's coverage.
    #[must_use]
    pub fn heavy_partitions_count(&self) -> usize {
        self.replicas.heavy_count()
    }

    /// For the simulator, whose small slices come with a tiny budget.
    #[must_use]
    pub fn slices(&self) -> Slices {
        self.node.identity.slices
    }

    /// How often work on groups was left to a later turn or to a job.
    #[must_use]
    pub fn deferred_counts(&self) -> crate::metrics::DeferredCounts {
        self.node.metrics.deferred
    }

    /// For the test of the longest turn, which checks that it has met every timer.
    #[must_use]
    pub fn next_step(&self) -> Option<Timer> {
        self.node.steps.front().copied()
    }

    /// Borrows the requests separately from the rest of the shard.
    fn requests<'a>(&'a mut self, now: Now, effects: &'a mut Effects) -> (&'a mut Requests, Turn<'a>) {
        let Self { node, partitions, producer_ids, .. } = self;
        (&mut self.requests, Turn { now, node, partitions, producer_ids, effects })
    }

    /// Borrows the coordinators separately from the rest of the shard.
    fn coordinators<'a>(
        &'a mut self,
        now: Now,
        effects: &'a mut Effects,
    ) -> (&'a mut Coordinators, Turn<'a>) {
        let Self { node, partitions, producer_ids, .. } = self;
        (&mut self.coordinators, Turn { now, node, partitions, producer_ids, effects })
    }

    /// Borrows the replica fetchers separately from the rest of the shard.
    fn replicas<'a>(&'a mut self, now: Now, effects: &'a mut Effects) -> (&'a mut Replicas, Turn<'a>) {
        let Self { node, partitions, producer_ids, .. } = self;
        (&mut self.replicas, Turn { now, node, partitions, producer_ids, effects })
    }

    /// Borrows the share-partitions separately from the rest of the shard.
    fn shares<'a>(&'a mut self, now: Now, effects: &'a mut Effects) -> (&'a mut Shares, Turn<'a>) {
        let Self { node, partitions, producer_ids, .. } = self;
        (&mut self.shares, Turn { now, node, partitions, producer_ids, effects })
    }

    /// Runs `work` on the state of tiered storage, if that is enabled.
    fn with_tiered(
        &mut self,
        now: Now,
        effects: &mut Effects,
        work: impl FnOnce(&mut Tiered, &mut Turn<'_>),
    ) {
        let Self { node, partitions, producer_ids, tiered: Some(tiered), .. } = self else { return };
        work(tiered, &mut Turn { now, node, partitions, producer_ids, effects });
        if tiered.take_needs_topic() {
            self.requests.create_internal_topic(&mut self.node, METADATA_TOPIC, effects);
        }
    }

    /// Delivers an event to a pending client request.
    fn wake(&mut self, now: Now, request: RequestRef, wake: Wake, effects: &mut Effects) {
        let (requests, mut turn) = self.requests(now, effects);
        requests.wake(&mut turn, request, wake);
    }

    /// The connection that a job has worked for, and its shard.
    fn client_of(&self, done: &JobResult) -> Option<(CoreId, ConnId)> {
        let request = match done {
            JobResult::RecordSearched(token, _) => return self.partitions.table.searcher(*token),
            JobResult::Validated(batches) => batches.first()?.request,
            JobResult::ResponseBody(request, _) | JobResult::GroupsDecoded(request, _) => *request,
            JobResult::ReadOnly(request, ..) | JobResult::CommitChecked(request, _) => *request,
            JobResult::Planned(request, _) | JobResult::Encoded(request, _) => *request,
            JobResult::ForwardChecked(request, _) | JobResult::NewSession(request, _) => *request,
            JobResult::AuthorizedBody(request, _) | JobResult::ShareDecoded(request, _) => *request,
            JobResult::TelemetrySubscribed(found) => found.request,
            JobResult::TelemetryPushed(pushed) => pushed.request,
            _ => return None,
        };
        Some((self.node.core, request.conn))
    }

    fn on_job(&mut self, now: Now, done: JobResult, effects: &mut Effects) {
        match done {
            JobResult::Validated(batches) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_validated(&mut turn, batches);
            }
            JobResult::SecurityValidated(verdicts) => {
                self.wake(now, verdicts.request, Wake::SecurityValidated(verdicts), effects);
            }
            JobResult::TokenCredential(derived) => {
                for conn in self.node.on_token_credential(*derived) {
                    self.on_connection_event(now, effects, conn, Requests::resume_login);
                }
            }
            JobResult::TelemetrySubscribed(found) => {
                self.wake(now, found.request, Wake::Subscribed(found), effects)
            }
            JobResult::TelemetryPushed(pushed) => {
                self.wake(now, pushed.request, Wake::Pushed(pushed), effects)
            }
            JobResult::ResponseBody(request, body) => self.wake(now, request, Wake::Body(body), effects),
            JobResult::ReadOnly(request, key, result) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_read_only_result(&mut turn, request, key, result);
            }
            JobResult::Planned(_, planned) => self.requests.on_planned(&mut self.node, *planned),
            JobResult::Encoded(request, result) => self.wake(now, request, Wake::Encoded(result), effects),
            JobResult::NewSession(request, built) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_session_ready(&mut turn, request, Wake::NewSession(built));
            }
            JobResult::PeerRequest(token, encoded) => {
                let (peer, request) = *encoded;
                effects.push(Effect::PeerRequest { token, peer, request: Box::new(request) });
            }
            JobResult::ForwardChecked(request, passed) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_forward_checked(&mut turn, request, passed);
            }
            JobResult::CommitChecked(request, result) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_checked(&mut turn, request, result.map(|result| *result));
            }
            JobResult::AuthorizedBody(request, result) => {
                let (body, decisions) = *result;
                self.node.audit.add(decisions);
                self.wake(now, request, Wake::Body(body), effects);
            }
            JobResult::GroupsDecoded(request, groups) => {
                self.wake(now, request, Wake::Groups(groups), effects)
            }
            JobResult::ShareDecoded(request, decoded) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_share_decoded(&mut turn, request, decoded);
            }
            JobResult::AuthenticationStep(step) => {
                let conn = self.requests.connections().on_authentication_step(*step);
                self.on_connection_event(now, effects, conn, Requests::resume_login);
            }
            JobResult::CheckpointsWritten(dir, result, table) => {
                self.dirs.on_written(now.mono, &mut self.node, dir, result, table, effects);
            }
            JobResult::VerificationBuilt(token, request) => {
                self.partitions.verifications().on_built(&request);
                self.send_verification(token, *request);
            }
            JobResult::CoordinatorLoaded(loaded) => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.on_chunk_loaded(&mut turn, *loaded);
            }
            JobResult::CoordinatorComputed(computed) => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.on_computed(&mut turn, *computed);
            }
            JobResult::CoordinatorReturned(returned) => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.on_returned(&mut turn, *returned);
            }
            JobResult::Share(token, result) => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.on_job(&mut turn, token, *result);
            }
            JobResult::Tiered(token, result) => {
                self.with_tiered(now, effects, |tiered, turn| tiered.on_job(turn, token, *result));
            }
            JobResult::SaltedPassword(..)
            | JobResult::LoginStep(..)
            | JobResult::Quorum(_)
            | JobResult::Untracked => {}
            done => self.partitions.on_job(&mut Cx { now, node: &mut self.node, effects }, done),
        }
    }

    fn on_read(&mut self, now: Now, token: Token, result: IoResult<Bytes>, effects: &mut Effects) {
        match token.issuer() {
            Issuer::Partition => {
                self.partitions.on_read(&mut Cx { now, node: &mut self.node, effects }, token, result)
            }
            Issuer::Request => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_read(&mut turn, token, result);
            }
            // These start no reads on a shard.
            Issuer::Coordinator
            | Issuer::Persister
            | Issuer::Share
            | Issuer::Tiered
            | Issuer::CommitVerification
            | Issuer::InDoubt
            | Issuer::Untracked
            | Issuer::Lifecycle
            | Issuer::Assignments
            | Issuer::AutoCreate
            | Issuer::ProducerIds
            | Issuer::Quorum
            | Issuer::Replicas
            | Issuer::Links => {}
        }
    }

    /// A link's responses are for this shard, so they need not return through the event loop.
    fn on_link_event(&mut self, now: Now, event: Event, effects: &mut Effects) {
        let from = effects.list.len();
        self.links.handle(now.mono, &mut self.node, event, effects);
        let is_response = |effect: &Effect| matches!(effect, Effect::PeerResponse { .. });
        while let Some(index) = effects.list[from..].iter().position(is_response)
            && let Effect::PeerResponse { token, result, .. } = effects.list.remove(from + index)
        {
            self.on_peer_response(now, token, result, effects);
        }
    }

    fn on_peer_response(
        &mut self,
        now: Now,
        token: Token,
        result: Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) {
        match token.issuer() {
            Issuer::Coordinator => self.coordinators.remote.on_peer_response(&mut self.node, token, &result),
            Issuer::Persister => {
                self.coordinators.persister.on_peer_response(now.mono, &mut self.node, token, &result)
            }
            Issuer::Request | Issuer::AutoCreate | Issuer::ProducerIds => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_peer_response(&mut turn, token, result);
                if token.issuer() == Issuer::ProducerIds {
                    let (coordinators, mut turn) = self.coordinators(now, effects);
                    coordinators.on_producer_ids(&mut turn);
                }
            }
            Issuer::Share => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.on_peer_response(&mut turn, token, &result);
            }
            Issuer::Tiered => {
                self.with_tiered(now, effects, |tiered, turn| tiered.on_peer_response(turn, token, result))
            }
            Issuer::Replicas => {
                let (replicas, mut turn) = self.replicas(now, effects);
                replicas.on_response(&mut turn, token, &result);
            }
            Issuer::Partition => {
                self.partitions.on_repair_response(
                    &mut Cx { now, node: &mut self.node, effects },
                    token,
                    result.as_deref().ok(),
                );
            }
            Issuer::Untracked
            | Issuer::Lifecycle
            | Issuer::Assignments
            | Issuer::Quorum
            | Issuer::Links
            | Issuer::CommitVerification
            | Issuer::InDoubt => {}
        }
    }
}

impl Machine for Shard {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        match event {
            event if self.links.owns(&event) => self.on_link_event(now, event, effects),
            Event::Dialed { .. } => {}
            Event::ListenerAdded { listener, name } => self.node.listens(listener, &name),
            Event::Security(update) => self.node.on_security_update(update, effects),
            Event::Accepted { conn, listener, address } => {
                self.requests.connections().accept(now, &self.node, (conn, listener, address), effects);
                self.requests.connections().share_usage(conn, effects);
                self.requests.connections().maybe_close_for_shutdown(conn, effects);
            }
            Event::Certified { conn, user } => self.requests.connections().certify(conn, &user),
            Event::Moved { conn, moved } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_moved(&mut turn, conn, *moved);
                self.requests.connections().maybe_close_for_shutdown(conn, effects);
            }
            Event::Load { busy_percent } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_load(&mut turn, busy_percent);
            }
            Event::Retransmitted { follower, from, to } => {
                self.node.maybe_record_stall(&StallKind::Retransmission(follower), from, to);
            }
            Event::Waited { conn, since } => self.requests.connections().on_waited(now.mono, conn, since),
            Event::Frame { conn, frame } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_frame(&mut turn, conn, frame);
            }
            Event::InputClosed { conn } => {
                self.on_connection_event(now, effects, conn, Requests::on_input_closed)
            }
            Event::Closed { conn } => self.on_connection_event(now, effects, conn, Requests::on_closed),
            Event::Drained { conn } => self.on_connection_event(now, effects, conn, Requests::on_drained),
            Event::Appended { token, result, buffers } => {
                self.partitions.on_appended(
                    &mut Cx { now, node: &mut self.node, effects },
                    token,
                    result,
                    buffers,
                );
            }
            Event::Synced { token, result } => {
                self.partitions.on_synced(&mut Cx { now, node: &mut self.node, effects }, token, result);
            }
            Event::Read { token, result } => self.on_read(now, token, result, effects),
            Event::CacheChecked { token, cached } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_cache_checked(&mut turn, token, cached);
            }
            Event::Job(done) => self.on_job(now, done, effects),
            Event::TimedJob(done, time) => {
                if let Some((to, conn)) = self.client_of(&done) {
                    effects.push(Effect::Mesh { to, message: Mesh::JobTime(conn, time) });
                }
                return self.handle(now, Event::Job(*done), effects);
            }
            Event::Store { token, result } if token.issuer() == Issuer::Tiered => {
                self.with_tiered(now, effects, |tiered, turn| tiered.on_store(turn, token, result));
            }
            Event::Store { token, result } => {
                self.partitions.on_store(&mut Cx { now, node: &mut self.node, effects }, token, result);
            }
            Event::Mesh { from, message } => self.on_mesh(now, from, message, effects),
            Event::PeerRequest { from, token, .. } => {
                effects.push(Effect::PeerResponse { to: from, token, result: Err(PeerError::Unsupported) });
            }
            Event::PeerResponse { token, result } => self.on_peer_response(now, token, result, effects),
            // The broker lifecycle drives the shutdown.
            Event::Stop => {}
        }
        self.deliver(now, effects);
    }

    #[inline]
    fn first_event(&mut self) -> Option<Event> {
        let message = Mesh::MetadataPublished(self.metadata.take(&self.node.image)?);
        Some(Event::Mesh { from: self.node.core, message })
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        self.node.timers.expire(now.mono, &mut self.due);
        self.node.steps.extend(self.due.drain(..));
        self.requests.connections().expire_auth(now.mono, &mut self.node, effects);
        self.links.tick(now.mono, &mut self.node, effects);
        self.deliver(now, effects);
    }

    fn step(&mut self, now: Now, effects: &mut Effects) -> Option<Task> {
        let timer = self.node.steps.pop_front()?;
        self.on_timer(now, timer, effects);
        self.deliver(now, effects);
        Some(timers::task_of(timer))
    }

    fn finish(&mut self, now: Now, effects: &mut Effects) {
        self.resume_woken_fetches(now, effects);
        if !self.partitions.table.replication.pending_truncations.is_empty() {
            self.partitions.begin_truncations(&mut Cx { now, node: &mut self.node, effects });
            self.deliver(now, effects);
            self.resume_woken_fetches(now, effects);
        }
        if self.partitions.table.replication.held.deadline() <= now.mono {
            let (replicas, mut turn) = self.replicas(now, effects);
            replicas.check_held(&mut turn);
            self.deliver(now, effects);
            self.resume_woken_fetches(now, effects);
        }
        // This loops because a rejected requester may retry at once.
        while self.coordinators.has_writes()
            || self.partitions.verifications().has_unsent()
            || self.shares.has_writes()
        {
            let (shares, mut turn) = self.shares(now, effects);
            shares.finish(&mut turn);
            self.send_verifications(now, effects);
            if self.coordinators.persister.take_needs_topic() {
                self.requests.create_internal_topic(&mut self.node, SHARE_STATE_TOPIC, effects);
            }
            let (coordinators, mut turn) = self.coordinators(now, effects);
            coordinators.finish(&mut turn);
            self.deliver(now, effects);
            self.resume_woken_fetches(now, effects);
        }
        let (replicas, mut turn) = self.replicas(now, effects);
        replicas.finish(&mut turn);
        self.partitions.finish(&mut Cx { now, node: &mut self.node, effects });
        self.links.finish(now.mono, &mut self.node, effects);
        if !self.node.pending_moves.is_empty() {
            let (requests, mut turn) = self.requests(now, effects);
            requests.advance_moves(&mut turn);
        }
        self.node.audit.flush(now.mono, effects);
        self.node.loggers.filter(effects);
        self.share_meters(effects);
    }

    fn is_timed(&self) -> bool {
        self.node.quotas.are_set(QuotaKind::Request)
    }

    fn report(&self, request: &ReportRequest) -> Option<Report> {
        let Self { node, requests, partitions, coordinators, shares, .. } = self;
        let mut report = Report::of_shard(request, node, requests, partitions, coordinators, shares);
        if let (Report::Partitions(rows), Some(tiered)) = (&mut report, &self.tiered) {
            tiered.report(node, partitions, rows);
        }
        if let Report::Core(report) = &mut report {
            self.replicas.report(report);
        }
        if let (Report::OngoingStalls(rows), ReportRequest::OngoingStalls(now, _)) = (&mut report, request) {
            rows.extend(self.dirs.ongoing_stalls(node.core, *now));
        }
        Some(report)
    }

    fn inline_write(&self) -> Arc<InlineWrite> {
        self.node.identity.shared.stalls.inline_write(self.node.core)
    }

    fn on_turn(&mut self, began: Mono) {
        self.node.identity.shared.loads.set_turn(self.node.core, began);
    }

    fn on_pass_timed(&mut self, now: Now, time: Duration) {
        self.requests.on_pass_timed(now.mono, &mut self.node, time);
    }

    fn on_pass_end(&mut self, pass: Span) {
        self.requests.connections().on_pass_end(pass);
    }

    fn on_turn_end(&mut self, turn: &TurnEnd<'_>, effects: &mut Effects) {
        self.requests.connections().on_turn_end(&mut self.node, turn, effects);
        self.node.slow_disk.maybe_warn(effects);
        self.node.loggers.filter(effects);
    }

    fn on_delay(&self, span: Span, delay: Delay<'_>) {
        let kind = self.requests.all_connections().on_delay(&self.node, span, delay);
        self.node.on_stall(span, &kind);
    }

    fn deadline(&self) -> Mono {
        self.node
            .timers
            .deadline()
            .min(self.replicas.deadline())
            .min(self.partitions.table.replication.held.deadline())
            .min(self.links.deadline())
            .min(self.requests.deadline())
            .min(if self.node.steps.is_empty() { Mono::NEVER } else { Mono(0) })
    }
}
