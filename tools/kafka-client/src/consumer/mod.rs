//! A consumer modelled on Kafka's, with manual assignment or as a member of a group.
//!
//! It runs in the caller's thread, and does its I/O in `poll`. One Fetch per broker is in flight while the
//! caller processes earlier records. Heartbeats are sent from `poll` too, so a caller that does not poll
//! within the session timeout is removed from the group, as it would be in Kafka after
//! `max.poll.interval.ms`.
//!
//! Invariants:
//! - a dead or unresponsive broker delays only its own partitions, and after `request.timeout.ms` the request
//!   is retried at the current leader;
//! - at most two responses are buffered per partition;
//! - only offsets that the caller has marked as `consumed` are committed.

mod assignors;
mod classic;
mod config;
mod fetches;
mod group;
mod modern;
mod offsets;
mod records;
mod session;
mod sticky;
#[cfg(test)]
mod tests;

pub use assignors::TopicPartition;
pub use config::{ConsumerConfig, Reset};
pub(crate) use group::CoordinatorClient;
pub use records::{ConsumerRecord, Fetched};

use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use crate::leaders::MetadataLookup;
use crate::pattern::FullMatch;
use classic::ClassicMember;
use fetches::Link;
use group::{Change, Membership};
use metadata::config::Props;
use modern::ConsumerMember;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::{ErrorCode, Rng, Uuid};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

/// The metadata refresh interval while a topic or a leader is missing.
const ABSENT_INTERVAL: Duration = Duration::from_millis(500);

/// The default timeout of `close`.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit of a blocking lookup or commit, after which `poll` checks the caller's deadline again.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub enum Subscription {
    Topics(Vec<String>),
    /// Topics whose whole name matches.
    Matching(FullMatch),
    /// Manual assignment, without group membership.
    Partitions(Vec<TopicPartition>),
}

#[derive(Debug)]
struct Assigned {
    at: TopicPartition,
    leader: i32,
    /// Where the next fetch begins.
    fetch_at: Option<i64>,
    /// The offset after the last record that the caller has processed.
    consumed: Option<i64>,
    committed: Option<i64>,
    /// The reset timestamp is after the last record, so the position is reset to the log end offset.
    begins_at_end: bool,
    is_in_flight: bool,
    /// The number of buffered responses that `poll` has not returned yet.
    queued: usize,
}

#[derive(Debug)]
pub struct Consumer {
    config: ConsumerConfig,
    cluster: Cluster,
    subscription: Subscription,
    membership: Option<Membership>,
    /// The subscribed topics with their partition counts.
    topics: BTreeMap<String, i32>,
    topics_due: Instant,
    assigned: Vec<Assigned>,
    links: BTreeMap<i32, Link>,
    /// Broker addresses by id.
    nodes: BTreeMap<i32, String>,
    queue: VecDeque<Fetched>,
    commit_due: Instant,
    leaders_due: Option<Instant>,
    metadata_lookup: Option<MetadataLookup>,
    is_paused: bool,
    uses_sessions: bool,
    /// Assignment changes that `event` has not returned yet.
    events: VecDeque<Event>,
}

/// A change of the assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Revoked(Vec<TopicPartition>),
    Assigned(Vec<TopicPartition>),
}

/// Differs between processes, and between the members of one process.
pub(crate) fn random_member_id() -> Uuid {
    Uuid::random(&mut Rng::new(RandomState::new().hash_one(std::process::id())))
}

impl Consumer {
    /// `props` are Kafka's consumer configs, including `bootstrap.servers`.
    pub fn new(mut props: Props, subscription: Subscription) -> Result<Self, Exception> {
        crate::client_config::resolve(&mut props)?;
        let config = ConsumerConfig::new(&props)?;
        config.warn_of_unused(&props);
        props.insert("client.id".to_owned(), config.client_id.clone());
        let servers = props.get("bootstrap.servers").cloned().unwrap_or_default();
        let mut cluster = Cluster::new(&servers, false, props).map_err(|why| why.constructing("consumer"))?;
        cluster.set_timeout(LOOKUP_TIMEOUT);
        let now = Instant::now();
        let membership = match (&subscription, &config.group) {
            (Subscription::Partitions(_), _) => None,
            (_, None) => {
                let why = "To use the group management or offset commit APIs, you must provide a valid group.id in the consumer \
                           configuration.";
                return Err(Exception::kafka(ErrorCode::InvalidGroupId, why));
            }
            (_, Some(group)) if config.is_consumer_protocol => {
                let mut member = ConsumerMember::new(group.clone(), random_member_id());
                member.coordinator.request_timeout = config.request_timeout;
                member.instance_id.clone_from(&config.instance_id);
                member.rebalance_timeout_ms = config.poll_interval_max_ms;
                member.assignor.clone_from(&config.remote_assignor);
                Some(Membership::Consumer(member))
            }
            (_, Some(group)) => {
                let mut member = ClassicMember::new(group.clone());
                member.coordinator.request_timeout = config.request_timeout;
                member.instance_id.clone_from(&config.instance_id);
                member.session_timeout_ms = config.session_timeout_ms;
                member.rebalance_timeout_ms = config.poll_interval_max_ms;
                member.heartbeat_interval = config.heartbeat_interval;
                member.assignors.clone_from(&config.assignors);
                Some(Membership::Classic(member))
            }
        };
        let mut consumer = Self {
            commit_due: now + config.commit_interval,
            config,
            cluster,
            subscription,
            membership,
            topics: BTreeMap::new(),
            topics_due: now,
            assigned: Vec::new(),
            links: BTreeMap::new(),
            nodes: BTreeMap::new(),
            queue: VecDeque::new(),
            leaders_due: None,
            metadata_lookup: None,
            is_paused: false,
            uses_sessions: false,
            events: VecDeque::new(),
        };
        if let Subscription::Partitions(partitions) = &consumer.subscription {
            let partitions = partitions.clone();
            consumer.set_assignment(&partitions);
        }
        Ok(consumer)
    }

