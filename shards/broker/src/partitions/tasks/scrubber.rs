//! Scrubbing: a rate-limited check of the closed segments of leaders and followers.
//!
//! A periodic round queues the logs whose pass is due. The shard scrubs one log at a time, the one checked
//! longest ago first, in jobs of about a megabyte. Corruption becomes a hole, which `repair` refills.
//!
//! Invariants:
//! - A shard has at most one job in flight or one timer set, and neither while no pass is due.
//! - A job is an operation on its partition, so a move or deletion waits for it. No job starts while one of
//!   those or a truncation is pending.
//! - Produce requests may wait for a truncation, so it abandons a job, which may be queued behind long ones.
//!   It waits only for the jobs that rewrite or mark corrupt batches.
//! - Retention and compaction do not wait. A result counts only if its segment is still in place.
//! - A checkpoint that cannot be read or written never stops a pass.
//! - No error fails a log dir: a bad sector that no client reads must not stop a serving broker.

use std::collections::BTreeSet;

use protocol::{Map, Mono, Now, Timestamp};
use storage::SegmentId;
use storage::jobs::hole_marks;
use storage::jobs::scrub::{self, Checked, Corruption};
use storage::log::Hole;
use storage::scrub::{Progress, ScrubRange};

use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult, ScrubStep};
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::metrics::ScrubCounts;
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::failures::maybe_check_files;
use crate::partitions::partition::events::hole_fields;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::state::Entry;

const CHECKPOINT_INTERVAL_MS: i64 = 10_000;
/// Every job counts as at least this many bytes, so that the rate also bounds small reads.
const JOB_BYTES_MIN: u64 = 16 << 10;

#[derive(Default)]
pub struct Scrubber {
    /// The logs whose checkpoint has been read.
    logs: Map<PartitionKey, LogState>,
    /// The logs with a pass due, by the end of their last pass. Unread checkpoints come first.
    queue: BTreeSet<(Option<Timestamp>, PartitionKey)>,
    /// A job is in flight, or the timer is set.
    is_running: bool,
    /// The job in flight, unless it rewrites or marks corrupt batches.
    abandonable: Option<(PartitionKey, Token)>,
    counts: ScrubCounts,
}

struct LogState {
    progress: Progress,
    /// The file in which the cursor is known to be a batch boundary.
    segment: Option<SegmentId>,
    checkpoint_at: Mono,
}

impl Scrubber {
    pub fn counts(&self) -> ScrubCounts {
        ScrubCounts { pending_logs: self.queue.len() as u64, ..self.counts }
    }

    /// The partition is no longer assigned to this broker.
    pub fn forget(&mut self, key: PartitionKey) {
        self.dequeue(key);
        self.logs.remove(&key);
    }

    /// Lets a truncation of the log begin before the job in flight has ended. Its result is ignored.
    pub fn abandon_job(&mut self, table: &mut Table, key: PartitionKey) {
        if let Some((_, token)) = self.abandonable.take_if(|(other, _)| *other == key) {
            table.end(token);
        }
    }

    /// Queues a log if its pass is due or was interrupted.
    pub(super) fn visit(&mut self, table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
        let Some(partition) = ready(&mut table.entries, key) else { return };
        let is_due = match self.logs.get_mut(&key) {
            Some(LogState { progress, .. }) => {
                // A time in the future is from a wrong clock, and must not postpone the pass.
                let age_ms = now.wall.0.saturating_sub(progress.completed_at.0);
                let is_recent = progress.completed_at != Timestamp::NONE
                    && (0..node.identity.shared.scrub.interval_ms).contains(&age_ms);
                if progress.cursor.is_none() && !is_recent {
                    progress.cursor = partition.log.begin_scrub();
                }
                progress.cursor.is_some()
            }
            None => partition.log.segments_count() > 1,
        };
        if is_due {
            self.queue.insert(self.queue_entry(key));
            if !std::mem::replace(&mut self.is_running, true) {
                node.timers.insert(node.identity.shared.scrub.charge(now.mono, 0), Timer::Scrub);
            }
        }
    }

