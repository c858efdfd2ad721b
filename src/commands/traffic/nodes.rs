//! Collects one route's figures from the nodes of a cluster: through one console and its peers, or through
//! the console of each broker that no earlier one has covered.

use super::Options;
use crate::admin::CONSOLE_PEER_TIMEOUT;
use crate::admin::console_session::{Credentials, Session};
use crate::admin::listener::{ADMIN, Listener};
use client::Connection;
use console::api::nodes::{NodeResult, Nodes};
use kafka_client::admin::configs::Resource;
use kafka_client::cluster::{self, Cluster, Node};
use kafka_client::failure::Exception;
use kafka_client::health::software::{Software, identify};
use metadata::config::Props;
use protocol::ErrorCode;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const URL_DEFAULT: &str = "http://localhost:9404";
const BROKER_TIMEOUT: Duration = Duration::from_secs(10);
/// For a broker's configs, once the cluster has responded. Each silent broker delays the command by this.
const CONFIGS_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a broker that a console has already waited for in vain. The console may lack a route to it.
const SILENT_CONFIGS_TIMEOUT: Duration = Duration::from_millis(300);
/// Longer than a console waits for a peer.
const PEERS_TIMEOUT: Duration = Duration::from_secs(10);
const PEERS_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A console does not know what its brokers run.
const UNLISTED: &str = "corelog.console.peers does not list it, or it runs Apache Kafka";

/// By node id. No node is in both maps.
pub struct Figures<T> {
    pub seen: BTreeMap<i32, T>,
    /// The reason for each.
    pub unseen: BTreeMap<i32, String>,
    /// The nodes for whose response a console has waited long.
    pub silent: BTreeSet<i32>,
}

pub fn read<T: DeserializeOwned>(options: &Options, route: &str) -> Result<Figures<T>, String> {
    let message =
        |exception: Exception| exception.cause.as_deref().unwrap_or(&exception).message().to_owned();
    let props = cluster::load(options.command_config.as_deref()).map_err(message)?;
    let credentials = Credentials::new(props.clone(), options.certificate.as_deref())?;
    let mut figures = Figures { seen: BTreeMap::new(), unseen: BTreeMap::new(), silent: BTreeSet::new() };
    let Some(servers) = &options.bootstrap_server else {
        let session = Session::open(options.url.as_deref().unwrap_or(URL_DEFAULT), &credentials, None)?;
        return figures.add(session, route).map(|()| figures);
    };
    let mut cluster = Cluster::new(servers, false, props).map_err(message)?;
    cluster.set_quiet();
    cluster.set_timeout(BROKER_TIMEOUT);
    let unreachable = |exception| format!("{servers}: {}", message(exception));
    let cluster_id = cluster.id().map_err(unreachable)?;
    let mut brokers = cluster.nodes().map_err(unreachable)?;
    // The named broker is the one most likely to be reachable.
    brokers.sort_by_key(|it| !servers.contains(&format!("{}:{}", it.host, it.port)));
    for broker in brokers {
        let id = broker.id;
        if figures.seen.contains_key(&id) {
            continue;
        }
        let is_silent = figures.silent.contains(&id);
        cluster.set_timeout(if is_silent { SILENT_CONFIGS_TIMEOUT } else { CONFIGS_TIMEOUT });
        let configs = cluster.describe_configs(Resource::Broker, &broker.id.to_string(), false);
        let configs = configs.map_err(|it| {
            if it.is(ErrorCode::RequestTimedOut) {
                format!("it did not respond at {}:{}", broker.host, broker.port)
            } else {
                format!("its console cannot be found; pass --url: {}", message(it))
            }
        });
        let added = configs.and_then(|configs| {
            let configs = configs.into_iter().map(|it| (it.name, it.value)).collect();
            let url = console_url(&broker, &configs, || software_of(&cluster, &broker))?;
            figures.add(Session::open(&url, &credentials, Some((&cluster_id, id)))?, route)
        });
        if let Err(why) = added {
            figures.unseen.insert(id, why);
        }
    }
    Ok(figures)
}

