//! Parses an input line into headers, key and value.
//!
//! The rules and error messages are those of Kafka's `LineMessageReader`.

use kafka_client::failure::{ErrorKind, Exception};
use regex::Regex;
use std::collections::BTreeMap;

#[derive(Debug)]
pub struct LineFormat {
    has_key: bool,
    key_separator: String,
    has_headers: bool,
    headers_delimiter: String,
    /// A regular expression, as in Kafka.
    headers_separator: Regex,
    headers_key_separator: String,
    is_lenient: bool,
    null_marker: Option<String>,
}

/// A record as it will be sent.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LineRecord {
    pub key: Option<String>,
    pub value: Option<String>,
    pub headers: Vec<(String, Option<String>)>,
}

fn failure(text: impl Into<String>) -> Exception {
    Exception::new(ErrorKind::Kafka, text.into())
}

impl LineFormat {
    pub fn new(properties: &BTreeMap<String, String>) -> Result<Self, Exception> {
        let texts = [
            "key.separator",
            "headers.delimiter",
            "headers.separator",
            "headers.key.separator",
            "null.marker",
        ];
        crate::cli::given::warn_of_unused(
            properties,
            "line reader",
            &["parse.key", "parse.headers", "ignore.error"],
            &texts,
        );
        let text =
            |name: &str, default: &str| properties.get(name).map_or(default, String::as_str).to_owned();
        let flag = |name: &str| properties.get(name).is_some_and(|v| v.trim().eq_ignore_ascii_case("true"));
        let key_separator = text("key.separator", "\t");
        let headers_delimiter = text("headers.delimiter", "\t");
        let headers_separator = text("headers.separator", ",");
        let headers_key_separator = text("headers.key.separator", ":");
        let null_marker = properties.get("null.marker").cloned();
        let pairs = [
            ("headers.delimiter", &headers_delimiter, "headers.separator", &headers_separator),
            ("headers.delimiter", &headers_delimiter, "headers.key.separator", &headers_key_separator),
            ("headers.separator", &headers_separator, "headers.key.separator", &headers_key_separator),
        ];
        for (name, value, other, other_value) in pairs {
            if value == other_value {
                return Err(failure(format!("{name} and {other} may not be equal")));
            }
        }
        for (name, value) in [
            ("key.separator", &key_separator),
            ("headers.separator", &headers_separator),
            ("headers.delimiter", &headers_delimiter),
            ("headers.key.separator", &headers_key_separator),
        ] {
            if null_marker.as_ref() == Some(value) {
                return Err(failure(format!("null.marker and {name} may not be equal")));
            }
        }
        let headers_separator = Regex::new(&headers_separator)
            .or_else(|_| Regex::new(&regex::escape(&headers_separator)))
            .map_err(|why| failure(why.to_string()))?;
        Ok(Self {
            has_key: flag("parse.key"),
            key_separator,
            has_headers: flag("parse.headers"),
            headers_delimiter,
            headers_separator,
            headers_key_separator,
            is_lenient: flag("ignore.error"),
            null_marker,
        })
    }

    /// Parses a line. `number` is the line number, from 1.
    pub fn parse(&self, line: &str, number: u64) -> Result<LineRecord, Exception> {
        let mut rest = line;
        let mut part = |is_there: bool, separator: &str, name: &str| {
            if !is_there {
                return Ok(None);
            }
            match rest.split_once(separator) {
                Some((part, behind)) => {
                    rest = behind;
                    Ok(Some(part))
                }
                None if self.is_lenient => Ok(None),
                None => Err(failure(format!("No {name} found on line number {number}: '{line}'"))),
            }
        };
        let headers = part(self.has_headers, &self.headers_delimiter, "headers delimiter")?;
        let key = part(self.has_key, &self.key_separator, "key separator")?;
        let headers = headers.filter(|text| !self.is_null(text));
        Ok(LineRecord {
            key: key.and_then(|text| self.value(text)),
            value: self.value(rest),
            headers: headers.map_or(Ok(Vec::new()), |text| self.headers(text, number))?,
        })
    }

    fn is_null(&self, text: &str) -> bool {
        self.null_marker.as_deref() == Some(text)
    }

    fn value(&self, text: &str) -> Option<String> {
        (!self.is_null(text)).then(|| text.to_owned())
    }

    fn headers(&self, text: &str, number: u64) -> Result<Vec<(String, Option<String>)>, Exception> {
        let mut pairs: Vec<&str> = self.headers_separator.split(text).collect();
        // Java's `split` drops trailing empty strings, unless the text has no separator.
        while pairs.len() > 1 && pairs.last().is_some_and(|pair| pair.is_empty()) {
            pairs.pop();
        }
        let pair = |pair: &&str| match pair.split_once(&self.headers_key_separator) {
            Some((name, _)) if self.is_null(name) => Err(failure(format!(
                "Header keys should not be equal to the null marker '{name}' as they can't be null"
            ))),
            Some((name, value)) => Ok((name.to_owned(), self.value(value))),
            None if self.is_lenient => Ok(((*pair).to_owned(), None)),
            None => {
                let text = format!("No header key separator found in pair '{pair}' on line number {number}");
                Err(failure(text))
            }
        };
        pairs.iter().map(pair).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(properties: &[(&str, &str)], line: &str) -> Result<LineRecord, String> {
        let properties =
            properties.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        let format = LineFormat::new(&properties).map_err(|why| why.message().to_owned())?;
        format.parse(line, 1).map_err(|why| why.message().to_owned())
    }

    fn record(key: Option<&str>, value: Option<&str>, headers: &[(&str, Option<&str>)]) -> LineRecord {
        let headers = headers.iter().map(|&(name, value)| (name.to_owned(), value.map(str::to_owned)));
        LineRecord {
            key: key.map(str::to_owned),
            value: value.map(str::to_owned),
            headers: headers.collect(),
        }
    }

    #[test]
    fn reader_properties_control_line_parsing() {
        assert_eq!(parse(&[], "a\tb"), Ok(record(None, Some("a\tb"), &[])));
        let key = [("parse.key", "true"), ("key.separator", "|")];
        assert_eq!(parse(&key, "k|v|w"), Ok(record(Some("k"), Some("v|w"), &[])));
        let missing = "No key separator found on line number 1: 'x'";
        assert_eq!(parse(&key, "x"), Err(missing.to_owned()));
        let lenient = [("parse.key", "true"), ("ignore.error", "TRUE ")];
        assert_eq!(parse(&lenient, "x"), Ok(record(None, Some("x"), &[])));
        let all = [("parse.key", "true"), ("parse.headers", "true"), ("null.marker", "NULL")];
        let headers = [("h", Some("v")), ("n", None)];
        assert_eq!(parse(&all, "h:v,n:NULL,\tNULL\tNULL"), Ok(record(None, None, &headers)));
        assert_eq!(parse(&all, "NULL\tk\tv"), Ok(record(Some("k"), Some("v"), &[])));
        let equal = "headers.delimiter and headers.separator may not be equal";
        assert_eq!(parse(&[("headers.separator", "\t")], ""), Err(equal.to_owned()));
    }
}
