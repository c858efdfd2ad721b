//! The steps that configure the kernel for the settings, the ports that are present and the leases. Pure.
//!
//! Invariants:
//! - a step comes after those that it needs;
//! - a bond's addresses and VLANs do not depend on which of its members are present;
//! - with several networks, a response leaves by the network that has its source address.

use super::addresses::{Cidr, Route};
use super::dhcp::Lease;
use super::ports::Port;
use super::settings::{ETHERNET_MTU, Method, Profile, Settings};
use std::net::IpAddr;

pub const HOSTNAME: &str = "corelog";
/// Above the kernel's defaults, which the main network has.
const FURTHER_METRIC: usize = 2000;
const FIRST_TABLE: usize = 100;

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// A command whose words are parsed values and the kernel's interface names, so none contains a space.
    Run(String),
    /// A path and its text.
    Write(String, String),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub action: Action,
    pub undo: Option<Action>,
    /// Identifies the card or address with which the kernel drops the effect. A change repeats the step.
    pub basis: String,
}

/// A network of which at least one port is present.
#[derive(Debug)]
pub struct Attachment<'a> {
    /// The position in `Settings::networks`.
    pub index: usize,
    pub profile: &'a Profile,
    pub ports: Vec<&'a Port>,
    /// The bond or the port.
    pub uplink: String,
    /// The interface that has the addresses: the uplink, or a VLAN on it.
    pub device: String,
    pub lease: Option<Lease>,
    /// Another host has the IPv4 address, or may have it.
    pub is_ipv4_withheld: bool,
    /// The number of the attempt, if the kernel is to check the static address for a duplicate.
    pub ipv6_probe: Option<u32>,
}

#[derive(Default)]
struct Plan {
    steps: Vec<Step>,
    basis: String,
}

/// Assigns ports to networks. `chosen` is for a main network that names none. A port that two networks name
/// in different ways goes to the first.
pub fn attach<'a>(settings: &'a Settings, all: &'a [Port], chosen: Option<&'a Port>) -> Vec<Attachment<'a>> {
    let owner =
        |port: &Port| settings.networks.iter().position(|it| it.ports.iter().any(|name| port.is_named(name)));
    let attachment = |(index, profile): (usize, &'a Profile)| {
        let first = settings.networks.iter().position(|it| it.ports == profile.ports)?;
        let named = profile.ports.iter().filter_map(|name| all.iter().find(|port| port.is_named(name)));
        let owned = named.filter(|port| owner(port) == Some(first));
        let ports: Vec<&Port> = owned.chain(chosen.filter(|_| profile.ports.is_empty())).collect();
        let uplink = profile.bond.map_or(ports.first()?.name.clone(), |_| format!("bond{first}"));
        let device = profile.vlan.map_or(uplink.clone(), |id| format!("{uplink}.{id}"));
        let (lease, is_ipv4_withheld, ipv6_probe) = Default::default();
        Some(Attachment { index, profile, ports, uplink, device, lease, is_ipv4_withheld, ipv6_probe })
    };
    settings.networks.iter().enumerate().filter_map(attachment).collect()
}

/// `searched` are the ports on which the main network is being looked for.
pub fn steps(settings: &Settings, attachments: &[Attachment], searched: &[Port]) -> Vec<Step> {
    let mut plan = Plan::default();
    plan.ip("link set lo up".into(), None);
    plan.write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0", None);
    // By default every port responds to ARP for every address of the machine.
    plan.write("/proc/sys/net/ipv4/conf/all/arp_ignore", "1", None);
    plan.write("/proc/sys/net/ipv4/conf/all/arp_announce", "2", None);
    // An interface must not pick up an address that was not configured.
    plan.write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1", None);
    plan.names(settings, attachments);
    searched.iter().for_each(|port| plan.port(port, None));
    for attachment in attachments {
        plan.link(attachment, uplink_mtu(attachments, &attachment.uplink));
        plan.ipv6(attachment);
        plan.addresses(attachment, settings.networks.len() > 1);
    }
    plan.steps
}

/// The configured values, or else those of the first lease that has any.
pub fn configured_or_leased<T: Clone>(
    configured: &[T],
    attachments: &[Attachment],
    leased: impl Fn(&Lease) -> Vec<T>,
) -> Vec<T> {
    let leased = attachments.iter().filter_map(|it| it.lease.as_ref()).map(leased);
    std::iter::once(configured.to_vec()).chain(leased).find(|list| !list.is_empty()).unwrap_or_default()
}

