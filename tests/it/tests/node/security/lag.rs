//! The lag of groups in `/metrics`, on brokers with SASL_SSL and ACLs.

use std::net::SocketAddr;

use it::cluster::{BOTH, BROKER, Cluster, Voters, eventually};
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

use super::tls::tool;
use super::{PLAIN_MODULE, data, log_so_far, login};

#[test]
fn the_coordinator_reports_the_lag_in_partitions_of_other_brokers() {
    let entry = format!("{PLAIN_MODULE} username=node password=one user_node=one user_admin=two;");
    let store = data("server.pem");
    let trusted = data("ca.crt");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.location", &store),
        ("ssl.truststore.location", &trusted),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &entry),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:admin;User:ANONYMOUS"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("corelog.admin.listener", ""),
        ("corelog.metrics.listener", "127.0.0.1:0"),
        ("corelog.metrics.lag.series.max", "3"),
        ("offsets.topic.num.partitions", "2"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("corelog.shards", "2"),
    ];
    let mut cluster = Cluster::format("lag", &[BOTH, BROKER], Voters::Static, &settings);
    cluster.start(cluster.ids());
    let properties = format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={trusted}\n{}",
        login("PLAIN", "admin", "two")
    );
    cluster.connect_as(&properties);
    let run = |words: &str| {
        tool(
            cluster[1].folder(),
            &properties,
            &format!("{words} --bootstrap-server {}", cluster[1].address()),
            "",
        )
    };
    for (topic, brokers) in [("__consumer_offsets", "1,1"), ("__share_group_state", "1"), ("t", "1,2")] {
        run(&format!("topics --create --topic {topic} --replica-assignment {brokers}"));
    }
    cluster.wait_for("t", "it has leaders", |partition| partition.leader > 0);
    let produce = format!(
        "console-producer --topic t --reader-property parse.key=true --bootstrap-server {}",
        cluster[1].address()
    );
    let records: Vec<String> = (0..40).map(|key| format!("{key}\tvalue")).collect();
    tool(cluster[1].folder(), &properties, &produce, &records.join("\n"));
    run("consumer-groups --reset-offsets --group bill\"ing --topic t --to-offset 3 --execute");
    run("consumer-groups --reset-offsets --group current --topic t --to-latest --execute");
    run("share-groups --reset-offsets --group queue --topic t --to-earliest --execute");
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "stuck".into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    eventually("a member joins", || {
        (cluster.connect(cluster[1].address())?.call_highest(&join).ok()?.error_code == 0).then_some(())
    });

    let address: SocketAddr = eventually("the port is logged", || {
        log_so_far(&cluster[1]).split_once("health checks\" at=")?.1.split(' ').next()?.parse().ok()
    });
    let expect = |lines: &[&str]| {
        eventually(&format!("/metrics has {lines:?}"), || {
            let text = it::http::get(address, "/metrics");
            lines.iter().all(|line| text.contains(&format!("\ncorelog_group_{line}\n"))).then_some(text)
        })
    };
    let billing = r#"lag{group="bill\"ing",topic="t"} 34"#;
    let text = expect(&[
        billing,
        r#"lag{group="queue",topic="t"} 40"#,
        r#"lag{group="stuck",topic="t"} 40"#,
        r#"uncommitted_partitions{group="stuck",topic="t"} 2"#,
        "omitted_series 1",
    ]);
    assert!(!text.contains("group=\"current\""));

    // With ClusterAction alone, a broker reads the other's log end offset but not its log start offset.
    run("acls --add --deny-principal User:node --operation Describe --topic t");
    expect(&[billing, r#"unavailable_partitions{group="stuck",topic="t"} 1"#]);
    cluster[2].kill();
    expect(&[r#"unavailable_partitions{group="bill\"ing",topic="t"} 1"#]);
}
