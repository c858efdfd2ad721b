//! `kafka-console-consumer.sh`: prints records until `--max-messages`, `--timeout-ms` or a signal.

mod confluent;
mod formatter;
pub mod share;

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, COMMAND_PROPERTY, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::commands::group_tools::usage;
use crate::{Grammar, Streams, Tool, Uncaught};
use formatter::Formatter;
use kafka_client::client_config::Client;
use kafka_client::consumer::{CLOSE_TIMEOUT, Consumer, Fetched, Subscription};
use kafka_client::failure::Exception;
use kafka_client::{calendar, pattern, signals};
use metadata::config::Props;
use protocol::Rng;
use std::io;
use std::time::{Duration, Instant};

const CLASS: &str = "ConsoleConsumer";

pub static TOOL: Tool = Tool {
    name: "console-consumer",
    script: "kafka-console-consumer.sh",
    class: CLASS,
    description: "Consume records and print them.\n\
                  Give either --topic or --include.",
    examples: &[
        "--bootstrap-server localhost:9092 --topic orders --from-beginning",
        "--bootstrap-server localhost:9092 --topic orders --group billing --formatter-property \
         print.key=true",
    ],
    grammar: Grammar::Flat,
    options: OPTIONS,
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

const FORMATTER: Opt = Opt::text(
    &["formatter"],
    "class",
    "How records are printed. Kafka's own formatter classes are built in, and so are AvroMessageFormatter, \
     protobuf.ProtobufMessageFormatter and json.JsonSchemaMessageFormatter of io.confluent.kafka.formatter. \
     Others cannot be loaded.",
)
.default(formatter::DEFAULT);
const FORMATTER_PROPERTY: Opt = Opt::text(
        &["formatter-property"],
        "key=value",
        "One formatter setting. Repeatable.\n\
         print.timestamp, print.partition, print.offset, print.epoch, print.delivery, print.headers, print.key \
         and print.value (true or false) select the fields.\n\
         key.separator goes between fields, line.separator between records and headers.separator between \
         headers.\n\
         null.literal is printed for null.\n\
         key.deserializer, value.deserializer and headers.deserializer name classes of \
         org.apache.kafka.common.serialization.\n\
         Confluent's formatters need schema.registry.url, and also take basic.auth.user.info, bearer.auth.token, \
         schema.registry.ssl.* and print.schema.ids.",
    )
    .repeated();
const FORMATTER_CONFIG: Opt = Opt::text(
    &["formatter-config"],
    "file",
    "Properties file with formatter settings, which --formatter-property overrides.",
);

static OPTIONS: &[Opt] = &[
    Opt::text(&["topic"], "name", "Subscribe to this topic."),
    Opt::text(&["include"], "regex", "Subscribe to every topic whose whole name matches."),
    Opt::number(&["partition"], "Integer", "index", "Read only this partition, without joining a group."),
    Opt::text(&["offset"], "offset", "With --partition: where to start, as a number, earliest or latest.")
        .default("latest"),
    Opt::text(&["consumer-property"], "key=value", "Deprecated name of --command-property.").repeated(),
    COMMAND_PROPERTY,
    Opt::text(&["consumer.config"], "file", "Deprecated name of --command-config."),
    COMMAND_CONFIG,
    FORMATTER,
    Opt::text(&["property"], "key=value", "Deprecated name of --formatter-property.").repeated(),
    FORMATTER_PROPERTY,
    FORMATTER_CONFIG,
    Opt::flag(&["from-beginning"], "Start at the log start offset in partitions without a committed offset."),
    Opt::number(&["max-messages"], "Integer", "count", "Exit after this many records."),
    Opt::number(&["timeout-ms"], "Long", "ms", "Exit when no record has arrived for this long."),
    Opt::flag(&["skip-message-on-error"], "Log a record that cannot be formatted and continue."),
    BOOTSTRAP_SERVER,
    Opt::text(&["key-deserializer"], "class", "Sets key.deserializer of the formatter."),
    Opt::text(&["value-deserializer"], "class", "Sets value.deserializer of the formatter."),
    Opt::flag(&["enable-systest-events"], "Print shutdown_complete on exit, for test harnesses."),
    Opt::text(
        &["isolation-level"],
        "level",
        "read_committed hides open and aborted transactions; read_uncommitted shows them.",
    )
    .default("read_uncommitted"),
    Opt::text(
        &["group"],
        "id",
        "Join this group and commit offsets. By default the group id is random and nothing is committed.",
    ),
];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.one_of(&["topic", "include"])?;
    if options.has("partition") {
        if !options.has("topic") {
            return usage("The topic is required when partition is specified.");
        }
        if options.has("from-beginning") && options.has("offset") {
            return usage("Options from-beginning and offset cannot be specified together.");
        }
    } else if options.has("offset") {
        return usage("The partition is required when offset is specified.");
    }
    options.require(&["bootstrap-server"])?;
    let renamed = [("consumer-property", "command-property"), ("consumer.config", "command-config")];
    for (old, new) in renamed {
        given::exclusive(options, old, new)?;
    }
    for (old, new) in renamed {
        warn_of(options, old, new, streams)?;
    }
    let props = consumer_props(options)?;
    let offset = offset(options)?;
    let formatter = formatter(options, streams)?;
    let timeout = options.number::<i64>("timeout-ms")?.and_then(|ms| u64::try_from(ms).ok());

    signals::watch();
    let mut consumer = match consumer(options, props, offset) {
        Err(EarlyExit::Thrown(exception)) => return Err(unknown(CLASS, &exception, streams)),
        made => made?,
    };
    let mut limit = ReadLimit { count: 0, max: None, timeout: timeout.map(Duration::from_millis) };
    let done = options.number::<i32>("max-messages").and_then(|max| {
        limit.max = max.filter(|&max| max != -1);
        read(&mut consumer, &formatter, &mut limit, options.has("skip-message-on-error"), streams)
    });
    consumer.close(CLOSE_TIMEOUT);
    let is_closed = matches!(done, Err(EarlyExit::OutputFailed(_)));
    // The summary is skipped if standard output has closed.
    if !is_closed {
        streams.out.flush()?;
        let _ = writeln!(streams.err, "Processed a total of {} messages", limit.count);
        if options.has("enable-systest-events") {
            writeln!(streams.out, "shutdown_complete")?;
        }
    }
    match done {
        Err(EarlyExit::Thrown(exception)) => Err(unknown(CLASS, &exception, streams)),
        other => other,
    }
}

