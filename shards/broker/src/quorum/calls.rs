//! Sends Raft's requests to other nodes and delivers the responses. Raft handles timeouts and retries itself.

use std::sync::Arc;

use bytes::Bytes;
use protocol::{ApiKey, BrokerId, Now};
use raft::message::{Request, Response, code};
use raft::wire::{decode_response, encode_request, key_and_version};
use raft::{CallToken, RaftEvent};

use super::Quorum;
use super::space::SHORT_FETCH_WAIT_MS;
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, Token};
use crate::messages::peer::{Address, Peer, PeerError, PeerRequest};

/// A Raft request in flight.
pub(super) struct Call {
    call: CallToken,
    to: BrokerId,
    key: ApiKey,
    version: i16,
}

impl Quorum {
    pub(super) fn call(
        &mut self,
        now: Now,
        to: raft::Peer,
        call: CallToken,
        mut request: Request,
        effects: &mut Effects,
    ) {
        let Some(running) = &mut self.running else { return };
        if let Request::Fetch(fetch) = &mut request
            && self.space.is_short
        {
            fetch.wait_ms_max = SHORT_FETCH_WAIT_MS;
        }
        let (key, version) = key_and_version(&request);
        let mut body = Vec::new();
        // An observer does not wait for syncs, so this is its only back-pressure when the disk stalls.
        let is_held = key == ApiKey::Fetch && running.writes.is_backed_up();
        if is_held || encode_request(&mut body, version, &request).is_err() {
            running.raft.handle(now, RaftEvent::CallFailed { call }, &mut self.raft_effects);
            return;
        }
        self.counts.requests += 1;
        self.counts.request_bytes += body.len() as u64;
        let token = self.node.token(Issuer::Quorum);
        self.calls.insert(token, Call { call, to: to.id, key, version });
        let peer = Peer::Voter(Arc::new(Address { host: to.host, port: to.port }));
        let request = PeerRequest { key: key.code(), version, body: body.into(), client: None };
        effects.push(Effect::PeerRequest { token, peer, request: Box::new(request) });
    }

    /// Raft would wait for its fetch timeout if the address of a dead leader is gone before the next Fetch.
    pub(super) fn maybe_fail_calls_to_exited_leader(&mut self, now: Now) {
        let (Some((id, is_reported)), Some(running)) = (self.probes.unreported_leader(), &mut self.running)
        else {
            return;
        };
        let is_timed = |it: &&Call| it.to == id && matches!(it.key, ApiKey::Fetch | ApiKey::UpdateRaftVoter);
        for Call { call, .. } in self.calls.values().filter(is_timed) {
            *is_reported = true;
            running.raft.handle(now, RaftEvent::Unreachable { call: *call }, &mut self.raft_effects);
        }
    }

    /// Handles the response to one of this core's own requests.
    pub(super) fn on_peer_response(
        &mut self,
        now: Now,
        token: Token,
        result: Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) {
        if self.diskless.as_ref().is_some_and(|diskless| diskless.awaits(token)) {
            return self.on_diskless_response(now, result, effects);
        }
        let Some(Call { call, to, key, version }) = self.calls.remove(&token) else {
            return self.registration.on_peer_response(now.mono, token);
        };
        if let Ok(body) = &result {
            self.counts.responses += 1;
            self.counts.response_bytes += body.len() as u64;
            self.probes.on_response(to);
        } else if self.running.as_ref().and_then(|it| it.last_leader_contact).is_some_and(|(id, _)| id == to)
        {
            self.probes.on_leader_lost(now.mono, to);
        }
        let listener = &self.identity.raft.listener;
        let event = match result.map(|body| decode_response(key, version, &body, listener)) {
            Ok(Some(Ok(response))) => {
                if let (Response::Fetch(fetched), Some(running)) = (&response, &mut self.running) {
                    if fetched.at.error == code::NONE {
                        running.last_leader_contact = Some((fetched.at.leader, now.mono));
                        let reported = Some(fetched.high_watermark).filter(|offset| offset.0 >= 0);
                        running.leader_high_watermark = running.leader_high_watermark.max(reported);
                    }
                    self.check_duplicate_of_leader(now, &fetched.at, effects);
                }
                RaftEvent::Response { call, response }
            }
            Err(PeerError::Unsupported) => {
                RaftEvent::Response { call, response: Response::TopLevelError(code::UNSUPPORTED_VERSION) }
            }
            Err(PeerError::Unreachable) => RaftEvent::Unreachable { call },
            Ok(_) | Err(PeerError::Disconnected) => RaftEvent::CallFailed { call },
        };
        self.raft_event(now, event, effects);
    }
}
