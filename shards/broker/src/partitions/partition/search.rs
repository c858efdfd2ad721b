//! Searches a partition's files for a position that is not cached. This file decides each step, and the I/O
//! layer performs the reads. Jobs search within batches (`records`).
//!
//! If a search finds corruption, a scan measures it, the log records the hole, and the request is retried.
//! A search by time fails while a hole that awaits its repair may have the record.

use bytes::Bytes;
use protocol::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use storage::log::TimestampSearch;
use storage::lookup::{BatchLocation, Lookup, Outcome, ReadRequest};
use storage::work::CorruptionScan;
use storage::{ReadRange, SegmentId};

use super::find::{Find, RecordQuery};
use super::reads::{FetchStep, UnknownEnd};
use super::{Partition, Role, list_offsets_error};
use crate::messages::job::FoundRecord;
use crate::messages::partition::{FetchParams, FetchResult, OffsetQuery, ReadEnd, ShardResponse};

pub struct Search {
    goal: Goal,
    step: Reading,
    scans_count: u8,
}

/// A request that waits for a corruption scan.
pub struct BlockedRequest {
    goal: Goal,
    scans_count: u8,
}

/// A request fails after it has found this many holes.
const SCANS_MAX: u8 = 8;

#[derive(Clone, Copy)]
enum Goal {
    Fetch(FetchParams, UnknownEnd),
    /// The first record from the log start offset on with at least this timestamp.
    Time(Timestamp, ReadEnd),
    /// The record with the largest timestamp from the log start offset on.
    Max(MaxStage, ReadEnd),
}

/// The first stage suffices unless its record is below the log start (KAFKA-21425).
#[derive(Clone, Copy)]
enum MaxStage {
    /// Searches the batch that has the largest timestamp of the segments.
    Overall(Timestamp),
    /// Scans the batch headers after the log start.
    Headers,
    /// Searches the batch at the log start, whose header may have a deleted record's timestamp. Holds the
    /// result of `Headers`.
    FirstBatch(Option<(Timestamp, Offset)>),
    /// Searches the batch that `Headers` has found.
    LaterBatch(Timestamp),
}

enum Reading {
    Lookup(Box<Lookup>),
    /// The records of a batch, and the look-up that has found it.
    Batch(Option<(Box<Lookup>, BatchLocation)>, ReadRange),
}

/// The result of the I/O that a search has requested.
pub enum SearchInput {
    Bytes(Bytes),
    /// The matching record of a batch, if any.
    Record(FoundRecord),
    /// The batch's file no longer exists.
    Gone,
}

/// The next step of a search.
pub enum Step {
    Done(ShardResponse),
    Read(Box<Search>, ReadRequest),
    Find(Box<Search>, Find),
    /// The caller scans the corruption, and then calls [`Log::mark_hole`](storage::Log::mark_hole) and
    /// [`BlockedRequest::retry`].
    CorruptionScan(BlockedRequest, CorruptionScan),
}

impl BlockedRequest {
    /// A fetch that found no valid batch at the position in its result.
    #[must_use]
    pub fn fetch(params: FetchParams) -> Self {
        Self { goal: Goal::Fetch(params, UnknownEnd::LookUp), scans_count: 1 }
    }

    #[must_use]
    pub fn retry(self, partition: &mut Partition) -> Step {
        let Self { goal, scans_count } = self;
        match goal {
            Goal::Fetch(params, unknown_end) => match partition.fetch(&params, unknown_end) {
                FetchStep::Done(result) => Step::Done(ShardResponse::Fetch(result)),
                FetchStep::Lookup(lookup) => Search::read(goal, lookup, scans_count),
            },
            Goal::Time(timestamp, _) => {
                self.by_time(partition.log.offset_for_timestamp(timestamp), partition)
            }
            Goal::Max(_, end) => Search::max(partition, end, scans_count),
        }
    }

    fn by_time(self, search: TimestampSearch, partition: &Partition) -> Step {
        match (search, self.goal) {
            (TimestampSearch::Lookup(lookup), goal) => Search::read(goal, lookup, self.scans_count),
            (_, Goal::Time(target, end))
                if !partition.log.may_hide_timestamp(target, partition.log.end()) =>
            {
                unseen(partition, end)
            }
            _ => Step::Done(self.fail(ErrorCode::KafkaStorageError)),
        }
    }

