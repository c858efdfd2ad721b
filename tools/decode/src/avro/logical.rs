//! Avro's logical types as text. A value outside its type's range has none, and is shown as it is encoded.

use apache_avro::Schema;
use chrono::{DateTime, Utc};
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
    Decimal { scale: usize },
    Uuid,
}

impl Logical {
    pub fn of(schema: &Schema) -> Option<Self> {
        Some(match schema {
            Schema::Date => Self::Date,
            Schema::TimeMillis => Self::Time(MILLIS),
            Schema::TimeMicros => Self::Time(MICROS),
            Schema::TimestampMillis => Self::Timestamp(MILLIS),
            Schema::TimestampMicros => Self::Timestamp(MICROS),
            Schema::TimestampNanos => Self::Timestamp(NANOS),
            Schema::LocalTimestampMillis => Self::LocalTimestamp(MILLIS),
            Schema::LocalTimestampMicros => Self::LocalTimestamp(MICROS),
            Schema::LocalTimestampNanos => Self::LocalTimestamp(NANOS),
            Schema::Decimal(decimal) => Self::Decimal { scale: decimal.scale },
            Schema::Uuid(_) => Self::Uuid,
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

fn instant(value: i64, unit: i64) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(value.div_euclid(unit), (value.rem_euclid(unit) * (NANOS / unit)) as u32)
}
