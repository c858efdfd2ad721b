//! Metrics that dashboards add up over the nodes of a cluster.

use std::net::{Ipv4Addr, SocketAddr};

use it::cluster::{BROKER, Cluster, Voters, connect, eventually};
use it::node::free_ports;
use it::scrape::Scrape;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

#[test]
fn replica_metrics_count_each_partition_once() {
    let mut cluster = Cluster::format("sums", &["broker,controller", BROKER], Voters::Static, &[]);
    let admins = free_ports::<2>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    for (id, admin) in (1..).zip(admins) {
        crate::set(&cluster[id], &[&format!("corelog.admin.listener={admin}")]);
    }
    cluster.start(cluster.ids());
    let values = |nodes: &[SocketAddr], name: &str| -> Vec<i64> {
        let scrapes: Vec<Scrape> = nodes.iter().copied().map(Scrape::of).collect();
        scrapes.iter().flat_map(|scrape| scrape.all(name, &[])).map(|series| series.value as i64).collect()
    };
    cluster[1].tool("topics --create --topic t --replica-assignment 1:2");
    for name in ["kafka_cluster_partition_replicascount", "kafka_cluster_partition_insyncreplicascount"] {
        eventually("the leader alone counts", || (values(&admins, name) == [2, 0]).then_some(()));
    }
    assert_eq!(values(&admins, "kafka_controller_kafkacontroller_globalpartitioncount"), [1]);
    eventually("the follower fetches", || {
        let name = "kafka_server_replicafetchermanager_minfetchrate";
        let rate = |admin| Scrape::of(admin).value(name, &[("clientId", "Replica")]);
        (rate(admins[0]) == 0.0 && rate(admins[1]) > 0.0).then_some(())
    });
    assert_eq!(values(&admins, "kafka_server_replicafetchermanager_failedpartitionscount"), [0, 0]);

    cluster[2].stop();
    cluster[1].tool("topics --create --topic u --replica-assignment 1");
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![1, 2]) }];
    let topics = vec![ReassignableTopic { name: "u".into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    eventually("it is answered", || connect(cluster[1].address())?.call_highest(&request).ok().map(drop));
    let of_first = |name| values(&admins[..1], &format!("kafka_server_replicamanager_{name}"));
    eventually("it is reassigned", || (of_first("reassigningpartitions") == [1]).then_some(()));
    assert_eq!(of_first("underreplicatedpartitions"), [1], "t, and not u");
}

#[test]
fn a_follower_with_more_shards_than_max_connections_per_ip_is_not_rejected() {
    let settings = [("corelog.shards", "16"), ("max.connections.per.ip", "10")];
    let mut cluster = Cluster::format("per-ip", &["broker,controller", BROKER], Voters::Static, &settings);
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports::<1>()[0]));
    crate::set(&cluster[1], &[&format!("corelog.admin.listener={admin}")]);
    cluster.start(cluster.ids());
    cluster[1].tool(&format!("topics --create --topic t --replica-assignment {}", ["1:2"; 96].join(",")));
    eventually("the follower has more connections than the limit", || {
        let count = "kafka_server_socket_server_metrics_connection_count";
        (Scrape::of(admin).sum(count, &[("listener", "PLAINTEXT")]) > 12.0).then_some(())
    });
    assert_eq!(Scrape::of(admin).drops("connection", "address-limit"), 0.0);
}
