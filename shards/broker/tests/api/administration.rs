//! DescribeLogDirs, client quotas, config resources, SCRAM credentials, and the errors of security APIs when
//! security is not configured.

use ::metadata::access::{QuotaEntity, ScramCredential, ScramKey};
use ::metadata::records::{Record, Resource, ResourceKind};
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::create_delegation_token::CreateDelegationTokenRequest;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::describe_acls::DescribeAclsRequest;
use protocol::client::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use protocol::client::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use protocol::client::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use protocol::client::list_config_resources::ListConfigResourcesRequest;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::sasl_handshake::SaslHandshakeRequest;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::records::config;

/// Each dir with its error and its partitions as `TOPIC-PARTITION:BYTES`.
fn shown(response: &DescribeLogDirsResponse<'_>) -> Vec<(String, i16, Vec<String>)> {
    let dirs = response.results.iter().map(|dir| {
        let rows = dir.topics.iter().flat_map(|topic| {
            let name = &topic.name;
            topic.partitions.iter().map(move |p| {
                assert_eq!((p.offset_lag, p.is_future_key), (0, false));
                format!("{name}-{}:{}", p.partition_index, p.partition_size)
            })
        });
        (dir.log_dir.to_string(), dir.error_code, rows.collect())
    });
    dirs.collect()
}

#[test]
fn describe_log_dirs_covers_all_shards() {
    let mut rig = Rig::node(Shape { shards: 3, dirs: vec![0, 1], ..Shape::default() });
    let topic = |name: &'static str| CreatableTopic {
        name: name.into(),
        num_partitions: 4,
        replication_factor: 1,
        ..Default::default()
    };
    let topics = vec![topic("t"), topic("u")];
    rig.request(7, &CreateTopicsRequest { topics, timeout_ms: 1000, validate_only: false });
    rig.pass(1000);
    rig.produce("t", 2, 1_700_000_000_000);
    let all = rig.request(5, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    let dirs = shown(&all);
    assert_eq!(
        dirs.iter().map(|(dir, code, _)| (&**dir, *code)).collect::<Vec<_>>(),
        [("/d0", 0), ("/d1", 0)]
    );
    let mut rows: Vec<&String> = dirs.iter().flat_map(|(.., rows)| rows).collect();
    assert!(dirs.iter().all(|(.., rows)| !rows.is_empty() && rows.is_sorted()), "{dirs:?}");
    rows.sort();
    assert_eq!(rows, ["t-0:0", "t-1:0", "t-2:73", "t-3:0", "u-0:0", "u-1:0", "u-2:0", "u-3:0"]);
    assert!(all.results.iter().all(|dir| 0 < dir.usable_bytes && dir.usable_bytes < dir.total_bytes));
    for version in 1..=5 {
        let wanted = |name: &'static str, partitions: &[i32]| DescribableLogDirTopic {
            topic: name.into(),
            partitions: partitions.to_vec(),
        };
        let topics = Some(vec![wanted("t", &[2, 2, 9]), wanted("missing", &[0])]);
        let some = rig.request(version, &DescribeLogDirsRequest { topics, ..Default::default() });
        let rows: Vec<String> = shown(&some).into_iter().flat_map(|(.., rows)| rows).collect();
        assert_eq!(rows, ["t-2:73"]);
        let none =
            rig.request(version, &DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() });
        assert!(shown(&none).iter().all(|(.., rows)| rows.is_empty()) && none.results.len() == 2);
    }
}

#[test]
fn describe_log_dirs_treats_a_client_with_the_id_of_a_node_like_any_other() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    let describe = |rig: &mut Rig, software: &'static str, topics: Vec<DescribableLogDirTopic<'static>>| {
        let conn = rig.connect(0, PLAIN);
        rig.set_client_id(conn, "node-1".into());
        let client_software_name = software.into();
        let client_software_version = "1".into();
        let versions =
            ApiVersionsRequest { client_software_name, client_software_version, ..Default::default() };
        let sent = rig.send_over(conn, 3, &versions);
        rig.take_response(sent).unwrap();
        let sent =
            rig.send_over(conn, 4, &DescribeLogDirsRequest { topics: Some(topics), ..Default::default() });
        let dir = rig.take_response(sent).unwrap().results.remove(0);
        (dir.error_code, dir.total_bytes > 0)
    };
    for software in ["sarama", "corelog"] {
        let topics = vec![DescribableLogDirTopic { topic: "t".into(), partitions: vec![0] }];
        assert_eq!(describe(&mut rig, software, topics), (0, true));
    }
    // Only another node's probe, which has a tag, writes to the disk.
    rig.fail_next(Kind::Write, ".probe-sync-0.tmp", Reason::Broken);
    assert_eq!(describe(&mut rig, "sarama", Vec::new()), (0, true));
    assert_eq!(describe(&mut rig, "corelog", Vec::new()), (0, true));
}

