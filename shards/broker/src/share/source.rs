//! Locates a share-partition's record batches in the log. Acquiring needs their boundaries; their bytes go
//! out from the tail or by `sendfile`.
//!
//! The log remembers the boundaries of its recent batches. Older ones are scanned by a job, as are those near
//! an aborted transaction, whose producers have to be known. The scan of a cold range checks its CRCs and
//! leaves it in the page cache. The shard never reads a file. Records from remote storage come as bytes,
//! which are kept while they are delivered.

use std::io;

use bytes::Bytes;
use protocol::client::fetch::AbortedTransaction;
use protocol::{ErrorCode, LeaderEpoch, Mono, Offset, Set};
use storage::batch::{HEADER_BYTES, Header};
use storage::file::read_full;
use storage::jobs::read::valid_batches;
use storage::{Disk, Log, ReadRange, SegmentId};

use super::Purpose;
use crate::messages::ids::{PartitionKey, Token};
use crate::messages::io::{IoResult, io_result};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::partition::{
    FetchParams, FetchResult, FetchedBy, PartitionRequest, ReadEnd, Readiness, ShardResponse,
};
use crate::messages::share::{BatchPosition, BatchSource, ShareJobResult};
use crate::turn::Turn;

/// The bytes of one read plan, and so of one partition in a response, unless a single batch is larger.
const PLAN_BYTES_MAX: u32 = 2 << 20;
const SCAN_BATCHES_COUNT_MAX: usize = 4096;
/// The minimum scan size. The size doubles if the previous scan was fully consumed, and otherwise resets to
/// this. That limits wasted reads for a consumer that takes a few records from each of many partitions.
const SCAN_BYTES_MIN: u32 = 256 << 10;
/// Headers in the page cache are read in blocks of this size.
const BLOCK_BYTES: usize = 4096;
/// How long a scanned range is taken to stay in the page cache.
const SCAN_LIFETIME_MS: i64 = 5_000;
/// The pause after a remote read that was throttled or has timed out, and at a hole.
const REMOTE_BACKOFF_MS: i64 = 100;

/// The partition that a share-partition reads, and its address for responses.
#[derive(Clone, Copy)]
pub struct Origin {
    pub token: Token,
    pub key: PartitionKey,
    pub epoch: LeaderEpoch,
}

#[derive(Default)]
pub struct Source {
    scan: Option<Box<Scan>>,
    /// The offset for which a read plan or a scan is in flight.
    reading: Option<Offset>,
    /// The size of the next scan.
    scan_bytes: u32,
    /// The read in flight was started with other settings.
    is_outdated: bool,
    /// The last read has found these offsets lost.
    corrupt: Option<(Offset, Offset)>,
    /// No read starts before this.
    retry_at: Option<Mono>,
    /// The partition will report new records. One watch serves all pending fetches.
    pub is_watching: bool,
}

struct Scan {
    source: BatchSource,
    /// `None` for records from remote storage.
    segment: Option<SegmentId>,
    /// Offsets from here to the first batch have no records.
    from: Offset,
    batches: Vec<BatchPosition>,
    expires_at: Mono,
}

/// What there is to read at an offset.
pub enum Located {
    /// Nothing yet. The share-partition is served again when that changes.
    Nothing,
    /// Fewer bytes than the fetch waits for.
    TooFew,
    /// The log knows the batches of this range.
    Recent(ReadRange),
    /// See [`Source::scanned`].
    Scanned,
    /// The offset is in a hole that another replica may fill. See [`Source::deadline`].
    Repairing,
    /// No intact copy of the records up to this offset is to be expected.
    Lost(Offset),
}

impl Origin {
    /// Obtains a read plan or remote records, for records and for dead letters alike. `None` if it comes
    /// later, as a response for `purpose`.
    pub fn plan(self, turn: &mut Turn<'_>, purpose: Purpose, params: FetchParams) -> Option<FetchResult> {
        let response = match self.ask(turn, purpose, PartitionRequest::Fetch(params)) {
            Some(ShardResponse::Fetch(result)) if result.is_remote() => {
                self.ask(turn, purpose, PartitionRequest::FetchRemote(params))
            }
            response => response,
        };
        match response {
            Some(ShardResponse::Fetch(result)) => Some(result),
            _ => None,
        }
    }

    /// The source of the acquired part of a recent range: the tail if it has those bytes, or else the file.
    pub fn source_of(self, turn: &mut Turn<'_>, range: ReadRange, position: u32, len: u32) -> BatchSource {
        let part = ReadRange { position: position.into(), len, ..range };
        match turn.partitions.read_tail(turn.now.mono, self.key, &part) {
            Some(copy) => BatchSource::Tail(part.file, copy),
            None => BatchSource::File(part.file),
        }
    }

