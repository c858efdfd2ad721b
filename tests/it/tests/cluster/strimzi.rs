//! What Strimzi reads from a node: the series of its dashboards, and the configs that its operator compares.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};

use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, connect, eventually, wait_until};
use it::http::{call, get};
use it::node::free_ports;
use it::prometheus::series_of;
use it::scrape::Scrape;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

const ALLOWLIST: &str = "prometheus.metrics.reporter.allowlist";
const REPORTER: &str = "io.strimzi.kafka.metrics.prometheus.ServerKafkaMetricsReporter";
const IDLE: &str = "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total";

/// Starts a node with these roles and a broker. Returns their admin addresses, and those of their reporters.
fn start(roles: &'static str, settings: &[(&str, &str)]) -> (Cluster, [[SocketAddr; 2]; 2]) {
    let own = [
        ("metric.reporters", REPORTER),
        ("kafka.metrics.reporters", "io.strimzi.kafka.metrics.prometheus.ServerYammerMetricsReporter"),
        ("prometheus.metrics.reporter.listener.enable", "true"),
        ("corelog.shards", "1"),
    ];
    let mut cluster =
        Cluster::format("strimzi", &[roles, BROKER], Voters::Static, &[&own, settings].concat());
    let [admins, reporters] =
        [(); 2].map(|()| free_ports::<2>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port))));
    for (id, (admin, reporter)) in (1..).zip(admins.iter().zip(reporters)) {
        let reporter = format!("prometheus.metrics.reporter.listener=http://{reporter}");
        crate::set(&cluster[id], &[&format!("corelog.admin.listener={admin}"), &reporter]);
    }
    cluster.start(cluster.ids());
    wait_until("the ports are open", || admins.iter().all(|at| call(*at, "GET", "/live", "").is_ok()));
    (cluster, [admins, reporters])
}

#[test]
fn strimzi_dashboards_find_their_series_with_the_exporter_and_the_reporter() {
    let (cluster, [admins, reporters]) = start(BOTH, &[]);
    cluster.create("t", 1, 2);
    cluster[1].tool("producer-perf-test --topic t --num-records 7 --record-size 10 --throughput -1");
    let [leader, observer] = reporters.map(Scrape::of);
    for (scrape, list) in [
        (&Scrape::of(admins[0]), include_str!("../../dashboards/strimzi-kafka.txt")),
        (&Scrape::of(admins[0]), include_str!("../../dashboards/strimzi-kraft.txt")),
        (&Scrape::of(admins[1]), include_str!("../../dashboards/strimzi-kraft.txt")),
        (&leader, include_str!("../../dashboards/strimzi-reporter.txt")),
    ] {
        for (name, labels) in series_of(list) {
            let has_all =
                scrape.all(name, &[]).any(|it| labels.iter().all(|key| it.labels.contains_key(*key)));
            assert!(has_all, "no series for {name} {labels:?}");
        }
        let mut seen = BTreeSet::new();
        assert_eq!(scrape.0.iter().find(|it| !seen.insert((&it.name, &it.labels))), None);
    }
    let both = |name: &str| [&leader, &observer].map(|it| it.value(&format!("kafka_server_{name}"), &[]));
    assert_eq!(both("brokertopicmetrics_messagesinpersec_total").iter().sum::<f64>(), 7.0);
    let is_positive = |name: &str| both(name).map(|value| value > 0.0);
    assert_eq!(is_positive("raft_metrics_append_records_rate"), [true, false]);
    assert_eq!(is_positive("raft_metrics_commit_latency_avg"), [true, false]);
    assert_eq!(is_positive("raft_metrics_fetch_records_rate"), [false, true]);
    for name in ["request", "response", "incoming_byte", "outgoing_byte"] {
        assert_eq!(is_positive(&format!("raft_channel_metrics_{name}")), [false, true], "{name}");
    }
    let idle_ratio = leader.value(IDLE, &[]) / 1e9 / leader.value("process_uptime_seconds", &[]);
    assert!((0.001..1.1).contains(&idle_ratio), "{idle_ratio}");
    wait_until("idle time grows", || Scrape::of(reporters[0]).value(IDLE, &[]) > leader.value(IDLE, &[]));

    let text = get(reporters[0], "/metrics");
    for part in [
        "# TYPE kafka_server_brokertopicmetrics_bytesinpersec_total counter\n",
        "# TYPE kafka_server_raft_channel_metrics_request gauge\n",
        "# TYPE kafka_network_requestmetrics_totaltimems summary\n",
        "totaltimems{request=\"Metadata\",quantile=\"0.5\"}",
        "totaltimems_sum{request=\"Metadata\"}",
        "kafka_server_kafkaserver_clusterid_info{ClusterId=\"",
    ] {
        assert!(text.contains(part), "{part}");
    }
    for path in ["/", "/console/", "/jolokia/version"] {
        assert_eq!(call(reporters[0], "GET", path, "").unwrap().0, 404, "{path}");
    }
    assert_eq!(cluster[1].times_logged(".reporter"), 0, "no key of the reporter is warned of");
}

