//! What is due when, for one group.
//!
//! Each thing is due at most once. `K` says what: a member's session, the end of a rebalance.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Mono;

/// See the module's comment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Timers<K> {
    at: BTreeMap<K, Mono>,
    order: BTreeSet<(Mono, K)>,
}

impl<K: Ord + Clone> Timers<K> {
    /// Lets it be due at that time, and no longer at another.
    pub fn set(&mut self, key: K, at: Mono) {
        if let Some(before) = self.at.insert(key.clone(), at) {
            if before == at {
                return;
            }
            self.order.remove(&(before, key.clone()));
        }
        self.order.insert((at, key));
    }

    /// It is no longer due.
    pub fn cancel(&mut self, key: &K) {
        if let Some(at) = self.at.remove(key) {
            self.order.remove(&(at, key.clone()));
        }
    }

    /// When it is due.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<Mono> {
        self.at.get(key).copied()
    }

    /// When the first of them is due; never, if there is none.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.order.first().map_or(Mono::NEVER, |(at, _)| *at)
    }

    /// Takes out the first that is due.
    pub fn pop(&mut self, now: Mono) -> Option<K> {
        if self.deadline() > now {
            return None;
        }
        let (_, key) = self.order.pop_first()?;
        self.at.remove(&key);
        Some(key)
    }
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self { at: BTreeMap::new(), order: BTreeSet::new() }
    }
}
