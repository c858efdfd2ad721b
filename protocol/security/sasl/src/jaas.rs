//! JAAS login configurations: the value of `sasl.jaas.config`, and the file that
//! `java.security.auth.login.config` names.
//!
//! An entry is `Class flag key=value ... ;`, and a file has sections `Name { entries };`. Java tokenizes both
//! alike: a bare word has letters, digits and `. - _ $` and does not start with a digit; anything else is
//! quoted.
//!
//! Invariant: an error names a line and a cause, and never quotes the text, which holds passwords.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::Peekable;
use std::str::Chars;

use crate::secret::Secret;

/// One login module with its options. If an option is repeated, the last value wins.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    pub module: String,
    pub options: BTreeMap<String, Secret>,
}

/// The sections of a JAAS file, by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct File {
    pub path: String,
    pub sections: BTreeMap<String, Vec<Entry>>,
    /// The sections that refer to an unknown system property as `${name}`. A JVM may define that property, so
    /// the error is reported only if the section is used.
    pub unexpanded: BTreeMap<String, Error>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error {
    pub line: usize,
    pub cause: &'static str,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.cause)
    }
}

impl Entry {
    /// Parses the value of `sasl.jaas.config`, which has exactly one entry.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut parser = Parser::new(text);
        let first = parser.next()?;
        let entry = parser.entry(first)?;
        match parser.next()? {
            Token::End => Ok(entry),
            _ => Err(parser.error("only one login module is allowed here")),
        }
    }
}

impl File {
    /// Parses a file. `${name}` in a value is replaced by that Java system property.
    pub fn parse(path: &str, text: &str, properties: &BTreeMap<String, String>) -> Result<Self, Error> {
        let mut parser = Parser::new(text.trim_start_matches('\u{feff}'));
        parser.properties = Some(properties);
        let mut sections = BTreeMap::new();
        let mut unexpanded = BTreeMap::new();
        loop {
            let name = match parser.next()? {
                Token::End => return Ok(Self { path: path.to_owned(), sections, unexpanded }),
                Token::Text(name) => name,
                Token::Mark(_) => return Err(parser.error("expected the name of a section")),
            };
            parser.expect('{', "expected { after the name of a section")?;
            let mut entries = Vec::new();
            loop {
                match parser.next()? {
                    Token::Mark('}') => break,
                    Token::End => return Err(parser.error("a section is not closed with };")),
                    first => entries.push(parser.entry(first)?),
                }
            }
            parser.expect(';', "expected ; after the } of a section")?;
            unexpanded.extend(parser.unexpanded.take().map(|error| (name.clone(), error)));
            if sections.insert(name, entries).is_some() {
                return Err(parser.error("two sections have the same name"));
            }
        }
    }
}

