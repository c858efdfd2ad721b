//! Requests for all partitions of the shard, as a mirror, a follower or a lag exporter sends them.

use std::collections::BTreeMap;

use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ReplicaState};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId};

use crate::cluster::{self, PARTITIONS_COUNT, Topic, each_partition};
use crate::host::{DIR_IDS, FIRST_CONNECTION, Host, PLAINTEXT};

pub const LATEST: i64 = -1;
pub const EARLIEST: i64 = -2;
/// ListOffsets tells this replica the log end offset.
const DEBUGGING_REPLICA: i32 = -2;
/// Above the ids that the controller allocates.
const FIRST_PRODUCER_ID: i64 = 1_000_000;
/// It has the state of many producers.
pub const BUSY_TOPIC: Topic = Topic(1);

/// An offset for each partition of some topics.
pub type Positions = Vec<(Topic, Vec<i64>)>;

pub fn run(host: &mut Host) {
    writes(host);
    reads(host);
    offsets(host);
    producers(host);
    deletions(host);
    log_dirs(host);
}

/// One small record.
pub fn batch(host: &Host, mut builder: BatchBuilder) -> Vec<u8> {
    builder.append(host.now().wall, Some(b"key"), Some(&[b'v'; 100]), []);
    builder.finish()
}

/// Writes the batch to the first `partitions_count` partitions of each topic.
pub fn produce(
    topics: impl IntoIterator<Item = Topic>,
    partitions_count: i32,
    batch: &[u8],
    acks: i16,
) -> ProduceRequest<'_> {
    let rows = (0..partitions_count).map(|index| PartitionProduceData { index, records: Some(batch.into()) });
    let topic_data = topics.into_iter().map(|topic| TopicProduceData {
        topic_id: topic.id(),
        partition_data: rows.clone().collect(),
        ..Default::default()
    });
    ProduceRequest { transactional_id: None, acks, timeout_ms: 30_000, topic_data: topic_data.collect() }
}

/// Appends a record to each partition, which the follower does not have yet.
pub fn append(host: &mut Host, topics: impl IntoIterator<Item = Topic>) {
    let batch = batch(host, BatchBuilder::new(Offset::ZERO));
    host.request(&produce(topics, PARTITIONS_COUNT, &batch, 1));
}

/// A fetch without a session, which does not wait.
pub fn fetch(positions: &Positions) -> FetchRequest<'static> {
    let topics = positions.iter().map(|(topic, offsets)| {
        let partitions = (0..).zip(offsets).map(|(partition, offset)| FetchPartition {
            partition,
            fetch_offset: *offset,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        });
        FetchTopic { topic_id: topic.id(), partitions: partitions.collect(), ..Default::default() }
    });
    FetchRequest {
        min_bytes: 1,
        max_bytes: 50 << 20,
        session_epoch: -1,
        topics: topics.collect(),
        ..Default::default()
    }
}

pub fn follower_fetch(positions: &Positions) -> FetchRequest<'static> {
    FetchRequest { replica_state: ReplicaState { replica_id: 2, replica_epoch: 2 }, ..fetch(positions) }
}

/// The partitions of a response that have records.
pub fn filled_count(response: &FetchResponse<'_>) -> usize {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions
        .filter(|partition| partition.records.as_ref().is_some_and(|records| !records.is_empty()))
        .count()
}

fn list_offsets(topics: impl IntoIterator<Item = Topic>, timestamp: i64) -> ListOffsetsRequest<'static> {
    let topics = topics.into_iter().map(|topic| ListOffsetsTopic {
        name: topic.name(),
        partitions: each_partition(|partition_index| ListOffsetsPartition {
            partition_index,
            timestamp,
            ..Default::default()
        }),
    });
    ListOffsetsRequest { replica_id: -1, topics: topics.collect(), timeout_ms: 30_000, ..Default::default() }
}

/// The log end offsets, or with `EARLIEST` the log start offsets.
pub fn positions(
    host: &mut Host,
    topics: impl IntoIterator<Item = Topic> + Clone,
    timestamp: i64,
) -> Positions {
    let request =
        ListOffsetsRequest { replica_id: DEBUGGING_REPLICA, ..list_offsets(topics.clone(), timestamp) };
    let mut offsets = BTreeMap::new();
    for topic in host.request(&request).topics {
        let mut rows = vec![0; topic.partitions.len()];
        topic.partitions.iter().for_each(|row| rows[row.partition_index as usize] = row.offset);
        offsets.insert(topic.name, rows);
    }
    topics.into_iter().map(|topic| (topic, offsets.remove(&topic.name()).expect("it is listed"))).collect()
}

