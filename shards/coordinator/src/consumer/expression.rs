//! Regular expressions over topic names (KIP-848): the RE2 syntax that Kafka specifies, implemented on the
//! `regex` crate.
//!
//! Both match in linear time, but their syntax differs in details (`[` within brackets, literal braces,
//! `\Q`), so expressions are parsed here and translated. The error messages are Kafka's.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use regex::bytes::{Regex, RegexBuilder};

/// How large a compiled expression may become. A list of some thousand topics fits.
const SIZE_MAX: usize = 1 << 20;

/// The highest number in a repetition, as RE2 has it.
const REPEAT_MAX: u32 = 1000;

/// The highest character possible in a topic name. Higher ones are dropped from expressions: they cannot
/// match, and case folding them takes seconds.
const CHARACTER_MAX: char = '\x7f';

/// The maximum number of Unicode classes in an expression.
const CLASSES_COUNT_MAX: usize = 16;

const TOO_LARGE: &str = "expression too large";

/// An expression that matches whole names.
#[derive(Clone, Debug)]
pub struct Expression(Regex);

impl Expression {
    /// Compiles an expression, or returns the syntax error.
    pub fn new(text: &str) -> Result<Self, &'static str> {
        Self::within(text, SIZE_MAX)
    }

    /// Compiles an expression with a size limit, which also bounds the compile time.
    pub fn within(text: &str, size_max: usize) -> Result<Self, &'static str> {
        if text.len() > size_max / 16 {
            return Err(TOO_LARGE);
        }
        let mut translation = Translation {
            rest: text.chars().peekable(),
            out: String::from(r"\A(?:"),
            classes: BTreeMap::new(),
        };
        translation.expression()?;
        if translation.out.len() > size_max / 4 {
            return Err(TOO_LARGE);
        }
        translation.out.push_str(r")\z");
        match RegexBuilder::new(&translation.out).size_limit(size_max).build() {
            Ok(regex) => Ok(Self(regex)),
            Err(regex::Error::CompiledTooBig(_)) => Err(TOO_LARGE),
            Err(_) => Err("invalid character class range"),
        }
    }

    /// Whether the expression matches the entire name.
    #[must_use]
    pub fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic.as_bytes())
    }
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

struct Translation<'a> {
    rest: Peekable<Chars<'a>>,
    out: String,
    /// The Unicode classes used so far, translated to the contents of a bracket expression.
    classes: BTreeMap<String, String>,
}

/// The token that precedes a repetition operator.
#[derive(Clone, Copy, PartialEq)]
enum Before {
    Nothing,
    Something,
    Repetition,
}

