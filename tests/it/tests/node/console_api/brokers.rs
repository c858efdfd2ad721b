//! A drain across a restart, and the problems that the console reports for hung, dead or corrupt brokers.

use super::api::{Api, code, fields, table};
use client::FetchOptions;
use it::cluster::{BOTH, BROKER, Cluster, Voters, eventually};
use it::node::free_ports;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::{Value, json};
use std::net::{Ipv4Addr, SocketAddr};

/// Node 1 is the only controller. The node with the id `home` serves the console.
pub fn start(home: i32, settings: &[(&str, &str)]) -> (Cluster, SocketAddr) {
    start_roles(&[BOTH, BROKER, BROKER], home, settings)
}

pub fn start_roles(roles: &[&'static str], home: i32, settings: &[(&str, &str)]) -> (Cluster, SocketAddr) {
    let own = [("corelog.console.changes", "true"), ("corelog.shards", "1")];
    let mut cluster = Cluster::format("console-api", roles, Voters::Static, &[&own, settings].concat());
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports::<1>()[0]));
    let properties = std::fs::read_to_string(cluster[home].properties()).unwrap();
    let properties =
        properties.replace("corelog.admin.listener=", &format!("corelog.admin.listener={admin}"));
    std::fs::write(cluster[home].properties(), properties).unwrap();
    cluster.start(cluster.ids());
    (cluster, admin)
}

/// The kinds of reported problems, except `disk_full` and `slow_requests`, which depend on the machine.
fn problems(overview: &Value) -> Vec<String> {
    let mut kinds = table(&overview["problems"], "kind");
    kinds.retain(|kind| kind != "disk_full" && kind != "slow_requests");
    kinds
}

#[test]
fn the_console_restores_its_own_drained_broker_after_a_restart_and_reports_a_lost_quorum() {
    let (mut cluster, admin) = start(2, &[]);
    cluster.create("t", 6, 3);
    let before = cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3);
    let api = Api::open(admin);
    assert_eq!(api.post("brokers/drain", json!({"broker": 2, "confirm": "2"})).unwrap()["state"], "draining");
    let drained = api.until("maintenance", &[], |it| it["brokers"][0]["state"] != "draining");
    assert_eq!(table(&drained["brokers"], "broker state remaining restorable"), ["2 drained 0 true"]);
    cluster.wait_for("t", "broker 2 leads nothing", |partition| partition.leader != 2);

    assert!(cluster[2].stop().success());
    cluster.start([2]);
    let api = Api::open(admin);
    api.until("maintenance", &[], |it| table(&it["brokers"], "state restorable") == ["drained true"]);
    api.post("brokers/restore", json!({"broker": 2})).unwrap();
    api.until("maintenance", &[], |it| table(&it["brokers"], "state restorable") == ["restored false"]);
    let after = cluster
        .wait_for("t", "preferred replicas lead", |partition| partition.leader == partition.replicas[0]);
    assert!(after.iter().all(|partition| partition.isr.len() == 3));
    assert!(before.iter().map(|it| &it.replicas).eq(after.iter().map(|it| &it.replicas)));

    cluster[1].kill();
    let overview =
        api.until("overview", &[], |it| problems(it) == ["quorum_no_leader", "broker_unreachable"]);
    assert_eq!(fields(&overview, "quorum partitionCount"), "null 6");
    assert_eq!(fields(&overview, "offline/count underReplicated/count underMinIsr/count"), "null null null");
    api.until_rows("topics", &[], "rows", "offline underReplicated", &["null null"]);
    assert_eq!(code(api.post("topics/create", json!({"name": "late"}))), "in_doubt");
    api.until_fields("reassignments", &[], "total warnings/0/kind", "0 unavailable");
}

