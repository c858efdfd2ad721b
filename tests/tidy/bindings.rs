//! One `let` binds one thing: a tuple is not built only to be taken apart in the same statement. A `let` with
//! an `else` may do that, since it tests several values at once.

use super::{files, is_generated, report};

/// What follows the parenthesis that closes the one at the start of `text`. Literals are skipped.
fn after_parentheses(text: &str) -> Option<&str> {
    let mut rest = text.strip_prefix('(')?;
    let mut depth = 1;
    while depth > 0 {
        let at = rest.find(['(', ')', '"', '\''])?;
        let (found, after) = rest[at..].split_at(1);
        rest = match found {
            "\"" => after_string(after)?,
            "'" if after.get(1..2) == Some("'") => &after[2..],
            _ => after,
        };
        depth += i32::from(found == "(") - i32::from(found == ")");
    }
    Some(rest.trim_start())
}

fn after_string(mut rest: &str) -> Option<&str> {
    loop {
        let at = rest.find(['"', '\\'])?;
        if rest[at..].starts_with('"') {
            return Some(&rest[at + 1..]);
        }
        rest = rest.get(at + 2..)?;
    }
}

/// The rest of the text, if it starts with a statement that assigns a tuple in parentheses to a tuple.
fn after_packed_binding(text: &str) -> Option<&str> {
    let mut rest = after_parentheses(text.trim_start().trim_prefix("let "))?;
    if let Some(types) = rest.strip_prefix(": ") {
        rest = after_parentheses(types)?;
    }
    after_parentheses(rest.strip_prefix('=')?.trim_start())?.strip_prefix(';')
}

fn packed_lines(text: &str) -> Vec<usize> {
    let starts = std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1));
    let lines = starts.zip(1..).filter(|(at, _)| !text[*at..].starts_with('\n'));
    lines.filter(|(at, _)| after_packed_binding(&text[*at..]).is_some()).map(|(_, line)| line).collect()
}

#[test]
fn one_let_binds_one_thing() {
    let mut found = Vec::new();
    for (name, text) in files(".rs").iter().filter(|(name, _)| !is_generated(name)) {
        found.extend(packed_lines(text).iter().map(|line| format!("{name}:{line}")));
    }
    report("statements that pack several bindings into a tuple", found);
}

#[test]
fn a_packed_binding_is_found_in_each_form() {
    for (text, lines) in [
        ("let (a, mut b) = (f(1), 2);", &[1][..]),
        ("\n\n    let (a, b): (u8, u8) =\n        (1, 2);", &[3]),
        ("(self.a, self.b) = (\")\\\"\", ')');", &[1]),
        ("let (a, b) = text.split_at(1);", &[]),
        ("let (a, b) = (entry.function)(1);", &[]),
        ("let (Some(a), Some(b)) = (x, y) else { return };", &[]),
    ] {
        assert_eq!(packed_lines(text), lines, "{text}");
    }
}
