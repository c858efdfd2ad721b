//! The follower role, for voters and observers: fetches records and snapshots, discovers the leader, and
//! starts an election when the leader is lost.
//!
//! - A replica that must sync fetches only when its whole log is synced, because the fetch offset acts as an
//!   acknowledgement.
//! - Fetched batches need contiguous offsets, non-decreasing epochs and valid CRCs.
//! - Committed records are never truncated.

use bytes::Bytes;
use protocol::records::Batches;
use protocol::{BrokerId, LeaderEpoch, Mono, Now, Offset};

use crate::bugs;
use crate::config::{
    ELECTION_ALLOWANCE_MS, FAST_FETCH_WAIT_MS, FAST_SUCCESSION_STEP_MS, FETCH_WAIT_MS_MAX,
    SUCCESSION_STEP_MS, UPDATE_VOTER_PERIOD_MS,
};
use crate::control::{self, Control};
use crate::event::{Fault, Peer, RaftEffect, RaftEffects};
use crate::message::{Fetch, FetchSnapshot, Fetched, FetchedSnapshot, Records, Request, SnapshotBytes, code};
use crate::peers::Readiness;
use crate::raft::Raft;
use crate::role::{Download, Follower, Role};
use crate::types::LogPosition;

/// The size of the snapshot prefix that is searched for the leading control records.
const SNAPSHOT_HEAD_BYTES_MAX: usize = 1 << 20;

/// A replaced leader resigns after 1.5 fetch timeouts without a majority. One that still leads after this
/// many timeouts and responses has a majority with another history.
const OLDER_LEADER_TIMEOUTS: i64 = 10;
const OLDER_LEADER_RESPONSES: u32 = 20;

/// A leader whose epoch is before that of this node's last record.
#[derive(Debug)]
pub(crate) struct OlderLeader {
    epoch: LeaderEpoch,
    since: Mono,
    responses_count: u32,
}

impl Raft {
    pub(crate) fn poll_follower(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        let Role::Follower(follower) = &self.role else { return Mono::NEVER };
        let deadline = follower.deadline;
        let update_at = follower.update_voter_at;
        if self.is_stopping() {
            return Mono::NEVER;
        }
        let deadline = if self.can_start_election() { deadline } else { Mono::NEVER };
        if now.mono >= deadline {
            let turn = self.staggered_election_time(now);
            match &mut self.role {
                // Stagger the election, because the other followers time out at the same moment.
                Role::Follower(follower) if follower.has_fetched => {
                    (follower.has_fetched, follower.deadline) = (false, turn)
                }
                _ => self.become_prospective(now, fx),
            }
            return now.mono;
        }
        if now.mono >= update_at {
            let request = self.own_voter_request();
            let leader = self.leader_peer();
            let free = leader.filter(|peer| self.peers.readiness(now.mono, peer.id) == Readiness::Ready);
            if (request.is_none() || free.is_some())
                && let Role::Follower(follower) = &mut self.role
            {
                follower.update_voter_at = now.mono.after_ms(UPDATE_VOTER_PERIOD_MS);
            }
            if let (Some(request), Some(peer)) = (request, free) {
                // It takes the place of a Fetch. A leader may need longer to add or remove a voter.
                let silence_ms = self.config.leader_silence_ms.filter(|_| self.is_voter());
                return self.send_timed(now, peer, request, silence_ms, fx).min(deadline);
            }
        }
        self.fetch_from_best(now, fx).min(deadline)
    }

    /// Handles a peer that is unreachable or returned NOT_LEADER_OR_FOLLOWER. If it was the leader, the
    /// voters start staggered elections. A false alarm is harmless, because the other voters reject the
    /// pre-vote.
    pub(crate) fn on_peer_unavailable(&mut self, now: Now, peer: BrokerId) {
        let turn = self.staggered_election_time(now);
        if let Role::Follower(follower) = &mut self.role
            && self.election.leader == Some(peer)
        {
            follower.has_fetched = false;
            follower.deadline = follower.deadline.min(turn);
        }
    }

    /// Returns when this voter starts its election if all voters lose the leader now.
    fn staggered_election_time(&self, now: Now) -> Mono {
        let is_before = |id: &BrokerId| Some(*id) != self.election.leader && *id < self.config.node_id;
        let before = self.other_voters().into_iter().filter(is_before).count() as i64;
        let step_ms = self.config.leader_silence_ms.map_or(SUCCESSION_STEP_MS, |_| FAST_SUCCESSION_STEP_MS);
        now.mono.after_ms(SUCCESSION_STEP_MS + before * step_ms)
    }

