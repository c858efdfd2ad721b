//! The ShareFetch requests that wait on this shard's share-partitions.
//!
//! Each share-partition queues its fetches, and acquires for the oldest one when records become available.
//! Only fetches that get records are woken, however many wait. A request for partitions of several shards
//! cannot let each of them acquire, or it would exceed its limits: it queues probes, which wait without
//! acquiring, and fetches again when one reports records.
//!
//! Invariant: a pending fetch is in the queue of each of its share-partitions that has not failed, and has a
//! timer.

use std::sync::Arc;

use protocol::{ErrorCode, Mono};

use super::partition::Attempt;
use super::source::Origin;
use super::visits::Visit;
use super::{Shares, respond};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::share::{Demand, FetchId, FetchRequest, Records, ShareResponse, WAITING_ROWS_COUNT_MAX};
use crate::messages::timer::Timer;
use crate::turn::Turn;

/// A fetch outlasts its deadline while a load or a read that began less than this long ago is in flight.
/// Otherwise a client that does not wait would never get cold records.
const BUSY_GRACE_MS: i64 = 500;
const BUSY_POLL_MS: i64 = 5;
/// How long a woken probe's request has to acquire the records, before the next pending fetch is served.
pub const PROBE_RETURN_MS: i64 = 2;

pub struct PendingFetch {
    requester: Requester,
    pub demand: Demand,
    generation: u64,
    is_probe: bool,
    partitions: Vec<Token>,
    /// How many of `partitions` have not failed.
    healthy_count: usize,
    errors: Results,
    timer_at: Mono,
    /// The end of the grace period.
    deadline_max: Mono,
}

pub type Results = Vec<(PartitionKey, Result<Records, ErrorCode>)>;

impl Shares {
    /// Ends a fetch's visit. If it has no records, it waits for them unless `may_wait` is false.
    pub(super) fn wait_or_respond(&mut self, turn: &mut Turn<'_>, visit: Visit, may_wait: bool) {
        let Visit { requester, request, results, healthy: partitions, awaits_log, .. } = visit;
        let FetchRequest { id, generation, partitions: keys, demand, deadline, is_probe, watcher, .. } =
            request;
        if let Some(session) = watcher.filter(|_| partitions.len() == keys.len()) {
            self.watch(turn, session, &partitions);
        }
        let now = turn.now.mono;
        let may_wait = may_wait
            && (awaits_log || !partitions.is_empty())
            && results.len() <= WAITING_ROWS_COUNT_MAX
            && results.iter().all(|(_, result)| result.is_err());
        if may_wait && (deadline > now || self.is_any_busy(now, &partitions)) {
            for token in &partitions {
                self.partitions.entry(*token).and_modify(|partition| partition.fetches.push_back(id));
            }
            let timer_at = deadline.max(now.after_ms(1));
            turn.node.timers.insert(timer_at, Timer::ShareFetch(id));
            let deadline_max = timer_at.after_ms(BUSY_GRACE_MS);
            let healthy_count = partitions.len();
            let errors = results;
            let fetch = PendingFetch {
                requester,
                demand,
                generation,
                is_probe,
                partitions,
                healthy_count,
                errors,
                timer_at,
                deadline_max,
            };
            self.fetches.insert(id, fetch);
        } else {
            respond(turn, requester, ShareResponse::Fetched(results));
        }
    }

    /// Serves the pending fetches of a share-partition after any change, and starts what that change has made
    /// due.
    pub(super) fn serve(&mut self, turn: &mut Turn<'_>, token: Token) {
        let mut index = 0;
        while let Some(partition) = self.partitions.get_mut(&token) {
            partition.refresh_settings(turn);
            let Some(&id) = partition.fetches.get(index) else { break };
            let fetch = &self.fetches[&id];
            let key = partition.origin.key;
            match partition.fetch(turn, &fetch.demand, fetch.generation, fetch.is_probe) {
                Ok(Attempt::Nothing) => break,
                Ok(Attempt::TooFew) => index += 1,
                Ok(Attempt::Ready) => {
                    partition.wake_at(turn, turn.now.mono.after_ms(PROBE_RETURN_MS));
                    self.complete(turn, id, ShareResponse::Ready);
                    break;
                }
                Ok(Attempt::Records(records)) => {
                    self.complete(turn, id, ShareResponse::Fetched(vec![(key, Ok(records))]));
                }
                Err(error) => self.fail_fetches(turn, token, error),
            }
        }
        self.settle(turn, token);
    }

