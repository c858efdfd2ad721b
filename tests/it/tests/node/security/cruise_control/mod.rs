//! Cruise Control's metrics reporter: its records under load, its topic, and its failures.

mod reader;

use std::io::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::{FetchOptions, ProduceOptions};
use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, corelog, eventually, partitions, wait_until};
use it::node::Node;
use it::scrape::Scrape;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::json;

use super::identity_provider::{LOGIN, listen};
use super::mechanisms::MODULE;
use super::{PLAIN_MODULE, TIMEOUT, data, log_so_far, wait_for_line};
use reader::{Reader, class_of};

const CLASS: &str = "com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter";
const DEFAULT_TOPIC: &str = "__CruiseControlMetrics";
const STRIMZI_TOPIC: &str = "strimzi.cruisecontrol.metrics";
const BROKERS: [i32; 2] = [2, 3];
/// By partition. Each is led by the broker at the same index.
const BATCHES: [u32; 2] = [60, 120];
const BATCH_RECORDS: u32 = 5;

#[test]
fn cruise_control_gets_every_metric_over_mutual_tls_and_rates_match_the_load() {
    let cluster = start_as_strimzi();
    cluster.tool("topics", "--create --topic web.clicks --replica-assignment 2:3,3:2").unwrap();
    cluster.wait_for("web.clicks", "it has leaders", |partition| partition.leader > 0);
    let mut reader = Reader::default();
    read_until_now(&cluster, &mut reader);
    let cpu_before = BROKERS.map(|broker| cluster[broker].processor_time());
    let batch_size = produce_and_consume_twice(&cluster);
    let cpu_after = BROKERS.map(|broker| cluster[broker].processor_time());
    read_until_now(&cluster, &mut reader);

    assert_eq!(reader.brokers(), BROKERS);
    let sizes = BATCHES.map(|count| f64::from(count) * batch_size);
    for (index, broker) in BROKERS.into_iter().enumerate() {
        assert_is_complete(&reader, broker, sizes);
        assert_rates(&reader, index, sizes);
        // /proc counts user and system time in ticks of 10 ms.
        let cpu = reader.total(broker, 5, None) * cpus_count();
        assert!(cpu >= (cpu_after[index] - cpu_before[index]).as_secs_f64() * 0.95 - 0.02, "{cpu}");
        assert!(cpu <= cluster[broker].processor_time().as_secs_f64() * 1.05 + 0.02, "{cpu}");
    }
    let topic = cluster.tool("topics", &format!("--describe --topic {STRIMZI_TOPIC}")).unwrap();
    for part in ["ReplicationFactor: 2", "min.insync.replicas=2", "retention.ms=18000000", "policy=delete"] {
        assert!(topic.contains(part), "{topic}");
    }
    for id in cluster.ids() {
        let log = log_so_far(&cluster[id]);
        assert_eq!(log.contains("service=cruise-control"), BROKERS.contains(&id), "{log}");
        // On a busy machine any request can be slow, and that warning names its client.
        for line in log.lines().filter(|line| !line.contains("level=info") && !line.contains("slow request"))
        {
            let is_about_it = ["ruise", "reporter"].iter().any(|word| line.contains(word));
            assert!(line.contains("level=") && !is_about_it, "{line}");
        }
    }
}

#[test]
fn cruise_control_reporter_updates_its_topic_and_recreates_it() {
    let mut node = Node::up("load-topic", &[("corelog.shards", "1")]);
    node.tool(&format!("topics --create --topic {DEFAULT_TOPIC} --config cleanup.policy=compact"));
    let keys = "topic.auto.create=true\ntopic.num.partitions=3\ntopic.replication.factor=1\ntopic.retention.ms=777000";
    // If the deletion precedes the first record, the producer waits this long for the topic's metadata.
    restart_with_reporter(&mut node, &format!("{keys}\nreporter.max.block.ms=1000"));
    let describe = format!("topics --describe --topic {DEFAULT_TOPIC} --bootstrap-server {}", node.address());
    let id_once_configured = || {
        let parts = ["PartitionCount: 3", "cleanup.policy=delete", "retention.ms=777000"];
        let topic = corelog(&describe).ok().filter(|topic| parts.iter().all(|part| topic.contains(part)))?;
        Some(topic.split_once("TopicId:")?.1.split_whitespace().next()?.to_owned())
    };
    let first = eventually("the topic is updated", id_once_configured);
    node.tool(&format!("topics --delete --topic {DEFAULT_TOPIC}"));
    eventually("the topic is recreated", || id_once_configured().filter(|id| *id != first));
}

