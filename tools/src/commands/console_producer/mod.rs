//! `kafka-console-producer.sh`: each line of standard input is a record.

mod lines;

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::client_config::Client;
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::files::Encoding;
use kafka_client::producer::{BatchResult, Producer, ProducerRecord};
use kafka_client::warning::warn;
use kafka_client::{signals, sockets};
use lines::{LineFormat, LineRecord};
use metadata::config::Props;
use protocol::records::Header;
use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "console-producer",
    script: "kafka-console-producer.sh",
    class: "ConsoleProducer",
    description: "Send each line of standard input as a record.",
    examples: &[
        "--bootstrap-server localhost:9092 --topic orders",
        "--bootstrap-server localhost:9092 --topic orders --reader-property parse.key=true \
         --reader-property key.separator=:",
    ],
    grammar: Grammar::Flat,
    options: OPTIONS,
    uncaught: Uncaught::Caught,
    runs_without_options: false,
    run,
};

/// Bounds a line, so that input without newlines cannot exhaust memory.
const LINE_MAX: usize = 256 << 20;

const LINE_READER: &str = "org.apache.kafka.tools.LineMessageReader";

static OPTIONS: &[Opt] = &[
    Opt::text(&["topic"], "name", "Required. Topic to write to."),
    BOOTSTRAP_SERVER,
    Opt::flag(
        &["sync"],
        "Wait for each acknowledgement before sending the next record, and exit on the first error.",
    ),
    Opt::text(
        &["compression-codec"],
        "codec",
        "Sets compression.type to none, gzip, snappy, lz4 or zstd. The bare option means gzip.",
    )
    .optional(),
    Opt::number(&["batch-size"], "Integer", "bytes", "Sets batch.size, the target size of a record batch.")
        .default("16384"),
    Opt::number(
        &["message-send-max-retries"],
        "Integer",
        "count",
        "Sets retries, how often a failed batch is resent.",
    )
    .default("3"),
    Opt::number(&["retry-backoff-ms"], "Long", "ms", "Sets retry.backoff.ms, the pause before a retry.")
        .default("100"),
    Opt::number(&["timeout"], "Long", "ms", "Sets linger.ms, how long a batch waits for more records.")
        .default("1000"),
    Opt::text(&["request-required-acks"], "acks", "Sets acks to 0, 1, or all (-1).").default("-1"),
    Opt::number(
        &["request-timeout-ms"],
        "Integer",
        "ms",
        "Sets request.timeout.ms, how long to wait for a response.",
    )
    .default("1500"),
    Opt::number(
        &["metadata-expiry-ms"],
        "Long",
        "ms",
        "Sets metadata.max.age.ms, the interval between metadata refreshes.",
    )
    .default("300000"),
    Opt::number(
        &["max-block-ms"],
        "Long",
        "ms",
        "Sets max.block.ms, how long a record waits for metadata or buffer space.",
    )
    .default("60000"),
    Opt::number(
        &["max-memory-bytes"],
        "Long",
        "bytes",
        "Sets buffer.memory, the limit on unacknowledged data.",
    )
    .default("33554432"),
    Opt::number(
        &["max-partition-memory-bytes"],
        "Integer",
        "bytes",
        "Deprecated name of --batch-size, which it overrides.",
    )
    .default("16384"),
    Opt::text(&["line-reader"], "class", "Input parser. Only the default is built in.").default(LINE_READER),
    Opt::number(
        &["socket-buffer-size"],
        "Integer",
        "bytes",
        "Sets send.buffer.bytes, the socket send buffer.",
    )
    .default("102400"),
    Opt::text(&["property"], "key=value", "Deprecated name of --reader-property.").repeated(),
    Opt::text(
        &["reader-property"],
        "key=value",
        "One setting for parsing lines. Repeatable.\n\
         With parse.key=true a line is the key, key.separator (a tab) and the value.\n\
         With parse.headers=true it starts with headers such as a:1,b:2 and headers.delimiter (a tab); \
         headers.separator and headers.key.separator replace the comma and the colon.\n\
         A field equal to null.marker is sent as null.\n\
         With ignore.error=true a line that lacks a separator is sent anyway.",
    )
    .repeated(),
    Opt::text(
        &["reader-config"],
        "file",
        "Properties file with settings for parsing lines, which --reader-property overrides.",
    ),
    Opt::text(&["producer-property"], "key=value", "Deprecated name of --command-property.").repeated(),
    Opt::text(
        &["command-property"],
        "key=value",
        "One client config, which overrides --command-config. Repeatable.",
    )
    .repeated(),
    Opt::text(&["producer.config"], "file", "Deprecated name of --command-config."),
    COMMAND_CONFIG,
];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["topic"])?;
    given::check_servers(options.value("bootstrap-server").unwrap_or_default())?;
    for (new, old) in [
        ("command-config", "producer.config"),
        ("command-property", "producer-property"),
        ("reader-property", "property"),
    ] {
        given::exclusive(options, new, old)?;
    }
    for (old, new, when) in [
        ("producer-property", "command-property", "a future version"),
        ("producer.config", "command-config", "a future version"),
        ("property", "reader-property", "a future version"),
        ("max-partition-memory-bytes", "batch-size", "Apache Kafka 5.0"),
    ] {
        if options.has(old) {
            writeln!(
                streams.out,
                "Warning: --{old} is deprecated and will be removed in {when}. Use --{new} instead."
            )?;
        }
    }
    let class = options.value("line-reader").unwrap_or(LINE_READER);
    if class != LINE_READER {
        return Err(Exception::new(ErrorKind::ClassNotFound, class).into());
    }
    let mut reader = given::settings(options, "reader-config")?;
    reader.extend(given::pairs(given::values(options, ["reader-property", "property"])));
    let format = LineFormat::new(&reader)?;
    let producer = Producer::without_transactions(producer_props(options)?)?;
    streams.out.flush()?;
    signals::watch();
    let mut session = Session {
        topic: options.value("topic").unwrap_or_default().to_owned(),
        format,
        producer,
        is_sync: options.has("sync"),
        has_prompt: io::stdin().is_terminal() && io::stdout().is_terminal(),
        line_number: 0,
        has_warned_of_encoding: false,
    };
    let done = session.read(streams);
    // Records that were read before a signal or an invalid line are still sent.
    session.producer.flush();
    session.report(streams);
    done?;
    Ok(0)
}

