//! Requests figures from the nodes in `corelog.console.peers` and from those that `discovery.rs` finds, and
//! caches their responses.
//!
//! Invariants:
//! - a caller never waits for a peer's figures: it gets the last response, and a thread requests the next;
//! - the cache key is the whole query with its grants, so only viewers with equal grants share a response;
//! - only addresses from a node's config file are contacted, and only those in this node's get the secret.

use super::config::{Config, SECRET};
use super::discovery::Discovery;
use super::latest::Latest;
use crate::view::inter_broker::InterBroker;
use console::api::session::ErrorResponse;
use hyper::Uri;
use security::secret::Secret;
use serde_json::Value;
use shards::Observer;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tls::http::Client;

/// The path to which a query is posted, on the admin and the metrics listener.
pub const PATH: &str = "/peer/figures";
pub const TIMEOUT: Duration = Duration::from_secs(4);
/// Just below the page's shortest polling interval.
const REFRESH_AGE: Duration = Duration::from_millis(800);
const AGE_MAX: Duration = Duration::from_secs(15);
/// For the URL of a new broker. A later call gets one that takes longer.
const DISCOVERY_WAIT_MAX: Duration = Duration::from_millis(500);
/// This bound and the next are per peer.
const IN_FLIGHT_COUNT_MAX: usize = 6;
const ENTRIES_COUNT_MAX: usize = 32;
const RESPONSE_SIZE_MAX: usize = 2 << 20;

/// A peer's figures, or why there are none. They reach the page as they are, with the fields of a later
/// release.
pub type Outcome = Result<Value, String>;
/// Returns the certificates to trust, in PEM; empty for the public root CAs.
pub type Trust = Box<dyn Fn() -> String + Send + Sync>;

pub struct Peers {
    cluster_id: Arc<str>,
    config: Arc<Config>,
    listed: BTreeMap<i32, Arc<Peer>>,
    found: Arc<Mutex<BTreeMap<i32, Arc<Peer>>>>,
    /// `None` without the secret.
    discovery: Option<Arc<Mutex<Discovery>>>,
    discovered: Latest<()>,
    transport: Arc<Transport>,
}

struct Peer {
    url: String,
    authorization: Secret,
    cache: Mutex<Cache>,
}

/// Entries by query.
#[derive(Default)]
struct Cache(BTreeMap<Arc<str>, Entry>);

struct Entry {
    requested_at: Instant,
    is_in_flight: bool,
    last: Option<Outcome>,
}

struct Transport {
    trust: Trust,
    /// The client, with the certificates that it was built for.
    client: Mutex<Option<(String, Arc<Client>)>>,
}

impl Peers {
    pub fn new(config: &Config, cluster_id: &str, own_id: i32, trust: Trust) -> Self {
        let listed = config.peers.iter().filter(|(id, _)| **id != own_id);
        let listed = listed.map(|(&id, url)| (id, Arc::new(Peer::listed(config, cluster_id, id, url))));
        let transport = Arc::new(Transport { trust, client: Mutex::default() });
        Self {
            cluster_id: cluster_id.into(),
            config: Arc::new(config.clone()),
            listed: listed.collect(),
            found: Arc::default(),
            discovery: config
                .authorization
                .as_ref()
                .map(|_| Arc::new(Mutex::new(Discovery::new(config, own_id)))),
            discovered: Latest::new(),
            transport,
        }
    }

    /// Looks for brokers that have joined or left, and returns the ids of all peers. It may block briefly.
    pub fn ids(&self, observer: &Observer) -> Vec<i32> {
        if let Some(discovery) = self.discovery.clone() {
            let observer = observer.clone();
            let cluster_id = Arc::clone(&self.cluster_id);
            let config = Arc::clone(&self.config);
            let found = Arc::clone(&self.found);
            self.discovered.get(DISCOVERY_WAIT_MAX, move || {
                let Some(cluster) = InterBroker::read(&observer) else { return };
                let urls = lock(&discovery).refresh(&cluster);
                let mut found = lock(&found);
                let mut before = std::mem::take(&mut *found);
                for (id, url) in urls {
                    let peer = Peer::found(&config, &cluster_id, id, &url);
                    let same = before.remove(&id).filter(|it| it.url == peer.url);
                    found.insert(id, same.unwrap_or_else(|| Arc::new(peer)));
                }
            });
        }
        self.listed.keys().chain(lock(&self.found).keys()).copied().collect()
    }

