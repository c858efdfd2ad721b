//! Resolves host names in the broker's config. DNS can take a minute, so a separate thread replaces the names
//! with addresses before the acceptor applies the config.
//!
//! Invariants:
//! - the previous config applies during a lookup. Configs are returned in order, and only the newest queued
//!   config is kept;
//! - at most one resolver thread runs, and it is never joined.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, TryRecvError};

use metadata::authorizer::parse_address;

use crate::backend::Bell;
use crate::notice::Configured;

/// Resolves a host to an address with port 0.
pub type Find = fn(&str) -> io::Result<SocketAddr>;

/// Resolves a host, using DNS unless it is an IP address.
pub fn look_up(host: &str) -> io::Result<SocketAddr> {
    // The C library would read leading zeros as octal.
    if let Ok(address) = literal(host) {
        return Ok(address);
    }
    tls::jvm::addresses((bare(host), 0))?.first().copied().ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// Parses an IP address without DNS; a host name is not found.
pub fn literal(host: &str) -> io::Result<SocketAddr> {
    let parsed = format!("{host}:0").parse().or_else(|_| format!("[{host}]:0").parse());
    // The look-up finds the interface that the scope of an address names.
    let as_in_java = || parse_address(host).filter(|_| !host.contains('%')).map(|it| SocketAddr::new(it, 0));
    parsed.ok().or_else(as_in_java).ok_or_else(|| io::ErrorKind::NotFound.into())
}

fn bare(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

pub struct Names {
    find: Find,
    /// Wakes the acceptor when a config is resolved.
    bell: Arc<Bell>,
    in_flight: Option<Receiver<Configured>>,
    waiting: Option<Configured>,
}

impl Names {
    pub fn new(find: Find, bell: Arc<Bell>) -> Self {
        Self { find, bell, in_flight: None, waiting: None }
    }

    /// Queues a config, replacing any queued one.
    pub fn put(&mut self, configured: Configured) {
        self.waiting = Some(configured);
    }

    /// Whether a config is queued or being resolved.
    pub fn is_busy(&self) -> bool {
        self.in_flight.is_some() || self.waiting.is_some()
    }

    /// Returns the next resolved config. Any remaining host name did not resolve, or belongs to a listener
    /// that already `is_open`.
    pub fn take(&mut self, is_open: impl Fn(&str) -> bool) -> Option<Configured> {
        if let Some(receiver) = self.in_flight.take() {
            match receiver.try_recv() {
                Ok(configured) => return Some(configured),
                Err(TryRecvError::Empty) => {
                    self.in_flight = Some(receiver);
                    return None;
                }
                Err(TryRecvError::Disconnected) => {}
            }
        }
        let mut configured = self.waiting.take()?;
        let open: Vec<bool> =
            configured.listeners.iter().flatten().map(|wanted| is_open(&wanted.name)).collect();
        if names(&mut configured, &open).next().is_none() {
            return Some(configured);
        }
        let (sender, receiver) = mpsc::channel();
        let find = self.find;
        let bell = Arc::clone(&self.bell);
        let mut found = configured.clone();
        let thread = std::thread::Builder::new().name("names".into()).spawn(move || {
            for host in names(&mut found, &open) {
                if let Ok(address) = find(host) {
                    address.to_string().trim_end_matches(":0").clone_into(host);
                }
            }
            // The acceptor may have stopped.
            let _ = sender.send(found);
            bell.raise();
        });
        self.in_flight = thread.is_ok().then_some(receiver);
        // If no thread can be started, the names stay unresolved.
        thread.is_err().then_some(configured)
    }
}

/// The hosts that need a DNS lookup.
fn names<'a>(configured: &'a mut Configured, open: &[bool]) -> impl Iterator<Item = &'a mut String> {
    let Configured { limits, listeners } = configured;
    let new = listeners.iter_mut().flatten().zip(open).filter(|(_, is_open)| !**is_open);
    let counted = limits.connections_per_ip_overrides.iter_mut().map(|(host, _)| host);
    let rated = limits.addresses.per_second.iter_mut().filter_map(|(host, _)| host.as_mut());
    let hosts =
        new.map(|(listener, _)| &mut listener.host).chain(counted).chain(rated).chain(&mut limits.peers);
    hosts.filter(|host| !host.is_empty() && literal(host).is_err())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::net::connection_quotas::ConnectionLimits;

    #[test]
    fn slow_dns_neither_blocks_nor_reorders_configs() {
        static SERVER: Mutex<()> = Mutex::new(());
        let find: Find = |host| {
            drop(SERVER.lock());
            literal(if host == "known" { "::1" } else { host })
        };
        let config = |hosts: &str| {
            let connections_per_ip_overrides = hosts.split(' ').map(|host| (host.to_owned(), 1)).collect();
            let limits = ConnectionLimits { connections_per_ip_overrides, ..ConnectionLimits::default() };
            Configured { limits, listeners: None }
        };
        let take = |names: &mut Names| {
            let hosts = names.take(|_| true)?.limits.connections_per_ip_overrides;
            Some(hosts.into_iter().map(|(host, _)| host).collect::<Vec<_>>().join(" "))
        };
        let mut names = Names::new(find, Arc::new(Bell::new().unwrap()));
        let dns_stall = SERVER.lock();
        for (hosts, is_at_once) in
            [("10.0.0.1 [::1]", true), ("known unknown", false), ("10.0.0.2", false), ("10.0.0.3", false)]
        {
            names.put(config(hosts));
            assert_eq!(take(&mut names).as_deref(), is_at_once.then_some(hosts));
        }
        drop(dns_stall);
        crate::sys::wait::poll_readable(&[names.bell.event()], &mut Vec::new(), 60_000).unwrap();
        assert_eq!(take(&mut names).as_deref(), Some("[::1] unknown"));
        assert_eq!(take(&mut names).as_deref(), Some("10.0.0.3"));
        assert!(!names.is_busy());
    }
}
