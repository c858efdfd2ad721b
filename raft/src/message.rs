//! The quorum's requests and responses as the state machine sees them: owned, unversioned and for one
//! partition.
//!
//! `wire` converts them to and from protocol messages. An outbound response holds only a range to read
//! (`ReadLog`, `SnapshotBytes::Read`). The caller reads the bytes when it performs the effect.

use bytes::Bytes;
use protocol::{BrokerId, LeaderEpoch, Offset, Timestamp, Uuid};

use crate::types::{Endpoints, LogPosition, ReplicaKey, SnapshotId};

/// The Kafka error codes that the quorum uses.
pub mod code {
    /// An error code as encoded on the wire.
    pub type Code = i16;
    pub const UNKNOWN_SERVER_ERROR: Code = -1;
    pub const NONE: Code = 0;
    pub const UNKNOWN_TOPIC_OR_PARTITION: Code = 3;
    pub const NOT_LEADER_OR_FOLLOWER: Code = 6;
    pub const REQUEST_TIMED_OUT: Code = 7;
    pub const BROKER_NOT_AVAILABLE: Code = 8;
    pub const CLUSTER_AUTHORIZATION_FAILED: Code = 31;
    pub const UNSUPPORTED_VERSION: Code = 35;
    pub const INVALID_REQUEST: Code = 42;
    pub const FENCED_LEADER_EPOCH: Code = 74;
    pub const UNKNOWN_LEADER_EPOCH: Code = 75;
    pub const INCONSISTENT_VOTER_SET: Code = 94;
    pub const SNAPSHOT_NOT_FOUND: Code = 98;
    pub const POSITION_OUT_OF_RANGE: Code = 99;
    pub const INCONSISTENT_CLUSTER_ID: Code = 104;
    pub const INVALID_VOTER_KEY: Code = 125;
    pub const DUPLICATE_VOTER: Code = 126;
    pub const VOTER_NOT_FOUND: Code = 127;
}
pub use code::Code;

/// A request of the quorum, sent or received. In a received one the topic and partition were checked already.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    Vote(Vote),
    BeginQuorumEpoch(BeginQuorumEpoch),
    EndQuorumEpoch(EndQuorumEpoch),
    Fetch(Fetch),
    FetchSnapshot(FetchSnapshot),
    DescribeQuorum,
    AddVoter(AddVoter),
    RemoveVoter(RemoveVoter),
    UpdateVoter(UpdateVoter),
    /// Outbound only. Queries the `kraft.version` range of a replica that is being added as a voter.
    ApiVersions,
}

/// Requests a vote (KIP-595) or a pre-vote (KIP-996).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Vote {
    pub cluster_id: Option<String>,
    /// The intended recipient. The id is -1 if unspecified.
    pub voter: ReplicaKey,
    /// The candidate.
    pub replica: ReplicaKey,
    pub epoch: LeaderEpoch,
    /// The candidate's log end offset and last epoch.
    pub last: LogPosition,
    pub pre_vote: bool,
}

/// Announces the leader of an epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BeginQuorumEpoch {
    pub cluster_id: Option<String>,
    /// The intended recipient. The id is -1 if unspecified.
    pub voter: ReplicaKey,
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
    pub endpoints: Endpoints,
}

/// Announces the leader's resignation and lists its preferred successors, best first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EndQuorumEpoch {
    pub cluster_id: Option<String>,
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
    pub successors: Vec<ReplicaKey>,
    pub endpoints: Endpoints,
}

/// Requests records and acknowledges all offsets before `position.end`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fetch {
    pub cluster_id: Option<String>,
    /// The fetching replica. The id is -1 if the sender is not a replica.
    pub replica: ReplicaKey,
    /// The sender's current leader epoch.
    pub epoch: LeaderEpoch,
    /// The fetch offset and last fetched epoch.
    pub position: LogPosition,
    pub wait_ms_max: i32,
    pub bytes_max: i32,
    /// The sender's high watermark (KIP-1166), or `Offset(i64::MAX)` if unspecified.
    pub high_watermark: Offset,
}

/// Requests a chunk of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchSnapshot {
    pub cluster_id: Option<String>,
    pub replica: ReplicaKey,
    pub epoch: LeaderEpoch,
    pub snapshot: SnapshotId,
    pub position: i64,
    pub bytes_max: i32,
}

/// Makes a replica a voter (KIP-853).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AddVoter {
    pub cluster_id: Option<String>,
    pub timeout_ms: i32,
    pub voter: ReplicaKey,
    pub endpoints: Endpoints,
    /// Whether the response waits until the change is committed.
    pub ack_when_committed: bool,
}

