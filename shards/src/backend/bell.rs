//! A core's *bell*: the signal with which a thread wakes a sleeping core after queuing work for it.
//!
//! The receiver announces its sleep, checks for work again, and sleeps. The sender enqueues its message and
//! then checks whether the receiver sleeps. Both have a full fence between the two steps, so one of them sees
//! the other.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use protocol::Mono;

use crate::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering, fence};
use crate::sys::wait;

/// A core's wake-up signal, shared by all senders. The core writes it in every turn, so it is aligned to
/// avoid false sharing.
#[repr(align(128))]
pub struct Bell {
    sleeping: AtomicBool,
    is_stuck: AtomicBool,
    /// When a thread last woke the core.
    rung_at: AtomicU64,
    event: OwnedFd,
    /// The core's io_uring descriptor, which other rings can message directly; -1 without io_uring.
    ring: AtomicI32,
}

impl Bell {
    /// A bell whose core is awake.
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            sleeping: AtomicBool::new(false),
            is_stuck: AtomicBool::new(false),
            rung_at: AtomicU64::new(0),
            event: wait::eventfd()?,
            ring: AtomicI32::new(-1),
        })
    }

    /// Announces that the core is about to sleep. The core must then check for work once more.
    pub fn begin_sleep(&self) {
        self.sleeping.store(true, Ordering::SeqCst);
        fence(Ordering::SeqCst);
    }

    /// Whether the watchdog has found the core stuck, so that no thread should wait for it.
    pub fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }

    pub fn set_stuck(&self, is_stuck: bool) {
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
    }

    /// Marks the core as awake.
    pub fn end_sleep(&self) {
        self.sleeping.store(false, Ordering::Relaxed);
    }

    /// Whether the caller must wake the core. True for at most one caller per sleep.
    pub fn must_wake(&self) -> bool {
        fence(Ordering::SeqCst);
        let is_first = self.sleeping.load(Ordering::Relaxed) && self.sleeping.swap(false, Ordering::SeqCst);
        if is_first {
            self.rung_at.store(crate::clock::mono().0, Ordering::Relaxed);
        }
        is_first
    }

    pub fn rung_at(&self) -> Mono {
        Mono(self.rung_at.load(Ordering::Relaxed))
    }

    /// Wakes the core if it sleeps. Cores themselves use `Backend::wake`.
    pub fn ring(&self) {
        if self.must_wake() {
            self.raise();
        }
    }

    /// Signals the eventfd, whether or not the core sleeps.
    pub fn raise(&self) {
        wait::raise(self.event.as_fd());
    }

    /// The eventfd that the core polls. A loop polls it edge-triggered and never reads it: each write is an
    /// edge, and the counter has 64 bits.
    pub fn event(&self) -> BorrowedFd<'_> {
        self.event.as_fd()
    }

    /// The descriptor of the core's io_uring, if it has one.
    pub fn ring_fd(&self) -> Option<i32> {
        let fd = self.ring.load(Ordering::Relaxed);
        (fd >= 0).then_some(fd)
    }

    /// Publishes the descriptor of the core's io_uring, so that other cores can wake it through the ring.
    pub fn set_ring_fd(&self, fd: i32) {
        self.ring.store(fd, Ordering::Relaxed);
    }
}
