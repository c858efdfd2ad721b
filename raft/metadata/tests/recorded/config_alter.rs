//! Compares config changes with Kafka 4.4.0's results: the error code and message, or the records.

use metadata::config::Props;
use metadata::config::alter::{self, Change, Changes, Op, Writes};
use metadata::config::broker_config::BrokerConfig;
use metadata::config::dynamic::{Layers, Scope};
use metadata::config::error::{Code, ConfigError};
use metadata::config::group::GroupConfig;
use metadata::config::slow_requests;
use metadata::config::static_config::StaticConfig;
use metadata::config::topic::{TopicConfig, created_configs};
use metadata::image::Image;
use metadata::records::{Record, Resource, ResourceKind};
use metadata::replay::Replay;

const BASE: &str = "process.roles=broker,controller|node.id=1|listeners=PLAINTEXT://:9092,CONTROLLER://:9093|\
                    controller.listener.names=CONTROLLER|controller.quorum.bootstrap.servers=localhost:9093";

fn props(text: &str) -> Props {
    let pairs = text.split('|').filter(|pair| *pair != "-");
    pairs.map(|pair| pair.split_once('=').unwrap()).map(|(k, v)| (k.to_string(), v.to_string())).collect()
}

fn load(changes: &str) -> StaticConfig {
    let mut file = props(BASE);
    file.extend(props(changes));
    StaticConfig::load(file).unwrap().0
}

fn plain(file: &StaticConfig) -> Layers {
    Layers::resolve(file, &Props::new(), &Props::new())
}

fn changes(text: &str) -> Vec<Change<'_>> {
    text.split('|')
        .filter(|change| *change != "-")
        .map(|change| {
            let (key, value) = change.split_once('=').unwrap();
            let value = Some(value).filter(|value| *value != "<null>");
            let (op, key) = match key.split_at(1) {
                ("-", key) => return Change { key, op: Op::Delete as i8, value: None },
                ("+", key) => (Op::Append as i8, key),
                ("~", key) => (Op::Subtract as i8, key),
                ("?", key) => (9, key),
                _ => (Op::Set as i8, key),
            };
            Change { key, op, value }
        })
        .collect()
}

#[test]
fn incremental_alter_configs_validation_matches_kafka() {
    let mut seen = 0;
    let mut wrong = Vec::new();
    for line in include_str!("../data/alter.tsv").lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<&str> = line.split('\t').collect();
        let [kind, name, file, existing, change, code, message] = columns[..] else { panic!("{line}") };
        let file = load(file);
        let existing = props(existing);
        let change = changes(change);
        let change = Changes::Incremental(&change);
        let got: Result<Writes, ConfigError> = match kind {
            "topic" => alter::alter_topic(&plain(&file), &existing, change),
            "group" => alter::alter_group(&plain(&file), name, &existing, change),
            "client-metrics" => alter::alter_client_metrics(name, &existing, change),
            _ => {
                let none = Props::new();
                let (scope, layers) = if name == "one" {
                    (Scope::Broker, Layers::resolve(&file, &none, &existing))
                } else {
                    (Scope::Cluster, Layers::resolve(&file, &existing, &none))
                };
                alter::alter_broker(&file, &layers, false, scope, &existing, change)
            }
        };
        let got = match got {
            Ok(_) => ("0".to_string(), String::new()),
            Err(error) => ((error.code as i16).to_string(), error.message),
        };
        seen += 1;
        // Kafka 4.4.1 rejects it too.
        if line.contains("errors.deadletterqueue.topic.name=a/b") {
            assert_eq!(got.0, "40");
        } else if got.0 != code || (message != "*" && got.1 != message) {
            wrong.push(format!("{line}\n  ours {} {}", got.0, got.1));
        }
    }
    assert!(seen > 230, "{seen}");
    assert!(wrong.is_empty(), "{} of {seen}:\n{}", wrong.len(), wrong.join("\n"));
}

#[track_caller]
fn check_writes(existing: &str, change: &str, expected: &[(&str, Option<&str>)]) {
    let writes =
        alter::alter_topic(&plain(&load("-")), &props(existing), Changes::Incremental(&changes(change)));
    let expected: Writes = expected.iter().map(|(k, v)| ((*k).to_string(), v.map(str::to_string))).collect();
    assert_eq!(writes, Ok(expected));
}

