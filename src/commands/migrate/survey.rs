//! Reads from a running cluster what the checks judge, and reports what it could not read.
//!
//! Invariant: every request needs at most Describe or DescribeConfigs, except the list of registered
//! controllers. Kafka demands Alter for it, so a denial is no blocker.

use super::configs::Configs;
use super::report::Report;
use super::{client, describe, upgrade};
use kafka_client::admin::configs::{DEFAULT, Resource};
use kafka_client::admin::offsets::{MAX_TIMESTAMP, PartitionName};
use kafka_client::admin::{quorum, replicas};
use kafka_client::cluster::{Cluster, Route, Topic, checked};
use kafka_client::failure::Exception;
use kafka_client::health::brokers::Registry;
use kafka_client::health::quorum::{observer_in_place_of, voters_behind};
use kafka_client::health::software::{Software, identify};
use metadata::config::Props;
use metadata::config::value::{parse_bootstrap_server, parse_voter};
use metadata::features::{METADATA_VERSION, MetadataVersion};
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::{ApiKey, ErrorCode};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many topics one request names.
pub const TOPICS_PER_REQUEST: usize = 200;
/// A firewall often hides the controller listener.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long partitions with a future timestamp are watched for another.
const WATCH_TIME: Duration = Duration::from_secs(3);
/// Only a broker that uses ZooKeeper serves LeaderAndIsr.
const LEADER_AND_ISR: i16 = 4;
/// The `endpoint_type` of DescribeCluster.
const CONTROLLER_ENDPOINTS: i8 = 2;
/// The source of a config that is set on the topic.
const TOPIC_SOURCE: i8 = 1;

const DESCRIBE_CLUSTER: &str = "Describe on the cluster";
const DESCRIBE_TOPICS: &str = "Describe on all topics";
const DESCRIBE_CLUSTER_CONFIGS: &str = "DescribeConfigs on the cluster";
const DESCRIBE_TOPIC_CONFIGS: &str = "DescribeConfigs on all topics";

#[derive(Default)]
pub struct Survey {
    pub cluster_id: String,
    /// The finalized feature levels.
    pub features: BTreeMap<String, i16>,
    /// The live brokers and the voters.
    pub nodes: BTreeMap<i32, Node>,
    pub voters: BTreeSet<i32>,
    pub voters_behind: Vec<i32>,
    /// The voters whose node has another directory id by now, and so is an observer.
    pub voters_without_vote: Vec<i32>,
    /// The registered controllers that are neither voters nor observers.
    pub former_controllers: Vec<i32>,
    pub fenced: Vec<i32>,
    pub topics: Vec<Topic>,
    pub topic_configs: BTreeMap<String, TopicConfig>,
    /// For each partition with a reassignment in progress, the replicas that it adds.
    pub moving: BTreeMap<PartitionName, Vec<i32>>,
    /// The topics with a record whose timestamp Kafka 4.4's default would reject now.
    pub stamped_ahead: BTreeSet<String>,
    /// The topics that got another such record during the check, even if one of their lookups failed.
    pub stamping_ahead: BTreeSet<String>,
}

#[derive(Default)]
pub struct Node {
    pub is_broker: bool,
    /// The highest `metadata.version` that its software supports.
    pub newest: Option<MetadataVersion>,
    pub is_corelog: bool,
    pub has_zookeeper_apis: bool,
    /// A controller that still writes to ZooKeeper.
    pub is_migrating: bool,
    pub configs: Option<Configs>,
    pub offline_dirs: Vec<String>,
}

#[derive(Default)]
pub struct TopicConfig {
    /// What is set on the topic.
    pub own: Props,
    pub min_isr: usize,
    pub allows_unclean_election: bool,
    /// Whether it accepts any future timestamp only because that is the default before Kafka 4.0.
    pub loses_future_timestamps: bool,
}

impl Node {
    /// Kafka does not tell its version, but each release supports another `metadata.version`.
    pub fn release(&self) -> Option<String> {
        self.newest.filter(|_| !self.is_corelog).map(upgrade::release)
    }

