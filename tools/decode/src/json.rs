//! JSON payloads. They decode without being checked against their schema.

use crate::Error;
use crate::output::{BUDGET_MAX, DEPTH_MAX};
use serde_core::de::IgnoredAny;

/// Removes white space. Members keep their order, and numbers their digits.
pub fn compact(payload: &[u8]) -> Result<String, Error> {
    const MALFORMED: Error = Error::Malformed("the data is not JSON");
    if payload.len() > BUDGET_MAX {
        return Err(Error::TooLarge);
    }
    let text = std::str::from_utf8(payload).map_err(|_| MALFORMED)?;
    serde_json::from_str::<IgnoredAny>(text).map_err(|_| MALFORMED)?;
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    let mut is_in_string = false;
    let mut depth = 0;
    while let Some(c) = chars.next() {
        if is_in_string || !c.is_ascii_whitespace() {
            out.push(c);
        }
        match c {
            '\\' => out.extend(chars.next()),
            '"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            '{' | '[' if depth == DEPTH_MAX => return Err(Error::TooDeep),
            '{' | '[' => depth += 1,
            '}' | ']' => depth -= 1,
            _ => {}
        }
    }
    Ok(out)
}
