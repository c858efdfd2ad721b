//! Collects everything that `cluster status` shows.
//!
//! Invariant: its duration is a small multiple of the client's timeout, however many nodes are down. Brokers
//! are queried in parallel, and no request is forwarded to a controller once DescribeQuorum has failed.

use super::balancing::Balancing;
use super::broker_configs::{BrokerConfigs, Throttle};
use super::brokers::{self, Broker, LogDir, Registry, State};
use super::partitions::Degraded;
use super::problems::{self, Problem};
use super::quorum::{self, Quorum};
use super::report::Sample;
use super::software::{ByNode, Queries};
use crate::admin::offsets::PartitionName;
use crate::admin::replicas::describe_log_dirs_with;
use crate::admin::topics::Reassignment;
use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use crate::strays::{self, Listing, Stray};
use protocol::ErrorCode;
use protocol::client::describe_log_dirs::DescribeLogDirsResponse;
use protocol::enums::AclOperation;
use std::collections::{BTreeMap, BTreeSet};
use std::thread::JoinHandle;

#[derive(Debug, Default)]
pub struct Status {
    pub cluster_id: String,
    pub brokers: BTreeMap<i32, Broker>,
    pub quorum: Option<Quorum>,
    pub software: ByNode,
    pub topic_count: usize,
    pub partition_count: usize,
    pub moves: BTreeMap<PartitionName, Move>,
    /// `None` if the user may not read the record.
    pub balancing: Option<Balancing>,
    /// Of the brokers that report strays.
    pub strays: BTreeMap<i32, Vec<Stray>>,
    /// The critical ones first.
    pub problems: Vec<Problem>,
    /// The checks that could not run, each with the reason.
    pub unknown: BTreeSet<String>,
    /// Of the offline, under-min-ISR and under-replicated partitions.
    pub(super) samples: [Sample; 3],
}

/// A reassignment in flight.
#[derive(Debug, Default)]
pub struct Move {
    pub reassignment: Reassignment,
    /// The size of the replicas that are being added.
    pub copied_bytes: i64,
    largest_replica_bytes: i64,
}

