//! Simulates producers with lost responses, duplicate requests, fencing, failed writes, delayed and reordered
//! markers, and coordinator restarts.
//!
//! Every transaction has the same outcome on all its partitions, and its producer sees that outcome. A replay
//! of the log matches the coordinator.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use coordinator::RequestId;
use coordinator::messages::{Client, Decision, LogRecord, PendingMarker, Write};
use coordinator::transactions::state::{State, Transaction};
use coordinator::transactions::{Output, Record, Request, Response, Settings, Transactions, World};
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::{ErrorCode, Mono, Now, ProducerEpoch, ProducerId, Rng, Timestamp};

use crate::script::settings;

const IDS: [&str; 3] = ["x", "y", "z"];
const PARTITIONS_COUNT: usize = 5;

#[derive(Clone, Debug)]
enum NextStep {
    /// Send InitProducerId.
    Begin,
    /// Write to the transaction with this test-assigned number.
    Write(usize),
    End(usize, bool),
}

#[derive(Debug)]
struct Producer {
    id: &'static str,
    /// Whether the producer supports KIP-890.
    is_new: bool,
    identity: (i64, i16),
    next_step: NextStep,
    /// The partitions added to the current transaction.
    added: BTreeSet<usize>,
    /// The request in flight.
    requested: Option<RequestId>,
}

/// An entry of a partition's log.
#[derive(Clone, Copy, Debug)]
enum Entry {
    Data(ProducerId, usize),
    End(ProducerId, bool),
}

#[derive(Default)]
struct Partition {
    epochs: BTreeMap<ProducerId, ProducerEpoch>,
    log: Vec<Entry>,
}

