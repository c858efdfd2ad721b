//! Measures the free space of each log dir, for the quota and for the preallocation of segments.

use storage::DiskSpace;

use crate::messages::io::{IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::table::Table;
use crate::partitions::table::state::Entry;

/// A log dir's free space divided by this may be preallocated for all its logs together.
const PREALLOCATION_DIVISOR: u64 = 100;

pub(super) fn measure(cx: &mut Cx<'_>, table: &Table) {
    for dir in 0..table.identity.dirs.len() as u16 {
        // The system call may hang on a failed disk.
        if cx.node.dirs.is_failed(dir) {
            cx.node.quotas.on_free_space(dir, None);
            continue;
        }
        let path = table.identity.dirs[usize::from(dir)].path.clone();
        cx.effects.dir_job(JobQueue::BackgroundFile(None), Some(dir), move |disk| {
            disk.refill_reserve(&path);
            JobResult::FreeSpace(dir, io_result(disk.space(&path)))
        });
    }
}

/// Updates a log dir's preallocation budget. Space that this shard has already preallocated counts
/// against it.
pub fn on_measured(table: &mut Table, node: &mut Node, dir: u16, space: IoResult<DiskSpace>) {
    // An offline log dir does not count for the free-space limit.
    let Some(space) = space.ok().filter(|_| !node.dirs.is_failed(dir)) else {
        return node.quotas.on_free_space(dir, None);
    };
    node.quotas.on_free_space(dir, Some(space));
    let mut kept = 0;
    // A partition that was removed and assigned again may be listed twice.
    table.worklists.preallocating.sort_unstable();
    table.worklists.preallocating.dedup();
    table.worklists.preallocating.retain(|key| {
        let Some(partition) = table.entries.get_mut(key).and_then(Entry::open) else { return false };
        let bytes = partition.log.preallocated_bytes();
        kept += if partition.dir == dir { bytes } else { 0 };
        partition.schedule.is_preallocating = bytes > 0;
        partition.schedule.is_preallocating
    });
    let share = space.free_bytes / PREALLOCATION_DIVISOR / u64::from(table.identity.shards.max(1));
    *node.dirs.spare_bytes(dir) = share.saturating_sub(kept);
}
