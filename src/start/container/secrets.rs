//! Key stores and SASL users: `/etc/kafka/secrets` as in Apache's and Confluent's images, and Bitnami's
//! `certs` directory and user variables.
//!
//! Invariants: there is no default user or password. Errors name variables and files, never their contents.

use super::Draft;
use super::files::read;
use crate::log::Level;
use security::sasl::Mechanism;
use std::collections::{BTreeMap, BTreeSet};

const SECRETS_DIR: &str = "/etc/kafka/secrets";
/// Variables that name a file in [`SECRETS_DIR`], and the key that gets its path or, for a password, its
/// contents.
const SECRET_FILES: [(&str, &str); 5] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];
const USER_VARIABLES: [&str; 6] = [
    "KAFKA_CLIENT_USERS",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_CONTROLLER_PASSWORD",
];
const CERTIFICATE_PASSWORD: &str = "KAFKA_CERTIFICATE_PASSWORD";
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// The variables that this module reads, kept until the listeners are known.
pub struct Variables {
    values: BTreeMap<String, String>,
    used: BTreeSet<String>,
}

/// A name and a password.
type User = (String, String);

impl Variables {
    pub fn take(draft: &mut Draft) -> Variables {
        let mut values = BTreeMap::new();
        let is_own = |name: &&String| name.starts_with("KAFKA_TLS_") || is_variable(name);
        for name in draft.variables.keys().filter(is_own).cloned().collect::<Vec<_>>() {
            values.extend(draft.take(&name).map(|value| (name, value)));
        }
        Variables { values, used: BTreeSet::new() }
    }

