//! Conflict detection (RFC 5227) for one IPv4 address: when to probe, announce, yield and defend. Pure.
//!
//! A switch port may drop everything for 30 to 50 seconds after its link has come up, so silence proves
//! nothing until then. The address is used after three probes all the same, but only tentatively.
//!
//! Invariants:
//! - a tentative address is given up for any other host that uses it, and is probed again later;
//! - a held address is never given up, so a machine with a copied config cannot take it from a live broker;
//! - a held address is probed only on a new link and during a conflict.

use crate::os::arp::Mac;
use std::time::{Duration, Instant};

const PROBES_COUNT: u8 = 3;
const ANNOUNCEMENTS_COUNT: u8 = 2;
const SEND_INTERVAL: Duration = Duration::from_secs(1);
/// Spanning tree's longest delay, with a margin.
const SETTLE_TIME: Duration = Duration::from_mins(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Long enough for one host to take an address before the other probes again.
const TIE_BREAK: Duration = Duration::from_secs(6);
const DEFEND_INTERVAL: Duration = Duration::from_secs(10);
/// A conflict over a held address has ended when the other host has been silent for this long.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct Detection {
    phase: Phase,
    /// The other host that uses the address, and when it last did.
    rival: Option<(Mac, Instant)>,
    /// The probes go on until then.
    settles_at: Option<Instant>,
    /// Since the link came up or the last retry began.
    probes_count: u8,
    announcements_pending: u8,
    sent_at: Option<Instant>,
    defended_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Probing,
    Yielded {
        until: Instant,
    },
    Tentative,
    Held,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Link {
    Down,
    /// An LACP bond has a carrier before it has a partner.
    WithoutPartner,
    Up,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Request {
    Probe,
    Announcement,
}

impl Detection {
    pub fn is_withheld(&self) -> bool {
        matches!(self.phase, Phase::Probing | Phase::Yielded { .. })
    }

    pub fn rival(&self) -> Option<Mac> {
        self.rival.map(|(mac, _)| mac)
    }

    /// Takes the address before any probe, unless another host is known to have it.
    pub fn assume(&mut self) {
        if self.phase == Phase::Probing && self.rival.is_none() {
            self.phase = Phase::Tentative;
        }
    }

    /// Another host has sent an ARP packet from the address.
    pub fn on_conflict(&mut self, now: Instant, own: Mac, rival: Mac) {
        self.rival = Some((rival, now));
        match self.phase {
            Phase::Probing | Phase::Tentative => {
                // Two machines that start together both yield.
                let delay = if own > rival { TIE_BREAK } else { Duration::ZERO };
                self.phase = Phase::Yielded { until: now + RETRY_INTERVAL + delay };
            }
            Phase::Held if self.defended_at.is_none_or(|at| now - at >= DEFEND_INTERVAL) => {
                self.defended_at = Some(now);
                self.announcements_pending = self.announcements_pending.max(1);
            }
            Phase::Held | Phase::Yielded { .. } => {}
        }
    }

    /// Returns what to send now. `is_set` says whether the interface has the address.
    pub fn poll(&mut self, now: Instant, link: Link, is_set: bool) -> Option<Request> {
        if link == Link::Down || (link == Link::WithoutPartner && self.phase != Phase::Held) {
            self.settles_at = Some(now + SETTLE_TIME);
        }
        if link == Link::Down {
            self.probes_count = 0;
            self.announcements_pending = ANNOUNCEMENTS_COUNT;
            return None;
        }
        let pause = self.sent_at.map_or(Duration::MAX, |at| now - at);
        if pause < SEND_INTERVAL {
            return None;
        }
        self.advance(now);
        let request = if matches!(self.phase, Phase::Yielded { .. }) {
            return None;
        } else if self.probes_count < PROBES_COUNT {
            self.probes_count += 1;
            Request::Probe
        } else if self.announcements_pending > 0 {
            self.announcements_pending -= is_set.then_some(1)?;
            Request::Announcement
        } else if self.settles_at.is_some() || (self.rival.is_some() && pause >= DEFEND_INTERVAL) {
            Request::Probe
        } else {
            return None;
        };
        self.sent_at = Some(now);
        Some(request)
    }

    fn advance(&mut self, now: Instant) {
        match self.phase {
            Phase::Yielded { until } if now >= until => (self.phase, self.probes_count) = (Phase::Probing, 0),
            Phase::Probing if self.probes_count == PROBES_COUNT => {
                self.phase = Phase::Tentative;
                self.rival = None;
                self.settles_at = Some(now + SETTLE_TIME);
                self.announcements_pending = ANNOUNCEMENTS_COUNT;
            }
            Phase::Tentative | Phase::Held if self.settles_at.is_some_and(|at| now >= at) => {
                self.phase = Phase::Held;
                self.settles_at = None;
                // The port may have dropped the first ones.
                self.announcements_pending = ANNOUNCEMENTS_COUNT;
            }
            Phase::Held => self.rival = self.rival.filter(|(_, at)| now - *at < CONFLICT_TIMEOUT),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two machines with the same address, on a switch.
    struct Lan {
        hosts: [Detection; 2],
        links: [Link; 2],
        /// Whether the switch forwards between them.
        forwards: bool,
        now: Instant,
    }

    impl Lan {
        fn new(links: [Link; 2]) -> Lan {
            Lan { hosts: Default::default(), links, forwards: true, now: Instant::now() }
        }

        /// Returns what each host has sent, as `p` for a probe and `a` for an announcement.
        fn run(&mut self, seconds: u32) -> [String; 2] {
            let mut sent = [String::new(), String::new()];
            for _ in 0..2 * seconds {
                self.now += Duration::from_millis(500);
                let is_set = self.users();
                let requests = [0, 1].map(|at| self.hosts[at].poll(self.now, self.links[at], is_set[at]));
                let is_connected = self.forwards && !self.links.contains(&Link::Down);
                for (from, to) in [(0, 1), (1, 0)] {
                    let Some(request) = requests[from] else { continue };
                    sent[from].push(if request == Request::Probe { 'p' } else { 'a' });
                    let [sender, receiver] = [from, to].map(|host| [host as u8; 6]);
                    match request {
                        Request::Announcement if is_connected => {
                            self.hosts[to].on_conflict(self.now, receiver, sender)
                        }
                        Request::Probe if is_connected && is_set[to] => {
                            self.hosts[from].on_conflict(self.now, sender, receiver)
                        }
                        _ => {}
                    }
                }
            }
            sent
        }

        fn users(&self) -> [bool; 2] {
            self.hosts.each_ref().map(|host| !host.is_withheld())
        }

        fn conflicts(&self) -> [bool; 2] {
            self.hosts.each_ref().map(|host| host.rival().is_some())
        }
    }

    /// The first host has run for long, and the second has no link yet.
    fn with_live_broker() -> Lan {
        let mut lan = Lan::new([Link::Up, Link::Down]);
        lan.run(100);
        lan
    }

    #[test]
    fn free_address_is_used_after_three_probes_and_announced_again_once_the_port_forwards() {
        let mut lan = Lan::new([Link::Up, Link::Down]);
        assert_eq!((lan.run(3)[0].as_str(), lan.users()), ("ppp", [false; 2]));
        assert_eq!((lan.run(2)[0].as_str(), lan.users()), ("aa", [true, false]));
        assert_eq!(lan.run(86_400)[0].trim_start_matches('p'), "aa");
    }

    #[test]
    fn address_in_use_is_withheld_until_its_owner_is_gone() {
        let mut lan = with_live_broker();
        lan.links[1] = Link::Up;
        assert!(!lan.run(600)[1].contains('a'));
        assert_eq!((lan.users(), lan.conflicts()), ([true, false], [false, true]));
        lan.links[0] = Link::Down;
        lan.run(25);
        assert!(lan.users()[1] && !lan.conflicts()[1]);
    }

    #[test]
    fn copy_behind_a_blocking_port_or_a_bond_without_a_partner_yields_once_it_is_connected() {
        for (link, seconds) in [(Link::Up, 30), (Link::Up, 50), (Link::WithoutPartner, 3_600)] {
            let mut lan = with_live_broker();
            lan.links[1] = link;
            lan.forwards = false;
            lan.run(seconds);
            assert_eq!(lan.users(), [true; 2]);
            lan.links[1] = Link::Up;
            lan.forwards = true;
            lan.run(1);
            assert_eq!((lan.users(), lan.conflicts()), ([true, false], [false, true]), "{link:?}");
        }
    }

    #[test]
    fn address_taken_without_a_link_is_probed_before_it_is_announced() {
        let mut lan = with_live_broker();
        lan.hosts[1].assume();
        lan.run(3_600);
        assert_eq!(lan.users(), [true; 2]);
        lan.links[1] = Link::Up;
        assert_eq!((lan.run(5)[1].as_str(), lan.users()), ("p", [true, false]));
    }

    #[test]
    fn one_of_two_machines_that_start_together_gets_the_address() {
        for blocked_seconds in [0, 30] {
            let mut lan = Lan::new([Link::Up; 2]);
            lan.forwards = false;
            lan.run(blocked_seconds);
            lan.forwards = true;
            lan.run(30);
            assert_eq!(lan.users(), [true, false]);
        }
    }

    #[test]
    fn held_address_is_defended_and_its_conflict_reported_until_it_ends() {
        let mut lan = with_live_broker();
        lan.hosts[1] = Detection {
            phase: Phase::Held,
            probes_count: PROBES_COUNT,
            announcements_pending: ANNOUNCEMENTS_COUNT,
            ..Detection::default()
        };
        lan.links[1] = Link::Up;
        let announcements_count = lan.run(600)[0].matches('a').count();
        assert!((1..=60).contains(&announcements_count), "{announcements_count}");
        assert_eq!((lan.users(), lan.conflicts()), ([true; 2], [true; 2]));
        lan.links[1] = Link::Down;
        lan.run(45);
        assert!(!lan.conflicts()[0] && lan.run(600)[0].is_empty());
    }
}