fn unknown(class: &str, exception: &Exception, streams: &mut Streams<'_>) -> EarlyExit {
    streams.log("ERROR", class, "Unknown error when running consumer: ");
    EarlyExit::Stopped(exception.trace())
}

fn warn_of(options: &Options, old: &str, new: &str, streams: &mut Streams<'_>) -> io::Result<()> {
    if options.has(old) {
        writeln!(
            streams.out,
            "Option --{old} is deprecated and will be removed in a future version. Use --{new} instead."
        )?;
    }
    Ok(())
}

const GROUP: &str = "group.id";

/// The group id on which the option and the configs agree, if any of them has one.
fn group_id(options: &Options, configs: [&Props; 2], file_option: &str) -> Result<Option<String>, EarlyExit> {
    let mut groups: Vec<&str> = options.values("group").iter().map(String::as_str).collect();
    groups.extend(configs.into_iter().filter_map(|props| props.get(GROUP)).map(String::as_str));
    groups.sort_unstable();
    groups.dedup();
    if groups.len() > 1 {
        let groups: Vec<String> = groups.iter().map(|group| format!("'{group}'")).collect();
        return Err(EarlyExit::Usage(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via \
             '--{file_option}') do not match. Detected group ids: {}",
            groups.join(", ")
        )));
    }
    Ok(groups.first().map(|&group| group.to_owned()))
}

