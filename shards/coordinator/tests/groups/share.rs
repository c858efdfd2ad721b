//! Share groups: membership, the initialization of state, and administration, with the share coordinator
//! played by the test.

use coordinator::share_state::{self, Operation, PartitionState};
use coordinator::{Request, Response};
use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use protocol::{ErrorCode, Rng};

use crate::script::Host;
use crate::short::short;

/// The member's epoch, and its partitions if the response has them.
type Beat = Result<(i32, Option<Vec<i32>>), ErrorCode>;

fn send(host: &mut Host, member: &str, member_epoch: i32) {
    let request = ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.to_owned().into(),
        member_epoch,
        rack_id: None,
        subscribed_topic_names: (member_epoch == 0).then(|| vec!["t".into()]),
    };
    host.send_request(member, 1, Request::ShareHeartbeat(request));
}

/// Sends a heartbeat after the assignment interval.
fn beat(host: &mut Host, member: &str, epoch: i32) -> Beat {
    host.wait(1_000);
    send(host, member, epoch);
    let Some(Response::ShareHeartbeat(response)) = host.responses.pop() else { panic!("no response") };
    let topics = response.assignment.map(|it| it.topic_partitions);
    match ErrorCode::try_from(response.error_code).unwrap() {
        ErrorCode::None => Ok((
            response.member_epoch,
            topics.map(|it| it.into_iter().flat_map(|it| it.partitions).collect()),
        )),
        error => Err(error),
    }
}

/// Responds to the requests in flight with that code, and returns them.
fn persist(host: &mut Host, error: ErrorCode) -> Vec<(i32, Operation)> {
    let requests = std::mem::take(&mut host.share_requests);
    for (number, _) in &requests {
        let response = share_state::Response { error, message: None, state: PartitionState::default() };
        host.act(|groups, world, out| groups.on_share_state(world, *number, response, out));
    }
    requests.into_iter().map(|(_, request)| (request.key.partition, request.operation)).collect()
}

fn initialize(
    partitions: std::ops::Range<i32>,
    state_epoch: i32,
    start_offset: i64,
) -> Vec<(i32, Operation)> {
    partitions.map(|index| (index, Operation::Initialize { state_epoch, start_offset })).collect()
}

fn alter(host: &mut Host, partition_index: i32, start_offset: i64) {
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions }];
    host.send_request(
        "admin",
        0,
        Request::AlterShareOffsets(AlterShareGroupOffsetsRequest { group_id: "g".into(), topics }),
    );
}

fn show(host: &mut Host, request: fn(String) -> Request) -> String {
    host.send_request("admin", 1, request("g".to_owned()));
    short(host.responses.last().unwrap())
}

/// Member `a` has both partitions of `t`, in epoch 3.
fn stable() -> Host {
    let mut host = Host::new(1);
    host.run("topic t 2");
    assert_eq!(beat(&mut host, "a", 0), Ok((2, Some(vec![]))));
    assert_eq!(persist(&mut host, ErrorCode::None), initialize(0..2, 2, -1));
    assert_eq!(beat(&mut host, "a", 2), Ok((3, Some(vec![0, 1]))));
    host
}

#[test]
fn a_share_member_joins_and_leaves_with_kafkas_records() {
    let mut host = stable();
    assert_eq!(host.record_types(0), [10, 11, 13, 12, 14, 15, 15, 11, 13, 12, 14]);
    assert_eq!(beat(&mut host, "a", 3), Ok((3, None)));
    assert_eq!(beat(&mut host, "a", -1), Ok((-1, None)));
    assert_eq!(host.record_types(11), [-14, -13, -10, 11, 12]);
}

