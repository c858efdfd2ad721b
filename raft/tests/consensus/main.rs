//! Tests of KRaft: scripts on one node, a simulated quorum, and the bytes that Kafka writes.

mod cluster;
mod kafka_bytes;
mod roles;
mod script;
mod total;
mod voters;
mod wire;
mod world;
