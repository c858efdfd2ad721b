//! Plans the read of a fetch, and serves recent records from the tail. `partition/reads.rs` has the rules.

use bytes::Bytes;
use protocol::{ErrorCode, Mono, Offset};
use storage::{Located, ReadRange};

use super::early::wait_or_reject;
use super::{DataPath, leading};
use crate::messages::fetch_session::SentOffset;
use crate::messages::ids::{CoreId, PartitionKey, Requester, RequesterKind};
use crate::messages::partition::{
    FetchParams, FetchResult, FetchedBy, NewRecords, PartitionRequest, Readiness, ShardResponse,
};
use crate::partitions::cx::Cx;
use crate::partitions::partition::reads::{FetchStep, UnknownEnd};
use crate::partitions::partition::search::Search;
use crate::partitions::table::state::Entry;
use crate::partitions::table::{Table, serving};

impl DataPath {
    /// Plans the read of a fetch, and leaves a watch if the fetch waits. Returns `None` if a search has to
    /// run first.
    #[inline(never)]
    pub fn fetch(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        requester: Requester,
        key: PartitionKey,
        request: FetchParams,
    ) -> Option<ShardResponse> {
        let Some(partition) = serving(&mut table.entries, table.stage, &table.page_cache, key) else {
            return wait_or_reject(table, cx.now, cx.node, requester, key, PartitionRequest::Fetch(request));
        };
        cx.node.metrics.topics.of(partition.metrics_slot).fetches += 1;
        let partition = if let FetchedBy::Follower(replica) = &request.by {
            if let Some(result) = partition.validate_follower(cx.node, &request, replica) {
                leading::on_follower_rejected(table, cx.now, cx.node, key, &request, replica);
                return Some(ShardResponse::Fetch(result));
            }
            let proposed = &mut table.replication.proposed;
            let responses = &mut table.responses;
            if replica.is_fresh
                && partition.acknowledge(
                    cx.now,
                    cx.node,
                    replica,
                    (request.offset, SentOffset(request.offset)),
                    proposed,
                    responses,
                )
            {
                partition.fire(&mut table.fired);
                table.worklists.add_changed(partition);
            }
            if !partition.is_unsettled() {
                partition
            } else if let Some(result) =
                leading::settle_follower(table, cx.now, cx.node, key, replica.id, request.offset)
            {
                return Some(ShardResponse::Fetch(result));
            } else {
                table.entries.get_mut(&key).and_then(Entry::open).expect("a fetch closes no log")
            }
        } else if let Some(result) = partition.validate_fetch(&request) {
            return Some(ShardResponse::Fetch(result));
        } else if let FetchedBy::Consumer { neighbour: Some(neighbour) } = request.by
            && let Some(preferred) = partition.preferred_read_replica(cx.node, neighbour, request.offset)
        {
            let result =
                FetchResult { preferred, readiness: Readiness::Urgent, ..partition.empty_result(false) };
            return Some(ShardResponse::Fetch(result));
        } else {
            partition
        };
        match partition.locate(&request, UnknownEnd::LookUp) {
            FetchStep::Done(mut result) => {
                if let Some(plan) = result.plan.as_ref().filter(|plan| !plan.resident) {
                    table.page_cache.pass(u64::from(plan.len));
                }
                let counts = &table.identity.shared.stale_counts;
                partition.maybe_watch_for_shard(&request, requester, counts, &mut result);
                if result.error == ErrorCode::None && !matches!(requester.kind, RequesterKind::Internal(_)) {
                    let log = &mut partition.tail;
                    let plan = result.plan.as_ref();
                    result.tail = self.tail.on_fetch(cx.now.mono, log, plan, request.max_bytes);
                }
                partition.maybe_watch(&request, requester, &mut result, &mut table.fired);
                if requester.core != table.core && result.tail.is_some() {
                    partition.maybe_watch_for_next_fetch(&request, requester.core, counts, &mut result);
                }
                Some(ShardResponse::Fetch(result))
            }
            FetchStep::Lookup(lookup) => {
                self.searches.continue_search(cx, table, key, requester, Search::fetch(request, lookup))
            }
        }
    }

    /// The tail's copy of a recent range. Like a Fetch, this makes the tail keep the next writes.
    pub fn read_tail(
        &mut self,
        table: &mut Table,
        now: Mono,
        key: PartitionKey,
        range: &ReadRange,
    ) -> Option<Bytes> {
        let partition = table.entries.get_mut(&key)?.open()?;
        let copy = self.tail.on_fetch(now, &mut partition.tail, Some(range), i32::MAX)?;
        Some(copy.slice(range.position, range.len))
    }

    /// Reads the committed records from `from` on and renews the shard's watch, if they are in the tail and
    /// are the same for both isolation levels.
    pub fn read_new_records(
        &mut self,
        table: &mut Table,
        now: Mono,
        shard: CoreId,
        key: PartitionKey,
        from: Offset,
    ) -> Option<Box<NewRecords>> {
        if table.are_closing() {
            return None;
        }
        let partition = table.entries.get_mut(&key).and_then(Entry::open)?;
        let state = partition.end_state().filter(|state| from < state.hw && state.lso == state.hw)?;
        let log = &mut partition.log;
        log.enter_age(table.page_cache.age());
        let Ok(Located::Range(plan)) = log.locate(from, i32::MAX as u32, state.hw, true) else { return None };
        if log.aborted(from, state.hw).next().is_some() {
            return None;
        }
        let tail = self.tail.on_fetch(now, &mut partition.tail, Some(&plan), i32::MAX)?;
        let snapshot = partition.watch_for_shard(shard, state, &table.identity.shared.stale_counts);
        Some(Box::new(NewRecords { from, snapshot, plan, tail }))
    }
}
