//! The requests, responses and outputs that pass between a coordinator and its host.
//!
//! The host guarantees that:
//! - every request is about one group that belongs to this partition, or about all of its groups (`List`);
//! - requests identify topics by name, and also by id if the client sent one. The host checks existence and
//!   authorization, and adds the rejected topics to the response itself;
//! - the records of one [`Write`] are appended in one batch, and writes are appended in output order;
//! - a response is sent once all writes up to it are committed, except for [`Request::reads_committed`]. If
//!   they are rolled back, the host sends an error response instead.
//!
//! The coordinator responds to each request exactly once, possibly much later: a JoinGroup waits for the
//! other members.

use std::sync::Arc;

use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
};
use protocol::client::consumer_group_describe as consumer_describe;
use protocol::client::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use protocol::client::delete_groups::DeletableGroupResult;
use protocol::client::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
};
use protocol::client::describe_groups::DescribedGroup;
use protocol::client::describe_share_group_offsets::DescribeShareGroupOffsetsResponseGroup;
use protocol::client::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse};
use protocol::client::list_groups::ListGroupsResponse;
use protocol::client::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use protocol::client::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};
use protocol::client::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchResponseGroup};
use protocol::client::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use protocol::client::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};
use protocol::client::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use protocol::client::{share_group_describe, streams_group_describe};
use protocol::{EncodeError, ErrorCode, LeaderEpoch, ProducerEpoch, ProducerId};

use crate::log::LogEvent;
use crate::modern::{AWAY, LEAVE};
use crate::overview::GroupFilter;
use crate::record::Record;
use crate::streams::HeartbeatResult;
use crate::topics::TopicFilter;
use crate::work::Work;

/// Matches a response to its request. The host assigns it; it is opaque to the coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct RequestId(pub u64);

/// The sender of a request.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Client {
    /// The API version of the request.
    pub version: i16,
    /// `client.id`
    pub id: String,
    /// The client's address in Kafka's format: `/127.0.0.1`.
    pub host: String,
    /// Limits what a subscription by regular expression matches; `None` without an authorizer.
    pub describable: Option<TopicFilter>,
}

