//! Connections between simulated clients and the node. Request frames and response bytes are delayed but stay
//! in order.
//!
//! A file range is read when it is sent, possibly long after it was queued. A short read breaks the
//! connection. Bytes in flight during a crash arrive soon or never.
//!
//! As on Linux, a socket keeps the requests that arrived before it was closed, by the client or by the
//! watchdog. The core reads them however late, and then the end of the input. Only a send fails.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, ListenerId};
use broker::messages::moves::MovedConnection;
use broker::messages::usage::{Handover, Usage};
use bytes::{Bytes, BytesMut};
use protocol::Map;
use storage::FileRef;
use storage::file::read_full;

use crate::dice::Dice;
use crate::disk::SimDisk;
use crate::inode::resize;
use crate::queue::{MS, Queue, SimEvent};

/// Accepted connections have slots below this, and outgoing connections use the others.
pub const SLOTS_COUNT: u64 = 64;

/// A chunk of response data that is queued for a client.
pub enum Piece {
    Memory(Vec<u8>),
    /// A reference-counted buffer.
    Shared(Bytes),
    /// A range of a file.
    File(FileRef, u64, u32),
}

pub struct Conn {
    pub client: usize,
    /// The owning core.
    pub core: u16,
    /// The node's id for the connection.
    pub id: ConnId,
    /// The node incarnation that accepted the connection.
    pub run: u32,
    /// Whether the node may still get events for the connection.
    server_open: bool,
    client_open: bool,
    /// It was closed while it may have had unread requests. Nothing more arrives, and a send breaks it.
    is_shut_down: bool,
    /// The core has been sent `InputClosed`.
    is_input_closed: bool,
    paused: bool,
    /// The client has stopped reading, so responses stay in `out`.
    is_stalled: bool,
    /// The connection is moving to `core` and has not arrived yet.
    is_moving: bool,
    closing: bool,
    /// `None` until a shard has accepted the connection.
    usage: Option<Arc<Usage>>,
    frames: VecDeque<BytesMut>,
    out: VecDeque<Piece>,
    is_flushing: bool,
    /// Added to the latency of each frame and response, in nanoseconds.
    distance: u64,
    up_at: u64,
    down_at: u64,
}

/// All connections by number, including closed connections.
pub struct Net {
    conns: Vec<Conn>,
    by_id: Map<(u32, u16, ConnId), usize>,
    dice: Dice,
    /// The usual upper bound of the one-way latency, in nanoseconds.
    pub latency_max: u64,
}

impl Net {
    #[must_use]
    pub fn new(dice: Dice) -> Self {
        Self { conns: Vec::new(), by_id: Map::default(), dice, latency_max: 2 * MS }
    }

    fn later(&mut self, now: u64) -> u64 {
        let most = if self.dice.one_in(50) { 20 * MS } else { self.latency_max };
        now + self.dice.below(most)
    }

    /// Opens a connection to a core of the running node.
    pub fn open(&mut self, queue: &mut Queue, client: usize, run: u32, core: u16, listener: u16) -> usize {
        let number = self.conns.len();
        let id = ConnId(((number as u64) << 32) | self.dice.below(SLOTS_COUNT));
        let up_at = self.later(queue.now());
        self.conns.push(Conn {
            client,
            core,
            id,
            run,
            server_open: true,
            client_open: true,
            is_shut_down: false,
            is_input_closed: false,
            paused: false,
            is_stalled: false,
            is_moving: false,
            closing: false,
            usage: None,
            frames: VecDeque::new(),
            out: VecDeque::new(),
            is_flushing: false,
            distance: 0,
            up_at,
            down_at: 0,
        });
        self.by_id.insert((run, core, id), number);
        let address = std::net::SocketAddr::from(([127, 0, 0, 9], 1024 + (number % 60_000) as u16));
        let event = Event::Accepted { conn: id, listener: ListenerId(listener), address };
        queue.push_of(run, up_at, SimEvent::Opened(number, event));
        number
    }

    #[must_use]
    pub fn get(&self, number: usize) -> &Conn {
        &self.conns[number]
    }

    /// The number of the node's connection.
    #[must_use]
    pub fn number(&self, run: u32, core: u16, id: ConnId) -> Option<usize> {
        self.by_id.get(&(run, core, id)).copied()
    }

    /// Whether the client's end is open.
    #[must_use]
    pub fn is_open(&self, number: usize) -> bool {
        self.conns[number].client_open
    }

    /// Sends a client's frame, which has no size prefix.
    pub fn send(&mut self, queue: &mut Queue, number: usize, frame: &[u8]) {
        let at = self.later(queue.now());
        let conn = &mut self.conns[number];
        conn.up_at = conn.up_at.max(at + conn.distance);
        queue.push_of(conn.run, conn.up_at, SimEvent::Frame(number, BytesMut::from(frame)));
    }

