//! CreateTopics, versions 2 to 7, and DeleteTopics, versions 1 to 6.
//!
//! Topics succeed or fail independently. Valid topics are created in one batch, and the others get errors in
//! the same response. Only a request-level error fails them all. Topics of one request do not see each other,
//! so two new names that differ by `.` and `_` alone both succeed, as in Kafka.

use super::api::{Caller, ErrorMessageBudget, Response, own};
use super::election::new_partition;
use super::placement::{self, Usable};
use super::{ApiError, Outcome, RECORDS_PER_REQUEST_MAX, REPLICAS_PER_REQUEST_MAX, Turn, undelete};
use crate::config::alter;
use crate::config::policy::TopicSpec;
use crate::config::topic::created_configs;
use crate::image::ConfigMap;
use crate::records::{Record, Resource};
use crate::topics::{
    CLUSTER_METADATA_TOPIC, Partition, REMOTE_LOG_METADATA_TOPIC, collision_form, name_error,
};
use protocol::client::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use protocol::client::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{BrokerId, ErrorCode, PartitionIndex, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Turn<'_> {
    // CreateTopics.

    pub(super) fn create_topics(
        &mut self,
        caller: &Caller<'_>,
        request: &CreateTopicsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        if !request.topics.is_empty() {
            check_timeout(request.timeout_ms)?;
        }
        if let Some(outcome) = self.maybe_report_window(caller, request) {
            return Ok(outcome);
        }
        let mut seen = BTreeSet::new();
        let mut duplicates = BTreeSet::new();
        for topic in &request.topics {
            if !seen.insert(&*topic.name) {
                duplicates.insert(&*topic.name);
            }
        }
        let all = caller.allows_cluster(AclOperation::Create);
        let allowed = |name: &str| all || (caller.allows)(AclOperation::Create, ResourceType::Topic, name);
        let mut rejected: Vec<(&str, ApiError)> = Vec::new();
        let mut wanted = Vec::new();
        for name in &duplicates {
            rejected.push((name, ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name.")));
        }
        for topic in request.topics.iter().filter(|t| !duplicates.contains(&*t.name)) {
            let name = &*topic.name;
            if name == CLUSTER_METADATA_TOPIC {
                let text = format!("Creation of internal topic {CLUSTER_METADATA_TOPIC} is prohibited.");
                rejected.push((name, ApiError::new(ErrorCode::InvalidRequest, text)));
            } else if !allowed(name) {
                rejected.push((
                    name,
                    ApiError::new(ErrorCode::TopicAuthorizationFailed, "Authorization failed."),
                ));
            } else {
                wanted.push(topic);
            }
        }
        self.check_totals(&wanted)?;
        let colliding = self.colliding_topics(&wanted);
        let mut texts = ErrorMessageBudget::default();
        let mut rejected_topic = |name: &str, error: &ApiError| CreatableTopicResult {
            name: own(name),
            error_code: error.code.code(),
            error_message: texts.of(Some(error)),
            ..Default::default()
        };
        let mut records = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for topic in wanted {
            match self.create_topic(caller, topic, undelete::requested_id(request), &colliding, &mut records)
            {
                Ok(result) => topics.push(result),
                Err(error) => topics.push(rejected_topic(&topic.name, &error)),
            }
            if records.len() > RECORDS_PER_REQUEST_MAX {
                return Err(too_large());
            }
        }
        topics.extend(rejected.iter().map(|(name, error)| rejected_topic(name, error)));
        if request.validate_only {
            records.clear();
        }
        let response = CreateTopicsResponse { topics, ..Default::default() };
        Ok(Outcome { records, response: Response::CreateTopics(response) })
    }

    /// Runs before placement, so that a request cannot force a large allocation.
    fn check_totals(&self, topics: &[&CreatableTopic<'_>]) -> Result<(), ApiError> {
        let brokers = self.state().brokers.len() as i64;
        let mut partitions = 0_i64;
        let mut replicas = 0_i64;
        for topic in topics {
            let count = match (topic.assignments.len(), topic.num_partitions) {
                (0, -1) => i64::from(self.settings.default_partitions),
                (0, count) => i64::from(count.max(0)),
                (assigned, _) => assigned as i64,
            };
            let each = match topic.replication_factor {
                -1 => self.settings.default_replication,
                replication => replication,
            };
            partitions += count;
            // A replication factor above the broker count is rejected before any placement.
            replicas = replicas.saturating_add(count.saturating_mul(i64::from(each).clamp(0, brokers)));
        }
        if partitions > RECORDS_PER_REQUEST_MAX as i64 {
            return Err(ApiError::new(
                ErrorCode::PolicyViolation,
                "Excessively large number of partitions per request.",
            ));
        }
        // Each new topic also needs a TopicRecord.
        if topics.len() > RECORDS_PER_REQUEST_MAX || replicas > REPLICAS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        Ok(())
    }

    fn create_topic(
        &mut self,
        caller: &Caller<'_>,
        topic: &CreatableTopic<'_>,
        undelete: Option<&str>,
        colliding: &BTreeMap<String, Arc<str>>,
        records: &mut Vec<Record>,
    ) -> Result<CreatableTopicResult<'static>, ApiError> {
        let name = &*topic.name;
        self.check_new_name(name, colliding)?;
        let (id, configs, partitions) = if let Some(id) = undelete {
            let (id, configs, partitions) = self.undeleted(name, id)?;
            (Some(id), configs, partitions)
        } else {
            let requested: Vec<(&str, Option<&str>)> =
                topic.configs.iter().map(|c| (&*c.name, c.value.as_deref())).collect();
            let configs = alter::create_topic(&self.active.layers, &requested)?;
            let partitions = if topic.assignments.is_empty() {
                self.place_topic(topic)?
            } else {
                self.assigned_topic(topic)?
            };
            self.check_policies(topic, partitions.len())?;
            (None, configs, partitions)
        };
        let resource = Resource::topic(name);
        self.charge_mutation_quota(caller, 6, partitions.len())?;
        let id = id.unwrap_or_else(|| Uuid::random(self.rng));
        let mut result =
            CreatableTopicResult { name: own(name), topic_id: id, error_message: None, ..Default::default() };
        if (caller.allows)(AclOperation::DescribeConfigs, ResourceType::Topic, name) {
            result.num_partitions = partitions.len() as i32;
            result.replication_factor = partitions.first().map_or(0, |p| p.replicas.len() as i16);
            result.configs = Some(self.described(&configs));
        } else {
            result.topic_config_error_code = ErrorCode::TopicAuthorizationFailed.code();
        }
        records.push(Record::Topic { name: name.into(), id });
        // Configs precede the partitions, so that a broker that sees a partition already has its configs.
        let first = records.len();
        records.extend(configs.into_iter().map(|(key, value)| Record::Config {
            resource: resource.clone(),
            key,
            value: Some(value),
        }));
        let clear = self.maybe_clear_elr(&resource, &records[first..]);
        records.extend(clear);
        records.extend(partitions.into_iter().enumerate().map(|(index, partition)| Record::Partition {
            topic: id,
            index: PartitionIndex(index as i32),
            partition: Arc::new(partition),
        }));
        Ok(result)
    }

    /// Checks a new topic against the create-topic policy. The alter-config policy also applies to its
    /// configs.
    fn check_policies(&self, topic: &CreatableTopic<'_>, partitions: usize) -> Result<(), ApiError> {
        let policies = &self.settings.file.policies;
        let configs: Vec<(&str, &str)> =
            topic.configs.iter().filter_map(|c| Some((&*c.name, c.value.as_deref()?))).collect();
        let replicas = match (topic.assignments.first(), topic.replication_factor) {
            (Some(first), _) => first.broker_ids.len() as i64,
            (None, -1) => i64::from(self.settings.default_replication),
            (None, replicas) => i64::from(replicas),
        };
        let requested = if policies.on_create {
            TopicSpec { partitions: Some(partitions as i64), replicas: Some(replicas), configs: &configs }
        } else if policies.on_alter && !configs.is_empty() {
            TopicSpec { configs: &configs, ..TopicSpec::default() }
        } else {
            return Ok(());
        };
        let name = &*topic.name;
        policies.check(name, requested).map_err(|why| ApiError::new(ErrorCode::PolicyViolation, why))
    }

    fn check_new_name(&self, name: &str, colliding: &BTreeMap<String, Arc<str>>) -> Result<(), ApiError> {
        if self.state().topic_named(name).is_some() {
            return Err(ApiError::new(
                ErrorCode::TopicAlreadyExists,
                format!("Topic '{name}' already exists."),
            ));
        }
        if let Some(other) = collision_form(name).and_then(|form| colliding.get(&form)) {
            let text = format!("Topic '{name}' collides with existing topic: {other}");
            return Err(ApiError::new(ErrorCode::InvalidTopicException, text));
        }
        if let Some(reason) = name_error(name) {
            let text = format!("Topic name is invalid: {reason}");
            return Err(ApiError::new(ErrorCode::InvalidTopicException, text));
        }
        Ok(())
    }

    /// Returns the existing topics whose metric names collide with the requested topics, keyed by normalized
    /// name. One scan covers the topics that have the requested names' common prefix.
    fn colliding_topics(&self, wanted: &[&CreatableTopic<'_>]) -> BTreeMap<String, Arc<str>> {
        let forms: BTreeSet<String> = wanted.iter().filter_map(|topic| collision_form(&topic.name)).collect();
        let lengths: BTreeSet<usize> = forms.iter().map(String::len).collect();
        let (Some(first), Some(last)) = (forms.first(), forms.last()) else { return BTreeMap::new() };
        // In a sorted set, the common prefix of the first and last names is shared by all.
        let common = first.char_indices().zip(last.chars()).take_while(|((_, a), b)| a == b && *a != '_');
        let prefix = &first[..common.last().map_or(0, |((at, c), _)| at + c.len_utf8())];
        let existing = self.state().topic_ids().range_from(prefix).map(|(name, _)| name);
        let mut colliding = BTreeMap::new();
        for name in existing.take_while(|name| name.starts_with(prefix)) {
            if lengths.contains(&name.len())
                && let Some(form) = collision_form(name).filter(|form| forms.contains(form))
            {
                colliding.entry(form).or_insert_with(|| Arc::clone(name));
            }
        }
        colliding
    }

    fn place_topic(&mut self, topic: &CreatableTopic<'_>) -> Result<Vec<Partition>, ApiError> {
        if topic.replication_factor < -1 || topic.replication_factor == 0 {
            return Err(ApiError::new(
                ErrorCode::InvalidReplicationFactor,
                "Replication factor must be larger than 0, or -1 to use the default value.",
            ));
        }
        if topic.num_partitions < -1 || topic.num_partitions == 0 {
            return Err(ApiError::new(
                ErrorCode::InvalidPartitions,
                "Number of partitions was set to an invalid non-positive value.",
            ));
        }
        let count =
            if topic.num_partitions == -1 { self.settings.default_partitions } else { topic.num_partitions };
        let replicas = if topic.replication_factor == -1 {
            self.settings.default_replication
        } else {
            topic.replication_factor
        };
        self.place(count.max(0) as usize, replicas).map_err(|reason| {
            let text = format!("Unable to replicate the partition {replicas} time(s): {reason}");
            ApiError::new(ErrorCode::InvalidReplicationFactor, text)
        })
    }

    /// Places new partitions on the usable brokers.
    pub(super) fn place(&mut self, count: usize, replicas: i16) -> Result<Vec<Partition>, String> {
        let active = &self.active;
        let usable =
            active.state.brokers.values().filter(|b| !b.is_cordoned() && !active.is_shutting_down(b.id));
        let usable = usable.map(|b| Usable { id: b.id, rack: b.rack.clone(), fenced: b.fenced });
        let placed = placement::place(usable, count, i32::from(replicas), self.rng)?;
        let level = self.level();
        placed
            .into_iter()
            .map(|replicas| {
                new_partition(replicas, |r| self.active.is_active(r), level, |r| self.default_dir(r))
                    .ok_or_else(|| "All brokers are currently fenced or in controlled shutdown.".to_owned())
            })
            .collect()
    }

    fn assigned_topic(&self, topic: &CreatableTopic<'_>) -> Result<Vec<Partition>, ApiError> {
        let invalid = |text: &'static str| Err(ApiError::new(ErrorCode::InvalidRequest, text));
        if topic.replication_factor != -1 {
            return invalid(
                "A manual partition assignment was specified, but replication factor was not set to -1.",
            );
        }
        if topic.num_partitions != -1 {
            return invalid(
                "A manual partition assignment was specified, but numPartitions was not set to -1.",
            );
        }
        let mut partitions = BTreeMap::new();
        let mut replication = None;
        for assignment in &topic.assignments {
            let index = assignment.partition_index;
            if partitions.contains_key(&index) {
                return Err(ApiError::new(
                    ErrorCode::InvalidReplicaAssignment,
                    format!("Found multiple manual partition assignments for partition {index}"),
                ));
            }
            let partition = self.assigned_partition(index, &assignment.broker_ids, replication)?;
            replication = Some(assignment.broker_ids.len());
            partitions.insert(index, partition);
        }
        if !partitions.keys().copied().eq(0..partitions.len() as i32) {
            return Err(ApiError::new(
                ErrorCode::InvalidReplicaAssignment,
                "partitions should be a consecutive 0-based integer sequence",
            ));
        }
        Ok(partitions.into_values().collect())
    }

    /// Builds a new partition from a manual assignment.
    pub(super) fn assigned_partition(
        &self,
        index: i32,
        brokers: &[i32],
        replication: Option<usize>,
    ) -> Result<Partition, ApiError> {
        let replicas: Vec<BrokerId> = brokers.iter().copied().map(BrokerId).collect();
        self.check_assignment(&replicas, replication)?;
        new_partition(replicas, |r| self.active.is_active(r), self.level(), |r| self.default_dir(r)).ok_or_else(|| {
            let text = format!(
                "All brokers specified in the manual partition assignment for partition {index} are fenced or in \
                 controlled shutdown."
            );
            ApiError::new(ErrorCode::InvalidReplicaAssignment, text)
        })
    }

    /// Validates a manual replica assignment.
    pub(super) fn check_assignment(
        &self,
        replicas: &[BrokerId],
        replication: Option<usize>,
    ) -> Result<(), ApiError> {
        let invalid = |text: String| Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, text));
        if replicas.is_empty() {
            return invalid("The manual partition assignment includes an empty replica list.".to_owned());
        }
        let mut sorted = replicas.to_vec();
        sorted.sort_unstable();
        let mut previous = None;
        for id in sorted {
            let Some(broker) = self.active.broker(id) else {
                return invalid(format!(
                    "The manual partition assignment includes broker {id}, but no such broker is registered."
                ));
            };
            if broker.is_cordoned() {
                return invalid(format!(
                    "The manual partition assignment includes broker {id}, but all its log directories are cordoned."
                ));
            }
            if previous == Some(id) {
                return invalid(format!(
                    "The manual partition assignment includes the broker {id} more than once."
                ));
            }
            previous = Some(id);
        }
        match replication {
            Some(expected) if expected != replicas.len() => invalid(format!(
                "The manual partition assignment includes a partition with {} replica(s), but this is not \
                 consistent with previous partitions, which have {expected} replica(s).",
                replicas.len()
            )),
            _ => Ok(()),
        }
    }

    fn described(&self, configs: &ConfigMap) -> Vec<CreatableTopicConfigs<'static>> {
        created_configs(&self.settings.file, &self.active.layers, configs)
            .into_iter()
            .map(|(name, value, source)| CreatableTopicConfigs {
                name: name.into(),
                value: value.map(Into::into),
                read_only: false,
                config_source: source as i8,
                is_sensitive: false,
            })
            .collect()
    }

    /// Rejects deleting or growing `__remote_log_metadata` while a topic is tiered. After either, brokers
    /// could not find the remote segments.
    pub(super) fn protect_remote_metadata(&self, name: &str) -> Result<(), ApiError> {
        if name != REMOTE_LOG_METADATA_TOPIC {
            return Ok(());
        }
        let state = self.state();
        let mut values =
            state.topics_from("").filter_map(|it| state.topic_config(&it.name)?.get("remote.storage.enable"));
        if !values.any(|value| value.trim().eq_ignore_ascii_case("true")) {
            return Ok(());
        }
        let text = format!(
            "{name} cannot be deleted or get more partitions while a topic has remote.storage.enable=true."
        );
        Err(ApiError::new(ErrorCode::PolicyViolation, text))
    }

    // DeleteTopics.

    pub(super) fn delete_topics(
        &mut self,
        caller: &Caller<'_>,
        request: &DeleteTopicsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        if !self.settings.delete_topic_enable {
            return Err(if caller.version < 3 {
                ApiError::new(ErrorCode::InvalidRequest, "Topic deletion is disabled.")
            } else {
                ApiError::bare(ErrorCode::TopicDeletionDisabled)
            });
        }
        if !request.topics.is_empty() || !request.topic_names.is_empty() {
            check_timeout(request.timeout_ms)?;
        }
        let mut entries: Vec<(Option<&str>, Uuid, ApiError)> = Vec::new();
        let invalid = |text: &'static str| ApiError::new(ErrorCode::InvalidRequest, text);
        let mut names = Counted::default();
        let mut ids = Counted::default();
        request.topic_names.iter().for_each(|name| names.add(&**name));
        for topic in &request.topics {
            match (topic.name.as_deref(), topic.topic_id) {
                (None, Uuid::ZERO) => {
                    entries.push((None, Uuid::ZERO, invalid("Neither topic name nor id were specified.")));
                }
                (None, id) => ids.add(id),
                (Some(name), Uuid::ZERO) => names.add(name),
                (Some(name), id) => {
                    entries.push((
                        Some(name),
                        id,
                        invalid("You may not specify both topic name and topic id."),
                    ));
                }
            }
        }
        entries
            .extend(names.repeated().map(|name| (Some(name), Uuid::ZERO, invalid("Duplicate topic name."))));
        entries.extend(ids.repeated().map(|id| (None, id, invalid("Duplicate topic id."))));

        let all = caller.allows_cluster(AclOperation::Delete);
        let may = |operation, name: &str| all || (caller.allows)(operation, ResourceType::Topic, name);
        let state = &self.active.state;
        // The topics to delete, with their names for the response.
        let mut to_delete: BTreeMap<Uuid, &str> = BTreeMap::new();
        for id in ids.once() {
            match state.topic(id) {
                None => entries.push((None, id, with_default_message(ErrorCode::UnknownTopicId))),
                Some(topic) if !may(AclOperation::Delete, &topic.name) => {
                    let shown = may(AclOperation::Describe, &topic.name).then_some(&*topic.name);
                    entries.push((shown, id, with_default_message(ErrorCode::TopicAuthorizationFailed)));
                }
                Some(topic) => {
                    to_delete.insert(id, &topic.name);
                }
            }
        }
        for name in names.once() {
            let topic = state.topic_named(name);
            if !may(AclOperation::Describe, name) {
                entries.push((
                    Some(name),
                    Uuid::ZERO,
                    with_default_message(ErrorCode::TopicAuthorizationFailed),
                ));
            } else if let Some(topic) = topic {
                if !may(AclOperation::Delete, name) {
                    entries.push((
                        Some(name),
                        Uuid::ZERO,
                        with_default_message(ErrorCode::TopicAuthorizationFailed),
                    ));
                } else if to_delete.remove(&topic.id).is_some() || ids.is_repeated(&topic.id) {
                    let text = "The provided topic name maps to an ID that was already supplied.";
                    entries.push((Some(name), topic.id, invalid(text)));
                } else {
                    to_delete.insert(topic.id, name);
                }
            } else {
                entries.push((
                    Some(name),
                    Uuid::ZERO,
                    with_default_message(ErrorCode::UnknownTopicOrPartition),
                ));
            }
        }
        if to_delete.len() > RECORDS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        let mut texts = ErrorMessageBudget::default();
        let mut responses: Vec<_> = entries
            .into_iter()
            .map(|(name, topic_id, error)| DeletableTopicResult {
                name: name.map(own),
                topic_id,
                error_code: error.code.code(),
                error_message: texts.of(Some(&error)),
            })
            .collect();
        let sized = to_delete.into_iter().map(|(id, name)| {
            let count = state.topic(id).map_or(0, |topic| topic.partitions.len());
            (id, own(name), count)
        });
        let to_delete: Vec<_> = sized.collect();
        let mut records = Vec::with_capacity(to_delete.len());
        for (topic_id, name, count) in to_delete {
            let error = self
                .protect_remote_metadata(&name)
                .and_then(|()| self.charge_mutation_quota(caller, 5, count))
                .err();
            if error.is_none() {
                self.remember_deleted(topic_id);
                records.push(Record::RemoveTopic { id: topic_id });
            }
            responses.push(DeletableTopicResult {
                name: Some(name),
                topic_id,
                error_code: error.as_ref().map_or(0, |error| error.code.code()),
                error_message: texts.of(error.as_ref()),
            });
        }
        // Sort, so that the order does not reveal whether an unauthorized topic exists.
        responses.sort_by(|a, b| (&a.name, a.topic_id).cmp(&(&b.name, b.topic_id)));
        let response = DeleteTopicsResponse { responses, ..Default::default() };
        Ok(Outcome { records, response: Response::DeleteTopics(response) })
    }
}

