//! Numbers as Java writes them.

pub use decode::numbers::{double, float};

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
    fn nan_and_infinity_are_formatted_as_in_java() {
        assert_eq!(fixed(2.5, 3), "2.500");
        assert_eq!(fixed(1.0 / 0.0, 2), "Infinity");
        assert_eq!(fixed(f64::NAN, 2), "NaN");
    }
}
