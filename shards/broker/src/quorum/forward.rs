//! Routes the local cores' controller requests: to this node's controller while it is active, and otherwise
//! to the Raft leader. Requests wait briefly while no leader is known.
//!
//! Invariants:
//! - No request waits for a controller that raft has seen replaced.
//! - No request leaves before this node has caught up with the metadata log once. A registration changes the
//!   broker epoch and so voids the clean shutdown marker, which a start that cannot catch up must keep.

use std::collections::VecDeque;
use std::sync::Arc;

use protocol::{Mono, Now};

use super::{Origin, Quorum};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{CoreId, Token};
use crate::messages::peer::{Address, PeerError, PeerRequest};

/// How many requests may wait for a controller, and for how long. After that they fail, and the requester may
/// retry.
const DEFERRED_COUNT_MAX: usize = 1024;
const DEFERRED_MS_MAX: i64 = 2000;

/// Where the active controller is.
#[derive(Clone, PartialEq, Eq, Default)]
enum Active {
    #[default]
    Unknown,
    Here,
    At(Arc<Address>),
}

struct Deferred {
    until: Mono,
    core: CoreId,
    token: Token,
    request: Box<PeerRequest>,
}

/// The active controller's location and the requests that wait for it.
#[derive(Default)]
pub struct Forwarding {
    active: Active,
    deferred: VecDeque<Deferred>,
    has_caught_up: bool,
}

impl Forwarding {
    /// Whether requests go to this node's own controller.
    pub fn is_here(&self) -> bool {
        self.active == Active::Here
    }

    /// When the oldest deferred request times out.
    pub fn deadline(&self) -> Mono {
        self.deferred.front().map_or(Mono::NEVER, |deferred| deferred.until)
    }
}

impl Quorum {
    /// A request for the controller from a core of this process.
    pub(super) fn on_peer_request(
        &mut self,
        now: Now,
        core: CoreId,
        token: Token,
        request: Box<PeerRequest>,
        effects: &mut Effects,
    ) {
        if self.forwarding.deferred.len() == DEFERRED_COUNT_MAX {
            self.node.metrics.rejected.controller_requests += 1;
            return effects.push(Effect::PeerResponse {
                to: core,
                token,
                result: Err(PeerError::Unreachable),
            });
        }
        let (core, token) = self.intercept_change((core, token), &request);
        let until = now.mono.after_ms(DEFERRED_MS_MAX);
        self.forwarding.deferred.push_back(Deferred { until, core, token, request });
        self.forward(now, effects);
    }

    /// Dispatches or expires the deferred requests, in arrival order.
    pub(super) fn forward(&mut self, now: Now, effects: &mut Effects) {
        self.forwarding.has_caught_up |= self.is_caught_up();
        let active = self.active(now.mono);
        if active != self.forwarding.active {
            self.links.on_controller_changed(effects);
            if self.forwarding.active == Active::Here && self.is_active() {
                self.fail_local_requests(effects);
            }
            self.forwarding.active = active.clone();
        }
        let may_wait = active == Active::Unknown && !self.stopping;
        while let Some(Deferred { core, token, request, .. }) =
            self.forwarding.deferred.pop_front_if(|deferred| !may_wait || deferred.until <= now.mono)
        {
            let rejection = |error| Effect::PeerResponse { to: core, token, result: Err(error) };
            match &active {
                Active::Unknown => effects.push(rejection(PeerError::Unreachable)),
                Active::At(address) => {
                    let address = Arc::clone(address);
                    self.links.forward(now.mono, &mut self.node, address, (core, token), request, effects);
                }
                Active::Here => {
                    let PeerRequest { key, version, body, client } = *request;
                    let origin = Origin::Core { core, token, client };
                    if self.request(now, origin, (key, version), &body, effects).is_err() {
                        effects.push(rejection(PeerError::Unsupported));
                    }
                    self.drive(now, effects);
                }
            }
        }
    }

    /// This node's controller was replaced, but cannot resign before its disk responds.
    fn fail_local_requests(&mut self, effects: &mut Effects) {
        let mut local: Vec<_> = self
            .pending_requests
            .extract_if(|_, (origin, _)| matches!(origin, Origin::Core { .. }))
            .collect();
        local.sort_unstable_by_key(|(number, _)| *number);
        for (_, (origin, _)) in local {
            if let Origin::Core { core, token, .. } = origin {
                effects.push(Effect::PeerResponse { to: core, token, result: Err(PeerError::Disconnected) });
            }
        }
    }

    /// Whether this node's controller is the active one.
    pub(super) fn is_active(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.has_led && running.controller.state().is_some())
    }

    fn active(&self, now: Mono) -> Active {
        if let Some(address) = self.diskless.as_ref().and_then(|diskless| diskless.leader(now))
            && self.forwarding.has_caught_up
        {
            return Active::At(Arc::clone(address));
        }
        if self.is_active() {
            return Active::Here;
        }
        match self.running.as_ref().and_then(|running| running.raft.leader_peer()) {
            Some(raft::Peer { id, host, port })
                if id != self.identity.id && self.forwarding.has_caught_up =>
            {
                Active::At(Arc::new(Address { host, port }))
            }
            _ => Active::Unknown,
        }
    }
}
