//! The connection creation rate quotas per IP address (KIP-612).
//!
//! As in Kafka, rates are measured over the sample windows of client quotas. A connection above the quota is
//! accepted but not served. It is closed after its throttle time, so that the client does not retry
//! immediately.
//!
//! Invariants:
//! - a rejected connection is not counted, or a client that keeps retrying would never be admitted;
//! - a bounded number of rejected connections are delayed; the rest are closed immediately.

use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

use broker::messages::meter::{Meter, Window};
use protocol::{Map, Mono};

use crate::net::connection_quotas::Resolve;

/// The number of tracked addresses at which inactive ones are first removed.
const KNOWN_COUNT_MAX: usize = 10_000;
/// The most throttled connections that wait to be closed.
const WAITING_COUNT_MAX: usize = 1_000;

#[derive(Clone, PartialEq, Debug, Default)]
pub struct AddressLimits {
    /// `quota.window.num` and `quota.window.size.seconds`.
    pub window: Window,
    /// Connections per second, by IP address or host name; `None` is the default quota.
    pub per_second: Vec<(Option<String>, f64)>,
}

#[derive(Default)]
pub struct AddressRates {
    window: Window,
    by_address: Map<IpAddr, f64>,
    default_rate: Option<f64>,
    used: Map<IpAddr, Meter>,
    /// Expired entries are removed when the map reaches this size.
    used_count_max: usize,
    /// Throttled connections with their close times, unordered.
    waiting: Vec<(Mono, OwnedFd)>,
}

impl AddressRates {
    /// Applies new limits and keeps the measured rates.
    pub fn set_limits(&mut self, limits: &AddressLimits, resolve: Resolve) {
        self.window = limits.window;
        self.default_rate = None;
        self.by_address.clear();
        for (host, per_second) in &limits.per_second {
            match host {
                None => self.default_rate = Some(*per_second),
                Some(host) => {
                    // Each spelling of an address can have a quota. The lowest applies.
                    if let Some(address) = resolve(host) {
                        let rate = self.by_address.entry(address).or_insert(*per_second);
                        *rate = rate.min(*per_second);
                    }
                }
            }
        }
    }

    /// Records a connection. Returns how long to delay its close, or `None` if it is within the quota.
    pub fn connected(&mut self, now: Mono, address: IpAddr) -> Option<Duration> {
        let per_second = self.by_address.get(&address).copied().or(self.default_rate)?;
        if self.used.len() >= self.used_count_max.max(KNOWN_COUNT_MAX) {
            self.used.retain(|_, rate| rate.is_used(now));
            self.used_count_max = 2 * self.used.len();
        }
        let rate = self.used.entry(address).or_insert_with(|| Meter::new(self.window, now));
        rate.add(now, 1.0);
        let wait_ms = rate.excess_ms(now, per_second);
        if wait_ms == 0 {
            return None;
        }
        rate.add(now, -1.0);
        // The cap keeps the throttle time finite for a quota of 0.
        Some(Duration::from_millis(wait_ms.min(self.window.longest_ms())))
    }

    /// Closes a connection at `until`, or immediately if too many are throttled.
    pub fn reject(&mut self, until: Mono, socket: OwnedFd) {
        if self.waiting.len() < WAITING_COUNT_MAX {
            self.waiting.push((until, socket));
        }
    }

    /// Closes the connections that are due, and returns the next deadline.
    pub fn close_due(&mut self, now: Mono) -> Mono {
        self.waiting.retain(|(until, _)| *until > now);
        self.waiting.iter().map(|(until, _)| *until).min().unwrap_or(Mono::NEVER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(host: &str) -> Option<IpAddr> {
        host.parse().ok()
    }

    #[test]
    fn connection_rate_quota_throttles_only_the_exceeding_address() {
        let [one, named, other] = [[10, 0, 0, 1], [10, 0, 0, 2], [10, 0, 0, 3]].map(IpAddr::from);
        let mut rates = AddressRates::default();
        assert_eq!(rates.connected(Mono(0), one), None, "no quota is set");
        let per_second = vec![(None, 2.0), (Some(named.to_string()), 1000.0)];
        rates.set_limits(&AddressLimits { per_second, ..AddressLimits::default() }, parse);
        // A new rate is measured over ten seconds.
        let admitted = (0..100).filter(|_| rates.connected(Mono(0), one).is_none()).count();
        assert_eq!(admitted, 20);
        assert_eq!(rates.connected(Mono(0), one), Some(Duration::from_millis(500)));
        assert!((0..100).all(|_| rates.connected(Mono(0), named).is_none()));
        assert_eq!(rates.connected(Mono(0), other), None);
        assert_eq!(rates.connected(Mono(12_000_000_000), one), None, "the rate is within the quota again");
    }

    #[test]
    fn lowest_quota_of_an_address_applies_however_it_is_written() {
        let quotas =
            [("010.0.0.1", 1.0), ("::ffff:10.0.0.1", 9.0), ("0:0:0:0:0:0:0:1", 7.0), ("::00001", 2.0)];
        let per_second = quotas.map(|(host, rate)| (Some(host.to_owned()), rate)).into();
        let limits = AddressLimits { per_second, ..AddressLimits::default() };
        for resolve in [crate::net::limits::resolved, crate::net::limits::resolve] {
            let mut rates = AddressRates::default();
            rates.set_limits(&limits, resolve);
            assert_eq!(rates.by_address.get(&"10.0.0.1".parse().unwrap()), Some(&1.0));
            assert_eq!(rates.by_address.get(&"::1".parse().unwrap()), Some(&2.0));
        }
    }
}
