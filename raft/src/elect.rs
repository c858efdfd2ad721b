//! Leader election and role transitions: KIP-595 with pre-vote (KIP-996) and directory ids (KIP-853).
//!
//! - Effect order ensures that a vote or a new epoch is in `quorum-state` before any message reveals it.
//! - A transition within an epoch keeps the vote cast in that epoch.
//! - Only a voter can end an epoch.

use protocol::{BrokerId, LeaderEpoch, Mono, Now};

use crate::config::{EPOCH_STEP_MAX, UPDATE_VOTER_PERIOD_MS};
use crate::event::{Fault, RaftEffect, RaftEffects};
use crate::message::{BeginQuorumEpoch, Code, EndQuorumEpoch, LeaderStatus, Request, Response, Vote, code};
use crate::quorum_state::Election;
use crate::raft::Raft;
use crate::role::{Ballot, Follower, Role};
use crate::types::{Endpoints, ReplicaKey};

impl Raft {
    pub(crate) fn on_vote(&mut self, now: Now, vote: &Vote, fx: &mut RaftEffects) -> Response {
        let build_response = |raft: &Self, error: Code, granted: bool| Response::Vote {
            at: raft.leader_status(error),
            granted,
        };
        // A pre-vote does not bump the epoch, so the sender's log may have records of that epoch.
        let last_epoch_is_bad =
            if vote.pre_vote { vote.last.epoch > vote.epoch } else { vote.last.epoch >= vote.epoch };
        if vote.last.end.0 < 0 || vote.last.epoch.0 < 0 || last_epoch_is_bad {
            return build_response(self, code::INVALID_REQUEST, false);
        }
        if let Some(error) = self.validate_voter_only_request(vote.replica.id, vote.epoch) {
            return build_response(self, error, false);
        }
        if vote.epoch > self.election.epoch {
            self.become_unattached(now, vote.epoch, None, fx);
        }
        if !self.is_addressed_to_self(vote.voter) {
            return build_response(self, code::INVALID_VOTER_KEY, false);
        }
        let granted = self.can_grant_vote(vote);
        if granted && !vote.pre_vote && self.election.voted.is_none() {
            self.election.voted = Some(vote.replica);
            self.persist(fx);
            let deadline = self.election_deadline(now);
            let me = self.me();
            match &mut self.role {
                Role::Unattached { deadline: current } => *current = deadline,
                // Restart the pre-vote, because the earlier responses were for a different election.
                Role::Prospective { .. } => {
                    let ballot = Ballot::new(self.voters(), me);
                    self.enter(Role::Prospective { ballot, deadline }, fx);
                }
                _ => {}
            }
        }
        build_response(self, code::NONE, granted)
    }

    /// Whether to grant the vote or pre-vote. The request's epoch equals the local epoch here.
    fn can_grant_vote(&self, vote: &Vote) -> bool {
        if vote.replica.id == self.config.node_id {
            return false;
        }
        let up_to_date = vote.last >= self.log.position();
        match &self.role {
            Role::Unattached { .. } | Role::Prospective { .. } if vote.pre_vote => up_to_date,
            Role::Unattached { .. } | Role::Prospective { .. } => match self.election.voted {
                Some(voted) => voted.names(vote.replica),
                None => self.election.leader.is_none() && up_to_date,
            },
            // A follower that has fetched from its leader rejects pre-votes.
            Role::Follower(follower) if vote.pre_vote => up_to_date && !follower.has_fetched,
            Role::Follower(_) => self.election.voted.is_some_and(|voted| voted.names(vote.replica)),
            Role::Candidate { .. } | Role::Resigned { .. } => vote.pre_vote && up_to_date,
            Role::Leader(_) => false,
        }
    }

    pub(crate) fn on_vote_response(
        &mut self,
        now: Now,
        peer: BrokerId,
        at: &LeaderStatus,
        granted: bool,
        fx: &mut RaftEffects,
    ) -> bool {
        if let Some(is_ok) = self.on_common_response(now, at, fx) {
            return is_ok;
        }
        if at.error != code::NONE {
            fx.push(RaftEffect::Fault(Fault::UnexpectedError { code: at.error }));
            return false;
        }
        match &mut self.role {
            Role::Prospective { ballot, .. } => {
                ballot.record(peer, granted);
                if ballot.is_won() {
                    self.become_candidate(now, fx);
                } else if ballot.is_lost() {
                    self.on_pre_vote_lost(now, fx);
                }
            }
            Role::Candidate { ballot, .. } => {
                // A losing candidate waits for its election timeout, so that the losers do not all retry at
                // once.
                ballot.record(peer, granted);
                if ballot.is_won() {
                    self.become_leader(now, fx);
                }
            }
            _ => {}
        }
        true
    }

