//! Members of KIP-848 groups.
//!
//! `NAME beat GROUP key=value ...` sends a ConsumerGroupHeartbeat. The member id is NAME, and the epoch is
//! from the last response, or 0; `id=` and `epoch=` override them. Fields required to join have defaults, and
//! others are omitted unless given: `topics=a+b`, `regex=`, `owns=t:0+1,u:2`, `timeout=` in milliseconds,
//! `as=` an instance id, `by=` an assignor, `rack=`. `NAME show GROUP` sends a ConsumerGroupDescribe.

use expect_test::expect;
use protocol::client::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};

use crate::script::{AllTopics, check};

/// The request that a `beat` stands for.
pub fn heartbeat<'a>(
    name: &str,
    group: &str,
    (_, epoch): (String, i32),
    get: impl Fn(&str) -> Option<&'a str>,
) -> ConsumerGroupHeartbeatRequest<'static> {
    use coordinator::topics::Topics;
    let text = |key| get(key).map(|text| text.to_owned().into());
    let epoch = get("epoch").map_or(epoch.max(0), |epoch| epoch.parse().expect("a number"));
    let joins = epoch == 0;
    let topic = |word: &str| {
        let (topic, partitions) = word.split_once(':').expect("partitions follow a topic");
        TopicPartitions {
            topic_id: AllTopics::default().named(topic).expect("all exist").id,
            partitions: partitions.split('+').map(|index| index.parse().expect("a partition")).collect(),
        }
    };
    let owns = get("owns").or(joins.then_some(""));
    let topics = get("topics").or((joins && get("regex").is_none()).then_some("t"));
    ConsumerGroupHeartbeatRequest {
        group_id: group.to_owned().into(),
        member_id: get("id").unwrap_or(name).to_owned().into(),
        member_epoch: epoch,
        instance_id: text("as"),
        rack_id: text("rack"),
        rebalance_timeout_ms: get("timeout")
            .map_or(if joins { 30_000 } else { -1 }, |ms| ms.parse().expect("a number")),
        subscribed_topic_names: topics.map(|all| {
            all.split('+').filter(|name| !name.is_empty()).map(|name| name.to_owned().into()).collect()
        }),
        subscribed_topic_regex: text("regex"),
        server_assignor: text("by"),
        topic_partitions: owns.map(|all| all.split(',').filter(|word| !word.is_empty()).map(topic).collect()),
    }
}

#[test]
fn members_share_partitions_without_owning_one_twice() {
    check(
        "a beat g
         a beat g owns=t:0+1+2+3
         wait 1000
         b beat g
         b beat g
         a beat g
         b beat g
         a beat g owns=t:0+1
         b beat g
         a show g
         restart
         a show g
         a beat g",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            a beat g owns=t:0+1+2+3
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000)
            wait 1000
            b beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            b beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 previous_member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000)
            a beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=2 state=1 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])] partitions_pending_revocation=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            b beat g
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000)
            a beat g owns=t:0+1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000)
            b beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[3, 3])])
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])]))
            a show g
              a: ConsumerDescribe (group_id=g group_state=Stable group_epoch=3 assignment_epoch=3 assignor_name=uniform members=[(member_id=b member_epoch=3 client_id=b client_host=/b subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3])]) member_type=1), (member_id=a member_epoch=3 client_id=a client_host=/a subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1])]) member_type=1)])
            restart
            a show g
              a: ConsumerDescribe (group_id=g group_state=Stable group_epoch=3 assignment_epoch=3 assignor_name=uniform members=[(member_id=b member_epoch=3 client_id=b client_host=/b subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3])]) member_type=1), (member_id=a member_epoch=3 client_id=a client_host=/a subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1])]) member_type=1)])
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000)
        "#]],
    );
}

