//! Turns `corelog.failover=fast` on and off node by node, beside a Kafka node that is broker and voter. All
//! session and fetch timeouts have their defaults. While it is on, Kafka succeeds a frozen leader and a
//! corrupt one.

use super::deployment::await_preferred_leaders;
use super::keyed::KeyedTopic;
use super::repair;
use crate::host::Broker;
use crate::report::Report;
use it::cluster::{BOTH, Cluster, Voters, wait_until};
use it::ledger::Ledger;
use it::node::Node;
use std::time::Duration;

const KAFKA_ID: i32 = 1;
const SETTINGS: [(&str, &str); 3] = [
    ("min.insync.replicas", "2"),
    ("log.cleaner.dedupe.buffer.size", "16777216"),
    ("log.cleaner.backoff.ms", "200"),
];

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("cluster");
    report.check("fast failover is turned on and off beside Kafka, and fences no healthy node", || {
        std::panic::catch_unwind(switch_on_and_off).map_err(|_| "see above".into())
    });
    report.close()
}

fn switch_on_and_off() -> String {
    let mut cluster = Cluster::format("failover", &[BOTH; 3], Voters::Static, &SETTINGS);
    cluster.start([2, 3]);
    Broker::KAFKA.start(&mut cluster[KAFKA_ID]);
    await_preferred_leaders(&cluster);
    cluster.create("t", 3, 3);
    let mut ledgers = [0, 1, 2].map(|index| Ledger::open(cluster[2].address(), "t", index, -1, true, 11));
    let mut controllers = Vec::new();
    let mut observe = |cluster: &Cluster| {
        await_preferred_leaders(cluster);
        let partitions = cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3);
        for (ledger, partition) in ledgers.iter_mut().zip(partitions) {
            ledger.write_for(cluster[partition.leader].address(), Duration::from_millis(200));
            ledger.check(cluster[partition.leader].address(), false);
        }
        // A short session would end between two of the default heartbeats.
        std::thread::sleep(Duration::from_secs(3));
        controllers.push(cluster.quorum().leader);
    };
    for id in [2, 3] {
        restart(&mut cluster, id, "fast");
        observe(&cluster);
    }

    // Kafka's broker keeps its long session, also if its node was the active controller.
    cluster[KAFKA_ID].signal("STOP");
    std::thread::sleep(Duration::from_secs(3));
    let active = cluster.quorum().leader;
    cluster[KAFKA_ID].signal("CONT");
    observe(&cluster);

    // The other node does have a short session.
    let standby = if active == 2 { 3 } else { 2 };
    replace_frozen_leader(&cluster, standby, active);
    observe(&cluster);

    repair::repair_from_kafka(&cluster, [standby, KAFKA_ID, active]);
    observe(&cluster);

    for id in [standby, active] {
        restart(&mut cluster, id, "default");
        observe(&cluster);
    }
    cluster.ids().for_each(|id| cluster[id].kill());
    assert_eq!(expired_sessions_count(&cluster), 1, "only the frozen Corelog node was fenced");
    format!("active controllers {controllers:?}, of which {KAFKA_ID} is Kafka")
}

/// Both Corelog nodes have records in their tails that Kafka, the next leader, lacks.
fn replace_frozen_leader(cluster: &Cluster, leader: i32, active: i32) {
    // At this minimum, Kafka stays in the ISR however slow it is.
    let mut topic =
        KeyedTopic::create(cluster, "tail", [leader, KAFKA_ID, active], &["min.insync.replicas=3"]);
    topic.write(leader, -1, "a=1");
    wait_until("a consumer is at the follower's end", || topic.keys(active).is_some_and(|keys| keys == "a"));
    freeze(&cluster[KAFKA_ID]);
    topic.write(leader, 1, "x=1 x=2 x=3");
    // Kafka's last fetch completes within `replica.fetch.wait.max.ms`.
    std::thread::sleep(Duration::from_millis(500));
    topic.write(leader, 1, "y=1");
    freeze(&cluster[leader]);
    cluster[KAFKA_ID].signal("CONT");
    wait_until("it is fenced early", || {
        cluster[active].times_logged("timed out (corelog.failover=fast)") > 0
    });
    topic.await_leader(KAFKA_ID);
    topic.write(KAFKA_ID, 1, "b=1 c=1 d=1 e=1");
    cluster[leader].signal("CONT");
    for id in cluster.ids() {
        wait_until("it serves Kafka's records", || {
            // Kafka's pending fetch may have taken an x.
            let keys = topic.keys(id).unwrap_or_default().replace('x', "");
            assert!("abcde".starts_with(&keys), "node {id} serves {keys}");
            keys == "abcde"
        });
    }
}

/// After SIGSTOP, a process runs on until the thread that got the signal is scheduled.
pub(super) fn freeze(node: &Node) {
    node.signal("STOP");
    let path = format!("/proc/{}/status", node.pid().expect("it runs"));
    wait_until("it is frozen", || std::fs::read_to_string(&path).is_ok_and(|it| it.contains("T (stopped)")));
}

fn restart(cluster: &mut Cluster, id: i32, failover: &str) {
    assert!(cluster[id].stop().success());
    let text = std::fs::read_to_string(cluster[id].properties()).expect("it was written");
    let text = format!("{text}{}corelog.failover={failover}\n", repair::PROPERTIES);
    cluster[id].folder().file("server.properties", &text);
    cluster.start([id]);
}

/// Counts Corelog's log messages and Kafka's.
fn expired_sessions_count(cluster: &Cluster) -> usize {
    let is_expiry = |line: &&str| {
        (line.contains("fenced broker") || line.contains("Fencing broker")) && line.contains("timed out")
    };
    cluster.ids().map(|id| cluster[id].log().lines().filter(is_expiry).count()).sum()
}
