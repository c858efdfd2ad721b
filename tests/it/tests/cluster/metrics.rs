//! Metrics that dashboards add up over the nodes of a cluster, and which series a node reports.

use std::net::{Ipv4Addr, SocketAddr};

use it::cluster::{BROKER, Cluster, Voters, connect, eventually};
use it::node::{Node, free_ports};
use it::scrape::Scrape;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;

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

#[test]
fn a_topic_has_series_only_on_brokers_with_a_replica_or_a_count() {
    let mut cluster = Cluster::format("series", &["broker,controller", BROKER], Voters::Static, &[]);
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports::<1>()[0]));
    crate::set(&cluster[2], &[&format!("corelog.admin.listener={admin}")]);
    cluster.start(cluster.ids());
    for (topic, replicas) in [("elsewhere", "1"), ("moved", "2"), ("followed", "1:2")] {
        cluster[1].tool(&format!("topics --create --topic {topic} --replica-assignment {replicas}"));
    }
    crate::accidents::produce(&cluster[2], "moved");
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![1]) }];
    let topics = vec![ReassignableTopic { name: "moved".into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    eventually("it is answered", || connect(cluster[1].address())?.call_highest(&request).ok().map(drop));
    eventually("the replica has left", || (!cluster[2].data().join("moved-0").exists()).then_some(()));

    let text = it::http::get(admin, "/metrics");
    let messages = |topic| {
        let name = "kafka_server_brokertopicmetrics_messagesin_total";
        Scrape::parse(&text).value(name, &[("topic", topic)])
    };
    assert!(messages("moved") >= 1.0);
    assert_eq!(messages("followed"), 0.0);
    assert!(!text.contains("elsewhere"));
    let is_tiered = |line: &&str| line.contains("remote") && line.contains("topic=\"");
    assert_eq!(text.lines().find(is_tiered), None);
    let beans = it::http::get(admin, "/jolokia/search/kafka.server:type=BrokerTopicMetrics,*");
    assert!(beans.contains("topic=moved") && !beans.contains("elsewhere"), "{beans}");
}

#[test]
fn groups_with_members_are_reported_before_larger_lags_of_abandoned_groups() {
    let settings = [
        ("corelog.metrics.lag.series.max", "3"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let (node, admin) = Node::with_admin("abandoned", &settings);
    for topic in ["empty", "t"] {
        node.tool(&format!("topics --create --topic {topic}"));
    }
    crate::accidents::produce(&node, "t");
    for group in ["a", "b", "c"] {
        node.tool(&format!(
            "consumer-groups --reset-offsets --group {group} --topic t --to-earliest --execute"
        ));
    }
    node.tool("share-groups --reset-offsets --group d --topic t --to-earliest --execute");
    node.tool("share-groups --reset-offsets --group share --topic empty --to-earliest --execute");
    node.tool("consumer-groups --reset-offsets --group classic --topic empty --to-earliest --execute");
    let mut connection = connect(node.address()).expect("the node serves");
    connection.set_timeout(std::time::Duration::from_secs(30)).expect("it is open");
    let consumer = ConsumerGroupHeartbeatRequest {
        group_id: "consumer".into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["empty".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    assert_eq!(connection.call_highest(&consumer).expect("it responds").error_code, 0);
    let share = ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec!["empty".into()]),
        ..Default::default()
    };
    assert_eq!(connection.call_highest(&share).expect("it responds").error_code, 0);
    let classic = JoinGroupRequest {
        group_id: "classic".into(),
        group_instance_id: Some("member".into()),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "other".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "any".into(), ..Default::default() }],
        ..Default::default()
    };
    assert_eq!(connection.call_highest(&classic).expect("it responds").error_code, 0);
    eventually("the groups with members are reported", || {
        let scrape = Scrape::of(admin);
        let has =
            |group| scrape.all("corelog_group_unavailable_partitions", &[("group", group)]).count() == 1;
        ["classic", "consumer", "share"].into_iter().all(has).then_some(())
    });
    assert_eq!(Scrape::of(admin).value("corelog_group_omitted_series", &[]), 4.0);
}
