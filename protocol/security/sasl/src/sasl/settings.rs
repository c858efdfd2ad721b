//! The SASL settings of a listener and of a client, read from Kafka's keys and from a JAAS file.
//!
//! `listener.name.NAME.KEY` overrides `KEY`, and `listener.name.NAME.MECHANISM.KEY` overrides both.
//!
//! Invariant: a setting that could affect which clients authenticate is either applied or rejected, never
//! ignored. Errors name keys, never values of JAAS options.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Mechanism;
use super::classes::{self, CLIENT_HANDLER, LOGIN, LOGIN_HANDLER, SERVER_HANDLER};
use super::client::{Login, Method};
use super::external::Spec;
use crate::jaas::{Entry, File};
use crate::secret::Secret;

const JAAS: &str = "sasl.jaas.config";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const KERBEROS_MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";
/// The keys that a [`Spec`] carries.
const EXTERNAL_KEYS: &[&str] = &[
    SERVER_HANDLER,
    LOGIN_HANDLER,
    "principal.builder.class",
    "sasl.kerberos.principal.to.local.rules",
    "sasl.kerberos.service.name",
    "sasl.login.connect.timeout.ms",
    "sasl.login.read.timeout.ms",
    "sasl.login.refresh.window.factor",
    "sasl.login.retry.backoff.max.ms",
    "sasl.login.retry.backoff.ms",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
    "sasl.oauthbearer.assertion.algorithm",
    "sasl.oauthbearer.assertion.claim.aud",
    "sasl.oauthbearer.assertion.claim.exp.seconds",
    "sasl.oauthbearer.assertion.claim.iss",
    "sasl.oauthbearer.assertion.claim.jti.include",
    "sasl.oauthbearer.assertion.claim.nbf.seconds",
    "sasl.oauthbearer.assertion.claim.sub",
    "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file",
    "sasl.oauthbearer.assertion.private.key.passphrase",
    "sasl.oauthbearer.assertion.template.file",
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.header.urlencode",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.sub.claim.name",
    "sasl.oauthbearer.token.endpoint.url",
];

/// Where settings come from.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub get: &'a dyn Fn(&str) -> Option<&'a str>,
    pub file: Option<&'a File>,
}

/// The SASL settings of a listener. The default value rejects every client.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listener {
    /// In the order of `sasl.enabled.mechanisms`.
    pub enabled: Vec<Enabled>,
    /// `sasl.server.max.receive.size`: the largest frame of a client that has not authenticated.
    pub receive_size_max: usize,
    /// The specs of the enabled mechanisms that an external provider implements.
    pub external: Vec<Arc<Spec>>,
}

/// One mechanism of a listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Enabled {
    pub mechanism: Mechanism,
    /// The SASL/PLAIN passwords by user name.
    pub passwords: BTreeMap<String, Secret>,
    /// `connections.max.reauth.ms` (KIP-368); 0 if sessions never expire.
    pub session_ms_max: i64,
}

