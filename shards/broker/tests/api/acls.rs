//! The authorizer on a whole node: start-up, ACL changes, forwarded principals and the audit log.

use metadata::access::Acl;
use protocol::client as wire;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use protocol::client::default_principal_data::DefaultPrincipalData;
use protocol::client::describe_acls::DescribeAclsRequest;
use protocol::client::envelope::EnvelopeRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::enums::AclOperation::{All, Alter, AlterConfigs, ClusterAction, Create, Describe, Read, Write};
use protocol::enums::ResourceType::{Cluster, Group, Topic};
use protocol::{Request, Uuid};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::acls::{ANYONE, AUTHORIZER, CLUSTER, allow, create, publish, restart_with};
use sim::rig::clients::{CONTROLLER, decode, encode};
use sim::rig::records::{feature, uuid};

const DENIED: &str = "authorization denied";

fn node(acls: &[Acl]) -> Rig {
    let mut rig = Rig::node(Shape::default());
    restart_with(&mut rig, acls);
    rig
}

fn shards(acls: &[Acl]) -> Rig {
    let mut rig = Rig::shards(&[AUTHORIZER]);
    for (name, id) in [("__consumer_offsets", 1), ("open", 2), ("secret", 3)] {
        rig.topic(name, id, 1);
    }
    publish(&mut rig, acls);
    rig
}

fn request_controller<'m, Q: Request<'m>>(rig: &mut Rig, version: i16, request: &Q) -> Q::Response<'static> {
    let conn = rig.connect(0, CONTROLLER);
    let sent = rig.send_body(conn, Q::KEY, version, &encode(version, request));
    let body = (0..1000).find_map(|_| {
        rig.pass(1);
        rig.body(sent)
    });
    decode(&body.unwrap_or_else(|| panic!("no response to {:?}", Q::KEY)), version)
}

fn all_acls() -> DescribeAclsRequest<'static> {
    DescribeAclsRequest {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    }
}

fn alter_config(
    resource_type: i8,
    key: &'static str,
    value: &'static str,
) -> IncrementalAlterConfigsRequest<'static> {
    let configs = vec![AlterableConfig { name: key.into(), config_operation: 0, value: Some(value.into()) }];
    let resources = vec![AlterConfigsResource { resource_type, resource_name: "1".into(), configs }];
    IncrementalAlterConfigsRequest { resources, validate_only: false }
}

#[test]
fn valid_acls_are_created_once_and_described() {
    let mut rig = node(&[allow(ANYONE, Alter, Cluster, CLUSTER)]);
    let from = |host: &str| Acl { host: host.to_owned(), ..allow("Group:x", Read, Topic, "t") };
    let acls = [
        from("name"),
        from("name"),
        from(""),
        from("10.0.0.0/33"),
        from("10.0.0.1/8"),
        allow("u", Read, Topic, "t"),
    ];
    for _ in 0..2 {
        assert_eq!(create(&mut rig, &acls), [0, 0, 42, 42, 0, 42]);
    }
    for response in [rig.request(3, &all_acls()), request_controller(&mut rig, 3, &all_acls())] {
        let counts: Vec<_> =
            response.resources.iter().map(|it| (&*it.resource_name, it.acls.len())).collect();
        assert_eq!((response.error_code, counts), (0, vec![("t", 2), (CLUSTER, 1)]));
    }
}

