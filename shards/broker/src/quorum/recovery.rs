//! Restores Raft and the controller from the metadata log's directory.
//!
//! A snapshot at offset 0 holds the bootstrap records of a formatted directory, which the controller appends
//! to an empty log. Any other snapshot is the state from which the log is replayed.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use metadata::controller::{self, Controller};
use metadata::image::{Image, Provenance};
use metadata::records::Record;
use metadata::replay::Replay;
use protocol::records::{BatchView, Batches};
use protocol::{BrokerId, Now, Offset, Rng, Timestamp};
use raft::snapshot::{Contents, Policy, SnapshotFile};
use raft::{Raft, Recovery, ReplicaKey, SnapshotId, VoterSet};
use storage::{Disk, Log};

use super::dynamic_configs::LEADER_WAIT_MS;
use super::log::{self, Reserve};
use super::snapshots::{RETENTION_CHECK_MS, Snapshots};
use super::{Quorum, Running, UnappliedBatch, job, store};
use crate::messages::effect::{Effect, Effects};
use crate::messages::io::io_result;
use crate::messages::log::Level;
use crate::messages::quorum::{QuorumJobResult, StoredLog, StoredMetadata};
use crate::node::Identity;
use crate::node::authentication::Uncommitted;

/// What the newest snapshot gives the node to start from.
struct Base {
    replay: Replay,
    /// The records of a bootstrap snapshot.
    bootstrap: Vec<Record>,
    /// `None` without a snapshot.
    file: Option<SnapshotFile>,
}

impl Quorum {
    pub(super) fn find(&mut self, now: Now, effects: &mut Effects) {
        self.started = true;
        let path = self.path.clone();
        let config = self.identity.metadata_log.clone();
        let last_run = self.last_run();
        let restarted = self.identity.metadata_restarted.clone();
        job(effects, move |disk| {
            let find = || {
                let found = store::find(disk, &path, &config, last_run, now)?;
                restarted.map_or(Ok(()), |note| note.write(disk))?;
                Ok(found)
            };
            QuorumJobResult::Loaded(io_result(find()))
        });
    }

    /// After a clean shutdown, or without a reboot, writes have reached the file in order. A corrupt batch
    /// followed by valid ones was then acknowledged. A broker-only node has acknowledged nothing, so it
    /// truncates there and fetches the rest again.
    fn last_run(&self) -> store::LastRun {
        let dirs = &self.identity.dirs;
        let in_order = self.identity.metadata_restarted.is_none() && self.identity.raft.controller;
        match dirs.iter().find(|dir| self.path.parent() == Some(&dir.path)) {
            Some(dir) => store::LastRun { in_order, unsynced: !dir.clean },
            // A separate metadata dir has no clean shutdown marker, so the markers of the log dirs decide.
            None => {
                store::LastRun { in_order, unsynced: dirs.is_empty() || !dirs.iter().all(|dir| dir.clean) }
            }
        }
    }

    /// Dry-runs recovery. Returns the image that the node would start with, or the startup error. `disk` must
    /// keep its writes away from the real directory.
    pub fn examine(identity: Arc<Identity>, disk: &dyn Disk, now: Now) -> Result<Image, String> {
        let mut quorum = Self::new(identity, Rng::new(1));
        let last_run = quorum.last_run();
        let found = store::find(disk, &quorum.path, &quorum.identity.metadata_log, last_run, now);
        let found = found.map_err(|error| format!("{}: {error}", quorum.path.display()))?;
        let mut running = quorum.recover(now, found, &mut Effects::default())?;
        // A sole voter commits and applies its whole log at startup, and exits at a batch that does not
        // apply.
        for batch in &running.unapplied {
            apply(&mut running.replay, &batch.bytes, &mut running.last_timestamp)?;
        }
        running.replay.set_kraft_version(running.raft.kraft_version());
        Ok(running.replay.image().clone())
    }

    /// Starts Raft and the controller from the loaded directory.
    pub(super) fn begin(&mut self, now: Now, found: StoredMetadata, effects: &mut Effects) {
        match self.recover(now, found, effects) {
            Ok(running) => {
                self.running = Some(running);
                self.drive(now, effects);
            }
            Err(why) => {
                let why = format!("failed to load the metadata in {}: {why}", self.path.display());
                effects.push(Effect::Fatal(why.into()));
            }
        }
    }

