//! The output side of a connection: bytes and file ranges that wait to be sent.
//!
//! Without TLS a file range goes out by `sendfile`. With TLS it is read and encrypted in chunks, as the send
//! buffer drains. A range that has left the page cache is read by a worker first.
//!
//! Invariant: bytes are sent in the order in which they were queued.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};

use broker::messages::ids::ConnId;
use bytes::{Buf, Bytes, BytesMut};
use storage::FileRef;
use tls::Session;

use super::conn::{Ended, SMALL_SIZE_MAX};
use super::transport::{Sender, Transport, with_scratch};
use crate::backend::Backend;
use crate::files::disk;
use crate::files::volume::Access;
use crate::sys;

/// Bytes per read that replaces a `sendfile`. A stalled client pins this much memory.
const LOAD_SIZE_MAX: usize = 128 << 10;
/// The most bytes of a file that are looked up in the page cache at once. A send buffer seldom takes more.
const CHECKED_SIZE_MAX: usize = 4 << 20;
/// The maximum slices per vectored send, which is the kernel's limit. A Fetch response has two slices for
/// each record range that is served from the in-memory log tail.
const SEND_SLICES_MAX: usize = 1024;
/// A queue of at most this many pieces has its slices on the stack.
const SEND_SLICES_FEW: usize = 8;
/// Bytes encrypted at once: four TLS records. A stalled client pins this much memory.
const ENCRYPTED_SIZE_MAX: usize = 64 << 10;
/// The last chunk may hold one more record, so that a short tail needs no separate read and send.
const ENCRYPTED_LAST_SIZE_MAX: usize = 80 << 10;
/// The file ranges that one turn sends to a connection. Each costs system calls, however small it is.
const TURN_RANGES_COUNT_MAX: usize = 64;
/// The buffer is compacted once this many bytes at its start have been sent.
const SENT_KEPT_MAX: usize = 1 << 20;
/// Empty buffers up to this capacity are pooled for later responses.
const SPARE_SIZE_MAX: usize = 64 << 10;
/// Pooled buffers per core.
const SPARE_COUNT_MAX: usize = 256;

/// One part of a queued response.
enum Piece {
    /// This many bytes of `Output::bytes`.
    Copied(usize),
    /// A reference-counted buffer, sent without a copy.
    Shared(Bytes),
    /// A range of a file, which may not be open yet.
    File { file: FileRef, position: u64, len: usize },
}

/// A connection's send queue.
#[derive(Default)]
pub struct Output {
    bytes: Vec<u8>,
    /// How much of `bytes` has been sent.
    sent: usize,
    pieces: VecDeque<Piece>,
    /// Bytes in memory that are not sent yet.
    queued: usize,
    /// The size of the response bodies among the shared pieces.
    bodies_size: usize,
    /// Bytes in files that are not sent yet.
    in_files: usize,
    /// The start of the file range at the front is being read into memory.
    is_loading: bool,
    /// This flush has found so many bytes of the file range at the front in the page cache.
    cached_size: usize,
    /// The file ranges that this flush may still send.
    ranges_left: usize,
}

/// A read that replaces a `sendfile`.
pub struct FileLoad {
    pub conn: ConnId,
    pub file: FileRef,
    pub position: u64,
    pub len: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flushed {
    /// The queue is empty.
    All,
    /// The send buffer is full; wait for the next readiness event.
    Blocked,
    /// A [`FileLoad`] is in flight.
    Loading,
    /// The file is not open yet, or `sendfile` would wait for the disk or for a write that holds the file's
    /// lock: continue with [`Output::begin_load`].
    Locked,
    /// This turn's send budget is spent.
    More,
    /// The connection is closed or has failed.
    Over(Ended),
}

impl Output {
    /// The memory of copied responses and of response bodies, which is released when the queue is empty.
    pub fn size(&self) -> usize {
        self.bytes.len() + self.bodies_size
    }

