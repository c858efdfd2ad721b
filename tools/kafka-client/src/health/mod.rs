//! The health of a cluster as a client sees it, for `cluster status`, the console and rolling restarts.

pub mod balancing;
pub mod broker_configs;
pub mod brokers;
pub mod partitions;
pub mod problems;
pub mod quorum;
pub mod report;
pub mod software;
pub mod status;
