//! State that changes while a job computes a target assignment or matches a regular expression.

use crate::script::Host;

/// Member `a` owns all of `t`. Every later target is computed in a job, which waits for `compute`.
fn host(how: &str) -> Host {
    let mut host = Host::new(1);
    host.settings.slices.inline_entries_count = 0;
    host.run_all(&format!("a beat g {how}\n wait 1000\n slow"));
    host
}

#[test]
fn heartbeat_is_rejected_when_its_subscription_is_rolled_back() {
    let shown = host("").run_all("hold\n a beat g topics=t+u\n fail\n compute");
    assert!(
        shown.ends_with("fail\n  a: ConsumerHeartbeat (error_code=NOT_COORDINATOR)\ncompute\n"),
        "{shown}"
    );
}

#[test]
fn rollback_of_a_later_write_does_not_fail_a_heartbeat_that_awaits_its_target_assignment() {
    let shown = host("").run_all("a beat g topics=t+u\n hold\n b beat g\n fail\n compute");
    assert!(shown.contains("a: ConsumerHeartbeat (member_id=a member_epoch=3"), "{shown}");
}

#[test]
fn pending_heartbeat_of_a_static_member_that_has_left_gets_fenced_member_epoch() {
    let mut host = host("as=i");
    let shown = host.run_all("a beat g as=i topics=t+u\n a beat g as=i epoch=-2\n compute");
    assert!(shown.contains("a: ConsumerHeartbeat (error_code=FENCED_MEMBER_EPOCH"), "{shown}");
    let shown = host.run_all("b beat g as=i topics=t+u");
    assert!(shown.contains("b: ConsumerHeartbeat (member_id=b member_epoch=3"), "{shown}");
}

/// The first heartbeat says that `a` owns nothing, the second one that it owns all of `t`.
#[test]
fn superseded_heartbeat_does_not_acknowledge_a_revocation() {
    let mut host = host("");
    host.run_all("compute\n a beat g topics=t+u\n b beat g\n wait 1000\n slow");
    host.run_all("a beat g epoch=0 topics=t\n a beat g owns=t:0+1+2+3\n compute");
    let shown = host.run_all("x show g");
    let kept = " assignment=(topic_partitions=[(topic_id=dAAAAAAAAAAAAAAAAAAAAA topic_name=t partitions=[0, 1, 2, 3])";
    assert!(shown.contains(kept) && shown.contains("member_id=a member_epoch=3"), "{shown}");
}

#[test]
fn late_target_assignment_of_an_older_group_epoch_does_not_replace_a_newer_one() {
    let mut host = host("");
    let shown = host.run_all("a beat g topics=t+u\n a beat g epoch=-1\n a beat g\n compute\n x show g");
    assert!(shown.contains("group_epoch=5 assignment_epoch=4"), "{shown}");
}

#[test]
fn partitions_are_reassigned_when_a_members_new_regex_matches_no_topic() {
    for turn in ["a beat g regex=none.*", "a beat g regex=none.*\n a beat g regex=nor.*"] {
        let mut host = Host::new(1);
        host.run_all("topic orders 4\n a beat g regex=orders.*\n b beat g regex=orders.*");
        host.run_all("wait 1000\n a beat g\n b beat g");
        host.run_all(turn);
        for _ in 0..4 {
            host.run_all("wait 6000\n a beat g owns=\n b beat g");
        }
        let shown = host.run_all("x show g");
        assert!(
            shown.contains("group_state=Stable") && shown.matches("[0, 1, 2, 3]").count() == 2,
            "{shown}"
        );
    }
}

#[test]
fn partitions_are_reassigned_when_a_regex_stops_matching_while_the_assignor_runs() {
    let mut host = Host::new(1);
    host.settings.slices.inline_entries_count = 0;
    host.run_all("topic orders 4\n b beat g regex=orders.*\n wait 1000\n b beat g\n wait 11000\n slow");
    host.run_all("a beat g regex=orders.*\n a beat g epoch=0 regex=none.*\n compute newest\n compute");
    for _ in 0..4 {
        host.run_all("wait 6000\n a beat g owns=\n b beat g");
    }
    let shown = host.run_all("x show g");
    assert!(shown.contains("group_state=Stable") && shown.matches("[0, 1, 2, 3]").count() == 2, "{shown}");
}
