//! Warnings about input that a tool accepts but does not use as the user may expect.
//!
//! They go to standard error, so the output that programs read stays Kafka's. A node redirects them to
//! its log.

use crate::calendar;
use std::io::Write as _;
use std::sync::OnceLock;

/// What a message is about.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    Input,
    /// A failed connection or request, which the client may still retry.
    Cluster,
}

static SINK: OnceLock<fn(Subject, &str)> = OnceLock::new();

/// Passes the messages of all clients in this process to `sink`. Only the first call has an effect.
pub fn redirect(sink: fn(Subject, &str)) {
    SINK.get_or_init(|| sink);
}

/// Logs in the format of Kafka's client. A failed write to standard error is ignored.
pub(crate) fn log(level: &str, text: &str, class: &str) {
    if let Some(sink) = SINK.get() {
        return sink(Subject::Cluster, text);
    }
    let time = calendar::log_time(calendar::now());
    let _ = std::io::stderr().write_all(format!("[{time}] {level} {text} ({class})\n").as_bytes());
}

/// Prints one line. Control characters, which come from the user's text, are escaped.
pub fn warn(text: &str) {
    if let Some(sink) = SINK.get() {
        return sink(Subject::Input, text);
    }
    let escape = |c: char| if c.is_control() { c.escape_debug().to_string() } else { c.to_string() };
    let text: String = text.chars().map(escape).collect();
    PRINTED.with_borrow_mut(|printed| {
        if printed.len() + text.len() < PRINTED_SIZE_MAX {
            *printed += &format!("{text}\n");
        }
    });
    // A closed standard error must not fail the command.
    let _ = std::io::stderr().write_all(format!("Warning: {text}\n").as_bytes());
}

/// Returns ` Did you mean NAME?` with the closest name in `known`, or an empty string if none is close.
pub fn did_you_mean<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    nearest(word, known).map_or_default(|name| format!(" Did you mean {name}?"))
}

/// Bounds the copy of its warnings that a thread keeps for `take`.
const PRINTED_SIZE_MAX: usize = 8 << 10;

thread_local!(static PRINTED: std::cell::RefCell<String> = const { std::cell::RefCell::new(String::new()) });

/// The warnings of this thread since the last call, one per line. Tests of other crates call it too.
#[doc(hidden)]
#[must_use]
pub fn take() -> String {
    PRINTED.take()
}

/// The known name that `word` is most likely a typo or a part of, if any is close.
pub fn nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.trim_start_matches('-').to_ascii_lowercase();
    let edits_max = (word.len() / 3).clamp(1, 3);
    let ranked = known.into_iter().filter_map(|name| {
        let bare = name.trim_start_matches('-').to_ascii_lowercase();
        let edits = edit_distance(&word, &bare);
        let is_part = word.len() >= 3 && bare.contains(&word);
        (edits <= edits_max.min(bare.len().saturating_sub(1)) || is_part).then_some((edits, name))
    });
    ranked.min_by_key(|(edits, _)| *edits).map(|(_, name)| name)
}

/// Insertions, deletions, substitutions and swaps of neighbours count one each.
pub fn edit_distance(from: &str, to: &str) -> usize {
    let from = from.as_bytes();
    let to = to.as_bytes();
    let mut rows = vec![(0..=to.len()).collect::<Vec<usize>>()];
    for i in 1..=from.len() {
        let mut row = vec![i];
        for j in 1..=to.len() {
            let mut least = rows[i - 1][j - 1] + usize::from(from[i - 1] != to[j - 1]);
            if i > 1 && j > 1 && from[i - 2] == to[j - 1] && from[i - 1] == to[j - 2] {
                least = least.min(rows[i - 2][j - 2] + 1);
            }
            row.push(least.min(rows[i - 1][j] + 1).min(row[j - 1] + 1));
        }
        rows.push(row);
    }
    rows[from.len()][to.len()]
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