#[test]
fn cruise_control_reporter_with_sasl_drops_denied_rounds_and_recovers() {
    let users = format!("{PLAIN_MODULE} user_reporter=hunter2;");
    let settings = [
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.external.plain.sasl.jaas.config", &users),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
        ("corelog.shards", "1"),
    ];
    let (mut node, admin) = Node::with_admin("load-denied", &settings);
    node.tool(&format!("topics --create --topic {DEFAULT_TOPIC}"));
    let keys = format!(
        "reporter.bootstrap.servers={}\nreporter.security.protocol=SASL_PLAINTEXT\nreporter.sasl.mechanism=PLAIN\n\
         reporter.sasl.jaas.config={PLAIN_MODULE} username=reporter password=hunter2;\nreporter.kubernetes.mode=true",
        node.external()
    );
    restart_with_reporter(&mut node, &keys);
    wait_for_line(&mut node, &["level=warn", "service failed; retrying", DEFAULT_TOPIC]);
    let up = || Scrape::of(admin).value("corelog_server_service_up", &[("service", "cruise-control")]);
    assert_eq!(up(), 0.0);

    let denied_ms = now_ms();
    node.tool(&format!(
        "acls --add --allow-principal User:reporter --operation Write --topic {DEFAULT_TOPIC}"
    ));
    wait_for_line(&mut node, &["service has recovered"]);
    wait_until("the service is up", || up() == 1.0);
    let records = eventually("the topic is read", || {
        let mut connection = it::cluster::connect(node.address())?;
        Some(connection.fetch(DEFAULT_TOPIC, 0, Offset(0), &FetchOptions::default()).ok()?.records)
    });
    // One round may have been in flight.
    let mut later_rounds = records.iter().filter(|it| it.timestamp != records[0].timestamp);
    assert!(!records.is_empty() && later_rounds.all(|it| it.timestamp.0 >= denied_ms));
    assert!(node.stop().success() && !node.log().contains("hunter2"));
}

#[test]
fn cruise_control_reporter_keeps_its_token_after_a_failed_round() {
    let (port, requests) = listen();
    let entry = format!("{MODULE};");
    let settings = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.external.oauthbearer.sasl.jaas.config", entry.as_str()),
        ("auto.create.topics.enable", "false"),
        ("corelog.shards", "1"),
    ];
    let mut node = super::node("SASL_PLAINTEXT", &settings);
    let keys = format!(
        "reporter.bootstrap.servers={}\nreporter.security.protocol=SASL_PLAINTEXT\n\
         reporter.sasl.mechanism=OAUTHBEARER\nreporter.sasl.login.callback.handler.class={LOGIN}\n\
         reporter.max.block.ms=1000\nreporter.sasl.jaas.config={MODULE} oauth.client.id=a oauth.client.secret=b \
         oauth.token.endpoint.uri=\"http://127.0.0.1:{port}/\" oauth.read.timeout.seconds=\"600\";",
        node.external()
    );
    restart_with_reporter(&mut node, &keys);
    let [header, claims] =
        [json!({"alg": "none"}), json!({"sub": "reporter", "exp": now_ms() / 1000 + 3600})]
            .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
    let body = json!({"access_token": format!("{header}.{claims}.")}).to_string();
    // The provider responds only to this request.
    let (_, mut socket) = requests.recv_timeout(TIMEOUT).expect("the reporter fetches a token");
    write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    wait_for_line(&mut node, &["service failed; retrying", DEFAULT_TOPIC]);
    node.tool(&format!("topics --create --topic {DEFAULT_TOPIC}"));
    eventually("the topic has records", || {
        let mut connection = it::cluster::connect(node.address())?;
        let fetched = connection.fetch(DEFAULT_TOPIC, 0, Offset(0), &FetchOptions::default()).ok()?;
        (!fetched.records.is_empty()).then_some(())
    });
    assert_eq!(requests.try_iter().count(), 0);
}

