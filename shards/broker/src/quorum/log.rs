//! File I/O of the metadata log: ordered appends, syncs, preallocation and segment deletion.
//!
//! This module does not interpret records or votes.
//!
//! Invariants:
//! - Batches are written in append order, with one write in flight, so a kill never leaves a gap. A sync
//!   covers all earlier appends.
//! - A full disk loses nothing and is not fatal. Writes wait for space, and so does the sync that every
//!   response depends on. Raft is not notified, because it has not acknowledged those writes yet.
//! - Any other failed write and any failed sync is fatal, since the content of the disk is then unknown.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use protocol::records::BatchView;
use protocol::{Mono, Now, Offset};
use raft::{RaftEvent, SyncToken};
use storage::batch::BatchInfo;
use storage::jobs::dir::write_clean_shutdown;
use storage::jobs::perform;
use storage::work::{DeleteSegments, SyncPlan, Work};
use storage::{FileRef, Placement};

use super::publish::Feed;
use super::{Operation, Quorum, UnappliedBatch, job, markers};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, Token};
use crate::messages::io::{IoFailure, IoResult, Shortage, io_result, sync_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::log::Level;
use crate::messages::quorum::QuorumJobResult;

/// The back-off after a write has found the disk full.
pub(super) const RETRY_MS: i64 = 500;
/// The space preallocated after the log's end, so that a full disk does not stop the quorum at once. It lasts
/// an idle node for hours, and is extended when half of it is used.
const RESERVE_BYTES: u64 = 4 << 20;
/// Preallocation uses small pieces, because a nearly full disk rejects a large one entirely. The remaining
/// space must still be claimed, or the next start cannot persist its vote.
const RESERVE_PIECE_BYTES: u64 = 128 << 10;

/// The batches that have yet to be written, in log order.
#[derive(Default)]
pub(super) struct Writes {
    waiting: VecDeque<Write>,
    /// The count of leading batches in flight. They are contiguous in one file.
    in_flight_count: usize,
    /// When to retry after a full disk.
    pub(super) retry_at: Option<Mono>,
    pub(super) is_full: bool,
    /// The last failed write has requested space from the reserve (`space`).
    has_tried_reserve: bool,
    /// The total bytes in `waiting`.
    size: usize,
}

impl Writes {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether the backlog is so large that fetching must pause.
    pub(super) fn is_backed_up(&self) -> bool {
        self.size > raft::BATCH_BYTES_MAX
    }
}

struct Write {
    end: Offset,
    file: FileRef,
    position: u64,
    bytes: Bytes,
}

/// The end of the preallocated space in a segment.
#[derive(Default)]
pub(super) struct Reserve {
    segment: Offset,
    upto: u64,
}

impl Quorum {
    pub(super) fn append(&mut self, now: Now, batches: &Bytes, effects: &mut Effects) {
        let mut at = 0;
        while at < batches.len() {
            let Some(running) = &mut self.running else { return };
            let Ok(batch) = BatchView::parse(&batches[at..]) else { return };
            let bytes = batches.slice(at..at + batch.total_len());
            at += bytes.len();
            let Some(info) = BatchInfo::parse(&bytes) else { return };
            let base = batch.base_offset();
            let end = batch.next_offset();
            let placed =
                running.log.plan_append_as_follower(now, batch.leader_epoch(), base, bytes.len(), &info);
            let Ok(placement) = placed else {
                effects.push(Effect::Fatal("a metadata batch does not continue the metadata log".into()));
                return;
            };
            let proposed_at = running.leads(batch.leader_epoch()).then_some(now.mono);
            match proposed_at {
                Some(_) => self.counts.appended_records += end.0.abs_diff(base.0),
                None => self.counts.fetched_records += end.0.abs_diff(base.0),
            }
            running.unapplied.push_back(UnappliedBatch { end, bytes: bytes.clone(), proposed_at });
            let Placement { file, position, .. } = placement;
            running.writes.size += bytes.len();
            running.writes.waiting.push_back(Write { end, file: FileRef::clone(&file), position, bytes });
            self.preallocate(&file, position, effects);
        }
        self.write_next(effects);
    }

    /// Writes the next contiguous batches, unless a write is in flight or backing off.
    pub(super) fn write_next(&mut self, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let writes = &mut running.writes;
        if writes.in_flight_count > 0 || writes.retry_at.is_some() {
            return;
        }
        let Some(first) = writes.waiting.front() else { return };
        let file = FileRef::clone(&first.file);
        let position = first.position;
        let together = writes.waiting.iter().take_while(|write| Arc::ptr_eq(&write.file, &file));
        let buffers: Vec<Bytes> = together.map(|write| Bytes::copy_from_slice(&write.bytes)).collect();
        writes.in_flight_count = buffers.len();
        let token = self.node.token(Issuer::Quorum);
        self.operations.insert(token, Operation::Append);
        effects.push(Effect::Append { token, file, position, buffers, is_bulk: false });
    }

    /// Preallocates space after `position`.
    fn preallocate(&mut self, file: &FileRef, position: u64, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let segment = running.log.active_base();
        let limit = u64::from(running.log.config().segment_bytes);
        let reserve = &mut running.reserve;
        if reserve.segment != segment || reserve.upto < position {
            *reserve = Reserve { segment, upto: position };
        }
        if reserve.upto - position > RESERVE_BYTES / 2 || reserve.upto >= limit {
            return;
        }
        let upto = limit.min(reserve.upto + RESERVE_BYTES);
        while reserve.upto < upto {
            let len = RESERVE_PIECE_BYTES.min(upto - reserve.upto);
            effects.push(Effect::Allocate { file: FileRef::clone(file), from: reserve.upto, len });
            reserve.upto += len;
        }
    }

    pub(super) fn on_appended(
        &mut self,
        now: Now,
        token: Token,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        let Some(Operation::Append) = self.operations.remove(&token) else { return };
        let Some(running) = &mut self.running else { return };
        let writes = &mut running.writes;
        let written = std::mem::take(&mut writes.in_flight_count);
        match result {
            Ok(()) => {
                writes.has_tried_reserve = false;
                writes.size -= writes.waiting.range(..written).map(|write| write.bytes.len()).sum::<usize>();
                if let Some(last) = writes.waiting.drain(..written).next_back() {
                    running.log.written(last.end);
                }
                if writes.waiting.is_empty() && std::mem::take(&mut writes.is_full) {
                    // Preallocations have failed while the disk was full.
                    running.reserve = Reserve::default();
                    effects.log(Level::Info, "metadata log is writable again", Vec::new());
                }
            }
            Err(IoFailure::Full(lack)) => {
                self.stall.shortage = Some(lack);
                writes.retry_at = Some(now.mono.after_ms(RETRY_MS));
                if lack == Shortage::Space
                    && !std::mem::replace(&mut writes.has_tried_reserve, true)
                    && let Some(first) = writes.waiting.front()
                {
                    let file = FileRef::clone(&first.file);
                    let position = first.position;
                    let len = writes.size as u64;
                    self.allocate_from_reserve(file, position, len, effects);
                } else {
                    // Freed space refills the reserve first, so every second retry uses the reserve.
                    writes.has_tried_reserve = false;
                    self.on_append_blocked(lack, effects);
                }
            }
            Err(failure) => {
                effects.push(Effect::Fatal(
                    format!("failed to write the metadata log in {}: {failure}", self.path.display()).into(),
                ));
                return;
            }
        }
        self.retry_pending_reads(effects);
        self.write_next(effects);
        self.maybe_sync(effects);
        // File work normally starts after a sync, but an observer never syncs.
        if !self.identity.raft.controller {
            self.work(effects);
        }
        if self.stopping {
            self.close(effects);
        }
    }

    pub(super) fn on_allocated(&mut self, now: Now, is_granted: bool, effects: &mut Effects) {
        let Some(running) = self.running.as_mut().filter(|_| !self.closing) else { return };
        if is_granted {
            running.writes.retry_at = None;
            self.on_reserve_used(now, effects);
            self.write_next(effects);
        } else if running.writes.retry_at.is_some() {
            self.on_append_blocked(Shortage::Space, effects);
        }
    }

    fn on_append_blocked(&mut self, lack: Shortage, effects: &mut Effects) {
        if let Some(running) = &mut self.running
            && !std::mem::replace(&mut running.writes.is_full, true)
        {
            let fields =
                vec![lack.field(), ("dir", self.path.display().to_string()), IoFailure::Full(lack).field()];
            effects.log(
                Level::Error,
                "metadata log dir is full; metadata changes wait until space is free",
                fields,
            );
        }
    }

    /// Syncs once everything appended so far is written.
    pub(super) fn maybe_sync(&mut self, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        if !running.writes.waiting.is_empty() {
            return;
        }
        let Some(token) = running.sync.take() else { return };
        let Some(plan) = running.log.sync_plan() else {
            job(effects, move |_| QuorumJobResult::Synced(token, None, Ok(())));
            return;
        };
        self.sync(token, plan, effects);
    }

    pub(super) fn sync(&mut self, token: SyncToken, plan: SyncPlan, effects: &mut Effects) {
        if let ([file], None) = (&plan.files[..], &plan.dir) {
            let operation = self.node.token(Issuer::Quorum);
            let file = FileRef::clone(file);
            self.operations.insert(operation, Operation::Sync(token, plan));
            effects.push(Effect::Sync { token: operation, file });
        } else {
            job(effects, move |disk| {
                let result = sync_result(perform::sync(disk, &plan));
                QuorumJobResult::Synced(token, Some(plan), result)
            });
        }
    }

    pub(super) fn synced(
        &mut self,
        now: Now,
        token: SyncToken,
        plan: Option<SyncPlan>,
        result: IoResult<()>,
        effects: &mut Effects,
    ) {
        let Some(running) = &mut self.running else { return };
        match (result, plan) {
            (Ok(()), Some(plan)) => running.log.synced(plan.upto, now),
            (Ok(()), None) => {}
            (Err(IoFailure::Full(lack)), Some(plan)) => {
                self.stall.shortage = Some(lack);
                running.late_sync = Some((now.mono.after_ms(RETRY_MS), token, plan));
                return;
            }
            (Err(failure), _) => {
                let why = format!("failed to sync the metadata log in {}: {failure}", self.path.display());
                if self.feed.has_started() {
                    return effects.push(Effect::Fatal(why.into()));
                }
                // The clean shutdown markers are removed, because only a startup without them rewrites the
                // log's unsynced tail.
                let identity = Arc::clone(&self.identity);
                return job(effects, move |disk| {
                    markers::remove(disk, &identity);
                    QuorumJobResult::Failed(why)
                });
            }
        }
        running.is_syncing = false;
        self.raft_event(now, RaftEvent::LogSynced { token }, effects);
        self.work(effects);
        if self.stopping {
            self.close(effects);
        }
    }

    /// Starts the log's pending file work.
    pub(super) fn work(&mut self, effects: &mut Effects) {
        let Some(running) = self.running.as_mut().filter(|running| !running.is_rewriting) else { return };
        while let Some(work) = running.log.next_work() {
            job(effects, move |disk| {
                let result = io_result(perform::work(disk, &work));
                QuorumJobResult::FileWork(work, result)
            });
        }
    }

    pub(super) fn on_file_work(&mut self, now: Now, work: Work, done: bool) {
        let Some(running) = &mut self.running else { return };
        match work {
            Work::Finish(finish) if done => running.log.finished(&finish),
            Work::Sidecars(write) if done => running.log.on_sidecars_written(&write.done()),
            Work::Sidecars(_) => running.log.on_sidecars_failed(),
            Work::Delete(segments) => {
                if done {
                    running.log.deleted(&segments);
                }
                running.removals.push((now.mono.after_ms(segments.delay_ms), segments));
            }
            Work::Finish(_) | Work::Epochs { .. } => {}
        }
    }

    /// Removes the renamed segments whose deletion delay has passed.
    pub(super) fn remove_segments(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let mut due: Vec<DeleteSegments> = Vec::new();
        running.removals.retain(|(at, segments)| {
            if *at <= now.mono {
                due.push(segments.clone());
            }
            *at > now.mono
        });
        for segments in due {
            effects.job(JobQueue::File, move |disk| {
                let _ = perform::remove_deleted(disk, &segments);
                JobResult::Untracked
            });
        }
    }

    /// Closes the log cleanly and then stops this core.
    pub(super) fn close(&mut self, effects: &mut Effects) {
        let Some(running) = &mut self.running else {
            effects.push(Effect::Stopped);
            return;
        };
        let writes = &running.writes;
        self.stopping = true;
        let is_busy = writes.in_flight_count > 0 || running.is_rewriting;
        if self.closing || is_busy || (running.sync.is_some() && writes.waiting.is_empty()) {
            return;
        }
        self.closing = true;
        // Batches that found no space were never acknowledged.
        let back = (!writes.waiting.is_empty()).then(|| running.log.roll_back());
        let finish = running.log.close();
        let identity = Arc::clone(&self.identity);
        let own =
            self.node.image.brokers.get(&identity.id).filter(|own| own.incarnation == identity.incarnation);
        let epoch = own.map_or(identity.previous_epoch, |own| own.epoch);
        let restores_markers = matches!(self.feed, Feed::RemovingMarkers { .. });
        job(effects, move |disk| {
            // If the shards never got a metadata image, they have opened no log, so the clean shutdown
            // markers can be restored.
            for (_, dir) in markers::marked_dirs(&identity).filter(|_| restores_markers) {
                let _ = write_clean_shutdown(disk, &dir.path, epoch.0);
            }
            // If this fails, recovery repairs the log at the next start.
            let _ = back
                .map_or(Ok(()), |back| perform::roll_back(disk, &back))
                .and_then(|()| perform::finish(disk, &finish));
            QuorumJobResult::Closed
        });
    }
}
