//! Transactional producers and `read_committed` consumers that record a history.
//!
//! After any error a producer sends InitProducerId, which ends its open transaction. Some EndTxn responses
//! are dropped on purpose, and some duplicates arrive during the next transaction.
//!
//! Invariant: an event is recorded before its request is sent, or after its response arrives.

use crate::end_txn::{EndTxn, end_transaction};
use client::{Connection, Error, FetchOptions, ProduceOptions};
use history::{Decision, Event, Value};
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId, Rng, Timestamp};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// How long a node may be down or return retriable errors.
const WAIT_MAX: Duration = Duration::from_secs(90);
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

/// The transaction protocol version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Producers send AddPartitionsToTxn, and transactions share an epoch. A late request could harm the next
    /// transaction, so none is injected.
    First,
    /// KIP-890: Produce adds the partition, and each EndTxn bumps the epoch.
    Second,
}

/// The workload's parameters.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub protocol: Protocol,
    pub topic: &'static str,
    pub partitions: i32,
    pub producers: u32,
    /// The count per producer.
    pub transactions: u32,
    pub seed: u64,
}

struct Log(Mutex<Vec<Event>>);

impl Log {
    fn put(&self, event: Event) {
        self.0.lock().expect("the lock is not poisoned").push(event);
    }
}

/// Runs the plan while calling `disturb` in a loop. The history ends with the contents of all partitions.
pub fn run(address: SocketAddr, plan: &Plan, mut disturb: impl FnMut()) -> Vec<Event> {
    let log = Log(Mutex::default());
    let working = AtomicUsize::new(plan.producers as usize);
    std::thread::scope(|scope| {
        for number in 0..plan.producers {
            let log = &log;
            let working = &working;
            scope.spawn(move || {
                // Counts down on a panic too, so that the other threads finish.
                let _done = Done(working);
                Producer::new(address, plan, log, number).run();
            });
        }
        for reader in 0..2 {
            let log = &log;
            let working = &working;
            scope.spawn(move || read(address, plan, log, reader, working));
        }
        while working.load(Ordering::Relaxed) > 0 {
            disturb();
        }
    });
    for partition in 0..plan.partitions {
        log.put(Event::Drained { partition: partition as u32, records: drain(address, plan, partition) });
    }
    log.0.into_inner().expect("the lock is not poisoned")
}

struct Done<'a>(&'a AtomicUsize);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) fn is_retriable(error: &Error) -> bool {
    const RETRIABLE: [ErrorCode; 7] = [
        ErrorCode::ConcurrentTransactions,
        ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotCoordinator,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::LeaderNotAvailable,
        ErrorCode::UnknownTopicOrPartition,
    ];
    error.code().is_none_or(|code| RETRIABLE.iter().any(|retriable| retriable.code() == code))
}

/// Retries after retriable errors, reconnecting if necessary.
pub(crate) fn retry<T>(
    address: SocketAddr,
    connection: &mut Option<Connection>,
    mut call: impl FnMut(&mut Connection) -> Result<T, Error>,
) -> Result<T, Error> {
    let end = Instant::now() + WAIT_MAX;
    loop {
        let result = match connection {
            Some(connection) => call(connection),
            None => Connection::connect(address, "transactions", Duration::from_secs(20))
                .and_then(|new| call(connection.insert(new))),
        };
        match result {
            Err(error) if is_retriable(&error) => {
                assert!(Instant::now() < end, "still after {WAIT_MAX:?}: {error}");
                if error.code().is_none() {
                    *connection = None;
                }
                std::thread::sleep(Duration::from_millis(5));
            }
            response => return response,
        }
    }
}

pub(crate) fn check_code(code: i16) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: None }) }
}

struct Producer<'a> {
    address: SocketAddr,
    plan: &'a Plan,
    log: &'a Log,
    number: u32,
    id: String,
    identity: (ProducerId, ProducerEpoch),
    /// The next sequence of each partition.
    sequences: Vec<i32>,
    next_value: Value,
    rng: Rng,
    connection: Option<Connection>,
    /// An earlier EndTxn to resend as a late duplicate.
    late: Option<EndTxn>,
}

impl<'a> Producer<'a> {
    fn new(address: SocketAddr, plan: &'a Plan, log: &'a Log, number: u32) -> Self {
        Self {
            address,
            plan,
            log,
            number,
            id: format!("{}-{number}", plan.topic),
            identity: (ProducerId(-1), ProducerEpoch(-1)),
            sequences: Vec::new(),
            next_value: u64::from(number) << 32,
            rng: Rng::new(plan.seed ^ u64::from(number) << 40),
            connection: None,
            late: None,
        }
    }

    fn run(&mut self) {
        self.find_coordinator();
        self.init_producer_id();
        for nth in 0..self.plan.transactions {
            if self.transaction(self.number << 20 | nth).is_err() {
                self.init_producer_id();
            }
        }
        self.init_producer_id();
    }

