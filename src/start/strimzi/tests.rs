//! A pod's files and volumes, without a running node.

use super::*;
use crate::format::bootstrap::FOLDER;
use std::fs;
use std::path::Path;

const CONFIG: &str = "node.id=0
process.roles=broker,controller
controller.listener.names=CONTROLPLANE-9090
controller.quorum.voters=0@localhost:9090
listeners=CONTROLPLANE-9090://localhost:9090,REPLICATION-9091://localhost:9091,APPS-9092://localhost:9092
listener.security.protocol.map=CONTROLPLANE-9090:PLAINTEXT,REPLICATION-9091:PLAINTEXT,APPS-9092:SASL_PLAINTEXT
inter.broker.listener.name=REPLICATION-9091
listener.name.apps-9092.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.apps-9092.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
log.dirs=ROOT/data-0/kafka-log0
";
const MOVED: &str =
    "log.dirs=ROOT/data-0/kafka-log0,ROOT/data-1/kafka-log0\nmetadata.log.dir=ROOT/data-1/kafka-log0";
const SEGMENT: &str = "00000000000000000000.log";

struct Fixture(Pod);

impl Fixture {
    fn new(name: &str, variables: &[(&str, &str)]) -> Self {
        let config_dir = std::env::temp_dir().join(format!("corelog-strimzi-{name}-{}", std::process::id()));
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let fixture = Self(Pod { name: "events-pool-0".into(), config_dir, variables });
        fixture.write("cluster.id", "-L6g3nShT-eMCtK--X86sw");
        fixture.write("metadata.version", "4.3");
        fixture
    }

    fn write(&self, path: impl AsRef<Path>, text: &str) {
        let path = self.0.config_dir.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn load(&self, lines: &str) -> Result<crate::settings::Settings, String> {
        self.write(
            "server.config",
            &format!("{CONFIG}{lines}").replace("ROOT", self.0.config_dir.to_str().unwrap()),
        );
        config::load(&self.0)
    }

    fn prepare(&self, lines: &str) -> Result<(), String> {
        volumes::prepare(&self.0, &self.load(lines)?)
    }

    fn log_dirs(&self) -> [PathBuf; 2] {
        [0, 1].map(|volume| self.0.config_dir.join(format!("data-{volume}/kafka-log0")))
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0.config_dir);
    }
}

#[test]
fn jmx_exporter_opens_only_metrics_and_no_kafka_key_is_added() {
    let pod = Fixture::new("exporter", &[("KAFKA_JMX_EXPORTER_ENABLED", "true")]);
    let settings = pod.load("").unwrap();
    let file = pod.0.properties("server.config").unwrap();
    let metrics = settings.metrics.unwrap();
    assert_eq!((&*metrics.address, metrics.has_jolokia), ("0.0.0.0:9404", false));
    assert_eq!(settings.admin.unwrap().address, "localhost:8081");
    for (key, value) in settings.config.originals() {
        // `broker.id` is the synonym that Kafka fills in too.
        assert!(key.starts_with("corelog.") || key == "broker.id" || file.get(key) == Some(value), "{key}");
    }
    assert!(pod.load("corelog.admin.listener=").unwrap().admin.is_none());
    let without = Fixture::new("no-exporter", &[("KAFKA_JMX_EXPORTER_ENABLED", "false")]);
    assert!(without.load("").unwrap().metrics.is_none());
}

#[test]
fn copy_of_the_config_keeps_references_and_hides_secrets() {
    let pod = Fixture::new("copy", &[]);
    let shown = "broker.rack=a\ncorelog.shards=2\nlistener.name.a-1.ssl.keystore.type=PEM\nssl.keystore.key=${secrets:a/b:c}\n";
    let hidden = [
        "ssl.key.password=hunter2",
        "ssl.keystore.password=${a:b}hunter2${a:b}",
        "listener.name.a-1.plain.sasl.jaas.config=Module required\npassword=hunter2\neyJ.hunter2.c",
        "corelog.admin.users=a:hunter2",
        "rsm.config.storage.aws.secret.access.key=hunter2",
        "cruise.control.metrics.reporter.ssl.truststore.password=hunter2",
        "sasl.oauthbearer.jwks.endpoint.url=https://a:hunter2@host",
    ];
    pod.write("server.config", &format!("{shown}{}", hidden.join("\n")));
    pod.write("strimzi.properties", "left.by.the.previous.container=1");
    config_copy::write(&pod.0, &pod.0.config_dir).unwrap();
    let (file, copy) = ["server.config", "strimzi.properties"].map(|it| pod.0.properties(it).unwrap()).into();
    assert!(!format!("{copy:?}").contains("hunter2"), "{copy:?}");
    let kept = copy.iter().filter(|(key, value)| file.get(*key) == Some(value));
    assert_eq!(kept.map(|(key, value)| format!("{key}={value}\n")).collect::<String>(), shown);
    assert_eq!(copy.values().filter(|value| *value == "[hidden]").count(), hidden.len());
}

