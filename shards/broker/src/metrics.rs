//! What a core counts of its own work.
//!
//! Plain integers that the core alone touches. Under which names they are shown stands in one table, `src/admin/table.rs`; whoever
//! looks is told by a [`report`](crate::report).
//!
//! Invariants:
//! - no count falls while the node runs: what was counted of a topic that is deleted stays in the total;
//! - counting allocates nothing, but for the first request of an API.

use std::sync::Arc;

use coordinator::groups::RebalanceCounts;
use metadata::delta::Delta;
use metadata::topics::LeaderRecovery;
use protocol::records::{BatchError, Invalid, RecordReject, Reject, Unknown};
use protocol::{ApiKey, ErrorCode, Mono};
use storage::jobs::open::OpenReport;

use crate::messages::request_head::RequestHead;

/// The unit of times, in nanoseconds: it costs less to reckon in than a microsecond.
pub const TIME_NS: u64 = 1 << TIME_SHIFT;
const TIME_SHIFT: u32 = 10;

/// More versions than any API has.
const VERSIONS_COUNT: usize = 24;
const _: () = {
    let (all, mut place) = (ApiKey::all(), 0);
    while place < all.len() {
        assert!((all[place].max as usize) < VERSIONS_COUNT);
        place += 1;
    }
};

/// What a core counts. See the module's comment.
#[derive(Default)]
pub struct Metrics {
    /// By listener.
    pub authentications: Vec<AuthenticationCounts>,
    /// By the place of the API; none before its first request.
    apis: Vec<Option<Box<ApiCounts>>>,
    /// Whose request was taken up or answered last.
    last: Option<ApiKey>,
    /// By topic.
    pub topics: Topics,
    /// Rows that answers to fetches had, whatever they said.
    pub fetch_rows: u64,
    /// Rows of produces without an error.
    pub produce_rows: u64,
    /// How long syncs of logs took, in microseconds.
    pub syncs: Histogram,
    /// Fetches that were answered with less than they waited for, since their time was up.
    pub fetches_expired: u64,
    /// Produces that their replicas have not got in time.
    pub produces_expired: u64,
    /// Connections that were closed since a request had no answer: one that cannot be read, or is not served.
    pub closed_without_response: u64,
    /// Of leaders and followers.
    pub replication: ReplicationCounts,
    /// Those of all fetches that were a follower's.
    pub follower_fetches: Box<ApiCounts>,
    /// Of bad batches, logs and disks.
    pub faults: FaultCounts,
    /// Of queues that were full.
    pub rejected: RejectedCounts,
    pub deferred: DeferredCounts,
    pub share: ShareCounts,
    /// How long share-partitions took to load, in milliseconds.
    pub share_loads: Histogram,
    /// By `CoordinatorKind`.
    pub loads: [LoadTimes; 3],
    /// Of WriteShareGroupState, per partition, from its arrival at the coordinator to its response.
    pub share_writes: LoadTimes,
    pub rebalances: RebalanceCounts,
    pub moves: MoveCounts,
}

/// Connections that have moved to this shard, by `MoveReason`.
#[derive(Clone, Copy, Default, Debug)]
pub struct MoveCounts {
    pub to_owner: u64,
    pub for_load: u64,
}

