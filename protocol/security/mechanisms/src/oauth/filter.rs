//! Evaluates `oauth.custom.claim.check`: a JSONPath filter, in Jayway's dialect, over a token's claims.
//!
//! Invariants:
//! - syntax that is not implemented fails the parse, and so the start;
//! - an operator that cannot be applied to a claim rejects the token, also under a negation.

mod parser;

use std::cmp::Ordering;

use fancy_regex::Regex;
use serde_json::{Number, Value};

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

/// Returns `None` if it does not apply to values of these types.
type Operator = fn(&Value, &Value) -> Option<bool>;

const OPERATORS: [(&str, Operator); 14] = [
    ("==", |left, right| Some(equals(left, right))),
    ("!=", |left, right| Some(!equals(left, right))),
    ("<", |left, right| Some(order(left, right).is_some_and(Ordering::is_lt))),
    ("<=", |left, right| Some(order(left, right).is_some_and(Ordering::is_le))),
    (">", |left, right| Some(order(left, right).is_some_and(Ordering::is_gt))),
    (">=", |left, right| Some(order(left, right).is_some_and(Ordering::is_ge))),
    ("in", |left, right| Some(has(right.as_array()?, left))),
    ("nin", |left, right| Some(!has(right.as_array()?, left))),
    ("anyof", |left, right| Some(shared_count(left, right)? > 0)),
    ("noneof", |left, right| Some(shared_count(left, right)? == 0)),
    ("subsetof", |left, right| Some(shared_count(left, right)? == left.as_array()?.len())),
    ("contains", |left, right| match (left, right) {
        (Value::String(text), Value::String(part)) => Some(text.contains(part)),
        _ => Some(left.as_array().is_some_and(|list| has(list, right))),
    }),
    ("size", |left, right| Some(size(left)? as u64 == right.as_u64()?)),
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
                Value::Array(list) => list.iter().try_fold(false, |any, it| Some(any || matches(regex, it)?)),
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
fn equals(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(_), Value::Number(_)) => order(left, right) == Some(Ordering::Equal),
        (Value::Number(_), Value::String(text)) => {
            let integer = text.parse::<i64>().ok().map(Number::from);
            let number = integer.or_else(|| Number::from_f64(text.parse().ok()?));
            number.is_some_and(|number| equals(left, &Value::Number(number)))
        }
        (Value::String(text), Value::Number(number)) => *text == number.to_string(),
        _ => left == right,
    }
}

fn order(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::String(left), Value::String(right)) => Some(left.encode_utf16().cmp(right.encode_utf16())),
        (Value::Number(left), Value::Number(right)) => match left.as_i128().zip(right.as_i128()) {
            Some((left, right)) => Some(left.cmp(&right)),
            None => left.as_f64()?.partial_cmp(&right.as_f64()?),
        },
        _ => None,
    }
}

fn has(list: &[Value], value: &Value) -> bool {
    list.iter().any(|element| equals(value, element))
}

/// How many elements of the left list are in the right one.
fn shared_count(left: &Value, right: &Value) -> Option<usize> {
    let (left, right) = (left.as_array()?, right.as_array()?);
    Some(left.iter().filter(|value| has(right, value)).count())
}

fn size(value: &Value) -> Option<usize> {
    value.as_str().map(|text| text.encode_utf16().count()).or(value.as_array().map(Vec::len))
}

/// Applies only to printable ASCII. Beyond it, `.`, `\w` and case folding match more here than in Java.
fn matches(regex: &Regex, value: &Value) -> Option<bool> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Number(_) | Value::Bool(_) => value.to_string(),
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
        for text in ["@.sub anyof ['app']", "@.absent noneof ['x']", "'x' nin @.absent", "@.unit =~ /k/i"] {
            check(false, &[text, &format!("!({text})")]);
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
