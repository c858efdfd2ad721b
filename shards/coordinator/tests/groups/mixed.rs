//! Groups with members of both protocols, and their upgrade and downgrade.
//!
//! A classic member's assignment is shown as its printable bytes.

use coordinator::settings::Migration;
use expect_test::expect;

use crate::script::{Host, check};

#[test]
fn a_classic_group_is_joined_by_a_member_of_kip_848() {
    check(
        "a join g v=3 topics=t speaks=range
         wait 10000
         a sync g
         b beat g
         a heartbeat g
         a join g topics=t
         a sync g
         b beat g
         b show g
         b beat g epoch=-1
         a heartbeat g
         a describe g
         restart
         a describe g",
        &expect![[r#"
            a join g v=3 topics=t speaks=range
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
            a sync g
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              a: Sync (protocol_type=consumer protocol_name=range)
            b beat g
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=1 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) ()
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=1)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=1 previous_member_epoch=1)
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[2, 2])])
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])]))
            a heartbeat g
              a: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            a join g topics=t
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=2 previous_member_epoch=1 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range member_id=a-1)
            a sync g
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
            b beat g
              b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000)
            b show g
              b: ConsumerDescribe (group_id=g group_state=Stable group_epoch=2 assignment_epoch=2 assignor_name=uniform members=[(member_id=a-1 member_epoch=2 client_id=a client_host=/a subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1])])), (member_id=b member_epoch=2 client_id=b client_host=/b subscribed_topic_names=[t] assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3])]) target_assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[2, 3])]) member_type=1)])
            b beat g epoch=-1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) None
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) None
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) None
              write ConsumerGroupPartitionMetadata (group_id=g) None
              write ConsumerGroupMetadata (group_id=g) None
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range current_state_timestamp=20000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t)])
              b: ConsumerHeartbeat (member_id=b member_epoch=-1)
            a heartbeat g
              a: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            a describe g
              a: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=a-1 client_id=a client_host=/a)])
            restart
            a describe g
              a: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=a-1 client_id=a client_host=/a)])
        "#]],
    );
}

#[test]
fn a_group_of_kip_848_is_joined_by_a_classic_member() {
    check(
        "a beat g
         wait 1000
         b join g topics=t
         b join g topics=t
         b sync g gen=1
         b sync g type=connect
         b sync g name=sticky
         b sync g
         b heartbeat g
         a beat g owns=t:0+1
         b heartbeat g
         b join g topics=t
         b sync g
         b heartbeat g
         b heartbeat g gen=1
         a heartbeat g id=a gen=3
         b commit g t:2=1
         b commit g t:2=1 gen=1
         b leave g",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b join g topics=t
              b: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=z8XQf28DQpu_QkEylj_gjQ)
            b join g topics=t
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (member_epoch=3 state=2)
              b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=z8XQf28DQpu_QkEylj_gjQ)
            b sync g gen=1
              b: Sync (error_code=ILLEGAL_GENERATION)
            b sync g type=connect
              b: Sync (error_code=INCONSISTENT_GROUP_PROTOCOL)
            b sync g name=sticky
              b: Sync (error_code=INCONSISTENT_GROUP_PROTOCOL)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range)
            b heartbeat g
              b: Heartbeat ()
            a beat g owns=t:0+1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            b heartbeat g
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            b join g topics=t
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (member_epoch=3 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[3, 3])])
              b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=z8XQf28DQpu_QkEylj_gjQ)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=t)
            b heartbeat g
              b: Heartbeat ()
            b heartbeat g gen=1
              b: Heartbeat (error_code=ILLEGAL_GENERATION)
            a heartbeat g id=a gen=3
              a: Heartbeat (error_code=UNKNOWN_MEMBER_ID)
            b commit g t:2=1
              write OffsetCommit (group=g topic=t partition=2) (offset=1 leader_epoch=-1 commit_timestamp=11000 expire_timestamp=-1)
              b: Commit (topics=[(name=t partitions=[(partition_index=2)])])
            b commit g t:2=1 gen=1
              b: Commit (topics=[(name=t partitions=[(partition_index=2 error_code=ILLEGAL_GENERATION)])])
            b leave g
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-2669683862922618033)
              b: Leave (members=[(member_id=z8XQf28DQpu_QkEylj_gjQ)])
        "#]],
    );
}

