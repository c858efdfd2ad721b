//! The one parser of bootstrap addresses, which accepts what Kafka's clients accept.
//!
//! The form is `[LISTENER://]HOST:PORT`. The listener name is skipped, an IPv6 host may have brackets, and an
//! empty host is this machine.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address<'a> {
    pub host: &'a str,
    pub port: u16,
}

impl<'a> Address<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let is_name = |name: &str, more: &str| {
            name.chars().all(|c| c.is_ascii_alphanumeric() || "-%._".contains(c) || more.contains(c))
        };
        let (listener, rest) = text.split_once("://").unwrap_or(("", text));
        let (host, port) = rest.rsplit_once(':')?;
        let host = host.trim_prefix('[');
        let host = host.trim_suffix(']');
        let is_valid =
            is_name(listener, "") && is_name(host, ":") && port.bytes().all(|b| b.is_ascii_digit());
        let host = if host.is_empty() { "localhost" } else { host };
        port.parse().ok().filter(|_| is_valid).map(|port| Self { host, port })
    }
}

/// The form that the resolver takes.
impl fmt::Display for Address<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        // An IPv6 address with a zone id, such as `%eth0`, reaches `getaddrinfo` intact only without
        // brackets.
        if host.contains(':') && !host.contains('%') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

/// The entries of a comma-separated list, without the spaces around them.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_kafka_reads_them() {
        for (text, expected) in [
            ("h:1", "h:1"),
            ("PLAINTEXT://h.example:9092", "h.example:9092"),
            ("MY_LISTENER://:1", "localhost:1"),
            (":9092", "localhost:9092"),
            ("[::1]:9092", "[::1]:9092"),
            ("::1:9092", "[::1]:9092"),
            ("a://[fe80::1%eth0]:1", "fe80::1%eth0:1"),
        ] {
            assert_eq!(Address::parse(text).unwrap().to_string(), expected);
        }
        for text in ["h", "h:", "h:1/", "h :1", "h:+1", "h:99999", "\"h:1\"", "a:1 b:2", "a:1;b:2"] {
            assert_eq!(Address::parse(text), None, "{text}");
        }
    }
}