/// The `-Dname=value` options of a Java command line such as `KAFKA_OPTS`, which Kafka's scripts split at
/// white space.
#[must_use]
pub fn system_properties(options: &str) -> BTreeMap<String, String> {
    let pairs = options.split_whitespace().filter_map(|word| word.strip_prefix("-D")?.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[derive(PartialEq)]
enum Token {
    /// A bare word or a quoted string.
    Text(String),
    Mark(char),
    End,
}

struct Parser<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
    /// The system properties for expanding `${name}`. Set only for a JAAS file, not for `sasl.jaas.config`.
    properties: Option<&'a BTreeMap<String, String>>,
    /// The first unknown property of the current section.
    unexpanded: Option<Error>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        Self { chars: text.chars().peekable(), line: 1, properties: None, unexpanded: None }
    }

    fn error(&self, cause: &'static str) -> Error {
        Error { line: self.line, cause }
    }

    fn entry(&mut self, first: Token) -> Result<Entry, Error> {
        let Token::Text(module) = first else {
            return Err(self.error("expected the class of a login module"));
        };
        let is_flag = |flag: &str| ["required", "requisite", "sufficient", "optional"].contains(&flag);
        if !matches!(self.next()?, Token::Text(flag) if is_flag(&flag.to_lowercase())) {
            return Err(
                self.error("expected required, requisite, sufficient or optional after the login module")
            );
        }
        let mut options = BTreeMap::new();
        loop {
            let key = match self.next()? {
                Token::Mark(';') => return Ok(Entry { module, options }),
                Token::Text(key) => key,
                Token::End | Token::Mark('}') => return Err(self.error("the entry does not end with ;")),
                Token::Mark(_) => return Err(self.error(NEEDS_QUOTES)),
            };
            self.expect(
                '=',
                "expected = after the name of an option; put a name with special characters in quotes",
            )?;
            let Token::Text(value) = self.next()? else { return Err(self.error(NEEDS_QUOTES)) };
            match self.expand(value) {
                Ok(value) => _ = options.insert(key, Secret::new(value)),
                Err(error) => _ = self.unexpanded.get_or_insert(error),
            }
        }
    }

    fn expand(&self, value: String) -> Result<String, Error> {
        let Some(properties) = self.properties else { return Ok(value) };
        let mut expanded = String::new();
        let mut rest = value.as_str();
        while let Some((before, after)) = rest.split_once("${")
            && let Some((name, tail)) = after.split_once('}')
        {
            let property = if name == "/" { Some("/") } else { properties.get(name).map(String::as_str) };
            expanded += before;
            expanded +=
                property.ok_or(self.error("a ${...} names a property that KAFKA_OPTS does not set"))?;
            rest = tail;
        }
        Ok(expanded + rest)
    }

    fn expect(&mut self, mark: char, cause: &'static str) -> Result<(), Error> {
        if self.next()? == Token::Mark(mark) { Ok(()) } else { Err(self.error(cause)) }
    }

    fn next(&mut self) -> Result<Token, Error> {
        let starts_word = |c: char| c.is_ascii_alphabetic() || matches!(c, '_' | '$') || c >= '\u{a0}';
        loop {
            let Some(first) = self.take() else { return Ok(Token::End) };
            match first {
                '\0'..=' ' => {}
                '/' if self.chars.next_if_eq(&'*').is_some() => loop {
                    match self.take() {
                        Some('*') if self.chars.next_if_eq(&'/').is_some() => break,
                        Some(_) => {}
                        None => return Err(self.error("a /* comment is not closed")),
                    }
                },
                '/' if self.chars.next_if_eq(&'/').is_some() => {
                    while self.chars.next_if(|c| *c != '\n').is_some() {}
                }
                '"' | '\'' => return self.quoted(first).map(Token::Text),
                _ if starts_word(first) => {
                    let in_word = |c: &char| starts_word(*c) || c.is_ascii_digit() || matches!(c, '.' | '-');
                    let rest = std::iter::from_fn(|| self.chars.next_if(in_word));
                    return Ok(Token::Text(std::iter::once(first).chain(rest).collect()));
                }
                _ => return Ok(Token::Mark(first)),
            }
        }
    }

    fn quoted(&mut self, quote: char) -> Result<String, Error> {
        let mut text = String::new();
        loop {
            match self.chars.next_if(|c| !matches!(c, '\n' | '\r')) {
                None => return Err(self.error("a quoted value is not closed on its line")),
                Some(c) if c == quote => return Ok(text),
                Some('\\') => text.extend(self.take().map(|c| self.escaped(c))),
                Some(c) => text.push(c),
            }
        }
    }

    fn escaped(&mut self, first: char) -> char {
        let Some(mut code) = first.to_digit(8) else {
            let controls = [('a', 7), ('b', 8), ('t', 9), ('n', 10), ('v', 11), ('f', 12), ('r', 13)];
            return controls
                .iter()
                .find(|(name, _)| *name == first)
                .map_or(first, |(_, code)| char::from(*code));
        };
        // An octal escape is at most \377.
        for _ in 0..if code <= 3 { 2 } else { 1 } {
            if let Some(digit) = self.chars.next_if(|c| c.is_digit(8)).and_then(|c| c.to_digit(8)) {
                code = code * 8 + digit;
            }
        }
        char::from(code as u8)
    }

    fn take(&mut self) -> Option<char> {
        self.chars.next().inspect(|c| self.line += usize::from(*c == '\n'))
    }
}

