//! Automatic topic creation.
//!
//! The broker sends CreateTopics in the background, and the client retries. Each shard has at most one
//! request in flight per topic. If that fails, the next client request triggers another. Clients do not see
//! the error, so the broker logs when there are too few brokers.
//!
//! Internal topics get the settings of their coordinator, all others the controller's defaults, unless this
//! broker's `server.properties` sets them (KIP-1211). The internal topics of a streams group come with their
//! own settings; why their creation failed is kept for a while, for the members' status and as a back-off.

use std::borrow::Cow;
use std::collections::VecDeque;

use bytes::Bytes;
use metadata::config::remote_log::RemoteLogConfig;
use metadata::config::static_config::StaticConfig;
use metadata::topics;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::{ErrorCode, Map, Mono, Set};
use storage::remote::records::METADATA_TOPIC;

use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, Token};
use crate::messages::log::Level;
use crate::messages::peer::{Peer, PeerError};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::peers;

/// The most topics that a shard has in flight. Further ones are skipped until a response arrives.
const IN_FLIGHT_COUNT_MAX: usize = 10_000;
/// How long requests wait for a coordinators' topic, counted from the first of them.
const WAIT_MS_MAX: i64 = 1_000;
const WARNING_INTERVAL_MS: i64 = 60_000;
/// How long a streams group's topic is not requested again after an error: two heartbeats, by default.
const FAILURE_KEPT_MS: i64 = 10_000;
/// A longer error message is truncated.
const FAILURE_LEN_MAX: usize = 500;

/// A shard's topic creations in flight, and its recent failures.
#[derive(Default)]
pub struct AutoCreate {
    names: Set<Box<str>>,
    requests: Map<Token, Vec<Box<str>>>,
    /// The topics of large requests that wait for a step, with their clients. There are at most
    /// `IN_FLIGHT_COUNT_MAX` in all.
    queued: VecDeque<(Client, Vec<String>)>,
    /// The error message of each failed topic, and when it expires. At most `IN_FLIGHT_COUNT_MAX` entries.
    failures: Map<Box<str>, (Mono, String)>,
    /// When a request first waited for each of the coordinators' topics.
    awaited_since: Map<&'static str, Mono>,
    /// Warnings are suppressed until this time.
    quiet_until: Mono,
}