fn uplink_mtu(attachments: &[Attachment], uplink: &str) -> Option<u16> {
    let sharing = || attachments.iter().filter(|it| it.uplink == uplink);
    match sharing().find(|it| it.profile.vlan.is_none()) {
        Some(untagged) => untagged.mtu(),
        None => sharing().filter_map(Attachment::mtu).max().filter(|mtu| *mtu > ETHERNET_MTU),
    }
}

impl Attachment<'_> {
    pub fn ipv4(&self) -> Option<Cidr> {
        let address = match self.profile.ipv4 {
            Method::Static(address) => Some(address),
            _ => self.lease.as_ref().map(|lease| lease.address),
        };
        address.filter(|_| !self.is_ipv4_withheld)
    }

    pub fn add_address(&self, address: Cidr) -> Action {
        let broadcast = if address.address.is_ipv4() { " broadcast +" } else { "" };
        Action::Run(format!("ip addr replace {address}{broadcast} dev {}", self.device))
    }

    fn mtu(&self) -> Option<u16> {
        self.profile.mtu.or_else(|| self.lease.as_ref()?.mtu)
    }

    pub fn basis(&self) -> String {
        if self.profile.bond.is_some() { String::new() } else { self.ports[0].index.to_string() }
    }

    /// One route for each destination; the config file comes before the lease.
    fn routes(&self) -> Vec<Route> {
        let gateways = [self.profile.gateway.map(IpAddr::V4), self.profile.ipv6_gateway.map(IpAddr::V6)];
        let mut routes: Vec<Route> = gateways.into_iter().flatten().map(Route::default_via).collect();
        for route in self.profile.routes.iter().chain(self.lease.iter().flat_map(|lease| &lease.routes)) {
            if routes.iter().all(|other| other.to != route.to) {
                routes.push(*route);
            }
        }
        routes
    }
}

impl Plan {
    fn names(&mut self, settings: &Settings, attachments: &[Attachment]) {
        let main = attachments.first().filter(|it| it.index == 0);
        let leased = main.and_then(|main| main.lease.as_ref()?.hostname.as_deref());
        let hostname = settings.hostname.as_deref().or(leased).unwrap_or(HOSTNAME);
        self.write("/proc/sys/kernel/hostname", hostname, None);
        let own = main.and_then(Attachment::ipv4).map_or("::1".into(), |it| it.address.to_string());
        self.write("/run/hosts", &format!("127.0.0.1 localhost\n{own} {hostname}\n"), None);
        let servers = configured_or_leased(&settings.dns, attachments, |lease| lease.dns.clone());
        let mut resolver: String = servers.iter().map(|server| format!("nameserver {server}\n")).collect();
        let search = configured_or_leased(&settings.search, attachments, |lease| lease.search.clone());
        if !search.is_empty() {
            resolver += &format!("search {}\n", search.join(" "));
        }
        self.write("/run/resolv.conf", &resolver, None);
    }

    fn port(&mut self, Port { name, index, .. }: &Port, bond: Option<&str>) {
        self.basis = index.to_string();
        self.write(&format!("/proc/sys/net/ipv6/conf/{name}/disable_ipv6"), "1", None);
        match bond {
            Some(bond) => self.enlist(&format!("/sys/class/net/{bond}/bonding/slaves"), name),
            None => self.up(name),
        }
    }

    fn link(&mut self, attachment: &Attachment, uplink_mtu: Option<u16>) {
        let Attachment { profile, uplink, device, .. } = attachment;
        self.basis = attachment.basis();
        if let Some(mode) = profile.bond {
            self.push(Action::Run("modprobe bonding max_bonds=0".into()), None);
            self.enlist("/sys/class/net/bonding_masters", uplink);
            let options: &[_] = match mode {
                "802.3ad" => &[("lacp_rate", "fast"), ("xmit_hash_policy", "layer3+4")],
                _ => &[("num_grat_arp", "5")],
            };
            for (name, value) in [("mode", mode), ("miimon", "100")].iter().chain(options) {
                self.write(&format!("/sys/class/net/{uplink}/bonding/{name}"), value, None);
            }
        }
        attachment.ports.iter().for_each(|port| self.port(port, profile.bond.map(|_| uplink.as_str())));
        self.basis = attachment.basis();
        self.up(uplink);
        if let Some(mtu) = uplink_mtu {
            self.ip(
                format!("link set {uplink} mtu {mtu}"),
                Some(format!("link set {uplink} mtu {ETHERNET_MTU}")),
            );
        }
        if let Some(id) = profile.vlan {
            self.push(Action::Run("modprobe 8021q".into()), None);
            self.ip(
                format!("link add link {uplink} name {device} type vlan id {id}"),
                Some(format!("link delete {device}")),
            );
            self.up(device);
            let limit = uplink_mtu.unwrap_or(ETHERNET_MTU);
            self.basis += &format!(" {limit}");
            self.ip(
                format!("link set {device} mtu {}", attachment.mtu().unwrap_or(ETHERNET_MTU).min(limit)),
                None,
            );
        }
    }

