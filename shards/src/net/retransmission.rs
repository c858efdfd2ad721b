//! Chooses a leader's retransmission timeout on a follower's connection.
//!
//! A short timeout repairs the loss of a small response quickly. But unless `tcp_slow_start_after_idle` is 0,
//! Linux halves the congestion window for each timeout in which a connection has sent nothing, so a large
//! response after a pause then takes several round trips. Linux does not raise the timeout of an open
//! connection again. So a connection begins with Linux's timeout, gets the short one after a run of small
//! responses, and is closed if a series of large ones then keeps meeting slow start.
//!
//! Invariant: after such a close, no further connection of that follower gets the short timeout.

use std::collections::BTreeSet;
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;

use protocol::{BrokerId, Mono};

use crate::sys::tcp::{SHORT_TIMEOUT, TcpInfo};

/// Nearly the initial congestion window, and the size that makes a partition heavy for a follower.
const LARGE_SIZE_MIN: usize = 12 << 10;
/// A response without partitions is smaller, and says nothing about the writes.
const SMALL_SIZE_MIN: usize = 64;
const SMALL_RUN_COUNT: u32 = 16;
/// Large responses that are further apart begin in slow start with Linux's timeout too.
const SERIES_GAP_MAX: Duration = Duration::from_secs(1);
/// Longer than a partition that has turned light stays on the connection of the heavy ones.
const QUIET_MS: i64 = 30_000;
/// Over a shorter path, slow start costs too little to justify a reconnect.
const ROUND_TRIP_MIN: Duration = Duration::from_micros(500);
const SERIES_COUNT: u32 = 10;

pub static RESTARTS_AFTER_IDLE: LazyLock<bool> = LazyLock::new(|| {
    !std::fs::read("/proc/sys/net/ipv4/tcp_slow_start_after_idle").is_ok_and(|text| text == b"0\n")
});

/// The followers that have had a connection closed.
static CLOSED: Mutex<BTreeSet<BrokerId>> = Mutex::new(BTreeSet::new());

pub struct Timeout {
    follower: BrokerId,
    /// `None` once the timeout is short.
    small_counts_from: Option<Mono>,
    small_count: u32,
    /// All large responses, or with the short timeout those of the current series that met slow start.
    large_count: u32,
    large_at: Mono,
    /// The kernel has taken only a part of a large response.
    is_partly_sent: bool,
}

impl Timeout {
    pub fn new(follower: BrokerId, now: Mono) -> Self {
        let small_counts_from = Some(now.after(2 * SERIES_GAP_MAX));
        Self {
            follower,
            small_counts_from,
            small_count: 0,
            large_count: 0,
            large_at: Mono(0),
            is_partly_sent: false,
        }
    }

    /// The kernel has just taken `size` bytes, which were the last ones if `is_all`. Returns whether the
    /// follower should connect again.
    #[inline]
    pub fn on_sent(
        &mut self,
        (size, is_all): (usize, bool),
        now: Mono,
        shorten: impl FnOnce() -> bool,
        info: impl FnOnce() -> Option<TcpInfo>,
    ) -> bool {
        let closed = || CLOSED.lock().unwrap_or_else(PoisonError::into_inner);
        let is_rest = self.is_partly_sent;
        self.is_partly_sent = !is_all && (is_rest || size >= LARGE_SIZE_MIN);
        match &mut self.small_counts_from {
            Some(_) if is_rest => {}
            Some(from) if size >= LARGE_SIZE_MIN => {
                (self.small_count, self.large_count) = (0, self.large_count.saturating_add(1));
                // The first response of a fetch session may be large without any records.
                if self.large_count > 1 {
                    *from =
                        if self.large_count < SERIES_COUNT { now.after_ms(QUIET_MS) } else { Mono::NEVER };
                }
            }
            Some(from) if size >= SMALL_SIZE_MIN && *from <= now => {
                self.small_count += 1;
                if self.small_count == SMALL_RUN_COUNT {
                    let is_short = !closed().contains(&self.follower) && shorten();
                    (self.small_counts_from, self.large_count) = ((!is_short).then_some(Mono::NEVER), 0);
                }
            }
            None if size >= LARGE_SIZE_MIN => {
                let gap = now.since(std::mem::replace(&mut self.large_at, now));
                if gap > SERIES_GAP_MAX {
                    self.large_count = 0;
                } else if gap > SHORT_TIMEOUT && info().is_some_and(|it| meets_slow_start(&it, size, gap)) {
                    self.large_count += 1;
                    closed().extend((self.large_count == SERIES_COUNT).then_some(self.follower));
                    return self.large_count == SERIES_COUNT;
                }
            }
            _ => {}
        }
        false
    }
}

