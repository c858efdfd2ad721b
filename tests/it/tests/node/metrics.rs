//! Checks a node's HTTP metrics and probes against the traffic it served.

use bodies::otlp::{gauge, metrics_data, sum};
use client::{Connection, FetchOptions, ProduceOptions};
use it::http::{call, encode, get, send};
use it::node::Node;
use it::scrape::Scrape;
use protocol::client::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::push_telemetry::PushTelemetryRequest;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp, Uuid};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;

const ADMIN: &str = "corelog.admin.listener";

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "metrics", Duration::from_secs(20)).expect("the node serves")
}

/// Creates a topic and waits for its leaders.
fn create_topic(node: &mut Node, topic: &str, partitions: i32) {
    connect(node).create_topic(topic, partitions, 1, &[]).expect("a new name");
    node.wait_for_leaders(topic, partitions);
}

/// Builds a batch of `count` records with 100-byte values.
fn batch(count: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset(0));
    (0..count)
        .for_each(|number| builder.append(Timestamp(1_700_000_000_000 + number), None, Some(&[7; 100]), []));
    builder.finish().to_vec()
}

#[test]
fn topic_and_request_metrics_match_client_traffic() {
    let (mut node, admin) = Node::with_admin("counts", &[("corelog.shards", "2")]);
    create_topic(&mut node, "counted", 3);
    let mut connection = connect(&node);
    let mut messages = 0;
    let mut bytes = 0;
    for (partition, count) in [(0, 1), (1, 5), (2, 7), (0, 2)] {
        let batch = batch(count);
        connection
            .produce("counted", partition, &batch, &ProduceOptions::default())
            .expect("the produce succeeds");
        messages += count;
        bytes += batch.len();
    }
    let mut fetched = 0;
    for partition in 0..3 {
        let response = connection.fetch("counted", partition, Offset(0), &FetchOptions::default());
        fetched += response.expect("there is something").records.len() as i64;
    }
    assert_eq!(fetched, messages);
    // One Produce goes to an unknown partition.
    let wrong = connection.produce("counted", 9, &batch(1), &ProduceOptions::default());
    assert_eq!(wrong.expect_err("the request is rejected").code(), Some(3));

    let scrape = Scrape::of(admin);
    let of_topic = |name: &str| {
        scrape.value(&format!("kafka_server_brokertopicmetrics_{name}_total"), &[("topic", "counted")])
    };
    assert_eq!(of_topic("messagesin"), messages as f64);
    assert_eq!(of_topic("bytesin"), bytes as f64);
    assert_eq!(of_topic("bytesout"), bytes as f64);
    assert_eq!(of_topic("totalproducerequests"), 4.0);
    assert_eq!(of_topic("totalfetchrequests"), 3.0);
    assert_eq!(
        of_topic("failedproducerequests"),
        0.0,
        "a partition that is not there is no failure of the node"
    );
    assert_eq!(scrape.value("kafka_server_brokertopicmetrics_messagesin_total", &[]), messages as f64);

    let request = |name| scrape.sum("kafka_network_requestmetrics_requests_total", &[("request", name)]);
    assert_eq!((request("Produce"), request("Fetch"), request("CreateTopics")), (5.0, 3.0, 1.0));
    let errors = |name, error| {
        scrape.sum("kafka_network_requestmetrics_errors_total", &[("request", name), ("error", error)])
    };
    assert_eq!(errors("Produce", "NONE"), 4.0);
    assert_eq!(errors("Produce", "UNKNOWN_TOPIC_OR_PARTITION"), 1.0);
    assert_eq!(errors("Fetch", "NONE"), 6.0, "each answer and each of its rows");
    assert_eq!(
        scrape.value("kafka_network_requestmetrics_totaltimems_count", &[("request", "Produce")]),
        5.0
    );

    let ends = scrape.sum("kafka_log_log_logendoffset", &[("topic", "counted")]);
    assert_eq!(ends, messages as f64);
    assert_eq!(scrape.sum("kafka_log_log_size", &[("topic", "counted")]), bytes as f64);
    assert_eq!(scrape.value("kafka_server_replicamanager_partitioncount", &[]), 3.0);
    assert_eq!(scrape.value("kafka_server_replicamanager_leadercount", &[]), 3.0);
    assert_eq!(scrape.value("kafka_controller_kafkacontroller_globaltopiccount", &[]), 1.0);
    node.wait_until("only this connection is left", |_| {
        let name = "kafka_server_socket_server_metrics_connection_count";
        Scrape::of(admin).sum(name, &[("listener", "PLAINTEXT")]) == 1.0
    });

    connection.delete_topic("counted").expect("it is there");
    let scrape = Scrape::of(admin);
    let name = "kafka_server_brokertopicmetrics_messagesin_total";
    assert_eq!(scrape.all(name, &[("topic", "counted")]).count(), 0, "it is gone");
    assert_eq!(scrape.value(name, &[]), messages as f64, "the total stays");
}

