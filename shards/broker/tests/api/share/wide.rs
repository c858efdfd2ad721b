//! A ShareFetch of many partitions visits them in steps.

use sim::assemble::Shape;

use super::*;

const WIDE_COUNT: i32 = 12;

/// Shards on which a fetch of three partitions is wide.
fn wide(shards: u16) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards, has_small_slices: true, ..Shape::default() });
    rig.apply(&[feature("share.version", 2)]);
    rig.topic("t", TOPIC, WIDE_COUNT);
    rig.topic("__share_group_state", STATE, 1);
    initialize_partitions(&mut rig, "g", (1, 0), WIDE_COUNT);
    rig
}

fn member(rig: &mut Rig, id: &str) -> Member {
    Member::new(rig, id).of(&Vec::from_iter(0..WIDE_COUNT)).with(|request| request.max_wait_ms = 10_000)
}

/// Lets a member load the share-partitions, and take a first record.
fn warm(rig: &mut Rig, member: &mut Member) {
    produce(rig, 5, 1);
    assert_eq!(member.fetch(rig), "p5:0-0");
}

#[test]
fn wide_share_fetch_acquires_from_its_first_to_its_last_partition() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    warm(&mut rig, &mut a);
    let before = rig.running().shard(0).unwrap().deferred_counts().share_slices;
    [1, 2, WIDE_COUNT - 1].into_iter().for_each(|partition| produce(&mut rig, partition, 2));
    assert_eq!(a.fetch(&mut rig), "p1:0-1 p2:0-1 p11:0-1");
    assert_eq!(rig.running().shard(0).unwrap().deferred_counts().share_slices - before, 11);
}

#[test]
fn wide_share_fetch_is_woken_by_any_of_its_partitions() {
    for shards in [1, 2] {
        let mut rig = wide(shards);
        let mut a = member(&mut rig, "0");
        warm(&mut rig, &mut a);
        for partition in [1, 6, WIDE_COUNT - 1] {
            let sent = a.send(&mut rig, &[]);
            rig.pass(100);
            assert_eq!(poll(&mut rig, sent), None);
            produce(&mut rig, partition, 1);
            rig.pass(10);
            assert_eq!(poll(&mut rig, sent), Some(format!("p{partition}:0-0")));
        }
    }
}

#[test]
fn wide_share_fetch_gets_records_that_arrive_behind_its_visit() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    warm(&mut rig, &mut a);
    // Both requests arrive in one pass, and the visit starts with partition 1 or 2.
    rig.freeze(0, 1);
    let sent = a.send(&mut rig, &[]);
    produce(&mut rig, 2, 1);
    rig.pass(10);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some("p2:0-0"));
}

#[test]
fn closed_session_of_a_wide_share_fetch_keeps_no_records() {
    let mut rig = wide(1);
    let mut a = member(&mut rig, "0");
    warm(&mut rig, &mut a);
    produce(&mut rig, WIDE_COUNT - 1, 1);
    // The connection closes in the pass that starts the visit.
    rig.freeze(0, 1);
    let sent = a.send(&mut rig, &[]);
    rig.hang_up(sent);
    rig.pass(100);
    let mut b = member(&mut rig, "2").of(&[WIDE_COUNT - 1]);
    assert_eq!(b.fetch(&mut rig), "p11:0-0");
}

#[test]
fn wide_share_fetch_keeps_the_error_of_a_partition_that_fails_behind_its_visit() {
    for failed in 1..WIDE_COUNT - 1 {
        let mut rig = wide(1);
        rig.apply(&[sim::rig::records::broker(2, false)]);
        let mut a = member(&mut rig, "0");
        warm(&mut rig, &mut a);
        // The request and the change arrive in one pass.
        rig.freeze(0, 1);
        let sent = a.send(&mut rig, &[]);
        rig.apply(&[sim::rig::records::partition_in(9, TOPIC, failed, &[1, 2], &[2], 2)]);
        rig.pass(100);
        assert_eq!(poll(&mut rig, sent), None, "{failed}");
        produce(&mut rig, WIDE_COUNT - 1, 1);
        rig.pass(10);
        let response = poll(&mut rig, sent).unwrap();
        assert!(response.contains("p11:0-0") && response.contains(&format!("p{failed}:!6")), "{response}");
    }
}