#[test]
fn classic_member_replaces_the_last_kip_848_member() {
    check(
        "topic foo 1
         a beat g as=x regex=f.*
         a beat g as=x
         b join g as=x topics=foo
         b sync g as=x
         b describe g",
        &expect![[r#"
            topic foo 1
            a beat g as=x regex=f.*
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (instance_id=x client_id=a client_host=/a subscribed_topic_regex=f.* rebalance_timeout_ms=30000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=1)
              a: ConsumerHeartbeat (member_id=a member_epoch=1 heartbeat_interval_ms=5000 assignment=())
              write ConsumerGroupRegularExpression (group_id=g regular_expression=f.*) (topics=[foo] version=1 timestamp=10000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2472653154305757044)
            a beat g as=x
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=Zm9vAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 previous_member_epoch=1 assigned_partitions=[(topic_id=Zm9vAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=Zm9vAAAAAAAAAAAAAAAAAA partitions=[0])]))
            b join g as=x topics=foo
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (instance_id=x client_id=a client_host=/a subscribed_topic_regex=f.* rebalance_timeout_ms=30000)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (topic_partitions=[(topic_id=Zm9vAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (assigned_partitions=[(topic_id=Zm9vAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])])
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (instance_id=x client_id=b client_host=/b subscribed_topic_names=[foo] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=foo)]))
              write ConsumerGroupRegularExpression (group_id=g regular_expression=f.*) None
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2472653154305757044)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupPartitionMetadata (group_id=g) None
              write ConsumerGroupMetadata (group_id=g) None
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range current_state_timestamp=10000 members=[(member_id=z8XQf28DQpu_QkEylj_gjQ group_instance_id=x client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 subscription=foo assignment=foo)])
              b: Join (protocol_type=consumer protocol_name=range member_id=z8XQf28DQpu_QkEylj_gjQ)
            b sync g as=x
              b: Sync (error_code=ILLEGAL_GENERATION)
            b describe g
              b: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=z8XQf28DQpu_QkEylj_gjQ group_instance_id=x client_id=b client_host=/b)])
        "#]],
    );
}

#[test]
fn classic_member_that_does_not_rejoin_is_removed() {
    check(
        "a beat g
         wait 1000
         b join g v=3 topics=t rebalance=12000 session=60000
         b sync g
         a beat g owns=t:0+1
         b heartbeat g
         wait 12000
         a beat g
         wait 1000
         a beat g",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b join g v=3 topics=t rebalance=12000 session=60000
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=12000 classic_member_metadata=(session_timeout_ms=60000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (member_epoch=3 state=2)
              b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=z8XQf28DQpu_QkEylj_gjQ)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range)
            a beat g owns=t:0+1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            b heartbeat g
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            wait 12000
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-2669683862922618033)
            a beat g
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=4 assignment_timestamp=23000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=4 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 4, 4])])
              a: ConsumerHeartbeat (member_id=a member_epoch=4 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=4 heartbeat_interval_ms=5000)
        "#]],
    );
}

