//! A group whose JoinGroup and SyncGroup are larger than any other request but Produce may be.

use client::Connection;
use it::cluster::eventually;
use it::node::Node;
use it::wire::WAIT_MAX;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};

const SIZE: usize = 9_000_000;

#[test]
fn join_group_and_sync_group_of_9_mb_are_served_and_survive_a_restart() {
    let settings = [("message.max.bytes", "20000000"), ("offsets.topic.num.partitions", "1")];
    let mut node = Node::up("large-group", &settings);
    let connect = |node: &Node| Connection::connect(node.address(), "member", WAIT_MAX).expect("it listens");
    let mut connection = connect(&node);
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "app".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "p".into(), metadata: vec![1; SIZE].into() }],
        ..Default::default()
    };
    let (member, generation_id) = eventually("the member has joined", || {
        let find = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
        (connection.call(&find, 3).expect("a response").error_code == 0).then_some(())?;
        let joined = connection.call(&join, 3).expect("a response");
        assert!(joined.members.iter().all(|member| member.metadata.len() == SIZE));
        (joined.error_code == 0).then(|| (joined.member_id.to_string(), joined.generation_id))
    });
    let assignment =
        SyncGroupRequestAssignment { member_id: member.as_str().into(), assignment: vec![2; SIZE].into() };
    let mut sync = SyncGroupRequest {
        group_id: "g".into(),
        generation_id,
        member_id: member.as_str().into(),
        assignments: vec![assignment],
        ..Default::default()
    };
    let synced = connection.call(&sync, 3).expect("a response");
    assert_eq!((synced.error_code, synced.assignment.len()), (0, SIZE));
    node.kill();
    node.start();
    node.wait_until_it_serves();
    sync.assignments.clear();
    let mut connection = connect(&node);
    eventually("the group is loaded", || {
        (connection.call(&sync, 3).expect("a response").assignment.len() == SIZE).then_some(())
    });
}

#[test]
fn large_join_groups_that_wait_for_a_member_leave_the_request_memory_to_others() {
    let settings = [
        ("queued.max.request.bytes", "67108864"),
        ("socket.request.max.bytes", "33554432"),
        ("offsets.topic.num.partitions", "1"),
    ];
    let node = Node::up("waiting-joins", &settings);
    let connect = || Connection::connect(node.address(), "member", WAIT_MAX).expect("it listens");
    let mut first = connect();
    eventually("the first member has joined", || {
        let find = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
        (first.call(&find, 3).expect("a response").error_code == 0).then_some(())?;
        (first.call(&join("g", 1), 3).expect("a response").error_code == 0).then_some(())
    });
    // The first member does not rejoin, so these wait.
    let mut waiting: Vec<Connection> = (0..6).map(|_| connect()).collect();
    for connection in &mut waiting {
        connection.send(&join("g", SIZE), 3).expect("the node reads the request");
    }
    let error_code = first.call(&join("other", 100_000), 3).expect("a response").error_code;
    assert_eq!(error_code, 0);
}

#[test]
fn large_sync_groups_that_wait_for_their_leaders_leave_the_request_memory_to_others() {
    let settings = [
        ("queued.max.request.bytes", "67108864"),
        ("socket.request.max.bytes", "33554432"),
        ("offsets.topic.num.partitions", "1"),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let node = Node::up("waiting-syncs", &settings);
    let connect = || Connection::connect(node.address(), "member", WAIT_MAX).expect("it listens");
    let mut leader = connect();
    let mut waiting = Vec::new();
    for group in ["a", "b", "c", "d", "e", "f"] {
        let id = eventually("the leader has joined", || {
            let find = FindCoordinatorRequest { key: group.into(), ..Default::default() };
            (leader.call(&find, 3).expect("a response").error_code == 0).then_some(())?;
            let joined = leader.call(&join(group, 1), 3).expect("a response");
            (joined.error_code == 0).then(|| joined.member_id.to_string())
        });
        let mut follower = connect();
        follower.send(&join(group, 1), 3).expect("the node reads the request");
        let rejoin = JoinGroupRequest { member_id: id.clone().into(), ..join(group, 1) };
        let (member_id, generation_id) = eventually("the follower has joined", || {
            let joined = leader.call(&rejoin, 3).expect("a response");
            let other = joined.members.iter().find(|member| member.member_id != id)?;
            Some((other.member_id.to_string(), joined.generation_id))
        });
        // The leader sends no SyncGroup, so this one waits.
        let assignment =
            SyncGroupRequestAssignment { member_id: id.into(), assignment: vec![2; SIZE].into() };
        let sync = SyncGroupRequest {
            group_id: group.into(),
            generation_id,
            member_id: member_id.into(),
            assignments: vec![assignment],
            ..Default::default()
        };
        follower.send(&sync, 3).expect("the node reads the request");
        waiting.push(follower);
    }
    assert_eq!(leader.call(&join("other", 100_000), 3).expect("a response").error_code, 0);
}

fn join(group: &'static str, size: usize) -> JoinGroupRequest<'static> {
    JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "app".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "p".into(), metadata: vec![1; size].into() }],
        ..Default::default()
    }
}
