//! DescribeConfigs, IncrementalAlterConfigs, AlterConfigs.

use ::metadata::records::{Resource, ResourceKind};
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::{alter_configs as whole, incremental_alter_configs as incremental};
use protocol::{ApiKey, ErrorCode};

use sim::rig::Rig;
use sim::rig::clients::decode;
use sim::rig::records::config;

type RequestedResource<'a> = (i8, &'static str, Option<&'a [&'static str]>);

fn describe(resources: &[RequestedResource<'_>]) -> DescribeConfigsRequest<'static> {
    let resources = resources.iter().map(|(resource_type, name, keys)| DescribeConfigsResource {
        resource_type: *resource_type,
        resource_name: (*name).into(),
        configuration_keys: keys.map(|keys| keys.iter().map(|key| (*key).into()).collect()),
    });
    DescribeConfigsRequest { resources: resources.collect(), ..Default::default() }
}

#[test]
fn every_describe_configs_version_returns_topic_configs_with_their_sources() {
    for version in 1..=4 {
        let mut rig = Rig::shards(&[]);
        rig.topic("t", 1, 1);
        rig.apply(&[config(Resource::topic("t"), "retention.ms", "5")]);
        let request = DescribeConfigsRequest {
            include_synonyms: true,
            ..describe(&[(2, "t", Some(&["retention.ms", "segment.bytes"]))])
        };
        let response = rig.request(version, &request);
        let result = &response.results[0];
        assert_eq!((result.error_code, &*result.resource_name, result.resource_type), (0, "t", 2));
        let mut rows: Vec<_> = result
            .configs
            .iter()
            .map(|c| (&*c.name, c.value.as_deref(), c.config_source, c.config_type, c.synonyms.len()))
            .collect();
        rows.sort_unstable();
        let kinds = if version >= 3 { (5, 3) } else { (0, 0) };
        assert_eq!(
            rows,
            [
                ("retention.ms", Some("5"), 1, kinds.0, 1),
                ("segment.bytes", Some("1073741824"), 5, kinds.1, 1)
            ]
        );
    }
}

#[test]
fn describe_configs_includes_synonyms_only_on_request() {
    let mut rig = Rig::shards(&[]);
    let response = rig.request(4, &describe(&[(4, "1", None)]));
    assert!(response.results[0].configs.len() > 300);
    assert!(response.results[0].configs.iter().all(|c| c.synonyms.is_empty() && c.documentation.is_none()));
}

#[test]
fn describe_configs_includes_documentation_only_on_request() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    let keys: &[&str] = &["cleanup.policy"];
    for (include_documentation, expected) in
        [(false, None), (true, Some("Type: list. Default: delete. Valid: any of compact, delete."))]
    {
        let request = DescribeConfigsRequest { include_documentation, ..describe(&[(2, "t", Some(keys))]) };
        let response = rig.request(3, &request);
        assert_eq!(response.results[0].configs[0].documentation.as_deref(), expected);
    }
    let request = DescribeConfigsRequest { include_documentation: true, ..describe(&[(4, "1", None)]) };
    let response = rig.request(4, &request);
    let documented = response.results[0].configs.iter().filter(|c| c.documentation.is_some()).count();
    assert!(documented > 300);
}

#[test]
fn invalid_describe_configs_requests_get_kafkas_error_codes() {
    let cases: [(RequestedResource<'_>, i16, usize); 13] = [
        ((2, "no-such-topic", None), 3, 0),
        ((2, "bad/name", None), 17, 0),
        ((2, "", None), 17, 0),
        ((4, "77", None), 42, 0),
        ((4, "x", None), 42, 0),
        ((99, "x", None), 42, 0),
        ((0, "x", None), 42, 0),
        ((32, "", None), 42, 0),
        ((16, "", None), 42, 0),
        ((8, "", None), 42, 0),
        ((8, "77", None), 42, 0),
        ((8, "x", None), 42, 0),
        ((4, "1", Some(&["no.such.key"])), 0, 0),
    ];
    let mut rig = Rig::shards(&[]);
    for (requested, code, count) in cases {
        let response = rig.request(4, &describe(&[requested]));
        let result = &response.results[0];
        assert_eq!((result.error_code, result.configs.len()), (code, count), "{requested:?}");
        assert_eq!(result.error_message.as_deref() != Some(""), code != 0 && code != 3, "{requested:?}");
    }
    let response = rig.request(4, &describe(&[(4, "1", None), (99, "x", None)]));
    let codes: Vec<i16> = response.results.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, [42, 42], "an unknown type refuses all");
}

#[test]
fn a_repeated_config_resource_is_described_up_to_a_limit() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    for (kind, name) in [(2, "t"), (4, "1"), (4, ""), (8, "1"), (16, "m"), (32, "g")] {
        let keys: &[&str] = &["no.such.key"];
        let response =
            rig.request(4, &describe(&[(kind, name, None), (kind, name, None), (kind, name, Some(keys))]));
        let [first, second, third] = &response.results[..] else { panic!("a row for each") };
        assert_eq!(first, second, "{kind}");
        assert_eq!((third.error_code, third.configs.len()), (0, 0), "{kind}");
    }
    for (kind, name) in [(4, "1"), (2, "t"), (32, "g")] {
        let sent = rig.send(4, &describe(&vec![(kind, name, None); 100_000]));
        assert!(rig.take_response(sent).is_none() && rig.is_closed(sent), "{kind}");
    }
}

