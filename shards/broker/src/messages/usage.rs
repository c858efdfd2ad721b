//! Which partitions a connection has used, so that the watchdog can tell whether closing it does harm.
//!
//! A client sends the requests of a closed connection again. For a partition that has another leader by then,
//! that is a failover as Kafka has it. For one that has not, it duplicates records. The shard of the
//! connection may be stuck when this has to be decided, so it keeps the answer in atomics.
//!
//! Invariants:
//! - a partition is recorded before the request has any effect on it;
//! - no request starts from a connection that is cut.

use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use super::ids::PartitionKey;

const CHUNKS_COUNT: usize = 16;
const CHUNK_WORDS_COUNT: usize = 64;

/// Shared by a connection's shard and the quorum's core.
#[derive(Default, Debug)]
pub struct Usage {
    repeatable: PartitionSet,
    unrepeatable: PartitionSet,
    is_cut: AtomicBool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// A read, or a transaction marker.
    Repeatable,
    /// The request must be neither lost nor executed twice.
    Unrepeatable,
}

/// Where the partitions of a broker with a stuck shard are led now.
#[derive(Default, Debug)]
pub struct Handover {
    /// Another broker leads them, and this one is out of their ISR.
    pub moved: PartitionSet,
    /// This broker still leads them.
    pub kept: PartitionSet,
}

/// A bit for each 16-bit hash of a partition. A topic's partitions are neighbours, so most sets allocate one
/// chunk of 512 bytes. A collision can only leave a connection open, or close one that does no harm.
#[derive(Default, Debug)]
pub struct PartitionSet([OnceLock<Box<[AtomicU64; CHUNK_WORDS_COUNT]>>; CHUNKS_COUNT]);

impl Usage {
    #[inline]
    pub fn record(&self, key: PartitionKey, access: Access) {
        match access {
            Access::Repeatable => self.repeatable.insert(key),
            Access::Unrepeatable => self.unrepeatable.insert(key),
        }
    }

    /// Whether the watchdog has closed the connection. The bytes that had arrived can still be read.
    #[inline]
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.is_cut.load(Relaxed)
    }
}

impl PartialEq for Usage {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Usage {}

impl Handover {
    /// Cuts a connection if its client has a new leader to find, and has changed no partition that stays
    /// here. Returns whether the caller must close it.
    pub fn maybe_cut(&self, usage: &Usage) -> bool {
        let has_moved =
            self.moved.intersects(&usage.repeatable) || self.moved.intersects(&usage.unrepeatable);
        let is_cut = (has_moved || self.kept.is_empty()) && !self.kept.intersects(&usage.unrepeatable);
        usage.is_cut.fetch_or(is_cut, Relaxed);
        is_cut
    }
}

impl PartitionSet {
    #[inline]
    pub fn insert(&self, key: PartitionKey) {
        let bit = usize::from(key.mixed() as u16);
        let chunk = self.0[bit / 64 / CHUNK_WORDS_COUNT]
            .get_or_init(|| Box::new([const { AtomicU64::new(0) }; CHUNK_WORDS_COUNT]));
        let word = &chunk[bit / 64 % CHUNK_WORDS_COUNT];
        let mask = 1 << (bit % 64);
        if word.load(Relaxed) & mask == 0 {
            word.fetch_or(mask, Relaxed);
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|chunk| chunk.get().is_none())
    }

    fn intersects(&self, other: &Self) -> bool {
        let mut chunks = self.0.iter().zip(&other.0).filter_map(|(own, other)| own.get().zip(other.get()));
        chunks.any(|(own, other)| {
            own.iter().zip(other.iter()).any(|(own, other)| own.load(Relaxed) & other.load(Relaxed) != 0)
        })
    }
}

const _: () = assert!(CHUNKS_COUNT * CHUNK_WORDS_COUNT * 64 == 1 << 16);

#[cfg(test)]
mod tests {
    use protocol::{PartitionIndex, Uuid};

    use super::Access::{Repeatable, Unrepeatable};
    use super::*;

    #[test]
    fn connection_is_cut_only_if_a_retry_reaches_no_partition_that_stays() {
        let [moved, kept] =
            [0, 1].map(|index| PartitionKey { topic: Uuid([7; 16]), partition: PartitionIndex(index) });
        let cases: [(&[_], _); 6] = [
            (&[(moved, Unrepeatable)], true),
            (&[(moved, Repeatable), (kept, Repeatable)], true),
            (&[(moved, Unrepeatable), (kept, Unrepeatable)], false),
            (&[(kept, Unrepeatable)], false),
            (&[(kept, Repeatable)], false),
            (&[], false),
        ];
        let handover = Handover::default();
        handover.moved.insert(moved);
        assert!(handover.maybe_cut(&Usage::default()), "a broker that leads nothing keeps no connection");
        handover.kept.insert(kept);
        for (uses, expected) in cases {
            let usage = Usage::default();
            uses.iter().for_each(|(key, access)| usage.record(*key, *access));
            assert_eq!((handover.maybe_cut(&usage), usage.is_cut()), (expected, expected), "{uses:?}");
        }
    }
}
