//! The logs that periodic tasks have to visit, so that an idle log costs those tasks nothing.

use crate::messages::ids::PartitionKey;
use crate::partitions::partition::Partition;
use storage::FileRef;

#[derive(Default)]
pub struct Worklists {
    /// Partitions that differ from their log dir's checkpoint files.
    pub changed: Vec<PartitionKey>,
    /// Partitions that have space preallocated.
    pub preallocating: Vec<PartitionKey>,
    /// Partitions with `flush.ms` that may have unsynced records.
    pub unsynced: Vec<PartitionKey>,
    /// Files to be closed, which may block.
    pub unused_files: Vec<FileRef>,
}

impl Worklists {
    #[inline]
    pub fn track_preallocation(&mut self, partition: &mut Partition) {
        if partition.log.preallocated_bytes() > 0
            && !std::mem::replace(&mut partition.schedule.is_preallocating, true)
        {
            self.preallocating.push(partition.key);
        }
    }

    #[inline]
    pub fn add_changed(&mut self, partition: &mut Partition) {
        if !std::mem::replace(&mut partition.schedule.is_changed, true) {
            self.changed.push(partition.key);
        }
    }

    #[inline]
    pub fn add_unsynced(&mut self, partition: &mut Partition) {
        if partition.needs_sync_check() && !std::mem::replace(&mut partition.schedule.is_unsynced, true) {
            self.unsynced.push(partition.key);
        }
    }
}
