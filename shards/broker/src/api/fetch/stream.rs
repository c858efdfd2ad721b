//! An answer to Fetch with cold bytes in it, on its way to the client: read, checked and sent piece by piece, as the socket
//! takes them.
//!
//! What stands between the records is written beforehand, with all lengths. Damage that is met from then on cannot be said any
//! more: it ends the connection, its partition's owner measures it, and the next fetch is told.
//!
//! Invariants:
//! - one piece is with the edge at most, and [`AHEAD_COUNT`] more are read ahead;
//! - [`ColdMemory`] knows of every byte that was asked for and has not left; beyond its bound an answer goes on in the
//!   smallest pieces, one at a time, so that clients who do not read hold up nobody.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use protocol::{LeaderEpoch, Mono};
use storage::checker::CorruptBatch;

use crate::api::fetch::cold::ColdRange;
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::connections::reply::FileRange;
use crate::messages::effect::Effect;
use crate::messages::ids::{Issuer, Token};
use crate::messages::io::IoResult;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{FetchParams, FetchedBy, PartitionRequest};
use crate::messages::request_head::RequestHead;

/// A piece: small enough to stay in a core's cache between being read, checked and sent.
pub const PIECE_SIZE: u32 = 256 << 10;
/// So many pieces of an answer are read while one is sent: a disk serves several reads in the time of one.
const AHEAD_COUNT: u32 = 4;
/// A piece where memory is short.
const PIECE_SIZE_MIN: u32 = 16 << 10;
/// Reads of one answer that may be under way: rows can be much smaller than a piece.
const READS_MAX: u32 = 16;

/// What a core holds of cold bytes between disks and sockets, out of a budget that all cores share.
#[derive(Debug)]
pub struct ColdMemory {
    held: u64,
    /// The core may hold this much even if the clients of other cores have used the budget up.
    guaranteed: u64,
    held_by_node: Arc<AtomicU64>,
    most: u64,
}

/// The budget is this part of the memory at most.
const SHARE: u64 = 64;
/// Within that it is the larger of these two.
const NODE_SIZE: u64 = 64 << 20;
const SHARD_SIZE: u64 = 4 << 20;
/// The guarantees of all cores add up to this part of the budget.
const GUARANTEED_SHARE: u64 = 4;

impl ColdMemory {
    /// For one of `shards` cores that have `memory` bytes together.
    #[must_use]
    pub fn new(held_by_node: Arc<AtomicU64>, memory: u64, shards: u16) -> Self {
        let shards = u64::from(shards.max(1));
        let most = (memory / SHARE).min(NODE_SIZE.max(SHARD_SIZE * shards));
        Self { held: 0, guaranteed: most / GUARANTEED_SHARE / shards, held_by_node, most }
    }

    /// How much an answer may ask for that holds `held` bytes.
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

    /// How much one response may read from remote storage: a quarter of the free budget, so that concurrent fetches share it and a
    /// slow store leaves some to local reads. A remote read cannot continue in pieces, so it gets a whole piece until twice the
    /// budget is in use.
    #[must_use]
    pub fn remote_share(&self) -> u64 {
        let held = self.held_by_node.load(Ordering::Relaxed);
        let least = if held < 2 * self.most { PIECE_SIZE } else { PIECE_SIZE_MIN };
        (self.most.saturating_sub(held) / 4).max(least.into())
    }

    /// So much was asked for.
    pub fn take(&mut self, bytes: u32) {
        self.held += u64::from(bytes);
        self.held_by_node.fetch_add(u64::from(bytes), Ordering::Relaxed);
    }

    /// So much has left, or is wanted no more.
    pub fn give(&mut self, bytes: u32) {
        debug_assert!(self.held >= u64::from(bytes), "nothing is given back that was not taken");
        if bytes > 0 {
            let bytes = self.held.min(u64::from(bytes));
            self.held -= bytes;
            self.held_by_node.fetch_sub(bytes, Ordering::Relaxed);
        }
    }

    /// Bytes that are held.
    #[must_use]
    pub fn held(&self) -> u64 {
        self.held
    }
}

/// Where records of an answer come from.
pub enum Source {
    /// Straight out of the page cache.
    File(FileRange),
    /// Out of memory, once they were read.
    Cold(Box<ColdRange>),
}

/// See the module's comment.
pub struct Stream {
    /// What the answer repeats.
    pub head: RequestHead,
    /// When the request was taken up.
    pub since: Mono,
    /// All but the records, and how much of it was said.
    text: Vec<u8>,
    said: usize,
    /// What comes next, each behind so much of the text.
    parts: VecDeque<(usize, Source)>,
    /// Parts that need not be asked for any more, from the front.
    asked: usize,
    reading: u32,
    /// Bytes asked for that the edge does not have yet, and those it has.
    ahead: u32,
    unsent: u32,
}

