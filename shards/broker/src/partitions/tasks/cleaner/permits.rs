//! The permits that bound the compactions of a node to `log.cleaner.threads`. Shard 0 grants them to shards,
//! regardless of which logs they compact.
//!
//! Invariant: requests are granted in their order, so no shard starves.

use std::collections::VecDeque;

use crate::messages::ids::CoreId;

#[derive(Default)]
pub(super) struct Permits {
    /// Above the limit only after the limit was lowered.
    granted_count: usize,
    /// A shard requests no more permits than the limit.
    pending: VecDeque<CoreId>,
}

impl Permits {
    pub fn request(&mut self, from: CoreId) {
        self.pending.push_back(from);
    }

    pub fn release(&mut self) {
        self.granted_count = self.granted_count.checked_sub(1).expect("only a granted permit is released");
    }

    /// The shard that gets the next permit, if one is free.
    pub fn grant(&mut self, count_max: usize) -> Option<CoreId> {
        let next = self.pending.pop_front_if(|_| self.granted_count < count_max)?;
        self.granted_count += 1;
        Some(next)
    }
}
