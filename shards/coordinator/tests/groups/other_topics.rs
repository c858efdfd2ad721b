//! A change of one topic costs nothing for the groups and topics that it does not concern.

use crate::script::Host;

#[test]
fn heartbeats_look_up_no_topic_after_a_change_of_another_topic() {
    let mut host = Host::new(1);
    host.run_all("topic t 100\na beat g\nwait 2000\na beat g\na beat g\ntopic other 1");
    host.topics.lookups_count.set(0);
    host.run("a beat g");
    assert_eq!(host.topics.lookups_count.get(), 0);
    assert!(host.run_all("topic t 101\na beat g").contains("ConsumerGroupMetadata"));
}

#[test]
fn only_the_changed_topic_of_a_group_is_hashed_again() {
    let mut host = Host::new(1);
    host.run_all("topic t 1000\ntopic u 1\na beat g topics=t+u\na beat g\ntopic u 2");
    host.topics.lookups_count.set(0);
    assert!(host.run_all("a beat g").contains("write ConsumerGroupMetadata"));
    assert!(host.topics.lookups_count.get() < 100);
}

#[test]
fn a_regex_is_resolved_again_only_after_a_creation_or_deletion() {
    let mut host = Host::new(1);
    host.run_all("topic t1 1\ntopic other 1\na beat g regex=t.*\na beat g");
    let resolves = ["topic other 2", "topic t1 2", "topic t2 1", "forget t2"].map(|change| {
        host.run_all(&format!("{change}\nwait 11000\na beat g"))
            .contains("write ConsumerGroupRegularExpression")
    });
    assert_eq!(resolves, [false, false, true, true]);
}
