//! Pipelined replication across a delayed network. A counter shows that it is in use, so nothing is timed.

use crate::hung_disk::{patient, produce};
use crate::zones::{ONE_EACH, Zones};
use it::cluster::{BOTH, BROKER, eventually, wait_until};
use it::lacks;
use it::load::{Load, wait_until_replicas_are_equal};
use std::time::Duration;
use wan::FAR;

pub const PIPELINED: &str = "corelog_replica_pipelined_fetches_total";
pub const SHRINKS: &str = "kafka_server_replicamanager_isrshrinks_total";
const WINDOW: &str = "corelog_network_link_fetch_window";
const RENEWED: &str = "kafka_server_socket_server_metrics_successful_reauthentication_total";
const EXPIRED: &str = "kafka_server_socket_server_metrics_expired_connections_killed_count";

const ROUND_TRIP: Duration = Duration::from_millis(6);
/// A link re-authenticates at 85 % of its session. The rest outlasts a pause of two seconds.
const SESSION: Duration = Duration::from_secs(14);
/// No node is fenced for a pause of the machine.
const LONG_SESSIONS: (&str, &str) = ("broker.session.timeout.ms", "600000");

/// Waits until this leader has served more pipelined fetches than at the call.
pub fn wait_for_pipelined_fetches(zones: &Zones, id: i32) {
    let before = zones.count(id, PIPELINED);
    wait_until(&format!("node {id} serves pipelined fetches"), || {
        std::thread::sleep(Duration::from_millis(100));
        zones.count(id, PIPELINED) > before
    });
}

#[test]
fn pipelining_outlives_reauthentications_between_all_runtimes_and_shard_counts() {
    let data = format!("{}/../../protocol/security/tls/tests/data", env!("CARGO_MANIFEST_DIR"));
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                 username=node password=secret user_node=secret;";
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.location", &format!("{data}/server.pem")),
        ("ssl.truststore.location", &format!("{data}/ca.crt")),
        // The certificate lacks the network's address.
        ("ssl.endpoint.identification.algorithm", ""),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.external.plain.sasl.jaas.config", login),
        ("connections.max.reauth.ms", &SESSION.as_millis().to_string()),
        ("min.insync.replicas", "3"),
        LONG_SESSIONS,
    ];
    let zones = Zones::format("reauth", [BOTH, BROKER, BROKER], &settings);
    for id in zones.cluster.ids() {
        crate::set(
            &zones.cluster[id],
            &["inter.broker.listener.name=EXTERNAL", &format!("corelog.shards={id}")],
        );
    }
    zones.run(ROUND_TRIP, &[ONE_EACH; 2].join(","), |_, zones| {
        let cluster = &zones.cluster;
        let load = Load::paced(cluster, 6, Duration::from_millis(200));
        cluster.ids().for_each(|id| wait_for_pipelined_fetches(&zones, id));
        for _ in 0..2 {
            let before = Vec::from_iter(cluster.ids().map(|id| zones.count(id, RENEWED)));
            std::thread::sleep(SESSION * 85 / 100);
            for (id, before) in cluster.ids().zip(before) {
                wait_until("both followers re-authenticate", || zones.count(id, RENEWED) >= before + 2.0);
                wait_for_pipelined_fetches(&zones, id);
            }
            load.wait_for_progress();
        }
        load.check(cluster);

        let brokers =
            Vec::from_iter(cluster.ids().map(|id| format!("{FAR}:{}", cluster[id].external().port())));
        for id in cluster.ids() {
            assert_eq!([SHRINKS, EXPIRED].map(|name| zones.count(id, name)), [0.0; 2], "node {id}");
            // Links to the controller may fail while it starts.
            let log = std::fs::read_to_string(cluster[id].log_file()).expect("the node has started");
            let of_links =
                log.split_inclusive('\n').filter(|line| brokers.iter().any(|it| line.contains(it)));
            let of_links = String::from_iter(of_links);
            assert!(lacks(&of_links, "connection to node failed"), "node {id}: {of_links}");
        }
    });
}

#[test]
fn node_with_pipelining_turned_off_replicates_without_it_as_leader_and_as_follower() {
    let settings = [("corelog.shards", "1"), ("min.insync.replicas", "2"), LONG_SESSIONS];
    let zones = Zones::format("serial", [BOTH, BROKER, BROKER], &settings);
    crate::set(&zones.cluster[3], &["corelog.replica.pipelining=false"]);
    // Only the partition that node 2 leads has no replica on node 3.
    zones.run(ROUND_TRIP, "1:3,2:1,3:2", |_, zones| {
        let cluster = &zones.cluster;
        let mut clients = Vec::from_iter(cluster.ids().map(|id| patient(cluster[id].address())));
        wait_until("node 2 serves pipelined fetches", || {
            for (partition, client) in (0..).zip(&mut clients) {
                for _ in 0..10 {
                    eventually("a record is replicated", || produce(client, "t", partition, 100));
                }
            }
            zones.count(2, PIPELINED) >= 10.0 && [1, 2].iter().all(|id| zones.count(*id, WINDOW) > 1.0)
        });
        wait_until_replicas_are_equal(cluster);
        assert_eq!([1, 3].map(|id| zones.count(id, PIPELINED)), [0.0; 2]);
        assert_eq!(zones.count(3, WINDOW), 0.0);
    });
}