    /// Takes the next step for the first log of the queue.
    pub fn on_timer(&mut self, cx: &mut Cx<'_>, table: &mut Table) {
        let Some(&(_, key)) = self.queue.first() else {
            self.is_running = false;
            return;
        };
        let Some(partition) = ready(&mut table.entries, key) else {
            // The next round queues the log again.
            self.queue.pop_first();
            return cx.node.steps.push_back(Timer::Scrub);
        };
        let dir = partition.log.dir().to_owned();
        let Some(state) = self.logs.get_mut(&key) else {
            return self
                .start(cx, table, key, move |disk| ScrubStep::Loaded(io_result(scrub::load(disk, &dir))));
        };
        let progress = state.progress;
        let Some(range) = progress.cursor.and_then(|cursor| partition.log.scrub_range(cursor)) else {
            state.progress = Progress { completed_at: cx.now.wall, cursor: None };
            self.queue.pop_first();
            self.counts.passes += 1;
            return self.save(cx, table, key, None);
        };
        if state.checkpoint_at <= cx.now.mono {
            return self.save(cx, table, key, None);
        }
        self.check(cx, table, key, ScrubRange { may_rewrite: false, ..range });
    }

    fn check(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, range: ScrubRange) {
        let is_trusted = self.logs.get(&key).is_some_and(|it| it.segment == Some(range.segment));
        let may_rewrite = range.may_rewrite;
        self.start(cx, table, key, move |disk| {
            let result = io_result(scrub::check(disk, &range, is_trusted));
            ScrubStep::Checked(range, result)
        });
        self.abandonable.take_if(|_| may_rewrite);
    }

    /// Starts a job that writes the log's checkpoint, after the mark of a new hole.
    fn save(&mut self, cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, hole: Option<Hole>) {
        let dir = table.get(key).expect("the caller has found it ready").log.dir().to_owned();
        let state = self.logs.get_mut(&key).expect("a pass has begun");
        // At a low rate the pause after this job is long, and the next job must still be a check.
        state.checkpoint_at = Mono::NEVER;
        let progress = state.progress;
        self.start(cx, table, key, move |disk| {
            let marked = hole.map_or(Ok(()), |hole| hole_marks::add(disk, &dir, &hole));
            ScrubStep::Saved(io_result(marked.and_then(|()| scrub::save(disk, &dir, progress))))
        });
        self.abandonable.take_if(|_| hole.is_some());
    }

    /// Advances the cursor. Returns a new hole.
    fn on_checked(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        range: &ScrubRange,
        result: IoResult<Checked>,
    ) -> Option<Hole> {
        let partition = ready(&mut table.entries, key).filter(|it| it.log.is_in_place(range.segment));
        let Some(partition) = partition else {
            self.dequeue(key);
            return None;
        };
        let state = self.logs.get_mut(&key)?;
        state.checkpoint_at = state.checkpoint_at.min(cx.now.mono.after_ms(CHECKPOINT_INTERVAL_MS));
        let checked = match result {
            Ok(checked) => checked,
            Err(failure) => {
                self.counts.errors += 1;
                let (level, message) = if matches!(failure, IoFailure::Full(_)) {
                    self.dequeue(key);
                    (Level::Warn, "failed to scrub a segment for lack of a resource; retrying")
                } else {
                    state.progress.cursor = Some(range.end());
                    (Level::Error, "failed to scrub a segment; skipping it until the next pass")
                };
                cx.node.log_limiter.log(cx.now.mono, cx.effects, level, message, || {
                    vec![partition.name_field(), ("segment", range.segment.base.to_string()), failure.field()]
                });
                return None;
            }
        };
        state.progress.cursor = Some(checked.cursor);
        state.segment = Some(range.segment);
        match checked.corruption? {
            Corruption::Rewritten(hole) => {
                self.counts.corrupt_ranges += 1;
                let message = "found corrupt batches on the disk; rewrote them from the page cache";
                cx.node
                    .log_limiter
                    .log(cx.now.mono, cx.effects, Level::Warn, message, || hole_fields(partition, &hole));
                None
            }
            Corruption::Lost(hole) => {
                // Its records are deleted, or a fetch has found it meanwhile.
                if !partition.log.mark_hole(hole) {
                    return None;
                }
                partition.log.mark_unchecked(range.segment);
                self.counts.corrupt_ranges += 1;
                let message = "found corrupt batches; fetches of these offsets fail";
                cx.node
                    .log_limiter
                    .log(cx.now.mono, cx.effects, Level::Error, message, || hole_fields(partition, &hole));
                Some(hole)
            }
        }
    }