    /// Adds an error to all pending fetches of a share-partition. Those with other partitions keep waiting.
    pub(super) fn fail_fetches(&mut self, turn: &mut Turn<'_>, token: Token, error: ErrorCode) {
        self.end_watches(turn, token);
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        let key = partition.origin.key;
        self.visits.values_mut().for_each(|visit| visit.fail(token, key, error));
        for id in std::mem::take(&mut partition.fetches) {
            let Some(fetch) = self.fetches.get_mut(&id) else { continue };
            fetch.errors.push((key, Err(error)));
            fetch.healthy_count -= 1;
            if fetch.healthy_count == 0 || fetch.errors.len() > WAITING_ROWS_COUNT_MAX {
                self.cancel_fetch(turn, id);
            }
        }
    }

    /// Loads a share-partition again whose stored state was replaced. Its fetches keep waiting.
    pub(super) fn reload(&mut self, turn: &mut Turn<'_>, token: Token) {
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        let ids = std::mem::take(&mut partition.fetches);
        let group = Arc::clone(&partition.group);
        let Origin { key, epoch, .. } = partition.origin;
        self.visits.values_mut().for_each(|visit| visit.on_reloaded(token));
        self.unload(turn, token, ErrorCode::NotLeaderOrFollower);
        if ids.is_empty() {
            return;
        }
        let partition = self.create(turn, &group, key, epoch);
        partition.fetches.clone_from(&ids);
        let created = partition.origin.token;
        for id in ids {
            self.fetches.entry(id).and_modify(|fetch| fetch.partitions.push(created));
        }
        self.serve(turn, created);
    }

    /// Completes a fetch whose session has closed. Errors would make its request try the other partitions
    /// again.
    pub(super) fn abort_fetch(&mut self, turn: &mut Turn<'_>, id: FetchId) {
        self.fetches.entry(id).and_modify(|fetch| fetch.errors.clear());
        self.cancel_fetch(turn, id);
    }

    /// Handles a fetch's next step, or its deadline: the fetch then acquires any available records, even
    /// below `MinBytes`.
    pub fn on_fetch_due(&mut self, turn: &mut Turn<'_>, id: FetchId) {
        if let Some(visit) = self.visits.remove(&id) {
            return self.continue_visit(turn, visit);
        }
        let now = turn.now.mono;
        // The timer may be that of an earlier fetch of the same request.
        let Some(fetch) = self.fetches.get_mut(&id).filter(|fetch| fetch.timer_at <= now) else { return };
        if std::mem::take(&mut fetch.demand.bytes_min) > 1 {
            for token in fetch.partitions.clone() {
                self.serve(turn, token);
            }
        }
        let Some(fetch) = self.fetches.get(&id) else { return };
        if now < fetch.deadline_max && self.is_any_busy(now, &fetch.partitions) {
            let timer_at = now.after_ms(BUSY_POLL_MS);
            self.fetches.entry(id).and_modify(|fetch| fetch.timer_at = timer_at);
            turn.node.timers.insert(timer_at, Timer::ShareFetch(id));
        } else {
            turn.node.metrics.share.fetches_expired += 1;
            self.cancel_fetch(turn, id);
        }
    }

    pub(super) fn cancel_fetch(&mut self, turn: &mut Turn<'_>, id: FetchId) {
        self.cancel_visit(turn, id);
        self.complete(turn, id, ShareResponse::Fetched(Vec::new()));
    }

    fn complete(&mut self, turn: &mut Turn<'_>, id: FetchId, mut response: ShareResponse) {
        let Some(fetch) = self.fetches.remove(&id) else { return };
        turn.node.timers.remove(fetch.timer_at, &Timer::ShareFetch(id));
        for token in &fetch.partitions {
            if let Some(partition) = self.partitions.get_mut(token)
                && let Some(index) = partition.fetches.iter().position(|other| *other == id)
            {
                partition.fetches.remove(index);
                partition.used_at = turn.now.mono;
                if partition.fetches.is_empty() {
                    partition.fetches.shrink_to_fit();
                }
            }
        }
        if let ShareResponse::Fetched(results) = &mut response {
            results.extend(fetch.errors);
        }
        respond(turn, fetch.requester, response);
    }

    fn is_any_busy(&self, now: Mono, partitions: &[Token]) -> bool {
        let mut since = partitions.iter().filter_map(|token| self.partitions.get(token)?.busy_since());
        since.any(|since| now < since.after_ms(BUSY_GRACE_MS))
    }
}
