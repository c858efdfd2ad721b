//! Groups of every type, their lag, and offset resets.

use super::api::{code, fields, table};
use super::{HOSTILE, connect, create, produce, start};
use client::Connection;
use it::cluster::eventually;
use it::members::Members;
use it::node::SHARE_STATE_ON_ONE_NODE;
use protocol::client::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::client::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use serde_json::json;

/// Commits an offset for each of the first partitions, from outside the group.
pub fn commit(connection: &mut Connection, group: &str, topic: &str, offsets: &[i64]) {
    let partitions = (0..).zip(offsets).map(|(partition_index, offset)| OffsetCommitRequestPartition {
        partition_index,
        committed_offset: *offset,
        ..Default::default()
    });
    let topics = vec![OffsetCommitRequestTopic {
        name: topic.into(),
        partitions: partitions.collect(),
        ..Default::default()
    }];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    eventually("the offsets are committed", || {
        let find = FindCoordinatorRequest { coordinator_keys: vec![group.into()], ..Default::default() };
        connection.call_highest(&find).unwrap();
        (connection.call(&request, 9).unwrap().topics[0].partitions[0].error_code == 0).then_some(())
    });
}

#[test]
fn group_that_has_never_committed_is_listed_under_its_topic() {
    let (node, api) = start(&[]);
    ["read", "unread"].iter().for_each(|topic| create(&node, topic, 1));
    let mut connection = connect(&node);
    produce(&mut connection, "read", 0, [1]);
    commit(&mut connection, "other", "unread", &[0]);
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "fresh".into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["read".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    eventually("the member has partitions", || {
        connection.call_highest(&join).unwrap().assignment?.topic_partitions.pop()
    });
    for (topic, row) in [("read", "fresh 1 null true"), ("unread", "other 0 0 false")] {
        api.until_rows("groups", &[("topic", topic)], "rows", "id memberCount lag lagPartial", &[row]);
    }
}

#[test]
fn groups_of_every_type_show_their_members_and_lag() {
    let session = [
        ("group.consumer.session.timeout.ms", "600000"),
        ("group.consumer.max.session.timeout.ms", "600000"),
    ];
    let (node, api) = start(&[SHARE_STATE_ON_ONE_NODE, session].concat());
    let _members = Members::start(&node);
    let mut connection = connect(&node);
    produce(&mut connection, "words", 0, 0..10);
    produce(&mut connection, "words", 1, 0..5);
    commit(&mut connection, HOSTILE, "words", &[9, 7]);
    commit(&mut connection, "modern", "words", &[4]);
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "modern".into(),
        member_id: HOSTILE.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["words".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    eventually("the member has partitions", || {
        connection.call_highest(&join).unwrap().assignment?.topic_partitions.pop()
    });

    let expected = [
        &format!("{HOSTILE} classic 0 1"),
        "busy share 1 null",
        "counter streams 1 15",
        "modern consumer 1 6",
        "stopped streams 0 15",
    ];
    api.until_rows("groups", &[], "rows", "id type memberCount lag", &expected);
    // `busy` has no offset, and `modern` has none in one partition.
    api.until_rows("groups", &[], "rows", "lagPartial", &["false", "true", "false", "true", "false"]);
    let behind = [("sort", "lag"), ("order", "desc"), ("skip", "2"), ("limit", "1")];
    api.until_fields("groups", &behind, "total rows/0/id warnings", "5 modern []");
    api.until_fields("groups", &[("type", "streams"), ("topic", "words")], "total", "2");
    assert_eq!(api.get("groups", &[("topic", "other")]).unwrap()["total"], 0);

    let group = |id| api.until("group", &[("id", id)], |it| it["warnings"] == json!([]));
    assert_eq!(["busy", "counter", "modern"].map(|id| group(id)["lagPartial"] == true), [true, false, true]);
    let partitions = |id| table(&group(id)["partitions"]["rows"], "partition offset endOffset lag members/0");
    assert_eq!(partitions(HOSTILE), ["0 9 10 1 null", "1 7 5 0 null"]);
    assert_eq!(partitions("modern"), [format!("0 4 10 6 {HOSTILE}"), format!("1 null 5 null {HOSTILE}")]);
    assert_eq!(partitions("busy"), ["0 null 10 null first", "1 null 5 null first"]);
    assert_eq!(
        fields(&group("modern"), "state coordinator members/0/lag members/0/assignment/0/partitions"),
        "Stable 1 6 [0,1]"
    );
    assert_eq!(
        table(&group("counter")["topics"], "topic lag"),
        ["counter-counts-repartition null", "words 15"]
    );
    assert_eq!(code(api.get("group", &[("id", "")])), "not_found");

    let preview = api.get("groups/reset/preview", &[("group", "modern"), ("to", "earliest")]).unwrap();
    assert_eq!(preview["blocked"], "The group is Stable. Stop its members before you reset its offsets.");
    assert_eq!(
        code(
            api.post(
                "groups/reset",
                json!({"group": "modern", "confirm": "modern", "rows": preview["rows"]})
            )
        ),
        "conflict"
    );

    node.tool("share-groups --reset-offsets --group queue --topic words --to-latest --execute");
    let preview = api.until("groups/reset/preview", &[("group", "queue"), ("to", "earliest")], |it| {
        it["rows"][1]["current"] == "5"
    });
    api.post("groups/reset", json!({"group": "queue", "confirm": "queue", "rows": preview["rows"]})).unwrap();
    api.until("group", &[("id", "queue")], |it| fields(it, "type lag") == "share 15");
}

#[test]
fn an_offset_reset_commits_the_previewed_offsets_or_nothing() {
    let (node, api) = start(&[]);
    create(&node, "t", 3);
    let mut connection = connect(&node);
    produce(&mut connection, "t", 0, 100..110);
    produce(&mut connection, "t", 1, 100..103);
    commit(&mut connection, HOSTILE, "t", &[8, 2]);
    let preview =
        |query: &[(&str, &str)]| api.get("groups/reset/preview", &[&[("group", HOSTILE)], query].concat());
    let rows = |query: &[(&str, &str)]| table(&preview(query).unwrap()["rows"], "partition current target");
    assert_eq!(rows(&[("to", "shift"), ("value", "-5")]), ["0 8 3", "1 2 0"]);
    assert_eq!(rows(&[("to", "time"), ("value", "105"), ("topic", "t")]), ["0 8 5", "1 2 3", "2 null 0"]);
    assert_eq!(rows(&[("to", "offset"), ("value", "99"), ("topic", "t"), ("partitions", "1,1")]), ["1 2 3"]);
    assert_eq!(code(preview(&[("to", "latest"), ("topic", "t"), ("partitions", "7")])), "not_found");
    assert_eq!(code(preview(&[("to", "time"), ("value", "-1")])), "invalid");

    let latest = preview(&[("to", "latest")]).unwrap();
    let apply = |confirm: &str| {
        api.post("groups/reset", json!({"group": HOSTILE, "confirm": confirm, "rows": latest["rows"]}))
    };
    assert_eq!(code(apply("yes")), "invalid");
    produce(&mut connection, "t", 0, 110..114);
    apply(HOSTILE).unwrap();
    assert_eq!(
        apply(HOSTILE).unwrap_err(),
        "conflict: The offset of t-0 has changed since the preview. Preview it again."
    );
    api.until_rows("group", &[("id", HOSTILE)], "partitions/rows", "offset lag", &["10 4", "3 0"]);

    create(&node, "u", 1);
    produce(&mut connection, "u", 0, 0..2);
    commit(&mut connection, HOSTILE, "u", &[0]);
    api.until("groups", &[], |it| it["rows"][0]["lag"] == "6");
    api.until("groups", &[("topic", "u")], |it| it["rows"][0]["lag"] == "2");
    let offsets = json!({"name": "__consumer_offsets", "partitions": 9, "confirm": "__consumer_offsets"});
    assert_eq!(code(api.post("topics/configure", offsets)), "invalid");
}

#[test]
fn a_classic_group_shows_only_assigned_partitions_that_exist() {
    let (node, api) = start(&[]);
    create(&node, "t", 1);
    let mut connection = connect(&node);
    commit(&mut connection, "g", "t", &[0]);
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    let joined = connection.call(&join, 3).unwrap().into_owned();
    let absent = TopicPartition { topic: "x".repeat(30_000).into(), partitions: (0..1_000).collect() };
    let assigned_partitions = vec![absent, TopicPartition { topic: "t".into(), partitions: vec![0, 0, 1] }];
    let mut bytes = vec![0, 0];
    ConsumerProtocolAssignment { assigned_partitions, ..Default::default() }.encode(&mut bytes, 0).unwrap();
    let sync = SyncGroupRequest {
        group_id: "g".into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        assignments: vec![SyncGroupRequestAssignment {
            member_id: joined.member_id,
            assignment: bytes.into(),
        }],
        ..Default::default()
    };
    assert_eq!(connection.call(&sync, 3).unwrap().error_code, 0);
    let group = api.until_fields(
        "group",
        &[("id", "g")],
        "state type assignor members/0/lag",
        "Stable classic range 0",
    );
    assert_eq!(group["members"][0]["assignment"], json!([{"topic": "t", "partitions": [0]}]));
    api.until("groups", &[], |it| it["rows"][0]["memberCount"] == 1);
}
