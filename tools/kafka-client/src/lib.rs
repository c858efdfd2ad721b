//! A blocking Kafka client: admin calls, a producer, a consumer and a share consumer.
//!
//! The command-line tools, the console and `corelog bench` are built on it. It reads the Java client's
//! configs and reports errors as Java's exceptions. The crate `client` is the single connection under it.

pub mod address;
pub mod admin;
pub mod balance;
pub mod calendar;
pub mod client_config;
pub mod cluster;
pub mod consumer;
mod dial;
pub mod drain;
pub mod failure;
pub mod files;
pub mod hashed;
pub mod health;
pub mod json;
mod leaders;
mod node_connection;
pub mod pattern;
pub mod producer;
pub mod providers;
mod retention;
pub mod share_consumer;
pub mod signals;
pub mod sockets;
pub mod strays;
#[doc(hidden)]
pub mod stub;
pub mod warning;
