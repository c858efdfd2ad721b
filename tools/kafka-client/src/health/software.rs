//! Which nodes run Corelog, and which version.
//!
//! Corelog has its version in a tagged field of ApiVersions, if the request asks for it. Releases up to 0.2.0
//! lack the field, and are told from Kafka by their documentation of a config.
//!
//! A controller without the broker role is asked on its own listener, which a client may be unable to use.

use super::brokers::{Registry, address};
use crate::cluster::Cluster;
use client::{Connection, Error, Security};
use metadata::records::ResourceKind;
use protocol::ApiKey;
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::enums::AclOperation;
use serde_json::Value;
use std::collections::BTreeMap;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

const CLIENT_ID: &str = "corelog-status";
/// A firewall may drop the connections of clients to controllers.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Software {
    /// Without a version it is 0.2.0 or older.
    Corelog(Option<String>),
    Kafka,
    /// The node did not describe its configs.
    KafkaOrOldCorelog,
}

/// By node id. A node that could not be asked is absent.
pub type ByNode = BTreeMap<i32, Software>;

/// Queries in flight, one thread for each node.
#[derive(Debug, Default)]
pub struct Queries(Vec<(i32, JoinHandle<Option<Software>>)>);

impl Queries {
    /// Asks the unfenced brokers.
    #[must_use]
    pub fn of_brokers(cluster: &Cluster, registry: &Registry) -> Self {
        let (mut queries, timeout) = (Self::default(), cluster.timeout());
        let may_describe = registry.allows(AclOperation::DescribeConfigs);
        for (&id, broker) in registry.brokers.iter().filter(|(_, broker)| !broker.is_fenced) {
            let (address, security) = (address(broker), cluster.security().clone());
            queries.start(id, move || {
                let mut connection =
                    Connection::connect_with(&address, CLIENT_ID, timeout, &security).ok()?;
                identify(&mut connection, id, may_describe).ok()
            });
        }
        queries
    }

    /// Also asks those of these voters that are not unfenced brokers.
    #[must_use]
    pub fn and_voters(mut self, cluster: &Cluster, registry: &Registry, voters: &[(i32, String)]) -> Self {
        let may_describe = registry.allows(AclOperation::DescribeConfigs);
        for (id, address) in voters.iter().filter(|(id, _)| !registry.is_unfenced(*id)).cloned() {
            let security = cluster.security().clone();
            self.start(id, move || identify_controller(&address, id, &security, may_describe));
        }
        self
    }

    #[must_use]
    pub fn wait(self) -> ByNode {
        self.0.into_iter().filter_map(|(id, thread)| Some((id, thread.join().ok()??))).collect()
    }

    fn start(&mut self, id: i32, query: impl FnOnce() -> Option<Software> + Send + 'static) {
        self.0.extend(Builder::new().spawn(query).ok().map(|thread| (id, thread)));
    }
}

/// `may_describe` says whether the user has DescribeConfigs on the cluster.
pub fn identify(connection: &mut Connection, id: i32, may_describe: bool) -> Result<Software, Error> {
    let request = ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        wants_corelog_version: true,
        ..Default::default()
    };
    let version = connection.call(&request, 3)?.corelog_version;
    if !version.is_empty() {
        return Ok(Software::Corelog(Some(format!("{version:.40}"))));
    }
    if !may_describe {
        return Ok(Software::KafkaOrOldCorelog);
    }
    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::BROKER.0,
        resource_name: id.to_string().into(),
        configuration_keys: Some(vec!["node.id".into()]),
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: false,
        include_documentation: true,
    };
    let version = connection.version(ApiKey::DescribeConfigs, i16::MAX)?;
    let response = connection.call(&request, version)?;
    let mut configs = response.results.iter().flat_map(|result| &result.configs);
    Ok(match configs.find_map(|config| config.documentation.as_deref()) {
        Some(text) if text.starts_with("Type: int.") => Software::Corelog(None),
        Some(_) => Software::Kafka,
        None => Software::KafkaOrOldCorelog,
    })
}

/// The listener's protocol is unknown. ApiVersions needs no SASL, so credentials are sent only if it is not
/// enough.
fn identify_controller(address: &str, id: i32, security: &Security, may_describe: bool) -> Option<Software> {
    let connect = |security: &Security| {
        Connection::connect_without_login(address, CLIENT_ID, CONTROLLER_TIMEOUT, security)
    };
    let (plaintext, mut security) = (Security::default(), security);
    let mut connection = connect(security);
    // A listener without TLS closes the connection in the handshake. One with TLS would log a second failure.
    if security.has_tls() && matches!(connection, Err(Error::Closed)) {
        security = &plaintext;
        connection = connect(security);
    }
    match connection.and_then(|mut it| identify(&mut it, id, false)).ok()? {
        Software::KafkaOrOldCorelog if may_describe => {
            // The login comes first: a listener without SASL only declines its handshake, whereas one with
            // SASL logs an anonymous request as a failed login.
            let connection = Connection::connect_with(address, CLIENT_ID, CONTROLLER_TIMEOUT, security);
            let described = match connection {
                Ok(mut connection) => identify(&mut connection, id, true),
                Err(_) if security.has_login() => {
                    connect(security).and_then(|mut it| identify(&mut it, id, true))
                }
                Err(error) => Err(error),
            };
            Some(described.unwrap_or(Software::KafkaOrOldCorelog))
        }
        software => Some(software),
    }
}

