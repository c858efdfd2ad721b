//! The admin client's routing and retries.
//!
//! As in Kafka's admin client, a request is retried after a retriable error or a connection failure until
//! `default.api.timeout.ms` has passed. Only top-level errors are handled here. Errors of single topics or
//! groups are for the caller.
//!
//! Invariants:
//! - there is at most one connection to each broker, opened on demand;
//! - cached metadata is dropped when a response contradicts it.

use crate::address::{self, Address};
use crate::admin::batches::{ByName, only};
use crate::client_config::{self, Client};
use crate::failure::{ErrorKind, Exception};
use crate::signals;
use crate::{calendar, dial, warning};
use client::{Connection, Error, Security};
use metadata::config::Props;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use protocol::{ApiKey, ErrorCode, Uuid};
use std::collections::BTreeMap;
use std::net::ToSocketAddrs;
use std::time::{Duration, Instant};

/// The node that a request is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route<'a> {
    /// The first broker that responds. With `--bootstrap-controller` it is the active controller, since
    /// standbys reject most requests.
    Any,
    /// One of the bootstrap servers.
    Bootstrap,
    Controller,
    Broker(i32),
    /// This broker, unless it is fenced: then the request fails at once with `BrokerNotAvailableException`.
    Live(i32),
    /// The coordinator of this group.
    Group(&'a str),
    /// The coordinator of this transactional id.
    Transaction(&'a str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

/// A topic in a Metadata response.
#[derive(Clone, Debug)]
pub struct Topic {
    pub name: String,
    pub id: Uuid,
    pub is_internal: bool,
    pub error_code: i16,
    /// Sorted by partition index.
    pub partitions: Vec<Partition>,
}

/// A partition in a Metadata response.
#[derive(Clone, Debug)]
pub struct Partition {
    pub index: i32,
    pub error_code: i16,
    /// -1 if the partition has no leader.
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

/// An admin client for the cluster at `--bootstrap-server` or `--bootstrap-controller`.
#[derive(Debug)]
pub struct Cluster {
    bootstrap: Vec<String>,
    uses_controllers: bool,
    config: Props,
    security: Security,
    client_id: String,
    request_timeout: Duration,
    api_timeout: Duration,
    retry_backoff: Duration,
    nodes: BTreeMap<i32, Node>,
    cluster_id: String,
    /// -1 while unknown.
    controller: i32,
    coordinators: BTreeMap<(i8, String), i32>,
    /// By node id. The bootstrap connection has the key `BOOTSTRAP`.
    connections: BTreeMap<i32, Connection>,
    /// Servers that have already been logged as unreachable.
    unreachable: Vec<String>,
    is_quiet: bool,
    /// See [`Self::through_one_broker`].
    uses_one_broker: bool,
    /// The brokers that a producer or consumer has learned of. A fork tries them after the bootstrap servers.
    discovered: Vec<String>,
    /// Used instead of the advertised addresses of these nodes.
    addresses: BTreeMap<i32, String>,
}

const BOOTSTRAP: i32 = -1;

impl Cluster {
    /// `servers` is a list of `host:port`. They are controllers if `is_of_controllers` is set.
    pub fn new(servers: &str, uses_controllers: bool, mut config: Props) -> Result<Self, Exception> {
        client_config::resolve(&mut config)?;
        let ms = |key: &str, default: u64| match config.get(key) {
            None => Ok(Duration::from_millis(default)),
            Some(text) => text
                .trim()
                .parse()
                .map(timeout)
                .map_err(|_| Exception::invalid_value(key, text, "Not a number of type INT")),
        };
        let security =
            Security::from_properties(&config).map_err(|cause| Exception::new(ErrorKind::Config, cause))?;
        let key = if uses_controllers { "bootstrap.controllers" } else { "bootstrap.servers" };
        let bootstrap = resolvable(servers, key)?;
        Ok(Self {
            bootstrap,
            uses_controllers,
            client_id: config.get("client.id").map_or("adminclient-1", |id| id.trim()).to_owned(),
            request_timeout: ms("request.timeout.ms", 30_000)?,
            api_timeout: ms("default.api.timeout.ms", 60_000)?,
            retry_backoff: ms("retry.backoff.ms", 100)?,
            config,
            security,
            nodes: BTreeMap::new(),
            cluster_id: String::new(),
            controller: -1,
            coordinators: BTreeMap::new(),
            connections: BTreeMap::new(),
            unreachable: Vec::new(),
            is_quiet: false,
            uses_one_broker: false,
            discovered: Vec::new(),
            addresses: BTreeMap::new(),
        })
    }

    /// Whether the client connects to controllers instead of brokers.
    #[must_use]
    pub fn uses_controllers(&self) -> bool {
        self.uses_controllers
    }

    #[must_use]
    pub fn config(&self) -> &Props {
        &self.config
    }

    #[must_use]
    pub fn security(&self) -> &Security {
        &self.security
    }

    /// Creates a client for the same cluster with its own connections, for use on another thread. It
    /// bootstraps from `servers` first.
    #[must_use]
    pub fn fork(&self, servers: &[String]) -> Self {
        let mut bootstrap = servers.to_vec();
        for server in self.bootstrap.iter().chain(&self.discovered) {
            if !bootstrap.contains(server) {
                bootstrap.push(server.clone());
            }
        }
        Self {
            bootstrap,
            config: self.config.clone(),
            security: self.security.clone(),
            client_id: self.client_id.clone(),
            nodes: self.nodes.clone(),
            cluster_id: self.cluster_id.clone(),
            coordinators: BTreeMap::new(),
            connections: BTreeMap::new(),
            unreachable: self.unreachable.clone(),
            discovered: Vec::new(),
            addresses: self.addresses.clone(),
            ..*self
        }
    }

    pub(crate) fn set_discovered(&mut self, brokers: &BTreeMap<i32, String>) {
        self.discovered = brokers.values().cloned().collect();
    }

    /// Sets the time limit of a request, including its retries.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.api_timeout = timeout;
    }

    /// Runs `request` with another time limit.
    pub fn with_timeout<T>(&mut self, timeout: Duration, request: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.api_timeout, timeout);
        let response = request(self);
        self.api_timeout = before;
        response
    }

    /// Runs `request` with a lower limit on each attempt, so that it leaves a silent broker sooner.
    pub(crate) fn with_attempt_timeout<T>(
        &mut self,
        timeout: Duration,
        request: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let before = self.request_timeout;
        self.request_timeout = before.min(timeout);
        let response = request(self);
        self.request_timeout = before;
        response
    }

    /// Runs `requests` with [`Route::Controller`] on the connection of [`Route::Any`]. A KRaft broker names a
    /// random broker as the controller, which may be one that cannot reach it.
    pub(crate) fn through_one_broker<T>(&mut self, requests: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.uses_one_broker, !self.uses_controllers);
        let response = requests(self);
        self.uses_one_broker = before;
        response
    }

    /// Replaces the credentials of the config, for later connections.
    pub fn set_security(&mut self, security: Security) {
        self.security = security;
    }

    /// Connects to a node at this `host:port` instead of its advertised one.
    pub fn set_address(&mut self, node: i32, address: String) {
        self.addresses.insert(node, address);
    }

    /// Stops the warnings about unreachable brokers, for a process whose standard error is its log.
    pub fn set_quiet(&mut self) {
        self.is_quiet = true;
    }

    /// How long a request may take with all its retries.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.api_timeout
    }

    /// Sends a request until it succeeds, fails with a fatal error or times out. `name` is the call name in
    /// Kafka's admin client. A retriable `Error` from the closure is retried, so errors for the caller belong
    /// in `T`.
    pub fn call<T>(
        &mut self,
        name: &str,
        at: Route<'_>,
        mut send: impl FnMut(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, Exception> {
        let deadline = Instant::now() + self.api_timeout;
        let mut tries = 0;
        loop {
            let error = match self.connection(name, at, deadline) {
                Err(exception) => return Err(exception),
                Ok((node, connection)) => match send(connection) {
                    Ok(response) => return Ok(response),
                    Err(error) => {
                        self.invalidate(node, at, &error);
                        error
                    }
                },
            };
            tries += 1;
            let exception = exception_of(&error);
            if !is_retriable(&error) {
                return Err(exception);
            }
            if self.is_over(deadline) {
                return Err(timed_out(name, tries, exception));
            }
            std::thread::sleep(self.retry_backoff);
        }
    }

    /// Whether retries must stop, because the deadline is too close or a signal has arrived.
    fn is_over(&self, deadline: Instant) -> bool {
        signals::is_stopped() || Instant::now() + self.retry_backoff > deadline
    }

    /// Hands a connection over to a caller that handles errors itself, such as a fetcher.
    pub fn connect(&mut self, at: Route<'_>) -> Result<Connection, Exception> {
        let deadline = Instant::now() + self.api_timeout;
        let (node, _) = self.connection("connect", at, deadline)?;
        let mut connection = self.connections.remove(&node).expect("the connection was just opened");
        // This fails only on a broken socket, and then the next request fails too.
        let _ = connection.set_timeout(self.request_timeout);
        Ok(connection)
    }

    /// All brokers sorted by id, or all controllers with `--bootstrap-controller`.
    pub fn nodes(&mut self) -> Result<Vec<Node>, Exception> {
        self.nodes_for("listNodes")
    }

    /// Like `nodes`, with the call name that a timeout reports.
    pub fn nodes_for(&mut self, name: &str) -> Result<Vec<Node>, Exception> {
        self.load_nodes(name)?;
        Ok(self.nodes.values().cloned().collect())
    }

    pub fn id(&mut self) -> Result<String, Exception> {
        self.load_nodes("describeCluster")?;
        Ok(self.cluster_id.clone())
    }

    /// Fetches the metadata of the named topics, or of all, sorted by name. Each topic has its own error
    /// code.
    pub fn topics(&mut self, names: Option<&[&str]>) -> Result<Vec<Topic>, Exception> {
        self.topics_at(Route::Any, names)
    }

    /// Like `topics`, as a chosen broker sees them.
    pub fn topics_at(&mut self, route: Route<'_>, names: Option<&[&str]>) -> Result<Vec<Topic>, Exception> {
        let named = |name: &&str| MetadataRequestTopic {
            topic_id: Uuid::ZERO,
            name: Some((*name).to_owned().into()),
        };
        let request = MetadataRequest {
            topics: names.map(|names| names.iter().map(named).collect()),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let name = if names.is_some() { "describeTopics" } else { "listTopics" };
        let response = self.call(name, route, |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, None).map(|()| response.into_owned())
        })?;
        let mut topics: Vec<Topic> = response.topics.into_iter().map(topic).collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    /// The partition's current leader. Fails if the partition is unknown or has no leader.
    pub fn leader(&mut self, topic: &str, partition: i32) -> Result<i32, Exception> {
        find_leader(&self.topics(Some(&[topic]))?, topic, partition)
    }

    /// The broker that coordinates a group or a transactional id.
    pub fn coordinator(&mut self, at: Route<'_>) -> Result<i32, Exception> {
        let (Route::Group(key) | Route::Transaction(key)) = at else {
            return Err(Exception::argument("only groups and transactional ids have a coordinator"));
        };
        only(self.coordinators(at, &[key]))
    }

    /// The coordinators of keys of the same type as that of `like`.
    pub(crate) fn coordinators(&mut self, like: Route<'_>, keys: &[&str]) -> ByName<i32> {
        let key_type = i8::from(matches!(like, Route::Transaction(_)));
        let known = |key: &&str| {
            Some(((*key).to_owned(), Ok(*self.coordinators.get(&(key_type, (*key).to_owned()))?)))
        };
        let mut nodes: ByName<i32> = keys.iter().filter_map(known).collect();
        let unknown = Vec::from_iter(keys.iter().filter(|key| !nodes.contains_key(**key)));
        let found = self.call_for_each("findCoordinator", Route::Any, &unknown, |connection, keys| {
            let version = connection.version(ApiKey::FindCoordinator, i16::MAX)?;
            let mut request = FindCoordinatorRequest { key_type, ..Default::default() };
            // From version 4 on the request has a list of keys.
            match version {
                4.. => request.coordinator_keys = keys.iter().map(|&key| key.into()).collect(),
                _ => request.key = keys[0].into(),
            }
            let response = connection.call(&request, version)?;
            let entry =
                |key: &str, code, message, node| (key.to_owned(), checked(code, message).map(|()| Ok(node)));
            if response.coordinators.is_empty() {
                return Ok(vec![entry(
                    keys[0],
                    response.error_code,
                    response.error_message.as_deref(),
                    response.node_id,
                )]);
            }
            let rows = response.coordinators.iter();
            Ok(rows
                .map(|it| entry(&it.key, it.error_code, it.error_message.as_deref(), it.node_id))
                .collect())
        });
        for (key, node) in found {
            self.coordinators.extend(node.as_ref().ok().map(|node| ((key_type, key.clone()), *node)));
            nodes.insert(key, node);
        }
        nodes
    }

    fn load_nodes(&mut self, name: &str) -> Result<(), Exception> {
        if !self.nodes.is_empty() {
            return Ok(());
        }
        let uses_controllers = self.uses_controllers;
        let (nodes, cluster_id, controller) = self.call(name, Route::Bootstrap, |connection| {
            if uses_controllers {
                let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
                let response = connection.call_highest(&request)?;
                checked(response.error_code, response.error_message.as_deref())?;
                let nodes = response.brokers.iter().map(|node| Node {
                    id: node.broker_id,
                    host: node.host.to_string(),
                    port: node.port,
                    rack: node.rack.as_deref().map(str::to_owned),
                });
                return Ok((
                    nodes.collect::<Vec<_>>(),
                    response.cluster_id.to_string(),
                    response.controller_id,
                ));
            }
            let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
            let response: MetadataResponse<'_> = connection.call_highest(&request)?;
            checked(response.error_code, None)?;
            let nodes = response.brokers.iter().map(|node| Node {
                id: node.node_id,
                host: node.host.to_string(),
                port: node.port,
                rack: node.rack.as_deref().map(str::to_owned),
            });
            let cluster_id = response.cluster_id.as_deref().unwrap_or_default().to_owned();
            Ok((nodes.collect(), cluster_id, response.controller_id))
        })?;
        self.nodes = nodes.into_iter().map(|node| (node.id, node)).collect();
        self.cluster_id = cluster_id;
        self.controller = controller;
        Ok(())
    }

    /// Resolves a route to a node id and a connection.
    fn connection(
        &mut self,
        name: &str,
        at: Route<'_>,
        deadline: Instant,
    ) -> Result<(i32, &mut Connection), Exception> {
        loop {
            let node = match at {
                Route::Any if self.uses_controllers => {
                    self.load_nodes(name)?;
                    self.controller
                }
                Route::Any | Route::Bootstrap => BOOTSTRAP,
                Route::Controller if self.uses_one_broker => BOOTSTRAP,
                Route::Broker(id) => id,
                Route::Live(id) => {
                    self.load_nodes(name)?;
                    if !self.nodes.contains_key(&id) {
                        self.nodes.clear();
                        return Err(Exception::kafka(
                            ErrorCode::BrokerNotAvailable,
                            format!("Broker {id} is not running."),
                        ));
                    }
                    id
                }
                Route::Controller => {
                    self.load_nodes(name)?;
                    self.controller
                }
                Route::Group(_) | Route::Transaction(_) => self.coordinator(at)?,
            };
            // No attempt outlasts the call's deadline.
            let timeout = self.request_timeout.min(deadline.saturating_duration_since(Instant::now()));
            if self.connections.contains_key(&node) || self.open(name, node, timeout)? {
                let connection = self.connections.get_mut(&node).expect("the connection is open");
                // This fails only on a broken socket, and then the next request fails too.
                let _ = connection.set_timeout(timeout);
                return Ok((node, connection));
            }
            if self.is_over(deadline) {
                let why = format!("Timed out waiting for a node assignment. Call: {name}");
                return Err(Exception::new(ErrorKind::NoConnection, why));
            }
            self.nodes.clear();
            self.coordinators.clear();
            std::thread::sleep(self.retry_backoff);
        }
    }

    /// Returns false if the node is unreachable.
    fn open(&mut self, name: &str, node: i32, timeout: Duration) -> Result<bool, Exception> {
        let servers = if node == BOOTSTRAP {
            self.bootstrap.clone()
        } else if let Some(address) = self.addresses.get(&node) {
            vec![address.clone()]
        } else {
            self.load_nodes(name)?;
            self.nodes.get(&node).map(|node| format!("{}:{}", node.host, node.port)).into_iter().collect()
        };
        let (connection, failed) = dial::first(&servers, &self.client_id, timeout, &self.security);
        for (server, error) in failed {
            if connection.is_none() && error.is_authentication() {
                return Err(exception_of(&error));
            }
            if !self.is_quiet && !self.unreachable.contains(&server) {
                let id = &self.client_id;
                let text = format!(
                    "[AdminClient clientId={id}] Connection to node {node} ({server}) could not be established. Node may not \
                     be available."
                );
                warn(&text, "NetworkClient");
                self.unreachable.push(server);
            }
        }
        let Some(connection) = connection else { return Ok(false) };
        self.connections.insert(node, connection);
        Ok(true)
    }

    /// Drops the connection and the cached metadata that the error invalidates.
    fn invalidate(&mut self, node: i32, at: Route<'_>, error: &Error) {
        let is_unusable = match error {
            // The broker could not forward the request to the controller.
            Error::Kafka { code, .. } => {
                node == BOOTSTRAP
                    && [ErrorCode::RequestTimedOut, ErrorCode::NotController]
                        .map(ErrorCode::code)
                        .contains(code)
            }
            Error::NoVersion(_) => false,
            _ => true,
        };
        if is_unusable {
            self.connections.remove(&node);
            // The server may accept connections and never respond, so the retry goes to another server.
            if node == BOOTSTRAP {
                let known = self.nodes.values().map(|node| format!("{}:{}", node.host, node.port));
                let known: Vec<String> = known.filter(|server| !self.bootstrap.contains(server)).collect();
                self.bootstrap.extend(known);
                self.bootstrap.rotate_left(1);
            }
        }
        self.nodes.clear();
        if matches!(at, Route::Group(_) | Route::Transaction(_)) {
            self.coordinators.clear();
        }
    }
}

impl Topic {
    #[must_use]
    pub fn partition(&self, index: i32) -> Option<&Partition> {
        self.partitions.binary_search_by_key(&index, |it| it.index).ok().map(|at| &self.partitions[at])
    }
}

/// Looks a name up in the result of [`Cluster::topics`].
#[must_use]
pub fn find_topic<'a>(topics: &'a [Topic], name: &str) -> Option<&'a Topic> {
    topics.binary_search_by_key(&name, |it| &it.name).ok().map(|at| &topics[at])
}

