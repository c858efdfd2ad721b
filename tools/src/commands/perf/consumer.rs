//! `kafka-consumer-perf-test.sh`: consumes a number of records and reports the throughput.

use super::dates::DateFormat;
use crate::cli::numbers::fixed;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, COMMAND_PROPERTY, Opt, Options};
use crate::cli::progress::Progress;
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::client_config::Client;
use kafka_client::consumer::{CLOSE_TIMEOUT, Consumer, ConsumerRecord, Event, Subscription};
use kafka_client::failure::Exception;
use kafka_client::{calendar, pattern, signals};
use metadata::config::Props;
use protocol::Rng;
use std::io::{self, Write};
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "consumer-perf-test",
    script: "kafka-consumer-perf-test.sh",
    class: "ConsumerPerformance",
    description: "Measure consumer throughput.\n\
                  Give either --topic or --include.",
    examples: &["--bootstrap-server localhost:9092 --topic orders --num-records 1000000"],
    grammar: Grammar::Flat,
    options: OPTIONS,
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

static OPTIONS: &[Opt] = &[
    BOOTSTRAP_SERVER,
    Opt::text(&["topic"], "name", "Subscribe to this topic."),
    Opt::text(&["include"], "regex", "Subscribe to every topic whose whole name matches."),
    Opt::text(&["group"], "id", "Join this group instead of one with a random id."),
    Opt::number(&["fetch-size"], "Integer", "bytes", "Sets max.partition.fetch.bytes.").default("1048576"),
    COMMAND_PROPERTY,
    Opt::flag(&["from-latest"], "Start at the log end offset in partitions without a committed offset."),
    Opt::number(&["socket-buffer-size"], "Integer", "bytes", "Sets receive.buffer.bytes.").default("2097152"),
    Opt::text(&["consumer.config"], "file", "Deprecated name of --command-config."),
    COMMAND_CONFIG,
    Opt::flag(&["print-metrics"], "Print consumer metrics after the result."),
    Opt::flag(&["show-detailed-stats"], "Print one line per --reporting-interval instead of a total."),
    Opt::number(&["timeout"], "Long", "ms", "Give up when no record has arrived for this long.")
        .optional()
        .default("10000"),
    Opt::number(&["messages"], "Long", "count", "Deprecated name of --num-records."),
    Opt::number(&["num-records"], "Long", "count", "Required. Stop after this many records."),
    Opt::number(&["reporting-interval"], "Long", "ms", "Time between lines of --show-detailed-stats.")
        .default("5000"),
    Opt::text(&["date-format"], "pattern", "Java date pattern for the time columns.")
        .default("yyyy-MM-dd HH:mm:ss:SSS"),
    Opt::flag(&["hide-header"], "Omit the line of column names."),
];

/// The totals consumed at a point in time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    pub at: i64,
    pub records: u64,
    pub bytes: u64,
}

impl Reading {
    pub(super) fn count(&mut self, record: &ConsumerRecord<'_>) {
        self.records += 1;
        self.bytes += (record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)) as u64;
    }
}

struct Test {
    wanted: u64,
    timeout: Duration,
    interval_ms: i64,
    dates: DateFormat,
    is_detailed: bool,
    now: Reading,
    /// The totals at the last report.
    before: Reading,
    /// When the current rebalance began.
    joining_since: i64,
    has_partitions: bool,
    join_ms: i64,
    join_ms_of_interval: i64,
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server"])?;
    options.one_of(&["topic", "include"])?;
    let (wanted, interval_ms) = wanted_count(options, streams)?;
    let timeout = options.number::<i64>("timeout")?.and_then(|ms| u64::try_from(ms).ok()).unwrap_or_default();
    let dates = DateFormat::new(options.value("date-format").unwrap_or_default())?;
    let is_detailed = options.has("show-detailed-stats");
    let topics = match options.value("include") {
        Some(expression) => Subscription::Matching(pattern::FullMatch::new(expression)?),
        None => Subscription::Topics(vec![options.value("topic").unwrap_or_default().to_owned()]),
    };
    if !options.has("hide-header") {
        let begin = if is_detailed { "time, threadId" } else { "start.time, end.time" };
        writeln!(
            streams.out,
            "{begin}, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, \
             fetch.MB.sec, fetch.nMsg.sec"
        )?;
        streams.out.flush()?;
    }
    signals::watch();
    let mut consumer = Consumer::new(consumer_props(options)?, topics)?;
    let started = calendar::now();
    let start = Reading { at: started, ..Reading::default() };
    let mut test = Test {
        wanted,
        timeout: Duration::from_millis(timeout),
        interval_ms,
        dates,
        is_detailed,
        now: start,
        before: start,
        joining_since: started,
        has_partitions: false,
        join_ms: 0,
        join_ms_of_interval: 0,
    };
    test.read(&mut consumer, streams)?;
    let ended = calendar::now();
    let client_id = consumer.config().client_id.clone();
    consumer.close(CLOSE_TIMEOUT);
    if !is_detailed {
        test.print_total(started, ended, streams.out)?;
    }
    if options.has("print-metrics") {
        let rows = [
            ("records-consumed-total", test.now.records as f64),
            ("bytes-consumed-total", test.now.bytes as f64),
        ];
        super::print_metrics(&rows, "consumer-fetch-manager-metrics", &client_id, streams.out)?;
    }
    Ok(0)
}

