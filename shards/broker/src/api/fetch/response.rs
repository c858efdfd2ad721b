//! Encodes a Fetch response: header fields go into the turn's buffer, and records are referenced as ranges.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use protocol::client::fetch::{EpochEndOffset, LeaderIdAndEpoch, NodeEndpoint};
use protocol::wire::EncodeError;
use protocol::writers::{FetchPartitionEntry, FetchResponseWriter};
use protocol::{ErrorCode, Offset};

use crate::api::fetch::idle_partitions::may_redirect;
use crate::api::fetch::pipeline;
use crate::api::fetch::stream::{self, Source, Stream};
use crate::api::fetch::wait::{FetchEntry, FetchWait, Stage};
use crate::api::leaders::Leaders;
use crate::api::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::connections::reply::{self, FileRange};
use crate::messages::fetch_session::SentPartition as SessionRow;
use crate::messages::ids::{ListenerId, Requester};
use crate::messages::partition::{Alternative, FetchResult, FetchedBy, Readiness};
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::table::throttle::Side;

/// The record ranges of a response, each with its position among the header fields.
struct Ranges<'a> {
    files: &'a mut Vec<(usize, FileRange)>,
    cold: Vec<usize>,
    size: usize,
}

/// Sends the response, or starts streaming it if it has cold ranges.
pub fn respond(cx: &mut Cx<'_>, fetch: &mut FetchWait) -> Outcome {
    let mut throttle_ms = cx.client.throttle_ms();
    let window = if cx.client.window.is_some() { pipeline::on_response(cx, fetch) as i32 } else { 0 };
    if fetch.is_from_follower() {
        if fetch.is_catch_up {
            throttle_ms = throttle_ms.max(charge_cold_reads(cx, fetch));
        }
        let throttled =
            fetch.entries.iter().filter(|entry| entry.result.as_ref().is_some_and(|it| it.is_throttled));
        cx.partitions.table.replication.throttles.record(
            cx.now.mono,
            Side::Leader,
            throttled.map(|entry| u64::from(entry.granted)).sum(),
        );
    }
    if fetch.session.id != 0 && fetch.stage != Stage::Recorded {
        update_session(cx, fetch, 0..fetch.entries.len());
    }
    let reader = fetch.reader.take().map(|reader| reader.retain(|index| fetch.entries[index].is_cold()));
    let from = reply::begin(&mut cx.effects.bytes, fetch.head);
    let out = &mut cx.effects.bytes;
    let mut ranges = Ranges { files: &mut cx.scratch.pieces, cold: Vec::new(), size: 0 };
    ranges.files.clear();
    let written = put_body(out, &mut ranges, cx.node, cx.client.listener, (throttle_ms, window), fetch)
        .and_then(|()| reply::end(out, from, ranges.size));
    if written.is_err() {
        out.truncate(from);
        ranges.files.clear();
        return Outcome::Close(CloseReason::ResponseTooLarge);
    }
    if ranges.cold.is_empty() {
        return Outcome::Responded(from);
    }
    let reader = reader.expect("cold ranges have a reader");
    let text = out.split_off(from);
    cx.trace.response_size = (text.len() + ranges.size) as u32;
    let files = ranges.files.drain(..).map(|(at, range)| (at - from, Source::File(range)));
    let cold = ranges.cold.into_iter().map(|at| (at - from, Source::Cold));
    let mut parts: VecDeque<(usize, Source)> = files.chain(cold).collect();
    parts.make_contiguous().sort_by_key(|(at, _)| *at);
    cx.waiting.cold.release(std::mem::take(&mut fetch.memory.cold_size));
    cx.waiting.cold.take(reader.held());
    stream::resume(cx, Box::new(Stream { head: fetch.head, text, text_sent: 0, parts, reader }))
}

