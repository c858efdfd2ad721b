//! The input side of a connection: received bytes that are not yet split into frames.
//!
//! Invariants:
//! - a frame's size prefix never sizes a buffer. A buffer grows by doubling, or by a step of at most 1 MiB
//!   that depends on the frames received before. A pooled buffer may have four times that size, and a larger
//!   one goes only to a connection whose last frame was large too;
//! - a connection without undelivered input holds no buffer.

use std::io;

use broker::messages::event::Event;
use broker::messages::ids::ConnId;
use bytes::Buf;

use super::conn::Ended;
use super::schedule::{Grant, Work};
use super::transport::{Arrived, RECEIVE_SIZE_MAX, Transport};
use crate::backend::Backend;
use crate::buffers::{Buffer, Buffers, LARGE_KEPT_SIZE_MAX};

/// The initial receive buffer size.
pub const RECEIVE_SIZE_MIN: usize = 16 << 10;
/// The largest allocation for a frame of which little has been received.
pub const FRAME_ALLOCATION_MAX: usize = 1 << 20;
/// The initial limit of frames delivered per turn.
const FRAME_SHARE_MIN: usize = 16;
const FRAME_SHARE_MAX: usize = 256;
/// After this many consecutive small reads, the receive buffer size is halved.
const SMALL_RECEIVES_MAX: u8 = 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Received {
    /// The socket is drained; wait for the next readiness event.
    Drained,
    /// More input may be pending; read again without waiting.
    More,
    /// The connection is closed or has failed.
    Over(Ended),
}

pub struct Input {
    /// A larger frame closes the connection.
    pub frame_size_max: usize,
    /// The smaller limit of a client that has yet to authenticate.
    pub unauthenticated_size_max: Option<usize>,
    /// The socket may have unread bytes.
    pub readable: bool,
    /// The peer has shut down its sending side: read until end of stream.
    pub hung_up: bool,
    /// The current frame may exceed the memory budget.
    pub has_overdraft: bool,
    /// The current frame uses a slot of the budget's reserve.
    pub is_reserved: bool,
    /// Bytes received by the last read.
    pub moved: usize,
    /// What the last read has done.
    pub work: Work,
    /// Why a receive has failed.
    pub error: Option<io::Error>,
    buffer: Option<Buffer>,
    receive_size: usize,
    /// The allocation for a frame that spans several reads, sized by this connection's earlier frames.
    frame_allocation: usize,
    /// The size of the last frame delivered.
    last_frame_size: usize,
    small_receives: u8,
    /// The size of the first buffered frame, including its prefix; 0 until the prefix is complete.
    needed: usize,
    /// The buffer holds a complete frame that has not been delivered.
    has_frame: bool,
    /// No frame shares the buffer's allocation, so it can grow in place.
    is_unshared: bool,
    /// The limit of frames delivered per turn. Responses can be much larger than requests, so it grows only
    /// while the client keeps up with them.
    frame_share: usize,
}

impl Input {
    pub fn new(frame_size_max: usize, readable: bool) -> Self {
        Self {
            frame_size_max,
            unauthenticated_size_max: None,
            readable,
            hung_up: false,
            has_overdraft: false,
            is_reserved: false,
            moved: 0,
            work: Work::default(),
            error: None,
            buffer: None,
            receive_size: RECEIVE_SIZE_MIN,
            frame_allocation: RECEIVE_SIZE_MIN,
            last_frame_size: 0,
            small_receives: 0,
            needed: 0,
            has_frame: false,
            is_unshared: false,
            frame_share: FRAME_SHARE_MIN,
        }
    }

    pub fn may_have_more(&self) -> bool {
        self.readable || self.has_frame
    }

    pub fn release(&mut self, buffers: &mut Buffers) {
        if let Some(buffer) = self.buffer.take() {
            buffers.give(buffer);
        }
    }

    /// The bytes that were received and not delivered.
    pub fn buffered(&self) -> &[u8] {
        self.buffer.as_ref().map_or(&[], |buffer| &buffer.bytes)
    }

    /// Restores the [`Self::buffered`] bytes of a connection that has moved from another shard.
    pub fn restore(&mut self, id: ConnId, bytes: &[u8], buffers: &mut Buffers) {
        if !bytes.is_empty() {
            let mut buffer = buffers.take(bytes.len().max(self.receive_size));
            buffer.owner = Some(id);
            buffer.bytes.extend_from_slice(bytes);
            self.buffer = Some(buffer);
            self.is_unshared = true;
        }
    }

    /// Whether a complete frame is buffered.
    pub fn has_frame(&self) -> bool {
        self.has_frame
    }

    /// Whether only a partial frame is buffered.
    pub fn is_mid_frame(&self) -> bool {
        self.buffer.is_some() && !self.has_frame
    }