impl<T: DeserializeOwned> Figures<T> {
    fn add(&mut self, mut session: Session<'_>, route: &str) -> Result<(), String> {
        session.sign_in()?;
        // The nonce keeps the console from returning a peer's response to an earlier command.
        let route = format!("{route}&nodes=all&nonce={}", crate::os::wall_clock().0);
        let since = Instant::now();
        let is_pending = |node: &&NodeResult<Value>| node.figures.is_none() && node.error.is_none();
        let response = loop {
            // Each node's figures are read on their own, so that one node cannot hide the others.
            let response: Nodes<Value> = session.get(&route)?;
            let pending = Vec::from_iter(response.nodes.iter().filter(is_pending).map(|node| node.id));
            if since.elapsed() > CONSOLE_PEER_TIMEOUT / 2 {
                self.silent.extend(&pending);
            }
            if pending.is_empty() || since.elapsed() > PEERS_TIMEOUT {
                break response;
            }
            std::thread::sleep(PEERS_POLL_INTERVAL);
        };
        for NodeResult { id, figures, error } in response.nodes {
            match figures.as_ref().map(T::deserialize) {
                Some(Ok(figures)) => drop(self.seen.insert(id, figures)),
                Some(Err(error)) => {
                    drop(self.unseen.insert(id, format!("its response cannot be read: {error}")))
                }
                None => drop(self.unseen.insert(id, error.unwrap_or_else(|| "timed out".to_owned()))),
            }
        }
        for id in response.unlisted {
            self.unseen.entry(id).or_insert_with(|| UNLISTED.to_owned());
        }
        self.unseen.retain(|id, _| !self.seen.contains_key(id));
        Ok(())
    }
}

fn software_of(cluster: &Cluster, broker: &Node) -> Option<Software> {
    let address = format!("{}:{}", host_of(broker), broker.port);
    let connection = Connection::connect_with(&address, "corelog", CONFIGS_TIMEOUT, cluster.security());
    identify(&mut connection.ok()?).ok()
}

/// `configs` are the broker's, as DescribeConfigs returns them. They do not tell a console at the default
/// address from Kafka, which has none.
fn console_url(
    broker: &Node,
    configs: &BTreeMap<String, Option<String>>,
    software: impl FnOnce() -> Option<Software>,
) -> Result<String, String> {
    let mut props = Props::new();
    match configs.get(ADMIN.address) {
        Some(Some(address)) => drop(props.insert(ADMIN.address.to_owned(), address.clone())),
        None if software() != Some(Software::Kafka) => {}
        _ => return Err("it runs Apache Kafka, which lacks this feature".to_owned()),
    }
    let [admin, _] = Listener::read_both(&props).map_err(|error| error.message)?;
    let admin = admin.ok_or_else(|| format!("its {} is off", ADMIN.address))?;
    let has_tls =
        configs.get(ADMIN.tls).is_some_and(|it| it.as_deref().is_none_or(|name| !name.trim().is_empty()));
    let port = &admin.address[admin.host().len()..];
    let host = match admin.host() {
        "0.0.0.0" | "[::]" => host_of(broker),
        host => host.to_owned(),
    };
    Ok(format!("{}://{host}{port}", if has_tls { "https" } else { "http" }))
}

fn host_of(broker: &Node) -> String {
    if broker.host.contains(':') { format!("[{}]", broker.host) } else { broker.host.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_brokers_console_is_found_from_its_configs() {
        let broker = Node { id: 1, host: "kafka-1".into(), port: 9092, rack: None };
        let url = |configs: &[(&str, Option<&str>)]| {
            let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned)));
            console_url(&broker, &configs.collect(), || None)
        };
        assert_eq!(url(&[]).unwrap(), URL_DEFAULT);
        let public = [(ADMIN.address, Some("0.0.0.0:1")), (ADMIN.tls, Some("SSL"))];
        assert_eq!(url(&public).unwrap(), "https://kafka-1:1");
        assert_eq!(
            url(&[(ADMIN.address, Some("[::1]:1")), (ADMIN.tls, Some(""))]).unwrap(),
            "http://[::1]:1"
        );
        assert!(url(&[(ADMIN.address, Some(""))]).unwrap_err().contains("is off"));
        assert!(url(&[(ADMIN.address, None)]).unwrap_err().contains("Apache Kafka"));
    }

    #[test]
    fn the_default_address_is_tried_only_for_a_broker_that_may_have_the_figures() {
        let broker = Node { id: 1, host: "kafka-1".into(), port: 9092, rack: None };
        let url = |software| console_url(&broker, &BTreeMap::new(), || Some(software));
        assert_eq!(url(Software::Corelog("1.0.0".into())).unwrap(), URL_DEFAULT);
        assert!(url(Software::Kafka).unwrap_err().contains("it runs Apache Kafka, which"));
    }
}
