//! Finds out that a broker's process has ended, long before its session does.
//!
//! The system closes the connections of a process that dies and refuses new ones to its ports. So when the connection of a
//! broker's heartbeats breaks, or a controller begins to lead, the broker's listener is dialed. Nothing is sent. A broker that
//! is frozen or cut off refuses nothing, and is left to its session.
//!
//! Invariant: a refusal counts only where this node has reached the same run of the broker at the same address before. What is
//! advertised may mean another machine here, or lie behind a firewall. Every controller tries that out, since it may lead next.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::controller;
use metadata::delta::Delta;
use metadata::image::Image;
use protocol::{BrokerEpoch, BrokerId, Mono, Now};

use super::Quorum;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{ConnId, Issuer, Token};
use crate::messages::log::Level;
use crate::messages::peer::{Address, DialError};
use crate::node::{Identity, Node};

/// The pauses between the dials of one occasion. A process that dies may close its listener last, and Kafka opens it a moment
/// after it is unfenced.
const PAUSES_MS: [i64; 5] = [25, 75, 200, 700, 3_000];

/// The brokers of other nodes.
#[derive(Default)]
pub(super) struct Probes(BTreeMap<BrokerId, Probe>);

struct Probe {
    epoch: BrokerEpoch,
    address: Arc<Address>,
    is_fenced: bool,
    was_reached: bool,
    /// Where its last heartbeat came in.
    heartbeats: Option<ConnId>,
    dial: Option<Token>,
    next: Mono,
    /// Those that are left.
    pauses_ms: &'static [i64],
}

impl Probe {
    fn suspect(&mut self, now: Mono) {
        if !self.is_fenced {
            (self.next, self.pauses_ms) = (now, &PAUSES_MS);
        }
    }

    fn rest(&mut self) {
        (self.next, self.pauses_ms) = (Mono::NEVER, &[]);
    }
}

impl Probes {
    pub(super) fn publish(&mut self, now: Mono, identity: &Identity, delta: &Delta) {
        for change in delta.brokers.iter().filter(|change| change.key != identity.id) {
            let known = self.0.remove(&change.key);
            let Some(broker) = &change.after else { continue };
            let listener = &identity.config.node.inter_broker_listener;
            let between = broker.endpoints.iter().find(|endpoint| endpoint.listener == *listener);
            let Some(endpoint) = between.or(broker.endpoints.first()) else { continue };
            let address = Arc::new(Address { host: endpoint.host.clone(), port: endpoint.port });
            let same = known.filter(|probe| probe.epoch == broker.epoch && probe.address == address);
            let new = Probe {
                epoch: broker.epoch,
                address,
                is_fenced: true,
                was_reached: false,
                heartbeats: None,
                dial: None,
                next: Mono::NEVER,
                pauses_ms: &[],
            };
            let mut probe = Probe { is_fenced: broker.fenced, ..same.unwrap_or(new) };
            if probe.is_fenced {
                probe.rest();
            } else if !probe.was_reached {
                probe.suspect(now);
            }
            self.0.insert(change.key, probe);
        }
    }

    pub(super) fn on_heartbeat(&mut self, id: BrokerId, conn: ConnId) {
        let Some(probe) = self.0.get_mut(&id) else { return };
        probe.heartbeats = Some(conn);
        if probe.was_reached {
            probe.rest();
        }
    }

    pub(super) fn on_closed(&mut self, now: Mono, conn: ConnId) {
        let concerned = self.0.values_mut().filter(|probe| probe.heartbeats == Some(conn));
        concerned.for_each(|probe| probe.suspect(now));
    }

    /// This controller leads from now on, and has heard nobody.
    pub(super) fn suspect_all(&mut self, now: Mono) {
        self.0.values_mut().for_each(|probe| probe.suspect(now));
    }

    pub(super) fn deadline(&self) -> Mono {
        self.0
            .values()
            .filter(|probe| probe.dial.is_none())
            .map(|probe| probe.next)
            .fold(Mono::NEVER, Mono::min)
    }

    pub(super) fn tick(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        for probe in self.0.values_mut().filter(|probe| probe.dial.is_none() && probe.next <= now) {
            let token = node.token(Issuer::Quorum);
            probe.dial = Some(token);
            probe.next = probe.pauses_ms.split_off_first().map_or(Mono::NEVER, |ms| now.after_ms(*ms));
            effects.push(Effect::Dial {
                token,
                address: Arc::clone(&probe.address),
                timeout_ms: 1_000,
                frame_size_max: 0,
            });
        }
    }
}

/// An earlier run of this node's own broker needs no dial: it has ended, since this run has locked its log dirs.
pub(super) fn own_earlier_run(identity: &Identity, image: &Image) -> Option<controller::Event<'static>> {
    let broker = image.brokers.get(&identity.id)?;
    let is_earlier = broker.incarnation != identity.incarnation
        && identity.dirs.iter().any(|dir| broker.log_dirs.contains(&dir.id));
    is_earlier.then_some(controller::Event::BrokerGone { id: broker.id, epoch: broker.epoch })
}

impl Quorum {
    pub(super) fn probed(
        &mut self,
        now: Now,
        token: Token,
        result: Result<ConnId, DialError>,
        effects: &mut Effects,
    ) {
        if let Ok(conn) = result {
            effects.push(Effect::Close { conn });
        }
        let found = self.probes.0.iter_mut().find(|(_, probe)| probe.dial == Some(token));
        let (Some((&id, probe)), Some(running)) = (found, &mut self.running) else { return };
        probe.dial = None;
        match result {
            Ok(_) if !probe.was_reached => {
                probe.was_reached = true;
                probe.rest();
            }
            Err(DialError::Refused) if probe.was_reached && running.controller.is_active() => {
                probe.rest();
                let what = vec![("broker", id.to_string())];
                effects.log(Level::Warn, "broker refuses connections; fencing it", what);
                let event = controller::Event::BrokerGone { id, epoch: probe.epoch };
                running.control(now, event, &mut self.controller_effects);
                self.drive(now, effects);
            }
            _ => {}
        }
    }
}