/// Like [`Cluster::leader`], in the result of [`Cluster::topics`].
pub fn find_leader(topics: &[Topic], topic: &str, partition: i32) -> Result<i32, Exception> {
    let code = match find_topic(topics, topic).map(|it| (it.error_code, it.partition(partition))) {
        Some((0, Some(Partition { leader: -1, .. }))) => ErrorCode::LeaderNotAvailable.code(),
        Some((0, Some(found))) => return Ok(found.leader),
        Some((0, None)) | None => ErrorCode::UnknownTopicOrPartition.code(),
        Some((code, _)) => code,
    };
    Err(Exception::of_code(code, None))
}

/// Caps a timeout so that deadlines cannot overflow.
fn timeout(ms: u64) -> Duration {
    Duration::from_millis(ms.min(u32::MAX.into()))
}

/// The addresses of a bootstrap list. All must be well-formed, and at least one must resolve.
fn resolvable(servers: &str, key: &str) -> Result<Vec<String>, Exception> {
    let failed = |why: String| {
        let cause = Exception::new(ErrorKind::Config, why);
        let text = "Failed to create new KafkaAdminClient";
        Exception::new(ErrorKind::Kafka, text).because(cause)
    };
    let mut addresses = Vec::new();
    let mut is_any_found = false;
    for server in address::list(servers) {
        let address =
            Address::parse(server).ok_or_else(|| failed(format!("Invalid url in {key}: {server}")))?;
        let host = address.host;
        addresses.push(address.to_string());
        if address.to_string().to_socket_addrs().is_ok_and(|mut found| found.next().is_some()) {
            is_any_found = true;
        } else {
            warn(
                &format!("Couldn't resolve server {server} from {key} as DNS resolution failed for {host}"),
                "ClientUtils",
            );
        }
    }
    if is_any_found {
        Ok(addresses)
    } else {
        Err(failed(format!("No resolvable bootstrap urls given in {key}")))
    }
}

