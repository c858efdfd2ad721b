//! The Raft state machine: startup, the `handle` entry point, timers and the code that all roles share.
//!
//! Role logic is in `elect`, `lead`, `follow` and `reconfigure`. None of it does I/O or reads a clock.
//!
//! - The epoch never decreases. In each epoch a node votes once and follows one leader.
//! - Committed records are never truncated, and `Committed` never decreases.
//! - The high watermark covers only records that a majority, counting the leader, has synced, and only once
//!   they include a record of the leader's epoch.
//! - No event causes a panic, whatever a peer sends.

use bytes::Bytes;
use protocol::{BrokerId, LeaderEpoch, Mono, Now, Offset, Rng};

use crate::config::RaftConfig;
use crate::control::{self, Control};
use crate::event::{Fault, Peer, RaftEffect, RaftEffects, RaftEvent, RequestToken, SyncToken};
use crate::follow::OlderLeader;
use crate::leader_address::LeaderAddress;
use crate::log::LogState;
use crate::message::{Code, Fetched, FetchedSnapshot, LeaderStatus, Request, Response, VoterChange, code};
use crate::peers::{Peers, Readiness};
use crate::quorum_state::{self, Election};
use crate::recovery::Recovery;
use crate::role::{Leader, Role};
use crate::types::{Endpoints, LeaderAndEpoch, LogPosition, ReplicaKey, SnapshotId, VoterSet};

/// The maximum number of role transitions per event. Only timeouts of 0 ms reach it.
const TRANSITIONS_MAX: u32 = 8;

/// One node's Raft state machine.
#[derive(Debug)]
pub struct Raft {
    pub(crate) config: RaftConfig,
    pub(crate) rng: Rng,
    pub(crate) election: Election,
    pub(crate) leader_endpoints: Endpoints,
    pub(crate) leader_address: LeaderAddress,
    pub(crate) role: Role,
    pub(crate) log: LogState,
    /// `None` on a new leader until a record of its epoch is committed.
    pub(crate) high_watermark: Option<Offset>,
    /// The last offset reported in `RaftEffect::Committed`. It never decreases.
    pub(crate) committed: Offset,
    pub(crate) peers: Peers,
    pub(crate) older_leader: Option<OlderLeader>,
    /// The content of `quorum-state`.
    written: Option<String>,
    announced: Option<LeaderAndEpoch>,
    /// The sync in flight and the end offset that it covers.
    syncing: Option<(SyncToken, Offset)>,
    next_sync: u64,
    stopping: Stopping,
    deadline: Mono,
    /// Counts role changes, so that `poll` sees that there was one.
    transitions: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stopping {
    No,
    Requested,
    Done,
}

/// The offsets assigned to proposed records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Proposed {
    /// The offset of the first record.
    pub first: Offset,
    /// Exclusive end; they are committed when `RaftEffect::Committed` reaches it in the same epoch.
    pub end: Offset,
}

/// The reason why a proposal was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProposeError {
    /// This node does not lead that epoch (any more).
    NotLeader,
    /// The records do not fit in one batch.
    TooLarge,
    /// The proposal has no records.
    Empty,
}

/// The name of a role, for logs and metrics (`raft-metrics` `current-state`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleName {
    Unattached,
    Voted,
    Prospective,
    Candidate,
    Leader,
    Follower,
    Observer,
    Resigned,
}

