//! The requests that the driver sends, and their implementation by the admin client.

use crate::admin::configs::{Op, Resource};
use crate::admin::offsets::{self, PartitionName};
use crate::admin::topics::Reassignment;
use crate::admin::{entry_result, quorum, replicas};
use crate::cluster::{Cluster, Route, Topic, checked};
use crate::failure::Exception;
use crate::retention;
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use protocol::client::metadata::MetadataRequest;
use protocol::client::unregister_broker::UnregisterBrokerRequest;
use protocol::enums::{AclOperation, IsolationLevel};
use protocol::{ApiKey, ErrorCode};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A config's name, the operation and its value.
pub type Change = (String, Op, Option<String>);
pub(super) type Configs = BTreeMap<String, Option<String>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub id: i32,
    pub rack: Option<String>,
    pub is_fenced: bool,
}

/// What a run needs and ACLs deny.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Denials {
    /// Operations on the cluster.
    pub cluster: Vec<&'static str>,
    /// The topics whose throttles cannot be set.
    pub topics: BTreeSet<String>,
}

/// One request per method, two for `denials`. A request that fails may have taken effect. Reads may lag
/// behind the controller, but those that any broker can serve should stay with one broker.
pub trait Admin {
    /// DescribeCluster, with the fenced brokers.
    fn brokers(&mut self) -> Result<Vec<Registration>, Exception>;
    /// DescribeQuorum.
    fn voters(&mut self) -> Result<Vec<i32>, Exception>;
    /// Metadata, with the topics sorted by name and their partitions by index.
    fn metadata(&mut self, names: Option<&[&str]>) -> Result<Vec<Topic>, Exception>;
    /// ListConfigResources, which ignores the ACLs of topics.
    fn topic_names(&mut self) -> Result<Vec<String>, Exception>;
    fn list_reassignments(&mut self) -> Result<BTreeMap<PartitionName, Reassignment>, Exception>;
    fn log_dirs(&mut self, broker: i32) -> Result<DescribeLogDirsResponse<'static>, Exception>;
    /// DescribeLogDirs with Corelog's tag: by path, the deleted replicas and segments that still take space.
    fn deleted_bytes(&mut self, _broker: i32) -> Result<BTreeMap<String, u64>, Exception> {
        Ok(BTreeMap::new())
    }
    /// ListOffsets to the leader of these partitions, each with a timestamp. Omits those that have an error.
    /// The offset is -1 if there is no such record.
    fn list_offsets(
        &mut self,
        leader: i32,
        partitions: &[(PartitionName, i64)],
    ) -> Result<BTreeMap<PartitionName, i64>, Exception>;
    /// DescribeCluster and Metadata, with the authorized operations (KIP-430).
    fn denials(&mut self) -> Result<Denials, Exception>;
    /// DescribeConfigs. A hidden value is `None`.
    fn configs(&mut self, resource: Resource, name: &str) -> Result<Configs, Exception>;
    /// DescribeConfigs, for at least the keys that decide retention. May omit the topics that have an error.
    fn retention_configs(&mut self, topics: &[&str]) -> Result<BTreeMap<String, Configs>, Exception> {
        topics.iter().map(|&name| Ok((name.to_owned(), self.configs(Resource::Topic, name)?))).collect()
    }
    /// IncrementalAlterConfigs.
    fn alter(&mut self, resource: Resource, name: &str, changes: &[Change]) -> Result<(), Exception>;
    /// AlterPartitionReassignments that may not change a replication factor. `None` cancels. Returns the
    /// partitions that were rejected.
    fn reassign(
        &mut self,
        targets: &BTreeMap<PartitionName, Option<Vec<i32>>>,
    ) -> Result<BTreeMap<PartitionName, Exception>, Exception>;
    /// AlterReplicaLogDirs.
    fn move_to_dir(&mut self, broker: i32, name: &PartitionName, path: &str) -> Result<(), Exception>;
    /// ElectLeaders for the preferred replicas. Errors of single partitions are ignored.
    fn elect(&mut self, names: &[PartitionName]) -> Result<(), Exception>;
    fn unregister(&mut self, broker: i32) -> Result<(), Exception>;
}

