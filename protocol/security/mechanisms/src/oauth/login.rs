//! The client's side of OAUTHBEARER: where the token comes from, with Kafka's login handlers or Strimzi's.

use security::sasl::classes::{self, KAFKA_LOGIN, STRIMZI_LOGIN};
use security::sasl::external::Client;
use serde_json::{Value, json};

use super::assertion::Assertion;
use super::endpoint::{self, Endpoint, Request, Retries, basic, escaped_basic};
use super::jwt;
use super::message::{Initial, is_extension, is_token};
use super::refresh::{self, Fetched, Tokens};
use super::strimzi;
use crate::options::Options;
use crate::{Warn, now_ms};

const JWT_ASSERTION: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

pub struct Initiator {
    source: Source,
    extensions: Vec<(String, String)>,
}

enum Source {
    Unsecured { claims: Value, lifetime_s: i64 },
    Given(Credential),
    File(Endpoint),
    Grant(Tokens),
}

/// A request to the token endpoint.
struct Grant {
    endpoint: Endpoint,
    authorization: Option<String>,
    form: Vec<(&'static str, Credential)>,
    retries: Retries,
    lifetime_ms_max: i64,
}

/// A credential that is read or generated again on each use, since it may change.
pub(super) enum Credential {
    Text(String),
    /// The name of the setting, and the path of the file.
    File(&'static str, String),
    Assertion(Assertion),
}

enum Exchange {
    Start(Vec<u8>),
    Sent,
    /// The server has sent this error, and the client has acknowledged it.
    Rejected(String),
}

impl Initiator {
    pub fn new(options: Options<'_>, warn: Warn) -> Result<Self, String> {
        let refresh_factor = options.number("sasl.login.refresh.window.factor", 0.8)?;
        if !(0.5..=1.0).contains(&refresh_factor) {
            return Err("sasl.login.refresh.window.factor must be between 0.5 and 1".into());
        }
        let refreshed = |grant: Grant| {
            Source::Grant(Tokens::new(refresh::Source {
                lifetime_ms_max: grant.lifetime_ms_max,
                fetch: Box::new(move || grant.fetch()),
                now_ms: Box::new(now_ms),
                refresh_factor,
                warn,
            }))
        };
        let (source, prefix) = match options.get("sasl.login.callback.handler.class") {
            Some(KAFKA_LOGIN) => (kafka(options, refreshed)?, "extension_"),
            Some(STRIMZI_LOGIN) => (of_strimzi(options, refreshed)?, "oauth.sasl.extension."),
            _ => (unsecured(options)?, "unsecuredLoginExtension_"),
        };
        let mut extensions = Vec::new();
        for (name, value) in options.with_prefix(prefix) {
            if !is_extension(name, value) {
                return Err(format!("{prefix}{name} is not a valid SASL extension"));
            }
            extensions.push((name.to_owned(), value.to_owned()));
        }
        Ok(Self { source, extensions })
    }

    /// Starts to fetch the first token, and does not wait for it.
    pub fn start(&self) -> Result<(), String> {
        if let Source::Grant(tokens) = &self.source { tokens.start() } else { Ok(()) }
    }

    pub fn exchange(&self) -> Result<Box<dyn Client>, String> {
        let token = self.token()?;
        if !is_token(&token) {
            return Err("the access token is empty or has characters that RFC 6750 does not allow".into());
        }
        let extensions =
            self.extensions.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Ok(Box::new(Exchange::Start(Initial { authorization_id: None, token: &token, extensions }.encode())))
    }

