//! Authorization errors of the group APIs, compared with those of Kafka 4.4.0 with its `StandardAuthorizer`.

use protocol::client::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use protocol::client::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use protocol::client::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use protocol::client::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use protocol::client::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::client::leave_group::{LeaveGroupRequest, LeaveGroupResponse};
use protocol::client::list_groups::{ListGroupsRequest, ListGroupsResponse};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::client::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic, OffsetDeleteResponse,
};
use protocol::client::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    OffsetFetchResponse,
};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupResponse};
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::records::feature;

use super::denied::{Exchange, May, Script};

#[test]
fn group_authorization_errors_match_kafkas() {
    let mut rig = Rig::shards(&[sim::rig::acls::AUTHORIZER]);
    sim::rig::acls::publish(&mut rig, &May::All.acls());
    for (name, id) in [("__consumer_offsets", 1), ("open", 2), ("secret", 3)] {
        rig.topic(name, id, 2);
    }
    rig.apply(&[feature("group.version", 1)]);
    let mut now = May::All;
    let responses = run(&mut |may, _, key, version, body| {
        if may != now {
            now = may;
            sim::rig::acls::publish(&mut rig, &may.acls());
            rig.restart();
            rig.pass(100);
        }
        let conn = rig.connect(0, PLAIN);
        let sent = rig.send_body(conn, key, version, &body);
        rig.pass(10);
        rig.body(sent).expect("it is answered")
    });
    assert_eq!(responses, include_str!("denied_groups.txt"));
}

#[test]
fn a_group_id_is_authorized_before_it_is_validated() {
    let mut rig = Rig::shards(&[]);
    let code = |rig: &mut Rig| rig.request(4, &HeartbeatRequest::default()).error_code;
    assert_eq!(code(&mut rig), 24);
    let mut rig = Rig::shards(&[sim::rig::acls::AUTHORIZER]);
    assert_eq!(code(&mut rig), 30);
}

/// Formats the items and sorts them, because Kafka's order is not always defined.
fn all<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    let mut texts: Vec<String> = items.iter().map(text).collect();
    texts.sort();
    texts.join(" ")
}

/// Runs all cases and returns one line per case. The groups `open` and `secret` first commit offsets for both
/// topics.
pub fn run(exchange: Exchange<'_>) -> String {
    let mut script = Script::new(exchange);
    let s = &mut script;
    commits(s);
    fetches(s);
    memberships(s);
    administration(s);
    script.out
}

fn commits(s: &mut Script<'_>) {
    let topic = |name: &'static str| OffsetCommitRequestTopic {
        name: name.into(),
        partitions: vec![OffsetCommitRequestPartition { committed_offset: 5, ..Default::default() }],
        ..Default::default()
    };
    for (may, version, group) in [
        (May::All, 9, "open"),
        (May::All, 9, "secret"),
        (May::NotSecret, 9, "open"),
        (May::NotSecret, 2, "secret"),
        (May::NotSecret, 9, "secret"),
    ] {
        let request = OffsetCommitRequest {
            group_id: group.into(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic("open"), topic("secret"), topic("hidden")],
            ..Default::default()
        };
        s.case(may, version, &request, |response: OffsetCommitResponse<'_>| {
            all(&response.topics, |topic| format!("{}={}", topic.name, topic.partitions[0].error_code))
        });
    }
}

fn fetches(s: &mut Script<'_>) {
    let names = ["open", "secret", "hidden"];
    for (version, group, is_all) in [
        (1, "open", false),
        (1, "secret", false),
        (5, "open", false),
        (5, "open", true),
        (5, "secret", false),
        (9, "open", false),
        (9, "open", true),
        (9, "secret", true),
    ] {
        let old = |name: &&'static str| OffsetFetchRequestTopic {
            name: (*name).into(),
            partition_indexes: vec![0],
        };
        let new = |name: &&'static str| OffsetFetchRequestTopics {
            name: (*name).into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let is_new = version >= 8;
        let groups = vec![OffsetFetchRequestGroup {
            group_id: group.into(),
            topics: (!is_all).then(|| names.iter().map(new).collect()),
            ..Default::default()
        }];
        let request = OffsetFetchRequest {
            group_id: if is_new { "".into() } else { group.into() },
            topics: if is_new {
                Some(Vec::new())
            } else {
                (!is_all).then(|| names.iter().map(old).collect())
            },
            groups: if is_new { groups } else { Vec::new() },
            ..Default::default()
        };
        s.case(May::NotSecret, version, &request, |response: OffsetFetchResponse<'_>| {
            let old = all(&response.topics, |topic| {
                let row = &topic.partitions[0];
                format!("{}={}@{}", topic.name, row.error_code, row.committed_offset)
            });
            let new = all(&response.groups, |group| {
                let topics = all(&group.topics, |topic| {
                    let row = &topic.partitions[0];
                    format!("{}={}@{} {:?}", topic.name, row.error_code, row.committed_offset, row.metadata)
                });
                format!("{}={} [{topics}]", group.group_id, group.error_code)
            });
            format!("{group} {} {old}{new}", response.error_code)
        });
    }
}

