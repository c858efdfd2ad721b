//! The output side of a connection: bytes and file ranges that wait to be sent.
//!
//! Without TLS a file range goes out by `sendfile`. With TLS it is read and encrypted a piece at a time, as the socket takes it.
//!
//! Invariant: what is queued leaves in the order in which it was queued.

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
use crate::volume::Access;
use crate::{disk, sys};

/// What is sent in one call at most, from memory or from a file.
const SENT_SIZE_MAX: usize = 256 << 10;
/// What is read at once in place of a `sendfile`. A client that does not take its response keeps this much memory.
const LOAD_SIZE_MAX: usize = 128 << 10;
/// Slices in one gathered send.
const SEND_SLICES_MAX: usize = 64;
/// What is encrypted at once: four records. A client that does not take its response keeps this much memory.
const ENCRYPTED_SIZE_MAX: usize = 64 << 10;
/// Sent bytes that may stand in front of those not sent.
const SENT_KEPT_MAX: usize = 1 << 20;
/// Byte lists of this size are kept for the next answer.
const SPARE_SIZE_MAX: usize = 64 << 10;
/// So many of them.
const SPARE_COUNT_MAX: usize = 256;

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
pub struct Output {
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

/// How a flush went.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flushed {
    /// Nothing is left.
    All,
    /// The socket takes no more for now: the next change will be reported.
    Blocked,
    /// A [`FileLoad`] is in flight.
    Loading,
    /// `sendfile` would wait for a write that holds the file's lock: go on with [`Output::begin_load`].
    Locked,
    /// What may be sent in this turn is used up.
    More,
    /// The connection is over.
    Over(Ended),
}

impl Output {
    /// The memory that answers were copied into. It is free again when all are sent.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Whether more than a small answer waits to be sent.
    pub fn is_owed_much(&self) -> bool {
        self.queued + self.in_files > SMALL_SIZE_MAX
    }