/// Adds `software` and `corelogVersion` to the brokers and the quorum's replicas in a cluster's status.
pub fn add_to_status(status: &mut Value, nodes: &ByNode) {
    for list in ["/brokers", "/quorum/replicas"] {
        let rows = status.pointer_mut(list).and_then(Value::as_array_mut);
        rows.into_iter().flatten().for_each(|row| add_to_node(row, nodes));
    }
}

/// The same for one object with an `id`.
pub fn add_to_node(row: &mut Value, nodes: &ByNode) {
    let (name, version) = match row["id"].as_i64().and_then(|id| nodes.get(&id.try_into().ok()?)) {
        Some(Software::Corelog(version)) => (Some("corelog"), version.as_deref()),
        Some(Software::Kafka) => (Some("kafka"), None),
        Some(Software::KafkaOrOldCorelog) => (Some("kafka_or_old_corelog"), None),
        None => (None, None),
    };
    row["software"] = name.into();
    row["corelogVersion"] = version.into();
}

impl std::fmt::Display for Software {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Corelog(Some(version)) => write!(f, "Corelog {version}"),
            Self::Corelog(None) => f.write_str("Corelog 0.2.0 or older"),
            Self::Kafka => f.write_str("Kafka"),
            Self::KafkaOrOldCorelog => f.write_str("Kafka or old Corelog"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::{self, Reply};
    use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
    use protocol::client::describe_configs::{
        DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    };

    #[test]
    fn node_without_the_version_field_is_identified_by_its_config_documentation() {
        const DOCUMENTATION: [Option<&str>; 4] =
            [None, Some("Type: int. There is no default."), Some("The id of this node."), None];
        let addresses = stub::brokers(4, &[], |request| match request.key {
            ApiKey::ApiVersions => {
                let is_asked = request.read::<ApiVersionsRequest<'_>>().wants_corelog_version;
                let api_key = ApiKey::DescribeConfigs.code();
                request.reply(&ApiVersionsResponse {
                    api_keys: vec![ApiVersion { api_key, min_version: 1, max_version: 4 }],
                    corelog_version: if is_asked && request.node == 0 { "9.1.0" } else { "" }.into(),
                    ..Default::default()
                })
            }
            ApiKey::DescribeConfigs => {
                let documentation = DOCUMENTATION[request.node as usize].map(Into::into);
                let configs = vec![DescribeConfigsResourceResult { documentation, ..Default::default() }];
                let results = vec![DescribeConfigsResult { configs, ..Default::default() }];
                request.reply(&DescribeConfigsResponse { results, ..Default::default() })
            }
            _ => Reply::Default,
        });
        let found = |may_describe| {
            let ask = |address: &String| identify_controller(address, 1, &Security::default(), may_describe);
            addresses.iter().map(|address| ask(address).unwrap().to_string()).collect::<Vec<_>>()
        };
        let either = "Kafka or old Corelog";
        assert_eq!(found(true), ["Corelog 9.1.0", "Corelog 0.2.0 or older", "Kafka", either]);
        assert_eq!(found(false), ["Corelog 9.1.0", either, either, either]);
    }

    #[test]
    fn controller_is_retried_in_plaintext_only_if_it_sends_no_tls_alert() {
        use std::io::{Read, Write};
        const HANDSHAKE_FAILURE: &[u8] = &[21, 3, 3, 0, 2, 2, 40];
        let trusted = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/security/tls/tests/data/ca.crt");
        let props = [("security.protocol", "SSL"), ("ssl.truststore.location", trusted)];
        let security = Security::from_properties(&props.map(|(k, v)| (k.into(), v.into())).into()).unwrap();
        for (response, expected_count) in [(HANDSHAKE_FAILURE, 1), (&[], 2)] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let serve = move || {
                let answer = |mut it: &std::net::TcpStream| {
                    it.read(&mut [0; 8192]).unwrap() > 0 && it.write_all(response).is_ok()
                };
                listener.incoming().flatten().take_while(answer).count()
            };
            let server = std::thread::spawn(serve);
            assert_eq!(identify_controller(&address, 1, &security, true), None);
            // A connection without a request ends the server.
            drop(std::net::TcpStream::connect(&address).unwrap());
            assert_eq!(server.join().unwrap(), expected_count);
        }
    }
}