/// Of share sessions and of the share-partitions that a shard leads.
#[derive(Clone, Copy, Default, Debug)]
pub struct ShareCounts {
    /// Offsets, by acknowledge type.
    pub acknowledged: [u64; 5],
    /// Offsets whose acquisition lock has timed out.
    pub locks_expired: u64,
    pub fetches_expired: u64,
    /// Sessions that ended with their connection, or made room for another group.
    pub sessions_evicted: u64,
    /// Sessions and share-partitions beyond their limits.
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

/// What is counted where something has gone wrong.
#[derive(Clone, Copy, Default, Debug)]
pub struct FaultCounts {
    /// Bytes of batches that were too large.
    pub bytes_rejected: u64,
    /// Batches with a wrong checksum.
    pub invalid_checksums: u64,
    /// Batches with offsets or a sequence that cannot be.
    pub invalid_offsets: u64,
    /// Records without a key for a compacted topic, as far as responses name them.
    pub missing_keys: u64,
    /// Logs whose end was cut off when they were opened.
    pub torn_tails: u64,
    /// Logs in which more was found than a kill leaves.
    pub repairs: u64,
    /// File operations that lacked space, descriptors or memory.
    pub without_room: u64,
    /// Leaders that were neither in sync nor eligible.
    pub unclean_elections: u64,
    /// Leaders from the eligible leader replicas (KIP-966).
    pub elr_elections: u64,
}

/// What has found its queue full. Whoever has asked gets an error that it may retry.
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
    /// Questions of ListGroups and ListTransactions, one for each coordinator.
    pub listings: u64,
    /// Topics that were to be created for who asked for them.
    pub topic_creations: u64,
    /// Fetches that were answered at once, though they wanted to wait.
    pub fetch_waits: u64,
}

/// How often the coordinators' work was too much for one turn. The simulator checks that it reaches each of these paths.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct DeferredCounts {
    /// Target assignments that a job computed.
    pub assignments: u64,
    pub load_slices: u64,
    /// Of timers, and of walks over all groups.
    pub maintenance_slices: u64,
    pub list_slices: u64,
    /// Of requests that name many groups.
    pub request_slices: u64,
    /// Responses that a job encoded.
    pub responses: u64,
}

impl std::ops::AddAssign for DeferredCounts {
    fn add_assign(&mut self, other: Self) {
        self.assignments += other.assignments;
        self.load_slices += other.load_slices;
        self.maintenance_slices += other.maintenance_slices;
        self.list_slices += other.list_slices;
        self.request_slices += other.request_slices;
        self.responses += other.responses;
    }
}

/// How long coordinators took to read their partitions.
#[derive(Clone, Copy, Default, Debug)]
pub struct LoadTimes {
    /// Partitions read.
    pub count: u64,
    /// All together.
    pub ms_sum: u64,
    /// The slowest.
    pub ms_max: u64,
}

/// What is counted of replication.
#[derive(Clone, Copy, Default, Debug)]
pub struct ReplicationCounts {
    /// Bytes of batches from leaders.
    pub bytes_in: u64,
    /// Bytes of batches given to followers.
    pub bytes_out: u64,
    /// Those of the first that were for replicas which a reassignment adds.
    pub reassignment_bytes_in: u64,
    /// Likewise of the second.
    pub reassignment_bytes_out: u64,
    /// Larger ISRs that were proposed here and committed.
    pub isr_expands: u64,
    /// Smaller ones.
    pub isr_shrinks: u64,
    /// Proposals that the controller has refused.
    pub failed_isr_updates: u64,
    /// Fetches of followers whose time was up.
    pub fetches_expired: u64,
}

/// What is counted of one API.
#[derive(Clone)]
pub struct ApiCounts {
    /// Requests that were taken up, by version.
    pub requests: [u64; VERSIONS_COUNT],
    /// Their sizes in bytes.
    pub sizes: Histogram,
    /// Those that were not answered at once, which is within the pass that took them up.
    pub waits: u64,
    /// How long the answers to those took, in [`TIME_NS`].
    pub times: Histogram,
    /// How long clients were asked to wait for what they had used, in milliseconds, where they were.
    pub throttles: Histogram,
    /// How often an answer has said that there is no error: of itself, and for each of its rows.
    pub successes: u64,
    /// The same for each error that was there.
    pub errors: Vec<(ErrorCode, u64)>,
}

/// What is counted of one topic, or of all.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct TopicCounts {
    /// Offsets that were given to records, and written.
    pub messages_in: u64,
    /// Bytes of batches written.
    pub bytes_in: u64,
    /// Bytes of batches given to who fetches.
    pub bytes_out: u64,
    /// Batches that were to be produced.
    pub produces: u64,
    /// Looks for something to be fetched.
    pub fetches: u64,
    /// Batches that were refused, but for reasons that are to be expected.
    pub failed_produces: u64,
    /// Looks that failed, but for such reasons.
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
    /// Restarts of a follower's log after a remote segment.
    pub remote_rebuilds: u64,
    pub failed_remote_rebuilds: u64,
}

