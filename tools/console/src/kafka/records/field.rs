//! A condition on one field of a JSON document: `path=value`, `path!=value`, `path~text`, a comparison such
//! as `path>=1`, or just `path`.
//!
//! A path is names with dots between them. An array matches if one of its items does. The document is
//! streamed, because its tree can be many times its size; `serde_json` bounds the depth.

use super::needle::Needle;
use crate::call::Failure;
use decode::TYPE_KEY;
use serde_core::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Number;
use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::fmt;

/// An operator comes before those that it starts with.
const COMPARISONS: [(&str, &[Ordering]); 4] =
    [(">=", &[Greater, Equal]), ("<=", &[Less, Equal]), (">", &[Greater]), ("<", &[Less])];
/// The operators of query languages that are words.
const WORDS: [&str; 19] = [
    "and", "or", "not", "is", "in", "like", "between", "contains", "matches", "exists", "where", "eq", "ne",
    "gt", "ge", "lt", "le", "&&", "||",
];

#[derive(Debug)]
pub struct Field {
    /// Any of them may hold. A name can contain an operator other than `=` and `~`, so `a>1` has two.
    readings: Vec<Reading>,
    /// Why the condition looks like another syntax. It is taken literally all the same.
    pub doubt: Option<&'static str>,
}

#[derive(Debug)]
struct Reading {
    /// Each name is followed by a dot.
    path: String,
    test: Test,
}

#[derive(Debug)]
enum Test {
    Exists,
    /// The value, and the number that it spells: `1.50` equals `1.5`.
    Equals(Needle, Option<f64>),
    Differs(Needle, Option<f64>),
    Contains(Needle),
    Compares(&'static [Ordering], Number),
}

/// Visits a value, and returns whether the rest of the path leads from it to a match.
#[derive(Clone, Copy)]
struct Walk<'a> {
    path: &'a str,
    test: &'a Test,
    /// The value names a type, so its namespace is optional.
    is_type: bool,
}

impl Field {
    pub fn parse(condition: &str, ignores_case: bool) -> Result<Self, Failure> {
        let (name, literal_rest) = condition.split_at(condition.find(['=', '~']).unwrap_or(condition.len()));
        if name.trim().is_empty() {
            return Err(Failure::invalid("A field filter starts with a name, as in customer.city=Oslo."));
        }
        let (path, rest, path_doubt) = split_path(condition);
        let mut readings = Vec::new();
        let (test, doubt) = Test::parse(rest, ignores_case)?;
        if path != name.trim() || rest != literal_rest {
            let (test, _) = Test::parse(literal_rest, ignores_case)?;
            readings.extend(test.map(|test| Reading { path: format!("{}.", name.trim()), test }));
        }
        readings.extend(test.map(|test| Reading { path: format!("{path}."), test }));
        let no_name = path.is_empty().then_some("a condition starts with a name");
        Ok(Self { readings, doubt: no_name.or(path_doubt).or(doubt) })
    }

    /// Whether the condition is on `@type`, and holds for the type of the whole key or value.
    pub fn matches_type(&self, name: &str) -> bool {
        self.readings.iter().any(|Reading { path, test }| {
            path.strip_suffix('.') == Some(TYPE_KEY) && Walk { path: "", test, is_type: true }.accepts(name)
        })
    }

    /// `None` if the bytes are not a JSON object or array.
    pub fn matches(&self, json: &[u8]) -> Option<bool> {
        json.trim_ascii_start().first().filter(|first| b"{[".contains(first))?;
        self.readings.iter().try_fold(false, |is_match, Reading { path, test }| {
            let walk = Walk { path, test, is_type: false };
            Some(is_match || walk.deserialize(&mut serde_json::Deserializer::from_slice(json)).ok()?)
        })
    }
}