/// Whether a later step may succeed where one failed with this error.
#[must_use]
pub fn is_transient(error: &Exception) -> bool {
    error.is_any(&[
        ErrorCode::RequestTimedOut,
        ErrorCode::NetworkException,
        ErrorCode::NotController,
        ErrorCode::BrokerNotAvailable,
        ErrorCode::UnknownTopicOrPartition,
    ])
}

/// A broker that has died is not fenced at once, and must not hold a step up until the lease expires.
const LOG_DIRS_TIMEOUT: Duration = Duration::from_secs(8);
/// Every broker is asked in one step, and a plan can do without the response.
const DELETED_TIMEOUT: Duration = Duration::from_secs(2);
const PREFERRED: i8 = 0;

impl Denials {
    /// Why no run can start.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let operations = self.cluster.join(", ");
        (!operations.is_empty())
            .then(|| format!("nothing can move: you are not authorized for {operations} on the cluster"))
    }
}

/// A broker that does not report the operations denies none.
fn allows(operations: i32, operation: AclOperation) -> bool {
    operations == i32::MIN || operations & (1 << operation.code()) != 0
}

impl Admin for Cluster {
    fn brokers(&mut self) -> Result<Vec<Registration>, Exception> {
        self.call("describeCluster", Route::Any, |connection| {
            let version = connection.version(ApiKey::DescribeCluster, i16::MAX)?;
            let request =
                DescribeClusterRequest { include_fenced_brokers: version >= 2, ..Default::default() };
            let response = connection.call(&request, version)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let brokers = response.brokers.iter().map(|broker| Registration {
                id: broker.broker_id,
                rack: broker.rack.as_deref().map(str::to_owned),
                is_fenced: broker.is_fenced,
            });
            Ok(brokers.collect())
        })
    }

    fn voters(&mut self) -> Result<Vec<i32>, Exception> {
        let response = self.call("describeMetadataQuorum", Route::Any, quorum::describe)?;
        Ok(response.topics[0].partitions[0].current_voters.iter().map(|voter| voter.replica_id).collect())
    }

    fn metadata(&mut self, names: Option<&[&str]>) -> Result<Vec<Topic>, Exception> {
        self.topics(names)
    }

    fn topic_names(&mut self) -> Result<Vec<String>, Exception> {
        self.config_resources(Resource::Topic)
    }

    fn list_reassignments(&mut self) -> Result<BTreeMap<PartitionName, Reassignment>, Exception> {
        self.reassignments(None)
    }

