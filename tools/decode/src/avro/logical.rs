//! Avro's logical types as text, and back. A value outside its type's range has no text, and is shown as it
//! is encoded.

use crate::tree::Node;
use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use num_bigint::{BigInt, Sign};

/// Converting to decimal digits takes quadratic time.
const DECIMAL_SIZE_MAX: usize = 128;
const SCALE_MAX: usize = 300;
const DAY_SECONDS: i64 = 86_400;
const MILLIS: i64 = 1_000;
const MICROS: i64 = 1_000_000;
const NANOS: i64 = 1_000_000_000;

/// The number of a time or a timestamp is its units per second.
#[derive(Clone, Copy, Debug)]
pub enum Logical {
    Date,
    Time(i64),
    Timestamp(i64),
    LocalTimestamp(i64),
    Decimal { precision: usize, scale: usize },
    Uuid,
}

impl Logical {
    /// The logical type of a primitive or fixed type. As in Java, an invalid one is ignored.
    pub fn of(schema: &Node) -> Option<Self> {
        let text = |name| schema.get(name)?.text();
        let number = |name| Some(schema.get(name)?.integer::<u32>()? as usize);
        Some(match (text("logicalType")?, text("type")?) {
            ("date", "int") => Self::Date,
            ("time-millis", "int") => Self::Time(MILLIS),
            ("time-micros", "long") => Self::Time(MICROS),
            ("timestamp-millis", "long") => Self::Timestamp(MILLIS),
            ("timestamp-micros", "long") => Self::Timestamp(MICROS),
            ("timestamp-nanos", "long") => Self::Timestamp(NANOS),
            ("local-timestamp-millis", "long") => Self::LocalTimestamp(MILLIS),
            ("local-timestamp-micros", "long") => Self::LocalTimestamp(MICROS),
            ("local-timestamp-nanos", "long") => Self::LocalTimestamp(NANOS),
            ("decimal", "bytes" | "fixed") => {
                let precision = number("precision").filter(|precision| *precision > 0)?;
                let scale = number("scale").unwrap_or(0);
                (scale <= precision).then_some(Self::Decimal { precision, scale })?
            }
            ("uuid", "string" | "bytes") => Self::Uuid,
            ("uuid", "fixed") if number("size") == Some(16) => Self::Uuid,
            _ => return None,
        })
    }

    /// ISO 8601, which is what `chrono` writes for `Debug`.
    pub fn format_time(self, value: i64) -> Option<String> {
        Some(match self {
            Self::Date => format!("{:?}", instant(value.checked_mul(DAY_SECONDS)?, 1)?.date_naive()),
            Self::Time(unit) if (0..DAY_SECONDS * unit).contains(&value) => {
                format!("{:?}", instant(value, unit)?.time())
            }
            Self::Timestamp(unit) => format!("{:?}", instant(value, unit)?),
            Self::LocalTimestamp(unit) => format!("{:?}", instant(value, unit)?.naive_utc()),
            _ => return None,
        })
    }

    /// The inverse of [`Self::format_time`]. `None` also for a time that is finer than the type's unit.
    pub fn parse_time(self, text: &str) -> Option<i64> {
        let (time, unit) = match self {
            Self::Date => {
                let midnight = text.parse::<NaiveDate>().ok()?.and_time(NaiveTime::MIN);
                return Some(midnight.and_utc().timestamp() / DAY_SECONDS);
            }
            Self::Time(unit) => {
                (DateTime::UNIX_EPOCH.date_naive().and_time(text.parse().ok()?).and_utc(), unit)
            }
            Self::Timestamp(unit) => (text.parse().ok()?, unit),
            Self::LocalTimestamp(unit) => (text.parse::<NaiveDateTime>().ok()?.and_utc(), unit),
            _ => return None,
        };
        let nanos = i64::from(time.timestamp_subsec_nanos());
        let step = NANOS / unit;
        let value = i128::from(time.timestamp()) * i128::from(unit) + i128::from(nanos / step);
        value.try_into().ok().filter(|_| nanos < NANOS && nanos % step == 0)
    }
}

/// A JSON number from big-endian two's complement.
pub fn decimal(unscaled: &[u8], scale: usize) -> Option<String> {
    if unscaled.len() > DECIMAL_SIZE_MAX || scale > SCALE_MAX {
        return None;
    }
    let number = BigInt::from_signed_bytes_be(unscaled);
    let sign = if number.sign() == Sign::Minus { "-" } else { "" };
    let mut text = format!("{sign}{:0width$}", number.magnitude(), width = scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    Some(text)
}

/// The inverse of [`decimal`]. `None` if the number needs more digits than the type has.
pub fn unscaled(number: &str, precision: usize, scale: usize) -> Option<Vec<u8>> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    if whole.is_empty() || fraction.len() > scale || scale > SCALE_MAX || whole.len() > 3 * DECIMAL_SIZE_MAX {
        return None;
    }
    let digits = format!("{whole}{fraction:0<scale$}");
    let number: BigInt = digits.parse().ok()?;
    (digits.trim_start_matches(['-', '0']).len() <= precision).then(|| number.to_signed_bytes_be())
}

fn instant(value: i64, unit: i64) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(value.div_euclid(unit), (value.rem_euclid(unit) * (NANOS / unit)) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logical_type_needs_its_underlying_type_and_valid_attributes() {
        for (name, rest, expected) in [
            ("date", r#""int""#, "Some(Date)"),
            ("date", r#""long""#, "None"),
            ("time-millis", r#""int""#, "Some(Time(1000))"),
            ("time-micros", r#""long""#, "Some(Time(1000000))"),
            ("time-micros", r#""int""#, "None"),
            ("timestamp-micros", r#""long""#, "Some(Timestamp(1000000))"),
            ("timestamp-nanos", r#""long""#, "Some(Timestamp(1000000000))"),
            ("local-timestamp-millis", r#""long""#, "Some(LocalTimestamp(1000))"),
            ("local-timestamp-micros", r#""long""#, "Some(LocalTimestamp(1000000))"),
            ("decimal", r#""bytes", "precision": 3"#, "Some(Decimal { precision: 3, scale: 0 })"),
            ("decimal", r#""bytes", "precision": 0"#, "None"),
            ("decimal", r#""bytes", "precision": 3, "scale": 4"#, "None"),
            ("decimal", r#""string", "precision": 3"#, "None"),
            ("uuid", r#""fixed", "size": 16"#, "Some(Uuid)"),
            ("uuid", r#""fixed", "size": 15"#, "None"),
            ("duration", r#""fixed", "size": 12"#, "None"),
        ] {
            let text = format!(r#"{{"logicalType": "{name}", "type": {rest}}}"#);
            let schema = Node::parse(&text, 4).unwrap();
            assert_eq!(format!("{:?}", Logical::of(&schema)), expected, "{text}");
        }
    }
}
