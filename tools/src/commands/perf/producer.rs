//! `kafka-producer-perf-test.sh`: produces at a target or unlimited rate, and reports throughput and latency.

use super::stats::Stats;
use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::client_config::Client;
use kafka_client::failure::Exception;
use kafka_client::producer::{Producer, ProducerRecord};
use kafka_client::{calendar, signals};
use metadata::config::Props;
use protocol::{Rng, Uuid};
use regex::Regex;
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "producer-perf-test",
    script: "kafka-producer-perf-test.sh",
    class: "ProducerPerformance",
    description: "Measure producer throughput and latency.\n\
                  Records are sent in transactions when --transactional-id, --transaction-duration-ms or \
                  the config transactional.id is set.",
    examples: &["--bootstrap-server localhost:9092 --topic orders --num-records 1000000 --record-size 100 \
         --throughput -1"],
    grammar: Grammar::Nested(&[]),
    options: OPTIONS,
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

static OPTIONS: &[Opt] = &[
    Opt::text(
        &["bootstrap-server"],
        "BOOTSTRAP-SERVER",
        "Brokers to connect to. Overrides bootstrap.servers.",
    ),
    Opt::text(&["topic"], "TOPIC", "Topic to write to.").required(),
    Opt::number(&["num-records"], "Long", "NUM-RECORDS", "Stop after this many records.").required(),
    Opt::text(&["payload-delimiter"], "PAYLOAD-DELIMITER", "What separates the values in --payload-file.")
        .default("\\n"),
    Opt::number(
        &["throughput"],
        "Double",
        "THROUGHPUT",
        "Target rate in records per second, or -1 for no limit.",
    )
    .required(),
    Opt::several(&["producer-props"], "PROP-NAME=PROP-VALUE", "Deprecated name of --command-property."),
    Opt::several(
        &["command-property"],
        "PROP-NAME=PROP-VALUE",
        "Client configs, which override --command-config.",
    ),
    Opt::text(&["producer.config"], "CONFIG-FILE", "Deprecated name of --command-config."),
    Opt::text(&["command-config"], "CONFIG-FILE", "Properties file with client configs."),
    Opt::flag(&["print-metrics"], "Print producer metrics after the result."),
    Opt::text(
        &["transactional-id"],
        "TRANSACTIONAL-ID",
        "Sets transactional.id. With only --transaction-duration-ms a random id is used.",
    ),
    Opt::number(
        &["transaction-duration-ms"],
        "Long",
        "TRANSACTION-DURATION",
        "Commit each transaction after this many milliseconds; 3000 if only an id is given.",
    ),
    Opt::number(
        &["warmup-records"],
        "Long",
        "WARMUP-RECORDS",
        "Print a second summary that leaves out this many initial records.",
    )
    .default("0"),
    Opt::number(&["reporting-interval"], "Long", "INTERVAL-MS", "Milliseconds between progress lines.")
        .default("5000"),
    Opt::number(
        &["record-key-range"],
        "Integer",
        "KEY-RANGE",
        "How many distinct keys to use, numbered from 0.",
    ),
    Opt::text(
        &["key-distribution"],
        "KEY-DISTRIBUTION",
        "`none` sends null keys, `range` cycles through --record-key-range and `random` draws from it.",
    )
    .default("none"),
    Opt::number(
        &["random-seed"],
        "Long",
        "RANDOM-SEED",
        "Runs with the same seed send the same keys and values.",
    )
    .default("0"),
    Opt::number(&["record-size"], "Integer", "RECORD-SIZE", "Send random values of this many bytes.")
        .one_of('P'),
    Opt::text(&["payload-file"], "PAYLOAD-FILE", "Send values drawn at random from this text file.")
        .one_of('P'),
    Opt::flag(&["payload-monotonic"], "Send the sequence number of each record as its value.").one_of('P'),
];