    fn ipv6(&mut self, attachment: &Attachment) {
        let Attachment { index, profile, device, .. } = attachment;
        if profile.ipv6 == Method::Off {
            return;
        }
        self.basis = attachment.basis();
        let is_slaac = usize::from(profile.ipv6 == Method::Automatic);
        for (name, value) in [
            ("autoconf", is_slaac),
            ("accept_dad", is_slaac.max(attachment.ipv6_probe.is_some().into())),
            ("accept_ra", profile.ipv6_gateway.is_none().into()),
            ("ra_defrtr_metric", if *index == 0 { 1024 } else { FURTHER_METRIC + index }),
            ("router_solicitation_max_interval", 30),
        ] {
            self.write(&format!("/proc/sys/net/ipv6/conf/{device}/{name}"), &value.to_string(), None);
        }
        self.write(&format!("/proc/sys/net/ipv6/conf/{device}/disable_ipv6"), "0", Some("1"));
    }

    fn addresses(&mut self, attachment: &Attachment, has_own_table: bool) {
        let Attachment { index, profile, device, .. } = attachment;
        let ipv6 = if let Method::Static(address) = profile.ipv6 { Some(address) } else { None };
        for (family, own) in [("-4", attachment.ipv4()), ("-6", ipv6)] {
            let is_ipv4 = family == "-4";
            // The kernel never retries an address that has failed duplicate detection, so it is set again.
            let attempt = attachment.ipv6_probe.filter(|_| !is_ipv4);
            self.basis = format!("{} {own:?} {attempt:?}", attachment.basis());
            let mut tables =
                vec![if *index == 0 { String::new() } else { format!(" metric {}", FURTHER_METRIC + index) }];
            if let Some(own) = own {
                self.push(
                    attachment.add_address(own),
                    Some(Action::Run(format!("ip addr del {own} dev {device}"))),
                );
                if has_own_table {
                    let table = FIRST_TABLE + index;
                    let rule = format!("from {} table {table} pref {table}", own.address);
                    self.ip(format!("{family} rule add {rule}"), Some(format!("{family} rule del {rule}")));
                    self.route(family, &format!("{} dev {device} table {table}", own.subnet()));
                    tables.push(format!(" table {table}"));
                }
            } else if is_ipv4 {
                continue;
            }
            // A route to the own subnet would replace the kernel's, and take it along when it is removed.
            let is_wanted =
                |route: &Route| route.via.is_ipv4() == is_ipv4 && Some(route.to) != own.map(Cidr::subnet);
            for Route { to, via } in attachment.routes().into_iter().filter(is_wanted) {
                let hop = match via {
                    _ if via.is_unspecified() || own.is_some_and(|own| own.address == via) => String::new(),
                    _ if own.is_some_and(|own| own.contains(via)) => format!(" via {via}"),
                    // Clouds give out /32 addresses, with a gateway outside the subnet.
                    _ => format!(" via {via} onlink"),
                };
                tables.iter().for_each(|table| self.route(family, &format!("{to}{hop} dev {device}{table}")));
            }
        }
    }

    fn route(&mut self, family: &str, route: &str) {
        self.ip(format!("{family} route replace {route}"), Some(format!("{family} route del {route}")));
    }

    fn up(&mut self, device: &str) {
        self.ip(format!("link set {device} up"), Some(format!("link set {device} down")));
    }

    fn enlist(&mut self, path: &str, name: &str) {
        self.write(path, &format!("+{name}"), Some(&format!("-{name}")));
    }

    fn ip(&mut self, line: String, undo: Option<String>) {
        let run = |line| Action::Run(format!("ip {line}"));
        self.push(run(line), undo.map(run));
    }

    fn write(&mut self, path: &str, text: &str, undo: Option<&str>) {
        let write = |text: &str| Action::Write(path.into(), text.into());
        self.push(write(text), undo.map(write));
    }

