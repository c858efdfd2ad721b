//! `corelog strimzi` on the built binary, with a mock of the Kubernetes API: probes, the agent and logging.

use std::process::Command;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use it::cluster::corelog;
use it::folder::Folder;
use it::node::Node;
use it::ports::free_ports;
use serde_json::{Value, json};

use super::mechanisms::DATA;
use super::providers::{CLOSED, in_pod, mock, mock_at, resources};
use super::{data, log_so_far, wait_for_line};

const TLS: &str = "namespace=kafka\nsslKeyStoreSecretName=server\n";

struct Pod {
    node: Node,
    api: u16,
    agent: u16,
    probes: u16,
}

impl Pod {
    /// A combined node, unless `lines` say otherwise.
    fn new(lines: &str) -> Self {
        let node = Node::existing(Folder::new("strimzi"), |_, _| String::new());
        let [agent, probes] = free_ports();
        let pod = Self { node, api: mock(resources), agent, probes };
        pod.configure(lines);
        pod.write("cluster.id", "5L6g3nShT-eMCtK--X86sw");
        pod.write("metadata.version", "4.3-IV0");
        pod.write("log4j2.properties", "rootLogger.level=INFO");
        pod.write("agent.config", &format!("{TLS}sslTrustStoreSecretName=cas"));
        pod
    }

    fn configure(&self, lines: &str) {
        let text = "node.id=0\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n\
                    controller.quorum.voters=0@$controller\nlisteners=PLAINTEXT://$broker,CONTROLLER://$controller\n\
                    log.dirs=$data\ncorelog.admin.listener=127.0.0.1:0\n";
        let text = format!("{text}{lines}")
            .replace("$controller", &self.node.controller().to_string())
            .replace("$broker", &self.node.address().to_string())
            .replace("$data", self.node.data().to_str().unwrap());
        self.write("server.config", &text);
    }

    /// Replaces a file atomically, as the kubelet does.
    fn write(&self, name: &str, text: &str) {
        std::fs::rename(self.node.folder().file("next", text), self.node.folder().join(name)).unwrap();
    }

    fn start(&mut self, variables: &[(&str, &str)]) {
        let mut command = Command::new(it::binary());
        in_pod(&mut command, self.api, self.node.folder())
            .env("TMPDIR", self.node.folder().path())
            .envs(variables.iter().copied())
            .args(["strimzi", "run", "--config-dir"])
            .arg(self.node.folder().path())
            .arg(format!("--agent-listener=127.0.0.1:{}", self.agent))
            .arg(format!("--probe-listener=127.0.0.1:{}", self.probes));
        self.node.start_program(command, it::seccomp::without_io_uring);
    }

    fn wait_for(&mut self, probe: &str) {
        self.node.wait_until(probe, |_| passes(self.probes, probe));
    }

    fn wait_for_state(&mut self, expected: &Value) {
        let state =
            || serde_json::from_slice::<Value>(&get(self.agent, Some("client.pem"), &[]).ok()?.body).ok();
        self.node.wait_until(&expected.to_string(), |_| state().as_ref() == Some(expected));
    }
}

fn passes(port: u16, probe: &str) -> bool {
    corelog(&format!("strimzi {probe} --probe-listener 127.0.0.1:{port}")).is_ok()
}

fn get(
    port: u16,
    key_store: Option<&str>,
    headers: &[(&str, &str)],
) -> Result<::tls::http::Response, String> {
    let ca = data("ca.crt");
    let key_store = key_store.map(data);
    let settings = ::tls::Settings::of_client(&|key| match key {
        "ssl.truststore.location" => Some(ca.as_str()),
        "ssl.keystore.location" => key_store.as_deref(),
        _ => None,
    });
    let client = ::tls::http::Client::new(&settings.unwrap()).unwrap();
    client.get(&format!("https://127.0.0.1:{port}/v1/broker-state/"), headers)
}

