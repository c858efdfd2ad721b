//! Fuzzes the PLAIN and SCRAM messages that the client and the server receive.
#![no_main]

#[allow(dead_code, reason = "each target uses one check")]
#[path = "../../security/sasl/tests/properties/checks.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| checks::sasl(bytes));
