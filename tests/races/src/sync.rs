//! loom's types behind the interface of the standard library's. A test can weaken the ordering on one line of
//! the product, to show that its model depends on it.
//!
//! loom runs all threads of a model on the test's own, so they share its thread-locals.

use std::cell::Cell;
use std::panic::Location;
use std::sync::atomic::Ordering::{self, Relaxed};

pub use loom::sync::{Mutex, MutexGuard};

thread_local! {
    /// The end of a path, and a line of that file. An operation there is relaxed, and a fence does nothing.
    pub static WEAKENED: Cell<Option<(&'static str, u32)>> = const { Cell::new(None) };
    /// Two accesses to an [`UnsafeCell`] were not ordered.
    pub static HAS_DATA_RACE: Cell<bool> = const { Cell::new(false) };
}

#[track_caller]
fn effective(ordering: Ordering) -> Ordering {
    let caller = Location::caller();
    match WEAKENED.get() {
        Some((path, line)) if caller.line() == line && caller.file().ends_with(path) => Relaxed,
        _ => ordering,
    }
}

/// Counts its accesses twice: exactly, and in a relaxed atomic. loom lets an access load an old count exactly
/// if the previous access does not happen before it. loom's own cell would panic in the middle of a model.
pub struct UnsafeCell<T> {
    value: std::cell::UnsafeCell<T>,
    accesses_count: Cell<usize>,
    visible_count: loom::sync::atomic::AtomicUsize,
}

impl<T> UnsafeCell<T> {
    pub fn new(value: T) -> Self {
        Self { value: value.into(), accesses_count: Cell::new(0), visible_count: Default::default() }
    }

    pub fn get(&self) -> *mut T {
        if self.visible_count.load(Relaxed) != self.accesses_count.get() {
            HAS_DATA_RACE.set(true);
        }
        self.accesses_count.update(|count| count + 1);
        self.visible_count.store(self.accesses_count.get(), Relaxed);
        self.value.get()
    }
}

pub mod atomic {
    pub use std::sync::atomic::Ordering;

    use super::effective;

    #[track_caller]
    pub fn fence(ordering: Ordering) {
        if effective(ordering) != Ordering::Relaxed {
            loom::sync::atomic::fence(ordering);
        }
    }

    macro_rules! atomic {
        ($name:ident, $value:ty) => {
            #[derive(Default)]
            pub struct $name {
                inner: loom::sync::atomic::$name,
                copy: $value,
            }

            impl $name {
                pub fn new(value: $value) -> Self {
                    Self { inner: loom::sync::atomic::$name::new(value), copy: value }
                }

                #[track_caller]
                pub fn load(&self, ordering: Ordering) -> $value {
                    self.inner.load(effective(ordering))
                }

                /// A swap that acquires nothing. loom leaves a plain store unordered against another thread's
                /// swap that has not read it, and so lets that swap overwrite it, which no CPU does.
                #[track_caller]
                pub fn store(&self, value: $value, ordering: Ordering) {
                    let is_relaxed = effective(ordering) == Ordering::Relaxed;
                    self.inner.swap(value, if is_relaxed { Ordering::Relaxed } else { Ordering::Release });
                }

                #[track_caller]
                pub fn swap(&self, value: $value, ordering: Ordering) -> $value {
                    self.inner.swap(value, effective(ordering))
                }

                /// Only for reading: it returns a copy.
                pub fn get_mut(&mut self) -> &mut $value {
                    self.copy = self.inner.load(Ordering::Relaxed);
                    &mut self.copy
                }
            }
        };
    }

    atomic!(AtomicBool, bool);
    atomic!(AtomicI32, i32);
    atomic!(AtomicU64, u64);
    atomic!(AtomicUsize, usize);

    impl AtomicU64 {
        #[track_caller]
        pub fn fetch_or(&self, bits: u64, ordering: Ordering) -> u64 {
            self.inner.fetch_or(bits, effective(ordering))
        }
    }
}
