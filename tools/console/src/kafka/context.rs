//! The state that the routes share: the user's caches, and the brokers and topics of the cluster.

use super::brokers::{Brokers, Pool, TIMEOUT};
use super::cache::{Cached, Responses};
use super::log_dirs::LogDirs;
use super::overview::with_short_timeout;
use super::records::Cursors;
use super::transactions::Hanging;
use super::warnings::Warnings;
use crate::access::Access;
use crate::call::{Failure, Kind};
use kafka_client::cluster::{Cluster, Partition, Route, Topic};
use kafka_client::health::brokers::Registry;
use kafka_client::health::quorum;
use kafka_client::health::software::{ByNode, Queries, identify};
use protocol::ErrorCode;
use protocol::client::create_topics::CreateTopicsRequest;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const OUTDATED: &str = "Leaders and in-sync replicas are shown as last known";
const NO_TOPICS: CreateTopicsRequest<'_> =
    CreateTopicsRequest { topics: Vec::new(), timeout_ms: 30_000, validate_only: true };

/// One user's connections and caches.
#[derive(Debug, Default)]
pub struct State {
    pool: Arc<Pool>,
    registry: Cached<Registry>,
    topics: Cached<Topics>,
    log_dirs: Cached<LogDirs>,
    broker_software: Cached<ByNode>,
    controller_software: Cached<ByNode>,
    has_controller: Cached<bool>,
    /// The cluster's partition count when all topics were last read.
    partition_count: AtomicUsize,
    pub(super) hanging: Cached<Hanging>,
    pub(super) responses: Responses,
    pub(super) cursors: Cursors,
}

impl State {
    /// A larger cluster costs the brokers more to describe, so it is described less often.
    pub(super) fn cache_time(&self) -> Duration {
        const PARTITIONS_PER_SECOND: usize = 2_500;
        let extra = (self.partition_count.load(Ordering::Relaxed) / PARTITIONS_PER_SECOND).min(4);
        Duration::from_secs(1 + extra as u64)
    }

    pub(super) fn clear_caches(&self) {
        self.registry.clear();
        self.topics.clear();
        self.log_dirs.clear();
        self.responses.clear();
    }
}

/// The topics that the user may describe, by name.
#[derive(Debug, Default)]
pub struct Topics(pub Vec<Topic>);

impl Topics {
    pub fn get(&self, name: &str) -> Option<&Topic> {
        self.0.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok().map(|at| &self.0[at])
    }

    pub fn partition(&self, topic: &str, index: i32) -> Option<&Partition> {
        let partitions = &self.get(topic)?.partitions;
        partitions.binary_search_by_key(&index, |partition| partition.index).ok().map(|at| &partitions[at])
    }

    pub fn partitions(&self) -> impl Iterator<Item = (&str, &Partition)> {
        self.0.iter().flat_map(partitions_of)
    }
}

pub fn partitions_of(topic: &Topic) -> impl Iterator<Item = (&str, &Partition)> + Clone {
    topic.partitions.iter().map(|partition| (topic.name.as_str(), partition))
}

pub fn leader_of(topic: &Topic, index: i32) -> Result<i32, Failure> {
    let name = &topic.name;
    match topic.partitions.iter().find(|partition| partition.index == index) {
        None => Err(Failure::not_found(format!("The topic {name} has no partition {index}."))),
        Some(Partition { leader: ..0, .. }) => {
            Err(Failure::unavailable(format!("{name}-{index} has no leader.")))
        }
        Some(partition) => Ok(partition.leader),
    }
}

/// One call's view of the cluster.
pub struct Context<'a> {
    pub access: &'a mut Access,
    pub state: Arc<State>,
}

impl<'a> Context<'a> {
    pub fn new(access: &'a mut Access) -> Self {
        Self { state: access.state(), access }
    }

    /// The admin client for requests to this node, and for changes. It retries, so reads from other brokers
    /// use `brokers` instead.
    pub fn cluster(&mut self) -> &mut Cluster {
        let (id, address) = self.home();
        let cluster = self.access.cluster();
        cluster.set_address(id, address);
        cluster.set_quiet();
        cluster
    }

    pub fn brokers(&mut self) -> Result<Brokers, Failure> {
        let state = Arc::clone(&self.state);
        let registry = state.registry.get(Duration::from_secs(1), || Ok(Registry::load(self.cluster())?))?;
        let security = self.cluster().security().clone();
        Ok(Brokers::new(registry, Arc::clone(&state.pool), security, self.home()))
    }

    fn home(&self) -> (i32, String) {
        (self.access.user.home.node_id, self.access.user.home.bootstrap.clone())
    }

