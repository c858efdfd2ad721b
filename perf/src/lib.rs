//! Measures Corelog against Apache Kafka, and against a bare server that gives the machine's upper bound.
//!
//! `measurements` has the commands. They start servers with `rig` and load them with `generator`.

pub mod clock;
pub mod generator;
pub mod measurements;
pub mod rig;
pub mod sys;