    /// Fetches from the leader or, while the leader is unresponsive, from any peer that may know a newer one.
    fn fetch_from_best(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        let Some(leader) = self.leader_peer() else { return self.fetch_from_any_peer(now, fx) };
        match self.peers.readiness(now.mono, leader.id) {
            Readiness::TimedOut => {
                self.peers.reset(leader.id);
                self.note_leader_address(leader.id, false);
                self.fetch_from_any_peer(now, fx)
            }
            Readiness::BackingOff(until) => self.fetch_from_any_peer(now, fx).min(until),
            Readiness::Waiting(until) => until,
            Readiness::Ready => match self.peers.in_flight(now.mono) {
                Some(until) => until,
                None => self.fetch_from(now, leader, fx),
            },
        }
    }

    /// Fetches from a random ready bootstrap server, with at most one request in flight.
    pub(crate) fn fetch_from_any_peer(&mut self, now: Now, fx: &mut RaftEffects) -> Mono {
        if let Some(until) = self.peers.in_flight(now.mono) {
            return until;
        }
        let mut ready = Vec::new();
        let mut wake = Mono::NEVER;
        for peer in self.bootstrap_peers() {
            match self.peers.readiness(now.mono, peer.id) {
                Readiness::Ready | Readiness::TimedOut => ready.push(peer),
                Readiness::Waiting(until) | Readiness::BackingOff(until) => wake = wake.min(until),
            }
        }
        if ready.is_empty() {
            return wake;
        }
        // Skip the known leader, because a request to it has just failed.
        if let Some(leader) = self.leader_peer()
            && ready.len() > 1
            && let Some(at) =
                ready.iter().position(|peer| peer.host == leader.host && peer.port == leader.port)
        {
            ready.remove(at);
        }
        let chosen = ready.swap_remove(self.rng.below(ready.len() as u64) as usize);
        self.fetch_from(now, chosen, fx)
    }

    /// The other controllers that may know the leader.
    #[must_use]
    pub fn bootstrap_peers(&self) -> Vec<Peer> {
        let mine = self.config.endpoints.get(&self.config.listener);
        let servers = self.config.bootstrap_servers.iter().zip(2..).map(|((host, port), number)| Peer {
            id: BrokerId(-number),
            host: host.clone(),
            port: *port,
        });
        let servers = servers.filter(|peer| mine.is_none_or(|m| m.host != peer.host || m.port != peer.port));
        let mut list: Vec<_> = servers.collect();
        // The configured servers may all have been replaced since this node started.
        for voter in self.other_voters().into_iter().filter_map(|id| self.voter_peer(id)) {
            if !list.iter().any(|server| server.host == voter.host && server.port == voter.port) {
                list.push(voter);
            }
        }
        list
    }

    fn fetch_from(&mut self, now: Now, peer: Peer, fx: &mut RaftEffects) -> Mono {
        if self.must_sync() && self.log.synced < self.log.end && !bugs::is_injected("KAFKA-13884") {
            return Mono::NEVER;
        }
        let cluster_id = Some(self.config.cluster_id.clone());
        let replica = self.me();
        let epoch = self.election.epoch;
        let download = match &self.role {
            Role::Follower(Follower { download, .. }) if Some(peer.id) == self.election.leader => {
                download.as_ref()
            }
            _ => None,
        };
        let silence_ms = self.config.leader_silence_ms.filter(|_| download.is_none());
        let request = match download {
            Some(download) => Request::FetchSnapshot(FetchSnapshot {
                cluster_id,
                replica,
                epoch,
                snapshot: download.id,
                position: download.position as i64,
                bytes_max: self.config.fetch_snapshot_bytes_max,
            }),
            None => Request::Fetch(Fetch {
                cluster_id,
                replica,
                epoch,
                position: self.log.position(),
                wait_ms_max: if silence_ms.is_some() { FAST_FETCH_WAIT_MS } else { FETCH_WAIT_MS_MAX },
                bytes_max: self.config.fetch_bytes_max,
                high_watermark: self.high_watermark.unwrap_or(Offset::NONE),
            }),
        };
        self.send_timed(now, peer, request, silence_ms, fx)
    }

    fn send_timed(
        &mut self,
        now: Now,
        peer: Peer,
        request: Request,
        silence_ms: Option<i64>,
        fx: &mut RaftEffects,
    ) -> Mono {
        let id = peer.id;
        let wake = self.send(now, peer, request, fx);
        silence_ms.map_or(wake, |ms| wake.min(self.expect_response(id, now.mono.after_ms(ms))))
    }

    /// The leader has responded to an UpdateRaftVoter. The next Fetch may have to wait for a sync.
    pub(crate) fn end_leader_silence(&mut self, now: Now) {
        let is_timed = matches!(&self.role, Role::Follower(follower) if follower.has_fetched);
        if is_timed && self.config.leader_silence_ms.is_some() {
            self.reset_fetch_timeout(now, false);
        }
    }

