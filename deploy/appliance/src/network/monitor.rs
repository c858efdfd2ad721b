//! One pass over the networks: reads ports and leases, applies the plan for them, and reports the result.
//!
//! Invariants:
//! - no failure is final: each pass starts from what is there now;
//! - the main network has no address for listeners before it has had a link, so an update whose driver gets
//!   none falls back. A link that is lost later does not take the address away.

use super::addresses::{self, Addresses, Cidr};
use super::chrony::Chrony;
use super::claims::Claims;
use super::dhcp::Client;
use super::kernel::{self, Applied};
use super::plan::{self, Attachment};
use super::ports::{self, Port, attribute, has_link};
use super::search::Search;
use super::settings::{Method, Settings};
use crate::console::say;
use crate::os;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub struct Report {
    pub addresses: Addresses,
    pub has_time_server: bool,
    pub time_servers: Vec<String>,
    /// The MAC address to prefer at the next boot.
    pub port: String,
    /// Describes the main network's address if another host has it.
    pub conflict: Option<String>,
    /// The state for an operator. A line is logged when it first appears.
    pub lines: Vec<String>,
    pub problems: Vec<String>,
}

#[derive(Default)]
pub struct Monitor {
    applied: Applied,
    claims: Claims,
    /// By interface, with the kernel's index of it.
    dhcp: BTreeMap<String, (String, Result<Client, String>)>,
    chrony: Chrony,
    /// By the network's index.
    ipv6: BTreeMap<usize, Option<Cidr>>,
    had_link: bool,
    retried: Option<Instant>,
    previous: Report,
}

impl Monitor {
    pub fn pass(&mut self, settings: &Settings, search: &mut Search) -> Report {
        let is_retry_due = self.retried.is_none_or(|at| at.elapsed() > RETRY_INTERVAL);
        if is_retry_due {
            self.retried = Some(Instant::now());
            self.dhcp.retain(|_, (_, client)| client.as_mut().is_ok_and(|it| !it.process.has_exited()));
        }
        self.dhcp.retain(|device, (index, _)| attribute(device, "ifindex") == *index);
        self.dhcp.values_mut().flat_map(|(_, client)| client).for_each(Client::poll);
        let lease = |device: &str| self.dhcp.get(device)?.1.as_ref().ok()?.lease.clone();

        let ports = ports::list(Path::new("/sys"));
        if settings.networks[0].ports.is_empty() {
            let is_free = |port: &&Port| {
                !settings.networks.iter().flat_map(|it| &it.ports).any(|name| port.is_named(name))
            };
            search.poll(ports.iter().filter(is_free).cloned().collect(), |device| lease(device).is_some());
        }
        let mut attachments = plan::attach(settings, &ports, search.chosen.as_ref());
        attachments.iter_mut().for_each(|it| it.lease = lease(&it.device));
        if settings.probes {
            self.claims.restrict(&mut attachments, is_retry_due);
        }
        let steps = plan::steps(settings, &attachments, &search.active);
        for error in self.applied.converge(steps, is_retry_due, kernel::perform) {
            say!("warning: {error}; retrying");
        }
        self.claims.probe(&attachments, &self.applied, &ports);
        self.run_dhcp(settings, &attachments, &search.active);

        let mut report = self.report(settings, &ports, &attachments, search);
        let spare = search.active.iter().filter(|port| search.chosen.as_ref().is_some_and(|it| it != *port));
        report.problems = problems(&report.lines, &spare.map(|port| port.name.as_str()).collect::<Vec<_>>());
        report.problems.extend(self.applied.failures());
        if report.addresses.0.values().any(Option::is_some) {
            let servers = plan::configured_or_leased(&settings.ntp, &attachments, |lease| {
                lease.ntp.iter().map(ToString::to_string).collect()
            });
            self.chrony.poll(servers, report.addresses != self.previous.addresses);
        }
        report.time_servers.clone_from(&self.chrony.servers);
        report.has_time_server = !self.chrony.servers.is_empty() || !settings.ntp.is_empty();
        if !report.has_time_server && report.addresses.main().is_some() {
            report.lines.push("warning: the clock is not synchronized; set appliance.ntp.servers".into());
        }
        report
            .lines
            .iter()
            .filter(|line| !self.previous.lines.contains(line))
            .for_each(|line| say!("{line}"));
        self.previous = report.clone();
        report
    }

    pub fn take_down(mut self) {
        self.applied.converge(Vec::new(), false, kernel::perform);
    }

    fn run_dhcp(&mut self, settings: &Settings, attachments: &[Attachment], searched: &[Port]) {
        let searched = searched.iter().map(|port| (&port.name, &settings.networks[0]));
        let all = attachments.iter().map(|it| (&it.device, it.profile)).chain(searched);
        let devices: Vec<&String> =
            all.filter(|(_, it)| it.ipv4 == Method::Automatic).map(|(device, _)| device).collect();
        self.dhcp.retain(|device, _| devices.contains(&device));
        let hostname = settings.hostname.as_deref().unwrap_or(plan::HOSTNAME);
        for device in devices.into_iter().filter(|device| has_link(device)) {
            let start = || (attribute(device, "ifindex"), Client::start(device, hostname));
            self.dhcp.entry(device.clone()).or_insert_with(start);
        }
    }