#[test]
fn a_hung_or_dead_broker_is_reported_with_partial_results() {
    // The frozen broker is not fenced before it is killed.
    let (mut cluster, admin) = start(1, &[("broker.session.timeout.ms", "120000")]);
    cluster.tool("topics", "--create --topic single --replica-assignment 1,3").unwrap();
    cluster
        .tool("topics", "--create --topic pair --replica-assignment 1:3 --config min.insync.replicas=2")
        .unwrap();
    let api = Api::open(admin);
    api.until("overview", &[], |it| it["partitionCount"] == 3 && problems(it).is_empty());
    api.until("overview", &[], |it| {
        table(&it["brokers"], "corelogVersion") == [env!("CARGO_PKG_VERSION"); 3]
    });
    api.until("broker", &[("id", "2")], |it| it["software"] == "corelog");
    for partition in 0..2 {
        api.post("records/produce", json!({"topic": "single", "partition": partition})).unwrap();
    }

    cluster[3].signal("STOP");
    let states = |overview: &Value| table(&overview["brokers"], "state");
    let overview = api.until("overview", &[], |it| states(it) == ["up", "up", "unreachable"]);
    assert!(problems(&overview).contains(&"broker_unreachable".to_owned()));
    let page = api.until("records", &[("topic", "single")], |it| table(&it["entries"], "partition") == ["0"]);
    assert!(fields(&page, "warnings/0/message").contains("Broker 3 at"), "{page}");
    let topic =
        api.until("topic", &[("name", "single")], |it| it["partitions"]["rows"][0]["endOffset"] == "1");
    assert_eq!(fields(&topic, "endOffsetSum partitions/rows/1/endOffset"), "null null");
    let names = "state problems/0/kind replicas/total logDirs configs/error";
    api.until_fields("broker", &[("id", "3")], names, "unreachable broker_unreachable 2 null null");

    cluster[3].kill();
    let expected = ["offline_partitions", "under_min_isr", "broker_down", "under_replicated"];
    let overview = api.until("overview", &[], |it| problems(it) == expected);
    assert_eq!(states(&overview)[2], "fenced");
    assert_eq!(
        fields(&overview, "problems/0/title problems/0/cause"),
        "1 partition without a leader Reads and writes fail. Broker 3 is down."
    );
    assert_eq!(
        fields(&overview, "offline/partitions/0/topic underMinIsr/partitions/0/topic quorum/leaderId"),
        "single pair 1"
    );
    let rejected = api.post("records/produce", json!({"topic": "single", "partition": 1}));
    assert_eq!(rejected.unwrap_err(), "unavailable: single-1 has no leader.");

    cluster.start([3]);
    api.until("overview", &[], |it| problems(it).is_empty());
    let query = [("topic", "single"), ("cursor", page["cursor"].as_str().unwrap())];
    assert_eq!(
        table(&api.until("records", &query, |it| it["cursor"].is_null())["entries"], "partition"),
        ["1"]
    );
}

#[test]
fn the_overview_names_a_lowered_min_isr_and_the_throttle_of_a_replica_that_catches_up() {
    let (mut cluster, admin) = start(1, &[("min.insync.replicas", "2")]);
    let api = Api::open(admin);
    let alter = |words: &str| eventually(words, || cluster.tool("configs", &format!("--alter {words}")).ok());
    alter("--broker-defaults --add-config min.insync.replicas=1");
    let overview = api.until("overview", &[], |it| problems(it) == ["min_isr_overridden"]);
    assert!(overview["problems"].to_string().contains("set by an operator, or by ELR"), "{overview}");

    alter("--broker 1 --add-config leader.replication.throttled.rate=1");
    let topic = "--topic t --replica-assignment 1:3 --config leader.replication.throttled.replicas=*";
    cluster.tool("topics", &format!("--create {topic}")).unwrap();
    assert!(cluster[3].stop().success());
    cluster.wait_for("t", "broker 3 is out of sync", |partition| partition.isr == [1]);
    // More than the first fetch returns before the throttle applies.
    let mut connection = super::connect(&cluster[1]);
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1), None, Some(&vec![0; 900_000]), []);
    let batch = batch.finish();
    for _ in 0..8 {
        eventually("it is stored", || connection.produce("t", 0, &batch, &Default::default()).ok());
    }
    cluster.start([3]);
    api.until("overview", &[], |it| {
        it["problems"].to_string().contains("leader.replication.throttled.rate=1 on broker 1")
    });
}

#[test]
fn the_overview_reports_a_corrupt_log() {
    let (mut node, api) = super::start(&[]);
    super::create(&node, "t", 1);
    let mut connection = super::connect(&node);
    (0..5).for_each(|_| super::produce(&mut connection, "t", 0, 0..200));
    assert!(node.stop().success());
    let segment = node.data().join("t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0xff;
    std::fs::write(&segment, bytes).unwrap();
    node.start();
    node.wait_until_it_serves();
    node.wait_until("the admin listener is open again", |node| {
        node.times_logged("serving the web console") > 1
    });
    api.until("overview", &[], |it| {
        let _ = super::connect(&node).fetch("t", 0, Offset(400), &FetchOptions::default());
        problems(it) == ["corrupt_log"]
    });
}
