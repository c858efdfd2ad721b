//! The SASL settings of a listener and of a client, read from Kafka's keys and from a JAAS file.
//!
//! `listener.name.NAME.KEY` overrides `KEY`, and `listener.name.NAME.MECHANISM.KEY` overrides both.
//!
//! Invariant: a setting that could decide who authenticates is honoured or is an error. Errors name keys, never values of JAAS options.

use std::collections::BTreeMap;

use super::Mechanism;
use super::client::Login;
use crate::jaas::{Entry, File};
use crate::secret::Secret;

const JAAS: &str = "sasl.jaas.config";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
/// A section of a JAAS file may also have the modules of other listeners' mechanisms.
const OTHER_MODULES: [&str; 2] = [
    "com.sun.security.auth.module.Krb5LoginModule",
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
];
/// Keys that name Java classes, each with the classes that Kafka uses when it is not set.
const CLASSES: [(&str, &[&str]); 4] = [
    (
        "sasl.server.callback.handler.class",
        &[
            "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
            "org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
        ],
    ),
    (
        "sasl.client.callback.handler.class",
        &["org.apache.kafka.common.security.authenticator.SaslClientCallbackHandler"],
    ),
    ("sasl.login.callback.handler.class", &[]),
    ("sasl.login.class", &["org.apache.kafka.common.security.authenticator.DefaultLogin"]),
];

/// Where settings come from.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub get: &'a dyn Fn(&str) -> Option<&'a str>,
    pub file: Option<&'a File>,
}

/// What a SASL listener accepts. The default accepts no client.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listener {
    /// In the order of `sasl.enabled.mechanisms`.
    pub enabled: Vec<Enabled>,
    /// `sasl.server.max.receive.size`: the largest frame of a client that has not authenticated.
    pub receive_size_max: usize,
}

/// One mechanism of a listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Enabled {
    pub mechanism: Mechanism,
    /// The users of PLAIN.
    pub passwords: BTreeMap<String, Secret>,
    /// `connections.max.reauth.ms` (KIP-368); 0 for sessions without an end.
    pub session_ms_max: i64,
}

impl<'a> Source<'a> {
    /// The settings of a listener.
    pub fn listener(self, listener: &str) -> Result<Listener, String> {
        let (key, names) = self.most_specific(listener, None, "sasl.enabled.mechanisms");
        let mut enabled: Vec<Enabled> = Vec::new();
        for name in names.unwrap_or("GSSAPI").split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let mechanism = mechanism(&key, name)?;
            let mut passwords = BTreeMap::new();
            let entries = self.server_entries(listener, mechanism)?;
            // The first entry that has a user decides.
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
        Ok(Listener { enabled, receive_size_max })
    }

    /// How a node authenticates to that listener of other nodes; `None` if its JAAS entry has no `username`. `mechanism_key` is
    /// `sasl.mechanism.inter.broker.protocol` or `sasl.mechanism.controller.protocol`.
    pub fn node_login(self, listener: &str, mechanism_key: &str) -> Result<Option<Login>, String> {
        let mechanism = mechanism(mechanism_key, self.value(mechanism_key).unwrap_or("GSSAPI"))?;
        Ok(login(mechanism, &self.server_entries(listener, mechanism)?))
    }

    /// How a client authenticates: `sasl.mechanism`, and `sasl.jaas.config` or the section `KafkaClient`.
    pub fn client_login(self) -> Result<Login, String> {
        let mechanism = mechanism("sasl.mechanism", self.value("sasl.mechanism").unwrap_or("GSSAPI"))?;
        for (key, defaults) in &CLASSES[1..] {
            check_class(key, self.value(key), defaults)?;
        }
        let entries = self.entries(JAAS, &["KafkaClient"])?;
        login(mechanism, &entries)
            .ok_or_else(|| "the JAAS entry needs the options username and password".to_owned())
    }

    fn value(self, key: &str) -> Option<&'a str> {
        (self.get)(key).map(str::trim)
    }

    /// The key that counts, and its value.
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
        for (key, defaults) in CLASSES {
            let (key, class) = self.most_specific(listener, Some(mechanism), key);
            check_class(&key, class, defaults)?;
        }
        let section = format!("{}.KafkaServer", listener.to_lowercase());
        self.entries(&prefixed(listener, Some(mechanism), JAAS), &[&section, "KafkaServer"])
    }

    /// The entry in `key`, or else those of the first of these sections that the file has.
    fn entries(self, key: &str, sections: &[&str]) -> Result<Vec<Entry>, String> {
        let names = sections.join(" or ");
        let (origin, entries) = match (self.value(key), self.file) {
            (Some(text), _) => {
                (key, vec![Entry::parse(text).map_err(|error| format!("{key}: {}", error.cause))?])
            }
            (None, Some(file)) => {
                let entries = sections.iter().find_map(|name| file.sections.get(*name));
                let missing = || format!("{key} is not set, and {} has no section {names}", file.path);
                (file.path.as_str(), entries.ok_or_else(missing)?.clone())
            }
            (None, None) => {
                return Err(format!(
                    "{key} is not set, and KAFKA_OPTS names no JAAS file with a section {names} \
                     (-Djava.security.auth.login.config=FILE)"
                ));
            }
        };
        let is_known =
            |module: &str| [PLAIN_MODULE, SCRAM_MODULE].contains(&module) || OTHER_MODULES.contains(&module);
        match entries.iter().find(|entry| !is_known(&entry.module)) {
            Some(entry) => Err(format!(
                "{origin}: the login module {} is a Java class that Corelog cannot run",
                entry.module
            )),
            None => Ok(entries),
        }
    }
}

fn prefixed(listener: &str, mechanism: Option<Mechanism>, key: &str) -> String {
    let mechanism = mechanism.map_or(String::new(), |mechanism| format!("{mechanism}."));
    format!("listener.name.{listener}.{mechanism}{key}").to_lowercase()
}

fn mechanism(key: &str, name: &str) -> Result<Mechanism, String> {
    Mechanism::by_name(name).ok_or_else(|| {
        let supported = Mechanism::ALL.map(Mechanism::name).join(", ");
        let default = if name == "GSSAPI" { " (the default)" } else { "" };
        format!("{key}: the mechanism {name}{default} is not supported; Corelog has {supported}")
    })
}

fn check_class(key: &str, class: Option<&str>, defaults: &[&str]) -> Result<(), String> {
    match class.filter(|class| !class.is_empty() && !defaults.contains(class)) {
        Some(class) => Err(format!("{key}: {class} is a Java class that Corelog cannot run")),
        None => Ok(()),
    }
}

/// From the mechanism's own module if that has a user, and otherwise from the first that has.
fn login(mechanism: Mechanism, entries: &[Entry]) -> Option<Login> {
    let module = if mechanism == Mechanism::Plain { PLAIN_MODULE } else { SCRAM_MODULE };
    let mut entries = entries.iter().filter(|entry| entry.module == module).chain(entries);
    entries.find_map(|Entry { options, .. }| {
        Some(Login {
            mechanism,
            user: String::from_utf8_lossy(options.get("username")?.expose()).into_owned(),
            password: options.get("password")?.clone(),
            is_token: options
                .get("tokenauth")
                .is_some_and(|value| value.expose().eq_ignore_ascii_case(b"true")),
        })
    })
}
