//! Decodes client telemetry (KIP-714): the subset of OpenTelemetry's `MetricsData` that clients send.
//!
//! Data points are visited in order and borrow from the input. A protobuf library would build a tree first,
//! in which an empty two-byte message takes about 50 bytes. That is too much for untrusted input.
//!
//! Gauges and sums are decoded. For histograms and summaries, which no known client sends, only their
//! presence is reported.
//!
//! Invariant: only the attribute lists are allocated, and they are bounded.

use std::borrow::Cow;

/// The limit for a data point and for a resource.
pub const ATTRIBUTES_MAX: usize = 64;

/// The input is not valid `MetricsData`, or exceeds `ATTRIBUTES_MAX`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Malformed;

/// A key and its value.
pub type Attribute<'a> = (&'a str, Cow<'a, str>);

/// The type of a metric.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A sampled value.
    Gauge,
    /// A total since the client's last push if `is_delta`, otherwise since the client started.
    Sum { is_delta: bool, is_monotonic: bool },
    /// A histogram or summary, which is not decoded.
    Distribution,
}

/// One data point of a metric.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Point<'a, 'l> {
    /// The metric's name.
    pub name: &'a str,
    pub kind: Kind,
    /// 0 for a histogram or summary.
    pub value: f64,
    /// The data point's labels.
    pub attributes: &'l [Attribute<'a>],
    /// The resource attributes, which describe the client.
    pub resource: &'l [Attribute<'a>],
}

/// Visits every data point in `data`. The points visited before an error remain valid.
pub fn read<'a>(data: &'a [u8], visit: &mut impl FnMut(Point<'a, '_>)) -> Result<(), Malformed> {
    for field in Fields(data) {
        let (1, Field::Bytes(metrics)) = field? else { continue };
        let mut resource = Vec::new();
        for field in Fields(metrics) {
            let (1, Field::Bytes(resource_bytes)) = field? else { continue };
            for field in Fields(resource_bytes) {
                maybe_attribute(field?, 1, &mut resource)?;
            }
        }
        for field in Fields(metrics) {
            let (2, Field::Bytes(scope)) = field? else { continue };
            for field in Fields(scope) {
                let (2, Field::Bytes(metric)) = field? else { continue };
                read_metric(metric, &resource, visit)?;
            }
        }
    }
    Ok(())
}

fn read_metric<'a>(
    metric: &'a [u8],
    resource: &[Attribute<'a>],
    visit: &mut impl FnMut(Point<'a, '_>),
) -> Result<(), Malformed> {
    let mut name = "";
    let mut data = None;
    for field in Fields(metric) {
        match field? {
            (1, Field::Bytes(bytes)) => name = text(bytes)?,
            (5, Field::Bytes(gauge)) => data = Some((Kind::Gauge, gauge)),
            (7, Field::Bytes(sum)) => data = Some((kind_of_sum(sum)?, sum)),
            (9..=11, Field::Bytes(spread)) => data = Some((Kind::Distribution, spread)),
            _ => {}
        }
    }
    let Some((kind, data)) = data else { return Ok(()) };
    if kind == Kind::Distribution {
        visit(Point { name, kind, value: 0.0, attributes: &[], resource });
        return Ok(());
    }
    let mut attributes = Vec::new();
    for field in Fields(data) {
        let (1, Field::Bytes(point)) = field? else { continue };
        attributes.clear();
        let mut value = None;
        for field in Fields(point) {
            match field? {
                (4, Field::Number(bits)) => value = Some(f64::from_bits(bits)),
                (6, Field::Number(bits)) => value = Some(bits as i64 as f64),
                field => maybe_attribute(field, 7, &mut attributes)?,
            }
        }
        if let Some(value) = value {
            visit(Point { name, kind, value, attributes: &attributes, resource });
        }
    }
    Ok(())
}

fn kind_of_sum(sum: &[u8]) -> Result<Kind, Malformed> {
    let mut is_delta = false;
    let mut is_monotonic = false;
    for field in Fields(sum) {
        match field? {
            (2, Field::Number(temporality)) => is_delta = temporality == 1,
            (3, Field::Number(flag)) => is_monotonic = flag != 0,
            _ => {}
        }
    }
    Ok(Kind::Sum { is_delta, is_monotonic })
}

/// Adds the field to `attributes` if its number is `wanted`.
fn maybe_attribute<'a>(
    (number, field): (u64, Field<'a>),
    wanted: u64,
    attributes: &mut Vec<Attribute<'a>>,
) -> Result<(), Malformed> {
    let Field::Bytes(pair) = field else { return Ok(()) };
    if number != wanted {
        return Ok(());
    }
    let mut name = "";
    let mut value = Cow::Borrowed("");
    for field in Fields(pair) {
        match field? {
            (1, Field::Bytes(bytes)) => name = text(bytes)?,
            (2, Field::Bytes(any)) => value = value_of(any)?,
            _ => {}
        }
    }
    if attributes.len() == ATTRIBUTES_MAX {
        return Err(Malformed);
    }
    attributes.push((name, value));
    Ok(())
}

