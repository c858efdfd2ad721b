//! Members of classic and consumer groups share a topic's partitions, commit, and resume after a broker kill.

use client::Connection;
use it::node::Node;
use protocol::client::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::{ErrorCode, Uuid};
use std::time::Duration;

const GROUP: &str = "readers";
const JOIN_VERSION: i16 = 9;
const COMMIT_VERSION: i16 = 9;
/// An upper bound on the heartbeats that a rebalance takes.
const BEATS_MAX: usize = 1_000;
const BEAT: Duration = Duration::from_millis(20);

/// Starts a node with a topic of four partitions and a loaded coordinator.
fn up() -> (Node, Uuid) {
    let settings = [
        ("corelog.shards", "2"),
        ("offsets.topic.replication.factor", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.consumer.assignment.interval.ms", "0"),
    ];
    let node = Node::up("groups", &settings);
    let mut connection = connect(&node);
    let topic = connection.create_topic("t", 4, 1, &[]).expect("the topic is created");
    find_coordinator(&mut connection);
    (node, topic)
}

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "member", Duration::from_secs(30)).expect("the node serves")
}

/// Polls until the coordinator has loaded.
fn find_coordinator(connection: &mut Connection) {
    for _ in 0..BEATS_MAX {
        let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.into()], ..Default::default() };
        let found = connection.call(&request, 6).expect("a response").coordinators[0].error_code;
        if found == 0 && !matches!(committed(connection), Err(14 | 16)) {
            return;
        }
        std::thread::sleep(BEAT);
    }
    panic!("there is no coordinator");
}

fn join(member: &str) -> JoinGroupRequest<'_> {
    JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 30_000,
        member_id: member.into(),
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: b"".into() }],
        ..Default::default()
    }
}

/// Returns the member id from the MEMBER_ID_REQUIRED response to a first JoinGroup.
fn member_id(connection: &mut Connection) -> String {
    let response = connection.call(&join(""), JOIN_VERSION).expect("a response");
    assert_eq!(response.error_code, ErrorCode::MemberIdRequired.code());
    response.member_id.into_owned()
}

fn joined(connection: &mut Connection) -> JoinGroupResponse<'static> {
    let response = connection.recv::<JoinGroupRequest<'_>>().expect("a response").into_owned();
    assert_eq!(response.error_code, 0);
    response
}

fn heartbeat(connection: &mut Connection, member: &str, generation_id: i32) -> i16 {
    let request = HeartbeatRequest {
        group_id: GROUP.into(),
        generation_id,
        member_id: member.into(),
        ..Default::default()
    };
    connection.call(&request, 4).expect("a response").error_code
}