    pub fn uses_zookeeper(&self) -> bool {
        let lacks_roles = |it: &Configs| it.file.get("process.roles").is_none_or(|roles| roles.is_empty());
        let connects = |it: &Configs| it.file.contains_key("zookeeper.connect");
        self.has_zookeeper_apis || self.configs.as_ref().is_some_and(|it| lacks_roles(it) && connects(it))
    }
}

impl Survey {
    /// Fails only if no broker responds.
    pub fn take(
        cluster: &mut Cluster,
        controller_props: Option<&Props>,
        report: &mut Report,
    ) -> Result<Self, Exception> {
        let mut survey = Self { cluster_id: cluster.id()?, ..Self::default() };
        let stored = survey.read_brokers(cluster, report)?;
        if let Ok(registry) = Registry::load(cluster) {
            survey.fenced =
                registry.brokers.keys().copied().filter(|id| !registry.is_unfenced(*id)).collect();
        }
        if !survey.nodes.values().all(Node::uses_zookeeper) {
            survey.read_controllers(cluster, controller_props, report);
        }
        survey.topics = cluster.topics(None)?;
        survey.find_hidden_topics(cluster, &stored, report);
        survey.read_topic_configs(cluster, report);
        survey.find_future_timestamps(cluster, report);
        match cluster.reassignments(None) {
            Ok(moves) => survey.moving = moves.into_iter().map(|(name, it)| (name, it.adding)).collect(),
            Err(exception) => failed(report, &exception, DESCRIBE_CLUSTER, "Reassignments in progress", None),
        }
        Ok(survey)
    }

    /// Returns the topics in the brokers' log dirs.
    fn read_brokers(
        &mut self,
        cluster: &mut Cluster,
        report: &mut Report,
    ) -> Result<BTreeSet<String>, Exception> {
        let read = |mut cluster: Cluster, id: i32| {
            let (node, features) = read_versions(&mut cluster, id)?;
            let configs = cluster.describe_configs(Resource::Broker, &id.to_string(), true);
            Ok::<_, Exception>((node, features, configs, replicas::describe_log_dirs(&mut cluster, id)))
        };
        let mut stored = BTreeSet::new();
        let ids: Vec<i32> = cluster.nodes()?.iter().map(|node| node.id).collect();
        for (id, result) in in_parallel(ids.into_iter().map(|id| (id, cluster.fork(&[]))), read) {
            let (node, features, configs, dirs) = match result {
                Ok(parts) => parts,
                Err(exception) => {
                    unreadable_broker(report, id, &exception);
                    self.nodes.insert(id, Node { is_broker: true, ..Node::default() });
                    continue;
                }
            };
            let mut node = Node { is_broker: true, ..node };
            self.features.extend(features);
            match configs {
                Ok(entries) => node.configs = Some(Configs::new(&entries)),
                Err(exception) if exception.is(ErrorCode::ClusterAuthorizationFailed) => {
                    report
                        .lacks(DESCRIBE_CLUSTER_CONFIGS, "The configs and plugins of these brokers")
                        .node(id);
                }
                Err(exception) => unreadable_broker(report, id, &exception),
            }
            match dirs {
                Ok(dirs) => {
                    let offline = dirs.results.iter().filter(|dir| dir.error_code != 0);
                    node.offline_dirs = offline.map(|dir| dir.log_dir.to_string()).collect();
                    stored.extend(
                        dirs.results.iter().flat_map(|dir| &dir.topics).map(|it| it.name.to_string()),
                    );
                }
                Err(exception) => {
                    let what = "The log dirs, and whether they have topics that this user cannot see";
                    failed(report, &exception, DESCRIBE_CLUSTER, what, Some(id));
                }
            }
            self.nodes.insert(id, node);
        }
        Ok(stored)
    }

