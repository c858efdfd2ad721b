//! Paces the fetches of replicas that are catching up. A shard checks and writes a whole response in one
//! turn, while its producers wait. So responses are small, and each is followed by a pause as long as its
//! round trip.
//!
//! Pacing never keeps a replica from catching up:
//! - On a slow network or a busy node, pauses shrink and responses grow to hold [`BYTES_PER_MS_MIN`].
//! - It is suspended while the replicas fetch less than twice the records that their leader commits.

use std::time::Duration;

use protocol::Mono;

/// A shard handles this in about 0.2 ms.
const RESPONSE_SIZE_MIN: u64 = 256 << 10;
const BYTES_PER_MS_MIN: u64 = 64 << 10;
/// Each response reduces the weight of the earlier ones by this factor.
const DECAY: f64 = 0.9;

#[derive(Default)]
pub(super) struct Pace {
    /// No fetch is sent before this.
    pub paused_until: Mono,
    sent_at: Mono,
    /// Those of the last two fetches. The shorter one counts, so that a single hiccup changes nothing.
    round_trips: [Duration; 2],
    /// The recently fetched records minus twice the recently committed ones.
    gain: f64,
}

impl Pace {
    /// Returns the limit for the `MaxBytes` of a fetch that is sent now.
    pub fn on_fetch(&mut self, now: Mono) -> i32 {
        self.sent_at = now;
        let round_trip_ms = self.round_trips[0].min(self.round_trips[1]).as_millis() as u64;
        let size = i32::try_from((round_trip_ms * BYTES_PER_MS_MIN).max(RESPONSE_SIZE_MIN));
        size.ok().filter(|_| self.gain >= 0.0).unwrap_or(i32::MAX)
    }

    pub fn on_response(&mut self, now: Mono, size: usize) {
        let round_trip = now.since(self.sent_at);
        let latest = self.sent_at.after_ms((size as u64 / BYTES_PER_MS_MIN) as i64);
        self.paused_until = if self.gain >= 0.0 { now.after(round_trip).min(latest) } else { now };
        self.round_trips = [round_trip, self.round_trips[0]];
        self.gain *= DECAY;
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

    /// Fetches records of 1 KiB for a second. Returns the MiB fetched, and the KiB of the largest response.
    fn run(round_trip_ms: i64, committed_per_ms: i64) -> (i64, i64) {
        let (mut pace, mut now, mut sizes) = (Pace::default(), Mono(0), Vec::new());
        while now < Mono(0).after_ms(1000) {
            let (sent_at, kib) = (now, i64::from(pace.on_fetch(now).min(10 << 20) >> 10));
            now = now.after_ms(round_trip_ms);
            pace.on_response(now, (kib << 10) as usize);
            now = now.max(pace.paused_until);
            pace.on_appended(kib);
            pace.on_committed(committed_per_ms * now.since(sent_at).as_millis() as i64);
            sizes.push(kib);
        }
        (sizes.iter().sum::<i64>() >> 10, sizes.into_iter().max().unwrap())
    }

    #[test]
    fn catch_up_on_a_fast_network_fetches_small_responses_half_of_the_time() {
        assert_eq!(run(1, 10), (125, 256));
    }

    #[test]
    fn catch_up_on_a_slow_network_holds_its_minimum_rate() {
        assert_eq!([run(3, 0), run(20, 0)], [(62, 256), (60, 1280)]);
    }

    #[test]
    fn catch_up_outruns_fast_producers() {
        for (round_trip_ms, committed_per_ms) in [(1, 200), (1, 2000), (20, 200)] {
            assert!(run(round_trip_ms, committed_per_ms).0 > committed_per_ms * 3 / 2);
        }
    }
}
