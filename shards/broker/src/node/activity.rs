//! Counts the disk operations of a log dir that begin and end, for the watchdog (`health/watchdog.rs`).
//!
//! Only operations on worker threads are counted, at two atomic additions each. An inline append costs
//! nothing here: if it hangs, its shard's turn does not end.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

#[derive(Clone, Copy)]
pub enum Operation {
    /// Any change of a file or directory.
    Write,
    /// Counted separately, since the page cache still takes writes when the device hangs.
    Sync,
    /// A job in a *File* queue, from its submission on. It may wait behind an operation that is not counted.
    Job,
}

#[derive(Default, Debug)]
pub struct DirActivity {
    counts: [Counts; 3],
    is_suspect: AtomicBool,
}

/// The completed operations in the high half, and those in flight in the low half.
#[derive(Default, Debug)]
#[repr(align(128))]
struct Counts(AtomicU64);

/// An operation, which completes when this is dropped.
pub struct InFlight {
    activity: Arc<DirActivity>,
    operation: Operation,
    is_progress: bool,
}

impl DirActivity {
    #[must_use]
    pub fn begin(self: &Arc<Self>, operation: Operation) -> InFlight {
        self.counts[operation as usize].0.fetch_add(1, Relaxed);
        InFlight { activity: Arc::clone(self), operation, is_progress: true }
    }

    /// A number that changes with every completion; `None` while no operation is in flight.
    #[must_use]
    pub fn progress(&self, operation: Operation) -> Option<u64> {
        let completed = |operation: Operation| self.counts[operation as usize].0.load(Relaxed) >> 32;
        // A job may take long on a disk that works, which the watchdog's probe shows with a sync.
        let of_others = if matches!(operation, Operation::Job) { completed(Operation::Sync) } else { 0 };
        (self.in_flight_count(operation) > 0).then(|| completed(operation) + of_others)
    }

    #[must_use]
    pub fn in_flight_count(&self, operation: Operation) -> u32 {
        self.counts[operation as usize].0.load(Relaxed) as u32
    }

    /// Whether the disk may hang, so that no shard should append to it inline.
    #[inline]
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        self.is_suspect.load(Relaxed)
    }

    pub(crate) fn set_suspect(&self, is_suspect: bool) {
        if self.is_suspect() != is_suspect {
            self.is_suspect.store(is_suspect, Relaxed);
        }
    }
}

impl InFlight {
    /// For an operation that can hang, but whose completion does not show that the disk works.
    #[must_use]
    pub fn without_progress(mut self) -> Self {
        self.is_progress = false;
        self
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let change = (u64::from(self.is_progress) << 32).wrapping_sub(1);
        self.activity.counts[self.operation as usize].0.fetch_add(change, Relaxed);
    }
}