/// The source of record values.
enum Payload {
    /// Random capital letters, different in each record.
    Letters(Vec<u8>),
    /// A random entry of `--payload-file`.
    Lines(Vec<Vec<u8>>),
    /// The record's number.
    Number,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Keys {
    None,
    Range(u64),
    Random(u64),
}

struct Plan {
    topic: String,
    count: u64,
    warmup: u64,
    payload: Payload,
    keys: Keys,
    rng: Rng,
    /// Records per second. `None` is unlimited.
    throughput: Option<f64>,
    interval_ms: i64,
    props: Props,
    transaction_ms: Option<i64>,
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let mut plan = plan(options, streams)?;
    let mut producer = Producer::new(std::mem::take(&mut plan.props))?;
    streams.out.flush()?;
    signals::watch();
    let mut test = Test {
        stats: Stats::new(plan.count, plan.interval_ms, false, calendar::now()),
        steady: None,
        is_transactional: plan.transaction_ms.is_some(),
    };
    if let Err(exit) = test.drive(&mut producer, &mut plan, streams) {
        producer.abort();
        test.take(&mut producer, streams)?;
        return Err(exit);
    }
    let now = calendar::now();
    test.stats.print_total(now, streams.out)?;
    if let Some(steady) = &mut test.steady {
        steady.print_total(now, streams.out)?;
    }
    if options.has("print-metrics") {
        let counts = producer.counts();
        let rows = [
            ("record-send-total", counts.records as f64),
            ("record-error-total", counts.errors as f64),
            ("record-retry-total", counts.retries as f64),
            ("request-total", counts.requests as f64),
            ("records-per-request-avg", counts.records as f64 / counts.requests as f64),
            ("record-size-avg", counts.bytes as f64 / counts.records as f64),
            ("batch-size-avg", counts.bytes as f64 / counts.batches as f64),
        ];
        super::print_metrics(&rows, "producer-metrics", &producer.config().client_id, streams.out)?;
    }
    Ok(0)
}

fn plan(options: &Options, streams: &mut Streams<'_>) -> Result<Plan, EarlyExit> {
    let count = options.number::<i64>("num-records")?.unwrap_or_default();
    let warmup = options.number::<i64>("warmup-records")?.unwrap_or_default().max(0);
    let size = options.number::<i32>("record-size")?;
    let transaction_ms = options.number::<i64>("transaction-duration-ms")?;
    let interval_ms = options.number::<i64>("reporting-interval")?.unwrap_or_default();
    let range = options.number::<i32>("record-key-range")?;
    let distribution = options.value("key-distribution").unwrap_or_default();
    if !matches!(distribution, "none" | "range" | "random") {
        let why = format!("invalid choice: '{distribution}' (choose from {{none,range,random}})");
        return Err(options.wrong(&format!("argument --key-distribution: {why}")));
    }
    let has_servers =
        ["bootstrap-server", "command-property", "producer-props", "producer.config", "command-config"]
            .iter()
            .any(|name| options.has(name));
    let checks = [
        (count <= 0, "--num-records should be greater than zero."),
        (
            warmup >= count,
            "The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.",
        ),
        (size.is_some_and(|size| size <= 0), "--record-size should be greater than zero."),
        (
            !has_servers,
            "At least one of --bootstrap-server, --command-property, --producer-props, --producer.config or --command-config must \
             be specified.",
        ),
        (
            options.has("command-property") && options.has("producer-props"),
            "--command-property and --producer-props cannot be specified together.",
        ),
        (
            options.has("command-config") && options.has("producer.config"),
            "--command-config and --producer.config cannot be specified together.",
        ),
        (transaction_ms.is_some_and(|ms| ms <= 0), "--transaction-duration-ms should be greater than zero."),
        (interval_ms <= 0, "--reporting-interval should be greater than zero."),
        (range.is_some_and(|range| range <= 0), "--record-key-range should be greater than zero."),
        (
            distribution != "none" && range.is_none(),
            "--record-key-range is required when --key-distribution is 'range' or 'random'.",
        ),
        (
            distribution == "none" && range.is_some(),
            "--key-distribution must be 'range' or 'random' when --record-key-range is specified.",
        ),
    ];
    if let Some((_, why)) = checks.iter().find(|(is_wrong, _)| *is_wrong) {
        return Err(options.wrong(why));
    }
    let range = u64::try_from(range.unwrap_or_default()).unwrap_or_default();
    let keys = match distribution {
        "range" => Keys::Range(range),
        "random" => Keys::Random(range),
        _ => Keys::None,
    };
    for (old, new) in [("producer-props", "command-property"), ("producer.config", "command-config")] {
        if options.has(old) {
            writeln!(
                streams.out,
                "Option --{old} has been deprecated and will be removed in a future version. Use --{new} instead."
            )?;
        }
    }
    let payload = match (size, options.value("payload-file")) {
        (Some(size), _) => Payload::Letters(vec![b'A'; size as usize]),
        (None, Some(file)) => Payload::Lines(lines(file, options, streams)?),
        (None, None) => Payload::Number,
    };
    let seed = options.number::<i64>("random-seed")?.unwrap_or_default();
    let (props, transaction_ms) = producer_props(options, transaction_ms)?;
    Ok(Plan {
        topic: options.value("topic").unwrap_or_default().to_owned(),
        count: count as u64,
        warmup: warmup as u64,
        payload,
        keys,
        rng: Rng::new(seed as u64),
        throughput: options.number::<f64>("throughput")?.filter(|&rate| rate >= 0.0),
        interval_ms,
        props,
        transaction_ms,
    })
}

/// The producer configs, and the transaction duration if transactions are enabled.
fn producer_props(options: &Options, transaction_ms: Option<i64>) -> Result<(Props, Option<i64>), EarlyExit> {
    const DURATION_MS: i64 = 3000;
    const TRANSACTIONAL_ID: &str = "transactional.id";
    let file = crate::cli::given::file(options, ["command-config", "producer.config"], Client::Producer)?;
    let mut props = file;
    for text in crate::cli::given::values(options, ["command-property", "producer-props"]) {
        let pair = text.split_once('=').filter(|(_, value)| !value.is_empty() && !value.contains('='));
        let (key, value) = pair.ok_or_else(|| Exception::argument(format!("Invalid property: {text}")))?;
        props.extend(kafka_client::client_config::checked(
            [(key.to_owned(), value.to_owned())].into(),
            &[Client::Producer],
        )?);
    }
    if let Some(servers) = options.value("bootstrap-server") {
        props.insert("bootstrap.servers".to_owned(), servers.to_owned());
    }
    props.entry("client.id".to_owned()).or_insert_with(|| "perf-producer-client".to_owned());
    let id =
        options.value("transactional-id").map(str::to_owned).or_else(|| props.get(TRANSACTIONAL_ID).cloned());
    if id.is_none() && transaction_ms.is_none() {
        return Ok((props, None));
    }
    let id = id.unwrap_or_else(|| {
        let seed = calendar::now() as u64 ^ u64::from(std::process::id()) << 40;
        format!("performance-producer-{}", Uuid::random(&mut Rng::new(seed)))
    });
    props.insert(TRANSACTIONAL_ID.to_owned(), id);
    Ok((props, Some(transaction_ms.unwrap_or(DURATION_MS))))
}

/// The payloads of a file.
fn lines(name: &str, options: &Options, streams: &mut Streams<'_>) -> Result<Vec<Vec<u8>>, EarlyExit> {
    let path = std::path::absolute(name).unwrap_or_else(|_| name.into());
    writeln!(streams.out, "Reading payloads from: {}", path.display())?;
    if !std::fs::metadata(name).is_ok_and(|about| about.len() > 0) {
        return Err(Exception::argument("File does not exist or empty file provided.").into());
    }
    let text = kafka_client::files::text(name)?;
    // Kafka takes the delimiter as a regular expression.
    let delimiter = options.value("payload-delimiter").unwrap_or_default();
    let expression = Regex::new(delimiter).ok().filter(|expression| !expression.is_match(""));
    let pieces: Vec<&str> = match (delimiter, expression) {
        ("\\n" | "", _) => text.split('\n').collect(),
        (_, Some(expression)) => expression.split(&text).collect(),
        (_, None) => text.split(delimiter).collect(),
    };
    let mut found: Vec<Vec<u8>> = pieces.into_iter().map(|piece| piece.as_bytes().to_vec()).collect();
    found.pop_if(|last| last.is_empty());
    if found.is_empty() {
        return Err(Exception::argument(format!("{name} has no payloads")).into());
    }
    writeln!(streams.out, "Number of records read: {}", found.len())?;
    Ok(found)
}

/// A record's send time and value size, returned with its result.
#[derive(Clone, Copy)]
struct Mark {
    sent: i64,
    size: u32,
    /// Whether the warm-up was over.
    is_steady: bool,
}

struct Test {
    stats: Stats,
    /// The statistics of the records after the warm-up.
    steady: Option<Stats>,
    is_transactional: bool,
}

impl Test {
    fn drive(
        &mut self,
        producer: &mut Producer<Mark>,
        plan: &mut Plan,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        if self.is_transactional {
            producer.init_transactions()?;
        }
        if plan.warmup > 0 {
            writeln!(
                streams.out,
                "Warmup first {} records. Steady state results will print after the complete test summary.",
                plan.warmup
            )?;
        }
        let started = Instant::now();
        let mut transaction_began = None;
        for number in 0..plan.count {
            if signals::is_stopped() {
                break;
            }
            if plan.warmup > 0 && number == plan.warmup {
                let rest = plan.count - plan.warmup;
                self.steady = Some(Stats::new(rest, plan.interval_ms, true, calendar::now()));
                self.stats.is_silent = true;
            }
            let sent = calendar::now();
            let began = *transaction_began.get_or_insert(sent);
            self.send(producer, plan, number, sent, streams)?;
            if plan.transaction_ms.is_some_and(|ms| ms <= sent - began) {
                producer.commit()?;
                transaction_began = None;
            }
            if let Some(rate) = plan.throughput {
                self.throttle(producer, started, number, rate, streams)?;
            }
            self.take(producer, streams)?;
        }
        if self.is_transactional {
            producer.commit()?;
        }
        producer.flush();
        self.take(producer, streams)
    }

