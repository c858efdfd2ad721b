//! Dates as Kafka's scripts write and read them. All times are UTC.

use crate::failure::{ErrorKind, Exception};
use crate::warning::warn;
use chrono::{DateTime, Datelike, NaiveDate, Timelike};
use regex::Regex;
use std::time::{SystemTime, UNIX_EPOCH};

/// The Gregorian calendar repeats every 400 years.
const CYCLE_MS: i64 = 146_097 * 86_400_000;

/// Milliseconds since 1970, now.
#[must_use]
pub fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// The calendar fields of a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parts {
    pub year: i64,
    pub month: i64,
    pub day: i64,
    pub day_of_year: i64,
    pub hour: i64,
    pub minute: i64,
    pub second: i64,
    pub millisecond: i64,
}

/// Converts milliseconds since 1970 to calendar fields.
#[must_use]
pub fn parts(ms: i64) -> Parts {
    // Any i64 can arrive as a timestamp, which exceeds chrono's range, so whole cycles are counted apart.
    let time = DateTime::from_timestamp_millis(ms % CYCLE_MS).expect("within 400 years of 1970");
    Parts {
        year: i64::from(time.year()) + ms / CYCLE_MS * 400,
        month: time.month().into(),
        day: time.day().into(),
        day_of_year: time.ordinal().into(),
        hour: time.hour().into(),
        minute: time.minute().into(),
        second: time.second().into(),
        millisecond: time.timestamp_subsec_millis().into(),
    }
}

/// Formats a timestamp for a log message: `2026-01-31 23:59:59,123`.
#[must_use]
pub fn log_time(ms: i64) -> String {
    let Parts { year, month, day, hour, minute, second, millisecond, .. } = parts(ms);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02},{millisecond:03}")
}

/// The timestamp `ms` before now. It is never negative, since negative timestamps are special in ListOffsets.
#[must_use]
pub fn ago(ms: i64) -> i64 {
    now().saturating_sub(ms).max(0)
}

/// Parses `2026-01-31T23:59:59.123` with an optional `Z`, `+02`, `+0200` or `+02:00`. The default is UTC, and
/// the result is never negative.
///
/// As in Kafka the digits after the dot count milliseconds, so `.5` is 5 ms, and a zone name after the offset
/// is skipped.
pub fn date_time(text: &str) -> Result<i64, Exception> {
    const FORM: &str = "expected YYYY-MM-DDThh:mm:ss.sss, optionally with Z or an offset such as +02:00";
    let wrong =
        |why: &str| Exception::new(ErrorKind::DateFormat, format!("Unparseable date: \"{text}\": {why}"));
    let form = Regex::new(
        r"(?-u)^(\d{1,4})-(\d\d?)-(\d\d?)T(\d\d?):(\d\d?):(\d\d?)(?:\.(\d{1,12}))?(?:(?:Z|([+-])(\d\d)(?::?(\d\d))?)(?:\[[ -~]*\])?)?$",
    );
    let found = form.expect("the expression is valid").captures(text.trim()).ok_or_else(|| wrong(FORM))?;
    let part = |index: usize| found.get(index).map_or("", |part| part.as_str());
    let [year, month, day, hour, minute, second, millisecond, hours_ahead, minutes_ahead] =
        [1, 2, 3, 4, 5, 6, 7, 9, 10].map(|index| part(index).parse::<i64>().unwrap_or(0));
    if millisecond > 999 {
        return Err(wrong("give three digits after the dot, for milliseconds"));
    }
    let local = NaiveDate::from_ymd_opt(year as i32, month as u32, day as u32)
        .and_then(|date| {
            date.and_hms_milli_opt(hour as u32, minute as u32, second as u32, millisecond as u32)
        })
        .filter(|_| hours_ahead <= 23 && minutes_ahead <= 59)
        .ok_or_else(|| wrong("no such date, time or offset"))?;
    if millisecond != 0 && part(7).len() != 3 {
        warn(&format!("the .{} of {text} is read as {millisecond} ms. Give three digits.", part(7)));
    }
    if year < 1970 {
        warn(&format!("{text} is in the year {year}, so it selects the earliest record."));
    }
    let ahead = (hours_ahead * 60 + minutes_ahead) * if part(8) == "-" { -60_000 } else { 60_000 };
    Ok((local.and_utc().timestamp_millis() - ahead).max(0))
}

