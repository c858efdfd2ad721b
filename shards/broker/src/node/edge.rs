//! What of newer metadata is for the edge: the limits of connections, and the listeners.

use std::sync::Arc;

use metadata::config::dynamic::Layers;
use metadata::delta::Delta;

use crate::messages::effect::{Effect, Effects};
use crate::messages::log::Level;
use crate::node::Node;

/// The type of a quota's entity that is an address.
const IP: &str = "ip";

/// Has the edge follow the configs and quotas of newer metadata.
pub fn configure_edge(before: &Arc<Layers>, node: &Node, delta: &Delta, effects: &mut Effects) {
    let layers = &node.layers;
    let is_other = !Arc::ptr_eq(before, layers);
    if is_other {
        if let Some(error) = &node.authentication.error {
            let what =
                "the SASL settings in the metadata log cannot be used; broker listeners reject SASL clients";
            effects.log(Level::Error, what, vec![("error", error.clone())]);
        }
        tell_ignored(layers, effects);
    }
    if is_other || !delta.brokers.is_empty() || delta.quotas.iter().any(|entity| entity.get(IP).is_some()) {
        let quotas = node.image.quotas.iter();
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

/// Says what cannot be followed of changed configs.
fn tell_ignored(layers: &Arc<Layers>, effects: &mut Effects) {
    if let Some(error) = &layers.ignored {
        let why = vec![("error", error.message.clone())];
        effects.log(Level::Warn, "dynamic configs are inconsistent; ignoring them", why);
    }
    for refused in layers.refused() {
        let why = vec![("key", refused.key), ("why", refused.why.to_owned())];
        effects.log(Level::Warn, "dynamic config is not supported; ignoring it", why);
    }
}