    pub(crate) fn on_begin_epoch(
        &mut self,
        now: Now,
        begin: BeginQuorumEpoch,
        fx: &mut RaftEffects,
    ) -> Response {
        if let Some(error) = self.validate_voter_only_request(begin.leader, begin.epoch) {
            return Response::BeginQuorumEpoch(self.leader_status(error));
        }
        if !self.maybe_transition(now, Some(begin.leader), begin.epoch, begin.endpoints, fx) {
            return Response::BeginQuorumEpoch(self.leader_status(code::INVALID_REQUEST));
        }
        let error = if self.is_addressed_to_self(begin.voter) { code::NONE } else { code::INVALID_VOTER_KEY };
        Response::BeginQuorumEpoch(self.leader_status(error))
    }

    pub(crate) fn on_end_epoch(&mut self, now: Now, end: EndQuorumEpoch, fx: &mut RaftEffects) -> Response {
        if let Some(error) = self.validate_voter_only_request(end.leader, end.epoch) {
            return Response::EndQuorumEpoch(self.leader_status(error));
        }
        if !self.maybe_transition(now, Some(end.leader), end.epoch, end.endpoints, fx) {
            return Response::EndQuorumEpoch(self.leader_status(code::INVALID_REQUEST));
        }
        let backoff_ms = self.succession_backoff_ms(&end.successors);
        if let Role::Follower(follower) = &mut self.role {
            follower.deadline = now.mono.after_ms(backoff_ms);
            // Otherwise this node would reject the successor's pre-vote.
            follower.has_fetched = false;
        }
        Response::EndQuorumEpoch(self.leader_status(code::NONE))
    }

    /// The best successor starts an election at once, the others later the further down the list they are.
    fn succession_backoff_ms(&self, successors: &[ReplicaKey]) -> i64 {
        let max = self.config.election_backoff_ms_max;
        match successors.iter().position(|successor| successor.names(self.me())) {
            Some(0) => 0,
            None => max,
            Some(position) => {
                let base = max >> (successors.len() - 1).min(62);
                base.checked_shl((position - 1).min(62) as u32).filter(|ms| *ms >= 0).unwrap_or(max).min(max)
            }
        }
    }

    /// Returns the error, if any, from the checks shared by Vote, BeginQuorumEpoch and EndQuorumEpoch.
    fn validate_voter_only_request(&self, sender: BrokerId, epoch: LeaderEpoch) -> Option<Code> {
        if epoch < self.election.epoch {
            Some(code::FENCED_LEADER_EPOCH)
        } else if sender.0 < 0 || (epoch > self.election.epoch && sender == self.config.node_id) {
            Some(code::INVALID_REQUEST)
        } else if epoch > self.election.epoch && !self.may_begin_epochs(sender) {
            Some(code::INCONSISTENT_VOTER_SET)
        } else if epoch.0 - self.election.epoch.0 > EPOCH_STEP_MAX {
            Some(code::INVALID_REQUEST)
        } else {
            None
        }
    }

    /// Whether `sender` could have started an epoch unknown to this node. That is impossible if this node is
    /// the only voter, because every voter change needs it. In a static quorum the sender must be a
    /// configured voter. A dynamic voter set may have changed in the meantime.
    fn may_begin_epochs(&self, sender: BrokerId) -> bool {
        let voters = self.voters();
        let is_fixed = self.kraft_version() == 0 && !voters.list().is_empty();
        !voters.is_only(self.me()) && (!is_fixed || voters.get(sender).is_some())
    }

    /// Returns the next epoch. At `i32::MAX` a sole voter reuses the current epoch, and other nodes get
    /// `None`.
    fn next_epoch(&self) -> Option<LeaderEpoch> {
        let last = self.voters().is_only(self.me()).then_some(self.election.epoch);
        self.election.epoch.0.checked_add(1).map(LeaderEpoch).or(last)
    }

    /// Whether a request with that voter key is for this replica.
    fn is_addressed_to_self(&self, voter: ReplicaKey) -> bool {
        voter.id.0 < 0 || voter.names(self.me())
    }

