//! Workloads with kinds of topic: `corelog migrate check --workload` writes them, and `corelog bench` runs
//! them.

use client::ProduceOptions;
use it::cluster::{connect, eventually};
use it::node::Node;
use it::process::Process;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::Value;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant, UNIX_EPOCH};

const FEW_PARTITIONS: [(&str, &str); 2] =
    [("offsets.topic.num.partitions", "3"), ("transaction.state.log.num.partitions", "3")];

/// Each second, 40 records of 175 bytes at once, 23 of them to one partition, and 8 of 38 bytes one by one.
/// Every four seconds, one of 80,000 bytes. Ends when the sender of `stop` is dropped.
fn shop_traffic(address: SocketAddr, stop: &Receiver<()>) {
    let mut connection = connect(address).unwrap();
    let mut send = |topic: &str, partition: u32, count: usize, size: usize| {
        let now = Timestamp(UNIX_EPOCH.elapsed().unwrap().as_millis() as i64);
        let mut batch = BatchBuilder::new(Offset(0));
        (0..count).for_each(|_| batch.append(now, None, Some(&vec![b'x'; size]), []));
        connection.produce(topic, partition as i32, &batch.finish(), &ProduceOptions::default()).unwrap();
    };
    let began = Instant::now();
    for step in 0_u32.. {
        let wait = (Duration::from_millis(125) * step).saturating_sub(began.elapsed());
        if stop.recv_timeout(wait) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        send("clicks", step % 3, 1, 38);
        if step % 8 == 0 {
            (0..)
                .zip([4, 4, 23, 3, 3, 3])
                .for_each(|(partition, count)| send("orders", partition, count, 175));
        }
        if step % 32 == 20 {
            send("reports", 0, 1, 80_000);
        }
    }
}

/// Returns the report, and the workload that is now in `workload.yaml`.
fn observe(node: &Node, seconds: u32) -> (String, String) {
    let file = node.folder().join("workload.yaml");
    let report =
        node.tool(&format!("migrate check --workload {} --workload-seconds {seconds}", file.display()));
    (report, std::fs::read_to_string(file).unwrap())
}

/// Runs `workload.yaml`. Returns the summary, the result, and the end offsets of each topic's partitions.
fn run(node: &Node, options: &str) -> (String, Value, Vec<Vec<i64>>) {
    let summary = node.tool(&format!(
        "bench {} --warmup 0 --keep-topics --output {} --command-property heartbeat.interval.ms=200 {options}",
        node.folder().join("workload.yaml").display(),
        node.folder().join("run").display()
    ));
    let result: Value =
        serde_json::from_slice(&std::fs::read(node.folder().join("run.json")).unwrap()).unwrap();
    let prefix = format!("corelog-bench-{}", result["ids"][0].as_str().unwrap());
    let ends = (0..result["settings"]["topics"].as_str().unwrap().parse().unwrap()).map(|topic: u32| {
        let topic = format!("{prefix}-{topic}");
        let count =
            connect(node.address()).unwrap().metadata(Some(&[&topic])).unwrap().topics[0].partitions.len();
        // Each partition starts with the probe of a producer.
        (0..count as i32)
            .map(|index| it::probe::end_offset_of(node.address(), &topic, index).unwrap() - 1)
            .collect()
    });
    let ends = ends.collect();
    (summary, result, ends)
}

/// The first value of a key.
fn number(workload: &str, key: &str) -> f64 {
    let value =
        workload.lines().find_map(|line| line.trim().strip_prefix(key)?.strip_prefix(": ")?.parse().ok());
    value.unwrap_or_else(|| panic!("no {key} in {workload}"))
}

#[track_caller]
fn assert_near(found: f64, known: f64, workload: &str) {
    assert!((found / known - 1.0).abs() <= 0.1, "{found} is not within 10 % of {known}:\n{workload}");
}

