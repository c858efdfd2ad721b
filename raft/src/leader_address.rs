//! Chooses the address at which this node contacts the quorum leader.
//!
//! There are two sources: the voter set, and the endpoints announced for the leader. A static quorum starts
//! with `controller.quorum.voters`, because a controller may advertise an address that only it can reach. A
//! dynamic quorum starts with the announced endpoints, because this node's copy of the voter set may be old.
//!
//! Invariant: an address that fails is not kept. The other source is tried next, and any newly announced
//! endpoints are accepted, also within the same epoch. An address that works is kept.

use protocol::{BrokerId, LeaderEpoch};

use crate::event::Peer;
use crate::raft::Raft;
use crate::types::Endpoints;

/// The outcome of the requests to the leader of one epoch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderAddress {
    epoch: Option<LeaderEpoch>,
    uses_fallback: bool,
    /// The last request failed.
    is_failing: bool,
}

impl Raft {
    /// Returns the leader's address, if known.
    #[must_use]
    pub fn leader_peer(&self) -> Option<Peer> {
        let id = self.election.leader?;
        let endpoint = self.leader_endpoints.get(&self.config.listener)?;
        let announced = || Peer { id, host: endpoint.host.clone(), port: endpoint.port };
        let uses_voter_set = (self.kraft_version() == 0) != self.current_leader_address().uses_fallback;
        uses_voter_set.then(|| self.voter_peer(id)).flatten().or_else(|| Some(announced()))
    }

    /// Records the outcome of a request to `peer`, if that is the leader.
    pub(crate) fn note_leader_address(&mut self, peer: BrokerId, has_worked: bool) {
        if self.election.leader == Some(peer) {
            let uses_fallback = self.current_leader_address().uses_fallback == has_worked;
            self.leader_address =
                LeaderAddress { epoch: Some(self.election.epoch), uses_fallback, is_failing: !has_worked };
        }
    }

    /// Accepts newly reported endpoints for the known leader if its current address is failing.
    pub(crate) fn maybe_replace_leader_endpoints(&mut self, endpoints: Endpoints) {
        let listener = &self.config.listener;
        let old = self.leader_endpoints.get(listener);
        let new = endpoints.get(listener);
        if self.current_leader_address().is_failing && old.is_some() && new.is_some() && old != new {
            self.leader_endpoints = endpoints;
            self.leader_address.uses_fallback = self.kraft_version() == 0;
        }
    }

    fn current_leader_address(&self) -> LeaderAddress {
        Some(self.leader_address).filter(|it| it.epoch == Some(self.election.epoch)).unwrap_or_default()
    }
}