    pub(super) fn token(&self) -> Result<String, String> {
        match &self.source {
            Source::Unsecured { claims, lifetime_s } => {
                // `iat` is rounded down to whole seconds, so that a server that allows no clock skew does not
                // see it as being in the future.
                let mut claims = claims.clone();
                let now_ms = now_ms();
                claims["iat"] = json!(now_ms / 1000);
                claims["exp"] = json!((now_ms + lifetime_s * 1000) as f64 / 1000.0);
                Ok(jwt::unsigned(&json!({"alg": "none"}), &claims) + ".")
            }
            Source::Given(token) => token.get(),
            Source::File(file) => {
                Ok(String::from_utf8_lossy(&file.fetch(&Request::default())?).trim().to_owned())
            }
            Source::Grant(tokens) => tokens.get(),
        }
    }
}

impl Client for Exchange {
    fn step(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match std::mem::replace(self, Self::Sent) {
            Self::Start(message) => Ok(Some(message)),
            Self::Sent if token.is_empty() => Ok(None),
            Self::Sent => {
                *self = Self::Rejected(format!("{:.200}", String::from_utf8_lossy(token)));
                Ok(Some(vec![1]))
            }
            Self::Rejected(error) => Err(error),
        }
    }
}

impl Grant {
    fn fetch(&self) -> Fetched {
        let values: Vec<String> = self.form.iter().map(|(_, value)| value.get()).collect::<Result<_, _>>()?;
        let form = self.form.iter().zip(&values).map(|((name, _), value)| (*name, value.as_str())).collect();
        self.endpoint.fetch_token(&Request {
            authorization: self.authorization.clone(),
            form,
            retries: self.retries,
        })
    }
}

impl Credential {
    /// Reads a credential from the option `key`, or from the file that `file_key` names. The file takes
    /// precedence if both are set.
    pub fn of_strimzi(options: Options<'_>, key: &str, file_key: &'static str) -> Option<Self> {
        options.owned(file_key).map(|path| Self::File(file_key, path)).or(options.owned(key).map(Self::Text))
    }

    pub fn get(&self) -> Result<String, String> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::File(key, path) => endpoint::read_text(key, path),
            Self::Assertion(assertion) => assertion.create(now_ms() / 1000),
        }
    }
}

fn text(name: &'static str, value: impl Into<String>) -> (&'static str, Credential) {
    (name, Credential::Text(value.into()))
}

fn unsecured(options: Options<'_>) -> Result<Source, String> {
    let mut claims = json!({});
    for (name, value) in options.with_prefix("unsecuredLoginStringClaim_") {
        claims[name] = json!(value);
    }
    for (name, _) in options.with_prefix("unsecuredLoginNumberClaim_") {
        claims[name] = json!(options.number(&format!("unsecuredLoginNumberClaim_{name}"), 0.0)?);
    }
    for (name, value) in options.with_prefix("unsecuredLoginListClaim_") {
        // The first character is the delimiter.
        claims[name] =
            value.chars().next().into_iter().flat_map(|delimiter| value.split(delimiter).skip(1)).collect();
    }
    let user = options.get("unsecuredLoginPrincipalClaimName").unwrap_or("sub");
    if !claims[user].is_string() {
        return Err(format!(
            "set sasl.login.callback.handler.class, or the JAAS option unsecuredLoginStringClaim_{user}"
        ));
    }
    Ok(Source::Unsecured {
        claims,
        lifetime_s: options.number::<i32>("unsecuredLoginLifetimeSeconds", 3600)?.into(),
    })
}

