//! Gives access to a tiered partition together with its index of remote segments, which `tiered/` fills.

use storage::log::RestoredEpochs;
use storage::remote::RemoteLog;

use super::file_work;
use crate::messages::ids::PartitionKey;
use crate::messages::log::Level;
use crate::partitions::cx::Cx;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;

/// Why a partition's remote tier cannot be used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NotReady {
    /// The partition is not open, or not tiered, or its remote metadata is not loaded.
    NotLoaded,
    /// Each call of [`tiered`] restores another slice of the lost leader epochs.
    RestoringEpochs,
}

/// An open partition of a tiered topic whose remote metadata is loaded. First repairs what only that
/// metadata can: lost leader epochs, and on a leader a log start offset below the first remote segment.
pub fn tiered<'a>(
    cx: &mut Cx<'_>,
    table: &'a mut Table,
    key: PartitionKey,
) -> Result<(&'a mut Partition, &'a RemoteLog), NotReady> {
    let remote = table.remote_logs.get(&key).filter(|it| it.is_loaded()).ok_or(NotReady::NotLoaded)?;
    let partition = table.entries.get_mut(&key).and_then(Entry::open);
    let partition = partition.filter(|it| it.log.config().tiering.is_some()).ok_or(NotReady::NotLoaded)?;
    let mut is_repaired = match partition.log.restore_remote_epochs(remote) {
        RestoredEpochs::Unchanged => false,
        RestoredEpochs::Partly => return Err(NotReady::RestoringEpochs),
        RestoredEpochs::Fully => true,
    };
    if is_repaired {
        let fields = vec![partition.name_field(), partition.epoch_field()];
        cx.effects.log(Level::Warn, "restored lost leader epochs from the remote log metadata", fields);
    }
    let may_repair = matches!(partition.role, Role::Leader(_)) && !partition.log.is_held();
    is_repaired |= may_repair && partition.log.maybe_extend_first_epoch();
    if may_repair && partition.log.delete_records(partition.log.first_stored(remote)) == Ok(true) {
        let start = ("start", partition.log.log_start().to_string());
        let fields = vec![partition.name_field(), partition.epoch_field(), start];
        cx.effects.log(Level::Info, "raised log start offset to the first remaining segment", fields);
        partition.fire(&mut table.fired);
        is_repaired = true;
    }
    if is_repaired {
        table.mark_changed(key);
        file_work::start_pending(cx, table, key);
    }
    let partition = table.entries.get_mut(&key).and_then(Entry::open);
    partition.zip(table.remote_logs.get(&key)).ok_or(NotReady::NotLoaded)
}
