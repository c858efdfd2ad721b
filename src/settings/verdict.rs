//! Whether a node starts with a config. The start, `config check`, `inspect --takeover` and `migrate check`
//! all call [`of`], each with the layers that it can see.
//!
//! Invariant: what is rejected for [`Host::Other`] is also rejected on the node's own host.

use mechanisms::{Environment, Registry};
use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::error::ConfigError;
use metadata::config::listener::SecurityProtocol;
use metadata::config::sasl::SaslConfig;
use metadata::config::static_config::{Notices, StaticConfig, UnsupportedConfig};
use metadata::config::unsupported::Unsupported;
use security::jaas;

/// Where the node's files and secrets are.
#[derive(Clone, Copy)]
pub enum Host<'a> {
    /// With the listeners of the admin server that use TLS.
    This(&'a [shards::HttpsListener]),
    /// The JAAS entries, the key stores and the remote store's settings are assumed to be usable.
    Other,
}

/// The dynamic broker configs that apply to a node.
#[derive(Clone, Copy)]
pub struct Dynamic<'a> {
    pub cluster: &'a Props,
    pub broker: &'a Props,
}

pub struct Verdict {
    /// The static keys with a value that stops the start.
    pub rejected: Vec<UnsupportedConfig>,
    /// The config with its JAAS file, or why its SASL, TLS or remote store is unusable.
    pub secured: Result<StaticConfig, String>,
    /// The dynamic configs that cannot be honoured. A running node finds the same in its `Layers`.
    pub dynamic: Vec<Unsupported>,
    /// Why a dynamic config that is valid by itself is ignored.
    pub conflict: Option<ConfigError>,
}

/// Stands in for JAAS entries that are on another host.
const ANY_LOGIN: &str = "KafkaServer {
    org.apache.kafka.common.security.plain.PlainLoginModule required;
    org.apache.kafka.common.security.scram.ScramLoginModule required;
    org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
    com.sun.security.auth.module.Krb5LoginModule required;
};";

pub fn of(config: &StaticConfig, notices: &Notices, dynamic: Option<Dynamic<'_>>, host: Host<'_>) -> Verdict {
    let layers = dynamic.map(|it| Layers::resolve(config, it.cluster, it.broker));
    let (dynamic, conflict) = layers.map_or_default(|it| (it.unsupported, it.ignored));
    let secured = match host {
        Host::This(https) => secure(config, https),
        Host::Other => check_without_files(config).map(|()| config.clone()),
    };
    Verdict { rejected: notices.unsupported.clone(), secured, dynamic, conflict }
}

fn secure(config: &StaticConfig, https: &[shards::HttpsListener]) -> Result<StaticConfig, String> {
    let mut config = config.clone();
    // As in Java, the file must be readable only if a listener has no JAAS entry of its own.
    let (jaas, unreadable) =
        client::jaas_file().map_or_else(|cause| (None, Some(cause)), |file| (file, None));
    config.jaas = jaas.map(Into::into);
    super::sasl::check(&config).map_err(|cause| match unreadable {
        Some(unreadable) => format!("{unreadable}; without it: {cause}"),
        None => cause,
    })?;
    shards::Stores::check(&config, https)?;
    objects::Config::read(&config)?;
    Ok(config)
}

/// The checks of [`secure`], as far as they need neither a file nor a secret.
fn check_without_files(config: &StaticConfig) -> Result<(), String> {
    let props = config.originals();
    let logins = jaas::File::parse("", ANY_LOGIN, &Props::new()).ok();
    let sasl = SaslConfig::read(props, &config.node, logins.as_ref())?;
    let without_stores =
        |key: &str| props.get(key).filter(|_| !key.ends_with(".location")).map(String::as_str);
    for listener in &config.node.listeners {
        if matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl) {
            let has_sasl = listener.protocol.has_sasl();
            tls::Context::load(&tls::Settings::of_listener(&without_stores, &listener.name, has_sasl)?)?;
        }
    }
    objects::Config::check_class(config)?;
    let registry = Registry::new(Environment::of_process(), |_, _| ());
    for (name, listener) in &sasl.listeners {
        for spec in &listener.external {
            registry
                .check_server_claims(spec)
                .map_err(|cause| format!("{} of listener {name}: {cause}", spec.mechanism))?;
        }
    }
    Ok(())
}
