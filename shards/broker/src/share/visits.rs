//! A ShareFetch's visit to this shard's share-partitions: it acquires what they have, or else starts to wait
//! (`fetches`).
//!
//! A visit to thousands of share-partitions takes a slice of them in each step (`budget.rs`), as does one
//! that has to load many. So does any other event that concerns them all.
//!
//! Invariants:
//! - an unfinished visit has a step pending, and ends when its fetch is cancelled or its session closes;
//! - a share-partition that may have changed since the visit is served again once the fetch waits.

use protocol::ErrorCode;

use super::fetches::Results;
use super::partition::Attempt;
use super::{Shares, respond};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::share::{FetchId, FetchRequest, ShareResponse};
use crate::messages::share_session::Holder;
use crate::messages::timer::Timer;
use crate::turn::Turn;

/// The longest wait of a fetch that has a partition whose log is being created.
const NEW_LOG_POLL_MS: i64 = 20;
/// A fetch tries no more partitions once this many of them have log reads in flight, since those reads will
/// return records.
const READS_COUNT_MAX: usize = 4;

pub struct Visit {
    pub requester: Requester,
    pub request: FetchRequest,
    /// The index of the next partition of the request.
    next: usize,
    pub results: Results,
    /// The visited share-partitions, by whether they have failed.
    pub healthy: Vec<Token>,
    failed: Vec<Token>,
    reads_count: usize,
    pub awaits_log: bool,
    /// It has lost a share-partition that has no error, and that could not wake the fetch.
    is_outdated: bool,
}

impl Visit {
    /// A share-partition has failed between two steps. Records that the visit has of it stay its result.
    pub(super) fn fail(&mut self, token: Token, key: PartitionKey, error: ErrorCode) {
        if self.remove(token) && self.results.iter().all(|(other, _)| *other != key) {
            self.results.push((key, Err(error)));
        }
    }

    /// A share-partition is about to be loaded again, which is no error.
    pub(super) fn on_reloaded(&mut self, token: Token) {
        self.is_outdated |= self.remove(token);
    }

    /// Returns whether the share-partition was among the healthy ones.
    fn remove(&mut self, token: Token) -> bool {
        let index = self.healthy.iter().position(|other| *other == token);
        index.map(|index| self.healthy.remove(index)).is_some()
    }
}

enum Progress {
    Unfinished,
    /// A probe has found records.
    Ready,
    Finished,
}

impl Shares {
    pub(super) fn fetch(&mut self, turn: &mut Turn<'_>, requester: Requester, request: FetchRequest) {
        let count = request.partitions.len();
        let mut visit = Visit {
            requester,
            request,
            next: 0,
            results: Results::new(),
            healthy: Vec::new(),
            failed: Vec::new(),
            reads_count: 0,
            awaits_log: false,
            is_outdated: false,
        };
        if count > turn.node.identity.slices.inline_entries_count {
            return self.continue_visit(turn, visit);
        }
        let progress = self.visit(turn, &mut visit, count);
        if matches!(progress, Progress::Unfinished) {
            return self.end_slice(turn, visit, 0, progress);
        }
        let visited = [&visit.healthy[..], &visit.failed].concat();
        if matches!(progress, Progress::Ready) {
            visited.into_iter().for_each(|token| self.settle(turn, token));
            return respond(turn, requester, ShareResponse::Ready);
        }
        self.wait_or_respond(turn, visit, true);
        visited.into_iter().for_each(|token| self.serve(turn, token));
    }

    /// Visits the next slice of a wide fetch.
    pub(super) fn continue_visit(&mut self, turn: &mut Turn<'_>, mut visit: Visit) {
        let before_count = visit.healthy.len();
        let progress = self.visit(turn, &mut visit, turn.node.identity.slices.step_count);
        self.end_slice(turn, visit, before_count, progress);
    }

