//! Builds client telemetry payloads (KIP-714), OpenTelemetry's `MetricsData`, field by field.

/// Labels and a value.
pub type Point<'a> = (&'a [(&'a str, &'a str)], f64);

/// Encodes a length-delimited field: a string, or a message made of `parts`.
///
/// # Panics
///
/// If the content is 2 MiB or more.
#[must_use]
pub fn field(number: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    assert!(number < 16 && body.len() < 1 << 21);
    // The length always takes three bytes; protobuf allows padded varints.
    let len = [body.len() as u8 | 0x80, (body.len() >> 7) as u8 | 0x80, (body.len() >> 14) as u8];
    [&[number << 3 | 2][..], &len, &body].concat()
}

/// Encodes attributes as the repeated field `number`.
#[must_use]
pub fn attributes(number: u8, all: &[(&str, &str)]) -> Vec<u8> {
    let attribute = |(name, value): &(&str, &str)| {
        field(number, &[&field(1, &[name.as_bytes()]), &field(2, &[&field(1, &[value.as_bytes()])])])
    };
    all.iter().flat_map(attribute).collect()
}

fn points(all: &[Point<'_>]) -> Vec<u8> {
    let point = |(labels, value): &Point<'_>| {
        field(1, &[&[4 << 3 | 1], &value.to_le_bytes(), &attributes(7, labels)])
    };
    all.iter().flat_map(point).collect()
}

/// Encodes a gauge metric.
#[must_use]
pub fn gauge(name: &str, all: &[Point<'_>]) -> Vec<u8> {
    field(2, &[&field(1, &[name.as_bytes()]), &field(5, &[&points(all)])])
}

/// Encodes a monotonic sum with delta temporality.
#[must_use]
pub fn sum(name: &str, all: &[Point<'_>]) -> Vec<u8> {
    field(2, &[&field(1, &[name.as_bytes()]), &field(7, &[&points(all), &[2 << 3, 1, 3 << 3, 1]])])
}

/// Encodes the payload of one PushTelemetry request, with the client's resource attributes.
#[must_use]
pub fn metrics_data(client: &[(&str, &str)], metrics: &[Vec<u8>]) -> Vec<u8> {
    field(1, &[&field(1, &[&attributes(1, client)]), &field(2, &[&metrics.concat()])])
}
