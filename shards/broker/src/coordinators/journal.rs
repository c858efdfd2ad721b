//! A coordinator's uncommitted writes, and the responses and actions that wait for them.
//!
//! Packs writes of one kind into as few batches as the topic allows, and never splits a write. The caller
//! appends the batches and reports the results.
//!
//! Invariants:
//! - responses and deferred actions, such as markers, are released in order, each once all earlier writes are
//!   committed;
//! - write ids increase, within and across batches; a rolled-back id is never reused.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use coordinator::messages::{Kind, LogRecord, Write};
use coordinator::{Output, RequestId, WriteId};
use protocol::compress::{Codec, Compression};
use protocol::records::{BATCH_OVERHEAD, BatchBuilder, EndTxnMarker};
use protocol::{ErrorCode, Mono, Offset, ProducerId, Timestamp};

use super::any::AnyResponse;
use super::markers::PendingMarker;
use crate::messages::coordinator::{Batch, EncodedWrites, Outputs};

/// An upper bound on a record's size without its key and value.
const RECORD_OVERHEAD: usize = 40;
/// Most records are encoded within these sizes, and so without a reallocation.
const KEY_SIZE_USUAL: usize = 64;
const VALUE_SIZE_USUAL: usize = 128;

/// A response that waits until `depends_on` is committed, or until its deadline.
struct Parked {
    depends_on: WriteId,
    deadline: Mono,
    request_id: RequestId,
    response: AnyResponse,
}

/// An action to perform once all earlier writes are committed. The coordinator assigns the numbers.
pub enum Deferred {
    Marker(u64, PendingMarker),
    ShareState(u64, coordinator::share_state::Request),
    /// Deletes the records before this offset.
    Prune(Offset),
}

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Writes are packed into batches of this size at most.
    pub batch_size_max: usize,
    /// A write that is larger has a batch of its own, up to this size.
    pub write_size_max: usize,
}

pub struct Journal {
    compression: Compression,
    pub limits: Limits,
    growing: Option<Batch<BatchBuilder>>,
    ready: VecDeque<Batch<Vec<u8>>>,
    /// Appended but uncommitted batches, with their end offsets.
    appended: VecDeque<Batch<Offset>>,
    /// The writes of a loan that have not been added yet.
    encoded: EncodedWrites,
    /// The newest accepted write.
    newest: WriteId,
    parked: VecDeque<Parked>,
    /// Each action has the id of the write that it waits for.
    deferred: VecDeque<(WriteId, Deferred)>,
}

impl Journal {
    #[must_use]
    pub fn new(compression: Compression, limits: Limits) -> Self {
        Self {
            compression,
            limits,
            growing: None,
            ready: VecDeque::new(),
            appended: VecDeque::new(),
            encoded: EncodedWrites::default(),
            newest: WriteId(0),
            parked: VecDeque::new(),
            deferred: VecDeque::new(),
        }
    }

    /// An empty journal with the same settings, for [`Self::encode_all`].
    #[must_use]
    pub fn for_job(&self) -> Self {
        Self::new(self.compression, self.limits)
    }

    /// Encodes the writes among the outputs, and frees their records.
    #[must_use]
    pub fn encode_all(mut self, now: Timestamp, out: &mut Outputs) -> EncodedWrites {
        let rejected = (self.encode_each(now, &mut out.groups))
            .or_else(|| self.encode_each(now, &mut out.transactions))
            .or_else(|| self.encode_each(now, &mut out.share_state));
        self.close();
        EncodedWrites { batches: self.ready, last: self.newest, rejected }
    }

    fn encode_each<R: LogRecord, A>(
        &mut self,
        now: Timestamp,
        out: &mut [Output<R, A>],
    ) -> Option<(WriteId, ErrorCode)> {
        let mut rejected = None;
        for output in out {
            let Output::Write(write) = output else { continue };
            if rejected.is_none()
                && let Err(code) = self.write(now, write)
            {
                rejected = Some((write.id, code));
                // The log message names its group or transactional id.
                write.records.truncate(1);
            } else {
                write.records = Vec::new();
            }
        }
        rejected
    }

    /// Lets [`Self::write`] take these writes as they are.
    pub fn set_encoded(&mut self, encoded: EncodedWrites) {
        self.encoded = encoded;
    }

