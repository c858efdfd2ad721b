//! `corelog cluster status`.

use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, eventually};
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use serde_json::{Value, json};
use std::process::Command;

/// The exit code and the output, with broker 2 as the bootstrap server.
fn status(cluster: &Cluster, options: &str) -> (i32, String) {
    let line =
        format!("cluster status --bootstrap-server {} --timeout-ms 1000 {options}", cluster[2].address());
    let done = Command::new(it::binary()).args(line.split_whitespace()).output().unwrap();
    (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

fn wait_for(cluster: &Cluster, code: i32, kinds: &[&str]) -> Value {
    eventually(&format!("the problems are {kinds:?}"), || {
        let (found, output) = status(cluster, "--json");
        let json: Value = serde_json::from_str(&output).ok()?;
        // The disk of the test's machine may be nearly full.
        let problems = json["problems"].as_array()?.iter().map(|it| it["kind"].as_str().unwrap());
        let (full, others): (Vec<_>, Vec<_>) = problems.partition(|kind| *kind == "disk_full");
        (others == kinds && (found == code || !full.is_empty()) && json["unknown"] == json!([]))
            .then_some(json)
    })
}

#[test]
fn cluster_status_reports_each_stage_of_an_outage_with_its_exit_code() {
    let settings = [("broker.session.timeout.ms", "120000"), ("broker.rack", "a\\u001bb")];
    let mut cluster = Cluster::up("status", &[CONTROLLER, BROKER, BROKER], &settings);
    for topic in ["both --replica-assignment 2:3", "one --replica-assignment 2"] {
        cluster.tool("topics", &format!("--create --topic {topic}")).unwrap();
    }
    cluster.wait_for("one", "it has a leader", |partition| partition.leader == 2);
    assert_eq!(wait_for(&cluster, 0, &[])["quorum"]["leaderId"], 1);
    let row = format!("2 {} a?b up 2 2 0 B", cluster[2].address());
    eventually(&row, || Vec::from_iter(status(&cluster, "").1.split_whitespace()).join(" ").find(&row));

    let version = env!("CARGO_PKG_VERSION");
    let healthy = wait_for(&cluster, 0, &[]);
    for node in [&healthy["brokers"][0], &healthy["brokers"][1], &healthy["quorum"]["replicas"][0]] {
        assert_eq!((&node["software"], &node["corelogVersion"]), (&json!("corelog"), &json!(version)));
    }
    let text = Vec::from_iter(status(&cluster, "").1.split_whitespace()).join(" ");
    assert!(text.contains(&format!("% Corelog {version} CONTROLLER SOFTWARE 1 Corelog {version}")), "{text}");

    cluster[3].signal("STOP");
    assert_eq!(wait_for(&cluster, 2, &["broker_unreachable"])["brokers"][1]["software"], Value::Null);
    cluster[3].signal("CONT");
    assert!(cluster[3].stop().success());
    wait_for(&cluster, 2, &["broker_down", "under_replicated"]);

    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![3]) }];
    let topics = vec![ReassignableTopic { name: "one".into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    eventually("the move starts", || {
        cluster.connect(cluster[2].address())?.call_highest(&request).ok().map(drop)
    });
    cluster.wait_for("one", "it is being moved", |partition| partition.replicas.len() == 2);
    let moving = wait_for(&cluster, 2, &["broker_down", "under_replicated"]);
    assert_eq!(
        (&moving["moves"][0]["adding"], &moving["underReplicated"]["count"]),
        (&json!([3]), &json!(1))
    );

    cluster[1].kill();
    wait_for(&cluster, 3, &["quorum_no_leader", "broker_down", "under_replicated"]);
    cluster[2].kill();
    let (code, output) = status(&cluster, "");
    assert!(code == 1 && output.contains("No broker at"), "{output}");
}

#[test]
fn min_insync_replicas_that_only_the_brokers_file_has_is_named_wherever_elr_lowers_it() {
    let mut cluster = Cluster::format("min-isr", &[CONTROLLER, BROKER], Voters::Static, &[]);
    let file = std::fs::read_to_string(cluster[2].properties()).unwrap();
    std::fs::write(cluster[2].properties(), file + "min.insync.replicas=2\n").unwrap();
    cluster.start(cluster.ids());
    cluster[2].wait_until("it warns", |node| node.times_logged("configured=2 enforced=1") == 1);
    let problems = wait_for(&cluster, 2, &["min_isr_overridden"])["problems"].to_string();
    assert!(problems.contains("Broker 2 enforces 1, not 2."), "{problems}");

    let alter = |words: &str| eventually(words, || cluster.tool("configs", &format!("--alter {words}")).ok());
    alter("--broker-defaults --add-config min.insync.replicas=2");
    wait_for(&cluster, 0, &[]);

    let feature = "--feature eligible.leader.replicas.version";
    cluster.tool("features", &format!("disable {feature}")).unwrap();
    alter("--broker-defaults --delete-config min.insync.replicas");
    let line = format!("features --bootstrap-server {} upgrade {feature}=1 --dry-run", cluster[2].address());
    eventually("the upgrade names the change", || {
        let done = Command::new(it::binary()).args(line.split(' ')).output().unwrap();
        String::from_utf8_lossy(&done.stderr).find("--add-config min.insync.replicas=2")
    });
}

#[test]
fn cluster_status_lists_the_throttles_of_single_brokers() {
    let cluster = Cluster::up("throttles", &[CONTROLLER, BROKER], &[]);
    let key = "follower.replication.throttled.rate";
    cluster.tool("configs", &format!("--alter --broker 2 --add-config {key}=1000")).unwrap();
    eventually("it is listed", || status(&cluster, "").1.find(&format!("Throttle: {key}=1000 on broker 2")));
    assert_eq!(
        wait_for(&cluster, 0, &[])["brokerThrottles"],
        json!([{"broker": 2, "key": key, "rate": 1000}])
    );
}
