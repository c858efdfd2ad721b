//! Saved drain state: restoring from other hosts, against other clusters, and with restricted ACLs.

use super::api::{Api, table};
use super::brokers::start;
use it::cluster::{BOTH, BROKER, Cluster, eventually, wait_until};
use it::folder::Folder;
use it::node::Node;
use serde_json::json;
use std::net::SocketAddr;
use std::process::Command;

/// Runs `corelog cluster` for broker 1 in a folder, and returns whether it succeeded and its output.
fn run(folder: &Folder, address: SocketAddr, words: &str) -> (bool, String) {
    let line = format!("cluster {words} --broker 1 --bootstrap-server {address}");
    let done = Command::new(it::binary()).args(line.split(' ')).current_dir(folder.path()).output().unwrap();
    (done.status.success(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

fn wait_for_order(cluster: &Cluster, topic: &str, replicas: [i32; 2]) {
    cluster
        .wait_for(topic, "the replicas have this order", |it| it.replicas == replicas && it.isr.len() == 2);
}

fn create(cluster: &Cluster, topic: &str) {
    cluster.tool("topics", &format!("--create --topic {topic} --replica-assignment 1:2")).unwrap();
    wait_for_order(cluster, topic, [1, 2]);
}

#[test]
fn console_and_cli_restore_each_others_drains_but_not_those_of_another_cluster() {
    let (cluster, admin) = start(2, &[]);
    let api = Api::open(admin);
    let folder = Folder::new("drain");
    let address = cluster[1].address();
    let shows =
        |states: &[&str]| api.until("maintenance", &[], |it| table(&it["brokers"], "state") == states);
    create(&cluster, "a.b");
    api.post("brokers/drain", json!({"broker": 1, "confirm": "1"})).unwrap();
    shows(&["drained"]);
    assert!(run(&folder, address, "restore").0);
    wait_for_order(&cluster, "a.b", [1, 2]);
    shows(&[]);

    assert!(run(&folder, address, "drain").0);
    shows(&["drained"]);
    let saved = std::fs::read(folder.join("drained-1.json")).unwrap();
    let other = Node::up("drain", &[]);
    // All test clusters have the same cluster id, so the file is edited to look like that of another cluster.
    let mut foreign: serde_json::Value = serde_json::from_slice(&saved).unwrap();
    assert!(std::mem::replace(&mut foreign["cluster_id"], json!("staging")).is_string());
    let file = folder.file("drained-1.json", &foreign.to_string());
    let commands =
        ["restore", "restore --file drained-1.json", "drain --file drained-1.json", "drain", "restore"];
    assert_eq!(
        commands.map(|words| run(&folder, other.address(), words).0),
        [false, false, false, true, true]
    );
    assert_eq!(std::fs::read_to_string(file).unwrap(), foreign.to_string());

    api.post("brokers/restore", json!({"broker": 1})).unwrap();
    shows(&["restored"]);
    wait_for_order(&cluster, "a.b", [1, 2]);
}

#[test]
fn restore_fails_until_a_follower_is_in_every_isr_and_keeps_no_order_that_it_has_restored() {
    let mut cluster = Cluster::up("drain", &[BROKER, BOTH, BROKER], &[("corelog.shards", "1")]);
    let folder = Folder::new("drain");
    let address = cluster[2].address();
    let file = folder.join("drained-1.json");
    let has_order = || std::fs::read_to_string(&file).unwrap().contains("events");
    cluster.tool("topics", "--create --topic events --replica-assignment 2:1:3,2:3:1").unwrap();
    cluster.wait_for("events", "all are in sync", |it| it.isr.len() == 3);
    assert!(run(&folder, address, "drain").0 && has_order());
    assert!(cluster[1].stop().success());
    cluster.wait_for("events", "broker 1 has left the ISR", |it| !it.isr.contains(&1));
    wait_until("the order is restored", || {
        let (is_done, output) = run(&folder, address, "restore --timeout 500");
        assert!(!is_done && output.contains("has not caught up with events-0, events-1."), "{output}");
        !has_order()
    });
    cluster.start([1]);
    assert!(run(&folder, address, "restore").0 && !file.exists());
    let after = cluster.wait_for("events", "the brokers agree", |_| true);
    assert!(after[0].replicas == [2, 1, 3] && after.iter().all(|it| it.isr.contains(&1)), "{after:?}");
}

#[test]
fn restore_fails_for_a_hung_broker_that_is_not_yet_fenced() {
    let settings = [("corelog.shards", "1"), ("broker.session.timeout.ms", "60000")];
    let cluster = Cluster::up("drain", &[BROKER, BOTH], &settings);
    let folder = Folder::new("drain");
    let address = cluster[2].address();
    cluster.tool("topics", "--create --topic t --replica-assignment 2:1").unwrap();
    wait_for_order(&cluster, "t", [2, 1]);
    assert!(run(&folder, address, "drain").0);
    cluster[1].signal("STOP");
    let (is_done, output) = run(&folder, address, "restore --timeout 0");
    cluster[1].signal("CONT");
    assert!(!is_done && output.contains("Broker 1 has not confirmed that it is in sync ("), "{output}");
    assert!(output.to_lowercase().contains("timed out"), "{output}");
    assert!(run(&folder, address, "restore").0);
}

#[test]
fn the_drain_file_keeps_the_replica_order_of_topics_hidden_by_acls() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("corelog.shards", "1"),
    ];
    let cluster = Cluster::up("drain", &[BOTH, BROKER], &settings);
    let folder = Folder::new("drain");
    let address = cluster[1].address();
    cluster.tool("acls", "--add --allow-principal User:* --operation All --cluster").unwrap();
    cluster.tool("acls", "--add --deny-principal User:* --operation AlterConfigs --cluster").unwrap();
    for topic in ["open", "hidden", "deleted"] {
        create(&cluster, topic);
    }
    let (is_done, output) = run(&folder, address, "drain");
    assert!(is_done && output.contains("could not be recorded"), "{output}");
    cluster.tool("topics", "--delete --topic deleted").unwrap();
    let change_acl = |verb: &str, topics: &str| {
        cluster
            .tool("acls", &format!("{verb} --deny-principal User:* --operation All --topic hidden"))
            .unwrap();
        eventually("all brokers have the change", || {
            cluster.ids().all(|id| cluster[id].tool("topics --list") == topics).then_some(())
        });
    };
    change_acl("--add", "open\n");
    let (is_done, output) = run(&folder, address, "drain");
    assert!(!is_done && output.contains("may still lead 1 ") && !output.contains("nothing"), "{output}");
    let (is_done, output) = run(&folder, address, "restore");
    assert!(!is_done && output.starts_with("1 partitions are not restored"), "{output}");
    wait_for_order(&cluster, "open", [1, 2]);
    change_acl("--remove --force", "hidden\nopen\n");
    assert!(run(&folder, address, "restore").0 && !folder.join("drained-1.json").exists());
    wait_for_order(&cluster, "hidden", [1, 2]);
}
