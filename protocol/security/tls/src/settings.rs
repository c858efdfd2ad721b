//! The `ssl.*` keys of a listener or a client. On a node, `listener.name.NAME.KEY` overrides `KEY`, key by
//! key.

use std::path::Path;

use security::secret::Secret;

use crate::jvm;

/// The files with certificate revocation lists, separated by commas.
pub const CRL_LOCATION: &str = "corelog.ssl.crl.location";

/// `ssl.client.auth`, from the weakest to the strictest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ClientAuth {
    None,
    Requested,
    Required,
}

/// TLS settings that have been validated against each other. No file has been read yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Settings {
    pub(crate) key_store: Option<Store>,
    pub(crate) key_password: Option<Secret>,
    pub(crate) trust_store: Option<Store>,
    /// `javax.net.ssl.trustStore`, which applies if `trust_store` is unset. If both are unset, the public
    /// root CAs are trusted.
    pub(crate) jvm_trust_store: Option<Store>,
    pub(crate) crl_files: Vec<Store>,
    pub(crate) client_auth: ClientAuth,
    pub(crate) checks_host_name: bool,
    pub(crate) protocols: Vec<String>,
    /// `ssl.cipher.suites`; empty enables all supported suites.
    pub(crate) cipher_suites: Vec<String>,
    /// `ssl.principal.mapping.rules`. Always `DEFAULT` with SASL, where the principal does not come from the
    /// certificate.
    pub(crate) mapping_rules: String,
    pub(crate) allows_dn_changes: bool,
    pub(crate) allows_san_changes: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Store {
    /// The config key that names this store, for error messages.
    pub key: String,
    pub source: Source,
    pub password: Option<Secret>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    File(String),
    Pem(Secret),
}

/// Finds the value of a key.
pub type Get<'a> = &'a dyn Fn(&str) -> Option<&'a str>;

impl Settings {
    pub fn of_client(get: Get<'_>) -> Result<Self, String> {
        Keys { get, prefix: String::new() }.read(ClientAuth::None)
    }

    /// Reads a listener's TLS settings, which the node also uses to connect to the same listener on other
    /// nodes. A SASL_SSL listener requests client certificates only if `ssl.client.auth` is set with the
    /// listener's prefix.
    pub fn of_listener(get: Get<'_>, listener: &str, has_sasl: bool) -> Result<Self, String> {
        let keys = Keys { get, prefix: format!("listener.name.{}.", listener.to_lowercase()) };
        let found =
            keys.find("ssl.client.auth").filter(|(key, _)| !has_sasl || key.starts_with(&keys.prefix));
        let client_auth = match found.map(|(key, value)| (key, value.to_lowercase())) {
            None => ClientAuth::None,
            Some((key, value)) => match &*value {
                "none" => ClientAuth::None,
                "requested" => ClientAuth::Requested,
                "required" => ClientAuth::Required,
                _ => return Err(format!("{key} must be required, requested or none")),
            },
        };
        let settings = keys.read(client_auth)?;
        Ok(if has_sasl { Self { mapping_rules: "DEFAULT".into(), ..settings } } else { settings })
    }

    /// Returns these settings with the stores of `new`. Only the stores can change while a listener is open.
    #[must_use]
    pub fn with_stores_of(&self, new: Self) -> Self {
        let Self { key_store, key_password, trust_store, crl_files, .. } = new;
        Self { key_store, key_password, trust_store, crl_files, ..self.clone() }
    }

    /// Whether a client that `other` accepts may be rejected under these settings, or get a different
    /// principal.
    #[must_use]
    pub fn may_be_stricter_than(&self, other: &Self) -> bool {
        let sources = |it: &Self| {
            Vec::from_iter(it.trust_store.iter().chain(&it.crl_files).map(|it| it.source.clone()))
        };
        let differs = sources(self) != sources(other) || self.mapping_rules != other.mapping_rules;
        self.client_auth > other.client_auth || (other.client_auth != ClientAuth::None && differs)
    }

    /// Whether a client certificate of any public CA, or of the JVM's trust store, authenticates a user.
    #[must_use]
    pub fn trusts_public_clients(&self) -> bool {
        self.client_auth != ClientAuth::None && self.trust_store.is_none()
    }

    #[must_use]
    pub fn without_client_auth(self) -> Self {
        Self { client_auth: ClientAuth::None, ..self }
    }

    /// The files that the stores are read from.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let trust_store = self.trust_store.as_ref().or(self.jvm_trust_store.as_ref());
        self.key_store.iter().chain(trust_store).chain(&self.crl_files).filter_map(Store::path)
    }
}

