//! Voter set changes (KIP-853): AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter.
//!
//! A change is one VotersRecord and takes effect on append, committed or not. So only one change runs at a
//! time, and only after the previous change and a record of the leader's epoch are committed.
//!
//! Upgrading `kraft.version` from 0 to 1 (UpdateFeatures) writes the first VotersRecord. Every voter must
//! first have reported its directory id with UpdateRaftVoter.
//!
//! A voter's new endpoint is recorded only once a controller listener other than the leader's has responded
//! to ApiVersions there. Otherwise the voters could not reach each other to elect a successor (KAFKA-20661).
//!
//! This module also builds a follower's requests to join (`controller.quorum.auto.join.enable`) or to update
//! its own entry.

use std::net::{IpAddr, Ipv4Addr};

use protocol::{BrokerId, LeaderEpoch, Mono, Now, Offset};

use crate::config::VOTERS_BYTES_MAX;
use crate::control::{self, Control};
use crate::event::{Peer, RaftEffect, RaftEffects, RequestToken};
use crate::message::{AddVoter, Code, RemoveVoter, Request, Response, UpdateVoter, VoterChange, code};
use crate::peers::Readiness;
use crate::raft::{ProposeError, Proposed, Raft};
use crate::role::{Change, Replica, Role, Stage};
use crate::types::{Endpoint, Voter, VoterSet};

/// A replica can be added as a voter if it has ever caught up and has fetched within this time.
const CAUGHT_UP_WITHIN_MS: i64 = 3_600_000;

