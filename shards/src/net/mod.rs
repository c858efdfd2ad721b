//! Connections: accepting and opening them, their input and output, their transport, and TLS.

pub mod acceptor;
pub mod close_log;
pub mod conn;
pub mod connection_quotas;
pub mod dialer;
pub mod handshakes;
mod hosts;
pub mod input;
pub mod limits;
pub mod links;
pub mod listeners;
pub mod load;
pub mod names;
pub mod output;
pub mod rates;
mod renewal;
pub mod schedule;
pub mod sockets;
pub mod stores;
pub mod table;
pub mod timing;
pub mod transport;
