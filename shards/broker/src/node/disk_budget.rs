//! The budget of one device for background I/O: replica catch-up, log-dir moves, compaction, scrubbing,
//! copies to remote storage and deletion. All shards draw from it, without a lock or a message.
//!
//! Background work is charged after each step, and is told when to take the next. The rate follows the
//! longest append or sync of each window: it falls while that is far above what is usual for the device, and
//! rises while work waits for it. A device that is slow whatever the budget makes that latency the usual one.
//!
//! Invariants:
//! - A device without recent appends for clients delays nothing.
//! - The rate is at least [`RATE_MIN`], and at least twice that of those appends.
//! - Each kind of [`Background`] work has a floor of its own. Work that does not wait, such as a Kafka
//!   follower's, or that takes larger steps, cannot take it away.
//! - No step waits longer than [`WAIT_MS_MAX`].
//! - One caller ends each window. A lost race only moves a sample to the next window.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use protocol::Mono;

use super::Node;
use super::bucket::Bucket;
use super::log_dirs::Condition;
use crate::timing::slow::DiskOperation;
use crate::timing::stalls::StallKind;
use crate::timing::trace::{STALL_NS_MIN, Span};

/// In bytes a second, like all rates here.
pub const RATE_MIN: u64 = 16 << 20;
pub const RATE_INITIAL: u64 = 64 << 20;
pub const WAIT_MS_MAX: i64 = 1_000;
const WINDOW_NS: u64 = 100_000_000;
/// The budget applies for this long after the device's last append for a client.
const APPLIES_NS: u64 = 5_000_000_000;
/// Unused budget is kept for this long.
const CREDIT_SECONDS_MAX: f64 = 0.02;
/// A latency is slow above both this and three times the usual one. A sync that meets the write-back of a
/// few chunks can take this long at any rate.
const SLOW_NS_MIN: u64 = 25_000_000;
/// A rise of the latency that halves the rate at once. A smaller one may be a pause of the host that no shard
/// has noticed, and counts only if the next window is no better.
const SEVERE_NS: u64 = 100_000_000;
/// The rate grows by 0.25 % for each window since it last fell, up to this many.
const CALM_COUNT_MAX: u64 = 24;

#[derive(Clone, Copy, Debug)]
pub enum Background {
    CatchUp,
    Move,
    Compaction,
    Tiering,
    /// Has no floor, since a step a second is enough: scrubbing, deletion, and followers that do not wait.
    Other,
}

#[derive(Default, Debug)]
pub struct DiskBudget {
    bucket: Bucket,
    /// By [`Background`]: its own work, at the rate of its floor.
    floors: [Bucket; Background::Other as usize],
    applies_until: AtomicU64,
    /// The latest time until which a step was told to wait.
    waited_until: AtomicU64,
    window_from: AtomicU64,
    appended_bytes: AtomicU64,
    background_bytes: AtomicU64,
    latency_ns_max: AtomicU64,
    control: SharedControl,
}

/// The fields of a [`Control`].
#[derive(Debug)]
struct SharedControl([AtomicU64; 5]);

/// What happened between two adjustments.
#[derive(Clone, Copy)]
struct Window {
    append_rate: u64,
    background_rate: u64,
    /// 0 if no append or sync has completed.
    latency_ns_max: u64,
    has_waited: bool,
}

#[derive(Clone, Copy)]
struct Control {
    /// The rate that the latency allows.
    rate: u64,
    /// The moving average of the windows' append rates.
    append_rate: u64,
    /// The moving average of the longest latency in a window that background work does not disturb.
    usual_ns: u64,
    /// The latency of the last window if that was slow, otherwise 0.
    last_slow_ns: u64,
    calm_count: u64,
}

impl Default for SharedControl {
    fn default() -> Self {
        Self([RATE_INITIAL, 0, 0, 0, CALM_COUNT_MAX].map(AtomicU64::new))
    }
}

impl DiskBudget {
    /// The rate while the budget [applies](Self::applies).
    #[must_use]
    pub fn rate(&self) -> u64 {
        let control = self.control();
        control.rate.max(control.floor())
    }

    #[must_use]
    pub fn applies(&self, now: Mono) -> bool {
        now.0 < self.applies_until.load(Relaxed)
    }

