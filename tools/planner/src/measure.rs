//! One kind of load on brokers or log dirs, as each one's excess over its share. An excess of 0.2 is a fifth.
//!
//! Levelling begins above the margin and goes on to a quarter of it, so that ordinary variation of the result
//! stays below the margin.

use crate::plan::Reason;

#[derive(Clone)]
pub(crate) struct Measure {
    pub goal: Reason,
    pub margin: f64,
    sums: Vec<f64>,
    shares: Vec<f64>,
    /// What one byte adds to the excess. It is 0 for those that take no part.
    scales: Vec<f64>,
    /// The excess above which the cost rises steeply, and how steeply.
    barrier: (f64, f64),
}

/// A smaller excess is never above the margin, so a cluster that is nearly empty or idle is left alone.
const BYTES_MIN: f64 = 65_536.0;
const BYTES_PER_SECOND_MIN: f64 = 1024.0;

/// Other data that takes the same share of every disk, give or take this much, decides nothing.
const OTHER_SHARE_SPREAD_MAX: f64 = 0.01;

/// What the disks hold before any replica is counted. Other data that is alike on all of them is left out,
/// since it would only hide the differences between their replicas.
pub(crate) fn uneven_other_bytes(mut other_bytes: Vec<f64>, capacities: &[f64]) -> Vec<f64> {
    let shares =
        other_bytes.iter().zip(capacities).filter(|(_, it)| **it > 0.0).map(|(other, it)| other / it);
    if shares.clone().fold(0.0, f64::max) - shares.fold(f64::MAX, f64::min) <= OTHER_SHARE_SPREAD_MAX {
        other_bytes.fill(0.0);
    }
    other_bytes
}

impl Measure {
    /// Shares are proportional to `capacities`, which is 0 for those that take no part.
    pub fn new(goal: Reason, sums: Vec<f64>, capacities: &[f64], margin_percent: u16) -> Self {
        let margin = f64::from(margin_percent.max(1)) / 100.0;
        // Bytes come first: traffic is levelled only as far as they stay within the margin.
        let (excess_min, barrier) = match goal {
            Reason::Bytes | Reason::LogDirs => (BYTES_MIN, (margin * 0.75, 1000.0)),
            _ => (BYTES_PER_SECOND_MIN, (margin * 0.5, 10.0)),
        };
        let total: f64 = sums.iter().zip(capacities).filter(|(_, it)| **it > 0.0).map(|(sum, _)| sum).sum();
        let capacity = capacities.iter().sum::<f64>().max(1.0);
        let shares: Vec<f64> = capacities.iter().map(|own| total * own / capacity).collect();
        let scale = |(share, own): (&f64, &f64)| match *own > 0.0 {
            true => 1.0 / share.max(excess_min / margin),
            false => 0.0,
        };
        let scales = shares.iter().zip(capacities).map(scale).collect();
        Self { goal, margin, sums, shares, scales, barrier }
    }

    pub fn aim(&self) -> f64 {
        self.margin / 4.0
    }

    #[inline]
    pub fn excess(&self, at: usize) -> f64 {
        self.excess_with(at, 0.0)
    }

    #[inline]
    pub fn excess_with(&self, at: usize, added: f64) -> f64 {
        self.excess_of(at, self.sums[at] + added)
    }

    #[inline]
    pub fn excess_of(&self, at: usize, sum: f64) -> f64 {
        (sum - self.shares[at]) * self.scales[at]
    }

    /// In percent of its share.
    pub fn percent_above(&self, at: usize) -> u32 {
        (100.0 * (self.sums[at] / self.shares[at] - 1.0)).round() as u32
    }

    /// It is convex in the excess, so its sum is least when all are level.
    pub fn cost(&self, at: usize) -> f64 {
        self.cost_of(self.excess(at))
    }

    /// How much the cost falls if `added` is added.
    #[inline]
    pub fn gain(&self, at: usize, added: f64) -> f64 {
        self.cost(at) - self.cost_of(self.excess_with(at, added))
    }

    /// The amount whose move gives both the same excess.
    pub fn gap(&self, from: usize, to: usize) -> f64 {
        (self.excess(from) - self.excess(to)) / (self.scales[from] + self.scales[to])
    }

    pub fn shift(&mut self, from: usize, to: usize, amount: f64) {
        self.sums[from] -= amount;
        self.sums[to] += amount;
    }

    pub fn peaks(&self) -> Vec<f64> {
        self.peaks_of(&self.sums)
    }

    /// The excesses that these sums would give, the highest first.
    pub fn peaks_of(&self, sums: &[f64]) -> Vec<f64> {
        let mut peaks: Vec<f64> = (0..sums.len()).map(|at| self.excess_of(at, sums[at])).collect();
        peaks.sort_unstable_by(|a, b| b.total_cmp(a));
        peaks
    }

    pub fn is_above_margin(&self, peaks: &[f64]) -> bool {
        peaks.first().is_some_and(|peak| *peak > self.margin)
    }

    /// Whether a peak that was above the margin has fallen by more than noise. If none is above it any more,
    /// that is half the margin for traffic and anything for bytes, and otherwise the whole margin. Peaks are
    /// compared by rank, since handing a hot partition to another broker relieves nothing.
    pub fn has_relieved(&self, before: &[f64]) -> bool {
        let peaks = self.peaks();
        let fall = match self.goal {
            _ if self.is_above_margin(&peaks) => self.margin,
            Reason::Bytes | Reason::LogDirs => 0.0,
            _ => self.margin / 2.0,
        };
        let has_fallen =
            |(before, now): (&f64, f64)| *before > self.margin && (1.0 + now) * (1.0 + fall) <= 1.0 + before;
        before.iter().zip(peaks).any(has_fallen)
    }

    #[inline]
    fn cost_of(&self, excess: f64) -> f64 {
        let over = (excess - self.barrier.0).max(0.0);
        excess * excess + self.barrier.1 * over * over
    }
}
