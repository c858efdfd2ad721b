//! Share sessions, and requests that are rejected before they reach a share-partition.

use broker::messages::ids::PartitionKey;
use broker::report::{Cause, Report, ReportRequest};
use protocol::client::share_fetch::ForgottenTopic;
use protocol::enums::{AclOperation, ResourceType};
use sim::rig::acls::{self, ANYONE, allow};
use sim::rig::records::{broker, partition_in};

use super::*;

#[test]
fn share_fetch_and_share_acknowledge_advance_one_session_epoch_on_any_connection() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 10);
    let mut member = Member::new(&mut rig, "a");
    let mut with_epoch = |rig: &mut Rig, epoch, acknowledges: bool| {
        member.request.share_session_epoch = epoch;
        member.conn = rig.connect(epoch.rem_euclid(2) as u16, ListenerId(0));
        if acknowledges {
            member.acknowledge(rig, &[(0, 4, &[ACCEPT])]).to_string()
        } else {
            member.fetch(rig)
        }
    };
    let script = [
        (1, false, "error 122"),
        (-1, true, "122"),
        (0, true, "123"),
        (0, false, "0-9"),
        (2, false, "error 123"),
        (-2, true, "123"),
        (1, false, ""),
        // Reopening the session keeps the acquisition locks.
        (0, false, ""),
        (1, true, "0"),
        (-1, false, ""),
        (2, false, "error 122"),
        (0, false, "5-9x2"),
    ];
    for (epoch, acknowledges, expected) in script {
        assert_eq!(with_epoch(&mut rig, epoch, acknowledges), expected, "epoch {epoch}");
    }
}

#[test]
fn closing_the_connection_releases_even_forgotten_partitions_and_ends_a_pending_fetch() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 10);
    let mut first = Member::new(&mut rig, "a");
    assert_eq!(first.fetch(&mut rig), "0-9");
    let mut first = first.of(&[1]).with(|it| {
        it.forgotten_topics_data = vec![ForgottenTopic { topic_id: uuid(TOPIC), partitions: vec![0] }];
        it.max_wait_ms = 20_000;
    });
    let pending = first.send(&mut rig, &[]);
    let mut second = Member::new(&mut rig, "b").of(&[0, 1]).with(|it| it.max_wait_ms = 20_000);
    let sent = second.send(&mut rig, &[]);
    rig.hang_up(pending);
    rig.pass(10);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some("0-9x2"));
    produce(&mut rig, 1, 3);
    assert_eq!(second.fetch(&mut rig), "p1:0-2");
}

#[test]
fn only_the_first_share_fetch_response_lists_partitions_without_records_or_errors() {
    let mut rig = started(&[]);
    let mut member = Member::new(&mut rig, "a").of(&[0, 1, 1, 9]);
    for expected in [vec![(0, 0), (1, 0), (9, 3)], vec![(9, 3)]] {
        let sent = member.send(&mut rig, &[]);
        let response = response(&mut rig, sent);
        let rows = response.responses[0].partitions.iter().map(|row| (row.partition_index, row.error_code));
        assert_eq!((Vec::from_iter(rows), response.acquisition_lock_timeout_ms), (expected, 30_000));
    }
}

#[test]
fn invalid_share_fetch_requests_get_kafkas_error_codes() {
    let mut rig = started(&[]);
    type Change = fn(&mut ShareFetchRequest<'static>);
    let cases: [(Change, &str); 10] = [
        (|it| it.group_id = None, "error 42"),
        (|it| it.member_id = None, "error 42"),
        (|it| it.member_id = Some("m".repeat(40).into()), "error 42"),
        (|it| it.is_renew_ack = true, "error 42"),
        (|it| it.topics[0].partitions[0].acknowledgement_batches.push(Default::default()), "error 42"),
        (|it| it.share_acquire_mode = 7, "error 42"),
        (|it| it.share_acquire_mode = -1, "error 42"),
        (|it| it.max_records = -1, "error 42"),
        (|it| it.topics[0].topic_id = uuid(9), "!100"),
        (|it| it.group_id = Some("absent".into()), "!-1"),
    ];
    for (change, expected) in cases {
        assert_eq!(Member::new(&mut rig, "a").with(change).fetch(&mut rig), expected);
    }
    rig.apply(&[feature("share.version", 0)]);
    assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), "error 35");
}

