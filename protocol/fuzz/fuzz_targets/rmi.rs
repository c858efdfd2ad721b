//! Fuzzes the JMX port's parser of RMI calls and Java serialization.
#![no_main]
#![allow(dead_code, reason = "the included files also serve the port")]

#[path = "../../../src/admin/rmi/call.rs"]
mod call;
#[path = "../../../src/admin/rmi/checks.rs"]
mod checks;
#[path = "../../../src/admin/rmi/query.rs"]
mod query;
#[path = "../../../src/admin/rmi/reader.rs"]
mod reader;
#[path = "../../../src/admin/rmi/writer.rs"]
mod writer;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| checks::messages(bytes));
