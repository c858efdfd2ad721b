//! A shard's pending requests, which wait for partitions, a peer, a job or a timer.

use std::collections::VecDeque;
use std::collections::hash_map::{Entry, OccupiedEntry};

use bytes::{Bytes, BytesMut};
use protocol::{EncodeError, ErrorCode, Map, Mono};

use crate::api::alter_configs::{self, Alteration};
use crate::api::fetch::listed::Listed;
use crate::api::fetch::reader::ColdMemory;
use crate::api::fetch::stream::{self, Stream};
use crate::api::fetch::wait::{FetchEntry, FetchWait};
use crate::api::forward::Forward;
use crate::api::gather::{Finish, Gather};
use crate::api::groups::checked;
use crate::api::groups::share_offsets::{self, Lookup};
use crate::api::groups::sliced::{self, Sliced};
use crate::api::produce::{self, wide::Planning};
use crate::api::read_only::{self, ReadOnlyQueue};
use crate::api::share::{self, ShareWait};
use crate::api::sliced_queue::{self, SlicedQueue};
use crate::api::telemetry;
use crate::api::transactions::{self, Spread};
use crate::api::unknown_partitions::UnknownPartitions;
use crate::api::wide::{self, WideRequests};
use crate::api::{Cx, Outcome, fetch, find_coordinator, forward, init_producer_id};
use crate::messages::coordinator::{CheckedRequest, DecodedGroups};
use crate::messages::fetch_session::{FetchSession, NewSession};
use crate::messages::ids::{PartitionKey, RequestRef, Token};
use crate::messages::io::IoResult;
use crate::messages::job::ValidatedBatch;
use crate::messages::partition::ShardResponse;
use crate::messages::peer::PeerError;
use crate::messages::read_only::ReadOnlyResult;
use crate::messages::request_head::RequestHead;
use crate::messages::security::SecurityVerdicts;
use crate::messages::share::{DecodedShareRequest, ShareResponse};
use crate::messages::telemetry::{NewSubscription, PushedMetrics};
use crate::messages::timer::{Timer, Wheel};

/// What a request waits for.
pub enum Wait {
    /// The results of its partitions.
    Gather(Box<Gather>),
    /// The step for the next topics of a Produce.
    Planning(Box<Planning>),
    /// The coordinators of a slice of its groups, or the step for the next slice.
    Groups(Box<Sliced>),
    /// The coordinators and partition leaders of a DescribeShareGroupOffsets.
    ShareOffsets(Box<Lookup>),
    /// The step for the next slice of its transactional ids.
    Transactions(Box<Spread>),
    /// The step for the next of the partitions that a Fetch lists.
    Listed(Box<Listed>),
    /// Enough records, or its timeout.
    Fetch(Box<FetchWait>),
    /// Its share session, its acknowledgements, or records.
    Share(Box<ShareWait>),
    /// A disk read or the socket, while a Fetch response is streamed.
    Stream(Box<Stream>),
    /// A fetch session that another core holds; the body of the request is kept.
    Session(RequestHead, BytesMut),
    /// This time, or room in its follower's window.
    Window(RequestHead, Mono),
    /// The controller's response to a forwarded request.
    Forward(Box<Forward>),
    /// The job that validates the security settings of an AlterConfigs or IncrementalAlterConfigs.
    Alteration(RequestHead, Box<Alteration>),
    /// The creation of the topic that a FindCoordinator needs.
    CoordinatorTopic(Box<find_coordinator::Pending>),
    /// A block of producer ids.
    ProducerId(RequestHead),
    /// The job that decodes or checks it, encodes its response body, or builds its fetch session.
    Body(RequestHead),
    /// The job of another read-only request; the request body is kept.
    ReadOnlyQueue(RequestHead, BytesMut),
    /// The end of other large requests for groups or transactional ids; the request body is kept.
    SlicedQueue(RequestHead, BytesMut),
    /// The job that computes a telemetry subscription; the request body is kept.
    Subscription(RequestHead, BytesMut),
    /// The job that decodes pushed metrics.
    Pushed(RequestHead),
}