#[test]
fn rejected_batches_are_counted_by_their_reason() {
    let (mut node, admin) =
        Node::with_admin("refused", &[("message.max.bytes", "1000"), ("log.cleanup.policy", "compact")]);
    create_topic(&mut node, "t", 1);
    let mut flipped = batch(1);
    flipped[100] ^= 1;
    for batch in [batch(20), flipped, batch(3)] {
        connect(&node)
            .produce("t", 0, &batch, &ProduceOptions::default())
            .expect_err("the request is rejected");
    }
    let scrape = Scrape::of(admin);
    let counts = ["bytesrejected", "invalidmessagecrcrecords", "nokeycompactedtopicrecords"]
        .map(|name| scrape.value(&format!("kafka_server_brokertopicmetrics_{name}_total"), &[]));
    assert_eq!(counts, [batch(20).len() as f64, 1.0, 3.0]);
}

#[test]
fn the_queries_of_well_known_dashboards_find_their_series() {
    let (mut node, admin) = Node::with_admin("dashboards", &[]);
    create_topic(&mut node, "shown", 1);
    let scrape = Scrape::of(admin);
    for (name, labels) in it::prometheus::dashboard_series() {
        let has_all = scrape.all(name, &[]).any(|s| labels.iter().all(|label| s.labels.contains_key(*label)));
        assert!(has_all, "no series for {name} {labels:?}");
    }
}

#[test]
fn request_histograms_exist_from_the_start_and_connections_count_by_software() {
    let (node, admin) = Node::with_admin("from-start", &[]);
    let mut connection = connect(&node);
    connection.versions().expect("a response");
    let scrape = Scrape::of(admin);
    for request in ["Produce", "FetchConsumer", "FetchFollower", "OffsetCommit"] {
        let count = scrape.value("kafka_network_requestmetrics_totaltimems_count", &[("request", request)]);
        assert_eq!(count, 0.0, "{request}");
    }
    let software = [("clientSoftwareName", "corelog"), ("listener", "PLAINTEXT")];
    assert!(scrape.sum("kafka_server_socket_server_metrics_connections_software", &software) >= 1.0);
    assert!(scrape.sum("kafka_server_socket_server_metrics_connection_creation_rate", &[]) > 0.0);
    assert!(scrape.value("kafka_server_raftmetrics_commit_latency_max_total", &[]) > 0.0);
    const BLOCKED: &str = "kafka_network_acceptor_acceptorblockedpercent_count_total";
    assert_eq!(scrape.sum(BLOCKED, &[]), 0.0);
}

#[test]
fn throttled_produce_is_late_for_its_topic_and_a_wait_for_records_is_no_delay() {
    let (mut node, admin) = Node::with_admin("late", &[("corelog.slow.request.ms", "5000")]);
    let mut connection = connect(&node);
    for topic in ["prompt", "late"] {
        create_topic(&mut node, topic, 1);
    }
    let idle = FetchOptions { max_wait_ms: 1100, min_bytes: 1, ..FetchOptions::default() };
    connection.fetch("prompt", 0, Offset(0), &idle).expect("it times out");
    connection.produce("prompt", 0, &batch(1), &ProduceOptions::default()).expect("it is appended");
    node.tool("configs --alter --entity-type clients --entity-default --add-config producer_byte_rate=100");
    connection.produce("late", 0, &batch(100), &ProduceOptions::default()).expect("it is appended");
    node.wait_until("both are timed", |_| Scrape::of(admin).value("corelog_produces_total", &[]) == 2.0);
    let scrape = Scrape::of(admin);
    assert_eq!(scrape.value("corelog_late_produces_total", &[]), 1.0);
    for (topic, late_count) in [("prompt", 0.0), ("late", 1.0)] {
        assert_eq!(scrape.value("corelog_topic_produces_total", &[("topic", topic)]), 1.0);
        assert_eq!(scrape.value("corelog_topic_late_produces_total", &[("topic", topic)]), late_count);
    }
    let within = |request, bound| {
        scrape.value("corelog_request_duration_seconds_bucket", &[("request", request), ("le", bound)])
    };
    assert_eq!([within("Produce", "5"), within("Produce", "+Inf")], [1.0, 2.0]);
    assert_eq!(within("FetchConsumer", "1"), 1.0);
    assert!(scrape.value("corelog_request_duration_seconds_sum", &[("request", "Produce")]) > 5.0);
}

