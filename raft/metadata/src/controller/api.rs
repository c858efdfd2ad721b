//! The controller's requests, responses and request context.
//!
//! Requests are borrowed protocol messages. Responses are owned, because they wait for a commit. The caller
//! handles API versions, except where the version changes a request's meaning.

use super::{ApiError, Outcome, Turn};
use crate::access::are_known;
use protocol::client as wire;
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ApiKey, ErrorCode, Message, Reader};
use std::borrow::Cow;

/// The context of a request.
pub struct Caller<'a> {
    /// The version of the request.
    pub version: i16,
    /// `Type:name`.
    pub principal: &'a str,
    pub client_id: &'a str,
    /// The minimum throttle time of the response.
    pub throttle_ms: i32,
    /// Whether the request comes from this controller's own node.
    pub is_own: bool,
    /// Whether a broker has validated and forwarded the request.
    pub is_forwarded: bool,
    /// Whether the client authenticated by a means other than a delegation token.
    pub may_request_tokens: bool,
    /// Whether the caller is authorized for an operation on the named resource.
    pub allows: &'a dyn Fn(AclOperation, ResourceType, &str) -> bool,
}

impl Caller<'_> {
    /// Whether the caller is authorized for an operation on the cluster resource.
    pub(super) fn allows_cluster(&self, operation: AclOperation) -> bool {
        (self.allows)(operation, ResourceType::Cluster, "kafka-cluster")
    }
}

macro_rules! apis {
    ($($name:ident: $module:ident $request:ident $(<$rl:lifetime>)?, $response:ident $(<$pl:lifetime>)?, $operation:expr;)*) => {
        /// One request to the controller.
        #[derive(Clone, Copy, Debug)]
        pub enum Request<'a> {
            $(
                #[doc = concat!("`", stringify!($request), "`.")]
                $name(&'a wire::$module::$request $(<$rl>)?),
            )*
        }

        /// The response to one request.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Response {
            $(
                #[doc = concat!("`", stringify!($response), "`.")]
                $name(wire::$module::$response $(<$pl>)?),
            )*
        }

        impl Request<'_> {
            /// Decodes a body and passes the request to the callback. Returns false for another API, a
            /// malformed body, or a request on which Kafka closes the connection.
            pub fn decode(key: ApiKey, version: i16, body: &[u8], on_request: impl FnOnce(Request<'_>)) -> bool {
                let mut reader = Reader::new(body);
                match key {
                    $(ApiKey::$name => match wire::$module::$request::decode(&mut reader, version) {
                        Ok(request) if Request::$name(&request).is_known() => {
                            on_request(Request::$name(&request));
                            true
                        }
                        _ => false,
                    },)*
                    _ => false,
                }
            }

            pub(super) fn key(&self) -> ApiKey {
                match self {
                    $(Self::$name(_) => ApiKey::$name,)*
                }
            }

            /// Returns the cluster operation without which the request fails with
            /// CLUSTER_AUTHORIZATION_FAILED.
            fn needs(&self) -> Option<AclOperation> {
                match self {
                    $(Self::$name(_) => $operation,)*
                }
            }
        }

        impl Response {
            pub fn set_throttle_time_ms(&mut self, ms: i32) {
                match self {
                    $(Self::$name(response) => response.set_throttle_time_ms(ms),)*
                }
            }

            #[must_use]
            pub fn key(&self) -> ApiKey {
                match self {
                    $(Self::$name(_) => ApiKey::$name,)*
                }
            }

            /// Visits every error code in the response.
            pub fn each_error_code(&self, visit: &mut dyn FnMut(i16)) {
                match self {
                    $(Self::$name(response) => response.each_error_code(visit),)*
                }
            }

            /// Appends the response's body in version `version` of its API.
            ///
            /// # Errors
            /// The version does not exist, or cannot hold the response.
            pub fn encode(&self, out: &mut Vec<u8>, version: i16) -> Result<(), protocol::EncodeError> {
                match self {
                    // Version 0 has only per-partition error codes.
                    Self::ElectLeaders(r) if version == 0 && r.error_code != 0 => {
                        let response = wire::elect_leaders::ElectLeadersResponse { error_code: 0, ..r.clone() };
                        response.encode(out, version)
                    }
                    $(Self::$name(response) => response.encode(out, version),)*
                }
            }
        }
    };
}

