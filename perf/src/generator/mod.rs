//! The load generator: one thread that speaks the raw protocol over non-blocking sockets. Requests are
//! encoded once and patched. At a fixed rate, latency counts from the time a request was due.

pub mod end_to_end;
pub mod endpoint;
pub mod fetch;
pub mod outcome;
pub mod pipe;
pub mod produce;
pub mod template;
