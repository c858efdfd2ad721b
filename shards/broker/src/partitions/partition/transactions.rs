//! The transactions that are open in a partition, and those of them that are in doubt.

use protocol::client::describe_producers::ProducerState;
use protocol::{Offset, ProducerId};
use storage::batch::BatchInfo;
use storage::producers::ProducerEntry;

use super::Partition;

impl Partition {
    /// Whether a batch is part of a transaction that is not open here.
    #[must_use]
    pub fn needs_verification(&self, info: &BatchInfo) -> bool {
        info.transactional
            && info.producer_id.0 >= 0
            && !self.log.producers().has_ongoing(info.producer_id, info.producer_epoch)
    }

    /// Whether the partition's producer state has a newer producer epoch than the batch.
    pub(in crate::partitions) fn has_fenced(&self, info: &BatchInfo) -> bool {
        let known = self.log.producers().get(info.producer_id);
        known.is_some_and(|entry| info.producer_epoch < entry.epoch)
    }

    /// Marks all open transactions as in doubt, since their coordinators may not know them.
    pub fn mark_in_doubt(&mut self) {
        let ongoing = self.log.producers().ongoing();
        self.in_doubt = ongoing.map(|transaction| (transaction.producer_id, transaction.first)).collect();
    }

    /// Whether the producer's open transaction still waits for its coordinator's decision.
    #[must_use]
    pub fn is_in_doubt(&self, producer: ProducerId) -> bool {
        let first = self.in_doubt.get(&producer);
        first.is_some_and(|first| {
            self.log.producers().get(producer).is_some_and(|entry| entry.txn_first == Some(*first))
        })
    }

    /// The producer states for DescribeProducers.
    #[must_use]
    pub fn producers(&self) -> Vec<ProducerState> {
        let of = |(id, entry): (ProducerId, &ProducerEntry)| ProducerState {
            producer_id: id.0,
            producer_epoch: i32::from(entry.epoch.0),
            last_sequence: entry.last_sequence(),
            last_timestamp: entry.last_timestamp.0,
            coordinator_epoch: entry.coordinator_epoch,
            current_txn_start_offset: entry.txn_first.unwrap_or(Offset::NONE).0,
        };
        self.log.producers().iter().map(of).collect()
    }
}
