//! Tests of a partition's log and its files. Those that measure memory are programs of their own.

mod archives;
mod boot;
mod clean;
mod crash;
mod create;
mod file_handle;
mod format;
mod future;
mod gaps;
mod garbage;
mod headers;
mod log;
mod quick_open;
mod recovery;
mod remote;
mod repair;
mod resend;
mod retention;
mod rollback;
mod script;
#[path = "../support/mod.rs"]
mod support;
mod tiered;
mod transactions;
