//! Brokers that reach each other by name, while DNS lags, is down or has several addresses. A hosts file in
//! each broker's mount namespace is its only source of names.

use client::ProduceOptions;
use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, connect, eventually};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc;

const BROKERS: [i32; 2] = [2, 3];

/// Broker N is `nN.test`, and listens on 127.0.0.2N.
fn resolve(cluster: &Cluster, hosts: &str) {
    cluster[1].folder().file("hosts", &format!("127.0.0.1 localhost\n{hosts}"));
}

/// `None` if no mount namespace can be made.
fn up(word: &str, hosts: &str) -> Option<Cluster> {
    const MOUNT: &str = "mount --bind \"$0/hosts\" /etc/hosts \
                         && mount --bind \"$0/nsswitch.conf\" /etc/nsswitch.conf && exec \"$@\"";
    let settings = [("corelog.shards", "2"), ("min.insync.replicas", "2")];
    let mut cluster = Cluster::format(word, &[CONTROLLER, BROKER, BROKER], Voters::Static, &settings);
    resolve(&cluster, hosts);
    let file = cluster[1].folder().file("nsswitch.conf", "hosts: files\n");
    let within = || {
        let mut command = Command::new("unshare");
        command
            .env("RESOLV_MULTI", "on")
            .args(["-Urm", "sh", "-c", MOUNT])
            .arg(file.parent().expect("it is in a folder"));
        command
    };
    if !within().arg("true").status().is_ok_and(|status| status.success()) {
        it::skipped("it needs the right to make a mount namespace");
        return None;
    }
    cluster.start([1]);
    let port = cluster[2].external().port();
    for id in BROKERS {
        let clients = format!("PLAINTEXT://{}", cluster[id].address());
        let listeners = format!("listeners={clients},EXTERNAL://127.0.0.2{id}:{port}");
        let advertised = format!("advertised.listeners={clients},EXTERNAL://n{id}.test:{port}");
        crate::set(&cluster[id], &[&listeners, &advertised, "inter.broker.listener.name=EXTERNAL"]);
        let mut command = within();
        command.arg(it::binary()).arg("start").arg(cluster[id].properties());
        cluster[id].start_program(command, |_| {});
    }
    for id in BROKERS {
        cluster[id].wait_until("it is ready", |node| node.times_logged("msg=ready") > 0);
    }
    Some(cluster)
}

/// Waits until each partition has acknowledged a record that both replicas have.
fn replicates(cluster: &Cluster, topic: &str) {
    for (index, partition) in (0..).zip(cluster.wait_for(topic, "it has leaders", |it| it.leader > 0)) {
        eventually("acks=all succeeds", || {
            let mut batch = BatchBuilder::new(Offset::ZERO);
            batch.append(Timestamp(1), None, Some(b"a"), []);
            let options = ProduceOptions { acks: -1, ..Default::default() };
            connect(cluster[partition.leader].address())?
                .produce(topic, index, &batch.finish(), &options)
                .ok()
        });
    }
}

#[test]
fn followers_leave_the_wrong_broker_once_dns_is_right() {
    let Some(mut cluster) = up("dns-lags", "127.0.0.23 n2.test\n127.0.0.22 n3.test\n") else { return };
    cluster.create("t", 2, 2);
    for id in BROKERS {
        cluster[id].wait_until("it notices", |node| node.times_logged("keeps rejecting requests") > 0);
    }
    resolve(&cluster, "127.0.0.22 n2.test\n127.0.0.23 n3.test\n");
    replicates(&cluster, "t");
}

#[test]
fn new_partitions_replicate_on_every_shard_while_dns_is_down() {
    let Some(cluster) = up("dns-down", "127.0.0.22 n2.test\n127.0.0.23 n3.test\n") else { return };
    cluster.create("old", 2, 2);
    replicates(&cluster, "old");
    resolve(&cluster, "");
    // The brokers reuse a lookup for this long.
    std::thread::sleep(std::time::Duration::from_secs(1));
    cluster.create("new", 8, 2);
    replicates(&cluster, "new");
    assert!(BROKERS.iter().any(|id| cluster[*id].times_logged("using its last address") == 1));
}

/// Accepts connections on the brokers' port and closes them. The receiver gets a message for each.
fn dead_balancer(cluster: &Cluster, host: &str) -> std::io::Result<mpsc::Receiver<()>> {
    let listener = TcpListener::bind((host, cluster[2].external().port()))?;
    let (sender, accepted) = mpsc::channel();
    std::thread::spawn(move || listener.incoming().try_for_each(|_| sender.send(())));
    Ok(accepted)
}

#[test]
fn followers_take_the_ipv4_address_of_a_name_with_both_families() {
    let hosts = "::1 n2.test n3.test\n127.0.0.22 n2.test\n127.0.0.23 n3.test\n";
    let Some(cluster) = up("dns-families", hosts) else { return };
    let Ok(accepted) = dead_balancer(&cluster, "::1") else { return it::skipped("it needs IPv6") };
    cluster.create("t", 2, 2);
    replicates(&cluster, "t");
    assert_eq!(accepted.try_iter().count(), 0);
}

#[test]
fn followers_take_the_next_address_after_one_that_accepts_and_closes() {
    let hosts = "127.0.0.2 n2.test n3.test\n127.0.0.22 n2.test\n127.0.0.23 n3.test\n";
    let Some(cluster) = up("dns-dead", hosts) else { return };
    let accepted = dead_balancer(&cluster, "127.0.0.2").expect("the port is reserved");
    cluster.create("t", 2, 2);
    replicates(&cluster, "t");
    assert!(accepted.try_iter().count() > 0);
}

/// Both brokers try the addresses in the same order, so one of them first reaches itself.
#[test]
fn followers_take_the_next_address_after_one_that_rejects_every_request() {
    let hosts = "127.0.0.22 n2.test n3.test\n127.0.0.23 n2.test n3.test\n";
    let Some(cluster) = up("dns-shared", hosts) else { return };
    cluster.create("t", 2, 2);
    replicates(&cluster, "t");
    assert!(BROKERS.iter().any(|id| cluster[*id].times_logged("keeps rejecting requests") > 0));
}