/// Commits offset 100 plus the index for each partition.
fn commit(connection: &mut Connection, member: &str, epoch: i32, partitions: &[i32]) {
    let partition = |index: &i32| OffsetCommitRequestPartition {
        partition_index: *index,
        committed_offset: i64::from(100 + index),
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id_or_member_epoch: epoch,
        member_id: member.into(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: partitions.iter().map(partition).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = connection.call(&request, COMMIT_VERSION).expect("a response");
    assert_eq!(response.topics[0].partitions.len(), partitions.len());
    assert!(response.topics[0].partitions.iter().all(|row| row.error_code == 0), "{response:?}");
}

/// Returns the committed offsets of the four partitions.
fn committed(connection: &mut Connection) -> Result<Vec<i64>, i16> {
    let group = OffsetFetchRequestGroup {
        group_id: GROUP.into(),
        topics: Some(vec![OffsetFetchRequestTopics {
            name: "t".into(),
            partition_indexes: vec![0, 1, 2, 3],
            ..Default::default()
        }]),
        ..Default::default()
    };
    let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
    let response = connection.call(&request, 9).expect("a response");
    match response.groups[0].error_code {
        0 => Ok(response.groups[0].topics[0].partitions.iter().map(|row| row.committed_offset).collect()),
        code => Err(code),
    }
}

#[test]
fn two_members_share_four_partitions_and_continue_after_a_kill() {
    let (mut node, _) = up();
    let mut members = [connect(&node), connect(&node)];
    let ids = members.each_mut().map(member_id);
    let [first, second] = &mut members;
    first.send(&join(&ids[0]), JOIN_VERSION).expect("it can be sent");
    let alone = joined(first);
    assert_eq!((alone.generation_id, alone.members.len()), (1, 1));
    second.send(&join(&ids[1]), JOIN_VERSION).expect("it can be sent");
    while heartbeat(first, &ids[0], 1) != ErrorCode::RebalanceInProgress.code() {
        std::thread::sleep(BEAT);
    }
    first.send(&join(&ids[0]), JOIN_VERSION).expect("it can be sent");
    let answers = [joined(first), joined(second)];
    assert!(answers.iter().all(|response| response.generation_id == 2));
    assert_eq!(answers[0].leader, answers[1].leader);
    let shares: [&[u8]; 2] = [&[0, 1], &[2, 3]];
    for (member, id) in members.iter_mut().zip(&ids) {
        let assignment = |(id, share): (&String, &&'static [u8])| SyncGroupRequestAssignment {
            member_id: id.clone().into(),
            assignment: (*share).into(),
        };
        let is_leader = answers[0].leader == id.as_str();
        let assignments = ids.iter().zip(&shares).filter(|_| is_leader).map(assignment).collect();
        let request = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: 2,
            member_id: id.as_str().into(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments,
            ..Default::default()
        };
        member.send(&request, 5).expect("it can be sent");
    }
    for ((member, id), share) in members.iter_mut().zip(&ids).zip(shares) {
        let response = member.recv::<SyncGroupRequest<'_>>().expect("a response");
        assert_eq!((response.error_code, &*response.assignment), (0, share));
        commit(member, id, 2, &share.iter().map(|index| i32::from(*index)).collect::<Vec<_>>());
    }
    node.kill();
    node.start();
    node.wait_until_it_serves();
    let mut connection = connect(&node);
    find_coordinator(&mut connection);
    assert_eq!(committed(&mut connection), Ok(vec![100, 101, 102, 103]));
    for id in &ids {
        assert_eq!(heartbeat(&mut connection, id, 2), 0, "it is still a member");
        commit(&mut connection, id, 2, &[0]);
    }
}

/// Sends a ConsumerGroupHeartbeat that reports `partitions` as owned.
fn beat(
    connection: &mut Connection,
    member: &str,
    epoch: i32,
    topic: Uuid,
    partitions: &[i32],
) -> ConsumerGroupHeartbeatResponse<'static> {
    let is_new = epoch == 0;
    let owned = TopicPartitions { topic_id: topic, partitions: partitions.to_vec() };
    let request = ConsumerGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member.into(),
        member_epoch: epoch,
        rebalance_timeout_ms: if is_new { 30_000 } else { -1 },
        subscribed_topic_names: is_new.then(|| vec!["t".into()]),
        topic_partitions: Some(if partitions.is_empty() { Vec::new() } else { vec![owned] }),
        ..Default::default()
    };
    let response = connection.call(&request, 1).expect("a response").into_owned();
    assert_eq!(response.error_code, 0, "{response:?}");
    response
}

#[test]
fn two_members_of_kip_848_share_four_partitions_and_continue_after_a_kill() {
    let (mut node, topic) = up();
    let mut connection = connect(&node);
    let mut members = [("a", 0, Vec::new()), ("b", 0, Vec::new())];
    let mut share = |connection: &mut Connection| {
        for _ in 0..BEATS_MAX {
            for (member, epoch, owned) in &mut members {
                let response = beat(connection, member, *epoch, topic, owned);
                *epoch = response.member_epoch;
                if let Some(assignment) = response.assignment {
                    *owned = assignment.topic_partitions.into_iter().flat_map(|t| t.partitions).collect();
                }
            }
            let mut all: Vec<i32> = members.iter().flat_map(|(.., owned)| owned.clone()).collect();
            all.sort_unstable();
            if all == [0, 1, 2, 3] && members.iter().all(|(.., owned)| owned.len() == 2) {
                return members.clone();
            }
            std::thread::sleep(BEAT);
        }
        panic!("the partitions are not shared: {members:?}");
    };
    for (member, epoch, owned) in share(&mut connection) {
        commit(&mut connection, member, epoch, &owned);
    }
    node.kill();
    node.start();
    node.wait_until_it_serves();
    let mut connection = connect(&node);
    find_coordinator(&mut connection);
    assert_eq!(committed(&mut connection), Ok(vec![100, 101, 102, 103]));
    for (member, epoch, owned) in share(&mut connection) {
        commit(&mut connection, member, epoch, &owned);
    }
}