    /// The API key of the partial request, once its header has been received.
    pub fn api_key(&self) -> Option<i16> {
        Some(i16::from_be_bytes(*self.buffer.as_ref()?.bytes.get(4..)?.first_chunk()?))
    }

    /// The announced size of the partial frame.
    pub fn frame_size(&self) -> usize {
        self.needed
    }

    /// Lets the partial frame exceed the memory budget. A usual frame then gets all its memory at once, so it
    /// needs no second overdraft.
    pub fn overdraw(&mut self) {
        self.has_overdraft = true;
        self.frame_allocation = FRAME_ALLOCATION_MAX;
    }

    /// The memory held by undelivered input, in bytes.
    pub fn size(&self) -> usize {
        self.buffer.as_ref().map_or(0, Buffer::size)
    }

    /// Under memory pressure: resets the next buffer to the minimum size.
    pub fn shrink_buffer(&mut self) {
        self.receive_size = RECEIVE_SIZE_MIN;
        self.frame_allocation = RECEIVE_SIZE_MIN;
        self.last_frame_size = 0;
    }

    /// Delivers complete frames within the grant. Reads from the socket once, unless a complete frame is
    /// already buffered.
    pub fn receive<B: Backend>(
        &mut self,
        id: ConnId,
        transport: &mut Transport,
        backend: &mut B,
        buffers: &mut Buffers,
        (grant, frames_max): (Grant, usize),
        events: &mut Vec<Event>,
    ) -> Received {
        let is_encrypted = transport.tls.is_some();
        let size_max = grant.size_max(is_encrypted).min(RECEIVE_SIZE_MAX);
        self.moved = 0;
        self.work = Work { is_encrypted, ..Work::default() };
        if !self.has_frame {
            match self.receive_once(id, transport, backend, buffers, size_max) {
                Received::Over(ended) => return Received::Over(ended),
                outcome => self.readable = outcome == Received::More,
            }
        }
        let split = self.split(id, (frames_max, size_max), events);
        if self.buffer.as_ref().is_some_and(|buffer| buffer.bytes.is_empty())
            && let Some(buffer) = self.buffer.take()
        {
            buffers.give(buffer);
        }
        match split {
            Err(ended) => Received::Over(ended),
            Ok(()) if self.readable || self.has_frame => Received::More,
            Ok(()) => Received::Drained,
        }
    }

    fn receive_once<B: Backend>(
        &mut self,
        id: ConnId,
        transport: &mut Transport,
        backend: &mut B,
        buffers: &mut Buffers,
        size_max: usize,
    ) -> Received {
        self.ensure_capacity(id, buffers);
        let buffer = self.buffer.as_mut().expect("a buffer was allocated above");
        let mut spare = (buffer.bytes.capacity() - buffer.bytes.len()).min(size_max);
        let is_beyond_budget = self.has_overdraft || self.is_reserved;
        if (self.needed > RECEIVE_SIZE_MAX || is_beyond_budget) && self.needed > buffer.bytes.len() {
            // Stop at the frame's end, or the start of the next frame would pin this large buffer.
            spare = spare.min(self.needed - buffer.bytes.len());
        }
        match transport.receive(backend, &mut buffer.bytes, spare) {
            Ok(None) => Received::Over(Ended::ByPeer),
            Ok(Some(Arrived { size, is_full, is_pending, cost })) => {
                self.moved = size;
                self.work.moved = cost;
                self.adapt(size, is_full);
                // A short read has drained the socket, unless the end of the stream follows.
                if is_full || is_pending || self.hung_up { Received::More } else { Received::Drained }
            }
            Err(error) => match error.kind() {
                io::ErrorKind::WouldBlock => Received::Drained,
                io::ErrorKind::Interrupted => Received::More,
                _ => Received::Over(Ended::of(self.error.insert(error))),
            },
        }
    }

    /// The buffer size for the next read, if the current buffer is too small. It covers the partial frame,
    /// but at most twice the bytes received or one step, so received bytes are copied only when the buffer
    /// doubles.
    fn next_buffer(&self) -> Option<usize> {
        let (have, capacity) = self.buffer.as_ref().map_or((0, 0), |b| (b.bytes.len(), b.bytes.capacity()));
        let missing = self.needed.max(4).saturating_sub(have).max(1);
        let spare = capacity - have;
        if self.has_frame || spare >= missing {
            return None;
        }
        let step =
            if self.needed > self.receive_size { self.frame_allocation } else { 0 }.max(self.receive_size);
        let size = reusable_size(self.needed).min((have * 2).max(step)).max(have + 1).max(self.receive_size);
        (size > capacity && (size >= self.needed || spare < self.receive_size)).then_some(size)
    }

