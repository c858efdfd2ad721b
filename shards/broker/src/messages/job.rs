//! Jobs, which run on worker threads, and their results: one closed enum, so that a result is routed to its
//! issuer alone.

use std::path::PathBuf;

use bytes::BytesMut;
use protocol::client::add_partitions_to_txn::AddPartitionsToTxnTransaction;
use protocol::compress::Scratch;
use protocol::records::{BatchSummary, Reject};
use protocol::{ApiKey, EncodeError, Offset, Timestamp, Uuid};
use security::sasl::external;
use storage::jobs::clean::{CleanError, Cleaning, Progress};
use storage::jobs::future::{CopyError, FutureReplica};
use storage::jobs::missing::Findings;
use storage::jobs::open::OpenReport;
use storage::jobs::repair::{self, Repair};
use storage::jobs::scrub::Checked;
use storage::log::Hole;
use storage::scrub::{self, ScrubRange};
use storage::{Disk, DiskSpace, Loaded, SegmentId};

use super::audit::Decisions;
use super::checkpoint::CheckpointTable;
use super::coordinator::{CheckedRequest, ComputedWork, DecodedGroups, LoadedChunk, ReturnedCoordinator};
use super::fetch_session::NewSession;
use super::ids::{PartitionKey, RequestRef, Token};
use super::io::IoResult;
use super::peer::{Peer, PeerRequest};
use super::plan::Planned;
use super::quorum::QuorumJobResult;
use super::read_only::ReadOnlyResult;
use super::security::SecurityVerdicts;
use super::share::{DecodedShareRequest, ShareJobResult};
use super::telemetry::{NewSubscription, PushedMetrics};
use super::tiered::TieredJobResult;

/// Blocking work that owns its inputs and completes with one event. Its thread lends it the codec state.
pub type Job = Box<dyn FnOnce(&dyn Disk, &mut Scratch) -> JobResult + Send>;

/// Separate queues keep background work from delaying the work that a client waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JobQueue {
    /// Validation, recompression and other computations for a pending request. One thread per core, at the
    /// core's priority.
    Compute,
    /// The work of large requests, and freeing large state. One unordered pool per node, which yields the CPU
    /// to the shards.
    Large,
    /// File operations, in submission order with all others on their thread. A core always uses the same
    /// thread for a device. On a shard this is for rare jobs, since awaited jobs cannot pass them.
    File,
    /// File operations that no client waits for, on the same thread. They keep their order with the other
    /// jobs of the log that they name (`file_order.rs`).
    BackgroundFile(Option<PartitionKey>),
    /// File operations that a client may wait for. They pass the background jobs of other logs.
    AwaitedFile(Option<PartitionKey>),
    /// What a failover waits for: truncation, and loading a coordinator. One unordered pool per device.
    Failover,
    /// Compaction, deletion, copying, sizes of log dirs. One unordered pool per device. Work of more than a
    /// second is split into several jobs.
    Long,
    /// SASL steps that may wait for an identity provider or a KDC. A core has threads for each listener's
    /// clients, and with `None` for its own logins, so that one cannot hold up another.
    Sasl(Option<super::ids::ListenerId>),
    /// Test writes to a log dir that may hang, or with `None` to all log dirs. Each has a thread of its own.
    Probe(Option<u16>),
}

pub type EncodedBody = Result<Box<[u8]>, EncodeError>;

