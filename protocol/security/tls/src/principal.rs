//! From a client's certificate to its user name: the subject as Java prints it (RFC 2253), then
//! `ssl.principal.mapping.rules`.
//!
//! ACLs and `super.users` hold these very strings, so the format is Java's to the byte.

use std::fmt::Write;

use fancy_regex::{Captures, Regex};
use security::pattern::from_java;
use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The parsed value of `ssl.principal.mapping.rules`.
#[derive(Debug)]
pub struct MappingRules(Vec<Option<Rule>>);

/// `RULE:pattern/replacement/[L|U]`; `DEFAULT` is `None`.
#[derive(Debug)]
struct Rule {
    whole: Regex,
    pattern: Regex,
    replacement: String,
    case: Option<char>,
}

impl MappingRules {
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let number = rules.len() + 1;
            let malformed = || format!("rule {number} is neither DEFAULT nor RULE:pattern/replacement/[L|U]");
            if let Some(after) = rest.strip_prefix("DEFAULT") {
                rules.push(None);
                rest = after;
            } else {
                let (pattern, after) =
                    rest.strip_prefix("RULE:").and_then(until_slash).ok_or_else(malformed)?;
                let (replacement, after) = until_slash(after).ok_or_else(malformed)?;
                let case = after.chars().next().filter(|flag| matches!(flag, 'L' | 'U'));
                let compile =
                    |text: &str| Regex::new(text).map_err(|error| format!("rule {number}: {error}"));
                let pattern = from_java(pattern)
                    .ok_or_else(|| format!("rule {number}: the pattern is malformed or not supported"))?;
                let anchored = format!("\\A(?:{pattern})\\z");
                let pattern = compile(&pattern)?;
                let whole = compile(&anchored)?;
                rules.push(Some(Rule { whole, pattern, replacement: replacement.to_owned(), case }));
                rest = &after[usize::from(case.is_some())..];
            }
            rest = rest.trim_start();
            if !rest.is_empty() {
                rest = rest.strip_prefix(',').ok_or_else(malformed)?.trim_start();
            }
        }
        Ok(Self(rules))
    }

    /// The user name by the first rule that matches the whole subject. `None` if there is none, or if
    /// matching gives up.
    #[must_use]
    pub fn apply(&self, subject: &str) -> Option<String> {
        for rule in &self.0 {
            let Some(rule) = rule else { return Some(subject.to_owned()) };
            if rule.whole.is_match(subject).ok()? {
                return rule.replace_all(subject);
            }
        }
        None
    }
}

impl Rule {
    /// Java's `replaceAll`, which also replaces an empty match right after another match.
    fn replace_all(&self, subject: &str) -> Option<String> {
        let mut name = String::new();
        let mut copied = 0;
        let mut from = 0;
        while from <= subject.len()
            && let Some(captures) = self.pattern.captures_from_pos(subject, from).ok()?
        {
            let found = captures.get(0)?;
            name += subject.get(copied..found.start())?;
            self.expand(&captures, &mut name)?;
            copied = found.end();
            let next_len = subject[copied..].chars().next().map_or(1, char::len_utf8);
            from = copied + if found.as_str().is_empty() { next_len } else { 0 };
        }
        name += &subject[copied..];
        Some(match self.case {
            Some('L') => name.to_lowercase(),
            Some(_) => name.to_uppercase(),
            None => name,
        })
    }

    /// Expands the rule's replacement. A `$n` that refers to no capture group is kept as literal text.
    fn expand(&self, captures: &Captures<'_, str>, name: &mut String) -> Option<()> {
        let mut rest = self.replacement.as_str();
        while let Some((before, after)) = rest.find(['$', '\\']).map(|at| rest.split_at(at)) {
            name.push_str(before);
            let is_escape = after.starts_with('\\');
            let after = &after[1..];
            if is_escape {
                let escaped = after.chars().next()?;
                name.push(escaped);
                rest = &after[escaped.len_utf8()..];
            } else if let Some((group, tail)) = after.strip_prefix('{').and_then(|it| it.split_once('}')) {
                self.pattern.capture_names().find(|known| *known == Some(group))?;
                name.push_str(captures.name(group).map_or("", |found| found.as_str()));
                rest = tail;
            } else {
                let digits = after.bytes().take_while(u8::is_ascii_digit).count();
                let group =
                    |len: usize| Some((after[..len].parse().ok().filter(|it| *it < captures.len())?, len));
                let (text, len) = match (1..=digits).rev().find_map(group) {
                    Some((number, len)) => (captures.get(number).map_or("", |found| found.as_str()), len),
                    None => ("$", 0),
                };
                name.push_str(text);
                rest = &after[len..];
            }
        }
        name.push_str(rest);
        Some(())
    }
}

/// Splits at the first `/` that has no backslash in front.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|c| {
        let is_end = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    })
}

