//! `kafka-e2e-latency.sh`: produces one record at a time, and waits until it is consumed.

use crate::cli::numbers::{double, fixed};
use crate::cli::options::{BOOTSTRAP_SERVER, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::cluster::{Cluster, Route};
use kafka_client::consumer::{CLOSE_TIMEOUT, Consumer, ConsumerRecord, Subscription};
use kafka_client::failure::{ErrorKind, Exception, OptionError};
use kafka_client::producer::{Producer, ProducerRecord};
use kafka_client::{client_config, signals};
use metadata::config::Props;
use protocol::Rng;
use protocol::records::Header;
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "e2e-latency",
    script: "kafka-e2e-latency.sh",
    class: "EndToEndLatency",
    description: "Measure produce-to-consume latency, one record at a time.",
    examples: &["--bootstrap-server localhost:9092 --topic probe --num-records 10000 --producer-acks all \
         --record-size 100"],
    grammar: Grammar::Flat,
    options: OPTIONS,
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

static OPTIONS: &[Opt] = &[
    BOOTSTRAP_SERVER,
    Opt::text(&["topic"], "name", "Required. Topic for the records, created if it does not exist."),
    Opt::number(&["num-records"], "Integer", "count", "Required. How many round trips to time."),
    Opt::text(&["producer-acks"], "acks", "Required. Either 1 or all."),
    Opt::number(&["record-size"], "Integer", "bytes", "Required. Size of each value."),
    Opt::number(&["record-key-size"], "Integer", "bytes", "Size of each key. With 0, records have no key.")
        .optional()
        .default("0"),
    Opt::number(&["record-header-key-size"], "Integer", "bytes", "Size of each header key.")
        .optional()
        .default("0"),
    Opt::number(
        &["record-header-size"],
        "Integer",
        "bytes",
        "Size of each header value. With -1 it is null.",
    )
    .optional()
    .default("0"),
    Opt::number(&["num-headers"], "Integer", "count", "Headers per record.").optional().default("0"),
    Opt::text(
        &["command-config"],
        "file",
        "Properties file with configs for the producer, the consumer and the admin client.",
    )
    .optional(),
];

/// How long to wait for a record to be consumed.
const POLL_TIMEOUT: Duration = Duration::from_mins(1);

struct Plan {
    servers: String,
    topic: String,
    count: usize,
    acks: String,
    size: usize,
    key_size: usize,
    header_key_size: usize,
    /// `None` sends null header values.
    header_size: Option<usize>,
    headers_count: usize,
    props: Props,
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let plan = plan(options, streams)?;
    ensure_topic(&plan, streams)?;
    signals::watch();
    let with = |settings: &[(&str, &str)]| {
        let mut props = plan.props.clone();
        props.insert("bootstrap.servers".to_owned(), plan.servers.clone());
        for &(key, value) in settings {
            if props.insert(key.to_owned(), value.to_owned()).is_some_and(|old| old.trim() != value) {
                kafka_client::warning::warn(&format!("ignoring {key:?}: this tool sets it to {value}."));
            }
        }
        props
    };
    let mut cluster = Cluster::new(&plan.servers, false, plan.props.clone())?;
    let topics = cluster.topics(Some(&[&plan.topic]))?;
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let partitions = partitions.map(|row| (plan.topic.clone(), row.index)).collect();
    let mut consumer =
        Consumer::new(with(&[("auto.offset.reset", "latest")]), Subscription::Partitions(partitions))?;
    let deadline = Instant::now() + POLL_TIMEOUT;
    while !consumer.has_positions() && Instant::now() < deadline {
        consumer.poll(Instant::now() + Duration::from_millis(1))?;
    }
    let mut producer = Producer::without_transactions(with(&[("linger.ms", "0"), ("acks", &plan.acks)]))?;
    let latencies = measure(&plan, &mut consumer, &mut producer, streams)?;
    consumer.close(CLOSE_TIMEOUT);
    print(latencies, streams)
}

fn plan(options: &Options, streams: &mut Streams<'_>) -> Result<Plan, EarlyExit> {
    let others = options.others();
    let is_positional = !others.is_empty();
    let names = ["bootstrap-server", "topic", "num-records", "producer-acks", "record-size"];
    let mut given: Vec<String> = Vec::new();
    if is_positional {
        if !(5..=6).contains(&others.len()) {
            return Err(EarlyExit::Stopped(format!(
                "Invalid number of arguments. Expected 5 or 6 positional arguments, but got {}. Usage: bootstrap-server topic \
                 num-records producer-acks record-size [optional] command-config\n",
                others.len()
            )));
        }
        writeln!(
            streams.out,
            "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use named arguments \
             instead: --bootstrap-server, --topic, --num-records, --producer-acks, --record-size, --command-config"
        )?;
        given.extend(others.iter().cloned());
    } else {
        options.require(&names)?;
        given.extend(names.iter().map(|name| options.value(name).unwrap_or_default().to_owned()));
    }
    let number = |text: &str, name: &str| {
        text.parse::<i32>().map_err(|_| {
            let text = format!("Cannot parse argument '{text}' of option {name}");
            EarlyExit::from(Exception::new(ErrorKind::Option(OptionError::ArgumentConversion), text))
        })
    };
    let count = number(&given[2], "num-records")?;
    let size = number(&given[4], "record-size")?;
    let of = |name: &str| options.number::<i32>(name).map(Option::unwrap_or_default);
    let key_size = of("record-key-size")?;
    let header_key_size = of("record-header-key-size")?;
    let header_size = of("record-header-size")?;
    let headers_count = of("num-headers")?;
    let checks = [
        (
            !matches!(given[3].as_str(), "1" | "all"),
            "Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please use '1' or 'all'.",
        ),
        (count <= 0, "Value for --num-records must be a positive integer."),
        (size < 0, "Value for --record-size must be a non-negative integer."),
        (key_size < 0, "Value for --record-key-size must be a non-negative integer."),
        (header_key_size < 0, "Value for --record-header-key-size must be a non-negative integer."),
        (
            header_size < -1,
            "Value for --record-header-size must be a non-negative integer or -1 for null header value.",
        ),
        (headers_count < 0, "Value for --num-headers must be a non-negative integer."),
    ];
    if let Some((_, why)) = checks.iter().find(|(is_wrong, _)| *is_wrong) {
        return Err(EarlyExit::Usage((*why).to_owned()));
    }
    let file = if is_positional { given.get(5).map(String::as_str) } else { options.value("command-config") };
    let props = client_config::load(file.filter(|file| !file.trim().is_empty()), client_config::ALL)?;
    let mut given = given.into_iter();
    let mut next = || given.next().unwrap_or_default();
    let servers = next();
    let topic = next();
    let _records_count = next();
    let acks = next();
    Ok(Plan {
        servers,
        topic,
        count: count as usize,
        acks,
        size: size as usize,
        key_size: key_size as usize,
        header_key_size: header_key_size as usize,
        header_size: usize::try_from(header_size).ok(),
        headers_count: headers_count as usize,
        props,
    })
}

fn ensure_topic(plan: &Plan, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let mut cluster = Cluster::new(&plan.servers, false, plan.props.clone())?;
    let is_there = cluster.topics(None)?.iter().any(|topic| topic.name == plan.topic);
    if is_there {
        return Ok(());
    }
    writeln!(
        streams.out,
        "Topic \"{}\" does not exist. Will create topic with 1 partition(s) and replication factor = 1",
        plan.topic
    )?;
    cluster.call("createTopics", Route::Controller, |connection| {
        connection.create_topic(&plan.topic, 1, 1, &[]).map(|_| ())
    })?;
    Ok(())
}

/// Repeats one random letter `size` times.
fn letters(size: usize, rng: &mut Rng) -> Vec<u8> {
    vec![b'A' + rng.below(26) as u8; size]
}

fn measure(
    plan: &Plan,
    consumer: &mut Consumer,
    producer: &mut Producer<()>,
    streams: &mut Streams<'_>,
) -> Result<Vec<Duration>, EarlyExit> {
    let mut rng = Rng::new(0);
    let mut latencies = Vec::new();
    for number in 0..plan.count {
        if signals::is_stopped() {
            break;
        }
        let value = letters(plan.size, &mut rng);
        let key = letters(plan.key_size, &mut rng);
        let headers: Vec<(Vec<u8>, Option<Vec<u8>>)> = (0..plan.headers_count)
            .map(|_| {
                (
                    letters(plan.header_key_size, &mut rng),
                    plan.header_size.map(|size| letters(size, &mut rng)),
                )
            })
            .collect();
        let headers: Vec<Header<'_>> =
            headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
        let record = ProducerRecord {
            topic: &plan.topic,
            key: Some(&key),
            value: Some(&value),
            headers: &headers,
            ..ProducerRecord::default()
        };
        let began = Instant::now();
        producer.send(&record, ())?;
        producer.flush();
        if let Some(failure) = producer.delivered().and_then(|delivered| delivered.failure) {
            return Err(failure.executed().into());
        }
        let Some(mut fetched) = consumer.poll(Instant::now() + POLL_TIMEOUT)? else {
            let text = "poll() timed out before finding a result (timeout:[60000ms])";
            return Err(Exception::new(ErrorKind::Runtime, text).into());
        };
        let elapsed = began.elapsed();
        let first = fetched.next_record()?;
        first.map_or(Ok(()), |found| check(&record, &found))?;
        let mut count = 1;
        while fetched.next_record()?.is_some() {
            count += 1;
        }
        if count > 1 {
            let text = format!("Only one result was expected during this test. We found [{count}]");
            return Err(Exception::new(ErrorKind::Runtime, text).into());
        }
        if number % 1000 == 0 {
            writeln!(streams.out, "{number}\t{}", double(elapsed.as_nanos() as f64 / 1000.0 / 1000.0))?;
            streams.out.flush()?;
        }
        latencies.push(elapsed);
    }
    Ok(latencies)
}

/// Checks that the consumed record equals the produced record.
fn check(sent: &ProducerRecord<'_>, found: &ConsumerRecord<'_>) -> Result<(), Exception> {
    let text = |bytes: Option<&[u8]>| {
        bytes.map_or("null".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
    };
    let wrong = |what: &str, found: String, sent: String| {
        let text =
            format!("The message {what} read [{found}] did not match the message {what} sent [{sent}]");
        Err(Exception::new(ErrorKind::Runtime, text))
    };
    if found.value != sent.value {
        return wrong("value", text(found.value), text(sent.value));
    }
    if found.key != sent.key {
        return wrong("key", text(found.key), text(sent.key));
    }
    let headers: Vec<Header<'_>> = found.headers.into_iter().flatten().collect();
    if headers.is_empty() && !sent.headers.is_empty() {
        let text = "Expected message headers but received none";
        return Err(Exception::new(ErrorKind::Runtime, text));
    }
    if headers.len() != sent.headers.len() {
        let text = "Header count mismatch between sent and received messages";
        return Err(Exception::new(ErrorKind::Runtime, text));
    }
    let shown = |header: &Header<'_>| format!("{}:{}", text(Some(header.key)), text(header.value));
    match headers.iter().zip(sent.headers).find(|(found, sent)| found != sent) {
        Some((found, sent)) => wrong("header", shown(found), shown(sent)),
        None => Ok(()),
    }
}

fn print(mut latencies: Vec<Duration>, streams: &mut Streams<'_>) -> Outcome {
    let sum: Duration = latencies.iter().sum();
    let average = sum.as_nanos() as f64 / latencies.len() as f64 / 1e6;
    writeln!(streams.out, "Avg latency: {} ms", fixed(average, 4))?;
    latencies.sort_unstable();
    let percentile =
        |share: f64| latencies.get((latencies.len() as f64 * share) as usize).map_or(0, Duration::as_millis);
    writeln!(
        streams.out,
        "Percentiles: 50th = {}, 99th = {}, 99.9th = {}",
        percentile(0.5),
        percentile(0.99),
        percentile(0.999)
    )?;
    Ok(0)
}
