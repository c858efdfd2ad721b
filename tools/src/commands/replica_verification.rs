//! `kafka-replica-verification.sh`: fetches from all replicas of partitions, and reports where they differ.
//!
//! Each round sends one Fetch to every broker, and compares the batches up to the high watermark. While a
//! broker is down, its partitions are not compared. A partition with an error is retried, and the tool exits
//! if it may read none.

use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use client::Connection;
use kafka_client::cluster::{Cluster, Route};
use kafka_client::failure::Exception;
use kafka_client::{calendar, pattern, signals};
use metadata::config::Props;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::records::MixedBatches;
use protocol::{ApiKey, ErrorCode, Timestamp};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

pub static TOOL: Tool = Tool {
    name: "replica-verification",
    script: "kafka-replica-verification.sh",
    class: "ReplicaVerificationTool",
    description: "Compare the replicas of partitions batch by batch, and report lag and mismatches.",
    examples: &["--broker-list localhost:9092 --topics-include orders"],
    grammar: Grammar::Flat,
    options: OPTIONS,
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

static OPTIONS: &[Opt] = &[
    Opt::text(&["broker-list"], "host:port,...", "Required. Brokers to connect to."),
    Opt::number(&["fetch-size"], "Integer", "bytes", "Limit per partition in each Fetch request.")
        .default("1048576"),
    Opt::number(&["max-wait-ms"], "Integer", "ms", "How long a Fetch request waits for new records.")
        .default("1000"),
    Opt::text(&["topics-include"], "regex", "Compare the topics whose whole name matches.").default(".*"),
    Opt::number(
        &["time"],
        "Long",
        "time",
        "Where to start: a timestamp in epoch milliseconds, -1 for the log end or -2 for the log start.",
    )
    .default("-1"),
    Opt::number(&["report-interval-ms"], "Long", "ms", "Time between lag reports.").default("30000"),
];

/// This replica id may fetch from followers, and is not tracked as a replica.
const DEBUGGING_CONSUMER: i32 = -2;
/// The last Fetch version that identifies topics by name.
const FETCH_VERSION_MAX: i16 = 12;
/// The shortest time of a round that verifies nothing. A broker responds to a Fetch with an error at once.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

type Key = (String, i32);

/// The verification state of a partition.
struct Verified {
    replicas: Vec<i32>,
    /// The replicas have been compared up to this offset.
    offset: i64,
}

/// One replica's Fetch result in a round.
struct Fetched {
    error_code: i16,
    high_watermark: i64,
    /// The last offset, next offset and CRC of each batch.
    batches: Vec<(i64, i64, u32)>,
}

struct Verification {
    partitions: BTreeMap<Key, Verified>,
    connections: BTreeMap<i32, Connection>,
    /// The errors that have been reported, by topic.
    warned: BTreeSet<(String, i16)>,
    fetch_size: i32,
    wait_ms: i32,
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    streams.log("WARN", TOOL.class, "This tool is deprecated and may be removed in a future major release.");
    options.require(&["broker-list"])?;
    let servers = options.value("broker-list").unwrap_or_default();
    given::check_servers(servers)?;
    let expression = options.value("topics-include").unwrap_or_default();
    let wanted = pattern::TopicPattern::new(expression)?;
    let time = options.number::<i64>("time")?.unwrap_or(-1);
    let interval = options.number::<i64>("report-interval-ms")?.and_then(|ms| u64::try_from(ms).ok());
    let interval = Duration::from_millis(interval.unwrap_or_default());

    let mut cluster = Cluster::new(servers, false, Props::new())?;
    let mut partitions = BTreeMap::new();
    for topic in cluster.topics(None)?.into_iter().filter(|topic| wanted.matches(&topic.name)) {
        for partition in topic.partitions {
            if partition.leader < 0 {
                kafka_client::warning::warn(&format!(
                    "skipping {}-{}, which has no leader.",
                    topic.name, partition.index
                ));
                continue;
            }
            let offset = cluster.call("listOffsets", Route::Broker(partition.leader), |connection| {
                connection.list_offset(&topic.name, partition.index, Timestamp(time))
            })?;
            let verified = Verified { replicas: partition.replicas, offset: offset.0.0.max(0) };
            partitions.insert((topic.name.clone(), partition.index), verified);
        }
    }
    if partitions.is_empty() {
        let text = "No topics found. [topics-include] if specified, is either filtering out all topics or there is no topic.";
        streams.log("ERROR", TOOL.class, text);
        return Ok(1);
    }
    signals::watch();
    let now = calendar::log_time(calendar::now());
    writeln!(streams.out, "{now}: verification process is started")?;
    streams.out.flush()?;
    let mut verification = Verification {
        partitions,
        connections: BTreeMap::new(),
        warned: BTreeSet::new(),
        fetch_size: options.number("fetch-size")?.unwrap_or_default(),
        wait_ms: options.number("max-wait-ms")?.unwrap_or_default(),
    };
    // A broker that is down must not delay the others for long.
    cluster.set_timeout(Duration::from_secs(1));
    let mut reported = Instant::now();
    while !signals::is_stopped() {
        let Some((lag, key, offset)) = verification.round(&mut cluster, streams)? else { return Ok(1) };
        if reported.elapsed() > interval {
            let count = verification.partitions.len();
            writeln!(
                streams.out,
                "{}: max lag is {lag} for partition {}-{} at offset {offset} among {count} partitions",
                calendar::log_time(calendar::now()),
                key.0,
                key.1
            )?;
            streams.out.flush()?;
            reported = Instant::now();
        }
    }
    Ok(0)
}

impl Verification {
    /// Fetches from all brokers and compares. Returns the largest lag with its partition and offset, or
    /// `None` if the batch offsets of two replicas differ, which ends the verification.
    fn round(
        &mut self,
        cluster: &mut Cluster,
        streams: &mut Streams<'_>,
    ) -> Result<Option<(i64, Key, i64)>, EarlyExit> {
        let began = Instant::now();
        let brokers: BTreeSet<i32> =
            self.partitions.values().flat_map(|partition| &partition.replicas).copied().collect();
        let mut fetched: BTreeMap<Key, BTreeMap<i32, Fetched>> = BTreeMap::new();
        for broker in brokers {
            // An unreachable broker returns nothing, and is retried in the next round.
            for (key, part) in self.fetch(cluster, broker) {
                fetched.entry(key).or_default().insert(broker, part);
            }
        }
        self.report_errors(&fetched)?;
        let mut has_advanced = false;
        let mut largest: Option<(i64, Key, i64)> = None;
        for (key, verified) in &mut self.partitions {
            let replicas = fetched.remove(key).unwrap_or_default();
            let end = replicas.values().map(|replica| replica.high_watermark).max().unwrap_or(-1);
            let start = verified.offset;
            if replicas.len() == verified.replicas.len() && !compare(key, verified, &replicas, streams)? {
                return Ok(None);
            }
            has_advanced |= verified.offset != start;
            let lag = end - verified.offset;
            if largest.as_ref().is_none_or(|known| lag > known.0) {
                largest = Some((lag, key.clone(), verified.offset));
            }
        }
        if !has_advanced {
            std::thread::sleep(RETRY_BACKOFF.saturating_sub(began.elapsed()));
        }
        Ok(largest)
    }

    /// Warns once about each error of a topic. Fails if Read is denied for all partitions.
    fn report_errors(&mut self, fetched: &BTreeMap<Key, BTreeMap<i32, Fetched>>) -> Result<(), Exception> {
        let is_denied = |it: &Fetched| it.error_code == ErrorCode::TopicAuthorizationFailed.code();
        if fetched.len() == self.partitions.len()
            && fetched.values().flat_map(BTreeMap::values).all(is_denied)
        {
            let mut topics = Vec::from_iter(fetched.keys().map(|(topic, _)| topic.as_str()));
            topics.dedup();
            return Err(Exception::unauthorized(&topics));
        }
        for ((topic, index), replicas) in fetched {
            for (broker, replica) in replicas.iter().filter(|(_, it)| it.error_code != 0) {
                if self.warned.insert((topic.clone(), replica.error_code)) {
                    let error = Exception::of_code(replica.error_code, None);
                    kafka_client::warning::warn(&format!(
                        "cannot fetch {topic}-{index} from broker {broker}; retrying. {}",
                        error.message()
                    ));
                }
            }
        }
        Ok(())
    }

    fn fetch(&mut self, cluster: &mut Cluster, broker: i32) -> Vec<(Key, Fetched)> {
        let mut topics: Vec<FetchTopic<'static>> = Vec::new();
        for ((topic, partition), verified) in &self.partitions {
            if !verified.replicas.contains(&broker) {
                continue;
            }
            let row = FetchPartition {
                partition: *partition,
                fetch_offset: verified.offset,
                log_start_offset: 0,
                partition_max_bytes: self.fetch_size,
                ..FetchPartition::default()
            };
            match topics.last_mut().filter(|last| last.topic == *topic) {
                Some(last) => last.partitions.push(row),
                None => topics.push(FetchTopic {
                    topic: topic.clone().into(),
                    partitions: vec![row],
                    ..FetchTopic::default()
                }),
            }
        }
        let request = FetchRequest {
            replica_id: DEBUGGING_CONSUMER,
            max_wait_ms: self.wait_ms,
            min_bytes: 1,
            max_bytes: i32::MAX,
            topics,
            ..FetchRequest::default()
        };
        let connection = match self.connections.entry(broker) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => match cluster.connect(Route::Broker(broker)) {
                Ok(connection) => entry.insert(connection),
                Err(_) => return Vec::new(),
            },
        };
        let response = connection
            .version(ApiKey::Fetch, FETCH_VERSION_MAX)
            .and_then(|version| connection.call(&request, version));
        let Ok(response) = response else {
            self.connections.remove(&broker);
            return Vec::new();
        };
        let mut found = Vec::new();
        for topic in &response.responses {
            for row in &topic.partitions {
                let batches = MixedBatches::new(row.records.as_deref().unwrap_or_default()).flatten();
                let batches = batches.map(|batch| {
                    let last = batch.last_offset().0;
                    (last, last + 1, checksum(&batch))
                });
                let fetched = Fetched {
                    error_code: row.error_code,
                    high_watermark: row.high_watermark,
                    batches: batches.collect(),
                };
                found.push(((topic.topic.to_string(), row.partition_index), fetched));
            }
        }
        found
    }
}

