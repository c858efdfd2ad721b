//! Finds the URL of a broker that this node's `corelog.console.peers` does not list, such as one that was
//! added later. It is the broker's entry in its own list, which DescribeConfigs returns.
//!
//! The URL is sent a token that opens that broker's figures, so these invariants guard it:
//! - only a registered broker is asked, on the inter-broker listener and with this broker's credentials;
//! - only the broker's static config counts, so a client that may alter configs cannot choose the URL;
//! - a token leaves the host without TLS only if this node's own list already lets the secret do so.

use super::config::{self, Config, PEERS};
use crate::log;
use crate::view::inter_broker::InterBroker;
use client::Connection;
use hyper::Uri;
use kafka_client::admin::configs::{self, Entry, Resource};
use protocol::enums::ConfigSource;
use protocol::{BrokerEpoch, BrokerId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const CLIENT_ID: &str = "corelog-console";
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_BACKOFF: Duration = Duration::from_secs(10);

pub struct Discovery {
    /// This node, and those that it lists.
    known_ids: BTreeSet<i32>,
    allows_plain_http: bool,
    /// Of registered brokers only.
    lookups: BTreeMap<BrokerId, Lookup>,
}

struct Lookup {
    /// A static config changes only with a restart, which gives the broker a new epoch.
    epoch: BrokerEpoch,
    url: Option<Uri>,
    /// `None` once the broker has responded.
    retry_at: Option<Instant>,
}

impl Discovery {
    pub fn new(config: &Config, own_id: i32) -> Self {
        let known_ids = config.peers.keys().copied().chain([own_id]).collect();
        Self { known_ids, allows_plain_http: config.exposes_secret(), lookups: BTreeMap::new() }
    }

    /// Returns all URLs that were found. It blocks while it asks the brokers that are new or have restarted.
    pub fn refresh(&mut self, cluster: &InterBroker) -> BTreeMap<i32, Uri> {
        self.lookups.retain(|id, _| cluster.image.brokers.contains_key(id));
        for broker in cluster.image.alive_brokers().filter(|it| !self.known_ids.contains(&it.id.0)) {
            let last = self.lookups.get(&broker.id);
            let is_repeated = last.is_some_and(|it| it.epoch == broker.epoch);
            if is_repeated && last.and_then(|it| it.retry_at).is_none_or(|at| Instant::now() < at) {
                continue;
            }
            let Some(address) = cluster.address(broker.id) else { continue };
            let (url, retry_at) = match describe(cluster, &address, broker.id) {
                Ok(entries) => {
                    let accepted = accept(&entries, broker.id, &address, self.allows_plain_http);
                    (accepted.inspect_err(|why| warn(broker.id, why)).ok().flatten(), None)
                }
                Err(why) => {
                    if !is_repeated {
                        warn(broker.id, &why);
                    }
                    (last.and_then(|it| it.url.clone()), Some(Instant::now() + RETRY_BACKOFF))
                }
            };
            self.lookups.insert(broker.id, Lookup { epoch: broker.epoch, url, retry_at });
        }
        self.lookups.iter().filter_map(|(id, lookup)| Some((id.0, lookup.url.clone()?))).collect()
    }
}

fn describe(cluster: &InterBroker, address: &str, id: BrokerId) -> Result<Vec<Entry>, String> {
    let results =
        Connection::connect_with(address, CLIENT_ID, TIMEOUT, &cluster.security).and_then(|mut it| {
            configs::describe(&mut it, Resource::Broker, &[&id.0.to_string()], Some(&[PEERS]), true)
        });
    let (_, entries) = results.map_err(|error| error.to_string())?.into_iter().next().ok_or("no result")?;
    entries.map_err(|error| error.to_string())?.map_err(|exception| exception.message().to_owned())
}

/// `None` if the broker names no URL, as Kafka and earlier releases do not. `address` is its `HOST:PORT`.
fn accept(
    entries: &[Entry],
    id: BrokerId,
    address: &str,
    allows_plain_http: bool,
) -> Result<Option<Uri>, &'static str> {
    // The entry's own value is a dynamic one, if that is set.
    let mut synonyms = entries.iter().flat_map(|entry| &entry.synonyms);
    let in_file = synonyms
        .find(|(name, _, source)| name == PEERS && *source == ConfigSource::StaticBrokerConfig.code());
    let url = in_file.and_then(|(_, list, _)| config::url_in(list.as_deref()?, id.0));
    let Some(url) = url else { return Ok(None) };
    let is_on_this_host = address.rsplit_once(':').is_some_and(|(host, _)| config::is_loopback(host));
    if url.host().is_some_and(config::is_loopback) && !is_on_this_host {
        return Err("its URL is a loopback address");
    }
    if config::exposes_secret(&url) && !allows_plain_http {
        return Err("its URL must start with https://");
    }
    Ok(Some(url))
}

fn warn(id: BrokerId, why: &str) {
    log::warn("cannot add a broker to the console's peers", &[("node.id", &id.0), ("error", &why)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first layer applies.
    fn entry(layers: &[(&str, ConfigSource)]) -> Entry {
        let synonyms = layers.iter().map(|&(list, source)| (PEERS.into(), Some(list.into()), source.code()));
        Entry {
            name: PEERS.into(),
            value: Some(layers[0].0.into()),
            source: layers[0].1.code(),
            is_sensitive: false,
            synonyms: synonyms.collect(),
        }
    }

    fn url(list: &str, source: ConfigSource, address: &str, allows_plain_http: bool) -> String {
        accept(&[entry(&[(list, source)])], BrokerId(4), address, allows_plain_http)
            .map_or_else(str::to_owned, |url| url.map_or_default(|it| it.to_string()))
    }

    #[test]
    fn only_a_brokers_own_entry_in_its_static_config_is_its_url() {
        let list = "1@https://a:1, 4@https://d:1";
        assert_eq!(url(list, ConfigSource::StaticBrokerConfig, "d:9092", false), "https://d:1/");
        assert_eq!(url("1@https://a:1", ConfigSource::StaticBrokerConfig, "d:9092", false), "");
        for source in [ConfigSource::DynamicBrokerConfig, ConfigSource::DynamicDefaultBrokerConfig] {
            assert_eq!(url(list, source, "d:9092", false), "");
        }
    }

    #[test]
    fn a_found_url_does_not_weaken_the_transport_of_its_token() {
        let url = |list, address, allows| url(list, ConfigSource::StaticBrokerConfig, address, allows);
        assert_eq!(url("4@http://d:1", "d:9092", false), "its URL must start with https://");
        assert_eq!(url("4@http://d:1", "d:9092", true), "http://d:1/");
        assert_eq!(url("4@http://localhost:1", "d:9092", true), "its URL is a loopback address");
        assert_eq!(url("4@http://localhost:1", "127.0.0.1:9092", false), "http://localhost:1/");
    }

    #[test]
    fn a_dynamic_config_does_not_hide_the_static_one() {
        let entry = entry(&[
            ("4@https://other:1", ConfigSource::DynamicDefaultBrokerConfig),
            ("4@https://d:1", ConfigSource::StaticBrokerConfig),
        ]);
        assert_eq!(accept(&[entry], BrokerId(4), "d:9092", false), Ok(Some(Uri::from_static("https://d:1"))));
    }
}
