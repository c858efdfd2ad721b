//! Holds the requests of clients that arrive while the log of a new partition is being created. Clients see a
//! new topic before its directories are durable, and not every client retries an error.
//!
//! The deadlines count from a log's first request, so a disk that hangs delays a connection only once.
//! A Produce or DeleteRecords also waits no longer than half of its timeout. The other requests have none,
//! and share a shorter deadline. A fetch is not held: until that deadline the partition counts as empty.
//!
//! Invariants:
//! - The requests are replayed in arrival order, before any later request.
//! - A batch never waits if an earlier batch of its producer was rejected. A log without state for a producer
//!   accepts any sequence first, and then rejects earlier ones.
//! - Nothing waits for a recovery, which can take minutes, or after a failed attempt.
//! - No request of a follower waits, since its fetches of other partitions would wait behind it.

use protocol::{ErrorCode, LeaderEpoch, Mono, Now, Offset};

use crate::messages::ids::{PartitionKey, Requester, RequesterKind};
use crate::messages::partition::{
    FetchParams, FetchResult, PartitionRequest, ReadEnd, Readiness, ShardResponse,
};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::partition::reads::Fired;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::rejections::unavailable_response;
use crate::partitions::table::state::{Early, EarlyRequest, Entry};
use crate::timing::stalls::StallKind;

const WAIT_MS_MAX: i64 = 10_000;
const SHARED_WAIT_MS: i64 = 2_000;

/// Handles a request for a partition whose log is not open.
pub fn wait_or_reject(
    table: &mut Table,
    now: Now,
    node: &mut Node,
    requester: Requester,
    key: PartitionKey,
    request: PartitionRequest,
) -> Option<ShardResponse> {
    if let Some(until) = early_deadline(table, now.mono, node, requester, key, &request) {
        node.timers.insert(until, Timer::EarlyRequestTimeout(key));
        let early = &mut table.unopened(key).early;
        if let PartitionRequest::Fetch(params) = &request {
            early.watches.extend((params.watch_below > 0).then_some(requester));
            return Some(ShardResponse::Fetch(empty_result(params)));
        }
        early.requests.push(EarlyRequest { until, requester, request });
        return None;
    }
    let error = table.missing_error(node, key);
    if let PartitionRequest::Produce { info, .. } = &request {
        table.rejections.insert(now.mono, key, info.into(), error);
    }
    Some(unavailable_response(&request, error))
}

/// Whether a ShareFetch is to take the partition for empty.
pub fn is_awaited_empty(table: &mut Table, now: Mono, node: &mut Node, key: PartitionKey) -> bool {
    is_being_created(table, key)
        && led_epoch(node, key).is_some()
        && deadline(table, now, node, key, SHARED_WAIT_MS).is_some()
}

fn is_being_created(table: &Table, key: PartitionKey) -> bool {
    !table.are_closing() && table.entries.get(&key).is_some_and(|entry| entry.creation_dir().is_some())
}

/// `None` if the request must not wait.
fn early_deadline(
    table: &mut Table,
    now: Mono,
    node: &mut Node,
    requester: Requester,
    key: PartitionKey,
    request: &PartitionRequest,
) -> Option<Mono> {
    let epoch = led_epoch(node, key);
    if !is_being_created(table, key) || (epoch.is_none() && needs_leader(request)) {
        return None;
    }
    let early = &mut table.unopened(key).early;
    let is_client = matches!(requester.kind, RequesterKind::Client { .. });
    let timeout_ms = match request {
        PartitionRequest::Produce { timeout_ms, info, .. } => {
            let is_earlier = |it: &EarlyRequest| matches!(&it.request, PartitionRequest::Produce { info: earlier, .. } if earlier.producer_id == info.producer_id);
            (info.base_sequence <= 0 || early.requests.iter().any(is_earlier))
                .then_some(i64::from(*timeout_ms))?
        }
        PartitionRequest::DeleteRecords { deadline, .. } if is_client => {
            (deadline.0.saturating_sub(now.0) / 1_000_000) as i64
        }
        _ if is_client && shares_deadline(request, epoch) => {
            return deadline(table, now, node, key, SHARED_WAIT_MS);
        }
        _ => return None,
    };
    Some(deadline(table, now, node, key, WAIT_MS_MAX)?.min(now.after_ms((timeout_ms / 2).max(0))))
}

/// `None` once it has passed.
fn deadline(table: &mut Table, now: Mono, node: &mut Node, key: PartitionKey, wait_ms: i64) -> Option<Mono> {
    let until = table.unopened(key).early.since.get_or_insert(now).after_ms(wait_ms);
    node.metrics.expired.new_log += u64::from(until <= now);
    (now < until).then_some(until)
}

