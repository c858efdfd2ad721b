//! The roles of a replica and their in-memory state.
//!
//! The transitions are in `elect`, and the leader and follower logic is in `lead` and `follow`. An observer
//! is not a separate role: it is a replica that is not in the voter set and so never leaves Unattached and
//! Follower.
//!
//! ```text
//! Unattached  -> Unattached (higher epoch, voted), Prospective (election timeout), Follower (new leader)
//! Prospective -> Candidate (majority would vote), Unattached or Follower (lost or timed out; higher epoch)
//! Candidate   -> Leader (majority voted), Prospective (timed out), Unattached or Follower (higher epoch)
//! Follower    -> Prospective (fetch timeout), Unattached or Follower (higher epoch)
//! Leader      -> Resigned (on request, or no majority fetches), Unattached or Follower (higher epoch)
//! Resigned    -> Unattached (election timeout, epoch + 1; higher epoch), Follower (higher epoch)
//! ```

use protocol::{BrokerId, Mono, Offset, Timestamp};

use crate::event::RequestToken;
use crate::message::{Code, Fetch, Response, VoterChange};
use crate::types::{Endpoints, ReplicaKey, SnapshotId, Voter, VoterSet};

#[derive(Debug)]
pub(crate) enum Role {
    /// The node has no leader to fetch from. It may have voted in this epoch.
    Unattached {
        deadline: Mono,
    },
    /// The node requests pre-votes without bumping the epoch (KIP-996).
    Prospective {
        ballot: Ballot,
        deadline: Mono,
    },
    /// The node has voted for itself in a new epoch and requests votes.
    Candidate {
        ballot: Ballot,
        deadline: Mono,
    },
    Leader(Box<Leader>),
    Follower(Follower),
    /// The node has resigned as leader of this epoch and cannot vote in it.
    Resigned {
        deadline: Mono,
        unacknowledged: Vec<BrokerId>,
        successors: Vec<ReplicaKey>,
    },
}

/// The votes of one election.
#[derive(Debug)]
pub(crate) struct Ballot {
    /// The vote is `None` until the voter responds.
    votes: Vec<(ReplicaKey, Option<bool>)>,
}

impl Ballot {
    /// An election among `voters` in which `me` has voted for itself.
    pub(crate) fn new(voters: &VoterSet, me: ReplicaKey) -> Self {
        let vote = |voter: &Voter| (voter.key, (voter.key.id == me.id).then_some(true));
        Self { votes: voters.list().iter().map(vote).collect() }
    }

    /// Records a vote. Only a voter's first response counts.
    pub(crate) fn record(&mut self, id: BrokerId, granted: bool) {
        if let Some((_, vote @ None)) = self.votes.iter_mut().find(|(key, _)| key.id == id) {
            *vote = Some(granted);
        }
    }

    fn count(&self, vote: Option<bool>) -> usize {
        self.votes.iter().filter(|(_, v)| *v == vote).count()
    }

    fn majority(&self) -> usize {
        self.votes.len() / 2 + 1
    }

    pub(crate) fn is_won(&self) -> bool {
        self.count(Some(true)) >= self.majority()
    }

    /// Whether a majority has become impossible.
    pub(crate) fn is_lost(&self) -> bool {
        self.count(Some(true)) + self.count(None) < self.majority()
    }

    pub(crate) fn pending_voters(&self) -> Vec<ReplicaKey> {
        self.votes.iter().filter(|(_, vote)| vote.is_none()).map(|(key, _)| *key).collect()
    }

    pub(crate) fn granting(&self) -> Vec<BrokerId> {
        self.votes.iter().filter(|(_, vote)| *vote == Some(true)).map(|(key, _)| key.id).collect()
    }
}

