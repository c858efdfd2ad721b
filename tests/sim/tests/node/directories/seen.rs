//! Builds the description tables from a node's responses.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::FetchedRecord;
use protocol::client::consumer_group_describe::ConsumerGroupDescribeRequest;
use protocol::client::consumer_protocol_assignment::ConsumerProtocolAssignment;
use protocol::client::describe_client_quotas::DescribeClientQuotasRequest;
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::describe_groups::DescribeGroupsRequest;
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::client::list_groups::ListGroupsRequest;
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::metadata::MetadataRequest;
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use protocol::client::share_group_describe::ShareGroupDescribeRequest;
use protocol::client::streams_group_describe::StreamsGroupDescribeRequest;
use protocol::records::Batches;
use protocol::{Offset, ProducerId, Reader, Request};

use super::tables::{Digest, Tables};

/// A broker to query.
pub trait Peer {
    fn round_trip<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Q::Response<'static>;
}

fn call<'m, Q: Request<'m>>(peer: &mut impl Peer, version: i16, request: &Q) -> Q::Response<'static> {
    peer.round_trip(version, request)
}

/// Builds all tables. Only the partitions in `holes`, named like `topic-0`, may have unreadable offsets.
pub fn tables(peer: &mut impl Peer, expected: &Tables, holes: &[&str]) -> Tables {
    let mut seen = Tables::default();
    metadata(peer, &mut seen);
    offsets(peer, expected, &mut seen);
    records(peer, expected, holes, &mut seen);
    producers(peer, expected, &mut seen);
    transactions(peer, &mut seen);
    groups(peer, &mut seen);
    configs(peer, expected, &mut seen);
    quotas(peer, &mut seen);
    seen
}

