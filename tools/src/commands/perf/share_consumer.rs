//! `kafka-share-consumer-perf-test.sh`: share consumers, one per thread, accept records until their total
//! reaches `--num-records`.

use super::consumer::{Reading, mebibytes, wanted_count};
use super::dates::DateFormat;
use crate::cli::numbers::fixed;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, COMMAND_PROPERTY, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::client_config::Client;
use kafka_client::consumer::CLOSE_TIMEOUT;
use kafka_client::failure::Exception;
use kafka_client::share_consumer::{AcknowledgeType, ShareConsumer};
use kafka_client::{calendar, signals};
use metadata::config::Props;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, SyncSender};
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "share-consumer-perf-test",
    script: "kafka-share-consumer-perf-test.sh",
    class: "ShareConsumerPerformance",
    description: "Measure the throughput of a share group.",
    examples: &["--bootstrap-server localhost:9092 --topic jobs --num-records 1000000 --threads 4"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        Opt::text(&["topic"], "name", "Required. Subscribe to this topic."),
        Opt::number(&["num-records"], "Long", "count", "Required. Stop after this many records in all."),
        Opt::number(&["messages"], "Long", "count", "Deprecated name of --num-records."),
        Opt::text(&["group"], "id", "Join this share group.").default("perf-share-consumer"),
        Opt::number(&["threads"], "Integer", "count", "Run this many members, up to 1000.").default("1"),
        Opt::number(&["fetch-size"], "Integer", "bytes", "Sets fetch.max.bytes.").default("1048576"),
        Opt::number(&["socket-buffer-size"], "Integer", "bytes", "Sets receive.buffer.bytes.")
            .default("2097152"),
        COMMAND_CONFIG,
        COMMAND_PROPERTY,
        Opt::text(&["consumer.config"], "file", "Deprecated name of --command-config."),
        Opt::number(&["timeout"], "Long", "ms", "Give up when no record has arrived for this long.")
            .optional()
            .default("10000"),
        Opt::flag(&["show-consumer-stats"], "Also print the result of each member."),
        Opt::flag(&["show-detailed-stats"], "Also print a line per member and --reporting-interval."),
        Opt::number(&["reporting-interval"], "Long", "ms", "Time between lines of --show-detailed-stats.")
            .default("5000"),
        Opt::flag(&["print-metrics"], "Print consumer metrics after the result."),
        Opt::text(&["date-format"], "pattern", "Java date pattern for the time columns.")
            .default("yyyy-MM-dd HH:mm:ss:SSS"),
        Opt::flag(&["hide-header"], "Omit the line of column names."),
    ],
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

/// The upper bound of `group.share.max.size`.
const THREADS_MAX: usize = 1000;

struct Test {
    wanted: u64,
    total: AtomicU64,
    timeout: Duration,
    interval_ms: i64,
}

/// A member's number, from 1, and its readings at the start and the end of an interval.
type Interval = (usize, Reading, Reading);

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["topic", "bootstrap-server"])?;
    let (wanted, interval_ms) = wanted_count(options, streams)?;
    let timeout_ms =
        options.number::<i64>("timeout")?.and_then(|ms| u64::try_from(ms).ok()).unwrap_or_default();
    let test =
        Test { wanted, total: AtomicU64::new(0), timeout: Duration::from_millis(timeout_ms), interval_ms };
    let dates = DateFormat::new(options.value("date-format").unwrap_or_default())?;
    if !options.has("hide-header") {
        let header = "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms";
        writeln!(streams.out, "{header}")?;
        streams.out.flush()?;
    }
    signals::watch();
    let (client_ids, consumers): (Vec<String>, Vec<ShareConsumer>) = consumers(options)?.into_iter().unzip();
    let start = Reading { at: calendar::now(), ..Reading::default() };
    let readings = std::thread::scope(|scope| {
        let (sender, intervals) = mpsc::sync_channel(consumers.len());
        let spawn = |(number, mut consumer): (usize, ShareConsumer)| {
            let sender = sender.clone();
            let test = &test;
            scope.spawn(move || {
                let reading = test.read(&mut consumer, number, &sender);
                consumer.close(CLOSE_TIMEOUT);
                reading
            })
        };
        let threads: Vec<_> = (1..).zip(consumers).map(spawn).collect();
        drop(sender);
        for (number, before, now) in intervals.into_iter().filter(|_| options.has("show-detailed-stats")) {
            writeln!(streams.out, "{} for share consumer {number}", line(&dates, before, now))?;
            streams.out.flush()?;
        }
        let results =
            threads.into_iter().map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
        results.collect::<Result<Vec<Reading>, Exception>>().map_err(EarlyExit::from)
    })?;
    let total = Reading {
        at: readings.iter().map(|reading| reading.at).max().unwrap_or(start.at),
        records: readings.iter().map(|reading| reading.records).sum(),
        bytes: readings.iter().map(|reading| reading.bytes).sum(),
    };
    let members = (1..).zip(client_ids.iter().zip(&readings));
    for (number, (id, reading)) in members.clone().filter(|_| options.has("show-consumer-stats")) {
        let line = line(&dates, start, Reading { at: total.at, ..*reading });
        writeln!(streams.out, "Share consumer {number} having client id {id} consumption metrics- {line}")?;
    }
    if total.records < wanted {
        super::consumer::warn_of_timeout(test.timeout, streams.out)?;
    }
    writeln!(streams.out, "{}", line(&dates, start, total))?;
    for (_, (id, reading)) in members.filter(|_| options.has("print-metrics")) {
        let rows = [
            ("records-consumed-total", reading.records as f64),
            ("bytes-consumed-total", reading.bytes as f64),
        ];
        super::print_metrics(&rows, "consumer-share-fetch-manager-metrics", id, streams.out)?;
    }
    Ok(0)
}