    /// The additional memory needed to complete the partial frame, if the next read allocates. It is
    /// requested in full: several large requests that each held a part could exhaust the budget and never
    /// complete.
    pub fn memory_wanted(&self) -> usize {
        let capacity = self.buffer.as_ref().map_or(0, |buffer| buffer.bytes.capacity());
        self.next_buffer().map_or(0, |size| size.max(self.needed) - capacity)
    }

    /// Ensures capacity for at least one more byte.
    fn ensure_capacity(&mut self, id: ConnId, buffers: &mut Buffers) {
        if let Some(size) = self.next_buffer() {
            let expected = if self.needed == 0 { self.last_frame_size } else { self.needed };
            let is_usual = expected > RECEIVE_SIZE_MAX && expected / 8 <= self.last_frame_size;
            let free = if is_usual { buffers.take_free(expected) } else { None };
            // If every new connection grew a buffer of its own, the pool would fill with unused ones.
            let size_max = reusable_size(self.needed).max(size);
            let free =
                free.or_else(|| self.buffer.as_ref().and_then(|_| buffers.take_free_up_to(size, size_max)));
            match &mut self.buffer {
                Some(buffer) if self.is_unshared && free.is_none() => buffers.grow(buffer, size),
                old => {
                    let mut larger = free.unwrap_or_else(|| buffers.take(size));
                    larger.owner = Some(id);
                    if let Some(old) = old.take() {
                        larger.bytes.extend_from_slice(&old.bytes);
                        buffers.give(old);
                    }
                    self.buffer = Some(larger);
                    self.is_unshared = true;
                }
            }
        }
        debug_assert!(self.buffer.as_ref().is_some_and(|b| b.bytes.capacity() > b.bytes.len()));
    }

    fn adapt(&mut self, got: usize, is_full: bool) {
        if is_full {
            self.receive_size = (self.receive_size * 2).min(RECEIVE_SIZE_MAX);
            self.small_receives = 0;
        } else if got < self.receive_size / 4 && self.receive_size > RECEIVE_SIZE_MIN {
            self.small_receives += 1;
            if self.small_receives == SMALL_RECEIVES_MAX {
                self.receive_size /= 2;
                self.frame_allocation = self.receive_size;
                self.small_receives = 0;
            }
        } else {
            self.small_receives = 0;
        }
    }

    fn split(
        &mut self,
        id: ConnId,
        (frames_max, size_max): (usize, usize),
        events: &mut Vec<Event>,
    ) -> Result<(), Ended> {
        self.has_frame = false;
        let Some(buffer) = self.buffer.as_mut() else { return Ok(()) };
        let share = self.frame_share.min(frames_max);
        loop {
            let Some(announced) = buffer.bytes.first_chunk::<4>() else {
                self.needed = 0;
                return Ok(());
            };
            let announced = i32::from_be_bytes(*announced);
            let len = usize::try_from(announced).unwrap_or(0);
            // After SaslHandshake v0, one of GSSAPI's bare tokens is empty.
            let is_empty_token = announced == 0 && self.unauthenticated_size_max.is_some();
            if (len == 0 && !is_empty_token) || len > self.frame_size_max {
                return Err(Ended::BadLength(announced));
            }
            if self.unauthenticated_size_max.is_some_and(|max| len > max) {
                // The preceding frames may complete the authentication, so the size is checked again in the
                // next turn.
                self.has_frame = self.work.delivered > 0;
                return if self.has_frame { Ok(()) } else { Err(Ended::BadLength(announced)) };
            }
            self.needed = len + 4;
            if buffer.bytes.len() < self.needed {
                return Ok(());
            }
            if self.work.frames_count == share || self.work.delivered >= size_max {
                self.has_frame = true;
                return Ok(());
            }
            self.work.frames_count += 1;
            self.work.delivered += len;
            if self.needed > self.frame_allocation {
                self.frame_allocation = self.needed.next_power_of_two().min(FRAME_ALLOCATION_MAX);
            }
            self.is_unshared = false;
            self.last_frame_size = self.needed;
            buffer.bytes.advance(4);
            events.push(Event::Frame { conn: id, frame: buffer.bytes.split_to(len) });
        }
    }

    /// Adjusts `frame_share` after a flush, by whether all responses were sent.
    pub fn adapt_share(&mut self, is_flushed: bool) {
        self.frame_share = if is_flushed {
            (self.frame_share * 2).min(FRAME_SHARE_MAX)
        } else {
            (self.frame_share / 2).max(1)
        };
    }
}

/// Rounds the size of a large frame up by at most a quarter, so that its buffer also fits a slightly larger
/// one.
fn reusable_size(size: usize) -> usize {
    if (RECEIVE_SIZE_MAX..LARGE_KEPT_SIZE_MAX).contains(&size) {
        size.next_multiple_of(size.next_power_of_two() / 8)
    } else {
        size
    }
}