    /// Adds `ns` to the connection's latency in each direction.
    pub fn set_distance(&mut self, number: usize, ns: u64) {
        self.conns[number].distance = ns;
    }

    /// Makes the client stop reading for good.
    pub fn stall(&mut self, number: usize) {
        self.conns[number].is_stalled = true;
    }

    /// Closes the client's end.
    pub fn close(&mut self, queue: &mut Queue, number: usize) {
        let at = self.later(queue.now());
        let conn = &mut self.conns[number];
        conn.client_open = false;
        queue.push_of(conn.run, conn.up_at.max(at), SimEvent::Hangup(number));
    }

    /// Breaks the connection at both ends.
    pub fn disconnect(&mut self, queue: &mut Queue, number: usize) {
        let at = self.later(queue.now());
        let conn = &self.conns[number];
        if conn.client_open {
            queue.push_of(conn.run, conn.up_at.max(at), SimEvent::Hangup(number));
            let at = self.later(queue.now());
            queue.push(at, SimEvent::Gone(number));
        }
    }

    pub fn share_usage(&mut self, number: usize, usage: Arc<Usage>) {
        self.conns[number].usage = Some(usage);
    }

    /// Breaks the connections of a stuck core that the handover cuts.
    pub fn disconnect_core(&mut self, queue: &mut Queue, run: u32, core: u16, handover: &Handover) {
        for number in 0..self.conns.len() {
            let conn = &mut self.conns[number];
            if (conn.run, conn.core) == (run, core)
                && conn.usage.take_if(|it| handover.maybe_cut(it)).is_some()
            {
                self.disconnect(queue, number);
            }
        }
    }

    /// Gives a connection that no core has seen yet to this one.
    pub fn assign(&mut self, number: usize, core: u16) {
        let conn = &mut self.conns[number];
        self.by_id.remove(&(conn.run, std::mem::replace(&mut conn.core, core), conn.id));
        self.by_id.insert((conn.run, core, conn.id), number);
    }

    /// The connections whose client end is open.
    #[must_use]
    pub fn open_ones(&self) -> Vec<usize> {
        (0..self.conns.len()).filter(|number| self.conns[*number].client_open).collect()
    }

    /// Delivers a frame to its core, unless the connection is muted.
    pub fn arrived(&mut self, number: usize, frame: BytesMut) -> Option<(u16, Event)> {
        let conn = &mut self.conns[number];
        if !conn.server_open || conn.closing || conn.is_shut_down {
            return None;
        }
        if conn.paused || conn.is_moving {
            conn.frames.push_back(frame);
            return None;
        }
        Some((conn.core, Event::Frame { conn: conn.id, frame }))
    }

    /// Delivers a close to the node. A frozen core has not read the frames that were delivered to it.
    pub fn hung_up(&mut self, number: usize, is_frozen: bool) -> Option<(u16, Event)> {
        let conn = &mut self.conns[number];
        if conn.server_open && conn.out.is_empty() && (is_frozen || !conn.frames.is_empty()) {
            conn.is_shut_down = true;
            return self.close_input(number);
        }
        if !std::mem::take(&mut conn.server_open) {
            return None;
        }
        conn.out.clear();
        (!conn.is_moving).then_some((conn.core, Event::Closed { conn: conn.id }))
    }

    /// Starts to move the connection to another core, where it gets a new id. Returns false if it is closing.
    pub fn depart(&mut self, number: usize, to: u16) -> bool {
        let conn = &mut self.conns[number];
        if conn.closing || !conn.server_open {
            return false;
        }
        self.by_id.remove(&(conn.run, conn.core, conn.id));
        let slot = (u64::from(conn.id.0 as u32) + 1) % SLOTS_COUNT;
        conn.core = to;
        conn.id = ConnId((number as u64) << 32 | slot);
        conn.is_moving = true;
        self.by_id.insert((conn.run, conn.core, conn.id), number);
        true
    }

    /// The events for the new core: the connection, and those that occurred during the move.
    pub fn arrive(&mut self, number: usize, moved: Box<MovedConnection>) -> Vec<Event> {
        let conn = &mut self.conns[number];
        conn.is_moving = false;
        let mut events = vec![Event::Moved { conn: conn.id, moved }];
        if !conn.server_open {
            conn.frames.clear();
            events.push(Event::Closed { conn: conn.id });
        } else if !conn.paused {
            events.extend(self.set_reading(number, true));
        }
        events
    }

    /// Whether a core reads from the connection.
    #[must_use]
    pub fn is_read(&self, number: usize) -> bool {
        let conn = &self.conns[number];
        conn.server_open && !conn.closing && !conn.paused && !conn.is_moving && !conn.is_input_closed
    }

