//! Tells a batch's or a marker's wait for the local disk from its wait for replicas, and finds the replica
//! that it waited for last. The same goes for a coordinator's records, whose responses carry no stamps.

use protocol::{BrokerId, ErrorCode, Mono};

use super::isr::CommitWait;
use super::{Partition, Produce, error_response};
use crate::messages::ids::Requester;
use crate::messages::partition::{Progress, ShardResponse};
use crate::node::Node;
use crate::timing::slow::DiskOperation;
use crate::timing::stalls::StallKind;
use crate::timing::trace::Span;

impl Produce {
    /// The error response for a batch that this leader can no longer acknowledge.
    pub(in crate::partitions) fn fail(&self, code: ErrorCode) -> ShardResponse {
        let mut response =
            if self.is_marker { ShardResponse::marker_error(code) } else { error_response(code, None) };
        if let ShardResponse::Produce { progress, .. } | ShardResponse::WriteMarker(_, progress) =
            &mut response
        {
            progress.written_at = self.written_at;
        }
        response
    }
}

impl Partition {
    /// A write or a sync has ended. The batches that it covers wait only for replicas from now on.
    #[inline]
    pub(in crate::partitions) fn stamp_written(&mut self, now: Mono) {
        if !self.subscribers.is_empty() {
            self.maybe_begin_commit_wait(now);
        }
        if self.produces[1].is_empty() {
            return;
        }
        let end = self.safe_end();
        let written = self.produces[1].iter_mut().rev().skip_while(|produce| produce.end > end);
        written.take_while(|produce| produce.written_at == Mono::NEVER).for_each(|it| it.written_at = now);
    }

    fn maybe_begin_commit_wait(&mut self, now: Mono) {
        if self.isr.commit_wait.is_none() {
            let end = self.safe_end();
            let follower = self.isr.last_follower(end).filter(|_| self.hw() < end);
            self.isr.commit_wait = follower.map(|follower| CommitWait { end, since: now, follower });
        }
    }

    /// A follower has fetched, so another may be the last one now.
    #[inline]
    pub(in crate::partitions) fn update_commit_wait(&mut self) {
        if let Some(wait) = self.isr.commit_wait
            && let Some(follower) = self.isr.last_follower(wait.end)
        {
            self.isr.commit_wait = Some(CommitWait { follower, ..wait });
        }
    }

    pub(in crate::partitions) fn end_commit_wait(&mut self, now: Mono, node: &Node) {
        let hw = self.hw();
        if let Some(wait) = self.isr.commit_wait.take_if(|wait| wait.end <= hw) {
            node.maybe_record_replication(self.key, wait.follower, Span::new(wait.since, now));
            self.maybe_begin_commit_wait(now);
        }
    }

    /// What the partition's requests may be waiting for, and since when. It names one follower at most.
    pub(in crate::partitions) fn ongoing_stalls(&self) -> impl Iterator<Item = (StallKind, Mono)> {
        let disk = |operation, began| (StallKind::Disk(self.dir, operation), began);
        let write = self.write_in_flight.as_ref().map(|write| disk(DiskOperation::Write, write.began));
        let is_sync_awaited = self.safe_end() < self.log.end();
        let sync = self.syncing.filter(|_| is_sync_awaited).map(|began| disk(DiskOperation::Sync, began));
        let written = self.produces[1].front().filter(|produce| produce.written_at != Mono::NEVER);
        let awaited = written.and_then(|it| Some((self.isr.last_follower(it.end)?, it.written_at)));
        let commit =
            self.isr.commit_wait.filter(|wait| self.hw() < wait.end).map(|it| (it.follower, it.since));
        let deletion = self.deletions.first().and_then(|it| Some((it.follower?, it.since)));
        let awaited = awaited.or(commit).or(deletion);
        let replication =
            awaited.map(|(follower, since)| (StallKind::Replication(self.key, follower), since));
        [write, sync, replication].into_iter().flatten()
    }

    /// A wait that no fetch has ended has timed out on a member of the ISR, or has outlasted the follower
    /// that has just left it.
    #[inline]
    pub(super) fn progress(&self, produce: &Produce) -> Progress {
        let mut progress = Progress { written_at: produce.written_at, dir: Some(self.dir), ..Progress::NONE };
        if produce.written_at != Mono::NEVER {
            let behind = self.isr.followers.iter().filter(|follower| follower.end < produce.end);
            let last = behind.max_by_key(|follower| (self.isr.members.contains(&follower.id), follower.end));
            progress.follower = last.map_or(BrokerId::NONE, |follower| follower.id);
        }
        progress
    }

    /// Names the follower whose fetch has completed these requests.
    pub(in crate::partitions) fn credit(follower: BrokerId, responses: &mut [(Requester, ShardResponse)]) {
        for (_, response) in responses {
            if let ShardResponse::Produce { progress, .. } | ShardResponse::WriteMarker(_, progress) =
                response
            {
                progress.follower = follower;
            }
        }
    }
}
