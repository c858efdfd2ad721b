//! Connections: accepting and opening them, their two sides, their transport, and TLS.

pub mod sockets;
pub mod table;
pub mod names;
pub mod rates;
pub mod connection_quotas;
pub mod acceptor;
pub mod conn;
pub mod dialer;
pub mod handshakes;
pub mod input;
pub mod limits;
pub mod listeners;
pub mod output;
mod renewal;
pub mod stores;
pub mod transport;
