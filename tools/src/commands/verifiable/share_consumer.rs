//! `kafka-verifiable-share-consumer.sh`: reports each delivery and the result of each acknowledgement.

use super::{event, record_data};
use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use decode::internal::json::quoted;
use kafka_client::admin::configs::{Op, Resource};
use kafka_client::client_config::Client;
use kafka_client::cluster::Cluster;
use kafka_client::consumer::CLOSE_TIMEOUT;
use kafka_client::failure::Exception;
use kafka_client::share_consumer::{AcknowledgeType, Completion, Delivery, ShareConsumer};
use kafka_client::{hashed, signals};
use metadata::config::Props;
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "verifiable-share-consumer",
    script: "kafka-verifiable-share-consumer.sh",
    class: "VerifiableShareConsumer",
    description: "Consume in a share group and print each delivery and acknowledgement as a line of JSON.\n\
                  Meant for system tests, together with verifiable-producer.",
    examples: &["--bootstrap-server localhost:9092 --topic jobs --group-id checker --max-messages 1000"],
    grammar: Grammar::Nested(&[]),
    options: &[
        Opt::text(&["topic"], "TOPIC", "Subscribe to this topic.").required(),
        Opt::text(&["group-id"], "GROUP-ID", "Join this share group.").required(),
        Opt::number(
            &["max-messages"],
            "Integer",
            "MAX-MESSAGES",
            "Exit after this many successful acknowledgements. With -1, run until stopped.",
        )
        .default("-1"),
        Opt::flag(&["verbose"], "Also print an event for every record."),
        Opt::text(
            &["acknowledgement-mode"],
            "ACKNOWLEDGEMENT-MODE",
            "With auto, acknowledgements go with the next fetch. With sync or async, they are sent at once.",
        )
        .default("auto"),
        Opt::text(
            &["ack-pattern"],
            "ACK-PATTERN",
            "A list of accept, release, reject and renew. A record gets the entry at its offset modulo the \
             length, and after a renewal the next one. Needs the mode sync or async.",
        ),
        Opt::text(
            &["offset-reset-strategy"],
            "OFFSET-RESET-STRATEGY",
            "First set share.auto.offset.reset of the group, such as to earliest.",
        ),
        Opt::text(
            &["command-config"],
            "CONFIG-FILE",
            "Properties file with client configs. Options override it.",
        ),
        Opt::text(&["bootstrap-server"], "HOST1:PORT1[,HOST2:PORT2[...]]", "Brokers to connect to.")
            .required(),
    ],
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

const TYPES: [(&str, AcknowledgeType); 4] = [
    ("ACCEPT", AcknowledgeType::Accept),
    ("RELEASE", AcknowledgeType::Release),
    ("REJECT", AcknowledgeType::Reject),
    ("RENEW", AcknowledgeType::Renew),
];

struct Test {
    /// As a JSON string.
    topic: String,
    /// Empty: every record is accepted.
    pattern: Vec<AcknowledgeType>,
    is_verbose: bool,
    is_committing: bool,
    acknowledged: u64,
}

/// A record that this member has acquired.
struct Held {
    offset: i64,
    /// The index into `--ack-pattern`.
    index: usize,
    /// The fields of its `record_data` event.
    data: Option<String>,
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let topic = options.value("topic").unwrap_or_default();
    let mut test = Test::new(options)?;
    let file = given::file(options, ["command-config"; 2], Client::ShareConsumer);
    let mut props = file.map_err(|why| options.wrong(why.message()))?;
    given::merge(&mut props, "group.id", options, "group-id");
    given::merge(&mut props, "bootstrap.servers", options, "bootstrap-server");
    let mut consumer = ShareConsumer::new(props.clone(), topic)?;
    let max = options.number::<i64>("max-messages")?.and_then(|max| u64::try_from(max).ok());
    signals::watch();
    event("startup_complete", "", streams.out)?;
    let done =
        set_offset_reset(options, props, streams).and_then(|()| test.read(&mut consumer, max, streams));
    let is_stopped = signals::is_stopped();
    if is_stopped {
        event("shutdown_requested", "", streams.out)?;
    }
    let completions = consumer.close(CLOSE_TIMEOUT);
    match done {
        Err(EarlyExit::Thrown(exception)) => {
            streams.log("ERROR", TOOL.class, "Error during processing, terminating share consumer process: ");
            streams.note(&exception.trace());
        }
        other => other?,
    }
    test.report(&completions, streams)?;
    event("shutdown_complete", "", streams.out)?;
    if !is_stopped {
        event("shutdown_requested", "", streams.out)?;
    }
    Ok(0)
}

fn set_offset_reset(options: &Options, props: Props, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let Some(text) = options.value("offset-reset-strategy").filter(|text| !text.is_empty()) else {
        return Ok(());
    };
    let strategy = text.to_ascii_lowercase();
    let change = ("share.auto.offset.reset".to_owned(), Op::Set, Some(strategy.clone()));
    let mut cluster = Cluster::new(options.value("bootstrap-server").unwrap_or_default(), false, props)?;
    let group = options.value("group-id").unwrap_or_default();
    cluster.alter_configs(Resource::Group, group, &[change]).map_err(Exception::executed)?;
    Ok(event(
        "offset_reset_strategy_set",
        &format!(",\"offsetResetStrategy\":{}", quoted(&strategy)),
        streams.out,
    )?)
}

