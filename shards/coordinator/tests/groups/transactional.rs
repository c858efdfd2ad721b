//! Offsets that are committed in transactions.

use expect_test::expect;

use crate::script::check;

#[test]
fn txn_offset_commit_takes_effect_on_commit() {
    check(
        "a commit g t:0=1
         a send g t:0=5 t:1=6
         a fetch g stable=yes
         a fetch g
         end 7 commit
         a fetch g stable=yes
         a send g producer=8 t:0=9
         end 8 abort
         a fetch g stable=yes",
        &expect![[r#"
            a commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a send g t:0=5 t:1=6
              write in 7 OffsetCommit (group=g topic=t) (offset=5 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              write in 7 OffsetCommit (group=g topic=t partition=1) (offset=6 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: CommitInTransaction (topics=[(name=t partitions=[()]), (name=t partitions=[(partition_index=1)])])
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=-1 committed_leader_epoch=-1 error_code=UNSTABLE_OFFSET_COMMIT)])])
            a fetch g
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=1 committed_leader_epoch=-1)])])
            end 7 commit
              write (producer_id=7 producer_epoch=1 is_committed=true transaction_version=2)
              coordinator: WriteMarker None
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=5 committed_leader_epoch=-1), (partition_index=1 committed_offset=6 committed_leader_epoch=-1)])])
            a send g producer=8 t:0=9
              write in 8 OffsetCommit (group=g topic=t) (offset=9 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: CommitInTransaction (topics=[(name=t partitions=[()])])
            end 8 abort
              write (producer_id=8 producer_epoch=1 transaction_version=2)
              coordinator: WriteMarker None
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=5 committed_leader_epoch=-1), (partition_index=1 committed_offset=6 committed_leader_epoch=-1)])])
        "#]],
    );
}

/// Validation is as for OffsetCommit, except that a request without a member id may commit to any group, and
/// a rebalance does not matter.
#[test]
fn txn_offset_commit_rejects_unknown_members_and_old_generations() {
    check(
        "a join g v=3
         wait 3000
         b send g t:0=1
         a send g t:0=2
         a send g gen=7 t:0=3
         b send g id=x gen=1 t:0=4
         a send h gen=1 t:0=5
         a send h gen=1 v=6 t:0=5
         a send g metadata=far-too-long t:0=6
         a beat k topics=t
         a send k gen=9 t:0=7
         a send k gen=9 v=6 t:0=7",
        &expect![[r#"
            a join g v=3
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 3000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
            b send g t:0=1
              write in 7 OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=13000 expire_timestamp=-1)
              b: CommitInTransaction (topics=[(name=t partitions=[()])])
            a send g t:0=2
              write in 7 OffsetCommit (group=g topic=t) (offset=2 leader_epoch=-1 commit_timestamp=13000 expire_timestamp=-1)
              a: CommitInTransaction (topics=[(name=t partitions=[()])])
            a send g gen=7 t:0=3
              a: CommitInTransaction (topics=[(name=t partitions=[(error_code=ILLEGAL_GENERATION)])])
            b send g id=x gen=1 t:0=4
              b: CommitInTransaction (topics=[(name=t partitions=[(error_code=UNKNOWN_MEMBER_ID)])])
            a send h gen=1 t:0=5
              a: CommitInTransaction (topics=[(name=t partitions=[(error_code=ILLEGAL_GENERATION)])])
            a send h gen=1 v=6 t:0=5
              a: CommitInTransaction (topics=[(name=t partitions=[(error_code=GROUP_ID_NOT_FOUND)])])
            a send g metadata=far-too-long t:0=6
              a: CommitInTransaction (topics=[(name=t partitions=[(error_code=OFFSET_METADATA_TOO_LARGE)])])
            a beat k topics=t
              write ConsumerGroupMemberMetadata (group_id=k member_id=a) (client_id=a client_host=/a subscribed_topic_names=[t] rebalance_timeout_ms=30000)
              write ConsumerGroupMetadata (group_id=k) (epoch=2 metadata_hash=-2669683862922618033)
              write ConsumerGroupTargetAssignmentMember (group_id=k member_id=a) (topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])])
              write ConsumerGroupTargetAssignmentMetadata (group_id=k) (assignment_epoch=2 assignment_timestamp=13000)
              write ConsumerGroupCurrentMemberAssignment (group_id=k member_id=a) (member_epoch=2 assigned_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3] assignment_epochs=[2, 2, 2, 2])])
              a: ConsumerHeartbeat (member_id=a member_epoch=2 heartbeat_interval_ms=5000 assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA partitions=[0, 1, 2, 3])]))
            a send k gen=9 t:0=7
              a: CommitInTransaction (topics=[(name=t partitions=[(error_code=ILLEGAL_GENERATION)])])
            a send k gen=9 v=6 t:0=7
              a: CommitInTransaction (topics=[(name=t partitions=[(error_code=STALE_MEMBER_EPOCH)])])
        "#]],
    );
}

#[test]
fn transactional_offsets_can_be_rolled_back() {
    check(
        "a commit g t:0=1
         a send g t:0=5
         hold
         a commit g t:0=2
         fail
         end 7 commit
         a fetch g
         a send g t:0=6
         hold
         end 7 commit
         a fetch g stable=yes
         fail
         a fetch g stable=yes
         end 7 commit
         a fetch g stable=yes
         hold
         a send new t:0=1
         fail
         a list all
         restart
         a fetch g stable=yes",
        &expect![[r#"
            a commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a send g t:0=5
              write in 7 OffsetCommit (group=g topic=t) (offset=5 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: CommitInTransaction (topics=[(name=t partitions=[()])])
            hold
            a commit g t:0=2
              write OffsetCommit (group=g topic=t) (offset=2 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            fail
            end 7 commit
              write (producer_id=7 producer_epoch=1 is_committed=true transaction_version=2)
              coordinator: WriteMarker None
            a fetch g
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=5 committed_leader_epoch=-1)])])
            a send g t:0=6
              write in 7 OffsetCommit (group=g topic=t) (offset=6 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: CommitInTransaction (topics=[(name=t partitions=[()])])
            hold
            end 7 commit
              write (producer_id=7 producer_epoch=1 is_committed=true transaction_version=2)
              coordinator: WriteMarker None
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=6 committed_leader_epoch=-1)])])
            fail
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=-1 committed_leader_epoch=-1 error_code=UNSTABLE_OFFSET_COMMIT)])])
            end 7 commit
              write (producer_id=7 producer_epoch=1 is_committed=true transaction_version=2)
              coordinator: WriteMarker None
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=6 committed_leader_epoch=-1)])])
            hold
            a send new t:0=1
              write in 7 OffsetCommit (group=new topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: CommitInTransaction (topics=[(name=t partitions=[()])])
            fail
            a list all
              a: List (groups=[(group_id=g group_state=Empty group_type=classic)])
            restart
            a fetch g stable=yes
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=6 committed_leader_epoch=-1)])])
        "#]],
    );
}
