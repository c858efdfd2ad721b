//! Resolves the host names of other nodes, and remembers the last addresses of each for the whole process.
//!
//! A shard or link that connects for the first time while DNS is down then still reaches a node that another
//! has reached. If the address has meanwhile gone to another node, `peers/wrong_node.rs` of the broker
//! notices.
//!
//! Invariant: a name with known addresses waits at most `LOOKUP_WAIT`, and starts no lookup while an earlier
//! one is overdue.

use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::{Duration, Instant};

use crate::sys::thread::lock;

/// A name server that is down makes a lookup take ten seconds or more.
const LOOKUP_WAIT: Duration = Duration::from_secs(1);
/// A link retries twenty times a second, and in a pod each lookup is eight queries.
const REUSE: Duration = Duration::from_secs(1);
/// Any client of the controller listener can supply names.
const HOSTS_COUNT_MAX: usize = 4096;

pub static HOSTS: Hosts = Hosts::new(|host| tls::jvm::addresses((host, 0)), REUSE);

/// Returns addresses with port 0, those of the preferred family first.
type Find = fn(&str) -> io::Result<Vec<SocketAddr>>;

pub struct Hosts {
    find: Find,
    /// How long the result of a lookup is reused, also a failure.
    reuse: Duration,
    known: Mutex<BTreeMap<String, Host>>,
    /// When a connection to each address last failed without a response, or had only rejections.
    failed_at: Mutex<BTreeMap<SocketAddr, Instant>>,
}

#[derive(Default)]
struct Host {
    addresses: Vec<SocketAddr>,
    /// Alive while a lookup that has taken too long is in flight.
    overdue: Weak<()>,
    is_failing: bool,
    looked_up_at: Option<Instant>,
}

pub struct Resolved {
    /// With port 0; empty if the name has never resolved.
    pub addresses: Vec<SocketAddr>,
    /// The lookup has failed, so these are the last known addresses.
    pub is_stale: bool,
}

impl Hosts {
    const fn new(find: Find, reuse: Duration) -> Self {
        Self { find, reuse, known: Mutex::new(BTreeMap::new()), failed_at: Mutex::new(BTreeMap::new()) }
    }

    /// `on_outage` gets the cause when a name that has resolved begins to fail.
    pub fn resolve(&'static self, name: &str, on_outage: impl FnOnce(io::Error)) -> Resolved {
        if let Ok(ip) = name.parse() {
            return Resolved { addresses: vec![SocketAddr::new(ip, 0)], is_stale: false };
        }
        let is_overdue = match lock(&self.known).get(name) {
            Some(host) if host.looked_up_at.is_some_and(|at| at.elapsed() < self.reuse) => {
                return Resolved { addresses: host.addresses.clone(), is_stale: host.is_failing };
            }
            host => host.filter(|it| !it.addresses.is_empty()).map(|it| it.overdue.strong_count() > 0),
        };
        let found = match is_overdue {
            None => self.look_up(name),
            Some(false) => self.look_up_briefly(name),
            Some(true) => Err(io::ErrorKind::TimedOut.into()),
        };
        let error = match found {
            Ok(addresses) => return Resolved { addresses, is_stale: false },
            Err(error) => error,
        };
        let mut known = lock(&self.known);
        let host = bounded_entry(&mut known, name.to_owned()).or_default();
        host.looked_up_at = Some(Instant::now());
        if !std::mem::replace(&mut host.is_failing, true) && !host.addresses.is_empty() {
            on_outage(error);
        }
        Resolved { addresses: host.addresses.clone(), is_stale: true }
    }

    /// A connection to this address has served nothing, so the next one begins at another (KAFKA-15817).
    pub fn demote(&self, address: SocketAddr) {
        bounded_entry(&mut lock(&self.failed_at), address).insert_entry(Instant::now());
    }

    /// Moves the addresses that have failed last to the end of their family. The preferred family stays
    /// first, since a peer's ACLs may admit only that one.
    pub fn sort(&self, addresses: &mut [SocketAddr]) {
        let failed_at = lock(&self.failed_at);
        for family in addresses.chunk_by_mut(|one, next| one.is_ipv6() == next.is_ipv6()) {
            family.sort_by_key(|address| failed_at.get(address).copied());
        }
    }

