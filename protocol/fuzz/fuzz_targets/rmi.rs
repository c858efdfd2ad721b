//! Fuzzes the JMX port's parser of RMI calls and Java serialization.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rmi::checks::messages(bytes));
