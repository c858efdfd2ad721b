//! Remembers which clients of unsupported protocol versions the node has logged, in a fixed amount of memory.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const SLOTS_COUNT: usize = 1024;
const PROBES_COUNT: usize = 8;

/// A hash set that forgets an entry when its neighbourhood is full. That client is then logged again.
pub struct OldClients(Box<[AtomicU64]>);

impl Default for OldClients {
    fn default() -> Self {
        Self((0..SLOTS_COUNT).map(|_| AtomicU64::new(0)).collect())
    }
}

impl OldClients {
    /// Returns whether the client is new.
    pub fn insert(&self, client: impl Hash) -> bool {
        let mut hasher = DefaultHasher::new();
        client.hash(&mut hasher);
        let hash = hasher.finish().max(1);
        let slots = &self.0[hash as usize % (SLOTS_COUNT - PROBES_COUNT)..][..PROBES_COUNT];
        let slot = slots.iter().find(|slot| [0, hash].contains(&slot.load(Relaxed)));
        slot.unwrap_or(&slots[0]).swap(hash, Relaxed) != hash
    }
}
