//! The checks on mock clusters. `compat migrate` runs them on Kafka.

use super::configs::Configs;
use super::protocols::{self, Beans, Source};
use super::report::Report;
use super::survey::{Node, Survey, TopicConfig};
use super::{Options, examine, judge};
use kafka_client::admin::configs::Entry;
use kafka_client::admin::offsets::MAX_TIMESTAMP;
use kafka_client::cluster::{Partition, Topic};
use kafka_client::stub::{Reply, StubRequest, brokers};
use metadata::features::MetadataVersion;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
};
use protocol::client::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use protocol::{ApiKey, ErrorCode, Uuid};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicI64, Ordering};

const KAFKA_3_9: i16 = 21;
const KAFKA_4_4: i16 = 33;
const FILE: &str = "process.roles=broker node.id=1 controller.quorum.voters=9@c:9093 controller.listener.names=CONTROLLER \
                    listeners=PLAINTEXT://:9092,SASL_SSL://:9094 sasl.enabled.mechanisms=PLAIN,OAUTHBEARER \
                    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT \
                    ssl.keystore.location=/on/another/host";

/// A word is `KEY=VALUE`, or `KEY` if Kafka hides the value. A prefix `broker:`, `cluster:` or `default:`
/// names another layer than the file.
fn entries(words: &str) -> Vec<Entry> {
    let entry = |word: &str| {
        let layers = [("broker:", 2), ("cluster:", 3), ("default:", 5), ("", 4)];
        let (word, source) =
            layers.iter().find_map(|(it, source)| Some((word.strip_prefix(it)?, *source))).unwrap();
        let (name, value) =
            word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value.to_owned())));
        let synonyms = vec![(name.to_owned(), value.clone(), source)];
        Entry { name: name.to_owned(), is_sensitive: value.is_none(), value, source, synonyms }
    };
    words.split_whitespace().map(entry).collect()
}

/// Three brokers with these further configs, and a topic that is safe to restart.
fn cluster(level: i16, configs: &str) -> Survey {
    let node = || Node {
        is_broker: true,
        newest: Some(MetadataVersion(level)),
        configs: Some(Configs::new(&entries(&format!("{FILE} {configs}")))),
        ..Node::default()
    };
    let mut survey = Survey {
        features: [("metadata.version".to_owned(), level)].into(),
        nodes: (1..=3).map(|id| (id, node())).collect(),
        voters: [7, 8, 9].into(),
        ..Survey::default()
    };
    add_topic(&mut survey, "safe", &[1, 2, 3], &[1, 2, 3], &[("min.insync.replicas", "2", 1)]);
    survey
}

fn add_topic(survey: &mut Survey, name: &str, replicas: &[i32], isr: &[i32], configs: &[(&str, &str, i8)]) {
    let leader = isr.first().copied().unwrap_or(-1);
    let replicas = replicas.to_vec();
    let isr = isr.to_vec();
    let partitions = vec![Partition { index: 0, error_code: 0, leader, leader_epoch: 0, replicas, isr }];
    survey.topics.push(Topic {
        name: name.into(),
        id: Uuid::ZERO,
        is_internal: false,
        error_code: 0,
        partitions,
    });
    survey.topic_configs.insert(name.into(), TopicConfig::new(configs));
}

fn judged(survey: &Survey) -> Value {
    let mut report = Report::default();
    judge(survey, &mut report);
    report.to_json()
}

#[test]
fn the_json_keeps_its_keys_and_nulls() {
    let mut survey = cluster(KAFKA_4_4, "");
    survey.nodes.retain(|id, _| *id == 1);
    survey.nodes.insert(7, Node::default());
    let mut report = Report::default();
    let empty = report.to_json();
    report.describe(&survey);
    report.blocker("a", "blocker", "remedy").node(1);
    report.warning("b", "warning", "").topic("t");
    report.note("c", "note", "remedy");
    report.unseen("d", "unseen", "remedy");
    expect_test::expect_file!["report.json"].assert_eq(&format!("{:#}\n", json!([empty, report.to_json()])));
}

