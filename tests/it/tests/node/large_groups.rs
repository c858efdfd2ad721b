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