fn warn(text: &str, class: &str) {
    warning::log("WARN", text, class);
}

/// Reads the `--command-config` file of an admin client, if one is given.
pub fn load(path: Option<&str>) -> Result<Props, Exception> {
    client_config::load(path, &[Client::Admin])
}

/// Converts a top-level error code to a result.
pub fn checked(code: i16, message: Option<&str>) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: message.map(str::to_owned) }) }
}

/// The exception that Kafka's client throws for this error.
#[must_use]
pub fn exception_of(error: &Error) -> Exception {
    match error {
        Error::Kafka { code, message } => Exception::of_code(*code, message.as_deref()),
        Error::NoVersion(key) => Exception::kafka(
            ErrorCode::UnsupportedVersion,
            format!("The node does not support {}", key.name()),
        ),
        Error::Encode(_) => {
            Exception::kafka(ErrorCode::UnsupportedVersion, "The broker does not support what was asked for")
        }
        Error::Tls(cause) => {
            Exception::new(ErrorKind::SslAuthentication, format!("SSL handshake failed: {cause}"))
        }
        Error::Sasl(cause) => Exception::kafka(ErrorCode::SaslAuthenticationFailed, cause.as_str()),
        Error::Timeout => Exception::kafka(ErrorCode::RequestTimedOut, "The request timed out."),
        Error::Closed | Error::Io(_) => Exception::of_code(ErrorCode::NetworkException.code(), None),
        other => Exception::new(ErrorKind::Kafka, other.to_string()),
    }
}

