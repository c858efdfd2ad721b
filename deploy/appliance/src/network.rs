//! One network interface, configured statically or by udhcpc, and chronyd as an NTP client.
//!
//! Invariant: only name servers and time servers from the config file or from DHCP are contacted.

use crate::config::Config;
use crate::console::say;
use crate::os::{self, Context, names, read};
use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Links come up at different speeds. This wait makes the choice among them the same at every boot.
const LINK_WAIT: Duration = Duration::from_secs(10);
const RESTART_BACKOFF: Duration = Duration::from_secs(10);

#[derive(Debug, PartialEq)]
struct Lease {
    address: Ipv4Addr,
    prefix: u8,
    gateway: Option<Ipv4Addr>,
    dns: Vec<Ipv4Addr>,
    ntp: Vec<Ipv4Addr>,
}

impl Lease {
    /// Parses a line of the script `lease`. The outer `None` is an event that changes nothing.
    fn parse(line: &str) -> Option<Option<Lease>> {
        let [event, address, prefix, routers, dns, ntp] = line.split('|').collect::<Vec<_>>()[..] else {
            return None;
        };
        let list =
            |text: &str| text.split(' ').filter_map(|word| word.parse().ok()).collect::<Vec<Ipv4Addr>>();
        match event {
            "deconfig" => Some(None),
            "bound" | "renew" => Some(Some(Lease {
                address: address.parse().ok()?,
                prefix: prefix.parse().ok().filter(|prefix| (1..=32).contains(prefix)).unwrap_or(24),
                gateway: list(routers).first().copied(),
                dns: list(dns),
                ntp: list(ntp),
            })),
            _ => None,
        }
    }
}

pub struct Network<'a> {
    config: &'a Config,
    interface: String,
    lease: Option<Lease>,
    dhcp: Option<(Child, Receiver<String>)>,
    chrony: Option<Child>,
    checked: Instant,
}

