//! The broker lifecycle: registration, heartbeats, unfencing and controlled shutdown.
//!
//! It runs on the quorum's core, so that a stuck shard stops no heartbeat. It reaches the controller only
//! through `peers`, so the controller may be in this process or a Kafka node. It follows Kafka's
//! `BrokerLifecycleManager`:
//! - The broker registers with the epoch from its clean shutdown marker and gets a new broker epoch. It exits
//!   if the registration is rejected for `initial.broker.registration.timeout.ms`. If no controller is
//!   reachable, it keeps retrying.
//! - It then sends a heartbeat every `broker.heartbeat.interval.ms`. `want_fence` is cleared once the
//!   metadata has caught up and all logs of the first image are open. It is set again while the node cannot
//!   follow the metadata log.
//! - It registers again if it has been unregistered.
//! - On shutdown it sends `want_shut_down` until the controller has moved its leaderships and the grace
//!   period is over (`grace.rs`). Then it closes its clients' connections, and then the logs. It does so at
//!   once with `controlled.shutdown.enable=false`, or when no controller has responded for a whole session.
//! - Its ports refuse connections until the logs are open, and from the time that it closes them.
//!
//! It drives the watchdog (`health/watchdog.rs`) from the time that the broker is ready until it closes its
//! logs.
//!
//! A node without the `broker` role only passes the shutdown on to the quorum.
//!
//! ```text
//! Registering -> Fenced -> Running -> Leaving -> Closing -> Stopped
//!      ^-----------|----------|
//! ```

pub mod assignments;
pub mod auto_create;
mod contact;
mod grace;
pub mod producer_ids;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use metadata::config::dynamic::Layers;
use metadata::delta::Delta;
use metadata::features::supported;
use protocol::client::broker_heartbeat::BrokerHeartbeatRequest;
use protocol::client::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use protocol::{BrokerEpoch, ErrorCode, Mono, Now, Request};

use crate::broker_lifecycle::assignments::Assignments;
use crate::health::watchdog::Watchdog;
use crate::messages::effect::{Effect, Effects};
use crate::messages::event::Event;
use crate::messages::ids::{CoreId, Issuer, Token};
use crate::messages::job::JobResult;
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::peer::{Peer, PeerError};
use crate::node::{Identity, ListenerKind, Node};
use crate::peers;

/// The initial back-off after a failed registration or heartbeat. It doubles with each failure.
const RETRY_MS: i64 = 5;
const RETRY_MS_MAX: i64 = 160;
/// The back-off while the previous incarnation's session is still active.
const SESSION_RETRY_MS: i64 = 50;
/// The back-off after the controller has rejected a request.
const REJECTED_RETRY_MS: i64 = 500;
/// How long the controller may be unreachable before a warning is logged.
const SILENCE_MS: i64 = 5_000;
/// The ports open with the logs, since others may learn of the unfencing first. If that takes longer than
/// this, they refuse connections again until the broker is ready.
const EARLY_LISTEN_MS: i64 = 1_000;
/// How long a broker waits for the approval once all brokers stop. The first to exit may end the quorum.
const LAST_APPROVAL_MS: i64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    NoBroker,
    Registering,
    Fenced,
    Running,
    Leaving,
    Closing,
    Stopped,
}

