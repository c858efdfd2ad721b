//! The input events and output effects of the Raft state machine.
//!
//! The caller must perform the effects of a call (or turn) strictly in order:
//!
//! - `WriteQuorumState`, `Append`, `Truncate`, `ResetLog`, `SnapshotBegin`, `SnapshotWrite` and
//!   `SnapshotFinish` complete before any later effect. `WriteQuorumState`, `Truncate`, `ResetLog` and
//!   `SnapshotFinish` must also be *durable* by then: a vote must not be sent before it is on disk.
//! - `Sync` is asynchronous, covers every earlier `Append` and completes with `RaftEvent::LogSynced`. The
//!   high watermark and a follower's next Fetch wait for it.
//! - If an `Append` fails and is rolled back, the caller drops the turn's remaining effects, including any
//!   `Reply`, and reports `RaftEvent::LogFailed`. After any other failure, including a failed sync, the node
//!   must stop, because the state on disk is unknown.

use bytes::Bytes;
use protocol::{BrokerId, LeaderEpoch, Offset};

use crate::message::{Request, Response};
use crate::types::{LeaderAndEpoch, SnapshotId};

/// Identifies an inbound request until its response is sent. The caller assigns it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct RequestToken(pub u64);

/// Identifies an outbound request in flight. The state machine assigns it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct CallToken(pub u64);

/// Identifies a log sync.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SyncToken(pub u64);

/// An input to the state machine.
#[derive(Debug)]
pub enum RaftEvent {
    /// `Raft::deadline` has passed. A spurious tick is harmless.
    Tick,
    /// An inbound request. It gets exactly one `RaftEffect::Reply`, possibly later.
    Request { token: RequestToken, request: Request },
    /// The response to a `RaftEffect::Send`.
    Response { call: CallToken, response: Response },
    /// A `RaftEffect::Send` failed, because the connection broke or the response was malformed.
    CallFailed { call: CallToken },
    /// A `RaftEffect::Send` failed to connect. If the peer is the leader, the follower does not wait for the
    /// fetch timeout.
    Unreachable { call: CallToken },
    /// All appends before that `RaftEffect::Sync` are durable.
    LogSynced { token: SyncToken },
    /// An append failed and was rolled back, so the log ends at `end`.
    LogFailed { end: Offset },
    /// The application's snapshot of `0..id.end` is durable under its final name.
    SnapshotFrozen { id: SnapshotId, size: u64 },
    /// Retention (`snapshot::retain_from`) allows deleting everything before snapshot `id`.
    DeleteBefore { id: SnapshotId },
    /// The controller resigns as leader of `epoch`. Ignored if that epoch has ended.
    Resign { epoch: LeaderEpoch },
    /// Starts a graceful shutdown: a leader resigns, and the node starts no more elections.
    /// `RaftEffect::ShutdownComplete` follows unless no voter can take over, so the caller needs a timeout.
    Shutdown,
}

/// An action that the caller must perform, in the order emitted.
#[derive(PartialEq, Eq, Debug)]
pub enum RaftEffect {
    /// Replace the content of `quorum-state`, durably.
    WriteQuorumState { text: String },
    /// Write these batches at the end of the log, which is `offset`. Base offsets and epochs are stamped;
    /// `epoch` is that of the first batch (a follower may receive several).
    Append { offset: Offset, epoch: LeaderEpoch, batches: Bytes },
    /// Durably truncate the log to `end`.
    Truncate { end: Offset },
    /// Delete the log and all other snapshots. The empty log starts at this snapshot's end offset, and the
    /// application reloads its state from the snapshot.
    ResetLog { snapshot: SnapshotId },
    /// Segments and snapshots before this snapshot may be deleted in the background.
    DeletePrefix { snapshot: SnapshotId },
    /// Create an empty temporary file for a snapshot download.
    SnapshotBegin { id: SnapshotId },
    /// Write these bytes at `position` of the temporary file.
    SnapshotWrite { id: SnapshotId, position: u64, bytes: Bytes },
    /// Sync the downloaded snapshot and rename it to its final name.
    SnapshotFinish { id: SnapshotId },
    /// Abort the download and delete the temporary file.
    SnapshotAbandon { id: SnapshotId },
    /// Send this request; report the response or the failure under `call`.
    Send { to: Peer, call: CallToken, request: Request },
    /// Send the response to the request with this token.
    Reply { token: RequestToken, response: Response },
    /// All records before `end` are committed and can be applied. `end` never decreases.
    Committed { end: Offset },
    /// The leader or epoch changed. This node is reported as leader only once the first record of its epoch,
    /// and so all earlier records, are committed. The controller therefore starts from a complete state, and
    /// may propose from then on.
    LeaderChanged(LeaderAndEpoch),
    /// Log a protocol violation by a peer.
    Fault(Fault),
    /// After `RaftEvent::Shutdown`: the node may stop.
    ShutdownComplete,
    /// Make all appends so far durable, then report `LogSynced`.
    Sync { token: SyncToken },
}

