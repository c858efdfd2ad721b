//! Times in the patterns of Java's `SimpleDateFormat`, for UTC and English.

use kafka_client::calendar::{self, Parts};
use kafka_client::failure::Exception;

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const DAYS: [&str; 7] = ["Thursday", "Friday", "Saturday", "Sunday", "Monday", "Tuesday", "Wednesday"];

/// A validated pattern.
#[derive(Debug)]
pub struct DateFormat {
    pieces: Vec<Piece>,
}

#[derive(Debug)]
enum Piece {
    Text(String),
    /// A pattern letter and its repeat count.
    Field(char, usize),
}

impl DateFormat {
    pub fn new(pattern: &str) -> Result<Self, Exception> {
        let mut pieces = Vec::new();
        let mut chars = pattern.chars().peekable();
        let mut is_quoted = false;
        while let Some(c) = chars.next() {
            if c == '\'' {
                // Two quotes are a literal quote, inside or outside quoted text.
                if chars.next_if_eq(&'\'').is_some() {
                    push(&mut pieces, '\'');
                } else {
                    is_quoted = !is_quoted;
                }
            } else if is_quoted || !c.is_ascii_alphabetic() {
                push(&mut pieces, c);
            } else if "yuMLdHkKhmsSaEDzZXG".contains(c) {
                let mut count = 1;
                while chars.next_if_eq(&c).is_some() {
                    count += 1;
                }
                pieces.push(Piece::Field(c, count));
            } else {
                return Err(Exception::argument(format!("Illegal pattern character '{c}'")));
            }
        }
        if is_quoted {
            return Err(Exception::argument("Unterminated quote"));
        }
        Ok(Self { pieces })
    }

    #[must_use]
    pub fn show(&self, ms: i64) -> String {
        let parts = calendar::parts(ms);
        let day = ms.div_euclid(86_400_000);
        let mut out = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => out += text,
                Piece::Field(letter, count) => out += &field(*letter, *count, &parts, day),
            }
        }
        out
    }
}

fn push(pieces: &mut Vec<Piece>, c: char) {
    match pieces.last_mut() {
        Some(Piece::Text(text)) => text.push(c),
        _ => pieces.push(Piece::Text(c.to_string())),
    }
}

fn field(letter: char, count: usize, parts: &Parts, day: i64) -> String {
    let name = |name: &str| if count >= 4 { name.to_owned() } else { name[..3].to_owned() };
    let number = match letter {
        'y' | 'u' if count == 2 => parts.year % 100,
        'y' | 'u' => parts.year,
        'M' | 'L' if count >= 3 => return name(MONTHS[parts.month as usize - 1]),
        'M' | 'L' => parts.month,
        'd' => parts.day,
        'H' => parts.hour,
        'k' => (parts.hour + 23) % 24 + 1,
        'K' => parts.hour % 12,
        'h' => (parts.hour + 11) % 12 + 1,
        'm' => parts.minute,
        's' => parts.second,
        'S' => parts.millisecond,
        'a' => return if parts.hour < 12 { "AM" } else { "PM" }.to_owned(),
        'E' => return name(DAYS[day.rem_euclid(7) as usize]),
        'D' => parts.day_of_year,
        'z' if count >= 4 => return "Coordinated Universal Time".to_owned(),
        'z' => return "UTC".to_owned(),
        'Z' => return "+0000".to_owned(),
        'X' => return "Z".to_owned(),
        _ => return "AD".to_owned(),
    };
    format!("{number:0count$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_patterns_match_simple_date_format() {
        let ms = 1_769_903_999_123; // 2026-01-31T23:59:59.123, a Saturday
        for (pattern, text) in [
            ("yyyy-MM-dd HH:mm:ss:SSS", "2026-01-31 23:59:59:123"),
            ("EEE, d MMM yy h:mm a z", "Sat, 31 Jan 26 11:59 PM UTC"),
            ("'at' D '' Z", "at 31 ' +0000"),
        ] {
            assert_eq!(DateFormat::new(pattern).unwrap().show(ms), text);
        }
        assert!(DateFormat::new("bad").is_err());
        assert!(DateFormat::new("'open").is_err());
    }
}
