//! Fetch, versions 4 to 18.
//!
//! A fetch waits on its connection's shard. The owning shards return read plans, with the bytes of small
//! ranges at the tail of a log.
//!
//! Header fields and file ranges are sent in order, recent ranges straight from the page cache. So is an
//! older range whose CRCs were checked in this run, if the kernel confirms that it is cached. One `reader`
//! has all other ranges. Their first piece is checked before the response is encoded, and the partition's
//! records end before a corrupt batch. If the first batch is corrupt, the owning shard measures the hole and
//! plans again; `partitions/partition/holes.rs` says what a hole gives. The rest is checked while the
//! response is sent (`stream`). Records from remote storage arrive as bytes (`remote`).
//!
//! Versions: 5 log start offset; 7 sessions (KIP-227); 9 leader epoch; 11 rack; 12 flexible, divergence; 13
//! topic ids; 15 replica state; 16 node endpoints; 17 directory ids; 18 high watermark. A follower's fetch
//! takes the same path, except that it is exempt from client quotas, and may be pipelined (`pipeline`).

mod admission;
pub mod check;
pub mod cold;
mod entries;
pub mod followers;
pub mod idle_cache;
pub mod idle_partitions;
pub mod listed;
pub mod new_session;
pub mod pipeline;
pub mod reader;
mod remote;
pub mod response;
pub mod session;
pub mod stream;
pub mod wait;
pub mod wide;

use bytes::BytesMut;
use protocol::client::fetch::FetchRequestView;
use protocol::enums::AclOperation;
use protocol::wire::Reader;
use protocol::writers::{FetchPartitionEntry, FetchResponseWriter};
use protocol::{BrokerEpoch, BrokerId, ErrorCode, Mono, Offset};

use super::{Cx, Outcome};
use crate::api::fetch::reader::ColdReader;
use crate::api::fetch::session::{Opening, SessionCache};
use crate::api::fetch::wait::{CorruptionState, FetchEntry, FetchWait, Stage};
use crate::api::waiting::{Wait, Waiting};
use crate::messages::client::Client;
use crate::messages::effect::{CheckedRange, Effect, Effects};
use crate::messages::fetch_session::{FetchSession, SessionTransfer};
use crate::messages::ids::{CoreId, Issuer, PartitionKey, RequestRef, Requester};
use crate::messages::mesh::Mesh;
use crate::messages::partition::{FetchResult, FetchedBy, FetchingReplica, PartitionRequest, ShardResponse};
use crate::messages::quota::QuotaKind;
use crate::node::Node;
use crate::partitions::Partitions;
use crate::turn::Turn;

/// About the size of a partition in a request.
const PARTITION_SIZE: usize = 32;
/// Limits the initial reads of one fetch, since a partition's range can be very small.
const READS_MAX: u32 = 64;
/// A consumer whose fetch has no memory budget to wait is throttled, or it would retry at once.
const OVER_BUDGET_THROTTLE_MS: i32 = 50;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if cx.client.window.as_ref().and_then(|it| it.queued.front()).is_some_and(|(head, _)| *head == cx.head) {
        return pipeline::start(cx);
    }
    let Ok(request) = &FetchRequestView::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let id = request.session_id;
    let epoch = request.session_epoch;
    if request.written_count >= 0 {
        // This pipelined fetch has closed the window, or found none.
        cx.trace.arrived = cx.trace.started;
        return top_error(cx, ErrorCode::None);
    }
    let by_id = cx.head.version >= 13;
    let home = CoreId(cx.fetch_sessions.core_of(id));
    if id > 0 && home != cx.node.core && home.0 < cx.node.identity.shards && !cx.fetch_sessions.holds(id) {
        if epoch > 0 {
            cx.node.send(
                home,
                Mesh::FetchSession(SessionTransfer::BorrowRequest { request: cx.request, id, epoch, by_id }),
            );
            return cx.wait(Wait::Session(cx.head, body));
        }
        cx.node.send(home, Mesh::FetchSession(SessionTransfer::Close(id)));
    }
    let opening = cx.fetch_sessions.open(id, epoch, by_id, cx.now.mono);
    if body.len() > cx.node.identity.slices.inline_entries_count * PARTITION_SIZE {
        return listed::start(cx, body, &opening);
    }
    begin(cx, request, &opening)
}