    /// Whether more than a small response is queued.
    pub fn has_large_backlog(&self) -> bool {
        self.queued + self.in_files > SMALL_SIZE_MAX
    }

    /// The unsent bytes, in memory and in files.
    pub fn unsent_size(&self) -> usize {
        self.queued + self.in_files
    }

    /// Whether a [`FileLoad`] is in flight.
    pub fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Queues a copy of `bytes`.
    pub fn queue_copy(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        if self.sent > SENT_KEPT_MAX {
            // The buffer would grow without bound for a client that never fully catches up.
            self.bytes.drain(..self.sent);
            self.sent = 0;
        }
        self.bytes.extend_from_slice(bytes);
        self.queued += bytes.len();
        match self.pieces.back_mut() {
            Some(Piece::Copied(len)) => *len += bytes.len(),
            _ => self.pieces.push_back(Piece::Copied(bytes.len())),
        }
    }

    /// Queues a buffer without copying it.
    pub fn queue_shared(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.queued += bytes.len();
            self.pieces.push_back(Piece::Shared(bytes));
        }
    }

    /// Like [`Self::queue_shared`], for a buffer that counts towards [`Self::size`].
    pub fn queue_body(&mut self, bytes: Bytes) {
        // Earlier bodies may be sent by now, although the queue was never empty.
        self.bodies_size = self.bodies_size.min(self.queued) + bytes.len();
        self.queue_shared(bytes);
    }

    /// Queues a range of a file.
    pub fn queue_file(&mut self, file: FileRef, position: u64, len: usize) {
        if len > 0 {
            self.in_files += len;
            self.pieces.push_back(Piece::File { file, position, len });
        }
    }

    /// The unsent bytes in memory, and the number of queued pieces.
    pub fn backlog(&self) -> (usize, usize) {
        (self.queued, self.pieces.len())
    }

    /// See `Conn::flush`.
    pub fn flush<B: Backend>(
        &mut self,
        transport: &mut Transport,
        backend: &mut B,
        share: &mut usize,
        spare: &mut Vec<Vec<u8>>,
    ) -> Flushed {
        let socket = transport.socket.as_fd();
        self.cached_size = 0;
        self.ranges_left = if *share == usize::MAX { usize::MAX } else { TURN_RANGES_COUNT_MAX };
        let flushed = match &mut transport.tls {
            None if self.has_bytes_after_file() => {
                // `sendfile` flushes its last packet, so the few response bytes after each file range would
                // go in a separate packet and wake the client again. That costs more than setting and
                // clearing `TCP_CORK`.
                backend.cork(socket, true);
                let flushed = self.flush_plain(socket, backend, share);
                backend.cork(socket, false);
                flushed
            }
            None => self.flush_plain(socket, backend, share),
            Some(session) => self.flush_encrypted(session, &mut Sender { backend, socket }, share),
        };
        if flushed == Flushed::All {
            let mut bytes = std::mem::take(&mut self.bytes);
            self.sent = 0;
            self.bodies_size = 0;
            if bytes.capacity() > 0 && bytes.capacity() <= SPARE_SIZE_MAX && spare.len() < SPARE_COUNT_MAX {
                bytes.clear();
                spare.push(bytes);
            }
        }
        flushed
    }

    fn has_bytes_after_file(&self) -> bool {
        self.in_files > 0 && self.pieces.iter().rev().skip(1).any(|piece| matches!(piece, Piece::File { .. }))
    }

