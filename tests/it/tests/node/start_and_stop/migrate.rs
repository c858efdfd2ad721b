//! `corelog migrate check` on a running node. `compat migrate` runs it on Kafka.

use it::cluster::{connect, corelog, eventually};
use it::node::Node;
use it::process::Process;
use protocol::client::controller_registration::{ControllerRegistrationRequest, Listener};
use std::process::{Command, Stdio};

#[test]
fn migrate_check_names_each_permission_that_it_lacks_and_needs_no_other() {
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let jaas = format!("{login} user_checker=\"hunter2\";");
    let node = Node::up(
        "migrate",
        &[
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.external.plain.sasl.jaas.config", &jaas),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS"),
        ],
    );
    node.tool("topics --create --topic orders");
    let client = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login} username=checker password=hunter2;"
    );
    let client = node.folder().file("client.properties", &client);
    let line =
        format!("migrate check --bootstrap-server {} --command-config {}", node.external(), client.display());
    let lacks = |permission: &str| {
        let words = format!("it lacks {permission}.");
        eventually(&words, || corelog(&line).err().filter(|report| report.contains(&words)));
    };
    for (permission, acl) in [
        ("Describe on the cluster", "--operation Describe --cluster"),
        ("DescribeConfigs on the cluster", "--operation DescribeConfigs --cluster"),
        ("Describe on all topics", "--operation Describe --topic *"),
        ("DescribeConfigs on all topics", "--operation DescribeConfigs --topic *"),
    ] {
        lacks(permission);
        node.tool(&format!("acls --add --allow-principal User:checker {acl}"));
    }
    let report = eventually("no blocker", || corelog(&line).ok());
    assert!(report.contains(", Corelog on nodes ") && !report.contains(", Kafka 4"), "{report}");
    assert!(report.contains("Topics: orders") && report.contains("Not checked:"), "{report}");
    assert!(
        !report.contains("hunter2")
            && corelog(&format!("{line} --json")).unwrap().contains("\"blockers\": []")
    );
}

#[test]
fn migrate_check_names_a_controller_that_is_registered_but_not_in_the_quorum() {
    let node = Node::up("migrate", &[]);
    let listener =
        Listener { name: "CONTROLLER".into(), host: "127.0.0.1".into(), port: 1, security_protocol: 0 };
    let request =
        ControllerRegistrationRequest { controller_id: 5, listeners: vec![listener], ..Default::default() };
    eventually("it is registered", || {
        (connect(node.controller())?.call(&request, 0).ok()?.error_code == 0).then_some(())
    });
    let warning = eventually("it is named", || {
        let report = corelog(&format!("migrate check --json --bootstrap-server {}", node.address())).ok()?;
        let report: serde_json::Value = serde_json::from_str(&report).ok()?;
        report["warnings"].as_array()?.iter().find(|it| it.to_string().contains("still registered")).cloned()
    });
    assert_eq!(warning["nodes"], serde_json::json!([5]));
}

/// Why the check has not listed the registered controllers, if it has not.
fn unseen_registrations(line: &str) -> Option<String> {
    let report: serde_json::Value = eventually("no blocker", || {
        serde_json::from_str(&corelog(&format!("migrate check --json {line}")).ok()?).ok()
    });
    let mut unseen = report["unseen"].as_array().unwrap().iter();
    unseen.find(|it| it["check"] == "controller-registrations").map(ToString::to_string)
}

#[test]
fn migrate_check_logs_in_to_a_combined_nodes_controller_only_with_controller_config() {
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b";
    let jaas = format!("{login} user_a=b;");
    let protocols = "PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT";
    let node = Node::up(
        "migrate",
        &[
            ("listener.security.protocol.map", protocols),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("listener.name.external.plain.sasl.jaas.config", &jaas),
            ("listener.name.controller.plain.sasl.jaas.config", &jaas),
        ],
    );
    let client = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login};");
    let client = node.folder().file("client.properties", &client);
    let line = format!("--bootstrap-server {} --command-config {}", node.external(), client.display());
    let why = unseen_registrations(&line).expect("it does not log in");
    assert!(why.contains("needs --controller-config"), "{why}");
    let line = format!("{line} --controller-config {}", client.display());
    eventually("it logs in", || unseen_registrations(&line).is_none().then_some(()));
}