fn list(ids: &[i32]) -> String {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Formats a string with the tables' placeholders for null and empty.
fn word(text: Option<&str>) -> String {
    match text {
        None => "-".to_owned(),
        Some("") => "=".to_owned(),
        Some(text) if text.len() > 48 => format!("long:{}", text.len()),
        Some(text) => text.to_owned(),
    }
}

fn number(value: impl Into<i64>) -> String {
    let value = value.into();
    if value < 0 { "-".to_owned() } else { value.to_string() }
}

fn metadata(peer: &mut impl Peer, seen: &mut Tables) {
    let response = call(peer, 12, &MetadataRequest { topics: None, ..MetadataRequest::default() });
    for topic in &response.topics {
        let name = topic.name.as_deref().expect("all are named");
        let set = dynamic(peer, 2, name, 1).into_iter().map(|(key, value, _)| format!("{key}={value}"));
        let set = set.collect::<Vec<_>>().join(";");
        let id = topic.topic_id;
        let count = topic.partitions.len();
        seen.add("topics", format!("{name}\t{id}\t{count}\t{}\t{set}", topic.is_internal));
        let mut partitions = topic.partitions.clone();
        partitions.sort_by_key(|partition| partition.partition_index);
        for partition in &partitions {
            let index = partition.partition_index;
            let leader = number(partition.leader_id);
            let replicas = list(&partition.replica_nodes);
            let isr = list(&partition.isr_nodes);
            seen.add("partitions", format!("{name}\t{index}\t{leader}\t{replicas}\t{isr}"));
        }
    }
}

/// The key, value and source of each dynamic config of a resource.
fn dynamic(peer: &mut impl Peer, kind: i8, name: &str, source: i8) -> Vec<(String, String, i8)> {
    let resource = DescribeConfigsResource {
        resource_type: kind,
        resource_name: name.to_owned().into(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
    let response = call(peer, 4, &request);
    assert_eq!(response.results[0].error_code, 0, "{name}");
    let is_set = |of: i8| if source == 1 { of == 1 } else { !matches!(of, 4 | 5) };
    let set = response.results[0].configs.iter().filter(|config| is_set(config.config_source));
    let mut set: Vec<_> = set
        .map(|config| {
            (config.name.to_string(), config.value.as_deref().unwrap_or("-").to_owned(), config.config_source)
        })
        .collect();
    set.sort();
    set
}

fn configs(peer: &mut impl Peer, expected: &Tables, seen: &mut Tables) {
    let mut resources: Vec<(String, String)> =
        expected.rows("dynamic-configs").map(|row| (row[0].to_owned(), row[1].to_owned())).collect();
    resources.dedup();
    for (kind, name) in resources {
        let code = match &*kind {
            "BROKER" => 4,
            "CLIENT_METRICS" => 16,
            _ => 32,
        };
        for (key, value, source) in dynamic(peer, code, if name == "<default>" { "" } else { &name }, 0) {
            let source = match source {
                2 => "DYNAMIC_BROKER_CONFIG",
                3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
                7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
                8 => "DYNAMIC_GROUP_CONFIG",
                _ => "?",
            };
            seen.add("dynamic-configs", format!("{kind}\t{name}\t{key}\t{value}\t{source}"));
        }
    }
}

fn quotas(peer: &mut impl Peer, seen: &mut Tables) {
    let response = call(peer, 1, &DescribeClientQuotasRequest::default());
    for entry in response.entries.iter().flatten() {
        let mut parts: Vec<String> = (entry.entity.iter())
            .map(|part| {
                format!("{}={}", part.entity_type, part.entity_name.as_deref().unwrap_or("<default>"))
            })
            .collect();
        parts.sort();
        for value in &entry.values {
            seen.add("quotas", format!("{}\t{}\t{:.1}", parts.join(","), value.key, value.value));
        }
    }
}

fn list_offset(peer: &mut impl Peer, topic: &str, index: i32, timestamp: i64, committed: bool) -> (i64, i64) {
    let partition = ListOffsetsPartition { partition_index: index, current_leader_epoch: -1, timestamp };
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(committed),
        topics: vec![ListOffsetsTopic { name: topic.to_owned().into(), partitions: vec![partition] }],
        ..ListOffsetsRequest::default()
    };
    let response = call(peer, 8, &request);
    let row = &response.topics[0].partitions[0];
    assert_eq!(row.error_code, 0, "{topic}-{index}");
    (row.offset, row.timestamp)
}

fn offsets(peer: &mut impl Peer, expected: &Tables, seen: &mut Tables) {
    for row in expected.rows("offsets") {
        let topic = row[0];
        let index = row[1].parse().expect("a number");
        let (start, _) = list_offset(peer, topic, index, -2, false);
        let (end, _) = list_offset(peer, topic, index, -1, false);
        let (stable, _) = list_offset(peer, topic, index, -1, true);
        let (offset, timestamp) = list_offset(peer, topic, index, -3, false);
        seen.add("offsets", format!("{topic}\t{index}\t{start}\t{end}\t{stable}\t{offset}\t{timestamp}"));
    }
    for row in expected.rows("times") {
        let topic = row[0];
        let index = row[1].parse().expect("a number");
        let (offset, timestamp) = list_offset(peer, topic, index, row[2].parse().expect("a time"), false);
        let found = if offset < 0 { "-\t-".to_owned() } else { format!("{offset}\t{timestamp}") };
        seen.add("times", format!("{topic}\t{index}\t{}\t{found}", row[2]));
    }
}

const CORRUPT_MESSAGE: i16 = 2;

fn fetch(
    peer: &mut impl Peer,
    topic: &str,
    partition: i32,
    from: i64,
    committed: bool,
) -> PartitionData<'static> {
    let partitions = vec![FetchPartition {
        partition,
        fetch_offset: from,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    }];
    let request = FetchRequest {
        max_bytes: 1 << 20,
        isolation_level: i8::from(committed),
        topics: vec![FetchTopic { topic: topic.to_owned().into(), partitions, ..FetchTopic::default() }],
        ..FetchRequest::default()
    };
    let row = call(peer, 12, &request).responses.remove(0).partitions.remove(0);
    assert!([0, CORRUPT_MESSAGE].contains(&row.error_code), "{topic}-{partition} at {from}: {row:?}");
    row
}

/// Fetches the records from offset `from`. Also returns their raw batches.
fn read(
    peer: &mut impl Peer,
    topic: &str,
    index: i32,
    from: i64,
    committed: bool,
    holes: &[&str],
) -> (Vec<FetchedRecord>, Vec<u8>) {
    let mut records = Vec::new();
    let mut all = Vec::new();
    let mut at = Offset(from);
    loop {
        let row = fetch(peer, topic, index, at.0, committed);
        if row.error_code == CORRUPT_MESSAGE {
            assert!(holes.contains(&&*format!("{topic}-{index}")), "{topic}-{index} has a hole at {at}");
            // Skips an unreadable offset. The missing record changes the partition's digest.
            assert!(at.0 < list_offset(peer, topic, index, -1, false).0, "{topic}-{index} cannot be read");
            at.0 += 1;
            continue;
        }
        let aborted = row.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|row| (Offset(row.first_offset), ProducerId(row.producer_id))).collect();
        let bytes = row.records.as_deref().unwrap_or_default();
        let (more, next) = client::decode_committed(bytes, at, aborted).expect("sound batches");
        if next == at {
            return (records, all);
        }
        records.extend(more);
        // The last batch may be partial.
        let whole = Batches::new(bytes).map_while(Result::ok).map(|batch| batch.total_len()).sum();
        all.extend_from_slice(&bytes[..whole]);
        at = next;
    }
}

