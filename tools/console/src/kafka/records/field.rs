//! A condition on one field of a JSON document: `path=value`, `path!=value`, `path~text`, a comparison such
//! as `path>=1`, or just `path`.
//!
//! A path is names with dots between them. An array matches if one of its items does. The document is
//! streamed, because its tree can be many times its size.

use super::decimal::Decimal;
use super::json::{Reader, Token, unquoted};
use super::needle::Needle;
use crate::call::Failure;
use decode::TYPE_KEY;
use std::cmp::Ordering::{self, Equal, Greater, Less};

/// Bounds the recursion.
const DEPTH_MAX: usize = 256;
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
    Equals(Needle, Option<Decimal>),
    Differs(Needle, Option<Decimal>),
    Contains(Needle),
    Compares(&'static [Ordering], Decimal),
}

/// Visits a value, and returns whether the rest of the path leads from it to a match.
#[derive(Clone, Copy)]
struct Walk<'a> {
    /// `None` for a value that is off the path.
    path: Option<&'a [u8]>,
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
            path.strip_suffix('.') == Some(TYPE_KEY)
                && Walk { path: Some(&[]), test, is_type: true }.accepts(name.as_bytes(), None)
        })
    }

    /// `None` unless the bytes start with a JSON object or array. Further ones may follow, as in JSON Lines.
    pub fn matches(&self, json: &[u8]) -> Option<bool> {
        let mut is_match = Reader::new(json).is_at_document().then_some(false)?;
        for Reading { path, test } in &self.readings {
            let walk = Walk { path: Some(path.as_bytes()), test, is_type: false };
            let mut reader = Reader::new(json);
            while !is_match && reader.is_at_document() {
                is_match = walk.value(&mut reader, DEPTH_MAX)?;
            }
        }
        Some(is_match)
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
            match Decimal::parse(text.trim().trim_matches('"')) {
                Some(bound) => (Some(Self::Compares(orders, bound)), None),
                None => (None, Some("<, <=, > and >= take one number")),
            }
        } else if let Some(text) = rest.strip_prefix("!=") {
            match value_doubt(text) {
                None => (Some(Self::Differs(needle(text)?, Decimal::parse(text.trim()))), None),
                // Taken literally, `a!='x'` would find every record.
                doubt => (None, doubt),
            }
        } else if let Some(text) = rest.strip_prefix('=') {
            (Some(Self::Equals(needle(text)?, Decimal::parse(text.trim()))), value_doubt(text))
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

impl Walk<'_> {
    /// Reads one value. `None` if it is malformed, or nested deeper than `depth_left`.
    fn value(self, reader: &mut Reader<'_>, depth_left: usize) -> Option<bool> {
        let depth_left = depth_left.checked_sub(1)?;
        let is_at_field = self.path.is_some_and(<[u8]>::is_empty);
        let mut is_match = is_at_field && matches!(self.test, Test::Exists);
        match reader.token()? {
            Token::Object => reader.items(b'}', |reader| {
                let member = self.member(reader.name()?);
                is_match |= member.value(reader, depth_left)?;
                Some(())
            })?,
            Token::Array => reader.items(b']', |reader| {
                is_match |= self.value(reader, depth_left)?;
                Some(())
            })?,
            _ if !is_at_field => {}
            Token::Text(text) => is_match = self.accepts(&unquoted(text), None),
            Token::Literal(text) => is_match = self.accepts(text.as_bytes(), Decimal::parse(text)),
        }
        Some(is_match)
    }

    /// The walk into the member with this quoted name, which may have dots of its own.
    fn member(self, name: &[u8]) -> Self {
        let Some(path) = self.path else { return self };
        let name = unquoted(name);
        let path = path.strip_prefix(&*name).and_then(|rest| rest.strip_prefix(b"."));
        Self { path, is_type: *name == *TYPE_KEY.as_bytes(), ..self }
    }

    /// A string has no `number`, so it equals only its own spelling.
    fn accepts(self, text: &[u8], number: Option<Decimal>) -> bool {
        let equals = |needle: &Needle, wanted: &Option<Decimal>| match str::from_utf8(text) {
            Ok(name) if self.is_type => needle.names(name),
            _ => needle.equals(text) || (number.is_some() && number == *wanted),
        };
        match self.test {
            Test::Exists => true,
            Test::Equals(needle, wanted) => equals(needle, wanted),
            Test::Differs(needle, unwanted) => !equals(needle, unwanted),
            Test::Contains(needle) => needle.is_in(text),
            Test::Compares(orders, bound) => {
                let number = str::from_utf8(text).ok().and_then(Decimal::parse);
                number.is_some_and(|it| orders.contains(&it.cmp(bound)))
            }
        }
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
    fn json_is_searched_as_producers_write_it() {
        let documents: [&[u8]; 7] = [
            b"\xef\xbb\xbf{\"id\": 1}",
            br#"{"x": [NaN, -Infinity, 1e999], "id": 1}"#,
            b"{\"x\": \"Malm\xf6\n\", \"id\": 1}",
            br#"{"\ud83d": "\\", "i\u0064": 1}"#,
            b"{\"id\": 2}\n{\"id\": 1}\n",
            b"{\"id\": 1}\0",
            br#"[[], {}, {"id": [{"a": 2}, 1.0]}]"#,
        ];
        for json in documents {
            let found = ["id=1", "id=3"].map(|it| Field::parse(it, false).unwrap().matches(json));
            assert_eq!(found, [Some(true), Some(false)], "{}", json.escape_ascii());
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