#[test]
fn incremental_alter_configs_writes_only_the_topic_configs_that_change() {
    check_writes("-", "retention.ms=5", &[("retention.ms", Some("5"))]);
    check_writes("retention.ms=5", "retention.ms=5", &[]);
    check_writes("retention.ms=5", "-retention.ms=", &[("retention.ms", None)]);
    check_writes("-", "-retention.ms=", &[]);
    check_writes("-", "+cleanup.policy=compact", &[("cleanup.policy", Some("delete,compact"))]);
    check_writes("cleanup.policy=compact", "+cleanup.policy=compact", &[]);
    check_writes(
        "cleanup.policy=compact,delete",
        "~cleanup.policy=compact",
        &[("cleanup.policy", Some("delete"))],
    );
    check_writes("-", "~cleanup.policy=delete", &[("cleanup.policy", Some(""))]);
    check_writes(
        "retention.ms=5",
        "retention.ms=6|segment.ms=7",
        &[("retention.ms", Some("6")), ("segment.ms", Some("7"))],
    );
}

#[test]
fn invalid_config_operations_are_rejected() {
    let layers = plain(&load("-"));
    let alter = |change: &str| {
        alter::alter_topic(&layers, &Props::new(), Changes::Incremental(&changes(change))).unwrap_err()
    };
    let error = alter("+retention.ms=5");
    assert_eq!(
        (error.code, error.message.as_str()),
        (Code::InvalidConfig, "Can't APPEND to key retention.ms because its type is not LIST.")
    );
    assert_eq!(alter("~no.such.key=5").code, Code::InvalidConfig);
    let error = alter("?retention.ms=5");
    assert_eq!((error.code, error.message.as_str()), (Code::UnknownServerError, ""));
    let append = changes("+metrics=a");
    let error = alter::alter_client_metrics("", &Props::new(), Changes::Incremental(&append)).unwrap_err();
    assert_eq!(error.message, "Can't APPEND to key metrics because its type is not LIST.");
    assert_eq!(alter("retention.ms=5|retention.ms=6").message, "Error due to duplicate config keys");
    assert_eq!(alter("retention.ms=<null>").code, Code::InvalidRequest);
}

#[test]
fn alter_configs_deletes_unlisted_keys() {
    let layers = plain(&load("-"));
    let existing = props("retention.ms=5|segment.ms=7");
    let new = [("retention.ms", Some("5")), ("flush.ms", Some("9"))];
    let writes = alter::alter_topic(&layers, &existing, Changes::Replace(&new)).unwrap();
    assert_eq!(writes, [("flush.ms".to_string(), Some("9".to_string())), ("segment.ms".to_string(), None)]);
    let null = [("retention.ms", None)];
    let error = alter::alter_topic(&layers, &existing, Changes::Replace(&null)).unwrap_err();
    assert_eq!(error.code, Code::InvalidRequest);
}

#[test]
fn incremental_alter_configs_writes_a_broker_config_even_if_it_is_unchanged() {
    let file = load("-");
    let existing = props("num.io.threads=9");
    let layers = Layers::resolve(&file, &Props::new(), &existing);
    let same = [Change::set("num.io.threads", "9")];
    let writes =
        alter::alter_broker(&file, &layers, false, Scope::Broker, &existing, Changes::Incremental(&same));
    assert_eq!(writes, Ok(vec![("num.io.threads".to_string(), Some("9".to_string()))]));
}

