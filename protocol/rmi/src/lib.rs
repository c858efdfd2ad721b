//! The codec of Java RMI and Java serialization, for the JMX port and for the JMX client of `migrate check`.
//! It parses into plain values, and no input can make it panic.

#![forbid(unsafe_code)]

pub mod call;
pub mod checks;
pub mod query;
pub mod reader;
pub mod writer;