/// The destination of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Peer {
    /// The node's id, or -2 and below for a bootstrap server whose id is not known.
    pub id: BrokerId,
    pub host: String,
    pub port: u16,
}

/// A protocol violation by a peer. The offending message was ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The peer reported a different leader for an epoch whose leader is known.
    InconsistentLeader { epoch: LeaderEpoch, known: BrokerId, named: BrokerId },
    /// The leader requested truncation of committed records.
    TruncationBelowHighWatermark { end: Offset, high_watermark: Offset },
    /// A controller keeps leading in an epoch before that of this node's last record.
    OlderLeader { epoch: LeaderEpoch, log_epoch: LeaderEpoch },
    /// The leader sent corrupt or non-contiguous records.
    BadRecords { end: Offset },
    /// The leader sent a snapshot chunk that was not requested.
    BadSnapshot { id: SnapshotId },
    /// The peer returned an unexpected error for a valid request.
    UnexpectedError { code: i16 },
    /// `quorum-state` holds the maximum epoch, which no election can bump. The log's last epoch is used
    /// instead.
    LastEpoch,
}

impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::InconsistentLeader { epoch, known, named } => {
                write!(f, "a peer named leader {named} for epoch {epoch}, whose leader is {known}")
            }
            Self::TruncationBelowHighWatermark { end, high_watermark } => write!(
                f,
                "the leader requested truncation to {end}, below the high watermark {high_watermark}"
            ),
            Self::OlderLeader { epoch, log_epoch } => {
                write!(f, "the leader stays in epoch {epoch}, and this node has records of epoch {log_epoch}")
            }
            Self::BadRecords { end } => {
                write!(f, "the leader sent records that are corrupt or do not continue at offset {end}")
            }
            Self::BadSnapshot { id } => {
                write!(f, "the leader sent an unrequested part of snapshot {}", id.end)
            }
            Self::UnexpectedError { code } => write!(f, "a peer returned the unexpected error code {code}"),
            Self::LastEpoch => {
                write!(f, "quorum-state has the largest possible epoch; using the epoch of the log")
            }
        }
    }
}

/// The effects of one turn, in order.
#[derive(Debug, Default)]
pub struct RaftEffects {
    list: Vec<RaftEffect>,
    /// Comes last, so that one sync covers all appends of the turn.
    sync: Option<SyncToken>,
}

impl RaftEffects {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty() && self.sync.is_none()
    }

    /// Takes all effects, in the order in which they must be performed.
    pub fn drain(&mut self) -> impl Iterator<Item = RaftEffect> + '_ {
        self.list.drain(..).chain(self.sync.take().map(|token| RaftEffect::Sync { token }))
    }

    /// Drops the remaining effects after a failed append.
    pub fn clear(&mut self) {
        self.list.clear();
        self.sync = None;
    }

    pub(crate) fn push(&mut self, effect: RaftEffect) {
        // Coalesce consecutive `quorum-state` writes, since no peer can observe the first. A single voter
        // thus becomes leader with one durable write.
        if let RaftEffect::WriteQuorumState { .. } = effect
            && let Some(last @ RaftEffect::WriteQuorumState { .. }) = self.list.last_mut()
        {
            *last = effect;
            return;
        }
        self.list.push(effect);
    }

    pub(crate) fn push_sync(&mut self, token: SyncToken) {
        self.sync = Some(token);
    }

    /// Returns the queued sync that has not started yet. It also covers further appends in this turn.
    pub(crate) fn open_sync(&self) -> Option<SyncToken> {
        self.sync
    }
}

const _: () = assert!(size_of::<RaftEffect>() <= 192);
