//! The settings of the HTTP listeners. None inherits settings from another.

use crate::admin::access::Users;
use metadata::config::Props;
use metadata::config::error::ConfigError;
use metadata::config::own;
use metadata::config::prometheus_reporter;
use std::net::SocketAddr;

/// The config keys of a listener.
#[derive(Debug, PartialEq)]
pub struct Keys {
    /// The listener's name in logs and metrics.
    pub name: &'static str,
    pub address: &'static str,
    pub tls: &'static str,
    pub users: &'static str,
    address_default: &'static str,
}

/// Serves metrics, health checks and the web console.
pub const ADMIN: Keys = Keys {
    name: "admin",
    address: "corelog.admin.listener",
    tls: "corelog.admin.tls",
    users: "corelog.admin.users",
    // The port of the JMX exporter, where scrapers look for Kafka's metrics.
    address_default: "localhost:9404",
};
/// Serves metrics and health checks only.
pub const METRICS: Keys = Keys {
    name: "metrics",
    address: "corelog.metrics.listener",
    tls: "corelog.metrics.tls",
    users: "corelog.metrics.users",
    address_default: "",
};
/// Serves the names of Strimzi's metrics reporter and health checks. It has neither TLS nor users.
pub const REPORTER: Keys = Keys {
    name: "reporter",
    address: prometheus_reporter::LISTENER,
    tls: "",
    users: "",
    address_default: "",
};

/// The ports of the two Java agents, which only Java options configure.
pub const EXPORTER: Keys = Keys {
    name: "jmx-exporter",
    address: "",
    tls: "",
    users: "the JMX exporter's file",
    address_default: "",
};
pub const JOLOKIA: Keys = Keys { name: "jolokia", users: "the Jolokia agent", ..EXPORTER };

#[derive(Clone, Debug)]
pub struct Listener {
    pub keys: &'static Keys,
    /// `HOST:PORT`
    pub address: String,
    /// The listener name whose key store and trust store are used.
    pub tls: Option<String>,
    /// Empty without authentication.
    pub users: Users,
    pub has_jolokia: bool,
}

impl Listener {
    /// The admin listener and the metrics listener; `None` for one that is off.
    pub fn read_both(props: &Props) -> Result<[Option<Self>; 2], ConfigError> {
        let both = [Self::read(props, &ADMIN)?, Self::read(props, &METRICS)?];
        // If both listeners had the same address, the admin listener would get the port, and serve the
        // console where only metrics are expected.
        if let [Some(admin), Some(metrics)] = &both
            && admin.overlaps(metrics)
        {
            let why = format!(
                "{} is {}; choose another port, or set that key to an empty value",
                ADMIN.address, admin.address
            );
            return Err(ConfigError::invalid_value(METRICS.address, &metrics.address, &why));
        }
        Ok(both)
    }

    pub fn host(&self) -> &str {
        split(&self.address).map_or("", |(host, _)| host)
    }

    pub fn is_loopback(&self) -> bool {
        self.host() == "localhost" || self.address.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback())
    }

    fn read(props: &Props, keys: &'static Keys) -> Result<Option<Self>, ConfigError> {
        let address = own::parse(props, keys.address, "Must be HOST:PORT, or empty for none", |text| {
            // The address is often copied from a scrape config or a browser.
            let text = text.strip_prefix("http://").map_or(text, |url| url.split('/').next().unwrap_or(url));
            (split(text).is_some() || text.is_empty()).then(|| text.to_owned())
        })?;
        let address = address.unwrap_or_else(|| keys.address_default.to_owned());
        let tls = own::parse(props, keys.tls, "Must be a listener name, whose key store is used", |text| {
            let is_name = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
            let is_switch = ["true", "false"].iter().any(|word| text.eq_ignore_ascii_case(word));
            (is_name && !is_switch).then(|| text.to_owned())
        })?;
        let tls = tls.filter(|name| !name.is_empty());
        let users = Users::parse(props.get(keys.users).map_or("", String::as_str))
            .map_err(|why| ConfigError::invalid_value(keys.users, "[hidden]", why))?;
        Ok((!address.is_empty()).then_some(Self { keys, address, tls, users, has_jolokia: true }))
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        overlap(&self.address, &other.address)
    }
}

/// Whether two addresses cannot both be bound.
pub fn overlap(one: &str, other: &str) -> bool {
    let parts = [one, other].map(|address| split(address).unwrap_or_default());
    let hosts = parts.map(|(host, _)| if host == "localhost" { "127.0.0.1" } else { host });
    let is_same_port = parts[0].1 != 0 && parts[0].1 == parts[1].1;
    is_same_port && (is_wildcard(one) || is_wildcard(other) || hosts[0] == hosts[1])
}

pub fn is_wildcard(address: &str) -> bool {
    split(address).is_some_and(|(host, _)| ["0.0.0.0", "[::]"].contains(&host))
}

fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    (!host.is_empty() && !host.contains(['/', ' ', '"', '\'', ','])).then_some((host, port.parse().ok()?))
}
