//! Detects that a broker's process has exited, long before its session times out.
//!
//! The kernel closes the connections of a dead process and refuses new ones to its ports. So the broker's
//! listeners are dialed when its connections to this controller close, and after an election. Nothing is
//! sent. A broker that is frozen or partitioned from the network refuses no connection, and is fenced only
//! when its session times out.
//!
//! A refusal may also come from a proxy or firewall in front of a live broker. A broker is fenced only if all
//! of these hold:
//! - This node has reached the same incarnation at the refusing address before. Standby controllers connect
//!   too, since they may become active.
//! - Every probed listener that was ever reached refuses.
//! - The broker has no open connection on which it has sent a heartbeat or a metadata Fetch.
//! - Another node, if there is one, was in contact between two such refusals. Otherwise they may come from
//!   this node's own host, whose sidecar restarts. Other nodes are dialed, to learn that at once.
//! - After an election, it has had time to find the new controller.
//!
//! A container engine removes a dead container's address, often before the election ends, and from then on
//! nothing refuses. So a standby dials the quorum leader's broker as soon as a request to that leader fails.
//! If the standby is elected, that refusal counts only if all of these hold too:
//! - It is recent, and of the same incarnation.
//! - The node has sent no Raft response, heartbeat or Fetch since, and has accepted no connection.
//! - It does not accept one more connection after the election.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::cluster::Broker;
use metadata::controller;
use metadata::delta::Delta;
use metadata::image::Image;
use protocol::{BrokerEpoch, BrokerId, Mono, Now};

use super::Quorum;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{ConnId, Issuer, Token};
use crate::messages::log::Level;
use crate::messages::peer::{Address, DialError, LinkKind};
use crate::node::{Identity, Node};

/// The pauses between the dials of one series. A dying process may close its listener last, and Kafka opens
/// its listeners a moment after it is unfenced.
const PAUSES_MS: [i64; 7] = [10, 15, 25, 50, 200, 700, 3_000];
/// How long a refusal from before the election counts. It covers an election that has to be repeated.
const REFUSAL_AGE_MS_MAX: i64 = 5_000;
/// How long a new controller waits for a connection that disproves such a refusal.
const CONFIRMATION_MS: i64 = 200;
/// A registration may name any number of listeners.
const LISTENERS_COUNT_MAX: usize = 8;
/// So many other brokers are dialed after a refusal.
const WITNESSES_COUNT_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Probes {
    /// The brokers of other nodes.
    brokers: BTreeMap<BrokerId, Probe>,
    /// The quorum leader to which a request has failed, until that node is heard from or fenced.
    lost_leader: Option<(BrokerId, Loss)>,
    /// The dial in flight to each other voter, as a witness.
    voter_dials: BTreeMap<BrokerId, Token>,
}

/// The evidence that a lost quorum leader has exited.
#[derive(Clone, Copy)]
enum Loss {
    Suspected,
    /// Its broker's listeners last refused `at` this time. `is_reported` says whether Raft knows.
    Refused {
        at: Mono,
        is_reported: bool,
    },
    /// This node has been elected since. The wait starts when the last dial is sent.
    Confirming {
        until: Option<Mono>,
    },
}

/// A kind of request that every live broker keeps sending to the active controller.
#[derive(Clone, Copy)]
pub(super) enum Contact {
    Heartbeat,
    Fetch,
}

struct Probe {
    epoch: BrokerEpoch,
    is_fenced: bool,
    /// By [`Contact`]: the connection of the last such request, while it is open.
    contacts: [Option<ConnId>; 2],
    listeners: Vec<Listener>,
    /// Set once its listeners have refused: whether another node has been in contact since.
    is_witnessed: Option<bool>,
}

struct Listener {
    address: Arc<Address>,
    was_reached: bool,
    /// The last dial of the current series was refused.
    is_refusing: bool,
    dial: Option<Token>,
    next: Mono,
    /// The remaining pauses of the current series.
    pauses_ms: &'static [i64],
}

