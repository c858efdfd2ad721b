//! The connections that a core has to other nodes.
//!
//! At the end of a pass, each `Effect::PeerRequest` for another node moves to the link to that peer. A node
//! handles a connection's requests serially, so every API has its own link: no Vote waits for a Fetch, and no
//! heartbeat for a forwarded request. Links never retry; only the requester knows whether that is safe and
//! which peer to use.
//!
//! Invariants:
//! - every accepted request gets exactly one `Effect::PeerResponse`, at the latest when it times out;
//! - an outgoing connection stays registered until it is `Closed`, so its events never reach the code for
//!   client connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::{ApiKey, BrokerEpoch, BrokerId, Map, Mono};

use super::link::{Call, Limits, Link};
use crate::messages::effect::{Effect, Effects};
use crate::messages::event::Event;
use crate::messages::ids::{ConnId, CoreId, Issuer, Token};
use crate::messages::job::JobResult;
use crate::messages::peer::{Address, LinkKind, LinkPeer, Peer, PeerError, PeerRequest};
use crate::node::Node;

/// The most links per core. Any client of the controller listener can supply addresses.
const LINKS_COUNT_MAX: usize = 4096;

/// The size limit for Vote and other small Raft responses.
const SMALL_SIZE_MAX: usize = 16 << 10;
/// How far other responses may exceed `socket.request.max.bytes`, since a fetch returns many batches.
const EXCESS_SIZE_MAX: usize = 128 << 20;

/// The peer of a link.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Remote {
    /// One incarnation of a broker.
    Broker(BrokerId, BrokerEpoch),
    /// The same, for partitions with large responses.
    Bulk(BrokerId, BrokerEpoch),
    /// The same, for replicas that are catching up.
    CatchUp(BrokerId, BrokerEpoch),
    /// A broker as the leader of `__remote_log_metadata`, whose fetches must not wait for replica fetches.
    TierMetadata(BrokerId, BrokerEpoch),
    Voter,
    ActiveController,
}

/// Identifies a link.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Route {
    remote: Remote,
    api: i16,
    address: Arc<Address>,
}

impl Route {
    fn peer(&self) -> LinkPeer {
        match self.remote {
            Remote::Broker(id, _)
            | Remote::Bulk(id, _)
            | Remote::CatchUp(id, _)
            | Remote::TierMetadata(id, _) => LinkPeer::Broker(id),
            Remote::Voter | Remote::ActiveController => LinkPeer::Controller(Arc::clone(&self.address)),
        }
    }
}

/// All outgoing links of a core.
pub struct Links {
    links: BTreeMap<Route, Link>,
    routes: Map<ConnId, Option<Route>>,
    /// Empty between passes.
    taken: Vec<Effect>,
    /// No link has an earlier deadline.
    deadline: Mono,
}

impl Default for Links {
    fn default() -> Self {
        Self { links: BTreeMap::new(), routes: Map::default(), taken: Vec::new(), deadline: Mono::NEVER }
    }
}

impl Links {
    /// Sends or queues the requests that this pass has issued to other nodes.
    #[inline]
    pub fn finish(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        if effects.list.iter().any(is_for_another_node) {
            self.take_requests(now, node, effects);
        }
    }

    /// Forwards a local core's request to the active controller. The response goes directly to that core.
    pub fn forward(
        &mut self,
        now: Mono,
        node: &mut Node,
        controller: Arc<Address>,
        requester: (CoreId, Token),
        request: Box<PeerRequest>,
        effects: &mut Effects,
    ) {
        self.call(now, node, Some((Remote::ActiveController, controller)), requester, request, effects);
    }

    /// Whether an event is about a connection that was dialed here.
    #[inline]
    #[must_use]
    pub fn owns(&self, event: &Event) -> bool {
        match event {
            Event::Frame { conn, .. }
            | Event::InputClosed { conn }
            | Event::Closed { conn }
            | Event::Job(JobResult::SaltedPassword(conn, _) | JobResult::LoginStep(conn, _)) => {
                !self.routes.is_empty() && self.routes.contains_key(conn)
            }
            Event::Dialed { token, .. } => token.issuer() == Issuer::Links,
            _ => false,
        }
    }

