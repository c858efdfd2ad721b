//! Finds out how long requests have waited in their sockets, and which responses still wait to be sent.
//!
//! A request that the loop reads soon after its last look at the sockets counts from when the loop saw it.
//! After a longer gap, the kernel is asked when the connection's last data arrived, at one system call per
//! read. So a request is never charged with the part of a stall before its arrival; one that is followed by
//! more data is charged less than it has waited. Nor is it charged with the time before its connection was
//! accepted, while the node started or the listener was at a limit.

use std::os::fd::AsFd;

use broker::timing::trace::{Backlog, Span};
use protocol::Mono;

use super::conn::Conn;
use crate::backend::Backend;
use crate::sys;

/// The kernel's time has the resolution of a timer tick, at most 10 ms. A shorter wait is not told from none.
pub const KERNEL_WAIT_NS_MIN: u64 = 12_000_000;
/// The poll that ends a gap can miss sockets: a signal interrupts it, or more are ready than it returns. So
/// this many further turns reckon with data from that gap.
const TURNS_AFTER_GAP_COUNT: u8 = 3;

/// The state of a core.
#[derive(Default)]
pub struct SocketTiming {
    /// From the start of the last turn that has surely seen all data, to the start of this one.
    polls: Span,
    turns_after_gap_left: u8,
    /// The earliest arrival of the data that this turn has found; `None` if all of it is recent.
    pub earliest: Option<Mono>,
    /// For the machine, at the end of the turn.
    pub backlogs: Vec<Backlog>,
}

/// The state of a connection.
pub struct ConnTiming {
    /// The unread data has arrived between these times. `to` is `NEVER` while none is known.
    unread: Span,
    /// The arrival of the frames that were read and not yet delivered.
    since: Mono,
    /// How long the earlier parts of a partial frame have waited.
    carried_ns: u64,
    /// The unsent bytes that the machine knows of, and whether it takes the send buffer to be full.
    backlog_size: usize,
    is_blocked: bool,
}

impl ConnTiming {
    pub fn new(now: Mono) -> Self {
        Self { unread: Span::new(now, now), since: now, carried_ns: 0, backlog_size: 0, is_blocked: false }
    }

    /// The connection has waited for its core since `at`.
    pub fn on_accepted(&mut self, at: Mono) {
        self.unread.from = self.unread.from.min(at);
    }
}

impl SocketTiming {
    pub fn on_turn(&mut self, now: Mono) {
        let since_last = Span::new(self.polls.to, now);
        if since_last.ns() >= KERNEL_WAIT_NS_MIN {
            self.polls.from = since_last.from;
            self.turns_after_gap_left = TURNS_AFTER_GAP_COUNT;
        } else if self.turns_after_gap_left > 0 {
            self.turns_after_gap_left -= 1;
        } else {
            self.polls.from = since_last.from;
        }
        self.polls.to = now;
        self.earliest = None;
        self.backlogs.clear();
    }

    #[inline]
    pub fn on_readable(&self, conn: &mut Conn) {
        if conn.timing.unread.to == Mono::NEVER {
            conn.timing.unread = self.polls;
        }
    }

    /// Returns since when the delivered frames have waited, if they have. `was_buffered` is true if they came
    /// from an earlier read of the socket.
    #[inline]
    pub fn on_read<B: Backend>(
        &mut self,
        conn: &mut Conn,
        (was_buffered, has_frames): (bool, bool),
        now: Mono,
        backend: &B,
    ) -> Option<Mono> {
        conn.listener?;
        if !was_buffered {
            let Span { from, to } = conn.timing.unread;
            let mut since = to.min(now);
            if conn.input.moved > 0 && Span::new(from, now).ns() >= KERNEL_WAIT_NS_MIN {
                since = self.last_arrival(conn, backend).map_or(now, |at| at.max(from).min(now));
            }
            let timing = &mut conn.timing;
            timing.unread = Span::new(now, if conn.input.readable { now } else { Mono::NEVER });
            timing.since = Mono(since.0.saturating_sub(timing.carried_ns));
            let is_partial = !has_frames && conn.input.is_mid_frame();
            timing.carried_ns = if is_partial { Span::new(timing.since, now).ns() } else { 0 };
        }
        Some(conn.timing.since).filter(|since| has_frames && *since < now)
    }

    #[inline(never)]
    fn last_arrival<B: Backend>(&mut self, conn: &Conn, backend: &B) -> Option<Mono> {
        let age_ns = u64::from(sys::tcp::last_data_age_ms(conn.transport.socket.as_fd())?) * 1_000_000;
        let at = (age_ns > KERNEL_WAIT_NS_MIN).then(|| Mono(backend.mono().0.saturating_sub(age_ns)))?;
        // Data that the loop had seen before has waited for another reason than a late turn.
        if conn.timing.unread.to == self.polls.to {
            self.earliest = Some(self.earliest.map_or(at, |earliest| earliest.min(at)));
        }
        Some(at)
    }

    /// The connection has sent what it could in this turn.
    #[inline]
    pub fn on_flushed(&mut self, conn: &mut Conn) {
        let size = backlog_size(conn);
        if std::mem::replace(&mut conn.timing.backlog_size, size) > 0 || size > 0 {
            conn.timing.is_blocked = !conn.writable;
            self.backlogs.push(Backlog { conn: conn.id, size, is_blocked: !conn.writable });
        }
    }

    /// The connection's send waits for a later turn. Thousands may, so only a change is reported.
    pub fn on_waiting(&mut self, conn: &mut Conn) {
        if backlog_size(conn) != conn.timing.backlog_size || (conn.timing.is_blocked && conn.writable) {
            self.on_flushed(conn);
        }
    }
}

fn backlog_size(conn: &Conn) -> usize {
    conn.output.unsent_size() + usize::from(conn.transport.has_unsent())
}