    pub fn topics(&mut self) -> Result<Arc<Topics>, Failure> {
        let state = Arc::clone(&self.state);
        state.topics.get(state.cache_time(), || {
            let mut topics = self.cluster().topics(None)?;
            topics.retain(|topic| topic.error_code == 0);
            topics.iter_mut().for_each(|topic| topic.is_internal |= is_internal(&topic.name));
            let topics = Topics(topics);
            state.partition_count.store(topics.partitions().count(), Ordering::Relaxed);
            Ok(topics)
        })
    }

    /// Like `topics`, bypassing the cache.
    pub fn current_topics(&mut self) -> Result<Arc<Topics>, Failure> {
        self.state.topics.clear();
        self.topics()
    }

    /// Fetches one topic's metadata, bypassing the cache.
    pub fn topic(&mut self, name: &str) -> Result<Topic, Failure> {
        check_name("topic name", name)?;
        let topic = self.cluster().topics(Some(&[name]))?.pop();
        let code = topic.as_ref().map_or(ErrorCode::UnknownTopicOrPartition.code(), |topic| topic.error_code);
        if let Some(topic) = topic.filter(|_| code == 0) {
            return Ok(Topic { is_internal: topic.is_internal || is_internal(name), ..topic });
        }
        let mut failure = Failure::of_code(code, None);
        match failure.kind {
            Kind::NotFound => failure.message = format!("The topic {name:.300} does not exist."),
            Kind::Denied => {
                failure.message = format!("You are not authorized to describe the topic {name:.300}.")
            }
            Kind::Invalid => failure.message = format!("\"{name:.300}\" is not a valid topic name."),
            _ => {}
        }
        Err(failure)
    }

    pub fn log_dirs(&self, brokers: &Brokers) -> Result<Arc<LogDirs>, Failure> {
        self.state.log_dirs.get(self.state.cache_time(), || Ok(LogDirs::load(brokers, None)))
    }

    /// Whether the leaders and ISRs are current, which they are not while no controller responds. The
    /// controller would log a restricted user's DescribeQuorum as denied, so that user sends [`NO_TOPICS`].
    pub fn is_current(&mut self, dirs: &LogDirs, warnings: &mut Warnings) -> Result<bool, Failure> {
        let is_denied = |dirs: &Result<_, Failure>| dirs.as_ref().is_err_and(|it| it.kind == Kind::Denied);
        let probe = |cluster: &mut Cluster| match dirs.brokers.values().any(is_denied) {
            true => cluster.call("createTopics", Route::Any, |it| it.call_highest(&NO_TOPICS).map(drop)),
            false => quorum::load(cluster).map(drop),
        };
        let state = Arc::clone(&self.state);
        let request = || {
            Ok(!with_short_timeout(self.cluster(), probe).is_err_and(|it| it.is(ErrorCode::RequestTimedOut)))
        };
        let is_current = *state.has_controller.get(TIMEOUT, request)?;
        if !is_current {
            warnings.add(OUTDATED, &Failure::unavailable("No active controller responds."));
        }
        Ok(is_current)
    }

    /// What the brokers and these voters run. Voters are asked seldom, since their listener may reject the
    /// user and log that.
    pub fn software(&mut self, brokers: &Brokers, voters: &[(i32, String)]) -> Result<ByNode, Failure> {
        let state = Arc::clone(&self.state);
        let registry = &brokers.registry;
        let mut nodes = ByNode::new();
        if !voters.is_empty() {
            let ask = || Ok(Queries::default().and_voters(self.cluster(), registry, voters).wait());
            nodes.clone_from(&*state.controller_software.get(Duration::from_secs(30), ask)?);
        }
        let of_brokers = state.broker_software.get(Duration::from_secs(5), || {
            let ids = registry.brokers.keys().filter(|id| registry.is_unfenced(**id)).map(|id| (*id, *id));
            let found = brokers.each(&ids.collect(), |connection, _| identify(connection));
            Ok(found.into_iter().filter_map(|(id, software)| Some((id, software.ok()?))).collect())
        })?;
        nodes.extend(ByNode::clone(&of_brokers));
        Ok(nodes)
    }
}

/// Whether brokers keep their own state in a topic. Metadata responses mark only the first three as internal.
pub fn is_internal(topic: &str) -> bool {
    matches!(
        topic,
        "__consumer_offsets"
            | "__transaction_state"
            | "__share_group_state"
            | "__remote_log_metadata"
            | "__cluster_metadata"
    )
}

/// Rejects a name that does not fit a string of the protocol.
pub fn check_name(what: &str, name: &str) -> Result<(), Failure> {
    if name.len() > i16::MAX as usize {
        return Err(Failure::invalid(format!("The {what} is longer than {} bytes.", i16::MAX)));
    }
    Ok(())
}
