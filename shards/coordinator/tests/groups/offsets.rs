//! Offset commits, deletion and retention.

use coordinator::{Groups, Record};
use expect_test::expect;
use protocol::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use protocol::{ProducerId, Rng};

use crate::script::{Entry, Host, check};

#[test]
fn offsets_are_committed_without_members() {
    check(
        "a commit g t:0=5 t:1=-7 metadata=0123456789
         a commit g t:0=6 metadata=0123456789a
         a commit g gen=1 t:0=6
         a commit h gen=1 t:0=6
         a commit h gen=1 t:0=6 v=8
         a commit h id=x t:0=6
         a fetch g
         a fetch g t:0 u:3
         a fetch i
         a fetch i t:0
         a describe g
         a describe i
         a describe i v=5
         a list all
         a list all states=stable
         a list all types=Classic states=+empty
         a list all types=share
         restart
         a fetch g",
        &expect![[r#"
            a commit g t:0=5 t:1=-7 metadata=0123456789
              write OffsetCommit (group=g topic=t) (offset=5 leader_epoch=-1 metadata=0123456789 commit_timestamp=10000 expire_timestamp=-1)
              write OffsetCommit (group=g topic=t partition=1) (offset=-7 leader_epoch=-1 metadata=0123456789 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()]), (name=t partitions=[(partition_index=1)])])
            a commit g t:0=6 metadata=0123456789a
              a: Commit (topics=[(name=t partitions=[(error_code=OFFSET_METADATA_TOO_LARGE)])])
            a commit g gen=1 t:0=6
              a: Commit (topics=[(name=t partitions=[(error_code=UNKNOWN_MEMBER_ID)])])
            a commit h gen=1 t:0=6
              a: Commit (topics=[(name=t partitions=[(error_code=GROUP_ID_NOT_FOUND)])])
            a commit h gen=1 t:0=6 v=8
              a: Commit (topics=[(name=t partitions=[(error_code=ILLEGAL_GENERATION)])])
            a commit h id=x t:0=6
              write OffsetCommit (group=h topic=t) (offset=6 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a fetch g
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=5 committed_leader_epoch=-1 metadata=0123456789), (partition_index=1 committed_offset=-7 committed_leader_epoch=-1 metadata=0123456789)])])
            a fetch g t:0 u:3
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=5 committed_leader_epoch=-1 metadata=0123456789)]), (name=u partitions=[(partition_index=3 committed_offset=-1 committed_leader_epoch=-1)])])
            a fetch i
              a: Fetch (group_id=i)
            a fetch i t:0
              a: Fetch (group_id=i topics=[(name=t partitions=[(committed_offset=-1 committed_leader_epoch=-1)])])
            a describe g
              a: Describe (group_id=g group_state=Empty)
            a describe i
              a: Describe (error_code=GROUP_ID_NOT_FOUND error_message=Group i not found. group_id=i group_state=Dead)
            a describe i v=5
              a: Describe (group_id=i group_state=Dead)
            a list all
              a: List (groups=[(group_id=h group_state=Empty group_type=classic), (group_id=g group_state=Empty group_type=classic)])
            a list all states=stable
              a: List ()
            a list all types=Classic states=+empty
              a: List (groups=[(group_id=h group_state=Empty group_type=classic), (group_id=g group_state=Empty group_type=classic)])
            a list all types=share
              a: List ()
            restart
            a fetch g
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=5 committed_leader_epoch=-1 metadata=0123456789), (partition_index=1 committed_offset=-7 committed_leader_epoch=-1 metadata=0123456789)])])
        "#]],
    );
}

#[test]
fn offsets_of_subscribed_topics_are_not_deleted() {
    check(
        "a join g v=3 topics=t
         wait 10000
         a sync g a=t0
         a commit g t:0=1 u:0=2
         a drop g t:0 u:0 u:1
         a fetch g
         a drop h t:0
         wait 9000
         a heartbeat g
         a leave g
         a drop g t:0
         a list all",
        &expect![[r#"
            a join g v=3 topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t)])
            a sync g a=t0
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t0)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            a commit g t:0=1 u:0=2
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              write OffsetCommit (group=g topic=u) (offset=2 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()]), (name=u partitions=[()])])
            a drop g t:0 u:0 u:1
              write OffsetCommit (group=g topic=u) None
              a: DeleteOffsets (topics=[(name=t partitions=[(error_code=GROUP_SUBSCRIBED_TO_TOPIC)]), (name=u partitions=[()]), (name=u partitions=[(partition_index=1)])])
            a fetch g
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=1 committed_leader_epoch=-1)])])
            a drop h t:0
              a: DeleteOffsets (error_code=GROUP_ID_NOT_FOUND)
            wait 9000
            a heartbeat g
              a: Heartbeat ()
            a leave g
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 current_state_timestamp=29000)
              a: Leave (members=[(member_id=a-1)])
            a drop g t:0
              write OffsetCommit (group=g topic=t) None
              a: DeleteOffsets (topics=[(name=t partitions=[()])])
            a list all
              a: List (groups=[(group_id=g protocol_type=consumer group_state=Empty group_type=classic)])
        "#]],
    );
}

