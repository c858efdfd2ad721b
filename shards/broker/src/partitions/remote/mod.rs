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
mod recall;
pub(super) mod retention;

use std::ops::Range;

use protocol::{ErrorCode, Map, Mono, Now, Offset, Uuid};
use storage::log::RestoredEpochs;
use storage::remote::{RemoteLog, RemoteSegment};
use storage::store::{ClientWait, StoreError, StoreRequest, StoreResult, StoredSegment};

use super::Partitions;
use super::lifecycle::state::Entry;
use super::partition::{Partition, Role, list_offsets_error};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, PartitionKey, Requester, Token};
use crate::messages::log::Level;
use crate::messages::partition::{FetchResult, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::maintenance::Schedule;
use crate::report::RemoteReadsReport;

/// The space preallocated in each partition of `__remote_log_metadata`. Local retention can free a full disk
/// only after segment copies are recorded there. Half of this holds the records of about 400 copies.
pub(super) const METADATA_RESERVE_BYTES: u64 = 256 << 10;

/// Kafka's error while a partition's remote metadata is not read to its end. Clients retry it.
const NOT_LOADED: ErrorCode = ErrorCode::ReplicaNotAvailable;

/// Why a partition's remote tier cannot be used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NotReady {
    /// The partition is not open, or not tiered, or its remote metadata is not loaded.
    NotLoaded,
    /// Each call of [`Partitions::tiered`] restores another slice of the lost leader epochs.
    RestoringEpochs,
}

#[derive(Default)]
pub(super) struct RemoteReads {
    pending: Map<Token, Pending>,
    recalls: recall::Recalls,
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
    /// The index has no segment for these offsets, which are not local either. The request skips them.
    Unlisted(Range<Offset>),
    /// The remote tier has no result, so the request continues in the local log.
    ContinueLocally,
}

impl Partition {
    /// Whether a consumer's fetch at `offset` is served from remote storage.
    #[must_use]
    pub fn is_served_remotely(&self, offset: Offset) -> bool {
        let log = &self.log;
        log.config().tiering.is_some()
            && offset >= log.log_start()
            && (offset < log.local_start() || log.hole_at(offset).is_some())
    }

    pub(super) fn stored(&self, segment: &RemoteSegment) -> StoredSegment {
        segment.stored(&self.topic, self.key.topic, self.key.partition)
    }
}

impl RemoteReads {
    /// The deadline of a pending request has passed, or its pause is over.
    pub(super) fn on_remote_due(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        token: Token,
        effects: &mut Effects,
    ) {
        let Some(pending) = partitions.remote_reads.pending.remove(&token) else { return };
        if now.mono < pending.deadline {
            return Self::resume_remote(partitions, now, node, token, pending, None, effects);
        }
        match pending.goal {
            Goal::Fetch(_) => partitions.remote_reads.expired_fetches += 1,
            Goal::Search(_) => partitions.remote_reads.expired_searches += 1,
        }
        let response = match (partitions.get(pending.key), &pending.goal) {
            (Some(partition), Goal::Fetch(fetch)) => fetch.retry_now(partition),
            (_, Goal::Fetch(_)) => pending.goal.fail(partitions.missing_error(node, pending.key)),
            (_, Goal::Search(_)) => pending.goal.fail(ErrorCode::RequestTimedOut),
        };
        partitions.responses.push((pending.requester, response));
    }

    fn start_remote(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        pending: Pending,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let token = node.token(Issuer::Partition);
        node.timers.insert(pending.deadline, Timer::RemoteRead(token));
        Self::step_remote(partitions, now, node, token, pending, None, effects)
    }

    fn resume_remote(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        token: Token,
        pending: Pending,
        result: Option<StoreResult>,
        effects: &mut Effects,
    ) {
        let requester = pending.requester;
        if let Some(response) = Self::step_remote(partitions, now, node, token, pending, result, effects) {
            partitions.responses.push((requester, response));
        }
    }