    /// `None` while the first response to this query is pending.
    pub fn get(&self, id: i32, query: &Arc<str>) -> Option<Outcome> {
        let peer = &self.listed.get(&id).cloned().or_else(|| lock(&self.found).get(&id).cloned())?;
        let mut cache = lock(&peer.cache);
        if cache.begin(Instant::now(), query) {
            let peer = Arc::clone(peer);
            let transport = Arc::clone(&self.transport);
            let body = Arc::clone(query);
            let request = move || {
                let outcome = transport.request(&peer, &body);
                lock(&peer.cache).complete(&body, outcome);
            };
            if let Err(error) = std::thread::Builder::new().name("console-peer".into()).spawn(request) {
                cache.complete(query, Err(error.to_string()));
            }
        }
        cache.0.get(query)?.last.clone()
    }

    pub fn release(&self) {
        for peer in self.listed.values().chain(lock(&self.found).values()) {
            lock(&peer.cache).0.retain(|_, entry| entry.is_in_flight);
        }
    }
}

impl Peer {
    fn listed(config: &Config, cluster_id: &str, id: i32, url: &Uri) -> Self {
        Self::new(cluster_id, id, url, config.authorization.clone().unwrap_or_default())
    }

    /// A broker that names its own URL may not have the secret, and must not learn it.
    fn found(config: &Config, cluster_id: &str, id: i32, url: &Uri) -> Self {
        Self::new(cluster_id, id, url, config.authorization_for(cluster_id, id, url).unwrap_or_default())
    }

    fn new(cluster_id: &str, id: i32, url: &Uri, authorization: Secret) -> Self {
        let url = format!("{}{PATH}?{}", url.to_string().trim_end_matches('/'), target(cluster_id, id));
        Self { url, authorization, cache: Mutex::default() }
    }
}

impl Cache {
    /// Returns whether the caller must send the query, and then call `complete`.
    fn begin(&mut self, now: Instant, query: &Arc<str>) -> bool {
        self.0.retain(|_, entry| {
            let is_recent = now - entry.requested_at < AGE_MAX;
            // Resolving a host name has no timeout.
            if !is_recent {
                entry.last = Some(Err("timed out".to_owned()));
            }
            is_recent || entry.is_in_flight
        });
        let is_due =
            self.0.get(query).is_none_or(|it| !it.is_in_flight && now - it.requested_at >= REFRESH_AGE);
        if !is_due || self.0.values().filter(|it| it.is_in_flight).count() >= IN_FLIGHT_COUNT_MAX {
            return false;
        }
        let last = self.0.remove(query).and_then(|entry| entry.last);
        if self.0.len() >= ENTRIES_COUNT_MAX {
            let oldest = self.0.values().filter(|it| !it.is_in_flight).map(|it| it.requested_at).min();
            self.0.retain(|_, it| it.is_in_flight || Some(it.requested_at) != oldest);
        }
        self.0.insert(Arc::clone(query), Entry { requested_at: now, is_in_flight: true, last });
        true
    }

    fn complete(&mut self, query: &str, outcome: Outcome) {
        if let Some(entry) = self.0.get_mut(query) {
            entry.is_in_flight = false;
            entry.last = Some(outcome);
        }
    }
}

impl Transport {
    fn request(&self, peer: &Peer, query: &str) -> Outcome {
        let authorization = String::from_utf8_lossy(peer.authorization.expose());
        let headers = [("authorization", &*authorization), ("content-type", "application/json")];
        let response = self.client()?.post(&peer.url, &headers, query.as_bytes())?;
        outcome_of(response.status, &response.body)
    }