const ACTION: Option<AclOperation> = Some(AclOperation::ClusterAction);
const ALTER: Option<AclOperation> = Some(AclOperation::Alter);
const ALTER_CONFIGS: Option<AclOperation> = Some(AclOperation::AlterConfigs);
const DESCRIBE: Option<AclOperation> = Some(AclOperation::Describe);

apis! {
    BrokerRegistration: broker_registration BrokerRegistrationRequest<'a>, BrokerRegistrationResponse, ACTION;
    BrokerHeartbeat: broker_heartbeat BrokerHeartbeatRequest, BrokerHeartbeatResponse, ACTION;
    UnregisterBroker: unregister_broker UnregisterBrokerRequest, UnregisterBrokerResponse<'static>, ALTER;
    ControllerRegistration: controller_registration ControllerRegistrationRequest<'a>, ControllerRegistrationResponse<'static>, ACTION;
    UnregisterController: unregister_controller UnregisterControllerRequest, UnregisterControllerResponse<'static>, ALTER;
    CreateTopics: create_topics CreateTopicsRequest<'a>, CreateTopicsResponse<'static>, None;
    DeleteTopics: delete_topics DeleteTopicsRequest<'a>, DeleteTopicsResponse<'static>, None;
    CreatePartitions: create_partitions CreatePartitionsRequest<'a>, CreatePartitionsResponse<'static>, None;
    AlterPartition: alter_partition AlterPartitionRequest, AlterPartitionResponse, ACTION;
    AlterPartitionReassignments: alter_partition_reassignments AlterPartitionReassignmentsRequest<'a>, AlterPartitionReassignmentsResponse<'static>, ALTER;
    ListPartitionReassignments: list_partition_reassignments ListPartitionReassignmentsRequest<'a>, ListPartitionReassignmentsResponse<'static>, DESCRIBE;
    AssignReplicasToDirs: assign_replicas_to_dirs AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, ACTION;
    ElectLeaders: elect_leaders ElectLeadersRequest<'a>, ElectLeadersResponse<'static>, ALTER;
    AllocateProducerIds: allocate_producer_ids AllocateProducerIdsRequest, AllocateProducerIdsResponse, ACTION;
    IncrementalAlterConfigs: incremental_alter_configs IncrementalAlterConfigsRequest<'a>, IncrementalAlterConfigsResponse<'static>, None;
    AlterConfigs: alter_configs AlterConfigsRequest<'a>, AlterConfigsResponse<'static>, None;
    UpdateFeatures: update_features UpdateFeaturesRequest<'a>, UpdateFeaturesResponse<'static>, ALTER;
    AlterClientQuotas: alter_client_quotas AlterClientQuotasRequest<'a>, AlterClientQuotasResponse<'static>, ALTER_CONFIGS;
    CreateAcls: create_acls CreateAclsRequest<'a>, CreateAclsResponse<'static>, ALTER;
    DeleteAcls: delete_acls DeleteAclsRequest<'a>, DeleteAclsResponse<'static>, ALTER;
    AlterUserScramCredentials: alter_user_scram_credentials AlterUserScramCredentialsRequest<'a>, AlterUserScramCredentialsResponse<'static>, ALTER;
    CreateDelegationToken: create_delegation_token CreateDelegationTokenRequest<'a>, CreateDelegationTokenResponse<'static>, None;
    RenewDelegationToken: renew_delegation_token RenewDelegationTokenRequest<'a>, RenewDelegationTokenResponse, None;
    ExpireDelegationToken: expire_delegation_token ExpireDelegationTokenRequest<'a>, ExpireDelegationTokenResponse, None;
}

