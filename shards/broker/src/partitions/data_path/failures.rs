//! What follows from a failed file operation: a check for missing files, an offline replica, or a full or
//! offline log dir.
//!
//! Invariant: a replica is offline when these functions return, so the caller starts no further work on it.

use protocol::ErrorCode;
use storage::SegmentId;
use storage::jobs::missing;
use storage::names::DirName;

use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, Issuer, PartitionKey, Requester, RequesterKind};
use crate::messages::io::{IoFailure, Shortage, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{FetchParams, PartitionRequest};
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::partition::Role;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::placement::report_lost;
use crate::partitions::table::state::Entry;

/// An operation on the files of an open log failed.
pub fn on_log_failure(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, failure: IoFailure) {
    match (failure, table.dir_of_log(key)) {
        (IoFailure::NotFound, _) => maybe_check_files(cx, table, key, None),
        _ if failure.is_denied() => take_offline(cx, table, key, failure),
        (_, Some(dir)) => on_io_failure(cx, table, dir, failure),
        (_, None) => {}
    }
}

/// An operation on files of a log dir failed.
pub fn on_io_failure(cx: &mut Cx<'_>, table: &mut Table, dir: u16, failure: IoFailure) {
    cx.node.metrics.faults.resource_shortages += u64::from(matches!(failure, IoFailure::Full(_)));
    match failure {
        IoFailure::Full(lack) if cx.node.dirs.record_space(dir, false) => {
            let what = match lack {
                Shortage::Space => "log dir is full; rejecting produce requests until space is free",
                Shortage::Descriptors => "out of file descriptors; rejecting requests that need one",
                Shortage::Memory => "out of kernel memory; rejecting requests that need it",
            };
            cx.effects.log(Level::Warn, what, vec![table.dir_field(dir), failure.field()]);
        }
        IoFailure::Full(_) | IoFailure::NotFound | IoFailure::Short => {}
        IoFailure::Broken(errno) if !cx.node.dirs.is_failed(dir) => {
            let fields = vec![table.dir_field(dir), ("errno", errno.to_string()), failure.field()];
            cx.effects.log(Level::Error, "log dir failed; it is offline until restart", fields);
            fail_dir(table, cx.node, dir);
        }
        IoFailure::Broken(_) => {}
    }
}

/// Records that a write to a log dir has succeeded.
pub fn record_space(cx: &mut Cx<'_>, table: &Table, dir: u16) {
    if cx.node.dirs.record_space(dir, true) {
        cx.effects.log(Level::Info, "log dir is writable again", vec![table.dir_field(dir)]);
    }
}

/// Takes a log dir offline and notifies all cores.
pub fn fail_dir(table: &mut Table, node: &mut Node, dir: u16) {
    if node.dirs.fail(dir) {
        on_dir_failed(table, dir);
        for core in 0..=table.identity.quorum().0 {
            node.send(CoreId(core), Mesh::DirFailed(dir));
        }
    }
}

/// Starts the full check of a log, unless its files are being changed. The next failure starts it then.
pub fn maybe_check_files(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, suspect: Option<SegmentId>) {
    let is_running = !table.are_closing();
    let partition = table
        .get(key)
        .filter(|it| is_running && it.role != Role::Offline && it.following.truncation.is_none());
    let Some(partition) = partition else { return };
    let Some(check) = partition.log.maybe_begin_file_check() else { return };
    let token = table.begin(cx.node, key, Operation::FileCheck);
    cx.effects.dir_job(JobQueue::Long, table.dir_of_log(key), move |disk| {
        JobResult::FilesChecked(
            token,
            io_result(missing::check(disk, &check, key.topic, suspect).map(Box::new)),
        )
    });
}

/// Takes a replica offline whose files cannot be used any more. The rest of its log dir goes on,
/// unless the partition is replicated and the metadata has no directory assignments.
pub fn take_offline(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, failure: IoFailure) {
    let partition = table.entries.get_mut(&key).and_then(Entry::open);
    let Some(partition) = partition.filter(|it| it.role != Role::Offline) else { return };
    partition.become_role(Role::Offline, &mut table.responses, &mut table.fired);
    let dir = partition.dir;
    let cause = format!("its files cannot be opened: {failure}");
    table.replication.dirty.push(key);
    table.notices.push(Notice::Resigned(key, ErrorCode::KafkaStorageError));
    let message = "cannot use log; the replica is offline until restart";
    log_unavailable(table, key, dir, &cause, message, cx.effects);
    if cx.node.image.metadata_version().has_directory_assignment() {
        report_lost(cx.node, key);
    } else if cx.node.image.partition(key.topic, key.partition).is_some_and(|it| it.replicas.len() > 1) {
        // Nothing else makes the controller elect another leader.
        fail_dir(table, cx.node, dir);
    }
}

/// Records the cause, and logs it unless it is the same as before.
pub fn log_unavailable(
    table: &mut Table,
    key: PartitionKey,
    dir: u16,
    cause: &str,
    message: &'static str,
    effects: &mut Effects,
) {
    let Some(availability) = table.entries.get_mut(&key).and_then(Entry::availability_mut) else { return };
    if availability.offline.replace((dir, cause.into())).is_none_or(|(_, known)| *known != *cause) {
        let name = DirName::current(&table.entries[&key].topic, key.partition);
        let fields = vec![("partition", name), table.dir_field(dir), ("cause", cause.to_owned())];
        effects.log(Level::Error, message, fields);
    }
}

/// Takes the partitions of a failed log dir offline, so that they acknowledge nothing more.
pub fn on_dir_failed(table: &mut Table, dir: u16) {
    let mut keys = Vec::new();
    for partition in table.entries.values_mut().filter_map(Entry::open).filter(|open| open.dir == dir) {
        let kafka = &table.identity.shared.kafka_followers;
        partition.hold_produces(ErrorCode::KafkaStorageError, kafka, &mut table.replication.held);
        partition.become_role(Role::Offline, &mut table.responses, &mut table.fired);
        keys.push(partition.key);
    }
    table.replication.dirty.extend(&keys);
    keys.into_iter().for_each(|key| table.notices.push(Notice::Resigned(key, ErrorCode::KafkaStorageError)));
}

/// Has a partition measure the corruption that a job has met. Only a batch with a wrong CRC is a hole.
pub(in crate::partitions) fn report_corruption(
    node: &mut Node,
    key: PartitionKey,
    segment: SegmentId,
    position: u32,
) {
    let params = FetchParams::probe(segment.base);
    let request = PartitionRequest::FetchAfterCorruption { params, segment, position };
    let kind = RequesterKind::Internal(node.token(Issuer::Untracked));
    let requester = Requester { kind, row: 0, core: node.core };
    node.send(node.core, Mesh::PartitionRequest { requester, key, request });
}
