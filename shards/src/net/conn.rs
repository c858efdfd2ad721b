//! One connection as the loop sees it: a transport with an input side, an output side, and the state that
//! schedules both.
//!
//! Only the length and API key of a frame are read here. The broker parses and authorizes requests, and
//! orders the responses.

use std::io;
use std::net::SocketAddr;

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, ListenerId};
use protocol::Mono;

use super::input::{Input, Received};
use super::links::Link;
use super::output::{Flushed, Output};
use super::schedule::{Account, Direction, Grant, Schedule};
use super::timing::ConnTiming;
use super::transport::Transport;
use crate::backend::Backend;
use crate::buffers::Buffers;

/// A connection that has more than this to send waits for a grant.
pub(super) const SMALL_SIZE_MAX: usize = 16 << 10;

/// Why a connection ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ended {
    /// The peer has shut down its sending side.
    ByPeer,
    /// The peer has reset the connection, or cannot be reached.
    Broken,
    /// The state machine has closed the connection and logged why, or the node stops.
    Requested,
    Idle,
    /// A frame announces this size.
    BadLength(i32),
    /// A send or receive has failed with this errno, for a local cause.
    Failed(i32),
    Tls,
    /// A file ended before the range that was announced.
    ShortFile,
    Unreadable,
    /// It holds request memory that others wait for, and has stopped in mid-request or has a complete request
    /// that waits.
    Stalled,
    Waiting,
    /// It has not read its responses.
    Unread,
    Evicted,
    ListenerRemoved,
    Unwatched,
}

impl Ended {
    /// For an error of a socket, or of its TLS session.
    pub fn of(error: &io::Error) -> Self {
        use libc::{ECONNABORTED, ECONNRESET, EHOSTUNREACH, ENETUNREACH, ENOTCONN, EPIPE, ETIMEDOUT};
        match error.raw_os_error() {
            Some(ECONNABORTED | ECONNRESET | EHOSTUNREACH | ENETUNREACH | ENOTCONN | EPIPE | ETIMEDOUT) => {
                Self::Broken
            }
            Some(errno) => Self::Failed(errno),
            None => Self::Tls,
        }
    }

    /// The text for the log; `None` if nothing is logged.
    pub fn reason(self, conn: &Conn) -> Option<&'static str> {
        Some(match self {
            Self::ByPeer | Self::Broken | Self::Requested | Self::Idle => return None,
            Self::BadLength(_) if conn.listener.is_none() => "the response has an invalid size",
            Self::BadLength(..=0) => "the request has an invalid size",
            // The start of a ClientHello.
            Self::BadLength(size) if size >> 16 == 0x1603 => "the client uses TLS, but the listener does not",
            Self::BadLength(size) if size as usize > conn.input.frame_size_max => {
                "the request is larger than socket.request.max.bytes"
            }
            Self::BadLength(_) => {
                "a request before authentication is larger than sasl.server.max.receive.size"
            }
            Self::Failed(_) => "sending or receiving has failed",
            Self::Tls => "TLS has failed after the handshake",
            Self::ShortFile => "a segment was truncated after the response had begun",
            Self::Unreadable => "a segment could not be read after the response had begun",
            Self::Stalled => "the client has stalled in mid-request, and queued.max.request.bytes is used up",
            Self::Waiting => "its requests have waited for long, and queued.max.request.bytes is used up",
            Self::Unread => "the client does not read its responses",
            Self::Evicted => "max.connections is exceeded, and this is the least recently used connection",
            Self::ListenerRemoved => LISTENER_CLOSED,
            Self::Unwatched => UNWATCHED,
        })
    }
}

pub const LISTENER_CLOSED: &str = "the listener was closed";
pub const UNWATCHED: &str = "the kernel cannot watch another socket";