/// An event for a pending request.
pub enum Wake {
    /// A share-partition's result for the entry at this index.
    Share(u32, Box<ShareResponse>),
    /// The watch of the entry at this index has fired.
    Fired(u32),
    /// The idle partition with this index in a consumer's fetch session has changed.
    IdlePartitionWoken(u32, PartitionKey),
    /// The pass in which watches of the fetch have fired is ending.
    PassEnded,
    /// The fetch should stop waiting: the follower may have new partitions, or the client has disconnected.
    Expedite,
    /// A job has validated a batch.
    Validated(Box<ValidatedBatch>),
    /// A job has decoded a request about groups.
    Groups(Option<Box<DecodedGroups>>),
    /// A job has decoded a ShareFetch or a ShareAcknowledge.
    ShareDecoded(Box<DecodedShareRequest>),
    SecurityValidated(Box<SecurityVerdicts>),
    /// A cold read has completed.
    Read(Token, IoResult<Bytes>),
    /// Which of a fetch's checked ranges are in the page cache.
    CacheChecked(Vec<bool>),
    /// The connection's send queue has drained.
    Drained,
    /// A request to a peer has completed or failed.
    Peer(Result<Bytes, PeerError>),
    /// Another shard has lent the fetch session, or returned an error.
    Session(i32, Result<Box<FetchSession>, ErrorCode>),
    /// AllocateProducerIds has completed or failed.
    ProducerIds,
    /// A job has encoded the response body.
    Body(Result<Box<[u8]>, EncodeError>),
    /// A job has served a read-only request.
    ReadOnly(Box<ReadOnlyResult>),
    /// A job has encoded the response to a wide request.
    Encoded(Box<ReadOnlyResult>),
    /// A job has built the session of a full fetch.
    NewSession(Box<NewSession>),
    /// A job has found out whether the request may be forwarded unchanged.
    ForwardChecked(bool),
    /// A job has checked a request for a coordinator; `None` if it is malformed.
    CommitChecked(Option<Box<CheckedRequest>>),
    /// A job has computed the telemetry subscription.
    Subscribed(Box<NewSubscription>),
    /// A job has decoded the pushed metrics.
    Pushed(Box<PushedMetrics>),
    /// A wide request may ask for its next partitions.
    Step,
    /// The request's timer has fired.
    Due,
    /// All awaited results have arrived.
    Complete,
}

impl Wait {
    #[must_use]
    pub fn head(&self) -> RequestHead {
        match self {
            Self::Gather(gather) => gather.head,
            Self::Planning(planning) => planning.gather.head,
            Self::Groups(sliced) => sliced.head,
            Self::ShareOffsets(lookup) => lookup.head,
            Self::Transactions(spread) => spread.gather.head,
            Self::Listed(listed) => listed.fetch.head,
            Self::Fetch(fetch) => fetch.head,
            Self::Stream(stream) => stream.head,
            Self::Share(share) => share.head,
            Self::Forward(forward) => forward.head,
            Self::ReadOnlyQueue(head, _) | Self::SlicedQueue(head, _) => *head,
            Self::CoordinatorTopic(pending) => pending.head,
            Self::Session(head, _) | Self::Subscription(head, _) | Self::Alteration(head, _) => *head,
            Self::ProducerId(head) | Self::Body(head) | Self::Pushed(head) | Self::Window(head, ..) => *head,
        }
    }

    /// Stores the result for the entry at index `row`. Returns the event to resume with, or `None` if the
    /// request keeps waiting.
    #[inline]
    pub fn fill(&mut self, now: Mono, row: u32, response: ShardResponse) -> Option<Wake> {
        let is_complete = match (self, response) {
            (Self::Gather(gather), response) => gather.fill(row, response),
            (Self::Fetch(fetch), ShardResponse::Fetch(result)) => {
                let row = fetch.index_of(row);
                fetch.fill(row, result);
                if fetch.missing == 0 {
                    fetch.answered_at = fetch.answered_at.min(now);
                }
                // `followers::park` may end the wait of a follower that lacks the high watermark.
                let has_newer_hw = || fetch.entries.get(row as usize).is_some_and(FetchEntry::has_newer_hw);
                !fetch.awaits_disk() && (fetch.is_due(now) || (fetch.is_from_follower() && has_newer_hw()))
            }
            (Self::Groups(sliced), ShardResponse::Coordinator(response)) => sliced.fill(row, *response),
            (Self::ShareOffsets(lookup), response) => lookup.fill(row, response),
            (Self::Transactions(spread), response) => {
                spread.gather.fill(row, response);
                false
            }
            (Self::Share(_), ShardResponse::Share(response)) => return Some(Wake::Share(row, response)),
            _ => false,
        };
        is_complete.then_some(Wake::Complete)
    }