impl Turn<'_> {
    /// Authorizes and dispatches a request.
    pub(super) fn request(&mut self, caller: &Caller<'_>, request: Request<'_>) -> Outcome {
        if let Some(operation) = request.needs()
            && !caller.allows_cluster(operation)
        {
            let text = format!("The request needs the operation {} on the cluster.", operation.name());
            return Outcome::read(
                request.error_response(&ApiError::new(ErrorCode::ClusterAuthorizationFailed, text)),
            );
        }
        // The co-located broker sends its requests in-process. A remote client that used its id could block
        // its registration, fence it or shut it down.
        if request.sender_id() == Some(self.settings.node.0) && !caller.is_own {
            return Outcome::read(
                request.error_response(&ApiError::bare(ErrorCode::ClusterAuthorizationFailed)),
            );
        }
        let done = match request {
            Request::BrokerRegistration(r) => self.register_broker(r),
            Request::BrokerHeartbeat(r) => self.broker_heartbeat(r),
            Request::UnregisterBroker(r) => self.unregister_broker(r),
            Request::ControllerRegistration(r) => self.register_controller(r),
            Request::UnregisterController(r) => self.unregister_controller(r),
            Request::CreateTopics(r) => self.create_topics(caller, r),
            Request::DeleteTopics(r) => self.delete_topics(caller, r),
            Request::CreatePartitions(r) => self.create_partitions(caller, r),
            Request::AlterPartition(r) => self.alter_partition(caller, r),
            Request::AlterPartitionReassignments(r) => self.alter_reassignments(r),
            Request::ListPartitionReassignments(r) => self.list_reassignments(r),
            Request::AssignReplicasToDirs(r) => self.assign_replicas(r),
            Request::ElectLeaders(r) => self.elect_leaders(r),
            Request::AllocateProducerIds(r) => self.allocate_producer_ids(r),
            Request::IncrementalAlterConfigs(r) => self.incremental_alter_configs(caller, r),
            Request::AlterConfigs(r) => self.alter_configs(caller, r),
            Request::UpdateFeatures(r) => self.update_features(caller, r),
            Request::AlterClientQuotas(r) => self.alter_client_quotas(r),
            Request::CreateAcls(r) => self.create_acls(r),
            Request::DeleteAcls(r) => self.delete_acls(r),
            Request::AlterUserScramCredentials(r) => self.alter_scram(r),
            Request::CreateDelegationToken(r) => Ok(self.create_token(caller, r)),
            Request::RenewDelegationToken(r) => Ok(self.renew_token(caller, r)),
            Request::ExpireDelegationToken(r) => Ok(self.expire_token(caller, r)),
        };
        let mut outcome = done.unwrap_or_else(|error| Outcome::read(request.error_response(&error)));
        outcome.response.set_throttle_time_ms(self.throttle_ms.max(caller.throttle_ms));
        outcome
    }
}

