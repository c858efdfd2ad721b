//! Registers this controller once per run, if the metadata version supports it. The request is retried until
//! the registration appears in the metadata log.

use metadata::config::failover::FAST_HEARTBEATS_FEATURE;
use metadata::controller::{self, Request};
use metadata::image::Image;
use protocol::client as wire;
use protocol::{Mono, Now};
use raft::message::LeaderStatus;

use super::{Origin, Quorum};
use crate::messages::client::ANONYMOUS;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, Token};
use crate::messages::peer::Peer;
use crate::node::{Identity, ListenerKind};
use crate::peers;

/// How long to wait for the record after a response, before retrying.
const RETRY_MS: i64 = 1_000;

/// The progress of the controller registration.
#[derive(Default)]
pub(super) struct Registration {
    is_done: bool,
    in_flight: Option<Token>,
    pub(super) retry_at: Option<Mono>,
    /// Since when the quorum has named this node's id as the leader of an epoch that this node never led.
    duplicate_since: Option<Mono>,
}

impl Registration {
    /// Whether this image or an earlier one has contained the registration.
    pub(super) fn is_in(&mut self, identity: &Identity, image: &Image) -> bool {
        self.is_done |= has_registered(identity, image);
        self.is_done
    }

    pub(super) fn on_peer_response(&mut self, now: Mono, token: Token) {
        if self.in_flight.take_if(|in_flight| *in_flight == token).is_some() {
            self.retry_at = Some(now.after_ms(RETRY_MS));
        }
    }
}

impl Quorum {
    /// Exits if this node has the same `node.id` as the active controller. Other duplicates exit when their
    /// registration is rejected, but this node finds no controller to register with.
    pub(super) fn check_duplicate_of_leader(&mut self, now: Now, at: &LeaderStatus, effects: &mut Effects) {
        let Some(running) = &self.running else { return };
        let since = &mut self.registration.duplicate_since;
        if at.leader != self.identity.id || at.epoch <= running.raft.leader_and_epoch().epoch {
            *since = None;
        } else if now.mono >= since.get_or_insert(now.mono).after_ms(self.identity.registration_timeout_ms())
        {
            let why = format!(
                "another running node has node.id={} and leads the metadata quorum; exiting after \
                 initial.broker.registration.timeout.ms",
                self.identity.id
            );
            effects.push(Effect::Fatal(why.into()));
        }
    }

    /// As in Kafka, an active controller registers itself before it handles broker requests.
    pub(super) fn maybe_register(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = self.running.as_mut().filter(|_| self.identity.raft.controller) else { return };
        let identity = &*self.identity;
        let registration = &mut self.registration;
        let level = running.replay.image().metadata_version();
        let state = running.controller.state();
        // An empty log has a metadata version only once the bootstrap records are committed.
        running.has_led |= state.is_some_and(|state| state.metadata_version() == level);
        if !level.has_controller_registration() || registration.is_in(identity, running.replay.image()) {
            return;
        }
        let is_led = running.raft.leader_and_epoch().leader.is_some_and(|leader| leader != identity.id);
        if state.is_some_and(|state| !has_registered(identity, state)) {
            self.next_request += 1;
            let token = controller::Token(self.next_request);
            self.pending_requests.insert(token.0, (Origin::Own, 0));
            let caller = controller::Caller {
                version: 0,
                principal: ANONYMOUS,
                client_id: "",
                throttle_ms: 0,
                is_own: true,
                is_forwarded: false,
                may_request_tokens: false,
                allows: &|_, _, _| true,
            };
            let request = Request::ControllerRegistration(&build_request(identity));
            running.control(
                now,
                controller::Event::Request { token, caller, request },
                &mut self.controller_effects,
            );
        } else if is_led && registration.in_flight.is_none() && registration.retry_at.is_none() {
            let in_flight = peers::send(
                &mut self.node,
                Issuer::Quorum,
                Peer::Controller,
                &build_request(identity),
                None,
                effects,
            );
            registration.in_flight = in_flight.ok();
        }
    }
}

fn has_registered(identity: &Identity, image: &Image) -> bool {
    image.controllers.get(&identity.id).is_some_and(|own| own.incarnation == identity.controller_incarnation)
}

fn build_request(identity: &Identity) -> wire::controller_registration::ControllerRegistrationRequest<'_> {
    let own = identity.listeners.iter().filter(|listener| listener.kind == ListenerKind::Controller);
    let listeners = own.filter_map(|listener| Some((listener, listener.advertised.as_ref()?)));
    let is_fast = identity.config.heartbeats_fast();
    let fast_heartbeats = is_fast.then(|| wire::controller_registration::Feature {
        name: FAST_HEARTBEATS_FEATURE.into(),
        min_supported_version: 0,
        max_supported_version: 0,
    });
    wire::controller_registration::ControllerRegistrationRequest {
        controller_id: identity.id.0,
        incarnation_id: identity.controller_incarnation,
        zk_migration_ready: false,
        listeners: listeners
            .map(|(listener, (host, port))| wire::controller_registration::Listener {
                name: listener.name.as_str().into(),
                host: host.as_str().into(),
                port: *port,
                security_protocol: listener.protocol as i16,
            })
            .collect(),
        features: metadata::features::supported(identity.config.fixed.unstable_feature_versions_enable)
            .map(|feature| wire::controller_registration::Feature {
                name: feature.name.into(),
                min_supported_version: feature.min,
                max_supported_version: feature.max,
            })
            .chain(fast_heartbeats)
            .collect(),
    }
}
