//! SASL authentication of accepted connections, for shards and the quorum alike: SaslHandshake v0 and v1,
//! SaslAuthenticate v0 to v2, and re-authentication (KIP-368).
//!
//! Every frame of a client with `needs_admission` passes [`Connections::admit`] before any API sees it.
//!
//! Invariants:
//! - before authentication only one ApiVersions request is served; after a failure or the session's end,
//!   nothing;
//! - the principal of a connection is set once;
//! - an unauthenticated connection sends frames of at most `sasl.server.max.receive.size`, for at most
//!   `TIMEOUT_MS`.

mod external;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::net::SocketAddr;
use std::sync::Arc;

use protocol::client::api_versions::ApiVersionsResponse;
use protocol::client::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use protocol::client::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use protocol::header::RequestHeader;
use protocol::{ApiKey, ErrorCode, Message, Mono, Now, Reader};
use security::sasl::Mechanism;
use security::sasl::external::{Progress, Rejection, Spec};
use security::sasl::scram::Hash;
use security::sasl::server::{Exchange, Step};

use super::reply;
use super::{Connections, Reply};
use crate::messages::client::{Client, Traffic};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{ConnId, ListenerId, RequestRef};
use crate::messages::log::Level;
use crate::messages::moves::SaslSession;
use crate::messages::request_head::RequestHead;
use crate::node::Node;
use crate::node::authentication::ScramLookup;
use crate::node::log_limiter::MESSAGES_COUNT_MAX;
use crate::node::token_credentials::token_login;

/// How long a new connection may take to authenticate. Kafka waits for `connections.max.idle.ms`.
pub const TIMEOUT_MS: i64 = 60_000;
/// The least time between two re-authentications, as in Kafka.
const REAUTHENTICATION_INTERVAL_MS_MIN: i64 = 1_000;
/// How much of a name that a client has chosen is logged.
const LOGGED_CHARS_MAX: usize = 100;

/// The authentication state of one connection.
pub(super) struct Auth {
    state: State,
    /// The mechanism of the first successful authentication.
    mechanism: Option<Mechanism>,
    reauthenticated_at: Option<Mono>,
    /// When the connection is closed, unless it has authenticated by then.
    deadline: Mono,
    external: external::External,
}

enum State {
    Handshake {
        has_api_versions: bool,
    },
    /// After SaslHandshake v0 tokens are bare frames without a header.
    Exchange {
        mechanism: Mechanism,
        is_bare: bool,
        exchange: Exchange,
        lookup: ScramLookup,
    },
    Session {
        end: Mono,
    },
    /// The response waits for `connection.failed.authentication.delay.ms`; then the connection is closed.
    Failed {
        response: Vec<u8>,
    },
}

#[derive(PartialEq, Eq, Debug)]
pub enum Admission {
    /// The frame is an ordinary request.
    Serve,
    /// The frame was part of the authentication or was rejected: its request is complete, or starts again
    /// later.
    Done,
}

/// The result of processing a frame. A response is a whole frame.
enum Verdict {
    Serve,
    Respond(Vec<u8>),
    /// The frame is processed again after a job has passed this SASL token to the mechanism.
    Step(Arc<Spec>, Vec<u8>),
    /// Closes the connection after the delay, with this response unless it is empty.
    Fail {
        response: Vec<u8>,
        cause: Cow<'static, str>,
        user: Option<String>,
    },
    Expired,
    /// The frame is processed again after a job has derived this delegation token's credential.
    DeriveToken(Hash, String),
}

