//! Tests keys that collide under the fixed seed. It needs its own process, because the seed is global.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use protocol::Uuid;
use protocol::map::{Seeded, seed_maps};

/// Returns ids that all collide: this constant from the hasher's source makes its product zero.
fn ids() -> impl Iterator<Item = Uuid> {
    let zero = 0xc0ac_29b7_c97c_50dd_u64.to_le_bytes();
    (0..1_000_u64).map(move |n| {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&n.to_ne_bytes());
        id[8..].copy_from_slice(&zero);
        Uuid(id)
    })
}

#[test]
fn colliding_keys_are_spread_once_the_maps_are_seeded() {
    let hashes = |state: Seeded| ids().map(|id| state.hash_one(id)).collect::<BTreeSet<_>>().len();
    assert_eq!(hashes(Seeded::default()), 1);
    seed_maps(1);
    assert_eq!(hashes(Seeded::default()), 1_000);
}
