//! Requests to the shard that owns a partition, the responses of a shard, and notifications to a partition's
//! subscribers.

use std::num::NonZeroI32;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use coordinator::Response;
use coordinator::messages::Marker;
use metadata::controller::ApiError;
use protocol::client::describe_producers::ProducerState;
use protocol::client::fetch::AbortedTransaction;
use protocol::client::produce::BatchIndexAndErrorMessage;
use protocol::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, Mono, Offset, PartitionIndex, Timestamp};
use storage::batch::BatchInfo;
use storage::producers::Origin;
use storage::{ReadRange, SegmentId};

pub enum PartitionRequest {
    /// Appends a validated batch. A transactional batch waits for verification unless its transaction is
    /// known to be open.
    Produce {
        records: BytesMut,
        info: BatchInfo,
        acks: Acks,
        /// The timeout of the whole Produce request.
        timeout_ms: i32,
        transaction: Option<Arc<Transactional>>,
    },
    /// Appends a batch written by this broker, if it is still the leader in `epoch`. The response is
    /// immediate and has the planned end; subscribers are notified of the commit or rollback.
    Append {
        records: BytesMut,
        epoch: LeaderEpoch,
        origin: Origin,
    },
    /// Appends a transaction marker. The response waits for its commit.
    WriteMarker {
        marker: Marker,
    },
    /// Subscribes to every [`PartitionChange`], even if the partition does not exist here yet.
    Subscribe,
    /// A batch that failed validation. The owner only adds the log start offset to the error response.
    Rejected {
        error: ErrorCode,
        details: Option<Box<ErrorDetails>>,
    },
    /// Plans a read.
    Fetch(FetchParams),
    /// Reads the records of a fetch whose result was [`Alternative::Remote`]. The response comes within
    /// `remote.fetch.max.wait.ms`.
    FetchRemote(FetchParams),
    /// Repeats a fetch whose plan led to a corrupt batch. The owner measures the hole first.
    FetchAfterCorruption {
        params: FetchParams,
        segment: SegmentId,
        position: u32,
    },
    ListOffset(OffsetQuery),
    /// Advances the log start offset; -1 means the high watermark. The response waits until the new offset is
    /// durable and all live replicas have reached it, or until the deadline.
    DeleteRecords {
        before: Offset,
        deadline: Mono,
    },
    /// AlterReplicaLogDirs. The response waits until the move would survive a restart.
    AlterLogDir {
        to: u16,
    },
    OffsetForLeaderEpoch {
        current: LeaderEpoch,
        epoch: LeaderEpoch,
        is_from_follower: bool,
    },
    DescribeProducers,
}

impl PartitionRequest {
    /// False for what a fetcher sends. Those requests span shards, so one that is stuck must not hold them
    /// up.
    #[must_use]
    pub fn waits_for_stuck_owner(&self) -> bool {
        !matches!(
            self,
            Self::Fetch(_)
                | Self::FetchRemote(_)
                | Self::FetchAfterCorruption { .. }
                | Self::OffsetForLeaderEpoch { .. }
                | Self::Subscribe
        )
    }
}

use super::fetch_session::SentOffset;
use super::idle::IdleSnapshot;
use super::ids::PartitionKey;
use super::share::ShareResponse;

/// How far a batch had come on the partition's owner, and when.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Progress {
    /// When the batch began to wait only for replicas; `NEVER` if it did not have to.
    pub written_at: Mono,
    /// The last replica that it waited for.
    pub follower: BrokerId,
    pub dir: Option<u16>,
}

impl Progress {
    pub const NONE: Self = Self { written_at: Mono::NEVER, follower: BrokerId::NONE, dir: None };
}

/// The transactional id of a Produce request, and the request's version.
#[derive(PartialEq, Eq, Debug)]
pub struct Transactional {
    pub id: String,
    pub version: i16,
    /// The partitions that the request adds to the transaction, if there are several; otherwise empty.
    pub partitions: Vec<PartitionKey>,
}