    fn step_remote(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        token: Token,
        mut pending: Pending,
        mut result: Option<StoreResult>,
        effects: &mut Effects,
    ) -> Option<ShardResponse> {
        let key = pending.key;
        let is_running = !partitions.are_closing();
        let is_open = is_running && partitions.get(key).is_some();
        let step = loop {
            let tiered = partitions.tiered(node, key, effects).ok().filter(|_| is_running);
            let Some((partition, remote)) = tiered else {
                let error = if is_open { NOT_LOADED } else { partitions.missing_error(node, key) };
                break Step::Respond(pending.goal.fail(error));
            };
            let step = pending.next_step(node, partition, remote, result.take());
            let Step::Unlisted(offsets) = step else { break step };
            let message = "__remote_log_metadata lists no segment for an offset of the log; readers skip it";
            node.log_limiter.log(now.mono, effects, Level::Error, message, || {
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
                let wait = ClientWait { timeout: deadline.since(now.mono), held_bytes };
                effects.push(Effect::StoreRead { token, request: Box::new(request), wait });
                partitions.remote_reads.pending.insert(token, Pending { segment: Some(segment), ..pending });
                return None;
            }
            Step::Pause(ms) => {
                node.timers.insert(now.mono.after_ms(ms), Timer::RemoteRead(token));
                partitions.remote_reads.pending.insert(token, Pending { segment: None, ..pending });
                return None;
            }
            Step::Unlisted(_) => unreachable!("the request has skipped it"),
            Step::Respond(response) => Some(response),
            Step::ContinueLocally => match pending.goal {
                Goal::Fetch(fetch) => {
                    partitions.handle_request(now, node, requester, key, fetch.local_request(), effects)
                }
                Goal::Search(search) => {
                    Self::list_local_offset(partitions, node, requester, key, &search.query, effects)
                }
            },
        };
        node.timers.remove(deadline, &Timer::RemoteRead(token));
        response
    }
}

impl Partitions {
    /// An open partition of a tiered topic whose remote metadata is loaded. First repairs what only that
    /// metadata can: lost leader epochs, and on a leader a log start offset below the first remote segment.
    pub fn tiered(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        effects: &mut Effects,
    ) -> Result<(&mut Partition, &RemoteLog), NotReady> {
        let remote = self.remote_logs.get(&key).filter(|it| it.is_loaded()).ok_or(NotReady::NotLoaded)?;
        let partition = self.entries.get_mut(&key).and_then(Entry::open);
        let partition =
            partition.filter(|it| it.log.config().tiering.is_some()).ok_or(NotReady::NotLoaded)?;
        let mut is_repaired = match partition.log.restore_remote_epochs(remote) {
            RestoredEpochs::Unchanged => false,
            RestoredEpochs::Partly => return Err(NotReady::RestoringEpochs),
            RestoredEpochs::Fully => true,
        };
        if is_repaired {
            let fields = vec![partition.name_field(), partition.epoch_field()];
            effects.log(Level::Warn, "restored lost leader epochs from the remote log metadata", fields);
        }
        let may_repair = matches!(partition.role, Role::Leader(_)) && !partition.log.is_held();
        is_repaired |= may_repair && partition.log.maybe_extend_first_epoch();
        if may_repair && partition.log.delete_records(partition.log.first_stored(remote)) == Ok(true) {
            let start = ("start", partition.log.log_start().to_string());
            let fields = vec![partition.name_field(), partition.epoch_field(), start];
            effects.log(Level::Info, "raised log start offset to the first remaining segment", fields);
            partition.fire(&mut self.fired);
            is_repaired = true;
        }
        if is_repaired {
            Schedule::mark_changed(self, key);
            self.work(node, key, effects);
        }
        let partition = self.entries.get_mut(&key).and_then(Entry::open);
        partition.zip(self.remote_logs.get(&key)).ok_or(NotReady::NotLoaded)
    }

    #[must_use]
    pub fn report_remote_reads(&self) -> RemoteReadsReport {
        let RemoteReads { pending, expired_fetches, expired_searches, .. } = &self.remote_reads;
        let fetches = pending.values().filter(|it| matches!(it.goal, Goal::Fetch(_))).count() as u64;
        RemoteReadsReport {
            pending_fetches: fetches,
            pending_searches: pending.len() as u64 - fetches,
            expired_fetches: *expired_fetches,
            expired_searches: *expired_searches,
        }
    }

    /// The remote store has responded.
    pub fn on_store(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: StoreResult,
        effects: &mut Effects,
    ) {
        if let Some(search) = self.remote_reads.recalls.searches.remove(&token) {
            return self.on_recall_read(now, node, search, result, effects);
        }
        let is_due =
            self.remote_reads.pending.get(&token).is_some_and(|pending| pending.deadline <= now.mono);
        if is_due && matches!(result, Err(StoreError::Throttled)) {
            return RemoteReads::on_remote_due(self, now, node, token, effects);
        }
        match self.remote_reads.pending.remove(&token) {
            Some(pending) => {
                RemoteReads::resume_remote(self, now, node, token, pending, Some(result), effects)
            }
            None => self.on_restore_step(now, node, token, result, effects),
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
            Goal::Search(search) => search.step(partition, remote, response),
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