/// Lets the follower catch up, so that consumers see all records. Returns the log end offsets.
pub fn replicate(host: &mut Host, topics: impl IntoIterator<Item = Topic> + Clone) -> Positions {
    let ends = positions(host, topics, LATEST);
    host.request(&follower_fetch(&ends));
    ends
}

fn all_at(host: &Host, offset: i64) -> Positions {
    host.size.local_topics().map(|topic| (topic, each_partition(|_| offset))).collect()
}

fn writes(host: &mut Host) {
    let size = host.size;
    let batch = batch(
        host,
        BatchBuilder::new(Offset::ZERO).producer(ProducerId(FIRST_PRODUCER_ID), ProducerEpoch(0), 0),
    );
    let producer = host.connect(PLAINTEXT);
    let request = produce(size.local_topics(), PARTITIONS_COUNT, &batch, -1);
    let produced = host.measure("produce_to_all_partitions", |host| host.send(producer, &request));

    let request = FetchRequest { session_epoch: 0, ..follower_fetch(&all_at(host, 0)) };
    let response = host.measure_request("follower_opens_a_session", &request);
    assert_eq!(filled_count(&response), size.local_partitions_count());
    assert!(host.is_pending(&produced));

    let session_id = response.session_id;
    let request = FetchRequest { session_id, session_epoch: 1, ..follower_fetch(&all_at(host, 1)) };
    let response = host.measure("follower_acknowledges_all_partitions", |host| {
        host.request(&request);
        host.receive(produced)
    });
    assert_eq!(response.responses.len(), size.local_topics().count());
}

fn reads(host: &mut Host) {
    let size = host.size;
    let response = host.measure_request("fetch_of_all_partitions", &fetch(&all_at(host, 0)));
    assert_eq!(filled_count(&response), size.local_partitions_count());

    let request = FetchRequest { session_epoch: 0, ..fetch(&all_at(host, 0)) };
    let response = host.measure_request("consumer_opens_a_session", &request);
    assert_eq!(filled_count(&response), size.local_partitions_count());

    let consumer = host.connect(PLAINTEXT);
    let session_id = response.session_id;
    let in_session = |session_epoch, positions: &Positions| FetchRequest {
        session_id,
        session_epoch,
        max_wait_ms: 500,
        ..fetch(positions)
    };
    let request = in_session(1, &all_at(host, 1));
    let response =
        host.measure("session_advances_in_all_partitions", |host| host.request_over(consumer, &request));
    assert_eq!(filled_count(&response), 0);

    host.measure("idle_session_gets_one_record", |host| {
        let sent = host.send(consumer, &in_session(2, &Vec::new()));
        host.pass(10);
        append(host, [Topic(0)]);
        replicate(host, [Topic(0)]);
        assert!(filled_count(&host.receive(sent)) > 0);
    });

    let request = FetchRequest { session_id, ..fetch(&Vec::new()) };
    assert_eq!(host.measure_request("session_is_closed", &request).session_id, 0);

    let ends = positions(host, size.local_topics(), LATEST);
    let request = FetchRequest { max_wait_ms: 500, ..fetch(&ends) };
    let response = host.measure_request("fetch_of_all_partitions_times_out", &request);
    assert_eq!(response.responses.len(), size.local_topics().count());

    // The shard keeps a copy of these, since a consumer is at the end of each log.
    append(host, size.local_topics());
    replicate(host, size.local_topics());
    let before = host.report().tail.size;
    host.measure("recent_writes_expire", |host| {
        host.until("the tail shrinks", |host| host.report().tail.size < before)
    });
}

