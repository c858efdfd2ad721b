//! A text that a search looks for. It is matched literally, and with or without regard to case.

use super::json;
use crate::call::Failure;
use memchr::memmem::Finder;
use regex::bytes::{Captures, Regex};
use std::sync::LazyLock;

const SIZE_MAX: usize = 1_024;
/// The bit in which the two cases of an ASCII letter differ.
const CASE_BIT: u8 = 0x20;
/// It fits the CPU's first cache.
const WINDOW_SIZE: usize = 16 << 10;

#[derive(Debug)]
pub struct Needle {
    /// Finds the text. With `any_case`, it finds the text's longest ASCII part with `CASE_BIT` set.
    finder: Finder<'static>,
    any_case: Option<Regex>,
    /// Whether JSON has a short escape, such as `\"`, for one of the text's characters.
    has_short_escape: bool,
}

static ESCAPES: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?:\\u[[:xdigit:]]{4}|\\["\\/bfnrt])+"#).expect("the pattern is valid"));

impl Needle {
    pub fn new(text: &str, ignores_case: bool) -> Result<Self, Failure> {
        let too_long = || Failure::invalid(format!("A filter may have at most {SIZE_MAX} bytes."));
        if text.len() > SIZE_MAX {
            return Err(too_long());
        }
        let has_short_escape = text.contains(|c: char| c.is_control() || "\"\\/".contains(c));
        if !ignores_case {
            return Ok(Self { finder: Finder::new(text).into_owned(), any_case: None, has_short_escape });
        }
        // An ASCII letter matches only ASCII, as `may_be_in` assumes. Unicode has a third `k` and `s`.
        let letter = |c: char| {
            let flags = if c.is_ascii() { "i-u" } else { "i" };
            format!("(?{flags}:{})", regex::escape(&c.to_string()))
        };
        let regex = Regex::new(&text.chars().map(letter).collect::<String>()).map_err(|_| too_long())?;
        let ascii = text.split(|c: char| !c.is_ascii()).max_by_key(|part| part.len()).unwrap_or_default();
        let folded: Vec<u8> = ascii.bytes().map(|byte| byte | CASE_BIT).collect();
        Ok(Self { finder: Finder::new(&folded).into_owned(), any_case: Some(regex), has_short_escape })
    }

    pub fn is_in(&self, bytes: &[u8]) -> bool {
        match &self.any_case {
            Some(regex) => regex.is_match(bytes),
            None => self.finder.find(bytes).is_some(),
        }
    }

    /// Like `is_in`, and in JSON also where characters of the text are escaped.
    pub fn is_in_json(&self, bytes: &[u8]) -> bool {
        let unescape = |run: &Captures<'_>| {
            let text = serde_json::from_slice::<String>(&[b"\"", &run[0], b"\""].concat());
            text.map_or_else(|_| run[0].to_vec(), String::into_bytes)
        };
        let is_json = || matches!(json::start(bytes), [b'{' | b'[' | b'"', ..]);
        self.is_in(bytes)
            || (is_json()
                && self.may_be_escaped_in(bytes)
                && self.is_in(&ESCAPES.replace_all(bytes, unescape)))
    }

    /// The varints of a batch have the byte of a backslash too, so the next byte must fit.
    pub fn may_be_escaped_in(&self, bytes: &[u8]) -> bool {
        let mut next = memchr::memchr_iter(b'\\', bytes).filter_map(|at| bytes.get(at + 1));
        next.any(|byte| *byte == b'u' || (self.has_short_escape && b"\"\\/bfnrt".contains(byte)))
    }

    pub fn equals(&self, bytes: &[u8]) -> bool {
        match &self.any_case {
            Some(regex) => regex.find(bytes).is_some_and(|found| found.len() == bytes.len()),
            None => self.finder.needle() == bytes,
        }
    }

    /// Whether it is the name of a type, with or without its namespace.
    pub fn names(&self, full_name: &str) -> bool {
        full_name.rsplit('.').take(1).chain([full_name]).any(|name| self.equals(name.as_bytes()))
    }

    /// True if `is_in` is, and rarely otherwise. It takes 16 bytes or more at a time, where the regex takes
    /// one.
    pub fn may_be_in(&self, bytes: &[u8]) -> bool {
        const BITS: u128 = u128::from_ne_bytes([CASE_BIT; 16]);
        if self.any_case.is_none() {
            return self.is_in(bytes);
        }
        let mut folded = Vec::new();
        (0..=bytes.len()).step_by(WINDOW_SIZE).any(|start| {
            let end = bytes.len().min(start + WINDOW_SIZE + self.finder.needle().len());
            bytes[start..end].clone_into(&mut folded);
            let (words, rest) = folded.as_chunks_mut();
            for word in words {
                *word = (u128::from_ne_bytes(*word) | BITS).to_ne_bytes();
            }
            rest.iter_mut().for_each(|byte| *byte |= CASE_BIT);
            self.finder.find(&folded).is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_json_that_escapes_it() {
        for (text, json, expected) in [
            ("Zürich", r#"{"city": "Z\u00FCrich"}"#, true),
            ("😀!", r#" ["\ud83d\ude00!"]"#, true),
            ("a/b", r#""a\/b""#, true),
            ("a&b", r#"{"q": "a\u0026b"}"#, true),
            (r#"say "hi""#, r#"["say \"hi\""]"#, true),
            (r"\u00fc", r#"["\u00fc"]"#, true),
            ("Zürich", r#"["\ud83d", "Z\u00fcrich"]"#, true),
            ("Zürich", r#"["Z\\u00fcrich"]"#, false),
            ("Zürich", r"Z\u00fcrich", false),
        ] {
            for needle in [Needle::new(text, false), Needle::new(&text.to_uppercase(), true)] {
                assert_eq!(needle.unwrap().is_in_json(json.as_bytes()), expected, "{text} in {json}");
            }
        }
    }

    #[test]
    fn text_in_another_case_is_found_across_the_edge_of_a_window() {
        for (text, written) in [("Order_[7] #", "oRDER_[7] #"), ("MALMÖ", "malmö"), ("ЖУК", "жук")] {
            let [exact, any_case] = [false, true].map(|it| Needle::new(text, it).unwrap());
            for at in (WINDOW_SIZE - 12..=WINDOW_SIZE).chain([0]) {
                let bytes = [&vec![0xff; at], written.as_bytes()].concat();
                assert!(any_case.may_be_in(&bytes) && any_case.is_in(&bytes), "{text} at {at}");
                assert_eq!(any_case.equals(&bytes), at == 0);
                assert!(!exact.may_be_in(&bytes));
            }
        }
        let needle = Needle::new("a[.", true).unwrap();
        assert!(!needle.is_in(b"a{.") && !needle.may_be_in(b"a[b"));
    }
}