impl Listener {
    fn new(address: Address) -> Self {
        let address = Arc::new(address);
        Self {
            address,
            was_reached: false,
            is_refusing: false,
            dial: None,
            next: Mono::NEVER,
            pauses_ms: &[],
        }
    }

    fn start_series(&mut self, at: Mono) {
        self.next = at;
        self.pauses_ms = &PAUSES_MS;
        self.is_refusing = false;
    }

    fn end_series(&mut self) {
        self.next = Mono::NEVER;
        self.pauses_ms = &[];
    }
}

impl Probe {
    fn suspect(&mut self, at: Mono) {
        if self.is_fenced {
            return;
        }
        for listener in &mut self.listeners {
            // A first dial is never postponed: a refusal counts only after one has succeeded.
            listener.start_series(if listener.was_reached { at } else { at.min(listener.next) });
        }
    }

    /// An earlier dial may hang, and its result would be stale.
    fn redial(&mut self) {
        self.listeners.iter_mut().filter(|it| it.was_reached).for_each(|it| it.dial = None);
        self.suspect(Mono(0));
    }

    fn has_exited(&self) -> bool {
        let mut reached = self.listeners.iter().filter(|listener| listener.was_reached).peekable();
        self.contacts == [None; 2] && reached.peek().is_some() && reached.all(|listener| listener.is_refusing)
    }
}

impl Probes {
    pub(super) fn publish(&mut self, now: Mono, identity: &Identity, delta: &Delta) {
        for change in delta.brokers.iter().filter(|change| change.key != identity.id) {
            let known = self.brokers.remove(&change.key);
            let lost_leader = self.lost_leader.take_if(|(id, _)| *id == change.key);
            let Some(broker) = &change.after else { continue };
            let addresses = addresses(identity, broker);
            let is_same = |probe: &Probe| {
                probe.epoch == broker.epoch && probe.listeners.iter().map(|it| &*it.address).eq(&addresses)
            };
            let mut probe = known.filter(is_same).unwrap_or_else(|| Probe {
                epoch: broker.epoch,
                is_fenced: true,
                contacts: [None; 2],
                listeners: addresses.into_iter().map(Listener::new).collect(),
                is_witnessed: None,
            });
            // A new probe counts as fenced here, so no refusal outlives its incarnation or address.
            if lost_leader.is_some() && !probe.is_fenced && !broker.fenced {
                self.lost_leader = lost_leader;
            }
            probe.is_fenced = broker.fenced;
            probe.is_witnessed.take_if(|_| broker.fenced);
            for listener in &mut probe.listeners {
                if broker.fenced {
                    listener.end_series();
                } else if !listener.was_reached {
                    listener.start_series(now);
                }
            }
            self.brokers.insert(change.key, probe);
        }
    }

    pub(super) fn on_contact(&mut self, id: BrokerId, contact: Contact, conn: ConnId) {
        self.on_response(id);
        let Some(probe) = self.brokers.get_mut(&id) else { return };
        probe.contacts[contact as usize] = Some(conn);
        probe.listeners.iter_mut().filter(|listener| listener.was_reached).for_each(Listener::end_series);
    }

    /// Called when a node has responded to a Raft request.
    pub(super) fn on_response(&mut self, id: BrokerId) {
        self.lost_leader.take_if(|(lost, _)| *lost == id);
        self.on_reached(id);
    }

    /// This host is in contact with node `id`, so the next refusal of another broker counts.
    fn on_reached(&mut self, id: BrokerId) {
        for (other, probe) in &mut self.brokers {
            if *other == id {
                probe.is_witnessed = None;
            } else if probe.is_witnessed == Some(false) {
                probe.is_witnessed = Some(true);
                probe.redial();
            }
        }
    }

    /// Called when a request to the quorum leader has failed. Failed retries start no further series.
    pub(super) fn on_leader_lost(&mut self, now: Mono, id: BrokerId) {
        if self.lost_leader.is_none_or(|(lost, _)| lost != id)
            && let Some(probe) = self.brokers.get_mut(&id)
        {
            self.lost_leader = Some((id, Loss::Suspected));
            probe.suspect(now);
        }
    }

