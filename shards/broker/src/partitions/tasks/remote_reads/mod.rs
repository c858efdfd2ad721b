//! Reads of a partition below its local log start offset (KIP-405): `fetch` reads records, and `offsets`
//! serves ListOffsets. This file keeps the requests that wait for the remote store. The index of remote
//! segments is filled by `tiered/`.
//!
//! A pending request does not count as an operation in flight on its partition, since a slow store must not
//! delay a truncation or a shutdown. So it looks the partition up again at every step.
//!
//! Invariants:
//! - A pending request has at most one store request in flight, under its own token.
//! - It gets exactly one response, at its deadline at the latest. The store's read ends then too.

mod fetch;
mod offsets;

use std::ops::Range;

use protocol::{ErrorCode, Map, Mono, Offset, Uuid};
use storage::remote::{RemoteLog, RemoteSegment};
use storage::store::{ClientWait, StoreError, StoreRequest, StoreResult};

use crate::messages::effect::Effect;
use crate::messages::ids::{Issuer, PartitionKey, Requester, Token};
use crate::messages::log::Level;
use crate::messages::partition::{FetchResult, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::DataPath;
use crate::partitions::data_path::remote_index::tiered;
use crate::partitions::partition::{Partition, list_offsets_error};
use crate::partitions::table::Table;
use crate::report::RemoteReadsReport;

/// Kafka's error while a partition's remote metadata is not read to its end. Clients retry it.
const NOT_LOADED: ErrorCode = ErrorCode::ReplicaNotAvailable;

#[derive(Default)]
pub struct RemoteReads {
    pending: Map<Token, Pending>,

    expired_fetches: u64,
    expired_searches: u64,
}

struct Pending {
    requester: Requester,
    key: PartitionKey,
    deadline: Mono,
    /// The segment of the store request in flight. `None` while the request waits for a timer.
    segment: Option<Uuid>,
    goal: Goal,
}

enum Goal {
    Fetch(fetch::RemoteFetch),
    Search(offsets::RemoteSearch),
}

/// What a pending request does next.
enum Step {
    Respond(ShardResponse),
    /// A request to the store about the segment with this id.
    Store(Uuid, StoreRequest),
    /// Continues after so many milliseconds.
    Pause(i64),
    /// Continues as soon as the turn's budget allows.
    Again,
    /// The index has no segment for these offsets, which are not local either. The request skips them.
    Unlisted(Range<Offset>),
    /// The remote tier has no result, so the request continues in the local log.
    ContinueLocally,
}

impl RemoteReads {
    /// The deadline of a pending request has passed, or its pause is over.
    pub fn on_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table, path: &mut DataPath, token: Token) {
        let Some(pending) = self.pending.remove(&token) else { return };
        if cx.now.mono < pending.deadline {
            return self.resume_remote(cx, table, path, token, pending, None);
        }
        match pending.goal {
            Goal::Fetch(_) => self.expired_fetches += 1,
            Goal::Search(_) => self.expired_searches += 1,
        }
        let response = match (table.get(pending.key), &pending.goal) {
            (Some(partition), Goal::Fetch(fetch)) => fetch.retry_now(partition),
            (_, Goal::Fetch(_)) => pending.goal.fail(table.missing_error(cx.node, pending.key)),
            (_, Goal::Search(_)) => pending.goal.fail(ErrorCode::RequestTimedOut),
        };
        table.responses.push((pending.requester, response));
    }

    fn start_remote(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        path: &mut DataPath,
        pending: Pending,
    ) -> Option<ShardResponse> {
        let token = cx.node.token(Issuer::Partition);
        cx.node.timers.insert(pending.deadline, Timer::RemoteRead(token));
        self.step_remote(cx, table, path, token, pending, None)
    }

    fn resume_remote(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        path: &mut DataPath,
        token: Token,
        pending: Pending,
        result: Option<StoreResult>,
    ) {
        let requester = pending.requester;
        if let Some(response) = self.step_remote(cx, table, path, token, pending, result) {
            table.responses.push((requester, response));
        }
    }

    fn step_remote(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        path: &mut DataPath,
        token: Token,
        mut pending: Pending,
        mut result: Option<StoreResult>,
    ) -> Option<ShardResponse> {
        let key = pending.key;
        let is_running = !table.are_closing();
        let is_open = is_running && table.get(key).is_some();
        let step = loop {
            let tiered = tiered(cx, table, key).ok().filter(|_| is_running);
            let Some((partition, remote)) = tiered else {
                let error = if is_open { NOT_LOADED } else { table.missing_error(cx.node, key) };
                break Step::Respond(pending.goal.fail(error));
            };
            let step = pending.next_step(cx.node, partition, remote, result.take());
            let Step::Unlisted(offsets) = step else { break step };
            let message = "__remote_log_metadata lists no segment for an offset of the log; readers skip it";
            cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Error, message, || {
                vec![
                    partition.name_field(),
                    ("offset", offsets.start.to_string()),
                    ("end", offsets.end.to_string()),
                ]
            });
        };
        let requester = pending.requester;
        let deadline = pending.deadline;
        let response = match step {
            Step::Store(segment, request) => {
                let held_bytes = if let Goal::Fetch(fetch) = &pending.goal { fetch.held_bytes() } else { 0 };
                let wait = ClientWait { timeout: deadline.since(cx.now.mono), held_bytes };
                cx.effects.push(Effect::StoreRead { token, request: Box::new(request), wait });
                self.pending.insert(token, Pending { segment: Some(segment), ..pending });
                return None;
            }
            Step::Pause(ms) => {
                cx.node.timers.insert(cx.now.mono.after_ms(ms), Timer::RemoteRead(token));
                self.pending.insert(token, Pending { segment: None, ..pending });
                return None;
            }
            Step::Again => {
                cx.node.steps.push_back(Timer::RemoteRead(token));
                self.pending.insert(token, Pending { segment: None, ..pending });
                return None;
            }
            Step::Unlisted(_) => unreachable!("the request has skipped it"),
            Step::Respond(response) => Some(response),
            Step::ContinueLocally => match pending.goal {
                Goal::Fetch(fetch) => path.fetch(cx, table, requester, key, fetch.local_params()),
                Goal::Search(search) => {
                    offsets::list_local_offset(cx, table, path, requester, key, &search.query)
                }
            },
        };
        cx.node.timers.remove(deadline, &Timer::RemoteRead(token));
        response
    }

    #[must_use]
    pub fn report(&self) -> RemoteReadsReport {
        let RemoteReads { pending, expired_fetches, expired_searches, .. } = self;
        let fetches = pending.values().filter(|it| matches!(it.goal, Goal::Fetch(_))).count() as u64;
        RemoteReadsReport {
            pending_fetches: fetches,
            pending_searches: pending.len() as u64 - fetches,
            expired_fetches: *expired_fetches,
            expired_searches: *expired_searches,
        }
    }

    /// Whether the store request with this token is that of a pending request.
    pub fn awaits_store(&self, token: Token) -> bool {
        self.pending.contains_key(&token)
    }

    /// The remote store has responded.
    pub fn on_store(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        path: &mut DataPath,
        token: Token,
        result: StoreResult,
    ) {
        let is_due = self.pending.get(&token).is_some_and(|pending| pending.deadline <= cx.now.mono);
        if is_due && matches!(result, Err(StoreError::Throttled)) {
            return self.on_timer(cx, table, path, token);
        }
        if let Some(pending) = self.pending.remove(&token) {
            self.resume_remote(cx, table, path, token, pending, Some(result));
        }
    }
}