#[test]
fn describe_configs_covers_groups_client_metrics_loggers_and_cluster_defaults() {
    let mut rig = Rig::shards(&[]);
    let group = Resource { kind: ResourceKind::GROUP, name: "g".to_owned() };
    rig.apply(&[
        config(Resource::cluster(), "log.retention.ms", "7"),
        config(group, "consumer.session.timeout.ms", "46000"),
    ]);
    let request = describe(&[
        (4, "", None),
        (32, "g", Some(&["consumer.session.timeout.ms"])),
        (16, "any", Some(&["interval.ms"])),
        (8, "1", Some(&["root"])),
    ]);
    let response = rig.request(4, &request);
    let rows: Vec<Vec<_>> = (response.results.iter())
        .map(|r| r.configs.iter().map(|c| (&*c.name, c.value.as_deref(), c.config_source)).collect())
        .collect();
    assert_eq!(rows[0], [("log.retention.ms", Some("7"), 3)]);
    assert_eq!(rows[1], [("consumer.session.timeout.ms", Some("46000"), 8)]);
    assert_eq!(rows[2], [("interval.ms", Some("300000"), 5)]);
    assert_eq!(rows[3], [("root", Some("INFO"), 6)]);
}

type Change = (&'static str, i8, Option<&'static str>);

fn alter(
    resources: &[(i8, &'static str, &[Change])],
) -> incremental::IncrementalAlterConfigsRequest<'static> {
    let resources =
        resources.iter().map(|(resource_type, name, changes)| incremental::AlterConfigsResource {
            resource_type: *resource_type,
            resource_name: (*name).into(),
            configs: (changes.iter())
                .map(|(name, config_operation, value)| incremental::AlterableConfig {
                    name: (*name).into(),
                    config_operation: *config_operation,
                    value: value.map(Into::into),
                })
                .collect(),
        });
    incremental::IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: false }
}

