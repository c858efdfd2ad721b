//! A URL of an identity provider, with the trust store, timeouts and retries of Kafka's handlers or
//! Strimzi's.
//!
//! Invariant: a redirect never changes the scheme, and never takes credentials to another host or port.

use std::io::Read;
use std::time::{Duration, Instant};

use base64::Engine;
use serde_json::Value;
use tls::http::{Client, Response};
use url::Url;

use super::jwt;
use crate::options::Options;

const BODY_SIZE_MAX: usize = 1 << 20;
/// As in the JDK.
const REDIRECTS_COUNT_MAX: u32 = 20;

pub struct Endpoint {
    /// The setting that has the URL. Errors name it, since a URL may contain a secret.
    key: &'static str,
    url: String,
    /// `None` for a `file:` URL.
    client: Option<Client>,
    /// The `Accept` header.
    accept: Option<&'static str>,
}

/// The retry policy for a request that got no response or a retriable error response.
#[derive(Clone, Copy, Default)]
pub struct Retries {
    pub count_max: u32,
    pub backoff: Duration,
    /// If set, the backoff doubles with each retry, and no retry starts after this time. Otherwise the
    /// backoff is constant.
    pub time_max: Option<Duration>,
}

/// An HTTP request. It is a POST if it has a form.
#[derive(Default)]
pub struct Request<'a> {
    pub authorization: Option<String>,
    pub form: Vec<(&'a str, &'a str)>,
    pub retries: Retries,
}

impl Endpoint {
    /// Reads the endpoint as Kafka's handlers do. The trust store comes from the JAAS options `ssl.*`.
    pub fn of_kafka(options: Options<'_>, key: &'static str) -> Result<Self, String> {
        let millis = |key| options.number(key, 10_000).map(Duration::from_millis);
        let timeouts = (millis("sasl.login.connect.timeout.ms")?, millis("sasl.login.read.timeout.ms")?);
        Self::new(options, key, options.allowed_url(key)?, "", timeouts)
    }

    pub fn of_strimzi(options: Options<'_>, key: &'static str) -> Result<Self, String> {
        let seconds = |key| options.number(key, 10).map(Duration::from_secs);
        let timeouts = (seconds("oauth.connect.timeout.seconds")?, seconds("oauth.read.timeout.seconds")?);
        let endpoint = Self::new(options, key, options.required(key)?, "oauth.", timeouts)?;
        if endpoint.is_file() {
            return Err(format!("{key} must start with http:// or https://"));
        }
        let has_accept_header = options.flag("oauth.include.accept.header", true)?;
        Ok(Self { accept: endpoint.accept.filter(|_| has_accept_header), ..endpoint })
    }

    /// Also accepts the media type of RFC 7517, which is the only one that the Kubernetes API server offers.
    pub fn for_jwks(self) -> Self {
        Self { accept: self.accept.and(Some("application/json, application/jwk-set+json, */*")), ..self }
    }

    fn new(
        options: Options<'_>,
        key: &'static str,
        url: &str,
        ssl_prefix: &str,
        (connect_timeout, timeout): (Duration, Duration),
    ) -> Result<Self, String> {
        let mut endpoint = Self { key, url: url.to_owned(), client: None, accept: Some("application/json") };
        if url.starts_with("http://") || url.starts_with("https://") {
            let settings = tls::Settings::of_client(&|name| options.raw(&format!("{ssl_prefix}{name}")));
            let client = settings.and_then(|settings| Client::new(&settings));
            let client =
                endpoint.client.insert(client.map_err(|cause| format!("the TLS options of {key}: {cause}"))?);
            // In Java 0 means no timeout.
            let bounded = |time: Duration| if time.is_zero() { Duration::from_mins(1) } else { time };
            client.connect_timeout = bounded(connect_timeout);
            client.timeout = bounded(timeout);
            client.body_size_max = BODY_SIZE_MAX;
            client.accepts_unclean_close = true;
        } else if !url.starts_with("file:") {
            return Err(format!("{key} must start with http://, https:// or file:"));
        }
        Ok(endpoint)
    }

    pub fn is_file(&self) -> bool {
        self.client.is_none()
    }