fn checksum(batch: &protocol::records::MixedBatch<'_>) -> u32 {
    match batch {
        protocol::records::MixedBatch::V2(batch) => batch.crc(),
        protocol::records::MixedBatch::Old(message) => message.crc(),
    }
}

/// Compares the batches that all replicas have below the high watermark.
fn compare(
    key: &Key,
    verified: &mut Verified,
    replicas: &BTreeMap<i32, Fetched>,
    streams: &mut Streams<'_>,
) -> Result<bool, EarlyExit> {
    let partition = format!("{}-{}", key.0, key.1);
    for at in 0.. {
        let mut first: Option<(i32, i64, u32)> = None;
        let mut next = -1;
        for (&replica, fetched) in replicas {
            let batch = fetched.batches.get(at).filter(|batch| batch.0 < fetched.high_watermark);
            let Some(&(offset, behind, crc)) = batch else { return Ok(true) };
            let Some((other, expected, expected_crc)) = first else {
                first = Some((replica, offset, crc));
                next = behind;
                continue;
            };
            let now = calendar::log_time(calendar::now());
            if offset != expected {
                writeln!(
                    streams.out,
                    "{now}: partition {partition}: replica {other}'s offset {expected} doesn't match replica {replica}'s offset \
                     {offset}"
                )?;
                return Ok(false);
            }
            if crc != expected_crc {
                writeln!(
                    streams.out,
                    "{now}: partition {partition} has unmatched checksum at offset {offset}; replica {other}'s checksum \
                     {expected_crc}; replica {replica}'s checksum {crc}"
                )?;
            }
        }
        if replicas.is_empty() {
            return Ok(true);
        }
        verified.offset = next;
    }
    Ok(true)
}
