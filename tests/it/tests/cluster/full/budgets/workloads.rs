//! The requests whose instructions are counted. Node 1 leads every topic, and so is every coordinator.

use crate::full::brokers::{Brokers, GROUP, check, ensure_topic, retry, wait_for};
use client::Connection;
use it::cluster::Cluster;
use protocol::client::create_topics::{CreatableReplicaAssignment, CreatableTopic};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::share_fetch::{self, AcknowledgementBatch, ShareFetchRequest};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp, Uuid};
use std::ops::Range;
use std::time::SystemTime;

/// Sets the workload up, and returns what sends one request and waits for its response.
pub type Workload = fn(&Cluster, Brokers) -> Box<dyn FnMut()>;

const KEYED_COUNT: i32 = 100;
const ACCEPT: i8 = 1;

/// Creates the internal topics. A coordinator on another node would add requests between the nodes.
pub fn place_coordinators(cluster: &Cluster) {
    let mut brokers = Brokers::connect(cluster, "admin", &client::Security::default());
    for name in ["__consumer_offsets", "__share_group_state"] {
        create_empty(cluster, brokers.node(1), name, 1, &[1, 2, 3]);
    }
}

/// One record, one replica.
pub fn single(cluster: &Cluster, mut brokers: Brokers) -> Box<dyn FnMut()> {
    create(cluster, brokers.node(1), "single", 1, &[1]);
    Box::new(move || produce(brokers.node(1), "single", 0..1, 1))
}

/// One record, three replicas, `acks=all`.
pub fn replicated(cluster: &Cluster, mut brokers: Brokers) -> Box<dyn FnMut()> {
    create(cluster, brokers.node(1), "replicated", 1, &[1, 2, 3]);
    Box::new(move || produce(brokers.node(1), "replicated", 0..1, -1))
}

/// One record for each of 10 of 100 partitions, with three replicas.
pub fn keyed(cluster: &Cluster, mut brokers: Brokers) -> Box<dyn FnMut()> {
    create(cluster, brokers.node(1), "keyed", KEYED_COUNT, &[1, 2, 3]);
    let mut tens = tens();
    Box::new(move || produce(brokers.node(1), "keyed", tens(), -1))
}

/// The same, with a consumer that waits in a fetch session.
pub fn consumed(cluster: &Cluster, mut brokers: Brokers) -> Box<dyn FnMut()> {
    let topic_id = create(cluster, brokers.node(1), "consumed", KEYED_COUNT, &[1, 2, 3]);
    let mut consumer = Brokers::connect(cluster, "consumer", &client::Security::default());
    let mut tens = tens();
    let mut offsets = [1; KEYED_COUNT as usize];
    let mut named = Vec::from_iter(0..KEYED_COUNT);
    let mut session = (0, 0);
    Box::new(move || {
        let mut unsent = Some(tens());
        let mut missing_count = 10;
        while missing_count > 0 {
            let partitions = named.drain(..).map(|partition| FetchPartition {
                partition,
                fetch_offset: offsets[partition as usize],
                partition_max_bytes: 1 << 20,
                ..Default::default()
            });
            let request = FetchRequest {
                max_wait_ms: 500,
                min_bytes: 1,
                session_id: session.0,
                session_epoch: session.1,
                topics: vec![FetchTopic { topic_id, partitions: partitions.collect(), ..Default::default() }],
                ..Default::default()
            };
            consumer.node(1).send(&request, 17).expect("it is connected");
            unsent.take().into_iter().for_each(|ten| produce(brokers.node(1), "consumed", ten, -1));
            let response = consumer.node(1).recv::<FetchRequest<'_>>().expect("a response");
            assert!(response.error_code == 0 && response.session_id != 0, "{response:?}");
            session = (response.session_id, session.1 + 1);
            for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
                assert_eq!(partition.error_code, 0);
                if partition.records.as_ref().is_some_and(|records| !records.is_empty()) {
                    offsets[partition.partition_index as usize] += 1;
                    named.push(partition.partition_index);
                    missing_count -= 1;
                }
            }
        }
    })
}

