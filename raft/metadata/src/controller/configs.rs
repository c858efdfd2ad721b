//! IncrementalAlterConfigs, versions 0 to 1, and AlterConfigs, versions 0 to 2, as the controller handles
//! them: topics, brokers and their common default, groups, client metrics. Loggers of a broker never come
//! here.
//!
//! Values are validated in [`crate::config::alter`]. This module adds the checks that need controller state:
//! whether the resource exists, and the ELR (KIP-966) restrictions on `min.insync.replicas`. Whenever that
//! key is written, the ELR is cleared, because it was built under the old minimum.

use super::api::{Caller, ErrorMessageBudget, Response, own};
use super::topics::too_large;
use super::{ApiError, Outcome, RECORDS_PER_REQUEST_MAX, Settings, Turn};
use crate::config::alter::{self, Change, Changes, Writes};
use crate::config::dynamic::{Layers, Scope};
use crate::config::error::{Code, ConfigError};
use crate::config::java::split_list;
use crate::config::policy::TopicSpec;
use crate::image::{ConfigMap, Image};
use crate::records::{Record, Resource, ResourceKind};
use crate::topics::name_error;
use protocol::client::{alter_configs as whole, incremental_alter_configs as incremental};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{BrokerId, ErrorCode};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Changing this key clears the ELR, whose members were eligible under the old minimum.
pub(super) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
const CORDONED: &str = "cordoned.log.dirs";

impl From<ConfigError> for ApiError {
    fn from(error: ConfigError) -> Self {
        let code = match error.code {
            Code::UnknownServerError => ErrorCode::UnknownServerError,
            Code::InvalidConfig => ErrorCode::InvalidConfig,
            Code::InvalidRequest => ErrorCode::InvalidRequest,
        };
        if error.message.is_empty() { Self::bare(code) } else { Self::new(code, error.message) }
    }
}

/// Resolves this node's config with the dynamic configs in `state`.
pub(super) fn layers(settings: &Settings, state: &Image) -> Layers {
    let none = ConfigMap::new();
    Layers::resolve(
        &settings.file,
        state.cluster_config().unwrap_or(&none),
        state.broker_config(settings.node).unwrap_or(&none),
    )
}

/// Whether the record can change the result of [`layers`].
pub(super) fn changes_layers(settings: &Settings, record: &Record) -> bool {
    matches!(record, Record::Config { resource, .. } if *resource == Resource::cluster()
        || *resource == Resource::broker(settings.node))
}

