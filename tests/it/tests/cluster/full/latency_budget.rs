//! The metrics and the alert of a latency budget, under a real Prometheus and against a client's own clock.

use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use client::{Connection, ProduceOptions};
use it::node::Node;
use it::prometheus::Prometheus;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use super::slow_requests::{alone, connect};

/// Above the delays of a loaded test machine.
const BUDGET: Duration = Duration::from_millis(250);
const PAUSE: Duration = Duration::from_millis(350);
/// More than the alert's least count, so that only their share decides.
const LATE_COUNT: usize = 20;

#[test]
fn alert_is_silent_at_a_twentieth_of_a_percent_of_late_produces() {
    assert!(!fires(LATE_COUNT * 2000));
}

#[test]
fn alert_fires_at_one_percent_of_late_produces() {
    assert!(fires(LATE_COUNT * 100));
}

/// Sends this many Produces, and pauses the node during [`LATE_COUNT`] of them.
fn fires(produces_count: usize) -> bool {
    let _alone = alone();
    let budget_ms = BUDGET.as_millis().to_string();
    let (mut node, admin) = Node::with_admin("budget", &[("corelog.slow.request.ms", &budget_ms)]);
    let mut connection = connect(&node, "producer");
    connection.create_topic("t", 1, 1, &[]).expect("a new name");
    node.wait_for_leaders("t", 1);
    let prometheus = Prometheus::start("prometheus", 1, &[("kafka", admin)]);
    node.wait_until("the node is scraped", |_| prometheus.value("corelog_produces_total") == Some(0.0));

    let mut times = Vec::new();
    for number in 1..=produces_count {
        let is_paused = number.is_multiple_of(produces_count / LATE_COUNT);
        let time = if is_paused { produce_paused(&node, &mut connection) } else { produce(&mut connection) };
        times.push(time);
    }
    let total = Some(produces_count as f64);
    node.wait_until("all are scraped", |_| prometheus.value("corelog_produces_total") == total);
    let evaluated = || prometheus.value("timestamp(up)").expect("it has been scraped");
    let scraped_at = evaluated();
    node.wait_until("the rules have been evaluated", |_| evaluated() >= scraped_at + 3.0);

    let late_count = times.iter().filter(|time| **time >= BUDGET).count() as f64;
    assert_eq!(late_count, LATE_COUNT as f64);
    assert_eq!(prometheus.value("corelog_late_produces_total"), Some(late_count));
    assert_eq!(prometheus.value(r#"corelog_topic_late_produces_total{topic="t"}"#), Some(late_count));
    assert_eq!(prometheus.value(r#"corelog_topic_produces_total{topic="t"}"#), total);
    for bound_s in [0.01, 0.1, 0.25, 0.5] {
        let own = times.iter().filter(|time| time.as_secs_f64() > bound_s).count() as f64;
        let query = format!(r#"corelog_request_duration_seconds_bucket{{request="Produce",le="{bound_s}"}}"#);
        let counted = produces_count as f64 - prometheus.value(&query).expect("the bucket exists");
        // The client's clock also sees its own waits for a CPU.
        let margin = produces_count as f64 / 100.0;
        assert!((own - counted).abs() <= margin, "above {bound_s} s: {counted}, and {own} at the client");
    }
    prometheus.value(r#"ALERTS{alertname="LatencyBudgetBurning",alertstate="firing"}"#).is_some()
}

fn produce(connection: &mut Connection) -> Duration {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp::NONE, None, Some(b"v"), []);
    let began = Instant::now();
    connection.produce("t", 0, &batch.finish(), &ProduceOptions::default()).expect("the node runs");
    began.elapsed()
}

fn produce_paused(node: &Node, connection: &mut Connection) -> Duration {
    node.signal("STOP");
    // The signal stops each thread only when that next runs.
    while !is_stopped(node) {
        sleep(Duration::from_millis(1));
    }
    scope(|scope| {
        let producer = scope.spawn(|| produce(connection));
        sleep(PAUSE);
        node.signal("CONT");
        producer.join().expect("it succeeds")
    })
}

fn is_stopped(node: &Node) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.pid().expect("it runs")));
    let states =
        threads.expect("it runs").flatten().map(|it| std::fs::read_to_string(it.path().join("stat")));
    states.flatten().all(|state| state.contains(") T ") || state.contains("(iou-"))
}