pub(crate) fn is_retriable(error: &Error) -> bool {
    match error {
        Error::Kafka { code, .. } => ErrorCode::try_from(*code).is_ok_and(ErrorCode::retriable),
        Error::Timeout | Error::Closed | Error::Io(_) => true,
        _ => false,
    }
}

fn timed_out(name: &str, tries: u32, cause: Exception) -> Exception {
    let now = calendar::now();
    let plural = if tries == 1 { "" } else { "s" };
    let why =
        format!("Call(callName={name}, tries={tries}) timed out at {now} after {tries} attempt{plural}");
    Exception { cause: Some(Box::new(cause)), ..Exception::kafka(ErrorCode::RequestTimedOut, why) }
}

fn topic(row: protocol::client::metadata::MetadataResponseTopic<'_>) -> Topic {
    let mut partitions: Vec<Partition> = row
        .partitions
        .into_iter()
        .map(|part| Partition {
            index: part.partition_index,
            error_code: part.error_code,
            leader: part.leader_id,
            leader_epoch: part.leader_epoch,
            replicas: part.replica_nodes,
            isr: part.isr_nodes,
        })
        .collect();
    partitions.sort_by_key(|part| part.index);
    Topic {
        name: row.name.unwrap_or_default().into_owned(),
        id: row.topic_id,
        is_internal: row.is_internal,
        error_code: row.error_code,
        partitions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::{Reply, brokers};

    #[test]
    fn metadata_request_fails_over_from_an_unresponsive_broker() {
        let servers =
            brokers(2, &[0], |request| if request.node == 0 { Reply::NoResponse } else { Reply::Default });
        let config = Props::from([("request.timeout.ms".to_owned(), "200".to_owned())]);
        let mut cluster = Cluster::new(&servers.join(","), false, config).unwrap();
        cluster.set_timeout(Duration::from_secs(5));
        assert_eq!(cluster.topics(None).unwrap().len(), 1);
    }
}