impl Connections {
    /// A client has connected.
    pub fn accept(
        &mut self,
        Now { mono: now, wall }: Now,
        node: &Node,
        (conn, listener, address): (ConnId, ListenerId, SocketAddr),
        effects: &mut Effects,
    ) {
        let needs_admission = node.listener(listener).protocol.has_sasl();
        let traffic = Traffic { connected_ms: wall.0, ..Traffic::default() };
        self.open(conn, Client { needs_admission, traffic, ..Client::new(listener, address) });
        if needs_admission && let Some(connection) = self.connections.get_mut(&conn) {
            let state = State::Handshake { has_api_versions: false };
            let deadline = now.after_ms(TIMEOUT_MS);
            connection.auth = Some(Box::new(Auth {
                state,
                mechanism: None,
                reauthenticated_at: None,
                deadline,
                external: Default::default(),
            }));
            self.auth_deadlines.push(Reverse((deadline, conn)));
            let size_max = node.authentication.listener(&node.listener(listener).name).receive_size_max;
            effects.push(Effect::LimitFrames { conn, size_max: Some(size_max) });
        }
    }

    /// The client has a TLS certificate. On a SASL_SSL listener the principal is still that of SASL.
    pub fn certify(&mut self, conn: ConnId, user: &str) {
        if let Some(client) = self.client_mut(conn).filter(|client| !client.needs_admission) {
            client.principal = format!("User:{user}").into();
        }
    }

    /// Decides whether a request that has started may be served.
    pub fn admit(
        &mut self,
        clocks: Now,
        node: &mut Node,
        request: RequestRef,
        frame: &[u8],
        effects: &mut Effects,
    ) -> Admission {
        let now = clocks.mono;
        let conn = request.conn;
        let from = effects.bytes.len();
        let Some(connection) = self.connections.get_mut(&conn) else { return Admission::Done };
        let (Some(auth), client) = (&mut connection.auth, &mut connection.client) else {
            return Admission::Serve;
        };
        let was_authenticated = auth.mechanism.is_some();
        let reply = match auth.step(clocks, node, client, frame) {
            Verdict::Serve => return Admission::Serve,
            Verdict::DeriveToken(hash, id) => {
                node.derive_token_credential(conn, hash, id, effects);
                connection.defer(conn, frame, effects);
                return Admission::Done;
            }
            Verdict::Respond(response) => {
                effects.bytes.extend_from_slice(&response);
                if !was_authenticated && auth.mechanism.is_some() {
                    effects.push(Effect::LimitFrames { conn, size_max: None });
                }
                if let State::Session { end: Mono::NEVER } = auth.state {
                    connection.auth = None;
                    client.needs_admission = false;
                }
                Reply::Bytes
            }
            Verdict::Fail { response, cause, user } => {
                auth.log_failure(now, node, client, &cause, user.as_deref(), effects);
                let delay_ms = node.identity.config.fixed.connection_failed_authentication_delay_ms;
                auth.state = State::Failed { response };
                auth.deadline = now.after_ms(delay_ms.into());
                self.auth_deadlines.push(Reverse((auth.deadline, conn)));
                connection.reject(conn, effects);
                Reply::Nothing
            }
            Verdict::Step(spec, token) => {
                let count = self.sasl_jobs_counts.entry(client.listener).or_default();
                if *count < external::JOBS_COUNT_MAX {
                    *count += 1;
                    auth.external.start_job(node, (conn, client.listener), spec, token, effects);
                    connection.defer(conn, frame, effects);
                    return Admission::Done;
                }
                // Clients retry after a closed connection, but not after SASL_AUTHENTICATION_FAILED.
                auth.log_failure(
                    now,
                    node,
                    client,
                    "too many authentications are in progress",
                    None,
                    effects,
                );
                Reply::Close
            }
            Verdict::Expired => {
                node.metrics.authentication(client.listener).expired += 1;
                let fields = || [client.fields(), vec![("principal", client.principal.to_string())]].concat();
                node.log_limiter.log(
                    now,
                    effects,
                    Level::Info,
                    "SASL session expired; closing the connection",
                    fields,
                );
                Reply::Close
            }
        };
        self.respond(request, reply, from, effects);
        Admission::Done
    }

    /// When [`Self::expire_auth`] may have something to do.
    #[must_use]
    pub fn auth_deadline(&self) -> Mono {
        self.auth_deadlines.peek().map_or(Mono::NEVER, |Reverse((deadline, _))| *deadline)
    }

