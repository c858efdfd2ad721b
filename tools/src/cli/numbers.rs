//! Numbers as Java writes them.

/// Formats as Java's `Double.toString`: always with a point, and with an exponent from 1e7 up and below 1e-3.
pub fn double(value: f64) -> String {
    decimal(value, format!("{value:?}"), format!("{value:E}"))
}

/// Formats as Java's `Float.toString`.
pub fn float(value: f32) -> String {
    decimal(f64::from(value), format!("{value:?}"), format!("{value:E}"))
}

fn decimal(value: f64, plain: String, text: String) -> String {
    if value.is_nan() {
        return "NaN".to_string();
    }
    if value.is_infinite() {
        return if value > 0.0 { "Infinity" } else { "-Infinity" }.to_string();
    }
    if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
        return plain;
    }
    let (digits, exponent) = text.split_once('E').expect("the format has an exponent");
    let point = if digits.contains('.') { "" } else { ".0" };
    format!("{digits}{point}E{exponent}")
}

/// Formats with `digits` decimal places, like Java's `%.2f`.
#[must_use]
pub fn fixed(value: f64, digits: usize) -> String {
    if value.is_finite() { format!("{value:.digits$}") } else { double(value) }
}

/// Bytes in the largest binary unit that fits, such as `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    match (bytes.max(1).ilog2() / 10).min(4) as usize {
        0 => format!("{bytes} B"),
        power => format!(
            "{:.1} {}",
            bytes as f64 / (1u64 << (10 * power)) as f64,
            ["KiB", "MiB", "GiB", "TiB"][power - 1]
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_written_as_java_writes_them() {
        for (value, text) in [
            (0.0, "0.0"),
            (1024.0, "1024.0"),
            (1_048_576.0, "1048576.0"),
            (1e7, "1.0E7"),
            (12_345_678.5, "1.23456785E7"),
            (0.001, "0.001"),
            (0.00025, "2.5E-4"),
            (-3.5, "-3.5"),
        ] {
            assert_eq!(double(value), text);
        }
    }

    #[test]
    fn nan_and_infinity_are_formatted_as_in_java() {
        assert_eq!(fixed(2.5, 3), "2.500");
        assert_eq!(fixed(1.0 / 0.0, 2), "Infinity");
        assert_eq!(fixed(f64::NAN, 2), "NaN");
    }
}
