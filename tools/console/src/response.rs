//! Builds the console's HTTP responses, each with the headers that keep a browser from running or leaking its
//! content.

use crate::api::session::ErrorResponse;
use crate::api::to_json;
use crate::call::Failure;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderName, HeaderValue, StatusCode};
use serde_json::Value;

pub type Response = http::Response<Bytes>;

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json; charset=utf-8";
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", POLICY),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub fn new(status: StatusCode, content_type: &'static str, body: Bytes) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.extend(
        HEADERS.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))),
    );
    response
}

#[must_use]
pub fn json(value: &Value) -> Response {
    new(StatusCode::OK, JSON, value.to_string().into())
}

/// A JSON error response, for the page's script.
#[must_use]
pub fn failure(failure: &Failure) -> Response {
    let body = to_json(&ErrorResponse { error: failure.clone().into() });
    new(status_of(failure), JSON, body.to_string().into())
}

/// A plain-text error response, for when the page itself is not served.
pub fn failure_as_text(failure: &Failure) -> Response {
    new(status_of(failure), TEXT, format!("{}\n", failure.message).into())
}

pub fn redirect(location: &'static str) -> Response {
    let mut response = new(StatusCode::FOUND, TEXT, Bytes::new());
    response.headers_mut().insert(LOCATION, HeaderValue::from_static(location));
    response
}

fn status_of(failure: &Failure) -> StatusCode {
    StatusCode::from_u16(failure.kind.status()).expect("every kind has a status of three digits")
}