#[test]
fn acceptor_counts_the_time_at_its_connection_limit() {
    let (mut node, admin) = Node::with_admin("blocked", &[("listener.name.plaintext.max.connections", "2")]);
    let _waiting = [(); 4].map(|()| std::net::TcpStream::connect(node.address()).expect("the node listens"));
    node.wait_until("the listener is blocked", |_| {
        Scrape::of(admin).sum("kafka_network_acceptor_acceptorblockedpercent_count_total", &[]) > 0.0
    });
}

/// Series missing from the recording. Kafka has them only with tiered storage, after a failure or after a
/// ShareFetch, or only since 4.4.1, or Strimzi's rules omit or rename them.
const BESIDE: [&str; 15] = [
    "kafka_server_fetchsessioncache_fetchsessionpartitionlimitexceeded",
    "kafka_server_delayedremote",
    "kafka_server_brokertopicmetrics_remote",
    "kafka_server_brokertopicmetrics_buildremote",
    "kafka_server_brokertopicmetrics_totalshare",
    "kafka_server_delayedsharefetchmetrics_",
    "kafka_server_share_coordinator_metrics_",
    "kafka_server_app_info_",
    "kafka_server_transaction_coordinator_metrics_",
    "kafka_server_brokertopicmetrics_failed",
    "kafka_coordinator_group_",
    "kafka_server_group_coordinator_metrics_",
    "kafka_server_client_metrics_",
    "kafka_network_processor_idlepercent",
    "kafka_network_socketserver_networkprocessoravgidlepercent",
];

#[test]
fn names_and_labels_are_those_of_kafka_behind_the_exporter() {
    let (mut node, admin) = Node::with_admin("exporter", &[]);
    create_topic(&mut node, "shown", 1);
    connect(&node).produce("shown", 0, &batch(1), &ProduceOptions::default()).expect("the produce succeeds");
    let recorded: Vec<&str> = include_str!("../../dashboards/exporter.txt").lines().collect();
    let scrape = Scrape::of(admin);
    let ours = scrape.0.iter().filter(|series| series.name.starts_with("kafka_"));
    let mut wrong: Vec<String> = ours
        .filter(|series| !BESIDE.iter().any(|name| series.name.starts_with(name)))
        // Skips the `_count` of summaries, which the JMX exporter dropped in version 1.
        .filter(|series| !series.name.ends_with("_count") || series.name.ends_with("connection_count"))
        .map(|series| {
            let labels = series.labels.keys().map(String::as_str);
            [series.name.as_str()].into_iter().chain(labels).collect::<Vec<_>>().join(" ")
        })
        .filter(|line| !recorded.contains(&line.as_str()))
        .collect();
    wrong.dedup();
    assert!(wrong.is_empty(), "no such series of Kafka:\n{}", wrong.join("\n"));
}

