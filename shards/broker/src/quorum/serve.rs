//! Handles controller requests from the cores of this process and from the controller listener.

use std::collections::VecDeque;

use bytes::Bytes;
use metadata::controller;
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ApiKey, BrokerId, ErrorCode, Now};

use super::probes::Contact;
use super::{Origin, Quorum};
use crate::api::read_only::{self, ReadOnlyRequest};
use crate::api::table::{self, Handler};
use crate::api::{self, NodeCx};
use crate::connections::auth::Admission;
use crate::connections::close::CloseReason;
use crate::connections::{Reply, Start};
use crate::messages::client::{ANONYMOUS, Client};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::RequestRef;
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::peer::PeerError;
use crate::messages::quorum::QuorumJobResult;
use crate::messages::read_only::ReadOnlyResult;
use crate::messages::request_head::RequestHead;
use crate::node::ListenerKind;
use crate::timing::trace::Awaited;

/// The most request bytes that start in one pass, and the minimum that a request counts for.
const PUMPED_SIZE_MAX: usize = 64 << 10;
const REQUEST_SIZE_MIN: usize = 512;

/// The large read-only requests of the controller listener. As on a shard, one has a job at a time, which
/// bounds the memory of their responses.
#[derive(Default)]
pub(super) struct ReadOnlyQueue {
    /// At most one for each connection. Some may have lost theirs.
    queued: VecDeque<(RequestRef, ReadOnlyRequest<Vec<u8>>)>,
    has_job: bool,
}

impl Quorum {
    /// Sends a response to its origin. `body` is an error if the response could not be encoded.
    pub(super) fn reply(
        &mut self,
        origin: Origin,
        body: Result<Vec<u8>, protocol::EncodeError>,
        effects: &mut Effects,
    ) {
        match origin {
            Origin::Core { core, token, .. } => {
                let result = body.map(Bytes::from).map_err(|_| PeerError::Unsupported);
                effects.push(Effect::PeerResponse { to: core, token, result });
            }
            Origin::Conn { request, head } => {
                let outcome = api::encode(&mut effects.bytes, head, |out, _| {
                    out.extend_from_slice(&body?);
                    Ok(())
                });
                self.conclude(request, outcome, effects);
            }
            Origin::Envelope { request, head, inner, .. } => {
                self.wrap(request, head, inner, body, effects);
            }
            Origin::Own => {}
        }
    }

    /// Completes the first large read-only request, and starts the next one.
    pub(super) fn on_read_only_result(
        &mut self,
        request: RequestRef,
        head: RequestHead,
        mut result: ReadOnlyResult,
        effects: &mut Effects,
    ) {
        read_only::record(&mut self.node, head.key, &mut result.side_effects);
        if self.connections.is_pending(request) {
            match result.body {
                Ok(body) => self.reply(Origin::Conn { request, head }, Ok(body), effects),
                Err(error) => self.conclude(request, read_only::close_for(error), effects),
            }
        }
        self.read_only.has_job = false;
        self.maybe_start_read_only(effects);
    }

    fn maybe_start_read_only(&mut self, effects: &mut Effects) {
        while !self.read_only.has_job
            && let Some((request, queued)) = self.read_only.queued.pop_front()
        {
            let client = self.connections.client(request.conn);
            let Some(client) = client.filter(|_| self.connections.is_pending(request)) else { continue };
            let head = queued.head;
            let job = queued.into_job(&mut self.node, client);
            effects.job(JobQueue::Large, move |_| {
                JobResult::Quorum(Box::new(QuorumJobResult::ReadOnly(request, head, job())))
            });
            self.read_only.has_job = true;
        }
    }

