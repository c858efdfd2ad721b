//! `corelog.slow.request.ms`: from which delay on a request is slow. It can be changed at run time.

use super::Props;

pub const KEY: &str = "corelog.slow.request.ms";
pub const RULE: &str = "Must be a number of milliseconds, 1 or more";
const DEFAULT_MS: i64 = 100;

#[must_use]
pub fn parse(text: &str) -> Option<i64> {
    text.trim().parse().ok().filter(|ms| *ms > 0)
}

#[must_use]
pub fn threshold_ms(originals: &Props) -> i64 {
    originals.get(KEY).and_then(|text| parse(text)).unwrap_or(DEFAULT_MS)
}