/// Checks the options that both consumer tests have. Returns the number of records to read, and the reporting
/// interval.
pub(super) fn wanted_count(options: &Options, streams: &mut Streams<'_>) -> Result<(u64, i64), EarlyExit> {
    options.one_of(&["messages", "num-records"])?;
    options.exclude("consumer.config", &["command-config"])?;
    for (old, new) in [("messages", "num-records"), ("consumer.config", "command-config")] {
        if options.has(old) {
            writeln!(streams.out, "Warning: --{old} is deprecated. Use --{new} instead.")?;
        }
    }
    let interval_ms = options.number::<i64>("reporting-interval")?.unwrap_or_default();
    if interval_ms <= 0 {
        return Err(Exception::argument("Reporting interval must be greater than 0.").into());
    }
    let count = if options.has("num-records") { "num-records" } else { "messages" };
    let wanted =
        options.number::<i64>(count)?.and_then(|count| u64::try_from(count).ok()).unwrap_or_default();
    Ok((wanted, interval_ms))
}

pub(super) fn warn_of_timeout(timeout: Duration, out: &mut dyn Write) -> io::Result<()> {
    writeln!(
        out,
        "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. You can use the \
         --timeout option to increase the timeout.",
        timeout.as_millis()
    )
}

fn consumer_props(options: &Options) -> Result<Props, EarlyExit> {
    let mut props = given::file(options, ["command-config", "consumer.config"], Client::Consumer)?;
    props.extend(given::configs(options.values("command-property"), Client::Consumer)?);
    let group = options.value("group").map_or_else(
        || {
            let seed = calendar::now() as u64 ^ u64::from(std::process::id()) << 40;
            format!("perf-consumer-{}", Rng::new(seed).below(100_000))
        },
        str::to_owned,
    );
    let reset = if options.has("from-latest") { "latest" } else { "earliest" };
    for (key, name, value) in [
        ("bootstrap.servers", "bootstrap-server", None),
        ("group.id", "group", Some(group.as_str())),
        ("receive.buffer.bytes", "socket-buffer-size", None),
        ("max.partition.fetch.bytes", "fetch-size", None),
        ("auto.offset.reset", "from-latest", Some(reset)),
    ] {
        given::impose(&mut props, key, value.or(options.value(name)).unwrap_or_default(), options, name);
    }
    props.entry("client.id".to_owned()).or_insert_with(|| "perf-consumer-client".to_owned());
    Ok(props)
}

pub(super) fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / (1024.0 * 1024.0)
}

impl Test {
    fn read(&mut self, consumer: &mut Consumer, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        const SLICE: Duration = Duration::from_millis(100);
        let mut silent_since = Instant::now();
        let begin = if self.is_detailed { Progress::beside_output } else { Progress::new };
        let mut progress = begin("records", self.wanted);
        while self.now.records < self.wanted
            && silent_since.elapsed() <= self.timeout
            && !signals::is_stopped()
        {
            progress.reach(self.now.records);
            let fetched = consumer.poll(Instant::now() + SLICE)?;
            self.now.at = calendar::now();
            while let Some(event) = consumer.event() {
                self.on_rebalance(&event);
            }
            let Some(mut fetched) = fetched else { continue };
            silent_since = Instant::now();
            // As in Kafka's tool, every fetched record counts, even beyond `--num-records`.
            while let Some(record) = fetched.next_record()? {
                self.now.count(&record);
            }
            consumer.consumed(&fetched.topic, fetched.partition, fetched.position());
            if self.now.at - self.before.at >= self.interval_ms {
                if self.is_detailed {
                    self.print_interval(streams.out)?;
                }
                self.before = self.now;
                self.join_ms_of_interval = 0;
            }
        }
        drop(progress);
        if self.now.records < self.wanted {
            warn_of_timeout(self.timeout, streams.out)?;
        }
        Ok(())
    }

    fn on_rebalance(&mut self, event: &Event) {
        match event {
            Event::Revoked(_) => (self.has_partitions, self.joining_since) = (false, self.now.at),
            Event::Assigned(_) => {
                if !std::mem::replace(&mut self.has_partitions, true) {
                    let took = self.now.at - self.joining_since;
                    self.join_ms += took;
                    self.join_ms_of_interval += took;
                }
            }
        }
    }

    fn print_interval(&self, out: &mut dyn Write) -> io::Result<()> {
        let now = &self.now;
        let before = &self.before;
        let elapsed = now.at - before.at;
        let records = now.records - before.records;
        let size = mebibytes(now.bytes - before.bytes);
        let a_second = |amount: f64, ms: i64| if ms <= 0 { 0.0 } else { 1000.0 * amount / ms as f64 };
        let fetching = elapsed - self.join_ms_of_interval;
        writeln!(
            out,
            "{}, 0, {}, {}, {}, {}, {}, {fetching}, {}, {}",
            self.dates.show(now.at),
            fixed(mebibytes(now.bytes), 4),
            fixed(a_second(size, elapsed), 4),
            now.records,
            fixed(a_second(records as f64, elapsed), 4),
            self.join_ms_of_interval,
            fixed(a_second(size, fetching), 4),
            fixed(a_second(records as f64, fetching), 4),
        )?;
        out.flush()
    }

    fn print_total(&self, started: i64, ended: i64, out: &mut dyn Write) -> io::Result<()> {
        let seconds = (ended - started) as f64 / 1000.0;
        let fetching = ended - started - self.join_ms;
        let size = mebibytes(self.now.bytes);
        writeln!(
            out,
            "{}, {}, {}, {}, {}, {}, {}, {fetching}, {}, {}",
            self.dates.show(started),
            self.dates.show(ended),
            fixed(size, 4),
            fixed(size / seconds, 4),
            self.now.records,
            fixed(self.now.records as f64 / seconds, 4),
            self.join_ms,
            fixed(size / (fetching as f64 / 1000.0), 4),
            fixed(self.now.records as f64 / (fetching as f64 / 1000.0), 4),
        )
    }
}
