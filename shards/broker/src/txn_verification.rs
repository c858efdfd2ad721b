//! Holds transactional writes until the coordinator has verified or added their partition (KIP-890).
//!
//! The writes of one producer to one partition are queued in arrival order and share one AddPartitionsToTxn.
//! The partition's owner sends the request and reports its appends. Writes bypass this module once their
//! transaction is open in the partition.
//!
//! Invariants:
//! - a write is accepted only if its transaction has not ended in the partition since the request was sent: a
//!   marker rejects the queued writes, and the late response is ignored;
//! - the writes in a queue all have the same producer epoch;
//! - every write is returned exactly once, with `ErrorCode::None` if it is accepted.

use std::collections::{BTreeMap, VecDeque};

use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnResult, AddPartitionsToTxnTransaction};
use protocol::{ErrorCode, Map, Mono, ProducerEpoch, ProducerId};

use crate::messages::ids::{PartitionKey, Token};
use crate::node::Identity;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ProducerPartition {
    pub partition: PartitionKey,
    pub producer: ProducerId,
}

/// How long verification is retried while the producer's previous transaction is being completed.
#[derive(Clone, Copy, Debug)]
pub struct VerificationTimeout {
    /// `add.partitions.to.txn.retry.backoff.ms`
    pub backoff_ms: i64,
    /// `add.partitions.to.txn.retry.backoff.max.ms`
    pub wait_ms_max: i64,
}

impl VerificationTimeout {
    #[must_use]
    pub fn of(identity: &Identity) -> Self {
        let fixed = &identity.config.fixed;
        let wait_ms_max = fixed.add_partitions_to_txn_retry_backoff_max_ms.min(fixed.request_timeout_ms);
        Self {
            backoff_ms: i64::from(fixed.add_partitions_to_txn_retry_backoff_ms),
            wait_ms_max: i64::from(wait_ms_max),
        }
    }
}

/// Writes that were accepted or rejected.
pub type Decided<T> = Vec<(T, ErrorCode)>;

/// The error code for the only partition of an AddPartitionsToTxn result.
#[must_use]
pub fn partition_error(result: &AddPartitionsToTxnResult<'_>) -> ErrorCode {
    let entry = result.topic_results.iter().flat_map(|topic| &topic.results_by_partition).next();
    let code = entry.and_then(|entry| ErrorCode::try_from(entry.partition_error_code).ok());
    code.unwrap_or(ErrorCode::UnknownServerError)
}

/// The maximum number of empty queues that are kept.
const IDLE_MAX: usize = 1024;

struct Queue<T> {
    epoch: ProducerEpoch,
    /// The lowest sequence received. No higher sequence may open the transaction, since the producer may
    /// still retry this one.
    lowest: i32,
    verification: Verification,
    items: VecDeque<(i32, T)>,
}