    /// The lost leader, if its broker refuses connections and Raft has yet to learn that.
    pub(super) fn unreported_leader(&mut self) -> Option<(BrokerId, &mut bool)> {
        match &mut self.lost_leader {
            Some((id, Loss::Refused { is_reported, .. })) if !*is_reported => Some((*id, is_reported)),
            _ => None,
        }
    }

    pub(super) fn on_closed(&mut self, now: Mono, conn: ConnId) {
        for probe in self.brokers.values_mut().filter(|probe| probe.contacts.contains(&Some(conn))) {
            probe.contacts = probe.contacts.map(|contact| contact.filter(|open| *open != conn));
            if probe.contacts == [None; 2] {
                probe.suspect(now);
            }
        }
    }

    /// Called when this controller becomes active. The broker on the previous active controller's node has
    /// probably died, and is probed at once. Other brokers are probed later, since their request to the old
    /// controller may have to time out before they look for the new one.
    pub(super) fn on_elected(&mut self, now: Mono, predecessor: Option<BrokerId>, request_timeout_ms: i64) {
        let later = now.after_ms(request_timeout_ms.saturating_mul(3) / 2);
        self.lost_leader = match self.lost_leader {
            Some((id, Loss::Refused { at, .. }))
                if Some(id) == predecessor && now <= at.after_ms(REFUSAL_AGE_MS_MAX) =>
            {
                Some((id, Loss::Confirming { until: None }))
            }
            _ => None,
        };
        for (id, probe) in &mut self.brokers {
            if Some(*id) == predecessor { probe.redial() } else { probe.suspect(later) }
        }
    }

    pub(super) fn deadline(&self) -> Mono {
        let confirmed_at = match self.lost_leader {
            Some((_, Loss::Confirming { until })) => until.unwrap_or(Mono(0)),
            _ => Mono::NEVER,
        };
        let listeners = self.brokers.values().flat_map(|probe| &probe.listeners);
        listeners.filter(|it| it.dial.is_none()).map(|it| it.next).fold(confirmed_at, Mono::min)
    }

    fn dial(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        let listeners = self.brokers.values_mut().flat_map(|probe| &mut probe.listeners);
        for listener in listeners.filter(|it| it.dial.is_none() && it.next <= now) {
            let token = node.token(Issuer::Quorum);
            listener.dial = Some(token);
            listener.next = listener.pauses_ms.split_off_first().map_or(Mono::NEVER, |ms| now.after_ms(*ms));
            effects.push(dial(token, Arc::clone(&listener.address)));
        }
    }
}

fn dial(token: Token, address: Arc<Address>) -> Effect {
    Effect::Dial { kind: LinkKind::Probe, token, address, timeout_ms: 1_000, frame_size_max: 0 }
}

/// Only a node that is a broker itself knows the inter-broker listener; on a controller the setting is
/// usually at its default.
fn addresses(identity: &Identity, broker: &Broker) -> Vec<Address> {
    let node = &identity.config.node;
    let inter_broker = broker.endpoint(&node.inter_broker_listener).filter(|_| node.is_broker);
    let endpoints = inter_broker.map_or(&broker.endpoints[..], std::slice::from_ref);
    endpoints
        .iter()
        .take(LISTENERS_COUNT_MAX)
        .map(|it| Address { host: it.host.clone(), port: it.port })
        .collect()
}

/// An earlier run of this node's own broker needs no dial: it has ended, since this run has locked its log
/// dirs.
pub(super) fn own_earlier_run(identity: &Identity, image: &Image) -> Option<controller::Event<'static>> {
    let broker = image.brokers.get(&identity.id)?;
    let is_earlier = broker.incarnation != identity.incarnation
        && identity.dirs.iter().any(|dir| broker.log_dirs.contains(&dir.id));
    is_earlier.then_some(controller::Event::BrokerGone { id: broker.id, epoch: broker.epoch })
}

