//! The cluster's network: connections between nodes, and faults that delay any connection.
//!
//! It behaves like TCP: a live connection loses and reorders nothing. A lost packet or a partition delays all
//! later data in that direction, including the close, until retransmission. That may be long after the sender
//! has timed out, and after its data on newer connections.

use std::collections::{BTreeMap, VecDeque};

use broker::messages::effect::Effect;
use broker::messages::event::Event;
use broker::messages::ids::{ConnId, Token};
use broker::messages::peer::DialError;
use broker::node::ListenerKind;
use bytes::{Buf, BytesMut};
use protocol::{ApiKey, Map};
use sim::net::SLOTS_COUNT;
use sim::operator::ClientEvent;
use sim::queue::{MS, SimEvent};

use crate::cluster::{Cluster, Step};
use crate::plan::{BROKER_PORT, CONTROLLER_PORT, Reach, below_any};

/// The machine of all clients.
const CLIENTS: usize = 7;
/// A node's outgoing connections have this client index plus the machine's number.
const DIALERS: usize = 1 << 16;

/// A direction of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Way {
    /// Towards the accepting side.
    Up,
    Down,
}

/// A core's connection attempt.
pub struct Dial {
    run: u32,
    core: u16,
    token: Token,
    to: usize,
    port: u16,
    /// The deadline.
    until: u64,
}

/// The initiating side of a connection between nodes.
struct Dialer {
    run: u32,
    core: u16,
    /// The bytes of an incomplete frame.
    sent: BytesMut,
    received: BytesMut,
}

/// A network fault.
#[derive(Clone, Copy)]
pub enum Obstacle {
    Partition(usize, Reach),
    /// Packet loss on a machine.
    Loss(usize),
    Stall(usize, Way),
    /// Stalls the responses on each connection on which a machine sends a request of this API.
    Late(usize, ApiKey),
}

#[derive(Default)]
pub struct Wires {
    /// Each fault with its end time.
    pub obstacles: Vec<(u64, Obstacle)>,
    /// New connections to brokers' listeners are refused, though the brokers run.
    pub are_proxies_down: bool,
    /// This machine's sidecar is down, so connections from and to it are refused.
    pub without_sidecar: Option<usize>,
    /// The one-way delay of new connections to controllers, in nanoseconds.
    pub controller_distance: u64,
    /// How much longer a dial to a controller takes, in nanoseconds.
    pub controller_handshake: u64,
    dialers: BTreeMap<usize, Dialer>,
    /// The target ports of connections between nodes.
    ports: Map<usize, u16>,
    held: Map<(usize, Way), VecDeque<SimEvent>>,
}

fn id_of(conn: usize) -> ConnId {
    ConnId((conn as u64) << 32 | SLOTS_COUNT)
}

/// Takes the first frame, if it is complete.
fn next_frame(bytes: &mut BytesMut) -> Option<BytesMut> {
    let len = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    (bytes.len() >= 4 + len).then(|| {
        bytes.advance(4);
        bytes.split_to(len)
    })
}

/// The time until which the response to a machine's request is delayed.
fn late_until(obstacles: &[(u64, Obstacle)], from: usize, request: &[u8]) -> Option<u64> {
    obstacles.iter().find_map(|(until, obstacle)| match *obstacle {
        Obstacle::Late(host, key) if host == from && request.starts_with(&(key as i16).to_be_bytes()) => {
            Some(*until)
        }
        _ => None,
    })
}

impl Cluster {
    /// The machines that initiated and accepted a connection.
    pub fn ends_of(&self, conn: usize) -> [usize; 2] {
        let conn = self.net.get(conn);
        [conn.client.checked_sub(DIALERS).unwrap_or(CLIENTS), self.host_of(conn.run)]
    }

    /// Whether a packet that is sent now gets lost.
    fn is_lost(&mut self, [from, to]: [usize; 2], port: u16, on: Option<(usize, Way)>) -> bool {
        let now = self.queue.now();
        self.wires.obstacles.retain(|(until, _)| *until > now);
        let is_in_the_way = |(_, obstacle): &(u64, Obstacle)| match *obstacle {
            Obstacle::Partition(host, Reach { others, blocks_inbound, blocks_outbound, port: only }) => {
                let is_out = blocks_outbound && from == host && others >> to & 1 == 1;
                let is_in = blocks_inbound && to == host && others >> from & 1 == 1;
                from != to && (is_out || is_in) && only.is_none_or(|only| only == port)
            }
            Obstacle::Loss(host) => (from == host || to == host) && self.rng.one_in(5),
            Obstacle::Stall(conn, way) => on == Some((conn, way)),
            Obstacle::Late(..) => false,
        };
        let is_dark = |host: usize| self.hosts.get(host).is_some_and(|host| host.is_dark);
        is_dark(from) || is_dark(to) || self.wires.obstacles.iter().any(is_in_the_way)
    }