    /// Closes the connections whose failure has been delayed long enough, and those that took too long to
    /// authenticate.
    pub fn expire_auth(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        while let Some(&Reverse((deadline, conn))) = self.auth_deadlines.peek()
            && deadline <= now
        {
            self.auth_deadlines.pop();
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            let Some(auth) = connection.auth.as_mut().filter(|auth| auth.deadline == deadline) else {
                continue;
            };
            let response = match std::mem::replace(&mut auth.state, State::Failed { response: Vec::new() }) {
                State::Failed { response } => response,
                // A connection that has sent nothing is probably a TCP health check, not a failed
                // authentication.
                State::Handshake { has_api_versions: false } => Vec::new(),
                _ => {
                    auth.log_failure(now, node, &connection.client, "timed out", None, effects);
                    Vec::new()
                }
            };
            connection.close_with(conn, &response, effects);
        }
    }
}

impl Auth {
    /// `None` while the client authenticates.
    pub(super) fn session(&self) -> Option<SaslSession> {
        let State::Session { end } = self.state else { return None };
        Some(SaslSession { mechanism: self.mechanism?, end, reauthenticated_at: self.reauthenticated_at })
    }

    /// Continues a session of another shard.
    pub(super) fn resume(SaslSession { mechanism, end, reauthenticated_at }: SaslSession) -> Self {
        Self {
            state: State::Session { end },
            mechanism: Some(mechanism),
            reauthenticated_at,
            deadline: Mono::NEVER,
            external: Default::default(),
        }
    }

    fn step(&mut self, clocks: Now, node: &mut Node, client: &mut Client, frame: &[u8]) -> Verdict {
        let now = clocks.mono;
        let reject =
            |cause: &'static str| Verdict::Fail { response: Vec::new(), cause: cause.into(), user: None };
        if let State::Exchange { is_bare: true, .. } = self.state {
            return self.on_token(clocks, node, client, None, frame);
        }
        let key = frame.first_chunk().and_then(|key| ApiKey::try_from(i16::from_be_bytes(*key)).ok());
        if let State::Session { end } = self.state {
            let is_allowed = |last: Mono| now >= last.after_ms(REAUTHENTICATION_INTERVAL_MS_MIN);
            if key != Some(ApiKey::SaslHandshake) || !self.reauthenticated_at.is_none_or(is_allowed) {
                return if now < end { Verdict::Serve } else { Verdict::Expired };
            }
            self.reauthenticated_at = Some(now);
        }
        let mut reader = Reader::new(frame);
        let (Some(key), Ok(header)) = (key, RequestHeader::decode(&mut reader)) else {
            return reject("malformed request");
        };
        client.set_id(header.client_id);
        let head = RequestHead { key, version: header.version, correlation_id: header.correlation_id };
        let is_supported = (key.info().min..=key.info().stable_max).contains(&head.version);
        match (&mut self.state, key) {
            (State::Handshake { has_api_versions: seen @ false }, ApiKey::ApiVersions) => {
                // A client whose ApiVersions version is unsupported may retry with a lower version.
                *seen = is_supported;
                Verdict::Serve
            }
            (State::Handshake { .. } | State::Session { .. }, ApiKey::SaslHandshake) if is_supported => {
                match SaslHandshakeRequest::decode(&mut reader, head.version) {
                    Ok(request) => self.on_handshake(node, client, head, &request.mechanism),
                    Err(_) => reject("malformed request"),
                }
            }
            (State::Exchange { .. }, ApiKey::SaslAuthenticate) if is_supported => {
                match SaslAuthenticateRequest::decode(&mut reader, head.version) {
                    Ok(request) => self.on_token(clocks, node, client, Some(head), &request.auth_bytes),
                    Err(_) => reject("malformed request"),
                }
            }
            (State::Exchange { .. }, ApiKey::ApiVersions | ApiKey::SaslHandshake) if is_supported => {
                out_of_order(head)
            }
            _ => reject("unexpected request during authentication; check the client's security.protocol"),
        }
    }