const NEEDS_QUOTES: &str =
    "put a value in quotes if it starts with a digit or has characters other than . - _ $";

#[cfg(test)]
mod tests {
    use super::*;

    fn options(entry: &Entry) -> Vec<String> {
        let text = |value: &Secret| String::from_utf8_lossy(value.expose()).into_owned();
        entry.options.iter().map(|(key, value)| format!("{key}={}", text(value))).collect()
    }

    #[test]
    fn a_jaas_entry_may_have_bare_words_quotes_escapes_and_comments() {
        let text = r#"a.B REQUIRED /* c */ x=old x=a.b-c_$1 "user_a@b"='p"q' z="\101\t\\\"\400${p}"; // end"#;
        let entry = Entry::parse(text).unwrap();
        assert_eq!(entry.module, "a.B");
        assert_eq!(options(&entry), ["user_a@b=p\"q", "x=a.b-c_$1", "z=A\t\\\" 0${p}"]);
    }

    #[test]
    fn a_bad_entry_is_rejected_without_quoting_it() {
        for (text, cause) in [
            ("", "class of a login module"),
            ("M needed;", "expected required"),
            ("M required password=123secret;", "in quotes"),
            ("M required password=secret@b;", "in quotes"),
            ("M required password=/secret/q;", "in quotes"),
            ("M required password=\"secret;", "not closed"),
            ("M required password=\"secret\"", "does not end with ;"),
            ("M required secret;", "expected ="),
            ("M required; N required;", "only one"),
            ("M required /* secret", "comment is not closed"),
        ] {
            let error = Entry::parse(text).unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains("secret"), "{text}: {error}");
        }
    }

    #[test]
    fn a_file_has_sections_of_several_entries_and_expands_properties() {
        let properties = system_properties("-Xmx1g -Dpassword=a=b  -Dother=");
        let text = "\u{feff}KafkaServer {\r\n A required p=\"${password}${/}c\";\r\n B optional;\r\n};\nx.KafkaServer { };";
        let file = File::parse("f", text, &properties).unwrap();
        assert_eq!(file.sections.keys().collect::<Vec<_>>(), ["KafkaServer", "x.KafkaServer"]);
        assert_eq!(
            file.sections["KafkaServer"].iter().map(options).collect::<Vec<_>>(),
            [vec!["p=a=b/c"], vec![]]
        );

        let line = |text| File::parse("f", text, &properties).unwrap_err().line;
        let file = File::parse("f", "A {\n M required\n p=\"${unset}\"; }; B { };", &properties).unwrap();
        assert_eq!((file.unexpanded.len(), file.unexpanded["A"].line), (1, 3));
        assert_eq!(line("A {\n M required\n};"), 3);
        assert_eq!(line("A { };\nA { };"), 2);
    }

    #[test]
    fn no_mutation_of_a_file_panics() {
        let text: Vec<char> = "S { M required a=\"\\377${/}\" /* é */ b=c; // d\n};".chars().collect();
        let mut accepted = 0;
        for (at, other) in (0..text.len()).flat_map(|at| "\"'\\/*{};=$7\n\0é".chars().map(move |c| (at, c)))
        {
            let changed: String = text[..at].iter().chain([&other]).chain(&text[at + 1..]).collect();
            let cut: String = text[..at].iter().chain([&other]).collect();
            accepted +=
                [changed, cut].iter().filter(|text| File::parse("f", text, &BTreeMap::new()).is_ok()).count();
        }
        assert!(accepted > 0);
    }
}
