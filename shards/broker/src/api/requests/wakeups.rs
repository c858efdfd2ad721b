//! Events for more pending requests than a turn can resume, as when one record wakes thousands of consumers.
//!
//! The surplus waits in one queue, and is delivered in steps (`budget.rs`). To its request, such an event is
//! like a message from another shard that is still in flight.
//!
//! Invariant: the queue has a step in `Node::steps` exactly while it is not empty.

use super::Requests;
use crate::api::waiting::{Wait, Wake};
use crate::messages::ids::{PartitionKey, RequestRef, RequesterKind};
use crate::messages::job::ValidatedBatch;
use crate::messages::partition::{NewRecords, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::partition::Responses;
use crate::turn::Turn;

/// A woken fetch with its response, or a batch with its write, costs as much as this many entries.
const WAKEUP_ENTRIES_COUNT: usize = 4;

/// A deferred event.
pub(super) enum Wakeup {
    /// The watch of the entry at this index has fired.
    Fired(u32),
    /// The partition with this index in the fetch's session has changed.
    IdlePartition {
        session: i32,
        index: u32,
        key: PartitionKey,
    },
    /// The result of the entry at this index.
    Result(u32, Box<ShardResponse>),
    Validated(Box<ValidatedBatch>),
}

impl Requests {
    /// The watch of a pending fetch has fired.
    #[inline]
    pub fn on_watch_fired(&mut self, turn: &mut Turn<'_>, request: RequestRef, row: u32) {
        if self.has_woken_many(turn.node) && !self.is_follower_fetch(request) {
            return self.defer(turn.node, request, Wakeup::Fired(row));
        }
        self.wake(turn, request, Wake::Fired(row));
    }

    /// An idle partition of a fetch session has changed.
    pub fn wake_idle_partition(&mut self, turn: &mut Turn<'_>, id: i32, index: u32) {
        let Some(session) = self.shared.fetch_sessions.get(id) else { return };
        if session.follower_state.is_some() {
            self.shared.waiting.woken_fetches.extend(session.on_watch_fired(index));
        } else if let (Some(key), Some(request)) = (session.wake(index), session.pending) {
            if self.has_woken_many(turn.node) {
                return self.defer(turn.node, request, Wakeup::IdlePartition { session: id, index, key });
            }
            self.wake(turn, request, Wake::IdlePartitionWoken(index, key));
        }
    }

    /// Dispatches the batches that a job has validated. Their connection starts no request until the last
    /// one has gone to its owner, so its Produces append in order.
    pub fn on_validated(&mut self, turn: &mut Turn<'_>, batches: Vec<ValidatedBatch>) {
        let is_wide = batches.len() * WAKEUP_ENTRIES_COUNT > turn.node.identity.slices.inline_entries_count;
        for batch in batches {
            if is_wide {
                self.defer(turn.node, batch.request, Wakeup::Validated(Box::new(batch)));
            } else {
                self.wake(turn, batch.request, Wake::Validated(Box::new(batch)));
            }
        }
    }

    /// Takes the surplus out of many results, as when the Produces of a partition time out together. The
    /// result of a fetch stays, since its watch must not overtake it.
    #[cold]
    pub fn defer_results(&mut self, node: &mut Node, responses: &mut Responses) {
        let inline_count = node.identity.slices.inline_entries_count / WAKEUP_ENTRIES_COUNT;
        for (requester, response) in responses.split_off(inline_count) {
            match (requester.kind, &response) {
                (
                    RequesterKind::Client { conn, sequence },
                    ShardResponse::Produce { .. } | ShardResponse::WriteMarker(..),
                ) if requester.core == node.core => {
                    let result = Wakeup::Result(requester.row, Box::new(response));
                    self.defer(node, RequestRef { conn, sequence }, result);
                }
                _ => responses.push((requester, response)),
            }
        }
    }

    /// Lets the fetches that are about to be woken read these records without asking their owner.
    #[inline]
    pub fn offer_new_records(&mut self, records: Option<Box<NewRecords>>) {
        if records.is_some() {
            self.shared.fetch_sessions.idle.set_new_records(records);
        }
    }

    /// Drops the offered records, unless deferred fetches may still want them.
    #[inline]
    pub fn maybe_drop_new_records(&mut self) {
        if self.wakeups.is_empty() {
            self.shared.fetch_sessions.idle.set_new_records(None);
        }
    }

    /// One step: delivers the oldest deferred events.
    pub fn continue_wakeups(&mut self, turn: &mut Turn<'_>) {
        turn.node.metrics.deferred.wakeup_steps += 1;
        let count = self.wakeups.len().min(turn.node.identity.slices.step_count);
        let due = Vec::from_iter(self.wakeups.drain(..count));
        if self.wakeups.is_empty() {
            self.wakeups.shrink_to_fit();
        } else {
            turn.node.steps.push_back(Timer::Wakeups);
        }
        for (request, wakeup) in due {
            match wakeup {
                Wakeup::Fired(row) => self.wake(turn, request, Wake::Fired(row)),
                Wakeup::IdlePartition { session, index, key } => {
                    // A fetch that has lost its session meanwhile can read no further partition of it.
                    let pending = self.shared.fetch_sessions.get(session).and_then(|it| it.pending);
                    let is_current = pending == Some(request);
                    let wake = if is_current { Wake::IdlePartitionWoken(index, key) } else { Wake::Expedite };
                    self.wake(turn, request, wake);
                }
                Wakeup::Result(row, response) => self.on_response(turn, request, row, *response),
                Wakeup::Validated(batch) => self.wake(turn, request, Wake::Validated(batch)),
            }
        }
        self.maybe_drop_new_records();
    }

    #[inline]
    fn has_woken_many(&self, node: &Node) -> bool {
        self.shared.waiting.woken_fetches.len() * WAKEUP_ENTRIES_COUNT
            >= node.identity.slices.inline_entries_count
    }

    /// A follower never waits behind consumers, since `acks=all` waits for it.
    #[cold]
    fn is_follower_fetch(&self, request: RequestRef) -> bool {
        matches!(self.shared.waiting.get(request), Some(Wait::Fetch(fetch)) if fetch.is_from_follower())
    }

    #[inline(never)]
    fn defer(&mut self, node: &mut Node, request: RequestRef, wakeup: Wakeup) {
        if self.wakeups.is_empty() {
            node.steps.push_back(Timer::Wakeups);
        }
        self.wakeups.push_back((request, wakeup));
    }
}
