//! The rollback of failed writes.

use expect_test::expect;

use crate::script::{Host, check};

#[test]
fn rolled_back_assignment_starts_a_rebalance() {
    check(
        "a join g v=3
         b join g v=3
         wait 10000
         hold
         a sync g a=t0 b=t1
         b sync g
         fail
         a heartbeat g
         b heartbeat g
         b join g
         a join g
         a sync g a=t0 b=t1
         restart
         a describe g",
        &expect![[r#"
            a join g v=3
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            hold
            a sync g a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            fail
            a heartbeat g
              a: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            b heartbeat g
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            b join g
            a join g
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=a-1 current_state_timestamp=20000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            restart
            a describe g
              a: Describe (group_id=g group_state=Stable protocol_type=consumer protocol_data=range members=[(member_id=a-1 client_id=a client_host=/a member_assignment=t0), (member_id=b-2 client_id=b client_host=/b member_assignment=t1)])
        "#]],
    );
}

#[test]
fn rolled_back_group_creation_leaves_no_group() {
    check(
        "hold
         a join g
         b join g v=3
         b commit h t:0=1
         fail
         a join g
         a list all",
        &expect![[r#"
            hold
            a join g
              write GroupMetadata (group=g) (current_state_timestamp=10000)
              a: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=a-1)
            b join g v=3
            b commit h t:0=1
              write OffsetCommit (group=h topic=t) (offset=1 leader_epoch=-1 commit_timestamp=10000 expire_timestamp=-1)
              b: Commit (topics=[(name=t partitions=[()])])
            fail
              b: Join (error_code=COORDINATOR_NOT_AVAILABLE generation_id=-1 member_id=b-2)
            a join g
              a: Join (error_code=UNKNOWN_MEMBER_ID generation_id=-1 member_id=a-1)
            a list all
              a: List ()
        "#]],
    );
}

#[test]
fn rolled_back_delete_groups_restores_the_group() {
    check(
        "a join g v=3
         a commit g id= gen=-1 t:0=1
         wait 10000
         a sync g a=t0
         a commit g t:0=1
         a delete g
         a leave g
         hold
         a delete g
         a list all
         fail
         a list all
         a fetch g
         a delete g
         a delete g",
        &expect![[r#"
            a join g v=3
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            a commit g id= gen=-1 t:0=1
              a: Commit (topics=[(name=t partitions=[(error_code=UNKNOWN_MEMBER_ID)])])
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
            a sync g a=t0
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            a commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a delete g
              a: Delete (group_id=g error_code=NON_EMPTY_GROUP)
            a leave g
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 current_state_timestamp=20000)
              a: Leave (members=[(member_id=a-1)])
            hold
            a delete g
              write OffsetCommit (group=g topic=t) None
              write GroupMetadata (group=g) None
              a: Delete (group_id=g)
            a list all
              a: List (groups=[(group_id=g protocol_type=consumer group_state=Empty group_type=classic)])
            fail
            a list all
              a: List (groups=[(group_id=g protocol_type=consumer group_state=Empty group_type=classic)])
            a fetch g
              a: Fetch (group_id=g topics=[(name=t partitions=[(committed_offset=1 committed_leader_epoch=-1)])])
            a delete g
              write OffsetCommit (group=g topic=t) None
              write GroupMetadata (group=g) None
              a: Delete (group_id=g)
            a delete g
              a: Delete (group_id=g error_code=GROUP_ID_NOT_FOUND)
        "#]],
    );
}

/// The join of `b` is rolled back while its target is computed. The join of `c` then reuses that epoch.
#[test]
fn target_assignment_of_a_rolled_back_epoch_is_dropped() {
    let mut host = Host::new(1);
    let script = "topic u 2500
        a beat g topics=u
        wait 1000
        slow
        hold
        b beat g topics=u
        fail
        c beat g topics=u
        compute
        wait 1000
        a beat g
        a beat g owns=
        c beat g
        c beat g";
    script.lines().for_each(|line| host.run(line.trim()));
    let shown = host.shown();
    let is_given = |line: &str| line.starts_with("  c: ConsumerHeartbeat") && line.contains("partitions=[1");
    assert!(shown.lines().any(is_given), "{shown}");
}

#[test]
fn member_can_rejoin_after_a_rolled_back_upgrade() {
    let mut host = Host::new(1);
    let script = "a join g
        a join g
        hold
        b beat g
        fail
        a join g
        a join g id=
        a join g
        wait 10000";
    script.lines().for_each(|line| host.run(line.trim()));
    let shown = host.shown();
    assert!(!shown.contains("INCONSISTENT_GROUP_PROTOCOL"), "{shown}");
    assert!(shown.contains("a: Join (generation_id=1"), "{shown}");
}

/// Otherwise the last KIP-848 member could never leave if the classic group's record is too large for a
/// batch.
#[test]
fn failed_downgrade_keeps_the_consumer_group() {
    let mut host = Host::new(1);
    let script = "a beat g
        b join g topics=t
        b join g topics=t
        b sync g
        hold
        a beat g epoch=-1
        fail
        a beat g epoch=-1";
    script.lines().for_each(|line| host.run(line.trim()));
    let shown = host.shown();
    assert_eq!(shown.matches("write GroupMetadata").count(), 1, "{shown}");
    assert!(shown.ends_with("a: ConsumerHeartbeat (member_id=a member_epoch=-1)\n"), "{shown}");
}

/// The topics that an expression matches may not fit in a record.
#[test]
fn regex_resolution_backs_off_after_a_rejected_write() {
    check(
        "topic foo 1
         slow
         a beat g regex=f.*
         hold
         compute
         fail
         a beat g
         wait 10001
         a beat g",
        &expect![[r#"
            topic foo 1
            slow
            a beat g regex=f.*
              write ConsumerGroupMemberMetadata (group_id=g member_id=a) (client_id=a client_host=/a subscribed_topic_regex=f.* rebalance_timeout_ms=30000)
              write ConsumerGroupCurrentMemberAssignment (group_id=g member_id=a) (member_epoch=1)
              a: ConsumerHeartbeat (member_id=a member_epoch=1 heartbeat_interval_ms=5000 assignment=())
            hold
            compute
              write ConsumerGroupRegularExpression (group_id=g regular_expression=f.*) (topics=[foo] version=1 timestamp=10000)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2472653154305757044)
            fail
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=1 heartbeat_interval_ms=5000)
            wait 10001
            a beat g
              a: ConsumerHeartbeat (member_id=a member_epoch=1 heartbeat_interval_ms=5000)
              write ConsumerGroupRegularExpression (group_id=g regular_expression=f.*) (topics=[foo] version=1 timestamp=20001)
              write ConsumerGroupMetadata (group_id=g) (epoch=2 metadata_hash=-2472653154305757044)
        "#]],
    );
}

/// When the deleted group's assignment job completes, the recreated group has reached the same group epoch.
#[test]
fn recreated_group_ignores_its_predecessors_target_assignment() {
    for (member, topic) in [("b", "t"), ("a", "u")] {
        let mut host = Host::new(1);
        host.settings.slices.inline_entries_count = 0;
        host.run_all("slow\n a beat g topics=t\n a beat g epoch=-1 id=a\n a delete g");
        let shown = host.run_all(&format!("{member} beat g topics={topic}\n compute"));
        let targets = Vec::from_iter(shown.lines().filter(|line| line.contains("TargetAssignmentMember")));
        assert!(matches!(targets[..], [one] if one.contains(&format!("member_id={member}"))), "{shown}");
        assert_eq!(
            shown.contains("a: ConsumerHeartbeat (error_code=UNKNOWN_MEMBER_ID"),
            member != "a",
            "{shown}"
        );
        let shown = host.run_all("c show g");
        let assigned = format!("topic_name={topic} partitions=[0, 1, 2, 3]");
        assert!(shown.contains("group_state=Stable") && shown.matches(&assigned).count() == 2, "{shown}");
    }
}

const STABLE_PAIR: &str = "a join g as=i topics=t speaks=range+sticky
    b join g as=j topics=t speaks=range+sticky
    wait 6000
    a sync g as=i a=t:0+1 b=t:2+3
    b sync g as=j";

#[test]
fn a_rejected_write_of_one_member_does_not_rebalance_a_stable_classic_group() {
    let upgrade = "c beat g";
    let replacement = "c join g as=j topics=t+u speaks=range session=7000";
    let both = format!("{replacement}\n d join g as=j topics=t\n e beat g as=i");
    for rejected in [upgrade, replacement, &both] {
        let mut host = Host::new(1);
        host.run_all(STABLE_PAIR);
        let before = host.run_all("a describe g");
        host.run_all(&format!("hold\n {rejected}\n wait 1000\n fail\n wait 8000"));
        assert_eq!(host.run_all("a describe g"), before, "{rejected}");
        let shown = host.run_all("a heartbeat g as=i\n b heartbeat g as=j\n f join g v=3 speaks=sticky");
        assert!(!shown.contains("error_code"), "{rejected}: {shown}");
    }
}

#[test]
fn join_group_gets_a_response_when_an_earlier_group_deletion_is_rolled_back() {
    for first in ["a beat g\n a beat g epoch=-1", "a join g v=3\n wait 3000\n a leave g"] {
        let mut host = Host::new(1);
        host.run_all(&format!("{first}\n hold\n a delete g\n b commit g t:0=1\n b join g v=3\n fail"));
        assert!(host.responded.iter().all(|responds_at_once| *responds_at_once), "{}", host.shown());
    }
}

#[test]
fn reads_show_groups_and_offsets_as_of_the_high_watermark() {
    let mut host = Host::new(1);
    host.run_all(STABLE_PAIR);
    host.run_all("k beat new\n k commit new t:0=1\n s commit simple t:0=1 u:1=2\n e beat empty\n e beat empty epoch=-1");
    let reads = ["g", "new", "simple", "empty", "later", "txn"]
        .map(|group| {
            format!("x describe {group}\n x show {group}\n x fetch {group}\n x fetch {group} t:0 t:1")
        })
        .join("\n")
        + "\n x list all";
    let before = host.run_all(&reads);
    host.run("hold");
    for write in [
        "c beat g",
        "l beat new topics=u",
        "k commit new t:0=2 t:1=3",
        "k beat new epoch=-1",
        "s delete simple",
        "s beat simple",
        "f join empty",
        "s commit later t:0=1",
        "p send txn t:0=1",
        "end 7 commit",
    ] {
        assert!(host.run_all(write).contains("  write "), "{write}");
        assert_eq!(host.run_all(&reads), before, "{write}");
    }
    host.run("commit");
    assert!(host.run_all("x fetch new t:0").contains("committed_offset=2"));
}