    /// The body of a successful response, or the file's contents.
    pub fn fetch(&self, request: &Request<'_>) -> Result<Vec<u8>, String> {
        let Some(client) = &self.client else {
            let path = self.url.trim_start_matches("file:");
            let path = path.strip_prefix("//localhost").or(path.strip_prefix("//")).unwrap_or(path);
            return read(self.key, path);
        };
        let mut headers =
            Vec::from_iter(request.authorization.as_deref().map(|value| ("authorization", value)));
        headers.extend(self.accept.map(|value| ("accept", value)));
        let form: Vec<String> =
            request.form.iter().map(|(name, value)| format!("{name}={}", escape(value))).collect();
        headers.extend(form.first().map(|_| ("content-type", "application/x-www-form-urlencoded")));
        let began = Instant::now();
        let mut retries = request.retries;
        let mut url = self.url.clone();
        let mut redirects_count = 0;
        loop {
            let response = if form.is_empty() {
                client.get(&url, &headers)
            } else {
                client.post(&url, &headers, form.join("&").as_bytes())
            };
            let (is_transient, cause) = match response {
                Ok(response) if matches!(response.status, 200 | 201) => return Ok(response.body),
                Ok(response) if matches!(response.status, 301..=303 | 307 | 308) => {
                    match request.redirect(&url, &response, redirects_count) {
                        Ok(target) => {
                            url = target;
                            redirects_count += 1;
                            continue;
                        }
                        Err(why) => (
                            false,
                            format!("{}: HTTP status {}: {why}", client.server(&url), response.status),
                        ),
                    }
                }
                Ok(response) => (
                    matches!(response.status, 408 | 429 | 500..),
                    format!(
                        "{}: HTTP status {}{}",
                        client.server(&url),
                        response.status,
                        error_code(&response.body)
                    ),
                ),
                Err(cause) => (true, cause),
            };
            let is_late = retries.time_max.is_some_and(|max| began.elapsed() + retries.backoff > max);
            if !is_transient || is_late || retries.count_max == 0 {
                return Err(format!("{}: {cause}", self.key));
            }
            std::thread::sleep(retries.backoff);
            url = self.url.clone();
            redirects_count = 0;
            retries.count_max -= 1;
            retries.backoff *= if retries.time_max.is_some() { 2 } else { 1 };
        }
    }

    pub fn fetch_json(&self, request: &Request<'_>) -> Result<Value, String> {
        jwt::object(&self.fetch(request)?)
            .ok_or_else(|| format!("{}: the response is not a JSON object", self.key))
    }

    /// The token of a token endpoint's response, and its `expires_in` in seconds.
    pub fn fetch_token(&self, request: &Request<'_>) -> Result<(String, Option<i64>), String> {
        let response = self.fetch_json(request)?;
        let token = response["access_token"].as_str().or(response["id_token"].as_str());
        let token = token.ok_or_else(|| format!("{}: the response has no access_token", self.key))?;
        Ok((token.trim().to_owned(), response["expires_in"].as_i64()))
    }
}

impl Request<'_> {
    /// The URL to which `response` sends this request after `count` earlier redirects, or why it is not
    /// followed.
    fn redirect(&self, url: &str, response: &Response, count: u32) -> Result<String, &'static str> {
        let from = Url::parse(url).map_err(|_| "the URL is malformed")?;
        let to = response.location.as_deref().and_then(|location| from.join(location).ok());
        let to = to.ok_or("the redirect has no valid Location")?;
        let is_post = !self.form.is_empty();
        if count >= REDIRECTS_COUNT_MAX {
            Err("too many redirects")
        } else if to.scheme() != from.scheme() {
            Err("a redirect to another scheme is not followed")
        } else if (is_post || self.authorization.is_some()) && to.origin() != from.origin() {
            Err("credentials do not follow a redirect to another server")
        } else if is_post && !matches!(response.status, 307 | 308) {
            Err("a POST follows only a 307 or a 308")
        } else {
            Ok(to.into())
        }
    }
}

