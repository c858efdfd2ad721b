//! Fuzzes the formatting of a certificate's DER-encoded subject.
#![no_main]

mod tls_parsers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tls_parsers::checks::subject(bytes));
