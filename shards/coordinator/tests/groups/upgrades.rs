//! Upgrades of a classic group whose members differ in their protocols, or whose assignment is outdated.

use coordinator::Response;

use crate::script::Host;

/// Member `a` has all of `t` under `range`. The group rebalances for `b`, which lacks that protocol.
fn changing_protocol() -> Host {
    let mut host = Host::new(1);
    host.run_all(
        "a join g v=3 topics=t speaks=range+sticky
         wait 10000
         a sync g a=t:0+1+2+3
         b join g v=3 topics=t speaks=sticky",
    );
    host
}

#[test]
fn group_is_upgraded_while_a_member_lacks_the_selected_protocol() {
    let mut host = changing_protocol();
    let response = host.last_line("c beat g");
    assert!(response.contains("member_epoch=2"), "{response}");
    assert_eq!(host.last_line("admin show g").matches("subscribed_topic_names=[t]").count(), 3);
}

#[test]
fn sync_group_right_after_an_upgrade_may_name_the_selected_protocol() {
    for between in ["wait 1", "restart"] {
        let mut host = changing_protocol();
        host.run_all(&format!("a join g topics=t speaks=range+sticky\nc beat g\n{between}"));
        assert!(host.last_line("a sync g name=sticky").contains("REBALANCE_IN_PROGRESS"), "{between}");
        assert!(host.last_line("a sync g name=range").contains("INCONSISTENT_GROUP_PROTOCOL"), "{between}");
    }
}

#[test]
fn upgrade_drops_partitions_that_no_longer_exist() {
    for (assignment, left) in [("t:0+1+2+3", "partitions=[0, 1]"), ("t:-1+0+1", "partitions=[0, 1]")] {
        let mut host = Host::new(1);
        host.run_all(&format!("a join g as=x topics=t\nwait 10000\na sync g as=x a={assignment}\ntopic t 2"));
        let response = host.last_line("b beat g as=x");
        assert!(response.contains("member_epoch=1") && response.contains(left), "{response}");
    }
}

#[test]
fn describe_groups_has_assignments_only_for_a_stable_group() {
    let mut host = changing_protocol();
    let mut describe_after = |command: &str| {
        host.run(command);
        host.run("admin describe g");
        let Some(Response::Describe(group)) = host.responses.last() else { panic!("no description") };
        let count = group.members.iter().filter(|member| !member.member_assignment.is_empty()).count();
        format!("{} {count}", group.group_state)
    };
    assert_eq!(describe_after("wait 1"), "PreparingRebalance 0");
    assert_eq!(describe_after("a join g topics=t speaks=range+sticky"), "CompletingRebalance 0");
    assert_eq!(describe_after("a sync g name=sticky a=t:0+1 b=t:2+3"), "Stable 2");
}