    pub(super) fn recover(
        &mut self,
        now: Now,
        found: StoredMetadata,
        effects: &mut Effects,
    ) -> Result<Box<Running>, String> {
        let applied = found.newest.as_ref().map_or(Offset::ZERO, |(id, _)| id.end);
        check_damage(&self.path, &found, applied, effects)?;

        let config = self.identity.raft.clone();
        let mut recovery = Recovery::new(&config);
        let unread_state = found.quorum_state.as_ref().and_then(|text| recovery.quorum_state(text).err());
        for file in &found.older {
            recovery.older_snapshot(file.id, file.size);
        }
        let Base { replay, bootstrap, file } = match &found.newest {
            Some((id, bytes)) => read_newest_snapshot(&mut recovery, *id, bytes)?,
            None => Base { replay: Replay::new(Image::empty()), bootstrap: Vec::new(), file: None },
        };
        let last_timestamp = file.as_ref().map_or(Timestamp::NONE, |file| file.last_log_timestamp);
        let mut snapshots = found.older;
        snapshots.extend(file);
        let unapplied = read_log(&mut recovery, &found.log, applied)?;
        let is_used = recovery.log_end() > Offset::ZERO;

        let log_rng = Rng::new(self.rng.next_u64());
        let log = Log::new(found.loaded, self.identity.metadata_log.clone(), now, log_rng);
        let raft_rng = Rng::new(self.rng.next_u64());
        let raft = Raft::start(config, raft_rng, recovery, now, &mut self.raft_effects);
        self.check_membership(&raft, is_used, found.quorum_state.as_deref().unwrap_or_default(), effects)?;
        if let Some(error) = unread_state {
            self.on_unread_quorum_state(&raft, &error.to_string(), effects)?;
        }

        let controller_rng = Rng::new(self.rng.next_u64());
        if self.identity.raft.controller && self.node.authentication.has_scram() {
            self.node.authentication.uncommitted =
                Some(Box::new(uncommitted(&replay, &unapplied, &bootstrap, log.end())));
        }
        let settings = controller::Settings { bootstrap, ..self.identity.controller.clone() };
        Ok(Box::new(Running {
            raft,
            controller: Controller::new(settings, controller_rng),
            replay,
            log,
            unapplied,
            out: VecDeque::new(),
            blocked: false,
            writes: log::Writes::default(),
            reserve: Reserve::default(),
            unblock_at: None,
            is_rewriting: false,
            is_syncing: false,
            sync: None,
            late_sync: None,
            snapshots: Snapshots::new(
                Policy::new(self.identity.snapshot_bytes_max, self.identity.snapshot_interval_ms, now),
                snapshots,
                found.newest.is_some(),
            ),
            leaders_seen: 0,
            retention_at: now.mono.after_ms(RETENTION_CHECK_MS),
            removals: Vec::new(),
            pending_reads: Vec::new(),
            last_timestamp,
            has_led: false,
            is_current: false,
            was_registered: false,
            last_leader_contact: None,
            predecessor: None,
            leader_high_watermark: None,
            leader_wait_end: Some(now.mono.after_ms(LEADER_WAIT_MS)),
        }))
    }

    /// Fails a node whose voters would leave it waiting forever, or could erase its log.
    fn check_membership(
        &self,
        raft: &Raft,
        is_used: bool,
        quorum_state: &[u8],
        effects: &mut Effects,
    ) -> Result<(), String> {
        if !self.identity.raft.has_other_bootstrap_servers() {
            check_voters(raft.voters(), self.identity.raft.key(), is_used)?;
        }
        if self.identity.raft.controller
            && raft.kraft_version() == 0
            && raft.log_position().end > Offset::ZERO
        {
            let before = raft::quorum_state::static_voters(quorum_state);
            check_new_voters(&before, raft.voters())?;
            // This is only a warning: the quorum may have upgraded `kraft.version` after this log's end.
            if raft.voters().list().is_empty() {
                effects.log(
                    Level::Warn,
                    "this controller does not vote: its metadata log names no voters, and controller.quorum.voters is not set. If no \
                     leader is elected, set that again on all nodes, and take it out only when kraft.version is 1",
                    Vec::new(),
                );
            }
        }
        Ok(())
    }

    fn on_unread_quorum_state(&self, raft: &Raft, error: &str, effects: &mut Effects) -> Result<(), String> {
        // A sole voter cannot vote for another node, and a broker does not vote, so both may continue.
        if self.identity.raft.controller && !raft.voters().is_only(self.identity.raft.key()) {
            return Err(format!(
                "{} cannot be read ({error}), and without it this controller could vote twice in one election. Remove \
                 the file while the other controllers have a leader, and start again",
                self.path.join(store::QUORUM_STATE).display()
            ));
        }
        effects.log(
            Level::Warn,
            "quorum-state is corrupt; recreating it",
            vec![("dir", self.path.display().to_string()), ("error", error.to_string())],
        );
        Ok(())
    }
}

