//! Fuzzes `ssl.principal.mapping.rules` and the certificate subject that they are applied to.
#![no_main]

mod tls_parsers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tls_parsers::checks::rules(bytes));