    /// Handles an unreadable segment. The request is retried if retention or compaction has removed the
    /// segment.
    fn unread(self, partition: &mut Partition, segment: SegmentId) -> Step {
        if partition.log.has_file(segment) || self.scans_count >= SCANS_MAX {
            return Step::Done(self.fail(ErrorCode::KafkaStorageError));
        }
        Self { scans_count: self.scans_count + 1, ..self }.retry(partition)
    }

    #[must_use]
    pub fn fail(&self, error: ErrorCode) -> ShardResponse {
        self.goal.fail(error)
    }
}

impl Goal {
    fn fail(&self, error: ErrorCode) -> ShardResponse {
        match self {
            Self::Fetch(..) => ShardResponse::Fetch(FetchResult::error(error)),
            Self::Time(..) | Self::Max(..) => list_offsets_error(error),
        }
    }
}

/// The special timestamps of ListOffsets.
pub mod special {
    /// The high watermark, or the last stable offset for `read_committed`.
    pub const LATEST: i64 = -1;
    /// The log start offset.
    pub const EARLIEST: i64 = -2;
    /// The record with the largest timestamp (KIP-734).
    pub const MAX_TIMESTAMP: i64 = -3;
    /// The local log start offset (KIP-405).
    pub const EARLIEST_LOCAL: i64 = -4;
    /// The highest offset in remote storage (KIP-1005).
    pub const LATEST_TIERED: i64 = -5;
    /// The first offset that remote storage lacks (KIP-1023).
    pub const EARLIEST_PENDING_UPLOAD: i64 = -6;
}

impl Search {
    /// A fetch that has to find its first batch.
    #[must_use]
    pub fn fetch(params: FetchParams, lookup: Box<Lookup>) -> Step {
        Self::read(Goal::Fetch(params, UnknownEnd::LookUp), lookup, 0)
    }

    fn read(goal: Goal, lookup: Box<Lookup>, scans_count: u8) -> Step {
        let wanted = lookup.wanted();
        Step::Read(Box::new(Self { goal, step: Reading::Lookup(lookup), scans_count }), wanted)
    }

    /// Serves ListOffsets from the local log, without I/O where possible.
    pub fn offset(partition: &mut Partition, query: &OffsetQuery) -> Step {
        let &OffsetQuery { timestamp, end, .. } = query;
        let epoch = match partition.validate_list_offsets(query) {
            Ok(epoch) => epoch,
            Err(code) => return Step::Done(list_offsets_error(code)),
        };
        let at = |offset: Offset, leader_epoch: LeaderEpoch| {
            Step::Done(ShardResponse::ListOffset {
                error: ErrorCode::None,
                timestamp: Timestamp::NONE,
                offset,
                leader_epoch,
            })
        };
        match timestamp.0 {
            special::LATEST if is_behind(partition, end) => unseen(partition, end),
            special::LATEST => at(partition.end_for(end), epoch),
            special::EARLIEST => at(partition.log.log_start(), partition.epoch_of(partition.log.log_start())),
            special::EARLIEST_LOCAL => {
                at(partition.log.local_start(), partition.epoch_of(partition.log.local_start()))
            }
            special::LATEST_TIERED | special::EARLIEST_PENDING_UPLOAD => at(Offset::NONE, LeaderEpoch::NONE),
            special::MAX_TIMESTAMP => Self::max(partition, end, 0),
            _ => BlockedRequest { goal: Goal::Time(timestamp, end), scans_count: 0 }.retry(partition),
        }
    }

    fn max(partition: &mut Partition, end: ReadEnd, scans_count: u8) -> Step {
        match partition.log.max_timestamp() {
            None => Step::Done(nothing()),
            Some((timestamp, _)) if partition.log.may_hide_timestamp(timestamp, partition.log.end()) => {
                Step::Done(list_offsets_error(ErrorCode::KafkaStorageError))
            }
            Some((_, offset)) if offset < partition.log.log_start() => {
                Self::scan_max(partition, end, scans_count)
            }
            Some((timestamp, offset)) => {
                Self::in_batch(partition, Goal::Max(MaxStage::Overall(timestamp), end), offset, scans_count)
            }
        }
    }

    fn scan_max(partition: &mut Partition, end: ReadEnd, scans_count: u8) -> Step {
        match partition.log.scan_max_timestamp() {
            Some(lookup) => Self::read(Goal::Max(MaxStage::Headers, end), lookup, scans_count),
            None => Step::Done(nothing()),
        }
    }

