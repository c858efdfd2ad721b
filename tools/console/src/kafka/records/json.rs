//! Reads JSON as producers write it, token by token.
//!
//! `serde_json` rounds numbers to 64 bits, and rejects a whole document for one `NaN`, as Python writes it,
//! or for one string that is not UTF-8. A search must find those records, so this reader leaves numbers as
//! text and accepts any bytes in a string.

use std::borrow::Cow;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The unread bytes. Each method returns `None` for malformed JSON.
pub struct Reader<'a>(&'a [u8]);

/// The start of a value.
pub enum Token<'a> {
    Object,
    Array,
    /// With its quotes and escapes.
    Text(&'a [u8]),
    /// A number, `true`, `false` or `null`.
    Literal(&'a str),
}

/// The bytes after any byte order mark and white space.
pub fn start(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes).trim_ascii_start()
}

/// Whether the bytes start like an object or an array, in UTF-8 or UTF-16.
pub fn resembles_document(bytes: &[u8]) -> bool {
    let unmarked =
        bytes.strip_prefix(b"\xff\xfe").or_else(|| bytes.strip_prefix(b"\xfe\xff")).unwrap_or(bytes);
    matches!(start(unmarked), [b'{' | b'[', ..] | [0, b'{' | b'[', 0, ..])
}

/// The content of a [`Token::Text`]. One with an invalid escape is taken as it is.
pub fn unquoted(text: &[u8]) -> Cow<'_, [u8]> {
    let decoded = text.contains(&b'\\').then(|| serde_json::from_slice::<String>(text).ok()).flatten();
    decoded.map_or(Cow::Borrowed(&text[1..text.len() - 1]), |it| Cow::Owned(it.into_bytes()))
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(start(bytes))
    }

    pub fn is_at_document(&self) -> bool {
        matches!(self.0.trim_ascii_start(), [b'{' | b'[', ..])
    }

    pub fn token(&mut self) -> Option<Token<'a>> {
        if self.skip(b'{') {
            return Some(Token::Object);
        }
        if self.skip(b'[') {
            return Some(Token::Array);
        }
        if self.0.starts_with(b"\"") {
            return self.text().map(Token::Text);
        }
        let size = self.0.iter().take_while(|it| it.is_ascii_alphanumeric() || b"+-.".contains(it)).count();
        let literal = self.0.split_off(..size)?;
        let is_known =
            matches!(literal, [b'0'..=b'9' | b'-', ..] | b"true" | b"false" | b"null" | b"NaN" | b"Infinity");
        str::from_utf8(literal).ok().filter(|_| is_known).map(Token::Literal)
    }

    /// Calls `read` for each item of an array or member of an object, up to the bracket `end`.
    pub fn items(&mut self, end: u8, mut read: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        while !self.skip(end) {
            read(self)?;
            if !self.skip(b',') {
                return self.skip(end).then_some(());
            }
        }
        Some(())
    }

    /// Reads a member up to its value.
    pub fn name(&mut self) -> Option<&'a [u8]> {
        let Token::Text(name) = self.token()? else { return None };
        self.skip(b':').then_some(name)
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let mut at = 1;
        loop {
            at += memchr::memchr2(b'"', b'\\', self.0.get(at..)?)?;
            if self.0[at] == b'"' {
                return self.0.split_off(..=at);
            }
            at += 2;
        }
    }

    /// Skips white space, and then `byte` if it is next.
    fn skip(&mut self, byte: u8) -> bool {
        self.0 = self.0.trim_ascii_start();
        let rest = self.0.strip_prefix(&[byte]);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }
}
