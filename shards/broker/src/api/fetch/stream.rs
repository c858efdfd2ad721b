//! Streams a Fetch response with cold ranges: each piece is read, checked and sent as the socket drains.
//!
//! The fields between the records, including all lengths, are encoded first. Corruption found later cannot be
//! reported in the response. The connection is closed, the owning shard measures the hole, and the next fetch
//! gets the error.
//!
//! Invariants:
//! - the I/O layer holds at most one piece, and [`AHEAD_COUNT`] more are read ahead;
//! - [`ColdMemory`] counts every byte from its read request until it is sent. Over budget, a response
//!   continues with one minimal piece at a time, so clients that do not read cannot block others.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use storage::checker::CorruptBatch;

use crate::api::fetch::cold::ColdRange;
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::connections::reply::FileRange;
use crate::messages::effect::Effect;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::io::IoResult;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{FetchParams, PartitionRequest};
use crate::messages::request_head::RequestHead;

/// A piece: small enough to stay in a core's cache between being read, checked and sent.
/// Sends of 64 KiB a turn gave producers no lower p99, and `MSG_MORE` between pieces changed nothing.
pub const PIECE_SIZE: u32 = 256 << 10;
/// The pieces that are read ahead while one is sent, since a disk serves several reads in parallel.
/// Reading ahead across fetches was 6 to 17 % slower. `vmsplice`, and reading before `sendfile`, took more
/// CPU than the copy, and a mapping about as much.
const AHEAD_COUNT: u32 = 4;
/// The piece size when the memory budget is exhausted.
const PIECE_SIZE_MIN: u32 = 16 << 10;
/// Limits the reads in flight per response, since a partition's range can be much smaller than a piece.
const READS_MAX: u32 = 16;

/// Accounts for a shard's cold read buffers against a budget that all shards share.
#[derive(Debug)]
pub struct ColdMemory {
    held: u64,
    /// The core may hold this much even if the clients of other cores have used the budget up.
    guaranteed: u64,
    held_by_node: Arc<AtomicU64>,
    most: u64,
}

/// The budget is at most the node's memory divided by this.
const SHARE: u64 = 64;
/// Within that limit, the budget is the larger of `NODE_SIZE` and `SHARD_SIZE` per shard.
const NODE_SIZE: u64 = 64 << 20;
const SHARD_SIZE: u64 = 4 << 20;
/// The guarantees of all shards add up to the budget divided by this.
const GUARANTEED_SHARE: u64 = 4;

impl ColdMemory {
    /// `memory` is the node's total, in bytes.
    #[must_use]
    pub fn new(held_by_node: Arc<AtomicU64>, memory: u64, shards: u16) -> Self {
        let shards = u64::from(shards.max(1));
        let most = (memory / SHARE).min(NODE_SIZE.max(SHARD_SIZE * shards));
        Self { held: 0, guaranteed: most / GUARANTEED_SHARE / shards, held_by_node, most }
    }

    /// The size of the next read for a response that already holds `held` bytes.
    #[must_use]
    pub fn piece(&self, held: u32) -> u32 {
        let size = u64::from(PIECE_SIZE);
        match self.held + size <= self.guaranteed
            || self.held_by_node.load(Ordering::Relaxed) + size <= self.most
        {
            true => PIECE_SIZE,
            false if held == 0 => PIECE_SIZE_MIN,
            false => 0,
        }
    }

    /// How much one response may read from remote storage: a quarter of the free budget, so that concurrent
    /// fetches share it and a slow store leaves some to local reads. A remote read cannot continue in pieces,
    /// so it gets a whole piece until twice the budget is in use.
    #[must_use]
    pub fn remote_share(&self) -> u64 {
        let held = self.held_by_node.load(Ordering::Relaxed);
        let least = if held < 2 * self.most { PIECE_SIZE } else { PIECE_SIZE_MIN };
        (self.most.saturating_sub(held) / 4).max(least.into())
    }

    /// Charges a read to the budget.
    pub fn take(&mut self, bytes: u32) {
        self.held += u64::from(bytes);
        self.held_by_node.fetch_add(u64::from(bytes), Ordering::Relaxed);
    }