/// Creates the consumers, each with its client id.
fn consumers(options: &Options) -> Result<Vec<(String, ShareConsumer)>, EarlyExit> {
    let count = options.number::<i32>("threads")?.and_then(|count| usize::try_from(count).ok());
    let Some(count) = count.filter(|count| (1..=THREADS_MAX).contains(count)) else {
        return Err(Exception::argument(format!("--threads must be between 1 and {THREADS_MAX}.")).into());
    };
    let mut props: Props =
        given::file(options, ["command-config", "consumer.config"], Client::ShareConsumer)?;
    props.extend(given::configs(options.values("command-property"), Client::ShareConsumer)?);
    for (key, name) in [
        ("bootstrap.servers", "bootstrap-server"),
        ("group.id", "group"),
        ("receive.buffer.bytes", "socket-buffer-size"),
        ("fetch.max.bytes", "fetch-size"),
    ] {
        given::impose(&mut props, key, options.value(name).unwrap_or_default(), options, name);
    }
    let client_id = props.get("client.id").map_or("perf-share-consumer-client", String::as_str);
    let consumer = |number: usize| {
        let id = if count == 1 { client_id.to_owned() } else { format!("{client_id}-{number}") };
        let mut props = props.clone();
        props.insert("client.id".to_owned(), id.clone());
        Ok((id, ShareConsumer::new(props, options.value("topic").unwrap_or_default())?))
    };
    (1..=count).map(consumer).collect()
}

/// Amounts are totals up to `now`, and rates are those since `before`.
fn line(dates: &DateFormat, before: Reading, now: Reading) -> String {
    let elapsed_ms = now.at - before.at;
    let rate = |amount: f64| fixed(1000.0 * amount / elapsed_ms as f64, 4);
    format!(
        "{}, {}, {}, {}, {}, {}, {elapsed_ms}",
        dates.show(before.at),
        dates.show(now.at),
        fixed(mebibytes(now.bytes), 4),
        rate(mebibytes(now.bytes - before.bytes)),
        rate((now.records - before.records) as f64),
        now.records,
    )
}

impl Test {
    fn read(
        &self,
        consumer: &mut ShareConsumer,
        number: usize,
        intervals: &SyncSender<Interval>,
    ) -> Result<Reading, Exception> {
        const SLICE: Duration = Duration::from_millis(100);
        let mut now = Reading { at: calendar::now(), ..Reading::default() };
        let mut before = now;
        let mut silent_since = Instant::now();
        while self.total.load(Ordering::Relaxed) < self.wanted
            && silent_since.elapsed() <= self.timeout
            && !signals::is_stopped()
        {
            let delivery = consumer.poll(Instant::now() + SLICE)?;
            // Like Kafka's tool, this one counts deliveries, whatever becomes of their acknowledgements.
            consumer.completions();
            now.at = calendar::now();
            let Some(mut delivery) = delivery else { continue };
            silent_since = Instant::now();
            let records = now.records;
            delivery.for_each(|record| {
                now.count(record);
                Ok::<_, Exception>(Some(AcknowledgeType::Accept))
            })?;
            consumer.acknowledge(&mut delivery);
            self.total.fetch_add(now.records - records, Ordering::Relaxed);
            if now.at - before.at >= self.interval_ms {
                // The receiver is gone when standard output has closed.
                if intervals.send((number, before, now)).is_err() {
                    break;
                }
                before = now;
            }
        }
        Ok(now)
    }
}