    /// Adds a write. A write that is too large for a batch is rejected entirely.
    pub fn write(&mut self, now: Timestamp, write: &Write<impl LogRecord>) -> Result<(), ErrorCode> {
        if write.id <= self.encoded.last {
            if let Some(batch) = self.encoded.batches.pop_front_if(|batch| batch.first == write.id) {
                self.close();
                self.ready.push_back(batch);
            }
            self.newest = write.id;
            return Ok(());
        }
        if let Some((_, code)) = self.encoded.rejected.filter(|(id, _)| *id == write.id) {
            return Err(code);
        }
        let count = write.records.len();
        let mut keys = Vec::with_capacity(count * KEY_SIZE_USUAL);
        let mut values = Vec::with_capacity(count * VALUE_SIZE_USUAL);
        let mut records = Vec::with_capacity(count);
        for record in &write.records {
            let key_from = keys.len();
            let value_from = values.len();
            let has_value =
                record.encode_to(&mut keys, &mut values).map_err(|_| ErrorCode::UnknownServerError)?;
            records.push((key_from..keys.len(), has_value.then_some(value_from..values.len())));
        }
        let size = keys.len() + values.len() + count * RECORD_OVERHEAD;
        let id = write.id;
        let kind = write.kind;
        assert!(id > self.newest, "writes are numbered upwards");
        if let Kind::Marker(marker) = kind {
            self.close();
            let end =
                EndTxnMarker { commit: marker.is_committed, coordinator_epoch: marker.coordinator_epoch };
            let body = BatchBuilder::end_txn(now, marker.producer_id, marker.producer_epoch, end);
            self.ready.push_back(Batch { first: id, last: id, kind, body });
            self.newest = id;
            return Ok(());
        }
        if records.is_empty() {
            return Ok(());
        }
        let is_full = |growing: &Batch<BatchBuilder>| {
            growing.body.size() + size > self.limits.batch_size_max || growing.kind != kind
        };
        if self.growing.as_ref().is_some_and(is_full) {
            self.close();
        }
        let mut batch = self.growing.take().unwrap_or_else(|| {
            let buffer = Vec::with_capacity(BATCH_OVERHEAD + size);
            let body = BatchBuilder::with_buffer(Offset::ZERO, buffer).compression(self.compression);
            let body = match kind {
                Kind::Transactional(producer, epoch) => {
                    body.producer(producer, epoch, -1).transactional(true)
                }
                Kind::Plain | Kind::Marker(_) => body,
            };
            Batch { first: id, last: id, kind, body }
        });
        let is_alone = batch.body.is_empty();
        for (key, value) in records {
            batch.body.append(now, Some(&keys[key]), value.map(|value| &values[value]), []);
        }
        batch.last = id;
        if is_alone && batch.body.size() > self.limits.batch_size_max {
            // The batch may still fit after compression.
            let batch = Batch { first: id, last: id, kind, body: batch.body.finish() };
            if batch.body.len() > self.limits.write_size_max {
                return Err(ErrorCode::MessageTooLarge);
            }
            self.ready.push_back(batch);
        } else {
            self.growing = Some(batch);
        }
        self.newest = id;
        Ok(())
    }

    fn close(&mut self) {
        if let Some(Batch { first, last, kind, body }) = self.growing.take() {
            self.ready.push_back(Batch { first, last, kind, body: body.finish() });
        }
    }

    /// Holds a response until all earlier writes are committed. Returns it if they already are.
    pub fn park(
        &mut self,
        request_id: RequestId,
        response: AnyResponse,
        deadline: Mono,
    ) -> Option<AnyResponse> {
        if self.is_committed() {
            return Some(response);
        }
        self.parked.push_back(Parked { depends_on: self.newest, deadline, request_id, response });
        None
    }

    /// Holds an action until all earlier writes are committed. Returns it if they already are.
    pub fn defer(&mut self, action: Deferred) -> Option<Deferred> {
        if self.is_committed() {
            return Some(action);
        }
        self.deferred.push_back((self.newest, action));
        None
    }

    #[must_use]
    pub fn is_committed(&self) -> bool {
        !self.has_ready() && self.appended.is_empty()
    }