fn producer_props(options: &Options) -> Result<Props, EarlyExit> {
    let mut props = given::file(options, ["command-config", "producer.config"], Client::Producer)?;
    props.extend(given::configs(
        given::values(options, ["command-property", "producer-property"]),
        Client::Producer,
    )?);
    let codec = match options.value("compression-codec") {
        None if !options.has("compression-codec") => "none",
        None | Some("") => "gzip",
        Some(codec) => codec,
    };
    let servers = options.value("bootstrap-server").unwrap_or_default();
    props.insert("bootstrap.servers".to_owned(), servers.to_owned());
    given::impose(&mut props, "compression.type", codec, options, "compression-codec");
    props.entry("client.id".to_owned()).or_insert_with(|| "console-producer".to_owned());
    for (key, name) in [
        ("linger.ms", "timeout"),
        ("acks", "request-required-acks"),
        ("request.timeout.ms", "request-timeout-ms"),
        ("retries", "message-send-max-retries"),
        ("retry.backoff.ms", "retry-backoff-ms"),
        ("send.buffer.bytes", "socket-buffer-size"),
        ("buffer.memory", "max-memory-bytes"),
        ("batch.size", "batch-size"),
        ("batch.size", "max-partition-memory-bytes"),
        ("metadata.max.age.ms", "metadata-expiry-ms"),
        ("max.block.ms", "max-block-ms"),
    ] {
        given::merge(&mut props, key, options, name);
    }
    Ok(props)
}

/// The key and value sizes, for the error message of a failed record.
type Sizes = (Option<usize>, Option<usize>);

struct Session {
    topic: String,
    format: LineFormat,
    producer: Producer<Sizes>,
    is_sync: bool,
    has_prompt: bool,
    line_number: u64,
    has_warned_of_encoding: bool,
}