impl Turn<'_> {
    pub(super) fn incremental_alter_configs(
        &mut self,
        caller: &Caller<'_>,
        request: &incremental::IncrementalAlterConfigsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        check_count(request.resources.len())?;
        let mut records = Vec::new();
        let repeated = repeated(request.resources.iter().map(|r| (r.resource_type, &*r.resource_name)));
        let mut reported = BTreeSet::new();
        let mut texts = ErrorMessageBudget::default();
        let mut responses = Vec::with_capacity(request.resources.len());
        for requested in &request.resources {
            let resource = resource(requested.resource_type, &requested.resource_name);
            if repeated.contains(&resource) && !reported.insert(resource.clone()) {
                continue;
            }
            let changes: Vec<Change<'_>> = (requested.configs.iter())
                .map(|c| Change { key: &c.name, op: c.config_operation, value: c.value.as_deref() })
                .collect();
            let outcome = if repeated.contains(&resource) {
                Err(ApiError::new(ErrorCode::InvalidRequest, "Duplicate resource."))
            } else {
                self.alter_resource(caller, &resource, Changes::Incremental(&changes))
            };
            responses.push(incremental::AlterConfigsResourceResponse {
                error_code: outcome.as_ref().err().map_or(0, |r| r.code.code()),
                error_message: texts.of(outcome.as_ref().err()),
                resource_type: requested.resource_type,
                resource_name: own(&requested.resource_name),
            });
            records.extend(outcome.into_iter().flatten());
        }
        let response = incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() };
        self.finish_configs(records, request.validate_only, Response::IncrementalAlterConfigs(response))
    }

    pub(super) fn alter_configs(
        &mut self,
        caller: &Caller<'_>,
        request: &whole::AlterConfigsRequest<'_>,
    ) -> Result<Outcome, ApiError> {
        check_count(request.resources.len())?;
        let mut records = Vec::new();
        let repeated = repeated(request.resources.iter().map(|r| (r.resource_type, &*r.resource_name)));
        let mut reported = BTreeSet::new();
        let mut texts = ErrorMessageBudget::default();
        let mut responses = Vec::with_capacity(request.resources.len());
        for requested in &request.resources {
            let resource = resource(requested.resource_type, &requested.resource_name);
            if repeated.contains(&resource) && !reported.insert(resource.clone()) {
                continue;
            }
            let values: Vec<(&str, Option<&str>)> =
                requested.configs.iter().map(|c| (&*c.name, c.value.as_deref())).collect();
            let outcome = if repeated.contains(&resource) {
                Err(ApiError::new(ErrorCode::InvalidRequest, "Duplicate resource."))
            } else {
                self.alter_resource(caller, &resource, Changes::Replace(&values))
            };
            responses.push(whole::AlterConfigsResourceResponse {
                error_code: outcome.as_ref().err().map_or(0, |r| r.code.code()),
                error_message: texts.of(outcome.as_ref().err()),
                resource_type: requested.resource_type,
                resource_name: own(&requested.resource_name),
            });
            records.extend(outcome.into_iter().flatten());
        }
        let response = whole::AlterConfigsResponse { responses, ..Default::default() };
        self.finish_configs(records, request.validate_only, Response::AlterConfigs(response))
    }

    fn finish_configs(
        &self,
        mut records: Vec<Record>,
        validate_only: bool,
        response: Response,
    ) -> Result<Outcome, ApiError> {
        if records.len() > RECORDS_PER_REQUEST_MAX {
            return Err(too_large());
        }
        if validate_only {
            records.clear();
        }
        Ok(Outcome { records, response })
    }

    fn alter_resource(
        &self,
        caller: &Caller<'_>,
        resource: &Resource,
        changes: Changes<'_>,
    ) -> Result<Vec<Record>, ApiError> {
        let name = resource.name.as_str();
        let invalid = |text: &'static str| ApiError::new(ErrorCode::InvalidRequest, text);
        let allowed = |resource_type, name: &str, code| {
            let may = (caller.allows)(AclOperation::AlterConfigs, resource_type, name);
            if may {
                Ok(())
            } else {
                Err(ApiError::new(code, "The request needs the operation ALTER_CONFIGS on this resource."))
            }
        };
        let none = ConfigMap::new();
        let existing = self.state().config(resource).unwrap_or(&none);
        let layers = &self.active.layers;
        let cluster = (ResourceType::Cluster, "kafka-cluster", ErrorCode::ClusterAuthorizationFailed);
        let writes = match resource.kind {
            ResourceKind::TOPIC => {
                allowed(ResourceType::Topic, name, ErrorCode::TopicAuthorizationFailed)?;
                if name.is_empty() {
                    return Err(invalid("Default topic resources are not allowed."));
                }
                if let Some(reason) = name_error(name) {
                    let text = format!("Topic name is invalid: {reason}");
                    return Err(ApiError::new(ErrorCode::InvalidTopicException, text));
                }
                let writes = alter::alter_topic(layers, existing, changes)?;
                if self.state().topic_named(name).is_none() {
                    let text = format!("The topic '{name}' does not exist.");
                    return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, text));
                }
                let policies = &self.settings.file.policies;
                if policies.on_alter {
                    let set = writes.iter().filter_map(|(key, value)| Some((&**key, value.as_deref()?)));
                    let configs: Vec<(&str, &str)> = set.collect();
                    let checked =
                        policies.check(name, TopicSpec { configs: &configs, ..TopicSpec::default() });
                    checked.map_err(|why| ApiError::new(ErrorCode::PolicyViolation, why))?;
                }
                writes
            }
            ResourceKind::BROKER => {
                allowed(cluster.0, cluster.1, cluster.2)?;
                let writes = self.alter_broker(caller, name, existing, changes)?;
                self.check_cordoned(caller, existing, &writes)?;
                writes
            }
            ResourceKind::CLIENT_METRICS => {
                allowed(cluster.0, cluster.1, cluster.2)?;
                alter::alter_client_metrics(name, existing, changes)?
            }
            ResourceKind::GROUP => {
                allowed(ResourceType::Group, name, ErrorCode::GroupAuthorizationFailed)?;
                alter::alter_group(layers, name, existing, changes)?
            }
            ResourceKind::BROKER_LOGGER => {
                return Err(invalid("Unexpected resource type BROKER_LOGGER."));
            }
            ResourceKind(other) => {
                let text = format!("Unknown resource type {other}.");
                return Err(ApiError::new(ErrorCode::UnsupportedVersion, text));
            }
        };
        let mut records: Vec<Record> = (writes.into_iter())
            .map(|(key, value)| Record::Config { resource: resource.clone(), key, value })
            .collect();
        records.extend(self.maybe_clear_elr(resource, &records));
        Ok(records)
    }

    fn alter_broker(
        &self,
        caller: &Caller<'_>,
        name: &str,
        existing: &ConfigMap,
        changes: Changes<'_>,
    ) -> Result<Writes, ApiError> {
        let invalid = |text: &'static str| ApiError::new(ErrorCode::InvalidRequest, text);
        let file = &self.settings.file;
        let layers = &self.active.layers;
        let elr = self.state().features.elr_enabled();
        // A request that no broker has validated is validated against this node's static config.
        // `cordoned.log.dirs` has its own check.
        let is_validated = caller.is_forwarded
            || matches!(changes, Changes::Incremental([only]) if only.key == CORDONED && !name.is_empty());
        let alter = |scope, has_file: bool| match has_file || !is_validated {
            true => alter::alter_broker(file, layers, elr, scope, existing, changes),
            false => alter::alter_other_broker(elr, scope, existing, changes),
        };
        if name.is_empty() {
            return Ok(alter(Scope::Cluster, file.node.is_broker)?);
        }
        let id: i32 =
            name.parse().map_err(|_| invalid("Unable to parse broker name as a base 10 number."))?;
        if id < 0 {
            return Err(invalid("Invalid negative broker ID."));
        }
        // Check the id first. Each change validates a broker's whole config, and a client can send thousands
        // of ids or spellings of one id.
        let node = BrokerId(id);
        let is_known = self.active.broker(node).is_some() || self.settings.voters.contains(&node);
        if !is_known || id.to_string() != name {
            return Err(ApiError::new(
                ErrorCode::BrokerIdNotRegistered,
                format!("No node with id {name} found."),
            ));
        }
        Ok(alter(Scope::Broker, node == self.settings.node)?)
    }

    /// Only a broker knows its log dirs, so a direct request to the controller may only uncordon dirs
    /// (KIP-1066).
    fn check_cordoned(
        &self,
        caller: &Caller<'_>,
        existing: &ConfigMap,
        writes: &Writes,
    ) -> Result<(), ApiError> {
        let Some((key, value)) = writes.iter().find(|(key, _)| key == CORDONED) else {
            return Ok(());
        };
        let dirs = |text: Option<&String>| BTreeSet::from_iter(split_list(text.map_or("", String::as_str)));
        let text = if !self.level().has_cordoned_log_dirs() {
            "The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= 4.3-IV0"
        } else if !caller.is_forwarded && !dirs(value.as_ref()).is_subset(&dirs(existing.get(key))) {
            "When updating cordoned.log.dirs via controllers,  the new value must be a subset of the current configuration value."
        } else {
            return Ok(());
        };
        Err(ApiError::new(ErrorCode::InvalidConfig, text))
    }

    /// Returns the ClearElrRecord that must follow a change of `min.insync.replicas`.
    pub(super) fn maybe_clear_elr(&self, resource: &Resource, records: &[Record]) -> Option<Record> {
        let touched =
            records.iter().any(|r| matches!(r, Record::Config { key, .. } if key == MIN_INSYNC_REPLICAS));
        let topic = match resource.kind {
            ResourceKind::TOPIC => resource.name.clone(),
            ResourceKind::BROKER if resource.name.is_empty() => String::new(),
            _ => return None,
        };
        (touched && self.state().features.elr_enabled()).then_some(Record::ClearElr { topic })
    }

    /// Returns the topic's override of `key`, or else the broker config of the same name.
    pub(super) fn topic_value<T>(
        &self,
        topic: &str,
        key: &str,
        parse: impl FnOnce(&str) -> Option<T>,
        of_broker: impl FnOnce(&Arc<Layers>) -> T,
    ) -> T {
        let own =
            self.state().topic_config(topic).and_then(|c| c.get(key)).and_then(|text| parse(text.trim()));
        own.unwrap_or_else(|| of_broker(&self.active.layers))
    }
}

/// Rejects an oversized request up front, since each changed resource needs at least one record.
fn check_count(resources: usize) -> Result<(), ApiError> {
    if resources > RECORDS_PER_REQUEST_MAX { Err(too_large()) } else { Ok(()) }
}

fn resource(kind: i8, name: &str) -> Resource {
    Resource { kind: ResourceKind(kind), name: name.to_owned() }
}

fn repeated<'a>(all: impl Iterator<Item = (i8, &'a str)>) -> BTreeSet<Resource> {
    let mut seen = BTreeSet::new();
    all.map(|(kind, name)| resource(kind, name)).filter(|r| !seen.insert(r.clone())).collect()
}
