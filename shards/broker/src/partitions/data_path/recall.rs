//! Finds a producer's recent batches in the remote tier, when it retries one that the producer state lacks.
//!
//! A snapshot has only the last batch of each producer, and opening a log finds the other four in its local
//! segments (`storage::jobs::refill`). After local retention, or on a replica that began in the remote tier,
//! they may be only remote. The retry then gets REQUEST_TIMED_OUT, which leaves its outcome open, while the
//! leader reads backward in growing windows. A later retry gets the original offset.
//!
//! Invariant: OUT_OF_ORDER_SEQUENCE_NUMBER is returned only after a search has ended without the batch, never
//! because the store is unavailable.

use std::ops::Range;

use protocol::{Map, Mono, Offset, ProducerId};
use storage::Log;
use storage::batch::{BatchInfo, Header};
use storage::producers::{BATCHES_MAX, BatchMetadata};
use storage::store::{SegmentRead, StoreError, StoreRequest, StoreResponse, StoreResult};

use super::remote_index::tiered;
use crate::messages::effect::Effect;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::partitions::cx::Cx;
use crate::partitions::table::Table;
use crate::partitions::table::rejections::precedes;

const READ_BYTES_MAX: u32 = 256 << 10;
const READS_COUNT_MAX: u32 = 128;
/// The offsets in the first window; each window is twice the last.
const WINDOW_OFFSETS: i64 = 64;
/// Further producers wait for a later retry.
const SEARCHES_COUNT_MAX: usize = 32;
/// How many unsuccessful searches are remembered, and for how long.
const FAILED_COUNT_MAX: usize = 4096;
const FAILED_MS: i64 = 60_000;

#[derive(Default)]
pub struct Recalls {
    /// Each has one store request in flight.
    searches: Map<Token, Search>,
    failed_until: Map<(PartitionKey, ProducerId), Mono>,
}

struct Search {
    key: PartitionKey,
    retried: BatchInfo,
    window: Range<Offset>,
    /// The next offset to read in the window.
    next: Offset,
    /// The producer's last batches in the window so far, oldest first.
    found: Vec<BatchMetadata>,
    reads_count: u32,
}

impl Recalls {
    /// Handles a batch that is out of sequence. Returns whether it may be a duplicate of a remote batch, so
    /// that the producer must retry it.
    #[cold]
    pub(super) fn maybe_recall(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        key: PartitionKey,
        retried: BatchInfo,
    ) -> bool {
        let Some(end) = table.get(key).and_then(|it| search_end(&it.log, &retried)) else { return false };
        let Recalls { searches, failed_until } = self;
        if failed_until.get(&(key, retried.producer_id)).is_some_and(|until| cx.now.mono < *until) {
            return false;
        }
        let is_same = |it: &Search| it.key == key && it.retried.producer_id == retried.producer_id;
        if searches.len() < SEARCHES_COUNT_MAX && !searches.values().any(is_same) {
            let search =
                Search { key, retried, window: end..end, next: end, found: Vec::new(), reads_count: 0 };
            self.continue_recall(cx, table, search);
        }
        true
    }

    /// Whether the store request with this token is that of a search.
    pub fn awaits_store(&self, token: Token) -> bool {
        self.searches.contains_key(&token)
    }

    pub fn on_store(&mut self, cx: &mut Cx<'_>, table: &mut Table, token: Token, result: StoreResult) {
        let Some(mut search) = self.searches.remove(&token) else { return };
        match result {
            Ok(StoreResponse::Records { batches, next }) => {
                search.collect(&batches);
                // A batch that reaches the end of the window is left out: the previous window had it.
                search.next = if next > search.next { next } else { search.window.end };
                self.continue_recall(cx, table, search);
            }
            // The producer's next retry starts the search again.
            Err(StoreError::Unavailable | StoreError::Throttled) => {}
            _ => self.fail(cx.now.mono, &search),
        }
    }

    fn continue_recall(&mut self, cx: &mut Cx<'_>, table: &mut Table, mut search: Search) {
        if table.are_closing() {
            return;
        }
        let Ok((partition, remote)) = tiered(cx, table, search.key) else { return };
        let log = &mut partition.log;
        if search.next >= search.window.end {
            for batch in search.found.drain(..).rev() {
                if search_end(log, &search.retried).is_some() {
                    log.recall_batch(search.retried.producer_id, batch);
                }
            }
            let Range { start, end } = search.window;
            let count = (end.0 - start.0).saturating_mul(2).max(WINDOW_OFFSETS);
            search.next = Offset(start.0.saturating_sub(count)).max(log.log_start());
            search.window = search.next..start;
        }
        if search_end(log, &search.retried).is_none() {
            return;
        }
        let goes_on = !search.window.is_empty() && search.reads_count < READS_COUNT_MAX;
        let Some(span) = log.remote_span(remote, search.next).filter(|_| goes_on) else {
            return self.fail(cx.now.mono, &search);
        };
        let read = SegmentRead {
            segment: partition.stored(span.segment),
            offset: search.next,
            end: span.end.min(search.window.end),
            bytes_max: READ_BYTES_MAX,
            following: Vec::new(),
        };
        let token = cx.node.token(Issuer::Partition);
        cx.effects.push(Effect::Store { token, request: Box::new(StoreRequest::Read(read)) });
        search.reads_count += 1;
        self.searches.insert(token, search);
    }

    fn fail(&mut self, now: Mono, search: &Search) {
        if self.failed_until.len() >= FAILED_COUNT_MAX {
            self.failed_until.clear();
        }
        self.failed_until.insert((search.key, search.retried.producer_id), now.after_ms(FAILED_MS));
    }
}

impl Search {
    fn collect(&mut self, mut batches: &[u8]) {
        while let Ok(header) = Header::parse(batches)
            && let Some((batch, rest)) = batches.split_at_checked(header.size as usize)
        {
            if header.magic == 2 && !header.control() && header.producer_id == self.retried.producer_id {
                let info = header.info(batch);
                if info.producer_epoch == self.retried.producer_epoch {
                    self.found.push(BatchMetadata::new(&info, header.last));
                }
            }
            batches = rest;
        }
        self.found.drain(..self.found.len().saturating_sub(BATCHES_MAX));
    }
}

/// The offset below which the remote tier may have a retried batch. `None` unless the batch precedes those
/// that the producer state has, and may be among the producer's last five.
fn search_end(log: &Log, retried: &BatchInfo) -> Option<Offset> {
    let producer = log.producers().get(retried.producer_id)?;
    let oldest = producer.batches().first()?;
    let end = oldest.first_offset().min(log.local_start());
    let may_be_remote = producer.epoch == retried.producer_epoch
        && producer.batches().len() < BATCHES_MAX
        && precedes(retried.last_sequence(), oldest.first_sequence())
        && log.log_start() < end;
    may_be_remote.then_some(end)
}
