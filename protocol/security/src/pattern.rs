//! Java's regular expressions in rules that make user names, where Rust's syntax means something else.

/// Spells out `\w`, `\d`, `\s` and their negations, which in Java know only ASCII.
#[must_use]
pub fn with_ascii_classes(pattern: &str) -> String {
    let (mut text, mut chars) = (String::new(), pattern.chars());
    while let Some(c) = chars.next() {
        let escaped = if c == '\\' { chars.next() } else { None };
        let members = match escaped.map(|name| name.to_ascii_lowercase()) {
            Some('w') => "0-9A-Za-z_",
            Some('d') => "0-9",
            Some('s') => r"\x20\t-\r",
            _ => {
                text.extend([c].into_iter().chain(escaped));
                continue;
            }
        };
        let start = if escaped.is_some_and(|name| name.is_ascii_uppercase()) { "[^" } else { "[" };
        text.extend([start, members, "]"]);
    }
    text
}
