//! One connection as the loop sees it: what has arrived and not been split into frames, and what is to be sent.
//!
//! It knows frames only by their length and API key. What is in them, who may send them and in which order they are answered is
//! decided elsewhere.
//!
//! Invariants:
//! - no buffer is sized by an announced length: it holds what has arrived, and room for as much again or for one
//!   step of at most 1 MiB, which grows only with what was received before;
//! - an idle connection holds no buffer;
//! - what is queued to be sent leaves in the order it was queued; `queued` is the bytes of it that are in memory.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};

use broker::messages::event::Event;
use broker::messages::ids::{ConnId, ListenerId};
use bytes::{Buf, Bytes};
use protocol::Mono;
use storage::FileRef;

use crate::backend::Backend;
use crate::buffers::{Buffer, Buffers};
use crate::disk;
use crate::volume::Access;

/// A first receive has this much room.
pub const RECEIVE_SIZE_MIN: usize = 16 << 10;
/// Most that is received from one connection in one turn, so that none starves the others; most that is handed over but for
/// the last frame.
pub const RECEIVE_SIZE_MAX: usize = 256 << 10;
/// Most room that is made at once for a frame of which little has arrived.
pub const FRAME_ROOM_MAX: usize = 1 << 20;
/// What is sent in one call at most, from memory or from a file.
const SENT_SIZE_MAX: usize = 256 << 10;
/// What is read at once in place of a `sendfile`. A client that does not take its response keeps this much memory.
const LOAD_SIZE_MAX: usize = 128 << 10;
/// Above this much to be sent, or received at once, a connection lets those with less go first.
const SMALL_SIZE_MAX: usize = 16 << 10;
/// Frames handed over in the first turn.
const FRAME_SHARE_MIN: usize = 16;
/// Frames handed over in one turn at most.
const FRAME_SHARE_MAX: usize = 256;
/// Slices in one gathered send.
const SEND_SLICES_MAX: usize = 64;
/// Small receives in a row after which a connection's buffers shrink again.
const SMALL_RECEIVES_MAX: u8 = 64;

/// Something queued to be sent.
enum Piece {
    /// The next so many bytes of `Output::bytes`.
    Copied(usize),
    /// Bytes shared with somebody.
    Shared(Bytes),
    /// A range of a file, which the reference keeps open.
    File { file: FileRef, fd: i32, position: u64, len: usize },
}

/// What is to be sent.
#[derive(Default)]
struct Output {
    bytes: Vec<u8>,
    /// How much of `bytes` has been sent.
    sent: usize,
    pieces: VecDeque<Piece>,
    /// Bytes in memory that are not sent yet.
    queued: usize,
    /// Bytes in files that are not sent yet.
    in_files: usize,
    /// The start of the file range at the front is being read into memory.
    is_loading: bool,
}

/// A read that replaces a `sendfile`.
pub struct FileLoad {
    pub conn: ConnId,
    pub file: FileRef,
    pub position: u64,
    pub len: usize,
}

/// Why a connection ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ended {
    /// The other side has finished.
    ByPeer,
    /// A frame length that nobody may announce.
    BadLength,
    /// A send or receive failed.
    Broken,
    /// A file ended before the range that was announced.
    ShortFile,
}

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

/// How a flush went.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flushed {
    /// Nothing is left.
    All,
    /// The socket takes no more for now, or a [`FileLoad`] is in flight: the next change will be reported.
    Blocked,
    /// `sendfile` would wait for a write that holds the file's lock: go on with [`Conn::begin_load`].
    Locked,
    /// What may be sent in this turn is used up.
    More,
    /// The connection is over.
    Over(Ended),
}

