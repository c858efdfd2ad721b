//! Which records a ShareFetch acquires from the log, and which fetch gets them.

use super::*;
use sim::rig::topic::LOG;

#[test]
fn share_fetch_starves_none_of_many_cold_partitions() {
    let mut rig = started(&[]);
    rig.apply(&Vec::from_iter(
        (PARTITIONS_COUNT..20).map(|index| sim::rig::records::partition(TOPIC, index, &[1], &[1], 1)),
    ));
    initialize_partitions(&mut rig, "g", (2, 0), 20);
    let all: Vec<i32> = (0..20).collect();
    all.iter().for_each(|partition| produce(&mut rig, *partition, 1));
    rig.restart();
    let mut member = Member::new(&mut rig, "a").of(&all).with(|it| it.max_wait_ms = 10);
    let mut delivered: Vec<String> = Vec::new();
    for _ in 0..40 {
        delivered.extend(member.fetch(&mut rig).split_whitespace().map(str::to_owned));
    }
    assert_eq!(delivered.len(), 20, "{delivered:?}");
}

#[test]
fn share_fetch_limits_yield_the_same_ranges_for_cached_and_cold_batches() {
    for is_cold in [false, true] {
        let mut rig = started(&[]);
        (0..10).for_each(|_| produce(&mut rig, 0, 10));
        if is_cold {
            rig.restart();
        }
        let cases = [
            (0, 15, 500, i32::MAX, "0-19"),
            (0, 40, 15, i32::MAX, "20-39 40-59"),
            (1, 3, 1, i32::MAX, "60-62"),
            (0, 500, 500, 1, "63-69"),
            (0, 20, 0, i32::MAX, "70-79 80-89"),
            (1, 500, 500, i32::MAX, "90-99"),
        ];
        for (mode, records, batch_size, bytes, expected) in cases {
            let mut member = Member::new(&mut rig, expected).with(|it| {
                it.share_acquire_mode = mode;
                it.max_records = records;
                it.batch_size = batch_size;
                it.max_bytes = bytes;
            });
            assert_eq!(member.fetch(&mut rig), expected);
        }
    }
}

#[test]
fn new_records_wake_only_as_many_pending_share_fetches_as_needed_oldest_first() {
    let mut rig = started(&[]);
    let send = |rig: &mut Rig, number: usize| {
        let member = Member::new(rig, &number.to_string());
        member
            .with(|it| (it.max_wait_ms, it.max_records, it.share_acquire_mode) = (5_000, 2, 1))
            .send(rig, &[])
    };
    let pending: Vec<Fetched> = (0..20).map(|number| send(&mut rig, number)).collect();
    rig.seen().reads.clear();
    produce(&mut rig, 0, 3);
    let responses: Vec<String> = pending.iter().map_while(|sent| poll(&mut rig, *sent)).collect();
    assert_eq!(responses, ["0-1", "2-2"]);
    assert!(pending[2..].iter().all(|sent| poll(&mut rig, *sent).is_none()));
    assert!(rig.seen().reads.is_empty());
    rig.pass(5_001);
    assert!(pending[2..].iter().all(|sent| poll(&mut rig, *sent).as_deref() == Some("")));
}

#[test]
fn share_fetch_rotates_partitions_of_several_shards_under_one_max_records() {
    let mut rig = started(&[]);
    let mut member = Member::new(&mut rig, "a").of(&[0, 1, 2, 3]);
    member = member.with(|it| (it.max_wait_ms, it.max_records, it.share_acquire_mode) = (5_000, 3, 1));
    for partition in 0..4 {
        let sent = member.send(&mut rig, &[]);
        rig.pass(100);
        assert_eq!(poll(&mut rig, sent), None);
        produce(&mut rig, partition, 1);
        assert!(poll(&mut rig, sent).is_some_and(|shown| shown.ends_with("0-0")));
    }
    (0..4).for_each(|partition| produce(&mut rig, partition, 6));
    assert_eq!([(); 4].map(|()| member.fetch(&mut rig)), ["1-3", "p1:1-3", "p2:1-3", "p3:1-3"]);
    member.request.max_records = 11;
    assert_eq!(member.fetch(&mut rig), "4-6 p1:4-6 p2:4-6 p3:4-5");
    assert_eq!([(); 2].map(|()| member.fetch(&mut rig)), ["p3:6-6", ""]);
}