impl<'a> Source<'a> {
    /// The settings of a listener.
    pub fn listener(self, listener: &str) -> Result<Listener, String> {
        let (key, names) = self.most_specific(listener, None, "sasl.enabled.mechanisms");
        let mut enabled = Vec::<Enabled>::new();
        let mut external = Vec::new();
        for name in names.unwrap_or("GSSAPI").split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let mechanism = mechanism(&key, name)?;
            let mut passwords = BTreeMap::new();
            let entries = self.server_entries(listener, mechanism)?;
            let handler = self.most_specific(listener, Some(mechanism), SERVER_HANDLER).1;
            if !Mechanism::WITH_PASSWORD.contains(&mechanism)
                || handler == Some(classes::STRIMZI_PLAIN_VALIDATOR)
            {
                external.push(self.spec(Some(listener), mechanism, &entries)?);
            }
            // Iterate in reverse, so that the first JAAS entry that defines a user takes precedence.
            for entry in entries.iter().rev().filter(|entry| entry.module == PLAIN_MODULE) {
                let users = entry.options.iter().filter(|_| mechanism == Mechanism::Plain);
                let users = users
                    .filter_map(|(key, value)| Some((key.strip_prefix("user_")?.to_owned(), value.clone())));
                passwords.extend(users);
            }
            let (key, text) = self.most_specific(listener, Some(mechanism), "connections.max.reauth.ms");
            let session_ms_max: i64 =
                text.map_or(Ok(0), str::parse).map_err(|_| format!("{key} is not a number"))?;
            if enabled.iter().all(|known| known.mechanism != mechanism) {
                enabled.push(Enabled { mechanism, passwords, session_ms_max: session_ms_max.max(0) });
            }
        }
        if enabled.is_empty() {
            return Err(format!("{key} is empty, so no client could authenticate on listener {listener}"));
        }
        let (key, text) = self.most_specific(listener, None, "sasl.server.max.receive.size");
        let receive_size_max =
            text.map_or(Ok(524_288), str::parse).map_err(|_| format!("{key} is not a size"))?;
        Ok(Listener { enabled, receive_size_max, external })
    }

    /// How a node authenticates to that listener of other nodes; `None` if its JAAS entry is only for
    /// accepting clients. `mechanism_key` is `sasl.mechanism.inter.broker.protocol` or
    /// `sasl.mechanism.controller.protocol`.
    pub fn node_login(self, listener: &str, mechanism_key: &str) -> Result<Option<Method>, String> {
        let mechanism = mechanism(mechanism_key, self.value(mechanism_key).unwrap_or("GSSAPI"))?;
        let entries = self.server_entries(listener, mechanism)?;
        if Mechanism::WITH_PASSWORD.contains(&mechanism) {
            return Ok(login(mechanism, &entries));
        }
        let spec = self.spec(Some(listener), mechanism, &entries)?;
        let is = |name: &str, value: &str| {
            spec.options.get(name).is_some_and(|it| it.expose().eq_ignore_ascii_case(value.as_bytes()))
        };
        let has_login = if mechanism == Mechanism::Gssapi {
            !is("isInitiator", "false") && !is("principal", "*")
        } else {
            spec.keys.contains_key(LOGIN_HANDLER)
                || spec.options.keys().any(|name| name.starts_with("unsecuredLogin"))
        };
        Ok(has_login.then_some(Method::External(spec)))
    }

    /// How a client authenticates: `sasl.mechanism`, and `sasl.jaas.config` or the section `KafkaClient`.
    pub fn client_login(self) -> Result<Method, String> {
        let mechanism = mechanism("sasl.mechanism", self.value("sasl.mechanism").unwrap_or("GSSAPI"))?;
        for key in [CLIENT_HANDLER, LOGIN_HANDLER, LOGIN] {
            check_class(key, self.value(key), classes::known(key, mechanism))?;
        }
        let entries = self.entries(JAAS, &["KafkaClient"])?;
        if !Mechanism::WITH_PASSWORD.contains(&mechanism) {
            let hint = self.value("sasl.mechanism").map_or(" (sasl.mechanism is not set)", |_| "");
            return self.spec(None, mechanism, &entries).map(Method::External).map_err(|error| error + hint);
        }
        login(mechanism, &entries)
            .ok_or_else(|| "the JAAS entry needs the options username and password".to_owned())
    }

    /// Builds a mechanism's settings for `listener`, or for a client if `listener` is `None`.
    fn spec(
        self,
        listener: Option<&str>,
        mechanism: Mechanism,
        entries: &[Entry],
    ) -> Result<Arc<Spec>, String> {
        let module = module(mechanism);
        let mut own = entries.iter().filter(|entry| entry.module == module);
        let (Some(entry), None) = (own.next(), own.next()) else {
            let place = listener.map_or_default(|name| format!(" of listener {name}"));
            return Err(format!("the mechanism {mechanism}{place} needs one JAAS entry with {module}"));
        };
        let value = |key: &str| match listener {
            Some(listener) => self.most_specific(listener, Some(mechanism), key).1,
            None => self.value(key),
        };
        let keys = EXTERNAL_KEYS.iter().filter_map(|key| Some(((*key).to_owned(), Secret::new(value(key)?))));
        Ok(Arc::new(Spec { mechanism, keys: keys.collect(), options: entry.options.clone() }))
    }

    fn value(self, key: &str) -> Option<&'a str> {
        (self.get)(key).map(str::trim)
    }

    /// Returns the form of `key` that takes precedence (mechanism prefix, listener prefix, or no prefix), and
    /// its value.
    fn most_specific(
        self,
        listener: &str,
        mechanism: Option<Mechanism>,
        key: &str,
    ) -> (String, Option<&'a str>) {
        let mut keys = mechanism
            .map(|_| prefixed(listener, mechanism, key))
            .into_iter()
            .chain([prefixed(listener, None, key)]);
        let key = keys.find(|key| self.value(key).is_some()).unwrap_or_else(|| key.to_owned());
        let value = self.value(&key);
        (key, value)
    }

    fn server_entries(self, listener: &str, mechanism: Mechanism) -> Result<Vec<Entry>, String> {
        for name in classes::HANDLER_KEYS {
            let (key, class) = self.most_specific(listener, Some(mechanism), name);
            check_class(&key, class, classes::known(name, mechanism))?;
        }
        let section = format!("{}.KafkaServer", listener.to_lowercase());
        self.entries(&prefixed(listener, Some(mechanism), JAAS), &[&section, "KafkaServer"])
    }

    /// Returns the JAAS entry in the config `key`. If that is unset, returns the entries of the first of
    /// `sections` that exists in the JAAS file.
    fn entries(self, key: &str, sections: &[&str]) -> Result<Vec<Entry>, String> {
        let names = sections.join(" or ");
        let (origin, entries) = match (self.value(key), self.file) {
            (Some(text), _) => {
                (key, vec![Entry::parse(text).map_err(|error| format!("{key}: {}", error.cause))?])
            }
            (None, Some(file)) => {
                let section = sections.iter().find_map(|name| file.sections.get_key_value(*name));
                let missing = || format!("{key} is not set, and {} has no section {names}", file.path);
                let (name, entries) = section.ok_or_else(missing)?;
                if let Some(error) = file.unexpanded.get(name) {
                    return Err(format!("JAAS file {}: {error}", file.path));
                }
                (file.path.as_str(), entries.clone())
            }
            (None, None) => {
                return Err(format!(
                    "{key} is not set, and KAFKA_OPTS names no JAAS file with a section {names} \
                     (-Djava.security.auth.login.config=FILE)"
                ));
            }
        };
        // A section of a JAAS file may also have the modules of other mechanisms.
        match entries.iter().find(|entry| !is_known_module(&entry.module)) {
            Some(entry) => Err(format!(
                "{origin}: the login module {} is a Java class that Corelog cannot run",
                entry.module
            )),
            None => Ok(entries),
        }
    }
}