    /// The nanoseconds until retransmission, if the path is blocked.
    fn delay(&mut self, conn: usize, way: Way) -> Option<u64> {
        let [dialer, listener] = self.ends_of(conn);
        let port = self.wires.ports.get(&conn).copied().unwrap_or(BROKER_PORT);
        let ends = if way == Way::Up { [dialer, listener] } else { [listener, dialer] };
        if self.is_lost(ends, port, Some((conn, way))) {
            return Some((200 + below_any(&mut self.rng, &[50, 400, 1_500])) * MS);
        }
        // Until a broker is ready, its connections wait in the kernel's backlog.
        let is_starting = self.hosts[listener].node.as_ref().is_some_and(|node| !node.ready);
        (way == Way::Up && port == BROKER_PORT && is_starting).then_some(50 * MS)
    }

    /// Delivers an event to one end of a connection, unless a fault delays it.
    pub fn carry(&mut self, conn: usize, way: Way, thing: SimEvent) {
        if let Some(held) = self.wires.held.get_mut(&(conn, way)) {
            held.push_back(thing);
        } else if let Some(delay) = self.delay(conn, way) {
            self.wires.held.insert((conn, way), [thing].into());
            self.after(delay, Step::Resend(conn, way));
        } else {
            self.arrives(conn, thing);
        }
    }

    /// Breaks a connection. Responses that await their retransmission are lost.
    pub fn reset(&mut self, conn: usize) {
        self.net.disconnect(&mut self.queue, conn);
        if let Some(held) = self.wires.held.get_mut(&(conn, Way::Down)) {
            held.push_front(SimEvent::Gone(conn));
        }
    }

    pub fn resend(&mut self, conn: usize, way: Way) {
        for thing in self.wires.held.remove(&(conn, way)).into_iter().flatten() {
            self.carry(conn, way, thing);
        }
    }

    fn arrives(&mut self, conn: usize, thing: SimEvent) {
        let client = self.net.get(conn).client;
        let run = self.net.get(conn).run;
        match thing {
            SimEvent::Bytes(..) if !self.net.takes_bytes(conn) => {}
            SimEvent::Gone(_) if !self.net.gone(conn) => {}
            SimEvent::Bytes(_, bytes) if client < DIALERS => {
                self.client_events.push_back((client, ClientEvent::Bytes(conn, bytes)))
            }
            SimEvent::Gone(_) if client < DIALERS => {
                self.client_events.push_back((client, ClientEvent::Gone(conn)))
            }
            SimEvent::Bytes(_, bytes) => {
                let ends = self.ends_of(conn);
                let dialer = self.wires.dialers.get_mut(&conn).expect("it takes bytes");
                dialer.received.extend_from_slice(&bytes);
                let node = self.hosts[ends[0]].node.as_mut().expect("its connections end with it");
                let mut frames = Vec::new();
                while let Some(frame) = next_frame(&mut dialer.received) {
                    frames.extend(self.audit.awaits(conn).then(|| frame.clone()));
                    node.deliver(&mut self.queue, dialer.core, Event::Frame { conn: id_of(conn), frame });
                }
                frames.iter().for_each(|frame| self.audit.response(&self.hosts, conn, ends, frame));
            }
            // The node sees either a FIN or a reset.
            SimEvent::Gone(_) if self.rng.one_in(2) => {
                let Dialer { run, core, .. } = self.wires.dialers[&conn];
                self.happens(run, SimEvent::Deliver(core, Event::InputClosed { conn: id_of(conn) }));
            }
            SimEvent::Gone(_) => self.close(conn),
            SimEvent::Hangup(_) => {
                if self.net.is_read(conn)
                    && self.rng.one_in(2)
                    && let Some((core, event)) = self.net.close_input(conn)
                {
                    self.happens(run, SimEvent::Deliver(core, event));
                }
                self.happens(run, thing);
            }
            thing => self.happens(run, thing),
        }
    }