#[test]
fn describe_log_dirs_returns_only_an_error_for_a_failed_dir() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    rig.fail_next(Kind::Write, "t-0", Reason::Broken);
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1_700_000_000_000), None, Some(b"v"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let response =
        rig.request(9, &ProduceRequest { acks: 1, timeout_ms: 1000, topic_data, ..Default::default() });
    assert_eq!(response.responses[0].partition_responses[0].error_code, 56);
    let response = rig.request(4, &DescribeLogDirsRequest { topics: None, ..Default::default() });
    assert_eq!(shown(&response), [("/d0".to_owned(), 56, Vec::new())]);
    assert_eq!((response.results[0].total_bytes, response.results[0].usable_bytes), (-1, -1));
}

/// A filter component: entity type, match type and name.
type Part = (&'static str, i8, Option<&'static str>);

/// The quotas that match a DescribeClientQuotas filter as text, or the error code.
fn quotas(rig: &mut Rig, is_strict: bool, parts: &[Part]) -> Result<String, i16> {
    let components = parts.iter().map(|(kind, match_type, name)| ComponentData {
        entity_type: (*kind).into(),
        match_type: *match_type,
        match_: name.map(Into::into),
    });
    let request = DescribeClientQuotasRequest { components: components.collect(), strict: is_strict };
    let [old, new] = [0, 1].map(|version| rig.request(version, &request));
    assert_eq!(old, new);
    let Some(entries) = new.entries else { return Err(new.error_code) };
    let shown = entries.iter().map(|entry| {
        let entity = entry
            .entity
            .iter()
            .map(|part| format!("{}={}", part.entity_type, part.entity_name.as_deref().unwrap_or("default")));
        let values = entry.values.iter().map(|value| value.value.to_string());
        format!("{}:{}", entity.collect::<Vec<_>>().join("+"), values.collect::<Vec<_>>().join(","))
    });
    let mut shown = Vec::from_iter(shown);
    shown.sort();
    Ok(shown.join(" "))
}

#[test]
fn describe_client_quotas_filters_by_name_default_and_type() {
    let mut rig = Rig::shards(&[]);
    let quota = |parts: &[(&str, Option<&str>)], value: f64| Record::ClientQuota {
        entity: QuotaEntity::new(
            parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned))),
        ),
        key: "producer_byte_rate".to_owned(),
        value: Some(value),
    };
    rig.apply(&[
        quota(&[("user", Some("anna"))], 1.0),
        quota(&[("user", None)], 2.0),
        quota(&[("user", Some("anna")), ("client-id", Some("c"))], 3.0),
        quota(&[("ip", None)], 4.0),
    ]);
    let all = "client-id=c+user=anna:3 ip=default:4 user=anna:1 user=default:2";
    let cases: [(bool, &[Part], Result<&str, i16>); 12] = [
        (false, &[], Ok(all)),
        (true, &[], Ok("")),
        (false, &[("user", 0, Some("anna"))], Ok("client-id=c+user=anna:3 user=anna:1")),
        (true, &[("user", 0, Some("anna"))], Ok("user=anna:1")),
        (true, &[("user", 1, None)], Ok("user=default:2")),
        (true, &[("user", 2, None)], Ok("user=anna:1 user=default:2")),
        (true, &[("user", 2, None), ("client-id", 0, Some("c"))], Ok("client-id=c+user=anna:3")),
        (false, &[("user", 0, None)], Err(42)),
        (false, &[("user", 1, Some("anna"))], Err(42)),
        (false, &[("user", 2, None), ("user", 1, None)], Err(42)),
        (false, &[("user", 2, None), ("ip", 2, None)], Err(42)),
        (false, &[("group", 2, None)], Err(35)),
    ];
    for (is_strict, parts, expected) in cases {
        assert_eq!(quotas(&mut rig, is_strict, parts), expected.map(str::to_owned), "{is_strict} {parts:?}");
    }
}

