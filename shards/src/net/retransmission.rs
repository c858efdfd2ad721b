//! Chooses a leader's retransmission timeout on a follower's connection.
//!
//! A short timeout repairs the loss of a small response quickly. But unless `tcp_slow_start_after_idle` is 0,
//! Linux halves the congestion window for each timeout in which a connection has sent nothing, so a large
//! response after a pause then takes several round trips. Linux does not raise the timeout of an open
//! connection again. So a connection begins with Linux's timeout, gets the short one after a run of small
//! responses, and is closed if a series of large ones then keeps meeting slow start.
//!
//! Invariant: the large responses that close a connection keep Linux's timeout on the next one.

use std::sync::LazyLock;
use std::time::Duration;

use protocol::Mono;

use crate::sys::tcp::{SHORT_TIMEOUT, TcpInfo};

/// Nearly the initial congestion window, and the size that makes a partition heavy for a follower.
const LARGE_SIZE_MIN: usize = 12 << 10;
/// A response without partitions is smaller, and says nothing about the writes.
const SMALL_SIZE_MIN: usize = 64;
const SMALL_RUN_COUNT: u32 = 16;
/// Large responses that are further apart begin in slow start with Linux's timeout too.
const SERIES_GAP_MAX: Duration = Duration::from_secs(1);
/// How long a connection keeps Linux's timeout after a series of large responses.
const KEPT: Duration = Duration::from_secs(300);
/// Over a shorter path, slow start costs too little to justify a reconnect.
const ROUND_TRIP_MIN: Duration = Duration::from_micros(500);
const SLOW_STARTS_COUNT_MAX: u32 = 10;

pub static RESTARTS_AFTER_IDLE: LazyLock<bool> = LazyLock::new(|| {
    !std::fs::read("/proc/sys/net/ipv4/tcp_slow_start_after_idle").is_ok_and(|text| text == b"0\n")
});

pub struct Timeout {
    state: State,
    large_at: Mono,
}

enum State {
    /// `small_count` is of the responses since the last large one.
    Usual { until: Mono, small_count: u32 },
    /// `slow_starts_count` is of the current series of large responses.
    Short { slow_starts_count: u32 },
}

#[derive(PartialEq, Eq, Debug)]
pub enum Change {
    Shorten,
    Reconnect,
}

impl Timeout {
    pub fn new(now: Mono) -> Self {
        Self {
            state: State::Usual { until: now.after(2 * SERIES_GAP_MAX), small_count: 0 },
            large_at: Mono(0),
        }
    }

    /// The kernel has just taken `size` bytes. `info` is called at most once for a large response.
    #[inline]
    pub fn on_sent(&mut self, size: usize, now: Mono, info: impl Fn() -> Option<TcpInfo>) -> Option<Change> {
        if size < LARGE_SIZE_MIN {
            let State::Usual { until, small_count } = &mut self.state else { return None };
            *small_count = small_count.saturating_add(u32::from(size >= SMALL_SIZE_MIN));
            if *small_count < SMALL_RUN_COUNT || now < *until {
                return None;
            }
            self.state = State::Short { slow_starts_count: 0 };
            return Some(Change::Shorten);
        }
        let gap = now.since(std::mem::replace(&mut self.large_at, now));
        match &mut self.state {
            State::Usual { small_count, .. } if gap > SERIES_GAP_MAX => *small_count = 0,
            State::Usual { .. } => self.state = State::Usual { until: now.after(KEPT), small_count: 0 },
            State::Short { slow_starts_count } if gap > SERIES_GAP_MAX => *slow_starts_count = 0,
            State::Short { slow_starts_count } if gap > SHORT_TIMEOUT => {
                let info = info()?;
                let is_far = info.round_trips.is_some_and(|[smoothed, _]| smoothed >= ROUND_TRIP_MIN);
                *slow_starts_count +=
                    u32::from(is_far && gap > info.timeout && size > info.congestion_window_size);
                return (*slow_starts_count >= SLOW_STARTS_COUNT_MAX).then_some(Change::Reconnect);
            }
            State::Short { .. } => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::Change::{Reconnect, Shorten};
    use super::*;

    /// A count of sends, their size, and the milliseconds before each.
    type Sends = (u32, usize, i64);
    const SMALL: Sends = (300, 200, 10);
    const BATCHES: Sends = (50, 100_000, 150);

    /// The changes of a connection with this round trip and congestion window.
    fn changes(round_trip_us: u64, congestion_window_size: usize, sends: &[Sends]) -> Vec<Change> {
        let round_trip = Duration::from_micros(round_trip_us);
        let (round_trips, timeout) = (Some([round_trip; 2]), round_trip + Duration::from_millis(8));
        let info = || Some(TcpInfo { round_trips, timeout, congestion_window_size, ..TcpInfo::default() });
        let mut now = Mono(0).after_ms(60_000);
        let mut timeout = Timeout::new(now);
        let each = sends.iter().flat_map(|&(count, size, ms)| (0..count).map(move |_| (size, ms)));
        let changes = each.filter_map(|(size, ms)| {
            now = now.after_ms(ms);
            timeout.on_sent(size, now, info)
        });
        let mut changes = Vec::from_iter(changes);
        changes.dedup();
        changes
    }

    #[test]
    fn timeout_is_shortened_only_for_small_responses_without_a_recent_series_of_large_ones() {
        let changes = |sends: &[Sends]| changes(20_000, 14_480, sends);
        assert_eq!(changes(&[SMALL]), [Shorten]);
        assert_eq!(changes(&[(1, 100_000, 0), SMALL]), [Shorten], "one large response");
        assert_eq!(changes(&[(1000, 21, 500), BATCHES, SMALL, BATCHES]), [], "idle at first");
        assert_eq!(changes(&[(90, 200, 10), (1, 100_000, 0)].repeat(20)), [], "both kinds from the start");
        assert_eq!(changes(&[BATCHES, (301, 200, 1000)]), [Shorten]);
    }

    #[test]
    fn connection_is_closed_only_if_linuxs_timeout_would_avoid_its_slow_starts() {
        assert_eq!(changes(20_000, 14_480, &[SMALL, BATCHES]), [Shorten, Reconnect]);
        for (round_trip_us, window_size, sends, why) in [
            (20_000, 14_480, (10, 100_000, 150), "few"),
            (20_000, 14_480, (500, 100_000, 1500), "far apart"),
            (20_000, 14_480, (500, 100_000, 20), "no pauses"),
            (20_000, 200_000, (500, 100_000, 150), "the window has stayed open, as with BBR"),
            (100, 14_480, (50_000, 100_000, 150), "near"),
        ] {
            assert_eq!(changes(round_trip_us, window_size, &[SMALL, sends]), [Shorten], "{why}");
        }
    }
}
