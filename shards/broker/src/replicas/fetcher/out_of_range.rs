//! The requests between two fetches that find where a follower's log continues.
//!
//! After OFFSET_OUT_OF_RANGE the fetcher requests the leader's log start offset, and then its log end offset.
//! After OFFSET_MOVED_TO_TIERED_STORAGE it requests the leader's local log start offset, and then the leader
//! epoch of the record before it.

use bytes::Bytes;
use protocol::client::fetch::PartitionData;
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::{ErrorCode, LeaderEpoch, Map, Offset};

use super::{Fetcher, SentRequest};
use crate::messages::ids::PartitionKey;
use crate::partitions::partition::following::{Position, ReplicationFailure};
use crate::partitions::partition::search::special;
use crate::partitions::tasks::restore::TierBoundary;
use crate::peers;
use crate::replicas::{by_topic, error_of};
use crate::turn::Turn;

/// An offset of the leader's log. The tiered ones carry its log start offset.
#[derive(Clone, Copy)]
pub(super) enum OffsetSpec {
    Start,
    End,
    LocalStart(Offset),
    PendingUpload(Offset),
}

impl Fetcher {
    pub(super) fn on_error(
        &mut self,
        turn: &mut Turn<'_>,
        key: PartitionKey,
        sent: Position,
        entry: &PartitionData<'_>,
    ) {
        let wanted = match error_of(entry.error_code) {
            ErrorCode::OffsetOutOfRange => OffsetSpec::Start,
            ErrorCode::OffsetMovedToTieredStorage if entry.log_start_offset >= 0 => {
                match turn.partitions.table.starts_at_last_tiered(turn.node, key) {
                    true => OffsetSpec::PendingUpload(Offset(entry.log_start_offset)),
                    false => OffsetSpec::LocalStart(Offset(entry.log_start_offset)),
                }
            }
            error => return self.back_off(turn, key, error),
        };
        self.out_of_range.insert(key, (sent, wanted));
    }

    pub(super) fn send_list_offsets(&mut self, turn: &mut Turn<'_>) {
        let sent: Vec<_> = std::mem::take(&mut self.out_of_range).into_iter().collect();
        let topics = by_topic(&sent, |partition_index, &(position, wanted)| ListOffsetsPartition {
            partition_index,
            current_leader_epoch: position.leader_epoch.0,
            timestamp: match wanted {
                OffsetSpec::Start => special::EARLIEST,
                OffsetSpec::End => special::LATEST,
                OffsetSpec::LocalStart(_) => special::EARLIEST_LOCAL,
                OffsetSpec::PendingUpload(_) => special::EARLIEST_PENDING_UPLOAD,
            },
        });
        let topics = topics.filter_map(|(id, partitions)| {
            Some(ListOffsetsTopic { name: turn.node.topic(id)?.name.to_string().into(), partitions })
        });
        let request = ListOffsetsRequest {
            replica_id: turn.node.identity.id.0,
            topics: topics.collect(),
            ..Default::default()
        };
        self.send(turn, &request, SentRequest::Offsets(sent));
    }

