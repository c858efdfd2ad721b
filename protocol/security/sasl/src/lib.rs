//! Authentication without I/O: SASL mechanisms for both ends, JAAS, and the settings that choose them.
//!
//! Nodes and tools share this crate. It knows no Kafka request, socket or clock.
//!
//! Invariants:
//! - no input can make it panic;
//! - no error text and no `Debug` output contains a password or a key.

#![forbid(unsafe_code)]

pub mod jaas;
pub mod pattern;
pub mod sasl;
pub mod secret;
pub mod token;
