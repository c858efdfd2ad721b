//! The remote store through its requests: on folders, on a loopback mock of the three clouds, and on
//! SeaweedFS.
//!
//! Every client gets a loopback endpoint, and static keys or an issuer on loopback. None sees the process's
//! variables, so none asks a cloud's instance metadata.

mod buckets;
mod config;
mod connections;
mod corruption;
mod isolation;
mod issuers;
mod layouts;
mod mock;
mod reading;
mod responses;
mod rig;
mod seaweedfs;
mod trouble;
