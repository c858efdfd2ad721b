//! The server's side of OAUTHBEARER and of Strimzi's OAuth over PLAIN, and the settings of Kafka's two
//! validators.

use std::sync::{Arc, Once};
use std::time::Duration;

use security::sasl::Mechanism;
use security::sasl::classes::{self, KAFKA_VALIDATOR, STRIMZI_PLAIN_VALIDATOR, STRIMZI_VALIDATOR};
use security::sasl::external::{Progress, Rejection, Server};
use serde_json::{Value, json};

use super::claims::{Rules, UserClaim};
use super::endpoint::{Endpoint, Retries};
use super::jwt::{self, Jwt};
use super::keys::{Keys, Source};
use super::message::Initial;
use super::strimzi::{self, Introspection, OverPlain};
use crate::options::Options;
use crate::{Warn, now_ms};

const MALFORMED: &str = "malformed SASL message";
const OTHER_AUTHORIZATION_ID: &str = "the authorization id differs from the user name";
const MISSING_SCOPE: &str = "the token lacks a required scope";

pub struct Acceptor {
    proof: Proof,
    rules: Rules,
    over_plain: Option<OverPlain>,
    warn: Warn,
    /// Logs the warning about unchecked signatures only once. A listener that is configured at run time skips
    /// the startup step, so its first client triggers the warning.
    warning: Once,
}

/// How a token is verified.
pub(super) enum Proof {
    /// The token is not verified.
    Unsecured {
        scope_claim: String,
        required_scopes: Vec<String>,
    },
    Signature(Keys),
    Introspection(Introspection),
}

struct Exchange {
    acceptor: Arc<Acceptor>,
    /// RFC 7628 sends the error as a challenge, and fails after the client's response.
    rejection: Option<Rejection>,
}

impl Acceptor {
    pub fn new(options: Options<'_>, warn: Warn) -> Result<Self, String> {
        let handler = options.raw("sasl.server.callback.handler.class");
        let (proof, rules) = match handler {
            Some(KAFKA_VALIDATOR) => kafka(options, warn)?,
            Some(STRIMZI_VALIDATOR | STRIMZI_PLAIN_VALIDATOR) => strimzi::validator(options, warn)?,
            None | Some(classes::UNSECURED_VALIDATOR) => unsecured(options)?,
            // An empty value, as left by an unset variable in a config template, must not disable the
            // signature check.
            Some("") => return Err("sasl.server.callback.handler.class is empty".into()),
            Some(class) => return Err(format!("{class} is a Java class that Corelog cannot run")),
        };
        let over_plain =
            (handler == Some(STRIMZI_PLAIN_VALIDATOR)).then(|| OverPlain::new(options)).transpose()?;
        Ok(Self { proof, rules, over_plain, warn, warning: Once::new() })
    }

    pub fn start(&self, listener: &str) -> Result<(), String> {
        if let Proof::Signature(keys) = &self.proof {
            return keys.start();
        }
        self.warning.call_once(|| ());
        self.warn_if_unsecured(&format!("listener {listener}"));
        Ok(())
    }

    fn warn_if_unsecured(&self, listener: &str) {
        if let Proof::Unsecured { .. } = self.proof {
            (self.warn)(
                "INSECURE: OAUTHBEARER accepts unsigned tokens, so any client can authenticate as any user",
                &format!("{listener} has no validating sasl.server.callback.handler.class"),
            );
        }
    }

    pub fn exchange(self: Arc<Self>) -> Box<dyn Server> {
        self.warning.call_once(|| self.warn_if_unsecured("a listener with dynamic settings"));
        Box::new(Exchange { acceptor: self, rejection: None })
    }

    /// Validates the token, and returns the user name and the token's expiry time.
    pub(super) fn validate(&self, token: &str, now_ms: i64) -> Result<(String, i64), String> {
        let claims = match &self.proof {
            Proof::Introspection(introspection) => introspection.claims(token)?,
            Proof::Signature(keys) => {
                let token = Jwt::parse(token)?;
                keys.verify(&token)?;
                token.claims
            }
            Proof::Unsecured { scope_claim, required_scopes } => {
                let token = Jwt::parse(token)?;
                if token.algorithm() != "none" || !token.signature.is_empty() {
                    return Err(
                        "the token is signed, and the listener has no sasl.server.callback.handler.class"
                            .into(),
                    );
                }
                if jwt::time_ms(&token.claims, "iat")?
                    .is_some_and(|at| at > now_ms + self.rules.start_skew_ms)
                {
                    return Err("the token is not valid yet".into());
                }
                let has = |scope: &String| match &token.claims[scope_claim] {
                    Value::Array(scopes) => scopes.iter().any(|it| it == scope),
                    one => one == scope,
                };
                if !required_scopes.iter().all(has) {
                    return Err(MISSING_SCOPE.into());
                }
                token.claims
            }
        };
        let expires_at_ms = self.rules.check(&claims, now_ms)?;
        let user = match (self.rules.user(&claims), &self.proof) {
            (Err(_), Proof::Introspection(it)) if let Some(claims) = it.user_info(token) => {
                self.rules.user(&claims?)
            }
            (user, _) => user,
        };
        Ok((user?, expires_at_ms))
    }

    fn plain(&self, over_plain: &OverPlain, message: &[u8]) -> Result<Progress, String> {
        let parts: Vec<&str> = str::from_utf8(message).map_err(|_| MALFORMED)?.splitn(4, '\0').collect();
        let [authorization_id, name, password] = parts[..] else { return Err(MALFORMED.into()) };
        if name.is_empty() || password.is_empty() {
            return Err("no user name or no password".into());
        }
        if !authorization_id.is_empty() && authorization_id != name {
            return Err(OTHER_AUTHORIZATION_ID.into());
        }
        let (user, expires_at_ms) =
            over_plain.authenticate(name, password, |token| self.validate(token, now_ms()))?;
        Ok(Progress::Authenticated { user, expires_at_ms: Some(expires_at_ms) })
    }
}

