//! The keys `appliance.hostname`, `appliance.ntp.servers` and `appliance.network.*`. Pure.
//!
//! Invariant: every text in the settings is one word, safe in a command and in another program's config file.

use super::addresses::{Addresses, Cidr, Route};
use crate::config::is_word;
use metadata::config::properties::Entry;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub const ETHERNET_MTU: u16 = 1500;
pub const IPV6_MTU_MIN: u16 = 1280;
const NETWORKS_MAX: usize = 8;

#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    pub hostname: Option<String>,
    pub dns: Vec<IpAddr>,
    pub search: Vec<String>,
    pub ntp: Vec<String>,
    /// Whether a static address is used only if no other host has it.
    pub probes: bool,
    /// The main network is always there, and first.
    pub networks: Vec<Profile>,
}

/// The settings of one network.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// Empty for the main network.
    pub name: String,
    /// Names or MAC addresses, in lower case. Empty only for a main network that searches for its port.
    pub ports: Vec<String>,
    /// The kernel's name of the bonding mode.
    pub bond: Option<&'static str>,
    pub vlan: Option<u16>,
    pub mtu: Option<u16>,
    pub ipv4: Method,
    pub ipv6: Method,
    pub gateway: Option<Ipv4Addr>,
    pub ipv6_gateway: Option<Ipv6Addr>,
    pub routes: Vec<Route>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Method {
    Off,
    /// DHCP or SLAAC.
    Automatic,
    Static(Cidr),
}

impl Default for Settings {
    fn default() -> Settings {
        let networks = vec![Profile::new("")];
        Settings {
            hostname: None,
            dns: Vec::new(),
            search: Vec::new(),
            ntp: Vec::new(),
            probes: true,
            networks,
        }
    }
}

impl Settings {
    /// Keys come without `appliance.`.
    pub fn has_key(key: &str) -> bool {
        matches!(key, "hostname" | "ntp.servers") || key.starts_with("network.")
    }

    pub fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        let host = |text: &str| is_host_name(text).then(|| text.to_string());
        match key {
            "hostname" if value.len() > 64 => return Err("is longer than 64 characters"),
            "hostname" => self.hostname = Some(host(value).ok_or("is not a host name")?),
            "ntp.servers" => {
                let server = |text: &str| text.parse::<IpAddr>().map(|it| it.to_string()).ok().or(host(text));
                self.ntp = list(value, server).ok_or("needs host names or addresses")?;
            }
            "network.dns" => {
                self.dns =
                    list(value, |text| text.parse().ok()).ok_or("needs addresses, such as 192.0.2.1")?;
            }
            "network.probe" => {
                self.probes = value.to_lowercase().parse().map_err(|_| "needs true or false")?
            }
            "network.search" => self.search = list(value, host).ok_or("needs domain names")?,
            _ => {
                let key = key.trim_prefix("network.");
                let is_name = |name: &str| is_word(name, "-") && !["ipv6", "bond", "vlan"].contains(&name);
                let (name, key) = key.split_once('.').filter(|(name, _)| is_name(name)).unwrap_or(("", key));
                let count = self.networks.len();
                let index = self.networks.iter().position(|it| it.name == name).unwrap_or(count);
                if index == NETWORKS_MAX {
                    return Err("exceeds the limit of 8 networks");
                } else if index == count {
                    self.networks.push(Profile::new(name));
                }
                self.networks[index].set(key, value)?;
            }
        }
        Ok(())
    }

    /// Checks the keys against each other, and gives the main network's ports to networks without any.
    pub fn finish(&mut self, entries: &[Entry]) -> Result<(), String> {
        let main = self.networks[0].clone();
        for network in &mut self.networks[1..] {
            if network.ports.is_empty() && network.bond.is_none() && network.vlan.is_some() {
                network.ports = main.ports.clone();
                network.bond = main.bond;
            }
        }
        for network in &self.networks {
            network.check()?;
            let mut others = self.networks.iter().filter(|other| other.name != network.name);
            others.try_for_each(|other| network.check_beside(other))?;
        }
        let examples = self.example_addresses();
        let is_endpoint =
            |key: &str| ["listener", "listeners", "voters", "servers"].iter().any(|end| key.ends_with(end));
        for Entry { key, value, line } in entries.iter().filter(|entry| is_endpoint(&entry.key)) {
            if examples.expand(value).is_some_and(|value| value.contains("{address")) {
                return Err(format!("line {line}: {key} names an address that no network has"));
            }
        }
        Ok(())
    }

    /// Distinct loopback and documentation addresses, to validate the broker's keys before the network is up.
    pub fn example_addresses(&self) -> Addresses {
        let example = |(network, last): (&Profile, u8)| {
            let ipv6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, last.into());
            network.placeholders(Some([127, 0, 0, last].into()), Some(ipv6.into()))
        };
        Addresses(self.networks.iter().zip(1..).flat_map(example).collect())
    }
}