    /// Earlier slices have visited `before_count` of the healthy share-partitions.
    fn end_slice(&mut self, turn: &mut Turn<'_>, mut visit: Visit, before_count: usize, progress: Progress) {
        for token in std::mem::take(&mut visit.failed).iter().chain(&visit.healthy[before_count..]) {
            match progress {
                // The probe's request comes for these records.
                Progress::Ready => self.settle(turn, *token),
                Progress::Unfinished | Progress::Finished => self.serve(turn, *token),
            }
        }
        match progress {
            Progress::Unfinished => {
                turn.node.metrics.deferred.share_slices += 1;
                turn.node.steps.push_back(Timer::ShareFetch(visit.request.id));
                self.visits.insert(visit.request.id, visit);
            }
            Progress::Ready => respond(turn, visit.requester, ShareResponse::Ready),
            Progress::Finished => {
                let visited_count = visit.healthy.len();
                visit.healthy.retain(|token| self.partitions.contains_key(token));
                let visited = visit.healthy.clone();
                // A share-partition that was unloaded meanwhile could not wake the fetch.
                let may_wait = visited.len() == visited_count && !visit.is_outdated;
                self.wait_or_respond(turn, visit, may_wait);
                visited.into_iter().for_each(|token| self.serve_later(turn, token));
            }
        }
    }

    /// Ends a wide fetch with the records that it has acquired so far.
    pub(super) fn cancel_visit(&mut self, turn: &mut Turn<'_>, id: FetchId) {
        if let Some(visit) = self.visits.remove(&id) {
            respond(turn, visit.requester, ShareResponse::Fetched(visit.results));
        }
    }

    /// Ends the wide fetches of a session that has closed. The caller releases their records.
    pub(super) fn abort_visits(&mut self, turn: &mut Turn<'_>, holder: Holder) {
        for (_, visit) in self.visits.extract_if(|_, visit| visit.request.demand.holder == holder) {
            respond(turn, visit.requester, ShareResponse::Fetched(Vec::new()));
        }
    }

    /// Leaves a share-partition to [`Self::serve_slice`].
    pub(super) fn serve_later(&mut self, turn: &mut Turn<'_>, token: Token) {
        let Some(partition) = self.partitions.get_mut(&token).filter(|it| !it.is_unserved) else { return };
        partition.is_unserved = true;
        if self.unserved.is_empty() {
            turn.node.steps.push_back(Timer::SharePartitions);
        }
        self.unserved.push_back(token);
    }

    /// Serves a step's worth of the waiting share-partitions, or unloads those whose leader epoch has ended.
    pub fn serve_slice(&mut self, turn: &mut Turn<'_>) {
        let count = self.unserved.len().min(turn.node.identity.slices.step_count);
        let slice = Vec::from_iter(self.unserved.drain(..count));
        if !self.unserved.is_empty() {
            turn.node.steps.push_back(Timer::SharePartitions);
        }
        for token in slice {
            let Some(partition) = self.partitions.get_mut(&token) else { continue };
            partition.is_unserved = false;
            self.unload_if_ended(turn, token);
            self.serve(turn, token);
        }
    }

    /// Tries the next `count` partitions of the request, of which a step's worth may have to be loaded.
    fn visit(&mut self, turn: &mut Turn<'_>, visit: &mut Visit, count: usize) -> Progress {
        let FetchRequest { group, generation, partitions: keys, demand, deadline, is_probe, .. } =
            &mut visit.request;
        let mut loads_count = 0;
        for &key in keys[visit.next..].iter().take(count) {
            if visit.reads_count == READS_COUNT_MAX {
                return Progress::Finished;
            }
            if loads_count == turn.node.identity.slices.step_count {
                return Progress::Unfinished;
            }
            visit.next += 1;
            let attempt: Result<Attempt, ErrorCode> = self.open(turn, group, key).and_then(|partition| {
                let attempt = partition.fetch(turn, demand, *generation, *is_probe);
                let tokens = if attempt.is_ok() { &mut visit.healthy } else { &mut visit.failed };
                tokens.push(partition.origin.token);
                visit.reads_count += usize::from(partition.source.is_reading());
                loads_count += usize::from(!partition.is_active());
                attempt
            });
            match attempt {
                Ok(Attempt::Nothing | Attempt::TooFew) => {}
                Ok(Attempt::Ready) => return Progress::Ready,
                Err(_) if turn.partitions.is_awaited_empty(turn.now.mono, turn.node, key) => {
                    // No share-partition can wake the fetch yet.
                    visit.awaits_log = true;
                    *deadline = turn.now.mono.after_ms(NEW_LOG_POLL_MS).min(*deadline);
                }
                Err(error) => visit.results.push((key, Err(error))),
                Ok(Attempt::Records(records)) => {
                    let has_room = demand.subtract(&records);
                    visit.results.push((key, Ok(records)));
                    if !has_room {
                        return Progress::Finished;
                    }
                }
            }
        }
        if visit.next < keys.len() { Progress::Unfinished } else { Progress::Finished }
    }
}
