//! Messages between cores: requests with their responses, and notifications.
//!
//! The core of a connection splits a client request into one [`PartitionRequest`] per partition, sends each
//! to the shard that owns the partition, and assembles the client's response from the [`ShardResponse`]s.
//! Channels keep the order per ordered pair of cores. Sending never fails: when a channel is full, the
//! message is queued at the sender. There a client's [`PartitionRequest`] may overtake those of other
//! connections, and messages about the sender's partitions.

use std::sync::Arc;

use metadata::delta::{Delta, TopicChange};
use metadata::image::Image;
use metadata::topics::{REMOTE_LOG_METADATA_TOPIC, is_internal};
use protocol::client::add_partitions_to_txn::AddPartitionsToTxnTransaction;
use protocol::{BrokerEpoch, BrokerId, Mono, Offset};
use storage::lookup::Outcome;
use storage::producers::Sequences;

use super::checkpoint::CheckpointEntries;
use super::coordinator::CoordinatorRequest;
use super::fetch_session::SessionTransfer;
use super::ids::{CoreId, PartitionKey, Requester, Token};
use super::partition::{Acknowledgement, NewRecords, PartitionRequest, ShardResponse};
use super::quota::QuotaMeter;
use super::share::ShareMessage;

pub enum Mesh {
    /// To the shard that owns the partition.
    PartitionRequest {
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
    },
    /// To the shard that owns the coordinator's partition.
    CoordinatorRequest {
        requester: Requester,
        key: PartitionKey,
        request: Box<CoordinatorRequest>,
    },
    /// The connection of this request has closed. Its queued reads get an error at once.
    CancelGroupReads(Requester),
    /// From a core to itself, to be batched into an AddPartitionsToTxn to another broker.
    RemoteVerification {
        requester: Requester,
        broker: BrokerId,
        transaction: Box<AddPartitionsToTxnTransaction<'static>>,
    },
    /// From a core to its own persister.
    ShareStateRequest {
        requester: Requester,
        request: Box<coordinator::share_state::Request>,
    },
    /// For DescribeLogDirs: the sizes of these logs, or of all logs of the shard.
    LogSizesRequest {
        requester: Requester,
        partitions: Option<Vec<PartitionKey>>,
    },
    /// Exactly one for each of the requests above; for `PartitionRequest::Subscribe`, one more per change.
    Response {
        requester: Requester,
        response: ShardResponse,
    },
    /// To the shard that owns the partition. The requester only names the follower's connection.
    Acknowledgement {
        requester: Requester,
        key: PartitionKey,
        acknowledgement: Acknowledgement,
    },
    /// The watch left by a fetch has fired, and the requester should fetch again. A watch fires once.
    WatchFired(Requester),
    /// Drops the requester's watch or subscription on this partition.
    CancelWatch {
        requester: Requester,
        key: PartitionKey,
    },
    /// An idle partition has changed. Sent once to each shard that has received its snapshot.
    SnapshotStale(PartitionKey, Option<Box<NewRecords>>),
    FetchSession(SessionTransfer),
    Share(Box<ShareMessage>),
    /// To every shard that is not stuck (`node/newest.rs`); to shard 0 alone if only the offset has changed.
    MetadataPublished(Arc<MetadataUpdate>),
    /// To the owner of a new partition: the directory of a deleted topic no longer has its name.
    NameFreed(PartitionKey),
    /// To the shard that owns the log dir's checkpoint files.
    CheckpointRequest(Box<CheckpointEntries>),
    /// The checkpoint files were written, or the write failed. The token is the receiver's.
    CheckpointResponse {
        token: Token,
        is_durable: bool,
    },
    /// To every shard: the controller has registered this broker.
    BrokerRegistered(BrokerEpoch),
    /// To every shard, after a heartbeat: the new `Node::metadata_current_at`.
    MetadataCurrent(Mono),
    /// From the watchdog to every shard but the stuck one.
    ShardStuck {
        shard: CoreId,
        is_stuck: bool,
    },
    /// From the watchdog to the owner: these replicas leave the ISR, or may rejoin it.
    SuspendReplicas {
        keys: Vec<PartitionKey>,
        is_suspended: bool,
    },
    /// To a shard that was stuck: the batches that the sender has rejected in its place.
    BatchesRejected(Vec<(PartitionKey, Sequences)>),
    /// The controlled shutdown is complete: close the clients' connections.
    CloseConnections,
    /// The sender starts no more requests, and responds only to its Produces in flight.
    ConnectionsClosed,
    /// No shard serves clients any more: close the logs.
    CloseLogs,
    /// The sender has closed all its logs. Sent to every core, after the sender's last checkpoint entries.
    LogsClosed,
    /// All logs of the node are closed: write the last checkpoints, and the clean shutdown marker with this
    /// epoch.
    CloseDirs(BrokerEpoch),
    /// The sender's log dirs are marked clean.
    DirsClosed,
    /// The last step of the shutdown.
    Stop,
    /// The sender has opened all its logs of the first metadata image; their count.
    LogsOpened(u32),
    /// A replica is in this log dir, not in the one that the metadata names.
    /// `None` stands for Kafka's `LOST` directory.
    ReplicaPlaced(PartitionKey, Option<u16>),
    /// Log dirs for replicas that do not exist here yet: topic, partition index, log dir.
    PreferLogDirs(Arc<[(Arc<str>, i32, u16)]>),
    /// To every other shard.
    QuotaMeters(Arc<[QuotaMeter]>),
    /// To a connection's shard: the time of a job for its request, which counts towards the request quota.
    JobTime(super::ids::ConnId, std::time::Duration),
    /// Sets a logger's level; `None` makes it inherit again.
    SetLogLevel {
        logger: u8,
        level: Option<u8>,
    },
    /// A log dir is offline. No write to it is acknowledged any more.
    DirFailed(u16),
    /// To the partition's owner: a cold read has located the batch at which the reader's next fetch starts.
    BatchLocated {
        key: PartitionKey,
        outcome: Outcome,
    },
    /// To the partition's owner: a cold read has checked the batches in this range of a segment.
    RangeChecked {
        key: PartitionKey,
        segment: storage::SegmentId,
        range: std::ops::Range<u32>,
    },
    /// To the partition's owner: a cold read has ended before a corrupt batch of this segment.
    RangeCorrupt {
        key: PartitionKey,
        segment: storage::SegmentId,
    },
    Cleaner(CleanerPermit),
}

