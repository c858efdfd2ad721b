//! The transaction coordinator for one partition of `__transaction_state`.
//!
//! One prepare record decides a transaction. The coordinator then sends a marker to each partition, and
//! writes the complete record when all are written. A new coordinator resumes from the log. As with groups, a
//! record is applied when it is emitted, and the previous state is kept until it is committed.
//!
//! This file has the shared state, writes, rollback and markers. `init.rs`, `partitions.rs` and `end.rs` each
//! handle one API. `state.rs` has the transitions, `maintenance.rs` timeouts and expiration, `overview.rs`
//! and `resolve.rs` the read-only requests, and `events.rs` the log messages.
//!
//! Invariants:
//! - a transaction is decided once, and all its partitions get the same marker;
//! - a marker is emitted after its prepare record, and [`Transactions::on_marker_written`] is called once for
//!   it;
//! - a prepared transaction is in `unfinished`, has pending markers, or has its complete record in flight;
//! - replaying the log reproduces the durable state of the coordinator that wrote it.

mod end;
mod events;
mod init;
mod maintenance;
pub mod overview;
mod partitions;
mod record;
mod request;
mod resolve;
mod size;
pub mod state;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use protocol::client::end_txn::EndTxnResponse;
use protocol::transaction::transaction_log::TransactionLogKey;
use protocol::{ErrorCode, Mono, Now, ProducerId, Timestamp};

use crate::messages::{Client, Decision, Kind, PendingMarker, RequestId, Write, WriteId};
use crate::timers::Timers;
use maintenance::Maintenance;
pub use record::Record;
pub use request::{Request, Response};
use state::{State, Transaction};

pub type Output = crate::messages::Output<Record, Response>;

/// The broker-wide transaction settings.
#[derive(Clone, PartialEq, Debug)]
pub struct Settings {
    /// `transaction.max.timeout.ms`
    pub timeout_ms_max: i32,
    /// `transactional.id.expiration.ms`
    pub id_expiration_ms: i64,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`
    pub abort_interval_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`
    pub expiration_interval_ms: i64,
    /// `transaction.two.phase.commit.enable`
    pub is_two_phase_on: bool,
    /// `transaction.version`, as the cluster has finalised it.
    pub version: i16,
    /// The transactional ids that one step of maintenance handles.
    pub slice_count: usize,
}

/// The error for a request that is invalid regardless of the transaction's state.
#[must_use]
pub fn validation_error(settings: &Settings, request: &Request) -> Option<ErrorCode> {
    match request {
        Request::InitProducer(request) => init::check(settings, request).err(),
        Request::AddPartitions(_) | Request::EndTransaction(_) | Request::DescribeTransaction(_) => {
            (request.transactional_id() == Some("")).then_some(ErrorCode::InvalidRequest)
        }
        Request::ListTransactions(_) | Request::Resolve(_) => None,
    }
}

/// The broker state that a coordinator borrows while it handles an event.
pub struct World<'a> {
    pub now: Now,
    /// The clock for transactional id expiration: `now.wall`, or an earlier time while a retention hold caps
    /// the clock.
    pub retention_time: protocol::Timestamp,
    pub settings: &'a Settings,
    /// An unused producer id. The coordinator takes it, and the host refills the cell when it can.
    pub fresh_producer_id: &'a Cell<Option<ProducerId>>,
}

impl World<'_> {
    /// If no id is available, the client gets a retriable error, as in Kafka.
    fn take_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        self.fresh_producer_id.take().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }
}

/// The state before a write, by transactional id.
type Before = Vec<(Arc<str>, Option<Transaction>)>;

#[derive(Default, Debug)]
pub struct Transactions {
    /// Sorted, so that maintenance can resume where it stopped.
    held: BTreeMap<Arc<str>, Transaction>,
    /// Ongoing transactions that have a timeout, by deadline.
    expiring: BTreeSet<(Timestamp, Arc<str>)>,
    /// Prepared transactions whose completion must be restarted, after a load or rollback.
    unfinished: BTreeSet<Arc<str>>,
    /// The emitted markers, by number.
    pending_markers: BTreeMap<u64, MarkerInFlight>,
    /// The newest marker number.
    numbered: u64,
    /// EndTxn responses that wait for their markers or for `response_timers`.
    waiting: BTreeMap<Arc<str>, (RequestId, EndTxnResponse)>,
    response_timers: Timers<Arc<str>>,
    maintenance: Maintenance,
    is_loaded: bool,
    /// The id of the newest write.
    written: WriteId,
    /// The state before each uncommitted write, oldest first.
    undo: VecDeque<(WriteId, Before)>,
}

#[derive(Debug)]
struct MarkerInFlight {
    id: Arc<str>,
    /// The newest write when the marker was emitted. The marker is sent once that is committed.
    depends_on: WriteId,
    topic: String,
    partition: i32,
}

impl Transactions {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Transaction> {
        self.held.get(id)
    }

