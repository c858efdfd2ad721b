//! udhcpc on one interface, and the lease that it reports through the script `lease`.
//!
//! Invariant: a lease holds only parsed numbers, addresses and host names. Anything else is dropped.

use super::addresses::{Cidr, Route};
use super::process::Process;
use super::settings::{IPV6_MTU_MIN, is_host_name};
use crate::os::{self, Context};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::IpAddr;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, sync_channel};

#[derive(Clone, Debug, PartialEq)]
pub struct Lease {
    pub address: Cidr,
    pub routes: Vec<Route>,
    pub mtu: Option<u16>,
    pub dns: Vec<IpAddr>,
    pub ntp: Vec<IpAddr>,
    pub hostname: Option<String>,
    pub search: Vec<String>,
}

pub struct Client {
    pub process: Process,
    pub lease: Option<Lease>,
    changes: Receiver<Option<Lease>>,
}

impl Client {
    /// udhcpc retries for as long as it runs, with or without a link.
    pub fn start(device: &str, hostname: &str) -> Result<Client, String> {
        let mut command = os::command("udhcpc", &["-f", "-A", "1", "-s", "/usr/bin/lease", "-i", device]);
        command.args(["ntpsrv", "search", "mtu", "staticroutes"].into_iter().flat_map(|name| ["-O", name]));
        command.args(["-x", &format!("hostname:{hostname}")]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = Process(command.spawn().context("udhcpc")?);
        let output = BufReader::new(process.0.stdout.take().expect("it is piped"));
        let (sender, changes) = sync_channel(8);
        let forward = move || read_changes(output).try_for_each(|change| sender.send(change).ok());
        std::thread::Builder::new().spawn(forward).context("udhcpc")?;
        Ok(Client { process, lease: None, changes })
    }

    pub fn poll(&mut self) {
        if let Some(lease) = self.changes.try_iter().last() {
            self.lease = lease;
        }
    }
}

/// Each item is a new lease, or `None` for the end of one.
fn read_changes(output: impl BufRead) -> impl Iterator<Item = Option<Lease>> {
    let mut fields = BTreeMap::new();
    output.split(0).map_while(Result::ok).filter_map(move |field| {
        match String::from_utf8_lossy(&field).split_once('=')? {
            ("event", "deconfig") => Some(None),
            ("event", "bound" | "renew") => parse(&fields).map(Some),
            (name, value) => {
                fields.insert(name.to_string(), value.to_string());
                None
            }
        }
    })
}

fn parse(fields: &BTreeMap<String, String>) -> Option<Lease> {
    let field = |name: &str| fields.get(name).map_or("", String::as_str);
    let addresses =
        |name: &str| field(name).split(' ').filter_map(|it| it.parse().ok()).collect::<Vec<IpAddr>>();
    // udhcpc replaces a malformed name with "bad".
    let is_name = |name: &&str| is_host_name(name) && *name != "bad";
    let prefix = field("mask").parse().ok().filter(|prefix| (1..=32).contains(prefix)).unwrap_or(24);
    let address =
        Some(Cidr { address: IpAddr::V4(field("ip").parse().ok()?), prefix }).filter(Cidr::is_host)?;
    let words: Vec<&str> = field("staticroutes").split(' ').collect();
    let mut routes: Vec<Route> =
        words.as_chunks().0.iter().filter_map(|[to, via]| Route::parse(to, via)).collect();
    // RFC 3442 ignores the router beside classless routes. That would cut off a node that relies on it.
    if routes.iter().all(|route| route.to.prefix > 0) {
        routes.extend(addresses("router").first().copied().map(Route::default_via));
    }
    let domains = field(if field("search").is_empty() { "domain" } else { "search" });
    Some(Lease {
        address,
        routes,
        mtu: field("mtu").parse().ok().filter(|mtu| *mtu >= IPV6_MTU_MIN),
        dns: addresses("dns"),
        ntp: addresses("ntpsrv"),
        hostname: Some(field("hostname")).filter(|name| is_name(name) && name.len() <= 64).map(String::from),
        search: domains.split(' ').filter(is_name).map(String::from).collect(),
    })
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn lease(options: &[(&str, &str)]) -> Lease {
        let [change] = run_script("bound", options).try_into().unwrap();
        change.unwrap()
    }

    fn run_script(event: &str, options: &[(&str, &str)]) -> Vec<Option<Lease>> {
        let mut command = os::command("/bin/sh", &["-c", include_str!("../../lease"), "lease", event]);
        let done = command.env("ip", "192.0.2.7").envs(options.iter().copied()).output().unwrap();
        read_changes(&done.stdout[..]).collect()
    }

    #[test]
    fn only_a_valid_lease_or_its_end_is_a_change() {
        assert_eq!(run_script("deconfig", &[]), [None]);
        assert_eq!(run_script("leasefail", &[]), []);
        assert_eq!(run_script("bound", &[("ip", "0.0.0.0")]), []);
    }

    #[test]
    fn classless_default_route_and_search_list_override_router_and_domain() {
        let options = [
            ("router", "192.0.2.1 192.0.2.2"),
            ("domain", "a.test"),
            ("search", "b.test c.test"),
            ("staticroutes", "0.0.0.0/0 192.0.2.3"),
        ];
        for (count, gateway, search) in [(2, "192.0.2.1", "a.test"), (4, "192.0.2.3", "b.test c.test")] {
            let lease = lease(&options[..count]);
            assert_eq!(lease.routes, [Route::default_via(gateway.parse().unwrap())]);
            assert_eq!(lease.search.join(" "), search);
        }
    }

    #[test]
    fn text_from_dhcp_cannot_forge_a_field_a_line_or_an_argument() {
        for text in ["a\nevent=deconfig", "a\\0event=deconfig\\0", "$(id)", "-f", "a|b", "%s", "bad"] {
            let names =
                ["hostname", "domain", "search", "staticroutes", "mtu", "dns", "ntpsrv", "router", "mask"];
            assert_eq!(lease(&names.map(|name| (name, text))), lease(&[]), "{text}");
        }
    }
}
