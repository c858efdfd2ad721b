//! The `corelog.console.*` settings, and the choice of the listener through which the console reaches the
//! cluster.
//!
//! Invariant: where any broker listener authenticates its clients, the console uses a listener without
//! authentication only if `corelog.console.listener.name` names it. A plaintext inter-broker listener often
//! makes `User:ANONYMOUS` a super user.

use crate::access::Home;
use metadata::config::error::ConfigError;
use metadata::config::listener::{Endpoint, SecurityProtocol};
use metadata::config::sasl::SaslConfig;
use metadata::config::static_config::StaticConfig;
use schema_registry::SchemaRegistry;
use security::sasl::Mechanism;
use security::sasl::classes::STRIMZI_PLAIN_VALIDATOR;
use security::sasl::client::Method;

pub const ENABLE: &str = "corelog.console.enable";
pub const CHANGES: &str = "corelog.console.changes";
pub const REMOTE: &str = "corelog.console.remote";
pub const HOSTS: &str = "corelog.console.hosts";
pub const LISTENER: &str = "corelog.console.listener.name";
const SCHEMA_REGISTRY_PREFIX: &str = "corelog.console.schema.registry.";

#[derive(Clone, Debug, Default)]
pub struct Config {
    pub allows_changes: bool,
    pub allows_remote: bool,
    /// Whether records are served without a sign-in. A plain proxy on this host looks like a local browser.
    pub(crate) allows_records: bool,
    pub mode: Mode,
    /// The configured host names, and those that the node advertises.
    pub(crate) hosts: Vec<String>,
    pub(crate) has_authorizer: bool,
    pub(crate) home: Home,
}

/// How the console authenticates to the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Mode {
    /// As `User:ANONYMOUS`, like any client of the listener.
    Open(Listener),
    /// As the user who signs in with one of these mechanisms, or with a client certificate if the listener
    /// has no SASL.
    SignIn(Listener, Vec<Mechanism>),
    /// The console cannot authenticate, for this reason.
    Unsupported(String),
    /// The node has no broker listener.
    #[default]
    Controller,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Listener {
    pub name: String,
    pub protocol: SecurityProtocol,
    /// The listener's `ssl.endpoint.identification.algorithm`, which also holds for the node's own
    /// connections to it.
    pub(crate) identification: Option<String>,
}

impl Config {
    /// `None` if the console is off. `admin_host` is the host of `corelog.admin.listener`.
    pub fn read(config: &StaticConfig, admin_host: &str) -> Result<Option<Self>, ConfigError> {
        let get = |key: &str| config.originals().get(key).map(|text| text.trim());
        let flag = |key: &str, default: bool| {
            let invalid = |text| ConfigError::invalid_value(key, text, "Must be true or false");
            get(key).map_or(Ok(default), |text| text.to_ascii_lowercase().parse().map_err(|_| invalid(text)))
        };
        let listed = get(HOSTS).unwrap_or_default();
        if !listed.chars().all(|c| c.is_ascii_alphanumeric() || "-._, ".contains(c)) {
            let why = "Must be host names without a scheme, a port or a wildcard, separated by commas";
            return Err(ConfigError::invalid_value(HOSTS, listed, why));
        }
        let node = &config.node;
        let advertised = node.advertised_broker.iter().chain(&node.advertised_controller);
        let hosts = listed
            .split([',', ' '])
            .chain(advertised.filter_map(|it| it.host.as_deref()))
            .chain([admin_host]);
        let (mode, bootstrap) = choose(config, get(LISTENER).filter(|name| !name.is_empty()))?;
        let data_dir = node.log_dirs.first().map_or_default(Into::into);
        let schema_registry =
            SchemaRegistry::configure(SCHEMA_REGISTRY_PREFIX, &get).map_err(ConfigError::invalid_config)?;
        let has_oauth_over_plain =
            matches!(&mode, Mode::SignIn(listener, _) if has_oauth_over_plain(config, listener));
        // The node does not start if these cannot be read.
        let jaas = client::jaas_file().ok().flatten();
        let sasl = SaslConfig::read(config.originals(), node, jaas.as_ref()).unwrap_or_default();
        let enabled = sasl.listeners.iter().flat_map(|(_, listener)| &listener.enabled);
        let scram_users =
            sasl.inter_broker.iter().chain(&sasl.controller).filter_map(|method| match method {
                Method::Password(login) if login.mechanism != Mechanism::Plain => Some(login.user.clone()),
                _ => None,
            });
        let console = Self {
            allows_changes: flag(CHANGES, false)?,
            allows_remote: flag(REMOTE, false)?,
            allows_records: flag(ENABLE, false)? || flag(CHANGES, false)? || flag(REMOTE, false)?,
            mode,
            hosts: hosts.filter(|host| !host.is_empty()).map(str::to_owned).collect(),
            has_authorizer: config.authorizer.is_some(),
            home: Home {
                node_id: node.id,
                bootstrap,
                has_oauth_over_plain,
                data_dir,
                mechanisms: enabled.map(|it| it.mechanism.name()).collect(),
                scram_users: scram_users.collect(),
                schema_registry,
            },
        };
        Ok(flag(ENABLE, true)?.then_some(console))
    }

