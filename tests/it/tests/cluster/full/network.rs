//! Packets that the kernel drops between nodes.

use crate::network::SETTINGS;
use client::ProduceOptions;
use it::cluster::{BOTH, Cluster, connect, eventually, partitions};
use it::load::Load;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::process::Command;

/// Reruns itself in a network namespace, where it can change the routing rules.
#[test]
fn dropped_packets_replace_a_controller_and_shrink_an_isr() {
    const NETWORK: &str = "ip link set lo up && ip rule add pref 100 lookup local && ip rule del pref 0 \
                           && ip rule add pref 20 dport 1 blackhole && exec \"$@\"";
    let succeeds = |command: &mut Command| command.status().is_ok_and(|status| status.success());
    if std::env::var_os("CLUSTER_OWN_NETWORK").is_none() {
        let apart = || {
            let mut command = Command::new("unshare");
            command.args(["-Urn", "sh", "-c", NETWORK, "sh"]).env("CLUSTER_OWN_NETWORK", "1");
            command
        };
        if !succeeds(apart().arg("true")) {
            return it::skipped("it needs `ip`, and the right to make a network namespace");
        }
        let program = std::env::current_exe().expect("it runs");
        let test = std::thread::current();
        return assert!(succeeds(
            apart().arg(program).args(["--exact", test.name().expect("it has the test's")])
        ));
    }
    let cluster =
        Cluster::up("dropped", &[BOTH; 3], &[&SETTINGS[..], &[("replica.lag.time.max.ms", "2000")]].concat());
    let load = Load::start(&cluster, 3);
    let rule = |words: String| assert!(succeeds(Command::new("ip").arg("rule").args(words.split(' '))));
    for side in ["dport", "sport"] {
        let cut = cluster.quorum().leader;
        let dropped = format!("pref 10 {side} {} blackhole", cluster[cut].controller().port());
        rule(format!("add {dropped}"));
        assert_ne!(cluster.quorum().leader, cut);
        cluster.create(side, 1, 2);
        load.wait_for_progress();
        rule(format!("del {dropped}"));
    }
    // Heartbeats continue, so only the leader can detect that its followers stopped fetching.
    cluster.create("lag", 1, 3);
    let leader = cluster.wait_for("lag", "all are in sync", |partition| partition.isr.len() == 3)[0].leader;
    let mut connection = connect(cluster[leader].address()).expect("the node listens");
    let mut produce = |acks| {
        let mut batch = BatchBuilder::new(Offset::ZERO);
        batch.append(Timestamp(1), None, Some(b"a"), []);
        connection.produce("lag", 0, &batch.finish(), &ProduceOptions { acks, ..Default::default() }).ok()
    };
    eventually("the broker is the leader", || produce(-1));
    let dropped = format!("pref 10 sport {} blackhole", cluster[leader].address().port());
    rule(format!("add {dropped}"));
    produce(0);
    eventually("the leader stands alone", || {
        (partitions(cluster[leader % 3 + 1].address(), "lag")?[0].isr == [leader]).then_some(())
    });
    rule(format!("del {dropped}"));
    load.wait_for_progress();
    load.check(&cluster);
}