    /// Applies an event in place. Returns the event to resume with, or `None` if the request keeps waiting.
    pub fn absorb(&mut self, now: Mono, wake: Wake) -> Option<Wake> {
        match (self, wake) {
            (Self::Fetch(fetch), Wake::Fired(row)) => {
                let row = fetch.index_of(row);
                (!fetch.awaits_disk() && !fetch.defers_change(now, row) && fetch.reopen(row))
                    .then_some(Wake::Fired(row))
            }
            (Self::Fetch(fetch), Wake::IdlePartitionWoken(..) | Wake::Expedite) if fetch.awaits_disk() => {
                None
            }
            (Self::Fetch(fetch), Wake::IdlePartitionWoken(..)) if fetch.wakes.watch_below == 0 => None,
            (Self::Fetch(fetch), Wake::PassEnded) => {
                fetch.wakes.is_woken = false;
                (!fetch.awaits_disk()).then_some(Wake::PassEnded)
            }
            (Self::Fetch(fetch), Wake::Due) => {
                (!fetch.awaits_disk() && fetch.is_due(now)).then_some(Wake::Due)
            }
            (Self::Fetch(fetch), Wake::Read(token, result)) => {
                fetch.on_read(token, &result).then_some(Wake::Complete)
            }
            (Self::Fetch(fetch), Wake::CacheChecked(cached)) => {
                fetch.on_cache_checked(&cached);
                Some(Wake::Complete)
            }
            (Self::Stream(stream), Wake::Read(token, result)) => {
                stream.reader.on_read(token, &result).then_some(Wake::Complete)
            }
            (Self::Forward(forward), Wake::Due) => {
                forward.retry_at.is_some_and(|at| at <= now).then_some(Wake::Due)
            }
            (Self::Groups(sliced), Wake::Due) => sliced.is_deferred.then_some(Wake::Due),
            (_, wake) => Some(wake),
        }
    }

