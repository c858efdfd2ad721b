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
use super::{Shares, respond};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::share::{Demand, FetchId, FetchRequest, Records, ShareResponse, WAITING_ROWS_COUNT_MAX};
use crate::messages::timer::Timer;
use crate::turn::Turn;

/// A fetch outlasts its deadline while a load or a read that began less than this long ago is in flight.
/// Otherwise a client that does not wait would never get cold records.
const BUSY_GRACE_MS: i64 = 500;
const BUSY_POLL_MS: i64 = 5;
/// The longest wait of a fetch that has a partition whose log is being created.
const NEW_LOG_POLL_MS: i64 = 20;
/// How long a woken probe's request has to acquire the records, before the next pending fetch is served.
pub const PROBE_RETURN_MS: i64 = 2;
/// A fetch tries no more partitions once this many of them have log reads in flight, since those reads will
/// return records.
const READS_COUNT_MAX: usize = 4;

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

type Results = Vec<(PartitionKey, Result<Records, ErrorCode>)>;

impl Shares {
    pub(super) fn fetch(&mut self, turn: &mut Turn<'_>, requester: Requester, request: FetchRequest) {
        let FetchRequest {
            id,
            group,
            generation,
            partitions: keys,
            mut demand,
            mut deadline,
            is_probe,
            watcher,
        } = request;
        let mut results = Results::new();
        let mut partitions = Vec::new();
        let mut reads_count = 0;
        let mut failed = Vec::new();
        let mut awaits_log = false;
        for &key in keys.iter() {
            if reads_count == READS_COUNT_MAX {
                break;
            }
            let attempt = self.open(turn, &group, key).and_then(|partition| {
                let attempt = partition.fetch(turn, &demand, generation, is_probe);
                let tokens = if attempt.is_ok() { &mut partitions } else { &mut failed };
                tokens.push(partition.origin.token);
                reads_count += usize::from(partition.source.is_reading());
                attempt
            });
            match attempt {
                Ok(Attempt::Nothing | Attempt::TooFew) => {}
                Ok(Attempt::Ready) => {
                    partitions.into_iter().chain(failed).for_each(|token| self.settle(turn, token));
                    return respond(turn, requester, ShareResponse::Ready);
                }
                Err(_) if turn.partitions.is_awaited_empty(turn.now.mono, turn.node, key) => {
                    // No share-partition can wake the fetch yet.
                    awaits_log = true;
                    deadline = deadline.min(turn.now.mono.after_ms(NEW_LOG_POLL_MS));
                }
                Err(error) => results.push((key, Err(error))),
                Ok(Attempt::Records(records)) => {
                    let has_room = demand.subtract(&records);
                    results.push((key, Ok(records)));
                    if !has_room {
                        break;
                    }
                }
            }
        }
        if let Some(session) = watcher.filter(|_| partitions.len() == keys.len()) {
            self.watch(turn, session, &partitions);
        }
        let now = turn.now.mono;
        let may_wait = (awaits_log || !partitions.is_empty())
            && results.len() <= WAITING_ROWS_COUNT_MAX
            && results.iter().all(|(_, result)| result.is_err());
        if may_wait && (deadline > now || self.is_any_busy(now, &partitions)) {
            for token in &partitions {
                self.partitions.entry(*token).and_modify(|partition| partition.fetches.push_back(id));
            }
            let timer_at = deadline.max(now.after_ms(1));
            turn.node.timers.insert(timer_at, Timer::ShareFetch(id));
            let deadline_max = timer_at.after_ms(BUSY_GRACE_MS);
            let partitions = partitions.clone();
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
        for token in partitions.into_iter().chain(failed) {
            self.serve(turn, token);
        }
    }

    /// Serves the pending fetches of a share-partition after any change, and starts what that change has made
    /// due.
    pub(super) fn serve(&mut self, turn: &mut Turn<'_>, token: Token) {
        let mut index = 0;
        while let Some(partition) = self.partitions.get_mut(&token)
            && let Some(&id) = partition.fetches.get(index)
        {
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

    /// Handles a fetch's deadline: the fetch acquires any available records, even below `MinBytes`.
    pub fn on_fetch_due(&mut self, turn: &mut Turn<'_>, id: FetchId) {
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
