//! The topics whose cached entries still have earlier configs, after a change of many topics or of a default.
//!
//! Each step resolves one of them. A request resolves its own topics first, so none sees an earlier config.

use protocol::{Set, Uuid};

/// The ids of the stale topics.
#[derive(Default)]
pub struct StaleTopics {
    ids: Set<Uuid>,
    /// Has every element of `ids`, and those that were removed out of turn.
    order: Vec<Uuid>,
}

impl StaleTopics {
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub fn extend(&mut self, ids: impl Iterator<Item = Uuid>) {
        self.order.extend(ids.filter(|id| self.ids.insert(*id)));
    }

    /// The topic to resolve next.
    pub fn first(&mut self) -> Option<Uuid> {
        while self.order.pop_if(|id| !self.ids.contains(id)).is_some() {}
        self.order.last().copied()
    }

    /// Returns whether the topic was stale.
    pub fn remove(&mut self, id: Uuid) -> bool {
        let was_stale = self.ids.remove(&id);
        if self.ids.is_empty() {
            *self = Self::default();
        }
        was_stale
    }
}
