//! A certificate's subject in DER.
#![no_main]

mod tls_parsers;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tls_parsers::checks::subject(bytes));