#[test]
fn invalid_broker_reconfiguration_gets_kafkas_errors() {
    let file = load("-");
    let layers = plain(&file);
    let alter = |change: &str| {
        alter::alter_broker(
            &file,
            &layers,
            false,
            Scope::Broker,
            &Props::new(),
            Changes::Incremental(&changes(change)),
        )
    };
    let error = alter("log.cleanup.policy=compact,delete,compact").unwrap_err();
    assert_eq!(error.message, "Configuration 'log.cleanup.policy' values must not be duplicated.");
    assert!(alter("config.providers=file").is_ok());
    let secured = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093,SSL://:9094|\
                   listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL";
    assert!(alter(secured).is_ok());
    assert!(alter("num.io.threads=16").is_ok());
    // These messages come from a running Kafka broker.
    for (change, reason) in [
        (
            "num.io.threads=17",
            "Dynamic thread count update validation failed for num.io.threads=17, value should not be greater than \
             double the current value 8",
        ),
        (
            "num.io.threads=3",
            "Dynamic thread count update validation failed for num.io.threads=3, value should be at least half the \
             current value 8",
        ),
        (
            "listener.name.plaintext.num.network.threads=99",
            "Dynamic thread count update validation failed for num.network.threads=99, value should not be greater \
             than double the current value 3",
        ),
        (
            "log.cleaner.threads=3",
            "Log cleaner threads cannot be increased to more than double the current value 1",
        ),
        ("listener.name.plaintext.max.connections=0", "Invalid max.connections 0"),
        ("max.connection.creation.rate=0", "Invalid max.connection.creation.rate 0"),
        (
            "metric.reporters=x",
            "Validation of dynamic config update of Set(metric.reporters) failed with class class \
             kafka.server.DynamicMetricsReporters",
        ),
    ] {
        let error = alter(change).unwrap_err();
        let expected = format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: {reason} for configuration Invalid dynamic \
             configuration"
        );
        assert_eq!((error.code, error.message), (Code::InvalidRequest, expected));
    }
    let secret = alter("listener.name.a.ssl.key.password=hush|num.io.threads=x").unwrap_err();
    assert!(!secret.message.contains("hush"));
}