/// The place of a topic among a core's counts, for as long as the topic is there.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct TopicSlot(u32);

/// The counts of all topics.
pub struct Topics {
    /// The first place is that of no topic: what is deleted, or was never there.
    counts: Vec<TopicCounts>,
    names: Vec<Option<Arc<str>>>,
    free: Vec<TopicSlot>,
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

    /// What is counted of an API.
    #[inline]
    pub fn api(&mut self, key: ApiKey) -> &mut ApiCounts {
        let place = key.place();
        if !matches!(self.apis.get(place), Some(Some(_))) {
            self.begin(place);
        }
        self.apis[place].as_mut().expect("it was begun")
    }

    #[cold]
    fn begin(&mut self, place: usize) {
        self.apis.resize_with(ApiKey::COUNT, || None);
        self.apis[place] = Some(Box::default());
    }

    /// A request of so many bytes was taken up. Whether it `waits` is known when it was.
    #[inline]
    pub fn request(&mut self, head: RequestHead, size: usize, waits: bool) {
        self.last = Some(head.key);
        self.api(head.key).request(head, size, waits);
    }

    /// A request that has waited is answered.
    #[inline]
    pub fn record_response(&mut self, key: ApiKey, since: Mono, now: Mono) {
        self.last = Some(key);
        self.api(key).record_response(since, now);
    }

    /// Whoever has asked last is to wait for what it has used.
    #[cold]
    pub fn throttled(&mut self, wait_ms: u64) {
        if let Some(key) = self.last {
            self.api(key).throttles.record(wait_ms);
        }
    }

    /// The counts of an API, with what was counted elsewhere so that it costs less.
    #[must_use]
    pub fn whole(&self, key: ApiKey, api: &ApiCounts) -> ApiCounts {
        let mut whole = api.clone();
        let requests: u64 = api.requests.iter().sum();
        let waiting = api.waits.saturating_sub(api.times.count());
        whole.times.record_zeros(requests - api.waits);
        if key == ApiKey::Produce {
            whole.successes += self.produce_rows;
        }
        if key == ApiKey::Fetch {
            // Every answer says of itself that there is no error, or it was counted with one.
            let errors: u64 = api.errors.iter().map(|(_, count)| count).sum();
            whole.successes += (requests - waiting + self.fetch_rows).saturating_sub(errors);
        }
        whole
    }

    /// A batch was not produced.
    pub fn produce_failed(&mut self, place: TopicSlot, code: ErrorCode) {
        self.api(ApiKey::Produce).record_error(code);
        self.topics.of(place).failed_produces += u64::from(!is_expected(code));
    }

    /// Something could not be fetched.
    pub fn fetch_failed(&mut self, place: TopicSlot, code: ErrorCode) {
        self.api(ApiKey::Fetch).record_error(code);
        self.topics.of(place).failed_fetches += u64::from(!is_expected(code));
    }

    /// The APIs that were asked for.
    pub fn apis(&self) -> impl Iterator<Item = (ApiKey, &ApiCounts)> {
        let keys = ApiKey::all().iter().map(|info| info.key);
        keys.zip(&self.apis).filter_map(|(key, api)| Some((key, api.as_deref()?)))
    }
}

impl FaultCounts {
    /// A producer's batch is refused.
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
            )
            | Reject::Unknown(Unknown::OffsetDeltas) => self.invalid_offsets += 1,
            Reject::Records(records) => {
                self.missing_keys +=
                    records.first.iter().filter(|(_, why)| *why == RecordReject::NoKey).count() as u64;
            }
            _ => {}
        }
    }

    /// A log that was there before is open.
    pub fn opened(&mut self, report: &OpenReport) {
        self.torn_tails += u64::from(report.cut.is_some());
        self.repairs += u64::from(!report.is_harmless());
    }

    /// Counts the leaders that a change of the metadata has taken from outside the ISR.
    pub fn elected(&mut self, delta: &Delta) {
        for change in delta.topics.iter().flat_map(|topic| &topic.partitions) {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            if !after.has_leader() || before.isr.contains(&after.leader) {
                continue;
            }
            if after.recovery == LeaderRecovery::Recovering {
                self.unclean_elections += 1;
            } else if before.elr.contains(&after.leader) {
                self.elr_elections += 1;
            }
        }
    }
}

