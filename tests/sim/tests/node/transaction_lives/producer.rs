//! A transactional producer that behaves like a client library: it writes to several partitions at once,
//! retries, and repeats InitProducerId when its state is uncertain.
//!
//! At random it dies, sleeps until its transaction is aborted, or sends duplicate or late EndTxn requests.
//! Producers may share a transactional id, and the latest fences the others.
//!
//! Invariant: an event enters the history before its request is sent, or after its response arrives.

use std::collections::{BTreeSet, VecDeque};

use history::{Decision, Event, Value};
use protocol::client::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use protocol::client::end_txn::{EndTxnRequest, EndTxnResponse};
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
};
use protocol::compress::Codec;
use protocol::{ErrorCode, ProducerEpoch, ProducerId, Reader};
use sim::client::{Cx, Destination, Link};
use sim::notes::{Notes, Protocol, Verdict, code, judge};
use sim::operator::ClientEvent;
use sim::payload::pack;
use sim::queue::{MS, SimEvent};

use super::{PARTITIONS, TOPIC};

/// The most requests in flight per producer.
const WINDOW_COUNT: usize = 3;
const NO_PRODUCER: (ProducerId, ProducerEpoch) = (ProducerId::NONE, ProducerEpoch::NONE);

/// A batch that is not acknowledged.
#[derive(Debug)]
struct Batch {
    values: Vec<Value>,
    partition: usize,
    sequence: i32,
    is_in_flight: bool,
}

#[derive(Debug)]
struct Transaction {
    number: u32,
    /// The partitions of the batches still to be built.
    targets: VecDeque<usize>,
    /// The unacknowledged batches, oldest first.
    batches: Vec<Batch>,
    /// The partitions that still need AddPartitionsToTxn.
    to_add: BTreeSet<i32>,
    group: Group,
    decision: Decision,
    /// EndTxn was sent.
    is_ending: bool,
}

/// The progress of the transaction's offset commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Group {
    ToAdd,
    ToCommit,
    Done,
}

#[derive(Debug)]
enum Phase {
    /// The producer must send InitProducerId.
    Begins,
    In(Transaction),
    /// The producer's process is down until its restart.
    Dead,
}

/// The kind of an in-flight request.
#[derive(Debug)]
enum What {
    Init,
    AddPartitions,
    /// The first value of each batch in the request.
    Produce(Vec<Value>),
    AddGroup,
    CommitOffset,
    End,
}

pub struct Producer {
    number: u32,
    id: String,
    /// The producer picks one of these protocol versions at each start.
    protocols: [Protocol; 2],
    protocol: Protocol,
    phase: Phase,
    identity: (ProducerId, ProducerEpoch),
    sequences: [i32; PARTITIONS],
    link: Link<What>,
    /// Carries the late requests, whose responses are ignored.
    other: Link<()>,
    late: Vec<(u64, EndTxnRequest<'static>)>,
    /// The producer is idle until this time.
    backoff_until: u64,
    timer_at: u64,
    /// The producer starts no more transactions.
    is_leaving: bool,
}

impl Producer {
    pub fn new(number: u32, id: String, protocols: [Protocol; 2]) -> Self {
        Self {
            number,
            id,
            protocols,
            protocol: protocols[0],
            phase: Phase::Dead,
            identity: NO_PRODUCER,
            sequences: [0; PARTITIONS],
            link: Link::default(),
            other: Link::default(),
            late: Vec::new(),
            backoff_until: 0,
            timer_at: 0,
            is_leaving: false,
        }
    }

    /// Stops starting transactions, or dies at once and leaves the open transaction to time out.
    pub fn leave(&mut self, cx: &mut Cx<'_>) {
        self.is_leaving = true;
        if cx.rng.one_in(2) {
            self.die(cx, 1);
        }
    }

    pub fn has_left(&self) -> bool {
        self.is_leaving && matches!(self.phase, Phase::Dead)
    }

