//! When the fetch of a follower's session reads which partitions, and how long it waits.
//!
//! A periodic sweep reads all partitions, which shows their owners that the follower is alive.
//! A sweep runs half a second after a metadata change, then at growing intervals, and at least four times per
//! `replica.lag.time.max.ms`. A large session rests between sweeps, since the metadata changes for as long as
//! its partitions are created or rejoin their ISRs.
//!
//! A follower cannot add partitions to a pending fetch. So when this broker becomes a leader, it completes
//! follower fetches at once and shortens their waits for a while. The first `acks=all` produce then does not
//! wait for `replica.fetch.wait.max.ms`.

use metadata::delta::Delta;
use protocol::{BrokerId, Mono, PartitionIndex};

use super::idle_partitions::{add_entry, expedite};
use super::wait::{FetchEntry, FetchWait};
use super::{fetch_partition, proceed};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::fetch_session::{FollowerSession, TopicRef};
use crate::messages::ids::PartitionKey;
use crate::messages::partition::Readiness;

/// The shortest time between two sweeps, unless `replica.lag.time.max.ms` is very short.
const SWEEP_MS: i64 = 500;
const SWEEP_MS_MAX: i64 = 8_000;
/// After a sweep, a session rests for a millisecond per this many partitions, so that sweeps take a
/// bounded share of the shard.
const SWEPT_PER_REST_MS: i64 = 10;
/// For this long after the broker becomes a leader, follower fetches wait at most `EXPEDITED_WAIT_MS`.
pub const EXPEDITE_MS: i64 = 1_000;
const EXPEDITED_WAIT_MS: i64 = 25;

impl FollowerSession {
    pub(super) fn schedule_sweep(&mut self, now: Mono, partitions_count: usize, lag_ms_max: i64) {
        let sweep_ms_max = (lag_ms_max / 4).min(SWEEP_MS_MAX);
        self.sweep_ms = (2 * self.sweep_ms).max(SWEEP_MS).min(sweep_ms_max);
        self.rests_until = now.after_ms((partitions_count as i64 / SWEPT_PER_REST_MS).min(sweep_ms_max));
        self.sweep_at = now.after_ms(self.sweep_ms).max(self.rests_until);
    }

    /// Resets the sweep interval to its minimum.
    pub fn sweep_soon(&mut self, now: Mono) {
        self.sweep_at = self.sweep_at.min(now.after_ms(SWEEP_MS)).max(self.rests_until);
        self.sweep_ms = 0;
    }
}

/// Limits the wait of a follower's fetch if this broker has just become a leader.
#[inline(always)]
pub(super) fn maybe_shorten_wait(cx: &Cx<'_>, fetch: &mut FetchWait) {
    if fetch.is_from_follower() && cx.now.mono < cx.fetch_sessions.expedited_until {
        fetch.deadline = fetch.deadline.min(cx.now.mono.after_ms(EXPEDITED_WAIT_MS));
    }
}

/// Resumes a fetch at the end of a pass. That of a follower first reads its session's awake partitions.
pub fn on_pass_ended(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    if fetch.session.holds_watches
        && fetch.wakes.watch_below > 0
        && let Some(session) = cx.fetch_sessions.get(fetch.session.id)
        && session.pending == Some(cx.request)
    {
        let mut awake = std::mem::take(&mut cx.scratch.awake_entries);
        let by_id = session.by_id;
        let defers = fetch.awaits_only_results(cx.now.mono);
        session.take_awake(|slot, member| {
            // A superseded fetch that returns records changes the member's rank, but not its index.
            let entry = fetch.entries.get(member.entry as usize);
            let Some(entry) = entry.filter(|it| it.session_slot.index == slot.index) else {
                let TopicRef { name, id } = &*member.topic;
                // For a deleted topic, the next sweep returns the error.
                if let Some(known) = if by_id { cx.node.topic(*id) } else { cx.node.topic_named(name) } {
                    let key = PartitionKey { topic: known.id, partition: PartitionIndex(member.partition) };
                    awake.push(add_entry(&mut fetch, slot, member, key, known.metrics_slot));
                }
                return true;
            };
            // Any other entry has a request in flight, or is read again by the next fetch.
            if entry.result.as_ref().is_some_and(|result| result.readiness == Readiness::Idle) {
                if defers {
                    return false;
                }
                fetch.reopen(member.entry);
                awake.push(member.entry);
            }
            true
        });
        awake.drain(..).for_each(|entry| fetch_partition(cx, &mut fetch, entry, false));
        cx.scratch.awake_entries = awake;
    }
    proceed(cx, fetch)
}

/// A follower's fetch without records stays pending, as in Kafka, even if it has a newer high watermark: a
/// response for that alone would double the fetches of a slow producer. With a replica selector (KIP-392),
/// consumers may read from the follower, so it gets the high watermark at once.
pub(super) fn park(cx: &mut Cx<'_>, fetch: Box<FetchWait>) -> Outcome {
    let is_needed = cx.node.selects_by_rack && fetch.entries.iter().any(FetchEntry::has_newer_hw);
    if is_needed && cx.now.mono < fetch.deadline { expedite(cx, fetch) } else { cx.wait(Wait::Fetch(fetch)) }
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of the sweeps in 20 s, while the metadata changes every 100 ms.
    fn sweeps_ms(partitions_count: usize) -> Vec<i64> {
        let mut session = FollowerSession::default();
        let is_sweep = |ms: &i64| {
            let now = Mono(0).after_ms(*ms);
            let is_due = session.sweep_at <= now;
            if is_due {
                session.schedule_sweep(now, partitions_count, 30_000);
            }
            session.sweep_soon(now);
            is_due
        };
        (0..20_000).step_by(100).filter(is_sweep).collect()
    }

    #[test]
    fn a_large_session_is_swept_less_often_but_four_times_per_replica_lag_time() {
        assert_eq!(sweeps_ms(5_000).len(), 40);
        assert_eq!(sweeps_ms(50_000), [0, 5_000, 10_000, 15_000]);
        assert_eq!(sweeps_ms(1_000_000), [0, 7_500, 15_000]);
    }
}