impl LoadTimes {
    /// One more partition is read.
    pub fn record(&mut self, ms: u64) {
        *self = Self { count: self.count + 1, ms_sum: self.ms_sum + ms, ms_max: self.ms_max.max(ms) };
    }
}

impl Default for ApiCounts {
    fn default() -> Self {
        Self {
            requests: [0; VERSIONS_COUNT],
            sizes: Histogram::default(),
            waits: 0,
            times: Histogram::default(),
            throttles: Histogram::default(),
            successes: 0,
            errors: Vec::new(),
        }
    }
}

impl ApiCounts {
    /// See [`Metrics::request`].
    #[inline]
    pub fn request(&mut self, head: RequestHead, size: usize, waits: bool) {
        if let Some(count) = self.requests.get_mut(head.version as usize) {
            *count += 1;
        }
        self.sizes.record(size as u64);
        self.waits += u64::from(waits);
    }

    /// See [`Metrics::record_response`].
    #[inline]
    pub fn record_response(&mut self, since: Mono, now: Mono) {
        self.times.record(now.0.saturating_sub(since.0) >> TIME_SHIFT);
    }

    /// Requests, sizes and times without some that are among them.
    #[must_use]
    pub fn without(&self, some: &Self) -> Self {
        let requests = std::array::from_fn(|version| self.requests[version] - some.requests[version]);
        Self {
            requests,
            sizes: self.sizes.since(&some.sizes),
            times: self.times.since(&some.times),
            ..self.clone()
        }
    }

    /// Adds others to them.
    pub fn add(&mut self, other: &Self) {
        self.requests.iter_mut().zip(other.requests).for_each(|(count, other)| *count += other);
        self.waits += other.waits;
        self.successes += other.successes;
        self.sizes.add(&other.sizes);
        self.times.add(&other.times);
        self.throttles.add(&other.throttles);
        for (code, count) in &other.errors {
            match self.errors.iter_mut().find(|(known, _)| known == code) {
                Some((_, known)) => *known += count,
                None => self.errors.push((*code, *count)),
            }
        }
    }

    /// The same of a code as it stands on the wire.
    pub fn record_error_code(&mut self, code: i16) {
        self.record_error(ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError));
    }

    /// An answer, or a row of one, says this.
    pub fn record_error(&mut self, code: ErrorCode) {
        if code == ErrorCode::None {
            self.successes += 1;
        } else if let Some((_, count)) = self.errors.iter_mut().find(|(other, _)| *other == code) {
            *count += 1;
        } else {
            // There are no more of them than Kafka has errors.
            self.errors.push((code, 1));
        }
    }
}

/// Errors that are no failure of the broker, as Kafka counts them: clients meet them as leaders move, or cause them themselves.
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
        Self { counts: vec![TopicCounts::default()], names: vec![None], free: Vec::new() }
    }
}

impl Topics {
    /// A topic is there.
    pub fn enter(&mut self, name: &Arc<str>) -> TopicSlot {
        let place = self.free.pop().unwrap_or_else(|| {
            self.counts.push(TopicCounts::default());
            self.names.push(None);
            TopicSlot(self.counts.len() as u32 - 1)
        });
        self.names[place.0 as usize] = Some(Arc::clone(name));
        place
    }

    /// A topic is no more.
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

    /// So many from a place on, with their names; the first is that of no topic.
    pub fn from(&self, place: usize, count: usize) -> impl Iterator<Item = (Option<&Arc<str>>, TopicCounts)> {
        let names = self.names.iter().map(Option::as_ref);
        names.zip(self.counts.iter().copied()).skip(place).take(count)
    }

