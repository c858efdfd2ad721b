//! The remote store through its requests: on folders, on a loopback mock of the three clouds, and on
//! SeaweedFS.
//!
//! Every client gets a loopback endpoint and static keys, so none asks for instance metadata.

mod buckets;
mod config;
mod corruption;
mod isolation;
mod layouts;
mod mock;
mod reading;
mod rig;
mod seaweedfs;
mod trouble;
