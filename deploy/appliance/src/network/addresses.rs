//! Addresses and routes, and the placeholders by which the config file names the machine's addresses. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub const MAIN: &str = "{address}";

/// An address with a prefix length that is valid for its family.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cidr {
    pub address: IpAddr,
    pub prefix: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Route {
    pub to: Cidr,
    /// Unspecified if the destination is on the link.
    pub via: IpAddr,
}

/// Every placeholder of the configured networks, with its address once it has one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Addresses(pub BTreeMap<String, Option<IpAddr>>);

impl Cidr {
    pub fn parse(text: &str) -> Option<Cidr> {
        let (address, prefix) = text.split_once('/')?;
        let cidr = Cidr { address: address.parse().ok()?, prefix: prefix.parse().ok()? };
        (cidr.prefix <= if cidr.address.is_ipv4() { 32 } else { 128 }).then_some(cidr)
    }

    /// Whether an interface can have this address.
    pub fn is_host(&self) -> bool {
        self.prefix > 0 && !self.address.is_unspecified() && !self.address.is_multicast()
    }

    pub fn subnet(self) -> Cidr {
        let mask = !u128::MAX.unbounded_shr(self.prefix.into());
        let address = match self.address {
            IpAddr::V4(address) => Ipv4Addr::from(address.to_bits() & (mask >> 96) as u32).into(),
            IpAddr::V6(address) => Ipv6Addr::from(address.to_bits() & mask).into(),
        };
        Cidr { address, ..self }
    }

    pub fn contains(self, address: IpAddr) -> bool {
        Cidr { address, ..self }.subnet() == self.subnet()
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{}/{}", self.address, self.prefix)
    }
}

impl Route {
    pub fn parse(to: &str, via: &str) -> Option<Route> {
        let route = Route { to: Cidr::parse(to)?.subnet(), via: via.parse().ok()? };
        (route.to.address.is_ipv4() == route.via.is_ipv4()).then_some(route)
    }

    pub fn default_via(via: IpAddr) -> Route {
        Route { to: Cidr { address: via, prefix: 0 }.subnet(), via }
    }
}

impl Addresses {
    pub fn main(&self) -> Option<IpAddr> {
        *self.0.get(MAIN)?
    }

    /// Replaces the placeholders in `text`, with IPv6 in brackets. `None` while one of them has no address.
    pub fn expand(&self, text: &str) -> Option<String> {
        let mut named = self.0.iter().filter(|(placeholder, _)| text.contains(*placeholder));
        named.try_fold(text.to_string(), |text, (placeholder, address)| match (*address)? {
            IpAddr::V4(address) => Some(text.replace(placeholder, &address.to_string())),
            IpAddr::V6(address) => Some(text.replace(placeholder, &format!("[{address}]"))),
        })
    }

    /// The main address and those that `is_named` selects, once all of them are there.
    pub fn require(mut self, is_named: impl Fn(&str) -> bool) -> Option<Addresses> {
        self.0.retain(|placeholder, _| placeholder == MAIN || is_named(placeholder));
        (self.main().is_some() && self.0.values().all(Option::is_some)).then_some(self)
    }
}

/// A bindable address of global or site scope, from `/proc/net/if_inet6`. A change restarts the broker, so
/// `previous` stays until it is deprecated and another is not.
pub fn usable_ipv6(table: &str, device: &str, previous: Option<Cidr>) -> Option<Cidr> {
    let parse = |line: &str| {
        let [address, _, prefix, "00" | "40", flags, name] = line.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let address = Ipv6Addr::from(u128::from_str_radix(address, 16).ok()?).into();
        let cidr = Cidr { address, prefix: u8::from_str_radix(prefix, 16).ok()? };
        let flags = u32::from_str_radix(flags, 16).ok()?;
        (name == device && flags & (libc::IFA_F_TENTATIVE | libc::IFA_F_DADFAILED) == 0)
            .then_some((flags & libc::IFA_F_DEPRECATED != 0, cidr))
    };
    let rank = |(is_deprecated, cidr): &(bool, Cidr)| (*is_deprecated, Some(*cidr) != previous, cidr.address);
    table.lines().filter_map(parse).min_by_key(rank).map(|(_, cidr)| cidr)
}

/// The flags of an address in `/proc/net/if_inet6`.
pub fn ipv6_flags(table: &str, address: IpAddr) -> Option<u32> {
    let IpAddr::V6(address) = address else { return None };
    let line = table.lines().find(|line| line.starts_with(&format!("{:032x} ", address.to_bits())))?;
    u32::from_str_radix(line.split_whitespace().nth(4)?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_network_without_an_address_holds_up_a_listener() {
        let all = [(MAIN, "192.0.2.7"), ("{address6}", "fd00::7"), ("{address.admin}", "")];
        let addresses = Addresses(all.map(|(name, address)| (name.to_string(), address.parse().ok())).into());
        assert_eq!(addresses.expand("{address}:1,{address6}:2,{x}").unwrap(), "192.0.2.7:1,[fd00::7]:2,{x}");
        assert_eq!(addresses.expand("{address.admin}:1"), None);
        assert_eq!(addresses.clone().require(|name| name == "{address6}").unwrap().0.len(), 2);
        assert_eq!(addresses.require(|name| name == "{address.admin}"), None);
    }

    #[test]
    fn slaac_address_is_global_confirmed_and_stable() {
        let table = "fe800000000000000000000000000001 02 40 20 80 eth0\n\
                     fd000000000000000000000000000001 02 40 00 40 eth0\n\
                     fd000000000000000000000000000002 02 40 00 20 eth0\n\
                     fd000000000000000000000000000003 03 40 00 00 eth1\n\
                     fd000000000000000000000000000005 02 40 00 00 eth0\n\
                     fd000000000000000000000000000004 02 40 00 00 eth0";
        let after = |previous| usable_ipv6(table, "eth0", Cidr::parse(previous)).unwrap().to_string();
        assert_eq!(["", "fd00::5/64", "fd00::2/64"].map(after), ["fd00::4/64", "fd00::5/64", "fd00::4/64"]);
        let flags = |address: &str| ipv6_flags(table, address.parse().unwrap());
        assert_eq!(["fd00::1", "fd00::9"].map(flags), [Some(libc::IFA_F_TENTATIVE), None]);
    }
}
