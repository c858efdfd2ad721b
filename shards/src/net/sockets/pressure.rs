//! Memory pressure: which connections are still read, which wait, and which are closed for holding memory.
//!
//! - A connection between frames is read in small steps, so small requests are always served.
//! - The frame of a client that makes the node wait gets *credit*: its buffer does not count against the
//!   budget. The node has credit only if the operator has set no bound.
//! - Of the frames that need more memory, the node reads one at a time (the *overdraft*), and starts the next
//!   when that memory is released. The cores take turns, so each makes progress.
//! - A slow client keeps its buffer and passes the overdraft on, while the excess is within the budget's
//!   *allowance*. So steady senders proceed side by side, and stalled ones show that they are. The budget is
//!   exceeded only by the credit, the allowance, one frame and the minimum buffers.
//! - A connection is never closed because it waits for memory.
//! - Produce requests that hold memory may wait for requests of other brokers. Each core reads a few of those
//!   beyond the budget (the *reserve*).
//! - While other connections wait for memory, stalled connections may hold half of the budget. The largest
//!   are closed, as are all that use the reserve.
//! - Unsent responses may use the budget that requests leave. Beyond that, the connections that have been
//!   inactive longest are closed.

use std::cmp::Reverse;
use std::time::Duration;

use broker::messages::event::Event;
use broker::messages::ids::ConnId;
use protocol::{ApiKey, Map, Mono};

use super::Sockets;
use crate::backend::Backend;
use crate::buffers::Buffers;
use crate::net::conn::{Conn, Ended};
use crate::net::input::{FRAME_ALLOCATION_MAX, RECEIVE_SIZE_MIN};

/// How often starved connections are retried.
const STARVED_RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// How often a core with much memory checks whether other cores need it and whether its buffers have expired.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// How long a connection may keep memory without progress while others wait.
pub(super) const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection that waits for its client's bytes keeps the overdraft from others.
const OVERDRAFT_LEASE: Duration = Duration::from_millis(20);
/// How long a complete request may hold memory beyond the budget while it waits for the broker's disk.
const DISK_TIMEOUT: Duration = Duration::from_mins(1);
/// Receiving this part of a frame counts as progress, so a steady sender has 160 s for it. Producers
/// time out sooner, and meanwhile the frame may keep others waiting.
const PROGRESS_DIVISOR: usize = 32;
/// The bounds of that part. A frame in the reserve needs the upper one, since replication may wait for its
/// slot.
const PROGRESS_SIZE_MIN: usize = 1 << 10;
const PROGRESS_SIZE_MAX: usize = 1 << 20;
/// A connection's unsent responses count against the memory limit once they exceed this size.
const BULKY_SIZE: usize = 64 << 10;
/// How many inter-broker requests, of up to [`FRAME_ALLOCATION_MAX`] each, a core may read beyond the memory
/// budget.
const RESERVED_COUNT_MAX: usize = 4;

#[derive(Default)]
pub(super) struct Pressure {
    /// Readable connections with a partial frame that wait for memory. Their `Conn::to_read` is set.
    starved: Vec<ConnId>,
    /// Whether the other cores know that this core has starved connections.
    is_starving: bool,
    /// The connection with the node's only overdraft. It holds it while its frame is received
    /// (`Input::has_overdraft`), and until that memory is released.
    holder: Option<ConnId>,
    /// The overdraft goes to the oldest and the newest of `starved` in turn, so that a client does not wait
    /// until a crowd of stalled ones has been tried.
    is_newest_next: bool,
    /// When this core last acquired the overdraft.
    held_since: Mono,
    /// Connections with a frame in the reserve, until its memory is released.
    reserved: Vec<ConnId>,
    /// No connection holds the overdraft although some wait for memory, so the waiting connections are
    /// retried at once.
    pub look_again: bool,
    /// Connections with large unsent responses.
    bulky: Vec<ConnId>,
    /// Whether large unsent responses have grown in this turn.
    pub has_more_unsent: bool,
    sweep_at: Mono,
}

