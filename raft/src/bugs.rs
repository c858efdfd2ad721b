//! Bugs that Apache Kafka has had, put back one at a time to show that the simulator finds them (`tests/sim/tests/cluster/bugs.rs`).
//!
//! Only a build with the feature `bugs` has them; in any other [`is_back`] is the constant `false`, and what it guards is not there.

#[cfg(all(feature = "bugs", not(debug_assertions)))]
compile_error!("the feature `bugs` is for the simulator, never for a release");

#[cfg(feature = "bugs")]
thread_local! {
    /// The bug that the nodes of this thread have.
    pub static BACK: std::cell::Cell<&'static str> = const { std::cell::Cell::new("") };
}

/// Whether the bug of that issue or KIP is put back.
#[cfg(feature = "bugs")]
#[must_use]
pub fn is_back(bug: &str) -> bool {
    BACK.get() == bug
}

/// No bug is put back.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
#[must_use]
pub const fn is_back(_bug: &str) -> bool {
    false
}