/// The only finding of the section that has these words.
#[track_caller]
fn find<'a>(report: &'a Value, section: &str, words: &str) -> &'a Value {
    let all = report[section].as_array().unwrap().iter();
    let found: Vec<&Value> = all.filter(|it| it["message"].as_str().unwrap().contains(words)).collect();
    assert_eq!(found.len(), 1, "{section} with {words:?} in {report:#}");
    assert!(!found[0]["remedy"].as_str().unwrap().is_empty());
    found[0]
}

#[test]
fn a_clean_cluster_has_no_blocker_and_still_lists_what_was_not_seen() {
    let report =
        judged(&cluster(KAFKA_4_4, "listener.name.sasl_ssl.plain.sasl.jaas.config config.providers.a.class"));
    assert_eq!((&report["blockers"], &report["warnings"]), (&json!([]), &json!([])));
    for words in ["config.providers.a.class", "JAAS files", "log dirs", "SHA-1"] {
        assert_eq!(find(&report, "unseen", words)["nodes"], json!([1, 2, 3]));
    }
}

#[test]
fn every_config_that_stops_a_start_is_a_blocker_although_a_start_names_only_the_first() {
    let planted = [
        "authorizer.class.name=a.Authorizer",
        "principal.builder.class=a.Builder",
        "group.consumer.assignors=a.Assignor",
        "log.segment.bytes=1024",
        "listener.name.sasl_ssl.plain.sasl.server.callback.handler.class=a.Handler",
        "ssl.engine.factory.class=a.Engine",
        "ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA",
        "remote.log.storage.manager.class.name=a.Store",
        "broker:listener.name.later.principal.builder.class=a.Builder",
    ];
    let report =
        judged(&cluster(KAFKA_3_9, &format!("remote.log.storage.system.enable=true {}", planted.join(" "))));
    let blockers = report["blockers"].to_string();
    for word in planted {
        let key = word.trim_start_matches("broker:").split('=').next().unwrap();
        assert!(blockers.contains(&format!(" {key}")), "{key}: {report:#}");
    }
    assert!(blockers.contains("--entity-name 2 --delete-config listener.name.later."), "{blockers}");
}

#[test]
fn the_verdict_on_a_static_config_is_that_of_the_start() {
    for line in [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "authorizer.class.name=a.B",
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "replica.selector.class=a.B",
        "metric.reporters=a.B",
        "group.streams.topology.description.plugin.class=a.B",
        "sasl.server.callback.handler.class=a.B",
        "ssl.engine.factory.class=a.B",
        "remote.log.storage.system.enable=true",
        "replica.lag.time.max.ms=1",
        "inter.broker.protocol.version=3.6",
    ] {
        let words = format!("{FILE} listeners=PLAINTEXT://:9092 {line}");
        let configs = Configs::new(&entries(&words));
        let starts = crate::settings::from_props(configs.file.clone(), &[], None)
            .is_ok_and(|it| it.check_supported().is_ok());
        let mut report = Report::default();
        super::configs::judge(1, &Node { configs: Some(configs), ..Node::default() }, &mut report);
        assert_eq!(report.has_blocker(), !starts, "{line}: {}", report.to_text());
    }
}

#[test]
fn a_topic_policy_is_a_blocker_only_on_a_controller() {
    let policy = "create.topic.policy.class.name=a.Policy";
    let mut survey = cluster(KAFKA_4_4, policy);
    let controller = format!(
        "process.roles=controller node.id=9 controller.quorum.voters=9@c:9093 \
         controller.listener.names=CONTROLLER listeners=CONTROLLER://:9093 {policy}"
    );
    survey.nodes.insert(9, Node { configs: Some(Configs::new(&entries(&controller))), ..Node::default() });
    let report = judged(&survey);
    let blocker = find(&report, "blockers", policy);
    assert_eq!(blocker["nodes"], json!([9]));
    assert!(blocker["remedy"].as_str().unwrap().contains("keep Kafka on the controllers"));
}

