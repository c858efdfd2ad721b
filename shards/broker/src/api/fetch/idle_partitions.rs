//! Makes the cost of a follower's fetch depend on the partitions that changed, not on the size of its
//! session.
//!
//! When a partition returns no records, the fetch session marks it idle and leaves a watch on the owning
//! shard. Later fetches skip it until the watch fires or the follower names it; a pending fetch then gains an
//! entry for it. A periodic sweep reads all partitions, which shows their owners that the follower is alive.
//! A sweep runs half a second after a metadata change, then at growing intervals, and at least four times per
//! `replica.lag.time.max.ms`.
//!
//! A follower cannot add partitions to a pending fetch. So when this broker becomes a leader, it completes
//! follower fetches at once and shortens their waits for a while. The first `acks=all` produce then does not
//! wait for `replica.fetch.wait.max.ms`.
//!
//! Invariant: a partition is idle only on the shard that holds its session, and only while it has a watch or
//! the watch's notification is in flight.

use std::collections::BTreeSet;

use metadata::delta::Delta;
use protocol::{BrokerId, ErrorCode, Mono};

use super::wait::{FetchEntry, FetchWait};
use super::{key_in, metrics_slot, proceed, retry_partition};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::fetch_session::FollowerSession;
use crate::messages::ids::RequestRef;
use crate::messages::timer::Timer;
use crate::node::Node;

/// The shortest time between two sweeps, unless `replica.lag.time.max.ms` is very short.
const SWEEP_MS: i64 = 500;
const SWEEP_MS_MAX: i64 = 8_000;
/// For this long after the broker becomes a leader, follower fetches wait at most `EXPEDITED_WAIT_MS`.
pub const EXPEDITE_MS: i64 = 1_000;
pub(super) const EXPEDITED_WAIT_MS: i64 = 25;
/// How long a new high watermark waits for records to travel with. Sent alone, it doubles the fetches of a
/// steady producer.
const HW_LINGER_MS: i64 = 50;

impl FollowerSession {
    /// Starts a fetch. Returns the slots of the partitions to read, or `None` for all.
    pub fn begin(&mut self, now: Mono, node: &Node, request: RequestRef) -> Option<BTreeSet<u64>> {
        let awake = std::mem::take(&mut self.awake);
        // A previous fetch that never completed has not recorded which partitions stay active.
        if self.parked.replace(request).is_none() && now < self.sweep_at {
            return Some(awake);
        }
        let sweep_ms_max = node.identity.config.fixed.replica_lag_time_max_ms / 4;
        self.sweep_ms = (2 * self.sweep_ms).max(SWEEP_MS).min(sweep_ms_max).min(SWEEP_MS_MAX);
        self.sweep_at = now.after_ms(self.sweep_ms);
        None
    }

    /// Resets the sweep interval to its minimum.
    pub fn sweep_soon(&mut self, now: Mono) {
        (self.sweep_at, self.sweep_ms) = (self.sweep_at.min(now.after_ms(SWEEP_MS)), 0);
    }
}

/// Whether the partition has nothing to return until its watch fires.
pub(super) fn is_idle(row: &FetchEntry) -> bool {
    row.watching && row.result.as_ref().is_some_and(|it| it.error == ErrorCode::None && it.plan.is_none())
}

/// Adds a woken partition to the pending fetch of its session.
pub fn add_row(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>, slot: u64) -> Outcome {
    let Some(member) = cx.fetch_sessions.get(fetch.session).and_then(|session| session.take_awake(slot))
    else {
        return proceed(cx, fetch);
    };
    let entry = cx.node.topic(member.topic.id).or_else(|| cx.node.topic_named(&member.topic.name));
    let Some(key) = key_in(entry, member.partition) else {
        // The partition was deleted. The next sweep returns the error.
        return proceed(cx, fetch);
    };
    let topic = fetch.topic(&member.topic.name, member.topic.id, metrics_slot(entry));
    let row = fetch.rows.len() as u32;
    fetch.row(topic, member.partition, member.wanted, Some(key), slot);
    fetch.missing += 1;
    retry_partition(cx, fetch, row)
}

/// Ends the wait of a pending fetch.
pub fn expedite(cx: &mut Cx<'_>, fetch: Box<FetchWait>) -> Outcome {
    let now = cx.now.mono;
    shorten(cx, fetch, now)
}

/// A follower's fetch without records stays pending, for at most [`HW_LINGER_MS`] if it has a newer high
/// watermark.
pub(super) fn park(cx: &mut Cx<'_>, fetch: Box<FetchWait>) -> Outcome {
    // Consumers may read from the follower only with a replica selector (KIP-392).
    let deadline = cx.now.mono.after_ms(if cx.node.selects_by_rack { 0 } else { HW_LINGER_MS });
    if deadline < fetch.deadline && fetch.rows.iter().any(FetchEntry::has_newer_hw) {
        return shorten(cx, fetch, deadline);
    }
    cx.wait(Wait::Fetch(fetch))
}

fn shorten(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>, deadline: Mono) -> Outcome {
    if std::mem::take(&mut fetch.timed) {
        cx.node.timers.remove(fetch.deadline, &Timer::Request(cx.request));
    }
    fetch.deadline = deadline;
    proceed(cx, fetch)
}

/// Whether the delta gives followers new partitions to fetch from broker `own`.
#[must_use]
pub fn leads_more(delta: &Delta, own: BrokerId) -> bool {
    delta.topics.iter().flat_map(|topic| &topic.partitions).any(|change| {
        let led = change.after.as_ref().filter(|after| after.leader == own && after.replicas.len() > 1);
        led.is_some_and(|after| {
            change.before.as_ref().is_none_or(|it| it.leader != own || it.replicas != after.replicas)
        })
    })
}
