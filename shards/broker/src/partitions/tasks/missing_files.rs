//! Notices that files of an open log were removed, truncated or replaced from outside, as by a cleanup job.
//!
//! A read or write that finds no file starts a full check of its log. Open files fail neither, so each
//! checkpoint round looks at those of the logs that are not idle. Lost records become holes (`repair`). A
//! file that is still open is written again, since Kafka goes on serving it. Until that succeeds it stays
//! open, and each checkpoint round repeats the full check.
//!
//! Invariant: the log rolls away from a damaged active segment, so that appends go to a file with a name.

use protocol::Offset;
use storage::jobs::missing::{self, Finding, Findings};
use storage::work::OpenSegment;

use crate::messages::effect::Effects;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::{failures, file_work};
use crate::partitions::partition::Role;
use crate::partitions::partition::events::{REMOVED, hole_fields};
use crate::partitions::table::Table;
use crate::partitions::table::notice::Notice;
use crate::partitions::table::operation::Retry;
use crate::partitions::table::state::Entry;

/// Starts the cheap check of these partitions' open files, in one job per log dir.
pub(super) fn check_open_files(table: &mut Table, keys: &[PartitionKey], effects: &mut Effects) {
    let mut by_dir: Vec<Vec<(PartitionKey, OpenSegment)>> = vec![Vec::new(); table.identity.dirs.len()];
    for key in keys {
        if let Some(partition) = table.get(*key).filter(|it| it.role != Role::Offline) {
            let open = partition.log.open_segments().into_iter().map(|segment| (*key, segment));
            by_dir[usize::from(partition.dir)].extend(open);
        }
    }
    for (dir, open) in (0..).zip(by_dir).filter(|(_, open)| !open.is_empty()) {
        effects.dir_job(JobQueue::BackgroundFile(None), Some(dir), move |disk| {
            let suspects = open.iter().filter(|(_, segment)| missing::is_suspect(disk, segment));
            JobResult::FilesSuspect(suspects.map(|(key, segment)| (*key, segment.id)).collect())
        });
    }
}

pub fn on_files_checked(cx: &mut Cx<'_>, table: &mut Table, token: Token, result: IoResult<Box<Findings>>) {
    let Some((key, _)) = table.end(token) else { return };
    if let Some(partition) = table.get(key) {
        let dir = partition.dir;
        let found = result.as_ref().ok();
        let is_changed = |found: &Findings| {
            found.is_dir_new || found.segments.iter().any(|(_, finding)| *finding != Finding::Unlinked)
        };
        partition.log.end_file_check(found.is_some_and(|it| is_changed(it)));
        match result {
            Ok(findings) => apply_findings(cx, table, key, &findings),
            Err(failure) if failure == IoFailure::NotFound || failure.is_denied() => {
                failures::take_offline(cx, table, key, failure);
            }
            Err(failure) => {
                // Until a check succeeds, any open file may be the only copy of its segment.
                let parts = partition.log.parts();
                partition.log.set_unlinked(parts.iter().map(|part| part.id));
                table.mark_changed(key);
                failures::on_io_failure(cx, table, dir, failure);
            }
        }
    }
    table.notices.push(Notice::OperationEnded(key));
}

fn apply_findings(cx: &mut Cx<'_>, table: &mut Table, key: PartitionKey, findings: &Findings) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    if findings.is_dir_new {
        let message = "partition directory was removed or renamed; created it again";
        cx.effects.log(Level::Error, message, vec![partition.name_field(), partition.epoch_field()]);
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
                        let is_done = partition.log.on_shortened(cx.now, segment, size, len, hole);
                        // The next check also creates the file of the new active segment.
                        must_repeat |= is_active || !is_done;
                        is_done
                    }
                    _ => partition.log.mark_hole(hole),
                };
                partition.log.mark_unchecked(segment);
                if is_new {
                    cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Error, REMOVED, || {
                        hole_fields(partition, &hole)
                    });
                }
            }
            Finding::Restored => {
                let message = "segment file was removed or replaced; wrote it again from the open file";
                cx.effects.log(Level::Warn, message, fields(segment.base));
            }
            Finding::Unlinked => {
                unlinked.push(segment);
                must_repeat |= is_active;
                let message = "segment file was removed or replaced; its records are only in the open file";
                cx.node
                    .log_limiter
                    .log(cx.now.mono, cx.effects, Level::Warn, message, || fields(segment.base));
            }
        }
        if is_active {
            partition.log.roll(cx.now);
        }
    }
    partition.log.set_unlinked(unlinked);
    if must_repeat {
        // An unlinked segment can be restored as soon as the roll has finished it.
        file_work::retry_later(table, cx.now, cx.node, key, Retry::FileCheck);
    } else if !findings.segments.is_empty() {
        // The next read opens the file that has the name now.
        table.worklists.unused_files.extend(partition.log.close_files(false));
    }
    table.notices.push(Notice::HolesChanged(key));
    table.mark_changed(key);
    file_work::start_pending(cx, table, key);
}
