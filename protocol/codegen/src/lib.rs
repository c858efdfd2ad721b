//! Parses the tables in `protocol/schema`, for the code generator and for tests that generate messages.

pub mod names;
pub mod schema;