#[test]
fn min_bytes_delays_only_the_fetch_that_asks_for_it() {
    for partitions in [&[0][..], &[0, 1]] {
        let mut rig = started(&[]);
        let mut patient = Member::new(&mut rig, "a")
            .of(partitions)
            .with(|it| (it.max_wait_ms, it.min_bytes) = (1_000, 5_000));
        let sent = patient.send(&mut rig, &[]);
        let eager = Member::new(&mut rig, "b").with(|it| it.max_wait_ms = 1_000).send(&mut rig, &[]);
        produce(&mut rig, 0, 1);
        assert_eq!(poll(&mut rig, eager).as_deref(), Some("0-0"));
        produce(&mut rig, 0, 1);
        assert_eq!(poll(&mut rig, sent), None);
        assert_eq!(wait(&mut rig, sent), "1-1");
        let sent = patient.send(&mut rig, &[]);
        produce(&mut rig, 0, 400);
        assert_eq!(poll(&mut rig, sent).as_deref(), Some("2-401"));
    }
}

#[test]
fn a_member_that_never_acknowledges_holds_up_its_own_group_until_its_locks_expire() {
    let mut rig = started(&[]);
    configure(&mut rig, "share.partition.max.record.locks", "100");
    initialize(&mut rig, "h", 1, 0);
    (0..3).for_each(|_| produce(&mut rig, 0, 60));
    let mut idle = Member::new(&mut rig, "a");
    assert_eq!([(); 2].map(|()| idle.fetch(&mut rig)), ["0-119", ""]);
    assert_eq!(Member::new(&mut rig, "a").with(|it| it.group_id = Some("h".into())).fetch(&mut rig), "0-179");
    let sent = Member::new(&mut rig, "b").with(|it| it.max_wait_ms = 100_000).send(&mut rig, &[]);
    rig.pass(20_000);
    assert_eq!(idle.acknowledge(&mut rig, &[(0, 9, &[RENEW])]), 0);
    rig.pass(9_000);
    assert_eq!(poll(&mut rig, sent), None);
    rig.pass(2_000);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some("10-119x2"));
    assert_eq!([10, 9].map(|last| idle.acknowledge(&mut rig, &[(0, last, &[ACCEPT])])), [121, 0]);
}

#[test]
fn read_committed_archives_aborted_records_and_stops_at_an_open_transaction() {
    let mut rig = started(&[UNVERIFIED]);
    configure(&mut rig, "share.isolation.level", "read_committed");
    for (producer, commits) in [(1, true), (2, false), (3, true)] {
        begin_transaction(&mut rig, producer);
        end_transaction(&mut rig, producer, commits);
    }
    begin_transaction(&mut rig, 4);
    begin_transaction(&mut rig, 5);
    end_transaction(&mut rig, 5, true);
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 5_000);
    assert_eq!(member.fetch(&mut rig), "0-3 7-11");
    let sent = member.send(&mut rig, &[]);
    assert_eq!(poll(&mut rig, sent), None);
    end_transaction(&mut rig, 4, false);
    assert_eq!(wait(&mut rig, sent), "15-19");
    assert_eq!(stored(&mut rig), "0 4-6:4x0 12-14:4x0");
}

#[test]
fn share_fetch_skips_records_below_the_log_start_offset_even_if_they_are_acquired() {
    let mut rig = started(&[]);
    (0..3).for_each(|_| produce(&mut rig, 0, 10));
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_records = 1);
    assert_eq!(member.fetch(&mut rig), "0-9");
    delete_records(&mut rig, 15);
    assert_eq!(member.fetch(&mut rig), "15-19");
    assert_eq!((member.acknowledge(&mut rig, &[(0, 9, &[RELEASE])]), stored(&mut rig)), (0, "15".to_owned()));
}