/// Client telemetry (KIP-714) cannot impersonate another client or the broker's own series.
#[test]
fn client_telemetry_appears_in_broker_metrics() {
    const CLIENT_METRICS: i8 = 16;
    let (mut node, admin) = Node::with_admin("clients", &[("corelog.client.telemetry", "true")]);
    let config = |name: &'static str, value: &'static str| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let resource = AlterConfigsResource {
        resource_type: CLIENT_METRICS,
        resource_name: "all".into(),
        configs: vec![config("metrics", "*"), config("interval.ms", "100")],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    connect(&node).call_highest(&request).expect("a response");

    let asks = GetTelemetrySubscriptionsRequest { client_instance_id: Uuid([7; 16]) };
    let call = |connection: &mut Connection| {
        let requested = connection.call_highest(&asks).expect("a response");
        (requested.subscription_id, requested.requested_metrics == ["*"])
    };
    node.wait_until("clients are asked for everything", |node| call(&mut connect(node)).1);
    let mut connection = connect(&node);
    let (subscription_id, _) = call(&mut connection);
    let hostile: &[_] =
        &[("client_id", "another"), ("node-id", "1"), ("node.id", "2"), ("__name__", "up"), ("1", "\"")];
    let metrics = [
        gauge("org.apache.kafka.consumer.lag", &[(hostile, 1.5)]),
        sum("org.apache.kafka.consumer.fetches", &[(&[], 2.0)]),
        gauge("org.apache.kafka.consumer/lag", &[(hostile, 9.0)]),
        gauge("up", &[(&[], 0.0)]),
        gauge("kafka.log.log.size", &[(&[], 0.0)]),
    ];
    let metrics = metrics_data(&[("group_id", "g")], &metrics).into();
    let push = PushTelemetryRequest {
        client_instance_id: asks.client_instance_id,
        subscription_id,
        metrics,
        ..Default::default()
    };
    assert_eq!(connection.call_highest(&push).expect("a response").error_code, 0);

    let scrape = Scrape::of(admin);
    let who = [("client_id", "metrics"), ("client_source_address", "127.0.0.1"), ("group_id", "g")];
    let own = |name: &str| {
        let found: Vec<_> = scrape.all(name, &who).collect();
        assert_eq!(found.len(), 1, "{name}: {found:?}");
        (found[0].value, found[0].labels.len())
    };
    let (_, labels_count) = own("org_apache_kafka_consumer_fetches_total");
    assert_eq!(own("org_apache_kafka_consumer_fetches_total").0, 2.0);
    assert_eq!(own("org_apache_kafka_consumer_lag"), (1.5, labels_count + 2), "`node_id` and `_1`");
    assert_eq!(scrape.all("up", &[]).count(), 0);
    assert_eq!(scrape.all("kafka_log_log_size", &who).count(), 0);
    // The client reconnects while its earlier connections are still open.
    let successors = [2.5, 3.5].map(|lag| {
        let mut successor = connect(&node);
        call(&mut successor);
        let metrics =
            metrics_data(&[("group_id", "g")], &[gauge("org.apache.kafka.consumer.lag", &[(hostile, lag)])]);
        let push = PushTelemetryRequest { metrics: metrics.into(), ..push.clone() };
        assert_eq!(successor.call_highest(&push).expect("a response").error_code, 0);
        assert_eq!(Scrape::of(admin).sum("org_apache_kafka_consumer_lag", &who), lag);
        successor
    });
    drop((connection, successors));
    node.wait_until("it is forgotten", |_| {
        Scrape::of(admin).all("org_apache_kafka_consumer_lag", &[]).count() == 0
    });
}

#[test]
fn jolokia_serves_kafkas_mbeans() {
    let (mut node, admin) = Node::with_admin("jolokia", &[]);
    create_topic(&mut node, "t", 1);
    connect(&node).produce("t", 0, &batch(3), &ProduceOptions::default()).expect("the produce succeeds");
    let version = get(admin, "/jolokia/version");
    assert!(version.contains("\"protocol\":\"7.2\""), "{version}");
    let one =
        get(admin, "/jolokia/read/kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=t/Count");
    assert!(one.contains("\"value\":3,") || one.contains("\"value\":3}"), "{one}");
    let body = r#"[{"type":"read","mbean":"kafka.log:name=LogEndOffset,type=Log,*","attribute":"Value"},
        {"type":"read","mbean":"kafka.server:type=Nothing"}]"#;
    let (status, many) = call(admin, "POST", "/jolokia/", body).expect("a response");
    assert_eq!(status, 200);
    assert!(
        many.contains(r#""kafka.log:name=LogEndOffset,partition=0,topic=t,type=Log":{"Value":3}"#),
        "{many}"
    );
    assert!(many.contains("javax.management.InstanceNotFoundException"), "{many}");
    // Telegraf's path, and Metricbeat's parameter.
    let body = r#"{"type":"read","mbean":"kafka.log:name=LogDirectoryOffline,*"}"#;
    let (_, dirs) = call(admin, "POST", "/jolokia/read?canonicalNaming=false", body).expect("a response");
    assert!(
        dirs.contains(r#""kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory=\"/"#),
        "{dirs}"
    );
    let build = [("version", env!("CARGO_PKG_VERSION"))];
    assert_eq!(Scrape::of(admin).value("corelog_build_info", &build), 1.0);
}

fn search(admin: SocketAddr, pattern: &str) -> Vec<String> {
    let response: Value = serde_json::from_str(&get(admin, &format!("/jolokia/search/{pattern}"))).unwrap();
    serde_json::from_value(response["value"].clone()).unwrap()
}

#[test]
fn mbeans_that_kafka_would_not_have_are_absent_and_their_counters_start_at_zero() {
    let (mut node, admin) = Node::with_admin("absent", &[("metrics.jmx.exclude", "kafka.log:type=Log,.*")]);
    create_topic(&mut node, "t", 1);
    connect(&node).produce("t", 0, &batch(3), &ProduceOptions::default()).expect("the produce succeeds");
    assert_eq!(search(admin, "*:type=BrokerTopicMetrics,topic=t,*").len(), 5);
    for pattern in ["*:name=*RemoteCopy*,*", "*:type=DelayedRemote*,*", "kafka.log:type=Log,*"] {
        assert_eq!(search(admin, pattern), [""; 0], "{pattern}");
    }
    let scrape = Scrape::of(admin);
    assert_eq!(scrape.value("kafka_server_brokertopicmetrics_remotecopybytes_total", &[]), 0.0);
    for name in ["totalsharefetchrequests", "failedproducerequests"] {
        assert_eq!(
            scrape.value(&format!("kafka_server_brokertopicmetrics_{name}_total"), &[("topic", "t")]),
            0.0
        );
    }
    assert_eq!(scrape.sum("kafka_log_log_logendoffset", &[("topic", "t")]), 3.0);
    node.tool("configs --alter --broker-defaults --add-config metrics.jmx.exclude=none");
    node.wait_until("the dynamic filter applies", |_| search(admin, "kafka.log:type=Log,*").len() == 4);
}

#[test]
fn jolokia_answers_a_bulk_request_that_grows_with_the_partitions() {
    let (mut node, admin) = Node::with_admin("bulk", &[]);
    create_topic(&mut node, "t", 100);
    // Each of these has 2,000 values.
    let body = Value::from(vec![json!({ "type": "read", "mbean": "kafka.*:partition=*,*" }); 110]);
    let request = encode("POST", "/jolokia/", &[("host", "localhost")], &body.to_string());
    let response = send(admin, &request, Duration::from_mins(1)).expect("a response");
    assert_eq!(response.body.matches("\"status\":200").count(), 110);
}

#[test]
fn running_node_passes_readiness_and_liveness_probes() {
    let (mut node, admin) = Node::with_admin("health", &[]);
    node.wait_until("it is ready", |_| {
        call(admin, "GET", "/ready", "").is_ok_and(|(status, _)| status == 200)
    });
    assert_eq!(get(admin, "/live"), "live\n");
    assert_eq!(call(admin, "GET", "/other", "").expect("a response").0, 404);
    assert!(node.stop().success());
}

#[test]
fn admin_port_in_use_only_logs_an_error() {
    let (_first, admin) = Node::with_admin("taken", &[]);
    let mut second = Node::up("taken", &[(ADMIN, &admin.to_string())]);
    second
        .wait_until("it has tried the port", |node| node.times_logged("cannot open the admin listener") > 0);
    assert!(second.stop().success());
    let log = second.log();
    let lines: Vec<&str> =
        log.lines().filter(|line| line.contains("cannot open the admin listener")).collect();
    assert!(matches!(lines[..], [line] if line.contains("level=error")), "{log}");
}

#[test]
fn idle_admin_connections_do_not_block_a_probe() {
    let (_node, admin) = Node::with_admin("silent", &[]);
    get(admin, "/live");
    let _silent = [(); 192].map(|()| std::net::TcpStream::connect(admin).expect("the node listens"));
    assert_eq!(get(admin, "/live").trim(), "live");
}