    /// Enables fetch sessions (KIP-227). They benefit only a long-running consumer, and each takes a slot in
    /// the broker's session cache.
    #[must_use]
    pub fn with_fetch_sessions(mut self) -> Self {
        self.uses_sessions = true;
        self
    }

    #[must_use]
    pub fn config(&self) -> &ConsumerConfig {
        &self.config
    }

    /// Takes the oldest unreported change of the assignment.
    pub fn event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Sets the fetch position of an assigned partition.
    pub fn seek(&mut self, topic: &str, partition: i32, offset: i64) {
        self.queue.retain(|fetched| fetched.topic != topic || fetched.partition != partition);
        if let Some(part) = self.assigned.iter_mut().find(|part| part.at.0 == topic && part.at.1 == partition)
        {
            part.fetch_at = Some(offset);
            part.consumed = Some(offset);
            part.queued = 0;
        }
    }

    /// A paused consumer sends no new Fetch, and `poll` keeps it in its group.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// The next records of some partition; `None` when `until` has passed without any.
    pub fn poll(&mut self, until: Instant) -> Result<Option<Fetched>, Exception> {
        loop {
            let done = self.turn(until);
            match done {
                // Unreachable brokers may recover before the deadline.
                Err(exception) if exception.is(ErrorCode::RequestTimedOut) && Instant::now() < until => {}
                Err(exception) if exception.is(ErrorCode::RequestTimedOut) => return Ok(None),
                Ok(None) if Instant::now() < until => {}
                done => return done,
            }
        }
    }