impl Transactional {
    /// Whether Produce implicitly adds its partitions to the transaction (KIP-890). Older clients send
    /// AddPartitionsToTxn first.
    #[must_use]
    pub fn adds_partitions(&self) -> bool {
        self.version >= 12
    }
}

/// When a produce completes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acks {
    /// Once the leader has written the batch: `acks=1` and `acks=0`.
    Leader,
    /// Once the whole ISR has it, or with REQUEST_TIMED_OUT.
    All { timeout_ms: i32 },
}

/// The end of the offsets that a reader may see.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadEnd {
    /// For `read_committed` consumers.
    LastStable,
    /// For other consumers.
    HighWatermark,
    /// For replicas and tools.
    LogEnd,
}

/// One partition's part of a ListOffsets request.
#[derive(Clone, Copy, Debug)]
pub struct OffsetQuery {
    /// A time, or one of the special values.
    pub timestamp: Timestamp,
    /// Offsets from here on are not visible to the requester.
    pub end: ReadEnd,
    /// A follower may respond too.
    pub any_replica: bool,
    pub leader_epoch: LeaderEpoch,
    /// For a search in remote segments; 0 means `remote.list.offsets.request.timeout.ms`.
    pub timeout_ms: i32,
}

impl OffsetQuery {
    /// The query of a consumer without an isolation level.
    #[must_use]
    pub fn of_consumer(timestamp: Timestamp, leader_epoch: LeaderEpoch) -> Self {
        Self { timestamp, end: ReadEnd::HighWatermark, any_replica: false, leader_epoch, timeout_ms: 0 }
    }
}

/// One partition's part of a Fetch request.
#[derive(Clone, Copy, Debug)]
pub struct FetchParams {
    pub offset: Offset,
    /// The first batch may exceed this.
    pub max_bytes: i32,
    /// The current leader epoch as the client knows it.
    pub leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    /// `read_committed`: stop at the last stable offset.
    pub committed: bool,
    /// Leave a watch if fewer bytes than this are available; 0 leaves none.
    pub watch_below: i32,
    pub by: FetchedBy,
}

impl FetchParams {
    /// For a `FetchAfterCorruption` whose result is ignored.
    pub(crate) fn probe(offset: Offset) -> Self {
        let leader_epoch = LeaderEpoch::NONE;
        let last_fetched_epoch = LeaderEpoch::NONE;
        let by = FetchedBy::LeaderOnly;
        Self { offset, max_bytes: 0, leader_epoch, last_fetched_epoch, committed: false, watch_below: 0, by }
    }

