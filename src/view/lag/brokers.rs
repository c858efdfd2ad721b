//! The Kafka requests of a lag measurement, sent to the inter-broker listener with this broker's credentials.
//!
//! Invariant: a broker's failure loses only the results for its own partitions.

use super::Series;
use crate::log;
use crate::view::inter_broker::InterBroker;
use client::{Connection, Error, Security};
use kafka_client::admin::offsets::{self, EARLIEST, LATEST};
use kafka_client::admin::share_groups::ShareOffset;
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::enums::IsolationLevel;
use protocol::{BrokerId, ErrorCode, LeaderEpoch};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

const CLIENT_ID: &str = "corelog-group-lag";
const TIMEOUT: Duration = Duration::from_secs(5);
const THREADS_COUNT_MAX: usize = 8;
/// The maximum number of partitions per request, so that one request does not occupy the leader's event loop
/// for long.
const REQUEST_PARTITIONS_COUNT_MAX: usize = 500;
const FAILURE_LOG_INTERVAL: Duration = Duration::from_mins(5);

pub type PartitionId = (Arc<str>, i32);

/// The log start offset and the high watermark. Neither is negative.
#[derive(Default)]
pub struct Bounds {
    pub start: Option<i64>,
    pub end: Option<i64>,
}

/// The offsets to request from one broker.
#[derive(Default)]
pub struct Queries {
    pub ends: BTreeMap<PartitionId, LeaderEpoch>,
    pub starts: BTreeSet<PartitionId>,
    pub share_groups: Vec<Arc<str>>,
}

#[derive(Default)]
pub struct Results {
    pub bounds: HashMap<PartitionId, Bounds>,
    pub share_series: Vec<Series>,
    /// The share groups that were read.
    pub share_groups_count: usize,
}

#[derive(Default)]
pub struct Brokers {
    /// The connections that the last measurement used, by address.
    connections: HashMap<String, Connection>,
    failure_logged_at: Option<Instant>,
}

/// The requests to one broker, and their outcome.
struct Exchange {
    address: String,
    connection: Option<Connection>,
    queries: Queries,
    results: Results,
    error: Option<Error>,
}

impl Brokers {
    pub fn query(&mut self, cluster: &InterBroker, queries: BTreeMap<BrokerId, Queries>) -> Vec<Results> {
        let security = &cluster.security;
        let mut open = std::mem::take(&mut self.connections);
        let mut exchanges = Vec::new();
        for (broker, queries) in queries {
            let Some(address) = cluster.address(broker) else { continue };
            let connection = open.remove(&address);
            exchanges.push(Exchange {
                address,
                connection,
                queries,
                results: Results::default(),
                error: None,
            });
        }
        for together in exchanges.chunks_mut(THREADS_COUNT_MAX) {
            thread::scope(|scope| {
                for exchange in together {
                    // If the thread cannot be started, the broker's partitions are reported as unavailable.
                    let _ = thread::Builder::new()
                        .name("group-lag".into())
                        .spawn_scoped(scope, move || exchange.run(security));
                }
            });
        }
        let mut all = Vec::new();
        for Exchange { address, connection, results, error, .. } in exchanges {
            if let Some(error) = error
                && self.failure_logged_at.is_none_or(|at| at.elapsed() > FAILURE_LOG_INTERVAL)
            {
                self.failure_logged_at = Some(Instant::now());
                let message = "cannot read offsets for the lag of groups; retrying at the next scrape";
                log::warn(message, &[("address", &address), ("error", &error)]);
            }
            self.connections.extend(connection.map(|connection| (address, connection)));
            all.push(results);
        }
        all
    }
}

impl Exchange {
    fn run(&mut self, security: &Security) {
        let is_reused = self.connection.is_some();
        self.error = self.attempt(security).err();
        // The broker may have closed the connection since the last scrape.
        if is_reused && self.error.as_ref().is_some_and(|error| !matches!(error, Error::Timeout)) {
            self.error = self.attempt(security).err();
        }
    }

