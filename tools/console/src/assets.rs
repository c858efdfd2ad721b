//! The page's files, which `build.rs` puts into the binary.

use crate::response::{self, Response};
use bytes::Bytes;
use http::header::{CACHE_CONTROL, ETAG, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, StatusCode};

struct Asset {
    /// Relative to `/console/`.
    path: &'static str,
    content_type: &'static str,
    etag: &'static str,
    body: &'static [u8],
}

static ASSETS: &[Asset] = include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// A browser keeps the file, and checks on each load whether an upgrade has changed it.
pub fn get(path: &str, headers: &HeaderMap) -> Option<Response> {
    let path = if path.is_empty() { "index.html" } else { path };
    let asset = ASSETS.iter().find(|asset| asset.path == path)?;
    let mut response = match headers.get(IF_NONE_MATCH).is_some_and(|etag| etag == asset.etag) {
        true => response::new(StatusCode::NOT_MODIFIED, asset.content_type, Bytes::new()),
        false => response::new(StatusCode::OK, asset.content_type, Bytes::from_static(asset.body)),
    };
    response.headers_mut().insert(ETAG, HeaderValue::from_static(asset.etag));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Some(response)
}