/// A connection.
pub struct Conn {
    /// Its number.
    pub id: ConnId,
    /// Its socket.
    pub socket: OwnedFd,
    /// Where it was accepted; none where this node has dialed.
    pub listener: Option<ListenerId>,
    /// Who is at the other end.
    pub address: SocketAddr,
    /// A larger frame ends it.
    frame_size_max: usize,
    /// Something was, or may be, there to read.
    pub readable: bool,
    /// The other side has finished: read until that is seen.
    pub hung_up: bool,
    /// The last send was not cut short.
    pub writable: bool,
    /// The machine wants no more frames for now.
    pub paused: bool,
    /// Too much waits to be sent: no more frames until it drains.
    pub choked: bool,
    /// The machine wants to know when little is left unsent.
    pub tell_drained: bool,
    /// The other side has finished and that was seen: there is nothing more to read.
    pub finished: bool,
    /// To be closed once everything is sent.
    pub closing: bool,
    /// Whether it stands in the list of those to read from.
    pub to_read: bool,
    /// Whether it stands in the list of those to send to.
    pub to_flush: bool,
    /// When bytes last moved either way.
    pub active_at: Mono,
    /// When the last frame was handed over, and when something was last queued to be sent.
    pub asked_at: Mono,
    /// See `asked_at`.
    pub answered_at: Mono,
    /// When a frame last began, ended, grew by much, or had to wait for room.
    pub progress_at: Mono,
    /// Bytes since then.
    pub received_since: usize,
    /// Whether its frame goes on although the budget has no room for it.
    pub is_passing: bool,
    /// The same by a place in the reserve.
    pub is_reserved: bool,
    /// Whether it stands in the list of those with large unsent answers.
    pub is_bulky: bool,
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
    output: Output,
}

impl Conn {
    /// A connection from which nothing was read.
    pub fn new(
        id: ConnId,
        socket: OwnedFd,
        listener: Option<ListenerId>,
        address: SocketAddr,
        frame_size_max: usize,
        now: Mono,
    ) -> Self {
        Self {
            id,
            socket,
            listener,
            address,
            frame_size_max,
            readable: false,
            hung_up: false,
            writable: true,
            paused: false,
            choked: false,
            tell_drained: false,
            finished: false,
            closing: false,
            to_read: false,
            to_flush: false,
            active_at: now,
            asked_at: now,
            answered_at: now,
            progress_at: now,
            received_since: 0,
            is_passing: false,
            is_reserved: false,
            is_bulky: false,
            moved: 0,
            buffer: None,
            receive_size: RECEIVE_SIZE_MIN,
            frame_room: RECEIVE_SIZE_MIN,
            small_receives: 0,
            needed: 0,
            has_frame: false,
            is_whole: false,
            frame_share: FRAME_SHARE_MIN,
            output: Output::default(),
        }
    }

    /// Whether it may be read from now.
    pub fn wants_read(&self) -> bool {
        (self.readable || self.has_frame) && !self.is_held_up()
    }