struct Simulation {
    rng: Rng,
    transactions: Transactions,
    settings: Settings,
    now: Now,
    log: Vec<Record>,
    uncommitted: Vec<Write<Record>>,
    /// Responses and markers, each with the write that it waits for.
    parked: Vec<(u64, Output)>,
    written: u64,
    /// The markers in flight.
    pending_markers: Vec<PendingMarker>,
    partitions: Vec<Partition>,
    producers: Vec<Producer>,
    request_count: u64,
    next_producer: i64,
    transactions_count: usize,
    /// The transaction outcomes reported to producers.
    reported: BTreeMap<usize, bool>,
    /// Requests that may be delivered again.
    late: Vec<Request>,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut simulation = Self {
            rng: Rng::new(seed),
            transactions: Transactions::new(),
            settings: Settings { version: if seed.is_multiple_of(4) { 1 } else { 2 }, ..settings() },
            now: Now { mono: Mono(10_000_000_000), wall: Timestamp(10_000) },
            log: Vec::new(),
            uncommitted: Vec::new(),
            parked: Vec::new(),
            written: 0,
            pending_markers: Vec::new(),
            partitions: (0..PARTITIONS_COUNT).map(|_| Partition::default()).collect(),
            producers: Vec::new(),
            request_count: 0,
            next_producer: 1000,
            transactions_count: 0,
            reported: BTreeMap::new(),
            late: Vec::new(),
        };
        if seed.is_multiple_of(3) {
            // Start with producer ids that are nearly exhausted.
            for (at, id) in IDS.iter().enumerate() {
                let mut held = Transaction::new(ProducerId(at as i64));
                held.producer_epoch = ProducerEpoch(32_760);
                simulation.log.push(held.record(id, 2));
            }
        }
        simulation.restart(false);
        simulation
    }

    fn act(&mut self, event: impl FnOnce(&mut Transactions, &World<'_>, &mut Vec<Output>)) {
        let fresh_producer_id = Cell::new(Some(ProducerId(self.next_producer)));
        let world = World {
            now: self.now,
            retention_time: self.now.wall,
            settings: &self.settings,
            fresh_producer_id: &fresh_producer_id,
        };
        let mut out = Vec::new();
        event(&mut self.transactions, &world, &mut out);
        if fresh_producer_id.get().is_none() {
            self.next_producer += 1;
        }
        for output in out {
            match output {
                Output::Write(write) => {
                    self.written = write.id.0;
                    self.uncommitted.push(write);
                }
                output => self.parked.push((self.written, output)),
            }
        }
    }

    /// Commits `count` writes and releases the outputs that wait for them.
    fn commit(&mut self, count: usize) {
        let committed: Vec<Write<Record>> = self.uncommitted.drain(..count).collect();
        if let Some(last) = committed.last() {
            self.transactions.committed(last.id);
        }
        self.log.extend(committed.into_iter().flat_map(|write| write.records));
        let upto = self.uncommitted.first().map_or(u64::MAX, |write| write.id.0);
        for (depends_on, output) in std::mem::take(&mut self.parked) {
            match output {
                output if depends_on >= upto => self.parked.push((depends_on, output)),
                Output::Response(request_id, response) => self.on_response(request_id, Some(&response)),
                Output::WriteMarker(pending_markers) => self.pending_markers.push(pending_markers),
                Output::Log(_) => {}
                _ => unreachable!("only what waits is parked"),
            }
        }
    }

    /// Rolls back the uncommitted writes and rejects their requests.
    fn fail(&mut self) {
        self.commit(0);
        let Some(from) = self.uncommitted.first().map(|write| write.id) else { return };
        self.uncommitted.clear();
        for (_, output) in std::mem::take(&mut self.parked) {
            if let Output::Response(request_id, _) = output {
                self.on_response(request_id, None);
            }
        }
        self.written = 0;
        self.act(|transactions, world, out| transactions.on_rollback(world, from, out));
        self.commit(0);
    }

    /// Loads a new coordinator from the log, optionally compacted.
    fn restart(&mut self, is_compacted: bool) {
        let kept = self.rng.below(self.uncommitted.len() as u64 + 1) as usize;
        self.log.extend(self.uncommitted.drain(..kept).flat_map(|write| write.records));
        self.uncommitted.clear();
        self.parked.clear();
        self.pending_markers.clear();
        self.written = 0;
        for producer in &mut self.producers {
            producer.requested = None;
        }
        self.transactions = load(&if is_compacted { compacted(&self.log) } else { self.log.clone() });
        self.act(|transactions, world, out| transactions.loaded(world, out));
    }

    fn mark(&mut self) {
        if self.pending_markers.is_empty() {
            return;
        }
        let at = self.rng.below(self.pending_markers.len() as u64) as usize;
        let PendingMarker { number, partition, decision, .. } = self.pending_markers[at].clone();
        self.partitions[partition as usize].mark(decision);
        // If the acknowledgement is lost, the marker is written again.
        if !self.rng.one_in(5) {
            self.pending_markers.swap_remove(at);
            self.act(|transactions, world, out| transactions.on_marker_written(world, number, out));
        }
    }

    fn send_request(&mut self, version: i16, request: Request) -> RequestId {
        self.request_count += 1;
        let request_id = RequestId(self.request_count);
        let client = Client { version, ..Client::default() };
        self.act(|transactions, world, out| transactions.request(world, request_id, &client, request, out));
        request_id
    }

    /// Sends the producer's next request, unless it has one in flight.
    fn advance(&mut self, at: usize) {
        let Producer { id, is_new, identity, ref next_step, requested: None, .. } = self.producers[at] else {
            return;
        };
        let (version, request) = match *next_step {
            NextStep::Begin => {
                let request = InitProducerIdRequest {
                    transactional_id: Some(id.into()),
                    transaction_timeout_ms: 30_000,
                    ..InitProducerIdRequest::default()
                };
                (5, Request::InitProducer(request))
            }
            NextStep::Write(_) => {
                let partition = self.rng.below(PARTITIONS_COUNT as u64) as i32;
                let request = AddPartitionsToTxnTransaction {
                    transactional_id: id.into(),
                    producer_id: identity.0,
                    producer_epoch: identity.1,
                    verify_only: false,
                    topics: vec![AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![partition] }],
                };
                (if is_new { 5 } else { 3 }, Request::AddPartitions(request))
            }
            NextStep::End(_, committed) => {
                let request = EndTxnRequest {
                    transactional_id: id.into(),
                    producer_id: identity.0,
                    producer_epoch: identity.1,
                    committed,
                };
                (if is_new { 5 } else { 4 }, Request::EndTransaction(request))
            }
        };
        // Only KIP-890 producers are protected against delayed duplicates.
        if is_new && self.rng.one_in(4) {
            self.late.push(request.clone());
        }
        let request_id = self.send_request(version, request);
        // Some producers do not wait for the response.
        if !self.rng.one_in(10) {
            self.producers[at].requested = Some(request_id);
        }
    }

    /// Delivers a response to its producer; `None` is an error from the host.
    fn on_response(&mut self, request_id: RequestId, response: Option<&Response>) {
        let Some(at) = self.producers.iter().position(|producer| producer.requested == Some(request_id))
        else {
            return;
        };
        let producer = &mut self.producers[at];
        producer.requested = None;
        let Some(response) = response else { return };
        let code = match response {
            Response::InitProducer(init) => init.error_code,
            Response::AddPartitions(added) => {
                added.topic_results[0].results_by_partition[0].partition_error_code
            }
            Response::EndTransaction(end) => end.error_code,
            response => panic!("unexpected response: {response:?}"),
        };
        match ErrorCode::try_from(code).expect("a code that Kafka has") {
            ErrorCode::None => {}
            ErrorCode::ConcurrentTransactions
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress => return,
            ErrorCode::ProducerFenced | ErrorCode::InvalidProducerIdMapping | ErrorCode::InvalidTxnState => {
                producer.next_step = NextStep::Begin;
                return;
            }
            error => panic!("{error:?} for {producer:?}"),
        }
        match (response, producer.next_step.clone()) {
            (Response::InitProducer(init), _) => {
                producer.identity = (init.producer_id, init.producer_epoch);
                self.begin(at);
            }
            (Response::AddPartitions(added), NextStep::Write(number)) => {
                let partition = added.topic_results[0].results_by_partition[0].partition_index as usize;
                let id = ProducerId(producer.identity.0);
                let epoch = ProducerEpoch(producer.identity.1);
                if !self.partitions[partition].write(id, epoch, number) {
                    producer.next_step = NextStep::Begin;
                    return;
                }
                producer.added.insert(partition);
                if self.rng.one_in(3) {
                    producer.next_step = NextStep::End(number, !self.rng.one_in(3));
                }
            }
            (Response::EndTransaction(end), NextStep::End(number, is_committed)) => {
                self.reported.insert(number, is_committed);
                if producer.is_new {
                    producer.identity = (end.producer_id, end.producer_epoch);
                }
                self.begin(at);
            }
            (response, next_step) => panic!("{response:?} does not answer {next_step:?}"),
        }
    }

    fn begin(&mut self, at: usize) {
        self.transactions_count += 1;
        let producer = &mut self.producers[at];
        producer.added.clear();
        producer.next_step = NextStep::Write(self.transactions_count);
    }

    fn wait(&mut self, ms: i64) {
        self.now.mono = self.now.mono.after_ms(ms);
        self.now.wall.0 += ms;
        self.act(|transactions, world, out| transactions.tick(world, out));
    }

    /// Runs one random event.
    fn turn(&mut self) {
        match self.rng.below(24) {
            0 if self.producers.len() < 4 => {
                let is_new = self.settings.version >= 2 && !self.rng.one_in(3);
                self.producers.push(Producer {
                    id: IDS[self.rng.below(IDS.len() as u64) as usize],
                    is_new,
                    identity: (-1, -1),
                    next_step: NextStep::Begin,
                    added: BTreeSet::new(),
                    requested: None,
                });
            }
            1 if self.rng.one_in(10) => {
                let at = self.rng.below(self.producers.len() as u64 + 1) as usize;
                if at < self.producers.len() {
                    self.producers.swap_remove(at);
                }
            }
            2 if self.rng.one_in(4) => self.fail(),
            3 if self.rng.one_in(4) => {
                let is_compacted = self.rng.one_in(2);
                self.restart(is_compacted);
            }
            4 => {
                let ms = [1, 20, 100, 2_000][self.rng.below(4) as usize];
                self.wait(ms);
            }
            5 if !self.late.is_empty() => {
                let at = self.rng.below(self.late.len() as u64) as usize;
                let request = self.late[at].clone();
                self.send_request(5, request);
            }
            6..10 => {
                let is_all = self.rng.one_in(2);
                let count = if is_all { self.uncommitted.len() } else { self.uncommitted.len().min(1) };
                self.commit(count);
            }
            10..15 => self.mark(),
            _ if !self.producers.is_empty() => {
                let at = self.rng.below(self.producers.len() as u64) as usize;
                self.advance(at);
            }
            _ => {}
        }
    }

    /// Stops the producers and lets all open transactions end.
    fn settle(&mut self) {
        self.producers.clear();
        for _ in 0..8 {
            self.commit(self.uncommitted.len());
            while !self.pending_markers.is_empty() {
                self.mark();
                self.commit(self.uncommitted.len());
            }
            self.wait(10_000);
        }
    }

    fn check_log(&self, seed: u64) {
        for log in [self.log.clone(), compacted(&self.log)] {
            let loaded = load(&log);
            for id in IDS {
                assert_eq!(seen(&self.transactions, id), seen(&loaded, id), "seed {seed}: {id}");
            }
        }
        let mut prepared = BTreeMap::<&str, State>::new();
        for record in &self.log {
            let Record::Transaction(key, Some(value), _) = record else { continue };
            let held = Transaction::from_value(value.clone()).expect("states are known");
            let id = &*key.transactional_id;
            match prepared.remove(id) {
                Some(State::PrepareCommit) => assert_eq!(held.state, State::CompleteCommit, "seed {seed}"),
                Some(_) => assert_eq!(held.state, State::CompleteAbort, "seed {seed}"),
                None if held.state.is_prepared() => _ = prepared.insert(id, held.state),
                None => {}
            }
        }
    }

    /// Whether each transaction was committed, by its test-assigned number.
    fn outcomes(&self, seed: u64) -> BTreeMap<usize, bool> {
        let mut outcomes = BTreeMap::new();
        for partition in &self.partitions {
            let mut open = BTreeMap::<ProducerId, BTreeSet<usize>>::new();
            for entry in &partition.log {
                match *entry {
                    Entry::Data(id, number) => _ = open.entry(id).or_default().insert(number),
                    Entry::End(id, is_committed) => {
                        let ended = open.remove(&id).unwrap_or_default();
                        assert!(ended.len() < 2, "seed {seed}: one marker ends {ended:?}");
                        for number in ended {
                            let before = outcomes.insert(number, is_committed);
                            assert!(
                                before.is_none_or(|was| was == is_committed),
                                "seed {seed}: {number} is torn"
                            );
                        }
                    }
                }
            }
            assert!(open.is_empty(), "seed {seed}: hanging transactions: {open:?}");
        }
        outcomes
    }
}

