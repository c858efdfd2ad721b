//! `kafka-verifiable-producer.sh`: produces increasing numbers, and reports the result of each send.

use super::{event, text};
use crate::cli::numbers::double;
use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use decode::internal::json::quoted;
use kafka_client::client_config::Client;
use kafka_client::failure::Exception;
use kafka_client::producer::{Producer, ProducerRecord};
use kafka_client::{calendar, signals};
use metadata::config::Props;
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "verifiable-producer",
    script: "kafka-verifiable-producer.sh",
    class: "VerifiableProducer",
    description: "Produce a sequence of numbers and print the outcome of each as a line of JSON.\n\
                  Meant for system tests, together with verifiable-consumer.",
    examples: &["--bootstrap-server localhost:9092 --topic orders --max-messages 1000"],
    grammar: Grammar::Nested(&[]),
    options: OPTIONS,
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

static OPTIONS: &[Opt] = &[
    Opt::text(&["topic"], "TOPIC", "Topic to write to.").required(),
    Opt::number(
        &["max-messages"],
        "Integer",
        "MAX-MESSAGES",
        "Exit after this many records. With -1, run until stopped.",
    )
    .default("-1"),
    Opt::number(
        &["throughput"],
        "Integer",
        "THROUGHPUT",
        "Target rate in records per second, or -1 for no limit.",
    )
    .default("-1"),
    Opt::number(&["acks"], "Integer", "ACKS", "Sets acks to 0, 1 or -1 (all).").default("-1"),
    Opt::text(&["producer.config"], "CONFIG-FILE", "Deprecated name of --command-config."),
    Opt::number(
        &["message-create-time"],
        "Long",
        "CREATE-TIME",
        "Timestamp of the first record, in epoch milliseconds. With -1, records carry the current time.",
    )
    .default("-1"),
    Opt::number(&["value-prefix"], "Integer", "VALUE-PREFIX", "Send values of the form PREFIX.NUMBER."),
    Opt::number(
        &["repeating-keys"],
        "Integer",
        "REPEATING-KEYS",
        "Cycle through this many keys, numbered from 0.",
    ),
    Opt::text(
        &["command-config"],
        "CONFIG-FILE",
        "Properties file with client configs. It overrides the options.",
    ),
    Opt::text(&["bootstrap-server"], "HOST1:PORT1[,HOST2:PORT2[...]]", "Brokers to connect to.").one_of('C'),
];

/// The key and value, kept for the record's result event.
struct Mark {
    key: Option<String>,
    value: String,
}

