//! When the device completes each operation. It serves them in order, one at a time, and the latency of one
//! overlaps the service of the next. This module reads no clock.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::{Duration, Instant};

/// Zero is no limit.
#[derive(Clone, Copy, Default, Debug)]
pub struct Limits {
    pub latency: Duration,
    /// Of reads and writes together.
    pub mb_per_second: u64,
    /// An operation counts once for each 256 KiB or less.
    pub operations_per_second: u64,
    /// Added to an operation that does not begin where the previous one has ended.
    pub seek: Duration,
}

#[derive(Clone, Default, Debug)]
pub struct Usage {
    pub read_bytes: u64,
    pub written_bytes: u64,
    pub failed_writes_count: u64,
    /// For each size of the queue in bytes, how long it had that size. Idle time is left out.
    times: BTreeMap<u64, Duration>,
}

/// `T` is the response to an operation.
pub struct Queue<T> {
    /// With the time of its completion, and its size.
    operations: VecDeque<(Instant, u64, T)>,
    size_bytes: u64,
    /// When `size_bytes` last changed.
    changed_at: Instant,
    /// When the last operation has been served.
    free_at: Instant,
    /// Where the last operation ends.
    head: u64,
}

const OPERATION_BYTES: u64 = 256 << 10;
/// Unused capacity is saved for this long, so a late thread does not slow the device.
const SAVED: Duration = Duration::from_millis(100);

impl Usage {
    pub fn busy_time(&self) -> Duration {
        self.times.values().sum()
    }

    /// The bytes that the queue did not exceed for this share of the time in which the device was busy.
    pub fn queue_bytes(&self, share: f64) -> u64 {
        let wanted = self.busy_time().mul_f64(share);
        let mut sum = Duration::ZERO;
        let reached = self.times.iter().find(|(_, time)| {
            sum += **time;
            sum >= wanted
        });
        reached.or(self.times.last_key_value()).map_or(0, |(bytes, _)| *bytes)
    }
}

impl<T> Queue<T> {
    pub fn new(now: Instant) -> Self {
        Self { operations: VecDeque::new(), size_bytes: 0, changed_at: now, free_at: now, head: 0 }
    }

    pub fn push(&mut self, now: Instant, limits: Limits, range: Range<u64>, response: T, usage: &mut Usage) {
        let size = range.end - range.start;
        let transfer_ns = (size * 1000).checked_div(limits.mb_per_second);
        let count_ns =
            (size.div_ceil(OPERATION_BYTES) * 1_000_000_000).checked_div(limits.operations_per_second);
        let seek = if self.head == range.start { Duration::ZERO } else { limits.seek };
        let service = Duration::from_nanos(transfer_ns.max(count_ns).unwrap_or(0)) + seek;
        self.head = range.end;
        self.free_at = self.free_at.max(now - SAVED) + service;
        self.operations.push_back((self.free_at.max(now + seek) + limits.latency, size, response));
        self.resize(now, self.size_bytes + size, usage);
    }

    pub fn next_completion(&self) -> Option<Instant> {
        self.operations.front().map(|(at, ..)| *at)
    }

    pub fn pop_completed(&mut self, now: Instant, usage: &mut Usage) -> Option<T> {
        let (_, size, response) = self.operations.pop_front_if(|(at, ..)| *at <= now)?;
        self.resize(now, self.size_bytes - size, usage);
        Some(response)
    }

    fn resize(&mut self, now: Instant, size_bytes: u64, usage: &mut Usage) {
        if self.size_bytes > 0 {
            *usage.times.entry(self.size_bytes).or_default() += now - self.changed_at;
        }
        self.size_bytes = size_bytes;
        self.changed_at = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Submits operations at once. Returns the milliseconds at which they complete.
    fn complete(limits: Limits, ranges: &[Range<u64>]) -> (Vec<u128>, Usage) {
        let start = Instant::now();
        let mut usage = Usage::default();
        let mut times = Vec::new();
        let mut queue = Queue::new(start);
        ranges.iter().for_each(|range| queue.push(start, limits, range.clone(), (), &mut usage));
        while let Some(at) = queue.next_completion() {
            queue.pop_completed(at, &mut usage).unwrap();
            times.push((at - start).as_millis());
        }
        (times, usage)
    }

    #[test]
    fn each_limit_delays_the_operations() {
        let ranges = [0..1_000_000, 1_000_000..1_001_000, 5_000_000..5_001_000];
        let none = Limits::default();
        for (limits, expected) in [
            (none, [0, 0, 0]),
            (Limits { latency: Duration::from_millis(5), ..none }, [5, 5, 5]),
            (Limits { mb_per_second: 1, ..none }, [1000, 1001, 1002]),
            (Limits { operations_per_second: 100, ..none }, [40, 50, 60]),
            (Limits { seek: Duration::from_millis(6), ..none }, [0, 0, 6]),
        ] {
            assert_eq!(complete(limits, &ranges).0, expected, "{limits:?}");
        }
    }

    #[test]
    fn queue_sizes_are_weighted_by_time() {
        let (_, usage) = complete(Limits { mb_per_second: 1, ..Limits::default() }, &[0..9000, 9000..10_000]);
        assert_eq!([0.05, 0.5, 1.0].map(|share| usage.queue_bytes(share)), [1000, 10_000, 10_000]);
    }
}
