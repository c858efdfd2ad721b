//! The commands that run a node.

pub mod container;
pub mod strimzi;