    /// Performs a core's effect on a connection to another node.
    pub fn perform(&mut self, run: u32, core: u16, effect: Effect) {
        match effect {
            Effect::Dial { token, address, timeout_ms, .. } => {
                let handshake =
                    if address.port == CONTROLLER_PORT { self.wires.controller_handshake } else { 0 };
                let latency = handshake + MS / 10 + self.rng.below(2 * self.net.latency_max);
                let until = self.queue.now() + timeout_ms as u64 * MS;
                match self.resolve(&address) {
                    Ok(to) => self
                        .after(latency, Step::Dial(Dial { run, core, token, to, port: address.port, until })),
                    Err(error) => {
                        let at = if error == DialError::Refused { self.queue.now() + latency } else { until };
                        self.queue.push_of(
                            run,
                            at,
                            SimEvent::Deliver(core, Event::Dialed { token, result: Err(error) }),
                        );
                    }
                }
            }
            Effect::SendBytes { conn, bytes } => {
                let conn = (conn.0 >> 32) as usize;
                let ends = self.ends_of(conn);
                let Some(dialer) = self.wires.dialers.get_mut(&conn) else { return };
                dialer.sent.extend_from_slice(&bytes);
                while let Some(frame) = next_frame(&mut dialer.sent) {
                    self.audit.request(&self.hosts, conn, ends, &frame);
                    let until = late_until(&self.wires.obstacles, ends[0], &frame);
                    self.wires.obstacles.extend(until.map(|until| (until, Obstacle::Stall(conn, Way::Down))));
                    self.net.send(&mut self.queue, conn, &frame);
                }
            }
            Effect::Close { conn } => self.close((conn.0 >> 32) as usize),
            _ => unreachable!("the node performs all others"),
        }
    }

    /// A machine's open connections to controllers.
    pub fn connections_to_controllers(&self, from: usize) -> Vec<usize> {
        let is_wanted =
            |conn: &usize| self.ends_of(*conn)[0] == from && self.wires.ports[conn] == CONTROLLER_PORT;
        self.wires.dialers.keys().copied().filter(is_wanted).collect()
    }

    /// Sends a connection's SYN, and retransmits it every second.
    pub fn dial(&mut self, dial: Dial) {
        let Dial { run, core, token, to, port, until } = dial;
        let left = until.saturating_sub(self.queue.now());
        let from = self.host_of(run);
        if !self.is_running(run) {
            return;
        }
        let is_lost = self.is_lost([from, to], port, None) || self.is_lost([to, from], port, None);
        let result = match &self.hosts[to].node {
            _ if is_lost && left > 0 => {
                return self.after(left.min(1_000 * MS), Step::Dial(dial));
            }
            _ if is_lost => Err(DialError::Unreachable),
            None => Err(DialError::Refused),
            Some(_) if self.wires.without_sidecar.is_some_and(|it| it == from || it == to) => {
                Err(DialError::Refused)
            }
            Some(node) if !node.is_listening && port == BROKER_PORT => Err(DialError::Refused),
            Some(node) => {
                let (kind, other) = match port {
                    CONTROLLER_PORT => (ListenerKind::Controller, node.shards()),
                    _ => (ListenerKind::Broker, self.rng.below(node.shards().into()) as u16),
                };
                let listener = node.identity.listeners.iter().position(|listener| listener.kind == kind);
                let listener = listener.expect("it has advertised the port") as u16;
                let conn = self.net.open(&mut self.queue, DIALERS + from, node.run, other, listener);
                self.wires.ports.insert(conn, port);
                let distance = match port {
                    BROKER_PORT => self.plan.distance_us * MS / 1_000,
                    _ => self.wires.controller_distance,
                };
                self.net.set_distance(conn, distance);
                self.wires
                    .dialers
                    .insert(conn, Dialer { run, core, sent: BytesMut::new(), received: BytesMut::new() });
                Ok(id_of(conn))
            }
        };
        self.happens(run, SimEvent::Deliver(core, Event::Dialed { token, result }));
    }

    /// Closes the dialing side.
    fn close(&mut self, conn: usize) {
        let Some(Dialer { run, core, .. }) = self.wires.dialers.remove(&conn) else { return };
        self.audit.connection_ends(conn);
        self.net.close(&mut self.queue, conn);
        self.queue.push_of(run, 0, SimEvent::Deliver(core, Event::Closed { conn: id_of(conn) }));
    }

    /// Closes all connections of an incarnation that has ended.
    pub fn hang_up_all(&mut self, run: u32) {
        self.net.node_gone(&mut self.queue, run);
        let dialed = self.wires.dialers.iter().filter(|(_, dialer)| dialer.run == run);
        for conn in dialed.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.close(conn);
        }
    }
}
