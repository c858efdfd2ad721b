//! Messages of ShareFetch and ShareAcknowledge: from the connection's shard to the shard of the share
//! sessions and to the owners of partitions, and back.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use protocol::{ErrorCode, Mono, Offset, ProducerId};
use storage::{FileRef, ReadRange};

use super::audit::Decisions;
use super::ids::{CoreId, PartitionKey, RequestRef, Requester};
use super::io::IoResult;
use super::share_session::{Holder, SharedSession};

/// The shard that opens, changes and closes all share sessions of the broker.
pub const SESSIONS_SHARD: CoreId = CoreId(0);

/// A fetch with more results than this does not wait for records. A session can name 50,000 unknown
/// partitions, and each small request in it would hold their errors for `MaxWaitMs`.
pub const WAITING_ROWS_COUNT_MAX: usize = 1_000;

/// Identifies a connection that has opened share sessions, on whichever shard it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConnectionTag(pub u64);

/// A pending ShareFetch: the shard of its connection, and the request there.
pub type FetchId = (CoreId, RequestRef);

/// A valid ShareFetch or ShareAcknowledge of a client that may read its group.
pub struct ShareRequest {
    pub group: Arc<str>,
    pub member: Arc<str>,
    pub epoch: i32,
    pub acknowledgements: Vec<(PartitionKey, Result<Vec<Acknowledgement>, ErrorCode>)>,
    /// Those for partitions that do not exist or may not be read have been replaced by errors.
    pub are_acknowledgements_authorized: bool,
    /// `None` for ShareAcknowledge.
    pub update: Option<SessionUpdate>,
    /// `None` if the request asks for no records. The broker's limits are not applied yet.
    pub demand: Option<Demand>,
    pub wait_ms_max: i32,
}

/// The result of the job for a large request.
pub struct DecodedShareRequest {
    /// `None` if the request is malformed.
    pub result: Option<Result<ShareRequest, ErrorCode>>,
    pub decisions: Decisions,
    /// The session that the request continued when it arrived. It may have been retired since.
    pub session: Option<Arc<SharedSession>>,
    /// In case the connection has closed meanwhile.
    pub connection: Option<ConnectionTag>,
}

/// A variant with a requester gets exactly one [`ShareResponse`].
pub enum ShareMessage {
    Session(Requester, SessionRequest),
    /// To the connection's own shard: the request has the final epoch, or it has already advanced the session
    /// epoch and does not change the session's partitions.
    Continue {
        requester: Requester,
        session: Arc<SharedSession>,
        is_fetch: bool,
    },
    /// To the sessions' shard, after the acknowledgements of a request with the final epoch.
    CloseSession {
        group: Arc<str>,
        member: Arc<str>,
    },
    /// To the sessions' shard, from the shard on which the connection has closed.
    Disconnected(ConnectionTag, CoreId),
    /// Back to that shard for each closed session. It sends the `Release`s, which so stay behind the
    /// connection's acknowledgements. If it is stuck, the locks expire by themselves.
    Announce {
        group: Arc<str>,
        holder: Holder,
        is_last: bool,
    },
    /// To every shard: a session has closed. `is_last` if the group has no other on this broker.
    Release {
        group: Arc<str>,
        holder: Holder,
        is_last: bool,
    },
    /// To the partition's owner. The response waits until the new states are stored.
    Acknowledge {
        requester: Requester,
        group: Arc<str>,
        holder: Holder,
        key: PartitionKey,
        acknowledgements: Vec<Acknowledgement>,
    },
    /// To the owner of all its partitions.
    Fetch(Requester, FetchRequest),
    /// Completes the fetch now, if it is pending.
    CancelFetch(FetchId),
    /// To the connection's own shard: waits until any of the session's idle shards has records, instead of
    /// sending a probe to each.
    Wait(Requester, WaitRequest),
    CancelWait(Holder, FetchId),
    /// To the shard of a session's wait: the sender is no longer idle.
    Wake(Holder),
}

pub enum ShareResponse {
    Session(Result<SessionState, ErrorCode>),
    Acknowledged(Result<(), Failure>),
    /// The partitions that have records or an error.
    Fetched(Vec<(PartitionKey, Result<Records, ErrorCode>)>),
    /// To a probe: a partition has records.
    Ready,
    /// The session has changed, or another of its fetches waits. This one has to send probes.
    WaitRejected,
}