    /// Delivers the end of the input, if a core reads. The node may still respond.
    pub fn close_input(&mut self, number: usize) -> Option<(u16, Event)> {
        let is_read = self.is_read(number);
        let conn = &mut self.conns[number];
        conn.is_input_closed |= is_read;
        is_read.then_some((conn.core, Event::InputClosed { conn: conn.id }))
    }

    /// Mutes or unmutes the connection. Returns the buffered events.
    pub fn set_reading(&mut self, number: usize, on: bool) -> Vec<Event> {
        let conn = &mut self.conns[number];
        conn.paused = !on;
        if !on {
            return Vec::new();
        }
        let id = conn.id;
        let mut events = Vec::from_iter(conn.frames.drain(..).map(|frame| Event::Frame { conn: id, frame }));
        if conn.is_shut_down {
            events.extend(self.close_input(number).map(|(_, event)| event));
        }
        events
    }

    /// Queues response data for the client.
    pub fn queue(&mut self, queue: &mut Queue, number: usize, piece: Piece) {
        let most = if self.dice.one_in(20) { 10 * MS } else { MS / 10 };
        let at = queue.now() + self.dice.below(most);
        let conn = &mut self.conns[number];
        if !conn.server_open || conn.closing {
            return;
        }
        conn.out.push_back(piece);
        if !std::mem::replace(&mut conn.is_flushing, true) {
            queue.push_of(conn.run, at, SimEvent::Flush(number));
        }
    }

    /// Closes the connection once its queued data is sent.
    pub fn close_when_flushed(&mut self, queue: &mut Queue, number: usize) {
        let at = queue.now();
        let conn = &mut self.conns[number];
        conn.closing = true;
        if !std::mem::replace(&mut conn.is_flushing, true) {
            queue.push_of(conn.run, at, SimEvent::Flush(number));
        }
    }

    /// Sends part of the queued data. Returns the core's event if that closed the connection.
    pub fn flush(&mut self, queue: &mut Queue, number: usize, disk: &SimDisk) -> Option<(u16, Event)> {
        let at = self.later(queue.now());
        let mut share = if self.dice.is_script() { u64::MAX } else { 1 + self.dice.below(4) };
        let conn = &mut self.conns[number];
        conn.is_flushing = false;
        if !conn.server_open || (conn.is_stalled && !conn.is_shut_down) {
            return None;
        }
        let mut bytes = Vec::new();
        let mut is_broken = conn.is_shut_down;
        while share > 0 && !is_broken {
            let Some(piece) = conn.out.pop_front() else { break };
            share -= 1;
            match piece {
                Piece::Memory(memory) if bytes.is_empty() => bytes = memory,
                Piece::Memory(memory) => bytes.extend_from_slice(&memory),
                Piece::Shared(shared) => bytes.extend_from_slice(&shared),
                Piece::File(file, position, len) => {
                    let from = bytes.len();
                    resize(&mut bytes, from + len as usize);
                    let read = match file.get(disk) {
                        Ok(file) => read_full(file, &mut bytes[from..], position).unwrap_or(0),
                        Err(_) => 0,
                    };
                    bytes.truncate(from + read);
                    is_broken = read < len as usize;
                }
            }
        }
        conn.down_at = conn.down_at.max(at + conn.distance);
        if !bytes.is_empty() {
            queue.push(conn.down_at, SimEvent::Bytes(number, bytes));
        }
        let is_done = conn.out.is_empty();
        if is_broken || (conn.closing && is_done) {
            conn.server_open = false;
            queue.push(conn.down_at, SimEvent::Gone(number));
            return (!conn.is_moving).then_some((conn.core, Event::Closed { conn: conn.id }));
        }
        if !is_done {
            conn.is_flushing = true;
            let again = queue.now() + MS / 20;
            queue.push_of(conn.run, again, SimEvent::Flush(number));
        }
        None
    }

    /// Whether the client can still receive on the connection.
    #[must_use]
    pub fn takes_bytes(&self, number: usize) -> bool {
        self.conns[number].client_open
    }

    /// Marks the client's end as closed. Returns false if it already was.
    pub fn gone(&mut self, number: usize) -> bool {
        std::mem::take(&mut self.conns[number].client_open)
    }

    /// Schedules the disconnect of all clients of an incarnation that has crashed or stopped.
    pub fn node_gone(&mut self, queue: &mut Queue, run: u32) {
        for number in 0..self.conns.len() {
            let conn = &mut self.conns[number];
            if conn.run == run && conn.client_open {
                conn.server_open = false;
                let at = queue.now() + self.dice.below(5 * MS);
                queue.push(at, SimEvent::Gone(number));
            }
        }
    }
}