impl Test {
    /// Reads a condition from its operator on, and says why it looks like another syntax.
    fn parse(rest: &str, ignores_case: bool) -> Result<(Option<Self>, Option<&'static str>), Failure> {
        let needle = |text: &str| {
            let unquoted = serde_json::from_str::<String>(text);
            Needle::new(unquoted.as_deref().unwrap_or(text.trim()), ignores_case)
        };
        let comparison =
            COMPARISONS.iter().find_map(|(sign, orders)| Some((*orders, rest.strip_prefix(sign)?)));
        Ok(if let Some((orders, text)) = comparison {
            match number(text.trim().trim_matches('"')) {
                Some(bound) => (Some(Self::Compares(orders, bound)), None),
                None => (None, Some("<, <=, > and >= take one number")),
            }
        } else if let Some(text) = rest.strip_prefix("!=") {
            match value_doubt(text) {
                None => (Some(Self::Differs(needle(text)?, serde_json::from_str(text).ok())), None),
                // Taken literally, `a!='x'` would find every record.
                doubt => (None, doubt),
            }
        } else if let Some(text) = rest.strip_prefix('=') {
            (Some(Self::Equals(needle(text)?, serde_json::from_str(text).ok())), value_doubt(text))
        } else if let Some(text) = rest.strip_prefix('~') {
            (Some(Self::Contains(needle(text)?)), value_doubt(text))
        } else {
            (Some(Self::Exists), None)
        })
    }
}

/// The sentences for a [`Field::doubt`].
pub fn advice(doubt: &str) -> String {
    format!(
        "In Field, {doubt}. It takes one condition, such as customer.city=Oslo, note~refund or amount>100. \
         Put a path or a value in double quotes to take it literally."
    )
}

/// The path, the rest from the operator on, and why the path looks like another syntax.
fn split_path(condition: &str) -> (String, &str, Option<&'static str>) {
    let mut strings = serde_json::Deserializer::from_str(condition).into_iter::<String>();
    if let Some(Ok(path)) = strings.next() {
        let rest = condition[strings.byte_offset()..].trim_start();
        if rest.is_empty() || rest.starts_with(['=', '~', '<', '>']) || rest.starts_with("!=") {
            return (path, rest, None);
        }
    }
    let end = condition.find(['=', '~', '<', '>']).unwrap_or(condition.len());
    let end = condition.find("!=").map_or(end, |it| it.min(end));
    let path = condition[..end].trim();
    let rest = &condition[end..];
    let is_foreign = path
        .contains(['[', '*', '(', '{', '!', '|', '&', '^', '?', '"', '\'', '`', '≠', '≤', '≥'])
        || path.starts_with(['.', '/'])
        || path.starts_with("$.")
        || path.ends_with(['.', '$', ':', '-'])
        || path.contains("..");
    let has_operator = if rest.is_empty() {
        path.contains([' ', ':'])
    } else {
        path.contains(' ') && path.split(' ').any(is_word)
    };
    let doubt = is_foreign.then_some("a path is names with dots between them");
    (path.to_owned(), rest, doubt.or(has_operator.then_some("the operators are =, !=, ~, <, <=, > and >=")))
}

fn value_doubt(text: &str) -> Option<&'static str> {
    if serde_json::from_str::<String>(text).is_ok() {
        None
    } else if text.starts_with(['=', '~', '<', '>', '!']) {
        Some("the operators are =, !=, ~, <, <=, > and >=")
    } else if text.trim_end_matches('=').contains(['=', '~', '<', '>'])
        || text.contains("&&")
        || text.contains("||")
    {
        Some("conditions cannot be combined")
    } else if text.trim().starts_with(['\'', '"', '[', '{', '(', '^']) || text.contains('*') {
        Some("a value is plain text, without patterns or lists")
    } else {
        None
    }
}

