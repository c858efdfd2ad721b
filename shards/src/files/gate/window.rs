//! How many bytes a gate keeps in flight on its device: as few as keep the device busy.
//!
//! Now and then the window drains, and one small piece goes alone. The latency of this *probe* is that of the
//! device, and of any queue that is not ours. The window is what the device completes in twice that time,
//! with the transfer counted once. So a fast or a far device gets a large window, and beside another writer
//! we get about half of the queue.
//!
//! This module reads no clock and performs no I/O. Invariants:
//! - the window is between [`BYTES_MIN`] and [`BYTES_MAX`], and an empty one admits a piece of any size;
//! - no piece is admitted beside a probe;
//! - a piece that is in flight for a second no longer counts, so a stuck thread or shard delays the others by
//!   that much for each of its reads.

use std::collections::VecDeque;

use protocol::Mono;

/// Cloud volumes count an operation for each 256 KiB or less.
pub const PIECE_BYTES_MIN: u64 = 256 << 10;
const BYTES_MIN: u64 = 2 * PIECE_BYTES_MIN;
const BYTES_MAX: u64 = 64 << 20;
/// A shorter queue would gain little, and take more calls on a fast device.
const TARGET_NS_MIN: u64 = 4_000_000;
/// A piece that completes sooner has not reached a device.
const SAMPLE_NS_MIN: u64 = 100_000;
/// No device takes this long for a probe, unless its queue is full.
const FOREIGN_NS_MIN: u64 = 50_000_000;
const OVERDUE_MS: i64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Direction {
    #[default]
    Write,
    Read,
}

/// A piece in flight.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ticket {
    direction: Direction,
    size: u64,
    began: Mono,
    /// The bytes in flight when it began, including its own.
    in_flight_bytes: u64,
    is_probe: bool,
}

#[derive(Clone, Copy, Default)]
struct Probe {
    latency_ns: u64,
    began: Mono,
    next_at: Mono,
}

pub struct Window {
    bytes: u64,
    /// The moving average of the bytes a second that the device completes for the gate.
    rate: u64,
    /// The same, of the pieces that had no other writer's queue before them.
    pub own_rate: u64,
    /// The last one of each [`Direction`].
    probes: [Probe; 2],
    /// Oldest first.
    in_flight: VecDeque<Ticket>,
}

impl Default for Window {
    fn default() -> Self {
        let rate = BYTES_MIN * 1_000_000_000 / TARGET_NS_MIN;
        Self { bytes: BYTES_MIN, rate, own_rate: rate, probes: <_>::default(), in_flight: VecDeque::new() }
    }
}

impl Window {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// Whether the kernel's flusher or another process keeps the device's queue full.
    pub fn is_queue_foreign(&self) -> bool {
        self.probes[Direction::Write as usize].latency_ns >= FOREIGN_NS_MIN
    }

    /// Whether the oldest write in flight no longer counts.
    pub fn is_write_overdue(&self, now: Mono) -> bool {
        let oldest = self.in_flight.iter().find(|ticket| ticket.direction == Direction::Write);
        oldest.is_some_and(|ticket| ticket.began.after_ms(OVERDUE_MS) <= now)
    }

    pub fn has_write(&self) -> bool {
        self.in_flight.iter().any(|ticket| ticket.direction == Direction::Write)
    }

    /// The largest piece to write back now, if `count` are to be in flight.
    pub fn write_size_max(&self, now: Mono, count: u64) -> u64 {
        let size = if self.is_probe_due(now, Direction::Write) { 0 } else { self.bytes / count };
        (size - size % PIECE_BYTES_MIN).max(PIECE_BYTES_MIN)
    }

    pub fn has_room(&self, now: Mono, direction: Direction, size: u64) -> bool {
        let Some(newest) = self.counted(now).next() else { return true };
        !newest.is_probe
            && !self.is_probe_due(now, direction)
            && self.counted(now).map(|ticket| ticket.size).sum::<u64>() + size / 2 <= self.bytes
    }

    /// Admits a piece for which there is room.
    pub fn begin(&mut self, now: Mono, direction: Direction, size: u64) -> Ticket {
        debug_assert!(self.has_room(now, direction, size));
        let in_flight_bytes = size + self.counted(now).map(|ticket| ticket.size).sum::<u64>();
        let is_probe = self.is_probe_due(now, direction);
        if is_probe {
            assert_eq!(in_flight_bytes, size, "a probe goes alone");
            let probe = &mut self.probes[direction as usize];
            probe.began = now;
            probe.schedule();
        }
        let ticket = Ticket { direction, size, began: now, in_flight_bytes, is_probe };
        self.in_flight.push_back(ticket);
        ticket
    }

    /// `is_sample` is whether the time since the piece began was that of the device.
    pub fn end(&mut self, now: Mono, ticket: Ticket, is_sample: bool) {
        let index = self.in_flight.iter().position(|other| *other == ticket);
        self.in_flight.remove(index.expect("a ticket ends once"));
        let took_ns = now.0.saturating_sub(ticket.began.0);
        if !is_sample || took_ns < SAMPLE_NS_MIN {
            return;
        }
        let probe = &mut self.probes[ticket.direction as usize];
        if ticket.is_probe {
            probe.latency_ns = took_ns;
            probe.schedule();
        }
        let transfer_ns = (PIECE_BYTES_MIN * 1_000_000_000 / self.rate.max(1)).min(probe.latency_ns);
        let target_ns = TARGET_NS_MIN.max(2 * probe.latency_ns - transfer_ns);
        // Another writer has come or gone, or the probe was an outlier.
        let has_fallen = took_ns < probe.latency_ns / 2;
        if has_fallen || took_ns > 2 * target_ns {
            let pause_ns = (16 * took_ns.min(probe.latency_ns)).max(100_000_000);
            probe.next_at = probe.next_at.min(Mono(probe.began.0 + pause_ns));
        }
        let rate = ticket.in_flight_bytes as f64 / took_ns as f64;
        let fitting_bytes = (rate * target_ns as f64) as u64;
        if took_ns > target_ns {
            self.bytes = self.bytes.min(fitting_bytes).max(BYTES_MIN);
        } else if !has_fallen {
            self.bytes = self.bytes.max(fitting_bytes.min(4 * ticket.in_flight_bytes)).min(BYTES_MAX);
        }
        if ticket.in_flight_bytes >= PIECE_BYTES_MIN {
            let average = |before: u64| before - before / 8 + (rate * 1e9) as u64 / 8;
            let is_own = took_ns < FOREIGN_NS_MIN && !self.is_queue_foreign();
            self.rate = average(self.rate);
            self.own_rate = if is_own { average(self.own_rate) } else { self.own_rate };
        }
        assert!((BYTES_MIN..=BYTES_MAX).contains(&self.bytes));
    }

    fn is_probe_due(&self, now: Mono, direction: Direction) -> bool {
        self.probes[direction as usize].next_at <= now
    }

    /// The pieces in flight that count, newest first.
    fn counted(&self, now: Mono) -> impl Iterator<Item = &Ticket> {
        self.in_flight.iter().rev().take_while(move |ticket| now < ticket.began.after_ms(OVERDUE_MS))
    }
}

impl Probe {
    /// A probe idles the device for about twice its latency, which is then 3 % of the time.
    fn schedule(&mut self) {
        self.next_at = Mono(self.began.0 + (64 * self.latency_ns).clamp(250_000_000, 5_000_000_000));
    }
}
