//! Connections: their two sides, their transport, and TLS.

pub mod conn;
pub mod handshakes;
pub mod input;
pub mod output;
pub mod stores;
pub mod transport;
