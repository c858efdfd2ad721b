//! A pipelined connection of the generator: a ring of reusable requests, whose responses arrive in order.
//!
//! A slot holds a whole frame, which is written without a copy. The pipe does not decode frames.
//!
//! Invariants: slots are queued, written and completed in ring order; a slot is free once its response is
//! handled.

use std::io::{self, IoSlice};

use crate::generator::endpoint::{Endpoint, Socket};
use crate::sys::Epoll;

/// A frame that can be put on the wire.
pub trait Frame {
    /// The whole frame, including its size prefix.
    fn bytes(&self) -> &[u8];
}

/// A frame and when it was due.
#[derive(Debug)]
pub struct Slot<F> {
    pub frame: F,
    /// The start time for the request's latency.
    pub since: u64,
    /// A value for the caller's own use.
    pub mark: u64,
}

#[derive(Debug)]
pub struct Pipe<F> {
    socket: Socket,
    token: usize,
    slots: Vec<Slot<F>>,
    /// The slot whose response comes next.
    oldest: usize,
    /// The number of queued slots without a response.
    used: usize,
    /// The number of used slots that are fully written.
    written: usize,
    /// The bytes already written of the first incomplete slot.
    partly: usize,
    is_write_blocked: bool,
    input: Vec<u8>,
    filled: usize,
}

/// How many requests one system call writes at most.
const WRITE_COUNT_MAX: usize = 64;
/// The initial size of the receive buffer.
const INPUT_SIZE: usize = 256 * 1024;

impl<F: Frame> Pipe<F> {
    /// Connects, and registers the socket with `epoll`.
    pub fn connect(at: impl Into<Endpoint>, epoll: &Epoll, token: usize, frames: Vec<F>) -> io::Result<Self> {
        let socket = Socket::connect(&at.into())?;
        epoll.add(&socket.stream, token)?;
        let slots = frames.into_iter().map(|frame| Slot { frame, since: 0, mark: 0 }).collect();
        Ok(Self {
            socket,
            token,
            slots,
            oldest: 0,
            used: 0,
            written: 0,
            partly: 0,
            is_write_blocked: false,
            input: vec![0; INPUT_SIZE],
            filled: 0,
        })
    }

    /// The number of pending requests.
    #[must_use]
    pub fn used(&self) -> usize {
        self.used
    }

    /// Yields the start time of each pending request.
    pub fn waiting(&self) -> impl Iterator<Item = u64> {
        (0..self.used).map(|number| self.slots[(self.oldest + number) % self.slots.len()].since)
    }

    /// Queues the next free slot and returns it. The caller must fill in the frame before it flushes.
    pub fn queue(&mut self) -> Option<&mut Slot<F>> {
        if self.used == self.slots.len() {
            return None;
        }
        let at = (self.oldest + self.used) % self.slots.len();
        self.used += 1;
        Some(&mut self.slots[at])
    }

    /// Writes the queued requests until the socket buffer is full.
    pub fn flush(&mut self, epoll: &Epoll) -> io::Result<()> {
        while self.written < self.used {
            let count = (self.used - self.written).min(WRITE_COUNT_MAX);
            let mut buffers = [IoSlice::new(&[]); WRITE_COUNT_MAX];
            for (number, buffer) in buffers[..count].iter_mut().enumerate() {
                let at = (self.oldest + self.written + number) % self.slots.len();
                let skipped = if number == 0 { self.partly } else { 0 };
                *buffer = IoSlice::new(&self.slots[at].frame.bytes()[skipped..]);
            }
            let sent = match self.socket.write(&buffers[..count]) {
                Ok(sent) => sent,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return self.set_write_blocked(epoll, true);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            self.account(sent);
        }
        match self.socket.flush() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.set_write_blocked(epoll, true),
            flushed => flushed.and_then(|()| self.set_write_blocked(epoll, false)),
        }
    }

    fn account(&mut self, sent: usize) {
        self.partly += sent;
        while self.written < self.used {
            let at = (self.oldest + self.written) % self.slots.len();
            let size = self.slots[at].frame.bytes().len();
            if self.partly < size {
                break;
            }
            self.partly -= size;
            self.written += 1;
        }
    }

    fn set_write_blocked(&mut self, epoll: &Epoll, is_blocked: bool) -> io::Result<()> {
        if self.is_write_blocked != is_blocked {
            self.is_write_blocked = is_blocked;
            epoll.watch_writable(&self.socket.stream, self.token, is_blocked)?;
        }
        Ok(())
    }

    /// Reads once. Passes each complete response, without its size prefix, to `on_response` with its
    /// request's slot.
    pub fn receive(
        &mut self,
        mut on_response: impl FnMut(&mut Slot<F>, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let read = match self.socket.read(&mut self.input, self.filled) {
            Ok(read) => read,
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        self.filled += read;
        let mut at = 0;
        while let Some(prefix) = self.input[at..self.filled].first_chunk() {
            let size = usize::try_from(i32::from_be_bytes(*prefix)).unwrap_or(usize::MAX);
            if self.filled - at - 4 < size {
                self.reserve_input(size)?;
                break;
            }
            if self.written == 0 {
                return Err(io::Error::other("an answer to no request"));
            }
            on_response(&mut self.slots[self.oldest], &self.input[at + 4..][..size])?;
            self.oldest = (self.oldest + 1) % self.slots.len();
            self.used -= 1;
            self.written -= 1;
            at += 4 + size;
        }
        self.input.copy_within(at..self.filled, 0);
        self.filled -= at;
        Ok(())
    }

    fn reserve_input(&mut self, frame_size: usize) -> io::Result<()> {
        if frame_size > client::FRAME_SIZE_MAX {
            return Err(io::Error::other("an answer beyond all measure"));
        }
        if self.input.len() < frame_size + 4 {
            self.input.resize(frame_size + 4, 0);
        }
        Ok(())
    }
}