fn records(peer: &mut impl Peer, expected: &Tables, holes: &[&str], seen: &mut Tables) {
    for row in expected.rows("records") {
        let topic = row[0];
        let index = row[1].parse().expect("a number");
        let end: i64 = row[2].parse().expect("an offset");
        let (start, _) = list_offset(peer, topic, index, -2, false);
        let (records, bytes) = read(peer, topic, index, start, false, holes);
        let (committed, _) = read(peer, topic, index, start, true, holes);
        let mut committed = committed.iter().map(|record| record.offset).peekable();
        let mut digest = Digest::default();
        for record in records.iter().filter(|record| record.offset.0 < end) {
            let is_visible = committed.next_if_eq(&record.offset).is_some();
            digest.add(&format!("{} {}", shown_record(record), i32::from(is_visible)));
        }
        seen.add("records", format!("{topic}\t{index}\t{end}\t{}", digest.text()));
        let mut digest = Digest::default();
        for batch in Batches::new(&bytes).map(|batch| batch.expect("it was read")) {
            if batch.last_offset().0 < end {
                digest.add(&shown_batch(&batch));
            }
        }
        seen.add("batches", format!("{topic}\t{index}\t{end}\t{}", digest.text()));
    }
}

fn shown_batch(batch: &protocol::records::BatchView<'_>) -> String {
    format!(
        "{} {} {} {} {} {} {} {} {} {} {} {}",
        batch.base_offset(),
        batch.last_offset(),
        batch.record_count(),
        batch.leader_epoch(),
        batch.producer_id(),
        batch.producer_epoch(),
        batch.base_sequence(),
        batch.is_transactional(),
        batch.is_control(),
        format!("{:?}", batch.codec().expect("a known codec")).to_lowercase(),
        batch.total_len(),
        batch.crc(),
    )
}

fn shown_record(record: &FetchedRecord) -> String {
    let headers = record.headers.iter();
    let headers: Vec<String> =
        headers.map(|(name, value)| format!("{}:{}", shown(Some(name)), shown(value.as_deref()))).collect();
    let headers = if headers.is_empty() { "-".to_owned() } else { headers.join(";") };
    let key = shown(record.key.as_deref());
    let value = shown(record.value.as_deref());
    format!("{} {} {key} {value} {headers}", record.offset, record.timestamp)
}

/// Formats bytes as in the tables.
fn shown(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "-".to_owned(),
        Some(bytes) if bytes.len() > 48 => format!("long:{}", bytes.len()),
        Some(bytes) => format!("={}", STANDARD.encode(bytes)),
    }
}

fn producers(peer: &mut impl Peer, expected: &Tables, seen: &mut Tables) {
    for row in expected.rows("offsets") {
        let topic = row[0];
        let index = row[1].parse().expect("a number");
        let topics = vec![TopicRequest { name: topic.to_owned().into(), partition_indexes: vec![index] }];
        let response = call(peer, 0, &DescribeProducersRequest { topics });
        let partition = &response.topics[0].partitions[0];
        assert_eq!(partition.error_code, 0, "{topic}-{index}");
        for of in &partition.active_producers {
            let id = of.producer_id;
            let epoch = of.producer_epoch;
            let sequence = of.last_sequence;
            let time = of.last_timestamp;
            let coordinator = number(of.coordinator_epoch);
            let first = number(of.current_txn_start_offset);
            let row = format!("{topic}\t{index}\t{id}\t{epoch}\t{sequence}\t{time}\t{coordinator}\t{first}");
            seen.add("producers", row);
        }
    }
}