#[test]
fn a_replaced_controller_is_named_with_the_way_out_at_its_level() {
    for (level, needs_observer) in [(KAFKA_3_9, true), (KAFKA_4_4, false)] {
        let report = judged(&Survey { former_controllers: vec![5], ..cluster(level, "") });
        let warning = find(&report, "warnings", "still registered");
        assert_eq!(warning["nodes"], json!([5]));
        assert_eq!(warning["remedy"].as_str().unwrap().contains("as an observer"), needs_observer);
    }
}

#[test]
fn a_plugin_that_only_observes_is_a_warning() {
    let report = judged(&cluster(KAFKA_4_4, "metric.reporters=a.Static cluster:metric.reporters=a.Dynamic"));
    assert_eq!(report["blockers"], json!([]));
    find(&report, "warnings", "a.Static");
    assert!(find(&report, "warnings", "a.Dynamic")["remedy"].as_str().unwrap().contains("--entity-default"));
}

#[test]
fn the_topology_description_plugin_is_a_warning() {
    let report = judged(&cluster(KAFKA_4_4, "group.streams.topology.description.plugin.class=a.B"));
    assert_eq!(report["blockers"], json!([]));
    find(&report, "warnings", "topology descriptions are not stored");
}

#[test]
fn oauth_without_an_audience_is_a_blocker_unless_it_is_waived() {
    let oauth = format!(
        "listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class={} sasl.oauthbearer.expected.issuer=i \
         sasl.oauthbearer.jwks.endpoint.url=file:/keys",
        security::sasl::classes::KAFKA_VALIDATOR
    );
    find(&judged(&cluster(KAFKA_3_9, &oauth)), "blockers", "sasl.oauthbearer.expected.audience");
    let waived = judged(&cluster(KAFKA_3_9, &format!("{oauth} sasl.oauthbearer.allow.unverified.audience")));
    assert_eq!(waived["blockers"], json!([]));
    find(&waived, "warnings", "OAuth endpoint URLs");
}

#[test]
fn no_secret_reaches_the_report_even_if_the_broker_sends_it() {
    let configs = "ssl.key.password=hunter2 broker:listener.name.a.plain.sasl.jaas.config=hunter2 MIIEhunter2 \
                   eyJhunter2.eyJ corelog.admin.users=a:hunter2 rsm.config.storage.aws.secret.access.key=hunter2 \
                   sasl.oauthbearer.token.endpoint.url=https://a:hunter2@b/ vendor.key=hunter2";
    let report = judged(&cluster(KAFKA_3_9, configs));
    assert!(!report.to_string().contains("hunter2"), "{report:#}");
    find(&report, "notes", "vendor.key");
}

#[test]
fn feature_levels_outside_kafka_4_4_are_blockers() {
    for (name, level) in
        [("metadata.version", 34), ("metadata.version", 4), ("share.version", 9), ("vendor.version", 1)]
    {
        let mut survey = cluster(KAFKA_4_4, "");
        survey.features.insert(name.to_owned(), level);
        find(&judged(&survey), "blockers", name);
    }
}

