//! The standard workloads on which brokers are compared, and their setup.
//!
//! Every run creates its own topic, so that runs do not affect each other.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use client::Connection;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::compress::Codec;
use protocol::{ApiKey, Timestamp};

use crate::clock::{self, SECOND};
use crate::generator::end_to_end::{self, EndToEnd};
use crate::generator::endpoint::Endpoint;
use crate::generator::fetch::{self, FetchLoad};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, FETCH_VERSION, PRODUCE_VERSION, Topic};
use crate::rig::servers::RunningServer;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// 60 records of 1 KiB a request.
    Large,
    /// One record of 100 bytes a request, over many connections.
    Small,
    /// One record of 100 bytes a request with one request in flight, which measures request latency.
    Single,
    /// Fetch responses of 64 KiB from the page cache.
    Fetch,
    /// Producer to waiting consumer at a fixed rate.
    EndToEnd,
}

/// The workloads in the order in which they run.
pub const ALL: [Workload; 5] =
    [Workload::Large, Workload::Fetch, Workload::Small, Workload::Single, Workload::EndToEnd];

/// The workload settings that the command line can override. Zero keeps the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shape {
    pub connections: usize,
    pub in_flight: usize,
    pub partitions: i32,
    /// Records a request.
    pub records: usize,
    /// Bytes of a record's value.
    pub value_size: usize,
    /// Requests a second.
    pub rate: f64,
    /// With a producer id and sequences.
    pub idempotent: bool,
    /// The codec of the produced batches. If it is set, the values are compressible text.
    pub codec: Option<Codec>,
    /// The size of the records in a Fetch response; it must pass [`is_fetch_size`].
    pub fetch_size: usize,
}

impl Workload {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Large => "large",
            Self::Small => "small",
            Self::Single => "single",
            Self::Fetch => "fetch",
            Self::EndToEnd => "end-to-end",
        }
    }

    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        ALL.into_iter().find(|workload| workload.name() == name)
    }

    /// The label in a report.
    #[must_use]
    pub fn title(self) -> &'static str {
        match self {
            Self::Large => "produce, 60 records of 1 KiB a request, 4 connections x 5",
            Self::Small => "one 100 B record a request, 64 connections x 5",
            Self::Single => "one 100 B record a request, one connection, one in flight",
            Self::Fetch => "hot fetch, 64 KiB answers, 4 connections",
            Self::EndToEnd => "end to end at 1,650 requests/s",
        }
    }

    /// Lists the names of `workloads` with their titles.
    #[must_use]
    pub fn legend(workloads: &[Self]) -> String {
        workloads.iter().map(|it| format!("- `{}`: {}", it.name(), it.title())).collect::<Vec<_>>().join("\n")
    }

    fn defaults(self) -> Shape {
        let shape = Shape { connections: 4, in_flight: 5, partitions: 4, records: 60, ..Shape::default() };
        match self {
            Self::Large => Shape { value_size: 1024, ..shape },
            Self::Small => Shape { connections: 64, partitions: 16, records: 1, value_size: 100, ..shape },
            Self::Single => {
                Shape { connections: 1, in_flight: 1, partitions: 1, records: 1, value_size: 100, ..shape }
            }
            Self::Fetch => Shape { in_flight: 1, fetch_size: FETCH_SIZE, ..shape },
            Self::EndToEnd => Shape { records: 1, value_size: 100, rate: 1650.0, ..shape },
        }
    }

    /// Measures the workload for `seconds`, after a warm-up of a quarter of that.
    ///
    /// `on_window(false)` is called when the measured time begins and `on_window(true)` when it ends.
    pub fn run(
        self,
        at: impl Into<Endpoint>,
        seconds: f64,
        changed: &Shape,
        on_window: &mut dyn FnMut(bool),
    ) -> io::Result<Outcome> {
        let shape = self.defaults().with(changed);
        let at = at.into();
        let mut connection = at.connect()?;
        let topic = create_topic(&mut connection, self.name(), shape.partitions)?;
        let counted = (seconds * SECOND as f64) as u64;
        let until = Until::Time { warm: counted / 4, counted };
        match self {
            Self::Large | Self::Small | Self::Single => {
                let producers = if shape.idempotent { shape.connections } else { 0 };
                let load = ProduceLoad {
                    at,
                    topic,
                    batch: match shape.codec {
                        Some(codec) => Batch::of_text(shape.records, shape.value_size, codec),
                        None => Batch::new(shape.records, shape.value_size),
                    },
                    connections: shape.connections,
                    in_flight: shape.in_flight,
                    producers: (0..producers)
                        .map(|_| producer_id(&mut connection))
                        .collect::<io::Result<_>>()?,
                    rate: (shape.rate > 0.0).then_some(shape.rate),
                    until,
                };
                let outcome = produce::run_with_window(&load, on_window)?;
                has_at_least(&mut connection, &load.topic, outcome.records)?;
                Ok(outcome)
            }
            Self::Fetch => {
                let batch = Batch::of_size(FETCH_BATCH_SIZE);
                let batches = shape.fetch_size / FETCH_BATCH_SIZE;
                let responses_count = FETCHED_SIZE / shape.fetch_size;
                produce::fill(at.clone(), &topic, batch.clone(), responses_count * batches)?;
                wait_for_end(
                    &mut connection,
                    &topic,
                    (responses_count * batches) as i64 * i64::from(batch.record_count()),
                )?;
                let load = FetchLoad {
                    at,
                    topic,
                    connections: shape.connections,
                    in_flight: shape.in_flight,
                    max_bytes: shape.fetch_size as i32,
                    records: batches as u64 * u64::from(batch.record_count()),
                    responses_count: responses_count as u64,
                    until,
                };
                fetch::run_with_window(&load, on_window)
            }
            Self::EndToEnd => {
                let batch = Batch::new(1, shape.value_size);
                let load = EndToEnd { at, topic, batch, rate: shape.rate, warm: counted / 4, counted };
                end_to_end::run_with_window(&load, on_window)
            }
        }
    }
}

