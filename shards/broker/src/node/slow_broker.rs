//! The broker that this node's leaders keep out of their ISRs for being slow (`corelog.failover=fast`). It
//! may be this broker itself. All shards share it; `partitions/tasks/slow.rs` finds the broker, and
//! `health/slow_broker.rs` decides for how long.
//!
//! Fetch has no field for a follower's own state, so the follower shows it by its `MaxWaitMs`.
//!
//! Invariant: at most one broker is on probation at a time.

use std::sync::atomic::Ordering::Relaxed;

use protocol::{BrokerId, Mono};

use super::atomic::{AtomicI64, AtomicU32, AtomicU64};

/// The `MaxWaitMs` of a follower that was paused or slow to write a moment ago.
pub const STALLED_FETCH_WAIT_MS: i32 = 47;
/// The `MaxWaitMs` of a follower that has put itself on probation, and how long one such fetch counts.
pub const PROBATION_FETCH_WAIT_MS: i32 = 43;
const SIGNAL_MS: i64 = 2_000;

/// The resolution of the end time, whose 32 bits then last for 34 years.
const UNIT_NS: u64 = 250_000_000;

#[derive(Default)]
pub struct SlowBroker {
    /// The broker id in the high half, and the end time in the low half. 0 before the first probation.
    slot: AtomicU64,
    length_ms: AtomicI64,
    stalled_fetches_count: AtomicU32,
}

impl SlowBroker {
    #[must_use]
    pub fn broker(&self, now: Mono) -> Option<BrokerId> {
        let (id, until) = unpack(self.slot.load(Relaxed));
        (now < until).then_some(id)
    }

    /// The length of the holder's probation, or 0 if this node has not imposed it.
    #[must_use]
    pub fn length_ms(&self) -> i64 {
        self.length_ms.load(Relaxed)
    }

    pub fn set_length_ms(&self, ms: i64) {
        self.length_ms.store(ms, Relaxed);
    }

    /// Reads the signal, if any, in an authorized follower's fetch.
    #[inline]
    pub fn on_fetch(&self, now: Mono, own: BrokerId, follower: BrokerId, wait_ms: i32) {
        if wait_ms == STALLED_FETCH_WAIT_MS {
            self.stalled_fetches_count.fetch_add(1, Relaxed);
        } else if wait_ms == PROBATION_FETCH_WAIT_MS {
            // Two brokers that both find themselves slow would pass their leaderships back and forth.
            let slot = self.slot.load(Relaxed);
            let (holder, until) = unpack(slot);
            if follower < own && holder == own && now < until {
                // Another shard may have given the slot to another follower meanwhile.
                _ = self.slot.compare_exchange(slot, 0, Relaxed, Relaxed);
            }
            if self.claim(now, follower, SIGNAL_MS).is_some_and(|until| until.is_none()) {
                self.set_length_ms(0);
            }
        }
    }

    /// Changes whenever a follower reports a stall of its own.
    #[must_use]
    pub fn stalled_fetches_count(&self) -> u32 {
        self.stalled_fetches_count.load(Relaxed)
    }

    /// Holds the slot for at least `ms`, or returns `None` if another broker holds it. The inner value is
    /// when this broker's probation was to end, if it was the last holder.
    pub fn claim(&self, now: Mono, id: BrokerId, ms: i64) -> Option<Option<Mono>> {
        let mut slot = self.slot.load(Relaxed);
        loop {
            let (holder, until) = unpack(slot);
            if holder != id && now < until {
                return None;
            }
            let units = until.max(now.after_ms(ms)).0.div_ceil(UNIT_NS).min(u32::MAX.into());
            match self.slot.compare_exchange(slot, u64::from(id.0 as u32) << 32 | units, Relaxed, Relaxed) {
                Ok(_) => return Some((slot != 0 && holder == id).then_some(until)),
                Err(current) => slot = current,
            }
        }
    }
}

fn unpack(slot: u64) -> (BrokerId, Mono) {
    (BrokerId((slot >> 32) as i32), Mono(u64::from(slot as u32) * UNIT_NS))
}