fn memberships(s: &mut Script<'_>) {
    let may = May::NotSecret;
    for version in [3, 9] {
        let request = JoinGroupRequest {
            group_id: "secret".into(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 10_000,
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: b"".into() }],
            ..Default::default()
        };
        s.case(may, version, &request, |response: JoinGroupResponse<'_>| {
            let JoinGroupResponse { error_code, generation_id, protocol_type, protocol_name, .. } = response;
            format!("{error_code} {generation_id} {protocol_type:?} {protocol_name:?}")
        });
    }
    for (version, kind) in [(3, None), (5, None), (5, Some("consumer"))] {
        let request = SyncGroupRequest {
            group_id: "secret".into(),
            protocol_type: kind.map(Into::into),
            protocol_name: kind.map(Into::into),
            ..Default::default()
        };
        s.case(may, version, &request, |response: SyncGroupResponse<'_>| {
            format!("{} {:?} {:?}", response.error_code, response.protocol_type, response.protocol_name)
        });
    }
    let request = HeartbeatRequest { group_id: "secret".into(), ..Default::default() };
    s.case(may, 4, &request, |response: HeartbeatResponse| response.error_code.to_string());
    for version in [2, 5] {
        let request = LeaveGroupRequest { group_id: "secret".into(), ..Default::default() };
        s.case(may, version, &request, |response: LeaveGroupResponse<'_>| {
            format!("{} {}", response.error_code, response.members.len())
        });
    }
    for (group, topic) in [("secret", "open"), ("new", "secret"), ("secret", "secret")] {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: "member".into(),
            rebalance_timeout_ms: 10_000,
            subscribed_topic_names: Some(vec![topic.into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        s.case(may, 1, &request, |response: ConsumerGroupHeartbeatResponse<'_>| {
            format!("{} {:?} {:?}", response.error_code, response.error_message, response.member_id)
        });
    }
}

fn administration(s: &mut Script<'_>) {
    let may = May::NotSecret;
    for version in [4, 6] {
        let request = DescribeGroupsRequest {
            groups: vec!["open".into(), "secret".into()],
            include_authorized_operations: true,
        };
        s.case(may, version, &request, |response: DescribeGroupsResponse<'_>| {
            all(&response.groups, |group| {
                let code = group.error_code;
                let message = &group.error_message;
                let state = &group.group_state;
                format!("{}={code} {message:?} {state:?} {}", group.group_id, group.authorized_operations)
            })
        });
    }
    let request = ConsumerGroupDescribeRequest {
        group_ids: vec!["secret".into()],
        include_authorized_operations: true,
    };
    s.case(may, 1, &request, |response: ConsumerGroupDescribeResponse<'_>| {
        all(&response.groups, |group| {
            let code = group.error_code;
            let message = &group.error_message;
            let state = &group.group_state;
            format!("{}={code} {message:?} {state:?} {}", group.group_id, group.authorized_operations)
        })
    });
    for may in [May::NotSecret, May::Neither] {
        s.case(may, 5, &ListGroupsRequest::default(), |response: ListGroupsResponse<'_>| {
            all(&response.groups, |group| format!("{}={}", group.group_id, group.group_type))
        });
    }
    let topic = |name: &'static str| OffsetDeleteRequestTopic {
        name: name.into(),
        partitions: vec![OffsetDeleteRequestPartition { partition_index: 0 }],
    };
    for group in ["open", "secret"] {
        let request = OffsetDeleteRequest {
            group_id: group.into(),
            topics: vec![topic("open"), topic("secret"), topic("hidden")],
        };
        s.case(may, 0, &request, |response: OffsetDeleteResponse<'_>| {
            let topics =
                all(&response.topics, |topic| format!("{}={}", topic.name, topic.partitions[0].error_code));
            format!("{} {topics}", response.error_code)
        });
    }
    let request = DeleteGroupsRequest { groups_names: vec!["secret".into(), "open".into()] };
    s.case(may, 2, &request, |response: DeleteGroupsResponse<'_>| {
        all(&response.results, |group| format!("{}={}", group.group_id, group.error_code))
    });
}
