//! The Admin API of the balancing driver, over a simulated connection.
//!
//! The driver blocks, so each request runs the simulation until its response arrives. Unlike the real admin
//! client, this one never retries: every lost response fails a step of the driver.

use std::collections::BTreeMap;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use kafka_client::admin::configs::Resource;
use kafka_client::admin::offsets::PartitionName;
use kafka_client::admin::topics::Reassignment;
use kafka_client::balance::{Admin, Change, Denials, Registration};
use kafka_client::cluster::{Partition, Topic};
use kafka_client::failure::Exception;
use protocol::Request;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use protocol::client::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::list_config_resources::ListConfigResourcesRequest;
use protocol::client::list_partition_reassignments::ListPartitionReassignmentsRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::client::unregister_broker::UnregisterBrokerRequest;
use protocol::{ApiKey, ErrorCode};

use super::{Client, WAIT_MS};
use crate::cluster::Cluster;
use crate::simulation::Simulation;

/// Looks at the cluster every millisecond, until it returns true.
pub type Trigger = Box<dyn FnMut(&mut Cluster) -> bool>;

pub struct Tool {
    pub simulation: Simulation,
    pub trigger: Option<Trigger>,
    /// The tool is killed when it has sent this many more writes. From then on every request fails unsent.
    pub writes_left: Option<u64>,
    client: Client,
    /// Serves what any broker can, until a request to it fails.
    broker: Option<i32>,
}

const WRITES: [ApiKey; 4] = [
    ApiKey::IncrementalAlterConfigs,
    ApiKey::AlterPartitionReassignments,
    ApiKey::AlterReplicaLogDirs,
    ApiKey::ElectLeaders,
];

impl Tool {
    pub fn new(mut simulation: Simulation) -> Self {
        Self { client: simulation.attach(), simulation, trigger: None, writes_left: None, broker: None }
    }

    /// A new process, which may bootstrap from another broker.
    pub fn restart(&mut self) {
        self.client = self.simulation.attach();
        self.writes_left = None;
        self.broker = None;
    }

    fn call<'m, Q: Request<'m>, T>(
        &mut self,
        broker: Option<i32>,
        version: i16,
        request: &Q,
        read: impl for<'a> FnOnce(Q::Response<'a>) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        match &mut self.writes_left {
            Some(0) => return Err(Exception::kafka(ErrorCode::NetworkException, "the tool is killed")),
            Some(left) if WRITES.contains(&Q::KEY) => *left -= 1,
            _ => {}
        }
        let broker = broker.unwrap_or_else(|| *self.broker.get_or_insert_with(|| self.client.any_broker()));
        let mut response = pin!(self.client.request(broker, version, request, |_, response| read(response)));
        loop {
            match response.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Pending => self.simulation.pass(1),
                Poll::Ready(Some(result)) => return result,
                Poll::Ready(None) => {
                    self.broker.take_if(|chosen| *chosen == broker);
                    return Err(Exception::kafka(
                        ErrorCode::RequestTimedOut,
                        format!("{:?} to broker {broker}", Q::KEY),
                    ));
                }
            }
            self.trigger.take_if(|trigger| trigger(&mut self.simulation.world.borrow_mut().cluster));
        }
    }
}

fn check(code: i16) -> Result<(), Exception> {
    if code == 0 { Ok(()) } else { Err(Exception::of_code(code, None)) }
}

/// The broker that a config resource names.
fn owner(resource: Resource, name: &str) -> Option<i32> {
    name.parse().ok().filter(|_| resource == Resource::Broker)
}

impl Admin for Tool {
    fn brokers(&mut self) -> Result<Vec<Registration>, Exception> {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        self.call(None, 2, &request, |response| {
            let brokers = response.brokers.iter().map(|broker| Registration {
                id: broker.broker_id,
                rack: broker.rack.as_deref().map(str::to_owned),
                is_fenced: broker.is_fenced,
            });
            check(response.error_code).map(|()| brokers.collect())
        })
    }

    /// The voters never change in these runs.
    fn voters(&mut self) -> Result<Vec<i32>, Exception> {
        Ok(self.client.world().cluster.plan.voters.iter().map(|voter| voter.key.id.0).collect())
    }

    fn metadata(&mut self, names: Option<&[&str]>) -> Result<Vec<Topic>, Exception> {
        let named =
            |name: &&str| MetadataRequestTopic { name: Some(name.to_string().into()), ..Default::default() };
        let topics = names.map(|names| names.iter().map(named).collect());
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        self.call(None, 12, &request, |response| {
            let mut topics = Vec::new();
            for topic in response.topics {
                let mut partitions = Vec::from_iter(topic.partitions.into_iter().map(|row| Partition {
                    index: row.partition_index,
                    error_code: row.error_code,
                    leader: row.leader_id,
                    leader_epoch: row.leader_epoch,
                    replicas: row.replica_nodes,
                    isr: row.isr_nodes,
                }));
                partitions.sort_by_key(|partition| partition.index);
                let name = topic.name.unwrap_or_default().into_owned();
                let id = topic.topic_id;
                topics.push(Topic {
                    name,
                    id,
                    is_internal: topic.is_internal,
                    error_code: topic.error_code,
                    partitions,
                });
            }
            topics.sort_by(|a, b| a.name.cmp(&b.name));
            Ok(topics)
        })
    }

