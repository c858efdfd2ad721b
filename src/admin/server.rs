//! Routes the admin server's HTTP requests.

mod agents;

use crate::admin::access::{Access, Denial, check_peer, node_suffix};
use crate::admin::console::Service;
use crate::admin::java::sockets::Jmx;
use crate::admin::listener::{ADMIN, Keys, Listener, REPORTER};
use crate::admin::reporter::Reporter;
use crate::admin::{connections, host, java, jmx};
use crate::log;
use crate::metrics::history::History;
use crate::metrics::mbeans::filter;
use crate::metrics::{jolokia, prometheus};
use crate::view::{Facts, Lifecycle, Parts, State, Unresponsive, View, check_liveness, lag};
use console::{Console, Peer};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode};
use serde_json::Value;
use shards::{ListenerTls, Observer};
use std::cell::{Cell, RefCell};
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

/// Bounds the responses in flight whose size grows with the partition count. Further requests wait.
const LARGE_RESPONSES_MAX: usize = 8;
const BODY_SIZE_MAX: usize = 1 << 20;
/// Once a bulk response has this size, its remaining requests fail. The allowance for each topic and replica
/// is over twice the size of all its beans.
const BULK_SIZE_MAX: usize = 16 << 20;
const BULK_ALLOWANCE_SIZE: usize = 4 << 10;
/// At most one failed authentication is logged in this time.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(1);
const WRONG_SECRET: &str = "wrong corelog.console.peers.secret";

const ROUTES: &str = "there are /metrics, /live, /ready and /jolokia/";
const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json; charset=utf-8";

pub type HttpResponse = Response<Full<Bytes>>;

/// The state that all connections share.
pub struct Server {
    observer: Observer,
    facts: Arc<Facts>,
    lifecycle: Lifecycle,
    lag: lag::Monitor,
    reporter: RefCell<Reporter>,
    filter: RefCell<filter::Source>,
    /// Locked while a view is taken, so that each shard has at most one query in flight.
    history: Mutex<History>,
    /// Whether `/ready?replicated` has succeeded since the start.
    was_replicated: Cell<bool>,
    /// Locked while a snapshot is taken, so that waiting clients share it.
    latest_beans: Mutex<Option<agents::Latest>>,
}

/// The state that the connections of one listener share.
pub struct Endpoint {
    config: Listener,
    tls: Option<Arc<ListenerTls>>,
    /// `None` on the reporter's listener, and if the console is off. The metrics listener serves only peers.
    console: Option<Rc<Service>>,
    /// The admin listener on localhost, if the reporter or an agent has its port.
    local: Option<Box<Endpoint>>,
    /// Set on the port of the JMX exporter or of Jolokia, in place of the listener's routes, users and TLS.
    agent: Option<java::Http>,
    /// The JMX exporter, if its options name the port of this listener.
    exporter: Option<java::Http>,
    /// An agent names the port of this listener, and restricts access in a way that cannot be honoured.
    is_locked: bool,
    failure_logged_at: Cell<Option<Instant>>,
    /// The permits that enforce [`LARGE_RESPONSES_MAX`].
    capacity: Arc<Semaphore>,
}