    /// Whether nothing is read from it whatever it brings.
    pub fn is_held_up(&self) -> bool {
        self.paused || self.choked || self.finished || self.closing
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
    pub fn input_size(&self) -> usize {
        self.buffer.as_ref().map_or(0, Buffer::size)
    }

    /// The memory that answers were copied into. It is free again when all are sent.
    pub fn output_size(&self) -> usize {
        self.output.bytes.len()
    }

    /// Whether it is likely to bring more than a small request.
    pub fn brings_much(&self) -> bool {
        self.receive_size.max(self.needed) > SMALL_SIZE_MAX
    }

    /// Whether more than a small answer waits to be sent.
    pub fn is_owed_much(&self) -> bool {
        self.output.queued + self.output.in_files > SMALL_SIZE_MAX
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
        backend: &mut B,
        buffers: &mut Buffers,
        frames_max: usize,
        events: &mut Vec<Event>,
    ) -> Received {
        self.moved = 0;
        if !self.has_frame {
            match self.receive_once(backend, buffers) {
                Received::Over(ended) => return Received::Over(ended),
                outcome => self.readable = outcome == Received::More,
            }
        }
        let split = self.split(self.frame_size_max, frames_max, events);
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

    fn receive_once<B: Backend>(&mut self, backend: &mut B, buffers: &mut Buffers) -> Received {
        self.make_room(buffers);
        let buffer = self.buffer.as_mut().expect("there is room now");
        let mut room = (buffer.bytes.capacity() - buffer.bytes.len()).min(RECEIVE_SIZE_MAX);
        let is_beyond_budget = self.is_passing || self.is_reserved;
        if (self.needed > RECEIVE_SIZE_MAX || is_beyond_budget) && self.needed > buffer.bytes.len() {
            // The first bytes of the next frame would keep a large one's buffer with the connection.
            room = room.min(self.needed - buffer.bytes.len());
        }
        match backend.recv(self.socket.as_fd(), &mut buffer.bytes, room) {
            Ok(0) => Received::Over(Ended::ByPeer),
            Ok(got) => {
                self.moved = got;
                self.adapt(got, room);
                // Fewer bytes than there was room for are all there were, unless the end comes behind them.
                if got < room && !self.hung_up { Received::Drained } else { Received::More }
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
    fn make_room(&mut self, buffers: &mut Buffers) {
        if let Some(size) = self.next_buffer() {
            match &mut self.buffer {
                Some(buffer) if self.is_whole => buffers.grow(buffer, size),
                old => {
                    let mut larger = buffers.take(size);
                    larger.owner = Some(self.id);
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

    fn adapt(&mut self, got: usize, room: usize) {
        if got == room {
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

    fn split(
        &mut self,
        frame_size_max: usize,
        frames_max: usize,
        events: &mut Vec<Event>,
    ) -> Result<(), Ended> {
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
            if len == 0 || len > frame_size_max {
                return Err(Ended::BadLength);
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
            events.push(Event::Frame { conn: self.id, frame: buffer.bytes.split_to(len) });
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

    /// Queues a copy of `bytes`.
    pub fn queue_copy(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        if self.output.sent > SENT_KEPT_MAX {
            // A reader that never quite catches up would make the list grow for ever.
            self.output.bytes.drain(..self.output.sent);
            self.output.sent = 0;
        }
        self.output.bytes.extend_from_slice(bytes);
        self.output.queued += bytes.len();
        match self.output.pieces.back_mut() {
            Some(Piece::Copied(len)) => *len += bytes.len(),
            _ => self.output.pieces.push_back(Piece::Copied(bytes.len())),
        }
    }

    /// Queues bytes that are held by others too.
    pub fn queue_shared(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.output.queued += bytes.len();
            self.output.pieces.push_back(Piece::Shared(bytes));
        }
    }

    /// Queues a range of an open file.
    pub fn queue_file(&mut self, file: FileRef, fd: i32, position: u64, len: usize) {
        if len > 0 {
            self.output.in_files += len;
            self.output.pieces.push_back(Piece::File { file, fd, position, len });
        }
    }

    /// Bytes in memory that wait to be sent, and pieces of any kind.
    pub fn backlog(&self) -> (usize, usize) {
        (self.output.queued, self.output.pieces.len())
    }

    /// Sends what is queued as far as the socket takes it, and `share` bytes at most; takes off `share` what was sent.
    /// `spare` holds emptied byte lists: one is left there when everything is sent.
    pub fn flush<B: Backend>(
        &mut self,
        backend: &mut B,
        share: &mut usize,
        spare: &mut Vec<Vec<u8>>,
    ) -> Flushed {
        while let Some(front) = self.output.pieces.front_mut() {
            let want = SENT_SIZE_MAX.min(*share);
            let step = match front {
                _ if want == 0 => return Flushed::More,
                Piece::File { .. } if self.output.is_loading => return Flushed::Blocked,
                Piece::File { file, .. } if disk::is_locked_for(file, Access::Write) => {
                    return Flushed::Locked;
                }
                Piece::File { fd, position, len, .. } => {
                    match backend.sendfile(self.socket.as_fd(), *fd, *position, want.min(*len)) {
                        Ok(0) => return Flushed::Over(Ended::ShortFile),
                        Ok(sent) => {
                            *share -= sent;
                            self.output.in_files -= sent;
                            *position += sent as u64;
                            *len -= sent;
                            if *len == 0 {
                                self.output.pieces.pop_front();
                            }
                            Ok(true)
                        }
                        Err(error) => Err(error),
                    }
                }
                _ => self.send_memory(backend, want).map(|(sent, is_taken)| {
                    *share -= sent;
                    is_taken
                }),
            };
            match step {
                Ok(true) => {}
                // Fewer bytes were taken than given, so the socket is full and will report when it no longer is.
                Ok(false) => {
                    self.writable = false;
                    return Flushed::Blocked;
                }
                Err(error) => match error.kind() {
                    io::ErrorKind::WouldBlock => {
                        self.writable = false;
                        return Flushed::Blocked;
                    }
                    io::ErrorKind::Interrupted => {}
                    _ => return Flushed::Over(Ended::Broken),
                },
            }
        }
        let mut bytes = std::mem::take(&mut self.output.bytes);
        self.output.sent = 0;
        if bytes.capacity() > 0 && bytes.capacity() <= SPARE_SIZE_MAX && spare.len() < SPARE_COUNT_MAX {
            bytes.clear();
            spare.push(bytes);
        }
        Flushed::All
    }

    /// After [`Flushed::Locked`]: the read that brings the next bytes. Nothing is sent until [`Conn::end_load`].
    pub fn begin_load(&mut self) -> FileLoad {
        let Some(Piece::File { file, position, len, .. }) = self.output.pieces.front() else {
            unreachable!("only a file range can be locked")
        };
        self.output.is_loading = true;
        FileLoad { conn: self.id, file: file.clone(), position: *position, len: LOAD_SIZE_MAX.min(*len) }
    }

    /// Puts the bytes of a [`FileLoad`] in the place of the start of their range; `None` if the read failed.
    pub fn end_load(&mut self, bytes: Option<Bytes>) -> Result<(), Ended> {
        self.output.is_loading = false;
        let bytes = bytes.ok_or(Ended::Broken)?;
        let Some(Piece::File { position, len, .. }) = self.output.pieces.front_mut() else {
            unreachable!("the range stays at the front while it is loaded")
        };
        if bytes.is_empty() {
            return Err(Ended::ShortFile);
        }
        *position += bytes.len() as u64;
        *len -= bytes.len();
        if *len == 0 {
            self.output.pieces.pop_front();
        }
        self.output.in_files -= bytes.len();
        self.output.queued += bytes.len();
        self.output.pieces.push_front(Piece::Shared(bytes));
        Ok(())
    }

    /// Gives the connection a byte list to copy into, when it has none.
    pub fn lend(&mut self, spare: &mut Vec<Vec<u8>>) {
        if self.output.bytes.capacity() == 0
            && let Some(bytes) = spare.pop()
        {
            self.output.bytes = bytes;
        }
    }

    /// One gathered send of the pieces in memory at the front, of `most` bytes at most; how much was sent, and whether the
    /// socket took all it was given.
    fn send_memory<B: Backend>(&mut self, backend: &mut B, most: usize) -> io::Result<(usize, bool)> {
        let mut slices = [IoSlice::new(&[]); SEND_SLICES_MAX];
        let (mut count, mut total, mut at) = (0, 0, self.output.sent);
        let mut file_follows = false;
        for piece in &self.output.pieces {
            let slice = match piece {
                Piece::File { .. } => {
                    file_follows = true;
                    break;
                }
                Piece::Copied(len) => {
                    at += len;
                    &self.output.bytes[at - len..at]
                }
                Piece::Shared(bytes) => &bytes[..],
            };
            if count == slices.len() || total == most {
                break;
            }
            let slice = &slice[..slice.len().min(most - total)];
            slices[count] = IoSlice::new(slice);
            count += 1;
            total += slice.len();
        }
        let sent = backend.send(self.socket.as_fd(), &slices[..count], file_follows)?;
        self.output.queued -= sent;
        self.consume(sent);
        Ok((sent, sent == total))
    }

    fn consume(&mut self, mut sent: usize) {
        while sent > 0 {
            let Some(front) = self.output.pieces.front_mut() else { break };
            let taken = match front {
                Piece::Copied(len) => {
                    let taken = sent.min(*len);
                    *len -= taken;
                    self.output.sent += taken;
                    if *len > 0 {
                        return;
                    }
                    taken
                }
                Piece::Shared(bytes) => {
                    let taken = sent.min(bytes.len());
                    bytes.advance(taken);
                    if !bytes.is_empty() {
                        return;
                    }
                    taken
                }
                Piece::File { .. } => break,
            };
            sent -= taken;
            self.output.pieces.pop_front();
        }
    }

    /// Notes that nothing more comes. What is there of a frame never becomes whole, so its buffer goes back.
    pub fn finish(&mut self, buffers: &mut Buffers) {
        self.finished = true;
        if let Some(buffer) = self.buffer.take() {
            buffers.give(buffer);
        }
    }

    /// Takes the connection apart, giving its buffer back.
    pub fn dismantle(mut self, buffers: &mut Buffers) -> OwnedFd {
        if let Some(buffer) = self.buffer.take() {
            buffers.give(buffer);
        }
        self.socket
    }
}

/// Sent bytes that may stand in front of those not sent.
const SENT_KEPT_MAX: usize = 1 << 20;
/// Byte lists of this size are kept for the next answer.
const SPARE_SIZE_MAX: usize = 64 << 10;
/// So many of them.
const SPARE_COUNT_MAX: usize = 256;