    fn topic_names(&mut self) -> Result<Vec<String>, Exception> {
        let request = ListConfigResourcesRequest { resource_types: vec![Resource::Topic as i8] };
        self.call(None, 1, &request, |response| {
            check(response.error_code)?;
            Ok(response.config_resources.iter().map(|row| row.resource_name.to_string()).collect())
        })
    }

    fn list_reassignments(&mut self) -> Result<BTreeMap<PartitionName, Reassignment>, Exception> {
        self.call(
            None,
            0,
            &ListPartitionReassignmentsRequest { timeout_ms: WAIT_MS, topics: None },
            |response| {
                let mut all = BTreeMap::new();
                for topic in response.topics {
                    for row in topic.partitions {
                        let replicas = row.replicas;
                        let adding = row.adding_replicas;
                        let removing = row.removing_replicas;
                        all.insert(
                            (topic.name.to_string(), row.partition_index),
                            Reassignment { replicas, adding, removing },
                        );
                    }
                }
                check(response.error_code).map(|()| all)
            },
        )
    }

    fn log_dirs(&mut self, broker: i32) -> Result<DescribeLogDirsResponse<'static>, Exception> {
        self.call(
            Some(broker),
            5,
            &DescribeLogDirsRequest { topics: None, ..Default::default() },
            |response| check(response.error_code).map(|()| response.into_owned()),
        )
    }

    /// These runs measure no traffic.
    fn list_offsets(
        &mut self,
        _: i32,
        _: &[(PartitionName, i64)],
    ) -> Result<BTreeMap<PartitionName, i64>, Exception> {
        Ok(BTreeMap::new())
    }

    /// These runs have no ACLs.
    fn denials(&mut self) -> Result<Denials, Exception> {
        Ok(Denials::default())
    }

    fn configs(
        &mut self,
        resource: Resource,
        name: &str,
    ) -> Result<BTreeMap<String, Option<String>>, Exception> {
        let resource_type = resource as i8;
        let resource_name = name.into();
        let resources =
            vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys: None }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        self.call(owner(resource, name), 4, &request, |mut response| {
            let result = response.results.remove(0);
            check(result.error_code)?;
            Ok(result
                .configs
                .into_iter()
                .map(|config| (config.name.into(), config.value.map(Into::into)))
                .collect())
        })
    }

    fn alter(&mut self, resource: Resource, name: &str, changes: &[Change]) -> Result<(), Exception> {
        let configs = Vec::from_iter(changes.iter().map(|(name, op, value)| AlterableConfig {
            name: name.into(),
            config_operation: *op as i8,
            value: value.as_ref().map(Into::into),
        }));
        self.client.log(format_args!("alters {resource:?} {name}: {changes:?}"));
        let resources =
            vec![AlterConfigsResource { resource_type: resource as i8, resource_name: name.into(), configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        self.call(owner(resource, name), 1, &request, |response| check(response.responses[0].error_code))
    }

    fn reassign(
        &mut self,
        targets: &BTreeMap<PartitionName, Option<Vec<i32>>>,
    ) -> Result<BTreeMap<PartitionName, Exception>, Exception> {
        let topics = Vec::from_iter(targets.iter().map(|((name, index), replicas)| ReassignableTopic {
            name: name.into(),
            partitions: vec![ReassignablePartition { partition_index: *index, replicas: replicas.clone() }],
        }));
        self.client.log(format_args!("reassigns {targets:?}"));
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: WAIT_MS,
            allow_replication_factor_change: false,
            topics,
        };
        self.call(None, 1, &request, |response| {
            let rejected = response.responses.iter().flat_map(|topic| {
                let rows = topic.partitions.iter();
                rows.filter_map(|row| {
                    Some(((topic.name.to_string(), row.partition_index), check(row.error_code).err()?))
                })
            });
            check(response.error_code).map(|()| rejected.collect())
        })
    }

    fn move_to_dir(&mut self, broker: i32, name: &PartitionName, path: &str) -> Result<(), Exception> {
        let topics = vec![AlterReplicaLogDirTopic { name: name.0.as_str().into(), partitions: vec![name.1] }];
        let request = AlterReplicaLogDirsRequest {
            dirs: vec![AlterReplicaLogDir { path: path.into(), topics }],
            ..Default::default()
        };
        self.call(Some(broker), 2, &request, |response| check(response.results[0].partitions[0].error_code))
    }

    fn elect(&mut self, names: &[PartitionName]) -> Result<(), Exception> {
        let topics = names.chunk_by(|a, b| a.0 == b.0).map(|names| TopicPartitions {
            topic: names[0].0.as_str().into(),
            partitions: names.iter().map(|name| name.1).collect(),
        });
        let request = ElectLeadersRequest { topic_partitions: Some(topics.collect()), ..Default::default() };
        self.call(None, 2, &request, |response| check(response.error_code))
    }

    fn unregister(&mut self, broker_id: i32) -> Result<(), Exception> {
        self.call(None, 0, &UnregisterBrokerRequest { broker_id }, |response| check(response.error_code))
    }
}
