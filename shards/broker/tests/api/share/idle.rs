//! What idle share-partitions cost a ShareFetch, and what wakes a fetch that has skipped them.

use broker::messages::ids::PartitionKey;
use sim::rig::records::{broker, partition_in};

use super::*;

/// A node whose topic has two partitions per shard.
fn spread(shards: u16) -> Rig {
    spread_partitions(shards, 2 * i32::from(shards))
}

fn spread_partitions(shards: u16, count: i32) -> Rig {
    let mut rig = Rig::shards(&[UNVERIFIED]);
    rig.restart_with(shards);
    rig.apply(&[feature("share.version", 2), broker(2, false)]);
    rig.topic("t", TOPIC, count);
    rig.topic("__share_group_state", STATE, 1);
    initialize_partitions(&mut rig, "g", (1, 0), count);
    rig
}

/// A member that fetches all partitions and has found no records in them. Its connection is neither on shard
/// 0 nor on the shard that owns partition 0.
fn watching(rig: &mut Rig, id: &str) -> Member {
    let identity = &rig.running().identity;
    let all = Vec::from_iter(0..2 * i32::from(identity.shards));
    let owner = identity.owner(PartitionKey { topic: uuid(TOPIC), partition: 0.into() });
    let mut member = Member::new(rig, id).of(&all);
    member.conn = rig.connect(if owner.0 == 1 { 2 } else { 1 }, ListenerId(0));
    assert_eq!(member.fetch(rig), "");
    member.with(|it| it.max_wait_ms = 60_000)
}

/// The turns of all shards, and the messages between them.
fn cost(rig: &mut Rig, act: impl FnOnce(&mut Rig)) -> (u64, u64) {
    let before = (rig.running().turns, rig.seen().messages_count);
    act(rig);
    (rig.running().turns - before.0, rig.seen().messages_count - before.1)
}

#[test]
fn waking_a_share_fetch_costs_three_inter_shard_messages_at_any_shard_count() {
    for shards in [32, 4] {
        let mut rig = spread(shards);
        produce(&mut rig, 0, 1);
        let produced = cost(&mut rig, |rig| produce(rig, 0, 1));
        initialize_partitions(&mut rig, "g", (2, 2), 1);
        let mut member = watching(&mut rig, "a");
        for offset in 2..5 {
            let (turns, messages) = cost(&mut rig, |rig| {
                let sent = member.send(rig, &[]);
                produce(rig, 0, 1);
                assert_eq!(poll(rig, sent), Some(format!("{offset}-{offset}")));
            });
            // The three messages between shards are the wake-up of the fetch, the query to the
            // share-partition, and the query's result.
            assert_eq!((turns - produced.0, messages - produced.1), (4, 3), "{shards} shards");
        }
        for max_wait_ms in [0, 10] {
            member.request.max_wait_ms = max_wait_ms;
            assert_eq!(cost(&mut rig, |rig| assert_eq!(member.fetch(rig), "")).1, 0);
        }
    }
}

#[test]
fn verifications_that_are_due_at_different_times_share_a_visit() {
    let [together, apart] = [0, 10].map(|gap_ms| {
        let mut rig = spread_partitions(2, 40);
        let all = Vec::from_iter(0..40);
        let mut member = Member::new(&mut rig, "a").of(&all);
        assert_eq!(member.fetch(&mut rig), "");
        // A partition is verified when a new session fetches it.
        for partition in all {
            let mut other = Member::new(&mut rig, &partition.to_string()).of(&[partition]);
            other.send(&mut rig, &[]);
            rig.pass(gap_ms);
        }
        // Those fetches complete before the messages are counted.
        rig.pass(100);
        member.request.max_wait_ms = 60_000;
        member.send(&mut rig, &[]);
        cost(&mut rig, |rig| rig.pass(7_000)).1
    });
    assert!(apart <= together + 4, "{apart} messages against {together}");
}