    /// Handles the error, leader and epoch that every response carries. Returns `Some(true)` if the response
    /// is fully handled, and `Some(false)` if the peer also needs a backoff. Returns `None` if the response
    /// is for the current epoch and the caller should process the rest.
    pub(crate) fn on_common_response(
        &mut self,
        now: Now,
        at: &LeaderStatus,
        fx: &mut RaftEffects,
    ) -> Option<bool> {
        let leader = (at.leader.0 >= 0).then_some(at.leader);
        if at.epoch < self.election.epoch || at.error == code::UNKNOWN_LEADER_EPOCH {
            return Some(false);
        }
        if at.epoch > self.election.epoch
            || at.error == code::FENCED_LEADER_EPOCH
            || at.error == code::NOT_LEADER_OR_FOLLOWER
        {
            return Some(self.maybe_transition(now, leader, at.epoch, at.endpoints.clone(), fx));
        }
        if leader.is_some() && leader == self.election.leader {
            self.maybe_replace_leader_endpoints(at.endpoints.clone());
        }
        // After a restart the leader may be known while its endpoints are not.
        if leader.is_some() && self.leader_endpoints.is_empty() {
            // The response stays usable, so that an observer discovers the leader and gets records in one
            // Fetch.
            if !self.maybe_transition(now, leader, at.epoch, at.endpoints.clone(), fx) {
                return Some(false);
            }
            return if at.error == code::NONE { None } else { Some(true) };
        }
        match at.error {
            code::BROKER_NOT_AVAILABLE => Some(false),
            code::INVALID_VOTER_KEY => Some(false),
            code::INVALID_REQUEST => {
                fx.push(RaftEffect::Fault(Fault::UnexpectedError { code: at.error }));
                Some(false)
            }
            _ => None,
        }
    }

    /// Applies the leader and epoch that a peer reported. Returns false and changes nothing if they
    /// contradict the local state.
    pub(crate) fn maybe_transition(
        &mut self,
        now: Now,
        leader: Option<BrokerId>,
        epoch: LeaderEpoch,
        endpoints: Endpoints,
        fx: &mut RaftEffects,
    ) -> bool {
        let known = self.election.leader;
        if let Some(named) = leader {
            let consistent = if named == self.config.node_id {
                epoch == self.election.epoch && known == leader
            } else {
                epoch != self.election.epoch || known.is_none() || known == leader
            };
            if !consistent {
                let known = known.unwrap_or(BrokerId::NONE);
                fx.push(RaftEffect::Fault(Fault::InconsistentLeader { epoch, known, named }));
                return false;
            }
        }
        if epoch < self.election.epoch {
            return true;
        }
        let Some(leader) = leader else {
            if epoch > self.election.epoch {
                self.become_unattached(now, epoch, None, fx);
            }
            return true;
        };
        if leader == self.config.node_id {
            return true;
        }
        if epoch == self.election.epoch && known == Some(leader) {
            self.maybe_replace_leader_endpoints(endpoints.clone());
        }
        let endpoints = if endpoints.is_empty() { self.voters().endpoints(leader) } else { endpoints };
        let is_new_information = epoch > self.election.epoch
            || known.is_none()
            || endpoints.list().len() > self.leader_endpoints.list().len();
        if is_new_information {
            self.become_follower(now, epoch, leader, endpoints, fx);
        }
        true
    }

    pub(crate) fn election_deadline(&mut self, now: Now) -> Mono {
        let timeout = self.config.election_timeout_ms;
        let random = self.rng.below(u64::try_from(timeout).unwrap_or(0)) as i64;
        now.mono.after_ms(timeout.saturating_add(random))
    }

    pub(crate) fn become_unattached(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        leader: Option<BrokerId>,
        fx: &mut RaftEffects,
    ) {
        // Keep a running election timer. Otherwise a peer that keeps bumping the epoch could prevent this
        // node from ever starting an election.
        let deadline = match &self.role {
            _ if !self.can_start_election() => Mono::NEVER,
            Role::Unattached { deadline }
            | Role::Candidate { deadline, .. }
            | Role::Resigned { deadline, .. } => *deadline,
            Role::Prospective { ballot, deadline } if !ballot.is_lost() => *deadline,
            _ => self.election_deadline(now),
        };
        let voted = if epoch == self.election.epoch { self.election.voted } else { None };
        self.election = Election { epoch, leader, voted };
        self.leader_endpoints = Endpoints::EMPTY;
        self.enter(Role::Unattached { deadline }, fx);
    }

    pub(crate) fn become_follower(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        leader: BrokerId,
        endpoints: Endpoints,
        fx: &mut RaftEffects,
    ) {
        if endpoints.get(&self.config.listener).is_none() {
            // The leader has no endpoint to fetch from. Its BeginQuorumEpoch or another peer will supply one.
            if epoch > self.election.epoch || self.election.leader != Some(leader) {
                self.become_unattached(now, epoch, Some(leader), fx);
            }
            return;
        }
        let voted = if epoch == self.election.epoch { self.election.voted } else { None };
        self.election = Election { epoch, leader: Some(leader), voted };
        self.enter_follower(now, endpoints, fx);
    }

