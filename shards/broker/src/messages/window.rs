//! A leader's window on the connection of one follower: the responses that the follower has not written yet.
//!
//! A follower may keep several fetches in flight while the window is *open*. It opens with a response that
//! has records, if the round trip is long enough to be worth it. Every response says whether it stays open,
//! and the fetches behind the one that closes it get empty responses.
//!
//! The round trip is the shortest recent time from a response to the fetch that acknowledges it. While more
//! than about one response per `GAP` of it is unacknowledged, the next one waits for an acknowledgement or a
//! timer, and takes more records. Without that, a burst would use up the fetches, and later writes would wait
//! for a whole round trip.
//!
//! Invariants:
//! - The window has at most `FETCHES_COUNT_MAX` responses.
//! - No fetch starts while the window has half the bytes that the fetch allows for one response. A response
//!   is never cut to fit: it then reaches the log end whenever an ordinary one would, which keeps the
//!   follower in the ISR. So a link has at most one and a half times an ordinary response's bytes in flight.
//! - A window that is not open has no response.

use std::collections::VecDeque;
use std::time::Duration;

use protocol::client::fetch::FetchRequestView;
use protocol::{BrokerId, Mono};

use super::request_head::RequestHead;

/// The most fetches that a follower keeps in flight.
pub const FETCHES_COUNT_MAX: usize = 48;
/// Responses that would be closer together cost more CPU than they save time.
const GAP: Duration = Duration::from_micros(250);
/// A timer may be a millisecond late, so chance alone should not make a response wait for one.
const SPARE_COUNT: usize = 3;
/// The round trips from which the window opens, and below which it closes. One over loopback is shorter.
const OPENING_ROUND_TRIP: Duration = Duration::from_micros(400);
const CLOSING_ROUND_TRIP: Duration = Duration::from_micros(300);
/// A sample counts for two periods. Each lasts at least this long, and has at least this many samples.
const PERIOD_MS: i64 = 500;
const PERIOD_SAMPLES_MIN: u32 = 4;

#[derive(Clone, PartialEq, Default, Debug)]
pub struct Window {
    state: State,
    /// When each unacknowledged response was sent, and its bytes of records.
    responses: VecDeque<(Mono, u32)>,
    size: u64,
    /// When the last response was sent, until an ordinary fetch has taken its sample.
    sent_at: Option<Mono>,
    /// The limit for `size`, from the last fetch.
    size_max: u64,
    has_arrival: bool,
    round_trip: RoundTrip,
    /// The valid pipelined fetches that have not started, without their partitions.
    pub queued: VecDeque<(RequestHead, FetchRequestView<'static>)>,
    /// For the metrics, while the window is open: the follower, and the fetches that it may keep in flight.
    pub grant: Option<(BrokerId, usize)>,
}

impl Eq for Window {}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
enum State {
    /// One fetch is in flight.
    #[default]
    Serial,
    Open,
    /// Pipelined fetches may still arrive, until an ordinary one starts.
    Closed,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
struct RoundTrip {
    /// The shortest samples of this period and the previous one.
    shortest: [Duration; 2],
    samples_count: u32,
    period_end: Mono,
}

impl RoundTrip {
    fn record(&mut self, now: Mono, sample: Duration) {
        if self.samples_count == 0 || (self.samples_count >= PERIOD_SAMPLES_MIN && self.period_end <= now) {
            let previous = if self.samples_count == 0 { sample } else { self.shortest[0] };
            self.shortest = [sample, previous];
            self.samples_count = 0;
            self.period_end = now.after_ms(PERIOD_MS);
        }
        self.shortest[0] = self.shortest[0].min(sample);
        self.samples_count = self.samples_count.saturating_add(1);
    }

    fn get(&self) -> Duration {
        self.shortest[0].min(self.shortest[1])
    }
}

impl Window {
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.state == State::Open
    }

    /// Whether pipelined fetches may arrive.
    #[must_use]
    pub fn expects_pipelined(&self) -> bool {
        self.state != State::Serial
    }

    /// An ordinary fetch starts. Returns whether its response could open the window.
    pub fn on_ordinary_fetch(&mut self, now: Mono) -> bool {
        if let Some(sent_at) = self.sent_at.take() {
            self.round_trip.record(now, now.since(sent_at));
        }
        self.close();
        self.state = State::Serial;
        self.round_trip.get() >= OPENING_ROUND_TRIP
    }

    /// A pipelined fetch has arrived. It acknowledges the oldest `count` responses, and allows `size_max`
    /// bytes in its own.
    pub fn on_pipelined_fetch(&mut self, now: Mono, count: usize, size_max: u64) {
        self.has_arrival = true;
        self.size_max = size_max.div_ceil(2);
        if count > self.responses.len() || size_max == 0 {
            return self.close();
        }
        for (sent_at, size) in self.responses.drain(..count) {
            self.size -= u64::from(size);
            self.round_trip.record(now, now.since(sent_at));
        }
    }

    /// A pipelined fetch starts. Returns whether any has arrived since the last call: one that has only
    /// waited in the queue does not show that the follower is alive.
    pub fn on_pipelined_start(&mut self) -> bool {
        assert!(self.is_open() && self.next_start() != Mono::NEVER, "the window is closed or full");
        std::mem::take(&mut self.has_arrival)
    }

    /// When the next pipelined fetch may start; `NEVER` if only after an acknowledgement.
    #[must_use]
    pub fn next_start(&self) -> Mono {
        let Some((sent_at, _)) = self.responses.back() else { return Mono(0) };
        let burst_count = self.burst_count();
        if self.size >= self.size_max || self.responses.len() >= FETCHES_COUNT_MAX {
            Mono::NEVER
        } else if self.responses.len() >= burst_count {
            sent_at.after(self.round_trip.get() / burst_count as u32)
        } else {
            Mono(0)
        }
    }

