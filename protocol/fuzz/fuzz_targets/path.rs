//! Fuzzes certification path validation with a peer's certificates, a trust anchor and CRLs.
#![no_main]

mod tls_parsers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tls_parsers::checks::path(bytes));
