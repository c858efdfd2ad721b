//! Large requests that the shard checks and forwards to the controller, and whose responses it relays.

use metadata::records::ResourceKind;
use protocol::client::metadata::MetadataRequest;
use protocol::client::{
    alter_client_quotas, alter_configs, alter_partition_reassignments as reassignments,
    alter_user_scram_credentials as scram, create_acls, create_partitions, create_topics, delete_acls,
    delete_topics, elect_leaders, incremental_alter_configs, list_partition_reassignments as listed,
};
use protocol::{ApiKey, ErrorCode, Reader, Request};

use super::descriptions::{ANY, metadata_of};
use crate::cluster::{self, Topic, each_partition};
use crate::host::{FIRST_CONNECTION, Host};

pub fn run(host: &mut Host) {
    topics(host);
    automatic_creation(host);
    partitions(host);
    configs(host);
    security(host);
}

/// The client must get the controller's `response`.
fn measure<Q>(host: &mut Host, name: &'static str, request: &Q, response: &Q::Response<'static>)
where
    Q: Request<'static, Response<'static>: PartialEq>,
{
    let relayed = host.measure(name, |host| {
        let sent = host.send(FIRST_CONNECTION, request);
        host.respond_as_controller(Q::KEY, response);
        host.receive(sent)
    });
    assert!(relayed == *response, "{name}");
}

/// One row for each of the topics that a tool changes at once.
fn each_topic<T>(host: &Host, row: impl FnMut(Topic) -> T) -> Vec<T> {
    host.size.topics().take(host.size.of(2_000)).map(row).collect()
}

fn each_local_topic<T>(host: &Host, row: impl FnMut(Topic) -> T) -> Vec<T> {
    host.size.local_topics().map(row).collect()
}

fn each_user<T>(host: &Host, row: impl FnMut(String) -> T) -> Vec<T> {
    (0..host.size.users_count()).map(|user| format!("user-{user}")).map(row).collect()
}

fn topics(host: &mut Host) {
    let topics = each_topic(host, |topic| create_topics::CreatableTopic {
        name: topic.name(),
        num_partitions: 4,
        replication_factor: 3,
        configs: vec![create_topics::CreatableTopicConfig {
            name: "retention.ms".into(),
            value: Some("1".into()),
        }],
        ..Default::default()
    });
    let request = create_topics::CreateTopicsRequest { topics, ..Default::default() };
    let topics = each_topic(host, |topic| create_topics::CreatableTopicResult {
        name: topic.name(),
        ..Default::default()
    });
    let response = create_topics::CreateTopicsResponse { topics, ..Default::default() };
    measure(host, "forwarded_creation_of_topics", &request, &response);

    let topics = each_topic(host, |topic| delete_topics::DeleteTopicState {
        name: Some(topic.name()),
        ..Default::default()
    });
    let request = delete_topics::DeleteTopicsRequest { topics, ..Default::default() };
    measure(host, "forwarded_deletion_of_topics", &request, &Default::default());

    let topics = each_topic(host, |topic| create_partitions::CreatePartitionsTopic {
        name: topic.name(),
        count: 8,
        assignments: None,
    });
    let request = create_partitions::CreatePartitionsRequest { topics, ..Default::default() };
    measure(host, "forwarded_creation_of_partitions", &request, &Default::default());
}

/// The shard itself asks the controller, for a client whose Metadata request names unknown topics.
fn automatic_creation(host: &mut Host) {
    let count = host.size.of(2_000);
    let unknown = cluster::topics(300_000..300_000 + count);
    let request = MetadataRequest { allow_auto_topic_creation: true, ..metadata_of(unknown) };
    let requested_count = host.measure("unknown_topics_are_created_automatically", |host| {
        let sent = host.send(FIRST_CONNECTION, &request);
        host.receive_with(ErrorCode::UnknownTopicOrPartition.code(), sent);
        let mut requested_count = 0;
        while let Some((_, request)) = host.io.controller_requests.first() {
            let request =
                create_topics::CreateTopicsRequest::decode(&mut Reader::new(&request.body), request.version);
            let topics = request.expect("the request can be decoded").topics.into_iter().map(|topic| {
                create_topics::CreatableTopicResult {
                    name: topic.name.into_owned().into(),
                    ..Default::default()
                }
            });
            let response =
                create_topics::CreateTopicsResponse { topics: topics.collect(), ..Default::default() };
            requested_count += response.topics.len();
            host.respond_as_controller(ApiKey::CreateTopics, &response);
        }
        requested_count
    });
    assert_eq!(requested_count, count);
}

