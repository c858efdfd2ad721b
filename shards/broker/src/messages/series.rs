//! The latest metrics that a client has pushed (KIP-714): names with labels, and a value for each.
//!
//! Names are untrusted input. The admin server decides how to export them.
//!
//! Invariants:
//! - a client has at most [`SERIES_MAX`] series. Those with the lowest keys are kept, so that every push
//!   keeps the same ones;
//! - a name and its labels are at most [`KEY_SIZE_MAX`] bytes, without control characters.

use std::collections::BTreeMap;

use protocol::otlp::{self, Kind, Malformed, Point};

/// A Java client subscribed to all metrics has a few hundred.
const SERIES_MAX: usize = 2048;
const KEY_SIZE_MAX: usize = 512;
/// Bounds the work per push: a point can be repeated in a few bytes, and each repetition builds a key.
const POINTS_MAX: usize = 4 * SERIES_MAX;
/// Separates the parts of a key.
const BETWEEN: char = '\u{1f}';

#[derive(Default)]
pub struct Series {
    /// Sorted by key, without duplicates.
    rows: Vec<Row>,
    /// The count of dropped series: beyond the count limit, with too long a key, or of a distribution type
    /// such as a histogram.
    pub left_out: u64,
}

/// One series.
pub struct Row {
    /// The name, and the name and value of each label.
    key: Box<str>,
    /// Whether it is a monotonic counter.
    pub is_total: bool,
    /// The latest value or, for a delta sum, the total of all deltas.
    pub value: f64,
}

impl Row {
    /// The metric's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.key.split(BETWEEN).next().unwrap_or_default()
    }

    /// Attribute names and values.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut parts = self.key.split(BETWEEN).skip(1);
        std::iter::from_fn(move || parts.next().zip(parts.next()))
    }
}

impl Series {
    /// Decodes a push and keeps the subscribed metrics. Delta sums are added to their values in `before`.
    pub fn read(
        data: &[u8],
        is_requested: impl Fn(&str) -> bool,
        before: Option<&Self>,
    ) -> Result<Self, Malformed> {
        let mut rows = BTreeMap::<Box<str>, Row>::new();
        let mut left_out = 0;
        let mut key = String::new();
        let mut points_left = POINTS_MAX;
        otlp::read(data, &mut |point: Point<'_, '_>| {
            if !is_requested(point.name) {
                return;
            }
            if points_left == 0 {
                left_out += 1;
                return;
            }
            points_left -= 1;
            let is_full = rows.len() == SERIES_MAX;
            let is_behind = |key: &str| rows.last_key_value().is_none_or(|(last, _)| key > &**last);
            if point.kind == Kind::Distribution || !write_key(&mut key, &point) || is_full && is_behind(&key)
            {
                left_out += 1;
                return;
            }
            let mut value = point.value;
            let mut is_total = false;
            if let Kind::Sum { is_delta, is_monotonic } = point.kind {
                is_total = is_monotonic;
                if is_delta {
                    let known = rows.get(&*key).or_else(|| before?.get(&key)).map_or(0.0, |row| row.value);
                    value = if value.is_finite() { known + value } else { known };
                }
            }
            let key: Box<str> = key.as_str().into();
            rows.insert(key.clone(), Row { key, is_total, value });
            if rows.len() > SERIES_MAX {
                rows.pop_last();
                left_out += 1;
            }
        })?;
        Ok(Self { rows: rows.into_values().collect(), left_out })
    }

    fn get(&self, key: &str) -> Option<&Row> {
        let place = self.rows.binary_search_by(|row| (*row.key).cmp(key));
        place.ok().map(|place| &self.rows[place])
    }

    #[must_use]
    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// Approximate bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.rows.iter().map(|row| size_of::<Row>() + row.key.len()).sum()
    }
}

/// Builds a point's key and returns whether it is valid. Copies at most `KEY_SIZE_MAX` bytes.
fn write_key(key: &mut String, point: &Point<'_, '_>) -> bool {
    key.clear();
    let attributes = point.attributes.iter().chain(point.resource).filter(|(_, value)| !value.is_empty());
    let parts = attributes.flat_map(|(name, value)| [*name, &**value]);
    for part in [point.name].into_iter().chain(parts) {
        if !key.is_empty() {
            key.push(BETWEEN);
        }
        if part.is_empty() || key.len() + part.len() > KEY_SIZE_MAX || part.contains(char::is_control) {
            return false;
        }
        key.push_str(part);
    }
    true
}