/// One record with one replica, and a ShareFetch that acquires it and acknowledges the previous one. The
/// state of the share-partition has three replicas.
pub fn share(cluster: &Cluster, mut brokers: Brokers) -> Box<dyn FnMut()> {
    let topic_id = create(cluster, brokers.node(1), "share", 1, &[1]);
    let coordinator = brokers.coordinator(GROUP, "share");
    let mut heartbeat = ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec!["share".into()]),
        ..Default::default()
    };
    wait_for("the share consumer has a partition", &true, || {
        retry("ShareGroupHeartbeat", || {
            let response = brokers.node(coordinator).call_highest(&heartbeat)?;
            check(response.error_code)?;
            heartbeat.member_epoch = response.member_epoch;
            Ok(response.assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty()))
        })
    });
    let mut request = ShareFetchRequest {
        group_id: Some("share".into()),
        member_id: Some("member".into()),
        max_wait_ms: 500,
        min_bytes: 1,
        max_records: 10,
        batch_size: 10,
        topics: vec![share_fetch::FetchTopic { topic_id, partitions: vec![Default::default()] }],
        ..Default::default()
    };
    let mut acquires = move || {
        produce(brokers.node(1), "share", 0..1, 1);
        let response = brokers.node(1).call_highest(&request).expect("a response");
        assert_eq!(response.error_code, 0, "{response:?}");
        let partitions = || response.responses.iter().flat_map(|topic| &topic.partitions);
        assert!(partitions().all(|partition| partition.acknowledge_error_code == 0), "{response:?}");
        let batches = partitions().flat_map(|it| &it.acquired_records).map(|it| AcknowledgementBatch {
            first_offset: it.first_offset,
            last_offset: it.last_offset,
            acknowledge_types: vec![ACCEPT],
        });
        request.topics[0].partitions[0].acknowledgement_batches = batches.collect();
        request.share_session_epoch += 1;
        !request.topics[0].partitions[0].acknowledgement_batches.is_empty()
    };
    // The group starts at the log end offset of its first fetch.
    wait_for("a record is acquired", &true, &mut acquires);
    Box::new(move || assert!(acquires()))
}

/// An OffsetCommit for one partition, with three replicas.
pub fn commit(cluster: &Cluster, mut brokers: Brokers) -> Box<dyn FnMut()> {
    create(cluster, brokers.node(1), "commit", 1, &[1]);
    let coordinator = brokers.coordinator(GROUP, "commit");
    let mut offset = Offset::ZERO;
    let request = protocol::client::list_groups::ListGroupsRequest::default();
    retry("the coordinator loads", || check(brokers.node(coordinator).call_highest(&request)?.error_code));
    Box::new(move || {
        offset = offset.plus(1);
        crate::full::brokers::commit(brokers.node(coordinator), "commit", ("", -1), "commit", offset);
    })
}

/// Returns the next ten partitions at each call.
fn tens() -> impl FnMut() -> Range<i32> {
    let mut first = 0;
    move || {
        first = (first + 10) % KEYED_COUNT;
        first..first + 10
    }
}

/// Creates a topic with one committed record in each partition.
fn create(cluster: &Cluster, leader: &mut Connection, name: &str, count: i32, replicas: &[i32]) -> Uuid {
    let id = create_empty(cluster, leader, name, count, replicas);
    for partition in 0..count {
        retry("ListOffsets", || leader.list_offset(name, partition, Timestamp(-1)));
    }
    produce(leader, name, 0..count, -1);
    id
}

fn create_empty(
    cluster: &Cluster,
    leader: &mut Connection,
    name: &str,
    count: i32,
    replicas: &[i32],
) -> Uuid {
    let assign =
        |partition_index| CreatableReplicaAssignment { partition_index, broker_ids: replicas.to_vec() };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..count).map(assign).collect(),
        configs: Vec::new(),
    };
    let id = ensure_topic(leader, topic);
    cluster.wait_for(name, "node 1 leads", |partition| partition.leader == 1);
    id
}

/// Sends one record of 50 bytes to each partition.
fn produce(leader: &mut Connection, topic: &str, partitions: Range<i32>, acks: i16) {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(now.as_millis() as i64), None, Some(&[0; 50]), []);
    let batch = batch.finish();
    let partition_data =
        partitions.map(|index| PartitionProduceData { index, records: Some(batch[..].into()) }).collect();
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { transactional_id: None, acks, timeout_ms: 60_000, topic_data };
    let response = leader.call(&request, 7).expect("a response");
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    assert!(partitions.all(|partition| partition.error_code == 0), "{response:?}");
}