impl Retries {
    pub fn of_kafka(options: Options<'_>, backoff_key: &str, time_key: &str) -> Result<Self, String> {
        let backoff = Duration::from_millis(options.number::<u32>(backoff_key, 100)?.into());
        let time_max = Some(Duration::from_millis(options.number(time_key, 10_000)?));
        Ok(Self { count_max: 16, backoff, time_max })
    }

    pub fn of_strimzi(options: Options<'_>) -> Result<Self, String> {
        let backoff =
            Duration::from_millis(options.number::<u32>("oauth.http.retry.pause.millis", 0)?.into());
        Ok(Self { count_max: options.number("oauth.http.retries", 0)?, backoff, time_max: None })
    }
}

/// The file that the setting `key` names.
pub fn read(key: &str, path: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|file| file.take(BODY_SIZE_MAX as u64).read_to_end(&mut bytes));
    read.map(|_| bytes).map_err(|error| format!("{key}: {path}: {error}"))
}

pub fn read_text(key: &str, path: &str) -> Result<String, String> {
    read(key, path).map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned())
}

/// The value of an `Authorization` header.
pub fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}")))
}

/// The same for a token endpoint, which decodes both parts (RFC 6749, 2.3.1).
pub fn escaped_basic(client_id: &str, secret: &str) -> String {
    basic(&escape(client_id), &escape(secret))
}

/// As in `application/x-www-form-urlencoded`.
pub fn escape(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Extracts only the RFC 6749 error code, because the rest of an error response may echo a secret.
fn error_code(body: &[u8]) -> String {
    const CODES: [&str; 6] = [
        "invalid_request",
        "invalid_client",
        "invalid_grant",
        "unauthorized_client",
        "unsupported_grant_type",
        "invalid_scope",
    ];
    let response = jwt::object(body).unwrap_or_default();
    CODES.iter().find(|code| response["error"] == **code).map_or_default(|code| format!(" ({code})"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    /// Responds to `/STATUS?LOCATION` with that redirect, and to any other path with that path.
    fn server() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut socket in listener.incoming().map(Result::unwrap) {
                let mut reader = BufReader::new(socket.try_clone().unwrap());
                let lines = reader.by_ref().lines().map(Result::unwrap);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let size = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                reader.read_exact(&mut vec![0; size.unwrap_or(0)]).unwrap();
                let path = head[0].split(' ').nth(1).unwrap();
                let response = match path[1..].split_once('?') {
                    Some((status, to)) => format!("{status} \r\nLocation: {to}\r\n\r\n"),
                    None => format!("200 \r\n\r\n{path}"),
                };
                socket.write_all(format!("HTTP/1.0 {response}").as_bytes()).unwrap();
            }
        });
        url
    }

    #[test]
    fn a_redirect_is_followed_unless_it_changes_the_scheme_or_leaks_credentials() {
        let own = server();
        let other = server();
        let get = Request::default();
        let authorized = Request { authorization: Some("Bearer secret".into()), ..Request::default() };
        let post = Request { form: vec![("client_secret", "secret")], ..Request::default() };
        let settings = tls::Settings::of_client(&|_| None).unwrap();
        let client = Some(Client::new(&settings).unwrap());
        let mut endpoint = Endpoint { key: "key", url: String::new(), client, accept: None };
        for (request, path, expected) in [
            (&get, &*format!("/301?{other}/keys"), "/keys"),
            (&get, "/302?/303?/307?/308?keys", "/keys"),
            (&get, "/301?", "HTTP status 301: too many redirects"),
            (&get, "/301?https://127.0.0.1:1/keys", "another scheme is not followed"),
            (&get, "/301?file:/keys", "another scheme is not followed"),
            (&get, "/301?http://[", "no valid Location"),
            (&authorized, "/302?/keys", "/keys"),
            (&authorized, &*format!("/302?{other}/keys"), "to another server"),
            (&post, "/307?/token", "/token"),
            (&post, &*format!("/307?{other}/token"), "to another server"),
            (&post, "/301?/token", "only a 307 or a 308"),
        ] {
            endpoint.url = format!("{own}{path}");
            let outcome = endpoint.fetch(request).map_or_else(|it| it, |it| String::from_utf8(it).unwrap());
            assert!(outcome.ends_with(expected), "{path}: {outcome}");
        }
    }
}