    /// Passes a request to Raft or the controller. An error means that it gets no response.
    pub(super) fn request(
        &mut self,
        now: Now,
        origin: Origin,
        (key, version): (i16, i16),
        body: &[u8],
        effects: &mut Effects,
    ) -> Result<(), CloseReason> {
        let Ok(key) = ApiKey::try_from(key) else { return Err(CloseReason::Malformed) };
        match table::by(key, ListenerKind::Controller) {
            Handler::Raft => return self.start_raft_request(now, origin, (key, version), body, effects),
            Handler::Controller => {}
            _ => return Err(CloseReason::Malformed),
        }
        if let Some(client) =
            origin.client(&self.connections).filter(|client| client.is_too_early(&self.node))
        {
            // This check always fails here. It runs only to record the denial in the audit log.
            let _ = client.allows_cluster(&self.node, AclOperation::ClusterAction);
            return self.reject_early(origin, (key, version), body, effects);
        }
        let Some(running) = &mut self.running else { return Err(self.unusable_log_reason()) };
        self.next_request += 1;
        let token = self.next_request;
        let made = &mut self.controller_effects;
        let client = origin.client(&self.connections);
        let node = &self.node;
        // This node's own requests are always authorized.
        let allows = |operation, resource, name: &str| {
            client.is_none_or(|client| match is_optional(key, operation, resource) {
                true => client.allows_quietly(node, operation, resource, name),
                false => client.allows(node, operation, resource, name),
            })
        };
        let principal = client.map_or(ANONYMOUS, |client| &*client.principal);
        let handed = controller::Request::decode(key, version, body, |request| {
            if let (controller::Request::BrokerHeartbeat(heartbeat), Origin::Conn { request, .. }) =
                (request, &origin)
                && client
                    .is_some_and(|client| client.allows_cluster_quietly(node, AclOperation::ClusterAction))
            {
                self.probes.on_contact(BrokerId(heartbeat.broker_id), Contact::Heartbeat, request.conn);
            }
            let is_forwarded = !matches!(origin, Origin::Conn { .. });
            let caller = controller::Caller {
                version,
                principal,
                client_id: client.map_or("", |client| &client.id),
                throttle_ms: client.map_or(0, Client::throttle_ms),
                is_own: client.is_none(),
                is_forwarded,
                // The forwarding broker has checked how the client connected.
                may_request_tokens: client.is_some_and(|client| match is_forwarded {
                    true => !client.is_token_authenticated,
                    false => client.may_request_tokens(node),
                }),
                allows: &allows,
            };
            let event = controller::Event::Request { token: controller::Token(token), caller, request };
            running.control(now, event, made);
        });
        if !handed {
            return Err(CloseReason::Malformed);
        }
        self.pending_requests.insert(token, (origin, version));
        Ok(())
    }

    /// Rejects a request that arrives before the ACLs are loaded.
    fn reject_early(
        &mut self,
        origin: Origin,
        (key, version): (ApiKey, i16),
        body: &[u8],
        effects: &mut Effects,
    ) -> Result<(), CloseReason> {
        let rejection =
            controller::ApiError::new(ErrorCode::UnknownServerError, "The authorizer is not ready.");
        let mut response = None;
        controller::Request::decode(key, version, body, |request| {
            response = Some(request.error_response(&rejection))
        });
        let Some(response) = response else { return Err(CloseReason::Malformed) };
        let mut body = Vec::new();
        let written = response.encode(&mut body, version);
        self.reply(origin, written.map(|()| body), effects);
        Ok(())
    }

    /// Starts queued requests, round-robin over the connections. The work per pass is bounded, so that slow
    /// requests do not starve broker heartbeats.
    pub(super) fn pump(&mut self, now: Now, effects: &mut Effects) {
        let mut size = 0;
        while size < PUMPED_SIZE_MAX
            && let Some(conn) = self.ready.pop_front()
        {
            if let Some(Start { request, frame, client, .. }) =
                self.connections.start_next(now.mono, conn, effects)
            {
                size += frame.len().max(REQUEST_SIZE_MIN);
                if client.needs_admission
                    && self.connections.admit(now, &mut self.node, request, &frame, effects)
                        == Admission::Done
                {
                    self.ready.push_back(conn);
                } else {
                    self.start(now, request, &frame, effects);
                }
            }
        }
    }