    fn flush_encrypted<B: Backend>(
        &mut self,
        session: &mut Session,
        sender: &mut Sender<'_, B>,
        share: &mut usize,
    ) -> Flushed {
        loop {
            match session.flush(sender) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Flushed::Blocked,
                Err(error) => return Flushed::Over(Ended::of(&error)),
                Ok(()) => {}
            }
            let is_last = self.queued + self.in_files <= ENCRYPTED_LAST_SIZE_MAX;
            let want = if is_last { ENCRYPTED_LAST_SIZE_MAX } else { ENCRYPTED_SIZE_MAX }.min(*share);
            let encrypted = with_scratch(want, |plaintext| match self.gather(plaintext, want, *share) {
                stop if plaintext.is_empty() || matches!(stop, Flushed::Over(_)) => Err(stop),
                _ => session
                    .encrypt(plaintext)
                    .map(|()| plaintext.len())
                    .map_err(|_| Flushed::Over(Ended::Tls)),
            });
            match encrypted {
                Ok(size) => *share -= size,
                Err(stop) => return stop,
            }
        }
    }

    /// Moves up to `want` bytes from the front of the queue into `plaintext`, and returns why it stopped.
    /// This flush sends at most `share` more bytes.
    fn gather(&mut self, plaintext: &mut BytesMut, want: usize, share: usize) -> Flushed {
        while let Some(front) = self.pieces.front_mut() {
            let spare = want - plaintext.len();
            let bytes = match front {
                _ if spare == 0 => return Flushed::More,
                Piece::File { .. } if self.is_loading => return Flushed::Loading,
                Piece::File { .. } if self.ranges_left == 0 => return Flushed::More,
                Piece::File { file, position, len } => {
                    let fd = readable_descriptor(file, *position, share.min(*len), &mut self.cached_size);
                    let Some(fd) = fd else { return Flushed::Locked };
                    match sys::file::pread(fd, plaintext, spare.min(self.cached_size), *position) {
                        Ok(0) => return Flushed::Over(Ended::ShortFile),
                        Ok(size) => self.consume_file(size),
                        Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                        Err(_) => return Flushed::Over(Ended::Unreadable),
                    }
                    continue;
                }
                Piece::Copied(len) => &self.bytes[self.sent..][..*len],
                Piece::Shared(bytes) => &bytes[..],
            };
            let size = bytes.len().min(spare);
            plaintext.extend_from_slice(&bytes[..size]);
            self.queued -= size;
            self.consume(size);
        }
        Flushed::All
    }

    fn flush_plain<B: Backend>(
        &mut self,
        socket: BorrowedFd<'_>,
        backend: &mut B,
        share: &mut usize,
    ) -> Flushed {
        while let Some(front) = self.pieces.front_mut() {
            let want = *share;
            let step = match front {
                _ if want == 0 => return Flushed::More,
                Piece::File { .. } if self.is_loading => return Flushed::Loading,
                Piece::File { .. } if self.ranges_left == 0 => return Flushed::More,
                Piece::File { file, position, len } => {
                    let fd = readable_descriptor(file, *position, want.min(*len), &mut self.cached_size);
                    let Some(fd) = fd else { return Flushed::Locked };
                    match backend.sendfile(socket, fd, *position, want.min(self.cached_size)) {
                        Ok(0) => return Flushed::Over(Ended::ShortFile),
                        Ok(sent) => {
                            *share -= sent;
                            self.consume_file(sent);
                            Ok(true)
                        }
                        Err(error) => Err(error),
                    }
                }
                _ => self.send_memory(socket, backend, want).map(|(sent, is_complete)| {
                    *share -= sent;
                    is_complete
                }),
            };
            match step {
                Ok(true) => {}
                // A short write means that the send buffer is full; a readiness event will follow.
                Ok(false) => return Flushed::Blocked,
                Err(error) => match error.kind() {
                    io::ErrorKind::WouldBlock => return Flushed::Blocked,
                    io::ErrorKind::Interrupted => {}
                    _ => return Flushed::Over(Ended::of(&error)),
                },
            }
        }
        Flushed::All
    }

    /// Called after [`Flushed::Locked`]. Returns the read that loads the next bytes of the file range into
    /// memory. Nothing is sent until [`Output::end_load`].
    pub fn begin_load(&mut self, conn: ConnId) -> FileLoad {
        let Some(Piece::File { file, position, len, .. }) = self.pieces.front() else {
            unreachable!("only a file range can be locked")
        };
        self.is_loading = true;
        FileLoad { conn, file: file.clone(), position: *position, len: LOAD_SIZE_MAX.min(*len) }
    }

    /// Replaces the start of the file range with the bytes of a [`FileLoad`]; `None` if the read failed.
    pub fn end_load(&mut self, bytes: Option<Bytes>) -> Result<(), Ended> {
        self.is_loading = false;
        let bytes = bytes.ok_or(Ended::Unreadable)?;
        if bytes.is_empty() {
            return Err(Ended::ShortFile);
        }
        self.consume_file(bytes.len());
        self.queued += bytes.len();
        self.pieces.push_front(Piece::Shared(bytes));
        Ok(())
    }

    /// Takes a buffer from the pool if the connection has none.
    pub fn lend(&mut self, spare: &mut Vec<Vec<u8>>) {
        if self.bytes.capacity() == 0
            && let Some(bytes) = spare.pop()
        {
            self.bytes = bytes;
        }
    }

    /// One vectored send of up to `most` bytes from the in-memory pieces at the front. Returns the bytes
    /// sent, and whether the write was complete.
    fn send_memory<B: Backend>(
        &mut self,
        socket: BorrowedFd<'_>,
        backend: &mut B,
        most: usize,
    ) -> io::Result<(usize, bool)> {
        let (mut few, mut many);
        let slices: &mut [IoSlice<'_>] = if self.pieces.len() <= SEND_SLICES_FEW {
            few = [IoSlice::new(&[]); SEND_SLICES_FEW];
            &mut few
        } else {
            many = vec![IoSlice::new(&[]); self.pieces.len().min(SEND_SLICES_MAX)];
            &mut many
        };
        let mut count = 0;
        let mut total = 0;
        let mut at = self.sent;
        let mut file_follows = false;
        for piece in &self.pieces {
            let slice = match piece {
                Piece::File { .. } => {
                    file_follows = true;
                    break;
                }
                Piece::Copied(len) => {
                    at += len;
                    &self.bytes[at - len..at]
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
        let sent = backend.send(socket, &slices[..count], file_follows)?;
        self.queued -= sent;
        self.consume(sent);
        Ok((sent, sent == total))
    }

    /// Drops the start of the file range at the front.
    fn consume_file(&mut self, size: usize) {
        let Some(Piece::File { position, len, .. }) = self.pieces.front_mut() else {
            unreachable!("a range stays at the front while it is sent or loaded")
        };
        *position += size as u64;
        *len -= size;
        if *len == 0 {
            self.pieces.pop_front();
            self.ranges_left = self.ranges_left.saturating_sub(1);
        }
        self.in_files -= size;
        self.cached_size = self.cached_size.saturating_sub(size);
    }

    fn consume(&mut self, mut sent: usize) {
        while sent > 0 {
            let Some(front) = self.pieces.front_mut() else { break };
            let taken = match front {
                Piece::Copied(len) => {
                    let taken = sent.min(*len);
                    *len -= taken;
                    self.sent += taken;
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
            self.pieces.pop_front();
        }
    }
}

/// The file's descriptor; `None` if reading it on the shard's thread would block. Otherwise `cached_size`
/// bytes, at least one and at most `len`, can be read at `position`.
fn readable_descriptor(file: &FileRef, position: u64, len: usize, cached_size: &mut usize) -> Option<i32> {
    let fd = file.get_if_open().filter(|_| !disk::is_locked_for(file, Access::Write))?.raw_fd()?;
    if *cached_size == 0 {
        let size = len.min(CHECKED_SIZE_MAX);
        if disk::is_evicted(file, fd, position, size) {
            return None;
        }
        *cached_size = size;
    }
    Some(fd)
}
