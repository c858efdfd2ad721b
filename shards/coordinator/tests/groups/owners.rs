//! Every partition keeps exactly one owner when a group changes its protocol during a reassignment.

use expect_test::expect;

use crate::script::{Host, check};

/// The partitions that `a` and `b` have once a KIP-848 member has converted the group of `script`.
fn owned_after_upgrade(script: &str) -> [String; 2] {
    let mut host = Host::new(1);
    host.run_all("topic t 3\na join g v=3 topics=t\nwait 10000\na sync g a=t:0+1+2\nb join g v=3 topics=t");
    host.run_all(script);
    let written = host.run_all("z beat g");
    ["a-", "b-"].map(|member| {
        let record = format!("CurrentMemberAssignment (group_id=g member_id={member}");
        let line = written.lines().find(|line| line.contains(&record)).expect(&written);
        let partitions = line.split_once(" partitions=[").and_then(|(_, rest)| rest.split_once(']'));
        partitions.unwrap_or_default().0.to_owned()
    })
}

/// `a` misses its SyncGroup response, and rejoins with `t:1`, which `b` has by then.
#[test]
fn upgrade_in_a_rebalance_leaves_an_assigned_partition_to_its_member() {
    let owned = owned_after_upgrade(
        "a join g topics=t
         a sync g a=t:0+2 b=t:1
         a join g topics=t owns=t:0+1+2 since=1",
    );
    assert_eq!(owned, ["0, 2", "1"]);
}

/// The join of `c` interrupts the rebalance before the leader assigns, which discards all assignments.
#[test]
fn upgrade_gives_a_partition_that_two_members_name_to_that_of_the_later_generation() {
    for (a, b, expected) in [(1, 2, ["0", "1, 2"]), (2, 1, ["0, 1", "2"])] {
        let owned = owned_after_upgrade(&format!(
            "a join g topics=t
             a sync g
             a join g topics=t owns=t:0+1 since={a}
             b join g topics=t owns=t:1+2 since={b}
             c join g v=3 topics=t"
        ));
        assert_eq!(owned, expected);
    }
}

#[test]
fn upgrade_gives_a_partition_that_the_leader_assigned_twice_to_one_member() {
    assert_eq!(owned_after_upgrade("a join g topics=t\na sync g a=t:0+1 b=t:1+2"), ["0, 1", "2"]);
}

/// Replacing a static member starts no rebalance of its own.
#[test]
fn member_that_loses_a_partition_in_an_upgrade_is_told_to_rejoin() {
    let mut host = Host::new(1);
    host.run_all(
        "topic t 2
         a join g v=3 topics=t
         b join g v=3 topics=t
         c join g as=x topics=t
         wait 10000
         a sync g a=t:0+1 b=t:1
         z beat g as=x",
    );
    assert!(host.run_all("b heartbeat g").contains("REBALANCE_IN_PROGRESS"), "{}", host.shown());
}

#[test]
fn upgrade_ignores_a_named_partition_that_does_not_exist() {
    assert_eq!(owned_after_upgrade("a join g topics=t owns=t:2+7\na sync g a=t:0 b=t:1"), ["0, 2", "1"]);
}

/// `a` owns `t:1` until it rejoins; the leader has not reassigned the partition yet.
#[test]
fn cooperative_member_owns_a_partition_until_it_revokes_it() {
    check(
        "topic t 2
         a join g v=3 topics=t
         wait 10000
         a sync g a=t:0+1
         b join g v=3 topics=t
         a join g topics=t owns=t:0+1
         a sync g a=t:0
         c beat g
         a join g topics=t owns=t:0
         c beat g",
        &expect![[r#"
            topic t 2
            a join g v=3 topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
            a sync g a=t:0+1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
            b join g v=3 topics=t
            a join g topics=t owns=t:0+1
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=tt), (member_id=b-2 metadata=t)])
              b: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=t:0
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=a-1 current_state_timestamp=20000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=tt assignment=t), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
            c beat g
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=tt)]))
              write ConsumerGroupMemberMetadata (group_id=g member_id=b-2) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b-2) ()
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=2 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b-2) (member_epoch=2 previous_member_epoch=2)
              write ConsumerGroupMemberMetadata (group_id=g member_id=c) (client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) (member_epoch=3 state=2)
              c: ConsumerHeartbeat (member_id=c member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            a join g topics=t owns=t:0
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=tt)]))
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])])
              a: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=a-1)
            c beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) (member_epoch=3 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1] assignment_epochs=[3])])
              c: ConsumerHeartbeat (member_id=c member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])]))
        "#]],
    );
}

