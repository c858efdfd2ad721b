//! Tests record batches and compression codecs on Kafka's output and on malformed input.

mod batches;
mod borderline;
mod compress;
mod golden;
mod legacy;
mod validate;
mod verdicts;
mod walk;