    /// Reads the quorum, and connects to the voters that are not brokers.
    fn read_controllers(&mut self, cluster: &mut Cluster, given: Option<&Props>, report: &mut Report) {
        let configs = self.nodes.values().find_map(|node| node.configs.as_ref());
        let entries = |key: &str| {
            let text = configs.and_then(|it| it.file.get(key)).map_or("", String::as_str);
            metadata::config::java::split_list(text)
        };
        let listener = entries("controller.listener.names").first().cloned().unwrap_or_default();
        let voters = entries("controller.quorum.voters").into_iter().filter_map(|it| parse_voter(&it).ok());
        let mut addresses: BTreeMap<i32, String> =
            voters.map(|it| (it.id, address(&it.host, it.port))).collect();
        let servers = entries("controller.quorum.bootstrap.servers");
        let servers = servers.iter().filter_map(|it| parse_bootstrap_server(it).ok());
        let servers: Vec<String> = servers.map(|(host, port)| address(&host, port)).collect();
        let protocol = entries("listener.security.protocol.map").into_iter().find_map(|pair| {
            let (name, protocol) = pair.split_once(':')?;
            name.trim().eq_ignore_ascii_case(&listener).then(|| protocol.trim().to_uppercase())
        });
        let props =
            given.cloned().unwrap_or_else(|| controller_props(cluster.config(), protocol, configs.is_some()));
        self.voters = addresses.keys().copied().collect();
        let mut observers = None;
        match cluster.call("describeMetadataQuorum", Route::Any, quorum::describe) {
            Ok(response) => {
                for state in response.topics.iter().flat_map(|topic| &topic.partitions) {
                    self.voters = state.current_voters.iter().map(|voter| voter.replica_id).collect();
                    for (voter, _) in voters_behind(state).unwrap_or_default() {
                        match observer_in_place_of(state, voter) {
                            Some(_) => self.voters_without_vote.push(voter.replica_id),
                            None => self.voters_behind.push(voter.replica_id),
                        }
                    }
                    observers = Some(Vec::from_iter(state.observers.iter().map(|it| it.replica_id)));
                }
                for node in &response.nodes {
                    let named = node.listeners.iter().find(|it| it.name.eq_ignore_ascii_case(&listener));
                    let found = named.or(node.listeners.first());
                    addresses.extend(found.map(|it| (node.node_id, address(&it.host, it.port))));
                }
            }
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => {
                let message = "The controller quorum does not respond, so it may have no leader";
                report.blocker("quorum", message, "Restore the quorum first.");
            }
            Err(exception) => failed(report, &exception, DESCRIBE_CLUSTER, "The state of the quorum", None),
        }
        let only_server = servers.first().filter(|_| servers.len() == 1 && self.voters.len() == 1);
        let connect = |id: i32| {
            let address = addresses.get(&id).or(only_server);
            let address = address.ok_or_else(|| Exception::terse("its address is unknown"))?;
            let mut controller = client(address, props.clone(), CONTROLLER_TIMEOUT)?;
            controller.set_address(id, address.clone());
            Ok::<_, Exception>(controller)
        };
        let read = |(), id: i32| {
            let mut controller = connect(id)?;
            let (node, _) = read_versions(&mut controller, id)?;
            Ok::<_, Exception>((node, controller.describe_configs(Resource::Broker, &id.to_string(), true)))
        };
        let dedicated = self.voters.iter().filter(|id| !self.nodes.contains_key(id));
        for (id, result) in in_parallel(dedicated.map(|id| (*id, ())), read) {
            let (mut node, configs) = result.unwrap_or_else(|exception| (Node::default(), Err(exception)));
            match configs {
                Ok(entries) => node.configs = Some(Configs::new(&entries)),
                Err(exception) => {
                    let cause = match exception {
                        it if it.is(ErrorCode::UnsupportedVersion) => {
                            "Kafka describes them only from 3.7 on".to_owned()
                        }
                        it if it.is(ErrorCode::ClusterAuthorizationFailed) => {
                            format!("it lacks {DESCRIBE_CLUSTER_CONFIGS} there")
                        }
                        it => describe(&it),
                    };
                    let remedy = "Run `corelog config check FILE` on their hosts. If the controller listener needs \
                                  other credentials, pass --controller-config.";
                    let message = format!("The configs and plugins of these controllers: {cause}");
                    report.unseen("controller-configs", message, remedy).node(id);
                }
            }
            self.nodes.insert(id, node);
        }
        if let Some(observers) = observers {
            let has_sasl =
                props.get("security.protocol").is_some_and(|it| it.to_uppercase().contains("SASL"));
            self.find_former_controllers(&observers, connect, given.is_some() || !has_sasl, report);
        }
    }