/// Resumes a request whose session was held by another shard.
pub fn on_session_borrowed(
    cx: &mut Cx<'_>,
    body: &[u8],
    id: i32,
    session: Result<Box<FetchSession>, ErrorCode>,
) -> Outcome {
    match session {
        Ok(session) => {
            cx.fetch_sessions.borrow(id, *session);
            begin_undecoded(cx, body, &Opening::Incremental(id))
        }
        Err(code) => top_error(cx, code),
    }
}

fn begin_undecoded(cx: &mut Cx<'_>, body: &[u8], opening: &Opening) -> Outcome {
    let Ok(request) = FetchRequestView::decode(&mut Reader::new(body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    begin(cx, &request, opening)
}

fn begin(cx: &mut Cx<'_>, request: &FetchRequestView<'_>, opening: &Opening) -> Outcome {
    if let Opening::Error(code) = opening {
        return top_error(cx, *code);
    }
    let mut fetch = prepare(cx, request);
    entries::collect(cx, request, opening, &mut fetch);
    launch(cx, request, fetch)
}

/// A fetch with the sender and the limits of its request, and no entries.
#[inline(always)]
fn prepare(cx: &mut Cx<'_>, request: &FetchRequestView<'_>) -> Box<FetchWait> {
    let mut fetch = cx.waiting.fetch(cx.head);
    fetch.by = fetched_by(cx, request);
    fetch.is_catch_up = request.is_catch_up;
    let is_follower = matches!(fetch.by, FetchedBy::Repair)
        || (fetch.is_from_follower() && cx.client.allows_cluster(cx.node, AclOperation::ClusterAction));
    if std::mem::replace(&mut cx.client.is_follower, is_follower) != is_follower {
        cx.effects.push(Effect::SetFollower { conn: cx.request.conn, is_follower });
        if is_follower {
            let sender = if let FetchedBy::Follower(replica) = &fetch.by { Some(replica.id) } else { None };
            cx.on_broker_request(sender);
        }
    }
    if let FetchedBy::Follower(replica) = &fetch.by
        && cx.client.is_follower
        && request.written_count < 0
    {
        on_follower_fetch(cx.node, cx.now.mono, cx.client, replica.id, request.max_wait_ms);
    }
    fetch.committed = request.isolation_level == 1 && !fetch.is_from_follower();
    fetch.max_bytes = i64::from(request.max_bytes.min(cx.node.identity.config.fixed.fetch_max_bytes));
    if cx.node.quotas.are_set(QuotaKind::Fetch) && !fetch.is_from_follower() && !cx.client.is_follower {
        fetch.max_bytes = fetch.max_bytes.min(cx.client.burst_max(cx.node, QuotaKind::Fetch) as i64);
    }
    if request.may_pipeline || cx.client.window.is_some() {
        pipeline::begin(cx, request, &mut fetch);
    }
    fetch.min_bytes = i64::from(request.min_bytes).min(fetch.max_bytes);
    fetch.deadline = cx.now.mono.after_ms(i64::from(request.max_wait_ms));
    followers::maybe_shorten_wait(cx, &mut fetch);
    fetch
}

/// Admits a fetch that has its entries, and asks their owners.
#[inline(always)]
fn launch(cx: &mut Cx<'_>, request: &FetchRequestView<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    if !(0..=1).contains(&request.isolation_level) && fetch.entries.iter().any(|entry| entry.result.is_none())
    {
        if !fetch.session.is_incremental {
            cx.fetch_sessions.remove(fetch.session.id);
        }
        cx.fetch_sessions.abandon(fetch.session.id, cx.request);
        return_session(cx.node, cx.fetch_sessions, fetch.session.id);
        cx.waiting.end_fetch(&mut cx.node.timers, cx.request, fetch);
        return respond_unknown_error(cx, request);
    }
    if request.max_bytes < 0
        && let Some(entry) = fetch.entries.iter_mut().find(|entry| entry.key.is_some())
    {
        // Kafka applies the negative limit to the first partition, and a limit of zero to the others.
        entry.position.max_bytes = -1;
    }
    let mut watch = request.max_wait_ms > 0 && fetch.min_bytes > 0;
    if !cx.waiting.admit(&mut fetch) && watch {
        fetch.deadline = cx.now.mono;
        watch = false;
        cx.node.metrics.rejected.fetch_waits += 1;
        if !fetch.is_from_follower() {
            cx.waiting.has_throttled = true;
            cx.client.throttled_ms =
                cx.client.throttled_ms.max(request.max_wait_ms.min(OVER_BUDGET_THROTTLE_MS));
        }
    }
    fetch.wakes.watch_below = if watch { fetch.min_bytes.clamp(0, i64::from(i32::MAX)) as i32 } else { 0 };
    dispatch_all(cx, &mut fetch);
    proceed(cx, fetch)
}

/// Notes what the arrival of an authorized replica fetch says about its sender.
#[inline(always)]
fn on_follower_fetch(node: &Node, now: Mono, client: &Client, follower: BrokerId, max_wait_ms: i32) {
    let identity = &node.identity;
    if follower != identity.id {
        identity.shared.kafka_followers.on_fetch(follower, &client.id);
        if identity.config.failover.is_fast() {
            identity.shared.slow_broker.on_fetch(now, identity.id, follower, max_wait_ms);
        }
    }
}

/// Resumes a fetch after a result or its timeout: responds, or keeps waiting.
pub fn proceed(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    // Once the byte budget is divided, a late result must not make the fetch wait again.
    if fetch.stage == Stage::Waiting && !fetch.is_due(cx.now.mono) {
        return if fetch.is_from_follower() {
            followers::park(cx, fetch)
        } else {
            cx.wait(Wait::Fetch(fetch))
        };
    }
    if fetch.order.is_unsorted {
        fetch.sort();
    }
    if !fetch.awaits_disk() && fetch.entries.iter().any(|entry| entry.corruption == CorruptionState::Detected)
    {
        refetch_corrupt(cx, &mut fetch);
        if !fetch.is_due(cx.now.mono) {
            return cx.wait(Wait::Fetch(fetch));
        }
    }
    match fetch.stage {
        Stage::Waiting => {
            if fetch.share() && remote::read(cx, &mut fetch) {
                return proceed(cx, fetch);
            }
            if cx.node.quotas.are_set(QuotaKind::Fetch) && !fetch.is_from_follower() && !cx.client.is_follower
            {
                charge(cx, &mut fetch);
            }
            // Recent records may have been evicted, and a catch-up is paced only for its cold ranges.
            let is_paced =
                fetch.is_catch_up && cx.node.identity.dirs.iter().any(|dir| dir.budget.load().wait_ms > 0);
            if is_paced || fetch.entries.iter().any(FetchEntry::is_cold) {
                check_cache_or_read(cx, &mut fetch, is_paced);
            }
        }
        Stage::CacheChecked => read_cold(cx, &mut fetch),
        Stage::CheckingCache { .. } | Stage::Reading | Stage::Read | Stage::Recording | Stage::Recorded => {}
    }
    if fetch.awaits_disk() {
        return cx.wait(Wait::Fetch(fetch));
    }
    if fetch.entries.len() > cx.node.identity.slices.inline_entries_count
        && wide::records_in_steps(cx, &fetch)
    {
        return wide::begin_recording(cx, fetch);
    }
    let outcome = response::respond(cx, &mut fetch);
    if fetch.entries.iter().any(|entry| entry.watching || entry.has_waiter) {
        drop_watches(cx.node, cx.partitions, cx.fetch_sessions, cx.request, &fetch.entries, cx.effects);
    }
    return_session(cx.node, cx.fetch_sessions, fetch.session.id);
    if !cx.waiting.end_fetch(&mut cx.node.timers, cx.request, fetch) {
        cx.scratch.trim();
    }
    outcome
}

/// Fetches a partition again after its watch has fired.
///
/// The fetch resumes at the end of the pass. One Produce or follower fetch often changes several partitions,
/// and a response with only the first would leave the others to another round trip. The response is not
/// delayed, since sockets are flushed after the pass.
pub fn retry_partition(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>, entry: u32) -> Outcome {
    fetch_partition(cx, &mut fetch, entry, false);
    if !std::mem::replace(&mut fetch.wakes.is_woken, true) {
        cx.waiting.woken_fetches.push_back(cx.request);
    }
    cx.wait(Wait::Fetch(fetch))
}

/// Releases a fetch whose client has disconnected.
pub fn abandon(
    turn: &mut Turn<'_>,
    sessions: &mut SessionCache,
    waiting: &mut Waiting,
    request: RequestRef,
    mut fetch: Box<FetchWait>,
) {
    for entry in &mut fetch.entries {
        // A partition request in flight may still leave a watch.
        entry.watching |= entry.result.is_none();
    }
    drop_watches(turn.node, turn.partitions, sessions, request, &fetch.entries, turn.effects);
    sessions.abandon(fetch.session.id, request);
    return_session(turn.node, sessions, fetch.session.id);
    // Their buffers must not stay allocated until the fetch is reused.
    fetch.entries.clear();
    fetch.reader = None;
    waiting.end_fetch(&mut turn.node.timers, request, fetch);
}

/// Returns a borrowed session to its home shard.
fn return_session(node: &mut Node, sessions: &mut SessionCache, id: i32) {
    if let Some(session) = sessions.give_back(id) {
        send_to_home_shard(node, sessions, id, session);
    }
}

/// Sends a session to the shard that its id names.
pub fn send_to_home_shard(node: &mut Node, sessions: &SessionCache, id: i32, session: FetchSession) {
    let home = CoreId(sessions.core_of(id));
    node.send(home, Mesh::FetchSession(SessionTransfer::Return { id, session: Box::new(session) }));
}

/// Responds with a top-level error and no partitions.
fn top_error(cx: &mut Cx<'_>, code: ErrorCode) -> Outcome {
    let throttle_ms = cx.client.throttle_ms();
    cx.node.metrics.api(cx.head.key).record_error(code);
    super::encode(&mut cx.effects.bytes, cx.head, |out, version| {
        FetchResponseWriter::begin(out, version, throttle_ms, code.code(), 0, 0)?.end(out, &[])
    })
}

/// Mirrors Kafka's response to an unexpected exception: UNKNOWN_SERVER_ERROR at the top level and, up to
/// version 12, for every partition.
fn respond_unknown_error(cx: &mut Cx<'_>, request: &FetchRequestView<'_>) -> Outcome {
    let throttle_ms = cx.client.throttle_ms();
    super::encode(&mut cx.effects.bytes, cx.head, |out, version| {
        let code = ErrorCode::UnknownServerError.code();
        let topics = if version <= 12 { request.topics.len() } else { 0 };
        let mut writer = FetchResponseWriter::begin(out, version, throttle_ms, code, 0, topics)?;
        for topic in request.topics.iter().take(topics) {
            writer.topic(out, &topic.topic.to_lossy(), topic.topic_id, topic.partitions.len())?;
            for partition in topic.partitions {
                let entry = FetchPartitionEntry {
                    partition_index: partition.partition,
                    error_code: code,
                    high_watermark: -1,
                    aborted_transactions: Some(&[]),
                    ..FetchPartitionEntry::default()
                };
                writer.partition(out, &entry, Some(0))?;
            }
        }
        writer.end(out, &[])
    })
}

#[inline]
fn fetching_replica(request: &FetchRequestView<'_>, version: i16) -> Option<FetchingReplica> {
    let id = if version >= 15 { request.replica_state.replica_id } else { request.replica_id };
    (id >= 0).then_some(FetchingReplica {
        id: BrokerId(id),
        broker_epoch: BrokerEpoch(request.replica_state.replica_epoch),
        log_start: Offset::NONE,
        hw: Offset::NONE,
        is_fresh: true,
        needs_end: false,
        share_size: 0,
        session: None,
    })
}

#[inline(always)]
fn fetched_by(cx: &Cx<'_>, request: &FetchRequestView<'_>) -> FetchedBy {
    if let Some(replica) = fetching_replica(request, cx.head.version) {
        return FetchedBy::Follower(replica);
    }
    if request.is_catch_up
        && request.session_epoch == -1
        && cx.client.allows_cluster(cx.node, AclOperation::ClusterAction)
    {
        return FetchedBy::Repair;
    }
    if cx.head.version < 11 && request.replica_id != super::list_offsets::DEBUGGING {
        return FetchedBy::LeaderOnly;
    }
    if request.rack_id.is_empty() {
        return FetchedBy::Consumer { neighbour: None };
    }
    let rack = request.rack_id.to_lossy();
    let in_rack = || cx.node.image.alive_brokers().find(|broker| broker.rack.as_deref() == Some(&*rack));
    let neighbour = cx.node.selects_by_rack.then(in_rack).flatten();
    // This broker as the neighbour redirects nowhere, but shows a follower that the consumer has a rack.
    FetchedBy::Consumer { neighbour: Some(neighbour.map_or(cx.node.identity.id, |broker| broker.id)) }
}

/// Sends a request to the owning shard of every partition that has no result yet.
#[inline(always)]
fn dispatch_all(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    fetch.missing = fetch.entries.iter().filter(|entry| entry.result.is_none()).count() as u32;
    if fetch.missing as usize > cx.node.identity.slices.inline_entries_count
        && !fetch.pipelining.is_on()
        && wide::has_room(cx)
    {
        return wide::begin(cx, fetch);
    }
    for index in 0..fetch.entries.len() {
        if fetch.entries[index].result.is_none() {
            fetch_partition(cx, fetch, index as u32, true);
        }
    }
}

/// Fetches one partition from the idle cache or its owner. The result may arrive later.
#[inline(never)]
fn fetch_partition(cx: &mut Cx<'_>, fetch: &mut FetchWait, index: u32, is_fresh: bool) {
    let entry = &fetch.entries[index as usize];
    let params = fetch.params(index as usize, is_fresh);
    let Some(key) = entry.key else { return };
    // The owner tracks the fetches of followers.
    if !fetch.is_from_follower()
        && let Some(result) = idle_partitions::cached_result(cx, fetch, entry, &params)
    {
        fill(cx, fetch, index, result);
    } else if let Some(ShardResponse::Fetch(result)) =
        cx.send_to_owner(entry.id, key, PartitionRequest::Fetch(params))
    {
        fill(cx, fetch, index, result);
    }
}

#[inline(always)]
fn fill(cx: &mut Cx<'_>, fetch: &mut FetchWait, index: u32, result: FetchResult) {
    let waiter = Requester::row_of(cx.node.core, cx.request, fetch.entries[index as usize].id);
    idle_partitions::on_result(&mut cx.fetch_sessions.idle, cx.partitions, fetch, waiter, &result);
    fetch.fill(index, result);
}

fn send_query(
    cx: &mut Cx<'_>,
    index: u32,
    key: PartitionKey,
    query: PartitionRequest,
) -> Option<FetchResult> {
    match cx.send_to_owner(index, key, query) {
        Some(ShardResponse::Fetch(entry)) => Some(entry),
        _ => None,
    }
}

/// Charges the response to the fetch quota. A client over its quota gets no records and is not charged; it
/// fetches again after the throttle time. A batch above the quota's burst would never pass, nor would a
/// smaller one beside other consumers of the quota. So a client that was within its quota gets one batch, at
/// once or on its next fetch respectively, and is throttled afterwards (KAFKA-21397).
fn charge(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    let size = |fetch: &FetchWait| fetch.entries.iter().map(|entry| f64::from(entry.granted)).sum::<f64>();
    let granted = size(fetch);
    let was_emptied = granted > 0.0 && std::mem::take(&mut cx.client.was_fetch_emptied);
    if cx.client.charge(cx.node, QuotaKind::Fetch, cx.now.mono, granted) {
        let was_over = cx.client.charge(cx.node, QuotaKind::Fetch, cx.now.mono, -granted);
        if !was_over && (was_emptied || granted > cx.client.burst_max(cx.node, QuotaKind::Fetch)) {
            // This leaves only the first batch. A whole response could double the quota.
            fetch.max_bytes = 0;
            fetch.share();
            cx.client.charge(cx.node, QuotaKind::Fetch, cx.now.mono, size(fetch));
        } else {
            cx.client.was_fetch_emptied |= granted > 0.0;
            fetch.entries.iter_mut().for_each(|entry| entry.granted = 0);
        }
    }
}

/// Checks whether the cold ranges whose CRCs are already verified are in the page cache. If there are no such
/// ranges, starts the disk reads at once.
#[inline(never)]
fn check_cache_or_read(cx: &mut Cx<'_>, fetch: &mut FetchWait, includes_recent: bool) {
    let plans = fetch.checked_plans(includes_recent).take(READS_MAX as usize);
    let ranges = Vec::from_iter(plans.map(|(plan, len)| CheckedRange {
        file: plan.file.clone(),
        position: plan.position,
        len,
        is_recent: plan.resident,
    }));
    if ranges.is_empty() {
        return read_cold(cx, fetch);
    }
    let token = cx.node.token(Issuer::Request);
    cx.waiting.own(token, cx.request);
    cx.effects.push(Effect::CheckCache { token, ranges });
    fetch.stage = Stage::CheckingCache { includes_recent };
}

/// Creates the reader of the cold ranges, and starts its reads.
#[inline(never)]
fn read_cold(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    let ranges = fetch.entries.iter().enumerate().filter_map(|(index, entry)| entry.cold_range(index));
    let mut reader = ColdReader::new(ranges, fetch.is_bulk());
    cx.waiting.cold.release(fetch.memory.cold_size);
    cx.waiting.cold.take(reader.held());
    reader.read_ahead(cx, READS_MAX);
    fetch.stage = if reader.leading().next().is_some() { Stage::Reading } else { Stage::Read };
    fetch.memory.cold_size = reader.held();
    fetch.reader = Some(reader);
}

/// Reports corrupt batches to the owning shards, which plan again. The other cold ranges are reread too,
/// because the byte budget is divided again.
fn refetch_corrupt(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    cx.waiting.cold.release(std::mem::take(&mut fetch.memory.cold_size));
    fetch.stage = Stage::Waiting;
    fetch.reader = None;
    for index in 0..fetch.entries.len() {
        let entry = &mut fetch.entries[index];
        if entry.corruption != CorruptionState::Detected {
            continue;
        }
        entry.corruption = CorruptionState::Reported;
        let (Some(key), Some(plan)) = (entry.key, entry.result.take().and_then(|result| result.plan)) else {
            continue;
        };
        fetch.missing += 1;
        fetch.planned_size -= i64::from(plan.len);
        let query = fetch.params(index, false);
        let query = PartitionRequest::FetchAfterCorruption {
            params: query,
            segment: plan.segment,
            position: plan.position as u32,
        };
        if let Some(result) = send_query(cx, fetch.entries[index].id, key, query) {
            fetch.fill(index as u32, result);
        }
    }
}

/// Cancels the watches that a completed fetch has left on the owning shards.
fn drop_watches(
    node: &Node,
    partitions: &mut Partitions,
    sessions: &mut SessionCache,
    request: RequestRef,
    entries: &[FetchEntry],
    effects: &mut Effects,
) {
    for entry in entries {
        let requester = Requester::row_of(node.core, request, entry.id);
        if let Some(key) = entry.key.filter(|_| entry.has_waiter) {
            sessions.idle.remove_waiter(key, requester);
        }
        let Some(key) = entry.key.filter(|_| entry.watching) else { continue };
        let to = node.identity.owner(key);
        if to == node.core {
            partitions.table.unwatch(requester, key);
        } else {
            effects.push(Effect::Mesh { to, message: Mesh::CancelWatch { requester, key } });
        }
    }
}