#[test]
fn invalid_share_heartbeats_get_kafkas_codes() {
    let mut host = Host::new(1);
    assert_eq!(beat(&mut host, "a", 1), Err(ErrorCode::GroupIdNotFound));
    let mut host = stable();
    assert_eq!(beat(&mut host, "a", -2), Err(ErrorCode::InvalidRequest));
    assert_eq!(beat(&mut host, "a", 4), Err(ErrorCode::FencedMemberEpoch));
    assert_eq!(beat(&mut host, "a", 1), Err(ErrorCode::FencedMemberEpoch));
    assert_eq!(beat(&mut host, "b", 3), Err(ErrorCode::UnknownMemberId));
    assert!(beat(&mut host, "b", 0).is_ok() && beat(&mut host, "c", 0).is_ok());
    assert_eq!(beat(&mut host, "d", 0), Err(ErrorCode::GroupMaxSizeReached));
}

#[test]
fn a_partition_added_to_a_share_groups_topic_starts_at_zero() {
    let mut host = stable();
    host.run("topic t 3");
    assert_eq!(beat(&mut host, "a", 3), Ok((4, None)));
    assert_eq!(persist(&mut host, ErrorCode::None), initialize(2..3, 4, 0));
    assert_eq!(beat(&mut host, "a", 4), Ok((5, Some(vec![0, 1, 2]))));
}

#[test]
fn a_share_heartbeat_looks_up_no_topic_after_a_change_of_another_topic() {
    let mut host = stable();
    assert_eq!(beat(&mut host, "a", 3), Ok((3, None)));
    host.run("topic other 1");
    host.topics.lookups_count.set(0);
    assert_eq!(beat(&mut host, "a", 3), Ok((3, None)));
    assert_eq!(host.topics.lookups_count.get(), 0);
}

#[test]
fn a_failed_or_interrupted_share_initialization_is_retried_in_a_higher_epoch() {
    let mut host = Host::new(1);
    beat(&mut host, "a", 0).unwrap();
    persist(&mut host, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(beat(&mut host, "a", 2), Ok((2, None)));
    assert_eq!(host.share_requests[0].1.operation, initialize(0..1, 3, -1)[0].1);
    host.run("restart");
    assert_eq!(beat(&mut host, "a", 2), Ok((3, None)));
    assert_eq!(persist(&mut host, ErrorCode::None), initialize(0..4, 4, -1));
    assert_eq!(beat(&mut host, "a", 3), Ok((4, Some(vec![0, 1, 2, 3]))));
}

#[test]
fn a_large_share_group_is_initialized_in_slices_and_assigned_in_a_job() {
    let mut host = Host::new(1);
    host.run("topic t 2500");
    beat(&mut host, "a", 0).unwrap();
    assert_eq!([(); 4].map(|()| persist(&mut host, ErrorCode::None).len()), [1_000, 1_000, 500, 0]);
    assert_eq!(beat(&mut host, "a", 2), Ok((2, None)));
    assert_eq!(beat(&mut host, "a", 2), Ok((3, Some((0..2_500).collect()))));
}

#[test]
fn alter_share_group_offsets_requires_an_empty_group_and_delays_joins_until_it_completes() {
    let mut host = stable();
    alter(&mut host, 0, 7);
    assert!(short(host.responses.last().unwrap()).contains("NON_EMPTY_GROUP"));
    beat(&mut host, "a", -1).unwrap();
    host.responses.clear();
    alter(&mut host, 1, 7);
    send(&mut host, "b", 0);
    assert_eq!(host.responses, []);
    assert_eq!(persist(&mut host, ErrorCode::None), initialize(1..2, 5, 7));
    assert!(matches!(host.responses[..], [Response::AlterShareOffsets(_), Response::ShareHeartbeat(_)]));
    assert_eq!(host.share_requests, []);
}

#[test]
fn deleted_share_offsets_are_initialized_again_by_the_next_member() {
    let mut host = stable();
    beat(&mut host, "a", -1).unwrap();
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: "t".into() }];
    host.send_request(
        "admin",
        0,
        Request::DeleteShareOffsets(DeleteShareGroupOffsetsRequest { group_id: "g".into(), topics }),
    );
    assert_eq!(persist(&mut host, ErrorCode::None), [(0, Operation::Delete), (1, Operation::Delete)]);
    assert_eq!(show(&mut host, Request::SharePartitions), "SharePartitions (group_id=g)");
    assert_eq!(beat(&mut host, "a", 0), Ok((5, Some(vec![]))));
    assert_eq!(persist(&mut host, ErrorCode::None), initialize(0..2, 5, -1));
}