#[test]
fn cruise_control_reporter_with_an_unusable_key_is_disabled_and_the_node_serves() {
    let mut node = Node::format("load-unusable", &[("corelog.shards", "1")]);
    restart_with_reporter(&mut node, "reporter.acks=most");
    wait_for_line(&mut node, &["level=error", "service is disabled", "most for configuration acks"]);
    node.tool("topics --create --topic t");
    eventually("the topic exists", || partitions(node.address(), "t"));
    let report = corelog(&format!("config check {}", node.properties().display())).unwrap();
    assert!(report.contains("reporter would be disabled") && report.contains("would start"), "{report}");
}

#[test]
fn shutdown_does_not_wait_for_a_blocked_cruise_control_reporter() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let mut node = Node::format("load-blocked", &[("corelog.shards", "1")]);
    let keys =
        "reporter.max.block.ms=3600000\nreporter.request.timeout.ms=3600000\nreporter.bootstrap.servers";
    restart_with_reporter(&mut node, &format!("{keys}={}", silent.local_addr().unwrap()));
    let _connection = eventually("the reporter connects", || silent.accept().ok());
    assert!(node.stop().success());
}

/// `keys` are lines without the prefix `cruise.control.metrics.`.
fn add_reporter(node: &Node, keys: &str) {
    let mut text = std::fs::read_to_string(node.properties()).unwrap();
    text += &format!("metric.reporters={CLASS}\n");
    for line in keys.lines().chain(["reporter.metrics.reporting.interval.ms=400"]) {
        text += &format!("cruise.control.metrics.{}\n", line.trim());
    }
    std::fs::write(node.properties(), text).unwrap();
}

fn restart_with_reporter(node: &mut Node, keys: &str) {
    assert!(node.pid().is_none() || node.stop().success());
    add_reporter(node, keys);
    node.start();
    node.wait_until_it_serves();
}

/// Strimzi's keys, with the PEM values from a directory in place of Secrets.
fn start_as_strimzi() -> Cluster {
    let store = data("server.pem");
    let trusted = data("ca.crt");
    let dir = data("");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.location", &store),
        ("ssl.truststore.location", &trusted),
        ("ssl.client.auth", "required"),
        ("config.providers", "dir"),
        ("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
        ("corelog.shards", "2"),
    ];
    let mut cluster = Cluster::format("load", &[CONTROLLER, BROKER, BROKER], Voters::Static, &settings);
    let keys = format!(
        "topic={STRIMZI_TOPIC}
        reporter.ssl.endpoint.identification.algorithm=HTTPS
        reporter.bootstrap.servers={}
        reporter.security.protocol=SSL
        reporter.ssl.keystore.type=PEM
        reporter.ssl.keystore.certificate.chain=${{dir:{dir}:server.crt}}
        reporter.ssl.keystore.key=${{dir:{dir}:server.key}}
        reporter.ssl.truststore.type=PEM
        reporter.ssl.truststore.certificates=${{dir:{dir}:ca.crt}}
        topic.auto.create=true
        topic.num.partitions=1
        topic.replication.factor=2
        topic.min.insync.replicas=2",
        cluster[2].address()
    );
    cluster.ids().for_each(|id| add_reporter(&cluster[id], &keys));
    // One broker is too few for the topic.
    cluster.start([1, 2]);
    wait_for_line(&mut cluster[2], &["level=info", "service failed; retrying"]);
    cluster.start([3]);
    cluster.connect_as(&format!(
        "security.protocol=SSL\nssl.truststore.location={trusted}\nssl.keystore.location={store}\n"
    ));
    cluster
}

fn read_until_now(cluster: &Cluster, reader: &mut Reader) {
    let leader = cluster.wait_for(STRIMZI_TOPIC, "it is in sync", |it| it.isr.len() == 2)[0].leader;
    let now = now_ms();
    eventually("every broker has reported", || {
        reader.poll(&mut cluster.connect(cluster[leader].address())?, STRIMZI_TOPIC)?;
        BROKERS.iter().all(|id| reader.last(*id).is_some_and(|(time, _)| time > now)).then_some(())
    });
}

