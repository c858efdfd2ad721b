//! Reads the cold ranges of one Fetch response, from before it is encoded until its last piece is sent.
//!
//! The first mebibyte is requested at once, so a default fetch makes one trip to the disk. Invariants:
//! - ranges are requested and sent in the order of the response, and none is empty;
//! - [`ColdMemory`] counts every byte from its read request until it is sent. Over budget, a response
//!   continues with one minimal piece at a time, so clients that do not read cannot block others.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use storage::checker::CorruptBatch;

use crate::api::Cx;
use crate::api::fetch::cold::{ColdRange, PIECE_SIZE};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::io::IoResult;

/// A further piece is requested while less than this is read ahead of the send queue.
/// Reading ahead across fetches was 6 to 17 % slower. `vmsplice`, and reading before `sendfile`, took more
/// CPU than the copy, and a mapping about as much.
const AHEAD_SIZE: u32 = 1 << 20;
/// The piece size when the memory budget is exhausted.
const PIECE_SIZE_MIN: u32 = 16 << 10;

#[derive(Default)]
pub struct ColdReader {
    ranges: VecDeque<ColdRange>,
    /// The count of leading ranges whose reads have all been issued.
    requested: usize,
    reading: u32,
    /// The requested bytes of files that are not yet in the send queue.
    ahead: u32,
    /// The same of remote records. They do not limit the reads, since they may come later in the response.
    remote: u32,
    /// The bytes in the send queue.
    pub unsent: u32,
    is_bulk: bool,
}

impl ColdReader {
    /// Drops the empty ranges. Their reads in flight are ignored.
    pub fn new(ranges: impl Iterator<Item = ColdRange>, is_bulk: bool) -> Self {
        let mut reader = Self { is_bulk, ..Self::default() };
        for range in ranges.filter(|range| !range.is_empty()) {
            if range.is_in_file() {
                reader.ahead += range.held();
            } else {
                reader.remote += range.held();
            }
            reader.reading += range.reading_count();
            reader.ranges.push_back(range);
        }
        reader
    }

    /// Keeps the ranges of the fetch's entries that are in the response.
    #[must_use]
    pub fn retain(self, is_sent: impl Fn(usize) -> bool) -> Self {
        Self::new(self.ranges.into_iter().filter(|range| is_sent(range.entry)), self.is_bulk)
    }

    /// Issues reads, up to `reads_max` in flight: a partition's range can be much smaller than a piece.
    pub fn read_ahead(&mut self, cx: &mut Cx<'_>, reads_max: u32) {
        while let Some(range) = self.ranges.get_mut(self.requested) {
            if range.is_requested() {
                self.requested += 1;
                continue;
            }
            let most = cx.waiting.cold.piece(self.ahead + self.unsent);
            if most == 0 || self.ahead >= AHEAD_SIZE || self.reading >= reads_max {
                break;
            }
            let token = cx.node.token(Issuer::Request);
            cx.waiting.own(token, cx.request);
            let size = range.request_next(token, most, self.is_bulk, cx.effects);
            cx.waiting.cold.take(size);
            self.ahead += size;
            self.reading += 1;
        }
        assert!(self.ahead < AHEAD_SIZE + PIECE_SIZE);
        assert!(self.held() > 0 || self.ranges.is_empty(), "an event will resume the response");
    }

    /// Stores the result of a read. Returns whether the next piece can be sent.
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        self.reading -= u32::from(self.ranges.iter_mut().any(|range| range.on_read(token, result)));
        self.unsent == 0 && self.current().is_some_and(ColdRange::is_ready)
    }

    /// The ranges that begin in the first piece of reads. Their corruption can be reported in the response.
    pub fn leading(&mut self) -> impl Iterator<Item = &mut ColdRange> {
        let mut size = 0;
        self.ranges.iter_mut().filter(|range| range.is_in_file()).take_while(move |range| {
            let is_leading = size < PIECE_SIZE && range.held() > 0;
            size += range.held();
            is_leading
        })
    }

    /// Checks the next piece, if it has been read, and counts it as queued for sending.
    pub fn take(&mut self) -> Option<Result<Bytes, CorruptBatch>> {
        let range = self.ranges.front_mut()?;
        Some(range.take()?.inspect(|bytes| {
            if range.is_in_file() {
                self.ahead -= bytes.len() as u32;
            } else {
                self.remote -= bytes.len() as u32;
            }
            self.unsent += bytes.len() as u32;
        }))
    }

    /// The range that is being sent.
    #[must_use]
    pub fn current(&self) -> Option<&ColdRange> {
        self.ranges.front()
    }

    /// Removes that range if all of it was taken.
    pub fn pop_sent(&mut self) -> Option<ColdRange> {
        let range = self.ranges.pop_front_if(|range| range.is_empty())?;
        self.requested = self.requested.saturating_sub(1);
        Some(range)
    }

    /// The partition that is being sent, or else the first whose next piece has not been read.
    #[must_use]
    pub fn awaited_partition(&self) -> Option<PartitionKey> {
        let unread = self.ranges.iter().find(|range| self.unsent > 0 || !range.is_ready());
        unread.map(|range| range.key)
    }

    /// The bytes that count against [`ColdMemory`].
    #[must_use]
    pub fn held(&self) -> u32 {
        self.ahead + self.remote + self.unsent
    }
}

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
    /// so it gets 256 KiB until twice the budget is in use.
    #[must_use]
    pub fn remote_share(&self) -> u64 {
        let held = self.held_by_node.load(Ordering::Relaxed);
        let least = if held < 2 * self.most { 256 << 10 } else { PIECE_SIZE_MIN };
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
            memory.held / u64::from(PIECE_SIZE)
        };
        assert_eq!((fill(&mut busy), fill(&mut other)), (2114, 4), "512 MiB and 1 MiB");
        assert_eq!((other.piece(0), other.piece(1)), (PIECE_SIZE_MIN, 0));
        busy.release(2114 * PIECE_SIZE);
        assert_eq!(fill(&mut other), 2114);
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