    /// Searches the batch that contains `offset`, or the next batch.
    fn in_batch(partition: &mut Partition, goal: Goal, offset: Offset, scans_count: u8) -> Step {
        match partition.log.locate_batch(offset) {
            Ok(storage::Located::Lookup(lookup)) => Self::read(goal, lookup, scans_count),
            Ok(storage::Located::Range(range)) => {
                Box::new(Self { goal, step: Reading::Batch(None, range), scans_count }).find(partition)
            }
            _ => match goal {
                // The log starts in a hole.
                Goal::Max(MaxStage::FirstBatch(Some((later, offset))), end) => Self::in_batch(
                    partition,
                    Goal::Max(MaxStage::LaterBatch(later), end),
                    offset,
                    scans_count,
                ),
                _ => Step::Done(nothing()),
            },
        }
    }

    /// `None` for a ListOffsets search.
    #[must_use]
    pub fn fetch_params(&self) -> Option<FetchParams> {
        match self.goal {
            Goal::Fetch(params, _) => Some(params),
            _ => None,
        }
    }

    /// Called when the fetch has completed without waiting for this search.
    pub fn leave_no_watch(&mut self) {
        if let Goal::Fetch(params, _) = &mut self.goal {
            params.watch_below = 0;
        }
    }

    #[must_use]
    pub fn fail(&self, error: ErrorCode) -> ShardResponse {
        self.goal.fail(error)
    }

    /// Continues the search with the result of its I/O.
    pub fn step(mut self: Box<Self>, partition: &mut Partition, input: &SearchInput) -> Step {
        match (self.step, input) {
            (Reading::Lookup(mut lookup), SearchInput::Bytes(bytes)) => {
                let Some(outcome) = lookup.step(bytes) else {
                    return Self::read(self.goal, lookup, self.scans_count);
                };
                if let Goal::Fetch(_, unknown_end) = &mut self.goal
                    && lookup.is_by_position()
                {
                    *unknown_end = UnknownEnd::Overestimate;
                }
                if let Outcome::Corrupt { segment, position, from, .. } = outcome
                    && self.scans_count < SCANS_MAX
                    && let Some(scan) = partition.log.scan_corruption(segment, position, from)
                {
                    return Step::CorruptionScan(
                        BlockedRequest { goal: self.goal, scans_count: self.scans_count + 1 },
                        scan,
                    );
                }
                match (self.goal, outcome) {
                    (Goal::Fetch(params, unknown_end), outcome) => {
                        if !lookup.is_by_position() || matches!(outcome, Outcome::Found(_)) {
                            partition.log.learn(&outcome);
                        }
                        match partition.fetch(&params, unknown_end) {
                            FetchStep::Done(result) => Step::Done(ShardResponse::Fetch(result)),
                            FetchStep::Lookup(lookup) => Self::read(self.goal, lookup, self.scans_count),
                        }
                    }
                    (_, Outcome::Found(spot)) => match partition.log.range_of(&spot) {
                        Some(range) => {
                            self.step = Reading::Batch(Some((lookup, spot)), range);
                            self.find(partition)
                        }
                        // A move or a compaction has replaced the file that was searched.
                        None if self.scans_count < SCANS_MAX => {
                            BlockedRequest { goal: self.goal, scans_count: self.scans_count + 1 }
                                .retry(partition)
                        }
                        None => Step::Done(nothing()),
                    },
                    (goal @ Goal::Time(timestamp, _), Outcome::Past { segment, .. }) => {
                        let search = partition.log.offset_for_timestamp_after(segment, timestamp);
                        BlockedRequest { goal, scans_count: self.scans_count }.by_time(search, partition)
                    }
                    (Goal::Max(MaxStage::Headers, end), Outcome::Past { .. }) => {
                        let goal = Goal::Max(MaxStage::FirstBatch(lookup.largest()), end);
                        let start = partition.log.log_start();
                        Self::in_batch(partition, goal, start, self.scans_count)
                    }
                    // The segment has no batch after the log start.
                    (goal @ Goal::Max(MaxStage::FirstBatch(_), _), Outcome::Past { .. })
                        if self.scans_count < SCANS_MAX =>
                    {
                        partition.log.learn(&outcome);
                        let start = partition.log.log_start();
                        Self::in_batch(partition, goal, start, self.scans_count + 1)
                    }
                    (_, Outcome::Past { .. }) => Step::Done(nothing()),
                    (goal, Outcome::Corrupt { segment, .. }) => {
                        BlockedRequest { goal, scans_count: self.scans_count }.unread(partition, segment)
                    }
                }
            }
            (Reading::Batch(_, range), SearchInput::Gone) => {
                BlockedRequest { goal: self.goal, scans_count: self.scans_count }
                    .unread(partition, range.segment)
            }
            (Reading::Batch(looked_up, range), SearchInput::Record(found)) => match (*found, self.goal) {
                (None, Goal::Max(MaxStage::Overall(_), end))
                    if range.segment.base < partition.log.log_start() =>
                {
                    Self::scan_max(partition, end, self.scans_count)
                }
                (first, Goal::Max(MaxStage::FirstBatch(Some((later, offset))), end))
                    if first.is_none_or(|(_, timestamp)| timestamp < later) =>
                {
                    Self::in_batch(
                        partition,
                        Goal::Max(MaxStage::LaterBatch(later), end),
                        offset,
                        self.scans_count,
                    )
                }
                (Some((offset, _)), Goal::Time(target, _))
                    if partition.log.may_hide_timestamp(target, offset) =>
                {
                    Step::Done(self.goal.fail(ErrorCode::KafkaStorageError))
                }
                (Some((offset, _)), Goal::Time(_, end) | Goal::Max(_, end))
                    if offset >= partition.end_for(end) =>
                {
                    unseen(partition, end)
                }
                // The log start offset has passed the record meanwhile.
                (Some((offset, _)), Goal::Time(..)) if offset < partition.log.log_start() => {
                    self.step = Reading::Batch(looked_up, range);
                    self.find(partition)
                }
                (Some((offset, timestamp)), _) => Step::Done(ShardResponse::ListOffset {
                    error: ErrorCode::None,
                    timestamp,
                    offset,
                    leader_epoch: partition.epoch_of(offset),
                }),
                (None, Goal::Time(..)) => match looked_up {
                    Some((lookup, spot)) => {
                        Self::read(self.goal, Box::new(lookup.behind(&spot)), self.scans_count)
                    }
                    None => Step::Done(nothing()),
                },
                (None, _) => Step::Done(nothing()),
            },
            _ => Step::Done(self.goal.fail(ErrorCode::UnknownServerError)),
        }
    }