/// Removes a replica from the voter set (KIP-853).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoveVoter {
    pub cluster_id: Option<String>,
    pub voter: ReplicaKey,
}

/// Reports a voter's endpoints and supported `kraft.version` range to the leader (KIP-853).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UpdateVoter {
    pub cluster_id: Option<String>,
    pub epoch: LeaderEpoch,
    pub voter: ReplicaKey,
    pub endpoints: Endpoints,
    pub kraft_version_min: i16,
    pub kraft_version_max: i16,
}

/// An inbound or outbound quorum response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Response {
    /// A top-level error, without partition data.
    TopLevelError(Code),
    Vote {
        at: LeaderStatus,
        granted: bool,
    },
    BeginQuorumEpoch(LeaderStatus),
    EndQuorumEpoch(LeaderStatus),
    Fetch(Fetched),
    FetchSnapshot(FetchedSnapshot),
    DescribeQuorum(Box<Quorum>),
    AddVoter(VoterChange),
    RemoveVoter(VoterChange),
    UpdateVoter(LeaderStatus),
    /// Inbound only. Holds the lowest and highest `kraft.version`, if the feature is listed.
    ApiVersions {
        error: Code,
        kraft_versions: Option<(i16, i16)>,
        /// Whether the response lists Vote, which a broker's listener does not.
        is_controller: bool,
    },
}

/// The fields that all responses share: the partition error and the responder's current leader and epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaderStatus {
    pub error: Code,
    /// -1 when not known.
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
    /// The leader's endpoints. The encoder picks the listener on which the request arrived.
    pub endpoints: Endpoints,
}

/// Records to be read from the log when the response is sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadLog {
    pub from: Offset,
    /// The log end offset (exclusive) when the response was built.
    pub end: Offset,
    /// The first batch is sent whole even if larger.
    pub bytes_max: i32,
}

/// A Fetch response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fetched {
    pub at: LeaderStatus,
    /// -1 when not known.
    pub high_watermark: Offset,
    pub log_start: Offset,
    pub diverging: Option<LogPosition>,
    pub snapshot: Option<SnapshotId>,
    pub records: Records,
}

/// The records of a Fetch response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Records {
    None,
    /// Outbound: the range to read from the log.
    Read(ReadLog),
    /// The record batches themselves, as in an inbound response.
    Bytes(Bytes),
}

/// A FetchSnapshot response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FetchedSnapshot {
    pub at: LeaderStatus,
    pub snapshot: SnapshotId,
    pub size: i64,
    pub position: i64,
    pub bytes: SnapshotBytes,
}

/// The payload of a FetchSnapshot response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SnapshotBytes {
    None,
    /// Outbound: read up to `bytes_max` bytes at `position` of the snapshot file.
    Read {
        bytes_max: i32,
    },
    /// The chunk itself, as in an inbound response.
    Bytes(Bytes),
}

/// A DescribeQuorum response. Nodes other than the leader return a partition error.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Quorum {
    pub error: Code,
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
    pub high_watermark: Offset,
    pub voters: Vec<ReplicaStatus>,
    pub observers: Vec<ReplicaStatus>,
}

/// A replica as DescribeQuorum shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaStatus {
    pub key: ReplicaKey,
    pub endpoints: Endpoints,
    /// -1 when not known.
    pub log_end: Offset,
    pub last_fetch: Timestamp,
    pub last_caught_up: Timestamp,
}

/// An AddRaftVoter or RemoveRaftVoter response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VoterChange {
    pub error: Code,
    /// The error message, if the code alone is not specific enough.
    pub message: Option<&'static str>,
}

impl Request {
    /// Returns the request's cluster id, if it has one.
    pub(crate) fn cluster_id(&self) -> Option<&str> {
        match self {
            Self::Vote(r) => r.cluster_id.as_deref(),
            Self::BeginQuorumEpoch(r) => r.cluster_id.as_deref(),
            Self::EndQuorumEpoch(r) => r.cluster_id.as_deref(),
            Self::Fetch(r) => r.cluster_id.as_deref(),
            Self::FetchSnapshot(r) => r.cluster_id.as_deref(),
            Self::DescribeQuorum | Self::ApiVersions => None,
            Self::AddVoter(r) => r.cluster_id.as_deref(),
            Self::RemoveVoter(r) => r.cluster_id.as_deref(),
            Self::UpdateVoter(r) => r.cluster_id.as_deref(),
        }
    }
}

impl ReplicaKey {
    /// The unspecified key, which request versions before KIP-853 imply.
    pub const UNSPECIFIED: Self = Self { id: BrokerId::NONE, directory: Uuid::ZERO };
}