#[test]
fn pod_starts_without_a_warning_and_exposes_only_its_state_and_metrics() {
    let [metrics] = free_ports();
    let mut pod = Pod::new(&format!("corelog.metrics.listener=127.0.0.1:{metrics}"));
    assert!(!passes(pod.probes, "live"));
    pod.start(&[
        ("KAFKA_CLUSTER_NAME", "events"),
        ("KAFKA_JMX_EXPORTER_ENABLED", "true"),
        ("KAFKA_HEAP_OPTS", "-Xms128M"),
    ]);
    pod.wait_for("ready");
    pod.wait_for("live");
    pod.wait_for_state(&json!({ "brokerState": 3 }));
    assert!(get(pod.agent, None, &[]).is_err());
    wait_for_line(&mut pod.node, &["serving the web console"]);
    let status = |port, path| it::http::call(([127, 0, 0, 1], port).into(), "GET", path, "").unwrap().0;
    assert_eq!(status(pod.agent, "/v1/broker-state/"), 403);
    assert_eq!(["/metrics", "/jolokia/version", "/"].map(|path| status(metrics, path)), [200, 404, 404]);
    let log = log_so_far(&pod.node);
    // A loaded machine makes requests and disks slow.
    let mut lines = log.lines().filter(|line| !line.contains("msg=\"slow "));
    assert!(!lines.any(|line| line.contains("level=warn") || line.contains("level=error")), "{log}");
    let quotas = ["cpu.max", "cpu/cpu.cfs_quota_us"].map(|it| std::fs::read(format!("/sys/fs/cgroup/{it}")));
    let has_cpu_limit = quotas.iter().flatten().any(|text| text[0].is_ascii_digit());
    assert_eq!(
        log.contains("the pod has no CPU limit; limiting the number of shards"),
        !has_cpu_limit,
        "{log}"
    );
    let copy = std::fs::read_to_string(pod.node.folder().join("strimzi.properties")).unwrap();
    assert!(copy.contains("node.id=0\n"), "{copy}");
    assert!(pod.node.stop().success());
}

#[test]
fn sigterm_ends_a_pod_that_hangs_before_it_has_formatted() {
    let mut pod = Pod::new("");
    // Formatting reads this file, and a pipe without a writer blocks it.
    let file = pod.node.folder().join("metadata.version");
    std::fs::remove_file(&file).unwrap();
    assert!(Command::new("mkfifo").arg(&file).status().unwrap().success());
    pod.start(&[]);
    pod.wait_for("live");
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&pod.node.stop()), Some(15));

    pod.write("metadata.version", "4.3-IV0");
    pod.start(&[]);
    pod.wait_for("ready");
    assert!(pod.node.stop().success());
}

#[test]
fn pod_is_live_while_the_api_server_is_down_or_busy_and_then_starts() {
    let mut pod = Pod::new(
        "config.providers=maps\nconfig.providers.maps.class=io.strimzi.kafka.KubernetesConfigMapConfigProvider\n\
         broker.rack=${maps:site:rack}",
    );
    [pod.api] = free_ports();
    pod.start(&[]);
    pod.wait_for("live");
    assert!(!passes(pod.probes, "ready"));

    let (failures, next_failure) = channel();
    let (arrived, arrivals) = channel();
    [CLOSED, 503].into_iter().for_each(|status| failures.send(status).unwrap());
    let is_first_secret = std::cell::Cell::new(true);
    mock_at(pod.api, move |request| {
        if !request.contains("/secrets/") {
            return next_failure
                .try_recv()
                .map_or_else(|_| resources(request), |status| (status, String::new()));
        }
        let _ = arrived.send(Instant::now());
        if is_first_secret.replace(false) { (429, String::new()) } else { resources(request) }
    });
    pod.wait_for("ready");
    let [rejected, retried] = [(); 2].map(|()| arrivals.recv().unwrap());
    assert!(retried - rejected >= Duration::from_secs(1), "Retry-After is honoured");
}

#[test]
fn recovering_pod_is_live_and_reports_progress_after_its_metadata_log_has_moved() {
    let mut pod = Pod::new("");
    pod.start(&[]);
    pod.wait_for("ready");
    pod.node.tool("topics --create --topic orders");
    let segment = pod.node.data().join("orders-0/00000000000000000000.log");
    pod.node.wait_until("the log exists", |_| segment.exists());
    assert!(pod.node.stop().success());
    std::fs::remove_file(pod.node.data().join(".kafka_cleanshutdown")).unwrap();
    std::fs::write(&segment, "a torn write").unwrap();

    let lease = it::lease::take(&segment);
    pod.configure("log.dirs=$data,$data-new\nmetadata.log.dir=$data-new");
    pod.start(&[]);
    let progress = json!({ "remainingLogsToRecover": 1, "remainingSegmentsToRecover": 1 });
    pod.wait_for_state(&json!({ "brokerState": 2, "recoveryState": progress }));
    assert!(passes(pod.probes, "live") && !passes(pod.probes, "ready"));
    drop(lease);
    pod.wait_for("ready");
    assert!(pod.node.tool("topics --list").contains("orders"));
    assert!(!pod.node.data().join("__cluster_metadata-0").exists());
}