/// Whether Corelog has a built-in equivalent of this JAAS login module.
#[must_use]
pub fn is_known_module(name: &str) -> bool {
    Mechanism::ALL.map(module).contains(&name)
}

fn prefixed(listener: &str, mechanism: Option<Mechanism>, key: &str) -> String {
    let mechanism = mechanism.map_or(String::new(), |mechanism| format!("{mechanism}."));
    format!("listener.name.{listener}.{mechanism}{key}").to_lowercase()
}

fn mechanism(key: &str, name: &str) -> Result<Mechanism, String> {
    Mechanism::by_name(name).ok_or_else(|| {
        let supported = Mechanism::ALL.map(Mechanism::name).join(", ");
        format!("{key}: the mechanism {name} is not supported; Corelog has {supported}")
    })
}

fn module(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Plain => PLAIN_MODULE,
        Mechanism::Scram(_) => SCRAM_MODULE,
        Mechanism::OAuthBearer => OAUTH_MODULE,
        Mechanism::Gssapi => KERBEROS_MODULE,
    }
}

fn check_class(key: &str, class: Option<&str>, defaults: &[&str]) -> Result<(), String> {
    match class.filter(|class| !class.is_empty() && !defaults.contains(class)) {
        Some(class) => Err(format!("{key}: {class} is a Java class that Corelog cannot run")),
        None => Ok(()),
    }
}

/// Takes the user name and password from the mechanism's own login module, or else from the first JAAS entry
/// that has them.
fn login(mechanism: Mechanism, entries: &[Entry]) -> Option<Method> {
    let module = module(mechanism);
    let mut entries = entries.iter().filter(|entry| entry.module == module).chain(entries);
    let login = entries.find_map(|Entry { options, .. }| {
        Some(Login {
            mechanism,
            user: String::from_utf8_lossy(options.get("username")?.expose()).into_owned(),
            password: options.get("password")?.clone(),
            is_token: options
                .get("tokenauth")
                .is_some_and(|value| value.expose().eq_ignore_ascii_case(b"true")),
        })
    });
    login.map(|login| Method::Password(Arc::new(login)))
}
