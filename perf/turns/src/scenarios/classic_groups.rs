//! A large group of the classic protocol.

use std::borrow::Cow;

use broker::ConnId;
use protocol::ErrorCode;
use protocol::client::consumer_protocol_subscription::ConsumerProtocolSubscription;
use protocol::client::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use protocol::client::heartbeat::HeartbeatRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};

use crate::cluster::Topic;
use crate::host::{Host, Sent};

const GROUP: &str = "classic";
const SESSION_TIMEOUT_MS: i32 = 45_000;
const ASSIGNMENT: &[u8] = &[0; 100];

struct Member {
    conn: ConnId,
    id: Cow<'static, str>,
}

type Joins = Vec<Sent<JoinGroupResponse<'static>>>;

pub fn run(host: &mut Host) {
    let join = join_request(host);
    let mut members = Vec::new();
    for conn in host.connect_many(host.size.members_count()) {
        let sent = host.send(conn, &join);
        members
            .push(Member { conn, id: host.receive_with(ErrorCode::MemberIdRequired.code(), sent).member_id });
    }
    let joins = send_joins(host, &members, &join);
    host.measure("classic_group_forms", |host| {
        host.until("all have joined", |host| !host.is_pending(&joins[0]))
    });
    let generation_id = sync(host, "classic_group_syncs", &members, joins);

    let member_id = members[0].id.clone();
    let request =
        HeartbeatRequest { group_id: GROUP.into(), generation_id, member_id, group_instance_id: None };
    host.measure_request("classic_member_heartbeats", &request);
    assert_eq!(host.measure("classic_group_is_described", describe).members.len(), members.len());

    let leaving = members.split_off(members.len() * 3 / 4);
    let identities =
        leaving.into_iter().map(|member| MemberIdentity { member_id: member.id, ..Default::default() });
    let request =
        LeaveGroupRequest { group_id: GROUP.into(), members: identities.collect(), ..Default::default() };
    host.measure_request("many_classic_members_leave", &request);

    let mut joins = send_joins(host, &members[1..], &join);
    joins.splice(
        ..0,
        host.measure("classic_rebalance_completes", |host| send_joins(host, &members[..1], &join)),
    );
    sync(host, "classic_group_syncs_again", &members, joins);

    host.measure("classic_sessions_expire", |host| host.pass(SESSION_TIMEOUT_MS as u64));
    assert!(describe(host).members.is_empty());
}

fn join_request(host: &Host) -> JoinGroupRequest<'static> {
    let topics = host.size.subscribed_topics().map(Topic::name).collect();
    // It begins with its version.
    let mut metadata = vec![0, 3];
    ConsumerProtocolSubscription { topics, ..Default::default() }
        .encode(&mut metadata, 3)
        .expect("it is valid");
    JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: SESSION_TIMEOUT_MS,
        rebalance_timeout_ms: 300_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: metadata.into() }],
        ..Default::default()
    }
}

fn send_joins(host: &mut Host, members: &[Member], join: &JoinGroupRequest<'static>) -> Joins {
    let send = |member: &Member| {
        host.send(member.conn, &JoinGroupRequest { member_id: member.id.clone(), ..join.clone() })
    };
    members.iter().map(send).collect()
}

/// All members wait for their assignment, and then the leader sends it. Returns the generation.
fn sync(host: &mut Host, name: &'static str, members: &[Member], joins: Joins) -> i32 {
    let responses = Vec::from_iter(joins.into_iter().map(|sent| host.receive_now(0, sent)));
    let leader =
        responses.iter().position(|response| response.members.len() == members.len()).expect("one leads");
    let generation_id = responses[leader].generation_id;
    let request = |member: &Member| SyncGroupRequest {
        group_id: GROUP.into(),
        generation_id,
        member_id: member.id.clone(),
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        ..Default::default()
    };
    let followers = members.iter().filter(|member| member.id != members[leader].id);
    let mut syncs = Vec::from_iter(followers.map(|member| host.send(member.conn, &request(member))));
    let assignments = members.iter().map(|member| SyncGroupRequestAssignment {
        member_id: member.id.clone(),
        assignment: ASSIGNMENT.into(),
    });
    let request = SyncGroupRequest { assignments: assignments.collect(), ..request(&members[leader]) };
    syncs.push(host.measure(name, |host| host.send(members[leader].conn, &request)));
    syncs.into_iter().for_each(|sent| assert_eq!(host.receive_now(0, sent).assignment, ASSIGNMENT));
    generation_id
}

fn describe(host: &mut Host) -> DescribedGroup<'static> {
    host.request(&DescribeGroupsRequest { groups: vec![GROUP.into()], ..Default::default() }).groups.remove(0)
}
