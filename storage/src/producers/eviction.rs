//! Evicts the quarter of the producers that have been idle the longest, once a partition has
//! `corelog.producers.max`. Those with an open transaction, or a batch that could still be rolled back, stay.
//!
//! Each new producer sweeps a few chunks, so the cost of an append does not grow with the table. While those
//! chunks have no idle producer, the table exceeds the limit by one entry for each thousand that it passes.

use protocol::{ProducerId, Timestamp};

use super::table::ProducerTable;
use super::{ProducerEntry, Producers};

/// In a larger table the quartile is estimated from this many producers.
const SAMPLE_COUNT: usize = 1024;
const CHUNKS_COUNT: usize = 8;

/// A sweep over the table that has begun.
#[derive(Clone, Copy, Debug)]
pub(super) struct Eviction {
    /// Producers whose last batch is newer stay.
    idle_last: Timestamp,
    from: ProducerId,
}

impl Producers {
    /// Makes room for a new producer.
    #[cold]
    pub(super) fn evict_idle_producers(&mut self) {
        self.eviction = self.eviction.or_else(|| self.begin_eviction());
        let count = self.entries.count();
        for _ in 0..CHUNKS_COUNT {
            let Some(Eviction { idle_last, from }) = self.eviction else { break };
            let is_due = |id, entry: &ProducerEntry| {
                entry.txn_first.is_none()
                    && entry.last_timestamp <= idle_last
                    && self.undo.iter().all(|planned| planned.producer_id != id)
            };
            let next = self.entries.sweep_chunk(from, is_due);
            self.displaced.forget_unknown(from, next, &self.entries);
            self.eviction = next.map(|from| Eviction { idle_last, from });
        }
        self.dropped_count += (count - self.entries.count()) as u64;
    }

    fn begin_eviction(&self) -> Option<Eviction> {
        let mut times = Vec::from_iter(self.entries.sample(SAMPLE_COUNT).map(|entry| entry.last_timestamp));
        times.sort_unstable();
        Some(Eviction { idle_last: *times.get(times.len() / 4)?, from: ProducerTable::START })
    }
}
