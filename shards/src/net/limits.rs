//! Reads the connection limits from a broker's config, at startup and after every change.
//!
//! `connection_quotas.rs` and `rates.rs` enforce them.

use std::net::IpAddr;

use broker::messages::effect::AddressRate;
use broker::messages::meter::Window;
use metadata::config::broker_config::BrokerConfig;
use metadata::config::dynamic::Layers;

use crate::net::connection_quotas::{ConnectionLimits, ListenerLimits};
use crate::net::names;
use crate::net::rates::AddressLimits;

/// Reads the limits. A listener's id is its index in `listeners`.
pub fn of(layers: &Layers, rates: Vec<AddressRate>, peers: Vec<String>) -> ConnectionLimits {
    let config = BrokerConfig::read(layers);
    // The hosts of other brokers are resolved only if a per-IP limit is set.
    let limits_addresses =
        config.values.max_connections_per_ip < i32::MAX || !config.connections_per_ip_max.is_empty();
    let overrides = config.connections_per_ip_max.into_iter();
    ConnectionLimits {
        connections_max: unsigned(config.values.max_connections),
        connections_per_ip_max: unsigned(config.values.max_connections_per_ip),
        connections_per_ip_overrides: overrides.map(|(host, max)| (host, unsigned(max))).collect(),
        peers: if limits_addresses { peers } else { Vec::new() },
        creation_rate_max: unsigned(config.values.max_connection_creation_rate),
        addresses: AddressLimits {
            window: Window::new(
                layers.settings.read("quota.window.num"),
                layers.settings.read("quota.window.size.seconds"),
            ),
            per_second: rates,
        },
        listeners: config
            .listeners
            .iter()
            .map(|listener| ListenerLimits {
                connections_max: unsigned(listener.connections_max),
                creation_rate_max: unsigned(listener.connection_creation_rate_max),
            })
            .collect(),
    }
}

/// Resolves a host that has its own limit. It may block on DNS, so only startup calls it.
pub fn resolve(host: &str) -> Option<IpAddr> {
    Some(names::look_up(host).ok()?.ip().to_canonical())
}

/// Like [`resolve`], for a config whose host names are already resolved.
pub fn resolved(host: &str) -> Option<IpAddr> {
    Some(names::literal(host).ok()?.ip().to_canonical())
}

fn unsigned(value: i32) -> u32 {
    u32::try_from(value).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::config::Props;
    use metadata::config::static_config::StaticConfig;

    fn props(pairs: &[(&str, &str)]) -> Props {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn listener_limits_default_to_the_broker_wide_limits() {
        let file = props(&[
            ("node.id", "1"),
            ("process.roles", "broker,controller"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "1@localhost:9093"),
            ("max.connections.per.ip.overrides", "10.0.0.1:5,somewhere:6"),
        ]);
        let file = StaticConfig::load(file).expect("the config is valid").0;
        let cluster = props(&[("max.connections", "9"), ("max.connection.creation.rate", "8")]);
        let broker =
            props(&[("listener.name.plaintext.max.connections", "7"), ("max.connections.per.ip", "4")]);
        let limits = of(&Layers::resolve(&file, &cluster, &broker), Vec::new(), vec!["peer".to_owned()]);
        assert_eq!(limits.peers, ["peer"]);
        assert_eq!(
            (limits.connections_max, limits.connections_per_ip_max, limits.creation_rate_max),
            (9, 4, 8)
        );
        let of_listeners = limits.listeners.iter().map(|l| (l.connections_max, l.creation_rate_max));
        assert_eq!(of_listeners.collect::<Vec<_>>(), [(7, 8), (9, 8)]);
        let named = [("10.0.0.1".to_owned(), 5), ("somewhere".to_owned(), 6)];
        assert_eq!(limits.connections_per_ip_overrides, named);
    }
}