impl Pressure {
    /// Whether a connection may be read although the budget is exhausted. If not, it is added to `starved`.
    pub fn allows_read(&mut self, conn: &mut Conn, buffers: &Buffers, now: Mono) -> bool {
        // Responses to this node's requests are always read: their size is bounded, and clients may be
        // waiting for it.
        if conn.listener.is_none() || conn.input.has_overdraft {
            return true;
        }
        if !conn.input.is_mid_frame() {
            conn.input.shrink_buffer();
        } else if conn.input.memory_wanted() > 0
            && !try_reserve(&mut self.reserved, conn, buffers)
            && !self.try_overdraft(conn, buffers, now)
        {
            conn.to_read = true;
            self.starved.push(conn.id);
            return false;
        }
        true
    }

    fn try_overdraft(&mut self, conn: &mut Conn, buffers: &Buffers, now: Mono) -> bool {
        if buffers.acquire_overdraft_in_turn(self.held_since, now) {
            conn.input.overdraw();
            self.holder = Some(conn.id);
            self.held_since = now;
            conn.progress_at = now;
        }
        conn.input.has_overdraft
    }

    /// Records a read. `is_done` means that it completed a frame.
    pub fn note_received(&mut self, conn: &mut Conn, is_done: bool, buffers: &Buffers, now: Mono) {
        if !is_done || conn.drained_at != Mono::NEVER {
            update_credit(conn, is_done, buffers, now);
        }
        conn.received_since += conn.input.moved;
        let step = || match conn.input.is_reserved {
            true => PROGRESS_SIZE_MAX,
            false => (conn.input.frame_size() / PROGRESS_DIVISOR).clamp(PROGRESS_SIZE_MIN, PROGRESS_SIZE_MAX),
        };
        if is_done || conn.received_since >= step() {
            conn.progress_at = now;
            conn.received_since = 0;
        }
        conn.input.is_reserved &= !is_done;
        if is_done && std::mem::take(&mut conn.input.has_overdraft) {
            self.look_again = true;
        }
    }

    /// Records that a response was copied to a connection's send queue.
    pub fn note_queued(&mut self, conn: &mut Conn) {
        if conn.output.size() > BULKY_SIZE && conn.listener.is_some() {
            self.has_more_unsent = true;
            if !std::mem::replace(&mut conn.is_bulky, true) {
                self.bulky.push(conn.id);
            }
        }
    }

    pub fn publish_pressure(&mut self, buffers: &Buffers) {
        if self.is_starving == self.starved.is_empty() {
            self.is_starving = !self.is_starving;
            buffers.note_waiting(self.is_starving);
        }
    }

    pub fn deadline(&self, buffers: &Buffers, now: Mono) -> Mono {
        if !self.starved.is_empty() || self.holder.is_some() {
            now.after(STARVED_RETRY_INTERVAL)
        } else if !self.bulky.is_empty() || buffers.may_expire() || buffers.in_use() > buffers.share() / 2 {
            self.sweep_at
        } else {
            Mono::NEVER
        }
    }
}

/// A frame is slow if it is still incomplete a lease after the node first waited for its bytes.
fn update_credit(conn: &mut Conn, is_done: bool, buffers: &Buffers, now: Mono) {
    if is_done {
        conn.drained_at = Mono::NEVER;
        buffers.set_credit(&mut conn.credit, 0);
    } else if conn.drained_at == Mono::NEVER {
        if !conn.input.may_have_more() {
            conn.drained_at = now;
        }
    } else if now.since(conn.drained_at) >= OVERDRAFT_LEASE {
        buffers.set_credit(&mut conn.credit, conn.input.size());
    }
}