#[test]
fn reporter_allowlist_is_dynamic_on_brokers_and_controllers() {
    const EPOCH: &str = "kafka_server_raft_metrics_current_epoch";
    let (cluster, [_, reporters]) = start(CONTROLLER, &[(ALLOWLIST, "kafka_server_raft, .*current_epoch")]);
    let expect = |names: [&str; 2]| {
        for (address, name) in reporters.into_iter().zip(names) {
            wait_until(name, || {
                let scrape = Scrape::of(address);
                assert!(scrape.value("process_open_fds", &[]) > 0.0);
                let names = scrape.0.iter().map(|it| it.name.as_str());
                names.filter(|it| !it.starts_with("jvm_") && !it.starts_with("process_")).eq([name])
            });
        }
    };
    let alter = |args: String| cluster.tool("configs", &format!("--alter {args}"));
    expect([EPOCH; 2]);
    alter(format!("--broker-defaults --add-config {ALLOWLIST}=.*_requesthandleravgidlepercent")).unwrap();
    expect([IDLE; 2]);
    alter(format!("--broker 2 --add-config {ALLOWLIST}=corelog_build\\w+")).unwrap();
    expect([IDLE, "corelog_build_info"]);
    let error = alter(format!("--broker 2 --add-config {ALLOWLIST}=(")).unwrap_err();
    assert!(error.contains("Must be a list of regular expressions"), "{error}");
    alter(format!("--broker-defaults --delete-config {ALLOWLIST}")).unwrap();
    expect([EPOCH, "corelog_build_info"]);
}

/// The keys that the operator would alter, if it wanted the node's file with these changes. Its model has
/// Kafka's own keys and the allow list.
fn differing_keys(cluster: &Cluster, id: i32, changes: &[(&str, &str)]) -> Vec<String> {
    const BROKER_RESOURCE: i8 = 4;
    const DEFAULT_CONFIG: i8 = 5;
    let file = std::fs::read_to_string(cluster[id].properties()).unwrap();
    let mut desired: BTreeMap<&str, &str> = file.lines().filter_map(|line| line.split_once('=')).collect();
    desired.extend(changes.iter().copied());
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: id.to_string().into(),
        configuration_keys: None,
    };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, ..Default::default() };
    let address = if id == 1 { cluster[id].controller() } else { cluster[id].address() };
    let mut connection = eventually("it connects", || connect(address));
    let response = connection.call_highest(&request).unwrap();
    assert!(!format!("{response:?}").contains("s3cret"));
    let differing = response.results[0].configs.iter().filter(|entry| match desired.remove(&*entry.name) {
        Some(value) => entry.value.as_deref() != Some(value),
        None => entry.config_source != DEFAULT_CONFIG,
    });
    let mut keys: Vec<String> = differing.map(|entry| entry.name.to_string()).collect();
    keys.extend(desired.into_keys().map(str::to_owned));
    let ignored = [
        "broker.id",
        "corelog.",
        "config.providers.",
        "client.quota.callback.static.",
        "prometheus.metrics.reporter.listener",
    ];
    keys.retain(|key| !ignored.iter().any(|prefix| key.starts_with(prefix)));
    keys
}

#[test]
fn describe_configs_matches_the_operators_file_after_a_start_and_a_dynamic_change() {
    let settings = [
        (ALLOWLIST, "kafka_log.*, kafka_server.*"),
        ("client.quota.callback.class", "io.strimzi.kafka.quotas.StaticQuotaCallback"),
        ("client.quota.callback.static.kafka.admin.ssl.keystore.key", "s3cret"),
        ("prometheus.metrics.reporter.listener.password", "s3cret"),
        ("config.providers", "env"),
        ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
        ("sasl.enabled.mechanisms", ""),
        ("log.retention.hours", "100"),
        ("num.io.threads", "6"),
        ("min.insync.replicas", "1"),
        ("corelog.failover", "fast"),
    ];
    let (cluster, _) = start(CONTROLLER, &settings);
    cluster.ids().for_each(|id| assert_eq!(differing_keys(&cluster, id, &[]), [""; 0], "node {id}"));
    let reporters = format!("org.apache.kafka.common.metrics.JmxReporter,{REPORTER}");
    let changes = [
        (ALLOWLIST, "a.*,b"),
        ("metric.reporters", &reporters),
        ("num.io.threads", "8"),
        ("min.insync.replicas", "2"),
        ("log.cleanup.policy", "compact,delete"),
    ];
    assert_eq!(differing_keys(&cluster, 2, &changes).len(), changes.len());
    let list = changes.map(|(key, value)| format!("{key}=[{value}]")).join(",");
    cluster.tool("configs", &format!("--alter --broker-defaults --add-config {list}")).unwrap();
    wait_until("no key differs", || {
        cluster.ids().all(|id| differing_keys(&cluster, id, &changes).is_empty())
    });
}