impl Stream {
    /// An answer of which nothing was sent.
    #[must_use]
    pub fn new(head: RequestHead, since: Mono, text: Vec<u8>, parts: VecDeque<(usize, Source)>) -> Box<Self> {
        let held =
            |part: &(usize, Source)| if let (_, Source::Cold(range)) = part { range.held() } else { 0 };
        let ahead = parts.iter().map(held).sum();
        Box::new(Self { head, since, text, said: 0, parts, asked: 0, reading: 0, ahead, unsent: 0 })
    }

    /// Bytes that were asked for and have not left.
    #[must_use]
    pub fn held(&self) -> u32 {
        self.ahead + self.unsent
    }

    /// Takes what was read; whether the answer can go on.
    pub fn on_read(&mut self, token: Token, result: &IoResult<Bytes>) -> bool {
        for (_, source) in self.parts.iter_mut().take(self.asked + 1) {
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

/// Goes on with an answer whose last piece was sent.
pub fn on_drained(cx: &mut Cx<'_>, mut stream: Box<Stream>) -> Outcome {
    cx.waiting.cold.give(std::mem::take(&mut stream.unsent));
    resume(cx, stream)
}

/// Goes on with an answer as far as that can be done now.
pub fn resume(cx: &mut Cx<'_>, mut stream: Box<Stream>) -> Outcome {
    if stream.unsent == 0 {
        if let Err((range, unsound)) = hand_over(cx, &mut stream) {
            cx.waiting.cold.give(stream.held());
            report(cx, &range, unsound);
            return Outcome::Close;
        }
        if stream.unsent == 0 && stream.parts.is_empty() {
            return Outcome::Responded(cx.effects.bytes.len());
        }
    }
    read_ahead(cx, &mut stream);
    cx.wait(Wait::Stream(stream))
}

/// Gives the edge what comes next, up to the first bytes that have not been read, or one piece of them.
fn hand_over(cx: &mut Cx<'_>, stream: &mut Stream) -> Result<(), (Box<ColdRange>, CorruptBatch)> {
    let conn = cx.request.conn;
    while stream.unsent < PIECE_SIZE {
        let upto = stream.parts.front().map_or(stream.text.len(), |(at, _)| *at);
        let from = cx.effects.bytes.len();
        cx.effects.bytes.extend_from_slice(&stream.text[stream.said..upto]);
        cx.effects.send_since(conn, from);
        stream.said = upto;
        match stream.parts.front_mut() {
            None => break,
            Some((_, Source::File(FileRange { file, position, len }))) => {
                let (file, position, len) = (file.clone(), *position, *len);
                cx.effects.push(Effect::SendFile { conn, file, position, len });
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
                        if range.is_cut() {
                            cx.node.send(owner, Mesh::RangeCorrupt { key, segment });
                        }
                        cx.node.send(owner, Mesh::RangeChecked { key, segment, range: range.checked() });
                        if let Some(outcome) = range.behind() {
                            cx.node.send(owner, Mesh::BatchLocated { key, outcome });
                        }
                    }
                }
                Some(Err(unsound)) => {
                    let Some((_, Source::Cold(range))) = stream.parts.pop_front() else { break };
                    return Err((range, unsound));
                }
            },
        }
        stream.parts.pop_front();
        stream.asked = stream.asked.saturating_sub(1);
    }
    if stream.unsent > 0 {
        cx.effects.push(Effect::Drain { conn });
    }
    Ok(())
}

/// Asks for a piece beyond what the edge has.
fn read_ahead(cx: &mut Cx<'_>, stream: &mut Stream) {
    while stream.reading < READS_MAX
        && let Some((_, source)) = stream.parts.get_mut(stream.asked)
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
                let asked = range.request_next(token, most, cx.effects);
                cx.waiting.cold.take(asked);
                stream.ahead += asked;
                stream.reading += 1;
            }
            _ => stream.asked += 1,
        }
    }
}

/// Sends the partition's owner to what was met too late to be said. Nobody waits for its answer.
fn report(cx: &mut Cx<'_>, range: &ColdRange, unsound: CorruptBatch) {
    let ask = FetchParams {
        offset: unsound.from,
        max_bytes: 0,
        leader_epoch: LeaderEpoch::NONE,
        last_fetched_epoch: LeaderEpoch::NONE,
        committed: false,
        watch_below: 0,
        by: FetchedBy::LeaderOnly,
    };
    let ask = PartitionRequest::FetchAfterCorruption {
        params: ask,
        segment: range.segment,
        position: unsound.position as u32,
    };
    cx.send_to_owner(0, range.key, ask);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_core_may_use_the_whole_budget_and_the_others_keep_their_guarantee() {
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
        busy.give(512 << 20);
        assert_eq!(fill(&mut other), 512 << 20);
    }

    #[test]
    fn remote_fetches_share_the_budget_and_shrink_only_far_beyond_it() {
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