    fn queue_entry(&self, key: PartitionKey) -> (Option<Timestamp>, PartitionKey) {
        (self.logs.get(&key).map(|state| state.progress.completed_at), key)
    }

    fn dequeue(&mut self, key: PartitionKey) {
        self.queue.remove(&self.queue_entry(key));
    }

    /// A job of the scrubber has ended.
    pub fn on_scrubbed(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, step: ScrubStep) {
        self.abandonable = None;
        let Some((key, _)) = table.end(token) else {
            return cx
                .node
                .timers
                .insert(cx.node.identity.shared.scrub.charge(cx.now.mono, JOB_BYTES_MIN), Timer::Scrub);
        };
        let mut read_bytes = 0;
        let mut hole = None;
        let mut warning = None;
        match step {
            ScrubStep::Loaded(result) if table.get(key).is_some() => {
                warning = result.err().map(|it| ("failed to read scrub-checkpoint; starting a new pass", it));
                let progress = result.unwrap_or(Progress::NONE);
                self.dequeue(key);
                self.logs.insert(key, LogState { progress, segment: None, checkpoint_at: Mono::NEVER });
                self.visit(table, cx.now, cx.node, key);
            }
            ScrubStep::Loaded(_) => {}
            ScrubStep::Saved(result) => {
                warning =
                    result.err().map(|it| ("failed to write scrub-checkpoint; scrubbing continues", it));
            }
            ScrubStep::Checked(range, Ok(Checked { corruption: Some(_), .. }))
                if !range.may_rewrite
                    && ready(&mut table.entries, key).is_some_and(|it| it.log.is_in_place(range.segment)) =>
            {
                return self.check(cx, table, key, ScrubRange { may_rewrite: true, ..range });
            }
            ScrubStep::Checked(range, result) => {
                read_bytes = result.map_or(0, |checked| checked.read_bytes);
                self.counts.bytes += read_bytes;
                hole = self.on_checked(cx, table, key, &range, result);
                if matches!(result, Err(IoFailure::NotFound))
                    && table.get(key).is_some_and(|it| it.log.is_in_place(range.segment))
                {
                    maybe_check_files(cx, table, key, None);
                }
            }
        }
        if let Some(((message, failure), partition)) = warning.zip(table.get(key)) {
            let fields = || vec![partition.name_field(), failure.field()];
            cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Warn, message, fields);
        }
        let next_at = cx.node.identity.shared.scrub.charge(cx.now.mono, read_bytes.max(JOB_BYTES_MIN));
        let allowed_at =
            cx.node.charge_background(cx.now.mono, table.dir_of_log(key), Background::Other, read_bytes);
        if hole.is_some() {
            self.save(cx, table, key, hole);
            table.notices.push(Notice::HolesChanged(key));
        } else {
            cx.node.timers.insert(next_at.max(allowed_at), Timer::Scrub);
        }
        table.notices.push(Notice::OperationEnded(key));
    }

    fn start(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        job: impl FnOnce(&dyn storage::Disk) -> ScrubStep + Send + 'static,
    ) {
        let token = table.begin(cx.node, key, Operation::Scrub);
        self.abandonable = Some((key, token));
        cx.effects.dir_job(JobQueue::Long, table.dir_of_log(key), move |disk| {
            JobResult::Scrubbed(token, Box::new(job(disk)))
        });
    }
}

/// A partition on which a job may start.
fn ready(entries: &mut Map<PartitionKey, Entry>, key: PartitionKey) -> Option<&mut Partition> {
    let partition = entries.get_mut(&key).and_then(Entry::open);
    partition.filter(|it| it.role != Role::Offline && !it.log.is_held() && it.following.truncation.is_none())
}