    pub(super) fn on_offsets(
        &mut self,
        turn: &mut Turn<'_>,
        sent: Vec<(PartitionKey, (Position, OffsetSpec))>,
        body: Option<&Bytes>,
    ) {
        let response = body.and_then(|body| peers::read::<ListOffsetsRequest<'_>>(body).ok());
        let mut offsets = Map::default();
        for topic in response.iter().flat_map(|response| &response.topics) {
            let Some(id) = turn.node.topic_named(&topic.name).map(|topic| topic.id) else { continue };
            let entries = topic.partitions.iter().filter(|entry| entry.error_code == 0 && entry.offset >= 0);
            offsets.extend(entries.map(|entry| {
                ((id, entry.partition_index), (Offset(entry.offset), LeaderEpoch(entry.leader_epoch)))
            }));
        }
        for (key, (position, wanted)) in sent {
            let (partitions, cx) = &mut turn.partitions_cx();
            // The offset to request next, if any.
            let next = match (offsets.get(&(key.topic, key.partition.0)).copied(), wanted) {
                (Some((start, _)), OffsetSpec::Start)
                    if start > position.offset && partitions.table.starts_at_last_tiered(cx.node, key) =>
                {
                    Ok(Some(OffsetSpec::PendingUpload(start)))
                }
                (Some((start, _)), OffsetSpec::Start) => partitions
                    .on_leader_start(cx, key, &position, start)
                    .map(|is_explained| (!is_explained).then_some(OffsetSpec::End)),
                (Some((end, _)), OffsetSpec::End) => {
                    partitions.on_leader_end(cx, key, &position, end).map(|()| None)
                }
                (
                    Some((offset, epoch)),
                    OffsetSpec::LocalStart(log_start) | OffsetSpec::PendingUpload(log_start),
                ) => {
                    let boundary = TierBoundary { log_start, offset, previous_epoch: epoch };
                    if offset <= log_start {
                        // Nothing is in the remote tier.
                        let restarted = partitions.on_leader_start(cx, key, &position, offset);
                        restarted.and_then(|is_explained| {
                            is_explained.then_some(None).ok_or(ReplicationFailure::Retry)
                        })
                    } else if epoch.0 > 0 {
                        self.boundaries.insert(key, (position, boundary));
                        Ok(None)
                    } else {
                        self.restore(turn, key, &position, boundary);
                        Ok(None)
                    }
                }
                // All segments are already in remote storage, or the leader does not support this special
                // timestamp (KIP-1023).
                (None, OffsetSpec::PendingUpload(log_start)) => Ok(Some(OffsetSpec::LocalStart(log_start))),
                (None, _) => Err(ReplicationFailure::Retry),
            };
            match next {
                Ok(None) => {}
                Ok(Some(wanted)) => _ = self.out_of_range.insert(key, (position, wanted)),
                Err(_) => self.back_off(turn, key, ErrorCode::OffsetOutOfRange),
            }
        }
    }

    pub(super) fn send_offset_for_leader_epoch(&mut self, turn: &mut Turn<'_>) {
        let sent: Vec<_> = std::mem::take(&mut self.boundaries).into_iter().collect();
        let topics = by_topic(&sent, |partition, (position, boundary)| OffsetForLeaderPartition {
            partition,
            current_leader_epoch: position.leader_epoch.0,
            leader_epoch: boundary.previous_epoch.0 - 1,
        });
        let topics = topics.filter_map(|(id, partitions)| {
            Some(OffsetForLeaderTopic { topic: turn.node.topic(id)?.name.to_string().into(), partitions })
        });
        let request =
            OffsetForLeaderEpochRequest { replica_id: turn.node.identity.id.0, topics: topics.collect() };
        self.send(turn, &request, SentRequest::Epochs(sent));
    }

    pub(super) fn on_epochs(
        &mut self,
        turn: &mut Turn<'_>,
        sent: Vec<(PartitionKey, (Position, TierBoundary))>,
        body: Option<&Bytes>,
    ) {
        let response = body.and_then(|body| peers::read::<OffsetForLeaderEpochRequest<'_>>(body).ok());
        let mut ends = Map::default();
        for topic in response.iter().flat_map(|response| &response.topics) {
            let Some(id) = turn.node.topic_named(&topic.topic).map(|topic| topic.id) else { continue };
            let entries = topic.partitions.iter().filter(|entry| entry.error_code == 0);
            ends.extend(entries.map(|entry| {
                ((id, entry.partition), (LeaderEpoch(entry.leader_epoch), Offset(entry.end_offset)))
            }));
        }
        for (key, (position, mut boundary)) in sent {
            let Some(&(earlier, end)) = ends.get(&(key.topic, key.partition.0)) else {
                self.back_off(turn, key, ErrorCode::OffsetMovedToTieredStorage);
                continue;
            };
            if end >= boundary.offset {
                boundary.previous_epoch = earlier;
            }
            self.restore(turn, key, &position, boundary);
        }
    }

    /// Restarts a partition from the remote tier. It backs off in any case, since that may still fail; a new
    /// offset ends the backoff.
    fn restore(&mut self, turn: &mut Turn<'_>, key: PartitionKey, sent: &Position, boundary: TierBoundary) {
        let (partitions, cx) = &mut turn.partitions_cx();
        let error = match partitions.on_tier_boundary(cx, key, sent, boundary) {
            Ok(()) => ErrorCode::None,
            Err(_) => ErrorCode::OffsetMovedToTieredStorage,
        };
        self.back_off(turn, key, error);
    }
}