/// Resource types of configs.
pub(crate) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;

/// The sizes of a hot fetch's records, and of each batch in them.
const FETCH_SIZE: usize = 64 * 1024;
const FETCH_BATCH_SIZE: usize = 16 * 1024;
/// How much of each partition is read.
const FETCHED_SIZE: usize = 64 * 1024 * 1024;

/// Whether a response of `size` holds whole batches, and a partition has that many.
#[must_use]
pub fn is_fetch_size(size: usize) -> bool {
    size.is_multiple_of(FETCH_BATCH_SIZE) && size <= FETCHED_SIZE / 2
}

impl Shape {
    fn with(self, changed: &Self) -> Self {
        let pick = |defaults: usize, changed: usize| if changed == 0 { defaults } else { changed };
        Self {
            connections: pick(self.connections, changed.connections),
            in_flight: pick(self.in_flight, changed.in_flight),
            partitions: pick(self.partitions as usize, changed.partitions as usize) as i32,
            records: pick(self.records, changed.records),
            value_size: pick(self.value_size, changed.value_size),
            rate: if changed.rate > 0.0 { changed.rate } else { self.rate },
            idempotent: changed.idempotent,
            codec: changed.codec,
            fetch_size: pick(self.fetch_size, changed.fetch_size),
        }
    }
}

pub(crate) fn connect(at: SocketAddr) -> io::Result<Connection> {
    Connection::connect(at, "perf", Duration::from_secs(30)).map_err(io::Error::other)
}

/// Deletes all user topics of a broker that the rig has started, and returns their names.
pub(crate) fn delete_topics(broker: &RunningServer) -> io::Result<Vec<String>> {
    let mut connection = connect(broker.at)?;
    let metadata = connection.metadata(None).map_err(io::Error::other)?;
    let topics = metadata.topics.iter().filter(|topic| !topic.is_internal);
    let names: Vec<String> = topics.filter_map(|topic| topic.name.as_deref().map(str::to_owned)).collect();
    names.iter().try_for_each(|name| connection.delete_topic(name).map_err(io::Error::other))?;
    Ok(names)
}

