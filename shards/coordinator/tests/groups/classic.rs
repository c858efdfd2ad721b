//! Members of classic groups.

use expect_test::expect;

use crate::script::{Host, check};

#[test]
fn sync_group_distributes_the_leaders_assignment() {
    check(
        "a join g topics=t
         a join g topics=t
         b join g topics=u
         b join g topics=u
         wait 10000
         b sync g
         a heartbeat g
         a sync g a=t0+t1 b=t2+t3
         b heartbeat g
         a describe g
         restart
         a describe g",
        &expect![[r#"
            a join g topics=t
              write GroupMetadata (group=g) (current_state_timestamp=10000)
              a: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=a-1)
            a join g topics=t
            b join g topics=u
              b: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=b-2)
            b join g topics=u
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=t), (member_id=b-2 metadata=u)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            b sync g
            a heartbeat g
              a: Heartbeat ()
            a sync g a=t0+t1 b=t2+t3
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=t assignment=t0+t1), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 subscription=u assignment=t2+t3)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0+t1)
              b: Sync (protocol_type=consumer protocol_name=range assignment=t2+t3)
            b heartbeat g
              b: Heartbeat ()
            a describe g
              a: Describe (group_id=g group_state=Stable protocol_type=consumer protocol_data=range members=[(member_id=a-1 client_id=a client_host=/a member_metadata=t member_assignment=t0+t1), (member_id=b-2 client_id=b client_host=/b member_metadata=u member_assignment=t2+t3)])
            restart
            a describe g
              a: Describe (group_id=g group_state=Stable protocol_type=consumer protocol_data=range members=[(member_id=a-1 client_id=a client_host=/a member_metadata=t member_assignment=t0+t1), (member_id=b-2 client_id=b client_host=/b member_metadata=u member_assignment=t2+t3)])
        "#]],
    );
}

#[test]
fn leave_group_starts_a_rebalance() {
    check(
        "a join g v=3
         b join g v=3
         wait 10000
         a sync g a=t0 b=t1
         b sync g
         b leave g
         a heartbeat g
         a join g
         a sync g a=t0+t1
         a leave g v=2
         a describe g
         a heartbeat g
         a leave g",
        &expect![[r#"
            a join g v=3
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            b leave g
              b: Leave (members=[(member_id=b-2)])
            a heartbeat g
              a: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            a join g
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
            a sync g a=t0+t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=a-1 current_state_timestamp=20000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0+t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0+t1)
            a leave g v=2
              write GroupMetadata (group=g) (protocol_type=consumer generation=3 current_state_timestamp=20000)
              a: Leave ()
            a describe g
              a: Describe (group_id=g group_state=Empty protocol_type=consumer)
            a heartbeat g
              a: Heartbeat (error_code=UNKNOWN_MEMBER_ID)
            a leave g
              a: Leave (members=[(error_code=UNKNOWN_MEMBER_ID)])
        "#]],
    );
}

#[test]
fn member_is_removed_after_its_session_timeout() {
    check(
        "a join g v=3
         b join g v=3 session=20000
         wait 10000
         a sync g a=t0 b=t1
         b sync g
         wait 9000
         a heartbeat g
         wait 9000
         b commit g t:0=1
         wait 9000
         b heartbeat g
         b describe g
         wait 30000
         b describe g",
        &expect![[r#"
            a join g v=3
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3 session=20000
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=20000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            wait 9000
            a heartbeat g
              a: Heartbeat ()
            wait 9000
            b commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=38000 expire_timestamp=-1)
              b: Commit (topics=[(name=t partitions=[()])])
            wait 9000
            b heartbeat g
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            b describe g
              b: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=b-2 client_id=b client_host=/b)])
            wait 30000
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 current_state_timestamp=67000)
            b describe g
              b: Describe (group_id=g group_state=Empty protocol_type=consumer)
        "#]],
    );
}

#[test]
fn rebalance_completes_without_a_member_that_does_not_rejoin() {
    check(
        "a join g v=3 rebalance=12000
         b join g v=3 rebalance=12000 session=60000
         wait 10000
         a sync g a=t0 b=t1
         b sync g
         a join g rebalance=12000
         b heartbeat g
         wait 11999
         wait 1
         b heartbeat g
         a sync g a=t0+t1",
        &expect![[r#"
            a join g v=3 rebalance=12000
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3 rebalance=12000 session=60000
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=12000 session_timeout=10000 assignment=t0), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=12000 session_timeout=60000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            a join g rebalance=12000
            b heartbeat g
              b: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            wait 11999
            wait 1
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
            b heartbeat g
              b: Heartbeat (error_code=UNKNOWN_MEMBER_ID)
            a sync g a=t0+t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=a-1 current_state_timestamp=32000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=12000 session_timeout=10000 assignment=t0+t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0+t1)
        "#]],
    );
}