/// `b` would get `t:1` in the next generation, but rejoins earlier with the same subscription.
#[test]
fn upgrade_assigns_partitions_left_unassigned_by_the_classic_group() {
    check(
        "topic t 2
         a join g v=3 topics=t
         wait 10000
         a sync g a=t:0+1
         b join g as=x topics=t
         a join g topics=t owns=t:0+1
         a sync g a=t:0
         c beat g as=x
         a join g topics=t owns=t:0
         c beat g",
        &expect![[r#"
            topic t 2
            a join g v=3 topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
            a sync g a=t:0+1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
            b join g as=x topics=t
            a join g topics=t owns=t:0+1
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=tt), (member_id=x-2 group_instance_id=x metadata=t)])
              b: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=x-2)
            a sync g a=t:0
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=a-1 current_state_timestamp=20000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=tt assignment=t), (member_id=x-2 group_instance_id=x client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
            c beat g as=x
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=tt)]))
              write ConsumerGroupMemberMetadata (group_id=g member_id=x-2) (instance_id=x client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=x-2) ()
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=2 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=x-2) (member_epoch=2 previous_member_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=x-2) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=x-2) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=x-2) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=c) (instance_id=x client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c) ()
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) ()
              write ConsumerGroupMemberMetadata (group_id=g member_id=c) (instance_id=x client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) (member_epoch=3 state=2)
              c: ConsumerHeartbeat (member_id=c member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            a join g topics=t owns=t:0
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=tt)]))
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])])
              a: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=a-1)
            c beat g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) (member_epoch=3 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1] assignment_epochs=[3])])
              c: ConsumerHeartbeat (member_id=c member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])]))
        "#]],
    );
}

/// `a` has not yet been asked to revoke `t:1` for `b`, which rejoins with the classic protocol.
#[test]
fn downgrade_keeps_the_partitions_of_an_unreconciled_member() {
    check(
        "topic t 2
         a join g v=3 topics=t
         wait 10000
         a sync g a=t:0+1
         b beat g as=x
         c join g as=x topics=t
         d beat g",
        &expect![[r#"
            topic t 2
            a join g v=3 topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
            a sync g a=t:0+1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
            b beat g as=x
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=1 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=1)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=1 previous_member_epoch=1 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[1, 1])])
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (instance_id=x client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=2 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000 assignment=())
            c join g as=x topics=t
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (instance_id=x client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (state=2)
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (instance_id=x client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (member_epoch=2 state=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) None
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) None
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) None
              write ConsumerGroupPartitionMetadata (group_id=g) None
              write ConsumerGroupMetadata (group_id=g) None
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range current_state_timestamp=20000 members=[(member_id=GaN9V1eqRSC_CBGfBc1W1g group_instance_id=x client_id=c client_host=/c rebalance_timeout=30000 session_timeout=10000 subscription=t), (member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t)])
              c: Join (generation_id=2 protocol_type=consumer protocol_name=range member_id=GaN9V1eqRSC_CBGfBc1W1g)
            d beat g
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (instance_id=x client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) ()
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (member_epoch=2 previous_member_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=2 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              write ConsumerGroupMemberMetadata (group_id=g member_id=d) (client_id=d client_host=/d subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=d) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=d) (member_epoch=3 state=2)
              d: ConsumerHeartbeat (member_id=d member_epoch=3 heartbeat_interval_ms=5000 assignment=())
        "#]],
    );
}

/// The partitions of `a` are reassigned although the coordinator restarts before `b` rejoins.
#[test]
fn a_group_that_becomes_a_classic_one_rebalances_after_a_restart_too() {
    check(
        "topic t 2
         a beat g
         wait 1000
         b join g id=b v=3 topics=t
         b sync g
         a beat g epoch=-1
         restart
         b heartbeat g
         b join g topics=t",
        &expect![[r#"
            topic t 2
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            wait 1000
            b join g id=b v=3 topics=t
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-3327283296197965094)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=b)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range)
            a beat g epoch=-1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupPartitionMetadata (group_id=g) None
              write ConsumerGroupMetadata (group_id=g) None
              write GroupMetadata (group=g) (protocol_type=consumer generation=3 protocol=range current_state_timestamp=11000 members=[(member_id=b client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              a: ConsumerHeartbeat (member_id=a member_epoch=-1)
            restart
            b heartbeat g
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            b join g topics=t
              b: Join (generation_id=4 protocol_type=consumer protocol_name=range leader=b member_id=b members=[(member_id=b metadata=t)])
        "#]],
    );
}
