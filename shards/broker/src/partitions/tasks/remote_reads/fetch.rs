//! Reads one partition's records from one remote segment, for Fetch and ShareFetch.
//!
//! A `read_committed` fetch also needs the aborted transactions that reach into those records. Their markers
//! may be in this or any later segment, remote or local. The search ends at an abort after which no earlier
//! transaction was open, or at a producer snapshot that shows none; records without transactions need no
//! search.

use bytes::Bytes;
use protocol::client::fetch::AbortedTransaction;
use protocol::{ErrorCode, Offset};
use storage::batch::Header;
use storage::remote::RemoteLog;
use storage::snapshot;
use storage::store::{
    FOLLOWING_COUNT_MAX, IndexKind, READ_AHEAD_BYTES_MAX, SegmentRead, StoreRequest, StoreResponse,
};
use storage::txn_index::AbortedTxn;

use super::{Goal, Pending, RemoteReads, Step, unlisted_end};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{
    Alternative, FetchParams, FetchResult, FetchedBy, Readiness, ShardResponse,
};
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::data_path::DataPath;
use crate::partitions::partition::Partition;
use crate::partitions::table::Table;

/// After so many segments without aborts the search reads a producer snapshot, which usually ends it.
const WALK_COUNT_MAX: usize = 64;
/// Reading a segment's transaction index counts as this many segments towards `WALK_COUNT_MAX`. Older Kafka
/// versions wrote no `TxnIndexEmpty`, so every segment's index may have to be read (KAFKA-16780).
const INDEX_READ_COUNT: usize = WALK_COUNT_MAX / 2;

pub(super) struct RemoteFetch {
    params: FetchParams,
    /// The first offset that is still to be read, or, once there are records, to be searched for abort
    /// markers.
    cursor: Offset,
    /// The end of the offsets that belong to this log in the remote segment being read.
    span_end: Offset,
    /// The records, and the offset after them.
    records: Option<(Bytes, Offset)>,
    aborted: Vec<AbortedTransaction>,
    /// Segments searched since the last producer snapshot.
    walked_count: usize,
}

impl RemoteReads {
    #[cold]
    pub fn fetch_remote(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        path: &mut DataPath,
        requester: Requester,
        key: PartitionKey,
        params: FetchParams,
    ) -> Option<ShardResponse> {
        let wait_ms = cx.node.layers.settings.read::<i32>("remote.fetch.max.wait.ms");
        let cursor = params.offset;
        let deadline = cx.now.mono.after_ms(wait_ms.into());
        let fetch = RemoteFetch {
            params,
            cursor,
            span_end: cursor,
            records: None,
            aborted: Vec::new(),
            walked_count: 0,
        };
        let pending = Pending { requester, key, deadline, segment: None, goal: Goal::Fetch(fetch) };
        self.start_remote(cx, table, path, pending)
    }
}

impl RemoteFetch {
    /// `response` is to the request of the previous step.
    pub fn step(
        &mut self,
        node: &mut Node,
        partition: &Partition,
        remote: &RemoteLog,
        response: Option<StoreResponse>,
    ) -> Step {
        if let Some(result) = partition.validate_fetch(&self.params) {
            return Step::Respond(ShardResponse::Fetch(result));
        }
        let counts = node.metrics.topics.of(partition.metrics_slot);
        let end = self.records.as_ref().map_or(self.cursor, |(_, end)| *end);
        let is_complete = match response {
            Some(StoreResponse::Records { batches, next }) if batches.is_empty() => {
                // The batch at the cursor is not visible yet, or compaction had left a gap before the topic
                // was tiered.
                if next <= self.cursor {
                    return Step::Respond(self.no_records(partition));
                }
                self.cursor = next.min(self.span_end);
                false
            }
            Some(StoreResponse::Records { batches, next }) => {
                counts.remote_fetch_bytes += batches.len() as u64;
                let is_complete = !self.params.committed || !has_transactions(&batches);
                self.records = Some((batches, next));
                is_complete
            }
            Some(StoreResponse::Aborted(all)) => {
                let markers = std::mem::replace(&mut self.cursor, self.span_end)..self.span_end;
                let own = || all.iter().filter(|txn| markers.contains(&txn.last));
                self.aborted.extend(own().filter(|txn| txn.first < end).map(on_the_wire));
                own().any(|txn| txn.last_stable >= end)
            }
            Some(StoreResponse::Index(bytes)) => snapshot::decode(&bytes).is_some_and(|producers| {
                producers.iter().all(|(_, entry)| entry.txn_first.is_none_or(|first| first >= end))
            }),
            _ => false,
        };
        if self.records.is_none() {
            let step = self.read(partition, remote);
            counts.remote_fetches += u64::from(matches!(step, Step::Store(..)));
            return step;
        }
        if is_complete { self.complete(partition) } else { self.find_aborted(partition, remote) }
    }

    /// The fetch goes on waiting for its other partitions.
    pub fn no_records(&self, partition: &Partition) -> ShardResponse {
        ShardResponse::Fetch(partition.empty_result(self.params.committed))
    }

    /// The read has outlasted `remote.fetch.max.wait.ms`. The client's next fetch finds it in the store's
    /// cache.
    pub fn retry_now(&self, partition: &Partition) -> ShardResponse {
        let empty =
            || FetchResult { readiness: Readiness::Urgent, ..partition.empty_result(self.params.committed) };
        ShardResponse::Fetch(partition.validate_fetch(&self.params).unwrap_or_else(empty))
    }