impl Session {
    fn read(&mut self, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        let mut line = Vec::new();
        let mut follows_return = false;
        self.prompt(streams)?;
        while !signals::is_stopped() {
            self.wait_for_input(streams)?;
            let input = match streams.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                input => input
                    .map_err(|why| Exception::new(ErrorKind::Kafka, format!("java.io.IOException: {why}")))?,
            };
            if input.is_empty() {
                if !line.is_empty() {
                    self.take(&line, streams)?;
                }
                return Ok(());
            }
            let input = input.to_vec();
            streams.input.consume(input.len());
            // A line ends with a line feed, a carriage return, or both.
            for byte in input {
                let is_end = matches!(byte, b'\n' | b'\r');
                if byte == b'\n' && std::mem::take(&mut follows_return) {
                    continue;
                }
                follows_return = byte == b'\r';
                if is_end {
                    self.take(&line, streams)?;
                    line.clear();
                    self.prompt(streams)?;
                } else if line.len() < LINE_MAX {
                    line.push(byte);
                } else {
                    let why = format!("A line is longer than {LINE_MAX} bytes.");
                    return Err(Exception::new(ErrorKind::Kafka, why).into());
                }
            }
        }
        Ok(())
    }

    fn prompt(&self, streams: &mut Streams<'_>) -> io::Result<()> {
        if self.has_prompt {
            streams.out.write_all(b">")?;
            streams.out.flush()?;
        }
        Ok(())
    }

    /// Drives the producer until standard input is readable.
    fn wait_for_input(&mut self, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        const STANDARD_INPUT: i32 = 0;
        const SLICE: Duration = Duration::from_millis(5);
        while !self.producer.is_idle()
            && !sockets::wait(&[STANDARD_INPUT.into()], SLICE)[0]
            && !signals::is_stopped()
        {
            self.producer.wait(Instant::now());
            self.report(streams);
        }
        Ok(())
    }

    fn take(&mut self, line: &[u8], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        self.line_number += 1;
        self.check_encoding(line);
        let LineRecord { key, value, headers } =
            self.format.parse(&String::from_utf8_lossy(line), self.line_number)?;
        let headers: Vec<Header<'_>> = headers
            .iter()
            .map(|(name, value)| Header { key: name.as_bytes(), value: value.as_deref().map(str::as_bytes) })
            .collect();
        let record = ProducerRecord {
            topic: &self.topic,
            key: key.as_deref().map(str::as_bytes),
            value: value.as_deref().map(str::as_bytes),
            headers: &headers,
            ..ProducerRecord::default()
        };
        let sizes = (key.as_ref().map(String::len), value.as_ref().map(String::len));
        if let Err(exception) = self.producer.send(&record, sizes) {
            if self.is_sync {
                return Err(exception.executed().into());
            }
            print_error(&self.topic, sizes, &exception, streams);
        }
        if self.is_sync {
            self.producer.flush();
            while let Some(delivered) = self.producer.delivered() {
                if let Some(exception) = delivered.failure {
                    return Err(exception.executed().into());
                }
            }
        }
        self.report(streams);
        Ok(())
    }

    /// Input is read as UTF-8, as in Kafka. The first line that seems to have another encoding gets a
    /// warning.
    fn check_encoding(&mut self, line: &[u8]) {
        let why = match (self.line_number, Encoding::of(line)) {
            _ if self.has_warned_of_encoding => return,
            (1, Encoding::MarkedUtf8) => "the byte order mark is sent as part of the first record".to_owned(),
            (1, Encoding::Wide { unit_bytes, .. }) => {
                format!("the input looks like UTF-{}, but is read as UTF-8", 8 * unit_bytes)
            }
            _ if str::from_utf8(line).is_err() => {
                "the input is not UTF-8; invalid bytes are sent as U+FFFD".to_owned()
            }
            _ => return,
        };
        self.has_warned_of_encoding = true;
        warn(&format!("standard input, line {}: {why}.", self.line_number));
    }

    /// Logs the records that have failed.
    fn report(&mut self, streams: &mut Streams<'_>) {
        while let Some(BatchResult { topic, marks, failure, .. }) = self.producer.delivered() {
            let Some(exception) = failure else { continue };
            marks.into_iter().for_each(|sizes| print_error(&topic, sizes, &exception, streams));
        }
    }
}

fn print_error(topic: &str, (key, value): Sizes, exception: &Exception, streams: &mut Streams<'_>) {
    let shown = |size: Option<usize>| size.map_or("null".to_owned(), |size| format!("{size} bytes"));
    let key = shown(key);
    let value = shown(value);
    let text =
        format!("Error when sending message to topic {topic} with key: {key}, value: {value} with error:");
    streams.log("ERROR", "ErrorLoggingCallback", &text);
    let _ = streams.err.write_all(exception.trace().as_bytes());
}
