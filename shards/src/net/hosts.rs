//! Resolves the host names of other nodes, and remembers the last addresses of each for the whole process.
//!
//! A shard or link that connects for the first time while DNS is down then still reaches a node that another
//! has reached. If the address has meanwhile gone to another node, `peers/wrong_node.rs` of the broker
//! notices.
//!
//! Invariant: a name with known addresses waits at most `LOOKUP_WAIT`, and starts no lookup while an earlier
//! one is overdue.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::Duration;

use crate::sys::thread::lock;

/// A name server that is down makes a lookup take ten seconds or more.
const LOOKUP_WAIT: Duration = Duration::from_secs(1);
/// Any client of the controller listener can supply names.
const HOSTS_COUNT_MAX: usize = 4096;

pub static HOSTS: Hosts = Hosts::new(|host| Ok((host, 0).to_socket_addrs()?.collect()));

/// Returns addresses with port 0.
type Find = fn(&str) -> io::Result<Vec<SocketAddr>>;

pub struct Hosts {
    find: Find,
    known: Mutex<BTreeMap<String, Host>>,
}

#[derive(Default)]
struct Host {
    addresses: Vec<SocketAddr>,
    /// Alive while a lookup that has taken too long is in flight.
    overdue: Weak<()>,
    is_failing: bool,
}

pub struct Resolved {
    /// With port 0; empty if the name has never resolved.
    pub addresses: Vec<SocketAddr>,
    /// The lookup has failed, so these are the last known addresses.
    pub is_stale: bool,
}

impl Hosts {
    const fn new(find: Find) -> Self {
        Self { find, known: Mutex::new(BTreeMap::new()) }
    }

    /// `on_outage` gets the cause when a name that has resolved begins to fail.
    pub fn resolve(&'static self, name: &str, on_outage: impl FnOnce(io::Error)) -> Resolved {
        if let Ok(ip) = name.parse() {
            return Resolved { addresses: vec![SocketAddr::new(ip, 0)], is_stale: false };
        }
        let is_overdue = lock(&self.known).get(name).map(|host| host.overdue.strong_count() > 0);
        let found = match is_overdue {
            None => self.look_up(name),
            Some(false) => self.look_up_briefly(name),
            Some(true) => Err(io::ErrorKind::TimedOut.into()),
        };
        let error = match found {
            Ok(addresses) => return Resolved { addresses, is_stale: false },
            Err(error) => error,
        };
        let mut addresses = Vec::new();
        if let Some(host) = lock(&self.known).get_mut(name) {
            addresses.clone_from(&host.addresses);
            if !std::mem::replace(&mut host.is_failing, true) {
                on_outage(error);
            }
        }
        Resolved { addresses, is_stale: true }
    }

    fn look_up(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let addresses = (self.find)(name)?;
        let mut known = lock(&self.known);
        if known.len() >= HOSTS_COUNT_MAX && !known.contains_key(name) {
            known.pop_first();
        }
        known.insert(name.to_owned(), Host { addresses: addresses.clone(), ..Host::default() });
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_address_is_used_while_dns_fails_or_hangs() {
        static ANSWER: Mutex<Option<u8>> = Mutex::new(None);
        static HOSTS: Hosts = Hosts::new(|_| {
            let last = lock(&ANSWER).ok_or(io::ErrorKind::NotFound)?;
            Ok(vec![([127, 0, 0, last], 0).into()])
        });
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
}
