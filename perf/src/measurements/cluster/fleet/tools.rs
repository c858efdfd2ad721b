//! The requests that a UI, a lag exporter and a mirror repeat. Each is encoded once.
//!
//! Invariant: a response that lacks entries fails the run, so no broker is fast by doing less.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use client::Connection;
use protocol::client::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use protocol::client::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use protocol::client::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use protocol::client::metadata::{MetadataRequest, MetadataResponse};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse};
use protocol::header::read_response_header;
use protocol::{ApiKey, Message, Reader};

use super::LEAD;
use super::population::{LARGE_GROUP, Sizes, Topics};
use crate::generator::template::frame;
use crate::measurements::cluster::until;
use crate::rig::workload::TOPIC;

/// One kind of request.
pub(super) struct Chore {
    /// The name of its time in the report.
    pub quantity: &'static str,
    what: &'static str,
    period_s: f64,
    /// When the first request of a round is sent. All differ, and are within the period.
    first_s: f64,
    /// The frame, and how many entries a complete response has at least.
    request: fn(Sizes) -> (Vec<u8>, usize),
    /// The entries of a response that are complete and have no error.
    count: fn(&[u8]) -> Option<usize>,
}

pub(super) struct Tool {
    pub chore: &'static Chore,
    frame: Vec<u8>,
    entries_min: usize,
    /// The size of a response that was decoded and found complete.
    complete_size: usize,
}

const METADATA_VERSION: i16 = 12;
const CONFIGS_VERSION: i16 = 4;
pub(super) const LIST_OFFSETS_VERSION: i16 = 7;
const OFFSET_FETCH_VERSION: i16 = 9;
const DESCRIBE_VERSION: i16 = 0;
/// The last versions with topic names.
const FETCH_VERSION: i16 = 12;
pub(super) const COMMIT_VERSION: i16 = 9;
/// Decoding a larger response would take a CPU from the broker, so only its size is checked.
const DECODED_SIZE_MAX: usize = 256 << 10;

pub(super) static CHORES: [Chore; 7] = [
    Chore {
        quantity: "metadata_ms",
        what: "Metadata of all topics",
        period_s: 3.0,
        first_s: 0.5,
        request: |sizes| {
            (frame(&MetadataRequest { topics: None, ..Default::default() }, METADATA_VERSION), sizes.topics)
        },
        count: |bytes| {
            let response: MetadataResponse<'_> = decode(bytes, ApiKey::Metadata, METADATA_VERSION)?;
            let topics = response.topics.iter().filter(|topic| topic.error_code == 0);
            Some(topics.filter(|topic| topic.partitions.iter().all(|it| it.leader_id >= 0)).count())
        },
    },
    Chore {
        quantity: "describe_configs_ms",
        what: "DescribeConfigs of three tenths of the topics",
        period_s: 13.0,
        first_s: 7.2,
        request: |sizes| {
            let resource = |name: String| DescribeConfigsResource {
                resource_type: TOPIC,
                resource_name: name.into(),
                configuration_keys: None,
            };
            let count = sizes.topics * 3 / 10;
            let resources = sizes.remote().names.into_iter().take(count).map(resource).collect();
            let request = DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
            (frame(&request, CONFIGS_VERSION), count)
        },
        count: |bytes| {
            let response: DescribeConfigsResponse<'_> =
                decode(bytes, ApiKey::DescribeConfigs, CONFIGS_VERSION)?;
            Some(response.results.iter().filter(|it| it.error_code == 0 && !it.configs.is_empty()).count())
        },
    },
    Chore {
        quantity: "list_offsets_ms",
        what: "ListOffsets of the broker's partitions",
        period_s: 6.0,
        first_s: 2.0,
        request: |sizes| (frame(&list_offsets(&sizes.local()), LIST_OFFSETS_VERSION), sizes.local().count()),
        count: |bytes| {
            let response: ListOffsetsResponse<'_> = decode(bytes, ApiKey::ListOffsets, LIST_OFFSETS_VERSION)?;
            Some(response.topics.iter().flat_map(|it| &it.partitions).filter(|it| it.offset == 1).count())
        },
    },
    Chore {
        quantity: "offset_fetch_ms",
        what: "OffsetFetch of the large group",
        period_s: 6.0,
        first_s: 2.4,
        request: |sizes| {
            let group = OffsetFetchRequestGroup {
                group_id: LARGE_GROUP.into(),
                member_id: None,
                member_epoch: -1,
                topics: None,
            };
            let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
            (frame(&request, OFFSET_FETCH_VERSION), sizes.subscribed().count())
        },
        count: |bytes| {
            let response: OffsetFetchResponse<'_> = decode(bytes, ApiKey::OffsetFetch, OFFSET_FETCH_VERSION)?;
            let partitions = response.groups.first()?.topics.iter().flat_map(|topic| &topic.partitions);
            Some(partitions.filter(|it| it.committed_offset == 1).count())
        },
    },
    Chore {
        quantity: "group_describe_ms",
        what: "ConsumerGroupDescribe of it",
        period_s: 7.0,
        first_s: 2.8,
        request: |sizes| {
            let request =
                ConsumerGroupDescribeRequest { group_ids: vec![LARGE_GROUP.into()], ..Default::default() };
            (frame(&request, DESCRIBE_VERSION), sizes.members())
        },
        count: |bytes| {
            let response: ConsumerGroupDescribeResponse<'_> =
                decode(bytes, ApiKey::ConsumerGroupDescribe, DESCRIBE_VERSION)?;
            Some(response.groups.first()?.members.len())
        },
    },
    Chore {
        quantity: "fetch_ms",
        what: "a Fetch of the broker's partitions without a session",
        period_s: 4.0,
        first_s: 1.0,
        request: |sizes| {
            let local = sizes.local();
            let partition =
                |partition| FetchPartition { partition, partition_max_bytes: 1 << 20, ..Default::default() };
            let topics = local.names.iter().map(|name| FetchTopic {
                topic: name.into(),
                partitions: (0..local.partitions).map(partition).collect(),
                ..Default::default()
            });
            let request = FetchRequest {
                replica_id: -1,
                max_bytes: 50 << 20,
                topics: topics.collect(),
                ..Default::default()
            };
            (frame(&request, FETCH_VERSION), local.count())
        },
        count: |bytes| {
            let response: FetchResponse<'_> = decode(bytes, ApiKey::Fetch, FETCH_VERSION)?;
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            Some(
                partitions
                    .filter(|it| it.records.as_ref().is_some_and(|records| !records.is_empty()))
                    .count(),
            )
        },
    },
    Chore {
        quantity: "offset_commit_ms",
        what: "an OffsetCommit of them",
        period_s: 5.0,
        first_s: 1.6,
        request: |sizes| (frame(&commit("mirror", &sizes.local()), COMMIT_VERSION), sizes.local().count()),
        count: |bytes| {
            let response: OffsetCommitResponse<'_> = decode(bytes, ApiKey::OffsetCommit, COMMIT_VERSION)?;
            Some(response.topics.iter().flat_map(|it| &it.partitions).filter(|it| it.error_code == 0).count())
        },
    },
];

