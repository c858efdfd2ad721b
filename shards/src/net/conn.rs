//! One connection as the loop sees it: a transport with an input side, an output side, and the state that
//! schedules both.
//!
//! It knows frames only by their length and API key. What is in them, who may send them and in which order
//! responses leave is decided by the broker.

use std::net::SocketAddr;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, ListenerId};
use protocol::Mono;

use super::input::{Input, Received};
use super::output::{Flushed, Output};
use super::transport::Transport;
use crate::backend::Backend;
use crate::buffers::Buffers;

/// Above this much to be sent, or received at once, a connection lets those with less go first.
pub(super) const SMALL_SIZE_MAX: usize = 16 << 10;

/// Why a connection ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ended {
    /// The other side has finished.
    ByPeer,
    /// The frame length is invalid.
    BadLength,
    /// A send or receive failed.
    Broken,
    /// A file ended before the range that was announced.
    ShortFile,
}

pub struct Conn {
    pub id: ConnId,
    pub transport: Transport,
    pub input: Input,
    pub output: Output,
    /// Where it was accepted; none where this node has dialed.
    pub listener: Option<ListenerId>,
    /// The peer's address.
    pub address: SocketAddr,
    /// The last send was not cut short.
    pub writable: bool,
    /// The machine wants no more frames for now.
    pub paused: bool,
    /// Too much waits to be sent: no more frames until it drains.
    pub is_backpressured: bool,
    /// The machine wants to know when little is left unsent.
    pub notify_drained: bool,
    /// The other side has finished and that was seen: there is nothing more to read.
    pub finished: bool,
    /// To be closed once everything is sent.
    pub closing: bool,
    /// Whether the connection is in the read list.
    pub to_read: bool,
    /// Whether the connection is in the flush list.
    pub to_flush: bool,
    /// When bytes last moved either way.
    pub active_at: Mono,
    /// When the last frame was handed over, and when something was last queued to be sent.
    pub requested_at: Mono,
    /// See `requested_at`.
    pub responded_at: Mono,
    /// When a frame last began, ended, grew by much, or had to wait for room.
    pub progress_at: Mono,
    /// Bytes since then.
    pub received_since: usize,
    /// Whether the connection is listed as having large unsent responses.
    pub is_bulky: bool,
}

impl Conn {
    /// A connection from which nothing was read.
    pub fn new(
        id: ConnId,
        transport: Transport,
        listener: Option<ListenerId>,
        address: SocketAddr,
        frame_size_max: usize,
        now: Mono,
    ) -> Self {
        Self {
            id,
            input: Input::new(frame_size_max, transport.has_pending()),
            transport,
            listener,
            address,
            writable: true,
            paused: false,
            is_backpressured: false,
            notify_drained: false,
            finished: false,
            closing: false,
            to_read: false,
            to_flush: false,
            active_at: now,
            requested_at: now,
            responded_at: now,
            progress_at: now,
            received_since: 0,
            is_bulky: false,
            output: Output::default(),
        }
    }

    /// Whether it may be read from now.
    pub fn wants_read(&self) -> bool {
        self.input.may_have_more() && !self.is_held_up()
    }

    /// Whether reading is suspended, regardless of input.
    pub fn is_held_up(&self) -> bool {
        self.paused || self.is_backpressured || self.finished || self.closing
    }

    pub fn receive<B: Backend>(
        &mut self,
        backend: &mut B,
        buffers: &mut Buffers,
        frames_max: usize,
        events: &mut Vec<Event>,
    ) -> Received {
        self.input.receive(self.id, &mut self.transport, backend, buffers, frames_max, events)
    }

    /// Bytes in memory that wait to be sent, and pieces of any kind.
    pub fn backlog(&self) -> (usize, usize) {
        let (size, pieces) = self.output.backlog();
        (size, pieces + usize::from(self.transport.has_unsent()))
    }

    /// Sends what is queued as far as the socket takes it, and `share` bytes at most; takes off `share` what
    /// was sent. `spare` holds emptied byte lists: one is left there when everything is sent.
    pub fn flush<B: Backend>(
        &mut self,
        backend: &mut B,
        share: &mut usize,
        spare: &mut Vec<Vec<u8>>,
    ) -> Flushed {
        let flushed = self.output.flush(&mut self.transport, backend, share, spare);
        self.writable &= flushed != Flushed::Blocked;
        flushed
    }

    /// The peer has shut down its sending side. A partial frame never completes, so its buffer is returned.
    pub fn finish(&mut self, buffers: &mut Buffers) {
        self.finished = true;
        self.input.release(buffers);
    }

    pub fn close<B: Backend>(mut self, backend: &mut B, buffers: &mut Buffers) {
        self.input.release(buffers);
        self.transport.close(backend);
    }
}
