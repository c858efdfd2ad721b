//! Warnings about input that a tool accepts but does not use as the user may expect.
//!
//! They go to standard error, so the output that programs read stays Kafka's.

use crate::help;
use std::io::Write as _;

pub fn warn(text: &str) {
    #[cfg(test)]
    PRINTED.with_borrow_mut(|printed| *printed += &format!("{text}\n"));
    // A closed standard error must not fail the command.
    let _ = std::io::stderr().write_all(format!("Warning: {text}\n").as_bytes());
}

/// A sentence that names the closest of `known`, with a space before it, or nothing.
pub fn did_you_mean<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    help::nearest(word, known).map(|name| format!(" Did you mean {name}?")).unwrap_or_default()
}

#[cfg(test)]
thread_local!(static PRINTED: std::cell::RefCell<String> = const { std::cell::RefCell::new(String::new()) });

/// The warnings of this thread since the last call, one per line.
#[cfg(test)]
pub fn take() -> String {
    PRINTED.take()
}
