//! What the coordinators ask about the transactions that are open in a partition.

use std::sync::Arc;

use coordinator::messages::{Kind, Marker, OpenTransaction};
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId, Timestamp};
use storage::batch::{self, BatchInfo};
use storage::producers::Origin;

use super::Table;
use super::state::Entry;
use crate::error;
use crate::messages::ids::PartitionKey;
use crate::partitions::partition::Role;

impl Table {
    /// Whether a producer has a transaction open in a partition, in that epoch.
    pub fn has_transaction(&mut self, key: PartitionKey, producer: ProducerId, epoch: ProducerEpoch) -> bool {
        self.get(key).is_some_and(|partition| partition.log.producers().has_ongoing(producer, epoch))
    }

    /// Marks the open transactions of every partition as in doubt after a change of coordinator.
    pub fn mark_all_in_doubt(&mut self) {
        for partition in self.entries.values_mut().filter_map(Entry::open) {
            partition.mark_in_doubt();
            if !partition.in_doubt.is_empty() && matches!(partition.role, Role::Leader(_)) {
                self.in_doubt.push(partition.key);
            }
        }
    }

    /// The transactions of a partition that are in doubt, each with the marker that would abort it.
    pub fn transactions_in_doubt(&mut self, key: PartitionKey) -> Vec<(OpenTransaction, Marker)> {
        let Some(partition) = self.get(key) else { return Vec::new() };
        let producers = partition.log.producers();
        let doubt = |(producer_id, first): (&ProducerId, &Offset)| {
            let entry = producers.get(*producer_id).filter(|entry| entry.txn_first == Some(*first))?;
            let open = OpenTransaction {
                producer_id: *producer_id,
                producer_epoch: entry.epoch,
                topic: Arc::clone(&partition.topic),
                partition: key.partition.0,
            };
            // The marker keeps the epoch of the batches, as before transaction version 2.
            let marker = Marker {
                producer_id: *producer_id,
                producer_epoch: entry.epoch,
                coordinator_epoch: entry.coordinator_epoch.max(0),
                is_committed: false,
                transaction_version: 0,
            };
            Some((open, marker))
        };
        partition.in_doubt.iter().filter_map(doubt).collect()
    }

    pub fn is_in_doubt(&mut self, key: PartitionKey, producer: ProducerId) -> bool {
        self.get(key).is_some_and(|partition| partition.is_in_doubt(producer))
    }

    /// Records that the producer's transaction is no longer in doubt: it continues or has ended.
    pub fn clear_in_doubt(&mut self, key: PartitionKey, producer: ProducerId) {
        if let Some(partition) = self.get(key) {
            partition.in_doubt.remove(&producer);
        }
    }

    /// The error with which the producer state would reject a coordinator's batch.
    pub fn validation_error(&mut self, key: PartitionKey, kind: Kind) -> Option<ErrorCode> {
        let of = |(producer_id, producer_epoch): (ProducerId, ProducerEpoch), is_marker| BatchInfo {
            last_offset_delta: 0,
            max_timestamp: Timestamp::NONE,
            producer_id,
            producer_epoch,
            base_sequence: batch::NO_SEQUENCE,
            transactional: true,
            control: is_marker,
            marker: None,
            append_time: false,
        };
        let (info, origin) = match kind {
            Kind::Plain => return None,
            Kind::Transactional(producer, epoch) => (of((producer, epoch), false), Origin::Coordinator),
            Kind::Marker(marker) => {
                let end = batch::Marker {
                    commit: marker.is_committed,
                    coordinator_epoch: marker.coordinator_epoch,
                };
                let producer = (marker.producer_id, marker.producer_epoch);
                let info = BatchInfo { marker: Some(end), ..of(producer, true) };
                (info, Origin::Marker(marker.transaction_version))
            }
        };
        let rejection = self.get(key)?.log.producers().check(&info, origin).err()?;
        Some(error::of_append(&rejection.into()).0)
    }
}