#[test]
fn migrate_check_ignores_the_controllers_of_another_cluster() {
    let mut other = Node::format("migrate", &[]);
    std::fs::remove_dir_all(other.data()).unwrap();
    corelog(&format!("storage format -t b3RoZXItY2x1c3Rlci1pZA -c {}", other.properties().display()))
        .unwrap();
    other.start();
    other.wait_until_it_serves();
    let mut node = Node::format_standalone("migrate", &[]);
    let file = std::fs::read_to_string(node.properties()).unwrap();
    let advertised = format!("advertised.listeners=CONTROLLER://{},", other.controller());
    std::fs::write(node.properties(), file.replace("advertised.listeners=", &advertised)).unwrap();
    std::fs::remove_dir_all(node.data()).unwrap();
    let file = node.properties().display();
    corelog(&format!("storage format --standalone -t dGhpcy1jbHVzdGVycy1pZA -c {file}")).unwrap();
    node.start();
    node.wait_until_it_serves();
    let line = format!("--bootstrap-server {}", node.address());
    eventually("it is not checked", || unseen_registrations(&line)?.find("another cluster responds"));
}

#[test]
fn migrate_check_writes_a_workload_that_bench_runs() {
    let (mut node, admin) = Node::with_admin("migrate", &[]);
    node.tool("topics --create --topic orders --partitions 3");
    node.wait_for_leaders("orders", 3);
    let server = node.address();
    let file = node.folder().join("observed.yaml");
    let check =
        format!("migrate check --bootstrap-server {server} --workload {} --workload-seconds", file.display());
    assert!(corelog(&format!("{check} 1")).unwrap_err().contains("no record was produced") && !file.exists());

    let load = format!(
        "producer-perf-test --bootstrap-server {server} --topic orders --throughput 200 --record-size 100 \
         --num-records 100000 --command-property compression.type=lz4"
    );
    let _load =
        Process::start(Command::new(it::binary()).args(load.split_whitespace()).stdout(Stdio::null()));
    let report = eventually("a workload", || corelog(&format!("{check} 1 --jolokia {admin}")).ok());
    assert!(!report.contains("Jolokia at"), "{report}");
    // `compat migrate` checks the rate, which takes a longer watch on a busy machine.
    let workload = std::fs::read_to_string(&file).unwrap();
    for line in ["topics: 1\n", "partitionsPerTopic: 3\n", "messageSize: 100\n", "compression.type: lz4\n"] {
        assert!(workload.contains(line), "{workload}");
    }
    let output = node.folder().join("run");
    node.tool(&format!("bench {} --duration 1s --warmup 0 --output {}", file.display(), output.display()));
}

#[test]
fn a_user_with_only_describe_gets_the_record_size_without_batch_headers() {
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let mut node = Node::up(
        "migrate",
        &[
            (
                "listener.security.protocol.map",
                "PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            ),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.external.plain.sasl.jaas.config", &format!("{login} user_checker=\"hunter2\";")),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS"),
        ],
    );
    node.tool("topics --create --topic orders --partitions 1");
    node.wait_for_leaders("orders", 1);
    node.tool(
        "acls --add --allow-principal User:checker --operation Describe --operation DescribeConfigs --cluster \
         --topic *",
    );
    let client = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={login} username=\"checker\" password=\"hunter2\";\n"
    );
    let client = node.folder().file("checker.properties", &client);
    let load = format!(
        "producer-perf-test --bootstrap-server {} --topic orders --throughput 100 --record-size 20 \
         --num-records 100000 --command-property linger.ms=0",
        node.address()
    );
    let _load =
        Process::start(Command::new(it::binary()).args(load.split_whitespace()).stdout(Stdio::null()));
    let file = node.folder().join("observed.yaml");
    let check = format!(
        "migrate check --bootstrap-server {} --command-config {} --workload {} --workload-seconds 3",
        node.external(),
        client.display(),
        file.display()
    );
    // A busy machine distorts a short watch. With a batch header for each record, the size would be 81.
    eventually("the size is near 20", || {
        let _ = corelog(&check);
        let workload = std::fs::read_to_string(&file).ok()?;
        let size: u32 = workload.lines().find_map(|it| it.strip_prefix("messageSize: "))?.parse().ok()?;
        (workload.contains("Estimated from the growth") && (15..=30).contains(&size)).then_some(())
    });
}