    /// Only a controller listener lists the registered controllers. A combined node often advertises it as
    /// `localhost`, where another process may listen, so the brokers' password must not go there.
    fn find_former_controllers(
        &mut self,
        observers: &[i32],
        connect: impl Fn(i32) -> Result<Cluster, Exception>,
        may_ask_combined: bool,
        report: &mut Report,
    ) {
        if !self.level().is_some_and(MetadataVersion::has_controller_registration) {
            return;
        }
        let voters = self.voters.iter().filter_map(|id| Some((*id, self.nodes.get(id)?)));
        let voter = match voters.filter(|(_, it)| it.newest.is_some()).min_by_key(|(_, it)| it.is_broker) {
            Some((id, node)) if may_ask_combined || !node.is_broker => Ok(id),
            Some(_) => Err(Exception::terse(
                "SASL on a combined node's controller listener needs --controller-config",
            )),
            None => Err(Exception::terse("no connection")),
        };
        let registered = voter.and_then(|id| {
            let request =
                DescribeClusterRequest { endpoint_type: CONTROLLER_ENDPOINTS, ..Default::default() };
            connect(id)?.call("describeCluster", Route::Broker(id), |connection| {
                let response = connection.call_highest(&request)?;
                checked(response.error_code, response.error_message.as_deref())?;
                if response.cluster_id != self.cluster_id.as_str() {
                    return Ok(Err(Exception::terse("another cluster responds at the controller's address")));
                }
                Ok(Ok(Vec::from_iter(response.brokers.iter().map(|it| it.broker_id))))
            })?
        });
        let is_broker = |id: &i32| {
            self.nodes.get(id).and_then(|it| it.configs.as_ref()).is_some_and(Configs::is_only_a_broker)
        };
        let is_former = |id: &i32| !self.voters.contains(id) && (!observers.contains(id) || is_broker(id));
        match registered {
            Ok(ids) => self.former_controllers = ids.into_iter().filter(is_former).collect(),
            Err(exception) => {
                let message =
                    format!("Whether a replaced controller is still registered: {}", describe(&exception));
                let remedy = "Run the check from a host that reaches the controller listener, as a user with Alter on the \
                              cluster. Only a later raise of feature levels depends on it.";
                report.unseen("controller-registrations", message, remedy);
            }
        }
    }

    pub fn level(&self) -> Option<MetadataVersion> {
        self.features.get(METADATA_VERSION).copied().map(MetadataVersion)
    }

    /// Metadata omits a topic without an error if the user may not describe it.
    fn find_hidden_topics(&self, cluster: &mut Cluster, stored: &BTreeSet<String>, report: &mut Report) {
        let listed: BTreeSet<&str> = self.topics.iter().map(|topic| topic.name.as_str()).collect();
        let others: Vec<&str> = stored.iter().map(String::as_str).filter(|it| !listed.contains(it)).collect();
        let Some(some) = others.chunks(TOPICS_PER_REQUEST).next() else { return };
        // The others may also have been deleted meanwhile.
        let is_denied = |topic: &Topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code();
        if cluster.topics(Some(some)).map_or(true, |topics| topics.iter().any(is_denied)) {
            report.lacks(DESCRIBE_TOPICS, &format!("Topics that this user cannot see: {}", others.len()));
        }
    }