    pub fn describe(&self) -> String {
        let Self { number, id, protocol, phase, identity, link, .. } = self;
        format!("{number} as {id} {identity:?}, {protocol:?}, {} in flight: {phase:?}", link.in_flight())
    }

    pub fn on_event(&mut self, cx: &mut Cx<'_>, notes: &mut Notes, event: ClientEvent) {
        match event {
            ClientEvent::Timer => {}
            ClientEvent::Bytes(conn, bytes) => {
                self.link.feed(conn, &bytes);
                self.other.feed(conn, &bytes);
            }
            ClientEvent::Gone(conn) => {
                drop(self.other.gone(conn));
                if let Some(lost) = self.link.gone(conn) {
                    self.loses(cx, lost);
                }
            }
        }
        while self.other.next_response().is_some() {}
        let now = cx.queue.now();
        if self.backoff_until <= now {
            while let Some((version, body, what)) = self.link.next_response() {
                self.on_response(cx, notes, (version, &body), what);
            }
        }
        self.link.check_time(cx);
        self.send_late(cx);
        if self.backoff_until <= now {
            self.acts(cx, notes);
        }
        self.arm(cx);
    }

    /// Sets the timer for the next step.
    fn arm(&mut self, cx: &mut Cx<'_>) {
        let now = cx.queue.now();
        let late = self.late.iter().map(|(at, _)| *at).min().unwrap_or(u64::MAX);
        let at = if self.backoff_until > now { self.backoff_until } else { now + 100 * MS };
        let at = at.min(late).max(now + 1);
        if self.timer_at <= now || at < self.timer_at {
            self.timer_at = at;
            cx.queue.push(at, SimEvent::Timer(cx.me));
        }
    }

    fn back_off(&mut self, cx: &mut Cx<'_>, ms_max: u64) {
        self.backoff_until = cx.queue.now() + cx.rng.below(ms_max * MS);
    }

    /// Handles requests without a response, which may still reach the broker.
    fn loses(&mut self, cx: &mut Cx<'_>, lost: Vec<What>) {
        let Phase::In(transaction) = &mut self.phase else { return };
        transaction.batches.iter_mut().for_each(|batch| batch.is_in_flight = false);
        let is_unsafe = |what: &What| matches!(what, What::End | What::CommitOffset);
        if self.protocol == Protocol::First && lost.iter().any(is_unsafe) {
            self.phase = Phase::Begins;
        }
        self.back_off(cx, 50);
    }

    /// Kills the producer and drops its state.
    fn die(&mut self, cx: &mut Cx<'_>, ms_max: u64) {
        drop(self.link.hang_up(cx));
        self.phase = Phase::Dead;
        self.identity = NO_PRODUCER;
        self.back_off(cx, ms_max);
    }

    fn send_late(&mut self, cx: &mut Cx<'_>) {
        let now = cx.queue.now();
        for (_, request) in self.late.extract_if(.., |(at, _)| *at <= now) {
            if self.other.connect_to(cx, Destination::Broker) {
                self.other.send(cx, 5, &request, 0, Some(()));
            }
        }
    }

    fn acts(&mut self, cx: &mut Cx<'_>, notes: &mut Notes) {
        if matches!(self.phase, Phase::Dead) {
            if self.is_leaving {
                return;
            }
            self.phase = Phase::Begins;
            self.protocol = self.protocols[cx.rng.below(2) as usize];
        }
        if !self.link.connect_to(cx, Destination::Broker) {
            return self.back_off(cx, 100);
        }
        match cx.rng.below(400) {
            0..3 => return self.die(cx, 6_000),
            // The pause can outlast the transaction timeout.
            3 => return self.back_off(cx, 8_000),
            _ => {}
        }
        if !matches!(self.phase, Phase::In(_)) {
            if self.link.in_flight() == 0 {
                self.takes_id(cx);
            }
            return;
        }
        while self.sends(cx, notes) {}
    }