    /// The remote batch at the cursor is corrupt. The copy may still have the rest of a local hole.
    pub fn corrupt(&self, partition: &Partition) -> ShardResponse {
        let mut result = partition.error_at_hole(&self.params, self.cursor);
        if let Some(Alternative::Corrupt(end)) = result.alternative.as_deref_mut() {
            *end = self.cursor.plus(1);
        }
        ShardResponse::Fetch(result)
    }

    pub fn held_bytes(&self) -> usize {
        self.records.as_ref().map_or(0, |(batches, _)| batches.len())
    }

    pub fn local_params(&self) -> FetchParams {
        FetchParams { offset: self.cursor, watch_below: 0, ..self.params }
    }

    fn read(&mut self, partition: &Partition, remote: &RemoteLog) -> Step {
        let log = &partition.log;
        let offset = self.cursor;
        let local_start = log.local_start();
        if offset > self.params.offset && offset >= local_start && log.hole_at(offset).is_none() {
            return Step::ContinueLocally;
        }
        let mut spans = log.remote_spans(remote, offset);
        let Some(span) = spans.next() else {
            if offset < local_start {
                return self.skip_unlisted(partition, remote);
            }
            // This offset is read remotely only because it is in a hole, part of which may have a copy.
            let copy = remote.finished_from(offset).next().map(|it| it.base).filter(|base| *base > offset);
            let end = log.hole_at(offset).map_or(offset, |hole| hole.end).min(partition.pass_gaps(offset));
            if end == offset || matches!(self.params.by, FetchedBy::Repair) {
                return Step::Respond(ShardResponse::Fetch(partition.error_at_hole(&self.params, offset)));
            }
            self.cursor = copy.map_or(end, |copy| copy.min(end));
            return self.read(partition, remote);
        };
        let mut following = Vec::new();
        let mut following_bytes = 0;
        let mut next = span.end;
        while next < local_start
            && following.len() < FOLLOWING_COUNT_MAX
            && following_bytes < READ_AHEAD_BYTES_MAX
            && let Some(span) = spans.next()
        {
            following.push(partition.stored(span.segment));
            following_bytes += u64::from(span.segment.size_bytes);
            next = span.end;
        }
        self.span_end = span.end;
        let read = SegmentRead {
            segment: partition.stored(span.segment),
            offset,
            end: span.end.min(partition.end_for(self.params.end())),
            bytes_max: self.params.max_bytes.max(0) as u32,
            following,
        };
        Step::Store(span.segment.id, StoreRequest::Read(read))
    }

    fn find_aborted(&mut self, partition: &Partition, remote: &RemoteLog) -> Step {
        let log = &partition.log;
        let end = self.records.as_ref().map_or(self.cursor, |(_, end)| *end);
        while self.cursor < log.local_start() {
            let last = self.cursor.plus(-1);
            if self.walked_count >= WALK_COUNT_MAX
                && self.cursor >= end
                && let Some(span) = log.remote_span(remote, last).filter(|span| span.segment.last == last)
            {
                self.walked_count = 0;
                let request =
                    StoreRequest::Index(partition.stored(span.segment), IndexKind::ProducerSnapshot);
                return Step::Store(span.segment.id, request);
            }
            let Some(span) = log.remote_span(remote, self.cursor) else {
                return self.skip_unlisted(partition, remote);
            };
            let segment = span.segment;
            if !segment.is_txn_index_empty {
                self.walked_count += INDEX_READ_COUNT;
                self.span_end = span.end;
                return Step::Store(segment.id, StoreRequest::Aborted(partition.stored(segment)));
            }
            self.cursor = span.end;
            self.walked_count += 1;
        }
        if log.may_hide_marker(self.params.offset..end) {
            return Step::Respond(ShardResponse::Fetch(FetchResult::error(ErrorCode::KafkaStorageError)));
        }
        self.aborted.extend(log.aborted(self.cursor, end).map(on_the_wire));
        self.complete(partition)
    }

    fn skip_unlisted(&mut self, partition: &Partition, remote: &RemoteLog) -> Step {
        match unlisted_end(partition, remote, self.cursor) {
            Some(end) => Step::Unlisted(std::mem::replace(&mut self.cursor, end)..end),
            // OFFSET_OUT_OF_RANGE would make the consumer skip records that may still be in the store.
            None => Step::Respond(ShardResponse::Fetch(FetchResult::error(ErrorCode::KafkaStorageError))),
        }
    }

    fn complete(&mut self, partition: &Partition) -> Step {
        Step::Respond(ShardResponse::Fetch(FetchResult {
            alternative: self
                .records
                .take()
                .map(|(batches, _)| Box::new(Alternative::RemoteRecords(batches))),
            aborted: self.params.committed.then(|| std::mem::take(&mut self.aborted).into()),
            ..partition.empty_result(false)
        }))
    }
}

fn on_the_wire(txn: &AbortedTxn) -> AbortedTransaction {
    AbortedTransaction { producer_id: txn.producer_id.0, first_offset: txn.first.0 }
}

fn has_transactions(mut batches: &[u8]) -> bool {
    while let Ok(header) = Header::parse(batches) {
        if header.transactional() {
            return true;
        }
        batches = batches.get(header.size as usize..).unwrap_or_default();
    }
    false
}