/// Logs the corruption that the node can start with, and fails for any other. The newest snapshot ends at
/// `applied`.
fn check_damage(
    path: &Path,
    found: &StoredMetadata,
    applied: Offset,
    effects: &mut Effects,
) -> Result<(), String> {
    for hole in found.loaded.holes.iter().filter(|hole| hole.end <= applied) {
        let what = vec![("from", hole.from.to_string()), ("to", hole.end.to_string())];
        effects.log(
            Level::Error,
            "metadata log is corrupt in a range that a snapshot covers; using the snapshot",
            what,
        );
    }
    if let Some(end) = found.lost_from {
        let what = vec![("end", end.to_string()), ("snapshot", applied.to_string())];
        effects.log(
            Level::Error,
            "metadata log ends before its newest snapshot; continuing from the snapshot",
            what,
        );
    }
    if let Some(id) = found.damaged {
        let what = vec![("file", raft::snapshot::file_name(id))];
        effects.log(Level::Error, "metadata snapshot is corrupt; replaying the log instead", what);
    }
    if let Some(hole) = found.loaded.holes.iter().find(|hole| hole.end > applied) {
        return Err(format!(
            "the metadata log is corrupt: offsets {} to {}, byte {} of {}, cannot be read, and valid batches follow. \
             Restore the file, or truncate it there and lose the later records",
            hole.from.0,
            hole.end.0 - 1,
            hole.position,
            storage::names::segment_path(path, hole.segment, storage::names::LOG).display(),
        ));
    }
    if let Some((from, bytes)) = found.report.cut {
        let what = vec![("offset", from.0.to_string()), ("bytes", bytes.to_string())];
        effects.log(Level::Error, "truncated the corrupt tail of the metadata log", what);
    }
    Ok(())
}

fn read_newest_snapshot(recovery: &mut Recovery, id: SnapshotId, bytes: &[u8]) -> Result<Base, String> {
    let size = bytes.len() as u64;
    recovery
        .newest_snapshot(id, size, bytes)
        .map_err(|error| format!("the newest metadata snapshot cannot be read: {error}"))?;
    let contents = raft::snapshot::read(bytes)
        .map_err(|error| format!("the newest metadata snapshot cannot be read: {error}"))?;
    let mut replay = Replay::new(Image::empty());
    let mut bootstrap = Vec::new();
    if id == SnapshotId::BOOTSTRAP {
        bootstrap = decode_all(contents.records.iter().copied())?;
    } else if contents.is_complete {
        replay.load(image_of(id, &contents)?);
    } else {
        return Err(format!(
            "the newest metadata snapshot, {}, is incomplete, and the log does not have the missing records",
            raft::snapshot::file_name(id)
        ));
    }
    replay.set_kraft_version(contents.kraft_version);
    let file = SnapshotFile { id, size, last_log_timestamp: contents.last_log_timestamp };
    Ok(Base { replay, bootstrap, file: Some(file) })
}

/// Returns the batches after `applied`.
fn read_log(
    recovery: &mut Recovery,
    log: &StoredLog,
    applied: Offset,
) -> Result<VecDeque<UnappliedBatch>, String> {
    recovery
        .log_start(log.from)
        .map_err(|error| format!("the metadata log does not match its snapshots: {error}"))?;
    (log.covered.iter().try_for_each(|position| recovery.covered_batches(*position)))
        .and_then(|()| recovery.batches(&log.rest))
        .map_err(|error| format!("the metadata log cannot be read: {error}"))?;
    let mut unapplied = VecDeque::new();
    let mut at = 0;
    for batch in Batches::new(&log.rest) {
        let batch = batch.map_err(|error| format!("the metadata log cannot be read: {error}"))?;
        let bytes = log.rest.slice(at..at + batch.total_len());
        at += batch.total_len();
        if batch.next_offset() > applied {
            unapplied.push_back(UnappliedBatch { end: batch.next_offset(), bytes, proposed_at: None });
        }
    }
    Ok(unapplied)
}

/// Fails a node that can neither lead nor find another controller, since it would wait forever.
fn check_voters(voters: &VoterSet, me: ReplicaKey, is_used: bool) -> Result<(), String> {
    match voters.list() {
        _ if voters.is_only(me) => Ok(()),
        [] if is_used => Err(format!(
            "The quorum has no voters: its metadata log names none, so that controller.quorum.voters has to. Set it as it was \
             when the log was written, such as controller.quorum.voters={}@localhost:9093",
            me.id
        )),
        [] => Err("The quorum has no voters: this node was formatted to join controllers that run elsewhere, but \
                   controller.quorum.bootstrap.servers names none of them. Format it with --standalone for a quorum of its own"
            .into()),
        [voter] if voter.key.id == me.id => Err(format!(
            "The quorum's voter {} is stored in the directory with the id {}, and this metadata log in the one with the id {}: it was \
             moved. Move it back, and set metadata.log.dir to that directory",
            me.id, voter.key.directory, me.directory
        )),
        _ => Ok(()),
    }
}