    /// Counts the bytes that a step of background work has read or written, and returns when it may take the
    /// next. Callers of one kind get ever later times, so they alternate.
    pub fn charge(&self, now: Mono, kind: Background, bytes: u64) -> Mono {
        self.maybe_end_window(now);
        self.background_bytes.fetch_add(bytes, Relaxed);
        if bytes == 0 || !self.applies(now) {
            return now;
        }
        let add_to = |bucket: &Bucket, rate| {
            let debt_seconds_max = WAIT_MS_MAX as f64 / 1e3;
            bucket.set_rate(now, Some(rate), CREDIT_SECONDS_MAX, debt_seconds_max);
            bucket.add(now, bytes, CREDIT_SECONDS_MAX, debt_seconds_max);
            bucket.wait_ms(now)
        };
        let mut wait_ms = add_to(&self.bucket, self.rate());
        if let Some(floor) = self.floors.get(kind as usize) {
            wait_ms = wait_ms.min(add_to(floor, self.control().floor_of(kind)));
        }
        // The wait is rounded down, and the rest is carried over to the next step.
        let until = now.after_ms((wait_ms - 1).clamp(0, WAIT_MS_MAX));
        if until > now {
            self.waited_until.fetch_max(until.0, Relaxed);
        }
        until
    }

    /// Counts bytes that were appended for producers, on a leader or an in-sync follower.
    pub fn on_appended(&self, now: Mono, bytes: u64) {
        self.applies_until.fetch_max(now.0 + APPLIES_NS, Relaxed);
        self.appended_bytes.fetch_add(bytes, Relaxed);
        // Only appends that take long are timed.
        self.on_latency(now, 1);
    }

    /// An append or a sync has taken this long.
    pub fn on_latency(&self, now: Mono, latency_ns: u64) {
        if self.latency_ns_max.load(Relaxed) < latency_ns {
            self.latency_ns_max.fetch_max(latency_ns, Relaxed);
        }
        self.maybe_end_window(now);
    }

    fn maybe_end_window(&self, now: Mono) {
        let from = self.window_from.load(Relaxed);
        let elapsed_ns = now.0.saturating_sub(from);
        if elapsed_ns < WINDOW_NS || self.window_from.compare_exchange(from, now.0, Relaxed, Relaxed).is_err()
        {
            return;
        }
        let rate_of = |bytes: &AtomicU64| (bytes.swap(0, Relaxed) as f64 * 1e9 / elapsed_ns as f64) as u64;
        let mut control = self.control();
        control.adjust(Window {
            append_rate: rate_of(&self.appended_bytes),
            background_rate: rate_of(&self.background_bytes),
            latency_ns_max: self.latency_ns_max.swap(0, Relaxed),
            has_waited: self.waited_until.load(Relaxed) > from,
        });
        let Control { rate, append_rate, usual_ns, last_slow_ns, calm_count } = control;
        let values = [rate, append_rate, usual_ns, last_slow_ns, calm_count];
        self.control.0.iter().zip(values).for_each(|(field, value)| field.store(value, Relaxed));
    }

    fn control(&self) -> Control {
        let [rate, append_rate, usual_ns, last_slow_ns, calm_count] =
            self.control.0.each_ref().map(|field| field.load(Relaxed));
        Control { rate, append_rate, usual_ns, last_slow_ns, calm_count }
    }
}

impl Control {
    fn floor(&self) -> u64 {
        RATE_MIN.max(2 * self.append_rate)
    }

    fn floor_of(&self, kind: Background) -> u64 {
        match kind {
            // It reads new records twice, and reads and writes as many old ones at the default dirty ratio.
            Background::Compaction => RATE_MIN.max(4 * self.append_rate),
            // It reads each segment twice, and must also work off a backlog.
            Background::Tiering => RATE_MIN.max(3 * self.append_rate),
            Background::CatchUp | Background::Move | Background::Other => self.floor(),
        }
    }

    fn adjust(&mut self, window: Window) {
        self.append_rate = towards(self.append_rate, window.append_rate, 8);
        let (latency_ns, slow_ns) = (window.latency_ns_max, SLOW_NS_MIN.max(3 * self.usual_ns));
        if latency_ns > 0 {
            let is_undisturbed = self.rate.min(window.background_rate) <= self.floor();
            if is_undisturbed || latency_ns < self.usual_ns / 2 {
                self.usual_ns = towards(self.usual_ns, latency_ns.min(slow_ns), 8);
            }
        }
        if latency_ns > slow_ns {
            let last_ns = std::mem::replace(&mut self.last_slow_ns, latency_ns);
            // While the latency falls, the device's queue drains at the present rate.
            let percent = match latency_ns.checked_sub(last_ns.max(slow_ns)) {
                Some(SEVERE_NS..) => 50,
                Some(_) if last_ns > 0 => 85,
                _ => return,
            };
            (self.rate, self.calm_count) = (RATE_MIN.max(self.rate / 100 * percent), 0);
            return;
        }
        if latency_ns > 0 {
            self.last_slow_ns = 0;
        }
        self.calm_count = CALM_COUNT_MAX.min(self.calm_count + 1);
        self.rate = match window.has_waited {
            true => self.rate.max(self.floor()).saturating_add(self.rate / 400 * self.calm_count),
            // A budget that is not used says nothing about the device, and must not allow a burst later.
            false => towards(self.rate, RATE_INITIAL.max(window.background_rate.saturating_mul(2)), 16),
        };
    }
}

