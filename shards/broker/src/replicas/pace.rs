//! Decides when the replicas that are catching up fetch next, and how much. They wait for the budget of their
//! own disks (`node/disk_budget.rs`), and for that of the leader's, which its response has as throttle time.
//!
//! Invariant: nothing waits while the replicas have fetched less than twice the records that their leader has
//! committed, so they catch up with any producer that they could catch up with at all.

use std::time::Duration;

use protocol::Mono;

/// A shard checks a whole response in one turn while its producers wait, and this much in about 0.2 ms.
const RESPONSE_SIZE_MIN: u64 = 256 << 10;
/// On a slow network, responses grow to hold this rate.
const BYTES_PER_MS_MIN: u64 = 64 << 10;
/// Each response reduces a lead by this factor. A deficit is never forgotten.
const DECAY: f64 = 0.9;

#[derive(Default)]
pub(super) struct Pace {
    /// No fetch is sent before this.
    pub paused_until: Mono,
    sent_at: Mono,
    /// Those of the last two fetches. The shorter one counts, so that a single hiccup changes nothing.
    round_trips: [Duration; 2],
    /// The responses since the last wait of over a round trip. The size limit doubles with each, from
    /// [`RESPONSE_SIZE_MIN`]. A wait is bounded, so fetchers with full responses would take a whole disk.
    unpaused_count: u32,
    /// The recently fetched records minus twice the committed ones.
    gain: f64,
}

impl Pace {
    /// Returns the limit for the `MaxBytes` of a fetch that is sent now. `is_busy` is whether this broker
    /// appends for producers.
    pub fn on_fetch(&mut self, now: Mono, is_busy: bool) -> i32 {
        self.sent_at = now;
        let round_trip_ms = self.round_trips[0].min(self.round_trips[1]).as_millis() as u64;
        let busy_size =
            if is_busy { (round_trip_ms * BYTES_PER_MS_MIN).max(RESPONSE_SIZE_MIN) } else { u64::MAX };
        let size = i32::try_from(busy_size.min(RESPONSE_SIZE_MIN << self.unpaused_count.min(16)));
        size.ok().filter(|_| self.gain >= 0.0).unwrap_or(i32::MAX)
    }

    /// The budgets allow the next fetch at `allowed_at`.
    pub fn on_response(&mut self, now: Mono, allowed_at: Mono) {
        self.paused_until = if self.gain >= 0.0 { allowed_at } else { now };
        self.round_trips = [now.since(self.sent_at), self.round_trips[0]];
        let is_paused = allowed_at > now.after(self.round_trips[0]);
        self.unpaused_count = if is_paused { 0 } else { self.unpaused_count.saturating_add(1) };
        self.gain = self.gain.min(self.gain * DECAY);
    }

    pub fn on_appended(&mut self, records_count: i64) {
        self.gain += records_count.max(0) as f64;
    }

    pub fn on_committed(&mut self, records_count: i64) {
        self.gain -= 2.0 * records_count.max(0) as f64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fetches records of 1 KiB for ten seconds. Returns the MiB fetched a second, and the KiB of the largest
    /// response.
    fn run(is_busy: bool, round_trip_ms: i64, wait_ms: i64, committed_per_ms: i64) -> (i64, i64) {
        let mut pace = Pace::default();
        let mut now = Mono(0);
        let mut sizes = Vec::new();
        let mut hw_at = Mono(0);
        while now < Mono(0).after_ms(10_000) {
            let kib = i64::from(pace.on_fetch(now, is_busy).min(10 << 20) >> 10);
            now = now.after_ms(round_trip_ms);
            pace.on_committed(committed_per_ms * now.since(hw_at).as_millis() as i64);
            pace.on_response(now, now.after_ms(wait_ms));
            pace.on_appended(kib);
            hw_at = now;
            now = now.max(pace.paused_until);
            sizes.push(kib);
        }
        ((sizes.iter().sum::<i64>() >> 10) / 10, sizes.into_iter().max().unwrap())
    }

    #[test]
    fn catch_up_on_an_idle_broker_fetches_full_responses() {
        assert_eq!(run(false, 10, 0, 0), (995, 10_240));
    }

    #[test]
    fn catch_up_that_has_to_wait_fetches_small_responses_on_any_broker_and_network() {
        assert_eq!([run(false, 1, 99, 0), run(true, 49, 51, 0)], [(2, 256); 2]);
    }

    #[test]
    fn a_far_catch_up_keeps_its_large_responses_after_a_short_wait() {
        assert_eq!(run(false, 50, 2, 0).1, 10_240);
    }

    #[test]
    fn catch_up_on_a_busy_broker_fetches_small_responses_as_the_budget_allows() {
        assert_eq!([run(true, 1, 0, 0), run(true, 1, 9, 0)], [(250, 256), (25, 256)]);
    }

    #[test]
    fn catch_up_on_a_slow_network_fetches_larger_responses() {
        assert_eq!(run(true, 20, 0, 0), (62, 1280));
    }

    #[test]
    fn catch_up_outruns_fast_producers_whatever_the_budget() {
        for (round_trip_ms, committed_per_ms) in [(1, 20), (1, 200), (1, 2000), (20, 200)] {
            for wait_ms in [5, 100, 1000] {
                let rate = run(true, round_trip_ms, wait_ms, committed_per_ms).0;
                assert!(rate > committed_per_ms * 3 / 2, "{rate} MiB/s with {wait_ms} ms");
            }
        }
    }
}
