//! One quota entity's usage of one quota, sampled as Kafka samples a rate. All shards count in the same
//! [`Meter`], so a request costs no message.
//!
//! No shard ever waits for another here. The price is a bounded error: a shard that is preempted inside
//! [`Meter::add`] for longer than a sample may miscount one sample. `node/quotas.rs` maps clients to meters
//! and shares them between shards.
//!
//! Invariant: the slot after the current one is empty, so nothing is cleared while shards add to it.

use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed};
use std::sync::atomic::{AtomicBool, AtomicU64};

use protocol::Mono;

use super::ids::CoreId;

/// If `quota.window.num` is larger, the window is divided into this many longer samples, which bounds the
/// size of a meter.
const SAMPLES_COUNT_MAX: u64 = 62;

/// How usage is sampled.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Window {
    pub(crate) samples_count: u64,
    pub(crate) sample_ms: u64,
}

/// One quota entity's usage of one quota.
#[derive(Debug)]
pub struct Meter {
    /// When and where it was created. Of two meters for the same usage, every shard keeps the later one.
    pub(crate) origin: (Mono, CoreId),
    window: Window,
    /// A shard has dropped the meter as idle, so the others must stop using it.
    is_retired: AtomicBool,
    /// The quota when usage was last counted, as the bits of an `f64`.
    limit: AtomicU64,
    /// The sequence number of the current sample. Modulo the slot count, it is the index into `slots`.
    current: AtomicU64,
    /// Two slots more than the window has samples: the oldest may straddle its start, and one is empty.
    slots: Box<[Sample]>,
}

#[derive(Default, Debug)]
struct Sample {
    begin_ms: AtomicU64,
    /// When the sample expires: one quota window after its last update. 0 in an empty slot.
    expires_ms: AtomicU64,
    /// The bits of an `f64`.
    amount: AtomicU64,
    /// The sum and the count of nonzero throttle times.
    throttled_ms: AtomicU64,
    throttles_count: AtomicU64,
}

impl Default for Window {
    fn default() -> Self {
        Self { samples_count: 11, sample_ms: 1000 }
    }
}

impl Window {
    /// By `quota.window.num` and `quota.window.size.seconds`.
    #[must_use]
    pub fn new(samples_count: i32, sample_seconds: i32) -> Self {
        Self { samples_count: samples_count.max(1) as u64, sample_ms: sample_seconds.max(1) as u64 * 1000 }
    }

    /// The age at which usage expires.
    #[must_use]
    pub fn longest_ms(self) -> u64 {
        self.samples_count.saturating_mul(self.sample_ms)
    }
}

impl Meter {
    /// A meter whose first sample begins now.
    #[must_use]
    pub fn new(window: Window, now: Mono) -> Self {
        Self::on_shard(window, now, CoreId(0))
    }

    /// Like [`Self::new`], for a shard that will share the meter.
    pub(crate) fn on_shard(window: Window, now: Mono, core: CoreId) -> Self {
        let slots_count = window.samples_count.min(SAMPLES_COUNT_MAX) + 2;
        let slots: Box<[Sample]> = (0..slots_count).map(|_| Sample::default()).collect();
        slots[0].begin_ms.store(ms(now), Relaxed);
        Self {
            origin: (now, core),
            window,
            is_retired: false.into(),
            limit: 0.into(),
            current: 0.into(),
            slots,
        }
    }

    /// Counts usage. `now` may be a little behind that of another shard.
    pub fn add(&self, now: Mono, amount: f64) {
        let now_ms = ms(now);
        let window_ms = self.window.longest_ms();
        let slot = |number: u64| &self.slots[(number % self.slots.len() as u64) as usize];
        let mut number = self.current.load(Acquire);
        let length_ms = self.window.sample_ms.max(window_ms.div_ceil(SAMPLES_COUNT_MAX));
        if now_ms.saturating_sub(slot(number).begin_ms.load(Relaxed)) >= length_ms {
            slot(number + 1).begin_ms.fetch_max(now_ms, Relaxed);
            number = match self.current.compare_exchange(number, number + 1, AcqRel, Acquire) {
                Ok(_) => {
                    slot(number + 2).expires_ms.store(0, Relaxed);
                    slot(number + 2).amount.store(0, Relaxed);
                    slot(number + 2).throttled_ms.store(0, Relaxed);
                    slot(number + 2).throttles_count.store(0, Relaxed);
                    number + 1
                }
                Err(newer) => newer,
            };
        }
        let sample = slot(number);
        sample.expires_ms.fetch_max(now_ms.saturating_add(window_ms), Relaxed);
        sample.amount.update(Relaxed, Relaxed, |bits| (f64::from_bits(bits) + amount).to_bits());
    }

