//! A text that a search looks for. It is matched literally, and with or without regard to case.

use crate::call::Failure;
use memchr::memmem::Finder;
use regex::bytes::Regex;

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
}

impl Needle {
    pub fn new(text: &str, ignores_case: bool) -> Result<Self, Failure> {
        let too_long = || Failure::invalid(format!("A filter may have at most {SIZE_MAX} bytes."));
        if text.len() > SIZE_MAX {
            return Err(too_long());
        }
        if !ignores_case {
            return Ok(Self { finder: Finder::new(text).into_owned(), any_case: None });
        }
        // An ASCII letter matches only ASCII, as `may_be_in` assumes. Unicode has a third `k` and `s`.
        let letter = |c: char| {
            let flags = if c.is_ascii() { "i-u" } else { "i" };
            format!("(?{flags}:{})", regex::escape(&c.to_string()))
        };
        let regex = Regex::new(&text.chars().map(letter).collect::<String>()).map_err(|_| too_long())?;
        let ascii = text.split(|c: char| !c.is_ascii()).max_by_key(|part| part.len()).unwrap_or_default();
        let folded: Vec<u8> = ascii.bytes().map(|byte| byte | CASE_BIT).collect();
        Ok(Self { finder: Finder::new(&folded).into_owned(), any_case: Some(regex) })
    }

    pub fn is_in(&self, bytes: &[u8]) -> bool {
        match &self.any_case {
            Some(regex) => regex.is_match(bytes),
            None => self.finder.find(bytes).is_some(),
        }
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
