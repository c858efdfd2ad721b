//! What producers and readers of a life have done and seen: its history, and what groups have to have committed.

use std::collections::{BTreeMap, BTreeSet};

use history::{Event, Value};
use protocol::ErrorCode;

use crate::payload::value_of;

/// See the module's comment.
#[derive(Default)]
pub struct Notes {
    pub events: Vec<Event>,
    /// Transactions that have written something.
    pub transactions: u32,
    pub commits: u32,
    /// Producers that were told that a newer one has their place.
    pub fenced: u32,
    /// For each producer the transactions that it has committed an offset in, if they were committed themselves. The offset is the transaction.
    offsets: BTreeMap<u32, Vec<u32>>,
    next_value: Value,
}

impl Notes {
    /// A transaction begins.
    pub fn begin(&mut self) -> u32 {
        self.transactions += 1;
        self.transactions
    }

    /// A number for a record.
    pub fn next_value(&mut self) -> Value {
        self.next_value += 1;
        self.next_value
    }

    /// A group has taken an offset of a transaction.
    pub fn has_offset(&mut self, producer: u32, transaction: u32) {
        self.offsets.entry(producer).or_default().push(transaction);
    }

    /// What a producer's group has to have committed, now that everything is read: the offset of its last transaction that holds.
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

/// What producers know of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Partitions are added before they are written to, and an epoch lasts for many transactions. What comes late can harm the next one: who does
    /// not hear an answer takes his id anew.
    First,
    /// KIP-890: writing adds the partition, and each end brings a new epoch.
    Second,
}

/// What an answer asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Good,
    /// To ask again a little later.
    Again,
    /// Another one has ended the transaction, or it cannot go on.
    Over,
}

/// Panics where no producer should ever be told that.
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

/// The error of a number on the wire.
pub fn code(code: i16) -> ErrorCode {
    ErrorCode::try_from(code).expect("a known error")
}

/// The number that a record was given.
pub fn number_of(value: &[u8]) -> Value {
    let number = Value::from_be_bytes(*value.first_chunk().expect("a number was written"));
    assert_eq!(value_of(number, value.len() - 8), value, "the record is as it was sent");
    number
}