impl Translation<'_> {
    fn expression(&mut self) -> Result<(), &'static str> {
        let mut depth = 0_u32;
        let mut before = Before::Nothing;
        while let Some(next) = self.rest.next() {
            match next {
                '*' | '+' | '?' => {
                    before = self.repetition(before)?;
                    self.out.push(next);
                    self.maybe_lazy();
                }
                '{' => match self.counts()? {
                    Some(counts) => {
                        before = self.repetition(before)?;
                        self.out.push_str(&counts);
                        self.maybe_lazy();
                    }
                    None => {
                        self.literal('{');
                        before = Before::Something;
                    }
                },
                '(' => {
                    depth += 1;
                    self.out.push('(');
                    if self.rest.next_if_eq(&'?').is_some() && self.group()? {
                        depth -= 1;
                    }
                    before = Before::Nothing;
                }
                ')' => {
                    depth = depth.checked_sub(1).ok_or("missing closing )")?;
                    self.out.push(')');
                    before = Before::Something;
                }
                '|' => {
                    self.out.push('|');
                    before = Before::Nothing;
                }
                _ => {
                    match next {
                        '^' | '$' | '.' => self.out.push(next),
                        '[' => self.class()?,
                        '\\' if self.rest.next_if_eq(&'Q').is_some() => self.quoted(),
                        '\\' => self.escape()?,
                        _ => self.literal(next),
                    }
                    before = Before::Something;
                }
            }
        }
        if depth == 0 { Ok(()) } else { Err("missing closing )") }
    }

    /// A repetition needs an operand, which must not be another repetition.
    fn repetition(&mut self, before: Before) -> Result<Before, &'static str> {
        match before {
            Before::Nothing => Err("missing argument to repetition operator"),
            Before::Something => Ok(Before::Repetition),
            Before::Repetition => Err("invalid nested repetition operator"),
        }
    }

    fn maybe_lazy(&mut self) {
        if self.rest.next_if_eq(&'?').is_some() {
            self.out.push('?');
        }
    }

    /// Parses the repetition counts after `{`. Returns `None` if the brace is a literal.
    fn counts(&mut self) -> Result<Option<String>, &'static str> {
        let text: String = self.rest.clone().take_while(|c| *c != '}').take(32).collect();
        let (least, most) = match text.split_once(',') {
            Some((least, most)) => (least, (!most.is_empty()).then_some(most)),
            None => (&*text, Some(&*text)),
        };
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let is_closed = self.rest.clone().nth(text.chars().count()) == Some('}');
        if !is_closed || !is_number(least) || !most.is_none_or(is_number) {
            return Ok(None);
        }
        let number =
            |text: &str| text.parse().ok().filter(|n: &u32| *n <= REPEAT_MAX).ok_or("invalid repeat count");
        let least = number(least)?;
        if most.map(number).transpose()?.is_some_and(|most| most < least) {
            return Err("invalid repeat count");
        }
        self.rest.nth(text.len());
        Ok(Some(format!("{{{text}}}")))
    }

    /// Parses the text after `(?`. Returns whether the group is already closed, as when it only sets flags.
    fn group(&mut self) -> Result<bool, &'static str> {
        self.out.push('?');
        if matches!(self.rest.peek(), Some('P' | '<')) {
            self.rest.next_if_eq(&'P');
            self.rest.next_if_eq(&'<').ok_or("invalid named capture")?;
            // Capture names are dropped: they are unused, and the crate rejects some that RE2 accepts.
            loop {
                match self.rest.next() {
                    Some('>') => break,
                    Some(c) if c.is_alphanumeric() || c == '_' => {}
                    _ => return Err("invalid named capture"),
                }
            }
            self.out.push(':');
            return Ok(false);
        }
        loop {
            match self.rest.next() {
                Some(flag @ ('i' | 'm' | 's' | 'U' | '-')) => self.out.push(flag),
                Some(end @ (':' | ')')) => {
                    if self.out.ends_with('?') && end == ')' || self.out.ends_with('-') {
                        return Err("invalid or unsupported Perl syntax");
                    }
                    self.out.push(end);
                    return Ok(end == ')');
                }
                _ => return Err("invalid or unsupported Perl syntax"),
            }
        }
    }

    /// Copies the text up to `\E` as literals.
    fn quoted(&mut self) {
        while let Some(next) = self.rest.next() {
            if next == '\\' && self.rest.next_if_eq(&'E').is_some() {
                return;
            }
            self.literal(next);
        }
    }

    fn literal(&mut self, c: char) {
        if c.is_ascii_alphanumeric() {
            self.out.push(c);
        } else {
            self.out.push_str(&format!("\\x{{{:X}}}", u32::from(c)));
        }
    }

    /// Parses an escape sequence outside brackets.
    fn escape(&mut self) -> Result<(), &'static str> {
        match self.rest.peek().copied() {
            Some('b') => self.out.push_str(r"(?-u:\b)"),
            Some('B') => self.out.push_str(r"(?-u:\B)"),
            Some('A') => self.out.push_str(r"\A"),
            Some('z') => self.out.push_str(r"\z"),
            Some('C') => self.out.push_str(r"(?s:.)"),
            _ if self.maybe_named_class()? => return Ok(()),
            _ => {
                let c = self.escaped()?;
                self.literal(c);
                return Ok(());
            }
        }
        self.rest.next();
        Ok(())
    }

    /// Parses a Perl class such as `\d`, or `\p`, inside or outside brackets.
    fn maybe_named_class(&mut self) -> Result<bool, &'static str> {
        let class = match self.rest.peek() {
            Some('d') => "[0-9]",
            Some('D') => "[^0-9]",
            Some('s') => r"[\t\n\f\r ]",
            Some('S') => r"[^\t\n\f\r ]",
            Some('w') => "[0-9A-Za-z_]",
            Some('W') => "[^0-9A-Za-z_]",
            Some('p' | 'P') => {
                let mut is_negated = self.rest.next() == Some('P');
                let mut name = String::new();
                if self.rest.next_if_eq(&'{').is_some() {
                    is_negated ^= self.rest.next_if_eq(&'^').is_some();
                    loop {
                        match self.rest.next() {
                            Some('}') => break,
                            Some(c) if c.is_ascii_alphanumeric() || c == '_' => name.push(c),
                            _ => return Err("invalid character class range"),
                        }
                    }
                } else {
                    name.extend(self.rest.next().filter(char::is_ascii_alphabetic));
                }
                if name.is_empty() {
                    return Err("invalid character class range");
                }
                let class = self.unicode_class(name)?;
                self.out.push_str(if is_negated { "[^" } else { "[" });
                self.out.push_str(&class);
                self.out.push(']');
                return Ok(true);
            }
            _ => return Ok(false),
        };
        self.rest.next();
        self.out.push_str(class);
        Ok(true)
    }

    /// The ASCII subset of a Unicode class.
    fn unicode_class(&mut self, name: String) -> Result<String, &'static str> {
        if let Some(class) = self.classes.get(&name) {
            return Ok(class.clone());
        }
        if self.classes.len() == CLASSES_COUNT_MAX {
            return Err(TOO_LARGE);
        }
        let all = Regex::new(&format!("\\p{{{name}}}")).map_err(|_| "invalid character class range")?;
        // Brackets must not be empty, and no topic name contains this character.
        let mut class = String::from(r"\x{80}");
        for byte in (0..=CHARACTER_MAX as u8).filter(|byte| all.is_match(&[*byte])) {
            class.push_str(&format!("\\x{byte:02X}"));
        }
        self.classes.insert(name, class.clone());
        Ok(class)
    }

    /// Parses an escape sequence that denotes one character.
    fn escaped(&mut self) -> Result<char, &'static str> {
        const INVALID: &str = "invalid escape sequence";
        let next = self.rest.next().ok_or("trailing backslash at end of expression")?;
        let code = match next {
            'a' => 7,
            'f' => 12,
            'n' => 10,
            'r' => 13,
            't' => 9,
            'v' => 11,
            '0'..='7' => {
                // A single digit would be a backreference, which cannot be matched in linear time.
                if next != '0' && !matches!(self.rest.peek(), Some('0'..='7')) {
                    return Err(INVALID);
                }
                let mut code = next.to_digit(8).ok_or(INVALID)?;
                for _ in 0..2 {
                    let Some(digit) = self.rest.next_if(|c| c.is_digit(8)).and_then(|c| c.to_digit(8)) else {
                        break;
                    };
                    code = code * 8 + digit;
                }
                code
            }
            'x' if self.rest.next_if_eq(&'{').is_some() => {
                let mut code = 0_u32;
                let mut digits_count = 0;
                while let Some(digit) =
                    self.rest.next_if(char::is_ascii_hexdigit).and_then(|c| c.to_digit(16))
                {
                    code = code.saturating_mul(16).saturating_add(digit);
                    digits_count += 1;
                }
                if digits_count == 0 || self.rest.next() != Some('}') {
                    return Err(INVALID);
                }
                code
            }
            'x' => {
                let mut digit = || self.rest.next().and_then(|c| c.to_digit(16)).ok_or(INVALID);
                digit()? * 16 + digit()?
            }
            c if c.is_ascii() && !c.is_ascii_alphanumeric() => u32::from(c),
            _ => return Err(INVALID),
        };
        char::from_u32(code).ok_or(INVALID)
    }

    /// Parses a character class after `[`.
    fn class(&mut self) -> Result<(), &'static str> {
        self.out.push('[');
        if self.rest.next_if_eq(&'^').is_some() {
            self.out.push('^');
        }
        let mut is_first = true;
        loop {
            let next = self.rest.next().ok_or("missing closing ]")?;
            match next {
                ']' if !is_first => break,
                '[' if self.rest.peek() == Some(&':') => self.posix_class()?,
                '\\' if self.maybe_named_class()? => {}
                _ => {
                    let low = if next == '\\' { self.escaped()? } else { next };
                    let mut ahead = self.rest.clone();
                    let is_range = ahead.next() == Some('-') && ahead.next().is_some_and(|c| c != ']');
                    self.literal(low);
                    if is_range {
                        self.rest.next();
                        let high = match self.rest.next() {
                            Some('\\') => self.escaped()?,
                            high => high.ok_or("missing closing ]")?,
                        };
                        if high < low {
                            return Err("invalid character class range");
                        }
                        if low < CHARACTER_MAX {
                            self.out.push('-');
                            self.literal(high.min(CHARACTER_MAX));
                        }
                    }
                }
            }
            is_first = false;
        }
        self.out.push(']');
        Ok(())
    }

    /// Parses a POSIX class such as `[:alpha:]`, from the colon on. If it is unterminated, the bracket is a
    /// literal.
    fn posix_class(&mut self) -> Result<(), &'static str> {
        let name: String =
            self.rest.clone().skip(1).take_while(|c| c.is_ascii_lowercase() || *c == '^').take(8).collect();
        let mut depends_on = self.rest.clone().skip(1 + name.len());
        if (depends_on.next(), depends_on.next()) != (Some(':'), Some(']')) {
            self.literal('[');
            return Ok(());
        }
        const NAMES: [&str; 14] = [
            "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
            "space", "upper", "word", "xdigit",
        ];
        if !NAMES.contains(&name.trim_prefix('^')) {
            return Err("invalid character class range");
        }
        self.rest.nth(name.len() + 2);
        self.out.push_str(&format!("[:{name}:]"));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Case folding every character of these ranges would take minutes.
    #[test]
    fn regex_ignores_non_ascii_ranges() {
        for part in [r"[ -\x{10FFFF}]", r"\p{Any}", r"[^\P{Any}]", r"\w", "."] {
            let text = format!("(?i){}", part.repeat(60_000 / part.len()));
            assert_eq!(Expression::new(&text).err(), Some(TOO_LARGE), "{part}");
        }
    }

    /// Each line has an expression, then the names that it matches or its error.
    #[test]
    fn regex_syntax_matches_re2() {
        let names = ["a", "ab", "abc", "a.b", "a-b", "foo1", "foo-22", "FOO", "bar_x"];
        let cases = [
            ("a|ab", "a ab"),
            ("a.b", "a.b a-b"),
            (r"a\.b", "a.b"),
            (r"\Qa.b\E", "a.b"),
            (r"\Qa.b", "a.b"),
            ("foo.*", "foo1 foo-22"),
            ("(?i)foo", "FOO"),
            ("(?i:f)oo", ""),
            (r"\w+", "a ab abc foo1 FOO bar_x"),
            (r"[\w.]+", "a ab abc a.b foo1 FOO bar_x"),
            (r"[^\W_]+", "a ab abc foo1 FOO"),
            ("[[:alpha:]]+", "a ab abc FOO"),
            ("[a-c]{1,2}", "a ab"),
            ("[a-c]{2,}", "ab abc"),
            ("a{,2}", ""),
            ("[[ab&&c]+", "a ab abc"),
            ("[+--a-c]+", "a ab abc a-b"),
            ("[]a]+", "a"),
            (r"\x61\142", "ab"),
            (r"\pL+", "a ab abc FOO"),
            (r"\p{^L}+", ""),
            (r"[\p{Lu}\PL]+", "FOO"),
            (r"(?i)\p{Lu}+", "a ab abc FOO"),
            (r"\p{Greek}|[^\p{Greek}]{2}", "ab"),
            (r"[b-\x{10FFFF}]+|[\x{80}-\x{10FFFF}]", ""),
            (r"[a-\x{10FFFF}]+", "a ab abc"),
            ("(?P<x>a)(?<y>b)", "ab"),
            ("", ""),
            ("(", "missing closing )"),
            (")", "missing closing )"),
            ("[a", "missing closing ]"),
            ("*", "missing argument to repetition operator"),
            ("a**", "invalid nested repetition operator"),
            ("a{1001}", "invalid repeat count"),
            ("a{2,1}", "invalid repeat count"),
            ("(?=a)", "invalid or unsupported Perl syntax"),
            ("(?x)a", "invalid or unsupported Perl syntax"),
            (r"(a)\1", "invalid escape sequence"),
            (r"\", "trailing backslash at end of expression"),
            ("[c-a]", "invalid character class range"),
            (r"\p{Nothing}", "invalid character class range"),
            ("((a{1000}){1000}){1000}", "expression too large"),
        ];
        for (expression, expected) in cases {
            let matched = match Expression::new(expression) {
                Ok(expression) => {
                    let matched: Vec<_> = names.into_iter().filter(|name| expression.matches(name)).collect();
                    matched.join(" ")
                }
                Err(error) => error.to_owned(),
            };
            assert_eq!(matched, expected, "{expression}");
        }
    }
}