#[test]
fn a_takeover_of_kafka_3_is_called_an_upgrade() {
    let configs = "default:log.message.timestamp.after.max.ms=9223372036854775807 default:num.partitions=1 \
                   default:group.consumer.heartbeat.interval.ms=9 log.message.timestamp.difference.max.ms=5 \
                   default:remote.log.manager.copier.thread.pool.size=-1 \
                   delegation.token.master.key zookeeper.metadata.migration.enable=true";
    let mut survey = cluster(KAFKA_3_9, configs);
    add_topic(&mut survey, "tiny", &[1, 2], &[1, 2], &[("segment.bytes", "1024", 1)]);
    survey.stamped_ahead.extend(["safe", "tiny"].map(str::to_owned));
    survey.stamping_ahead.insert("safe".to_owned());
    let report = judged(&survey);
    for words in ["Kafka 3.9, so a takeover is also an upgrade", "difference.max.ms"] {
        find(&report, "warnings", words);
    }
    assert_eq!(find(&report, "warnings", "future timestamp")["topics"], json!(["tiny"]));
    assert!(report["warnings"].to_string().contains("set log.message.timestamp.after.max.ms="));
    let invalid = find(&report, "notes", "remote.log.manager.copier.thread.pool.size from '-1'");
    assert!(invalid["remedy"].as_str().unwrap().starts_with("Do not set"), "{invalid}");
    assert_eq!(find(&report, "warnings", "segment.bytes")["topics"], json!(["tiny"]));
    assert_eq!(find(&report, "blockers", "future timestamp")["topics"], json!(["safe"]));
    find(&report, "blockers", "delegation.token.master.key");
    find(&report, "blockers", "ZooKeeper is not finalized");
    find(&report, "notes", "change: group.consumer.heartbeat.interval.ms from '9' to '5000'.");
    assert_eq!(
        super::takeover_notice(MetadataVersion(KAFKA_3_9)).iter().filter(|it| it.contains("KIP-")).count(),
        2
    );
    assert!(
        super::takeover_notice(MetadataVersion(14)).concat().contains("log.message.timestamp.after.max.ms")
    );
    assert!(super::takeover_notice(MetadataVersion(KAFKA_3_9 + 1)).is_empty());
}

#[test]
fn only_a_default_that_changes_makes_a_future_timestamp_matter() {
    let loses = |entries: &[(&str, &str, i8)]| TopicConfig::new(entries).loses_future_timestamps;
    let key = "message.timestamp.after.max.ms";
    let any = "9223372036854775807";
    assert!(loses(&[(key, any, 5)]) && loses(&[]));
    assert!(!loses(&[(key, any, 1)]) && !loses(&[(key, any, 4)]) && !loses(&[(key, "3600000", 5)]));
    assert!(!loses(&[(key, any, 5), ("message.timestamp.type", "LogAppendTime", 1)]));
}

#[test]
fn topics_that_make_a_rolling_restart_unsafe_are_named() {
    let mut survey = cluster(KAFKA_4_4, "");
    let two = [("min.insync.replicas", "2", 5)];
    add_topic(&mut survey, "single", &[1], &[1], &[]);
    add_topic(&mut survey, "tight", &[1, 2], &[1, 2], &two);
    add_topic(&mut survey, "behind", &[1, 2, 3], &[1, 2], &[]);
    add_topic(&mut survey, "at-min", &[1, 2, 3], &[1, 2], &two);
    add_topic(&mut survey, "offline", &[4, 5], &[], &[]);
    add_topic(&mut survey, "unclean", &[1, 2], &[1, 2], &[("unclean.leader.election.enable", "true", 3)]);
    add_topic(&mut survey, "moving", &[1, 2, 3], &[1, 2], &[]);
    survey.moving.insert(("moving".to_owned(), 0), vec![3]);
    survey.voters_behind.push(8);
    let report = judged(&survey);
    for (section, words, topic) in [
        ("warnings", "replication factor of 1", "single"),
        ("warnings", "min.insync.replicas", "tight"),
        ("warnings", "under-replicated", "behind"),
        ("blockers", "to spare", "at-min"),
        ("blockers", "no leader", "offline"),
        ("warnings", "unclean", "unclean"),
        ("warnings", "reassigned", "moving"),
    ] {
        assert_eq!(find(&report, section, words)["topics"], json!([topic]));
    }
    assert_eq!(find(&report, "blockers", "are down")["nodes"], json!([4, 5]));
    assert_eq!(find(&report, "blockers", "voters")["nodes"], json!([8]));
}