    /// Whether users sign in with Kafka credentials.
    #[must_use]
    pub fn has_sign_in(&self) -> bool {
        matches!(self.mode, Mode::SignIn(..))
    }

    pub(crate) fn has_host(&self, host: &str) -> bool {
        self.hosts.iter().any(|known| known.eq_ignore_ascii_case(host))
    }
}

/// The mode, and the address to connect to.
fn choose(config: &StaticConfig, named: Option<&str>) -> Result<(Mode, String), ConfigError> {
    let node = &config.node;
    if !node.is_broker {
        return Ok((Mode::Controller, String::new()));
    }
    let is_named = |it: &Endpoint| named.is_none_or(|name| name.eq_ignore_ascii_case(&it.name));
    let listeners = node.listeners.iter().filter(|it| !node.is_controller_listener(&it.name) && is_named(it));
    let preference = |(mode, endpoint): &(Mode, &Endpoint)| {
        let is_inter_broker = endpoint.name == node.inter_broker_listener;
        match mode {
            // The inter-broker listener may know only the brokers' passwords.
            Mode::SignIn(..) if endpoint.protocol.has_sasl() => (0, is_inter_broker),
            Mode::SignIn(..) => (1, is_inter_broker),
            Mode::Unsupported(_) | Mode::Controller => (2, is_inter_broker),
            // The inter-broker listener's advertised addresses are certain to be reachable from here, also in
            // a container.
            Mode::Open(_) => (3, !is_inter_broker),
        }
    };
    let chosen = listeners.map(|endpoint| (mode_of(config, endpoint), endpoint)).min_by_key(preference);
    let unknown = || {
        ConfigError::invalid_value(
            LISTENER,
            named.unwrap_or_default(),
            "Must name a broker listener in listeners",
        )
    };
    chosen.map(|(mode, endpoint)| (mode, address_of(config, endpoint))).ok_or_else(unknown)
}