#[test]
fn config_changes_that_the_broker_handles_are_not_forwarded() {
    let set = ("x", 0, Some("y"));
    let cases: [(i8, &'static str, &[Change], i16); 16] = [
        (99, "x", &[set], 42),
        (4, "2", &[set], 42),
        (4, "x", &[set], 42),
        (4, "1", &[("log.dirs", 0, Some("/x"))], 42),
        (4, "1", &[("log.retention.ms", 9, Some("1"))], 42),
        (4, "1", &[("log.retention.ms", 0, Some("x"))], 42),
        (2, "t", &[("a", 0, Some("1")), ("a", 0, Some("1"))], 42),
        (2, "t", &[("a", 0, None)], 42),
        (8, "2", &[("root", 0, Some("WARN"))], 42),
        (8, "01", &[("root", 0, Some("WARN"))], 42),
        (8, "1", &[("no.such", 0, Some("WARN"))], 40),
        (8, "1", &[("root", 0, Some("LOUD"))], 40),
        (8, "1", &[("root", 1, None)], 42),
        (8, "1", &[("root", 2, Some("WARN"))], 42),
        (8, "1", &[("root", 7, Some("WARN"))], 42),
        (8, "1", &[("raft", 0, Some("WARN"))], 0),
    ];
    for version in [0, 1] {
        let mut rig = Rig::shards(&[]);
        for (kind, name, changes, code) in cases {
            let response = rig.request(version, &alter(&[(kind, name, changes)]));
            assert_eq!(response.responses[0].error_code, code, "{kind} {name} {changes:?}");
            assert!(rig.take_controller_requests().is_empty());
        }
        let response = rig.request(4, &describe(&[(8, "1", Some(&["raft", "root"]))]));
        let levels: Vec<_> = response.results[0].configs.iter().map(|c| c.value.as_deref()).collect();
        assert_eq!(levels, [Some("WARN"), Some("INFO")]);
    }
}

use incremental::IncrementalAlterConfigsResponse;

#[test]
fn broker_and_controller_results_are_merged_in_request_order() {
    let mut rig = Rig::shards(&[]);
    let set: &[Change] = &[("retention.ms", 0, Some("5"))];
    let request =
        alter(&[(99, "x", set), (2, "t", set), (2, "twice", set), (2, "u", set), (2, "twice", set)]);
    let sent = rig.send(1, &request);
    let requested = rig.take_controller_requests();
    let [(pending, passed)] = &requested[..] else { panic!("one request goes on") };
    let part: incremental::IncrementalAlterConfigsRequest<'_> = decode(&passed.body, 1);
    let names: Vec<_> = part.resources.iter().map(|r| &*r.resource_name).collect();
    assert_eq!(names, ["t", "u"]);
    let row = |name: &'static str, code: ErrorCode| incremental::AlterConfigsResourceResponse {
        error_code: code.code(),
        error_message: None,
        resource_type: 2,
        resource_name: name.into(),
    };
    let controller_response = IncrementalAlterConfigsResponse {
        throttle_time_ms: 0,
        responses: vec![row("u", ErrorCode::InvalidConfig), row("t", ErrorCode::None)],
    };
    rig.respond_as_controller(*pending, 1, &controller_response);
    let response = rig.take_response(sent).expect("an answer");
    let rows: Vec<_> = response.responses.iter().map(|r| (&*r.resource_name, r.error_code)).collect();
    assert_eq!(rows, [("x", 42), ("t", 0), ("twice", 42), ("u", 40), ("twice", 42)]);
}

#[test]
fn alter_configs_rejects_loggers_and_forwards_other_resources() {
    for version in 0..=2 {
        let mut rig = Rig::shards(&[]);
        let resource = |resource_type, name: &'static str| whole::AlterConfigsResource {
            resource_type,
            resource_name: name.into(),
            configs: vec![whole::AlterableConfig { name: "retention.ms".into(), value: Some("5".into()) }],
        };
        let request = whole::AlterConfigsRequest {
            resources: vec![resource(8, "1"), resource(2, "t")],
            validate_only: true,
        };
        let sent = rig.send(version, &request);
        let (pending, passed) = rig.take_controller_requests().pop().expect("the topic goes on");
        assert_eq!((passed.key, passed.version), (ApiKey::AlterConfigs.code(), version));
        let controller_response = whole::AlterConfigsResponse {
            throttle_time_ms: 0,
            responses: vec![whole::AlterConfigsResourceResponse {
                resource_type: 2,
                resource_name: "t".into(),
                ..Default::default()
            }],
        };
        rig.respond_as_controller(pending, version, &controller_response);
        let response = rig.take_response(sent).expect("an answer");
        let rows: Vec<_> = response.responses.iter().map(|r| (&*r.resource_name, r.error_code)).collect();
        assert_eq!(rows, [("1", 42), ("t", 0)]);
    }
}
