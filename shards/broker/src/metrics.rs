//! The metrics of one core.
//!
//! They are plain integers that only their core touches. The admin server reads them through a
//! [`report`](crate::report), and `src/metrics/table/mod.rs` has their exported names.
//!
//! Invariants:
//! - no counter decreases while the node runs: a deleted topic's counts stay in the total;
//! - counting does not allocate, except for the first request of an API, and to list a Produce's topics.

use std::sync::Arc;

use coordinator::groups::RebalanceCounts;
use metadata::delta::Delta;
use metadata::topics::LeaderRecovery;
use protocol::records::{BatchError, Invalid, RecordReject, Reject};
use protocol::{ApiKey, ErrorCode};
use storage::jobs::open::OpenReport;

use crate::messages::read_only::add_errors;
use crate::messages::request_head::RequestHead;
pub use crate::timing::delays::Delays;
pub use crate::timing::slow::LatencyCounts;
use crate::timing::slow::{Stage, Times};
use crate::timing::trace::ProducedTopics;

/// The unit of request times, in nanoseconds. A shift is cheaper than a division into microseconds.
pub const TIME_NS: u64 = 1 << TIME_SHIFT;
const TIME_SHIFT: u32 = 10;

/// More versions than any API has.
const VERSIONS_COUNT: usize = 24;
/// Above the highest API key.
const KEYS_COUNT: usize = 128;
const _: () = {
    let all = ApiKey::all();
    let mut place = 0;
    while place < all.len() {
        assert!((all[place].max as usize) < VERSIONS_COUNT && (all[place].key as usize) < KEYS_COUNT);
        place += 1;
    }
};

/// A core's counters and histograms.
#[derive(Default)]
pub struct Metrics {
    /// By listener.
    pub authentications: Vec<AuthenticationCounts>,
    apis: Apis,
    /// The API of the request that last started or completed.
    last: Option<ApiKey>,
    pub topics: Topics,
    /// Partitions in Fetch responses, with or without an error.
    pub fetch_entries: u64,
    /// Partitions produced to without an error.
    pub produce_entries: u64,
    /// How long syncs of logs took, in microseconds.
    pub syncs: Histogram,
    /// Fetches that timed out before reaching `min_bytes`.
    pub fetches_expired: u64,
    /// Produces that timed out waiting for the ISR.
    pub produces_expired: u64,
    /// Connections closed in place of a response, as for a malformed or unsupported request.
    pub closed_without_response: u64,
    pub replication: ReplicationCounts,
    /// The followers' share of the Fetch counts.
    pub follower_fetches: Box<ApiCounts>,
    pub faults: FaultCounts,
    pub rejected: RejectedCounts,
    pub expired: ExpiredWaits,
    pub deferred: DeferredCounts,
    pub share: ShareCounts,
    /// How long share-partitions took to load, in milliseconds.
    pub share_loads: Histogram,
    /// From the quorum leader's append to the commit.
    pub commit_times_us: Histogram,
    /// By `CoordinatorKind`.
    pub loads: [LoadTimes; 3],
    /// WriteShareGroupState latency per partition, from its arrival at the coordinator to its response.
    pub share_writes: LoadTimes,
    pub rebalances: RebalanceCounts,
    pub moves: MoveCounts,
    pub latency: LatencyCounts,
}

/// Indexed by API key; `None` before its first request.
struct Apis([Option<Box<ApiCounts>>; KEYS_COUNT]);

impl Default for Apis {
    fn default() -> Self {
        Self([const { None }; KEYS_COUNT])
    }
}

/// Connections that have moved to this shard, by `MoveReason`.
#[derive(Clone, Copy, Default, Debug)]
pub struct MoveCounts {
    pub to_owner: u64,
    pub for_load: u64,
}

/// The metrics of a shard's scrubber.
#[derive(Clone, Copy, Default, Debug)]
pub struct ScrubCounts {
    pub bytes: u64,
    pub corrupt_ranges: u64,
    /// Failed reads of segments.
    pub errors: u64,
    /// Completed passes, each over one log.
    pub passes: u64,
    pub pending_logs: u64,
}