fn transactions(peer: &mut impl Peer, seen: &mut Tables) {
    let all =
        call(peer, 1, &ListTransactionsRequest { duration_filter: -1, ..ListTransactionsRequest::default() });
    let transactional_ids =
        all.transaction_states.iter().map(|state| state.transactional_id.clone()).collect();
    for state in call(peer, 0, &DescribeTransactionsRequest { transactional_ids }).transaction_states {
        assert_eq!(state.error_code, 0, "{}", state.transactional_id);
        let mut partitions: Vec<String> = (state.topics.iter())
            .flat_map(|of| of.partitions.iter().map(|index| format!("{}-{index}", of.topic)))
            .collect();
        partitions.sort();
        let row = [
            state.transactional_id.to_string(),
            state.transaction_state.to_string(),
            state.producer_id.to_string(),
            state.producer_epoch.to_string(),
            state.transaction_timeout_ms.to_string(),
            number(state.transaction_start_time_ms),
            partitions.join(","),
        ];
        seen.add("transactions", row.join("\t"));
    }
}

fn groups(peer: &mut impl Peer, seen: &mut Tables) {
    let all = call(peer, 5, &ListGroupsRequest::default());
    for group in &all.groups {
        // A Kafka without ListGroups v5 has only classic groups.
        let group_type = if group.group_type.is_empty() { "classic" } else { &group.group_type };
        let name = &*group.group_id;
        let (initial, rest) = group_type.split_at(1);
        let kind = initial.to_uppercase() + rest;
        let protocol_type = word(Some(&group.protocol_type));
        seen.add("group-list", format!("{name}\t{kind}\t{protocol_type}\t{}", group.group_state));
        let offsets = if kind == "Share" { share_offsets(peer, name) } else { committed_offsets(peer, name) };
        for ((topic, index), text) in offsets {
            seen.add("groups", format!("{name}\t{topic}\t{index}\t{text}"));
        }
        match &*kind {
            "Consumer" => consumer_members(peer, name, seen),
            "Share" => share_members(peer, name, seen),
            "Streams" => streams_members(peer, name, seen),
            _ => classic_members(peer, name, seen),
        }
    }
}

/// The offset, the leader epoch and the metadata of each partition.
fn committed_offsets(peer: &mut impl Peer, name: &str) -> BTreeMap<(String, i32), String> {
    let of = OffsetFetchRequestGroup {
        group_id: name.to_owned().into(),
        member_epoch: -1,
        topics: None,
        ..Default::default()
    };
    let response = call(peer, 9, &OffsetFetchRequest { groups: vec![of], ..OffsetFetchRequest::default() });
    assert_eq!(response.groups[0].error_code, 0, "{name}");
    let mut rows = BTreeMap::new();
    for topic in &response.groups[0].topics {
        for row in &topic.partitions {
            let epoch = number(row.committed_leader_epoch);
            let metadata = word(row.metadata.as_deref());
            let text = format!("{}\t{epoch}\t{metadata}", row.committed_offset);
            rows.insert((topic.name.to_string(), row.partition_index), text);
        }
    }
    rows
}

/// The start offset, the leader epoch and the lag of each partition. Kafka's admin client has none of them
/// without a start offset.
fn share_offsets(peer: &mut impl Peer, name: &str) -> BTreeMap<(String, i32), String> {
    let of = DescribeShareGroupOffsetsRequestGroup { group_id: name.to_owned().into(), topics: None };
    let response = call(peer, 1, &DescribeShareGroupOffsetsRequest { groups: vec![of] });
    assert_eq!(response.groups[0].error_code, 0, "{name}");
    let mut rows = BTreeMap::new();
    for topic in &response.groups[0].topics {
        for row in &topic.partitions {
            assert_eq!(row.error_code, 0, "{name}");
            let epoch = if row.start_offset < 0 { -1 } else { row.leader_epoch };
            let text = [number(row.start_offset), number(epoch), number(row.lag)].join("\t");
            rows.insert((topic.topic_name.to_string(), row.partition_index), text);
        }
    }
    rows
}

