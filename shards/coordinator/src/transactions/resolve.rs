//! Resolves transactions that are open in partition logs. A leader requests this when it opens a log, since a
//! power loss may have dropped its marker, or the coordinator's record of the partition.
//!
//! An uncertain outcome counts as aborted, so that consumers never read uncommitted data. With
//! `transaction.version` 2 each transaction has its own epoch, so the last outcome is certain. Older
//! producers keep their epoch, and the open transaction may be newer than the last completed one.

use protocol::{Map, ProducerId};

use super::Transactions;
use super::state::{State, Transaction};
use crate::messages::{OpenTransaction, Resolution};

impl Transactions {
    pub(super) fn resolve(&self, open: &[OpenTransaction]) -> Vec<Option<Resolution>> {
        let mut requested: Map<ProducerId, Vec<usize>> = Map::default();
        for (position, transaction) in open.iter().enumerate() {
            requested.entry(transaction.producer_id).or_default().push(position);
        }
        let mut resolutions = vec![None; open.len()];
        for held in self.held.values() {
            for position in requested.get(&held.producer_id).into_iter().flatten() {
                resolutions[*position] = Some(held.resolution_of(&open[*position]));
            }
        }
        resolutions
    }
}

impl Transaction {
    fn resolution_of(&self, open: &OpenTransaction) -> Resolution {
        let is_newest = open.producer_epoch == self.producer_epoch;
        let is_before = i32::from(open.producer_epoch.0) + 1 == i32::from(self.producer_epoch.0);
        let has_partition = self.has(&open.topic, open.partition);
        match self.state {
            State::Ongoing if is_newest && has_partition => Resolution::Open,
            State::PrepareCommit | State::PrepareAbort if (is_newest || is_before) && has_partition => {
                Resolution::Open
            }
            State::PrepareCommit | State::CompleteCommit if is_before && self.version >= 2 => {
                Resolution::Committed
            }
            // The coordinator has lost the record that added the partition to the transaction. Unless fenced,
            // the producer would add it again and commit without its earlier records there.
            State::Ongoing | State::Empty if is_newest => Resolution::Fenced,
            _ if is_newest && self.version >= 2 => Resolution::Fenced,
            _ => Resolution::Aborted,
        }
    }
}