#[test]
fn member_without_sync_group_is_removed() {
    check(
        "a join g v=3 rebalance=12000
         b join g v=3 rebalance=12000 session=60000
         wait 10000
         a sync g a=t0 b=t1
         wait 7999
         a heartbeat g
         wait 1
         a heartbeat g
         b heartbeat g",
        &expect![[r#"
            a join g v=3 rebalance=12000
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3 rebalance=12000 session=60000
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=12000 session_timeout=10000 assignment=t0), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=12000 session_timeout=60000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            wait 7999
            a heartbeat g
              a: Heartbeat ()
            wait 1
            a heartbeat g
              a: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            b heartbeat g
              b: Heartbeat (error_code=UNKNOWN_MEMBER_ID)
        "#]],
    );
}

#[test]
fn new_members_extend_the_initial_rebalance_delay() {
    check(
        "a join g v=3 rebalance=7000
         wait 2900
         b join g v=3 rebalance=7000
         wait 2900
         c join g v=3 rebalance=7000
         wait 1199
         wait 1",
        &expect![[r#"
            a join g v=3 rebalance=7000
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 2900
            b join g v=3 rebalance=7000
            wait 2900
            c join g v=3 rebalance=7000
            wait 1199
            wait 1
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2), (member_id=c-3)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
              c: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=c-3)
        "#]],
    );
}

#[test]
fn join_group_requires_a_common_protocol_and_type() {
    check(
        "a join g speaks=
         a join g type=
         a list all
         a join g v=3 speaks=range+range
         a join g v=3 speaks=range+sticky
         b join g v=3 speaks=sticky type=connect
         b join g v=3 speaks=uniform
         b join g v=3 speaks=sticky+range
         c join g v=3 speaks=sticky
         wait 10000
         a sync g name=range
         a sync g type=connect name=sticky
         a sync g name=sticky",
        &expect![[r#"
            a join g speaks=
              write GroupMetadata (group=g) (current_state_timestamp=10000)
              a: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            a join g type=
              a: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            a list all
              a: List (groups=[(group_id=g group_state=Empty group_type=classic)])
            a join g v=3 speaks=range+range
              a: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            a join g v=3 speaks=range+sticky
            b join g v=3 speaks=sticky type=connect
              b: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            b join g v=3 speaks=uniform
              b: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            b join g v=3 speaks=sticky+range
            c join g v=3 speaks=sticky
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=sticky leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2), (member_id=c-3)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=sticky leader=a-1 member_id=b-2)
              c: Join (generation_id=1 protocol_type=consumer protocol_name=sticky leader=a-1 member_id=c-3)
            a sync g name=range
              a: Sync (error_code=INCONSISTENT_GROUP_PROTOCOL)
            a sync g type=connect name=sticky
              a: Sync (error_code=INCONSISTENT_GROUP_PROTOCOL)
            a sync g name=sticky
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=sticky leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000), (member_id=c-3 client_id=c client_host=/c rebalance_timeout=30000 session_timeout=10000)])
              a: Sync (protocol_type=consumer protocol_name=sticky)
        "#]],
    );
}

