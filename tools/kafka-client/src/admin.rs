//! The admin calls that several tools share, modelled on Kafka's admin client.

pub mod acls;
pub mod batches;
pub mod configs;
pub mod groups;
pub mod offsets;
pub mod quorum;
pub mod quotas;
pub mod reassignment_plan;
pub mod replicas;
pub mod reset;
pub mod scram;
pub mod share_groups;
pub mod streams_groups;
pub mod topics;
pub mod transactions;

use crate::cluster::checked;
use crate::failure::Exception;
use client::Error;
use protocol::ErrorCode;

/// Checks the error code of one entry in a response. A wrong or unavailable controller or coordinator becomes
/// the outer error, which `Cluster::call` retries. Any other error is for the caller.
pub fn entry_result(code: i16, message: Option<&str>) -> Result<Result<(), Exception>, Error> {
    match ErrorCode::try_from(code) {
        Ok(
            ErrorCode::NotController
            | ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress,
        ) => checked(code, message).map(Ok),
        Ok(ErrorCode::None) => Ok(Ok(())),
        _ => Ok(Err(Exception::of_code(code, message))),
    }
}