#[derive(Debug)]
pub(crate) struct Follower {
    /// When the fetch timeout expires.
    pub(crate) deadline: Mono,
    /// Whether a Fetch succeeded in this epoch. If so, the leader is alive and pre-votes are rejected.
    pub(crate) has_fetched: bool,
    /// The snapshot being received, instead of records.
    pub(crate) download: Option<Download>,
    /// When this node next checks its own entry in the voter set.
    pub(crate) update_voter_at: Mono,
    /// Whether the leader has acknowledged UpdateRaftVoter. At `kraft.version` 0 the log does not record
    /// that.
    pub(crate) has_updated_leader: bool,
}

/// A snapshot download in progress.
#[derive(Debug)]
pub(crate) struct Download {
    pub(crate) id: SnapshotId,
    pub(crate) position: u64,
    /// The snapshot's first bytes, which hold the control records.
    pub(crate) head: Vec<u8>,
}

#[derive(Debug)]
pub(crate) struct Leader {
    /// The offset of the epoch's first record. The high watermark does not advance until that record commits.
    pub(crate) epoch_start: Offset,
    pub(crate) voters: Vec<Replica>,
    pub(crate) observers: Vec<Replica>,
    pub(crate) delayed: Vec<DelayedFetch>,
    /// When the leader resigns if no majority has fetched.
    pub(crate) check_quorum_at: Mono,
    /// Voters that fetched since `check_quorum_at` was set.
    pub(crate) fetched: Vec<BrokerId>,
    /// When BeginQuorumEpoch is next sent to the voters.
    pub(crate) begin_epoch_at: Mono,
    /// The change of the voter set in progress; one at a time.
    pub(crate) change: Option<Change>,
    /// The latest UpdateRaftVoter data of each static voter, while `kraft.version` is 0.
    pub(crate) updates: Vec<Voter>,
    /// The updates whose new endpoint has not responded to ApiVersions yet; at most one for each voter.
    pub(crate) probed: Vec<Voter>,
}

/// A replica as its leader sees it.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    pub(crate) key: ReplicaKey,
    pub(crate) endpoints: Endpoints,
    /// The end offset that the replica has acknowledged.
    pub(crate) end: Option<Offset>,
    pub(crate) last_fetch: Timestamp,
    /// The leader's log end offset at `last_fetch`.
    pub(crate) last_fetch_leader_end: Offset,
    pub(crate) last_caught_up: Timestamp,
}

impl Replica {
    pub(crate) fn new(key: ReplicaKey, endpoints: Endpoints) -> Self {
        Self {
            key,
            endpoints,
            end: None,
            last_fetch: Timestamp::NONE,
            last_fetch_leader_end: Offset::NONE,
            last_caught_up: Timestamp::NONE,
        }
    }
}

/// A Fetch that waits for records.
#[derive(Debug)]
pub(crate) struct DelayedFetch {
    pub(crate) token: RequestToken,
    pub(crate) fetch: Fetch,
    pub(crate) deadline: Mono,
}

/// A change of the voter set that is not committed yet.
#[derive(Debug)]
pub(crate) struct Change {
    /// The pending request, or `None` once the response is sent.
    pub(crate) token: Option<RequestToken>,
    pub(crate) stage: Stage,
    pub(crate) deadline: Mono,
}

/// The kind and progress of a voter change.
#[derive(Debug)]
pub(crate) enum Stage {
    /// An ApiVersions request for the new voter's `kraft.version` range is in flight.
    Probe {
        voter: Voter,
        ack_when_committed: bool,
    },
    /// The voters record is in the log at `offset`.
    Added {
        offset: Offset,
    },
    Removed {
        offset: Offset,
    },
}

impl Change {
    /// Builds the AddRaftVoter or RemoveRaftVoter response.
    pub(crate) fn build_response(&self, error: Code, message: Option<&'static str>) -> Response {
        let outcome = VoterChange { error, message };
        match self.stage {
            Stage::Probe { .. } | Stage::Added { .. } => Response::AddVoter(outcome),
            Stage::Removed { .. } => Response::RemoveVoter(outcome),
        }
    }
}
