//! A fetch of thousands of partitions asks their owners in steps (`budget.rs`).
//!
//! An entry that waits for its step is like one whose owner is another shard: it is missing, and the fetch
//! does not complete without it. A pipelined fetch is never split, since the offsets of later ones would
//! overtake its own.
//!
//! Once the results are final, further steps record them in its session and cancel its watches. Only the
//! encoding is left to the last one.

use super::wait::{FetchWait, Stage};
use super::{drop_watches, fetch_partition, proceed, response};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::timer::Timer;

#[cold]
pub(super) fn begin(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    let last = fetch.entries.iter().rposition(|entry| entry.result.is_none());
    fetch.wakes.entries_end = last.map_or(0, |last| last as u32 + 1);
    cx.node.steps.push_back(Timer::WideFetch(cx.request));
}

/// A follower's window is decided together with its session.
#[cold]
pub(super) fn must_record(fetch: &FetchWait) -> bool {
    fetch.stage != Stage::Recorded && !fetch.pipelining.uses_window()
}

#[cold]
pub(super) fn begin_recording(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    fetch.stage = Stage::Recording;
    fetch.wakes.next_entry = 0;
    cx.node.steps.push_back(Timer::WideFetch(cx.request));
    cx.wait(Wait::Fetch(fetch))
}

pub fn step(cx: &mut Cx<'_>, fetch: Box<FetchWait>) -> Outcome {
    cx.node.metrics.deferred.wide_fetch_steps += 1;
    match fetch.stage {
        Stage::Waiting => ask_next(cx, fetch),
        Stage::Recording => record_next(cx, fetch),
        // The remaining entries have failed for a stuck shard.
        _ => cx.wait(Wait::Fetch(fetch)),
    }
}

fn record_next(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    let from = fetch.wakes.next_entry as usize;
    let end = fetch.entries.len().min(from + cx.node.identity.slices.step_count);
    if fetch.session.id != 0 {
        response::update_session(cx, &mut fetch, from..end);
    }
    let entries = &mut fetch.entries[from..end];
    drop_watches(cx.node, cx.partitions, cx.fetch_sessions, cx.request, entries, cx.effects);
    for entry in entries {
        entry.watching = false;
        entry.has_waiter = false;
    }
    if end == fetch.entries.len() {
        fetch.stage = Stage::Recorded;
        return proceed(cx, fetch);
    }
    fetch.wakes.next_entry = end as u32;
    cx.node.steps.push_back(Timer::WideFetch(cx.request));
    cx.wait(Wait::Fetch(fetch))
}

/// Asks the owners of the next entries.
fn ask_next(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    let from = fetch.wakes.next_entry;
    let end = fetch.wakes.entries_end.min(from + cx.node.identity.slices.step_count as u32);
    for index in from..end {
        if fetch.entries[index as usize].result.is_none() {
            fetch_partition(cx, &mut fetch, index, true);
        }
    }
    fetch.wakes.next_entry = end;
    if end < fetch.wakes.entries_end {
        cx.node.steps.push_back(Timer::WideFetch(cx.request));
    }
    proceed(cx, fetch)
}
