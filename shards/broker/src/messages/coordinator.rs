//! Requests to the coordinators, and the results of their jobs.

use coordinator::messages::Client;
use coordinator::work::Computed;
use coordinator::{Groups, Output, Record, Request, Response, share_state, transactions};
use protocol::client::offset_commit::{OffsetCommitRequest, OffsetCommitResponseTopic};
use protocol::wire::DecodeError;
use protocol::{Offset, ProducerId};
use storage::SegmentId;

use super::ids::{PartitionKey, Requester};
use super::io::IoResult;

pub struct CoordinatorRequest {
    pub client: Client,
    pub request: AnyRequest,
}

/// A request to a coordinator of any kind.
pub enum AnyRequest {
    Group(Request),
    Transaction(transactions::Request),
    ShareState(share_state::Request),
}

impl From<Request> for AnyRequest {
    fn from(request: Request) -> Self {
        Self::Group(request)
    }
}

impl From<transactions::Request> for AnyRequest {
    fn from(request: transactions::Request) -> Self {
        Self::Transaction(request)
    }
}

impl From<share_state::Request> for AnyRequest {
    fn from(request: share_state::Request) -> Self {
        Self::ShareState(request)
    }
}

/// A record of any coordinator's topic.
pub enum AnyRecord {
    Group(Record),
    Transaction(transactions::Record),
    /// A share state record, with a lower bound on its offset in the log.
    ShareState(Offset, share_state::Record),
}

/// The result of a job that reads part of a coordinator's log.
pub struct LoadedChunk {
    pub(crate) key: PartitionKey,
    /// Identifies the coordinator instance, so that a result for an unloaded one is dropped.
    pub(crate) generation: u32,
    pub(crate) result: IoResult<DecodedChunk>,
}

pub struct DecodedChunk {
    pub(crate) entries: Vec<ReplayEntry>,
    /// The offset after the last whole batch.
    pub(crate) next: Offset,
    /// The count of batches and records that could not be decoded.
    pub(crate) unread: u64,
    /// The segment and position of a corrupt batch.
    pub corrupt_at: Option<(SegmentId, u32)>,
    pub(crate) decode: Decode,
}

/// Decodes a record from its key and value, given the end offset of the previous batch; `None` for a record
/// that the coordinator ignores.
pub type Decode = fn(Offset, &[u8], Option<&[u8]>) -> Result<Option<AnyRecord>, DecodeError>;

/// An entry of the log that a coordinator replays.
pub enum ReplayEntry {
    Record(AnyRecord),
    /// Takes effect when the producer's transaction commits.
    Transactional(ProducerId, AnyRecord),
    /// A marker; `true` for a commit.
    EndTransaction(ProducerId, bool),
}

/// The result of a coordinator's computation, such as an assignment.
pub struct ComputedWork {
    pub(crate) key: PartitionKey,
    /// As in [`LoadedChunk`].
    pub(crate) generation: u32,
    pub(crate) computed: Computed,
}

/// A client request that names many groups, as one coordinator request for each.
pub struct DecodedGroups {
    pub requests: Vec<Request>,
    /// The client asks for its authorized operations (KIP-430).
    pub includes_operations: bool,
}

/// An OffsetCommit without its unknown and unauthorized partitions, and the results of those.
pub struct CheckedCommit {
    pub request: OffsetCommitRequest<'static>,
    pub rejected: Vec<OffsetCommitResponseTopic<'static>>,
}

/// A group coordinator that a job has borrowed for a large request (`coordinators/lending.rs`).
pub struct ReturnedGroups {
    pub key: PartitionKey,
    pub generation: u32,
    pub groups: Box<Groups>,
    pub outputs: Vec<Output>,
    pub requester: Requester,
    /// The response if the coordinator was unloaded meanwhile.
    pub rejection: Response,
}