    fn push(&mut self, action: Action, undo: Option<Action>) {
        let step = Step { action, undo, basis: self.basis.clone() };
        if !self.steps.contains(&step) {
            self.steps.push(step);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{dhcp::tests::lease, settings::tests::parse};
    use super::*;

    /// `cards` has the kernel's index of eth0, eth1 and so on.
    fn plan(keys: &str, cards: &[u32], lease: Option<Lease>) -> Vec<Step> {
        let port = |(at, index): (usize, &u32)| Port {
            name: format!("eth{at}"),
            mac: format!("aa:0{at}"),
            index: *index,
        };
        let settings = parse(keys).unwrap();
        let ports = cards.iter().enumerate().map(port).collect::<Vec<_>>();
        let mut attachments = attach(&settings, &ports, None);
        attachments[0].lease = lease;
        steps(&settings, &attachments, &[])
    }

    fn added(before: &[Step], after: &[Step]) -> Vec<String> {
        let show = |step: &Step| match &step.action {
            Action::Run(line) => line.clone(),
            Action::Write(path, text) => format!("{}={text}", path.rsplit('/').next().unwrap()),
        };
        after.iter().filter(|step| !before.contains(step)).map(show).collect()
    }

    #[test]
    fn late_card_joins_its_bond_and_changes_nothing_else() {
        let keys = "interface=AA-01,eth0;bond=lacp;vlan=7;address=192.0.2.7/24;b.vlan=8";
        let one = plan(keys, &[2], None);
        let two = plan(keys, &[2, 3], None);
        assert_eq!(added(&one, &two), ["disable_ipv6=1", "slaves=+eth1"]);
        assert!(added(&two, &one).is_empty());
    }

    #[test]
    fn card_that_is_plugged_in_again_is_configured_again() {
        let keys = "interface=eth0;address=192.0.2.7/32;gateway=192.0.2.1";
        let expected = [
            "disable_ipv6=1",
            "ip link set eth0 up",
            "ip addr replace 192.0.2.7/32 broadcast + dev eth0",
            "ip -4 route replace 0.0.0.0/0 via 192.0.2.1 onlink dev eth0",
        ];
        assert_eq!(added(&plan(keys, &[2], None), &plan(keys, &[3], None)), expected);
    }

    #[test]
    fn lease_sets_names_mtu_and_routes_unless_the_config_file_does() {
        let lease = lease(&[
            ("hostname", "n7"),
            ("domain", "a.test"),
            ("mtu", "9000"),
            ("staticroutes", "10.1.0.0/8 192.0.2.2"),
        ]);
        let effect = |keys| added(&plan(keys, &[2], None), &plan(keys, &[2], Some(lease.clone())));
        let address = "ip addr replace 192.0.2.7/24 broadcast + dev eth0";
        assert_eq!(
            effect("interface=eth0"),
            [
                "hostname=n7",
                "hosts=127.0.0.1 localhost\n192.0.2.7 n7\n",
                "resolv.conf=search a.test\n",
                "ip link set eth0 mtu 9000",
                address,
                "ip -4 route replace 10.0.0.0/8 via 192.0.2.2 dev eth0"
            ]
        );
        assert_eq!(
            effect("interface=eth0;mtu=1500;search=b;routes=10.0.0.0/8 via 192.0.2.3\nappliance.hostname=x"),
            [
                "hosts=127.0.0.1 localhost\n192.0.2.7 x\n",
                address,
                "ip -4 route replace 10.0.0.0/8 via 192.0.2.3 dev eth0"
            ]
        );
    }

    #[test]
    fn second_network_responds_through_its_own_gateway() {
        let keys = "interface=eth0;b.interface=eth1;b.address=10.0.0.7/24;b.gateway=10.0.0.1";
        let expected = [
            "ip -4 rule add from 10.0.0.7 table 101 pref 101",
            "ip -4 route replace 10.0.0.0/24 dev eth1 table 101",
            "ip -4 route replace 0.0.0.0/0 via 10.0.0.1 dev eth1 metric 2001",
            "ip -4 route replace 0.0.0.0/0 via 10.0.0.1 dev eth1 table 101",
        ];
        assert_eq!(added(&plan(keys, &[2], None), &plan(keys, &[2, 3], None))[3..], expected);
    }

    #[test]
    fn jumbo_vlan_raises_the_mtu_of_its_port_but_not_of_other_vlans() {
        let mut lines = added(&[], &plan("interface=eth0;vlan=7;b.vlan=8;b.mtu=9000", &[2], None));
        lines.retain(|line| line.contains("mtu"));
        assert_eq!(
            lines,
            ["eth0 mtu 9000", "eth0.7 mtu 1500", "eth0.8 mtu 9000"].map(|it| format!("ip link set {it}"))
        );
    }
}