#[test]
fn invalid_acknowledgements_are_rejected_and_change_no_share_state() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 20);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-19");
    type Batch = (i64, i64, &'static [i8]);
    let cases: [(&[Batch], i16); 10] = [
        (&[(5, 6, &[ACCEPT]), (0, 1, &[ACCEPT])], 42),
        (&[(6, 5, &[ACCEPT])], 42),
        (&[(0, 2, &[ACCEPT, GAP])], 42),
        (&[(0, 2, &[])], 42),
        (&[(0, 2, &[9])], 42),
        (&[(0, 1, &[ACCEPT]), (19, 20, &[ACCEPT])], 42),
        (&[(i64::MIN, i64::MAX, &[ACCEPT, ACCEPT])], 42),
        (&[(0, i64::MAX, &[ACCEPT])], 42),
        (&[(i64::MAX - 1, i64::MAX - 1, &[ACCEPT])], 42),
        (&[(8, 10, &[ACCEPT]), (10, 11, &[ACCEPT])], 121),
    ];
    for (batches, expected) in cases {
        assert_eq!(member.acknowledge(&mut rig, batches), expected, "{batches:?}");
    }
    let sent = member.send(&mut rig, &[(0, 0, &[RENEW])]);
    assert_eq!(wait(&mut rig, sent), "ack!42");
    let mut other = Member::new(&mut rig, "b");
    assert_eq!(
        (other.fetch(&mut rig), other.acknowledge(&mut rig, &[(0, 0, &[ACCEPT])])),
        (String::new(), 121)
    );
    assert_eq!(stored(&mut rig), "0");
    assert_eq!(member.acknowledge(&mut rig, &[(0, 3, &[ACCEPT, GAP, RELEASE, REJECT])]), 0);
    assert_eq!(stored(&mut rig), "0 0-0:2x1 1-1:4x1 2-2:0x1 3-3:4x1");
    assert_eq!(other.acknowledge(&mut rig, &[(0, 1, &[REJECT])]), 0, "below the start offset");
}

#[test]
fn sessions_are_bounded_per_broker() {
    let mut rig = started(&[("group.share.max.share.sessions", "2"), ("group.share.max.size", "2")]);
    let mut members = ["a", "b", "c"].map(|id| Member::new(&mut rig, id));
    assert_eq!(members.each_mut().map(|member| member.fetch(&mut rig)), ["", "", "error 133"]);
    members[0].close(&mut rig);
    let all: Vec<i32> = (0..50_001).collect();
    assert_eq!(Member::new(&mut rig, "c").of(&all).fetch(&mut rig), "error 133");
    assert_eq!(Member::new(&mut rig, "c").fetch(&mut rig), "");
}

#[test]
fn a_member_needs_read_on_the_group_and_on_the_topic() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 1);
    let reads = [(ResourceType::Group, "g"), (ResourceType::Topic, "t")]
        .map(|(kind, name)| allow(ANYONE, AclOperation::Read, kind, name));
    rig.shape.props.push((acls::AUTHORIZER.0, acls::AUTHORIZER.1.into()));
    rig.restart();
    assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), "error 30");
    acls::publish(&mut rig, &reads[..1]);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(
        (member.fetch(&mut rig), member.acknowledge(&mut rig, &[(0, 0, &[ACCEPT])])),
        ("!29".to_owned(), 29)
    );
    acls::publish(&mut rig, &reads);
    assert_eq!(member.fetch(&mut rig), "0-0");
}

#[test]
fn a_member_over_its_quota_gets_its_records_and_is_throttled() {
    let mut rig = started(&[]);
    (0..2).for_each(|_| produce_with(&mut rig, 0, BatchBuilder::new(Offset(0)), 20, 1_000));
    rig.apply(&[sim::rig::quotas::quota("consumer_byte_rate", 1000.0)]);
    let sent = Member::new(&mut rig, "a").send(&mut rig, &[]);
    let response = response(&mut rig, sent);
    assert_eq!((show(&response), response.throttle_time_ms > 0), ("0-19".to_owned(), true));
}

#[test]
fn share_fetch_is_slow_when_it_waits_for_its_acknowledgements_but_not_for_records() {
    let causes = |rig: &Rig| -> Vec<Cause> {
        let rows = |core| match rig.running().look(core, &ReportRequest::SlowRequests(0)) {
            Some(Report::SlowRequests(rows)) => rows,
            _ => panic!("another report"),
        };
        (0..2).flat_map(rows).map(|request| request.cause.clone()).collect()
    };
    let mut rig = started(&[]);
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 500);
    let sent = member.send(&mut rig, &[]);
    rig.pass(600);
    assert_eq!((poll(&mut rig, sent).as_deref(), causes(&rig)), (Some(""), vec![]));

    produce(&mut rig, 0, 1);
    assert_eq!(member.fetch(&mut rig), "0-0");
    produce(&mut rig, 0, 1);
    rig.hold().appends = true;
    let sent = member.send(&mut rig, &[(0, 0, &[ACCEPT])]);
    rig.pass(300);
    rig.release();
    assert_eq!(wait(&mut rig, sent), "1-1");
    assert_eq!(causes(&rig), [Cause::Coordinator("share")]);
}