#[test]
fn a_share_group_is_deleted_only_after_its_state() {
    let mut host = stable();
    assert!(host.last_line("admin delete g").contains("NON_EMPTY_GROUP"));
    host.run("wait 900000000");
    assert!(host.last_line("admin list all").contains("group_state=Empty group_type=share"));
    host.run("admin delete g");
    persist(&mut host, ErrorCode::CoordinatorNotAvailable);
    assert!(short(host.responses.last().unwrap()).contains("COORDINATOR_NOT_AVAILABLE"));
    let from = host.log.len();
    host.run("admin delete g");
    assert_eq!(persist(&mut host, ErrorCode::None).len(), 2);
    assert_eq!(host.record_types(from), [-12, -15, -11]);
    assert_eq!(host.last_line("admin list all"), "admin: List ()");
}

#[test]
fn a_deleted_topic_is_removed_from_its_share_groups() {
    let mut host = stable();
    host.run("forget t");
    assert_eq!(beat(&mut host, "a", 3), Ok((4, Some(vec![]))));
    host.run("topic t 1");
    beat(&mut host, "a", 4).unwrap();
    assert_eq!(persist(&mut host, ErrorCode::None), initialize(0..1, 5, -1));
}

#[test]
fn a_deleted_topic_is_revoked_from_a_share_member_before_the_next_target_assignment() {
    let mut host = stable();
    host.group_settings.share.assignment_interval_ms = 15_000;
    host.run("forget t");
    assert_eq!(beat(&mut host, "a", 3), Ok((3, Some(vec![]))));
}

#[test]
fn share_group_id_cannot_be_used_by_another_group_type() {
    let mut host = stable();
    for command in ["x beat g", "x commit g t:0=1", "x describe g", "x drop g t:0", "x show g"] {
        assert!(host.last_line(command).contains("GROUP_ID_NOT_FOUND"), "{command}");
    }
    assert!(host.last_line("x join g").contains("INCONSISTENT_GROUP_PROTOCOL"));
    assert_eq!(host.last_line("x fetch g"), "x: Fetch (group_id=g)");
    let mut host = Host::new(1);
    host.run("x commit g t:0=1");
    assert_eq!(beat(&mut host, "a", 0), Err(ErrorCode::GroupIdNotFound));
}

#[test]
fn uncommitted_share_records_are_invisible_and_can_be_rolled_back() {
    let mut host = stable();
    beat(&mut host, "a", -1).unwrap();
    let before = show(&mut host, Request::ShareDescribe);
    host.run("hold");
    alter(&mut host, 0, 7);
    send(&mut host, "b", 0);
    assert_eq!(show(&mut host, Request::ShareDescribe), before);
    host.run("fail");
    assert!(host.responded.iter().all(|it| *it), "both waiting requests are rejected");
    assert_eq!(show(&mut host, Request::ShareDescribe), before);
    assert_eq!(beat(&mut host, "b", 0), Ok((5, Some(vec![0, 1]))));
}

#[test]
fn a_share_group_is_replayed_in_any_order() {
    for seed in 0..20 {
        let mut host = stable();
        beat(&mut host, "b", 0).unwrap();
        let before = [Request::ShareDescribe, Request::SharePartitions].map(|it| show(&mut host, it));
        host.restart_compacted(&mut Rng::new(seed));
        assert_eq!([Request::ShareDescribe, Request::SharePartitions].map(|it| show(&mut host, it)), before);
        assert_eq!(beat(&mut host, "a", 3), Ok((4, Some(vec![0]))));
        assert_eq!(host.share_requests, []);
    }
}
