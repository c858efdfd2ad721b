//! The services that issue temporary credentials in the three clouds, and one fetch from each.
//!
//! `object_store` has such clients too. But they panic on a token file or a response that does not fit into a
//! request, and they hide when the credentials expire.
//!
//! Invariants:
//! - Instance metadata and container credentials are fetched without a proxy.
//! - A [`Grant`] fits into the headers of a request.
//! - No error quotes a file or a response.

use std::fs::File;
use std::io::Read;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chrono::DateTime;
use hyper::{Method, Request};
use serde_json::Value;
use url::form_urlencoded;

use super::http::Http;
use super::response::{RequestError, element};
use crate::options::is_token;

const TOKEN_FILE_LEN_MAX: u64 = 64 << 10;
/// Credentials are fetched again after this time, whatever their issuer says.
const LIFETIME_MAX: Duration = Duration::from_hours(12);

/// The name and value of each header or form field.
pub type Pairs = Vec<(&'static str, String)>;

pub enum Issuer {
    /// AssumeRoleWithWebIdentity.
    Sts { url: String, role: String, session: String, token_file: String },
    /// The agent of ECS or of EKS Pod Identity.
    Container { url: String, token_file: Option<String> },
    /// IMDSv2.
    Ec2 { url: String },
    /// The token endpoint of Microsoft Entra or of Google.
    OAuth { url: String, form: Pairs, assertion_file: Option<String> },
    /// The instance metadata of Azure or Google. The fallback is tried if `url` fails.
    Metadata { url: String, fallback_url: Option<String>, headers: Pairs },
    /// Microsoft Fabric's token service, which responds with a bare JWT. `first` serves until it expires.
    Fabric { url: String, headers: Pairs, first: Option<String> },
}

/// Temporary credentials. A bearer token has no key.
pub struct Grant {
    pub key_id: String,
    pub secret_key: String,
    pub token: Option<String>,
    pub lifetime: Duration,
}

impl Issuer {
    pub fn url(&self) -> &str {
        let (Self::Sts { url, .. }
        | Self::Container { url, .. }
        | Self::Ec2 { url }
        | Self::OAuth { url, .. }
        | Self::Fabric { url, .. }
        | Self::Metadata { url, .. }) = self;
        url
    }

    /// The client for this issuer, given the store's, and the issuer's name for messages.
    pub fn client(&self, http: &Http) -> (Http, &'static str) {
        match self {
            Self::Sts { .. } => (http.clone(), "STS"),
            Self::OAuth { .. } | Self::Fabric { .. } => (http.clone(), "the token endpoint"),
            Self::Container { .. } => (http.without_proxy(), "the container's agent"),
            Self::Ec2 { .. } | Self::Metadata { .. } => (http.without_proxy(), "instance metadata"),
        }
    }

    pub async fn fetch(&self, http: &Http) -> Result<Grant, RequestError> {
        match self {
            Self::Sts { url, role, session, token_file } => {
                let form = vec![
                    ("Action", "AssumeRoleWithWebIdentity".to_owned()),
                    ("Version", "2011-06-15".to_owned()),
                    ("DurationSeconds", "3600".to_owned()),
                    ("RoleArn", role.clone()),
                    ("RoleSessionName", session.clone()),
                    ("WebIdentityToken", read_token(token_file).await?),
                ];
                let xml = post(http, url, &form).await?;
                Grant::of_keys(|name| element(&xml, name), "SessionToken")
            }
            Self::Container { url, token_file } => {
                let mut headers = Pairs::new();
                if let Some(path) = token_file {
                    headers.push(("authorization", read_token(path).await?));
                }
                Grant::of_json_keys(&get(http, url, &headers).await?)
            }
            Self::Ec2 { url } => {
                let ttl = [("x-aws-ec2-metadata-token-ttl-seconds", "600".to_owned())];
                let token_url = format!("{url}/latest/api/token");
                let token = send(http, Method::PUT, &token_url, &ttl, String::new()).await?;
                let headers = [("x-aws-ec2-metadata-token", token.trim().to_owned())];
                let roles_url = format!("{url}/latest/meta-data/iam/security-credentials/");
                let roles = get(http, &roles_url, &headers).await?;
                let role = roles.split_whitespace().next();
                let role = role.ok_or_else(|| RequestError::malformed("the instance has no role"))?;
                Grant::of_json_keys(&get(http, &(roles_url + role), &headers).await?)
            }
            Self::OAuth { url, form, assertion_file } => {
                let mut form = form.clone();
                if let Some(path) = assertion_file {
                    form.push(("client_assertion", read_token(path).await?));
                }
                Grant::of_bearer_token(&post(http, url, &form).await?)
            }
            Self::Metadata { url, fallback_url, headers } => {
                let json = match (get(http, url, headers).await, fallback_url) {
                    (Err(error), Some(url)) => get(http, url, headers).await.map_err(|_| error),
                    (json, _) => json,
                };
                Grant::of_bearer_token(&json?)
            }
            Self::Fabric { url, headers, first } => {
                let token = match first {
                    Some(it) if lifetime_of(it) > Some(Duration::from_mins(5)) => it.clone(),
                    _ => get(http, url, headers).await?,
                };
                let token = header_value("the access token", Some(&token))?;
                let lifetime = lifetime_of(&token).unwrap_or(Duration::from_hours(1));
                Ok(Grant { key_id: String::new(), secret_key: String::new(), token: Some(token), lifetime })
            }
        }
    }
}

impl Grant {
    fn of_json_keys(text: &str) -> Result<Self, RequestError> {
        let json: Value = serde_json::from_str(text).unwrap_or_default();
        Self::of_keys(|name| json[name].as_str(), "Token")
    }

    fn of_keys<'a>(field: impl Fn(&str) -> Option<&'a str>, token_name: &str) -> Result<Self, RequestError> {
        let required = |name: &str| header_value(name, field(name));
        let expires_at = field("Expiration").and_then(|text| DateTime::parse_from_rfc3339(text).ok());
        Ok(Self {
            key_id: required("AccessKeyId")?,
            secret_key: field("SecretAccessKey").ok_or_else(|| invalid("SecretAccessKey"))?.to_owned(),
            token: field(token_name).filter(|it| !it.is_empty()).map(|_| required(token_name)).transpose()?,
            lifetime: until(expires_at.ok_or_else(|| invalid("Expiration"))?.timestamp().max(0) as u64),
        })
    }

    fn of_bearer_token(text: &str) -> Result<Self, RequestError> {
        let json: Value = serde_json::from_str(text).unwrap_or_default();
        // Azure's instance metadata sends numbers as strings.
        let seconds = |name: &str| json[name].as_u64().or_else(|| json[name].as_str()?.parse().ok());
        let token = Some(header_value("access_token", json["access_token"].as_str())?);
        let lifetime = seconds("expires_on").map(until).or(seconds("expires_in").map(Duration::from_secs));
        let lifetime = lifetime.ok_or_else(|| invalid("expires_in"))?.min(LIFETIME_MAX);
        Ok(Self { key_id: String::new(), secret_key: String::new(), token, lifetime })
    }
}