fn offsets(host: &mut Host) {
    let size = host.size;
    for (name, timestamp, offset_min) in
        [("end_offsets_of_all_partitions", LATEST, 1), ("offsets_of_all_partitions_by_time", 0, 0)]
    {
        let response = host.measure_request(name, &list_offsets(size.local_topics(), timestamp));
        let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
        assert_eq!(rows.filter(|row| row.offset >= offset_min).count(), size.local_partitions_count());
    }

    let topics = size.local_topics().map(|topic| OffsetForLeaderTopic {
        topic: topic.name(),
        partitions: each_partition(|partition| OffsetForLeaderPartition { partition, ..Default::default() }),
    });
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: topics.collect() };
    let response = host.measure_request("epoch_ends_of_all_partitions", &request);
    let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(rows.filter(|row| row.end_offset > 0).count(), size.local_partitions_count());
}

pub fn describe_producers(topics: impl IntoIterator<Item = Topic>) -> DescribeProducersRequest<'static> {
    let topics = topics
        .into_iter()
        .map(|topic| TopicRequest { name: topic.name(), partition_indexes: each_partition(|index| index) });
    DescribeProducersRequest { topics: topics.collect() }
}

pub fn producers_count(host: &mut Host, topics: impl IntoIterator<Item = Topic>) -> usize {
    let response = host.request(&describe_producers(topics));
    response.topics.iter().flat_map(|topic| &topic.partitions).map(|row| row.active_producers.len()).sum()
}

fn producers(host: &mut Host) {
    let size = host.size;
    let count =
        host.measure("producers_of_all_partitions", |host| producers_count(host, size.local_topics()));
    assert_eq!(count, size.local_partitions_count());

    let added_count = size.of(10_000);
    for id in (FIRST_PRODUCER_ID + 1..).take(added_count).map(ProducerId) {
        let batch = batch(host, BatchBuilder::new(Offset::ZERO).producer(id, ProducerEpoch(0), 0));
        host.request(&produce([BUSY_TOPIC], 1, &batch, 1));
    }
    replicate(host, [BUSY_TOPIC]);
    let count = host.measure("many_producers_of_one_partition", |host| producers_count(host, [BUSY_TOPIC]));
    assert!(count > added_count);
}

fn deletions(host: &mut Host) {
    let size = host.size;
    let topics = size.local_topics().map(|topic| DeleteRecordsTopic {
        name: topic.name(),
        partitions: each_partition(|partition_index| DeleteRecordsPartition { partition_index, offset: 1 }),
    });
    let request = DeleteRecordsRequest { topics: topics.collect(), timeout_ms: 1_000 };
    host.measure("deletion_of_records_times_out", |host| {
        let sent = host.send(FIRST_CONNECTION, &request);
        host.receive_with(ErrorCode::RequestTimedOut.code(), sent);
    });

    let mut acknowledgement = follower_fetch(&positions(host, size.local_topics(), LATEST));
    acknowledgement
        .topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
        .for_each(|row| row.log_start_offset = 1);
    host.request(&acknowledgement);
    let response = host.measure_request("records_of_all_partitions_are_deleted", &request);
    let rows = response.topics.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(rows.filter(|row| row.low_watermark == 1).count(), size.local_partitions_count());
}

/// The logs in both log dirs.
pub fn logs_count(host: &mut Host) -> usize {
    let response = host.request(&DescribeLogDirsRequest { topics: None, ..Default::default() });
    response.results.iter().flat_map(|dir| &dir.topics).map(|topic| topic.partitions.len()).sum()
}

fn log_dirs(host: &mut Host) {
    let size = host.size;
    assert!(host.measure("log_dirs_are_described", logs_count) > size.local_partitions_count());

    // Few, since the jobs of each move are slow under callgrind.
    let moved = size.local_topics().skip(size.local_topics().count() - 2);
    let topics = moved.clone().map(|topic| AlterReplicaLogDirTopic {
        name: topic.name(),
        partitions: each_partition(|index| index),
    });
    let dir =
        AlterReplicaLogDir { path: host.dirs[1].display().to_string().into(), topics: topics.collect() };
    host.measure("replicas_move_to_another_log_dir", |host| {
        host.request(&AlterReplicaLogDirsRequest { dirs: vec![dir], ..Default::default() });
        host.pass(500);
        host.apply(cluster::change(host, moved.clone(), |partition| partition.directories[0] = DIR_IDS[1]));
        host.pass(500);
    });
    assert!(moved.into_iter().all(|topic| host.dirs[1].join(format!("{}-3", topic.name())).exists()));
}
