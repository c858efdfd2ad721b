//! Restores a deleted topic with its id, configs and replicas, while the brokers still have its directories.
//!
//! Kafka has no such API. The request is a CreateTopics with the single config [`UNDELETE`], which a Kafka
//! controller rejects. The records are those of any new topic. Only the controller that deleted a topic can
//! restore it, and not after a failover.

use super::api::{Caller, Response};
use super::{ApiError, Outcome, RECORDS_PER_REQUEST_MAX, Turn};
use crate::image::ConfigMap;
use crate::topics::{Partition, Topic};
use protocol::client::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use protocol::enums::AclOperation;
use protocol::{ErrorCode, LeaderEpoch, Mono, Offset, Uuid};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// The config's value is the deleted topic's id. It may be empty if only one deleted topic had that name.
pub const UNDELETE: &str = "corelog.undelete";

/// The maximum total partition count of the remembered topics. The oldest topics are evicted.
const PARTITIONS_COUNT_MAX: usize = 10 * RECORDS_PER_REQUEST_MAX;

/// Topics that were deleted, oldest first, each with its configs, the offset of its deletion and its restore
/// deadline.
#[derive(Default)]
pub(super) struct Deleted {
    topics: VecDeque<(Arc<Topic>, ConfigMap, Offset, Mono)>,
    partitions_count: usize,
}

/// Returns the value of [`UNDELETE`] if it is the only config of the request's only topic.
pub(super) fn requested_id<'a>(request: &'a CreateTopicsRequest<'_>) -> Option<&'a str> {
    let [topic] = &request.topics[..] else { return None };
    let [config] = &topic.configs[..] else { return None };
    config.value.as_deref().filter(|_| config.name == UNDELETE)
}

/// A broker's query whether the topic `id` can still be undeleted. The topic name is empty, so a controller
/// that does not know the query rejects it.
#[must_use]
pub fn window_request(id: Uuid) -> CreateTopicsRequest<'static> {
    let configs = vec![CreatableTopicConfig { name: UNDELETE.into(), value: Some(id.to_string().into()) }];
    let topic = CreatableTopic { num_partitions: -1, replication_factor: -1, configs, ..Default::default() };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: true }
}

/// Whether the response to [`window_request`] means that the topic can no longer be undeleted. That includes
/// a rejection of the query itself, because Kafka's controller does not support undeletion.
#[must_use]
pub fn is_window_closed(response: &CreateTopicsResponse<'_>) -> bool {
    let rejections =
        [ErrorCode::InvalidTopicException, ErrorCode::InvalidConfig, ErrorCode::TopicAuthorizationFailed];
    let code = response.topics.first().and_then(|topic| ErrorCode::try_from(topic.error_code).ok());
    code.is_some_and(|code| code == ErrorCode::UnknownTopicId || rejections.contains(&code))
}

