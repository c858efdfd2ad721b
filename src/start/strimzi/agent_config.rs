//! How the agent authenticates the operator: as `agent.config` says from Strimzi 1.3 on, and by mutual TLS
//! before. The Secrets are read once, since the operator restarts a pod whose certificates have changed.
//!
//! Invariant: a TLS or token key is applied or stops the start.

use super::Pod;
use crate::admin::agent::{Security, TokenCheck};
use crate::log;
use mechanisms::oauth::message::Initial;
use mechanisms::{Environment, Registry};
use metadata::config::Props;
use security::sasl::Mechanism;
use security::sasl::classes::STRIMZI_VALIDATOR;
use security::sasl::external::{Progress, Provider, Spec};
use security::secret::Secret;
use shards::{ListenerTls, Notice, Notify};
use std::sync::Arc;

const FILE: &str = "agent.config";
const KEY_STORE: &str = "sslKeyStoreSecretName";
const TRUST_STORE: &str = "sslTrustStoreSecretName";
const JWKS: &str = "tokenJwksUri";
const JWKS_CA: &str = "tokenJwksCaPath";
const JWKS_TOKEN: &str = "tokenPath";
const ISSUER: &str = "tokenIssuer";
const AUDIENCE: &str = "tokenAudience";
const USERS: &str = "tokenAllowedUsers";
const KEYS: [&str; 8] = [KEY_STORE, TRUST_STORE, JWKS, JWKS_CA, JWKS_TOKEN, ISSUER, AUDIENCE, USERS];
const JWKS_TOKEN_DEFAULT: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

pub fn load(pod: &Pod) -> Result<Security, String> {
    let config = read(pod)?;
    let tls = config.get(KEY_STORE).map(|secret| load_tls(&config, secret)).transpose();
    let token_check = config.keys().any(|key| key.starts_with("token")).then(|| token_check(&config));
    Ok(Security {
        tls: tls.map_err(|why| format!("TLS of the agent: {why}"))?,
        token_check: token_check.transpose().map_err(|why| format!("{FILE}: {why}"))?,
    })
}

pub fn read(pod: &Pod) -> Result<Props, String> {
    if !pod.config_dir.join(FILE).exists() {
        let cluster = pod.variable("KAFKA_CLUSTER_NAME");
        let cluster = cluster.ok_or("the pod has neither agent.config nor KAFKA_CLUSTER_NAME")?;
        let secrets = [(KEY_STORE, pod.name.clone()), (TRUST_STORE, format!("{cluster}-cluster-ca-cert"))];
        return Ok(secrets.into_iter().map(|(key, name)| (key.to_owned(), name)).collect());
    }
    let config = pod.properties(FILE)?;
    let mut of_access = config.keys().filter(|key| key.starts_with("ssl") || key.starts_with("token"));
    if let Some(key) = of_access.find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!("{FILE}: {key} is not supported, and may restrict access"));
    }
    if config.contains_key(TRUST_STORE) && !config.contains_key(KEY_STORE) {
        return Err(format!("{FILE}: {TRUST_STORE} needs {KEY_STORE}"));
    }
    Ok(config)
}

fn load_tls(config: &Props, secret: &str) -> Result<Arc<ListenerTls>, String> {
    let namespace = config.get("namespace").map_or_default(|name| format!("{name}/"));
    let mut props = Props::new();
    let mut set = |key: &str, value: &str| props.insert(key.to_owned(), value.to_owned());
    set("config.providers", "secrets");
    set("config.providers.secrets.class", "io.strimzi.kafka.KubernetesSecretConfigProvider");
    set("ssl.keystore.type", "PEM");
    set("ssl.keystore.key", &format!("${{secrets:{namespace}{secret}:{secret}.key}}"));
    set("ssl.keystore.certificate.chain", &format!("${{secrets:{namespace}{secret}:{secret}.crt}}"));
    if let Some(secret) = config.get(TRUST_STORE) {
        set("ssl.client.auth", "required");
        set("ssl.truststore.type", "PEM");
        set("ssl.truststore.certificates", &format!("${{secrets:{namespace}{secret}:*.crt}}"));
    }
    kafka_client::providers::resolve(&mut props).map_err(|error| error.to_string())?;
    if let Some(missing) = props.values().find_map(|it| it.strip_prefix("${secrets:")?.strip_suffix('}')) {
        return Err(format!("the Secret has no such key: {missing}"));
    }
    let settings = tls::Settings::of_listener(&|key| props.get(key).map(String::as_str), "agent", false)?;
    let context = tls::Context::load(&settings)?;
    context.check_jvm_options()?;
    let notify: Notify = Arc::new(|_, notice| {
        if let Notice::Log(line) = notice {
            log::from_core(&line);
        }
    });
    Ok(Arc::new(ListenerTls::new("agent", context, false, notify)))
}

/// Validates tokens as an OAUTHBEARER listener does. The first token fetches the signing keys.
fn token_check(config: &Props) -> Result<TokenCheck, String> {
    let spec = validator(config)?;
    let users = config.get(USERS).cloned().unwrap_or_default();
    // The `oauth.*` system properties are meant for the Kafka listeners.
    let registry =
        Registry::new(Environment::default(), |message, reason| log::warn(message, &[("reason", &reason)]));
    registry.check_server(&spec)?;
    Ok(Arc::new(move |token| {
        let mut exchange = registry.server(&spec)?;
        let mut message = Initial { authorization_id: None, token, extensions: Vec::new() }.encode();
        // The cause of a rejection follows the error challenge.
        let user = loop {
            match exchange.step(&message).map_err(|rejection| rejection.cause)? {
                Progress::Authenticated { user, .. } => break user,
                Progress::Continue(_) => message.clear(),
            }
        };
        let is_allowed = !user.is_empty() && users.split(',').any(|allowed| allowed.trim() == user);
        if is_allowed { Ok(()) } else { Err(format!("the token's subject is not in {USERS}")) }
    }))
}

fn validator(config: &Props) -> Result<Spec, String> {
    let get = |key: &str| config.get(key).map(String::as_str);
    let required = |key: &str| get(key).ok_or_else(|| format!("{key} is not set"));
    let mut options = vec![
        ("oauth.jwks.endpoint.uri", required(JWKS)?),
        ("oauth.valid.issuer.uri", required(ISSUER)?),
        ("oauth.server.bearer.token.location", get(JWKS_TOKEN).unwrap_or(JWKS_TOKEN_DEFAULT)),
        ("oauth.check.access.token.type", "false"),
        ("oauth.include.accept.header", "false"),
    ];
    if let Some(audience) = get(AUDIENCE) {
        options.extend([("oauth.check.audience", "true"), ("oauth.client.id", audience)]);
    }
    if let Some(path) = get(JWKS_CA) {
        options.extend([("oauth.ssl.truststore.type", "PEM"), ("oauth.ssl.truststore.location", path)]);
    }
    let entry = |(key, value): (&str, &str)| (key.to_owned(), Secret::new(value));
    Ok(Spec {
        mechanism: Mechanism::OAuthBearer,
        keys: [entry(("sasl.server.callback.handler.class", STRIMZI_VALIDATOR))].into(),
        options: options.into_iter().map(entry).collect(),
    })
}