/// The result of a job, with the context needed to route it.
pub enum JobResult {
    /// SCRAM's salted password for the link that authenticates on this connection.
    SaltedPassword(super::ids::ConnId, security::secret::Secret),
    TokenCredential(Box<TokenCredential>),
    /// A step of OAUTHBEARER or GSSAPI for the link on this connection: the exchange and its next token,
    /// unless it is complete.
    LoginStep(super::ids::ConnId, Box<LoginStep>),
    /// A step of OAUTHBEARER or GSSAPI for a client's connection.
    AuthenticationStep(Box<AuthenticationStep>),
    Validated(Vec<ValidatedBatch>),
    /// An encoded response body.
    ResponseBody(RequestRef, EncodedBody),
    /// Likewise, with the decisions about what the client may see.
    AuthorizedBody(RequestRef, Box<(EncodedBody, Decisions)>),
    ReadOnly(RequestRef, ApiKey, Box<ReadOnlyResult>),
    /// A request for many partitions was decoded and authorized.
    Planned(RequestRef, Box<Planned>),
    /// A large response was encoded.
    Encoded(RequestRef, Box<ReadOnlyResult>),
    NewSession(RequestRef, Box<NewSession>),
    /// A large request is encoded, and is to be sent with this token.
    PeerRequest(Token, Box<(Peer, PeerRequest)>),
    /// A large request was checked; `None` if it may not be forwarded unchanged.
    ForwardChecked(RequestRef, Option<Box<PeerRequest>>),
    /// A large request of this version for a coordinator was decoded and authorized; `None` if it is
    /// malformed.
    CommitChecked(RequestRef, Option<Box<(CheckedRequest, i16, Decisions)>>),
    /// A large request about groups was decoded; none if it is invalid.
    GroupsDecoded(RequestRef, Option<Box<DecodedGroups>>),
    /// An AddPartitionsToTxn for many partitions.
    VerificationBuilt(Token, Box<AddPartitionsToTxnTransaction<'static>>),
    /// A large ShareFetch or ShareAcknowledge was decoded.
    ShareDecoded(RequestRef, Box<DecodedShareRequest>),
    SecurityValidated(Box<SecurityVerdicts>),
    TelemetrySubscribed(Box<NewSubscription>),
    TelemetryPushed(Box<PushedMetrics>),
    /// A segment roll, deletion or other operation on the files of a partition.
    FileWork(Token, IoResult<()>),
    /// The extent of a corrupt range in a log.
    HoleMeasured(Token, IoResult<Option<Hole>>),
    /// Open segment files that may have been removed or truncated.
    FilesSuspect(Vec<(PartitionKey, SegmentId)>),
    /// A log's directory was compared with its segments.
    FilesChecked(Token, IoResult<Box<Findings>>),
    /// A batch was searched for a record by timestamp.
    RecordSearched(Token, IoResult<FoundRecord>),
    /// For the share-partition with this token.
    Share(Token, Box<ShareJobResult>),
    Tiered(Token, Box<TieredJobResult>),
    Cleaned(Token, Box<CleanerStep>),
    Moved(Token, Box<MoveStep>),
    Scrubbed(Token, Box<ScrubStep>),
    Repaired(Token, Box<RepairStep>),
    /// A follower's log after truncation.
    Truncated(Token, IoResult<Box<Loaded>>),
    /// Logs were opened or created.
    LogsOpened(Vec<(Token, IoResult<OpenedLog>)>),
    /// Logs were closed for a clean shutdown.
    LogsClosed(Vec<(Token, IoResult<()>)>),
    /// The directories of removed replicas were renamed.
    DirsRenamed(Vec<(Token, IoResult<()>)>),
    /// A stray directory or a future replica without a move was renamed. The path is one to remove later.
    SetAside(Option<PathBuf>),
    /// The free space of a log dir's filesystem.
    FreeSpace(u16, IoResult<DiskSpace>),
    /// A test write to a log dir.
    Probed(u16, IoResult<()>),
    /// The checkpoint files of a log dir were written, `true` if with the clean shutdown marker. Returns the
    /// table.
    CheckpointsWritten(u16, IoResult<bool>, CheckpointTable),
    CoordinatorLoaded(Box<LoadedChunk>),
    CoordinatorComputed(Box<ComputedWork>),
    CoordinatorReturned(Box<ReturnedCoordinator>),
    Quorum(Box<QuorumJobResult>),
    /// The result is ignored.
    Untracked,
}

const _: () = assert!(size_of::<JobResult>() <= 48);

/// The SCRAM credential of a delegation token.
pub struct TokenCredential {
    pub(crate) id: String,
    pub(crate) hash: security::sasl::scram::Hash,
    pub(crate) credential: security::sasl::scram::Credential,
}

/// A batch of a Produce request that was validated on a worker thread.
pub struct ValidatedBatch {
    pub request: RequestRef,
    pub(crate) entry: u32,
    pub(crate) key: PartitionKey,
    pub(crate) records: BytesMut,
    pub(crate) verdict: Result<BatchSummary, Reject>,
}

pub type LoginStep = Result<Option<(Box<dyn external::Client>, Vec<u8>)>, String>;

pub struct AuthenticationStep {
    pub(crate) conn: super::ids::ConnId,
    pub(crate) listener: super::ids::ListenerId,
    pub(crate) result: Result<(Box<dyn external::Server>, external::Progress), external::Rejection>,
}

pub type FoundRecord = Option<(Offset, Timestamp)>;

/// The outcome of opening a log.
pub enum OpenedLog {
    /// The log, its recovery report if it existed before, and what was done to its directory.
    Log(Loaded, Option<OpenReport>, Option<DirResolution>),
    /// The directory's name is taken, usually by a topic of the same name that is being deleted: retry.
    Busy(Occupant),
    /// The log needs recovery, which gets a job of its own so that it delays no other log.
    Suspect,
}

/// What has the name of a partition's directory.
#[derive(Clone, Copy)]
pub enum Occupant {
    Topic(Uuid),
    /// A file, or a symbolic link without a target.
    NoDirectory,
    /// A directory without a topic id.
    Unknown,
    /// The name is free, as when a deleted topic's directory has just been renamed.
    Nothing,
}

/// What was done with a partition directory that did not carry the topic's id.
pub enum DirResolution {
    /// It had no topic id, and the metadata assigns the partition to this log dir.
    Adopted,
    /// It belongs to a deleted topic of the same name, and was renamed to this.
    SetAside(String),
    /// It had been set aside under this name while the metadata lacked the partition.
    Restored(String),
}

/// One step of a log's compaction.
pub struct CleanerStep {
    pub(crate) cleaning: Box<Cleaning>,
    pub(crate) result: Result<Progress, CleanError>,
}

/// One step of scrubbing a log.
pub enum ScrubStep {
    Loaded(IoResult<scrub::Progress>),
    Checked(ScrubRange, IoResult<Checked>),
    Saved(IoResult<()>),
}

/// One step of a replica's move to another log dir.
pub struct MoveStep {
    pub(crate) to: u16,
    pub(crate) replica: Option<Box<FutureReplica>>,
    pub(crate) result: Result<MoveProgress, CopyError>,
}

pub(crate) enum MoveProgress {
    Started,
    /// Part or all of the log was copied.
    Copied,
    /// The future replica is complete and durable.
    Settled,
    /// The future replica became the log: its path, and the new path of the old directory.
    Promoted(PathBuf, PathBuf),
    /// The future replica was renamed to this path for deletion.
    Abandoned(PathBuf),
}

/// The result of a job of a repair.
pub struct RepairStep {
    pub repair: Option<Box<Repair>>,
    pub result: Result<repair::Progress, CleanError>,
    /// The result of a scan for traces of compaction.
    pub compacted_end: Option<protocol::Offset>,
    pub moved_bytes: u64,
}

impl RepairStep {
    pub(crate) fn repair(&mut self) -> &mut Repair {
        self.repair.as_mut().expect("the repair has a plan")
    }
}
