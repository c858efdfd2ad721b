//! `corelog bench` on Apache Kafka: one short run with groups and transactions, and with `--full` its maximum
//! rate against that of Kafka's producer perf tool.
//!
//! The two agree only if the broker is the bottleneck for both. So each has a topic of one partition that
//! flushes every append. They run at the same time, since a disk's speed varies by more than 5 % from one
//! minute to the next. `BENCH_SECONDS` shortens the rounds.

use crate::exchange::output_text;
use crate::host::{Broker, Host, KAFKA_VERSION, kafka_tool};
use crate::report::Report;
use it::process::Process;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

const ROUNDS: usize = 3;
const AGREED: std::ops::RangeInclusive<f64> = 0.95..=1.05;
const TOPIC_CONFIGS: [(&str, &str); 1] = [("flush.messages", "1")];
/// The buffer is small, so that a run ends as soon as its measurement does.
const PRODUCER_CONFIGS: [&str; 4] =
    ["batch.size=16384", "linger.ms=5", "buffer.memory=262144", "max.in.flight.requests.per.connection=5"];

/// Returns how many checks failed.
pub fn run(is_full: bool) -> u32 {
    let mut report = Report::new("bench");
    let host = Host::up(Broker::KAFKA, "bench", &[]);
    report.check("groups, transactions and compression lose nothing", || {
            let options = "--rate 200 --duration 3s --warmup 0 --set consumerPerSubscription=2 --transaction-ms 100 \
                           --command-property compression.type=zstd";
            Ok(format!("{} records", figure(&bench(&host, options)?, "Acknowledged")?))
        });
    if is_full {
        report.check("the maximum rate is within 5 % of kafka-producer-perf-test's", || compare(&host));
    }
    report.close()
}

fn compare(host: &Host) -> Result<String, String> {
    let seconds = std::env::var("BENCH_SECONDS").map_or(Ok(30), |text| text.parse::<u64>());
    let seconds = seconds.map_err(|error| format!("BENCH_SECONDS: {error}"))?;
    let properties = PRODUCER_CONFIGS.map(|config| format!("--command-property {config}")).join(" ");
    let topic_configs = TOPIC_CONFIGS.map(|(key, value)| format!("--topic-config {key}={value}")).join(" ");
    let options = format!(
        "--rate 0 --warmup {}s --duration {seconds}s --set partitionsPerTopic=1 --set subscriptionsPerTopic=0 \
         {topic_configs} {properties}",
        seconds / 3
    );
    let (_tool, reports) = start_kafka_tool(host)?;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let ours = figure(&bench(host, &options)?, "Published, records/s")?;
        let began = Instant::now() - Duration::from_secs(seconds);
        // The first report of the window only marks its start.
        let reports: Vec<_> = reports.try_iter().filter(|(at, _)| *at >= began).collect();
        let [(first, _), .., (last, _)] = reports[..] else {
            return Err("kafka-producer-perf-test reported no progress".to_owned());
        };
        let records_count: f64 = reports[1..].iter().map(|(_, count)| count).sum();
        rounds.push((ours, records_count / (last - first).as_secs_f64()));
    }
    let mut ratios: Vec<f64> = rounds.iter().map(|(ours, theirs)| ours / theirs).collect();
    ratios.sort_by(f64::total_cmp);
    let text = format!("median ratio {:.3}; records/s, ours and Kafka's: {rounds:.0?}", ratios[ROUNDS / 2]);
    if AGREED.contains(&ratios[ROUNDS / 2]) { Ok(text) } else { Err(text) }
}

/// Starts Kafka's producer perf tool on its own topic. The channel yields each report's time and its record
/// count since the previous report.
fn start_kafka_tool(host: &Host) -> Result<(Process, Receiver<(Instant, f64)>), String> {
    client::Connection::connect(host.address(), "bench", Duration::from_secs(30))
        .and_then(|mut admin| admin.create_topic("perf", 1, 1, &TOPIC_CONFIGS))
        .map_err(|error| error.to_string())?;
    let line = format!(
        "producer-perf-test --bootstrap-server {} --topic perf --throughput -1 --record-size 1024 \
         --num-records 100000000 --reporting-interval 250 --command-property {}",
        host.address(),
        PRODUCER_CONFIGS.join(" ")
    );
    let mut command = kafka_tool(KAFKA_VERSION);
    // The peer's tools otherwise run without the optimizing compiler.
    command.env("JVM_OPTS", "-XX:TieredStopAtLevel=4").args(line.split_whitespace()).stdout(Stdio::piped());
    let mut tool = Process::start(&mut command);
    let lines = BufReader::new(tool.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
    let (sender, reports) = channel();
    std::thread::spawn(move || {
        let mut counts = lines.filter_map(|line| line.split_once(" records sent, ")?.0.parse().ok());
        counts.try_for_each(|count| sender.send((Instant::now(), count)))
    });
    Ok((tool, reports))
}

/// Runs the workload `smoke`. Any exit code but 0 is an error.
fn bench(host: &Host, options: &str) -> Result<String, String> {
    let mut command = Command::new(it::binary());
    command.args(["bench", "smoke", "--bootstrap-server", &host.address().to_string(), "--output"]);
    command.arg(host.node().folder().join("run")).args(options.split_whitespace());
    output_text(command.output().map_err(|error| error.to_string())?)
}

/// Parses the number in the summary row with this heading.
fn figure(summary: &str, heading: &str) -> Result<f64, String> {
    let cell = summary.lines().find_map(|line| line.strip_prefix(heading));
    cell.and_then(|cell| cell.trim().replace(',', "").parse().ok()).ok_or_else(|| summary.to_owned())
}