impl<'a> Network<'a> {
    /// Returns `None` if the machine is told to stop while it waits for a link.
    pub fn start(config: &'a Config) -> Result<Option<Network<'a>>, String> {
        std::fs::write("/proc/sys/kernel/hostname", hostname(config)).context("host name")?;
        std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0").context("ports")?;
        ip("link set lo up")?;
        let Some(interface) = choose_interface(config)? else { return Ok(None) };
        if let Some(mtu) = config.mtu {
            ip(&format!("link set {interface} mtu {mtu}"))?;
        }
        let mut network =
            Network { config, interface, lease: None, dhcp: None, chrony: None, checked: Instant::now() };
        if let Some((address, prefix)) = config.address {
            network.apply(Some(Lease {
                address,
                prefix,
                gateway: config.gateway,
                dns: Vec::new(),
                ntp: Vec::new(),
            }))?;
        } else {
            say!("waiting for DHCP on {}", network.interface);
            network.start_dhcp()?;
        }
        Ok(Some(network))
    }

    pub fn address(&self) -> Option<Ipv4Addr> {
        self.lease.as_ref().map(|lease| lease.address)
    }

    pub fn has_time_server(&self) -> bool {
        self.chrony.is_some()
    }

    /// Applies new leases and restarts the services that have exited.
    pub fn poll(&mut self) {
        if let Err(error) = self.try_poll() {
            say!("warning: {error}");
        }
    }

    fn try_poll(&mut self) -> Result<(), String> {
        let leases = self.dhcp.iter().flat_map(|(_, lines)| lines.try_iter());
        if let Some(lease) = leases.filter_map(|line| Lease::parse(&line)).last() {
            self.apply(lease)?;
        }
        if self.checked.elapsed() > RESTART_BACKOFF {
            self.checked = Instant::now();
            let has_exited = |child: &mut Child| !matches!(child.try_wait(), Ok(None));
            if self.dhcp.as_mut().is_some_and(|(child, _)| has_exited(child)) {
                self.start_dhcp()?;
            }
            if self.chrony.as_mut().is_some_and(has_exited) {
                self.start_chrony()?;
            }
        }
        Ok(())
    }

    fn apply(&mut self, lease: Option<Lease>) -> Result<(), String> {
        if lease == self.lease {
            return Ok(());
        }
        let device = self.interface.clone();
        let subnet = |lease: &Option<Lease>| lease.as_ref().map(|lease| (lease.address, lease.prefix));
        let is_new = subnet(&lease) != subnet(&self.lease);
        if is_new {
            ip(&format!("-4 addr flush dev {device}"))?;
        }
        self.lease = lease;
        let Some(Lease { address, prefix, gateway, dns, .. }) = &self.lease else {
            say!("the DHCP lease of {device} has ended");
            return Ok(());
        };
        if is_new {
            ip(&format!("addr add {address}/{prefix} broadcast + dev {device}"))?;
            say!("address {address}/{prefix} on {device}");
        }
        let servers = if self.config.dns.is_empty() { dns } else { &self.config.dns };
        let resolver: String = servers.iter().map(|server| format!("nameserver {server}\n")).collect();
        std::fs::write("/run/resolv.conf", resolver).context("resolv.conf")?;
        let hosts = format!("127.0.0.1 localhost\n{address} {}\n", hostname(self.config));
        std::fs::write("/run/hosts", hosts).context("hosts")?;
        if let Some(gateway) = gateway {
            // The first route makes a gateway outside the subnet reachable, as clouds with /32 leases need.
            ip(&format!("route replace {gateway} dev {device}"))?;
            ip(&format!("route replace default via {gateway} dev {device}"))?;
        }
        self.start_chrony()
    }

    fn start_dhcp(&mut self) -> Result<(), String> {
        let name = format!("hostname:{}", hostname(self.config));
        let mut command = os::command("udhcpc", &["-f", "-A", "5", "-O", "ntpsrv", "-s", "/usr/bin/lease"]);
        command.args(["-i", &self.interface, "-x", &name]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().context("udhcpc")?;
        let output = BufReader::new(child.stdout.take().expect("it is piped"));
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        self.dhcp = Some((child, lines));
        Ok(())
    }

    fn start_chrony(&mut self) -> Result<(), String> {
        if let Some(mut old) = self.chrony.take() {
            let _ = old.kill().and_then(|()| old.wait());
            let _ = std::fs::remove_file("/run/chronyd.pid");
        }
        let offered = self.lease.iter().flat_map(|lease| &lease.ntp).map(Ipv4Addr::to_string);
        let servers = if self.config.ntp.is_empty() { offered.collect() } else { self.config.ntp.clone() };
        if servers.is_empty() {
            say!("warning: the clock is not synchronized; set appliance.ntp.servers");
            return Ok(());
        }
        let mut text = String::from(
            "port 0\ncmdport 0\nbindcmdaddress /\npidfile /run/chronyd.pid\nmakestep 1 3\nrtcsync\n",
        );
        text.extend(servers.iter().map(|server| format!("server {server} iburst\n")));
        std::fs::write("/run/chrony.conf", text).context("chrony.conf")?;
        let arguments = ["-d", "-u", "_chrony", "-f", "/run/chrony.conf"];
        self.chrony = Some(os::spawn(&mut os::command("chronyd", &arguments))?);
        Ok(())
    }
}

fn hostname(config: &Config) -> &str {
    config.hostname.as_deref().unwrap_or("corelog")
}

/// The configured interface, or else the first one with a link. The others stay down.
fn choose_interface(config: &Config) -> Result<Option<String>, String> {
    let attribute = |name: &str, file: &str| read(format!("/sys/class/net/{name}/{file}"));
    let mut all = names("/sys/class/net");
    all.retain(|name| attribute(name, "type") == "1");
    let described: Vec<String> =
        all.iter().map(|name| format!("{name} {}", attribute(name, "address"))).collect();
    say!("interfaces: {}", described.join(", "));
    if let Some(wanted) = &config.interface {
        all.retain(|name| name == wanted || attribute(name, "address") == *wanted);
    }
    // The appliance is IPv4 only: an interface must not pick up an address that was not configured.
    all.iter()
        .for_each(|name| drop(std::fs::write(format!("/proc/sys/net/ipv6/conf/{name}/disable_ipv6"), "1")));
    all.retain(|name| {
        ip(&format!("link set {name} up")).inspect_err(|error| say!("warning: {error}")).is_ok()
    });
    if all.is_empty() {
        return Err("no usable network interface; check appliance.network.interface".into());
    }
    let (start, mut is_reported) = (Instant::now(), false);
    while crate::power::requested().is_none() {
        let is_late = start.elapsed() > LINK_WAIT;
        if let Some(index) = all.iter().position(|name| attribute(name, "carrier") == "1")
            && (index == 0 || is_late)
        {
            let chosen = all.remove(index);
            all.iter().try_for_each(|name| ip(&format!("link set {name} down")))?;
            return Ok(Some(chosen));
        }
        if is_late && !std::mem::replace(&mut is_reported, true) {
            say!("waiting for a link on {}", all.join(", "));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(None)
}

/// The words of `line` are parsed addresses, numbers and the kernel's interface names, so none contains a
/// space.
fn ip(line: &str) -> Result<(), String> {
    os::run("ip", &line.split(' ').collect::<Vec<_>>()).map(drop).context(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_keeps_only_well_formed_addresses() {
        let ip = |last| Ipv4Addr::new(192, 0, 2, last);
        let lease =
            Lease { address: ip(7), prefix: 25, gateway: Some(ip(1)), dns: vec![ip(3)], ntp: Vec::new() };
        assert_eq!(Lease::parse("bound|192.0.2.7|25|192.0.2.1 192.0.2.2|x 192.0.2.3|"), Some(Some(lease)));
        assert_eq!(Lease::parse("deconfig|||||"), Some(None));
        for ignored in ["leasefail|||||", "bound|x|24|||", "bound", ""] {
            assert_eq!(Lease::parse(ignored), None);
        }
    }
}
