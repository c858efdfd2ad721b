//! Numbers of any size and precision, for exact comparison. A float would take 10^20 for 10^20 + 1.

use std::cmp::Ordering;

/// The value is `sign` × 0.`digits` × 10^`exponent`. Equal values have equal fields.
#[derive(Debug, PartialEq, Eq)]
pub struct Decimal {
    /// -1, 0 or 1.
    sign: i8,
    exponent: i128,
    /// In ASCII, without zeros at either end.
    digits: Vec<u8>,
}

impl Decimal {
    /// Reads a number of JSON, or an infinity as Java and Python write it. `NaN` is not a number.
    pub fn parse(text: &str) -> Option<Self> {
        let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        if text == "Infinity" {
            return Some(Self { sign, exponent: i128::MAX, digits: Vec::new() });
        }
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i64 = exponent.parse().ok()?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) {
            return None;
        }
        let all = [whole, fraction].concat();
        let significant = all.trim_start_matches('0');
        if significant.is_empty() {
            return Some(Self { sign: 0, exponent: 0, digits: Vec::new() });
        }
        let exponent = i128::from(exponent) + significant.len() as i128 - fraction.len() as i128;
        Some(Self { sign, exponent, digits: significant.trim_end_matches('0').into() })
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_size = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        self.sign.cmp(&other.sign).then(if self.sign < 0 { by_size.reverse() } else { by_size })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_ordered_by_their_exact_value() {
        let ascending = "-Infinity|-1e999|-10 -1e1|-9.5|-0.001|0 -0 0.00 0e5|1e-999|0.1|0.10000000000000000001|\
                         1 1.0 0.1E+1|1e20 100000000000000000000|100000000000000000001|1e999|Infinity";
        let ranked = ascending.split('|').enumerate();
        let ranked =
            Vec::from_iter(ranked.flat_map(|(rank, equal)| equal.split(' ').map(move |it| (rank, it))));
        for (rank, text) in &ranked {
            for (other_rank, other) in &ranked {
                let order = Decimal::parse(text).unwrap().cmp(&Decimal::parse(other).unwrap());
                assert_eq!(order, rank.cmp(other_rank), "{text} and {other}");
            }
        }
        for text in ["", "-", "NaN", "1.", ".5", "1e", "1x", "+1", "1.2.3", "٣"] {
            assert_eq!(Decimal::parse(text), None, "{text}");
        }
    }
}
