//! Share groups: fetches, acknowledgements and locks, their offsets, and the share coordinator's own APIs.

use metadata::records::{Resource, ResourceKind};
use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::client::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use protocol::client::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::client::{
    delete_share_group_state as delete, initialize_share_group_state as initialize,
    read_share_group_state as read, read_share_group_state_summary as summary,
    write_share_group_state as write,
};

use super::logs;
use super::modern_groups::member_id;
use crate::cluster::{self, SHARE_GROUP_STATE, Topic, each_partition};
use crate::host::{FIRST_CONNECTION, Host};

const GROUP: &str = "queue";
const LOCK_DURATION_MS: u64 = 30_000;
const SESSION_TIMEOUT_MS: u64 = 45_000;
const WAIT_MS: u64 = 5_000;
const ACCEPT: i8 = 1;

pub fn run(host: &mut Host) {
    wide_member(host);
    waiting_members(host);
    host.pass(SESSION_TIMEOUT_MS);
    offsets(host);
    state(host);
}

/// What one member consumes: a quarter of the shard's partitions.
fn topics(host: &Host) -> impl Iterator<Item = Topic> + Clone + use<> {
    host.size.local_topics().take(host.size.of(250))
}

fn partitions_count(host: &Host) -> usize {
    host.size.local_partitions_count() / 4
}

fn fetch(
    member: usize,
    share_session_epoch: i32,
    topics: impl IntoIterator<Item = Topic>,
) -> ShareFetchRequest<'static> {
    let topics = topics.into_iter().map(|topic| FetchTopic {
        topic_id: topic.id(),
        partitions: each_partition(|partition_index| FetchPartition {
            partition_index,
            ..Default::default()
        }),
    });
    ShareFetchRequest {
        group_id: Some(GROUP.into()),
        member_id: Some(member_id(member)),
        share_session_epoch,
        max_wait_ms: WAIT_MS as i32,
        min_bytes: 1,
        max_bytes: 50 << 20,
        max_records: 10_000,
        batch_size: 500,
        topics: topics.collect(),
        ..Default::default()
    }
}

fn acquired_count(response: &ShareFetchResponse<'_>) -> usize {
    response.responses.iter().flat_map(|topic| &topic.partitions).map(|row| row.acquired_records.len()).sum()
}

/// Fetches until the member has a record of each partition. The first fetch is the scenario.
fn acquire(host: &mut Host, name: &'static str, epoch: &mut i32) -> Vec<ShareFetchResponse<'static>> {
    let mut responses = Vec::new();
    let mut missing_count = partitions_count(host);
    while missing_count > 0 {
        let request = fetch(0, *epoch, []);
        let response =
            if responses.is_empty() { host.measure_request(name, &request) } else { host.request(&request) };
        assert!(acquired_count(&response) > 0);
        missing_count -= acquired_count(&response);
        responses.push(response);
        *epoch += 1;
    }
    responses
}

fn wide_member(host: &mut Host) {
    let count = partitions_count(host);
    let resource = Resource { kind: ResourceKind::GROUP, name: GROUP.to_owned() };
    host.apply([cluster::config(resource.clone(), "share.auto.offset.reset", "latest")]);
    let request = ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member_id(0),
        subscribed_topic_names: Some(topics(host).map(Topic::name).collect()),
        ..Default::default()
    };
    host.measure_request("share_group_initializes_many_partitions", &request);

    let response = host.measure_request("share_session_opens", &fetch(0, 0, topics(host)));
    assert_eq!((acquired_count(&response), host.report().share.partitions), (0, count as u64));

    logs::append(host, topics(host));
    logs::replicate(host, topics(host));
    let mut epoch = 1;
    acquire(host, "share_fetch_of_many_partitions", &mut epoch);

    host.measure("share_locks_expire", |host| host.skip(LOCK_DURATION_MS + 1));
    assert_eq!(host.report().share.locks_expired, count as u64);

    let responses = acquire(host, "share_fetch_of_many_redeliveries", &mut epoch);
    let topics = responses.iter().flat_map(|response| &response.responses).map(|topic| {
        let partitions = topic.partitions.iter().map(|row| AcknowledgePartition {
            partition_index: row.partition_index,
            acknowledgement_batches: Vec::from_iter(row.acquired_records.iter().map(|it| {
                AcknowledgementBatch {
                    first_offset: it.first_offset,
                    last_offset: it.last_offset,
                    acknowledge_types: vec![ACCEPT],
                }
            })),
        });
        AcknowledgeTopic { topic_id: topic.topic_id, partitions: partitions.collect() }
    });
    let request = ShareAcknowledgeRequest {
        group_id: Some(GROUP.into()),
        member_id: Some(member_id(0)),
        share_session_epoch: epoch,
        topics: topics.collect(),
        ..Default::default()
    };
    host.measure_request("share_acknowledgement_of_many_partitions", &request);
    assert_eq!(host.report().share.acknowledged.iter().sum::<u64>(), count as u64);

    let config = cluster::config(resource, "share.isolation.level", "read_committed");
    host.measure_change("share_group_config_changes", [config]);

    let request = ShareAcknowledgeRequest { share_session_epoch: -1, topics: Vec::new(), ..request };
    host.measure_request("share_session_closes", &request);
    assert_eq!(host.report().share.sessions, 0);
}