impl Turn<'_> {
    /// Responds to [`window_request`]: UNKNOWN_TOPIC_ID if the topic neither exists nor can be undeleted.
    pub(super) fn maybe_report_window(
        &self,
        caller: &Caller<'_>,
        request: &CreateTopicsRequest<'_>,
    ) -> Option<Outcome> {
        let id = Uuid::parse(requested_id(request)?)?;
        let is_query = request.validate_only && request.topics[0].name.is_empty();
        if !is_query || !caller.allows_cluster(AclOperation::ClusterAction) {
            return None;
        }
        let is_open = self.state().topic(id).is_some()
            || self.active.deleted.topics.iter().any(|(it, .., until)| it.id == id && self.now.mono < *until);
        let error = if is_open { ErrorCode::None } else { ErrorCode::UnknownTopicId };
        let topics = vec![CreatableTopicResult { error_code: error.code(), ..Default::default() }];
        let response = Response::CreateTopics(CreateTopicsResponse { topics, ..Default::default() });
        Some(Outcome { records: Vec::new(), response })
    }

    /// Saves a topic's state just before its deletion.
    pub(super) fn remember_deleted(&mut self, id: Uuid) {
        let Some(topic) = self.state().topic(id).map(Arc::clone) else { return };
        let configs = self.state().topic_config(&topic.name).cloned().unwrap_or_default();
        let delay_ms: i64 = self.active.layers.settings.read("log.segment.delete.delay.ms");
        let deleted = &mut self.active.deleted;
        let now = self.now.mono;
        deleted.partitions_count += topic.partitions.len();
        // Close the undelete window early, so that brokers replay an undeletion before they remove the
        // directories. An unfenced broker does so within one session timeout.
        let margin_ms = self.settings.session_timeout_ms.min(delay_ms / 2);
        deleted.topics.push_back((topic, configs, self.active.next, now.after_ms(delay_ms - margin_ms)));
        while let Some((oldest, .., until)) = deleted.topics.front()
            && (*until <= now
                || deleted.partitions_count > PARTITIONS_COUNT_MAX
                || deleted.topics.len() > RECORDS_PER_REQUEST_MAX)
        {
            deleted.partitions_count -= oldest.partitions.len();
            deleted.topics.pop_front();
        }
    }

    /// Returns the id, configs and partitions of the deleted topic. Several may share the name, because
    /// running producers auto-create it again immediately.
    pub(super) fn undeleted(
        &self,
        name: &str,
        id: &str,
    ) -> Result<(Uuid, ConfigMap, Vec<Partition>), ApiError> {
        let is_match =
            |topic: &Topic| *topic.name == *name && (id.is_empty() || Uuid::parse(id) == Some(topic.id));
        let candidates = self.active.deleted.topics.iter().filter(|(topic, ..)| is_match(topic));
        // A topic that was deleted twice is restored from its last deletion.
        let mut ids = BTreeSet::new();
        let candidates: Vec<_> = candidates
            .rev()
            .filter(|(topic, .., until)| ids.insert(topic.id) && self.now.mono < *until)
            .collect();
        if candidates.len() > 1 {
            let ids: Vec<String> =
                candidates.iter().rev().take(10).map(|(topic, ..)| topic.id.to_string()).collect();
            let text = format!(
                "Several topics '{name}' were deleted. Their ids for --topic-id, oldest first: {}",
                ids.join(" ")
            );
            return Err(ApiError::new(ErrorCode::InvalidRequest, text));
        }
        let Some((topic, configs, deleted_at, _)) = candidates.first() else {
            let text = format!(
                "Topic '{name}' was not deleted by this controller within log.segment.delete.delay.ms."
            );
            return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, text));
        };
        let mut partitions = Vec::new();
        for (index, was) in topic.partitions.iter() {
            let mut isr = was.isr.clone();
            isr.retain(|replica| self.active.is_active(*replica) && self.has_online_replica(was, *replica));
            // Exclude brokers that have restarted since the deletion. They may have lost the end of the log,
            // or set the whole partition directory aside.
            isr.retain(|replica| {
                self.active.broker(*replica).is_some_and(|broker| broker.epoch.offset() < *deleted_at)
            });
            let Some(&leader) = was.replicas.iter().find(|replica| isr.contains(replica)) else {
                let text = format!(
                    "No replica that was in sync for {name}-{} is online and has run ever since.",
                    index.0
                );
                return Err(ApiError::new(ErrorCode::EligibleLeadersNotAvailable, text));
            };
            partitions.push(Partition {
                isr,
                leader,
                // The ELR members may have shut down uncleanly since the deletion.
                elr: Vec::new(),
                last_known_elr: Vec::new(),
                leader_epoch: LeaderEpoch(was.leader_epoch.0.saturating_add(1)),
                partition_epoch: was.partition_epoch.saturating_add(1),
                ..Partition::clone(was)
            });
        }
        Ok((topic.id, configs.clone(), partitions))
    }
}