    /// Whether the request or, with `None`, the next timeout may need a producer id, because the
    /// transactional id is new or its epochs are exhausted.
    #[must_use]
    pub fn needs_producer_id(&self, request: Option<&Request>) -> bool {
        let (id, is_needed_if_new) = match request {
            Some(Request::InitProducer(request)) => (request.transactional_id.as_deref(), true),
            Some(Request::EndTransaction(request)) => (Some(&*request.transactional_id), false),
            Some(_) => (None, false),
            None => (self.expiring.first().map(|(_, id)| &**id), false),
        };
        id.is_some_and(|id| self.get(id).map_or(is_needed_if_new, Transaction::is_exhausted))
    }

    /// Applies a log record during loading, without producing output.
    pub fn replay(&mut self, record: Record) {
        assert!(!self.is_loaded, "records are replayed before the coordinator runs");
        let Record::Transaction(key, value, _) = record;
        let transaction = match value.map(Transaction::from_value) {
            Some(None) => return,
            transaction => transaction.flatten(),
        };
        let id = Arc::<str>::from(&*key.transactional_id);
        if transaction.as_ref().is_some_and(|transaction| transaction.state.is_prepared()) {
            self.unfinished.insert(id.clone());
        } else {
            self.unfinished.remove(&id);
        }
        self.hold(&id, transaction);
    }

    /// Ends loading and resends the markers of prepared transactions.
    pub fn loaded(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        self.is_loaded = true;
        self.maintenance.begin(world);
        self.finish_some(world, out);
    }

    pub fn request(
        &mut self,
        world: &World<'_>,
        request_id: RequestId,
        client: &Client,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        match request {
            Request::InitProducer(request) => {
                let response = self.init_producer(world, client, &request, out);
                out.push(Output::Response(request_id, Response::InitProducer(response)));
            }
            Request::AddPartitions(request) => {
                let response = self.add_partitions(world, client, request, out);
                out.push(Output::Response(request_id, Response::AddPartitions(response)));
            }
            Request::EndTransaction(request) => self.end(world, request_id, client, &request, out),
            Request::DescribeTransaction(id) => {
                out.push(Output::Response(request_id, Response::DescribeTransaction(self.describe(id))));
            }
            Request::ListTransactions(request) => {
                let response = self.list(world.now.wall, &request);
                out.push(Output::Response(request_id, Response::ListTransactions(response)));
            }
            Request::Resolve(open) => {
                out.push(Output::Response(request_id, Response::Resolve(Ok(self.resolve(&open)))));
            }
        }
    }

    /// Called when a marker is committed in its partition, or the partition no longer exists.
    pub fn on_marker_written(&mut self, world: &World<'_>, number: u64, out: &mut Vec<Output>) {
        let Some(MarkerInFlight { id, topic, partition, .. }) = self.pending_markers.remove(&number) else {
            return;
        };
        let transaction = self.held.get_mut(&id).expect("a transaction outlives its pending markers");
        assert!(transaction.state.is_prepared(), "only a prepared transaction has pending markers");
        if let Some(partitions) = transaction.partitions.get_mut(&topic) {
            partitions.remove(&partition);
            if partitions.is_empty() {
                transaction.partitions.remove(&topic);
            }
        }
        if transaction.partitions.is_empty() {
            self.complete(world, &id, out);
        }
    }

    /// Everything up to this write is committed.
    pub fn committed(&mut self, upto: WriteId) {
        while self.undo.front().is_some_and(|(id, _)| *id <= upto) {
            self.undo.pop_front();
        }
    }

    /// Rolls back this write and all later ones. Their markers were never sent. The host rejects the
    /// responses that were already emitted.
    pub fn on_rollback(&mut self, world: &World<'_>, from: WriteId, out: &mut Vec<Output>) {
        let mut ids = BTreeSet::new();
        while self.undo.back().is_some_and(|(id, _)| *id >= from) {
            let (_, before) = self.undo.pop_back().expect("the loop's condition looked at it");
            for (id, transaction) in before.into_iter().rev() {
                self.hold(&id, transaction);
                ids.insert(id);
            }
        }
        self.pending_markers.retain(|_, marker| {
            let is_sent = marker.depends_on < from;
            if !is_sent {
                ids.insert(marker.id.clone());
            }
            is_sent
        });
        for id in ids {
            if let Some((request_id, _)) = self.stop_waiting(&id) {
                let response = end::error_response(ErrorCode::CoordinatorNotAvailable);
                out.push(Output::Response(request_id, Response::EndTransaction(response)));
            }
            if self.held.get(&id).is_some_and(|transaction| transaction.state.is_prepared()) {
                self.unfinished.insert(id);
                self.maintenance.finish_later(world.now.mono);
            }
        }
    }

    /// Runs a slice of the due work; [`Transactions::deadline`] shows whether more remains.
    pub fn tick(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        while let Some(id) = self.response_timers.pop(world.now.mono) {
            if let Some((request_id, response)) = self.waiting.remove(&id) {
                out.push(Output::Response(request_id, Response::EndTransaction(response)));
            }
        }
        self.run_maintenance(world, out);
    }

