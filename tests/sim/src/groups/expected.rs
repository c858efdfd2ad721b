//! Group invariants: a partition has one owner per epoch, and no committed offset is lost.

use std::collections::BTreeMap;

use protocol::Uuid;

use super::TOPICS;
use crate::queue::MS;

/// An index into [`TOPICS`], and a partition.
pub type Part = (usize, i32);

/// How long a request may still reach a coordinator after its connection was lost.
const LATE_MS: u64 = 2_000;

/// The result of an offset commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    Granted,
    Rejected,
    /// The commit may or may not have been applied.
    Unknown,
}

#[derive(Clone, Copy, Debug)]
struct Commit {
    offset: i64,
    sent_at: u64,
    /// The latest time at which the commit can have been applied.
    ended_at: u64,
    outcome: Outcome,
}

#[derive(Default, Debug)]
pub struct ExpectedState {
    /// The ids of [`TOPICS`].
    pub ids: [Uuid; TOPICS.len()],
    /// The longest network delay of a request beyond [`LATE_MS`].
    pub held_ms_max: u64,
    /// A deposed coordinator may still respond, with stale offsets.
    pub may_be_stale: bool,
    /// The owner of each partition in each epoch.
    owners: BTreeMap<(Part, i32), usize>,
    /// All commits that may have been applied. Old ones stay because responses can be read out of order.
    committed: BTreeMap<Part, Vec<Commit>>,
    next: i64,
    /// The number of assignments that gave a member new partitions.
    pub assignments: u64,
    /// Commits that were acknowledged.
    pub commits: u64,
}

impl ExpectedState {
    /// Records that a new member got an assignment in `epoch`. A join bumps the group epoch, so if this epoch
    /// or a later epoch already has owners, the group was empty and its epoch was reset. Those owners are
    /// then forgotten.
    pub fn begins(&mut self, epoch: i32) {
        if self.owners.keys().any(|(_, earlier)| *earlier >= epoch) {
            self.owners.clear();
        }
    }

    /// Records that a partition is assigned to a member in an epoch.
    pub fn gives(&mut self, member: usize, part: Part, epoch: i32) {
        let owner = *self.owners.entry((part, epoch)).or_insert(member);
        assert_eq!(owner, member, "{part:?} has two owners in epoch {epoch}");
    }

    /// Starts a commit. Returns its offset, which exceeds all earlier offsets.
    pub fn commits(&mut self, part: Part, now: u64) -> i64 {
        self.next += 1;
        let commit =
            Commit { offset: self.next, sent_at: now, ended_at: u64::MAX, outcome: Outcome::Unknown };
        self.committed.entry(part).or_default().push(commit);
        self.next
    }

    /// Records the outcome of a commit.
    pub fn is_committed(&mut self, part: Part, offset: i64, outcome: Outcome, now: u64) {
        let commits = self.committed.get_mut(&part).expect("it was written down");
        let commit = commits.iter_mut().find(|commit| commit.offset == offset);
        let commit = commit.expect("only what is over is forgotten");
        commit.outcome = outcome;
        commit.ended_at =
            if outcome == Outcome::Unknown { now + (LATE_MS + self.held_ms_max) * MS } else { now };
        self.commits += u64::from(outcome == Outcome::Granted);
        commits.retain(|commit| commit.outcome != Outcome::Rejected);
    }

    /// Checks a fetched offset, given the times of the request and the response.
    pub fn finds(&mut self, part: Part, offset: i64, (requested_at, responded_at): (u64, u64)) {
        let commits = self.committed.entry(part).or_default();
        let is_granted =
            |commit: &&Commit| commit.outcome == Outcome::Granted && commit.ended_at < requested_at;
        let newest = commits.iter().filter(is_granted).max_by_key(|commit| commit.sent_at);
        let newest = newest.filter(|_| !self.may_be_stale);
        // A commit older than the newest confirmed commit must not reappear.
        let may_hold = |commit: &&Commit| {
            commit.sent_at <= responded_at && newest.is_none_or(|newest| commit.ended_at >= newest.sent_at)
        };
        let candidates: Vec<&Commit> = commits.iter().filter(may_hold).collect();
        let is_valid = match offset {
            -1 => newest.is_none(),
            _ => candidates.iter().any(|commit| commit.offset == offset),
        };
        assert!(is_valid, "{part:?}: {offset} is committed, asked at {requested_at}: {candidates:?}");
    }
}
