//! The validators of Strimzi's OAuth library: by JWKS or by introspection (RFC 7662), for OAUTHBEARER or over
//! PLAIN.

use std::time::Duration;

use security::sasl::classes::STRIMZI_PRINCIPAL_BUILDER;
use serde_json::Value;

use super::claims::{Rules, UserClaim};
use super::endpoint::{Endpoint, Request, Retries, basic, escape, escaped_basic};
use super::filter::Filter;
use super::keys::{Keys, Source};
use super::login::Credential;
use super::message::is_token;
use super::server::Proof;
use crate::Warn;
use crate::options::Options;

const JWKS: &str = "oauth.jwks.endpoint.uri";
const INTROSPECTION: &str = "oauth.introspection.endpoint.uri";
const USER_INFO: &str = "oauth.userinfo.endpoint.uri";
const FORCE_JSON_PATH: &str = "oauth.force.jsonpath.username.extraction";
const CLAIM_CHECK: &str = "oauth.custom.claim.check";
const TOKEN_ENDPOINT: &str = "oauth.token.endpoint.uri";
/// The accepted `oauth.*` options, without that prefix: those that are implemented, that belong to the login
/// handler in the same JAAS entry, or that cannot change which clients authenticate. An entry that ends with
/// a dot is a prefix. Any other option might make Strimzi reject tokens, so it fails startup.
const KNOWN: &str = "access.token access.token.is.jwt access.token.location audience check.access.token.type \
    check.audience check.issuer client.assertion client.assertion.location client.assertion.type \
    client.credentials.grant.type client.id client.secret config.id connect.timeout.seconds crypto.provider. \
    custom.claim.check enable.metrics fail.fast \
    fallback.username.claim fallback.username.prefix force.jsonpath.username.extraction \
    groups.claim groups.claim.delimiter http.retries http.retry.pause.millis include.accept.header \
    introspection.endpoint.uri introspection.token.param.name jwks.endpoint.uri jwks.expiry.seconds jwks.ignore.key.use \
    jwks.refresh.min.pause.seconds jwks.refresh.seconds max.token.expiry.seconds password.grant. read.timeout.seconds \
    refresh.token refresh.token.location sasl.extension. scope server.bearer.token server.bearer.token.location ssl. \
    token.endpoint.uri tokens.not.jwt userinfo.endpoint.uri username.claim username.prefix valid.issuer.uri \
    valid.token.type validation.skip.type.check";

/// How this node authenticates to the identity provider's JWKS and introspection endpoints.
pub struct Authorization {
    basic: Option<String>,
    bearer: Option<Credential>,
}

pub struct Introspection {
    endpoint: Endpoint,
    user_info: Option<Endpoint>,
    authorization: Authorization,
    token_parameter: String,
    token_type: Option<String>,
    retries: Retries,
}

