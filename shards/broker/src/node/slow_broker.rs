//! The broker that this node's leaders keep out of their ISRs for being slow (`corelog.failover=fast`). It
//! may be this broker itself. All shards share it; `partitions/replication/slow.rs` decides.
//!
//! Fetch has no field for a follower's own state, so the follower shows it by its `MaxWaitMs`.
//!
//! Invariant: at most one broker is on probation at a time.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

use protocol::{BrokerId, Mono};

/// The `MaxWaitMs` of a follower that was paused or slow to write a moment ago.
pub const STALLED_FETCH_WAIT_MS: i32 = 47;
/// The `MaxWaitMs` of a follower that has put itself on probation, and how long one such fetch counts.
pub const PROBATION_FETCH_WAIT_MS: i32 = 43;
const SIGNAL_MS: i64 = 2_000;

/// The first probation. It doubles each time that the broker is slow again within `RELAPSE_MS` of its end.
const FIRST_MS: i64 = 10_000;
const RELAPSES_COUNT_MAX: u32 = 5;
const RELAPSE_MS: i64 = 600_000;
/// The resolution of the end time, whose 32 bits then last for 34 years.
const UNIT_NS: u64 = 250_000_000;

#[derive(Default)]
pub struct SlowBroker {
    /// The broker id in the high half, and the end time in the low half. 0 before the first probation.
    slot: AtomicU64,
    relapses_count: AtomicU32,
    stalled_fetches_count: AtomicU32,
}

impl SlowBroker {
    #[must_use]
    pub fn broker(&self, now: Mono) -> Option<BrokerId> {
        let (id, until) = unpack(self.slot.load(Relaxed));
        (now < until).then_some(id)
    }

    /// Begins or restarts a broker's probation, unless another is on probation. Returns its length in
    /// milliseconds if it has begun.
    pub fn impose(&self, now: Mono, id: BrokerId) -> Option<i64> {
        let previous = self.claim(now, id, FIRST_MS)?;
        let (previous_id, until) = unpack(previous);
        let is_new = until <= now;
        let is_known = previous != 0 && previous_id == id && now < until.after_ms(RELAPSE_MS);
        let count = if is_known { self.relapses_count.load(Relaxed) + u32::from(is_new) } else { 0 };
        let count = count.min(RELAPSES_COUNT_MAX);
        self.relapses_count.store(count, Relaxed);
        self.claim(now, id, FIRST_MS << count);
        is_new.then_some(FIRST_MS << count)
    }

    /// Reads the signal, if any, in an authorized follower's fetch.
    #[inline]
    pub fn on_fetch(&self, now: Mono, own: BrokerId, follower: BrokerId, wait_ms: i32) {
        if wait_ms == STALLED_FETCH_WAIT_MS {
            self.stalled_fetches_count.fetch_add(1, Relaxed);
        } else if wait_ms == PROBATION_FETCH_WAIT_MS {
            // Two brokers that both find themselves slow would pass their leaderships back and forth.
            if follower < own && self.broker(now) == Some(own) {
                self.slot.store(0, Relaxed);
            }
            if self
                .claim(now, follower, SIGNAL_MS)
                .is_some_and(|previous| previous == 0 || unpack(previous).0 != follower)
            {
                self.relapses_count.store(0, Relaxed);
            }
        }
    }

    /// Changes whenever a follower reports a stall of its own.
    #[must_use]
    pub fn stalled_fetches_count(&self) -> u32 {
        self.stalled_fetches_count.load(Relaxed)
    }

    /// Returns the previous content of the slot, or `None` if another broker holds it.
    fn claim(&self, now: Mono, id: BrokerId, ms: i64) -> Option<u64> {
        let mut slot = self.slot.load(Relaxed);
        loop {
            let (holder, until) = unpack(slot);
            if holder != id && now < until {
                return None;
            }
            let units = until.max(now.after_ms(ms)).0.div_ceil(UNIT_NS).min(u32::MAX.into());
            match self.slot.compare_exchange(slot, u64::from(id.0 as u32) << 32 | units, Relaxed, Relaxed) {
                Ok(_) => return Some(slot),
                Err(current) => slot = current,
            }
        }
    }
}

fn unpack(slot: u64) -> (BrokerId, Mono) {
    (BrokerId((slot >> 32) as i32), Mono(u64::from(slot as u32) * UNIT_NS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_broker_is_on_probation_at_a_time_and_longer_after_a_relapse() {
        let probation = SlowBroker::default();
        // The second, the slow broker, the new probation, and the broker that is on probation then.
        for (second, id, begun_ms, holder) in [
            (0, 0, Some(10_000), 0),
            (5, 0, None, 0),
            (14, 1, None, 0),
            (15, 0, Some(20_000), 0),
            (35, 0, Some(40_000), 0),
            (75, 1, Some(10_000), 1),
            (700, 1, Some(10_000), 1),
        ] {
            let now = Mono(0).after_ms(second * 1_000);
            assert_eq!(probation.impose(now, BrokerId(id)), begun_ms, "{second}");
            assert_eq!(probation.broker(now), Some(BrokerId(holder)), "{second}");
        }
    }
}