/// Waits until a broker has removed the files of a deleted topic.
pub(crate) fn wait_until_removed(broker: &RunningServer, topic: &str) -> io::Result<()> {
    for _ in 0..1200 {
        let mut entries = std::fs::read_dir(broker.data())?.flatten();
        if !entries.any(|entry| entry.file_name().to_string_lossy().starts_with(topic)) {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Err(io::Error::other(format!("{topic} is not removed")))
}

/// Sets one config of a topic or a broker.
pub(crate) fn set_config(
    connection: &mut Connection,
    (resource_type, name): (i8, &str),
    key: &str,
    value: &str,
) -> io::Result<()> {
    const SET: i8 = 0;
    let config = AlterableConfig { name: key.into(), config_operation: SET, value: Some(value.into()) };
    let resource = AlterConfigsResource { resource_type, resource_name: name.into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = connection.call_highest(&request).map_err(io::Error::other)?;
    match response.responses.first().map(|entry| (entry.error_code, &entry.error_message)) {
        Some((0, _)) => Ok(()),
        other => Err(io::Error::other(format!("cannot set {key}={value} for {name}: {other:?}"))),
    }
}

/// Creates a topic with a unique name, and waits until its partitions have leaders.
pub(crate) fn create_topic(connection: &mut Connection, prefix: &str, partitions: i32) -> io::Result<Topic> {
    for (key, wanted) in [(ApiKey::Produce, PRODUCE_VERSION), (ApiKey::Fetch, FETCH_VERSION)] {
        let found = connection.version(key, wanted).map_err(io::Error::other)?;
        if found != wanted {
            return Err(io::Error::other(format!("the broker serves {key:?} up to version {found} only")));
        }
    }
    let name = format!("{prefix}-{}-{}", clock::wall_ms(), clock::now() % 1000);
    connection.create_topic(&name, partitions, 1, &[]).map_err(io::Error::other)?;
    let deadline = clock::now() + 30 * SECOND;
    loop {
        let metadata = connection.metadata(Some(&[&name])).map_err(io::Error::other)?;
        let found = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some(&name));
        let is_led = |topic: &&protocol::client::metadata::MetadataResponseTopic<'_>| {
            topic.error_code == 0
                && topic.partitions.len() == partitions as usize
                && topic
                    .partitions
                    .iter()
                    .all(|partition| partition.leader_id >= 0 && partition.error_code == 0)
        };
        if let Some(topic) = found.filter(is_led) {
            let topic = Topic { id: topic.topic_id, name, partitions };
            // A partition that has a leader in the metadata may still be opening its log.
            return wait_for_end(connection, &topic, 0).map(|()| topic);
        }
        if clock::now() > deadline {
            return Err(io::Error::other(format!("no broker leads the partitions of {name}")));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until ListOffsets returns `end` as the latest offset of every partition.
pub(crate) fn wait_for_end(connection: &mut Connection, topic: &Topic, end: i64) -> io::Result<()> {
    let deadline = clock::now() + 30 * SECOND;
    for partition in 0..topic.partitions {
        loop {
            match connection.list_offset(&topic.name, partition, Timestamp(-1)) {
                Ok((found, _)) if found.0 == end => break,
                result if clock::now() > deadline => {
                    return Err(io::Error::other(format!(
                        "{}-{partition} does not end at {end}: {result:?}",
                        topic.name
                    )));
                }
                Ok(_) | Err(client::Error::Kafka { .. }) => std::thread::sleep(Duration::from_millis(5)),
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }
    Ok(())
}

/// Checks that the topic has at least the acknowledged records. It may have more, because the last requests
/// were still in flight.
fn has_at_least(connection: &mut Connection, topic: &Topic, acknowledged: u64) -> io::Result<()> {
    let mut stored = 0;
    for partition in 0..topic.partitions {
        let (end, _) =
            connection.list_offset(&topic.name, partition, Timestamp(-1)).map_err(io::Error::other)?;
        stored += end.0.max(0) as u64;
    }
    if stored < acknowledged {
        return Err(io::Error::other(format!(
            "{acknowledged} records were acknowledged and {stored} are there"
        )));
    }
    Ok(())
}

pub(crate) fn producer_id(connection: &mut Connection) -> io::Result<(i64, i16)> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    let response = connection.call_highest(&request).map_err(io::Error::other)?;
    match response.error_code {
        0 => Ok((response.producer_id, response.producer_epoch)),
        code => Err(io::Error::other(format!("InitProducerId was answered with error {code}"))),
    }
}