    fn log_dirs(&mut self, broker: i32) -> Result<DescribeLogDirsResponse<'static>, Exception> {
        let timeout = self.timeout().min(LOG_DIRS_TIMEOUT);
        self.with_timeout(timeout, |cluster| replicas::describe_log_dirs_with(cluster, broker, true))
    }

    fn deleted_bytes(&mut self, broker: i32) -> Result<BTreeMap<String, u64>, Exception> {
        let request =
            DescribeLogDirsRequest { topics: Some(Vec::new()), include_deleted: true, ..Default::default() };
        self.with_timeout(self.timeout().min(DELETED_TIMEOUT), |cluster| {
            cluster.call("describeLogDirs", Route::Live(broker), |connection| {
                let dirs = connection.call_highest(&request)?.results.into_iter();
                let known = dirs.filter(|dir| dir.deleted_bytes >= 0);
                Ok(known.map(|dir| (dir.log_dir.into_owned(), dir.deleted_bytes.unsigned_abs())).collect())
            })
        })
    }

    fn list_offsets(
        &mut self,
        leader: i32,
        partitions: &[(PartitionName, i64)],
    ) -> Result<BTreeMap<PartitionName, i64>, Exception> {
        let rows = self.with_timeout(self.timeout().min(LOG_DIRS_TIMEOUT), |cluster| {
            cluster.call("listOffsets", Route::Live(leader), |connection| {
                offsets::list(connection, partitions, IsolationLevel::ReadUncommitted)
            })
        })?;
        let found = rows.into_iter().filter(|(_, code, _)| *code == 0);
        Ok(found.map(|(name, _, offset)| (name, offset)).collect())
    }

    fn denials(&mut self) -> Result<Denials, Exception> {
        use AclOperation::{Alter, AlterConfigs, DescribeConfigs};
        let operations = self.call("describeCluster", Route::Any, |connection| {
            let request =
                DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
            let response = connection.call_highest(&request)?;
            checked(response.error_code, None).map(|()| response.cluster_authorized_operations)
        })?;
        let needed = [(Alter, "Alter"), (AlterConfigs, "AlterConfigs"), (DescribeConfigs, "DescribeConfigs")];
        let cluster = needed.into_iter().filter(|(it, _)| !allows(operations, *it)).map(|(_, name)| name);
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..Default::default()
        };
        let topics = self.call("listTopics", Route::Any, |connection| {
            let response = connection.call_highest(&request)?;
            let denied = response.topics.iter().filter(|topic| {
                ![AlterConfigs, DescribeConfigs]
                    .into_iter()
                    .all(|it| allows(topic.topic_authorized_operations, it))
            });
            Ok(denied.filter_map(|topic| topic.name.as_deref().map(str::to_owned)).collect())
        })?;
        Ok(Denials { cluster: cluster.collect(), topics })
    }

    fn configs(&mut self, resource: Resource, name: &str) -> Result<Configs, Exception> {
        let entries = self.describe_configs(resource, name, false)?;
        Ok(entries.into_iter().map(|entry| (entry.name, entry.value)).collect())
    }

    fn retention_configs(&mut self, topics: &[&str]) -> Result<BTreeMap<String, Configs>, Exception> {
        let resources = topics.iter().map(|&name| DescribeConfigsResource {
            resource_type: Resource::Topic as i8,
            resource_name: name.into(),
            configuration_keys: Some(retention::KEYS.map(Into::into).into()),
        });
        let request = DescribeConfigsRequest { resources: resources.collect(), ..Default::default() };
        self.call("describeConfigs", Route::Any, |connection| {
            let results = connection.call_highest(&request)?.results;
            let described = results.into_iter().filter(|result| result.error_code == 0).map(|result| {
                let configs = result.configs.into_iter().map(|it| (it.name.into(), it.value.map(Into::into)));
                (result.resource_name.into_owned(), configs.collect())
            });
            Ok(described.collect())
        })
    }

    fn alter(&mut self, resource: Resource, name: &str, changes: &[Change]) -> Result<(), Exception> {
        self.alter_configs(resource, name, changes)
    }

    fn reassign(
        &mut self,
        targets: &BTreeMap<PartitionName, Option<Vec<i32>>>,
    ) -> Result<BTreeMap<PartitionName, Exception>, Exception> {
        let cause = |mut error: Exception| error.cause.take().map_or(error, |cause| *cause);
        match replicas::reassign(self, targets, false).map_err(cause) {
            // Version 0 cannot guard the replication factor.
            Err(error) if error.is(ErrorCode::UnsupportedVersion) => {
                replicas::reassign(self, targets, true).map_err(cause)
            }
            result => result,
        }
    }

    fn move_to_dir(&mut self, broker: i32, name: &PartitionName, path: &str) -> Result<(), Exception> {
        let topics = vec![AlterReplicaLogDirTopic { name: name.0.as_str().into(), partitions: vec![name.1] }];
        let request = AlterReplicaLogDirsRequest {
            dirs: vec![AlterReplicaLogDir { path: path.into(), topics }],
            ..Default::default()
        };
        self.call("alterReplicaLogDirs", Route::Live(broker), |connection| {
            let response = connection.call_highest(&request)?;
            let result = response.results.first().and_then(|topic| topic.partitions.first());
            entry_result(result.ok_or(client::Error::Missing("partition"))?.error_code, None)
        })?
    }

    fn elect(&mut self, names: &[PartitionName]) -> Result<(), Exception> {
        replicas::elect(self, PREFERRED, Some(names)).map(drop)
    }

    fn unregister(&mut self, broker: i32) -> Result<(), Exception> {
        self.call("unregisterBroker", Route::Controller, |connection| {
            let response = connection.call_highest(&UnregisterBrokerRequest { broker_id: broker })?;
            entry_result(response.error_code, response.error_message.as_deref())
        })?
    }
}