    /// Requests a search for the record within the located batch.
    fn find(self: Box<Self>, partition: &Partition) -> Step {
        let start = partition.log.log_start();
        let sought = match self.goal {
            Goal::Time(oldest, _) => RecordQuery::From(start, oldest),
            Goal::Max(MaxStage::Overall(time) | MaxStage::LaterBatch(time), _) => {
                RecordQuery::Of(start, time)
            }
            Goal::Max(MaxStage::FirstBatch(_), _) => RecordQuery::Largest(start),
            Goal::Max(MaxStage::Headers, _) | Goal::Fetch(..) => return Step::Done(nothing()),
        };
        match &self.step {
            Reading::Batch(_, range) => {
                let range = range.clone();
                Step::Find(self, Find { range, sought })
            }
            Reading::Lookup(_) => Step::Done(nothing()),
        }
    }
}

impl Partition {
    /// Checks that this replica may serve a ListOffsets. Returns the current leader epoch.
    pub(in crate::partitions) fn validate_list_offsets(
        &self,
        query: &OffsetQuery,
    ) -> Result<LeaderEpoch, ErrorCode> {
        match (self.check_leader(query.leader_epoch), self.role) {
            (Err(ErrorCode::NotLeaderOrFollower), Role::Follower(_, epoch)) if query.any_replica => Ok(epoch),
            (checked, _) => checked,
        }
    }
}

/// The ListOffsets response for an offset that was found, if the requester may see it.
pub(in crate::partitions) fn if_visible(
    partition: &Partition,
    end: ReadEnd,
    offset: Offset,
    timestamp: Timestamp,
) -> ShardResponse {
    if offset >= partition.end_for(end) {
        return invisible(partition, end);
    }
    ShardResponse::ListOffset {
        error: ErrorCode::None,
        timestamp,
        offset,
        leader_epoch: partition.epoch_of(offset),
    }
}

/// Whether a consumer may have seen a higher offset under the previous leader (KIP-207).
fn is_behind(partition: &Partition, end: ReadEnd) -> bool {
    end != ReadEnd::LogEnd && partition.hw() < partition.isr.epoch_start
}

/// The response if no visible offset matches.
fn unseen(partition: &Partition, end: ReadEnd) -> Step {
    Step::Done(invisible(partition, end))
}

fn invisible(partition: &Partition, end: ReadEnd) -> ShardResponse {
    let error = if is_behind(partition, end) { ErrorCode::OffsetNotAvailable } else { ErrorCode::None };
    list_offsets_error(error)
}

fn nothing() -> ShardResponse {
    list_offsets_error(ErrorCode::None)
}
