//! `corelog bench capacity` against a limit that is known, and against Kafka's producer perf tool.
//!
//! The limit is a quota, which hides for the first ten seconds of a load. Latencies are compared well below
//! it: near it they depend on how a client spaces its records. The checks need a quiet machine.

use crate::exchange::output_text;
use crate::host::{Broker, Host, KAFKA_VERSION, kafka_tool};
use crate::report::Report;
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const QUOTA_BYTES_PER_SECOND: f64 = 500_000.0;
/// A request with one value of 1 KiB: its header, the topic's id, the batch's header and the record's.
const REQUEST_SIZE: f64 = 1024.0 + 130.0;
const SEARCHES: usize = 3;
const TOLERANCE: f64 = 0.15;
/// Each record is a request of its own, so that its size does not depend on the load.
const UNBATCHED: &str = "--command-property linger.ms=0 --command-property batch.size=0";

/// Records a second, and `linger.ms`. Without a linger, latency is below the resolution of Kafka's tool, so
/// only the last load can show that ours is too low.
const LOADS: [(u64, u64); 3] = [(100, 0), (250, 0), (250, 50)];
const WARM_UP_SECONDS: u64 = 10;
const MEASURED_SECONDS: u64 = 20;
/// Kafka's tool subtracts whole milliseconds, which is off by up to one. It also counts from the send, and we
/// count from the due time, which adds the generator's wake-up.
const LATENCY_TOLERANCE_MS: f64 = 1.5;
const LATENCY_TOLERANCE: f64 = 0.2;

/// In milliseconds.
struct Percentiles {
    p50: f64,
    p99: f64,
}

/// `only` names the checks, `quota` or `latency`; all run if it is empty. Returns how many failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("bench capacity");
    let is_chosen = |name| only.is_empty() || only.contains(&name);
    if is_chosen("quota") {
        report.check("three searches are within 15 % of a quota and of each other", || {
            three_searches(&limited_host()?)
        });
    }
    if is_chosen("latency") {
        for (rate, linger_ms) in LOADS {
            let title =
                format!("latency is kafka-producer-perf-test's at {rate} records/s, linger.ms={linger_ms}");
            report.check(&title, || compare_latency(&limited_host()?, rate, linger_ms));
        }
    }
    report.close()
}

/// A broker on which each client id has the quota.
fn limited_host() -> Result<Host, String> {
    let host = Host::up(Broker::Corelog, "capacity", &[]);
    let ops = vec![OpData { key: "producer_byte_rate".into(), value: QUOTA_BYTES_PER_SECOND, remove: false }];
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: None }];
    let request =
        AlterClientQuotasRequest { entries: vec![RequestEntryData { entity, ops }], validate_only: false };
    let code = client::Connection::connect(host.address(), "capacity", Duration::from_secs(30))
        .and_then(|mut admin| Ok(admin.call_highest(&request)?.entries[0].error_code))
        .map_err(|error| error.to_string())?;
    if code == 0 { Ok(host) } else { Err(format!("AlterClientQuotas failed with error {code}")) }
}

fn three_searches(host: &Host) -> Result<String, String> {
    let known = QUOTA_BYTES_PER_SECOND / REQUEST_SIZE;
    // They start below the limit, near it and above it. Each has its own quota, so they run at the same time.
    let starts: [u64; SEARCHES] = [130, 400, 1000];
    let commands = starts.map(|start| {
        let options = format!("--budget p95=500ms --rate {start} --duration 30s {UNBATCHED}");
        search_command(host, &format!("from-{start}"), &options)
    });
    let results = std::thread::scope(|scope| {
        let searches = commands.map(|command| scope.spawn(move || search(command)));
        searches.map(|search| search.join().expect("a search does not panic"))
    });
    let mut rates = Vec::new();
    for result in results {
        let capacity = &result?["capacity"];
        let rate = capacity["records_per_second"].as_f64().filter(|_| capacity["at_least"] == false);
        rates.push(rate.ok_or_else(|| format!("the cluster was not found to be the limit: {capacity}"))?);
    }
    let text = format!("{rates:?} records/s, and the quota allows {known:.0}");
    let lowest = rates.iter().copied().fold(f64::MAX, f64::min);
    let agrees = |rate: &f64| (rate / known - 1.0).abs() <= TOLERANCE && rate / lowest - 1.0 <= TOLERANCE;
    if rates.iter().all(agrees) { Ok(text) } else { Err(text) }
}

