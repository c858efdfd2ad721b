//! Fuzzes the parsers of JAAS entries and JAAS files.
#![no_main]

#[allow(dead_code, reason = "each target uses one check")]
#[path = "../../security/sasl/tests/properties/checks.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| checks::jaas(bytes));