    fn send(
        &mut self,
        producer: &mut Producer<Mark>,
        plan: &mut Plan,
        number: u64,
        sent: i64,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        let key = match plan.keys {
            Keys::None => None,
            Keys::Range(range) => Some(number % range),
            Keys::Random(range) => Some(plan.rng.below(range)),
        };
        let key = key.map(|key| key.to_string());
        let shown;
        let value = match &mut plan.payload {
            Payload::Letters(letters) => {
                fill(letters, &mut plan.rng);
                letters.as_slice()
            }
            Payload::Lines(lines) => &lines[plan.rng.below(lines.len() as u64) as usize],
            Payload::Number => {
                shown = number.to_string();
                shown.as_bytes()
            }
        };
        let record = ProducerRecord {
            topic: &plan.topic,
            timestamp: Some(sent),
            key: key.as_deref().map(str::as_bytes),
            value: Some(value),
            ..ProducerRecord::default()
        };
        let mark = Mark { sent, size: value.len() as u32, is_steady: self.steady.is_some() };
        match producer.send(&record, mark) {
            Err(exception) if exception.is_record_error() => {
                let _ = streams.err.write_all(exception.trace().as_bytes());
                Ok(())
            }
            other => Ok(other?),
        }
    }

    /// Waits until the next record is due.
    fn throttle(
        &mut self,
        producer: &mut Producer<Mark>,
        started: Instant,
        number: u64,
        rate: f64,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        // A throughput of 0 blocks until a signal arrives.
        const FOREVER: Duration = Duration::from_hours(8760);
        let wait =
            if rate > 0.0 { Duration::try_from_secs_f64((number + 1) as f64 / rate).ok() } else { None };
        let next = started + wait.unwrap_or(FOREVER).min(FOREVER);
        while Instant::now() < next && !signals::is_stopped() {
            producer.wait(next.min(Instant::now() + Duration::from_millis(200)));
            self.take(producer, streams)?;
        }
        Ok(())
    }

    fn take(&mut self, producer: &mut Producer<Mark>, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        while let Some(delivered) = producer.delivered() {
            if let Some(exception) = delivered.failure {
                // Kafka's tool prints one trace per record too.
                for _ in &delivered.marks {
                    let _ = streams.err.write_all(exception.trace().as_bytes());
                }
                continue;
            }
            let now = calendar::now();
            for mark in delivered.marks {
                let latency = u32::try_from(now - mark.sent).unwrap_or_default();
                self.stats.record(latency, u64::from(mark.size), now, streams.out)?;
                if let Some(steady) = self.steady.as_mut().filter(|_| mark.is_steady) {
                    steady.record(latency, u64::from(mark.size), now, streams.out)?;
                }
            }
        }
        Ok(())
    }
}

/// Fills the buffer with random capital letters.
fn fill(letters: &mut [u8], rng: &mut Rng) {
    for eight in letters.chunks_mut(8) {
        let random = rng.next_u64().to_ne_bytes();
        for (letter, byte) in eight.iter_mut().zip(random) {
            *letter = b'A' + ((u16::from(byte) * 26) >> 8) as u8;
        }
    }
}