impl Test {
    fn new(options: &Options) -> Result<Self, EarlyExit> {
        let unknown = |class: &str, name: &str| {
            Exception::argument(format!("No enum constant org.apache.kafka.{class}.{name}"))
        };
        let mode = options.value("acknowledgement-mode").unwrap_or_default().to_ascii_uppercase();
        if !["AUTO", "ASYNC", "SYNC"].contains(&mode.as_str()) {
            return Err(unknown("tools.VerifiableShareConsumer.AcknowledgementMode", &mode).into());
        }
        let mut pattern = Vec::new();
        for name in options.value("ack-pattern").unwrap_or_default().split_terminator(',') {
            let name = name.trim().to_ascii_uppercase();
            let known = TYPES.iter().find(|(known, _)| *known == name);
            pattern.push(known.ok_or_else(|| unknown("clients.consumer.AcknowledgeType", &name))?.1);
        }
        if !pattern.is_empty() && mode == "AUTO" {
            return Err(options
                .wrong("--ack-pattern requires --acknowledgement-mode to be 'sync' or 'async', not 'auto'"));
        }
        if !pattern.is_empty() && pattern.iter().all(|kind| *kind == AcknowledgeType::Renew) {
            return Err(options.wrong("--ack-pattern must contain at least one non-RENEW type"));
        }
        let topic = quoted(options.value("topic").unwrap_or_default());
        Ok(Self {
            topic,
            pattern,
            is_verbose: options.has("verbose"),
            is_committing: mode != "AUTO",
            acknowledged: 0,
        })
    }

    fn read(
        &mut self,
        consumer: &mut ShareConsumer,
        max: Option<u64>,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        const SLICE: Duration = Duration::from_millis(500);
        while max.is_none_or(|max| self.acknowledged < max) && !signals::is_stopped() {
            let delivery = consumer.poll(Instant::now() + SLICE)?;
            self.report(&consumer.completions(), streams)?;
            if let Some(delivery) = delivery {
                self.process(consumer, delivery, streams)?;
            }
        }
        Ok(())
    }

    /// Acknowledges the records of a delivery, and again those whose locks were renewed.
    fn process(
        &mut self,
        consumer: &mut ShareConsumer,
        mut delivery: Delivery,
        streams: &mut Streams<'_>,
    ) -> Result<(), EarlyExit> {
        let partition = delivery.partition();
        let mut held = Vec::new();
        delivery.for_each(|record| {
            let index = (record.offset.unsigned_abs() % self.pattern.len().max(1) as u64) as usize;
            let data = self.is_verbose.then(|| record_data(&self.topic, partition, record));
            held.push(Held { offset: record.offset, index, data });
            Ok::<_, Exception>(Some(self.kind(index)))
        })?;
        consumer.acknowledge(&mut delivery);
        while !held.is_empty() {
            for data in held.iter().filter_map(|record| record.data.as_ref()) {
                event("record_data", data, streams.out)?;
            }
            let offsets: Vec<i64> = held.iter().map(|record| record.offset).collect();
            event("records_consumed", &self.summary(partition, &offsets), streams.out)?;
            if self.is_committing {
                consumer.commit()?;
            }
            let completions = consumer.completions();
            self.report(&completions, streams)?;
            let has_failed = completions.iter().any(|it| it.partition == partition && it.result.is_err());
            held.retain(|record| !has_failed && self.kind(record.index) == AcknowledgeType::Renew);
            for record in &mut held {
                record.index = (record.index + 1) % self.pattern.len();
                delivery.decide(record.offset, self.kind(record.index));
            }
            consumer.acknowledge(&mut delivery);
        }
        Ok(())
    }

    fn kind(&self, index: usize) -> AcknowledgeType {
        self.pattern.get(index).copied().unwrap_or(AcknowledgeType::Accept)
    }

    fn summary(&self, partition: i32, offsets: &[i64]) -> String {
        let topic = &self.topic;
        let count = offsets.len();
        let offsets = offsets.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        format!(
            ",\"count\":{count},\"partitions\":[{{\"topic\":{topic},\"partition\":{partition},\"count\":{count},\
             \"offsets\":[{offsets}]}}]"
        )
    }

    fn report(&mut self, completions: &[Completion], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
        for Completion { partition, acknowledgements, result } in completions {
            let offsets: Vec<i64> =
                acknowledgements.iter().flat_map(|(offsets, _)| offsets.clone()).collect();
            let mut fields = format!("{},\"success\":{}", self.summary(*partition, &offsets), result.is_ok());
            match result {
                Err(exception) => fields += &format!(",\"error\":{}", quoted(exception.message())),
                Ok(()) => self.acknowledged += offsets.len() as u64,
            }
            if result.is_ok() && !self.pattern.is_empty() {
                let mut types = TYPES;
                hashed::sort(&mut types, hashed::buckets_grown_to(TYPES.len()), |(name, _)| {
                    hashed::text(name)
                });
                let count = |(name, kind): &(&str, AcknowledgeType)| {
                    let ranges = acknowledgements.iter().filter(|(_, other)| other == kind);
                    let count: usize = ranges.map(|(offsets, _)| offsets.clone().count()).sum();
                    (count > 0).then(|| format!("\"{name}\":{count}"))
                };
                let counts: Vec<String> = types.iter().filter_map(count).collect();
                fields += &format!(",\"ackTypeCounts\":{{{}}}", counts.join(","));
            }
            event("offsets_acknowledged", &fields, streams.out)?;
        }
        Ok(())
    }
}
