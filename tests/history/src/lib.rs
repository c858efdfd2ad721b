//! Checks a client history of records and transactions against Kafka's guarantees.
//!
//! A history lists events in order. A request is recorded before it is sent and a response after it arrives,
//! so no event is caused by a later event. The recorder, a real client or the simulator, gives each record a
//! unique number. `check` uses only the events.
//!
//! Not a violation, by Kafka's rules:
//! - records of concurrent transactions interleave in a partition;
//! - a write or commit without a response may or may not take effect;
//! - a group member rewinds after a rebalance, so only consumers with manual assignment belong in a history.

#![forbid(unsafe_code)]

mod check;
pub mod on_off;
pub mod share;
#[cfg(test)]
mod tests;

pub use check::{Violation, check};

/// The number of a record, different for each.
pub type Value = u64;

/// The result that an EndTxn requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Commit,
    Abort,
}

/// One thing a client did or saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A record is about to be sent. A producer's records are idempotent: each is there at most once, in the
    /// order of these events.
    Write { value: Value, partition: u32, producer: u32, transaction: Option<u32> },
    /// A write was acknowledged at this offset.
    Written { value: Value, offset: i64 },
    /// The producer is about to send EndTxn.
    End { transaction: u32, decision: Decision },
    /// The EndTxn succeeded.
    Ended { transaction: u32, decision: Decision },
    /// The next offsets and values that a `read_committed` consumer fetched.
    Read { reader: u32, partition: u32, records: Vec<(i64, Value)> },
    /// All committed records of a partition, when every transaction has come to an end.
    Drained { partition: u32, records: Vec<(i64, Value)> },
}
