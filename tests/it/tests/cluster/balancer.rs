//! Automatic balancing on real nodes.

use crate::set;
use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, eventually, wait_until};
use it::load::Load;
use it::node::Node;
use it::scrape::Scrape;
use it::tmpfs::Tmpfs;
use serde_json::Value;

const ROUND_ROBIN: &str =
    "--command-property partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";
const ENABLE: &str = "corelog.balancer.enable=true";

/// Each node has its admin listener at `Node::external`.
fn format(roles: &[&'static str]) -> Cluster {
    // The disk of the test's machine may be nearly full.
    let settings = [("corelog.balancer.interval.ms", "300"), ("corelog.balancer.disk.percent.max", "100")];
    let cluster = Cluster::format("balancer", roles, Voters::Static, &settings);
    for id in cluster.ids() {
        set(&cluster[id], &[&format!("corelog.admin.listener={}", cluster[id].external())]);
    }
    cluster
}

pub fn configure(cluster: &Cluster, entry: &str) {
    cluster.tool("configs", &format!("--alter --broker-defaults --add-config {entry}")).unwrap();
}

fn write_mib(cluster: &Cluster, count: usize) {
    let options =
        format!("--topic t --num-records {} --record-size 16384 --throughput -1 {ROUND_ROBIN}", count * 64);
    cluster.tool("producer-perf-test", &options).unwrap();
}

pub fn report(node: &Node) -> Value {
    serde_json::from_str(&it::http::get(node.external(), "/console/api/node/balancer")).unwrap()
}

pub fn wait_for_state(node: &Node, state: &str) -> Value {
    eventually(&format!("the balancer is {state}"), || Some(report(node)).filter(|it| it["state"] == state))
}

pub fn replica_count(cluster: &Cluster, id: i32) -> usize {
    cluster.wait_for("t", "the brokers agree", |_| true).iter().filter(|it| it.replicas.contains(&id)).count()
}

pub fn is_throttled(cluster: &Cluster) -> bool {
    let describe = |kind| cluster.tool("configs", &format!("--describe --entity-type {kind}")).unwrap();
    ["topics", "brokers"].map(describe).concat().contains("replication.throttled")
}

#[test]
fn the_balancer_fills_a_new_broker_under_load() {
    let mut cluster = format(&[BOTH, BROKER, BROKER, BROKER]);
    // The other brokers are no candidates, like Kafka's in a mixed cluster.
    set(&cluster[3], &[ENABLE]);
    cluster.start(1..=3);
    let load = Load::start(&cluster, 4);
    wait_for_state(&cluster[3], "balanced");
    cluster.start([4]);
    wait_until("replicas and leaders are even", || {
        let partitions = cluster.wait_for("t", "no move is in flight", |it| it.replicas.len() == 3);
        cluster
            .ids()
            .all(|id| replica_count(&cluster, id) == 3 && partitions.iter().any(|it| it.leader == id))
    });
    let events = wait_for_state(&cluster[3], "balanced")["events"].to_string();
    assert!(events.contains("even out replicas"), "{events}");
    wait_until("the reason is logged", || cluster[3].times_logged("reason=\"even out replicas") > 0);
    let metrics = Scrape::of(cluster[3].external());
    assert!(metrics.value("corelog_server_balancer_moves_total", &[("reason", "replicas")]) >= 3.0);
    assert_eq!(wait_for_state(&cluster[1], "off")["activeBroker"], 3);
    wait_until("the throttles are gone", || !is_throttled(&cluster));
    load.check(&cluster);
}

#[test]
fn the_balancer_stalls_on_a_full_disk_until_another_broker_has_space() {
    let mut cluster = format(&[CONTROLLER, BROKER, BROKER]);
    let Some(_disks) = Tmpfs::under(&cluster[2].data(), 256).zip(Tmpfs::under(&cluster[3].data(), 2048))
    else {
        return it::skipped("mounting is not allowed");
    };
    cluster.start(1..=2);
    cluster.create("t", 8, 1);
    write_mib(&cluster, 48);
    configure(&cluster, &format!("{ENABLE},corelog.balancer.disk.percent.max=18"));
    let problems = wait_for_state(&cluster[2], "stalled")["problems"].to_string();
    assert!(problems.contains("on broker 2 stays"), "{problems}");
    assert!(it::http::get(cluster[2].external(), "/console/api/node/problems").contains("balancer_stalled"));

    cluster.start([3]);
    let events = wait_for_state(&cluster[2], "balanced")["events"].to_string();
    assert!(events.contains("relieve a full disk of broker 2"), "{events}");
    // The moved replicas keep their space for another minute, which must not drive the others off too.
    let kept_count = replica_count(&cluster, 2);
    assert!((1..=4).contains(&kept_count), "{kept_count}");
}

/// Broker 2 runs the balancer, which has begun a slow move from broker 3 to broker 4.
pub fn with_slow_move() -> Cluster {
    let mut cluster = format(&[CONTROLLER, BROKER, BROKER, BROKER]);
    cluster.start(1..=2);
    cluster.start([3]);
    cluster.tool("topics", "--create --topic t --replica-assignment 2,3,3").unwrap();
    write_mib(&cluster, 12);
    configure(&cluster, &format!("{ENABLE},corelog.balancer.throttle.bytes.per.second=1024"));
    wait_for_state(&cluster[2], "balanced");
    wait_for_state(&cluster[3], "standby");
    cluster.start([4]);
    wait_until("a move is in flight", || {
        report(&cluster[2])["moves"][0]["to"][0] == 4 && is_throttled(&cluster)
    });
    cluster
}

#[test]
fn an_invalid_config_pauses_the_balancer_and_turning_it_off_cancels_its_moves() {
    let cluster = with_slow_move();
    configure(&cluster, "corelog.balancer.enable=no,corelog.balancer.moves.per.broker.max=many");
    let problems = wait_for_state(&cluster[2], "stalled")["problems"].to_string();
    assert!(problems.contains("corelog.balancer.enable: Must be true or false"), "{problems}");

    configure(&cluster, "corelog.balancer.enable=false");
    wait_until("no broker is a candidate", || wait_for_state(&cluster[2], "off")["activeBroker"].is_null());
    wait_until("the move is undone", || replica_count(&cluster, 4) == 0 && !is_throttled(&cluster));
}
