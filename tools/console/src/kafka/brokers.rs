//! Read-only requests to several brokers at once, without retries.
//!
//! A broker that hangs costs one call a timeout. Later calls skip it, while a probe in the background waits
//! for it to respond.
//!
//! Invariants:
//! - a connection in the pool has no request in flight;
//! - a broker has at most one probe, which ends with its timeout.

use crate::access::lock;
use crate::call::Failure;
use client::{Connection, Error, Security};
use kafka_client::cluster::exception_of;
use kafka_client::health::brokers::{Registry, address};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

pub const TIMEOUT: Duration = Duration::from_secs(2);
const CLIENT_ID: &str = "corelog-console";
/// One for each call that a node runs at a time. With fewer, concurrent searches reconnect between fetches.
const IDLE_COUNT_MAX: usize = 8;
/// A new connection authenticates again, so that a deleted user loses access.
const CONNECTION_AGE_MAX: Duration = Duration::from_mins(5);

/// One user's connections, by `host:port`.
#[derive(Debug, Default)]
pub struct Pool(Mutex<BTreeMap<String, Peer>>);

#[derive(Debug, Default)]
struct Peer {
    /// Idle connections with the time when each was opened.
    idle: Vec<(Instant, Connection)>,
    health: Health,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Health {
    #[default]
    Responsive,
    Probing,
    /// The last probe timed out at this time.
    Silent(Instant),
}

#[derive(Debug)]
pub struct Brokers {
    pub registry: Arc<Registry>,
    pool: Arc<Pool>,
    security: Security,
    /// This node's id and bound address. Its advertised one may be reachable only from outside a container.
    home: (i32, String),
}

impl Brokers {
    pub fn new(registry: Arc<Registry>, pool: Arc<Pool>, security: Security, home: (i32, String)) -> Self {
        Self { registry, pool, security, home }
    }

    /// Runs `request` on every unfenced broker.
    pub fn all<T: Send>(
        &self,
        request: impl Fn(&mut Connection) -> Result<T, Error> + Sync,
    ) -> BTreeMap<i32, Result<T, Failure>> {
        let ids = self.registry.brokers.keys().filter(|id| self.registry.is_unfenced(**id));
        self.each(&ids.map(|id| (*id, ())).collect(), |connection, ()| request(connection))
    }

    /// Runs `request` on each of these brokers in parallel, with its share of the work.
    pub fn each<W: Sync, T: Send>(
        &self,
        work: &BTreeMap<i32, W>,
        request: impl Fn(&mut Connection, &W) -> Result<T, Error> + Sync,
    ) -> BTreeMap<i32, Result<T, Failure>> {
        let run = |id: i32, share: &W| self.call(id, |connection| request(connection, share));
        thread::scope(|scope| {
            let mut work = work.iter();
            let own = work.next();
            let spawn =
                |(&id, share)| (id, thread::Builder::new().spawn_scoped(scope, move || run(id, share)));
            let threads: Vec<_> = work.map(spawn).collect();
            let mut results: BTreeMap<_, _> =
                own.map(|(&id, share)| (id, run(id, share))).into_iter().collect();
            for (id, thread) in threads {
                let result = thread.ok().and_then(|thread| thread.join().ok());
                let failed = || Err(Failure::unavailable("The console could not start a thread."));
                results.insert(id, result.unwrap_or_else(failed));
            }
            results
        })
    }

