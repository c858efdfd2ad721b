//! Counts requests by their delay, in buckets that end exactly at the usual latency budgets.
//!
//! A request's delay is its time without the waits that its client has asked for. All nodes have the same
//! buckets, so their counts can be summed.

/// The greatest delay of each bucket. One more bucket has all greater delays.
pub const BOUNDS_MS: [u64; 16] =
    [1, 2, 5, 10, 20, 25, 50, 100, 200, 250, 500, 1000, 2000, 5000, 10_000, 30_000];
const MS_NS: u64 = 1_000_000;

/// The delays of one API's requests.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Delays {
    counts: [u64; BOUNDS_MS.len() + 1],
    /// In units of 1,024 ns, which a node's lifetime does not overflow.
    sum: u64,
    /// The requests that have reached `corelog.slow.request.ms`, as it was when they ended.
    pub late_count: u64,
}

const SUM_SHIFT: u32 = 10;

impl Delays {
    #[inline(always)]
    pub fn record(&mut self, delay_ns: u64, is_late: bool) {
        if delay_ns <= BOUNDS_MS[0] * MS_NS {
            self.counts[0] += 1;
        } else {
            self.counts[BOUNDS_MS.partition_point(|bound_ms| bound_ms * MS_NS < delay_ns)] += 1;
        }
        self.sum += delay_ns >> SUM_SHIFT;
        self.late_count += u64::from(is_late);
    }

    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    #[must_use]
    pub fn sum_s(&self) -> f64 {
        self.sum as f64 * f64::from(1 << SUM_SHIFT) / 1e9
    }

    /// Each of [`BOUNDS_MS`], with the count of the requests that took at most that long.
    pub fn within_bounds(&self) -> impl Iterator<Item = (u64, u64)> {
        let mut within_count = 0;
        BOUNDS_MS.into_iter().zip(self.counts).map(move |(bound_ms, count)| {
            within_count += count;
            (bound_ms, within_count)
        })
    }

    pub fn add(&mut self, other: &Self) {
        self.counts.iter_mut().zip(other.counts).for_each(|(count, other)| *count += other);
        self.sum += other.sum;
        self.late_count += other.late_count;
    }

    /// Subtracts a subset.
    #[must_use]
    pub fn without(&self, some: &Self) -> Self {
        Self {
            counts: std::array::from_fn(|index| self.counts[index] - some.counts[index]),
            sum: self.sum - some.sum,
            late_count: self.late_count - some.late_count,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_includes_its_bound_and_no_greater_delay() {
        for bound_ms in BOUNDS_MS {
            let mut delays = Delays::default();
            delays.record(bound_ms * MS_NS, false);
            delays.record(bound_ms * MS_NS + 1, true);
            for (other_ms, count) in delays.within_bounds() {
                assert_eq!(count, u64::from(other_ms >= bound_ms) + u64::from(other_ms > bound_ms));
            }
            assert_eq!((delays.count(), delays.late_count), (2, 1));
            assert!((delays.sum_s() - bound_ms as f64 / 500.0).abs() < 3e-6);
        }
    }
}