    pub fn apply(mut self, draft: &mut Draft) -> Result<(), String> {
        let protocols = draft.protocols();
        if protocols.values().any(|protocol| protocol.ends_with("SSL")) {
            self.add_secret_files(draft)?;
            if draft.is_bitnami {
                self.add_bitnami_stores(draft, &protocols)?;
            }
        }
        let has_users = USER_VARIABLES.iter().any(|name| self.values.contains_key(*name));
        for (listener, _) in protocols.iter().filter(|(_, protocol)| protocol.starts_with("SASL")) {
            if draft.is_bitnami || has_users {
                draft.set_default(MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
            }
            if has_users {
                self.add_users(draft, listener)?;
            }
        }
        // The brokers may have SASL although the controller listener has none.
        if has_users && draft.get(MECHANISMS).is_some_and(|all| all.contains("SCRAM-")) {
            self.add_scram_users(draft, Vec::new(), Vec::new())?;
        }
        for name in self.values.keys().filter(|name| !self.used.contains(*name)) {
            let hint = "no listener with TLS or SASL needs it, or a config key takes its place";
            draft.note_no_effect(Level::Warn, name, hint);
        }
        Ok(())
    }

    fn get(&mut self, name: &str) -> Option<String> {
        self.used.insert(name.to_owned());
        self.values.get(name).cloned()
    }

    fn add_secret_files(&mut self, draft: &mut Draft) -> Result<(), String> {
        // Apache's and Confluent's images read these variables only if an advertised listener contains
        // `SSL://`. The variables then override the config keys.
        let replaces = draft.get("advertised.listeners").is_some_and(|all| all.contains("SSL://"));
        for (name, key) in SECRET_FILES {
            if !replaces && draft.get(key).is_some() {
                continue;
            }
            let Some(file) = self.get(name) else { continue };
            let path = draft.path(SECRETS_DIR).join(file.trim_start_matches('/'));
            let value = if key.ends_with(".password") {
                // The file name is left out, because the password itself is often given by mistake.
                let text = std::fs::read_to_string(&path);
                let text =
                    text.map_err(|error| format!("{name} must name a file in {SECRETS_DIR}: {error}"))?;
                text.trim_end_matches(['\r', '\n']).to_owned()
            } else {
                path.display().to_string()
            };
            draft.props.insert(key.to_owned(), value);
        }
        Ok(())
    }

    fn add_bitnami_stores(
        &mut self,
        draft: &mut Draft,
        protocols: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        draft.set_default("ssl.client.auth", self.get("KAFKA_TLS_CLIENT_AUTH").unwrap_or("required".into()));
        for listener in protocols.keys() {
            if let Some(value) = self.get(&format!("KAFKA_TLS_{listener}_CLIENT_AUTH")) {
                draft.set_default(
                    &format!("listener.name.{}.ssl.client.auth", listener.to_lowercase()),
                    value,
                );
            }
        }
        let is_pem = self.get("KAFKA_TLS_TYPE").is_some_and(|kind| kind.eq_ignore_ascii_case("PEM"));
        let find = |name: &str| draft.bitnami_file(&format!("certs/kafka.{name}"));
        let shown = |path: std::path::PathBuf| path.display().to_string();
        let mut found = Vec::new();
        if draft.get("ssl.keystore.location").or(draft.get("ssl.keystore.key")).is_none() {
            if !is_pem {
                found.extend(find("keystore.jks").map(|path| ("ssl.keystore.location", shown(path))));
            } else if let (Some(key), Some(chain)) = (find("keystore.key"), find("keystore.pem")) {
                found.push(("ssl.keystore.key", read("KAFKA_TLS_TYPE", &key)?));
                found.push(("ssl.keystore.certificate.chain", read("KAFKA_TLS_TYPE", &chain)?));
            }
        }
        if draft.get("ssl.truststore.location").or(draft.get("ssl.truststore.certificates")).is_none() {
            let mounted = find(if is_pem { "truststore.pem" } else { "truststore.jks" }).map(shown);
            let path = self.get("KAFKA_TLS_TRUSTSTORE_FILE").or(mounted);
            found.extend(path.map(|path| ("ssl.truststore.location", path)));
        }
        if let Some(password) = self.get(CERTIFICATE_PASSWORD) {
            let keys = ["ssl.key.password", "ssl.keystore.password", "ssl.truststore.password"];
            found
                .extend(keys.into_iter().take(if is_pem { 1 } else { 3 }).map(|key| (key, password.clone())));
        }
        if is_pem {
            found.extend(["ssl.keystore.type", "ssl.truststore.type"].map(|key| (key, "PEM".to_owned())));
        }
        found.into_iter().for_each(|(key, value)| draft.set_default(key, value));
        Ok(())
    }

    /// Writes the JAAS entries of one listener, and lists its SCRAM users for formatting.
    fn add_users(&mut self, draft: &mut Draft, listener: &str) -> Result<(), String> {
        let has_jaas_file = has_jaas_section(draft, listener);
        let prefix = format!("listener.name.{}", listener.to_lowercase());
        let is_listener = |name: &str| name.eq_ignore_ascii_case(listener);
        let is_controller = draft.list("controller.listener.names").iter().any(|name| is_listener(name));
        let inter_broker =
            draft.get("inter.broker.listener.name").or(draft.get("security.inter.broker.protocol"));
        let role = if is_controller {
            Some(("KAFKA_CONTROLLER", "controller_user", "sasl.mechanism.controller.protocol"))
        } else {
            let role = ("KAFKA_INTER_BROKER", "user", "sasl.mechanism.inter.broker.protocol");
            inter_broker.is_some_and(is_listener).then_some(role)
        };
        let own_key = format!("{prefix}.{MECHANISMS}");
        let enabled =
            |draft: &Draft| draft.list(if draft.get(&own_key).is_some() { &own_key } else { MECHANISMS });
        let mut node = None;
        if let Some((variable, default_name, mechanism_key)) = role {
            let first = enabled(draft).into_iter().next().unwrap_or_default();
            draft.set_default(mechanism_key, first);
            let mechanism = draft.get(mechanism_key).unwrap_or_default().to_owned();
            let has_entry =
                draft.get(&format!("{prefix}.{}.sasl.jaas.config", mechanism.to_lowercase())).is_some();
            if is_controller {
                draft.set_default(&own_key, mechanism);
            }
            node = self.node_user(variable, default_name);
            if node.is_none() && !has_entry && !has_jaas_file {
                return Err(format!(
                    "{variable}_PASSWORD is needed for listener {listener}; there is no default password"
                ));
            }
        }
        let clients = self.clients()?;
        let users: Vec<User> = clients.iter().filter(|_| !is_controller).chain(&node).cloned().collect();
        for name in enabled(draft) {
            let login =
                node.iter().map(|(name, password)| option("username", name) + &option("password", password));
            let mut options: String = login.collect();
            let module = match Mechanism::by_name(&name) {
                Some(Mechanism::Plain) => {
                    options.extend(
                        users.iter().map(|(name, password)| option(&format!("user_{name}"), password)),
                    );
                    "plain.PlainLoginModule"
                }
                Some(Mechanism::Scram(_)) => "scram.ScramLoginModule",
                _ => continue,
            };
            if !has_jaas_file {
                let entry = format!("org.apache.kafka.common.security.{module} required{options};");
                draft.set_default(&format!("{prefix}.{}.sasl.jaas.config", name.to_lowercase()), entry);
            }
        }
        let mechanisms = enabled(draft);
        self.add_scram_users(draft, mechanisms, users)
    }

    fn add_scram_users(
        &mut self,
        draft: &mut Draft,
        mut mechanisms: Vec<String>,
        mut users: Vec<User>,
    ) -> Result<(), String> {
        // Only controllers store SCRAM credentials when formatting, so a dedicated controller also stores the
        // credentials for the brokers' listeners.
        if draft.get("process.roles") == Some("controller") {
            mechanisms.extend(draft.list(MECHANISMS));
            users.extend(self.clients()?);
            users.extend(self.node_user("KAFKA_INTER_BROKER", "user"));
        }
        for mechanism in mechanisms.iter().filter(|name| name.starts_with("SCRAM-")) {
            for (name, password) in &users {
                let known =
                    draft.format.scram_users.insert((mechanism.clone(), name.clone()), password.clone());
                if known.is_some_and(|known| known != *password) {
                    return Err(format!("the variables give SCRAM user {name} two different passwords"));
                }
            }
        }
        Ok(())
    }

    fn node_user(&mut self, variable: &str, default_name: &str) -> Option<User> {
        let name = self.get(&format!("{variable}_USER")).unwrap_or_else(|| default_name.to_owned());
        Some((name, self.get(&format!("{variable}_PASSWORD"))?))
    }

    fn clients(&mut self) -> Result<Vec<User>, String> {
        let [names, passwords] = ["KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"].map(|variable| {
            let text = self.get(variable).unwrap_or_default();
            let items = text.split([',', ';', ' ', '\r', '\n']).filter(|item| !item.is_empty());
            items.map(str::to_owned).collect::<Vec<_>>()
        });
        if names.len() != passwords.len() {
            return Err(
                "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS must list equally many items".to_owned()
            );
        }
        Ok(names.into_iter().zip(passwords).collect())
    }
}

/// Whether this module reads the variable.
pub fn is_variable(name: &str) -> bool {
    USER_VARIABLES.contains(&name)
        || [CERTIFICATE_PASSWORD, "KAFKA_TLS_TYPE", "KAFKA_TLS_TRUSTSTORE_FILE"].contains(&name)
        || (name.starts_with("KAFKA_TLS_") && name.ends_with("_CLIENT_AUTH"))
        || SECRET_FILES.iter().any(|(own, _)| *own == name)
}

pub fn is_node_password(name: &str) -> bool {
    USER_VARIABLES.contains(&name) && name.ends_with("_PASSWORD")
}

/// Whether the JAAS file of `KAFKA_OPTS` configures the listener. An existing but unreadable file counts, so
/// that startup reports it.
fn has_jaas_section(draft: &Draft, listener: &str) -> bool {
    let properties =
        security::jaas::system_properties(draft.variables.get("KAFKA_OPTS").map_or("", String::as_str));
    let Some(location) = properties.get("java.security.auth.login.config") else { return false };
    let path = draft.dir.join(location.trim_start_matches('=').trim_start_matches("file:"));
    let sections = ["KafkaServer".to_owned(), format!("{}.KafkaServer", listener.to_lowercase())];
    match std::fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes)
            .split(|c: char| !c.is_alphanumeric() && !"._-".contains(c))
            .any(|word| sections.iter().any(|section| section == word)),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

/// One option of a JAAS entry, with the space before it.
fn option(key: &str, value: &str) -> String {
    let quoted = |text: &str| {
        text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
    };
    format!(" \"{}\"=\"{}\"", quoted(key), quoted(value))
}
