//! The web console, which the admin listener serves under `/console/`.
//!
//! It reads and changes the cluster through the Kafka protocol as the signed-in user, so that ACLs hold and the whole
//! cluster is visible.

pub mod access;
pub mod call;
pub mod kafka;
