//! Tests of the quorum shard: raft, log, controller and snapshots on one directory.

mod dynamic_configs;
mod elections;
mod feature_levels;
mod files;
mod hostile;
mod log;
mod replicas;
mod tiered;
