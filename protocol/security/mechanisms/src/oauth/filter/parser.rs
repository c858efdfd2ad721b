//! Parses a claim filter by recursive descent. `&&` binds more tightly than `||`.

use fancy_regex::Regex;
use serde_json::Value;

use super::{DIGITS_MAX, Filter, OPERATORS, Operand};

/// Bounds the nesting of parentheses, and so the stack.
const DEPTH_MAX: usize = 32;

/// The regular expressions that mean the same in Java. By line: anchors and the starts of groups, other
/// characters, escapes, classes, and a quantifier for the last three.
const PORTABLE_REGEX: &str = concat!(
    r"^(?:[|^$]|\\b|\((?:\?(?::|<?[=!]))?",
    r"|(?:[^\\\[({|^$*+?]",
    r"|\\(?:[dDsSwW]|[^\w<>])",
    r"|\[(?:\^|(?!\^))(?:(?!--|~~|&&)[^\\\[\]]|\\(?:[dDsSwW]|[^\w<>]))+\]",
    r")(?:(?:[*+?]|\{\d+(?:,\d*)?\})\??)?)*$",
);

/// A method that returns `None` leaves `rest` near the error.
struct Parser<'a> {
    rest: &'a str,
}

impl Filter {
    /// The error gives a position but no text, since a JAAS entry is a secret.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut parser = Parser { rest: text.trim_end() };
        parser.disjunction(0).filter(|_| parser.rest.is_empty()).ok_or_else(|| {
            let position = text.trim_end().chars().count() - parser.rest.chars().count() + 1;
            format!("invalid or unsupported syntax near character {position}")
        })
    }
}

impl<'a> Parser<'a> {
    fn disjunction(&mut self, depth: usize) -> Option<Filter> {
        let conjunction = |parser: &mut Self| parser.separated("&&", |it| it.term(depth)).map(Filter::All);
        self.separated("||", conjunction).map(Filter::Any)
    }

    fn term(&mut self, depth: usize) -> Option<Filter> {
        let is_negated = self.token("!");
        let filter = if depth < DEPTH_MAX && self.token("(") {
            self.disjunction(depth + 1).filter(|_| self.token(")"))?
        } else {
            self.comparison().filter(|it| !is_negated || matches!(it, Filter::Exists(_)))?
        };
        Some(if is_negated { Filter::Not(Box::new(filter)) } else { filter })
    }

    fn comparison(&mut self) -> Option<Filter> {
        let left = self.operand()?;
        if self.token("=~") {
            return Some(Filter::Matches(left, Box::new(self.regex()?)));
        }
        let name = match self.take_while(|c| "=!<>".contains(c)) {
            "" => self.take_while(char::is_alphanumeric),
            symbol => symbol,
        };
        if name.is_empty() && matches!(left, Operand::Claim(_)) {
            return Some(Filter::Exists(left));
        }
        // In Strimzi, a literal list on the left equals nothing.
        if matches!((&left, name), (Operand::Literal(Value::Array(_)), "==" | "!=")) {
            return None;
        }
        let (_, operator) = OPERATORS.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        Some(Filter::Compare(left, operator, self.operand()?))
    }

    fn operand(&mut self) -> Option<Operand> {
        if self.token("@") {
            self.path().map(Operand::Claim)
        } else if self.token("[") {
            self.list().map(|list| Operand::Literal(list.into()))
        } else {
            self.scalar().map(Operand::Literal)
        }
    }

    fn path(&mut self) -> Option<Vec<String>> {
        let mut path = Vec::new();
        loop {
            let name = if self.skip(".[") || self.skip("[") {
                self.string().filter(|_| self.token("]"))
            } else if self.skip(".") {
                Some(self.take_while(|c| c.is_alphanumeric() || "_-:/".contains(c)))
            } else {
                // Strimzi takes any other character as part of the name, even `&` or a tab.
                return self.rest.chars().next().is_none_or(|c| " )=!<>".contains(c)).then_some(path);
            };
            path.push(name.filter(|name| !name.is_empty())?.to_owned());
        }
    }

    fn list(&mut self) -> Option<Vec<Value>> {
        if self.token("]") {
            return Some(Vec::new());
        }
        self.separated(",", Self::scalar).filter(|_| self.token("]"))
    }

    fn scalar(&mut self) -> Option<Value> {
        self.rest = self.rest.trim_start();
        match self.take_while(|c| c.is_ascii_alphanumeric() || "-.".contains(c)) {
            "" => self.string().map(Value::from),
            word => {
                let is_exact = word.len() <= DIGITS_MAX.into() && !word.contains(['e', 'E']);
                serde_json::from_str(word).ok().filter(|value: &Value| is_exact || !value.is_f64())
            }
        }
    }

    /// A quoted string without escapes or control characters.
    fn string(&mut self) -> Option<&'a str> {
        let quote = ["'", "\""].into_iter().find(|quote| self.token(quote))?;
        let text = self.take_while(|c| c != '\\' && !c.is_control() && !quote.contains(c));
        self.skip(quote).then_some(text)
    }

    fn regex(&mut self) -> Option<Regex> {
        self.token("/").then_some(())?;
        let mut is_escaped = false;
        let pattern = self.take_while(|c| {
            let is_inside = is_escaped || c != '/';
            is_escaped = c == '\\' && !is_escaped;
            is_inside
        });
        self.skip("/").then_some(())?;
        let is_portable = pattern.is_ascii() && Regex::new(PORTABLE_REGEX).ok()?.is_match(pattern).ok()?;
        is_portable.then_some(())?;
        let flags = if self.skip("i") { "i" } else { "" };
        // Unbalanced parentheses would escape the anchors.
        Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?{flags}:{pattern})$"))).ok()
    }

    fn separated<T>(&mut self, separator: &str, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.token(separator) {
            items.push(item(self)?);
        }
        Some(items)
    }

    /// Skips white space, and then `token` if it is next.
    fn token(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.skip(token)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).inspect(|rest| self.rest = rest).is_some()
    }

    fn take_while(&mut self, mut holds: impl FnMut(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|c| !holds(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }
}
