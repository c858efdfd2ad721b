//! `kafka-console-share-consumer.sh`: prints the records that a share group delivers, and acknowledges them.
//!
//! Invariant: a record is acknowledged only after its text has been flushed to standard output.

use super::formatter::Formatter;
use super::{
    FORMATTER, FORMATTER_CONFIG, FORMATTER_PROPERTY, ReadLimit, group_id, terminated, unknown, warn_of,
};
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, COMMAND_PROPERTY, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::commands::group_tools::usage;
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::client_config::Client;
use kafka_client::consumer::CLOSE_TIMEOUT;
use kafka_client::share_consumer::{AcknowledgeType, Completion, Delivery, ShareConsumer};
use kafka_client::signals;
use metadata::config::Props;
use std::time::{Duration, Instant};

const CLASS: &str = "ConsoleShareConsumer";

pub static TOOL: Tool = Tool {
    name: "console-share-consumer",
    script: "kafka-console-share-consumer.sh",
    class: CLASS,
    description: "Take records from a queue as a member of a share group, and print them.\n\
                  Each printed record is accepted, unless --release or --reject is given.",
    examples: &[
        "--bootstrap-server localhost:9092 --topic jobs --group workers",
        "--bootstrap-server localhost:9092 --topic jobs --group workers --release --max-messages 1 \
         --formatter-property print.delivery=true",
    ],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        Opt::text(&["topic"], "name", "Required. Subscribe to this topic."),
        Opt::text(&["group"], "id", "Join this share group instead of console-share-consumer."),
        Opt::flag(&["release"], "Release each record, so that it is delivered again."),
        Opt::flag(&["reject"], "Reject each record, so that it is archived or dead-lettered."),
        Opt::flag(&["reject-message-on-error"], "Reject a record that cannot be formatted, and continue."),
        Opt::number(&["max-messages"], "Integer", "count", "Exit after this many records."),
        Opt::number(&["timeout-ms"], "Integer", "ms", "Exit when no record has arrived for this long."),
        COMMAND_CONFIG,
        COMMAND_PROPERTY,
        Opt::text(&["consumer-config"], "file", "Deprecated name of --command-config."),
        Opt::text(&["consumer-property"], "key=value", "Deprecated name of --command-property.").repeated(),
        FORMATTER,
        FORMATTER_PROPERTY,
        FORMATTER_CONFIG,
        Opt::text(&["property"], "key=value", "Deprecated name of --formatter-property.").repeated(),
        Opt::text(&["key-deserializer"], "class", "Sets key.deserializer of the formatter."),
        Opt::text(&["value-deserializer"], "class", "Sets value.deserializer of the formatter."),
        Opt::flag(&["enable-systest-events"], "Print shutdown_complete on exit, for test harnesses."),
    ],
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let Some(topic) = options.value("topic") else { return usage("--topic is a required argument") };
    options.require(&["bootstrap-server"])?;
    if options.has("reject") && options.has("release") {
        return usage("At most one of --reject and --release may be specified.");
    }
    let renamed = [("consumer-property", "command-property"), ("consumer-config", "command-config")];
    renamed.iter().try_for_each(|(old, new)| given::exclusive(options, old, new))?;
    renamed.iter().try_for_each(|(old, new)| warn_of(options, old, new, streams))?;
    let props = consumer_props(options)?;
    let formatter = super::formatter(options, streams)?;
    let timeout = options.number::<i32>("timeout-ms")?.and_then(|ms| u64::try_from(ms).ok());
    let max = options.number::<i32>("max-messages")?.filter(|&max| max != -1);
    let mut limit = ReadLimit { count: 0, max, timeout: timeout.map(Duration::from_millis) };

    signals::watch();
    let mut consumer = ShareConsumer::new(props, topic).map_err(|why| unknown(CLASS, &why, streams))?;
    let done = read(&mut consumer, options, &formatter, &mut limit, streams);
    report_failures(consumer.close(CLOSE_TIMEOUT), topic, streams);
    if !matches!(done, Err(EarlyExit::OutputFailed(_))) {
        streams.note(&format!("Processed a total of {} messages\n", limit.count));
        if options.has("enable-systest-events") {
            writeln!(streams.out, "shutdown_complete")?;
        }
    }
    match done {
        Err(EarlyExit::Thrown(exception)) => Err(unknown(CLASS, &exception, streams)),
        other => other,
    }
}