    fn look_up(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let addresses = (self.find)(name)?;
        let host =
            Host { addresses: addresses.clone(), looked_up_at: Some(Instant::now()), ..Host::default() };
        bounded_entry(&mut lock(&self.known), name.to_owned()).insert_entry(host);
        Ok(addresses)
    }

    /// A late result still serves the next connection.
    fn look_up_briefly(&'static self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let (sender, receiver) = mpsc::channel();
        let in_flight = Arc::new(());
        let overdue = Arc::downgrade(&in_flight);
        let owned = name.to_owned();
        std::thread::Builder::new().name("lookup".to_owned()).spawn(move || {
            // The attempt may have stopped waiting.
            let _ = sender.send(self.look_up(&owned));
            drop(in_flight);
        })?;
        receiver.recv_timeout(LOOKUP_WAIT).unwrap_or_else(|_| {
            lock(&self.known).entry(name.to_owned()).and_modify(|host| host.overdue = overdue);
            Err(io::ErrorKind::TimedOut.into())
        })
    }
}

fn bounded_entry<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K) -> Entry<'_, K, V> {
    if map.len() >= HOSTS_COUNT_MAX && !map.contains_key(&key) {
        map.pop_first();
    }
    map.entry(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_address_is_used_while_dns_fails_or_hangs() {
        static ANSWER: Mutex<Option<u8>> = Mutex::new(None);
        static HOSTS: Hosts = Hosts::new(
            |_| {
                let last = lock(&ANSWER).ok_or(io::ErrorKind::NotFound)?;
                Ok(vec![([127, 0, 0, last], 0).into()])
            },
            Duration::ZERO,
        );
        let mut outages_count = 0;
        let mut resolve = || {
            let Resolved { addresses, is_stale } = HOSTS.resolve("node", |_| outages_count += 1);
            format!("{addresses:?} {is_stale}")
        };
        assert_eq!(resolve(), "[] true");
        *lock(&ANSWER) = Some(1);
        assert_eq!(resolve(), "[127.0.0.1:0] false");
        *lock(&ANSWER) = None;
        assert_eq!([resolve(), resolve()], ["[127.0.0.1:0] true"; 2]);
        let mut hang = lock(&ANSWER);
        assert_eq!([resolve(), resolve()], ["[127.0.0.1:0] true"; 2]);
        *hang = Some(2);
        drop(hang);
        while lock(&HOSTS.known)["node"].is_failing {
            std::thread::sleep(Duration::from_millis(1));
        }
        assert!(resolve().starts_with("[127.0.0.2:0]"));
        assert_eq!(outages_count, 1);
    }

    #[test]
    fn result_of_a_lookup_is_reused_also_if_it_has_failed() {
        static LOOKUPS: Mutex<Vec<String>> = Mutex::new(Vec::new());
        static HOSTS: Hosts = Hosts::new(
            |name| {
                lock(&LOOKUPS).push(name.to_owned());
                if name == "node" {
                    Ok(vec![([127, 0, 0, 1], 0).into()])
                } else {
                    Err(io::ErrorKind::NotFound.into())
                }
            },
            Duration::MAX,
        );
        for (name, count) in [("node", 1), ("gone", 0)].repeat(3) {
            let Resolved { addresses, is_stale } = HOSTS.resolve(name, |error| panic!("{error}"));
            assert_eq!((addresses.len(), is_stale), (count, count == 0));
        }
        assert_eq!(*lock(&LOOKUPS), ["node", "gone"]);
    }

    #[test]
    fn addresses_that_serve_nothing_take_turns_within_the_preferred_family() {
        let hosts = Hosts::new(|_| Ok(Vec::new()), REUSE);
        let all = ["127.0.0.1:1", "127.0.0.2:1", "[::1]:1"].map(|it| it.parse().expect("it is an address"));
        for expected in [0, 1, 0, 1] {
            let mut addresses = all;
            hosts.sort(&mut addresses);
            assert_eq!((addresses[0], addresses[2]), (all[expected], all[2]));
            hosts.demote(addresses[0]);
            // The clock may be coarse.
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
