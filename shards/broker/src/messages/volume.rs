//! Counts a connection's requests and bytes, in total and over the last seconds.
//!
//! A throttled or batching client sends in bursts, with seconds between them. Its rates therefore cover at
//! least Kafka's default quota window, so that they agree with its use of a quota.

use std::time::Duration;

use protocol::Mono;

const WINDOW_NS: u64 = 11_000_000_000;

#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct RequestCounts {
    pub requests: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Volume {
    pub totals: RequestCounts,
    /// The end of the current window, which began with a request; 0 before the first.
    window_end: Mono,
    /// The totals at its start.
    at_window: RequestCounts,
    /// A time one to two windows before that start, with its totals.
    earlier: (Mono, RequestCounts),
}

impl Volume {
    #[inline]
    pub fn add(&mut self, now: Mono, request_size: u32, response_size: u32) {
        if now >= self.window_end {
            self.begin_window(now);
        }
        self.totals.requests += 1;
        self.totals.bytes_in += u64::from(request_size);
        self.totals.bytes_out += u64::from(response_size);
    }

    /// The increase of the totals in a period that ends now, and the length of that period.
    #[must_use]
    pub fn recent(&self, now: Mono) -> (RequestCounts, Duration) {
        let mut volume = *self;
        if now >= self.window_end {
            volume.begin_window(now);
        }
        let (from, before) = volume.earlier;
        let increase = RequestCounts {
            requests: self.totals.requests - before.requests,
            bytes_in: self.totals.bytes_in - before.bytes_in,
            bytes_out: self.totals.bytes_out - before.bytes_out,
        };
        (increase, now.since(from))
    }

    #[cold]
    fn begin_window(&mut self, now: Mono) {
        let window_before = |at: Mono| Mono(at.0.saturating_sub(WINDOW_NS));
        self.earlier = match window_before(now) >= self.window_end {
            true => (window_before(now), self.totals),
            false => (window_before(self.window_end), self.at_window),
        };
        self.window_end = Mono(now.0 + WINDOW_NS);
        self.at_window = self.totals;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_that_sends_in_bursts_has_its_mean_rate_between_them_and_none_once_it_is_idle() {
        let at = |seconds: i64| Mono(0).after_ms(1000 * seconds);
        let mut volume = Volume::default();
        for seconds in 100..300 {
            if seconds < 200 && seconds % 5 == 0 {
                volume.add(at(seconds), 5000, 0);
            }
            let (counts, period) = volume.recent(at(seconds));
            let rate = counts.bytes_in as f64 / period.as_secs_f64();
            let expected = match seconds {
                115..200 => 750.0..=1400.0,
                217.. => 0.0..=0.0,
                _ => 0.0..=1400.0,
            };
            assert!(expected.contains(&rate), "{rate} at {seconds} s");
        }
        assert_eq!(volume.totals, RequestCounts { requests: 20, bytes_in: 100_000, bytes_out: 0 });
    }
}
