//! Collects one route's figures from the nodes of a cluster: through one console and its peers, or through
//! the console of each broker that no earlier one has covered.

use super::Options;
use super::session::{Credentials, Session};
use crate::admin::listener::{ADMIN, Listener};
use kafka_client::admin::configs::Resource;
use kafka_client::cluster::{self, Cluster, Node};
use kafka_client::failure::Exception;
use metadata::config::Props;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const URL_DEFAULT: &str = "http://localhost:9404";
const BROKER_TIMEOUT: Duration = Duration::from_secs(10);
/// For a broker's configs, once the cluster has responded. Each silent broker delays the command by this.
const CONFIGS_TIMEOUT: Duration = Duration::from_secs(3);
/// Longer than a console waits for a peer.
const PEERS_TIMEOUT: Duration = Duration::from_secs(10);
const PEERS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// By node id. No node is in both maps.
#[derive(Default)]
pub struct Figures {
    pub seen: BTreeMap<i64, Value>,
    /// The reason for each.
    pub unseen: BTreeMap<i64, String>,
}

pub fn read(options: &Options, route: &str) -> Result<Figures, String> {
    let message =
        |exception: Exception| exception.cause.as_deref().unwrap_or(&exception).message().to_owned();
    let props = cluster::load(options.command_config.as_deref()).map_err(message)?;
    let credentials = Credentials::new(props.clone(), options.certificate.as_deref())?;
    let mut figures = Figures::default();
    let Some(servers) = &options.bootstrap_server else {
        let session = Session::open(options.url.as_deref().unwrap_or(URL_DEFAULT), &credentials, None)?;
        return figures.add(session, route).map(|()| figures);
    };
    let mut cluster = Cluster::new(servers, false, props).map_err(message)?;
    cluster.set_quiet();
    cluster.set_timeout(BROKER_TIMEOUT);
    let unreachable = |exception| format!("{servers}: {}", message(exception));
    let (cluster_id, mut brokers) =
        (cluster.id().map_err(unreachable)?, cluster.nodes().map_err(unreachable)?);
    // The named broker is the one most likely to be reachable.
    brokers.sort_by_key(|it| !servers.contains(&format!("{}:{}", it.host, it.port)));
    cluster.set_timeout(CONFIGS_TIMEOUT);
    for broker in brokers {
        let id = i64::from(broker.id);
        if figures.seen.contains_key(&id) {
            continue;
        }
        let configs = cluster.describe_configs(Resource::Broker, &broker.id.to_string(), false);
        let configs = configs.map_err(|it| {
            if it.class.ends_with(".TimeoutException") {
                format!("it did not respond at {}:{}", broker.host, broker.port)
            } else {
                format!("its console cannot be found; pass --url: {}", message(it))
            }
        });
        let added = configs.and_then(|configs| {
            let url = console_url(&broker, &configs.into_iter().map(|it| (it.name, it.value)).collect())?;
            figures.add(Session::open(&url, &credentials, Some((&cluster_id, id)))?, route)
        });
        if let Err(why) = added {
            figures.unseen.insert(id, why);
        }
    }
    Ok(figures)
}

impl Figures {
    fn add(&mut self, mut session: Session<'_>, route: &str) -> Result<(), String> {
        session.sign_in()?;
        // The nonce keeps the console from returning a peer's response to an earlier command.
        let route = format!("{route}&nodes=all&nonce={}", crate::settings::wall_clock().0);
        let deadline = Instant::now() + PEERS_TIMEOUT;
        let is_pending = |node: &Value| node["figures"].is_null() && node["error"].is_null();
        let response = loop {
            let response = session.get(&route)?;
            if !list(&response["nodes"]).any(is_pending) || Instant::now() > deadline {
                break response;
            }
            std::thread::sleep(PEERS_POLL_INTERVAL);
        };
        for (id, node) in list(&response["nodes"]).filter_map(|node| Some((node["id"].as_i64()?, node))) {
            if node["figures"].is_object() {
                self.seen.insert(id, node["figures"].clone());
            } else {
                self.unseen.insert(id, node["error"].as_str().unwrap_or("timed out").to_owned());
            }
        }
        for id in list(&response["unlisted"]).filter_map(Value::as_i64) {
            self.unseen.entry(id).or_insert_with(|| "corelog.console.peers does not list it".to_owned());
        }
        self.unseen.retain(|id, _| !self.seen.contains_key(id));
        Ok(())
    }
}

/// `configs` are the broker's, as DescribeConfigs returns them.
fn console_url(broker: &Node, configs: &BTreeMap<String, Option<String>>) -> Result<String, String> {
    let mut props = Props::new();
    if let Some(address) = configs.get(ADMIN.address) {
        let address = address.clone().ok_or("it is Apache Kafka, or an earlier release of Corelog")?;
        props.insert(ADMIN.address.to_owned(), address);
    }
    let [admin, _] = Listener::read_both(&props).map_err(|error| error.message)?;
    let admin = admin.ok_or_else(|| format!("its {} is off", ADMIN.address))?;
    let has_tls =
        configs.get(ADMIN.tls).is_some_and(|it| it.as_deref().is_none_or(|name| !name.trim().is_empty()));
    let port = &admin.address[admin.host().len()..];
    let host = match admin.host() {
        "0.0.0.0" | "[::]" if broker.host.contains(':') => format!("[{}]", broker.host),
        "0.0.0.0" | "[::]" => broker.host.clone(),
        host => host.to_owned(),
    };
    Ok(format!("{}://{host}{port}", if has_tls { "https" } else { "http" }))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_brokers_console_is_found_from_its_configs() {
        let broker = Node { id: 1, host: "kafka-1".into(), port: 9092, rack: None };
        let url = |configs: &[(&str, Option<&str>)]| {
            let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned)));
            console_url(&broker, &configs.collect())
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
}
