//! The log messages of groups, with their fields.

use expect_test::{Expect, expect};

use crate::script::Host;

/// Runs a script and compares what each command logs.
fn check(script: &str, expected: &Expect) {
    let mut host = Host::new(1);
    let mut text = String::new();
    for line in script.lines().map(str::trim) {
        host.run(line);
        text += &format!("{line}\n");
        text.extend(host.logged.drain(..).map(|event| format!("  {event}\n")));
    }
    expected.assert_eq(&Host::numbered(text));
}

#[test]
fn classic_rebalances_are_logged_with_the_clients_reason() {
    check(
        "a join g
         a join g reason=starting
         wait 3000
         a sync g
         a heartbeat g
         a commit g t:0=1
         a join g reason=enforced
         a sync g
         a join g topics=u
         a sync g
         a leave g reason=closing",
        &expect![[r#"
            a join g
            a join g reason=starting
              group rebalance started group=g type=classic epoch=1 reason=member joined member=a-1 client.id=a client.host=/a client.reason=starting
            wait 3000
            a sync g
              group rebalance completed group=g type=classic epoch=1 members=1 ms=3000 assignor=range leader=a-1
            a heartbeat g
            a commit g t:0=1
            a join g reason=enforced
              group rebalance started group=g type=classic epoch=2 reason=leader rejoined member=a-1 client.id=a client.host=/a client.reason=enforced
            a sync g
              group rebalance completed group=g type=classic epoch=2 members=1 ms=0 assignor=range leader=a-1
            a join g topics=u
              group rebalance started group=g type=classic epoch=3 reason=member rejoined with other metadata member=a-1 client.id=a client.host=/a
            a sync g
              group rebalance completed group=g type=classic epoch=3 members=1 ms=0 assignor=range leader=a-1
            a leave g reason=closing
              member left the group group=g reason=member left member=a-1 client.id=a client.host=/a client.reason=closing
              group rebalance started group=g type=classic epoch=4 reason=member left member=a-1 client.id=a client.host=/a client.reason=closing
              group rebalance completed group=g type=classic epoch=4 members=0 ms=0
        "#]],
    );
}

#[test]
fn expired_classic_members_are_logged_with_their_timeout() {
    check(
        "a join g v=3
         wait 3000
         a sync g
         wait 10000
         b join g v=3 rebalance=4000
         wait 3000
         wait 4000
         c join g v=3 rebalance=4000
         wait 3000
         c sync g
         d join g v=3 rebalance=4000
         wait 4000",
        &expect![[r#"
            a join g v=3
              group rebalance started group=g type=classic epoch=1 reason=member joined member=a-1 client.id=a client.host=/a
            wait 3000
            a sync g
              group rebalance completed group=g type=classic epoch=1 members=1 ms=3000 assignor=range leader=a-1
            wait 10000
              group member expired; removing it group=g reason=no heartbeat within the session timeout member=a-1 client.id=a client.host=/a
              group rebalance started group=g type=classic epoch=2 reason=no heartbeat within the session timeout member=a-1 client.id=a client.host=/a
              group rebalance completed group=g type=classic epoch=2 members=0 ms=0
            b join g v=3 rebalance=4000
              group rebalance started group=g type=classic epoch=3 reason=member joined member=b-2 client.id=b client.host=/b
            wait 3000
            wait 4000
              group member expired; removing it group=g reason=no SyncGroup within the rebalance timeout member=b-2 client.id=b client.host=/b
              group rebalance started group=g type=classic epoch=4 reason=no SyncGroup within the rebalance timeout member=b-2 client.id=b client.host=/b
              group rebalance completed group=g type=classic epoch=4 members=0 ms=7000
            c join g v=3 rebalance=4000
              group rebalance started group=g type=classic epoch=5 reason=member joined member=c-3 client.id=c client.host=/c
            wait 3000
            c sync g
              group rebalance completed group=g type=classic epoch=5 members=1 ms=3000 assignor=range leader=c-3
            d join g v=3 rebalance=4000
              group rebalance started group=g type=classic epoch=6 reason=member joined member=d-4 client.id=d client.host=/d
            wait 4000
              group member expired; removing it group=g reason=no JoinGroup within the rebalance timeout member=c-3 client.id=c client.host=/c
        "#]],
    );
}

#[test]
fn replaced_and_removed_static_members_are_logged() {
    check(
        "a join g as=i
         wait 3000
         a sync g as=i
         b join g as=i reason=restarted
         x leave g as=i reason=scaled-in",
        &expect![[r#"
            a join g as=i
              group rebalance started group=g type=classic epoch=1 reason=member joined member=i-1 instance.id=i client.id=a client.host=/a
            wait 3000
            a sync g as=i
              group rebalance completed group=g type=classic epoch=1 members=1 ms=3000 assignor=range leader=i-1
            b join g as=i reason=restarted
              static member replaced; fencing its old member id group=g old.member=i-1 reason=static member rejoined member=i-2 instance.id=i client.id=b client.host=/b client.reason=restarted
            x leave g as=i reason=scaled-in
              member left the group group=g reason=member removed by an administrator member=i-2 instance.id=i client.id=a client.host=/a client.reason=scaled-in
              group rebalance started group=g type=classic epoch=2 reason=member removed by an administrator member=i-2 instance.id=i client.id=a client.host=/a client.reason=scaled-in
              group rebalance completed group=g type=classic epoch=2 members=0 ms=0
        "#]],
    );
}

#[test]
fn kip_848_rebalances_are_logged_with_their_cause() {
    check(
        "a beat g
         a beat g owns=t:0+1+2+3
         a commit g t:0=1
         wait 1000
         b beat g
         a beat g
         a beat g owns=t:0+1
         wait 500
         b beat g
         b beat g topics=u
         topic u 8
         b beat g
         a beat g by=range
         b beat g epoch=-1
         a beat g regex=u.*
         a beat g epoch=99",
        &expect![[r#"
            a beat g
              group rebalance started group=g type=consumer epoch=2 reason=member joined member=a client.id=a client.host=/a
              group rebalance completed group=g type=consumer epoch=2 members=1 ms=0 assignor=uniform
            a beat g owns=t:0+1+2+3
            a commit g t:0=1
            wait 1000
            b beat g
              group rebalance started group=g type=consumer epoch=3 reason=member joined member=b client.id=b client.host=/b
            a beat g
            a beat g owns=t:0+1
            wait 500
            b beat g
              group rebalance completed group=g type=consumer epoch=3 members=2 ms=500 assignor=uniform
            b beat g topics=u
              group rebalance started group=g type=consumer epoch=4 reason=member changed its subscription member=b client.id=b client.host=/b
            topic u 8
            b beat g
              group rebalance started group=g type=consumer epoch=5 reason=subscribed topics or their partitions changed
            a beat g by=range
              group rebalance started group=g type=consumer epoch=6 reason=member changed the group's assignor member=a client.id=a client.host=/a
            b beat g epoch=-1
              member left the group group=g reason=member left member=b client.id=b client.host=/b
              group rebalance started group=g type=consumer epoch=7 reason=member left member=b client.id=b client.host=/b
            a beat g regex=u.*
              group rebalance started group=g type=consumer epoch=8 reason=the topics that match a subscribed pattern changed
            a beat g epoch=99
              group member fenced; rejecting its heartbeat group=g reason=The consumer group member has a greater member epoch (99) than the one known by the group coordinator (3). The member must abandon all its partitions and rejoin. member=a client.id=a client.host=/a
        "#]],
    );
}

#[test]
fn expired_and_replaced_kip_848_members_are_logged() {
    check(
        "a beat g timeout=2000
         wait 1000
         b beat g as=i
         a beat g
         wait 2000
         b beat g as=i epoch=-2
         c beat g as=i
         b beat g as=i epoch=3
         wait 45000",
        &expect![[r#"
            a beat g timeout=2000
              group rebalance started group=g type=consumer epoch=2 reason=member joined member=a client.id=a client.host=/a
              group rebalance completed group=g type=consumer epoch=2 members=1 ms=0 assignor=uniform
            wait 1000
            b beat g as=i
              group rebalance started group=g type=consumer epoch=3 reason=member joined member=b instance.id=i client.id=b client.host=/b
            a beat g
            wait 2000
              group member expired; removing it group=g reason=partitions not revoked within the rebalance timeout member=a client.id=a client.host=/a
              group rebalance started group=g type=consumer epoch=4 reason=partitions not revoked within the rebalance timeout member=a client.id=a client.host=/a
            b beat g as=i epoch=-2
              member left the group group=g reason=static member left and keeps its assignment member=b instance.id=i client.id=b client.host=/b
            c beat g as=i
              static member replaced; fencing its old member id group=g old.member=b reason=static member rejoined member=c instance.id=i client.id=c client.host=/c
              group rebalance completed group=g type=consumer epoch=4 members=1 ms=2000 assignor=uniform
            b beat g as=i epoch=3
              group member fenced; rejecting its heartbeat group=g reason=Static member b with instance id i was fenced by member c. member=b instance.id=i client.id=b client.host=/b
            wait 45000
              group member expired; removing it group=g reason=no heartbeat within the session timeout member=c instance.id=i client.id=c client.host=/c
              group rebalance started group=g type=consumer epoch=5 reason=no heartbeat within the session timeout member=c instance.id=i client.id=c client.host=/c
              group rebalance completed group=g type=consumer epoch=5 members=0 ms=0
        "#]],
    );
}

#[test]
fn conversions_between_the_protocols_are_logged() {
    check(
        "a join g v=3 topics=t
         wait 3000
         a sync g a=t:0+1+2+3
         b beat g
         b beat g epoch=-1",
        &expect![[r#"
            a join g v=3 topics=t
              group rebalance started group=g type=classic epoch=1 reason=member joined member=a-1 client.id=a client.host=/a
            wait 3000
            a sync g a=t:0+1+2+3
              group rebalance completed group=g type=classic epoch=1 members=1 ms=3000 assignor=range leader=a-1
            b beat g
              group converted to another protocol group=g from=classic to=consumer
              group rebalance started group=g type=consumer epoch=2 reason=member joined member=b client.id=b client.host=/b
            b beat g epoch=-1
              member left the group group=g reason=member left member=b client.id=b client.host=/b
              group converted to another protocol group=g from=consumer to=classic
              group rebalance started group=g type=classic epoch=3 reason=member left member=b client.id=b client.host=/b
        "#]],
    );
}

#[test]
fn deleted_and_expired_groups_and_offsets_are_logged() {
    check(
        "a commit g t:0=1 t:1=1 u:0=1 v:0=1 w:0=1
         a commit h t:0=1
         a drop g v:0
         forget w
         a delete h
         wait 1200000",
        &expect![[r#"
            a commit g t:0=1 t:1=1 u:0=1 v:0=1 w:0=1
            a commit h t:0=1
            a drop g v:0
              committed offsets deleted group=g reason=OffsetDelete request offsets=1 topics=v
            forget w
              committed offsets deleted group=g reason=topic deleted offsets=1 topics=w
            a delete h
              group deleted group=h offsets=1
            wait 1200000
              committed offsets expired; deleting them group=g offsets=3 topics=t,u
              empty group expired; deleting it group=g
        "#]],
    );
}

#[test]
fn a_rejected_upgrade_to_kip_848_is_logged_with_its_cause() {
    let mut host = Host::new(1);
    host.settings.consumer_migration = coordinator::settings::Migration::Disabled;
    host.run_all("a join g v=3 topics=t\nwait 3000\na sync g\nb beat g");
    expect!["cannot upgrade the classic group; rejecting the KIP-848 member group=g reason=Cannot upgrade classic group g to consumer group because online upgrade is disabled."]
        .assert_eq(host.logged.last().unwrap());
}