    /// Calls the API's handler for the event.
    pub fn resume(self, cx: &mut Cx<'_>, wake: Wake) -> Outcome {
        match (self, wake) {
            (Self::Gather(gather), Wake::Complete) => cx.wait_for(gather),
            (Self::Gather(gather), Wake::Step) => wide::step(cx, gather),
            (Self::Gather(gather), Wake::Validated(validated)) => {
                produce::on_validated(cx, gather, *validated)
            }
            (Self::Groups(sliced), Wake::Groups(decoded)) => {
                sliced::on_decoded(cx, sliced, decoded.map(|decoded| *decoded))
            }
            (Self::Groups(sliced), Wake::Complete) => sliced::on_slice_complete(cx, sliced),
            (Self::Groups(sliced), Wake::Due) => sliced::send_slice(cx, sliced),
            (Self::ShareOffsets(lookup), Wake::Complete) => share_offsets::on_slice_complete(cx, lookup),
            (Self::Transactions(spread), Wake::Due) => transactions::send_slice(cx, *spread),
            (Self::ShareOffsets(lookup), Wake::Due) => share_offsets::send_slice(cx, lookup),
            (Self::ShareOffsets(lookup), Wake::Peer(result)) => {
                share_offsets::on_peer_response(cx, lookup, result)
            }
            (Self::Listed(listed), Wake::Step) => listed.step(cx),
            (Self::Listed(mut listed), Wake::Expedite) => {
                listed.expedite(cx.now.mono);
                cx.wait(Self::Listed(listed))
            }
            (Self::Fetch(fetch), Wake::Complete | Wake::Due) => fetch::proceed(cx, fetch),
            (Self::Fetch(fetch), Wake::Fired(row)) => fetch::retry_partition(cx, fetch, row),
            (Self::Fetch(fetch), Wake::IdlePartitionWoken(index, key)) => {
                fetch::idle_partitions::read_one(cx, fetch, index, key)
            }
            (Self::Fetch(fetch), Wake::Step) => fetch::wide::step(cx, fetch),
            (Self::Fetch(fetch), Wake::PassEnded) => fetch::followers::on_pass_ended(cx, fetch),
            (Self::Fetch(fetch), Wake::Expedite) => fetch::idle_partitions::expedite(cx, fetch),
            (Self::Share(share), Wake::Share(row, response)) => share.on_response(cx, row, *response),
            (Self::Share(mut share), Wake::Expedite) => {
                share.expedite(cx.node, cx.request);
                cx.wait(Self::Share(share))
            }
            (Self::Body(_), Wake::ShareDecoded(decoded)) => share::on_job(cx, *decoded),
            (Self::Stream(stream), Wake::Complete) => stream::resume(cx, stream),
            (Self::Stream(stream), Wake::Drained) => stream::on_drained(cx, stream),
            (Self::Session(_, body), Wake::Session(id, session)) => {
                fetch::on_session_borrowed(cx, &body, id, session)
            }
            (Self::Window(..), Wake::Due | Wake::Expedite) => fetch::pipeline::start(cx),
            (Self::Forward(forward), Wake::Peer(result)) => forward::on_response(cx, forward, result),
            (Self::Forward(forward), Wake::Due | Wake::ForwardChecked(true)) => forward::send(cx, forward),
            (Self::Forward(forward), Wake::ForwardChecked(false)) => forward::on_check_failed(cx, *forward),
            (Self::Alteration(_, alteration), Wake::SecurityValidated(verdicts)) => {
                alter_configs::on_validated(cx, *alteration, *verdicts)
            }
            (Self::CoordinatorTopic(pending), Wake::Due) => find_coordinator::resume(cx, pending),
            (Self::ProducerId(_), Wake::ProducerIds) => init_producer_id::resume(cx),
            (Self::Body(_), Wake::Body(Ok(body))) => cx.respond_with_body(body.into_vec()),
            (Self::Body(_), Wake::Body(Err(error))) => read_only::close_for(error.into()),
            (Self::Body(_), Wake::ReadOnly(result)) => read_only::on_result(cx, *result),
            (Self::Body(_), Wake::Encoded(result)) => read_only::on_encoded(cx, *result),
            (Self::Body(_), Wake::NewSession(built)) => fetch::new_session::on_built(cx, built),
            (Self::Body(_), Wake::CommitChecked(result)) => checked::on_checked(cx, result.map(|it| *it)),
            (Self::ReadOnlyQueue(_, body), Wake::Due) => read_only::start_job(cx, body),
            (Self::SlicedQueue(_, body), Wake::Due) => sliced_queue::resume(cx, body),
            (Self::Subscription(_, body), Wake::Subscribed(found)) => telemetry::subscribed(cx, body, *found),
            (Self::Pushed(_), Wake::Pushed(pushed)) => telemetry::on_pushed(cx, pushed.series),
            // The event is stale.
            (wait, _) => cx.wait(wait),
        }
    }
}

/// The pool size for gathers, and for fetches. Only small ones are pooled, so they total a few megabytes.
const SPARE_MAX: usize = 512;
/// The memory that a shard's pending fetches may use for unknown partitions: about 40,000 entries.
const ABSENT_SIZE_MAX: usize = 8 << 20;
/// The least memory budget for a node's large pending fetches, however low `queued.max.request.bytes` is.
const FETCHES_SIZE_MIN: u64 = 64 << 20;

/// The waiting requests of a core.
pub struct Waiting {
    /// The budget for the cold read buffers of Fetch responses.
    pub cold: ColdMemory,
    pub read_only: ReadOnlyQueue,
    pub(super) sliced: SlicedQueue,
    pub wide: WideRequests,
    /// The DeleteGroups requests that have outlived their connections. Some may be complete.
    pub detached: Vec<RequestRef>,
    /// Whether a client was ever throttled for lack of memory, which can happen without a quota.
    pub has_throttled: bool,
    /// The fetches that resume at the end of this pass, unless they complete before.
    pub woken_fetches: VecDeque<RequestRef>,
    /// The rejected batches whose partitions may be about to appear.
    pub(super) unknown_partitions: UnknownPartitions,
    absent_size: usize,
    /// The bytes that large fetches use, and their limit. Consumers get half of it, which leaves the rest to
    /// followers.
    fetches_size: usize,
    fetches_size_max: usize,
    requests: Map<RequestRef, Wait>,
    tokens: Map<Token, RequestRef>,
    // Boxed as in `Wait`, so that reuse only moves a pointer.
    #[expect(clippy::vec_box, reason = "the boxes themselves are what is used again")]
    spare_gathers: Vec<Box<Gather>>,
    #[expect(clippy::vec_box, reason = "the boxes themselves are what is used again")]
    spare_fetches: Vec<Box<FetchWait>>,
}

