//! What a lower floor reports upwards, or a task to another task. `Partitions` handles the notices in order,
//! before their event returns.
//!
//! A notice is handled after the code that has raised it has returned. That code must not rely on its
//! outcome, and the handler must allow for a replica that has changed its state since.

use std::path::PathBuf;

use storage::work::DeleteSegments;

use crate::messages::ids::PartitionKey;
use crate::messages::ids::Requester;
use crate::messages::io::IoFailure;
use crate::messages::partition::PartitionRequest;
use protocol::ErrorCode;

pub enum Notice {
    /// The replica's lifecycle may have waited for that.
    OperationEnded(PartitionKey),
    /// A write of `size_bytes`, or file work that writes wait for, has failed.
    WriteFailed {
        key: PartitionKey,
        size_bytes: u64,
        failure: IoFailure,
    },
    /// A leader that still takes writes has to hand over.
    MustResign(PartitionKey, Cause),
    /// The role or the leader epoch has ended. Batches that wait for verification get this error.
    Resigned(PartitionKey, ErrorCode),
    /// The Produces that a replaced leader has held for one partition are decided.
    HoldEnded,
    HolesChanged(PartitionKey),
    /// A repair waits for the cleaner to leave the log alone.
    RepairWaits(PartitionKey),
    /// A repair that has held off retention is about to end.
    RetentionReleased(PartitionKey),
    TruncationRequested(PartitionKey),
    Compacted(PartitionKey),
    /// Files were renamed, and are to be removed after the delay.
    Renamed {
        delay_ms: i64,
        removal: Removal,
    },
    /// A move no longer holds the log.
    Released(PartitionKey),
    /// The log is in another log dir now.
    Moved(PartitionKey),
    /// An offline replica has moved to a log dir that works.
    BackOnline(PartitionKey),
    /// A request has waited for its log to open.
    Replay {
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
    },
}

#[derive(Clone)]
pub(in crate::partitions) enum Removal {
    Dir(PathBuf),
    /// The directory of a deleted partition, unless the partition is restored.
    Deleted(PartitionKey, PathBuf),
    /// The records and indexes in that directory.
    Contents(PartitionKey, PathBuf),
    /// The emptied directory. It stays while the partition has remote segments, so that a restart resumes
    /// their deletion.
    Marker(PartitionKey, PathBuf),
    Segments(DeleteSegments),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::partitions) enum Cause {
    FailedWrite,
    Slow,
    NoSpaceToRepair,
    FailedRepair,
}
