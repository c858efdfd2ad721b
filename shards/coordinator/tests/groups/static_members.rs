//! Static members of classic groups (KIP-345).

use expect_test::expect;

use crate::script::check;

#[test]
fn rejoining_static_member_keeps_its_assignment() {
    check(
        "a join g as=x
         b join g as=y
         wait 10000
         a sync g a=t0 b=t1 as=x
         b sync g as=y
         c join g as=y
         c sync g as=y
         b heartbeat g as=y
         b sync g as=y
         b join g as=y
         b commit g as=y t:0=1
         b leave g as=y
         c heartbeat g as=y
         c heartbeat g as=z
         d join g as=x
         e join g as=x v=8
         admin leave g as=x
         admin leave g as=x",
        &expect![[r#"
            a join g as=x
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g as=y
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=x-1 members=[(member_id=x-1 group_instance_id=x), (member_id=y-2 group_instance_id=y)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=y-2)
            a sync g a=t0 b=t1 as=x
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=x-1 current_state_timestamp=16000 members=[(member_id=x-1 group_instance_id=x client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=y-2 group_instance_id=y client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            b sync g as=y
              b: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            c join g as=y
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=x-1 current_state_timestamp=20000 members=[(member_id=x-1 group_instance_id=x client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=y-3 group_instance_id=y client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              c: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=y-3)
            c sync g as=y
              c: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            b heartbeat g as=y
              b: Heartbeat (error_code=FENCED_INSTANCE_ID)
            b sync g as=y
              b: Sync (error_code=FENCED_INSTANCE_ID)
            b join g as=y
              b: Join (error_code=FENCED_INSTANCE_ID generation_id=-1 member_id=y-2)
            b commit g as=y t:0=1
              b: Commit (topics=[(name=t partitions=[(error_code=FENCED_INSTANCE_ID)])])
            b leave g as=y
              b: Leave (members=[(member_id=y-2 group_instance_id=y error_code=FENCED_INSTANCE_ID)])
            c heartbeat g as=y
              c: Heartbeat ()
            c heartbeat g as=z
              c: Heartbeat (error_code=UNKNOWN_MEMBER_ID)
            d join g as=x
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=x-4 current_state_timestamp=20000 members=[(member_id=x-4 group_instance_id=x client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=y-3 group_instance_id=y client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              d: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-4 skip_assignment=true member_id=x-4 members=[(member_id=x-4 group_instance_id=x), (member_id=y-3 group_instance_id=y)])
            e join g as=x v=8
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=x-5 current_state_timestamp=20000 members=[(member_id=x-5 group_instance_id=x client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=y-3 group_instance_id=y client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000 assignment=t1)])
              e: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-4 member_id=x-5)
            admin leave g as=x
              admin: Leave (members=[(group_instance_id=x)])
            admin leave g as=x
              admin: Leave (members=[(group_instance_id=x error_code=UNKNOWN_MEMBER_ID)])
        "#]],
    );
}

#[test]
fn static_member_with_another_protocol_starts_a_rebalance() {
    check(
        "a join g as=x speaks=range+sticky
         b join g as=y speaks=range+sticky
         wait 10000
         c join g as=y speaks=range
         a sync g as=x
         a join g as=x speaks=range+sticky
         c sync g as=y a=t0 c=t1
         a sync g as=x
         d join g as=y speaks=sticky+range
         d describe g
         e join g as=y speaks=sticky",
        &expect![[r#"
            a join g as=x speaks=range+sticky
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g as=y speaks=range+sticky
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=x-1 members=[(member_id=x-1 group_instance_id=x), (member_id=y-2 group_instance_id=y)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=y-2)
            c join g as=y speaks=range
            a sync g as=x
              a: Sync (error_code=REBALANCE_IN_PROGRESS)
            a join g as=x speaks=range+sticky
              a: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=x-1 member_id=x-1 members=[(member_id=x-1 group_instance_id=x), (member_id=y-3 group_instance_id=y)])
              c: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=x-1 member_id=y-3)
            c sync g as=y a=t0 c=t1
            a sync g as=x
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=x-1 current_state_timestamp=20000 members=[(member_id=x-1 group_instance_id=x client_id=a client_host=/a rebalance_timeout=30000 session_timeout=10000), (member_id=y-3 group_instance_id=y client_id=b client_host=/b rebalance_timeout=30000 session_timeout=10000)])
              a: Sync (protocol_type=consumer protocol_name=range)
              c: Sync (protocol_type=consumer protocol_name=range)
            d join g as=y speaks=sticky+range
            d describe g
              d: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=x-1 group_instance_id=x client_id=a client_host=/a), (member_id=y-4 group_instance_id=y client_id=b client_host=/b)])
            e join g as=y speaks=sticky
              d: Join (error_code=FENCED_INSTANCE_ID generation_id=-1 member_id=y-4)
        "#]],
    );
}

#[test]
fn absent_static_member_stays_until_its_session_timeout() {
    check(
        "a join g as=x rebalance=12000
         b join g as=y rebalance=12000 session=60000
         wait 10000
         a sync g as=x a=t0 b=t1
         b sync g as=y
         a leave g as=x
         wait 12000
         b describe g
         wait 12000
         c join g v=3
         wait 12000
         c sync g c=t0 b=t1
         wait 60000
         c describe g",
        &expect![[r#"
            a join g as=x rebalance=12000
              write GroupMetadata (group=g) (current_state_timestamp=10000)
            b join g as=y rebalance=12000 session=60000
            wait 10000
              a: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=x-1 members=[(member_id=x-1 group_instance_id=x), (member_id=y-2 group_instance_id=y)])
              b: Join (generation_id=1 protocol_type=consumer protocol_name=range leader=x-1 member_id=y-2)
            a sync g as=x a=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=1 protocol=range leader=x-1 current_state_timestamp=16000 members=[(member_id=x-1 group_instance_id=x client_id=a client_host=/a rebalance_timeout=12000 session_timeout=10000 assignment=t0), (member_id=y-2 group_instance_id=y client_id=b client_host=/b rebalance_timeout=12000 session_timeout=60000 assignment=t1)])
              a: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            b sync g as=y
              b: Sync (protocol_type=consumer protocol_name=range assignment=t1)
            a leave g as=x
              a: Leave (members=[(member_id=x-1 group_instance_id=x)])
            wait 12000
            b describe g
              b: Describe (group_id=g group_state=PreparingRebalance protocol_type=consumer members=[(member_id=y-2 group_instance_id=y client_id=b client_host=/b)])
            wait 12000
            c join g v=3
            wait 12000
              c: Join (generation_id=2 protocol_type=consumer protocol_name=range leader=c-3 member_id=c-3 members=[(member_id=c-3), (member_id=y-2 group_instance_id=y)])
            c sync g c=t0 b=t1
              write GroupMetadata (group=g) (protocol_type=consumer generation=2 protocol=range leader=c-3 current_state_timestamp=56000 members=[(member_id=c-3 client_id=c client_host=/c rebalance_timeout=30000 session_timeout=10000 assignment=t0), (member_id=y-2 group_instance_id=y client_id=b client_host=/b rebalance_timeout=12000 session_timeout=60000 assignment=t1)])
              c: Sync (protocol_type=consumer protocol_name=range assignment=t0)
            wait 60000
              write GroupMetadata (group=g) (protocol_type=consumer generation=3 current_state_timestamp=116000)
            c describe g
              c: Describe (group_id=g group_state=Empty protocol_type=consumer)
        "#]],
    );
}
