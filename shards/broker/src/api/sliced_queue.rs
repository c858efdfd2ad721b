//! Limits how many requests for many groups or transactional ids a shard has in progress.
//!
//! Such a request goes to its coordinators in slices, and meanwhile takes about 400 bytes for each entry. In
//! a burst, further ones wait here, before they are decoded. A request of one slice never waits, so neither
//! does a consumer's OffsetFetch.
//!
//! Invariant: one `Timer::SlicedQueue` is pending while the queue has requests. It looks for room, so a
//! request need not report its end.

use std::collections::VecDeque;

use bytes::BytesMut;
use protocol::wire::Reader;
use protocol::{ApiKey, Mono};

use super::table::{self, Handler};
use super::waiting::{Wait, Waiting};
use super::{Cx, Outcome, read_only};
use crate::messages::ids::RequestRef;
use crate::messages::request_head::RequestHead;
use crate::messages::timer::Timer;
use crate::node::{ListenerKind, Node};

/// The entries of the requests in progress, in multiples of `Slices::inline_entries_count`: 40,000.
const STARTED_ENTRIES_FACTOR: usize = 80;
/// So many requests may be in progress whatever their size, or one huge request would hold back all others.
const STARTED_COUNT_MIN: usize = 4;
/// How long a request counts. A coordinator that does not respond must not hold back the requests for others.
const COUNTED_MS: i64 = 1_000;
const POLL_MS: i64 = 1;

#[derive(Default)]
pub struct SlicedQueue {
    /// Some may be complete.
    started: Vec<Started>,
    /// The sum over `started`.
    entries_count: usize,
    /// Some may have lost their connections.
    queued: VecDeque<RequestRef>,
}

struct Started {
    request: RequestRef,
    entries_count: usize,
    counts_until: Mono,
}

/// Starts a request that has arrived, or queues it.
pub fn start(cx: &mut Cx<'_>, handler: fn(&mut Cx<'_>, BytesMut) -> Outcome, body: BytesMut) -> Outcome {
    if entries_count(cx.head, &body) <= cx.node.identity.slices.step_count {
        return handler(cx, body);
    }
    if cx.waiting.sliced.queued.is_empty() {
        if has_room(cx.now.mono, cx.node, cx.waiting) {
            return resume(cx, body);
        }
        cx.node.steps.push_back(Timer::SlicedQueue);
    }
    cx.waiting.sliced.queued.push_back(cx.request);
    cx.wait(Wait::SlicedQueue(cx.head, read_only::keep(body)))
}

/// Starts a request of several slices, for which there is room.
pub fn resume(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Handler::Sliced(handler) = table::by(cx.head.key, ListenerKind::Broker) else {
        return Outcome::NO_RESULT;
    };
    let queue = &mut cx.waiting.sliced;
    let counts_until = cx.now.mono.after_ms(COUNTED_MS);
    let entries_count = entries_count(cx.head, &body);
    queue.started.push(Started { request: cx.request, entries_count, counts_until });
    queue.entries_count += entries_count;
    handler(cx, body)
}

/// Handles the timer. Returns the request to resume, if there is room.
pub fn next(now: Mono, node: &mut Node, waiting: &mut Waiting) -> Option<RequestRef> {
    if !has_room(now, node, waiting) {
        node.timers.insert(now.after_ms(POLL_MS), Timer::SlicedQueue);
        return None;
    }
    let request = waiting.sliced.queued.pop_front();
    if !waiting.sliced.queued.is_empty() {
        node.steps.push_back(Timer::SlicedQueue);
    }
    request
}

/// The groups or transactional ids, with whose list each of these requests begins. 0 if it is malformed.
fn entries_count(head: RequestHead, body: &[u8]) -> usize {
    if head.key == ApiKey::OffsetFetch && head.version < 8 {
        return 1;
    }
    let is_flexible = protocol::api::flexible(head.key, head.version);
    Reader::new(body).count_opt(is_flexible).ok().flatten().unwrap_or(0)
}

fn has_room(now: Mono, node: &Node, waiting: &mut Waiting) -> bool {
    let count_max = node.identity.slices.inline_entries_count * STARTED_ENTRIES_FACTOR;
    if waiting.sliced.entries_count > count_max {
        let mut started = std::mem::take(&mut waiting.sliced.started);
        started.retain(|it| now < it.counts_until && waiting.has(it.request));
        waiting.sliced.entries_count = started.iter().map(|it| it.entries_count).sum();
        waiting.sliced.started = started;
    }
    waiting.sliced.entries_count <= count_max || waiting.sliced.started.len() < STARTED_COUNT_MIN
}