    /// When `tick` is due next. A time in the past means the next turn.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.response_timers.deadline().min(self.maintenance_deadline())
    }
}

/// Helpers for the request handlers and maintenance.
impl Transactions {
    /// Sets or removes the state of a transactional id, and returns the previous state.
    fn hold(&mut self, id: &Arc<str>, transaction: Option<Transaction>) -> Option<Transaction> {
        let expires = transaction.as_ref().and_then(Transaction::expires);
        let before = match transaction {
            Some(transaction) => self.held.insert(id.clone(), transaction),
            None => self.held.remove(id),
        };
        let expired = before.as_ref().and_then(Transaction::expires);
        if expired != expires {
            if let Some(at) = expired {
                self.expiring.remove(&(at, id.clone()));
            }
            if let Some(at) = expires {
                self.expiring.insert((at, id.clone()));
            }
        }
        before
    }

    /// Applies and writes a new state. Responses pushed later wait for its commit.
    fn write(&mut self, world: &World<'_>, id: &str, transaction: Transaction, out: &mut Vec<Output>) {
        let record = transaction.record(id, world.settings.version);
        // Reuse the key's allocation.
        let id = self.held.get_key_value(id).map_or_else(|| Arc::from(id), |(id, _)| id.clone());
        let before = self.hold(&id, Some(transaction));
        self.emit_write(vec![record], vec![(id, before)], out);
    }

    /// Removes the ids and writes their tombstones as one batch.
    fn forget(&mut self, ids: Vec<Arc<str>>, out: &mut Vec<Output>) {
        let tombstone = |id: &Arc<str>| {
            let key = TransactionLogKey { transactional_id: id.to_string().into() };
            Record::Transaction(key, None, 0)
        };
        let records = ids.iter().map(tombstone).collect();
        let before = ids.into_iter().map(|id| (id.clone(), self.hold(&id, None))).collect();
        self.emit_write(records, before, out);
    }

    fn emit_write(&mut self, records: Vec<Record>, before: Before, out: &mut Vec<Output>) {
        self.written.0 += 1;
        self.undo.push_back((self.written, before));
        out.push(Output::Write(Write { id: self.written, kind: Kind::Plain, records }));
    }

    /// Writes the prepare record and emits the markers.
    fn decide(&mut self, world: &World<'_>, id: &str, decided: Transaction, out: &mut Vec<Output>) {
        self.write(world, id, decided, out);
        self.finish(world, id, out);
    }

    /// Aborts a transaction and fences its producer.
    fn fence(&mut self, world: &World<'_>, id: &str, out: &mut Vec<Output>) -> Result<(), ErrorCode> {
        let Some(transaction) = self.held.get(id) else { return Ok(()) };
        let version = if world.settings.version >= 2 { 2 } else { 0 };
        let next_producer_id = transaction.next_for(world, version)?;
        let fenced = transaction.fenced(version, next_producer_id, world.now.wall);
        self.decide(world, id, fenced, out);
        Ok(())
    }

    /// Emits the markers of a prepared transaction, or completes it if it needs none.
    fn finish(&mut self, world: &World<'_>, id: &str, out: &mut Vec<Output>) {
        let Some((id, transaction)) = self.held.get_key_value(id) else { return };
        let id = id.clone();
        let decision = Decision {
            producer_id: transaction.producer_id,
            producer_epoch: transaction.producer_epoch,
            is_committed: transaction.state == State::PrepareCommit,
            transaction_version: transaction.version as i8,
        };
        for (topic, partitions) in &transaction.partitions {
            for partition in partitions {
                self.numbered += 1;
                let number = self.numbered;
                let topic = topic.clone();
                let partition = *partition;
                let marker = MarkerInFlight {
                    id: id.clone(),
                    depends_on: self.written,
                    topic: topic.clone(),
                    partition,
                };
                self.pending_markers.insert(number, marker);
                out.push(Output::WriteMarker(PendingMarker { number, topic, partition, decision }));
            }
        }
        if transaction.partitions.is_empty() {
            self.complete(world, &id, out);
        }
    }

    /// Responds to EndTxn and writes the complete record. The response need not wait for that record, since
    /// the producer's next request does.
    fn complete(&mut self, world: &World<'_>, id: &Arc<str>, out: &mut Vec<Output>) {
        if let Some((request_id, response)) = self.stop_waiting(id) {
            out.push(Output::Response(request_id, Response::EndTransaction(response)));
        }
        let completed = self.held[id].completed(world.now.wall);
        self.write(world, id, completed, out);
    }

    fn stop_waiting(&mut self, id: &Arc<str>) -> Option<(RequestId, EndTxnResponse)> {
        let waiting = self.waiting.remove(id)?;
        self.response_timers.cancel(id);
        Some(waiting)
    }
}

impl Transaction {
    /// The producer id to rotate to, if ending the transaction exhausts the current one.
    fn next_for(&self, world: &World<'_>, version: i16) -> Result<ProducerId, ErrorCode> {
        if version >= 2 && self.is_exhausted() { world.take_producer_id() } else { Ok(ProducerId::NONE) }
    }
}