    fn on_handshake(&mut self, node: &Node, client: &Client, head: RequestHead, name: &str) -> Verdict {
        let listener = node.authentication.listener(&node.listener(client.listener).name);
        let enabled = || listener.enabled.iter().map(|enabled| enabled.mechanism);
        let mechanism = enabled().find(|mechanism| mechanism.name() == name);
        let error = if mechanism.is_some() { ErrorCode::None } else { ErrorCode::UnsupportedSaslMechanism };
        let mechanisms = enabled().map(|mechanism| mechanism.name().into()).collect();
        let response = frame(head, &SaslHandshakeResponse { error_code: error.code(), mechanisms });
        let cause = match mechanism {
            Some(mechanism) if self.mechanism.is_none_or(|first| first == mechanism) => {
                self.state = State::Exchange {
                    mechanism,
                    is_bare: head.version == 0,
                    exchange: Exchange::default(),
                    lookup: ScramLookup::default(),
                };
                return Verdict::Respond(response);
            }
            Some(_) => "re-authentication with another mechanism",
            None => "the client's mechanism is not in sasl.enabled.mechanisms",
        };
        Verdict::Fail { response, cause: cause.into(), user: None }
    }

    /// `head` is that of SaslAuthenticate, and `None` for a bare token.
    fn on_token(
        &mut self,
        Now { mono: now, wall }: Now,
        node: &mut Node,
        client: &mut Client,
        head: Option<RequestHead>,
        token: &[u8],
    ) -> Verdict {
        let fail = |message: String, cause, user| {
            let error_code = ErrorCode::SaslAuthenticationFailed.code();
            let body = SaslAuthenticateResponse {
                error_code,
                error_message: Some(message.into()),
                ..Default::default()
            };
            Verdict::Fail { response: head.map_or_default(|head| frame(head, &body)), cause, user }
        };
        let listener = node.authentication.listener(&node.listener(client.listener).name);
        let State::Exchange { mechanism, exchange, lookup, .. } = &mut self.state else {
            return Verdict::Expired;
        };
        let Some(enabled) = listener.enabled.iter().find(|enabled| enabled.mechanism == *mechanism) else {
            return fail("Authentication failed".into(), "the mechanism is no longer enabled".into(), None);
        };
        let mut delegated = None;
        if let Mechanism::Scram(hash) = *mechanism
            && let Some(id) = exchange.delegation_token(token)
        {
            if node.lacks_token_credential(hash, &id) {
                return Verdict::DeriveToken(hash, id);
            }
            delegated = token_login(&node.image, &id);
        }
        let uncommitted = node.authentication.uncommitted.as_ref().map(|log| &log.image);
        let credentials = |hash, name: &str, is_token: bool| match is_token {
            true => delegated.and(node.authentication.tokens.get(hash, name)),
            false => lookup.find(uncommitted, &node.image, hash, name),
        };
        let mut expires_at_ms = delegated.map(|(_, expires)| expires.0);
        let is_gssapi = *mechanism == Mechanism::Gssapi;
        let step = match listener.external.iter().find(|spec| spec.mechanism == *mechanism) {
            None => exchange.step(enabled, &credentials, &mut node.authentication.rng, token),
            Some(spec) if token.len() > external::TOKEN_SIZE_MAX => {
                let Rejection { message, cause } =
                    Rejection::new(spec.mechanism, "the SASL message is too large");
                return fail(message, cause.into(), None);
            }
            Some(spec) => match self.external.result.take() {
                None => return Verdict::Step(Arc::clone(spec), token.to_vec()),
                Some(Err(Rejection { message, cause })) => return fail(message, cause.into(), None),
                Some(Ok(Progress::Continue(token))) => Ok(Step::Continue(token)),
                Some(Ok(Progress::Authenticated { user, expires_at_ms: end })) => {
                    expires_at_ms = end;
                    Ok(Step::Authenticated { token: Vec::new(), user })
                }
            },
        };
        let (token, session_lifetime_ms) = match step {
            Err(failure) => return fail(failure.message, failure.cause.into(), failure.user),
            Ok(Step::Continue(token)) => (token, 0),
            Ok(Step::Authenticated { token, user }) => {
                let user = delegated.map_or(user, |(owner, _)| owner.to_owned());
                let principal = format!("User:{user}");
                if self.mechanism.is_some() && principal != client.principal {
                    let before = client.principal.replacen(':', ".", 1);
                    let message = format!(
                        "Cannot change principals during re-authentication from {before}: User.{user}"
                    );
                    return fail(message, "re-authentication as another user".into(), Some(user));
                }
                let counts = node.metrics.authentication(client.listener);
                if self.mechanism.is_some() {
                    counts.reauthenticated += 1;
                } else {
                    counts.authenticated += 1;
                }
                let left_ms = expires_at_ms.map(|at| at.saturating_sub(wall.0).max(0));
                let lifetime_ms =
                    Some(enabled.session_ms_max).filter(|ms| *ms > 0).into_iter().chain(left_ms).min();
                let end = lifetime_ms.map_or(Mono::NEVER, |ms| now.after_ms(ms));
                client.is_token_authenticated = delegated.is_some();
                client.principal = principal.into();
                self.mechanism = Some(*mechanism);
                self.state = State::Session { end };
                self.deadline = Mono::NEVER;
                (token, lifetime_ms.unwrap_or(0))
            }
        };
        Verdict::Respond(match head {
            Some(head) => {
                let error_message = Some("".into());
                let auth_bytes = token.into();
                frame(
                    head,
                    &SaslAuthenticateResponse {
                        error_code: 0,
                        error_message,
                        auth_bytes,
                        session_lifetime_ms,
                    },
                )
            }
            // GSSAPI ends with the client's token.
            None if is_gssapi && token.is_empty() => Vec::new(),
            None => [&(token.len() as u32).to_be_bytes(), &token[..]].concat(),
        })
    }