/// The state machine of the broker lifecycle.
pub struct Lifecycle {
    identity: Arc<Identity>,
    state: State,
    in_flight: Option<Token>,
    next: Mono,
    retry_ms: i64,
    /// Bounds the controlled shutdown. By this time the controller has fenced the broker, or there is no
    /// controller.
    session_end: Mono,
    /// The count of shards that have opened all logs of the first image.
    open_cores: u16,
    open_partitions: u32,
    /// Replies of the shards to the steps of the shutdown. All reply to one step before the next begins.
    replies_count: u32,
    failed_dirs: BTreeSet<u16>,
    /// The count of failed log dirs in the last heartbeat.
    failed_dirs_sent_count: usize,
    /// The deadline for reporting failed log dirs. Until the controller knows, their partitions get no new
    /// leader.
    report_by: Mono,
    /// When a controlled shutdown gives up waiting for the controller.
    leave_by: Mono,
    grace: grace::GracePeriods,
    /// While the ports listen: until when. `NEVER` once the broker is ready.
    listens_until: Option<Mono>,
    /// The last logged error, so that a repeat is not logged.
    last_error: Option<&'static str>,
    /// When the next warning about an unreachable controller is due.
    silent_from: Mono,
    /// Since when every registration has been rejected.
    rejected_since: Option<Mono>,
    /// See `quorum/stall.rs`.
    is_metadata_stalled: bool,
    /// Used only with tiered storage.
    contact: contact::Contact,
    assignments: Assignments,
    watchdog: Option<Watchdog>,
}

impl Lifecycle {
    /// A broker that has not registered.
    #[must_use]
    pub fn new(identity: Arc<Identity>) -> Self {
        Self {
            assignments: Assignments::new(Arc::clone(&identity)),
            watchdog: Watchdog::new(&identity),
            state: if identity.config.node.is_broker { State::Registering } else { State::NoBroker },
            identity,
            retry_ms: RETRY_MS,
            session_end: Mono::NEVER,
            in_flight: None,
            next: Mono(0),
            open_cores: 0,
            open_partitions: 0,
            replies_count: 0,
            failed_dirs: BTreeSet::new(),
            failed_dirs_sent_count: 0,
            report_by: Mono::NEVER,
            leave_by: Mono::NEVER,
            grace: grace::GracePeriods::default(),
            listens_until: None,
            last_error: None,
            silent_from: Mono::NEVER,
            rejected_since: None,
            is_metadata_stalled: false,
            contact: contact::Contact::default(),
        }
    }

