//! Rejects requests from other machines and from other sites' pages, before any credentials are looked at.
//!
//! - The peer check keeps records private where the admin listener is open to scrapers and probes.
//! - The Host check stops DNS rebinding, which needs a name that the other site controls. An IP address is no
//!   such name.
//! - The Origin check stops another site's script, including one on another port of this host.

use crate::call::{Failure, Kind};
use crate::config::{Config, HOSTS, REMOTE};
use http::HeaderMap;
use http::header::{HOST, ORIGIN};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The other end of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    pub address: SocketAddr,
    pub has_tls: bool,
}

/// A service mesh forwards remote connections from other addresses of 127.0.0.0/8.
const LOCAL: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-real-ip"];

impl Peer {
    /// Whether a request with these headers is from a client on the node's own host.
    #[must_use]
    pub fn is_local(self, headers: &HeaderMap) -> bool {
        let is_proxied = PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
        !is_proxied && LOCAL.contains(&self.address.ip().to_canonical())
    }
}

/// Checks the peer address and the Host header of every request.
pub fn check_client(config: &Config, peer: Peer, headers: &HeaderMap) -> Result<(), Failure> {
    if !config.allows_remote && !peer.is_local(headers) {
        return Err(forbidden(format!(
            "The console serves only clients on the node's own host. Use an SSH tunnel or kubectl port-forward, or set \
             {REMOTE}=true (in a container, KAFKA_CORELOG_CONSOLE_REMOTE=true)."
        )));
    }
    let host = host_of(text(headers, HOST.as_str()).unwrap_or_default());
    let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    if is_address || host.eq_ignore_ascii_case("localhost") || config.has_host(host) {
        return Ok(());
    }
    Err(forbidden(format!("The console is not served under this host name. Add it to {HOSTS}.")))
}

/// Checks the origin. It applies only to the API, since other sites may link to the page.
pub fn check_origin(config: &Config, headers: &HeaderMap) -> Result<(), Failure> {
    let site = headers.get("sec-fetch-site");
    let is_own_origin = |origin: &str| {
        let authority = origin.split_once("://").map_or("", |(_, authority)| authority);
        // A reverse proxy may have replaced the Host header.
        text(headers, HOST.as_str()).is_some_and(|host| host.eq_ignore_ascii_case(authority))
            || (config.allows_remote && config.has_host(host_of(authority)))
    };
    let is_own = site.is_none_or(|site| site == "same-origin" || site == "none")
        && headers.get(ORIGIN).is_none_or(|origin| origin.to_str().is_ok_and(is_own_origin));
    if is_own { Ok(()) } else { Err(forbidden("The request came from another site's page.")) }
}

pub fn forbidden(message: impl Into<String>) -> Failure {
    Failure::new(Kind::Forbidden, message)
}

pub fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

fn host_of(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    fn admits(config: &Config, address: &str, host: &str) -> bool {
        let peer = Peer { address: SocketAddr::new(address.parse().unwrap(), 50_000), has_tls: false };
        check_client(config, peer, &headers(&[("host", host)])).is_ok()
    }

    #[test]
    fn only_the_two_localhost_addresses_are_admitted_by_default() {
        let local = Config::default();
        let remote = Config { allows_remote: true, ..Config::default() };
        for address in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            assert!(admits(&local, address, "localhost:9404"), "{address}");
        }
        for address in ["127.0.0.6", "192.0.2.1", "2001:db8::1", "::ffff:192.0.2.1"] {
            assert!(!admits(&local, address, "localhost:9404") && admits(&remote, address, "localhost:9404"));
        }
    }

    #[test]
    fn the_host_header_must_be_an_ip_address_localhost_or_a_configured_name() {
        let config = Config { hosts: vec!["kafka.example".into()], ..Config::default() };
        for host in ["localhost", "LOCALHOST:1", "127.0.0.1:9404", "[::1]", "[::1]:9404", "Kafka.Example:443"]
        {
            assert!(admits(&config, "::1", host), "{host}");
        }
        for host in [
            "",
            "a.example",
            "localhost.a.example",
            "127.0.0.1.a.example",
            "a.kafka.example",
            "localhost:1@a",
        ] {
            assert!(!admits(&config, "::1", host), "{host}");
        }
    }

    #[test]
    fn an_origin_with_another_port_of_the_same_host_is_rejected() {
        let config = Config { hosts: vec!["kafka.example".into()], allows_remote: true, ..Config::default() };
        let passes = |pair| check_origin(&config, &headers(&[("host", "localhost:9404"), pair])).is_ok();
        assert!(passes(("origin", "http://localhost:9404")) && passes(("origin", "https://kafka.example")));
        for origin in ["http://localhost:3000", "http://localhost", "null", "", "https://a.example"] {
            assert!(!passes(("origin", origin)), "{origin}");
        }
        assert!(passes(("sec-fetch-site", "same-origin")) && !passes(("sec-fetch-site", "same-site")));
    }
}
