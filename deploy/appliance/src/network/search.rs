//! The search for the main network's port: it gathers the facts from which `ports::choose` decides.
//!
//! Invariant: ARP probes go only to addresses of the own subnet that the config file names.

use super::ports::{self, Candidate, Port};
use super::process::Process;
use super::settings::Method;
use crate::config::Config;
use crate::os;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::Stdio;
use std::time::Instant;

#[derive(Default)]
pub struct Search {
    /// The MAC address of the port that worked last.
    pub remembered: String,
    pub chosen: Option<Port>,
    /// The ports that have to be up.
    pub active: Vec<Port>,
    is_static: bool,
    neighbours: Vec<IpAddr>,
    /// The ports that have a link, by the kernel's index.
    links: BTreeMap<u32, Link>,
}

struct Link {
    since: Instant,
    has_neighbour: bool,
    probe: Option<Process>,
    probes_count: usize,
}

impl Search {
    pub fn new(config: &Config, remembered: String) -> Search {
        let is_static = config.network.networks[0].ipv4 != Method::Automatic;
        Search { remembered, is_static, neighbours: neighbours(config), ..Search::default() }
    }

    /// `free` are the ports that no other network names.
    pub fn poll(&mut self, free: Vec<Port>, has_lease: impl Fn(&str) -> bool) {
        let mut previous = std::mem::take(&mut self.links);
        for port in free.iter().filter(|port| ports::has_link(&port.name)) {
            let new = Link { since: Instant::now(), has_neighbour: false, probe: None, probes_count: 0 };
            let mut link = previous.remove(&port.index).unwrap_or(new);
            if self.is_static && !link.has_neighbour {
                link.look_for_neighbour(&port.name, if free.len() > 1 { &self.neighbours } else { &[] });
            }
            self.links.insert(port.index, link);
        }
        let candidate = |port: &Port| {
            let link = self.links.get(&port.index);
            Candidate {
                linked_for: link.map(|link| link.since.elapsed()),
                has_responded: has_lease(&port.name) || link.is_some_and(|link| link.has_neighbour),
                is_remembered: port.mac == self.remembered,
                is_current: self.chosen.as_ref() == Some(port),
            }
        };
        let candidates: Vec<Candidate> = free.iter().map(candidate).collect();
        let chosen = ports::choose(&candidates, self.is_static);
        self.chosen = chosen.map(|index| free[index].clone());
        match chosen.filter(|index| ports::is_final(&candidates, *index)) {
            Some(index) => {
                (self.remembered, self.active) = (free[index].mac.clone(), vec![free[index].clone()])
            }
            None => self.active = free,
        }
    }
}

impl Link {
    fn look_for_neighbour(&mut self, device: &str, neighbours: &[IpAddr]) {
        let is_resolved = |line: &str| matches!(line.split_whitespace().collect::<Vec<_>>()[..], [_, _, "0x2", _, _, name] if name == device);
        let output = self.probe.take_if(Process::has_exited).and_then(|mut probe| probe.0.stdout.take());
        let output = output.and_then(|output| std::io::read_to_string(output).ok()).unwrap_or_default();
        self.has_neighbour =
            output.contains("reply from") || os::read("/proc/net/arp").lines().any(is_resolved);
        if self.has_neighbour {
            self.probe = None;
        } else if self.probe.is_none() && !neighbours.is_empty() {
            let target = neighbours[self.probes_count % neighbours.len()].to_string();
            // With -D the request has no sender address, so it changes no ARP cache.
            let mut command = os::command("arping", &["-D", "-w", "2", "-I", device, &target]);
            self.probe = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok().map(Process);
            self.probes_count += 1;
        }
    }
}

fn neighbours(config: &Config) -> Vec<IpAddr> {
    let settings = &config.network;
    let main = &config.network.networks[0];
    let Method::Static(own) = main.ipv4 else { return Vec::new() };
    let quorum =
        ["controller.quorum.voters", "controller.quorum.bootstrap.servers"].map(|key| config.get(key));
    let hosts = quorum.into_iter().flatten().flat_map(|list| list.split([',', '@', ':', ' ']));
    let hosts = hosts.chain(settings.ntp.iter().map(String::as_str)).filter_map(|host| host.parse().ok());
    let all = main.gateway.map(IpAddr::V4).into_iter().chain(hosts).chain(settings.dns.iter().copied());
    all.filter(|address| own.contains(*address) && *address != own.address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_configured_hosts_of_the_own_subnet_are_probed() {
        let text = "appliance.network.address=192.0.2.11/24\nappliance.network.gateway=192.0.2.1\n\
                    appliance.network.dns=198.51.100.1,fd00::1\nappliance.ntp.servers=time,192.0.2.3\nnode.id=1\n\
                    appliance.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\n\
                    controller.quorum.voters=1@192.0.2.11:9093, 2@192.0.2.12:9093";
        let found = neighbours(&Config::parse(text.as_bytes()).unwrap());
        assert_eq!(format!("{found:?}"), "[192.0.2.1, 192.0.2.12, 192.0.2.3]");
    }
}
