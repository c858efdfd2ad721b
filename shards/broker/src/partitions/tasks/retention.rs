//! Retention of this shard's logs. It renames segments, and `remover` removes them later.
//!
//! Which segments are due is decided by `storage::Log`. In a tiered partition this is local retention, on
//! every replica; it waits until the remote metadata is loaded. Remote segments are deleted by `tiered/`.

use protocol::{Now, Offset};
use storage::Log;
use storage::names::DirName;

use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Requester, RequesterKind};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::PartitionRequest;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::file_work;
use crate::partitions::data_path::remote_index::tiered;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::state::Entry;

/// A tiered log's start offset cannot be derived from its local segments. If a crash rolled it back after
/// uncopied segments below it were deleted, neither tier would have those offsets. Returns whether
/// retention waits for a checkpoint.
fn maybe_checkpoint_start(table: &mut Table, node: &mut Node, key: PartitionKey) -> bool {
    let partition = table.get(key).filter(|it| it.log.config().tiering.is_some() && !it.log.is_held());
    let Some(partition) = partition else { return false };
    let dir = partition.dir;
    let start = partition.log.log_start();
    let ends = partition.log.segments().skip(1).map(|(base, ..)| base).chain([partition.log.end()]);
    if ends.take_while(|end| *end <= start).all(|end| end <= partition.retention.checkpointed_start) {
        return false;
    }
    let mut entries = CheckpointEntries::of(dir);
    entries.open(partition);
    entries
        .notify_partition_when_durable(table.core, table.begin(node, key, Operation::CheckpointStart(start)));
    entries.send(node);
    true
}

/// Returns whether retention continues. It does after a failed checkpoint too, since it is what frees a
/// full disk.
pub fn on_start_checkpointed(table: &mut Table, key: PartitionKey, start: Offset) -> bool {
    let is_running = !table.are_closing();
    let partition = table.get(key).filter(|it| is_running && it.role != Role::Offline);
    let Some(partition) = partition.filter(|it| it.following.truncation.is_none()) else { return false };
    partition.retention.checkpointed_start = start;
    true
}

/// On a leader, raises the log start past local segments that are out of retention. This needs neither
/// the store nor the metadata topic, so an outage of either cannot fill the disk with expired records.
fn apply_total_retention(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey) {
    let Some(index) = table.remote_logs.get(&key) else { return };
    let partition = table.entries.get_mut(&key).and_then(Entry::open);
    let Some(partition) = partition.filter(|it| matches!(it.role, Role::Leader(_))) else { return };
    let remote = index.is_loaded().then_some(index);
    let held = cx.node.identity.shared.retention_hold.apply(cx.now);
    let Some(before) = partition.log.start_by_total_retention(held, remote) else { return };
    let message = "retention raises the log start offset past local segments";
    let fields = || vec![partition.name_field(), partition.epoch_field(), ("offset", before.to_string())];
    cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Info, message, fields);
    // The response is ignored: the next retention check retries.
    let kind = RequesterKind::Internal(cx.node.token(Issuer::Tiered));
    let requester = Requester { kind, row: 0, core: cx.node.core };
    let request = PartitionRequest::DeleteRecords { before, deadline: cx.now.mono.after_ms(1_000) };
    cx.node.send(cx.node.core, Mesh::PartitionRequest { requester, key, request });
}

/// Deletes the segments that retention no longer keeps, unless the cleaner or a repair `is_rewriting` the
/// log: they would undo each other's work.
pub fn retain(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, is_rewriting: bool) {
    debug_assert!(!table.stale.contains(cx.node, key), "retention runs on a stale replica");
    if maybe_checkpoint_start(table, cx.node, key) {
        return;
    }

    if !is_rewriting
        && let Ok((partition, remote)) = tiered(cx, table, key)
        && !may_hide_marker(&partition.log)
    {
        let deleted = partition.log.delete_copied_segments(cx.now, remote);
        partition.log_deleted_local_segments(cx.now.mono, cx.node, deleted, cx.effects);
    }
    apply_total_retention(cx, table, key);
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    if !is_rewriting {
        let deleted = partition.log.delete_old_segments(cx.node.identity.shared.retention_hold.apply(cx.now));
        partition.log_deleted_segments(cx.now.mono, cx.node, deleted, cx.effects);
        // A higher log start offset can also advance the last stable offset, which pending fetches may
        // wait for.
        partition.fire(&mut table.fired);
    }
    table.worklists.unused_files.extend(partition.log.close_files(false));
    warn_of_future_timestamp(cx.now, partition, cx.effects);
    if partition.log.has_pending_work() {
        table.mark_changed(key);
        file_work::start_pending(cx, table, key);
    }
}

/// Whether a hole that may yet be repaired follows the start of an open transaction. Local retention would
/// delete the hole, and keep the producer state that lacks its marker.
fn may_hide_marker(log: &Log) -> bool {
    let oldest = log.producers().ongoing().next().map_or(Offset(i64::MAX), |txn| txn.first);
    log.awaited_holes().any(|hole| oldest < hole.from)
}

fn warn_of_future_timestamp(now: Now, partition: &mut Partition, effects: &mut Effects) {
    let ahead = partition.log.dated_ahead(now);
    if let Some((_, timestamp)) = ahead.filter(|_| partition.retention.dated_ahead != ahead) {
        let what = "a record timestamp in the future delays segment rolling and time-based retention";
        let fields = vec![
            ("partition", DirName::current(&partition.topic, partition.key.partition)),
            partition.epoch_field(),
            ("timestamp", timestamp.0.to_string()),
        ];
        effects.log(Level::Warn, what, fields);
    }
    partition.retention.dated_ahead = ahead;
}
