//! The registry's URLs, credentials and TLS settings, under the names of Confluent's clients. The TLS keys
//! are those of a Kafka client.
//!
//! Invariant: an error quotes neither a URL nor a credential.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use tls::http::Client;
use url::Url;

pub const URL: &str = "url";
pub const USER_INFO: &str = "basic.auth.user.info";
pub const TOKEN: &str = "bearer.auth.token";
/// Confluent Cloud needs these headers beside a token.
pub const HEADER_KEYS: [(&str, &str); 2] = [
    ("bearer.auth.logical.cluster", "target-sr-cluster"),
    ("bearer.auth.identity.pool.id", "confluent-identity-pool-id"),
];

pub(crate) struct Endpoint {
    pub servers: Vec<Server>,
    /// The index of the server that is tried first.
    pub preferred: AtomicUsize,
    pub client: Client,
}

pub(crate) struct Server {
    /// Without credentials or a trailing slash.
    pub url: String,
    pub headers: Vec<(&'static str, String)>,
}

impl Endpoint {
    pub fn read<'a>(prefix: &str, get: &dyn Fn(&str) -> Option<&'a str>) -> Result<Option<Self>, String> {
        let raw = |key: &str| get(&format!("{prefix}{key}"));
        let get = |key: &str| raw(key).map(str::trim).filter(|text| !text.is_empty());
        let Some(urls) = get(URL) else { return Ok(None) };
        for key in HEADER_KEYS.map(|(key, _)| key).into_iter().chain([TOKEN]) {
            if get(key).is_some_and(|text| !text.bytes().all(|byte| byte.is_ascii_graphic())) {
                return Err(format!("{prefix}{key} must be ASCII without spaces"));
            }
        }
        let authorization = match (get(USER_INFO), get(TOKEN)) {
            (Some(_), Some(_)) => {
                return Err(format!("Only one of {prefix}{USER_INFO} and {prefix}{TOKEN} may be set"));
            }
            (Some(info), None) if !info.contains(':') => {
                return Err(format!("{prefix}{USER_INFO} must be USER:PASSWORD"));
            }
            (Some(info), None) => Some(basic(info.as_bytes())),
            (None, token) => token.map(|token| format!("Bearer {token}")),
        };
        let server = |text: &str| {
            let (url, own) = split_url(text.trim())?;
            let mut headers =
                vec![("accept", "application/vnd.schemaregistry.v1+json, application/json".to_owned())];
            headers.extend(authorization.clone().or(own).map(|value| ("authorization", value)));
            headers.extend(HEADER_KEYS.iter().filter_map(|(key, name)| Some((*name, get(key)?.to_owned()))));
            Some(Server { url, headers })
        };
        let servers = urls.split(',').map(server).collect::<Option<_>>();
        let servers = servers
            .ok_or_else(|| format!("{prefix}{URL} must be http:// or https:// URLs, separated by commas"))?;
        let client = tls::Settings::of_client(&raw).and_then(|settings| Client::new(&settings));
        let mut client = client.map_err(|cause| format!("{prefix}ssl.* is invalid: {cause}"))?;
        client.connect_timeout = Duration::from_secs(2);
        client.timeout = Duration::from_secs(5);
        // The schema is a JSON string, with escapes.
        client.body_size_max = 2 * decode::SCHEMA_SIZE_MAX;
        client.accepts_unclean_close = true;
        Ok(Some(Self { servers, preferred: AtomicUsize::new(0), client }))
    }
}

/// The URL, and the `Authorization` header for the credentials that it had.
fn split_url(text: &str) -> Option<(String, Option<String>)> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    // An `@` in the path means a password with an unescaped slash, whose user would be taken for the host.
    if url.query().is_some() || url.fragment().is_some() || url.path().contains('@') {
        return None;
    }
    let info = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let authorization = (info != ":").then(|| basic(&Vec::from_iter(percent_decode_str(&info))));
    Some((url.origin().ascii_serialization() + url.path().trim_end_matches('/'), authorization))
}

fn basic(user_info: &[u8]) -> String {
    format!("Basic {}", STANDARD.encode(user_info))
}