    fn log_failure(
        &self,
        now: Mono,
        node: &mut Node,
        client: &Client,
        cause: &str,
        user: Option<&str>,
        effects: &mut Effects,
    ) {
        let counts = node.metrics.authentication(client.listener);
        if self.mechanism.is_some() {
            counts.reauthentications_failed += 1;
        } else {
            counts.failed += 1;
        }
        let message = "SASL authentication failed; closing the connection";
        if node.log_limiter.admit(now, effects, (message, cause), MESSAGES_COUNT_MAX) {
            let listener = node.listener(client.listener).name.clone();
            let mut fields = vec![("listener", listener), ("client", client.address.to_string())];
            if let State::Exchange { mechanism, .. } = &self.state {
                fields.push(("mechanism", mechanism.to_string()));
            }
            fields.extend(user.map(|user| ("user", user.chars().take(LOGGED_CHARS_MAX).collect())));
            fields.push(("reason", cause.to_owned()));
            effects.log(Level::Info, message, fields);
        }
    }
}

/// Rejects an ApiVersions or SaslHandshake request that comes after the handshake.
fn out_of_order(head: RequestHead) -> Verdict {
    let error_code = ErrorCode::IllegalSaslState.code();
    let response = match head.key {
        ApiKey::ApiVersions => frame(head, &ApiVersionsResponse { error_code, ..Default::default() }),
        _ => frame(head, &SaslHandshakeResponse { error_code, ..Default::default() }),
    };
    Verdict::Fail { response, cause: "unexpected request after SaslHandshake".into(), user: None }
}

/// Empty if the response cannot be encoded, which only an overlong user name in an error message causes.
fn frame<'a>(head: RequestHead, body: &impl Message<'a>) -> Vec<u8> {
    let mut out = Vec::new();
    let from = reply::begin(&mut out, head);
    body.encode(&mut out, head.version)
        .and_then(|()| reply::end(&mut out, from, 0))
        .map_or(Vec::new(), |()| out)
}
