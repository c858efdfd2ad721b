//! The causes of slow requests on a Corelog leader, beside a Kafka node that follows it, leads another topic
//! and is the controller.

use crate::host::Broker;
use crate::report::Report;
use client::{Connection, ProduceOptions};
use it::cluster::{BOTH, BROKER, Cluster, Voters, connect, corelog, eventually};
use it::node::{Node, free_ports};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::Value;
use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

const KAFKA_ID: i32 = 1;
const LEADER_ID: i32 = 2;
const FOLLOWER_ID: i32 = 3;
const PAUSE: Duration = Duration::from_secs(1);
/// More than a connection's socket buffers hold.
const LARGE_SIZE: usize = 900_000;
/// The threshold is below `replica.fetch.wait.max.ms`, and above the delays of a loaded test machine.
const SETTINGS: [(&str, &str); 3] = [
    ("corelog.shards", "2"),
    ("corelog.slow.request.ms", "300"),
    ("log.cleaner.dedupe.buffer.size", "16777216"),
];

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("cluster");
    report.check("slow requests name Kafka's follower and controller, and its fetches are not slow", || {
        std::panic::catch_unwind(delay_in_turn).map_err(|_| "see above".into())
    });
    report.close()
}

fn delay_in_turn() -> String {
    let cluster = start();
    let mut leader = Connection::connect(cluster[LEADER_ID].address(), "app", Duration::from_mins(1))
        .expect("the leader listens");
    for (id, size) in [(KAFKA_ID, 100), (FOLLOWER_ID, 100), (KAFKA_ID, LARGE_SIZE), (FOLLOWER_ID, LARGE_SIZE)]
    {
        let id_of_client = format!("paused-{id}-{size}");
        let mut connection = Connection::connect(cluster[LEADER_ID].address(), &id_of_client, PAUSE * 60)
            .expect("the leader listens");
        // Then both followers have a fetch that waits for records.
        eventually("the leader serves", || produce(&mut leader, "t", 1));
        sleep(Duration::from_millis(200));
        while_paused(&cluster[id], || produce(&mut connection, "t", size).expect("it is acknowledged"));
        let causes = causes(&cluster, |it| it["clientId"] == *id_of_client);
        assert_eq!(causes, [format!("Produce follower broker {id}")].into());
    }
    while_paused(&cluster[KAFKA_ID], || _ = leader.create_topic("new", 1, 1, &[]).expect("it is created"));
    let of_creation = causes(&cluster, |it| it["clientId"] == "app" && it["api"] == "CreateTopics");
    assert_eq!(of_creation, ["CreateTopics coordinator controller".to_owned()].into());

    (0..5).for_each(|_| eventually("the leader serves", || produce(&mut leader, "moved", LARGE_SIZE)));
    let plan = r#"{"version":1,"partitions":[{"topic":"moved","partition":0,"replicas":[2,1,3]}]}"#;
    let plan = cluster[LEADER_ID].folder().file("plan.json", plan);
    let args = format!("--execute --throttle 1000000 --reassignment-json-file {}", plan.display());
    cluster.tool("reassign-partitions", &args).expect("the move starts");
    cluster.wait_for("moved", "the followers have caught up", |it| it.isr.len() == 3);

    let mut kafka = connect(cluster[KAFKA_ID].address()).expect("Kafka listens");
    eventually("Kafka leads", || produce(&mut kafka, "of-kafka", LARGE_SIZE));
    // The paused Corelog node blames its host for its own requests.
    let of_fetches = causes(&cluster, |it| it["api"] == "Fetch" && it["cause"] != "host");
    assert_eq!(of_fetches, BTreeSet::new());

    let clients = report(&cluster, "clients");
    let is_kafka = |it: &Value| it["isFollower"] == true && it["clientId"] == "broker-1-fetcher-0";
    assert!(clients["clients"].as_array().expect("a list").iter().any(is_kafka), "{clients}");
    format!("node {KAFKA_ID} is not seen: {}", clients["unseen"][0]["reason"])
}

fn start() -> Cluster {
    let mut cluster = Cluster::format("slow-mixed", &[BOTH, BROKER, BROKER], Voters::Static, &SETTINGS);
    // Kafka's configs do not have the key.
    let listeners = free_ports::<2>().map(|port| format!("corelog.admin.listener=127.0.0.1:{port}\n"));
    for (id, line) in cluster.ids().zip(["", &listeners[0], &listeners[1]]) {
        let text = std::fs::read_to_string(cluster[id].properties()).expect("it was written");
        cluster[id].folder().file("server.properties", &text.replace("corelog.admin.listener=\n", line));
    }
    Broker::KAFKA.start(&mut cluster[KAFKA_ID]);
    eventually("Kafka serves", || connect(cluster[KAFKA_ID].address())?.metadata(None).ok().map(drop));
    cluster.start([LEADER_ID, FOLLOWER_ID]);
    for (topic, replicas) in [("t", "2:1:3"), ("of-kafka", "1:2:3"), ("moved", "2")] {
        let args = format!("--create --topic {topic} --replica-assignment {replicas}");
        cluster.tool("topics", &args).expect("it is created");
        cluster.wait_for(topic, "all are in sync", |it| it.leader > 0 && it.isr.len() == it.replicas.len());
    }
    cluster
}

fn produce(connection: &mut Connection, topic: &str, size: usize) -> Option<()> {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(-1), None, Some(&vec![7; size]), []);
    let options = ProduceOptions { acks: -1, ..Default::default() };
    connection.produce(topic, 0, &batch.finish(), &options).ok().map(drop)
}

fn while_paused(node: &Node, call: impl FnOnce() + Send) {
    super::failover::freeze(node);
    std::thread::scope(|scope| {
        scope.spawn(call);
        sleep(PAUSE);
        node.signal("CONT");
    });
}

/// The API, cause and culprit of the slow requests that `is_wanted` selects.
fn causes(cluster: &Cluster, is_wanted: impl Fn(&Value) -> bool) -> BTreeSet<String> {
    let words = |it: &Value| ["api", "cause", "culprit"].map(|key| it[key].as_str().unwrap_or("")).join(" ");
    let report = report(cluster, "slow-requests");
    report["requests"].as_array().expect("a list").iter().filter(|it| is_wanted(it)).map(words).collect()
}

/// Runs a command through Kafka, and checks that it has seen the other nodes.
fn report(cluster: &Cluster, command: &str) -> Value {
    let line = format!("{command} --json --bootstrap-server {}", cluster[KAFKA_ID].address());
    let report: Value = serde_json::from_str(&corelog(&line).expect("it runs")).expect("it prints JSON");
    let reason = report["unseen"][0]["reason"].as_str().unwrap_or_default();
    assert_eq!(report["nodes"], Value::from([LEADER_ID, FOLLOWER_ID]), "{}", report["unseen"]);
    assert!(reason.starts_with("it runs Apache Kafka, which"), "{reason}");
    report
}