    /// Keeps the quota and the throttle time of the last usage, for the metrics.
    pub fn on_charged(&self, per_second: f64, throttle_ms: u64) {
        if self.limit.load(Relaxed) != per_second.to_bits() {
            self.limit.store(per_second.to_bits(), Relaxed);
        }
        if throttle_ms > 0 {
            let sample = &self.slots[(self.current.load(Acquire) % self.slots.len() as u64) as usize];
            sample.throttled_ms.fetch_add(throttle_ms, Relaxed);
            sample.throttles_count.fetch_add(1, Relaxed);
        }
    }

    #[must_use]
    pub fn limit(&self) -> f64 {
        f64::from_bits(self.limit.load(Relaxed))
    }

    /// The average of the nonzero throttle times in the window.
    #[must_use]
    pub fn throttle_ms(&self, now: Mono) -> f64 {
        let sum = |of: fn(&Sample) -> &AtomicU64| self.live(now).map(|it| of(it).load(Relaxed)).sum::<u64>();
        sum(|it| &it.throttled_ms) as f64 / sum(|it| &it.throttles_count).max(1) as f64
    }

    /// The throttle time that brings the rate down to `per_second`.
    #[must_use]
    pub fn excess_ms(&self, now: Mono, per_second: f64) -> u64 {
        let (rate, measured_ms) = self.rate(now);
        if rate > per_second { ((rate - per_second) / per_second * measured_ms).round() as u64 } else { 0 }
    }

    /// The usage per second, and the milliseconds that it is measured over: at least all samples but the
    /// current one.
    #[must_use]
    pub fn rate(&self, now: Mono) -> (f64, f64) {
        let mut begin_ms = ms(now);
        let mut amount = 0.0;
        for sample in self.live(now) {
            begin_ms = begin_ms.min(sample.begin_ms.load(Relaxed));
            amount += f64::from_bits(sample.amount.load(Relaxed));
        }
        let Window { samples_count, sample_ms } = self.window;
        let elapsed_ms = ms(now) - begin_ms;
        let missing = (samples_count - 1).saturating_sub(elapsed_ms / sample_ms);
        let measured_ms = elapsed_ms.saturating_add(missing.saturating_mul(sample_ms)).max(1) as f64;
        (amount / measured_ms * 1000.0, measured_ms)
    }

    /// Removes and returns all unexpired usage. If several shards call this at once, each amount is returned
    /// only once.
    pub(crate) fn take(&self, now: Mono) -> f64 {
        self.live(now).map(|sample| f64::from_bits(sample.amount.swap(0, Relaxed))).sum()
    }

    /// Whether the meter has unexpired usage.
    #[must_use]
    pub fn is_used(&self, now: Mono) -> bool {
        self.live(now).next().is_some()
    }

    /// For how long the meter has had no unexpired usage; `None` while it has some.
    pub(crate) fn idle_ms(&self, now: Mono) -> Option<u64> {
        ms(now).checked_sub(self.slots.iter().map(|sample| sample.expires_ms.load(Relaxed)).max()?)
    }

    /// Retires the meter if it has been idle for `idle_ms`.
    pub(crate) fn maybe_retire(&self, now: Mono, idle_ms: u64) {
        if self.idle_ms(now).is_some_and(|own| own >= idle_ms) {
            self.is_retired.store(true, Relaxed);
        }
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.is_retired.load(Relaxed)
    }

    fn live(&self, now: Mono) -> impl Iterator<Item = &Sample> {
        self.slots.iter().filter(move |sample| ms(now) < sample.expires_ms.load(Relaxed))
    }
}

fn ms(now: Mono) -> u64 {
    now.0 / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    #[test]
    fn a_steady_rate_is_measured_whatever_the_number_of_samples() {
        for samples_count in [2, 11, 62, 63, 1000] {
            let meter = Meter::new(Window::new(samples_count, 1), at(0));
            assert!(meter.slots.len() <= 64);
            let end_ms = samples_count as u64 * 3500;
            (0..=end_ms).step_by(50).for_each(|ms| meter.add(at(ms), 5.0));
            assert_eq!(meter.excess_ms(at(end_ms), 104.0), 0, "{samples_count} samples");
            assert!(meter.excess_ms(at(end_ms), 99.0) > 0, "{samples_count} samples");
        }
    }

    #[test]
    fn quota_usage_from_a_shard_with_a_lagging_clock_counts_in_the_current_sample() {
        let meter = Meter::new(Window::default(), at(5000));
        meter.add(at(5000), 1000.0);
        meter.add(at(4990), 100.0);
        assert_eq!(meter.excess_ms(at(4990), 100.0), 1000);
    }

    #[test]
    fn concurrent_updates_of_a_quota_meter_are_all_counted() {
        let meter = Meter::new(Window::default(), at(0));
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..10_000).for_each(|ms| meter.add(at(ms), 1.0)));
            }
        });
        assert_eq!([meter.take(at(10_000)), meter.take(at(10_000))], [40_000.0, 0.0]);
    }
}