impl Waiting {
    /// The node's budget is divided among its `shards`.
    #[must_use]
    pub fn new(cold: ColdMemory, queued_request_bytes_max: u64, shards: u16) -> Self {
        let allowed = queued_request_bytes_max.max(FETCHES_SIZE_MIN);
        Self {
            cold,
            read_only: ReadOnlyQueue::default(),
            sliced: SlicedQueue::default(),
            wide: WideRequests::default(),
            detached: Vec::new(),
            has_throttled: false,
            woken_fetches: VecDeque::new(),
            unknown_partitions: UnknownPartitions::default(),
            absent_size: 0,
            fetches_size: 0,
            fetches_size_max: allowed as usize / usize::from(shards.max(1)),
            requests: Map::default(),
            tokens: Map::default(),
            spare_gathers: Vec::new(),
            spare_fetches: Vec::new(),
        }
    }

    /// Registers a pending request, and a timer if it has a deadline.
    pub fn insert(&mut self, now: Mono, timers: &mut Wheel<Timer>, request: RequestRef, mut wait: Wait) {
        if let Wait::Fetch(fetch) = &mut wait {
            fetch.answered_at = if fetch.missing == 0 { now } else { Mono::NEVER };
        }
        let due = match &mut wait {
            Wait::Fetch(fetch) if !fetch.wakes.has_timer && fetch.deadline > now => {
                fetch.wakes.has_timer = true;
                Some(fetch.deadline)
            }
            Wait::Window(.., at) => Some(*at).filter(|at| *at != Mono::NEVER),
            Wait::Forward(forward) => forward.retry_at,
            Wait::CoordinatorTopic(pending) => Some(pending.check_at),
            _ => None,
        };
        if let Some(due) = due {
            timers.insert(due, Timer::Request(request));
        }
        let before = self.requests.insert(request, wait);
        debug_assert!(before.is_none(), "a request waits for one thing");
    }

