//! A fetch of thousands of partitions asks their owners in steps (`budget.rs`).
//!
//! An entry that waits for its step is like one whose owner is another shard: it is missing, and the fetch
//! does not complete without it.

use super::wait::{FetchWait, Stage};
use super::{fetch_partition, proceed};
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::messages::timer::Timer;

/// A follower's incremental fetch is not split, since `acks=all` waits for its offsets, unless it would bring
/// many stale replicas up to date. A pipelined one never is: later offsets would overtake its own.
#[cold]
pub(super) fn may_split(cx: &Cx<'_>, fetch: &FetchWait) -> bool {
    let is_new = !fetch.session.is_incremental || !cx.partitions.table.stale.is_empty();
    !fetch.is_from_follower() || (is_new && !fetch.pipelining.is_on())
}

#[cold]
pub(super) fn begin(cx: &mut Cx<'_>, fetch: &mut FetchWait) {
    let last = fetch.entries.iter().rposition(|entry| entry.result.is_none());
    fetch.wakes.entries_end = last.map_or(0, |last| last as u32 + 1);
    cx.node.steps.push_back(Timer::WideFetch(cx.request));
}

/// Asks the owners of the next entries.
pub fn step(cx: &mut Cx<'_>, mut fetch: Box<FetchWait>) -> Outcome {
    // The remaining entries have failed for a stuck shard.
    if fetch.stage != Stage::Waiting {
        return cx.wait(Wait::Fetch(fetch));
    }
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