fn consumer_props(options: &Options) -> Result<Props, EarlyExit> {
    let file = given::file(options, ["command-config", "consumer.config"], Client::Consumer)?;
    let extra =
        given::configs(given::values(options, ["command-property", "consumer-property"]), Client::Consumer)?;
    let group = group_id(options, [&file, &extra], "consumer.config")?;
    if group.is_some() && options.has("partition") {
        return usage("Options group and partition cannot be specified together.");
    }
    let mut props = file;
    props.extend(extra);
    let is_from_beginning = options.has("from-beginning");
    match props.get("auto.offset.reset") {
        Some(reset) if is_from_beginning && reset != "earliest" => {
            return Err(EarlyExit::Stopped(format!(
                "Can't simultaneously specify --from-beginning and 'auto.offset.reset={reset}', please remove one option\n"
            )));
        }
        Some(_) => {}
        None => {
            let reset = if is_from_beginning { "earliest" } else { "latest" };
            props.insert("auto.offset.reset".to_owned(), reset.to_owned());
        }
    }
    let servers = options.value("bootstrap-server").unwrap_or_default().to_owned();
    props.insert("bootstrap.servers".to_owned(), servers);
    given::merge(&mut props, "isolation.level", options, "isolation-level");
    props.entry("client.id".to_owned()).or_insert_with(|| "console-consumer".to_owned());
    let group = group.unwrap_or_else(|| {
        // A random group id is never used again, so its offsets are not committed.
        props.entry("enable.auto.commit".to_owned()).or_insert_with(|| "false".to_owned());
        let seed = calendar::now() as u64 ^ u64::from(std::process::id()) << 40;
        format!("console-consumer-{}", Rng::new(seed).below(100_000))
    });
    props.insert(GROUP.to_owned(), group);
    Ok(props)
}

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The start position with `--partition`: an offset, -1 for latest or -2 for earliest.
fn offset(options: &Options) -> Result<i64, EarlyExit> {
    if !options.has("offset") {
        return Ok(if options.has("from-beginning") { EARLIEST } else { LATEST });
    }
    let text = options.value("offset").unwrap_or_default();
    match text.to_ascii_lowercase().as_str() {
        "earliest" => Ok(EARLIEST),
        "latest" => Ok(LATEST),
        _ => text.parse().ok().filter(|&offset| offset >= 0).ok_or_else(|| {
            EarlyExit::Usage(format!(
                "The provided offset value '{text}' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long."
            ))
        }),
    }
}

fn formatter(options: &Options, streams: &mut Streams<'_>) -> Result<Formatter, EarlyExit> {
    given::exclusive(options, "property", "formatter-property")?;
    warn_of(options, "property", "formatter-property", streams)?;
    let mut properties = given::settings(options, "formatter-config")?;
    for (option, key) in
        [("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")]
    {
        if let Some(class) = options.value(option).filter(|class| !class.is_empty()) {
            properties.insert(key.to_owned(), class.to_owned());
        }
    }
    properties.extend(given::pairs(given::values(options, ["formatter-property", "property"])));
    let class = options.value("formatter").unwrap_or(formatter::DEFAULT);
    let mut unknown = |deserializer: &str| {
        let text = format!("Unable to instantiate a deserializer from {deserializer}");
        streams.log("ERROR", "DefaultMessageFormatter", &text);
    };
    if let Some(format) = confluent::format_of(class) {
        return Formatter::confluent(format, properties, &mut unknown).map_err(EarlyExit::Usage);
    }
    let found = Formatter::named(class, &properties, &mut unknown);
    if found.as_ref().is_some_and(|found| !matches!(found, Formatter::Default(_))) {
        given::warn_of_unused(&properties, "formatter", &[], &[]);
    }
    // The message of Java's `ClassNotFoundException` is the class name.
    found.ok_or_else(|| EarlyExit::Usage(class.to_owned()))
}

/// The number of records read, and the limits of `--max-messages` and `--timeout-ms`.
struct ReadLimit {
    count: i32,
    max: Option<i32>,
    timeout: Option<Duration>,
}

impl ReadLimit {
    fn wants_more(&self) -> bool {
        self.max.is_none_or(|max| self.count < max) && !signals::is_stopped()
    }
}