    pub(super) fn start(&mut self, now: Now, request: RequestRef, frame: &[u8], effects: &mut Effects) {
        let Some((client, trace)) = self.connections.in_flight(request) else { return };
        let outcome = match api::head(frame, client, ListenerKind::Controller, false, &mut effects.bytes) {
            Ok((head, body_at)) => {
                self.node.metrics.request(head, frame.len());
                trace.head = Some(head);
                trace.awaits = match table::by(head.key, ListenerKind::Controller) {
                    _ if head.key == ApiKey::Fetch => Some(Awaited::Requested),
                    Handler::Node(_) | Handler::ReadOnly(_) => None,
                    _ => Some(Awaited::Controller),
                };
                match self.serve(now, request, head, &frame[body_at..], effects) {
                    Some(outcome) => outcome,
                    None => return,
                }
            }
            Err(outcome @ api::Outcome::Close(_)) => {
                api::unsupported::maybe_log(now.mono, &mut self.node, client, frame, effects);
                outcome
            }
            Err(outcome) => outcome,
        };
        self.conclude(request, outcome, effects);
    }

    /// Sends the response, or closes the connection if there is none.
    pub(super) fn conclude(&mut self, request: RequestRef, outcome: api::Outcome, effects: &mut Effects) {
        let may_go_on = match outcome {
            api::Outcome::Responded(from) => self.connections.respond(request, Reply::Bytes, from, effects),
            api::Outcome::Close(reason) => self.connections.close(&mut self.node, request, reason, effects),
            _ => self.connections.close(&mut self.node, request, CloseReason::NoResult, effects),
        };
        if may_go_on {
            self.ready.push_back(request.conn);
        }
    }

    /// Dispatches a request. Returns `None` if its handler sends the response separately.
    fn serve(
        &mut self,
        now: Now,
        request: RequestRef,
        head: RequestHead,
        body: &[u8],
        effects: &mut Effects,
    ) -> Option<api::Outcome> {
        if head.key == ApiKey::IncrementalAlterConfigs {
            let node = &mut self.node;
            let client = self.connections.client_mut(request.conn)?;
            if let Some(response) =
                api::alter_configs::of_controller_loggers(node, client, (head.version, body), effects)
            {
                return Some(api::encode(&mut effects.bytes, head, |out, version| {
                    response.encode(out, version)
                }));
            }
        }
        match table::by(head.key, ListenerKind::Controller) {
            Handler::Node(serve) => {
                let active = self.running.as_ref().and_then(|r| r.raft.leader_and_epoch().leader);
                let controller = active.unwrap_or(BrokerId::NONE);
                let client = self.connections.client_mut(request.conn)?;
                let node = &mut self.node;
                let out = &mut effects.bytes;
                Some(serve(&mut NodeCx { node, client, controller, head, out }, body))
            }
            Handler::ReadOnly(serve) => {
                let client = self.connections.client(request.conn)?;
                let inline = ReadOnlyRequest { serve, head, body };
                if let Some((outcome, mut side_effects)) =
                    inline.try_inline(&mut self.node, client, &mut effects.bytes)
                {
                    read_only::record(&mut self.node, head.key, &mut side_effects);
                    return Some(outcome);
                }
                self.read_only
                    .queued
                    .push_back((request, ReadOnlyRequest { serve, head, body: body.to_vec() }));
                self.maybe_start_read_only(effects);
                None
            }
            Handler::Envelope => {
                self.open_envelope(now, request, head, body, effects);
                None
            }
            _ => {
                let origin = Origin::Conn { request, head };
                let what = (head.key.code(), head.version);
                if let Err(reason) = self.request(now, origin, what, body, effects) {
                    return Some(api::Outcome::Close(reason));
                }
                self.drive(now, effects);
                None
            }
        }
    }
}

/// Whether a request can succeed although this check fails, so that the audit log shows no denial.
fn is_optional(key: ApiKey, operation: AclOperation, resource: ResourceType) -> bool {
    match key {
        ApiKey::CreateTopics => {
            resource == ResourceType::Cluster || operation == AclOperation::DescribeConfigs
        }
        ApiKey::DeleteTopics => resource == ResourceType::Cluster,
        _ => false,
    }
}
