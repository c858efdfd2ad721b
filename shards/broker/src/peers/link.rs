//! One connection to another node. It connects on the first request, negotiates API versions, authenticates,
//! and has one request in flight at a time. On the link of a replica fetcher, that fetcher decides how many.
//!
//! Invariants:
//! - requests are sent in submission order;
//! - a request fails with `PeerError::Disconnected` if it was sent, and with `Unreachable` if it was not;
//! - a late or invalid response closes the connection, so no response is ever matched to the wrong request.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use protocol::{ApiKey, BrokerId, Mono};
use security::secret::Secret;

use super::login::{LoginState, Next};
use super::wire::{self, Sent, Versions};
use super::wrong_node::{self, Rejections};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{ConnId, CoreId, Issuer, Token};
use crate::messages::job::{JobQueue, JobResult, LoginStep};
use crate::messages::log::Level;
use crate::messages::peer::{Address, DialError, LinkKind, PeerError, PeerRequest};
use crate::node::Node;

/// The most queued requests per link.
const QUEUED_COUNT_MAX: usize = 4096;
/// The back-off after a connection failure.
const RECONNECT_BACKOFF_MS: i64 = 50;
/// The back-off after a failed authentication, which is costly for the peer and seldom transient.
const AUTHENTICATION_BACKOFF_MS: i64 = 1_000;
/// A heartbeat times out after one interval (KAFKA-19294), but outlasts a pause of this length.
const HEARTBEAT_MS_MIN: i64 = 500;
/// A disconnected link is dropped after this long without a request.
const UNUSED_MS: i64 = 60_000;

/// A request and the return address for its response.
pub struct Call {
    pub core: CoreId,
    pub token: Token,
    pub request: Box<PeerRequest>,
    pub queued_at: Mono,
}

impl Call {
    pub fn respond(self, result: Result<Bytes, PeerError>, effects: &mut Effects) {
        effects.push(Effect::PeerResponse { to: self.core, token: self.token, result });
    }
}

/// A link's timeouts and size limit.
pub struct Limits {
    /// A request is sent without waiting for the responses to earlier ones.
    pub is_pipelined: bool,
    /// How long a request may wait in the queue. The same timeout then applies to its response, from when the
    /// previous one has arrived.
    pub request_ms: i64,
    /// The connection setup timeout. It doubles with every consecutive failure (KIP-601).
    pub setup_ms: i64,
    pub setup_ms_max: i64,
    /// Bounds a response, which is read even when clients have exhausted the request memory.
    pub frame_size_max: usize,
}

enum State {
    Down {
        retry_at: Mono,
    },
    Dialing {
        token: Token,
    },
    /// ApiVersions is in flight.
    Negotiating {
        conn: ConnId,
        sent: Sent,
        deadline: Mono,
    },
    /// A SASL request is in flight or, if `sent` is `None`, a job is computing the next request.
    Authenticating {
        conn: ConnId,
        sent: Option<Sent>,
        deadline: Mono,
        login: LoginState,
    },
    Ready {
        conn: ConnId,
    },
}

/// The connection state and the request queue for one peer and API.
pub struct Link {
    address: Arc<Address>,
    kind: LinkKind,
    /// When the next request has to wait for an authentication.
    authenticate_at: Mono,
    api: ApiKey,
    client_id: String,
    limits: Limits,
    state: State,
    versions: Versions,
    queue: VecDeque<Call>,
    /// The responses to these come before that to a SASL request.
    in_flight: VecDeque<(Sent, Call)>,
    response_deadline: Mono,
    /// How long the last heartbeat took, or was given. The next gets twice that, for a slow controller.
    heartbeat_ms: i64,
    correlation_id: i32,
    /// The failures since the last response.
    failures_count: u32,
    /// At least one of those failures was an authentication failure.
    is_rejected: bool,
    rejections: Rejections,
}

impl Link {
    pub fn new(node: BrokerId, address: Arc<Address>, kind: LinkKind, api: ApiKey, limits: Limits) -> Self {
        Self {
            address,
            kind,
            authenticate_at: Mono::NEVER,
            api,
            client_id: format!("{}{node}", super::CLIENT_ID_PREFIX),
            limits,
            state: State::Down { retry_at: Mono(0) },
            versions: Versions::default(),
            queue: VecDeque::new(),
            in_flight: VecDeque::new(),
            response_deadline: Mono::NEVER,
            heartbeat_ms: 0,
            correlation_id: 0,
            failures_count: 0,
            is_rejected: false,
            rejections: Rejections::default(),
        }
    }

