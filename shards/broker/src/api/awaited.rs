//! Tells what a pending request has waited for, so that its time goes to the right stage.
//!
//! A wait for a shard, a job or the disk is local time, which needs no stamp.

use protocol::{ApiKey, BrokerId, Mono, PartitionIndex};

use super::fetch::reader::ColdReader;
use super::fetch::wait::Stage;
use super::gather::Gather;
use super::waiting::Wait;
use crate::messages::ids::PartitionKey;
use crate::messages::partition::ShardResponse;
use crate::node::Node;
use crate::timing::trace::{Awaited, Dependency, Trace};

/// After a shorter wait, the request keeps the last partition that it was sent to.
const PARTITION_NAMED_AFTER_NS: u64 = 1_000_000;

impl Wait {
    /// Stamps the end of this wait.
    #[inline]
    pub fn end(&mut self, now: Mono, node: &Node, trace: &mut Trace) {
        self.stamp(now, node, trace);
        trace.resumed = now;
        if let Self::Fetch(fetch) = self {
            fetch.is_reading_remote &= fetch.missing > 0;
        }
    }

    /// Stamps a wait that goes on, and names a partition that it still waits for.
    pub fn so_far(&self, now: Mono, node: &Node, trace: &mut Trace) -> Dependency {
        self.stamp(now, node, trace);
        let mut is_reading = false;
        match self {
            Self::Gather(gather) => {
                let index = gather
                    .topics()
                    .flat_map(|(_, _, entries)| entries)
                    .position(|entry| entry.result.is_none());
                // The entries of a request to coordinators are not partitions.
                if matches!(
                    gather.head.key,
                    ApiKey::Produce | ApiKey::WriteTxnMarkers | ApiKey::DeleteRecords
                ) {
                    trace.partition = index.and_then(|it| partition_at(gather, it, node)).or(trace.partition);
                }
                if gather.acks == -1 || gather.head.key == ApiKey::WriteTxnMarkers {
                    return Dependency::Replication;
                }
            }
            Self::Fetch(fetch) => {
                is_reading = fetch.awaits_disk() && fetch.stage != Stage::Recording;
                let missing = fetch.entries.iter().find(|it| it.result.is_none()).and_then(|it| it.key);
                let reading = fetch.reader.as_ref().and_then(ColdReader::awaited_partition);
                trace.partition = missing.or(reading).or(trace.partition);
            }
            Self::Stream(stream) => {
                is_reading = stream.reader.unsent == 0;
                trace.partition = stream.reader.awaited_partition().or(trace.partition);
            }
            _ => {}
        }
        let dir = trace.partition.filter(|_| is_reading).and_then(|key| dir_of(key, node));
        dir.map_or(Dependency::None, |dir| Dependency::Read(dir, trace.resumed))
    }

    #[inline(always)]
    fn stamp(&self, now: Mono, node: &Node, trace: &mut Trace) {
        let mut from = trace.resumed;
        let mut deadline = Mono::NEVER;
        let awaited = match self {
            Self::Gather(gather) if matches!(gather.head.key, ApiKey::Produce | ApiKey::WriteTxnMarkers) => {
                if gather.entries_count() > 1 && now.0.saturating_sub(from.0) >= PARTITION_NAMED_AFTER_NS {
                    trace.partition = last_partition(gather, node).or(trace.partition);
                }
                match gather.last_result() {
                    Some(
                        ShardResponse::Produce { progress, .. } | ShardResponse::WriteMarker(_, progress),
                    ) => {
                        from = progress.written_at;
                        trace.dir = progress.dir;
                        let is_known = progress.follower != BrokerId::NONE;
                        Some(if is_known { Awaited::Follower(progress.follower) } else { Awaited::Replicas })
                    }
                    // A marker for `__consumer_offsets`.
                    Some(ShardResponse::Coordinator(_)) => Some(Awaited::GroupCoordinator),
                    _ => None,
                }
            }
            Self::Fetch(fetch) if fetch.is_reading_remote => Some(Awaited::RemoteStore),
            Self::Fetch(fetch) => {
                from = fetch.answered_at;
                deadline = fetch.deadline;
                (fetch.stage == Stage::Waiting).then_some(Awaited::Requested)
            }
            Self::Gather(gather) if gather.head.key == ApiKey::DeleteRecords => {
                trace.partition = last_partition(gather, node).or(trace.partition);
                Some(Awaited::Replicas)
            }
            Self::Gather(gather) => of_api(gather.head.key),
            Self::Share(share) => match share.records_deadline() {
                Some(at) => {
                    deadline = at;
                    Some(Awaited::Requested)
                }
                None => Some(Awaited::ShareCoordinator),
            },
            Self::Window(..) => Some(Awaited::Requested),
            Self::Transactions(spread) => of_api(spread.gather.head.key),
            Self::Groups(_) | Self::ShareOffsets(_) => Some(Awaited::GroupCoordinator),
            Self::Stream(stream) => (stream.reader.unsent > 0).then_some(Awaited::Client),
            Self::Forward(_) | Self::ProducerId(_) | Self::CoordinatorTopic(_) => Some(Awaited::Controller),
            Self::Session(..) | Self::Listed(_) | Self::Alteration(..) | Self::Body(_) => None,
            Self::Planning(_) | Self::Subscription(..) | Self::Pushed(_) => None,
            Self::ReadOnlyQueue(..) | Self::SlicedQueue(..) => None,
        };
        if let Some(awaited) = awaited {
            trace.on_waited(awaited, from, deadline, now);
        }
    }
}

#[cold]
fn last_partition(gather: &Gather, node: &Node) -> Option<PartitionKey> {
    partition_at(gather, gather.last_filled as usize, node)
}

fn partition_at(gather: &Gather, index: usize, node: &Node) -> Option<PartitionKey> {
    let mut entries =
        gather.topics().flat_map(|(name, id, entries)| entries.iter().map(move |entry| (name, id, entry)));
    let (name, id, entry) = entries.nth(index)?;
    let topic = node.topic_named(name).map_or(id, |topic| topic.id);
    Some(PartitionKey { topic, partition: PartitionIndex(entry.partition) })
}

/// The log dir of a replica, as far as a shard that does not own it can tell.
fn dir_of(key: PartitionKey, node: &Node) -> Option<u16> {
    let dirs = &node.identity.dirs;
    let partition = node.image.partition(key.topic, key.partition)?;
    let named = partition.directory_of(node.identity.id);
    dirs.iter().position(|dir| dirs.len() == 1 || Some(dir.id) == named).map(|index| index as u16)
}

/// What the entries of a gather wait for.
fn of_api(key: ApiKey) -> Option<Awaited> {
    Some(match key {
        ApiKey::JoinGroup | ApiKey::SyncGroup => Awaited::Requested,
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