/// An error of one partition, with a message where the code alone does not explain it.
pub type Failure = (ErrorCode, Option<&'static str>);

pub struct SessionRequest {
    pub group: Arc<str>,
    pub member: Arc<str>,
    /// 0 opens the session, and -1 announces its end.
    pub epoch: i32,
    pub connection: ConnectionTag,
    /// `None` for ShareAcknowledge.
    pub update: Option<SessionUpdate>,
}

/// Both lists are sorted and free of duplicates.
#[derive(Default)]
pub struct SessionUpdate {
    pub wanted: Vec<PartitionKey>,
    pub forgotten: Vec<PartitionKey>,
}

impl SessionUpdate {
    /// Whether it adds nothing to these sorted partitions, and removes nothing.
    #[must_use]
    pub fn keeps(&self, partitions: &[PartitionKey]) -> bool {
        let is_known = |key| partitions.binary_search(key).is_ok();
        self.wanted.iter().all(is_known) && !self.forgotten.iter().any(is_known)
    }
}

pub struct SessionState {
    pub shared: Arc<SharedSession>,
    /// The partitions that this request has added.
    pub added: Vec<PartitionKey>,
    /// The count of earlier fetches in the session.
    pub fetch_count: usize,
    pub lock_duration_ms: i32,
}

/// Offsets from `first` up to, not including, `end` that are acknowledged in the same way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acknowledgement {
    pub first: Offset,
    pub end: Offset,
    pub kind: AcknowledgeType,
}

/// The discriminants are the values on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AcknowledgeType {
    Gap,
    Accept,
    Release,
    Reject,
    Renew,
}

pub struct FetchRequest {
    pub id: FetchId,
    pub group: Arc<str>,
    /// See [`SharedSession::generation`].
    pub generation: u64,
    /// In the order in which they are tried.
    pub partitions: Arc<[PartitionKey]>,
    pub demand: Demand,
    /// Until when the fetch waits if nothing is available.
    pub deadline: Mono,
    /// Acquires nothing: the response is [`ShareResponse::Ready`] as soon as a fetch would get records.
    pub is_probe: bool,
    /// The session, if the owner is to watch `partitions` for it. They are then all of the session's
    /// partitions on that shard.
    pub watcher: Option<Arc<SharedSession>>,
}

pub struct WaitRequest {
    pub id: FetchId,
    pub session: Arc<SharedSession>,
    pub shards: Vec<CoreId>,
    pub deadline: Mono,
}

/// What a fetch may still acquire.
#[derive(Clone, Copy, Debug)]
pub struct Demand {
    pub holder: Holder,
    pub records_max: i64,
    /// Acquire mode `record_limit` (KIP-1206). Otherwise `records_max` is rounded up to the end of a batch.
    pub is_exact: bool,
    /// An acquired range ends at the first batch boundary after this many offsets.
    pub batch_size: i64,
    /// The minimum per partition.
    pub bytes_min: u32,
    pub bytes_max: u32,
    /// The response has no records yet, so its first batch may exceed `bytes_max`.
    pub is_first: bool,
}

impl Demand {
    /// Subtracts what was acquired. Returns whether there is room for more.
    pub fn subtract(&mut self, records: &Records) -> bool {
        self.records_max -= records.deliveries.iter().map(|it| it.end.0 - it.first.0).sum::<i64>();
        self.bytes_max = self.bytes_max.saturating_sub(records.len);
        self.bytes_min = 0;
        self.is_first = false;
        self.records_max > 0 && self.bytes_max > 0
    }
}

/// What the positions of batches refer to.
#[derive(Clone)]
pub enum BatchSource {
    /// A segment, in the page cache.
    File(FileRef),
    /// A segment, and the tail's copy of exactly the acquired batches.
    Tail(FileRef, Bytes),
    /// What was read from remote storage.
    Memory(Bytes),
}

/// Whole batches, and the offsets in them that were acquired.
pub struct Records {
    pub source: BatchSource,
    pub position: u32,
    pub len: u32,
    pub deliveries: Vec<Delivery>,
}

/// Acquired offsets from `first` up to, not including, `end`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    pub first: Offset,
    pub end: Offset,
    /// The delivery count, including this delivery.
    pub count: i16,
}

/// The position of a record batch in its segment.
#[derive(Clone, Copy, Debug)]
pub struct BatchPosition {
    pub first: Offset,
    /// Exclusive.
    pub end: Offset,
    pub position: u32,
    pub size: u32,
    /// Set for the records of a transaction, not for its marker.
    pub producer: Option<ProducerId>,
    /// Set only for a group that reads committed records.
    pub is_aborted: bool,
}

pub enum ShareJobResult {
    /// The batches of a range from this offset on. The list is empty if the first batch is corrupt.
    Scanned(ReadRange, Offset, IoResult<Vec<BatchPosition>>),
    DeadLetters(LetterBatch),
    /// The first batch of this range is corrupt. It should have this offset, which is read for a dead letter.
    DeadLetterSourceCorrupt(ReadRange, Offset),
}

/// The dead letters for the offsets below `end`.
pub struct LetterBatch {
    pub end: Offset,
    /// Ascending. These offsets hold transaction markers, which get no letter.
    pub markers: Vec<Offset>,
    /// Empty if all offsets are markers. The error is why the dead-letter topic rejects the batch.
    pub records: Result<BytesMut, ErrorCode>,
}
