//! Rust files keep to the line width, and avoid words that stand in for a subject or for Kafka's term.

use super::{files, has_word, is_generated, report};

const COLUMNS_MAX: usize = 110;
const VAGUE: [&str; 6] = ["whoever", "nobody", "somebody", "under way", "anew", "see the module's comment"];

fn find_lines(matches: fn(&str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for (name, text) in files(".rs") {
        if is_generated(&name) || name == "tests/tidy/wording.rs" {
            continue;
        }
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| matches(line)) {
            found.push(format!("{name}:{number}: {}", line.trim()));
        }
    }
    found
}

/// String literals are exempt, because released log messages and command output must not change.
fn is_vague(line: &str) -> bool {
    let unquoted = line.split('"').step_by(2).collect::<Vec<_>>().join(" ");
    let words = unquoted.to_ascii_lowercase().replace('_', " ");
    VAGUE.iter().any(|phrase| words.contains(phrase) && has_word(&words, phrase))
}

#[test]
fn comments_fit_the_line_width() {
    let is_wide = |line: &str| line.trim_start().starts_with("//") && line.chars().count() > COLUMNS_MAX;
    report("comments wider than 110 columns", find_lines(is_wide));
}

#[test]
fn names_and_comments_have_no_vague_words() {
    assert!(is_vague("// Nobody waits.") && is_vague("fn is_under_way()") && !is_vague("a_new_leader"));
    report("name the subject, or use Kafka's term", find_lines(is_vague));
}
