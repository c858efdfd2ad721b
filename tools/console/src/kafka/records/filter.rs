//! Which records a search keeps. The user's text is matched literally, in the whole key, value and headers.

use crate::call::{Call, Failure};
use protocol::records::Header;
use regex::bytes::Regex;

#[derive(Debug, Default)]
pub struct Filter {
    key: Option<Regex>,
    /// A header's name, and what its value contains.
    header: Option<(String, Option<Regex>)>,
    text: Option<Regex>,
}

impl Filter {
    pub fn of(call: &Call) -> Result<Self, Failure> {
        let param = |name| call.param(name).unwrap_or_default();
        let (name, value) = param("header").split_once('=').unwrap_or((param("header"), ""));
        let header = (name.to_owned(), literal(value)?);
        Ok(Self {
            key: literal(param("key"))?,
            header: (!param("header").is_empty()).then_some(header),
            text: literal(param("text"))?,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.header.is_none() && self.text.is_none()
    }

    pub fn matches<'a>(
        &self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl Iterator<Item = Header<'a>> + Clone,
    ) -> bool {
        let has = |bytes: Option<&[u8]>, text: &Regex| bytes.is_some_and(|bytes| text.is_match(bytes));
        self.key.as_ref().is_none_or(|text| has(key, text))
            && self.header.as_ref().is_none_or(|(name, text)| {
                let mut named = headers.clone().filter(|header| header.key == name.as_bytes());
                named.any(|header| text.as_ref().is_none_or(|text| has(header.value, text)))
            })
            && self.text.as_ref().is_none_or(|text| {
                has(key, text)
                    || has(value, text)
                    || headers.clone().any(|header| has(Some(header.key), text) || has(header.value, text))
            })
    }
}

/// `None` for an empty text.
fn literal(text: &str) -> Result<Option<Regex>, Failure> {
    const SIZE_MAX: usize = 1_024;
    if text.is_empty() {
        return Ok(None);
    }
    let regex = (text.len() <= SIZE_MAX).then(|| Regex::new(&regex::escape(text)).ok()).flatten();
    regex.map(Some).ok_or_else(|| Failure::invalid(format!("A filter may have at most {SIZE_MAX} bytes.")))
}
