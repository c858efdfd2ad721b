//! Evaluates `oauth.custom.claim.check`: a JSONPath filter, in Jayway's dialect, over a token's claims.
//!
//! Invariants:
//! - syntax that is not implemented fails the parse, and so the start;
//! - where Strimzi fails, or its result could differ, the result here is `None`. That rejects the token, also
//!   under a negation.

mod parser;

use std::cmp::Ordering;

use fancy_regex::Regex;
use serde_json::Value;

pub enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Not(Box<Filter>),
    Exists(Operand),
    Compare(Operand, Operator, Operand),
    Matches(Operand, Box<Regex>),
}

pub enum Operand {
    /// The keys of nested objects.
    Claim(Vec<String>),
    Literal(Value),
}

/// A double holds this many decimal digits exactly.
const DIGITS_MAX: u8 = 15;

type Operator = fn(&Value, &Value) -> Option<bool>;

const OPERATORS: [(&str, Operator); 14] = [
    ("==", equals),
    ("!=", |left, right| Some(!equals(left, right)?)),
    ("<", |left, right| compare(left, right, Ordering::is_lt)),
    ("<=", |left, right| compare(left, right, Ordering::is_le)),
    (">", |left, right| compare(left, right, Ordering::is_gt)),
    (">=", |left, right| compare(left, right, Ordering::is_ge)),
    ("in", |left, right| has(elements(right)?, left)),
    ("nin", |left, right| Some(!has(elements(right)?, left)?)),
    ("anyof", intersects),
    ("noneof", |left, right| Some(!intersects(left, right)?)),
    ("subsetof", |left, right| {
        let right = elements(right)?;
        Some(!any(elements(left)?, |it| Some(!has(right, it)?))?)
    }),
    ("contains", |left, right| match (left, right) {
        (Value::String(text), Value::String(part)) => Some(text.contains(part)),
        (Value::Array(_), _) => has(elements(left)?, right),
        _ => Some(false),
    }),
    ("size", |left, right| Some(size(left)? == u32::try_from(right.as_u64()?).ok()? as usize)),
    ("empty", |left, right| Some((size(left)? == 0) == right.as_bool()?)),
];

impl Filter {
    pub fn accepts(&self, claims: &Value) -> bool {
        self.evaluate(claims) == Some(true)
    }

    fn evaluate(&self, claims: &Value) -> Option<bool> {
        match self {
            Self::Any(filters) => filters.iter().try_fold(false, |any, it| Some(any || it.evaluate(claims)?)),
            Self::All(filters) => filters.iter().try_fold(true, |all, it| Some(all && it.evaluate(claims)?)),
            Self::Not(filter) => filter.evaluate(claims).map(|holds| !holds),
            Self::Exists(claim) => Some(claim.find(claims).is_some()),
            Self::Compare(left, operator, right) => operator(left.value(claims), right.value(claims)),
            Self::Matches(operand, regex) => match operand.value(claims) {
                list @ Value::Array(_) => any(elements(list)?, |it| matches(regex, it)),
                value => matches(regex, value),
            },
        }
    }
}

impl Operand {
    fn find<'a>(&'a self, claims: &'a Value) -> Option<&'a Value> {
        match self {
            Self::Claim(path) => path.iter().try_fold(claims, |value, name| value.get(name)),
            Self::Literal(value) => Some(value),
        }
    }

    fn value<'a>(&'a self, claims: &'a Value) -> &'a Value {
        self.find(claims).unwrap_or(&Value::Null)
    }
}