    /// Releases bytes that were sent or discarded.
    pub fn release(&mut self, bytes: u32) {
        debug_assert!(self.held >= u64::from(bytes), "released bytes were charged before");
        if bytes > 0 {
            let bytes = self.held.min(u64::from(bytes));
            self.held -= bytes;
            self.held_by_node.fetch_sub(bytes, Ordering::Relaxed);
        }
    }

    #[must_use]
    pub fn held(&self) -> u64 {
        self.held
    }
}

/// The source of a partition's records in a response.
pub enum Source {
    /// Sent directly from the page cache.
    File(FileRange),
    /// Read into memory and then sent.
    Cold(Box<ColdRange>),
}

/// A Fetch response that is being streamed.
pub struct Stream {
    pub head: RequestHead,
    /// The encoded response without its records, and how many of those bytes were sent.
    text: Vec<u8>,
    text_sent: usize,
    /// The remaining record ranges, each with its position in `text`.
    parts: VecDeque<(usize, Source)>,
    /// The count of leading ranges whose reads have all been issued.
    requested: usize,
    reading: u32,
    /// The bytes of read-ahead, and the bytes queued in the I/O layer.
    ahead: u32,
    unsent: u32,
    is_bulk: bool,
}

impl Stream {
    /// `text` is the encoded response without its records.
    #[must_use]
    pub fn new(
        head: RequestHead,
        text: Vec<u8>,
        parts: VecDeque<(usize, Source)>,
        is_bulk: bool,
    ) -> Box<Self> {
        let held =
            |part: &(usize, Source)| if let (_, Source::Cold(range)) = part { range.held() } else { 0 };
        let ahead = parts.iter().map(held).sum();
        Box::new(Self {
            head,
            text,
            text_sent: 0,
            parts,
            requested: 0,
            reading: 0,
            ahead,
            unsent: 0,
            is_bulk,
        })
    }

    /// The partition whose records must be read before more can be sent.
    #[must_use]
    pub fn awaited_partition(&self) -> Option<PartitionKey> {
        match self.parts.front() {
            Some((_, Source::Cold(range))) => Some(range.key),
            _ => None,
        }
    }

    /// Whether the last piece has yet to leave the send queue.
    #[must_use]
    pub fn awaits_client(&self) -> bool {
        self.unsent > 0
    }

    /// The bytes that count against [`ColdMemory`].
    #[must_use]
    pub fn held(&self) -> u32 {
        self.ahead + self.unsent
    }

    /// Stores the result of a read. Returns whether the response can continue.
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        for (_, source) in self.parts.iter_mut().take(self.requested + 1) {
            if let Source::Cold(range) = source
                && range.on_read(token, result)
            {
                self.reading -= 1;
                break;
            }
        }
        self.unsent == 0 && matches!(self.parts.front(), Some((_, Source::Cold(range))) if range.is_ready())
    }
}

/// Resumes a response after its previous piece was sent.
pub fn on_drained(cx: &mut Cx<'_>, mut stream: Box<Stream>) -> Outcome {
    cx.waiting.cold.release(std::mem::take(&mut stream.unsent));
    resume(cx, stream)
}

/// Sends the bytes that are ready and issues further reads.
pub fn resume(cx: &mut Cx<'_>, mut stream: Box<Stream>) -> Outcome {
    if stream.unsent == 0 {
        if let Err((range, corrupt)) = send_ready(cx, &mut stream) {
            cx.waiting.cold.release(stream.held());
            report_corruption(cx, &range, corrupt);
            return Outcome::Close(CloseReason::Corrupt);
        }
        if stream.unsent == 0 && stream.parts.is_empty() {
            return Outcome::Responded(cx.effects.bytes.len());
        }
    }
    read_ahead(cx, &mut stream);
    cx.wait(Wait::Stream(stream))
}