    /// Whether a batch is waiting to be appended.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        self.growing.is_some() || !self.ready.is_empty()
    }

    /// Whether a marker for this producer is waiting to be appended.
    #[must_use]
    pub fn ends(&self, producer: ProducerId) -> bool {
        let is_end = |kind| matches!(kind, Kind::Marker(marker) if marker.producer_id == producer);
        self.ready.iter().any(|batch| is_end(batch.kind))
    }

    /// The next batch to append. The caller must then call [`Self::appended`] or [`Self::roll_back`].
    pub fn next(&mut self) -> Option<(BytesMut, Kind)> {
        if self.ready.is_empty() {
            self.close();
        }
        let batch = self.ready.front_mut()?;
        Some((BytesMut::from(Bytes::from(std::mem::take(&mut batch.body))), batch.kind))
    }

    /// Records the end offset of the batch from [`Self::next`].
    pub fn appended(&mut self, end: Offset) {
        let Batch { first, last, kind, .. } = self.ready.pop_front().expect("`next` returned a batch");
        self.appended.push_back(Batch { first, last, kind, body: end });
    }

    /// The first write of the batch from [`Self::next`], for the rollback after a failed append.
    #[must_use]
    pub fn first_ready(&self) -> WriteId {
        self.ready.front().expect("`next` returned a batch").first
    }

    /// Advances the high watermark and returns the last write that this commits. The caller then drains
    /// [`Self::due`] and [`Self::due_action`].
    pub fn committed(&mut self, upto: Offset) -> Option<WriteId> {
        let mut last = None;
        while let Some(batch) = self.appended.pop_front_if(|batch| batch.body <= upto) {
            last = Some(batch.last);
        }
        last
    }

    /// The next response whose writes are committed.
    pub fn due(&mut self) -> Option<(RequestId, AnyResponse)> {
        let first = self.first_open();
        let parked = self.parked.pop_front_if(|parked| parked.depends_on < first)?;
        Some((parked.request_id, parked.response))
    }

    /// The next deferred action whose writes are committed.
    pub fn due_action(&mut self) -> Option<Deferred> {
        let first = self.first_open();
        self.deferred.pop_front_if(|(depends_on, _)| *depends_on < first).map(|(_, action)| action)
    }

    /// The first write that is not committed.
    fn first_open(&self) -> WriteId {
        let first = self.appended.front().map(|batch| batch.first);
        let first = first.or(self.ready.front().map(|batch| batch.first));
        first.or(self.growing.as_ref().map(|batch| batch.first)).unwrap_or(WriteId(u64::MAX))
    }

    /// The first write that is lost when the log is truncated to `from`.
    #[must_use]
    pub fn lost(&self, from: Offset) -> Option<WriteId> {
        self.appended.iter().find(|batch| batch.body > from).map(|batch| batch.first)
    }

    /// Rolls back a write and all later ones. [`Journal::pop_rolled_back`] has the responses that waited for
    /// them; their deferred actions are dropped.
    pub fn roll_back(&mut self, from: WriteId) {
        self.deferred.retain(|(depends_on, _)| *depends_on < from);
        self.growing.take_if(|batch| batch.first >= from);
        self.ready.retain(|batch| batch.first < from);
        self.appended.retain(|batch| batch.first < from);
        let is_whole = self.growing.iter().all(|batch| batch.last < from)
            && self.ready.iter().all(|batch| batch.last < from)
            && self.appended.iter().all(|batch| batch.last < from);
        assert!(is_whole, "a rollback never splits a batch");
    }

    /// Removes a response that depends on `from` or a later write, and returns it with that write's id.
    pub fn pop_rolled_back(&mut self, from: WriteId) -> Option<(WriteId, RequestId, AnyResponse)> {
        self.parked
            .pop_back_if(|parked| parked.depends_on >= from)
            .map(|parked| (parked.depends_on, parked.request_id, parked.response))
    }

    /// Removes a response that has timed out. Its write stays in the log.
    pub fn pop_timed_out(&mut self, now: Mono) -> Option<(RequestId, AnyResponse)> {
        self.parked
            .pop_front_if(|parked| parked.deadline <= now)
            .map(|parked| (parked.request_id, parked.response))
    }

    /// When the oldest response times out.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.parked.front().map_or(Mono::NEVER, |parked| parked.deadline)
    }

    /// Asserts the invariants that hold between turns.
    pub fn check(&self) {
        assert!(!self.is_committed() || self.parked.is_empty(), "responses wait without a write");
        assert!(!self.is_committed() || self.deferred.is_empty(), "actions wait without a write");
        assert!(self.parked.iter().is_sorted_by_key(|parked| parked.depends_on), "responses out of order");
        assert!(
            self.appended.iter().is_sorted_by_key(|batch| (batch.first, batch.body)),
            "batches out of order"
        );
    }
}

