//! Routes what `replicas` and the followers' fetches have learned from other nodes. It decides nothing.

use bytes::Bytes;
use protocol::client::fetch::PartitionData;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Now, Offset};

use super::Partitions;
use super::cx::Cx;
use super::data_path::held::{self, EpochQuery, LeaderLog};
use super::data_path::{following, leading};
use super::lifecycle::emptied::{self, SizeQuery};
use super::partition::following::{Position, ReplicationFailure};
use super::partition::isr::Proposal;
use super::tasks::restore::TierBoundary;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::partition::Acknowledgement;
use crate::node::Node;

impl Partitions {
    /// Counts the offset of a follower's pipelined fetch if it is valid. It gets no response.
    #[inline]
    pub fn on_acknowledgement(
        &mut self,
        now: Now,
        node: &mut Node,
        key: PartitionKey,
        acknowledgement: &Acknowledgement,
    ) {
        leading::on_acknowledgement(&mut self.table, now, node, key, acknowledgement);
    }

    /// `result` has the committed ISR and its partition epoch. Returns whether the proposal must be retried.
    pub fn on_alter_partition_response(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        proposal: &Proposal,
        result: Result<(Vec<BrokerId>, i32), ErrorCode>,
    ) -> bool {
        leading::on_alter_partition_response(cx, &mut self.table, key, proposal, result)
    }

    /// The `MaxWaitMs` for a replica fetch that would wait for `wait_ms`.
    #[inline]
    #[must_use]
    pub fn fetch_wait_ms(&self, now: Mono, wait_ms: i32) -> i32 {
        self.tasks.slow.fetch_wait_ms(now, &self.table.identity, wait_ms)
    }

    /// Applies a partition's successful response to a fetch from `requested`. `entry` was decoded from
    /// `body`.
    #[inline]
    pub fn replicate(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        requested: &Position,
        entry: &PartitionData<'_>,
        body: &Bytes,
    ) -> Result<(), ReplicationFailure> {
        let result = following::replicate(cx, &mut self.table, key, requested, entry, body);
        self.handle_notices(cx);
        result
    }

    /// Like [`Self::replicate`] for a pipelined fetch. Returns `None` unless the response continues the log.
    #[inline]
    pub fn replicate_ahead(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        requested: &Position,
        entry: &PartitionData<'_>,
        body: &Bytes,
    ) -> Option<Result<(), ReplicationFailure>> {
        following::replicate_ahead(cx, &mut self.table, key, requested, entry, body)
    }

    /// Handles the leader's log start offset after OFFSET_OUT_OF_RANGE. Returns whether it explains the
    /// error.
    pub fn on_leader_start(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        requested: &Position,
        start: Offset,
    ) -> Result<bool, ReplicationFailure> {
        let result = following::on_leader_start(&mut self.table, key, requested, start, cx.effects);
        self.handle_notices(cx);
        result
    }

    /// Handles the leader's log end offset after OFFSET_OUT_OF_RANGE, as after an unclean election.
    pub fn on_leader_end(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        requested: &Position,
        end: Offset,
    ) -> Result<(), ReplicationFailure> {
        let result = following::on_leader_end(&mut self.table, key, requested, end, cx.effects);
        self.handle_notices(cx);
        result
    }

    /// Handles a fetch from `requested` whose offset the leader has only in the remote tier.
    pub fn on_tier_boundary(
        &mut self,
        cx: &mut Cx<'_>,
        key: PartitionKey,
        requested: &Position,
        boundary: TierBoundary,
    ) -> Result<(), ReplicationFailure> {
        self.tasks.restores.on_tier_boundary(cx, &mut self.table, key, requested, boundary)
    }

    /// Handles another replica's response to a repair, or with `None` the failure of the fetch.
    pub fn on_repair_response(&mut self, cx: &mut Cx<'_>, token: Token, body: Option<&[u8]>) {
        if let Some(key) = self.tasks.repairs.fetcher_of(token) {
            self.maybe_refresh(cx, key);
        }
        self.tasks.repairs.on_response(cx, &mut self.table, token, body);
        self.handle_notices(cx);
    }

    /// Fails the held Produces that no leader will report on. Returns the queries for the others.
    pub fn check_held(&mut self, cx: &mut Cx<'_>) -> Vec<(PartitionKey, EpochQuery)> {
        let queries = held::check_held(&mut self.table, cx.now.mono, cx.node, cx.effects);
        self.handle_notices(cx);
        queries
    }

    /// Decides the held Produces of the leader epoch `epoch` by what a later leader reports about it.
    pub fn on_leader_log(&mut self, cx: &mut Cx<'_>, key: PartitionKey, epoch: LeaderEpoch, log: &LeaderLog) {
        held::on_leader_log(&mut self.table, key, epoch, log);
        self.handle_notices(cx);
    }

    /// The queries for the other replicas of emptied ones.
    pub fn take_size_queries(&mut self) -> Vec<SizeQuery> {
        self.lifecycle.take_size_queries()
    }

    /// The queried broker has reported a log size of 0.
    pub fn on_empty_replica(&mut self, query: SizeQuery) {
        emptied::on_empty_replica(&mut self.table, query);
    }
}