/// New static voters that are a majority by themselves would elect a leader with an empty log, which this
/// node would follow.
fn check_new_voters(before: &[BrokerId], voters: &VoterSet) -> Result<(), String> {
    let new_count = voters.list().iter().filter(|voter| !before.contains(&voter.key.id)).count();
    if before.is_empty() || 2 * new_count <= voters.list().len() {
        return Ok(());
    }
    let ids: Vec<String> = before.iter().map(ToString::to_string).collect();
    Err(format!(
        concat!(
            "controller.quorum.voters had the ids {}, and most of those it has now are new: they could outvote this node and erase ",
            "all metadata. Set it back. To add controllers, raise kraft.version to 1 (corelog features upgrade), reformat them with ",
            "--no-initial-controllers, and use corelog metadata-quorum add-controller",
        ),
        ids.join(", ")
    ))
}

/// Builds the image of a snapshot.
pub(super) fn image_of(id: SnapshotId, contents: &Contents<'_>) -> Result<Image, String> {
    let mut replay = Replay::default();
    for record in decode_all(contents.records.iter().copied())? {
        replay
            .apply(&record)
            .map_err(|error| format!("the newest metadata snapshot is inconsistent: {error}"))?;
    }
    replay.advance(Provenance {
        last: id.end.plus(-1),
        epoch: id.epoch,
        timestamp: contents.last_log_timestamp,
    });
    Ok(replay.image().clone())
}

/// The SCRAM credentials that the log has if all of it is committed, or those of the bootstrap records if it
/// has no metadata yet.
fn uncommitted(
    applied: &Replay,
    unapplied: &VecDeque<UnappliedBatch>,
    bootstrap: &[Record],
    end: Offset,
) -> Uncommitted {
    let mut image = whole_log_image(applied, unapplied);
    if !image.metadata_version().has_scram() {
        for record in bootstrap {
            if let Record::ScramCredential { key, credential } = record {
                image.scram.insert(key.clone(), Arc::clone(credential));
            }
        }
    }
    Uncommitted { image, end }
}

/// The image that results if the whole log is committed.
pub(super) fn whole_log_image(applied: &Replay, unapplied: &VecDeque<UnappliedBatch>) -> Image {
    let mut replay = Replay::new(applied.image().clone());
    let mut timestamp = Timestamp::NONE;
    // A batch that does not apply stops the node when it is committed.
    let _ = unapplied.iter().try_for_each(|batch| apply(&mut replay, &batch.bytes, &mut timestamp));
    replay.image().clone()
}

pub(super) fn decode_all<'a>(values: impl Iterator<Item = &'a [u8]>) -> Result<Vec<Record>, String> {
    values
        .map(|value| {
            Record::decode(value).map_err(|error| format!("a metadata record cannot be read: {error}"))
        })
        .collect()
}

/// Applies one batch of the log.
pub(super) fn apply(replay: &mut Replay, bytes: &[u8], last_timestamp: &mut Timestamp) -> Result<(), String> {
    let batch =
        BatchView::parse(bytes).map_err(|error| format!("a metadata batch cannot be read: {error}"))?;
    if !batch.is_control() {
        let records = batch.records().ok_or("a metadata batch is compressed")?;
        for record in records {
            let record = record.map_err(|error| format!("a metadata batch cannot be read: {error}"))?;
            let record = Record::decode(record.value.unwrap_or_default())
                .map_err(|error| format!("a metadata record cannot be read: {error}"))?;
            replay.apply(&record).map_err(|error| format!("failed to apply a metadata record: {error}"))?;
        }
    }
    *last_timestamp = batch.max_timestamp();
    replay.advance(Provenance {
        last: batch.last_offset(),
        epoch: batch.leader_epoch(),
        timestamp: batch.max_timestamp(),
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Uuid;

    #[test]
    fn missing_controller_quorum_voters_suggests_formatting_only_for_a_new_log() {
        let me = ReplicaKey { id: BrokerId(7), directory: Uuid::ZERO };
        let why = |is_used| check_voters(&VoterSet::EMPTY, me, is_used).expect_err("it cannot lead");
        assert!(why(true).ends_with("controller.quorum.voters=7@localhost:9093"));
        assert!(why(false).contains("Format it with --standalone"));
    }
}