fn meets_slow_start(info: &TcpInfo, size: usize, gap: Duration) -> bool {
    let is_far = info.round_trips.is_some_and(|[smoothed, _]| smoothed >= ROUND_TRIP_MIN);
    is_far && gap > info.timeout && size > info.congestion_window_size
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A count of sends, their size, and the milliseconds before each.
    type Sends = (u32, usize, i64);
    /// The size of a send that leaves a rest.
    const PART: usize = 700_000;
    const SMALL: Sends = (300, 200, 10);
    const LASTING_SMALL: Sends = (1000, 200, 1000);
    const BATCHES: Sends = (11, 100_000, 150);
    /// A round trip in microseconds, and a congestion window.
    const FAR: (u64, usize) = (20_000, 14_480);

    /// What happens to a follower's connections. Each test has its own followers.
    fn changes(follower: i32, path: (u64, usize), sends: &[Sends]) -> Vec<&'static str> {
        let (round_trip, congestion_window_size) = (Duration::from_micros(path.0), path.1);
        let (round_trips, timeout) = (Some([round_trip; 2]), round_trip + Duration::from_millis(8));
        let info = || Some(TcpInfo { round_trips, timeout, congestion_window_size, ..TcpInfo::default() });
        let mut now = Mono(0).after_ms(60_000);
        let (mut timeout, mut changes) = (Timeout::new(BrokerId(follower), now), Vec::new());
        for (size, ms) in sends.iter().flat_map(|&(count, size, ms)| (0..count).map(move |_| (size, ms))) {
            now = now.after_ms(ms);
            let shorten = || {
                changes.push("shorten");
                true
            };
            if timeout.on_sent((size, size != PART), now, shorten, info) {
                changes.push("close");
                timeout = Timeout::new(BrokerId(follower), now);
            }
        }
        changes
    }

    #[test]
    fn timeout_is_shortened_only_for_small_responses_and_never_after_a_series_of_large_ones() {
        for (sends, is_shortened, why) in [
            (&[SMALL][..], true, "only small ones"),
            (&[(1, 100_000, 0), SMALL], true, "one large response"),
            (&[(16, PART, 20), (1, 100_000, 20), SMALL], true, "one that takes many sends"),
            (&[(3, 100_000, 150), LASTING_SMALL], true, "a heavy partition has left"),
            (&[(2, 100_000, 1500), (1500, 200, 10), (900, 21, 500), (9, 200, 10)], false, "a light one has"),
            (&[(1000, 21, 500), BATCHES, LASTING_SMALL, BATCHES], false, "a series"),
            (&[(90, 200, 10), (1, 100_000, 0)].repeat(20), false, "both kinds from the start"),
        ] {
            assert_eq!(changes(1, FAR, sends), Vec::from_iter(is_shortened.then_some("shorten")), "{why}");
        }
    }

    #[test]
    fn follower_is_closed_once_however_its_writes_alternate() {
        for follower in [2, 3] {
            assert_eq!(changes(follower, FAR, &[LASTING_SMALL, BATCHES].repeat(5)), ["shorten", "close"]);
        }
    }

    #[test]
    fn connection_is_closed_only_if_linuxs_timeout_would_avoid_its_slow_starts() {
        for (path, sends, why) in [
            (FAR, (10, 100_000, 150), "few"),
            (FAR, (500, 100_000, 1500), "far apart"),
            (FAR, (500, 100_000, 20), "no pauses"),
            ((20_000, 200_000), (500, 100_000, 150), "the window has stayed open, as with BBR"),
            ((100, 14_480), (50_000, 100_000, 150), "near"),
        ] {
            assert_eq!(changes(4, path, &[SMALL, sends]), ["shorten"], "{why}");
        }
    }
}
