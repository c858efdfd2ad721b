//! The leader's side of replication: follower fetches, lag checks, AlterPartition responses, and
//! DeleteRecords, which waits for followers.
//!
//! The ISR rules are in `isr`. `replicas` sends proposals to the controller.

use protocol::{BrokerId, ErrorCode, Mono, Now, Offset};
use raft::bugs;

use crate::messages::checkpoint::CheckpointEntries;
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{
    Acknowledgement, FetchParams, FetchResult, FetchedBy, FetchingReplica, ShardResponse,
};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::partition::delete_records_error;
use crate::partitions::partition::following::BEYOND;
use crate::partitions::partition::isr::Proposal;
use crate::partitions::partition::leading::Deletion;
use crate::partitions::table::state::Entry;
use crate::partitions::table::throttle::Side;
use crate::partitions::table::{Table, serving};
use crate::timing::trace::Span;

/// How long DeleteRecords waits for a checkpoint that cannot be written, whatever its timeout.
const CHECKPOINT_WAIT_MS_MAX: i64 = 30_000;

/// Counts the offset of a pipelined fetch if it is valid. It gets no response.
pub fn on_acknowledgement(
    table: &mut Table,
    now: Now,
    node: &mut Node,
    key: PartitionKey,
    acknowledgement: &Acknowledgement,
) {
    let Acknowledgement { replica, offset, leader_epoch, last_fetched_epoch, sent } = *acknowledgement;
    let by = FetchedBy::Follower(replica);
    let params = FetchParams { leader_epoch, last_fetched_epoch, by, ..FetchParams::probe(offset) };
    let Some(partition) = serving(&mut table.entries, table.stage, &table.page_cache, key) else {
        return;
    };
    // A lower offset is stale: the partition has moved to another of the follower's connections.
    if partition.validate_follower(node, &params, &replica).is_some()
        || partition.isr.follower(replica.id).is_some_and(|follower| offset < follower.end)
    {
        return;
    }
    partition.isr.has_pipelined = true;
    let proposed = &mut table.replication.proposed;
    let responses = &mut table.responses;
    if partition.acknowledge(now, node, &replica, (offset, sent), proposed, responses) {
        partition.fire(&mut table.fired);
        table.worklists.add_changed(partition);
    }
    if !partition.deletions.is_empty() {
        settle_leader(table, now, node, key);
    }
}

/// A follower that cannot write its log says so with a fetch from beyond the log end.
#[cold]
pub(super) fn on_follower_rejected(
    table: &mut Table,
    now: Now,
    node: &mut Node,
    key: PartitionKey,
    params: &FetchParams,
    replica: &FetchingReplica,
) {
    if replica.is_fresh
        && params.offset == BEYOND
        && let Some(partition) = table.get(key)
        && partition.check_leader(params.leader_epoch) == Ok(params.last_fetched_epoch)
        && partition.isr.admits(replica, params.leader_epoch, &node.image).is_ok()
    {
        partition.isr.on_unwritable(replica);
        check_lag(table, now, node, key);
    }
}

/// Applies the throttle and DeleteRecords to a follower's valid fetch. Returns the result if no
/// records are to be read.
#[inline(never)]
pub(super) fn settle_follower(
    table: &mut Table,
    now: Now,
    node: &mut Node,
    key: PartitionKey,
    follower: BrokerId,
    offset: Offset,
) -> Option<FetchResult> {
    let partition = table.entries.get_mut(&key).and_then(Entry::open)?;
    let is_withheld = partition.assignment.is_throttled
        && offset < partition.log.end()
        && !partition.isr.is_awaited(follower)
        && !partition.isr.is_draining(follower, now.mono)
        && table.replication.throttles.wait_ms(now.mono, Side::Leader) > 0;
    let result = is_withheld.then(|| partition.empty_result(false));
    if !partition.deletions.is_empty() {
        settle_leader(table, now, node, key);
    }
    result
}