fn mode_of(config: &StaticConfig, endpoint: &Endpoint) -> Mode {
    let name = &endpoint.name;
    let protocol = endpoint.protocol;
    let get = |key: &str| config.originals().get(key).map(|text| text.trim());
    let prefixed = |key: &str| get(&format!("listener.name.{}.{key}", name.to_lowercase()));
    let setting = |key: &str| prefixed(key).or(get(key));
    // On a SASL listener, only the listener-prefixed `ssl.client.auth` applies (KIP-684).
    let client_auth =
        if protocol.has_sasl() { prefixed("ssl.client.auth") } else { setting("ssl.client.auth") };
    let client_auth = client_auth.filter(|_| protocol.has_tls()).unwrap_or("none").to_ascii_lowercase();
    let identification = setting("ssl.endpoint.identification.algorithm").map(str::to_owned);
    let listener = Listener { name: name.clone(), protocol, identification };
    let unsupported = |what: &str| {
        Mode::Unsupported(format!(
            "Listener {name} {what}, so the console cannot sign a user in. Add a listener with PLAIN, SCRAM, \
             OAUTHBEARER or SSL with ssl.client.auth=required, or name another listener in {LISTENER}."
        ))
    };
    match (protocol.has_sasl(), client_auth.as_str()) {
        (false, "none") => return Mode::Open(listener),
        (false, "required") => return Mode::SignIn(listener, Vec::new()),
        // A broker that does not know the certificate's CA would authorize the user as `User:ANONYMOUS`.
        (false, _) => return unsupported("requests a client certificate without requiring one"),
        (true, "required") => return unsupported("needs both SASL and a client certificate"),
        (true, _) => {}
    }
    let enabled = setting("sasl.enabled.mechanisms").unwrap_or_default().split(',').map(str::trim);
    let mechanisms: Vec<_> =
        enabled.filter_map(Mechanism::by_name).filter(|it| *it != Mechanism::Gssapi).collect();
    if mechanisms.is_empty() {
        unsupported("needs a Kerberos ticket")
    } else {
        Mode::SignIn(listener, mechanisms)
    }
}

fn has_oauth_over_plain(config: &StaticConfig, listener: &Listener) -> bool {
    let prefix = format!("listener.name.{}.", listener.name.to_lowercase());
    let applies = |key: &str| key.starts_with(&prefix) || !key.starts_with("listener.name.");
    config.originals().iter().any(|(key, class)| class.trim() == STRIMZI_PLAIN_VALIDATOR && applies(key))
}