    fn attempt(&mut self, security: &Security) -> Result<(), Error> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::connect_with(&self.address, CLIENT_ID, TIMEOUT, security)?,
        };
        self.results = Results::default();
        let Self { queries, results, .. } = self;
        results.list_offsets(&mut connection, queries.starts.iter(), EARLIEST)?;
        let denied = results.list_offsets(&mut connection, queries.ends.keys(), LATEST)?;
        let denied: Vec<_> = denied.iter().filter_map(|id| queries.ends.get_key_value(id)).collect();
        for partitions in denied.chunks(REQUEST_PARTITIONS_COUNT_MAX) {
            results.read_log_ends(&mut connection, partitions)?;
        }
        for group in &queries.share_groups {
            results.read_share_group(&mut connection, group)?;
        }
        self.connection = Some(connection);
        Ok(())
    }
}

impl Results {
    /// Returns the partitions that this broker is not authorized to describe.
    fn list_offsets<'a>(
        &mut self,
        connection: &mut Connection,
        partitions: impl Iterator<Item = &'a PartitionId>,
        timestamp: i64,
    ) -> Result<Vec<PartitionId>, Error> {
        let partitions: Vec<_> =
            partitions.map(|(topic, index)| ((topic.to_string(), *index), timestamp)).collect();
        let mut denied = Vec::new();
        for request in partitions.chunks(REQUEST_PARTITIONS_COUNT_MAX) {
            for ((topic, index), code, offset) in
                offsets::list(connection, request, IsolationLevel::ReadUncommitted)?
            {
                if code == 0 && offset >= 0 {
                    let bounds = self.bounds.entry((topic.into(), index)).or_default();
                    let bound = if timestamp == LATEST { &mut bounds.end } else { &mut bounds.start };
                    *bound = Some(offset);
                } else if code == ErrorCode::TopicAuthorizationFailed.code() {
                    denied.push((topic.into(), index));
                }
            }
        }
        Ok(denied)
    }

    /// Reads log end offsets with OffsetForLeaderEpoch for the current epoch, which needs only ClusterAction.
    fn read_log_ends(
        &mut self,
        connection: &mut Connection,
        partitions: &[(&PartitionId, &LeaderEpoch)],
    ) -> Result<(), Error> {
        let mut by_topic: BTreeMap<&str, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
        for ((topic, index), epoch) in partitions {
            let entry = OffsetForLeaderPartition {
                partition: *index,
                current_leader_epoch: epoch.0,
                leader_epoch: epoch.0,
            };
            by_topic.entry(topic).or_default().push(entry);
        }
        let topics = by_topic
            .into_iter()
            .map(|(topic, partitions)| OffsetForLeaderTopic { topic: topic.into(), partitions });
        let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: topics.collect() };
        for topic in connection.call_highest(&request)?.topics {
            for entry in topic.partitions.iter().filter(|it| it.error_code == 0 && it.end_offset >= 0) {
                self.bounds.entry(((*topic.topic).into(), entry.partition)).or_default().end =
                    Some(entry.end_offset);
            }
        }
        Ok(())
    }

    fn read_share_group(&mut self, connection: &mut Connection, group: &Arc<str>) -> Result<(), Error> {
        let groups =
            vec![DescribeShareGroupOffsetsRequestGroup { group_id: (&**group).into(), topics: None }];
        let response = connection.call_highest(&DescribeShareGroupOffsetsRequest { groups })?;
        let Some(described) = response.groups.first().filter(|it| it.error_code == 0) else { return Ok(()) };
        self.share_groups_count += 1;
        for topic in &described.topics {
            let mut series =
                Series { group: Arc::clone(group), topic: (*topic.topic_name).into(), ..Series::default() };
            for entry in &topic.partitions {
                match ShareOffset::of(entry) {
                    _ if entry.error_code != 0 => series.add_partition(None),
                    ShareOffset { start: None, .. } => series.uncommitted += 1,
                    ShareOffset { lag, .. } => series.add_partition(lag),
                }
            }
            self.share_series.push(series);
        }
        Ok(())
    }
}