/// Proposes to remove lagging followers from the ISR.
pub fn check_lag(table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    let Some(context) = partition.isr_context(now, node) else { return };
    if partition.isr.maybe_shrink(&context) {
        table.replication.proposed.push(key);
    }
    if partition.hw() < partition.log.end() || !partition.deletions.is_empty() {
        settle_leader(table, now, node, key);
    }
}

/// `result` has the committed ISR and its partition epoch. Returns whether the proposal must be retried.
pub fn on_alter_partition_response(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    proposal: &Proposal,
    result: Result<(Vec<BrokerId>, i32), ErrorCode>,
) -> bool {
    cx.node.metrics.replication.failed_isr_updates += u64::from(result.is_err());
    if table.proposal(key) != Some(proposal) && !bugs::is_injected("KAFKA-12686") {
        return false;
    }
    let Some(partition) = table.get(key) else { return false };
    match result {
        Ok((members, epoch)) if epoch >= proposal.partition_epoch => {
            partition.log_isr_change(cx.node, &members, cx.effects);
            partition.isr.commit(&members, epoch);
            if bugs::is_injected("KAFKA-13091") {
                return false;
            }
        }
        Err(ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted) => {
            partition.isr.roll_back(cx.now.mono)
        }
        Err(ErrorCode::InvalidUpdateVersion) if bugs::is_injected("KAFKA-14154") => {
            partition.isr.roll_back(cx.now.mono)
        }
        Err(ErrorCode::FencedLeaderEpoch | ErrorCode::NewLeaderElected)
            if cx.node.identity.config.failover.is_fast() =>
        {
            partition.isr.on_replaced()
        }
        // The controller has newer state, perhaps from an earlier attempt of this change. The metadata
        // will bring it.
        Ok(_)
        | Err(
            ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::NewLeaderElected,
        ) => {}
        Err(_) => return true,
    }
    settle_leader(table, cx.now, cx.node, key);
    false
}

/// Handles DeleteRecords. Returns `None` if the response comes later.
pub fn delete_records(
    table: &mut Table,
    now: Now,
    node: &mut Node,
    requester: Requester,
    key: PartitionKey,
    before: Offset,
    deadline: Mono,
) -> Option<ShardResponse> {
    let partition = table.get(key)?;
    let before = match partition.delete_records(before) {
        Ok(before) => before,
        Err(error) => return Some(delete_records_error(error)),
    };
    partition.deletions.push(Deletion { requester, before, deadline, since: now.mono, follower: None });
    node.timers.insert(deadline, Timer::DeleteRecordsTimeout(key));
    settle_leader(table, now, node, key);
    None
}

/// Completes pending requests after followers have advanced or the ISR has changed.
pub fn settle_leader(table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    partition.advance(&mut table.responses);
    partition.fire(&mut table.fired);
    if !partition.deletions.is_empty() {
        let (low, lowest) = partition.low_watermark(&node.image);
        partition.deletions.iter_mut().filter(|it| low < it.before).for_each(|it| it.follower = lowest);
        let is_over = |deletion: &mut Deletion| deletion.before <= low || deletion.deadline <= now.mono;
        for deletion in partition.deletions.extract_if(.., is_over).collect::<Vec<_>>() {
            node.timers.remove(deletion.deadline, &Timer::DeleteRecordsTimeout(key));
            if let Some(follower) = deletion.follower {
                node.maybe_record_replication(key, follower, Span::new(deletion.since, now.mono));
            }
            let error = if deletion.before <= low { ErrorCode::None } else { ErrorCode::RequestTimedOut };
            let mut entries = CheckpointEntries::of(partition.dir);
            entries.open(partition);
            entries.respond_when_durable(
                deletion.requester,
                ShardResponse::DeleteRecords { error, log_start: low },
                deletion.deadline.min(now.mono.after_ms(CHECKPOINT_WAIT_MS_MAX)),
            );
            entries.send(node);
        }
    }
    table.mark_changed(key);
}