    fn find_coordinator(&mut self) {
        let request = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec![self.id.as_str().into()],
            ..Default::default()
        };
        let found = retry(self.address, &mut self.connection, |connection| {
            check_code(connection.call_highest(&request)?.coordinators[0].error_code)
        });
        found.expect("there is a coordinator");
    }

    /// Randomly sends the current id and epoch, or acts as a restarted producer.
    fn init_producer_id(&mut self) {
        if self.rng.one_in(2) {
            self.identity = (ProducerId(-1), ProducerEpoch(-1));
        }
        let mut request = InitProducerIdRequest {
            transactional_id: Some(self.id.clone().into()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            producer_id: self.identity.0.0,
            producer_epoch: self.identity.1.0,
            ..Default::default()
        };
        let taken = retry(self.address, &mut self.connection, |connection| {
            // Version 6 is for two-phase commits.
            let response = connection.call(&request, 5)?;
            if let Err(error) = check_code(response.error_code) {
                // After a lost response the epoch is unknown, so the producer starts afresh.
                request.producer_id = -1;
                request.producer_epoch = -1;
                return if is_retriable(&error) { Err(error) } else { Ok(None) };
            }
            Ok(Some((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch))))
        });
        match taken.expect("whatever does not pass was taken for an answer") {
            Some(identity) => self.start_epoch(identity),
            None => self.init_producer_id(),
        }
    }

    fn start_epoch(&mut self, identity: (ProducerId, ProducerEpoch)) {
        if self.identity != identity {
            self.sequences = vec![0; self.plan.partitions as usize];
        }
        self.identity = identity;
    }

    fn transaction(&mut self, transaction: u32) -> Result<(), Error> {
        for nth in 0..1 + self.rng.below(4) {
            let partition = self.rng.below(self.plan.partitions as u64) as i32;
            self.write(transaction, partition)?;
            if nth == 0
                && let Some(late) = self.late.take()
            {
                late.send_duplicate(self.address);
            }
        }
        let decision = if self.rng.one_in(4) { Decision::Abort } else { Decision::Commit };
        self.log.put(Event::End { transaction, decision });
        let end_txn_request = EndTxn {
            id: self.id.clone(),
            identity: self.identity,
            decision,
            version: if self.plan.protocol == Protocol::Second { 5 } else { 4 },
        };
        let is_response_lost = self.rng.one_in(5);
        let identity =
            end_transaction(self.address, &mut self.connection, &end_txn_request, is_response_lost)?;
        self.log.put(Event::Ended { transaction, decision });
        if self.plan.protocol == Protocol::Second {
            self.start_epoch(identity);
            self.late = self.rng.one_in(5).then_some(end_txn_request);
        }
        Ok(())
    }

    fn write(&mut self, transaction: u32, partition: i32) -> Result<(), Error> {
        let value = self.next_value;
        let transaction = Some(transaction);
        self.next_value += 1;
        if self.plan.protocol == Protocol::First {
            self.add(partition)?;
        }
        let sequence = self.sequences[partition as usize];
        let (id, epoch) = self.identity;
        let mut batch = BatchBuilder::new(Offset(0)).producer(id, epoch, sequence).transactional(true);
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
        batch.append(Timestamp(now.as_millis() as i64), None, Some(value.to_string().as_bytes()), []);
        let batch = batch.finish();
        self.log.put(Event::Write { value, partition: partition as u32, producer: self.number, transaction });
        let version_max = if self.plan.protocol == Protocol::Second { 12 } else { 11 };
        let options = ProduceOptions { transactional_id: Some(&self.id), version_max, ..Default::default() };
        let produced = retry(self.address, &mut self.connection, |connection| {
            connection.produce(self.plan.topic, partition, &batch, &options)
        })?;
        self.sequences[partition as usize] += 1;
        self.log.put(Event::Written { value, offset: produced.base_offset.0 });
        Ok(())
    }

    fn add(&mut self, partition: i32) -> Result<(), Error> {
        let topic = AddPartitionsToTxnTopic { name: self.plan.topic.into(), partitions: vec![partition] };
        // Versions from 4 on are for brokers.
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.as_str().into(),
            v3_and_below_producer_id: self.identity.0.0,
            v3_and_below_producer_epoch: self.identity.1.0,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        retry(self.address, &mut self.connection, |connection| {
            let response = connection.call(&request, 3)?;
            check_code(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
        })
    }
}

fn value_of(record: &client::FetchedRecord) -> (i64, Value) {
    let text = record.value.as_deref().and_then(|value| std::str::from_utf8(value).ok());
    (record.offset.0, text.and_then(|text| text.parse().ok()).expect("a number was written"))
}

/// Fetches all partitions in turn while any producer runs.
fn read(address: SocketAddr, plan: &Plan, log: &Log, reader: u32, working: &AtomicUsize) {
    let options = FetchOptions { read_committed: true, max_wait_ms: 5, ..Default::default() };
    let mut next = vec![Offset(0); plan.partitions as usize];
    let mut connection = None;
    while working.load(Ordering::Relaxed) > 0 {
        for (partition, next) in next.iter_mut().enumerate() {
            let fetched = retry(address, &mut connection, |connection| {
                connection.fetch(plan.topic, partition as i32, *next, &options)
            });
            let fetched = fetched.expect("it can be read");
            *next = fetched.next_offset;
            if !fetched.records.is_empty() {
                let records = fetched.records.iter().map(value_of).collect();
                log.put(Event::Read { reader, partition: partition as u32, records });
            }
        }
    }
}

/// Reads a whole partition, waiting for its open transactions to end.
fn drain(address: SocketAddr, plan: &Plan, partition: i32) -> Vec<(i64, Value)> {
    let options = FetchOptions { read_committed: true, max_wait_ms: 100, ..Default::default() };
    let mut next = Offset(0);
    let mut records = Vec::new();
    let mut connection = None;
    let end = Instant::now() + WAIT_MAX;
    loop {
        let fetched = retry(address, &mut connection, |connection| {
            connection.fetch(plan.topic, partition, next, &options)
        });
        let fetched = fetched.expect("it can be read");
        records.extend(fetched.records.iter().map(value_of));
        next = fetched.next_offset;
        if next == fetched.high_watermark {
            return records;
        }
        assert!(
            Instant::now() < end,
            "partition {partition}: a transaction hangs at {:?}, the end is {:?}",
            fetched.last_stable_offset,
            fetched.high_watermark
        );
    }
}