#[test]
fn a_plugin_stops_the_pod_and_names_its_field() {
    let pod = Fixture::new("plugins", &[]);
    let mut wrong = Vec::new();
    for (key, field) in [
        ("authorizer.class.name", "authorization"),
        ("principal.builder.class", "config"),
        ("create.topic.policy.class.name", "config"),
        ("alter.config.policy.class.name", "config"),
        ("client.quota.callback.class", "config"),
        ("metric.reporters", "config"),
        ("kafka.metrics.reporters", "config"),
        ("replica.selector.class", "config"),
        ("group.consumer.assignors", "config"),
        ("corelog.controlled.shutdown.timeout.ms", "config"),
        ("config.providers=vault\nconfig.providers.vault.class", "config"),
        ("listener.name.apps-9092.principal.builder.class", "listeners[apps]"),
        (
            "listener.security.protocol.map=CONTROLPLANE-9090:PLAINTEXT,REPLICATION-9091:PLAINTEXT,APPS-9092:SSL\n\
             listener.name.apps-9092.ssl.engine.factory.class",
            "listeners[apps]",
        ),
        ("listener.name.apps-9092.sasl.enabled.mechanisms", "listeners[apps]"),
        ("listener.name.apps-9092.scram-sha-512.sasl.jaas.config", "listeners[apps]"),
        ("listener.name.apps-9092.scram-sha-512.sasl.server.callback.handler.class", "listeners[apps]"),
        ("remote.log.storage.system.enable=true\nremote.log.storage.manager.class.name", "tieredStorage"),
    ] {
        let error = pod.prepare(&format!("{key}=org.example.Plugin")).err().unwrap_or_default();
        if !error.starts_with(&format!("spec.kafka.{field}: ")) {
            wrong.push((key, error));
        }
    }
    assert!(wrong.is_empty() && !pod.log_dirs()[0].exists(), "{wrong:#?}");
}

#[test]
fn jmx_options_and_metrics_config_open_their_ports() {
    let mut variables = vec![("STRIMZI_JMX_ENABLED", "true"), ("KAFKA_JMX_EXPORTER_ENABLED", "true")];
    let report = |variables: &[_]| {
        let pod = Fixture::new("java-ports", variables);
        pod.write("metrics-config.json", "{}");
        pod.load("").unwrap().java_report()
    };
    let open = report(&variables);
    assert!(
        open.contains("JMX port 0.0.0.0:9999: opens, read-only, without authentication or TLS"),
        "{open}"
    );
    assert!(open.contains("agent 0.0.0.0:9404: is served by corelog.metrics.listener"), "{open}");
    variables.extend([("STRIMZI_JMX_USERNAME", "a"), ("STRIMZI_JMX_PASSWORD", "b")]);
    assert!(report(&variables).contains("9999: opens, read-only, with authentication"));
}

#[test]
fn jvm_fields_are_reported_without_their_values() {
    let options = "-Doauth.client.id=a -Dvault.token=secret -javaagent:/secret.jar";
    let pod = Fixture::new("jvm", &[("STRIMZI_JMX_ENABLED", "true"), ("KAFKA_OPTS", options)]);
    let (fields, hints): (Vec<_>, String) = fields::without_effect(&pod.0).into_iter().unzip();
    let expected = ["jvmOptions.javaSystemProperties"];
    assert_eq!(fields, expected.map(|field| format!("spec.kafka.{field}")));
    assert!(hints.contains("vault.token") && !hints.contains("secret"), "{hints}");
    let error = pod.load("").err().unwrap();
    assert!(error.starts_with("spec.kafka.template.kafkaContainer.env: ") && !error.contains("secret"));
}

