//! Turns the bytes of records into JSON.

pub mod internal;
pub mod numbers;
