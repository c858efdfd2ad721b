//! An HDR histogram of microseconds, with the text form in which results store it.

use hdrhistogram::Histogram;

/// About twelve days. Longer times are recorded as this.
const VALUE_US_MAX: u64 = 1 << 40;
/// Bounds every count in a result file, so that the sums of a merge cannot overflow.
pub const COUNT_MAX: u64 = 1 << 53;
/// A percentile with fewer samples above it is mostly chance.
const SAMPLES_ABOVE_MIN: f64 = 10.0;

#[derive(Clone, Debug, PartialEq)]
pub struct Latency(Histogram<u64>);

impl Default for Latency {
    /// Creates a histogram with a precision of three significant digits.
    fn default() -> Self {
        Self(Histogram::new(3).expect("up to five digits are supported"))
    }
}

impl Latency {
    /// Two significant digits in an eighth of the memory, for the points of a plot.
    pub fn coarse() -> Self {
        Self(Histogram::new(2).expect("up to five digits are supported"))
    }

    pub fn record(&mut self, us: u64, count: u64) {
        self.0.record_n(us.min(VALUE_US_MAX), count).expect("the histogram resizes itself");
    }

    pub fn add(&mut self, other: &Self) {
        other.buckets().for_each(|(us, count)| self.record(us, count));
    }

    pub fn count(&self) -> u64 {
        self.0.len()
    }

    pub fn count_above(&self, limit_us: u64) -> u64 {
        self.buckets().filter(|(us, _)| *us > limit_us).map(|(_, count)| count).sum()
    }

    /// `None` if the histogram is empty. The 100th percentile is the maximum.
    pub fn percentile_ms(&self, percentile: f64) -> Option<f64> {
        (self.count() > 0).then(|| self.0.value_at_percentile(percentile) as f64 / 1000.0)
    }

    /// `MICROSECONDS:COUNT` for each bucket that is not empty, separated by spaces.
    pub fn encode(&self) -> String {
        self.buckets().map(|(us, count)| format!("{us}:{count}")).collect::<Vec<_>>().join(" ")
    }

    /// Adds the buckets of a text from `encode`.
    pub fn decode(mut self, text: &str) -> Option<Self> {
        for bucket in text.split_whitespace() {
            let (us, count) = bucket.split_once(':')?;
            let count = count.parse().ok().filter(|count| (1..=COUNT_MAX - self.count()).contains(count))?;
            self.record(us.parse().ok()?, count);
        }
        Some(self)
    }

    fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        let recorded = (self.count() > 0).then(|| self.0.iter_recorded()).into_iter().flatten();
        recorded.map(|bucket| (bucket.value_iterated_to(), bucket.count_at_value()))
    }
}

/// How many samples a percentile needs. The maximum is exact for any number.
pub fn samples_min(percentile: f64) -> u64 {
    if percentile < 100.0 { (SAMPLES_ABOVE_MIN * 100.0 / (100.0 - percentile)).round() as u64 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_form_keeps_every_bucket() {
        let mut latency = Latency::default();
        [0, 7, 123_456, u64::MAX].into_iter().for_each(|us| latency.record(us, 3));
        let decoded = Latency::default().decode(&latency.encode()).unwrap();
        assert_eq!((decoded.encode(), decoded.count()), (latency.encode(), 12));
        assert_eq!(decoded.percentile_ms(50.0), Some(0.007));
        assert_eq!(Latency::default().percentile_ms(50.0), None);
        for text in ["1", "1:x", "-1:1", "1:18446744073709551615"] {
            assert_eq!(Latency::default().decode(text), None);
        }
    }
}
