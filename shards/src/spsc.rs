//! A bounded, lock-free, single-producer single-consumer queue.
//!
//! Invariants:
//! - `head <= tail <= head + capacity`; slots in `head..tail` hold a value, all others none;
//! - only the receiver moves `head`, only the sender moves `tail`, and each end exists once.

use std::mem::MaybeUninit;
use std::sync::Arc;

use crate::sync::UnsafeCell;
use crate::sync::atomic::{AtomicUsize, Ordering};

/// Prevents false sharing between the sender's and the receiver's index.
#[repr(align(128))]
struct CachePadded<T>(T);

struct Shared<T> {
    head: CachePadded<AtomicUsize>,
    tail: CachePadded<AtomicUsize>,
    slots: Box<[UnsafeCell<MaybeUninit<T>>]>,
}

// SAFETY: a slot is touched by the sender before `tail` passes it and by the receiver after, never by both.
unsafe impl<T: Send> Sync for Shared<T> {}
// SAFETY: the values travel between threads, which `T: Send` allows.
unsafe impl<T: Send> Send for Shared<T> {}

pub struct Sender<T> {
    shared: Arc<Shared<T>>,
    tail: usize,
    /// The last value loaded from `head`.
    head_seen: usize,
}

pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    head: usize,
    /// The last value loaded from `tail`.
    tail_seen: usize,
}

/// A queue of `capacity` values, a power of two. Its memory is on the calling thread's NUMA node.
pub fn channel<T: Send>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    assert!(capacity.is_power_of_two());
    let mut slots: Box<[_]> = (0..capacity).map(|_| UnsafeCell::new(MaybeUninit::<T>::uninit())).collect();
    // The kernel places a page at its first write, which would otherwise be the sender's. The compiler must
    // not replace this write by an allocation of untouched zero pages.
    std::hint::black_box(&mut slots).fill_with(|| UnsafeCell::new(MaybeUninit::zeroed()));
    let shared = Arc::new(Shared {
        head: CachePadded(AtomicUsize::new(0)),
        tail: CachePadded(AtomicUsize::new(0)),
        slots,
    });
    (Sender { shared: shared.clone(), tail: 0, head_seen: 0 }, Receiver { shared, head: 0, tail_seen: 0 })
}

impl<T> Shared<T> {
    fn slot(&self, index: usize) -> *mut MaybeUninit<T> {
        self.slots[index & (self.slots.len() - 1)].get()
    }
}

impl<T: Send> Sender<T> {
    pub fn is_full(&mut self) -> bool {
        if self.tail.wrapping_sub(self.head_seen) == self.shared.slots.len() {
            self.head_seen = self.shared.head.0.load(Ordering::Acquire);
        }
        self.tail.wrapping_sub(self.head_seen) == self.shared.slots.len()
    }

    /// Enqueues a value, or returns it if the queue is full.
    pub fn push(&mut self, value: T) -> Result<(), T> {
        if self.is_full() {
            return Err(value);
        }
        // SAFETY: the slot at `tail` is outside `head..tail`, so the receiver does not touch it.
        unsafe { (*self.shared.slot(self.tail)).write(value) };
        self.tail = self.tail.wrapping_add(1);
        self.shared.tail.0.store(self.tail, Ordering::Release);
        Ok(())
    }
}

impl<T: Send> Receiver<T> {
    pub fn pop(&mut self) -> Option<T> {
        if self.is_empty() {
            return None;
        }
        // SAFETY: the slot at `head` is inside `head..tail`, so it holds a value and the sender does not
        // touch it.
        let value = unsafe { (*self.shared.slot(self.head)).assume_init_read() };
        self.head = self.head.wrapping_add(1);
        self.shared.head.0.store(self.head, Ordering::Release);
        Some(value)
    }

    pub fn is_empty(&mut self) -> bool {
        if self.head == self.tail_seen {
            self.tail_seen = self.shared.tail.0.load(Ordering::Acquire);
        }
        self.head == self.tail_seen
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        let mut head = *self.head.0.get_mut();
        let tail = *self.tail.0.get_mut();
        while head != tail {
            // SAFETY: both ends are gone, and slots in `head..tail` hold values.
            unsafe { (*self.slot(head)).assume_init_drop() };
            head = head.wrapping_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_is_fifo_and_bounded() {
        let (mut sender, mut receiver) = channel(4);
        for round in 0..10 {
            for i in 0..4 {
                assert_eq!(sender.push(round * 4 + i), Ok(()));
            }
            assert_eq!(sender.push(99), Err(99));
            for i in 0..4 {
                assert_eq!(receiver.pop(), Some(round * 4 + i));
            }
            assert_eq!(receiver.pop(), None);
        }
    }

    #[test]
    fn queued_values_are_dropped_once_with_the_queue() {
        let value = Arc::new(());
        let (mut sender, mut receiver) = channel(8);
        for _ in 0..5 {
            sender.push(value.clone()).expect("the queue has capacity");
        }
        drop(receiver.pop());
        drop((sender, receiver));
        assert_eq!(Arc::strong_count(&value), 1);
    }

    #[test]
    fn two_threads_see_every_value_once() {
        let count = if cfg!(miri) { 200 } else { 100_000u64 };
        let (mut sender, mut receiver) = channel(64);
        let thread = std::thread::spawn(move || {
            for i in 0..count {
                let mut value = Box::new(i);
                while let Err(rejected) = sender.push(value) {
                    value = rejected;
                    std::thread::yield_now();
                }
            }
        });
        for i in 0..count {
            loop {
                if let Some(value) = receiver.pop() {
                    assert_eq!(*value, i);
                    break;
                }
                std::thread::yield_now();
            }
        }
        thread.join().expect("the sender ends");
    }
}