#[test]
fn a_reassignment_excuses_only_the_replicas_that_it_adds() {
    for (replicas, isr, moved, section, words) in [
        (&[1, 2][..], &[1][..], 1, "blockers", "to spare"),
        (&[1, 2, 3], &[1], 0, "blockers", "to spare"),
        (&[1, 2, 3], &[1, 2], 1, "warnings", "under-replicated"),
        (&[1, 3], &[1], 0, "warnings", "replication factor of 1"),
    ] {
        let mut survey = cluster(KAFKA_4_4, "");
        add_topic(&mut survey, "t", replicas, isr, &[]);
        survey.moving.insert(("t".to_owned(), moved), vec![3]);
        assert_eq!(find(&judged(&survey), section, words)["topics"], json!(["t"]));
    }
}

#[test]
fn a_future_timestamp_is_a_blocker_only_while_such_records_arrive() {
    // Partition 1 responds with `error` while the timestamps are watched.
    let is_blocker = |step: i64, error: ErrorCode| {
        let offset = AtomicI64::new(0);
        let script = move |request: &StubRequest<'_>| match request.key {
            ApiKey::ApiVersions => {
                // ListOffsets, Metadata, ApiVersions and DescribeConfigs.
                let api = |(api_key, max_version)| ApiVersion { api_key, min_version: 0, max_version };
                let api_keys = [(2, 7), (3, 12), (18, 3), (32, 4)].map(api).into();
                request.reply(&ApiVersionsResponse { api_keys, ..Default::default() })
            }
            ApiKey::DescribeConfigs => {
                let resources = request.read::<DescribeConfigsRequest<'_>>().resources;
                let results = resources.into_iter().map(|it| DescribeConfigsResult {
                    resource_name: it.resource_name,
                    ..Default::default()
                });
                request.reply(&DescribeConfigsResponse { results: results.collect(), ..Default::default() })
            }
            ApiKey::ListOffsets => {
                let offset = offset.fetch_add(step, Ordering::Relaxed);
                let timestamp = request.read::<ListOffsetsRequest<'_>>().topics[0].partitions[0].timestamp;
                let error_code = if timestamp == MAX_TIMESTAMP { error.code() } else { 0 };
                let partitions = vec![
                    ListOffsetsPartitionResponse { offset, ..Default::default() },
                    ListOffsetsPartitionResponse {
                        partition_index: 1,
                        error_code,
                        offset,
                        ..Default::default()
                    },
                ];
                let topics = vec![ListOffsetsTopicResponse { name: "t".into(), partitions }];
                request.reply(&ListOffsetsResponse { topics, ..Default::default() })
            }
            _ => Reply::Default,
        };
        let options =
            Options { bootstrap_server: brokers(1, &[0, 0], script).join(","), ..Options::default() };
        let mut report = Report::default();
        examine(&options, &mut report).unwrap();
        let report = report.to_json();
        ["blockers", "warnings"].map(|section| report[section].to_string().contains("future timestamp"))
    };
    assert_eq!([0, 1].map(|step| is_blocker(step, ErrorCode::None)), [[false, true], [true, false]]);
    assert_eq!(is_blocker(1, ErrorCode::UnknownServerError), [true, false]);
}

/// Names with their counts and rates.
struct Meters(Vec<(String, f64, f64)>);

impl Beans for Meters {
    fn names(&mut self, pattern: &str) -> Result<Vec<String>, String> {
        let names = self.0.iter().map(|(name, ..)| name.clone());
        Ok(names.filter(|name| name.starts_with(pattern.trim_end_matches('*'))).collect())
    }

    fn number(&mut self, bean: &str, attribute: &str) -> Result<Option<f64>, String> {
        Ok(self.0.iter().find(|it| it.0 == bean).map(|it| if attribute == "Count" { it.1 } else { it.2 }))
    }
}

