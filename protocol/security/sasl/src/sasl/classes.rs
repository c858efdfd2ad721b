//! The Java classes that SASL settings may name, because Corelog has built-in equivalents of them.

use super::Mechanism;

pub const OAUTH_PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";
pub const KAFKA_VALIDATOR: &str =
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
pub const KAFKA_LOGIN: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
pub const UNSECURED_VALIDATOR: &str = "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";
pub const STRIMZI_VALIDATOR: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
pub const STRIMZI_PLAIN_VALIDATOR: &str =
    "io.strimzi.kafka.oauth.server.plain.JaasServerOauthOverPlainValidatorCallbackHandler";
pub const STRIMZI_LOGIN: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";
pub const STRIMZI_PRINCIPAL_BUILDER: &str = "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder";

pub(super) const SERVER_HANDLER: &str = "sasl.server.callback.handler.class";
pub(super) const LOGIN_HANDLER: &str = "sasl.login.callback.handler.class";
pub(super) const CLIENT_HANDLER: &str = "sasl.client.callback.handler.class";
pub(super) const LOGIN: &str = "sasl.login.class";
/// The keys of callback handlers and login classes.
pub const HANDLER_KEYS: [&str; 4] = [SERVER_HANDLER, CLIENT_HANDLER, LOGIN_HANDLER, LOGIN];

/// Whether Corelog has a built-in equivalent of `class` as a non-default value of the config `key`.
#[must_use]
pub fn is_built_in(key: &str, class: &str) -> bool {
    match (key, class.strip_prefix(OAUTH_PACKAGE)) {
        ("principal.builder.class", _) => class == STRIMZI_PRINCIPAL_BUILDER,
        ("sasl.oauthbearer.jwt.validator.class", Some("BrokerJwtValidator" | "ClientJwtValidator"))
        | (
            "sasl.oauthbearer.jwt.retriever.class",
            Some("ClientCredentialsJwtRetriever" | "JwtBearerJwtRetriever" | "FileJwtRetriever"),
        ) => true,
        _ => false,
    }
}

/// Whether some mechanism accepts `class` for `key`, which is one of [`HANDLER_KEYS`].
#[must_use]
pub fn is_known(key: &str, class: &str) -> bool {
    Mechanism::ALL.into_iter().any(|mechanism| known(key, mechanism).contains(&class))
}

/// The class names that are accepted for the config `key` with this mechanism.
pub(super) fn known(key: &str, mechanism: Mechanism) -> &'static [&'static str] {
    use Mechanism::{Gssapi, OAuthBearer, Plain, Scram};
    const PLAIN_HANDLER: &str = "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler";
    const SCRAM_HANDLER: &str = "org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler";
    match (key, mechanism) {
        (SERVER_HANDLER, Plain) => &[PLAIN_HANDLER, SCRAM_HANDLER, STRIMZI_PLAIN_VALIDATOR],
        (SERVER_HANDLER, Scram(_)) => &[PLAIN_HANDLER, SCRAM_HANDLER],
        (SERVER_HANDLER, OAuthBearer) => &[UNSECURED_VALIDATOR, KAFKA_VALIDATOR, STRIMZI_VALIDATOR],
        (SERVER_HANDLER, Gssapi) => {
            &["org.apache.kafka.common.security.authenticator.SaslServerCallbackHandler"]
        }
        (LOGIN_HANDLER, OAuthBearer) => &[
            "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
            KAFKA_LOGIN,
            STRIMZI_LOGIN,
        ],
        (CLIENT_HANDLER, OAuthBearer) => {
            &["org.apache.kafka.common.security.oauthbearer.internals.OAuthBearerSaslClientCallbackHandler"]
        }
        (CLIENT_HANDLER, Gssapi) => {
            &["org.apache.kafka.common.security.kerberos.KerberosClientCallbackHandler"]
        }
        (CLIENT_HANDLER, _) => &["org.apache.kafka.common.security.authenticator.SaslClientCallbackHandler"],
        (LOGIN, OAuthBearer) => {
            &["org.apache.kafka.common.security.oauthbearer.internals.OAuthBearerRefreshingLogin"]
        }
        (LOGIN, Gssapi) => &["org.apache.kafka.common.security.kerberos.KerberosLogin"],
        (LOGIN, _) => &["org.apache.kafka.common.security.authenticator.DefaultLogin"],
        _ => &[],
    }
}