/// Formats a distinguished name by RFC 2253, which lists the relative names in reverse order.
pub(crate) fn rfc2253(name: &X509Name<'_>) -> String {
    let mut parts: Vec<String> =
        name.iter().map(|rdn| rdn.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.reverse();
    parts.join(",")
}

/// The name of an attribute type in RFC 2253.
pub(crate) fn keyword(oid: &str) -> Option<&'static str> {
    KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword)
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    const STRINGS: [Tag; 6] = [
        Tag::PrintableString,
        Tag::Utf8String,
        Tag::TeletexString,
        Tag::Ia5String,
        Tag::GeneralString,
        Tag::BmpString,
    ];
    let oid = attribute.attr_type().to_id_string();
    let value = attribute.attr_value();
    let keyword = keyword(&oid);
    let mut out = format!("{}=", keyword.unwrap_or(&oid));
    if keyword.is_none() || !STRINGS.contains(&value.tag()) {
        out.push('#');
        for byte in value.to_der_vec().unwrap_or_default() {
            write!(out, "{byte:02x}").expect("a string grows");
        }
        return out;
    }
    // Java reads every kind of string as UTF-8 here.
    let text = String::from_utf8_lossy(value.data);
    let is_blank = |c| c == ' ' || c == '\r';
    let inner = text.len() - text.trim_start_matches(is_blank).len()..text.trim_end_matches(is_blank).len();
    for (at, c) in text.char_indices() {
        match c {
            '\0' => out += "\\00",
            _ if ",=+<>#;\"\\".contains(c) || !inner.contains(&at) => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_gives_the_name() {
        let several = "RULE:^CN=(.*?),OU=Service.*$/$1/L , RULE:^CN=(.*?),OU=(.*?),O=.*$/$1@$2/U,DEFAULT";
        for (rules, subject, name) in [
            (several, "CN=App,OU=Services,O=x", Some("app")),
            (several, "CN=a,OU=b,O=x", Some("A@B")),
            (several, "CN=a", Some("CN=a")),
            ("RULE:CN=a/x/", "CN=ab", None),
            ("RULE:(.*)/x$1/", "CN=a", Some("xCN=ax")),
            ("RULE:^CN=(.*)$/$1$4$12/", "CN=a", Some("a$4a2")),
            ("RULE:^CN=a\\/(?<rest>.*)$/${rest}\\/\\$/", "CN=a/b", Some("b/$")),
            ("RULE:^(?!CN=root)CN=(.*)$/$1/", "CN=root", None),
            (r"RULE:^CN=(\w+)$/$1/L", "CN=\u{212a}afka", None),
            (r"RULE:^CN=([\w.]+)\s\D\W$/$1/L", "CN=A.b xü", Some("a.b")),
            (r"RULE:^CN=\\w(\d)$/$1/", r"CN=\w7", Some("7")),
            ("", "CN=a", None),
        ] {
            assert_eq!(MappingRules::parse(rules).unwrap().apply(subject).as_deref(), name, "{rules}");
        }
    }

    #[test]
    fn a_pattern_matches_what_it_matches_in_java() {
        for (pattern, matching, other) in [
            (r"a\Q.b(\E+\Q)", "a.b(()", "axb()"),
            (r"[\Qa-c\E]", "-", "b"),
            (r"\p{Alpha}\p{Punct}\P{Digit}", "a$٣", "ä$x"),
            (r"\p{IsLatin}\p{javaLowerCase}\pL\p{IsAlphabetic}", "Ääää", "ÄÄää"),
            (r"(?U)\w\p{Alnum}", "ää", "ä-"),
            (r"(?i)k[a-c][^x]ä", "KByä", "KByÄ"),
            (r"(?iu)ä(?-i:b)", "Äb", "ÄB"),
            (r"((?i)a)b\1", "AbA", "ABA"),
            (r"\h\H\0101\u0042\x43\cI?\R?\Z", " aABC", "aaABC"),
            (r"\<a\>\=", "<a>=", "a="),
            (r"[\w-.]+[+--][]~~]", "a-.,~", "a-.,a"),
            (r"[[:alpha:]][a-z&&[^b]]", ":a", "xa"),
            (r"(?x) a [b c] \ d # e", "ab d", "a  d"),
            (r"a++b{1,2}?.", "aabx", "aab\r"),
        ] {
            let rules = MappingRules::parse(&format!("RULE:{pattern}/x/")).expect(pattern);
            assert!(rules.apply(matching).is_some() && rules.apply(other).is_none(), "{pattern}");
        }
    }

    #[test]
    fn a_malformed_principal_mapping_rule_is_reported_by_its_number() {
        for rules in [
            "DEFAULT,x",
            "DEFAULT,RULE:a/b",
            "DEFAULT,RULE:a/b/X",
            "DEFAULT,RULE:(/b/",
            "DEFAULT,RULE:a)(/b/",
        ] {
            assert!(MappingRules::parse(rules).unwrap_err().starts_with("rule 2"), "{rules}");
        }
    }
}
