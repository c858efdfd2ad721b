//! The input side of a connection: received bytes that are not yet split into frames.
//!
//! Invariants:
//! - no buffer is sized by an announced length: it holds what has arrived, and room for as much again or for one
//!   step of at most 1 MiB, which grows only with what was received before;
//! - an idle connection holds no buffer.

use std::io;

use broker::messages::event::Event;
use broker::messages::ids::ConnId;
use bytes::Buf;

use super::conn::{Ended, SMALL_SIZE_MAX};
use super::transport::{Arrived, Transport};
use crate::backend::Backend;
use crate::buffers::{Buffer, Buffers};

/// A first receive has this much room.
pub const RECEIVE_SIZE_MIN: usize = 16 << 10;
/// Most that is received from one connection in one turn, so that none starves the others; most that is handed over but for
/// the last frame.
pub const RECEIVE_SIZE_MAX: usize = 256 << 10;
/// Most room that is made at once for a frame of which little has arrived.
pub const FRAME_ROOM_MAX: usize = 1 << 20;
/// Frames handed over in the first turn.
const FRAME_SHARE_MIN: usize = 16;
/// Frames handed over in one turn at most.
const FRAME_SHARE_MAX: usize = 256;
/// Small receives in a row after which a connection's buffers shrink again.
const SMALL_RECEIVES_MAX: u8 = 64;

/// How a receive went.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Received {
    /// Nothing more for now: the next change will be reported.
    Drained,
    /// There may be more.
    More,
    /// The connection is over.
    Over(Ended),
}

pub struct Input {
    /// A larger frame ends it.
    frame_size_max: usize,
    /// The smaller limit of a client that has yet to authenticate.
    pub unauthenticated_size_max: Option<usize>,
    /// Something was, or may be, there to read.
    pub readable: bool,
    /// The other side has finished: read until that is seen.
    pub hung_up: bool,
    /// Whether its frame goes on although the budget has no room for it.
    pub is_passing: bool,
    /// The same by a place in the reserve.
    pub is_reserved: bool,
    /// Bytes that were received or handed over when it was last read from, whichever were more.
    pub moved: usize,
    buffer: Option<Buffer>,
    receive_size: usize,
    /// Room for a frame of the size this connection was seen to send, for frames larger than one receive.
    frame_room: usize,
    small_receives: u8,
    /// Bytes of the frame at the front of the buffer, its length included; 0 while the length is not known.
    needed: usize,
    /// Whether the buffer holds a whole frame that was not handed over yet.
    has_frame: bool,
    /// Whether no frame was split off the buffer.
    is_whole: bool,
    /// Frames handed over in one turn. Answers can be much larger than requests, so it grows only while they are taken
    /// as fast as they come.
    frame_share: usize,
}

