//! The results of the quorum's jobs, most of which work on the metadata log's directory.

use bytes::Bytes;
use metadata::image::Image;
use protocol::Offset;
use raft::message::Response;
use raft::snapshot::SnapshotFile;
use raft::{LogPosition, RaftEffect, RequestToken, SnapshotId, SyncToken};
use storage::Loaded;
use storage::jobs::open::OpenReport;
use storage::lookup::Outcome;
use storage::work::{OpenSegment, SyncPlan, Work};

use super::io::IoResult;

pub enum QuorumJobResult {
    /// The directory was read at startup.
    Loaded(IoResult<StoredMetadata>),
    /// A Raft effect that blocks all later ones has completed.
    Performed(RaftEffect, IoResult<RaftWorkResult>),
    /// The log was synced. Without a plan there was nothing to sync.
    Synced(SyncToken, Option<SyncPlan>, IoResult<()>),
    /// Space for a failed append was requested from the reserve.
    Allocated {
        is_granted: bool,
    },
    /// The free space was measured after a use of the reserve.
    SpaceChecked {
        is_free: bool,
    },
    /// A snapshot was written.
    Snapshot(SnapshotId, IoResult<SnapshotFile>),
    /// The records for a replica's Fetch were located.
    LookedUp(PendingRead, IoResult<Outcome>),
    /// The bytes for a FetchSnapshot response.
    ReadSnapshot(PendingRead, IoResult<Bytes>),
    /// A segment roll, deletion or other operation on the log's files.
    FileWork(Work, IoResult<()>),
    /// The open segment files were checked; one that may have been removed or truncated.
    FileSuspect(Option<OpenSegment>),
    /// The clean shutdown markers were removed; the result for each log dir that had one.
    MarkersRemoved(Vec<(u16, IoResult<()>)>),
    /// The last file work before a fatal error is done; the error.
    Failed(String),
    ReadOnly(super::ids::RequestRef, super::request_head::RequestHead, Box<super::read_only::ReadOnlyResult>),
    /// The log was closed.
    Closed,
}

/// The content of the metadata log's directory.
pub struct StoredMetadata {
    pub loaded: Loaded,
    /// What recovery did to the log.
    pub report: OpenReport,
    /// The `quorum-state` file, if it exists.
    pub quorum_state: Option<Vec<u8>>,
    /// All complete snapshots but the newest, oldest first.
    pub older: Vec<SnapshotFile>,
    /// The newest valid snapshot and its bytes.
    pub newest: Option<(SnapshotId, Bytes)>,
    /// A newer snapshot that is corrupt. The log still has its records.
    pub damaged: Option<SnapshotId>,
    /// The old log end offset, if it was before the end of the newest snapshot. The log restarts after the
    /// snapshot.
    pub lost_from: Option<Offset>,
    pub log: StoredLog,
}

/// The metadata log, after the last hole that the newest snapshot covers.
pub struct StoredLog {
    /// The first offset.
    pub from: Offset,
    /// The end of each leader epoch among the batches that the newest snapshot covers. Their records are not
    /// kept, since nothing replays them.
    pub covered: Vec<LogPosition>,
    /// The batches after those.
    pub rest: Bytes,
}

pub enum RaftWorkResult {
    /// The log is unchanged.
    Written,
    /// The log after truncation.
    Truncated(Box<Loaded>),
    /// The log is empty and starts after this snapshot.
    Reset(SnapshotFile, Box<Image>),
    /// Why the leader's snapshot is invalid.
    BadSnapshot(String),
}

/// A response that waits for its bytes to be read.
pub struct PendingRead {
    pub(crate) token: RequestToken,
    pub(crate) response: Response,
    pub(crate) lookups: u8,
}