/// The error code and message for a rejected voter change.
type Rejection = (Code, &'static str);

/// Completes a voter change and sends its response, if that is still pending.
pub(crate) fn end_change(change: Change, error: Code, message: Option<&'static str>, fx: &mut RaftEffects) {
    if let Some(token) = change.token {
        fx.push(RaftEffect::Reply { token, response: change.build_response(error, message) });
    }
}

impl Raft {
    /// Returns the current voter set if a change may start now.
    fn changeable_voters(&self) -> Result<&VoterSet, Rejection> {
        let Role::Leader(leader) = &self.role else {
            return Err((code::NOT_LEADER_OR_FOLLOWER, "Not the leader"));
        };
        if leader.change.is_some() {
            return Err((code::REQUEST_TIMED_OUT, "Another change of the voters is in progress"));
        }
        let Some(high_watermark) = self.high_watermark else {
            return Err((code::REQUEST_TIMED_OUT, "The leader has not committed a record of its epoch yet"));
        };
        if self.kraft_version() == 0 {
            return Err((code::UNSUPPORTED_VERSION, "The voters can not change while kraft.version is 0"));
        }
        match self.log.voters.last_offset() {
            Some(offset) if offset < high_watermark => Ok(self.voters()),
            _ => Err((code::REQUEST_TIMED_OUT, "The last change of the voters is not committed yet")),
        }
    }

    /// Returns the voter set for an upgrade to `kraft.version` 1, if this node leads and all voters have
    /// reported support for it.
    #[must_use]
    pub fn voters_for_upgrade(&self) -> Option<VoterSet> {
        let Role::Leader(leader) = &self.role else { return None };
        let able = leader.updates.iter().filter(|voter| voter.kraft_version_max >= 1).cloned();
        let set = VoterSet::new(std::iter::once(self.config.as_voter()).chain(able).collect());
        (set.list().len() == self.voters().list().len() && self.is_recordable(&set)).then_some(set)
    }

    /// Returns the request, if any, that brings this follower's entry in the voter set up to date.
    pub(crate) fn own_voter_request(&self) -> Option<Request> {
        let Role::Follower(follower) = &self.role else { return None };
        let mine = self.config.as_voter();
        let cluster_id = Some(self.config.cluster_id.clone());
        let entry = self.voters().get(mine.key.id);
        let is_dynamic = self.kraft_version() > 0;
        if self.is_voter() {
            let is_known = if is_dynamic { entry == Some(&mine) } else { follower.has_updated_leader };
            return (!is_known).then_some(Request::UpdateVoter(UpdateVoter {
                cluster_id,
                epoch: self.election.epoch,
                voter: mine.key,
                endpoints: mine.endpoints,
                kraft_version_min: mine.kraft_version_min,
                kraft_version_max: mine.kraft_version_max,
            }));
        }
        (self.config.auto_join && is_dynamic).then(|| match entry {
            // The entry has this node's id with a previous directory id.
            Some(old) => Request::RemoveVoter(RemoveVoter { cluster_id, voter: old.key }),
            None => Request::AddVoter(AddVoter {
                cluster_id,
                timeout_ms: i32::try_from(self.config.request_timeout_ms).unwrap_or(i32::MAX),
                voter: mine.key,
                endpoints: mine.endpoints,
                // Waiting for the commit could deadlock: the commit may need this node's next Fetch, which is
                // sent only after the AddRaftVoter response.
                ack_when_committed: false,
            }),
        })
    }

    /// Handles an UpdateRaftVoter result. The request is not retried after success or UNSUPPORTED_VERSION.
    pub(crate) fn on_update_voter_result(&mut self, error: Code) {
        if let Role::Follower(follower) = &mut self.role {
            follower.has_updated_leader |= matches!(error, code::NONE | code::UNSUPPORTED_VERSION);
        }
    }

    /// Upgrades `kraft.version` to 1 and returns the offsets of the two control records.
    pub fn upgrade_kraft_version(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        fx: &mut RaftEffects,
    ) -> Result<Proposed, ProposeError> {
        let voters =
            self.voters_for_upgrade().filter(|_| epoch == self.election.epoch && !self.is_stopping());
        let voters = voters.ok_or(ProposeError::NotLeader)?;
        let first = self.log.end;
        self.append_controls(now, &[Control::KraftVersion(1), Control::Voters(voters)], fx);
        self.apply_latest_voters();
        self.complete_delayed_fetches(fx);
        self.maybe_sync(fx);
        Ok(Proposed { first, end: self.log.end })
    }

    /// Whether the VotersRecord is within the size limit. A request can list any number of listeners.
    fn is_recordable(&self, set: &VoterSet) -> bool {
        control::voters_batch_size(set) <= self.config.batch_bytes_max.min(VOTERS_BYTES_MAX)
    }

    fn append_voters(&mut self, now: Now, set: VoterSet, fx: &mut RaftEffects) -> Offset {
        let offset = self.log.end;
        self.append_controls(now, &[Control::Voters(set)], fx);
        self.apply_latest_voters();
        self.complete_delayed_fetches(fx);
        // The new voter set may have a different majority.
        self.update_high_watermark(now, fx);
        offset
    }

    pub(crate) fn on_add_voter(
        &mut self,
        now: Now,
        token: RequestToken,
        add: AddVoter,
        fx: &mut RaftEffects,
    ) -> Option<Response> {
        let reject = |error, message| Some(Response::AddVoter(VoterChange { error, message: Some(message) }));
        if let Some(error) = self.validate_leader_only_request(self.election.epoch) {
            return Some(Response::AddVoter(VoterChange { error, message: None }));
        }
        if add.voter.id.0 < 0 || add.voter.directory.is_zero() {
            return reject(code::INVALID_REQUEST, "Add voter request didn't include a valid voter");
        }
        let Some(endpoint) = add.endpoints.get(&self.config.listener) else {
            return reject(code::INVALID_REQUEST, "The new voter has no endpoint on the controller listener");
        };
        let is_own_endpoint = self.is_own_endpoint(endpoint);
        let peer = Peer { id: add.voter.id, host: endpoint.host.clone(), port: endpoint.port };
        let voter =
            Voter { key: add.voter, endpoints: add.endpoints, kraft_version_min: 0, kraft_version_max: 0 };
        match self.changeable_voters().map(|voters| voters.added(voter.clone())) {
            Err((error, message)) => return reject(error, message),
            Ok(None) => return reject(code::DUPLICATE_VOTER, "The id is in the voter set already"),
            Ok(Some(set)) if !self.is_recordable(&set) => {
                return reject(code::INVALID_REQUEST, "The new voter has too many listeners");
            }
            Ok(Some(_)) => {}
        }
        let recent = now.wall.0.saturating_sub(CAUGHT_UP_WITHIN_MS);
        let is_caught_up = |replica: &Replica| {
            replica.key == voter.key && replica.last_caught_up.0 > 0 && replica.last_fetch.0 > recent
        };
        if !self.leader().is_some_and(|leader| leader.observers.iter().any(is_caught_up)) {
            return reject(code::REQUEST_TIMED_OUT, "The new voter is lagging behind");
        }
        // With a duplicate endpoint, the existing voter would receive the new voter's Vote requests.
        let listener = &self.config.listener;
        let has_endpoint = |old: &Voter| old.endpoints.get(listener) == voter.endpoints.get(listener);
        if is_own_endpoint || self.voters().list().iter().any(has_endpoint) {
            return reject(code::INVALID_REQUEST, "Another voter has the endpoint of the new one");
        }
        match self.peers.readiness(now.mono, peer.id) {
            Readiness::Ready | Readiness::TimedOut => {}
            _ => return reject(code::REQUEST_TIMED_OUT, "The new voter can not be asked now"),
        }
        // As in Kafka, the change times out with the ApiVersions request, regardless of its own timeout
        // field.
        let deadline = self.send(now, peer, Request::ApiVersions, fx);
        let stage = Stage::Probe { voter, ack_when_committed: add.ack_when_committed };
        if let Some(leader) = self.leader() {
            leader.change = Some(Change { token: Some(token), stage, deadline });
        }
        None
    }

    /// Records a voter's new endpoint, or adds the new voter if its ApiVersions response shows support for
    /// the cluster's `kraft.version`.
    pub(crate) fn on_api_versions(
        &mut self,
        now: Now,
        peer: BrokerId,
        error: Code,
        kraft_versions: Option<(i16, i16)>,
        is_controller: bool,
        fx: &mut RaftEffects,
    ) -> bool {
        let version = self.kraft_version();
        let set = self.voters().clone();
        let Some(leader) = self.leader() else { return true };
        if let Some(at) = leader.probed.iter().position(|voter| voter.key.id == peer)
            && let voter = leader.probed.swap_remove(at)
            && set.get(peer).is_some()
        {
            // If the update cannot be recorded now, the voter sends it again.
            return error == code::NONE && is_controller && self.record_update(now, voter, fx).is_ok();
        }
        let awaited =
            |change: &mut Change| matches!(&change.stage, Stage::Probe { voter, .. } if voter.key.id == peer);
        let Some(mut change) = leader.change.take_if(awaited) else { return true };
        let Stage::Probe { voter, ack_when_committed } = &change.stage else { return true };
        if error != code::NONE {
            let message = Some("The new voter answered with an error");
            end_change(change, code::REQUEST_TIMED_OUT, message, fx);
            return false;
        }
        if !is_controller {
            let message = Some("The endpoint of the new voter is not a controller listener");
            end_change(change, code::INVALID_REQUEST, message, fx);
            return true;
        }
        let Some((min, max)) = kraft_versions.filter(|(min, max)| (*min..=*max).contains(&version)) else {
            let message = Some("The new voter does not support the kraft.version of the cluster");
            end_change(change, code::INVALID_REQUEST, message, fx);
            return true;
        };
        let voter = Voter { kraft_version_min: min, kraft_version_max: max, ..voter.clone() };
        let ack_now = !ack_when_committed;
        let Some(set) = set.added(voter) else {
            end_change(change, code::DUPLICATE_VOTER, None, fx);
            return true;
        };
        let offset = self.append_voters(now, set, fx);
        change.stage = Stage::Added { offset };
        if ack_now && let Some(token) = change.token.take() {
            fx.push(RaftEffect::Reply { token, response: change.build_response(code::NONE, None) });
        }
        if let Some(leader) = self.leader() {
            leader.change = Some(change);
        }
        true
    }

    pub(crate) fn on_remove_voter(
        &mut self,
        now: Now,
        token: RequestToken,
        remove: &RemoveVoter,
        fx: &mut RaftEffects,
    ) -> Option<Response> {
        let reject =
            |error, message| Some(Response::RemoveVoter(VoterChange { error, message: Some(message) }));
        if let Some(error) = self.validate_leader_only_request(self.election.epoch) {
            return Some(Response::RemoveVoter(VoterChange { error, message: None }));
        }
        if remove.voter.id.0 < 0 || remove.voter.directory.is_zero() {
            return reject(code::INVALID_REQUEST, "Remove voter request didn't include a valid voter");
        }
        let set = match self.changeable_voters() {
            Err((error, message)) => return reject(error, message),
            Ok(voters) => match voters.removed(remove.voter) {
                Some(set) => set,
                None => return reject(code::VOTER_NOT_FOUND, "The replica is not a voter, or the last one"),
            },
        };
        // Register the change before the append, so that it completes even if the record commits immediately.
        let deadline = now.mono.after_ms(self.config.request_timeout_ms);
        let stage = Stage::Removed { offset: self.log.end };
        if let Some(leader) = self.leader() {
            leader.change = Some(Change { token: Some(token), stage, deadline });
        }
        self.append_voters(now, set, fx);
        None
    }

    pub(crate) fn on_update_voter(
        &mut self,
        now: Now,
        update: &UpdateVoter,
        fx: &mut RaftEffects,
    ) -> Response {
        let error = self.update_voter(now, update, fx).err().unwrap_or(code::NONE);
        Response::UpdateVoter(self.leader_status(error))
    }

    fn update_voter(&mut self, now: Now, update: &UpdateVoter, fx: &mut RaftEffects) -> Result<(), Code> {
        if let Some(error) = self.validate_leader_only_request(update.epoch) {
            return Err(error);
        }
        let min = update.kraft_version_min;
        let max = update.kraft_version_max;
        let id = update.voter.id;
        let valid = id.0 >= 0 && !update.voter.directory.is_zero() && 0 <= min && min <= max;
        let Some(endpoint) = update.endpoints.get(&self.config.listener).filter(|_| valid) else {
            return Err(code::INVALID_REQUEST);
        };
        let endpoints = update.endpoints.clone();
        let voter = Voter { key: update.voter, endpoints, kraft_version_min: min, kraft_version_max: max };
        let is_probed = id != self.config.key().id
            && self.voters().updated(&voter).is_some_and(|set| self.is_recordable(&set))
            && !self.knows_endpoint(&voter);
        if !is_probed {
            return self.record_update(now, voter, fx);
        }
        if self.is_own_endpoint(endpoint) {
            // The error of a failed probe. A Kafka voter would treat INVALID_REQUEST as fatal.
            return Err(code::REQUEST_TIMED_OUT);
        }
        // A request to the old endpoint must not hold up the probe.
        self.peers.reset(id);
        self.send(
            now,
            Peer { id, host: endpoint.host.clone(), port: endpoint.port },
            Request::ApiVersions,
            fx,
        );
        if let Some(leader) = self.leader() {
            leader.probed.retain(|known| known.key.id != id);
            leader.probed.push(voter);
        }
        // The response does not wait for the probe, since the voter does not fetch meanwhile.
        Err(code::REQUEST_TIMED_OUT)
    }

    /// Whether this node would itself respond to a probe of the endpoint. Host names are not resolved.
    fn is_own_endpoint(&self, endpoint: &Endpoint) -> bool {
        let endpoints = self.config.as_voter().endpoints;
        let Some(own) = endpoints.get(&self.config.listener).filter(|own| own.port == endpoint.port) else {
            return false;
        };
        match (loopback_address(&endpoint.host), loopback_address(&own.host)) {
            // Voters on one machine may share a port on different loopback addresses.
            (Some(address), Some(own_address)) => address == own_address,
            (Some(_), None) => true,
            (None, _) => endpoint.host.eq_ignore_ascii_case(&own.host),
        }
    }

    /// Whether the voter's endpoint on the quorum's listener is the one that is in use or was probed.
    fn knows_endpoint(&self, voter: &Voter) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let listener = &self.config.listener;
        self.voters().list().iter().chain(&leader.updates).any(|known| {
            known.key.id == voter.key.id && known.endpoints.get(listener) == voter.endpoints.get(listener)
        })
    }

    fn record_update(&mut self, now: Now, voter: Voter, fx: &mut RaftEffects) -> Result<(), Code> {
        if self.kraft_version() == 0 {
            // No record is written at version 0. The update is kept in memory for the upgrade.
            if self.voters().updated(&voter).is_some_and(|set| self.is_recordable(&set))
                && let Some(leader) = self.leader()
            {
                leader.updates.retain(|known| known.key.id != voter.key.id);
                leader.updates.push(voter);
            }
            return if self.high_watermark.is_some() { Ok(()) } else { Err(code::REQUEST_TIMED_OUT) };
        }
        let version = self.kraft_version();
        let set = match self.changeable_voters() {
            Err((error, _)) => return Err(error),
            Ok(_) if !(voter.kraft_version_min..=voter.kraft_version_max).contains(&version) => {
                return Err(code::INVALID_REQUEST);
            }
            Ok(voters) => voters.updated(&voter),
        };
        let set = set.ok_or(code::VOTER_NOT_FOUND)?;
        if !self.is_recordable(&set) {
            return Err(code::INVALID_REQUEST);
        }
        self.append_voters(now, set, fx);
        Ok(())
    }

    /// Completes the voter change once its record is committed. A leader that is no longer a voter then
    /// resigns, even if an earlier leader wrote the record.
    pub(crate) fn maybe_end_change(&mut self, now: Now, high_watermark: Offset, fx: &mut RaftEffects) {
        let Some(leader) = self.leader() else { return };
        let committed = |change: &mut Change| match change.stage {
            Stage::Added { offset } | Stage::Removed { offset } => offset < high_watermark,
            Stage::Probe { .. } => false,
        };
        if let Some(change) = leader.change.take_if(committed) {
            end_change(change, code::NONE, None, fx);
        }
        let settled = self.log.voters.last_offset().is_some_and(|offset| offset < high_watermark);
        if settled && !self.is_voter() {
            self.resign(now, fx);
        }
    }

    /// Fails a voter change that has timed out, and returns the next deadline.
    pub(crate) fn poll_change(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        let Some(leader) = self.leader() else { return Mono::NEVER };
        if let Some(change) = leader.change.take_if(|change| now.mono >= change.deadline) {
            end_change(change, code::REQUEST_TIMED_OUT, None, fx);
        }
        leader.change.as_ref().map_or(Mono::NEVER, |change| change.deadline)
    }
}

/// The loopback address that a connection to the host reaches, if any. `::1` counts as 127.0.0.1.
fn loopback_address(host: &str) -> Option<Ipv4Addr> {
    match host.parse() {
        Ok(IpAddr::V4(address)) if address.is_loopback() => Some(address),
        Ok(address) => (address.is_loopback() || address.is_unspecified()).then_some(Ipv4Addr::LOCALHOST),
        Err(_) => host.eq_ignore_ascii_case("localhost").then_some(Ipv4Addr::LOCALHOST),
    }
}