#[test]
fn list_config_resources_filters_by_type() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    let resource = |kind, name: &str| Resource { kind, name: name.to_owned() };
    rig.apply(&[
        config(resource(ResourceKind::CLIENT_METRICS, "m"), "interval.ms", "1000"),
        config(resource(ResourceKind::GROUP, "g"), "consumer.session.timeout.ms", "50000"),
    ]);
    let mut listed = |version, kinds: &[i8]| {
        let response = rig.request(version, &ListConfigResourcesRequest { resource_types: kinds.to_vec() });
        let rows = response
            .config_resources
            .iter()
            .map(|row| format!("{}:{}", row.resource_type, row.resource_name));
        (response.error_code, rows.collect::<Vec<_>>().join(" "))
    };
    assert_eq!(listed(0, &[]), (0, "16:m".to_owned()));
    assert_eq!(listed(1, &[]), (0, "2:t 4:1 8:1 16:m 32:g".to_owned()));
    assert_eq!(listed(1, &[32, 2]), (0, "2:t 32:g".to_owned()));
    assert_eq!(listed(1, &[2, 5]), (35, String::new()));
}

#[test]
fn scram_credentials_are_described_without_secrets() {
    let mut rig = Rig::shards(&[]);
    let credential = |mechanism, user: &str, iterations| Record::ScramCredential {
        key: ScramKey { mechanism, user: user.to_owned() },
        credential: ScramCredential { salt: vec![1], stored_key: vec![2], server_key: vec![3], iterations }
            .into(),
    };
    rig.apply(&[credential(1, "anna", 4096), credential(2, "anna", 5000), credential(2, "bert", 6000)]);
    let mut described = |users: Option<&[&'static str]>| {
        let users = users.map(|users| users.iter().map(|name| UserName { name: (*name).into() }).collect());
        let response = rig.request(0, &DescribeUserScramCredentialsRequest { users });
        let rows = response.results.into_iter().map(|row| {
            let infos = row.credential_infos.iter().map(|info| (info.mechanism, info.iterations));
            (row.user.to_string(), row.error_code, infos.collect::<Vec<_>>())
        });
        rows.collect::<Vec<_>>()
    };
    let anna = ("anna".to_owned(), 0, vec![(1, 4096), (2, 5000)]);
    let bert = ("bert".to_owned(), 0, vec![(2, 6000)]);
    assert_eq!(described(None), [anna.clone(), bert.clone()]);
    assert_eq!(described(Some(&[])), [anna, bert.clone()]);
    assert_eq!(described(Some(&["bert", "carl"])), [bert, ("carl".to_owned(), 91, Vec::new())]);
    assert_eq!(described(Some(&["bert", "bert"])), [("bert".to_owned(), 92, Vec::new())]);
}

#[test]
fn a_scram_credential_is_visible_once_its_alter_request_completes() {
    let mut rig = Rig::node(Shape::default());
    let upsertion = ScramCredentialUpsertion {
        name: "anna".into(),
        mechanism: 1,
        iterations: 4096,
        salt: vec![1].into(),
        salted_password: vec![2; 32].into(),
    };
    let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![upsertion] };
    let sent = rig.send(0, &request);
    rig.pass(1000);
    assert_eq!(rig.take_response(sent).map(|response| response.results[0].error_code), Some(0));
    let response = rig.request(0, &DescribeUserScramCredentialsRequest { users: None });
    assert_eq!(response.results[0].credential_infos[0].iterations, 4096);
}

#[test]
fn security_apis_return_errors_when_security_is_disabled() {
    let mut rig = Rig::node(Shape::default());
    assert_eq!(rig.request(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }).error_code, 34);
    let token = rig.request(3, &CreateDelegationTokenRequest::default());
    assert_eq!((token.error_code, &*token.principal_name), (64, "ANONYMOUS"));
    let any = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    assert_eq!(rig.request(3, &any).error_code, 54);
    let creation = AclCreation {
        resource_type: 2,
        resource_name: "t".into(),
        resource_pattern_type: 3,
        principal: "User:a".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    };
    let sent = rig.send(3, &CreateAclsRequest { creations: vec![creation.clone()] });
    rig.pass(1000);
    assert_eq!(rig.take_response(sent).map(|response| response.results[0].error_code), Some(54));
    let odd = rig.send(3, &CreateAclsRequest { creations: vec![AclCreation { operation: 0, ..creation }] });
    let odd_filter = rig.send(3, &DescribeAclsRequest { operation: 0, ..any });
    assert!(rig.is_closed(odd) && rig.is_closed(odd_filter), "what is unknown by its number");
}
