//! Controller elections, catch-up and voter changes, and brokers that follow the active controller.

use crate::{SHORT_SESSIONS, set};
use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, connect, eventually, partitions};
use it::lacks;

fn wait_for_voters(cluster: &Cluster, voters: &[i32]) {
    eventually(&format!("the voters are {voters:?}"), || (cluster.quorum().voters == voters).then_some(()));
}

/// The timeouts outlast the test, so only ECONNREFUSED can reveal that the node is down.
#[test]
fn a_killed_node_is_replaced_as_controller_and_fenced_as_broker_without_any_timeout() {
    let never = [("broker.session.timeout.ms", "600000"), ("controller.quorum.fetch.timeout.ms", "600000")];
    let mut cluster = Cluster::up("killed", &[BOTH; 3], &never);
    for (topic, takes_leader) in [("a", true), ("b", false)] {
        cluster.create(topic, 3, 3);
        let leader = cluster.quorum().leader;
        let killed = if takes_leader { leader } else { leader % 3 + 1 };
        cluster[killed].kill();
        cluster.wait_for(topic, "others lead", |partition| {
            partition.leader > 0 && !partition.isr.contains(&killed)
        });
        cluster.start([killed]);
    }
}

#[test]
fn brokers_survive_a_controller_roll_and_shut_down_cleanly_without_any_controller() {
    let mut cluster =
        Cluster::up("roles", &[CONTROLLER, CONTROLLER, CONTROLLER, BROKER, BROKER], &SHORT_SESSIONS);
    eventually("brokers observe", || (cluster.quorum().observers == [4, 5]).then_some(()));
    for topic in ["a", "b"] {
        let leader = cluster.quorum().leader;
        assert!(cluster[leader].stop().success());
        cluster.create(topic, 2, 2);
        cluster.start([leader]);
    }
    for id in [5, 1, 2, 3, 4] {
        assert!(cluster[id].stop().success());
        assert!(!cluster[id].log().contains("level=error"), "node {id}");
        assert_eq!(cluster[id].data().join(".kafka_cleanshutdown").exists(), id > 3);
        assert_eq!(cluster[id].data().join("a-0").exists(), id > 3);
    }
    assert!(!lacks(&cluster[4].log(), "controlled shutdown timed out"));
}

#[test]
fn lagging_nodes_catch_up_with_fetch_snapshot() {
    let settings = [
        ("metadata.log.max.record.bytes.between.snapshots", "2000"),
        ("metadata.max.retention.bytes", "1"),
        ("controller.quorum.fetch.snapshot.max.bytes", "1000"),
    ];
    let mut cluster = Cluster::format("late", &[BOTH, BOTH, BOTH, BROKER], Voters::Static, &settings);
    cluster.start(1..=3);
    assert!(cluster[3].stop().success());
    for topic in ["a", "b", "c", "d"] {
        cluster.create(topic, 30, 1);
    }
    // Node 3's log ends before the leader's log start offset, and node 4 has no log.
    cluster.start([3, 4]);
    for id in [3, 4] {
        assert!(cluster[id].stop().success());
        assert!(cluster[id].log().contains("loaded the leader's metadata snapshot"), "node {id}");
        cluster.start([id]);
    }
    assert_eq!(cluster.wait_for("a", "all know it", |_| true).len(), 30);
}

#[test]
fn uncommitted_metadata_records_are_truncated() {
    let mut cluster = Cluster::up("cut", &[BOTH; 3], &SHORT_SESSIONS);
    let (leader, others) = eventually("a leader writes alone", || {
        let leader = cluster.quorum().leader;
        let others: Vec<i32> = cluster.ids().filter(|id| *id != leader).collect();
        others.iter().for_each(|id| cluster[*id].kill());
        let mut connection = connect(cluster[leader].controller()).expect("the node listens");
        assert!(connection.create_topic("uncommitted", 1, 1, &[]).is_err());
        cluster[leader].kill();
        let log = cluster[leader].data().join("__cluster_metadata-0/00000000000000000000.log");
        if String::from_utf8_lossy(&std::fs::read(log).expect("it is there")).contains("uncommitted") {
            return Some((leader, others));
        }
        // On a slow machine the leader resigns before the request arrives.
        cluster.start(1..=3);
        None
    });
    cluster.start(others);
    cluster.create("committed", 1, 2);
    cluster.start([leader]);
    assert!(cluster[leader].times_logged("truncated metadata log") > 0);
    cluster.wait_for("committed", "all know it", |_| true);
    assert_eq!(partitions(cluster[leader].address(), "uncommitted"), None);
}

