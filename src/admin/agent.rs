//! The routes of Strimzi's agent: the broker state for the operator, and the pod's probes on loopback.
//!
//! They are served before the node starts, from a thread that touches no log dir and builds no scrape.
//! The probes are served even before the pod's Secrets are read, since a busy API server delays that.
//!
//! Invariants:
//! - a node that works on its log dirs at startup is live and in RECOVERY, so that nothing restarts it;
//! - a node that waits for the quorum is STARTING, so that the operator may restart it with a new config.

use crate::admin::server::{HttpResponse, json, text, unresponsive_error};
use crate::admin::{BACKLOG, connections};
use crate::log;
use crate::view::{Lifecycle, State, check_liveness};
use console::Peer;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Method, Request, StatusCode};
use serde::Serialize;
use shards::{ListenerTls, Observer};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};

pub const LIVE: &str = "/v1/live";
pub const READY: &str = "/v1/ready";
const BROKER_STATE: &str = "/v1/broker-state";
const TOKEN_CHECKS_MAX: usize = 4;

/// Validates a bearer token, and may block. The error is the reason for the log.
pub type TokenCheck = Arc<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

/// How the operator authenticates.
pub struct Security {
    pub tls: Option<Arc<ListenerTls>>,
    pub token_check: Option<TokenCheck>,
}

pub struct Agent {
    /// Unset while the log dirs are formatted, locked and scanned.
    node: OnceLock<Node>,
    /// The permits that enforce [`TOKEN_CHECKS_MAX`].
    token_checks: Arc<Semaphore>,
}

struct Node {
    observer: Observer,
    lifecycle: Lifecycle,
    is_broker: bool,
}

/// The operator rejects unknown fields, and numbers beyond 32 bits.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BrokerState {
    broker_state: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_state: Option<RecoveryState>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RecoveryState {
    remaining_logs_to_recover: i32,
    remaining_segments_to_recover: i32,
}

impl Agent {
    /// Opens both listeners, and serves until the process ends. The operator's connections are accepted only
    /// once the returned sender has delivered how to authenticate them.
    pub fn start(
        operator: SocketAddr,
        probes: SocketAddr,
    ) -> io::Result<(Arc<Self>, oneshot::Sender<Security>)> {
        let token_checks = Arc::new(Semaphore::new(TOKEN_CHECKS_MAX));
        let agent = Arc::new(Self { node: OnceLock::new(), token_checks });
        let (sender, security) = oneshot::channel::<Security>();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (operator, probes) = {
            let _context = runtime.enter();
            (listen(operator)?, listen(probes)?)
        };
        let for_operator = Arc::clone(&agent);
        let for_probes = Arc::clone(&agent);
        std::thread::Builder::new().name("agent".into()).spawn(move || {
            let tasks = tokio::task::LocalSet::new();
            tasks.spawn_local(async move {
                let Ok(security) = security.await else { return };
                let tls = security.tls.clone();
                let route =
                    async move |request, peer| for_operator.serve_operator(&security, request, peer).await;
                connections::accept(operator, tls, route).await;
            });
            let route = async move |request, _| for_probes.serve_probe(request).await;
            tasks.spawn_local(connections::accept(probes, None, route));
            runtime.block_on(tasks);
        })?;
        Ok((agent, sender))
    }

    pub fn on_started(&self, observer: &Observer, lifecycle: &Lifecycle, is_broker: bool) {
        self.node.get_or_init(|| Node {
            observer: observer.clone(),
            lifecycle: lifecycle.clone(),
            is_broker,
        });
    }

    async fn serve_operator(
        &self,
        security: &Security,
        request: Request<Incoming>,
        peer: Peer,
    ) -> HttpResponse {
        if security.tls.is_some() && !peer.has_tls {
            return text(StatusCode::FORBIDDEN, "use HTTPS");
        }
        if let Err(reason) = self.check_token(security, request.headers().get(AUTHORIZATION)).await {
            log::debug(
                "HTTP authentication failed",
                &[("listener", &"agent"), ("client", &peer.address), ("reason", &reason)],
            );
            let mut response =
                text(StatusCode::UNAUTHORIZED, "the token of an allowed service account is required");
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            return response;
        }
        match (request.method(), request.uri().path().trim_end_matches('/')) {
            (&Method::GET, BROKER_STATE) => json(&console::api::to_json(&self.broker_state()), None),
            _ => text(StatusCode::NOT_FOUND, "there is only GET /v1/broker-state"),
        }
    }

    async fn check_token(&self, security: &Security, header: Option<&HeaderValue>) -> Result<(), String> {
        let Some(check) = security.token_check.clone() else { return Ok(()) };
        let token = header.and_then(|header| header.to_str().ok()?.strip_prefix("Bearer "));
        let token = token.ok_or("no bearer token")?.trim().to_owned();
        let permit = Arc::clone(&self.token_checks).acquire_owned().await;
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            check(&token)
        });
        checked.await.map_err(|error| error.to_string())?
    }

    fn broker_state(&self) -> BrokerState {
        let node = self.node.get();
        let counts = match node.map(|node| (node.lifecycle.state(), node.observer.remaining_recovery())) {
            // Nothing has been counted yet.
            None => [0, 0],
            Some((State::Starting, (logs @ 1.., segments))) => [logs, segments],
            Some((state, _)) => {
                return BrokerState { broker_state: state.broker_state(false), recovery_state: None };
            }
        };
        let [logs, segments] = counts.map(|count| i32::try_from(count).unwrap_or(i32::MAX));
        let progress =
            RecoveryState { remaining_logs_to_recover: logs, remaining_segments_to_recover: segments };
        BrokerState { broker_state: State::Starting.broker_state(true), recovery_state: Some(progress) }
    }

    async fn serve_probe(&self, request: Request<Incoming>) -> HttpResponse {
        let passed = text(StatusCode::NO_CONTENT, "");
        let failed = |reason| text(StatusCode::SERVICE_UNAVAILABLE, reason);
        let node = self.node.get().map(|node| (node, node.lifecycle.state()));
        match (request.uri().path().trim_end_matches('/'), node) {
            (LIVE, Some((node, State::Ready))) => match check_liveness(&node.observer).await {
                Ok(()) => passed,
                Err(silent) => unresponsive_error(&silent),
            },
            (LIVE, _) => passed,
            (READY, Some((_, State::Stopping))) => failed("stopping"),
            // A controller is ready without a quorum, or the operator could not bring a majority back.
            (READY, Some((node, _))) if !node.is_broker => passed,
            (READY, Some((node, _))) if node.observer.are_all_shards_stuck() => {
                failed("all shards are stuck")
            }
            (READY, Some((_, State::Ready))) => passed,
            (READY, _) => failed("starting"),
            _ => text(StatusCode::NOT_FOUND, "there are /v1/live and /v1/ready"),
        }
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = shards::listen(address, BACKLOG, None);
    TcpListener::from_std(socket.map_err(|error| io::Error::other(format!("{address}: {error}")))?.into())
}
