//! Parses one `.proto` file, after bounding what it can cost the recursive parser.

use super::NESTING_MAX;
use crate::schema::{NAME_SIZE_MAX, with_stack};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

const BLOCKS_MAX: usize = 4_000;
/// Statements and list items. The parser keeps several source locations for each.
const ITEMS_MAX: usize = 40_000;
/// Two bytes of a descriptor can decode to some hundreds.
const DESCRIPTOR_SIZE_MAX: usize = 256 << 10;

/// Also accepts a descriptor in Base64, which is how serializers outside Java register a schema.
pub fn parse(text: &str) -> Result<FileDescriptorProto, String> {
    match STANDARD.decode(text) {
        Ok(bytes) if bytes.len() > DESCRIPTOR_SIZE_MAX => Err("its descriptor is too large".into()),
        Ok(bytes) => with_stack(|| FileDescriptorProto::decode(&*bytes).map_err(|it| it.to_string())),
        Err(_) => {
            let text = without_comments(text)?;
            if text.matches('{').count() > BLOCKS_MAX || text.matches([';', ',']).count() > ITEMS_MAX {
                return Err("it has too many definitions".into());
            }
            with_stack(|| protox_parse::parse("", &text).map_err(|it| it.to_string()))
        }
    }
}

/// Also checks the nesting and the size of names.
fn without_comments(mut rest: &str) -> Result<String, &'static str> {
    let mut out = String::with_capacity(rest.len());
    let mut depth = 0_usize;
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
    while let Some(first) = rest.chars().next() {
        let size = match first {
            '/' if rest.starts_with("//") => rest.find('\n').unwrap_or(rest.len()),
            '/' if rest.starts_with("/*") => rest[2..].find("*/").ok_or("a comment has no end")? + 4,
            '"' | '\'' => string_size(rest.as_bytes()).ok_or("a string has no end")?,
            _ if is_of_name(first) => rest.find(|c| !is_of_name(c)).unwrap_or(rest.len()),
            _ if first.is_ascii_whitespace() || "{}[]()<>=,;:+-/".contains(first) => 1,
            _ => return Err("it has an invalid character"),
        };
        match first {
            '{' if depth == NESTING_MAX => return Err("its definitions are nested too deeply"),
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ if is_of_name(first) && size > NAME_SIZE_MAX => return Err("a name is too long"),
            _ => {}
        }
        let is_space = (first == '/' && size > 1) || first.is_ascii_whitespace();
        out.push_str(match is_space {
            true if out.ends_with(' ') => "",
            true => " ",
            // The lexer recurses for each byte of a token. Only an option has a string this long.
            false if size > NAME_SIZE_MAX => "''",
            false => &rest[..size],
        });
        rest = &rest[size..];
    }
    Ok(out)
}

/// The size of the string at the start of `text`, with its quotes.
fn string_size(text: &[u8]) -> Option<usize> {
    let mut index = 1;
    loop {
        match *text.get(index)? {
            b'\n' => return None,
            b'\\' => index += 2,
            quote if quote == text[0] => return Some(index + 1),
            _ => index += 1,
        }
    }
}
