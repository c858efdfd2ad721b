//! Decides from the duration of writes which devices a core must not append to inline.
//!
//! The kernel throttles writers by device, so one stalled write moves the appends to all files of that device
//! to worker threads. This state is called a *hold*. It ends once the writes on the worker threads have been
//! fast for a while. A hold lasts a multiple of the stall that caused it, which bounds the share of its time
//! that a core spends finding out that a disk is still slow.
//!
//! A write also looks slow if the thread was preempted or its container ran out of CPU quota. Distinguishing
//! these cases takes a system call before the write, so a first slow write only starts a period in which
//! writes are *watched*: checked for whether the thread slept in the kernel.
//!
//! This module performs no I/O.

use std::time::Duration;

use broker::timing::trace::STALL_NS_MIN;
use protocol::Mono;

/// The thresholds for moving appends to worker threads and back.
#[derive(Clone, Copy, Debug)]
pub struct StallThresholds {
    /// An inline write that takes longer may have been throttled by the kernel.
    pub write_ns_max: u64,
    /// The minimum time for which appends go through worker threads after a stalled write.
    pub detour: Duration,
}

impl Default for StallThresholds {
    fn default() -> Self {
        Self { write_ns_max: STALL_NS_MIN, detour: Duration::from_millis(200) }
    }
}

/// A write that takes this multiple of `write_ns_max` is unlikely to be explained by preemption. By default
/// that is one period of a cgroup CPU quota.
const CERTAIN_FACTOR: u64 = 50;
/// Multiple of `write_ns_max` above which a write through the backend is slow. Its time includes two thread
/// switches.
const BACKEND_FACTOR: u64 = 10;
/// Appends stay on worker threads for this multiple of the stall's duration, so a core is stalled for at most
/// about 5% of its time.
const HOLD_FACTOR: u32 = 20;
const HOLD_MAX: Duration = Duration::from_secs(30);

/// The stalls that one core has seen.
pub struct Stalls {
    thresholds: StallThresholds,
    watched_until: Mono,
    /// The devices whose appends go through worker threads, each with the time at which inline appends may
    /// resume.
    held: Vec<(u64, Mono)>,
}

impl Stalls {
    pub fn new(thresholds: StallThresholds) -> Self {
        Self { thresholds, watched_until: Mono(0), held: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    pub fn is_held(&self, device: u64) -> bool {
        self.held.iter().any(|(other, _)| *other == device)
    }

    /// Whether the caller should find out if its next inline write sleeps.
    pub fn is_watching(&self, now: Mono) -> bool {
        now < self.watched_until
    }

    pub fn is_slow_inline(&self, began: Mono, now: Mono) -> bool {
        now.0 - began.0 > self.thresholds.write_ns_max
    }

    fn is_slow_in_backend(&self, began: Mono, now: Mono) -> bool {
        now.0.saturating_sub(began.0) > self.thresholds.write_ns_max.saturating_mul(BACKEND_FACTOR)
    }

    /// `has_slept` is whether the thread slept in the kernel during the write; `None` if the write was not
    /// watched. Returns whether the write has stalled, if that is known.
    pub fn on_slow_inline_write(
        &mut self,
        device: u64,
        began: Mono,
        now: Mono,
        has_slept: Option<bool>,
    ) -> Option<bool> {
        let is_certain = now.0 - began.0 > self.thresholds.write_ns_max.saturating_mul(CERTAIN_FACTOR);
        let has_stalled = has_slept.or(is_certain.then_some(true));
        match has_stalled {
            None => self.watched_until = self.end_of_hold(began, now),
            Some(false) => {}
            Some(true) => self.hold(device, self.end_of_hold(began, now)),
        }
        has_stalled
    }

    /// A slow write on a worker thread extends the suspension of inline appends to the device. It never
    /// starts a suspension, since it may only have waited for `fallocate` or a free thread.
    pub fn on_backend_write(&mut self, device: u64, began: Mono, now: Mono) {
        if self.is_slow_in_backend(began, now) && self.is_held(device) {
            self.hold(device, self.end_of_hold(began, now));
        }
    }

    /// Ends the holds that have expired. A slow write among `in_flight`, which gives each one's device and
    /// start, extends its hold instead.
    pub fn expire<I: Iterator<Item = (u64, Mono)>>(&mut self, now: Mono, in_flight: impl FnOnce() -> I) {
        if self.held.iter().any(|(_, until)| *until <= now) {
            in_flight().for_each(|(device, began)| self.on_backend_write(device, began, now));
            self.held.retain(|(_, until)| now < *until);
        }
    }

    fn end_of_hold(&self, began: Mono, now: Mono) -> Mono {
        now.after((now.since(began) * HOLD_FACTOR).min(HOLD_MAX).max(self.thresholds.detour))
    }

    fn hold(&mut self, device: u64, until: Mono) {
        match self.held.iter_mut().find(|(other, _)| *other == device) {
            Some((_, end)) => *end = until.max(*end),
            None => self.held.push((device, until)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Stalls {
        fn held_until(&self, device: u64) -> Option<Mono> {
            self.held.iter().find(|(other, _)| *other == device).map(|(_, until)| *until)
        }
    }

    fn ms(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    #[test]
    fn preempted_write_does_not_count_as_a_device_stall() {
        let mut stalls = Stalls::new(StallThresholds::default());
        assert!(!stalls.is_watching(ms(0)));
        stalls.on_slow_inline_write(1, ms(0), ms(5), None);
        assert!(stalls.is_empty() && stalls.is_watching(ms(6)));
        stalls.on_slow_inline_write(1, ms(10), ms(150), Some(false));
        assert!(stalls.is_empty() && !stalls.is_watching(ms(205)));
        stalls.on_slow_inline_write(1, ms(160), ms(165), Some(true));
        assert_eq!((stalls.held_until(1), stalls.held_until(2)), (Some(ms(365)), None));
    }

    #[test]
    fn inline_writes_stay_suspended_in_proportion_to_a_stall_and_while_the_device_is_slow() {
        let mut stalls = Stalls::new(StallThresholds::default());
        stalls.on_slow_inline_write(1, ms(0), ms(500), None);
        assert_eq!(stalls.held_until(1), Some(ms(10_500)));
        stalls.on_backend_write(1, ms(10_400), ms(10_410));
        stalls.on_backend_write(2, ms(0), ms(10_410));
        assert_eq!((stalls.held_until(1), stalls.held_until(2)), (Some(ms(10_500)), None));
        stalls.expire(ms(11_000), || [(1, ms(10_450))].into_iter());
        assert_eq!(stalls.held_until(1), Some(ms(22_000)));
        stalls.on_backend_write(1, ms(10_450), ms(20_000));
        assert_eq!(stalls.held_until(1), Some(ms(50_000)));
        stalls.expire(ms(50_000), std::iter::empty);
        assert!(stalls.is_empty());
    }
}
