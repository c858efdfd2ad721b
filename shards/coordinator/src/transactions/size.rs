//! Estimates the work of a transaction coordinator's next event, in the entries of `crate::size`.

use super::state::Transaction;
use super::{Record, Request, Transactions};
use crate::size::{PARTITIONS_PER_ENTRY, sum_upto};

/// A scan of all transactional ids copies each, at most.
const SCANNED_IDS_PER_ENTRY: usize = 4;

impl Request {
    /// The partitions that the request itself names.
    #[must_use]
    pub fn items_count(&self) -> usize {
        match self {
            Self::AddPartitions(added) => added.topics.iter().map(|topic| topic.partitions.len()).sum(),
            Self::Resolve(open) => open.len(),
            Self::InitProducer(_)
            | Self::EndTransaction(_)
            | Self::DescribeTransaction(_)
            | Self::ListTransactions(_) => 0,
        }
    }
}

impl Record {
    /// The entries that replaying the record costs.
    #[must_use]
    pub fn entries_count(&self) -> usize {
        let Self::Transaction(_, value, _) = self;
        let topics = value.iter().flat_map(|value| value.transaction_partitions.iter().flatten());
        topics.map(|topic| 1 + topic.partition_ids.len() / PARTITIONS_PER_ENTRY).sum::<usize>().max(1)
    }
}

impl Transactions {
    /// The entries that the request reads or writes. The sum ends once it exceeds `count_max`.
    #[must_use]
    pub fn entries_count(&self, request: &Request, count_max: usize) -> usize {
        let held = || self.get(request.transactional_id()?);
        let copied_count = || held().map_or(0, |held| held.copied_entries_count(count_max));
        match request {
            Request::AddPartitions(added) => {
                let added_count = added.topics.len() + request.items_count() / PARTITIONS_PER_ENTRY;
                if added.verify_only { added_count } else { added_count + copied_count() }
            }
            Request::DescribeTransaction(_) => copied_count(),
            Request::InitProducer(_) | Request::EndTransaction(_) => {
                held().map_or(0, |held| held.marker_entries_count(count_max))
            }
            Request::ListTransactions(_) | Request::Resolve(_) => {
                request.items_count() + self.held.len() / SCANNED_IDS_PER_ENTRY
            }
        }
    }
}

impl Transaction {
    fn copied_entries_count(&self, count_max: usize) -> usize {
        sum_upto(count_max, self.partitions.values().map(|it| 1 + it.len() / PARTITIONS_PER_ENTRY))
    }

    /// What it costs to decide the transaction, and to emit its markers.
    pub(super) fn marker_entries_count(&self, count_max: usize) -> usize {
        sum_upto(count_max, self.partitions.values().map(|partitions| partitions.len()))
    }
}