#[test]
fn dynamic_quorum_adds_auto_joins_and_removes_voters() {
    let mut cluster =
        Cluster::format("dynamic", &[CONTROLLER, CONTROLLER, CONTROLLER, BROKER], Voters::Dynamic, &[]);
    let joins = |command: &mut std::process::Command| {
        command.args(["--override", "controller.quorum.auto.join.enable=true"]);
    };
    cluster[3].start_with(joins);
    cluster.start([1, 2, 4]);
    wait_for_voters(&cluster, &[1, 3]);
    crate::operator::add_controller(&cluster, 2);

    // With a new directory id, the controller replaces its old voter entry.
    let old = directory(&cluster, 3);
    cluster[3].kill();
    let new = "BBBBBBBBBBBBBBBBBBBBBA";
    replace_in_meta(&cluster, 3, &old, new);
    std::fs::remove_dir_all(cluster[3].data().join("__cluster_metadata-0")).expect("it is there");
    cluster[3].start_with(joins);
    eventually("the new disk votes", || {
        let status = cluster.tool("metadata-quorum", "describe --status").ok()?;
        status.lines().any(|line| line.starts_with("CurrentVoters") && line.contains(new)).then_some(())
    });

    remove_controller(&cluster, 1);
    cluster[1].kill();
    cluster.create("t", 1, 1);
}

#[test]
fn a_static_quorum_becomes_a_dynamic_one() {
    let cluster = Cluster::up("raised", &[BOTH; 3], &[]);
    eventually("the level is raised", || cluster.tool("features", "upgrade --feature kraft.version=1").ok());
    remove_controller(&cluster, 3);
    cluster.create("t", 1, 3);
}

#[test]
fn a_lone_node_rejects_static_voters_that_could_outvote_it() {
    let mut cluster = Cluster::up("outvoted", &[BOTH], &[]);
    assert!(cluster[1].stop().success());
    set(&cluster[1], &["controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3"]);
    cluster[1].start();
    assert_eq!(cluster[1].wait().code(), Some(1));
    assert!(cluster[1].log().contains("they could outvote this node"));
}

#[test]
fn controller_warns_when_static_voters_are_removed_too_early() {
    let mut cluster = Cluster::up("no-voters", &[BOTH], &[]);
    assert!(cluster[1].stop().success());
    assert_eq!(cluster[1].times_logged("does not vote"), 0);
    set(&cluster[1], &["controller.quorum.voters=", "controller.quorum.bootstrap.servers=127.0.0.1:1"]);
    cluster[1].start();
    cluster[1].wait_until("it names the setting", |node| node.times_logged("does not vote") == 1);
}

#[test]
fn broker_without_a_controller_keeps_its_clean_shutdown_marker() {
    let mut cluster = Cluster::format("again", &[CONTROLLER, BROKER], Voters::Static, &[]);
    let servers = format!("controller.quorum.bootstrap.servers={}", cluster[1].controller());
    set(&cluster[2], &["controller.quorum.voters=", &servers]);
    cluster.start([1]);
    for _ in 0..2 {
        cluster.start([2]);
        assert!(cluster[2].stop().success());
    }
    cluster[1].kill();
    let mark = cluster[2].data().join(".kafka_cleanshutdown");
    let before = std::fs::read(&mark).expect("it is there");
    let lines = cluster[2].times_logged("for=Fetch");
    cluster[2].start();
    cluster[2].wait_until("no controller is reachable", |node| node.times_logged("for=Fetch") > lines);
    assert!(cluster[2].stop().success());
    assert_eq!(std::fs::read(&mark).ok(), Some(before));
}

#[test]
fn a_broker_that_was_replaced_while_it_was_frozen_exits() {
    let mut cluster =
        Cluster::format("replaced", &[CONTROLLER, BROKER, BROKER], Voters::Static, &SHORT_SESSIONS);
    set(&cluster[3], &["node.id=2"]);
    replace_in_meta(&cluster, 3, "node.id=3", "node.id=2");
    cluster.start([1, 2]);
    cluster[2].signal("STOP");
    cluster.start([3]);
    cluster[2].signal("CONT");
    assert_eq!(cluster[2].wait().code(), Some(1));
    assert!(cluster[2].log().contains("has registered with this node.id"));
}

fn replace_in_meta(cluster: &Cluster, id: i32, old: &str, new: &str) {
    let meta = cluster[id].data().join("meta.properties");
    let text = std::fs::read_to_string(&meta).expect("it is there");
    std::fs::write(&meta, text.replace(old, new)).expect("the file is writable");
}

fn directory(cluster: &Cluster, id: i32) -> String {
    let meta = std::fs::read_to_string(cluster[id].data().join("meta.properties")).expect("it is there");
    meta.lines().find_map(|line| line.strip_prefix("directory.id=")).expect("it has one").to_owned()
}

fn remove_controller(cluster: &Cluster, id: i32) {
    let args = format!(
        "remove-controller --controller-id {id} --controller-directory-id={}",
        directory(cluster, id)
    );
    eventually("it is removed", || {
        println!("{:?}", cluster.tool("metadata-quorum", &args));
        (!cluster.quorum().voters.contains(&id)).then_some(())
    });
}