impl Quorum {
    pub(super) fn tick_probes(&mut self, now: Now, effects: &mut Effects) {
        self.probes.dial(now.mono, &mut self.node, effects);
        if let Some((id, Loss::Confirming { until })) = &mut self.probes.lost_leader
            && *until.get_or_insert(now.mono.after_ms(CONFIRMATION_MS)) <= now.mono
        {
            let id = *id;
            self.probes.lost_leader = None;
            self.maybe_fence(now, id, effects);
        }
    }

    pub(super) fn on_probed(
        &mut self,
        now: Now,
        token: Token,
        result: Result<ConnId, DialError>,
        effects: &mut Effects,
    ) {
        if let Ok(conn) = result {
            effects.push(Effect::Close { conn });
        }
        let voter = self.probes.voter_dials.extract_if(.., |_, dial| *dial == token).next();
        if let (Some((id, _)), Ok(_)) = (voter, result) {
            return self.probes.on_reached(id);
        }
        let found = self.probes.brokers.iter_mut().find_map(|(id, probe)| {
            let index = probe.listeners.iter().position(|listener| listener.dial == Some(token))?;
            Some((*id, probe, index))
        });
        let Some((id, probe, index)) = found else { return };
        let listener = &mut probe.listeners[index];
        listener.dial = None;
        listener.is_refusing = result == Err(DialError::Refused);
        if result.is_ok() && !std::mem::replace(&mut listener.was_reached, true) {
            listener.end_series();
        }
        let has_exited = probe.has_exited();
        let is_witnessed = has_exited && *probe.is_witnessed.get_or_insert(false);
        if let Some((_, loss)) = self.probes.lost_leader.as_mut().filter(|(lost, _)| *lost == id) {
            match loss {
                _ if result.is_ok() => *loss = Loss::Suspected,
                Loss::Suspected if has_exited => *loss = Loss::Refused { at: now.mono, is_reported: false },
                Loss::Refused { at, .. } if has_exited => *at = now.mono,
                _ => {}
            }
        }
        if result.is_ok() {
            self.probes.on_reached(id);
        } else if is_witnessed || (has_exited && !self.has_witness(id)) {
            self.maybe_fence(now, id, effects);
        } else if has_exited {
            let witnesses = self.probes.brokers.values_mut().filter(|it| it.contacts != [None; 2]);
            let listeners = witnesses.take(WITNESSES_COUNT_MAX).flat_map(|it| &mut it.listeners);
            listeners.filter(|it| it.was_reached).for_each(|it| it.next = now.mono);
            for voter in self.running.iter().flat_map(|it| it.raft.voters().list()) {
                let other = voter.key.id;
                let is_witness =
                    other != self.identity.id && other != id && !self.probes.voter_dials.contains_key(&other);
                if let Some(to) = voter.endpoints.get(&self.identity.raft.listener).filter(|_| is_witness) {
                    let token = self.node.token(Issuer::Quorum);
                    self.probes.voter_dials.insert(other, token);
                    effects.push(dial(token, Arc::new(Address { host: to.host.clone(), port: to.port })));
                }
            }
        }
    }

    /// Whether there is a voter or an unfenced broker besides this node and `id`.
    fn has_witness(&self, id: BrokerId) -> bool {
        let voters = self.running.iter().flat_map(|it| it.raft.voters().list()).map(|voter| voter.key.id);
        let brokers = self.probes.brokers.iter().filter(|(_, probe)| !probe.is_fenced).map(|(id, _)| *id);
        voters.chain(brokers).any(|other| other != id && other != self.identity.id)
    }

    fn maybe_fence(&mut self, now: Now, id: BrokerId, effects: &mut Effects) {
        let (Some(probe), Some(running)) = (self.probes.brokers.get_mut(&id), &mut self.running) else {
            return;
        };
        if !probe.is_fenced && running.controller.is_active() {
            self.probes.lost_leader.take_if(|(lost, _)| *lost == id);
            probe.listeners.iter_mut().for_each(Listener::end_series);
            let fields = vec![("broker", id.to_string())];
            effects.log(Level::Warn, "broker refuses connections; fencing it", fields);
            let event = controller::Event::BrokerGone { id, epoch: probe.epoch };
            running.control(now, event, &mut self.controller_effects);
            self.drive(now, effects);
        }
    }
}
