//! Floating-point numbers as Java writes them.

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
}