#[test]
fn partitions_of_a_leaving_member_are_reassigned() {
    check(
        "a beat g
         wait 1000
         b beat g topics=t+u
         b beat g epoch=-1
         wait 1000
         a beat g
         a beat g epoch=-1
         a show g
         a delete g",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b beat g topics=t+u
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t, u] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-5037878500719517740)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 assigned_partitions=[(topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[3, 3, 3, 3])])
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            b beat g epoch=-1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-2669683862922618033)
              b: ConsumerHeartbeat (member_id=b member_epoch=-1)
            wait 1000
            a beat g
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=4 assignment_timestamp=12000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=4 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=4 heartbeat_interval_ms=5000)
            a beat g epoch=-1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMetadata (group_id=g) (epoch=5)
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=5)
              a: ConsumerHeartbeat (member_id=a member_epoch=-1)
            a show g
              a: ConsumerDescribe (group_id=g group_state=Empty group_epoch=5 assignment_epoch=5 assignor_name=uniform)
            a delete g
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) None
              write ConsumerGroupPartitionMetadata (group_id=g) None
              write ConsumerGroupMetadata (group_id=g) None
              a: Delete (group_id=g)
        "#]],
    );
}

#[test]
fn rejoining_static_member_keeps_its_assignment() {
    check(
        "a beat g as=x
         b beat g as=x
         a beat g epoch=-2 as=x
         a beat g as=x epoch=2
         b beat g as=x
         b beat g as=x owns=t:0+1+2+3
         a beat g as=x epoch=2
         a beat g as=y epoch=2
         a beat g epoch=-1 as=x
         b beat g epoch=-1 as=x",
        &expect![[r#"
            a beat g as=x
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (instance_id=x client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            b beat g as=x
              b: ConsumerHeartbeat (error_code=UNRELEASED_INSTANCE_ID error_message=Static member b with instance id x cannot join the group because the instance id is owned by a member.)
            a beat g epoch=-2 as=x
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=-2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[0, 0, 0, 0])])
              a: ConsumerHeartbeat (member_id=a member_epoch=-2)
            a beat g as=x epoch=2
              a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH error_message=The consumer group member has a greater member epoch (2) than the one known by the group coordinator (-2). The member must abandon all its partitions and rejoin.)
            b beat g as=x
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (instance_id=x client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[0, 0, 0, 0])])
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (instance_id=x client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[0, 0, 0, 0])])
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            b beat g as=x owns=t:0+1+2+3
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000)
            a beat g as=x epoch=2
              a: ConsumerHeartbeat (error_code=FENCED_INSTANCE_ID error_message=Static member a with instance id x was fenced by member b.)
            a beat g as=y epoch=2
              a: ConsumerHeartbeat (error_code=UNKNOWN_MEMBER_ID error_message=Instance id y is unknown.)
            a beat g epoch=-1 as=x
              a: ConsumerHeartbeat (error_code=FENCED_INSTANCE_ID error_message=Static member a with instance id x was fenced by member b.)
            b beat g epoch=-1 as=x
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupMetadata (group_id=g) (epoch=3)
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3)
              b: ConsumerHeartbeat (member_id=b member_epoch=-1)
        "#]],
    );
}

