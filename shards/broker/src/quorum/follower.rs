//! The Raft effects that block all later ones: persisting a vote, truncating the log to match the leader's,
//! and installing a snapshot.
//!
//! Each is one idempotent job, which is retried after a back-off if the disk is full. Any other failure is
//! fatal.
//!
//! Invariants:
//! - The log is truncated or replaced only while no write, sync or read is in flight.
//! - A snapshot gets its final name only after it has been read back completely.

use std::cell::Cell;
use std::io;
use std::path::Path;

use metadata::controller;
use protocol::Now;
use raft::snapshot::{self, SnapshotFile};
use raft::{RaftEffect, SnapshotId};
use storage::jobs::open::OpenRules;
use storage::jobs::perform::replace_with_reserve;
use storage::jobs::truncate::truncate_log;
use storage::{Disk, Loaded, OpenMode};

use super::log::{RETRY_MS, Reserve};
use super::{Quorum, job, recovery, store};
use crate::messages::effect::{Effect, Effects};
use crate::messages::io::{IoFailure, IoResult, Shortage, io_result};
use crate::messages::log::Level;
use crate::messages::quorum::{QuorumJobResult, RaftWorkResult};

/// An estimate of the index and epoch files that a truncation rewrites.
const TRUNCATION_BYTES: u64 = 64 << 10;

/// Whether the effect must wait until the log has no I/O in flight.
pub(super) fn rewrites_log(effect: &RaftEffect) -> bool {
    matches!(effect, RaftEffect::Truncate { .. } | RaftEffect::ResetLog { .. })
}

impl Quorum {
    /// Starts the effect's job and blocks all later effects.
    pub(super) fn perform(&mut self, now: Now, effect: RaftEffect, effects: &mut Effects) {
        if rewrites_log(&effect) {
            // The log's pending file work must run first on the same job queue.
            self.work(effects);
        }
        let Some(running) = &mut self.running else { return };
        running.blocked = true;
        running.is_rewriting = rewrites_log(&effect);
        let rules = OpenRules {
            config: self.identity.metadata_log.clone(),
            now: now.wall,
            clean: true,
            recovery_point: running.snapshots.newest_end(),
            log_start: Some(running.log.log_start()),
            holes_above_recovery_point: true,
            is_replicated: false,
            torn_from: None,
        };
        let path = self.path.clone();
        job(effects, move |disk| {
            let result = io_result(perform(disk, &path, &effect, &rules));
            QuorumJobResult::Performed(effect, result)
        });
    }

    pub(super) fn on_performed(
        &mut self,
        now: Now,
        effect: RaftEffect,
        result: IoResult<RaftWorkResult>,
        effects: &mut Effects,
    ) {
        let Some(running) = &mut self.running else { return };
        let is_vote = matches!(effect, RaftEffect::WriteQuorumState { .. });
        match result {
            Ok(RaftWorkResult::Written) => {}
            Ok(RaftWorkResult::Truncated(loaded)) => {
                let end = loaded.end;
                if effect != (RaftEffect::Truncate { end }) {
                    let why = format!(
                        "the metadata log in {} ends at the unexpected offset {end} after truncation",
                        self.path.display()
                    );
                    return effects.push(Effect::Fatal(why.into()));
                }
                let what = vec![("from", running.log.end().to_string()), ("to", end.to_string())];
                effects.log(Level::Info, "truncated metadata log to where it diverges from the leader", what);
                running.unapplied.retain(|batch| batch.end <= end);
                running.log.reload(*loaded, now);
            }
            Ok(RaftWorkResult::Reset(file, image)) => {
                let end = file.id.end;
                effects.log(
                    Level::Info,
                    "loaded the leader's metadata snapshot",
                    vec![("end", end.to_string())],
                );
                running.unapplied.clear();
                running.log.reload(
                    Loaded::empty(self.path.clone(), end, &self.identity.metadata_log, now.wall),
                    now,
                );
                running.replay.load(*image);
                running.last_timestamp = file.last_log_timestamp;
                running.snapshots.on_fetched(file);
            }
            Ok(RaftWorkResult::BadSnapshot(why)) => return effects.push(Effect::Fatal(why.into())),
            // The next start finds the log as after a crash.
            Err(IoFailure::Full(_)) if self.stopping && running.is_rewriting => {
                return self.on_job(now, QuorumJobResult::Closed, effects);
            }
            // A broker-only node does not vote, so it can continue without `quorum-state`.
            Err(IoFailure::Full(shortage)) if is_vote && !self.identity.raft.controller => {
                // Without file descriptors, the broker cannot connect to the new leader either.
                if shortage == Shortage::Descriptors {
                    self.stall.on_failure("no file descriptors to connect to the quorum leader");
                }
            }
            Err(IoFailure::Full(shortage)) => {
                self.stall.shortage = Some(shortage);
                // A leader has none of these effects, and Raft's notification of the lost leadership is
                // queued after this one.
                running.control(now, controller::Event::Resigned, &mut self.controller_effects);
                running.out.push_front(effect);
                running.unblock_at = Some(now.mono.after_ms(RETRY_MS));
                return self.log_full(effects);
            }
            Err(failure) => {
                let what = if is_vote { store::QUORUM_STATE } else { "the metadata log" };
                return effects.push(Effect::Fatal(
                    format!("failed to write {what} in {}: {failure}", self.path.display()).into(),
                ));
            }
        }
        if std::mem::take(&mut running.is_rewriting) {
            running.reserve = Reserve::default();
        }
        running.blocked = false;
        self.is_full = false;
        self.drive(now, effects);
        if self.stopping {
            self.close(effects);
        }
    }
}

