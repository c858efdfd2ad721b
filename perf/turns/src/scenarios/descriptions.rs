//! Requests that a broker serves from its image and its settings.

use metadata::records::{Resource, ResourceKind};
use protocol::Uuid;
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::describe_acls::DescribeAclsRequest;
use protocol::client::describe_client_quotas::DescribeClientQuotasRequest;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::describe_delegation_token::DescribeDelegationTokenRequest;
use protocol::client::describe_topic_partitions::{DescribeTopicPartitionsRequest, TopicRequest};
use protocol::client::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use protocol::client::list_config_resources::ListConfigResourcesRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::client::push_telemetry::PushTelemetryRequest;
use protocol::client::sasl_authenticate::SaslAuthenticateRequest;
use protocol::client::sasl_handshake::SaslHandshakeRequest;

use super::offsets::group_ids;
use crate::cluster::{self, Topic};
use crate::host::{Host, PLAINTEXT, SASL};

const INTERNAL_TOPICS_COUNT: usize = 3;
/// The code that matches everything in an ACL filter.
pub const ANY: i8 = 1;

pub fn run(host: &mut Host) {
    topics(host);
    configs(host);
    cluster(host);
    security(host);
    telemetry(host);
}

pub fn metadata_of(topics: impl Iterator<Item = Topic>) -> MetadataRequest<'static> {
    let topics = topics.map(|topic| MetadataRequestTopic { name: Some(topic.name()), ..Default::default() });
    MetadataRequest { topics: Some(topics.collect()), ..Default::default() }
}

pub fn configs_of(topics: impl Iterator<Item = Topic>) -> DescribeConfigsRequest<'static> {
    let resources = topics.map(|topic| DescribeConfigsResource {
        resource_type: ResourceKind::TOPIC.0,
        resource_name: topic.name(),
        configuration_keys: None,
    });
    DescribeConfigsRequest { resources: resources.collect(), ..Default::default() }
}

fn topics(host: &mut Host) {
    let size = host.size;
    let request = MetadataRequest { topics: None, ..Default::default() };
    let response = host.measure_request("metadata_of_all_topics", &request);
    assert_eq!(response.topics.len(), size.topics().count() + INTERNAL_TOPICS_COUNT);

    // The longest inline request is somewhere in between.
    host.measure("metadata_of_named_topics", |host| {
        for count in [30, 100, 300, 1_000, 3_000].map(|count| size.of(count)) {
            assert_eq!(host.request(&metadata_of(size.topics().take(count))).topics.len(), count);
        }
    });

    host.measure("partitions_of_topics_are_described", |host| {
        for count in [0, 30, 100, 1_000].map(|count| size.of(count)) {
            let topics = size.topics().take(count).map(|topic| TopicRequest { name: topic.name() }).collect();
            let request = DescribeTopicPartitionsRequest { topics, ..Default::default() };
            assert!(!host.request(&request).topics.is_empty());
        }
    });
}

fn configs(host: &mut Host) {
    let size = host.size;
    host.measure("configs_of_many_topics", |host| {
        for count in [10, 30, 100, 1_000].map(|count| size.of(count)) {
            let response = host.request(&configs_of(size.topics().take(count)));
            assert_eq!(response.results.iter().filter(|result| !result.configs.is_empty()).count(), count);
        }
    });

    let resource = DescribeConfigsResource {
        resource_type: ResourceKind::BROKER.0,
        resource_name: "1".into(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: true,
    };
    assert!(host.measure_request("configs_of_the_broker", &request).results[0].configs.len() > 100);

    let request = ListConfigResourcesRequest { resource_types: vec![ResourceKind::TOPIC.0] };
    let response = host.measure_request("config_resources_are_listed", &request);
    assert_eq!(response.config_resources.len(), size.topics().count() + INTERNAL_TOPICS_COUNT);
}

fn cluster(host: &mut Host) {
    let request = ApiVersionsRequest {
        client_software_name: "turns".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    assert!(!host.measure_request("api_versions", &request).api_keys.is_empty());

    let request =
        DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
    assert_eq!(host.measure_request("cluster_is_described", &request).brokers.len(), 3);

    let request = FindCoordinatorRequest { coordinator_keys: group_ids(host.size), ..Default::default() };
    let response = host.measure_request("coordinators_of_all_groups_are_found", &request);
    assert_eq!(response.coordinators.len(), host.size.groups_count());
}

fn security(host: &mut Host) {
    let size = host.size;
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    assert!(host.measure_request("all_acls_are_described", &request).resources.len() > size.acls_count());

    let response = host.measure_request("all_quotas_are_described", &DescribeClientQuotasRequest::default());
    assert_eq!(response.entries.map(|entries| entries.len()), Some(size.users_count()));

    let request = DescribeUserScramCredentialsRequest { users: None };
    assert_eq!(
        host.measure_request("all_scram_users_are_described", &request).results.len(),
        size.users_count()
    );

    let conn = host.measure("client_logs_in", log_in);
    let request = DescribeDelegationTokenRequest { owners: None };
    let response = host.measure("all_tokens_are_described", |host| host.request_over(conn, &request));
    assert_eq!(response.tokens.len(), size.users_count());
}

pub fn log_in(host: &mut Host) -> broker::ConnId {
    let conn = host.connect(SASL);
    host.request_over(conn, &SaslHandshakeRequest { mechanism: "PLAIN".into() });
    host.request_over(conn, &SaslAuthenticateRequest { auth_bytes: b"\0alice\0secret"[..].into() });
    conn
}

fn telemetry(host: &mut Host) {
    let count = host.size.of(100);
    host.apply((0..count).flat_map(|number| {
        let resource =
            Resource { kind: ResourceKind::CLIENT_METRICS, name: format!("subscription-{number}") };
        let metrics = cluster::config(resource.clone(), "metrics", &format!("org.apache.kafka.{number}"));
        [metrics, cluster::config(resource, "match", "client_id=t.*")]
    }));
    host.measure("client_pushes_telemetry", |host| {
        let conn = host.connect(PLAINTEXT);
        let client_instance_id = Uuid([5; 16]);
        let found = host.request_over(conn, &GetTelemetrySubscriptionsRequest { client_instance_id });
        assert_eq!(found.requested_metrics.len(), count);
        let subscription_id = found.subscription_id;
        host.request_over(
            conn,
            &PushTelemetryRequest { client_instance_id, subscription_id, ..Default::default() },
        );
    });
}
