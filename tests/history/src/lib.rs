//! Whether what clients saw of records and transactions can have been right.
//!
//! A history is a list of events in the order in which they happened: what a client asks is put down before it is sent, and
//! what it hears after it has come. So no event can have been caused by a later one. Whoever keeps the list, real clients or
//! a simulator, gives every record a number of its own. `check` knows no broker; it holds the events against one another.
//!
//! Not a violation, by Kafka's rules:
//! - records of transactions that are open at the same time lie mixed in a partition;
//! - a write that was never answered may be there or not, and so may a transaction whose commit was not;
//! - a consumer in a group goes back after a rebalance: only readers that choose their partitions themselves belong here.

#![forbid(unsafe_code)]

mod check;
pub mod share;
#[cfg(test)]
mod tests;

pub use check::{Violation, check};

/// The number of a record, different for each.
pub type Value = u64;

/// What becomes of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Commit,
    Abort,
}

/// One thing a client did or saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A record is about to be sent. A producer's records are idempotent: each is there at most once, in the order of these
    /// events.
    Write { value: Value, partition: u32, producer: u32, transaction: Option<u32> },
    /// A write was answered with its offset.
    Written { value: Value, offset: i64 },
    /// An end of a transaction is about to be asked for, by its producer.
    End { transaction: u32, decision: Decision },
    /// The answer to that was good.
    Ended { transaction: u32, decision: Decision },
    /// What a reader of committed records got next of a partition, offsets and values.
    Read { reader: u32, partition: u32, records: Vec<(i64, Value)> },
    /// All committed records of a partition, when every transaction has come to an end.
    Drained { partition: u32, records: Vec<(i64, Value)> },
}