/// Under each policy, a member of the other protocol joins a group.
#[test]
fn migration_policy_restricts_upgrade_and_downgrade() {
    let mut host = Host::new(1);
    for policy in [Migration::Disabled, Migration::Upgrade, Migration::Downgrade] {
        host.settings.consumer_migration = policy;
        let lines = format!(
            "a join classic{policy:?} v=3 topics=t
             wait 10000
             a sync classic{policy:?}
             b beat classic{policy:?}
             c beat new{policy:?}
             d join new{policy:?} v=3 topics=t
             c beat new{policy:?} epoch=-1
             d list all"
        );
        for line in lines.lines() {
            host.run(line.trim());
        }
    }
    expect![[r#"
        a join classicDisabled v=3 topics=t
          write GroupMetadata (group=classicDisabled) (current_state_timestamp=10000)
        wait 10000
          a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
        a sync classicDisabled
          write GroupMetadata (group=classicDisabled) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t)])
          a: Sync (protocol_type=consumer protocol_name=range)
        b beat classicDisabled
          b: ConsumerHeartbeat (error_code=GROUP_ID_NOT_FOUND error_message=Cannot upgrade classic group classicDisabled to consumer group because online upgrade is disabled.)
        c beat newDisabled
          write ConsumerGroupMemberMetadata (group_id=newDisabled member_id=c) (client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000)
          write ConsumerGroupMetadata (group_id=newDisabled) (epoch=2 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=newDisabled member_id=c) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=newDisabled) (assignment_epoch=2 assignment_timestamp=20000)
          write ConsumerGroupCurrentMemberAssignment (group_id=newDisabled member_id=c) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
          c: ConsumerHeartbeat (member_id=c member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
        d join newDisabled v=3 topics=t
          d: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
        c beat newDisabled epoch=-1
          write ConsumerGroupCurrentMemberAssignment (group_id=newDisabled member_id=c) None
          write ConsumerGroupTargetAssignmentMember (group_id=newDisabled member_id=c) None
          write ConsumerGroupMemberMetadata (group_id=newDisabled member_id=c) None
          write ConsumerGroupMetadata (group_id=newDisabled) (epoch=3)
          write ConsumerGroupTargetAssignmentMetadata (group_id=newDisabled) (assignment_epoch=3)
          c: ConsumerHeartbeat (member_id=c member_epoch=-1)
        d list all
          d: List (groups=[(group_id=newDisabled protocol_type=consumer group_state=Empty group_type=consumer), (group_id=classicDisabled protocol_type=consumer group_state=Stable group_type=classic)])
        a join classicUpgrade v=3 topics=t
          write GroupMetadata (group=classicUpgrade) (current_state_timestamp=20000)
        wait 10000
          a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-2 member_id=a-2 members=[(member_id=a-2 metadata=t)])
          write GroupMetadata (group=classicDisabled) (protocol_type=consumer generation=2 current_state_timestamp=30000)
        a sync classicUpgrade
          write GroupMetadata (group=classicUpgrade) (protocol_type=consumer generation=1 protocol=range leader=a-2 current_state_timestamp=23000 members=[(member_id=a-2 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t)])
          a: Sync (protocol_type=consumer protocol_name=range)
        b beat classicUpgrade
          write GroupMetadata (group=classicUpgrade) None
          write ConsumerGroupMemberMetadata (group_id=classicUpgrade member_id=a-2) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
          write ConsumerGroupMetadata (group_id=classicUpgrade) (epoch=1 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=classicUpgrade member_id=a-2) ()
          write ConsumerGroupTargetAssignmentMetadata (group_id=classicUpgrade) (assignment_epoch=1)
          write ConsumerGroupCurrentMemberAssignment (group_id=classicUpgrade member_id=a-2) (member_epoch=1 previous_member_epoch=1)
          write ConsumerGroupMemberMetadata (group_id=classicUpgrade member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
          write ConsumerGroupMetadata (group_id=classicUpgrade) (epoch=2 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=classicUpgrade member_id=a-2) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
          write ConsumerGroupTargetAssignmentMember (group_id=classicUpgrade member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=classicUpgrade) (assignment_epoch=2 assignment_timestamp=30000)
          write ConsumerGroupCurrentMemberAssignment (group_id=classicUpgrade member_id=b) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3] assignment_epochs=[2, 2])])
          b: ConsumerHeartbeat (member_id=b member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])]))
        c beat newUpgrade
          write ConsumerGroupMemberMetadata (group_id=newUpgrade member_id=c) (client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000)
          write ConsumerGroupMetadata (group_id=newUpgrade) (epoch=2 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=newUpgrade member_id=c) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=newUpgrade) (assignment_epoch=2 assignment_timestamp=30000)
          write ConsumerGroupCurrentMemberAssignment (group_id=newUpgrade member_id=c) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
          c: ConsumerHeartbeat (member_id=c member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
        d join newUpgrade v=3 topics=t
          write ConsumerGroupMemberMetadata (group_id=newUpgrade member_id=L0cYS4YYT6SXKZ_K5yAjRQ) (client_id=d client_host=/d subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
          write ConsumerGroupMetadata (group_id=newUpgrade) (epoch=3 metadata_hash=-2669683862922618033)
          write ConsumerGroupCurrentMemberAssignment (group_id=newUpgrade member_id=L0cYS4YYT6SXKZ_K5yAjRQ) (member_epoch=2)
          d: Join (generation_id=2 protocol_type=consumer protocol_name=range member_id=L0cYS4YYT6SXKZ_K5yAjRQ)
        c beat newUpgrade epoch=-1
          write ConsumerGroupCurrentMemberAssignment (group_id=newUpgrade member_id=c) None
          write ConsumerGroupTargetAssignmentMember (group_id=newUpgrade member_id=c) None
          write ConsumerGroupMemberMetadata (group_id=newUpgrade member_id=c) None
          write ConsumerGroupMetadata (group_id=newUpgrade) (epoch=4 metadata_hash=-2669683862922618033)
          c: ConsumerHeartbeat (member_id=c member_epoch=-1)
        d list all
          d: List (groups=[(group_id=newDisabled protocol_type=consumer group_state=Empty group_type=consumer), (group_id=classicDisabled protocol_type=consumer group_state=Empty group_type=classic), (group_id=newUpgrade protocol_type=consumer group_state=Assigning group_type=consumer), (group_id=classicUpgrade protocol_type=consumer group_state=Reconciling group_type=consumer)])
        a join classicDowngrade v=3 topics=t
          write GroupMetadata (group=classicDowngrade) (current_state_timestamp=30000)
        wait 10000
          a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-3 member_id=a-3 members=[(member_id=a-3 metadata=t)])
          write ConsumerGroupCurrentMemberAssignment (group_id=classicUpgrade member_id=a-2) None
          write ConsumerGroupTargetAssignmentMember (group_id=classicUpgrade member_id=a-2) None
          write ConsumerGroupMemberMetadata (group_id=classicUpgrade member_id=a-2) None
          write ConsumerGroupMetadata (group_id=classicUpgrade) (epoch=3 metadata_hash=-2669683862922618033)
          write ConsumerGroupCurrentMemberAssignment (group_id=newUpgrade member_id=L0cYS4YYT6SXKZ_K5yAjRQ) None
          write ConsumerGroupTargetAssignmentMember (group_id=newUpgrade member_id=L0cYS4YYT6SXKZ_K5yAjRQ) None
          write ConsumerGroupMemberMetadata (group_id=newUpgrade member_id=L0cYS4YYT6SXKZ_K5yAjRQ) None
          write ConsumerGroupMetadata (group_id=newUpgrade) (epoch=5)
          write ConsumerGroupTargetAssignmentMetadata (group_id=newUpgrade) (assignment_epoch=5)
        a sync classicDowngrade
          write GroupMetadata (group=classicDowngrade) (protocol_type=consumer generation=1 protocol=range leader=a-3 current_state_timestamp=33000 members=[(member_id=a-3 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t)])
          a: Sync (protocol_type=consumer protocol_name=range)
        b beat classicDowngrade
          b: ConsumerHeartbeat (error_code=GROUP_ID_NOT_FOUND error_message=Cannot upgrade classic group classicDowngrade to consumer group because online upgrade is disabled.)
        c beat newDowngrade
          write ConsumerGroupMemberMetadata (group_id=newDowngrade member_id=c) (client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000)
          write ConsumerGroupMetadata (group_id=newDowngrade) (epoch=2 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=newDowngrade member_id=c) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=newDowngrade) (assignment_epoch=2 assignment_timestamp=40000)
          write ConsumerGroupCurrentMemberAssignment (group_id=newDowngrade member_id=c) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
          c: ConsumerHeartbeat (member_id=c member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
        d join newDowngrade v=3 topics=t
          write ConsumerGroupMemberMetadata (group_id=newDowngrade member_id=GLrlsw0zS9CiYRPJ8CbsFg) (client_id=d client_host=/d subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
          write ConsumerGroupMetadata (group_id=newDowngrade) (epoch=3 metadata_hash=-2669683862922618033)
          write ConsumerGroupCurrentMemberAssignment (group_id=newDowngrade member_id=GLrlsw0zS9CiYRPJ8CbsFg) (member_epoch=2)
          d: Join (generation_id=2 protocol_type=consumer protocol_name=range member_id=GLrlsw0zS9CiYRPJ8CbsFg)
        c beat newDowngrade epoch=-1
          write ConsumerGroupCurrentMemberAssignment (group_id=newDowngrade member_id=GLrlsw0zS9CiYRPJ8CbsFg) None
          write ConsumerGroupCurrentMemberAssignment (group_id=newDowngrade member_id=c) None
          write ConsumerGroupTargetAssignmentMember (group_id=newDowngrade member_id=GLrlsw0zS9CiYRPJ8CbsFg) None
          write ConsumerGroupTargetAssignmentMember (group_id=newDowngrade member_id=c) None
          write ConsumerGroupTargetAssignmentMetadata (group_id=newDowngrade) None
          write ConsumerGroupMemberMetadata (group_id=newDowngrade member_id=GLrlsw0zS9CiYRPJ8CbsFg) None
          write ConsumerGroupMemberMetadata (group_id=newDowngrade member_id=c) None
          write ConsumerGroupPartitionMetadata (group_id=newDowngrade) None
          write ConsumerGroupMetadata (group_id=newDowngrade) None
          write GroupMetadata (group=newDowngrade) (protocol_type=consumer generation=3 protocol=range current_state_timestamp=40000 members=[(member_id=GLrlsw0zS9CiYRPJ8CbsFg client_id=d client_host=/d rebalance_timeout=30000 session_timeout=10000 subscription=t)])
          c: ConsumerHeartbeat (member_id=c member_epoch=-1)
        d list all
          d: List (groups=[(group_id=newDisabled protocol_type=consumer group_state=Empty group_type=consumer), (group_id=newDowngrade protocol_type=consumer group_state=PreparingRebalance group_type=classic), (group_id=classicDowngrade protocol_type=consumer group_state=Stable group_type=classic), (group_id=classicDisabled protocol_type=consumer group_state=Empty group_type=classic), (group_id=newUpgrade protocol_type=consumer group_state=Empty group_type=consumer), (group_id=classicUpgrade protocol_type=consumer group_state=Assigning group_type=consumer)])
    "#]].assert_eq(&host.shown());
}

/// The join of `c` interrupts a classic rebalance. `a` keeps the partitions that it owned when it joined that
/// rebalance.
#[test]
fn a_cooperative_member_keeps_its_partitions_when_the_protocol_changes_in_a_rebalance() {
    check(
        "a join g v=3 topics=t
         wait 10000
         a sync g
         b join g v=3 topics=t
         a join g v=3 topics=t owns=t:0+1+2+3
         c join g v=3 topics=t
         d beat g
         a join g topics=t owns=t:0+1+2+3
         a sync g",
        &expect![[r#"
            a join g v=3 topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
            a sync g
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              a: Sync (protocol_type=consumer protocol_name=range)
            b join g v=3 topics=t
            a join g v=3 topics=t owns=t:0+1+2+3
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=tt), (member_id=b-2 metadata=t)])
              b: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            c join g v=3 topics=t
            d beat g
              c: Join (error_code=REBALANCE_IN_PROGRESS generation_id=-1 member_id=c-3)
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a-1) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=tt)]))
              write ConsumerGroupMemberMetadata (group_id=g member_id=b-2) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMemberMetadata (group_id=g member_id=c-3) (client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b-2) ()
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c-3) ()
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=2 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b-2) (member_epoch=2 previous_member_epoch=2)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c-3) (member_epoch=2 previous_member_epoch=2)
              write ConsumerGroupMemberMetadata (group_id=g member_id=d) (client_id=d client_host=/d subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b-2) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c-3) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=d) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=d) (member_epoch=3 state=2)
              d: ConsumerHeartbeat (member_id=d member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            a join g topics=t owns=t:0+1+2+3
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a-1) (member_epoch=2 previous_member_epoch=2 state=1 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0] assignment_epochs=[2])] partitions_pending_revocation=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[1, 2, 3] assignment_epochs=[2, 2, 2])])
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range member_id=a-1)
            a sync g
              a: Sync (protocol_type=consumer protocol_name=range assignment=t)
        "#]],
    );
}