impl AutoCreate {
    /// Handles the CreateTopics response, or the request's failure.
    pub fn on_response(
        &mut self,
        now: Mono,
        token: Token,
        result: &Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) {
        let Some(names) = self.requests.remove(&token) else { return };
        for name in &names {
            self.names.remove(name);
        }
        let Ok(Ok(response)) = result.as_deref().map(peers::read::<CreateTopicsRequest<'_>>) else { return };
        self.failures.retain(|_, (until, _)| *until > now);
        let successes = [ErrorCode::None, ErrorCode::TopicAlreadyExists].map(ErrorCode::code);
        let failed = response.topics.iter().filter(|topic| !successes.contains(&topic.error_code));
        for topic in failed.take(IN_FLIGHT_COUNT_MAX - self.failures.len()) {
            let name = ErrorCode::try_from(topic.error_code).map_or("", ErrorCode::name);
            let message = topic.error_message.as_deref().unwrap_or(name);
            let message = message[..message.floor_char_boundary(FAILURE_LEN_MAX)].to_owned();
            self.failures.insert((*topic.name).into(), (now.after_ms(FAILURE_KEPT_MS), message));
        }
        let code = ErrorCode::InvalidReplicationFactor.code();
        let rejected = response.topics.iter().find(|topic| topic.error_code == code);
        let Some(topic) = rejected.filter(|_| self.quiet_until <= now) else { return };
        self.quiet_until = now.after_ms(WARNING_INTERVAL_MS);
        let key = match &*topic.name {
            "__consumer_offsets" => "offsets.topic.replication.factor",
            "__transaction_state" => "transaction.state.log.replication.factor",
            "__share_group_state" => "share.coordinator.state.topic.replication.factor",
            METADATA_TOPIC => "rlmm.config.remote.log.metadata.topic.replication.factor",
            _ => "default.replication.factor",
        };
        let fields = vec![("topic", topic.name.to_string()), ("setting", key.to_owned())];
        effects.log(
            Level::Warn,
            "cannot auto-create topic: its replication factor exceeds the number of brokers",
            fields,
        );
    }

    /// Requests the valid topics that are not in flight. Without a client, the broker acts on its own behalf.
    pub fn request(
        &mut self,
        node: &mut Node,
        client: Option<&Client>,
        missing: &[&str],
        effects: &mut Effects,
    ) {
        let valid = missing.iter().copied().filter(|name| topics::name_error(name).is_none());
        let names: Vec<&str> = valid.filter(|name| self.admit(node, name)).collect();
        if names.is_empty() {
            return;
        }

        let topics = names.into_iter().map(|name| topic(&node.identity.config, name)).collect();
        self.send(node, client, topics, effects);
    }

    /// Like [`Self::request`], for any number of topics. Many are requested in several parts.
    pub fn request_in_steps(
        &mut self,
        node: &mut Node,
        client: &Client,
        mut missing: Vec<String>,
        effects: &mut Effects,
    ) {
        if missing.len() <= node.identity.slices.inline_entries_count {
            return self.request(
                node,
                Some(client),
                &Vec::from_iter(missing.iter().map(String::as_str)),
                effects,
            );
        }
        let room = IN_FLIGHT_COUNT_MAX - self.queued.iter().map(|(_, names)| names.len()).sum::<usize>();
        if missing.len() > room {
            node.metrics.rejected.topic_creations += (missing.len() - room) as u64;
            let kept = missing.drain(..room).collect();
            effects.free(std::mem::replace(&mut missing, kept));
        }
        if missing.is_empty() {
            return;
        }
        if self.queued.is_empty() {
            node.steps.push_back(Timer::AutoCreate);
        }
        self.queued.push_back((client.detached(), missing));
    }

    /// One step: requests the next part of the queued topics.
    pub fn request_next(&mut self, node: &mut Node, effects: &mut Effects) {
        let Some((client, mut names)) = self.queued.pop_front() else { return };
        let rest = names.split_off(names.len().min(node.identity.slices.inline_entries_count));
        self.request(node, Some(&client), &Vec::from_iter(names.iter().map(String::as_str)), effects);
        if !rest.is_empty() {
            self.queued.push_front((client, rest));
        }
        if !self.queued.is_empty() {
            node.steps.push_back(Timer::AutoCreate);
        }
    }

    /// Requests a streams group's internal topics in the member's name, except those that are in flight or
    /// have just failed.
    pub fn create(
        &mut self,
        now: Mono,
        node: &mut Node,
        client: &Client,
        wanted: &[CreatableTopic<'_>],
        effects: &mut Effects,
    ) {
        let due =
            wanted.iter().filter(|it| self.failure(now, &it.name).is_none() && self.admit(node, &it.name));
        let topics: Vec<_> = due.cloned().collect();
        if !topics.is_empty() {
            self.send(node, Some(client), topics, effects);
        }
    }

    /// Why the controller has recently rejected the topic.
    #[must_use]
    pub fn failure(&self, now: Mono, name: &str) -> Option<&str> {
        self.failures.get(name).filter(|(until, _)| *until > now).map(|(_, message)| &**message)
    }

    /// Whether a request may wait for a coordinators' topic that has been requested. A controller that does
    /// not respond delays a shard's clients only once.
    pub fn may_await(&mut self, now: Mono, topic: &'static str) -> bool {
        self.failure(now, topic).is_none()
            && now < self.awaited_since.entry(topic).or_insert(now).after_ms(WAIT_MS_MAX)
    }

    /// Notes that a topic is about to be requested, unless it is in flight or too many are.
    fn admit(&mut self, node: &mut Node, name: &str) -> bool {
        if self.names.len() >= IN_FLIGHT_COUNT_MAX {
            node.metrics.rejected.topic_creations += u64::from(!self.names.contains(name));
            return false;
        }
        self.names.insert(name.into())
    }

    fn send(
        &mut self,
        node: &mut Node,
        client: Option<&Client>,
        topics: Vec<CreatableTopic<'_>>,
        effects: &mut Effects,
    ) {
        let names: Vec<Box<str>> = topics.iter().map(|topic| (*topic.name).into()).collect();
        let timeout_ms = node.identity.config.fixed.request_timeout_ms;
        let request = CreateTopicsRequest { topics, timeout_ms, validate_only: false };
        match peers::send(node, Issuer::AutoCreate, Peer::Controller, &request, client, effects) {
            Ok(token) => drop(self.requests.insert(token, names)),
            Err(_) => {
                for name in &names {
                    self.names.remove(name);
                }
            }
        }
    }
}

fn topic<'a>(config: &StaticConfig, name: &'a str) -> CreatableTopic<'a> {
    let fixed = &config.fixed;
    let if_set = |key, value: i32| if config.originals().contains_key(key) { value } else { -1 };
    let (num_partitions, replication_factor, configs) = match name {
        "__consumer_offsets" => (
            fixed.offsets_topic_num_partitions,
            fixed.offsets_topic_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", fixed.offsets_topic_segment_bytes.to_string()),
            ],
        ),
        "__transaction_state" => (
            fixed.transaction_state_log_num_partitions,
            fixed.transaction_state_log_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("min.insync.replicas", fixed.transaction_state_log_min_isr.to_string()),
                ("segment.bytes", fixed.transaction_state_log_segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ],
        ),
        "__share_group_state" => (
            fixed.share_coordinator_state_topic_num_partitions,
            fixed.share_coordinator_state_topic_replication_factor,
            vec![
                ("cleanup.policy", "delete".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("min.insync.replicas", fixed.share_coordinator_state_topic_min_isr.to_string()),
                ("retention.ms", "-1".to_owned()),
                ("segment.bytes", fixed.share_coordinator_state_topic_segment_bytes.to_string()),
            ],
        ),
        METADATA_TOPIC if let Some(RemoteLogConfig { topic, .. }) = &config.remote_log => (
            topic.num_partitions,
            topic.replication_factor,
            vec![
                ("cleanup.policy", "delete".to_owned()),
                ("min.insync.replicas", topic.min_isr.to_string()),
                ("remote.storage.enable", "false".to_owned()),
                // The broker's default would delete the metadata of segments that still exist.
                ("retention.bytes", "-1".to_owned()),
                ("retention.ms", topic.topic_retention_ms.to_string()),
            ],
        ),
        _ => (
            if_set("num.partitions", fixed.num_partitions),
            i16::try_from(if_set("default.replication.factor", fixed.default_replication_factor))
                .unwrap_or(i16::MAX),
            Vec::new(),
        ),
    };
    let configs = configs.into_iter().map(|(key, value)| CreatableTopicConfig {
        name: Cow::Borrowed(key),
        value: Some(Cow::Owned(value)),
    });
    CreatableTopic {
        name: Cow::Borrowed(name),
        num_partitions,
        replication_factor,
        assignments: Vec::new(),
        configs: configs.collect(),
    }
}