#[test]
fn share_fetch_with_many_unknown_partitions_returns_without_waiting() {
    for (count, waits) in [(500, true), (1_500, false)] {
        let mut rig = started(&[]);
        let all: Vec<i32> = (0..count).collect();
        let mut member = Member::new(&mut rig, "a").of(&all);
        member.fetch(&mut rig);
        let sent = member.of(&[]).with(|it| it.max_wait_ms = i32::MAX).send(&mut rig, &[]);
        rig.pass(1_000);
        assert_eq!(poll(&mut rig, sent).is_none(), waits);
    }
}

#[test]
fn a_connection_that_moves_keeps_its_session_and_its_locks_until_it_closes() {
    let mut rig = started(&[]);
    let owner = rig.running().identity.owner(PartitionKey { topic: uuid(TOPIC), partition: 0.into() }).0;
    let mut member = Member::new(&mut rig, "a");
    member.conn = rig.connect(1 - owner, ListenerId(0));
    produce(&mut rig, 0, 1);
    assert_eq!(member.fetch(&mut rig), "0-0");
    for offset in 1..=20 {
        produce(&mut rig, 0, 1);
        assert_eq!(member.fetch(&mut rig), format!("{offset}-{offset}"));
        assert_eq!(member.acknowledge(&mut rig, &[(offset, offset, &[ACCEPT])]), 0);
    }
    assert_eq!(rig.core_of(member.conn), owner);
    let other = Member::new(&mut rig, "b").with(|it| it.max_wait_ms = 20_000).send(&mut rig, &[]);
    let pending = member.with(|it| it.max_wait_ms = 20_000).send(&mut rig, &[]);
    assert_eq!(poll(&mut rig, other), None);
    rig.hang_up(pending);
    rig.pass(10);
    assert_eq!(poll(&mut rig, other).as_deref(), Some("0-0x2"));
}

#[test]
fn a_full_share_session_cache_evicts_from_a_group_above_group_share_max_size() {
    let mut rig = started(&[("group.share.max.share.sessions", "3"), ("group.share.max.size", "2")]);
    initialize(&mut rig, "h", 1, 0);
    let mut members = ["a", "b", "c"].map(|id| Member::new(&mut rig, id));
    assert_eq!([0, 1, 2, 0].map(|index: usize| members[index].fetch(&mut rig)), [""; 4]);
    let other = |id| Member::new(&mut rig, id).with(|it| it.group_id = Some("h".into())).fetch(&mut rig);
    assert_eq!(["d", "e"].map(other), ["", "error 133"]);
    assert_eq!(members.map(|mut member| member.fetch(&mut rig)), ["", "error 122", ""]);
}

/// KAFKA-20736. The failing partition is on the same shard or on another, and fails immediately or while it
/// loads its state.
#[test]
fn a_fetch_waits_for_its_other_partitions_when_one_fails() {
    let sessions: [&[i32]; 5] = [&[0, 3], &[1, 3], &[2, 3], &[0, 2, 3], &[0, 1, 2, 3]];
    for (partitions, error) in sessions.into_iter().flat_map(|it| [(it, 6), (it, -1)]) {
        let mut rig = started(&[]);
        initialize_partitions(&mut rig, "h", (1, 0), 3);
        if error == 6 {
            rig.apply(&[broker(2, false), partition_in(6, TOPIC, 3, &[1, 2], &[1, 2], 2)]);
        }
        let mut member = Member::new(&mut rig, "a")
            .of(partitions)
            .with(|it| (it.group_id, it.max_wait_ms) = (Some("h".into()), 500));
        for has_records in [false, true] {
            let sent = member.send(&mut rig, &[]);
            rig.pass(400);
            assert_eq!(poll(&mut rig, sent), None, "{partitions:?}");
            if has_records {
                produce(&mut rig, partitions[0], 1)
            } else {
                rig.pass(120)
            }
            let shown = poll(&mut rig, sent).expect("a response");
            assert!(
                shown.ends_with(&format!("p3:!{error}")) && shown.contains("0-0") == has_records,
                "{shown}"
            );
        }
    }
}
