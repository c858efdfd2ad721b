//! The JSON under `/console/api/`: its routes, and a type for each request and response. The node, its peers
//! and `corelog slow-requests` share these types, and a test generates the page's `web/types/` from them.
//!
//! - A GET takes its request as query parameters. A POST takes it as a JSON body, and needs the session's
//!   token in `X-CSRF-Token`.
//! - Times are milliseconds since 1970. Offsets are decimal strings. Sizes, counts and rates are numbers.
//! - A request that fails as a whole gets an `ErrorResponse`. A part that fails leaves `null` in its place
//!   and an entry in `warnings`, or an `error` in its row.
//! - A response about the cluster may be a second old, and up to five on a large cluster. Records, previews
//!   and `maintenance` are never cached, and a change drops what is.
//!
//! Only what another node or a command reads derives `Deserialize`, which is slow to compile. The writer may
//! run another release, so a missing field has its default. A route validates each field of its request
//! itself, to tell the user which one is wrong: as a `Field`, or else the request's type exists only for the
//! page.

pub mod access;
pub mod balancer;
pub mod broker;
pub mod field;
pub mod groups;
pub mod latency;
pub mod lists;
pub mod maintenance;
pub mod node;
pub mod nodes;
pub mod overview;
pub mod permissions;
pub mod problems;
pub mod reassignments;
pub mod records;
pub mod routes;
pub mod schemas;
pub mod session;
#[cfg(test)]
mod tests;
pub mod topics;
pub mod transactions;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// The JSON of a response. Its keys are in alphabetical order, whatever the order of the fields.
pub fn to_json(response: &impl Serialize) -> Value {
    serde_json::to_value(response).expect("every map of the API has strings as its keys")
}

/// Tells a field that is `null` from one that is absent.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}