    /// Handles an event for which [`Self::owns`] is true.
    pub fn handle(&mut self, now: Mono, node: &mut Node, event: Event, effects: &mut Effects) {
        let link = match event {
            Event::Dialed { token, result } => {
                let found = self.links.iter_mut().find(|(_, link)| link.is_dialing(token));
                if let Ok(conn) = result {
                    self.routes.insert(conn, found.as_ref().map(|(route, _)| (*route).clone()));
                }
                let Some((route, link)) = found else {
                    return effects.list.extend(result.map(|conn| Effect::Close { conn }));
                };
                let peer = Some(route.peer());
                effects.list.extend(result.map(|conn| Effect::SetLink { conn, peer }));
                link.on_dialed(now, result, effects);
                link
            }
            Event::Frame { conn, frame } => {
                let Some(link) = self.link_of(conn) else { return };
                link.on_frame(now, node, frame.freeze(), effects);
                link
            }
            Event::Job(JobResult::SaltedPassword(conn, salted)) => {
                let Some(link) = self.link_of(conn) else { return };
                link.on_salted_password(now, node, salted, effects);
                link
            }
            Event::Job(JobResult::LoginStep(conn, step)) => {
                let Some(link) = self.link_of(conn) else { return };
                link.on_login_step(now, *step, effects);
                link
            }
            Event::InputClosed { conn } => {
                let Some(link) = self.link_of(conn) else { return };
                link.on_closed(now, effects);
                link
            }
            Event::Closed { conn } => {
                self.handle(now, node, Event::InputClosed { conn }, effects);
                self.routes.remove(&conn);
                return;
            }
            _ => return,
        };
        let deadline = link.advance(now, node, effects);
        self.deadline = self.deadline.min(deadline);
    }

    /// Closes the links to fenced or restarted brokers. The old process may be frozen or its machine down, so
    /// their requests fail at once.
    pub fn on_brokers_changed(&mut self, node: &Node, effects: &mut Effects) {
        self.close(effects, |route| match route.remote {
            Remote::Broker(id, epoch) | Remote::Bulk(id, epoch) | Remote::CatchUp(id, epoch) => {
                broker(node, id).is_none_or(|(current, _)| current != epoch)
            }
            Remote::TierMetadata(id, _) => {
                remote_log_broker(node, id).is_none_or(|(remote, _)| remote != route.remote)
            }
            Remote::Voter | Remote::ActiveController => false,
        });
    }

    /// Closes the links to the previous active controller.
    pub fn on_controller_changed(&mut self, effects: &mut Effects) {
        self.close(effects, |route| route.remote == Remote::ActiveController);
    }

    /// Runs timeouts and reconnects, and drops unused links.
    pub fn tick(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        if self.deadline <= now {
            self.links.retain(|_, link| !link.is_unused(now));
            let deadlines = self.links.values_mut().map(|link| link.advance(now, node, effects));
            self.deadline = deadlines.min().unwrap_or(Mono::NEVER);
        }
    }

