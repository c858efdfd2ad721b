//! `kafka-verifiable-consumer.sh`: reports each assignment, poll and commit.

use super::{event, record_data};
use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use decode::internal::json::quoted;
use kafka_client::client_config::Client;
use kafka_client::consumer::{Consumer, Event, Fetched, Subscription, TopicPartition};
use kafka_client::failure::Exception;
use kafka_client::signals;
use metadata::config::Props;
use protocol::ErrorCode;
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "verifiable-consumer",
    script: "kafka-verifiable-consumer.sh",
    class: "VerifiableConsumer",
    description: "Consume a topic and print each assignment, poll and commit as a line of JSON.\n\
                  Meant for system tests, together with verifiable-producer.",
    examples: &["--bootstrap-server localhost:9092 --topic orders --group-id checker --max-messages 1000"],
    grammar: Grammar::Nested(&[]),
    options: OPTIONS,
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

static OPTIONS: &[Opt] = &[
    Opt::text(&["topic"], "TOPIC", "Subscribe to this topic.").required(),
    Opt::text(&["group-protocol"], "GROUP-PROTOCOL", "Sets group.protocol to classic or consumer.")
        .default("classic"),
    Opt::text(
        &["group-remote-assignor"],
        "GROUP-REMOTE-ASSIGNOR",
        "With the consumer protocol: sets group.remote.assignor.",
    ),
    Opt::text(&["group-id"], "GROUP-ID", "Join this group.").required(),
    Opt::text(&["group-instance-id"], "GROUP-INSTANCE-ID", "Sets group.instance.id, for static membership."),
    Opt::number(
        &["max-messages"],
        "Integer",
        "MAX-MESSAGES",
        "Exit after this many records. With -1, run until stopped.",
    )
    .default("-1"),
    Opt::number(
        &["session-timeout"],
        "Integer",
        "TIMEOUT-MS",
        "With the classic protocol: sets session.timeout.ms.",
    ),
    Opt::flag(&["verbose"], "Also print an event for every record."),
    Opt::flag(&["enable-autocommit"], "Commit periodically instead of after each poll."),
    Opt::number(
        &["close-timeout"],
        "Integer",
        "CLOSE-TIMEOUT-MS",
        "Milliseconds allowed for the final commit and for leaving the group.",
    )
    .default("30000"),
    Opt::text(&["reset-policy"], "RESET-POLICY", "Sets auto.offset.reset to earliest, latest or none.")
        .default("earliest"),
    Opt::text(
        &["assignment-strategy"],
        "ASSIGNMENT-STRATEGY",
        "With the classic protocol: sets partition.assignment.strategy.",
    )
    .default("org.apache.kafka.clients.consumer.RangeAssignor"),
    Opt::text(&["consumer.config"], "CONFIG-FILE", "Deprecated name of --command-config."),
    Opt::text(
        &["command-config"],
        "CONFIG-FILE",
        "Properties file with client configs. Options override it.",
    ),
    Opt::text(&["bootstrap-server"], "HOST1:PORT1[,HOST2:PORT2[...]]", "Brokers to connect to.").one_of('C'),
];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    if options.has("consumer.config") && options.has("command-config") {
        return Err(options.wrong("Options --consumer.config and --command-config are mutually exclusive."));
    }
    if options.has("consumer.config") {
        writeln!(
            streams.out,
            "Option --consumer.config has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    let topic = options.value("topic").unwrap_or_default().to_owned();
    let props = consumer_props(options)?;
    let mut consumer = Consumer::new(props, Subscription::Topics(vec![topic]))?;
    let max = options.number::<i64>("max-messages")?.and_then(|max| u64::try_from(max).ok());
    let close_timeout = options.number::<i64>("close-timeout")?.and_then(|ms| u64::try_from(ms).ok());
    signals::watch();
    event("startup_complete", "", streams.out)?;
    let is_verbose = options.has("verbose");
    let is_committing = !options.has("enable-autocommit");
    let done = read(&mut consumer, max, is_verbose, is_committing, streams);
    // `shutdown_requested` is printed first after a signal, and last after a normal exit.
    let is_stopped = signals::is_stopped();
    if is_stopped {
        event("shutdown_requested", "", streams.out)?;
    }
    let partitions = list(&consumer.assignment());
    consumer.close(Duration::from_millis(close_timeout.unwrap_or_default()));
    if !partitions.is_empty() {
        event("partitions_revoked", &format!(",\"partitions\":[{partitions}]"), streams.out)?;
    }
    match done {
        Err(EarlyExit::Thrown(exception)) => {
            streams.log("ERROR", TOOL.class, "Error during processing, terminating consumer process: ");
            let _ = streams.err.write_all(exception.trace().as_bytes());
        }
        other => other?,
    }
    event("shutdown_complete", "", streams.out)?;
    if !is_stopped {
        event("shutdown_requested", "", streams.out)?;
    }
    Ok(0)
}

fn consumer_props(options: &Options) -> Result<Props, EarlyExit> {
    let file = given::file(options, ["command-config", "consumer.config"], Client::Consumer);
    let mut props = file.map_err(|why| options.wrong(why.message()))?;
    let is_consumer_protocol =
        options.value("group-protocol").is_some_and(|name| name.eq_ignore_ascii_case("consumer"));
    let is_committing = options.has("enable-autocommit").to_string();
    given::impose(&mut props, "enable.auto.commit", &is_committing, options, "enable-autocommit");
    let mut set = |key: &str, name: &str| {
        if let Some(value) = options.value(name) {
            given::impose(&mut props, key, value, options, name);
        }
    };
    set("group.protocol", "group-protocol");
    if is_consumer_protocol {
        set("group.remote.assignor", "group-remote-assignor");
    } else {
        set("partition.assignment.strategy", "assignment-strategy");
        set("session.timeout.ms", "session-timeout");
    }
    set("group.id", "group-id");
    set("group.instance.id", "group-instance-id");
    set("bootstrap.servers", "bootstrap-server");
    set("auto.offset.reset", "reset-policy");
    Ok(props)
}

/// The default `max.poll.records` of Kafka's consumer, which shows in the reported counts.
const POLLED_COUNT_MAX: u64 = 500;

fn read(
    consumer: &mut Consumer,
    max: Option<u64>,
    is_verbose: bool,
    is_committing: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    const SLICE: Duration = Duration::from_millis(500);
    let mut seen = 0;
    while max.is_none_or(|max| seen < max) && !signals::is_stopped() {
        let fetched = consumer.poll(Instant::now() + SLICE)?;
        while let Some(change) = consumer.event() {
            let (name, partitions) = match &change {
                Event::Revoked(partitions) => ("partitions_revoked", partitions),
                Event::Assigned(partitions) => ("partitions_assigned", partitions),
            };
            event(name, &format!(",\"partitions\":[{}]", list(partitions)), streams.out)?;
        }
        let Some(mut fetched) = fetched else { continue };
        while max.is_none_or(|max| seen < max) {
            let left = max.map(|max| max - seen);
            let Some(count) = read_some(consumer, &mut fetched, left, is_verbose, streams)? else { break };
            seen += count;
            if is_committing {
                commit(consumer, &(fetched.topic.clone(), fetched.partition), streams)?;
            }
        }
    }
    Ok(())
}

/// Reads one poll's worth of records, and processes at most `left` of them. Returns the number processed, or
/// `None` if there were none.
fn read_some(
    consumer: &mut Consumer,
    fetched: &mut Fetched,
    left: Option<u64>,
    is_verbose: bool,
    streams: &mut Streams<'_>,
) -> Result<Option<u64>, EarlyExit> {
    let topic = quoted(&fetched.topic);
    let partition = fetched.partition;
    let mut polled = 0;
    let mut count = 0;
    let mut offsets = None;
    while polled < POLLED_COUNT_MAX {
        let Some(record) = fetched.next_record()? else { break };
        polled += 1;
        if left.is_some_and(|left| count >= left) {
            continue;
        }
        if is_verbose {
            event("record_data", &record_data(&topic, partition, &record), streams.out)?;
        }
        count += 1;
        offsets = Some((offsets.map_or(record.offset, |(first, _)| first), record.offset));
    }
    let Some((first, last)) = offsets else { return Ok(None) };
    consumer.consumed(&fetched.topic, partition, last + 1);
    let rest = format!(
        ",\"count\":{polled},\"partitions\":[{{\"topic\":{topic},\"partition\":{partition},\"count\":{count},\
         \"minOffset\":{first},\"maxOffset\":{last}}}]"
    );
    event("records_consumed", &rest, streams.out)?;
    Ok(Some(count))
}

fn list(partitions: &[TopicPartition]) -> String {
    let shown =
        |(topic, index): &TopicPartition| format!("{{\"topic\":{},\"partition\":{index}}}", quoted(topic));
    partitions.iter().map(shown).collect::<Vec<_>>().join(",")
}

fn commit(consumer: &mut Consumer, at: &TopicPartition, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let (rows, why) = match consumer.commit(Some(at)) {
        Ok(rows) => {
            let wrong = rows.iter().map(|row| row.2).find(|&code| code != 0);
            (rows, wrong.map(|code| Exception::of_code(code, None)))
        }
        Err(exception) => (Vec::new(), Some(exception)),
    };
    if let Some(exception) = why.as_ref().filter(|why| why.is(ErrorCode::FencedInstanceId)) {
        return Err(exception.clone().into());
    }
    let shown = |((topic, index), offset, _): &(TopicPartition, i64, i16)| {
        format!("{{\"topic\":{},\"partition\":{index},\"offset\":{offset}}}", quoted(topic))
    };
    let rows: Vec<String> = rows.iter().map(shown).collect();
    let error = why.as_ref().map_or_default(|why| format!(",\"error\":{}", quoted(why.message())));
    let rest = format!(",\"offsets\":[{}]{error},\"success\":{}", rows.join(","), why.is_none());
    event("offsets_committed", &rest, streams.out)?;
    Ok(())
}