/// Records the results of these entries in the fetch session, and drops unchanged partitions from an
/// incremental response. The last entry ends the fetch's use of the session.
#[inline(always)]
pub(super) fn update_session(cx: &mut Cx<'_>, fetch: &mut FetchWait, entries: Range<usize>) {
    let is_last = entries.end == fetch.entries.len();
    let id = fetch.session.id;
    let incremental = fetch.session.is_incremental;
    let core = cx.node.core;
    let is_from_follower = fetch.is_from_follower();
    let Some((session, cache)) = cx.fetch_sessions.get_with_idle(id) else { return };
    if session.pending != Some(cx.request) {
        // The session is borrowed, or another fetch has superseded this one.
        session.scope = None;
    } else if is_last {
        session.pending = None;
    }
    for entry in &mut fetch.entries[entries] {
        let Some(result) = &entry.result else { continue };
        let sent = SessionRow {
            error: result.error,
            hw: result.hw,
            log_start: result.log_start,
            records: entry.granted,
            is_urgent: result.alternative.is_some()
                || result.readiness == Readiness::Urgent
                || (is_from_follower && entry.has_newer_hw()),
        };
        let Some(must_include) = session.record_result(entry.session_slot, sent) else { continue };
        let index = entry.session_slot.index;
        match &result.idle {
            // The next fetch reads all partitions, and one that has superseded this one may be waiting.
            _ if session.scope.is_none() => {}
            Some(snapshot)
                if !may_redirect(cx.node, fetch.by, snapshot.key)
                    && cache.insert(snapshot, Some(Requester::of_session(core, id, index))) =>
            {
                session.mark_idle(index, Arc::clone(snapshot));
            }
            _ if result.readiness == Readiness::Idle => {}
            _ => session.make_awake(index),
        }
        if incremental && !must_include {
            entry.result = None;
        }
    }
    if session.is_uncacheable && is_last {
        cx.fetch_sessions.remove(id);
        fetch.session.id = 0;
    }
}

/// Charges a follower's backlog to the budgets of this broker's disks. Returns the throttle time, which only
/// the catch-up fetcher gets (`replicas/pace.rs`). On a Kafka follower it would also delay the in-sync
/// partitions of its connection.
fn charge_cold_reads(cx: &Cx<'_>, fetch: &FetchWait) -> i32 {
    let now = cx.now.mono;
    let charged = fetch.entries.iter().filter_map(|entry| {
        let plan = entry.result.as_ref()?.plan.as_ref().filter(|plan| !plan.resident)?;
        let dir = cx.partitions.table.dir_of(plan.file.path().parent()?);
        Some(cx.node.charge_background(now, dir, Background::CatchUp, u64::from(entry.granted)))
    });
    charged.max().map_or(0, |at| at.since(now).as_millis() as i32)
}

