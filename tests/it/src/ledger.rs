//! A producer for one partition that records each batch and its acknowledged offset, and checks the log
//! against them.
//!
//! Without idempotence a batch is sent once, so it may or may not be stored if its response is lost. With
//! idempotence it is retried with the same sequence until it is acknowledged.

use client::{Connection, Error, FetchOptions};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::compress::{Codec, Compression};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId, Rng, Timestamp};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

/// The default `max.in.flight.requests.per.connection` of Kafka's producer.
const IN_FLIGHT: usize = 5;
const WAIT_MAX: Duration = Duration::from_secs(20);
/// The last Produce version that identifies topics by name.
const PRODUCE_VERSION: i16 = 12;
const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

#[derive(Debug)]
struct SentBatch {
    /// The number of the first record. Each value starts with its record's number.
    first: u64,
    count: u64,
    /// The value size in bytes.
    size: usize,
    codec: Codec,
    /// The base offset, once acknowledged.
    at: Option<i64>,
}

/// Which in-flight batches a broker can deduplicate after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProducerState {
    /// The broker deduplicates all five in-flight batches.
    AllInFlight,
    /// Kafka's producer snapshot keeps only the last batch. Retries of earlier batches get
    /// OUT_OF_ORDER_SEQUENCE_NUMBER.
    SinceTheSnapshot,
}

#[derive(Debug)]
pub struct Ledger {
    topic: &'static str,
    pub partition: i32,
    acks: i16,
    producer: Option<ProducerId>,
    batches: Vec<SentBatch>,
    next: u64,
    /// The index of the first unacknowledged batch, for `write_round`.
    open_from: usize,
    /// The timestamp of record 0. It is recent, so that the producer id does not expire.
    since: i64,
    rng: Rng,
    /// The numbers of the fetched records, indexed by offset.
    found: Vec<u64>,
    /// Batches that were acknowledged while the node ran.
    pub acknowledged: usize,
    /// Batches retried after a lost response.
    pub retried: usize,
}

fn connect(address: SocketAddr) -> Result<Connection, Error> {
    Connection::connect(address, "book", WAIT_MAX)
}

