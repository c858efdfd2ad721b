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

use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult, ScrubStep};
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::metrics::ScrubCounts;
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::partition::{Partition, Role};
use crate::partitions::{Operation, Partitions, hole_fields};

const CHECKPOINT_INTERVAL_MS: i64 = 10_000;
/// Every job counts as at least this many bytes, so that the rate also bounds small reads.
const JOB_BYTES_MIN: u64 = 16 << 10;

#[derive(Default)]
pub(in crate::partitions) struct Scrubber {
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
    pub fn abandon_job(partitions: &mut Partitions, key: PartitionKey) {
        if let Some((_, token)) = partitions.scrubber.abandonable.take_if(|(other, _)| *other == key) {
            partitions.end(token);
        }
    }

    /// Queues a log if its pass is due or was interrupted.
    pub(super) fn visit(partitions: &mut Partitions, now: Now, node: &mut Node, key: PartitionKey) {
        let Some(partition) = ready(&mut partitions.entries, key) else { return };
        let scrubber = &mut partitions.scrubber;
        let is_due = match scrubber.logs.get_mut(&key) {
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
            scrubber.queue.insert(scrubber.queue_entry(key));
            if !std::mem::replace(&mut scrubber.is_running, true) {
                node.timers.insert(node.identity.shared.scrub.charge(now.mono, 0), Timer::Scrub);
            }
        }
    }

    /// Takes the next step for the first log of the queue.
    pub(super) fn on_timer(partitions: &mut Partitions, now: Now, node: &mut Node, effects: &mut Effects) {
        let scrubber = &mut partitions.scrubber;
        let Some(&(_, key)) = scrubber.queue.first() else {
            scrubber.is_running = false;
            return;
        };
        let Some(partition) = ready(&mut partitions.entries, key) else {
            // The next round queues the log again.
            scrubber.queue.pop_first();
            return node.timers.insert(now.mono.after_ms(1), Timer::Scrub);
        };
        let dir = partition.log.dir().to_owned();
        let Some(state) = scrubber.logs.get_mut(&key) else {
            return start(partitions, node, key, effects, move |disk| {
                ScrubStep::Loaded(io_result(scrub::load(disk, &dir)))
            });
        };
        let progress = state.progress;
        let Some(range) = progress.cursor.and_then(|cursor| partition.log.scrub_range(cursor)) else {
            state.progress = Progress { completed_at: now.wall, cursor: None };
            scrubber.queue.pop_first();
            scrubber.counts.passes += 1;
            return Self::save(partitions, node, key, None, effects);
        };
        if state.checkpoint_at <= now.mono {
            return Self::save(partitions, node, key, None, effects);
        }
        Self::check(partitions, node, key, ScrubRange { may_rewrite: false, ..range }, effects);
    }

    fn check(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        range: ScrubRange,
        effects: &mut Effects,
    ) {
        let is_trusted =
            partitions.scrubber.logs.get(&key).is_some_and(|it| it.segment == Some(range.segment));
        let may_rewrite = range.may_rewrite;
        start(partitions, node, key, effects, move |disk| {
            let result = io_result(scrub::check(disk, &range, is_trusted));
            ScrubStep::Checked(range, result)
        });
        partitions.scrubber.abandonable.take_if(|_| may_rewrite);
    }

    /// Starts a job that writes the log's checkpoint, after the mark of a new hole.
    fn save(
        partitions: &mut Partitions,
        node: &mut Node,
        key: PartitionKey,
        hole: Option<Hole>,
        effects: &mut Effects,
    ) {
        let dir = partitions.get(key).expect("the caller has found it ready").log.dir().to_owned();
        let state = partitions.scrubber.logs.get_mut(&key).expect("a pass has begun");
        // At a low rate the pause after this job is long, and the next job must still be a check.
        state.checkpoint_at = Mono::NEVER;
        let progress = state.progress;
        start(partitions, node, key, effects, move |disk| {
            let marked = hole.map_or(Ok(()), |hole| hole_marks::add(disk, &dir, &hole));
            ScrubStep::Saved(io_result(marked.and_then(|()| scrub::save(disk, &dir, progress))))
        });
        partitions.scrubber.abandonable.take_if(|_| hole.is_some());
    }

