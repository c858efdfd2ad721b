//! Decides where a machine's threads, interrupts and queues go. The broker pins its shards by [`cpus`], the
//! appliance applies a [`plan`], and `corelog doctor` compares a host with it.
//!
//! Invariant: only `sysfs` performs I/O, and it only reads.

pub mod cpus;
pub mod machine;
pub mod plan;
mod queues;
pub mod split;
pub mod sysfs;
#[cfg(test)]
mod tests;
pub mod threads;