/// Retries on a new connection until the call succeeds, and panics at the timeout.
fn retry<T>(address: SocketAddr, call: impl Fn(&mut Connection) -> Result<T, Error>) -> T {
    let end = Instant::now() + WAIT_MAX;
    loop {
        match connect(address).and_then(|mut connection| call(&mut connection)) {
            Ok(response) => return response,
            Err(error) if Instant::now() > end => panic!("{error}"),
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

impl Ledger {
    /// No other producer may write to the partition.
    pub fn open(
        address: SocketAddr,
        topic: &'static str,
        partition: i32,
        acks: i16,
        idempotent: bool,
        seed: u64,
    ) -> Self {
        let producer = idempotent.then(|| {
            retry(address, |connection| {
                let request = InitProducerIdRequest {
                    transactional_id: None,
                    producer_id: -1,
                    producer_epoch: -1,
                    ..Default::default()
                };
                let response = connection.call_highest(&request)?;
                if response.error_code != 0 {
                    return Err(Error::Kafka { code: response.error_code, message: None });
                }
                assert_eq!(response.producer_epoch, 0);
                Ok(ProducerId(response.producer_id))
            })
        });
        let rng = Rng::new(seed ^ (partition as u64) << 32);
        let since =
            SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_millis() as i64;
        let batches = Vec::new();
        let found = Vec::new();
        Self {
            topic,
            partition,
            acks,
            producer,
            batches,
            next: 0,
            open_from: 0,
            since,
            rng,
            found,
            acknowledged: 0,
            retried: 0,
        }
    }

    fn add_batch(&mut self) -> usize {
        let count = 1 + self.rng.below(20);
        let size = if self.rng.one_in(30) { 20_000 } else { 10 + self.rng.below(500) as usize };
        let codec = CODECS[self.rng.below(CODECS.len() as u64) as usize];
        self.batches.push(SentBatch { first: self.next, count, size, codec, at: None });
        self.next += count;
        self.batches.len() - 1
    }

    fn request(&self, batch: &SentBatch) -> ProduceRequest<'static> {
        let mut builder = BatchBuilder::new(Offset(0)).compression(Compression::new(batch.codec));
        if let Some(id) = self.producer {
            builder = builder.producer(id, ProducerEpoch(0), batch.first as i32);
        }
        for number in batch.first..batch.first + batch.count {
            let mut value = number.to_string().into_bytes();
            value.resize(value.len().max(batch.size), b'.');
            builder.append(Timestamp(self.since + number as i64), None, Some(&value), []);
        }
        let partition_data =
            vec![PartitionProduceData { index: self.partition, records: Some(builder.finish().into()) }];
        ProduceRequest {
            transactional_id: None,
            acks: self.acks,
            timeout_ms: 30_000,
            topic_data: vec![TopicProduceData {
                topic_id: protocol::Uuid::ZERO,
                name: self.topic.into(),
                partition_data,
            }],
        }
    }

    /// Reads a Produce response and returns the base offset.
    fn receive_offset(connection: &mut Connection) -> Result<i64, Error> {
        let response = connection.recv::<ProduceRequest<'_>>()?;
        let row = &response.responses[0].partition_responses[0];
        match row.error_code {
            0 => Ok(row.base_offset),
            code => Err(Error::Kafka { code, message: row.error_message.as_deref().map(str::to_owned) }),
        }
    }

    /// Sends pipelined Produce requests until the connection fails.
    pub fn write_until_disconnected(&mut self, address: SocketAddr) {
        self.write(address, None);
    }

    /// Produces for a while, then waits for all responses.
    pub fn write_for(&mut self, address: SocketAddr, how_long: Duration) {
        let made_before = self.batches.len();
        self.write(address, Some(Instant::now() + how_long));
        let added = &self.batches[made_before..];
        assert!(added.iter().all(|batch| batch.at.is_some()), "partition {}", self.partition);
    }

    fn write(&mut self, address: SocketAddr, end: Option<Instant>) {
        let Ok(mut connection) = connect(address) else { return };
        let mut waiting = VecDeque::new();
        loop {
            let is_over = end.is_some_and(|end| Instant::now() > end);
            if is_over && waiting.is_empty() {
                return;
            }
            while !is_over && waiting.len() < IN_FLIGHT {
                let added = self.add_batch();
                let request = self.request(&self.batches[added]);
                waiting.push_back(added);
                if connection.send(&request, PRODUCE_VERSION).is_err() {
                    return;
                }
            }
            match Self::receive_offset(&mut connection) {
                Ok(offset) => {
                    let added = waiting.pop_front().expect("a response arrived");
                    self.batches[added].at = Some(offset);
                    self.acknowledged += 1;
                }
                Err(error) if error.code().is_some() => panic!("partition {}: {error}", self.partition),
                Err(_) => return,
            }
        }
    }

    /// Pipelines an idempotent producer's unacknowledged batches, or else new batches. After an error, call
    /// it again with a connection to the current leader.
    pub fn write_round(&mut self, connection: &mut Connection) -> Result<(), Error> {
        let is_again = self.open_from < self.batches.len();
        while !is_again && self.batches.len() < self.open_from + IN_FLIGHT {
            self.add_batch();
        }
        for batch in &self.batches[self.open_from..] {
            connection.send(&self.request(batch), PRODUCE_VERSION)?;
        }
        while self.open_from < self.batches.len() {
            match Self::receive_offset(connection) {
                Ok(offset) => self.batches[self.open_from].at = Some(offset),
                // See `ProducerState::SinceTheSnapshot`. `check` verifies that the batch is stored.
                Err(error) if error.code() == Some(ErrorCode::OutOfOrderSequenceNumber.code()) => {
                    let is_last = self.open_from + 1 == self.batches.len();
                    assert!(
                        is_again && !is_last,
                        "partition {}: acknowledged batches are missing",
                        self.partition
                    );
                }
                Err(error) => return Err(error),
            }
            self.open_from += 1;
            self.acknowledged += 1;
            self.retried += usize::from(is_again);
        }
        Ok(())
    }

    /// Retries unacknowledged batches if the producer is idempotent.
    pub fn resend_pending(&mut self, address: SocketAddr, memory: ProducerState) {
        if self.producer.is_none() {
            return;
        }
        for at in 0..self.batches.len() {
            if self.batches[at].at.is_none() {
                let request = self.request(&self.batches[at]);
                let response = retry(address, |connection| {
                    connection.send(&request, PRODUCE_VERSION)?;
                    match Self::receive_offset(connection) {
                        Err(error) if error.code() == Some(ErrorCode::OutOfOrderSequenceNumber.code()) => {
                            Ok(None)
                        }
                        response => response.map(Some),
                    }
                });
                let offset = response.or_else(|| {
                    assert_eq!(
                        memory,
                        ProducerState::SinceTheSnapshot,
                        "{:?} is out of order",
                        self.batches[at]
                    );
                    self.read_to_end(address);
                    self.found.iter().position(|number| *number == self.batches[at].first).map(|at| at as i64)
                });
                assert!(offset.is_some(), "{:?} is neither there nor taken", self.batches[at]);
                self.batches[at].at = offset;
                self.retried += 1;
            }
        }
    }

    /// Fetches the new records, or all, and compares them with the ledger.
    pub fn check(&mut self, address: SocketAddr, everything: bool) {
        if everything {
            self.found.clear();
        }
        let start = self.found.len();
        self.read_to_end(address);
        for batch in &self.batches {
            let Some(at) = batch.at else { continue };
            let found = self.found.get(at as usize..(at as u64 + batch.count) as usize);
            assert!(
                found.is_some_and(|found| found.iter().copied().eq(batch.first..batch.first + batch.count)),
                "partition {}: {batch:?} was acknowledged; there: {found:?} of {}",
                self.partition,
                self.found.len()
            );
        }
        // Only idempotent batches are retried, so the log has no duplicates or reordering.
        if let Some(at) = self.found.windows(2).position(|pair| pair[0] >= pair[1]) {
            let near = &self.found[at.saturating_sub(3)..(at + 4).min(self.found.len())];
            let batch = self.batches.iter().find(|batch| batch.first == self.found[at + 1]);
            panic!("partition {}: {near:?} at {at}; {batch:?}; read from {start}", self.partition);
        }
        assert!(self.found.last().is_none_or(|last| *last < self.next));
        if self.producer.is_some() {
            assert_eq!(
                self.found.len() as u64,
                self.next,
                "every record of an idempotent producer is there once"
            );
        }
    }

    fn read_to_end(&mut self, address: SocketAddr) {
        let (end, _) = retry(address, |c| c.list_offset(self.topic, self.partition, Timestamp(-1)));
        let options = FetchOptions { max_bytes: 4 << 20, ..FetchOptions::default() };
        while (self.found.len() as i64) < end.0 {
            let from = Offset(self.found.len() as i64);
            let fetched = retry(address, |c| c.fetch(self.topic, self.partition, from, &options));
            assert!(
                !fetched.records.is_empty(),
                "partition {}: nothing at {from:?} of {end:?}",
                self.partition
            );
            for record in fetched.records {
                assert_eq!(record.offset.0, self.found.len() as i64, "offsets are dense");
                let value = record.value.expect("every record has a value");
                let digits = value.iter().take_while(|byte| byte.is_ascii_digit()).count();
                let number =
                    std::str::from_utf8(&value[..digits]).expect("digits").parse().expect("a number");
                assert_eq!(record.timestamp.0, self.since + number as i64);
                self.found.push(number);
            }
        }
    }
}
