//! A fetch of thousands of partitions asks their owners in steps (`budget.rs`).
//!
//! An entry that waits for its step is like one whose owner is another shard: it is missing, and the fetch
//! does not complete without it. A pipelined fetch is never split, since the offsets of later ones would
//! overtake its own.
//!
//! Once the results are final, further steps record them in its session and cancel its watches. Only the
//! encoding is left to the last one.
//!
//! A fetch keeps its entries between steps, even if it may not wait for records, and they are many times the
//! size of its request. So while the fetches in steps use much memory, further ones run inline.

use super::wait::{FetchEntry, FetchWait, Stage};
use super::{drop_watches, fetch_partition, proceed, response};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::timer::Timer;

/// The memory for the entries and topics of a shard's fetches in steps. One more fetch may exceed it.
const STEPPING_SIZE_MAX: usize = 32 << 20;

/// Whether another fetch may take steps.
#[cold]
pub(super) fn has_room(cx: &Cx<'_>) -> bool {
    let sizes = cx.node.steps.iter().filter_map(|step| {
        let Timer::WideFetch(request) = step else { return None };
        match cx.waiting.get(*request)? {
            Wait::Listed(listed) => Some(entries_size(&listed.fetch) + listed.topics_size()),
            Wait::Fetch(fetch) => Some(entries_size(fetch)),
            _ => None,
        }
    });
    sizes.sum::<usize>() <= STEPPING_SIZE_MAX
}

fn entries_size(fetch: &FetchWait) -> usize {
    fetch.entries.capacity() * size_of::<FetchEntry>()
}

#[cold]
pub(super) fn begin(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    let last = fetch.entries.iter().rposition(|entry| entry.result.is_none());
    fetch.wakes.entries_end = last.map_or(0, |last| last as u32 + 1);
    cx.node.steps.push_back(Timer::WideFetch(cx.request));
}

/// A follower's window is decided together with its session.
#[cold]
pub(super) fn records_in_steps(cx: &Cx<'_>, fetch: &FetchWait) -> bool {
    fetch.stage != Stage::Recorded && !fetch.pipelining.uses_window() && has_room(cx)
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