fn is_word(text: &str) -> bool {
    WORDS.iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn number(text: &str) -> Option<Number> {
    text.parse().ok()
}

/// Integers are compared exactly, since a float would round them.
fn compare(one: &Number, other: &Number) -> Option<Ordering> {
    let integers = one.as_i128().zip(other.as_i128()).map(|(one, other)| one.cmp(&other));
    integers.or_else(|| one.as_f64()?.partial_cmp(&other.as_f64()?))
}

impl Walk<'_> {
    fn accepts(self, text: &str) -> bool {
        let equals = |it: &Needle| if self.is_type { it.names(text) } else { it.equals(text.as_bytes()) };
        self.path.is_empty()
            && match self.test {
                Test::Exists => true,
                Test::Equals(needle, _) => equals(needle),
                Test::Differs(needle, _) => !equals(needle),
                Test::Contains(needle) => needle.is_in(text.as_bytes()),
                Test::Compares(orders, bound) => {
                    number(text).and_then(|it| compare(&it, bound)).is_some_and(|it| orders.contains(&it))
                }
            }
    }

    /// `10.00` equals `10`. An integer that a float would round is compared by its digits.
    fn accepts_integer(self, number: i128) -> bool {
        let is_equal =
            |wanted: &Option<f64>| number.abs() < 1 << f64::MANTISSA_DIGITS && *wanted == Some(number as f64);
        match self.test {
            Test::Equals(_, wanted) if is_equal(wanted) => self.path.is_empty(),
            Test::Differs(_, unwanted) if is_equal(unwanted) => false,
            _ => self.accepts(&number.to_string()),
        }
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
                Some(path) => members.next_value_seed(Self { path, is_type: name == TYPE_KEY, ..self })?,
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
            Test::Differs(_, unwanted) => self.path.is_empty() && *unwanted != Some(number),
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
    fn numbers_are_compared_by_value() {
        let json =
            r#"{"id": 9007199254740993, "price": 1.50, "text": "250", "n": [1, 20], "s": "x", "a>b": 1}"#;
        let found = r#"id>9007199254740992|price >= 1.5|price<2|price>-1e3|text>99|n>9|n<=1|s!=y|price!=1|"a>b"=1|a>b=1"#;
        for condition in found.split('|') {
            assert_eq!(check(condition, json), Some(true), "{condition}");
        }
        for condition in
            "id>9007199254740993|price<1.5|text<99|n>20|s>0|s!=x|price!=1.500|absent!=1|absent<1".split('|')
        {
            assert_eq!(check(condition, json), Some(false), "{condition}");
        }
    }

    #[test]
    fn a_name_may_contain_an_operator() {
        let json =
            r#"{"age>18": true, "p<0.05": 1, "done!": "y", "n>": 5, "<id>": 7, "a!": "x*", "\"q\"": 1}"#;
        for condition in r#"age>18|age>18=true|p<0.05|done!=y|n>=5|<id>=7|<id>|a!=x*|"q"=1"#.split('|') {
            assert_eq!(check(condition, json), Some(true), "{condition}");
        }
    }

    #[test]
    fn a_doubtful_value_does_not_differ_from_everything() {
        for condition in ["a!='x'", "a!==x", "a!=x and b>1", "a!=x*"] {
            assert_eq!(check(condition, r#"{"a": "x"}"#), Some(false), "{condition}");
            assert!(Field::parse(condition, false).unwrap().doubt.is_some(), "{condition}");
        }
        assert_eq!(check(r#"a!="x*""#, r#"{"a": "x"}"#), Some(true));
    }

    #[test]
    fn other_query_languages_are_doubted() {
        let doubt = |condition| Field::parse(condition, false).unwrap().doubt;
        let foreign = "$.a=1;.a;a[0].b=1;a.*=1;a==1;a=>1;a=~x;a<>1;a!~x;!a;a>x;a>=;1<a<2;a>1 AND b=2;a=1 or b=2;a=1&b=2;\
                       a gt 1;a is null;a:1;not a=1;a='x';a=x*;len(a)>1";
        foreign.split(';').for_each(|condition| assert!(doubt(condition).is_some(), "{condition}"));
        let own = r#"$ref;@type=a.B;dc:title=x;first name = Åsa;a=salt and pepper;a=;a>=-1.5;"a[0]"=1;a="x=y";in=1"#;
        own.split(';').for_each(|condition| assert_eq!(doubt(condition), None, "{condition}"));
    }

    #[test]
    fn malformed_or_very_deep_json_has_no_fields() {
        for json in ["", "a=1", r#"{"a":1"#, &"[".repeat(100_000)] {
            assert_eq!(check("a=1", json), None);
        }
        assert!(Field::parse("=1", false).is_err());
    }
}
