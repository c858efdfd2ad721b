//! A share-partition and its stored state: start offsets, restarts, leader changes, failed writes.

use protocol::client::delete_share_group_state::{self as delete, DeleteShareGroupStateRequest};
use sim::rig::records::{broker, partition_in};

use super::*;

#[test]
fn the_start_offset_for_reset_latest_is_stored_before_the_first_delivery() {
    let mut rig = started(&[]);
    initialize(&mut rig, "g", 2, -1);
    produce(&mut rig, 0, 10);
    let sent = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 5_000).send(&mut rig, &[]);
    assert_eq!(stored(&mut rig), "10");
    produce(&mut rig, 0, 5);
    assert_eq!(wait(&mut rig, sent), "10-14");
    rig.restart();
    assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), "10-14");
}

#[test]
fn share_auto_offset_reset_sets_the_start_offset_of_a_new_group() {
    for (policy, expected) in [("earliest", "0-19"), ("by_duration:PT30S", "10-19"), ("by_duration:PT1S", "")]
    {
        let mut rig = started(&[]);
        initialize(&mut rig, "g", 2, -1);
        configure(&mut rig, "share.auto.offset.reset", policy);
        for _ in 0..2 {
            produce(&mut rig, 0, 10);
            rig.pass(20_000);
        }
        assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), expected, "{policy}");
    }
}

/// KAFKA-19204
#[test]
fn members_that_start_together_load_the_state_once() {
    let mut rig = started(&[]);
    initialize(&mut rig, "g", 2, -1);
    configure(&mut rig, "share.auto.offset.reset", "earliest");
    (0..2).for_each(|_| produce(&mut rig, 0, 10));
    rig.hold().appends = true;
    let pending = ["a", "b"].map(|id| {
        Member::new(&mut rig, id)
            .with(|it| (it.max_wait_ms, it.max_records) = (5_000, 10))
            .send(&mut rig, &[])
    });
    assert_eq!(pending.map(|sent| poll(&mut rig, sent)), [None, None]);
    rig.release();
    assert_eq!(pending.map(|sent| wait(&mut rig, sent)), ["0-9", "10-19"]);
    assert_eq!(rig.lines("set the start offset of a new share-partition group=g partition=t-0"), 1);
}

/// KAFKA-19954 and KAFKA-18494
#[test]
fn a_new_leader_redelivers_only_the_unfinished_offsets_of_a_batch() {
    let mut rig = started(&[]);
    rig.apply(&[broker(2, false)]);
    produce(&mut rig, 0, 20);
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 1_000);
    assert_eq!(member.fetch(&mut rig), "0-19");
    assert_eq!(member.acknowledge(&mut rig, &[(0, 4, &[ACCEPT])]), 0);
    assert_eq!(
        member.acknowledge(&mut rig, &[(8, 9, &[ACCEPT]), (12, 13, &[RELEASE]), (15, 15, &[REJECT])]),
        0
    );
    assert_eq!(stored(&mut rig), "5 8-9:2x1 12-13:0x1 15-15:4x1");
    assert_eq!(member.fetch(&mut rig), "12-13x2");
    let sent = member.send(&mut rig, &[]);
    rig.apply(&[partition_in(6, TOPIC, 0, &[1, 2], &[1, 2], 2)]);
    let response = response(&mut rig, sent);
    let leader = &response.responses[0].partitions[0].current_leader;
    assert_eq!((show(&response), leader.leader_id, leader.leader_epoch), ("!6".to_owned(), 2, 6));
    assert_eq!(response.node_endpoints[0].node_id, 2);
    assert_eq!(member.acknowledge(&mut rig, &[(5, 5, &[ACCEPT])]), 6);
    rig.apply(&[partition_in(7, TOPIC, 0, &[1, 2], &[1], 1)]);
    assert_eq!(member.fetch(&mut rig), "5-7 10-11 12-13x2 14-14 16-19");
}

/// KAFKA-18084
#[test]
fn acknowledged_records_stay_acquired_until_their_share_state_write_succeeds() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 10);
    let mut member = Member::new(&mut rig, "a");
    let mut other = Member::new(&mut rig, "b");
    assert_eq!(member.fetch(&mut rig), "0-9");
    rig.apply(&[partition_in(6, STATE, 0, &[1], &[1], -1)]);
    let sent = member.send(&mut rig, &[(0, 4, &[RELEASE]), (5, 9, &[ACCEPT])]);
    assert_eq!((other.fetch(&mut rig), poll(&mut rig, sent)), (String::new(), None));
    assert_eq!((wait(&mut rig, sent), other.fetch(&mut rig)), ("ack!15".to_owned(), String::new()));
    rig.apply(&[partition_in(7, STATE, 0, &[1], &[1], 1)]);
    assert_eq!(member.acknowledge(&mut rig, &[(0, 4, &[ACCEPT]), (5, 9, &[RELEASE])]), 0);
    assert_eq!(other.fetch(&mut rig), "5-9x2");
}

#[test]
fn share_fetch_waits_for_an_unavailable_share_coordinator() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 10);
    rig.apply(&[partition_in(6, STATE, 0, &[1], &[1], -1)]);
    let sent = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 60_000).send(&mut rig, &[]);
    rig.pass(20_000);
    assert_eq!(poll(&mut rig, sent), None);
    rig.apply(&[partition_in(7, STATE, 0, &[1], &[1], 1)]);
    assert_eq!(wait(&mut rig, sent), "0-9");
}