enum Verification {
    None,
    InFlight {
        token: Token,
        /// The request and its retry deadline; `None` if it is not retried.
        retry: Option<(Box<AddPartitionsToTxnTransaction<'static>>, Mono)>,
    },
    /// The request is backing off, and is retried until this deadline.
    Postponed(Box<AddPartitionsToTxnTransaction<'static>>, Mono),
}

pub struct TxnVerifier<T> {
    timeout: VerificationTimeout,
    queues: BTreeMap<ProducerPartition, Queue<T>>,
    in_flight: Map<Token, ProducerPartition>,
    /// Scheduled retries, ordered by time.
    postponed: VecDeque<(Mono, ProducerPartition)>,
    /// Queues that have become empty at some point, oldest first.
    idle: VecDeque<ProducerPartition>,
}

impl<T> TxnVerifier<T> {
    #[must_use]
    pub fn new(timeout: VerificationTimeout) -> Self {
        Self {
            timeout,
            queues: BTreeMap::new(),
            in_flight: Map::default(),
            postponed: VecDeque::new(),
            idle: VecDeque::new(),
        }
    }

    /// Queues a write whose transaction is not open in the partition; `sequence` is -1 if it has none.
    /// Returns whether the caller must send a request and call [`Self::on_request_sent`].
    pub fn enqueue(
        &mut self,
        key: ProducerPartition,
        epoch: ProducerEpoch,
        sequence: i32,
        item: T,
        decided: &mut Decided<T>,
    ) -> bool {
        let new =
            || Queue { epoch, lowest: sequence, verification: Verification::None, items: VecDeque::new() };
        let queue = self.queues.entry(key).or_insert_with(new);
        // An epoch that the coordinator has rejected does not fence lower epochs.
        if epoch < queue.epoch && !queue.is_idle() {
            decided.push((item, ErrorCode::InvalidProducerEpoch));
            return false;
        }
        if epoch != queue.epoch {
            let Queue { verification, items, .. } = std::mem::replace(queue, new());
            if let Verification::InFlight { token, .. } = verification {
                self.in_flight.remove(&token);
            }
            decided.extend(items.into_iter().map(|(_, item)| (item, ErrorCode::InvalidProducerEpoch)));
        }
        queue.lowest = queue.lowest.min(sequence);
        queue.items.push_back((sequence, item));
        matches!(queue.verification, Verification::None)
    }

    /// The oldest write in the queue.
    #[must_use]
    pub fn first(&self, key: ProducerPartition) -> Option<&T> {
        self.queues.get(&key)?.items.front().map(|(_, item)| item)
    }

    #[must_use]
    pub fn has_queues(&self) -> bool {
        !self.queues.is_empty()
    }

    /// The oldest write of each producer of the partition.
    pub fn firsts_of(&self, partition: PartitionKey) -> impl Iterator<Item = &T> {
        let of = |producer| ProducerPartition { partition, producer: ProducerId(producer) };
        let queues = self.queues.range(of(i64::MIN)..=of(i64::MAX));
        queues.filter_map(|(_, queue)| queue.items.front()).map(|(_, item)| item)
    }

    /// Records the request that verifies a queue. A request that adds the partition is retried on
    /// CONCURRENT_TRANSACTIONS.
    pub fn on_request_sent(
        &mut self,
        now: Mono,
        key: ProducerPartition,
        token: Token,
        transaction: &AddPartitionsToTxnTransaction<'static>,
    ) {
        let Some(queue) = self.queues.get_mut(&key) else { return };
        let retry_until = match queue.verification {
            Verification::Postponed(_, until) => until,
            _ => now.after_ms(self.timeout.wait_ms_max),
        };
        let retry = (!transaction.verify_only).then(|| (Box::new(transaction.clone()), retry_until));
        queue.verification = Verification::InFlight { token, retry };
        self.in_flight.insert(token, key);
    }

    /// Accepts or rejects the queued writes. Returns the queue's key and, if the request is to be retried
    /// instead, the time of the retry ([`Self::due`]).
    pub fn on_response(
        &mut self,
        now: Mono,
        token: Token,
        code: ErrorCode,
        decided: &mut Decided<T>,
    ) -> Option<(ProducerPartition, Option<Mono>)> {
        let key = self.in_flight.remove(&token)?;
        let queue = self.queues.get_mut(&key)?;
        let verification = std::mem::replace(&mut queue.verification, Verification::None);
        if code == ErrorCode::ConcurrentTransactions
            && let Verification::InFlight { retry: Some((transaction, until)), .. } = verification
            && now < until
        {
            queue.verification = Verification::Postponed(transaction, until);
            let at = now.after_ms(self.timeout.backoff_ms);
            self.postponed.push_back((at, key));
            return Some((key, Some(at)));
        }
        let mut is_open = false;
        for (sequence, item) in queue.items.drain(..) {
            let code = match code {
                ErrorCode::None if !is_open && sequence > queue.lowest => ErrorCode::OutOfOrderSequenceNumber,
                code => code,
            };
            is_open |= code == ErrorCode::None;
            decided.push((item, code));
        }
        self.idle.push_back(key);
        if self.idle.len() > IDLE_MAX
            && let Some(oldest) = self.idle.pop_front()
            && self.queues.get(&oldest).is_some_and(Queue::is_idle)
        {
            self.queues.remove(&oldest);
        }
        Some((key, None))
    }

    /// The next retry that is due. The caller sends it and calls [`Self::on_request_sent`].
    pub fn due(&mut self, now: Mono) -> Option<(ProducerPartition, AddPartitionsToTxnTransaction<'static>)> {
        while let Some((_, key)) = self.postponed.pop_front_if(|(at, _)| *at <= now) {
            if let Some(Queue { verification: Verification::Postponed(transaction, _), .. }) =
                self.queues.get(&key)
            {
                return Some((key, (**transaction).clone()));
            }
        }
        None
    }

    /// Drops the queue if it is empty, after an append has opened the transaction.
    pub fn on_opened(&mut self, key: ProducerPartition) {
        if self.queues.get(&key).is_some_and(Queue::is_idle) {
            self.queues.remove(&key);
        }
    }

    /// Rejects the writes of the transaction that the marker ends, regardless of any response in flight.
    pub fn on_marker_written(
        &mut self,
        key: ProducerPartition,
        epoch: ProducerEpoch,
        decided: &mut Decided<T>,
    ) {
        let is_of_the_next = |queue: &Queue<T>| match queue.verification {
            // The request was waiting for this marker, and is retried after it.
            Verification::Postponed(..) => true,
            // With transaction version 2 the previous transaction's marker carries the epoch of the next one.
            // Kafka's coordinator lets the producer continue before that marker is written.
            Verification::InFlight { retry: Some(_), .. } => epoch <= queue.epoch,
            Verification::InFlight { retry: None, .. } => epoch < queue.epoch,
            Verification::None => false,
        };
        if self.queues.get(&key).is_some_and(is_of_the_next) {
            return;
        }
        if let Some(queue) = self.queues.remove(&key) {
            self.reject(queue, ErrorCode::InvalidTxnState, decided);
        }
    }

    /// Rejects a partition's queued writes after a change of leader or leader epoch.
    pub fn on_resigned(&mut self, partition: PartitionKey, code: ErrorCode, decided: &mut Decided<T>) {
        let from = |producer| ProducerPartition { partition, producer: ProducerId(producer) };
        while let Some((&key, _)) = self.queues.range(from(i64::MIN)..=from(i64::MAX)).next() {
            if let Some(queue) = self.queues.remove(&key) {
                self.reject(queue, code, decided);
            }
        }
    }

    fn reject(&mut self, queue: Queue<T>, code: ErrorCode, decided: &mut Decided<T>) {
        if let Verification::InFlight { token, .. } = queue.verification {
            self.in_flight.remove(&token);
        }
        decided.extend(queue.items.into_iter().map(|(_, item)| (item, code)));
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Asserts the invariants that hold between turns.
    pub fn check(&self) {
        for (key, queue) in &self.queues {
            let is_verifying = !matches!(queue.verification, Verification::None);
            assert!(
                is_verifying || queue.items.is_empty(),
                "{key:?}: writes are queued without a verification"
            );
        }
        for (token, key) in &self.in_flight {
            let queue = self.queues.get(key);
            assert!(
                queue.is_some_and(|queue| queue.verification.is(*token)),
                "{key:?}: a request is in flight without a queue"
            );
        }
    }
}

impl<T> Queue<T> {
    fn is_idle(&self) -> bool {
        self.items.is_empty() && matches!(self.verification, Verification::None)
    }
}

impl Verification {
    fn is(&self, other: Token) -> bool {
        matches!(self, Self::InFlight { token, .. } if *token == other)
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use protocol::{PartitionIndex, Uuid};

    use super::*;
    use crate::messages::ids::Issuer;

    fn key(partition: i32) -> ProducerPartition {
        let partition = PartitionKey { topic: Uuid::ZERO, partition: PartitionIndex(partition) };
        ProducerPartition { partition, producer: ProducerId(7) }
    }

    /// Runs a script for one producer. `E:S` queues a write with epoch E and sequence S; `ok`, `busy` and
    /// `no` respond to the latest request, `late` to the one before; `marker` writes a marker of epoch 1;
    /// `gone` resigns; `open` opens the transaction; `+N` advances N ms. The output has `?` for each request,
    /// and each write with its result.
    fn run(is_added: bool, script: &str) -> String {
        let timeout = VerificationTimeout { backoff_ms: 20, wait_ms_max: 50 };
        let mut verifier = TxnVerifier::new(timeout);
        let mut log = String::new();
        let mut now = Mono(0);
        let mut sent = 0;
        let transaction = AddPartitionsToTxnTransaction { verify_only: !is_added, ..Default::default() };
        for step in script.split(' ') {
            let mut decided = Vec::new();
            let mut put = |now, verifier: &mut TxnVerifier<String>, log: &mut String| {
                sent += 1;
                verifier.on_request_sent(now, key(0), Token::new(Issuer::Partition, sent), &transaction);
                log.push_str("? ");
            };
            if let Some((epoch, sequence)) = step.split_once(':') {
                let epoch = ProducerEpoch(epoch.parse().expect("a number"));
                let sequence = sequence.parse().expect("a number");
                if verifier.enqueue(key(0), epoch, sequence, step.to_owned(), &mut decided) {
                    put(now, &mut verifier, &mut log);
                }
            } else if let Some(ms) = step.strip_prefix('+') {
                now = now.after_ms(ms.parse().expect("a number"));
                while let Some((at, _)) = verifier.due(now) {
                    assert_eq!(at, key(0));
                    put(now, &mut verifier, &mut log);
                }
            } else {
                let mut respond = |number, code| {
                    verifier.on_response(now, Token::new(Issuer::Partition, number), code, &mut decided);
                };
                match step {
                    "ok" => respond(sent, ErrorCode::None),
                    "late" => respond(sent - 1, ErrorCode::None),
                    "busy" => respond(sent, ErrorCode::ConcurrentTransactions),
                    "no" => respond(sent, ErrorCode::NotCoordinator),
                    "marker" => verifier.on_marker_written(key(0), ProducerEpoch(1), &mut decided),
                    "gone" => {
                        verifier.on_resigned(key(0).partition, ErrorCode::NotLeaderOrFollower, &mut decided);
                    }
                    "open" => verifier.on_opened(key(0)),
                    _ => panic!("{step} is no step"),
                }
            }
            for (item, code) in decided {
                match code {
                    ErrorCode::None => write!(log, "{item} ").expect("writing to a String cannot fail"),
                    code => write!(log, "{item}={code:?} ").expect("writing to a String cannot fail"),
                }
            }
            verifier.check();
        }
        log.trim_end().to_owned()
    }

    #[test]
    fn writes_of_a_producer_share_one_verification_in_order() {
        assert_eq!(run(true, "0:0 0:1 0:2 ok open 0:3 ok"), "? 0:0 0:1 0:2 ? 0:3");
    }

    #[test]
    fn marker_rejects_pending_writes_despite_a_late_verification() {
        assert_eq!(run(true, "0:0 marker ok"), "? 0:0=InvalidTxnState");
        assert_eq!(run(true, "0:0 marker 0:0 late ok"), "? 0:0=InvalidTxnState ? 0:0");
    }

    #[test]
    fn marker_of_the_previous_transaction_keeps_pending_writes() {
        assert_eq!(run(true, "1:0 marker ok"), "? 1:0");
        assert_eq!(run(false, "2:0 marker ok"), "? 2:0");
        assert_eq!(run(false, "1:0 marker ok"), "? 1:0=InvalidTxnState", "older producers keep their epoch");
    }

    #[test]
    fn later_sequences_are_out_of_order_until_a_batch_that_failed_verification_is_retried() {
        let rejected = "? 0:0=NotCoordinator ? 0:1=OutOfOrderSequenceNumber ? 0:0 0:1";
        assert_eq!(run(false, "0:0 no 0:1 ok 0:0 0:1 ok"), rejected);
        assert_eq!(run(false, "0:1 0:0 ok"), "? 0:1=OutOfOrderSequenceNumber 0:0");
    }

    #[test]
    fn newer_producer_epoch_fences_pending_writes() {
        assert_eq!(
            run(true, "1:4 2:0 1:5 late ok"),
            "? ? 1:4=InvalidProducerEpoch 1:5=InvalidProducerEpoch 2:0"
        );
        assert_eq!(run(true, "9:0 no 1:0 ok"), "? 9:0=NotCoordinator ? 1:0", "a rejected epoch does not");
    }

    #[test]
    fn concurrent_transactions_is_retried_until_the_timeout() {
        assert_eq!(run(true, "0:0 busy 0:1 +19 +1 ok"), "? ? 0:0 0:1");
        assert_eq!(run(true, "0:0 busy +20 busy +20 busy +20 busy"), "? ? ? ? 0:0=ConcurrentTransactions");
        assert_eq!(run(false, "0:0 busy"), "? 0:0=ConcurrentTransactions");
        assert_eq!(run(true, "0:0 busy marker +20 0:1 ok"), "? ? 0:0 0:1");
    }

    #[test]
    fn leader_change_rejects_pending_writes() {
        assert_eq!(run(true, "0:0 0:1 gone ok"), "? 0:0=NotLeaderOrFollower 0:1=NotLeaderOrFollower");
    }

    #[test]
    fn idle_verification_queues_are_bounded() {
        let mut verifier = TxnVerifier::new(VerificationTimeout { backoff_ms: 1, wait_ms_max: 1 });
        for partition in 0..3_000 {
            let mut decided = Vec::new();
            let token = Token::new(Issuer::Partition, partition as u64);
            assert!(verifier.enqueue(key(partition), ProducerEpoch(0), 0, (), &mut decided));
            verifier.on_request_sent(
                Mono(0),
                key(partition),
                token,
                &AddPartitionsToTxnTransaction::default(),
            );
            verifier.on_response(Mono(0), token, ErrorCode::NotCoordinator, &mut decided);
            assert_eq!(decided.len(), 1);
        }
        assert_eq!(verifier.queues.len(), IDLE_MAX);
    }
}