fn kafka(options: Options<'_>, refreshed: impl Fn(Grant) -> Source) -> Result<Source, String> {
    const ASSERTION_FILE: &str = "sasl.oauthbearer.assertion.file";
    let class = |key: &str, known: &[&'static str]| {
        let Some(class) = options.get(key) else { return Ok(known[0]) };
        let found = known.iter().find(|known| class.strip_prefix(classes::OAUTH_PACKAGE) == Some(**known));
        found.copied().ok_or_else(|| format!("{key}: {class} is a Java class that Corelog cannot run"))
    };
    class(
        "sasl.oauthbearer.jwt.validator.class",
        &["DefaultJwtValidator", "ClientJwtValidator", "BrokerJwtValidator"],
    )?;
    let retrievers =
        ["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "JwtBearerJwtRetriever", "FileJwtRetriever"];
    let retriever = class("sasl.oauthbearer.jwt.retriever.class", &retrievers)?;
    let endpoint = Endpoint::of_kafka(options, "sasl.oauthbearer.token.endpoint.url")?;
    match (retriever, endpoint.is_file()) {
        ("DefaultJwtRetriever" | "FileJwtRetriever", true) => return Ok(Source::File(endpoint)),
        ("FileJwtRetriever", _) | (_, true) => {
            return Err(format!("{retriever} cannot use this kind of sasl.oauthbearer.token.endpoint.url"));
        }
        _ => {}
    }
    let either = |key: &str, option: &str| {
        options.get(key).or(options.get(option)).ok_or_else(|| format!("{key} is not set"))
    };
    let assertion = || match options.allowed_file(ASSERTION_FILE)? {
        Some(path) => Ok(Credential::File(ASSERTION_FILE, path)),
        None => Assertion::new(options).map(Credential::Assertion),
    };
    let id = either("sasl.oauthbearer.client.credentials.client.id", "clientId");
    let mut authorization = None;
    let mut form = vec![text("grant_type", "client_credentials")];
    if retriever == "JwtBearerJwtRetriever" {
        form = vec![
            text("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
            ("assertion", assertion()?),
        ];
    } else if options.get(ASSERTION_FILE).or(options.get("sasl.oauthbearer.assertion.claim.iss")).is_some() {
        form.extend([text("client_assertion_type", JWT_ASSERTION), ("client_assertion", assertion()?)]);
        form.extend(id.map(|id| text("client_id", id)));
    } else {
        let id = id?;
        let secret = either("sasl.oauthbearer.client.credentials.client.secret", "clientSecret")?;
        let is_escaped = options.flag("sasl.oauthbearer.header.urlencode", false)?;
        authorization = Some(if is_escaped { escaped_basic(id, secret) } else { basic(id, secret) });
    }
    form.extend(either("sasl.oauthbearer.scope", "scope").map(|scope| text("scope", scope)));
    let retries =
        Retries::of_kafka(options, "sasl.login.retry.backoff.ms", "sasl.login.retry.backoff.max.ms")?;
    Ok(refreshed(Grant { endpoint, authorization, form, retries, lifetime_ms_max: i64::MAX }))
}

fn of_strimzi(options: Options<'_>, refreshed: impl Fn(Grant) -> Source) -> Result<Source, String> {
    if let Some(token) = Credential::of_strimzi(options, "oauth.access.token", "oauth.access.token.location")
    {
        return Ok(Source::Given(token));
    }
    let endpoint = Endpoint::of_strimzi(options, "oauth.token.endpoint.uri")?;
    let id = options.required("oauth.client.id")?;
    let secret = options.get("oauth.client.secret");
    let assertion =
        Credential::of_strimzi(options, "oauth.client.assertion", "oauth.client.assertion.location");
    let refresh_token =
        Credential::of_strimzi(options, "oauth.refresh.token", "oauth.refresh.token.location");
    let mut form = if let Some(token) = refresh_token {
        vec![text("grant_type", "refresh_token"), ("refresh_token", token)]
    } else if let Some(user) = options.get("oauth.password.grant.username") {
        let password = options.required("oauth.password.grant.password")?;
        vec![text("grant_type", "password"), text("username", user), text("password", password)]
    } else if secret.is_some() || assertion.is_some() {
        let (name, grant_type) = strimzi::client_credentials(options);
        vec![text(name, grant_type)]
    } else {
        return Err(
            "set oauth.client.secret, oauth.client.assertion, oauth.refresh.token or oauth.access.token"
                .into(),
        );
    };
    if secret.is_none() {
        form.push(text("client_id", id));
        if let Some(assertion) = assertion {
            let kind = options.get("oauth.client.assertion.type").unwrap_or(JWT_ASSERTION);
            form.extend([text("client_assertion_type", kind), ("client_assertion", assertion)]);
        }
    }
    form.extend(strimzi::scope_and_audience(options).into_iter().map(|(name, value)| text(name, value)));
    let lifetime_s_max =
        Some(options.number::<i64>("oauth.max.token.expiry.seconds", -1)?).filter(|max| *max > 0);
    Ok(refreshed(Grant {
        endpoint,
        authorization: secret.map(|secret| escaped_basic(id, secret)),
        form,
        retries: Retries::of_strimzi(options)?,
        lifetime_ms_max: lifetime_s_max.map_or(i64::MAX, |max| max.saturating_mul(1000)),
    }))
}