#[test]
fn elr_restricts_min_insync_replicas_to_the_cluster_level() {
    let file = load("-");
    let cluster = props("min.insync.replicas=1");
    let layers = Layers::resolve(&file, &cluster, &Props::new());
    let alter = |elr, scope, existing: &Props, change: &str| {
        alter::alter_broker(&file, &layers, elr, scope, existing, Changes::Incremental(&changes(change)))
            .map(|writes| writes.len())
            .map_err(|error| (error.code, error.message))
    };
    let rejected = |message: &str| Err((Code::InvalidConfig, message.to_string()));
    let none = Props::new();
    assert_eq!(alter(true, Scope::Cluster, &cluster, "min.insync.replicas=2"), Ok(1));
    assert_eq!(
        alter(true, Scope::Cluster, &cluster, "-min.insync.replicas="),
        rejected("Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
    );
    assert_eq!(
        alter(true, Scope::Broker, &none, "min.insync.replicas=2"),
        rejected("Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
    );
    assert_eq!(alter(false, Scope::Broker, &none, "min.insync.replicas=2"), Ok(1));
    assert_eq!(alter(false, Scope::Cluster, &cluster, "-min.insync.replicas="), Ok(1));
}

#[test]
fn create_topics_rejects_invalid_configs() {
    let layers = plain(&load("-"));
    let made =
        alter::create_topic(&layers, &[("retention.ms", Some("1")), ("retention.ms", Some("2"))]).unwrap();
    assert_eq!(made, props("retention.ms=2"));
    let error = alter::create_topic(&layers, &[("retention.ms", None)]).unwrap_err();
    assert_eq!(error.message, "Null value not supported for topic configs: retention.ms");
    let error = alter::create_topic(&layers, &[("no.such.key", Some("1"))]).unwrap_err();
    assert_eq!(
        (error.code, error.message.as_str()),
        (Code::InvalidConfig, "Unknown topic config name: no.such.key")
    );
}

#[test]
fn topic_configs_follow_source_precedence() {
    let file =
        load("log.retention.hours=3|log.roll.hours=2|min.insync.replicas=2|log.cleanup.policy=compact");
    let cluster = props("log.retention.ms=77|log.segment.bytes=2000000");
    let layers = Layers::resolve(&file, &cluster, &props("log.segment.bytes=3000000"));
    let config = TopicConfig::resolve(&layers, &props("max.compaction.lag.ms=5|compression.type=zstd"));
    assert_eq!(config.retention_ms, 77);
    assert_eq!((config.segment_ms, config.segment_ms_max()), (7_200_000, 5));
    assert_eq!(config.segment_bytes(), 3_000_000);
    assert_eq!(config.min_insync_replicas, 2);
    assert!(config.is_compacted() && !config.is_deleted());
    let codec = config.codec().unwrap();
    assert_eq!(config.codec_level(codec), Some(3));
    // A stored value that cannot be read counts as not set.
    let lists = "leader.replication.throttled.replicas=0:1, 07:2,,9999999999:1|follower.replication.throttled.replicas=*";
    let config = TopicConfig::resolve(&layers, &props(lists));
    let leaders = &config.leader_replication_throttled_replicas;
    assert_eq!([(0, 1), (7, 2), (1, 0)].map(|it| leaders.contains(it.0, it.1)), [true, true, false]);
    assert!(config.follower_replication_throttled_replicas.contains(1, 0));
    let config = TopicConfig::resolve(&layers, &props("retention.ms=nonsense"));
    assert_eq!(config.retention_ms, 77);
    assert_eq!(TopicConfig::presets().retention_ms, 604_800_000);
}

#[test]
fn create_topics_lists_the_configs_of_a_new_topic_with_their_sources() {
    let file = load("log.retention.hours=3");
    let layers = Layers::resolve(&file, &props("min.insync.replicas=1"), &Props::new());
    let listed = created_configs(&file, &layers, &props("segment.ms=9"));
    let find = |name: &str| {
        let (_, value, source) = listed.iter().find(|(known, _, _)| *known == name).unwrap();
        (value.as_deref(), *source as i8)
    };
    assert_eq!(find("retention.ms"), (Some("10800000"), 4));
    assert_eq!(find("min.insync.replicas"), (Some("1"), 3));
    assert_eq!(find("segment.ms"), (Some("9"), 1));
    assert_eq!(find("flush.ms"), (Some("9223372036854775807"), 5));
    assert_eq!(listed.len(), 37, "the internal key is not listed");
    let internal = created_configs(&file, &layers, &props("internal.segment.bytes=1000"));
    assert_eq!(internal.len(), 38, "the internal key is listed once set");
    assert!(listed.is_sorted_by_key(|(name, _, _)| *name));
}

#[test]
fn group_configs_are_clamped_to_the_brokers_bounds() {
    let layers = plain(&load("-"));
    let config = GroupConfig::resolve(
        &layers,
        &props("consumer.session.timeout.ms=99999|share.delivery.count.limit=90"),
    );
    assert_eq!(config.consumer_session_timeout_ms, 60_000);
    assert_eq!(config.share_delivery_count_limit, 10);
    assert_eq!(config.streams_assignor_name.as_deref(), Some("sticky"));
    assert_eq!(config.consumer_heartbeat_interval_ms, 5000);
}

#[test]
fn broker_and_listener_configs_follow_source_precedence() {
    let file = load(
        "max.connections=100|listener.name.plaintext.max.connections=50|max.connections.per.ip.overrides=h:3",
    );
    let cluster =
        props("max.connections=90|follower.replication.throttled.rate=7|leader.replication.throttled.rate=8");
    let broker = props("listener.name.controller.max.connections=5|leader.replication.throttled.rate=9");
    let config = BrokerConfig::read(&Layers::resolve(&file, &cluster, &broker));
    assert_eq!(config.values.max_connections, 90);
    let limits: Vec<(&str, i32)> =
        config.listeners.iter().map(|limits| (limits.name.as_str(), limits.connections_max)).collect();
    assert_eq!(limits, [("PLAINTEXT", 50), ("CONTROLLER", 5)]);
    assert_eq!(config.connections_per_ip_max, [("h".to_string(), 3)]);
    assert_eq!(config.leader_replication_throttled_rate, 9);
    assert_eq!(config.follower_replication_throttled_rate, 7);
    assert_eq!(config.replica_alter_log_dirs_rate_max, i64::MAX);
    assert!(!config.values.unclean_leader_election_enable);
}

#[test]
fn random_config_changes_do_not_panic() {
    let mut rng = protocol::Rng::new(5);
    let file = load("-");
    let layers = plain(&file);
    let texts = [
        "",
        ",",
        "-1",
        "x",
        "compact",
        "delete,compact",
        "*",
        "0:1",
        "9223372036854775807",
        "true",
        "a=b",
        "[",
        "\0",
    ];
    let tables = [
        &metadata::config::keys::BROKER,
        &metadata::config::keys::TOPIC,
        &metadata::config::keys::GROUP,
        &metadata::config::keys::CLIENT_METRICS,
    ];
    for _ in 0..3_000 {
        let table = tables[rng.below(4) as usize];
        let picked: Vec<Change<'_>> = (0..rng.below(4))
            .map(|_| Change {
                key: match rng.below(8) {
                    0 => texts[rng.below(texts.len() as u64) as usize],
                    1 => "listener.name.x.",
                    _ => table.keys()[rng.below(table.keys().len() as u64) as usize].name,
                },
                op: rng.below(6) as i8 - 1,
                value: (rng.below(9) > 0).then(|| texts[rng.below(texts.len() as u64) as usize]),
            })
            .collect();
        let change = Changes::Incremental(&picked);
        let existing = props("cleanup.policy=x|num.io.threads=1");
        let _ = alter::alter_topic(&layers, &existing, change);
        let _ = alter::alter_group(&layers, "g", &existing, change);
        let _ = alter::alter_client_metrics("m", &existing, change);
        let scope = if rng.one_in(2) { Scope::Broker } else { Scope::Cluster };
        let _ = alter::alter_broker(&file, &layers, false, scope, &existing, change);
    }
}

/// `listeners` was set dynamically, and `server.properties` gained another listener later.
#[test]
fn stale_dynamic_listeners_do_not_close_a_new_static_listener() {
    let map = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:PLAINTEXT,E2:PLAINTEXT";
    let file = load(&format!("{map}|listeners=PLAINTEXT://:9092,CONTROLLER://:9093,E2://:9095"));
    let before = "PLAINTEXT://:9092,CONTROLLER://:9093,EXTRA://:9094";
    let broker = Props::from([("listeners".to_string(), before.to_string())]);
    let layers = Layers::resolve(&file, &Props::new(), &broker);
    assert!(layers.ignored.is_some());
    assert!(layers.node.listeners.iter().any(|listener| listener.name == "E2"));
}

#[test]
fn dropping_an_invalid_dynamic_config_keeps_listener_overrides_in_effect() {
    const LIMIT: &str = "listener.name.plaintext.max.connections";
    let layers =
        Layers::resolve(&load("-"), &Props::new(), &props(&format!("{LIMIT}=5|cordoned.log.dirs=/gone")));
    assert!(!layers.originals.contains_key("cordoned.log.dirs"));
    assert_eq!(layers.originals[LIMIT], "5");
}

#[test]
fn a_class_that_would_stop_the_broker_cannot_be_set_but_can_be_deleted() {
    let file = load("-");
    for key in [
        "listener.name.a.ssl.engine.factory.class",
        "listener.name.a.plain.sasl.server.callback.handler.class",
        "listener.name.a.plain.sasl.login.class",
    ] {
        let set = format!("{key}=com.example.Plugin");
        let alter = |stored: &Props, text: &str| {
            let layers = Layers::resolve(&file, &Props::new(), stored);
            alter::alter_broker(
                &file,
                &layers,
                false,
                Scope::Broker,
                stored,
                Changes::Incremental(&changes(text)),
            )
        };
        assert!(alter(&Props::new(), &set).is_err_and(|error| error.message.contains(key)), "{key}");
        let stored = props(&format!("{set}|ssl.engine.factory.class=com.example.Other"));
        assert_eq!(alter(&stored, &format!("-{key}=")), Ok(vec![(key.to_owned(), None)]));
    }
}

/// Kafka and 0.2.0 do not know the key, and store any value. Balances and drains write to the same layer.
#[test]
fn a_stored_invalid_slow_request_threshold_is_ignored_and_blocks_no_other_change() {
    const KEY: &str = slow_requests::KEY;
    let file = load(&format!("{KEY}=7"));
    let stored = props(&format!("{KEY}=1s"));
    let layers = Layers::resolve(&file, &stored, &stored);
    for scope in [Scope::Cluster, Scope::Broker] {
        let is_accepted = |text: &str| {
            alter::alter_broker(&file, &layers, false, scope, &stored, Changes::Incremental(&changes(text)))
                .is_ok()
        };
        let texts = ["log.retention.ms=5", &format!("-{KEY}="), &format!("{KEY}=5"), &format!("{KEY}=2s")];
        assert_eq!(texts.map(is_accepted), [true, true, true, false]);
    }
    assert_eq!(slow_requests::threshold_ms(&layers.originals), 7);
}

#[test]
fn a_stored_list_with_a_duplicate_blocks_no_other_change() {
    let file = load("-");
    let stored = props("log.cleanup.policy=delete,delete");
    let layers = Layers::resolve(&file, &stored, &stored);
    for scope in [Scope::Cluster, Scope::Broker] {
        let is_accepted = |text: &str| {
            alter::alter_broker(&file, &layers, false, scope, &stored, Changes::Incremental(&changes(text)))
                .is_ok()
        };
        let texts = ["log.retention.ms=5", "log.cleanup.policy=delete", "log.cleanup.policy=compact,compact"];
        assert_eq!(texts.map(is_accepted), [true, true, false]);
    }
}

/// KAFKA-19851. Kafka 3 has stored keys that are gone, and Kafka 4.5 stores keys and values that are new.
#[test]
fn stored_configs_of_other_releases_do_not_block_a_change() {
    let layers = plain(&load("-"));
    let alter = |kind, stored: &str, change: &str| {
        let resource = Resource { kind, name: "r".to_owned() };
        let mut replay = Replay::new(Image::empty());
        for (key, value) in props(stored) {
            replay.apply(&Record::Config { resource: resource.clone(), key, value: Some(value) }).unwrap();
        }
        let existing = replay.image().config(&resource).cloned().unwrap_or_default();
        let changes = changes(change);
        let changes = Changes::Incremental(&changes);
        match kind {
            ResourceKind::TOPIC => alter::alter_topic(&layers, &existing, changes),
            ResourceKind::GROUP => alter::alter_group(&layers, "r", &existing, changes),
            _ => alter::alter_client_metrics("r", &existing, changes),
        }
    };
    let topic = (ResourceKind::TOPIC, "retention.ms=1000");
    let group = (ResourceKind::GROUP, "share.auto.offset.reset=earliest");
    for ((kind, change), stored) in [
        (topic, "message.format.version=2.8"),
        (topic, "message.timestamp.difference.max.ms=5"),
        (topic, "compression.type=later"),
        (topic, "segment.bytes=1000"),
        (group, "share.release.backoff.mode=fixed"),
        (group, "streams.assignor.name=spread"),
        (group, "share.isolation.level=later"),
        (group, "errors.deadletterqueue.topic.name=dead letters"),
        ((ResourceKind::CLIENT_METRICS, "interval.ms=1000"), "later.key=1"),
        ((ResourceKind::CLIENT_METRICS, "interval.ms=1000"), "match=client_id=a=b"),
    ] {
        assert_eq!(alter(kind, stored, change).map(|writes| writes.len()), Ok(1), "{stored}");
        assert!(alter(kind, "-", stored).is_err(), "{stored} cannot be set");
    }
    let stored = "message.format.version=2.8|max.compaction.lag.ms=5";
    assert!(alter(ResourceKind::TOPIC, stored, "min.compaction.lag.ms=6").is_err(), "the rest is validated");
}

#[test]
fn dead_letter_topic_must_have_a_legal_name() {
    let layers = plain(&load("-"));
    let long = "a".repeat(250);
    for (name, is_legal) in [("", true), ("dlq.a-1_", true), ("a b", false), ("..", false), (&long, false)] {
        let changes = [Change::set("errors.deadletterqueue.topic.name", name)];
        let result = alter::alter_group(&layers, "g", &Props::new(), Changes::Incremental(&changes));
        assert_eq!(
            result.err().map(|error| error.code),
            (!is_legal).then_some(Code::InvalidConfig),
            "{name}"
        );
    }
}

#[test]
fn ssl_max_net_write_buffer_bytes_is_validated_as_in_kafka_4_4_1() {
    let file = load("-");
    for key in ["ssl.max.net.write.buffer.bytes", "listener.name.plaintext.ssl.max.net.write.buffer.bytes"] {
        for (value, is_valid) in [("65535", false), ("65536", true), ("1048576", true), ("1048577", false)] {
            for scope in [Scope::Broker, Scope::Cluster] {
                let changes = [Change::set(key, value)];
                let changes = Changes::Incremental(&changes);
                let result = alter::alter_broker(&file, &plain(&file), false, scope, &Props::new(), changes);
                assert_eq!(result.is_ok(), is_valid, "{key}={value} {scope:?}: {result:?}");
            }
        }
    }
}

/// KAFKA-20901. DescribeLogDirs reports absolute paths.
#[test]
fn relative_log_dir_can_be_cordoned_by_its_absolute_path() {
    let absolute = std::env::current_dir().unwrap().join("data").display().to_string();
    for (dirs, cordoned, is_valid) in [
        ("data,other", absolute.as_str(), true),
        ("./data/", "data", true),
        (&absolute, "data", true),
        ("data", "/elsewhere/data", false),
    ] {
        let file = props(&format!("{BASE}|log.dirs={dirs}|cordoned.log.dirs={cordoned}"));
        assert_eq!(StaticConfig::load(file).is_ok(), is_valid, "{cordoned} of {dirs}");
    }
}