impl Store {
    pub fn path(&self) -> Option<&Path> {
        match &self.source {
            Source::File(path) => Some(Path::new(path)),
            Source::Pem(_) => None,
        }
    }
}

struct Keys<'a> {
    get: Get<'a>,
    prefix: String,
}

impl<'a> Keys<'a> {
    /// Returns the form of `key` that takes precedence (with or without the listener prefix), and its value.
    fn find(&self, key: &str) -> Option<(String, &'a str)> {
        let keys = [format!("{}{key}", self.prefix), key.to_owned()];
        keys.into_iter().find_map(|key| (self.get)(&key).map(|value| (key, value.trim())))
    }

    fn find_set(&self, key: &str) -> Option<(String, &'a str)> {
        self.find(key).filter(|(_, value)| !value.is_empty())
    }

    fn secret(&self, key: &str) -> Option<Secret> {
        self.find(key).map(|(_, value)| Secret::new(value))
    }

    fn is_true(&self, key: &str) -> bool {
        self.find(key).is_some_and(|(_, value)| value.eq_ignore_ascii_case("true"))
    }

    fn list(&self, key: &str) -> Vec<String> {
        let items = self.find(key).map_or("", |(_, value)| value).split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    fn read(&self, client_auth: ClientAuth) -> Result<Settings, String> {
        // Only known implementations are accepted, because a custom SSL engine or trust manager may reject
        // peers that the trust store alone accepts.
        let known: [(&str, &[&str]); 4] = [
            ("ssl.engine.factory.class", &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]),
            ("ssl.trustmanager.algorithm", &["PKIX", "SunPKIX", "SunX509", "X509", "X.509"]),
            ("ssl.keymanager.algorithm", &["SunX509", "NewSunX509", "PKIX"]),
            ("ssl.endpoint.identification.algorithm", &["https", "ldaps"]),
        ];
        let types =
            ["ssl.keystore.type", "ssl.truststore.type"].map(|key| (key, &["JKS", "PKCS12", "PEM"][..]));
        for (key, values) in known.into_iter().chain(types) {
            if let Some((key, value)) = self.find_set(key)
                && !values.iter().any(|known| known.eq_ignore_ascii_case(value))
            {
                return Err(format!("{key}: {value} is not supported; Corelog has {}", values.join(", ")));
            }
        }
        let inline_key =
            match (self.find_set("ssl.keystore.key"), self.find_set("ssl.keystore.certificate.chain")) {
                (Some((name, key)), Some((_, chain))) => Some((name, format!("{key}\n{chain}"))),
                (None, None) => None,
                _ => {
                    return Err(
                        "ssl.keystore.key and ssl.keystore.certificate.chain must be set together".into()
                    );
                }
            };
        let inline_trust =
            self.find_set("ssl.truststore.certificates").map(|(key, text)| (key, text.to_owned()));
        let crl_file = |path| Store { key: CRL_LOCATION.into(), source: Source::File(path), password: None };
        Ok(Settings {
            key_store: self.store("ssl.keystore.location", "ssl.keystore.password", inline_key)?,
            key_password: self.secret("ssl.key.password"),
            trust_store: self.store("ssl.truststore.location", "ssl.truststore.password", inline_trust)?,
            jvm_trust_store: jvm::Options::of_process().trust_store(),
            crl_files: self.list(CRL_LOCATION).into_iter().map(crl_file).collect(),
            client_auth,
            checks_host_name: self
                .find("ssl.endpoint.identification.algorithm")
                .is_none_or(|(_, it)| !it.is_empty()),
            protocols: self.list("ssl.enabled.protocols"),
            cipher_suites: self.list("ssl.cipher.suites"),
            mapping_rules: self
                .find("ssl.principal.mapping.rules")
                .map_or("DEFAULT", |(_, rules)| rules)
                .to_owned(),
            allows_dn_changes: self.is_true("ssl.allow.dn.changes"),
            allows_san_changes: self.is_true("ssl.allow.san.changes"),
        })
    }

    fn store(
        &self,
        location: &str,
        password: &str,
        inline: Option<(String, String)>,
    ) -> Result<Option<Store>, String> {
        let (key, source) = match (self.find_set(location), inline) {
            (Some((key, _)), Some((other, _))) => {
                return Err(format!("only one of {key} and {other} may be set"));
            }
            (Some((key, path)), None) => (key, Source::File(path.to_owned())),
            (None, Some((key, text))) => (key, Source::Pem(Secret::new(text))),
            (None, None) => return Ok(None),
        };
        Ok(Some(Store { key, source, password: self.secret(password) }))
    }
}