#[test]
fn invalid_member_epochs_are_fenced() {
    check(
        "a beat g epoch=1
         a beat g
         a beat g epoch=3
         a beat g epoch=1 owns=
         a beat g epoch=1 owns=t:0
         b beat g epoch=2
         b beat g epoch=-1
         wait 1000
         a beat g topics=t+u
         a beat g epoch=2 owns=t:0+1+2+3
         a beat g epoch=2 owns=u:9
         a beat g epoch=2",
        &expect![[r#"
            a beat g epoch=1
              a: ConsumerHeartbeat (error_code=GROUP_ID_NOT_FOUND error_message=Consumer group g not found.)
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            a beat g epoch=3
              a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH error_message=The consumer group member has a greater member epoch (3) than the one known by the group coordinator (2). The member must abandon all its partitions and rejoin.)
            a beat g epoch=1 owns=
              a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH error_message=The consumer group member has a smaller member epoch (1) than the one known by the group coordinator (2). The member must abandon all its partitions and rejoin.)
            a beat g epoch=1 owns=t:0
              a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH error_message=The consumer group member has a smaller member epoch (1) than the one known by the group coordinator (2). The member must abandon all its partitions and rejoin.)
            b beat g epoch=2
              b: ConsumerHeartbeat (error_code=UNKNOWN_MEMBER_ID error_message=Member b is not a member of group g.)
            b beat g epoch=-1
              b: ConsumerHeartbeat (error_code=UNKNOWN_MEMBER_ID error_message=Member b is not a member of group g.)
            wait 1000
            a beat g topics=t+u
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t, u] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-5037878500719517740)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[3, 3, 3, 3])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            a beat g epoch=2 owns=t:0+1+2+3
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000)
            a beat g epoch=2 owns=u:9
              a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH error_message=The consumer group member has a smaller member epoch (2) than the one known by the group coordinator (3). The member must abandon all its partitions and rejoin.)
            a beat g epoch=2
              a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH error_message=The consumer group member has a smaller member epoch (2) than the one known by the group coordinator (3). The member must abandon all its partitions and rejoin.)
        "#]],
    );
}

#[test]
fn consumer_group_heartbeat_is_validated_in_kafkas_order() {
    check(
        "a beat g id= epoch=-3
         a beat g epoch=-3
         a beat g as= epoch=1
         a beat g rack=
         a beat g timeout=-1
         a beat g owns=t:0
         a beat g epoch=-2
         a beat g by=sticky
         a beat g id= v=0
         a beat i regex=a**
         a beat g id= v=0 epoch=1
         a beat h epoch=-1
         a show h",
        &expect![[r#"
            a beat g id= epoch=-3
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=MemberId can't be empty.)
            a beat g epoch=-3
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=MemberEpoch is invalid.)
            a beat g as= epoch=1
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=InstanceId can't be empty.)
            a beat g rack=
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=RackId can't be empty.)
            a beat g timeout=-1
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=RebalanceTimeoutMs must be provided in first request.)
            a beat g owns=t:0
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=TopicPartitions must be empty when (re-)joining.)
            a beat g epoch=-2
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=InstanceId can't be null.)
            a beat g by=sticky
              a: ConsumerHeartbeat (error_code=UNSUPPORTED_ASSIGNOR error_message=ServerAssignor sticky is not supported. Supported assignors: uniform, range.)
            a beat g id= v=0
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=z8XQf28DQpu_QkEylj_gjQ member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            a beat i regex=a**
              a: ConsumerHeartbeat (error_code=INVALID_REGULAR_EXPRESSION error_message=SubscribedTopicRegex `a**` is not a valid regular expression: invalid nested repetition operator.)
            a beat g id= v=0 epoch=1
              a: ConsumerHeartbeat (error_code=INVALID_REQUEST error_message=MemberId can't be empty.)
            a beat h epoch=-1
              a: ConsumerHeartbeat (error_code=GROUP_ID_NOT_FOUND error_message=Group h not found.)
            a show h
              a: ConsumerDescribe (error_code=GROUP_ID_NOT_FOUND error_message=Group h not found. group_id=h)
        "#]],
    );
}

#[test]
fn member_is_removed_after_its_session_timeout() {
    check(
        "a beat g
         wait 1000
         b beat g
         wait 44999
         wait 1
         b beat g",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            wait 44999
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-2669683862922618033)
            wait 1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupMetadata (group_id=g) (epoch=5)
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=5)
            b beat g
              b: ConsumerHeartbeat (error_code=UNKNOWN_MEMBER_ID error_message=Member b is not a member of group g.)
        "#]],
    );
}

#[test]
fn member_that_does_not_revoke_is_removed() {
    check(
        "a beat g timeout=20000
         wait 1000
         b beat g
         a beat g
         wait 19999
         a beat g
         wait 1
         b beat g",
        &expect![[r#"
            a beat g timeout=20000
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=20000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            a beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=2 state=1 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])] partitions_pending_revocation=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            wait 19999
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000)
            wait 1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-2669683862922618033)
            b beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=4 assignment_timestamp=31000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=4 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[4, 4, 4, 4])])
              b: ConsumerHeartbeat (member_id=b member_epoch=4 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
        "#]],
    );
}

