//! The mutable state that all cores of a node share. Each field is built on atomics, so that using it costs
//! no message and no lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use super::bucket::Bucket;
use super::kafka_followers::KafkaFollowers;
use super::moves::Loads;
use super::newest::Newest;
use super::old_clients::OldClients;
use super::owners::Owners;
use super::recovery_progress::RecoveryProgress;
use super::replica_counts::ReplicaCounts;
use super::retention_hold::RetentionHold;
use super::scrub::ScrubLimits;
use super::slow_broker::SlowBroker;
use crate::messages::idle::StaleCounts;
use crate::timing::stalls::StallRings;

pub struct Shared {
    /// The replication throttles, by `Side`.
    pub throttles: [Bucket; 3],
    /// `log.cleaner.io.max.bytes.per.second`
    pub cleaner_throttle: Bucket,
    pub scrub: ScrubLimits,
    pub retention_hold: RetentionHold,
    pub recovery: Arc<RecoveryProgress>,
    pub slow_broker: SlowBroker,
    pub metadata: Newest,
    pub owners: Owners,
    pub replica_counts: ReplicaCounts,
    /// Bytes of cold reads that all shards hold between disks and sockets.
    pub cold_bytes: Arc<AtomicU64>,
    /// Counts the bytes that pass through the page cache (`partitions/table/page_cache.rs`).
    pub page_cache_steps: Arc<AtomicU64>,
    pub fetch_sessions_count: Arc<AtomicUsize>,
    pub loads: Loads,
    pub stale_counts: StaleCounts,
    pub stalls: StallRings,
    pub old_clients: OldClients,
    pub kafka_followers: KafkaFollowers,
}

impl Shared {
    #[must_use]
    pub fn new(shards: u16, scrub: ScrubLimits, replica_counts: ReplicaCounts) -> Self {
        Self {
            throttles: Default::default(),
            cleaner_throttle: Bucket::default(),
            scrub,
            retention_hold: RetentionHold::default(),
            recovery: Arc::default(),
            slow_broker: SlowBroker::default(),
            metadata: Newest::default(),
            owners: Owners::new(shards),
            replica_counts,
            cold_bytes: Arc::default(),
            page_cache_steps: Arc::default(),
            fetch_sessions_count: Arc::default(),
            loads: Loads::new(shards),
            stale_counts: StaleCounts::new(shards),
            stalls: StallRings::new(shards),
            old_clients: OldClients::default(),
            kafka_followers: KafkaFollowers::default(),
        }
    }
}