    pub fn params(self, offset: Offset) -> FetchParams {
        FetchParams {
            offset,
            max_bytes: PLAN_BYTES_MAX as i32,
            leader_epoch: self.epoch,
            last_fetched_epoch: LeaderEpoch::NONE,
            committed: false,
            watch_below: 0,
            by: FetchedBy::LeaderOnly,
        }
    }

    pub fn ask(
        self,
        turn: &mut Turn<'_>,
        purpose: Purpose,
        request: PartitionRequest,
    ) -> Option<ShardResponse> {
        let requester = purpose.requester(turn.node, self.token);
        turn.partitions.handle_request(turn.now, turn.node, requester, self.key, request, turn.effects)
    }
}

impl Source {
    pub fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    /// Finds the batches from `offset` on, or starts what will find them.
    pub fn locate(
        &mut self,
        turn: &mut Turn<'_>,
        origin: Origin,
        offset: Offset,
        bytes_min: u32,
        committed: bool,
    ) -> Result<Located, ErrorCode> {
        let (partition, _) = turn.partitions.table.leader(turn.node, origin.key)?;
        if self.scan.as_ref().is_some_and(|scan| scan.covers(turn.now.mono, &partition.log, offset)) {
            return Ok(Located::Scanned);
        }
        if let Some((_, end)) = self.corrupt.take().filter(|(from, _)| *from == offset) {
            return Ok(Located::Lost(end));
        }
        let end = partition.end_for(if committed { ReadEnd::LastStable } else { ReadEnd::HighWatermark });
        self.retry_at.take_if(|at| *at <= turn.now.mono);
        if self.is_reading() || self.retry_at.is_some() || (self.is_watching && offset >= end) {
            return Ok(Located::Nothing);
        }
        let used_up =
            self.scan.take().filter(|scan| scan.batches.last().is_some_and(|last| last.end == offset));
        let used_bytes: u32 = used_up.map_or(0, |scan| scan.batches.iter().map(|batch| batch.size).sum());
        self.scan_bytes = used_bytes.saturating_mul(2).max(SCAN_BYTES_MIN);
        // An operator may have set the start offset beyond the end of the log.
        let from = offset.min(end);
        let bytes_min = bytes_min.clamp(1, PLAN_BYTES_MAX);
        let watch_below = if self.is_watching { 0 } else { bytes_min as i32 };
        let params = FetchParams { committed, watch_below, ..origin.params(from) };
        let Some(result) = origin.plan(turn, Purpose::Plan, params) else {
            self.reading = Some(from);
            return Ok(Located::Nothing);
        };
        if let Some(end) = result.corrupt_end().filter(|end| *end > offset) {
            return Ok(if self.maybe_await_repair(turn.now.mono, &result) {
                Located::Repairing
            } else {
                Located::Lost(end)
            });
        }
        let has_aborted = result.aborted.as_ref().is_some_and(|aborted| !aborted.is_empty());
        let Some(range) = self.range_of(result)? else { return Ok(Located::Nothing) };
        if range.len < bytes_min && !range.on_older_segment {
            return Ok(Located::TooFew);
        }
        let (partition, _) = turn.partitions.table.leader(turn.node, origin.key)?;
        // A scan opens the file. Retention may delete it while the response waits for a state write, and
        // acquired records that cannot be sent lose a delivery attempt.
        if is_open_and_resident(&range)
            && !has_aborted
            && partition.log.recent_batches(&range).next().is_some()
        {
            return Ok(Located::Recent(range));
        }
        self.start_scan(turn, origin, range, from);
        Ok(Located::Nothing)
    }

    /// The batches from `offset` on, after [`Located::Scanned`].
    pub fn scanned(&self, offset: Offset) -> Option<(BatchSource, &[BatchPosition])> {
        let scan = self.scan.as_ref()?;
        Some((
            scan.source.clone(),
            &scan.batches[scan.batches.partition_point(|batch| batch.end <= offset)..],
        ))
    }

    /// A read plan has come after a look-up, or the result of a remote read.
    pub fn on_plan(
        &mut self,
        turn: &mut Turn<'_>,
        origin: Origin,
        result: FetchResult,
    ) -> Result<(), ErrorCode> {
        let is_current = !std::mem::take(&mut self.is_outdated);
        let from = self.reading.take().filter(|_| is_current);
        let now = turn.now.mono;
        if let Some((from, bytes)) = from.zip(result.remote_records()) {
            self.keep(now, from, bytes.clone(), result.aborted.as_deref().unwrap_or_default());
            return Ok(());
        }
        if self.maybe_await_repair(now, &result) {
            return Ok(());
        }
        self.corrupt = from.zip(result.corrupt_end()).filter(|(from, end)| from < end);
        if self.corrupt.is_some() {
            return Ok(());
        }
        match (from, self.range_of(result)?) {
            (Some(from), Some(range)) => self.start_scan(turn, origin, range, from),
            (Some(from), None)
                if turn.partitions.table.leader(turn.node, origin.key)?.0.is_served_remotely(from) =>
            {
                self.retry_at = Some(now.after_ms(REMOTE_BACKOFF_MS));
            }
            _ => {}
        }
        Ok(())
    }

