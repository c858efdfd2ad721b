//! Serves the web console on the admin listener. The crate `console` handles the requests; this module limits
//! their resource use.
//!
//! Invariants:
//! - the admin thread never waits for the console, and half of its connections stay free for probes and
//!   scrapers;
//! - while no console is open, only the histories of the day and of the lag have a thread and take samples.

mod alerts;
mod certificate;
mod clients;
pub mod config;
mod day;
mod discovery;
mod figures;
mod latest;
mod links;
mod nodes;
mod peers;
mod query;
mod readings;
mod sample;
pub mod session;
mod slow;

pub use peers::TIMEOUT as PEER_TIMEOUT;
pub use slow::api_named;

use crate::view::{Facts, Lifecycle};
use console::call::{Failure, Kind};
use console::config::Config;
use console::{Console, Peer, Response, Route};
use figures::Figures;
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use nodes::Nodes;
use query::Query;
use security::secret::Secret;
use shards::Observer;
use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::{sleep, timeout};

/// The most requests in flight, each counted from its headers until its response is sent. More are rejected.
const REQUESTS_COUNT_MAX: usize = super::connections::CONNECTIONS_MAX / 2;
/// Threads that wait for brokers. They inherit the admin thread's background priority.
const CLUSTER_THREADS_COUNT_MAX: usize = 8;
const NODE_THREADS_COUNT_MAX: usize = 2;
const BODY_SIZE_MAX: usize = 2 << 20;
/// The timeout for reading the body, and separately for getting a thread.
const WAIT_MAX: Duration = Duration::from_secs(10);
const EXPIRY_INTERVAL: Duration = Duration::from_mins(1);

pub struct Service {
    console: Arc<Console>,
    figures: Arc<Figures>,
    /// A peer must send one of these headers. Empty if peers are not served.
    peer_authorizations: Vec<Secret>,
    /// The query string of a peer's request for this node.
    peer_target: String,
    peer_threads: Arc<Semaphore>,
    requests: Arc<Semaphore>,
    cluster_threads: Arc<Semaphore>,
    node_threads: Arc<Semaphore>,
    is_expiry_scheduled: Rc<Cell<bool>>,
}

/// A response body that holds its request's permit until it is sent.
struct Counted {
    body: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Service {
    pub fn new(
        config: Config,
        view: &config::Config,
        observer: Observer,
        facts: &Arc<Facts>,
        lifecycle: Lifecycle,
    ) -> std::io::Result<Self> {
        let figures =
            Arc::new(Figures::new(observer.clone(), Arc::clone(facts), lifecycle, view.lag_interval));
        if view.authorization.is_some() {
            figures.maybe_start_lag_history();
        }
        let nodes = Nodes::new(view, Arc::clone(&figures), observer, facts);
        Ok(Self {
            console: Arc::new(Console::new(config, &facts.cluster, Box::new(nodes))?),
            figures,
            peer_authorizations: view.accepted_authorizations(&facts.cluster, facts.node_id),
            peer_target: peers::target(&facts.cluster, facts.node_id),
            peer_threads: Arc::new(Semaphore::new(NODE_THREADS_COUNT_MAX)),
            requests: Arc::new(Semaphore::new(REQUESTS_COUNT_MAX)),
            cluster_threads: Arc::new(Semaphore::new(CLUSTER_THREADS_COUNT_MAX)),
            node_threads: Arc::new(Semaphore::new(NODE_THREADS_COUNT_MAX)),
            is_expiry_scheduled: Rc::default(),
        })
    }

    pub fn has_sign_in(&self) -> bool {
        self.console.config().has_sign_in()
    }

    pub async fn serve(
        &self,
        request: Request<Incoming>,
        peer: Peer,
        admin_user: Option<String>,
    ) -> Response {
        let (head, body) = request.into_parts();
        let route = self.console.route(&head, peer);
        let Ok(permit) = Arc::clone(&self.requests).try_acquire_owned() else {
            return console::failure(&busy());
        };
        let response = match route {
            Route::Done(response) => response,
            Route::Job(mut job) => {
                job.admin_user = admin_user;
                let threads = if job.is_for_node() { &self.node_threads } else { &self.cluster_threads };
                let console = Arc::clone(&self.console);
                let work = move |body: &[u8]| Ok(console.run(job, body));
                self.run(threads, body, work).await.unwrap_or_else(|failure| console::failure(&failure))
            }
        };
        response.map(|body| Bytes::from_owner(Counted { body, _permit: permit }))
    }

    /// The `Authorization` headers that `path` accepts, if it is the path for peers and they are served.
    pub fn peer_authorizations(&self, path: &str) -> Option<&[Secret]> {
        (path == peers::PATH && !self.peer_authorizations.is_empty()).then_some(&self.peer_authorizations)
    }

    /// Serves the query of a peer that the caller has authenticated.
    pub async fn serve_peer(&self, request: Request<Incoming>) -> Response {
        if request.uri().query() != Some(&self.peer_target) {
            let why = format!("Its URL in {} leads to another node or cluster.", config::PEERS);
            return console::failure(&Failure::conflict(why));
        }
        let Ok(permit) = Arc::clone(&self.requests).try_acquire_owned() else {
            return console::failure(&busy());
        };
        self.console.mark_in_use();
        let figures = Arc::clone(&self.figures);
        let work = move |body: &[u8]| {
            let query =
                serde_json::from_slice(body).map_err(|_| Failure::invalid("The body is not JSON."))?;
            Ok(console::json(&figures.read(&Query::from_json(&query))?))
        };
        let response = self.run(&self.peer_threads, request.into_body(), work).await;
        let response = response.unwrap_or_else(|failure| console::failure(&failure));
        response.map(|body| Bytes::from_owner(Counted { body, _permit: permit }))
    }

    async fn run(
        &self,
        threads: &Arc<Semaphore>,
        body: Incoming,
        work: impl FnOnce(&[u8]) -> Result<Response, Failure> + Send + 'static,
    ) -> Result<Response, Failure> {
        let Ok(Ok(body)) = timeout(WAIT_MAX, Limited::new(body, BODY_SIZE_MAX).collect()).await else {
            return Err(Failure::invalid("The request's body is incomplete or larger than 2 MiB."));
        };
        let Ok(Ok(permit)) = timeout(WAIT_MAX, Arc::clone(threads).acquire_owned()).await else {
            return Err(busy());
        };
        self.maybe_schedule_expiry();
        // The job keeps its permit when the client disconnects, since it cannot be cancelled.
        let done = spawn_blocking(move || (work(&body.to_bytes()), permit)).await;
        done.map_err(|_| busy())?.0
    }

    fn maybe_schedule_expiry(&self) {
        if self.is_expiry_scheduled.replace(true) {
            return;
        }
        let console = Arc::clone(&self.console);
        let is_scheduled = Rc::clone(&self.is_expiry_scheduled);
        spawn_local(async move {
            loop {
                sleep(EXPIRY_INTERVAL).await;
                let console = Arc::clone(&console);
                if !spawn_blocking(move || console.expire()).await.unwrap_or(false) {
                    return is_scheduled.set(false);
                }
            }
        });
    }
}

/// The address to open on the node's own host.
pub fn url(mut address: SocketAddr, has_tls: bool) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
    }
    format!("{}://{address}/console/", if has_tls { "https" } else { "http" })
}

fn busy() -> Failure {
    Failure::new(Kind::Busy, "The console is serving too many requests. Try again.")
}
