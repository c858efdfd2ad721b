//! Requests to the coordinators, and the results of their jobs.

use std::collections::VecDeque;

use coordinator::messages::{Client, Kind};
use coordinator::work::Computed;
use coordinator::{
    Groups, Output, Record, Request, Response, ShareStates, Transactions, WriteId, share_state, transactions,
};
use protocol::wire::DecodeError;
use protocol::{ErrorCode, Offset, ProducerId};
use storage::SegmentId;

use super::ids::{PartitionKey, Requester};
use super::io::IoResult;
use super::partition::ShardResponse;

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

/// A request with many partitions or transactional ids, after its authorization.
pub enum CheckedRequest {
    /// The results of the unknown and unauthorized partitions, and the request for the others.
    Group(Option<Response>, Option<Request>),
    /// For each transactional id the request, or the response if it has failed.
    Transactions(Vec<Result<transactions::Request, transactions::Response>>),
    /// It repeats so much that its connection is closed.
    Excessive,
}

/// A coordinator of any kind (`coordinators/any.rs`).
pub enum AnyCoordinator {
    Groups(Box<Groups>),
    Transactions(Box<Transactions>),
    Share(Box<ShareStates>),
}

/// A coordinator fills only the list of its own kind.
#[derive(Default)]
pub struct Outputs {
    pub groups: Vec<Output>,
    pub transactions: Vec<transactions::Output>,
    pub share_state: Vec<share_state::Output>,
}

/// The writes from `first` to `last`, on their way through the log.
pub struct Batch<B> {
    pub first: WriteId,
    pub last: WriteId,
    pub kind: Kind,
    pub body: B,
}

/// The writes that a job has encoded.
#[derive(Default)]
pub struct EncodedWrites {
    pub batches: VecDeque<Batch<Vec<u8>>>,
    /// The last write in `batches`.
    pub last: WriteId,
    /// The write after that, if it does not fit in a batch.
    pub rejected: Option<(WriteId, ErrorCode)>,
}

/// A coordinator that a job has borrowed (`coordinators/served/lending.rs`).
pub struct ReturnedCoordinator {
    pub key: PartitionKey,
    /// As in [`LoadedChunk`].
    pub generation: u32,
    pub coordinator: AnyCoordinator,
    pub result: LoanResult,
}

#[derive(Default)]
pub struct LoanResult {
    /// One slice for each step. The records of its writes are in `encoded`.
    pub outputs: VecDeque<Outputs>,
    pub encoded: EncodedWrites,
    /// The responses if the coordinator was unloaded meanwhile.
    pub rejections: Vec<(Requester, ShardResponse)>,
}