/// Queues the next bytes for sending, up to the first unread range or one piece of cold bytes.
fn send_ready(cx: &mut Cx<'_>, stream: &mut Stream) -> Result<(), (Box<ColdRange>, CorruptBatch)> {
    let conn = cx.request.conn;
    while stream.unsent < PIECE_SIZE {
        let upto = stream.parts.front().map_or(stream.text.len(), |(at, _)| *at);
        let from = cx.effects.bytes.len();
        cx.effects.bytes.extend_from_slice(&stream.text[stream.text_sent..upto]);
        cx.effects.send_since(conn, from);
        stream.text_sent = upto;
        match stream.parts.front_mut() {
            None => break,
            Some((_, Source::File(FileRange { file, position, len, copy }))) => {
                let (file, position, len) = (file.clone(), *position, *len);
                cx.effects.push(Effect::SendFile { conn, file, position, len, copy: copy.take() });
            }
            Some((_, Source::Cold(range))) => match range.take() {
                None => break,
                Some(Ok(bytes)) => {
                    stream.unsent += bytes.len() as u32;
                    stream.ahead -= bytes.len() as u32;
                    cx.effects.push(Effect::SendBytes { conn, bytes });
                    if !range.is_empty() {
                        continue;
                    }
                    if range.is_in_file() {
                        let (owner, key, segment) =
                            (cx.node.identity.owner(range.key), range.key, range.segment);
                        if range.is_truncated() {
                            cx.node.send(owner, Mesh::RangeCorrupt { key, segment });
                        }
                        cx.node.send(owner, Mesh::RangeChecked { key, segment, range: range.checked() });
                        if let Some(outcome) = range.next_batch() {
                            cx.node.send(owner, Mesh::BatchLocated { key, outcome });
                        }
                    }
                }
                Some(Err(corrupt)) => {
                    let Some((_, Source::Cold(range))) = stream.parts.pop_front() else { break };
                    return Err((range, corrupt));
                }
            },
        }
        stream.parts.pop_front();
        stream.requested = stream.requested.saturating_sub(1);
    }
    if stream.unsent > 0 {
        cx.effects.push(Effect::Drain { conn });
    }
    Ok(())
}

/// Issues reads beyond the piece that is being sent.
fn read_ahead(cx: &mut Cx<'_>, stream: &mut Stream) {
    while stream.reading < READS_MAX
        && let Some((_, source)) = stream.parts.get_mut(stream.requested)
    {
        match source {
            Source::Cold(range) if !range.is_requested() => {
                let piece = cx.waiting.cold.piece(stream.ahead + stream.unsent);
                let pieces = if piece == PIECE_SIZE { AHEAD_COUNT } else { 1 };
                let most = piece.min((pieces * piece).saturating_sub(stream.ahead));
                if most == 0 {
                    return;
                }
                let token = cx.node.token(Issuer::Request);
                cx.waiting.own(token, cx.request);
                let requested = range.request_next(token, most, stream.is_bulk, cx.effects);
                cx.waiting.cold.take(requested);
                stream.ahead += requested;
                stream.reading += 1;
            }
            _ => stream.requested += 1,
        }
    }
}

/// Reports corruption found in mid-response to the owning shard. The result is ignored.
fn report_corruption(cx: &mut Cx<'_>, range: &ColdRange, corrupt: CorruptBatch) {
    let query = PartitionRequest::FetchAfterCorruption {
        params: FetchParams::probe(corrupt.from),
        segment: range.segment,
        position: corrupt.position as u32,
    };
    cx.send_to_owner(0, range.key, query);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_shard_may_use_the_whole_cold_fetch_memory_budget_while_others_keep_a_minimum() {
        let held_by_node = Arc::new(AtomicU64::new(0));
        let [mut busy, mut other] = [(); 2].map(|()| ColdMemory::new(held_by_node.clone(), 256 << 30, 128));
        let fill = |memory: &mut ColdMemory| {
            while memory.piece(0) == PIECE_SIZE {
                memory.take(PIECE_SIZE);
            }
            memory.held()
        };
        assert_eq!((fill(&mut busy), fill(&mut other)), (512 << 20, 1 << 20));
        assert_eq!((other.piece(0), other.piece(1)), (PIECE_SIZE_MIN, 0));
        busy.release(512 << 20);
        assert_eq!(fill(&mut other), 512 << 20);
    }

    #[test]
    fn remote_fetches_shrink_to_the_minimum_size_only_far_beyond_the_memory_budget() {
        let mut memory = ColdMemory::new(Arc::default(), 4 << 30, 1);
        let mut fetch = || {
            let share = memory.remote_share();
            memory.take(share as u32);
            (share >> 10, memory.piece(1) == PIECE_SIZE)
        };
        let shares = Vec::from_iter((0..300).map(|_| fetch()));
        assert_eq!(shares[..3], [(16 << 10, true), (12 << 10, true), (9 << 10, true)]);
        assert_eq!([shares[9], shares[200], shares[299]], [(1230, true), (256, false), (16, false)]);
    }
}
