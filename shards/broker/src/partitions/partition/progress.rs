//! Tells a batch's or a marker's wait for the local disk from its wait for replicas, and finds the replica
//! that it waited for last.

use protocol::{BrokerId, ErrorCode, Mono};

use super::{Partition, Produce, error_response};
use crate::messages::ids::Requester;
use crate::messages::partition::ShardResponse;
use crate::messages::trace::Progress;

impl Produce {
    /// The error response for a batch that this leader can no longer acknowledge.
    pub(super) fn fail(&self, code: ErrorCode) -> ShardResponse {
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
        if self.produces[1].is_empty() {
            return;
        }
        let end = self.safe_end();
        let written = self.produces[1].iter_mut().rev().skip_while(|produce| produce.end > end);
        written.take_while(|produce| produce.written_at == Mono::NEVER).for_each(|it| it.written_at = now);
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