/// A large response, which holds its permit until it is sent.
struct Large {
    text: String,
    _permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Large {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl Endpoint {
    pub fn new(config: Listener, tls: Option<Arc<ListenerTls>>, console: Option<Rc<Service>>) -> Self {
        let capacity = Arc::new(Semaphore::new(LARGE_RESPONSES_MAX));
        let failure_logged_at = Cell::new(None);
        Self {
            config,
            tls,
            console,
            local: None,
            agent: None,
            exporter: None,
            is_locked: false,
            failure_logged_at,
            capacity,
        }
    }

    pub fn of_agent(address: &str, agent: java::Http) -> Self {
        let keys = agent.keys();
        let address = address.to_owned();
        let tls = agent.tls.clone();
        let config = Listener { keys, address, tls: None, users: Default::default(), has_jolokia: false };
        Self { agent: Some(agent), ..Self::new(config, tls, None) }
    }

    /// Adds what the agents that name this listener's port ask for.
    pub fn with_agents(mut self, ports: &[java::Port]) -> Self {
        for port in ports {
            match &port.state {
                java::State::Http(http, java::Sharing::Within(keys)) if *keys == self.config.keys => {
                    self.exporter = Some(http.clone());
                }
                java::State::Locked(_, keys) if *keys == self.config.keys => self.is_locked = true,
                _ => {}
            }
        }
        self
    }

    pub fn listener_of(&self, keys: &Keys) -> Option<&Listener> {
        Some(&self.config).filter(|config| config.keys == keys)
    }

    pub fn has_port_of(&self, other: &Listener) -> bool {
        *self.config.keys == REPORTER && self.config.overlaps(other)
    }

    pub fn share_with(&mut self, local: Endpoint) {
        self.local = Some(Box::new(local));
    }

    /// Only 127.0.0.1 is local, since a service mesh may forward remote requests from 127.0.0.6.
    fn for_client(&self, client: SocketAddr) -> &Endpoint {
        self.local.as_deref().filter(|_| client.ip().to_canonical() == Ipv4Addr::LOCALHOST).unwrap_or(self)
    }

    fn deny(&self, denial: &Denial, client: SocketAddr, suffix: &str) -> HttpResponse {
        if *denial == Denial::NeedsTls {
            return text(StatusCode::FORBIDDEN, "use HTTPS: only /live and /ready are served without TLS");
        }
        let is_peer = *denial == Denial::WrongSecret;
        let is_due = self.failure_logged_at.get().is_none_or(|at| at.elapsed() > FAILURE_LOG_INTERVAL);
        if *denial != Denial::NoCredentials && is_due {
            self.failure_logged_at.set(Some(Instant::now()));
            let reason = if is_peer { WRONG_SECRET } else { "unknown user or wrong password" };
            log::info(
                "HTTP authentication failed",
                &[("listener", &self.config.keys.name), ("client", &client), ("reason", &reason)],
            );
        }
        if is_peer {
            return text(StatusCode::UNAUTHORIZED, WRONG_SECRET);
        }
        let exporter = self.exporter.as_ref().filter(|_| self.config.users.is_empty());
        let users = exporter.map_or(self.config.keys, java::Http::keys).users;
        let mut response = text(StatusCode::UNAUTHORIZED, &format!("a user of {users} is required{suffix}"));
        let challenge = HeaderValue::from_static("Basic realm=\"corelog\", charset=\"UTF-8\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        response
    }

    /// Waits for a permit to build a large response.
    async fn capacity(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.capacity).acquire_owned().await.ok()
    }
}

impl Server {
    pub fn new(
        observer: Observer,
        facts: Arc<Facts>,
        lifecycle: Lifecycle,
        lag: lag::Monitor,
        reporter: Reporter,
        filter: filter::Source,
    ) -> Server {
        Server {
            observer,
            facts,
            lifecycle,
            lag,
            reporter: RefCell::new(reporter),
            filter: RefCell::new(filter),
            history: Mutex::default(),
            was_replicated: Cell::new(false),
            latest_beans: Mutex::default(),
        }
    }

    /// Serves until the process ends. Returns only if it cannot start, or has no listener.
    pub fn run(
        self,
        endpoints: Vec<(std::net::TcpListener, Endpoint)>,
        jmx: Option<Jmx>,
    ) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let plane = Rc::new(self);
        let tasks = tokio::task::LocalSet::new();
        runtime.block_on(async {
            for (listener, endpoint) in endpoints {
                let listener = tokio::net::TcpListener::from_std(listener)?;
                let exporter =
                    endpoint.agent.iter().chain(&endpoint.exporter).find(|it| it.rules().is_some());
                let of_exporter = exporter.and_then(|it| it.tls.clone());
                if let Some(tls) = &of_exporter {
                    tasks.spawn_local(java::reload_on_change(Arc::clone(tls)));
                }
                let tls =
                    endpoint.tls.clone().or(of_exporter).or_else(|| endpoint.local.as_ref()?.tls.clone());
                let plane = Rc::clone(&plane);
                let route = async move |request, peer| match &endpoint.agent {
                    Some(agent) => plane.serve_agent(&endpoint, agent, request, peer).await,
                    None => plane.serve(&endpoint, request, peer).await,
                };
                tasks.spawn_local(connections::accept(listener, tls, route));
            }
            if let Some(Jmx { sockets, connector, seed }) = jmx {
                let port = sockets.last().expect("the registry has a socket").local_addr()?.port();
                let service = Rc::new(jmx::Service::new(Rc::clone(&plane), connector, port, &seed));
                for socket in sockets {
                    tasks.spawn_local(jmx::accept(
                        tokio::net::TcpListener::from_std(socket)?,
                        Rc::clone(&service),
                    ));
                }
            }
            tasks.await;
            Ok(())
        })
    }

    async fn serve(&self, endpoint: &Endpoint, request: Request<Incoming>, peer: Peer) -> HttpResponse {
        let endpoint = endpoint.for_client(peer.address);
        let lacks_tls = endpoint.tls.is_some() && !peer.has_tls;
        let path = request.uri().path();
        let console =
            endpoint.console.as_deref().filter(|_| *endpoint.config.keys == ADMIN && Console::serves(path));
        let access =
            if console.is_some_and(Service::has_sign_in) { Access::SignIn } else { Access::of(path) };
        let authorization = request.headers().get(AUTHORIZATION).map(HeaderValue::as_bytes);
        if let Some(service) = &endpoint.console
            && let Some(accepted) = service.peer_authorizations(path)
        {
            return match check_peer(accepted, lacks_tls, authorization) {
                Ok(()) => service.serve_peer(request).await.map(Full::new),
                Err(denial) => endpoint.deny(&denial, peer.address, ""),
            };
        }
        match (access.check(&endpoint.config.users, lacks_tls, authorization), console) {
            (Ok(()), Some(console)) => {
                if access != Access::SignIn
                    && !peer.is_local(request.headers())
                    && let Some(rejection) = endpoint.rejection_for_agents(&request, &peer).await
                {
                    return rejection;
                }
                let user = authorization.and_then(|header| endpoint.config.users.find(header));
                console.serve(request, peer, user).await.map(Full::new)
            }
            (Ok(()), None) => match endpoint.rejection_for_agents(&request, &peer).await {
                Some(rejection) => rejection,
                None => self.response(endpoint, request).await,
            },
            (Err(denial), Some(_)) => {
                endpoint.deny(&denial, peer.address, &node_suffix(&self.facts.cluster, self.facts.node_id))
            }
            (Err(denial), None) => endpoint.deny(&denial, peer.address, ""),
        }
    }

    async fn response(&self, endpoint: &Endpoint, request: Request<Incoming>) -> HttpResponse {
        let path = request.uri().path().to_owned();
        let is_get = matches!(*request.method(), Method::GET | Method::HEAD);
        match path.trim_end_matches('/') {
            "/metrics" if is_get => match endpoint.exporter.as_ref().and_then(java::Http::rules) {
                Some(rules) => self.export(endpoint, rules, true, request.headers()).await,
                None => self.metrics(endpoint).await,
            },
            "/live" if is_get => match check_liveness(&self.observer).await {
                Ok(()) => text(StatusCode::OK, "live"),
                Err(silent) => unresponsive_error(&silent),
            },
            "/ready" if is_get => match self.lifecycle.state() {
                State::Ready if self.observer.are_all_shards_stuck() => {
                    text(StatusCode::SERVICE_UNAVAILABLE, "all shards are stuck")
                }
                State::Ready if request.uri().query() == Some("replicated") => self.replicated().await,
                State::Ready => text(StatusCode::OK, "ready"),
                State::Starting => text(StatusCode::SERVICE_UNAVAILABLE, "starting"),
                State::Stopping => text(StatusCode::SERVICE_UNAVAILABLE, "stopping"),
            },
            _ if !endpoint.config.has_jolokia => {
                text(StatusCode::NOT_FOUND, "there are /metrics, /live and /ready")
            }
            _ => match below("/jolokia", &path) {
                Some(rest) => {
                    self.jolokia_response(endpoint, rest, jolokia::Options::default(), request).await
                }
                None => text(StatusCode::NOT_FOUND, ROUTES),
            },
        }
    }

    /// `rest` is the path after Jolokia's context.
    async fn jolokia_response(
        &self,
        endpoint: &Endpoint,
        rest: &str,
        defaults: jolokia::Options,
        request: Request<Incoming>,
    ) -> HttpResponse {
        match *request.method() {
            // Telegraf posts to `/jolokia/read`; the path of a POST is ignored.
            Method::POST => self.jolokia_body(endpoint, defaults, request).await,
            Method::GET | Method::HEAD => {
                let call = jolokia::of_get(rest, request.uri().query().unwrap_or_default(), defaults);
                let capacity = endpoint.capacity().await;
                respond(StatusCode::OK, JSON, self.jolokia(vec![call], false).await, capacity)
            }
            _ => text(StatusCode::NOT_FOUND, ROUTES),
        }
    }

    /// Serves `/ready?replicated`, which paces a rolling restart. After its first success it keeps
    /// succeeding, so that one broker's failure does not make all brokers unready.
    async fn replicated(&self) -> HttpResponse {
        if !self.was_replicated.get() {
            let view = match self.take_view(&*self.history.lock().await, Parts::default()).await {
                Ok(view) => view,
                Err(silent) => return unresponsive_error(&silent),
            };
            // As in Kafka's metric, a replica that a reassignment is adding does not count.
            let lagging =
                view.image.partitions().filter(|(.., it)| it.isr.len() + it.adding.len() < it.replicas.len());
            if let count @ 1.. = lagging.count() {
                return text(
                    StatusCode::SERVICE_UNAVAILABLE,
                    &format!("under-replicated partitions: {count}"),
                );
            }
            self.was_replicated.set(true);
        }
        text(StatusCode::OK, "ready")
    }

    async fn metrics(&self, endpoint: &Endpoint) -> HttpResponse {
        let capacity = endpoint.capacity().await;
        let reporter = (*endpoint.config.keys == REPORTER).then_some(&self.reporter);
        let parts = reporter.map_or(Parts::ALL, |it| it.borrow().parts());
        let host = if reporter.is_none() { host::metrics().await } else { String::new() };
        let lag = self.lag(parts).await;
        let mut history = self.history.lock().await;
        match self.take_view(&history, parts).await {
            Ok(view) => {
                let view = View { lag, ..view };
                let label_text = match reporter {
                    Some(reporter) => reporter.borrow_mut().text(&view, &history),
                    None => prometheus::text(&view, &history) + &host,
                };
                history.keep(view);
                respond(StatusCode::OK, prometheus::CONTENT_TYPE, label_text, capacity)
            }
            Err(silent) => unresponsive_error(&silent),
        }
    }

    /// Called without the lock of the history, so that a slow broker delays no probe.
    async fn lag(&self, parts: Parts) -> Arc<lag::Lags> {
        if parts.lag && self.lifecycle.state() == State::Ready {
            self.lag.read().await
        } else {
            Arc::default()
        }
    }

    async fn take_view(&self, history: &History, parts: Parts) -> Result<View, Unresponsive> {
        View::take(&self.observer, &self.facts, self.lifecycle.state(), parts, history.last()).await
    }

    async fn jolokia_body(
        &self,
        endpoint: &Endpoint,
        defaults: jolokia::Options,
        request: Request<Incoming>,
    ) -> HttpResponse {
        let query = request.uri().query().unwrap_or_default().to_owned();
        let Ok(body) = Limited::new(request.into_body(), BODY_SIZE_MAX).collect().await else {
            return text(StatusCode::PAYLOAD_TOO_LARGE, "a body of at most a mebibyte");
        };
        let capacity = endpoint.capacity().await;
        match jolokia::of_body(&body.to_bytes(), &query, defaults) {
            Ok((calls, is_bulk)) => {
                respond(StatusCode::OK, JSON, self.jolokia(calls, is_bulk).await, capacity)
            }
            Err(rejection) => json(&jolokia::error_response(None, &rejection), capacity),
        }
    }

    /// Serves all requests from one view, and returns the body.
    async fn jolokia(
        &self,
        calls: Vec<Result<jolokia::Call, jolokia::RequestError>>,
        is_bulk: bool,
    ) -> String {
        // Topic counters are always included, since this view may be stored as the baseline for later topic
        // rates.
        let first = Parts { topics: true, ..Parts::default() };
        let parts = calls.iter().flatten().fold(first, |parts, call| parts.and(call.operation.parts()));
        let lag = self.lag(parts).await;
        let mut history = self.history.lock().await;
        let view = self.take_view(&history, parts).await.map(|view| View { lag, ..view });
        let filter = view.as_ref().map_or_default(|view| self.filter.borrow_mut().filter(view));
        let count = view.as_ref().map_or(0, |view| view.topics.len() + view.partitions.len());
        let size_max = BULK_SIZE_MAX + count * BULK_ALLOWANCE_SIZE;
        let mut body = String::from(if is_bulk { "[" } else { "" });
        for (index, operation) in calls.into_iter().enumerate() {
            let reject = |operation, class, why| jolokia::error_response(operation, &(500, class, why));
            let response = match (&view, operation) {
                (_, Err(rejection)) => jolokia::error_response(None, &rejection),
                (Ok(_), Ok(operation)) if body.len() > size_max => reject(
                    Some(&operation),
                    "java.lang.IllegalStateException",
                    "too much asked for at once".to_owned(),
                ),
                (Ok(view), Ok(operation)) => operation.response(view, &history, &filter),
                (Err(Unresponsive(core)), Ok(operation)) => {
                    let why = format!("core {core} does not answer");
                    reject(Some(&operation), "java.util.concurrent.TimeoutException", why)
                }
            };
            body += if index > 0 { "," } else { "" };
            body += &response.to_string();
            // Lets liveness probes run in between.
            tokio::task::yield_now().await;
        }
        if let Ok(view) = view {
            history.keep(view);
        }
        body + if is_bulk { "]" } else { "" }
    }
}

/// The rest of a path that is `context` or lies below it.
fn below<'a>(context: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(context).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn respond(
    status: StatusCode,
    kind: &'static str,
    text: String,
    capacity: Option<OwnedSemaphorePermit>,
) -> HttpResponse {
    let mut response = Response::new(Full::new(Bytes::from_owner(Large { text, _permit: capacity })));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

pub fn text(status: StatusCode, line: &str) -> HttpResponse {
    respond(status, TEXT, format!("{line}\n"), None)
}

pub fn json(value: &Value, capacity: Option<OwnedSemaphorePermit>) -> HttpResponse {
    respond(StatusCode::OK, JSON, value.to_string(), capacity)
}

pub fn unresponsive_error(Unresponsive(core): &Unresponsive) -> HttpResponse {
    text(StatusCode::SERVICE_UNAVAILABLE, &format!("core {core} does not answer"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_port_serves_the_admin_routes_to_localhost_only() {
        let admin = crate::settings::tests::with("", &[]).admin.unwrap();
        let reporter = Listener { keys: &REPORTER, address: "0.0.0.0:9404".into(), ..admin.clone() };
        let mut endpoint = Endpoint::new(reporter, None, None);
        assert!(endpoint.has_port_of(&admin));
        endpoint.share_with(Endpoint::new(admin, None, None));
        let clients = ["127.0.0.1:1", "[::ffff:127.0.0.1]:1", "127.0.0.6:1", "192.0.2.1:1"];
        let names = clients.map(|client| endpoint.for_client(client.parse().unwrap()).config.keys.name);
        assert_eq!(names, ["admin", "admin", "reporter", "reporter"]);
    }
}