    pub(crate) fn end(&self) -> ReadEnd {
        match self.by {
            FetchedBy::Follower(_) | FetchedBy::Repair => ReadEnd::LogEnd,
            _ if self.committed => ReadEnd::LastStable,
            _ => ReadEnd::HighWatermark,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub enum FetchedBy {
    /// A reader that only the leader serves: a coordinator, or a consumer before Fetch v11.
    LeaderOnly,
    /// A consumer that any replica may serve (KIP-392). `neighbour` is set if it has a rack: to a broker in
    /// that rack, where there is one.
    Consumer {
        neighbour: Option<BrokerId>,
    },
    Follower(FetchingReplica),
    /// Another replica that repairs a hole. It acknowledges nothing, and any replica may serve it.
    Repair,
}

/// The state that a follower reports in its fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchingReplica {
    pub id: BrokerId,
    /// -1 before Fetch v15.
    pub broker_epoch: BrokerEpoch,
    pub log_start: Offset,
    /// The follower's high watermark, or the largest offset if a newer one should not complete the fetch
    /// (KIP-1166).
    pub hw: Offset,
    /// Whether the fetch offset acknowledges records. False when a parked fetch is retried, since its values
    /// may be stale by then, and for an offset that was only sent.
    pub is_fresh: bool,
    /// The plan should end with a whole batch, so that the next one can be made without the follower.
    pub needs_end: bool,
    /// The partition's equal share of the request's `MaxBytes`, or 0 if the follower does not pipeline.
    pub share_size: i32,
    /// Set if the fetch session waits for the partition at the log end.
    pub session: Option<SessionMember>,
}

/// One partition's part of a pipelined fetch, as it arrives.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledgement {
    pub replica: FetchingReplica,
    /// The follower has written the records before this offset.
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    pub sent: SentOffset,
}

/// A partition of a fetch session.
#[derive(Clone, Copy, Debug)]
pub struct SessionMember {
    pub id: NonZeroI32,
    pub index: u32,
}

/// Each variant responds to the request of the same name.
pub enum ShardResponse {
    /// Also for `PartitionRequest::Rejected`.
    Produce {
        error: ErrorCode,
        base_offset: Offset,
        log_append_time: Timestamp,
        log_start: Offset,
        details: Option<Box<ErrorDetails>>,
        progress: Progress,
    },
    /// The planned end after the batch.
    Append(Result<Offset, ErrorCode>),
    WriteMarker(ErrorCode, Progress),
    /// To a subscriber.
    Notification(PartitionChange),
    /// The Produce request names the partition again. Only the later batch counts, and this one gets no entry
    /// in the response.
    Superseded,
    /// Also for `PartitionRequest::FetchRemote` and `FetchAfterCorruption`.
    Fetch(FetchResult),
    ListOffset {
        error: ErrorCode,
        timestamp: Timestamp,
        offset: Offset,
        leader_epoch: LeaderEpoch,
    },
    /// From a group coordinator.
    Coordinator(Box<Response>),
    /// From a transaction coordinator.
    Transaction(Box<coordinator::transactions::Response>),
    /// From a share coordinator, or from the persister.
    ShareState(Box<coordinator::share_state::Response>),
    LogSizes(Vec<LogSize>),
    Share(Box<ShareResponse>),
    DeleteRecords {
        error: ErrorCode,
        log_start: Offset,
    },
    AlterLogDir(ErrorCode),
    OffsetForLeaderEpoch {
        error: ErrorCode,
        leader_epoch: LeaderEpoch,
        end_offset: Offset,
    },
    DescribeProducers(Result<Vec<ProducerState>, ApiError>),
}

/// Delivered to a partition's subscribers in the order in which the changes happen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PartitionChange {
    /// `end` is the log end offset at that moment.
    BecameLeader { epoch: LeaderEpoch, end: Offset },
    /// This broker is no longer the leader, or no longer has the log.
    Resigned,
    /// The new high watermark.
    Committed(Offset),
    /// A write failed. Nothing planned from this offset on is in the log.
    RolledBack(Offset),
    /// A repair has replaced the compacted records with another replica's. The two do not mix.
    Replaced,
}

/// The error message and record errors of a partition in a Produce response (KIP-467).
#[derive(Debug, Default)]
pub struct ErrorDetails {
    pub message: Option<String>,
    pub records: Vec<BatchIndexAndErrorMessage<'static>>,
}

/// One partition's part of a Fetch response, with a file range in place of the records.
pub struct FetchResult {
    pub error: ErrorCode,
    pub hw: Offset,
    pub lso: Offset,
    pub log_start: Offset,
    /// `None` when there is nothing to read yet.
    pub plan: Option<ReadRange>,
    /// Covers the plan, if the owner has it in memory.
    pub tail: Option<Arc<TailBytes>>,
    pub alternative: Option<Box<Alternative>>,
    pub readiness: Readiness,
    /// Set if a consumer has reached the end of the partition. It then waits on its own shard. Beside a plan
    /// it is meant for the client's next fetch, and the receiving shard moves it into its cache.
    pub idle: Option<Arc<IdleSnapshot>>,
    /// For `read_committed`: the aborted transactions in the range.
    pub aborted: Option<Box<[AbortedTransaction]>>,
    /// No planned record is at or after this offset.
    pub end: Offset,
    /// The plan has only whole batches, and the next one starts at `end`.
    pub is_end_exact: bool,
    /// The preferred read replica (KIP-392), or -1.
    pub preferred: BrokerId,
    /// The bytes count against the leader's replication throttle.
    pub is_throttled: bool,
    /// A reassignment is adding replicas.
    pub is_reassigned: bool,
}

