//! The hasher of all our maps. A client that knows the seed can choose colliding keys, and one request full
//! of them stalls a shard for a minute. So a node draws a random seed at startup. Otherwise the seed is
//! fixed, so that a simulation iterates over its maps in the same order every time.
//!
//! Hashes are equal on all shards of a node, and differ after a restart.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::OnceLock;

use foldhash::SharedSeed;
use foldhash::fast::{FoldHasher, SeedableRandomState};

use crate::Rng;

/// A hash map with the process's seed.
pub type Map<K, V> = HashMap<K, V, Seeded>;
/// A hash set with the process's seed.
pub type Set<K> = HashSet<K, Seeded>;

static SEED: OnceLock<(u64, SharedSeed)> = OnceLock::new();

/// Seeds the maps of this process. Call it once, before any map is created: older maps keep the fixed seed.
pub fn seed_maps(seed: u64) {
    let mut rng = Rng::new(seed);
    let _ = SEED.set((rng.next_u64(), SharedSeed::from_u64(rng.next_u64())));
}

#[derive(Clone, Debug)]
pub struct Seeded(SeedableRandomState);

impl Default for Seeded {
    fn default() -> Self {
        // Both parts of the seed are random. If one is known, some keys collide for every value of the other.
        Self(match SEED.get() {
            Some((own, shared)) => SeedableRandomState::with_seed(*own, shared),
            None => SeedableRandomState::fixed(),
        })
    }
}

impl BuildHasher for Seeded {
    type Hasher = FoldHasher<'static>;

    fn build_hasher(&self) -> Self::Hasher {
        self.0.build_hasher()
    }
}