/// The settings of OAuth over PLAIN, where the SASL/PLAIN password is a client secret or an access token.
pub struct OverPlain {
    endpoint: Option<Endpoint>,
    form: Vec<(&'static str, String)>,
    retries: Retries,
    /// Whether Strimzi's principal builder is configured. Without it, the principal is the SASL/PLAIN user
    /// name.
    has_principal_builder: bool,
}

pub(super) fn validator(options: Options<'_>, warn: Warn) -> Result<(Proof, Rules), String> {
    let is_known =
        |name: &str| KNOWN.split(' ').any(|it| it == name || (it.ends_with('.') && name.starts_with(it)));
    let unknown = options.with_prefix("oauth.").map(|(name, _)| name).find(|name| !is_known(name));
    if let Some(name) = unknown {
        return Err(format!(
            "oauth.{name} is not supported, and ignoring it might accept tokens that Strimzi rejects"
        ));
    }
    let issuer = options.owned("oauth.valid.issuer.uri");
    if issuer.is_none() && options.flag("oauth.check.issuer", true)? {
        return Err("set oauth.valid.issuer.uri, or oauth.check.issuer=false".into());
    }
    let filter = options.get(CLAIM_CHECK).map(Filter::parse).transpose();
    let mut rules = Rules {
        issuer,
        filter: filter.map_err(|cause| format!("{CLAIM_CHECK}: {cause}"))?,
        start_skew_ms: 60_000,
        users: users(options)?,
        has_numeric_users: true,
        ..Rules::default()
    };
    if options.flag("oauth.check.audience", false)? {
        rules.audiences.push(options.required("oauth.client.id")?.to_owned());
    }
    let client = options.get("oauth.client.id").zip(options.get("oauth.client.secret"));
    let authorization = Authorization {
        basic: client.map(|(id, secret)| basic(id, secret)),
        bearer: Credential::of_strimzi(
            options,
            "oauth.server.bearer.token",
            "oauth.server.bearer.token.location",
        ),
    };
    let proof = match (options.get(JWKS), options.get(INTROSPECTION)) {
        (Some(_), None) => {
            if options.flag(
                "oauth.check.access.token.type",
                !options.flag("oauth.validation.skip.type.check", false)?,
            )? {
                rules.token_type = Some("Bearer".into());
            }
            Proof::Signature(Keys::new(jwks(options, authorization)?, warn)?)
        }
        (None, Some(_)) => Proof::Introspection(Introspection {
            endpoint: Endpoint::of_strimzi(options, INTROSPECTION)?,
            user_info: optional(options, USER_INFO)?,
            authorization,
            token_parameter: escape(options.get("oauth.introspection.token.param.name").unwrap_or("token")),
            token_type: options.owned("oauth.valid.token.type"),
            retries: Retries::of_strimzi(options)?,
        }),
        _ => return Err(format!("set either {JWKS} or {INTROSPECTION}")),
    };
    Ok((proof, rules))
}

fn jwks(options: Options<'_>, authorization: Authorization) -> Result<Source, String> {
    let seconds = |key, default| options.number(key, default).map(Duration::from_secs);
    let refresh = seconds("oauth.jwks.refresh.seconds", 300)?;
    let expiry = seconds("oauth.jwks.expiry.seconds", 360)?;
    if expiry <= refresh {
        return Err("oauth.jwks.expiry.seconds must be greater than oauth.jwks.refresh.seconds".into());
    }
    let ignores_use = options.flag("oauth.jwks.ignore.key.use", false)?;
    Ok(Source {
        endpoint: Endpoint::of_strimzi(options, JWKS)?.for_jwks(),
        authorization: Some(authorization),
        accepts_use: if ignores_use { |_| true } else { |usage| usage == Some("sig") },
        refresh,
        expiry,
        pause: seconds("oauth.jwks.refresh.min.pause.seconds", 1)?,
        retries: Retries::default(),
        fails_fast: options.flag("oauth.fail.fast", true)?,
    })
}

fn optional(options: Options<'_>, key: &'static str) -> Result<Option<Endpoint>, String> {
    options.get(key).map(|_| Endpoint::of_strimzi(options, key)).transpose()
}

fn users(options: Options<'_>) -> Result<Vec<UserClaim>, String> {
    if options.flag(FORCE_JSON_PATH, false)? {
        return Err(format!("{FORCE_JSON_PATH} is not supported"));
    }
    let mut users = Vec::new();
    for kind in ["oauth.username", "oauth.fallback.username"] {
        let key = format!("{kind}.claim");
        let prefix = options.raw(&format!("{kind}.prefix")).unwrap_or_default();
        match options.get(&key) {
            Some(_) if users.is_empty() && kind != "oauth.username" => {
                return Err(format!("{key} needs oauth.username.claim"));
            }
            Some(claim) => {
                let path = claim_path(claim)
                    .ok_or_else(|| format!("{key} must be a name, or a path like ['a'].['b']"))?;
                users.push(UserClaim { path, prefix: prefix.to_owned(), is_trimmed: claim.starts_with('[') });
            }
            None if !prefix.is_empty() => return Err(format!("{kind}.prefix needs {key}")),
            None => {}
        }
    }
    Ok(if users.is_empty() { vec![UserClaim { is_trimmed: false, ..UserClaim::new("sub") }] } else { users })
}

/// Parses a claim name, or the subset of JSONPath that only selects nested objects: `['a']`, `.['a']` and
/// `.a`.
fn claim_path(mut text: &str) -> Option<Vec<String>> {
    if !text.starts_with('[') {
        return Some(vec![text.to_owned()]);
    }
    let mut path = Vec::new();
    while !text.is_empty() {
        let name;
        (name, text) = if let Some(rest) = text.strip_prefix("['").or(text.strip_prefix(".['")) {
            rest.split_once("']")?
        } else {
            let rest = text.strip_prefix('.')?;
            rest.split_at(
                rest.find(|c: char| !c.is_alphanumeric() && !"_-".contains(c)).unwrap_or(rest.len()),
            )
        };
        if name.is_empty() || name.contains(['\'', '\\']) {
            return None;
        }
        path.push(name.to_owned());
    }
    Some(path)
}

impl Authorization {
    pub fn header(&self) -> Result<Option<String>, String> {
        match &self.bearer {
            Some(token) => Ok(Some(format!("Bearer {}", token.get()?))),
            None => Ok(self.basic.clone()),
        }
    }
}

impl Introspection {
    pub fn claims(&self, token: &str) -> Result<Value, String> {
        let request = Request {
            authorization: self.authorization.header()?,
            form: vec![(&self.token_parameter, token)],
            retries: self.retries,
        };
        let claims = self.endpoint.fetch_json(&request)?;
        if claims["active"] != true {
            return Err("the token is not active".into());
        }
        if self.token_type.as_ref().is_some_and(|own| claims["token_type"] != *own) {
            return Err("the token's type is not the expected one".into());
        }
        Ok(claims)
    }

