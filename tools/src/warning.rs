//! Warnings about input that a tool accepts but does not use as the user may expect.
//!
//! They go to standard error, so the output that programs read stays Kafka's.

use crate::help;
use std::io::Write as _;

/// Prints one line. Control characters, which come from the user's text, are escaped.
pub fn warn(text: &str) {
    let escape = |c: char| if c.is_control() { c.escape_debug().to_string() } else { c.to_string() };
    let text: String = text.chars().map(escape).collect();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_one_line_without_control_characters() {
        warn("a\nb\u{1b}[2J \"c\"");
        assert_eq!(take(), "a\\nb\\u{1b}[2J \"c\"\n");
    }
}
