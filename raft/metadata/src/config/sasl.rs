//! The SASL settings of a node: what each of its SASL listeners accepts, and how it authenticates to other
//! nodes.
//!
//! The keys are read by `security::sasl::settings`; this file decides which listeners need them.

use std::sync::Arc;

use security::jaas;
use security::sasl::client::Method;
use security::sasl::settings::{Listener, Source};

use super::Props;
use super::listener::{Endpoint, SecurityProtocol, protocol_of};
use super::relations::NodeConfig;
use super::static_config::StaticConfig;

/// A node's SASL settings. The default value rejects every client and has no credentials.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct SaslConfig {
    /// By listener name.
    pub listeners: Vec<(String, Arc<Listener>)>,
    /// The login for the inter-broker listener; `None` if that listener does not use SASL, or its JAAS entry
    /// has no credentials.
    pub inter_broker: Option<Method>,
    /// The login for the first of `controller.listener.names`, which a broker needs although it does not
    /// listen there.
    pub controller: Option<Method>,
    /// The login for reading and writing `__remote_log_metadata`.
    pub remote_log: Option<Method>,
}

impl SaslConfig {
    /// The error names the key and the cause.
    pub fn read(props: &Props, node: &NodeConfig, file: Option<&jaas::File>) -> Result<Self, String> {
        let mut config = Self::default();
        config.add_broker(props, node, file)?;
        config.add_controller(props, node, file)?;
        Ok(config)
    }

    /// Adds the broker's listeners and its inter-broker login, or nothing if that fails.
    pub fn add_broker(
        &mut self,
        props: &Props,
        node: &NodeConfig,
        file: Option<&jaas::File>,
    ) -> Result<(), String> {
        let has_login = node.is_broker && node.inter_broker_protocol.has_sasl();
        let login = (node.inter_broker_listener.as_str(), "sasl.mechanism.inter.broker.protocol");
        let login = self.add((props, file), node, false, has_login.then_some(login))?;
        self.inter_broker = login.or(self.inter_broker.take());
        Ok(())
    }

    /// Adds the login to the brokers that lead `__remote_log_metadata`.
    pub fn add_remote_log(&mut self, props: &Props, file: &StaticConfig) -> Result<(), String> {
        let Some(config) = file.remote_log.as_ref().filter(|it| it.protocol.has_sasl()) else {
            return Ok(());
        };
        let jaas = file.jaas.as_deref();
        self.remote_log = if config.has_client_login() {
            let source = Source { get: &|key| config.client.get(key).map(String::as_str), file: jaas };
            Some(
                source
                    .client_login()
                    .map_err(|cause| format!("the client of __remote_log_metadata: {cause}"))?,
            )
        } else {
            let source = Source { get: &|key| props.get(key).map(String::as_str), file: jaas };
            let login = source.node_login(&config.listener, "sasl.mechanism.inter.broker.protocol");
            let missing = || {
                format!(
                    "remote.log.metadata.manager.listener.name is {}, for which this broker has no credentials: set \
                     sasl.mechanism and sasl.jaas.config under rlmm.config.remote.log.metadata.common.client.",
                    config.listener
                )
            };
            Some(login.ok().flatten().ok_or_else(missing)?)
        };
        Ok(())
    }

    /// Replaces the settings of a broker listener that is opened at run time. After a failure it accepts no
    /// client.
    pub fn open_listener(
        &mut self,
        props: &Props,
        file: &StaticConfig,
        endpoint: &Endpoint,
    ) -> Result<(), String> {
        self.listeners.retain(|(name, _)| *name != endpoint.name);
        if endpoint.protocol.has_sasl() {
            check_resolved(
                props,
                file.originals(),
                &format!("listener.name.{}.", endpoint.name.to_lowercase()),
            )?;
        }
        let node = NodeConfig { listeners: vec![endpoint.clone()], is_broker: false, ..file.node.clone() };
        self.add_broker(props, &node, file.jaas.as_deref())
    }

    /// Adds the controller's listeners and the login to controllers, or nothing if that fails.
    pub fn add_controller(
        &mut self,
        props: &Props,
        node: &NodeConfig,
        file: Option<&jaas::File>,
    ) -> Result<(), String> {
        let (name, protocol) = node.controller_protocol();
        let login = protocol.has_sasl().then_some((name, "sasl.mechanism.controller.protocol"));
        self.controller = self.add((props, file), node, true, login)?;
        Ok(())
    }

    /// Adds the SASL listeners of the controller or of the broker. If `login` gives a listener and the config
    /// key of its mechanism, returns this node's login for that listener.
    fn add(
        &mut self,
        (props, file): (&Props, Option<&jaas::File>),
        node: &NodeConfig,
        of_controller: bool,
        login: Option<(&str, &str)>,
    ) -> Result<Option<Method>, String> {
        let source = Source { get: &|key| props.get(key).map(String::as_str), file };
        let listeners = read_listeners(source, node, of_controller)?;
        let login = login.map_or(Ok(None), |(listener, key)| source.node_login(listener, key))?;
        self.listeners.extend(listeners);
        Ok(login)
    }
}

impl NodeConfig {
    /// The listener whose settings this node uses to connect to controllers.
    #[must_use]
    pub fn controller_protocol(&self) -> (&str, SecurityProtocol) {
        let name = self.controller_listener_names.first().map_or("", String::as_str);
        (name, protocol_of(&self.protocols, &name.to_uppercase()).unwrap_or(SecurityProtocol::Plaintext))
    }
}

/// Fails if a dynamic `sasl.jaas.config` under `prefix` has an unresolved config provider variable. The
/// literal `${...}` text must not be accepted as a password.
pub fn check_resolved(props: &Props, file: &Props, prefix: &str) -> Result<(), String> {
    let is_variable = |rest: &str| rest.split_once('}').is_some_and(|(name, _)| name.contains(':'));
    for (key, value) in props.iter().filter(|(key, _)| key.starts_with(prefix)) {
        let is_dynamic_entry = key.ends_with(".sasl.jaas.config") && file.get(key) != Some(value);
        if is_dynamic_entry && value.split("${").skip(1).any(is_variable) {
            return Err(format!("{key}: no config provider has a value for a variable in it"));
        }
    }
    Ok(())
}

fn read_listeners(
    source: Source<'_>,
    node: &NodeConfig,
    of_controller: bool,
) -> Result<Vec<(String, Arc<Listener>)>, String> {
    let mut listeners = Vec::new();
    for endpoint in &node.listeners {
        if endpoint.protocol.has_sasl() && node.is_controller_listener(&endpoint.name) == of_controller {
            listeners.push((endpoint.name.clone(), Arc::new(source.listener(&endpoint.name)?)));
        }
    }
    Ok(listeners)
}
