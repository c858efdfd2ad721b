//! Decommissioning on real nodes.

use it::balancing::{Tool, await_no_throttle};
use it::cluster::{BOTH, BROKER, Cluster, wait_until};
use std::process::Command;

pub const ONE_SHARD: (&str, &str) = ("corelog.shards", "1");

#[test]
fn a_decommission_repairs_an_early_unregistration_unless_acls_hide_a_topic() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ONE_SHARD,
    ];
    let mut cluster = Cluster::up("decommission", &[BOTH, BROKER, BROKER], &settings);
    cluster.create("t", 3, 2);
    assert!(Tool::start(&cluster, "decommission --broker 2,3").finish(1).contains("too few brokers"));
    for (words, text) in [
        ("decommission --broker 3,44", "no broker 44, only 1,2,3"),
        ("decommission --broker 44 --dry-run", "no broker 44"),
        ("decommission --broker 44 --cancel", "no broker 44"),
        ("balance --throttle 50M", "--throttle takes a number of bytes per second"),
        ("balance --execute --timeout 5s", "--timeout takes a number of milliseconds"),
    ] {
        assert!(Tool::start(&cluster, words).finish(1).contains(text));
    }
    assert!(
        cluster.tool("cluster drain", "--broker 3 --timeout 5s").unwrap_err().contains("of milliseconds")
    );
    assert!(cluster[3].stop().success());
    let line = format!("cluster unregister --id 3 --bootstrap-server {}", cluster[1].address());
    let done = Command::new(it::binary()).args(line.split(' ')).output().unwrap();
    assert_eq!(done.stdout, b"Broker 3 is no longer registered.\n");
    assert!(String::from_utf8_lossy(&done.stderr).contains("Broker 3 still holds"), "{done:?}");

    for (change, code, text) in
        [("--add", 1, "not authorized to describe 1"), ("--remove", 0, "Broker 3 is empty")]
    {
        let acl = format!("{change} --force --allow-principal User:other --operation Read --topic t");
        cluster.tool("acls", &acl).unwrap();
        wait_until("the ACLs apply", || {
            cluster.brokers().iter().all(|at| it::cluster::partitions(*at, "t").is_some() == (code == 0))
        });
        assert!(Tool::start(&cluster, "decommission --broker 3").finish(code).contains(text));
    }
    cluster.wait_for("t", "it is whole", |now| now.isr.len() == 2 && !now.replicas.contains(&3));
    await_no_throttle(&cluster);
    assert!(Tool::start(&cluster, "decommission --broker 3").finish(0).contains("empty and not registered"));
}

#[test]
fn a_saved_plan_runs_as_it_was_printed_unless_it_is_outdated() {
    let mut cluster = Cluster::up("saved-plan", &[BOTH, BROKER], &[ONE_SHARD]);
    let create = |topic: &str, replicas: &str| {
        cluster.tool("topics", &format!("--create --topic {topic} --replica-assignment {replicas}")).unwrap();
        cluster.wait_for(topic, "it has leaders", |now| now.leader == 1);
    };
    let balance = |words: String, code| Tool::start(&cluster, &format!("balance {words}")).finish(code);
    let path = cluster[1].folder().join("plan.json").display().to_string();
    create("t", "1,1,1,1");
    assert!(balance(format!("--save-plan {path}"), 0).contains("LOG-DIR"));
    cluster.tool("topics", "--delete --topic t").unwrap();
    create("t", "1,1,1,1");
    assert!(balance(format!("--execute --plan {path}"), 1).contains("topic t has changed"));
    let properties = cluster[1].properties().display();
    assert!(balance(format!("--save-plan {properties}"), 1).contains("is not a saved plan"));

    let printed = balance(format!("--save-plan {path}"), 0);
    create("hot", "1");
    let done = balance(format!("--execute --plan {path}"), 0);
    assert!(done.ends_with("The saved plan is carried out.\n"), "{done}");
    for (index, now) in
        cluster.wait_for("t", "no move is in flight", |now| now.replicas.len() == 1).iter().enumerate()
    {
        assert_eq!(now.replicas == [2], printed.contains(&format!("\nt-{index} ")), "{printed}");
    }

    cluster
        .tool("producer-perf-test", "--topic hot --num-records 9 --record-size 100000 --throughput -1")
        .unwrap();
    let done = balance("--execute".to_owned(), 0);
    assert!(done.contains("above the mean") && !done.contains("is balanced"), "{done}");

    assert!(cluster[2].stop().success());
    let printed = Tool::start(&cluster, "balance").finish(1);
    assert!(printed.contains("\tdown") && printed.contains("decommission --broker 2`"), "{printed}");
}

#[test]
fn a_stray_with_records_that_the_leader_has_deleted_is_kept_until_they_expire() {
    let mut cluster = Cluster::up("expired-stray", &[BOTH, BROKER], &[ONE_SHARD]);
    cluster.tool("topics", "--create --topic t --replica-assignment 1:2").unwrap();
    cluster.wait_for("t", "it is in sync", |now| now.isr.len() == 2);
    cluster
        .tool("producer-perf-test", "--topic t --num-records 20 --record-size 9000 --throughput -1")
        .unwrap();
    assert!(cluster[2].stop().success());
    let path = cluster[1].folder().join("request.json");
    let with_file = |cluster: &Cluster, tool: &str, option: &str, field: &str| {
        let row = format!(r#"{{"topic": "t", "partition": 0, {field}}}"#);
        std::fs::write(&path, format!(r#"{{"version": 1, "partitions": [{row}]}}"#)).unwrap();
        cluster.tool(tool, &format!("{option} {}", path.display())).unwrap();
    };
    with_file(&cluster, "reassign-partitions", "--execute --reassignment-json-file", r#""replicas": [1]"#);
    cluster.wait_for("t", "broker 2 is removed", |now| now.replicas == [1]);
    cluster.start([2]);
    let prints = |options: &str, text: &str| {
        wait_until(text, || cluster.tool("cluster strays", options).is_ok_and(|it| it.contains(text)));
    };
    prints("", "fully replicated elsewhere");
    with_file(&cluster, "delete-records", "--offset-json-file", r#""offset": 10"#);
    prints("--execute", "not known to have expired");
    cluster.tool("configs", "--alter --topic t --add-config retention.ms=1").unwrap();
    prints("--execute", "expired under the topic's current retention");
    prints("", "No stray was found");
}