    fn maybe_await_repair(&mut self, now: Mono, result: &FetchResult) -> bool {
        let must_wait = result.corrupt_end().is_some() && result.error != ErrorCode::CorruptMessage;
        if must_wait {
            self.retry_at = Some(now.after_ms(REMOTE_BACKOFF_MS));
        }
        must_wait
    }

    /// Keeps batches from remote storage while they are delivered.
    fn keep(&mut self, now: Mono, from: Offset, bytes: Bytes, aborted: &[AbortedTransaction]) {
        let batches = scan_remote(&bytes, from, aborted);
        let source = BatchSource::Memory(bytes);
        let expires_at = now.after_ms(SCAN_LIFETIME_MS);
        self.scan = Some(Box::new(Scan { source, segment: None, from, batches, expires_at }));
    }

    /// Drops the scan and the watch, which depend on the isolation level.
    pub fn reset(&mut self, turn: &mut Turn<'_>, origin: Origin) {
        self.scan = None;
        self.is_outdated = self.is_reading();
        if std::mem::take(&mut self.is_watching) || self.is_reading() {
            turn.partitions.table.unwatch(Purpose::Plan.requester(turn.node, origin.token), origin.key);
        }
    }

    fn range_of(&mut self, result: FetchResult) -> Result<Option<ReadRange>, ErrorCode> {
        self.is_watching |= result.readiness == Readiness::Watching;
        match result.error {
            ErrorCode::None => Ok(result.plan),
            // The log start offset has moved. The next attempt begins there.
            ErrorCode::OffsetOutOfRange => Ok(None),
            error => Err(error),
        }
    }

    /// Scans a range that was planned for `from`.
    fn start_scan(&mut self, turn: &mut Turn<'_>, origin: Origin, mut range: ReadRange, from: Offset) {
        self.reading = Some(from);
        range.len = range.len.min(self.scan_bytes.max(range.first_len));
        let queue =
            if is_open_and_resident(&range) { JobQueue::Compute } else { JobQueue::AwaitedFile(None) };
        // Even a resident range may have been evicted, and must not keep a thread of other devices waiting.
        let dir = turn.partitions.table.dir_of_log(origin.key);
        turn.effects.dir_job(queue, dir, move |disk| {
            let batches = io_result(scan(disk, &range, from));
            JobResult::Share(origin.token, Box::new(ShareJobResult::Scanned(range, from, batches)))
        });
    }

    pub fn on_scanned(
        &mut self,
        turn: &mut Turn<'_>,
        origin: Origin,
        (range, from): (ReadRange, Offset),
        batches: IoResult<Vec<BatchPosition>>,
        committed: bool,
    ) -> Result<(), ErrorCode> {
        self.reading = None;
        self.is_outdated = false;
        let (partition, _) = turn.partitions.table.leader(turn.node, origin.key)?;
        if !partition.log.has_file(range.segment) {
            return Ok(());
        }
        let mut batches = batches.unwrap_or_default();
        if batches.is_empty() {
            // The partition measures the hole, or finds its log dir failed.
            let params = origin.params(from);
            let segment = range.segment;
            let position = range.position as u32;
            let request = PartitionRequest::FetchAfterCorruption { params, segment, position };
            origin.ask(turn, Purpose::Untracked, request);
            return Err(ErrorCode::KafkaStorageError);
        }
        if committed {
            let stable_end = partition.end_for(ReadEnd::LastStable);
            batches.retain(|batch| batch.end <= stable_end);
            mark_aborted(&partition.log, from, &mut batches);
        }
        let expires_at = turn.now.mono.after_ms(SCAN_LIFETIME_MS);
        let source = BatchSource::File(range.file);
        let segment = Some(range.segment);
        self.scan = Some(Box::new(Scan { source, segment, from, batches, expires_at }));
        Ok(())
    }

    /// When the scan is to be dropped, or a remote read retried.
    pub fn deadline(&self) -> Mono {
        self.scan.as_ref().map(|scan| scan.expires_at).or(self.retry_at).unwrap_or(Mono::NEVER)
    }