impl Server for Exchange {
    fn step(&mut self, message: &[u8]) -> Result<Progress, Rejection> {
        if let Some(rejection) = self.rejection.take() {
            return Err(rejection);
        }
        if let Some(over_plain) = &self.acceptor.over_plain {
            let rejection = |cause| Rejection {
                message: "Authentication failed: Invalid username or password".into(),
                cause,
            };
            return self.acceptor.plain(over_plain, message).map_err(rejection);
        }
        let initial =
            Initial::parse(message).ok_or_else(|| Rejection::new(Mechanism::OAuthBearer, MALFORMED))?;
        match (self.acceptor.validate(initial.token, now_ms()), initial.authorization_id) {
            (Ok((user, _)), Some(id)) if id != user => Err(Rejection {
                message: format!(
                    "Authentication failed: Client requested an authorization id ({id:.200}) that is different from \
                     the token's principal name ({user:.200})"
                ),
                cause: OTHER_AUTHORIZATION_ID.into(),
            }),
            (Ok((user, expires_at_ms)), _) => {
                Ok(Progress::Authenticated { user, expires_at_ms: Some(expires_at_ms) })
            }
            (Err(cause), _) => {
                let message = match &self.acceptor.proof {
                    Proof::Unsecured { required_scopes, .. } if cause == MISSING_SCOPE => {
                        let scopes = json!(format!("[{}]", required_scopes.join(", ")));
                        format!(r#"{{"status":"insufficient_scope", "scope":{scopes}}}"#)
                    }
                    _ => r#"{"status":"invalid_token"}"#.to_owned(),
                };
                let challenge = message.clone().into_bytes();
                self.rejection = Some(Rejection { message, cause });
                Ok(Progress::Continue(challenge))
            }
        }
    }
}

fn unsecured(options: Options<'_>) -> Result<(Proof, Rules), String> {
    let skew_ms = options.number::<u32>("unsecuredValidatorAllowableClockSkewMs", 0)?.into();
    let scopes = options.get("unsecuredValidatorRequiredScope").unwrap_or_default();
    let proof = Proof::Unsecured {
        scope_claim: options.get("unsecuredValidatorScopeClaimName").unwrap_or("scope").to_owned(),
        required_scopes: scopes.split_whitespace().map(str::to_owned).collect(),
    };
    let users = vec![UserClaim::new(options.get("unsecuredValidatorPrincipalClaimName").unwrap_or("sub"))];
    Ok((proof, Rules { expiry_skew_ms: skew_ms, start_skew_ms: skew_ms, users, ..Rules::default() }))
}

pub fn check_claims(options: Options<'_>) -> Result<(), String> {
    match options.raw("sasl.server.callback.handler.class") {
        Some(KAFKA_VALIDATOR) => kafka_rules(options).map(drop),
        _ => Ok(()),
    }
}

/// The settings of Kafka's validator, apart from those of its keys.
fn kafka_rules(options: Options<'_>) -> Result<Rules, String> {
    let key = "sasl.oauthbearer.jwt.validator.class";
    if let Some(class) = options.get(key)
        && !matches!(
            class.strip_prefix(classes::OAUTH_PACKAGE),
            Some("DefaultJwtValidator" | "BrokerJwtValidator")
        )
    {
        return Err(format!("{key}: {class} is a Java class that Corelog cannot run on a listener"));
    }
    let expected = |claim: &str| {
        let key = format!("sasl.oauthbearer.expected.{claim}");
        let waiver = format!("sasl.oauthbearer.allow.unverified.{claim}");
        match options.get(&key).filter(|value| value.contains(|c: char| c != ',' && !c.is_whitespace())) {
            None if !options.flag(&waiver, false)? => Err(format!("set {key}, or {waiver}=true")),
            value => Ok(value),
        }
    };
    let audiences =
        expected("audience")?.unwrap_or_default().split(',').map(str::trim).filter(|it| !it.is_empty());
    let skew_ms = i64::from(options.number::<u32>("sasl.oauthbearer.clock.skew.seconds", 30)?) * 1000;
    Ok(Rules {
        filter: None,
        expiry_skew_ms: skew_ms,
        start_skew_ms: skew_ms,
        requires_issued_at: true,
        issuer: expected("issuer")?.map(str::to_owned),
        audiences: audiences.map(str::to_owned).collect(),
        token_type: None,
        has_numeric_users: false,
        users: vec![UserClaim::new(options.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub"))],
    })
}

fn kafka(options: Options<'_>, warn: Warn) -> Result<(Proof, Rules), String> {
    let rules = kafka_rules(options)?;
    let endpoint = Endpoint::of_kafka(options, "sasl.oauthbearer.jwks.endpoint.url")?.for_jwks();
    let refresh_ms = options.number("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?;
    let source = Source {
        // A file is read for every authentication.
        refresh: Duration::from_millis(if endpoint.is_file() { 0 } else { refresh_ms }),
        endpoint,
        authorization: None,
        accepts_use: |usage| usage.is_none_or(|usage| usage == "sig"),
        expiry: Duration::MAX,
        pause: Duration::from_secs(1),
        retries: Retries::of_kafka(
            options,
            "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
            "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        )?,
        fails_fast: true,
    };
    Ok((Proof::Signature(Keys::new(source, warn)?), rules))
}