    pub fn conn(&self) -> Option<ConnId> {
        match self.state {
            State::Negotiating { conn, .. } | State::Authenticating { conn, .. } | State::Ready { conn } => {
                Some(conn)
            }
            State::Down { .. } | State::Dialing { .. } => None,
        }
    }

    pub fn is_dialing(&self, with: Token) -> bool {
        matches!(self.state, State::Dialing { token, .. } if token == with)
    }

    pub fn is_unused(&self, now: Mono) -> bool {
        self.queue.is_empty()
            && matches!(self.state, State::Down { retry_at } if retry_at.after_ms(UNUSED_MS) <= now)
    }

    pub fn push(&mut self, call: Call, node: &mut Node, effects: &mut Effects) {
        if self.queue.len() < QUEUED_COUNT_MAX {
            self.queue.push_back(call);
        } else {
            node.metrics.rejected.peer_requests += 1;
            call.respond(Err(PeerError::Unreachable), effects);
        }
    }

    /// Expires requests, connects and sends. Returns the link's next deadline.
    pub fn advance(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) -> Mono {
        let request_ms = self.limits.request_ms;
        let expiry = |call: &Call| call.queued_at.after_ms(request_ms);
        while let Some(call) = self.queue.pop_front_if(|call| expiry(call) <= now) {
            call.respond(Err(PeerError::Unreachable), effects);
        }
        if self.response_deadline <= now {
            self.fail(now, "request timed out", effects);
        }
        let next = loop {
            match self.state {
                State::Down { retry_at } if self.queue.is_empty() => break retry_at.after_ms(UNUSED_MS),
                State::Down { retry_at } if now < retry_at => break retry_at,
                State::Down { .. } => self.dial(node, effects),
                State::Ready { .. } if !self.limits.is_pipelined && !self.in_flight.is_empty() => {
                    break Mono::NEVER;
                }
                State::Ready { conn } if self.authenticate_at <= now && self.has_unstarted() => {
                    self.authenticate(now, node, conn, effects);
                }
                State::Ready { conn } => match self.queue.pop_front() {
                    Some(call) => self.send(now, node, conn, call, effects),
                    // The link only served to check a new voter for AddRaftVoter.
                    None if self.api == ApiKey::ApiVersions => self.disconnect(now, effects),
                    None if self.has_unstarted() => break self.authenticate_at,
                    None => break Mono::NEVER,
                },
                // The I/O layer enforces the timeout. A slow DNS lookup may exceed it, and its result then
                // serves the next request.
                State::Dialing { .. } => break Mono::NEVER,
                State::Negotiating { deadline, .. } | State::Authenticating { deadline, .. } => {
                    if now < deadline {
                        break deadline;
                    }
                    self.fail(now, "request timed out", effects);
                }
            }
        };
        next.min(self.response_deadline).min(self.queue.front().map_or(Mono::NEVER, expiry))
    }

    /// Whether a request waits here or on the peer, which checks the SASL session when it starts one. A SASL
    /// request ends the wait of the pipelined fetches before it.
    fn has_unstarted(&self) -> bool {
        !self.queue.is_empty() || self.in_flight.len() > 1
    }

    pub fn on_dialed(&mut self, now: Mono, result: Result<ConnId, DialError>, effects: &mut Effects) {
        let deadline = now.after_ms(self.limits.setup_ms_max.max(1));
        match result {
            Ok(conn) => {
                let from = effects.bytes.len();
                let sent = wire::put_api_versions(&mut effects.bytes, &self.client_id);
                effects.send_since(conn, from);
                self.rejections = Rejections::default();
                self.state = State::Negotiating { conn, sent, deadline };
            }
            Err(DialError::Refused) => self.fail(now, "connection refused", effects),
            Err(DialError::Unresolved) => self.fail(now, "the host name does not resolve", effects),
            Err(DialError::Unreachable) => self.fail(now, "no connection", effects),
        }
    }

