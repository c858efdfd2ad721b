//! The smallest coordinator: it keeps numbers, and has them in the log of one partition.
//!
//! Knows no partition, no core and no connection. What it needs of its host is what every coordinator needs: that batches are
//! appended for it, that it hears what becomes of them, and that it is loaded from the log before it is asked anything.

use std::collections::{BTreeMap, VecDeque};

use broker::messages::partition::PartitionChange;
use protocol::Offset;

/// Numbers that are appended and not committed yet.
pub struct Parked<A> {
    /// The end of the log behind them.
    pub end: Offset,
    /// The numbers, one a record.
    pub numbers: Vec<u64>,
    /// Whom the answer is for.
    pub asker: A,
}

/// What becomes of numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// They are kept; the first lies there.
    Kept(Offset),
    /// They are not in the log, and never will be.
    Refused,
    /// Whoever leads next decides.
    Unknown,
}

/// See the module's comment.
pub struct Coordinator<A> {
    /// What is committed, by offset.
    pub numbers: BTreeMap<i64, u64>,
    parked: VecDeque<Parked<A>>,
}

impl<A> Default for Coordinator<A> {
    fn default() -> Self {
        Self { numbers: BTreeMap::new(), parked: VecDeque::new() }
    }
}

impl<A> Coordinator<A> {
    /// Numbers were appended: the answer waits until they are committed.
    pub fn park(&mut self, parked: Parked<A>) {
        self.parked.push_back(parked);
    }

    /// Something has become of the partition, and so of those who wait.
    pub fn changed(&mut self, change: PartitionChange, mut answer: impl FnMut(A, Fate)) {
        match change {
            PartitionChange::BecameLeader { .. } => {}
            PartitionChange::Committed(upto) => {
                while let Some(Parked { end, numbers, asker }) = self.parked.pop_front_if(|p| p.end <= upto) {
                    let base = end.0 - numbers.len() as i64;
                    self.numbers.extend((base..).zip(numbers));
                    answer(asker, Fate::Kept(Offset(base)));
                }
            }
            PartitionChange::RolledBack(from) => {
                while let Some(parked) = self.parked.pop_back_if(|parked| parked.end > from) {
                    answer(parked.asker, Fate::Refused);
                }
            }
            PartitionChange::Resigned => {
                std::mem::take(self)
                    .parked
                    .into_iter()
                    .for_each(|parked| answer(parked.asker, Fate::Unknown));
            }
        }
    }
}