impl Profile {
    fn new(name: &str) -> Profile {
        Profile {
            name: name.into(),
            ports: Vec::new(),
            bond: None,
            vlan: None,
            mtu: None,
            ipv4: Method::Automatic,
            ipv6: Method::Off,
            gateway: None,
            ipv6_gateway: None,
            routes: Vec::new(),
        }
    }

    pub fn placeholders(&self, ipv4: Option<IpAddr>, ipv6: Option<IpAddr>) -> Vec<(String, Option<IpAddr>)> {
        let suffix = self.suffix();
        let mut all =
            vec![(format!("{{address{suffix}}}"), if self.ipv4 == Method::Off { ipv6 } else { ipv4 })];
        all.extend((self.ipv6 != Method::Off).then(|| (format!("{{address6{suffix}}}"), ipv6)));
        all
    }

    /// What its keys begin with.
    pub fn prefix(&self) -> String {
        format!("appliance.network{}", self.suffix())
    }

    fn suffix(&self) -> String {
        if self.name.is_empty() { String::new() } else { format!(".{}", self.name) }
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        let value = value.to_lowercase();
        let host = Cidr::parse(&value).filter(Cidr::is_host);
        match (key, value.as_str()) {
            ("interface", _) => {
                let ports = list(&value, |port| is_word(port, ":-").then(|| port.replace('-', ":")));
                self.ports =
                    ports.filter(|it| !it.is_empty()).ok_or("needs a name such as eth0, or a MAC address")?;
            }
            ("bond", "lacp" | "802.3ad") => self.bond = Some("802.3ad"),
            ("bond", "active-backup") => self.bond = Some("active-backup"),
            ("bond", _) => return Err("needs lacp or active-backup"),
            ("vlan", _) => {
                self.vlan =
                    Some(value.parse().ok().filter(|id| (1..=4094).contains(id)).ok_or("needs 1 to 4094")?);
            }
            ("mtu", _) => {
                self.mtu = Some(value.parse().ok().filter(|mtu| *mtu >= 576).ok_or("needs 576 to 65535")?)
            }
            ("address", "dhcp") => self.ipv4 = Method::Automatic,
            ("address", "none") => self.ipv4 = Method::Off,
            ("address", _) => {
                let host = host.filter(|host| host.address.is_ipv4());
                self.ipv4 =
                    Method::Static(host.ok_or("needs dhcp, or an address such as 192.0.2.11/24, or none")?);
            }
            ("ipv6.address", "slaac") => self.ipv6 = Method::Automatic,
            ("ipv6.address", "none") => self.ipv6 = Method::Off,
            ("ipv6.address", _) => {
                let is_global = |ip: Ipv6Addr| (0x2000..0xfe00).contains(&ip.segments()[0]);
                let host = host.filter(|host| matches!(host.address, IpAddr::V6(ip) if is_global(ip)));
                self.ipv6 = Method::Static(
                    host.ok_or("needs slaac, or an address such as 2001:db8::11/64, or none")?,
                );
            }
            ("gateway", _) => self.gateway = Some(value.parse().map_err(|_| "needs an IPv4 address")?),
            ("ipv6.gateway", _) => {
                self.ipv6_gateway = Some(value.parse().map_err(|_| "needs an IPv6 address")?)
            }
            ("routes", _) => {
                let route = |text: &str| {
                    text.split_once(" via ").and_then(|(to, via)| Route::parse(to.trim(), via.trim()))
                };
                self.routes =
                    list(&value, route).ok_or("needs routes such as 198.51.100.0/24 via 192.0.2.1")?;
            }
            _ => return Err("is not a known key"),
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        let key = self.prefix();
        let can_search =
            self.name.is_empty() && self.bond.is_none() && self.vlan.is_none() && self.ipv4 != Method::Off;
        let method = |route: &Route| if route.via.is_ipv4() { self.ipv4 } else { self.ipv6 };
        Err(if self.ipv4 == Method::Off && self.ipv6 == Method::Off {
            format!("{key}.address=none needs {key}.ipv6.address")
        } else if self.gateway.is_some() && !matches!(self.ipv4, Method::Static(_)) {
            format!("{key}.gateway needs a static {key}.address")
        } else if self.ipv6_gateway.is_some() && !matches!(self.ipv6, Method::Static(_)) {
            format!("{key}.ipv6.gateway needs a static {key}.ipv6.address")
        } else if self.ports.is_empty() && !can_search {
            format!("{key}.interface is required for a bond, a VLAN, a further network, or IPv6 alone")
        } else if self.ports.len() > 1 && self.bond.is_none() {
            format!("{key}.interface names several ports, which needs {key}.bond")
        } else if (1..self.ports.len()).any(|at| self.ports[..at].contains(&self.ports[at])) {
            format!("{key}.interface names a port twice")
        } else if self.ipv6 != Method::Off && self.mtu.is_some_and(|mtu| mtu < IPV6_MTU_MIN) {
            format!("{key}.mtu needs at least {IPV6_MTU_MIN} for IPv6")
        } else if self.routes.iter().any(|route| method(route) == Method::Off) {
            format!("{key}.routes needs an address of the same IP version")
        } else {
            return Ok(());
        })
    }

    fn check_beside(&self, other: &Profile) -> Result<(), String> {
        let is_same =
            |pair| matches!(pair, (Method::Static(one), Method::Static(two)) if one.address == two.address);
        let problem = if is_same((self.ipv4, other.ipv4)) || is_same((self.ipv6, other.ipv6)) {
            "have the same address"
        } else if !self.ports.iter().any(|port| other.ports.contains(port)) {
            return Ok(());
        } else if self.ports != other.ports || self.bond != other.bond {
            "share a port, so they need the same interface and bond"
        } else if self.vlan == other.vlan {
            "share a port, so they need different VLANs"
        } else if self.vlan.is_none() && other.mtu > self.mtu.or(Some(ETHERNET_MTU)) {
            "share a port, so the VLAN cannot have the larger mtu"
        } else {
            return Ok(());
        };
        Err(format!("{} and {} {problem}", self.prefix(), other.prefix()))
    }
}

pub fn is_host_name(text: &str) -> bool {
    text.len() <= 254 && is_word(text, ".-")
}

fn list<T>(value: &str, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    value.split(',').map(str::trim).filter(|item| !item.is_empty()).map(parse).collect()
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::config::Config;

    /// Parses keys without their `appliance.network.`, separated by semicolons.
    pub fn parse(keys: &str) -> Result<Settings, String> {
        let text = format!("appliance.network.{}", keys.replace(';', "\nappliance.network."));
        Config::parse(text.as_bytes()).map(|config| config.network)
    }

    #[test]
    fn contradictory_network_keys_are_rejected_with_their_cause() {
        for (keys, expected) in [
            ("bond=round-robin", "line 1: appliance.network.bond needs lacp or"),
            ("bond=lacp", "interface is required"),
            ("bond.mode=lacp", "is not a known key"),
            ("interface=eth0,eth1", "needs appliance.network.bond"),
            ("interface=eth0,ETH0;bond=lacp", "names a port twice"),
            ("vlan=4095", "needs 1 to 4094"),
            ("address=none", "needs appliance.network.ipv6.address"),
            ("address=fd00::1/64", "needs dhcp"),
            ("ipv6.address=fe80::1/64", "needs slaac"),
            ("ipv6.address=slaac;ipv6.gateway=fe80::1", "needs a static"),
            ("ipv6.address=slaac;mtu=1000", "at least 1280"),
            ("routes=10.0.0.0/8 via fd00::1", "needs routes"),
            ("routes=fd01::/64 via fd00::1", "same IP version"),
            ("search=a\\nnameserver", "needs domain names"),
            ("b.address=dhcp", "appliance.network.b.interface is required"),
            ("address=10.0.0.1/8;b.interface=eth1;b.address=10.0.0.1/24", "the same address"),
            ("interface=eth0;b.interface=eth0", "different VLANs"),
            ("interface=eth0,eth1;bond=lacp;b.interface=eth1", "the same interface and bond"),
            ("interface=eth0;b.vlan=2;b.mtu=9000", "the larger mtu"),
            ("a.vlan=1;b.vlan=2;c.vlan=3;d.vlan=4;e.vlan=5;f.vlan=6;g.vlan=7;h.vlan=8", "limit of 8"),
            ("b.interface=eth1\nlisteners=A://{address6.b}:1", "line 2: listeners names an address"),
        ] {
            let error = parse(keys).unwrap_err();
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }

    #[test]
    fn examples_of_the_network_manual_are_valid() {
        let manual = include_str!("../../../../docs/appliance/appliance-network.md");
        let examples: Vec<&str> =
            manual.split("```").filter_map(|it| it.strip_prefix("properties")).collect();
        assert!(!examples.is_empty());
        examples.iter().for_each(|text| assert_eq!(Config::parse(text.as_bytes()).err(), None));
    }
}