/// Creates the consumer. `offset` is the start position with `--partition`.
fn consumer(options: &Options, mut props: Props, offset: i64) -> Result<Consumer, EarlyExit> {
    let topic = options.value("topic").unwrap_or_default().to_owned();
    let partition = options.number::<i32>("partition")?;
    let wanted = match (partition, options.value("include")) {
        (Some(partition), _) => {
            // `earliest` and `latest` override `auto.offset.reset`. With a numeric offset the configured
            // policy applies only if that offset is out of range.
            if offset < 0 {
                let reset = if offset == EARLIEST { "earliest" } else { "latest" };
                props.insert("auto.offset.reset".to_owned(), reset.to_owned());
            }
            Subscription::Partitions(vec![(topic.clone(), partition)])
        }
        (None, Some(expression)) => Subscription::Matching(pattern::FullMatch::new(expression)?),
        (None, None) => Subscription::Topics(vec![topic.clone()]),
    };
    let mut consumer = Consumer::new(props, wanted)?;
    if let (Some(partition), 0..) = (partition, offset) {
        consumer.seek(&topic, partition, offset);
    }
    Ok(consumer)
}

fn read(
    consumer: &mut Consumer,
    formatter: &Formatter,
    limit: &mut ReadLimit,
    is_skipping: bool,
    streams: &mut Streams<'_>,
) -> Outcome {
    /// The longest delay in noticing a signal that arrives between two polls.
    const SLICE: Duration = Duration::from_millis(500);
    let mut silent_since = Instant::now();
    while limit.wants_more() {
        let end = limit.timeout.map(|timeout| silent_since + timeout);
        let slice = Instant::now() + SLICE;
        let until = end.map_or(slice, |end| end.min(slice));
        // Flushes the printed records before the poll can block.
        streams.out.flush()?;
        let mut fetched = match consumer.poll(until) {
            Ok(Some(fetched)) => fetched,
            Ok(None) if end.is_some_and(|end| Instant::now() >= end) => {
                return terminated(CLASS, "org.apache.kafka.common.errors.TimeoutException\n", streams);
            }
            Ok(None) => continue,
            Err(exception) => return terminated(CLASS, &exception.trace(), streams),
        };
        let before = limit.count;
        let shown = show(&mut fetched, formatter, limit, is_skipping, streams);
        if limit.count > before {
            silent_since = Instant::now();
        }
        // Records that could not be written are not committed. A record that cannot be formatted is
        // committed, since it would fail again.
        if !matches!(shown, Err(EarlyExit::OutputFailed(_))) {
            streams.out.flush()?;
            consumer.consumed(&fetched.topic, fetched.partition, fetched.position());
        }
        if let Some(exception) = shown? {
            return terminated(CLASS, &exception.trace(), streams);
        }
    }
    Ok(0)
}

/// Prints the fetched records up to the limit. Returns the exception of a record that cannot be decoded.
fn show(
    fetched: &mut Fetched,
    formatter: &Formatter,
    limit: &mut ReadLimit,
    is_skipping: bool,
    streams: &mut Streams<'_>,
) -> Result<Option<Exception>, EarlyExit> {
    let topic = fetched.topic.clone();
    let partition = fetched.partition;
    while limit.wants_more() {
        let record = match fetched.next_record() {
            Ok(Some(record)) => record,
            Ok(None) => break,
            Err(exception) => return Ok(Some(exception)),
        };
        limit.count += 1;
        match formatter.write(&topic, partition, &record, streams.out) {
            Ok(()) => {}
            Err(EarlyExit::Thrown(exception)) if is_skipping => {
                streams.log("ERROR", CLASS, "Error processing message, skipping this message: ");
                let _ = streams.err.write_all(exception.trace().as_bytes());
            }
            Err(exit) => return Err(exit),
        }
    }
    Ok(None)
}

/// Logs a consumer error. The tool then shuts down cleanly, with exit code 0.
fn terminated(class: &str, trace: &str, streams: &mut Streams<'_>) -> Outcome {
    streams.log("ERROR", class, "Error processing message, terminating consumer process: ");
    let _ = streams.err.write_all(trace.as_bytes());
    Ok(0)
}