    /// Without the leader's response by then, a voter requests pre-votes, which the voters that still reach
    /// the leader reject. An observer tries another voter. Returns when to poll again.
    fn expect_response(&mut self, peer: BrokerId, by: Mono) -> Mono {
        // Only a leader that has responded is timed: setting up a secured connection may take longer.
        let can_elect = self.can_start_election();
        match &mut self.role {
            Role::Follower(follower) if follower.has_fetched && self.election.leader == Some(peer) => {
                if can_elect {
                    follower.deadline = follower.deadline.min(by);
                } else {
                    self.peers.shorten(peer, by.after_ms(ELECTION_ALLOWANCE_MS));
                }
                by
            }
            _ => Mono::NEVER,
        }
    }

    pub(crate) fn on_fetch_response(
        &mut self,
        now: Now,
        peer: BrokerId,
        fetched: Fetched,
        fx: &mut RaftEffects,
    ) -> bool {
        if fetched.at.epoch >= self.log.last_epoch() {
            self.older_leader = None;
        } else if fetched.at.leader == peer && peer.0 >= 0 {
            self.on_older_leader(now, fetched.at.epoch, fx);
        }
        if let Some(is_ok) = self.on_common_response(now, &fetched.at, fx) {
            if fetched.at.error == code::NOT_LEADER_OR_FOLLOWER {
                self.on_peer_unavailable(now, peer);
            }
            // Back off after an error. Otherwise the node would fetch in a tight loop while there is no
            // leader.
            return is_ok && fetched.at.error == code::NONE;
        }
        if !matches!(self.role, Role::Follower(_)) {
            return false;
        }
        if fetched.at.error != code::NONE {
            fx.push(RaftEffect::Fault(Fault::UnexpectedError { code: fetched.at.error }));
            return false;
        }
        let is_ok = if let Some(diverging) = fetched.diverging {
            self.follow_truncation(diverging, fx)
        } else if let Some(id) = fetched.snapshot {
            self.begin_download(id, fx)
        } else {
            let is_ok = match fetched.records {
                Records::Bytes(bytes) if !bytes.is_empty() => self.append_fetched(&bytes, fx),
                _ => true,
            };
            if is_ok {
                self.follow_high_watermark(fetched.high_watermark, fx);
            }
            is_ok
        };
        if is_ok {
            self.reset_fetch_timeout(now, true);
        }
        is_ok
    }

    fn on_older_leader(&mut self, now: Now, epoch: LeaderEpoch, fx: &mut RaftEffects) {
        self.older_leader.take_if(|seen| seen.epoch != epoch);
        let seen =
            self.older_leader.get_or_insert(OlderLeader { epoch, since: now.mono, responses_count: 0 });
        seen.responses_count = seen.responses_count.saturating_add(1);
        let due = seen.since.after_ms(self.config.fetch_timeout_ms.saturating_mul(OLDER_LEADER_TIMEOUTS));
        if seen.responses_count >= OLDER_LEADER_RESPONSES && now.mono >= due {
            fx.push(RaftEffect::Fault(Fault::OlderLeader { epoch, log_epoch: self.log.last_epoch() }));
        }
    }

    fn reset_fetch_timeout(&mut self, now: Now, has_fetched: bool) {
        let deadline = now.mono.after_ms(self.config.fetch_timeout_ms);
        if let Role::Follower(follower) = &mut self.role {
            follower.deadline = deadline;
            follower.has_fetched |= has_fetched;
        }
    }

    fn follow_high_watermark(&mut self, theirs: Offset, fx: &mut RaftEffects) {
        let reached = theirs.min(self.log.end);
        if reached.0 >= 0 && self.high_watermark.is_none_or(|known| reached > known) {
            self.high_watermark = Some(reached);
            self.commit(reached, fx);
        }
    }

    fn follow_truncation(&mut self, diverging: LogPosition, fx: &mut RaftEffects) -> bool {
        let end = self.log.truncation_for(diverging);
        if diverging.end < self.committed || end < self.committed || end < self.log.start {
            let high_watermark = self.committed;
            fx.push(RaftEffect::Fault(Fault::TruncationBelowHighWatermark { end, high_watermark }));
            return false;
        }
        if end < self.log.end {
            self.truncate(end);
            fx.push(RaftEffect::Truncate { end });
        }
        true
    }

