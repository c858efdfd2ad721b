//! Transactional producers, each on a connection of its own and all in one thread, so that the generator's
//! context switches are not what is measured.
//!
//! A producer has one request in flight, as with a client library: a Produce of one record, which adds the
//! partition (KIP-890), and then EndTxn. A request that is rejected because the previous transaction has not
//! completed is retried, and that counts as part of its own transaction.
//!
//! Invariant: a load ends only when every producer has committed, so it leaves no transaction open.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use client::Connection;
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::header::read_response_header;
use protocol::records::BatchBuilder;
use protocol::{Message, Offset, ProducerEpoch, ProducerId, Reader, Request, Timestamp};

use super::{PARTITIONS, PAUSE, TIMEOUT, check_code, is_retriable, retry};
use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::pipe::Pipe;
use crate::generator::template;
use crate::rig::GENERATOR_CPU;
use crate::rig::workload::connect;
use crate::sys::{Cpus, Epoll, Ready};

const PRODUCE_VERSION: i16 = 12;
const END_TXN_VERSION: i16 = 5;
const INIT_PRODUCER_ID_VERSION: i16 = 5;

struct Producer<'a> {
    topic: &'a str,
    partition: i32,
    pipe: Pipe<Vec<u8>>,
    transactional_id: String,
    identity: (i64, i16),
    sequence: i32,
    /// When the transaction's first Produce was sent.
    begun: u64,
    /// When the transaction's first EndTxn was sent; `None` before that.
    committing_since: Option<u64>,
}

/// Runs `count` producers for `seconds`. Returns the latencies of commits, and of whole transactions.
pub(crate) fn load(
    at: SocketAddr,
    topic: &str,
    count: usize,
    seconds: f64,
) -> io::Result<(Outcome, Outcome)> {
    let own = Cpus::current()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let outcomes = run(at, topic, count, seconds);
    own.enter()?;
    outcomes
}

fn run(at: SocketAddr, topic: &str, count: usize, seconds: f64) -> io::Result<(Outcome, Outcome)> {
    let epoll = Epoll::new()?;
    let mut connection = connect(at)?;
    let init = |number| {
        let pipe = Pipe::connect(at, &epoll, number, vec![Vec::new()])?;
        Producer::init(&mut connection, pipe, topic, number)
    };
    let mut producers = (0..count).map(init).collect::<io::Result<Vec<_>>>()?;
    let mut commits = Outcome::default();
    let mut transactions = Outcome::default();
    let mut ready = vec![Ready::NONE; count];
    let mut retries = VecDeque::<(u64, usize)>::new();
    let begin = clock::now();
    let end = begin + (seconds * SECOND as f64) as u64;
    for producer in &mut producers {
        producer.begun = clock::now();
        producer.send(&epoll)?;
    }
    let mut running_count = count;
    while running_count > 0 {
        let now = clock::now();
        if now > end + TIMEOUT {
            return Err(io::Error::other(format!("{running_count} transactions did not commit in time")));
        }
        while let Some((_, number)) = retries.pop_front_if(|(due, _)| *due <= now) {
            producers[number].send(&epoll)?;
        }
        // Uses a short timeout only while a retry is pending, because it makes the kernel set a timer in
        // every wait.
        let events = match retries.front() {
            Some((due, _)) => epoll.wait_ns(&mut ready, due - now)?,
            None => epoll.wait(&mut ready, 1000)?,
        };
        for event in events {
            let producer = &mut producers[event.token()];
            let Some(code) = producer.receive()? else {
                producer.pipe.flush(&epoll)?;
                continue;
            };
            let now = clock::now();
            if is_retriable(code) {
                retries.push_back((now + PAUSE.as_nanos() as u64, event.token()));
                continue;
            }
            check_code(code).map_err(io::Error::other)?;
            match producer.committing_since.take() {
                None => producer.committing_since = Some(now),
                Some(since) => {
                    commits.count(1, 0, now - since);
                    transactions.count(1, 0, now - std::mem::replace(&mut producer.begun, now));
                    if now >= end {
                        running_count -= 1;
                        continue;
                    }
                }
            }
            producer.send(&epoll)?;
        }
    }
    commits.elapsed = clock::now() - begin;
    transactions.elapsed = commits.elapsed;
    Ok((commits, transactions))
}

