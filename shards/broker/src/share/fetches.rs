//! The ShareFetch requests that wait on this shard's share-partitions.
//!
//! Each share-partition queues its fetches, and acquires for the oldest one when records become available. Only fetches that get
//! records are woken, however many wait. A request for partitions of several shards cannot let each of them acquire, or it would
//! exceed its limits: it leaves probes, and returns for the records.
//!
//! Invariant: a pending fetch is in the queue of each of its share-partitions, and has a timer.

use protocol::{ErrorCode, Mono};

use super::partition::Attempt;
use super::{Shares, respond};
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::share::{Demand, FetchId, FetchRequest, Records, ShareResponse};
use crate::messages::timer::Timer;
use crate::turn::Turn;

/// A fetch outlasts its deadline while a load or a read that began less than this long ago is in flight. Otherwise a client that
/// does not wait would never get cold records.
const BUSY_GRACE_MS: i64 = 500;
const BUSY_POLL_MS: i64 = 5;
/// After this long the next fetch is served, in case a woken probe does not return.
const PROBE_RETURN_MS: i64 = 2;
/// A fetch looks at no further partition once it waits for so many reads of logs: they will have records for it.
const READS_COUNT_MAX: usize = 4;

pub struct PendingFetch {
    requester: Requester,
    pub demand: Demand,
    is_probe: bool,
    partitions: Vec<Token>,
    timer_at: Mono,
    /// The end of the grace period.
    deadline_max: Mono,
}

type Results = Vec<(PartitionKey, Result<Records, ErrorCode>)>;

impl Shares {
    pub(super) fn fetch(&mut self, turn: &mut Turn<'_>, requester: Requester, request: FetchRequest) {
        let FetchRequest { id, group, partitions: keys, mut demand, deadline, is_probe } = request;
        let (mut results, mut partitions) = (Results::new(), Vec::new());
        let mut reads_count = 0;
        for &key in keys.iter() {
            if reads_count == READS_COUNT_MAX {
                break;
            }
            let attempt = self.open(turn, &group, key).and_then(|partition| {
                partitions.push(partition.origin.token);
                let attempt = partition.fetch(turn, &demand, is_probe);
                reads_count += usize::from(partition.source.is_reading());
                attempt
            });
            match attempt {
                Ok(Attempt::Nothing | Attempt::TooFew) => {}
                Ok(Attempt::Ready) => return respond(turn, requester, ShareResponse::Ready),
                Err(_) if is_probe => return respond(turn, requester, ShareResponse::Ready),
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
        let now = turn.now.mono;
        if results.is_empty() && (deadline > now || self.is_any_busy(now, &partitions)) {
            for token in &partitions {
                self.partitions.entry(*token).and_modify(|partition| partition.fetches.push_back(id));
            }
            let timer_at = deadline.max(now.after_ms(1));
            turn.node.timers.insert(timer_at, Timer::ShareFetch(id));
            let (deadline_max, partitions) = (timer_at.after_ms(BUSY_GRACE_MS), partitions.clone());
            self.fetches
                .insert(id, PendingFetch { requester, demand, is_probe, partitions, timer_at, deadline_max });
        } else {
            respond(turn, requester, ShareResponse::Fetched(results));
        }
        for token in partitions {
            self.serve(turn, token);
        }
    }

    /// Serves the pending fetches of a share-partition after any change, and starts what that change has made due.
    pub(super) fn serve(&mut self, turn: &mut Turn<'_>, token: Token) {
        let mut index = 0;
        while let Some(partition) = self.partitions.get_mut(&token)
            && let Some(&id) = partition.fetches.get(index)
        {
            let (fetch, key) = (&self.fetches[&id], partition.origin.key);
            match partition.fetch(turn, &fetch.demand, fetch.is_probe) {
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

    /// Completes all pending fetches of a share-partition with an error. A probe carries it too, since it may not occur again.
    pub(super) fn fail_fetches(&mut self, turn: &mut Turn<'_>, token: Token, error: ErrorCode) {
        let Some(partition) = self.partitions.get_mut(&token) else { return };
        let key = partition.origin.key;
        for id in std::mem::take(&mut partition.fetches) {
            self.complete(turn, id, ShareResponse::Fetched(vec![(key, Err(error))]));
        }
    }

    /// The deadline of a fetch has passed: it takes what there is.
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

    fn complete(&mut self, turn: &mut Turn<'_>, id: FetchId, response: ShareResponse) {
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
        respond(turn, fetch.requester, response);
    }

    fn is_any_busy(&self, now: Mono, partitions: &[Token]) -> bool {
        let mut since = partitions.iter().filter_map(|token| self.partitions.get(token)?.busy_since());
        since.any(|since| now < since.after_ms(BUSY_GRACE_MS))
    }
}
