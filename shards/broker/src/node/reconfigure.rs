//! Passes metadata changes to the I/O layer: connection limits and listeners.

use std::sync::Arc;

use metadata::config::dynamic::Layers;
use metadata::config::unsupported::{self, Verdict};
use metadata::delta::Delta;
use protocol::Offset;

use crate::messages::effect::{Effect, Effects};
use crate::messages::log::Level;
use crate::messages::security::SecurityUpdate;
use crate::node::{Listener, Node};

/// The quota entity type for IP addresses.
const IP: &str = "ip";

/// Sends changed dynamic configs and connection quotas to the I/O layer.
pub fn reconfigure_io(before: &Arc<Layers>, node: &Node, delta: &Delta, effects: &mut Effects) {
    let layers = &node.layers;
    let is_other = !Arc::ptr_eq(before, layers);
    if is_other {
        log_sasl_error(node.authentication.error.as_ref(), effects);
        log_ignored(layers, node.identity.id.0, effects);
        log_overridden_min_isr(before, node, effects);
    }
    if is_other || !delta.brokers.is_empty() || delta.quotas.iter().any(|entity| entity.get(IP).is_some()) {
        let quotas = node.image.quotas_of_addresses();
        let rates = quotas.filter_map(|(entity, quotas)| {
            let address = entity.get(IP)?.map(str::to_owned);
            Some((address, *quotas.get("connection_creation_rate")?))
        });
        let others = node.image.brokers.values().filter(|broker| broker.id != node.identity.id);
        let peers = others
            .filter_map(|broker| Some(broker.endpoint(&layers.node.inter_broker_listener)?.host.clone()));
        effects.push(Effect::Reconfigure(Arc::clone(layers), rates.collect(), peers.collect()));
    }
}

impl Node {
    /// Applies the SASL settings of the current image, unless the I/O layer has sent resolved ones.
    pub(crate) fn configure_authentication(&mut self) {
        if !self.authentication.is_resolved {
            self.authentication.configure(&self.identity, &self.layers.originals);
            // Settings with config provider variables can be validated only after the I/O layer has resolved
            // them.
            self.authentication.error.take_if(|_| self.layers.has_variables());
        }
    }

    pub fn on_security_update(&mut self, update: SecurityUpdate, effects: &mut Effects) {
        let error = match update {
            SecurityUpdate::Resolved(props) => {
                self.authentication.configure(&self.identity, &props);
                self.authentication.is_resolved = true;
                self.authentication.error.clone()
            }
            SecurityUpdate::ListenerOpening(endpoint, props) => {
                // The first image may still be on its way to this shard, and must not undo the listener's
                // settings.
                if self.metadata_offset == Offset::NONE && !self.authentication.is_resolved {
                    self.on_security_update(SecurityUpdate::Resolved(Arc::clone(&props)), effects);
                }
                // A reopened listener keeps its id, but may have another security protocol.
                for listener in self.listeners.iter_mut().filter(|listener| listener.name == endpoint.name) {
                    *listener =
                        Arc::new(Listener { protocol: endpoint.protocol, ..Listener::clone(listener) });
                }
                let opened =
                    self.authentication.config.open_listener(&props, &self.identity.config, &endpoint);
                self.opening = Some(endpoint);
                opened.err()
            }
        };
        if self.core.0 == 0 {
            log_sasl_error(error.as_ref(), effects);
        }
    }
}

fn log_sasl_error(error: Option<&String>, effects: &mut Effects) {
    if let Some(error) = error {
        let what =
            "the SASL settings in the metadata log cannot be used; broker listeners reject SASL clients";
        effects.log(Level::Error, what, vec![("error", error.clone())]);
    }
}

/// Warns about dynamic configs that cannot be applied.
fn log_ignored(layers: &Arc<Layers>, node_id: i32, effects: &mut Effects) {
    if let Some(error) = &layers.ignored {
        let why = vec![("error", error.message.clone())];
        effects.log(Level::Warn, "dynamic configs are inconsistent; ignoring them", why);
    }
    if let Some(error) = unsupported::error(&layers.unsupported, Verdict::StopStart, node_id) {
        effects.log(Level::Error, "a dynamic config will stop the next start", vec![("error", error)]);
    }
    for unsupported in layers.unsupported.iter().filter(|it| it.verdict == Verdict::Warn) {
        let why = vec![("key", unsupported.key.clone()), ("why", unsupported.why.to_owned())];
        effects.log(Level::Warn, "dynamic config is not supported; ignoring it", why);
    }
}

/// With ELR the active controller stores its own `min.insync.replicas` as the cluster's default (KIP-966),
/// which overrides the brokers' files without any act of the operator.
fn log_overridden_min_isr(before: &Layers, node: &Node, effects: &mut Effects) {
    let file = &node.identity.config;
    let [configured, previous, enforced] = [file.settings(), &before.settings, &node.layers.settings]
        .map(|settings| settings.read::<i32>("min.insync.replicas"));
    if file.node.is_broker && enforced < configured && enforced != previous {
        let what =
            "a dynamic config lowers the min.insync.replicas of server.properties; enforcing the lower value";
        effects.log(
            Level::Warn,
            what,
            vec![("configured", configured.to_string()), ("enforced", enforced.to_string())],
        );
    }
}
