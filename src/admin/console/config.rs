//! The settings of the console's view of other nodes, and of its lag history.
//!
//! Invariant: an error quotes neither the secret nor a URL, which may hold a password.

use aws_lc_rs::hmac;
use hyper::Uri;
use metadata::config::Props;
use metadata::config::error::ConfigError;
use metadata::config::own;
use security::secret::Secret;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

pub const PEERS: &str = "corelog.console.peers";
pub const SECRET: &str = "corelog.console.peers.secret";
pub const LAG_INTERVAL: &str = "corelog.console.lag.interval.ms";
const LAG_INTERVAL_MS_DEFAULT: u32 = 15_000;
const BEARER: &str = "Bearer ";
const SECRET_SIZE_MIN: usize = 16;

#[derive(Clone, Debug)]
pub struct Config {
    /// An HTTP listener of each node, by node id. It may include this node.
    pub peers: BTreeMap<i32, Uri>,
    /// The `Authorization` header between nodes. Without it, this node serves no peer and has none.
    pub authorization: Option<Secret>,
    /// Zero if no history is kept.
    pub lag_interval: Duration,
}

impl Config {
    pub fn read(props: &Props) -> Result<Self, ConfigError> {
        let get = |key: &str| props.get(key).map(|text| text.trim()).filter(|text| !text.is_empty());
        let invalid = |key: &str, why: &str| ConfigError::invalid_value(key, "[hidden]", why);
        let mut peers = BTreeMap::new();
        for entry in get(PEERS).into_iter().flat_map(|list| list.split(',')) {
            let why = "Must be ID@http://HOST:PORT or ID@https://HOST:PORT, separated by commas";
            let (id, url) = parse_peer(entry.trim()).ok_or_else(|| invalid(PEERS, why))?;
            if peers.insert(id, url).is_some() {
                return Err(invalid(PEERS, &format!("Node {id} is listed twice")));
            }
        }
        let authorization = match get(SECRET) {
            None if peers.is_empty() => None,
            None => return Err(invalid(PEERS, &format!("It needs {SECRET}"))),
            Some(text) if text.contains("${") => {
                return Err(invalid(SECRET, "A variable in it has no value"));
            }
            Some(text) if text.len() < SECRET_SIZE_MIN || !text.bytes().all(|it| it.is_ascii_graphic()) => {
                let why = format!("Must be at least {SECRET_SIZE_MIN} ASCII characters, without spaces");
                return Err(invalid(SECRET, &why));
            }
            Some(text) => Some(Secret::new(format!("{BEARER}{text}"))),
        };
        let interval_ms = own::parse(props, LAG_INTERVAL, "Must be 0, or from 1000 to 3600000", |text| {
            text.parse::<u32>().ok().filter(|ms| matches!(ms, 0 | 1000..=3_600_000))
        })?;
        let lag_interval = Duration::from_millis(interval_ms.unwrap_or(LAG_INTERVAL_MS_DEFAULT).into());
        Ok(Self { peers, authorization, lag_interval })
    }

    /// The `Authorization` header for a peer that was found at `url`. It does not reveal the secret, and only
    /// the node that lists itself with this id and URL accepts it.
    pub fn authorization_for(&self, cluster_id: &str, node_id: i32, url: &Uri) -> Option<Secret> {
        let secret = self.authorization.as_ref()?.expose().strip_prefix(BEARER.as_bytes())?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
        let tag = hmac::sign(&key, format!("{cluster_id} {node_id} {url}").as_bytes());
        Some(Secret::new(format!("{BEARER}{}", fleet::hex(tag.as_ref()))))
    }

    /// The `Authorization` headers with which this node serves a peer; none without the secret.
    pub fn accepted_authorizations(&self, cluster_id: &str, own_id: i32) -> Vec<Secret> {
        let own = self.peers.get(&own_id).and_then(|url| self.authorization_for(cluster_id, own_id, url));
        self.authorization.iter().cloned().chain(own).collect()
    }

    /// Whether the secret is sent to another host without TLS.
    pub fn exposes_secret(&self) -> bool {
        self.peers.values().any(exposes_secret)
    }
}

/// Whether a request to this URL leaves the host without TLS.
pub fn exposes_secret(url: &Uri) -> bool {
    url.scheme_str() == Some("http") && !url.host().is_some_and(is_loopback)
}

pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

/// A node's URL in a value of [`PEERS`].
pub fn url_in(list: &str, node_id: i32) -> Option<Uri> {
    list.split(',')
        .filter_map(|entry| parse_peer(entry.trim()))
        .find(|(id, _)| *id == node_id)
        .map(|(_, url)| url)
}

fn parse_peer(entry: &str) -> Option<(i32, Uri)> {
    let (id, text) = entry.split_once('@')?;
    let id: i32 = id.parse().ok()?;
    let url: Uri = text.parse().ok()?;
    let is_valid = matches!(url.scheme_str()?, "http" | "https")
        && !url.host()?.is_empty()
        && url.port_u16().is_some()
        && url.path() == "/"
        && !text.contains(['@', '?', '#']);
    (id >= 0 && is_valid).then_some((id, url))
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "hunter2-hunter2-hunter2";

    fn read(peers: &str, secret: &str) -> Result<Config, ConfigError> {
        Config::read(&Props::from([(PEERS.into(), peers.into()), (SECRET.into(), secret.into())]))
    }

    #[test]
    fn peers_are_off_by_default_and_plain_http_to_another_host_is_detected() {
        assert!(Config::read(&Props::new()).unwrap().authorization.is_none());
        assert!(!read("1@https://a:1/, 2@http://[::1]:2", VALID).unwrap().exposes_secret());
        assert!(read("1@http://a:1", VALID).unwrap().exposes_secret());
    }

    #[test]
    fn malformed_peers_and_weak_secrets_are_rejected_without_being_quoted() {
        let lists =
            ["http://a:1", "1@a:1", "1@http://a", "1@http://u:hunter2@a:1", "1@http://a:1,1@http://b:1"];
        let secrets = ["", "hunter2", "${env:hunter2-hunter2}", "hunter2\nhunter2-hunter2"];
        let results = lists.map(|it| read(it, VALID)).into_iter();
        for result in results.chain(secrets.map(|it| read("1@http://a:1", it))) {
            assert!(!result.unwrap_err().message.contains("hunter2"));
        }
    }

    #[test]
    fn a_found_peers_token_opens_only_the_node_with_its_id_and_url() {
        let sender = read("1@https://a:1", VALID).unwrap();
        let token = |cluster, id, url| sender.authorization_for(cluster, id, &Uri::from_static(url)).unwrap();
        let own = token("c", 4, "https://d:1");
        assert_eq!(own.expose(), b"Bearer b6961be45d04a4d80947e3e9e88e011085c5b4f673d15febafbf153139900329");

        let list = "1@https://a:1, 4@https://d:1/";
        let accepted = read(list, VALID).unwrap().accepted_authorizations("c", 4);
        assert_eq!(accepted, [sender.authorization.clone().unwrap(), own.clone()]);
        for other in
            [token("x", 4, "https://d:1"), token("c", 5, "https://d:1"), token("c", 4, "https://e:1")]
        {
            assert!(!accepted.contains(&other));
        }
        assert!(!read(list, VALID).unwrap().accepted_authorizations("c", 1).contains(&own));
        assert!(read("", "").unwrap().accepted_authorizations("c", 4).is_empty());
    }
}
