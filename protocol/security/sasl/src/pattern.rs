//! Translates Java's regular expressions, in mapping rules and tool options, to the syntax of `fancy-regex`.
//!
//! Java's character classes and its `(?i)` know only ASCII unless `(?U)` or `(?u)` is set, and it has more
//! line terminators. So flags are applied here, and literals are written as code point escapes. Groups keep
//! their numbers.

/// Each named character class: its Java name, its members, and its members under `(?U)`.
const CLASSES: [(&str, &str, &str); 14] = [
    ("Lower", "a-z", r"\p{Lowercase}"),
    ("Upper", "A-Z", r"\p{Uppercase}"),
    ("ASCII", r"\x00-\x7f", r"\x00-\x7f"),
    ("Alpha", "A-Za-z", r"\p{Alphabetic}"),
    ("Digit", "0-9", r"\d"),
    ("Alnum", "0-9A-Za-z", r"\p{Alphabetic}\d"),
    ("Punct", "[:punct:]", r"\p{P}"),
    ("Graph", "[:graph:]", r"[^\s\p{Cc}\p{Cn}]"),
    ("Print", "[:print:]", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    ("Blank", r"\x20\t", r"\p{Zs}\t"),
    ("Cntrl", "[:cntrl:]", r"\p{Cc}"),
    ("XDigit", "0-9A-Fa-f", r"\d\p{Hex_Digit}"),
    ("Space", r"\x20\t-\r", r"\s"),
    ("Word", "0-9A-Za-z_", r"\w"),
];
const VERTICAL_SPACE: &str = r"\n-\r\x{85}\x{2028}\x{2029}";
const CLASS_DEPTH_MAX: usize = 32;

struct Translator<'a> {
    rest: &'a str,
    /// The letters of the flags that are set.
    flags: String,
    /// The flags outside each open group.
    outer_flags: Vec<String>,
}

enum Escape {
    Literal(char),
    Class(String),
    /// An assertion or a back reference, by its first character.
    Other(char),
}

/// `None` if the pattern is malformed, or has `\X` or `\N{...}`. Unicode blocks fail when the result is
/// compiled.
#[must_use]
pub fn from_java(pattern: &str) -> Option<String> {
    let pattern = unquoted(pattern);
    Translator { rest: &pattern, flags: String::new(), outer_flags: Vec::new() }.pattern()
}

impl<'a> Translator<'a> {
    fn pattern(&mut self) -> Option<String> {
        let mut out = String::new();
        while let Some(c) = self.next_token() {
            out += &match c {
                '(' => self.group()?,
                ')' => {
                    self.flags = self.outer_flags.pop()?;
                    ")".to_owned()
                }
                '[' => self.class(0).map(|class| self.folded(class))?,
                '{' => format!("{{{}}}", self.until('}')?),
                '.' if self.has('s') => "(?s:.)".to_owned(),
                '.' => format!("[^{}]", self.terminators()),
                '^' if self.has('m') => "(?m:^)".to_owned(),
                '$' if self.has('m') => format!(r"(?=[{}]|\z)", self.terminators()),
                '^' | '$' | '|' | '*' | '+' | '?' => c.to_string(),
                '\\' => match self.escape()? {
                    Escape::Literal(c) => self.literal(c),
                    Escape::Class(class) => class,
                    Escape::Other(c) => self.other(c)?,
                },
                c => self.literal(c),
            };
        }
        Some(out)
    }

    /// Translates the start of a group, whose `(` has been consumed.
    fn group(&mut self) -> Option<String> {
        self.outer_flags.push(self.flags.clone());
        if !self.eat("?") {
            return Some("(".to_owned());
        }
        if let Some(kind) = ["=", "!", ">", "<=", "<!"].into_iter().find(|kind| self.eat(kind)) {
            return Some(format!("(?{kind}"));
        }
        if self.eat("<") || self.eat("P<") {
            return Some(format!("(?<{}>", self.until('>')?));
        }
        let mut sets = true;
        loop {
            match self.next()? {
                ':' => return Some("(?:".to_owned()),
                ')' => return self.outer_flags.pop().map(|_| String::new()),
                '-' => sets = false,
                flag @ ('i' | 'd' | 'm' | 's' | 'u' | 'x' | 'U') => {
                    self.flags.retain(|known| known != flag);
                    self.flags.extend(sets.then_some(flag));
                }
                _ => return None,
            }
        }
    }

    /// Translates a character class, whose `[` has been consumed.
    fn class(&mut self, depth: usize) -> Option<String> {
        let start = if self.eat("^") { "[^" } else { "[" };
        let mut members = String::new();
        loop {
            let member = match self.next_token().filter(|_| depth < CLASS_DEPTH_MAX)? {
                ']' if !members.is_empty() => return Some(format!("{start}{members}]")),
                '[' => Escape::Class(self.class(depth + 1)?),
                '&' if self.eat("&") => Escape::Class("&&".to_owned()),
                '\\' => self.escape()?,
                c => Escape::Literal(c),
            };
            members += &match member {
                Escape::Literal(first) => self.range_end(first).map(|last| self.range(first, last))?,
                Escape::Class(class) => class,
                Escape::Other(_) => return None,
            };
        }
    }

    fn range_end(&mut self, first: char) -> Option<char> {
        if self.rest.starts_with("-]") || self.rest.starts_with("-[") || !self.eat("-") {
            return Some(first);
        }
        match self.next_token()? {
            '\\' => match self.escape()? {
                Escape::Literal(last) => Some(last),
                _ => None,
            },
            last => Some(last),
        }
    }