    pub fn on_frame(&mut self, now: Mono, node: &mut Node, frame: Bytes, effects: &mut Effects) {
        if let Some((sent, call)) = self.in_flight.front() {
            let Some(result) = wire::read_response(*sent, &call.request, &frame) else {
                return self.fail(now, "malformed response", effects);
            };
            let (_, call) = self.in_flight.pop_front().expect("it was found above");
            self.response_deadline =
                if self.in_flight.is_empty() { Mono::NEVER } else { now.after_ms(self.limits.request_ms) };
            if call.request.key == ApiKey::BrokerHeartbeat.code() {
                self.heartbeat_ms = now.since(call.queued_at).as_millis() as i64;
            }
            self.failures_count = 0;
            self.is_rejected = false;
            return self.complete(now, node, call, result, effects);
        }
        match self.state {
            State::Negotiating { conn, sent, .. } if let Some(versions) = Versions::read(sent, &frame) => {
                let config = &node.identity.config;
                let protocol = match (self.kind, &config.remote_log) {
                    (LinkKind::Broker, _) => config.node.inter_broker_protocol,
                    (LinkKind::RemoteLogMetadata, Some(remote_log)) => remote_log.protocol,
                    _ => config.node.controller_protocol().1,
                };
                self.authenticate_at = if protocol.has_sasl() { now } else { Mono::NEVER };
                self.versions = versions;
                self.state = State::Ready { conn };
            }
            State::Authenticating { conn, sent: Some(sent), .. } if let Some(body) = sent.body_of(&frame) => {
                self.step_login(now, conn, effects, |login| {
                    login.on_response(&body, &mut node.authentication)
                });
            }
            _ => self.fail(now, "malformed response", effects),
        }
    }

    pub fn on_salted_password(&mut self, now: Mono, node: &mut Node, salted: Secret, effects: &mut Effects) {
        if let State::Authenticating { conn, sent: None, .. } = self.state {
            self.step_login(now, conn, effects, |login| login.on_salted(salted, &mut node.authentication));
        }
    }

    pub fn on_login_step(&mut self, now: Mono, step: LoginStep, effects: &mut Effects) {
        if let State::Authenticating { conn, sent: None, .. } = self.state {
            self.step_login(now, conn, effects, |login| login.on_step(step));
        }
    }

    pub fn on_closed(&mut self, now: Mono, effects: &mut Effects) {
        match self.state {
            // Either side may close an idle connection.
            State::Ready { .. } if self.in_flight.is_empty() => self.disconnect(now, effects),
            _ => self.fail(now, "the connection was closed", effects),
        }
    }

    pub fn close(mut self, effects: &mut Effects) {
        self.disconnect(Mono::NEVER, effects);
    }

    fn dial(&mut self, node: &mut Node, effects: &mut Effects) {
        let doubled = self.limits.setup_ms.saturating_mul(1 << self.failures_count.min(16));
        let timeout_ms = doubled.min(self.limits.setup_ms_max).max(1);
        let token = node.token(Issuer::Links);
        effects.push(Effect::Dial {
            token,
            address: Arc::clone(&self.address),
            kind: self.kind,
            timeout_ms,
            frame_size_max: self.limits.frame_size_max,
        });
        self.state = State::Dialing { token };
    }

    fn authenticate(&mut self, now: Mono, node: &Node, conn: ConnId, effects: &mut Effects) {
        let config = &node.authentication.config;
        let login = match self.kind {
            LinkKind::Broker => &config.inter_broker,
            LinkKind::RemoteLogMetadata => &config.remote_log,
            LinkKind::Controller | LinkKind::Probe => &config.controller,
        };
        let login = login
            .clone()
            .ok_or_else(|| "this listener's JAAS entry has no credentials to log in with".to_owned());
        let start =
            |login| LoginState::start(login, node.identity.config.mechanisms.clone(), &self.address.host);
        self.on_login(now, conn, login.and_then(start), effects);
    }

    fn step_login(
        &mut self,
        now: Mono,
        conn: ConnId,
        effects: &mut Effects,
        step: impl FnOnce(LoginState) -> Result<Next, String>,
    ) {
        if let State::Authenticating { login, .. } = std::mem::replace(&mut self.state, State::Ready { conn })
        {
            self.on_login(now, conn, step(login), effects);
        }
    }

