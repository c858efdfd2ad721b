//! A list to which any thread adds and which one core empties: the base of its inbox and of its completed
//! file operations. The core checks a flag first, so an empty list costs it no lock.
//!
//! Invariant: a sender pushes, sets the flag and then rings the bell. The core clears the flag before it
//! takes the list, and checks the flag between [`Bell::begin_sleep`] and its sleep.

use std::sync::{Arc, PoisonError};

use crate::backend::Bell;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Mutex, MutexGuard};

pub struct Mailbox<T> {
    list: Mutex<Vec<T>>,
    any: AtomicBool,
    bell: Arc<Bell>,
}

impl<T> Mailbox<T> {
    /// Creates an empty mailbox for the core that `bell` wakes.
    pub fn new(bell: Arc<Bell>) -> Self {
        Self { list: Mutex::new(Vec::new()), any: AtomicBool::new(false), bell }
    }

    /// Queues an item and wakes the core.
    pub fn put(&self, item: T) {
        self.queued().push(item);
        self.any.store(true, Ordering::Release);
        self.bell.ring();
    }

    /// Whether an item is queued.
    pub fn any(&self) -> bool {
        self.any.load(Ordering::Acquire)
    }

    /// Appends the queued items to `into`. If that is empty, the two lists are just swapped.
    pub fn take(&self, into: &mut Vec<T>) {
        if self.any.swap(false, Ordering::AcqRel) {
            let mut list = self.queued();
            if into.is_empty() {
                std::mem::swap(&mut *list, into);
            } else {
                into.append(&mut list);
            }
        }
    }

    /// Locks the list, to change or remove items. The core would not notice an added one.
    pub fn queued(&self) -> MutexGuard<'_, Vec<T>> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn bell(&self) -> &Bell {
        &self.bell
    }
}