    /// Queries the identity provider's userinfo endpoint; `None` if none is configured.
    pub fn user_info(&self, token: &str) -> Option<Result<Value, String>> {
        let request = Request {
            authorization: Some(format!("Bearer {token}")),
            form: Vec::new(),
            retries: self.retries,
        };
        Some(self.user_info.as_ref()?.fetch_json(&request))
    }
}

impl OverPlain {
    pub fn new(options: Options<'_>) -> Result<Self, String> {
        Ok(Self {
            endpoint: optional(options, TOKEN_ENDPOINT)?,
            form: [vec![client_credentials(options)], scope_and_audience(options)].concat(),
            retries: Retries::of_strimzi(options)?,
            has_principal_builder: options.get("principal.builder.class") == Some(STRIMZI_PRINCIPAL_BUILDER),
        })
    }

    /// Returns the authenticated user name and the token's expiry time.
    pub fn authenticate(
        &self,
        name: &str,
        password: &str,
        validate: impl Fn(&str) -> Result<(String, i64), String>,
    ) -> Result<(String, i64), String> {
        let validate = |token: &str| {
            if is_token(token) { validate(token) } else { Err("the token is malformed".into()) }
        };
        let token = match (&self.endpoint, password.strip_prefix("$accessToken:")) {
            (Some(endpoint), None) => {
                let form = self.form.iter().map(|(name, value)| (*name, value.as_str())).collect();
                let request = Request {
                    authorization: Some(escaped_basic(name, password)),
                    form,
                    retries: self.retries,
                };
                let (user, expires_at_ms) = validate(&endpoint.fetch_token(&request)?.0)?;
                return Ok((if self.has_principal_builder { user } else { name.to_owned() }, expires_at_ms));
            }
            (_, token) => token.unwrap_or(password),
        };
        Some(validate(token)?)
            .filter(|(user, _)| user == name)
            .ok_or_else(|| "the user name is not the token's".to_owned())
    }
}

pub(super) fn client_credentials(options: Options<'_>) -> (&'static str, String) {
    (
        "grant_type",
        options.get("oauth.client.credentials.grant.type").unwrap_or("client_credentials").to_owned(),
    )
}

pub(super) fn scope_and_audience(options: Options<'_>) -> Vec<(&'static str, String)> {
    ["scope", "audience"]
        .into_iter()
        .filter_map(|name| Some((name, options.owned(&format!("oauth.{name}"))?)))
        .collect()
}