    fn read_topic_configs(&mut self, cluster: &mut Cluster, report: &mut Report) {
        for topics in self.topics.chunks(TOPICS_PER_REQUEST) {
            let resources = topics.iter().map(|topic| DescribeConfigsResource {
                resource_type: Resource::Topic as i8,
                resource_name: topic.name.as_str().into(),
                configuration_keys: None,
            });
            let request = DescribeConfigsRequest { resources: resources.collect(), ..Default::default() };
            let response =
                cluster.call("describeConfigs", Route::Any, |it| Ok(it.call_highest(&request)?.into_owned()));
            let results = match response {
                Ok(response) => response.results,
                Err(it) => return failed(report, &it, DESCRIBE_TOPIC_CONFIGS, "The configs of topics", None),
            };
            for result in results {
                let name = &*result.resource_name;
                if result.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                    report.lacks(DESCRIBE_TOPIC_CONFIGS, "The configs of these topics").topic(name);
                } else if result.error_code != 0 {
                    let cause = describe(&Exception::of_code(result.error_code, None));
                    report
                        .unseen("topics", format!("The configs of these topics: {cause}"), AGAIN)
                        .topic(name);
                } else {
                    let visible = result.configs.iter().filter(|it| !it.is_sensitive);
                    let entries =
                        visible.filter_map(|it| Some((&*it.name, it.value.as_deref()?, it.config_source)));
                    self.topic_configs
                        .insert(name.to_owned(), TopicConfig::new(&entries.collect::<Vec<_>>()));
                }
            }
        }
    }

    /// ListOffsets finds such a record without the permission to read it.
    fn find_future_timestamps(&mut self, cluster: &mut Cluster, report: &mut Report) {
        let limit = crate::os::wall_clock().0 + upgrade::TIMESTAMP_AHEAD_MS_MAX;
        let is_affected =
            |it: &&Topic| self.topic_configs.get(&it.name).is_some_and(|it| it.loses_future_timestamps);
        let affected: Vec<&Topic> = self.topics.iter().filter(is_affected).collect();
        let mut ahead = Vec::new();
        for topics in affected.chunks(TOPICS_PER_REQUEST) {
            let wanted: Vec<_> =
                topics.iter().flat_map(|it| partitions(it)).map(|name| (name, limit)).collect();
            let what = "Whether these topics have records that are stamped ahead";
            let Ok(offsets) = cluster.available_offsets(&wanted) else {
                topics.iter().for_each(|topic| report.unseen("timestamps", what, AGAIN).topic(&topic.name));
                continue;
            };
            for (name, offset) in offsets {
                match offset {
                    Ok(..0) => {}
                    Ok(_) => ahead.push((name, MAX_TIMESTAMP)),
                    Err(_) => report.unseen("timestamps", what, AGAIN).topic(&name.0),
                }
            }
        }
        if !ahead.is_empty() {
            self.stamped_ahead = ahead.iter().map(|((topic, _), _)| topic.clone()).collect();
            self.watch_timestamps(cluster, &ahead, report);
        }
    }

    /// The record with the largest timestamp changes while a producer stamps ahead.
    fn watch_timestamps(
        &mut self,
        cluster: &mut Cluster,
        wanted: &[(PartitionName, i64)],
        report: &mut Report,
    ) {
        let mut largest = || -> BTreeMap<PartitionName, i64> {
            let offsets = cluster.available_offsets(wanted).into_iter().flatten();
            offsets.filter_map(|(name, offset)| Some((name, offset.ok()?))).collect()
        };
        let before = largest();
        std::thread::sleep(WATCH_TIME);
        let after = largest();
        for (name, _) in wanted {
            match before.get(name).zip(after.get(name)) {
                Some((old, new)) => self.stamping_ahead.extend((old < new).then(|| name.0.clone())),
                None => {
                    self.stamped_ahead.remove(&name.0);
                    let what = "Whether records with a future timestamp still arrive in these topics";
                    report.unseen("timestamps", what, AGAIN).topic(&name.0);
                }
            }
        }
    }
}

impl TopicConfig {
    /// Each entry has a key, its value and its source.
    pub fn new(entries: &[(&str, &str, i8)]) -> Self {
        let find = |key: &str| entries.iter().find(|entry| entry.0 == key);
        let is = |key: &str, value: &str| find(key).is_some_and(|entry| entry.1 == value);
        let has_old_default = |&(_, value, source): &(&str, &str, i8)| {
            source == DEFAULT && value.parse().is_ok_and(|ms: i64| ms > upgrade::TIMESTAMP_AHEAD_MS_MAX)
        };
        let own = entries.iter().filter(|entry| entry.2 == TOPIC_SOURCE);
        Self {
            own: own.map(|(key, value, _)| ((*key).to_owned(), (*value).to_owned())).collect(),
            min_isr: find("min.insync.replicas").and_then(|entry| entry.1.parse().ok()).unwrap_or(1),
            allows_unclean_election: is("unclean.leader.election.enable", "true"),
            loses_future_timestamps: !is("message.timestamp.type", "LogAppendTime")
                && find("message.timestamp.after.max.ms").is_none_or(has_old_default),
        }
    }
}