fn header_value(name: &str, value: Option<&str>) -> Result<String, RequestError> {
    let value = value.map(str::trim).filter(|value| !value.is_empty() && is_token(value));
    value.map(str::to_owned).ok_or_else(|| invalid(name))
}

fn invalid(name: &str) -> RequestError {
    RequestError::malformed(format_args!("{name} is missing or invalid"))
}

fn lifetime_of(jwt: &str) -> Option<Duration> {
    let claims = URL_SAFE_NO_PAD.decode(jwt.split('.').nth(1)?).ok()?;
    serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_u64().map(until)
}

/// The time that is left until so many seconds after 1970.
fn until(time_s: u64) -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Duration::from_secs(time_s).saturating_sub(now).min(LIFETIME_MAX)
}

/// The file is read for every fetch, since the kubelet replaces it.
async fn read_token(path: &str) -> Result<String, RequestError> {
    let owned = path.to_owned();
    let text = tokio::task::spawn_blocking(move || {
        let mut text = String::new();
        File::open(owned)?.take(TOKEN_FILE_LEN_MAX + 1).read_to_string(&mut text).map(|_| text)
    });
    let cause = match text.await.unwrap_or_else(|error| Err(error.into())) {
        Ok(text) if text.len() as u64 > TOKEN_FILE_LEN_MAX => "the file is too large".to_owned(),
        Ok(text) if text.trim().contains(char::is_control) => "the token has a control character".to_owned(),
        Ok(text) => return Ok(text.trim().to_owned()),
        Err(error) => error.to_string(),
    };
    Err(RequestError::Failed { step: "reading the token file", cause: format!("{path}: {cause}") })
}

async fn get(http: &Http, url: &str, headers: &[(&str, String)]) -> Result<String, RequestError> {
    send(http, Method::GET, url, headers, String::new()).await
}

async fn post(http: &Http, url: &str, form: &[(&str, String)]) -> Result<String, RequestError> {
    let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    send(http, Method::POST, url, &[("content-type", "application/x-www-form-urlencoded".into())], body).await
}

async fn send(
    http: &Http,
    method: Method,
    url: &str,
    headers: &[(&str, String)],
    body: String,
) -> Result<String, RequestError> {
    let mut request = Request::builder().method(&method).uri(url);
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    if method != Method::GET {
        request = request.header("content-length", body.len());
    }
    let request = request.body(body.into());
    http.fetch_text(request.map_err(|error| RequestError::during("encoding the request", &error))?).await
}