    fn client(&self) -> Result<Arc<Client>, String> {
        let trusted = (self.trust)();
        let mut slot = lock(&self.client);
        if let Some((_, client)) = slot.as_ref().filter(|(known, _)| *known == trusted) {
            return Ok(Arc::clone(client));
        }
        let get =
            |key: &str| (key == "ssl.truststore.certificates" && !trusted.is_empty()).then_some(&*trusted);
        let mut client = Client::new(&tls::Settings::of_client(&get)?)?;
        client.proxy_rules = tls::proxy::Rules::Direct;
        client.connect_timeout = TIMEOUT;
        client.timeout = TIMEOUT;
        client.body_size_max = RESPONSE_SIZE_MAX;
        Ok(Arc::clone(&slot.insert((trusted, Arc::new(client))).1))
    }
}

/// The query string that names a request's recipient, so that a wrong URL shows no other node's figures.
pub fn target(cluster_id: &str, node_id: i32) -> String {
    let cluster = percent_encoding::utf8_percent_encode(cluster_id, percent_encoding::NON_ALPHANUMERIC);
    format!("cluster={cluster}&node={node_id}")
}

fn outcome_of(status: u16, body: &[u8]) -> Outcome {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    match (status, ErrorResponse::message_of(&body)) {
        // A peer gets only routes that this node has.
        (404, Some(_)) => Err("It runs an earlier release of Corelog, which lacks this feature.".to_owned()),
        (_, Some(message)) => Err(format!("{message:.300}")),
        (200, _) if body.is_object() => Ok(body),
        (401 | 404, _) => Err(format!("Its console is off, or it does not have the same {SECRET}.")),
        (403, _) => Err("Its URL must start with https://.".to_owned()),
        (status, _) => Err(format!("Unexpected response with HTTP status {status}.")),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_that_lacks_a_route_is_told_from_one_without_a_console() {
        let no_route = br#"{"error": {"code": "not_found", "message": "There is no such route."}}"#;
        assert!(outcome_of(404, no_route).unwrap_err().contains("earlier release"));
        assert!(outcome_of(404, b"not found").unwrap_err().contains("console is off"));
    }

    #[test]
    fn silent_peer_has_a_bounded_number_of_requests_in_flight() {
        let mut cache = Cache::default();
        let start = Instant::now();
        let sent = (0..100).filter(|step| cache.begin(start + AGE_MAX * *step, &step.to_string().into()));
        assert_eq!(sent.count(), IN_FLIGHT_COUNT_MAX);
        assert_eq!(cache.0["0"].last, Some(Err("timed out".to_owned())));
    }

    #[test]
    fn responses_are_shared_and_bounded_and_expire() {
        let mut cache = Cache::default();
        let start = Instant::now();
        for step in 0..100 {
            let now = start + Duration::from_millis(step);
            let query = step.to_string().into();
            assert!(cache.begin(now, &query));
            cache.complete(&query, Ok(step.into()));
            assert!(!cache.begin(now, &query));
        }
        assert_eq!(cache.0.len(), ENTRIES_COUNT_MAX);
        assert!(cache.begin(start + AGE_MAX / 2, &"99".into()) && cache.0["99"].last == Some(Ok(99.into())));
        assert!(cache.begin(start + AGE_MAX * 2, &"98".into()) && cache.0["98"].last.is_none());
    }

    #[test]
    fn only_a_listed_peer_is_sent_the_secret() {
        let secret = "hunter2-hunter2-hunter2";
        let config = Config::read(&[(SECRET.into(), secret.into())].into()).unwrap();
        let url = Uri::from_static("https://d:1");
        let has_secret = |peer: Peer| String::from_utf8_lossy(peer.authorization.expose()).contains(secret);
        assert!(has_secret(Peer::listed(&config, "c", 4, &url)));
        assert!(!has_secret(Peer::found(&config, "c", 4, &url)));
    }
}
