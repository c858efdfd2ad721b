//! The follower's side of pipelined replication. `api/fetch/pipeline.rs` has the leader's.
//!
//! The fetcher offers it in its ordinary fetches. Once a response has a window, it keeps that many fetches in
//! flight, and sends one more for each response that it has written. These only acknowledge records. For any
//! other change it asks the leader to close the window, and goes on with ordinary fetches.
//!
//! Invariants:
//! - A fetch offset has only written records before it, although later ones may be in flight to the disk.
//! - Records are appended only in the leader epoch of the session, and only where the previous ones ended.
//! - The session keeps its partitions and their leader epochs while the pipeline lasts.
//! - The responses after the one that closes the window are ignored: they have no partitions. So are those
//!   after a failure, since a new session follows. A fetch that reaches a new connection finds no window.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use protocol::client::fetch::{FetchRequest, PartitionData};
use protocol::{Mono, Offset};

use super::{APPEND_WAIT_MS_MAX, BRIEF_WAIT_MS_MAX, Fetcher, Purpose, Sibling};
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::window::FETCHES_COUNT_MAX;
use crate::replicas::Backoff;
use crate::turn::Turn;

/// For this long after a pipeline, the size of a response says nothing about a partition's weight. It has the
/// records of a whole round trip, where the next pipeline's responses will have a few.
const UNWEIGHED_MS: i64 = 1_000;
/// A move to the sibling ends both pipelines, so partitions move together, at most this often.
const MOVE_INTERVAL_MS: i64 = 10_000;

#[derive(Default)]
pub(in crate::replicas) struct Pipeline {
    /// The fetches in flight and the responses that are not written yet should add up to this.
    pub window: usize,
    in_flight: VecDeque<Token>,
    /// The appends in flight, in the order of their responses.
    writes: VecDeque<Write>,
    /// When a whole response was last written. Until then the writes of the next one waited behind it.
    progressed_at: Mono,
    received_count: u64,
    acknowledged_count: u64,
    phase: Phase,
}

struct Write {
    /// The count of responses before its own.
    response: u64,
    since: Mono,
    key: PartitionKey,
    end: Offset,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Phase {
    #[default]
    Running,
    MustEnd,
    /// The leader was asked to close the window.
    Ending,
}

impl Pipeline {
    /// Responses come in order, but a request that cannot be sent fails at once.
    pub fn awaits(&self, token: Token, has_failed: bool) -> bool {
        self.in_flight.front() == Some(&token) || (has_failed && self.in_flight.contains(&token))
    }

    /// Whether the next response has only new records. The first two have the backlog of a round trip.
    pub fn is_settled(&self) -> bool {
        self.received_count > 1
    }

    pub fn end_soon(&mut self) {
        self.phase = self.phase.max(Phase::MustEnd);
    }

    /// Returns whether the window is still open.
    pub fn on_response(&mut self, window: i32) -> bool {
        self.in_flight.pop_front();
        self.received_count += 1;
        self.window = (window.max(0) as usize).min(FETCHES_COUNT_MAX);
        self.window > 1
    }

    /// Follows the append of an entry's records. If the log does not end where the leader says, the leader
    /// would not send the rest again.
    #[inline(never)]
    pub fn add_write(&mut self, turn: &mut Turn<'_>, key: PartitionKey, entry: &PartitionData<'_>) {
        let end = turn.partitions.table.write_progress(key).map_or(Offset::ZERO, |progress| progress.end);
        if end.0 != entry.end_offset {
            self.end_soon();
        }
        self.writes.push_back(Write { response: self.received_count, since: turn.now.mono, key, end });
    }

    /// Removes the writes that are complete. A failed one ends the pipeline, since the leader would not send
    /// its records again.
    fn remove_written(&mut self, turn: &mut Turn<'_>) {
        let written_count = self.written_count();
        while let Some(write) = self.writes.front() {
            match turn.partitions.table.write_progress(write.key).filter(|progress| write.end <= progress.end)
            {
                Some(progress) if write.end <= progress.start => {
                    self.writes.pop_front();
                    continue;
                }
                Some(_) => {}
                None => self.end_soon(),
            }
            break;
        }
        if self.written_count() > written_count {
            self.progressed_at = turn.now.mono;
        }
    }

    /// When a write is overdue.
    fn deadline_of(&self, write: &Write) -> Mono {
        write.since.max(self.progressed_at).after_ms(APPEND_WAIT_MS_MAX)
    }

    /// The count of responses before the first that is not written.
    fn written_count(&self) -> u64 {
        self.writes.front().map_or(self.received_count, |write| write.response)
    }

    fn needs_fetch(&self) -> bool {
        let unwritten_count = (self.received_count - self.written_count()) as usize;
        match self.phase {
            Phase::MustEnd => true,
            Phase::Running if self.in_flight.len() + unwritten_count < self.window => true,
            Phase::Running | Phase::Ending => self.acknowledged_count < self.written_count(),
        }
    }
}

impl Fetcher {
    /// Whether the next fetches can be expected to do nothing but acknowledge records. The catch-up fetcher
    /// says so too, to get larger responses, but no leader gives it a window.
    pub(super) fn may_pipeline(&self, turn: &Turn<'_>, wait_ms_max: i64) -> bool {
        let config = &turn.node.identity.config;
        // With other values the operator wants the leader to gather records, or not to wait at all.
        let is_prompt =
            config.fixed.replica_fetch_min_bytes == 1 && config.fixed.replica_fetch_wait_max_ms > 0;
        config.own.pipelines_replication
            && is_prompt
            && wait_ms_max > BRIEF_WAIT_MS_MAX
            && self.misplaced.is_empty()
            && self.leaving.is_empty()
            && self.out_of_range.is_empty()
    }