#[test]
fn removed_protocol_versions_are_named_and_brokers_without_an_address_are_not_passed() {
    let meter =
        |rest: &str, count, rate| (format!("kafka.network:type=RequestMetrics,name={rest}"), count, rate);
    let mut meters = Meters(vec![
        ("kafka.server:type=app-info,id=1".to_owned(), 0.0, 0.0),
        meter("RequestsPerSec,request=Produce,version=2", 5.0, 0.0),
        meter("RequestsPerSec,request=Produce,version=3", 5.0, 1.0),
        meter("RequestsPerSec,request=Produce,version=1", 0.0, 0.0),
        meter("RequestsPerSec,request=JoinGroup,version=0", 5.0, 1.0),
        meter("RequestsPerSec,request=FetchConsumer,version=3", 5.0, 3e-314),
        meter(
            "DeprecatedRequestsPerSec,request=Produce,version=2,clientSoftwareName=old,clientSoftwareVersion=1",
            5.0,
            1.0,
        ),
    ]);
    let readings = vec![
        ("a".to_owned(), protocols::read(&mut meters)),
        ("b".to_owned(), protocols::read(&mut Meters(Vec::new()))),
    ];
    let mut report = Report::default();
    protocols::judge(&cluster(KAFKA_3_9, ""), readings, &mut report);
    let report = report.to_json();
    assert_eq!(find(&report, "blockers", "Clients use"), find(&report, "blockers", "Produce v2 (old 1)"));
    find(&report, "warnings", "Fetch v3");
    find(&report, "unseen", "not a Kafka broker");
    assert_eq!(find(&report, "unseen", "Whether clients")["nodes"], json!([2, 3]));
}

#[test]
fn an_address_may_be_written_as_kafkas_tools_take_it() {
    let shown = |text, is_jolokia| Source::parse(text, is_jolokia).map(|it| it.to_string());
    assert_eq!(shown("service:jmx:rmi:///jndi/rmi://a:9999/jmxrmi", false).unwrap(), "JMX at a:9999");
    for (text, is_jolokia) in [("a:8778", true), ("http://a:8778/", false), ("http://a:8778/jolokia", true)] {
        assert_eq!(shown(text, is_jolokia).unwrap(), "Jolokia at http://a:8778/jolokia/");
    }
    assert!(shown("a", false).is_err() && shown("http://me:secret@a:8778", true).is_err());
}

#[test]
fn a_zookeeper_broker_is_found_without_any_permission() {
    let script = |request: &StubRequest<'_>| match request.key {
        ApiKey::ApiVersions => {
            // Metadata, LeaderAndIsr, ApiVersions and DescribeConfigs.
            let api = |(api_key, max_version)| ApiVersion { api_key, min_version: 0, max_version };
            let api_keys = [(3, 12), (4, 7), (18, 3), (32, 4)].map(api).into();
            request.reply(&ApiVersionsResponse { api_keys, ..Default::default() })
        }
        ApiKey::DescribeConfigs => {
            let resources = request.read::<DescribeConfigsRequest<'_>>().resources;
            let results = resources.into_iter().map(|it| DescribeConfigsResult {
                error_code: if it.resource_type == 2 { 29 } else { 31 },
                resource_name: it.resource_name,
                ..Default::default()
            });
            request.reply(&DescribeConfigsResponse { results: results.collect(), ..Default::default() })
        }
        _ => Reply::Default,
    };
    let options = Options { bootstrap_server: brokers(2, &[0], script).join(","), ..Options::default() };
    let mut report = Report::default();
    examine(&options, &mut report).unwrap();
    let report = report.to_json();
    assert_eq!(find(&report, "blockers", "ZooKeeper")["nodes"], json!([0, 1]));
    assert_eq!(
        report["missingPermissions"],
        json!(["DescribeConfigs on all topics", "DescribeConfigs on the cluster"])
    );
    find(&report, "unseen", "The log dirs");
}