/// Tries to give a frame a slot in the reserve. Returns whether it has one.
fn try_reserve(reserved: &mut Vec<ConnId>, conn: &mut Conn, buffers: &Buffers) -> bool {
    const AWAITED: [ApiKey; 4] =
        [ApiKey::Fetch, ApiKey::AlterPartition, ApiKey::AddPartitionsToTxn, ApiKey::WriteTxnMarkers];
    let is_awaited = AWAITED.iter().any(|key| Some(key.code()) == conn.input.api_key());
    let has_slot = reserved.contains(&conn.id);
    if !is_awaited
        || (!has_slot && reserved.len() == RESERVED_COUNT_MAX)
        || conn.input.size() + conn.input.memory_wanted() > FRAME_ALLOCATION_MAX
        || has_large_frame(conn.id, buffers)
    {
        return false;
    }
    if !has_slot {
        reserved.push(conn.id);
    }
    conn.input.is_reserved = true;
    true
}

/// Why a connection that holds memory makes no progress.
fn stuck(conn: &Conn) -> Ended {
    if conn.is_held_up() { Ended::Waiting } else { Ended::Stalled }
}

/// Whether the state machine still holds a large frame of this connection.
fn has_large_frame(id: ConnId, buffers: &Buffers) -> bool {
    buffers.lent().any(|(owner, size)| owner == id && size > RECEIVE_SIZE_MIN)
}

impl Sockets {
    /// Retries all starved connections, or tries to give the overdraft to one if the budget is still
    /// exceeded.
    pub(super) fn feed_starved(&mut self, is_over: bool, now: Mono) {
        let Self { table, pressure, buffers, schedule, .. } = self;
        pressure.look_again = false;
        pressure.reserved.retain(|&id| {
            table.get(id).is_some_and(|conn| conn.input.size() > RECEIVE_SIZE_MIN)
                || has_large_frame(id, buffers)
        });
        pressure.starved.retain(|&id| {
            let Some(conn) = table.get(id) else { return false };
            // The broker, not the client, has caused the lack of progress.
            conn.progress_at = now;
            conn.to_read = conn.wants_read();
            if conn.to_read && try_reserve(&mut pressure.reserved, conn, buffers) {
                conn.queue_read(schedule);
                return false;
            }
            conn.to_read
        });
        if !is_over {
            for id in pressure.starved.drain(..) {
                table.get(id).expect("closed connections were removed above").queue_read(schedule);
            }
            return;
        }
        let index = if pressure.is_newest_next { pressure.starved.len().saturating_sub(1) } else { 0 };
        if let Some(next) = pressure.starved.get(index).and_then(|&id| table.get(id))
            && pressure.try_overdraft(next, buffers, now)
        {
            next.queue_read(schedule);
            pressure.starved.remove(index);
            pressure.is_newest_next = !pressure.is_newest_next;
        }
    }

