//! The one reader of text files that users save: properties, JSON, CSV and payloads.
//!
//! Editors, spreadsheets and PowerShell add a byte order mark or write UTF-16. Kafka's tools misread or
//! reject both; these are decoded here. Files that were concatenated have a mark at the start of a later line
//! too. The grammar of each format is for its own module.
//!
//! Invariant: an error names the file, and the line where there is one.

use crate::failure::{ErrorKind, Exception};
use crate::warning::warn;
use metadata::config::Props;
use metadata::config::properties::{self, BYTE_ORDER_MARK, Entry};
use std::collections::HashMap;
use std::fmt::Write as _;
use std::io::{self, Read as _};

const SIZE_BYTES_MAX: u64 = 1 << 30;

/// The encoding of a text file, detected from its first bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, or Latin-1 for properties.
    Unmarked,
    MarkedUtf8,
    /// UTF-16 or UTF-32.
    Wide {
        unit_bytes: usize,
        is_big_endian: bool,
    },
}

impl Encoding {
    /// Detects the encoding by the byte order mark, or by the zero bytes around the first ASCII characters.
    pub fn of(bytes: &[u8]) -> Self {
        let wide = |unit_bytes, is_big_endian| Self::Wide { unit_bytes, is_big_endian };
        match bytes {
            [0xef, 0xbb, 0xbf, ..] => Self::MarkedUtf8,
            [0xff, 0xfe, 0, 0, ..] | [1..=127, 0, 0, 0, ..] => wide(4, false),
            [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..=127, ..] => wide(4, true),
            [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => wide(2, false),
            [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => wide(2, true),
            _ => Self::Unmarked,
        }
    }
}

/// A file's text without its byte order mark. Invalid UTF-8 is replaced, as in Kafka, with a warning.
pub fn text(path: &str) -> Result<String, Exception> {
    decode(path, bytes(path)?)
}

/// The assignments of a properties file. An unmarked file is Latin-1, as Java reads it.
pub fn entries(path: &str) -> Result<Vec<Entry>, Exception> {
    let mut bytes = bytes(path)?;
    let is_latin1 = Encoding::of(&bytes) == Encoding::Unmarked;
    if is_latin1 {
        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        bytes = lines.flat_map(|line| line.trim_prefix(BYTE_ORDER_MARK)).copied().collect();
    }
    let is_misread = is_latin1 && str::from_utf8(&bytes).is_ok();
    let entries =
        if is_latin1 { parse(path, &bytes)? } else { parse_unicode(path, &decode(path, bytes.clone())?)? };
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').collect();
    let mut earlier: HashMap<&str, &Entry> = HashMap::new();
    for entry in &entries {
        let Entry { key, value, line } = entry;
        if let Some(first) = earlier.insert(key, entry).filter(|first| first.value != *value) {
            warn(&format!("{path}, line {}: ignoring {key:?}, which line {line} sets again.", first.line));
        }
        let is_raw = lines.get(*line as usize - 1).is_some_and(|line| !line.is_ascii());
        if is_misread && is_raw && !value.is_ascii() {
            warn(&format!(
                "{path}, line {line}: the value of {key:?} looks like UTF-8, but properties files are read as \
                 ISO-8859-1. Write such characters as \\uXXXX."
            ));
        }
    }
    Ok(entries)
}

/// Reads a properties file into a map.
pub fn props(path: &str) -> Result<Props, Exception> {
    entries(path).map(properties::into_props)
}

/// The assignments of a properties file that Kafka reads as UTF-8, as its `FileConfigProvider` does.
pub fn unicode_props(path: &str) -> Result<Props, Exception> {
    parse_unicode(path, &text(path)?).map(properties::into_props)
}

fn bytes(path: &str) -> Result<Vec<u8>, Exception> {
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|file| file.take(SIZE_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read {
        Ok(size) if size as u64 > SIZE_BYTES_MAX => {
            Err(unreadable(format!("{path}: the file is larger than 1 GiB")))
        }
        Ok(_) => Ok(bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(Exception::new(ErrorKind::NoSuchFile, path))
        }
        Err(error) => Err(unreadable(format!("{path}: {error}"))),
    }
}

fn decode(path: &str, bytes: Vec<u8>) -> Result<String, Exception> {
    let mut text = match Encoding::of(&bytes) {
        Encoding::Wide { unit_bytes, is_big_endian } => decode_wide(path, &bytes, unit_bytes, is_big_endian)?,
        _ => String::from_utf8(bytes).unwrap_or_else(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = 1 + valid.iter().filter(|byte| **byte == b'\n').count();
            warn(&format!("{path}, line {line}: the file is not UTF-8; invalid bytes are read as U+FFFD."));
            String::from_utf8_lossy(error.as_bytes()).into_owned()
        }),
    };
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    Ok(text.replace("\n\u{feff}", "\n"))
}

fn decode_wide(
    path: &str,
    bytes: &[u8],
    unit_bytes: usize,
    is_big_endian: bool,
) -> Result<String, Exception> {
    let push = |unit: u32, byte: &u8| unit << 8 | u32::from(*byte);
    let units = bytes.chunks_exact(unit_bytes);
    let partial = (!units.remainder().is_empty()).then_some(None);
    let units =
        units.map(|unit| if is_big_endian { unit.iter().fold(0, push) } else { unit.iter().rfold(0, push) });
    let chars: Box<dyn Iterator<Item = Option<char>>> = match unit_bytes {
        2 => Box::new(char::decode_utf16(units.map(|unit| unit as u16)).map(Result::ok)),
        _ => Box::new(units.map(char::from_u32)),
    };
    let mut text = String::new();
    for char in chars.chain(partial) {
        let Some(char) = char else {
            let line = 1 + text.matches('\n').count();
            let bits = 8 * unit_bytes;
            return Err(unreadable(format!(
                "{path}, line {line}: invalid UTF-{bits}; save the file as UTF-8"
            )));
        };
        text.push(char);
    }
    Ok(text)
}

fn parse(path: &str, latin1: &[u8]) -> Result<Vec<Entry>, Exception> {
    properties::parse(latin1).map_err(|error| Exception::argument(format!("{path}: {error}")))
}

/// The parser reads Latin-1, so other characters are handed to it as escapes.
fn parse_unicode(path: &str, text: &str) -> Result<Vec<Entry>, Exception> {
    let mut escaped = String::with_capacity(text.len());
    let mut follows_backslash = false;
    for unit in text.encode_utf16() {
        match u8::try_from(unit).ok().filter(u8::is_ascii) {
            Some(byte) => escaped.push(byte.into()),
            // A second backslash would escape the first, and leave the digits as text.
            None if follows_backslash => drop(write!(escaped, "u{unit:04X}")),
            None => drop(write!(escaped, "\\u{unit:04X}")),
        }
        follows_backslash = unit == u16::from(b'\\') && !follows_backslash;
    }
    parse(path, escaped.as_bytes())
}

fn unreadable(why: String) -> Exception {
    Exception::new(ErrorKind::Io, why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::TempFile;
    use crate::warning;

    #[test]
    fn every_unicode_encoding_gives_the_same_text() {
        let plain = "a=\u{e9}\u{1f600}\r\nb=2\r\n";
        for saved in [plain.to_owned(), format!("\u{feff}{plain}")] {
            let mut files = vec![saved.clone().into_bytes()];
            files.extend(
                [u16::to_le_bytes, u16::to_be_bytes].map(|f| saved.encode_utf16().flat_map(f).collect()),
            );
            files.extend(
                [u32::to_le_bytes, u32::to_be_bytes]
                    .map(|f| saved.chars().map(u32::from).flat_map(f).collect()),
            );
            for bytes in files {
                let file = TempFile::new(&bytes);
                assert_eq!(text(&file.path).as_deref(), Ok(plain), "{bytes:?}");
                if bytes != plain.as_bytes() {
                    assert_eq!(props(&file.path).unwrap()["a"], "\u{e9}\u{1f600}");
                }
            }
        }
        assert_eq!(warning::take(), "");
    }

    #[test]
    fn undecodable_bytes_are_reported_with_their_line() {
        assert_eq!(decode("f", b"a\nM\xfc".to_vec()).unwrap(), "a\nM\u{fffd}");
        assert!(warning::take().starts_with("f, line 2: the file is not UTF-8"));
        let cut = decode("f", b"\xff\xfea\0\n\0b".to_vec()).unwrap_err();
        assert_eq!(cut.message(), "f, line 2: invalid UTF-16; save the file as UTF-8");
    }

    #[test]
    fn properties_that_are_overridden_or_misread_get_a_warning() {
        let file = TempFile::new("a=1\nb=\u{e9}\na=2\nc=\\u00e9\n");
        let props = props(&file.path).unwrap();
        assert_eq!([&props["a"], &props["b"], &props["c"]], ["2", "\u{c3}\u{a9}", "\u{e9}"]);
        let warnings = warning::take();
        assert!(
            warnings.contains("line 1: ignoring \"a\"") && warnings.contains("line 2: the value of \"b\"")
        );
        assert_eq!(warnings.lines().count(), 2);
    }

    #[test]
    fn a_backslash_before_a_non_ascii_character_is_dropped_as_java_drops_it() {
        let file = TempFile::new("a=x\\\u{dc}\nb=x\\\\\u{dc}\nc=\\\u{1f600}\n");
        let props = unicode_props(&file.path).unwrap();
        assert_eq!([&props["a"], &props["b"], &props["c"]], ["x\u{dc}", "x\\\u{dc}", "\u{1f600}"]);
    }

    #[test]
    fn concatenated_files_lose_every_byte_order_mark() {
        for first in ["", "\u{feff}"] {
            let file = TempFile::new(format!("{first}a=1\r\n\u{feff}b=2\r\n"));
            assert_eq!(text(&file.path).as_deref(), Ok("a=1\r\nb=2\r\n"));
            assert_eq!(props(&file.path).unwrap()["b"], "2");
        }
    }
}