/// Has the waiting requests handled, now that the log is open in `dir`.
pub fn replay(table: &mut Table, now: Now, node: &mut Node, (key, dir): (PartitionKey, u16), early: Early) {
    let Some(since) = early.since else { return };
    node.maybe_record_stall(&StallKind::Creation(key.topic, dir), since, now.mono);
    table.fired.extend(early.watches.into_iter().map(Fired::Request));
    for EarlyRequest { requester, request, .. } in early.requests {
        table.notices.push(Notice::Replay { requester, key, request });
    }
}

/// Rejects the waiting requests, because the log will not open soon on this broker.
pub fn reject_all(table: &mut Table, key: PartitionKey, code: ErrorCode) {
    reject_if(table, key, code, |_| true);
}

/// Rejects what waits for a leader, if this broker no longer is it.
pub fn maybe_resign(table: &mut Table, node: &Node, key: PartitionKey) {
    if led_epoch(node, key).is_none() {
        reject_if(table, key, ErrorCode::NotLeaderOrFollower, |it| needs_leader(&it.request));
    }
}

/// If any batch has timed out, rejects all of them, since the others may follow it in sequence.
pub fn expire(table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
    let Some(dir) = table.entries.get(&key).and_then(Entry::creation_dir) else { return };
    let early = &table.unopened(key).early;
    let Some(since) = early.since else { return };
    node.maybe_record_stall(&StallKind::Creation(key.topic, dir), since, now.mono);
    let is_batch = |it: &EarlyRequest| matches!(it.request, PartitionRequest::Produce { .. });
    let has_late_batch = early.requests.iter().any(|it| is_batch(it) && it.until <= now.mono);
    let is_late = |it: &EarlyRequest| it.until <= now.mono || (has_late_batch && is_batch(it));
    node.metrics.expired.new_log += early.requests.iter().filter(|it| is_late(it)).count() as u64;
    reject_if(table, key, ErrorCode::NotLeaderOrFollower, is_late);
}

/// Also wakes the fetches, which find out for themselves whether they may still wait.
fn reject_if(table: &mut Table, key: PartitionKey, code: ErrorCode, is_over: impl Fn(&EarlyRequest) -> bool) {
    let Some(log) = table.entries.get_mut(&key).and_then(Entry::unopened) else { return };
    table.fired.extend(log.early.watches.drain(..).map(Fired::Request));
    for EarlyRequest { until, requester, request } in log.early.requests.extract_if(.., |it| is_over(it)) {
        if let PartitionRequest::Produce { info, .. } = &request {
            table.rejections.insert(until, key, info.into(), code);
        }
        table.responses.push((requester, unavailable_response(&request, code)));
    }
}

/// The leader epoch, if this broker leads.
fn led_epoch(node: &Node, key: PartitionKey) -> Option<LeaderEpoch> {
    let partition = node.image.partition(key.topic, key.partition)?;
    (partition.leader == node.identity.id).then_some(partition.leader_epoch)
}

fn needs_leader(request: &PartitionRequest) -> bool {
    match request {
        PartitionRequest::ListOffset(query) => !query.any_replica,
        PartitionRequest::AlterLogDir { .. } | PartitionRequest::DescribeProducers => false,
        _ => true,
    }
}

/// Whether a request that came over a connection waits until the shared deadline.
fn shares_deadline(request: &PartitionRequest, epoch: Option<LeaderEpoch>) -> bool {
    match request {
        PartitionRequest::Fetch(params) => {
            params.end() != ReadEnd::LogEnd
                && (params.leader_epoch == LeaderEpoch::NONE || Some(params.leader_epoch) == epoch)
        }
        PartitionRequest::ListOffset(query) => query.any_replica || query.end != ReadEnd::LogEnd,
        PartitionRequest::OffsetForLeaderEpoch { is_from_follower, .. } => !is_from_follower,
        PartitionRequest::Rejected { .. }
        | PartitionRequest::AlterLogDir { .. }
        | PartitionRequest::DescribeProducers => true,
        _ => false,
    }
}

/// Any other fetch offset than 0 is out of range once the log is open, and gets no offsets until then.
fn empty_result(params: &FetchParams) -> FetchResult {
    let end = if params.offset == Offset::ZERO { Offset::ZERO } else { Offset::NONE };
    let readiness = if params.watch_below > 0 { Readiness::Watching } else { Readiness::Final };
    let aborted = params.committed.then(Box::default);
    FetchResult {
        hw: end,
        lso: end,
        log_start: end,
        end,
        readiness,
        aborted,
        ..FetchResult::error(ErrorCode::None)
    }
}
