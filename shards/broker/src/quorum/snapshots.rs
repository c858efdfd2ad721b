//! Writes metadata snapshots after enough bytes or time, and deletes them by retention.
//!
//! `raft::snapshot` has the policy and the format; this module does the I/O. A failed snapshot only means
//! that the log is kept longer.

use std::io;

use bytes::Bytes;
use protocol::{Now, Offset, Timestamp};
use raft::snapshot::{Policy, SnapshotFile, retain_from};
use raft::{RaftEvent, SnapshotId};
use storage::jobs::missing;
use storage::work::OpenSegment;
use storage::{Disk, OpenMode, names};

use super::log::Reserve;
use super::{Quorum, job, store};
use crate::messages::effect::Effects;
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::quorum::QuorumJobResult;

/// The interval of the retention check, as in Kafka.
pub(super) const RETENTION_CHECK_MS: i64 = 60_000;

pub(super) struct Snapshots {
    policy: Policy,
    state: State,
    /// Oldest first.
    files: Vec<SnapshotFile>,
    /// The time and size of the last snapshot written in this run.
    pub last_written: Option<(Timestamp, u64)>,
    /// The count of snapshots loaded in this run.
    pub loaded_count: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Idle,
    Due,
    Writing,
}

impl Snapshots {
    pub fn new(policy: Policy, files: Vec<SnapshotFile>, has_loaded: bool) -> Self {
        Self { policy, state: State::Idle, files, last_written: None, loaded_count: u64::from(has_loaded) }
    }

    pub fn on_committed(&mut self, now: Now, bytes: u64) {
        if self.policy.note_committed(now, bytes) && self.state == State::Idle {
            self.state = State::Due;
        }
    }

    /// The leader's snapshot has replaced the log and all other snapshots.
    pub fn on_fetched(&mut self, file: SnapshotFile) {
        self.files = vec![file];
        self.loaded_count += 1;
    }

    pub fn is_due(&self) -> bool {
        self.state == State::Due
    }

    pub fn newest_end(&self) -> Offset {
        self.files.last().map_or(Offset::ZERO, |file| file.id.end)
    }
}

impl Quorum {
    /// Starts a snapshot of the current image, which covers the offsets before `end`.
    pub(super) fn snapshot(&mut self, now: Now, end: Offset, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let Some(id) = running.raft.snapshot_id(end) else { return };
        if running.replay.in_transaction()
            || running.snapshots.state == State::Writing
            || running.log.end() < end
        {
            return;
        }
        running.snapshots.state = State::Writing;
        // Recovery assumes that the log is synced up to a snapshot's end, but other voters may have committed
        // it without this node.
        let is_alone = running.raft.voters().is_only(self.identity.raft.key());
        let unsynced =
            (!is_alone).then(|| names::segment_path(&self.path, running.log.active_base(), names::LOG));
        let (kraft_version, voters) = running.raft.voters_at(end);
        let image = running.replay.image().clone();
        let last_timestamp = running.last_timestamp;
        let path = self.path.clone();
        let batch_bytes_max = self.identity.raft.batch_bytes_max;
        let write = move |disk: &dyn Disk| -> io::Result<SnapshotFile> {
            if let Some(segment) = unsynced {
                disk.open(&segment, OpenMode::Create)?.sync_data()?;
            }
            let mut writer =
                raft::snapshot::Writer::new(id, last_timestamp, kraft_version, voters, batch_bytes_max, now);
            let level = image.metadata_version();
            for record in image.to_records() {
                let mut value = Vec::new();
                // A skipped record would be lost once the log before the snapshot is deleted.
                record.encode(level, &mut value).map_err(|_| io::ErrorKind::InvalidData)?;
                writer.append(now, [Bytes::from(value)]);
            }
            let size = store::write_snapshot(disk, &path, id, &writer.finish(now))?;
            Ok(SnapshotFile { id, size, last_log_timestamp: last_timestamp })
        };
        job(effects, move |disk| QuorumJobResult::Snapshot(id, io_result(write(disk))));
    }

    pub(super) fn on_snapshot_written(
        &mut self,
        now: Now,
        id: SnapshotId,
        result: IoResult<SnapshotFile>,
        effects: &mut Effects,
    ) {
        if let Some(running) = &mut self.running {
            running.snapshots.state = State::Idle;
        }
        match result {
            Ok(file) => {
                effects.log(Level::Info, "wrote a metadata snapshot", vec![("end", id.end.to_string())]);
                if let Some(running) = &mut self.running {
                    running.snapshots.files.retain(|known| known.id != id);
                    running.snapshots.files.push(file);
                    running.snapshots.last_written = Some((now.wall, file.size));
                }
                self.raft_event(now, RaftEvent::SnapshotFrozen { id, size: file.size }, effects);
                self.retain(now, effects);
            }
            Err(failure) => {
                let what = vec![("dir", self.path.display().to_string()), failure.field()];
                effects.log(Level::Error, "failed to write metadata snapshot", what);
            }
        }
    }

    /// Deletes expired snapshots and the log before the oldest remaining one.
    pub(super) fn retain(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.retention_at = now.mono.after_ms(RETENTION_CHECK_MS);
        let open = running.log.open_segments();
        job(effects, move |disk| {
            QuorumJobResult::FileSuspect(open.into_iter().find(|it| missing::is_suspect(disk, it)))
        });
        // Preallocation does not report failures, so it is repeated. That is free for ranges that are already
        // allocated.
        running.reserve = Reserve::default();
        let settings = self.identity.config.settings();
        let keep = retain_from(
            now,
            &running.snapshots.files,
            running.log.size_bytes(),
            settings.read("metadata.max.retention.bytes"),
            settings.read("metadata.max.retention.ms"),
        );
        if let Some(id) = keep {
            self.raft_event(now, RaftEvent::DeleteBefore { id }, effects);
        }
    }

    /// Reports a segment of the metadata log that was removed or truncated. The node goes on with the open
    /// file, since an exit would lose the last copy of a sole voter's records.
    pub(super) fn on_file_suspect(&self, suspect: Option<OpenSegment>, effects: &mut Effects) {
        let (Some(suspect), Some(running)) = (suspect, &self.running) else { return };
        if running.log.has_file(suspect.id) && !running.is_rewriting {
            let message =
                "metadata log segment was removed or truncated; the next start will lack its records";
            effects.log(Level::Error, message, vec![("file", suspect.file.path().display().to_string())]);
        }
    }

    /// Deletes the snapshots and segments before a snapshot.
    pub(super) fn delete_prefix(&mut self, now: Now, snapshot: SnapshotId, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.snapshots.files.retain(|file| file.id.end >= snapshot.end);
        // A snapshot covers only committed records, so its end is not above the high watermark.
        let _ = running.log.delete_records(snapshot.end);
        running.log.delete_old_segments(now);
        let path = self.path.clone();
        effects.job(JobQueue::File, move |disk| {
            let _ = store::remove_snapshots(disk, &path, snapshot.end);
            JobResult::Untracked
        });
        self.work(effects);
        effects.log(
            Level::Info,
            "deleted old metadata snapshots and log segments",
            vec![("start", snapshot.end.to_string())],
        );
    }
}