#[test]
fn a_run_of_an_observed_workload_has_the_records_bytes_and_shape_of_the_traffic() {
    let mut node = Node::up("workloads", &FEW_PARTITIONS);
    for (topic, partitions) in [("orders", 6), ("clicks", 3), ("reports", 1), ("idle", 2)] {
        node.tool(&format!("topics --create --topic {topic} --partitions {partitions}"));
        node.wait_for_leaders(topic, partitions);
    }
    let address = node.address();
    let (stop_on_drop, stop) = mpsc::channel();
    let traffic = std::thread::spawn(move || shop_traffic(address, &stop));
    let (report, workload) = observe(&node, 14);
    drop(stop_on_drop);
    traffic.join().unwrap();
    assert!(report.contains("batching, acks and idempotence were not observed"), "{report}");
    assert_near(number(&workload, "everySeconds"), 1.0, &workload);

    let (summary, result, ends) = run(&node, "--duration 12s");
    let rates =
        ["published_records", "published_bytes"].map(|key| result["per_second"][key].as_f64().unwrap());
    assert_near(rates[0], 48.25, &workload);
    assert_near(rates[1], 40.0 * 175.0 + 8.0 * 38.0 + 20_000.0, &workload);
    assert_eq!(ends.iter().map(Vec::len).collect::<Vec<_>>(), [6, 3, 1]);
    assert_near(ends[0][0] as f64 / ends[0].iter().sum::<i64>() as f64, 0.575, &workload);
    assert_eq!(result["end_to_end"]["count"], result["records"]["acknowledged"]);
    assert!(summary.contains("not observed: batching (linger.ms), acks, idempotence"), "{summary}");
}

#[test]
fn an_observed_workload_has_compressed_transactions_without_their_markers() {
    let mut node = Node::up("workloads", &FEW_PARTITIONS);
    node.tool("topics --create --topic payments --partitions 1");
    node.wait_for_leaders("payments", 1);
    let load = format!(
        "producer-perf-test --bootstrap-server {} --topic payments --throughput 12 --record-size 2000 \
         --num-records 100000 --transaction-duration-ms 100 --command-property compression.type=zstd",
        node.address()
    );
    let _load =
        Process::start(Command::new(it::binary()).args(load.split_whitespace()).stdout(Stdio::null()));
    eventually("the load runs", || {
        it::probe::end_offset_of(node.address(), "payments", 0).filter(|end| *end > 40)
    });
    let (_, workload) = observe(&node, 10);
    assert_near(number(&workload, "producerRate"), 12.0, &workload);
    assert_eq!(number(&workload, "messageSize"), 2000.0);
    assert!(workload.contains("# No consumer group was seen. One is added"), "{workload}");
    // The values are random capital letters.
    assert_near(number(&workload, "randomBytesRatio"), 0.61, &workload);
    assert!(
        workload.contains("compression.type: zstd") && workload.contains("transactionMs: "),
        "{workload}"
    );

    let (_, result, ends) = run(&node, "--duration 2s");
    let acknowledged = result["records"]["acknowledged"].as_i64().unwrap();
    assert!(acknowledged > 0 && ends[0][0] > acknowledged + 1, "no markers: {acknowledged}, {ends:?}");
}

#[test]
fn the_rate_option_scales_all_kinds_and_every_record_is_checked() {
    let node = Node::up("workloads", &FEW_PARTITIONS);
    node.folder().file(
        "workload.yaml",
        "testDurationMinutes: 1
messageSize: 5
topicKinds:
  - {topics: 2, partitionsPerTopic: 3, producerRate: 15, subscriptionsPerTopic: 2, consumerPerSubscription: 2}
  - {partitionsPerTopic: 1, producerRate: 5, burst: {everySeconds: 1, seconds: 0.1}}
  - {partitionsPerTopic: 2, producerRate: 0}
",
    );
    let (_, result, ends) = run(&node, "--duration 2s --rate 200");
    assert_eq!(ends.iter().map(|topic| topic.iter().sum()).collect::<Vec<i64>>(), [150, 150, 100, 0]);
    assert_eq!([&result["publish"]["count"], &result["end_to_end"]["count"]], [400, 700]);

    let (_, result, ends) = run(&node, "--duration 1s --rate 0 --command-property buffer.memory=20000");
    let total = result["records"]["acknowledged"].as_f64().unwrap();
    assert!((ends[2][0] as f64 - total / 4.0).abs() < 300.0 + total / 50.0, "{ends:?}");
}