const _: () = assert!(size_of::<Mesh>() <= 160);

/// Each compaction needs one of `log.cleaner.threads` permits, which shard 0 hands out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CleanerPermit {
    /// To shard 0: the sender has a log to compact.
    Request,
    /// From shard 0.
    Grant,
    /// To shard 0: the compaction has finished or was abandoned.
    Release,
}

/// A metadata image and its difference from the one published before.
pub struct MetadataUpdate {
    pub image: Arc<Image>,
    /// Loading a snapshot yields a delta too.
    pub delta: Delta,
    /// The last offset of the metadata log that the image contains.
    pub offset: Offset,
}

impl MetadataUpdate {
    /// The update for the shards of broker `own`. Its delta lacks the changes of leaders and ISRs in the
    /// partitions of other brokers, which shards only read from the image. Every shard of every broker would
    /// otherwise walk all partitions of a fenced broker.
    #[must_use]
    pub fn narrow(mut self, own: BrokerId) -> Self {
        self.delta.topics.retain_mut(|topic| {
            let name = &*topic.topic.name;
            // Shards are also clients of the internal topics.
            if topic.kind != TopicChange::Changed || is_internal(name) || name == REMOTE_LOG_METADATA_TOPIC {
                return true;
            }
            topic.partitions.retain(|change| match (&change.before, &change.after) {
                (Some(before), Some(after)) => {
                    before.replicas != after.replicas || after.replicas.contains(&own)
                }
                _ => true,
            });
            !topic.partitions.is_empty()
        });
        self
    }
}