    fn report(
        &mut self,
        settings: &Settings,
        ports: &[Port],
        attachments: &[Attachment],
        search: &Search,
    ) -> Report {
        let described: Vec<String> = ports.iter().map(|port| format!("{} {}", port.name, port.mac)).collect();
        let mut lines = vec![format!("interfaces: {}", described.join(", "))];
        let mut addresses = Addresses::default();
        for (index, profile) in settings.networks.iter().enumerate() {
            let attachment = attachments.iter().find(|it| it.index == index);
            let [ipv4, ipv6] = attachment.map_or([None; 2], |it| self.addresses(it, &mut lines));
            addresses.0.extend(profile.placeholders(ipv4.map(|it| it.address), ipv6.map(|it| it.address)));
            let is_present =
                |name: &str| attachment.is_some_and(|it| it.ports.iter().any(|port| port.is_named(name)));
            for name in profile.ports.iter().filter(|name| !is_present(name)) {
                lines.push(format!("waiting for the interface {name}; check {}.interface", profile.prefix()));
            }
        }
        if settings.networks[0].ports.is_empty() && search.active.is_empty() {
            lines.push("waiting for a network interface".into());
        }
        let named = attachments.iter().filter(|it| !it.profile.ports.is_empty());
        let used: Vec<&Port> = named.flat_map(|it| it.ports.iter().copied()).chain(&search.active).collect();
        for Port { name, .. } in ports.iter().filter(|port| used.contains(port)) {
            lines.push(if has_link(name) {
                format!("link up on {name}")
            } else {
                format!("waiting for a link on {name}")
            });
        }
        let bonds: BTreeMap<_, _> =
            attachments.iter().filter_map(|it| Some((&it.uplink, it.profile.bond?))).collect();
        lines.extend(bonds.into_iter().map(|(bond, mode)| describe_bond(bond, mode)));
        lines.extend(self.dhcp.iter().filter_map(|(device, (_, client))| match client {
            Ok(client) => client.lease.is_none().then(|| format!("waiting for DHCP on {device}")),
            Err(error) => Some(format!("warning: {error}; retrying")),
        }));
        let conflicts = attachments.iter().filter_map(|it| self.claims.conflict(it));
        lines.extend(conflicts.map(|conflict| format!("error: {conflict}; retrying")));
        let defended = attachments.iter().filter_map(|it| self.claims.defended(it));
        lines.extend(defended.map(|conflict| format!("error: {conflict}; this machine keeps it")));
        let conflict = attachments.first().filter(|it| it.index == 0).and_then(|it| self.claims.conflict(it));
        Report { addresses, port: search.remembered.clone(), conflict, lines, ..Report::default() }
    }

    /// The IPv4 and IPv6 addresses that listeners can bind.
    fn addresses(&mut self, attachment: &Attachment, lines: &mut Vec<String>) -> [Option<Cidr>; 2] {
        let Attachment { index, profile, device, .. } = attachment;
        if *index == 0 && !self.had_link {
            if !has_link(device) {
                return [None; 2];
            }
            self.had_link = true;
        }
        let ipv6 = self.ipv6.entry(*index).or_default();
        if profile.ipv6 != Method::Off {
            *ipv6 = addresses::usable_ipv6(&os::read("/proc/net/if_inet6"), device, *ipv6);
            lines.extend(ipv6.is_none().then(|| format!("waiting for an IPv6 address on {device}")));
        }
        let both = [attachment.ipv4().filter(|it| self.applied.has(&attachment.add_address(*it))), *ipv6];
        lines.extend(both.iter().flatten().map(|address| format!("address {address} on {device}")));
        lines.push(format!("MTU {} on {device}", attribute(device, "mtu")));
        both
    }
}

/// `spare` are the ports that are only being searched.
fn problems(lines: &[String], spare: &[&str]) -> Vec<String> {
    let is_problem = |line: &&String| {
        ["waiting for ", "no active port", "warning: ", "error: "].iter().any(|words| line.contains(words))
            && !spare.iter().any(|port| line.ends_with(&format!(" on {port}")))
    };
    lines.iter().filter(is_problem).cloned().collect()
}

fn describe_bond(bond: &str, mode: &str) -> String {
    let value = |name: &str| attribute(bond, &format!("bonding/{name}"));
    match (mode, value("active_slave").as_str(), value("ad_partner_mac").as_str()) {
        ("802.3ad", _, "" | "00:00:00:00:00:00") => format!("{bond}: waiting for an LACP partner"),
        ("802.3ad", _, partner) => format!("{bond}: LACP on {} ports with {partner}", value("ad_num_ports")),
        (_, "", _) => format!("{bond}: no active port"),
        (_, port, _) => format!("{bond}: active port {port}"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn lost_link_is_a_problem_unless_its_port_is_only_searched() {
        let lines = ["link up on eth0", "waiting for a link on eth1", "waiting for a link on eth11"];
        assert_eq!(super::problems(&lines.map(String::from), &["eth1"]), [lines[2]]);
    }
}