pub struct Conn {
    pub id: ConnId,
    pub transport: Transport,
    pub input: Input,
    pub output: Output,
    /// The listener that accepted the connection; `None` for an outbound connection.
    pub listener: Option<ListenerId>,
    /// The peer's address.
    pub address: SocketAddr,
    /// The last send did not fill the send buffer.
    pub writable: bool,
    /// The state machine has muted the connection.
    pub paused: bool,
    /// It is muted only so that no request queues behind its Produce, which may be waiting for the disk.
    pub is_deferred: bool,
    /// The send backlog is too large, so reading pauses until it drains.
    pub is_backpressured: bool,
    /// The state machine has requested a `Drained` event for when the output is nearly empty, or empty.
    pub notify_drained: bool,
    pub notify_flushed: bool,
    /// The end of the input stream has been read.
    pub finished: bool,
    /// The connection closes once its output is flushed.
    pub closing: bool,
    /// Whether the connection is queued for a receive.
    pub to_read: bool,
    /// Whether the connection is in the flush list, or queued for a large send.
    pub to_flush: bool,
    /// When bytes were last sent or received.
    pub active_at: Mono,
    /// When the last frame was delivered.
    pub requested_at: Mono,
    /// When output was last queued.
    pub responded_at: Mono,
    /// When a frame last started, completed, grew enough to count as progress, or had to wait for memory.
    pub progress_at: Mono,
    /// Bytes received since `progress_at`.
    pub received_since: usize,
    /// When the socket first had no more bytes of the partial frame; `NEVER` if it always had.
    pub drained_at: Mono,
    /// The bytes of the partial frame's buffer that do not count against the budget.
    pub credit: usize,
    /// Whether the connection is listed as having large unsent responses.
    pub is_bulky: bool,
    pub timing: ConnTiming,
    pub account: Account,
    /// Set once the other end is known to be a node.
    pub link: Option<Box<Link>>,
}

impl Conn {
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
            is_deferred: false,
            is_backpressured: false,
            notify_drained: false,
            notify_flushed: false,
            finished: false,
            closing: false,
            to_read: false,
            to_flush: false,
            active_at: now,
            requested_at: now,
            responded_at: now,
            progress_at: now,
            received_since: 0,
            drained_at: Mono::NEVER,
            credit: 0,
            is_bulky: false,
            timing: ConnTiming::new(now),
            account: Account::new(listener.is_none()),
            output: Output::default(),
            link: None,
        }
    }

    /// Whether the connection may have input and reading is not suspended.
    pub fn wants_read(&self) -> bool {
        self.input.may_have_more() && !self.is_held_up()
    }

    /// Whether reading is suspended, regardless of input.
    pub fn is_held_up(&self) -> bool {
        self.paused || self.is_backpressured || self.finished || self.closing
    }

    /// Queues the connection for a receive if it wants one.
    pub fn maybe_queue_read(&mut self, schedule: &mut Schedule) {
        if self.wants_read() && !self.to_read {
            self.queue_read(schedule);
        }
    }

    pub fn queue_read(&mut self, schedule: &mut Schedule) {
        self.to_read = true;
        schedule.push(Direction::Receive, self.id, &mut self.account);
    }

    pub fn receive<B: Backend>(
        &mut self,
        backend: &mut B,
        buffers: &mut Buffers,
        grant: Grant,
        events: &mut Vec<Event>,
    ) -> Received {
        let frames_max = grant.frames_max(&self.account);
        self.input.receive(self.id, &mut self.transport, backend, buffers, (grant, frames_max), events)
    }

    /// The unsent bytes in memory, and the number of queued pieces of any kind.
    pub fn backlog(&self) -> (usize, usize) {
        let (size, pieces) = self.output.backlog();
        (size, pieces + usize::from(self.transport.has_unsent()))
    }

    /// Sends up to `share` queued bytes, until the socket would block, and subtracts the bytes sent from
    /// `share`. Once the queue is empty, its buffer returns to the `spare` pool.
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
        buffers.set_credit(&mut self.credit, 0);
        self.input.release(buffers);
        self.transport.close(backend);
    }
}