#[test]
fn altered_share_offsets_apply_once_the_session_closes_or_a_state_write_is_fenced() {
    for has_left in [true, false] {
        let mut rig = started(&[]);
        produce(&mut rig, 0, 10);
        let mut member = Member::new(&mut rig, "a");
        assert_eq!(
            (member.fetch(&mut rig), member.acknowledge(&mut rig, &[(0, 7, &[ACCEPT])])),
            ("0-9".to_owned(), 0)
        );
        if has_left {
            member.close(&mut rig);
        }
        initialize(&mut rig, "g", 2, 3);
        if !has_left {
            assert_eq!(member.acknowledge(&mut rig, &[(8, 9, &[ACCEPT])]), 6);
        }
        assert_eq!(member.fetch(&mut rig), "3-9");
    }
}

#[test]
fn an_unused_share_partition_is_unloaded_and_loses_nothing() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 10);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(
        (member.fetch(&mut rig), member.acknowledge(&mut rig, &[(0, 7, &[ACCEPT])])),
        ("0-9".to_owned(), 0)
    );
    rig.pass(700_000);
    assert_eq!(Member::new(&mut rig, "b").fetch(&mut rig), "8-9x2");
    assert_eq!(rig.lines("loaded share-partition group=g partition=t-0"), 2);
}

#[test]
fn an_idle_share_partition_keeps_its_state_with_the_no_op_persister() {
    for idle_ms in [15_000, 1_300_000] {
        let mut rig =
            started(&[("group.share.persister.class.name", ""), ("connections.max.idle.ms", "3600000")]);
        let mut member = Member::new(&mut rig, "a");
        assert_eq!(member.fetch(&mut rig), "");
        produce(&mut rig, 0, 10);
        rig.pass(idle_ms);
        assert_eq!(member.fetch(&mut rig), "0-9", "after {idle_ms} ms");
        assert_eq!(member.acknowledge(&mut rig, &[(0, 7, &[ACCEPT]), (8, 9, &[RELEASE])]), 0);
        rig.pass(idle_ms);
        assert_eq!(member.fetch(&mut rig), "8-9x2", "after {idle_ms} ms");
    }
}

/// A recreated group begins with a low state epoch, so the share coordinator would not fence a write of the
/// deleted group's state.
#[test]
fn altered_or_recreated_share_state_applies_despite_an_idle_open_share_session() {
    for state_epoch in [8, 1] {
        let mut rig = started(&[]);
        initialize(&mut rig, "g", 7, 0);
        produce(&mut rig, 0, 10);
        let mut silent = Member::new(&mut rig, "a");
        assert_eq!(silent.fetch(&mut rig), "0-9");
        assert_eq!(silent.acknowledge(&mut rig, &[(0, 9, &[ACCEPT])]), 0);
        rig.pass(45_000);
        if state_epoch == 1 {
            delete_state(&mut rig);
        }
        initialize(&mut rig, "g", state_epoch, 3);
        assert_eq!(Member::new(&mut rig, "b").fetch(&mut rig), "3-9");
    }
}

#[test]
fn reinitialized_share_state_applies_at_once_despite_a_former_members_acquisition_lock() {
    type Act = fn(&mut Rig, &mut Member);
    let acts: [Act; 5] = [
        |_, _| {},
        |rig, _| rig.pass(31_000),
        |rig, old| old.close(rig),
        |rig, old| assert_eq!(old.acknowledge(rig, &[(8, 9, &[ACCEPT])]), 6),
        |rig, _| {
            rig.apply(&[partition_in(6, STATE, 0, &[1], &[1], -1)]);
            rig.apply(&[partition_in(7, STATE, 0, &[1], &[1], 1)]);
            rig.pass(31_000);
        },
    ];
    for (act, state_epoch) in acts.into_iter().flat_map(|act| [1, 7, 8].map(|epoch| (act, epoch))) {
        let mut rig = started(&[]);
        initialize(&mut rig, "g", 7, 0);
        produce(&mut rig, 0, 10);
        let mut old = Member::new(&mut rig, "a");
        assert_eq!(
            (old.fetch(&mut rig), old.acknowledge(&mut rig, &[(0, 7, &[ACCEPT])])),
            ("0-9".to_owned(), 0)
        );
        if state_epoch <= 7 {
            delete_state(&mut rig);
        }
        initialize(&mut rig, "g", state_epoch, 0);
        act(&mut rig, &mut old);
        assert_eq!(Member::new(&mut rig, "b").fetch(&mut rig), "0-9", "state epoch {state_epoch}");
    }
}

#[test]
fn a_session_that_keeps_fetching_notices_altered_offsets() {
    let mut rig = started(&[]);
    produce(&mut rig, 0, 10);
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 3_000);
    assert_eq!(
        (member.fetch(&mut rig), member.acknowledge(&mut rig, &[(0, 9, &[ACCEPT])])),
        ("0-9".to_owned(), 0)
    );
    initialize(&mut rig, "g", 2, 3);
    assert_eq!([(); 3].map(|()| member.fetch(&mut rig)).concat(), "3-9");
}

fn delete_state(rig: &mut Rig) {
    let partitions = (0..PARTITIONS_COUNT).map(|partition| delete::PartitionData { partition }).collect();
    let topics = vec![delete::DeleteStateData { topic_id: uuid(TOPIC), partitions }];
    rig.request_and_wait(0, &DeleteShareGroupStateRequest { group_id: "g".into(), topics });
}