    pub(crate) fn enter_follower(&mut self, now: Now, endpoints: Endpoints, fx: &mut RaftEffects) {
        self.leader_endpoints = endpoints;
        let follower = Follower {
            deadline: now.mono.after_ms(self.config.fetch_timeout_ms),
            has_fetched: false,
            download: None,
            has_updated_leader: false,
            update_voter_at: now.mono.after_ms(UPDATE_VOTER_PERIOD_MS),
        };
        self.enter(Role::Follower(follower), fx);
    }

    pub(crate) fn become_prospective(&mut self, now: Now, fx: &mut RaftEffects) {
        let ballot = Ballot::new(self.voters(), self.me());
        let won = ballot.is_won();
        let deadline = self.election_deadline(now);
        self.enter(Role::Prospective { ballot, deadline }, fx);
        if won {
            self.become_candidate(now, fx);
        }
    }

    pub(crate) fn become_candidate(&mut self, now: Now, fx: &mut RaftEffects) {
        let Some(epoch) = self.next_epoch() else { return };
        self.election = Election { epoch, leader: None, voted: Some(self.me()) };
        self.enter_candidate(now, fx);
    }

    /// Becomes a candidate in the epoch in which this node has already voted for itself.
    pub(crate) fn enter_candidate(&mut self, now: Now, fx: &mut RaftEffects) {
        self.leader_endpoints = Endpoints::EMPTY;
        let ballot = Ballot::new(self.voters(), self.me());
        let won = ballot.is_won();
        let deadline = self.election_deadline(now);
        self.enter(Role::Candidate { ballot, deadline }, fx);
        if won {
            self.become_leader(now, fx);
        }
    }

    /// After a lost pre-vote, becomes a follower if the leader's endpoint is known, or else unattached.
    fn on_pre_vote_lost(&mut self, now: Now, fx: &mut RaftEffects) {
        let epoch = self.election.epoch;
        let leader = self.election.leader;
        match leader {
            Some(leader) if self.leader_endpoints.get(&self.config.listener).is_some() => {
                self.become_follower(now, epoch, leader, self.leader_endpoints.clone(), fx);
            }
            _ => self.become_unattached(now, epoch, leader, fx),
        }
    }

    pub(crate) fn poll_election(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        let (pre_vote, ballot, deadline) = match &self.role {
            Role::Prospective { ballot, deadline } => (true, ballot, *deadline),
            Role::Candidate { ballot, deadline } => (false, ballot, *deadline),
            _ => return Mono::NEVER,
        };
        let pending_voters = ballot.pending_voters();
        let lost = ballot.is_lost();
        if now.mono >= deadline && !self.is_stopping() {
            if pre_vote {
                self.on_pre_vote_lost(now, fx);
            } else if self.can_start_election() {
                self.become_prospective(now, fx);
            } else {
                self.become_unattached(now, self.election.epoch, None, fx);
            }
            return now.mono;
        }
        let mut wake = if self.is_stopping() { Mono::NEVER } else { deadline };
        if lost {
            return wake;
        }
        for voter in pending_voters {
            let Some(peer) = self.voter_peer(voter.id) else { continue };
            let request = Request::Vote(Vote {
                cluster_id: Some(self.config.cluster_id.clone()),
                voter,
                replica: self.me(),
                epoch: self.election.epoch,
                last: self.log.position(),
                pre_vote,
            });
            wake = wake.min(self.send(now, peer, request, fx));
        }
        wake
    }

    pub(crate) fn resign(&mut self, now: Now, fx: &mut RaftEffects) {
        let successors = self.successors();
        let unacknowledged = self.other_voters();
        let deadline = self.election_deadline(now);
        self.enter(Role::Resigned { deadline, unacknowledged, successors }, fx);
    }

    pub(crate) fn poll_resigned(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        let Role::Resigned { deadline, unacknowledged, successors } = &self.role else { return Mono::NEVER };
        let deadline = *deadline;
        let unacknowledged = unacknowledged.clone();
        let successors = successors.clone();
        if now.mono >= deadline && !self.is_stopping() {
            // Bump the epoch, so that responses stop naming this node as the leader.
            let Some(epoch) = self.next_epoch() else { return Mono::NEVER };
            self.become_unattached(now, epoch, None, fx);
            return now.mono;
        }
        let mut wake = if self.is_stopping() { Mono::NEVER } else { deadline };
        for voter in unacknowledged {
            let Some(peer) = self.voter_peer(voter) else { continue };
            let request = Request::EndQuorumEpoch(EndQuorumEpoch {
                cluster_id: Some(self.config.cluster_id.clone()),
                leader: self.config.node_id,
                epoch: self.election.epoch,
                successors: successors.clone(),
                endpoints: self.config.endpoints.clone(),
            });
            wake = wake.min(self.send(now, peer, request, fx));
        }
        wake
    }
}
