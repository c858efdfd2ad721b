//! Transactional ids as their host sees them: scripts of requests, writes, markers and time, and all that comes out.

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