    /// Reclaims the overdraft, and memory that other connections need.
    pub(super) fn relieve<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        self.check_overdraft(now, backend, events);
        if now >= self.pressure.sweep_at {
            self.pressure.sweep_at = now.after(SWEEP_INTERVAL);
            self.recount_unsent();
            self.buffers.expire();
            if self.buffers.is_waited_for() {
                self.close_stuck(now, backend, events);
            }
        }
    }

    fn check_overdraft<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        let Some(id) = self.pressure.holder else { return };
        let is_kept = || self.buffers.is_over_budget() && has_large_frame(id, &self.buffers);
        let mut ended = Ended::Waiting;
        let kept_until = match self.table.get(id) {
            Some(conn) if conn.input.has_overdraft => {
                // A muted connection is not at fault, and may keep a small buffer.
                let is_muted = conn.is_held_up() && conn.input.size() <= FRAME_ALLOCATION_MAX;
                let is_slow = !conn.to_read && now.since(self.pressure.held_since) >= OVERDRAFT_LEASE;
                let yields = is_slow
                    && self.buffers.is_waited_for()
                    && self.buffers.is_within_allowance(conn.input.size());
                conn.input.has_overdraft = !is_muted && !yields;
                ended = stuck(conn);
                conn.input.has_overdraft.then_some(conn.progress_at.after(PROGRESS_TIMEOUT))
            }
            // The frame is complete. It waits for an earlier request of its client, or for the disk.
            Some(conn) => {
                let timeout =
                    if conn.is_held_up() && !conn.is_deferred { PROGRESS_TIMEOUT } else { DISK_TIMEOUT };
                is_kept().then_some(conn.progress_at.after(timeout))
            }
            // A Produce request is processed even after its client has disconnected.
            None => {
                Some(self.pressure.held_since.after(DISK_TIMEOUT)).filter(|until| now <= *until && is_kept())
            }
        };
        match kept_until {
            None => {
                self.pressure.holder = None;
                self.buffers.release_overdraft();
                self.pressure.look_again |= !self.pressure.starved.is_empty();
            }
            Some(until) if now > until && self.buffers.is_waited_for() => {
                self.close(id, ended, backend, events)
            }
            Some(_) => {}
        }
    }

    /// Closes stuck connections. A connection is stuck if its client stopped sending in mid-request, or if it
    /// has requests queued after a delayed request. Requests that wait for the disk do not count.
    fn close_stuck<B: Backend>(&mut self, now: Mono, backend: &mut B, events: &mut Vec<Event>) {
        self.buffers.shrink();
        let is_stuck = |conn: &&mut Conn| {
            let is_begun = conn.input.is_mid_frame() && !conn.input.has_overdraft;
            let is_waiting = !conn.is_deferred && (conn.is_held_up() || (is_begun && !conn.to_read));
            conn.listener.is_some() && is_waiting && now.since(conn.progress_at) > PROGRESS_TIMEOUT
        };
        let mut sizes: Map<ConnId, usize> =
            self.table.iter().filter(is_stuck).map(|conn| (conn.id, conn.input.size())).collect();
        for (owner, size) in self.buffers.lent() {
            sizes.entry(owner).and_modify(|sum| *sum += size);
        }
        let mut sizes: Vec<(ConnId, usize)> = sizes.into_iter().collect();
        sizes.sort_by_cached_key(|&(id, size)| {
            (size + self.table.get(id).map_or(0, |it| it.input.memory_wanted()), id)
        });
        let mut held = 0;
        for (id, size) in sizes {
            held += size;
            let Some(conn) = self.table.get(id) else { continue };
            let ended = stuck(conn);
            if conn.is_held_up() {
                // A muted connection is not at fault, and only loses its reserve slot.
                self.pressure.reserved.retain(|it| *it != id);
            }
            if held > self.buffers.share() / 2 || self.pressure.reserved.contains(&id) {
                self.close(id, ended, backend, events);
            }
        }
    }

    /// Recounts the large unsent responses, also for the other cores. Returns whether they exceed the limit.
    pub(super) fn recount_unsent(&mut self) -> bool {
        let mut size = 0;
        self.pressure.bulky.retain(|&id| {
            let Some(conn) = self.table.get(id) else { return false };
            conn.is_bulky = conn.output.size() > BULKY_SIZE;
            size += if conn.is_bulky { conn.output.size() } else { 0 };
            conn.is_bulky
        });
        self.buffers.note_unsent(size)
    }

    /// Closes the least recently active connections until unsent responses fit the limit. The last connection
    /// stays open, however large its response is.
    pub(super) fn end_unread<B: Backend>(&mut self, backend: &mut B, events: &mut Vec<Event>) {
        self.pressure.bulky.sort_by_cached_key(|&id| Reverse(self.table.get(id).map(|conn| conn.active_at)));
        while self.recount_unsent()
            && let [_, .., least_active] = self.pressure.bulky[..]
        {
            self.close(least_active, Ended::Unread, backend, events);
        }
    }
}