#[test]
fn assignment_interval_limits_new_target_assignments() {
    check(
        "a beat g
         b beat g
         wait 999
         b beat g
         wait 1
         b beat g",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            b beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000 assignment=())
            wait 999
            b beat g
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000)
            wait 1
            b beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 previous_member_epoch=2 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000)
        "#]],
    );
}

#[test]
fn new_partitions_and_topics_are_assigned() {
    check(
        "forget u
         a beat g topics=t+u
         wait 1000
         topic t 6
         a beat g
         wait 1000
         topic u 1
         a beat g
         topic v 1
         a beat g",
        &expect![[r#"
            forget u
            a beat g topics=t+u
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t, u] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            topic t 6
            a beat g
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=9111927151735437865)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3, 4, 5])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3, 4, 5] assignment_epochs=[2, 2, 2, 2, 3, 3])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3, 4, 5])]))
            wait 1000
            topic u 1
            a beat g
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-4520584843857496986)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3, 4, 5]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=4 assignment_timestamp=12000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=4 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3, 4, 5] assignment_epochs=[2, 2, 2, 2, 3, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[4])])
              a: ConsumerHeartbeat (member_id=a member_epoch=4 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3, 4, 5]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0])]))
            topic v 1
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=4 heartbeat_interval_ms=5000)
        "#]],
    );
}

#[test]
fn members_select_the_server_assignor() {
    check(
        "a beat g by=range topics=t+u
         wait 1000
         b beat g topics=t+u
         a beat g owns=t:0+1,u:0+1
         b beat g
         a beat g by=uniform
         a show g",
        &expect![[r#"
            a beat g by=range topics=t+u
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t, u] rebalance_timeout_ms=30000 server_assignor=range)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-5037878500719517740)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b beat g topics=t+u
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t, u] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-5037878500719517740)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            a beat g owns=t:0+1,u:0+1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            b beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[3, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[3, 3])])
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])]))
            a beat g by=uniform
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t, u] rebalance_timeout_ms=30000 server_assignor=uniform)
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-5037878500719517740)
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000)
            a show g
              a: ConsumerDescribe (group_id=g group_state=Assigning group_epoch=4 assignment_epoch=3 assignor_name=uniform members=[(member_id=b member_epoch=3 client_id=b client_host=/b subscribed_topic_names=[t, u] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA topic_name=u partitions=[2, 3])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA topic_name=u partitions=[2, 3])]) member_type=1), (member_id=a member_epoch=3 client_id=a client_host=/a subscribed_topic_names=[t, u] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA topic_name=u partitions=[0, 1])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1]), (topic_id=dQAAAAAAAAAAAAAAAAAAAA topic_name=u partitions=[0, 1])]) member_type=1)])
        "#]],
    );
}

#[test]
fn failed_heartbeat_write_is_rolled_back() {
    check(
        "a beat g
         wait 1000
         hold
         b beat g
         a beat g
         fail
         a beat g
         a show g
         b beat g
         a delete g
         hold
         a beat h
         fail
         a show h
         a beat h epoch=2",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            hold
            b beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            a beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=2 state=1 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])] partitions_pending_revocation=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            fail
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000)
            a show g
              a: ConsumerDescribe (group_id=g group_state=Stable group_epoch=2 assignment_epoch=2 assignor_name=uniform members=[(member_id=a member_epoch=2 client_id=a client_host=/a subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1, 2, 3])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1, 2, 3])]) member_type=1)])
            b beat g
              b: ConsumerHeartbeat (error_code=UNKNOWN_MEMBER_ID error_message=Member b is not a member of group g.)
            a delete g
              a: Delete (group_id=g error_code=NON_EMPTY_GROUP)
            hold
            a beat h
              write ConsumerGroupMemberMetadata (group_id=h member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=h) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=h member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=h) (assignment_epoch=2 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=h member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            fail
            a show h
              a: ConsumerDescribe (error_code=GROUP_ID_NOT_FOUND error_message=Group h not found. group_id=h)
            a beat h epoch=2
              a: ConsumerHeartbeat (error_code=GROUP_ID_NOT_FOUND error_message=Consumer group h not found.)
        "#]],
    );
}