#[test]
fn a_controller_that_has_not_loaded_its_acls_serves_only_super_users() {
    // The other voters never respond, so nothing is committed.
    let voters = ("controller.quorum.voters", "1@127.0.0.1:9093,2@127.0.0.2:9093,3@127.0.0.3:9093");
    let heartbeat = wire::broker_heartbeat::BrokerHeartbeatRequest { broker_id: 2, ..Default::default() };
    for (setting, expected) in [
        (("allow.everyone.if.no.acl.found", "true"), [-1, -1, -1]),
        (("super.users", "User:ANONYMOUS"), [0, 41, 0]),
    ] {
        let mut rig = Rig::quorum(Shape::with(&[AUTHORIZER, voters, setting]));
        let codes = [
            request_controller(&mut rig, 3, &all_acls()).error_code,
            request_controller(&mut rig, 1, &heartbeat).error_code,
            request_controller(&mut rig, 0, &wire::describe_quorum::DescribeQuorumRequest::default())
                .error_code
                .min(0),
        ];
        assert_eq!(codes, expected, "{setting:?}");
    }
}

#[test]
fn every_cluster_api_of_the_controller_listener_checks_its_operation() {
    let mut rig = node(&[]);
    macro_rules! check {
        ($operation:literal: $($module:ident $request:ident $version:literal),*) => {$(
            request_controller(&mut rig, $version, &wire::$module::$request::default());
            let line = rig.seen().lines.iter().rfind(|line| line.starts_with(DENIED)).cloned().unwrap_or_default();
            let words: Vec<&str> = line.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
            let expected = [$operation, "CLUSTER", stringify!($request).trim_end_matches("Request")];
            assert!(expected.iter().all(|word| words.contains(word)), "{expected:?}: {line}");
        )*};
    }
    check!("CLUSTER_ACTION":
        vote VoteRequest 1, begin_quorum_epoch BeginQuorumEpochRequest 1, end_quorum_epoch EndQuorumEpochRequest 1,
        fetch FetchRequest 17, fetch_snapshot FetchSnapshotRequest 1, update_raft_voter UpdateRaftVoterRequest 0,
        envelope EnvelopeRequest 0, alter_partition AlterPartitionRequest 3,
        broker_registration BrokerRegistrationRequest 3, broker_heartbeat BrokerHeartbeatRequest 1,
        controller_registration ControllerRegistrationRequest 0, allocate_producer_ids AllocateProducerIdsRequest 0,
        assign_replicas_to_dirs AssignReplicasToDirsRequest 0);
    check!("ALTER":
        add_raft_voter AddRaftVoterRequest 0, remove_raft_voter RemoveRaftVoterRequest 0,
        unregister_broker UnregisterBrokerRequest 0, unregister_controller UnregisterControllerRequest 0,
        elect_leaders ElectLeadersRequest 2, update_features UpdateFeaturesRequest 1,
        alter_partition_reassignments AlterPartitionReassignmentsRequest 0, create_acls CreateAclsRequest 3,
        delete_acls DeleteAclsRequest 3, alter_user_scram_credentials AlterUserScramCredentialsRequest 0,
        describe_cluster DescribeClusterRequest 1);
    check!("DESCRIBE": describe_quorum DescribeQuorumRequest 0, list_partition_reassignments ListPartitionReassignmentsRequest 0);
    check!("ALTER_CONFIGS": alter_client_quotas AlterClientQuotasRequest 1);
}

#[test]
fn a_forwarded_request_is_authorized_with_its_own_principal_and_host() {
    let alice = Acl { host: "10.0.0.0/8".to_owned(), ..allow("User:alice", Create, Topic, "t") };
    let mut rig = node(&[allow("User:ANONYMOUS", ClusterAction, Cluster, CLUSTER), alice]);
    let mut create_as = |user: &'static str, address: [u8; 4]| {
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: true };
        // CreateTopics v4, correlation id 1, no client id.
        let data = [&[0, 19, 0, 4, 0, 0, 0, 1, 255, 255], &encode(4, &request)[..]].concat();
        let mut principal = vec![0, 0];
        let of_user = DefaultPrincipalData { type_: "User".into(), name: user.into(), ..Default::default() };
        of_user.encode(&mut principal, 0).expect("a short name");
        let envelope = EnvelopeRequest {
            request_data: data.into(),
            request_principal: Some(principal.into()),
            client_host_address: address.to_vec().into(),
        };
        let inner =
            request_controller(&mut rig, 0, &envelope).response_data.expect("the envelope is accepted");
        decode::<CreateTopicsResponse<'static>>(&inner[4..], 4).topics[0].error_code
    };
    let codes = [
        create_as("alice", [10, 1, 2, 3]),
        create_as("alice", [11, 1, 2, 3]),
        create_as("bob", [10, 1, 2, 3]),
    ];
    assert_eq!(codes, [0, 29, 29]);
}