    /// Looks up a pending request for update or removal.
    pub fn entry(&mut self, request: RequestRef) -> Option<OccupiedEntry<'_, RequestRef, Wait>> {
        match self.requests.entry(request) {
            Entry::Occupied(entry) => Some(entry),
            Entry::Vacant(_) => None,
        }
    }

    #[must_use]
    pub fn get(&self, request: RequestRef) -> Option<&Wait> {
        self.requests.get(&request)
    }

    pub fn all(&self) -> impl Iterator<Item = (RequestRef, &Wait)> {
        self.requests.iter().map(|(request, wait)| (*request, wait))
    }

    /// Removes a completed or abandoned request.
    pub fn remove(&mut self, request: RequestRef) -> Option<Wait> {
        self.requests.remove(&request)
    }

    /// Routes the completion of `token` to the request.
    pub fn own(&mut self, token: Token, request: RequestRef) {
        self.tokens.insert(token, request);
    }

    /// Removes and returns the request that waits for `token`.
    pub fn disown(&mut self, token: Token) -> Option<RequestRef> {
        self.tokens.remove(&token)
    }

    /// Returns an empty gather, from the pool if possible.
    #[inline]
    pub fn gather(&mut self, head: RequestHead, finish: Finish) -> Box<Gather> {
        match self.spare_gathers.pop() {
            Some(mut gather) => {
                gather.reset(head, finish);
                gather
            }
            None => Gather::new(head, finish),
        }
    }

    /// Pools a completed gather if it is small. Returns whether it is small.
    pub fn give_back(&mut self, mut gather: Box<Gather>) -> bool {
        gather.clear();
        let is_small = gather.is_small();
        if is_small && self.spare_gathers.len() < SPARE_MAX {
            self.spare_gathers.push(gather);
        }
        is_small
    }

    /// Returns an empty fetch, from the pool if possible.
    #[inline(always)]
    pub fn fetch(&mut self, head: RequestHead) -> Box<FetchWait> {
        match self.spare_fetches.pop() {
            Some(mut fetch) => {
                fetch.reset(head);
                fetch
            }
            None => FetchWait::new(head),
        }
    }

    /// Charges a fetch to the memory budget until it ends. Returns whether it may wait.
    #[inline(always)]
    pub fn admit(&mut self, fetch: &mut FetchWait) -> bool {
        if fetch.is_small() {
            return true;
        }
        fetch.measure();
        self.absent_size += fetch.memory.absent_size;
        self.fetches_size += fetch.memory.size;
        let size_max = self.fetches_size_max / if fetch.is_from_follower() { 1 } else { 2 };
        self.fetches_size <= size_max
            && (fetch.memory.absent_size == 0 || self.absent_size <= ABSENT_SIZE_MAX)
    }

    /// Releases a fetch's memory and its timer, which may be far in the future. Returns whether the fetch is
    /// small.
    #[inline]
    pub fn end_fetch(
        &mut self,
        timers: &mut Wheel<Timer>,
        request: RequestRef,
        fetch: Box<FetchWait>,
    ) -> bool {
        self.cold.release(fetch.memory.cold_size);
        self.absent_size -= fetch.memory.absent_size;
        self.fetches_size -= fetch.memory.size;
        if fetch.wakes.has_timer {
            timers.remove(fetch.deadline, &Timer::Request(request));
        }
        let is_small = fetch.is_small();
        if is_small && self.spare_fetches.len() < SPARE_MAX {
            self.spare_fetches.push(fetch);
        }
        is_small
    }

    #[must_use]
    pub fn has(&self, request: RequestRef) -> bool {
        self.requests.contains_key(&request)
    }

    /// Whether a pending fetch has recorded a watch for this entry.
    #[must_use]
    pub fn watches(&self, request: RequestRef, row: u32) -> bool {
        let Some(Wait::Fetch(fetch)) = self.requests.get(&request) else { return false };
        fetch.entries.get(fetch.index_of(row) as usize).is_some_and(|row| row.watching || row.has_waiter)
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use protocol::{ApiKey, Uuid};

    use super::*;
    use crate::api::fetch::session::tests::WANTED;
    use crate::messages::ids::ConnId;
    use crate::metrics::TopicSlot;

    #[test]
    fn buffers_of_a_large_request_are_not_pooled() {
        let head = RequestHead { key: ApiKey::Fetch, version: 11, correlation_id: 1 };
        let mut waiting = Waiting::new(ColdMemory::new(Default::default(), 0, 1), 256 << 20, 1);
        let mut timers = Wheel::default();
        let request = RequestRef { conn: ConnId(1), sequence: 0 };
        let long = "x".repeat(i16::MAX as usize);
        for (name, rows_count, is_kept) in [("t", 100, true), ("t", 1000, false), (&*long, 1, false)] {
            let mut gather = waiting.gather(head, |_, _| Outcome::Nothing);
            gather.topic(name, Uuid::ZERO);
            (0..rows_count).for_each(|partition| _ = gather.add_entry(partition));
            assert_eq!(waiting.give_back(gather), is_kept);
            assert_eq!(waiting.spare_gathers.len(), usize::from(is_kept));

            let mut fetch = waiting.fetch(head);
            let topic = fetch.topic(name, Uuid::ZERO, TopicSlot::default());
            (0..rows_count)
                .for_each(|partition| fetch.add_entry(topic, partition, WANTED, None, Default::default()));
            assert_eq!(waiting.end_fetch(&mut timers, request, fetch), is_kept);
            assert_eq!(waiting.spare_fetches.len(), usize::from(is_kept));
        }
    }

    #[test]
    fn completed_fetch_leaves_no_timer() {
        let head = RequestHead { key: ApiKey::Fetch, version: 11, correlation_id: 1 };
        let mut waiting = Waiting::new(ColdMemory::new(Default::default(), 0, 1), 256 << 20, 1);
        let mut timers = Wheel::default();
        for sequence in 0..10 {
            let request = RequestRef { conn: ConnId(1), sequence };
            let mut fetch = waiting.fetch(head);
            fetch.deadline = Mono(0).after_ms(i64::from(i32::MAX));
            waiting.insert(Mono(0), &mut timers, request, Wait::Fetch(fetch));
            assert_eq!(timers.len(), 1);
            let Some(Wait::Fetch(fetch)) = waiting.remove(request) else { panic!("the fetch is pending") };
            waiting.end_fetch(&mut timers, request, fetch);
        }
        assert_eq!(timers.deadline(), Mono::NEVER);
    }
}