/// The requests and their periods, for the report's method.
pub(super) fn describe() -> String {
    CHORES.each_ref().map(|chore| format!("{} every {} s", chore.what, chore.period_s)).join(", ")
}

/// Waits until each request gets a complete response.
pub(super) fn prepare(at: SocketAddr, sizes: Sizes) -> io::Result<Vec<Tool>> {
    let mut connection = connect(at)?;
    let tool = |chore: &'static Chore| {
        let (frame, entries_min) = (chore.request)(sizes);
        let complete_size = until(&format!("{} is complete", chore.what), || {
            connection.send_bytes(&frame).ok()?;
            let response = connection.recv_frame().ok()?;
            ((chore.count)(response)? >= entries_min).then_some(response.len())
        })?;
        Ok(Tool { chore, frame, entries_min, complete_size })
    };
    CHORES.iter().map(tool).collect()
}

/// A cold Kafka takes long to create thousands of logs.
pub(super) fn connect(at: SocketAddr) -> io::Result<Connection> {
    Connection::connect(at, "perf", Duration::from_mins(5)).map_err(io::Error::other)
}

impl Tool {
    /// Returns the time from the start of the request to the end of the response.
    pub fn call(&self, connection: &mut Connection) -> io::Result<Duration> {
        let began = Instant::now();
        connection.send_bytes(&self.frame).map_err(io::Error::other)?;
        let response = connection.recv_frame().map_err(io::Error::other)?;
        let took = began.elapsed();
        let is_complete = match response.len() {
            ..DECODED_SIZE_MAX => (self.chore.count)(response).is_some_and(|count| count >= self.entries_min),
            size => size >= self.complete_size / 100 * 99,
        };
        if is_complete {
            Ok(took)
        } else {
            Err(io::Error::other(format!("{} was incomplete", self.chore.what)))
        }
    }

    /// Sends the request at `haste` times its pace, until the sender of `stop` is dropped. The times are
    /// fixed, so a slow broker gets as many requests as a fast one.
    pub fn repeat(&self, at: SocketAddr, haste: f64, stop: &Receiver<()>) -> io::Result<()> {
        let mut connection = connect(at)?;
        let mut due =
            Instant::now() + Duration::from_nanos(LEAD) + Duration::from_secs_f64(self.chore.first_s / haste);
        while stop.recv_timeout(due.saturating_duration_since(Instant::now()))
            == Err(RecvTimeoutError::Timeout)
        {
            self.call(&mut connection)?;
            due += Duration::from_secs_f64(self.chore.period_s / haste);
        }
        Ok(())
    }
}

/// For the latest offset of every partition.
pub(super) fn list_offsets(topics: &Topics) -> ListOffsetsRequest<'_> {
    let partition =
        |partition_index| ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp: -1 };
    let all = topics.names.iter().map(|name| ListOffsetsTopic {
        name: name.into(),
        partitions: (0..topics.partitions).map(partition).collect(),
    });
    ListOffsetsRequest { replica_id: -1, topics: all.collect(), ..Default::default() }
}

/// Of offset 1 for every partition, by a client that is no member.
pub(super) fn commit<'a>(group: &'a str, topics: &'a Topics) -> OffsetCommitRequest<'a> {
    let partition = |partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_offset: 1,
        ..Default::default()
    };
    let all = topics.names.iter().map(|name| OffsetCommitRequestTopic {
        name: name.into(),
        partitions: (0..topics.partitions).map(partition).collect(),
        ..Default::default()
    });
    OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: all.collect(),
        ..Default::default()
    }
}

fn decode<'a, R: Message<'a>>(bytes: &'a [u8], key: ApiKey, version: i16) -> Option<R> {
    let mut reader = Reader::new(bytes);
    read_response_header(&mut reader, key, version).ok()?;
    R::decode(&mut reader, version).ok()
}