#[test]
fn without_a_quorum_a_controller_is_ready_and_a_broker_is_starting_or_stops_at_its_timeout() {
    let role = "process.roles=controller\nlisteners=CONTROLLER://$controller";
    let mut minority = Pod::new(&format!("{role}\ncontroller.quorum.voters=0@$controller,1@$broker"));
    minority.start(&[]);
    minority.wait_for("ready");

    let mut controller = Pod::new(role);
    let mut broker = Pod::new(&format!(
        "node.id=1\nprocess.roles=broker\nlisteners=PLAINTEXT://$broker\ncontroller.quorum.voters=0@{}\n\
         broker.session.timeout.ms=600000\ncorelog.controlled.shutdown.timeout.ms=100",
        controller.node.controller()
    ));
    broker.start(&[]);
    broker.wait_for_state(&json!({ "brokerState": 1 }));
    assert!(passes(broker.probes, "live") && !passes(broker.probes, "ready"));
    controller.start(&[]);
    broker.wait_for("ready");
    controller.node.kill();
    assert!(broker.node.stop().success() && broker.node.data().join(".kafka_cleanshutdown").exists());
    assert!(broker.node.log().contains("controlled shutdown timed out"));
}

#[test]
fn log_levels_follow_the_file_without_a_restart() {
    let mut pod = Pod::new("");
    pod.write(
        "log4j2.properties",
        "rootLogger.level=${sys:level}\nappender.a.layout.type=JsonTemplateLayout",
    );
    pod.start(&[("STRIMZI_JAVA_SYSTEM_PROPERTIES", "-Dlevel=WARN")]);
    pod.wait_for("ready");
    let levels = |node: &Node| node.tool("configs --describe --entity-type broker-loggers --entity-name 0");
    assert!(levels(&pod.node).contains("root=WARN"));
    assert_eq!(pod.node.times_logged(r#""level":"info""#), 0);
    pod.write("log4j2.properties", "logger.a.name=kafka.authorizer.logger\nlogger.a.level=DEBUG");
    wait_for_line(&mut pod.node, &[r#""level":"info""#, "reloaded the log levels"]);
    let levels = levels(&pod.node);
    assert!(levels.contains("root=INFO") && levels.contains("kafka.authorizer.logger=DEBUG"), "{levels}");
}

#[test]
fn agent_accepts_only_the_tokens_that_its_config_allows() {
    let bearer = |name| format!("Bearer {}", std::fs::read_to_string(format!("{DATA}/{name}.jwt")).unwrap());
    for (line, expected) in
        [("", 200), ("tokenAllowedUsers=bob", 401), ("tokenAudience=a", 401), ("tokenIssuer=a", 401)]
    {
        let mut pod = Pod::new("");
        let config = format!(
            "{TLS}tokenJwksUri=https://127.0.0.1:{}/openid/v1/jwks\ntokenJwksCaPath={}\ntokenPath={}\n\
             tokenIssuer=test-issuer\ntokenAudience=kafka\ntokenAllowedUsers=bob, alice\n{line}",
            pod.api,
            data("ca.crt"),
            pod.node.folder().join("token").display()
        );
        pod.write("agent.config", &config);
        pod.start(&[]);
        pod.wait_for("live");
        let status = |header: &str| get(pod.agent, None, &[("authorization", header)]).unwrap().status;
        it::cluster::wait_until(line, || status(&bearer("rsa")) == expected);
        assert_eq!([&*bearer("ec"), "Bearer a b", "Basic YTpi"].map(status), [401; 3]);
        assert_eq!(get(pod.agent, None, &[]).unwrap().status, 401);
    }
}
