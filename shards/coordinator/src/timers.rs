//! A set of keyed timers.
//!
//! Each key, such as a member's session or a rebalance phase, has at most one deadline.

use std::collections::{BTreeMap, BTreeSet};

use protocol::Mono;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Timers<K> {
    at: BTreeMap<K, Mono>,
    order: BTreeSet<(Mono, K)>,
}

impl<K: Ord + Clone> Timers<K> {
    /// Sets or replaces the key's deadline.
    pub fn set(&mut self, key: K, at: Mono) {
        if let Some(before) = self.at.insert(key.clone(), at) {
            if before == at {
                return;
            }
            self.order.remove(&(before, key.clone()));
        }
        self.order.insert((at, key));
    }

    pub fn cancel(&mut self, key: &K) {
        if let Some(at) = self.at.remove(key) {
            self.order.remove(&(at, key.clone()));
        }
    }

    #[must_use]
    pub fn get(&self, key: &K) -> Option<Mono> {
        self.at.get(key).copied()
    }

    /// The earliest deadline, or `Mono::NEVER`.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.order.first().map_or(Mono::NEVER, |(at, _)| *at)
    }

    /// The expired timers, earliest first.
    pub fn due(&self, now: Mono) -> impl Iterator<Item = &K> {
        self.order.iter().take_while(move |(at, _)| *at <= now).map(|(_, key)| key)
    }

    /// Removes and returns the earliest expired timer.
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
