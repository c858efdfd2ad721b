//! What the console says of a drained broker as the cluster changes around it.

use super::api::{Api, fields};
use super::brokers::start;
use super::create;
use super::restricted::start_secured;
use it::folder::Folder;
use serde_json::{Value, json};

fn change(api: &Api, verb: &str, broker: i32) -> Value {
    api.post(&format!("brokers/{verb}"), json!({"broker": broker, "confirm": broker.to_string()})).unwrap();
    api.until("maintenance", &[], |it| {
        !it.to_string().contains("draining") && !it.to_string().contains("restoring")
    })
}

#[test]
fn a_drained_broker_that_inherits_leadership_is_no_longer_called_drained() {
    let (cluster, admin) = start(1, &[]);
    let api = Api::open(admin);
    cluster.tool("topics", "--create --topic t --replica-assignment 1:2").unwrap();
    cluster.wait_for("t", "both are in sync", |it| it.isr.len() == 2);
    assert_eq!(fields(&change(&api, "drain", 1), "brokers/0/state"), "drained");
    let both = change(&api, "drain", 2);
    assert_eq!(fields(&both, "brokers/0/state brokers/0/leaderCount brokers/1/state"), "leading 1 drained");
    assert!(!both.to_string().contains("Broker 1 leads nothing"), "{both}");
    assert!(change(&api, "restore", 1).to_string().contains("Broker 2 stays last"));
    let restored = change(&api, "restore", 2);
    assert!(!restored.to_string().contains("stays last"), "{restored}");
}

#[test]
fn a_drain_that_failed_elsewhere_is_not_called_drained_even_if_its_topic_is_hidden() {
    let (node, api) = start_secured();
    create(&node, "single", 1);
    node.tool(
        "acls --add --allow-principal User:bob --operation Describe --operation DescribeConfigs --cluster",
    );
    let folder = Folder::new("drain");
    let file = folder.join("drained-1.json");
    let line =
        format!("cluster drain --broker 1 --bootstrap-server {} --file {}", node.address(), file.display());
    assert!(it::cluster::corelog(&line).is_err());
    for (user, password, expected) in [("admin", "a", "leading 1"), ("bob", "b", "unconfirmed 0")] {
        let list = api.sign_in(user, password).until("maintenance", &[], |it| it["brokers"][0].is_object());
        assert_eq!(fields(&list["brokers"][0], "state leaderCount"), expected);
    }
}

#[test]
fn a_drained_broker_stays_last_in_a_new_replication_factor_and_leads_again_after_its_restore() {
    let (cluster, admin) = start(1, &[]);
    let api = Api::open(admin);
    cluster.tool("topics", "--create --topic raised --replica-assignment 2:3").unwrap();
    cluster.tool("topics", "--create --topic lowered --replica-assignment 2:3:1").unwrap();
    for topic in ["raised", "lowered"] {
        cluster.wait_for(topic, "all are in sync", |it| it.isr.len() == it.replicas.len());
    }
    change(&api, "drain", 2);
    api.post("topics/replicate", json!({"name": "raised", "confirm": "raised", "replicationFactor": 3}))
        .unwrap();
    assert_eq!(cluster.wait_for("raised", "it has grown", |it| it.isr.len() == 3)[0].replicas, [3, 1, 2]);
    let folder = Folder::new("drain");
    let plan =
        json!({"version": 1, "partitions": [{"topic": "lowered", "partition": 0, "replicas": [3, 2]}]});
    let plan = folder.file("plan.json", &plan.to_string());
    cluster
        .tool(
            "reassign-partitions",
            &format!("--execute --reassignment-json-file {}", std::path::Path::new(&plan).display()),
        )
        .unwrap();
    cluster.wait_for("lowered", "it has shrunk", |it| it.replicas == [3, 2]);
    change(&api, "restore", 2);
    cluster.wait_for("raised", "broker 2 leads", |it| it.leader == 2 && it.replicas == [2, 3, 1]);
    cluster.wait_for("lowered", "broker 2 leads", |it| it.leader == 2 && it.replicas == [2, 3]);
}