impl Partition {
    fn write(&mut self, id: ProducerId, epoch: ProducerEpoch, number: usize) -> bool {
        let newest = self.epochs.entry(id).or_insert(epoch);
        if epoch < *newest {
            return false;
        }
        *newest = epoch;
        self.log.push(Entry::Data(id, number));
        true
    }

    fn mark(&mut self, marker: Decision) {
        let newest = self.epochs.entry(marker.producer_id).or_insert(marker.producer_epoch);
        assert!(marker.producer_epoch >= *newest, "markers are never fenced");
        *newest = marker.producer_epoch;
        self.log.push(Entry::End(marker.producer_id, marker.is_committed));
    }
}

/// The durable state of an id, without marker progress and the previous epoch.
fn seen(transactions: &Transactions, id: &str) -> Option<Transaction> {
    let mut held = transactions.get(id)?.clone();
    held.last_producer_epoch = ProducerEpoch::NONE;
    held.is_loaded = false;
    held.is_ended_by_producer = false;
    if held.state.is_prepared() {
        held.partitions.clear();
    }
    Some(held)
}

fn load(log: &[Record]) -> Transactions {
    let mut transactions = Transactions::new();
    for record in log {
        let mut key = Vec::new();
        let mut value = Vec::new();
        let has_value = record.encode_to(&mut key, &mut value).expect("the record is encodable");
        let read = Record::decode(&key, has_value.then_some(&value)).expect("it can be read");
        transactions.replay(read.expect("it is about a transaction"));
    }
    transactions
}

/// Compacts a log fully, keeping the last record of each key.
fn compacted(log: &[Record]) -> Vec<Record> {
    let last: BTreeMap<&str, &Record> = log.iter().map(|record| (record.subject(), record)).collect();
    last.into_values().filter(|record| !matches!(record, Record::Transaction(_, None, _))).cloned().collect()
}

#[test]
fn transaction_has_the_same_outcome_on_all_partitions() {
    let mut committed_count = 0;
    for seed in 0..100 {
        let mut simulation = Simulation::new(seed);
        for _ in 0..1_000 {
            simulation.turn();
            if simulation.uncommitted.is_empty() && simulation.rng.one_in(50) {
                simulation.check_log(seed);
            }
        }
        simulation.settle();
        simulation.check_log(seed);
        let outcomes = simulation.outcomes(seed);
        for (number, is_committed) in &simulation.reported {
            let outcome = outcomes.get(number).unwrap_or(is_committed);
            assert_eq!(outcome, is_committed, "seed {seed}: {number} ended as its producer was told");
        }
        committed_count += outcomes.values().filter(|is_committed| **is_committed).count();
    }
    assert!(committed_count > 700, "producers get somewhere: {committed_count}");
}
