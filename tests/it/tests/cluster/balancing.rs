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