    /// How many places there are.
    #[must_use]
    pub fn slots_count(&self) -> usize {
        self.counts.len()
    }
}

impl TopicCounts {
    /// Adds others to them.
    pub fn add(&mut self, other: &Self) {
        self.messages_in += other.messages_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.produces += other.produces;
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

/// How many values were about so large: four buckets to each power of two.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Histogram([u64; BUCKETS_COUNT]);

/// Up to 2^33, which as microseconds are more than two hours.
const BUCKETS_COUNT: usize = 128;

impl Default for Histogram {
    fn default() -> Self {
        Self([0; BUCKETS_COUNT])
    }
}

impl Histogram {
    /// Counts a value.
    pub fn record(&mut self, value: u64) {
        self.0[bucket_of(value)] += 1;
    }

    /// Counts so many zeros.
    pub fn record_zeros(&mut self, count: u64) {
        self.0[0] += count;
    }

    /// How many values there were.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Adds the values of another one.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(count, other)| *count += other);
    }

    /// The values that came since it was like `earlier`.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut new = self.clone();
        new.0.iter_mut().zip(earlier.0).for_each(|(count, earlier)| *count = count.saturating_sub(earlier));
        new
    }

    /// The value that this part of all values does not pass, as well as a bucket says it; 0 where there are none.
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

    /// The mean of all values, in the same way, and how far they lie from it.
    #[must_use]
    pub fn mean_and_deviation(&self) -> (f64, f64) {
        let count = self.count().max(1) as f64;
        let sum = |of: &dyn Fn(f64) -> f64| {
            self.buckets().map(|(start, end, count)| of(middle(start, end)) * count as f64).sum::<f64>()
        };
        let mean = sum(&|value| value) / count;
        (mean, (sum(&|value| (value - mean).powi(2)) / count).sqrt())
    }

    /// The buckets that have some: the smallest value that is in one, the first that is not, and how many there are.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        let some = self.0.iter().enumerate().filter(|(_, count)| **count > 0);
        some.map(|(bucket, count)| (start_of(bucket), start_of(bucket + 1), *count))
    }
}

/// Stands for the values from `start` up to `end`.
fn middle(start: u64, end: u64) -> f64 {
    (start + end - 1) as f64 / 2.0
}

/// Small values have a bucket each, which is what the offset of 4 is for.
fn bucket_of(value: u64) -> usize {
    let value = value.saturating_add(4);
    let power = value.ilog2() - 2;
    ((power * 4) as usize + (value >> power & 3) as usize).min(BUCKETS_COUNT - 1)
}

fn start_of(bucket: usize) -> u64 {
    ((4 + bucket as u64 % 4) << (bucket / 4)) - 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_lies_in_its_bucket_and_a_bucket_is_no_wider_than_a_quarter() {
        let powers = (0..33).flat_map(|power| [(1_u64 << power) - 1, 1 << power, (1 << power) + 1]);
        for value in (0..100).chain(powers) {
            let bucket = bucket_of(value);
            let (start, end) = (start_of(bucket), start_of(bucket + 1));
            assert!((start..end).contains(&value), "{value} in {start}..{end}");
            assert!(end - start <= 1 + start / 4, "{start}..{end}");
        }
        assert_eq!(bucket_of(u64::MAX), BUCKETS_COUNT - 1);
    }

    #[test]
    fn what_was_counted_of_a_deleted_topic_stays_in_the_total() {
        let mut topics = Topics::default();
        let (a, b) = (topics.enter(&"a".into()), topics.enter(&"b".into()));
        topics.of(a).bytes_in = 5;
        topics.of(b).bytes_in = 7;
        topics.leave(a);
        assert_eq!(topics.enter(&"c".into()), a, "its place is used again");
        let all: Vec<_> =
            topics.from(0, 9).map(|(name, counts)| (name.map(|n| &**n), counts.bytes_in)).collect();
        assert_eq!(all, [(None, 5), (Some("c"), 0), (Some("b"), 7)]);
    }
}
