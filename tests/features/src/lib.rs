//! This crate has no code. Cargo chooses the features of a dependency from the crates that a command selects,
//! so `cargo test -p broker` would build other variants than `tests/run` does, and then all our crates again.
//! As a dev-dependency, this crate asks for the features that the rest of the workspace would add.