/// The codec that `offsets.topic.compression.codec` names; Kafka knows the same ones.
#[must_use]
pub fn compression(id: i32) -> Compression {
    let codec = u8::try_from(id).ok().and_then(Codec::of_id).unwrap_or(Codec::None);
    Compression::new(codec)
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use coordinator::{Record, Response};
    use protocol::client::heartbeat::HeartbeatResponse;
    use protocol::group::offset_commit::OffsetCommitKey;
    use protocol::records::BatchView;

    use super::*;

    fn write(id: u64, records: usize) -> Write {
        let record = |partition| {
            let key = OffsetCommitKey { group: "g".into(), topic: "t".into(), partition };
            Record::OffsetCommit(key, None)
        };
        Write { id: WriteId(id), kind: Kind::Plain, records: (0..records as i32).map(record).collect() }
    }

    /// Runs a script: `w N` writes N records, `a` adds a response, `n` appends a batch, `c OFFSET` commits,
    /// `l OFFSET` truncates.
    fn run(script: &str) -> String {
        let limits = Limits { batch_size_max: 400, write_size_max: 800 };
        let mut journal = Journal::new(Compression::NONE, limits);
        let mut log = String::new();
        let mut end = 0;
        let mut writes = 0;
        let mut requests = 0;
        for step in script.split(", ") {
            let (verb, number) = step.split_once(' ').unwrap_or((step, "0"));
            let number: usize = number.parse().expect("a number");
            match verb {
                "w" => {
                    writes += 1;
                    if let Err(code) = journal.write(Timestamp(1), &write(writes, number)) {
                        write!(log, "{code:?} ").expect("writing to a String cannot fail");
                    }
                }
                "a" => {
                    requests += 1;
                    let response = Response::Heartbeat(HeartbeatResponse::default());
                    if journal.park(RequestId(requests), response.into(), Mono::NEVER).is_some() {
                        write!(log, "{requests}! ").expect("writing to a String cannot fail");
                    }
                }
                "n" => {
                    let (batch, _) = journal.next().expect("a batch is ready");
                    end += i64::from(BatchView::parse(&batch).expect("a valid batch").record_count());
                    journal.appended(Offset(end));
                    write!(log, "@{end} ").expect("writing to a String cannot fail");
                }
                "c" => {
                    let last = journal.committed(Offset(number as i64));
                    write!(log, "{:?} ", last.map(|id| id.0)).expect("writing to a String cannot fail");
                }
                _ => {
                    let first = journal.lost(Offset(number as i64)).expect("something is lost");
                    journal.roll_back(first);
                    while let Some((_, request_id, _)) = journal.pop_rolled_back(first) {
                        write!(log, "-{} ", request_id.0).expect("writing to a String cannot fail");
                    }
                }
            }
            while let Some((request_id, _)) = journal.due() {
                write!(log, "{} ", request_id.0).expect("writing to a String cannot fail");
            }
            journal.check();
        }
        log.trim_end().to_owned()
    }

    #[test]
    fn response_waits_until_earlier_writes_are_committed() {
        assert_eq!(run("a, w 1, a, a, w 1, a, n, a, c 1, c 2, a"), "1! @2 None Some(2) 2 3 4 5 6!");
        assert_eq!(run("w 1, a, n, w 1, a, n, c 1, c 2"), "@1 @2 Some(1) 1 Some(2) 2");
    }

    #[test]
    fn write_is_never_split_across_batches() {
        assert_eq!(run("w 5, w 5, w 1, n, n, c 5, c 11"), "@5 @11 Some(1) Some(3)");
        assert_eq!(run("w 1, w 30, w 1, n, n, n, c 32"), "@1 @31 @32 Some(3)");
        assert_eq!(run("w 1, w 50, w 1, n, n, c 2"), "MessageTooLarge @1 @2 Some(3)");
    }

    #[test]
    fn lost_write_rolls_back_all_later_writes() {
        assert_eq!(run("w 1, a, n, w 1, a, n, w 1, a, l 1, c 1, a"), "@1 @2 -3 -2 Some(1) 1 4!");
    }
}