const AGAIN: &str = "Run the check again when all brokers are up.";

pub fn partitions(topic: &Topic) -> impl Iterator<Item = PartitionName> {
    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index))
}

/// What ApiVersions tells of a node, and the finalized feature levels.
fn read_versions(cluster: &mut Cluster, id: i32) -> Result<(Node, Vec<(String, i16)>), Exception> {
    let request = ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..ApiVersionsRequest::default()
    };
    cluster.call("describeFeatures", Route::Broker(id), |connection| {
        let version = connection.version(ApiKey::ApiVersions, 4).unwrap_or(3);
        let response = connection.call(&request, version)?;
        checked(response.error_code, None)?;
        let supported = response.supported_features.iter().find(|it| it.name == METADATA_VERSION);
        let node = Node {
            newest: supported.map(|it| MetadataVersion(it.max_version)),
            has_zookeeper_apis: response.api_keys.iter().any(|api| api.api_key == LEADER_AND_ISR),
            is_migrating: response.zk_migration_ready,
            ..Node::default()
        };
        let finalized = response.finalized_features.iter();
        let levels: Vec<_> = finalized.map(|it| (it.name.to_string(), it.max_version_level)).collect();
        // Corelog has the levels of Kafka 4.4.
        let is_corelog = node.newest.is_some_and(|it| it >= upgrade::KAFKA_4)
            && matches!(identify(connection), Ok(Software::Corelog(_)));
        Ok((Node { is_corelog, ..node }, levels))
    })
}

/// The client properties for a controller listener with this protocol. SASL is never added, and never loses
/// its TLS, so that no password is sent in a weaker way than the user has chosen.
fn controller_props(of_brokers: &Props, protocol: Option<String>, is_known: bool) -> Props {
    let mut props = of_brokers.clone();
    // Kafka maps a controller listener to PLAINTEXT if the map does not have it.
    let protocol = protocol.or(is_known.then(|| "PLAINTEXT".to_owned()));
    if let Some(protocol) = protocol.filter(|it| !it.starts_with("SASL")) {
        // The client would warn of the settings that this protocol does not use.
        props.retain(|key, _| !key.starts_with("sasl.") && (protocol == "SSL" || !key.starts_with("ssl.")));
        props.insert("security.protocol".to_owned(), protocol);
    }
    props
}

fn address(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Reads all nodes at once, so that the timeouts of unreachable ones do not add up.
fn in_parallel<I: Send, T: Send>(
    nodes: impl Iterator<Item = (i32, I)>,
    read: impl Fn(I, i32) -> T + Sync,
) -> Vec<(i32, T)> {
    let read = &read;
    std::thread::scope(|scope| {
        let threads: Vec<_> = nodes.map(|(id, input)| scope.spawn(move || (id, read(input, id)))).collect();
        threads.into_iter().map(|thread| thread.join().expect("reading does not panic")).collect()
    })
}

fn unreadable_broker(report: &mut Report, id: i32, exception: &Exception) {
    let remedy = "Run the check from a host that reaches the advertised listeners of all brokers.";
    let message =
        format!("The check is incomplete: these brokers could not be read: {}", describe(exception));
    report.blocker("connection", message, remedy).node(id);
    report.unseen("connection", "The configs and plugins of these brokers", remedy).node(id);
}

fn failed(
    report: &mut Report,
    exception: &Exception,
    permission: &'static str,
    what: &str,
    node: Option<i32>,
) {
    let finding = match exception.is(ErrorCode::ClusterAuthorizationFailed) {
        true => report.lacks(permission, what),
        false => report.unseen("connection", format!("{what}: {}", describe(exception)), AGAIN),
    };
    finding.nodes(node);
}