#[test]
fn offsets_of_an_empty_group_expire_after_retention() {
    check(
        "a commit g t:0=1
         b commit h t:0=1 v=4 retention=2000000
         c join i v=3 topics=t
         wait 10000
         c sync i c=t0
         c commit i t:0=1 u:0=1
         wait 580000
         d commit g t:1=1
         wait 10000
         c list all
         wait 600000
         c list all
         wait 600000
         wait 600000
         c list all",
        &expect![[r#"
            a commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            b commit h t:0=1 v=4 retention=2000000
              write OffsetCommit (group=h topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=2010000)
              b: Commit (topics=[(name=t partitions=[()])])
            c join i v=3 topics=t
              write GroupMetadata (group=i) (current_state_timestamp=10000)
            wait 10000
              c: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=c-1 member_id=c-1 members=[(member_id=c-1 metadata=t)])
            c sync i c=t0
              write GroupMetadata (group=i) (protocol_type=consumer generation=1 protocol=range leader=c-1 current_state_timestamp=13000 members=[(member_id=c-1 client_id=c client_host=/c rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t0)])
              c: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            c commit i t:0=1 u:0=1
              write OffsetCommit (group=i topic=t) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              write OffsetCommit (group=i topic=u) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              c: Commit (topics=[(name=t partitions=[()]), (name=u partitions=[()])])
            wait 580000
              write GroupMetadata (group=i) (protocol_type=consumer generation=2 current_state_timestamp=30000)
            d commit g t:1=1
              write OffsetCommit (group=g topic=t partition=1) (offset=1 leader_epoch=-1 commit_timestamp=600000 expire_timestamp=-1)
              d: Commit (topics=[(name=t partitions=[(partition_index=1)])])
            wait 10000
            c list all
              c: List (groups=[(group_id=h group_state=Empty group_type=classic), (group_id=g group_state=Empty group_type=classic), (group_id=i protocol_type=consumer group_state=Empty group_type=classic)])
            wait 600000
              write OffsetCommit (group=g topic=t) None
              write OffsetCommit (group=i topic=t) None
              write OffsetCommit (group=i topic=u) None
              write GroupMetadata (group=i) None
            c list all
              c: List (groups=[(group_id=h group_state=Empty group_type=classic), (group_id=g group_state=Empty group_type=classic)])
            wait 600000
              write OffsetCommit (group=g topic=t partition=1) None
              write GroupMetadata (group=g) None
            wait 600000
              write OffsetCommit (group=h topic=t) None
              write GroupMetadata (group=h) None
            c list all
              c: List ()
        "#]],
    );
}

#[test]
fn offsets_of_unsubscribed_topics_expire_in_a_stable_group() {
    let mut host = crate::script::Host::new(1);
    host.run("c join i v=3 topics=t session=1800000");
    host.run("wait 10000");
    for line in ["c sync i c=t0", "c commit i t:0=1 u:0=1", "wait 1300000", "c fetch i"] {
        host.run(line);
    }
    expect![[r#"
        c join i v=3 topics=t session=1800000
          write GroupMetadata (group=i) (current_state_timestamp=10000)
        wait 10000
          c: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=c-1 member_id=c-1 members=[(member_id=c-1 metadata=t)])
        c sync i c=t0
          write GroupMetadata (group=i) (protocol_type=consumer generation=1 protocol=range leader=c-1 current_state_timestamp=13000 members=[(member_id=c-1 client_id=c client_host=/c rebalance_timeout=30000 session_timeout=1800000 subscription=t assignment=t0)])
          c: Sync (protocol_type=consumer protocol_name=range assignment=t0)
        c commit i t:0=1 u:0=1
          write OffsetCommit (group=i topic=t) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
          write OffsetCommit (group=i topic=u) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
          c: Commit (topics=[(name=t partitions=[()]), (name=u partitions=[()])])
        wait 1300000
          write OffsetCommit (group=i topic=u) None
        c fetch i
          c: Fetch (group_id=i topics=[(name=t partitions=[(committed_offset=1 committed_leader_epoch=-1)])])
    "#]].assert_eq(&host.shown());
}

#[test]
fn topic_deletion_removes_committed_offsets() {
    check(
        "a commit g t:0=1 u:0=2
         a commit h t:3=1
         forget t
         a commit h t:0=7
         a fetch g
         a fetch h
         a list all",
        &expect![[r#"
            a commit g t:0=1 u:0=2
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              write OffsetCommit (group=g topic=u) (offset=2 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()]), (name=u partitions=[()])])
            a commit h t:3=1
              write OffsetCommit (group=h topic=t partition=3) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[(partition_index=3)])])
            forget t
              write OffsetCommit (group=g topic=t) None
              write OffsetCommit (group=h topic=t partition=3) None
            a commit h t:0=7
              write OffsetCommit (group=h topic=t) (offset=7 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a fetch g
              a: Fetch (group_id=g topics=[(name=u partitions=[(committed_offset=2 committed_leader_epoch=-1)])])
            a fetch h
              a: Fetch (group_id=h topics=[(name=t partitions=[(committed_offset=7 committed_leader_epoch=-1)])])
            a list all
              a: List (groups=[(group_id=h group_state=Empty group_type=classic), (group_id=g group_state=Empty group_type=classic)])
        "#]],
    );
}