/// The metrics of a shard's cache of recent small writes (`partitions/partition/tail.rs`).
#[derive(Clone, Copy, Default, Debug)]
pub struct TailCounts {
    /// Bytes, including chunks that only unsent responses hold.
    pub size: u64,
    /// Reads of small, recent ranges that it served, and that fell back to the file.
    pub hits: u64,
    pub misses: u64,
}

/// The metrics of share sessions and of the share-partitions that a shard leads.
#[derive(Clone, Copy, Default, Debug)]
pub struct ShareCounts {
    /// Offsets, by acknowledge type.
    pub acknowledged: [u64; 5],
    /// Offsets whose acquisition lock has timed out.
    pub locks_expired: u64,
    pub fetches_expired: u64,
    /// Sessions that ended with their connection, or made room for another group.
    pub sessions_evicted: u64,
    /// Sessions and share-partitions that were rejected because their count limit was reached.
    pub rejected: u64,
    pub failed_writes: u64,
    /// Offsets that were archived because every copy of them is corrupt.
    pub corrupt_skipped: u64,
    pub dead_letters: u64,
    /// Offsets that were archived without their dead letter.
    pub dead_letters_dropped: u64,
    pub dead_letter_produces: u64,
    pub dead_letter_failed_produces: u64,
    /// This and the following are gauges, set only in a report.
    pub sessions: u64,
    pub session_partitions: u64,
    pub partitions: u64,
}

/// Authorization checks by outcome, including those that only filter a list.
#[derive(Clone, Copy, Default, Debug)]
pub struct AuthorizerCounts {
    pub allowed: u64,
    pub denied: u64,
}

/// Counters of invalid batches, log repairs, resource shortages and elections outside the ISR.
#[derive(Clone, Copy, Default, Debug)]
pub struct FaultCounts {
    /// Bytes of batches that were too large.
    pub bytes_rejected: u64,
    /// Batches with a wrong checksum.
    pub invalid_checksums: u64,
    /// Batches with invalid offsets or an invalid sequence number.
    pub invalid_offsets: u64,
    /// Records without a key for a compacted topic, as far as responses name them.
    pub missing_keys: u64,
    /// Logs whose tail was truncated during recovery.
    pub torn_tails: u64,
    /// Logs with corruption that a killed process does not explain.
    pub repairs: u64,
    /// File operations that lacked space, descriptors or memory.
    pub resource_shortages: u64,
    /// Leaders that were neither in sync nor eligible.
    pub unclean_elections: u64,
    /// Leaders from the eligible leader replicas (KIP-966).
    pub elr_elections: u64,
}

/// Work rejected because its queue was full. The requester gets a retriable error.
#[derive(Clone, Copy, Default, Debug)]
pub struct RejectedCounts {
    /// Requests to another node.
    pub peer_requests: u64,
    /// Connections to other nodes.
    pub peer_connections: u64,
    /// Requests for the controller while none was known.
    pub controller_requests: u64,
    /// Markers, and partitions to be added to a transaction, for another broker.
    pub transaction_requests: u64,
    /// Requests to share coordinators.
    pub share_state_requests: u64,
    /// ListGroups and ListTransactions queries, one per coordinator.
    pub listings: u64,
    /// Requests that would have waited for a busy coordinator.
    pub coordinator_requests: u64,
    /// Automatic topic creations.
    pub topic_creations: u64,
    /// Fetches that completed early because there was no memory budget to wait.
    pub fetch_waits: u64,
}

/// Waits that have ended before a change was usable on this broker.
#[derive(Clone, Copy, Default, Debug)]
pub struct ExpiredWaits {
    /// Of a client's request, for the log of a new partition.
    pub new_log: u64,
    /// Of the controller's response, for this broker's metadata to have the change.
    pub metadata: u64,
}

