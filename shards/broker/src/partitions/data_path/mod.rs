//! What requests do to open logs: appends, reads, searches, transactions and replication, with the file work
//! and the failures that follow from them.
//!
//! Most of it needs no state beside the table, and is plain functions. Nothing here knows a task or the
//! lifecycle: it raises a `Notice` instead.

pub(super) mod appends;
pub(super) mod early;
pub(super) mod failures;
pub(super) mod file_work;
pub(super) mod following;
pub mod held;
pub(super) mod leading;
mod reads;
mod recall;
pub mod remote_index;
pub(super) mod searches;
mod transactions;
pub mod verifications;

use super::partition::tail::Tail;
use crate::node::Identity;
use recall::Recalls;
use searches::Searches;
use transactions::Transactions;

pub(super) struct DataPath {
    pub transactions: Transactions,
    pub searches: Searches,
    pub recalls: Recalls,
    pub tail: Tail,
}

impl DataPath {
    pub fn new(identity: &Identity) -> Self {
        Self {
            transactions: Transactions::new(identity),
            searches: Searches::default(),
            recalls: Recalls::default(),
            tail: Tail::new(identity.tail_size_max / u64::from(identity.shards.max(1))),
        }
    }
}