/// As in Strimzi, the right value is converted to the left one's type, between strings and numbers.
fn equals(left: &Value, right: &Value) -> Option<bool> {
    let may_be_number = |text: &str| text.chars().all(|c| c.is_numeric() || "+-.eE".contains(c));
    match (left, right) {
        (Value::Number(_), Value::Number(_)) => compare(left, right, Ordering::is_eq),
        (Value::Number(_), Value::String(text)) if may_be_number(text) => {
            equals(left, &text.parse::<i64>().ok()?.into())
        }
        (Value::String(text), Value::Number(number)) if may_be_number(text) => {
            Some(*text == number.as_i128()?.to_string())
        }
        (Value::Array(list), Value::Array(_)) => list.iter().all(Value::is_string).then(|| left == right),
        (Value::Object(_), Value::Object(_)) => None,
        _ => Some(left == right),
    }
}

fn compare(left: &Value, right: &Value, holds: fn(Ordering) -> bool) -> Option<bool> {
    let double = |value: &Value| value.as_f64().filter(|it| it.abs() < 10_f64.powi(DIGITS_MAX.into()));
    Some(holds(match (left, right) {
        (Value::String(left), Value::String(right)) => left.encode_utf16().cmp(right.encode_utf16()),
        (Value::Number(first), Value::Number(second)) => match first.as_i128().zip(second.as_i128()) {
            Some((first, second)) => first.cmp(&second),
            None => double(left)?.partial_cmp(&double(right)?)?,
        },
        _ => return Some(false),
    }))
}

/// Strimzi fails on a list with a nested value or a malformed `\u` escape, whatever else it holds.
fn elements(list: &Value) -> Option<&[Value]> {
    let fails =
        |it: &Value| it.is_array() || it.is_object() || it.as_str().is_some_and(|it| it.contains(r"\u"));
    list.as_array().map(Vec::as_slice).filter(|list| !list.iter().any(fails))
}

/// Strimzi parses each string of a list again: as a path, as JSON, or as a quoted string with escapes.
fn is_reparsed(text: &str) -> bool {
    text.contains('\\') || text.trim_start_matches(|c| c <= ' ').starts_with(['@', '$', '[', '{', '\'', '"'])
}

/// One element that passes decides, even if the result for others is unknown.
fn any(list: &[Value], passes: impl Fn(&Value) -> Option<bool>) -> Option<bool> {
    let mut result = Some(false);
    for element in list {
        match passes(element).filter(|_| !element.as_str().is_some_and(is_reparsed)) {
            Some(true) => return Some(true),
            Some(false) => {}
            None => result = None,
        }
    }
    result
}

fn has(list: &[Value], value: &Value) -> Option<bool> {
    any(list, |element| equals(value, element))
}

fn intersects(left: &Value, right: &Value) -> Option<bool> {
    let right = elements(right)?;
    any(elements(left)?, |it| has(right, it))
}

fn size(value: &Value) -> Option<usize> {
    value.as_str().map(|text| text.encode_utf16().count()).or(value.as_array().map(Vec::len))
}

/// Applies only to printable ASCII. Beyond it, `.`, `\w` and case folding match more here than in Java.
fn matches(regex: &Regex, value: &Value) -> Option<bool> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.as_i128()?.to_string(),
        Value::Bool(flag) => flag.to_string(),
        _ => String::new(),
    };
    text.bytes().all(|byte| (b' '..=b'~').contains(&byte)).then(|| regex.is_match(&text).ok())?
}

#[cfg(test)]
mod tests {
    use super::Filter;

    fn check(expected: bool, filters: &[&str]) {
        let claims = serde_json::json!({
            "aud": ["strimzi.io", "api"], "sub": "app", "level": 7, "id": 9_007_199_254_740_993_u64,
            "kubernetes.io": {"name-space": "prod"}, "admin": false, "unit": "\u{212a}", "url": "a/b",
            "odd": ["@ops", "'banned'", "dev"], "nested": ["dev", {}], "escaped": ["dev", "corp\\users"],
            "large": 1e20, "ratio": 0.5,
        });
        for text in filters {
            assert_eq!(Filter::parse(text).expect(text).accepts(&claims), expected, "{text}");
        }
    }