    /// Appends the leading batches that are complete, valid and contiguous. Returns false if there are none.
    fn append_fetched(&mut self, bytes: &Bytes, fx: &mut RaftEffects) -> bool {
        let first = self.log.end;
        let mut next = first;
        let mut epoch = self.log.last_epoch();
        let mut taken = 0;
        let mut controls: Vec<(Offset, Control)> = Vec::new();
        let mut epochs = Vec::new();
        for batch in Batches::new(bytes) {
            let Ok(batch) = batch else { break };
            let continues = batch.base_offset() == next
                && batch.next_offset() > next
                && batch.leader_epoch() >= epoch
                && batch.leader_epoch() <= self.election.epoch
                && batch.check_crc().is_ok();
            if !continues || !control::collect(&batch, &mut controls) {
                break;
            }
            next = batch.next_offset();
            epoch = batch.leader_epoch();
            taken += batch.total_len();
            epochs.push((epoch, next));
        }
        if taken == 0 {
            fx.push(RaftEffect::Fault(Fault::BadRecords { end: first }));
            return false;
        }
        // One `Append` covers the whole response and has the first batch's epoch. Each batch keeps its own.
        let first_epoch = epochs[0].0;
        for (epoch, next) in epochs {
            self.log.append(epoch, next);
        }
        fx.push(RaftEffect::Append { offset: first, epoch: first_epoch, batches: bytes.slice(..taken) });
        let version = self.kraft_version();
        for (offset, control) in &controls {
            self.apply_control(*offset, control);
        }
        if version != self.kraft_version() {
            self.persist(fx);
        }
        true
    }

    fn begin_download(&mut self, id: LogPosition, fx: &mut RaftEffects) -> bool {
        let ahead = id > self.log.position() || id.end > self.log.end;
        if id.end.0 < 0 || id.epoch.0 < 0 || !ahead || id.end < self.committed {
            fx.push(RaftEffect::Fault(Fault::BadSnapshot { id }));
            return false;
        }
        if let Role::Follower(follower) = &mut self.role {
            if let Some(old) = follower.download.take() {
                fx.push(RaftEffect::SnapshotAbandon { id: old.id });
            }
            follower.download = Some(Download { id, position: 0, head: Vec::new() });
            fx.push(RaftEffect::SnapshotBegin { id });
        }
        true
    }

    pub(crate) fn on_fetch_snapshot_response(
        &mut self,
        now: Now,
        chunk: FetchedSnapshot,
        fx: &mut RaftEffects,
    ) -> bool {
        if let Some(is_ok) = self.on_common_response(now, &chunk.at, fx) {
            return is_ok && chunk.at.error == code::NONE;
        }
        let Role::Follower(follower) = &mut self.role else { return true };
        let Some(mut download) = follower.download.take() else { return true };
        let id = download.id;
        if chunk.at.error != code::NONE || chunk.snapshot.end.0 < 0 || chunk.snapshot.epoch.0 < 0 {
            // The leader has replaced the snapshot. The next Fetch returns the new snapshot id.
            fx.push(RaftEffect::SnapshotAbandon { id });
            let gone = chunk.at.error == code::SNAPSHOT_NOT_FOUND || chunk.at.error == code::NONE;
            if gone {
                self.reset_fetch_timeout(now, false);
            } else {
                fx.push(RaftEffect::Fault(Fault::UnexpectedError { code: chunk.at.error }));
            }
            return gone;
        }
        let SnapshotBytes::Bytes(bytes) = chunk.bytes else {
            fx.push(RaftEffect::SnapshotAbandon { id });
            return false;
        };
        let position = download.position;
        let end = position.saturating_add(bytes.len() as u64);
        let size = u64::try_from(chunk.size).unwrap_or(0);
        let fits = chunk.snapshot == id && i64::try_from(position) == Ok(chunk.position);
        if !fits || bytes.is_empty() || end > size {
            fx.push(RaftEffect::SnapshotAbandon { id });
            fx.push(RaftEffect::Fault(Fault::BadSnapshot { id }));
            return false;
        }
        let capacity = SNAPSHOT_HEAD_BYTES_MAX.saturating_sub(download.head.len());
        download.head.extend_from_slice(&bytes[..bytes.len().min(capacity)]);
        download.position = end;
        fx.push(RaftEffect::SnapshotWrite { id, position, bytes });
        if end < size {
            follower.download = Some(download);
        } else if !self.finish_download(&download, size, fx) {
            return false;
        }
        self.reset_fetch_timeout(now, true);
        true
    }

    /// Replaces the log with the downloaded snapshot and applies the snapshot's voter set.
    fn finish_download(&mut self, download: &Download, size: u64, fx: &mut RaftEffects) -> bool {
        let id = download.id;
        let Some(controls) = control::snapshot_controls(&download.head) else {
            fx.push(RaftEffect::SnapshotAbandon { id });
            fx.push(RaftEffect::Fault(Fault::BadSnapshot { id }));
            return false;
        };
        fx.push(RaftEffect::SnapshotFinish { id });
        fx.push(RaftEffect::ResetLog { snapshot: id });
        self.truncate(self.log.start);
        self.log.reset_to(id, size);
        for control in &controls {
            self.apply_control(id.end.plus(-1), control);
        }
        self.persist(fx);
        self.follow_high_watermark(id.end, fx);
        true
    }
}