    /// A response with `size` bytes of records is sent. `may_continue` is whether the leader knows where the
    /// next one starts. Returns how many fetches the follower may keep in flight, or 0 for only one.
    pub fn on_response(&mut self, now: Mono, size: u32, may_continue: bool) -> usize {
        self.sent_at = Some(now);
        let is_open = match self.state {
            State::Serial => may_continue && size > 0,
            State::Open => may_continue && self.round_trip.get() >= CLOSING_ROUND_TRIP,
            State::Closed => false,
        };
        if !is_open {
            self.close();
            return 0;
        }
        self.state = State::Open;
        self.responses.push_back((now, size));
        self.size += u64::from(size);
        assert!(self.responses.len() <= FETCHES_COUNT_MAX, "a response exceeds the window");
        2 * self.burst_count()
    }

    /// Ends the wait of all pipelined fetches.
    pub fn close(&mut self) {
        if self.is_open() {
            self.state = State::Closed;
            self.size = 0;
            self.grant = None;
            self.responses.clear();
        }
    }

    /// Asserts the invariants.
    pub fn check(&self) {
        let sizes = self.responses.iter().map(|(_, size)| u64::from(*size));
        assert_eq!(self.size, sizes.clone().sum::<u64>());
        assert!(self.responses.len() <= if self.is_open() { FETCHES_COUNT_MAX } else { 0 }, "{self:?}");
        let before_last: u64 = sizes.rev().skip(1).sum();
        assert!(before_last == 0 || before_last < self.size_max, "{self:?} has too many bytes");
    }

    /// The responses that may leave without a gap.
    fn burst_count(&self) -> usize {
        let gaps_count = self.round_trip.get().as_nanos() as u64 / GAP.as_nanos() as u64;
        (gaps_count as usize + SPARE_COUNT).min(FETCHES_COUNT_MAX / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: u64 = 20_000;

    fn at(us: u64) -> Mono {
        Mono(us * 1_000)
    }

    /// A window after one round trip of this length, and whether it could open.
    fn after_round_trip(us: u64) -> (Window, bool) {
        let mut window = Window::default();
        assert!(!window.on_ordinary_fetch(at(0)), "the round trip is not known yet");
        window.on_response(at(0), 1, false);
        let could_open = window.on_ordinary_fetch(at(us));
        (window, could_open)
    }

    fn open(us: u64) -> Window {
        let mut window = after_round_trip(us).0;
        assert!(window.on_response(at(us), 1, true) > 1);
        window.on_pipelined_fetch(at(2 * us), 1, MAX);
        window
    }

    #[test]
    fn the_window_follows_the_round_trip_and_stays_shut_over_loopback() {
        let granted = |us| {
            let (mut window, could_open) = after_round_trip(us);
            window.on_response(at(us), 1, could_open)
        };
        assert_eq!([100, 399, 400, 1_100, 4_000, 40_000].map(granted), [0, 0, 8, 14, 38, 48]);
    }

    #[test]
    fn only_records_open_the_window_and_an_idle_one_stays_open() {
        assert_eq!(after_round_trip(1_000).0.on_response(at(1_000), 0, true), 0);
        assert_eq!(open(1_000).on_response(at(502_000), 0, true), 14);
    }

    #[test]
    fn a_closed_window_opens_again_only_after_an_ordinary_fetch() {
        let mut window = open(1_000);
        assert_eq!([false, true].map(|may_continue| window.on_response(at(3_000), 1, may_continue)), [0, 0]);
        assert!(window.expects_pipelined() && window.on_ordinary_fetch(at(4_000)));
        assert_eq!(window.on_response(at(4_000), 1, true), 14);
    }

    #[test]
    fn bytes_in_flight_hold_back_the_next_fetch_until_they_are_acknowledged() {
        let mut window = open(1_000);
        window.on_response(at(3_000), 9_999, true);
        assert_eq!(window.next_start(), Mono(0));
        window.on_response(at(3_000), 1, true);
        assert_eq!(window.next_start(), Mono::NEVER);
        window.check();
        window.on_pipelined_fetch(at(4_000), 1, MAX);
        assert_eq!(window.next_start(), Mono(0));
    }

    #[test]
    fn responses_after_a_burst_are_spread_over_the_round_trip() {
        let mut window = open(1_000);
        let mut now = at(3_000);
        let times = [(); 10].map(|()| {
            now = now.max(window.next_start());
            window.on_response(now, 1, true);
            now.0 / 1_000 - 3_000
        });
        assert_eq!(times, [0, 0, 0, 0, 0, 0, 0, 142, 285, 428]);
    }

    #[test]
    fn acknowledging_more_than_was_sent_closes_the_window() {
        let mut window = open(1_000);
        window.on_pipelined_fetch(at(3_000), 1, MAX);
        assert!(!window.is_open());
        window.check();
    }

    #[test]
    fn a_shorter_round_trip_counts_at_once_and_a_longer_one_within_a_second() {
        let mut window = open(1_000);
        let mut now = 2_000;
        let mut exchange = |us| {
            let granted = window.on_response(at(now), 1, true);
            now += us;
            window.on_pipelined_fetch(at(now), 1, MAX);
            granted
        };
        let granted = Vec::from_iter((0..110).map(|_| exchange(10_000)));
        assert_eq!([granted[40], granted[109]], [14, 48]);
        assert_eq!([exchange(100), exchange(100)], [48, 0]);
    }
}
