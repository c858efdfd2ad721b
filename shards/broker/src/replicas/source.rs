//! The fetchers for one leader, each with its own connection, so that a small `acks=all` produce waits for
//! no large response. Replicas that are out of sync and behind its high watermark have one, heavy partitions
//! ([`weight`](super::weight)) another, and all the rest the third.
//!
//! Invariants:
//! - A partition leaves a fetcher only between two ordinary fetches, so the leader sees their offsets in
//!   order. It ignores the late offset of a pipelined fetch.
//! - While any partition catches up, the tail fetcher's requests wait only briefly on the leader. The high
//!   watermark may already wait for a partition that returns to it.
//! - A partition whose weight has changed is fetched as before until its new fetcher is about to send.
//! - Heavy partitions do not depend on a connection that the leader may refuse: they move once it has had a
//!   response, and return if it fails.

use protocol::{BrokerId, Mono};

use super::fetcher::{BRIEF_WAIT_MS_MAX, Fetcher, HAND_OVER_WAIT_MS_MAX, Purpose, Sibling};
use super::pace::Pace;
use crate::messages::ids::{PartitionKey, Token};
use crate::turn::Turn;

/// How long heavy partitions stay with the others after their connection has broken. It doubles with each
/// attempt that fails, and is at its maximum for a connection that never had a response.
const BULK_BACKOFF_MS_MIN: i64 = 1_000;
const BULK_BACKOFF_MS_MAX: i64 = 300_000;

/// A fetcher is kept while empty, so that its next session replaces the previous one on the leader.
pub(super) struct Source {
    tail: Fetcher,
    bulk: Fetcher,
    catch_up: Fetcher,
    bulk_failed_until: Mono,
    bulk_backoff_ms: i64,
    pub responses_count: u64,
}

impl Source {
    pub fn new(leader: BrokerId) -> Self {
        Self {
            tail: Fetcher::new(leader, Purpose::Tail),
            bulk: Fetcher::new(leader, Purpose::Bulk),
            catch_up: Fetcher::new(leader, Purpose::CatchUp(Pace::default())),
            bulk_failed_until: Mono(0),
            bulk_backoff_ms: BULK_BACKOFF_MS_MAX,
            responses_count: 0,
        }
    }

    pub fn fetcher_of(&mut self, key: PartitionKey) -> &mut Fetcher {
        let other = [&mut self.catch_up, &mut self.bulk].into_iter().find(|fetcher| fetcher.has(key));
        other.unwrap_or(&mut self.tail)
    }

    pub fn awaiting(&mut self, token: Token, has_failed: bool) -> Option<&mut Fetcher> {
        let mut fetchers = [&mut self.tail, &mut self.bulk, &mut self.catch_up].into_iter();
        fetchers.find(|fetcher| fetcher.awaits(token, has_failed)).inspect(|_| self.responses_count += 1)
    }

    /// See [`Fetcher::step`].
    pub fn step(&mut self, turn: &mut Turn<'_>, token: Token) -> bool {
        [&mut self.tail, &mut self.bulk, &mut self.catch_up].into_iter().any(|it| it.step(turn, token))
    }

    pub fn failed_count(&self) -> usize {
        self.tail.failed_count() + self.bulk.failed_count() + self.catch_up.failed_count()
    }

    pub fn window(&self) -> Option<usize> {
        [&self.tail, &self.bulk].into_iter().filter_map(|it| Some(it.pipeline.as_ref()?.window)).max()
    }

    pub fn heavy_count(&self) -> usize {
        self.bulk.len()
    }

    pub fn is_over(&self) -> bool {
        self.tail.is_over() && self.bulk.is_over() && self.catch_up.is_over()
    }

    /// See [`Fetcher::maybe_send`].
    pub fn maybe_send(&mut self, turn: &mut Turn<'_>) -> Option<Mono> {
        let Self { tail, bulk, catch_up, bulk_failed_until, bulk_backoff_ms, .. } = self;
        let now = turn.now.mono;
        // Light partitions alone would wait longer for `replica.fetch.min.bytes`.
        let is_prompt = turn.node.identity.config.fixed.replica_fetch_min_bytes <= 1;
        if let Some(had_response) = bulk.evacuate_if_disconnected() {
            let doubled_ms = BULK_BACKOFF_MS_MAX.min(2 * *bulk_backoff_ms);
            *bulk_backoff_ms = if had_response { BULK_BACKOFF_MS_MIN } else { doubled_ms };
            *bulk_failed_until = now.after_ms(*bulk_backoff_ms);
        }
        loop {
            let catch_up_at = catch_up.maybe_send(turn, i64::MAX, Sibling::Absent);
            catch_up.hand_over(tail);
            let bulk_at = bulk.maybe_send(turn, wait_ms_max(tail, false), tail.as_sibling(now));
            bulk.pass_on(tail);
            // A partition that is alone delays no other.
            let may_split = is_prompt && *bulk_failed_until <= now && tail.len() + bulk.len() > 1;
            let sibling = if may_split { bulk.as_sibling(now) } else { Sibling::Absent };
            let tail_at = tail.maybe_send(turn, wait_ms_max(bulk, !catch_up.is_over()), sibling);
            if may_split && tail.has_misplaced() {
                bulk.maybe_connect(turn);
            }
            if !(tail.hand_over(catch_up) | tail.pass_on(bulk)) {
                return [tail_at, bulk_at, catch_up_at].into_iter().flatten().min();
            }
        }
    }
}

/// Partitions cannot be added to a fetch that waits on the leader.
fn wait_ms_max(sibling: &Fetcher, expects_more: bool) -> i64 {
    if sibling.has_misplaced() {
        BRIEF_WAIT_MS_MAX
    } else if expects_more {
        HAND_OVER_WAIT_MS_MAX
    } else {
        i64::MAX
    }
}