struct Session {
    topic: String,
    producer: Producer<Mark>,
    sent: u64,
    acked: u64,
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    if options.has("producer.config") && options.has("command-config") {
        return Err(options.wrong("Options --producer.config and --command-config are mutually exclusive."));
    }
    if options.has("producer.config") {
        writeln!(
            streams.out,
            "Option --producer.config has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    let number = |name: &str| options.number::<i64>(name);
    let count = number("max-messages")?.and_then(|count| u64::try_from(count).ok());
    let throughput = number("throughput")?.unwrap_or(-1);
    let prefix = number("value-prefix")?;
    let keys = number("repeating-keys")?.and_then(|count| u64::try_from(count).ok());
    let mut create_time = number("message-create-time")?.filter(|&time| time != -1);
    let producer = Producer::without_transactions(producer_props(options)?)?;
    let topic = options.value("topic").unwrap_or_default().to_owned();
    let mut session = Session { topic, producer, sent: 0, acked: 0 };

    signals::watch();
    event("startup_complete", "", streams.out)?;
    let started = Instant::now();
    let started_ms = calendar::now();
    while count.is_none_or(|count| session.sent < count) && !signals::is_stopped() {
        let number = session.sent;
        let key = keys.map(|keys| (number % keys.max(1)).to_string());
        let value = prefix.map_or(number.to_string(), |prefix| format!("{prefix}.{number}"));
        session.send(key, value, create_time, streams)?;
        // As in Kafka's tool, each timestamp advances by the time since the start.
        create_time = create_time.map(|time| time + calendar::now() - started_ms);
        if throughput >= 0 {
            session.throttle(started, throughput, streams)?;
        }
        session.report(streams)?;
    }
    session.producer.flush();
    session.report(streams)?;
    event("shutdown_complete", "", streams.out)?;
    let elapsed_ms = (calendar::now() - started_ms) as f64;
    let reached = 1000.0 * (session.acked as f64 / elapsed_ms);
    let shown = double(reached);
    let rest = format!(
        ",\"sent\":{},\"acked\":{},\"target_throughput\":{throughput},\"avg_throughput\":{}",
        session.sent,
        session.acked,
        if reached.is_finite() { shown } else { quoted(&shown) }
    );
    event("tool_data", &rest, streams.out)?;
    Ok(0)
}

fn producer_props(options: &Options) -> Result<Props, EarlyExit> {
    let mut props = Props::new();
    for (key, value) in [
        ("bootstrap.servers", options.value("bootstrap-server")),
        ("acks", options.value("acks")),
        // A failed send is reported, not retried.
        ("retries", Some("0")),
    ] {
        props.insert(key.to_owned(), value.unwrap_or_default().to_owned());
    }
    let file = given::file(options, ["command-config", "producer.config"], Client::Producer);
    props.extend(file.map_err(|why| options.wrong(why.message()))?);
    Ok(props)
}

impl Session {
    fn send(
        &mut self,
        key: Option<String>,
        value: String,
        timestamp: Option<i64>,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        self.sent += 1;
        let record = ProducerRecord {
            topic: &self.topic,
            timestamp,
            key: key.as_deref().map(str::as_bytes),
            value: Some(value.as_bytes()),
            ..ProducerRecord::default()
        };
        let mark = Mark { key: key.clone(), value: value.clone() };
        if let Err(exception) = self.producer.send(&record, mark) {
            self.failed(&Mark { key, value }, &exception, streams)?;
        }
        Ok(())
    }

    fn failed(&self, mark: &Mark, exception: &Exception, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        let rest = format!(
            ",\"key\":{},\"value\":{},\"topic\":{},\"exception\":{},\"message\":{}",
            text(mark.key.as_deref()),
            quoted(&mark.value),
            quoted(&self.topic),
            quoted(&format!("class {}", exception.kind.java_class())),
            text(exception.message.as_deref()),
        );
        Ok(event("producer_send_error", &rest, streams.out)?)
    }

    /// Waits until the next record is due.
    fn throttle(
        &mut self,
        started: Instant,
        throughput: i64,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        // A throughput of 0 blocks until a signal arrives.
        const FOREVER: Duration = Duration::from_hours(8760);
        let wait = if throughput == 0 {
            FOREVER
        } else {
            Duration::from_secs_f64(self.sent as f64 / throughput as f64).min(FOREVER)
        };
        while started.elapsed() < wait && !signals::is_stopped() {
            self.producer.wait((started + wait).min(Instant::now() + Duration::from_millis(200)));
            self.report(streams)?;
        }
        Ok(())
    }

    fn report(&mut self, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        while let Some(delivered) = self.producer.delivered() {
            for (place, mark) in delivered.marks.iter().enumerate() {
                if let Some(exception) = &delivered.failure {
                    self.failed(mark, exception, streams)?;
                    continue;
                }
                self.acked += 1;
                let offset =
                    if delivered.base_offset < 0 { -1 } else { delivered.base_offset + place as i64 };
                let rest = format!(
                    ",\"key\":{},\"value\":{},\"offset\":{offset},\"topic\":{},\"partition\":{}",
                    text(mark.key.as_deref()),
                    quoted(&mark.value),
                    quoted(&delivered.topic),
                    delivered.partition,
                );
                event("producer_send_success", &rest, streams.out)?;
            }
        }
        Ok(())
    }
}
