//! Tests that treat every message alike: Kafka's own encodings, captured traffic, random and hostile bytes.
//! `tests/differential` compares them with a second implementation.
//!
//! The messages come from `protocol::for_each_message`, and the crate `bodies` generates random bodies from
//! `protocol/schema`. The golden bytes were written by Kafka.

mod allocation;
mod debug;
mod entries;
mod frames;
mod framing;
mod golden;
mod hostile;
mod hot;
mod random;

use std::fs;
use std::io::Read;
use std::path::Path;

/// Reads and decompresses a file of `tests/data`.
fn data(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name);
    let mut text = String::new();
    flate2::read::GzDecoder::new(fs::File::open(path).unwrap()).read_to_string(&mut text).unwrap();
    text
}

fn unhex(text: &str) -> Vec<u8> {
    assert_eq!(text.len() % 2, 0);
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