/// How often the coordinators' work was too much for one turn. The simulator checks that it reaches each of
/// these paths.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct DeferredCounts {
    /// Steps that woke pending requests.
    pub wakeup_steps: u64,
    pub wide_request_steps: u64,
    pub wide_fetch_steps: u64,
    pub stale_replica_steps: u64,
    pub alter_partition_steps: u64,
    /// Target assignments that a job computed.
    pub assignments: u64,
    pub load_slices: u64,
    /// Slices of timer expiry and of scans over all groups.
    pub maintenance_slices: u64,
    pub list_slices: u64,
    /// Slices of requests that name many groups.
    pub request_slices: u64,
    /// Responses that a job encoded.
    pub responses: u64,
    /// Requests for which a job borrowed the coordinator.
    pub loans: u64,
    /// Timers and other events for which a job borrowed the coordinator.
    pub event_loans: u64,
    /// Slices of the outputs of such jobs.
    pub output_slices: u64,
    /// Requests that waited for their coordinator.
    pub queued_requests: u64,
    /// AddPartitionsToTxn requests that a job built.
    pub verification_jobs: u64,
    /// Steps that applied the responses for many partitions.
    pub verification_steps: u64,
    /// Slices of bursts of messages.
    pub message_slices: u64,
    /// Slices of the share-partitions of a wide ShareFetch.
    pub share_slices: u64,
    /// ShareFetch and ShareAcknowledge requests that a job decoded.
    pub share_requests: u64,
}

impl std::ops::AddAssign for DeferredCounts {
    fn add_assign(&mut self, other: Self) {
        self.wakeup_steps += other.wakeup_steps;
        self.wide_request_steps += other.wide_request_steps;
        self.wide_fetch_steps += other.wide_fetch_steps;
        self.stale_replica_steps += other.stale_replica_steps;
        self.alter_partition_steps += other.alter_partition_steps;
        self.assignments += other.assignments;
        self.load_slices += other.load_slices;
        self.maintenance_slices += other.maintenance_slices;
        self.list_slices += other.list_slices;
        self.request_slices += other.request_slices;
        self.responses += other.responses;
        self.loans += other.loans;
        self.event_loans += other.event_loans;
        self.output_slices += other.output_slices;
        self.queued_requests += other.queued_requests;
        self.verification_jobs += other.verification_jobs;
        self.verification_steps += other.verification_steps;
        self.message_slices += other.message_slices;
        self.share_slices += other.share_slices;
        self.share_requests += other.share_requests;
    }
}

/// How long coordinators took to load their partitions.
#[derive(Clone, Copy, Default, Debug)]
pub struct LoadTimes {
    /// The count of loaded partitions.
    pub count: u64,
    /// The total load time.
    pub ms_sum: u64,
    /// The longest load time.
    pub ms_max: u64,
}

/// The replication counters of leaders and followers.
#[derive(Clone, Copy, Default, Debug)]
pub struct ReplicationCounts {
    /// Bytes of batches from leaders.
    pub bytes_in: u64,
    /// Bytes of batches sent to followers.
    pub bytes_out: u64,
    /// The part of `bytes_in` for replicas that a reassignment adds.
    pub reassignment_bytes_in: u64,
    /// The part of `bytes_out` for replicas that a reassignment adds.
    pub reassignment_bytes_out: u64,
    /// ISR expansions that this broker proposed and the controller committed.
    pub isr_expands: u64,
    /// ISR shrinks that this broker proposed and the controller committed.
    pub isr_shrinks: u64,
    /// ISR changes that the controller rejected.
    pub failed_isr_updates: u64,
    pub slow_follower_probations: u64,
    /// The responses to fetches in an open window.
    pub pipelined_fetches: u64,
    pub slow_leader_probations: u64,
    /// Follower fetches that timed out.
    pub fetches_expired: u64,
}

/// The request metrics of one API.
#[derive(Clone)]
pub struct ApiCounts {
    /// Started requests, by version.
    pub requests: [u64; VERSIONS_COUNT],
    /// Request sizes in bytes.
    pub sizes: Histogram,
    /// The total times of requests, in [`TIME_NS`].
    pub times: Histogram,
    /// By [`Stage`], without the times that round down to 0.
    stages: [Histogram; Stage::ALL.len()],
    pub delays: Delays,
    /// Complete requests that are not in `times` yet, because their responses are not sent.
    pub unsent: u64,
    /// Nonzero throttle times, in milliseconds.
    pub throttles: Histogram,
    /// How often responses had the error code NONE, at the top level or in an entry.
    pub successes: u64,
    /// The count of each other error code that has occurred.
    pub errors: Vec<(ErrorCode, u64)>,
}