#[test]
fn protocol_vote_ties_are_broken_as_in_kafka() {
    check(
        "a join g v=3 speaks=roundrobin+range
         b join g v=3 speaks=range+roundrobin
         wait 10000",
        &expect![[r#"
            a join g v=3 speaks=roundrobin+range
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3 speaks=range+roundrobin
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
        "#]],
    );
}

#[test]
fn connect_protocol_metadata_is_passed_through() {
    check(
        "a join g v=3 type=connect speaks=sessioned+compatible says=worker-1
         wait 10000
         a sync g type=connect name=sessioned a=tasks
         a commit g t:0=1
         a describe g
         a drop g t:0
         a list all",
        &expect![[r#"
            a join g v=3 type=connect speaks=sessioned+compatible says=worker-1
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            wait 10000
              a: Join (generation_id=1 protocol_type=connect protocol_name=sessioned leader=a-1 member_id=a-1 members=[(member_id=a-1 metadata=worker-1)])
            a sync g type=connect name=sessioned a=tasks
              write GroupMetadata (group=g) (protocol_type=connect generation=1 protocol=sessioned leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 subscription=worker-1 assignment=tasks)])
              a: Sync (protocol_type=connect protocol_name=sessioned assignment=tasks)
            a commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a describe g
              a: Describe (group_id=g group_state=Stable protocol_type=connect protocol_data=sessioned members=[(member_id=a-1 client_id=a client_host=/a member_metadata=worker-1 member_assignment=tasks)])
            a drop g t:0
              a: DeleteOffsets (error_code=NON_EMPTY_GROUP)
            a list all
              a: List (groups=[(group_id=g protocol_type=connect group_state=Stable group_type=classic)])
        "#]],
    );
}

#[test]
fn requests_of_unknown_members_are_rejected() {
    check(
        "a join g id=x
         a sync g id=x
         a heartbeat g id=x
         a leave g id=x
         a leave g id=x v=2
         a join g session=5999
         a join g
         a join g as=i
         a join g
         b join g
         b join g id=x
         wait 8000
         a sync g gen=7
         a heartbeat g gen=7
         a commit g gen=7 t:0=1
         a commit g t:0=1
         a commit g id= gen=-1 t:0=1
         a sync g a=t0
         a commit g t:0=1
         a sync g v=5 id=x",
        &expect![[r#"
            a join g id=x
              a: Join (error_code=UNKNOWN_MEMBER_ID generation_id=-1 member_id=x)
            a sync g id=x
              a: Sync (error_code=UNKNOWN_MEMBER_ID)
            a heartbeat g id=x
              a: Heartbeat (error_code=UNKNOWN_MEMBER_ID)
            a leave g id=x
              a: Leave (members=[(member_id=x error_code=UNKNOWN_MEMBER_ID)])
            a leave g id=x v=2
              a: Leave (error_code=UNKNOWN_MEMBER_ID)
            a join g session=5999
              a: Join (error_code=INVALID_SESSION_TIMEOUT generation_id=-1)
            a join g
              write GroupMetadata (group=g) (current_state_timestamp=10000)
              a: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=a-1)
            a join g as=i
              a: Join (error_code=UNKNOWN_SERVER_ERROR generation_id=-1)
            a join g
            b join g
              b: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=b-2)
            b join g id=x
              b: Join (error_code=UNKNOWN_MEMBER_ID generation_id=-1 member_id=x)
            wait 8000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
            a sync g gen=7
              a: Sync (error_code=ILLEGAL_GENERATION)
            a heartbeat g gen=7
              a: Heartbeat (error_code=ILLEGAL_GENERATION)
            a commit g gen=7 t:0=1
              a: Commit (topics=[(name=t partitions=[(error_code=ILLEGAL_GENERATION)])])
            a commit g t:0=1
              a: Commit (topics=[(name=t partitions=[(error_code=REBALANCE_IN_PROGRESS)])])
            a commit g id= gen=-1 t:0=1
              a: Commit (topics=[(name=t partitions=[(error_code=UNKNOWN_MEMBER_ID)])])
            a sync g a=t0
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=13000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            a commit g t:0=1
              write OffsetCommit (group=g topic=t) (offset=1 leader_epoch=-1 commit_timestamp=18000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a sync g v=5 id=x
              a: Sync (error_code=UNKNOWN_MEMBER_ID)
        "#]],
    );
}

/// An intended difference from Kafka 4.4 (KAFKA-21362), which waits out the rebalance timeout.
#[test]
fn join_phase_ends_when_the_last_awaited_member_is_rejected_at_group_max_size() {
    let mut host = crate::script::Host::new(1);
    host.settings.members_count_max = 2;
    host.run_all("a join g v=3\nwait 10000\na sync g\nb join g\nc join g\nb join g");
    assert!(!host.run_all("a join g").contains("a: Join"), "c has an id, and is awaited");
    let text = host.run_all("c join g");
    let responses = [
        "c: Join (error_code=GROUP_MAX_SIZE_REACHED",
        "a: Join (generation_id=2",
        "b: Join (generation_id=2",
    ];
    assert!(responses.iter().all(|it| text.contains(it)), "{text}");
}

#[test]
fn join_group_is_rejected_at_group_max_size() {
    let mut host = crate::script::Host::new(1);
    host.settings.members_count_max = 1;
    for line in [
        "a join g v=3",
        "b join g v=3",
        "wait 10000",
        "b join g v=3",
        "a join g",
        "a leave g",
        "b join g v=3",
    ] {
        host.run(line);
    }
    expect![[r#"
        a join g v=3
          write GroupMetadata (group=g) (current_state_timestamp=10000)
        b join g v=3
          b: Join (error_code=GROUP_MAX_SIZE_REACHED generation_id=-1)
        wait 10000
          a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
        b join g v=3
          b: Join (error_code=GROUP_MAX_SIZE_REACHED generation_id=-1)
        a join g
          a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1)])
        a leave g
          write GroupMetadata (group=g) (protocol_type=consumer generation=2 current_state_timestamp=20000)
          a: Leave (members=[(member_id=a-1)])
        b join g v=3
    "#]].assert_eq(&host.shown());
}

#[test]
fn members_can_commit_join_and_leave_during_a_rebalance() {
    check(
        "a join g v=3
         b join g v=3
         wait 10000
         a describe g
         a commit g t:0=1
         b join g v=5
         a sync g a=A b=B
         b sync g
         b join g v=5
         b sync g
         c join g
         c describe g
         c leave g
         c describe g
         a commit g t:0=2
         a commit g id= t:0=2
         a commit g id= gen=-1 t:0=2
         a sync g
         a heartbeat g
         a heartbeat g gen=9
         c join g v=3 speaks=sticky
         c join g v=3 type=connect
         a join g v=5
         a leave g
         c delete g
         c drop g t:0
         b leave g
         c describe g",
        &expect![[r#"
            a join g v=3
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g v=3
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=a-1 members=[(member_id=a-1), (member_id=b-2)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a describe g
              a: Describe (group_id=g group_state=CompletingRebalance protocol_type=consumer members=[(member_id=a-1 client_id=a client_host=/a), (member_id=b-2 client_id=b client_host=/b)])
            a commit g t:0=1
              a: Commit (topics=[(name=t partitions=[(error_code=REBALANCE_IN_PROGRESS)])])
            b join g v=5
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            a sync g a=A b=B
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=a-1 current_state_timestamp=16000 members=[(member_id=a-1 client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=A), (member_id=b-2 client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=B)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=A)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=B)
            b join g v=5
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=a-1 member_id=b-2)
            b sync g
              b: Sync (protocol_type=consumer protocol_name=range assignment=B)
            c join g
              c: Join (error_code=MEMBER_ID_REQUIRED generation_id=-1 member_id=c-3)
            c describe g
              c: Describe (group_id=g group_state=Stable protocol_type=consumer protocol_data=range members=[(member_id=a-1 client_id=a client_host=/a member_assignment=A), (member_id=b-2 client_id=b client_host=/b member_assignment=B)])
            c leave g
              c: Leave (members=[(member_id=c-3)])
            c describe g
              c: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=a-1 client_id=a client_host=/a), (member_id=b-2 client_id=b client_host=/b)])
            a commit g t:0=2
              write OffsetCommit (group=g topic=t) (offset=2 leader_epoch=-1 commit_timestamp=20000 expire_timestamp=-1)
              a: Commit (topics=[(name=t partitions=[()])])
            a commit g id= t:0=2
              a: Commit (topics=[(name=t partitions=[(error_code=UNKNOWN_MEMBER_ID)])])
            a commit g id= gen=-1 t:0=2
              a: Commit (topics=[(name=t partitions=[(error_code=UNKNOWN_MEMBER_ID)])])
            a sync g
              a: Sync (error_code=REBALANCE_IN_PROGRESS)
            a heartbeat g
              a: Heartbeat (error_code=REBALANCE_IN_PROGRESS)
            a heartbeat g gen=9
              a: Heartbeat (error_code=ILLEGAL_GENERATION)
            c join g v=3 speaks=sticky
              c: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            c join g v=3 type=connect
              c: Join (error_code=INCONSISTENT_GROUP_PROTOCOL generation_id=-1)
            a join g v=5
            a leave g
              a: Join (error_code=UNKNOWN_MEMBER_ID generation_id=-1)
              a: Leave (members=[(member_id=a-1)])
            c delete g
              c: Delete (group_id=g error_code=NON_EMPTY_GROUP)
            c drop g t:0
              write OffsetCommit (group=g topic=t) None
              c: DeleteOffsets (topics=[(name=t partitions=[()])])
            b leave g
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 current_state_timestamp=20000)
              b: Leave (members=[(member_id=b-2)])
            c describe g
              c: Describe (group_id=g group_state=Empty protocol_type=consumer)
        "#]],
    );
}

#[test]
fn join_group_protocol_count_is_bounded() {
    for (count, is_rejected) in [(1_000, false), (1_001, true)] {
        let speaks: Vec<_> = (0..count).map(|number| number.to_string()).collect();
        let mut host = Host::new(1);
        host.run(&format!("a join g speaks={}", speaks.join("+")));
        assert_eq!(host.shown().contains("INCONSISTENT_GROUP_PROTOCOL"), is_rejected, "{count}");
    }
}

#[test]
fn member_id_is_encodable_with_the_longest_client_id() {
    let mut rng = protocol::Rng::new(1);
    let name = "\u{e9}".repeat(16_383);
    assert!(coordinator::classic::new_member_id(&mut rng, &name, None).len() <= i16::MAX as usize);
    assert!(coordinator::classic::new_member_id(&mut rng, "a", Some(&name)).starts_with("\u{e9}"));
}