#[test]
fn an_idempotent_producer_needs_write_on_any_one_topic() {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    for (operation, expected) in [(Read, 31), (Write, 0)] {
        let mut rig = node(&[allow(ANYONE, operation, Topic, "orders")]);
        assert_eq!(rig.request_and_wait(4, &request).error_code, expected);
    }
}

#[test]
fn a_broker_config_is_authorized_before_it_is_validated() {
    let request = alter_config(4, "log.retention.ms", "never");
    assert_eq!(shards(&[]).request(1, &request).responses[0].error_code, 31);
    let code =
        shards(&[allow(ANYONE, AlterConfigs, Cluster, CLUSTER)]).request(1, &request).responses[0].error_code;
    assert_eq!(code, 42);
}

#[test]
fn a_deleted_acl_applies_inside_a_fetch_session() {
    let mut rig = shards(&[allow(ANYONE, Read, Topic, "open")]);
    let partitions = vec![FetchPartition { partition_max_bytes: 1000, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "open".into(), partitions, ..Default::default() }];
    let full = rig.request(12, &FetchRequest { session_epoch: 0, topics, ..Default::default() });
    assert_eq!(full.responses[0].partitions[0].error_code, 0);
    publish(&mut rig, &[]);
    let next = rig
        .request(12, &FetchRequest { session_id: full.session_id, session_epoch: 1, ..Default::default() });
    assert_eq!(next.responses[0].partitions[0].error_code, 29);
}

#[test]
fn a_subscription_by_pattern_gets_only_topics_that_the_member_may_describe() {
    let mut rig = shards(&[allow(ANYONE, Read, Group, "g"), allow(ANYONE, Describe, Topic, "open")]);
    rig.apply(&[feature("group.version", 1)]);
    rig.pass(100);
    let mut request = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_regex: Some(".*".into()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let mut assigned: Vec<Uuid> = Vec::new();
    for _ in 0..4 {
        let response = rig.request_and_wait(1, &request);
        assert_eq!(response.error_code, 0);
        request.member_epoch = response.member_epoch;
        assigned.extend(response.assignment.iter().flat_map(|it| &it.topic_partitions).map(|it| it.topic_id));
        rig.pass(1000);
    }
    assigned.dedup();
    assert_eq!(assigned, [uuid(2)]);
}

#[test]
fn the_authorizer_log_rate_limits_denials_and_has_grants_only_at_debug() {
    let mut rig = shards(&[allow(ANYONE, All, Cluster, CLUSTER), allow(ANYONE, Describe, Topic, "open")]);
    let all = MetadataRequest {
        topics: None,
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    assert_eq!(rig.request(12, &all).topics.len(), 1);
    assert_eq!(rig.lines("authorization"), 0);

    let topics =
        (0..150).map(|n| MetadataRequestTopic { name: Some(format!("t{n}").into()), ..Default::default() });
    rig.request(12, &MetadataRequest { topics: Some(topics.collect()), ..Default::default() });
    assert_eq!(rig.lines(DENIED), 100);
    rig.pass(11_000);
    assert_eq!(
        rig.request(1, &alter_config(8, "kafka.authorizer.logger", "DEBUG")).responses[0].error_code,
        0
    );
    assert_eq!(rig.lines("suppressed repeated log messages"), 1);
    rig.request(12, &all);
    assert_eq!((rig.lines("authorization granted"), rig.lines(DENIED)), (1, 100));
}