impl Raft {
    /// Starts from the recovered state. A sole voter leads a new epoch on return, effective once its log is
    /// synced. Otherwise a former leader starts as resigned, and a node that voted for itself resumes as a
    /// candidate.
    pub fn start(config: RaftConfig, rng: Rng, recovery: Recovery, now: Now, fx: &mut RaftEffects) -> Self {
        let (log, election, reset) = recovery.into_parts();
        if let Some(snapshot) = reset {
            fx.push(RaftEffect::ResetLog { snapshot });
        }
        let mut stored = election.unwrap_or(Election::NONE);
        // The maximum epoch cannot be bumped. A sole voter can safely discard its stored election state and
        // fall back to the last epoch of its log, because no other voter relies on its vote in that epoch.
        if stored.epoch.0 == i32::MAX && log.voters.last().is_only(config.key()) {
            fx.push(RaftEffect::Fault(Fault::LastEpoch));
            stored = Election::NONE;
        }
        let peers = Peers::new(config.request_timeout_ms, config.retry_backoff_ms.max(1));
        let mut raft = Self {
            committed: log.latest_snapshot().map_or(Offset::ZERO, |id| id.end),
            config,
            rng,
            election: stored,
            leader_endpoints: Endpoints::EMPTY,
            leader_address: LeaderAddress::default(),
            role: Role::Unattached { deadline: Mono::NEVER },
            log,
            high_watermark: None,
            peers,
            older_leader: None,
            written: None,
            announced: None,
            syncing: None,
            next_sync: 1,
            stopping: Stopping::No,
            deadline: Mono::NEVER,
            transitions: 0,
        };
        let me = raft.me();
        let timeout = raft.election_deadline(now);
        if stored.epoch < raft.log.last_epoch() {
            raft.election = Election { epoch: raft.log.last_epoch(), leader: None, voted: None };
            raft.enter(Role::Unattached { deadline: timeout }, fx);
        } else if stored.leader == Some(me.id) {
            // A former leader must not vote in its epoch or reuse offsets that it may already have assigned.
            raft.election.voted = None;
            raft.leader_endpoints = raft.config.endpoints.clone();
            let unacknowledged = raft.other_voters();
            raft.enter(Role::Resigned { deadline: timeout, unacknowledged, successors: Vec::new() }, fx);
        } else if stored.leader.is_none()
            && stored.voted.is_some_and(|voted| voted.names(me))
            && raft.is_voter()
        {
            raft.enter_candidate(now, fx);
        } else if let Some(leader) = stored.leader {
            let endpoints = raft.voters().endpoints(leader);
            if endpoints.is_empty() {
                raft.enter(Role::Unattached { deadline: timeout }, fx);
            } else {
                raft.enter_follower(now, endpoints, fx);
            }
        } else {
            raft.enter(Role::Unattached { deadline: timeout }, fx);
        }
        let waits = matches!(raft.role, Role::Unattached { .. } | Role::Follower(_) | Role::Resigned { .. });
        if raft.voters().is_only(me) && waits {
            raft.become_prospective(now, fx);
        }
        raft.poll(now, fx);
        raft
    }

    /// Handles one event and appends the resulting effects to `fx`.
    pub fn handle(&mut self, now: Now, event: RaftEvent, fx: &mut RaftEffects) {
        match event {
            RaftEvent::Tick => {}
            RaftEvent::Request { token, request } => self.on_request(now, token, request, fx),
            RaftEvent::Response { call, response } => {
                if let Some(peer) = self.peers.waiting_for(call) {
                    let is_fetch = matches!(response, Response::Fetch(_) | Response::TopLevelError(_));
                    let epoch = self.election.epoch;
                    // Noted first, or the endpoints in the response would replace an address that works.
                    if let Response::Fetch(Fetched { at, .. })
                    | Response::FetchSnapshot(FetchedSnapshot { at, .. }) = &response
                        && at.error == code::NONE
                    {
                        self.note_leader_address(peer, true);
                    }
                    let is_ok = self.on_response(now, peer, response, fx);
                    if is_fetch && epoch == self.election.epoch {
                        self.note_leader_address(peer, is_ok);
                    }
                    self.peers.complete(now.mono, call, is_ok);
                }
            }
            RaftEvent::CallFailed { call } => self.peers.complete(now.mono, call, false),
            RaftEvent::Unreachable { call } => {
                if let Some(peer) = self.peers.waiting_for(call) {
                    self.on_peer_unavailable(now, peer);
                    self.note_leader_address(peer, false);
                }
                self.peers.complete(now.mono, call, false);
            }
            RaftEvent::LogSynced { token } => self.on_synced(now, token, fx),
            RaftEvent::LogFailed { end } => self.on_log_failed(now, end, fx),
            RaftEvent::SnapshotFrozen { id, size } => {
                // A snapshot from the leader may have replaced the log in the meantime.
                if (self.log.start..=self.committed).contains(&id.end) {
                    self.log.add_snapshot(id, size);
                }
            }
            RaftEvent::DeleteBefore { id } => {
                if id.end <= self.committed && self.log.delete_before(id) {
                    fx.push(RaftEffect::DeletePrefix { snapshot: id });
                }
            }
            RaftEvent::Resign { epoch } => {
                if epoch == self.election.epoch && matches!(self.role, Role::Leader(_)) {
                    self.resign(now, fx);
                }
            }
            RaftEvent::Shutdown => {
                if self.stopping == Stopping::No {
                    self.stopping = Stopping::Requested;
                }
            }
        }
        self.poll(now, fx);
    }

