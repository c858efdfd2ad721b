//! Tells what a pending request has waited for, so that its time goes to the right stage.
//!
//! A wait for a shard, a job or the disk is local time, which needs no stamp.

use protocol::{ApiKey, BrokerId, Mono, PartitionIndex};

use super::fetch::wait::Stage;
use super::gather::Gather;
use super::waiting::Wait;
use crate::messages::ids::PartitionKey;
use crate::messages::partition::ShardResponse;
use crate::messages::trace::{Awaited, Trace};
use crate::node::Node;

/// After a shorter wait, the request keeps the last partition that it was sent to.
const PARTITION_NAMED_AFTER_NS: u64 = 1_000_000;

impl Wait {
    /// Stamps the end of this wait.
    #[inline]
    pub fn end(&mut self, now: Mono, node: &Node, trace: &mut Trace) {
        let (mut from, mut deadline) = (trace.resumed, Mono::NEVER);
        let awaited = match self {
            Self::Gather(gather) if matches!(gather.head.key, ApiKey::Produce | ApiKey::WriteTxnMarkers) => {
                if gather.entries_count() > 1 && now.0.saturating_sub(from.0) >= PARTITION_NAMED_AFTER_NS {
                    trace.partition = last_partition(gather, node).or(trace.partition);
                }
                match gather.last_result() {
                    Some(
                        ShardResponse::Produce { progress, .. } | ShardResponse::WriteMarker(_, progress),
                    ) => {
                        (from, trace.dir) = (progress.written_at, progress.dir);
                        let is_known = progress.follower != BrokerId::NONE;
                        Some(if is_known { Awaited::Follower(progress.follower) } else { Awaited::Replicas })
                    }
                    // A marker for `__consumer_offsets`.
                    Some(ShardResponse::Coordinator(_)) => Some(Awaited::GroupCoordinator),
                    _ => None,
                }
            }
            Self::Fetch(fetch) if fetch.is_reading_remote => {
                fetch.is_reading_remote = fetch.missing > 0;
                Some(Awaited::RemoteStore)
            }
            Self::Fetch(fetch) => {
                (from, deadline) = (fetch.answered_at, fetch.deadline);
                (fetch.stage == Stage::Waiting).then_some(Awaited::Requested)
            }
            Self::Gather(gather) => of_api(gather.head.key),
            Self::Share(share) => match share.records_deadline() {
                Some(at) => {
                    deadline = at;
                    Some(Awaited::Requested)
                }
                None => Some(Awaited::ShareCoordinator),
            },
            Self::Groups(_) | Self::ShareOffsets(_) => Some(Awaited::GroupCoordinator),
            Self::Stream(stream) => stream.awaits_client().then_some(Awaited::Client),
            Self::Forward(_) | Self::ProducerId(_) => Some(Awaited::Controller),
            Self::Session(..) | Self::Alteration(..) | Self::Body(_) => None,
            Self::Subscription(..) | Self::Pushed(_) => None,
        };
        if let Some(awaited) = awaited {
            trace.on_waited(awaited, from, deadline, now);
        }
        trace.resumed = now;
    }
}

#[cold]
fn last_partition(gather: &Gather, node: &Node) -> Option<PartitionKey> {
    let mut entries =
        gather.topics().flat_map(|(name, id, rows)| rows.iter().map(move |row| (name, id, row)));
    let (name, id, row) = entries.nth(gather.last_filled as usize)?;
    let topic = node.topic_named(name).map_or(id, |topic| topic.id);
    Some(PartitionKey { topic, partition: PartitionIndex(row.partition) })
}

/// What the entries of a gather wait for.
fn of_api(key: ApiKey) -> Option<Awaited> {
    Some(match key {
        ApiKey::JoinGroup | ApiKey::SyncGroup => Awaited::Requested,
        ApiKey::DeleteRecords => Awaited::Replicas,
        ApiKey::InitProducerId
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::DescribeTransactions
        | ApiKey::ListTransactions => Awaited::TransactionCoordinator,
        ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary => Awaited::ShareCoordinator,
        ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::DescribeProducers
        | ApiKey::DescribeLogDirs
        | ApiKey::AlterReplicaLogDirs => return None,
        _ => Awaited::GroupCoordinator,
    })
}
