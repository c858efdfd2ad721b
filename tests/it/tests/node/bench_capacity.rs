//! `corelog bench capacity` with short steps at low rates. A budget here is kept by any working broker, or
//! by none, so no speed is judged.

use super::bench::{Bench, FEW_PARTITIONS, count, topics};
use it::cluster::eventually;
use it::node::Node;
use serde_json::{Value, json};

fn start(node: &Node, options: &str) -> Bench {
    Bench::command(&format!(
        "capacity smoke --bootstrap-server {} --output run --rate 100 --warmup 0 --step-duration 1s --duration 2s \
         --command-property heartbeat.interval.ms=200 {options}",
        node.address()
    ))
}

/// The rate of each step, whether it was long, and whether it kept the budget.
fn steps(result: &Value) -> Value {
    result["steps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| json!([step["rate"], step["long"], step["kept"]]))
        .collect()
}

fn wait_until_no_topic_is_left(node: &Node) {
    eventually("the topics are deleted", || topics(node.address()).is_empty().then_some(()));
}

#[test]
fn capacity_is_at_least_the_highest_allowed_rate_and_is_compared_with_a_run() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let mut search = start(&node, "--budget p50=60s --latency end-to-end --max-rate 200 --label first");
    let mut run = Bench::start(node.address(), "--label plain");
    let result = search.ends_with(0);
    assert_eq!(steps(&result), json!([[100, false, true], [200, false, true], [200, true, true]]));
    let capacity = json!({
        "records_per_second": 200, "bytes_per_second": 204_800, "headroom": 2.0, "missed_at": null,
        "at_least": true, "limit": "max_rate",
    });
    assert_eq!(result["capacity"], capacity);
    assert!(count(&result, "acknowledged") > 0 && count(&result, "lost") == 0 && result["checked"] == true);
    let software = format!("Corelog {}", env!("CARGO_PKG_VERSION"));
    for report in [search.read("run.html"), search.read("log")] {
        assert!(
            report.contains("Capacity: at least 200 records/s") && report.contains(&software),
            "{report}"
        );
    }
    assert_eq!(run.ends_with(0)["settings"]["broker software"], software);
    wait_until_no_topic_is_left(&node);

    let files = [&search, &run].map(|bench| bench.folder.join("run.json").display().to_string()).join(" ");
    let mut compare = Bench::command(&format!("compare {files}"));
    compare.ends_with(0);
    let page = compare.read("compare.html");
    assert!(
        [">first</text>", ">plain</text>", "budget, 60000 ms"].iter().all(|part| page.contains(part)),
        "{page}"
    );
    let mut merge = Bench::command(&format!("merge {files}"));
    merge.ends_with(1);
    assert!(merge.read("log").contains("cannot be merged"));
}

#[test]
fn capacity_exits_with_4_if_no_rate_keeps_the_budget() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let mut search = start(&node, "--budget p50=1us --min-rate 50");
    let result = search.ends_with(4);
    assert!(result["capacity"]["records_per_second"].is_null() && result["capacity"]["missed_at"] == 50);
    assert!(search.read("log").contains("No rate keeps publish p50 within 0.001 ms"));
    let page = search.read("run.html");
    assert!(page.contains("No rate keeps") && page.contains("<h1>Capacity of “smoke” on "), "{page}");
    assert!(!page.contains("A ring marks") && !page.contains("before Linux writes"), "{page}");
    wait_until_no_topic_is_left(&node);
}

#[test]
fn capacity_says_why_it_starts_above_the_rate_and_how_long_its_confirming_step_was() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    // A p99 needs 1,010 records, which take 3 s at this rate.
    let mut search = start(&node, "--budget p99=60s --max-rate 400");
    assert_eq!(steps(&search.ends_with(0)), json!([[400, true, true]]));
    let log = search.read("log");
    assert!(log.contains("not starting at 100 records/s: a long step would have too few samples"), "{log}");
    assert!(log.contains("A long step of 3 s ends before Linux writes"), "{log}");
    assert!(search.read("run.html").contains("A ring marks the capacity"));
}

#[test]
fn capacity_deletes_its_topics_and_writes_a_result_after_ctrl_c() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    let mut search = start(&node, "--budget p50=60s --max-rate 100 --duration 1h");
    eventually("the long step has begun", || search.read("log").contains("Step 2").then_some(()));
    // The topic of the first step may still be listed, but it has fewer records.
    search.wait_for_records(node.address(), 90);
    search.interrupt();
    let result = search.ends_with(130);
    assert_eq!(steps(&result), json!([[100, false, true]]));
    assert!(result["interrupted"] == true && result["capacity"]["records_per_second"].is_null());
    wait_until_no_topic_is_left(&node);
}

#[test]
fn capacity_reports_a_cluster_that_dies_or_is_dead_as_a_failure_and_not_as_a_limit() {
    let mut node = Node::up("bench", &FEW_PARTITIONS);
    // Consumers would only add their own timeouts.
    let options =
        "--budget p50=60s --step-duration 3s --duration 3s --timeout 4s --set subscriptionsPerTopic=0";
    let mut search = start(&node, options);
    search.wait_for_records(node.address(), 10);
    node.kill();

    let mut late = start(&node, "--budget p99.9=10ms --timeout 1s");
    assert!(late.ends_with(1).is_null() && late.read("log").contains("corelog bench: "));

    let result = search.ends_with(3);
    assert!(
        result["capacity"]["limit"] == "unfinished" && result["capacity"]["records_per_second"].is_null()
    );
    assert!(search.read("log").contains("The search ended before it confirmed a rate"));
}

#[test]
fn capacity_rejects_a_budget_or_a_search_that_is_impossible_before_it_creates_a_topic() {
    let node = Node::up("bench", &FEW_PARTITIONS);
    for (options, expected) in [
        ("--budget p99.9=10", "such as p99.9=10ms, not 'p99.9=10'"),
        ("--budget p100=1s", "--budget takes a percentile"),
        ("", "--budget is missing"),
        ("--budget p99=1s --duration 0", "needs a --duration above 0"),
        ("--budget p99=1s --min-rate 9 --max-rate 8", "--min-rate is above --max-rate"),
        (
            "--budget p99=1s --latency end-to-end --set subscriptionsPerTopic=0",
            "needs a workload with consumers",
        ),
        ("--budget p99.9=1s --max-disk 1MB", "raise --max-disk"),
    ] {
        let mut search = start(&node, options);
        assert!(
            search.ends_with(1).is_null() && search.read("log").contains(expected),
            "{}",
            search.read("log")
        );
    }
    assert!(topics(node.address()).is_empty());
}