/// The records that have made a consumers' snapshot stale. They come with the notification, which saves
/// pending fetches a round trip to the owner.
pub struct NewRecords {
    /// The high watermark of the stale snapshot.
    pub from: Offset,
    /// The current state. No transaction is open in it, and none was aborted since `from`.
    pub snapshot: Arc<IdleSnapshot>,
    pub plan: ReadRange,
    pub tail: Arc<TailBytes>,
}

/// What a fetch gets in place of a read plan. Each of these completes it.
pub enum Alternative {
    /// The fetcher's log has diverged: the epoch and end offset up to which both logs agree.
    Diverging(LeaderEpoch, Offset),
    /// The records are in remote storage, for `PartitionRequest::FetchRemote` to read.
    Remote,
    /// Whole batches from remote storage, at least one.
    RemoteRecords(Bytes),
    /// Neither the log nor remote storage has intact records below this offset. The error is CORRUPT_MESSAGE
    /// once no repair is to be expected, and KAFKA_STORAGE_ERROR until then.
    Corrupt(Offset),
    /// For another replica, also beside a plan: this one lacks the records from the fetch offset up to this
    /// one.
    AfterHole(Offset),
}

/// A copy of a range of a segment file, from the shard's cache of recent writes
/// (`partitions/partition/tail.rs`).
#[derive(Default)]
pub struct TailBytes {
    pub position: u64,
    pub bytes: Bytes,
}

impl TailBytes {
    #[must_use]
    pub fn end(&self) -> u64 {
        self.position + self.bytes.len() as u64
    }

    /// The bytes of a file range that this copy covers.
    #[must_use]
    pub fn slice(&self, position: u64, len: u32) -> Bytes {
        let from = (position - self.position) as usize;
        self.bytes.slice(from..from + len as usize)
    }
}

impl ShardResponse {
    /// For a marker that has not waited for this shard's followers.
    #[must_use]
    pub fn marker_error(code: ErrorCode) -> Self {
        Self::WriteMarker(code, Progress::NONE)
    }
}

impl FetchResult {
    #[must_use]
    pub fn corrupt_end(&self) -> Option<Offset> {
        match self.alternative.as_deref() {
            Some(Alternative::Corrupt(end)) => Some(*end),
            _ => None,
        }
    }

    /// Whether the alternative ends a fetch's wait. A follower that cannot pass a hole without a later batch
    /// would fetch again at once.
    #[must_use]
    #[inline]
    pub fn is_redirecting(&self) -> bool {
        self.alternative
            .as_deref()
            .is_some_and(|it| self.plan.is_some() || !matches!(it, Alternative::AfterHole(_)))
    }

    #[must_use]
    pub fn is_remote(&self) -> bool {
        matches!(self.alternative.as_deref(), Some(Alternative::Remote))
    }

    #[must_use]
    pub fn remote_records(&self) -> Option<&Bytes> {
        match self.alternative.as_deref() {
            Some(Alternative::RemoteRecords(batches)) => Some(batches),
            _ => None,
        }
    }
}

/// How a partition's result affects a fetch that may wait for `min_bytes`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Readiness {
    /// The partition's bytes count towards `min_bytes`, and the owning shard has registered no watch.
    Final,
    /// The owning shard has registered a watch, which fires when there is more to read.
    Watching,
    /// A follower is at the log end, and the owning shard has registered a watch for its session.
    Idle,
    /// The fetch must complete now, with or without records.
    Urgent,
}

/// One log in a DescribeLogDirs response.
#[derive(Debug)]
pub struct LogSize {
    pub topic: Arc<str>,
    pub partition: PartitionIndex,
    /// Index in `log.dirs`.
    pub dir: u16,
    pub size_bytes: u64,
    /// Offsets behind the high watermark or, for a future replica, behind the current log.
    pub lag: i64,
    pub is_future: bool,
    /// The log end offset of the current log.
    pub end: Offset,
    /// The first offset in a hole of the current log.
    pub first_hole: Option<Offset>,
    /// Why the replica is offline in a log dir that works. Such an entry has no sizes or offsets.
    pub unavailable: Option<Arc<str>>,
}
