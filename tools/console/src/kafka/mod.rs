//! The routes that read or change the cluster through the Kafka protocol.

use crate::access::Access;
use crate::call::{Call, Failure, Reply};

/// What is kept for one user between calls.
#[derive(Debug, Default)]
pub struct State {}

/// Blocks until the cluster has responded.
pub fn handle(call: &Call, _access: &mut Access) -> Result<Reply, Failure> {
    Err(Failure::not_found(format!("There is no route {}.", call.path.join("/"))))
}
