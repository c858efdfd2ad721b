//! Measures the cost of a request in the shard's events and effects, without sockets and files.
//!
//! `cargo run --release -p benches --bin pattern` prints the costs; `tests/counts.rs` enforces their budgets.

pub mod allocations;
pub mod callgrind;
pub mod counted_turn;
pub mod harness;
pub mod profile;