/// The counters of one topic, or their total.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct TopicCounts {
    /// Records appended, counted by offsets.
    pub messages_in: u64,
    /// Bytes of batches written.
    pub bytes_in: u64,
    /// Bytes of batches sent to consumers.
    pub bytes_out: u64,
    /// Batches received in Produce requests.
    pub produces: u64,
    /// Produce requests that have ended, each counted once.
    pub timed_produces: u64,
    /// Those of them that have reached `corelog.slow.request.ms`.
    pub late_produces: u64,
    /// Partition reads for Fetch requests.
    pub fetches: u64,
    /// Rejected batches, excluding expected errors.
    pub failed_produces: u64,
    /// Failed partition reads, excluding expected errors.
    pub failed_fetches: u64,
    /// Bytes of segments whose copy to remote storage has finished.
    pub remote_copy_bytes: u64,
    pub remote_copies: u64,
    pub failed_remote_copies: u64,
    pub remote_deletes: u64,
    pub failed_remote_deletes: u64,
    /// ShareFetch responses with records or an error for the topic.
    pub share_fetches: u64,
    pub failed_share_fetches: u64,
    /// Requests with acknowledgements for the topic.
    pub share_acknowledgements: u64,
    pub failed_share_acknowledgements: u64,
    /// Reads of records from remote storage.
    pub remote_fetches: u64,
    pub failed_remote_fetches: u64,
    pub remote_fetch_bytes: u64,
    /// How often a follower's log was rebuilt to start after a remote segment.
    pub remote_rebuilds: u64,
    pub failed_remote_rebuilds: u64,
}

/// A topic's index in a core's counters. It is valid until the topic is deleted.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct TopicSlot(u32);

/// The counts of all topics.
pub struct Topics {
    /// Slot 0 holds the counts of deleted and unknown topics.
    counts: Vec<TopicCounts>,
    names: Vec<Option<Arc<str>>>,
    free: Vec<TopicSlot>,
    /// The topics of each Produce in flight that has several. Timing a request frees its list.
    lists: Vec<Vec<TopicSlot>>,
    free_lists: Vec<u32>,
}

/// The SASL authentications of one listener.
#[derive(Clone, Copy, Default, Debug)]
pub struct AuthenticationCounts {
    pub authenticated: u64,
    pub failed: u64,
    pub reauthenticated: u64,
    pub reauthentications_failed: u64,
    /// Connections closed for a request after their session's end.
    pub expired: u64,
}

impl Metrics {
    pub fn authentication(
        &mut self,
        listener: crate::messages::ids::ListenerId,
    ) -> &mut AuthenticationCounts {
        let index = usize::from(listener.0);
        self.authentications
            .resize(self.authentications.len().max(index + 1), AuthenticationCounts::default());
        &mut self.authentications[index]
    }

    /// Returns an API's metrics, and allocates them on first use.
    #[inline]
    pub fn api(&mut self, key: ApiKey) -> &mut ApiCounts {
        self.apis.0[key as usize].get_or_insert_with(ApiCounts::boxed)
    }

    /// Counts a started request of `size` bytes.
    #[inline]
    pub fn request(&mut self, head: RequestHead, size: usize) {
        self.last = Some(head.key);
        self.api(head.key).request(head, size);
    }

    /// A pending request of this API has run again.
    #[inline]
    pub fn resumed(&mut self, key: ApiKey) {
        self.last = Some(key);
    }

    /// Records a throttle time for the API of the most recent request.
    #[cold]
    pub fn throttled(&mut self, wait_ms: u64) {
        if let Some(key) = self.last {
            self.api(key).throttles.record(wait_ms);
        }
    }

    /// An API's complete metrics, including the counts that the hot paths keep separately.
    #[must_use]
    pub fn whole(&self, key: ApiKey, api: &ApiCounts) -> ApiCounts {
        let mut whole = api.clone();
        let requests: u64 = api.requests.iter().sum();
        if key == ApiKey::Produce {
            whole.successes += self.produce_entries;
        }
        if key == ApiKey::Fetch {
            // Every top-level or partition code that was not counted as an error is a success.
            let errors: u64 = api.errors.iter().map(|(_, count)| count).sum();
            whole.successes += (requests - api.pending() + self.fetch_entries).saturating_sub(errors);
        }
        whole
    }

    /// Counts a partition error in a Produce response.
    pub fn produce_failed(&mut self, place: TopicSlot, code: ErrorCode) {
        self.api(ApiKey::Produce).record_error(code);
        self.topics.of(place).failed_produces += u64::from(!is_expected(code));
    }

