//! Turns a sign-in form into the properties of a Kafka client.
//!
//! Invariant: the client gets no key store file, no JAAS file and no config provider, so only the form
//! decides its principal.

use crate::api::field::{self, Field};
use crate::call::{Failure, Kind};
use crate::config::Listener;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use metadata::config::Props;
use security::jaas::Entry;
use security::sasl::Mechanism;
use security::sasl::classes::STRIMZI_LOGIN;
use serde::Deserialize;
use serde_json::Value;
use std::time::{Duration, SystemTime};

/// Stands for a client certificate in the list of mechanisms.
pub const CERTIFICATE: &str = "SSL";
pub const KEY: &str = "ssl.keystore.key";
pub const CHAIN: &str = "ssl.keystore.certificate.chain";
const FIELD_SIZE_MAX: usize = 16 << 10;
const PEM_SIZE_MAX: usize = 32 << 10;
const PACKAGE: &str = "org.apache.kafka.common.security";

/// The fields of every kind of `api::session::SignIn`.
#[derive(Deserialize)]
struct Form {
    mechanism: Field<String>,
    username: Field<String>,
    password: Field<String>,
    token: Field<String>,
    pem: Field<String>,
}

/// What the console reads of a JWT.
#[derive(Deserialize)]
struct Claims {
    sub: Field<String>,
    exp: Field<f64>,
}

/// The properties to connect to the listener, without credentials. `trusted` are certificates in PEM.
pub fn transport(listener: &Listener, trusted: Option<String>) -> Props {
    let has_tls = listener.protocol.has_tls();
    let props = [
        ("security.protocol", Some(listener.protocol.name().to_owned())),
        ("ssl.truststore.certificates", trusted.filter(|_| has_tls)),
        ("ssl.endpoint.identification.algorithm", listener.identification.clone().filter(|_| has_tls)),
    ];
    props.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// The name to show, and the SASL properties.
pub fn credentials(form: &Value, offered: &[Mechanism]) -> Result<(String, Props), Failure> {
    let form: Form = field::read(form);
    let field = |name, field: Field<String>| {
        checked_field(name, &field.valid().unwrap_or_default()).map(str::to_owned)
    };
    let mechanism =
        Mechanism::by_name(&field("mechanism", form.mechanism)?).filter(|it| offered.contains(it));
    let mechanism =
        mechanism.ok_or_else(|| Failure::invalid("The listener does not offer this mechanism."))?;
    let mut props = Props::from([("sasl.mechanism".to_owned(), mechanism.name().to_owned())]);
    let (name, entry) = if mechanism == Mechanism::OAuthBearer {
        if has_token_in_environment() {
            let why = "Tokens cannot be used here, because the node's environment sets oauth.access.token.";
            return Err(Failure::unavailable(why));
        }
        let token = field("token", form.token)?;
        let token = checked_field("token", token.trim())?;
        props.insert("sasl.login.callback.handler.class".to_owned(), STRIMZI_LOGIN.to_owned());
        let entry =
            format!("oauthbearer.OAuthBearerLoginModule required oauth.access.token={}", quoted(token));
        (subject_of(token).unwrap_or_else(|| "token".to_owned()), entry)
    } else {
        let module =
            if mechanism == Mechanism::Plain { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
        let name = &field("username", form.username)?;
        let password = &field("password", form.password)?;
        (
            name.to_owned(),
            format!("{module} required username={} password={}", quoted(name), quoted(password)),
        )
    };
    props.insert("sasl.jaas.config".to_owned(), format!("{PACKAGE}.{entry};"));
    Ok((name, props))
}

/// Rejects a text that no sign-in can send, so that no user is given it as a name or password either.
pub fn checked_field<'a>(name: &str, text: &'a str) -> Result<&'a str, Failure> {
    if text.is_empty() || text.len() > FIELD_SIZE_MAX || text.contains(['\0', '\n', '\r']) {
        return Err(Failure::invalid(format!("The {name} must be one line of text, of at most 16 KiB.")));
    }
    Ok(text)
}