/// The policy prevents a downgrade, and only classic heartbeats still arrive.
#[test]
fn classic_members_get_the_partitions_of_the_last_kip_848_member() {
    let mut host = Host::new(1);
    host.settings.consumer_migration = Migration::Upgrade;
    let script = "a beat g
         wait 1000
         b join g id=b v=3 topics=t
         a beat g epoch=-1
         b heartbeat g
         wait 1000
         b heartbeat g
         b join g topics=t
         b sync g
         b heartbeat g";
    script.lines().for_each(|line| host.run(line.trim()));
    expect![[r#"
        a beat g
          write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
          write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
          write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
          a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
        wait 1000
        b join g id=b v=3 topics=t
          write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
          write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
          write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
          write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
          write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
          b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=b)
        a beat g epoch=-1
          write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
          write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
          write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
          write ConsumerGroupMetadata (group_id=g) (epoch=4 metadata_hash=-2669683862922618033)
          a: ConsumerHeartbeat (member_id=a member_epoch=-1)
        b heartbeat g
          b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
        wait 1000
        b heartbeat g
          write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
          write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=4 assignment_timestamp=12000)
          b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
        b join g topics=t
          write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=4 previous_member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[4, 4, 4, 4])])
          b: Join (generation_id=4 protocol_type=consumer protocol_name=range member_id=b)
        b sync g
          b: Sync (protocol_type=consumer protocol_name=range assignment=t)
        b heartbeat g
          b: Heartbeat ()
    "#]].assert_eq(&host.shown());
}