    /// Counts a partition error in a Fetch response.
    pub fn fetch_failed(&mut self, place: TopicSlot, code: ErrorCode) {
        self.api(ApiKey::Fetch).record_error(code);
        self.topics.of(place).failed_fetches += u64::from(!is_expected(code));
    }

    /// The APIs that have received a request.
    pub fn apis(&self) -> impl Iterator<Item = (ApiKey, &ApiCounts)> {
        let keys = ApiKey::all().iter().map(|info| info.key);
        keys.filter_map(|key| Some((key, self.apis.0[key as usize].as_deref()?)))
    }
}

impl FaultCounts {
    /// Counts a batch that has failed validation.
    #[cold]
    pub fn rejected(&mut self, reject: &Reject) {
        match reject {
            Reject::TooLarge(size) => self.bytes_rejected += *size as u64,
            Reject::Corrupt(BatchError::Crc { .. }) => self.invalid_checksums += 1,
            Reject::Invalid(
                Invalid::OffsetRange
                | Invalid::Count(_)
                | Invalid::OffsetsAndCount
                | Invalid::Control
                | Invalid::Sequence(_),
            ) => self.invalid_offsets += 1,
            Reject::Records(records) => {
                for (_, why) in &records.first {
                    self.missing_keys += u64::from(*why == RecordReject::NoKey);
                    self.invalid_offsets += u64::from(matches!(why, RecordReject::OffsetDelta(_)));
                }
            }
            _ => {}
        }
    }

    /// Counts the repairs made while opening an existing log.
    pub fn opened(&mut self, report: &OpenReport) {
        self.torn_tails += u64::from(report.cut.is_some());
        self.repairs += u64::from(!report.is_harmless());
    }

    /// Counts the leaders in the delta that were elected from outside the ISR.
    pub fn elected(&mut self, delta: &Delta) {
        for change in delta.topics.iter().flat_map(|topic| &topic.partitions) {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            let is_outside_isr = after.has_leader() && !before.isr.contains(&after.leader);
            if before.is_reverted_uncleanly(after)
                || (is_outside_isr && after.recovery == LeaderRecovery::Recovering)
            {
                self.unclean_elections += 1;
            } else if is_outside_isr && before.elr.contains(&after.leader) {
                self.elr_elections += 1;
            }
        }
    }
}

impl LoadTimes {
    /// Records one duration.
    pub fn record(&mut self, ms: u64) {
        *self = Self { count: self.count + 1, ms_sum: self.ms_sum + ms, ms_max: self.ms_max.max(ms) };
    }
}

impl Default for ApiCounts {
    fn default() -> Self {
        Self {
            requests: [0; VERSIONS_COUNT],
            sizes: Histogram::default(),
            times: Histogram::default(),
            stages: Default::default(),
            delays: Delays::default(),
            unsent: 0,
            throttles: Histogram::default(),
            successes: 0,
            errors: Vec::new(),
        }
    }
}

impl ApiCounts {
    #[cold]
    #[inline(never)]
    fn boxed() -> Box<Self> {
        Box::default()
    }

    /// See [`Metrics::request`].
    #[inline]
    pub fn request(&mut self, head: RequestHead, size: usize) {
        if let Some(count) = self.requests.get_mut(head.version as usize) {
            *count += 1;
        }
        self.sizes.record(size as u64);
    }

    #[inline(always)]
    pub fn record_times(&mut self, times: &Times, total_ns: u64) {
        self.times.record(total_ns >> TIME_SHIFT);
        // With `filter`, or with the array by value, the compiler does not unroll this loop.
        for (stage, &ns) in self.stages.iter_mut().zip(&times.0) {
            if ns >= TIME_NS {
                stage.record(ns >> TIME_SHIFT);
            }
        }
    }

    /// The times of one stage, in [`TIME_NS`], with a value for every request in `times`.
    #[must_use]
    pub fn stage(&self, stage: Stage) -> Histogram {
        let mut times = self.stages[stage as usize].clone();
        times.record_zeros(self.times.count().saturating_sub(times.count()));
        times
    }

    /// The requests that have started and have no response yet.
    #[must_use]
    pub fn pending(&self) -> u64 {
        self.requests.iter().sum::<u64>().saturating_sub(self.times.count() + self.unsent)
    }

