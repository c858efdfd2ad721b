//! The delayed removal of the files that retention, the cleaner, repairs, moves and topic deletion have
//! renamed. It draws on the disk's budget, and retries a failed removal.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use protocol::{Map, Mono, Now};
use storage::Disk;
use storage::jobs::{dir, perform};

use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::job::JobResult;
use crate::messages::log::Level;
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::node::disk_budget::Background;
use crate::partitions::cx::Cx;
use crate::partitions::table::Table;
use crate::partitions::table::notice::Removal;
use crate::partitions::table::placement::is_wanted;

/// How often it is checked whether a deleted directory may still be restored.
const REMOVAL_RETRY_MS: i64 = 1_000;
/// How often it is checked whether a deleted topic still has remote segments.
const MARKER_RETRY_MS: i64 = 10_000;
/// How long a failed removal waits for its retry.
const FAILURE_BACKOFF_MS: i64 = 5_000;
/// What the removal of a segment or a directory is charged to the disk's budget, for bitmaps and the journal.
const REMOVAL_BYTES: u64 = 256 << 10;

#[derive(Default)]
pub struct Remover {
    /// By due time and number. Each has its own [`Timer::Removal`], so it is one step.
    pending: BTreeMap<(Mono, u64), (Removal, Wait)>,
    next_number: u64,
    /// What the jobs in flight remove, and whether it has failed before.
    in_flight: Map<Token, (Removal, bool)>,
}

/// What a removal waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    Delay,
    DiskBudget,
    Retry,
}

impl Removal {
    /// The partition directory.
    fn path(&self) -> &Path {
        match self {
            Self::Dir(path) | Self::Deleted(_, path) | Self::Contents(_, path) | Self::Marker(_, path) => {
                path
            }
            Self::Segments(segments) => &segments.dir,
        }
    }

    fn log_dir(&self, node: &Node) -> Option<u16> {
        let mut dirs = (0..).zip(&node.identity.dirs);
        dirs.find(|(_, dir)| self.path().parent() == Some(&dir.path)).map(|(index, _)| index)
    }
}

impl Remover {
    pub fn remove_later(&mut self, now: Now, node: &mut Node, delay_ms: i64, removal: Removal) {
        self.schedule(node, now.mono.after_ms(delay_ms), removal, Wait::Delay);
    }

    fn remove(&mut self, cx: &mut Cx<'_>, table: &mut Table, removal: Removal) {
        let count = if let Removal::Segments(segments) = &removal { segments.bases.len() as u64 } else { 1 };
        match cx.node.charge_background(
            cx.now.mono,
            removal.log_dir(cx.node),
            Background::Other,
            count * REMOVAL_BYTES,
        ) {
            at if at > cx.now.mono => self.schedule(cx.node, at, removal, Wait::DiskBudget),
            _ => self.start_job(cx, table, removal, false),
        }
    }

    fn schedule(&mut self, node: &mut Node, at: Mono, removal: Removal, wait: Wait) {
        self.pending.insert((at, self.next_number), (removal, wait));
        self.next_number += 1;
        node.timers.insert(at, Timer::Removal);
    }

    fn start_job(&mut self, cx: &mut Cx<'_>, table: &mut Table, removal: Removal, is_retry: bool) {
        let token = cx.node.token(Issuer::Partition);
        self.in_flight.insert(token, (removal.clone(), is_retry));
        let dir = removal.log_dir(cx.node);
        // After a restart, a link has the key of the log behind it, which may be in use.
        let is_assigned = matches!(&removal, Removal::Deleted(key, _) if is_wanted(cx.node, *key));
        let remove = move |disk: &dyn Disk| {
            let result = match &removal {
                Removal::Dir(path) => dir::remove_partition(disk, path),
                Removal::Deleted(key, path) | Removal::Marker(key, path) => {
                    dir::remove_partition_of(disk, path, (!is_assigned).then_some(key.topic))
                }
                Removal::Contents(key, path) => dir::empty_partition(disk, path, key.topic),
                Removal::Segments(segments) => perform::remove_deleted(disk, segments),
            };
            // Refills the log dir's reserved space before producers can use up the freed space.
            disk.refill_reserve(removal.path());
            JobResult::FileWork(token, io_result(result))
        };
        table.removal_jobs.add_to(dir, token, remove, cx.effects);
    }

    /// A job has ended, which may be a removal. A failed one is retried for as long as its log dir is online.
    pub fn on_removed(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, result: IoResult<()>) {
        table.removal_jobs.on_completed(token, cx.effects);
        let (Some((removal, is_retry)), Err(failure)) = (self.in_flight.remove(&token), result) else {
            return;
        };
        if failure == IoFailure::NotFound
            || table.dir_of(removal.path()).is_some_and(|dir| cx.node.dirs.is_failed(dir))
        {
            return;
        }
        if !is_retry {
            cx.node.log_limiter.log(
                cx.now.mono,
                cx.effects,
                Level::Warn,
                "failed to remove deleted files; retrying",
                || vec![("dir", removal.path().display().to_string()), failure.field()],
            );
        }
        self.schedule(cx.node, cx.now.mono.after_ms(FAILURE_BACKOFF_MS), removal, Wait::Retry);
    }

    /// Starts the first due removal. `release` decides whether a deleted partition's directory may go.
    pub fn remove_due(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        release: impl FnOnce(&Table, &Node, PartitionKey, &PathBuf) -> bool,
    ) {
        let Some(first) = self.pending.first_entry().filter(|it| it.key().0 <= cx.now.mono) else { return };
        let (removal, wait) = first.remove();
        if wait != Wait::Delay {
            return self.start_job(cx, table, removal, wait == Wait::Retry);
        }
        match removal {
            Removal::Deleted(key, ref path) if !release(table, cx.node, key, path) => {
                self.remove_later(cx.now, cx.node, REMOVAL_RETRY_MS, removal);
            }
            Removal::Deleted(key, path) if table.awaits_remote_deletion(cx.node, key) => {
                let message = "keeping an emptied -delete directory until its remote segments are deleted";
                let fields = || vec![("dir", path.display().to_string())];
                cx.node.log_limiter.log(cx.now.mono, cx.effects, Level::Info, message, fields);
                self.remove(cx, table, Removal::Contents(key, path.clone()));
                self.remove_later(cx.now, cx.node, REMOVAL_RETRY_MS, Removal::Marker(key, path));
            }
            Removal::Marker(key, _) if table.awaits_remote_deletion(cx.node, key) => {
                self.remove_later(cx.now, cx.node, MARKER_RETRY_MS, removal);
            }
            _ => self.remove(cx, table, removal),
        }
    }
}