/// A set of keys, each with a flag for whether it occurred more than once.
struct Counted<K>(BTreeMap<K, bool>);

impl<K> Default for Counted<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Copy> Counted<K> {
    fn add(&mut self, key: K) {
        self.0.entry(key).and_modify(|repeated| *repeated = true).or_insert(false);
    }

    fn once(&self) -> impl Iterator<Item = K> {
        self.0.iter().filter(|(_, repeated)| !**repeated).map(|(key, _)| *key)
    }

    fn repeated(&self) -> impl Iterator<Item = K> {
        self.0.iter().filter(|(_, repeated)| **repeated).map(|(key, _)| *key)
    }

    fn is_repeated(&self, key: &K) -> bool {
        self.0.get(key).copied().unwrap_or(false)
    }
}

/// Builds an error with a default message, for cases where Kafka returns one.
pub(super) fn with_default_message(code: ErrorCode) -> ApiError {
    let text = match code {
        ErrorCode::UnknownTopicId => "This server does not host this topic ID.",
        ErrorCode::UnknownTopicOrPartition => "This server does not host this topic-partition.",
        ErrorCode::ElectionNotNeeded => "The partition needs no election.",
        ErrorCode::PreferredLeaderNotAvailable => "The preferred leader was not available.",
        ErrorCode::EligibleLeadersNotAvailable => "Eligible topic partition leaders are not available.",
        _ => "Not authorized for this topic.",
    };
    ApiError::new(code, text)
}

/// A request with a timeout of zero or less times out immediately.
pub(super) fn check_timeout(timeout_ms: i32) -> Result<(), ApiError> {
    if timeout_ms <= 0 { Err(ApiError::bare(ErrorCode::RequestTimedOut)) } else { Ok(()) }
}

/// The error for a request that would generate too many records.
pub(super) fn too_large() -> ApiError {
    ApiError::new(ErrorCode::PolicyViolation, "Unable to perform excessively large batch operation.")
}
