//! A broker's requests to the remote store (KIP-405), and their responses.
//!
//! This module has only the types: `objects` performs these requests on real stores, and the simulator on its
//! own. Index look-ups, CRC checks, retries, caching and the node's copy and fetch quotas are all on the
//! store's side, which also logs why a request failed.
//!
//! Invariants:
//! - Every request completes exactly once. Requests complete in any order.
//! - Records in a response are whole batches whose CRCs match and whose offsets increase within the segment's
//!   bounds.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::{LeaderEpoch, Offset, PartitionIndex, Timestamp, Uuid};

use crate::file::FileRef;
use crate::txn_index::AbortedTxn;

/// The metadata that the store needs to find the objects of a segment and to check them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredSegment {
    pub topic: Arc<str>,
    pub topic_id: Uuid,
    pub partition: PartitionIndex,
    /// Each attempt to copy a segment has a new id.
    pub id: Uuid,
    pub base: Offset,
    /// Inclusive, as Kafka's `EndOffset`.
    pub last: Offset,
    /// The size of the local `.log` file.
    pub size_bytes: u32,
    /// The metadata that the copy returned; empty for none.
    pub custom_metadata: Bytes,
}

#[derive(Clone, Debug)]
pub enum StoreRequest {
    /// Completes with `Copied` once all objects are durable. After an error any of them may exist.
    Copy(SegmentCopy),
    /// Completes with `Deleted`, also if objects were missing. First cancels this node's copy of the segment,
    /// if one is in flight.
    Delete(StoredSegment),
    /// Completes with `Index`.
    Index(StoredSegment, IndexKind),
    /// Completes with `Records`.
    Read(SegmentRead),
    /// Finds the first record at or after `from` that is not older than `timestamp`. Completes with `Found`.
    Search { segment: StoredSegment, timestamp: Timestamp, from: Offset },
    /// Completes with `Aborted`.
    Aborted(StoredSegment),
}

/// The Fetch or ListOffsets that waits for a read.
#[derive(Clone, Copy, Debug)]
pub struct ClientWait {
    /// After this time the read fails with `Throttled`. Its download continues into the cache.
    pub timeout: Duration,
    /// The bytes that an earlier read returned for the same fetch. If this read fails, the fetch drops them
    /// and they are refunded to the fetch quota.
    pub held_bytes: usize,
}

/// A closed segment with its indexes, in the formats of Kafka's files.
#[derive(Clone, Debug)]
pub struct SegmentCopy {
    pub segment: StoredSegment,
    /// Its first `segment.size_bytes` bytes are copied.
    pub log: FileRef,
    pub offset_index: IndexSource,
    pub time_index: IndexSource,
    /// The producer state at the base offset of the next segment.
    pub producer_snapshot: IndexSource,
    /// `leader-epoch-checkpoint`, from the log's start to the segment's end.
    pub leader_epochs: Bytes,
    /// Empty if no abort marker is in the segment.
    pub txn_index: Bytes,
}

#[derive(Clone, Debug)]
pub enum IndexSource {
    Bytes(Bytes),
    /// The first `len` bytes of a file, or with `None` all of it.
    File {
        file: FileRef,
        len: Option<u32>,
    },
}

/// In the order of Aiven's `.indexes` object.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum IndexKind {
    Offset,
    Time,
    ProducerSnapshot,
    LeaderEpochs,
    Transactions,
}

/// Reads from the batch that holds `offset`, or from the next one.
#[derive(Clone, Debug)]
pub struct SegmentRead {
    pub segment: StoredSegment,
    pub offset: Offset,
    /// Batches that reach this offset are left out.
    pub end: Offset,
    /// The first batch is returned whatever its size.
    pub bytes_max: u32,
    /// The segments that a sequential reader reads next, in order, for read-ahead alone: see
    /// [`FOLLOWING_COUNT_MAX`].
    pub following: Vec<StoredSegment>,
}

/// A reader lists following segments up to this count, or up to [`READ_AHEAD_BYTES_MAX`] in total.
pub const FOLLOWING_COUNT_MAX: usize = 32;
/// The most bytes that the store reads ahead for one reader.
pub const READ_AHEAD_BYTES_MAX: u64 = 128 << 20;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StoreResponse {
    /// Holds the custom metadata, which may be empty. The caller checks its size against
    /// `remote.log.metadata.custom.metadata.max.bytes`.
    Copied {
        custom_metadata: Bytes,
    },
    Deleted,
    /// Empty for a transaction index that does not exist.
    Index(Bytes),
    /// `next` is the offset after the last batch. Without batches it is the offset at which to continue,
    /// beyond the segment if no batch of it ends at or after the requested offset.
    Records {
        batches: Bytes,
        next: Offset,
    },
    Found(Option<(Offset, Timestamp, LeaderEpoch)>),
    /// The transactions whose abort markers are in the segment, in the order of the markers.
    Aborted(Arc<[AbortedTxn]>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StoreError {
    /// The store is down, slow, throttling or denying access, and the retries are used up. The caller retries
    /// later; a client gets a retriable error.
    Unavailable,
    /// The fetch quota is used up, too many requests are pending, or the client's wait has ended. This is not
    /// a failure: a fetch gets no records for the partition.
    Throttled,
    /// An object does not exist. The caller checks whether the segment was deleted in the meantime.
    NotFound,
    /// An object is corrupt, or cannot be decrypted. A retry does not help.
    Corrupt,
    /// The object is readable, but the batch at the requested offset is corrupt. Later ones may be intact.
    CorruptBatch,
    /// A local file of the copy cannot be read, or the copy was cancelled. The caller plans it again.
    Abandoned,
}

pub type StoreResult = Result<StoreResponse, StoreError>;