#[test]
fn only_empty_volumes_are_formatted_and_only_they_need_the_metadata_version() {
    let pod = Fixture::new("format", &[]);
    pod.prepare("").unwrap();
    pod.write("metadata.version", "9.9-IV0");
    pod.prepare("").unwrap();
    assert!(pod.prepare(MOVED).unwrap_err().starts_with("spec.kafka.metadataVersion: "));
    pod.write(pod.log_dirs()[1].join("orders-0").join(SEGMENT), "records");
    assert!(pod.prepare(MOVED).unwrap_err().contains("holds partitions"));
    pod.write("cluster.id", "5L6g3nShT-eMCtK--X86sw");
    assert!(pod.prepare("").unwrap_err().starts_with("status.clusterId"));
}

#[test]
fn metadata_log_move_completes_from_every_crash_point_and_keeps_a_log_that_differs() {
    let pod = Fixture::new("move", &[]);
    let [old, new] = pod.log_dirs();
    let places =
        [old.join(FOLDER), metadata_log::scratch(&old), metadata_log::scratch(&new), new.join(FOLDER)];
    let contents = || places.each_ref().map(|dir| fs::read_to_string(dir.join(SEGMENT)).unwrap_or_default());
    let moved = ["", "", "", "log"];
    pod.prepare("").unwrap();
    pod.write(places[0].join(SEGMENT), "log");
    pod.write(old.join(".lock"), "boot id");
    pod.prepare(MOVED).unwrap();
    assert_eq!(contents(), moved);
    assert_eq!(fs::read_to_string(new.join(".lock")).unwrap(), "boot id");
    for (before, after) in [
        (["log", "", "", ""], moved),
        (["log", "", "l", ""], moved),
        (["log", "", "", "log"], moved),
        (["", "l", "", "log"], moved),
        (["log", "", "", "LOG"], ["log", "", "", "LOG"]),
    ] {
        for (dir, text) in places.iter().zip(before) {
            let _ = fs::remove_dir_all(dir);
            if !text.is_empty() {
                pod.write(dir.join(SEGMENT), text);
            }
        }
        assert_eq!(pod.prepare(MOVED).is_ok(), after == moved, "{before:?}");
        assert_eq!(contents(), after, "{before:?}");
    }
}

#[test]
fn agent_defaults_to_mutual_tls_and_ignores_no_access_key() {
    let pod = Fixture::new("agent", &[("KAFKA_CLUSTER_NAME", "events")]);
    let config = agent_config::read(&pod.0).unwrap();
    assert_eq!(config["sslKeyStoreSecretName"], "events-pool-0");
    assert_eq!(config["sslTrustStoreSecretName"], "events-cluster-ca-cert");
    for (text, cause) in [
        ("sslTrustStoreSecretName=ca", "needs sslKeyStoreSecretName"),
        ("tokenGroups=admins", "tokenGroups is not supported"),
        ("tokenAllowedUsers=operator", "tokenJwksUri is not set"),
    ] {
        pod.write("agent.config", text);
        assert!(agent_config::load(&pod.0).is_err_and(|error| error.contains(cause)), "{text}");
    }
}

#[test]
fn log4j2_levels_are_read_in_all_their_forms() {
    let pod = Fixture::new("logging", &[("LEVEL", "trace"), ("KAFKA_OPTS", "-Dlevel=error")]);
    for (lines, level, mistakes_count) in [
        ("", "INFO", 0),
        ("rootLogger.level = warn ", "WARN", 0),
        ("rootLogger = OFF, STDOUT", "FATAL", 0),
        ("rootLogger.level=WARN\nlogger.a.name=org.apache.kafka\nlogger.a.level=DEBUG", "DEBUG", 0),
        ("logger.a.name=org.apache.kafka.raft\nlogger.a=ALL\nlogger.b.name=org\nlogger.b=WARN", "TRACE", 0),
        ("logger.a.name=org.apache.kafka.ra\nlogger.a.level=DEBUG", "INFO", 0),
        ("property.p=${env:LEVEL}\nrootLogger.level=${p}", "TRACE", 0),
        ("rootLogger.level=${env:UNSET:-WARN}", "WARN", 0),
        ("rootLogger.level=${sys:level:-WARN}", "ERROR", 0),
        ("property.p=${p}\nrootLogger.level=${p}", "INFO", 1),
        ("rootLogger.level=LOUD", "INFO", 1),
        ("rootLogger.level=\\u12", "INFO", 1),
    ] {
        pod.write("log4j2.properties", lines);
        let config = LogConfig::read(&pod.0);
        let found = config.loggers().all().find(|(name, _)| *name == "org.apache.kafka.raft.QuorumState");
        assert_eq!((found.unwrap().1, config.mistakes.len()), (level, mistakes_count), "{lines}");
    }
}