/// Returns the size of a batch.
fn produce_and_consume_twice(cluster: &Cluster) -> f64 {
    let mut builder = BatchBuilder::new(Offset(0));
    (0..BATCH_RECORDS).for_each(|_| builder.append(Timestamp(now_ms()), None, Some(&[7; 1000]), []));
    let batch = builder.finish().to_vec();
    for (partition, (broker, count)) in (0..).zip(BROKERS.into_iter().zip(BATCHES)) {
        let mut leader = eventually("the leader is reached", || cluster.connect(cluster[broker].address()));
        for _ in 0..count {
            let produced =
                leader.produce("web.clicks", partition, &batch, &ProduceOptions::default()).unwrap();
            for _ in 0..2 {
                let fetched =
                    leader.fetch("web.clicks", partition, produced.base_offset, &FetchOptions::default());
                assert_eq!(fetched.unwrap().records.len(), BATCH_RECORDS as usize);
            }
            // Spreads the load over several rounds.
            std::thread::sleep(Duration::from_millis(8));
        }
    }
    batch.len() as f64
}

fn assert_is_complete(reader: &Reader, broker: i32, sizes: [f64; 2]) {
    for round in reader.rounds(broker) {
        for id in (0..=62).filter(|id| class_of(*id) == 0) {
            assert!(round.contains_key(&(id, None, None)), "broker {broker} lacks metric {id}");
        }
        assert!(round[&(5, None, None)] <= 1.0 && round[&(19, None, None)] <= 1.0);
    }
    // CPU, idle ratio, the total times of Produce and FetchFollower, and the local time of Produce.
    for id in [5, 19, 28, 29, 32, 33, 34, 35, 49, 50, 53, 54] {
        assert!(reader.total(broker, id, None) > 0.0, "metric {id} of broker {broker}");
    }
    let (_, last) = reader.last(broker).unwrap();
    let size = |topic: &str, partition| last[&(4, Some(topic.to_owned()), Some(partition))];
    assert_eq!([size("web_clicks", 0), size("web_clicks", 1)], sizes);
    assert!(size("strimzi_cruisecontrol_metrics", 0) > 0.0);
}

/// A broker's rates include the traffic of the metrics topic.
fn assert_rates(reader: &Reader, index: usize, sizes: [f64; 2]) {
    let broker = BROKERS[index];
    let batches = f64::from(BATCHES[index]);
    let size = sizes[index];
    let of_reporters = |broker, id| reader.total(broker, id, Some("strimzi_cruisecontrol_metrics"));
    let check = |id, topic, expected: f64| {
        let total = reader.total(broker, id, topic);
        assert!((total / expected - 1.0).abs() <= 0.05, "metric {id} of {broker}: {total}, not {expected}");
    };
    let records = batches * f64::from(BATCH_RECORDS);
    for (of_broker, of_topic, load) in [(0, 2, size), (1, 3, 2.0 * size), (8, 13, batches), (10, 15, records)]
    {
        check(of_topic, Some("web_clicks"), load);
        check(of_broker, None, load + of_reporters(broker, of_topic));
    }
    check(6, None, sizes[1 - index] + of_reporters(BROKERS[1 - index], 2));
    check(7, None, size + of_reporters(broker, 2));
    check(16, None, batches + of_reporters(broker, 13));
    // Idle followers and the reader fetch too.
    for (id, topic, per_batch) in
        [(9, None, 3.0), (14, Some("web_clicks"), 3.0), (17, None, 2.0), (18, None, 1.0)]
    {
        let total = reader.total(broker, id, topic);
        assert!(total >= 0.95 * per_batch * batches, "metric {id} of {broker}: {total}");
    }
}

/// The CPUs that the nodes inherit, or the quota of their cgroup if that is less.
fn cpus_count() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let mask = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed:")).unwrap();
    let allowed: u32 = mask.chars().filter_map(|digit| digit.to_digit(16)).map(u32::count_ones).sum();
    let cgroups = std::fs::read_to_string("/proc/self/cgroup").unwrap();
    let paths =
        cgroups.lines().filter(|line| line.starts_with("0::") || line.replace(',', ":").contains(":cpu:"));
    let dirs = paths.flat_map(|line| std::path::Path::new(line.split_once(":/").unwrap().1).ancestors());
    let quotas = dirs.filter_map(|dir| {
        let read = |root, name| {
            std::fs::read_to_string(format!("/sys/fs/cgroup/{root}/{}/cpu.{name}", dir.display())).ok()
        };
        let text = read("", "max")
            .or_else(|| Some(read("cpu", "cfs_quota_us")? + &read("cpu", "cfs_period_us")?))?;
        let mut numbers = text.split_whitespace().map(|word| word.parse::<u32>().ok().map(f64::from));
        Some(numbers.next()?? / numbers.next()??)
    });
    quotas.fold(allowed.into(), f64::min)
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}