#[test]
fn regex_subscriptions_track_topic_changes() {
    check(
        "topic foo1 2
         topic foo2 1
         topic bar 1
         a beat g regex=foo.*
         a beat g
         b beat g regex=foo.* topics=bar
         wait 1000
         b beat g
         topic foo3 1
         wait 10000
         a beat g
         a beat g
         a beat g regex= topics=bar
         b beat g regex=bar.*
         wait 10000
         b beat g
         a beat g epoch=-1
         b beat g epoch=-1",
        &expect![[r#"
            topic foo1 2
            topic foo2 1
            topic bar 1
            a beat g regex=foo.*
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_regex=foo.* rebalance_timeout_ms=30000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=1)
              a: ConsumerHeartbeat (member_id=a member_epoch=1 heartbeat_interval_ms=5000 assignment=())
              write ConsumerGroupRegularExpression (group_id=g regular_expression=foo.*) (topics=[foo1, foo2] version=3 timestamp=10000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=4429661304939738092)
            a beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0, 1]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=1 assigned_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0, 1]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0])]))
            b beat g regex=foo.* topics=bar
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[bar] subscribed_topic_regex=foo.* rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-5147452566266297609)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000 assignment=())
            wait 1000
            b beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=YmFyAAAAAAAAAAAAAAAAAA partitions=[0]), (topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 previous_member_epoch=2 state=2 assigned_partitions=[(topic_id=YmFyAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[3])])
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=YmFyAAAAAAAAAAAAAAAAAA partitions=[0])]))
            topic foo3 1
            wait 10000
            a beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=2 state=1 assigned_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])] partitions_pending_revocation=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[1] assignment_epochs=[2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0])]))
              write ConsumerGroupRegularExpression (group_id=g regular_expression=foo.*) (topics=[foo1, foo2, foo3] version=4 timestamp=21000)
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-7058638938697386285)
            a beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0]), (topic_id=Zm9vMwAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=4 assignment_timestamp=21000)
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000)
            a beat g regex= topics=bar
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[bar] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=5 metadata_hash=-7058638938697386285)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=2 state=1 partitions_pending_revocation=[(topic_id=Zm9vMQAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2]), (topic_id=Zm9vMgAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=())
            b beat g regex=bar.*
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[bar] subscribed_topic_regex=bar.* rebalance_timeout_ms=30000)
              write ConsumerGroupRegularExpression (group_id=g regular_expression=foo.*) None
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=4 previous_member_epoch=3 assigned_partitions=[(topic_id=YmFyAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[3])])
              b: ConsumerHeartbeat (member_id=b member_epoch=4 heartbeat_interval_ms=5000)
            wait 10000
            b beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) ()
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=YmFyAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=5 assignment_timestamp=31000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=5 previous_member_epoch=4 assigned_partitions=[(topic_id=YmFyAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[3])])
              b: ConsumerHeartbeat (member_id=b member_epoch=5 heartbeat_interval_ms=5000)
              write ConsumerGroupRegularExpression (group_id=g regular_expression=bar.*) (topics=[bar] version=4 timestamp=31000)
              write ConsumerGroupMetadata (group_id=g) (epoch=6 metadata_hash=8980540369284921712)
            a beat g epoch=-1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMetadata (group_id=g) (epoch=7 metadata_hash=8980540369284921712)
              a: ConsumerHeartbeat (member_id=a member_epoch=-1)
            b beat g epoch=-1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupRegularExpression (group_id=g regular_expression=bar.*) None
              write ConsumerGroupMetadata (group_id=g) (epoch=8)
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=8)
              b: ConsumerHeartbeat (member_id=b member_epoch=-1)
        "#]],
    );
}