    /// Advances the cursor. Returns a new hole.
    fn on_checked(
        partitions: &mut Partitions,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        range: &ScrubRange,
        result: IoResult<Checked>,
        effects: &mut Effects,
    ) -> Option<Hole> {
        let scrubber = &mut partitions.scrubber;
        let partition = ready(&mut partitions.entries, key).filter(|it| it.log.is_in_place(range.segment));
        let Some(partition) = partition else {
            scrubber.dequeue(key);
            return None;
        };
        let state = scrubber.logs.get_mut(&key)?;
        state.checkpoint_at = state.checkpoint_at.min(now.mono.after_ms(CHECKPOINT_INTERVAL_MS));
        let checked = match result {
            Ok(checked) => checked,
            Err(failure) => {
                scrubber.counts.errors += 1;
                let (level, message) = if matches!(failure, IoFailure::Full(_)) {
                    scrubber.dequeue(key);
                    (Level::Warn, "failed to scrub a segment for lack of a resource; retrying")
                } else {
                    state.progress.cursor = Some(range.end());
                    (Level::Error, "failed to scrub a segment; skipping it until the next pass")
                };
                node.log_limiter.log(now.mono, effects, level, message, || {
                    vec![partition.name_field(), ("segment", range.segment.base.to_string()), failure.field()]
                });
                return None;
            }
        };
        state.progress.cursor = Some(checked.cursor);
        state.segment = Some(range.segment);
        match checked.corruption? {
            Corruption::Rewritten(hole) => {
                scrubber.counts.corrupt_ranges += 1;
                let message = "found corrupt batches on the disk; rewrote them from the page cache";
                node.log_limiter
                    .log(now.mono, effects, Level::Warn, message, || hole_fields(partition, &hole));
                None
            }
            Corruption::Lost(hole) => {
                // Its records are deleted, or a fetch has found it meanwhile.
                if !partition.log.mark_hole(hole) {
                    return None;
                }
                partition.log.mark_unchecked(range.segment);
                scrubber.counts.corrupt_ranges += 1;
                let message = "found corrupt batches; fetches of these offsets fail";
                node.log_limiter
                    .log(now.mono, effects, Level::Error, message, || hole_fields(partition, &hole));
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
}

impl Partitions {
    /// A job of the scrubber has ended.
    pub fn on_scrubbed(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        step: ScrubStep,
        effects: &mut Effects,
    ) {
        self.scrubber.abandonable = None;
        let Some((key, _)) = self.end(token) else {
            return node
                .timers
                .insert(node.identity.shared.scrub.charge(now.mono, JOB_BYTES_MIN), Timer::Scrub);
        };
        let mut read_bytes = 0;
        let mut hole = None;
        let mut warning = None;
        match step {
            ScrubStep::Loaded(result) if self.get(key).is_some() => {
                warning = result.err().map(|it| ("failed to read scrub-checkpoint; starting a new pass", it));
                let progress = result.unwrap_or(Progress::NONE);
                self.scrubber.dequeue(key);
                self.scrubber
                    .logs
                    .insert(key, LogState { progress, segment: None, checkpoint_at: Mono::NEVER });
                Scrubber::visit(self, now, node, key);
            }
            ScrubStep::Loaded(_) => {}
            ScrubStep::Saved(result) => {
                warning =
                    result.err().map(|it| ("failed to write scrub-checkpoint; scrubbing continues", it));
            }
            ScrubStep::Checked(range, Ok(Checked { corruption: Some(_), .. }))
                if !range.may_rewrite
                    && ready(&mut self.entries, key).is_some_and(|it| it.log.is_in_place(range.segment)) =>
            {
                return Scrubber::check(self, node, key, ScrubRange { may_rewrite: true, ..range }, effects);
            }
            ScrubStep::Checked(range, result) => {
                read_bytes = result.map_or(0, |checked| checked.read_bytes);
                self.scrubber.counts.bytes += read_bytes;
                hole = Scrubber::on_checked(self, now, node, key, &range, result, effects);
                if matches!(result, Err(IoFailure::NotFound))
                    && self.get(key).is_some_and(|it| it.log.is_in_place(range.segment))
                {
                    self.maybe_check_files(node, key, None, effects);
                }
            }
        }
        if let Some(((message, failure), partition)) = warning.zip(self.get(key)) {
            let fields = || vec![partition.name_field(), failure.field()];
            node.log_limiter.log(now.mono, effects, Level::Warn, message, fields);
        }
        let next_at = node.identity.shared.scrub.charge(now.mono, read_bytes.max(JOB_BYTES_MIN));
        let allowed_at =
            node.charge_background(now.mono, self.dir_of_log(key), Background::Other, read_bytes);
        if hole.is_some() {
            Scrubber::save(self, node, key, hole, effects);
            self.check_holes(now, node, key, effects);
        } else {
            node.timers.insert(next_at.max(allowed_at), Timer::Scrub);
        }
        self.step(node, key, effects);
    }
}

/// A partition on which a job may start.
fn ready(entries: &mut Map<PartitionKey, Entry>, key: PartitionKey) -> Option<&mut Partition> {
    let partition = entries.get_mut(&key).and_then(Entry::open);
    partition.filter(|it| it.role != Role::Offline && !it.log.is_held() && it.following.truncation.is_none())
}

fn start(
    partitions: &mut Partitions,
    node: &mut Node,
    key: PartitionKey,
    effects: &mut Effects,
    job: impl FnOnce(&dyn storage::Disk) -> ScrubStep + Send + 'static,
) {
    let token = partitions.begin(node, key, Operation::Scrub);
    partitions.scrubber.abandonable = Some((key, token));
    effects.dir_job(JobQueue::Long, partitions.dir_of_log(key), move |disk| {
        JobResult::Scrubbed(token, Box::new(job(disk)))
    });
}