#[test]
fn share_fetch_waits_until_the_log_reaches_the_start_offset() {
    let mut rig = started(&[]);
    initialize(&mut rig, "g", 2, 15);
    let sent = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 5_000).send(&mut rig, &[]);
    produce(&mut rig, 0, 10);
    assert_eq!(poll(&mut rig, sent), None);
    produce(&mut rig, 0, 10);
    assert_eq!(poll(&mut rig, sent).as_deref(), Some("15-19"));
}

#[test]
fn a_backlog_over_many_segments_is_delivered_once_and_in_order() {
    let mut rig = started(&[("log.segment.bytes", "1048576")]);
    (0..30).for_each(|_| produce_with(&mut rig, 0, BatchBuilder::new(Offset(0)), 100, 1_000));
    rig.restart();
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 1_000);
    let mut next = 0;
    while next < 3_000 {
        let shown = member.fetch(&mut rig);
        let (first, last) = shown.split_once('-').expect("one range");
        let first = first.parse().unwrap();
        let last = last.parse().unwrap();
        assert_eq!((first, member.acknowledge(&mut rig, &[(first, last, &[ACCEPT])])), (next, 0));
        next = last + 1;
    }
}

#[test]
fn a_corrupt_batch_is_never_delivered() {
    let mut rig = started(&[]);
    (0..3).for_each(|_| produce(&mut rig, 0, 10));
    rig.stop();
    let mut log = rig.read(LOG).expect("it is there");
    let middle = log.len() / 2;
    log[middle] ^= 1;
    rig.write(LOG, &log);
    rig.restart();
    let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 1_000);
    assert_eq!([(); 3].map(|()| member.fetch(&mut rig)), ["0-9", "!56", "20-29"]);
    assert_eq!(rig.lines("found corrupt batches"), 1);
}

/// The share coordinator stores at most 32,768 ranges, and these acknowledgements create one range per
/// offset.
#[test]
fn a_huge_batch_is_acquired_in_parts_whose_acknowledgements_can_be_stored() {
    let mut rig = started(&[]);
    produce_with(&mut rig, 0, BatchBuilder::new(Offset(0)), 40_000, 0);
    let mut member = Member::new(&mut rig, "a");
    for (first, last) in [(0, 21_999), (22_000, 39_999)] {
        assert_eq!(member.fetch(&mut rig), format!("{first}-{last}"));
        let types: Vec<i8> = (first..=last).map(|offset| [ACCEPT, REJECT][offset as usize % 2]).collect();
        assert_eq!(member.acknowledge(&mut rig, &[(first, last, &types)]), 0);
    }
}

#[test]
fn share_fetch_gets_small_ranges_from_the_tail_and_large_ones_from_the_file() {
    let mut rig = started(&[]);
    let mut members = ["a", "b"].map(|id| Member::new(&mut rig, id).with(|it| it.max_records = 2));
    produce(&mut rig, 0, 1);
    assert_eq!(members[0].fetch(&mut rig), "0-0");
    (0..3).for_each(|_| produce(&mut rig, 0, 1));
    assert_eq!(members.each_mut().map(|member| member.fetch(&mut rig)), ["1-2", "3-3"]);
    assert_eq!(rig.seen().tail_ranges_count, 2);
    produce_with(&mut rig, 0, BatchBuilder::new(Offset(0)), 1, 50_000);
    assert_eq!(members[0].fetch(&mut rig), "4-4");
    assert_eq!(rig.seen().tail_ranges_count, 2);
}

#[test]
fn a_partition_whose_log_is_being_created_counts_as_empty_for_two_seconds() {
    let mut rig = started(&[]);
    rig.hold().jobs = true;
    rig.apply(&[sim::rig::records::partition(TOPIC, PARTITIONS_COUNT, &[1], &[1], 1)]);
    let mut member = Member::new(&mut rig, "a").of(&[PARTITIONS_COUNT]);
    assert_eq!(member.fetch(&mut rig), "");
    rig.pass(2_000);
    assert_eq!(member.fetch(&mut rig), "p4:!6");
}