    /// Queues a copy of `bytes`.
    pub fn queue_copy(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        if self.sent > SENT_KEPT_MAX {
            // A reader that never quite catches up would make the list grow for ever.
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

    /// Queues bytes that are held by others too.
    pub fn queue_shared(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.queued += bytes.len();
            self.pieces.push_back(Piece::Shared(bytes));
        }
    }

    /// Queues a range of an open file.
    pub fn queue_file(&mut self, file: FileRef, fd: i32, position: u64, len: usize) {
        if len > 0 {
            self.in_files += len;
            self.pieces.push_back(Piece::File { file, fd, position, len });
        }
    }

    /// Bytes in memory that wait to be sent, and pieces of any kind.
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
        let flushed = match &mut transport.tls {
            None => self.flush_plain(socket, backend, share),
            Some(session) => self.flush_encrypted(session, &mut Sender { backend, socket }, share),
        };
        if flushed == Flushed::All {
            let mut bytes = std::mem::take(&mut self.bytes);
            self.sent = 0;
            if bytes.capacity() > 0 && bytes.capacity() <= SPARE_SIZE_MAX && spare.len() < SPARE_COUNT_MAX {
                bytes.clear();
                spare.push(bytes);
            }
        }
        flushed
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
                Err(_) => return Flushed::Over(Ended::Broken),
                Ok(()) => {}
            }
            let want = ENCRYPTED_SIZE_MAX.min(*share);
            let encrypted = with_scratch(want, |plaintext| match self.gather(plaintext, want) {
                stop if plaintext.is_empty() || matches!(stop, Flushed::Over(_)) => Err(stop),
                _ => session
                    .encrypt(plaintext)
                    .map(|()| plaintext.len())
                    .map_err(|_| Flushed::Over(Ended::Broken)),
            });
            match encrypted {
                Ok(size) => *share -= size,
                Err(stop) => return stop,
            }
        }
    }

    /// Moves up to `want` bytes from the front of the queue into `plaintext`, and returns why it stopped. A file range is in the
    /// page cache, as it has to be for `sendfile`.
    fn gather(&mut self, plaintext: &mut BytesMut, want: usize) -> Flushed {
        while let Some(front) = self.pieces.front_mut() {
            let room = want - plaintext.len();
            let bytes = match front {
                _ if room == 0 => return Flushed::More,
                Piece::File { .. } if self.is_loading => return Flushed::Loading,
                Piece::File { file, .. } if disk::is_locked_for(file, Access::Write) => {
                    return Flushed::Locked;
                }
                Piece::File { fd, position, len, .. } => {
                    match sys::file::pread(*fd, plaintext, room.min(*len), *position) {
                        Ok(0) => return Flushed::Over(Ended::ShortFile),
                        Ok(size) => self.consume_file(size),
                        Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                        Err(_) => return Flushed::Over(Ended::Broken),
                    }
                    continue;
                }
                Piece::Copied(len) => &self.bytes[self.sent..][..*len],
                Piece::Shared(bytes) => &bytes[..],
            };
            let size = bytes.len().min(room);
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
            let want = SENT_SIZE_MAX.min(*share);
            let step = match front {
                _ if want == 0 => return Flushed::More,
                Piece::File { .. } if self.is_loading => return Flushed::Loading,
                Piece::File { file, .. } if disk::is_locked_for(file, Access::Write) => {
                    return Flushed::Locked;
                }
                Piece::File { fd, position, len, .. } => {
                    match backend.sendfile(socket, *fd, *position, want.min(*len)) {
                        Ok(0) => return Flushed::Over(Ended::ShortFile),
                        Ok(sent) => {
                            *share -= sent;
                            self.consume_file(sent);
                            Ok(true)
                        }
                        Err(error) => Err(error),
                    }
                }
                _ => self.send_memory(socket, backend, want).map(|(sent, is_taken)| {
                    *share -= sent;
                    is_taken
                }),
            };
            match step {
                Ok(true) => {}
                // Fewer bytes were taken than given, so the socket is full and will report when it no longer is.
                Ok(false) => return Flushed::Blocked,
                Err(error) => match error.kind() {
                    io::ErrorKind::WouldBlock => return Flushed::Blocked,
                    io::ErrorKind::Interrupted => {}
                    _ => return Flushed::Over(Ended::Broken),
                },
            }
        }
        Flushed::All
    }

    /// After [`Flushed::Locked`]: the read that brings the next bytes. Nothing is sent until [`Output::end_load`].
    pub fn begin_load(&mut self, conn: ConnId) -> FileLoad {
        let Some(Piece::File { file, position, len, .. }) = self.pieces.front() else {
            unreachable!("only a file range can be locked")
        };
        self.is_loading = true;
        FileLoad { conn, file: file.clone(), position: *position, len: LOAD_SIZE_MAX.min(*len) }
    }

    /// Puts the bytes of a [`FileLoad`] in the place of the start of their range; `None` if the read failed.
    pub fn end_load(&mut self, bytes: Option<Bytes>) -> Result<(), Ended> {
        self.is_loading = false;
        let bytes = bytes.ok_or(Ended::Broken)?;
        if bytes.is_empty() {
            return Err(Ended::ShortFile);
        }
        self.consume_file(bytes.len());
        self.queued += bytes.len();
        self.pieces.push_front(Piece::Shared(bytes));
        Ok(())
    }

    /// Gives the connection a byte list to copy into, when it has none.
    pub fn lend(&mut self, spare: &mut Vec<Vec<u8>>) {
        if self.bytes.capacity() == 0
            && let Some(bytes) = spare.pop()
        {
            self.bytes = bytes;
        }
    }

    /// One gathered send of the pieces in memory at the front, of `most` bytes at most; how much was sent, and whether the
    /// socket took all it was given.
    fn send_memory<B: Backend>(
        &mut self,
        socket: BorrowedFd<'_>,
        backend: &mut B,
        most: usize,
    ) -> io::Result<(usize, bool)> {
        let mut slices = [IoSlice::new(&[]); SEND_SLICES_MAX];
        let (mut count, mut total, mut at) = (0, 0, self.sent);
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
        }
        self.in_files -= size;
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
