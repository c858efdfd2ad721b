//! A connection's socket, with or without TLS. The handshake is complete before a transport exists.
//!
//! Invariant: a receive that leaves decrypted bytes buffered reports pending input, since the socket will
//! not.

use std::cell::RefCell;
use std::io::{self, IoSlice, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use bytes::BytesMut;
use tls::Session;

use crate::backend::Backend;

/// The most bytes read from one connection per turn, whatever its grant. The same limit applies to the frames
/// delivered per turn, and only the last one may exceed it.
pub const RECEIVE_SIZE_MAX: usize = 256 << 10;
/// The minimum read size of a TLS connection: a whole record, even if the caller's buffer is smaller.
const RECORD_SIZE_MAX: usize = 17 << 10;
/// The cost of a receive that TLS has deferred because of a KeyUpdate flood. It equals that of the largest
/// receive.
const DEFERRED_COST: usize = RECEIVE_SIZE_MAX;

thread_local! {
    /// Holds inbound ciphertext or outbound plaintext. All connections of a loop share it.
    static SCRATCH: RefCell<BytesMut> = RefCell::default();
}

pub struct Transport {
    pub socket: OwnedFd,
    pub tls: Option<Box<Session>>,
}

/// The result of a receive.
pub struct Arrived {
    pub size: usize,
    /// The socket returned as many bytes as were requested.
    pub is_full: bool,
    /// TLS has input, or the end of the stream, for the next receive.
    pub is_pending: bool,
    /// The bytes charged to the turn's read budget. With TLS that is the ciphertext, whether or not it holds
    /// plaintext.
    pub cost: usize,
}

impl Transport {
    /// Appends at most `size_max` bytes. `None` at the end of the stream.
    pub fn receive<B: Backend>(
        &mut self,
        backend: &mut B,
        bytes: &mut BytesMut,
        size_max: usize,
    ) -> io::Result<Option<Arrived>> {
        let Some(session) = &mut self.tls else {
            let size = backend.recv(self.socket.as_fd(), bytes, size_max)?;
            return Ok((size > 0).then_some(Arrived {
                size,
                is_full: size == size_max,
                is_pending: false,
                cost: size,
            }));
        };
        let start = bytes.len();
        let end = bytes.len() + size_max;
        let take = |plaintext: &[u8]| {
            let size = plaintext.len().min(end - bytes.len());
            bytes.extend_from_slice(&plaintext[..size]);
            size
        };
        if session.has_plaintext() || session.has_deferred() {
            let cost = if session.has_plaintext() {
                session.drain(take);
                0
            } else {
                session.decrypt_deferred(take)?;
                DEFERRED_COST
            };
            // Reports pending input, since the socket was not read here and may have become readable.
            return Ok(Some(Arrived { size: bytes.len() - start, is_full: false, is_pending: true, cost }));
        }
        if session.is_closed_by_peer() {
            return Ok(None);
        }
        let wanted = size_max.max(RECORD_SIZE_MAX);
        let received = with_scratch(wanted, |ciphertext| {
            let size = backend.recv(self.socket.as_fd(), ciphertext, wanted)?;
            session.decrypt_bounded(ciphertext, take).map(|()| size)
        })?;
        let is_pending = session.has_plaintext() || session.has_deferred() || session.is_closed_by_peer();
        Ok((received > 0).then_some(Arrived {
            size: bytes.len() - start,
            is_full: received == wanted,
            is_pending,
            cost: if session.has_deferred() { DEFERRED_COST } else { received },
        }))
    }

    /// Whether encrypted bytes wait for the socket.
    pub fn has_unsent(&self) -> bool {
        self.tls.as_ref().is_some_and(|session| session.has_unsent())
    }

    /// Whether the handshake has left buffered input that the socket will not report.
    pub fn has_pending(&self) -> bool {
        self.tls.as_ref().is_some_and(|session| session.has_plaintext() || session.is_closed_by_peer())
    }

    /// Sends a pending alert or `close_notify` unless that would block, and closes the socket.
    pub fn close<B: Backend>(self, backend: &mut B) {
        if let Some(mut session) = self.tls {
            session.close(&mut Sender { backend, socket: self.socket.as_fd() });
        }
    }
}

impl From<OwnedFd> for Transport {
    fn from(socket: OwnedFd) -> Self {
        Self { socket, tls: None }
    }
}

/// Lends the loop's scratch buffer, empty and with at least this capacity.
pub fn with_scratch<T>(capacity: usize, work: impl FnOnce(&mut BytesMut) -> T) -> T {
    SCRATCH.with_borrow_mut(|scratch| {
        scratch.clear();
        scratch.reserve(capacity);
        work(scratch)
    })
}

/// Adapts a socket to `Write` for the TLS session.
pub struct Sender<'a, B> {
    pub backend: &'a mut B,
    pub socket: BorrowedFd<'a>,
}

impl<B: Backend> Write for Sender<'_, B> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.backend.send(self.socket, slices, false)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
