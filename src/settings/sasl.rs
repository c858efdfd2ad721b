//! Checks and starts a node's OAUTHBEARER and GSSAPI, so that a keytab or a JWKS that cannot be used fails
//! startup.

use std::sync::Arc;

use mechanisms::{Environment, Registry};
use metadata::config::sasl::SaslConfig;
use metadata::config::static_config::StaticConfig;
use security::sasl::client::Method;
use security::sasl::external::{Mechanisms, Spec};

use crate::log;

/// Validates the OAUTHBEARER and GSSAPI settings, reading only local files.
pub fn check(config: &StaticConfig) -> Result<(), String> {
    prepare(config, |registry, _, spec| registry.check_server(spec), Registry::check_client).map(drop)
}

/// Starts the SASL mechanisms, and fetches the OAUTHBEARER signing keys (JWKS). The node's own tokens are
/// fetched in the background.
pub fn start(config: &mut StaticConfig) -> Result<(), String> {
    config.mechanisms =
        Mechanisms(Some(Arc::new(prepare(config, Registry::start_server, Registry::start_client)?)));
    Ok(())
}

fn prepare(
    config: &StaticConfig,
    prepare_server: fn(&Registry, &str, &Spec) -> Result<(), String>,
    prepare_client: fn(&Registry, &Spec) -> Result<(), String>,
) -> Result<Registry, String> {
    let mut sasl = SaslConfig::read(config.originals(), &config.node, config.jaas.as_deref())?;
    sasl.add_remote_log(config.originals(), config)?;
    let registry = Registry::new(Environment::of_process(), |message, reason| {
        log::warn(message, &[("reason", &reason)])
    });
    for (name, listener) in &sasl.listeners {
        for spec in &listener.external {
            let prepared = prepare_server(&registry, name, spec);
            prepared.map_err(|cause| format!("{} of listener {name}: {cause}", spec.mechanism))?;
        }
    }
    let logins =
        [("brokers", &sasl.inter_broker), ("controllers", &sasl.controller), ("brokers", &sasl.remote_log)];
    for (peers, method) in logins {
        if let Some(Method::External(spec)) = method {
            prepare_client(&registry, spec)
                .map_err(|cause| format!("{} login to {peers}: {cause}", spec.mechanism))?;
        }
    }
    Ok(registry)
}