/// The address that the listener is bound to; with TLS the advertised one, which its certificate is for.
fn address_of(config: &StaticConfig, bound: &Endpoint) -> String {
    let mut advertised = config.node.advertised_broker.iter().filter(|it| it.host.is_some());
    let endpoint = advertised.find(|it| it.name == bound.name && it.protocol.has_tls()).unwrap_or(bound);
    match endpoint.host.as_deref() {
        None | Some("" | "0.0.0.0") => format!("127.0.0.1:{}", endpoint.port),
        Some("::") => format!("[::1]:{}", endpoint.port),
        Some(host) if host.contains(':') => format!("[{host}]:{}", endpoint.port),
        Some(host) => format!("{host}:{}", endpoint.port),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A broker with the listeners INTERNAL, for brokers, and CLIENT.
    fn read([internal, client]: [&str; 2], more: &str) -> Result<Option<Config>, ConfigError> {
        let text = format!(
            "node.id=1 process.roles=broker controller.quorum.voters=2@controller:9093 controller.listener.names=CONTROLLER \
             listeners=CLIENT://:9092,INTERNAL://:9091 advertised.listeners=CLIENT://outer:19092,INTERNAL://inner:9091 \
             listener.security.protocol.map=INTERNAL:{internal},CLIENT:{client},CONTROLLER:PLAINTEXT \
             inter.broker.listener.name=INTERNAL {more}"
        );
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        let props = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        Config::read(&StaticConfig::load(props).unwrap().0, "localhost")
    }

    #[test]
    fn authenticated_listener_is_preferred_unless_another_is_configured() {
        let scram = "sasl.enabled.mechanisms=GSSAPI,SCRAM-SHA-512";
        for (protocols, more, expected) in [
            (["PLAINTEXT", "PLAINTEXT"], "ssl.client.auth=required", "open 127.0.0.1:9091"),
            (["SSL", "SSL"], "", "open inner:9091"),
            (["PLAINTEXT", "SASL_PLAINTEXT"], scram, "[Scram(Sha512)] 127.0.0.1:9092"),
            (["SASL_SSL", "SASL_SSL"], scram, "[Scram(Sha512)] outer:19092"),
            (
                ["SSL", "SASL_SSL"],
                "sasl.enabled.mechanisms=PLAIN ssl.client.auth=required",
                "[Plain] outer:19092",
            ),
            (["PLAINTEXT", "SASL_PLAINTEXT"], "", "Listener CLIENT needs a Kerberos ticket"),
            (["PLAINTEXT", "SSL"], "ssl.client.auth=required", "[] outer:19092"),
            (
                ["SASL_SSL", "SSL"],
                "sasl.enabled.mechanisms=GSSAPI,PLAIN ssl.client.auth=required",
                "[Plain] inner:9091",
            ),
            (
                ["PLAINTEXT", "SASL_SSL"],
                "listener.name.client.ssl.client.auth=required",
                "Listener CLIENT needs both",
            ),
            (["PLAINTEXT", "SSL"], "ssl.client.auth=requested", "Listener CLIENT requests a client"),
            (["PLAINTEXT", "SASL_SSL"], "corelog.console.listener.name=internal", "open 127.0.0.1:9091"),
        ] {
            let config = read(protocols, more).unwrap().unwrap();
            let found = match config.mode {
                Mode::Open(_) => format!("open {}", config.home.bootstrap),
                Mode::SignIn(_, mechanisms) => format!("{mechanisms:?} {}", config.home.bootstrap),
                Mode::Unsupported(why) => why,
                Mode::Controller => unreachable!(),
            };
            assert!(found.starts_with(expected), "{protocols:?} {more}: {found}");
        }
    }

    #[test]
    fn the_name_of_a_sign_in_is_not_the_principal_with_oauth_over_plain() {
        let principal = |listener: &str, mechanism: Mechanism| {
            let more = format!(
                "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256 \
                 listener.name.{listener}.plain.sasl.server.callback.handler.class={STRIMZI_PLAIN_VALIDATOR}"
            );
            let home = read(["PLAINTEXT", "SASL_PLAINTEXT"], &more).unwrap().unwrap().home;
            let form =
                serde_json::json!({"mechanism": mechanism.name(), "username": "alice", "password": "a"});
            let (name, mut props) = crate::login::credentials(&form, &[mechanism]).unwrap();
            props.insert("security.protocol".into(), "SASL_PLAINTEXT".into());
            crate::access::User::new(Some(name), &home, props).unwrap().principal
        };
        let scram = Mechanism::by_name("SCRAM-SHA-256").unwrap();
        assert_eq!(principal("client", Mechanism::Plain), None);
        assert_eq!(principal("client", scram).unwrap(), "User:alice");
        assert_eq!(principal("internal", Mechanism::Plain).unwrap(), "User:alice");
    }

    #[test]
    fn the_defaults_allow_neither_changes_nor_remote_clients() {
        let config = read(["PLAINTEXT"; 2], "").unwrap().unwrap();
        assert!(!config.allows_changes && !config.allows_remote && config.has_host("outer"));
        assert!(read(["PLAINTEXT"; 2], "corelog.console.enable=FALSE").unwrap().is_none());
    }

    #[test]
    fn records_need_one_of_three_settings() {
        let allows = |setting: &str| read(["PLAINTEXT"; 2], setting).unwrap().unwrap().allows_records;
        for key in [ENABLE, CHANGES, REMOTE] {
            assert!(allows(&format!("{key}=TRUE")), "{key}");
        }
        assert!(!allows("") && !allows(&format!("{CHANGES}=false {REMOTE}=false {HOSTS}=kafka")));
    }

    #[test]
    fn schema_registry_is_configured_without_showing_its_password() {
        let read = |url: &str| read(["PLAINTEXT"; 2], &format!("{SCHEMA_REGISTRY_PREFIX}url={url}"));
        let config = read("http://user:hunter2@127.0.0.1:1").unwrap().unwrap();
        assert!(config.home.schema_registry.is_some() && !format!("{config:?}").contains("hunter2"));
        let error = read("user:hunter2@127.0.0.1:1").unwrap_err().message;
        assert!(error.contains("corelog.console.schema.registry.url") && !error.contains("hunter2"));
    }

    #[test]
    fn a_malformed_setting_is_rejected() {
        for setting in ["remote=yes", "changes=", "hosts=*", "hosts=https://a", "listener.name=CONTROLLER"] {
            assert!(read(["PLAINTEXT"; 2], &format!("corelog.console.{setting}")).is_err(), "{setting}");
        }
    }
}
