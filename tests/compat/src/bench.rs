//! `corelog bench` on Apache Kafka: one short run with groups and transactions, and with `--full` its maximum rate
//! against that of Kafka's producer perf tool.
//!
//! The two agree only where the broker is the limit of both. So the topic has one partition and flushes every
//! append. That needs an idle machine. `BENCH_SECONDS` shortens the rounds.

use crate::exchange::said;
use crate::here;
use crate::host::{Broker, Host};
use crate::report::Report;
use std::process::Command;

const ROUNDS: usize = 3;
const AGREED: std::ops::RangeInclusive<f64> = 0.95..=1.05;
const TOPIC_CONFIGS: [(&str, &str); 1] = [("flush.messages", "1")];
/// The buffer is small because Kafka's tool counts the time to drain it, but not the warm-up records in it.
const PRODUCER_CONFIGS: [&str; 4] =
    ["batch.size=16384", "linger.ms=5", "buffer.memory=262144", "max.in.flight.requests.per.connection=5"];

/// Returns how many checks failed.
pub fn run(is_full: bool) -> u32 {
    let mut report = Report::new("bench");
    let mut host = Host::format(Broker::Kafka, "bench", &[]);
    if report.check("Apache Kafka starts", || host.start().map(|()| String::new())) {
        report.check("groups, transactions and compression lose nothing", || {
            let options = "--rate 200 --duration 3s --warmup 0 --set consumerPerSubscription=2 --transaction-ms 100 \
                           --command-property compression.type=zstd";
            Ok(format!("{} records", figure(&bench(&host, options)?, "Acknowledged")?))
        });
        if is_full {
            report.check("the maximum rate is within 5 % of kafka-producer-perf-test's", || compare(&host));
        }
    }
    report.close()
}

fn compare(host: &Host) -> Result<String, String> {
    let seconds = std::env::var("BENCH_SECONDS").map_or(Ok(60), |text| text.parse::<u64>());
    let seconds = seconds.map_err(|error| format!("BENCH_SECONDS: {error}"))?;
    let properties = PRODUCER_CONFIGS.map(|config| format!("--command-property {config}")).join(" ");
    let topic_configs = TOPIC_CONFIGS.map(|(key, value)| format!("--topic-config {key}={value}")).join(" ");
    let ours = || {
        let options = format!(
            "--rate 0 --warmup {}s --duration {seconds}s --set partitionsPerTopic=1 --set subscriptionsPerTopic=0 \
             {topic_configs} {properties}",
            seconds / 2
        );
        figure(&bench(host, &options)?, "Published, records/s")
    };
    // This run warms the broker, and sizes those of Kafka's tool, which takes a count.
    let count = (ours()? as u64 * seconds).max(1000);
    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        let topic = format!("perf-{round}");
        let admin =
            || client::Connection::connect(host.address(), "bench", std::time::Duration::from_secs(30));
        admin()
            .and_then(|mut admin| admin.create_topic(&topic, 1, 1, &TOPIC_CONFIGS))
            .map_err(|error| error.to_string())?;
        let line = format!(
            "tool producer-perf-test --bootstrap-server {} --topic {topic} --throughput -1 --record-size 1024 \
             --num-records {} --warmup-records {} --command-property {}",
            host.address(),
            count + count / 2,
            count / 2,
            PRODUCER_CONFIGS.join(" ")
        );
        let mut command = Command::new(here().join("peer/kafka"));
        // The peer's tools otherwise run without the optimizing compiler.
        command.env("JVM_OPTS", "-XX:TieredStopAtLevel=4").args(line.split_whitespace());
        let text = said(command.output().map_err(|error| error.to_string())?)?;
        let steady = text.lines().rev().find_map(|line| line.split_once("steady state records sent, "));
        let theirs =
            steady.and_then(|(_, rest)| rest.split(' ').next()?.parse::<f64>().ok()).ok_or(text.clone())?;
        admin().and_then(|mut admin| admin.delete_topic(&topic)).map_err(|error| error.to_string())?;
        rounds.push((ours()?, theirs));
    }
    let mut ratios: Vec<f64> = rounds.iter().map(|(ours, theirs)| ours / theirs).collect();
    ratios.sort_by(f64::total_cmp);
    let text = format!("median ratio {:.3}; records/s, ours and Kafka's: {rounds:.0?}", ratios[ROUNDS / 2]);
    if AGREED.contains(&ratios[ROUNDS / 2]) { Ok(text) } else { Err(text) }
}

/// Runs the workload `smoke`. Any exit code but 0 is an error.
fn bench(host: &Host, options: &str) -> Result<String, String> {
    let mut command = Command::new(it::binary());
    command.args(["bench", "smoke", "--bootstrap-server", &host.address().to_string(), "--output"]);
    command.arg(host.node().folder().join("run")).args(options.split_whitespace());
    said(command.output().map_err(|error| error.to_string())?)
}

/// One row of the summary.
fn figure(summary: &str, heading: &str) -> Result<f64, String> {
    let cell = summary.lines().find_map(|line| line.strip_prefix(heading));
    cell.and_then(|cell| cell.trim().replace(',', "").parse().ok()).ok_or_else(|| summary.to_owned())
}
