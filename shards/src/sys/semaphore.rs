//! A counting semaphore. Posting takes no lock, and makes a system call only if a thread waits.

use std::cell::UnsafeCell;
use std::mem;

/// Boxed, since it must not move.
pub struct Semaphore(Box<UnsafeCell<libc::sem_t>>);

// SAFETY: a POSIX semaphore is made to be used by several threads.
unsafe impl Sync for Semaphore {}

impl Semaphore {
    pub fn new() -> Self {
        // SAFETY: an all-zero sem_t is valid memory for sem_init.
        let semaphore = Box::new(UnsafeCell::new(unsafe { mem::zeroed() }));
        // SAFETY: no other thread has it yet. With a count of 0 the call cannot fail.
        unsafe { libc::sem_init(semaphore.get(), 0, 0) };
        Self(semaphore)
    }

    pub fn post(&self) {
        // SAFETY: it is initialized.
        unsafe { libc::sem_post(self.0.get()) };
    }

    pub fn wait(&self) {
        // SAFETY: it is initialized. The call fails only if a signal interrupts it.
        while unsafe { libc::sem_wait(self.0.get()) } != 0 {}
    }
}

impl Drop for Semaphore {
    fn drop(&mut self) {
        // SAFETY: it is initialized, and no thread borrows it.
        unsafe { libc::sem_destroy(self.0.get()) };
    }
}
