//! What a coordinator is asked and what it answers; the whole vocabulary between it and its host.
//!
//! The host's promises:
//! - every request is about one group that belongs to this partition, or about all of its groups (`List`);
//! - topics stand in requests by name, and by id where the client gave one; the host has looked whether they exist and whether
//!   the client may use them, and puts what it refuses into the answer itself;
//! - records of one [`Write`] are appended together, as one batch, and writes in the order in which they came out;
//! - an answer leaves when everything that came out before it, and with it, is committed. If that is taken back, whoever waits is
//!   told so by the host, in the shape of the answer that was owed. The exceptions are those of [`Request::reads_committed`].
//!
//! The coordinator's promise: each request is answered once, some long after they came (a join waits for others).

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
use crate::overview::GroupFilter;
use crate::record::Record;
use crate::streams::HeartbeatResult;
use crate::topics::TopicFilter;
use crate::work::Work;

/// Whom an answer is for. The host's own number; the coordinator only keeps it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct RequestId(pub u64);

/// What the coordinator has to know of whoever asks.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Client {
    /// The version of the request: what is answered differs by it.
    pub version: i16,
    /// As the client calls itself.
    pub id: String,
    /// Its address, as Kafka writes it: `/127.0.0.1`.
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
    /// One group of an OffsetFetch of any version. `require_stable` refuses partitions that a transaction still writes to.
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
    /// TxnOffsetCommit: offsets that hold when their transaction is committed. The host has had the transaction verified.
    CommitInTransaction(TxnOffsetCommitRequest<'static>),
    /// A transaction has ended that has written to this partition: its marker is to be written, and its offsets hold or go. Of all groups.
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

    /// The group that it is about; none where it is about all of a partition.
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

/// The answer to the request of the same name.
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

/// A transaction as a partition has it that it has written to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenTransaction {
    pub producer_id: ProducerId,
    /// Of its batches.
    pub producer_epoch: ProducerEpoch,
    pub topic: Arc<str>,
    pub partition: i32,
}

/// What a coordinator knows of such a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resolution {
    /// The partition will get its marker.
    Open,
    Committed,
    /// Or nothing is known for certain.
    Aborted,
    /// What it has written there is to be aborted, and its producer, who may be about to commit the rest, must not go on there.
    Fenced,
}

/// The end of a transaction, as it stands in the log of a partition that the transaction has written to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Marker {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The leader epoch of the transaction's own partition of `__transaction_state`.
    pub coordinator_epoch: i32,
    pub is_committed: bool,
    /// `transaction.version` of the transaction: from 2 on the marker's epoch is above that of every batch (KIP-890, KIP-1228).
    pub transaction_version: i8,
}

/// What a batch says of its producer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Kind {
    /// It has none.
    #[default]
    Plain,
    /// Part of a transaction.
    Transactional(ProducerId, ProducerEpoch),
    /// The end of one. Such a write has no records of its own, and is a batch by itself.
    Marker(Marker),
}

/// Names what was written together. Counts up by one, from 1.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Debug)]
pub struct WriteId(pub u64);

/// A record of a coordinator's topic, as the host appends it.
pub trait LogRecord {
    /// Appends the key to one buffer and the value to the other. Returns whether there is a value.
    fn encode_to(&self, key: &mut Vec<u8>, value: &mut Vec<u8>) -> Result<bool, EncodeError>;

    /// The group or the transactional id that it is about.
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

/// Records that stand or fall together.
#[derive(Clone, PartialEq, Debug)]
pub struct Write<R = Record> {
    pub id: WriteId,
    pub kind: Kind,
    pub records: Vec<R>,
}

/// What comes out of a coordinator, in order. `R` and `A` are the records and the responses of its kind.
#[derive(Clone, PartialEq, Debug)]
pub enum Output<R = Record, A = Response> {
    Write(Write<R>),
    Response(RequestId, A),
    /// To be run beside the core; [`Groups::computed`](crate::groups::Groups::computed) takes what comes of it.
    Compute(Box<Work>),
    /// A partition is owed the end of a transaction. Leaves as an answer does, when all that came out before it is committed. The host
    /// tries until the marker is committed there, or the topic is gone, and says so by
    /// [`Transactions::on_marker_written`](crate::transactions::Transactions::marked).
    WriteMarker(PendingMarker),
    /// A request to the share coordinator, with the sender's own number for it. Leaves as a marker does. The host delivers one
    /// response, unless the coordinator is unloaded first.
    ShareState(u64, crate::share_state::Request),
    /// The records of the coordinator's log before this offset can be deleted. Leaves as a marker does.
    Prune(protocol::Offset),
    /// A log message. It does not wait for a commit.
    Log(LogEvent),
}

/// A marker that a partition is owed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PendingMarker {
    /// The coordinator's own number for it.
    pub number: u64,
    pub topic: String,
    pub partition: i32,
    pub decision: Decision,
}

/// How a transaction ends: all of its [`Marker`] but the coordinator's epoch, which may rise while the decision is being written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Decision {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub is_committed: bool,
    pub transaction_version: i8,
}

impl Decision {
    /// As a coordinator sends it whose partition leads in that epoch.
    #[must_use]
    pub fn marker(self, epoch: LeaderEpoch) -> Marker {
        let Self { producer_id, producer_epoch, is_committed, transaction_version } = self;
        Marker { producer_id, producer_epoch, coordinator_epoch: epoch.0, is_committed, transaction_version }
    }
}
