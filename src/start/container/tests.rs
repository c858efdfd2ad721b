//! Tests how variables and mounted files become settings and formatted directories. `tests/container` runs
//! the image itself.

use super::*;
use ::storage::meta_properties::MetaProperties;
use std::sync::atomic::{AtomicU32, Ordering};

/// An empty root file system.
struct Root(PathBuf);

impl Root {
    fn new() -> Root {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name =
            format!("corelog-container-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        Root(std::env::temp_dir().join(name))
    }

    fn write(&self, path: &str, text: &str) -> &Root {
        let path = self.0.join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
        self
    }

    /// `variables` are `NAME=VALUE`, separated by `|`.
    fn draft(&self, variables: &str) -> Draft {
        let pairs = variables.split('|').filter_map(|pair| pair.split_once('='));
        let variables = pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect();
        Draft { root: self.0.clone(), variables, ..Draft::default() }
    }

    fn resolve(&self, variables: &str) -> Draft {
        let mut draft = self.draft(variables);
        draft.resolve(&Args::default()).unwrap();
        draft
    }

    fn start(&self, variables: &str) -> Result<Settings, String> {
        prepare(self.draft(variables), &Args::default())
    }

    fn cluster_id(&self) -> Option<String> {
        MetaProperties::read(&self.0.join("var/lib/kafka/data")).unwrap().map(|meta| meta.cluster_id)
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn ineffective(draft: &Draft) -> Vec<&str> {
    draft.notes.iter().filter_map(|note| note.fields.first()).map(|(_, name)| &**name).collect()
}

#[test]
fn a_relative_path_moves_the_node_to_the_root_only_if_it_is_there_and_not_in_the_home() {
    let root = Root::new();
    root.write("data/x", "").write("both/x", "").write("home/appuser/both/x", "");
    for (variables, is_in_root) in [
        ("KAFKA_LOG_DIRS=data", true),
        ("KAFKA_LOG_DIRS=/a, ./data/new", true),
        ("KAFKA_METADATA_LOG_DIR=data/metadata", true),
        ("KAFKA_SSL_KEYSTORE_LOCATION=data/x", true),
        ("KAFKA_LOG_DIRS=/data", false),
        ("KAFKA_LOG_DIRS=both", false),
        ("KAFKA_LOG_DIRS=new", false),
        ("KAFKA_BROKER_RACK=data", false),
    ] {
        let draft = root.resolve(variables);
        let found = image::names_paths_in_root(&draft.props, &root.0, &draft.path(image::HOME));
        assert_eq!(found, is_in_root, "{variables}");
    }
}

#[test]
fn a_malformed_endpoint_names_its_own_variable() {
    for (variables, name) in [
        (
            "KAFKA_LISTENERS=PLAINTEXT://:9092|KAFKA_ADVERTISED_LISTENERS=host:9092",
            "KAFKA_ADVERTISED_LISTENERS: ",
        ),
        ("KAFKA_LISTENERS=host:9092|KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://host:9092", "KAFKA_LISTENERS: "),
    ] {
        let error = Root::new().start(variables).err().unwrap();
        assert!(error.starts_with(name), "{error}");
    }
}

#[test]
fn environment_variables_map_to_config_keys_by_the_rules_of_each_docker_image() {
    for (variable, key, value) in [
        ("KAFKA_NUM_PARTITIONS=3", "num.partitions", "3"),
        ("KAFKA_CFG_NUM_PARTITIONS=3", "num.partitions", "3"),
        ("KAFKA_A=\\\u{e9}\\\\\u{e9}", "a", "\u{e9}\\\u{e9}"),
        ("KAFKA_A__B___C_D=x", "a_b-c.d", "x"),
        (
            "KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=none",
            "listener.name.sasl_ssl.ssl.client.auth",
            "none",
        ),
        ("KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=", "ssl.endpoint.identification.algorithm", ""),
        (
            "KAFKA_A=one\\ntwo \\\n  three\\\\\nnum.partitions=\u{e9}\n",
            "a",
            "one\ntwo three\\\nnum.partitions=\u{e9}",
        ),
        (
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://[::1]:9093",
            "listeners",
            "PLAINTEXT://0.0.0.0:9093,CONTROLLER://localhost:9094",
        ),
    ] {
        assert_eq!(Root::new().resolve(variable).props[key], value, "{variable}");
    }
}

#[test]
fn admin_listener_does_not_widen_the_address_of_the_jmx_exporter() {
    let is_wide = |address: &str| {
        let draft = Root::new().resolve(&format!("KAFKA_OPTS=-javaagent:exporter.jar={address}:rules.yml"));
        draft.props.contains_key("corelog.admin.listener")
    };
    assert_eq!(["127.0.0.1:9404", "9404", "127.0.0.1:7071"].map(is_wide), [false, true, true]);
}

#[test]
fn a_variable_beats_the_mounted_file_and_an_override_beats_both() {
    let root = Root::new();
    root.write("mnt/shared/config/server.properties", "a=file\nb=file\nc=file");
    let mut draft = root.draft("KAFKA_B=variable|KAFKA_C=variable");
    let args = parse(&["--from-env", "--override", "c=flag"].map(str::to_owned)).unwrap();
    draft.resolve(&args).unwrap();
    assert_eq!(["a", "b", "c"].map(|key| &*draft.props[key]), ["file", "variable", "flag"]);
}

#[test]
fn an_ineffective_environment_variable_is_reported_once_and_sets_no_config() {
    let draft = Root::new().resolve(
        "JMX_PORT=1|KAFKA_HEAP_OPTS=-Xmx1G|KAFKA_JMX_PORT=1|KAFKA_OPTS=-javaagent:a.jar|KAFKA_PORT=tcp://a:1|PATH=/bin|\
         KAFKA_SERVICE_HOST=a|KAFKA_LOG4J_ROOT_LOGLEVEL=WARN|KAFKA_NUM_PARTITIONS=1|KAFKA_CFG_NUM_PARTITIONS=2|\
         KAFKA_SSL_KEY_CREDENTIALS=a",
    );
    let expected = "KAFKA_HEAP_OPTS KAFKA_OPTS KAFKA_NUM_PARTITIONS KAFKA_SSL_KEY_CREDENTIALS";
    assert_eq!(ineffective(&draft).join(" "), expected);
    assert_eq!(draft.origins.keys().collect::<Vec<_>>(), ["num.partitions"]);
}

#[test]
fn a_rejected_setting_names_its_variable_and_formats_nothing() {
    let sasl = "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092|KAFKA_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT";
    for (variables, words) in [
        ("KAFKA_NUM_PARTITIONS=many", "KAFKA_NUM_PARTITIONS: Invalid value many"),
        ("KAFKA_SSL_KEY_PASSWORD=hunter2\u{fffd}", "KAFKA_SSL_KEY_PASSWORD is not valid UTF-8"),
        (
            "KAFKA_PROCESS_ROLES=broker,controller|KAFKA_NODE_ID=2|KAFKA_CONTROLLER_LISTENER_NAMES=C|\
             KAFKA_LISTENERS=PLAINTEXT://:9092,C://:9093|KAFKA_CONTROLLER_QUORUM_VOTERS=",
            "controller.quorum.voters must contain",
        ),
        (&format!("{sasl}|KAFKA_INTER_BROKER_PASSWORD_FILE=/dev/null"), "_FILE names an empty file"),
        ("KAFKA_BROKER_RACK=\\u12", "KAFKA_BROKER_RACK: \\u needs"),
        ("KAFKA_ZOOKEEPER_CONNECT=zk:2181|KAFKA_BROKER_ID=2", "Kafka 4 has no ZooKeeper"),
        (
            "KAFKA_LISTENERS=SSL://:9092|KAFKA_SSL_KEY_CREDENTIALS=hunter2",
            "KAFKA_SSL_KEY_CREDENTIALS must name a file",
        ),
        (
            &format!("{sasl}|KAFKA_CLIENT_USERS=a|KAFKA_CLIENT_PASSWORDS=hunter2"),
            "KAFKA_INTER_BROKER_PASSWORD is needed",
        ),
        (&format!("{sasl}|KAFKA_INTER_BROKER_PASSWORD=hunter2|KAFKA_CLIENT_USERS=a"), "equally many"),
        (
            &format!(
                "{sasl}|KAFKA_SASL_ENABLED_MECHANISMS=PLAIN|KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN"
            ),
            "sasl.jaas.config",
        ),
    ] {
        let root = Root::new();
        let error = root.start(variables).unwrap_err();
        assert!(error.contains(words) && !error.contains("hunter2"), "{variables}: {error}");
        assert_eq!(root.cluster_id(), None);
    }
}

#[test]
fn any_password_survives_the_jaas_entry() {
    let password = "a\",name=b\\ ;\n";
    let draft = Root::new().resolve(&format!(
        "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092|KAFKA_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT|\
         KAFKA_INTER_BROKER_PASSWORD={password}"
    ));
    let entry =
        security::jaas::Entry::parse(&draft.props["listener.name.sasl_plaintext.plain.sasl.jaas.config"]);
    assert_eq!(entry.unwrap().options["user_user"].expose(), password.as_bytes());
    assert_eq!(draft.format.scram_users[&("SCRAM-SHA-512".to_owned(), "user".to_owned())], password);
    assert!(!draft.props.contains_key("corelog.admin.listener"));
}

#[test]
fn bitnamis_tls_listeners_require_client_certificates_by_default() {
    let draft = Root::new().resolve("KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,SSL://:9093");
    assert_eq!(draft.props["ssl.client.auth"], "required");
}

#[test]
fn the_stored_cluster_id_is_kept_and_a_conflicting_cluster_id_variable_fails() {
    let root = Root::new();
    root.start("CLUSTER_ID=first").unwrap();
    root.start("").unwrap();
    root.start("KAFKA_KRAFT_CLUSTER_ID=second").unwrap();
    assert!(root.start("CLUSTER_ID=second").unwrap_err().starts_with("CLUSTER_ID: Invalid cluster.id"));
    assert_eq!(root.cluster_id().as_deref(), Some("first"));
}

#[test]
fn log_dirs_defaults_to_the_existing_data_directory_of_another_kafka_image() {
    for dir in ["tmp/kraft-combined-logs", "tmp/kafka-logs", "bitnami/kafka/data"] {
        let root = Root::new();
        root.write(&format!("{dir}/meta.properties"), "");
        assert_eq!(Path::new(&root.resolve("").props["log.dirs"]), root.0.join(dir));
    }
}

#[test]
fn bitnamis_data_directory_is_used_only_on_a_volume() {
    for (point, variables, dir) in [
        ("/bitnami", "KAFKA_CFG_NODE_ID=1", "bitnami/kafka/data"),
        ("/bitnami/kafka/data", "KAFKA_NODE_ID=1", "bitnami/kafka/data"),
        ("/bitnami/kafka/config", "KAFKA_CFG_NODE_ID=1", "var/lib/kafka/data"),
    ] {
        let root = Root::new();
        root.write("proc/self/mountinfo", &format!("1 0 0:1 / / rw\n2 1 8:1 /volume {point} rw\n"));
        assert_eq!(Path::new(&root.resolve(variables).props["log.dirs"]), root.0.join(dir), "{point}");
    }
}

#[test]
fn a_cluster_id_cannot_add_a_line_to_meta_properties() {
    let root = Root::new();
    root.start("CLUSTER_ID=a\nnode.id=7").unwrap();
    assert_eq!(root.cluster_id().as_deref(), Some("a\nnode.id=7"));
}

#[test]
fn partitions_without_their_metadata_are_never_formatted() {
    let root = Root::new();
    root.write("var/lib/kafka/data/orders-0/00000000000000000000.log", "");
    assert!(root.start("").unwrap_err().contains("holds partitions but no meta.properties"));
    root.write("var/lib/kafka/data/meta.properties", "version=0\nbroker.id=1\ncluster.id=old");
    assert!(root.start("KAFKA_ZOOKEEPER_CONNECT=zk:2181").unwrap_err().contains("has no metadata log"));
    let elsewhere = root.0.join("metadata");
    let error = root.start(&format!("KAFKA_METADATA_LOG_DIR={}", elsewhere.display())).unwrap_err();
    assert!(error.contains("has no metadata log") && !elsewhere.exists(), "{error}");
}

#[test]
fn a_controller_is_standalone_only_if_it_is_its_own_bootstrap_server() {
    for (servers, joins) in
        [("localhost:9093", false), ("localhost:9193", true), ("localhost:9093,b:9093", true)]
    {
        let settings = Root::new().start(&format!(
            "KAFKA_PROCESS_ROLES=controller|KAFKA_NODE_ID=1|KAFKA_CONTROLLER_LISTENER_NAMES=C|KAFKA_LISTENERS=C://:9093|\
             KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS={servers}"
        ));
        let notes = settings.unwrap().container_notes.unwrap();
        assert_eq!(notes.iter().any(|note| note.message.contains("joins")), joins, "{servers}");
    }
}

#[test]
fn a_variable_with_the_file_suffix_is_read_from_that_file_unless_the_setting_is_a_path() {
    let root = Root::new();
    let file = root.write("value", "a:b\\n\n").0.join("value").display().to_string();
    for (variable, key, value) in [
        ("KAFKA_SSL_KEY_PASSWORD=other|KAFKA_SSL_KEY_PASSWORD_FILE", "ssl.key.password", "a:b\\n"),
        (
            "KAFKA_CFG_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG_FILE",
            "listener.name.a.plain.sasl.jaas.config",
            "a:b\\n",
        ),
        ("KAFKA_CORELOG_METRICS_USERS_FILE", "corelog.metrics.users", "a:b\\n"),
        ("KAFKA_SASL_OAUTHBEARER_ASSERTION_FILE", "sasl.oauthbearer.assertion.file", &file),
        ("KAFKA_RSM_CONFIG_STORAGE_AWS_CREDENTIALS_FILE", "rsm.config.storage.aws.credentials.file", &file),
        (
            "KAFKA_CFG_LISTENERS=PLAINTEXT://:1,SSL://:2|KAFKA_TLS_TRUSTSTORE_FILE",
            "ssl.truststore.location",
            &file,
        ),
    ] {
        assert_eq!(root.resolve(&format!("{variable}={file}")).get(key), Some(value), "{variable}");
    }
    for (path, words) in [("/dev/null", "an empty file"), ("/dev/zero", "larger than")] {
        assert!(root.start(&format!("KAFKA_CORELOG_METRICS_USERS_FILE={path}")).unwrap_err().contains(words));
    }
}

#[test]
fn cluster_id_file_applies_only_to_an_unformatted_volume() {
    for name in ["CLUSTER_ID_FILE", "KAFKA_CLUSTER_ID_FILE", "KAFKA_KRAFT_CLUSTER_ID_FILE"] {
        let root = Root::new();
        let variable = format!("{name}={}", root.0.join("id").display());
        assert!(root.start(&variable).unwrap_err().starts_with(name));
        for id in ["first\n", "second\n", ""] {
            root.write("id", id).start(&variable).unwrap();
            assert_eq!(root.cluster_id().as_deref(), Some("first"));
        }
    }
}

#[test]
fn a_lone_zookeeper_broker_becomes_a_single_node() {
    let voters = "controller.quorum.voters";
    for (variables, key, value) in [
        ("KAFKA_BROKER_ID=0", voters, "0@localhost:9093"),
        ("KAFKA_BROKER_ID=-1", voters, "1@localhost:9093"),
        ("KAFKA_BROKER_ID=1001|KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1", voters, "1001@localhost:9093"),
        ("KAFKA_BROKER_ID=7|KAFKA_CONTROLLER_QUORUM_VOTERS=7@kafka:1", voters, "7@localhost:9093"),
        ("KAFKA_ADVERTISED_HOST_NAME=kafka|KAFKA_PORT=9", "advertised.listeners", "PLAINTEXT://kafka:9"),
        (
            "KAFKA_ADVERTISED_HOST_NAME=kafka|KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9",
            "advertised.listeners",
            "PLAINTEXT://kafka:9",
        ),
        ("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9,", "advertised.listeners", "PLAINTEXT://kafka:9"),
    ] {
        let draft = Root::new().resolve(&format!("KAFKA_ZOOKEEPER_CONNECT=zk:2181|{variables}"));
        assert_eq!(draft.props[key], value, "{variables}");
        let mut warned = draft.notes.iter().filter(|note| note.is_warning).flat_map(|note| &note.fields);
        assert!(warned.any(|(_, text)| text.contains("a separate cluster")), "{variables}");
    }
    for variables in [
        "KAFKA_BROKER_ID=2|KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
        "KAFKA_BROKER_ID=0|KAFKA_DEFAULT_REPLICATION_FACTOR=3",
        "KAFKA_BROKER_ID=1|KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1",
    ] {
        assert!(
            Root::new().start(&format!("KAFKA_ZOOKEEPER_CONNECT=zk:2181|{variables}")).is_err(),
            "{variables}"
        );
    }
}

#[test]
fn user_variables_apply_unless_the_jaas_file_configures_the_listener() {
    for (file, section, applies) in [
        ("other", "KafkaServer", true),
        ("jaas", "KafkaClient", true),
        ("jaas", "external.KafkaServer", true),
        ("jaas", "sasl_plaintext.KafkaServer", false),
        ("jaas", "KafkaServer", false),
    ] {
        let root = Root::new();
        let draft = root.write(file, &format!("{section}{{ Module required; }};")).resolve(&format!(
            "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092|KAFKA_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT|\
             KAFKA_INTER_BROKER_PASSWORD=a|KAFKA_OPTS=-Djava.security.auth.login.config={}/jaas",
            root.0.display()
        ));
        assert_eq!(
            draft.get("listener.name.sasl_plaintext.plain.sasl.jaas.config").is_some(),
            applies,
            "{section}"
        );
    }
}

#[test]
fn a_dedicated_controller_without_sasl_creates_the_scram_users_of_the_brokers() {
    let draft = Root::new().resolve(
        "KAFKA_PROCESS_ROLES=controller|KAFKA_NODE_ID=1|KAFKA_CONTROLLER_LISTENER_NAMES=C|KAFKA_LISTENERS=C://:9093|\
         KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093|KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256|\
         KAFKA_CLIENT_USERS=app|KAFKA_CLIENT_PASSWORDS=secret",
    );
    assert_eq!(draft.format.scram_users[&("SCRAM-SHA-256".to_owned(), "app".to_owned())], "secret");
}
