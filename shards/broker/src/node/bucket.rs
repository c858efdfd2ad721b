//! A limit on bytes a second that all shards draw on, without a lock or a message.
//!
//! The balance is one number: the time at which all counted bytes fit the rate. A time in the past is a
//! credit.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use protocol::Mono;

/// A shared rate limit. It has its own cache lines, because the neighboring fields are read for every
/// request.
#[derive(Default, Debug)]
#[repr(align(128))]
pub struct Bucket {
    /// Bytes a second; 0 without a limit.
    rate: AtomicU64,
    /// The bits of an `f64`: nanoseconds of the monotonic clock.
    paid_at: AtomicU64,
}

const SECOND_NS: f64 = 1e9;

impl Bucket {
    /// Every shard calls this for each config change, in the same order. The call that changes the rate
    /// rescales the balance, so that it stays the same in bytes, within the credit and debt limits.
    pub fn set_rate(&self, now: Mono, rate: Option<u64>, credit_seconds_max: f64, debt_seconds_max: f64) {
        let new = rate.unwrap_or(0);
        let old = self.rate.swap(new, Relaxed);
        if new != old {
            let factor = if new == 0 { 0.0 } else { old as f64 / new as f64 };
            self.update(now, credit_seconds_max, debt_seconds_max, |debt_ns| debt_ns * factor);
        }
    }

    /// Counts bytes.
    pub fn add(&self, now: Mono, bytes: u64, credit_seconds_max: f64, debt_seconds_max: f64) {
        if let rate @ 1.. = self.rate.load(Relaxed) {
            let cost_ns = bytes as f64 * SECOND_NS / rate as f64;
            self.update(now, credit_seconds_max, debt_seconds_max, |debt_ns| debt_ns + cost_ns);
        }
    }

    /// How long the caller must pause to get back within the rate.
    #[must_use]
    pub fn wait_ms(&self, now: Mono) -> i64 {
        ((f64::from_bits(self.paid_at.load(Relaxed)) - now.0 as f64).max(0.0) / 1e6).ceil() as i64
    }

    fn update(&self, now: Mono, credit_seconds_max: f64, debt_seconds_max: f64, change: impl Fn(f64) -> f64) {
        let now_ns = now.0 as f64;
        let changed = |bits| {
            let debt_ns = (f64::from_bits(bits) - now_ns).max(-credit_seconds_max * SECOND_NS);
            (now_ns + change(debt_ns).min(debt_seconds_max * SECOND_NS)).to_bits()
        };
        self.paid_at.update(Relaxed, Relaxed, changed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    #[test]
    fn token_bucket_bounds_its_burst_and_its_throttle_time() {
        let bucket = Bucket::default();
        bucket.set_rate(at(5000), Some(1000), 1.0, 11.0);
        bucket.add(at(5000), 500, 1.0, 11.0);
        assert_eq!([5000, 5400, 6000].map(|ms| bucket.wait_ms(at(ms))), [500, 100, 0]);
        bucket.add(at(60_000), 1500, 1.0, 11.0);
        assert_eq!(bucket.wait_ms(at(60_000)), 500, "one second was saved up");
        bucket.add(at(60_000), 1 << 30, 1.0, 11.0);
        assert_eq!(bucket.wait_ms(at(60_000)), 11_000);
    }

    #[test]
    fn a_rate_change_rescales_the_throttle_time_once_however_many_shards_apply_it() {
        let bucket = Bucket::default();
        let set = |rate| (0..3).for_each(|_| bucket.set_rate(at(0), rate, 1.0, f64::INFINITY));
        set(Some(1000));
        bucket.add(at(0), 8000, 1.0, f64::INFINITY);
        set(Some(4000));
        assert_eq!(bucket.wait_ms(at(0)), 2000);
        set(None);
        bucket.add(at(0), 8000, 1.0, f64::INFINITY);
        set(Some(1));
        assert_eq!(bucket.wait_ms(at(0)), 0, "bytes sent without a limit do not count");
    }
}
