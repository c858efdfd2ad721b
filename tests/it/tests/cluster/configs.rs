//! Dynamic broker configs, including with a separate controller that has other static configs.

use it::cluster::{BROKER, CONTROLLER, Cluster, corelog, eventually};
use it::folder::Folder;
use it::node::Node;

#[test]
fn broker_with_cordoned_log_dirs_gets_no_replica() {
    let cluster = Cluster::up("cordon", &[CONTROLLER, BROKER], &[]);
    let direct =
        |args: &str| corelog(&format!("configs --bootstrap-controller {} {args}", cluster[1].controller()));
    let cordon = format!("--alter --broker 2 --add-config cordoned.log.dirs={}", cluster[2].data().display());
    cluster.tool("configs", &cordon).expect("it is a log dir of the broker");
    let mut count = 0;
    let printed = eventually("the controller knows", || {
        count += 1;
        cluster.tool("topics", &format!("--create --topic t{count} --replica-assignment 2")).err()
    });
    assert!(printed.contains("all its log directories are cordoned"), "{printed}");

    direct("--alter --broker-logger 1 --add-config kafka=DEBUG").expect("a controller has loggers");
    assert!(direct("--describe --broker-logger 1").is_ok_and(|printed| printed.contains(" kafka=DEBUG")));
}

#[test]
fn too_few_brokers_for_offsets_topic_replication_factor_is_logged() {
    let cluster = Cluster::up("lacking", &[CONTROLLER, BROKER], &[("offsets.topic.replication.factor", "3")]);
    eventually("it is said", || {
        assert!(cluster.tool("console-consumer", "--topic t --group g --timeout-ms 200").is_ok());
        (cluster[2].times_logged("setting=offsets.topic.replication.factor") > 0).then_some(())
    });
}

#[test]
fn a_throttled_move_between_log_dirs_continues_when_the_throttle_is_lifted() {
    const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
    let folder = Folder::new("dirs");
    let dirs = [folder.join("a"), folder.join("b")];
    // Clients specify a log dir without the trailing slash.
    let node =
        Node::up("throttle", &[("log.dirs", &format!("{}/,{}/", dirs[0].display(), dirs[1].display()))]);
    node.tool("topics --create --topic t --partitions 1");
    node.tool("producer-perf-test --topic t --num-records 200 --record-size 100000 --throughput -1");
    node.tool(&format!("configs --alter --broker 1 --add-config {RATE}=1"));
    let to = dirs.iter().find(|dir| !dir.join("t-0").exists()).expect("it lies in one");
    let plan =
        format!(r#"{{"partitions":[{{"topic":"t","partition":0,"replicas":[1],"log_dirs":[{to:?}]}}]}}"#);
    let plan = folder.file("plan.json", &plan);
    node.tool(&format!("reassign-partitions --execute --reassignment-json-file {}", plan.display()));
    eventually("the first bytes are copied", || {
        let printed = node.tool("log-dirs --describe --topic-list t");
        (printed.contains(r#""isFuture":true"#) && !printed.contains(r#""size":0"#)).then_some(())
    });
    node.tool(&format!("configs --alter --broker 1 --delete-config {RATE}"));
    eventually("it has moved", || to.join("t-0").exists().then_some(()));
}
