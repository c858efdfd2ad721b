//! Bugs that Apache Kafka has had, injected one at a time to show that the simulator finds them
//! (`tests/sim/tests/cluster/bugs.rs`).
//!
//! Only a build with the feature `bugs` has them; in any other [`is_injected`] is the constant `false`, and
//! the guarded code is compiled out.

#[cfg(all(feature = "bugs", not(debug_assertions)))]
compile_error!("the feature `bugs` is for the simulator, never for a release");

#[cfg(feature = "bugs")]
thread_local! {
    /// The bug injected into the nodes of this thread.
    pub static INJECTED: std::cell::Cell<&'static str> = const { std::cell::Cell::new("") };
}

/// Whether the bug with this Jira or KIP id is injected.
#[cfg(feature = "bugs")]
#[must_use]
pub fn is_injected(bug: &str) -> bool {
    INJECTED.get() == bug
}

/// Always false without the `bugs` feature.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
#[must_use]
pub const fn is_injected(_bug: &str) -> bool {
    false
}
