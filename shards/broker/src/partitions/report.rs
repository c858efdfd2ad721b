//! The reports and the invariants that need more than the table.

use protocol::Mono;

use super::Partitions;
use super::cx::Cx;
use super::table::sizes;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::partition::LogSize;
use crate::metrics::{ScrubCounts, TailCounts};
use crate::report::{CleanerReport, OngoingStall, RemoteReadsReport};

impl Partitions {
    /// The sizes of the given partitions, or of all, with their future replicas.
    pub fn sizes(&mut self, cx: &mut Cx<'_>, wanted: Option<&[PartitionKey]>) -> Vec<LogSize> {
        match wanted {
            // Sizes depend on no config.
            Some(_) if self.table.stale.is_empty() => {}
            Some(keys) => keys.iter().for_each(|key| self.maybe_refresh(cx, *key)),
            None => self.refresh_all(cx),
        }
        sizes::sizes(&self.table, cx.node, wanted, self.tasks.moves.future_sizes())
    }

    /// What requests for these partitions may be waiting for.
    #[must_use]
    pub fn ongoing_stalls(&self, core: CoreId, keys: &[PartitionKey], now: Mono) -> Vec<OngoingStall> {
        self.table.ongoing_stalls(core, keys, now, |key| self.path.transactions.unverified_since(key))
    }

    /// The log cleaner's statistics for this shard.
    #[must_use]
    pub fn cleaner(&self) -> CleanerReport {
        self.tasks.cleaner.report
    }

    #[must_use]
    pub fn scrub_counts(&self) -> ScrubCounts {
        self.tasks.scrubber.counts()
    }

    #[must_use]
    pub fn tail_counts(&self) -> TailCounts {
        self.path.tail.counts()
    }

    #[must_use]
    pub fn report_remote_reads(&self) -> RemoteReadsReport {
        self.tasks.remote_reads.report()
    }

    /// Panics at the first violated invariant. The simulator calls it after every turn.
    pub fn check(&self) {
        self.table.check();
        self.path.transactions.check();
        self.path.tail.check();
        self.tasks.cleaner.check(&self.table);
        self.lifecycle.check(&self.table);
    }
}