impl Input {
    pub fn new(frame_size_max: usize, readable: bool) -> Self {
        Self {
            frame_size_max,
            unauthenticated_size_max: None,
            readable,
            hung_up: false,
            is_passing: false,
            is_reserved: false,
            moved: 0,
            buffer: None,
            receive_size: RECEIVE_SIZE_MIN,
            frame_room: RECEIVE_SIZE_MIN,
            small_receives: 0,
            needed: 0,
            has_frame: false,
            is_whole: false,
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

    /// Whether it holds a part of a frame, and no whole one.
    pub fn is_mid_frame(&self) -> bool {
        self.buffer.is_some() && !self.has_frame
    }

    /// The API key of the frame under way, once that has arrived.
    pub fn api_key(&self) -> Option<i16> {
        Some(i16::from_be_bytes(*self.buffer.as_ref()?.bytes.get(4..)?.first_chunk()?))
    }

    /// The memory of what has arrived and was not handed over.
    pub fn size(&self) -> usize {
        self.buffer.as_ref().map_or(0, Buffer::size)
    }

    /// Whether it is likely to bring more than a small request.
    pub fn brings_much(&self) -> bool {
        self.receive_size.max(self.needed) > SMALL_SIZE_MAX
    }

    /// Memory is short: the next buffer is the smallest there is.
    pub fn be_modest(&mut self) {
        self.receive_size = RECEIVE_SIZE_MIN;
        self.frame_room = RECEIVE_SIZE_MIN;
    }

    /// Hands over the whole frames that are there, `frames_max` at most, after receiving once unless there are some
    /// already.
    pub fn receive<B: Backend>(
        &mut self,
        id: ConnId,
        transport: &mut Transport,
        backend: &mut B,
        buffers: &mut Buffers,
        frames_max: usize,
        events: &mut Vec<Event>,
    ) -> Received {
        self.moved = 0;
        if !self.has_frame {
            match self.receive_once(id, transport, backend, buffers) {
                Received::Over(ended) => return Received::Over(ended),
                outcome => self.readable = outcome == Received::More,
            }
        }
        let split = self.split(id, frames_max, events);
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
    ) -> Received {
        self.make_room(id, buffers);
        let buffer = self.buffer.as_mut().expect("there is room now");
        let mut room = (buffer.bytes.capacity() - buffer.bytes.len()).min(RECEIVE_SIZE_MAX);
        let is_beyond_budget = self.is_passing || self.is_reserved;
        if (self.needed > RECEIVE_SIZE_MAX || is_beyond_budget) && self.needed > buffer.bytes.len() {
            // The first bytes of the next frame would keep a large one's buffer with the connection.
            room = room.min(self.needed - buffer.bytes.len());
        }
        match transport.receive(backend, &mut buffer.bytes, room) {
            Ok(None) => Received::Over(Ended::ByPeer),
            Ok(Some(Arrived { size, is_full, is_pending })) => {
                self.moved = size;
                self.adapt(size, is_full);
                // Fewer bytes than there was room for are all there were, unless the end comes behind them.
                if is_full || is_pending || self.hung_up { Received::More } else { Received::Drained }
            }
            Err(error) => match error.kind() {
                io::ErrorKind::WouldBlock => Received::Drained,
                io::ErrorKind::Interrupted => Received::More,
                _ => Received::Over(Ended::Broken),
            },
        }
    }

    /// The size of the buffer that the next receive takes, where the one that is there will not do: for as much as the frame
    /// under way needs, but never more than what has arrived of it once again, or one `receive_size`. So what has arrived is
    /// copied no more often than the buffer doubles.
    fn next_buffer(&self) -> Option<usize> {
        let (have, capacity) = self.buffer.as_ref().map_or((0, 0), |b| (b.bytes.len(), b.bytes.capacity()));
        let missing = self.needed.max(4).saturating_sub(have).max(1);
        let room = capacity - have;
        if self.has_frame || room >= missing {
            return None;
        }
        let step = if self.needed > self.receive_size { self.frame_room } else { 0 }.max(self.receive_size);
        let size = self.needed.min((have * 2).max(step)).max(have + 1).max(self.receive_size);
        (size > capacity && (size >= self.needed || room < self.receive_size)).then_some(size)
    }

    /// How much more memory the frame under way takes until it is whole, if the next receive takes some. Several large frames
    /// that each got a part of theirs would leave no room for any of them.
    pub fn memory_wanted(&self) -> usize {
        let capacity = self.buffer.as_ref().map_or(0, |buffer| buffer.bytes.capacity());
        self.next_buffer().map_or(0, |size| size.max(self.needed) - capacity)
    }

    /// Makes room for at least one byte more.
    fn make_room(&mut self, id: ConnId, buffers: &mut Buffers) {
        if let Some(size) = self.next_buffer() {
            match &mut self.buffer {
                Some(buffer) if self.is_whole => buffers.grow(buffer, size),
                old => {
                    let mut larger = buffers.take(size);
                    larger.owner = Some(id);
                    if let Some(old) = old.take() {
                        larger.bytes.extend_from_slice(&old.bytes);
                        buffers.give(old);
                    }
                    self.buffer = Some(larger);
                    self.is_whole = true;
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
                self.frame_room = self.receive_size;
                self.small_receives = 0;
            }
        } else {
            self.small_receives = 0;
        }
    }

    fn split(&mut self, id: ConnId, frames_max: usize, events: &mut Vec<Event>) -> Result<(), Ended> {
        self.has_frame = false;
        let Some(buffer) = self.buffer.as_mut() else { return Ok(()) };
        let mut share = self.frame_share.min(frames_max);
        let mut handed = 0;
        loop {
            let Some(announced) = buffer.bytes.first_chunk::<4>() else {
                self.needed = 0;
                return Ok(());
            };
            let announced = i32::from_be_bytes(*announced);
            let len = usize::try_from(announced).unwrap_or(0);
            if len == 0 || len > self.frame_size_max {
                return Err(Ended::BadLength);
            }
            if self.unauthenticated_size_max.is_some_and(|max| len > max) {
                // The frames in front of it may complete the authentication, so it is looked at again in the next turn.
                self.has_frame = handed > 0;
                return if self.has_frame { Ok(()) } else { Err(Ended::BadLength) };
            }
            self.needed = len + 4;
            if buffer.bytes.len() < self.needed {
                return Ok(());
            }
            if share == 0 || handed >= RECEIVE_SIZE_MAX {
                self.has_frame = true;
                return Ok(());
            }
            share -= 1;
            handed += len;
            self.moved = self.moved.max(handed);
            if self.needed > self.frame_room {
                self.frame_room = self.needed.next_power_of_two().min(FRAME_ROOM_MAX);
            }
            self.is_whole = false;
            buffer.bytes.advance(4);
            events.push(Event::Frame { conn: id, frame: buffer.bytes.split_to(len) });
        }
    }

    /// After a flush: whether answers are taken as fast as they come.
    pub fn adapt_share(&mut self, is_flushed: bool) {
        self.frame_share = if is_flushed {
            (self.frame_share * 2).min(FRAME_SHARE_MAX)
        } else {
            (self.frame_share / 2).max(1)
        };
    }
}
