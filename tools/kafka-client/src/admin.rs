//! Questions that several tools ask, as methods of `Cluster`: what Kafka's admin client has a call for.

pub mod acls;
pub mod configs;
pub mod groups;
pub mod offsets;
pub mod quorum;
pub mod quotas;
pub mod reassignment_plan;
pub mod replicas;
pub mod reset;
pub mod share_groups;
pub mod streams_groups;
pub mod topics;
pub mod transactions;

use crate::cluster::checked;
use crate::failure::Exception;
use client::Error;
use protocol::ErrorCode;

/// What a row of an answer says. An error is for the caller, unless it only says that somebody else is to be asked, or later.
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