fn consumer_props(options: &Options) -> Result<Props, EarlyExit> {
    let mut props = given::file(options, ["command-config", "consumer-config"], Client::ShareConsumer)?;
    let extra = given::values(options, ["command-property", "consumer-property"]);
    let extra = given::configs(extra, Client::ShareConsumer)?;
    let group = group_id(options, [&props, &extra], "consumer-config")?;
    props.extend(extra);
    props.insert("group.id".to_owned(), group.unwrap_or_else(|| TOOL.name.to_owned()));
    given::merge(&mut props, "bootstrap.servers", options, "bootstrap-server");
    props.entry("client.id".to_owned()).or_insert_with(|| TOOL.name.to_owned());
    Ok(props)
}

fn read(
    consumer: &mut ShareConsumer,
    options: &Options,
    formatter: &Formatter,
    limit: &mut ReadLimit,
    streams: &mut Streams<'_>,
) -> Outcome {
    /// How soon a signal is noticed.
    const SLICE: Duration = Duration::from_millis(500);
    let mut silent_since = Instant::now();
    while limit.wants_more() {
        let end = limit.timeout.map(|timeout| silent_since + timeout);
        let slice = Instant::now() + SLICE;
        let polled = consumer.poll(end.map_or(slice, |end| end.min(slice)));
        report_failures(consumer.completions(), options.value("topic").unwrap_or_default(), streams);
        let mut delivery = match polled {
            Ok(Some(delivery)) => delivery,
            Ok(None) if end.is_some_and(|end| Instant::now() >= end) => {
                return terminated(CLASS, "org.apache.kafka.common.errors.TimeoutException\n", streams);
            }
            Ok(None) => continue,
            Err(exception) => return terminated(CLASS, &exception.trace(), streams),
        };
        let shown = show(&mut delivery, options, formatter, limit, streams);
        if !matches!(shown, Err(EarlyExit::OutputFailed(_))) {
            streams.out.flush()?;
            consumer.acknowledge(&mut delivery);
        }
        shown?;
        silent_since = Instant::now();
    }
    Ok(0)
}

fn show(
    delivery: &mut Delivery,
    options: &Options,
    formatter: &Formatter,
    limit: &mut ReadLimit,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let kind = match () {
        () if options.has("reject") => AcknowledgeType::Reject,
        () if options.has("release") => AcknowledgeType::Release,
        () => AcknowledgeType::Accept,
    };
    let topic = delivery.topic().to_owned();
    let partition = delivery.partition();
    delivery.for_each(|record| {
        if !limit.wants_more() {
            return Ok(None);
        }
        limit.count += 1;
        match formatter.write(&topic, partition, record, streams.out) {
            Err(EarlyExit::Thrown(exception)) if options.has("reject-message-on-error") => {
                streams.log("ERROR", CLASS, "Error processing message, rejecting this message: ");
                streams.note(&exception.trace());
                Ok(Some(AcknowledgeType::Reject))
            }
            written => written.map(|()| Some(kind)),
        }
    })
}

fn report_failures(completions: Vec<Completion>, topic: &str, streams: &mut Streams<'_>) {
    for Completion { partition, result, .. } in completions {
        if let Err(why) = result {
            let text = format!(
                "Acknowledgements for {topic}-{partition} failed; the records may be delivered again: {why}"
            );
            streams.log("WARN", CLASS, &text);
        }
    }
}
