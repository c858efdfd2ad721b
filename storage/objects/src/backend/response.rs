//! What a server's response means, and whether `object_store` may parse it.
//!
//! Invariants:
//! - Only the status and the error code of an error response are passed on, because servers echo key ids,
//!   tokens and signatures in the rest.
//! - `object_store` gets no response that makes it panic. It trusts lengths, indexes, and values that it puts
//!   into the next request.

use std::error::Error;
use std::fmt::{self, Display};

use bytes::Bytes;
use hyper::header::{CONTENT_RANGE, HeaderMap};
use hyper::{Method, StatusCode, Uri};
use serde_json::Value;

use crate::options::is_token;

/// Upload ids and the tokens of listings go into URLs, which end at 64 KiB.
pub const VALUE_LEN_MAX: usize = 8 << 10;

/// Why one request has failed.
#[derive(Clone, Debug)]
pub enum RequestError {
    /// The server has returned an error.
    Rejected { status: StatusCode, code: Option<String> },
    /// There is no usable response.
    Failed { step: &'static str, cause: String },
}

/// A successful response whose body `object_store` parses. It streams or drops any other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Document {
    /// A page of a listing, or the id of an upload.
    Values,
    CompletedUpload,
    /// Azure's response to a batch of one deletion.
    Batch,
    /// The keys of an S3 Express session.
    Session,
}

impl RequestError {
    pub fn rejected(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        Self::Rejected { status, code: error_code(headers, &String::from_utf8_lossy(body)) }
    }

    pub fn during(step: &'static str, error: &(dyn Error + 'static)) -> Self {
        let cause = innermost(error);
        let known = cause.downcast_ref::<Self>().cloned();
        known.unwrap_or_else(|| Self::Failed { step, cause: format!("{:.300}", cause.to_string()) })
    }

    pub fn malformed(cause: impl Display) -> Self {
        Self::Failed { step: "reading the response", cause: cause.to_string() }
    }

    pub fn has_status(&self, expected: StatusCode) -> bool {
        matches!(self, Self::Rejected { status, .. } if *status == expected)
    }

    pub fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Rejected { code: Some(code), .. } if codes.contains(&code.as_str()))
    }
}

impl Display for RequestError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected { status, code: Some(code) } => write!(out, "{status}: {code}"),
            Self::Rejected { status, code: None } => write!(out, "{status}, without an error code"),
            Self::Failed { step, cause } => write!(out, "{step}: {cause}"),
        }
    }
}

impl Error for RequestError {}

/// The outer errors contain the URL, which may include a signature.
pub fn innermost<'a>(mut error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    while let Some(source) = error.source() {
        error = source;
    }
    error
}

/// The text of the first XML element with this name.
pub fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0.trim())
}

/// S3, STS, Google and Azure put the code into the XML element `Code`, and OAuth into the JSON field `error`.
/// Azure also sends it in a header, which is present even in a response to HEAD.
fn error_code(headers: &HeaderMap, body: &str) -> Option<String> {
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let code = match headers.get("x-ms-error-code") {
        Some(code) => code.to_str().ok()?,
        None => json["error"].as_str().or_else(|| element(body, "Code"))?,
    };
    let is_word = code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    (is_word && (1..=64).contains(&code.len())).then(|| code.to_owned())
}

/// `object_store` adds 1 to the last position of a range.
pub fn check_headers(headers: &HeaderMap) -> Result<(), RequestError> {
    let range = headers.get(CONTENT_RANGE).and_then(|range| range.to_str().ok());
    if range.is_some_and(|range| range.contains(&u64::MAX.to_string())) {
        return Err(RequestError::malformed("Content-Range is too large"));
    }
    Ok(())
}

impl Document {
    pub fn of_request(method: &Method, uri: &Uri) -> Option<Self> {
        let has = |start: &str| uri.query().unwrap_or_default().split('&').any(|it| it.starts_with(start));
        match *method {
            Method::POST if has("uploadId=") => Some(Self::CompletedUpload),
            Method::POST if has("comp=batch") => Some(Self::Batch),
            Method::POST => Some(Self::Values),
            Method::GET if has("list-type=") || has("comp=list") => Some(Self::Values),
            Method::GET if uri.query() == Some("session") => Some(Self::Session),
            _ => None,
        }
    }

    pub fn len_max(self) -> usize {
        match self {
            // A page of Azure's has 5,000 objects.
            Self::Values => 32 << 20,
            // A store sends white space for as long as it assembles the parts.
            Self::CompletedUpload => 1 << 20,
            Self::Batch | Self::Session => 32 << 10,
        }
    }

    /// Returns the body that `object_store` gets.
    pub fn check(self, status: StatusCode, body: Bytes) -> Result<Bytes, RequestError> {
        let text = String::from_utf8_lossy(&body);
        let mut values = text.split('<').filter_map(|piece| Some(piece.split_once('>')?.1.trim()));
        let is_valid = match self {
            Self::Values => values.all(|value| value.len() <= VALUE_LEN_MAX),
            // A completion can fail after its status is sent.
            Self::CompletedUpload if text.contains("<Error>") || text.contains("<Error ") => {
                return Err(RequestError::rejected(status, &HeaderMap::new(), &body));
            }
            Self::CompletedUpload => text.contains("<ETag"),
            Self::Batch => {
                let mut headers = text.lines().filter_map(|line| line.split_once(':'));
                headers.all(|(name, value)| !name.eq_ignore_ascii_case("content-id") || value.trim() == "0")
            }
            // The XML parser keeps a line feed around a value.
            Self::Session if !text.contains("<!") && values.all(|it| is_token(it) && !it.contains('&')) => {
                return Ok(text.replace(|it: char| !it.is_ascii_graphic(), " ").into());
            }
            Self::Session => false,
        };
        if is_valid { Ok(body) } else { Err(RequestError::malformed("the body is malformed")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The host of S3 Express is fixed, so no mock can stand in for it.
    #[test]
    fn s3_express_session_keys_must_fit_into_a_header() {
        let uri = Uri::from_static("/?session");
        let document = Document::of_request(&Method::GET, &uri).unwrap();
        for (token, is_valid) in [
            ("a+b/c=", true),
            ("a\n", true),
            ("\n", true),
            ("a\nb", false),
            ("a&#10;b", false),
            ("<![CDATA[\n]]>", false),
        ] {
            let body =
                format!("<?xml version=\"1.0\"?>\n<Result>\n <SessionToken>{token}</SessionToken></Result>");
            let passed = document.check(StatusCode::OK, body.into()).ok();
            assert_eq!(passed.map(|body| body.contains(&b'\n')), is_valid.then_some(false), "{token}");
        }
    }
}