    /// Appends the records atomically as one batch and returns their offsets. `values` are framed records;
    /// their timestamp is `now.wall`.
    pub fn propose(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        values: &[Bytes],
        fx: &mut RaftEffects,
    ) -> Result<Proposed, ProposeError> {
        if epoch != self.election.epoch || !matches!(self.role, Role::Leader(_)) || self.is_stopping() {
            return Err(ProposeError::NotLeader);
        }
        if values.is_empty() {
            return Err(ProposeError::Empty);
        }
        if control::data_batch_size_max(values) > self.config.batch_bytes_max {
            return Err(ProposeError::TooLarge);
        }
        let first = self.log.end;
        let end = first.plus(i64::try_from(values.len()).map_err(|_| ProposeError::TooLarge)?);
        let batch = control::data_batch(first, epoch, now.wall, values);
        self.append(batch.into(), end, fx);
        self.complete_delayed_fetches(fx);
        self.maybe_sync(fx);
        Ok(Proposed { first, end })
    }

    /// When `RaftEvent::Tick` is due.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.deadline
    }

    /// Returns the known leader and epoch. A new leader returns itself even before `LeaderChanged` reports
    /// it.
    #[must_use]
    pub fn leader_and_epoch(&self) -> LeaderAndEpoch {
        LeaderAndEpoch { leader: self.election.leader, epoch: self.election.epoch }
    }

    /// Returns the node that this node voted for in the current epoch. A leader or candidate returns itself.
    #[must_use]
    pub fn vote(&self) -> Option<BrokerId> {
        match self.role {
            Role::Leader(_) | Role::Candidate { .. } => Some(self.me().id),
            _ => self.election.voted.map(|voted| voted.id),
        }
    }

    /// Whether the latest VotersRecord is uncommitted.
    #[must_use]
    pub fn has_uncommitted_voters(&self) -> bool {
        self.log.voters.last_offset().is_some_and(|offset| offset >= self.committed)
    }

    /// The exclusive end offset of the committed records.
    #[must_use]
    pub fn committed(&self) -> Offset {
        self.committed
    }

    /// Returns `None` while the high watermark is unknown, as on a new leader.
    #[must_use]
    pub fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log.start
    }

    /// The log end offset and the epoch of the last record.
    #[must_use]
    pub fn log_position(&self) -> LogPosition {
        self.log.position()
    }

    #[must_use]
    pub fn latest_snapshot(&self) -> Option<SnapshotId> {
        self.log.latest_snapshot()
    }

    /// Returns the id for a snapshot at `end`: that offset and the epoch of the preceding record.
    #[must_use]
    pub fn snapshot_id(&self, end: Offset) -> Option<SnapshotId> {
        if end > self.committed || end <= self.log.start {
            return None;
        }
        Some(LogPosition { epoch: self.log.epoch_before(end)?, end })
    }

    /// `kraft.version` and the voters as of the records before `end`, for the head of a snapshot; no voters
    /// with `kraft.version` 0.
    #[must_use]
    pub fn voters_at(&self, end: Offset) -> (i16, Option<VoterSet>) {
        let last = end.plus(-1);
        let version = self.log.voters.version_at(last);
        let set = if version == 0 { None } else { self.log.voters.set_at(last).cloned() };
        (version, set)
    }

    /// The current voter set.
    #[must_use]
    pub fn voters(&self) -> &VoterSet {
        self.log.voters.last()
    }

    /// The current `kraft.version`.
    #[must_use]
    pub fn kraft_version(&self) -> i16 {
        self.log.voters.version()
    }

    #[must_use]
    pub fn role(&self) -> RoleName {
        match self.role {
            Role::Unattached { .. } if !self.is_voter() => RoleName::Observer,
            Role::Follower(_) if !self.is_voter() => RoleName::Observer,
            Role::Unattached { .. } if self.election.voted.is_some() => RoleName::Voted,
            Role::Unattached { .. } => RoleName::Unattached,
            Role::Prospective { .. } => RoleName::Prospective,
            Role::Candidate { .. } => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
            Role::Follower(_) => RoleName::Follower,
            Role::Resigned { .. } => RoleName::Resigned,
        }
    }

    pub(crate) fn me(&self) -> ReplicaKey {
        self.config.key()
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.voters().contains(self.me())
    }

    /// Whether this replica may start an election: it is a voter, or its removal is not known to be
    /// committed. Without the second case, a leader that crashes while removing itself could leave only
    /// candidates whose logs are too short to win.
    pub(crate) fn can_start_election(&self) -> bool {
        let history = &self.log.voters;
        let is_open = history.last_offset().is_some_and(|offset| offset >= self.committed);
        self.is_voter() || (is_open && history.previous().contains(self.me()))
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping != Stopping::No
    }

    pub(crate) fn other_voters(&self) -> Vec<BrokerId> {
        self.voters()
            .list()
            .iter()
            .map(|voter| voter.key.id)
            .filter(|id| *id != self.config.node_id)
            .collect()
    }

    pub(crate) fn leader(&mut self) -> Option<&mut Leader> {
        match &mut self.role {
            Role::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Builds the fields that all responses share.
    pub(crate) fn leader_status(&self, error: Code) -> LeaderStatus {
        LeaderStatus {
            error,
            leader: self.election.leader.unwrap_or(BrokerId::NONE),
            epoch: self.election.epoch,
            endpoints: self.leader_endpoints.clone(),
        }
    }

    /// Switches to `role`, persists the election state, and then aborts the old role's pending work.
    pub(crate) fn enter(&mut self, role: Role, fx: &mut RaftEffects) {
        let old = std::mem::replace(&mut self.role, role);
        self.transitions += 1;
        self.peers.reset_all();
        self.persist(fx);
        match old {
            Role::Leader(leader) => self.fail_pending_requests(*leader, fx),
            Role::Follower(follower) => {
                if let Some(download) = follower.download {
                    fx.push(RaftEffect::SnapshotAbandon { id: download.id });
                }
            }
            _ => {}
        }
    }

    /// Writes `quorum-state` if it would change.
    pub(crate) fn persist(&mut self, fx: &mut RaftEffects) {
        let text = quorum_state::write(&self.election, self.kraft_version(), self.voters());
        if self.written.as_ref() != Some(&text) {
            self.written = Some(text.clone());
            fx.push(RaftEffect::WriteQuorumState { text });
        }
    }

    /// Appends batches of the current epoch. `next` is the new log end offset.
    pub(crate) fn append(&mut self, batches: Bytes, next: Offset, fx: &mut RaftEffects) {
        let offset = self.log.end;
        let epoch = self.election.epoch;
        self.log.append(epoch, next);
        fx.push(RaftEffect::Append { offset, epoch, batches });
    }

    /// Appends control records of this leader's epoch as one batch.
    pub(crate) fn append_controls(&mut self, now: Now, controls: &[Control], fx: &mut RaftEffects) {
        let first = self.log.end;
        let batch = control::control_batch(first, self.election.epoch, now.wall, controls);
        self.append(batch.into(), first.plus(controls.len() as i64), fx);
        for (index, control) in controls.iter().enumerate() {
            self.apply_control(first.plus(index as i64), control);
        }
    }

    pub(crate) fn apply_control(&mut self, offset: Offset, control: &Control) {
        match control {
            Control::Voters(set) => self.log.voters.add_set(offset, set.clone()),
            Control::KraftVersion(version) => self.log.voters.add_version(offset, *version),
            _ => {}
        }
    }

    /// Truncates the log and caps the offset that the sync in flight covers.
    pub(crate) fn truncate(&mut self, end: Offset) {
        self.log.truncate(end);
        if let Some((_, covered)) = &mut self.syncing {
            *covered = (*covered).min(end);
        }
    }

    pub(crate) fn commit(&mut self, end: Offset, fx: &mut RaftEffects) {
        if end > self.committed {
            self.committed = end;
            fx.push(RaftEffect::Committed { end });
        }
    }

    /// Whether this replica must sync before it acknowledges offsets. True for voters, and for controllers,
    /// which may become voters.
    pub(crate) fn must_sync(&self) -> bool {
        self.config.controller || self.can_start_election()
    }

    /// Starts a sync if the log has unsynced records and no sync is in flight.
    pub(crate) fn maybe_sync(&mut self, fx: &mut RaftEffects) {
        if !self.must_sync() || self.log.synced >= self.log.end {
            return;
        }
        match &mut self.syncing {
            Some((token, covered)) if fx.open_sync() == Some(*token) => *covered = self.log.end,
            Some(_) => {}
            None => {
                let token = SyncToken(self.next_sync);
                self.next_sync += 1;
                self.syncing = Some((token, self.log.end));
                fx.push_sync(token);
            }
        }
    }

    fn on_synced(&mut self, now: Now, token: SyncToken, fx: &mut RaftEffects) {
        let Some((_, covered)) = self.syncing.take_if(|(current, _)| *current == token) else { return };
        self.log.synced = self.log.synced.max(covered.min(self.log.end));
        self.update_high_watermark(now, fx);
    }

    /// The failed append and all later effects were dropped, so this rolls back their state changes or emits
    /// them again. A truncation or snapshot never follows an append in the same turn, because a Fetch round
    /// trip separates them.
    fn on_log_failed(&mut self, now: Now, end: Offset, fx: &mut RaftEffects) {
        let end = end.clamp(self.log.start, self.log.end);
        self.truncate(end);
        self.syncing = None;
        self.peers.reset_all();
        self.high_watermark = self.high_watermark.map(|known| known.min(end));
        self.committed = self.committed.min(end);
        fx.push(RaftEffect::Committed { end: self.committed });
        self.written = None;
        self.announced = None;
        if matches!(self.role, Role::Leader(_)) {
            // Resign, because the controller was given offsets for records that were rolled back. Only a new
            // epoch invalidates those offsets everywhere.
            self.resign(now, fx);
        } else {
            self.persist(fx);
        }
    }

    fn on_request(&mut self, now: Now, token: RequestToken, request: Request, fx: &mut RaftEffects) {
        if request.cluster_id().is_some_and(|id| id != self.config.cluster_id) {
            let error = code::INCONSISTENT_CLUSTER_ID;
            let message = Some("The request names another cluster id");
            let response = match request {
                Request::AddVoter(_) => Response::AddVoter(VoterChange { error, message }),
                Request::RemoveVoter(_) => Response::RemoveVoter(VoterChange { error, message }),
                Request::UpdateVoter(_) => Response::UpdateVoter(self.leader_status(error)),
                _ => Response::TopLevelError(error),
            };
            fx.push(RaftEffect::Reply { token, response });
            return;
        }
        let response = match request {
            Request::Vote(vote) => Some(self.on_vote(now, &vote, fx)),
            Request::BeginQuorumEpoch(begin) => Some(self.on_begin_epoch(now, begin, fx)),
            Request::EndQuorumEpoch(end) => Some(self.on_end_epoch(now, end, fx)),
            Request::Fetch(fetch) => self.on_fetch(now, token, fetch, fx),
            Request::FetchSnapshot(fetch) => Some(self.on_fetch_snapshot(now, &fetch)),
            Request::DescribeQuorum => Some(self.on_describe(now)),
            Request::AddVoter(add) => self.on_add_voter(now, token, add, fx),
            Request::RemoveVoter(remove) => self.on_remove_voter(now, token, &remove, fx),
            Request::UpdateVoter(update) => Some(self.on_update_voter(now, &update, fx)),
            Request::ApiVersions => Some(Response::TopLevelError(code::INVALID_REQUEST)),
        };
        if let Some(response) = response {
            fx.push(RaftEffect::Reply { token, response });
        }
    }

    /// Returns true if the next request to the peer needs no backoff.
    fn on_response(&mut self, now: Now, peer: BrokerId, response: Response, fx: &mut RaftEffects) -> bool {
        match response {
            Response::TopLevelError(error) => {
                if error == code::UNSUPPORTED_VERSION && matches!(self.role, Role::Prospective { .. }) {
                    // The voter does not support pre-vote, so skip that phase.
                    self.become_candidate(now, fx);
                    return true;
                }
                self.on_update_voter_result(error);
                if error != code::BROKER_NOT_AVAILABLE {
                    fx.push(RaftEffect::Fault(Fault::UnexpectedError { code: error }));
                }
                false
            }
            Response::Vote { at, granted } => self.on_vote_response(now, peer, &at, granted, fx),
            Response::BeginQuorumEpoch(at) => {
                self.on_common_response(now, &at, fx).unwrap_or(at.error == code::NONE)
            }
            Response::UpdateVoter(at) => {
                self.on_update_voter_result(at.error);
                self.on_common_response(now, &at, fx).unwrap_or_else(|| {
                    self.end_leader_silence(now);
                    at.error == code::NONE
                })
            }
            Response::EndQuorumEpoch(at) => {
                if let Some(is_ok) = self.on_common_response(now, &at, fx) {
                    return is_ok;
                }
                if let Role::Resigned { unacknowledged, .. } = &mut self.role {
                    unacknowledged.retain(|id| *id != peer);
                }
                at.error == code::NONE
            }
            Response::Fetch(fetched) => self.on_fetch_response(now, peer, fetched, fx),
            Response::FetchSnapshot(chunk) => self.on_fetch_snapshot_response(now, chunk, fx),
            Response::ApiVersions { error, kraft_versions, is_controller } => {
                self.on_api_versions(now, peer, error, kraft_versions, is_controller, fx)
            }
            // The outcome of a voter change is learned from the log.
            Response::DescribeQuorum(_) | Response::AddVoter(_) | Response::RemoveVoter(_) => true,
        }
    }

    /// Runs the current role's timers and sends its requests, repeating while the role changes.
    fn poll(&mut self, now: Now, fx: &mut RaftEffects) {
        let first = self.transitions;
        loop {
            let before = self.transitions;
            self.deadline = self.poll_role(now, fx);
            if self.transitions == before {
                break;
            }
            if self.transitions - first >= TRANSITIONS_MAX {
                self.deadline = now.mono.after_ms(1);
                break;
            }
        }
        self.maybe_sync(fx);
        self.announce(fx);
        if self.stopping == Stopping::Requested {
            let led_elsewhere = self.election.leader.is_some_and(|leader| leader != self.config.node_id);
            if !self.is_voter() || led_elsewhere || self.voters().is_only(self.me()) {
                self.stopping = Stopping::Done;
                fx.push(RaftEffect::ShutdownComplete);
            }
        }
    }

    fn poll_role(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        match &self.role {
            Role::Unattached { deadline } => {
                let deadline = *deadline;
                if !self.can_start_election() {
                    return self.fetch_from_any_peer(now, fx);
                }
                if self.is_stopping() {
                    return Mono::NEVER;
                }
                if now.mono >= deadline {
                    self.become_prospective(now, fx);
                    return now.mono;
                }
                self.fetch_from_any_peer(now, fx).min(deadline)
            }
            Role::Prospective { .. } | Role::Candidate { .. } => self.poll_election(now, fx),
            Role::Leader(_) => self.poll_leader(now, fx),
            Role::Follower(_) => self.poll_follower(now, fx),
            Role::Resigned { .. } => self.poll_resigned(now, fx),
        }
    }

    fn announce(&mut self, fx: &mut RaftEffects) {
        let leader = match &self.role {
            Role::Leader(leader) if self.committed > leader.epoch_start => self.election.leader,
            Role::Leader(_) | Role::Resigned { .. } => None,
            _ => self.election.leader,
        };
        let known = LeaderAndEpoch { leader, epoch: self.election.epoch };
        if self.announced != Some(known) {
            self.announced = Some(known);
            fx.push(RaftEffect::LeaderChanged(known));
        }
    }

    /// Sends the request if the peer is ready. Returns the time at which to poll again.
    pub(crate) fn send(&mut self, now: Now, to: Peer, request: Request, fx: &mut RaftEffects) -> Mono {
        match self.peers.readiness(now.mono, to.id) {
            Readiness::Waiting(until) | Readiness::BackingOff(until) => until,
            Readiness::Ready | Readiness::TimedOut => {
                let call = self.peers.sent(now.mono, to.id);
                fx.push(RaftEffect::Send { to, call, request });
                now.mono.after_ms(self.config.request_timeout_ms)
            }
        }
    }

    /// Returns the voter's address, or `None` when it has no endpoint on the quorum's listener.
    pub(crate) fn voter_peer(&self, id: BrokerId) -> Option<Peer> {
        let voter = self.voters().get(id)?;
        let endpoint = voter.endpoints.get(&self.config.listener)?;
        Some(Peer { id, host: endpoint.host.clone(), port: endpoint.port })
    }
}
