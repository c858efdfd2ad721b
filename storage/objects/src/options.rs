//! The keys under one prefix of `server.properties`, read by type. An error names the whole key and never its
//! value.

use std::ops::RangeInclusive;

use hyper::Uri;
use metadata::config::Props;
use url::Url;

const URL_LEN_MAX: usize = 2 << 10;

#[derive(Clone)]
pub struct Options<'a> {
    props: &'a Props,
    prefix: String,
}

impl<'a> Options<'a> {
    pub fn new(props: &'a Props, prefix: &str) -> Self {
        Self { props, prefix: prefix.to_owned() }
    }

    pub fn under(&self, prefix: &str) -> Self {
        Self { props: self.props, prefix: format!("{}{prefix}", self.prefix) }
    }

    pub fn error(&self, key: &str, cause: impl std::fmt::Display) -> String {
        format!("{}{key}: {cause}", self.prefix)
    }

    /// An empty value is treated as unset.
    pub fn text(&self, key: &str) -> Option<&'a str> {
        let value = self.props.get(&format!("{}{key}", self.prefix))?.trim();
        (!value.is_empty()).then_some(value)
    }

    pub fn required(&self, key: &str) -> Result<&'a str, String> {
        self.text(key).ok_or_else(|| self.error(key, "must be set"))
    }

    /// A value that goes into an HTTP header.
    pub fn token(&self, key: &str) -> Result<Option<&'a str>, String> {
        match self.text(key) {
            Some(text) if !is_token(text) => Err(self.error(key, "must be printable ASCII without spaces")),
            text => Ok(text),
        }
    }

    /// A value that goes into a host name or a URL's path.
    pub fn name(&self, key: &str) -> Result<&'a str, String> {
        let text = self.required(key)?;
        match is_name(text) {
            true => Ok(text),
            false => Err(self.error(key, "may have only letters, digits, dots, hyphens and underscores")),
        }
    }

    pub fn url(&self, key: &str) -> Result<Option<String>, String> {
        self.text(key).map(parse_url).transpose().map_err(|cause| self.error(key, cause))
    }

    pub fn list(&self, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text(key).unwrap_or_default().split(',').map(str::trim).filter(|item| !item.is_empty())
    }

    pub fn flag(&self, key: &str) -> Result<Option<bool>, String> {
        let parse = |text: &str| text.to_ascii_lowercase().parse();
        self.text(key).map(parse).transpose().map_err(|_| self.error(key, "must be true or false"))
    }

    pub fn number(&self, key: &str, range: RangeInclusive<i64>) -> Result<Option<i64>, String> {
        let Some(text) = self.text(key) else { return Ok(None) };
        let min = range.start();
        let max = range.end();
        match text.parse() {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            _ => Err(self.error(key, format_args!("must be a number from {min} to {max}"))),
        }
    }
}

/// Accepts an HTTP or HTTPS URL without user or query, and removes a slash at its end.
pub fn parse_url(text: &str) -> Result<String, &'static str> {
    let is_valid = |uri: Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.path().split('/').all(is_name)
            && Url::parse(text).is_ok()
    };
    match text.len() <= URL_LEN_MAX && !text.contains(['@', '?', '#']) && text.parse().is_ok_and(is_valid) {
        true => Ok(text.trim_end_matches('/').to_owned()),
        false => Err("must be a URL such as https://host:port"),
    }
}

pub fn is_token(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_graphic())
}

pub fn is_name(text: &str) -> bool {
    text.len() <= 255 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}
