//! Hung and slow disks, and what the watchdog sees of them.
//!
//! As in the I/O layer, an inline append blocks its shard, and other operations count as in flight in their
//! log dir. A shard's job that names no log dir waits only if all log dirs do.

use std::path::{Path, PathBuf};

use broker::messages::job::JobQueue;
use broker::node::activity::{InFlight, Operation};

use crate::node::RunningNode;
use crate::node::files::Lane;

/// A disk that delays its operations.
pub struct DiskDelay {
    pub dirs: Vec<PathBuf>,
    /// The page cache still takes writes.
    pub is_of_syncs_only: bool,
    /// How long an operation takes; `u64::MAX` if the disk hangs.
    pub latency: u64,
    /// When the disk recovers.
    pub until: u64,
}

#[derive(Default)]
pub struct Delays {
    pub disk: Option<DiskDelay>,
    /// With the times at which they complete.
    pub(super) in_flight: Vec<(u64, InFlight)>,
}

impl RunningNode {
    /// Begins an operation on `path`. Returns when it completes, if the disk delays it.
    pub(super) fn delay(&mut self, now: u64, path: &Path, operation: Operation) -> Option<u64> {
        let disk = self.delays.disk.as_ref().filter(|disk| {
            now < disk.until
                && disk.dirs.iter().any(|dir| path.starts_with(dir))
                && (!disk.is_of_syncs_only || matches!(operation, Operation::Sync))
        })?;
        let at = now.saturating_add(disk.latency).min(disk.until);
        let dir = self.identity.dirs.iter().find(|dir| path.starts_with(&dir.path));
        self.delays.in_flight.extend(dir.map(|dir| (at, dir.activity.begin(operation))));
        Some(at)
    }

    /// Like [`Self::delay`], for the next step of a job.
    pub(super) fn delay_job(&mut self, now: u64, core: u16, lane: Lane) -> Option<u64> {
        let disk = self.delays.disk.as_ref()?;
        let operation = if disk.is_of_syncs_only { Operation::Sync } else { Operation::Write };
        let mut dirs: Vec<PathBuf> = self.identity.dirs.iter().map(|dir| dir.path.clone()).collect();
        match lane {
            (JobQueue::Compute | JobQueue::Large | JobQueue::Sasl(_), None) => return None,
            (JobQueue::Probe(Some(dir)), _) | (_, Some(dir)) => {
                dirs = vec![dirs.swap_remove(usize::from(dir))]
            }
            (JobQueue::Probe(None), _) => {}
            _ if core == self.shards => dirs = vec![self.identity.metadata_dir.clone()],
            _ if dirs.iter().all(|dir| disk.dirs.contains(dir)) => {}
            _ => return None,
        }
        dirs.iter().filter_map(|dir| self.delay(now, dir, operation)).max()
    }

    /// Whether a core would append to this file inline. Log dirs that do not hang together are on different
    /// devices, and then it never does.
    pub(super) fn is_inline(&self, core: u16, path: &Path) -> bool {
        let is_one_device =
            |disk: &DiskDelay| self.identity.dirs.iter().all(|dir| disk.dirs.contains(&dir.path));
        core < self.shards
            && self.delays.disk.as_ref().is_none_or(is_one_device)
            && !self.identity.dirs.iter().any(|dir| path.starts_with(&dir.path) && dir.activity.is_suspect())
    }
}