#[test]
fn transactional_offsets_apply_on_commit_unless_superseded() {
    let of = |partition, offset| {
        let key = OffsetCommitKey { group: "g".into(), topic: "t".into(), partition };
        Record::OffsetCommit(key, Some(OffsetCommitValue { offset, ..OffsetCommitValue::default() }))
    };
    let [one, two, three, four] = [1, 2, 3, 4].map(ProducerId);
    let mut groups = Groups::new(Rng::new(1));
    groups.replay(of(0, 10));
    groups.replay_in_transaction(one, of(0, 11));
    groups.replay_in_transaction(two, of(0, 12));
    groups.replay_in_transaction(one, of(1, 13));
    groups.replay(of(1, 14));
    groups.replay_in_transaction(three, of(2, 15));
    groups.replay_in_transaction(four, of(3, 16));
    groups.end_transaction(two, true);
    groups.end_transaction(one, true);
    groups.end_transaction(three, false);
    let mut host = Host::new(1);
    host.groups = groups;
    host.act(|groups, world, out| groups.loaded(world, out));
    for line in [
        "a fetch g t:0 t:1 t:2 t:3",
        "a fetch g stable=yes t:0 t:3",
        "a drop g t:3",
        "a fetch g stable=yes t:3",
    ] {
        host.run(line);
    }
    expect![[r#"
        a fetch g t:0 t:1 t:2 t:3
          a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=12 committed_leader_epoch=-1)]), (name=t partitions=[(partition_index=1 committed_offset=14 committed_leader_epoch=-1)]), (name=t partitions=[(partition_index=2 committed_offset=-1 committed_leader_epoch=-1)]), (name=t partitions=[(partition_index=3 committed_offset=-1 committed_leader_epoch=-1)])])
        a fetch g stable=yes t:0 t:3
          a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=12 committed_leader_epoch=-1)]), (name=t partitions=[(partition_index=3 committed_offset=-1 committed_leader_epoch=-1 error_code=UNSTABLE_OFFSET_COMMIT)])])
        a drop g t:3
          write OffsetCommit (group=g topic=t partition=3) None
          a: DeleteOffsets (topics=[(name=t partitions=[(partition_index=3)])])
        a fetch g stable=yes t:3
          a: Fetch (group_id=g topics=[(name=t partitions=[(partition_index=3 committed_offset=-1 committed_leader_epoch=-1)])])
    "#]].assert_eq(&host.shown());
}

#[test]
fn maintenance_of_many_groups_runs_in_slices() {
    let mut host = Host::new(1);
    for group in 0..500 {
        host.run(&format!("a commit g{group} t:0=1"));
    }
    let left = |host: &Host| {
        let tombstones_count =
            host.log.iter().filter_map(Entry::record).filter(|record| record.is_tombstone()).count();
        500 - tombstones_count
    };
    host.run("forget t");
    assert!((1..500).contains(&left(&host)), "{} groups are left for later", left(&host));
    assert!(host.groups.deadline() <= host.now.mono, "there is more to do at once");
    host.wait(0);
    assert_eq!(left(&host), 0);
    assert!(host.groups.deadline() > host.now.mono);
}