    /// Parses an escape sequence, whose `\` has been consumed.
    fn escape(&mut self) -> Option<Escape> {
        let c = self.next()?;
        let members = match c.to_ascii_lowercase() {
            'w' => self.property("Word"),
            'd' => self.property("Digit"),
            's' => self.property("Space"),
            'h' => r"\t\p{Zs}\x{180e}".to_owned(),
            'v' => VERTICAL_SPACE.to_owned(),
            'p' if self.eat("{") => self.until('}').map(|name| self.property(name))?,
            'p' => self.take(1).map(|name| self.property(name))?,
            _ => return self.escaped_character(c),
        };
        Some(Escape::Class(format!("[{}{members}]", if c.is_ascii_uppercase() { "^" } else { "" })))
    }

    fn escaped_character(&mut self, c: char) -> Option<Escape> {
        let hex = |digits: &str| u32::from_str_radix(digits, 16).ok();
        let code = match c {
            'a' => 7,
            't' => 9,
            'n' => 10,
            'f' => 12,
            'r' => 13,
            'e' => 27,
            'c' => u32::from(self.next()?) ^ 64,
            'x' if self.eat("{") => hex(self.until('}')?)?,
            'x' => hex(self.take(2)?)?,
            'u' => match hex(self.take(4)?)? {
                high @ 0xd800..0xdc00 if self.eat(r"\u") => {
                    0x10000 + ((high & 0x3ff) << 10) + (hex(self.take(4)?)? & 0x3ff)
                }
                code => code,
            },
            '0' => {
                let count_max = if self.rest.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
                let count = self.rest.chars().take(count_max).take_while(|c| c.is_digit(8)).count();
                u32::from_str_radix(self.take(count)?, 8).ok()?
            }
            _ if c.is_ascii_alphanumeric() => return Some(Escape::Other(c)),
            _ => c.into(),
        };
        char::from_u32(code).map(Escape::Literal)
    }

    fn other(&mut self, c: char) -> Option<String> {
        let case = if self.has('i') { "i" } else { "" };
        Some(match c {
            'A' | 'z' | 'b' | 'B' | 'G' => format!(r"\{c}"),
            'Z' => format!(r"(?=(?:\r\n|[{}])?\z)", self.terminators()),
            'R' => format!(r"(?:\r\n|[{VERTICAL_SPACE}])"),
            'k' => format!(r"(?{case}:\k{}>)", self.until('>')?),
            '1'..='9' => {
                let count = self.rest.bytes().take_while(u8::is_ascii_digit).count();
                format!(r"(?{case}:\{c}{})", self.take(count)?)
            }
            _ => return None,
        })
    }

    /// The members of `\p{name}`.
    fn property(&self, name: &str) -> String {
        let unprefixed = name.strip_prefix("Is").or(name.strip_prefix("java"));
        let name = match unprefixed.unwrap_or(name) {
            "Lower" | "Upper" if self.has('i') => "Alpha",
            "Ll" | "Lu" | "Lt" | "LowerCase" | "UpperCase" | "Lowercase" | "Uppercase" if self.has('i') => {
                "LC"
            }
            "LetterOrDigit" | "LD" => return r"\p{L}\d".to_owned(),
            "SpaceChar" => "Z",
            "ISOControl" => "Cc",
            "InBasicLatin" => "ASCII",
            name => name,
        };
        match CLASSES.iter().find(|(known, ..)| *known == name) {
            Some((_, _, unicode)) if unprefixed.is_some() || self.has('U') => (*unicode).to_owned(),
            Some((_, ascii, _)) => (*ascii).to_owned(),
            None => format!(r"\p{{{name}}}"),
        }
    }

    fn literal(&self, c: char) -> String {
        if self.has('i') { self.folded(format!("[{}]", self.range(c, c))) } else { code(c) }
    }

    /// Writes a range within a character class. Under `(?i)` it includes both cases of ASCII letters.
    fn range(&self, first: char, last: char) -> String {
        let letters = ('A'..='Z').chain('a'..='z').filter(|c| self.has('i') && (first..=last).contains(c));
        let other_cases: String = letters.map(|c| char::from(c as u8 ^ 0x20)).collect();
        format!("{}-{}{other_cases}", code(first), code(last))
    }

    fn folded(&self, class: String) -> String {
        if self.has('i') && (self.has('u') || self.has('U')) { format!("(?i:{class})") } else { class }
    }

    fn terminators(&self) -> &'static str {
        if self.has('d') { r"\n" } else { r"\n\r\x{85}\x{2028}\x{2029}" }
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    /// Skips white space and comments under `(?x)`.
    fn next_token(&mut self) -> Option<char> {
        loop {
            match self.next()? {
                '#' if self.has('x') => _ = self.until('\n')?,
                ' ' | '\t'..='\r' if self.has('x') => {}
                c => return Some(c),
            }
        }
    }

    fn next(&mut self) -> Option<char> {
        self.rest.chars().next().inspect(|c| self.rest = &self.rest[c.len_utf8()..])
    }

    fn eat(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).inspect(|rest| self.rest = rest).is_some()
    }

    fn take(&mut self, size: usize) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_at_checked(size)?;
        self.rest = rest;
        Some(taken)
    }

    fn until(&mut self, end: char) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(taken)
    }
}

/// Replaces the quoted text from `\Q` to `\E`, or to the end of the pattern, with code point escapes.
fn unquoted(pattern: &str) -> String {
    let mut out = String::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match if c == '\\' { chars.next() } else { None } {
            Some('Q') => {
                let (quoted, rest) = chars.as_str().split_once(r"\E").unwrap_or((chars.as_str(), ""));
                out.extend(quoted.chars().map(code));
                chars = rest.chars();
            }
            escaped => out.extend([c].into_iter().chain(escaped)),
        }
    }
    out
}

fn code(c: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(c))
}