fn assigned(mut partitions: Vec<(String, i32)>) -> String {
    partitions.sort();
    partitions.iter().map(|(topic, index)| format!("{topic}-{index}")).collect::<Vec<_>>().join(",")
}

fn consumer_members(peer: &mut impl Peer, name: &str, seen: &mut Tables) {
    let group_ids = vec![name.to_owned().into()];
    let response = call(peer, 1, &ConsumerGroupDescribeRequest { group_ids, ..Default::default() });
    let group = &response.groups[0];
    for member in &group.members {
        let topics = member.assignment.topic_partitions.iter();
        let partitions = topics
            .flat_map(|of| of.partitions.iter().map(|index| (of.topic_name.to_string(), *index)))
            .collect();
        let id = &member.member_id;
        let instance = word(member.instance_id.as_deref());
        let epochs = format!("{}\t{}\t{}", group.group_epoch, group.assignment_epoch, member.member_epoch);
        let client = &member.client_id;
        let assigned = assigned(partitions);
        seen.add("members", format!("{name}\tConsumer\t{id}\t{instance}\t{client}\t{assigned}\t{epochs}"));
    }
}

fn share_members(peer: &mut impl Peer, name: &str, seen: &mut Tables) {
    let group_ids = vec![name.to_owned().into()];
    let response = call(peer, 1, &ShareGroupDescribeRequest { group_ids, ..Default::default() });
    let group = &response.groups[0];
    for member in &group.members {
        let topics = member.assignment.topic_partitions.iter();
        let partitions = topics
            .flat_map(|of| of.partitions.iter().map(|index| (of.topic_name.to_string(), *index)))
            .collect();
        let epochs = format!("{}\t{}\t{}", group.group_epoch, group.assignment_epoch, member.member_epoch);
        let id = &member.member_id;
        let client = &member.client_id;
        let assigned = assigned(partitions);
        seen.add("members", format!("{name}\tShare\t{id}\t-\t{client}\t{assigned}\t{epochs}"));
    }
}

fn streams_members(peer: &mut impl Peer, name: &str, seen: &mut Tables) {
    let group_ids = vec![name.to_owned().into()];
    let response = call(peer, 1, &StreamsGroupDescribeRequest { group_ids, ..Default::default() });
    let group = &response.groups[0];
    for member in &group.members {
        let subtopologies = member.assignment.active_tasks.iter().map(|of| {
            let tasks = of.partitions.iter().map(|index| format!("{}_{index}", of.subtopology_id));
            tasks.collect::<Vec<_>>().join(",")
        });
        let id = &member.member_id;
        let instance = word(member.instance_id.as_deref());
        let epochs = format!("{}\t{}\t{}", group.group_epoch, group.assignment_epoch, member.member_epoch);
        let client = &member.client_id;
        let tasks = subtopologies.collect::<Vec<_>>().join(", ");
        seen.add("members", format!("{name}\tStreams\t{id}\t{instance}\t{client}\t[{tasks}]\t{epochs}"));
    }
}

fn classic_members(peer: &mut impl Peer, name: &str, seen: &mut Tables) {
    let groups = vec![name.to_owned().into()];
    let response = call(peer, 5, &DescribeGroupsRequest { groups, ..Default::default() });
    for member in &response.groups[0].members {
        let mut reader = Reader::new(&member.member_assignment);
        let version = reader.i16().expect("a version");
        let assignment = ConsumerProtocolAssignment::decode(&mut reader, version).expect("an assignment");
        let topics = assignment.assigned_partitions.iter();
        let partitions =
            topics.flat_map(|of| of.partitions.iter().map(|index| (of.topic.to_string(), *index))).collect();
        let id = &member.member_id;
        let instance = word(member.group_instance_id.as_deref());
        let client = &member.client_id;
        let assigned = assigned(partitions);
        seen.add("members", format!("{name}\tClassic\t{id}\t{instance}\t{client}\t{assigned}\t-\t-\t-"));
    }
}