type Described = Result<(DescribeLogDirsResponse<'static>, Listed), Exception>;
type Listed = Result<Listing, Exception>;
/// The configs are not requested without the permission, or from a broker that has not responded.
type Responses = (Described, Option<Result<BrokerConfigs, Exception>>);

impl Status {
    /// Fails if no broker returns the metadata.
    pub fn load(cluster: &mut Cluster) -> Result<Self, Exception> {
        // This may wait for seconds, so the rest is read afterwards.
        let balancing = match Balancing::load(cluster) {
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => return Err(exception),
            result => result,
        };
        let registry = Registry::load(cluster)?;
        let pending = query_brokers(cluster, &registry)?;
        let queries = Queries::of_brokers(cluster, &registry);
        let mut voters = Vec::new();
        let quorum = quorum::load_with_voters(cluster, &mut voters);
        let queries = queries.and_voters(cluster, &registry, &voters);
        let mut status = Self { quorum: quorum.as_ref().ok().cloned(), ..Self::default() };
        // A reassignment that starts or ends meanwhile is in one of the two lists.
        let earlier = status.load_reassignments(cluster);
        let topics = cluster.topics(None)?;
        let current = status.load_reassignments(cluster);
        let mut degraded = Degraded::find(&topics);
        for exception in degraded.load_under_min_isr(cluster) {
            status.add_unknown("min.insync.replicas", &exception);
        }
        degraded.ignore_adding_replicas(&earlier);
        degraded.ignore_adding_replicas(&current);
        let moves =
            current.into_iter().map(|(name, reassignment)| (name, Move { reassignment, ..Move::default() }));
        status.moves = moves.collect();
        status.brokers = brokers::list(&registry, &topics);
        for (id, thread) in pending {
            let (dirs, configs) = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            status.add_log_dirs(id, dirs);
            match configs {
                Some(Ok(configs)) => status.brokers.entry(id).or_default().configs = configs,
                Some(Err(exception)) => status.add_unknown("Broker configs", &exception),
                None => {}
            }
        }
        if let Err(exception) = &quorum
            && !exception.is(ErrorCode::RequestTimedOut)
        {
            status.add_unknown("The quorum", exception);
        }
        match balancing {
            Err(exception) if exception.is(ErrorCode::ClusterAuthorizationFailed) => {}
            Err(exception) => status.add_unknown("Balancing", &exception),
            Ok(balancing) => status.balancing = Some(balancing),
        }
        let mut problems = problems::find(&status.brokers, &quorum, &degraded);
        problems.extend(status.balancing.iter().flat_map(|it| it.problems(&status.brokers)));
        Ok(Self {
            cluster_id: registry.cluster_id,
            software: queries.wait(),
            topic_count: topics.len(),
            partition_count: topics.iter().map(|topic| topic.partitions.len()).sum(),
            problems,
            samples: [&degraded.offline, &degraded.under_min_isr, &degraded.under_replicated]
                .map(Sample::new),
            ..status
        })
    }

    /// The rates that are set for single brokers. The cluster's are in `balancing`.
    pub fn broker_throttles(&self) -> impl Iterator<Item = (i32, &Throttle)> {
        let all =
            self.brokers.iter().flat_map(|(&id, it)| it.configs.throttles.iter().map(move |it| (id, it)));
        all.filter(|(_, throttle)| throttle.is_own)
    }

    fn load_reassignments(&mut self, cluster: &mut Cluster) -> BTreeMap<PartitionName, Reassignment> {
        if self.quorum.is_none() {
            return BTreeMap::new();
        }
        let listed = cluster.reassignments_at(Route::Any, None);
        listed.inspect_err(|exception| self.add_unknown("Reassignments", exception)).unwrap_or_default()
    }

    fn add_log_dirs(&mut self, id: i32, described: Described) {
        let broker = self.brokers.entry(id).or_default();
        let (dirs, listed) = match described {
            Ok((response, listed)) => (response.results, listed),
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => {
                broker.state = State::Unreachable("It does not respond.".to_owned());
                return;
            }
            Err(exception) => return self.add_unknown("Disks", &exception),
        };
        broker.dirs = Some(dirs.iter().map(LogDir::new).collect());
        match listed {
            Ok(Listing { strays, failed_dirs, invalid_certificates }) => {
                broker.invalid_certificates = invalid_certificates;
                self.strays.extend(strays.map(|found| (id, found)));
                // An offline log dir is already a problem.
                let online = dirs.iter().filter(|dir| dir.error_code == 0).map(|dir| dir.log_dir.to_string());
                for path in online.filter(|path| failed_dirs.contains(path)) {
                    self.unknown.insert(format!("Strays: Broker {id} cannot list {path}."));
                }
            }
            Err(exception) => self.add_unknown("Strays", &exception),
        }
        for topic in dirs.iter().flat_map(|dir| &dir.topics) {
            for replica in topic.partitions.iter().filter(|replica| !replica.is_future_key) {
                if let Some(moving) = self.moves.get_mut(&(topic.name.to_string(), replica.partition_index)) {
                    moving.add_replica(id, replica.partition_size);
                }
            }
        }
    }

    fn add_unknown(&mut self, check: &str, exception: &Exception) {
        self.unknown.insert(format!("{check}: {}", exception.message()));
    }
}

impl Move {
    #[must_use]
    pub fn total_bytes(&self) -> i64 {
        self.largest_replica_bytes.saturating_mul(self.reassignment.adding.len() as i64)
    }

    fn add_replica(&mut self, broker: i32, size_bytes: i64) {
        self.largest_replica_bytes = self.largest_replica_bytes.max(size_bytes);
        if self.reassignment.adding.contains(&broker) {
            self.copied_bytes = self.copied_bytes.saturating_add(size_bytes);
        }
    }
}

fn query_brokers(
    cluster: &Cluster,
    registry: &Registry,
) -> Result<Vec<(i32, JoinHandle<Responses>)>, Exception> {
    let may_describe = registry.allows(AclOperation::DescribeConfigs);
    let threads = registry.brokers.iter().filter(|(_, broker)| !broker.is_fenced).map(|(&id, broker)| {
        let mut client = cluster.fork(&[]);
        client.set_address(id, brokers::address(broker));
        let describe = move || {
            let dirs = describe_log_dirs_with(&mut client, id, true);
            let configs = (may_describe && dirs.is_ok()).then(|| BrokerConfigs::load(&mut client, id));
            (dirs.map(|dirs| (dirs, strays::list(&mut client, id, false))), configs)
        };
        let thread = std::thread::Builder::new().spawn(describe);
        Ok((id, thread.map_err(|error| Exception::terse(format!("Cannot start a thread: {error}")))?))
    });
    threads.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Partition;
    use crate::health::report;
    use crate::health::software::Software;
    use protocol::client::describe_cluster::DescribeClusterBroker;
    use protocol::client::describe_log_dirs::DescribeLogDirsResult;
    use protocol::client::describe_quorum::ReplicaState;

    fn broker() -> Broker {
        let registration = DescribeClusterBroker {
            host: "h".into(),
            port: 9092,
            rack: Some("r".into()),
            ..Default::default()
        };
        let dir = LogDir {
            path: "/a".into(),
            total_bytes: Some(9),
            size_bytes: 4,
            replica_count: 2,
            ..LogDir::default()
        };
        let throttles = vec![Throttle { key: "k", rate: Some(5), is_own: true }];
        Broker {
            registration: Some(registration),
            state: State::Up,
            leader_count: 1,
            replica_count: 2,
            dirs: Some(vec![dir]),
            configs: BrokerConfigs { throttles, ..BrokerConfigs::default() },
            ..Broker::default()
        }
    }

    fn quorum() -> Quorum {
        let replica = |replica_id, log_end_offset, last_fetch_timestamp| ReplicaState {
            replica_id,
            log_end_offset,
            last_fetch_timestamp,
            last_caught_up_timestamp: -1,
            ..Default::default()
        };
        Quorum {
            leader_id: 3,
            leader_epoch: 4,
            high_watermark: 8,
            current_voters: vec![replica(3, 9, 100), replica(2, -1, -1)],
            observers: vec![replica(1, 7, 90)],
            ..Default::default()
        }
    }

    #[test]
    fn the_json_keeps_its_keys_and_nulls() {
        let partition = Partition {
            index: 1,
            error_code: 0,
            leader: -1,
            leader_epoch: 0,
            replicas: vec![1, 2],
            isr: vec![2],
        };
        let reassignment = Reassignment { replicas: vec![1, 2], adding: vec![1], removing: vec![2] };
        let moving = Move { reassignment, copied_bytes: 3, largest_replica_bytes: 6 };
        let mut balancing = Balancing::default();
        balancing.record.leaving.insert(2);
        balancing.record.drivers.insert("d".into(), BTreeSet::new());
        balancing.record.rates[0] = Some(Some(10));
        let brokers = BTreeMap::from([(1, broker()), (2, Broker::default())]);
        let status = Status {
            cluster_id: "c".into(),
            problems: problems::of_broker(2, &brokers[&2]),
            brokers,
            quorum: Some(quorum()),
            software: [(1, Software::Corelog("9.1.0".into())), (3, Software::Kafka)].into(),
            topic_count: 1,
            partition_count: 2,
            moves: [(("t".into(), 1), moving)].into(),
            balancing: Some(balancing),
            strays: [(1, Vec::new())].into(),
            unknown: ["why".into()].into(),
            samples: [&vec![("t", &partition)], &Vec::new(), &vec![("u", &partition)]].map(Sample::new),
        };
        let empty = Status { samples: [&Vec::new(); 3].map(Sample::new), ..Status::default() };
        let mut both = serde_json::json!([&empty, &status].map(|it| report::Status::new(it, "healthy")));
        // The command chooses this value.
        for one in both.as_array_mut().unwrap() {
            assert_eq!(one.as_object_mut().unwrap().remove("health").unwrap(), "healthy");
        }
        expect_test::expect_file!["status.json"].assert_eq(&format!("{both:#}\n"));
    }

    #[test]
    fn strays_are_unknown_in_an_online_log_dir_that_cannot_be_listed() {
        let dir = |(path, error): (&'static str, ErrorCode)| DescribeLogDirsResult {
            log_dir: path.into(),
            error_code: error.code(),
            ..Default::default()
        };
        let dirs = [("/a", ErrorCode::None), ("/b", ErrorCode::None), ("/c", ErrorCode::KafkaStorageError)];
        let response = DescribeLogDirsResponse { results: dirs.map(dir).into(), ..Default::default() };
        let listing = Listing {
            strays: Some(Vec::new()),
            failed_dirs: vec!["/b".into(), "/c".into()],
            ..Listing::default()
        };
        let mut status = Status::default();
        status.add_log_dirs(1, Ok((response, Ok(listing))));
        assert_eq!(Vec::from_iter(status.unknown), ["Strays: Broker 1 cannot list /b."]);
    }
}