/// Runs a search of one step and Kafka's tool at the same time, each with its own topic and quota.
fn compare_latency(host: &Host, rate: u64, linger_ms: u64) -> Result<String, String> {
    host.create_topic("perf", 1)?;
    let options = format!(
        "--budget p99=10s --rate {rate} --min-rate {rate} --max-rate {rate} --warmup {WARM_UP_SECONDS}s \
         --step-duration {MEASURED_SECONDS}s --duration {MEASURED_SECONDS}s --set partitionsPerTopic=1 \
         --set subscriptionsPerTopic=0 --command-property linger.ms={linger_ms}"
    );
    let command = search_command(host, "search", &options);
    let searching = std::thread::spawn(move || search(command));
    let theirs = run_kafka_tool(host, rate, linger_ms);
    let result = searching.join().expect("a search does not panic")?;
    let theirs = theirs?;
    let publish = &result["steps"][0]["publish"];
    let figure = |key: &str| publish[key].as_f64().ok_or_else(|| format!("no {key} in {publish}"));
    let ours = Percentiles { p50: figure("p50_ms")?, p99: figure("p99_ms")? };

    let is_above = |one: f64, other: f64| one > other * (1.0 + LATENCY_TOLERANCE) + LATENCY_TOLERANCE_MS;
    // The tool's tail may be the higher one, since it has the pauses of a JVM.
    let differs =
        is_above(ours.p50, theirs.p50) || is_above(theirs.p50, ours.p50) || is_above(ours.p99, theirs.p99);
    let text = format!(
        "p50 and p99 in ms: ours {} and {}, Kafka's {} and {}",
        ours.p50, ours.p99, theirs.p50, theirs.p99
    );
    if differs { Err(text) } else { Ok(text) }
}

/// Returns the percentiles of the records after the warm-up.
fn run_kafka_tool(host: &Host, rate: u64, linger_ms: u64) -> Result<Percentiles, String> {
    let line = format!(
        "producer-perf-test --bootstrap-server {} --topic perf --throughput {rate} --record-size 1024 \
         --warmup-records {} --num-records {} --command-property client.id=tool linger.ms={linger_ms}",
        host.address(),
        rate * WARM_UP_SECONDS,
        rate * (WARM_UP_SECONDS + MEASURED_SECONDS)
    );
    let output = kafka_tool(KAFKA_VERSION).args(line.split_whitespace()).output();
    let text = output_text(output.map_err(|error| error.to_string())?)?;
    let summary = text.lines().find(|line| line.contains("steady state records sent")).unwrap_or_default();
    let figure = |suffix: &str| {
        let ms = summary.split(", ").find_map(|part| part.strip_suffix(suffix)?.parse().ok());
        ms.ok_or_else(|| format!("no{suffix} in {text}"))
    };
    Ok(Percentiles { p50: figure(" ms 50th")?, p99: figure(" ms 99th")? })
}

/// Returns the command, and the file of its result.
fn search_command(host: &Host, client_id: &str, options: &str) -> (Command, std::path::PathBuf) {
    let file = host.node().folder().join(&format!("{client_id}.json"));
    let line = format!(
        "bench capacity smoke --bootstrap-server {} {options} --command-property client.id={client_id} --output",
        host.address()
    );
    let mut command = Command::new(it::binary());
    command.args(line.split_whitespace()).arg(&file);
    (command, file)
}

fn search((mut command, file): (Command, std::path::PathBuf)) -> Result<Value, String> {
    println!("{}", output_text(command.output().map_err(|error| error.to_string())?)?);
    let bytes = std::fs::read(file).map_err(|error| error.to_string())?;
    serde_json::from_slice(&bytes).map_err(|error| error.to_string())
}