    /// Subtracts the requests, sizes and times of a subset.
    #[must_use]
    pub fn without(&self, some: &Self) -> Self {
        let requests = std::array::from_fn(|version| self.requests[version] - some.requests[version]);
        Self {
            requests,
            sizes: self.sizes.since(&some.sizes),
            times: self.times.since(&some.times),
            stages: std::array::from_fn(|stage| self.stages[stage].since(&some.stages[stage])),
            delays: self.delays.without(&some.delays),
            unsent: self.unsent.saturating_sub(some.unsent),
            ..self.clone()
        }
    }

    pub fn add(&mut self, other: &Self) {
        self.requests.iter_mut().zip(other.requests).for_each(|(count, other)| *count += other);
        self.unsent += other.unsent;
        self.stages.iter_mut().zip(&other.stages).for_each(|(stage, other)| stage.add(other));
        self.successes += other.successes;
        self.sizes.add(&other.sizes);
        self.times.add(&other.times);
        self.delays.add(&other.delays);
        self.throttles.add(&other.throttles);
        self.add_error_counts(0, &other.errors);
    }

    /// Adds the counts of entries without an error, and of error codes.
    pub fn add_error_counts(&mut self, successes_count: u64, errors: &[(ErrorCode, u64)]) {
        self.successes += successes_count;
        for (code, count) in errors {
            add_errors(&mut self.errors, *code, *count);
        }
    }

    /// Like [`Self::record_error`], for a numeric error code.
    pub fn record_error_code(&mut self, code: i16) {
        self.record_error(ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError));
    }

    /// Counts an error code of a response or of one of its entries.
    pub fn record_error(&mut self, code: ErrorCode) {
        if code == ErrorCode::None {
            self.successes += 1;
        } else {
            add_errors(&mut self.errors, code, 1);
        }
    }
}

/// Errors that Kafka does not count as failed requests: they result from leader changes or from the client's
/// mistakes.
fn is_expected(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::InconsistentTopicId
            | ErrorCode::InvalidTopicException
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::OffsetOutOfRange
            | ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::CorruptMessage
            | ErrorCode::KafkaStorageError
    )
}

impl Default for Topics {
    fn default() -> Self {
        Self {
            counts: vec![TopicCounts::default()],
            names: vec![None],
            free: Vec::new(),
            lists: Vec::new(),
            free_lists: Vec::new(),
        }
    }
}

impl Topics {
    /// Allocates a slot for a new topic.
    pub fn enter(&mut self, name: &Arc<str>) -> TopicSlot {
        let place = self.free.pop().unwrap_or_else(|| {
            self.counts.push(TopicCounts::default());
            self.names.push(None);
            TopicSlot(self.counts.len() as u32 - 1)
        });
        self.names[place.0 as usize] = Some(Arc::clone(name));
        place
    }

    /// Frees a deleted topic's slot and moves its counts to slot 0.
    pub fn leave(&mut self, place: TopicSlot) {
        let counts = std::mem::take(&mut self.counts[place.0 as usize]);
        self.counts[0].add(&counts);
        self.names[place.0 as usize] = None;
        self.free.push(place);
    }

    /// The counts of a topic.
    pub fn of(&mut self, place: TopicSlot) -> &mut TopicCounts {
        &mut self.counts[place.0 as usize]
    }

    /// Counts a batch of a Produce, and adds its topic to those of the request.
    #[inline]
    pub fn on_batch(&mut self, topics: &mut ProducedTopics, slot: TopicSlot) {
        self.of(slot).produces += 1;
        match *topics {
            ProducedTopics::None => *topics = ProducedTopics::One(slot.0),
            ProducedTopics::One(only) if only == slot.0 => {}
            ProducedTopics::One(first) => *topics = self.begin_list([TopicSlot(first), slot]),
            ProducedTopics::Several(index) => {
                let list = &mut self.lists[index as usize];
                if list.last() != Some(&slot) {
                    list.push(slot);
                }
            }
        }
    }

    #[inline(never)]
    fn begin_list(&mut self, slots: [TopicSlot; 2]) -> ProducedTopics {
        let index = self.free_lists.pop().unwrap_or_else(|| {
            self.lists.push(Vec::new());
            self.lists.len() as u32 - 1
        });
        self.lists[index as usize].extend(slots);
        ProducedTopics::Several(index)
    }

