//! The log directories of all brokers, and the sizes of partitions in them.

use super::brokers::Brokers;
use super::offsets::ByPartition;
use super::page::sum;
use super::warnings::Warnings;
use crate::call::{Failure, Kind};
use kafka_client::admin::offsets::PartitionName;
use kafka_client::cluster::{self, Topic};
use kafka_client::health::brokers::LogDir;
use protocol::client::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResult,
};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct LogDirs {
    /// The log directories of each unfenced broker.
    pub brokers: BTreeMap<i32, Result<Vec<LogDir>, Failure>>,
    /// The bytes of each partition's largest replica.
    pub sizes: ByPartition<i64>,
    /// The copies of replicas that are moving to another directory of their broker (KIP-113).
    pub future_logs: Vec<(PartitionName, Log)>,
    /// The current logs, by broker.
    logs: BTreeMap<i32, ByPartition<Log>>,
}

/// The log of one replica.
#[derive(Clone, Copy, Debug)]
pub struct Log {
    pub broker: i32,
    dir_index: usize,
    pub size_bytes: i64,
}

impl LogDirs {
    /// Describes the log directories with the replicas of one topic, or of all.
    pub fn load(brokers: &Brokers, topic: Option<&Topic>) -> Self {
        let topics = topic.map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| partition.index).collect();
            vec![DescribableLogDirTopic { topic: topic.name.as_str().into(), partitions }]
        });
        let request = DescribeLogDirsRequest { topics, ..Default::default() };
        let responses = brokers.all(|connection| {
            let response = connection.call_highest(&request)?;
            cluster::checked(response.error_code, None)?;
            Ok(response.into_owned().results)
        });
        let mut dirs = Self::default();
        for (id, results) in responses {
            for (dir_index, result) in results.iter().flatten().enumerate() {
                dirs.add_logs(id, dir_index, result);
            }
            dirs.brokers.insert(id, results.map(|results| results.iter().map(LogDir::new).collect()));
        }
        dirs
    }

    fn add_logs(&mut self, broker: i32, dir_index: usize, result: &DescribeLogDirsResult<'_>) {
        for topic in &result.topics {
            let sizes = self.sizes.topic_mut(topic.name.to_string());
            let logs = self.logs.entry(broker).or_default().topic_mut(topic.name.to_string());
            for replica in &topic.partitions {
                let log = Log { broker, dir_index, size_bytes: replica.partition_size };
                if replica.is_future_key {
                    self.future_logs.push(((topic.name.to_string(), replica.partition_index), log));
                    continue;
                }
                logs.insert(replica.partition_index, log);
                let size = sizes.entry(replica.partition_index).or_default();
                *size = log.size_bytes.max(*size);
            }
        }
    }

    pub fn log(&self, broker: i32, topic: &str, index: i32) -> Option<Log> {
        self.logs.get(&broker)?.get(topic, index)
    }

    pub fn log_count(&self, broker: i32) -> usize {
        self.logs.get(&broker).map_or(0, ByPartition::count)
    }

    pub fn path(&self, log: Log) -> Option<&str> {
        Some(&self.of_broker(log.broker).get(log.dir_index)?.path)
    }

    /// An offline directory does not list its replicas.
    pub fn has_offline_dir(&self, broker: i32) -> bool {
        self.of_broker(broker).iter().any(|dir| dir.error.is_some())
    }

    fn of_broker(&self, id: i32) -> &[LogDir] {
        self.brokers.get(&id).and_then(|dirs| dirs.as_deref().ok()).unwrap_or_default()
    }

    /// `None` unless the size of each partition is known.
    pub fn topic_size(&self, topic: &Topic) -> Option<i64> {
        sum(topic.partitions.iter().map(|partition| self.sizes.get(&topic.name, partition.index)))
    }

    /// `None` unless the size of each replica is known.
    pub fn replicated_size(&self, topic: &Topic) -> Option<i64> {
        let replicas = topic.partitions.iter().flat_map(|it| it.replicas.iter().map(|id| (*id, it.index)));
        sum(replicas.map(|(id, index)| Some(self.log(id, &topic.name, index)?.size_bytes)))
    }

    /// `what` is a plural, such as `Sizes`.
    pub fn warn(&self, what: &str, warnings: &mut Warnings) {
        for failure in self.brokers.values().filter_map(|dirs| dirs.as_ref().err()) {
            let missing = match failure.kind {
                Kind::Denied => format!("{what} need the Describe operation on the cluster"),
                _ => format!("{what} are incomplete"),
            };
            warnings.add(&missing, failure);
        }
    }
}
