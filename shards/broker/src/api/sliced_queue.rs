//! Limits how many large requests for groups or transactional ids a shard has in progress.
//!
//! Such a request goes to its coordinators in slices, and meanwhile takes about sixty times the size of its
//! body. In a burst, further ones wait here, before they are decoded. A small request never waits.
//!
//! Invariant: one `Timer::SlicedQueue` is pending while the queue has requests. It looks for room, so a
//! request need not report its end.

use std::collections::VecDeque;

use bytes::BytesMut;
use protocol::Mono;

use super::table::{self, Handler};
use super::waiting::{Wait, Waiting};
use super::{Cx, Outcome, read_only};
use crate::messages::ids::RequestRef;
use crate::messages::timer::Timer;
use crate::node::{ListenerKind, Node};

/// The largest body of a small request, for each of `Slices::inline_entries_count`. By default that is 1 KB.
const SMALL_SIZE_PER_ENTRY: usize = 2;
/// The bodies of the requests in progress, in the same unit. By default that is 256 KB.
const STARTED_SIZE_PER_ENTRY: usize = 512;
/// So many requests may be in progress whatever their size, or one huge request would hold back all others.
const STARTED_COUNT_MIN: usize = 4;
/// How long a request counts. A coordinator that does not respond must not hold back the requests for others.
const COUNTED_MS: i64 = 1_000;
const POLL_MS: i64 = 1;

#[derive(Default)]
pub struct SlicedQueue {
    /// Some may be complete.
    started: Vec<Started>,
    started_size: usize,
    /// Some may have lost their connections.
    queued: VecDeque<RequestRef>,
}

struct Started {
    request: RequestRef,
    size: usize,
    counts_until: Mono,
}

/// Starts a request that has arrived, or queues it.
pub fn start(cx: &mut Cx<'_>, handler: fn(&mut Cx<'_>, BytesMut) -> Outcome, body: BytesMut) -> Outcome {
    if body.len() <= cx.node.identity.slices.inline_entries_count * SMALL_SIZE_PER_ENTRY {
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

/// Starts a large request for which there is room.
pub fn resume(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Handler::Sliced(handler) = table::by(cx.head.key, ListenerKind::Broker) else {
        return Outcome::NO_RESULT;
    };
    let queue = &mut cx.waiting.sliced;
    let counts_until = cx.now.mono.after_ms(COUNTED_MS);
    queue.started.push(Started { request: cx.request, size: body.len(), counts_until });
    queue.started_size += body.len();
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

fn has_room(now: Mono, node: &Node, waiting: &mut Waiting) -> bool {
    let size_max = node.identity.slices.inline_entries_count * STARTED_SIZE_PER_ENTRY;
    if waiting.sliced.started_size > size_max {
        let mut started = std::mem::take(&mut waiting.sliced.started);
        started.retain(|it| now < it.counts_until && waiting.has(it.request));
        waiting.sliced.started_size = started.iter().map(|it| it.size).sum();
        waiting.sliced.started = started;
    }
    waiting.sliced.started_size <= size_max || waiting.sliced.started.len() < STARTED_COUNT_MIN
}