fn towards(average: u64, sample: u64, divisor: u64) -> u64 {
    average - average / divisor + sample / divisor
}

impl Node {
    #[must_use]
    pub fn disk_budget(&self, dir: u16) -> &DiskBudget {
        &self.identity.dirs[usize::from(dir)].budget
    }

    /// See [`DiskBudget::charge`]. Nothing waits in a full log dir, since deletion and compaction free space.
    pub fn charge_background(&self, now: Mono, dir: Option<u16>, kind: Background, bytes: u64) -> Mono {
        let dir = dir.filter(|dir| self.dirs.condition(*dir) != Condition::Full);
        dir.map_or(now, |dir| self.disk_budget(dir).charge(now, kind, bytes))
    }

    /// See [`DiskBudget::on_appended`].
    #[inline]
    pub fn on_appended(&mut self, now: Mono, dir: u16, bytes: u64) {
        if let Some(bytes) = self.dirs.count_appended(now, dir, bytes) {
            self.disk_budget(dir).on_appended(now, bytes);
        }
    }

    /// Passes on the time of an append or a sync, without the part in which the host did not run this core.
    /// `awaited` is the operation, if an acknowledgement waits for it.
    pub fn on_disk_latency(&self, dir: u16, span: Span, awaited: Option<DiskOperation>) {
        let mut stalls = Vec::new();
        if span.ns() >= STALL_NS_MIN {
            self.identity.shared.stalls.collect(self.core, span, &mut stalls);
        }
        let paused = stalls.iter().filter(|stall| stall.kind == StallKind::Host);
        let paused_ns = paused.map(|stall| stall.span.within(span).ns()).sum();
        let latency_ns = span.ns().saturating_sub(paused_ns);
        self.disk_budget(dir).on_latency(span.to, latency_ns);
        if let Some(operation) = awaited.filter(|_| latency_ns >= self.slow_request_ns) {
            self.slow_disk.record(span.to, &self.identity.dirs[usize::from(dir)].path, operation, latency_ns);
        }
    }