fn perform(
    disk: &dyn Disk,
    dir: &Path,
    effect: &RaftEffect,
    rules: &OpenRules,
) -> io::Result<RaftWorkResult> {
    let part = |id: &SnapshotId| dir.join(snapshot::part_file_name(*id));
    let whole = |id: &SnapshotId| dir.join(snapshot::file_name(*id));
    match effect {
        RaftEffect::WriteQuorumState { text } => {
            let write = || disk.write_atomic(&dir.join(store::QUORUM_STATE), text.as_bytes());
            replace_with_reserve(disk, dir, text.len() as u64, &write)?;
        }
        RaftEffect::Truncate { end } => {
            let truncated = Cell::new(None);
            let truncate =
                || truncate_log(disk, dir, *end, rules).map(|(loaded, _)| truncated.set(Some(loaded)));
            replace_with_reserve(disk, dir, TRUNCATION_BYTES, &truncate)?;
            let loaded = truncated.into_inner().expect("the truncation has succeeded");
            return Ok(RaftWorkResult::Truncated(Box::new(loaded)));
        }
        RaftEffect::SnapshotBegin { id } => drop(disk.open(&part(id), OpenMode::Truncate)?),
        RaftEffect::SnapshotWrite { id, position, bytes } => {
            disk.open(&part(id), OpenMode::Write)?.write_at(bytes, *position)?;
        }
        // The next start removes a leftover file.
        RaftEffect::SnapshotAbandon { id } => drop(disk.remove_file(&part(id))),
        RaftEffect::SnapshotFinish { id } => {
            let bytes = disk.read_all(&part(id), store::FILE_BYTES_MAX)?;
            if !snapshot::read(&bytes).is_ok_and(|contents| contents.is_complete) {
                let why = format!("the leader's metadata snapshot {} is corrupt", snapshot::file_name(*id));
                return Ok(RaftWorkResult::BadSnapshot(why));
            }
            // A failed sync is never retried, whatever its error.
            disk.open(&part(id), OpenMode::Write)?.sync_all().map_err(io::Error::other)?;
            disk.rename(&part(id), &whole(id))?;
            disk.sync_dir(dir)?;
        }
        RaftEffect::ResetLog { snapshot: id } => {
            let bytes = disk.read_all(&whole(id), store::FILE_BYTES_MAX)?;
            let contents = snapshot::read(&bytes).map_err(|_| io::ErrorKind::InvalidData)?;
            let image = match recovery::image_of(*id, &contents) {
                Ok(image) => Box::new(image),
                Err(why) => return Ok(RaftWorkResult::BadSnapshot(why)),
            };
            store::reset_log(disk, dir, id.end)?;
            let size = bytes.len() as u64;
            let last_log_timestamp = contents.last_log_timestamp;
            return Ok(RaftWorkResult::Reset(SnapshotFile { id: *id, size, last_log_timestamp }, image));
        }
        _ => debug_assert!(false, "{effect:?} is no work on files"),
    }
    Ok(RaftWorkResult::Written)
}