    /// Returns to ordinary fetches, which first wait for the writes in flight that are not overdue.
    pub(super) fn end_pipeline(&mut self, turn: &mut Turn<'_>) {
        let (Some(pipeline), now) = (self.pipeline.take(), turn.now.mono) else { return };
        self.weighs_from = now.after_ms(UNWEIGHED_MS);
        self.append_deadline = now;
        if self.moves_from.after_ms(MOVE_INTERVAL_MS) <= now {
            self.moves_from = self.weighs_from;
        }
        for write @ &Write { key, end, .. } in &pipeline.writes {
            let Some(state) = self.partitions.get_mut(&key) else { continue };
            state.mark_dirty(key, &mut self.dirty);
            let is_written = turn.partitions.table.write_progress(key).is_some_and(|it| end <= it.start);
            if self.append_deadline <= now && !is_written && !self.paused.contains(&key) {
                self.append_deadline = pipeline.deadline_of(write);
                self.paused.extend((self.append_deadline <= now).then_some(key));
            }
        }
    }

    /// Sends the pipelined fetches that are due. Breaks with the time to call again, unless the pipeline has
    /// ended.
    #[inline(never)]
    pub(super) fn advance_pipeline(
        &mut self,
        turn: &mut Turn<'_>,
        wait_ms_max: i64,
        sibling: Sibling,
    ) -> ControlFlow<Option<Mono>> {
        let now = turn.now.mono;
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.retain(|key| !self.update_written_position(turn, *key, sibling));
        self.dirty = dirty;
        let is_steady = self.dirty.is_empty() && self.may_pipeline(turn, wait_ms_max);
        let peer = self.peer();
        let Some(pipeline) = &mut self.pipeline else { return ControlFlow::Continue(()) };
        pipeline.remove_written(turn);
        let append_deadline = pipeline.writes.front().map(|it| pipeline.deadline_of(it));
        let deadline = append_deadline.into_iter().chain(self.backing_off.first().map(|it| it.0)).min();
        if !is_steady || deadline.is_some_and(|deadline| deadline <= now) {
            pipeline.end_soon();
        }
        if pipeline.phase != Phase::Running && pipeline.in_flight.is_empty() {
            self.end_pipeline(turn);
            return ControlFlow::Continue(());
        }
        while pipeline.needs_fetch() {
            let wait_ms = if pipeline.phase == Phase::Running {
                let wait_ms = turn.node.identity.config.fixed.replica_fetch_wait_max_ms;
                turn.partitions.fetch_wait_ms(now, wait_ms)
            } else {
                pipeline.phase = Phase::Ending;
                0
            };
            let Some(request) = self.session.request(turn.node, wait_ms) else { break };
            self.session.advance();
            let written_count = (pipeline.written_count() - pipeline.acknowledged_count) as i32;
            pipeline.acknowledged_count = pipeline.written_count();
            let request = FetchRequest { written_count, ..request };
            pipeline.in_flight.push_back(super::send(turn, peer.clone(), &request));
        }
        assert!(pipeline.in_flight.len() <= FETCHES_COUNT_MAX + 1, "only a closing fetch exceeds the window");
        ControlFlow::Break(deadline.filter(|_| pipeline.phase == Phase::Running))
    }

    /// Gives the session the offset up to which a partition is written. Returns false if the partition needs
    /// an ordinary fetch.
    fn update_written_position(&mut self, turn: &mut Turn<'_>, key: PartitionKey, sibling: Sibling) -> bool {
        let now = turn.now.mono;
        let (Some(sent), Some(state)) = (self.session.position(key), self.partitions.get_mut(&key)) else {
            return false;
        };
        let position = turn.partitions.table.written_position(turn.now, turn.node, key);
        let Some(position) = position.filter(|it| it.leader_epoch == sent.leader_epoch) else { return false };
        if position.offset > sent.offset {
            state.sent = Some(position);
            state.was_served = false;
            state.backoff = Backoff::default();
        }
        // With `flush.messages`, the written offset falls back while a sync is in flight.
        if position.offset >= sent.offset {
            self.session.set(key, Some(position));
        } else if turn.partitions.table.write_progress(key).is_none_or(|progress| progress.end < sent.offset)
        {
            return false;
        }
        let needs_ordinary_fetch = now < state.backoff.until
            || (state.behind_hw.is_some() && turn.partitions.table.is_catching_up(now, key));
        state.is_dirty = needs_ordinary_fetch;
        let is_bulk = matches!(self.purpose, Purpose::Bulk);
        if state.weight.is_heavy(now) != is_bulk && sibling != Sibling::Absent && self.moves_from <= now {
            let misplaced = self.partitions.iter().filter(|(_, it)| it.weight.is_heavy(now) != is_bulk);
            self.misplaced.extend(misplaced.map(|(key, _)| key));
            self.moves_from = now.after_ms(MOVE_INTERVAL_MS);
        }
        !needs_ordinary_fetch
    }
}