#[test]
fn timeouts_of_a_members_previous_protocol_do_not_apply() {
    check(
        "a beat g
         wait 1000
         b join g id=b v=3 topics=t rebalance=5000 session=60000
         b beat g epoch=0
         wait 6000
         b beat g owns=t:0",
        &expect![[r#"
            a beat g
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b join g id=b v=3 topics=t rebalance=5000 session=60000
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=5000 classic_member_metadata=(session_timeout_ms=60000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=b) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 state=2)
              b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=b)
            b beat g epoch=0
              write ConsumerGroupMemberMetadata (group_id=g member_id=b) (client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=b) (member_epoch=3 previous_member_epoch=3 state=2)
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000 assignment=())
            wait 6000
            b beat g owns=t:0
              b: ConsumerHeartbeat (member_id=b member_epoch=3 heartbeat_interval_ms=5000)
        "#]],
    );
}

/// `b` waits for partitions that `a` has just revoked when `a`, the last KIP-848 member, rejoins as a classic
/// member.
#[test]
fn a_classic_member_that_waits_for_partitions_gets_them_when_the_group_becomes_classic() {
    check(
        "a beat g as=x
         wait 1000
         b join g as=y topics=t
         b sync g as=y
         a beat g as=x owns=t:0+1
         c join g as=x topics=t
         b heartbeat g as=y",
        &expect![[r#"
            a beat g as=x
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (instance_id=x client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=10000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            wait 1000
            b join g as=y topics=t
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (instance_id=y client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=3 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=3 assignment_timestamp=11000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) (member_epoch=3 state=2)
              b: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=z8XQf28DQpu_QkEylj_gjQ)
            b sync g as=y
              b: Sync (protocol_type=consumer protocol_name=range)
            a beat g as=x owns=t:0+1
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=3 previous_member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=3 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
            c join g as=x topics=t
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (instance_id=x client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (instance_id=x client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) (member_epoch=3 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) None
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=GaN9V1eqRSC_CBGfBc1W1g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=z8XQf28DQpu_QkEylj_gjQ) None
              write ConsumerGroupPartitionMetadata (group_id=g) None
              write ConsumerGroupMetadata (group_id=g) None
              write GroupMetadata (group=g) (protocol_type=consumer generation=3 protocol=range current_state_timestamp=11000 members=[(member_id=GaN9V1eqRSC_CBGfBc1W1g group_instance_id=x client_id=c client_host=/c rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t), (member_id=z8XQf28DQpu_QkEylj_gjQ group_instance_id=y client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              c: Join (generation_id=3 protocol_type=consumer protocol_name=range member_id=GaN9V1eqRSC_CBGfBc1W1g)
            b heartbeat g as=y
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
        "#]],
    );
}

/// `b` has no assignment yet when it rejoins with the other protocol.
#[test]
fn a_static_member_that_switches_to_kip_848_during_a_rebalance_gets_partitions() {
    check(
        "a join g as=x topics=t
         wait 10000
         a sync g as=x
         b join g as=y topics=t
         c beat g as=y",
        &expect![[r#"
            a join g as=x topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=x-1 members=[(member_id=x-1 group_instance_id=x metadata=t)])
            a sync g as=x
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=x-1 current_state_timestamp=13000 members=[(member_id=x-1 group_instance_id=x client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t)])
              a: Sync (protocol_type=consumer protocol_name=range)
            b join g as=y topics=t
            c beat g as=y
              b: Join (error_code=REBALANCE_IN_PROGRESS generation_id=-1 member_id=y-2)
              write GroupMetadata (group=g) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=x-1) (instance_id=x client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMemberMetadata (group_id=g member_id=y-2) (instance_id=y client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupMetadata (group_id=g) (epoch=1 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=x-1) ()
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=y-2) ()
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=1)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=x-1) (member_epoch=1 previous_member_epoch=1)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=y-2) (member_epoch=1 previous_member_epoch=1)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=y-2) None
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=y-2) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=y-2) None
              write ConsumerGroupMemberMetadata (group_id=g member_id=c) (instance_id=y client_id=b client_host=/b subscribed_topic_names=[t] rebalance_timeout_ms=30000 classic_member_metadata=(session_timeout_ms=10000 supported_protocols=[(name=range metadata=t)]))
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c) ()
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) ()
              write ConsumerGroupMemberMetadata (group_id=g member_id=c) (instance_id=y client_id=c client_host=/c subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=c) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])])
              write ConsumerGroupTargetAssignmentMember (group_id=g member_id=x-1) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=g) (assignment_epoch=2 assignment_timestamp=20000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=c) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1] assignment_epochs=[2, 2])])
              c: ConsumerHeartbeat (member_id=c member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1])]))
        "#]],
    );
}

/// An intended difference from Kafka 4.4 (KAFKA-21303), which uses the group's 45 s after a load.
#[test]
fn a_classic_member_keeps_its_own_session_timeout_after_a_load() {
    for session_ms in [10_000, 100_000] {
        let mut host = Host::new(1);
        host.run_all(&format!("b beat g\na join g v=3 topics=u session={session_ms}\na sync g\nrestart"));
        let mut is_member_after = |ms| {
            for _ in 0..ms / 1_000 {
                host.run_all("wait 1000\nb beat g");
            }
            host.run_all("b show g").contains("client_id=a")
        };
        assert_eq!(
            [is_member_after(session_ms - 1_000), is_member_after(2_000)],
            [true, false],
            "{session_ms}"
        );
    }
}
