//! All transactional ids of one partition of `__transaction_state`: who their producers are, and how their transactions end.
//!
//! A transaction is decided by one record, and from then on its end is only a matter of time: every partition that it has written to is
//! owed a marker, and when all have theirs, that is written too. Whoever reads the log later goes on where it stands. As with groups, a
//! record holds as soon as it comes out, and what held before is kept until it is committed.
//!
//! Here is what all requests share: what is held, writes and their undoing, markers. `init.rs`, `partitions.rs` and `end.rs` have a request
//! each, `state.rs` the steps that they take, `maintenance.rs` what time brings, `overview.rs` and `resolve.rs` what is only looked at,
//! `events.rs` what is logged.
//!
//! Invariants:
//! - nothing is decided twice, and all partitions of a transaction are owed the same;
//! - a marker comes out behind the record that decides, and [`Transactions::on_marker_written`] is heard once for each;
//! - a transaction that is decided is in `unfinished`, or owed markers, or its end is on its way;
//! - loading the log's records again gives what the records have made of a coordinator that ran.

mod end;
mod events;
mod init;
mod maintenance;
pub mod overview;
mod partitions;
mod record;
mod request;
mod resolve;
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

/// What comes out of a transaction coordinator.
pub type Output = crate::messages::Output<Record, Response>;

/// What holds for all transactions of a broker.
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
}

/// Why no coordinator of transactions could grant a request.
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

/// What the coordinator looks at and does not own.
pub struct World<'a> {
    pub now: Now,
    /// The time by which transactional ids expire: `now.wall`, or earlier during a retention hold.
    pub retention_time: protocol::Timestamp,
    pub settings: &'a Settings,
    /// A producer id that nobody has had. Whoever takes it leaves `None`; the host puts the next one there when it has one.
    pub fresh_producer_id: &'a Cell<Option<ProducerId>>,
}

impl World<'_> {
    /// Takes the producer id that is at hand. Where there is none, clients come again soon, as with Kafka.
    fn take_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        self.fresh_producer_id.take().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }
}

/// What held before a write, by transactional id.
type Before = Vec<(Arc<str>, Option<Transaction>)>;

/// See the module's comment.
#[derive(Default, Debug)]
pub struct Transactions {
    /// In the order of their ids, so that upkeep can go on where it stopped.
    held: BTreeMap<Arc<str>, Transaction>,
    /// Those under way that have a timeout, by when it is over.
    expiring: BTreeSet<(Timestamp, Arc<str>)>,
    /// Decided, and nobody is at work to end them: so says the log, or their end was taken back.
    unfinished: BTreeSet<Arc<str>>,
    /// By the numbers of markers that came out: whose they are.
    pending_markers: BTreeMap<u64, MarkerInFlight>,
    /// The newest of these numbers.
    numbered: u64,
    /// Who has ended a transaction, and what he hears when its markers are written, or take too long.
    waiting: BTreeMap<Arc<str>, (RequestId, EndTxnResponse)>,
    response_timers: Timers<Arc<str>>,
    maintenance: Maintenance,
    is_loaded: bool,
    /// The newest write that came out.
    written: WriteId,
    /// For each write that is not committed yet, what held before: oldest first.
    undo: VecDeque<(WriteId, Before)>,
}

#[derive(Debug)]
struct MarkerInFlight {
    id: Arc<str>,
    /// The newest write when the marker came out: it leaves when that is committed.
    depends_on: WriteId,
    topic: String,
    partition: i32,
}

impl Transactions {
    /// A coordinator that has read nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// What is held under a transactional id.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Transaction> {
        self.held.get(id)
    }

    /// Whether a request, or without one what time brings next, may take a producer id: of an id that is new, or has used up the one it has.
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

    /// Takes in a record of the log, while it is loaded. Nothing comes out.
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

    /// Everything is read. What was decided and is not complete goes on: its markers come out.
    pub fn loaded(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        self.is_loaded = true;
        self.maintenance.begin(world);
        self.finish_some(world, out);
    }

    /// Somebody asks.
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

    /// A marker that came out is committed on its partition, or the topic is gone.
    pub fn on_marker_written(&mut self, world: &World<'_>, number: u64, out: &mut Vec<Output>) {
        let Some(MarkerInFlight { id, topic, partition, .. }) = self.pending_markers.remove(&number) else {
            return;
        };
        let transaction = self.held.get_mut(&id).expect("who owes markers is held until they are written");
        assert!(transaction.state.is_prepared(), "markers are owed by what is decided");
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

    /// This write and all behind it are not in the log and never will be, nor have markers left that came out with them. The host refuses
    /// those who wait for answers that came out.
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

    /// Carries out a slice of what is due; [`Transactions::deadline`] says whether there is more.
    pub fn tick(&mut self, world: &World<'_>, out: &mut Vec<Output>) {
        while let Some(id) = self.response_timers.pop(world.now.mono) {
            if let Some((request_id, response)) = self.waiting.remove(&id) {
                out.push(Output::Response(request_id, Response::EndTransaction(response)));
            }
        }
        self.run_maintenance(world, out);
    }

    /// When something is due next. A time that has passed means: as soon as others have had their turn.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        self.response_timers.deadline().min(self.maintenance_deadline())
    }
}

/// For the requests, and for upkeep.
impl Transactions {
    /// Lets a transaction be as said from now on; nothing is held of one that is none. Gives back what held before.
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

    /// Lets a transaction be as said, and has that written. Answers pushed behind it leave when it is committed.
    fn write(&mut self, world: &World<'_>, id: &str, transaction: Transaction, out: &mut Vec<Output>) {
        let record = transaction.record(id, world.settings.version);
        // An id is kept once, as long as it is held.
        let id = self.held.get_key_value(id).map_or_else(|| Arc::from(id), |(id, _)| id.clone());
        let before = self.hold(&id, Some(transaction));
        self.emit_write(vec![record], vec![(id, before)], out);
    }

    /// Holds nothing of these ids any more, and has that written as one batch.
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

    /// Has it written how a transaction ends, and puts out what follows from that.
    fn decide(&mut self, world: &World<'_>, id: &str, decided: Transaction, out: &mut Vec<Output>) {
        self.write(world, id, decided, out);
        self.finish(world, id, out);
    }

    /// Aborts a transaction in its producer's stead, who is fenced by that.
    fn fence(&mut self, world: &World<'_>, id: &str, out: &mut Vec<Output>) -> Result<(), ErrorCode> {
        let Some(transaction) = self.held.get(id) else { return Ok(()) };
        let version = if world.settings.version >= 2 { 2 } else { 0 };
        let next_producer_id = transaction.next_for(world, version)?;
        let fenced = transaction.fenced(version, next_producer_id, world.now.wall);
        self.decide(world, id, fenced, out);
        Ok(())
    }

    /// Puts out the markers that a decided transaction owes. Where it owes none it is complete.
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
                let (number, topic, partition) = (self.numbered, topic.clone(), *partition);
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

    /// All markers are written. Who has ended the transaction can go on: what he asks next is answered behind the record of this.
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
    /// The producer id that it goes on with when its end uses up the one it has.
    fn next_for(&self, world: &World<'_>, version: i16) -> Result<ProducerId, ErrorCode> {
        if version >= 2 && self.is_exhausted() { world.take_producer_id() } else { Ok(ProducerId::NONE) }
    }
}
