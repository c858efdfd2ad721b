//! Performs the reads and jobs of a search (`partition/search.rs`) as operations of its partition, and
//! measures the corruption that blocks one.

use bytes::Bytes;
use protocol::ErrorCode;
use storage::Disk;
use storage::jobs::{hole_marks, perform};
use storage::log::Hole;
use storage::lookup::ReadRequest;

use super::failures::{self, maybe_check_files};
use crate::messages::effect::Effect;
use crate::messages::ids::{PartitionKey, Requester, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{FoundRecord, JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::partition::ShardResponse;
use crate::partitions::cx::Cx;
use crate::partitions::partition::events::hole_fields;
use crate::partitions::partition::search::{BlockedRequest, SearchInput, Step};
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::serial_jobs::SerialJobs;
use crate::partitions::table::state::Entry;

pub struct Searches {
    /// The jobs that search a batch for a record.
    finds: SerialJobs,
}

impl Default for Searches {
    fn default() -> Self {
        Self { finds: SerialJobs::of(JobQueue::Compute) }
    }
}

impl Searches {
    /// Starts the next step of a search, or returns the response if the search is done.
    pub fn continue_search(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        requester: Requester,
        step: Step,
    ) -> Option<ShardResponse> {
        match step {
            Step::Done(response) => return Some(response),
            Step::Read(search, ReadRequest { file, position, len }) => {
                let token = table.begin(cx.node, key, Operation::Search(requester, search));
                cx.effects.push(Effect::Read { token, file, position, len, is_bulk: false });
            }
            Step::Find(search, find) => {
                let token = table.begin(cx.node, key, Operation::Search(requester, search));
                let job = move |disk: &dyn Disk| JobResult::RecordSearched(token, io_result(find.run(disk)));
                self.finds.add_to(table.dir_of_log(key), token, job, cx.effects);
            }
            Step::CorruptionScan(stopped, scan) => {
                let token =
                    table.begin(cx.node, key, Operation::CorruptionScan(requester, stopped, scan.segment));
                let dir = table.get(key).map(|it| it.log.dir().to_owned());
                cx.effects.dir_job(JobQueue::AwaitedFile(Some(key)), table.dir_of_log(key), move |disk| {
                    let found = perform::scan_corruption(disk, &scan);
                    let marked = match (&found, &dir) {
                        (Ok(Some(hole)), Some(dir)) => hole_marks::add(disk, dir, hole),
                        _ => Ok(()),
                    };
                    JobResult::HoleMeasured(token, io_result(marked.and(found)))
                });
            }
        }
        None
    }

    /// Retries a request once the hole that has blocked it is known, and is either awaited or lost.
    pub fn retry_blocked(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        requester: Requester,
        blocked: BlockedRequest,
    ) {
        let step = match table.get(key) {
            Some(partition) => blocked.retry(partition),
            // A shutdown has waited for the scan.
            None => Step::Done(blocked.fail(ErrorCode::NotLeaderOrFollower)),
        };
        if let Some(response) = self.continue_search(cx, table, key, requester, step) {
            table.responses.push((requester, response));
        }
        table.notices.push(Notice::OperationEnded(key));
    }

    /// Handles a completed read of a search.
    pub fn on_read(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, result: IoResult<Bytes>) {
        // The search goes on without an index that it cannot open. For a segment it ends in a corruption
        // scan, which finds the cause.
        let result = result.or_else(|failure| match failure == IoFailure::NotFound || failure.is_denied() {
            true => Ok(Bytes::new()),
            false => Err(failure),
        });
        self.on_search_input(cx, table, token, result.map(SearchInput::Bytes));
    }

    pub fn on_record_searched(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        token: Token,
        result: IoResult<FoundRecord>,
    ) {
        self.finds.on_completed(token, cx.effects);
        let input = match result {
            Err(IoFailure::NotFound) => Ok(SearchInput::Gone),
            result => result.map(SearchInput::Record),
        };
        self.on_search_input(cx, table, token, input);
    }

    fn on_search_input(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        token: Token,
        result: IoResult<SearchInput>,
    ) {
        let Some((key, Operation::Search(requester, search))) = table.end(token) else { return };
        let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else {
            table.responses.push((requester, search.fail(table.missing_error(cx.node, key))));
            return table.notices.push(Notice::OperationEnded(key));
        };
        match result {
            Ok(input) => {
                let requested = search.fetch_params();
                let mut step = search.step(partition, &input);
                if let (Some(request), Step::Done(ShardResponse::Fetch(result))) = (requested, &mut step) {
                    partition.maybe_watch(&request, requester, result, &mut table.fired);
                }
                if let Some(response) = self.continue_search(cx, table, key, requester, step) {
                    table.responses.push((requester, response));
                }
            }
            Err(failure) => {
                table.responses.push((requester, search.fail(ErrorCode::KafkaStorageError)));
                failures::on_log_failure(cx, table, key, failure);
            }
        }
        table.notices.push(Notice::OperationEnded(key));
    }
}

/// Records the hole that a corruption scan has found. Returns the blocked request, unless it has failed.
pub fn on_hole_measured(
    cx: &mut Cx<'_>,
    table: &mut Table,
    token: Token,
    measured: IoResult<Option<Hole>>,
) -> Option<(PartitionKey, Requester, BlockedRequest)> {
    let (key, Operation::CorruptionScan(requester, blocked, file)) = table.end(token)? else { return None };
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else {
        table.responses.push((requester, blocked.fail(table.missing_error(cx.node, key))));
        table.notices.push(Notice::OperationEnded(key));
        return None;
    };
    match measured {
        Ok(hole) => {
            if let Some(hole) = hole.filter(|it| partition.log.has_file(file) && partition.log.mark_hole(*it))
            {
                let what = "found corrupt batches; fetches of these offsets fail";
                cx.effects.log(Level::Error, what, hole_fields(partition, &hole));
            }
            if hole.is_some() {
                partition.cleaner.on_holes_changed();
            }
            table.notices.push(Notice::HolesChanged(key));
        }
        // If the log has deleted the segment meanwhile, the retry sees the new log start offset.
        Err(IoFailure::NotFound) if !partition.log.has_file(file) => {}
        Err(IoFailure::NotFound) => maybe_check_files(cx, table, key, None),
        Err(failure) => {
            table.responses.push((requester, blocked.fail(ErrorCode::KafkaStorageError)));
            failures::on_log_failure(cx, table, key, failure);
            table.notices.push(Notice::OperationEnded(key));
            return None;
        }
    }
    Some((key, requester, blocked))
}