    /// `request` runs a second time if the broker had closed an idle connection.
    pub fn call<T>(
        &self,
        id: i32,
        request: impl Fn(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let Some(broker) = self.registry.brokers.get(&id).filter(|broker| !broker.is_fenced) else {
            return Err(Failure::unavailable(format!("Broker {id} is not running.")));
        };
        let address = if id == self.home.0 { self.home.1.clone() } else { address(broker) };
        let attempt = |idle: Option<(Instant, Connection)>| {
            let (opened, mut connection) = match idle {
                Some(idle) => idle,
                None => {
                    (Instant::now(), Connection::connect_with(&address, CLIENT_ID, TIMEOUT, &self.security)?)
                }
            };
            let result = request(&mut connection);
            if matches!(result, Ok(_) | Err(Error::Kafka { .. } | Error::NoVersion(_))) {
                self.pool.with(&address, |peer| {
                    peer.idle.truncate(IDLE_COUNT_MAX - 1);
                    peer.idle.push((opened, connection));
                });
            }
            result
        };
        let (health, idle) = self.pool.with(&address, |peer| {
            peer.idle.retain(|(opened, _)| opened.elapsed() < CONNECTION_AGE_MAX);
            (peer.health, peer.idle.pop())
        });
        // After this time without a probe the broker may have recovered, so the console retries.
        const SILENCE_AGE_MAX: Duration = Duration::from_secs(30);
        let result = match (health, idle) {
            (Health::Probing, _) => Err(Error::Timeout),
            (Health::Silent(since), _) if since.elapsed() < SILENCE_AGE_MAX => Err(Error::Timeout),
            (_, None) => attempt(None),
            (_, idle) => match attempt(idle) {
                Err(Error::Closed | Error::Io(_)) => attempt(None),
                result => result,
            },
        };
        result.map_err(|error| match error {
            _ if error.is_authentication() => {
                Failure::unavailable(format!("Cannot authenticate to broker {id} at {address}: {error}."))
            }
            Error::Kafka { .. } | Error::NoVersion(_) => exception_of(&error).into(),
            _ if is_silence(&error) => {
                self.probe(&address);
                Failure::unavailable(format!("Broker {id} at {address} does not respond."))
            }
            _ => Failure::unavailable(format!("Broker {id} at {address} is unreachable: {error}.")),
        })
    }

    fn probe(&self, address: &str) {
        let before = self.pool.with(address, |peer| {
            peer.idle.clear();
            std::mem::replace(&mut peer.health, Health::Probing)
        });
        if before == Health::Probing {
            return;
        }
        let pool = Arc::clone(&self.pool);
        let security = self.security.clone();
        let own = address.to_owned();
        let probe = thread::Builder::new().spawn(move || {
            let result = Connection::connect_with(&own, CLIENT_ID, TIMEOUT, &security)
                .and_then(|mut connection| connection.versions().map(drop));
            let is_silent = result.is_err_and(|error| is_silence(&error));
            let health = if is_silent { Health::Silent(Instant::now()) } else { Health::Responsive };
            pool.with(&own, |peer| peer.health = health);
        });
        if probe.is_err() {
            self.pool.with(address, |peer| peer.health = Health::Responsive);
        }
    }
}

impl Pool {
    fn with<T>(&self, address: &str, act: impl FnOnce(&mut Peer) -> T) -> T {
        act(lock(&self.0).entry(address.to_owned()).or_default())
    }
}

/// Whether the broker failed by not responding in time, as opposed to refusing or closing the connection.
fn is_silence(error: &Error) -> bool {
    match error {
        Error::Io(error) => error.kind() == std::io::ErrorKind::HostUnreachable,
        _ => matches!(error, Error::Timeout),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::client::describe_cluster::DescribeClusterBroker;
    use std::net::TcpListener;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[test]
    fn a_broker_that_timed_out_gets_no_request_while_it_is_silent() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port().into();
        let broker =
            DescribeClusterBroker { broker_id: 1, host: "127.0.0.1".into(), port, ..Default::default() };
        let registry = Registry { cluster_id: String::new(), brokers: [(1, broker)].into(), operations: 0 };
        let brokers =
            Brokers::new(Arc::new(registry), Arc::default(), Security::default(), (0, String::new()));
        let requests = AtomicUsize::new(0);
        for _ in 0..3 {
            let result = brokers.call::<()>(1, |_| {
                requests.fetch_add(1, Ordering::Relaxed);
                Err(Error::Timeout)
            });
            assert_eq!(
                result.unwrap_err().message,
                format!("Broker 1 at 127.0.0.1:{port} does not respond.")
            );
        }
        assert_eq!(requests.into_inner(), 1);
    }
}