    fn turn(&mut self, until: Instant) -> Result<Option<Fetched>, Exception> {
        self.coordinate()?;
        self.maybe_commit();
        self.find_leaders()?;
        while let Some(fetched) = self.queue.pop_front() {
            if let Some(part) = self.part(&fetched.topic, fetched.partition) {
                part.queued -= 1;
                self.send_to_leaders()?;
                return Ok(Some(fetched));
            }
        }
        match self.find_committed() {
            // Partitions that already have a position keep fetching.
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => {}
            done => done?,
        }
        self.send_to_leaders()?;
        self.wait(until.saturating_duration_since(Instant::now()))?;
        Ok(None)
    }

    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.assigned.iter().map(|part| part.at.clone()).collect()
    }

    /// Whether every assigned partition has a fetch position.
    #[must_use]
    pub fn has_positions(&self) -> bool {
        !self.assigned.is_empty() && self.assigned.iter().all(|part| part.fetch_at.is_some())
    }

    /// Marks the partition's records before `offset` as processed.
    pub fn consumed(&mut self, topic: &str, partition: i32, offset: i64) {
        if let Some(part) = self.part(topic, partition) {
            part.consumed = Some(offset);
        }
    }

    /// Commits if `enable.auto.commit` is set, and leaves the group. Both are best effort within `at_most`.
    pub fn close(mut self, at_most: Duration) {
        let until = Instant::now() + at_most;
        self.cluster.set_timeout(at_most.min(LOOKUP_TIMEOUT));
        if self.config.is_auto_commit && self.membership.is_some() {
            let _ = self.commit(None);
        }
        if let Some(mut membership) = self.membership.take() {
            self.cluster.set_timeout(until.saturating_duration_since(Instant::now()).min(LOOKUP_TIMEOUT));
            membership.leave(&mut self.cluster, until);
        }
    }

    fn part(&mut self, topic: &str, partition: i32) -> Option<&mut Assigned> {
        self.assigned.iter_mut().find(|part| part.at.1 == partition && part.at.0 == topic)
    }

    /// Refreshes the subscription, drives the group protocol and applies assignment changes.
    fn coordinate(&mut self) -> Result<(), Exception> {
        if !matches!(self.subscription, Subscription::Partitions(_)) && self.topics_due <= Instant::now() {
            let topics = self.find_topics()?;
            if topics != self.topics {
                self.topics = topics;
                self.membership.iter_mut().for_each(Membership::resubscribe);
            }
        }
        let Some(membership) = &mut self.membership else { return Ok(()) };
        let change = membership.advance(&mut self.cluster, &self.topics)?;
        self.apply(change);
        Ok(())
    }

    fn apply(&mut self, change: Option<Change>) {
        let change = match change {
            None => return,
            Some(change) => change,
        };
        let had: Vec<TopicPartition> = self.assigned.iter().map(|part| part.at.clone()).collect();
        let keeps = match change {
            Change::Keep(kept) => {
                if self.config.is_auto_commit {
                    let _ = self.commit(None);
                }
                kept
            }
            Change::Lost => Vec::new(),
            Change::Assigned(target) => target,
        };
        let revoked: Vec<TopicPartition> = had.iter().filter(|part| !keeps.contains(part)).cloned().collect();
        let added: Vec<TopicPartition> = keeps.iter().filter(|part| !had.contains(part)).cloned().collect();
        self.set_assignment(&keeps);
        if !revoked.is_empty() {
            self.events.push_back(Event::Revoked(revoked));
        }
        if !added.is_empty() {
            self.events.push_back(Event::Assigned(added));
        }
        if let Some(membership) = &mut self.membership {
            membership.acknowledge(&keeps);
        }
    }

    fn set_assignment(&mut self, partitions: &[TopicPartition]) {
        self.assigned.retain(|part| partitions.contains(&part.at));
        for at in partitions {
            if self.assigned.iter().all(|part| part.at != *at) {
                self.assigned.push(Assigned {
                    at: at.clone(),
                    leader: -1,
                    fetch_at: None,
                    consumed: None,
                    committed: None,
                    begins_at_end: false,
                    is_in_flight: false,
                    queued: 0,
                });
            }
        }
        self.leaders_due = Some(Instant::now());
        let is_used = |fetched: &Fetched| {
            partitions.iter().any(|(topic, index)| *index == fetched.partition && *topic == fetched.topic)
        };
        self.queue.retain(is_used);
    }

    /// Returns the subscribed topics that exist. The broker may auto-create topics that are subscribed by
    /// name.
    fn find_topics(&mut self) -> Result<BTreeMap<String, i32>, Exception> {
        let names = match &self.subscription {
            Subscription::Topics(names) => Some(names.clone()),
            _ => None,
        };
        let named =
            |name: &String| MetadataRequestTopic { topic_id: Uuid::ZERO, name: Some(name.clone().into()) };
        let request = MetadataRequest {
            topics: names.as_ref().map(|names| names.iter().map(named).collect()),
            allow_auto_topic_creation: self.config.may_create_topics,
            ..MetadataRequest::default()
        };
        let rows = self.cluster.call("metadata", Route::Any, |connection| {
            let response = connection.call_highest(&request)?;
            let rows = response.topics.iter().map(|row| {
                let name = row.name.as_deref().unwrap_or_default().to_owned();
                (name, row.error_code, row.is_internal, row.partitions.len() as i32)
            });
            Ok(rows.collect::<Vec<_>>())
        })?;
        let invalid = rows.iter().find(|row| row.1 == ErrorCode::InvalidTopicException.code());
        if let Some((name, ..)) = invalid {
            return Err(Exception::kafka(
                ErrorCode::InvalidTopicException,
                format!("Invalid topics: [{name}]"),
            ));
        }
        let unauthorized: Vec<&str> = rows
            .iter()
            .filter(|row| row.1 == ErrorCode::TopicAuthorizationFailed.code())
            .map(|row| row.0.as_str())
            .collect();
        if !unauthorized.is_empty() {
            return Err(Exception::unauthorized(&unauthorized));
        }
        let is_wanted = |row: &&(String, i16, bool, i32)| match &self.subscription {
            Subscription::Matching(pattern) => {
                pattern.matches(&row.0) && !(row.2 && self.config.excludes_internal)
            }
            _ => true,
        };
        let found: BTreeMap<String, i32> = rows
            .iter()
            .filter(|row| row.1 == 0 && row.3 > 0)
            .filter(is_wanted)
            .map(|row| (row.0.clone(), row.3))
            .collect();
        let is_whole = names.is_none_or(|names| names.len() == found.len());
        let age = if is_whole { self.config.metadata_age_max } else { ABSENT_INTERVAL };
        self.topics_due = Instant::now() + age;
        Ok(found)
    }
}
