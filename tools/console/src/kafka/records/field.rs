//! A condition on one field of a JSON document: `path=value`, `path~text` or just `path`.
//!
//! A path is names with dots between them. An array matches if one of its items does. The document is
//! streamed, because its tree can be many times its size; `serde_json` bounds the depth.

use super::needle::Needle;
use crate::call::Failure;
use serde_core::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::fmt;

#[derive(Debug)]
pub struct Field {
    /// Each name is followed by a dot.
    path: String,
    test: Test,
}

#[derive(Debug)]
enum Test {
    Exists,
    /// The value, and the number that it spells: `1.50` equals `1.5`.
    Equals(Needle, Option<f64>),
    Contains(Needle),
}

/// Visits a value, and returns whether the rest of the path leads from it to a match.
#[derive(Clone, Copy)]
struct Walk<'a> {
    path: &'a str,
    test: &'a Test,
}

impl Field {
    pub fn parse(condition: &str, ignores_case: bool) -> Result<Self, Failure> {
        let (path, text) = condition.split_once(['=', '~']).unwrap_or((condition, ""));
        if path.trim().is_empty() {
            return Err(Failure::invalid("A field filter starts with a name, as in customer.city=Oslo."));
        }
        let unquoted = serde_json::from_str::<String>(text);
        let needle = Needle::new(unquoted.as_deref().unwrap_or(text.trim()), ignores_case)?;
        let test = match condition.as_bytes().get(path.len()) {
            Some(b'=') => Test::Equals(needle, serde_json::from_str(text).ok()),
            Some(_) => Test::Contains(needle),
            None => Test::Exists,
        };
        Ok(Self { path: format!("{}.", path.trim()), test })
    }

    /// `None` if the bytes are not a JSON object or array.
    pub fn matches(&self, json: &[u8]) -> Option<bool> {
        json.trim_ascii_start().first().filter(|first| b"{[".contains(first))?;
        let walk = Walk { path: &self.path, test: &self.test };
        walk.deserialize(&mut serde_json::Deserializer::from_slice(json)).ok()
    }
}

impl Walk<'_> {
    fn accepts(self, text: &str) -> bool {
        self.path.is_empty()
            && match self.test {
                Test::Exists => true,
                Test::Equals(needle, _) => needle.equals(text.as_bytes()),
                Test::Contains(needle) => needle.is_in(text.as_bytes()),
            }
    }

    /// `10.00` equals `10`. An integer that a float would round is compared by its digits.
    fn accepts_integer(self, number: i128) -> bool {
        let is_equal = number.abs() < 1 << f64::MANTISSA_DIGITS
            && matches!(self.test, Test::Equals(_, wanted) if *wanted == Some(number as f64));
        (self.path.is_empty() && is_equal) || self.accepts(&number.to_string())
    }

    fn accepts_anything(self) -> bool {
        self.path.is_empty() && matches!(self.test, Test::Exists)
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut is_match = self.accepts_anything();
        while let Some(name) = members.next_key::<String>()? {
            // The name may have dots of its own.
            is_match |= match self.path.strip_prefix(&name).and_then(|rest| rest.strip_prefix('.')) {
                Some(path) => members.next_value_seed(Self { path, ..self })?,
                None => members.next_value().map(|IgnoredAny| false)?,
            };
        }
        Ok(is_match)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<bool, A::Error> {
        let mut is_match = self.accepts_anything();
        while let Some(item) = items.next_element_seed(self)? {
            is_match |= item;
        }
        Ok(is_match)
    }

    fn visit_str<E>(self, text: &str) -> Result<bool, E> {
        Ok(self.accepts(text))
    }

    fn visit_u64<E>(self, number: u64) -> Result<bool, E> {
        Ok(self.accepts_integer(number.into()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<bool, E> {
        Ok(self.accepts_integer(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<bool, E> {
        Ok(match self.test {
            Test::Equals(_, wanted) => self.path.is_empty() && *wanted == Some(number),
            _ => self.accepts(&format!("{number:?}")),
        })
    }

    fn visit_bool<E>(self, value: bool) -> Result<bool, E> {
        Ok(self.accepts(if value { "true" } else { "false" }))
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(self.accepts("null"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(condition: &str, json: &str) -> Option<bool> {
        Field::parse(condition, false).unwrap().matches(json.as_bytes())
    }

    #[test]
    fn a_path_leads_through_objects_and_arrays_to_a_value() {
        let json = r#" {"id": 9007199254740993, "price": 1.50, "to": {"city": "Malm\u00f6", "zip": ""},
            "items": [{"n": -1}, {"n": [2]}], "a.b": true, "note": null, "url": "x=y~z"}"#;
        let found = "id=9007199254740993|price=1.5|price=1.50|to.city = Malmö|to.city=\"Malmö\"|to.city~alm|to|\
                     to.zip=|items.n=-1|items.n=2|items.n=2.00|items.n=-1.0|a.b=true|note=null|url=x=y~z";
        for condition in found.split('|') {
            assert_eq!(check(condition, json), Some(true), "{condition}");
        }
        for condition in
            "id=9007199254740992|id=9|items.n=2.5|city|to=Malmö|to.city=|to.city.x|price.x=1.5|i|a".split('|')
        {
            assert_eq!(check(condition, json), Some(false), "{condition}");
        }
    }

    #[test]
    fn malformed_or_very_deep_json_has_no_fields() {
        for json in ["", "a=1", r#"{"a":1"#, &"[".repeat(100_000)] {
            assert_eq!(check("a=1", json), None);
        }
        assert!(Field::parse("=1", false).is_err());
    }
}
