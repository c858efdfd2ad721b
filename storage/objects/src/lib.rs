//! The remote store of tiered storage: performs the requests of `storage::store` on objects in S3, Google
//! Cloud Storage, Azure or a folder, in the layout of Aiven's plugin or of Kafka's `LocalTieredStorage`.
//!
//! [`Config`] is read from `server.properties`; a [`Store`] runs on threads of its own, and submitting a
//! request never blocks. Knows nothing of leaders, retention or the metadata topic.
//!
//! Invariants:
//! - Everything that comes from a store is checked before it is used, and no allocation is larger than the
//!   object that fills it or the segment that the metadata describes.
//! - No key, token or signature reaches a log message or an error.

mod admission;
mod audit;
mod backend;
mod buffer;
mod cache;
mod config;
mod copy;
mod failure;
mod layout;
mod load;
mod manifest;
mod monitor;
mod options;
mod quota;
mod read;
mod read_ahead;
mod rsa;
mod run;
mod slices;
mod store;
mod transform;

pub use audit::{Audit, Expected};
pub use config::{AIVEN_CLASS, Config, LOCAL_CLASS, Limits};
pub use copy::ChargeRead;
pub use monitor::{Log, Metrics, Operation, OperationMetrics};
pub use store::{Host, Store};

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ignores lock poisoning: a panic aborts a node, so only a test can see a poisoned lock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