/// A request about one group.
#[derive(Clone, PartialEq, Debug)]
pub enum Request {
    Join(JoinGroupRequest<'static>),
    Sync(SyncGroupRequest<'static>),
    Heartbeat(HeartbeatRequest<'static>),
    Leave(LeaveGroupRequest<'static>),
    Commit(OffsetCommitRequest<'static>),
    /// One group of an OffsetFetch of any version. `require_stable` rejects partitions with pending
    /// transactional offsets.
    Fetch {
        group: OffsetFetchRequestGroup<'static>,
        require_stable: bool,
    },
    DeleteOffsets(OffsetDeleteRequest<'static>),
    /// DescribeGroups of one group.
    Describe(String),
    /// DeleteGroups of one group.
    Delete(String),
    /// ListGroups, of all groups of the partition.
    List(GroupFilter),
    ConsumerHeartbeat(ConsumerGroupHeartbeatRequest<'static>),
    /// ConsumerGroupDescribe of one group.
    ConsumerDescribe(String),
    ShareHeartbeat(ShareGroupHeartbeatRequest<'static>),
    /// ShareGroupDescribe of one group.
    ShareDescribe(String),
    /// The partitions for which a share group has state, for a DescribeShareGroupOffsets of all topics.
    SharePartitions(String),
    AlterShareOffsets(AlterShareGroupOffsetsRequest<'static>),
    DeleteShareOffsets(DeleteShareGroupOffsetsRequest<'static>),
    StreamsHeartbeat(Box<StreamsGroupHeartbeatRequest<'static>>),
    /// StreamsGroupDescribe of one group.
    StreamsDescribe {
        group: String,
        wants_topology_description: bool,
    },
    /// TxnOffsetCommit. The host has already verified the transaction.
    CommitInTransaction(TxnOffsetCommitRequest<'static>),
    /// Writes a transaction marker, which applies or discards the transaction's offsets in all groups of the
    /// partition.
    WriteMarker(Marker),
}

impl Request {
    /// Whether the response shows only what the log has committed, so that it need not wait for any write.
    #[must_use]
    pub fn reads_committed(&self) -> bool {
        match self {
            Self::List(_) | Self::Describe(_) | Self::ConsumerDescribe(_) => true,
            Self::ShareDescribe(_) | Self::SharePartitions(_) | Self::StreamsDescribe { .. } => true,
            // The epoch of a KIP-848 member is checked against the newest state.
            Self::Fetch { group, require_stable } => {
                !require_stable && group.member_id.is_none() && group.member_epoch < 0
            }
            _ => false,
        }
    }

    /// Whether the response may come in a later turn: after other members, a job, or the share coordinator.
    #[must_use]
    pub fn may_wait(&self) -> bool {
        matches!(self, Self::Join(_) | Self::Sync(_) | Self::ConsumerHeartbeat(_) | Self::ShareHeartbeat(_))
            || matches!(self, Self::Delete(_) | Self::AlterShareOffsets(_) | Self::DeleteShareOffsets(_))
    }

    /// Whether a member of a KIP-848 group leaves, for good or for now.
    #[must_use]
    pub fn is_consumer_leave(&self) -> bool {
        matches!(self, Self::ConsumerHeartbeat(request) if matches!(request.member_epoch, LEAVE | AWAY))
    }

    /// The group id; `None` for a request about the whole partition.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        match self {
            Self::Join(request) => Some(&request.group_id),
            Self::Sync(request) => Some(&request.group_id),
            Self::Heartbeat(request) => Some(&request.group_id),
            Self::Leave(request) => Some(&request.group_id),
            Self::Commit(request) => Some(&request.group_id),
            Self::Fetch { group, .. } => Some(&group.group_id),
            Self::DeleteOffsets(request) => Some(&request.group_id),
            Self::ConsumerHeartbeat(request) => Some(&request.group_id),
            Self::Describe(group) | Self::Delete(group) | Self::ConsumerDescribe(group) => Some(group),
            Self::CommitInTransaction(request) => Some(&request.group_id),
            Self::ShareHeartbeat(request) => Some(&request.group_id),
            Self::AlterShareOffsets(request) => Some(&request.group_id),
            Self::DeleteShareOffsets(request) => Some(&request.group_id),
            Self::StreamsHeartbeat(request) => Some(&request.group_id),
            Self::ShareDescribe(group)
            | Self::SharePartitions(group)
            | Self::StreamsDescribe { group, .. } => Some(group),
            Self::List(_) | Self::WriteMarker(_) => None,
        }
    }
}

/// The response to the request of the same name.
#[derive(Clone, PartialEq, Debug)]
pub enum Response {
    Join(JoinGroupResponse<'static>),
    Sync(SyncGroupResponse<'static>),
    Heartbeat(HeartbeatResponse),
    Leave(LeaveGroupResponse<'static>),
    Commit(OffsetCommitResponse<'static>),
    Fetch(OffsetFetchResponseGroup<'static>),
    DeleteOffsets(OffsetDeleteResponse<'static>),
    Describe(DescribedGroup<'static>),
    Delete(DeletableGroupResult<'static>),
    List(ListGroupsResponse<'static>),
    ConsumerHeartbeat(ConsumerGroupHeartbeatResponse<'static>),
    ConsumerDescribe(consumer_describe::DescribedGroup<'static>),
    ShareHeartbeat(ShareGroupHeartbeatResponse<'static>),
    ShareDescribe(share_group_describe::DescribedGroup<'static>),
    SharePartitions(DescribeShareGroupOffsetsResponseGroup<'static>),
    AlterShareOffsets(AlterShareGroupOffsetsResponse<'static>),
    DeleteShareOffsets(DeleteShareGroupOffsetsResponse<'static>),
    StreamsHeartbeat(Box<HeartbeatResult>),
    StreamsDescribe(Box<streams_group_describe::DescribedGroup<'static>>),
    CommitInTransaction(TxnOffsetCommitResponse<'static>),
    WriteMarker(ErrorCode),
}

/// A transaction that is open in a partition's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenTransaction {
    pub producer_id: ProducerId,
    /// The epoch of the transaction's batches.
    pub producer_epoch: ProducerEpoch,
    pub topic: Arc<str>,
    pub partition: i32,
}

/// The coordinator's decision on an [`OpenTransaction`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resolution {
    /// The coordinator still tracks the transaction, and will send the partition its marker.
    Open,
    Committed,
    /// The transaction was aborted, or its outcome is uncertain.
    Aborted,
    /// Abort the records in this partition and fence the producer there, since it may be about to commit the
    /// rest of the transaction.
    Fenced,
}

/// A transaction's commit or abort marker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Marker {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The leader epoch of the transaction's own partition of `__transaction_state`.
    pub coordinator_epoch: i32,
    pub is_committed: bool,
    /// `transaction.version` of the transaction: from 2 on the marker's epoch is above that of every batch
    /// (KIP-890, KIP-1228).
    pub transaction_version: i8,
}

/// How a batch relates to a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Kind {
    /// The batch is not transactional and has no producer id.
    #[default]
    Plain,
    Transactional(ProducerId, ProducerEpoch),
    /// A marker's write has no records, and gets a batch of its own.
    Marker(Marker),
}

/// The sequence number of a write, starting at 1.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Debug)]
pub struct WriteId(pub u64);

/// A record of a coordinator's topic, as the host appends it.
pub trait LogRecord {
    /// Appends the key to one buffer and the value to the other. Returns whether there is a value.
    fn encode_to(&self, key: &mut Vec<u8>, value: &mut Vec<u8>) -> Result<bool, EncodeError>;

    /// The record's group id or transactional id.
    fn subject(&self) -> &str;
}

impl LogRecord for Record {
    fn encode_to(&self, key: &mut Vec<u8>, value: &mut Vec<u8>) -> Result<bool, EncodeError> {
        self.encode(key, value)
    }

    fn subject(&self) -> &str {
        self.group()
    }
}

/// Records that are appended atomically.
#[derive(Clone, PartialEq, Debug)]
pub struct Write<R = Record> {
    pub id: WriteId,
    pub kind: Kind,
    pub records: Vec<R>,
}

/// One of a coordinator's ordered outputs. `R` and `A` are its record and response types.
#[derive(Clone, PartialEq, Debug)]
pub enum Output<R = Record, A = Response> {
    Write(Write<R>),
    Response(RequestId, A),
    /// A job for a worker thread. Its result goes to [`Groups::computed`](crate::groups::Groups::computed).
    Compute(Box<Work>),
    /// A marker to send once all earlier writes are committed. The host retries until the marker is committed
    /// or the topic is deleted, and then calls [`crate::Transactions::on_marker_written`].
    WriteMarker(PendingMarker),
    /// A numbered request to the share coordinator, sent once all earlier writes are committed. The host
    /// delivers one response, unless the coordinator is unloaded first.
    ShareState(u64, crate::share_state::Request),
    /// Deletes the coordinator's log before this offset, once all earlier writes are committed.
    Prune(protocol::Offset),
    /// A log message. It does not wait for a commit.
    Log(LogEvent),
}

/// A marker that must be written to a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PendingMarker {
    /// Identifies the marker when the host reports it as written.
    pub number: u64,
    pub topic: String,
    pub partition: i32,
    pub decision: Decision,
}

/// A transaction's outcome: the fields of its [`Marker`] except the coordinator epoch, which may increase
/// while the prepare record is being written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Decision {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub is_committed: bool,
    pub transaction_version: i8,
}

impl Decision {
    /// `epoch` is the leader epoch of the coordinator's partition.
    #[must_use]
    pub fn marker(self, epoch: LeaderEpoch) -> Marker {
        let Self { producer_id, producer_epoch, is_committed, transaction_version } = self;
        Marker { producer_id, producer_epoch, coordinator_epoch: epoch.0, is_committed, transaction_version }
    }
}