/// Formats an attribute's value. Lists and bytes give an empty string.
fn value_of(any: &[u8]) -> Result<Cow<'_, str>, Malformed> {
    let mut value = Cow::Borrowed("");
    for field in Fields(any) {
        value = match field? {
            (1, Field::Bytes(bytes)) => Cow::Borrowed(text(bytes)?),
            (2, Field::Number(flag)) => Cow::Owned((flag != 0).to_string()),
            (3, Field::Number(bits)) => Cow::Owned((bits as i64).to_string()),
            (4, Field::Number(bits)) => Cow::Owned(f64::from_bits(bits).to_string()),
            _ => continue,
        };
    }
    Ok(value)
}

fn text(bytes: &[u8]) -> Result<&str, Malformed> {
    std::str::from_utf8(bytes).map_err(|_| Malformed)
}

/// A protobuf field: a number of any width, or length-delimited bytes.
#[derive(Clone, Copy)]
enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Iterates over the numbered fields of a protobuf message, and stops after a malformed field.
struct Fields<'a>(&'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u64, Field<'a>), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_none() {
            self.0 = &[];
        }
        Some(field.ok_or(Malformed))
    }
}

impl<'a> Fields<'a> {
    fn field(&mut self) -> Option<(u64, Field<'a>)> {
        let key = self.varint()?;
        let field = match key & 7 {
            0 => Field::Number(self.varint()?),
            1 => Field::Number(u64::from_le_bytes(*self.take(8)?.first_chunk()?)),
            2 => {
                let size = self.varint()?;
                Field::Bytes(self.take(size)?)
            }
            5 => Field::Number(u32::from_le_bytes(*self.take(4)?.first_chunk()?).into()),
            // The remaining wire types are protobuf's deprecated groups, or invalid.
            _ => return None,
        };
        Some((key >> 3, field))
    }

    fn varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.take(1)?.first()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    fn take(&mut self, size: u64) -> Option<&'a [u8]> {
        let (head, rest) = self.0.split_at_checked(usize::try_from(size).ok()?)?;
        self.0 = rest;
        Some(head)
    }
}

#[cfg(test)]
mod tests {
    use bodies::otlp::{attributes, field, gauge, metrics_data, sum};

    use super::*;
    use crate::Rng;

    fn decode(data: &[u8]) -> (String, Result<(), Malformed>) {
        let mut all = String::new();
        let result = read(data, &mut |point: Point<'_, '_>| {
            let Point { name, kind, value, attributes, resource } = point;
            all += &format!("{name} {kind:?} {value} {attributes:?} {resource:?}\n");
        });
        (all, result)
    }

    #[test]
    fn data_points_carry_their_attributes_and_resource() {
        // Data before the name, numbers as values and as attributes, and unknown fields.
        let int = [&[6 << 3 | 1][..], &(-3_i64).to_le_bytes()].concat();
        let number = field(7, &[&field(1, &[b"n"]), &field(2, &[&[3 << 3, 7]])]);
        let odd = field(7, &[&[2 << 3, 2, 15 << 3 | 5, 0, 0, 0, 0], &field(1, &[&int, &number])]);
        let odd = field(2, &[&odd, &field(1, &[b"a.odd"])]);
        let spread = field(2, &[&field(1, &[b"a.spread"]), &field(9, &[])]);
        let node: &[_] = &[("node_id", "1")];
        let metrics =
            [gauge("a.gauge", &[(node, 2.5), (&[], 3.0)]), sum("a.sum", &[(node, 1.0)]), odd, spread];
        let expected = r#"a.gauge Gauge 2.5 [("node_id", "1")] [("group_id", "g")]
a.gauge Gauge 3 [] [("group_id", "g")]
a.sum Sum { is_delta: true, is_monotonic: true } 1 [("node_id", "1")] [("group_id", "g")]
a.odd Sum { is_delta: false, is_monotonic: false } -3 [("n", "7")] [("group_id", "g")]
a.spread Distribution 0 [] [("group_id", "g")]
"#;
        assert_eq!(decode(&metrics_data(&[("group_id", "g")], &metrics)), (expected.to_owned(), Ok(())));
    }

    #[test]
    fn malformed_metrics_data_is_rejected_without_a_panic() {
        let node: &[_] = &[("node_id", "1")];
        let whole =
            metrics_data(&[("group_id", "g")], &[gauge("a", &[(node, 2.5)]), sum("b", &[(node, 1.0)])]);
        for len in 1..whole.len() {
            assert_eq!(decode(&whole[..len]).1, Err(Malformed), "cut at {len}");
        }
        let mut rng = Rng::new(1);
        for _ in 0..20_000 {
            let mut changed = whole.clone();
            let at = rng.below(changed.len() as u64) as usize;
            changed[at] = rng.next_u64() as u8;
            let _ = decode(&changed);
        }
        let many = attributes(1, &[("a", ""); ATTRIBUTES_MAX + 1]);
        assert_eq!(decode(&field(1, &[&field(1, &[&many])])).1, Err(Malformed));
    }
}
