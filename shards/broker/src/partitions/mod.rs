//! The partitions that this shard owns, and the handling of requests to them.
//!
//! A request comes from this shard or, through the mesh, from another. Its response returns the same way,
//! immediately or when a write, a sync or a search has completed. Every decision about a partition is made
//! here. This module knows neither connections nor the client behind a `Requester`.
//!
//! It has floors, and each imports only those below it:
//!
//! | Floor | Holds |
//! |---|---|
//! | [`Partitions`] | Routes requests and notices (here), `events` and `replication`, after `refresh` |
//! | `lifecycle` | Opening, roles, truncation, closing and removal |
//! | `tasks` | The background tasks, none of which knows another |
//! | `data_path` | Appends, reads, searches, transactions, replication |
//! | `table` | The replicas, their operations in flight, and the outboxes |
//! | `partition` | One log, its high watermark and its pending requests |
//!
//! Invariant: a method of [`Partitions`] handles the notices that it has caused before it returns.

pub mod checkpoints;
pub mod config;
pub mod cx;
pub mod data_path;
mod events;
pub mod lifecycle;
pub mod partition;
mod refresh;
mod replication;
mod report;
pub mod table;
pub mod tasks;

use std::sync::Arc;

use bytes::Bytes;
use protocol::{LeaderEpoch, Mono, Now, Offset, Rng};
use storage::ReadRange;
use storage::remote::RemoteLog;

use crate::messages::effect::Effects;
use crate::messages::ids::{CoreId, PartitionKey, Requester};
use crate::messages::partition::{NewRecords, PartitionRequest, ShardResponse};
use crate::messages::timer::MaintenanceTask;
use crate::node::{Identity, Node};
use cx::Cx;
use data_path::remote_index::{self, NotReady};
use data_path::{DataPath, early, file_work, leading};
use lifecycle::{Lifecycle, roles};
use partition::search::{BlockedRequest, Step};
use partition::{Partition, error_response};
use table::notice::Notice;
use table::operation::Retry;
use table::{Table, serving};
use tasks::Tasks;

pub struct Partitions {
    lifecycle: Lifecycle,
    tasks: Tasks,
    path: DataPath,
    /// Other modules query it, and drain its outboxes.
    pub table: Table,
}

impl Partitions {
    #[must_use]
    pub fn new(core: CoreId, identity: &Arc<Identity>, rng: Rng) -> Self {
        Self {
            lifecycle: Lifecycle::default(),
            tasks: Tasks::new(identity),
            path: DataPath::new(identity),
            table: Table::new(core, identity, rng),
        }
    }

    /// Handles a request to one partition. Returns `None` if the response comes later, in the table.
    #[inline(always)]
    pub fn handle_request(
        &mut self,
        now: Now,
        node: &mut Node,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let cx = &mut Cx { now, node, effects };
        self.maybe_refresh(cx, key);
        match request {
            PartitionRequest::Produce { .. } => {
                self.path.produce(cx, &mut self.table, requester, key, request)
            }
            PartitionRequest::Fetch(params) => self.path.fetch(cx, &mut self.table, requester, key, params),
            PartitionRequest::Subscribe => Some(self.table.subscribe(requester, key)),
            _ => {
                let response = self.handle_other(cx, requester, key, request);
                self.handle_notices(cx);
                response
            }
        }
    }

    /// Whether a ShareFetch is to take the partition for empty.
    pub fn is_awaited_empty(&mut self, now: Mono, node: &mut Node, key: PartitionKey) -> bool {
        early::is_awaited_empty(&mut self.table, now, node, key)
    }

    /// The tail's copy of a recent range. Like a Fetch, this makes the tail keep the next writes.
    pub fn read_tail(&mut self, now: Mono, key: PartitionKey, range: &ReadRange) -> Option<Bytes> {
        self.path.read_tail(&mut self.table, now, key, range)
    }

    /// The committed records from `from` on, for another shard whose consumers wait for them.
    pub fn read_new_records(
        &mut self,
        now: Mono,
        shard: CoreId,
        key: PartitionKey,
        from: Offset,
    ) -> Option<Box<NewRecords>> {
        self.path.read_new_records(&mut self.table, now, shard, key, from)
    }

    /// An open partition of a tiered topic whose remote metadata is loaded.
    pub fn tiered(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) -> Result<(&mut Partition, &RemoteLog), NotReady> {
        remote_index::tiered(&mut Cx { now, node, effects }, &mut self.table, key)
    }