    /// Counts a Produce that has ended, for each of its topics.
    #[inline(always)]
    pub fn on_timed(&mut self, topics: ProducedTopics, is_late: bool) {
        match topics {
            ProducedTopics::None => {}
            ProducedTopics::One(slot) => self.of(TopicSlot(slot)).on_timed(is_late),
            ProducedTopics::Several(index) => self.end_list(index, is_late),
        }
    }

    #[inline(never)]
    fn end_list(&mut self, index: u32, is_late: bool) {
        /// The capacity that a list keeps for the next request.
        const SLOTS_KEPT_MAX: usize = 128;
        let list = &mut self.lists[index as usize];
        // A request may name a topic more than once.
        list.sort_unstable_by_key(|slot| slot.0);
        list.dedup();
        for slot in list.drain(..) {
            self.counts[slot.0 as usize].on_timed(is_late);
        }
        list.shrink_to(SLOTS_KEPT_MAX);
        self.free_lists.push(index);
    }

    /// The names and counts of up to `count` slots from the given one on. Slot 0 has no name.
    pub fn from(&self, place: usize, count: usize) -> impl Iterator<Item = (Option<&Arc<str>>, TopicCounts)> {
        let names = self.names.iter().map(Option::as_ref);
        names.zip(self.counts.iter().copied()).skip(place).take(count)
    }

    /// Includes free slots.
    #[must_use]
    pub fn slots_count(&self) -> usize {
        self.counts.len()
    }
}

impl TopicCounts {
    #[inline(always)]
    fn on_timed(&mut self, is_late: bool) {
        self.timed_produces += 1;
        self.late_produces += u64::from(is_late);
    }

    pub fn add(&mut self, other: &Self) {
        self.messages_in += other.messages_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.produces += other.produces;
        self.timed_produces += other.timed_produces;
        self.late_produces += other.late_produces;
        self.fetches += other.fetches;
        self.failed_produces += other.failed_produces;
        self.failed_fetches += other.failed_fetches;
        self.remote_copy_bytes += other.remote_copy_bytes;
        self.remote_copies += other.remote_copies;
        self.failed_remote_copies += other.failed_remote_copies;
        self.remote_deletes += other.remote_deletes;
        self.failed_remote_deletes += other.failed_remote_deletes;
        self.share_fetches += other.share_fetches;
        self.failed_share_fetches += other.failed_share_fetches;
        self.share_acknowledgements += other.share_acknowledgements;
        self.failed_share_acknowledgements += other.failed_share_acknowledgements;
        self.remote_fetches += other.remote_fetches;
        self.failed_remote_fetches += other.failed_remote_fetches;
        self.remote_fetch_bytes += other.remote_fetch_bytes;
        self.remote_rebuilds += other.remote_rebuilds;
        self.failed_remote_rebuilds += other.failed_remote_rebuilds;
    }
}

/// A histogram with four buckets per power of two.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Histogram([u64; BUCKETS_COUNT]);

/// Up to 2^33, which as microseconds are more than two hours.
const BUCKETS_COUNT: usize = 128;

/// [`bucket_of`] for times up to a millisecond and sizes up to a kilobyte, at half its cost.
static SMALL_BUCKETS: [u8; 1024] = {
    let mut buckets = [0; 1024];
    let mut value = 0;
    while value < buckets.len() {
        buckets[value] = bucket_of(value as u64) as u8;
        value += 1;
    }
    buckets
};

impl Default for Histogram {
    fn default() -> Self {
        Self([0; BUCKETS_COUNT])
    }
}

impl Histogram {
    #[inline]
    pub fn record(&mut self, value: u64) {
        let known = SMALL_BUCKETS.get(value as usize);
        self.0[known.map_or_else(|| bucket_of(value), |bucket| usize::from(*bucket) % BUCKETS_COUNT)] += 1;
    }