fn waiting_members(host: &mut Host) {
    let topic = [Topic(0)];
    let conns = host.connect_many(host.size.members_count());
    let mut fetches =
        Vec::from_iter((1..).zip(conns).map(|(member, conn)| host.send(conn, &fetch(member, 0, topic))));
    host.measure("record_arrives_for_waiting_share_members", |host| {
        logs::append(host, topic);
        logs::replicate(host, topic);
    });
    let woken = Vec::from_iter(fetches.extract_if(.., |sent| !host.is_pending(sent)));
    assert!(woken.into_iter().map(|sent| acquired_count(&host.receive_now(0, sent))).sum::<usize>() > 0);

    host.measure("all_share_members_time_out", |host| host.skip(WAIT_MS + 1));
    fetches.into_iter().for_each(|sent| assert_eq!(acquired_count(&host.receive_now(0, sent)), 0));
}

fn start_offsets(host: &mut Host) -> Vec<i64> {
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None }];
    let response = host.request(&DescribeShareGroupOffsetsRequest { groups });
    response.groups[0].topics.iter().flat_map(|topic| &topic.partitions).map(|row| row.start_offset).collect()
}

fn offsets(host: &mut Host) {
    let count = partitions_count(host);
    assert_eq!(host.measure("share_offsets_are_described", start_offsets).len(), count);

    let rows = topics(host).map(|topic| AlterShareGroupOffsetsRequestTopic {
        topic_name: topic.name(),
        partitions: each_partition(|partition_index| AlterShareGroupOffsetsRequestPartition {
            partition_index,
            start_offset: 2,
        }),
    });
    let request = AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics: rows.collect() };
    host.measure_request("share_offsets_are_reset", &request);
    assert_eq!(start_offsets(host), vec![2; count]);

    host.measure_change("share_coordinators_move_away", cluster::move_to(host, SHARE_GROUP_STATE, 2));
    assert_eq!(host.report().share_coordinators.active, 0);
    host.measure_change("share_coordinators_load", cluster::move_to(host, SHARE_GROUP_STATE, 1));
    assert_eq!(start_offsets(host), vec![2; count]);

    let rows = topics(host).map(|topic| DeleteShareGroupOffsetsRequestTopic { topic_name: topic.name() });
    let request = DeleteShareGroupOffsetsRequest { group_id: GROUP.into(), topics: rows.collect() };
    host.measure_request("share_offsets_are_deleted", &request);
    assert!(start_offsets(host).is_empty());
}

/// What other brokers send to the share coordinator.
fn state(host: &mut Host) {
    let group_id = std::borrow::Cow::from("remote-queue");
    let count = topics(host).count();
    let rows = topics(host).map(|topic| initialize::InitializeStateData {
        topic_id: topic.id(),
        partitions: each_partition(|partition| initialize::PartitionData {
            partition,
            state_epoch: 1,
            start_offset: 0,
        }),
    });
    let request =
        initialize::InitializeShareGroupStateRequest { group_id: group_id.clone(), topics: rows.collect() };
    assert_eq!(host.measure_request("share_state_is_initialized", &request).results.len(), count);

    let rows = topics(host).map(|topic| read::ReadStateData {
        topic_id: topic.id(),
        partitions: each_partition(|partition| read::PartitionData { partition, leader_epoch: 1 }),
    });
    let request = read::ReadShareGroupStateRequest { group_id: group_id.clone(), topics: rows.collect() };
    assert_eq!(host.measure_request("share_state_is_read", &request).results.len(), count);

    let rows = topics(host).map(|topic| write::WriteStateData {
        topic_id: topic.id(),
        partitions: each_partition(|partition| write::PartitionData {
            partition,
            state_epoch: 1,
            leader_epoch: 1,
            start_offset: 7,
            ..Default::default()
        }),
    });
    let request = write::WriteShareGroupStateRequest { group_id: group_id.clone(), topics: rows.collect() };
    assert_eq!(host.measure_request("share_state_is_written", &request).results.len(), count);

    let rows = topics(host).map(|topic| summary::ReadStateSummaryData {
        topic_id: topic.id(),
        partitions: each_partition(|partition| summary::PartitionData { partition, leader_epoch: 1 }),
    });
    let request =
        summary::ReadShareGroupStateSummaryRequest { group_id: group_id.clone(), topics: rows.collect() };
    let response = host.measure_request("share_state_is_summarized", &request);
    let rows = response.results.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(rows.filter(|row| row.start_offset == 7).count(), partitions_count(host));

    let rows = topics(host).map(|topic| delete::DeleteStateData {
        topic_id: topic.id(),
        partitions: each_partition(|partition| delete::PartitionData { partition }),
    });
    let request = delete::DeleteShareGroupStateRequest { group_id, topics: rows.collect() };
    let sent = host.measure("share_state_is_deleted", |host| host.send(FIRST_CONNECTION, &request));
    assert_eq!(host.receive_now(0, sent).results.len(), count);
}