    /// Sends InitProducerId, with the current identity or as a new instance.
    fn takes_id(&mut self, cx: &mut Cx<'_>) {
        if cx.rng.one_in(3) {
            self.identity = NO_PRODUCER;
        }
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id.clone().into()),
            transaction_timeout_ms: [500, 3_000, 6_000][cx.rng.below(3) as usize],
            producer_id: self.identity.0.0,
            producer_epoch: self.identity.1.0,
            ..Default::default()
        };
        self.link.send(cx, 5, &request, 0, Some(What::Init));
    }

    /// Starts a transaction with this producer id and epoch.
    fn begins(&mut self, cx: &mut Cx<'_>, notes: &mut Notes, identity: (ProducerId, ProducerEpoch)) {
        if self.identity != identity {
            self.sequences = [0; PARTITIONS];
        }
        self.identity = identity;
        if self.is_leaving {
            return self.die(cx, 1);
        }
        let targets: VecDeque<_> =
            (0..=cx.rng.below(5)).map(|_| cx.rng.below(PARTITIONS as u64) as usize).collect();
        self.phase = Phase::In(Transaction {
            number: notes.begin(),
            to_add: match self.protocol {
                Protocol::First => targets.iter().map(|target| *target as i32).collect(),
                Protocol::Second => BTreeSet::new(),
            },
            targets,
            batches: Vec::new(),
            group: match self.protocol {
                _ if cx.rng.one_in(2) => Group::Done,
                Protocol::First => Group::ToAdd,
                Protocol::Second => Group::ToCommit,
            },
            decision: if cx.rng.one_in(4) { Decision::Abort } else { Decision::Commit },
            is_ending: false,
        });
        self.back_off(cx, 60);
    }

    /// Sends the transaction's next request, if possible. Only batches are pipelined, and later requests wait
    /// for all of them.
    fn sends(&mut self, cx: &mut Cx<'_>, notes: &mut Notes) -> bool {
        let Phase::In(transaction) = &mut self.phase else { return false };
        let in_flight = self.link.in_flight();
        let is_troubled = transaction.batches.iter().any(|batch| !batch.is_in_flight);
        let has_batches = !transaction.targets.is_empty() || !transaction.batches.is_empty();
        if in_flight >= WINDOW_COUNT || (in_flight > 0 && (is_troubled || transaction.targets.is_empty())) {
            return false;
        }
        let producer_id = self.identity.0.0;
        let producer_epoch = self.identity.1.0;
        let group_id = format!("g{}", self.number);
        if !transaction.to_add.is_empty() {
            if in_flight > 0 {
                return false;
            }
            let partitions = transaction.to_add.iter().copied().collect();
            let request = AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: self.id.clone().into(),
                v3_and_below_producer_id: producer_id,
                v3_and_below_producer_epoch: producer_epoch,
                v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: TOPIC.into(), partitions }],
                ..Default::default()
            };
            self.link.send(cx, 3, &request, 0, Some(What::AddPartitions));
        } else if has_batches {
            self.produces(cx, notes);
        } else if transaction.group == Group::ToAdd {
            let request = AddOffsetsToTxnRequest {
                transactional_id: self.id.clone().into(),
                producer_id,
                producer_epoch,
                group_id: group_id.into(),
            };
            self.link.send(cx, 3, &request, 0, Some(What::AddGroup));
        } else if transaction.group == Group::ToCommit {
            let partition = TxnOffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: transaction.number.into(),
                ..Default::default()
            };
            let topic = TxnOffsetCommitRequestTopic {
                name: TOPIC.into(),
                partitions: vec![partition],
                ..Default::default()
            };
            let request = TxnOffsetCommitRequest {
                transactional_id: self.id.clone().into(),
                group_id: group_id.into(),
                producer_id,
                producer_epoch,
                topics: vec![topic],
                ..Default::default()
            };
            let version = if self.protocol == Protocol::Second { 5 } else { 4 };
            self.link.send(cx, version, &request, 0, Some(What::CommitOffset));
        } else {
            let Transaction { number, decision, .. } = *transaction;
            if !std::mem::replace(&mut transaction.is_ending, true) {
                notes.events.push(Event::End { transaction: number, decision });
            }
            let request = EndTxnRequest {
                transactional_id: self.id.clone().into(),
                producer_id,
                producer_epoch,
                committed: decision == Decision::Commit,
            };
            let version = if self.protocol == Protocol::Second { 5 } else { 4 };
            self.link.send(cx, version, &request, 0, Some(What::End));
            if self.protocol == Protocol::Second && cx.rng.one_in(3) {
                // The duplicate EndTxn arrives immediately, during the next transaction, or much later.
                let most = [1, 100, 4_000][cx.rng.below(3) as usize];
                self.late.push((cx.queue.now() + cx.rng.below(most * MS), request));
            }
        }
        true
    }

    /// Sends batches to one or more partitions, retries first.
    fn produces(&mut self, cx: &mut Cx<'_>, notes: &mut Notes) {
        let Phase::In(transaction) = &mut self.phase else { return };
        let Transaction { number, targets, batches, .. } = transaction;
        if batches.iter().all(|batch| batch.is_in_flight) {
            let count = 1 + cx.rng.below(targets.len() as u64) as usize;
            for partition in targets.drain(..count) {
                let values: Vec<Value> = (0..=cx.rng.below(3)).map(|_| notes.next_value()).collect();
                notes.events.extend(values.iter().map(|value| Event::Write {
                    value: *value,
                    partition: partition as u32,
                    producer: self.number,
                    transaction: Some(*number),
                }));
                let sequence = self.sequences[partition];
                self.sequences[partition] += values.len() as i32;
                batches.push(Batch { values, partition, sequence, is_in_flight: false });
            }
        }
        // A request has at most one batch per partition.
        let mut taken = BTreeSet::new();
        let mut sent = Vec::new();
        let mut partition_data = Vec::new();
        for batch in batches.iter_mut().filter(|batch| !batch.is_in_flight) {
            if !taken.insert(batch.partition) {
                continue;
            }
            batch.is_in_flight = true;
            sent.push(batch.values[0]);
            let records = batch.values.iter().map(|value| (*value, (value % 50) as usize));
            let codec = if batch.values[0] % 5 == 0 { Codec::Lz4 } else { Codec::None };
            let (id, epoch) = self.identity;
            let records = pack(records, cx.wall(), codec, |builder| {
                builder.producer(id, epoch, batch.sequence).transactional(true)
            });
            partition_data
                .push(PartitionProduceData { index: batch.partition as i32, records: Some(records.into()) });
        }
        let request = ProduceRequest {
            transactional_id: Some(self.id.clone().into()),
            acks: -1,
            timeout_ms: 10_000,
            topic_data: vec![TopicProduceData { name: TOPIC.into(), partition_data, ..Default::default() }],
        };
        let version = if self.protocol == Protocol::Second { 12 } else { 11 };
        self.link.send(cx, version, &request, 10_000, Some(What::Produce(sent)));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, notes: &mut Notes, (version, body): (i16, &[u8]), what: What) {
        const WELL_FORMED: &str = "a sound answer";
        let mut body = Reader::new(body);
        if let What::Init = what {
            let response = InitProducerIdResponse::decode(&mut body, version).expect(WELL_FORMED);
            return match judge(code(response.error_code)) {
                Verdict::Good => {
                    let identity = (ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch));
                    self.begins(cx, notes, identity);
                }
                Verdict::Again => self.back_off(cx, 100),
                Verdict::Over => self.identity = NO_PRODUCER,
            };
        }
        // Ignores the response if its transaction was abandoned.
        let Phase::In(transaction) = &mut self.phase else { return };
        let verdict = match what {
            What::Produce(sent) => {
                let response = ProduceResponse::decode(&mut body, version).expect(WELL_FORMED);
                transaction.are_produced(notes, &response, &sent)
            }
            What::AddPartitions => {
                let response = AddPartitionsToTxnResponse::decode(&mut body, version).expect(WELL_FORMED);
                let rows = response.results_by_topic_v3_and_below.iter();
                let row = rows.flat_map(|topic| &topic.results_by_partition).next();
                let verdict = judge(code(row.expect("it was asked for").partition_error_code));
                if verdict == Verdict::Good {
                    transaction.to_add.clear();
                }
                verdict
            }
            What::AddGroup => {
                let response = AddOffsetsToTxnResponse::decode(&mut body, version).expect(WELL_FORMED);
                let verdict = judge(code(response.error_code));
                if verdict == Verdict::Good {
                    transaction.group = Group::ToCommit;
                }
                verdict
            }
            What::CommitOffset => {
                let response = TxnOffsetCommitResponse::decode(&mut body, version).expect(WELL_FORMED);
                let verdict = judge(code(response.topics[0].partitions[0].error_code));
                if verdict == Verdict::Good {
                    transaction.group = Group::Done;
                    notes.has_offset(self.number, transaction.number);
                }
                verdict
            }
            What::End => {
                let response = EndTxnResponse::decode(&mut body, version).expect(WELL_FORMED);
                let verdict = judge(code(response.error_code));
                if verdict == Verdict::Good {
                    let Transaction { number, decision, .. } = *transaction;
                    notes.events.push(Event::Ended { transaction: number, decision });
                    notes.commits += u32::from(decision == Decision::Commit);
                    let identity = match self.protocol {
                        Protocol::First => self.identity,
                        Protocol::Second => {
                            (ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch))
                        }
                    };
                    return self.begins(cx, notes, identity);
                }
                verdict
            }
            What::Init => unreachable!("it was answered above"),
        };
        match verdict {
            Verdict::Good => {}
            Verdict::Again => self.back_off(cx, 100),
            Verdict::Over => {
                notes.fenced += 1;
                self.phase = Phase::Begins;
                // Gives the fencing producer some time before it is fenced in turn.
                self.back_off(cx, 2_000);
            }
        }
    }
}

