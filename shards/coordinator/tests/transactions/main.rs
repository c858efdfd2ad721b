//! Tests the transaction coordinator's outputs for scripts of requests, writes, markers and elapsed time.

mod end_txn;
mod events;
mod overview;
mod producers;
mod records;
mod rollback;
mod script;
#[path = "../groups/short.rs"]
mod short;
mod simulation;
mod timeouts;
