//! The history of a run's producers and consumers, and the offsets that groups must have committed.

use std::collections::{BTreeMap, BTreeSet};

use history::{Event, Value};
use protocol::ErrorCode;

use crate::payload::value_of;

#[derive(Default)]
pub struct Notes {
    pub events: Vec<Event>,
    /// The number of transactions started.
    pub transactions: u32,
    pub commits: u32,
    /// The number of fenced producers.
    pub fenced: u32,
    /// For each producer, the transactions that include an offset commit. The offset is the transaction's
    /// number.
    offsets: BTreeMap<u32, Vec<u32>>,
    next_value: Value,
}

impl Notes {
    /// Allocates the number of a new transaction.
    pub fn begin(&mut self) -> u32 {
        self.transactions += 1;
        self.transactions
    }

    /// Allocates a unique record value.
    pub fn next_value(&mut self) -> Value {
        self.next_value += 1;
        self.next_value
    }

    /// Records a successful TxnOffsetCommit.
    pub fn has_offset(&mut self, producer: u32, transaction: u32) {
        self.offsets.entry(producer).or_default().push(transaction);
    }

    /// The offset that a producer's group must have at the end: that of the last committed transaction.
    pub fn offset_of(&self, producer: u32) -> Option<i64> {
        let mut holding = BTreeSet::new();
        let mut of = BTreeMap::new();
        for event in &self.events {
            match event {
                Event::Write { value, transaction, .. } => drop(of.insert(*value, *transaction)),
                Event::Drained { records, .. } => {
                    holding.extend(records.iter().filter_map(|(_, value)| *of.get(value)?));
                }
                _ => {}
            }
        }
        let offsets = self.offsets.get(&producer)?;
        offsets.iter().rev().find(|transaction| holding.contains(*transaction)).map(|last| i64::from(*last))
    }
}

/// A producer's transaction protocol version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Partitions are added explicitly, and an epoch spans many transactions. A late request can corrupt the
    /// next transaction, so a producer that misses a response repeats InitProducerId.
    First,
    /// KIP-890: Produce adds the partition implicitly, and every EndTxn bumps the producer epoch.
    Second,
}

/// How a producer handles an error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Good,
    /// Retry after a backoff.
    Again,
    /// The transaction was ended by another party, or cannot continue.
    Over,
}

/// Panics on a code that no producer should get.
pub fn judge(code: ErrorCode) -> Verdict {
    match code {
        ErrorCode::None => Verdict::Good,
        ErrorCode::ConcurrentTransactions
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::KafkaStorageError
        | ErrorCode::NotCoordinator
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotLeaderOrFollower
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnknownTopicOrPartition => Verdict::Again,
        ErrorCode::InvalidProducerEpoch
        | ErrorCode::InvalidProducerIdMapping
        | ErrorCode::InvalidTxnState
        | ErrorCode::OutOfOrderSequenceNumber
        | ErrorCode::ProducerFenced
        | ErrorCode::TransactionAbortable => Verdict::Over,
        _ => panic!("{code:?} is no answer for a producer"),
    }
}

/// Decodes an error code.
pub fn code(code: i16) -> ErrorCode {
    ErrorCode::try_from(code).expect("a known error")
}

/// Decodes a record's number, and checks that its value is intact.
pub fn number_of(value: &[u8]) -> Value {
    let number = Value::from_be_bytes(*value.first_chunk().expect("a number was written"));
    assert_eq!(value_of(number, value.len() - 8), value, "the record is as it was sent");
    number
}