fn partitions(host: &mut Host) {
    let topics = each_local_topic(host, |topic| reassignments::ReassignableTopic {
        name: topic.name(),
        partitions: each_partition(|partition_index| reassignments::ReassignablePartition {
            partition_index,
            replicas: Some(vec![3, 2, 1]),
        }),
    });
    let request = reassignments::AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    measure(host, "forwarded_reassignment", &request, &Default::default());

    let topics = each_local_topic(host, |topic| listed::ListPartitionReassignmentsTopics {
        name: topic.name(),
        partition_indexes: each_partition(|index| index),
    });
    let request = listed::ListPartitionReassignmentsRequest { topics: Some(topics), ..Default::default() };
    measure(host, "forwarded_listing_of_reassignments", &request, &Default::default());

    let topics = each_local_topic(host, |topic| elect_leaders::TopicPartitions {
        topic: topic.name(),
        partitions: each_partition(|index| index),
    });
    let request = elect_leaders::ElectLeadersRequest { topic_partitions: Some(topics), ..Default::default() };
    measure(host, "forwarded_election", &request, &Default::default());
}

fn configs(host: &mut Host) {
    let resource_type = ResourceKind::TOPIC.0;
    let resources = each_topic(host, |topic| alter_configs::AlterConfigsResource {
        resource_type,
        resource_name: topic.name(),
        configs: vec![alter_configs::AlterableConfig {
            name: "retention.ms".into(),
            value: Some("1".into()),
        }],
    });
    let request = alter_configs::AlterConfigsRequest { resources, validate_only: false };
    let responses = each_topic(host, |topic| alter_configs::AlterConfigsResourceResponse {
        resource_type,
        resource_name: topic.name(),
        error_code: 0,
        error_message: None,
    });
    let response = alter_configs::AlterConfigsResponse { responses, ..Default::default() };
    measure(host, "forwarded_replacement_of_configs", &request, &response);

    let resources = each_topic(host, |topic| incremental_alter_configs::AlterConfigsResource {
        resource_type,
        resource_name: topic.name(),
        configs: vec![incremental_alter_configs::AlterableConfig {
            name: "retention.ms".into(),
            config_operation: 0,
            value: Some("1".into()),
        }],
    });
    let request =
        incremental_alter_configs::IncrementalAlterConfigsRequest { resources, validate_only: false };
    let responses = each_topic(host, |topic| incremental_alter_configs::AlterConfigsResourceResponse {
        resource_type,
        resource_name: topic.name(),
        error_code: 0,
        error_message: None,
    });
    let response =
        incremental_alter_configs::IncrementalAlterConfigsResponse { responses, ..Default::default() };
    measure(host, "forwarded_change_of_configs", &request, &response);
}

fn security(host: &mut Host) {
    let creations = each_user(host, |user| create_acls::AclCreation {
        resource_type: 2,
        resource_name: "orders".into(),
        resource_pattern_type: 3,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    });
    measure(
        host,
        "forwarded_creation_of_acls",
        &create_acls::CreateAclsRequest { creations },
        &Default::default(),
    );

    let filters = each_user(host, |user| delete_acls::DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: Some(format!("User:{user}").into()),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    });
    measure(
        host,
        "forwarded_deletion_of_acls",
        &delete_acls::DeleteAclsRequest { filters },
        &Default::default(),
    );

    let entries = each_user(host, |user| alter_client_quotas::RequestEntryData {
        entity: vec![alter_client_quotas::EntityData {
            entity_type: "user".into(),
            entity_name: Some(user.into()),
        }],
        ops: vec![alter_client_quotas::OpData {
            key: "producer_byte_rate".into(),
            value: 1e6,
            remove: false,
        }],
    });
    let request = alter_client_quotas::AlterClientQuotasRequest { entries, validate_only: false };
    measure(host, "forwarded_change_of_quotas", &request, &Default::default());

    let upsertions = each_user(host, |user| scram::ScramCredentialUpsertion {
        name: user.into(),
        mechanism: 1,
        iterations: 4_096,
        salt: vec![1; 16].into(),
        salted_password: vec![2; 32].into(),
    });
    let request = scram::AlterUserScramCredentialsRequest { upsertions, deletions: Vec::new() };
    measure(host, "forwarded_change_of_scram_users", &request, &Default::default());
}