    /// When `tick` may have something to do.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline
    }

    fn take_requests(&mut self, now: Mono, node: &mut Node, effects: &mut Effects) {
        let mut requests = std::mem::take(&mut self.taken);
        requests.extend(effects.list.extract_if(.., |effect| is_for_another_node(effect)));
        for effect in requests.drain(..) {
            let Effect::PeerRequest { token, peer, request } = effect else { continue };
            let to = match peer {
                Peer::Broker(id) => broker(node, id).map(|(epoch, at)| (Remote::Broker(id, epoch), at)),
                Peer::Bulk(id) => broker(node, id).map(|(epoch, at)| (Remote::Bulk(id, epoch), at)),
                Peer::CatchUp(id) => broker(node, id).map(|(epoch, at)| (Remote::CatchUp(id, epoch), at)),
                Peer::RemoteLogMetadata(id) => remote_log_broker(node, id),
                Peer::Voter(address) => Some((Remote::Voter, address)),
                Peer::Controller => None,
            };
            self.call(now, node, to, (node.core, token), request, effects);
        }
        self.taken = requests;
    }

    fn call(
        &mut self,
        now: Mono,
        node: &mut Node,
        to: Option<(Remote, Arc<Address>)>,
        (core, token): (CoreId, Token),
        request: Box<PeerRequest>,
        effects: &mut Effects,
    ) {
        let call = Call { core, token, request, queued_at: now };
        let api = match ApiKey::try_from(call.request.key) {
            Ok(_) if call.request.client.is_some() => ApiKey::Envelope,
            // Registration and heartbeats share one connection.
            Ok(ApiKey::BrokerRegistration) => ApiKey::BrokerHeartbeat,
            // This reuses the heartbeat connection: a broker that is out of file descriptors cannot open
            // another, but must still report its replicas.
            Ok(ApiKey::AssignReplicasToDirs) => ApiKey::BrokerHeartbeat,
            Ok(api) => api,
            Err(_) => return call.respond(Err(PeerError::Unsupported), effects),
        };
        let route = to.map(|(remote, address)| Route { remote, api: api.code(), address });
        let Some(route) = route else { return call.respond(Err(PeerError::Unreachable), effects) };
        if self.links.len() >= LINKS_COUNT_MAX && !self.links.contains_key(&route) {
            node.metrics.rejected.peer_connections += 1;
            return call.respond(Err(PeerError::Unreachable), effects);
        }
        let link = self.links.entry(route).or_insert_with_key(|route| {
            let kind = match route.remote {
                Remote::Broker(..) | Remote::Bulk(..) | Remote::CatchUp(..) => LinkKind::Broker,
                Remote::TierMetadata(..) => LinkKind::RemoteLogMetadata,
                Remote::Voter | Remote::ActiveController => LinkKind::Controller,
            };
            Link::new(
                node.identity.id,
                Arc::clone(&route.address),
                kind,
                api,
                limits(node, route.remote, api),
            )
        });
        link.push(call, node, effects);
        self.deadline = self.deadline.min(link.advance(now, node, effects));
    }

    /// Returns `None` if the link has already dropped the connection.
    fn link_of(&mut self, conn: ConnId) -> Option<&mut Link> {
        let route = self.routes.get(&conn)?.as_ref()?;
        self.links.get_mut(route).filter(|link| link.conn() == Some(conn))
    }

    fn close(&mut self, effects: &mut Effects, is_gone: impl Fn(&Route) -> bool) {
        for (_, link) in self.links.extract_if(.., |route, _| is_gone(route)) {
            link.close(effects);
        }
    }
}

/// Requests to the controller go through this node's quorum core instead.
fn is_for_another_node(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::PeerRequest {
            peer: Peer::Broker(_)
                | Peer::Bulk(_)
                | Peer::CatchUp(_)
                | Peer::RemoteLogMetadata(_)
                | Peer::Voter(_),
            ..
        }
    )
}

/// The inter-broker endpoint of an unfenced broker.
fn broker(node: &Node, id: BrokerId) -> Option<(BrokerEpoch, Arc<Address>)> {
    endpoint(node, id, &node.layers.node.inter_broker_listener)
}

fn remote_log_broker(node: &Node, id: BrokerId) -> Option<(Remote, Arc<Address>)> {
    let (epoch, address) = endpoint(node, id, &node.identity.config.remote_log.as_ref()?.listener)?;
    Some((Remote::TierMetadata(id, epoch), address))
}

fn endpoint(node: &Node, id: BrokerId, listener: &str) -> Option<(BrokerEpoch, Arc<Address>)> {
    let broker = node.image.brokers.get(&id).filter(|broker| !broker.fenced)?;
    let endpoint = broker.endpoint(listener)?;
    Some((broker.epoch, Arc::new(Address { host: endpoint.host.clone(), port: endpoint.port })))
}

fn limits(node: &Node, remote: Remote, api: ApiKey) -> Limits {
    let fixed = &node.identity.config.fixed;
    let request_ms = match (remote, api) {
        (Remote::Voter, _) => node.identity.raft.request_timeout_ms,
        (Remote::Broker(..) | Remote::Bulk(..) | Remote::CatchUp(..), ApiKey::Fetch) => {
            i64::from(fixed.replica_socket_timeout_ms)
        }
        // This leaves time for a retry before the session expires.
        (_, ApiKey::BrokerHeartbeat) => i64::from(fixed.broker_session_timeout_ms) / 2,
        _ => i64::from(fixed.request_timeout_ms),
    };
    let frame_size_max = match (remote, api) {
        (Remote::Voter, api) if !matches!(api, ApiKey::Fetch | ApiKey::FetchSnapshot) => SMALL_SIZE_MAX,
        _ => fixed.socket_request_max_bytes.max(0) as usize + EXCESS_SIZE_MAX,
    };
    Limits {
        is_pipelined: matches!((remote, api), (Remote::Broker(..) | Remote::Bulk(..), ApiKey::Fetch)),
        frame_size_max,
        request_ms,
        setup_ms: fixed.socket_connection_setup_timeout_ms,
        setup_ms_max: fixed.socket_connection_setup_timeout_max_ms.min(request_ms),
    }
}