impl Pending {
    fn next_step(
        &mut self,
        node: &mut Node,
        partition: &Partition,
        remote: &RemoteLog,
        result: Option<StoreResult>,
    ) -> Step {
        // Retention, or a change of leader, may have removed the segment since: the step is then planned
        // again.
        let segment = self.segment.and_then(|id| remote.get(id)).filter(|segment| segment.is_finished());
        let response = match result.filter(|_| segment.is_some()) {
            None => None,
            Some(Ok(response)) => Some(response),
            Some(Err(StoreError::Throttled)) => {
                return match &self.goal {
                    Goal::Fetch(fetch) => Step::Respond(fetch.no_records(partition)),
                    Goal::Search(_) => Step::Pause(offsets::THROTTLE_BACKOFF_MS),
                };
            }
            Some(Err(error)) => {
                let is_fetch = matches!(self.goal, Goal::Fetch(_));
                node.metrics.topics.of(partition.metrics_slot).failed_remote_fetches += u64::from(is_fetch);
                if let (StoreError::CorruptBatch, Goal::Fetch(fetch)) = (error, &self.goal) {
                    return Step::Respond(fetch.corrupt(partition));
                }
                return Step::Respond(self.goal.fail(match error {
                    StoreError::NotFound => ErrorCode::UnknownServerError,
                    _ => ErrorCode::KafkaStorageError,
                }));
            }
        };
        match &mut self.goal {
            Goal::Fetch(fetch) => fetch.step(node, partition, remote, response),
            Goal::Search(search) => search.step(partition, remote, response, node.identity.slices.step_count),
        }
    }
}

impl Goal {
    fn fail(&self, error: ErrorCode) -> ShardResponse {
        match self {
            Self::Fetch(_) => ShardResponse::Fetch(FetchResult::error(error)),
            Self::Search(_) => list_offsets_error(error),
        }
    }
}

/// Where the log continues after `offset`, for which it has no remote segment. `None` if the index has one
/// that a leader may yet finish, or whose leader epochs this log may yet restore.
fn unlisted_end(partition: &Partition, remote: &RemoteLog, offset: Offset) -> Option<Offset> {
    let may_finish = |it: &&RemoteSegment| it.last >= offset && !partition.incomplete_copies.contains(&it.id);
    let later = remote.finished_from(offset).take(1).chain(remote.unfinished().filter(may_finish));
    let end = later.map(|segment| segment.base).fold(partition.log.local_start(), Offset::min);
    (end > offset).then_some(end)
}
