//! Notices that files of an open log were removed, truncated or replaced from outside, as by a cleanup job.
//!
//! A read or write that finds no file starts a full check of its log. Open files fail neither, so each
//! checkpoint round looks at those of the logs that are not idle. Lost records become holes (`repair`). A
//! file that is still open is written again, since Kafka goes on serving it. Until that succeeds it stays
//! open, and each checkpoint round repeats the full check.
//!
//! Invariant: the log rolls away from a damaged active segment, so that appends go to a file with a name.

use protocol::{Now, Offset};
use storage::SegmentId;
use storage::jobs::missing::{self, Finding, Findings};
use storage::work::OpenSegment;

use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::node::Node;
use crate::partitions::lifecycle::state::Entry;
use crate::partitions::maintenance::Schedule;
use crate::partitions::partition::Role;
use crate::partitions::repair::start::REMOVED;
use crate::partitions::{Operation, Partitions, Retry, hole_fields};

impl Partitions {
    /// Starts the cheap check of these partitions' open files, in one job per log dir.
    pub(super) fn check_open_files(&mut self, keys: &[PartitionKey], effects: &mut Effects) {
        let mut by_dir: Vec<Vec<(PartitionKey, OpenSegment)>> = vec![Vec::new(); self.identity.dirs.len()];
        for key in keys {
            if let Some(partition) = self.get(*key).filter(|it| it.role != Role::Offline) {
                let open = partition.log.open_segments().into_iter().map(|segment| (*key, segment));
                by_dir[usize::from(partition.dir)].extend(open);
            }
        }
        for (dir, open) in (0..).zip(by_dir).filter(|(_, open)| !open.is_empty()) {
            effects.dir_job(JobQueue::File, Some(dir), move |disk| {
                let suspects = open.iter().filter(|(_, segment)| missing::is_suspect(disk, segment));
                JobResult::FilesSuspect(suspects.map(|(key, segment)| (*key, segment.id)).collect())
            });
        }
    }

    /// Starts the full check of a log, unless its files are being changed. The next failure starts it then.
    pub fn maybe_check_files(
        &mut self,
        node: &mut Node,
        key: PartitionKey,
        suspect: Option<SegmentId>,
        effects: &mut Effects,
    ) {
        let is_running = !self.are_closing();
        let partition = self
            .get(key)
            .filter(|it| is_running && it.role != Role::Offline && it.following.truncation.is_none());
        let Some(partition) = partition else { return };
        let Some(check) = partition.log.maybe_begin_file_check() else { return };
        let token = self.begin(node, key, Operation::FileCheck);
        effects.dir_job(JobQueue::Long, self.dir_of_log(key), move |disk| {
            JobResult::FilesChecked(
                token,
                io_result(missing::check(disk, &check, key.topic, suspect).map(Box::new)),
            )
        });
    }

    pub fn on_files_checked(
        &mut self,
        now: Now,
        node: &mut Node,
        token: Token,
        result: IoResult<Box<Findings>>,
        effects: &mut Effects,
    ) {
        let Some((key, _)) = self.end(token) else { return };
        if let Some(partition) = self.get(key) {
            let dir = partition.dir;
            let found = result.as_ref().ok();
            let is_changed = |found: &Findings| {
                found.is_dir_new || found.segments.iter().any(|(_, finding)| *finding != Finding::Unlinked)
            };
            partition.log.end_file_check(found.is_some_and(|it| is_changed(it)));
            match result {
                Ok(findings) => self.apply_findings(now, node, key, &findings, effects),
                Err(failure) if failure == IoFailure::NotFound || failure.is_denied() => {
                    self.take_offline(node, key, failure, effects);
                }
                Err(failure) => {
                    // Until a check succeeds, any open file may be the only copy of its segment.
                    let parts = partition.log.parts();
                    partition.log.set_unlinked(parts.iter().map(|part| part.id));
                    Schedule::mark_changed(self, key);
                    self.on_io_failure(node, dir, failure, effects);
                }
            }
        }
        self.step(node, key, effects);
    }

    fn apply_findings(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        findings: &Findings,
        effects: &mut Effects,
    ) {
        let Some(partition) = self.entries.get_mut(&key).and_then(Entry::open) else { return };
        if findings.is_dir_new {
            let message = "partition directory was removed or renamed; created it again";
            effects.log(Level::Error, message, vec![partition.name_field(), partition.epoch_field()]);
        }
        let mut unlinked = Vec::new();
        let mut must_repeat = false;
        for &(segment, finding) in &findings.segments {
            if !partition.log.has_file(segment) {
                continue;
            }
            let is_active = segment.base == partition.log.active_base();
            let name = partition.name_field();
            let fields = |base: Offset| vec![name, ("segment", base.to_string())];
            match finding {
                Finding::Lost(hole) | Finding::Shortened { hole, .. } => {
                    let is_new = match finding {
                        Finding::Shortened { size, len, .. } => {
                            let is_done = partition.log.on_shortened(now, segment, size, len, hole);
                            // The next check also creates the file of the new active segment.
                            must_repeat |= is_active || !is_done;
                            is_done
                        }
                        _ => partition.log.mark_hole(hole),
                    };
                    partition.log.mark_unchecked(segment);
                    if is_new {
                        node.log_limiter
                            .log(now.mono, effects, Level::Error, REMOVED, || hole_fields(partition, &hole));
                    }
                }
                Finding::Restored => {
                    let message = "segment file was removed or replaced; wrote it again from the open file";
                    effects.log(Level::Warn, message, fields(segment.base));
                }
                Finding::Unlinked => {
                    unlinked.push(segment);
                    must_repeat |= is_active;
                    let message =
                        "segment file was removed or replaced; its records are only in the open file";
                    node.log_limiter.log(now.mono, effects, Level::Warn, message, || fields(segment.base));
                }
            }
            if is_active {
                partition.log.roll(now);
            }
        }
        partition.log.set_unlinked(unlinked);
        if must_repeat {
            // An unlinked segment can be restored as soon as the roll has finished it.
            self.retry_later(now, node, key, Retry::FileCheck);
        } else if !findings.segments.is_empty() {
            // The next read opens the file that has the name now.
            self.idle.close_later(partition.log.close_files(false));
        }
        self.check_holes(now, node, key, effects);
        Schedule::mark_changed(self, key);
        self.work(node, key, effects);
    }
}