impl Request<'_> {
    /// Whether Kafka's request parser accepts the request.
    fn is_known(&self) -> bool {
        match self {
            Self::CreateAcls(r) => r.creations.iter().all(|c| {
                are_known([c.resource_type, c.resource_pattern_type, c.operation, c.permission_type])
            }),
            Self::DeleteAcls(r) => r.filters.iter().all(|f| {
                are_known([f.resource_type_filter, f.pattern_type_filter, f.operation, f.permission_type])
            }),
            _ => true,
        }
    }

    /// Returns the node id that an inter-node request claims as its sender.
    fn sender_id(&self) -> Option<i32> {
        match self {
            Self::BrokerRegistration(r) => Some(r.broker_id),
            Self::BrokerHeartbeat(r) => Some(r.broker_id),
            Self::AlterPartition(r) => Some(r.broker_id),
            Self::AssignReplicasToDirs(r) => Some(r.broker_id),
            Self::AllocateProducerIds(r) => Some(r.broker_id),
            Self::ControllerRegistration(r) => Some(r.controller_id),
            _ => None,
        }
    }

    /// Builds a response that fails the whole request, as Kafka's `getErrorResponse` does.
    #[must_use]
    pub fn error_response(&self, error: &ApiError) -> Response {
        let error_code = error.code.code();
        let error_message = message(error);
        match self {
            Self::BrokerRegistration(_) => {
                Response::BrokerRegistration(wire::broker_registration::BrokerRegistrationResponse {
                    error_code,
                    ..Default::default()
                })
            }
            Self::BrokerHeartbeat(_) => {
                Response::BrokerHeartbeat(wire::broker_heartbeat::BrokerHeartbeatResponse {
                    error_code,
                    ..Default::default()
                })
            }
            Self::UnregisterBroker(_) => {
                Response::UnregisterBroker(wire::unregister_broker::UnregisterBrokerResponse {
                    error_code,
                    error_message,
                    ..Default::default()
                })
            }
            Self::ControllerRegistration(_) => Response::ControllerRegistration(
                wire::controller_registration::ControllerRegistrationResponse {
                    error_code,
                    error_message,
                    ..Default::default()
                },
            ),
            Self::UnregisterController(_) => {
                Response::UnregisterController(wire::unregister_controller::UnregisterControllerResponse {
                    error_code,
                    error_message,
                    ..Default::default()
                })
            }
            Self::CreateTopics(r) => Response::CreateTopics(wire::create_topics::CreateTopicsResponse {
                topics: (r.topics.iter())
                    .map(|t| wire::create_topics::CreatableTopicResult {
                        name: own(&t.name),
                        error_code,
                        error_message: error_message.clone(),
                        ..Default::default()
                    })
                    .collect(),
                ..Default::default()
            }),
            Self::DeleteTopics(r) => {
                let named = r.topic_names.iter().map(|name| (Some(name), protocol::Uuid::ZERO));
                let either = r.topics.iter().map(|t| (t.name.as_ref(), t.topic_id));
                Response::DeleteTopics(wire::delete_topics::DeleteTopicsResponse {
                    responses: (named.chain(either))
                        .map(|(name, topic_id)| wire::delete_topics::DeletableTopicResult {
                            name: name.map(|n| own(n)),
                            topic_id,
                            error_code,
                            ..Default::default()
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::CreatePartitions(r) => {
                Response::CreatePartitions(wire::create_partitions::CreatePartitionsResponse {
                    results: (r.topics.iter())
                        .map(|t| wire::create_partitions::CreatePartitionsTopicResult {
                            name: own(&t.name),
                            error_code,
                            error_message: error_message.clone(),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::AlterPartition(_) => {
                Response::AlterPartition(wire::alter_partition::AlterPartitionResponse {
                    error_code,
                    ..Default::default()
                })
            }
            Self::AlterPartitionReassignments(r) => {
                use wire::alter_partition_reassignments as m;
                Response::AlterPartitionReassignments(m::AlterPartitionReassignmentsResponse {
                    error_code,
                    error_message: error_message.clone(),
                    responses: (r.topics.iter())
                        .map(|t| m::ReassignableTopicResponse {
                            name: own(&t.name),
                            partitions: (t.partitions.iter())
                                .map(|p| m::ReassignablePartitionResponse {
                                    partition_index: p.partition_index,
                                    error_code,
                                    error_message: error_message.clone(),
                                })
                                .collect(),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::ListPartitionReassignments(_) => Response::ListPartitionReassignments(
                wire::list_partition_reassignments::ListPartitionReassignmentsResponse {
                    error_code,
                    error_message,
                    ..Default::default()
                },
            ),
            Self::AssignReplicasToDirs(_) => {
                Response::AssignReplicasToDirs(wire::assign_replicas_to_dirs::AssignReplicasToDirsResponse {
                    error_code,
                    ..Default::default()
                })
            }
            Self::ElectLeaders(r) => {
                use wire::elect_leaders as m;
                Response::ElectLeaders(m::ElectLeadersResponse {
                    error_code,
                    replica_election_results: (r.topic_partitions.iter().flatten())
                        .map(|t| m::ReplicaElectionResult {
                            topic: own(&t.topic),
                            partition_result: (t.partitions.iter())
                                .map(|p| m::PartitionResult {
                                    partition_id: *p,
                                    error_code,
                                    error_message: error_message.clone(),
                                })
                                .collect(),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::AllocateProducerIds(_) => {
                Response::AllocateProducerIds(wire::allocate_producer_ids::AllocateProducerIdsResponse {
                    error_code,
                    ..Default::default()
                })
            }
            Self::IncrementalAlterConfigs(r) => {
                use wire::incremental_alter_configs as m;
                Response::IncrementalAlterConfigs(m::IncrementalAlterConfigsResponse {
                    responses: (r.resources.iter())
                        .map(|resource| m::AlterConfigsResourceResponse {
                            error_code,
                            error_message: error_message.clone(),
                            resource_type: resource.resource_type,
                            resource_name: own(&resource.resource_name),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::AlterConfigs(r) => {
                use wire::alter_configs as m;
                Response::AlterConfigs(m::AlterConfigsResponse {
                    responses: (r.resources.iter())
                        .map(|resource| m::AlterConfigsResourceResponse {
                            error_code,
                            error_message: error_message.clone(),
                            resource_type: resource.resource_type,
                            resource_name: own(&resource.resource_name),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::UpdateFeatures(_) => {
                Response::UpdateFeatures(wire::update_features::UpdateFeaturesResponse {
                    error_code,
                    error_message,
                    ..Default::default()
                })
            }
            Self::AlterClientQuotas(r) => {
                use wire::alter_client_quotas as m;
                Response::AlterClientQuotas(m::AlterClientQuotasResponse {
                    entries: (r.entries.iter())
                        .map(|e| m::ResponseEntryData {
                            error_code,
                            error_message: error_message.clone(),
                            entity: e.entity.iter().map(|part| part.clone().into_owned()).collect(),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
            Self::CreateDelegationToken(_) => Response::CreateDelegationToken(failed_creation(error)),
            Self::RenewDelegationToken(_) => {
                Response::RenewDelegationToken(wire::renew_delegation_token::RenewDelegationTokenResponse {
                    error_code,
                    ..Default::default()
                })
            }
            Self::ExpireDelegationToken(_) => Response::ExpireDelegationToken(
                wire::expire_delegation_token::ExpireDelegationTokenResponse {
                    error_code,
                    ..Default::default()
                },
            ),
            Self::CreateAcls(r) => {
                use wire::create_acls as m;
                let entry = m::AclCreationResult { error_code, error_message };
                let results = vec![entry; r.creations.len()];
                Response::CreateAcls(m::CreateAclsResponse { results, ..Default::default() })
            }
            Self::DeleteAcls(r) => {
                use wire::delete_acls as m;
                let entry = m::DeleteAclsFilterResult { error_code, error_message, ..Default::default() };
                let filter_results = vec![entry; r.filters.len()];
                Response::DeleteAcls(m::DeleteAclsResponse { filter_results, ..Default::default() })
            }
            Self::AlterUserScramCredentials(r) => {
                use wire::alter_user_scram_credentials as m;
                let users = r.deletions.iter().map(|d| &*d.name).chain(r.upsertions.iter().map(|u| &*u.name));
                let users: std::collections::BTreeSet<&str> = users.collect();
                Response::AlterUserScramCredentials(m::AlterUserScramCredentialsResponse {
                    results: (users.into_iter())
                        .map(|user| m::AlterUserScramCredentialsResult {
                            user: own(user),
                            error_code,
                            error_message: error_message.clone(),
                        })
                        .collect(),
                    ..Default::default()
                })
            }
        }
    }
}

impl Response {
    /// Turns a pending response into an error response when its records cannot be confirmed as committed.
    pub(super) fn fail(&mut self, error: &ApiError) {
        let code = error.code.code();
        let text = message(error);
        match self {
            Self::BrokerRegistration(r) => {
                *r = wire::broker_registration::BrokerRegistrationResponse {
                    error_code: code,
                    ..Default::default()
                };
            }
            Self::BrokerHeartbeat(r) => {
                *r = wire::broker_heartbeat::BrokerHeartbeatResponse {
                    error_code: code,
                    ..Default::default()
                };
            }
            Self::UnregisterBroker(r) => (r.error_code, r.error_message) = (code, text),
            Self::ControllerRegistration(r) => (r.error_code, r.error_message) = (code, text),
            Self::UnregisterController(r) => (r.error_code, r.error_message) = (code, text),
            Self::CreateTopics(r) => {
                for topic in &mut r.topics {
                    *topic = wire::create_topics::CreatableTopicResult {
                        name: std::mem::take(&mut topic.name),
                        error_code: code,
                        error_message: text.clone(),
                        ..Default::default()
                    };
                }
            }
            Self::DeleteTopics(r) => {
                for topic in &mut r.responses {
                    topic.error_code = code;
                    topic.error_message = None;
                }
            }
            Self::CreatePartitions(r) => {
                for topic in &mut r.results {
                    topic.error_code = code;
                    topic.error_message = text.clone();
                }
            }
            Self::AlterPartition(r) => {
                r.error_code = code;
                r.topics.clear();
            }
            Self::AlterPartitionReassignments(r) => {
                r.error_code = code;
                r.error_message = text.clone();
                for partition in r.responses.iter_mut().flat_map(|t| &mut t.partitions) {
                    partition.error_code = code;
                    partition.error_message = text.clone();
                }
            }
            Self::ListPartitionReassignments(r) => {
                r.error_code = code;
                r.error_message = text;
                r.topics.clear();
            }
            Self::AssignReplicasToDirs(r) => {
                r.error_code = code;
                r.directories.clear();
            }
            Self::ElectLeaders(r) => {
                r.error_code = code;
                for partition in r.replica_election_results.iter_mut().flat_map(|t| &mut t.partition_result) {
                    partition.error_code = code;
                    partition.error_message = text.clone();
                }
            }
            Self::AllocateProducerIds(r) => {
                *r = wire::allocate_producer_ids::AllocateProducerIdsResponse {
                    error_code: code,
                    ..Default::default()
                };
            }
            Self::IncrementalAlterConfigs(r) => {
                for resource in &mut r.responses {
                    resource.error_code = code;
                    resource.error_message = text.clone();
                }
            }
            Self::AlterConfigs(r) => {
                for resource in &mut r.responses {
                    resource.error_code = code;
                    resource.error_message = text.clone();
                }
            }
            Self::UpdateFeatures(r) => {
                r.error_code = code;
                r.error_message = text;
                r.results.clear();
            }
            Self::CreateDelegationToken(r) => *r = failed_creation(error),
            Self::RenewDelegationToken(r) => (r.error_code, r.expiry_timestamp_ms) = (code, 0),
            Self::ExpireDelegationToken(r) => (r.error_code, r.expiry_timestamp_ms) = (code, 0),
            Self::CreateAcls(r) => {
                for result in &mut r.results {
                    result.error_code = code;
                    result.error_message = text.clone();
                }
            }
            Self::DeleteAcls(r) => {
                for result in &mut r.filter_results {
                    result.error_code = code;
                    result.error_message = text.clone();
                    result.matching_acls.clear();
                }
            }
            Self::AlterUserScramCredentials(r) => {
                for result in &mut r.results {
                    result.error_code = code;
                    result.error_message = text.clone();
                }
            }
            Self::AlterClientQuotas(r) => {
                for entry in &mut r.entries {
                    entry.error_code = code;
                    entry.error_message = text.clone();
                }
            }
        }
    }
}

/// As in Kafka, the error response names no real principal.
fn failed_creation(
    error: &ApiError,
) -> wire::create_delegation_token::CreateDelegationTokenResponse<'static> {
    super::tokens::rejected_creation(&Default::default(), 1, "User:ANONYMOUS", error.code)
}

/// Returns the value for a response's `error_message` field.
pub(super) fn message(error: &ApiError) -> Option<Cow<'static, str>> {
    error.message.clone()
}

/// The size budget for the error messages of one response. A request entry of a few bytes can produce a
/// message with a long name in it. Once the budget is spent, entries get only an error code.
#[derive(Default)]
pub struct ErrorMessageBudget {
    size: usize,
}

/// The maximum total size of a response's error messages, in bytes.
const TEXTS_SIZE_MAX: usize = 1 << 20;

impl ErrorMessageBudget {
    /// Returns the next entry's error message, if it has one that fits the budget.
    pub fn of(&mut self, error: Option<&ApiError>) -> Option<Cow<'static, str>> {
        let text = error?.message.as_ref()?;
        if text.len() > (TEXTS_SIZE_MAX - self.size).min(i16::MAX as usize) {
            return None;
        }
        self.size += text.len();
        Some(text.clone())
    }
}

/// Copies a name so that it can outlive its request.
pub(super) fn own(text: &str) -> Cow<'static, str> {
    Cow::Owned(text.to_owned())
}