impl Transaction {
    /// Handles the results of batches, which their first values identify.
    fn are_produced(&mut self, notes: &mut Notes, response: &ProduceResponse<'_>, sent: &[Value]) -> Verdict {
        let rows: Vec<_> = response.responses.iter().flat_map(|topic| &topic.partition_responses).collect();
        assert_eq!(rows.len(), sent.len(), "one row for each partition");
        let mut worst = Verdict::Good;
        for first in sent {
            let place = self.batches.iter().position(|batch| batch.values[0] == *first);
            let place = place.expect("a batch in flight is not forgotten");
            let partition = self.batches[place].partition;
            let row =
                rows.iter().find(|row| row.index == partition as i32).expect("a row for each partition");
            let follows = self.batches[..place].iter().any(|batch| batch.partition == partition);
            match judge(code(row.error_code)) {
                Verdict::Good => {
                    assert!(!follows, "a batch is acknowledged before one in front of it: {self:?}");
                    let batch = self.batches.remove(place);
                    let places = (row.base_offset..).zip(batch.values);
                    notes.events.extend(places.map(|(offset, value)| Event::Written { value, offset }));
                }
                Verdict::Over if code(row.error_code) != ErrorCode::OutOfOrderSequenceNumber || !follows => {
                    worst = Verdict::Over;
                }
                // The previous batch was rejected, and both are retried.
                Verdict::Again | Verdict::Over => {
                    self.batches[place].is_in_flight = false;
                    if worst == Verdict::Good {
                        worst = Verdict::Again;
                    }
                }
            }
        }
        worst
    }
}