    fn handle_other(
        &mut self,
        cx: &mut Cx<'_>,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
    ) -> Option<ShardResponse> {
        let Self { tasks, path, table, .. } = self;
        let Some(partition) = serving(&mut table.entries, table.stage, &table.page_cache, key) else {
            return early::wait_or_reject(table, cx.now, cx.node, requester, key, request);
        };
        match request {
            PartitionRequest::Append { records, epoch, origin } => {
                table.page_cache.pass(records.len() as u64);
                let planned = partition.append(cx.now, records, epoch, origin, &mut table.spare);
                if planned.is_ok() && !std::mem::replace(&mut partition.dirty, true) {
                    table.dirty.push(key);
                }
                Some(ShardResponse::Append(planned))
            }
            PartitionRequest::WriteMarker { marker } => {
                path.transactions.write_marker(table, cx.now, cx.node, key, requester, &marker)
            }
            PartitionRequest::Produce { .. } | PartitionRequest::Fetch(_) | PartitionRequest::Subscribe => {
                None
            }
            PartitionRequest::Rejected { error, details } => {
                Some(match partition.check_leader(LeaderEpoch::NONE) {
                    Ok(_) => partition.produce_error_response(error, details),
                    Err(code) => error_response(code, None),
                })
            }
            PartitionRequest::FetchAfterCorruption { params: request, segment, position } => {
                let stopped = BlockedRequest::fetch(request);
                let step = match partition.log.scan_corruption(segment, position, request.offset) {
                    Some(scan) => Step::CorruptionScan(stopped, scan),
                    None => stopped.retry(partition),
                };
                path.searches.continue_search(cx, table, key, requester, step)
            }
            PartitionRequest::FetchRemote(params) => {
                tasks.remote_reads.fetch_remote(cx, table, path, requester, key, params)
            }
            PartitionRequest::ListOffset(query) => {
                tasks.remote_reads.list_offset(cx, table, path, requester, key, query)
            }
            PartitionRequest::DeleteRecords { .. } if partition.log.is_held() => {
                tasks.moves.delete_later(key, requester, request);
                None
            }
            PartitionRequest::DeleteRecords { before, deadline } => {
                let response =
                    leading::delete_records(table, cx.now, cx.node, requester, key, before, deadline);
                file_work::start_pending(cx, table, key);
                // If its checkpoint passed these jobs, a client could queue them faster than they run.
                file_work::expedite(cx, table, key);
                response
            }
            PartitionRequest::AlterLogDir { to } => tasks.moves.move_log(cx, table, requester, key, to),
            PartitionRequest::OffsetForLeaderEpoch { current, epoch, .. } => {
                Some(partition.epoch_end(current, epoch))
            }
            PartitionRequest::DescribeProducers => {
                Some(ShardResponse::DescribeProducers(Ok(partition.producers())))
            }
        }
    }

    /// Lets a replica's lifecycle go on after one of its operations has ended.
    #[inline]
    fn step(&mut self, cx: &mut Cx<'_>, key: PartitionKey) {
        self.handle_notices(cx);
        self.lifecycle.step(cx, &mut self.table, &mut self.tasks, key);
        self.handle_notices(cx);
    }

    #[inline]
    fn handle_notices(&mut self, cx: &mut Cx<'_>) {
        if !self.table.notices.is_empty() {
            self.drain_notices(cx);
        }
    }

    /// The notices that a notice causes are handled before the next one, as the steps of a call would be.
    #[cold]
    fn drain_notices(&mut self, cx: &mut Cx<'_>) {
        for notice in std::mem::take(&mut self.table.notices) {
            self.on_notice(cx, notice);
            self.handle_notices(cx);
        }
    }

    fn on_notice(&mut self, cx: &mut Cx<'_>, notice: Notice) {
        let Self { lifecycle, tasks, path, table } = self;
        match notice {
            Notice::OperationEnded(key) => lifecycle.step(cx, table, tasks, key),
            Notice::WriteFailed { key, size_bytes, failure } => {
                tasks.unwritable.on_write_failed(cx, table, key, size_bytes, failure)
            }
            Notice::MustResign(key, cause) => tasks.unwritable.resign_writable(cx, table, key, cause),
            Notice::Resigned(key, error) => path.transactions.fail_unverified(table, key, error),
            Notice::HoldEnded => lifecycle.maybe_closed(table, cx.node),
            Notice::HolesChanged(key) => tasks.repairs.check_holes(cx, table, key),
            Notice::RepairWaits(key) => tasks.cleaner.abort_throttled(cx, table, Some(key)),
            Notice::RetentionReleased(key) => {
                // A stale replica waits for the next round.
                if !table.stale.contains(cx.node, key) {
                    tasks.apply_retention(cx, table, key);
                }
                tasks.repairs.advance(cx, table, key);
            }
            Notice::TruncationRequested(key) => {
                tasks.on_truncation_requested(cx, table, key);
                file_work::start_pending(cx, table, key);
                file_work::expedite(cx, table, key);
                self.step(cx, key);
            }
            Notice::Compacted(key) => {
                tasks.apply_retention(cx, table, key);
                tasks.begin_round(cx, table, MaintenanceTask::Clean);
            }
            Notice::Renamed { delay_ms, removal } => {
                tasks.remover.remove_later(cx.now, cx.node, delay_ms, removal)
            }
            Notice::Released(key) => self.on_released(cx, key),
            Notice::Moved(key) => tasks.unwritable.check_writable(cx, table, key),
            Notice::BackOnline(key) => roles::apply_role(cx, table, tasks, key),
            Notice::Replay { requester, key, request } => self.replay(cx, requester, key, request),
        }
    }

    /// Starts the file work and the requests that have waited while a move held the log.
    fn on_released(&mut self, cx: &mut Cx<'_>, key: PartitionKey) {
        if self.table.retries.iter().any(|(other, what)| *other == key && matches!(what, Retry::Work(_))) {
            self.tasks.retry_file_work(cx, &mut self.table);
        }
        for (requester, request) in self.tasks.moves.take_deletes(key) {
            self.replay(cx, requester, key, request);
        }
        file_work::after_write(cx, &mut self.table, key);
        self.step(cx, key);
    }

    fn replay(
        &mut self,
        cx: &mut Cx<'_>,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
    ) {
        let response = self.handle_request(cx.now, cx.node, requester, key, request, cx.effects);
        self.table.responses.extend(response.map(|response| (requester, response)));
    }
}
