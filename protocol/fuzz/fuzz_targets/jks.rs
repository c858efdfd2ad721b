//! Fuzzes the parser of JKS key stores and trust stores.
#![no_main]

mod tls_parsers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tls_parsers::checks::jks(bytes));
