//! The brokers of a cluster: their registrations, states, log directories and replica counts.

use super::broker_configs::BrokerConfigs;
use crate::cluster::{Cluster, Route, Topic, checked};
use crate::failure::Exception;
use protocol::ApiKey;
use protocol::client::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest};
use protocol::client::describe_log_dirs::DescribeLogDirsResult;
use protocol::enums::AclOperation;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct Broker {
    /// `None` for a broker that only replica lists name.
    pub registration: Option<DescribeClusterBroker<'static>>,
    pub state: State,
    pub leader_count: usize,
    pub replica_count: usize,
    /// `None` if the broker did not describe them.
    pub dirs: Option<Vec<LogDir>>,
    /// Empty if they were not read.
    pub configs: BrokerConfigs,
    /// A sentence for each certificate that is not valid now.
    pub invalid_certificates: String,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub enum State {
    Up,
    #[default]
    Fenced,
    /// Unfenced, but it did not respond. The reason is a sentence.
    Unreachable(String),
}

#[derive(Clone, Debug, Default)]
pub struct LogDir {
    pub path: String,
    /// Why it is offline.
    pub error: Option<String>,
    pub is_cordoned: bool,
    pub total_bytes: Option<i64>,
    pub usable_bytes: Option<i64>,
    pub size_bytes: i64,
    pub replica_count: usize,
    /// Each replica that the broker cannot read in full, as its name and the cause.
    pub unreadable: Vec<String>,
    /// The topic and index of those that have a hole, and its first offset.
    pub holes: Vec<(String, i32, i64)>,
}

/// The registered brokers, fenced ones included.
#[derive(Debug)]
pub struct Registry {
    pub cluster_id: String,
    pub brokers: BTreeMap<i32, DescribeClusterBroker<'static>>,
    /// A bit for each `AclOperation` that the user is allowed on the cluster.
    pub operations: i32,
}

impl Registry {
    pub fn load(cluster: &mut Cluster) -> Result<Self, Exception> {
        let response = cluster.call("describeCluster", Route::Any, |connection| {
            let version = connection.version(ApiKey::DescribeCluster, i16::MAX)?;
            let request = DescribeClusterRequest {
                include_cluster_authorized_operations: true,
                include_fenced_brokers: version >= 2,
                ..Default::default()
            };
            let response = connection.call(&request, version)?;
            checked(response.error_code, response.error_message.as_deref())?;
            Ok(response.into_owned())
        })?;
        Ok(Self {
            cluster_id: response.cluster_id.into_owned(),
            brokers: response.brokers.into_iter().map(|broker| (broker.broker_id, broker)).collect(),
            operations: response.cluster_authorized_operations,
        })
    }

    #[must_use]
    pub fn allows(&self, operation: AclOperation) -> bool {
        self.operations & (1 << operation.code()) != 0
    }

    #[must_use]
    pub fn is_unfenced(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|broker| !broker.is_fenced)
    }
}

/// Every broker that is registered or has a replica. The caller adds the result of DescribeLogDirs.
#[must_use]
pub fn list(registry: &Registry, topics: &[Topic]) -> BTreeMap<i32, Broker> {
    let registered = registry.brokers.iter().map(|(id, broker)| {
        let state = if broker.is_fenced { State::Fenced } else { State::Up };
        (*id, Broker { registration: Some(broker.clone()), state, ..Broker::default() })
    });
    let mut brokers: BTreeMap<i32, Broker> = registered.collect();
    for partition in topics.iter().flat_map(|topic| &topic.partitions) {
        for id in &partition.replicas {
            let broker = brokers.entry(*id).or_default();
            broker.replica_count += 1;
            broker.leader_count += usize::from(partition.leader == *id);
        }
    }
    brokers
}

/// The advertised `host:port`.
#[must_use]
pub fn address(broker: &DescribeClusterBroker<'_>) -> String {
    match &broker.host {
        host if host.contains(':') => format!("[{host}]:{}", broker.port),
        host => format!("{host}:{}", broker.port),
    }
}

impl Broker {}

impl State {
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Fenced => "fenced",
            Self::Unreachable(_) => "unreachable",
        }
    }
}

impl LogDir {
    #[must_use]
    pub fn new(result: &DescribeLogDirsResult<'_>) -> Self {
        let replicas = || result.topics.iter().flat_map(|topic| &topic.partitions);
        let known = |bytes: i64| (bytes >= 0).then_some(bytes);
        let code = result.error_code;
        let offline = (result.offline_replicas.iter())
            .map(|it| format!("{}-{} is offline: {}.", it.topic, it.partition_index, it.cause));
        let holes = Vec::from_iter(result.topics.iter().flat_map(|topic| {
            let damaged = topic.partitions.iter().filter(|it| it.first_hole_offset >= 0 && !it.is_future_key);
            damaged.map(|it| (topic.name.to_string(), it.partition_index, it.first_hole_offset))
        }));
        let damaged = (holes.iter()).map(|(name, index, at)| {
            format!("{name}-{index} has missing or corrupt records at offset {at}.")
        });
        Self {
            path: result.log_dir.to_string(),
            error: (code != 0).then(|| Exception::of_code(code, None).message().to_owned()),
            is_cordoned: result.is_cordoned,
            total_bytes: known(result.total_bytes),
            usable_bytes: known(result.usable_bytes),
            size_bytes: replicas().map(|replica| replica.partition_size).fold(0, i64::saturating_add),
            replica_count: replicas().filter(|replica| !replica.is_future_key).count(),
            unreadable: offline.chain(damaged).collect(),
            holes,
        }
    }
}