    /// The deadline has passed.
    pub fn drop_scan(&mut self) {
        self.scan = None;
        self.retry_at = None;
    }
}

impl Scan {
    fn covers(&self, now: Mono, log: &Log, offset: Offset) -> bool {
        now < self.expires_at
            && self.batches.last().is_some_and(|last| (self.from..last.end).contains(&offset))
            && self.segment.is_none_or(|segment| log.has_file(segment))
    }
}

/// The batches of a range that [`Source::locate`] has found to be recent.
pub fn recent_batches<'a>(log: &'a Log, range: &'a ReadRange) -> impl Iterator<Item = BatchPosition> + 'a {
    log.recent_batches(range).map(|spot| BatchPosition {
        first: spot.from,
        end: spot.last.plus(1),
        position: spot.position,
        size: spot.size,
        producer: None,
        is_aborted: false,
    })
}

fn is_open_and_resident(range: &ReadRange) -> bool {
    range.resident && range.file.get_if_open().is_some()
}

fn mark_aborted(log: &Log, from: Offset, batches: &mut [BatchPosition]) {
    let end = batches.last().map_or(from, |batch| batch.end);
    let mut aborted: Vec<_> =
        log.aborted(from, end).map(|txn| (txn.producer_id, txn.last, txn.first)).collect();
    aborted.sort_unstable();
    for batch in batches {
        let Some(producer) = batch.producer else { continue };
        let next = aborted.partition_point(|txn| (txn.0, txn.1) < (producer, batch.first));
        batch.is_aborted = aborted.get(next).is_some_and(|txn| txn.0 == producer && txn.2 <= batch.first);
    }
}

/// Lists the batches that the remote store has returned and checked. As for a consumer, an aborted
/// transaction lasts from its first offset to its producer's next marker.
fn scan_remote(bytes: &Bytes, from: Offset, aborted: &[AbortedTransaction]) -> Vec<BatchPosition> {
    let mut aborted: Vec<_> = aborted.iter().map(|txn| (Offset(txn.first_offset), txn.producer_id)).collect();
    aborted.sort_unstable_by(|a, b| b.cmp(a));
    let mut batches = Vec::new();
    let mut aborting = Set::default();
    let mut at = 0;
    let mut next = from;
    while batches.len() < SCAN_BATCHES_COUNT_MAX
        && let Ok(header) = Header::parse(&bytes[at..])
        && header.size as usize <= bytes.len() - at
    {
        while let Some((_, producer)) = aborted.pop_if(|(first, _)| *first <= header.last) {
            aborting.insert(producer);
        }
        if header.control() {
            aborting.remove(&header.producer_id.0);
        }
        let mut batch = place_of(&header, at as u32, next);
        batch.is_aborted = batch.producer.is_some_and(|producer| aborting.contains(&producer.0));
        at += header.size as usize;
        next = batch.end;
        batches.push(batch);
    }
    batches
}

/// `next` is the offset after the previous batch.
fn place_of(header: &Header, position: u32, next: Offset) -> BatchPosition {
    BatchPosition {
        // Message formats v0 and v1 store only the last offset of a compressed message set.
        first: if header.magic == 2 { header.base } else { next },
        end: header.last.plus(1),
        position,
        size: header.size,
        producer: (header.transactional() && !header.control()).then_some(header.producer_id),
        is_aborted: false,
    }
}

/// Lists the whole batches of a range, up to the first corrupt one.
fn scan(disk: &dyn Disk, range: &ReadRange, from: Offset) -> io::Result<Vec<BatchPosition>> {
    let file = range.file.get(disk)?;
    // Only the headers of a resident range are read, a block at a time.
    let mut block =
        if range.resident { vec![0; BLOCK_BYTES] } else { valid_batches(disk, range, from)?.bytes };
    let mut block_at = 0;
    let mut block_len = if range.resident { 0 } else { block.len() };
    let mut batches = Vec::new();
    let mut at = 0;
    let mut next = from;
    while at < range.len as usize && batches.len() < SCAN_BATCHES_COUNT_MAX {
        if range.resident && at + HEADER_BYTES > block_at + block_len {
            block_len = read_full(file, &mut block, range.position + at as u64)?;
            block_at = at;
        }
        let bytes = block[..block_len].get(at - block_at..).unwrap_or_default();
        let Ok(header) = Header::parse(bytes) else { break };
        let size = header.size as usize;
        let is_beyond = header.last.0 - range.segment.base.0 >= i64::from(range.segment_span);
        if at + size > range.len as usize || header.last < next || is_beyond {
            break;
        }
        batches.push(place_of(&header, range.position as u32 + at as u32, next));
        next = header.last.plus(1);
        at += size;
    }
    Ok(batches)
}