    /// Takes the slow appends from what the event loop has timed.
    pub fn on_stall(&self, span: Span, kind: &StallKind) {
        if let &(StallKind::Blocked(dir) | StallKind::Disk(dir, DiskOperation::Write)) = kind
            && usize::from(dir) < self.identity.dirs.len()
        {
            self.on_disk_latency(dir, span, Some(DiskOperation::Write));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// A device with one queue, a producer that syncs every millisecond, and background work in steps of 256
    /// KiB.
    struct Device {
        budget: DiskBudget,
        rate: u64,
        append_rate: u64,
        now: Mono,
        free_at: Mono,
        steps_at: Vec<Mono>,
    }

    impl Device {
        fn new(rate: u64, workers_count: usize) -> Self {
            let (budget, now) = (DiskBudget::default(), Mono(0));
            Self { budget, rate, append_rate: MB, now, free_at: now, steps_at: vec![now; workers_count] }
        }

        /// `extra_ms` gives the latency at a time in milliseconds that the queue does not explain. Returns
        /// the MB/s of each worker, and the p99 of the queue in milliseconds.
        fn run(&mut self, seconds: u64, extra_ms: fn(u64) -> u64) -> (Vec<u64>, u64) {
            const STEP_BYTES: u64 = 256 << 10;
            let (mut bytes, mut queued_ms) = (vec![0; self.steps_at.len()], Vec::new());
            for _ in 0..seconds * 1000 {
                self.now = self.now.after_ms(1);
                queued_ms.push(self.free_at.0.saturating_sub(self.now.0) / MB);
                let latency_ms = 1 + queued_ms[queued_ms.len() - 1] + extra_ms(self.now.0 / MB);
                self.budget.on_appended(self.now, self.append_rate / 1000);
                self.budget.on_latency(self.now, latency_ms * MB);
                for (at, bytes) in self.steps_at.iter_mut().zip(&mut bytes) {
                    // The page cache takes up to 2 GB/s.
                    for _ in 0..8 {
                        if *at <= self.now {
                            *at = self.budget.charge(self.now, Background::CatchUp, STEP_BYTES);
                            *bytes += STEP_BYTES;
                            self.free_at.0 =
                                self.free_at.0.max(self.now.0) + STEP_BYTES * 1000 * MB / self.rate;
                        }
                    }
                }
            }
            queued_ms.sort_unstable();
            (bytes.iter().map(|bytes| bytes / seconds / MB).collect(), queued_ms[queued_ms.len() * 99 / 100])
        }
    }

    #[test]
    fn background_work_shares_most_of_a_device_and_keeps_its_queue_short() {
        for (rate_mb, workers_count) in [(60, 1), (125, 1), (125, 4), (1000, 2)] {
            let mut device = Device::new(rate_mb * MB, workers_count);
            device.run(10, |_| 0);
            let (rates, p99_ms) = device.run(20, |_| 0);
            let (sum, least) = (rates.iter().sum::<u64>(), rate_mb / workers_count as u64 / 3);
            assert!(
                sum >= rate_mb * 2 / 3 && rates.iter().all(|rate| *rate >= least),
                "{rates:?} of {rate_mb}"
            );
            assert!(p99_ms <= 3 * SLOW_NS_MIN / MB, "{p99_ms} ms at {rate_mb} MB/s");
        }
    }

    #[test]
    fn device_without_recent_appends_delays_nothing() {
        let (budget, at) = (DiskBudget::default(), |ms| Mono(0).after_ms(ms));
        assert_eq!(budget.charge(at(1000), Background::CatchUp, 1 << 40), at(1000));
        budget.on_appended(at(1000), 1);
        assert_eq!(budget.charge(at(1000), Background::CatchUp, 1 << 40), at(1000 + WAIT_MS_MAX - 1));
        assert_eq!(budget.charge(at(6000), Background::CatchUp, 1 << 40), at(6000));
    }

    #[test]
    fn device_that_keeps_stalling_gives_the_floor_or_twice_the_rate_of_its_appends() {
        for (append_rate, expected) in [(MB, RATE_MIN / MB), (100 * MB, 200)] {
            let mut device = Device { append_rate, ..Device::new(1000 * MB, 1) };
            let stalls = |ms| if ms % 200 == 0 { 500 } else { 0 };
            device.run(5, stalls);
            let rate = device.run(5, stalls).0[0];
            assert!(rate >= expected * 95 / 100, "{rate} MB/s");
        }
    }

    /// A Kafka follower reads 200 MB/s whatever the budget, and the device stalls once a second.
    #[test]
    fn each_kind_of_work_gets_its_floor_beside_work_that_does_not_wait() {
        use Background::{CatchUp, Compaction, Move, Other, Tiering};
        let steps = [(CatchUp, 256 << 10), (Move, 8 << 20), (Compaction, 4 << 20), (Tiering, 1 << 20)];
        for (append_rate, expected) in [(MB, [RATE_MIN / MB; 4]), (20 * MB, [40, 40, 80, 60])] {
            let (budget, mut steps_at, mut bytes) = (DiskBudget::default(), [Mono(0); 4], [0; 4]);
            for ms in 0..20_000 {
                let now = Mono(0).after_ms(ms);
                budget.on_appended(now, append_rate / 1000);
                budget.on_latency(now, if ms % 1000 == 0 { 500 * MB } else { MB });
                budget.charge(now, Other, 200 * MB / 1000);
                for (index, (kind, size)) in steps.into_iter().enumerate() {
                    if steps_at[index] <= now {
                        steps_at[index] = budget.charge(now, kind, size);
                        bytes[index] += if ms >= 10_000 { size } else { 0 };
                    }
                }
            }
            let rates = bytes.map(|bytes| bytes / 10 / MB);
            let is_near = |(rate, floor): (u64, u64)| rate.abs_diff(floor) <= floor / 10;
            assert!(rates.into_iter().zip(expected).all(is_near), "{rates:?} MB/s");
        }
    }

    #[test]
    fn device_that_is_slow_whatever_the_budget_gets_its_budget_back() {
        let mut device = Device::new(125 * MB, 1);
        device.run(5, |_| 0);
        device.run(1, |_| 150);
        assert!(device.budget.rate() < 2 * RATE_MIN);
        device.run(15, |_| 150);
        assert!(device.run(10, |_| 150).0[0] > 80);
    }

    #[test]
    fn short_pauses_that_are_not_repeated_at_once_do_not_lower_the_rate() {
        let mut device = Device::new(100_000 * MB, 1);
        device.run(12, |ms| if ms % 300 == 0 { 50 } else { 0 });
        assert!(device.budget.rate() > 2000 * MB);
    }

    #[test]
    fn unused_budget_returns_to_its_initial_rate() {
        let mut device = Device::new(100_000 * MB, 1);
        device.run(5, |_| 0);
        device.steps_at.clear();
        device.run(20, |_| 0);
        assert_eq!(device.budget.rate() >> 20, RATE_INITIAL >> 20);
    }
}
