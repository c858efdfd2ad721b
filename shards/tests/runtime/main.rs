//! Tests of the event loops on a real host. Those that measure the whole process are programs of their own.

mod chaos;
mod counts;
mod fallback;
mod files;
mod handshakes;
#[path = "../support/mod.rs"]
mod support;