fn put_body(
    out: &mut Vec<u8>,
    ranges: &mut Ranges<'_>,
    node: &mut Node,
    listener: ListenerId,
    (throttle_ms, window): (i32, i32),
    fetch: &mut FetchWait,
) -> Result<(), EncodeError> {
    let version = fetch.head.version;
    let session = fetch.session.id;
    let mut writer = FetchResponseWriter::begin(out, version, throttle_ms, 0, session, count_topics(fetch))?;
    writer.set_window(window);
    let is_pipelined = fetch.pipelining.is_on();
    let metrics = &mut node.metrics;
    let mut leaders = Leaders::new(&node.image);
    let mut index = 0;
    while index < fetch.entries.len() {
        if fetch.entries[index].result.is_none() {
            index += 1;
            continue;
        }
        let topic = fetch.entries[index].topic;
        let of_topic = |entry: &FetchEntry| entry.result.is_none() || entry.topic == topic;
        let end = index + fetch.entries[index..].iter().take_while(|entry| of_topic(entry)).count();
        let count = fetch.entries[index..end].iter().filter(|entry| entry.result.is_some()).count();
        writer.topic(out, fetch.name(topic), fetch.id(topic), count)?;
        let id = fetch.id(topic);
        let metrics_slot = fetch.metrics_slot(topic);
        for entry in &mut fetch.entries[index..end] {
            let start = if is_pipelined { entry.position.offset } else { Offset::NONE };
            let end = if is_pipelined || window > 0 { entry.end() } else { None };
            if let Some(result) = &mut entry.result {
                let mut leader = LeaderIdAndEpoch::default();
                let before = ranges.size;
                let is_reassigned = result.is_reassigned;
                if result.error != ErrorCode::None {
                    metrics.fetch_failed(metrics_slot, result.error);
                    if version >= 16
                        && matches!(
                            result.error,
                            ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
                        )
                    {
                        (leader.leader_id, leader.leader_epoch) = leaders.name("", id, entry.partition);
                    }
                }
                put_entry(
                    out,
                    &mut writer,
                    ranges,
                    result,
                    (entry.partition, entry.granted),
                    leader,
                    (start, end),
                )?;
                entry.result = None;
                let size = (ranges.size - before) as u64;
                let FetchedBy::Follower(replica) = &fetch.by else {
                    metrics.topics.of(metrics_slot).bytes_out += size;
                    continue;
                };
                metrics.replication.bytes_out += size;
                let image = entry
                    .key
                    .filter(|_| is_reassigned && size > 0)
                    .and_then(|key| node.image.partition(key.topic, key.partition));
                if image.is_some_and(|image| image.adding.contains(&replica.id)) {
                    metrics.replication.reassignment_bytes_out += size;
                }
            }
        }
        metrics.fetch_entries += count as u64;
        index = end;
    }
    let endpoints = leaders.endpoints(&node.listener(listener).name, |node_id, host, port, rack| {
        NodeEndpoint { node_id, host: host.into(), port, rack: rack.map(Into::into) }
    });
    // Kafka sends no endpoints to followers, which have the metadata.
    writer.end(out, if matches!(fetch.by, FetchedBy::Follower(_)) { &[] } else { &endpoints })
}

/// Counts the topics in the response. Consecutive partitions of a topic share one entry.
fn count_topics(fetch: &FetchWait) -> usize {
    let mut last = None;
    let mut count = 0;
    for entry in fetch.entries.iter().filter(|entry| entry.result.is_some()) {
        if last != Some(entry.topic) {
            count += 1;
            last = Some(entry.topic);
        }
    }
    count
}

fn put_entry(
    out: &mut Vec<u8>,
    writer: &mut FetchResponseWriter,
    ranges: &mut Ranges<'_>,
    result: &mut FetchResult,
    (partition_index, len): (i32, u32),
    current_leader: LeaderIdAndEpoch,
    (start, end): (Offset, Option<Offset>),
) -> Result<(), EncodeError> {
    let hot = result.plan.take_if(|plan| len > 0 && plan.resident);
    let hot = hot.map(|plan| FileRange {
        file: plan.file,
        position: plan.position,
        len,
        copy: result.tail.take().map(|tail| tail.slice(plan.position, len)),
    });
    let mut encoded = FetchPartitionEntry {
        partition_index,
        error_code: result.error.code(),
        high_watermark: result.hw.0,
        last_stable_offset: result.lso.0,
        log_start_offset: result.log_start.0,
        aborted_transactions: result.aborted.as_deref().map(|all| if len == 0 { &[] } else { all }),
        current_leader,
        preferred_read_replica: result.preferred.0,
        start_offset: start.0,
        end_offset: end.unwrap_or(Offset::NONE).0,
        ..FetchPartitionEntry::default()
    };
    match result.alternative.as_deref() {
        Some(Alternative::Diverging(epoch, end_offset)) => {
            encoded.diverging_epoch = EpochEndOffset { epoch: epoch.0, end_offset: end_offset.0 };
        }
        Some(Alternative::AfterHole(end)) => encoded.hole_end = end.0,
        _ => {}
    }
    let at = writer.partition(out, &encoded, Some(len as usize))?;
    ranges.size += len as usize;
    if let Some(range) = hot {
        ranges.files.push((at, range));
    } else if len > 0 {
        ranges.cold.push(at);
    }
    Ok(())
}