/// Replaces the broker's message for wrong credentials, which is written for a client's log.
pub fn shortened(failure: Failure, has_token: bool) -> Failure {
    if failure.kind != Kind::Unauthenticated || failure.kafka.is_none() {
        return failure;
    }
    let cause = if has_token { "The cluster rejects the token" } else { "Invalid username or password" };
    Failure { message: format!("Authentication failed: {cause}."), ..failure }
}

/// The key store properties from a form with a private key and its certificate chain in PEM.
pub fn key_store(form: &Value) -> Result<Props, Failure> {
    let form: Form = field::read(form);
    let is_certificate = form.mechanism.valid().is_some_and(|name| name == CERTIFICATE);
    let pem = form.pem.valid().filter(|pem| is_certificate && pem.len() <= PEM_SIZE_MAX);
    let pem = pem.ok_or_else(|| {
        Failure::invalid("The listener needs a client certificate and its key, in at most 32 KiB of PEM.")
    })?;
    // An encrypted key names the cost of its own decryption, and the sender is not authenticated yet.
    if pem.contains("ENCRYPTED PRIVATE KEY") || pem.contains("4,ENCRYPTED") {
        return Err(Failure::invalid("The private key is encrypted. Decrypt it with openssl pkey."));
    }
    let blocks = |label: &str| {
        let end = format!("{label}-----");
        let blocks = pem.split("-----BEGIN ").skip(1).filter(|block| block.contains(&end));
        let text: String = blocks.flat_map(|block| ["-----BEGIN ", block]).collect();
        let missing = || Failure::invalid(format!("The files have no {} in PEM.", label.to_lowercase()));
        if text.is_empty() { Err(missing()) } else { Ok(text) }
    };
    Ok(Props::from([(CHAIN.to_owned(), blocks("CERTIFICATE")?), (KEY.to_owned(), blocks("PRIVATE KEY")?)]))
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Whether an environment variable or a system property sets an OAuth token. Strimzi's login handler would
/// prefer it to the JAAS option, and the user would sign in with the node's token.
fn has_token_in_environment() -> bool {
    std::env::vars_os().any(|(name, value)| {
        let text = if name == "KAFKA_OPTS" { value } else { name };
        let text = text.to_string_lossy().to_ascii_lowercase().replace('_', ".") + "=";
        ["oauth.access.token=", "oauth.access.token.location="].iter().any(|key| text.contains(key))
    })
}

/// When the token among a client's properties expires; `None` without a JWT.
pub fn token_expiry(props: &Props) -> Option<SystemTime> {
    let entry = Entry::parse(props.get("sasl.jaas.config")?).ok()?;
    let token = str::from_utf8(entry.options.get("oauth.access.token")?.expose()).ok()?;
    let seconds = claims_of(token)?.exp.valid()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds).ok()?)
}

/// For display only: the broker validates the token and derives the principal.
fn subject_of(token: &str) -> Option<String> {
    claims_of(token)?.sub.valid()
}

fn claims_of(token: &str) -> Option<Claims> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::session::SignIn;
    use crate::api::to_json;
    use serde_json::json;

    #[test]
    fn a_password_cannot_add_jaas_options() {
        let password = r#"a\" tokenauth="true"; ${env:HOME} \"#;
        let form = to_json(&SignIn::Password {
            mechanism: "PLAIN".into(),
            username: "b'\"".into(),
            password: password.into(),
        });
        let (_, props) = credentials(&form, &[Mechanism::Plain]).unwrap();
        let options = Entry::parse(&props["sasl.jaas.config"]).unwrap().options;
        let options: Vec<_> = options.iter().map(|(key, value)| (key.as_str(), value.expose())).collect();
        assert_eq!(options, [("password", password.as_bytes()), ("username", b"b'\"")]);
    }

    #[test]
    fn an_incomplete_form_is_rejected() {
        for form in [
            json!(7),
            json!({"mechanism": "SCRAM-SHA-256", "username": "a", "password": "b"}),
            json!({"mechanism": "PLAIN", "username": "a"}),
            json!({"mechanism": "PLAIN", "username": "a\0b", "password": "c"}),
            json!({"mechanism": "OAUTHBEARER", "token": " "}),
        ] {
            assert!(credentials(&form, &[Mechanism::Plain, Mechanism::OAuthBearer]).is_err(), "{form}");
        }
    }
}