#[test]
fn a_share_fetch_on_idle_partitions_wakes_whenever_records_become_available() {
    type Act = fn(&mut Rig, &mut Member);
    let cases: [(Act, &str); 8] = [
        (|rig, _| produce(rig, 5, 1), "p5:0-0"),
        (|rig, other| assert_eq!(other.acknowledge(rig, &[(0, 4, &[RELEASE])]), 0), "0-4x2"),
        (|rig, other| other.close(rig), "0-9x2"),
        (|rig, _| rig.pass(28_000), "0-9x2"),
        (|rig, _| end_transaction(rig, 7, true), "10-13"),
        (|rig, _| configure(rig, "share.isolation.level", "read_uncommitted"), "10-12"),
        (|rig, _| rig.apply(&[partition_in(6, TOPIC, 0, &[1], &[1], 1)]), "0-9"),
        (
            |rig, _| {
                initialize_partitions(rig, "g", (2, 3), 1);
                rig.pass(5_000);
            },
            "3-9",
        ),
    ];
    for (index, (act, expected)) in cases.into_iter().enumerate() {
        let mut rig = spread(4);
        configure(&mut rig, "share.isolation.level", "read_committed");
        produce(&mut rig, 0, 10);
        begin_transaction(&mut rig, 7);
        let mut other = Member::new(&mut rig, "b");
        assert_eq!(other.fetch(&mut rig), "0-9");
        // After this delay, the acquisition lock expires between two renewals of the pending fetch's watch on
        // the partition.
        rig.pass(2_000);
        let sent = watching(&mut rig, "a").send(&mut rig, &[]);
        assert_eq!(poll(&mut rig, sent), None);
        act(&mut rig, &mut other);
        rig.pass(50);
        assert_eq!(poll(&mut rig, sent).as_deref(), Some(expected), "case {index}");
    }
}

#[test]
fn every_fetch_reports_an_idle_partition_that_has_another_leader() {
    let mut rig = spread(4);
    let mut member = watching(&mut rig, "a").with(|it| it.max_wait_ms = 100);
    let sent = member.send(&mut rig, &[]);
    rig.apply(&[partition_in(6, TOPIC, 0, &[1, 2], &[1, 2], 2)]);
    assert_eq!([wait(&mut rig, sent), member.fetch(&mut rig)], ["!6"; 2]);
}

#[test]
fn pending_share_fetches_take_turns_and_a_fetch_with_max_wait_0_gets_the_remaining_records() {
    let mut rig = spread(4);
    let mut members = ["a", "b", "c"].map(|id| watching(&mut rig, id));
    let mut pending = [0, 1].map(|index| members[index].send(&mut rig, &[]));
    for offset in 0..6 {
        produce(&mut rig, 0, 1);
        assert_eq!(poll(&mut rig, pending[offset % 2]), Some(format!("{offset}-{offset}")));
        if offset < 4 {
            pending[offset % 2] = members[offset % 2].send(&mut rig, &[]);
        }
    }
    produce(&mut rig, 0, 1);
    members[2].request.max_wait_ms = 0;
    assert_eq!(members[2].fetch(&mut rig), "6-6");
}

#[test]
fn two_connections_can_have_pending_share_fetches_in_one_share_session() {
    let mut rig = spread(4);
    let mut member = watching(&mut rig, "a");
    let conns = [member.conn, rig.connect(3, ListenerId(0))];
    let pending = conns.map(|conn| {
        member.conn = conn;
        member.send(&mut rig, &[])
    });
    (0..2).for_each(|_| produce(&mut rig, 0, 1));
    let mut shown = pending.map(|sent| poll(&mut rig, sent).expect("a response"));
    shown.sort();
    assert_eq!(shown, ["0-0", "1-1"]);
    member.conn = conns[0];
    member.request.share_session_epoch = 2;
    assert_eq!(member.fetch(&mut rig), "error 123");
    member.close(&mut rig);
    member.conn = conns[1];
    member.request.share_session_epoch = 3;
    assert_eq!(member.fetch(&mut rig), "error 122");
}