    /// When `finish` wants to be called next.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        let watchdog = self.watchdog.as_ref().filter(|_| self.is_watching());
        let deadline = self.request_deadline().min(watchdog.map_or(Mono::NEVER, Watchdog::deadline));
        deadline.min(self.listens_until.unwrap_or(Mono::NEVER))
    }

    #[must_use]
    pub fn watchdog(&self) -> Option<&Watchdog> {
        self.watchdog.as_ref()
    }

    fn is_watching(&self) -> bool {
        self.listens_until == Some(Mono::NEVER)
    }

    /// No request is due while one is in flight, or a slow controller would make the core spin.
    fn next_request(&self) -> Mono {
        if self.in_flight.is_some() {
            Mono::NEVER
        } else {
            self.next.max(self.grace.end_of(self.identity.id))
        }
    }

    fn request_deadline(&self) -> Mono {
        let next = self.next_request();
        match self.state {
            State::NoBroker | State::Closing | State::Stopped => Mono::NEVER,
            State::Leaving => next.min(self.leave_by).min(self.session_end),
            State::Registering => next,
            State::Fenced | State::Running => next.min(self.assignments.deadline()).min(self.report_by),
        }
    }

    /// Whether an event of the quorum's core is for [`Self::handle`].
    #[must_use]
    pub fn owns(event: &Event) -> bool {
        match event {
            Event::Stop | Event::Job(JobResult::Probed(..)) => true,
            Event::PeerResponse { token, .. } => {
                matches!(token.issuer(), Issuer::Lifecycle | Issuer::Assignments)
            }
            Event::Mesh { message, .. } => matches!(
                message,
                Mesh::LogsOpened(_)
                    | Mesh::ConnectionsClosed
                    | Mesh::LogsClosed
                    | Mesh::DirsClosed
                    | Mesh::DirFailed(_)
                    | Mesh::ReplicaPlaced(..)
            ),
            _ => false,
        }
    }

    pub fn handle(&mut self, now: Now, node: &mut Node, event: Event, effects: &mut Effects) {
        match event {
            Event::Stop => self.stop(now, node, effects),
            Event::PeerResponse { token, result } => {
                if !self.on_response(now, node, token, &result, effects)
                    && let Some(watchdog) = &mut self.watchdog
                {
                    watchdog.on_response(now.mono, token, &result);
                }
            }
            Event::Job(JobResult::Probed(dir, _)) => {
                self.watchdog.iter_mut().for_each(|watchdog| watchdog.on_probed(now.mono, node, dir));
            }
            Event::Mesh { message, .. } => match message {
                Mesh::LogsOpened(count) => self.on_logs_opened(now, count, effects),
                Mesh::ConnectionsClosed if self.is_last_reply() => self.broadcast(node, || Mesh::CloseLogs),
                Mesh::LogsClosed if self.is_last_reply() => self.on_logs_closed(node),
                Mesh::DirsClosed if self.is_last_reply() => self.stop_all(node),
                Mesh::ReplicaPlaced(key, dir) => self.assignments.on_replica_placed(key, dir),
                Mesh::DirFailed(dir) => {
                    node.dirs.fail(dir);
                    self.on_dir_failed(now, node, dir, effects);
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Ends a pass: sends the requests that are due, and the messages to the shards.
    pub fn finish(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if self.is_watching()
            && let Some(watchdog) = &mut self.watchdog
            && let Some(leaving) = watchdog.poll(now.mono, node, self.assignments.is_in_flight(), effects)
            && node.image.metadata_version().has_directory_assignment()
        {
            self.assignments.leaving = leaving;
        }
        if self.listens_until.is_some_and(|until| until <= now.mono) {
            self.listen(None, effects);
        }
        if self.request_deadline() <= now.mono {
            self.tick(now, node, effects);
        }
        effects.list.extend(node.outbox.drain(..).map(|(to, message)| Effect::Mesh { to, message }));
    }

    /// Checks the timeouts and sends the next request if it is due.
    fn tick(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if self.state == State::Leaving && now.mono >= self.leave_by.min(self.session_end) {
            effects.log(Level::Warn, "controlled shutdown timed out; shutting down anyway", Vec::new());
            self.close(node, effects);
            return;
        }
        if matches!(self.state, State::Fenced | State::Running) {
            if now.mono >= self.report_by {
                self.report_by = Mono::NEVER;
                let why =
                    "could not report the failed log dir to the controller within log.dir.failure.timeout.ms";
                return effects.push(Effect::Fatal(why.into()));
            }
            self.assignments.tick(now, node, effects);
        }
        if now.mono < self.next_request() {
            return;
        }
        match self.state {
            State::Registering => self.register(now, node, effects),
            State::Fenced | State::Running | State::Leaving => self.heartbeat(now, node, effects),
            State::NoBroker | State::Closing | State::Stopped => {}
        }
    }

    fn register(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        let identity = Arc::clone(&self.identity);
        let own = identity.listeners.iter().filter(|listener| listener.kind == ListenerKind::Broker);
        let listeners = own.filter_map(|listener| Some((listener, listener.advertised.as_ref()?)));
        let request = BrokerRegistrationRequest {
            broker_id: identity.id.0,
            cluster_id: Cow::Borrowed(&identity.cluster),
            incarnation_id: identity.incarnation,
            listeners: listeners
                .map(|(listener, (host, port))| Listener {
                    name: Cow::Borrowed(&listener.name),
                    host: Cow::Borrowed(host),
                    port: *port,
                    security_protocol: listener.protocol as i16,
                })
                .collect(),
            features: supported(identity.config.fixed.unstable_feature_versions_enable)
                .map(|feature| Feature {
                    name: Cow::Borrowed(feature.name),
                    min_supported_version: feature.min,
                    max_supported_version: feature.max,
                })
                .collect(),
            rack: identity.config.fixed.broker_rack.as_deref().map(Cow::Borrowed),
            is_migrating_zk_broker: false,
            log_dirs: identity.dirs.iter().filter(|dir| !dir.is_lost()).map(|dir| dir.id).collect(),
            previous_broker_epoch: identity.previous_epoch.0,
        };
        self.send_request(now, node, &request, effects);
    }

    fn heartbeat(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        self.failed_dirs_sent_count = self.failed_dirs.len();
        // Below `metadata.version` 3.7-IV2 a broker can only resign as a whole.
        let is_stuck = !node.image.metadata_version().has_directory_assignment()
            && self.watchdog().is_some_and(Watchdog::has_resigned);
        let withheld = self.grace.withheld(now.mono).filter(|_| self.state == State::Running);
        let (withheld_until, offset) = withheld.unwrap_or((Mono::NEVER, node.metadata_offset));
        let request = BrokerHeartbeatRequest {
            broker_id: self.identity.id.0,
            broker_epoch: node.broker_epoch.0,
            current_metadata_offset: offset.0,
            want_fence: self.is_metadata_stalled
                || is_stuck
                || (self.state == State::Fenced && self.open_cores < self.identity.shards),
            want_shut_down: self.state == State::Leaving,
            offline_log_dirs: self
                .failed_dirs
                .iter()
                .map(|dir| self.identity.dirs[usize::from(*dir)].id)
                .collect(),
            // Older metadata versions cannot record cordoned log dirs.
            cordoned_log_dirs: node.image.metadata_version().has_cordoned_log_dirs().then(|| {
                let dirs = (0..).zip(&self.identity.dirs);
                dirs.filter(|(index, dir)| !dir.is_lost() && node.is_cordoned(*index))
                    .map(|(_, dir)| dir.id)
                    .collect()
            }),
        };
        self.send_request(now, node, &request, effects);
        self.next = self.next.min(withheld_until);
    }

    fn send_request<'m, Q: Request<'m>>(
        &mut self,
        now: Now,
        node: &mut Node,
        request: &Q,
        effects: &mut Effects,
    ) {
        match peers::send(node, Issuer::Lifecycle, Peer::Controller, request, None, effects) {
            Ok(token) => {
                let interval_ms = self.identity.config.fixed.broker_heartbeat_interval_ms;
                self.in_flight = Some(token);
                self.next = now.mono.after_ms(i64::from(interval_ms).max(1));
            }
            Err(error) => {
                effects.push(Effect::Fatal(format!("failed to encode {}: {error}", Q::NAME).into()));
            }
        }
    }

    /// Returns false if the token belongs to another request.
    fn on_response(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: &Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) -> bool {
        if self.in_flight != Some(token) {
            return self.assignments.on_response(now, token, result, effects);
        }
        self.in_flight = None;
        let done = match (result, self.state) {
            (Ok(body), State::Registering) => self.on_registration_response(now, node, body, effects),
            (Ok(body), _) => self.on_heartbeat_response(now, node, body, effects),
            (Err(_), _) => {
                self.on_unreachable(now, effects);
                false
            }
        };
        if result.is_ok() {
            self.silent_from = Mono::NEVER;
        }
        if done {
            self.retry_ms = RETRY_MS;
        } else {
            // The controller may have failed over, which renews the session of this broker's previous
            // incarnation. So the registration timeout restarts.
            self.rejected_since = None;
            self.next = now.mono.after_ms(self.retry_ms);
            self.retry_ms = (2 * self.retry_ms).min(RETRY_MS_MAX);
        }
        true
    }

    /// Warns after `SILENCE_MS` without a response from the controller, and then periodically.
    fn on_unreachable(&mut self, now: Now, effects: &mut Effects) {
        if self.silent_from == Mono::NEVER {
            self.silent_from = now.mono.after_ms(SILENCE_MS);
        } else if now.mono >= self.silent_from {
            self.silent_from = now.mono.after_ms(12 * SILENCE_MS);
            effects.log(Level::Warn, "no response from the controller; retrying", Vec::new());
        }
    }

    /// Logs the controller's error unless it repeats the previous one.
    fn log_rejection(
        &mut self,
        level: Level,
        message: &'static str,
        why: &'static str,
        cause: Option<&str>,
        effects: &mut Effects,
    ) {
        if self.last_error.replace(why) != Some(why) {
            let cause = cause.map(|cause| ("cause", cause.to_owned()));
            effects.log(level, message, [("error", why.to_owned())].into_iter().chain(cause).collect());
        }
    }

    fn on_registration_response(
        &mut self,
        now: Now,
        node: &mut Node,
        body: &[u8],
        effects: &mut Effects,
    ) -> bool {
        let Ok(response) = peers::read::<BrokerRegistrationRequest<'_>>(body) else { return false };
        let code = ErrorCode::try_from(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
        self.check_rejection(now, code, effects);
        match code {
            ErrorCode::None => {
                node.broker_epoch = BrokerEpoch(response.broker_epoch);
                for core in 0..self.identity.shards {
                    node.send(CoreId(core), Mesh::BrokerRegistered(node.broker_epoch));
                }
                self.state = State::Fenced;
                self.next = now.mono;
                self.maybe_listen_early(now, effects);
                effects.log(
                    Level::Info,
                    "registered with the controller",
                    vec![("epoch", response.broker_epoch.to_string())],
                );
                true
            }
            ErrorCode::NotController => false,
            ErrorCode::DuplicateBrokerRegistration => {
                // After a kill, the previous incarnation's session takes seconds to expire.
                self.next = now.mono.after_ms(SESSION_RETRY_MS);
                let message =
                    "waiting up to broker.session.timeout.ms for the previous broker session to expire";
                self.log_rejection(Level::Info, message, code.name(), None, effects);
                true
            }
            _ => {
                self.next = now.mono.after_ms(REJECTED_RETRY_MS);
                self.log_rejection(
                    Level::Warn,
                    "controller rejected the broker registration; retrying",
                    code.name(),
                    rejection_cause(code),
                    effects,
                );
                true
            }
        }
    }

    /// Exits if the registration has been rejected for too long. Otherwise a second process with this
    /// `node.id` would keep retrying, and take over the id when the real broker restarts.
    fn check_rejection(&mut self, now: Now, code: ErrorCode, effects: &mut Effects) {
        let Some(cause) = rejection_cause(code) else { return self.rejected_since = None };
        let since = *self.rejected_since.get_or_insert(now.mono);
        if now.mono >= since.after_ms(self.identity.registration_timeout_ms()) {
            let why = format!(
                "the controller rejects the registration of broker {} with {}; exiting after \
                 initial.broker.registration.timeout.ms. {cause}",
                self.identity.id,
                code.name()
            );
            effects.push(Effect::Fatal(why.into()));
        }
    }

    fn on_heartbeat_response(
        &mut self,
        now: Now,
        node: &mut Node,
        body: &[u8],
        effects: &mut Effects,
    ) -> bool {
        let Ok(response) = peers::read::<BrokerHeartbeatRequest>(body) else { return false };
        if response.error_code != 0 {
            let code = ErrorCode::try_from(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
            if code == ErrorCode::NotController {
                return false;
            }
            self.next = now.mono.after_ms(REJECTED_RETRY_MS);
            self.log_rejection(
                Level::Warn,
                "controller rejected the broker heartbeat",
                code.name(),
                None,
                effects,
            );
            match (code, self.state) {
                (ErrorCode::StaleBrokerEpoch, State::Fenced | State::Running) => {
                    self.state = State::Registering;
                    self.report_by = Mono::NEVER;
                }
                // An unregistered broker has no leaderships to move.
                (ErrorCode::StaleBrokerEpoch, State::Leaving) => self.close(node, effects),
                _ => {}
            }
            return true;
        }
        self.last_error = None;
        if self.failed_dirs_sent_count == self.failed_dirs.len() {
            self.report_by = Mono::NEVER;
        } else {
            self.await_report(now);
        }
        self.extend_session(now);
        self.watchdog.iter_mut().for_each(|watchdog| watchdog.on_heartbeat(self.next));
        if self.identity.config.remote_log.is_some()
            && !(response.is_fenced || self.is_metadata_stalled)
            && let Some(at) = self.contact.on_unfenced(now.mono, self.identity.config.heartbeats_fast())
        {
            for shard in (0..self.identity.shards).map(CoreId) {
                if !node.is_stuck(shard) {
                    node.send(shard, Mesh::MetadataCurrent(at));
                }
            }
        }
        // The broker is ready only once clients can find it in the metadata.
        let is_listed = node.image.brokers.get(&self.identity.id).is_some_and(|broker| !broker.fenced);
        match self.state {
            State::Fenced if !response.is_fenced && is_listed => {
                self.state = State::Running;
                if !self.is_watching() {
                    self.listen(Some(Mono::NEVER), effects);
                    effects.push(Effect::Ready);
                }
            }
            State::Fenced => {
                // Heartbeats are frequent at startup, so that unfencing does not take a whole interval.
                self.next = now.mono.after_ms(10);
            }
            State::Leaving if response.should_shut_down => self.close(node, effects),
            State::Leaving => self.next = now.mono.after_ms(50),
            _ => {}
        }
        true
    }

    fn await_report(&mut self, now: Now) {
        let timeout_ms = self.identity.config.fixed.log_dir_failure_timeout_ms;
        self.report_by = self.report_by.min(now.mono.after_ms(timeout_ms));
    }

    fn extend_session(&mut self, now: Now) {
        self.session_end = now.mono.after_ms(self.identity.config.fixed.broker_session_timeout_ms.into());
    }

    /// Sends an early heartbeat if the metadata change calls for one.
    pub fn on_metadata(
        &mut self,
        now: Now,
        before: &Arc<Layers>,
        node: &Node,
        delta: &Delta,
        effects: &mut Effects,
    ) {
        let layers = &node.layers;
        if matches!(self.state, State::Running | State::Leaving)
            && self.grace.on_metadata(now.mono, node, delta, effects)
        {
            self.leave_by = self.leave_by.min(now.mono.after_ms(LAST_APPROVAL_MS));
        }
        // Another broker's controlled shutdown waits until all brokers report the new offset. This broker may
        // also have been fenced.
        if matches!(self.state, State::Fenced | State::Leaving) || !delta.brokers.is_empty() {
            self.next = self.next.min(now.mono);
        }
        if !Arc::ptr_eq(before, layers) {
            let cordoned = |layers: &Layers| layers.settings.read::<Vec<String>>("cordoned.log.dirs");
            if cordoned(before) != cordoned(layers) {
                self.next = self.next.min(now.mono);
            }
        }
    }

    /// The node has become unable to follow the metadata log, or able again.
    pub fn on_metadata_stalled(&mut self, now: Now, is_stalled: bool) {
        self.is_metadata_stalled = is_stalled;
        self.next = self.next.min(now.mono);
    }

    /// A core has opened all partitions of the first metadata.
    fn on_logs_opened(&mut self, now: Now, count: u32, effects: &mut Effects) {
        self.open_cores += 1;
        self.open_partitions += count;
        if self.open_cores == self.identity.shards {
            effects.log(Level::Info, "loaded logs", vec![("partitions", self.open_partitions.to_string())]);
            if self.state == State::Fenced {
                self.next = now.mono;
                self.maybe_listen_early(now, effects);
            }
        }
    }

    fn maybe_listen_early(&mut self, now: Now, effects: &mut Effects) {
        if self.open_cores == self.identity.shards && !self.is_watching() {
            self.listen(Some(now.mono.after_ms(EARLY_LISTEN_MS)), effects);
        }
    }

    fn listen(&mut self, until: Option<Mono>, effects: &mut Effects) {
        if std::mem::replace(&mut self.listens_until, until).is_some() != until.is_some() {
            effects.push(Effect::SetListening(until.is_some()));
        }
    }

    /// Reports a failed log dir to the controller. The broker exits when all log dirs have failed.
    pub fn on_dir_failed(&mut self, now: Now, node: &Node, dir: u16, effects: &mut Effects) {
        if self.identity.dirs[usize::from(dir)].is_lost() || !self.failed_dirs.insert(dir) {
            return;
        }
        self.next = self.next.min(now.mono);
        if self.state == State::Running {
            self.await_report(now);
        }
        if self.failed_dirs.len() == self.identity.dirs.iter().filter(|dir| !dir.is_lost()).count() {
            return effects.push(Effect::Fatal("all log dirs have failed".into()));
        }
        // A broker that registered below `metadata.version` 3.7-IV2 can only fail over as a whole, by
        // exiting. A fenced broker stays, since it leads nothing and would fail again at the next start.
        let own = node.image.brokers.get(&self.identity.id);
        if own.is_some_and(|own| !own.fenced && own.log_dirs.is_empty())
            && node.image.alive_brokers().count() > 1
        {
            effects.push(Effect::Fatal(
                "a log dir has failed, and this metadata.version cannot report it to the controller".into(),
            ));
        }
    }

    /// Starts the shutdown.
    fn stop(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        match self.state {
            State::Fenced | State::Running if !self.identity.config.fixed.controlled_shutdown_enable => {
                self.close(node, effects);
            }
            State::Fenced | State::Running => {
                self.state = State::Leaving;
                self.next = now.mono;
                self.leave_by = now.mono.after_ms(self.identity.config.own.shutdown_timeout_ms);
                self.extend_session(now);
            }
            State::Registering => self.close(node, effects),
            State::NoBroker => self.stop_all(node),
            State::Leaving | State::Closing | State::Stopped => {}
        }
    }

    /// All connections close before any log, or a fetch would get NOT_LEADER_OR_FOLLOWER. KafkaJS then
    /// rejoins its group, whereas after a disconnect it only refreshes its metadata.
    fn close(&mut self, node: &mut Node, effects: &mut Effects) {
        self.watchdog.iter().for_each(|watchdog| watchdog.on_closing(node, effects));
        self.state = State::Closing;
        self.listen(None, effects);
        self.broadcast(node, || Mesh::CloseConnections);
    }

    fn is_last_reply(&mut self) -> bool {
        self.replies_count += 1;
        self.replies_count.is_multiple_of(self.identity.shards.into())
    }

    fn broadcast(&self, node: &mut Node, message: impl Fn() -> Mesh) {
        for core in 0..self.identity.shards {
            node.send(CoreId(core), message());
        }
    }

    /// Requests the clean shutdown markers once all shards have closed their logs. Unopened logs are as the
    /// last run left them, so a shutdown during startup writes markers only if the log dirs were clean and
    /// the broker epoch has changed.
    fn on_logs_closed(&mut self, node: &mut Node) {
        let were_clean = self.identity.dirs.iter().all(|dir| dir.clean || dir.is_lost());
        if self.open_cores == self.identity.shards || (were_clean && node.broker_epoch != BrokerEpoch::NONE) {
            let epoch = node.broker_epoch;
            self.broadcast(node, || Mesh::CloseDirs(epoch));
        } else {
            self.stop_all(node);
        }
    }

    fn stop_all(&mut self, node: &mut Node) {
        self.state = State::Stopped;
        self.broadcast(node, || Mesh::Stop);
        node.send(self.identity.quorum(), Mesh::Stop);
    }
}

/// The likely cause of a rejection that a retry will not overcome. The response has no error message.
fn rejection_cause(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::DuplicateBrokerRegistration | ErrorCode::ClusterAuthorizationFailed => {
            "Check whether another running node has this node.id"
        }
        ErrorCode::InconsistentClusterId => "The log directories were formatted for another cluster",
        ErrorCode::UnsupportedVersion => "The cluster has a feature level that this release does not support",
        ErrorCode::InvalidRegistration => {
            "Check whether another broker has one of these directory ids, as after copying its log directory \
             with the directory.id in meta.properties"
        }
        _ => return None,
    })
}
