//! Transactional offsets: TxnOffsetCommit and the markers that end their transactions.
//!
//! The offsets are written at once in a transactional batch, and take effect on commit. The host verifies the
//! transaction and delivers its marker.

use std::sync::Arc;

use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponseTopic,
};
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
};
use protocol::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use protocol::{ErrorCode, ProducerEpoch, ProducerId};

use crate::groups::{Before, GroupEntry, Groups, World};
use crate::messages::{Client, Kind, Marker, Output, RequestId, Response};
use crate::offsets;
use crate::record::Record;

/// TxnOffsetCommit. Before v6, a stale member epoch or unknown group is reported as ILLEGAL_GENERATION.
pub fn commit(
    groups: &mut Groups,
    world: &World<'_>,
    request_id: RequestId,
    client: &Client,
    request: TxnOffsetCommitRequest<'static>,
    out: &mut Vec<Output>,
) {
    let producer = (ProducerId(request.producer_id), ProducerEpoch(request.producer_epoch));
    let commit = as_commit(request);
    let planned = offsets::plan_commit(groups, world, client.version, true, &commit);
    let (offsets, topics) = planned.unwrap_or_else(|error| {
        let is_new = error == ErrorCode::StaleMemberEpoch && client.version < 6;
        let error = if is_new { ErrorCode::IllegalGeneration } else { error };
        (Vec::new(), offsets::error_response(&commit, error).topics)
    });
    groups.write_in_transaction(world, producer, offsets, out);
    out.push(Output::Response(request_id, Response::CommitInTransaction(of_transaction(topics))));
}

/// Converts OffsetCommit results to a TxnOffsetCommit response.
fn of_transaction(topics: Vec<OffsetCommitResponseTopic<'static>>) -> TxnOffsetCommitResponse<'static> {
    let topics = topics.into_iter().map(|topic| TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: (topic.partitions.iter())
            .map(|partition| TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: partition.error_code,
            })
            .collect(),
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..TxnOffsetCommitResponse::default() }
}

/// Converts a TxnOffsetCommit to the equivalent OffsetCommit.
fn as_commit(request: TxnOffsetCommitRequest<'static>) -> OffsetCommitRequest<'static> {
    let topics = request.topics.into_iter().map(|topic| OffsetCommitRequestTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: (topic.partitions.into_iter())
            .map(|partition| OffsetCommitRequestPartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                committed_metadata: partition.committed_metadata,
            })
            .collect(),
    });
    OffsetCommitRequest {
        group_id: request.group_id,
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        topics: topics.collect(),
        ..OffsetCommitRequest::default()
    }
}

impl Groups {
    /// Replays a transaction marker.
    pub fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        self.apply_end(producer, is_committed);
    }

    /// Adds pending transactional offsets and writes them as one batch.
    fn write_in_transaction(
        &mut self,
        world: &World<'_>,
        (producer, epoch): (ProducerId, ProducerEpoch),
        offsets: Vec<offsets::Planned>,
        out: &mut Vec<Output>,
    ) {
        if offsets.is_empty() {
            return;
        }
        // A committed offset of a deleted topic with the same name gets its tombstone first. A later
        // tombstone would also remove this transaction's offset, and without a tombstone the stale offset
        // would remain after an abort.
        let replaced = offsets.iter().filter(|(key, value)| self.has_only_deleted_offsets(world, key, value));
        let tombstones = replaced.map(|(key, _)| Record::OffsetCommit(key.clone(), None)).collect();
        self.write_in_chunks(tombstones, out);
        let mut records = Vec::new();
        let mut undo = Vec::new();
        for (key, value) in offsets {
            records.push(Record::OffsetCommit(key.clone(), Some(value.clone())));
            undo.push(Before::Offset(self.apply_in_transaction(producer, key, value)));
        }
        self.emit_write(Kind::Transactional(producer, epoch), records, undo, out);
    }

    /// Whether a partition has offsets, and all of them belong to deleted topics. `new` is an offset of the
    /// current topic.
    fn has_only_deleted_offsets(
        &self,
        world: &World<'_>,
        key: &OffsetCommitKey<'_>,
        new: &OffsetCommitValue<'_>,
    ) -> bool {
        let is_deleted = |old: &OffsetCommitValue<'static>| {
            let has_ids = !old.topic_id.is_zero() && !new.topic_id.is_zero();
            has_ids && old.topic_id != new.topic_id
                || self.maintenance.is_being_deleted(world, &key.topic, old)
        };
        let held = self.held.get(&*key.group);
        held.is_some_and(|held| held.offsets.has_only(&key.topic, key.partition, is_deleted))
    }

    /// Writes a marker, and applies or discards the transaction's offsets.
    pub(crate) fn mark(&mut self, request_id: RequestId, marker: Marker, out: &mut Vec<Output>) {
        self.write(Vec::new(), out);
        let before = self.apply_end(marker.producer_id, marker.is_committed);
        let undo = before.into_iter().map(Before::Offset).collect();
        self.emit_write(Kind::Marker(marker), Vec::new(), undo, out);
        out.push(Output::Response(request_id, Response::WriteMarker(ErrorCode::None)));
    }

    pub(crate) fn apply_in_transaction(
        &mut self,
        producer: ProducerId,
        key: OffsetCommitKey<'static>,
        value: OffsetCommitValue<'static>,
    ) -> offsets::Before {
        let name = match self.held.get_key_value(&*key.group) {
            Some((name, _)) => name.clone(),
            None => Arc::from(&*key.group),
        };
        let held = self
            .held
            .entry(name.clone())
            .or_insert_with(|| GroupEntry { needs_resume: !self.is_loaded, ..GroupEntry::default() });
        self.transactions.entry(producer).or_default().insert(name);
        held.offsets.apply_open(producer, key, value)
    }

    fn apply_end(&mut self, producer: ProducerId, is_committed: bool) -> Vec<offsets::Before> {
        let mut before = Vec::new();
        for name in self.transactions.remove(&producer).unwrap_or_default() {
            if let Some(held) = self.held.get_mut(&name) {
                before.extend(held.offsets.end_transaction(&name, producer, is_committed));
            }
        }
        before
    }

    /// Rolls back an offset change, recreating the group if it was removed since.
    pub(crate) fn restore_offset(&mut self, before: offsets::Before) {
        let name = Arc::<str>::from(&*before.key.group);
        let held = self.held.entry(name.clone()).or_default();
        for producer in held.offsets.restore(before) {
            self.transactions.entry(producer).or_default().insert(name.clone());
        }
    }
}
