//! The clock that retention uses. It is the wall clock, unless the node's supervisor suspects that the wall
//! clock is wrong and has capped the time (a retention hold). Everything else, including new timestamps, uses
//! the wall clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use protocol::{Now, Timestamp};

/// Clones share the limit.
#[derive(Clone, Debug)]
pub struct RetentionHold(Arc<AtomicI64>);

impl Default for RetentionHold {
    fn default() -> Self {
        Self(Arc::new(AtomicI64::new(i64::MAX)))
    }
}

impl RetentionHold {
    /// `None` ends the hold.
    pub fn set(&self, limit: Option<Timestamp>) {
        self.0.store(limit.map_or(i64::MAX, |limit| limit.0), Ordering::Relaxed);
    }

    #[must_use]
    pub fn apply(&self, now: Now) -> Now {
        Now { wall: Timestamp(now.wall.0.min(self.0.load(Ordering::Relaxed))), ..now }
    }
}
