//! Tests of the event loops on a real host. Those that count what the whole process uses are programs of their own.

mod chaos;
mod counts;
mod fallback;
mod files;
#[path = "../support/mod.rs"]
mod support;
