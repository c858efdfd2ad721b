//! Which nodes run Corelog, and which version.
//!
//! Corelog has its version in a tagged field of ApiVersions, if the request asks for it.
//!
//! A controller without the broker role is asked on its own listener, which a client may be unable to use.

use super::brokers::{Registry, address};
use crate::cluster::Cluster;
use client::{Connection, Error, Security};
use metadata::features::{METADATA_VERSION, MetadataVersion};
use protocol::client::api_versions::ApiVersionsRequest;
use std::collections::BTreeMap;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

const CLIENT_ID: &str = "corelog-status";
/// A firewall may drop the connections of clients to controllers.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Software {
    /// With its version.
    Corelog(String),
    Kafka,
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
        let mut queries = Self::default();
        let timeout = cluster.timeout();
        for (&id, broker) in registry.brokers.iter().filter(|(_, broker)| !broker.is_fenced) {
            let address = address(broker);
            let security = cluster.security().clone();
            queries.start(id, move || {
                identify(&mut Connection::connect_with(&address, CLIENT_ID, timeout, &security).ok()?).ok()
            });
        }
        queries
    }

    /// Also asks those of these voters that are not unfenced brokers.
    #[must_use]
    pub fn and_voters(mut self, cluster: &Cluster, registry: &Registry, voters: &[(i32, String)]) -> Self {
        for (id, address) in voters.iter().filter(|(id, _)| !registry.is_unfenced(*id)).cloned() {
            let security = cluster.security().clone();
            self.start(id, move || identify_controller(&address, &security));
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

pub fn identify(connection: &mut Connection) -> Result<Software, Error> {
    let version = connection.call(&request(), 3)?.corelog_version;
    Ok(if version.is_empty() { Software::Kafka } else { Software::Corelog(format!("{version:.40}")) })
}

/// Names the software of any broker for a report. Kafka does not send its version, but the highest
/// `metadata.version` that it supports has the name of its release.
pub fn describe(connection: &mut Connection) -> Result<String, Error> {
    let response = connection.call(&request(), 3)?;
    if !response.corelog_version.is_empty() {
        return Ok(format!("Corelog {:.40}", response.corelog_version));
    }
    let feature = response.supported_features.iter().find(|feature| feature.name == METADATA_VERSION);
    let level = feature.map(|feature| MetadataVersion(feature.max_version));
    Ok(match level {
        Some(level) if level > MetadataVersion::UNSTABLE => format!("Kafka, metadata.version {}", level.0),
        Some(level) if level >= MetadataVersion::MIN => {
            format!("Kafka {}", level.to_string().split('-').next().unwrap_or_default())
        }
        _ => "Kafka-compatible, version unknown".to_owned(),
    })
}

fn request() -> ApiVersionsRequest<'static> {
    ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        wants_corelog_version: true,
        ..Default::default()
    }
}

/// The listener's protocol is unknown. ApiVersions needs no SASL, so no credentials are sent.
fn identify_controller(address: &str, security: &Security) -> Option<Software> {
    let connect = |security: &Security| {
        Connection::connect_without_login(address, CLIENT_ID, CONTROLLER_TIMEOUT, security)
    };
    let mut connection = connect(security);
    // A listener without TLS closes the connection in the handshake. One with TLS would log a second failure.
    if security.has_tls() && matches!(connection, Err(Error::Closed)) {
        connection = connect(&Security::default());
    }
    identify(&mut connection.ok()?).ok()
}

impl std::fmt::Display for Software {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Corelog(version) => write!(f, "Corelog {version}"),
            Self::Kafka => f.write_str("Kafka"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::{self, Reply};
    use protocol::ApiKey;
    use protocol::client::api_versions::{ApiVersionsResponse, SupportedFeatureKey};

    #[test]
    fn node_without_the_version_field_is_kafka() {
        let addresses = stub::brokers(2, &[], |request| match request.key {
            ApiKey::ApiVersions => {
                let is_asked = request.read::<ApiVersionsRequest<'_>>().wants_corelog_version;
                let corelog_version = if is_asked && request.node == 0 { "9.1.0" } else { "" }.into();
                request.reply(&ApiVersionsResponse { corelog_version, ..Default::default() })
            }
            _ => Reply::Default,
        });
        let found =
            addresses.iter().map(|it| identify_controller(it, &Security::default()).unwrap().to_string());
        assert_eq!(Vec::from_iter(found), ["Corelog 9.1.0", "Kafka"]);
    }

    #[test]
    fn kafkas_release_is_named_by_its_highest_metadata_version() {
        let addresses = stub::brokers(4, &[], |request| match request.key {
            ApiKey::ApiVersions => {
                let max_version = [21, 33, 999, 0][request.node as usize];
                let feature =
                    SupportedFeatureKey { name: METADATA_VERSION.into(), min_version: 1, max_version };
                let supported_features = Vec::from_iter((max_version > 0).then_some(feature));
                request.reply(&ApiVersionsResponse { supported_features, ..Default::default() })
            }
            _ => Reply::Default,
        });
        let connect = |address: &String| {
            Connection::connect_without_login(
                address,
                CLIENT_ID,
                Duration::from_secs(30),
                &Security::default(),
            )
        };
        assert_eq!(
            Vec::from_iter(addresses.iter().map(|address| describe(&mut connect(address).unwrap()).unwrap())),
            ["Kafka 3.9", "Kafka 4.4", "Kafka, metadata.version 999", "Kafka-compatible, version unknown"]
        );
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
            assert_eq!(identify_controller(&address, &security), None);
            // A connection without a request ends the server.
            drop(std::net::TcpStream::connect(&address).unwrap());
            assert_eq!(server.join().unwrap(), expected_count);
        }
    }
}