/// Parses an ISO 8601 duration such as `P1DT2H3M4.5S` into milliseconds.
pub fn duration(text: &str) -> Result<i64, Exception> {
    let wrong = || Exception::new(ErrorKind::DurationFormat, "Text cannot be parsed to a Duration");
    let (sign, body) = match text.strip_prefix('-') {
        Some(body) => (-1, body),
        None => (1, text.trim_prefix('+')),
    };
    let body = body.strip_prefix(['P', 'p']).filter(|body| !body.is_empty()).ok_or_else(wrong)?;
    let mut ms = 0.0;
    let mut number = String::new();
    let mut is_time = false;
    let mut has_comma = false;
    for letter in body.chars() {
        let unit = match (letter.to_ascii_uppercase(), is_time) {
            ('T', false) if number.is_empty() => {
                is_time = true;
                continue;
            }
            ('D', false) => 86_400_000.0,
            ('H', true) => 3_600_000.0,
            ('M', true) => 60_000.0,
            ('S', true) => 1000.0,
            ('0'..='9' | '.' | ',' | '-' | '+', _) => {
                has_comma |= letter == ',';
                number.push(if letter == ',' { '.' } else { letter });
                continue;
            }
            _ => return Err(wrong()),
        };
        // A decimal comma is accepted only in the seconds, so that `PT1,000M` is not misread as one minute.
        if std::mem::take(&mut has_comma) && !letter.eq_ignore_ascii_case(&'S') {
            return Err(wrong());
        }
        ms += std::mem::take(&mut number).parse::<f64>().map_err(|_| wrong())? * unit;
    }
    if number.is_empty() && !body.ends_with(['T', 't']) {
        Ok((ms as i64).saturating_mul(sign))
    } else {
        Err(wrong())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_written_and_read_back() {
        let ms = 1_769_903_999_123;
        assert_eq!(log_time(ms), "2026-01-31 23:59:59,123");
        assert_eq!(date_time("2026-01-31T23:59:59.123"), Ok(ms));
        assert_eq!(date_time("2026-02-01T01:59:59.123+02:00"), Ok(ms));
        assert_eq!(date_time("2026-01-31T22:59:59.123-0100"), Ok(ms));
        assert_eq!(log_time(-1), "1969-12-31 23:59:59,999");
        assert_eq!(log_time(i64::MAX), "292278994-08-17 07:12:55,807");
        assert!(date_time("yesterday").is_err());
    }

    #[test]
    fn a_duration_is_read_in_all_its_units() {
        assert_eq!(duration("P1DT2H3M4.5S"), Ok(93_784_500));
        assert_eq!(duration("PT1M0,5S"), Ok(60_500));
        assert_eq!(duration("-PT1S"), Ok(-1000));
        for wrong in ["P", "PT", "1D", "P1H", "PT1X", "P1", "PT1,000M", "P1,095D"] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_datetime_is_never_misread() {
        let ms = 1_700_000_000_000;
        for (text, expected) in [
            ("2023-11-14T22:13:20", ms),
            (" 2023-11-14T22:13:20.000000Z ", ms),
            ("2023-11-14T22:13:20.5", ms + 5),
            ("2023-11-15T00:13:20.500+02[Etc/GMT-2]", ms + 500),
            ("1969-12-31T23:59:59.999", 0),
        ] {
            assert_eq!(date_time(text), Ok(expected), "{text}");
        }
        for time in
            ["22:13:20.500000Z", "22:13:20.500+2", "22:13:20.500+25:00", "24:00:00", "22:13:20.500 CET"]
        {
            assert!(date_time(&format!("2023-11-14T{time}")).is_err(), "{time}");
        }
        assert!(
            date_time("2023-02-30T00:00:00").is_err() && date_time("99999999999999999-1-1T0:0:0").is_err()
        );
        assert_eq!(ago(duration("P99999999999999D").unwrap()), 0);
    }
}