    fn on_login(&mut self, now: Mono, conn: ConnId, next: Result<Next, String>, effects: &mut Effects) {
        let deadline = now.after_ms(self.limits.setup_ms_max.max(1));
        match next {
            Ok(Next::Send(login, key, version, body)) => {
                let from = effects.bytes.len();
                let sent = wire::put_sasl(&mut effects.bytes, key, version, &self.client_id, &body);
                effects.send_since(conn, from);
                self.state = State::Authenticating { conn, sent, deadline, login };
            }
            Ok(Next::Derive(login, salting, password)) => {
                effects.job(JobQueue::Compute, move |_| {
                    JobResult::SaltedPassword(conn, salting.derive(&password))
                });
                self.state = State::Authenticating { conn, sent: None, deadline, login };
            }
            Ok(Next::Step(login, step)) => {
                effects.job(JobQueue::Sasl(None), move |_| JobResult::LoginStep(conn, Box::new(step())));
                self.state = State::Authenticating { conn, sent: None, deadline, login };
            }
            // Like Kafka's clients, it authenticates again at 85 % of the session's lifetime.
            Ok(Next::Done(lifetime_ms @ 1..)) => {
                self.authenticate_at = now.after_ms(lifetime_ms - lifetime_ms / 20 * 3)
            }
            Ok(Next::Done(_)) => self.authenticate_at = Mono::NEVER,
            Err(cause) => {
                // The first authentication failure is logged even if a connection failure was logged before
                // it.
                if !std::mem::replace(&mut self.is_rejected, true) {
                    self.failures_count = 0;
                }
                self.fail(now, &format!("SASL authentication failed: {cause}"), effects);
                self.state = State::Down { retry_at: now.after_ms(AUTHENTICATION_BACKOFF_MS) };
            }
        }
    }

    fn send(&mut self, now: Mono, node: &mut Node, conn: ConnId, call: Call, effects: &mut Effects) {
        self.correlation_id = self.correlation_id.checked_add(1).unwrap_or(1);
        let from = effects.bytes.len();
        let out = &mut effects.bytes;
        match wire::put_request(out, &self.versions, self.correlation_id, &self.client_id, &call.request) {
            Some(sent) => {
                effects.send_since(conn, from);
                let mut timeout_ms = self.limits.request_ms;
                if call.request.key == ApiKey::BrokerHeartbeat.code() {
                    let interval_ms = i64::from(node.identity.config.fixed.broker_heartbeat_interval_ms);
                    timeout_ms = timeout_ms.min(interval_ms.max(HEARTBEAT_MS_MIN).max(2 * self.heartbeat_ms));
                    self.heartbeat_ms = timeout_ms;
                }
                self.response_deadline = self.response_deadline.min(now.after_ms(timeout_ms));
                self.in_flight.push_back((sent, call));
            }
            None => {
                effects.bytes.truncate(from);
                self.complete(now, node, call, Err(PeerError::Unsupported), effects);
            }
        }
    }

    /// Responds to a call. If the node may be the wrong one, the queued requests wait for a
    /// new connection.
    fn complete(
        &mut self,
        now: Mono,
        node: &mut Node,
        call: Call,
        result: Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) {
        let retry_ms_max = || wrong_node::retry_ms_max(&node.identity.config, &call.request);
        let rejection = self.rejections.on_result(now, &call.request, &result, retry_ms_max);
        call.respond(result, effects);
        let Some(error) = rejection else { return };
        let message = "node keeps rejecting requests; connecting again in case its address has changed";
        node.log_limiter.log(now, effects, Level::Info, message, || self.fields(("error", error.name())));
        effects.list.extend(self.conn().map(Effect::DemoteAddress));
        self.close_connection(now, effects);
    }

    fn fields(&self, (name, value): (&'static str, &str)) -> Vec<(&'static str, String)> {
        let address = format!("{:.255}:{}", self.address.host, self.address.port);
        vec![("address", address), ("for", self.api.name().to_owned()), (name, value.to_owned())]
    }

    fn fail(&mut self, now: Mono, why: &str, effects: &mut Effects) {
        if self.failures_count == 0 {
            effects.log(Level::Warn, "connection to node failed", self.fields(("why", why)));
        }
        self.failures_count = self.failures_count.saturating_add(1);
        self.disconnect(now.after_ms(RECONNECT_BACKOFF_MS), effects);
    }

    fn close_connection(&mut self, retry_at: Mono, effects: &mut Effects) {
        effects.list.extend(self.conn().map(|conn| Effect::Close { conn }));
        self.state = State::Down { retry_at };
        self.response_deadline = Mono::NEVER;
        for (_, call) in self.in_flight.drain(..) {
            call.respond(Err(PeerError::Disconnected), effects);
        }
    }

    /// Queued requests fail too, since their destination may have changed.
    fn disconnect(&mut self, retry_at: Mono, effects: &mut Effects) {
        self.close_connection(retry_at, effects);
        for call in self.queue.drain(..) {
            call.respond(Err(PeerError::Unreachable), effects);
        }
    }
}
