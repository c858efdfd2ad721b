//! JMX object names and patterns: `domain:key=value,...`, where a value may be quoted and may contain
//! wildcards.
//!

use crate::view::metric::{Metric, parts_of};
use std::borrow::Cow;

/// The order in which the keys of a name are written.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum KeyOrder {
    /// Alphabetical.
    #[default]
    Canonical,
    /// As the bean was registered, or as the request wrote it.
    Given,
}

/// A parsed name or pattern. The order of its keys does not matter.
pub struct Pattern<'a> {
    domain: Vec<Glob>,
    keys: Vec<(&'a str, Vec<Glob>)>,
    /// The key list contains `*`: a bean may have further keys.
    is_open: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Glob {
    Literal(u8),
    AnyOne,
    AnyMany,
}

impl<'a> Pattern<'a> {
    pub fn of(name: &'a str) -> Self {
        let (domain, keys) = parse(name);
        let is_open = keys.contains(&("*", ""));
        let keys = keys.into_iter().filter(|(key, _)| *key != "*").map(|(key, value)| (key, globs(value)));
        Self { domain: globs(domain), keys: keys.collect(), is_open }
    }

    /// Whether the pattern can match more than one MBean.
    pub fn has_wildcard(&self) -> bool {
        let mut globs = self.keys.iter().flat_map(|(_, value)| value).chain(&self.domain);
        self.is_open || globs.any(|glob| !matches!(glob, Glob::Literal(_)))
    }

    /// Whether some beans of a metric may match. A `*` in the table stands for any value.
    pub fn may_match(&self, metric: &Metric) -> bool {
        let (domain, keys) = parts_of(metric.bean);
        let is_named = |key: &str| self.keys.iter().any(|(named, _)| *named == key);
        let keys = keys.filter(|(key, value)| *value != "*" || !metric.omits_empty_keys() || is_named(key));
        self.matches_by(domain, &keys.collect::<Vec<_>>(), |globs, value| {
            value == "*" || is_like(globs, value)
        })
    }

    /// Whether a bean matches. `keys` has unquoted values; the pattern may leave out the quotes too.
    pub fn matches(&self, domain: &str, keys: &[(&str, &str)]) -> bool {
        self.matches_by(domain, keys, |globs, value| is_like(globs, value) || is_like(globs, &quoted(value)))
    }

    fn matches_by(&self, domain: &str, keys: &[(&str, &str)], fits: fn(&[Glob], &str) -> bool) -> bool {
        let count = self.keys.len();
        let is_present = |(key, globs): &(&str, Vec<Glob>)| {
            keys.iter().any(|(other, value)| other == key && fits(globs, value))
        };
        (count == keys.len() || (self.is_open && count < keys.len()))
            && is_like(&self.domain, domain)
            && self.keys.iter().all(is_present)
    }
}

/// The name of a bean, from unquoted values.
pub fn name(domain: &str, keys: &[(&str, &str)], order: KeyOrder) -> String {
    joined(domain, keys.iter().map(|(key, value)| (*key, quoted(value))).collect(), order)
}

/// A name or pattern from a request, as a response repeats it. Patterns are always canonical.
pub fn reordered(name: &str, order: KeyOrder) -> String {
    if !name.contains(':') {
        return name.to_owned();
    }
    let order = if Pattern::of(name).has_wildcard() { KeyOrder::Canonical } else { order };
    let (domain, keys) = parse(name);
    joined(domain, keys.into_iter().map(|(key, value)| (key, value.into())).collect(), order)
}

fn joined(domain: &str, mut keys: Vec<(&str, Cow<'_, str>)>, order: KeyOrder) -> String {
    if order == KeyOrder::Canonical {
        keys.sort_unstable_by_key(|(key, _)| (*key == "*", *key));
    }
    let keys =
        keys.iter().map(|(key, value)| if *key == "*" { "*".to_owned() } else { format!("{key}={value}") });
    format!("{domain}:{}", keys.collect::<Vec<_>>().join(","))
}

/// Splits a name at the commas outside quotes. Values keep their quotes.
pub fn parse(name: &str) -> (&str, Vec<(&str, &str)>) {
    let (domain, keys) = name.split_once(':').unwrap_or((name, ""));
    let mut is_quoted = false;
    let mut is_escaped = false;
    let keys = keys.split(|c| {
        is_quoted ^= c == '"' && !is_escaped;
        is_escaped = is_quoted && c == '\\' && !is_escaped;
        c == ',' && !is_quoted
    });
    (domain, keys.map(|key| key.split_once('=').unwrap_or((key, ""))).collect())
}

/// A value as Kafka registers it: quoted unless it consists of word characters, blanks, `-`, `%` and `.`.
fn quoted(value: &str) -> Cow<'_, str> {
    if value.chars().all(|c| c.is_ascii_alphanumeric() || "_-%. \t".contains(c)) {
        return value.into();
    }
    let mut text = String::from('"');
    for c in value.chars() {
        match c {
            '\n' => text.push_str("\\n"),
            '"' | '\\' | '*' | '?' => text.extend(['\\', c]),
            c => text.push(c),
        }
    }
    (text + "\"").into()
}

/// A backslash stays, since quoted values are compared with their escapes, and makes the next character
/// literal.
fn globs(text: &str) -> Vec<Glob> {
    let mut is_escaped = false;
    let glob = |byte| {
        let glob = match byte {
            b'*' if !is_escaped => Glob::AnyMany,
            b'?' if !is_escaped => Glob::AnyOne,
            byte => Glob::Literal(byte),
        };
        is_escaped = byte == b'\\' && !is_escaped;
        glob
    };
    text.bytes().map(glob).collect()
}

fn is_like(globs: &[Glob], text: &str) -> bool {
    let text = text.as_bytes();
    let mut g = 0;
    let mut t = 0;
    let mut star = None;
    while t < text.len() {
        if globs.get(g) == Some(&Glob::AnyMany) {
            star = Some((g, t));
            g += 1;
        } else if globs.get(g).is_some_and(|glob| [Glob::AnyOne, Glob::Literal(text[t])].contains(glob)) {
            g += 1;
            t += 1;
        } else if let Some((at, from)) = star {
            // Backtrack: the last star takes one more byte.
            star = Some((at, from + 1));
            g = at + 1;
            t = from + 1;
        } else {
            return false;
        }
    }
    globs[g..].iter().all(|glob| *glob == Glob::AnyMany)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn object_name_patterns_match_as_in_jmx() {
        let keys = [("type", "BrokerTopicMetrics"), ("name", "BytesInPerSec"), ("topic", "t")];
        for (pattern, is_meant) in [
            ("kafka.server:topic=t,name=BytesInPerSec,type=BrokerTopicMetrics", true),
            ("kafka.server:name=BytesInPerSec,type=BrokerTopicMetrics", false),
            ("kafka.server:name=BytesInPerSec,type=BrokerTopicMetrics,*", true),
            ("kafka.*:type=Broker*Metrics,name=*,topic=?", true),
            ("kafka.server:type=Broker*Metrics,name=*,topic=??", false),
            ("*:*", true),
        ] {
            assert_eq!(Pattern::of(pattern).matches("kafka.server", &keys), is_meant, "{pattern}");
        }
        assert_eq!(reordered("a:type=B,name=C,*", KeyOrder::Canonical), "a:name=C,type=B,*");
    }

    #[test]
    fn a_log_directory_is_quoted_and_found_by_its_quoted_name() {
        for (dir, written) in [
            ("/var/data", r#""/var/data""#),
            ("/a,b=c:d", r#""/a,b=c:d""#),
            ("/a*\"?\\,\n", r#""/a\*\"\?\\,\n""#),
        ] {
            let keys = [("type", "LogManager"), ("logDirectory", dir)];
            let given = name("kafka.log", &keys, KeyOrder::Given);
            assert_eq!(given, format!("kafka.log:type=LogManager,logDirectory={written}"));
            assert_eq!(reordered(&given, KeyOrder::Canonical), name("kafka.log", &keys, KeyOrder::Canonical));
            let pattern = Pattern::of(&given);
            assert!(pattern.matches("kafka.log", &keys) && !pattern.has_wildcard(), "{given}");
            assert!(!pattern.matches("kafka.log", &[keys[0], ("logDirectory", "/other")]), "{given}");
            for wildcard in ["*", "\"*\"", "\"/*\""] {
                let pattern = format!("kafka.log:logDirectory={wildcard},*");
                assert!(Pattern::of(&pattern).matches("kafka.log", &keys), "{pattern} {dir}");
            }
        }
        assert!(Pattern::of("a:dir=/var/data").matches("a", &[("dir", "/var/data")]));
    }
}