impl<'a> Producer<'a> {
    fn init(
        connection: &mut Connection,
        pipe: Pipe<Vec<u8>>,
        topic: &'a str,
        number: usize,
    ) -> io::Result<Self> {
        let id = format!("perf-{number}");
        let find = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec![id.as_str().into()],
            ..Default::default()
        };
        let init = InitProducerIdRequest {
            transactional_id: Some(id.as_str().into()),
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        retry(|| check_code(connection.call_highest(&find)?.coordinators[0].error_code))?;
        let identity = retry(|| {
            let response = connection.call(&init, INIT_PRODUCER_ID_VERSION)?;
            check_code(response.error_code).map(|()| (response.producer_id, response.producer_epoch))
        })?;
        Ok(Self {
            topic,
            partition: number as i32 % PARTITIONS,
            pipe,
            transactional_id: id,
            identity,
            sequence: 0,
            begun: 0,
            committing_since: None,
        })
    }

    /// Sends the transaction's next request, or retries the last request.
    fn send(&mut self, epoll: &Epoll) -> io::Result<()> {
        let frame = if self.committing_since.is_some() { self.end_txn() } else { self.produce() };
        self.pipe.queue().expect("a producer has one request in flight").frame = frame;
        self.pipe.flush(epoll)
    }

    fn produce(&self) -> Vec<u8> {
        let id = ProducerId(self.identity.0);
        let epoch = ProducerEpoch(self.identity.1);
        let mut batch = BatchBuilder::new(Offset(0)).producer(id, epoch, self.sequence).transactional(true);
        batch.append(Timestamp(clock::wall_ms()), None, Some(&[b'v'; 100]), []);
        let partition_data =
            vec![PartitionProduceData { index: self.partition, records: Some(batch.finish().into()) }];
        let request = ProduceRequest {
            transactional_id: Some(self.transactional_id.as_str().into()),
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![TopicProduceData {
                name: self.topic.into(),
                partition_data,
                ..Default::default()
            }],
        };
        template::frame(&request, PRODUCE_VERSION)
    }

    fn end_txn(&self) -> Vec<u8> {
        let request = EndTxnRequest {
            transactional_id: self.transactional_id.as_str().into(),
            producer_id: self.identity.0,
            producer_epoch: self.identity.1,
            committed: true,
        };
        template::frame(&request, END_TXN_VERSION)
    }

    /// Returns the error code of the response, once all of it has arrived.
    fn receive(&mut self) -> io::Result<Option<i16>> {
        let mut code = None;
        self.pipe.receive(|_, response| {
            if self.committing_since.is_some() {
                let response = decode::<EndTxnRequest<'_>>(response, END_TXN_VERSION)?;
                let identity = (response.producer_id, response.producer_epoch);
                if response.error_code == 0 && identity != self.identity {
                    self.identity = identity;
                    self.sequence = 0;
                }
                code = Some(response.error_code);
            } else {
                let response = decode::<ProduceRequest<'_>>(response, PRODUCE_VERSION)?;
                let partition =
                    response.responses.first().and_then(|topic| topic.partition_responses.first());
                let partition = partition.ok_or_else(|| io::Error::other("a Produce response is empty"))?;
                self.sequence += i32::from(partition.error_code == 0);
                code = Some(partition.error_code);
            }
            Ok(())
        })?;
        Ok(code)
    }
}

fn decode<'r, R: Request<'r>>(response: &'r [u8], version: i16) -> io::Result<R::Response<'r>> {
    let mut reader = Reader::new(response);
    read_response_header(&mut reader, R::KEY, version).map_err(io::Error::other)?;
    R::Response::decode(&mut reader, version).map_err(io::Error::other)
}