    pub fn record_zeros(&mut self, count: u64) {
        self.0[0] += count;
    }

    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Merges another histogram into this one.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(count, other)| *count += other);
    }

    /// The values recorded since the snapshot `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut new = self.clone();
        new.0.iter_mut().zip(earlier.0).for_each(|(count, earlier)| *count = count.saturating_sub(earlier));
        new
    }

    /// The quantile `part`, at bucket precision; 0 if the histogram is empty.
    #[must_use]
    pub fn quantile(&self, part: f64) -> f64 {
        let rank = (part * self.count() as f64).ceil() as u64;
        let mut seen = 0;
        let reached = self.buckets().find(|(_, _, count)| {
            seen += count;
            seen >= rank
        });
        reached.map_or(0.0, |(start, end, _)| middle(start, end))
    }

    /// The mean and the standard deviation, at bucket precision.
    #[must_use]
    pub fn mean_and_deviation(&self) -> (f64, f64) {
        let count = self.count().max(1) as f64;
        let sum = |of: &dyn Fn(f64) -> f64| {
            self.buckets().map(|(start, end, count)| of(middle(start, end)) * count as f64).sum::<f64>()
        };
        let mean = sum(&|value| value) / count;
        (mean, (sum(&|value| (value - mean).powi(2)) / count).sqrt())
    }

    /// The start, exclusive end and count of each nonempty bucket.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        let some = self.0.iter().enumerate().filter(|(_, count)| **count > 0);
        some.map(|(bucket, count)| (start_of(bucket), start_of(bucket + 1), *count))
    }
}

/// The midpoint that represents a bucket's values.
fn middle(start: u64, end: u64) -> f64 {
    (start + end - 1) as f64 / 2.0
}

/// Small values have a bucket each, which is what the offset of 4 is for.
const fn bucket_of(value: u64) -> usize {
    let value = value.saturating_add(4);
    let power = value.ilog2() - 2;
    let bucket = (power * 4) as usize + (value >> power & 3) as usize;
    if bucket < BUCKETS_COUNT { bucket } else { BUCKETS_COUNT - 1 }
}

fn start_of(bucket: usize) -> u64 {
    ((4 + bucket as u64 % 4) << (bucket / 4)) - 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_bucket_bounds_its_values_within_a_quarter() {
        let powers = (0..33).flat_map(|power| [(1_u64 << power) - 1, 1 << power, (1 << power) + 1]);
        for value in (0..100).chain(powers) {
            let bucket = bucket_of(value);
            let start = start_of(bucket);
            let end = start_of(bucket + 1);
            assert!((start..end).contains(&value), "{value} in {start}..{end}");
            let mut histogram = Histogram::default();
            histogram.record(value);
            assert_eq!(Vec::from_iter(histogram.buckets()), [(start, end, 1)]);
            assert!(end - start <= 1 + start / 4, "{start}..{end}");
        }
        assert_eq!(bucket_of(u64::MAX), BUCKETS_COUNT - 1);
    }

    #[test]
    fn produce_counts_once_for_each_of_its_topics() {
        let mut topics = Topics::default();
        let [a, b, c] = ["a", "b", "c"].map(|name| topics.enter(&name.into()));
        for _ in 0..2 {
            let requests = [&[a, a][..], &[a, a, b, b, c], &[c, b], &[]].map(|batches| {
                let mut produced = ProducedTopics::None;
                batches.iter().for_each(|slot| topics.on_batch(&mut produced, *slot));
                produced
            });
            for (index, is_late) in [(2, false), (0, false), (1, true), (3, true)] {
                topics.on_timed(requests[index], is_late);
            }
        }
        let counts = topics.from(0, 9).map(|(_, it)| (it.produces, it.timed_produces, it.late_produces));
        assert_eq!(Vec::from_iter(counts), [(0, 0, 0), (8, 4, 2), (6, 4, 2), (4, 4, 2)]);
        assert_eq!(topics.lists.len(), 2, "the lists are reused");
    }

    #[test]
    fn metrics_of_a_deleted_topic_stay_in_the_total() {
        let mut topics = Topics::default();
        let a = topics.enter(&"a".into());
        let b = topics.enter(&"b".into());
        topics.of(a).bytes_in = 5;
        topics.of(b).bytes_in = 7;
        topics.leave(a);
        assert_eq!(topics.enter(&"c".into()), a, "the slot is reused");
        let all: Vec<_> =
            topics.from(0, 9).map(|(name, counts)| (name.map(|n| &**n), counts.bytes_in)).collect();
        assert_eq!(all, [(None, 5), (Some("c"), 0), (Some("b"), 7)]);
    }
}