    #[test]
    fn filters_accept_matching_claims() {
        check(
            true,
            &[
                "@.aud anyof ['strimzi.io']",
                "@.aud noneof ['x', 1, null] && @.aud subsetof [\"api\", 'strimzi.io', 'x']",
                "'api' in @.aud && @.sub nin [] && @.aud CONTAINS 'api' && @.sub contains 'pp'",
                "@['kubernetes.io'].name-space=='prod'&&@.['kubernetes.io']['name-space']",
                "@.level > -1.5 && @.level <= 7.0 && @.level == '7' && @.sub < 'b' && @.level != 8",
                "@.admin && @.admin == false && !@.absent && @.absent.deeper == null",
                "@.sub == 'app' || @.absent && @.absent",
                "!(@.absent && @.absent anyof ['x'])",
                r"@.sub =~ /A.+/i && @.aud =~ /ap./ && @.url =~ /a\/b/",
                "'dev' in @.odd && @.aud == ['strimzi.io', 'api'] && @.ratio >= 0.5",
                r"@.sub =~ /(?!x)(?:[a-c_]|\d)p{1,2}.*?/",
                "@.aud size 2 && @.sub empty false",
            ],
        );
    }

    #[test]
    fn filters_reject_other_claims() {
        check(
            false,
            &[
                "@.aud anyof ['strimzi']",
                "@.aud noneof ['api'] || @.aud subsetof ['api'] || 'api' nin @.aud",
                "(@.sub == 'app' || @.absent) && @.absent",
                "@.level < 7 || @.level >= 8 || @.level < 'z' || @.id == 9007199254740992",
                "@.sub =~ /ap|pp/ || @.sub =~ /APP/ || !@.sub",
            ],
        );
    }

    #[test]
    fn an_operator_that_does_not_apply_rejects_the_token_under_negation_too() {
        for text in [
            "@.sub anyof ['app']",
            "@.absent noneof ['x']",
            "'x' nin @.absent",
            "@.unit =~ /k/i",
            "'@ops' in @.odd",
            "'banned' nin @.odd",
            "@.odd =~ /@.*/",
            "@.nested contains 'dev'",
            "@.escaped anyof ['dev']",
            "@.large > 1",
            "'0.5' == 0.50",
            "@.level == '7.00000000000000000001'",
            "@.ratio =~ /.*/",
            "@.aud size 4294967298",
        ] {
            check(false, &[text, &format!("!({text})")]);
        }
    }

    #[test]
    fn syntax_with_another_meaning_in_strimzi_is_an_error() {
        let filters =
            "['a'] == @.a;['a'] != @.a;@.a&&@.b;@.a\t== 1;@.a in ['\t'];@.a < 1.00000000000000000001";
        let patterns = r"[[:alpha:]] [a-z--b] [a~~b] []a] \h \<a \p{Punct} (?U)a a{,2} a{2}{2} (a)\1";
        let patterns = patterns.split(' ').chain(["\u{212a}"]).map(|pattern| format!("@.a =~ /{pattern}/i"));
        for text in filters.split(';').map(String::from).chain(patterns) {
            assert!(Filter::parse(&text).is_err(), "{text}");
        }
    }

    #[test]
    fn unsupported_syntax_is_an_error() {
        let texts = "@..a;@.a[*];@.*;@.a[0];$.a;@.a.length() > 1;@.a ==;@.a = 1;@.a === 1;@.a and @.b;(@.a;@.a);\
                     !@.a == 1;'a';@.a == 'b;@.a == b;@.a in [1,;@.a in [[1]];@.a =~ /(/;@.a =~ /a)|(b/;\
                     @.a =~ /a/x;@.a == 'a\\n';@.a &&;@.a & @.b;@['a','b'];@.a \u{e9}";
        for text in texts.split(';').chain([&*"(".repeat(100_000)]) {
            assert!(Filter::parse(text).is_err(), "{text}");
        }
    }
}
